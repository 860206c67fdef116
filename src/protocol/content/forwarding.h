/* Builds the message that replaces a dead letter when its queue forwards it to an exchange. That is
 * an AMQP 0-9-1 message with the header x-death, whatever the protocol of the original was.
 *
 * The message also carries its trail: the queues that have forwarded it since a consumer last
 * rejected it, it last entered a dead-letter-queue, or an operator last moved it. A return to such
 * a queue would be a cycle that nobody takes part in. Any thread. */
#ifndef HF_PROTOCOL_CONTENT_FORWARDING_H
#define HF_PROTOCOL_CONTENT_FORWARDING_H

#include "encoding/amqp091_death.h"
#include "rpc/rpc.h"

/* The properties must fit in one content header frame, together with x-delivery-count. */
#define FORWARDING_BLOCK_MAX_BYTES 131000

/* Everything is borrowed. */
struct forwarding {
    const struct uuid *id;
    const struct blob *message;
    const struct message_fields *fields;
    struct slice queue; /* The original name of the queue. */
    enum dead_reason reason;
    uint64_t dead_ms;
    bool was_moved;      /* True after a move, redrive or replay, and in a dead-letter-queue. */
    bool has_new_key;    /* If set, the new message loses the further routing keys. */
    struct slice origin; /* The stored name of the queue. */
    bool is_returned;    /* See queue/message/origin.h. */
    struct slice publisher_id; /* See encoding/publisher_id.h. It may be empty. */
    /* The results of forwarding_build(). */
    struct amqp091_trail trail;
    size_t history_bytes; /* The size of the headers that forwarding has added. */
};

/* Returns the enum dead_reason for a `reason` of x-death. An unknown one counts as a rejection. */
uint8_t forwarding_parse_reason(struct slice text);
/* Returns the message's routing key. For a message without one, that is the name of its queue. */
struct slice forwarding_routing_key(const struct forwarding *f);
/* Returns true if the new message will have more than one routing key. */
bool forwarding_has_copies(const struct forwarding *f);
/* Returns true if the dead letter is itself the result of forwarding. */
bool forwarding_is_repeated(const struct forwarding *f);
/* Returns the content_cost_bytes() of forwarding_build(). */
uint64_t forwarding_cost_bytes(const struct forwarding *f);
/* Fills the zeroed *ret with the new message. `exchange` and `key` have at most 255 bytes. The
 * caller owns ret->body, also on failure. Returns ST_NOMEM, ST_CONFLICT if the message has
 * completed a cycle, or ST_RANGE if it is too large or would lose attributes. */
enum status forwarding_build(struct forwarding *f,
                             struct slice exchange,
                             struct slice key,
                             struct publish_fields *ret) MUST_USE;
/* Works like forwarding_build() for a message that leaves a holding queue (queue/topic/holding.h). It
 * keeps its form, address and time to live, and gets no x-death. delay_ms is its x-delay, which becomes
 * negative in an AMQP 0-9-1 message, or 0. Returns ST_OK or ST_NOMEM. */
enum status forwarding_release(const struct forwarding *f,
                               uint32_t delay_ms,
                               struct publish_fields *ret) MUST_USE;
/* Returns true if the queue with this original name is on the trail of the new message. */
bool forwarding_has_left(const struct forwarding *f, struct slice queue);

#endif
