/* Frames between a gateway and the hub; man/holdfast-files.5 has the bytes.
 *
 *   gateway                                     hub
 *           ◄── CLAIM     it leads: apply its EPOCH, which is committed
 *    HELLO ──►
 *           ◄── WELCOME   with the serial number of a new channel
 *       UP ──►            items, and how far those of the other way have come
 *           ◄── DOWN      the same
 *           ◄── GONE      that channel is closed, and so are its clients
 *    USAGE ──►            bytes on the sockets of queues; may be lost
 *
 * Any frame may be lost, come twice or come late. Pure. */
#ifndef HF_GATEWAY_FRAME_H
#define HF_GATEWAY_FRAME_H

#include "raft/rlog.h"

#define GATEWAY_FRAME          70 /* two of the cluster's user kinds */
#define GATEWAY_BODY_REF_FRAME 71 /* gateway/body_ref.h */

#define GATEWAY_PAYLOAD_BYTES (64u << 20) /* in parts; no door makes an item so long */

enum gateway_frame_type {
    GATEWAY_CLAIM,
    GATEWAY_HELLO,
    GATEWAY_WELCOME,
    GATEWAY_UP,
    GATEWAY_DOWN,
    GATEWAY_GONE,
    GATEWAY_USAGE,
};

/* What a type does not use is 0. */
struct gateway_header {
    enum gateway_frame_type type;
    /* Which leadership it is of: state->epoch_floor_ms, which grows with each EPOCH. A frame
     * of any other than the one that a node has applied last is worth nothing there. */
    uint64_t epoch;
    uint64_t serial; /* of the channel, in that reign */
    uint64_t nonce;  /* HELLO, and the WELCOME that answers it; UP: the gateway's id */

    /* HELLO, WELCOME, UP and DOWN: the heartbeat (gateway/channel.h) */
    uint64_t clock_ms; /* the sender's monotonic clock */
    uint64_t echo_ms;  /* the highest clock_ms that the sender has received */

    /* UP and DOWN (gateway/channel.h) */
    uint64_t round; /* how often the sender has gone back */
    uint64_t first; /* number of the first item */
    uint64_t count;
    uint64_t total_bytes; /* of the items, of which a frame may have a part, */
    uint64_t offset;      /* from here on */
    uint64_t taken;       /* of the other way: so many items are done with */
    uint64_t again;       /* not 0: something of round again - 1 is missing, */
    uint64_t again_from;  /* from this item on */
    bool wants_bodies;    /* and messages are to come whole */

    /* UP */
    uint64_t
        reattaches;   /* so many items at the start are clients of the reign before */
    uint64_t applied; /* log index */

    /* From the hub; log indexes */
    uint64_t term;
    uint64_t commit;
    uint64_t
        delivered_index; /* with these items all is said that rests on entries up to it */
    uint64_t awaited;    /* of the last change of queues, logins, settings or keys */

    struct slice payload; /* after reading; it lies in the frame */
};

struct gateway_sender {
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    void (*event_cb)(void *ctx,
                     const char *event,
                     const char *fields); /* for the log */
    void *ctx;
};

/* payload: its bytes, which are appended to; NULL: there are none. */
void gateway_frame_send(const struct gateway_sender *sender,
                        uint64_t peer,
                        const struct gateway_header *header,
                        struct bytes *payload);
/* ST_INVALID. */
enum status gateway_frame_read(struct slice frame,
                               struct gateway_header *ret_header) MUST_USE;

#endif
