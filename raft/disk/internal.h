/* Declares the structures and functions that the files of raft/disk share. raft/offline
 * also uses them.
 *
 *   disk.c            opening and closing
 *   plan.c            the rlog_disk operations: record locations and jobs (core thread)
 *   read.c            reading entries and snapshots (core thread)
 *   thread.c          mailboxes, and starting and stopping the threads
 *   metadata.c        the lock, meta and boot files (core thread)
 *   quarantine.c      quarantining a corrupt log
 *   scan.c            scanning the segments at startup for a torn tail or corruption
 *   recovery.c        the changes at startup after all checks have passed
 *   writer.c          the writer thread
 *   sync.c            the sync thread
 *   prepare.c         allocating a segment and filling it with zeros
 *   reserve.c         reserved space for a full disk
 *   background.c      the background thread
 *   snapshot_write.c  writing snapshots (background thread)
 *   snapshot_read.c   reading a snapshot while the node runs
 *   file.c            file names and I/O helpers
 *   format.c          encoding and decoding
 *
 * A function with a struct disk_error parameter describes its failure there. */
#ifndef HF_RAFT_DISK_INTERNAL_H
#define HF_RAFT_DISK_INTERNAL_H

#include "base/container/mailbox.h"
#include "base/io_watch.h"
#include "raft/disk/format.h"

#include <dirent.h>
#include <pthread.h>
#include <semaphore.h>

#define DISK_SNAPSHOTS_MAX 16
#define DISK_TERM_UNKNOWN  UINT64_MAX
/* The maximum number of records in one log that are accepted despite corrupt message
 * bodies (disk_options.salvage_cb). */
#define DISK_SALVAGED_MAX  64
#define DISK_NAME_MAX      48
/* The usual block size of a file system, which also satisfies the alignment of direct I/O. */
#define DISK_BLOCK_BYTES   4096u

/* ---- Messages between the threads ----
 *
 * Jobs go to the writer, background and sync threads. Completions return to the core
 * thread. */

enum disk_job_kind {
    JOB_APPEND, /* Writer: appends records. */
    /* Writer: requests an fsync, which the writer can forward to the sync thread. */
    JOB_SYNC,
    JOB_ROTATE, /* Writer: fsyncs the current segment and switches to the next. */
    JOB_READY,  /* Writer: receives a new segment from the background thread. */
    JOB_SYNCED, /* Writer: receives a completion from the sync thread. */
    /* For the writer thread: makes the snapshot from the leader the current snapshot,
     * and deletes the log segments whose numbers are less than `segment`. */
    JOB_INSTALL,
    /* For the writer thread: reports to the core thread that a snapshot is installed
     * (DONE_INSTALLED), once all earlier jobs are finished. */
    JOB_BARRIER,
    JOB_PREPARE, /* Background: creates a segment. */
    /* For the background thread: cancels the pending creation of all segments whose
     * numbers are below the job's `segment`. */
    JOB_FORGET,
    JOB_REMOVE_SEGMENT,
    JOB_SNAPSHOT_BEGIN,
    JOB_SNAPSHOT_WRITE,
    JOB_SNAPSHOT_FINISH,
    JOB_SNAPSHOT_CANCEL,
    JOB_SNAPSHOT_REMOVE,
    JOB_QUIT,
};

/* The activities whose durations are monitored. */
enum disk_busy {
    DISK_BUSY_WRITER,
    DISK_BUSY_SYNCER,
    DISK_BUSY_SNAPSHOT, /* One write, fsync or read of a new snapshot. */
    /* One step of the background thread, which can have several fsyncs or delete a large file. */
    DISK_BUSY_STEP,
    DISK_BUSY_CORE, /* A read or a metadata write on the core thread. */
    DISK_BUSY_COUNT,
};

struct disk_record {
    uint8_t header[DISK_RECORD_HEADER_BYTES];
    struct blob *blob; /* The payload, or NULL if it is empty. */
    uint32_t offset;
    uint32_t size;
};

struct disk_job {
    struct mail mail;
    enum disk_job_kind kind;
    uint64_t segment;
    uint64_t salt;
    /* For JOB_APPEND: the offset in the segment file at which the job's first record is
     * written. */
    uint64_t offset;
    /* The stream position (the number of records appended since the disk was opened)
     * after this job. */
    uint64_t position;
    uint64_t number; /* For JOB_APPEND: the sequence number of the job's last record. */
    uint64_t bytes;
    uint64_t micros; /* For JOB_SYNCED: the duration of the fsync. */
    /* For JOB_APPEND: true if at least one of the entries needs no fsync, and so counts
     * as stored as soon as it is written. */
    bool has_unsynced;
    /* For JOB_PREPARE: the monotonic time after which the segment gets no more zeros. */
    uint64_t fill_until_ms;
    int fd;
    /* For snapshot jobs: true if the snapshot is being received from the leader, and
     * false if this node is creating it. */
    bool is_incoming;
    uint64_t generation;
    /* The metadata of the snapshot that the job concerns, or NULL. The job owns it. */
    struct rlog_snapshot_meta *meta;
    struct disk_record one; /* For JOB_SNAPSHOT_WRITE: the blob range to write. */
    uint32_t count;
    /* For JOB_APPEND: the records to write. */
    struct disk_record records[];
};

enum disk_done_kind {
    DONE_WRITTEN,
    DONE_SYNCED,
    DONE_FAILED,
    DONE_SNAPSHOT, /* A snapshot event, which the fields `event` and `meta` describe. */
    DONE_INSTALLED,
};

struct disk_done {
    struct mail mail;
    enum disk_done_kind kind;
    uint64_t position;
    uint64_t bytes;
    uint64_t micros;
    uint64_t generation;
    bool is_incoming;
    enum rlog_snapshot_event event;
    enum status status;
    struct rlog_snapshot_meta *meta;
    char text[160];
};

/* ---- Disk state ---- */

/* The location of an entry on disk. */
struct disk_location {
    uint64_t segment;
    uint32_t offset; /* The offset of the record header. */
    uint32_t size;   /* The size of the payload. */
};

struct disk_segment {
    uint64_t number;
    uint64_t salt;
    uint64_t bytes; /* The file size. */
};

/* A record that is accepted although its payload does not match its checksum. */
struct disk_salvaged {
    uint64_t segment;
    uint64_t offset;
    uint64_t index;
};

/* A complete snapshot. */
struct disk_snapshot {
    struct rlog_snapshot_meta meta; /* An index of 0 marks a free slot. */
    int fd;                         /* The open file, or -1 until the first read. */
    unsigned holds;
};

struct disk_thread {
    pthread_t thread;
    bool is_running;
    struct mailbox box;
    sem_t wakeup;
};

/* The end of the messages about a log that has lost a change of the voters. */
#define DISK_SPLIT_ADVICE                                                                          \
    "which could split the cluster: if the other nodes have a leader, replace this node, and "     \
    "otherwise run 'cluster recover' on one of them"

/* The members according to the snapshot and the entries after it. Only the newest change can be
 * uncommitted (rule G13 in docs/internals/raft.md), so one earlier list suffices to undo it. */
struct disk_members {
    struct rlog_members newest; /* Its count is 0 if there is no configuration. */
    uint64_t index;             /* The index of `newest` if it can be replaced, otherwise 0. */
    struct rlog_members previous;
};

struct disk {
    struct rlog_disk rlog;
    struct disk_sys sys;
    char *dir;
    uint64_t node_id;
    uint64_t cluster; /* The first eight bytes of the cluster id. */
    size_t segment_bytes;
    void (*wakeup)(void *ctx);
    void *wakeup_ctx;
    int dir_fd;
    int log_fd;
    int snap_fd;
    int lock_fd;
    int meta_fd[2];
    bool is_read_only; /* True for an offline reader, whose file system may be read-only. */
    struct disk_meta meta;
    struct disk_boot boot;
    struct disk_members members;
    /* The location of the corruption that last made a read fail with ST_CORRUPT. */
    struct disk_error damage;
    bool (*salvage_cb)(struct slice payload, uint32_t crc);
    void (*progress_cb)(void *ctx, uint64_t done, uint64_t total);
    void *progress_ctx;
    struct disk_salvaged salvaged[DISK_SALVAGED_MAX];
    uint32_t salvaged_count;
    /* Limits that let a repair scan the log as if it were already truncated. */
    uint64_t scan_from;  /* Segments with lower numbers are skipped. */
    uint64_t scan_until; /* The last segment to scan, or 0 for no limit. */
    /* The offset at which the scan treats the segment scan_until as ending. */
    uint64_t scan_offset;

    /* Core thread: the layout of the log, including records that are not yet
     * written. */
    uint64_t first;
    uint64_t last;
    /* The disk location of each log entry, in a ring that is accessed as
     * locations[index & locations_mask]. */
    struct disk_location *locations;
    uint64_t locations_mask;
    /* The segments in ascending order. Appends go to the last segment. */
    struct disk_segment *segments;
    size_t segment_count;
    size_t segment_capacity;
    uint64_t salt_base;
    /* The number of the segment that will be used next, which the background thread
     * creates in advance. */
    uint64_t next_segment;
    uint64_t offset;              /* The append offset in the last segment. */
    uint64_t segment_begin_ms;    /* The time at which appends to the last segment began. */
    uint64_t segment_begin_syncs; /* The number of fsyncs until then. */
    uint64_t position;
    /* The n-th record appended since the disk was opened has the number number_base + n, modulo
     * 2^64. */
    uint64_t number_base;
    uint64_t synced_position;
    uint64_t written_position;
    /* The segments before trim_segment are deleted when trim_position is synced. */
    uint64_t trim_segment;
    uint64_t trim_position;
    int read_fd;
    uint64_t read_segment;

    /* Core thread: snapshots. */
    struct disk_snapshot snapshots[DISK_SNAPSHOTS_MAX];
    uint64_t newest;
    /* True if this process has written and verified the newest snapshot. */
    bool is_newest_valid;
    uint64_t local_generation;
    uint64_t incoming_generation;
    bool is_incoming;
    struct rlog_snapshot_meta incoming;
    struct blob *chunk; /* The most recently read snapshot chunk. */
    uint64_t chunk_snapshot;
    uint64_t chunk_number;

    struct disk_losses losses;

    struct disk_thread writer;
    struct disk_thread background;
    struct disk_thread syncer;
    struct mailbox done;
    bool is_failed; /* True after a failure was delivered to the replicated log. */
    _Atomic uint64_t waiting_bytes;
    _Atomic uint64_t snapshot_backlog;
    _Atomic bool is_full;
    _Atomic bool lacks_inodes;
    /* True while a write of the writer thread waits for disk space. */
    _Atomic bool is_starved;
    struct io_watch busy[DISK_BUSY_COUNT];
    uint64_t capacity_bytes;
    /* A bit for each existing reserve file. Background thread only. */
    uint32_t reserve;
    uint32_t reserve_want;
    _Atomic uint64_t free_bytes;
    _Atomic uint64_t reserve_bytes;
    /* True after a failure was reported. Nothing is written afterwards. */
    _Atomic bool is_broken;
    struct histogram syncs;
};

/* An entry that the startup scan found in a segment. */
struct disk_scan_entry {
    struct disk_location location;
    uint64_t term;
    uint8_t type;
    bool is_sync;
};

struct disk_scan {
    uint64_t first; /* The index of entries[0]. */
    uint64_t count;
    struct disk_scan_entry *entries;
    uint64_t capacity;
    struct disk_segment *segments; /* The segment files in ascending order. */
    size_t segment_count;
    uint64_t number; /* The number of the last record, or 0 if there is none. */
    /* The highest record number that is known to have been fsynced, according to the
     * `synced` fields of the scanned record headers. */
    uint64_t marked;
    /* The index in `segments` of the segment that contains the last intact record. */
    size_t tail;
    /* The offset in that segment's file at which the last intact record ends. */
    uint64_t tail_offset;
    bool is_torn; /* True if invalid bytes follow the last record. */
    bool has_record;
    struct disk_members members;
    /* True if the record at bad_segment and bad_offset caused ST_CORRUPT. */
    bool has_bad;
    uint64_t bad_segment;
    uint64_t bad_offset;
};

/* ---- disk.c ---- */

/* Allocates a disk without opening any file. The caller frees it with disk_free(). */
struct disk *disk_new(const struct disk_options *o);

/* Stops the threads, closes all files and frees d. */
void disk_free(struct disk *d);

/* Opens the data directory. Returns ST_NOTFOUND if it has no complete data, or
 * ST_IO. */
enum status disk_open_directory(struct disk *d, struct disk_error *e) MUST_USE;

/* Opens the log and snapshots directories. Returns ST_CORRUPT if one is missing, or
 * ST_IO. */
enum status disk_open_dirs(struct disk *d, struct disk_error *e) MUST_USE;

/* ---- file.c ----
 *
 * Unless stated otherwise, an int result is 0 on success or -1 with errno set. File
 * names are relative to a directory descriptor. */

/* Formats the text of an error. */
void disk_error_set(struct disk_error *e, const char *format, ...) PRINTF_LIKE(2, 3);
/* Formats the text of an error, appends the description of errno, and returns
 * disk_errno_status(errno). */
enum status disk_fail(struct disk_error *e, const char *format, ...) PRINTF_LIKE(2, 3);
/* Stores the location of corruption in `e`: the file `name` in the subdirectory `dir`,
 * which may be "", and the byte offset `at`. */
void disk_error_set_location(struct disk_error *e, const char *dir, const char *name, uint64_t at);

/* Returns ST_FULL for ENOSPC and EDQUOT, and ST_IO for other errors. */
enum status disk_errno_status(int error);

/* Writes the file name of a segment to out. */
void disk_segment_name(uint64_t number, char out[DISK_NAME_MAX]);

/* Writes the file name of a snapshot to out. */
void disk_snapshot_name(const struct rlog_snapshot_meta *m, char out[DISK_NAME_MAX]);

/* Returns the name of the temporary file for an unfinished snapshot, as a static
 * string. is_incoming selects the file for a snapshot from the leader, and otherwise
 * the one for a snapshot that this node creates. */
const char *disk_temporary_name(bool is_incoming);

/* Parses the file name of a segment. Returns false for any other name. */
bool disk_segment_parse(const char *name, uint64_t *ret_number);

/* Parses the file name of a snapshot. Returns false for any other name. */
bool disk_snapshot_parse(const char *name, uint64_t *ret_index, uint64_t *ret_term);
/* The remainder of a write, which can be resumed after a failure. */
struct disk_pending_write {
    struct iovec *iov;
    int count;
    uint64_t offset;
};

/* Writes all of *left, and advances *left past the written bytes even on failure. */
int disk_write_resume(const struct disk_sys *sys, int fd, struct disk_pending_write *left);

/* Writes exactly size bytes at offset. */
int
disk_write_at(const struct disk_sys *sys, int fd, const void *data, size_t size, uint64_t offset);
/* Reads exactly size bytes at offset. Returns 1 if the file is too short. */
int disk_read_at(int fd, void *data, size_t size, uint64_t offset);
/* Reads the first size bytes of a file. Returns ST_NOTFOUND, ST_CORRUPT if the file is shorter, or
 * ST_IO with errno set. */
enum status disk_read_file(int dir_fd, const char *name, void *data, size_t size);
/* Closes fd unless it is negative. Preserves errno. */
void disk_close_fd(int fd);
/* Opens a directory for readdir(). Returns NULL with errno set on failure. */
DIR *disk_open_listing(int dir_fd, const char *name);
/* Deletes a segment durably. A missing segment is not an error. */
int disk_delete_segment(const struct disk_sys *sys, int log_fd, uint64_t number);
/* Creates or replaces a file atomically and durably. */
int disk_replace_file(
    const struct disk_sys *sys, int dir_fd, const char *name, const void *data, size_t size);
/* Creates the temporary file "next.tmp" with space for a segment. Returns a descriptor that the
 * caller owns, or -1. */
int disk_allocate_segment(const struct disk_sys *sys, int log_fd, uint64_t bytes);
/* Turns the temporary file "next.tmp", which is open as `fd`, into a log segment. It
 * writes the segment header and durably renames the file to the segment's name. Returns
 * `fd`, or closes it and returns -1 on failure. */
int disk_finish_segment(const struct disk_sys *sys,
                        int log_fd,
                        int fd,
                        const struct segment_header *header);

/* Derives the checksum salt of a segment from a random base and the segment number. */
uint64_t disk_salt(uint64_t base, uint64_t number);

/* The real system calls. */
extern const struct disk_sys disk_real_sys;

/* ---- metadata.c ---- */

/* Locks the directory exclusively. Returns ST_EXISTS if another process has the lock,
 * ST_FULL or ST_IO. */
enum status disk_lock(struct disk *d, struct disk_error *e) MUST_USE;

/* Loads the newer valid meta file into d->meta. Returns ST_NOTFOUND if both copies are
 * missing, ST_CORRUPT if neither is valid, ST_VERSION or ST_IO. */
enum status disk_read_meta(struct disk *d, struct disk_error *e) MUST_USE;

/* Opens and locks the data directory and loads d->meta. Returns the errors of those steps, or
 * ST_DENIED if d->meta names another cluster or node than the options. */
enum status
disk_open_owned(struct disk *d, const struct disk_options *o, struct disk_error *e) MUST_USE;

/* Writes and fsyncs d->meta to both copies in sequence. Returns ST_FULL or ST_IO on
 * failure. */
enum status disk_write_meta(struct disk *d) MUST_USE;

/* Loads the boot file into d->boot and compares it with boot_id to detect a machine
 * crash. A missing or corrupt file counts as a crash. Returns ST_VERSION or ST_IO on
 * failure. */
enum status disk_read_boot(struct disk *d, const char *boot_id, struct disk_error *e) MUST_USE;

/* Writes d->boot durably. Returns ST_FULL or ST_IO on failure. */
enum status disk_write_boot(struct disk *d) MUST_USE;

/* ---- quarantine.c ---- */

/* Finishes moving a corrupt log to a quarantine directory (steps 3 to 6 in
 * quarantine.c), possibly after a crash interrupted the move. ret_name receives the
 * name of that directory, or "" if it already got its final name before the crash.
 * Returns ST_FULL or ST_IO on failure. */
enum status disk_finish_quarantine(struct disk *d,
                                   char ret_name[DISK_QUARANTINE_NAME_BYTES],
                                   struct disk_error *e) MUST_USE;

/* Stores an unused name such as "PREFIX20261130T120000Z", with a suffix such as "-2" if necessary. */
void disk_make_dated_name(const struct disk *d,
                          const char *prefix,
                          char ret_name[DISK_QUARANTINE_NAME_BYTES]);
/* Parses a result of disk_make_dated_name() into seconds since 1970. Returns false for any other
 * name. */
bool disk_parse_dated_name(const char *name, const char *prefix, int64_t *ret_time);

#define DISK_REASON_FILE_BYTES 1024
#define DISK_REASON_LABEL      "\nreason: "

/* Durably creates a text file in the directory to_fd with the line `title`, the date, the node id
 * and the reason. Returns -1 with errno set on failure. */
int disk_write_reason(
    struct disk *d, int to_fd, const char *name, const char *title, const char *reason);

/* Parses the name of a quarantine directory into seconds since 1970. Returns false for
 * any other name. */
bool disk_quarantine_parse(const char *name, int64_t *ret_time);

/* Checks whether another quarantine directory may be created. Returns ST_RANGE if
 * DISK_QUARANTINES_MAX exist. If is_hourly is set, returns ST_AGAIN if
 * DISK_QUARANTINES_PER_HOUR were created in the last hour. */
enum status disk_check_quarantines(struct disk *d, bool is_hourly, struct disk_error *e) MUST_USE;
/* Creates the directory "quarantine", which will receive a corrupt log. It stores the
 * text `reason` there, with copies of the boot and meta files. Returns ST_FULL or ST_IO
 * on failure. */
enum status
disk_create_quarantine(struct disk *d, const char *reason, struct disk_error *e) MUST_USE;

/* Durably renames "quarantine" to an unused name with the current date, which ret_name
 * receives. Returns ST_FULL or ST_IO on failure. */
enum status disk_name_quarantine(struct disk *d,
                                 char ret_name[DISK_QUARANTINE_NAME_BYTES],
                                 struct disk_error *e) MUST_USE;

/* ---- losses.c ---- */

/* Lists the data directory to update d->losses, which stays unchanged if that fails. */
void disk_list_losses(struct disk *d);

/* ---- scan.c ---- */

/* Updates m for an entry that is appended to the log, where it replaces any entries from `index`
 * on. Changes that the snapshot from the start covers are ignored. */
void disk_track_members(const struct disk *d,
                        struct disk_members *m,
                        uint64_t index,
                        enum rlog_type type,
                        struct slice payload);

/* Finds the newest configuration that can still be read from a damaged log or the snapshot. It
 * shows whether other nodes can restore the data. Its count is 0 if there is none.
 *
 * The damage can hide that a change was replaced, so a configuration with the voters that the
 * meta files record takes precedence. */
void disk_find_members(struct disk *d, struct rlog_members *ret_members);

/* Reads all segments into s without changing them. On success, the caller releases s
 * with disk_scan_fini(). Returns ST_CORRUPT with the file and offset in e, ST_DENIED,
 * ST_VERSION, ST_NOMEM or ST_IO. */
enum status disk_scan_log(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;

/* Frees the arrays of a scan and clears it. */
void disk_scan_fini(struct disk_scan *s);
/* Lists the segment files of the log in s->segments, which must be empty, in ascending
 * order. Only their numbers are set. Returns ST_IO on failure. */
enum status disk_list_segments(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;
/* Reads a segment file into a buffer that the caller frees, and sets segment->bytes.
 * Returns ST_CORRUPT for an impossible size, ST_NOMEM or ST_IO. */
enum status disk_load_segment(struct disk *d,
                              struct disk_segment *segment,
                              uint8_t **ret_bytes,
                              struct disk_error *e) MUST_USE;
/* Verifies the header of a loaded segment and sets segment->salt. Returns ST_CORRUPT,
 * ST_VERSION, or ST_DENIED if another node or cluster owns the segment. */
enum status disk_check_segment(struct disk *d,
                               struct disk_segment *segment,
                               const uint8_t *bytes,
                               struct disk_error *e) MUST_USE;
/* Decodes the record header at `offset`. Returns true if the record is intact, or if it
 * was accepted despite corrupt message bodies (disk_is_salvaged()). */
bool disk_get_record(const struct disk *d,
                     const struct disk_segment *segment,
                     const uint8_t *bytes,
                     uint64_t offset,
                     struct record_header *h) MUST_USE;

/* Returns true if all bytes are 0. */
bool disk_is_zero(const uint8_t *bytes, uint64_t size);

/* Returns true if the record at this location was accepted despite corrupt message
 * bodies. */
bool disk_is_salvaged(const struct disk *d, uint64_t segment, uint64_t offset);

/* ---- prepare.c (disk_open(), and then the background thread) ---- */

/* A segment that has no header and no name yet. */
struct disk_preparation {
    int fd;          /* The file "next.tmp", or -1 if no segment is being prepared. */
    uint64_t filled; /* The offset of the next piece of zeros. */
    uint64_t end;    /* The offset at which the zeros end, or 0 if the file gets none. */
};

/* Returns true if fd is on ext4 or XFS. A copy-on-write file system, such as ZFS or Btrfs, gains
 * nothing from zeros, and Btrfs would lose the preallocated space. */
bool disk_gains_from_zeros(int fd);

/* Allocates a segment, and uses the reserve if the disk is full. Returns 0, or -1 with errno set.
 * After success, the caller must finish or cancel the preparation. */
int disk_prepare_begin(struct disk *d, struct disk_preparation *ret);

/* Writes one piece of zeros. Returns false if the caller must write no further piece, because the
 * segment is filled or cannot be filled. */
bool disk_prepare_fill(struct disk *d, struct disk_preparation *p);

/* Ends the preparation, and durably turns the file into the segment with this number. Returns a
 * descriptor that the caller owns, or -1 with errno set. */
int disk_prepare_finish(struct disk *d, struct disk_preparation *p, uint64_t number, uint64_t salt);

/* Deletes the unfinished segment, if there is one. */
void disk_prepare_cancel(struct disk *d, struct disk_preparation *p);

/* ---- reserve.c ---- */

/* Finds the existing reserve files, which hold space for when the disk is full, and
 * deletes any that are surplus or have the wrong size. Pass is_size_free as true if no
 * segment size was configured. The function then reduces the segment size if the file
 * system is small. */
void disk_reserve_open(struct disk *d, bool is_size_free);

/* Renames a reserve file to "next.tmp" in the log directory. Returns a descriptor that the caller
 * owns, or -1 with errno set. */
int disk_reserve_segment(struct disk *d);
/* Deletes one reserve file to free its space. Returns false if none is left or the
 * fsync fails. */
bool disk_reserve_release(struct disk *d);
/* Recreates missing reserve files and updates d->is_full. If is_log_waiting is set, the
 * log needs the space for a segment, and no reserve file is created. */
void disk_reserve_refill(struct disk *d, bool is_log_waiting);

/* ---- recovery.c ---- */

/* Registers the existing snapshots and stores the newest in d->rlog.found. Returns
 * ST_CORRUPT, ST_VERSION or ST_IO if the newest is unusable. */
enum status disk_find_snapshots(struct disk *d, struct disk_error *e) MUST_USE;
/* Verifies the header, size and data of a snapshot file, and returns its metadata. Returns
 * ST_VERSION, ST_IO, or ST_CORRUPT with the location in ret_offset. */
enum status disk_verify_snapshot(struct disk *d,
                                 const char *name,
                                 struct rlog_snapshot_meta *meta,
                                 uint64_t *ret_offset) MUST_USE;
/* Lists the snapshot file names, newest first, and returns their number. */
unsigned disk_list_snapshots(struct disk *d, char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX]);
/* Checks that the log continues the newest snapshot without a gap (rule R9 in
 * docs/internals/raft.md), that no entry has a newer term than the meta files, and that the
 * log does not list only this node if they record several voters. Returns ST_CORRUPT otherwise.
 *
 * Sets *ret_discard to true if the log must be discarded, because a snapshot from the
 * leader replaced it and the node stopped before deleting it. */
enum status disk_check_continuity(struct disk *d,
                                  const struct disk_scan *s,
                                  bool *ret_discard,
                                  struct disk_error *e) MUST_USE;

/* Completes the opening of a scanned log. It runs disk_check_continuity(), truncates
 * an incomplete write at the end of the log and deletes leftover files. It then
 * describes the stored state in d->rlog.found. Returns ST_CORRUPT, ST_FULL or ST_IO
 * on failure. */
enum status
disk_finish_recovery(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;

/* ---- read.c (core thread) ---- */

/* Implements rlog_disk_ops.read. */
enum status disk_read_entry(void *ctx, uint64_t index, struct rlog_entry *ret_entry);

/* Implements rlog_disk_ops.snapshot_read. */
enum status
disk_read_snapshot(void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk);

/* Returns the snapshot with this index, or NULL. Index 0 finds a free slot. */
struct disk_snapshot *disk_snapshot_find(struct disk *d, uint64_t index);

/* Adds a complete snapshot to d->snapshots and marks it as the newest. */
void disk_add_snapshot(struct disk *d, const struct rlog_snapshot_meta *meta);

/* Schedules the deletion of older snapshots that are not in use, once the newest is
 * verified. */
void disk_reap_snapshots(struct disk *d);

/* Closes the segment descriptor that is cached for reads. */
void disk_forget_fds(struct disk *d);

/* ---- snapshot_write.c (background thread) ---- */

struct disk_snapshot_writer;

/* Creates a snapshot writer. If is_incoming is set, it writes the snapshots that arrive
 * from the leader, and otherwise those that this node creates. */
struct disk_snapshot_writer *disk_snapshot_writer_new(struct disk *d, bool is_incoming);

/* Deletes an unfinished snapshot and frees w. */
void disk_snapshot_writer_free(struct disk_snapshot_writer *w);

/* Starts the snapshot that job describes, and discards an unfinished predecessor. */
void disk_snapshot_writer_begin(struct disk_snapshot_writer *w, struct disk_job *job);

/* Appends the data of job. Ignores a job for a snapshot that was cancelled or has
 * failed. */
void disk_snapshot_writer_write(struct disk_snapshot_writer *w, struct disk_job *job);

/* Completes, verifies and fsyncs the snapshot, and reports the result to the core
 * thread. */
void disk_snapshot_writer_finish(struct disk_snapshot_writer *w, struct disk_job *job);

/* Cancels a snapshot by deleting its temporary file. `generation` is the number that
 * identifies the snapshot's jobs. Does nothing if the file belongs to another
 * snapshot. */
void disk_snapshot_writer_cancel(struct disk_snapshot_writer *w, uint64_t generation);

/* ---- plan.c (core thread) ---- */

extern const struct rlog_disk_ops disk_ops;

/* Appends a segment to d->segments. Its number must be the highest. */
void disk_add_segment(struct disk *d, uint64_t number, uint64_t salt, uint64_t bytes);

/* Returns the time until which a new segment may be filled with zeros (prepare.c), if the last
 * segment ends at now_ms. */
uint64_t disk_fill_deadline(const struct disk *d, uint64_t now_ms);

/* Makes segment d->next_segment the one that receives appends, and requests the creation of its
 * successor from the background thread. */
void disk_rotate(struct disk *d);

/* Requests the deletion of the trimmed segments, unless it must wait for an fsync. */
void disk_remove_trimmed(struct disk *d);

/* Records the disk location of an entry and makes it the last entry of the log. `index`
 * must be from d->first to d->last + 1. */
void disk_set_location(struct disk *d, uint64_t index, const struct disk_location *place);

/* ---- thread.c ---- */

/* Allocates a job with count uninitialized records. */
struct disk_job *disk_job_new(enum disk_job_kind kind, uint32_t count);

/* Frees a job with its blobs, descriptor and metadata. */
void disk_job_free(struct disk_job *job);
/* Frees a list of jobs that are linked by mail.next. */
void disk_jobs_free(struct disk_job *first);

/* Sends a job to a disk thread. Takes ownership of job. */
void disk_post(struct disk_thread *t, struct disk_job *job);
/* Blocks until the thread is woken, and returns true. Returns false if wait_ms passes
 * first or the timed wait is interrupted. A wait_ms of 0 means no timeout. */
bool disk_wait_wakeup(struct disk_thread *t, uint64_t wait_ms);

/* Sends a completion to the core thread. Takes ownership of done. */
void disk_report(struct disk *d, struct disk_done *done);

/* Allocates a zeroed completion, the message with which a disk thread reports a result
 * to the core thread. */
struct disk_done *disk_done_new(enum disk_done_kind kind);

/* Reports a fatal failure with its errno value and stops all writing. Only the first
 * failure is reported. */
void disk_report_failure(struct disk *d, const char *what, int error);

/* Starts the three disk threads. Returns false if one cannot be started. */
bool disk_start_threads(struct disk *d);

/* Stops and joins the running disk threads, and frees their remaining jobs. */
void disk_stop_threads(struct disk *d);

/* Runs the writer thread. ctx is the struct disk. */
void *disk_writer_run(void *ctx);

/* Runs the background thread. ctx is the struct disk. */
void *disk_background_run(void *ctx);

/* Runs the sync thread. ctx is the struct disk. */
void *disk_syncer_run(void *ctx);
/* ---- sync.c ---- */

/* Calls fdatasync as a monitored operation. ret_micros may be NULL. Returns 0, or -1 with errno set. */
int disk_timed_sync(struct disk *d, enum disk_busy who, int fd, uint64_t *ret_micros);
/* Marks the start of a file operation, so that disk_get_health() can detect a slow disk. */
void disk_begin_busy(struct disk *d, enum disk_busy who);

/* Marks the end of a file operation. Preserves errno. */
void disk_end_busy(struct disk *d, enum disk_busy who);

/* Calls disk_read_at() as a monitored operation. */
int disk_timed_read(
    struct disk *d, enum disk_busy who, int fd, void *data, size_t size, uint64_t offset);

/* Calls disk_write_at() as a monitored operation. */
int disk_timed_write(
    struct disk *d, enum disk_busy who, int fd, const void *data, size_t size, uint64_t offset);

/* Implements rlog_disk_ops.health. */
void disk_get_health(void *ctx, struct rlog_disk_health *ret_health);

#endif
