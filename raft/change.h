/* Change: the next step of a change of members.
 *
 * A node comes in as a stand-by, gets everything, and is made a voter only then (G7);
 * one that is up loses its vote before it goes, so that it knows; and no step is taken
 * from which fewer than a majority of voters would be there that are up and have the
 * present members. What is wanted is asked again and again until it is done: the steps
 * follow from what is so, and nothing has to be remembered. Pure. */
#ifndef HF_RAFT_CHANGE_H
#define HF_RAFT_CHANGE_H

#include "raft/rlog.h"

/* Entries: so near to the end a stand-by has caught up. */
#define RLOG_CHANGE_NEAR 256

enum rlog_target_role {
    RLOG_TARGET_STANDBY, /* a member without a vote, or with the one it has */
    RLOG_TARGET_VOTER,
    RLOG_TARGET_REMOVED,
};

enum rlog_change_state {
    RLOG_CHANGE_DONE,
    RLOG_CHANGE_STEP,         /* *ret_next is to be proposed */
    RLOG_CHANGE_BUSY,         /* the step before is not with all of them yet */
    RLOG_CHANGE_DISCONNECTED, /* the node is not connected */
    RLOG_CHANGE_CATCHING_UP,  /* it does not have nearly everything yet */
    RLOG_CHANGE_TOO_FEW,      /* too few of the voters that would be are up */
    RLOG_CHANGE_NEEDED,       /* it is up, and is_needed */
    RLOG_CHANGE_LEADS,        /* it leads: hand over first */
    RLOG_CHANGE_IMPOSSIBLE, /* no place, an address that another has, the last voter */
};

struct rlog_change {
    enum rlog_target_role target;
    uint64_t id;
    const char *address; /* NULL: that of the member; not for RLOG_TARGET_REMOVED */
    bool
        is_needed; /* for RLOG_TARGET_REMOVED: it may have files that the others lack */
};

/* leader: the status of the one that leads. now: its newest members, of the entry with
 * index now_index. */
enum rlog_change_state rlog_change_next(const struct rlog_status *leader,
                                        const struct rlog_members *now,
                                        uint64_t now_index,
                                        const struct rlog_change *change,
                                        struct rlog_members *ret_next) MUST_USE;
const char *rlog_change_name(enum rlog_change_state state);

#endif
