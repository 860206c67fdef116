/* Streams a segment section of a backup (backup/segment_format.h) from this node's files. Each
 * chunk contains at most 512 KiB or one message of a segment, which bounds the memory that a backup
 * uses.
 *
 * A backlog file still has the messages that have left it. The stream has blanks in their place
 * (queue/backlog/stored_message.h), so that a backup contains no erased message. */
#ifndef HF_ADMIN_COMMANDS_BACKUP_SECTION_H
#define HF_ADMIN_COMMANDS_BACKUP_SECTION_H

#include "store/job.h"

struct backlog_segment;

struct backup_section {
    enum store_kind kind;
    struct store_files files;
    /* An array of struct listed_segment, sorted by name. */
    struct bytes segments;
    /* Describes the backlog segments that have departed messages. */
    struct bytes departures;
    struct bytes bitmaps;
    size_t at;       /* The number of segments that were appended completely or are damaged. */
    uint32_t offset; /* The bytes of the next segment that were appended. */
    uint32_t crc;    /* The checksum of those bytes. */
    bool has_header;
    /* True if the file of segment `at - 1` is missing or corrupt. */
    bool is_damaged;
};

/* Returns the section's segments, and their number in ret_count. */
struct listed_segment *backup_section_segments(const struct backup_section *section,
                                               size_t *ret_count);

/* Notes which messages have left g, in case the section includes that segment. */
void backup_section_note_departed(struct backup_section *section, const struct backlog_segment *g);

/* Sorts the section by name. Call it after the last segment is added. */
void backup_section_sort(struct backup_section *section);

/* Frees the section's memory. */
void backup_section_fini(struct backup_section *section);

/* Returns the size of the encoded section in bytes. */
uint64_t backup_section_bytes(const struct backup_section *section);

/* Appends the next chunk to `out`, preceded by the section's header in the first call.
 * Appends nothing once the section is complete. If the call sets is_damaged, the caller must
 * discard the chunk and abort the stream. Blocks, so call it on a pool thread. */
void backup_section_fill(struct backup_section *section, struct bytes *out);

#endif
