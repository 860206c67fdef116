/* Determines why the leader has changed, for the notification cluster.leader.
 *
 * Every node notes a reason when it ceases to know a leader, and the node that serves next reports its own. A leader that transfers its leadership tells its peers the reason beforehand, in a frame of kind LEADER_CHANGE_FRAME:
 *
 *   offset size
 *   0      8    the sender's term
 *   8      1    an enum leader_reason; LEADER_NO_REASON if the transfer has failed
 *
 * The reasons never affect an election. Core thread only. */
#ifndef HF_REPLICA_LEADER_CHANGE_H
#define HF_REPLICA_LEADER_CHANGE_H

#include "base/bytes.h"
#include "base/status.h"

#define LEADER_CHANGE_FRAME 67

struct replica;

/* holdfast-audit(7) explains the reasons. Frames contain the numbers, so add new ones at the end. */
enum leader_reason {
    LEADER_NO_REASON,
    LEADER_START,
    LEADER_SILENT,
    LEADER_CONNECTION_LOST,
    LEADER_QUORUM_LOST,
    LEADER_OPERATOR,
    LEADER_SHUTDOWN,
    LEADER_REMOVAL,
    LEADER_DISK_SLOW,
    LEADER_DISK_FULL,
    LEADER_SEGMENTS_MISSING,
    LEADER_STALLED,
    LEADER_REASONS
};

struct leader_change {
    /* Why the last known leader was lost, or LEADER_NO_REASON once this node has reported it. */
    enum leader_reason reason;
    uint64_t lost_ms;             /* The monotonic time of that loss, or of this node's start. */
    enum leader_reason announced; /* The reason of the transfer in announced_term. */
    uint64_t announced_term;
    uint64_t previous; /* The node that served before this node's epoch, or 0. */
};

/* Returns the static name of a reason, such as "disk_full". */
const char *leader_reason_name(enum leader_reason reason);

/* Tells the peers why this leader is transferring its leadership. */
void leader_change_announce(struct replica *r, enum leader_reason reason);

/* Withdraws the announced reason if the transfer has failed. Call it in each iteration. */
void leader_change_watch(struct replica *r);

/* Processes the body of a LEADER_CHANGE_FRAME. Returns ST_INVALID if it is malformed. */
enum status leader_change_receive(struct replica *r, struct slice body) MUST_USE;

/* Notes why r->leader is no longer the leader. Call it before r->leader or r->term changes. */
void leader_change_note_loss(struct replica *r);

/* Adds the notification when this node begins to serve, unless it is the cluster's first leader. */
void leader_change_report(struct replica *r);

#endif
