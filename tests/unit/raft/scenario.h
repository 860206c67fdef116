/* Helpers for scenarios that test one Raft rule each. A scenario returns true if the
 * rule's guarantee held. It runs once normally, and once in a child process with the
 * rule disabled, where it must fail. */
#ifndef HF_TESTS_RAFT_SCENARIO_H
#define HF_TESTS_RAFT_SCENARIO_H

#include "tests/unit/raft/rig.h"

typedef bool scenario_cb(void);

/* Checks that the scenario passes with the rule, and fails or crashes without it. */
void scenario_check(scenario_cb *scenario, enum broken rule);

/* One real node of a three-node cluster. The test plays the other nodes with
 * handcrafted frames and records the frames that the node sends. */
struct lone {
    struct rig *rig;
    struct rig_node *n;
    /* The latest frame of each kind. For AppendEntries, the latest to node 2. */
    struct blob *sent[32];
    unsigned sent_count[32];
    uint32_t entry_bytes; /* The size of each command in lone_append(). */
};

/* Starts node 1 with its disk completions stopped. */
void lone_start(struct lone *l);

/* Frees the node and the recorded frames. */
void lone_end(struct lone *l);

/* Makes the node a follower of node 2 in the given term, and gives it written entries
 * of that term up to the index `last`. */
void lone_follow(struct lone *l, uint64_t term, uint64_t last);

/* Passes the node an AppendEntries from `peer`, with `count` entries that follow the
 * index `prev`. The entry at the index `change_at`, if there is one, is a membership
 * change. */
void lone_append(struct lone *l,
                 uint64_t peer,
                 uint64_t term,
                 uint64_t prev,
                 uint64_t prev_term,
                 uint32_t count,
                 uint64_t commit,
                 uint64_t change_at);

/* Injects an AppendEntries result from peer. */
void lone_result(struct lone *l, uint64_t peer, uint64_t term, uint64_t rejected, uint64_t last);

/* Makes the node the leader with the votes of node 2, and returns its term. */
uint64_t lone_lead(struct lone *l);

#endif
