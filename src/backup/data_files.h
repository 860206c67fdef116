/* Reads the segments of a data directory as a node would have them after replaying its log.
 *
 * A file is durable only up to the size that the snapshot lists. The later bytes are in the log, so
 * this module collects them in memory while the caller applies the entries. It changes no file. */
#ifndef HF_BACKUP_DATA_FILES_H
#define HF_BACKUP_DATA_FILES_H

#include "base/container/tree.h"
#include "queue/state.h"
#include "store/job.h"

struct data_files {
    const char *dir;       /* Borrowed. */
    const char *spare_dir; /* Borrowed. A second place in which to look for a file, or NULL. */
    struct tree tails[STORE_KINDS];
};

/* The numbers of files of queues and topics that a directory lacks. */
struct missing_files {
    uint32_t segments[STORE_KINDS];
    uint64_t messages;
};

/* Prepares f for the directory `dir`. The caller releases it with data_files_fini(). */
void data_files_init(struct data_files *f, const char *dir);

/* Frees the bytes that were collected from the log. */
void data_files_fini(struct data_files *f);

/* Applies a command entry to s, and keeps the bytes that it appends to segments. */
void data_files_apply(struct data_files *f, struct state *s, uint64_t index, struct slice entry);

/* Replaces the contents of `out` with a segment. Returns false if it is missing or corrupt. */
bool data_files_read(const struct data_files *f,
                     enum store_kind kind,
                     const struct listed_segment *s,
                     struct bytes *out) MUST_USE;

/* Returns true if a segment is present. Reads it only if its size cannot tell. */
bool
data_files_has(const struct data_files *f, enum store_kind kind, const struct listed_segment *s);

/* Counts the files that s lists and the directory lacks. Appends a line to `out` for each queue and
 * topic that has such files with messages, and then a line of advice. */
struct missing_files
data_files_list_missing(const struct data_files *f, const struct state *s, struct bytes *out);

#endif
