/* Survey: the state's queues and ours are both in the order of their numbers, so a round
 * goes through them side by side. */
#include "diagnostics/monitor.h"

#include "base/mem.h"

#include <string.h>

#define ROUND_SESSIONS 2000 /* looked at in one round, and one more for each queue */

static struct surveyed_queue *
surveyed(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct surveyed_queue, in_survey);
}

static int
by_number_cb(const void *key, const struct tree_node *node)
{
    uint32_t a = *(const uint32_t *)key;
    uint32_t b = CONTAINER_OF(node, struct surveyed_queue, in_survey)->number;
    return (a > b) - (a < b);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return by_number_cb(&CONTAINER_OF(a, struct surveyed_queue, in_survey)->number, b);
}

void
survey_init(struct survey *v)
{
    *v = (struct survey){.since_ms = 0};
    tree_init(&v->queues, compare_cb);
}

/* Drops those from sq on whose number is below that; gives the first one that stays. */
static struct surveyed_queue *
drop_below(struct survey *v, struct surveyed_queue *sq, uint64_t number)
{
    while (sq != NULL && sq->number < number) {
        struct surveyed_queue *next = surveyed(tree_next(&sq->in_survey));
        tree_remove(&v->queues, &sq->in_survey);
        trend_fini(&sq->trend);
        mem_free(sq);
        sq = next;
    }
    return sq;
}

void
survey_clear(struct survey *v)
{
    drop_below(v, surveyed(tree_first(&v->queues)), UINT64_MAX);
    cache_clear(&v->cache);
    survey_init(v);
}

void
survey_cluster(struct survey *v, const struct cluster_facts *facts, uint64_t now_ms)
{
    struct problems problems[LIMIT_PEERS] = {0};
    for (uint32_t i = 0; i < facts->node_count; i++) {
        for (uint32_t old = 0; old < v->cluster.node_count; old++)
            if (v->cluster.nodes[old].id == facts->nodes[i].id)
                problems[i] = v->node_problems[old];
        problems_judge_node(&problems[i], &facts->nodes[i], now_ms);
    }
    memcpy(v->node_problems, problems, sizeof problems);
    if (facts->is_serving != v->cluster.is_serving)
        cache_clear(&v->cache);
    v->cluster = *facts;
    problems_judge_cluster(&v->cluster_problems, facts, now_ms);
}

/* --- Queues --- */

static struct trend_reading
reading_of(const struct queue *q, uint64_t now_ms)
{
    struct trend_reading r = {
        now_ms, {[FLOW_IN] = q->totals.received, [FLOW_OUT] = q->totals.acked}};
    for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        r.totals[FLOW_DEAD] += q->totals.dead_for[reason];
    return r;
}

/* In the first round the totals may be of an earlier term. A queue that shows up later has
 * been made since the round before. Deaths under other leaders are known by their notices. */
static struct surveyed_queue *
add_queue(struct survey *v, const struct queue *q, uint64_t now_ms)
{
    struct surveyed_queue *sq = mem_calloc(1, sizeof *sq);
    struct trend_reading first = v->at_ms == 0
                                     ? reading_of(q, now_ms)
                                     : (struct trend_reading){.at_ms = v->at_ms};
    sq->number = q->number;
    sq->facts.delivered_ms = sq->facts.caught_up_ms = now_ms;
    sq->facts.died_ms = q->noticed.dead_since > 0 ? now_ms : q->noticed.dead_ms;
    trend_init(&sq->trend, &first);
    tree_insert(&v->queues, &sq->in_survey);
    return sq;
}

static void
note_holder(struct queue_facts *f, const struct session *x, uint64_t now_ms)
{
    uint64_t since_ms = x == NULL ? 0 : facts_held_since_ms(x);
    if (since_ms == 0 || facts_age_ms(since_ms, now_ms) <= f->slowest_age_ms)
        return;
    f->slowest_age_ms = now_ms - since_ms;
    f->slowest_session = x->number;
}

static int
session_by_number_cb(const void *key, const struct tree_node *node)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b = CONTAINER_OF(node, struct session, in_line)->number;
    return (a > b) - (a < b);
}

/* The slowest one so far, and so many others in turn. */
static void
find_slowest(struct surveyed_queue *sq,
             const struct queue *q,
             uint32_t most,
             uint64_t now_ms)
{
    sq->facts.slowest_age_ms = 0;
    if (q->counts.held == 0)
        return;
    note_holder(&sq->facts, queue_session_by_number(q, sq->facts.slowest_session),
                now_ms);
    const struct tree_node *node =
        tree_lower(&q->line, &sq->last_session, true, session_by_number_cb);
    for (; node != NULL && most > 0; node = tree_next(node), most--) {
        const struct session *x = CONTAINER_OF(node, struct session, in_line);
        note_holder(&sq->facts, x, now_ms);
        sq->last_session = x->number;
    }
    if (node == NULL)
        sq->last_session = 0;
}

static void
note_changes(struct surveyed_queue *sq, const struct queue *q, uint64_t now_ms)
{
    struct queue_facts *f = &sq->facts;
    struct trend_reading reading = reading_of(q, now_ms);
    if (reading.totals[FLOW_DEAD] != sq->trend.last.totals[FLOW_DEAD])
        f->died_ms = now_ms;
    trend_add(&sq->trend, &reading);
    if (q->totals.delivered != sq->delivered)
        f->delivered_ms = now_ms;
    sq->delivered = q->totals.delivered;
    if (f->lag == 0)
        f->caught_up_ms = now_ms;
    if (now_ms >= sq->mark_ms + MINUTE_MS) {
        f->earlier_ms = sq->mark_ms != 0 ? sq->mark_ms : now_ms;
        f->earlier_waiting = sq->mark_ms != 0 ? sq->mark_waiting : f->waiting;
        sq->mark_ms = now_ms;
        sq->mark_waiting = f->waiting;
    }
}

void
survey_queues(struct survey *v,
              const struct state *s,
              const struct broker *b,
              uint64_t now_ms)
{
    struct surveyed_queue *sq = surveyed(tree_first(&v->queues));
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        sq = drop_below(v, sq, q->number);
        if (sq == NULL || sq->number != q->number)
            sq = add_queue(v, q, now_ms);
        facts_read_queue(&sq->facts, s, b, q, now_ms);
        if (broker_is_leading(b)) {
            note_changes(sq, q, now_ms);
            find_slowest(sq, q, 1 + ROUND_SESSIONS / s->queue_count, now_ms);
            problems_judge_queue(&sq->problems, &sq->facts, now_ms);
        }
        sq = surveyed(tree_next(&sq->in_survey));
    }
    drop_below(v, sq, UINT64_MAX);
    if (v->since_ms == 0)
        v->since_ms = now_ms;
    v->at_ms = now_ms;
    cache_clear(&v->cache);
}

const struct surveyed_queue *
survey_find(const struct survey *v, const struct queue *q)
{
    return surveyed(tree_find(&v->queues, &q->number, by_number_cb));
}

const struct surveyed_queue *
survey_next(const struct survey *v, const struct surveyed_queue *after)
{
    return surveyed(after == NULL ? tree_first(&v->queues)
                                  : tree_next(&after->in_survey));
}

static void
count(const struct problems *p, uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (p->severity[kind] != SEVERITY_NONE)
            counts[kind][p->severity[kind]]++;
}

void
survey_count(const struct survey *v,
             uint32_t counts[PROBLEM_KIND_COUNT][SEVERITY_COUNT])
{
    const struct surveyed_queue *sq = NULL;
    count(&v->cluster_problems, counts);
    for (uint32_t i = 0; i < v->cluster.node_count; i++)
        count(&v->node_problems[i], counts);
    while ((sq = survey_next(v, sq)) != NULL)
        count(&sq->problems, counts);
}
