/* Maintains the model of the backlog segments (segments.h), and checks each page-out
 * when the leader decides it.
 *
 *   own-segment  A leader appends only to a segment that it created in the same leader
 *                epoch.
 *   sorted       The waiting messages of a segment are in their order of delivery. */
#include "tests/sim/segments.h"

#include "base/mem.h"
#include "queue/message/message_history.h"
#include "queue/trash/trash.h"
#include "tests/sim/backlog.h"
#include "tests/sim/checker/checker.h"

#include <inttypes.h>
#include <string.h>

void
segment_model_open(struct sim *s)
{
    s->segments = mem_calloc(1, sizeof *s->segments);
    map_init(&s->segments->ids);
    list_init(&s->segments->all);
    list_init(&s->segments->needed);
}

void
segment_model_close(struct sim *s)
{
    LIST_FOREACH_SAFE (node, &s->segments->all) {
        struct model_segment *g = CONTAINER_OF(node, struct model_segment, in_all);
        for (uint32_t i = 0; i < g->count; i++) {
            blob_put(g->messages[i].message.body);
            mem_free(g->messages[i].message.history);
        }
        mem_free(g->messages);
        bytes_fini(&g->bytes);
        bytes_fini(&g->adoptions);
        mem_free(g);
    }
    map_fini(&s->segments->ids);
    mem_free(s->segments);
}

static bool
has_id(const void *key, const struct map_node *node)
{
    return *(const uint64_t *)key == CONTAINER_OF(node, struct model_segment, in_ids)->id;
}

struct model_segment *
segment_model_find(const struct sim *s, uint64_t id)
{
    struct map_node *node = map_find(&s->segments->ids, map_hash_u64(id), &id, has_id);
    return node == NULL ? NULL : CONTAINER_OF(node, struct model_segment, in_ids);
}

/* --- Page-outs --- */

static struct model_segment *
add_segment(struct sim *s, const struct state *state, const struct queue *q, uint64_t id)
{
    struct model_segment *g = mem_calloc(1, sizeof *g);
    g->id = id;
    g->queue = g->owner = q->number;
    g->is_disposable = queue_is_disposable(q);
    g->epoch_floor_ms = state->epoch_floor_ms;
    map_insert(&s->segments->ids, &g->in_ids, map_hash_u64(id));
    list_push_back(&s->segments->all, &g->in_all);
    return g;
}

static struct message
copy_message(const struct message *m)
{
    struct message copy = *m;
    copy.body = blob_copy(blob_slice(m->body));
    copy.key = NULL;
    if (m->history != NULL) {
        size_t size = sizeof *m->history + m->history->count * sizeof m->history->events[0];
        copy.history = memcpy(mem_alloc(size), m->history, size);
        copy.history->text = NULL;
    }
    return copy;
}

/* The delay segments of an ordered queue are sorted like the segments of other queues. */
static bool
is_sorted(uint8_t kind, const struct message *last, const struct message *m)
{
    if (kind == BACKLOG_WAITING && last->fields.priority == m->fields.priority &&
        last->ready_ms != m->ready_ms)
        return last->ready_ms < m->ready_ms;
    return order_precedes(m->queue, last, m);
}

static void
add_message(struct sim *s, struct model_segment *g, uint8_t kind, const struct message *m)
{
    const struct message *last = g->count == 0 ? NULL : &g->messages[g->count - 1].message;
    if (last != NULL && m->state != MESSAGE_DEAD && !is_sorted(kind, last, m))
        sim_violation(s, "sorted: segment %" PRIu64 " is not in delivery order", g->id);
    uint32_t offset = (uint32_t)g->bytes.size;
    (void)stored_message_put(&g->bytes, m, g->id, offset, g->count);
    g->messages = mem_realloc(g->messages, (g->count + 1) * sizeof *g->messages);
    g->messages[g->count++] =
        (struct model_message){.message = copy_message(m),
                               .offset = offset,
                               .size_bytes = (uint32_t)g->bytes.size - offset};
}

WRAPPED(backlog_page_out);

struct backlog_segment *
__wrap_backlog_page_out(struct state *state, struct queue *q, struct record_page_out *page)
{
    struct sim *s = checker_world();
    struct model_segment *g = segment_model_find(s, page->segment);
    if (g == NULL)
        g = add_segment(s, state, q, page->segment);
    if (g->epoch_floor_ms != state->epoch_floor_ms || page->offset != g->bytes.size)
        sim_violation(
            s, "own-segment: a leader appends to segment %" PRIu64 " of an earlier leader epoch",
            g->id);
    sim_log_client(s, "%s pages %zu messages out to %" PRIu64 " at %u, kind %u%s", q->name,
                   page->ids.size / UUID_SIZE, g->id, page->offset, page->stream.kind,
                   page->stream.key_size > 0 ? ", keyed" : "");
    for (size_t at = 0; at < page->ids.size; at += UUID_SIZE) {
        struct uuid id;
        memcpy(id.b, page->ids.data + at, UUID_SIZE);
        const struct message *m = queue_message(q, &id);
        add_message(s, g, page->stream.kind, m);
        if (page->stream.key_size == 0)
            deep_check_shared(s, state, m);
    }
    return __real_backlog_page_out(state, q, page);
}

/* --- Iteration --- */

struct message_walk
walk_begin(const struct queue *q, enum walk_scope scope)
{
    const struct backlog_stream first = {.kind = scope == WALK_DEAD ? BACKLOG_DEAD : 0};
    return (struct message_walk){
        .queue = q,
        .live = (scope & WALK_LIVE) != 0 ? tree_first(&q->messages) : NULL,
        .dead = (scope & WALK_DEAD) != 0 ? tree_first(&q->dead) : NULL,
        .scope = scope,
        .segment = backlog_from_stream(q, &first, false),
    };
}

static const struct message *
next_in_segment(struct message_walk *walk)
{
    const struct backlog_segment *g = walk->segment;
    if (walk->model == NULL) {
        walk->model = segment_model_find(checker_world(), g->id);
        walk->number = g->front.number;
    }
    if (walk->model == NULL || walk->model->count < g->count)
        sim_violation(checker_world(),
                      "no-phantom: no leader has paged out all of segment %" PRIu64, g->id);
    while (walk->number < g->count && !backlog_has_message(g, walk->number))
        walk->number++;
    if (walk->number == g->count)
        return NULL;
    /* All nodes share the copy, so it must refer to the queue of the current node. */
    struct message *m = &walk->model->messages[walk->number++].message;
    m->queue = (struct queue *)walk->queue;
    return m;
}

const struct message *
walk_next(struct message_walk *walk)
{
    struct tree_node **resident = walk->live != NULL ? &walk->live : &walk->dead;
    if (*resident != NULL) {
        const struct message *m = CONTAINER_OF(*resident, struct message, in_ids);
        *resident = tree_next(*resident);
        return m;
    }
    /* The segments of dead letters sort last. */
    while (walk->segment != NULL &&
           (walk->scope != WALK_LIVE || walk->segment->stream.kind != BACKLOG_DEAD)) {
        const struct message *m = next_in_segment(walk);
        if (m != NULL)
            return m;
        walk_skip_segment(walk);
    }
    return NULL;
}

void
walk_skip_segment(struct message_walk *walk)
{
    if (walk->model != NULL)
        walk->segment = backlog_next_in_order(walk->segment);
    walk->model = NULL;
}

const struct message *
sim_find_message(const struct queue *q, const struct uuid *id)
{
    const struct message *m = q == NULL ? NULL : queue_message(q, id);
    if (q == NULL || m != NULL)
        return m;
    struct message_walk walk = walk_begin(q, WALK_ALL);
    walk.live = walk.dead = NULL;
    while ((m = walk_next(&walk)) != NULL && uuid_compare(&m->id, id) != 0)
        ;
    return m;
}
