/* In-memory segment files for the unit tests, the fuzz target and the simulator. Each
 * file records its synced content, so a simulated power failure can lose any part of
 * the unsynced data. */
#ifndef HF_TESTS_STORE_MEMFILES_H
#define HF_TESTS_STORE_MEMFILES_H

#include "queue/state.h"
#include "store/files.h"

struct memfile {
    struct memfile *next;
    struct segment_name name;
    struct bytes bytes; /* The content. An empty file counts as deleted. */
    /* The content that survives a power failure if the directory entry does. */
    struct bytes synced;
    bool is_name_synced;
    bool is_incomplete;
};

/* A simulated disk. A zeroed struct is an empty archive disk of unlimited size. */
struct memfiles {
    enum store_kind kind;
    struct memfile *first;
    uint64_t total_bytes; /* The disk size, or 0 for no limit. */
    uint64_t other_bytes; /* The disk space that other data occupies. */
    bool fails_writes;
    bool fails_syncs;
    uint64_t failed_syncs;
    uint64_t writes;
    uint64_t written_bytes;
    uint64_t read_bytes;
    uint64_t file_syncs; /* The number of fsyncs of single files. */
};

/* Returns the file operations through which a segment store uses this disk. */
struct store_files memfiles_table(struct memfiles *m);

/* Deletes all files. */
void memfiles_clear(struct memfiles *m);

/* Returns the content of a file, which is empty if the file does not exist. */
struct bytes *memfiles_bytes(struct memfiles *m, struct segment_name name);

/* Simulates a power failure. The seed selects which unsynced data is lost. */
void memfiles_power_cut(struct memfiles *m, uint64_t seed);

/* Describes how the files differ from the state's manifests, or returns NULL if they
 * match. */
const char *memfiles_difference(struct memfiles *m, const struct state *s);

#endif
