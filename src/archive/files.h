/* Files: what the keeper of the archives asks of a disk. The real one is in
 * archive/disk; the tests and the simulator have one in memory.
 *
 * A segment is one file, which holds its bytes and nothing else. An empty file is the
 * same as none. Every operation blocks until it is done. One that fails gives ST_FULL or
 * ST_IO, and has told the operator why. */
#ifndef HF_ARCHIVE_FILES_H
#define HF_ARCHIVE_FILES_H

#include "base/bytes.h"

struct segment_name {
    uint32_t topic;    /* its number */
    uint64_t position; /* of the segment's start */
};

static inline int
segment_name_compare(struct segment_name a, struct segment_name b)
{
    if (a.topic != b.topic)
        return a.topic < b.topic ? -1 : 1;
    return (a.position > b.position) - (a.position < b.position);
}

/* The name of its file: "0000000007-00000000000016777301.seg". */
#define SEGMENT_FILE_BYTES 36
void segment_name_format(struct segment_name name, char ret_text[SEGMENT_FILE_BYTES]);
bool segment_name_parse(const char *text, struct segment_name *ret_name) MUST_USE;

struct archive_space {
    uint64_t total_bytes; /* of the file system; 0: not known */
    uint64_t free_bytes;
};

/* A long write costs least when each byte lies at the same place of a page in memory as in the
 * file. */
#define ARCHIVE_PAGE_BYTES 4096

struct archive_files {
    void (*list)(void *ctx,
                 void (*found_cb)(void *ctx, struct segment_name name),
                 void *found_ctx);
    uint64_t (*size)(void *ctx, struct segment_name name);
    /* All that is asked for, or ST_NOTFOUND. */
    enum status (*read)(void *ctx,
                        struct segment_name name,
                        uint32_t offset,
                        uint32_t size_bytes,
                        uint8_t *out);
    /* Makes the file if there is none. A gap before offset reads as zeros. */
    enum status (*write)(void *ctx,
                         struct segment_name name,
                         uint32_t offset,
                         struct slice bytes);
    /* Shortens the file; to 0: removes it. */
    enum status (*truncate)(void *ctx, struct segment_name name, uint32_t size_bytes);
    /* A new file outlasts a power cut after both. */
    enum status (*sync)(void *ctx, struct segment_name name);
    enum status (*sync_names)(void *ctx);
    struct archive_space (*space)(void *ctx);
    void *ctx;
};

#endif
