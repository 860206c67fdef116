/* Encodes and decodes backup files.
 *
 * A backup file contains the replicated state of a cluster. It consists of a header
 * that identifies the source, a snapshot in chunks, and an end record that proves that
 * the file is complete. holdfast-files(5) gives the byte layout. The writer and the
 * reader operate on buffers and use no file or clock.
 *
 * The reader treats its input as untrusted. It passes on a snapshot chunk only after
 * verifying that chunk's checksum. The file as a whole is known to be valid only when
 * backup_reader_finish() succeeds. */
#ifndef HF_BACKUP_FORMAT_H
#define HF_BACKUP_FORMAT_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/topic_name.h"

#define BACKUP_HEADER_BYTES  512
#define BACKUP_END_BYTES     64
/* Includes the terminating NUL. */
#define BACKUP_QUEUE_BYTES   (STORED_NAME_BYTES + 1)
#define BACKUP_VERSION_BYTES 32
#define BACKUP_REASON_BYTES  160

struct backup_info {
    uint8_t cluster_id[16]; /* The cluster that was backed up. */
    uint64_t node_id;
    uint64_t index;        /* The index of the last log entry in the snapshot. */
    uint64_t term;         /* The term of that entry. */
    uint64_t applied_hash; /* The hash of the log up to that entry. */
    uint64_t time_ms;      /* The backup time, by the source node's clock. */
    uint64_t snapshot_bytes;
    uint32_t snapshot_crc;
    /* True if the file has the entire archives (segment_format.h). */
    bool has_archives;
    /* The only queue in the backup, or "" for all queues. */
    char queue[BACKUP_QUEUE_BYTES];
    /* The version of the program that wrote the file. */
    char version[BACKUP_VERSION_BYTES];
};

/* The object counts and the state digest from the end of the snapshot. */
struct backup_counts {
    uint64_t queues;
    uint64_t sessions;
    uint64_t history;
    uint64_t messages;
    uint64_t digest;
};

struct backup_writer {
    uint64_t chunk; /* The number of the next chunk. */
    uint64_t size;  /* The bytes written so far. */
    uint32_t crc;   /* The checksum of the bytes written so far. */
    /* The last snapshot bytes seen so far. */
    uint8_t tail[sizeof(struct backup_counts)];
};

/* Returns the size of a backup file, without its segment sections, for a snapshot of the
 * given size. */
uint64_t backup_file_bytes(uint64_t snapshot_bytes);
/* Initializes the writer and appends the file header to out. */
void backup_put_header(struct backup_writer *w, const struct backup_info *info, struct bytes *out);

/* Appends one snapshot chunk to out. Every chunk except the last must have exactly
 * SNAPSHOT_CHUNK_BYTES bytes, and no chunk may be empty. */
void backup_put_chunk(struct backup_writer *w, struct slice snapshot, struct bytes *out);

/* Appends the end record to out. Call it after the last chunk. */
void backup_put_end(struct backup_writer *w, struct bytes *out);

struct backup_reader;

/* Creates a reader that passes each verified snapshot chunk to snapshot_cb in order.
 * Reading fails if the callback returns a status other than ST_OK. */
struct backup_reader *
backup_reader_new(enum status (*snapshot_cb)(void *ctx, struct slice snapshot), void *ctx);

/* Frees the reader. Accepts NULL. */
void backup_reader_free(struct backup_reader *r);
/* Parses the next bytes of the file. The input can have any size.
 *
 * Returns ST_CORRUPT for invalid data, ST_VERSION for an unsupported file version,
 * or the error of snapshot_cb. After an error, every later call returns the same
 * status. */
enum status backup_reader_feed(struct backup_reader *r, struct slice chunk) MUST_USE;
/* Signals the end of the input. Returns ST_OK if the file was complete and valid,
 * ST_CORRUPT if it was truncated, or the earlier error of backup_reader_feed(). */
enum status backup_reader_finish(struct backup_reader *r) MUST_USE;
/* Returns the file header, or NULL if it has not been read yet. */
const struct backup_info *backup_reader_info(const struct backup_reader *r);
/* Returns the counts from the end record. They are valid only after
 * backup_reader_finish() has returned ST_OK. */
const struct backup_counts *backup_reader_counts(const struct backup_reader *r);
/* Returns a description of the error with its file offset, or "" if there was no error.
 * The reader owns the string. */
const char *backup_reader_error(const struct backup_reader *r);

#endif
