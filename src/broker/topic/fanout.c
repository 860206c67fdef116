/* Publishes to topics. The PUBLISH record does not list the receiving subscriptions, because it
 * goes into the archive unchanged. The leader logs its own decisions in separate records before
 * the PUBLISH:
 *
 * - A SUBSCRIPTION_SEEK record marks a subscription whose queue is full as behind, so that it
 *   skips the message and later catches up from the archive.
 * - A MATCHES record lists the subscriptions whose filters match. Followers never evaluate a
 *   filter, so nodes with different versions of the matcher still have the same state.
 * - For an exchange, a ROUTE record lists the receiving queues instead (broker/topic/route.h). For any
 *   other topic, it lists the bins that keep the message (broker/publish/unroutable.h). */
#include "broker/topic/fanout.h"

#include "base/mem.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/publish/unroutable.h"
#include "broker/tenant/filter_pace.h"
#include "broker/tenant/storage_quota.h"
#include "broker/topic/archive.h"
#include "broker/topic/archive_trim.h"
#include "broker/topic/backfill.h"
#include "broker/topic/route.h"
#include "broker/topic/spool.h"
#include "broker/topic/subscriber_rules.h"
#include "filter/binding_index.h"
#include "filter/bindings.h"
#include "filter/form.h"
#include "queue/import.h"
#include "queue/message/message_source.h"
#include "queue/metadata.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"
#include "rpc/exchange.h"

#include <assert.h>
#include <string.h>

/* The work on filters, in the steps of filter/view.h, that a publish may cause without
 * being charged to its tenant's rate limit (broker/tenant/filter_pace.h). This allowance is
 * enough for ordinary filters. The work budget (broker/core/work.h) counts it too. */
#define FREE_STEPS_PER_BYTE         2
#define FREE_STEPS_PER_SUBSCRIPTION 16
#define PREFETCH_DISTANCE           4 /* In subscriptions. */

/* Starts loading the subscriptions and predicates that follow the subscription at `index`. They
 * are scattered over the heap, so cache misses would otherwise dominate the time for filters. */
static inline __attribute__((always_inline)) void
prefetch_after(const struct topic *t, uint32_t index)
{
    if (index + 2 * PREFETCH_DISTANCE >= t->reader_count)
        return;
    const struct subscription *far = t->readers[index + 2 * PREFETCH_DISTANCE];
    const char *predicate = (const char *)t->readers[index + PREFETCH_DISTANCE]->predicate;
    __builtin_prefetch(&far->predicate);
    __builtin_prefetch(&far->fields.position.is_behind);
    if (predicate != NULL) {
        __builtin_prefetch(predicate);
        __builtin_prefetch(predicate + 64);
    }
}

/* Returns true if the topic keeps the messages for the subscription while it is behind. */
static bool
can_catch_up(const struct subscription *sub)
{
    return sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] > 0 || spool_serves(sub);
}

/* Returns the rate limit (broker/tenant/filter_pace.h) of the tenant that pays for evaluating the
 * subscription's filter, or NULL if the publisher pays.
 *
 * A JMS subscriber needs only the consume permission, so it must not be able to throttle the
 * publishers. The messages wait in the topic's archive or spool while
 * the subscriber exceeds its rate limit. */
static uint64_t *
subscriber_pace(const struct subscription *sub)
{
    return sub->fields.options.language == FILTER_JMS_SELECTOR && can_catch_up(sub) &&
                   sub->queue != NULL && sub->is_subscriber
               ? &sub->queue->tenant->archive_filter_pace_ns
               : NULL;
}

/* Returns true if the subscription must fall behind, because its tenant exceeds its rate limit, or
 * because the current request has already done too much work for other subscribers. */
static bool
is_out_of_pace(const struct broker *b, const struct subscription *sub)
{
    const uint64_t *pace_ns = subscriber_pace(sub);
    return pace_ns != NULL && (filter_pace_wait_ms(*pace_ns, b->clock.mono_ms) > 0 ||
                               work_turn_steps(b) > 4 * FILTER_STEPS_MAX);
}

static bool
set_bit_cb(void *ctx, const struct slice *owner)
{
    uint8_t *bits = ctx;
    unsigned slot = subscription_of_owner(owner)->fields.slot;
    bits[slot / 8] |= (uint8_t)(1u << slot % 8);
    return true;
}

/* If the topic has bindings, fills a bitmap of the slots whose bindings match. */
static void
match_bindings(const struct topic *t, struct filter_view *view, uint8_t bound[MATCHES_BYTES])
{
    if (t->bindings == NULL)
        return;
    memset(bound, 0, MATCHES_BYTES);
    binding_index_search(t->bindings, view, set_bit_cb, bound);
}

/* Evaluates the subscription's filter, and adds the work to view->steps unless a JMS subscriber
 * pays for it. Returns FANOUT_UNKNOWN if is_out_of_pace(). `bound` is from match_bindings(). */
static enum fanout_match
match_filter(const struct broker *b,
             struct subscription *sub,
             struct filter_view *view,
             const uint8_t *bound)
{
    if (!sub->is_compiled && sub->fields.options.language == FILTER_BINDINGS) {
        unsigned slot = sub->fields.slot;
        bool is_bound =
            sub->topic->topic->bindings != NULL && (bound[slot / 8] >> slot % 8 & 1) != 0;
        return is_bound || view->is_exhausted ? FANOUT_MATCH : FANOUT_NO_MATCH;
    }
    const struct predicate *p = sub->is_compiled ? sub->predicate : subscription_predicate(sub);
    uint64_t *pace_ns = subscriber_pace(sub);
    if (pace_ns == NULL || view->is_exhausted)
        return predicate_matches(p, view) ? FANOUT_MATCH : FANOUT_NO_MATCH;
    if (is_out_of_pace(b, sub))
        return FANOUT_UNKNOWN;
    uint64_t publisher_steps = view->steps;
    view->steps = 0;
    bool is_match = predicate_matches(p, view);
    work_charge(b, view->steps);
    filter_pace_charge(pace_ns, b->clock.mono_ms,
                       excess_u64(view->steps, FREE_STEPS_PER_SUBSCRIPTION));
    if (view->is_exhausted) {
        /* The view may have decoded only a part of the message. */
        struct message_source source = view->source;
        filter_view_fini(view);
        filter_view_init(view, source);
    }
    view->steps = publisher_steps;
    return is_match ? FANOUT_MATCH : FANOUT_NO_MATCH;
}

static struct message_source
source_of(const struct broker *b,
          const struct blob *body,
          struct message_fields fields,
          const struct labels *labels)
{
    fields.body_size = body->size - fields.key_size - fields.attributes_size;
    fields.received_ms = b->clock.time_ms;
    return message_source_of(body->data, &fields, labels);
}

enum fanout_match
fanout_match_behind(const struct broker *b,
                    const struct queue *topic,
                    const struct publish_fields *publish)
{
    const struct topic *t = topic->topic;
    const struct labels labels = publish_labels(publish);
    struct filter_view view;
    enum fanout_match result = FANOUT_NO_MATCH;
    filter_view_init(&view, source_of(b, publish->body, publish->fields, &labels));
    uint8_t bound[MATCHES_BYTES];
    match_bindings(t, &view, bound);
    for (uint32_t i = 0; i < t->reader_count && result != FANOUT_MATCH; i++) {
        struct subscription *sub = t->readers[i];
        if (!sub->fields.position.is_behind)
            continue;
        if (t->filter_slots[i] == TOPIC_UNFILTERED) {
            result = FANOUT_MATCH;
            break;
        }
        enum fanout_match match = match_filter(b, sub, &view, bound);
        if (match != FANOUT_NO_MATCH)
            result = view.is_exhausted ? FANOUT_UNKNOWN : match;
    }
    work_charge(b, view.steps + WORK_VISIT_STEPS * t->reader_count);
    filter_view_fini(&view);
    return result;
}

/* Evaluates a message against the filter of each subscription that could receive it
 * now, and stores the results in lq->fanout.matches. Returns the work for which the publisher
 * pays, in the steps of filter/view.h. A value above FILTER_STEPS_MAX means that the
 * evaluation stopped early and lq->fanout.matches is incomplete. */
static uint64_t
match_filters(const struct broker *b,
              struct leader_queue *lq,
              const struct blob *body,
              const struct message_fields *requested,
              const struct labels *labels)
{
    const struct topic *t = lq->queue->topic;
    struct filter_view view;
    filter_view_init(&view, source_of(b, body, *requested, labels));
    uint8_t bound[MATCHES_BYTES];
    match_bindings(t, &view, bound);
    if (lq->fanout.matches == NULL)
        lq->fanout.matches = mem_alloc(MATCHES_BYTES);
    memset(lq->fanout.matches, 0, MATCHES_BYTES);
    lq->fanout.unknown_matches = 0;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        struct subscription *sub = t->readers[i];
        if (t->filter_slots[i] == TOPIC_UNFILTERED)
            continue;
        prefetch_after(t, i);
        if (sub->fields.position.is_behind)
            continue;
        enum fanout_match match = match_filter(b, sub, &view, bound);
        if (match == FANOUT_NO_MATCH || subscriber_rejects_publisher(b, sub))
            continue;
        /* leave_full_ones_behind() defers an unknown match to a catch-up. */
        if (match == FANOUT_UNKNOWN)
            lq->fanout.unknown_matches++;
        lq->fanout.matches[sub->fields.slot / 8] |= (uint8_t)(1u << sub->fields.slot % 8);
    }
    uint64_t steps = view.steps;
    work_charge(b, steps + WORK_VISIT_STEPS * t->reader_count);
    filter_view_fini(&view);
    lq->fanout.matched_body = body;
    return steps;
}

static bool
has_filters(const struct topic *t)
{
    for (uint32_t i = 0; i < t->reader_count; i++)
        if (t->filter_slots[i] != TOPIC_UNFILTERED)
            return true;
    return false;
}

/* Evaluates the filters within the limits on their work. Returns 0 or an error code. */
static enum failure
check_filters(const struct broker *b,
              const struct leader_queue *lq,
              struct tenant *tenant,
              const struct publish_fields *publish)
{
    const struct topic *t = lq->queue->topic;
    struct labels labels = publish_labels(publish);
    uint64_t now_ms = b->clock.mono_ms;
    if (filter_pace_wait_ms(tenant->publish_filter_pace_ns, now_ms) > 0 && has_filters(t))
        return FAILURE_FILTER_RATE;
    uint64_t steps =
        match_filters(b, leader_queue_use(lq->queue), publish->body, &publish->fields, &labels);
    bool is_exhausted = steps > FILTER_STEPS_MAX;
    uint64_t free_steps = (uint64_t)publish->body->size * FREE_STEPS_PER_BYTE +
                          (uint64_t)t->reader_count * FREE_STEPS_PER_SUBSCRIPTION;
    filter_pace_charge(&tenant->publish_filter_pace_ns, now_ms,
                       is_exhausted ? steps : excess_u64(steps, free_steps));
    return is_exhausted ? FAILURE_FILTER_WORK : FAILURE_NONE;
}

/* Returns the number of places to which the message that was just checked may go. */
static inline uint32_t
receiver_count(const struct broker *b, const struct leader_queue *lq)
{
    return topic_is_exchange(lq->queue) ? route_latest(b)->count : lq->queue->topic->reader_count;
}

/* Returns the queue that gets a copy at one of these places, or NULL. */
static inline const struct queue *
receiver_at(const struct broker *b, const struct leader_queue *lq, uint32_t i)
{
    const struct topic *t = lq->queue->topic;
    if (t->routing.type != ROUTING_NONE)
        return route_queue(b, i);
    return subscription_is_selected(t, i, lq->fanout.matches)
               ? subscription_destination(b->state, t->readers[i])
               : NULL;
}

/* Returns true if the publish needs space on disk for the copy at one of these places.
 * leave_full_ones_behind() omits the other copies if they do not fit. */
static inline bool
needs_copy(const struct broker *b, const struct leader_queue *lq, uint32_t i)
{
    return receiver_at(b, lq, i) != NULL &&
           (topic_is_exchange(lq->queue) ||
            !subscription_prefers_archive(lq->queue->topic->readers[i]));
}

/* The copies share their memory, but each needs its full size on disk if its queue pages it out.
 * A topic with subscriptions in the SNS form adds its name to the envelope. */
struct memory_charge
fanout_charge(const struct broker *b,
              const struct leader_queue *lq,
              const struct publish_fields *publish,
              struct memory_charge charge)
{
    uint64_t copies = 0;
    uint64_t needed = 0;
    for (uint32_t i = 0, count = receiver_count(b, lq); i < count; i++) {
        copies += receiver_at(b, lq, i) != NULL;
        needed += needs_copy(b, lq, i);
    }
    charge.resident_bytes += copies * message_max_cost_bytes(0, true) + ENVELOPE_BYTES +
                             STORED_NAME_BYTES + ARCHIVE_SEGMENT_COST_BYTES;
    charge.stored_bytes +=
        excess_u64(needed, 1) * (MESSAGE_COST_BYTES + admission_body_bytes(publish));
    return charge;
}

/* A new archive segment is charged to the topic's tenant, so its publisher would remain small and
 * could fill the reserves. The lag that keeps those segments could then never be read. */
static bool
lacks_segment_memory(const struct broker *b, const struct queue *q)
{
    if (memory_fits_below_reserves(b, ARCHIVE_SEGMENT_COST_BYTES))
        return false;
    struct archive_location next = topic_next_location_within(
        q->topic, spool_archive_max_bytes(b, q), max_u64(b->clock.time_ms, q->topic->last_ms));
    return next.is_archived && next.offset == 0;
}

/* Returns 0 if the tenant has memory and disk space for all copies of a message, and otherwise an
 * error code. The caller must have evaluated the filters. */
static enum failure
check_copies(const struct broker *b,
             const struct leader_queue *lq,
             const struct publish_fields *publish,
             const struct admission *how)
{
    const struct memory_charge one = admission_charge(publish);
    struct memory_charge all = fanout_charge(b, lq, publish, one);
    enum failure code = admission_check_memory(b, how, all);
    if (code != FAILURE_NONE || how->mode == ADMIT_PROGRESS)
        return code;
    if (lacks_segment_memory(b, lq->queue))
        return FAILURE_NO_MEMORY;
    if (all.stored_bytes == one.stored_bytes)
        return FAILURE_NONE;
    /* All backlogs are on the same disk, so any queue stands for them. */
    for (uint32_t i = 0, count = receiver_count(b, lq); i < count; i++)
        if (needs_copy(b, lq, i))
            return storage_quota_check_disk(b, how->tenant, receiver_at(b, lq, i),
                                            b->memory.pending.stored_bytes + all.stored_bytes);
    return FAILURE_NONE;
}

/* If a subscription's queue is full, the subscription catches up later from the archive or the
 * spool. Without either, it would lose the message, so the publish is rejected.
 *
 * fanout_publish() normally follows immediately, and reuses the result of the filters. */
struct admission_result
fanout_check(const struct broker *b,
             const struct leader_queue *lq,
             const struct publish_fields *publish,
             const struct admission *how)
{
    const struct topic *t = lq->queue->topic;
    bool is_exchange = topic_is_exchange(lq->queue);
    enum failure code =
        is_exchange ? route_check(b, lq, publish, how) : check_filters(b, lq, how->tenant, publish);
    if (code == FAILURE_NONE)
        code = check_copies(b, lq, publish, how);
    if (code == FAILURE_NONE && is_exchange)
        return route_result(b);
    bool has_archive = lq->queue->settings[SETTING_ARCHIVE_MAX_BYTES] > 0;
    for (uint32_t i = 0; code == FAILURE_NONE && !has_archive && i < t->reader_count; i++) {
        const struct subscription *sub = t->readers[i];
        if (subscription_is_selected(t, i, lq->fanout.matches) && sub->queue != NULL &&
            !can_catch_up(sub))
            code = subscription_admit(b, sub, how->mode, admission_length_bytes(publish));
    }
    if (code == FAILURE_QUEUE_FULL && how->allows_partial && !is_exchange)
        return (struct admission_result){SEND_OVERFLOWED, code};
    return (struct admission_result){code == FAILURE_NONE ? SEND_STORED : SEND_FAILED, code};
}

/* A subscription falls behind at most once per request, with one SUBSCRIPTION_SEEK record. */
uint64_t
fanout_max_bytes(const struct queue *topic, unsigned count)
{
    uint64_t subscriptions = topic->topic->reader_count;
    if (topic_is_exchange(topic))
        return count * (BATCH_RECORD_FIXED_BYTES +
                        ROUTE_ENTRY_BYTES * min_u64(topic->state->queue_count, LIMIT_ROUTE_QUEUES));
    if (subscriptions == 0)
        return 0;
    return subscriptions * (BATCH_RECORD_FIXED_BYTES + LIMIT_QUEUE_NAME_BYTES) +
           (uint64_t)count * (BATCH_RECORD_FIXED_BYTES + MATCHES_BYTES);
}

static void
leave_behind(struct broker *b, const struct subscription *sub)
{
    struct subscription_position position = sub->fields.position;
    position.is_behind = true;
    position.cursor = sub->topic->topic->end;
    subscription_move(b, sub, &position, false);
}

/* Returns true if the subscription may have another copy of size_bytes at the publisher's expense.
 * *share_bytes is 0 at first, and caches the share for the topic's other subscriptions. */
static bool
copy_fits(const struct broker *b,
          const struct subscription *sub,
          const struct tenant *publisher,
          uint64_t size_bytes,
          uint64_t *share_bytes)
{
    if (!subscription_prefers_archive(sub))
        return true;
    if (*share_bytes == 0)
        *share_bytes = subscription_share_bytes(b, sub, publisher);
    return subscription_backlog_bytes(sub->queue) + size_bytes <= *share_bytes;
}

/* Marks a subscription as behind if it would receive the message, but its queue is
 * full, the copy does not fit, or its tenant has exceeded the rate limit for filter evaluation. Such a
 * subscription catches up from the archive later. A subscription also falls behind at the end of
 * its rewind, where the catch-up pauses it. Returns the message's position in
 * the delivery order, which is after all earlier messages of the queues that receive
 * it now. */
static uint64_t
leave_full_ones_behind(struct broker *b,
                       const struct leader_queue *lq,
                       const struct tenant *publisher,
                       const struct message_fields *fields)
{
    const struct topic *t = lq->queue->topic;
    uint64_t copy_bytes = message_fields_blob_bytes(fields) + MESSAGE_COST_BYTES;
    uint64_t share_bytes = 0;
    /* Copies that nobody needs yet must not use up the publisher's memory. */
    bool has_spare = memory_available(b, MEMORY_SPARE, fields->account, NULL) > fields->body_size;
    uint64_t order = 1;
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct subscription *sub = t->readers[i];
        if (!subscription_is_selected(t, i, lq->fanout.matches))
            continue;
        /* fanout_check() has verified that a subscription that cannot catch up has capacity. */
        if (sub->queue == NULL || !can_catch_up(sub) ||
            (subscription_admit(b, sub, ADMIT_PUBLISH, fields->body_size) == FAILURE_NONE &&
             !is_out_of_pace(b, sub) && copy_fits(b, sub, publisher, copy_bytes, &share_bytes) &&
             !position_ends_before(&sub->fields.position, fields->received_ms) &&
             (has_spare || subscription_is_short(b, sub)))) {
            const struct queue *q = subscription_destination(b->state, sub);
            order = q != NULL && q->next_order > order ? q->next_order : order;
            continue;
        }
        leave_behind(b, sub);
    }
    return order;
}

/* Applies and adds a MATCHES record if any filter matches. */
static void
add_matches(struct broker *b, struct leader_queue *lq)
{
    size_t size = MATCHES_BYTES;
    static const uint8_t none[MATCHES_BYTES];
    if (memcmp(lq->fanout.matches, none, size) == 0)
        return;
    while (lq->fanout.matches[size - 1] == 0)
        size--;
    struct record record;
    record.type = RECORD_MATCHES;
    record.queue = lq->queue->number;
    record.matches = slice_of(lq->fanout.matches, size);
    topic_set_matches(lq->queue->topic, record.matches);
    batch_add(b, lq, &record);
}

/* Returns true if a quorum queue gets the message that was just checked, now or in a catch-up. */
static bool
reaches_quorum_queue(const struct broker *b, const struct leader_queue *lq)
{
    bool is_exchange = topic_is_exchange(lq->queue);
    for (uint32_t i = 0, count = receiver_count(b, lq); i < count; i++) {
        const struct subscription *sub = is_exchange ? NULL : lq->queue->topic->readers[i];
        const struct queue *q =
            sub != NULL && sub->fields.position.is_behind ? sub->queue : receiver_at(b, lq, i);
        if (q != NULL && declaration_is_quorum(metadata_slice(q->metadata)))
            return true;
    }
    return false;
}

static bool
has_receiver(const struct broker *b, const struct leader_queue *lq)
{
    for (uint32_t i = 0, count = receiver_count(b, lq); i < count; i++)
        if (receiver_at(b, lq, i) != NULL)
            return true;
    return false;
}

void
fanout_publish(struct broker *b,
               struct leader_queue *lq,
               const struct tenant *tenant,
               const struct publish_fields *requested,
               const struct blob *body,
               const struct record_publish *publish,
               const struct labels *labels)
{
    struct queue *q = lq->queue;
    const struct topic *t = q->topic;
    uint8_t envelope[ENVELOPE_BYTES];
    struct record record;
    struct record_publish *p = &record.publish;
    bool is_exchange = topic_is_exchange(q);
    /* A message without a queue needs a record only so that a retry is recognized. */
    if (is_exchange && !route_count(b, q) && publish->dedup.size == 0 &&
        publish->producer.seq == 0) {
        (void)batch_barrier(b);
        return;
    }
    record.type = RECORD_PUBLISH;
    record.queue = q->number;
    *p = *publish;
    /* Topic messages are always logged, because the archive is built from the log. */
    if (p->fields.durability == 0)
        p->fields.durability = 1;
    /* Keep acceptance times from decreasing if the previous leader's clock was
     * ahead. */
    if (p->fields.received_ms < t->last_ms)
        p->fields.received_ms = t->last_ms;
    if (!is_exchange && lq->fanout.matched_body != body)
        (void)match_filters(b, lq, body, &p->fields, labels);
    lq->fanout.matched_body = NULL;
    if (!is_exchange)
        p->order = leave_full_ones_behind(b, lq, tenant, &p->fields);
    const bool has_route = is_exchange || (unroutable_concerns_topic(q) && !has_receiver(b, lq) &&
                                           unroutable_route_topic(b, q, tenant, requested, body));
    if (p->fields.durability == 1 && reaches_quorum_queue(b, lq))
        p->fields.durability = 2; /* All copies share one record. */
    p->envelope = envelope_write(envelope, t->end.sequence, labels,
                                 subscriber_container_to_archive(b, q), slice_from_text(""));
    p->fields.envelope_size = (uint16_t)p->envelope.size;
    uint64_t max_bytes = spool_archive_max_bytes(b, q);
    p->location = topic_next_location_within(t, max_bytes, p->fields.received_ms);

    batch_begin(b, p->fields.durability == 2);
    if (has_route)
        p->order = route_log(b, lq);
    if (!is_exchange)
        add_matches(b, lq);
    p->encoded = batch_add(b, lq, &record);
    reply_log_add_body_ref(b, requested, p->encoded, p->fields.body_size);
    topic_publish(b->state, q, p, subscription_enqueued_cb, b);
    backfills_on_publish(b, q, p);
    work_charge(b, WORK_VISIT_STEPS * receiver_count(b, lq));
    if (p->location.is_archived)
        archive_trim_note_append(b, q, p->encoded.size);
    if (topic_archive_bytes(t) > max_bytes)
        fanout_trim(b, lq);
}

/* --- Archive limits --- */

/* The record is synced, because nodes delete files when it commits and a power failure
 * must not undo it. */
uint64_t
fanout_drop_segments(struct broker *b, struct queue *q, uint32_t count)
{
    uint64_t before = topic_archive_bytes(q->topic);
    const struct record record = {.type = RECORD_TOPIC_TRIM, .queue = q->number, .count = count};
    batch_apply(b, leader_queue_use(q), true, &record);
    uint64_t dropped_bytes = before - topic_archive_bytes(q->topic);
    b->disk.archived_bytes -= (int64_t)dropped_bytes;
    return dropped_bytes;
}

/* Returns the archive position of the first message that a subscription has yet to read and that
 * its queue would still retain if it had this publish delay, or TOPIC_NOT_NEEDED. A JMS subscriber
 * cannot retain messages forever, because any consumer can create one. */
static uint64_t
retained_from(const struct broker *b, const struct topic *t, uint32_t delay_secs)
{
    uint64_t from = TOPIC_NOT_NEEDED;
    work_charge(b, WORK_VISIT_STEPS * t->reader_count);
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct subscription *sub = t->readers[i];
        if (!sub->fields.position.is_behind || sub->queue == NULL)
            continue;
        uint64_t delay_ms = 1000 * max_u64(delay_secs, sub->queue->settings[SETTING_DELAY_SECS]);
        /* The age at which a copy expires is the deadline of one that was published at time 0. */
        uint64_t age_ms = queue_retention_end_ms(sub->queue, false, delay_ms);
        if (age_ms == UINT64_MAX && sub->is_subscriber)
            continue;
        struct cursor oldest = topic_seek(t, excess_u64(b->clock.time_ms + 1, age_ms));
        from = min_u64(from, max_u64(oldest.position, sub->fields.position.cursor.position));
    }
    return from;
}

/* Returns the archive position before which the messages are too old to keep. */
static uint64_t
expired_before(const struct broker *b, const struct queue *q)
{
    const struct topic *t = q->topic;
    uint64_t from_ms = excess_u64(b->clock.time_ms, DAY_MS * q->settings[SETTING_ARCHIVE_DAYS]);
    if (t->first == t->count || t->segments[t->first].last_ms >= from_ms)
        return 0;
    from_ms = import_earliest_archived_ms(q, from_ms);
    uint64_t end = min_u64(topic_seek(t, from_ms).position, retained_from(b, t, 0));
    end = min_u64(end, disk_space_archive_kept_from(b, q));
    /* The caller drops each segment that this loop passes, so none is passed twice. */
    for (uint32_t i = t->first; i < t->count && t->segments[i].start.position < end; i++) {
        const struct archive_segment *segment = &t->segments[i];
        uint64_t start = segment->start.position;
        if (i - t->first == LIMIT_BULK_MESSAGES ||
            (segment->delay_secs > 0 &&
             retained_from(b, t, segment->delay_secs) < start + segment->size_bytes))
            return start;
    }
    return end;
}

void
fanout_trim(struct broker *b, struct leader_queue *lq)
{
    struct queue *q = lq->queue;
    const struct topic *t = q->topic;
    bool is_spool = q->settings[SETTING_ARCHIVE_MAX_BYTES] == 0;
    if (is_spool && queue_is_importing(q))
        return; /* The subscribers that need the spool are imported after it. */
    /* spool_trim() limits the size of a spool. */
    uint64_t max_bytes = is_spool ? UINT64_MAX : q->settings[SETTING_ARCHIVE_MAX_BYTES];
    uint64_t needed_from = max_u64(is_spool ? spool_needed_from(q) : 0, expired_before(b, q));
    uint32_t count = 0;
    for (; count < t->count - t->first && count < LIMIT_BULK_MESSAGES; count++) {
        const struct archive_segment *segment = &t->segments[t->first + count];
        if (t->end.position - segment->start.position <= max_bytes &&
            segment->start.position + segment->size_bytes > needed_from)
            break;
    }
    if (count > 0)
        fanout_drop_segments(b, q, count);
}

void
broker_drop_segments(struct broker *b, uint64_t topic, uint32_t count)
{
    struct queue *q = state_queue(b->state, topic);
    uint64_t before = topic_archive_bytes(q->topic);
    assert(b->is_leading && count > 0);
    batch_pin(b);
    for (; count > LIMIT_BULK_MESSAGES; count -= LIMIT_BULK_MESSAGES)
        fanout_drop_segments(b, q, LIMIT_BULK_MESSAGES);
    fanout_drop_segments(b, q, count);
    audit_trim(b, q, EVENT_DROP, before - topic_archive_bytes(q->topic));
    batch_unpin(b);
}

struct queue *
exchange_alternate(struct broker *b, const struct queue *q)
{
    struct queue *to = state_queue_by_name(b->state, q->topic->routing.alternate);
    return topic_is_exchange(to) ? to : NULL;
}
