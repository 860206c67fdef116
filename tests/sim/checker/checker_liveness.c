/* Checks that the cluster works while a minority of its nodes is slow, hung or half connected.
 *
 * A healthy majority is a majority of the voters that are running, are not recovering, have
 * working disks, and reach each other in both directions. During a membership change, it must be a
 * majority both with and without that change. Nothing is assumed about the other members, and one of
 * them may be the leader.
 *
 *   availability   While there is a healthy majority, the cluster is not without a serving leader
 *                  for SERVICE_US. That also holds if all members are present but recovering,
 *                  or if one of them is rejoining.
 *   live-accepts   A node of a healthy majority accepts clients within BOUND_US, unless it has no
 *                  link to the serving leader. At least one node of the majority accepts them.
 *   live-replies   A request to such a node gets its reply within BOUND_US, plus the wait of a long
 *                  poll. The node may instead close the connection, but only for the reasons that
 *                  checker_failover.c allows. A new leader has SEARCH_US to repeat or fail the
 *                  requests that search the backlog. A search of a sluggish or throttled disk does not
 *                  count if the disk is too fast for a leadership transfer, or once that has begun.
 *   live-repair    A request waits for a repair until its deadline, and at least GRACE_MS. If the
 *                  majority can rebuild the segment, the request may then fail only if a fault had
 *                  hit that segment, or the leader had missed it by catching up from a snapshot,
 *                  and the repair had less than BYPASS_MS. Long fsyncs do not count, because a
 *                  store neither fetches nor serves during an fsync. If the leader's full disk has
 *                  refused a write to the segment, BYPASS_MS starts when it has space.
 *   live-snapshot  A snapshot suspends the leader's requests and timers for at most WAIT_ROUNDS
 *                  consecutive commits, however slow the disks are.
 *
 * BOUND_US starts again at each new fault, because a series of faults can hit every new leader. */
#include "base/io_watch.h"
#include "base/minmax.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/core/internal.h"
#include "raft/internal.h"
#include "raft/wire.h"
#include "replica/internal.h"
#include "tests/sim/client/client.h"
#include "tests/sim/disk.h"
#include "tests/sim/segments.h"

#define SERVICE_US  5000000
#define BOUND_US    3000000
#define SEARCH_US   2500000
#define INTERVAL_US 100000
/* The time that a repair may need to bypass a silent peer and to fetch the file from another. */
#define BYPASS_MS   1500
#define GRACE_MS    100
#define WAIT_ROUNDS 5
/* A leader transfers its leadership after an fsync of this length (raft/rlog_disk_health.c). */
#define SLOW_MS     1000

/* A set of nodes is a mask with the bit 1 << id for each node. */
static bool
has(uint32_t set, uint32_t id)
{
    return (set & 1u << id) != 0;
}

/* FAULT_EIO ends at the next fsync of the log. A node that holds a snapshot may never reach that
 * fsync, and every fsync of its backlog fails meanwhile. */
static bool
is_held_by_failing_disk(const struct sim *s, const struct sim_node *n)
{
    return n->is_failing && !s->is_healed && n->replica->catch_up.step == CATCH_UP_SYNCING;
}

static bool
is_working(const struct sim *s, const struct sim_node *n)
{
    return n->is_alive && !n->is_dying && s->now_us >= n->backlog_us &&
           s->now_us >= n->paused_until_us && !sim_disk_is_faulty(n->disk) &&
           !is_held_by_failing_disk(s, n);
}

static bool
is_connected(const struct sim *s, uint32_t set)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        for (uint32_t j = 1; j < i; j++)
            if (has(set, i) && has(set, j) && !sim_is_connected(s, i, j))
                return false;
    return true;
}

/* Each reordered chunk stalls a snapshot transfer for half an election timeout. */
static bool
is_sending_snapshot(const struct sim *s)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        for (uint32_t j = 0; s->nodes[i].replica != NULL && j < RLOG_PEERS_MAX; j++)
            if (replica_rlog(s->nodes[i].replica)->peers[j].out.is_active)
                return true;
    return false;
}

static bool
lists_as_voter(const struct sim_node *n, uint32_t id)
{
    const struct raft_server *server = rlog_server(replica_rlog(n->replica), id);
    return server != NULL && server->role == RAFT_VOTER;
}

/* Returns true if a node of the set has missed its promotion by another one, and has an entry of a later
 * term than every node of the set that may campaign. If the set needs that standby for a quorum, it
 * elects no leader ("Known limits" in docs/internals/raft.md). */
static bool
has_standby_ahead(const struct sim *s, uint32_t set)
{
    uint64_t voter_term = 0;
    uint64_t standby_term = 0;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        if (!has(set, i))
            continue;
        uint64_t term = rlog_last_term(replica_rlog(s->nodes[i].replica));
        if (lists_as_voter(&s->nodes[i], i))
            voter_term = max_u64(voter_term, term);
        for (uint32_t j = 1; j <= s->node_count; j++)
            if (has(set, j) && lists_as_voter(&s->nodes[j], i))
                standby_term = max_u64(standby_term, term);
    }
    return standby_term > voter_term;
}

struct health {
    uint32_t majorities; /* The union of all healthy majorities. */
    bool is_present;     /* True if all members are working and connected. */
    bool is_complete;    /* True if they also have their logs, even if some are recovering. */
};

static struct health
find_health(const struct sim *s)
{
    struct health h = {0};
    struct sim_voters voters;
    uint32_t members = 0;
    uint32_t working = 0;
    uint32_t empty = 0;
    uint32_t crashed = 0;
    uint32_t may_vote = 0;
    if (sim_fault_rate(s, FAULT_LOSS) > 0 ||
        (sim_fault_rate(s, FAULT_SHUFFLE) > 0 && is_sending_snapshot(s)) ||
        sim_fault_rate(s, FAULT_SLOW) > 5)
        return h;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        members |= (uint32_t)n->is_member << i;
        working |= (uint32_t)(n->is_member && is_working(s, n)) << i;
        empty |= (uint32_t)(n->is_empty || n->is_joining) << i;
        crashed |= (uint32_t)n->is_crashed << i;
    }
    h.is_present = working == members && is_connected(s, members);
    h.is_complete = h.is_present && (members & empty) == 0;
    sim_get_voters(s, &voters);
    for (uint32_t i = 0; i < voters.count; i++)
        may_vote |= voters.sets[i];
    uint32_t healthy = working & may_vote & ~empty & ~crashed;
    for (uint32_t set = healthy; set != 0; set = (set - 1) & healthy)
        if (sim_is_quorum(&voters, set) && is_connected(s, set) && !has_standby_ahead(s, set))
            h.majorities |= set;
    return h;
}

static void
check_availability(struct sim *s, bool is_required)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (!is_required || (s->nodes[i].is_alive && s->nodes[i].is_serving))
            s->served_us = s->now_us;
    if (s->now_us > s->served_us + SERVICE_US)
        sim_violation(s,
                      "availability: a quorum is healthy and connected, but no leader "
                      "has served since %llu us",
                      (unsigned long long)s->served_us);
}

/* Returns true if the node has owed something since since_us, and the bound has passed. */
static bool
is_overdue(const struct sim *s, const struct sim_node *n, uint64_t since_us, uint64_t extra_us)
{
    return s->now_us > max_u64(max_u64(s->fault_us, n->excused_us), since_us) + BOUND_US + extra_us;
}

/* Returns true if the node has no link to a leader that serves other nodes of `healthy`. */
static bool
is_bypassed(const struct sim *s, const struct sim_node *n, uint32_t healthy)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *other = &s->nodes[i];
        if (has(healthy, i) && replica_accepts_clients(other->replica) &&
            sim_is_connected(s, i, (uint32_t)other->epoch_leader) &&
            !sim_is_connected(s, n->id, (uint32_t)other->epoch_leader))
            return true;
    }
    return false;
}

void
sim_liveness_sent(struct sim *s, struct sim_conn *c, const struct rpc_msg *rpc)
{
    if (!rpc_is_request(rpc->kind))
        return;
    c->requests++;
    if (c->answers < c->timed_request)
        return;
    c->timed_request = c->requests;
    c->timed_us = s->now_us;
    c->poll_us = 0;
    c->search_end_us = 0;
    /* Cluster time runs at half speed while it is ahead of the clocks. */
    if (rpc->kind == RPC_API_REQUEST)
        c->poll_us =
            UINT64_C(2000000) * CONTAINER_OF(rpc, const struct api_request, rpc)->wait_secs;
}

/* Returns the leader if the client's request may be waiting for its search of the backlog, or else NULL. */
static const struct sim_node *
searching_leader(struct sim *s, const struct sim_client *client)
{
    const struct sim_node *n = sim_leader(s);
    bool may_search = client->kind == CLIENT_ADMIN || client->kind == CLIENT_PULL ||
                      client->kind == CLIENT_BACKLOG;
    return may_search && n != NULL && !list_is_empty(&replica_broker(n->replica)->parking.requests)
               ? n
               : NULL;
}

/* Returns true if a fault slows down the leader's searches, and the leader either must not transfer its
 * leadership for that or has begun to. Each read of a sluggish disk takes at most IO_WATCH_READ_MS, but a
 * search can read hundreds of segments. */
static bool
is_search_excused(const struct sim *s, const struct sim_node *leader)
{
    const struct sim_disk *d = leader->disk;
    bool is_transferring = replica_is_transferring(leader->replica);
    if (s->now_us < d->throttled_until_us)
        return d->throttled_ms < IO_WATCH_READ_MS || is_transferring;
    return s->now_us < d->slow_until_us && (d->slow_ms < SLOW_MS || is_transferring);
}

static void
check_replies(struct sim *s, const struct sim_client *client)
{
    struct sim_conn *c = client->conn;
    if (c == NULL || !sim_conn_is_open(c) || c->answers >= c->timed_request)
        return;
    const struct sim_node *leader = searching_leader(s, client);
    if (leader != NULL && is_search_excused(s, leader))
        c->timed_us = s->now_us;
    /* The limit outlasts the search, because the reply still waits for a commit. */
    if (leader != NULL)
        c->search_end_us = s->epochs[leader->epoch].began_us + SEARCH_US;
    if (s->now_us < c->search_end_us)
        return;
    if (is_overdue(s, &s->nodes[c->node], c->timed_us, c->poll_us))
        sim_violation(s,
                      "live-replies: node %u is in a healthy majority, but its client %u (kind %u) "
                      "has waited since %llu us",
                      c->node, client->id, client->kind, (unsigned long long)c->timed_us);
}

void
sim_check_snapshot_wait(struct sim *s, const struct sim_node *n)
{
    if (!n->is_serving)
        return;
    struct sim_epoch *epoch = &s->epochs[n->epoch];
    struct rlog_status log;
    if (!replica_broker(n->replica)->is_quiet || replica_is_transferring(n->replica)) {
        epoch->awaited_index = epoch->awaited_rounds = 0;
        return;
    }
    rlog_get_status(replica_rlog(n->replica), &log);
    if (log.applied_index < epoch->awaited_index || log.applied_index == log.last_index)
        return;
    epoch->awaited_index = log.last_index;
    if (++epoch->awaited_rounds > WAIT_ROUNDS)
        sim_violation(s, "live-snapshot: new entries keep the snapshot of node %u waiting", n->id);
}

/* Returns the nodes of `healthy` from which every serving leader can repair a file. */
static uint32_t
repair_sources(const struct sim *s, uint32_t healthy)
{
    uint32_t sources = healthy;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        if (!s->nodes[i].is_alive || !s->nodes[i].is_serving)
            continue;
        for (uint32_t j = 1; j <= s->node_count; j++)
            if (!has(healthy, i) || (j != i && !sim_is_connected(s, i, j)))
                sources &= ~(1u << j);
    }
    return sources;
}

/* Returns the time from from_ms to to_ms in which no backlog store was in a long fsync. */
static uint64_t
unstalled_ms(const struct segment_model *m, uint64_t from_ms, uint64_t to_ms)
{
    uint64_t total_ms = 0;
    for (uint64_t ms = from_ms; ms < to_ms; ms++) {
        bool is_stalled = false;
        for (unsigned i = 0; i < MODEL_STALLS && !is_stalled; i++)
            is_stalled = m->stalls[i].from_ms <= ms && ms < m->stalls[i].to_ms;
        total_ms += !is_stalled;
    }
    return total_ms;
}

/* Returns true if the disk of b's node has refused a write to g, and has not had space for long
 * enough at at_ms to complete the file. */
static bool
lacked_space(const struct sim *s,
             const struct broker *b,
             const struct model_segment *g,
             uint64_t at_ms)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (!has(g->refused, i) || !n->is_alive || replica_broker(n->replica) != b)
            continue;
        uint64_t space_ms = sim_node_now_ms(s) - s->now_us / 1000 + n->disk->full_until_us / 1000;
        return unstalled_ms(s->segments, space_ms, at_ms) < BYPASS_MS;
    }
    return false;
}

/* Returns true if b's node has caught up from a snapshot, and had to fetch g afterwards. */
static bool
has_missed(const struct sim *s, const struct broker *b, const struct model_segment *g)
{
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (has(g->missed, i) && s->nodes[i].is_alive && replica_broker(s->nodes[i].replica) == b)
            return true;
    return false;
}

WRAPPED(backlog_reader_fails_at);

/* Applies live-repair. A request may have spent most of its two seconds on other files or behind other
 * requests (docs/internals/backlog.md). */
bool
__wrap_backlog_reader_fails_at(struct broker *b,
                               struct backlog_reader *reader,
                               uint64_t deadline_ms)
{
    struct sim *s = checker_world();
    if (!__real_backlog_reader_fails_at(b, reader, deadline_ms))
        return false;
    if (reader->failed_ms < max_u64(deadline_ms, reader->failing_ms + GRACE_MS))
        sim_violation(s, "live-repair: a request fails without a read after its deadline");
    const struct model_segment *g = segment_model_find(s, reader->segment);
    if (g != NULL && (g->was_excused || has_missed(s, b, g)) &&
        unstalled_ms(s->segments, reader->failing_ms, reader->failed_ms) < BYPASS_MS)
        s->segments->unavailable_us = s->now_us;
    if (g != NULL && lacked_space(s, b, g, reader->failed_ms))
        s->segments->unavailable_us = s->now_us;
    return true;
}

void
sim_check_liveness(struct sim *s)
{
    struct health h = find_health(s);
    uint32_t healthy = h.majorities;
    check_availability(s, healthy != 0 || h.is_present);
    if (sim_leader(s) == NULL || s->now_us < sim_leader(s)->disk->frozen_until_us)
        sim_postpone_shortages(s, INTERVAL_US);
    if (!h.is_complete)
        segments_note_degraded(s, repair_sources(s, healthy));
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        if (!has(healthy, i) || is_bypassed(s, n, healthy))
            n->excused_us = s->now_us;
        if (!h.is_complete && is_overdue(s, n, 0, 0))
            s->counts.degraded_runs = 1;
        if (is_overdue(s, n, n->accepted_us, 0))
            sim_violation(s,
                          "live-accepts: node %u is in a healthy majority, but has refused clients "
                          "since %llu us",
                          i, (unsigned long long)n->accepted_us);
    }
    for (uint32_t i = 0; i < s->client_count; i++)
        check_replies(s, &s->clients[i]);
    sim_push(s, s->now_us + INTERVAL_US, &(struct sim_event){.type = EVENT_LIVENESS});
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(rlog_submit);
WRAPPED(replica_receive);
WRAPPED(io_watch_end_read);
WRAPPED(replica_accepts_commands);

bool
__wrap_replica_accepts_commands(const struct replica *r)
{
    return mutant_breaks(BROKEN_SNAPSHOT_POSTPONED) ? !replica_is_transferring(r)
                                                    : __real_replica_accepts_commands(r);
}

void
__wrap_io_watch_end_read(struct io_watch *w, uint64_t now_ms)
{
    if (mutant_breaks(BROKEN_SLOW_READS))
        io_watch_end(w, now_ms);
    else
        __real_io_watch_end_read(w, now_ms);
}

enum status
__wrap_rlog_submit(struct rlog *r, struct blob *payload, bool is_sync, uint64_t *ret_index)
{
    struct rlog_status log;
    if (!mutant_breaks(BROKEN_SLOWEST_FOLLOWER))
        return __real_rlog_submit(r, payload, is_sync, ret_index);
    rlog_get_status(r, &log);
    for (uint32_t i = 0; i < log.peer_count; i++) {
        if (log.peers[i].match_index + RLOG_INFLIGHT_ENTRIES < log.last_index) {
            blob_put(payload);
            return ST_AGAIN;
        }
    }
    return __real_rlog_submit(r, payload, is_sync, ret_index);
}

enum status
__wrap_replica_receive(
    struct replica *r, uint64_t peer, uint8_t kind, struct blob *frame, uint64_t now_ms)
{
    static uint64_t candidate;
    static uint64_t until_ms;
    if (kind == RLOG_FRAME_VOTE && mutant_breaks(BROKEN_FIRST_CANDIDATE)) {
        if (peer != candidate && now_ms < until_ms)
            return ST_OK;
        candidate = peer;
        until_ms = now_ms + UINT64_C(5) * SIM_ELECTION_MS;
    }
    return __real_replica_receive(r, peer, kind, frame, now_ms);
}
