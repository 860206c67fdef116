/* Defines the counters of a queue's ledger (queue/message/ledger.h). This header contains only
 * plain data. */
#ifndef HF_QUEUE_LEDGER_FIELDS_H
#define HF_QUEUE_LEDGER_FIELDS_H

#include <stdint.h>

/* The reasons for which a message leaves a queue. Records and snapshots store these numbers. */
enum removal_reason {
    REMOVED_DELETED, /* An operator deleted or purged the message. */
    REMOVED_EXPIRED, /* Its retention period or time to live ended. */
    /* It expired before the queue delivered it. Callers and records say REMOVED_EXPIRED, and the
     * ledger makes the distinction. */
    REMOVED_EXPIRED_UNDELIVERED,
    REMOVED_DISCARDED, /* It was rejected, and on-reject or durability 0 ruled out a dead letter. */
    REMOVED_EXHAUSTED, /* It reached the delivery limit, and did not become a dead letter. */
    REMOVED_OVERFLOWED, /* A length limit dropped it. */
    REMOVED_UNROUTABLE, /* It expired or overflowed, and its dead-letter route led to no queue. */
    REMOVED_MERGED,     /* Another copy of the same message took its place. */
    REMOVED_LOST, /* No node had an intact copy, or it had durability 0 in a planned transfer. */
    /* With the reasons above, the message was neither processed nor passed on. */
    REMOVED_ACKED,
    REMOVED_MOVED, /* It entered another queue. */
    REMOVAL_REASONS
};

/* The number of reasons other than acks and moves, which come first. */
#define REMOVAL_UNPROCESSED_REASONS REMOVED_ACKED

/* The rules of a queue that delete messages which nobody has finished. */
enum drop_rule {
    DROP_MESSAGE_TTL,
    DROP_RETENTION,
    DROP_DLQ_RETENTION,
    DROP_MAX_LENGTH,
    DROP_MAX_DELIVERIES,
    DROP_DEAD_ROUTE, /* The dead-letter route led to no queue. */
    DROP_RULES
};

/* The latest series of such deletions (queue/message/drops.h). All fields are 0 if there is none. */
struct drops {
    uint64_t count;
    uint64_t first_ms;
    uint64_t last_ms;
    uint8_t rules; /* A bit for each enum drop_rule. */
};

struct ledger {
    uint64_t entered;
    uint64_t removed[REMOVAL_REASONS];
};

/* The fields of LEDGER_ADD, which counts messages that entered and left without log records. */
struct record_ledger {
    uint64_t removed[REMOVAL_REASONS];
    struct drops drops;
    /* 1 if the counts precede an import, so that they cause no notification. */
    uint8_t is_imported;
    uint64_t failed; /* The deliveries of any durability that have failed since the last record. */
    uint64_t lost_consumers; /* See struct stats_extremes. */
};

#endif
