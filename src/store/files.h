/* Defines the file operations that a segment store needs. store/disk implements them on
 * disk, and the tests and the simulator implement them in memory.
 *
 * Each segment is one file that contains only the segment's bytes. An empty file is
 * equivalent to a missing file. All operations block. A failed operation logs the cause
 * and returns ST_FULL or ST_IO. */
#ifndef HF_STORE_FILES_H
#define HF_STORE_FILES_H

#include "base/bytes.h"
#include "broker/segments.h"

struct segment_name {
    uint64_t queue; /* The queue number. */
    /* The id of a backlog segment, or the byte position in the topic's archive at which
     * an archive segment starts. */
    uint64_t id;
};

/* Orders segments by queue and then by id. Returns -1, 0 or 1. */
static inline int
segment_name_compare(struct segment_name a, struct segment_name b)
{
    if (a.queue != b.queue)
        return a.queue < b.queue ? -1 : 1;
    return (a.id > b.id) - (a.id < b.id);
}

/* The size of a file name such as "0000000007-00000000000016777301.seg", including the
 * NUL. */
#define SEGMENT_FILE_BYTES 46

/* Writes the file name of a segment to ret_text. */
void segment_name_format(struct segment_name name, char ret_text[SEGMENT_FILE_BYTES]);

/* Parses the file name of a segment. Returns false for any other name. */
bool segment_name_parse(const char *text, struct segment_name *ret_name) MUST_USE;

/* Returns "archive" or "backlog", which is also the name of the store's directory. */
const char *store_kind_name(enum store_kind kind);

struct store_space {
    uint64_t total_bytes; /* The size of the file system, or 0 if it is unknown. */
    uint64_t free_bytes;
};

/* A large write is cheapest if its buffer has the same page alignment as its file
 * offset. */
#define STORE_PAGE_BYTES 4096

/* Tells the file operations where the files are. */
struct store_location {
    void *base; /* The meaning of this pointer depends on the implementation. */
    enum store_kind kind;
    struct io_watch *watch; /* Times the operations, or is NULL. */
};

struct store_files {
    void (*list)(struct store_location ctx,
                 void (*found_cb)(void *ctx, struct segment_name name),
                 void *found_ctx);
    uint64_t (*size)(struct store_location ctx, struct segment_name name);
    /* These get and set a mark that stays with the file (invariant K6 in store.h). Setting it
     * creates the file if necessary, and a failure is only logged. */
    bool (*is_incomplete)(struct store_location ctx, struct segment_name name);
    void (*set_incomplete)(struct store_location ctx, struct segment_name name, bool is_incomplete);
    /* Reads exactly size_bytes. Returns ST_NOTFOUND if the file is missing or too
     * short. */
    enum status (*read)(struct store_location ctx,
                        struct segment_name name,
                        uint32_t offset,
                        uint32_t size_bytes,
                        uint8_t *out);
    /* Writes bytes and creates the file if necessary. A gap before offset reads as
     * zeros. */
    enum status (*write)(struct store_location ctx,
                         struct segment_name name,
                         uint32_t offset,
                         struct slice bytes);
    /* Truncates the file, or deletes it if size_bytes is 0. */
    enum status (*truncate)(struct store_location ctx,
                            struct segment_name name,
                            uint32_t size_bytes);
    /* sync fsyncs a file, sync_all fsyncs all files at once, and sync_names fsyncs the
     * directory. A new file is durable only after its directory is fsynced too. sync
     * returns ST_NOTFOUND if the file is missing. */
    enum status (*sync)(struct store_location ctx, struct segment_name name);
    enum status (*sync_all)(struct store_location ctx);
    enum status (*sync_names)(struct store_location ctx);
    struct store_space (*space)(struct store_location ctx);
    struct store_location ctx;
};

#endif
