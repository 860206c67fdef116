/* Chooses the messages of a queue that are paged out next.
 *
 * Dead letters come first, then the messages of a large message key, and then the
 * largest shared stream. Sizes of keys and streams are estimated from a sample of the
 * waiting messages, so that publishing maintains no counters for them.
 *
 * Within a stream, the selection starts at the message that will be delivered last and
 * extends towards the front. It is written in ascending order. If enough messages sort
 * after the stream's last segment, only those are selected, so they continue that
 * segment. Otherwise earlier messages form a new segment. Ready and delayed messages
 * are never selected together. */
#include "broker/backlog/pager.h"

#include "broker/backlog/page_records.h"
#include "broker/backlog/resident_walk.h"
#include "broker/core/internal.h"
#include "broker/delivery/trim.h"

#include <stdlib.h>

#define SAMPLES         64
#define KEY_ATTEMPTS    8
/* The number of messages that one selection may visit. */
#define VISITS_MAX      (1u << 17)
/* A stream counts as deep if its segments hold more than the memory budget, or if it
 * has at least this many. A deep stream is paged out even while the node is below the
 * budget. */
#define DEEP_MAX        64
/* A blocked key is paged out at this fraction of key_bytes, which still exceeds a manifest
 * entry. */
#define BLOCKED_DIVISOR 32

struct selector {
    struct broker *b;
    struct leader_queue *lq;
    const struct queue *q;
    uint64_t now_ms;
    uint64_t wanted_bytes;
    uint64_t ready_until_ms; /* See pager_ready_until_ms(). */
    enum selection_scope scope;
    struct selection *selection;
};

/* The resident messages of one stream that are either ready or delayed. */
struct candidates {
    struct backlog_stream stream;
    bool is_delayed;           /* Always false for BACKLOG_ORDERED. */
    struct resident_walk walk; /* Starts at the last message and moves backwards. */
    /* The last of the messages that will be delivered next, or NULL. This message and
     * all messages before it stay resident. */
    const struct message *front_end;
    /* The first due segment if the memory is too full to page it in, and otherwise NULL. */
    const struct backlog_segment *refused;
};

void
selection_fini(struct selection *selection)
{
    bytes_fini(&selection->messages);
    selection->lq = NULL;
}

static uint64_t
min_selection_bytes(const struct selector *s, bool are_delayed)
{
    /* Delayed messages can rarely be appended, so small selections would each need a segment. */
    if (s->scope == SELECT_BLOCKED && are_delayed)
        return min_u64(s->b->pager.limits.append_bytes,
                       s->b->pager.limits.look_ahead_bytes / 16 + 1);
    if (s->scope == SELECT_BLOCKED)
        return s->b->pager.limits.key_bytes / BLOCKED_DIVISOR + 1;
    return s->scope == SELECT_DEEP ? s->b->pager.limits.append_bytes
                                   : max_u64(pager_min_bytes(s->b, s->q), 1);
}

static struct backlog_segment *
first_segment(const struct queue *q, const struct backlog_stream *stream)
{
    struct backlog_segment *g = backlog_from_stream(q, stream, false);
    return g != NULL && backlog_is_same_stream(&g->stream, stream) ? g : NULL;
}

/* Returns true if messages of this stream may be selected. For SELECT_DEEP,
 * the stream must be deep (see DEEP_MAX). */
static bool
is_allowed(const struct selector *s, const struct backlog_stream *stream)
{
    if (s->scope != SELECT_DEEP || s->q->bin != NULL)
        return true;
    const struct backlog_segment *g = first_segment(s->q, stream);
    uint64_t bytes = 0;
    for (unsigned i = 1; g != NULL && backlog_is_same_stream(&g->stream, stream); i++) {
        bytes += g->left.memory_bytes;
        if (bytes > s->b->pager.limits.budget_bytes || i == DEEP_MAX)
            return true;
        g = backlog_next_in_order(g);
    }
    return false;
}

/* --- Collecting messages --- */

static bool
is_pageable(const struct message *m)
{
    return backlog_can_page_out(m) && !m->is_damaged;
}

static bool
is_delayed(const struct selector *s, const struct message *m)
{
    return m->ready_ms > s->ready_until_ms;
}

static void
add_message(struct selector *s, const struct message *m)
{
    struct selected_message selected = {m->id, m->ready_ms, m->order};
    bytes_put(&s->selection->messages, &selected, sizeof selected);
}

static bool
sorts_after(const struct message *m, const struct message *other)
{
    if (m->fields.priority != other->fields.priority)
        return m->fields.priority > other->fields.priority;
    return m->ready_ms != other->ready_ms ? m->ready_ms > other->ready_ms : m->order > other->order;
}

static bool
is_in_front(const struct candidates *c, const struct message *m)
{
    if (c->front_end == NULL)
        return false;
    if (c->stream.kind == BACKLOG_ORDERED && c->stream.key_size > 0)
        return m->order <= c->front_end->order;
    return !sorts_after(m, c->front_end);
}

/* Returns true if m may be selected for page-out. While the queue has consumers, a message that
 * they need soon may be paged out only to a segment of its own message key, and not to a segment
 * that all keys share. A message that was read ahead stays even then while a selective consumer
 * searches a `fair` queue, because it would be read back at once. */
static bool
is_candidate(const struct selector *s, const struct candidates *c, const struct message *m)
{
    if (m->state != MESSAGE_WAITING || !is_pageable(m) || is_in_front(c, m) ||
        is_delayed(s, m) != c->is_delayed)
        return false;
    /* Trimming would read the head back at once to find out when it expires. */
    if (m->is_read_ahead && queue_has_ttl(s->q) &&
        (s->q->earlier_ttl_until_ms != 0 || pager_has_consumers(s->b, s->lq)) &&
        m == waiting_first_of(s->q, m->fields.priority))
        return false;
    if (c->stream.key_size > 0)
        return !m->is_read_ahead || s->lq->dispatch.ready_selective == 0 ||
               !keys_allow_overtaking(s->q);
    /* Look-ahead in an `ordered` queue also reads messages that wait for its delay-secs. */
    if (s->scope == SELECT_BLOCKED && keys_keep_order(s->q) &&
        m->ready_ms > s->now_ms + PAGER_LEAD_MS)
        return true;
    /* A message that waits behind a segment must not keep the memory that the segment needs. It is
     * not read again before a message has left that segment (page_in.c). */
    return !m->is_read_ahead || !pager_has_consumers(s->b, s->lq) ||
           backlog_precedes(c->refused, m);
}

/* Returns true if the backward walk must stop at m, because no candidate remains. */
static bool
is_before_candidates(const struct selector *s, const struct candidates *c, const struct message *m)
{
    if (m == NULL || c->stream.kind == BACKLOG_ORDERED)
        return m == NULL;
    return m->fields.priority != c->stream.priority || is_in_front(c, m) ||
           (c->is_delayed && !is_delayed(s, m));
}

/* Adds messages of c to the selection in reverse delivery order until their size
 * reaches max_bytes, and returns that size. If the segment `after` is not NULL, stops
 * at the first message that does not sort after it. */
static uint64_t
collect(struct selector *s,
        struct candidates *c,
        const struct backlog_segment *after,
        uint64_t max_bytes)
{
    uint64_t bytes = 0;
    for (unsigned visits = 0; bytes < max_bytes && visits < VISITS_MAX; visits++) {
        const struct message *m = resident_walk_message(&c->walk);
        if (is_before_candidates(s, c, m))
            break;
        if (is_candidate(s, c, m)) {
            if (after != NULL && !backlog_sorts_after(after, m))
                break;
            add_message(s, m);
            bytes += message_cost_bytes(m);
        }
        c->walk.node = tree_prev(c->walk.node);
    }
    return bytes;
}

static int
compare_orders(const void *x, const void *y)
{
    const struct selected_message *a = x;
    const struct selected_message *b = y;
    return (a->order > b->order) - (a->order < b->order);
}

/* Brings the collected messages into stream order. */
static void
sort_selection(struct selection *selection, const struct candidates *c)
{
    struct selected_message *all = (void *)selection->messages.data;
    size_t count = selection->messages.size / sizeof *all;
    for (size_t i = 0; i < count / 2; i++) {
        struct selected_message swapped = all[i];
        all[i] = all[count - 1 - i];
        all[count - 1 - i] = swapped;
    }
    /* The order of ids differs from the stream's order after a redrive or a move. */
    if (c->walk.index == WALK_IDS)
        qsort(all, count, sizeof *all, compare_orders);
}

/* Selects messages of c for page-out. Prefers the messages that sort after the end of
 * an existing segment, because they can be appended to it. If those total less than
 * append_bytes and the earlier messages total more, selects the earlier messages
 * instead. Returns false if the selection is too small to page out. */
static bool
select_candidates(struct selector *s, struct candidates *c)
{
    struct bytes *messages = &s->selection->messages;
    const struct message *last = resident_walk_message(&c->walk);
    const struct backlog_segment *g =
        last == NULL ? NULL : backlog_last_before(s->q, &c->stream, last);
    if (g != NULL && c->is_delayed && g->last_ready_ms <= s->now_ms)
        g = NULL;
    /* Collect up to twice the wanted size. The walk runs backwards, so stopping early
     * would leave a few resident messages between g and the appended messages. */
    uint64_t bytes = g == NULL ? 0 : collect(s, c, g, 2 * s->wanted_bytes);
    /* If too few messages can be appended to g, try earlier messages for a new segment.
     * For delayed messages, wait with this until the node is above its memory budget.
     * More delayed messages have accumulated by then, so fewer segments overlap. */
    if (bytes < s->b->pager.limits.append_bytes && !(c->is_delayed && s->scope == SELECT_DEEP)) {
        struct bytes tail = *messages;
        *messages = (struct bytes){0};
        uint64_t older_bytes = collect(s, c, NULL, s->wanted_bytes);
        if (older_bytes > bytes) {
            bytes = older_bytes;
            bytes_fini(&tail);
        } else {
            bytes_fini(messages);
            *messages = tail;
        }
    }
    if (bytes < min_selection_bytes(s, c->is_delayed)) {
        bytes_fini(messages);
        return false;
    }
    sort_selection(s->selection, c);
    s->selection->stream = c->stream;
    return true;
}

/* --- The front --- */

/* Returns true if m belongs to the front, which is the next messages to deliver and
 * stays resident. `bytes` is the size of the front before m. A key with consumers
 * keeps slightly more than window_bytes, the size of its read-ahead window, so that
 * page-in does not read the messages back at once. A shared stream has no window. */
static bool
front_takes(const struct selector *s,
            uint64_t bytes,
            const struct message *m,
            uint64_t window_bytes)
{
    if (window_bytes > 0 && pager_has_consumers(s->b, s->lq))
        return bytes < window_bytes + window_bytes / 8;
    return bytes + message_cost_bytes(m) <= pager_min_bytes(s->b, s->q);
}

/* Returns the last of the messages that the queue will deliver next, before g, or NULL. */
static const struct message *
queue_front_end(const struct selector *s, const struct backlog_segment *g)
{
    const struct message *end = NULL;
    const struct message *m;
    uint64_t bytes = 0;
    while ((m = waiting_due(s->q, end, s->now_ms)) != NULL && !backlog_precedes(g, m) &&
           front_takes(s, bytes, m, 0)) {
        bytes += message_cost_bytes(m);
        end = m;
    }
    return end;
}

/* Returns the last of the messages that a key stream will deliver next, or NULL. */
static const struct message *
key_front_end(const struct selector *s,
              const struct backlog_stream *stream,
              const struct tree *members)
{
    const struct backlog_segment *g = first_segment(s->q, stream);
    struct window window = pager_window_of(s->b, s->q, g == NULL ? 0 : g->leader.window_bytes);
    window.high_bytes =
        max_u64(window.high_bytes, page_in_key_min_bytes(s->b, s->lq, backlog_stream_key(stream)));
    const struct message *end = NULL;
    uint64_t bytes = 0;
    for (const struct tree_node *n = tree_first(members); n != NULL; n = tree_next(n)) {
        const struct message *m = keys_member_message(n);
        if (backlog_precedes(g, m) || !front_takes(s, bytes, m, window.high_bytes))
            break;
        bytes += m->state == MESSAGE_WAITING ? message_cost_bytes(m) : 0;
        end = m;
    }
    return end;
}

/* --- Choosing the stream --- */

static bool
select_dead_letters(struct selector *s)
{
    const struct backlog_stream stream = {.kind = BACKLOG_DEAD};
    if (s->q->dead.count == 0 || s->scope == SELECT_BLOCKED || s->scope == SELECT_KEY ||
        !is_allowed(s, &stream))
        return false;
    uint64_t bytes = 0;
    const struct tree_node *n = tree_first(&s->q->dead);
    for (unsigned visits = 0; n != NULL && bytes < s->wanted_bytes && visits < VISITS_MAX;
         visits++, n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (!is_pageable(m))
            continue;
        add_message(s, m);
        bytes += message_cost_bytes(m);
    }
    s->selection->stream = stream;
    if (bytes < min_selection_bytes(s, false))
        bytes_fini(&s->selection->messages);
    return bytes >= min_selection_bytes(s, false);
}

/* Returns one of SAMPLES waiting messages that are spread about evenly over the queue. The
 * bits of `index` choose the path from the root of the tree, which must not be empty. */
static const struct message *
sample_at(const struct selector *s, unsigned index)
{
    /* The lower levels of the path vary, so that repeated samples see different keys. */
    uint64_t path = (s->q->totals.paged_out + s->now_ms + index) * UINT64_C(0x9e3779b97f4a7c15);
    path = path >> 32 << 6 | index;
    const struct tree_node *node = s->q->waiting.root;
    for (const struct tree_node *child = node; child != NULL; path >>= 1) {
        node = child;
        child = (path & 1) != 0 ? node->right : node->left;
    }
    return CONTAINER_OF(node, struct message, in_waiting);
}

/* Finds the largest element of `sizes`, sets it to 0 and returns its index. Returns
 * `count` if all elements are 0. */
static unsigned
take_largest(uint64_t *sizes, unsigned count)
{
    unsigned largest = 0;
    for (unsigned i = 1; i < count; i++)
        if (sizes[i] > sizes[largest])
            largest = i;
    if (sizes[largest] == 0)
        return count;
    sizes[largest] = 0;
    return largest;
}

/* Returns true if m is among the members_of() its key. */
static bool
has_members(const struct message *m)
{
    return m->fields.key_size > 0 && m->key != NULL &&
           (!m->awaits_withdrawn || keys_keep_order(m->queue));
}

static const struct tree *
members_of(const struct message *m)
{
    return keys_members(m->queue, message_key(m), m->fields.priority);
}

/* Returns the resident size at which a key stream is paged out to key segments. Segments of
 * different keys are never merged, so small keys must not use up the node's segments. */
static uint64_t
min_key_bytes(const struct selector *s, const struct backlog_stream *stream)
{
    const struct pager_limits *limits = &s->b->pager.limits;
    if (s->scope == SELECT_BLOCKED && backlog_live_segments(s->b->state) < PAGER_SEGMENTS_MAX / 2)
        return 0;
    if (backlog_live_segments(s->b->state) >= PAGER_SEGMENTS_MAX / 8)
        return limits->segment_bytes / 4;
    return first_segment(s->q, stream) == NULL ? limits->key_bytes : 0;
}

/* Reduces the front of a blocked key to the message that blocks it, if that is resident. Returns
 * false if the key of these members is not blocked. */
static bool
shrink_front(const struct selector *s, const struct tree *members, struct candidates *c)
{
    const struct message *first = keys_member_message(tree_first(members));
    bool is_blocker = keys_keep_order(s->q) && first->ready_ms > s->now_ms;
    c->front_end = is_blocker ? first : NULL;
    return keys_is_blocked(s->q, message_key(first), first->order + 1, s->now_ms);
}

/* Selects from the key stream that contains m, if that stream is large enough. */
static bool
select_key_of(struct selector *s, const struct message *m)
{
    const struct tree *members = members_of(m);
    struct candidates c = {
        .stream = backlog_stream_of(m, true),
        .is_delayed = is_delayed(s, m),
        .walk = {WALK_KEY, tree_last(members)},
    };
    if (members->count * message_cost_bytes(m) < min_key_bytes(s, &c.stream))
        return false;
    if (!is_allowed(s, &c.stream))
        return false;
    if (s->scope != SELECT_BLOCKED)
        c.front_end = key_front_end(s, &c.stream, members);
    else if (!shrink_front(s, members, &c))
        return false;
    /* The key's delayed messages follow its ready ones. */
    for (unsigned visits = 0;
         visits < VISITS_MAX && !c.is_delayed && is_delayed(s, resident_walk_message(&c.walk));
         visits++)
        c.walk.node = tree_prev(c.walk.node);
    return select_candidates(s, &c);
}

static bool
select_large_key(struct selector *s, const struct message *const *samples)
{
    uint64_t sizes[SAMPLES] = {0};
    for (unsigned i = 0; i < SAMPLES; i++) {
        const struct message *m = samples[i];
        /* The delayed messages of an `ordered` queue go only to delay segments. */
        bool is_new = has_members(m) && !(keys_keep_order(s->q) && is_delayed(s, m));
        for (unsigned k = 0; k < i && is_new; k++)
            is_new = samples[k]->key != m->key ||
                     samples[k]->fields.priority != m->fields.priority ||
                     is_delayed(s, samples[k]) != is_delayed(s, m);
        if (is_new)
            sizes[i] = members_of(m)->count * message_cost_bytes(m);
    }
    for (unsigned attempt = 0; attempt < KEY_ATTEMPTS; attempt++) {
        unsigned i = take_largest(sizes, SAMPLES);
        if (i == SAMPLES)
            break;
        if (select_key_of(s, samples[i]))
            return true;
    }
    return false;
}

/* Returns true if ready messages that are paged out to a new shared segment would be
 * paged in again at once. That happens if a consumer is idle because all resident
 * messages have blocked keys, so that page-in searches the disk for other keys. */
static bool
would_read_back(const struct selector *s)
{
    return keys_are_active(s->q) && pager_may_look_ahead(s->b, s->q) &&
           backlog_first_due(s->q, slice_of(NULL, 0), s->now_ms) == NULL &&
           pager_is_starved(s->b, s->lq);
}

/* Selects from the shared stream whose ready or delayed messages end with `last`. */
static bool
select_shared(struct selector *s, const struct message *last)
{
    struct candidates c = {
        .stream = backlog_stream_of(last, false),
        .is_delayed = is_delayed(s, last),
        .walk = resident_walk_waiting(last),
    };
    if (c.is_delayed)
        c.stream =
            (struct backlog_stream){.kind = BACKLOG_WAITING, .priority = last->fields.priority};
    else if (s->scope == SELECT_BLOCKED || would_read_back(s))
        return false;
    if (!is_allowed(s, &c.stream))
        return false;
    if (c.stream.kind == BACKLOG_ORDERED)
        c.walk = (struct resident_walk){WALK_IDS, tree_last(&s->q->messages)};
    const struct backlog_segment *g = backlog_first_shared(s->q, s->now_ms);
    if (!c.is_delayed)
        c.front_end = queue_front_end(s, g);
    if (!c.is_delayed && g != NULL &&
        pager_available(s->b, g, MEMORY_DELIVER) < g->leader.refused_bytes)
        c.refused = g;
    return select_candidates(s, &c);
}

/* Returns the same number for all messages that select_shared() may select together. */
static unsigned
group_of(const struct selector *s, const struct message *m)
{
    if (keys_keep_order(s->q) && !is_delayed(s, m))
        return 0;
    return 2u * (m->fields.priority - 1u) + is_delayed(s, m);
}

/* Tries the ready and the delayed messages of each priority, the largest group first. */
static bool
select_largest_shared(struct selector *s, const struct message *const *samples)
{
    enum { GROUPS = 2 * MESSAGE_PRIORITIES };
    const struct message *lasts[GROUPS] = {NULL};
    uint64_t sizes[GROUPS] = {0};
    const struct message *m = waiting_last_until(s->q, MESSAGE_PRIORITIES, UINT64_MAX);
    while (m != NULL) { /* Each step moves to the previous group. */
        uint8_t priority = m->fields.priority;
        unsigned group = group_of(s, m);
        lasts[group] = m;
        sizes[group] = 1;
        m = is_delayed(s, m) ? waiting_last_until(s->q, priority, s->ready_until_ms)
                             : waiting_last_until(s->q, (uint8_t)(priority - 1), UINT64_MAX);
    }
    for (unsigned i = 0; i < SAMPLES; i++)
        sizes[group_of(s, samples[i])] += message_cost_bytes(samples[i]);
    unsigned group;
    while ((group = take_largest(sizes, GROUPS)) < GROUPS)
        if (select_shared(s, lasts[group]))
            return true;
    return false;
}

/* Selects a large key among the newest messages of a `fair` queue, if the key waits behind a shared
 * segment. A deep shared stream would otherwise take the key's whole backlog as it arrives, and no
 * later key could overtake it. */
static bool
select_arriving_key(const struct selector *s)
{
    if (!key_mode_is_fair(s->q->settings[SETTING_KEY_MODE]) || s->scope == SELECT_BLOCKED)
        return false;
    struct selector any_depth = *s;
    any_depth.scope = SELECT_ANY;
    const struct backlog_segment *shared = backlog_first_due(s->q, slice_of(NULL, 0), s->now_ms);
    const struct tree_node *n = tree_last(&s->q->waiting);
    for (unsigned i = 0; n != NULL && i < KEY_ATTEMPTS; i++, n = tree_prev(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_waiting);
        if (!has_members(m) || is_delayed(s, m))
            continue;
        const struct tree *members = members_of(m);
        struct candidates c = {.stream = backlog_stream_of(m, true),
                               .walk = {WALK_KEY, tree_last(members)}};
        uint64_t min_bytes = max_u64(min_key_bytes(s, &c.stream), s->b->pager.limits.key_bytes);
        if (members->count * message_cost_bytes(m) < min_bytes ||
            !backlog_precedes(shared, keys_member_message(tree_first(members))))
            continue;
        /* The key's read-ahead window would be read back at once. */
        if (pager_has_consumers(s->b, s->lq))
            c.front_end = key_front_end(s, &c.stream, members);
        if (select_candidates(&any_depth, &c))
            return true;
    }
    return false;
}

static bool
select_waiting(struct selector *s)
{
    const struct message *samples[SAMPLES];
    if (s->q->waiting.count == 0)
        return false;
    for (unsigned i = 0; i < SAMPLES; i++)
        samples[i] = sample_at(s, i);
    (void)keys_index_earlier(s->q);
    if ((keys_are_active(s->q) && select_large_key(s, samples)) || select_arriving_key(s))
        return true;
    /* In a shared segment, messages within delay-secs would hold back the starved consumer again.
     * Delay segments are the last resort for them, because their key tables need memory. */
    if (s->scope == SELECT_BLOCKED)
        s->ready_until_ms = s->now_ms;
    return s->scope != SELECT_KEY && select_largest_shared(s, samples);
}

bool
selection_make(struct broker *b,
               struct leader_queue *lq,
               uint64_t wanted_bytes,
               enum selection_scope scope,
               struct selection *ret_selection)
{
    struct selector s = {
        .b = b,
        .lq = lq,
        .q = lq->queue,
        .now_ms = b->clock.time_ms,
        .wanted_bytes = max_u64(wanted_bytes, b->pager.limits.append_bytes),
        .ready_until_ms = pager_ready_until_ms(b, lq->queue),
        .scope = scope,
        .selection = ret_selection,
    };
    *ret_selection = (struct selection){.lq = NULL};
    pager_note_consumers(b, lq);
    if (!select_dead_letters(&s) && !select_waiting(&s))
        return false;
    ret_selection->lq = lq;
    return true;
}
