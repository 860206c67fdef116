/* Decides whether a blank node creates a new cluster or rejoins an existing one.
 *
 * A node is blank if it has no log and does not know its term and vote. Either it starts
 * for the first time, or it has lost its disk. A blank node ignores all Raft messages
 * and asks the other members for their history, which is their term, last entry and
 * member list. The rules FOUND and BLANK in docs/internals/raft.md define what the node
 * concludes from the answers. Core thread only. */
#ifndef HF_RAFT_BOOTSTRAP_H
#define HF_RAFT_BOOTSTRAP_H

#include "raft/rlog.h"

enum rlog_bootstrap_state {
    RLOG_BOOTSTRAP_DONE,   /* The node is not blank. */
    RLOG_BOOTSTRAP_SILENT, /* The member `peer` has not answered. */
    /* No cluster exists, and the member `peer` has different initial members. */
    RLOG_BOOTSTRAP_MISMATCH,
    /* No cluster exists, and this node is not one of the initial members. */
    RLOG_BOOTSTRAP_UNLISTED,
    /* A cluster exists, but the voters that have data are not a quorum. */
    RLOG_BOOTSTRAP_NO_QUORUM,
    /* No member has data, although rlog_options.was_member says that a cluster has existed. */
    RLOG_BOOTSTRAP_MISSING,
    /* The member `peer` and another one have different history ids. */
    RLOG_BOOTSTRAP_TWO_HISTORIES,
    /* No initial member reports an existing cluster. This node waits briefly before it
     * creates one, because an existing cluster could have a member that was added later
     * and has not connected yet. */
    RLOG_BOOTSTRAP_LISTENING,
    /* The caller must close the log, store the initial members as entry 1 in term 1, and
     * open the log again. */
    RLOG_BOOTSTRAP_FOUND,
};

struct rlog_bootstrap_status {
    enum rlog_bootstrap_state state;
    uint64_t peer; /* The member that the state refers to, or 0. */
    /* The member list of the peer with the most recent log, or the initial members if no
     * peer reports that a cluster has run. */
    struct rlog_members members;
};

/* Returns the progress of a node that was blank when its log was opened, or NULL for any
 * other node. The result is borrowed until rlog_close(). */
const struct rlog_bootstrap_status *rlog_bootstrap_status(const struct rlog *r);

/* Returns true if the node is blank. */
bool rlog_is_blank(const struct rlog *r);

/* ---- Private to raft/ ---- */

/* Makes the node blank. Call it while the log is being opened. */
void rlog_bootstrap_begin(struct rlog *r);

/* If the node is blank, periodically asks the connected peers for their history. */
void rlog_tick_bootstrap(struct rlog *r);

/* Handles an RLOG_FRAME_HISTORY. Returns ST_INVALID if the frame is malformed. */
enum status rlog_receive_history(struct rlog *r, uint64_t peer, struct slice body);

#endif
