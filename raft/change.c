/* Decides whether a membership change can proceed, and computes its next
 * configuration. */
#include "raft/change.h"

#include "raft/members.h"

#include <string.h>

static const struct rlog_peer_status *
find_peer(const struct rlog_status *leader, uint64_t id)
{
    for (uint32_t i = 0; i < leader->peer_count; i++)
        if (leader->peers[i].id == id)
            return &leader->peers[i];
    return NULL;
}

/* Returns true if the node is connected, has the current configuration and may vote. A recovering
 * node acknowledges entries, but could not help to replace the leader (rule ELECTABLE in
 * docs/internals/raft.md). */
static bool
is_up_to_date(const struct rlog_status *leader, uint64_t now_index, uint64_t id)
{
    const struct rlog_peer_status *p = find_peer(leader, id);
    if (id == leader->id)
        return !leader->is_recovering;
    return p != NULL && p->is_connected && p->match_index >= now_index && !p->is_recovering;
}

/* Returns true if a majority of the voters in the proposed configuration `next` is up to
 * date (rule SETTLED in docs/internals/raft.md). The node absent_id counts as
 * disconnected. Pass 0 to exclude no node. */
static bool
can_continue(const struct rlog_status *leader,
             uint64_t now_index,
             const struct rlog_members *next,
             uint64_t absent_id)
{
    uint32_t voters = 0;
    uint32_t up_to_date = 0;
    for (uint32_t i = 0; i < next->count; i++) {
        if (!next->members[i].is_voter)
            continue;
        voters++;
        up_to_date += next->members[i].id != absent_id &&
                      is_up_to_date(leader, now_index, next->members[i].id);
    }
    return up_to_date > voters / 2;
}

/* Returns true if the current configuration is committed and all connected voters have
 * it. The next change must wait until then (rule SETTLED in docs/internals/raft.md). The removal of
 * a standby does not wait for a recovering voter, which may itself be waiting for that standby. */
static bool
has_settled(const struct rlog_status *leader, uint64_t now_index, const struct rlog_change *change)
{
    const struct rlog_peer_status *subject = find_peer(leader, change->id);
    bool keeps_voters = change->target == RLOG_TARGET_REMOVED &&
                        (subject != NULL ? !subject->is_voter : change->id != leader->id);
    for (const struct rlog_peer_status *p = leader->peers; p < leader->peers + leader->peer_count;
         p++)
        if (p->is_connected && p->is_voter && p->match_index < now_index &&
            !(keeps_voters && p->is_recovering))
            return false;
    return leader->commit_index >= now_index;
}

static struct rlog_member *
find_mutable(struct rlog_members *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->count; i++)
        if (m->members[i].id == id)
            return &m->members[i];
    return NULL;
}

static void
drop(struct rlog_members *m, uint64_t id)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->count; i++)
        if (m->members[i].id != id)
            m->members[count++] = m->members[i];
    m->count = count;
}

static bool
set_address(struct rlog_member *member, const char *address)
{
    size_t size = strlen(address);
    if (size == 0 || size >= sizeof member->address)
        return false;
    memset(member->address, 0, sizeof member->address);
    memcpy(member->address, address, size);
    return true;
}

/* Adds the node to the configuration `next` as a standby, a member without a vote. A
 * new node gets its vote only after it has caught up (rule G7 in
 * docs/internals/raft.md). */
static enum rlog_change_state
add_standby(const struct rlog_change *change, struct rlog_members *next)
{
    struct rlog_member member = {.id = change->id};
    if (next->count == RLOG_MEMBERS_MAX || change->address == NULL ||
        !set_address(&member, change->address))
        return RLOG_CHANGE_IMPOSSIBLE;
    next->members[next->count++] = member;
    rlog_members_sort(next);
    return RLOG_CHANGE_STEP;
}

static enum rlog_change_state
promote(const struct rlog_status *leader,
        uint64_t now_index,
        bool lacks_files,
        struct rlog_member *member,
        struct rlog_members *next)
{
    const struct rlog_peer_status *p = find_peer(leader, member->id);
    if (p == NULL || !p->is_connected)
        return RLOG_CHANGE_DISCONNECTED;
    /* Promote a standby only if it has caught up and is not recovering from a crash
     * (rule PROMOTE in docs/internals/raft.md). A recovering node does not vote, so if
     * the leader failed and the quorum needed this node, no leader could be elected. */
    if (p->match_index < now_index || p->match_index + RLOG_CHANGE_NEAR < leader->last_index ||
        p->is_recovering)
        return RLOG_CHANGE_CATCHING_UP;
    if (lacks_files)
        return RLOG_CHANGE_NEEDED;
    member->is_voter = true;
    return can_continue(leader, now_index, next, 0) ? RLOG_CHANGE_STEP : RLOG_CHANGE_TOO_FEW;
}

/* Computes the step that takes a voter's vote away (rule DEMOTE in docs/internals/raft.md). */
static enum rlog_change_state
demote(const struct rlog_status *leader,
       uint64_t now_index,
       bool is_needed,
       struct rlog_member *member,
       struct rlog_members *next)
{
    if (rlog_members_voters(next) == 1)
        return RLOG_CHANGE_IMPOSSIBLE;
    if (is_needed)
        return RLOG_CHANGE_NEEDED;
    if (member->id == leader->id)
        return RLOG_CHANGE_LEADS;
    member->is_voter = false;
    return can_continue(leader, now_index, next, 0) ? RLOG_CHANGE_STEP : RLOG_CHANGE_TOO_FEW;
}

/* Computes the step that changes a member's address. The other nodes will drop their
 * connections to the member, and the new address may be wrong. They must therefore form
 * a quorum without the member, or they could never commit a corrected address. A sole
 * voter needs no connection to commit. */
static enum rlog_change_state
change_address(const struct rlog_status *leader,
               uint64_t now_index,
               const char *address,
               struct rlog_member *member,
               struct rlog_members *next)
{
    if (!set_address(member, address) || rlog_members_check(next) != ST_OK)
        return RLOG_CHANGE_IMPOSSIBLE;
    if (rlog_members_voters(next) > 1 && !can_continue(leader, now_index, next, member->id))
        return RLOG_CHANGE_TOO_FEW;
    return RLOG_CHANGE_STEP;
}

static enum rlog_change_state
next_join_step(const struct rlog_status *leader,
               uint64_t now_index,
               const struct rlog_change *change,
               struct rlog_members *next)
{
    struct rlog_member *member = find_mutable(next, change->id);
    if (member == NULL)
        return add_standby(change, next);
    if (change->address != NULL && strcmp(member->address, change->address) != 0)
        return change_address(leader, now_index, change->address, member, next);
    if (change->target == RLOG_TARGET_STANDBY)
        return member->is_voter ? demote(leader, now_index, change->is_needed, member, next)
                                : RLOG_CHANGE_DONE;
    if (member->is_voter)
        return change->is_needed ? RLOG_CHANGE_NEEDED : RLOG_CHANGE_DONE;
    return promote(leader, now_index, change->is_needed, member, next);
}

static enum rlog_change_state
next_removal_step(const struct rlog_status *leader,
                  uint64_t now_index,
                  const struct rlog_change *change,
                  struct rlog_members *next)
{
    struct rlog_member *member = find_mutable(next, change->id);
    if (member == NULL)
        return RLOG_CHANGE_DONE;
    const struct rlog_peer_status *p = find_peer(leader, change->id);
    /* Demote a connected voter before removing it, so that it learns that it has no vote. */
    if (member->is_voter && (change->id == leader->id || (p != NULL && p->is_connected)))
        return demote(leader, now_index, change->is_needed, member, next);
    if (change->is_needed)
        return RLOG_CHANGE_NEEDED;
    drop(next, change->id);
    return can_continue(leader, now_index, next, 0) ? RLOG_CHANGE_STEP : RLOG_CHANGE_TOO_FEW;
}

enum rlog_change_state
rlog_change_next(const struct rlog_status *leader,
                 const struct rlog_members *now,
                 uint64_t now_index,
                 const struct rlog_change *change,
                 struct rlog_members *ret_next)
{
    *ret_next = *now;
    if (!has_settled(leader, now_index, change))
        return RLOG_CHANGE_BUSY;
    struct rlog_status direct = *leader;
    for (uint32_t i = 0; i < direct.peer_count; i++)
        if ((change->relayed_peers >> i & 1) != 0)
            direct.peers[i].match_index = 0;
    enum rlog_change_state state = change->target == RLOG_TARGET_REMOVED
                                       ? next_removal_step(&direct, now_index, change, ret_next)
                                       : next_join_step(&direct, now_index, change, ret_next);
    if (state == RLOG_CHANGE_STEP && rlog_members_check(ret_next) != ST_OK)
        return RLOG_CHANGE_IMPOSSIBLE;
    return state;
}

const char *
rlog_change_name(enum rlog_change_state state)
{
    static const char *const names[] = {
        "done",
        "proposed",
        "the previous change has not reached all voters yet",
        "the node is not connected",
        "catching up",
        "too few of the resulting voters are connected and have caught up",
        "some members do not have all segment files yet",
        "the node is the leader and must transfer leadership first",
        "not possible",
    };
    return names[state];
}
