/* Builds log segments from a script as the disk writer would, damages them in one
 * place, and predicts the result of a scan.
 *
 * In each script byte, the low three bits are the operation and the others are its
 * argument.
 *
 *   0       Ends and fsyncs the segment, and starts the next.
 *   1       Marks all records so far as fsynced.
 *   2       Makes the next record replace the last entries, in a new term.
 *   others  Appends a record whose payload size is the argument.
 *
 * If the script's length is odd, a sync marker follows the last record. */
#ifndef HF_TESTS_LOGMAKER_H
#define HF_TESTS_LOGMAKER_H

#include "raft/disk/format.h"

#define MAKER_SEGMENTS 4
#define MAKER_RECORDS  64
#define MAKER_CLUSTER  77
#define MAKER_NODE     3

struct made_record {
    uint32_t segment;
    uint32_t offset;
    struct record_header header;
    bool is_header_complete; /* True if the damage left the record's header intact. */
    bool is_complete;
};

struct logmaker {
    struct bytes segments[MAKER_SEGMENTS];
    uint32_t segment_count;
    /* The extra slot is for a sync marker. */
    struct made_record records[MAKER_RECORDS + 1];
    uint32_t count; /* The number of records, excluding the sync marker. */
    bool has_mark;  /* True if records[count] is a sync marker. */
    /* True if the damage hit the header of segments[damaged]. */
    bool is_header_damaged;
    uint32_t damaged;
    uint64_t synced;
};

enum damage { DAMAGE_NONE, DAMAGE_FLIP, DAMAGE_ZERO, DAMAGE_CUT };

struct damage_at {
    enum damage kind;
    uint32_t segment;
    uint32_t offset;
    uint32_t size; /* The number of bytes to zero. */
};

void logmaker_init(struct logmaker *m, struct slice script);
void logmaker_fini(struct logmaker *m);
void logmaker_damage(struct logmaker *m, const struct damage_at *at);
/* Returns the number of records that a scan must find, or UINT32_MAX if it must fail.
 * clean_number is the record count at a clean stop, or 0. */
uint32_t logmaker_expected(const struct logmaker *m, bool is_crashed, uint64_t clean_number);

#endif
