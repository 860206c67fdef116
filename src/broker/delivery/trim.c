/* Trims a queue in passes. A pass first expires the head of each priority, and then drops the
 * surplus. At a paged-out message, it deletes the whole segment if it can, and otherwise marks the
 * segment for the pager and stops. */
#include "broker/delivery/trim.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/page_records.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/delivery/expiry.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/throttle.h"
#include "queue/message/capacity.h"
#include "queue/message/earlier_ttl.h"
#include "queue/message/keys.h"

/* A change of the queue is examined after this time, so that a busy queue needs few passes. */
#define CHECK_MS       20
#define UNREADABLE_MS  1000
/* A congested consumer counts as reading for this long after its connection has sent something. */
#define READING_MS     5000
/* Expiry waits while this many of its dead letters are being forwarded. */
#define FORWARDING_MAX 64

struct pass {
    struct broker *b;
    struct leader_queue *lq;
    struct queue *q;
    uint64_t now_ms;
    uint64_t next_ms; /* The time for the next pass, or UINT64_MAX. */
    bool has_spared;  /* True if a head has not expired because of trim_spares(). */
    /* The segment with the first paged-out message of each priority, or NULL. Index 0 is for the
     * segments of an `ordered` queue, which mix the priorities. */
    struct backlog_segment *fronts[MESSAGE_PRIORITIES + 1];
};

/* --- Lengths --- */

static struct queue_length
waiting_length(const struct queue *q)
{
    return (struct queue_length){q->waiting.count + q->counts.paged - q->counts.paged_dead,
                                 q->counts.waiting_bytes};
}

enum bound { AT_LEAST, AT_MOST };

/* Returns the time from which the messages of g count as ready. */
static uint64_t
counts_from_ms(const struct backlog_segment *g, enum bound bound)
{
    if (bound == AT_LEAST)
        return g->last_ready_ms;
    return g->stream.kind == BACKLOG_WAITING ? g->front.ready_ms : 0;
}

/* Returns a bound for the ready messages, because an estimate for a segment that is partly due could
 * drop too many. Lowers *next_ms to the time at which another segment counts. */
static struct queue_length
ready_length(const struct broker *b,
             const struct leader_queue *lq,
             enum bound bound,
             uint64_t *next_ms)
{
    const struct queue *q = lq->queue;
    struct queue_length length = waiting_length(q);
    if (bound == AT_LEAST || !delays_are_behind(b, lq)) {
        length.messages -= lq->delays.count;
        length.bytes -= lq->delays.bytes;
    }
    SEGMENT_FOREACH (g, q) {
        if (g->stream.kind == BACKLOG_DEAD || counts_from_ms(g, bound) <= b->clock.time_ms)
            continue;
        length.messages -= g->left.messages;
        length.bytes -= g->left.waiting_bytes;
        *next_ms = min_u64(*next_ms, counts_from_ms(g, bound));
    }
    return length;
}

static bool
exceeds_limit(const struct queue *q, struct queue_length length)
{
    return queue_exceeded_limit(q, (struct queue_size){0, 0, length.messages, length.bytes}, 4) !=
           SETTING_COUNT;
}

static bool
may_have_surplus(const struct queue *q)
{
    return queue_drops_head(q) && exceeds_limit(q, waiting_length(q));
}

enum failure
trim_check_keeps(const uint64_t *settings, const struct queue *q)
{
    bool keeps = settings[SETTING_MAX_LENGTH] > 0 && settings[SETTING_MAX_LENGTH_BYTES] > 0 &&
                 (settings[SETTING_MESSAGE_TTL_MS] > 0 || (q != NULL && queue_forwards(q)));
    return keeps ? FAILURE_NONE : FAILURE_TARGET_EXPIRES;
}

bool
trim_may_expire(const struct queue *q, const struct message *m)
{
    return (q->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT ||
            (m != NULL && m->fields.ttl_ms != 0 && !q->stops_ttl)) &&
           !queue_forwards(q);
}

uint64_t
trim_ready_count(const struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    uint64_t count = excess_u64(waiting_length(q).messages, delays_count(b, lq));
    return queue_drops_head(q) ? min_u64(count, q->settings[SETTING_MAX_LENGTH]) : count;
}

struct queue_length
trim_length_with(const struct broker *b,
                 const struct leader_queue *lq,
                 struct queue_length added,
                 bool counts_delayed)
{
    const struct queue *q = lq->queue;
    struct queue_length all = waiting_length(q);
    all = (struct queue_length){all.messages + added.messages, all.bytes + added.bytes};
    if (counts_delayed || (!queue_drops_head(q) && !exceeds_limit(q, all)))
        return all;
    /* With drop-head, a length that is too low would let the limit displace messages. */
    enum bound bound = queue_drops_head(q) ? AT_MOST : AT_LEAST;
    struct queue_length ready = ready_length(b, lq, bound, &(uint64_t){0});
    work_charge(b, WORK_VISIT_STEPS * q->segments.count);
    return (struct queue_length){ready.messages + added.messages, ready.bytes + added.bytes};
}

/* Returns an estimate of the memory that the messages beyond the length limits would use. */
static uint64_t
surplus_bytes(const struct queue *q, struct queue_length ready)
{
    return max_u64(excess_u64(ready.bytes, q->settings[SETTING_MAX_LENGTH_BYTES]),
                   excess_u64(ready.messages, q->settings[SETTING_MAX_LENGTH]) *
                       pager_average_bytes(q));
}

/* --- Consumers that have prefetch left --- */

static bool
has_reading_consumer(const struct broker *b, const struct leader_queue *lq)
{
    return !list_is_empty(&lq->dispatch.congested) &&
           CONTAINER_OF(lq->dispatch.congested.head.prev, struct consumer, in_congested)
                       ->congested_ms +
                   READING_MS >
               b->clock.mono_ms;
}

/* Returns true if a consumer or receive request waits for a message that the queue has. The message
 * may be paged out, or a removal may just have unblocked it. A selective consumer counts until it
 * has examined all messages, including those whose delays have just ended. */
static bool
has_waiting_consumer(const struct broker *b, const struct leader_queue *lq)
{
    bool may_page_in = page_in_is_expected(b, lq);
    if (lq->dispatch.ready_selective > 0 &&
        (may_page_in || !selective_is_starved(lq) || delays_are_behind(b, lq)))
        return true;
    return (leader_queue_accepts_any(lq) || !list_is_empty(&lq->pager.polls)) &&
           (may_page_in || waiting_ready(lq->queue, b->clock.time_ms) != NULL);
}

/* A snoozed message becomes ready just as its hold ends, and either timer can run first. */
static bool
is_unthrottled(const struct broker *b, const struct leader_queue *lq)
{
    return throttle_allows(lq) || throttle_wait_ms(b, lq) == 0;
}

/* Returns true if messages of size_bytes must stay for a consumer that is about to take them. They
 * may use as much memory as if they were in flight. */
static bool
awaits_consumer(const struct broker *b, const struct leader_queue *lq, uint64_t size_bytes)
{
    return (has_reading_consumer(b, lq) || has_waiting_consumer(b, lq)) &&
           queue_delivers(lq->queue) && is_unthrottled(b, lq) && !memory_is_short(b) &&
           size_bytes <= memory_queue_max_bytes(b, lq->queue) / 2;
}

/* --- Passes --- */

static void
repeat_at(struct pass *p, uint64_t at_ms)
{
    p->next_ms = min_u64(p->next_ms, at_ms);
}

/* Returns true if the pass may add a record. Otherwise schedules the next pass. */
static bool
may_remove(struct pass *p)
{
    bool may = !p->b->is_quiet && work_may_continue(p->b) && !batch_is_overdue(p->b);
    if (!may)
        repeat_at(p, p->now_ms);
    return may;
}

static struct waiting_place
front_place(const struct backlog_segment *g)
{
    return (struct waiting_place){g->front.ready_ms, g->front.order};
}

static void
find_fronts(struct pass *p)
{
    SEGMENT_FOREACH (g, p->q) {
        struct backlog_segment **front = &p->fronts[g->stream.priority];
        g->leader.is_trimmed = false;
        if (g->stream.kind != BACKLOG_DEAD &&
            (*front == NULL || waiting_place_precedes(front_place(g), front_place(*front))))
            *front = g;
    }
}

/* Asks the pager for the first messages of g. Returns false if they cannot be read. */
static bool
await_page_in(struct pass *p, struct backlog_segment *g)
{
    g->leader.is_trimmed = p->lq->pager.is_trimming = true;
    repeat_at(p, p->now_ms + (g->leader.is_unreadable ? UNREADABLE_MS : CHECK_MS));
    return !g->leader.is_unreadable;
}

/* Returns when m must leave the head. In a queue that forwards, a head that is past its retention
 * cannot wait for the periodic step, because it holds back the expired messages behind it. */
static uint64_t
head_end_ms(const struct message *m)
{
    uint64_t ttl_end_ms = message_ttl_end_ms(m);
    uint64_t end_ms = queue_deadline_ms(m->queue, false, message_clocks(m));
    return end_ms < ttl_end_ms && queue_forwards(m->queue) ? end_ms : ttl_end_ms;
}

/* Handles a head that is the first message of g. The manifest has only bounds for the message's
 * times to live, so the message may be paged in before it expires. */
static void
expire_front(struct pass *p, struct backlog_segment *g)
{
    uint64_t at_ms = pager_front_end_ms(p->q, g);
    uint64_t all_ms =
        min_u64(earlier_ttl_last_end_ms(p->q, g), queue_own_ttl_end_ms(p->q, g->max_ttl_end_ms));
    if (at_ms > p->now_ms) {
        repeat_at(p, at_ms);
    } else if (queue_forwards(p->q) || g->stream.kind != BACKLOG_WAITING || all_ms > p->now_ms ||
               (at_ms <= g->front.ready_ms &&
                awaits_consumer(p->b, p->lq, p->q->counts.memory_bytes))) {
        (void)await_page_in(p, g);
    } else if (may_remove(p)) {
        p->fronts[g->stream.priority] = NULL;
        (void)pager_drop_segments(p->b, p->lq, &(uint64_t){g->id}, 1, REMOVED_EXPIRED);
        notifications_schedule(p->b, p->lq);
        repeat_at(p, p->now_ms);
    }
}

/* Returns true if a message of any priority in an ordered segment may come before this place. */
static bool
is_behind_ordered(const struct pass *p, struct waiting_place place)
{
    return p->fronts[0] != NULL && waiting_place_precedes(front_place(p->fronts[0]), place);
}

/* Forwarding is slower than expiry, so a large backlog would be paged out again as dead letters. A
 * queue with a length limit does not wait, because its expired messages would count. */
static bool
awaits_forwarding(const struct queue *q)
{
    return q->counts.dead_for[DEAD_EXPIRED] >= FORWARDING_MAX && !trim_has_length_limit(q) &&
           forward_is_flowing(q);
}

static void
expire_heads(struct pass *p)
{
    uint32_t resident = 0; /* The indexes of p->fronts that follow a resident message. */
    for (struct message *m = waiting_first(p->q), *next; m != NULL; m = next) {
        uint8_t priority = m->fields.priority;
        bool is_before_ordered = !is_behind_ordered(p, waiting_place_of(m));
        bool is_head = is_before_ordered && !backlog_precedes(p->fronts[priority], m);
        uint64_t end_ms = head_end_ms(m);
        bool is_spared = end_ms <= p->now_ms && trim_spares(m, p->now_ms);
        if (is_head && end_ms <= p->now_ms && !is_spared && !awaits_forwarding(p->q) &&
            may_remove(p)) {
            next = waiting_next(m);
            expiry_remove(p->b, p->lq, m);
            continue;
        }
        resident |= is_before_ordered;
        if (is_head) {
            resident |= 1u << priority;
            p->has_spared |= is_spared;
            repeat_at(p, is_spared ? p->now_ms + CHECK_MS : end_ms);
        }
        next = waiting_first_of(p->q, priority + 1);
    }
    /* A message that is not a head could not expire after its page-in, and would be paged out again. */
    for (unsigned i = 0; i <= MESSAGE_PRIORITIES; i++)
        if (p->fronts[i] != NULL && (resident >> i & 1) == 0 &&
            !is_behind_ordered(p, front_place(p->fronts[i])))
            expire_front(p, p->fronts[i]);
}

/* Returns the resident message of an `ordered` queue that has been ready longest, or NULL. Such a
 * queue ignores priorities. A search in delivery order would have to skip all delayed messages. */
static struct message *
longest_ready(const struct pass *p)
{
    struct message *first = NULL;
    for (struct message *m = waiting_first(p->q); m != NULL;
         m = waiting_first_of(p->q, m->fields.priority + 1))
        if (first == NULL || waiting_place_precedes(waiting_place_of(m), waiting_place_of(first)))
            first = m;
    return first != NULL && first->ready_ms <= p->now_ms ? first : NULL;
}

static struct message *
first_resident(const struct pass *p)
{
    return keys_keep_order(p->q) ? longest_ready(p) : waiting_due(p->q, NULL, p->now_ms);
}

/* Returns true if a message with this priority and place is dropped after the one at `place` in g. */
static bool
follows(const struct pass *p,
        const struct backlog_segment *g,
        struct waiting_place place,
        uint8_t priority,
        struct waiting_place other)
{
    return keys_keep_order(p->q) || priority == g->stream.priority
               ? waiting_place_precedes(place, other)
               : priority > g->stream.priority;
}

/* Returns the next message to drop, or NULL if it is in g. g may be NULL. */
static struct message *
first_ready(const struct pass *p, const struct backlog_segment *g)
{
    struct message *m = first_resident(p);
    if (m == NULL ||
        (g != NULL && follows(p, g, front_place(g), m->fields.priority, waiting_place_of(m))))
        return NULL;
    if (!keys_are_active(p->q) || !keys_keep_order(p->q) || m->fields.key_size == 0)
        return m;
    /* A requeued message became ready later than its successors, but is delivered before them. */
    struct message *head = keys_member_message(tree_first(keys_members(p->q, message_key(m), 0)));
    return head->state == MESSAGE_WAITING && head->ready_ms <= p->now_ms ? head : m;
}

/* Returns true if the next messages to drop are all those of g, and nothing needs their contents.
 * `ready` is the length of the queue's ready messages, including those of g. */
static bool
may_drop_segment(const struct pass *p, const struct backlog_segment *g, struct queue_length ready)
{
    const struct waiting_place last = {g->last_ready_ms, g->last_order};
    const struct message *m = first_resident(p);
    struct queue_length rest = {excess_u64(ready.messages, g->left.messages - 1),
                                excess_u64(ready.bytes, g->left.waiting_bytes)};
    if (queue_forwards(p->q) || g->last_ready_ms > p->now_ms || !exceeds_limit(p->q, rest) ||
        (m != NULL && !follows(p, g, last, m->fields.priority, waiting_place_of(m))))
        return false;
    SEGMENT_FOREACH (other, p->q)
        if (other != g && other->stream.kind != BACKLOG_DEAD &&
            other->front.ready_ms <= p->now_ms &&
            !follows(p, g, last, other->stream.priority, front_place(other)))
            return false;
    return true;
}

/* Returns the surplus_bytes() that later passes will drop. is_complete is false while the consumers
 * may be able to take more messages at once. */
static uint64_t
drop_surplus(struct pass *p, bool is_complete)
{
    /* Unfinished expiry may remove the surplus, and may have left p->fronts incomplete. */
    bool is_expiring = p->next_ms <= p->now_ms || p->lq->pager.is_trimming;
    struct queue_length ready = ready_length(p->b, p->lq, AT_LEAST, &p->next_ms);
    struct backlog_segment *g = NULL;
    for (unsigned i = 0; i <= MESSAGE_PRIORITIES; i++) {
        struct backlog_segment *f = p->fronts[i];
        if (f != NULL && f->front.ready_ms <= p->now_ms &&
            (g == NULL || follows(p, f, front_place(f), g->stream.priority, front_place(g))))
            g = f;
    }
    while (exceeds_limit(p->q, ready)) {
        uint64_t bytes = surplus_bytes(p->q, ready);
        if (!is_complete || awaits_consumer(p->b, p->lq, bytes)) {
            repeat_at(p, p->now_ms + CHECK_MS);
            return has_reading_consumer(p->b, p->lq) || (g != NULL && g->leader.is_unreadable)
                       ? 0
                       : bytes;
        }
        /* Nothing must wait for an unreadable segment of another priority. */
        if (is_expiring || !may_remove(p))
            return p->next_ms <= p->now_ms + CHECK_MS ? bytes : 0;
        struct message *m = first_ready(p, g);
        if (m == NULL && g != NULL && may_drop_segment(p, g, ready)) {
            (void)pager_drop_segments(p->b, p->lq, &(uint64_t){g->id}, 1, REMOVED_OVERFLOWED);
            dispatch_soon(p->b, p->lq);
            repeat_at(p, p->now_ms);
            return bytes;
        }
        if (m == NULL)
            return g != NULL && await_page_in(p, g) ? bytes : 0;
        ready.messages = excess_u64(ready.messages, 1);
        ready.bytes = excess_u64(ready.bytes, message_length_bytes(m));
        expiry_drop(p->b, p->lq, m);
    }
    return 0;
}

/* Runs one pass. Returns true if it has spared a message with a time to live of 0. */
static bool
trim(struct broker *b, struct leader_queue *lq, bool is_complete)
{
    struct queue *q = lq->queue;
    struct pass p = {.b = b, .lq = lq, .q = q, .now_ms = b->clock.time_ms, .next_ms = UINT64_MAX};
    uint64_t dead = q->counts.dead;
    lq->surplus_mib = 0;
    lq->pager.is_trimming = false;
    if (queue_is_frozen(q)) {
        repeat_at(&p, p.now_ms + CHECK_MS);
    } else {
        find_fronts(&p);
        if (queue_has_ttl(q))
            expire_heads(&p);
        if (may_have_surplus(q))
            lq->surplus_mib = (uint16_t)min_u64(
                (drop_surplus(&p, is_complete) + (1u << 20) - 1) >> 20, UINT16_MAX);
        /* This charge comes last, because it must not use up the turn of the removals. */
        work_charge(b, WORK_VISIT_STEPS * q->segments.count);
    }
    if (lq->pager.is_trimming)
        page_in_on_demand(b, lq);
    if (p.next_ms <= p.now_ms && (q->counts.dead > dead || !work_may_continue(b)))
        timer_set_due(b, queue_timer(lq, TIMER_TRIM));
    else if (p.next_ms != UINT64_MAX)
        timer_advance(b, queue_timer(lq, TIMER_TRIM), p.next_ms);
    return p.has_spared;
}

void
trim_step(struct broker *b, struct leader_queue *lq)
{
    if (!queue_is_frozen(lq->queue) &&
        (lq->trim.offered.order != lq->queue->next_order || has_waiting_consumer(b, lq)))
        dispatch_soon(b, lq);
    if (trim(b, lq,
             !list_is_linked(&lq->dispatch.in_dirty) && !timer_is_set(&lq->timers[TIMER_DISPATCH])))
        dispatch_soon(b, lq);
}

bool
trim_is_behind(const struct leader_queue *lq, uint64_t at_ms)
{
    const struct queue *q = lq->queue;
    if (!queue_has_ttl(q))
        return lq->surplus_mib > 0;
    for (const struct message *m = waiting_first(q); m != NULL;
         m = waiting_first_of(q, m->fields.priority + 1))
        if (head_end_ms(m) <= at_ms)
            return true;
    SEGMENT_FOREACH (g, q)
        if (g->stream.kind != BACKLOG_DEAD && pager_front_end_ms(q, g) <= at_ms)
            return true;
    return lq->surplus_mib > 0;
}

bool
trim_is_pending(const struct leader_queue *lq)
{
    return lq->surplus_mib > 0 || lq->pager.is_trimming;
}

/* --- Dispatch --- */

static void
end_offer(const struct broker *b, struct leader_queue *lq)
{
    lq->trim.offered = (struct waiting_place){b->clock.time_ms, lq->queue->next_order};
}

bool
trim_is_offering(const struct broker *b, const struct leader_queue *lq)
{
    return lq->queue->counts.with_ttl > 0 && lq->trim.offered.order != lq->queue->next_order &&
           awaits_consumer(b, lq, lq->queue->counts.memory_bytes);
}

bool
trim_spares(const struct message *m, uint64_t now_ms)
{
    if (queue_ttl_ms(m->queue, message_entered_ms(m)) != 0 &&
        message_fields_ttl_ms(&m->fields) != 0)
        return false;
    const struct leader_queue *lq = leader_queue_use(m->queue);
    struct message_clocks clocks = {
        message_retained_since_ms(m), CLOCK_STOPPED,
        m->fields.ttl_kind == TTL_TOTAL ? message_own_ttl_end_ms(m) : CLOCK_STOPPED, 0};
    return message_own_deliveries(m) == 0 && queue_deadline_ms(m->queue, false, clocks) > now_ms &&
           (m->order >= lq->trim.offered.order || m->ready_ms > lq->trim.offered.ready_ms);
}

void
trim_begin(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if (lq->trim.offered.ready_ms ==
        0) /* After a change of settings, only a dispatch ends the offer. */
        end_offer(b, lq);
    lq->surplus_mib = may_have_surplus(q); /* The first pass measures it. */
    if (lq->surplus_mib > 0 || (queue_has_ttl(q) && waiting_length(q).messages > 0))
        timer_advance(b, queue_timer(lq, TIMER_TRIM), 0);
}

void
trim_after_dispatch(struct broker *b, struct leader_queue *lq, bool is_complete)
{
    const struct queue *q = lq->queue;
    const struct message *first = waiting_first(q);
    if (is_complete && !awaits_consumer(b, lq, q->counts.memory_bytes))
        end_offer(b, lq);
    if (is_complete && (trim_is_pending(lq) || may_have_surplus(q) ||
                        (first != NULL && head_end_ms(first) <= b->clock.time_ms)))
        (void)trim(b, lq, true);
    else if (may_have_surplus(q) || (queue_has_ttl(q) && waiting_length(q).messages > 0))
        timer_advance(b, queue_timer(lq, TIMER_TRIM), b->clock.time_ms + CHECK_MS);
}
