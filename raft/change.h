/* Computes the next step of a membership change, without side effects.
 *
 * A new node joins as a standby (a member without a vote) and is promoted only after it
 * has caught up (rule G7 in docs/internals/raft.md). A connected voter is demoted
 * before it is removed, so that it learns that it has no vote. A step is rejected
 * unless a majority of the resulting voters is connected, has the current
 * configuration and is not recovering.
 *
 * The caller repeats its request until the change is done. Each step follows from the
 * current status, so no progress has to be stored. */
#ifndef HF_RAFT_CHANGE_H
#define HF_RAFT_CHANGE_H

#include "raft/rlog.h"

/* A standby counts as caught up if it lags by at most this many entries. */
#define RLOG_CHANGE_NEAR 256

enum rlog_target_role {
    /* Adds the node as a standby (a member without a vote). A voter loses its vote. */
    RLOG_TARGET_STANDBY,
    RLOG_TARGET_VOTER,
    RLOG_TARGET_REMOVED,
};

enum rlog_change_state {
    RLOG_CHANGE_DONE,
    /* The change can advance by one step. The caller must propose the configuration
     * that rlog_change_next() stored in *ret_next. */
    RLOG_CHANGE_STEP,
    /* The previous change is not committed yet, or a connected voter does not have it
     * yet. */
    RLOG_CHANGE_BUSY,
    RLOG_CHANGE_DISCONNECTED, /* The node is not connected. */
    RLOG_CHANGE_CATCHING_UP,  /* The node has not caught up yet. */
    /* Too few of the nodes that would be voters after the change are connected and up
     * to date to form a quorum. */
    RLOG_CHANGE_TOO_FEW,
    /* The change waits because a member may lack segment files (rlog_change.is_needed).
     * While that is so, no node is promoted, demoted or removed, and the addition of a voter
     * is not reported as complete. */
    RLOG_CHANGE_NEEDED,
    RLOG_CHANGE_LEADS, /* The node is the leader and must transfer leadership first. */
    /* The cluster is full, the address is invalid or in use, or the node is the last
     * voter. */
    RLOG_CHANGE_IMPOSSIBLE,
};

struct rlog_change {
    enum rlog_target_role target;
    uint64_t id;
    /* The node's address, or NULL to leave it unchanged. Ignored for
     * RLOG_TARGET_REMOVED. */
    const char *address;
    /* True if a member may lack archive or backlog files, so that the change must wait
     * (RLOG_CHANGE_NEEDED). storage_find_change_lack() says whose files count. */
    bool is_needed;
    /* Bit i is set if the leader reaches its peers[i] only through another member. Such a peer does
     * not count towards the resulting quorum, because the change may remove that member. */
    uint32_t relayed_peers;
};

/* Returns the state of a membership change. If the result is RLOG_CHANGE_STEP, ret_next
 * receives the configuration to propose. `leader` is the leader's status, `now` is its
 * newest configuration, and now_index is the log index of that configuration. */
enum rlog_change_state rlog_change_next(const struct rlog_status *leader,
                                        const struct rlog_members *now,
                                        uint64_t now_index,
                                        const struct rlog_change *change,
                                        struct rlog_members *ret_next) MUST_USE;

/* Returns a static description of state for operators. */
const char *rlog_change_name(enum rlog_change_state state);

#endif
