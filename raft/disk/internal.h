/* Inside the real disk: the mail between its threads, its structure, and what its files
 * offer each other.
 *
 *   disk.c     open and close
 *   plan.c     the operations: where records go, jobs (core thread)
 *   read.c     reading entries and images (core thread)
 *   thread.c   mail between the threads; their start and end
 *   metadata.c     lock, meta and boot files (core thread)
 *   quarantine.c    setting a damaged log aside
 *   scan.c     what is in the segments at open; torn tail or damage
 *   recovery.c   what open changes, once everything is known to be good
 *   writer.c   the writer thread; sync.c the syncer thread
 *   reserve.c  room for the time when the disk is full
 *   background.c   the helper thread; snapshot_write.c writes its snapshots
 *   snapshot_read.c  a snapshot, read beside the running node
 *   file.c     small files, directories, names
 *   format.c   bytes
 *
 * raft/offline stands on it, too. */
#ifndef HF_RAFT_DISK_INTERNAL_H
#define HF_RAFT_DISK_INTERNAL_H

#include "base/mailbox.h"
#include "raft/disk/format.h"

#include <pthread.h>
#include <semaphore.h>

#define DISK_SNAPSHOTS_MAX 16
#define DISK_TERM_UNKNOWN  UINT64_MAX
#define DISK_SALVAGED_MAX  64 /* records with damaged bodies in one log */
#define DISK_NAME_MAX      48

/* ---- mail between the threads ----
 *
 * Jobs go to the writer, the helper and the syncer; what was done comes back to the core
 * thread. */

enum disk_job_kind {
    JOB_APPEND,  /* writer */
    JOB_SYNC,    /* writer; from it, to the syncer */
    JOB_ROTATE,  /* writer: syncs the present segment, goes on in another */
    JOB_READY,   /* writer, from the helper: a segment that was made */
    JOB_SYNCED,  /* writer, from the syncer */
    JOB_INSTALL, /* writer: incoming snapshot in force, segments removed */
    JOB_BARRIER, /* writer: says that it came to here */
    JOB_PREPARE, /* helper: make a segment */
    JOB_FORGET,  /* helper: those below are not needed any more */
    JOB_REMOVE_SEGMENT,
    JOB_SNAPSHOT_BEGIN,
    JOB_SNAPSHOT_WRITE,
    JOB_SNAPSHOT_FINISH,
    JOB_SNAPSHOT_CANCEL,
    JOB_SNAPSHOT_REMOVE,
    JOB_QUIT,
};

/* Who may be at a write or sync for long. */
enum disk_busy {
    DISK_BUSY_WRITER,
    DISK_BUSY_SYNCER,
    DISK_BUSY_COUNT,
};

struct disk_record {
    uint8_t header[DISK_RECORD_HEADER_BYTES];
    struct blob *blob; /* NULL: empty */
    uint32_t offset;
    uint32_t size;
};

struct disk_job {
    struct mail mail;
    enum disk_job_kind kind;
    uint64_t segment;
    uint64_t salt;
    uint64_t offset;   /* in the segment, of the first record */
    uint64_t position; /* after it */
    uint64_t number;   /* of the last record */
    uint64_t bytes;
    uint64_t micros;   /* SYNCED: how long it took */
    bool has_unsynced; /* APPEND: an entry that counts as soon as it is written */
    int fd;
    bool is_incoming; /* images: the incoming one, else the local one */
    uint64_t generation;
    struct rlog_snapshot_meta *meta; /* the job's */
    struct disk_record one;          /* IMAGE_WRITE: blob, offset, size */
    uint32_t count;
    struct disk_record records[]; /* APPEND; INSTALL: numbers in head */
};

enum disk_done_kind {
    DONE_WRITTEN,
    DONE_SYNCED,
    DONE_FAILED,
    DONE_SNAPSHOT, /* event and meta */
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

/* ---- the disk ---- */

/* Where an entry is. */
struct disk_location {
    uint64_t segment;
    uint32_t offset; /* of the record's head */
    uint32_t size;   /* of the payload */
};

struct disk_segment {
    uint64_t number;
    uint64_t salt;
    uint64_t bytes; /* of the file */
};

/* A record whose payload is not what its checksum says, and counts all the same. */
struct disk_salvaged {
    uint64_t segment;
    uint64_t offset;
    uint64_t index;
};

/* A complete snapshot. */
struct disk_snapshot {
    struct rlog_snapshot_meta meta; /* index 0: the row is free */
    int fd;                         /* -1 until it is first read */
    unsigned holds;
};

struct disk_thread {
    pthread_t thread;
    bool is_running;
    struct mailbox box;
    sem_t wakeup;
};

struct disk {
    struct rlog_disk rlog;
    struct disk_sys sys;
    char *dir;
    uint64_t node_id;
    uint64_t cluster; /* first eight bytes of its id */
    size_t segment_bytes;
    void (*wakeup)(void *ctx);
    void *wakeup_ctx;
    int dir_fd;
    int log_fd;
    int snap_fd;
    int lock_fd;
    int meta_fd[2];
    struct disk_meta meta;
    struct disk_boot boot;
    struct disk_error damage; /* found by the last read that gave ST_CORRUPT */
    bool (*salvage_cb)(struct slice payload, uint32_t crc);
    void (*progress_cb)(void *ctx, uint64_t done, uint64_t total);
    void *progress_ctx;
    struct disk_salvaged salvaged[DISK_SALVAGED_MAX];
    uint32_t salvaged_count;
    /* For mending: what a scan would find if the log were cut so. */
    uint64_t scan_from;   /* segments below are passed over */
    uint64_t scan_until;  /* the last one; 0 = all */
    uint64_t scan_offset; /* where it ends */

    /* Core thread: the log as planned. */
    uint64_t first;
    uint64_t last;
    struct disk_location *locations; /* ring */
    uint64_t locations_mask;
    struct disk_segment *segments; /* ascending; the last one is written */
    size_t segment_count;
    size_t segment_capacity;
    uint64_t salt_base;
    uint64_t next_segment; /* number of the one that is made ahead */
    uint64_t offset;       /* in the last segment */
    uint64_t position;
    uint64_t number_base; /* number of a record is this + its position */
    uint64_t synced_position;
    int read_fd;
    uint64_t read_segment;

    /* Core thread: snapshots. */
    struct disk_snapshot snapshots[DISK_SNAPSHOTS_MAX];
    uint64_t newest;
    bool is_newest_valid; /* written and read back by this process */
    uint64_t local_generation;
    uint64_t incoming_generation;
    bool is_incoming;
    struct rlog_snapshot_meta incoming;
    struct blob *chunk; /* last one read */
    uint64_t chunk_snapshot;
    uint64_t chunk_number;

    struct disk_thread writer;
    struct disk_thread background;
    struct disk_thread syncer;
    struct mailbox done;
    bool is_failed; /* delivered */
    _Atomic uint64_t waiting_bytes;
    _Atomic uint64_t snapshot_backlog;
    _Atomic bool is_full;
    _Atomic bool is_starved; /* the writer stands in the middle of a write */
    _Atomic uint64_t busy_since_us[DISK_BUSY_COUNT]; /* a write or sync runs; 0 */
    _Atomic uint64_t busy_max_us; /* the longest one since the last look */
    uint64_t capacity_bytes;
    uint32_t reserve; /* which of its files are there, bits: the helper thread's */
    uint32_t reserve_want;
    _Atomic uint64_t free_bytes;
    _Atomic uint64_t reserve_bytes;
    _Atomic bool is_broken; /* a failure was reported: nothing is written any more */
    struct histogram syncs;
};

/* What is found in the log's segments when it is opened. */
struct disk_scan_entry {
    struct disk_location location;
    uint64_t term;
    uint8_t type;
    bool is_sync;
};

struct disk_scan {
    uint64_t first; /* index of entries[0] */
    uint64_t count;
    struct disk_scan_entry *entries;
    uint64_t capacity;
    struct disk_segment *segments; /* those with a file, ascending */
    size_t segment_count;
    uint64_t number;      /* last record; 0 = none */
    uint64_t marked;      /* highest record number said to be synced */
    size_t tail;          /* segments[tail] holds the last record */
    uint64_t tail_offset; /* right after it */
    bool is_torn;         /* something bad was after it */
    bool has_record;
    struct rlog_members members; /* of the last members entry; count 0: there is none */
    bool has_bad;                /* ST_CORRUPT because of the record here: */
    uint64_t bad_segment;
    uint64_t bad_offset;
};

/* ---- what the files offer each other ---- */

/* disk.c: what has to do with a directory that is not opened as a log. */
struct disk *disk_new(const struct disk_options *o);
void disk_free(struct disk *d);
enum status disk_open_directory(struct disk *d, struct disk_error *e) MUST_USE;
enum status disk_open_dirs(struct disk *d, struct disk_error *e) MUST_USE;

/* file.c: 0 or -1 with errno, unless said. Names are relative to a directory. */
void disk_error_set(struct disk_error *e, const char *format, ...) PRINTF_LIKE(2, 3);
/* Where the damage is: folder may be "". */
void disk_error_set_location(struct disk_error *e,
                             const char *dir,
                             const char *name,
                             uint64_t at);
enum status disk_errno_status(int error); /* ENOSPC, EDQUOT: ST_FULL; else ST_IO */
void disk_segment_name(uint64_t number, char out[DISK_NAME_MAX]);
void disk_snapshot_name(const struct rlog_snapshot_meta *m, char out[DISK_NAME_MAX]);
const char *disk_temporary_name(bool is_incoming);
bool disk_segment_parse(const char *name, uint64_t *ret_number);
bool disk_snapshot_parse(const char *name, uint64_t *ret_index, uint64_t *ret_term);
/* What is left of a write: after a failure it can go on with it. */
struct disk_pending_write {
    struct iovec *iov;
    int count;
    uint64_t offset;
};
int
disk_write_resume(const struct disk_sys *sys, int fd, struct disk_pending_write *left);
int disk_write_at(
    const struct disk_sys *sys, int fd, const void *data, size_t size, uint64_t offset);
/* Reads exactly size bytes; 1 when the file ends before. */
int disk_read_at(int fd, void *data, size_t size, uint64_t offset);
/* The file's bytes appear under name as a whole, durably. */
int disk_replace_file(const struct disk_sys *sys,
                      int dir_fd,
                      const char *name,
                      const void *data,
                      size_t size);
/* A segment with its head, allocated and durable under its name. -1 with errno. */
int disk_make_segment(const struct disk_sys *sys,
                      int log_fd,
                      const struct segment_header *header,
                      uint64_t bytes);
/* The same of "next.tmp", open as fd; takes fd. */
int disk_finish_segment(const struct disk_sys *sys,
                        int log_fd,
                        int fd,
                        const struct segment_header *header);
uint64_t disk_salt(uint64_t base, uint64_t number);
void disk_fill_system(struct disk_sys *out, const struct disk_sys *in);

/* metadata.c */
enum status disk_lock(struct disk *d, struct disk_error *e) MUST_USE;
enum status disk_read_meta(struct disk *d, struct disk_error *e) MUST_USE;
enum status disk_check_owner(struct disk *d,
                             const struct disk_options *o,
                             struct disk_error *e) MUST_USE;
enum status disk_write_meta(struct disk *d) MUST_USE;
enum status
disk_read_boot(struct disk *d, const char *boot_id, struct disk_error *e) MUST_USE;
enum status disk_write_boot(struct disk *d) MUST_USE;

/* quarantine.c: makes a name that is not taken; finishes what was begun. */
enum status disk_finish_quarantine(struct disk *d,
                                   char ret_name[DISK_QUARANTINE_NAME_BYTES],
                                   struct disk_error *e) MUST_USE;
bool disk_quarantine_parse(const char *name, int64_t *ret_time);
enum status
disk_check_quarantines(struct disk *d, bool is_hourly, struct disk_error *e) MUST_USE;
/* "quarantine" with why and the small files; then its name by date. */
enum status
disk_make_quarantine(struct disk *d, const char *reason, struct disk_error *e) MUST_USE;
enum status disk_name_quarantine(struct disk *d,
                                 char ret_name[DISK_QUARANTINE_NAME_BYTES],
                                 struct disk_error *e) MUST_USE;

/* scan.c: reads every segment; changes nothing. ST_CORRUPT names file and offset. */
enum status
disk_scan_log(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;
void disk_scan_fini(struct disk_scan *s);
/* Their names, in order. */
enum status
disk_list_segments(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;
/* The whole file, which the caller frees; fills in segment->bytes. */
enum status disk_load_segment(struct disk *d,
                              struct disk_segment *segment,
                              uint8_t **ret_bytes,
                              struct disk_error *e) MUST_USE;
/* Its head; fills in segment->salt. */
enum status disk_check_segment(struct disk *d,
                               struct disk_segment *segment,
                               const uint8_t *bytes,
                               struct disk_error *e) MUST_USE;
/* The record at offset when it is whole, or counts as that. */
bool disk_get_record(const struct disk *d,
                     const struct disk_segment *segment,
                     const uint8_t *bytes,
                     uint64_t offset,
                     struct record_header *h) MUST_USE;
bool disk_is_salvaged(const struct disk *d, uint64_t segment, uint64_t offset);

/* reserve.c; -1 with errno. is_size_free: segments may be made smaller. */
void disk_reserve_open(struct disk *d, bool is_size_free);
int disk_reserve_segment(struct disk *d, const struct segment_header *header);
/* One file is removed; false: there is none left. */
bool disk_reserve_release(struct disk *d);
/* Makes what is missing, and d->is_full. is_log_waiting: a segment is missing. */
void disk_reserve_refill(struct disk *d, bool is_log_waiting);

/* recovery.c */
enum status disk_find_snapshots(struct disk *d, struct disk_error *e) MUST_USE;
/* Its head, and that the file is as long as it says. */
enum status disk_check_snapshot(struct disk *d,
                                const char *name,
                                struct rlog_snapshot_meta *meta) MUST_USE;
/* All of it; ST_CORRUPT with the offset. */
enum status disk_verify_snapshot(struct disk *d,
                                 const char *name,
                                 struct rlog_snapshot_meta *meta,
                                 uint64_t *ret_offset) MUST_USE;
/* Their names, the newest first. */
unsigned disk_list_snapshots(struct disk *d,
                             char names[DISK_SNAPSHOTS_MAX][DISK_NAME_MAX]);
/* R9, and what else must hold between snapshot, log and meta. */
enum status disk_check_joined(struct disk *d,
                              const struct disk_scan *s,
                              bool *ret_discard,
                              struct disk_error *e) MUST_USE;
enum status
disk_settle_found(struct disk *d, struct disk_scan *s, struct disk_error *e) MUST_USE;

/* read.c */
enum status disk_read_entry(void *ctx, uint64_t index, struct rlog_entry *ret_entry);
enum status disk_read_snapshot(
    void *ctx, uint64_t index, uint64_t offset, size_t max, struct blob **ret_chunk);
struct disk_snapshot *disk_snapshot_find(struct disk *d, uint64_t index);
void disk_add_snapshot(struct disk *d, const struct rlog_snapshot_meta *meta);
void disk_reap_snapshots(struct disk *d);
void disk_forget_fds(struct disk *d);

/* snapshot_write.c, helper thread */
struct disk_snapshot_writer;
struct disk_snapshot_writer *disk_snapshot_writer_new(struct disk *d, bool is_incoming);
void disk_snapshot_writer_free(struct disk_snapshot_writer *w);
void disk_snapshot_writer_begin(struct disk_snapshot_writer *w, struct disk_job *job);
void disk_snapshot_writer_write(struct disk_snapshot_writer *w, struct disk_job *job);
void disk_snapshot_writer_finish(struct disk_snapshot_writer *w, struct disk_job *job);
void disk_snapshot_writer_cancel(struct disk_snapshot_writer *w, uint64_t generation);

/* plan.c */
extern const struct rlog_disk_ops disk_ops;
void disk_add_segment(struct disk *d, uint64_t number, uint64_t salt, uint64_t bytes);
void disk_prepare_next(struct disk *d);
void
disk_set_location(struct disk *d, uint64_t index, const struct disk_location *place);

/* thread.c */
struct disk_job *disk_job_new(enum disk_job_kind kind, uint32_t count);
void disk_job_free(struct disk_job *job);
void disk_post(struct disk_thread *t, struct disk_job *job);
/* Until it has mail: true. Or, if wait_ms is not 0, so long: false. */
bool disk_wait_wakeup(struct disk_thread *t, uint64_t wait_ms);
void disk_report(struct disk *d, struct disk_done *done);
struct disk_done *disk_done_new(enum disk_done_kind kind);
void disk_report_failure(struct disk *d, const char *what, int error);
bool disk_start_threads(struct disk *d);
void disk_stop_threads(struct disk *d);
void *disk_writer_run(void *ctx);
void *disk_background_run(void *ctx);
void *disk_syncer_run(void *ctx);
/* sync.c: 0 or -1 with errno */
int disk_timed_sync(struct disk *d, enum disk_busy who, int fd, uint64_t *ret_micros);
/* Around what may take long; disk_end_busy() gives how long it took. */
void disk_begin_busy(struct disk *d, enum disk_busy who);
uint64_t disk_end_busy(struct disk *d, enum disk_busy who);
uint64_t disk_micros_now(void); /* monotonic */
void disk_get_health(void *ctx, struct rlog_disk_health *ret_health);

#endif
