/* Archive files in memory, for the unit tests, the fuzz target and the simulator. They
 * know what was synced, and a power cut loses any part of the rest. */
#ifndef HF_TESTS_ARCHIVE_MEMFILES_H
#define HF_TESTS_ARCHIVE_MEMFILES_H

#include "archive/files.h"
#include "queue/state.h"

struct memfile {
    struct memfile *next;
    struct segment_name name;
    struct bytes bytes;  /* empty: it is removed */
    struct bytes synced; /* what is certain to outlast a power cut, if its name does */
    bool is_name_synced;
};

/* All zero: empty, and without limit. */
struct memfiles {
    struct memfile *first;
    uint64_t total_bytes; /* 0: there is always room */
    uint64_t other_bytes; /* that something else takes of it */
    bool fails_writes;
    bool fails_syncs;
    uint64_t writes;
    uint64_t written_bytes;
    uint64_t read_bytes;
};

struct archive_files memfiles_table(struct memfiles *m);
void memfiles_clear(struct memfiles *m);
struct bytes *memfiles_bytes(struct memfiles *m,
                             struct segment_name name); /* never NULL */
void memfiles_power_cut(struct memfiles *m, uint64_t seed);
/* How the files differ from the state's catalogues; NULL: not at all. */
const char *memfiles_difference(struct memfiles *m, const struct state *s);

#endif
