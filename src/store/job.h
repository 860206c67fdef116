/* Defines the jobs through which the core thread (replica/storage.h) communicates with a
 * segment store (store/store.h). The store handles jobs in order and returns each one
 * when it is done. */
#ifndef HF_STORE_JOB_H
#define HF_STORE_JOB_H

#include "base/blob.h"
#include "base/container/mailbox.h"
#include "base/limits.h"
#include "store/files.h"

struct backlog_change;

/* A committed log entry that may contain topic messages. */
struct store_entry {
    struct blob *blob;    /* An owned reference. */
    struct slice payload; /* The entry's contents, which point into `blob`. */
};

/* A segment's name, size and checksum, as the replicated manifest lists them. When
 * the segment grows, these values remain valid for the first size_bytes bytes of its
 * file. */
struct listed_segment {
    struct segment_name name;
    uint32_t size_bytes;
    uint32_t crc;
    uint64_t last_ms; /* Archives only. The time of the newest message. */
    /* Backlogs only. The time at which the segment's first remaining message becomes deliverable,
     * or UINT64_MAX for dead letters and statistics. If several segments are missing, the store
     * fetches the one with the earliest time first. */
    uint64_t needed_ms;
    bool is_stats;  /* True for a statistics segment. */
    bool is_binned; /* True if a bin had the segment when it was listed. */
};

struct listed_topic {
    uint64_t number;
    /* The topic's archive covers the byte offsets from `start` up to `end`. */
    uint64_t start;
    uint64_t end;
    /* No subscription needs the archive before this byte offset, which is at most `end`. */
    uint64_t needed_from;
};

#define LISTED_DELETED UINT64_MAX

/* A listing is a copy of a committed manifest, which tells the store which segments it
 * should have. The core thread posts a listing after the writes for all bytes that it
 * lists. The store may also have received newer writes by then. */
struct store_listing {
    /* The segments, ordered by name. An archive listing can omit the segments that have
     * not changed since the previous listing. A backlog listing is always complete. */
    struct listed_segment *segments;
    size_t segment_count;
    /* Archives only. All topics, in ascending order of queue number. If is_partial is set, these
     * are only the changed topics, and a deleted topic has the `start` LISTED_DELETED. */
    struct listed_topic *topics;
    size_t topic_count;
    bool is_partial;
    /* Archives only. Topics with this queue number or above were created after this copy
     * of the manifest was made. */
    uint64_t next_queue;
    /* Archives only. The dropped segments whose files a backup still needs, ordered by name. If
     * is_all_pinned is true, that may be any segment. */
    struct listed_segment *pinned;
    size_t pinned_count;
    bool is_all_pinned;
    /* True if the listing is from the snapshot with which the node started. */
    bool is_from_startup;
    /* True if this copy of the manifest is from a snapshot that a leader sent. In that
     * case, the copy includes every segment, and the store has received no log entries
     * that are newer than the snapshot. */
    bool is_from_install;
};

/* The files that an archive store may evict if its disk is nearly full. */
enum store_eviction {
    /* The store must not evict files, because the disk has been short of space only
     * briefly, if at all. The leader may still free space by trimming the archives. */
    EVICT_NOTHING,
    /* The store may evict the files of large topics that no subscription needs. */
    EVICT_UNNEEDED,
    /* A majority of the voters has enough space and intact archives. */
    EVICT_ANY,
};

/* The core thread's view of the cluster. */
struct store_view {
    uint64_t peers[LIMIT_PEERS]; /* The connected peers. */
    uint32_t peer_count;
    bool has_all_peers;
    bool is_standby; /* True if this node has no vote. */
    /* True once the node has replayed its Raft log after startup. Until then, the
     * node's manifest may be outdated. A file may then be longer than the manifest
     * says, and a segment that seems to be missing may have been deleted on purpose. */
    bool is_current;
    /* The last log index that the node has applied. The store has received all writes up to it. */
    uint64_t index;
    /* Backlogs only. The id of a peer that has applied more of the log than this node
     * (store/reclaim.c). It is 0 if there is no such peer or this node's disk is not
     * full. */
    uint64_t peer_ahead;
    enum store_eviction eviction; /* Archives only. */
};

/* The status of a store that a node reports to its peers. */
struct store_report {
    uint64_t file_bytes;
    /* The total bytes that the node could store, including file_bytes. */
    uint64_t capacity_bytes;
    /* The numbers of suspect, missing and lost segments. store/store.h defines these
     * states. */
    uint64_t suspect;
    uint64_t missing;
    uint64_t lost;
    uint64_t index;      /* The log index of the manifest to which those numbers refer. */
    uint64_t free_bytes; /* The free space of the store's file system. */
    /* The space that should remain free (store/space.c), or 0 if the disk is unknown. */
    uint64_t margin_bytes;
};

#define STORE_LOST_NAMES 16

struct store_status {
    struct store_report report;
    /* The names of up to STORE_LOST_NAMES lost segments, of which no node has an
     * intact copy. */
    struct segment_name lost[STORE_LOST_NAMES];
    /* The names of up to STORE_LOST_NAMES missing segments, which the store is
     * fetching. */
    struct segment_name missing[STORE_LOST_NAMES];
    uint64_t written_bytes_total; /* The bytes written from log entries. */
    uint64_t fetched_bytes_total;
    uint64_t damaged_total; /* The number of files that failed verification. */
    uint64_t evicted_total; /* The number of files deleted to free disk space. */
    /* True if data from the Raft log could not be written or fsynced, and the store has
     * not abandoned that data (invariant K2 in store/store.h). */
    bool is_failing;
    /* True if the store must stop growing, because its disk is nearly full or a write has
     * failed. This is never set for archives, which evict files instead. */
    bool is_full;
    bool is_current; /* The value in the view to which this status refers. */
    /* True if a needed segment is missing, lost or suspect. Bins and statistics are not
     * needed, and neither are failed writes, because the Raft log still has their bytes. */
    bool is_missing_needed;
    bool is_lost_needed;
    bool is_verifying_needed;
    bool lacks_space_to_fetch; /* True if the disk has no space for a needed segment. */
};

enum store_job_kind {
    /* Writes the topic messages in the job's log entries to the archive files. */
    STORE_JOB_WRITE,
    /* Applies the job's changes, each of which appends bytes to a backlog file or
     * deletes the file. */
    STORE_JOB_CHANGE,
    STORE_JOB_LIST,
    /* Makes all earlier writes durable. If an earlier sync job is still pending, this
     * job replaces it. */
    STORE_JOB_SYNC,
    /* Reads a range of a segment into the job's `bytes`, which is NULL if the range is
     * unavailable. */
    STORE_JOB_READ,
    /* Tells the store that another component has found the segment named in the job's
     * `suspect` field to be corrupt. */
    STORE_JOB_SUSPECT,
    /* Gives the store the current struct store_view and returns the store's
     * status. */
    STORE_JOB_STATUS,
    STORE_JOB_RECEIVE, /* Gives the store a frame from a peer, in the job's `bytes`. */
    /* Created by the store. Asks the core thread to send the job's `bytes` to a
     * peer. */
    STORE_JOB_SEND,
};

struct store_job {
    struct mail mail;
    enum store_job_kind kind;
    /* For STORE_JOB_SYNC and STORE_JOB_STATUS: a number that the core thread
     * assigns, so that it can tell which of its jobs has completed. */
    uint64_t seq;
    /* The data that was read, or the frame from or for a peer. An owned reference, or
     * NULL. */
    struct blob *bytes;
    union {
        struct {
            struct store_entry *entries; /* For STORE_JOB_WRITE. */
            /* The appends and deletions that a STORE_JOB_CHANGE applies to backlog
             * files. Each append owns a reference to its data. */
            struct backlog_change *changes;
            size_t count;
            /* The memory that stays allocated until this job is freed. */
            size_t size_bytes;
            /* The result, which is store_status.is_full after the job. */
            bool is_full;
        } write;
        struct store_listing listing;
        struct segment_read read;
        struct segment_name suspect;
        struct {
            struct store_view view;
            struct store_status status;
        } poll;
        uint64_t peer;
    };
};

/* Frees the arrays of a listing. */
void store_listing_fini(struct store_listing *listing);

/* Allocates a zeroed job of the given kind. */
struct store_job *store_job_new(enum store_job_kind kind);

/* Frees a job with the data that it owns. job may be NULL. */
void store_job_free(struct store_job *job);

/* Frees a linked list of jobs. */
void store_jobs_free(struct mail *first);

/* The core thread's interface to the thread or simulation that runs a segment
 * store. */
struct store_worker {
    /* Submits a job and takes ownership of it. */
    void (*post)(void *ctx, struct store_job *job);
    /* Returns the completed jobs in order. If is_waiting is set, it first blocks until
     * a job may have completed. */
    struct mail *(*take)(void *ctx, bool is_waiting);
    void *ctx;
    bool has_files; /* True if the store had files when the node started. */
};

#endif
