/* Defines the causes and the fixed limits of the trash (queue/trash/trash.h). This header contains
 * only plain data. Every node applies these limits, so changing one needs a new format version. */
#ifndef HF_QUEUE_TRASH_FIELDS_H
#define HF_QUEUE_TRASH_FIELDS_H

#include "base/bytes.h"

#define TRASH_SINCE             2 /* The format version that introduced the trash. */
/* The format version that introduced struct trash_status, a bin's orderer and TRASH_BINS_MAX. */
#define TRASH_STATUS_SINCE      3
/* From this format version on, bins have definitions, and dead letters are restored as such. */
#define TRASH_DEFINITIONS_SINCE 3
#define BIN_NOTES_SINCE         3 /* See queue/trash/bin_notes.h. */
#define TRASH_KEEP_DAYS         7 /* For how long a message can be restored. */

/* Why the messages of a bin have left their queue. Records and snapshots store these numbers. */
enum trash_cause {
    TRASH_FINAL, /* The removal bypasses the trash. */
    TRASH_REJECTED,
    TRASH_EXHAUSTED,
    TRASH_EXPIRED,
    TRASH_OVERFLOWED,
    TRASH_UNROUTABLE,
    /* The causes above are the queue's own rules. The following ones remove many messages at once. */
    TRASH_PURGED,
    TRASH_DELETED,
    TRASH_ENDED, /* The queue has reached the end of its lifetime. */
    TRASH_CAUSES
};

/* For how long after its creation a bin receives messages, depending on its cause. */
#define BIN_RULE_PERIOD_MS       (UINT64_C(24) * 3600 * 1000)
#define BIN_BULK_PERIOD_MS       (UINT64_C(60) * 1000)
/* The most memory cost that a bin of a rule may have, apart from its adopted segments. */
#define BIN_RULE_MAX_BYTES       (UINT64_C(256) << 20)
#define TRASH_BINS_MAX           4000
#define TRASH_BINS_EARLY_MAX     2000 /* The limit before TRASH_STATUS_SINCE. */
#define BIN_DEFINITION_MAX_BYTES (8u << 20)

/* The leader's decisions about the trash as a whole. A TRASH_STATUS record replaces them. */
struct trash_status {
    /* The number of the access key that has ordered the following purges and deletions, or 0. */
    uint32_t orderer;
    uint64_t unreported;  /* The evicted messages that no audit event has counted yet. */
    uint64_t reported_ms; /* The time of the last such event, or 0. */
};

/* The fields of BIN_EDIT (queue/trash/definition.h). */
struct record_bin_edit {
    /* The queue that a restore has just created, or 0. Its parts of the kind PART_QUEUE are removed. */
    uint64_t restored_to;
    struct slice removed; /* The positions of other parts to remove, as ascending u32 values. */
};

/* What a BIN_NOTE record does (queue/trash/bin_notes.h). Records store these numbers. */
enum bin_note_kind {
    BIN_NOTE_CLOSE, /* The bin receives no further messages. */
    /* The record's queue is purged of its lag. All other kinds apply to a bin. */
    BIN_NOTE_LAG,
    BIN_NOTE_TRIMMED,    /* The parts of the bin's lags that have left their archives are missed. */
    BIN_NOTE_SEQUEL,     /* Creates the trash_sequel_bin() of this bin. */
    BIN_NOTE_UNROUTABLE, /* The bin was offered a message that an operator should hear of. */
    BIN_NOTE_KINDS
};

/* The fields of BIN_NOTE. */
struct record_bin_note {
    uint8_t kind;     /* An enum bin_note_kind. */
    uint64_t topic;   /* For BIN_NOTE_LAG, the topic's number. */
    uint64_t end;     /* For BIN_NOTE_LAG, the sequence number after the last purged message. */
    struct slice key; /* For BIN_NOTE_UNROUTABLE, the routing key. */
};

/* The size of the table of queue/trash/ended_routes.h. */
#define ENDED_ROUTE_SETS 2048
#define ENDED_ROUTE_WAYS 4

#endif
