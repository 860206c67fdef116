/* The private structures of leader.c. The simulator's checker also reads them. */
#ifndef HF_GATEWAY_LEADER_INTERNAL_H
#define HF_GATEWAY_LEADER_INTERNAL_H

#include "gateway/channel.h"
#include "gateway/leader.h"

/* The leader's record of another node's gateway. */
struct gateway_peer {
    uint64_t peer;    /* 0 if this slot is free. */
    uint64_t lost_ms; /* When its link went down, if its process may be alive, or 0. */
    bool is_up;
    /* Valid during a leader epoch. */
    bool is_near;    /* Requests wait until it has reattached its clients. */
    bool is_awaited; /* Sessions wait until it has reattached its clients. */
    uint64_t serial; /* The serial number of its latest channel. */
    /* Valid while the channel is open. */
    uint16_t origin;   /* 0 if the channel is closed. */
    bool is_over;      /* It is dropped as soon as the broker accepts events. */
    bool is_paused;    /* It has missed its heartbeats and gets no new deliveries. */
    uint64_t grace_ms; /* Heartbeats before this time do not count as missed. */
    bool keeps_up;     /* It applies configuration changes in time. */
    uint64_t gateway;
    uint64_t reattaches;
    uint64_t applied;
    uint64_t heard_ms;
    struct bytes
        probed;         /* The ids of its clients with a pending probe, 8 bytes each. */
    uint64_t probed_ms; /* The time of the first pending probe. */
    uint64_t doubt_ms;  /* When its link went down, or 0 if a frame arrived since. */
    struct channel channel;
};

/* The log index and batch up to which the broker's output is complete. */
struct output_position {
    uint64_t index;
    uint64_t batch;
};

struct gateway_leader {
    struct gateway_leader_options options;
    struct gateway_peer peers[LIMIT_PEERS];
    size_t next_peer;    /* The index of the peer whose requests are next. */
    uint16_t own_origin; /* 0 outside a leader epoch. */
    uint64_t epoch;
    uint64_t term;
    uint64_t last_serial;
    uint64_t began_ms;
    uint64_t tick_ms;
    bool is_gathering;
    bool is_awaiting;
    uint64_t config_version;
    uint64_t awaited; /* See struct gateway_header. */
    /* 0 unless output waits for a configuration change to spread. */
    uint64_t held_until_ms;
    struct mail_list held;
    struct output_position held_to;
    struct output_position delivered_index;
    uint64_t committed;
    struct list releases; /* api_new_release() requests that wait for the broker. */
};

/* If rpc is a reply with leased messages, makes it an empty reply and queues their
 * release. rpc is borrowed, and must never have been sent. */
void gateway_leader_revoke_reply(struct gateway_leader *h, struct rpc_msg *rpc);

#define EACH_PEER(s, h)                                                                \
    for (__typeof__(&(h)->peers[0]) s = (h)->peers; s < (h)->peers + LIMIT_PEERS; s++)

#endif
