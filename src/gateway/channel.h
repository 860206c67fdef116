/* Implements the channel between a node's gateway and the leader. It delivers RPC
 * messages exactly once and in order over a peer link that may drop frames.
 *
 * Both ends run the same code. Messages are numbered from 0, and the sender retains
 * each message until the receiver has consumed it. struct channel counts the messages
 * at each stage:
 *
 *   acked ≤ sent ≤ put     at the sender: acknowledged, sent, queued
 *   taken ≤ received       at the receiver: consumed, received
 *
 * There is no retransmission timer. Every frame, including the empty heartbeat frames,
 * has the number of its first message, so the receiver detects any gap and requests a
 * resend. The sender then goes back to the first missing message and increments its
 * `round`, a counter that every frame carries. A resend request names the round in
 * which the gap was seen, so each gap causes only one resend.
 *
 * At most LIMIT_CHANNEL_BYTES plus one frame are sent but not consumed. This limits the
 * receiver's buffers, and the time that a Raft frame waits on the same link.
 *
 * Every frame is also a heartbeat. It carries the sender's clock and echoes the other
 * end's, so each end knows when the link last worked in both directions (confirmed_ms).
 * A clock value is only ever compared with the clock that it came from.
 *
 * The module does no I/O. */
#ifndef HF_GATEWAY_CHANNEL_H
#define HF_GATEWAY_CHANNEL_H

#include "gateway/frame.h"
#include "rpc/encoding.h"

#define CHANNEL_MARKS 32

/* A received frame that is not completely consumed. */
struct received_frame {
    struct list_node in_arrivals;
    struct blob *blob;
    struct encoded_reader reader; /* Positioned at the next message. */
    /* The frame's header. header.count is decremented as messages are consumed. */
    struct gateway_header header;
};

struct channel {
    const struct gateway_sender *sender;
    uint64_t peer;
    uint64_t heartbeat_ms;
    uint64_t sent_ms;
    bool is_due; /* True if the next flush must send a frame, even an empty one. */
    /* The highest clock_ms received from the other end. Outgoing frames echo it. */
    uint64_t peer_clock_ms;
    /* The send time of the newest frame that the other end has echoed. The link worked
     * in both directions at that time. */
    uint64_t confirmed_ms;

    /* The unacknowledged messages, numbered from `acked` up to `put` and linked by
     * in_queue. */
    struct list rpcs;
    /* The next message in `rpcs` to send, or the head of that list if all are sent. */
    struct list_node *unsent;
    uint64_t acked, sent, put;
    /* The highest value that `sent` has reached. Messages with this or a higher number
     * have never been sent. */
    uint64_t sent_max;
    uint64_t round;
    struct {
        uint64_t end; /* The number of the first message after the frame. */
        size_t size_bytes;
    } marks[CHANNEL_MARKS]; /* The unacknowledged frames, oldest first. */
    size_t mark_count;
    size_t in_flight_bytes; /* The total size of those frames. */
    /* Until this time, deliveries include their message bodies instead of referring to
     * the receiver's replicated state. */
    uint64_t bodies_until_ms;
    /* A saved value of gateway_header.delivered_index, the log index up to which all
     * replies and deliveries are sent. The value becomes true, and may be sent to the
     * gateway, once all messages numbered below late_put are sent. */
    uint64_t late_delivered_index;
    uint64_t late_put;
    struct codec writer;
    struct bytes frame;

    struct list arrivals;
    /* The read position just after the message that channel_peek() last returned. */
    struct encoded_reader past_peek;
    uint64_t taken, received;
    /* The size of the frames that were consumed but not yet acknowledged to the
     * sender. */
    size_t unreported_bytes;
    size_t unreported_frames;
    /* The log index up to which this gateway has consumed all replies and deliveries,
     * as reported in the header of the last completely consumed frame. */
    uint64_t delivered_index;
    /* The resend request that outgoing frames carry. `again` is the value for
     * gateway_header.resend_round, or 0 if no resend is needed. If wants_bodies is set,
     * the resent deliveries must include their message bodies. */
    uint64_t again;
    bool wants_bodies;
    struct bytes parts; /* The fragments of a large frame received so far. */
    uint64_t parts_round;
};

/* Returns the heartbeat interval. Five heartbeats fit into both the election timeout
 * and LIMIT_PROBE_MS. A heartbeat may be a quarter of the interval early or late, so that an idle
 * node can send it when it wakes up for a Raft heartbeat. */
static inline uint64_t
channel_heartbeat_ms(uint64_t election_ms)
{
    return (election_ms < LIMIT_PROBE_MS ? election_ms : LIMIT_PROBE_MS) / 5;
}

/* Initializes a channel to a peer. sender is borrowed and must outlive the channel. */
void channel_init(struct channel *ch,
                  const struct gateway_sender *sender,
                  uint64_t peer,
                  uint64_t heartbeat_ms);

/* Frees the channel's queued messages and buffers. */
void channel_fini(struct channel *ch);

/* Queues a message for sending and takes ownership of it. */
void channel_put(struct channel *ch, struct rpc_msg *rpc);
/* Removes and returns the oldest queued message, which the caller then owns, or returns
 * NULL. When a gateway's own node is the leader, its messages are passed on this way
 * instead of in frames. */
struct rpc_msg *channel_pop(struct channel *ch);
/* Sends as many queued messages as the limit on unacknowledged data allows, or a
 * heartbeat if one is due. `header` is a template of type UP or DOWN, in which the
 * channel fills its own fields. */
void channel_flush(struct channel *ch, const struct gateway_header *header, uint64_t now_ms);

/* Returns the monotonic time by which channel_flush() must be called, or 0 for
 * immediately. */
uint64_t channel_deadline(const struct channel *ch);
/* Returns the list node of the oldest message in ch->rpcs that has never been sent, or
 * the head of that list if there is none. The caller may still change that message and
 * all later ones. */
struct list_node *channel_first_unsent(struct channel *ch);

/* Records the heartbeat of a frame from the other end. channel_receive() calls this itself. */
void
channel_record_heartbeat(struct channel *ch, const struct gateway_header *header, uint64_t now_ms);
/* Processes a frame from the other end. frame is borrowed. Returns ST_INVALID if the
 * header is inconsistent with the channel. */
enum status channel_receive(struct channel *ch,
                            const struct gateway_header *header,
                            struct blob *frame,
                            uint64_t now_ms) MUST_USE;
/* Returns the next received message and the header of its frame, without consuming it.
 * Returns ST_AGAIN if there is none, or ST_INVALID if it is malformed. */
enum status channel_peek(struct channel *ch,
                         struct encoded_msg *ret_item,
                         const struct gateway_header **ret_header) MUST_USE;
/* Consumes the message that channel_peek() returned. */
void channel_consume(struct channel *ch);
/* Discards all unconsumed messages and asks the sender to resend them with full message
 * bodies instead of references. At least one message must be unconsumed. */
void channel_request_bodies(struct channel *ch);

#endif
