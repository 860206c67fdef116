/* Connects a replica to the archive store (store/store.h), which writes the topics'
 * archive files. The store receives the committed entries, the committed manifest (the
 * list of archive segments), the broker's read requests and the peers' archive frames.
 * On the leader, this module also trims the archives to the size that a majority of the
 * disks can store.
 *
 * Entries wait in memory until the store has written them. If more than
 * ARCHIVING_BUSY_BYTES are waiting, a leader accepts no requests. Above
 * ARCHIVING_MAX_BYTES, the core thread waits for the store. Only the recovery of a long
 * log or a hung disk can cause that.
 *
 * A store is stalled if it has not responded or has failed to write for several
 * seconds. The node's disk then counts as slow, so a leader transfers its leadership.
 *
 * A node with a stalled store relies on its peers, provided that a majority of the
 * voters has intact archives. It then finishes snapshots without waiting for the store.
 * As a follower, it also stops queueing entries while ARCHIVING_BUSY_BYTES are waiting,
 * and the store later fetches the missing data from the peers.
 *
 * The module is inactive until a topic or an archive file exists. Core thread only. */
#ifndef HF_REPLICA_ARCHIVING_H
#define HF_REPLICA_ARCHIVING_H

#include "raft/rlog.h"
#include "store/job.h"

#define ARCHIVING_BUSY_BYTES (32u << 20)
#define ARCHIVING_MAX_BYTES  (96u << 20)

struct replica;

/* Returns the store's latest status, which is refreshed twice a second. The result is
 * borrowed. */
const struct store_status *archiving_status(const struct replica *r);
/* Returns the given node's latest report on the condition of its archive files, or NULL
 * if there is no recent report. `node` can be a peer or this node. The result is
 * borrowed. */
const struct store_report *archiving_report(const struct replica *r, uint64_t node);
/* Returns true if the given node may have the only copy of an archive segment. That is
 * the case if another connected member has a missing or suspect segment, or has not
 * reported recently. */
bool archiving_needs(const struct replica *r, uint64_t node);

/* Returns the total size in bytes of the old archive segments that this node, as the
 * leader, has dropped to free disk space. */
uint64_t archiving_trimmed_bytes(const struct replica *r);
/* Asks the archive store for its status now. Returns a number that identifies this poll
 * for archiving_has_polled(), or 0 if archiving is inactive. When the poll completes,
 * the store has attempted to write all entries that were applied before it. */
uint64_t archiving_poll(struct replica *r);

/* Returns true if the poll with this number has completed. */
bool archiving_has_polled(const struct replica *r, uint64_t number);
/* Makes the store verify a segment file and repair it if it is corrupt. */
void archiving_mark_suspect(struct replica *r, struct segment_name name);

/* --- Private to src/replica --- */

struct archiving {
    struct store_worker worker;
    bool is_active;
    struct store_job *write; /* The write job being filled, or NULL. */
    uint64_t write_at_ms;
    /* The size of the write jobs that the store has not finished. */
    uint64_t waiting_bytes;
    /* The number of peer frames that the store has not processed. */
    uint32_t waiting_frames;
    /* The number of archive fsyncs that were requested from the store. The field
     * `synced` counts those that have completed. */
    uint64_t syncs;
    uint64_t synced;
    uint64_t polls;
    uint64_t polled;
    uint64_t poll_at_ms;
    /* The time since which the core thread has been waiting for the archive store to
     * report a status without write failures, or 0 if it is not waiting. After a long
     * wait, the store counts as stalled. */
    uint64_t awaited_ms;
    bool relies_on_peers;
    /* True once the Raft log has been replayed after startup (see struct
     * store_view). */
    bool is_current;
    struct store_status status;
    struct archiving_peer {
        uint64_t id;
        uint64_t until_ms; /* The report is valid until this time. */
        /* The time since which the peer has continuously reported intact archives, or
         * 0. */
        uint64_t intact_ms;
        struct store_report report;
    } peers[RLOG_MEMBERS_MAX];
    uint64_t trimmed_bytes;
    /* A job that will pass the archive store a copy of the manifest (the list of
     * archive segments), or NULL. A leader's manifest includes uncommitted changes, so
     * the job is held here until the batch with the number `batch` commits. */
    struct store_job *listing;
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

/* Processes an STORE_FRAME from a peer. body is borrowed. Returns ST_INVALID if it is
 * malformed. */
enum status
archiving_receive(struct replica *r, uint64_t peer, struct blob *body) MUST_USE;
/* Collects the archive store's finished jobs and detects a stalled store. Call it
 * before broker_tick(), and only while archiving is active. */
void archiving_begin_iteration(struct replica *r);

/* Does the periodic archive work: trims the archives if this node leads, sends the
 * manifest to the store, and polls the store's status. Call it after broker_tick(), and
 * only while archiving is active. */
void archiving_watch(struct replica *r);

/* Passes the broker's requests for archive reads to the store. Call it at the end of an
 * event loop iteration, and only while archiving is active. */
void archiving_end_iteration(struct replica *r);
/* Requests an fsync of the archives when a snapshot begins. */
void archiving_sync(struct replica *r);

/* Returns true if the running snapshot can be finished without endangering archived
 * messages. Either the fsync from archiving_sync() is complete, or the local store is
 * stalled and a majority of the voters has intact archives. */
bool archiving_is_safe(const struct replica *r);

#endif
