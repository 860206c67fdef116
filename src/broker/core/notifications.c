/* Decides when a notification is due, and writes its details. */
#include "broker/core/notifications.h"

#include "broker/core/audit.h"
#include "broker/core/event_draft.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outages.h"
#include "queue/events.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/requeue.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

/* A queue may have this many notifications of one kind in quick succession, and regains one in each
 * notification-interval-secs. Each of them lengthens the next pause by BURST_STEP_MS. A burst thus
 * spans the two minutes for which holdfastctl notify may delay its first message. */
#define BURST_MAX     12
#define BURST_STEP_MS 2000

/* The least time between two notifications about ended queues. */
#define ENDED_EVERY_MS (UINT64_C(3600) * 1000)

void
broker_notify_leader(
    struct broker *b, uint64_t previous, uint64_t term, const char *reason, uint64_t leaderless_ms)
{
    struct event_draft d;
    broker_set_actor(b, NULL);
    batch_begin(b, true);
    event_begin(b, &d, EVENT_LEADER, NULL);
    json_put_u64(&d.w, "node", b->state->epoch_leader);
    json_put_u64(&d.w, "previous", previous);
    json_put_u64(&d.w, "term", term);
    json_put_string(&d.w, "reason", reason);
    json_put_u64(&d.w, "leaderless_ms", leaderless_ms);
    event_put_unless_zero(&d, OUTAGE_DETAIL, outage_start_ms(b, leaderless_ms));
    event_finish(b, &d);
}

/* The problem "messages-dropped" ends with its queue, and a delay queue with x-expires often ends
 * before anyone has seen it. */
void
notify_unroutable(struct broker *b, const struct queue *q)
{
    const unsigned rules = drops_current(q, b->clock.time_ms).rules;
    struct event_draft d;
    if (!(rules >> DROP_DEAD_ROUTE & 1) || drops_are_expected(q) ||
        lifetime_expects_drops(q, rules))
        return;
    event_begin(b, &d, EVENT_EXPIRED, q);
    json_put_u64(&d.w, "count", ledger_removed(q, REMOVED_UNROUTABLE));
    json_put_bool(&d.w, "unroutable", true);
    event_finish(b, &d);
}

/* The event omits the routing key, because every key that may see the source gets it. */
void
notify_unroutable_bin(struct broker *b, const struct queue *bin)
{
    struct event_draft d;
    event_begin_for_bin(b, &d, EVENT_UNROUTABLE, bin, 1);
    d.fields = (struct record_event){.at_ms = d.fields.at_ms,
                                     .action = d.fields.action,
                                     .queue = d.fields.queue,
                                     .name = d.fields.name};
    event_finish(b, &d);
}

/* A bin of the current millisecond waits for the next notification, which covers that millisecond. */
void
notify_ended_queues(struct broker *b)
{
    const struct stored_event *last = events_newest_in_series(
        b->state, &(struct record_event){.action = EVENT_QUEUE_ENDED, .actor_kind = ACTOR_CLUSTER});
    const struct queue *largest = NULL;
    uint64_t count = 0;
    if (last != NULL && b->clock.time_ms < last->fields.at_ms + ENDED_EVERY_MS)
        return;
    BIN_FOREACH (bin, b->state) {
        if (bin->bin->cause != TRASH_ENDED || bin->counts.messages == 0 ||
            (last != NULL && bin->created_ms < last->fields.at_ms))
            continue;
        if (bin->created_ms >= b->clock.time_ms) {
            b->state->trash.is_changed = true;
            continue;
        }
        count++;
        if (largest == NULL || bin->counts.messages > largest->counts.messages)
            largest = bin;
    }
    if (largest == NULL)
        return;
    struct event_draft d;
    batch_begin(b, true);
    event_begin_for_bin(b, &d, EVENT_QUEUE_ENDED, largest, largest->counts.messages);
    json_put_u64(&d.w, "others", count - 1);
    event_finish(b, &d);
}

static uint64_t
interval_ms(const struct queue *q)
{
    return 1000 * q->settings[SETTING_NOTIFICATION_INTERVAL_SECS];
}

/* Returns when the next notification of one kind is due, given the number of unreported items, the
 * time of the previous notification and the length of its burst. Returns UINT64_MAX if there is
 * nothing to report. */
static uint64_t
due_ms(const struct queue *q, uint64_t unreported, uint64_t notified_ms, uint8_t burst)
{
    uint64_t pause_ms = burst < BURST_MAX ? (uint64_t)burst * BURST_STEP_MS : UINT64_MAX;
    return unreported == 0 ? UINT64_MAX : notified_ms + min_u64(pause_ms, interval_ms(q));
}

/* Returns true if a notification is due now, and then counts it in *burst. */
static bool
take_turn(const struct broker *b,
          const struct queue *q,
          uint64_t unreported,
          uint64_t notified_ms,
          uint8_t *burst)
{
    if (due_ms(q, unreported, notified_ms, *burst) > b->clock.time_ms)
        return false;
    *burst = (uint8_t)(excess_u64(*burst, (b->clock.time_ms - notified_ms) / interval_ms(q)) + 1);
    return true;
}

/* Returns the number of messages that the subscriptions of q have missed. */
static uint64_t
count_missed(const struct state *s, const struct queue *q)
{
    uint64_t missed = 0;
    const struct subscription *sub = subscription_first_of(s, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub))
        missed += sub->fields.position.missed;
    return missed;
}

/* If only a policy has made a queue temporary, the problem messages-dropped still reports it. */
static bool
expects_expiry(const struct queue *q)
{
    return q->is_transient || drops_are_expected(q);
}

static uint64_t
unreported_expired(const struct queue *q)
{
    uint64_t count = q->ledger.removed[REMOVED_EXPIRED_UNDELIVERED] - q->notified.expired_total;
    return count > 0 && expects_expiry(q) ? 0 : count;
}

static uint64_t
unreported_dead(const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    return q->notified.dead_since + min_u64(lq->forward.unreported, q->counts.dead);
}

void
notifications_schedule(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    const struct notified *n = &q->notified;
    uint64_t dead_ms = due_ms(q, unreported_dead(lq), n->dead_ms, lq->bursts.dead);
    uint64_t missed_ms = due_ms(q, n->missed_since, n->missed_ms, lq->bursts.missed);
    uint64_t expired_ms = due_ms(q, unreported_expired(q), n->expired_ms, lq->bursts.expired);
    uint64_t at_ms = min_u64(min_u64(dead_ms, missed_ms), expired_ms);
    if (at_ms != UINT64_MAX)
        timer_set(b, queue_timer(lq, TIMER_NOTIFICATION), at_ms);
}

static void
add_notification(struct broker *b,
                 const struct queue *q,
                 enum event_action action,
                 uint64_t count,
                 uint64_t total)
{
    struct event_draft d;
    batch_begin(b, true);
    event_begin(b, &d, action, q);
    json_put_u64(&d.w, "count", count);
    json_put_u64(&d.w, "total", total);
    if (action == EVENT_DEAD_LETTERS && queue_dead_route(q, DEAD_NACK).form == DEAD_TO_EXCHANGE)
        json_put_bool(&d.w, "forwards", true);
    event_finish(b, &d);
}

void
notifications_send(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if (take_turn(b, q, unreported_dead(lq), q->notified.dead_ms, &lq->bursts.dead)) {
        add_notification(b, q, EVENT_DEAD_LETTERS, unreported_dead(lq),
                         queue_dead_letters(b->state, q));
        lq->forward.unreported = 0;
    }
    if (take_turn(b, q, q->notified.missed_since, q->notified.missed_ms, &lq->bursts.missed))
        add_notification(b, q, EVENT_MISSED, q->notified.missed_since, count_missed(b->state, q));
    if (take_turn(b, q, unreported_expired(q), q->notified.expired_ms, &lq->bursts.expired))
        add_notification(b, q, EVENT_EXPIRED, unreported_expired(q),
                         q->ledger.removed[REMOVED_EXPIRED_UNDELIVERED]);
    notifications_schedule(b, lq);
}
