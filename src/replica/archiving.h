/* Connects a replica to the archive store (archive/store.h). It passes the committed
 * entries, the committed manifest, the broker's reads and the peers' frames to the
 * store. On the leader, it also trims the archives to the size that a majority of the
 * disks can store.
 *
 * Entries wait for the store in memory. Above ARCHIVING_BUSY_BYTES, a leader accepts no
 * requests. Above ARCHIVING_MAX_BYTES, the core thread blocks. Only the recovery of a
 * long log or a hung disk can cause that.
 *
 * A store is stalled if it has not responded or has failed to write for several
 * seconds. The node's disk then counts as slow, so a leader transfers its leadership.
 * While a majority of the voters has intact archives, the node relies on those peers.
 * It finishes snapshots without its store, and as a follower it skips the entries above
 * ARCHIVING_BUSY_BYTES. The store fetches them from peers later.
 *
 * The module is inactive until a topic or an archive file exists. Core thread only. */
#ifndef HF_REPLICA_ARCHIVING_H
#define HF_REPLICA_ARCHIVING_H

#include "archive/job.h"
#include "raft/rlog.h"

#define ARCHIVING_BUSY_BYTES (32u << 20)
#define ARCHIVING_MAX_BYTES  (96u << 20)

struct replica;

/* Returns the store's latest status, which is refreshed twice a second. The result is
 * borrowed. */
const struct archive_status *archiving_status(const struct replica *r);
/* Returns the latest archive report of any node, or NULL if there is no recent report.
 * The result is borrowed. */
const struct archive_report *archiving_report(const struct replica *r, uint64_t node);
/* Returns true if the given node may have the only copy of an archive segment. That is
 * the case if another connected member has a missing or suspect segment, or has not
 * reported recently. */
bool archiving_needs(const struct replica *r, uint64_t node);

/* Returns the bytes that this node has trimmed as the leader to free disk space. */
uint64_t archiving_trimmed_bytes(const struct replica *r);
/* Requests the store's status now and returns the number of that poll, or 0 if
 * archiving is inactive. When the poll completes, the store has attempted to write all
 * entries that were applied before it. */
uint64_t archiving_poll(struct replica *r);

/* Returns true if the poll with this number has completed. */
bool archiving_has_polled(const struct replica *r, uint64_t number);
/* Makes the store verify a segment file and repair it if it is corrupt. */
void archiving_mark_suspect(struct replica *r, struct segment_name name);

/* --- Private to src/replica --- */

struct archiving {
    struct archive_worker worker;
    bool is_active;
    struct archive_job *write; /* The write job being filled, or NULL. */
    uint64_t write_at_ms;
    /* The size of the write jobs that the store has not finished. */
    uint64_t waiting_bytes;
    /* The number of peer frames that the store has not processed. */
    uint32_t waiting_frames;
    uint64_t syncs; /* The number of syncs requested. synced counts those completed. */
    uint64_t synced;
    uint64_t polls;
    uint64_t polled;
    uint64_t poll_at_ms;
    /* When the core thread began to wait for a status without write failures from the
     * store, or 0. It is used to detect a stalled store. */
    uint64_t awaited_ms;
    bool relies_on_peers;
    /* True once the Raft log has been replayed after startup (see struct
     * archive_view). */
    bool is_current;
    struct archive_status status;
    struct archiving_peer {
        uint64_t id;
        uint64_t until_ms; /* The report is valid until this time. */
        /* The time since which the peer has continuously reported intact archives, or
         * 0. */
        uint64_t intact_ms;
        struct archive_report report;
    } peers[RLOG_MEMBERS_MAX];
    uint64_t trimmed_bytes;
    /* The job with a copy of the manifest that is not posted yet, or NULL. A leader's
     * manifest includes uncommitted changes, so the job waits until `batch` commits. */
    struct archive_job *listing;
    uint64_t lead_count;
    uint64_t batch;
    /* The topics in the last copy of the manifest that was sent to the store. */
    struct listed_topic *reported;
    size_t reported_count;
    uint32_t reported_next_queue;
};

/* Posts the last write job and frees the module's memory. */
void archiving_close(struct replica *r);
/* Queues a committed entry for the store. Call it after the entry is applied to the
 * state. Blocks while more than ARCHIVING_MAX_BYTES are waiting. */
void archiving_applied(struct replica *r, const struct rlog_entry *entry);

/* Sends the new manifest to the store after a snapshot was installed. */
void archiving_restored(struct replica *r);

/* Processes an ARCHIVE_FRAME from a peer. body is borrowed. Returns ST_INVALID if it is
 * malformed. */
enum status
archiving_receive(struct replica *r, uint64_t peer, struct blob *body) MUST_USE;
/* Collects finished jobs and detects a stalled store. Call it before broker_tick().
 * This function and the next two are called only while archiving is active. */
void archiving_begin_iteration(struct replica *r);

/* Periodically trims the archives on the leader, sends the manifest and polls the
 * store. Call it after broker_tick(). */
void archiving_watch(struct replica *r);

/* Posts the broker's archive reads at the end of an iteration. */
void archiving_end_iteration(struct replica *r);
/* Requests an fsync of the archives when a snapshot begins. */
void archiving_sync(struct replica *r);

/* Returns true if a snapshot may be finished, because the requested fsync is complete
 * or the node relies on its peers. */
bool archiving_is_safe(const struct replica *r);

#endif
