/* Archiving: a replica's part in the topics' archives. It gives their keeper
 * (archive/store.h) the committed entries, the committed catalogue, the broker's reads
 * and the peers' frames. On the leader it drops what the disks of no majority can keep.
 *
 * Entries wait for the keeper in memory. Beyond ARCHIVING_BUSY_BYTES of them a leader
 * takes no requests; beyond ARCHIVING_MAX_BYTES the core thread stands still, which only
 * the replay of a long log or a disk that hangs can bring about.
 *
 * A keeper that has not answered or not stored for some seconds is stalled. The node's disk
 * then counts as slow, so a leader hands over. While a majority of the voters have whole
 * archives, the node relies on those: it finishes snapshots without its keeper, and as a follower
 * it passes over the entries beyond ARCHIVING_BUSY_BYTES. The keeper fetches them later.
 *
 * Nothing of this runs before there is a topic or an archive file. Core thread. */
#ifndef HF_REPLICA_ARCHIVING_H
#define HF_REPLICA_ARCHIVING_H

#include "archive/job.h"
#include "raft/rlog.h"

#define ARCHIVING_BUSY_BYTES (32u << 20)
#define ARCHIVING_MAX_BYTES  (96u << 20)

struct replica;

/* As the keeper told it last, twice a second; borrowed. */
const struct archive_status *archiving_status(const struct replica *r);
/* The same of any node; NULL: it has told nothing lately. */
const struct archive_report *archiving_report(const struct replica *r, uint64_t node);
/* Whether that node may have the only copy of something: another member that is up misses
 * or doubts a segment, or has not told lately. */
bool archiving_needs(const struct replica *r, uint64_t node);
uint64_t
archiving_trimmed_bytes(const struct replica *r); /* by this node, as the leader */
/* Asks for the status now. When the look of that number has come, the keeper has written
 * all that was applied before, as far as it could. */
uint64_t archiving_poll(struct replica *r);
bool archiving_has_polled(const struct replica *r, uint64_t number);
/* The keeper checks this file, and repairs it if it is wrong. */
void archiving_mark_suspect(struct replica *r, struct segment_name name);

/* --- For src/replica --- */

struct archiving {
    struct archive_worker worker;
    bool is_active;
    struct archive_job *write; /* being filled, or NULL */
    uint64_t write_at_ms;
    uint64_t waiting_bytes;  /* of the writes that the keeper has */
    uint32_t waiting_frames; /* the same */
    uint64_t syncs;          /* asked for, and done */
    uint64_t synced;
    uint64_t polls;
    uint64_t polled;
    uint64_t poll_at_ms;
    uint64_t awaited_ms; /* since when no look has come back with good news; or 0 */
    bool relies_on_peers;
    bool is_current; /* struct archive_view */
    struct archive_status status;
    struct archiving_peer {
        uint64_t id;
        uint64_t until_ms; /* the report counts so long */
        uint64_t
            intact_ms; /* since when it has reported whole archives without a pause; or 0 */
        struct archive_report report;
    } peers[RLOG_MEMBERS_MAX];
    uint64_t trimmed_bytes;
    /* A leader's catalogue is ahead of the commit: its listing waits for this batch. */
    struct archive_job *listing;
    uint64_t lead_count;
    uint64_t batch;
    struct listed_topic *reported; /* what the last listing said */
    size_t reported_count;
    uint32_t reported_next_queue;
};

void archiving_close(struct replica *r);
/* After the state has it. */
void archiving_applied(struct replica *r, const struct rlog_entry *entry);
void archiving_restored(struct replica *r);
enum status
archiving_receive(struct replica *r, uint64_t peer, struct blob *body) MUST_USE;
/* While it is active: before the broker's tick, after it, and at the end of the turn. */
void archiving_begin_iteration(struct replica *r);
void archiving_watch(struct replica *r);
void archiving_end_iteration(struct replica *r);
/* For a snapshot that begins. It may be finished when the archives are safe. */
void archiving_sync(struct replica *r);
bool archiving_is_safe(const struct replica *r);

#endif
