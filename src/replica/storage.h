/* Connects a replica to its two segment stores (store/store.h), which hold the topics'
 * archives and the queues' backlogs. Each store runs on its own thread and receives the
 * committed writes, the broker's read requests and the peers' frames in order. A read
 * therefore sees all earlier committed writes. archiving.h and paging.h supply the writes
 * and the manifests.
 *
 * Writes wait in memory until the store has handled them. If more than
 * STORAGE_BUSY_BYTES are waiting for one store, a leader accepts no requests. If more
 * than STORAGE_MAX_BYTES are waiting, the core thread blocks until the store catches
 * up. That second limit is reached only if the node recovers a long log or its disk
 * hangs.
 *
 * A store is stalled if, for STORAGE_STALLED_MS, it does not respond or its writes keep
 * failing. The node's disk then counts as slow, so a leader transfers its leadership.
 *
 * A store that has no files at startup is inactive and receives no jobs until it is
 * first needed, for example when a topic is created or messages are paged out.
 *
 * Core thread only. */
#ifndef HF_REPLICA_STORAGE_H
#define HF_REPLICA_STORAGE_H

#include "raft/change.h"
#include "raft/rlog.h"
#include "store/job.h"

#define STORAGE_BUSY_BYTES (32u << 20)
#define STORAGE_MAX_BYTES  (96u << 20)
/* A store counts as stalled if it has not responded or has failed to write for this
 * long. A status report expires in less time, so the peers have stopped relying on this
 * node's store by then. */
#define STORAGE_STALLED_MS 5000

struct replica;

/* Returns the store's latest status, which is refreshed twice a second. It is all zeros
 * while the store is inactive. The result is borrowed. */
const struct store_status *storage_status(const struct replica *r, enum store_kind kind);

/* Returns how many backlog files of queues this node has yet to fetch. Omits those of the trash. The
 * result is a lower bound if more files are missing than the store's status can name. */
uint64_t storage_missing_from_queues(const struct replica *r);

/* Returns the given node's latest report on the condition of a store's files, or NULL if
 * there is no recent report. `node` can be a peer or this node. The result is borrowed. */
const struct store_report *
storage_report(const struct replica *r, enum store_kind kind, uint64_t node);

/* Describes the members that may lack segments of a store. */
struct storage_lack {
    enum store_kind kind;
    uint64_t node; /* One of those members, or 0 if there is none. */
    /* The total number of missing and suspect segments that those members report. */
    uint64_t segments;
};

/* Finds the connected voters, including this node but excluding `except`, that have a missing or
 * suspect segment or have not reported recently. Lost segments do not count, because no node can
 * supply them.
 *
 * `except` is a member that is to be demoted or removed, or 0. If it is down or has no vote, the
 * result is empty as soon as one of the voters has all segments. */
struct storage_lack
storage_find_lack(const struct replica *r, enum store_kind kind, uint64_t except);

/* Finds the segments that a standby lacks for a complete copy. A report from before the newest
 * change of the members counts as missing. Leader only. */
struct storage_lack storage_find_standby_lack(const struct replica *r, uint64_t node);

/* Finds the segments for which a membership change waits. A standby needs its own files. The
 * addition of a voter then waits for the backlog files of all voters. A demotion or removal waits
 * for the files of the other voters. Leader only. */
struct storage_lack storage_find_change_lack(const struct replica *r,
                                             const struct rlog_change *change);

/* Returns true if this node has copied every archive and backlog segment that it can
 * get from other nodes. Returns false until the archive store and the backlog store
 * have reported their status for the log entries up to `index`. */
bool storage_is_complete(const struct replica *r, uint64_t index);

/* Asks a store for its status now. Returns a number that identifies this poll for
 * storage_has_polled(), or 0 if the store is inactive. When the poll completes, the store
 * has attempted all writes of the entries that were applied before it. */
uint64_t storage_poll(struct replica *r, enum store_kind kind);

/* Returns true if the poll with this number has completed. */
bool storage_has_polled(const struct replica *r, enum store_kind kind, uint64_t number);

/* Makes a store verify a segment file and repair it if it is corrupt. */
void storage_mark_suspect(struct replica *r, enum store_kind kind, struct segment_name name);

/* --- Private to src/replica --- */

/* The core thread's side of one store. */
struct storage {
    enum store_kind kind;
    struct store_worker worker;
    bool is_active;
    /* True once the Raft log has been replayed after startup. The store receives this
     * flag in struct store_view. */
    bool is_current;
    bool is_stalled;
    struct store_job *write; /* The write job being filled, or NULL. */
    uint64_t write_at_ms;
    /* The size of the write jobs that the store has not finished. */
    uint64_t waiting_bytes;
    /* The number and size of the peer frames that the store has not processed. */
    uint32_t waiting_frames;
    uint32_t waiting_frame_bytes;
    /* The number of fsyncs that were requested from the store. The field `synced` counts
     * those that have completed. */
    uint64_t syncs;
    uint64_t synced;
    uint64_t polls;
    uint64_t polled;
    uint64_t poll_at_ms;
    /* The time since which the core thread has been waiting for the store to report a
     * status without write failures, or 0 if it is not waiting. */
    uint64_t awaited_ms;
    struct store_status status;
    /* The time since which the store has continuously had missing segments, or 0. */
    uint64_t missing_since_ms;
    struct storage_peer {
        uint64_t id;
        uint64_t until_ms; /* The report is valid until this time. */
        /* The time since which the peer has continuously reported intact files, or 0. */
        uint64_t intact_ms;
        struct store_report report;
    } peers[RLOG_MEMBERS_MAX];
};

/* Activates the store if is_needed is true or the store has files. Returns true if the
 * store is active. A store whose `worker` is zeroed is never activated. */
bool storage_activate(struct storage *s, bool is_needed);

/* Returns the active store's write job, which has space for one more entry or change. The
 * caller adds it and updates the job's count and size_bytes. */
struct store_job *storage_write_job(struct storage *s, uint64_t now_ms);

/* Posts the write job if it is large enough. Then blocks while more than STORAGE_MAX_BYTES
 * are waiting. Call it after an entry was applied. */
void storage_limit_writes(struct replica *r, struct storage *s);

/* Posts a job to an active store after all earlier writes. Takes ownership of job. */
void storage_post(struct storage *s, struct store_job *job);

/* Posts the last write job before the replica is closed. */
void storage_close(struct storage *s);

/* Requests an fsync of all earlier writes, unless the store is inactive. */
void storage_sync(struct storage *s);

/* Returns true if the fsync from the last storage_sync() is complete. */
bool storage_is_synced(const struct storage *s);

/* Returns the peer's latest report and the time since which its files have been intact,
 * or NULL if it has no recent report. */
const struct storage_peer *
storage_find_peer(const struct replica *r, enum store_kind kind, uint64_t node);

/* Returns a voter that should replace this leader because the leader lacks backlog
 * segments, or 0. That voter lacks no segment and has a healthy disk, so it has no
 * reason to pass the leadership on. */
uint64_t storage_better_leader(const struct replica *r);
/* Works like rlog_better_leader(), but prefers a voter that lacks no backlog segment. */
uint64_t storage_healthier_leader(const struct replica *r);

/* Processes an ARCHIVE_FRAME or BACKLOG_FRAME from a peer. body is borrowed. Returns
 * ST_INVALID if it is malformed. */
enum status
storage_receive(struct replica *r, enum store_kind kind, uint64_t peer, struct blob *body) MUST_USE;

/* Collects an active store's finished jobs and detects whether it is stalled. Call it before
 * broker_tick(). */
void storage_begin_iteration(struct replica *r, struct storage *s);

/* Returns true if an active store must be polled now, and schedules the next poll. */
bool storage_take_poll(struct replica *r, struct storage *s);

/* Passes the broker's read requests to the stores. Call it at the end of an event loop
 * iteration if a store is active. */
void storage_end_iteration(struct replica *r);

#endif
