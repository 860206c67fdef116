/* Checks that this node has applied the same entries as its peers.
 *
 * Once a second and when a peer connects, each node sends its last applied index and
 * its applied hash (raft/rlog.h) at that index. It also sends the index up to which a
 * majority of the voters is known to have the same hash. A peer compares the hashes
 * once it has applied that index. The states themselves are not compared, because a
 * digest of a state requires a full scan.
 *
 * A mismatch indicates a fault in Raft, a disk or memory, and it never resolves by
 * itself. The majority determines which node is wrong, even if that is the leader:
 *
 * - OUTVOTED: a peer differs at index d, and a majority agrees with that peer up to at
 *   least d. This node must discard its data and fetch it from the others.
 * - UNCLEAR: the leader has differed for CONSISTENCY_UNCLEAR_MS, and neither side has
 *   such a majority. The follower stops, and an operator must decide.
 * - In all other cases, the node logs the mismatch and continues.
 *
 * A frame of kind CONSISTENCY_FRAME is sent only to peers whose hello announces support
 * for it:
 *   offset size
 *   0      1    version, 1
 *   1      7    zero
 *   8      8    the sender's last applied index, below 2^62
 *   16     8    its applied hash at that index
 *   24     8    the index up to which a majority has the sender's hash, or 0
 *
 * The module does no I/O. Core thread only. */
#ifndef HF_REPLICA_CONSISTENCY_H
#define HF_REPLICA_CONSISTENCY_H

#include "base/bytes.h"
#include "base/status.h"
#include "raft/rlog.h"

/* The kind that identifies consistency frames on a peer link. */
#define CONSISTENCY_FRAME       68
#define CONSISTENCY_FRAME_BYTES 32
#define CONSISTENCY_EVERY_MS    1000
#define CONSISTENCY_UNCLEAR_MS  10000

/* Whether this node may continue after comparing applied hashes. The file comment
 * explains the values. */
enum consistency_verdict {
    CONSISTENCY_CONTINUES,
    CONSISTENCY_OUTVOTED,
    CONSISTENCY_UNCLEAR,
};

struct consistency_peer {
    uint64_t id;
    /* The log index at which the peer reported the hash in applied_hash, or 0 if no
     * report is waiting to be compared. */
    uint64_t index;
    uint64_t applied_hash;
    uint64_t same_index;    /* The highest index with a matching hash, or 0. */
    uint64_t differs_index; /* The first index found with a different hash, or 0. */
    uint64_t differs_at_ms; /* When the mismatch was found. */
    /* According to the peer's last report, the log index up to which a majority of the
     * voters has the same applied hash as the peer. */
    uint64_t majority_index;
    bool is_unlogged; /* True if the mismatch has not been logged yet. */
};

struct consistency {
    struct consistency_peer peers[RLOG_MEMBERS_MAX];
    uint32_t count;
    uint64_t sent_ms; /* When the periodic frames were last sent. */
    uint64_t mismatches_total;
};

/* Adds a connected peer, or resets its record. Ignores it if RLOG_MEMBERS_MAX peers are
 * connected. */
void consistency_up(struct consistency *a, uint64_t peer);

/* Removes a peer and discards its results. */
void consistency_down(struct consistency *a, uint64_t peer);
/* Records the body of a peer's frame. Returns ST_INVALID if it is malformed. */
enum status consistency_receive(struct consistency *a, uint64_t peer, struct slice body) MUST_USE;

/* Encodes the body of this node's frame for a peer. A non-member is told of no majority, because
 * this node's voters may be a minority of the peer's cluster.
 *
 * Nodes that have lost their data must not outvote the node that still has it. A node therefore
 * claims no majority while it rejoins, and reports no hash for entry 1, which it wrote itself. */
void consistency_put(const struct consistency *a,
                     const struct rlog *log,
                     uint64_t peer,
                     uint8_t out[CONSISTENCY_FRAME_BYTES]);
/* Compares the applied hash that each peer has reported with this node's hash at the
 * same log index. A report for an index that this node has not applied yet waits for a
 * later call. */
void consistency_compare(struct consistency *a, const struct rlog *log, uint64_t now_ms);
/* Copies a peer with a new hash mismatch to ret_peer, or returns false if there is
 * none. Each mismatch is reported once. */
bool consistency_take_mismatch(struct consistency *a, struct consistency_peer *ret_peer);

/* Returns whether this node may continue, by the rules in the file comment. */
enum consistency_verdict
consistency_verdict(const struct consistency *a, const struct rlog *log, uint64_t now_ms);
/* Returns the index up to which a majority of the voters is known to have this node's
 * applied hash, or 0. */
uint64_t consistency_majority_index(const struct consistency *a, const struct rlog *log);

#endif
