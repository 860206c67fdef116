/* Encodes and decodes log entries and their records. A record describes one decision of
 * the leader.
 *
 * An entry contains the decisions of one event loop iteration:
 *
 *   offset size
 *   0      1    sync: 1 if the entry needs an fsync before it commits, else 0
 *   1      1    format version (queue/record/format_version.h)
 *   2      2    reserved, zero
 *   4      4    number of records
 *   8      8    timestamp: cluster time in ms at the start of the entry, never
 *               less than the timestamp of the previous entry
 *   16     ...  records: u8 type, u32 size of the fields, fields
 *
 * man/holdfast-files.5 defines the fields of each type. An unknown type or version
 * yields ST_VERSION, and the node stops. A PUBLISH record has separate CRC-32C
 * checksums for its header and body, so that a message with a corrupt body can still be
 * identified.
 *
 * Encoders append to a struct bytes. Decoded records borrow from the entry. All
 * functions are pure. */
#ifndef HF_QUEUE_RECORD_H
#define HF_QUEUE_RECORD_H

#include "queue/jobs/schedule_fields.h"
#include "queue/jobs/withdrawn_fields.h"
#include "queue/number.h"
#include "queue/policy_fields.h"
#include "queue/record/format_version.h"
#include "queue/record/record_fields.h"

#define ENTRY_HEADER_BYTES  16
/* The size of a record's header, which is a u8 type and a u32 size. */
#define RECORD_HEADER_BYTES 5
/* This bit in a record's type byte means that an operator has skipped the record. */
#define RECORD_SKIPPED      0x80

struct record {
    enum record_type type;
    uint64_t queue; /* The queue number, or 0 if record_has_queue() is false. */
    union {
        struct {
            uint64_t leader;  /* For EPOCH, the leader's node id. */
            uint64_t history; /* For EPOCH, the founding bits of a proposed history id, or 0. */
        };
        uint32_t format_version;        /* For FORMAT_VERSION. */
        struct time_offset time_offset; /* For TIME_OFFSET. */
        /* For DEDUPS_FORGET and TOPIC_TRIM, the number of ids or segments to remove. */
        uint32_t count;
        uint8_t is_paused;       /* For QUEUE_PAUSE, 1 to pause or 0 to resume. */
        uint8_t is_transferring; /* For TRANSFER, 1 to begin or 0 to abort. */
        uint8_t trash_cause;     /* For QUEUE_DELETE, an enum trash_cause. */
        struct slice exchange;   /* For BIN_CREATE, the stored name. */
        struct record_bin_edit bin_edit;
        struct record_bin_note bin_note;
        struct queue_fence fence;
        struct backup_status backup;
        struct trash_status trash_status;
        struct record_access access;
        struct record_policy policy;
        struct record_event event;
        struct record_logged_replies logged_replies;
        struct record_queue_create create;
        struct record_login_set login;
        struct record_settings_set settings;
        struct record_publish publish;
        struct record_producer producer;
        struct record_session session;
        struct record_message message;
        struct record_lease lease; /* For LEASE and EXTEND. */
        struct record_leases_over over;
        struct record_return back;
        struct record_reason reason;
        struct record_bulk bulk;
        struct queue_task task;
        struct record_task_step step;
        struct schedule_fields schedule;
        struct withdrawn_fields withdrawn;
        struct subscription_fields subscription;
        struct record_feed feed;
        /* For MATCHES, a bitmap of the subscriptions whose filters match, in 1 to MATCHES_BYTES
         * bytes. */
        struct slice matches;
        struct slice route; /* For ROUTE, see route_entry_put(). */
        struct daily_tasks daily_tasks;
        struct record_import import;
        struct record_published published;
        struct record_topic_position position;
        struct record_page_out page_out;
        struct record_page_in page_in;
        struct {                      /* For SEGMENT_DROP. */
            struct slice segments;    /* The segment ids of 8 bytes each. */
            uint8_t segments_removal; /* An enum removal_reason. */
        };
        struct record_ledger ledger;
        struct slice jobs;     /* For JOBS_DELETE, see job_deletion_put(). */
        struct slice outcomes; /* For IMPORT_OUTCOMES, an encoded chunk. */
        struct slice metadata; /* For METADATA_SET, the encoded map. */
        struct record_stats_row stats;
        struct record_usage_row usage;
        /* For STATS_SEAL, the id of the segment, or 0 to discard the older half of the rows. */
        uint64_t stats_segment;
        struct {
            /* For HISTORY_TRIM, the first day to keep, in days since 1970. */
            uint64_t before_day;
            /* For HISTORY_TRIM, 1 to trim the usage rows, or 0 to trim the statistics
             * rows. */
            uint8_t trim_usage;
        };
    };
};

/* What a record changes. Except for SUBJECT_CLUSTER, the subject belongs to record.queue. */
enum record_subject {
    SUBJECT_QUEUE, /* The queue or topic itself. This includes adding a message or a session. */
    SUBJECT_CLUSTER,
    SUBJECT_SESSION,  /* The existing session in record.session. */
    SUBJECT_MESSAGE,  /* The existing message in record.message. */
    SUBJECT_DELIVERY, /* The lease, retry or failure reason of one existing message. */
    SUBJECT_SEGMENT,  /* Segment files, which backlog_mismatch() checks. */
};

/* Returns the type's subject from records.def, or SUBJECT_QUEUE for an unknown type. */
static inline enum record_subject
record_subject(enum record_type type)
{
    static const uint8_t subjects[RECORD_TYPE_COUNT] = {
#define RECORD(TYPE, number, since, name, SUBJECT) [number] = SUBJECT_##SUBJECT,
#include "queue/record/records.def"
#undef RECORD
    };
    return type < RECORD_TYPE_COUNT ? (enum record_subject)subjects[type] : SUBJECT_QUEUE;
}

/* Returns true if records of this type refer to a queue. */
static inline bool
record_has_queue(enum record_type type)
{
    return record_subject(type) != SUBJECT_CLUSTER;
}

/* Returns the type's name as holdfast-files(5) lists it, or "unknown". */
const char *record_type_name(enum record_type type);

/* Exclusive upper limits for times, and for message order numbers and session numbers.
 * Decoders reject larger values, so arithmetic on them cannot overflow. */
#define RECORD_TIME_LIMIT   ((uint64_t)1 << 48)
#define RECORD_NUMBER_LIMIT ((uint64_t)1 << 62)

static inline void
cursor_encode(struct bytes *out, struct cursor cursor)
{
    bytes_put_u64(out, cursor.position);
    bytes_put_u64(out, cursor.sequence);
}

static inline struct cursor
cursor_decode(struct reader *r)
{
    struct cursor cursor = {.position = read_u64(r)};
    cursor.sequence = read_u64(r);
    if ((cursor.position | cursor.sequence) >= RECORD_NUMBER_LIMIT)
        r->bad = true;
    return cursor;
}

/* Encodes the fields of PRODUCER_SET, which also begin a producer's snapshot frame. */
void record_producer_put(struct bytes *out, const struct record_producer *producer);
/* Decodes the output of record_producer_put() without validating it. */
void record_producer_get(struct reader *r, struct record_producer *ret_producer);

/* Writes the header of an entry without records into out, which must be empty. */
void entry_begin(struct bytes *out, uint32_t format_version, uint64_t timestamp_ms);
/* Appends a record and increments the entry's record count. The entry's format version must allow
 * the record. */
void entry_add(struct bytes *out, const struct record *record);

/* Marks the entry as requiring an fsync before it commits. */
void entry_set_sync(struct bytes *out);

/* Returns the number of records in an entry that is being built. */
uint32_t entry_count(const struct bytes *entry);

struct entry_reader {
    struct reader reader;
    uint64_t timestamp_ms;
    uint32_t left; /* The number of unread records. */
    bool is_sync;
    bool is_early;  /* True once a record had the layout of queue/record/early_layout.h. */
    bool is_padded; /* True in the reader with which that module decodes such a record. */
};

/* Decodes the entry header and prepares r, which borrows entry. Returns ST_VERSION for
 * an unknown version, and ST_CORRUPT for a truncated or invalid header. */
enum status entry_open(struct entry_reader *r, struct slice entry) MUST_USE;
/* Decodes the next record, which borrows from the entry. Returns ST_NOTFOUND after the
 * last record, ST_VERSION for an unknown type or field, and ST_CORRUPT for an invalid
 * record or trailing bytes. */
enum status entry_next(struct entry_reader *r, struct record *ret_record) MUST_USE;
/* Finds the next record of a type without decoding any record, and stores the bytes
 * after its header in ret_fields. The entry must be known to be valid. Returns false if
 * there is no such record. */
bool
entry_next_of(struct entry_reader *r, enum record_type type, struct slice *ret_fields) MUST_USE;
/* Finds the entry's next RECORD_LOGGED_REPLIES record, which carries replies to client
 * requests (broker/core/reply_log.h), and decodes it. The entry must be known to be valid.
 * Returns false if there is no such record. */
bool entry_next_logged_replies(struct entry_reader *r,
                               struct record_logged_replies *ret_logged_replies) MUST_USE;

#endif
