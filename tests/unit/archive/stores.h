/* Three keepers on files in memory, and one log and state for all of them. Frames arrive
 * in the next millisecond. */
#ifndef HF_TESTS_UNIT_ARCHIVE_STORES_H
#define HF_TESTS_UNIT_ARCHIVE_STORES_H

#include "archive/store.h"
#include "queue/topic.h"
#include "tests/unit/archive/memfiles.h"

#define STORES         3
#define STORES_ENTRIES 256

struct stores;

struct kept {
    struct stores *all;
    struct memfiles files;
    struct archive_store *store; /* NULL: the node is down */
    struct mail_list inbox;
    bool is_replaying;
    bool is_deaf;
    bool has_synced;
    struct blob *read; /* the last answer */
    struct archive_status status;
};

struct stores {
    struct kept nodes[STORES]; /* ids from 1 */
    struct state *state;
    struct blob *log[STORES_ENTRIES];
    size_t log_count;
    uint64_t now_ms;
};

/* With the topics 1 and 2, whose segments are cut at so many bytes. */
void stores_init(struct stores *t, uint32_t segment_bytes);
void stores_fini(struct stores *t);
/* Each is one entry, which all nodes get that are up. */
void stores_commit(struct stores *t, const struct record *record);
void stores_publish(struct stores *t, uint32_t topic, size_t body_bytes);
/* Begins with a listing, and ends with the status. */
void stores_run(struct stores *t, uint64_t ms);
/* By its age in the catalogue, from 0. */
struct listed_segment
stores_segment(const struct stores *t, uint32_t topic, uint32_t i);

void kept_start(struct kept *n);
void kept_stop(struct kept *n);
void kept_list(struct kept *n, bool is_of_start);
void kept_replay(struct kept *n, size_t from); /* the log from there on, as one job */
void kept_sync(struct kept *n);
void kept_receive(struct kept *n, uint64_t peer, struct blob *frame); /* takes it */
/* From the offset to the segment's end. Borrowed until the next read; or NULL. */
const struct blob *kept_read(struct kept *n,
                             struct listed_segment segment,
                             uint32_t offset,
                             bool is_suspect);

#endif
