/* Merges the trees of resident messages with a scan window of paged-out messages
 * (broker/backlog/scan_window.h), and pages in the messages that the caller selects. */
#include "broker/backlog/scan.h"

#include "broker/backlog/page_records.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "queue/topic/envelope.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define READY_MS_MAX (UINT64_MAX >> 8) /* The highest ready time that a position can hold. */

/* The sources that a scan merges. The resident ones come first. */
enum source { SOURCE_QUEUE, SOURCE_ALSO, SOURCE_WINDOW, SOURCES };

struct visit {
    struct broker *b;
    scan_visit_cb *visit_cb;
    void *ctx;
    scan_skip_cb *skip_cb;
    /* Pointers to the scan window entries that must be paged in. */
    struct bytes wanted;
    enum memory_need need;
    uint64_t wanted_bytes; /* The memory that those entries need. */
    /* If set, the scan ends before an entry that would not fit into memory. */
    bool checks_first;
    bool lacks_memory, has_chosen;
    const struct queue *source; /* See scan_range.source. */
    uint32_t skipped;
};

static struct stored_message
decode(const struct window_entry *entry)
{
    struct slice bytes = slice_of(entry->encoded, entry->size_bytes);
    struct stored_message stored;
    enum status status = stored_message_next(&bytes, entry->segment, &stored);
    assert(status == ST_OK && "a window contains only valid stored messages");
    (void)status;
    return stored;
}

/* Returns true if the message of this scan window entry is no longer in its segment. */
static bool
is_stale(const struct state *s, const struct tree_node *node)
{
    const struct window_entry *entry = CONTAINER_OF(node, struct window_entry, in_window);
    const struct queue *q = state_queue(s, entry->queue);
    const struct backlog_segment *g = q == NULL ? NULL : backlog_find(q, entry->segment);
    return g == NULL || !backlog_has_message(g, entry->number);
}

/* Calls the scan's callback with a temporary copy of the paged-out message in this scan
 * window entry. Skips a message that is no longer in its segment. */
static enum scan_action
visit_entry(struct visit *visit, const struct tree_node *node)
{
    const struct window_entry *entry = CONTAINER_OF(node, struct window_entry, in_window);
    struct state *s = visit->b->state;
    if (is_stale(s, node) ||
        (visit->skip_cb != NULL && entry->is_literal &&
         visit->skip_cb(visit->ctx, &entry->id, slice_of(entry->encoded, entry->size_bytes))))
        return SCAN_CONTINUE;
    struct queue *q = state_queue(s, entry->queue);
    struct stored_message stored = decode(entry);
    uint64_t bytes =
        message_max_cost_bytes(message_fields_blob_bytes(&stored.message.fields), true);
    bool fits = visit->wanted_bytes + bytes <=
                memory_available(visit->b, visit->need, stored.message.fields.account, q);
    if (visit->checks_first && !fits) {
        visit->lacks_memory = true;
        return SCAN_STOP;
    }
    struct message *copy = stored_message_load(s, q, &stored);
    enum scan_action action = visit->visit_cb(visit->ctx, copy);
    work_charge(visit->b, WORK_VISIT_STEPS + entry->size_bytes / (8 * WORK_STEP_BYTES));
    if (action != SCAN_KEEP)
        stored_message_unload(s, copy);
    if (action == SCAN_PAGE_IN) {
        bytes_put(&visit->wanted, &entry, sizeof(const struct window_entry *));
        visit->wanted_bytes += bytes;
        visit->lacks_memory = visit->lacks_memory || !fits;
    }
    return action;
}

/* --- Page-in --- */

static int
compare_positions_cb(const void *a, const void *b)
{
    const struct window_entry *x = *(const struct window_entry *const *)a;
    const struct window_entry *y = *(const struct window_entry *const *)b;
    if (x->queue != y->queue)
        return x->queue < y->queue ? -1 : 1;
    if (x->segment != y->segment)
        return x->segment < y->segment ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

/* Pages in messages from the start of `entries`, as long as they are in the same
 * segment and fit into one PAGE_IN record. Returns their number. */
static size_t
page_in_some(struct broker *b, const struct window_entry *const *entries, size_t count)
{
    const struct queue *q = state_queue(b->state, entries[0]->queue);
    const struct backlog_segment *g = backlog_find(q, entries[0]->segment);
    struct page_in_builder builder;
    size_t taken = 0;
    page_in_begin(&builder, g, UINT64_MAX); /* visit_entry() has admitted the messages. */
    for (; taken < count && entries[taken]->queue == q->number && entries[taken]->segment == g->id;
         taken++) {
        struct stored_message stored = decode(entries[taken]);
        if (!page_in_add(&builder, g, &stored, true))
            break;
    }
    assert(taken > 0);
    pager_page_in(b, leader_queue_use(q), &builder);
    return taken;
}

/* A page-in has no effect that a client can see, so its records need not be in the same
 * log entry as the current request's reply. They could be too large for that entry. */
static void
page_in_wanted(struct visit *visit)
{
    struct broker *b = visit->b;
    const struct window_entry **entries = (void *)visit->wanted.data;
    size_t count = visit->wanted.size / sizeof(const struct window_entry *);
    if (count == 0)
        return;
    assert(b->batches.pins == 0);
    struct current_request request = b->batches.current_request;
    b->batches.current_request = (struct current_request){.rpc = NULL};
    qsort(entries, count, sizeof(const struct window_entry *), compare_positions_cb);
    for (size_t done = 0; done < count;)
        done += page_in_some(b, entries + done, count - done);
    b->batches.current_request = request;
    bytes_fini(&visit->wanted);
}

/* --- Ranges --- */

/* A position has 1 byte of priority, 7 bytes of ready time and 8 bytes of order, all big-endian. */
struct uuid
scan_position(uint8_t priority, uint64_t ready_ms, uint64_t order)
{
    struct uuid position;
    put_u64(position.b,
            __builtin_bswap64((uint64_t)priority << 56 | min_u64(ready_ms, READY_MS_MAX)));
    put_u64(position.b + 8, __builtin_bswap64(order));
    return position;
}

bool
scan_step_id(struct uuid *id, bool is_backward)
{
    for (int i = UUID_SIZE - 1; i >= 0; i--)
        if (is_backward ? id->b[i]-- != 0 : ++id->b[i] != 0)
            return true;
    return false;
}

struct uuid
scan_copy_bound(const struct uuid *id, bool is_upper)
{
    struct uuid bound = *id;
    memset(bound.b + SUBSCRIPTION_MASK_AT, is_upper ? 0xff : 0, UUID_SIZE - SUBSCRIPTION_MASK_AT);
    return bound;
}

bool
scan_ids_match(const struct uuid *a, const struct uuid *b)
{
    const size_t kept_at = SUBSCRIPTION_MASK_AT + sizeof(uint32_t);
    return memcmp(a->b, b->b, SUBSCRIPTION_MASK_AT) == 0 &&
           memcmp(a->b + kept_at, b->b + kept_at, UUID_SIZE - kept_at) == 0;
}

struct scan_range
scan_range_of_all_dead(const struct state *s, const struct queue *q)
{
    const struct queue *dlq = queue_dead_target(s, q);
    return dlq != NULL ? (struct scan_range){.queue = dlq, .source = q}
                       : (struct scan_range){.queue = q, .is_dead = true};
}

struct scan_range
scan_range_of(const struct state *s, const struct queue *q, bool is_dead)
{
    is_dead = q->bin != NULL ? q->bin->is_dead : is_dead;
    return is_dead && queue_owns_dlq(q) ? scan_range_of_all_dead(s, q)
                                        : (struct scan_range){.queue = q, .is_dead = is_dead};
}

/* Converts a range into a selection. Returns false if the range is empty. */
static bool
select_range(const struct scan_range *range, struct scan_selection *s)
{
    *s = (struct scan_selection){.class = range->class,
                                 .queue = range->queue->number,
                                 .source = range->source != NULL ? range->source->number : 0,
                                 .has_live = !range->is_dead,
                                 .has_dead = range->is_dead,
                                 .is_backward = range->is_backward,
                                 .is_by_position = range->is_by_position};
    memset(&s->high, 0xff, sizeof s->high);
    struct uuid *near = s->is_backward ? &s->high : &s->low;
    if (range->last != NULL)
        *(s->is_backward ? &s->low : &s->high) = *range->last;
    if (range->after != NULL) {
        *near = *range->after;
        if (!scan_step_id(near, s->is_backward))
            return false;
    }
    return uuid_compare(&s->low, &s->high) <= 0;
}

static struct tree_node *
seek_resident(const struct tree *ids, const struct scan_selection *s)
{
    if (!s->is_backward)
        return message_ids_lower(ids, &s->low, false);
    struct tree_node *node = message_ids_lower(ids, &s->high, true);
    return node == NULL ? tree_last(ids) : tree_prev(node);
}

/* Returns the tree node of the first waiting message in memory whose scan_position() is
 * at least s->low, or NULL. */
static struct tree_node *
seek_waiting(const struct queue *q, const struct scan_selection *s)
{
    uint8_t priority = s->low.b[0];
    struct waiting_place place = {__builtin_bswap64(get_u64(s->low.b)) & READY_MS_MAX,
                                  __builtin_bswap64(get_u64(s->low.b + 8))};
    struct message *m = waiting_from(q, priority, place);
    if (m == NULL && priority < MESSAGE_PRIORITIES)
        m = waiting_first_of(q, priority + 1);
    return m == NULL ? NULL : &m->in_waiting;
}

static struct message *
resident_at(const struct tree_node *node, const struct scan_selection *s)
{
    return s->is_by_position ? CONTAINER_OF(node, struct message, in_waiting)
                             : CONTAINER_OF(node, struct message, in_ids);
}

/* Performs one step of a merge of three sources: the queue, the second queue
 * (`source`), and the messages that were read from disk (the scan window). Returns the
 * source whose next message comes first in the direction of the scan, and stores
 * that message's id in ret_id. Returns the sentinel SOURCES if no source has another
 * message in the selected range. */
static enum source
nearest_source(struct tree_node *const next[SOURCES],
               const struct scan_selection *s,
               struct uuid *ret_id)
{
    enum source nearest = SOURCES;
    *ret_id = s->is_backward ? s->low : s->high;
    for (enum source source = 0; source < SOURCES; source++) {
        if (next[source] == NULL)
            continue;
        struct uuid id = source == SOURCE_WINDOW
                             ? CONTAINER_OF(next[source], struct window_entry, in_window)->id
                             : scan_id_of(s, resident_at(next[source], s));
        int order = s->is_backward ? uuid_compare(ret_id, &id) : uuid_compare(&id, ret_id);
        if (order < 0 || (order == 0 && nearest == SOURCES)) {
            nearest = source;
            *ret_id = id;
        }
    }
    return nearest;
}

/* Returns true if the message at this node is in a dead-letter queue, and does not belong
 * to the queue whose dead letters are scanned. */
static bool
is_foreign(const struct visit *visit, enum source source, const struct tree_node *node)
{
    if (visit->source == NULL)
        return false;
    if (source != SOURCE_WINDOW)
        return !dead_letters_include(visit->source, CONTAINER_OF(node, struct message, in_ids));
    const struct window_entry *entry = CONTAINER_OF(node, struct window_entry, in_window);
    struct stored_message stored = decode(entry);
    stored.message.queue = state_queue(visit->b->state, entry->queue);
    return !dead_letters_include(visit->source, &stored.message);
}

/* Visits the selected messages of all sources. Returns false if the callback has ended
 * the scan. A scan that skips messages or may page them in also ends after LIMIT_BULK_MESSAGES.
 * A skipped message does not advance *seen, because the next message can have the same id. */
static bool
merge(struct visit *visit,
      struct tree_node *next[SOURCES],
      const struct scan_selection *s,
      struct uuid *seen)
{
    enum source source;
    struct uuid id;
    struct uuid previous = {{0}};
    for (uint32_t count = 0; (source = nearest_source(next, s, &id)) != SOURCES; count++) {
        struct tree_node *node = next[source];
        if ((visit->skipped > 0 || visit->checks_first) && count >= LIMIT_BULK_MESSAGES &&
            uuid_compare(&id, &previous) != 0) {
            *seen = previous;
            return false;
        }
        previous = id;
        next[source] = s->is_backward ? tree_prev(node) : tree_next(node);
        if (is_foreign(visit, source, node)) {
            visit->skipped++;
            work_charge(visit->b, WORK_VISIT_STEPS);
            continue;
        }
        enum scan_action action = source == SOURCE_WINDOW
                                      ? visit_entry(visit, node)
                                      : visit->visit_cb(visit->ctx, resident_at(node, s));
        visit->has_chosen |= action == SCAN_PAGE_IN;
        if (action == SCAN_STOP && visit->checks_first && uuid_compare(&id, seen) == 0)
            (void)scan_step_id(seen, !s->is_backward);
        if (action == SCAN_STOP || action == SCAN_KEEP)
            return false;
        /* A message that was paged out again also has a current entry, which may come next. */
        if (source != SOURCE_WINDOW || !is_stale(visit->b->state, node))
            *seen = id;
        work_charge(visit->b, WORK_VISIT_STEPS);
    }
    return true;
}

enum status
scan_range(struct broker *b,
           const struct scan_range *range,
           scan_visit_cb *visit_cb,
           void *ctx,
           struct scan_progress *ret_progress)
{
    const struct queue *q = range->queue;
    struct visit visit = {b,
                          visit_cb,
                          ctx,
                          .skip_cb = range->skip_cb,
                          .need = range->need,
                          .checks_first = range->may_page_in,
                          .source = range->source};
    struct window_view view = {.entries = NULL};
    struct scan_selection s;
    *ret_progress = (struct scan_progress){.is_end = true};
    if (range->after != NULL)
        ret_progress->seen = *range->after;
    if (!select_range(range, &s))
        return ST_OK;
    if (!range->is_resident_only &&
        (q->segments.count > 0 || (range->source != NULL && range->source->segments.count > 0))) {
        enum status status = scan_window_request(
            b, &s, (struct scan_narrowing){.min_ready_ms = range->min_ready_ms}, &view);
        if (status != ST_OK)
            return status;
    }
    struct tree_node *next[SOURCES] = {
        [SOURCE_QUEUE] = s.is_by_position
                             ? seek_waiting(q, &s)
                             : seek_resident(range->is_dead ? &q->dead : &q->messages, &s)};
    if (range->source != NULL)
        next[SOURCE_ALSO] = seek_resident(&range->source->dead, &s);
    if (view.entries != NULL)
        next[SOURCE_WINDOW] =
            scan_window_seek(view.entries, s.is_backward ? &s.high : &s.low, s.is_backward);
    if (view.is_partial)
        *(s.is_backward ? &s.low : &s.high) = view.horizon;
    struct uuid start = ret_progress->seen;
    bool is_complete = merge(&visit, next, &s, &ret_progress->seen);
    ret_progress->is_end = is_complete && !view.is_partial;
    ret_progress->skipped = visit.skipped;
    assert(range->may_page_in || visit.wanted.size == 0);
    if (visit.lacks_memory && !visit.has_chosen && uuid_compare(&start, &ret_progress->seen) == 0)
        return ST_NOMEM;
    if (is_complete && view.is_partial)
        ret_progress->seen = view.horizon;
    page_in_wanted(&visit);
    return ST_OK;
}

void
scan_read_ahead(struct broker *b, const struct scan_range *range)
{
    struct scan_selection s;
    const uint64_t bytes = range->queue->counts.segment_bytes;
    /* Other scans would wait until an oversized scan window is used, including the caller's own. */
    if (bytes > 0 && bytes <= WINDOW_BYTES && select_range(range, &s))
        scan_window_prepare(b, &s);
}

struct uuid
scan_max_id(const struct queue *q, bool is_dead)
{
    const struct tree_node *last = tree_last(is_dead ? &q->dead : &q->messages);
    struct uuid max = {{0}};
    if (last != NULL)
        max = CONTAINER_OF(last, struct message, in_ids)->id;
    SEGMENT_FOREACH (g, q)
        if ((g->stream.kind == BACKLOG_DEAD) == is_dead && uuid_compare(&g->max_id, &max) > 0)
            max = g->max_id;
    return max;
}

struct uuid
scan_last_id(const struct scan_range *range)
{
    struct uuid last = scan_max_id(range->queue, range->is_dead);
    struct uuid own = range->source != NULL ? scan_max_id(range->source, true) : last;
    return scan_copy_bound(uuid_compare(&own, &last) > 0 ? &own : &last, true);
}

/* --- Ids --- */

/* Visits the paged-out messages with the ids that s lists. */
static enum status
visit_ids(struct visit *visit, struct scan_selection *s)
{
    struct window_view view;
    s->low = s->high = s->ids[0];
    for (uint32_t i = 1; i < s->id_count; i++) {
        if (uuid_compare(&s->ids[i], &s->low) < 0)
            s->low = s->ids[i];
        if (uuid_compare(&s->ids[i], &s->high) > 0)
            s->high = s->ids[i];
    }
    if (s->class == SCAN_FOR_HANDLES) {
        s->low = scan_copy_bound(&s->low, false);
        s->high = scan_copy_bound(&s->high, true);
    }
    enum status status =
        scan_window_request(visit->b, s, (struct scan_narrowing){.min_ready_ms = 0}, &view);
    if (status != ST_OK || view.entries == NULL)
        return status;
    struct tree_node *next[SOURCES] = {[SOURCE_WINDOW] = tree_first(view.entries)};
    struct uuid seen;
    (void)merge(visit, next, s, &seen);
    if (visit->lacks_memory) {
        bytes_fini(&visit->wanted);
        return ST_NOMEM;
    }
    page_in_wanted(visit);
    return ST_OK;
}

enum status
scan_ids(struct broker *b, const struct scan_ids *ids, scan_visit_cb *visit_cb, void *ctx)
{
    struct visit visit = {b, visit_cb, ctx, .need = ids->need};
    struct scan_selection s = {
        .class = ids->class,
        .queue = ids->queue == NULL ? 0 : ids->queue->number,
        .requester = ids->requester == NULL ? 0 : ids->requester->number,
        .has_live = true,
        .has_dead = true,
        .id_count = ids->count,
    };
    assert(ids->count > 0 && ids->count <= SCAN_IDS_MAX);
    memcpy(s.ids, ids->ids, ids->count * sizeof s.ids[0]);
    return visit_ids(&visit, &s);
}

enum status
scan_locate(struct broker *b,
            const struct queue *q,
            const struct uuid *id,
            struct slice likely_key,
            uint64_t *ret_segment,
            uint32_t *ret_number)
{
    const struct scan_selection s = {.class = SCAN_FOR_TASK,
                                     .queue = q->number,
                                     .has_live = true,
                                     .low = *id,
                                     .high = *id,
                                     .id_count = 1,
                                     .ids = {*id}};
    struct window_view view;
    const struct scan_narrowing narrowing = {.needs_only_one = true, .likely_key = likely_key};
    enum status status = scan_window_request(b, &s, narrowing, &view);
    if (status != ST_OK)
        return status;
    struct tree_node *n = view.entries == NULL ? NULL : tree_first(view.entries);
    for (; n != NULL; n = tree_next(n)) {
        const struct window_entry *entry = CONTAINER_OF(n, struct window_entry, in_window);
        if (!is_stale(b->state, n)) {
            *ret_segment = entry->segment;
            *ret_number = entry->number;
            return ST_OK;
        }
    }
    return ST_NOTFOUND;
}

static struct message *
find_resident(const struct queue *q, const struct uuid *id, unsigned flags)
{
    struct message *m = queue_message(q, id);
    return m != NULL && (flags & (m->state == MESSAGE_DEAD ? FIND_DEAD : FIND_LIVE)) != 0 ? m
                                                                                          : NULL;
}

static enum scan_action
page_in_cb(void *ctx, struct message *m)
{
    (void)ctx;
    (void)m;
    return SCAN_PAGE_IN;
}

static enum scan_action
keep_cb(void *ctx, struct message *m)
{
    *(struct message **)ctx = m;
    return SCAN_KEEP;
}

/* Pages in the selected message if the flags ask for that, and otherwise stores a copy of it. */
static enum status
find_paged(struct broker *b,
           struct scan_selection *s,
           const struct queue *source,
           unsigned flags,
           struct message **ret_copy)
{
    struct visit visit = {b, (flags & FIND_PAGE_IN) != 0 ? page_in_cb : keep_cb, ret_copy,
                          .need = (flags & FIND_TO_DELETE) != 0 ? MEMORY_DELETE : MEMORY_STORE,
                          .source = source};
    return visit_ids(&visit, s);
}

enum status
scan_page_in_at(struct broker *b,
                const struct queue *q,
                const struct uuid *id,
                uint64_t segment,
                uint32_t number)
{
    struct scan_selection s = {.queue = q->number,
                               .has_live = true,
                               .id_count = 1,
                               .ids = {*id},
                               .number = number,
                               .segment = segment};
    return find_paged(b, &s, NULL, FIND_PAGE_IN, NULL);
}

/* Works like scan_find(), but searches no dead-letter queue. */
static enum status
find_owned(struct broker *b,
           const struct queue *q,
           const struct uuid *id,
           unsigned flags,
           struct message **ret_message)
{
    struct message *m = find_resident(q, id, flags);
    if (m == NULL) {
        struct scan_selection s = {.queue = q->number,
                                   .has_live = (flags & FIND_LIVE) != 0,
                                   .has_dead = (flags & FIND_DEAD) != 0,
                                   .id_count = 1,
                                   .ids = {*id}};
        enum status status = find_paged(b, &s, NULL, flags, &m);
        if (status != ST_OK)
            return status;
        if ((flags & FIND_PAGE_IN) != 0)
            m = find_resident(q, id, flags);
    }
    *ret_message = m;
    return m != NULL ? ST_OK : ST_NOTFOUND;
}

/* Returns the resident dead letter of q in its dead-letter queue that has this id, or had it
 * before a page-in. Returns NULL if there is none. */
static struct message *
find_resident_copy(const struct queue *q, const struct queue *dlq, const struct uuid *id)
{
    struct message *m = queue_message(dlq, id);
    if (m != NULL && dead_letters_include(q, m))
        return m;
    const struct uuid low = scan_copy_bound(id, false);
    /* bound: the copies of one topic message */
    for (struct tree_node *n = message_ids_lower(&dlq->messages, &low, false); n != NULL;
         n = tree_next(n)) {
        m = CONTAINER_OF(n, struct message, in_ids);
        if (memcmp(m->id.b, id->b, SUBSCRIPTION_MASK_AT) != 0)
            break;
        if (m->fields.envelope_size > 0 && dead_letters_include(q, m) && scan_ids_match(&m->id, id))
            return m;
    }
    return NULL;
}

enum status
scan_find(struct broker *b,
          const struct queue *q,
          const struct uuid *id,
          unsigned flags,
          struct message **ret_message)
{
    const struct queue *dlq = queue_dead_target(b->state, q);
    const unsigned dlq_flag = queue_owns_dlq(q) ? FIND_DEAD : FIND_SHARED;
    enum status status =
        find_owned(b, q, id, flags | (q->bin != NULL ? FIND_DEAD : 0), ret_message);
    if (status != ST_NOTFOUND || (flags & dlq_flag) == 0 || dlq == NULL)
        return status;
    *ret_message = find_resident_copy(q, dlq, id);
    if (*ret_message != NULL)
        return ST_OK;
    struct scan_selection s = {.queue = dlq->number, .has_live = true, .id_count = 1, .ids = {*id}};
    status = find_paged(b, &s, q, flags, ret_message);
    if (status != ST_OK)
        return status;
    if ((flags & FIND_PAGE_IN) != 0)
        *ret_message = find_resident_copy(q, dlq, id);
    return *ret_message != NULL ? ST_OK : ST_NOTFOUND;
}

bool
scan_is_resident(const struct message *m)
{
    return queue_message(m->queue, &m->id) == m;
}

void
scan_release(struct broker *b, struct message *m)
{
    if (m != NULL && !scan_is_resident(m))
        stored_message_unload(b->state, m);
}

enum failure
scan_failure(enum status status)
{
    if (status == ST_OK)
        return FAILURE_NONE;
    if (status == ST_NOTFOUND)
        return FAILURE_NO_MESSAGE;
    if (status == ST_NOMEM)
        return FAILURE_NO_MEMORY;
    return status == ST_IO ? FAILURE_BACKLOG_READ : FAILURE_BACKLOG_SEARCH;
}
