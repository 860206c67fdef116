/* A simulated operator that adds, demotes and removes nodes one at a time, with the same steps
 * as the server (raft/change.h). A new node starts with an empty data directory. A
 * removed node keeps running for a while, and then its data is deleted.
 *
 * A requested change is retried until it completes, regardless of leader changes. */
#include "base/mem.h"
#include "raft/change.h"
#include "raft/rlog.h"
#include "replica/storage.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/segments.h"

#include <stdio.h>
#include <string.h>

#define CHANGES_MAX 12

struct target {
    uint32_t node;
    enum rlog_target_role role;
};

struct sim_operator {
    /* The requested changes, of which the first is in progress. */
    struct target changes[CHANGES_MAX];
    uint32_t count;
    uint64_t resume_us; /* A demoted node remains a standby until this time. */
    /* When a removed node's process ends, or 0. */
    uint64_t leave_us[SIM_NODES_MAX + 1];
};

/* --- Requested changes --- */

static bool
is_wanted(const struct sim_operator *o, uint32_t node)
{
    for (uint32_t i = 0; i < o->count; i++)
        if (o->changes[i].node == node)
            return true;
    return false;
}

static uint32_t
find_spare(const struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (!s->nodes[i].is_member && !s->nodes[i].is_alive &&
            s->operator->leave_us[i] == 0 && !is_wanted(s->operator, i))
            return i;
    return 0;
}

/* Returns the number of members after all requested changes. */
static uint32_t
members_then(const struct sim *s)
{
    const struct sim_operator *o = s->operator;
    uint32_t count = 0;
    for (uint32_t i = 1; i <= s->node_count; i++)
        count += s->nodes[i].is_member;
    for (uint32_t i = 0; i < o->count; i++) {
        if (o->changes[i].role == RLOG_TARGET_REMOVED)
            count--;
        else if (!s->nodes[o->changes[i].node].is_member)
            count++;
    }
    return count;
}

static bool
target(struct sim_operator *o, uint32_t node, enum rlog_target_role role)
{
    if (o->count == CHANGES_MAX)
        return false;
    o->changes[o->count++] = (struct target){.node = node, .role = role};
    return true;
}

bool
sim_operator_request(struct sim *s, enum fault_kind kind, const struct sim_node *n)
{
    struct sim_operator *o = s->operator;
    bool is_removal = kind != FAULT_GROW;
    if (!s->options.has_members || o->count + 4 > CHANGES_MAX)
        return false;
    /* While a corrupt file is unnoticed, the removed node could have the only intact copy. */
    if (is_removal &&
        (n == NULL || !n->is_member || is_wanted(o, n->id) || segments_are_corrupt(s)))
        return false;
    if (kind != FAULT_SHRINK) {
        uint32_t spare = find_spare(s);
        if (spare == 0 || !target(o, spare, RLOG_TARGET_VOTER))
            return false;
    } else if (members_then(s) <= 1) {
        return false;
    }
    /* Some nodes first serve as standbys, and some of those get their vote back. */
    if (is_removal && sim_chance(s, 400) && target(o, n->id, RLOG_TARGET_STANDBY) &&
        sim_chance(s, 500))
        (void)target(o, n->id, RLOG_TARGET_VOTER);
    return !is_removal || target(o, n->id, RLOG_TARGET_REMOVED);
}

bool
sim_operator_is_idle(const struct sim *s)
{
    const struct sim_operator *o = s->operator;
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (o->leave_us[i] != 0)
            return false;
    return o->count == 0;
}

/* --- Quorums --- */

static uint32_t
voters_of(const struct rlog_members *m)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < m->count; i++)
        nodes |= (uint32_t)m->members[i].is_voter << m->members[i].id;
    return nodes;
}

void
sim_get_voters(const struct sim *s, struct sim_voters *ret_voters)
{
    struct rlog_members m;
    uint64_t committed = oracle_committed_members(s->oracle, &m);
    *ret_voters = (struct sim_voters){.count = 1};
    ret_voters->sets[0] = voters_of(committed == 0 ? &s->initial_members : &m);
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (sim_disk_members(s->nodes[i].disk, &m) > committed)
            ret_voters->sets[ret_voters->count++] = voters_of(&m);
}

bool
sim_is_quorum(const struct sim_voters *voters, uint32_t nodes)
{
    for (uint32_t i = 0; i < voters->count; i++)
        if (__builtin_popcount(voters->sets[i] & nodes) <= __builtin_popcount(voters->sets[i]) / 2)
            return false;
    return true;
}

bool
sim_can_spare(const struct sim *s, const struct sim_node *n)
{
    struct sim_voters voters;
    sim_get_voters(s, &voters);
    return sim_is_quorum(&voters, ~(1u << n->id));
}

/* --- Steps --- */

/* Requests a second membership change directly after the first, and checks that the
 * Raft log rejects it (rule G9 in docs/internals/raft.md). Normal changes through
 * raft/change.h wait for the previous change, so they rarely exercise that rule. */
static void
propose_again(struct sim *s, struct sim_node *leader, const struct rlog_members *m)
{
    uint64_t index = 0;
    if (rlog_change_members(replica_rlog(leader->replica), m, &index) == ST_OK)
        sim_violation(s,
                      "one-change: node %u accepts a membership change while another "
                      "is in progress",
                      leader->id);
}

static void
propose(struct sim *s, struct sim_node *leader, const struct rlog_members *m)
{
    char text[64] = "";
    uint64_t index = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        size_t used = strlen(text);
        (void)snprintf(text + used, sizeof text - used, " %u%s", (unsigned)m->members[i].id,
                       m->members[i].is_voter ? "" : "(standby)");
    }
    enum status st = rlog_change_members(replica_rlog(leader->replica), m, &index);
    sim_log(s, "n%u proposes members%s: %s at %llu", leader->id, text, status_name(st),
            (unsigned long long)index);
    if (st == ST_OK) {
        s->counts.members++;
        sim_trigger(s, TRIGGER_CHANGE, leader->id, 0);
        propose_again(s, leader, m);
    }
    if (!leader->is_dying)
        sim_node_wake(s, leader);
}

static void
done(struct sim_operator *o)
{
    o->count--;
    memmove(&o->changes[0], &o->changes[1], o->count * sizeof o->changes[0]);
}

/* Stops removed nodes whose time has come, and deletes their data. */
static void
clear_away(struct sim *s)
{
    struct sim_operator *o = s->operator;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        if (o->leave_us[i] == 0 || s->now_us < o->leave_us[i])
            continue;
        o->leave_us[i] = 0;
        if (n->is_alive)
            sim_node_kill(s, n, false);
        n->incarnation++; /* Cancels any pending restart. */
        n->is_crashed = n->is_empty = n->is_joining = n->is_failing = false;
        sim_log(s, "n%u is deleted", n->id);
        sim_disk_wipe(n->disk, true);
        segments_forget(s, n);
        sim_archive_wipe(n);
        oracle_forget(s->oracle, n);
    }
}

/* Starts a new node with an empty data directory. */
static void
bring_up(struct sim *s, struct sim_node *n)
{
    n->is_member = true;
    if (n->is_alive)
        return;
    sim_disk_wipe(n->disk, true);
    sim_archive_wipe(n);
    n->is_joining = true;
    sim_node_start(s, n);
}

static void
finish(struct sim *s)
{
    const struct target *w = &s->operator->changes[0];
    if (w->role == RLOG_TARGET_STANDBY)
        s->operator->resume_us = s->now_us + sim_range(s, 1, 7000000);
    if (w->role == RLOG_TARGET_REMOVED) {
        s->nodes[w->node].is_member = false;
        s->operator->leave_us[w->node] =
            s->now_us +(sim_chance(s, 300) ? 1 : sim_range(s, 10000, 1500000));
    }
    done(s->operator);
}

static bool
is_disconnected(const struct rlog_status *leader, uint32_t node)
{
    for (const struct rlog_peer_status *p = leader->peers; p < leader->peers + leader->peer_count;
         p++)
        if (p->id == node && p->is_connected)
            return false;
    return true;
}

/* The leader removes a disconnected node as soon as one other member has all backlog files. It cannot
 * know of a corruption that this member has not noticed, so the operator then waits. */
static bool
may_give_up_files(struct sim *s, const struct rlog_status *leader, uint32_t node)
{
    if (!is_disconnected(leader, node) || segments_give_up(s, &s->nodes[node]))
        return true;
    if (!segments_are_corrupt(s))
        sim_violation(s, "last-copy: node %u is removed with the only copy of a message", node);
    return false;
}

static void
advance(struct sim *s)
{
    struct sim_node *leader = sim_leader(s);
    const struct target *w = &s->operator->changes[0];
    struct rlog_status log;
    struct rlog_members now;
    struct rlog_members next;
    char address[32];
    bool is_removal = w->role == RLOG_TARGET_REMOVED;
    struct rlog_change change = {
        .target = w->role, .id = w->node, .address = is_removal ? NULL : address};
    if (!is_removal && !s->nodes[w->node].is_member) {
        bring_up(s, &s->nodes[w->node]);
        return;
    }
    if (leader == NULL || leader->is_dying)
        return;
    (void)snprintf(address, sizeof address, "node-%u:1", w->node);
    struct rlog *r = replica_rlog(leader->replica);
    rlog_get_status(r, &log);
    /* A step before the leader can know of a loss could leave the voters without a quorum, as a loss
     * directly after the step would. */
    if (leader->unnoticed_losses != 0)
        return;
    change.is_needed = storage_find_change_lack(leader->replica, &change).node != 0;
    uint64_t index = rlog_newest_members(r, &now);
    enum rlog_change_state state = rlog_change_next(&log, &now, index, &change, &next);
    if (state == RLOG_CHANGE_STEP && w->role == RLOG_TARGET_STANDBY &&
        is_disconnected(&log, w->node))
        segments_skip_fetches(s);
    if (state == RLOG_CHANGE_DONE)
        finish(s);
    else if (state == RLOG_CHANGE_STEP && (!is_removal || may_give_up_files(s, &log, w->node)))
        propose(s, leader, &next);
    else if (state == RLOG_CHANGE_LEADS &&
             replica_transfer(leader->replica, 0, sim_node_now_ms(s)) == ST_OK && !leader->is_dying)
        sim_node_wake(s, leader);
}

void
sim_operator_event(struct sim *s)
{
    const struct sim_operator *o = s->operator;
    clear_away(s);
    /* No new change starts after the fault phase. */
    if (s->is_healed && o->count > 0 && o->changes[0].role == RLOG_TARGET_STANDBY)
        s->operator->changes[0].role = RLOG_TARGET_VOTER;
    if (s->is_healed && o->count > 0 && s->nodes[o->changes[0].node].is_member)
        s->operator->count = 1;
    else if (s->is_healed)
        s->operator->count = 0;
    if (o->count > 0 && (s->is_healed || s->now_us >= o->resume_us))
        advance(s);
    sim_push(s, s->now_us + sim_range(s, 20000, 120000),
             &(struct sim_event){.type = EVENT_OPERATOR});
}

void
sim_operator_open(struct sim *s)
{
    s->operator= mem_calloc(1, sizeof *s->operator);
    if (s->options.has_members)
        sim_push(s, 1000000, &(struct sim_event){.type = EVENT_OPERATOR});
}

void
sim_operator_close(struct sim *s)
{
    mem_free(s->operator);
}
