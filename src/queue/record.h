/* Records: the decisions of the leader, as they stand in log entries.
 *
 * One entry is one turn's decisions:
 *
 *   offset size
 *   0      1    sync: 1 when the entry must be synced before it counts, else 0
 *   1      1    version, RECORD_VERSION
 *   2      2    reserved, zero
 *   4      4    count of records
 *   8      8    stamp: cluster time in ms when the entry was begun; never less than
 *               the stamp of the entry before
 *   16     ...  records: u8 type, u32 size of what follows, fields
 *
 * The fields of each type are the byte tables in man/holdfast-files.5. Unknown types
 * and versions are refused whole (ST_VERSION): the node stops rather than guess.
 * A publish record carries CRC-32C of its head and of its body apart, so that a damaged
 * body can still be named. Encoders append to a struct bytes; decoding borrows slices
 * from the entry. Pure. */
#ifndef HF_QUEUE_RECORD_H
#define HF_QUEUE_RECORD_H

#include "queue/record_fields.h"

#define RECORD_VERSION      1
#define ENTRY_HEADER_BYTES  16 /* of an entry */
#define RECORD_HEADER_BYTES 5  /* of a record: type and size */
/* This bit in a record's type byte means that an operator has skipped the record. */
#define RECORD_SKIPPED      0x80

struct record {
    enum record_type type;
    uint32_t queue; /* queue number; 0 when it is about none (record_has_queue()) */
    union {
        uint64_t leader;         /* EPOCH: node id */
        uint32_t format_version; /* FORMAT_VERSION */
        uint32_t count;          /* DEDUPS_FORGET, TOPIC_TRIM */
        struct record_access access;
        struct record_event event;
        struct record_logged_replies logged_replies;
        struct record_queue_create create;
        struct record_login_set login;
        struct record_settings_set settings;
        struct record_publish publish;
        struct record_session session;
        struct record_message message;
        struct record_lease lease; /* LEASE, EXTEND */
        struct record_leases_over over;
        struct record_return back;
        struct record_reason reason;
        struct record_bulk bulk;
        struct queue_task task;
        struct record_task_step step;
        struct subscription_fields subscription;
        struct record_feed feed;
        struct record_stats_row stats;
        struct record_usage_row usage;
        struct {
            uint64_t before_day; /* HISTORY_TRIM: days since 1970 */
            uint8_t trim_usage;  /* 1 the usage rows, 0 the stats rows */
        };
    };
};

/* Whether records of this type are about a queue. */
static inline bool
record_has_queue(enum record_type type)
{
    return type != RECORD_NOOP && type != RECORD_EPOCH &&
           type != RECORD_FORMAT_VERSION && type != RECORD_ACCESS_SET &&
           type != RECORD_ACCESS_DELETE && type != RECORD_EVENT &&
           type != RECORD_LOGGED_REPLIES;
}

/* Returns the type's name as holdfast-files(5) lists it, or "unknown". */
const char *record_type_name(enum record_type type);

/* Times, orders and session numbers are below these: arithmetic on them cannot
 * overflow, and a decoder refuses more. */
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

/* Begins an entry in out (which must be empty): sync 0, count 0. */
void entry_begin(struct bytes *out, uint64_t timestamp_ms);
/* Appends the record and counts it. */
void entry_add(struct bytes *out, const struct record *record);
void entry_set_sync(struct bytes *out);
uint32_t entry_count(const struct bytes *entry);

struct entry_reader {
    struct reader reader;
    uint64_t timestamp_ms;
    uint32_t left; /* records not yet read */
    bool is_sync;
};

/* ST_CORRUPT or ST_VERSION when the header is not ours. */
enum status entry_open(struct entry_reader *r, struct slice entry) MUST_USE;
/* ST_NOTFOUND at the end (and only if nothing follows the last record), ST_CORRUPT or
 * ST_VERSION for what cannot be read. ret_record borrows from the entry. */
enum status entry_next(struct entry_reader *r, struct record *ret_record) MUST_USE;
/* The next record of that type, of an entry that is known to be good, without decoding those
 * before it: all that is after its size. False: there is none. */
bool entry_next_of(struct entry_reader *r,
                   enum record_type type,
                   struct slice *ret_fields) MUST_USE;
/* The same for RECEIPTS, decoded. */
bool
entry_next_logged_replies(struct entry_reader *r,
                          struct record_logged_replies *ret_logged_replies) MUST_USE;

#endif
