/* Samples a queue from its counters and the first nodes of its trees, without iterating
 * over messages. */
#include "diagnostics/sample.h"

#include "base/minmax.h"
#include "broker/backlog/pager_status.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/memory.h"
#include "broker/delivery/cutoffs.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/outage.h"
#include "broker/publish/rejections.h"
#include "broker/topic/backfill.h"
#include "diagnostics/rates.h"
#include "diagnostics/subscriptions.h"
#include "queue/backlog/backlog.h"
#include "queue/jobs/schedule.h"
#include "queue/message/dedup.h"
#include "queue/message/drops.h"
#include "queue/message/keys.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

static void
read_tasks(struct queue_sample *f, const struct queue *q, uint64_t now_ms)
{
    const struct queue_task *task;
    f->task_ms = f->task_failed_ms = 0;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++) {
        uint64_t last_ms = task->state == TASK_RUNNING ? now_ms : task->ended_ms;
        bool is_newest = f->task_ms == 0;
        if (task->kind == TASK_DRY_REPLAY)
            continue;
        if (is_newest && task->state == TASK_FAILED) {
            f->task_failed_ms = task->ended_ms;
            f->task_moved = task->moved;
            f->task_failure = task->failure;
        }
        if (last_ms > f->task_ms)
            f->task_ms = last_ms;
    }
}

static void
read_move_and_import(struct queue_sample *f, const struct queue *q)
{
    const struct queue_task *task = f->is_subscription_dlq ? NULL : task_running(q, TASK_IMPORT);
    f->move_phase = q->fence.phase == FENCE_MOVED ? FENCE_NONE : q->fence.phase;
    f->import_task = task != NULL ? task->id : (struct uuid){0};
    f->import_bytes = task != NULL ? task->cursor.position : 0;
}

static void
read_backlog(struct queue_sample *f, const struct broker *b, const struct queue *q)
{
    const struct queue_paging paging = broker_queue_paging(q);
    f->unreadable_segments = (uint32_t)paging.unreadable_segments;
    f->unreadable_messages = paging.unreadable_messages;
    f->is_look_ahead_full = paging.is_at_look_ahead_limit;
    f->is_held = memory_is_held(b, q);
    f->resident_percent =
        (uint32_t)(100 * memory_queue_used_bytes(q) / memory_queue_max_bytes(b, q));
    f->disk_bytes = q->topic != NULL ? topic_archive_bytes(q->topic) : q->counts.segment_bytes;
}

static void
read_failures(struct queue_sample *f, const struct queue *q, uint64_t now_ms)
{
    static const struct failures none = {.deliveries = 0};
    const struct failures *failures = q->is_paused ? NULL : failures_current(q, now_ms);
    if (failures == NULL)
        failures = &none;
    f->failed = failures->deliveries;
    f->failure_events = (uint8_t)min_u64(failures->events, FAILURES_OUTAGE);
    f->failed_messages = (uint8_t)failures->messages;
    f->share = failures_share(failures);
    f->high_share_ms = failures->high_ms;
    f->failing_since_ms = failures->since_ms;
    f->outage_ms = failures->outage_ms;
    f->failure_cause = failures->cause;
    f->has_failed_message = f->retrying > 0 || failures_have_message(q, failures);
    f->blocked = failures_count_blocked(q, failures);
    bool spares_others = failures_spare_other_keys(q);
    f->is_series_of_one_key = spares_others && f->failed > 0 && !failures->has_other_key;
    f->is_share_of_one_key = spares_others && f->share.failed > 0 && !f->share.has_other_key;
}

static void
read_subscriptions(struct queue_sample *f, const struct state *s, const struct queue *q)
{
    const struct subscription *sub =
        q->subscription_count > 0 ? subscription_first_of(s, slice_from_text(q->name)) : NULL;
    f->is_paused = false;
    f->lag = f->missed = 0;
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        if (sub->fields.position.is_paused)
            f->is_paused = true;
        f->lag += subscription_lag(sub);
        f->missed += sub->fields.position.missed;
    }
    f->missed_ms = f->missed > 0 ? q->notified.missed_ms : 0;
    f->missing_queues = q->topic != NULL ? topic_missing_queues(q->topic) : 0;
}

static void
read_foreign_dead_letters(struct queue_sample *f, const struct state *s, const struct queue *q)
{
    const struct message *first = waiting_first(q);
    const struct tree_node *last = tree_last(&q->messages);
    const struct message *newest = last != NULL ? CONTAINER_OF(last, struct message, in_ids) : NULL;
    bool is_forwarded =
        f->waiting > 0 && newest != NULL && forwarded_is_failure(first != NULL ? first : newest);
    f->forwarded_ms = is_forwarded ? newest->fields.received_ms : 0;
    f->has_foreign_dead_letter =
        is_forwarded || (first != NULL ? first->delivery.source_queue != 0
                                       : f->waiting > 0 && queue_is_dead_target(s, q));
}

static void
read_drops(struct queue_sample *f, const struct queue *q, uint64_t now_ms)
{
    const struct drops drops = drops_current(q, now_ms);
    bool is_problem =
        drops.count > 0 && !drops_are_expected(q) && !lifetime_expects_drops(q, drops.rules);
    f->first_drop_ms = is_problem ? drops.first_ms : 0;
    f->last_drop_ms = is_problem ? drops.last_ms : 0;
}

/* A subscription's dead letters stay in its own queue once NAME.dlq is full. */
static bool
is_stopped_by_dead(const struct queue_sample *f, const struct broker *b, const struct queue *q)
{
    uint64_t percent =
        max_u64(max_u64(f->messages_percent, f->memory_percent), f->resident_percent);
    if (2 * q->counts.dead > q->counts.messages && percent >= SAMPLE_FULL_PERCENT)
        return true;
    return f->lag > 0 && !f->is_paused && broker_is_leading(b) && subscription_has_full_dlq(b, q);
}

/* An oversized message counts for longer, because its publisher may not notice the loss. */
static uint16_t
rejection_code(const struct broker *b, const struct queue *q, uint64_t now_ms)
{
    const struct rejection *rejection = broker_rejection(b, q);
    const struct oversized *oversized = broker_oversized(b, q);
    if (rejection != NULL)
        return rejection->code;
    return oversized != NULL && sample_age_ms(oversized->at_ms, now_ms) < HOUR_MS ? oversized->code
                                                                                  : 0;
}

void
sample_read_queue(struct queue_sample *f,
                  const struct state *s,
                  const struct broker *b,
                  const struct queue *q,
                  uint64_t now_ms)
{
    struct queue_live live;
    broker_queue_live(b, q, &live);
    f->retrying = live.retrying;
    f->delayed = live.columns[STATS_DELAYED] - live.retrying;
    f->waiting =
        q->counts.messages - q->counts.dead - q->counts.in_flight - live.columns[STATS_DELAYED];
    f->in_flight = q->counts.in_flight;
    f->dead = dead_letters_count(s, q);
    f->dead_elsewhere = !queue_owns_dlq(q) ? queue_dead_letters(s, q) - f->dead : 0;
    f->oldest_age_ms = sample_age_ms(backlog_first_ready_ms(q), now_ms);
    f->consumers = (uint32_t)live.columns[STATS_SUBSCRIBERS];
    f->consumers_ready = (uint32_t)live.ready_consumers;
    f->consumers_unresponsive = live.unresponsive_consumers;
    f->polls = (uint32_t)live.polls;
    f->rate_limited_until_ms = live.rate_limited_until_ms;
    f->messages_percent = 100 * q->counts.messages / q->settings[SETTING_MAX_MESSAGES];
    f->memory_percent = 100 * queue_memory_bytes(q) / q->settings[SETTING_MAX_MESSAGES_MEMORY];
    read_foreign_dead_letters(f, s, q);
    f->has_key_limit = keys_are_limited(q);
    f->is_subscription = queue_is_topic_controlled(q);
    f->is_subscription_dlq = queue_of_dlq(s, q) != NULL;
    f->is_delivery_paused = q->is_paused;
    f->forwards = queue_forwards(q);
    f->is_forwarding = forward_is_flowing(q);
    f->is_delay_queue = forward_is_delay_queue(q);
    f->is_expiry_blocked =
        q->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT && forward_has_lasting_head(q);
    f->has_failing_schedule = schedule_first_failing(q) != NULL;
    f->rejection_code = rejection_code(b, q, now_ms);
    f->dedup_ids = q->dedups.count;
    read_failures(f, q, now_ms);
    f->is_endpoint_down = !q->is_paused && outage_if_long(q, now_ms) != NULL;
    f->is_cut_off = cutoffs_current(q, now_ms).rounds >= CUTOFFS_MANY;
    read_drops(f, q, now_ms);
    read_tasks(f, q, now_ms);
    read_move_and_import(f, q);
    read_backlog(f, b, q);
    read_subscriptions(f, s, q);
    f->is_stopped_by_dead = is_stopped_by_dead(f, b, q);
}

uint64_t
sample_incidents(const struct queue *q)
{
    uint64_t count = q->totals.tasks_failed;
    for (enum rejection_reason reason = 0; reason < REJECTION_REASONS; reason++)
        count += q->totals.rejected[reason];
    for (enum dead_reason reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        count += q->totals.dead_for[reason];
    return count;
}

uint64_t
sample_in_flight_since_ms(const struct session *x)
{
    if (x->unacked_count == 0)
        return 0;
    const struct message *m = CONTAINER_OF(list_first(&x->unacked), struct message, in_unacked);
    return x->leader != NULL ? m->delivered_ms : msg_history_delivered_ms(m);
}
