/* Stores a replicated log in a data directory.
 *
 *   lock              locked while the directory is open
 *   meta-1, meta-2    term, vote, node id and cluster id, in two copies written in sequence
 *   boot              the machine's boot id at the last start, and whether the stop was clean
 *   log/N.seg         segments of the record stream
 *   snapshots/        INDEX-TERM.snap, in chunks
 *   reserve-N         space that is reserved for when the disk is full
 *   quarantine-DATE/  a corrupt log and its snapshots, retained for inspection
 *   loss-DATE         the record of another event that may have lost confirmed changes
 *
 * man/holdfast-files.5 describes the formats. The core thread calls the operations and
 * assigns each record its location. The writer thread writes the log, and the sync
 * thread calls fsync. The background thread prepares and deletes segments and
 * writes snapshots. The threads communicate through mailboxes. A completion calls the
 * wakeup callback and waits for disk_deliver().
 *
 * A failed write or fsync is fatal. It is reported once and is not retried, and nothing
 * is written afterwards. A full disk is not a failure. New segments then come from the
 * reserve (raft/disk/reserve.c). When the reserve is exhausted, appends wait until
 * space is available. */
#ifndef HF_RAFT_DISK_DISK_H
#define HF_RAFT_DISK_DISK_H

#include "base/histogram.h"
#include "raft/rlog_disk.h"

#include <sys/statvfs.h>
#include <sys/types.h>
#include <sys/uio.h>

struct disk;

#define DISK_CLUSTER_ID_BYTES 16
#define DISK_BOOT_ID_MAX      127
#define DISK_SEGMENT_BYTES    (16u << 20)

#define DISK_QUARANTINES_MAX       8
#define DISK_QUARANTINES_PER_HOUR  3
#define DISK_QUARANTINE_NAME_BYTES 48

/* A failure of a disk function, described for the operator's log. `text` names the file
 * and, for corruption, the offset. The other fields apply only to ST_CORRUPT. */
struct disk_error {
    char text[320];
    /* The path relative to the data directory, or "" if no single file is at fault. */
    char file[64];
    uint64_t offset; /* The byte offset in that file. */
    /* True if the node's stored Raft term and vote are lost. The node could then vote
     * twice in one term, so it must not recover automatically. */
    bool is_final;
    /* The newest cluster configuration (member list) that could still be read from the
     * log or snapshot. Its count is 0 if there is none. */
    struct rlog_members members;
};

/* The system calls that tests can replace to inject failures. A NULL member selects the
 * real function. pwrite fills a new segment with zeros. fsync, mkdirat and renameat are used for
 * quarantining. */
struct disk_sys {
    ssize_t (*pwritev)(int fd, const struct iovec *iov, int count, off_t offset);
    ssize_t (*pwrite)(int fd, const void *data, size_t size, off_t offset);
    int (*fdatasync)(int fd);
    int (*fallocate)(int fd, int mode, off_t offset, off_t size);
    int (*fsync)(int fd);
    int (*mkdirat)(int dir_fd, const char *name, mode_t mode);
    int (*renameat)(int from_fd, const char *from, int to_fd, const char *to);
    int (*fstatvfs)(int fd, struct statvfs *ret_stat);
};

struct disk_options {
    const char *dir;
    uint64_t node_id;
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    /* The machine's current boot id, of at most DISK_BOOT_ID_MAX bytes. */
    const char *boot_id;
    uint64_t wall_ms; /* The time since 1970, for disk_count_crashes(). */
    /* The segment size. 0 selects DISK_SEGMENT_BYTES, or less on a small file
     * system. */
    size_t segment_bytes;
    /* Called on a disk thread when results of disk operations are ready. It must make
     * the core thread call disk_deliver(). */
    void (*wakeup)(void *ctx);
    void *wakeup_ctx;
    const struct disk_sys *sys; /* Replacement system calls, or NULL. */
    /* Decides whether a record can be salvaged, which means accepted although its
     * payload does not match its stored checksum `crc`. Returns true if only message
     * bodies in the payload are corrupt. If this callback is NULL, no record is
     * salvaged. */
    bool (*salvage_cb)(struct slice payload, uint32_t crc);
    /* Reports the number of log segments read during disk_open(). May be NULL. */
    void (*progress_cb)(void *ctx, uint64_t done, uint64_t total);
    void *progress_ctx;
};

/* Opens and verifies a data directory, truncates a torn tail (an incomplete write at
 * the end of the log) and fsyncs the log. The caller closes the result with
 * disk_close(). On failure, ret_error receives the details.
 *
 *   ST_NOTFOUND  The directory has no data (run holdfastctl data init).
 *   ST_DENIED    It belongs to another node or cluster.
 *   ST_EXISTS    Another process has it open.
 *   ST_CORRUPT   It is corrupt. Nothing was changed.
 *   ST_VERSION   It was written by a newer or a pre-release version.
 *   ST_FULL      The disk is full.
 *   ST_IO        Another system call failed. */
enum status disk_open(const struct disk_options *options,
                      struct disk **ret_disk,
                      struct disk_error *ret_error) MUST_USE;
/* Stops the threads and frees d, which may be NULL. Call it after rlog_close(). The
 * wakeup callback can run until it returns.
 *
 * If is_clean is true, it fsyncs the log and records a clean stop, and returns ST_IO or
 * ST_FULL if that fails. Otherwise it leaves the files as a killed process would. */
enum status disk_close(struct disk *d, bool is_clean);

/* Sets the commit index that a clean stop records, unless an earlier stop has recorded a higher
 * one (rlog_found.commit). */
void disk_set_commit(struct disk *d, uint64_t index);
/* Records a higher commit index at once, so that it outlasts a crash. The entries up to it must be
 * synced. Blocks for an fsync. After a failure, the next start finds an earlier index. */
void disk_record_commit(struct disk *d, uint64_t index);

/* Returns the interface to pass to rlog_open(). It is valid until d is closed. */
struct rlog_disk *disk_rlog(struct disk *d);
/* Returns true if the node may have lost acknowledged entries, for example because the
 * machine has crashed. It must then start in the recovering state, in which it does not
 * vote. Pass the result in rlog_options.is_crashed. */
bool disk_is_crashed(const struct disk *d);

/* A series of crashes ends with a clean stop, or with a run of this length. */
#define DISK_CRASH_SERIES_MS (UINT64_C(3600) * 1000)

/* Returns the length of the series of crashes that has preceded this run. Every stop that was not
 * clean counts, whether the process or the machine has failed. */
uint32_t disk_count_crashes(const struct disk *d);
/* Returns true if the node started with an empty log and has not yet caught up with a
 * leader. That happens to a new node, to a blank node (raft/bootstrap.h), and to a node
 * whose corrupt log was quarantined (see disk_quarantine()). */
bool disk_is_rejoining(const struct disk *d);

/* Returns true if disk_join() created the directory and the node has not caught up
 * since. */
bool disk_is_joining(const struct disk *d);

/* Returns the file and offset of the corruption that last made a read of an entry or
 * snapshot fail with ST_CORRUPT, and the members at startup. The result is borrowed. */
const struct disk_error *disk_damage(const struct disk *d);

/* Moves the log and snapshots of a closed data directory to quarantine-DATE and
 * records the reason there. ret_name receives the name of that directory. Uses dir,
 * node_id, cluster_id and sys from options.
 *
 * The term and vote are preserved, and nothing is deleted. The next disk_open()
 * finds an empty log that must catch up from the other members (disk_is_rejoining).
 * It also completes an interrupted quarantine.
 *
 * Returns ST_RANGE if DISK_QUARANTINES_MAX quarantines exist, ST_AGAIN if
 * DISK_QUARANTINES_PER_HOUR were created in the last hour, or an error of
 * disk_open(). */
enum status disk_quarantine(const struct disk_options *options,
                            const char *reason,
                            char ret_name[DISK_QUARANTINE_NAME_BYTES],
                            struct disk_error *ret_error) MUST_USE;

/* The evidence that confirmed changes may be lost (raft/disk/losses.c). */
struct disk_losses {
    uint32_t count;
    /* The remaining fields describe the newest event. */
    int64_t at_secs;
    bool is_quarantine;
    /* The file or directory in the data directory, or "" if it could not be written. */
    char name[DISK_QUARANTINE_NAME_BYTES];
    char reason[640];
};

/* Durably records an event that may have lost confirmed changes. `reason` is one line without a
 * final period. If the file cannot be written, the event is remembered only until disk_close(). */
void disk_record_loss(struct disk *d, const char *reason);
/* Returns the known evidence without a system call. The result is borrowed. */
const struct disk_losses *disk_losses(const struct disk *d);
/* Updates the result of disk_losses(), if an operator has deleted the newest evidence. */
void disk_refresh_losses(struct disk *d);

/* Durably records that the node's history was replaced (raft/disk/split.c). `reason` is one line.
 * Returns false if the file cannot be written. */
bool disk_record_split(struct disk *d, const char *reason);
/* Returns ST_OK if such a file exists, ST_NOTFOUND if not, and ST_IO if the listing fails. */
enum status disk_find_split(const struct disk *d);

/* Passes the results of finished disk operations from the disk threads to the
 * replicated log `r`. Call it on the core thread, outside any rlog function. */
void disk_deliver(struct disk *d, struct rlog *r, uint64_t now_ms);

struct disk_status {
    uint64_t segment_count;
    uint64_t log_bytes;     /* The total size of the segment files. */
    uint64_t waiting_bytes; /* The bytes that are appended but not yet written. */
    struct histogram syncs; /* The fsync durations in microseconds. */
    uint64_t free_bytes;    /* The free disk space at the last check. */
    uint64_t reserve_bytes;
    uint64_t capacity_bytes; /* The size of the file system, or 0 if it is unknown. */
    /* True if the disk is full or nearly full, so that writes are using the reserved
     * space (raft/disk/reserve.c) or will soon need it. */
    bool is_full;
    bool lacks_inodes; /* True if the file system has no inodes left, or only a few. */
};

/* Copies the current disk statistics to ret_status. Core thread only. */
void disk_get_status(struct disk *d, struct disk_status *ret_status);

#endif
