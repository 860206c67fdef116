/* Defines the record fields for topics and subscriptions as plain data. queue/topic/topic.h
 * and queue/topic/subscription.h explain the concepts. */
#ifndef HF_QUEUE_TOPIC_FIELDS_H
#define HF_QUEUE_TOPIC_FIELDS_H

#include "base/limits.h"
#include "queue/message/message_fields.h"
#include "queue/topic/routing_fields.h"

#define SUBSCRIPTION_DLQ_SUFFIX ".dlq"

/* A point in a topic's message stream, directly before the message with this sequence
 * number. */
struct cursor {
    uint64_t position; /* The byte position in the archive. */
    uint64_t sequence;
};

/* The latest rewind of a subscription (broker/lifecycle/rewind.h). It is zero if there was none. */
struct subscription_rewind {
    bool is_set;
    bool has_ended; /* True if the subscription is paused because it has reached until_ms. */
    bool has_gap;   /* True if messages left the archive before they were replayed. */
    /* Where the subscription was before the rewind. The messages before this point are replayed.
     * The later ones are new to the subscription, so from_ms does not apply to them. An import can
     * leave this cursor zero, and it then has no effect. */
    struct cursor origin;
    /* If not 0, the subscription pauses at the first message that was accepted at or after this
     * time. */
    uint64_t until_ms;
};

/* How far a subscription has read its topic. */
struct subscription_position {
    /* True if the subscription is paused. is_behind is then also true. */
    bool is_paused;
    /* True if the subscription gets its messages from the archive and ignores new
     * publishes. */
    bool is_behind;
    struct cursor cursor; /* If is_behind, the next message to read. */
    /* If is_behind, messages accepted before this time are skipped. */
    uint64_t from_ms;
    /* The number of messages that the subscription has lost. It includes the messages that
     * were trimmed from the archive before the subscription reached them, whether or not they
     * match its filter, and the matching messages for which there was no queue. */
    uint64_t missed;
    struct subscription_rewind rewind;
};

/* Returns true if the subscription has been rewound and has yet to return to where it was. */
static inline bool
position_is_replaying(const struct subscription_position *position)
{
    return position->is_behind && position->cursor.sequence < position->rewind.origin.sequence;
}

/* Returns true if the subscription must pause before a message that was accepted at this time. */
static inline bool
position_ends_before(const struct subscription_position *position, uint64_t received_ms)
{
    return position->rewind.until_ms != 0 && received_ms >= position->rewind.until_ms;
}

/* The properties of a subscription that its owner can change. The slices are borrowed. */
struct subscription_options {
    uint8_t form;     /* An enum delivery_form. */
    uint8_t language; /* The filter's enum filter_language (filter/predicate.h). */
    /* True if the subscription remains when its queue is deleted, as in SNS. Such a
     * subscription can also be created before its queue. */
    bool outlives_queue;
    struct slice filter; /* The filter's source text. Empty for FILTER_NONE. */
    /* The name of the queue that receives the matching messages while the subscription's own
     * queue does not exist, or empty. */
    struct slice fallback;
    /* Up to LIMIT_SUBSCRIPTION_NOTES_BYTES that a protocol keeps with the subscription. The
     * broker does not interpret them. */
    struct slice notes;
};

/* The bytes of a filter's text that a SUBSCRIPTION_EDIT record replaces. */
struct filter_edit {
    uint32_t offset;
    uint32_t removed_bytes;
    uint32_t old_crc; /* The CRC-32C of the entire text before the edit. */
};

/* The fields of a SUBSCRIPTION_SET record, whose queue number is that of the topic.
 * SUBSCRIPTION_SEEK uses only `queue` and `position`, and SUBSCRIPTION_DELETE only `queue`.
 * SUBSCRIPTION_EDIT uses `queue`, `creator`, `account`, cost_bytes and `edit`, and has the inserted text in
 * options.filter. The slices are borrowed. */
struct subscription_fields {
    struct slice queue; /* The stored name of the queue or topic that receives the messages. */
    struct uuid id;     /* queue/topic/envelope.h describes its structure. */
    /* A number below LIMIT_SUBSCRIPTIONS that is unique in the topic. It is the subscription's
     * bit in MATCHES records. An exchange has no such records, so its slots can be equal. */
    uint16_t slot;
    /* The id of the tenant whose max-queues quota the subscription counts against
     * (queue/tenant/tenant.h), or empty. */
    struct slice owner;
    struct slice creator; /* The id of an access key (broker/lifecycle/grants.h), or empty. */
    uint64_t account;     /* The account that is charged cost_bytes (queue/tenant/account.h). */
    /* The memory that the subscription uses with its compiled filter or index, as the leader
     * measured it. */
    uint32_t cost_bytes;
    struct filter_edit edit;
    struct subscription_options options;
    struct subscription_position position;
};

/* The size of a bitmap that has one bit for each subscription slot of a topic. */
#define MATCHES_BYTES ((LIMIT_SUBSCRIPTIONS + 7) / 8)

/* One copy in a ROUTE record. */
struct route_entry {
    uint64_t queue;
    union {
        uint32_t delay_ms; /* For an exchange, the minimum delay of this copy. */
        uint32_t form;     /* For any other topic, its enum delivery_form. The queue is a bin. */
    };
};

#define ROUTE_ENTRY_BYTES 12 /* The maximum size of an encoded entry. */

/* Appends an entry to the contents of a ROUTE record. */
void route_entry_put(struct bytes *out, struct route_entry entry);
/* Reads the next entry. Returns false at the end, or after marking the reader as bad. */
bool route_entry_next(struct reader *r, struct route_entry *ret_entry);
/* Returns true if the contents of a ROUTE record are 1 to LIMIT_ROUTE_QUEUES entries. */
bool route_is_valid(struct slice route);

/* The replays and redrives that were started for a queue on one day. The counts enforce
 * max-replays-per-day and max-redrives-per-day. */
struct daily_tasks {
    uint32_t day; /* The UTC day since 1970. */
    uint32_t replays;
    uint32_t redrives;
};

/* The fields of a FEED record, which adds messages from a topic's archive to the queue
 * of one subscription. The record's queue number is that of this queue. */
struct record_feed {
    uint64_t topic; /* The topic's queue number. */
    /* The id of the replay task that adds the messages, or zero if the subscription is
     * catching up with its topic. */
    struct uuid task;
    /* The point in the archive at which the replay or subscription continues after
     * these messages. */
    struct cursor cursor;
    /* The order number of the first message. The others get consecutive numbers. */
    uint64_t order;
    /* The number of messages. A dry replay only counts messages, so its record has a
     * count but `messages` is empty. */
    uint32_t count;
    struct slice messages; /* The PUBLISH records, copied from the archive. */
};

#endif
