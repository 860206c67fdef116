/* Decides when and from which queue to page out, and writes the PAGE_OUT records.
 *
 * The budget is the memory that resident messages may use. Nothing happens while the
 * node is below its budget and no queue has a large backlog on disk. Otherwise the
 * pager measures a bounded number of queues per iteration. It sorts them into size
 * classes, and it estimates how much resident memory cannot be paged out. The pager
 * then selects messages from a queue of the largest class (page_selection.c), and
 * writes them in records of at most 1 MiB.
 *
 * A queue whose backlog on disk exceeds the budget is paged out even below the budget.
 * Its new messages would be paged out anyway, and doing so early keeps snapshots
 * small. The same applies to every bin of the trash, and bins come first above the budget. */
#include "broker/backlog/pager.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/pager_status.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/gateways.h"

#define RECORD_BYTES       (1u << 20)
/* The number of queues that one call of scan_queues() measures. */
#define SCAN_QUEUES_MAX    512
#define SCAN_QUEUES_PER_MS 32
/* The cost of finding a segment for a record. */
#define RECORD_STEPS       (16 * WORK_DECISION_STEPS)
/* The number of segments that are examined to find one that accepts an append. */
#define CANDIDATES_MAX     8
/* An append copies the segment's key table, so a segment is full once its table has this size. */
#define KEY_TABLE_BYTES    (1u << 20)

/* --- Choosing the queue --- */

/* Estimates the size of the queue's resident messages that are durable and not in flight. */
static uint64_t
candidate_bytes(const struct queue *q)
{
    uint64_t bytes = queue_resident_bytes(q);
    uint64_t all = q->counts.messages - q->counts.paged;
    uint64_t count =
        excess_u64(q->waiting.count + q->dead.count, q->counts.messages - q->counts.durable);
    /* A rounded average would make the result jump above the floor of a long queue. */
    return count == 0 ? 0 : bytes / all * count + bytes % all * count / all;
}

/* Returns true if the queue has a deep backlog, and may have enough resident messages to append. */
static bool
is_deep(const struct pager *p, const struct leader_queue *lq)
{
    return (lq->queue->counts.paged_bytes > p->limits.budget_bytes || lq->queue->bin != NULL) &&
           queue_resident_bytes(lq->queue) >
               lq->pager.deep_floor_bytes + p->limits.append_bytes / 2;
}

/* Updates the queue's membership in pager.ranks and pager.deep, from which page-out
 * chooses the next queue. */
static void
rank_queue(struct broker *b, struct leader_queue *lq)
{
    struct pager *p = &b->pager;
    struct pager_queue *pq = &lq->pager;
    uint64_t bytes = candidate_bytes(lq->queue);
    pq->floor_bytes = b->clock.time_ms < pq->floor_until_ms ? min_u64(pq->floor_bytes, bytes) : 0;
    pq->deep_floor_bytes = min_u64(pq->deep_floor_bytes, queue_resident_bytes(lq->queue));
    bytes -= pq->floor_bytes;
    p->pageable_bytes += bytes - pq->pageable_bytes;
    pq->pageable_bytes = bytes;
    if (list_is_linked(&pq->in_rank))
        list_remove(&pq->in_rank);
    if (bytes >= pager_min_bytes(b, lq->queue) && bytes > 0) {
        uint64_t rank = min_u64(63 - (uint64_t)__builtin_clzll(bytes), PAGER_RANKS - 1);
        list_push_back(&p->ranks[lq->queue->bin != NULL ? PAGER_RANKS - 1 : rank], &pq->in_rank);
    }
    if ((is_deep(p, lq) || pq->needs_room || pq->needs_split) && !list_is_linked(&pq->in_deep))
        list_push_back(&p->deep, &pq->in_deep);
}

void
page_out_measure(struct broker *b, struct leader_queue *lq)
{
    rank_queue(b, lq);
}

bool
page_out_is_possible(const struct broker *b)
{
    return b->pager.limits.budget_bytes > 0 && disk_space_allows_page_out(b) &&
           b->state->backlog_segments < PAGER_SEGMENTS_MAX;
}

void
pager_queue_set_idle(struct broker *b, struct leader_queue *lq, bool is_idle)
{
    struct pager *p = &b->pager;
    if (list_is_linked(&lq->pager.in_queues))
        list_remove(&lq->pager.in_queues);
    p->queue_count += is_idle ? UINT32_MAX : 1;
    if (is_idle)
        rank_queue(b, lq);
    if (!is_idle || queue_resident_bytes(lq->queue) > 0)
        list_push_back(is_idle ? &p->idle : &p->queues, &lq->pager.in_queues);
}

/* Measures the first queue of a list, and moves it to the end. */
static void
rank_next(struct broker *b, struct list *queues)
{
    struct list_node *node = list_pop_front(queues);
    list_push_back(queues, node);
    rank_queue(b, CONTAINER_OF(node, struct leader_queue, pager.in_queues));
}

/* The rank of an idle queue changes only when its floor ends or memory becomes short. One queue per
 * millisecond matches the duration of a floor. */
static void
scan_idle_queues(struct broker *b)
{
    struct pager *p = &b->pager;
    const struct list_node *first = list_first(&p->idle);
    uint64_t count =
        (b->clock.mono_ms - p->idle_scan_ms) * (memory_is_short(b) ? SCAN_QUEUES_PER_MS : 1);
    p->idle_scan_ms = b->clock.mono_ms;
    for (count = min_u64(count, SCAN_QUEUES_MAX); count > 0 && first != NULL; count--) {
        rank_next(b, &p->idle);
        if (list_first(&p->idle) == first)
            break;
    }
}

/* The pause between two passes grows with the number of queues, so the average cost per iteration
 * is constant. While the state does not change, they are measured as rarely as idle ones. */
static bool
is_pass_due(const struct broker *b)
{
    const struct pager *p = &b->pager;
    bool is_urgent = broker_stored_bytes(b) != p->scan_stored_bytes ||
                     batch_open_number(b) != p->scan_batch || memory_is_short(b) || b->is_full;
    return b->clock.mono_ms >=
           p->scan_end_ms + p->queue_count / (is_urgent ? SCAN_QUEUES_PER_MS : 1);
}

/* Continues or starts the pass that measures the active queues. */
static void
scan_queues(struct broker *b)
{
    struct pager *p = &b->pager;
    scan_idle_queues(b);
    if (p->scan_left == 0 && !is_pass_due(b))
        return;
    if (p->scan_left == 0) {
        p->scan_stored_bytes = broker_stored_bytes(b);
        p->scan_batch = batch_open_number(b);
    }
    if (p->scan_left == 0 || p->scan_left > p->queue_count)
        p->scan_left = p->queue_count;
    for (unsigned i = 0; i < SCAN_QUEUES_MAX && p->scan_left > 0; i++, p->scan_left--)
        rank_next(b, &p->queues);
    if (p->scan_left > 0)
        return;
    p->fixed_bytes = excess_u64(broker_stored_bytes(b), p->pageable_bytes);
    p->scan_end_ms = b->clock.mono_ms;
}

/* Returns the memory that pageable messages may use now. A full disk reduces the budget, because a
 * resident message needs space in two snapshots and a paged-out message only in one segment. */
static uint64_t
current_budget_bytes(const struct broker *b)
{
    uint64_t bytes = b->pager.limits.budget_bytes;
    /* Job ids displace messages too, but leave enough for one selection of try_next_queue(). */
    bytes -= min_u64(b->state->jobs_bytes, bytes - b->pager.limits.budget_bytes / 4);
    return b->memory.has_pressure || b->is_full ? bytes / 4 : bytes;
}

/* Returns by how much the admitted memory (broker/core/memory.h) exceeds half of its limit. */
static uint64_t
admitted_excess_bytes(const struct broker *b)
{
    return excess_u64(memory_used_bytes(b), b->memory.budget_bytes / 2);
}

/* Returns by how much the node's resident messages exceed the budget. */
static uint64_t
excess_bytes(const struct broker *b)
{
    uint64_t max_bytes = current_budget_bytes(b) + b->pager.fixed_bytes;
    return max_u64(excess_u64(broker_stored_bytes(b), max_bytes), admitted_excess_bytes(b));
}

static struct leader_queue *
pop_largest(struct pager *p)
{
    for (unsigned rank = PAGER_RANKS; rank-- > 0;)
        if (!list_is_empty(&p->ranks[rank]))
            return CONTAINER_OF(list_pop_front(&p->ranks[rank]), struct leader_queue,
                                pager.in_rank);
    return NULL;
}

/* Excludes the queue's resident messages from page-out for a while, because an attempt
 * has found nothing that it could page out. The floor omits the messages in flight, so that a
 * requeue leads to another attempt, as an arrival does. */
static void
set_floor(const struct broker *b, struct leader_queue *lq)
{
    lq->pager.floor_bytes = candidate_bytes(lq->queue);
    lq->pager.deep_floor_bytes = queue_resident_bytes(lq->queue);
    lq->pager.floor_until_ms = b->clock.time_ms + 1000 + b->state->queue_count;
}

static bool
is_crowded(const struct broker *b, const struct queue *q)
{
    return b->state->backlog_segments < PAGER_SEGMENTS_MAX &&
           !pager_is_below(b, q, LOOK_AHEAD_CROWDED, 0);
}

void
page_out_make_room(struct broker *b, struct leader_queue *lq)
{
    lq->pager.needs_room = is_crowded(b, lq->queue);
    if (lq->pager.needs_room)
        rank_queue(b, lq);
}

void
page_out_split_keys(struct broker *b, struct leader_queue *lq)
{
    lq->pager.needs_split = true;
    rank_queue(b, lq);
}

/* Tries to select messages from the next queue that should be paged out. Returns false if
 * there is no such queue. */
static bool
try_next_queue(struct broker *b)
{
    struct pager *p = &b->pager;
    uint64_t excess = excess_bytes(b);
    /* Select at least a quarter of the memory budget even if the node is only slightly
     * above that budget, so that the messages fill a segment. */
    uint64_t wanted_bytes =
        min_u64(max_u64(excess, p->limits.budget_bytes / 4), BACKLOG_SEGMENT_BYTES);
    struct leader_queue *lq = excess > 0 ? pop_largest(p) : NULL;
    if (lq != NULL) {
        if (!selection_make(b, lq, wanted_bytes, SELECT_ANY, &p->selection))
            set_floor(b, lq);
        return true;
    }
    if (list_is_empty(&p->deep))
        return false;
    lq = CONTAINER_OF(list_pop_front(&p->deep), struct leader_queue, pager.in_deep);
    if (lq->pager.needs_room)
        lq->pager.needs_room = is_crowded(b, lq->queue) &&
                               selection_make(b, lq, wanted_bytes, SELECT_BLOCKED, &p->selection);
    if (p->selection.lq == NULL && lq->pager.needs_split)
        lq->pager.needs_split = page_out_is_possible(b) &&
                                selection_make(b, lq, wanted_bytes, SELECT_KEY, &p->selection);
    if (p->selection.lq == NULL && is_deep(p, lq) &&
        !selection_make(b, lq, wanted_bytes, SELECT_DEEP, &p->selection))
        lq->pager.deep_floor_bytes = queue_resident_bytes(lq->queue);
    return true;
}

/* --- Writing records --- */

/* Returns true if the leader should append the selected messages, starting with
 * `first`, to the segment g. Delayed messages are not appended to ready ones. A segment
 * is sorted by ready time, so no ready message could be appended after them. */
static bool
accepts(const struct broker *b, const struct backlog_segment *g, const struct message *first)
{
    uint64_t now_ms = b->clock.time_ms;
    if (g == NULL || !g->leader.is_open || g->leader.is_unreadable ||
        g->size_bytes >= b->pager.limits.segment_bytes ||
        backlog_key_table_bytes(g) >= KEY_TABLE_BYTES)
        return false;
    if (g->stream.kind == BACKLOG_WAITING && first->ready_ms > now_ms && g->last_ready_ms <= now_ms)
        return false;
    return backlog_can_append(g, first);
}

static bool
ends_later(const struct backlog_segment *g, const struct backlog_segment *other)
{
    if (g->stream.kind == BACKLOG_WAITING && g->last_ready_ms != other->last_ready_ms)
        return g->last_ready_ms > other->last_ready_ms;
    return g->last_order > other->last_order;
}

/* Returns the segment of the stream that ends closest before m, or NULL. An append to any
 * earlier segment would make the two overlap. */
static const struct backlog_segment *
find_predecessor(const struct backlog_stream *stream, const struct message *m)
{
    const struct backlog_segment *closest = NULL;
    const struct backlog_segment *g = backlog_last_before(m->queue, stream, m);
    for (unsigned i = 0; g != NULL && i < CANDIDATES_MAX; i++) {
        if (backlog_sorts_after(g, m) && (closest == NULL || ends_later(g, closest)))
            closest = g;
        g = backlog_previous_in_stream(g);
    }
    return closest;
}

/* Returns the segment to which the selection can be appended from `first` on, or NULL. */
static const struct backlog_segment *
find_open_segment(const struct broker *b,
                  const struct selection *selection,
                  const struct message *first)
{
    const struct queue *q = first->queue;
    bool is_dead = selection->stream.kind == BACKLOG_DEAD;
    const struct backlog_segment *g =
        backlog_find(q, is_dead ? selection->lq->pager.dead_segment : selection->segment);
    if (accepts(b, g, first))
        return g;
    g = is_dead ? NULL : find_predecessor(&selection->stream, first);
    return accepts(b, g, first) ? g : NULL;
}

/* Returns a random segment id that is not 0 and that the queue does not use. */
static uint64_t
new_segment_id(struct broker *b, const struct queue *q)
{
    uint64_t id;
    do { /* The id has 62 random bits, so a repetition is practically impossible. */
        struct uuid random = clock_session_id(&b->clock);
        id = get_u64(random.b + UUID_SIZE - sizeof id);
    } while (id == 0 || backlog_find(q, id) != NULL);
    return id;
}

/* Returns the selected message at this index, or NULL if it has been delivered, removed or
 * reordered since it was selected. */
static struct message *
selected_at(const struct selection *selection, size_t index)
{
    const struct selected_message *selected =
        (const struct selected_message *)(const void *)selection->messages.data + index;
    struct message *m = queue_message(selection->lq->queue, &selected->id);
    if (m == NULL || m->order != selected->order || m->ready_ms != selected->ready_ms ||
        (m->state == MESSAGE_DEAD) != (selection->stream.kind == BACKLOG_DEAD))
        return NULL;
    return backlog_can_page_out(m) && !m->is_damaged ? m : NULL;
}

static size_t
selected_count(const struct selection *selection)
{
    return selection->messages.size / sizeof(struct selected_message);
}

static uint64_t
step_bytes(const struct broker *b)
{
    return broker_is_contended(b) ? PAGER_CONTENDED_BYTES : RECORD_BYTES;
}

/* Appends the ids of the next messages that were selected for page-out to `ids`, up to
 * the capacity of one PAGE_OUT record. Returns the memory that those messages use. Sets
 * ret_needs_sync if any of them has durability 2. */
static uint64_t
take_ids(struct broker *b, struct selection *selection, struct bytes *ids, bool *ret_needs_sync)
{
    uint64_t max_bytes = min_u64(step_bytes(b), b->pager.limits.segment_bytes);
    uint64_t file_bytes = 0;
    uint64_t memory_bytes = 0;
    for (; selection->next < selected_count(selection) &&
           ids->size < BACKLOG_PAGE_MESSAGES * UUID_SIZE;
         selection->next++) {
        struct message *m = selected_at(selection, selection->next);
        if (m == NULL)
            continue;
        file_bytes += stored_message_size(m);
        if (file_bytes > max_bytes && ids->size > 0)
            break;
        memory_bytes += message_cost_bytes(m);
        *ret_needs_sync = *ret_needs_sync || m->fields.durability == 2;
        delay_message_leaves(selection->lq, m);
        bytes_put(ids, m->id.b, UUID_SIZE);
    }
    return memory_bytes;
}

/* Pages out the selection's next messages to g, or to a new segment if g is NULL. Returns
 * their size. */
static uint64_t
add_record(struct broker *b, struct selection *selection, const struct backlog_segment *g)
{
    struct leader_queue *lq = selection->lq;
    struct bytes ids = {0};
    bool needs_sync = false;
    uint64_t memory_bytes = take_ids(b, selection, &ids, &needs_sync);
    struct record record;
    record.type = RECORD_PAGE_OUT;
    record.queue = lq->queue->number;
    record.page_out = (struct record_page_out){
        .segment = g != NULL ? g->id : new_segment_id(b, lq->queue),
        .offset = g != NULL ? g->size_bytes : 0,
        .stream = selection->stream,
        .ids = slice_of(ids.data, ids.size),
    };
    batch_begin(b, needs_sync); /* Invariant P5. */
    scan_windows_before_page_out(b, lq->queue, &record.page_out);
    struct backlog_segment *now = backlog_page_out(b->state, lq->queue, &record.page_out);
    batch_add(b, lq, &record);
    now->leader.is_open = true;
    now->leader.append_batch = batch_open_number(b);
    now->leader.used_ms = b->clock.time_ms;
    selection->segment = now->id;
    if (now->stream.kind == BACKLOG_DEAD)
        lq->pager.dead_segment = now->id;
    lq->queue->totals.paged_out += ids.size / UUID_SIZE;
    bytes_fini(&ids);
    return memory_bytes;
}

/* Writes the next record of the current selection, and ends the selection after its last
 * message. Returns the size of the messages that were paged out. */
static uint64_t
continue_selection(struct broker *b)
{
    struct selection *selection = &b->pager.selection;
    struct leader_queue *lq = selection->lq;
    const struct message *first = NULL;
    uint64_t bytes = 0;
    while (selection->next < selected_count(selection) &&
           (first = selected_at(selection, selection->next)) == NULL)
        selection->next++;
    if (first != NULL) {
        const struct backlog_segment *g = find_open_segment(b, selection, first);
        if (g != NULL || b->state->backlog_segments < PAGER_SEGMENTS_MAX)
            bytes = add_record(b, selection, g);
        else
            set_floor(b, lq);
    }
    if (bytes > 0) {
        compaction_schedule(b, lq);
        /* Paging out can change which message of a message key is delivered next, so
         * selective consumers may have new messages to examine. */
        selective_wake(lq);
        if (lq->dispatch.ready_selective > 0)
            dispatch_soon(b, lq);
        /* A consumer may have attached since the selection, when nothing was paged out. */
        timer_advance(b, queue_timer(lq, TIMER_PAGE_IN), 0);
    }
    if (bytes == 0 || selection->next == selected_count(selection)) {
        selection_fini(selection);
        rank_queue(b, lq);
    }
    return bytes;
}

/* Pages out about quota_bytes of messages. Returns true if it stopped at this quota or
 * at the end of its turn (broker/core/work.h), and false if nothing is left to page
 * out. */
static bool
page_out(struct broker *b, uint64_t quota_bytes)
{
    while (quota_bytes > 0 && work_may_continue(b) && disk_space_allows_page_out(b)) {
        if (b->pager.selection.lq != NULL) {
            uint64_t bytes = continue_selection(b);
            quota_bytes = excess_u64(quota_bytes, bytes);
            b->pager.out_window.later_bytes += bytes;
            /* The messages are encoded for a file, but not replicated. */
            work_charge(b, RECORD_STEPS + bytes / (2 * WORK_STEP_BYTES));
        } else if (try_next_queue(b)) {
            work_charge(b, SELECTION_STEPS);
            if (b->pager.selection.lq != NULL)
                (void)leader_queue_use(b->pager.selection.lq->queue);
        } else {
            return false;
        }
    }
    return true;
}

void
broker_set_store_busy(struct broker *b, bool is_busy)
{
    b->pager.is_store_busy = is_busy;
}

/* Returns how much may be paged out now. That includes the growth since the last page-out, so that
 * page-out keeps up with the publishers of queues. Anything more must wait for the log and the
 * disk. Each copy of a topic message is written separately, so a few publishes could otherwise keep
 * the disk so busy that the leader accepts nobody's requests. */
static uint64_t
current_quota_bytes(struct broker *b, uint64_t growth_bytes)
{
    struct pager *p = &b->pager;
    if (!p->is_store_busy && !commit_window_is_full(b, &p->out_window, 4 * RECORD_BYTES))
        return step_bytes(b) + growth_bytes;
    return growth_bytes < RECORD_BYTES ? 0 : growth_bytes;
}

void
page_out_tick(struct broker *b)
{
    struct pager *p = &b->pager;
    uint64_t stored_bytes = broker_stored_bytes(b);
    uint64_t budget = p->limits.budget_bytes;
    bool is_needed = stored_bytes > current_budget_bytes(b) || admitted_excess_bytes(b) > 0 ||
                     !list_is_empty(&p->deep) ||
                     (b->state->backlog_bytes - b->state->trash.file_bytes > budget / 2 &&
                      stored_bytes > p->limits.append_bytes);
    p->has_work = false;
    if ((!is_needed && p->selection.lq == NULL) || budget == 0 || !disk_space_allows_page_out(b)) {
        p->stored_bytes = stored_bytes;
        return;
    }
    p->stored_bytes = min_u64(p->stored_bytes, stored_bytes);
    uint64_t quota_bytes = current_quota_bytes(b, stored_bytes - p->stored_bytes);
    if (b->is_quiet || quota_bytes == 0) {
        p->has_work = true;
        return;
    }
    scan_queues(b);
    p->has_work = page_out(b, min_u64(quota_bytes, BACKLOG_SEGMENT_BYTES)) || p->scan_left > 0;
    p->stored_bytes = broker_stored_bytes(b);
}
