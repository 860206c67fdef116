/* Checks the nodes. All nodes must have the same history and state and satisfy their
 * invariants. At the end, the state must contain exactly the messages that were
 * confirmed and not settled. */
#include "base/mem.h"
#include "broker/core/internal.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/segments.h"
#include "tests/sim/topics.h"

#include <assert.h>
#include <string.h>

struct histories {
    uint64_t *applied_hashes; /* The applied hash at each index, or 0 if unknown. */
    uint64_t *digests;
    uint64_t capacity;
};

struct histories *
histories_new(void)
{
    return mem_calloc(1, sizeof(struct histories));
}

void
histories_free(struct histories *h)
{
    mem_free(h->applied_hashes);
    mem_free(h->digests);
    mem_free(h);
}

static void
reach(struct histories *h, uint64_t index)
{
    if (index < h->capacity)
        return;
    uint64_t capacity = h->capacity == 0 ? 4096 : h->capacity * 2;
    while (capacity <= index)
        capacity *= 2;
    h->applied_hashes = mem_realloc(h->applied_hashes, capacity * sizeof *h->applied_hashes);
    h->digests = mem_realloc(h->digests, capacity * sizeof *h->digests);
    memset(h->applied_hashes + h->capacity, 0,
           (capacity - h->capacity) * sizeof *h->applied_hashes);
    memset(h->digests + h->capacity, 0, (capacity - h->capacity) * sizeof *h->digests);
    h->capacity = capacity;
}

/* Returns true if all nodes must have the same history. That is not required after a
 * machine crash in MODE_CHAOS, which may undo entries. */
static bool
is_one_history(const struct sim *s)
{
    return s->options.mode == MODE_KILLS || s->machine_crashes == 0;
}

static void
compare(struct sim *s, const struct sim_node *n, uint64_t *known, uint64_t value, const char *what)
{
    value |= 1; /* Keeps the value nonzero, because 0 in *known means unknown. */
    if (*known == 0)
        *known = value;
    else if (*known != value)
        sim_violation(s, "fork: node %u has a different %s", n->id, what);
}

void
checker_digest(struct checker *k, struct sim *s, struct sim_node *n)
{
    const struct state *state = replica_state(n->replica);
    struct histories *h = checker_histories(k);
    if (!is_one_history(s))
        return;
    reach(h, state->applied);
    compare(s, n, &h->digests[state->applied], state_digest(state), "state");
}

/* --- Counters --- */

static void
count_messages(const struct queue *q, uint64_t now_ms, uint64_t *columns)
{
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        columns[0]++;
        columns[5] += m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED;
        columns[6] += m->state == MESSAGE_DEAD;
        columns[7] += m->state == MESSAGE_WAITING && m->ready_ms > now_ms;
        columns[8] += m->fields.durability > 0;
    }
}

/* Returns by how much the count of delayed messages may be wrong. That count is an estimate
 * for a segment that has both due and delayed messages. */
static uint64_t
delayed_tolerance(const struct sim *s, const struct queue *q, uint64_t now_ms)
{
    uint64_t tolerance = 0;
    for (const struct backlog_segment *g = backlog_after(q, 0); g != NULL;
         g = backlog_after(q, g->id)) {
        const struct model_segment *model = segment_model_find(s, g->id);
        uint32_t due = 0;
        for (uint32_t i = 0; i < g->count; i++)
            due += model->messages[i].message.ready_ms <= now_ms;
        if (g->stream.kind != BACKLOG_DEAD && due > 0 && due < g->count)
            tolerance += g->left.messages;
    }
    return tolerance;
}

/* Returns the number of messages whose delay has ended, but which the scan for due messages has not
 * reached (invariant B4). broker_check() verifies that such a scan is pending. */
static uint64_t
count_unscanned(const struct queue *q, uint64_t now_ms)
{
    uint64_t count = 0;
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m))
        count += m->sent_seq == MARK_DELAYED && m->ready_ms <= now_ms;
    return count;
}

static void
check_counters(struct sim *s, struct sim_node *n, const char *name)
{
    const struct queue *q = state_queue_by_name(replica_state(n->replica), slice_from_text(name));
    struct broker *b = replica_broker(n->replica);
    struct queue_live live;
    uint64_t columns[STATS_COLUMNS] = {0};
    if (q == NULL || !n->is_serving)
        return;
    broker_queue_live(b, q, &live);
    count_messages(q, broker_cluster_time_ms(b), columns);
    columns[7] += count_unscanned(q, broker_cluster_time_ms(b));
    uint64_t error =
        columns[7] > live.columns[7] ? columns[7] - live.columns[7] : live.columns[7] - columns[7];
    if (error > 0 && error <= delayed_tolerance(s, q, broker_cluster_time_ms(b)))
        columns[7] = live.columns[7];
    for (struct tree_node *t = tree_first(&q->session_order); t != NULL; t = tree_next(t))
        columns[3] += CONTAINER_OF(t, struct session, in_session_order)->is_saved;
    static const int counted[] = {0, 3, 5, 6, 7, 8};
    for (size_t i = 0; i < sizeof counted / sizeof counted[0]; i++)
        if (columns[counted[i]] != live.columns[counted[i]])
            sim_violation(s,
                          "node %u: getlivestats column %d of %s is %llu, but a "
                          "recount gives %llu",
                          n->id, counted[i], name, (unsigned long long)live.columns[counted[i]],
                          (unsigned long long)columns[counted[i]]);
}

void
checker_node(struct checker *k, struct sim *s, struct sim_node *n)
{
    struct histories *h = checker_histories(k);
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    const struct state *state = replica_state(n->replica);
    if (is_one_history(s) && !mutant_breaks(BROKEN_CHAIN)) {
        reach(h, log.applied_index);
        compare(s, n, &h->applied_hashes[log.applied_index], log.applied_hash, "history");
    }
    oracle_members(s, n);
    char fault[STATE_FAULT_BYTES];
    if (!state_check(state, fault))
        sim_violation(s, "node %u: state_check: %s", n->id, fault);
    tasks_check_state(s, state);
    deep_check_state(s, state);
    bins_check_state(s, state);
    topics_check_state(s, n);
    const char *what = broker_check(replica_broker(n->replica));
    if (what != NULL)
        sim_violation(s, "node %u: broker_check: %s", n->id, what);
    if (n->is_serving) {
        check_counters(s, n, "demo");
        check_counters(s, n, DEEP_QUEUE);
    } else {
        if (state->applied != log.applied_index)
            sim_violation(s, "node %u: the state is at %llu, the log at %llu", n->id,
                          (unsigned long long)state->applied,
                          (unsigned long long)log.applied_index);
        checker_digest(k, s, n);
    }
}

WRAPPED(entry_add);

/* Implements the mutant BROKEN_LOGGED_REPLY, which omits the records that store replies
 * in the log. Those replies are then lost in a failover. */
void
__wrap_entry_add(struct bytes *out, const struct record *record)
{
    if (record->type != RECORD_LOGGED_REPLIES || !mutant_breaks(BROKEN_LOGGED_REPLY))
        __real_entry_add(out, record);
}

void
checker_all_nodes(struct checker *k, struct sim *s)
{
    segments_check(s);
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        if (n->is_alive && !n->is_dying && s->now_us >= n->paused_until_us)
            checker_node(k, s, n);
    }
    sim_push(s, s->now_us + 500000, &(struct sim_event){.type = EVENT_CHECK});
}

/* --- Final state --- */

bool
checker_is_quiet(struct sim *s)
{
    uint64_t index = 0;
    if (!sim_operator_is_idle(s))
        return false;
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        struct rlog_status log;
        if (!n->is_member)
            continue;
        if (!n->is_alive)
            return false;
        rlog_get_status(replica_rlog(n->replica), &log);
        if (index == 0)
            index = log.applied_index;
        if (log.applied_index != index || log.last_index != index ||
            replica_state(n->replica)->applied != index || sim_archive_difference(n) != NULL)
            return false;
    }
    return true;
}

static void
check_convergence(struct sim *s, const struct sim_node *leader)
{
    struct rlog_status want;
    rlog_get_status(replica_rlog(leader->replica), &want);
    uint64_t digest = state_digest(replica_state(leader->replica));
    for (uint32_t i = 1; i <= s->node_count; i++) {
        struct sim_node *n = &s->nodes[i];
        struct rlog_status log;
        if (!n->is_member)
            continue;
        if (!n->is_alive)
            sim_violation(s, "final-state: node %u is down", n->id);
        rlog_get_status(replica_rlog(n->replica), &log);
        if (log.is_recovering)
            sim_violation(s, "final-state: node %u is still recovering", n->id);
        if (log.applied_index != want.applied_index ||
            (log.applied_hash != want.applied_hash && !mutant_breaks(BROKEN_CHAIN)))
            sim_violation(s, "final-state: node %u is at %llu, leader %u at %llu", n->id,
                          (unsigned long long)log.applied_index, leader->id,
                          (unsigned long long)want.applied_index);
        if (replica_state(n->replica)->applied != log.applied_index)
            sim_violation(s, "final-state: node %u has open batches", n->id);
        if (state_digest(replica_state(n->replica)) != digest)
            sim_violation(s, "final-state: node %u has a different state at %llu (leader: %llu)",
                          n->id, (unsigned long long)log.applied_index,
                          (unsigned long long)replica_state(leader->replica)->applied);
        sim_check_outcomes(s, leader, n);
    }
}

static void
check_there(struct sim *s, struct known *m, const struct message *found)
{
    unsigned long long key = m->key;
    bool is_dead = found->state == MESSAGE_DEAD;
    m->is_seen = true;
    if (is_dead && m->fields.durability == 0)
        sim_violation(s, "final-state: m%llu is a dead letter but has durability 0", key);
    if (!checker_is_sure(s, m))
        return;
    if (!is_dead && m->gone != GONE_NOT)
        sim_violation(s, "final-state: m%llu (d%u) was settled (%u) and is in the queue", key,
                      m->fields.durability, m->gone);
    if (is_dead && ((m->dead_tries == 0 && m->redriven_us == 0 && !m->is_uncertain) ||
                    m->dlq_deleted_us != 0 || m->gone == GONE_ACK || m->gone == GONE_DELETED))
        sim_violation(s,
                      "dlq-exact: m%llu (d%u, settled %u) is an unexpected dead letter "
                      "at the end",
                      key, m->fields.durability, m->gone);
}

static void
check_messages(struct checker *k, struct sim *s, const struct queue *q)
{
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *found; (found = walk_next(&walk)) != NULL;) {
        struct known *m =
            checker_bind(k, s, sim_leader(s), checker_by_body(k, s, found->body), &found->id);
        checker_message(s, m, found->body, &found->fields);
        check_there(s, m, found);
    }
}

static void
check_missing(struct sim *s, const struct known *m)
{
    bool is_dead = m->gone == GONE_NACK || m->gone == GONE_MOVED;
    if (m->is_seen || m->reported_us == 0 || m->fields.durability == 0 || !checker_is_sure(s, m))
        return;
    if (m->tries == 0)
        sim_violation(s, "no-loss: m%llu (d%u, confirmed at %llu us) is lost",
                      (unsigned long long)m->key, m->fields.durability,
                      (unsigned long long)m->reported_us);
    if (is_dead && m->dlq_tries == 0)
        sim_violation(s, "no-loss: m%llu (d%u) was dead-lettered at %llu us and is lost",
                      (unsigned long long)m->key, m->fields.durability,
                      (unsigned long long)m->gone_us);
}

void
checker_finish(struct checker *k, struct sim *s)
{
    struct sim_node *leader = sim_leader(s);
    if (leader == NULL)
        sim_violation(s, "final-state: there is no leader");
    for (uint32_t i = 0; i < s->client_count; i++)
        if (!s->clients[i].is_gone)
            sim_violation(s, "final-state: client %u could not finish", i);
    if (!sim_operator_is_idle(s))
        sim_violation(s, "final-state: a membership change is incomplete");
    check_convergence(s, leader);
    sim_archives_finish(s);
    for (uint32_t i = 1; i <= s->node_count; i++)
        if (s->nodes[i].is_alive)
            checker_node(k, s, &s->nodes[i]);
    const struct queue *q = sim_queue(leader);
    if (q == NULL)
        sim_violation(s, "final-state: there is no queue");
    pull_finish(s, replica_state(leader->replica));
    links_finish(s, replica_state(leader->replica));
    topics_finish(s, replica_state(leader->replica));
    ledger_finish(s, replica_state(leader->replica));
    routed_finish(s, replica_state(leader->replica));
    move_finish(s, replica_state(leader->replica));
    sim_importer_finish(s, leader);
    sim_scheduler_finish(s, leader);
    deep_finish(s, replica_state(leader->replica));
    bins_finish(s, replica_state(leader->replica));
    check_messages(k, s, q);
    for (uint64_t key = 1; key <= checker_count(k); key++)
        check_missing(s, checker_known(k, key));
    if (tree_first(&q->session_order) != NULL)
        sim_violation(s, "final-state: a session is left");
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    const struct message *left = walk_next(&walk);
    if (left != NULL)
        sim_violation(s, "no-stuck: %llu messages were never consumed, starting with m%llu",
                      (unsigned long long)(q->counts.messages - q->counts.dead),
                      (unsigned long long)checker_by_body(k, s, left->body)->key);
}
