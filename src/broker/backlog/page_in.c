/* Pages messages in for the queue's consumers (decision "page-in on demand").
 *
 * Each step has three phases:
 *
 * 1. Planning gives each needed segment a fetch, which is a reader and an amount to page in.
 *    A shared segment is needed while the queue is starved, or may contain the key whose turn
 *    it is. A key segment is needed if the resident messages of its key do not fill the key's
 *    read-ahead window.
 * 2. Each fetch whose data has arrived writes one PAGE_IN record, and the others start
 *    their reads. Several fetches run at once, which merges overlapping segments.
 * 3. The new messages are delivered. If nothing more is being read, short polls and AMQP
 *    drains that waited for the page-in are completed.
 *
 * A step runs when a read completes, when a consumer starts to wait, when a shared segment
 * becomes due, when the consumers have taken a part of a window, and twice a second. */
#include "broker/backlog/pager.h"

#include "base/mem.h"
#include "broker/backlog/backlog_reader.h"
#include "broker/backlog/page_records.h"
#include "broker/backlog/resident_walk.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/upcalls.h"
#include "broker/delivery/dispatch.h"
#include "broker/gateways.h"
#include "broker/stateless/api.h"
#include "queue/backlog/key_plan.h"

#define FETCHES_MAX     16
#define CHUNK_BYTES     (1u << 20)
/* The most that one step pages in for the free credit of consumers. */
#define DEMAND_BYTES    (1u << 20)
#define DEMAND_MESSAGES (DEMAND_BYTES / MESSAGE_COST_BYTES)
/* If a fetch reads chunks of at least LINGER_BYTES, it keeps the data that it did not
 * page in for LINGER_MS, because that data is likely to be needed soon. */
#define LINGER_BYTES    (256u << 10)
#define LINGER_MS       100
/* Data is kept or read early only while more than this many read slots are free. */
#define SPARE_SLOTS     28
/* A read of a key segment pages in all delayed messages that are due within this time, so that the
 * next read is not needed at once. */
#define TAKE_MS         3000
#define CHECK_EVERY_MS  500
#define BLOCKED_MS      50
/* When lack of memory stops the search on disk for unblocked message keys, the operator
 * sees the problem "look-ahead" for this long. */
#define REPORT_MS       30000
/* Limits on the work in one step. */
#define STEP_KEYS_MAX   64
#define STEP_VISITS_MAX (1u << 15)
/* merge_share_bytes() counts overlapping segments up to this number. If it reaches the
 * number, it assumes that all segments of the queue overlap. */
#define OVERLAPS_MAX    32

/* The wait lists whose key streams are read for a selective consumer. */
#define SEARCHED_LISTS (~(1u << KEY_WAIT_TIME | 1u << KEY_WAIT_FETCH))

struct fetch {
    struct backlog_reader reader; /* Its segment is 0 if the fetch is free. */
    uint64_t quota_bytes;         /* The amount that remains to be paged in. */
    uint64_t used_ms;             /* When the fetch last paged messages in. */
    uint32_t demand;              /* If not 0, the most messages that may be paged in. */
};

/* The page-in state of a queue that has consumers and segments. */
struct page_in {
    struct fetch fetches[FETCHES_MAX];
    /* True if the last step left key streams (the segments of one message key) unplanned. */
    bool has_more_keys;
    /* A read allowance that keeps a busy message key from starving the other keys. The
     * allowance grows by half of the delivered bytes. It is spent on keys that have no
     * resident message, and on the segments that all keys of a `fair` queue share. */
    int64_t share_bytes;
    /* totals.delivered when share_bytes was last increased. */
    uint64_t delivered;
    /* The value that totals.delivered must reach before memory counts as ample again. */
    uint64_t ample_at_delivered;
    uint64_t stalled_ms; /* How long a consumer has waited for reads without a page-in. */
    /* The time of the last page_in_step() if a consumer was still waiting for a read
     * afterwards, and otherwise 0. */
    uint64_t starved_ms;
    bool is_stepping;
    /* Tells waiting requests to expect no more messages, because the queue is starved and its reads
     * have ended or stalled. Set only while deliver() runs. */
    bool is_finished;
    /* True if the last step with a starved consumer had nothing more to read. */
    bool is_exhausted;
};

struct step {
    struct broker *b;
    struct leader_queue *lq;
    struct queue *q;
    struct page_in *in;
    uint64_t now_ms;
    struct window window; /* The smallest read-ahead window. */
    bool is_starved;
    bool was_throttled; /* The result of pager_is_throttled() at the start of the step. */
    bool has_progress;
    /* The messages that planning has visited. They are charged last, because planning must not use
     * up the turn of the fetches. */
    uint64_t visits;
};

/* --- Planning --- */

/* Returns true if the front of g is ready at at_ms. A segment of an ordered queue is always due,
 * because it is sorted by order number and not by ready time. */
static bool
is_due(const struct backlog_segment *g, uint64_t at_ms)
{
    return g->stream.kind == BACKLOG_ORDERED || g->front.ready_ms <= at_ms;
}

/* Returns the fetch for this segment, or a free fetch if `segment` is 0, or NULL. */
static struct fetch *
find_fetch(struct page_in *in, uint64_t segment)
{
    for (unsigned i = 0; i < FETCHES_MAX; i++)
        if (in->fetches[i].reader.segment == segment)
            return &in->fetches[i];
    return NULL;
}

static bool
is_fetching(struct page_in *in, const struct backlog_segment *g)
{
    const struct fetch *fetch = find_fetch(in, g->id);
    return fetch != NULL && fetch->quota_bytes > 0;
}

static void
end_fetch(struct broker *b, struct leader_queue *lq, struct fetch *fetch)
{
    backlog_reader_release(b, &fetch->reader);
    *fetch = (struct fetch){.quota_bytes = 0};
    backlog_reader_init(&fetch->reader, READ_PAGE_IN, queue_timer(lq, TIMER_PAGE_IN));
}

/* Returns a free entry of page_in.fetches. If there is none, frees an entry that has
 * finished paging in and only caches data. Returns NULL if all entries are busy. */
static struct fetch *
free_fetch(struct step *s)
{
    struct fetch *fetch = find_fetch(s->in, 0);
    for (unsigned i = 0; fetch == NULL && i < FETCHES_MAX; i++) {
        if (s->in->fetches[i].quota_bytes > 0)
            continue;
        fetch = &s->in->fetches[i];
        end_fetch(s->b, s->lq, fetch);
    }
    return fetch;
}

static bool
has_spare_slots(const struct step *s)
{
    return reads_free_slots(s->b, READ_PAGE_IN) > SPARE_SLOTS;
}

/* Requests that quota_bytes are paged in from g, in reads of about chunk_bytes. Returns the fetch,
 * or NULL if none is free. */
static struct fetch *
request(struct step *s, const struct backlog_segment *g, uint64_t quota_bytes, uint64_t chunk_bytes)
{
    struct fetch *fetch = find_fetch(s->in, g->id);
    if (fetch == NULL && (fetch = free_fetch(s)) == NULL)
        return NULL;
    fetch->quota_bytes = max_u64(fetch->quota_bytes, quota_bytes);
    /* Read two average messages more, to include the message after the last needed
     * one. */
    chunk_bytes += 2 * (uint64_t)g->left.stored_bytes / g->left.messages;
    backlog_reader_seek(s->b, &fetch->reader, g, g->front.offset,
                        (uint32_t)min_u64(chunk_bytes, CHUNK_BYTES));
    return fetch;
}

/* Returns true if `next` is in the same stream as g, and its first remaining message
 * sorts before the last message of g. */
static bool
overlaps(const struct backlog_segment *g, const struct backlog_segment *next)
{
    if (next == NULL || !backlog_is_same_stream(&g->stream, &next->stream))
        return false;
    if (g->stream.kind == BACKLOG_WAITING && next->front.ready_ms != g->last_ready_ms)
        return next->front.ready_ms < g->last_ready_ms;
    return next->front.order < g->last_order;
}

/* Returns how many bytes one fetch may page in from g, or UINT64_MAX for no limit. If
 * segments overlap in the delivery order, the messages from one segment cannot be
 * delivered until the earlier messages of the others are paged in. Such segments
 * therefore share one memory limit. */
static uint64_t
merge_share_bytes(const struct step *s, const struct backlog_segment *g)
{
    uint64_t count = 1;
    for (const struct backlog_segment *next = backlog_next_in_order(g);
         overlaps(g, next) && count < OVERLAPS_MAX; next = backlog_next_in_order(next))
        count++;
    if (count == 1)
        return UINT64_MAX;
    if (count == OVERLAPS_MAX)
        count = s->q->segments.count;
    return max_u64(16 * (uint64_t)s->b->pager.limits.append_bytes / count, 1);
}

/* Advances the walk past the messages that sort before g, and returns the size of the waiting
 * ones. Those of durability 0 count only towards the window of a key. Stops at max_bytes. */
static uint64_t
measure_before(struct step *s,
               struct resident_walk *walk,
               const struct backlog_segment *g,
               uint64_t max_bytes)
{
    uint64_t bytes = 0;
    for (unsigned visits = 0; bytes < max_bytes; visits++) {
        const struct message *m = resident_walk_message(walk);
        if (visits == STEP_VISITS_MAX)
            return max_bytes;
        if (m == NULL)
            break;
        s->visits++;
        bool is_behind = backlog_precedes(g, m);
        /* A walk in id order must not stop at a redriven message, which can have a low
         * id although it is delivered after the segment's first message. */
        if (is_behind && (walk->index != WALK_IDS || uuid_compare(&m->id, &g->front.id) > 0))
            break;
        if (!is_behind && m->state == MESSAGE_WAITING &&
            (m->fields.durability > 0 || walk->index == WALK_KEY))
            bytes += message_cost_bytes(m);
        walk->node = tree_next(walk->node);
    }
    return bytes;
}

/* Returns true if the messages behind the front of g could not be delivered if they were paged in. */
static bool
is_stopped(const struct backlog_segment *g)
{
    return g->leader.is_unreadable || g->leader.refused_bytes > 0;
}

/* Requests page-ins from g and the following segments of its stream until the
 * read-ahead window is full. Returns the number of bytes requested from segments whose
 * first remaining message is already due.
 *
 * `bytes` is the size of the messages that are known to be delivered before those of g.
 * `walk` is at the first resident message that `bytes` does not include. */
static uint64_t
plan_stream(struct step *s,
            const struct backlog_segment *g,
            struct resident_walk walk,
            uint64_t bytes,
            struct window window)
{
    const struct backlog_stream *stream = &g->stream;
    uint64_t until_ms = s->now_ms + (stream->key_size > 0 ? PAGER_LEAD_MS : 0);
    uint64_t due_bytes = 0;
    for (unsigned i = 0; i < FETCHES_MAX; i++, g = backlog_next_in_order(g)) {
        uint64_t mark = i == 0 ? window.low_bytes : window.high_bytes;
        if (g == NULL || !backlog_is_same_stream(&g->stream, stream) ||
            !(is_due(g, until_ms) || g->leader.is_trimmed))
            break;
        bytes += measure_before(s, &walk, g, excess_u64(mark, bytes));
        if (bytes >= mark)
            break;
        uint64_t share_bytes = merge_share_bytes(s, g);
        uint64_t quota_bytes = min_u64(window.high_bytes - bytes, share_bytes);
        bool reads_ahead = share_bytes == UINT64_MAX && window.low_bytes >= LINGER_BYTES;
        (void)request(s, g, quota_bytes, reads_ahead ? window.high_bytes : quota_bytes);
        if (is_stopped(g))
            break;
        uint64_t expected_bytes = min_u64(quota_bytes, g->left.memory_bytes);
        bytes += expected_bytes;
        due_bytes += is_due(g, s->now_ms) ? expected_bytes : 0;
    }
    return due_bytes;
}

/* Adapts and returns the read-ahead window that is stored for the segment g. Call it
 * before each new fetch from g. The window doubles if fetches follow each other
 * quickly, and halves after a long pause. */
static struct window
adapt_window(const struct step *s, struct backlog_segment *g)
{
    uint64_t pause_ms = s->now_ms - g->leader.used_ms;
    uint64_t bytes = pager_window_of(s->b, s->q, g->leader.window_bytes).low_bytes;
    if (g->leader.window_bytes > 0 && pause_ms < 25)
        bytes *= 2;
    else if (pause_ms > 100)
        bytes /= 2;
    struct window window = pager_window_of(s->b, s->q, bytes);
    g->leader.window_bytes = (uint32_t)window.low_bytes;
    return window;
}

/* Returns the size of a full reply if a receive request waits for a page-in, and otherwise 0. */
static uint64_t
reply_bytes(const struct leader_queue *lq)
{
    return list_is_empty(&lq->pager.polls)
               ? 0
               : min_u64(API_ENTRIES * pager_average_bytes(lq->queue), LIMIT_RECEIVE_BYTES);
}

/* Requests the messages that the waiting consumers can take, from g and the following segments. */
static void
plan_demand(struct step *s, const struct backlog_segment *g)
{
    const struct backlog_stream *stream = &g->stream;
    uint64_t count = dispatch_demand(s->b, s->lq, DEMAND_MESSAGES);
    uint64_t bytes = DEMAND_BYTES;
    for (unsigned i = 0; i < FETCHES_MAX && count > 0 && bytes > 0; i++) {
        uint64_t share_bytes = merge_share_bytes(s, g);
        uint64_t quota_bytes = min_u64(bytes, share_bytes);
        uint64_t chunk_bytes =
            min_u64(count * g->left.stored_bytes / g->left.messages, quota_bytes);
        if (share_bytes == UINT64_MAX && s->now_ms < g->leader.used_ms + LINGER_MS &&
            has_spare_slots(s))
            chunk_bytes = max_u64(chunk_bytes, LINGER_BYTES);
        struct fetch *fetch = request(s, g, quota_bytes, chunk_bytes);
        if (fetch == NULL)
            return;
        fetch->demand = (uint32_t)count;
        /* Of a segment that is partly due, only the front is certain to be ready. */
        uint64_t ready = g->last_ready_ms > s->now_ms ? 1 : g->left.messages;
        count = is_stopped(g) ? 0 : excess_u64(count, ready);
        bytes -= min_u64(quota_bytes, ready * g->left.memory_bytes / g->left.messages);
        g = backlog_next_in_order(g);
        if (g == NULL || !backlog_is_same_stream(&g->stream, stream) || !is_due(g, s->now_ms))
            return;
    }
}

/* Returns true if the resident messages can be useless to a waiting consumer, because their
 * message keys are blocked, they wait for withdrawn jobs, or the consumer is selective. Further
 * page-in must then be limited. */
static bool
is_look_ahead(const struct step *s)
{
    return keys_are_active(s->q) || s->q->withdrawn != NULL ||
           (selective_is_starved(s->lq) && list_is_empty(&s->lq->pager.polls) &&
            waiting_ready(s->q, s->now_ms) != NULL);
}

/* Returns true if look-ahead has passed so little that it may go on, whatever else uses memory. */
static bool
has_passed_little(struct step *s, const struct backlog_segment *g)
{
    uint64_t min_bytes = s->b->pager.limits.append_bytes;
    struct resident_walk walk = g->stream.kind == BACKLOG_ORDERED
                                    ? (struct resident_walk){WALK_IDS, tree_first(&s->q->messages)}
                                    : resident_walk_waiting(waiting_first(s->q));
    /* The first condition needs no walk, which messages of durability 0 could exhaust. */
    return queue_resident_bytes(s->q) - s->q->counts.volatile_bytes < min_bytes ||
           measure_before(s, &walk, g, min_bytes) < min_bytes;
}

/* Requests the first due shared segment if the queue is starved, or if the keys take turns and
 * share_bytes allows a read. If the starved consumers have refused resident messages before that
 * segment, the request is a look-ahead for other message keys or for a selector. */
static void
plan_first_shared(struct step *s)
{
    struct backlog_segment *g = backlog_first_due(s->q, slice_of(NULL, 0), s->now_ms);
    bool has_share = key_mode_is_fair(s->q->settings[SETTING_KEY_MODE]) && keys_are_active(s->q) &&
                     s->in->share_bytes > (int64_t)s->window.low_bytes / 4;
    if (g == NULL || is_fetching(s->in, g) || !(s->is_starved || has_share))
        return;
    bool is_at_limit = is_look_ahead(s) && !pager_may_look_ahead(s->b, s->q);
    if (is_at_limit && !(s->is_starved && has_passed_little(s, g))) {
        if (s->is_starved && g->front.ready_ms <= s->now_ms)
            s->lq->pager.look_ahead_until_ms = s->now_ms + REPORT_MS;
        return;
    }
    s->lq->pager.look_ahead_until_ms = 0;
    const struct message *first = waiting_first(s->q);
    if (!s->is_starved) {
        uint64_t bytes = (uint64_t)s->in->share_bytes;
        s->in->share_bytes = 0;
        (void)plan_stream(s, g, resident_walk_waiting(NULL), 0, (struct window){bytes, bytes});
    } else if (is_look_ahead(s) && !is_at_limit && first != NULL && !backlog_precedes(g, first)) {
        (void)plan_stream(s, g, resident_walk_waiting(NULL), 0, adapt_window(s, g));
    } else {
        plan_demand(s, g);
    }
}

/* Reads on in the shared segments of a `fair` queue while all deliverable keys have had their turns,
 * because any other key in those segments would then be next. Page-out moves the large keys that are
 * passed to key segments, so the search crosses a backlog of any size in bounded memory. */
static void
plan_turns(struct step *s)
{
    if (s->is_starved || !key_mode_is_fair(s->q->settings[SETTING_KEY_MODE]) ||
        !keys_are_active(s->q) || !page_out_is_possible(s->b))
        return;
    struct backlog_segment *g = backlog_first_due(s->q, slice_of(NULL, 0), s->now_ms);
    if (g == NULL || is_fetching(s->in, g) || is_stopped(g))
        return;
    const struct message *next = waiting_ready(s->q, s->now_ms);
    if (next != NULL && !keys_had_turn(next))
        return;
    if (!pager_is_below(s->b, s->q, LOOK_AHEAD_TURNS, 0)) {
        page_out_split_keys(s->b, s->lq);
        return;
    }
    /* The index forgets the turn of a key without messages, so even the first read must be large
     * enough to contain the large keys twice. */
    uint64_t bytes = next == NULL ? s->b->pager.limits.append_bytes : CHUNK_BYTES;
    (void)plan_stream(s, g, resident_walk_waiting(NULL), 0, pager_window_of(s->b, s->q, bytes));
}

/* Requests the due messages of the delay segments, even if the read-ahead window is full of
 * messages with blocked keys. The limit on look-ahead does not apply, because those keys may be
 * waiting for the very messages that are read. */
static void
plan_due_delays(struct step *s)
{
    struct backlog_segment *g = backlog_first_due_delay(s->q, s->now_ms);
    if (g == NULL || is_fetching(s->in, g) || (!s->is_starved && s->in->share_bytes <= 0))
        return;
    struct window window = adapt_window(s, g);
    window.high_bytes = max_u64(window.high_bytes, reply_bytes(s->lq));
    uint64_t bytes = plan_stream(s, g, resident_walk_waiting(NULL), 0, window);
    if (!s->is_starved)
        s->in->share_bytes -= (int64_t)bytes;
}

/* Sets the timer for the time at which the next shared stream becomes due. */
static void
await_delayed_fronts(const struct step *s)
{
    const struct backlog_stream first = {.kind = BACKLOG_WAITING};
    for (const struct backlog_segment *g = backlog_from_stream(s->q, &first, false);
         g != NULL && g->stream.kind == BACKLOG_WAITING && g->stream.key_size == 0;
         g = backlog_from_stream(s->q, &g->stream, true))
        if (!is_due(g, s->now_ms))
            timer_advance(s->b, queue_timer(s->lq, TIMER_PAGE_IN), g->front.ready_ms);
}

uint64_t
page_in_key_min_bytes(const struct broker *b, const struct leader_queue *lq, struct slice key)
{
    const struct message *next =
        reply_bytes(lq) > 0 ? waiting_ready(lq->queue, b->clock.time_ms) : NULL;
    return next != NULL && slice_equal(message_key(next), key) ? reply_bytes(lq) : 0;
}

/* Reduces the read-ahead window of a slowly consumed key so that the windows of all keys fit into
 * memory. Otherwise most of each window would be paged out again after one delivery. */
static struct window
share_window(const struct step *s, struct window window)
{
    uint64_t bytes = s->b->pager.limits.look_ahead_bytes / 8 / s->q->segments.count + 1;
    bool is_slow = window.low_bytes == s->window.low_bytes;
    return is_slow && bytes < window.low_bytes ? (struct window){bytes, bytes} : window;
}

/* Returns true if a selective consumer of a `fair` queue is starved. It may take any message of a
 * key, so it needs reads beyond the keys' read-ahead windows. */
static bool
is_searching(const struct step *s)
{
    return keys_allow_overtaking(s->q) && selective_is_starved(s->lq);
}

/* Counts the running fetches and one more. They could otherwise take the queue to
 * LOOK_AHEAD_CROWDED together, where their messages would be paged out and then read again. Large
 * messages can defeat this estimate, so a queue that was crowded must deliver a message first. */
static bool
has_ample_memory(const struct step *s)
{
    uint64_t average_bytes = pager_average_bytes(s->q);
    uint64_t bytes = average_bytes;
    for (unsigned i = 0; i < FETCHES_MAX; i++)
        if (s->in->fetches[i].quota_bytes > 0)
            bytes += max_u64(s->in->fetches[i].quota_bytes, average_bytes);
    return s->q->totals.delivered >= s->in->ample_at_delivered &&
           pager_is_below(s->b, s->q, LOOK_AHEAD_AMPLE, bytes);
}

/* Fills the read-ahead window of the key stream whose first segment is g, if that is needed and
 * allowed. Returns what the stream waits for afterwards. */
static enum key_wait
plan_key_window(struct step *s, struct backlog_segment *g)
{
    struct slice key = backlog_stream_key(&g->stream);
    const struct tree *members = keys_members(s->q, key, g->stream.priority);
    struct resident_walk walk = {WALK_KEY, members == NULL ? NULL : tree_first(members)};
    struct window window = pager_window_of(s->b, s->q, g->leader.window_bytes);
    uint64_t min_bytes = page_in_key_min_bytes(s->b, s->lq, key);
    uint64_t low_bytes = max_u64(window.low_bytes, min_bytes);
    uint64_t bytes = measure_before(s, &walk, g, low_bytes);
    if (bytes >= low_bytes)
        return KEY_WAIT_SEARCH;
    bool is_ample = has_ample_memory(s);
    bool has_memory = is_ample || pager_may_look_ahead(s->b, s->q);
    if (!is_ample && (bytes > (has_memory ? min_bytes : 0) ||
                      keys_is_blocked(s->q, key, g->front.order, s->now_ms)))
        return KEY_WAIT_AMPLE;
    bool uses_share = !s->is_starved && !keys_is_resident(s->q, key);
    if (uses_share && (!has_memory || s->in->share_bytes <= 0))
        return KEY_WAIT_SHARE;
    if (!has_memory && !s->is_starved)
        return KEY_WAIT_MEMORY;
    window = adapt_window(s, g);
    if (!is_ample)
        window = share_window(s, window);
    if (uses_share)
        s->in->share_bytes -= (int64_t)window.high_bytes;
    window.low_bytes = max_u64(window.low_bytes, min_bytes);
    window.high_bytes = max_u64(window.high_bytes, window.low_bytes);
    (void)plan_stream(s, g, walk, bytes, window);
    return KEY_WAIT_FETCH;
}

/* Plans the key stream whose first segment is g, and moves it to a wait list that is not open. */
static void
plan_key(struct step *s, struct backlog_segment *g)
{
    bool searches = is_searching(s) && pager_may_look_ahead(s->b, s->q);
    uint64_t lead_ms = searches ? 0 : PAGER_LEAD_MS;
    work_charge(s->b, WORK_VISIT_STEPS);
    if (!is_due(g, s->now_ms + lead_ms)) {
        key_plan_defer_until(s->q, g, g->front.ready_ms - lead_ms);
    } else if (is_fetching(s->in, g)) {
        key_plan_defer(s->q, g, KEY_WAIT_FETCH);
    } else if (searches) {
        (void)plan_stream(s, g, resident_walk_waiting(NULL), 0, adapt_window(s, g));
        key_plan_defer(s->q, g, KEY_WAIT_FETCH);
    } else {
        key_plan_defer(s->q, g, plan_key_window(s, g));
    }
}

/* Returns the set of wait lists whose condition holds. */
static unsigned
open_lists(const struct step *s)
{
    bool has_memory = pager_may_look_ahead(s->b, s->q);
    unsigned open = 1u << KEY_WAIT_NONE;
    if (has_memory && is_searching(s))
        return SEARCHED_LISTS;
    if (has_ample_memory(s))
        open |= 1u << KEY_WAIT_AMPLE;
    if (s->is_starved || has_memory)
        open |= 1u << KEY_WAIT_MEMORY;
    if (s->is_starved || (has_memory && s->in->share_bytes > 0))
        open |= 1u << KEY_WAIT_SHARE;
    return open;
}

/* Plans some of the key streams that have changed or whose wait has ended
 * (queue/backlog/key_plan.h). Returns true if more of them remain. */
static bool
plan_keys(struct step *s)
{
    struct backlog_segment *g;
    if (!s->in->has_more_keys)
        key_plan_repeat(s->q, KEY_WAIT_FETCH);
    /* A receive request enlarges the window of the next key. */
    const struct message *next = reply_bytes(s->lq) > 0 ? waiting_ready(s->q, s->now_ms) : NULL;
    if (next != NULL)
        key_plan_touch(s->q, message_key(next));
    if (is_searching(s) && !pager_may_look_ahead(s->b, s->q) &&
        (g = key_plan_next(s->q, SEARCHED_LISTS, 0)) != NULL && is_due(g, s->now_ms))
        s->lq->pager.look_ahead_until_ms = s->now_ms + REPORT_MS;
    for (unsigned i = 0; (g = key_plan_next(s->q, open_lists(s), s->now_ms)) != NULL; i++) {
        /* Each step may add all streams of the next key, so it must plan more than those. */
        if (i == STEP_KEYS_MAX || free_fetch(s) == NULL ||
            (i > MESSAGE_PRIORITIES && !work_may_continue(s->b)))
            return true;
        plan_key(s, g);
    }
    return false;
}

/* Requests the messages that are to be trimmed, whatever else is resident. */
static void
plan_trimmed(struct step *s)
{
    SEGMENT_FOREACH (g, s->q) {
        if (g->leader.is_trimmed && !is_fetching(s->in, g))
            (void)plan_stream(s, g, resident_walk_waiting(NULL), 0, adapt_window(s, g));
        s->visits++;
    }
}

/* The demand may have changed during a read, so a fetch that has its data is planned again. Only a
 * page-in shows that an unreadable segment has been repaired. */
static void
forget_demand(const struct step *s)
{
    for (struct fetch *fetch = s->in->fetches; fetch < s->in->fetches + FETCHES_MAX; fetch++) {
        const struct backlog_segment *g =
            fetch->demand > 0 ? backlog_find(s->q, fetch->reader.segment) : NULL;
        if (g != NULL && !g->leader.is_unreadable && fetch->reader.read.bytes != NULL)
            fetch->quota_bytes = fetch->demand = 0;
    }
}

static void
plan(struct step *s)
{
    struct page_in *in = s->in;
    uint64_t delivered = s->q->totals.delivered;
    in->share_bytes += (int64_t)((delivered - in->delivered) * pager_average_bytes(s->q) / 2);
    if (in->share_bytes > s->b->pager.limits.append_bytes)
        in->share_bytes = s->b->pager.limits.append_bytes;
    in->delivered = delivered;
    if (s->is_starved && keys_are_active(s->q))
        page_out_make_room(s->b, s->lq);
    if (s->lq->pager.needs_room)
        in->ample_at_delivered = delivered + 1;
    forget_demand(s);
    if (s->lq->pager.is_trimming)
        plan_trimmed(s);
    plan_turns(s);
    plan_first_shared(s);
    plan_due_delays(s);
    in->has_more_keys = s->q->key_plan != NULL && plan_keys(s);
}

/* --- Fetching --- */

/* The limits of one PAGE_IN record. Its last message may exceed wanted_bytes, but not
 * allowed_bytes. */
struct page_in_limits {
    uint64_t wanted_bytes;
    uint64_t allowed_bytes;
};

/* Returns the memory without which nothing can be paged in from g. */
static uint32_t
needed_bytes(const struct backlog_segment *g)
{
    return (uint32_t)max_u64(g->leader.refused_bytes, message_max_cost_bytes(0, true));
}

/* Returns true if the first remaining message of g may be the queue's next one. The first message of
 * a key segment or delay segment can still have to wait for a shared segment that is being read. */
static bool
may_be_next(const struct step *s, const struct backlog_segment *g)
{
    const struct backlog_segment *shared = backlog_first_shared(s->q, s->now_ms);
    const struct message front = {.fields.priority = g->stream.priority,
                                  .ready_ms = g->front.ready_ms,
                                  .order = g->front.order};
    return (g == backlog_first_due(s->q, backlog_stream_key(&g->stream), s->now_ms) ||
            g == backlog_first_due_delay(s->q, s->now_ms)) &&
           !(backlog_precedes(shared, &front) && is_fetching(s->in, shared));
}

/* Returns true if neither a delivery nor trimming can free memory until a message of g is resident. */
static bool
is_stuck(const struct step *s, const struct backlog_segment *g)
{
    return s->q->counts.in_flight == 0 && (g->leader.is_trimmed || selective_is_starved(s->lq) ||
                                           waiting_ready(s->q, s->now_ms) == NULL);
}

/* Returns the limits for the fetch's next record. They are 0 if it must wait for memory. */
static struct page_in_limits
limits_of(const struct step *s, const struct fetch *fetch, const struct backlog_segment *g)
{
    uint64_t min_bytes = needed_bytes(g);
    bool is_awaited = s->is_starved || g->leader.is_trimmed;
    uint64_t allowed_bytes = pager_available(s->b, g, is_awaited ? MEMORY_DELIVER : MEMORY_SPARE);
    uint64_t max_bytes = s->b->memory.has_pressure ? s->b->pager.limits.min_bytes : UINT64_MAX;
    /* The reserve is only for the next message. A later one might have to wait for another segment,
     * and its memory could then be missing for that segment's message. */
    if (allowed_bytes < min_bytes && is_awaited && is_stuck(s, g) && may_be_next(s, g)) {
        allowed_bytes = pager_available(s->b, g, MEMORY_PROGRESS);
        max_bytes = 1;
    }
    /* Trimming may use the last reserve for a message that neither a consumer nor a full disk will
     * keep in memory. */
    bool is_deletion = allowed_bytes < min_bytes && g->leader.is_trimmed &&
                       (!s->is_starved || pager_front_end_ms(s->q, g) <= s->now_ms) &&
                       (!queue_forwards(s->q) || disk_space_allows_page_out(s->b));
    if (is_deletion)
        allowed_bytes = pager_available(s->b, g, MEMORY_DELETE);
    /* A large message that dispatch would hold back must not take the publishers' memory either. */
    if (!g->leader.is_trimmed && memory_is_at_reserve(s->b, charges_largest(g->charges), s->q))
        allowed_bytes = min_u64(allowed_bytes, DEMAND_BYTES);
    if (allowed_bytes < min_bytes && s->is_starved)
        memory_note_held(s->b, s->q);
    if (allowed_bytes < min_bytes || fetch->quota_bytes == 0)
        return (struct page_in_limits){0};
    if (broker_is_contended(s->b))
        max_bytes = min_u64(max_bytes, PAGER_CONTENDED_BYTES);
    return (struct page_in_limits){is_deletion ? 1 : min_u64(fetch->quota_bytes, max_bytes),
                                   allowed_bytes};
}

/* Returns true if the message is not due soon, and trimming does not need it either. While g is
 * trimmed, it remembers when its first remaining message expires. */
static bool
is_too_early(const struct step *s, struct backlog_segment *g, const struct stored_message *stored)
{
    const struct message *m = &stored->message;
    uint64_t until_ms = s->now_ms + (g->stream.key_size > 0 ? TAKE_MS : 0);
    bool is_early = g->stream.kind == BACKLOG_WAITING && m->ready_ms > until_ms;
    if (!g->leader.is_trimmed || !backlog_has_message(g, stored->number))
        return is_early;
    struct backlog_head head = {stored->number, message_waiting_since_ms(m), message_entered_ms(m),
                                queue_own_ttl_end_ms(s->q, message_own_ttl_end_ms(m))};
    if (queue_forwards(s->q)) /* Trimming then also applies the retention. */
        head.ttl_end_ms = min_u64(
            head.ttl_end_ms, queue_retention_end_ms(s->q, false, message_retained_since_ms(m)));
    g->leader.head = head;
    return is_early && min_u64(queue_ttl_end_ms(s->q, head.entered_ms, head.waiting_ms),
                               head.ttl_end_ms) > s->now_ms;
}

/* Pages in the data that the fetch has, within the limits, and starts its next read if it
 * needs more. */
static void
run_fetch(struct step *s,
          struct fetch *fetch,
          struct backlog_segment *g,
          struct page_in_limits limits)
{
    struct backlog_reader *reader = &fetch->reader;
    struct page_in_builder builder;
    struct stored_message stored;
    enum reader_result result;
    uint32_t max_count = fetch->demand > 0 ? fetch->demand : UINT32_MAX;
    bool is_done = false;
    backlog_reader_seek(s->b, reader, g, g->front.offset, reader->chunk_bytes);
    page_in_begin(&builder, g, limits.allowed_bytes);
    while ((result = backlog_reader_next(s->b, reader, g, &stored)) == READER_MESSAGE) {
        is_done = is_too_early(s, g, &stored) || builder.count == max_count;
        bool is_wanted = !is_done && builder.memory_bytes < limits.wanted_bytes;
        g->leader.is_unreadable = false;
        if (!page_in_add(&builder, g, &stored, is_wanted) ||
            (!is_wanted && backlog_has_message(g, stored.number)))
            break;
    }
    if (builder.count > 0 || builder.refused_bytes > 0)
        g->leader.refused_bytes = (uint32_t)builder.refused_bytes;
    if (result == READER_UNREADABLE)
        g->leader.is_unreadable = s->lq->pager.has_had_unreadable = true;
    is_done = is_done || result == READER_END || (fetch->demand > 0 && builder.count > 0);
    fetch->quota_bytes = is_done ? 0 : excess_u64(fetch->quota_bytes, builder.memory_bytes);
    if (is_done)
        fetch->demand = 0;
    if (reader->chunk_bytes >= LINGER_BYTES && has_spare_slots(s))
        backlog_reader_read_ahead(s->b, reader, g, CHUNK_BYTES);
    if (page_in_has_effect(&builder, g)) {
        s->has_progress = true;
        g->leader.is_trimmed = false;
        fetch->used_ms = s->now_ms;
    }
    /* No read is pending, so only the timer can lead to an attempt with a more urgent need. */
    if (builder.refused_bytes > 0)
        timer_advance(s->b, queue_timer(s->lq, TIMER_PAGE_IN), 0);
    /* What plan_due_delays() reads beyond the limit must be able to move to shared segments. */
    if (backlog_is_delay_stream(s->q, &g->stream) && is_due(g, s->now_ms) &&
        !pager_may_look_ahead(s->b, s->q))
        pager_page_in(s->b, s->lq, &builder);
    else
        pager_read_ahead(s->b, s->lq, &builder);
}

/* Returns true if a finished fetch should keep its unused data, because the same
 * segment will probably be needed again soon. */
static bool
may_linger(const struct step *s, const struct fetch *fetch)
{
    return fetch->reader.chunk_bytes >= LINGER_BYTES && s->now_ms < fetch->used_ms + LINGER_MS &&
           has_spare_slots(s);
}

/* Planning can use up the turn. The step then still pages in once, or all later steps would plan the
 * same fetches in vain. */
static bool
is_throttled(const struct step *s)
{
    return s->has_progress ? pager_is_throttled(s->b) : s->was_throttled;
}

/* Runs all fetches. Returns true if one of them is likely to page in messages that are
 * already due. */
static bool
run_fetches(struct step *s)
{
    struct timer *timer = queue_timer(s->lq, TIMER_PAGE_IN);
    bool is_reading = false;
    for (struct fetch *fetch = s->in->fetches; fetch < s->in->fetches + FETCHES_MAX; fetch++) {
        if (fetch->reader.segment == 0)
            continue;
        struct backlog_segment *g = backlog_find(s->q, fetch->reader.segment);
        struct page_in_limits limits =
            g == NULL ? (struct page_in_limits){0} : limits_of(s, fetch, g);
        if (limits.wanted_bytes > 0) {
            /* A fetch without data can always start its read. */
            if (fetch->reader.read.state != READ_DONE || !is_throttled(s))
                run_fetch(s, fetch, g, limits);
            else
                timer_advance(s->b, timer, 0);
            g = backlog_find(s->q, fetch->reader.segment);
        } else if (fetch->quota_bytes > 0) {
            if (g != NULL)
                g->leader.refused_bytes = needed_bytes(g);
            g = NULL; /* The segment is gone, or it waits for memory. */
            timer_advance(s->b, timer, s->now_ms + BLOCKED_MS);
        }
        if (g == NULL || (fetch->quota_bytes == 0 && !may_linger(s, fetch)))
            end_fetch(s->b, s->lq, fetch);
        else if (fetch->quota_bytes == 0)
            timer_advance(s->b, timer, fetch->used_ms + LINGER_MS);
        else
            is_reading = is_reading || (!g->leader.is_unreadable && is_due(g, s->now_ms));
    }
    return is_reading;
}

/* --- Steps --- */

static bool
has_waiting_segments(const struct queue *q)
{
    return q->counts.paged > q->counts.paged_dead;
}

void
page_in_on_demand(struct broker *b, struct leader_queue *lq)
{
    struct pager_queue *pq = &lq->pager;
    if (pq->page_in != NULL && pq->page_in->is_stepping)
        return;
    if (list_is_empty(&pq->polls) && !pq->is_trimming &&
        (!has_waiting_segments(lq->queue) ||
         (!leader_queue_has_demand(lq) && lq->queue->totals.delivered < pq->check_at_delivered)))
        return;
    key_plan_repeat(lq->queue, KEY_WAIT_FETCH);
    /* A delay of 1 ms would limit the rate of a consumer with a small prefetch. */
    if (backlog_first_shared(lq->queue, b->clock.time_ms) != NULL &&
        b->clock.time_ms >= pq->look_ahead_until_ms && pager_is_starved(b, lq))
        timer_set_due(b, queue_timer(lq, TIMER_PAGE_IN));
    else
        timer_advance(b, queue_timer(lq, TIMER_PAGE_IN), 0);
}

static bool
may_have_due_segment(const struct queue *q, uint64_t now_ms)
{
    return has_waiting_segments(q) &&
           (keys_are_active(q) || backlog_first_due(q, slice_of(NULL, 0), now_ms) != NULL);
}

bool
page_in_is_expected(const struct broker *b, const struct leader_queue *lq)
{
    const struct page_in *in = lq->pager.page_in;
    return may_have_due_segment(lq->queue, b->clock.time_ms) &&
           (in == NULL || !in->is_finished || keys_search_is_interrupted(lq->queue));
}

bool
page_in_is_exhausted(const struct broker *b, const struct leader_queue *lq)
{
    const struct page_in *in = lq->pager.page_in;
    return !may_have_due_segment(lq->queue, b->clock.time_ms) ||
           (in != NULL && in->is_exhausted &&
            backlog_first_due(lq->queue, slice_of(NULL, 0), b->clock.time_ms) == NULL);
}

void
page_in_stop(struct broker *b, struct leader_queue *lq)
{
    struct page_in *in = lq->pager.page_in;
    for (unsigned i = 0; in != NULL && i < FETCHES_MAX; i++)
        backlog_reader_release(b, &in->fetches[i].reader);
    mem_free(in);
    lq->pager.page_in = NULL;
}

static struct page_in *
page_in_of(struct broker *b, struct leader_queue *lq)
{
    if (lq->pager.page_in != NULL)
        return lq->pager.page_in;
    struct page_in *in = mem_calloc(1, sizeof *in);
    for (unsigned i = 0; i < FETCHES_MAX; i++)
        end_fetch(b, lq, &in->fetches[i]);
    in->delivered = lq->queue->totals.delivered;
    lq->pager.page_in = in;
    return in;
}

/* Returns true if look-ahead has stopped only until the messages of blocked keys are paged out. */
static bool
awaits_room(struct step *s)
{
    struct selection selection;
    if (!s->is_starved || !s->lq->pager.needs_room || pager_may_look_ahead(s->b, s->q) ||
        s->b->pager.limits.budget_bytes == 0 || !disk_space_allows_page_out(s->b))
        return false;
    s->visits += SELECTION_STEPS / WORK_VISIT_STEPS;
    bool has_blocked = selection_make(s->b, s->lq, 0, SELECT_BLOCKED, &selection);
    selection_fini(&selection);
    return has_blocked;
}

/* Delivers what has been paged in. If is_reading is false, also completes the requests
 * that would otherwise wait for more. */
static void
deliver(struct step *s, bool is_reading)
{
    struct page_in *in = s->in;
    if (s->has_progress || in->starved_ms == 0 || !s->is_starved)
        in->stalled_ms = 0;
    else /* A longer time between two steps means that the leader was suspended. */
        in->stalled_ms += min_u64(s->now_ms - in->starved_ms, CHECK_EVERY_MS);
    /* A read that hangs must not hold an AMQP drain forever. */
    in->is_finished = s->is_starved && (!is_reading || in->stalled_ms >= READER_UNAVAILABLE_MS);
    if (s->is_starved)
        in->is_exhausted = !is_reading;
    polls_after_page_in(s->b, s->lq);
    dispatch(s->b, s->lq);
    in->is_finished = false;
    if (in->starved_ms != 0)
        s->b->pager.wait_ms += s->now_ms - in->starved_ms;
    in->starved_ms = is_reading && pager_is_starved(s->b, s->lq) ? s->now_ms : 0;
}

void
page_in_step(struct broker *b, struct leader_queue *lq)
{
    struct timer *timer = queue_timer(lq, TIMER_PAGE_IN);
    struct step s = {.b = b, .lq = lq, .q = lq->queue, .now_ms = b->clock.time_ms};
    if (b->is_quiet) {
        timer_set(b, timer, 0);
        return;
    }
    pager_note_consumers(b, lq);
    if (!has_waiting_segments(s.q) || !pager_has_consumers(b, lq)) {
        page_in_stop(b, lq);
        lq->pager.check_at_delivered = s.q->totals.delivered + 1;
        polls_after_page_in(b, lq);
        dispatch(b, lq);
        return;
    }
    s.window = pager_window_of(b, s.q, 0);
    s.in = page_in_of(b, lq);
    s.in->is_stepping = true;
    s.was_throttled = pager_is_throttled(b);
    polls_after_page_in(b, lq);
    s.is_starved = pager_is_starved(b, lq);
    plan(&s);
    bool is_reading = run_fetches(&s);
    if (s.has_progress)
        key_plan_repeat(s.q, KEY_WAIT_FETCH);
    /* If no fetch is free, planning of the key streams continues when a read
     * completes. */
    bool continues = s.has_progress || (s.in->has_more_keys && free_fetch(&s) != NULL);
    uint64_t delivered = s.q->totals.delivered;
    bool was_trimming = lq->pager.is_trimming;
    deliver(&s, is_reading || continues || awaits_room(&s));
    s.in->is_stepping = false;
    work_charge(b, WORK_VISIT_STEPS * s.visits);
    uint64_t margin = (s.window.high_bytes - s.window.low_bytes) / pager_average_bytes(s.q);
    lq->pager.check_at_delivered = delivered + max_u64(margin / 2, 1);
    uint64_t pause_ms = list_is_empty(&lq->pager.polls) ? CHECK_EVERY_MS : BLOCKED_MS;
    /* page_in_on_demand() has ignored what deliver() asked for, including the needs of trimming. */
    continues = continues || s.q->totals.delivered != delivered ||
                (!s.is_starved && pager_is_starved(b, lq)) ||
                (!was_trimming && lq->pager.is_trimming);
    /* Receive requests and drains wait for the end of the search as they do for a page-in. */
    if (keys_search_is_interrupted(s.q)) {
        (void)waiting_ready(s.q, s.now_ms);
        continues = true;
    }
    timer_advance(b, timer, continues ? 0 : s.now_ms + pause_ms);
    await_delayed_fronts(&s);
}
