/* Redrives or purges one or many messages with one log record.
 *
 * A first pass finds the matching messages. A second pass changes them, iterating
 * exactly as followers do when they apply the record. The leader does not simply apply
 * the record, because it must also update its count of delayed messages and its
 * consumer state for each message.
 *
 * The record cannot express some conditions: a request may select messages by their contents, by
 * the failure reason that a consumer gave or by an earlier dry run, and a redrive skips messages with
 * a corrupt body or a job id that is taken. Each consecutive range of matching messages then gets its own
 * record, and all of these records are in one log entry.
 *
 * The record also concerns only resident messages, so the first pass pages in the
 * matches that are on disk. */
#include "broker/operator/operate.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/page_records.h"
#include "broker/backlog/pager.h"
#include "broker/broker.h"
#include "broker/core/audit.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/delivery/withdraw.h"
#include "broker/operator/as_of.h"
#include "broker/operator/match.h"
#include "broker/publish/admission.h"
#include "broker/topic/backfill.h"
#include "broker/trash/purge_bins.h"
#include "queue/jobs/job_index.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/origin.h"
#include "queue/message/outcomes.h"
#include "queue/record/record_check.h"
#include "queue/task.h"
#include "queue/topic/subscription.h"
#include "queue/trash/definition.h"

#include <assert.h>

/* An operation concerns the named queue, and possibly its dead-letter queue. */
enum { IN_QUEUE, IN_DLQ, PLACES };

/* The messages to redrive or purge that find_matches() has found in one queue. */
struct found {
    struct leader_queue *lq; /* The queue that contains the messages, or NULL if unused. */
    /* If lq is a dead-letter queue, the queue whose dead letters are selected. */
    const struct queue *source;
    uint64_t count; /* The matches, including those of durability 0. */
    /* The fields of the log record, which select the messages by id range and
     * filters. Their `count` includes only durable messages, because followers have
     * no others. */
    struct record_bulk fields;
    /* The filter on the consumer's failure reason, as in struct bulk. */
    const struct slice *text;
    const struct message_match *match;
    const struct as_of *as_of;
    bool includes_lag; /* See as_of_includes(). */
    bool is_sync;
};

/* Returns true if m meets the conditions that only the leader checks. Corruption is one
 * of them, because a body can become corrupt between the time when a record is logged
 * and the time when a node applies it after a restart. */
static bool
leader_selects(struct broker *b, const struct found *found, const struct message *m)
{
    return !(found->fields.is_redrive && m->is_damaged) &&
           (found->source == NULL || dead_letters_include(found->source, m)) &&
           as_of_includes(found->as_of, m, found->includes_lag) &&
           msg_history_has_text(m, found->text) && match_message(b, found->match, m);
}

/* The state of find_matches(). */
struct search {
    struct found *found; /* An array of PLACES elements. */
    struct bulk_result *result;
    uint64_t max;
    uint32_t examined;
    struct uuid last_examined;
    bool is_dry;
    struct broker *b;
    bool has_budget; /* True if `budget` limits the scan. */
    struct match_budget budget;
    struct addition redriven;
    enum failure code; /* The error with which the admission has stopped a redrive, or 0. */
    const struct bulk *bulk;
};

/* Returns true if the move whose dry run this is would take m. Otherwise counts m as remaining. */
static bool
would_move(const struct search *search, const struct message *m)
{
    const struct queue *to = state_queue(search->b->state, search->bulk->target);
    bool stays_dead = to != NULL && message_returns_dead(m, to);
    bool moves = to != NULL && m->fields.durability > 0 && !m->is_damaged &&
                 (stays_dead || !job_index_is_taken(to, m));
    search->result->taken += !moves;
    search->result->may_expire |= moves && !stays_dead && trim_may_expire(to, m);
    return moves;
}

/* Returns true if the promotion whose dry run this is would take m. */
static bool
would_promote(const struct search *search, const struct message *m)
{
    return m->ready_ms > search->b->clock.time_ms && !m->is_damaged &&
           promote_scope_includes(search->bulk->scope, m);
}

static enum scan_action
add_match_cb(void *ctx, struct message *m)
{
    struct search *search = ctx;
    struct found *found =
        &search->found[m->queue == search->found[IN_QUEUE].lq->queue ? IN_QUEUE : IN_DLQ];
    /* If a redrive stopped between two copies with one id, its next step would take the first
     * again if that has died again. The page-in merges the copies or gives them different ids. */
    if (found->fields.is_redrive && !search->is_dry && found->count > 0 &&
        uuid_compare(&m->id, &found->fields.last) == 0)
        return SCAN_PAGE_IN;
    /* The next step of a dry run begins after the last id, so this one takes all of its copies. */
    bool is_full = search->is_dry ? search->examined >= LIMIT_BULK_MESSAGES &&
                                        uuid_compare(&m->id, &search->last_examined) != 0
                                  : search->result->count == LIMIT_BULK_MESSAGES;
    if (is_full || search->result->count == search->max ||
        (search->has_budget && !match_budget_admits(&search->budget, m)))
        return SCAN_STOP;
    bool is_match = bulk_matches(&found->fields, m) && leader_selects(search->b, found, m);
    if (is_match && search->bulk->operation == BULK_REDRIVE_FORWARDED) {
        bool is_selected = origin_matches(m, search->bulk->origin);
        is_match = is_selected && !m->is_damaged &&
                   forwarded_may_return(search->b, search->bulk->credential,
                                        search->bulk->origin.size > 0, m);
        /* These dead letters stay too. The reply states a different reason for them. */
        search->result->taken += is_selected && !is_match;
    }
    if (is_match && search->bulk->operation == BULK_PROMOTION)
        is_match = would_promote(search, m);
    if (is_match && search->bulk->operation == BULK_MOVE)
        is_match = would_move(search, m);
    if (is_match && found->fields.is_redrive &&
        job_index_is_taken(search->found[IN_QUEUE].lq->queue, m)) {
        search->result->taken++;
        is_match = false;
    }
    if (is_match && found->fields.is_redrive) {
        search->redriven.size.waiting += !search->is_dry; /* A dry run needs no space. */
        search->redriven.size.waiting_bytes += message_length_bytes(m);
        search->code =
            admission_check_limits(search->b, found->lq, ADMIT_OPERATOR, &search->redriven);
        if (search->code != FAILURE_NONE)
            return SCAN_STOP;
    }
    if (is_match &&
        (found->fields.is_redrive || search->bulk->operation == BULK_REDRIVE_FORWARDED) &&
        trim_may_expire(
            found->fields.is_redrive ? search->found[IN_QUEUE].lq->queue : origin_queue(m), m)) {
        search->result->may_expire = true;
        if (search->bulk->forbids_expiry && !search->is_dry) {
            search->code = FAILURE_MAY_EXPIRE;
            return SCAN_STOP;
        }
    }
    search->examined++;
    search->last_examined = m->id;
    if (!is_match)
        return SCAN_CONTINUE;
    search->result->count++;
    if (found->count++ == 0)
        found->fields.first = m->id;
    found->fields.last = search->result->last_match = m->id;
    found->fields.count += m->fields.durability > 0;
    found->is_sync = found->is_sync || m->fields.durability == 2;
    return search->is_dry ? SCAN_CONTINUE : SCAN_PAGE_IN;
}

/* Finds the messages with ids up to result->last that match the bulk operation, and
 * stores their id range and count in found->fields. Unless is_dry is true, also pages
 * them in. Has the errors of scan_range(). */
static enum status
find_matches(struct broker *b,
             struct scan_range range,
             const struct bulk *bulk,
             bool is_dry,
             struct found found[PLACES],
             struct bulk_result *result)
{
    struct search search = {found,
                            result,
                            bulk->max == 0 ? UINT64_MAX : bulk->max,
                            .is_dry = is_dry,
                            .b = b,
                            .has_budget = message_match_is_set(&bulk->match),
                            .bulk = bulk};
    struct uuid after = bulk->only != NULL ? *bulk->only : bulk->after;
    bool has_after = bulk->only != NULL ? scan_step_id(&after, true) : bulk->has_after;
    range.is_resident_only = bulk->operation == BULK_EXPIRY || bulk->only != NULL;
    range.after = has_after ? &after : NULL;
    range.last = &result->last;
    range.min_ready_ms = bulk->operation == BULK_PROMOTION ? b->clock.time_ms + 1 : 0;
    range.may_page_in = !is_dry;
    range.need = bulk->operation == BULK_REDRIVE ? MEMORY_STORE : MEMORY_DELETE;
    struct scan_progress progress;
    const struct queue *q = found[IN_QUEUE].lq->queue;
    uint64_t paged = q->counts.paged + range.queue->counts.paged;
    enum status status = scan_range(b, &range, add_match_cb, &search, &progress);
    result->has_more = status != ST_OK || !progress.is_end;
    if (result->has_more || search.examined > 0)
        result->seen = progress.seen;
    if (search.code != FAILURE_NONE && result->count == 0)
        return search.code == FAILURE_TARGET_EXPIRES ? ST_DENIED
               : search.code == FAILURE_MAY_EXPIRE   ? ST_CONFLICT
                                                     : ST_RANGE;
    /* If the second of two copies with one id did not fit into memory, the next step visits both. */
    bool is_split = bulk->operation == BULK_REDRIVE && !is_dry && result->count > 0 &&
                    result->has_more &&
                    uuid_compare(&found[IN_QUEUE].fields.last, &result->seen) > 0;
    if (status != ST_OK || (!is_split && q->counts.paged + range.queue->counts.paged == paged))
        return status;
    /* A page-in can discard a duplicate, change the id of a copy or dead-letter a corrupt message,
     * so find the matches again. */
    range.is_resident_only = true;
    range.may_page_in = false;
    struct uuid last = is_split ? result->seen : scan_copy_bound(&result->seen, true);
    range.last = &last;
    result->count = 0;
    search.has_budget = false; /* The first scan has limited the range. */
    search.redriven = (struct addition){0};
    for (unsigned i = 0; i < PLACES; i++)
        found[i].count = found[i].fields.count = 0;
    uint64_t taken = result->taken;
    status = scan_range(b, &range, add_match_cb, &search, &progress);
    result->taken = taken;
    if (!progress.is_end) {
        result->has_more = true;
        if (uuid_compare(&progress.seen, &result->seen) < 0)
            result->seen = progress.seen;
    }
    return is_split && result->count == 0 ? ST_NOMEM : status;
}

/* Returns true if the operation has neither a filter nor a limit on the number of messages. */
static bool
is_unfiltered(const struct bulk *bulk)
{
    return bulk->only == NULL && bulk->max == 0 && bulk->reasons == 0 && bulk->before_ms == 0 &&
           bulk->key.size == 0 && bulk->text == NULL && !message_match_is_set(&bulk->match);
}

/* Returns true if the operation is a purge that selects messages only by state, id range and
 * bulk->as_of. */
static bool
purges_all(const struct bulk *bulk)
{
    return bulk->operation == BULK_PURGE && is_unfiltered(bulk);
}

bool
bulk_is_final(const struct bulk *bulk)
{
    return bulk->only != NULL || bulk->key.size > 0 || message_match_is_set(&bulk->match);
}

static enum removal_reason
removal_of(const struct queue *q, const struct bulk *bulk)
{
    if (bulk->operation == BULK_EXPIRY)
        return REMOVED_EXPIRED;
    return bulk->operation == BULK_REDRIVE || bulk_is_final(bulk) || !trash_accepts(q, TRASH_PURGED)
               ? REMOVED_DELETED
               : REMOVED_PURGED;
}

/* Returns the number of messages that are in the given BULK_STATE states. */
static uint64_t
count_in_states(const struct queue_counts *counts, uint8_t states)
{
    uint64_t waiting = counts->messages - counts->dead - counts->in_flight;
    return ((states & BULK_STATE_DEAD) != 0 ? counts->dead : 0) +
           ((states & BULK_STATE_IN_FLIGHT) != 0 ? counts->in_flight : 0) +
           ((states & BULK_STATE_WAITING) != 0 ? waiting : 0);
}

/* Returns the number of delayed messages in the scope, with an estimate for those on disk. */
static uint64_t
count_delayed(const struct broker *b, const struct leader_queue *lq, enum promote_scope scope)
{
    uint64_t retrying = delays_count_retrying(b, lq);
    return scope == PROMOTE_RETRYING
               ? retrying
               : excess_u64(delays_count(b, lq), scope == PROMOTE_DELAYED ? retrying : 0);
}

/* Drops the segments that lie entirely within a purge's id range, which ends at *last.
 * Returns the number of their messages. */
static uint64_t
drop_segments(struct broker *b,
              const struct found *found,
              const struct bulk *bulk,
              const struct uuid *last)
{
    struct leader_queue *lq = found->lq;
    struct bytes ids = {0};
    uint32_t count = 0;
    for (struct tree_node *n = tree_first(&lq->queue->segments);
         n != NULL && count < BACKLOG_PAGE_MESSAGES; n = tree_next(n)) {
        const struct backlog_segment *g = CONTAINER_OF(n, struct backlog_segment, in_segments);
        unsigned state = g->stream.kind == BACKLOG_DEAD ? BULK_STATE_DEAD : BULK_STATE_WAITING;
        work_charge(b, WORK_VISIT_STEPS);
        if ((found->fields.states & state) == 0 || uuid_compare(&g->max_id, last) > 0 ||
            (bulk->has_after && uuid_compare(&g->min_id, &bulk->after) <= 0) ||
            (bulk->as_of != NULL && g->leader.append_batch >= bulk->as_of->batch))
            continue;
        bytes_put(&ids, &g->id, sizeof g->id);
        count++;
    }
    uint64_t messages = count == 0 ? 0
                                   : pager_drop_segments(b, lq, (const void *)ids.data, count,
                                                         found->fields.removal);
    bytes_fini(&ids);
    return messages;
}

/* Removes one message. If it is in flight, notifies the consumer that received it. */
static void
purge_one(struct broker *b, struct leader_queue *lq, struct message *m, enum removal_reason reason)
{
    struct consumer *consumer = m->state == MESSAGE_UNACKED ? consumer_of(m->consumer) : NULL;
    bool is_durable = m->fields.durability > 0;
    struct client *c = withdraw_find_receiver(m);
    struct uuid id = m->id;
    delay_message_leaves(lq, m);
    if (consumer != NULL)
        withdraw_from_consumer(consumer, m);
    message_purge(b->state, m, reason);
    if (c != NULL)
        withdraw_notify(b, c, &id, REVOKED_DELETED, is_durable ? batch_open_number(b) : BATCH_NONE);
}

static void
update_consumers(struct broker *b, struct leader_queue *lq)
{
    struct tree_node *next = tree_first(&lq->queue->session_order);
    work_charge(b, WORK_VISIT_STEPS * lq->queue->session_order.count);
    while (next != NULL) { /* bound: the queue's sessions */
        struct session *x = CONTAINER_OF(next, struct session, in_session_order);
        next = tree_next(next);
        consumer_update(b, consumer_of(x));
    }
}

static void
init_bulk_record(const struct queue *q, const struct record_bulk *fields, struct record *record)
{
    record->type = fields->is_redrive ? RECORD_REDRIVE : RECORD_PURGE;
    record->queue = q->number;
    record->bulk = *fields;
    if (fields->is_redrive)
        record->bulk.order = q->next_order;
}

/* Returns the result of record_check() for the record of a redrive or purge. An operation that affects no durable message produces no record. */
static enum status
check_bulk_record(const struct queue *q, const struct record_bulk *fields)
{
    struct record record;
    init_bulk_record(q, fields, &record);
    return fields->count == 0 ? ST_OK : record_check(&record, q->state->format_version);
}

static bool
may_change(struct broker *b, const struct found *found, const struct message *m)
{
    return leader_selects(b, found, m) &&
           !(found->fields.is_redrive && job_index_is_taken(m->queue, m));
}

/* Each consecutive range of messages that may_change() accepts needs its own
 * record. The worst case is that every second message matches. */
BATCH_ASSERT_BOUNDED(LIMIT_BULK_MESSAGES / 2, LIMIT_KEY_BYTES);

/* Changes the matches one by one, because a redriven job takes its id from a later match. */
static void
decide(struct broker *b, struct leader_queue *lq, const struct found *found, bool is_audited)
{
    uint64_t timestamp_ms = b->clock.time_ms;
    if (found->fields.count > 0 || is_audited)
        timestamp_ms = batch_begin_now(b, found->is_sync || is_audited);
    struct bulk_iterator bulk;
    bulk_begin(&bulk, lq->queue, &found->fields);
    struct message *m = bulk_next(&bulk);
    while (m != NULL) { /* bound: LIMIT_BULK_MESSAGES */
        struct record record;
        struct record_bulk *range = &record.bulk;
        init_bulk_record(lq->queue, &found->fields, &record);
        range->first = m->id;
        range->count = 0;
        for (; m != NULL && may_change(b, found, m); m = bulk_next(&bulk)) {
            uint64_t order = range->order + range->count;
            range->last = m->id;
            range->count += m->fields.durability > 0;
            if (range->is_redrive) {
                message_release(b->state, m, order, timestamp_ms);
                delay_message_waits(b, lq, m);
            } else {
                purge_one(b, lq, m, range->removal);
            }
        }
        if (range->count > 0)
            batch_add(b, lq, &record);
        while (m != NULL && !may_change(b, found, m))
            m = bulk_next(&bulk);
    }
}

/* Changes the matches in one queue, and accounts for them and for the `dropped` messages. */
static void
apply_found(struct broker *b,
            const struct bulk *bulk,
            const struct found *found,
            uint64_t dropped,
            struct bulk_result *result)
{
    struct queue *q = found->lq->queue;
    uint64_t dead = q->counts.dead;
    if (found->count > 0)
        decide(b, found->lq, found, bulk->operation != BULK_EXPIRY);
    else if (dropped > 0)
        batch_begin(b, true); /* A page-in may have closed the batch that dropped the segments. */
    /* Of several matches with one job id, only the first was redriven. */
    uint64_t changed = bulk->operation == BULK_REDRIVE ? dead - q->counts.dead : found->count;
    uint64_t count = changed + dropped;
    result->count = result->count - found->count + count;
    result->taken += bulk->operation == BULK_REDRIVE ? found->count - changed : 0;
    if (count == 0)
        return;
    if (bulk->operation != BULK_EXPIRY)
        audit_bulk(b, q, &found->fields, found->text != NULL || message_match_is_set(found->match),
                   count);
    if (bulk->operation == BULK_REDRIVE) {
        q->totals.redriven += count;
        lifetime_note_use(b, found->lq);
    }
    if ((found->fields.states & BULK_STATE_IN_FLIGHT) != 0)
        update_consumers(b, found->lq);
}

/* Runs one step on the queues of the range. */
static enum status
run_step(struct broker *b,
         const struct scan_range *range,
         const struct bulk *bulk,
         bool is_dry,
         struct bulk_result *result)
{
    const struct queue *q = range->source != NULL ? range->source : range->queue;
    const unsigned places = range->source != NULL ? PLACES : 1;
    struct found found[PLACES] = {
        {.lq = leader_queue_use(q),
         .fields = {.states = bulk->states,
                    .reasons = bulk->reasons,
                    .is_redrive = bulk->operation == BULK_REDRIVE,
                    .removal = (uint8_t)removal_of(q, bulk),
                    .before_ms = bulk->before_ms,
                    .key = bulk->key},
         .text = bulk->text,
         .match = &bulk->match,
         .as_of = bulk->as_of,
         .includes_lag = purges_all(bulk) || bulk->operation == BULK_PROMOTION}};
    if (range->source != NULL) {
        found[IN_DLQ] = found[IN_QUEUE];
        found[IN_DLQ].lq = leader_queue_use(range->queue);
        found[IN_DLQ].source = q;
        found[IN_DLQ].fields.removal = (uint8_t)removal_of(range->queue, bulk);
        found[IN_DLQ].fields.states =
            BULK_STATE_WAITING | (bulk->operation == BULK_REDRIVE ? 0 : BULK_STATE_IN_FLIGHT);
    }
    if (is_dry &&
        (purges_all(bulk) || (bulk->operation == BULK_PROMOTION && is_unfiltered(bulk))) &&
        !bulk->has_after && !bulk->has_last && q->counts.paged > 0 && range->source == NULL) {
        result->count = bulk->operation == BULK_PROMOTION
                            ? count_delayed(b, found[IN_QUEUE].lq, bulk->scope)
                            : count_in_states(&q->counts, bulk->states);
        result->seen = result->last;
        return ST_OK;
    }
    /* The segments of a dead-letter queue can also have messages from elsewhere. */
    uint64_t dropped =
        !is_dry && purges_all(bulk) ? drop_segments(b, &found[IN_QUEUE], bulk, &result->last) : 0;
    /* If segments were dropped, return their message count even if the scan is not done
     * or has failed. The next call repeats the scan. */
    enum status status = find_matches(b, *range, bulk, is_dry, found, result);
    if (is_dry || (status != ST_OK && dropped == 0))
        return status;
    for (unsigned i = 0; i < places; i++) {
        enum status checked = check_bulk_record(found[i].lq->queue, &found[i].fields);
        if (checked != ST_OK)
            return checked;
    }
    for (unsigned i = 0; i < places; i++)
        apply_found(b, bulk, &found[i], i == IN_QUEUE ? dropped : 0, result);
    return ST_OK;
}

/* Returns true for the first step of a purge that selects all waiting messages. */
static bool
begins_complete_purge(const struct bulk *bulk)
{
    return (bulk->states & BULK_STATE_WAITING) != 0 && !bulk->has_after && purges_all(bulk);
}

static void
count_lag(const struct broker *b,
          const struct queue *q,
          const struct bulk *bulk,
          struct bulk_result *result)
{
    if ((bulk->states & BULK_STATE_WAITING) == 0)
        return;
    const struct subscription *sub = subscription_first_of(b->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        bool skips = begins_complete_purge(bulk) && !sub->fields.position.is_paused;
        uint64_t skipped = skips ? as_of_lag(bulk->as_of, sub) : 0;
        result->skipped += skipped;
        result->lag += subscription_lag(sub) - skipped;
    }
}

_Static_assert(LIMIT_QUEUE_SUBSCRIPTIONS *(BATCH_RECORD_FIXED_BYTES + LIMIT_QUEUE_NAME_BYTES) <=
                   BATCH_GROUP_MAX_BYTES / 2,
               "the records of skip_lags() could exceed the size limit of "
               "a log entry");

/* Skips the lags that as_of has counted, or all if it is NULL. Paused subscriptions keep theirs. */
static void
skip_lags(struct broker *b, const struct queue *q, const struct as_of *as_of)
{
    uint64_t skipped = 0;
    const struct subscription *sub = subscription_first_of(b->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        const struct subscription_position *position = &sub->fields.position;
        uint64_t count = as_of_lag(as_of, sub);
        if (!position->is_behind || position->is_paused ||
            (count == 0 && subscription_lag(sub) > 0))
            continue;
        skipped += count;
        batch_pin(b);
        purge_bins_keep_lag(b, sub, count);
        subscription_skip_lag(b, sub, count);
        batch_unpin(b);
    }
    if (skipped > 0)
        audit_skip(b, q, skipped);
}

/* Returns true if the pager is about to page out a bin. The messages that a purge has paged in use
 * memory there until then, so its previous step may have left none for the next. */
static bool
trash_will_free_memory(const struct broker *b)
{
    if (!page_out_is_possible(b))
        return false;
    BIN_FOREACH (bin, b->state)
        if (queue_resident_bytes(bin) > 0 &&
            queue_resident_bytes(bin) >
                pager_min_bytes(b, bin) + leader_queue_use(bin)->pager.floor_bytes)
            return true;
    return false;
}

enum status
bulk_execute(struct broker *b,
             struct leader_queue *lq,
             const struct bulk *bulk,
             bool is_dry,
             struct bulk_result *ret_result)
{
    assert(bulk->operation != BULK_REDRIVE || bulk->states == BULK_STATE_DEAD);
    assert(bulk->operation <= BULK_REDRIVE || is_dry);
    struct scan_range range = {.queue = lq->queue, .is_dead = bulk->states == BULK_STATE_DEAD};
    /* Automatic expiry ignores the dead-letter queue, which has its own retention. */
    if (range.is_dead && bulk->operation != BULK_EXPIRY && !bulk->spares_dlq &&
        (is_dry || bulk->operation != BULK_REDRIVE))
        range = scan_range_of_all_dead(b->state, lq->queue);
    if ((queue_is_frozen(lq->queue) || queue_is_frozen(range.queue)) && !is_dry)
        return ST_CLOSED;
    struct bulk_result result = {.last = bulk->last};
    if (bulk->only != NULL)
        result.last = *bulk->only;
    else if (!bulk->has_last)
        result.last = as_of_last_id(bulk->as_of, &range);
    /* The trash takes nothing from a temporary queue, but does from its dead-letter queue. */
    const struct queue *kept = queue_is_disposable(lq->queue) ? range.queue : lq->queue;
    if (!is_dry && removal_of(kept, bulk) == REMOVED_PURGED &&
        lq->queue->counts.durable + range.queue->counts.durable + queue_lag(b->state, lq->queue) >
            0)
        trash_prepare(b, kept, TRASH_PURGED);
    if (lq->queue->subscription_count > 0 && !is_dry && begins_complete_purge(bulk))
        purge_bins_close_after_lag(b, lq->queue);
    enum status status = run_step(b, &range, bulk, is_dry, &result);
    if (status == ST_NOMEM && bulk->operation == BULK_PURGE && trash_will_free_memory(b))
        return ST_AGAIN;
    if (status != ST_OK)
        return status;
    count_lag(b, lq->queue, bulk, &result);
    if (is_dry && message_match_is_set(&bulk->match) &&
        (lq->queue->bin == NULL || result.count > 0))
        broker_audit_read(b, lq->queue);
    /* Most of a subscription's backlog is in the archive. Skip that part too, because
     * it would refill the subscription. */
    if (lq->queue->subscription_count > 0 && !is_dry && begins_complete_purge(bulk))
        skip_lags(b, lq->queue, bulk->as_of);
    result.batch = batch_barrier(b);
    dispatch(b, leader_queue_use(range.queue));
    *ret_result = result;
    return ST_OK;
}

enum status
broker_bulk(struct broker *b,
            struct slice name,
            const struct bulk *bulk,
            bool is_dry,
            struct bulk_result *ret_result)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    return st == ST_OK ? bulk_execute(b, leader_queue_use(q), bulk, is_dry, ret_result) : st;
}

enum status
broker_redrive(struct broker *b,
               struct slice name,
               const struct uuid *id,
               bool forbids_expiry,
               uint64_t *ret_batch)
{
    struct queue *q = NULL;
    enum status st = leader_queue_find(b, name, &q);
    if (st != ST_OK)
        return st;
    struct message *m = NULL;
    st = scan_find(b, q, id, FIND_DEAD | FIND_PAGE_IN, &m);
    if (st != ST_OK)
        return st;
    if (m->queue != q)
        return ST_NOTFOUND;
    if (m->is_damaged)
        return ST_CORRUPT;
    if (job_index_is_taken(q, m))
        return ST_EXISTS;
    struct bulk bulk = {.operation = BULK_REDRIVE,
                        .states = BULK_STATE_DEAD,
                        .forbids_expiry = forbids_expiry,
                        .only = id};
    struct bulk_result result;
    st = bulk_execute(b, leader_queue_use(q), &bulk, false, &result);
    if (st == ST_OK)
        *ret_batch = result.batch;
    return st;
}
