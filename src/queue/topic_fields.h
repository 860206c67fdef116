/* Defines the record fields for topics and subscriptions as plain data. queue/topic.h
 * and queue/subscription.h explain the concepts. */
#ifndef HF_QUEUE_TOPIC_FIELDS_H
#define HF_QUEUE_TOPIC_FIELDS_H

#include "base/limits.h"
#include "queue/message_fields.h"

#define SUBSCRIPTION_DLQ_SUFFIX ".dlq"

/* A point in a topic's message stream, directly before the message with this sequence
 * number. */
struct cursor {
    uint64_t position; /* The byte position in the archive. */
    uint64_t sequence;
};

/* Selects the messages that a subscription receives. An empty string matches all
 * messages. */
struct filter {
    /* The message kinds to accept, as a comma-separated list such as
     * "article,video". */
    char kinds[LIMIT_KINDS_BYTES + 1];
    char prefix[LIMIT_PATH_BYTES + 1]; /* The subject prefix. */
};

struct subscription_fields {
    uint32_t topic; /* The topic's queue number, which never changes. */
    /* True if the subscription is paused. is_behind is then also true. */
    bool is_paused;
    /* True if the subscription gets its messages from the archive and ignores new
     * publishes. */
    bool is_behind;
    struct cursor cursor; /* If is_behind, the next message to read. */
    /* If is_behind, messages accepted before this time are skipped. */
    uint64_t from_ms;
    /* The number of topic messages that were trimmed from the archive before the
     * subscription reached them, whether or not they match its filter. */
    uint64_t missed;
    /* The UTC day (since 1970) to which the `replays` and `redrives` counts apply. They
     * enforce the subscription's daily limits. */
    uint32_t day;
    uint32_t replays;
    uint32_t redrives;
    struct filter filter;
};

/* The fields of a FEED record, which adds messages from a topic's archive to one
 * subscription. */
struct record_feed {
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
