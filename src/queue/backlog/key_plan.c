/* Implements the wait lists of key streams as heaps. KEY_WAIT_TIME is ordered by time. The other
 * lists are ordered by a common sequence number, so the stream that has waited longest is planned
 * first. A queue has the lists only while it has key segments. */
#include "queue/backlog/key_plan.h"

#include "base/mem.h"
#include "queue/message/keys.h"

struct key_plan {
    struct heap lists[KEY_WAITS];
    /* The streams with a lower sequence number are planned even if their list is not open. */
    uint64_t repeat_before[KEY_WAITS];
    uint64_t sequence;
    uint64_t count; /* The number of segments in all lists. */
};

static void
leave(struct key_plan *p, struct backlog_segment *g)
{
    p->count -= heap_is_linked(&g->in_plan);
    heap_remove(&p->lists[g->plan_wait], &g->in_plan);
}

static void
enter(struct key_plan *p, struct backlog_segment *g, enum key_wait wait, uint64_t at)
{
    leave(p, g);
    g->plan_wait = (uint8_t)wait;
    heap_insert(&p->lists[wait], &g->in_plan, at);
    p->count++;
}

void
key_plan_defer(const struct queue *q, struct backlog_segment *g, enum key_wait wait)
{
    enter(q->key_plan, g, wait, q->key_plan->sequence++);
}

void
key_plan_defer_until(const struct queue *q, struct backlog_segment *g, uint64_t at_ms)
{
    enter(q->key_plan, g, KEY_WAIT_TIME, at_ms);
}

/* A stream keeps its sequence number, so that frequent changes cannot postpone it forever. */
static void
mark_changed(const struct queue *q, struct backlog_segment *g)
{
    if (!heap_is_linked(&g->in_plan) || g->plan_wait != KEY_WAIT_NONE)
        key_plan_defer(q, g, KEY_WAIT_NONE);
}

void
key_plan_swap(struct queue *q, struct backlog_segment *old, struct backlog_segment *now)
{
    const struct backlog_stream *stream = now != NULL ? &now->stream : &old->stream;
    if (q->key_plan == NULL) {
        q->key_plan = mem_calloc(1, sizeof *q->key_plan);
        for (unsigned wait = 0; wait < KEY_WAITS; wait++)
            heap_init(&q->key_plan->lists[wait]);
    }
    struct key_plan *p = q->key_plan;
    struct backlog_segment *first = backlog_from_stream(q, stream, false);
    if (first != NULL && backlog_is_same_stream(&first->stream, stream)) {
        struct backlog_segment *second = backlog_next_in_order(first);
        if (second != NULL && backlog_is_same_stream(&second->stream, stream))
            leave(p, second);
        if (old != NULL && heap_is_linked(&old->in_plan))
            enter(p, first, old->plan_wait, old->in_plan.at);
        mark_changed(q, first);
    }
    if (old != NULL)
        leave(p, old);
    if (p->count == 0)
        key_plan_fini(q);
}

void
key_plan_touch(const struct queue *q, struct slice key)
{
    /* This is the normal case on a follower. */
    if (q->key_plan->lists[KEY_WAIT_NONE].count == q->key_plan->count || key.size == 0)
        return;
    for (struct backlog_segment *g = backlog_first_due(q, key, UINT64_MAX);
         g != NULL && slice_equal(backlog_stream_key(&g->stream), key);
         g = keys_keep_order(q) ? NULL : backlog_from_stream(q, &g->stream, true))
        mark_changed(q, g);
}

void
key_plan_repeat(const struct queue *q, enum key_wait wait)
{
    if (q->key_plan != NULL)
        q->key_plan->repeat_before[wait] = q->key_plan->sequence;
}

struct backlog_segment *
key_plan_next(const struct queue *q, unsigned open, uint64_t now_ms)
{
    const struct key_plan *p = q->key_plan;
    struct heap_node *next = NULL;
    for (unsigned wait = 0; p != NULL && wait < KEY_WAITS; wait++) {
        struct heap_node *node = heap_first(&p->lists[wait]);
        if (node == NULL)
            continue;
        if (wait == KEY_WAIT_TIME && node->at <= now_ms)
            return CONTAINER_OF(node, struct backlog_segment, in_plan);
        bool is_open = (open >> wait & 1) != 0 || node->at < p->repeat_before[wait];
        if (is_open && (next == NULL || node->at < next->at))
            next = node;
    }
    return next == NULL ? NULL : CONTAINER_OF(next, struct backlog_segment, in_plan);
}

void
key_plan_fini(struct queue *q)
{
    for (unsigned wait = 0; q->key_plan != NULL && wait < KEY_WAITS; wait++)
        heap_fini(&q->key_plan->lists[wait]);
    mem_free(q->key_plan);
    q->key_plan = NULL;
}

/* --- Check --- */

/* Returns true if a waiting resident message of g's stream is delivered before g. */
static bool
has_resident_front(const struct queue *q, const struct backlog_segment *g)
{
    const struct tree *members =
        keys_members(q, backlog_stream_key(&g->stream), g->stream.priority);
    const struct tree_node *n = members == NULL ? NULL : tree_first(members);
    while (n != NULL && keys_member_message(n)->state != MESSAGE_WAITING)
        n = tree_next(n);
    return n != NULL && !backlog_precedes(g, keys_member_message(n));
}

/* Returns true if a starved consumer could use g's front, but would not cause its page-in. */
static bool
is_forgotten(const struct queue *q, const struct backlog_segment *g)
{
    if (g->plan_wait == KEY_WAIT_TIME)
        return g->in_plan.at > g->front.ready_ms;
    if (g->plan_wait == KEY_WAIT_SEARCH)
        return !has_resident_front(q, g);
    if (g->plan_wait != KEY_WAIT_AMPLE || g->in_plan.at < q->key_plan->repeat_before[g->plan_wait])
        return false;
    uint64_t steps = *q->work_steps; /* A check must not use up the turn. */
    bool is_blocked =
        keys_is_blocked(q, backlog_stream_key(&g->stream), g->front.order, UINT64_MAX);
    *q->work_steps = steps;
    return !is_blocked && !has_resident_front(q, g);
}

const char *
key_plan_check(const struct queue *q)
{
    uint64_t count = 0;
    for (struct tree_node *n = tree_first(&q->streams); n != NULL; n = tree_next(n)) {
        const struct backlog_segment *g = CONTAINER_OF(n, struct backlog_segment, in_streams);
        bool is_first = g->stream.key_size > 0 && backlog_previous_in_stream(g) == NULL;
        if (heap_is_linked(&g->in_plan) != is_first)
            return "exactly the first segment of each key stream must be in a wait list";
        if (is_first && is_forgotten(q, g))
            return "a message key needs a page-in but is not planned";
        count += is_first;
    }
    return count == (q->key_plan == NULL ? 0 : q->key_plan->count)
               ? NULL
               : "the wait lists of key streams contain unknown segments";
}
