/* Channel: parcels to the other end, each once and in order, over a link that may drop frames.
 *
 * Both ends are the same. Items are numbered from 0, and the sender keeps a parcel until the
 * other end has taken it:
 *
 *   acked ≤ sent ≤ put          at the sender
 *   taken ≤ received            at the other end
 *
 * Nothing is sent again by the clock. A frame says where it begins, also an empty one, of
 * which there is one each beat; who finds a gap asks for the rest again, and the sender goes
 * back and begins a new round. Each gap is answered once, for the question names its round.
 * At most LIMIT_CHANNEL_BYTES and one frame are sent and not taken: that bounds what waits at
 * the other end, and what a frame of Raft waits for.
 *
 * Every frame is also a heartbeat. It carries the sender's clock and echoes the other end's, so
 * each end knows when the link last worked in both directions (confirmed_ms). A clock value is
 * only ever compared with the clock that it came from. Pure. */
#ifndef HF_GATEWAY_CHANNEL_H
#define HF_GATEWAY_CHANNEL_H

#include "gateway/frame.h"
#include "rpc/encoding.h"

#define CHANNEL_MARKS 32

/* A frame that was received, and is not all taken. */
struct arrival_frame {
    struct list_node in_arrivals;
    struct blob *blob;
    struct encoded_reader reader; /* at the next item */
    struct gateway_header header; /* count: those that are left */
};

struct channel {
    const struct gateway_sender *sender;
    uint64_t peer;
    uint64_t heartbeat_ms;
    uint64_t sent_ms;
    bool is_due;            /* a frame is to leave, with items or without */
    uint64_t peer_clock_ms; /* the highest clock_ms received, which is echoed */
    uint64_t confirmed_ms;  /* when this end sent the newest frame that was echoed */

    struct list rpcs;         /* from acked to put, by parcel.in_queue */
    struct list_node *unsent; /* that of number sent, or the list's head */
    uint64_t acked, sent, put;
    uint64_t sent_max; /* items from this number on were never sent, in any round */
    uint64_t round;
    struct {
        uint64_t end; /* the item after a frame */
        size_t size_bytes;
    } marks[CHANNEL_MARKS]; /* of frames that are not taken, oldest first */
    size_t mark_count;
    size_t in_flight_bytes;   /* their sum */
    uint64_t bodies_until_ms; /* until then messages go whole */
    uint64_t
        late_delivered_index; /* may be said when the items before late_put are sent */
    uint64_t late_put;
    struct codec writer;
    struct bytes frame;

    struct list arrivals;
    struct encoded_reader past_peek; /* after the item that channel_peek() gave */
    uint64_t taken, received;
    size_t unreported_bytes; /* taken, and the sender does not know */
    size_t unreported_frames;
    uint64_t delivered_index; /* of the last frame that is all taken */
    uint64_t again;           /* these two as in struct gateway_header */
    bool wants_bodies;
    struct bytes parts; /* of a long frame, so far */
    uint64_t parts_round;
};

/* Several beats fit into an election timeout, and into the time for a sign of life. */
static inline uint64_t
channel_heartbeat_ms(uint64_t election_ms)
{
    return (election_ms < LIMIT_PROBE_MS ? election_ms : LIMIT_PROBE_MS) / 5;
}

void channel_init(struct channel *ch,
                  const struct gateway_sender *sender,
                  uint64_t peer,
                  uint64_t heartbeat_ms);
void channel_fini(struct channel *ch);

/* Takes the parcel. */
void channel_put(struct channel *ch, struct rpc_msg *rpc);
/* For a channel whose ends are on one node: the next parcel, now the caller's; or NULL. */
struct rpc_msg *channel_pop(struct channel *ch);
/* Sends what may be sent, and what is due. head: UP or DOWN, with what is not the channel's. */
void
channel_flush(struct channel *ch, const struct gateway_header *header, uint64_t now_ms);
uint64_t channel_deadline(const struct channel *ch);
/* Returns the oldest parcel that was never sent, or the list head of ch->parcels if there is
 * none. No later parcel in that list was sent either, and the caller may still change them. */
struct list_node *channel_first_unsent(struct channel *ch);

/* Records the heartbeat of a frame from the other end. channel_receive() calls this itself. */
void channel_record_heartbeat(struct channel *ch,
                              const struct gateway_header *header,
                              uint64_t now_ms);
/* frame is borrowed. ST_INVALID: no channel says that. */
enum status channel_receive(struct channel *ch,
                            const struct gateway_header *header,
                            struct blob *frame,
                            uint64_t now_ms) MUST_USE;
/* The next item, and the head of its frame. ST_AGAIN: there is none. ST_INVALID. */
enum status channel_peek(struct channel *ch,
                         struct encoded_msg *ret_item,
                         const struct gateway_header **ret_header) MUST_USE;
/* That item is done with. */
void channel_consume(struct channel *ch);
/* That item and all after it are to come again, with the bodies of their messages. */
void channel_request_bodies(struct channel *ch);

#endif
