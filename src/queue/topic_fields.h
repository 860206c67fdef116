/* The fields of records about topics and subscriptions: plain data. queue/topic.h and
 * queue/subscription.h say what they mean. */
#ifndef HF_QUEUE_TOPIC_FIELDS_H
#define HF_QUEUE_TOPIC_FIELDS_H

#include "base/limits.h"
#include "queue/message_fields.h"

#define SUBSCRIPTION_DLQ_SUFFIX ".dlq"

/* A place between two messages of a topic: before the message of that sequence number. */
struct cursor {
    uint64_t position; /* in the archive */
    uint64_t sequence;
};

/* Which messages a subscription gets. An empty text lets all pass. */
struct filter {
    char kinds[LIMIT_KINDS_BYTES + 1]; /* "article,video" */
    char prefix[LIMIT_PATH_BYTES + 1]; /* of the path */
};

struct subscription_fields {
    uint32_t topic;       /* its number; never changes */
    bool is_paused;       /* and so behind */
    bool is_behind;       /* it is fed from the archive, and not by publishes */
    struct cursor cursor; /* is_behind: where it goes on */
    uint64_t from_ms;     /* is_behind: it wants nothing that was accepted before */
    /* Messages of the topic, wanted or not, that had left the archive when it came to
     * them. */
    uint64_t missed;
    uint32_t day; /* UTC, since 1970: of the next two */
    uint32_t replays;
    uint32_t redrives;
    struct filter filter;
};

/* Messages from the archive for one subscription. */
struct record_feed {
    struct uuid task;     /* a replay; all zero: the subscription catches up */
    struct cursor cursor; /* where that goes on */
    uint64_t order;       /* of the first one; the next ones follow by one */
    uint32_t count; /* how many; a dry replay has the count without the messages */
    struct slice messages; /* their PUBLISH records, as in the archive */
};

#endif
