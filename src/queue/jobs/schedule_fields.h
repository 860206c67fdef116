/* Defines the stored fields of a schedule (queue/jobs/schedule.h), which are plain data. */
#ifndef HF_QUEUE_SCHEDULE_FIELDS_H
#define HF_QUEUE_SCHEDULE_FIELDS_H

#include "base/bytes.h"
#include "base/uuid.h"

/* What the user has defined. The slices are borrowed. */
struct schedule_definition {
    uint32_t every_secs; /* The interval, or 0 if `cron` and `zone` apply. */
    bool skips_overlap; /* If set, an occurrence is skipped while the last message is unfinished. */
    struct slice cron;
    struct slice zone;
    struct slice body;
    struct slice key;
    struct slice kind;
    struct slice subject;
    struct slice attributes; /* Empty, or ATTRIBUTES_JSON with at least one attribute. */
};

/* What changes while a schedule runs. schedules_now_ms() defines the clock of its times. */
struct schedule_progress {
    uint64_t done_ms; /* No occurrence up to this time will be published any more. */
    uint64_t next_ms; /* The first occurrence after done_ms, or SCHEDULE_NEVER_MS. */
    uint64_t published;
    uint64_t skipped;
    struct uuid last_id;    /* The last message, if `published` is above 0. */
    uint64_t last_sequence; /* For a topic, the sequence number of that message. */
    uint16_t failure;       /* The error code for which the schedule cannot publish, or 0. */
    bool is_paused;
};

/* The fields of SCHEDULE_SET. SCHEDULE_PROGRESS has only the first two, and SCHEDULE_DELETE only
 * the name. The slices are borrowed. */
struct schedule_fields {
    struct slice name;
    struct schedule_progress progress;
    struct slice owner; /* The id of the access key that publishes, or empty for the operator. */
    struct schedule_definition definition;
};

#endif
