/* Loads a backup file into memory as a replicated state. Verification, extraction and
 * restore share these functions.
 *
 * Unless stated otherwise, a function that returns int returns an exit code. It returns
 * EXIT_DONE on success and has already printed the error otherwise. */
#ifndef HF_BACKUP_LOAD_H
#define HF_BACKUP_LOAD_H

#include "backup/format.h"
#include "backup/verify.h"
#include "base/exit_code.h"
#include "queue/snapshot/snapshot_write.h"
#include "store/job.h"

#include <stdio.h>

struct data_files;

struct loaded_backup {
    struct backup_info info;
    struct backup_counts counts;
    struct state *state;
    uint64_t file_bytes;
    /* The file stays open because a restore drops root privileges before it copies the
     * segments. */
    FILE *file;
    /* The source of the segments if the state comes from a data directory. `file` is then NULL. */
    const struct data_files *files;
    bool has_section[STORE_KINDS];
    /* The names and file offsets of each store's usable segments (segments.c). */
    struct bytes segment_offsets[STORE_KINDS];
};

/* The message and session counts of a backup, summed over all queues. */
struct backup_totals {
    uint64_t messages;
    uint64_t in_flight;
    uint64_t dead;
    uint64_t saved_sessions;
};

/* Returns the name under which the backup appears in messages. */
static inline const char *
backup_name(const struct backup_options *o)
{
    return o->name != NULL ? o->name : o->file;
}

/* Prints an error to stderr and, with --json, also as a JSON object to stdout. Returns
 * code. */
int backup_fail(const struct backup_options *o, int code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Reads the backup file, validates its state and its segments, and drops the segments of the
 * trash from the state. Unless o->to is
 * set, also requires the segments (backup_check_segments()). On success,
 * the caller must release ret_loaded with backup_unload(). Returns EXIT_NOT_FOUND if
 * the file does not exist, and EXIT_FAILED for any other error. */
int backup_load(const struct backup_options *o, struct loaded_backup *ret_loaded);

/* Removes the segments of the trash from the state, because a backup omits their files. The bins
 * keep their resident messages. */
void backup_drop_bin_segments(struct state *s);

/* Writes the state of l and its segments to the new file o->to. Returns EXIT_EXISTS if that exists,
 * and leaves no file after any other error. */
int backup_write(const struct backup_options *o, struct loaded_backup *l);

/* Frees the state of a loaded backup and closes its file. */
void backup_unload(struct loaded_backup *l);
/* Returns true if a backup of the single queue `kept` includes the queue or topic q.
 * Besides `kept`, such a backup includes the topics to which `kept` is subscribed. For
 * a dedicated queue (queue/topic/subscription.h), it includes the dead-letter queue NAME.dlq.
 * If `kept` is moving to another cluster, it includes every queue and topic of that
 * move. */
bool backup_includes(const struct state *s, const struct queue *q, const struct queue *kept);
/* Removes the owner from the schedules of q that belong to an operator's key. Such keys do not move
 * with a queue, so the schedules would stop in another cluster. */
void backup_disown_schedules(struct state *s, const struct queue *q);
/* Erases the passwords of the deleted queues in the trash. */
void backup_drop_deleted_passwords(struct state *s);

/* Deletes all access keys, the trash and all queues that a backup of o->queue does not include
 * from the loaded state. Does
 * nothing if o->queue is NULL. Returns EXIT_NOT_FOUND if the backup has no such
 * queue. */
int backup_keep_queue(const struct backup_options *o, struct loaded_backup *l);
/* Serializes the state and passes each snapshot chunk to the callback `put`. If the
 * callback returns a nonzero value, stops and returns that value. Returns 0
 * otherwise. */
int backup_each_chunk(struct state *s, int (*put)(void *ctx, struct slice chunk), void *ctx);
/* Prints a summary of the backup to stdout as JSON. For a restore, `origin` is the
 * backup id to include in the summary. Otherwise it is NULL. */
void backup_print_json(const struct backup_options *o,
                       const struct loaded_backup *l,
                       const char *origin);

/* Returns the message and session totals of a state. */
struct backup_totals backup_count(const struct state *s);

/* Formats size bytes as lowercase hexadecimal. out must hold 2 * size + 1 bytes. */
void backup_hex(const uint8_t *bytes, size_t size, char *out);

/* Reads and verifies the segment sections that follow the end record, and records the
 * offsets of their segments. Returns EXIT_FAILED if a section is corrupt, or if the file
 * header announces an archive section that is missing. */
int backup_read_segments(const struct backup_options *o, struct loaded_backup *l);
/* Returns the offset of a segment's data in the backup file, or 0 if the backup lacks it. */
uint64_t backup_segment_offset(const struct loaded_backup *l,
                               enum store_kind kind,
                               struct segment_name name);
/* Returns the index, in the manifest of topic q, of the first segment to restore. An archive cannot
 * have gaps, so the restored archive starts after the newest segment that the backup lacks. */
uint32_t backup_first_archive_segment(const struct loaded_backup *l, const struct queue *q);
/* Returns the number of bytes of topic q's archive that a restore would recover. */
uint64_t backup_archive_bytes(const struct loaded_backup *l, const struct queue *q);
/* Returns EXIT_FAILED if the backup lacks a backlog segment that its state lists, or an archive
 * segment that a subscription has yet to read. */
int backup_check_segments(const struct backup_options *o, const struct loaded_backup *l);
/* Returns EXIT_USAGE if the backup has segments that cannot be read again, because it is a pipe. */
int backup_check_seekable(const struct backup_options *o, const struct loaded_backup *l);
/* Passes each segment that the state lists for a store to the callback `put`, in the order of
 * their names. The backup must contain all of them. Returns EXIT_FAILED if reading fails. If the
 * callback returns a nonzero value, stops and returns that value. */
int backup_each_segment(const struct backup_options *o,
                        const struct loaded_backup *l,
                        enum store_kind kind,
                        int (*put)(void *ctx, const struct listed_segment *s, struct slice bytes),
                        void *ctx);
/* Removes the segments that the backup need not contain from the manifests of its topics, and
 * returns the number of archive segments that remain. */
uint32_t backup_trim_archives(struct loaded_backup *l);
/* Returns the last_ms for the restored topic q. It makes the next message start a new segment, by
 * which import_topic_continues() recognizes the sequence numbers that the topic reuses. */
uint64_t backup_restored_last_ms(const struct queue *q);
/* Copies the backup's segments into the data directory. Removes the segments that the
 * backup lacks from each topic's manifest (its list of archive segments). Returns
 * EXIT_FAILED if reading or writing fails. */
int backup_restore_segments(const struct backup_options *o, struct loaded_backup *l);

#endif
