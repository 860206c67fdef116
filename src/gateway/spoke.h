/* Hub: its structures, for hub.c and hub_speak.c. */
#ifndef HF_GATEWAY_SPOKE_H
#define HF_GATEWAY_SPOKE_H

#include "gateway/channel.h"
#include "gateway/hub.h"

/* Another node. */
struct spoke {
    uint64_t peer;    /* 0: this place is free */
    uint64_t lost_ms; /* when its link went down, and its process may live; else 0 */
    bool is_up;
    /* In a reign: */
    bool is_near;    /* requests wait for its attaches */
    bool is_awaited; /* and sessions do */
    uint64_t serial; /* of its last channel */
    /* While that is open: */
    uint16_t origin;   /* else 0 */
    bool is_over;      /* it is to be given up as soon as the broker takes events */
    bool is_paused;    /* it has missed its heartbeats and gets no new deliveries */
    uint64_t grace_ms; /* heartbeats before this time do not count as missed */
    bool keeps_up;     /* with changes of queues */
    uint64_t gateway;
    uint64_t attaches;
    uint64_t applied;
    uint64_t heard_ms;
    struct bytes
        probed; /* clients of it that were asked for a sign of life; 8 bytes each */
    uint64_t probed_ms; /* the first of them */
    uint64_t doubt_ms;  /* when its link went down, unless it was heard since; or 0 */
    struct channel channel;
};

/* What has left the broker, and how far that reaches. */
struct saying {
    uint64_t index;
    uint64_t batch;
};

struct hub {
    struct hub_options options;
    struct spoke spokes[LIMIT_PEERS];
    size_t turn;         /* the spoke whose requests are taken */
    uint16_t own_origin; /* 0: no reign */
    uint64_t reign;
    uint64_t term;
    uint64_t last_serial;
    uint64_t began_ms;
    uint64_t turn_ms;
    bool is_gathering;
    bool is_awaiting;
    uint64_t config_version;
    uint64_t awaited;       /* as in struct gateway_head */
    uint64_t held_until_ms; /* 0: nothing is held */
    struct mail_chain held;
    struct saying held_to;
    struct saying spoken;
    uint64_t committed;
    struct list releases; /* call_new_release() requests that wait for the broker */
};

/* If the parcel is a reply with leased messages, makes it an empty reply and queues their release.
 * The parcel is borrowed, and must never have been sent. */
void hub_revoke_reply(struct hub *h, struct parcel *parcel);

#define EACH_SPOKE(s, h)                                                               \
    for (__typeof__(&(h)->spokes[0]) s = (h)->spokes; s < (h)->spokes + LIMIT_PEERS;   \
         s++)

#endif
