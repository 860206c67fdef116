/* Jobs: all that passes between the core thread (replica/archiving.h) and the keeper of
 * the archives (archive/store.h). The keeper takes them in order, and gives each one
 * back when it is done. */
#ifndef HF_ARCHIVE_JOB_H
#define HF_ARCHIVE_JOB_H

#include "archive/files.h"
#include "base/blob.h"
#include "base/limits.h"
#include "base/mailbox.h"
#include "broker/archive.h"

/* A committed entry. */
struct archive_entry {
    struct blob *blob;    /* a reference */
    struct slice payload; /* inside it */
};

/* What the catalogue says of a segment. It stays true of the file's first bytes while
 * the segment grows. */
struct listed_segment {
    struct segment_name name;
    uint32_t size_bytes;
    uint32_t crc;
    uint64_t last_ms;
};

struct listed_topic {
    uint32_t number;
    uint64_t start; /* the positions that its archive has */
    uint64_t end;
};

/* The committed catalogue. The keeper has been given all entries up to it, and maybe
 * later ones. */
struct archive_listing {
    struct listed_topic *topics; /* all of them, by number */
    size_t topic_count;
    struct listed_segment *segments; /* those that are new or have grown */
    size_t segment_count;
    uint32_t next_queue; /* a topic of this number or above is newer than the listing */
    bool is_of_start;    /* of the snapshot that the node has started with */
};

/* What the core knows of the cluster. */
struct archive_view {
    uint64_t peers[LIMIT_PEERS]; /* that are connected */
    uint32_t peer_count;
    bool has_all_peers;
    /* The log is replayed. Until then a file may be ahead
     * of the catalogue, and a segment that is missing may have been dropped. */
    bool is_current;
};

/* What a node tells the others of its archives. */
struct archive_report {
    uint64_t file_bytes;
    uint64_t capacity_bytes; /* how much it could keep, with what it has */
    uint64_t suspect;        /* segments, by the states of archive/store.h */
    uint64_t missing;
    uint64_t lost;
};

#define ARCHIVE_LOST_NAMES 16

struct archive_status {
    struct archive_report report;
    struct segment_name lost[ARCHIVE_LOST_NAMES]; /* the first of report.lost */
    uint64_t written_bytes_total;                 /* out of the log */
    uint64_t fetched_bytes_total;
    uint64_t damaged_total; /* files with a wrong checksum */
    uint64_t evicted_total; /* files removed for room */
    bool
        is_failing; /* the log has bytes that could not be stored, though there was room */
};

enum archive_job_kind {
    ARCHIVE_WRITE, /* the topics' messages in these entries */
    ARCHIVE_LIST,
    ARCHIVE_SYNC,    /* all before it; a later one takes the place of one that waits */
    ARCHIVE_READ,    /* comes back with bytes, or without */
    ARCHIVE_SUSPECT, /* somebody else has found this file wrong */
    ARCHIVE_STATUS,  /* brings a view, and comes back with the status */
    ARCHIVE_RECEIVE, /* bytes: a frame of a peer */
    ARCHIVE_SEND,    /* the same for a peer; the keeper makes these */
};

struct archive_job {
    struct mail mail;
    enum archive_job_kind kind;
    uint64_t seq;       /* SYNC, LOOK: the core's count of them */
    struct blob *bytes; /* owned, or NULL */
    union {
        struct {
            struct archive_entry *entries;
            size_t count;
            size_t size_bytes; /* of memory that they hold */
        } write;
        struct archive_listing listing;
        struct archive_read read;
        struct segment_name suspect;
        struct {
            struct archive_view view;
            struct archive_status status;
        } poll;
        uint64_t peer;
    };
};

void archive_listing_fini(struct archive_listing *listing);
struct archive_job *archive_job_new(enum archive_job_kind kind);
void archive_job_free(struct archive_job *job); /* NULL is fine */
void archive_jobs_free(struct mail *first);

/* Whoever runs a keeper, as the core thread sees it. */
struct archive_worker {
    void (*post)(void *ctx, struct archive_job *job); /* takes it */
    /* The jobs that have come back, in order. With is_waiting it blocks until there may
     * be one. */
    struct mail *(*take)(void *ctx, bool is_waiting);
    void *ctx;
    bool has_files; /* there were some when the node started */
};

#endif
