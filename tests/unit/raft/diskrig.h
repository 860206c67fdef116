/* A fixture that runs a single-node Raft log on a real data directory in a temporary
 * location. */
#ifndef HF_TESTS_DISKRIG_H
#define HF_TESTS_DISKRIG_H

#include "raft/disk/disk.h"
#include "tests/unit/temp_dir.h"

struct diskrig {
    char dir[64];
    char boot_id[32];
    uint64_t wall_ms;
    size_t segment_bytes;
    const struct disk_sys *sys;
    bool (*salvage_cb)(struct slice payload, uint32_t crc);
    struct disk *disk;
    struct rlog *r;
    struct disk_error error;
    int wakeup_fd;
    uint64_t now_ms;
    uint64_t applied;
    uint64_t state;
    uint64_t restored; /* The index of the last restored snapshot. */
    enum rlog_role role;
    enum status fatal;
    char fatal_text[200];
};

/* Creates the data directory of node 1 in a one-node cluster. */
void diskrig_init(struct diskrig *g);
void diskrig_fini(struct diskrig *g); /* Closes the log and removes the directory. */
/* Opens the disk and the log, and runs until the node is idle as the leader. */
enum status diskrig_open(struct diskrig *g);
enum status diskrig_open_disk(struct diskrig *g); /* Opens the disk without the log. */

/* Closes the log and the disk, either cleanly or as if the process were killed. */
void diskrig_close(struct diskrig *g, bool is_clean);

/* Runs until all submitted entries are applied and the disk is idle, or until a fatal
 * error occurs. */
void diskrig_settle(struct diskrig *g);

/* Waits up to wait_ms for the disk thread, delivers its completions and advances the
 * clock by 1 ms. */
void diskrig_poll(struct diskrig *g, int wait_ms);

/* Polls until another thread makes the condition true, and fails after ten seconds. The
 * polls are few and long because each advances the rig's clock by 1 ms. */
#define diskrig_await(g, condition)                                                                \
    do {                                                                                           \
        for (int polls_ = 0; !(condition); polls_++) {                                             \
            ck_assert_msg(polls_ < 500, "%s", #condition);                                         \
            diskrig_poll(g, 20);                                                                   \
        }                                                                                          \
    } while (0)

/* Submits an entry of size bytes and returns its index. */
uint64_t diskrig_submit(struct diskrig *g, size_t size, bool is_sync);

/* Returns the index of the last log entry. */
uint64_t diskrig_last(struct diskrig *g);

/* Takes a snapshot with size bytes of padding and waits for it to finish. */
void diskrig_snapshot(struct diskrig *g, size_t size);

/* Waits until the trimmed segments and the older snapshots have been deleted. */
void diskrig_await_deletions(struct diskrig *g);

/* Reads a file, whose path is relative to the data directory. The caller frees the
 * result. */
uint8_t *diskrig_read(struct diskrig *g, const char *path, size_t *ret_size);

/* Creates or replaces a file in the data directory. */
void diskrig_write(struct diskrig *g, const char *path, const void *data, size_t size);

/* Returns true if the path exists in the data directory. */
bool diskrig_exists(struct diskrig *g, const char *path);

/* Stores the path of the n-th file of the subdirectory, in sorted order. Returns false
 * if there are fewer files. */
bool diskrig_name(struct diskrig *g, const char *sub, unsigned n, char out[64]);

/* Returns the number of files in the subdirectory. */
unsigned diskrig_count(struct diskrig *g, const char *sub);

/* Deletes all files in the subdirectory. */
void diskrig_unlink_all(struct diskrig *g, const char *sub);

/* Replaces one rig's data directory with a copy of another's. */
void diskrig_copy(struct diskrig *to, struct diskrig *from);

#endif
