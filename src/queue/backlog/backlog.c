/* Maintains the indexes of the backlog manifest (the list of a queue's segment files),
 * and decides whether a paged-out message must be delivered before a message in memory
 * (the dispatch rule in queue/backlog/backlog.h).
 *
 * Each manifest entry is in two trees of its queue. q->segments is ordered by id.
 * q->streams is ordered by stream (the group of messages that may share a segment), and
 * then by the segment's first remaining message. The dispatch rule therefore has to
 * compare a message only with the first segment of a stream. */
#include "queue/backlog/backlog.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/backlog/key_plan.h"
#include "queue/key_table.h"
#include "queue/message/keys.h"
#include "queue/message/waiting.h"
#include "queue/tenant/tenant.h"
#include "queue/trash/trash.h"

#include <string.h>

/* A search key for q->streams, which avoids copying the message key. */
struct stream_key {
    uint8_t kind;
    uint8_t priority;
    struct slice key;
};

static struct backlog_segment *
stream_segment_of(const struct tree_node *in_streams)
{
    return in_streams == NULL ? NULL : CONTAINER_OF(in_streams, struct backlog_segment, in_streams);
}

static int
compare_with_id(const void *id, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)id, backlog_segment_at(node)->id);
}

static int
compare_ids(const struct tree_node *a, const struct tree_node *b)
{
    return compare_with_id(&backlog_segment_at(a)->id, b);
}

static struct stream_key
stream_key_of(const struct backlog_stream *stream)
{
    return (struct stream_key){stream->kind, stream->priority, backlog_stream_key(stream)};
}

static int
compare_with_stream(const void *wanted, const struct tree_node *node)
{
    const struct stream_key *a = wanted;
    const struct backlog_stream *b = &stream_segment_of(node)->stream;
    int c = compare_u64(a->kind, b->kind);
    if (c == 0)
        c = slice_compare(a->key, backlog_stream_key(b));
    return c != 0 ? c : compare_u64(a->priority, b->priority);
}

static int
compare_fronts(const struct tree_node *x, const struct tree_node *y)
{
    const struct backlog_segment *a = stream_segment_of(x);
    const struct backlog_segment *b = stream_segment_of(y);
    struct stream_key key = stream_key_of(&a->stream);
    int c = compare_with_stream(&key, y);
    if (c == 0 && key.kind == BACKLOG_WAITING)
        c = compare_u64(a->front.ready_ms, b->front.ready_ms);
    if (c == 0)
        c = key.kind == BACKLOG_DEAD ? uuid_compare(&a->min_id, &b->min_id)
                                     : compare_u64(a->front.order, b->front.order);
    return c != 0 ? c : compare_u64(a->id, b->id);
}

/* --- Changes --- */

void
backlog_init(struct queue *q)
{
    tree_init(&q->segments, compare_ids);
    tree_init(&q->streams, compare_fronts);
    tree_init(&q->stats_segments, compare_ids);
}

void
backlog_fini(struct queue *q)
{
    struct backlog_segment *g;
    key_plan_fini(q);
    while ((g = backlog_file_after(q, 0)) != NULL) {
        tree_remove(backlog_is_stats(g) ? &q->stats_segments : &q->segments, &g->in_segments);
        if (!backlog_is_stats(g))
            charges_apply(q->accounts, g->charges, ACCOUNT_BACKLOG, UINT64_MAX);
        account_add(q->accounts, q->tenant->account, ACCOUNT_SEGMENTS, -backlog_cost_bytes(g));
        backlog_segment_put(g);
    }
}

void
backlog_segment_put(struct backlog_segment *g)
{
    if (g == NULL || --g->refs > 0)
        return;
    mem_free(g->charges);
    blob_put(g->key_table);
    mem_free(g);
}

void
backlog_count(struct queue_counts *counts, const struct backlog_segment *g, uint64_t sign)
{
    uint64_t dead = g->stream.kind == BACKLOG_DEAD ? g->left.messages : 0;
    counts->messages += sign * g->left.messages;
    counts->durable += sign * g->left.messages;
    counts->paged += sign * g->left.messages;
    counts->with_ttl += sign * g->left.with_ttl;
    counts->waiting_bytes += sign * g->left.waiting_bytes;
    counts->dead += sign * dead;
    counts->paged_dead += sign * dead;
    for (int reason = 0; reason < DEAD_REASONS; reason++)
        counts->dead_for[reason] += sign * g->left.dead_for[reason];
    counts->memory_bytes += sign * g->left.memory_bytes;
    counts->paged_bytes += sign * g->left.memory_bytes;
    counts->segment_bytes += sign * g->size_bytes;
}

/* Works like backlog_count() for a statistics segment. Its file counts towards no quota. */
static void
count_stats(struct state *s, struct queue *q, const struct backlog_segment *g, uint64_t sign)
{
    s->stats_segments += sign;
    s->stats_bytes += sign * g->size_bytes;
    q->stats_bytes += sign * g->size_bytes;
}

/* Works like backlog_count() for the counters that only a bin has. g may be NULL. */
static void
count_in_bin(struct state *s, struct bin *bin, const struct backlog_segment *g, uint64_t sign)
{
    if (g == NULL)
        return;
    s->trash.segments += sign;
    s->trash.file_bytes += sign * g->size_bytes;
    bin->adopted_bytes += g->origin != 0 ? sign * g->left.memory_bytes : 0;
}

void
backlog_swap(struct state *s,
             struct queue *q,
             struct backlog_segment *old,
             struct backlog_segment *now)
{
    if (old != NULL && backlog_is_stats(old)) {
        tree_remove(&q->stats_segments, &old->in_segments);
        count_stats(s, q, old, UINT64_MAX);
    } else if (old != NULL) {
        tree_remove(&q->segments, &old->in_segments);
        tree_remove(&q->streams, &old->in_streams);
        backlog_count(&q->counts, old, UINT64_MAX);
        s->backlog_segments--;
        s->backlog_bytes -= old->size_bytes;
        charges_apply(&s->accounts, old->charges, ACCOUNT_BACKLOG, UINT64_MAX);
    }
    if (now != NULL && backlog_is_stats(now)) {
        tree_insert(&q->stats_segments, &now->in_segments);
        count_stats(s, q, now, 1);
    } else if (now != NULL) {
        tree_insert(&q->segments, &now->in_segments);
        tree_insert(&q->streams, &now->in_streams);
        backlog_count(&q->counts, now, 1);
        s->backlog_segments++;

        s->backlog_bytes += now->size_bytes;
        charges_apply(&s->accounts, now->charges, ACCOUNT_BACKLOG, 1);
    }
    account_add(&s->accounts, q->tenant->account, ACCOUNT_SEGMENTS,
                backlog_cost_bytes(now) - backlog_cost_bytes(old));
    if (q->bin != NULL) {
        count_in_bin(s, q->bin, old, UINT64_MAX);
        count_in_bin(s, q->bin, now, 1);
        return;
    }
    if (now != NULL && !backlog_is_stats(now))
        subset_add(q, SUBSET_BACKLOGS);
    const struct backlog_segment *changed = now != NULL ? now : old;
    if (changed != NULL && changed->stream.key_size > 0) {
        key_plan_swap(q, old, now);
        keys_segment_changed(q, backlog_stream_key(&changed->stream));
    }
    if (now == NULL && backlog_key_table_bytes(old) > 0)
        keys_delay_segment_removed(q, old->id);
}

/* --- Lookups --- */

struct backlog_segment *
backlog_find(const struct queue *q, uint64_t id)
{
    struct tree_node *node = tree_find(&q->segments, &id, compare_with_id);
    return backlog_segment_at(node != NULL ? node
                                           : tree_find(&q->stats_segments, &id, compare_with_id));
}

struct backlog_segment *
backlog_find_file(const struct state *s, uint64_t queue, uint64_t id)
{
    const struct queue *q = state_queue(s, queue);
    struct backlog_segment *g = q == NULL ? NULL : backlog_find(q, id);
    if (g != NULL && g->origin == 0)
        return g;
    BIN_FOREACH (bin, s)
        if (bin->bin->source == queue && (g = backlog_find(bin, id)) != NULL && g->origin != 0)
            return g;
    return NULL;
}

struct backlog_segment *
backlog_after(const struct queue *q, uint64_t after)
{
    return backlog_segment_at(tree_lower(&q->segments, &after, true, compare_with_id));
}

struct backlog_segment *
backlog_stats_after(const struct queue *q, uint64_t after)
{
    return backlog_segment_at(tree_lower(&q->stats_segments, &after, true, compare_with_id));
}

struct backlog_segment *
backlog_stats_last(const struct queue *q)
{
    return backlog_segment_at(tree_last(&q->stats_segments));
}

struct backlog_segment *
backlog_file_after(const struct queue *q, uint64_t after)
{
    struct backlog_segment *g = backlog_after(q, after);
    struct backlog_segment *stats = backlog_stats_after(q, after);
    return g == NULL || (stats != NULL && stats->id < g->id) ? stats : g;
}

struct backlog_segment *
backlog_from_stream(const struct queue *q, const struct backlog_stream *stream, bool strictly)
{
    struct stream_key key = stream_key_of(stream);
    return stream_segment_of(tree_lower(&q->streams, &key, strictly, compare_with_stream));
}

struct backlog_segment *
backlog_next_in_order(const struct backlog_segment *g)
{
    return stream_segment_of(tree_next(&g->in_streams));
}

/* Returns the segment at a node of q->streams, or NULL unless it belongs to `stream`. */
static struct backlog_segment *
segment_in_stream(const struct tree_node *node, const struct backlog_stream *stream)
{
    struct backlog_segment *g = stream_segment_of(node);
    return g != NULL && backlog_is_same_stream(&g->stream, stream) ? g : NULL;
}

struct backlog_segment *
backlog_previous_in_stream(const struct backlog_segment *g)
{
    return segment_in_stream(tree_prev(&g->in_streams), &g->stream);
}

struct message_in_stream {
    struct stream_key stream;
    const struct message *message;
};

static int
compare_with_message(const void *wanted, const struct tree_node *node)
{
    const struct message_in_stream *key = wanted;
    int c = compare_with_stream(&key->stream, node);
    if (c != 0)
        return c;
    return backlog_precedes(stream_segment_of(node), key->message) ? 1 : -1;
}

struct backlog_segment *
backlog_last_before(const struct queue *q,
                    const struct backlog_stream *stream,
                    const struct message *m)
{
    struct message_in_stream key = {stream_key_of(stream), m};
    const struct tree_node *next = tree_lower(&q->streams, &key, false, compare_with_message);
    return segment_in_stream(next == NULL ? tree_last(&q->streams) : tree_prev(next), stream);
}

bool
backlog_is_same_stream(const struct backlog_stream *a, const struct backlog_stream *b)
{
    return a->kind == b->kind && a->priority == b->priority &&
           slice_equal(backlog_stream_key(a), backlog_stream_key(b));
}

bool
backlog_is_delay_stream(const struct queue *q, const struct backlog_stream *stream)
{
    return keys_keep_order(q) && stream->kind == BACKLOG_WAITING && stream->key_size == 0;
}

uint64_t
backlog_cost_bytes(const struct backlog_segment *g)
{
    return g == NULL ? 0 : SEGMENT_COST_BYTES + backlog_key_table_bytes(g);
}

static enum backlog_kind
waiting_kind(const struct queue *q)
{
    return keys_keep_order(q) ? BACKLOG_ORDERED : BACKLOG_WAITING;
}

struct backlog_stream
backlog_stream_of(const struct message *m, bool is_keyed)
{
    struct backlog_stream stream = {.kind = BACKLOG_DEAD};
    if (m->state == MESSAGE_DEAD)
        return stream;
    stream.kind = (uint8_t)waiting_kind(m->queue);
    stream.priority = stream.kind == BACKLOG_WAITING ? m->fields.priority : 0;
    if (is_keyed && keys_are_used(m->queue)) {
        stream.key_size = m->fields.key_size;
        memcpy(stream.key, message_key(m).data, stream.key_size);
    }
    return stream;
}

bool
backlog_stream_fits(const struct queue *q, const struct backlog_stream *stream)
{
    if (q->topic != NULL)
        return false;
    if (q->bin != NULL) /* It adopts the streams of every key-mode. */
        return stream->kind != BACKLOG_STATS && (stream->kind == BACKLOG_DEAD) == q->bin->is_dead;
    return stream->kind == BACKLOG_DEAD || backlog_is_delay_stream(q, stream) ||
           (stream->kind == waiting_kind(q) && (stream->key_size == 0 || keys_are_used(q)));
}

bool
backlog_has_message(const struct backlog_segment *g, uint32_t number)
{
    if (number < g->front.number || number >= g->count)
        return false;
    return number / 8 >= g->gone_bytes || (g->gone[number / 8] >> number % 8 & 1) == 0;
}

bool
backlog_may_have_id(const struct backlog_segment *g, const struct uuid *id)
{
    return uuid_compare(id, &g->min_id) >= 0 && uuid_compare(id, &g->max_id) <= 0;
}

/* Estimates how many of a segment's remaining messages are still delayed at now_ms. The
 * manifest has the ready times of only a few messages (g->samples), so this function
 * interpolates linearly between the two that are on either side of now_ms. */
static uint64_t
estimate_delayed(const struct backlog_segment *g, uint64_t now_ms)
{
    if (g->last_ready_ms <= now_ms)
        return 0;
    if (g->front.ready_ms > now_ms)
        return g->left.messages;
    struct backlog_sample due = {g->front.number, g->front.ready_ms};
    struct backlog_sample delayed = {g->count - 1, g->last_ready_ms};
    for (uint8_t i = 0; i < g->sample_count; i++) {
        if (g->samples[i].number < g->front.number)
            continue;
        if (g->samples[i].ready_ms > now_ms) {
            delayed = g->samples[i];
            break;
        }
        due = g->samples[i];
    }
    double fraction = (double)(now_ms - due.ready_ms) / (double)(delayed.ready_ms - due.ready_ms);
    uint32_t between = delayed.number - due.number;
    /* `between` can be 0. front.ready_ms is only a lower bound (see struct
     * backlog_front), so the first remaining message can be both the `due` sample and
     * the `delayed` sample. */
    uint32_t first_delayed =
        between == 0 ? delayed.number : due.number + 1 + (uint32_t)(fraction * between);
    return (uint64_t)(g->count - first_delayed) * g->left.messages / (g->count - g->front.number);
}

uint64_t
backlog_count_delayed(const struct queue *q, uint64_t now_ms)
{
    uint64_t delayed = 0;
    for (const struct backlog_segment *g = stream_segment_of(tree_first(&q->streams));
         g != NULL && g->stream.kind != BACKLOG_DEAD; g = backlog_next_in_order(g))
        delayed += estimate_delayed(g, now_ms);
    return delayed;
}

uint64_t
backlog_count_retrying(const struct queue *q, uint64_t now_ms)
{
    uint64_t retrying = 0;
    for (const struct backlog_segment *g = stream_segment_of(tree_first(&q->streams));
         g != NULL && g->stream.kind != BACKLOG_DEAD; g = backlog_next_in_order(g))
        retrying += estimate_delayed(g, now_ms) * g->left.delivered / g->left.messages;
    return retrying;
}

uint64_t
backlog_first_ready_ms(const struct queue *q)
{
    uint64_t first_ms = waiting_next_ms(q, 0);
    SEGMENT_FOREACH (g, q)
        if (g->stream.kind != BACKLOG_DEAD && g->front.ready_ms < first_ms)
            first_ms = g->front.ready_ms;
    return first_ms;
}

/* A message id begins with the time of acceptance, so the lowest id is the oldest. */
uint64_t
backlog_first_received_ms(const struct queue *q)
{
    const struct tree_node *first = tree_first(&q->messages);
    uint64_t first_ms = first == NULL
                            ? UINT64_MAX
                            : CONTAINER_OF(first, struct message, in_ids)->fields.received_ms;
    SEGMENT_FOREACH (g, q)
        if (g->stream.kind != BACKLOG_DEAD && uuid7_ms(&g->min_id) < first_ms)
            first_ms = uuid7_ms(&g->min_id);
    return first_ms;
}

bool
backlog_may_contain(const struct queue *q, const struct uuid *id)
{
    SEGMENT_FOREACH (g, q)
        if (g->stream.kind != BACKLOG_DEAD && backlog_may_have_id(g, id))
            return true;
    return false;
}

/* --- The dispatch rule --- */

static inline struct backlog_segment *
first_due(const struct queue *q, enum backlog_kind kind, struct slice key, uint64_t now_ms)
{
    struct stream_key wanted = {(uint8_t)kind, 0, key};
    /* The segments without a key are normally at the start of the tree, so that no search is
     * needed. */
    struct backlog_segment *g = stream_segment_of(tree_first(&q->streams));
    if (g != NULL && (key.size > 0 || g->stream.kind < kind))
        g = stream_segment_of(tree_lower(&q->streams, &wanted, false, compare_with_stream));
    /* The loop visits the first segment of each priority. */
    while (g != NULL && g->stream.kind == wanted.kind &&
           slice_equal(backlog_stream_key(&g->stream), key)) {
        if (g->stream.kind == BACKLOG_ORDERED || g->front.ready_ms <= now_ms)
            return g;
        g = backlog_from_stream(q, &g->stream, true);
    }
    return NULL;
}

struct backlog_segment *
backlog_first_due(const struct queue *q, struct slice key, uint64_t now_ms)
{
    return first_due(q, waiting_kind(q), key, now_ms);
}

struct backlog_segment *
backlog_first_due_delay(const struct queue *q, uint64_t now_ms)
{
    return keys_keep_order(q) ? first_due(q, BACKLOG_WAITING, slice_of(NULL, 0), now_ms) : NULL;
}

const struct backlog_segment *
backlog_delay_before(const struct queue *q, struct slice key, uint64_t order)
{
    const struct backlog_segment *g = stream_segment_of(tree_first(&q->streams));
    if (g == NULL || g->key_table == NULL || key.size == 0)
        return NULL;
    uint64_t hash = key_table_hash(key);
    for (; g != NULL && g->key_table != NULL; g = backlog_next_in_order(g))
        if (key_table_has_earlier(g, hash, order, q->work_steps))
            return g;
    return NULL;
}

bool
backlog_precedes(const struct backlog_segment *g, const struct message *m)
{
    if (g == NULL || g->stream.kind == BACKLOG_DEAD)
        return false;
    if (g->stream.kind == BACKLOG_WAITING && g->stream.priority != m->fields.priority)
        return g->stream.priority < m->fields.priority;
    if (g->stream.kind == BACKLOG_WAITING && g->front.ready_ms != m->ready_ms)
        return g->front.ready_ms < m->ready_ms;
    return g->front.order < m->order;
}
