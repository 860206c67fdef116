/* Defines the frames between a gateway and the leader. man/holdfast-files.5 gives the
 * byte layout.
 *
 *   gateway                 leader
 *           ◄── CLAIM       the sender leads, and its EPOCH entry is committed
 *    HELLO ──►              requests a channel
 *           ◄── WELCOME     has the serial number of the new channel
 *       UP ──►              requests, and an acknowledgement of DOWN messages
 *           ◄── DOWN        replies and pushes, and an acknowledgement of UP messages
 *           ◄── GONE        the channel and its clients are closed
 *    USAGE ──►              network bytes per queue, never resent
 *
 * Any frame may be lost, duplicated or delayed. The module does no I/O. */
#ifndef HF_GATEWAY_FRAME_H
#define HF_GATEWAY_FRAME_H

#include "raft/rlog.h"

#define GATEWAY_FRAME          70 /* Two of the cluster's user frame kinds. */
#define GATEWAY_BODY_REF_FRAME 71 /* See gateway/body_ref.h. */

/* The limit after reassembly. No encoded message is this large. */
#define GATEWAY_PAYLOAD_BYTES (64u << 20)

enum gateway_frame_type {
    GATEWAY_CLAIM,
    GATEWAY_HELLO,
    GATEWAY_WELCOME,
    GATEWAY_UP,
    GATEWAY_DOWN,
    GATEWAY_GONE,
    GATEWAY_USAGE,
};

/* The header of a frame. Fields that its type does not use are 0. */
struct gateway_header {
    enum gateway_frame_type type;
    /* The leader epoch, identified by state->epoch_floor_ms, which increases with each
     * EPOCH. A node ignores frames of any epoch other than the last one that it
     * applied. */
    uint64_t epoch;
    uint64_t serial; /* The channel's serial number within the epoch. */
    uint64_t nonce;  /* Matches a WELCOME to its HELLO. In UP, the gateway id. */

    /* The heartbeat in HELLO, WELCOME, UP and DOWN (gateway/channel.h). */
    uint64_t clock_ms; /* The sender's monotonic clock. */
    uint64_t echo_ms;  /* The highest clock_ms that the sender has received. */

    /* The channel state in UP and DOWN (gateway/channel.h). */
    uint64_t round; /* How many times the sender has rewound. */
    uint64_t first; /* The number of the first message. */
    uint64_t count;
    uint64_t total_bytes;  /* The size of the messages, across all fragments. */
    uint64_t offset;       /* The offset of this fragment. */
    uint64_t taken;        /* How many of the other end's messages were consumed. */
    uint64_t resend_round; /* If not 0, requests a resend of round again - 1. */
    uint64_t resend_from;  /* The first message to resend. */
    bool wants_bodies;     /* The resend must have the bodies inline. */

    /* UP only. */
    uint64_t reattaches; /* The number of initial messages that reattach clients. */
    uint64_t applied;    /* The gateway's last applied log index. */

    /* The leader's term and log indexes. */
    uint64_t term;
    uint64_t commit;
    /* These messages complete the output for entries up to this index. */
    uint64_t delivered_index;
    uint64_t awaited; /* Covers the last change to queues, credentials or settings. */

    struct slice payload; /* Set by gateway_frame_read(). Points into the frame. */
};

struct gateway_sender {
    void (*send_cb)(void *ctx, uint64_t peer, const struct rlog_frame *frame);
    void (*event_cb)(void *ctx,
                     const char *event,
                     const char *fields); /* Writes a log event. */
    void *ctx;
};

/* Sends a frame to a peer. The header is appended to payload, which is NULL if the
 * frame has no payload. */
void gateway_frame_send(const struct gateway_sender *sender,
                        uint64_t peer,
                        const struct gateway_header *header,
                        struct bytes *payload);
/* Decodes the header of a frame. Returns ST_INVALID if it is malformed. */
enum status gateway_frame_read(struct slice frame,
                               struct gateway_header *ret_header) MUST_USE;

#endif
