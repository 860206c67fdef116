/* Publishes the occurrences of schedules, and logs their changes. */
#include "broker/jobs/schedules.h"

#include "broker/backlog/scan.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedule_message.h"
#include "broker/publish/admission.h"
#include "broker/publish/publish.h"
#include "broker/tenant/access.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/publish_rate.h"
#include "broker/topic/route.h"
#include "queue/record/record_check.h"
#include "queue/topic/subscription.h"

#include <string.h>

/* A delay is an outage if it exceeds both this time and this many election timeouts. */
#define OUTAGE_MIN_MS    5000
#define OUTAGE_ELECTIONS 5
#define RETRY_MIN_MS     1000
#define RETRY_MAX_MS     30000
/* The time after which a schedule looks again whether a read or a commit has finished. */
#define WAIT_MS          20
/* A smaller growth of the confirmed offset is not worth a visit of all schedules. */
#define OFFSET_JITTER_MS 250
/* The failure of a schedule whose time zone this leader lacks. No publish has this error. */
#define FAILURE_ZONE     FAILURE_ARGUMENT

void
schedules_configure(struct broker *b, uint64_t started_ms, uint64_t election_ms)
{
    b->started_ms = started_ms;
    b->election_ms = election_ms;
}

void
schedules_set_offset(struct broker *b, uint64_t max_ms, uint64_t confirmed_ms)
{
    if (max_ms == b->schedule_offset.max_ms &&
        confirmed_ms <= b->schedule_offset.confirmed_ms + OFFSET_JITTER_MS)
        return;
    b->schedule_offset.max_ms = max_ms;
    b->schedule_offset.confirmed_ms = confirmed_ms;
    /* Access keys also expire by the calendar. */
    if (b->is_leading && timer_is_set(&b->secret_expiry))
        timer_advance(b, &b->secret_expiry, b->clock.time_ms);
    if (!b->is_leading || b->state->schedules.count == 0)
        return;
    /* The pass corrects the timers. Its first step must wait for a tick that may add entries. */
    timer_advance(b, &b->queues.pass, b->clock.time_ms);
    leader_queues_begin_pass(b);
}

static uint64_t
offset_ms(const struct broker *b, const struct schedule_fields *f)
{
    return f->definition.every_secs == 0 ? b->schedule_offset.confirmed_ms : 0;
}

uint64_t
schedules_now_ms(const struct broker *b, const struct schedule_fields *f)
{
    return b->clock.time_ms + offset_ms(b, f);
}

/* Returns the cluster time of the next occurrence. */
static uint64_t
due_ms(const struct broker *b, const struct schedule_fields *f)
{
    return excess_u64(f->progress.next_ms, offset_ms(b, f));
}

const char *
schedules_failure_text(unsigned failure)
{
    if (failure == FAILURE_DENIED)
        return "The schedule's access key was deleted, has expired or has lost the publish "
               "permission.";
    if (failure == FAILURE_ZONE)
        return "The leader cannot load the schedule's time zone. Install tzdata on all nodes, and "
               "tzdata-legacy for an older name such as US/Eastern.";
    if (failure == FAILURE_QUEUE_FULL)
        return "The queue is full: it has reached max-messages.";
    return failure_text(failure);
}

bool
schedules_allow_owner(struct broker *b, const struct queue *q, struct slice owner)
{
    if (owner.size == 0)
        return true;
    const struct stored_access *key = access_find(b->state, owner);
    return key != NULL && !access_has_expired(&key->fields, broker_access_time_ms(b)) &&
           (key->fields.quotas.is_exempt || authz_key_allows(b, owner, q->name, ACCESS_PUBLISH));
}

static struct tenant *
tenant_of_owner(const struct broker *b, const struct queue *q, struct slice owner)
{
    struct tenant *t = owner.size == 0 ? NULL : tenant_find(b->state, owner);
    return t != NULL ? t : q->tenant;
}

/* Logs a record. The undo log keeps the replaced schedule readable for the rest of the turn. */
static void
propose(struct broker *b,
        const struct queue *q,
        enum record_type type,
        const struct schedule_fields *f)
{
    struct record record = {.type = type, .queue = q->number, .schedule = *f};
    batch_apply(b, NULL, true, &record);
    if (offset_ms(b, f) != 0 && type != RECORD_SCHEDULE_DELETE && !f->progress.is_paused)
        schedule_set_wake(schedule_find(q, f->name), due_ms(b, f));
    uint64_t *recent = b->schedule_batches;
    if (recent[SCHEDULE_BATCHES_MAX - 1] != batch_open_number(b)) {
        memmove(recent, recent + 1, (SCHEDULE_BATCHES_MAX - 1) * sizeof *recent);
        recent[SCHEDULE_BATCHES_MAX - 1] = batch_open_number(b);
    }
}

/* --- The message --- */

static void
expand(const struct broker *b,
       const struct schedule *x,
       struct occasion at,
       struct schedule_message *ret_message)
{
    schedule_message_init(ret_message, &x->fields, at);
    work_charge(b, (ret_message->body.size + 4 * ret_message->attributes.size) / WORK_STEP_BYTES);
}

/* Builds a message. Returns false if memory is short. The caller releases publish->body.
 *
 * Of the queue's defaults, only the delay applies. content-dedup would drop every message after the
 * first, and a lower durability could lose one. */
static bool
build_message(const struct broker *b,
              const struct schedule *x,
              struct occasion at,
              struct publish_fields *publish)
{
    const struct schedule_definition *d = &x->fields.definition;
    struct schedule_message m;
    expand(b, x, at, &m);
    struct publish_parts parts = {.body = slice_of(m.body.data, m.body.size),
                                  .key = d->key,
                                  .attributes = slice_of(m.attributes.data, m.attributes.size),
                                  .labels = {.kind = d->kind, .subject = d->subject}};
    publish->fields = message_fields_default();
    publish->fields.type = BODY_RAW_TEXT;
    publish->fields.durability = 2;
    publish->fields.attributes_kind = ATTRIBUTES_JSON;
    publish->fields.delay_secs = (uint32_t)x->queue->settings[SETTING_DELAY_SECS];
    publish->counted_bytes = (uint32_t)schedule_message_counted_bytes(d);
    work_charge(b, 4 * WORK_DECISION_STEPS);
    bool is_built = publish_set_parts(publish, &parts);
    schedule_message_fini(&m);
    return is_built;
}

/* Logs a message and the progress in f in one entry, and charges the message to f.owner. Returns 0,
 * or an error code without changing anything. */
static enum failure
publish_and_advance(struct broker *b,
                    const struct schedule *x,
                    struct schedule_fields f,
                    struct occasion at)
{
    const struct queue *q = x->queue;
    struct tenant *tenant = tenant_of_owner(b, q, f.owner);
    struct publish_fields publish = {.body = NULL};
    uint64_t batch;
    const struct admission how = {.tenant = tenant};
    at.id = clock_session_id(&b->clock);
    enum failure code = build_message(b, x, at, &publish)
                            ? admission_check(b, leader_queue_use(q), &publish, &how).code
                            : FAILURE_NO_MEMORY;
    if (code == FAILURE_NONE)
        code = publish_rate_admit(b, tenant, 1, publish.body->size, false);
    if (code != FAILURE_NONE) {
        blob_put(publish.body);
        return code;
    }
    batch_pin(b);
    f.progress.published++;
    f.progress.last_id = publish_message(b, leader_queue_use(q), tenant, &publish, &batch);
    /* An unroutable message uses no sequence number. */
    f.progress.last_sequence = q->topic != NULL ? q->topic->end.sequence - 1 : 0;
    propose(b, q, RECORD_SCHEDULE_PROGRESS, &f);
    if (at.is_manual)
        audit_schedule(b, q, EVENT_SCHEDULE_RUN, &f);
    batch_unpin(b);
    publish_dispatch(b, leader_queue_use(q));
    return FAILURE_NONE;
}

/* --- Overlap. The searches return ST_OK for an unfinished message, ST_NOTFOUND if there is none,
 * or an error of scan_locate(). --- */

/* Returns true if the last message of x is still where a search of q has found it. */
static bool
is_still_paged_out(const struct schedule *x, const struct queue *q)
{
    const struct backlog_segment *g = backlog_find(q, x->found_segment);
    return g != NULL && backlog_has_message(g, x->found_number);
}

static enum status
find_in_queue(struct broker *b, struct schedule *x, const struct queue *q, struct uuid id)
{
    const struct message *m = queue_message(q, &id);
    if (m != NULL)
        return m->state != MESSAGE_DEAD ? ST_OK : ST_NOTFOUND;
    /* The earlier queues have been searched, and their scan windows may have been replaced. */
    if (x->searching_queue != 0 && x->searching_queue != q->number)
        return ST_NOTFOUND;
    enum status status =
        scan_locate(b, q, &id, x->fields.definition.key, &x->found_segment, &x->found_number);
    x->searching_queue = status == ST_AGAIN ? q->number : 0;
    return status;
}

/* JMS subscribers do not count, because their keys have no permission to stop the schedule. */
static bool
can_overlap(const struct subscription *sub)
{
    return sub->queue != NULL && !sub->is_subscriber;
}

/* Expands the last message of x into ret_message, and returns what a filter sees of it. */
static struct message_source
expand_last(const struct broker *b, const struct schedule *x, struct schedule_message *ret_message)
{
    const struct schedule_definition *d = &x->fields.definition;
    const struct schedule_message *m = ret_message;
    const uint64_t at_ms = x->fields.progress.done_ms;
    expand(b, x, (struct occasion){.scheduled_ms = at_ms}, ret_message);
    return (struct message_source){.kind = d->kind,
                                   .subject = d->subject,
                                   .body = slice_of(m->body.data, m->body.size),
                                   .attributes = slice_of(m->attributes.data, m->attributes.size),
                                   .body_type = BODY_RAW_TEXT,
                                   .attributes_kind = ATTRIBUTES_JSON,
                                   .key = d->key,
                                   .received_ms = at_ms,
                                   .priority = message_fields_default().priority,
                                   .durability = 2};
}

/* Returns true if the subscription's filter selects the message in the schedule's definition. */
static bool
selects(const struct broker *b, const struct schedule *x, struct subscription *sub)
{
    struct schedule_message m;
    struct filter_view view;
    filter_view_init(&view, expand_last(b, x, &m));
    bool is_match = sub->fields.options.language == FILTER_NONE || subscription_matches(sub, &view);
    work_charge(b, WORK_DECISION_STEPS + view.steps);
    filter_view_fini(&view);
    schedule_message_fini(&m);
    return is_match;
}

/* Returns true if the subscription has yet to read the last message of x from the archive, and will
 * select it. */
static bool
will_read(const struct broker *b, const struct schedule *x, struct subscription *sub)
{
    return sub->topic->topic->end.sequence - subscription_lag(sub) <=
               x->fields.progress.last_sequence &&
           selects(b, x, sub);
}

/* Returns true if the topic has few enough subscriptions to search the queues of all. That also
 * finds a message whose binding has since been removed. */
static bool
is_searched_whole(const struct topic *t)
{
    return t->subscription_count <= LIMIT_SUBSCRIPTIONS;
}

/* Searches the queues to which the schedule's exchange routes, except those already searched. */
static enum status
find_on_route(struct broker *b, struct schedule *x)
{
    const struct schedule_progress *p = &x->fields.progress;
    const struct admission how = {.tenant = tenant_of_owner(b, x->queue, x->fields.owner),
                                  .mode = ADMIT_PROGRESS,
                                  .allows_partial = true};
    struct publish_fields publish = {.body = NULL};
    enum status status = ST_NOTFOUND;
    bool is_routed = build_message(b, x, (struct occasion){.scheduled_ms = p->done_ms}, &publish) &&
                     route_check(b, leader_queue_use(x->queue), &publish, &how) == FAILURE_NONE;
    blob_put(publish.body);
    for (uint32_t i = 0; is_routed && i < route_latest(b)->count && status == ST_NOTFOUND; i++) {
        const struct queue *q = route_destination(b, i)->queue;
        if (!is_searched_whole(x->queue->topic) ||
            subscription_find(x->queue, slice_from_text(q->name)) == NULL)
            status = is_still_paged_out(x, q) ? ST_OK : find_in_queue(b, x, q, p->last_id);
    }
    return status;
}

static enum status
find_in_targets(struct broker *b, struct schedule *x)
{
    const struct schedule_progress *p = &x->fields.progress;
    const struct topic *t = x->queue->topic;
    if (t == NULL)
        return is_still_paged_out(x, x->queue) ? ST_OK : find_in_queue(b, x, x->queue, p->last_id);
    if (!is_searched_whole(t))
        return find_on_route(b, x);
    enum status status = ST_NOTFOUND;
    struct subscription *sub = NULL;
    work_charge(b, WORK_VISIT_STEPS * t->subscription_count);
    while (x->found_segment != 0 && (sub = topic_subscription_next(t, sub)) != NULL)
        if (can_overlap(sub) && is_still_paged_out(x, sub->queue))
            return ST_OK;
    while (status == ST_NOTFOUND && (sub = topic_subscription_next(t, sub)) != NULL) {
        if (!can_overlap(sub))
            continue;
        if (will_read(b, x, sub))
            return ST_OK;
        status = find_in_queue(b, x, sub->queue, subscription_copy_id(sub, &p->last_id));
    }
    return status == ST_NOTFOUND && topic_is_exchange(x->queue) ? find_on_route(b, x) : status;
}

/* Searches for the last message of x. After ST_AGAIN, the next call continues in the same queue. */
static enum status
find_last_message(struct broker *b, struct schedule *x)
{
    enum status status = find_in_targets(b, x);
    if (status == ST_AGAIN)
        return status;
    /* If the search has not come to that queue again, it has skipped the later ones too. */
    bool must_restart = status == ST_NOTFOUND && x->searching_queue != 0;
    x->searching_queue = 0;
    return must_restart ? ST_AGAIN : status;
}

/* --- Occurrences --- */

/* Returns 0 or one of the failures that are known before an occurrence is due. */
static enum failure
check_owner_and_zone(struct broker *b, const struct queue *q, const struct schedule_fields *f)
{
    work_charge(b, WORK_DECISION_STEPS);
    if (!schedules_allow_owner(b, q, f->owner))
        return FAILURE_DENIED;
    return occurrence_has_zone(b, &f->definition) ? FAILURE_NONE : FAILURE_ZONE;
}

/* Logs the failure, which may be 0, if it has changed. Then sets the time of the next attempt. */
static void
set_failure(struct broker *b, struct schedule *x, enum failure code)
{
    struct schedule_fields f = x->fields;
    if (f.progress.failure != code) {
        f.progress.failure = (uint16_t)code;
        propose(b, x->queue, RECORD_SCHEDULE_PROGRESS, &f);
        x = schedule_find(x->queue, f.name);
    }
    uint64_t now_ms = b->clock.time_ms;
    uint64_t next_ms = due_ms(b, &f);
    uint64_t wait_ms = min_u64(RETRY_MIN_MS + excess_u64(now_ms, next_ms) / 16, RETRY_MAX_MS);
    if (code == FAILURE_NONE)
        schedule_set_wake(x, next_ms);
    else if (next_ms > now_ms)
        schedule_set_wake(x, min_u64(next_ms, now_ms + RETRY_MAX_MS));
    else
        schedule_set_wake(x, now_ms + wait_ms);
}

/* Returns true if an outage has delayed two consecutive occurrences. */
static bool
was_outage(const struct broker *b, uint64_t first_ms, uint64_t second_ms, uint64_t now_ms)
{
    return second_ms <= now_ms &&
           (now_ms - first_ms > max_u64(OUTAGE_MIN_MS, OUTAGE_ELECTIONS * b->election_ms) ||
            now_ms - second_ms > b->clock.mono_ms - b->started_ms);
}

/* Advances f past its due occurrence, or past all that are due after an outage. */
static struct occasion
advance(struct broker *b, struct schedule_fields *f)
{
    struct schedule_progress *p = &f->progress;
    struct occasion at = {.scheduled_ms = p->next_ms};
    uint64_t now_ms = schedules_now_ms(b, f);
    p->done_ms = p->next_ms;
    p->next_ms = occurrence_after(b, f, p->done_ms);
    if (was_outage(b, p->done_ms, p->next_ms, now_ms)) {
        p->done_ms = at.missed_until_ms = now_ms;
        p->next_ms = occurrence_after(b, f, p->done_ms);
    }
    return at;
}

/* Publishes, skips or postpones the due occurrence. Returns 0 or an error code. */
static enum failure
handle_due(struct broker *b, struct schedule *x)
{
    struct schedule_fields f = x->fields;
    if (b->is_full)
        return FAILURE_NO_DISK_SPACE;
    f.progress.failure = 0;
    /* If new rules of the zone have moved the occurrence, it must not run at both times. */
    if (f.definition.every_secs == 0)
        f.progress.next_ms = occurrence_after(b, &f, f.progress.done_ms);
    if (due_ms(b, &f) > b->clock.time_ms) {
        propose(b, x->queue, RECORD_SCHEDULE_PROGRESS, &f);
        return FAILURE_NONE;
    }
    enum status last = f.definition.skips_overlap && f.progress.published > 0
                           ? find_last_message(b, x)
                           : ST_NOTFOUND;
    if (last == ST_AGAIN) {
        schedule_set_wake(x, b->clock.time_ms + WAIT_MS);
        return FAILURE_NONE;
    }
    struct occasion at = advance(b, &f);
    if (last == ST_NOTFOUND)
        return publish_and_advance(b, x, f, at);
    if (last != ST_OK)
        return scan_failure(last);
    /* A skipped occurrence writes to the log too, so it counts towards max-publish-rate. */
    enum failure code = publish_rate_admit(b, tenant_of_owner(b, x->queue, f.owner), 1, 0, false);
    f.progress.skipped++;
    if (code == FAILURE_NONE)
        propose(b, x->queue, RECORD_SCHEDULE_PROGRESS, &f);
    return code;
}

static void
visit(struct broker *b, struct schedule *x)
{
    enum failure code = check_owner_and_zone(b, x->queue, &x->fields);
    bool is_due = due_ms(b, &x->fields) <= b->clock.time_ms;
    if (code == FAILURE_NONE && is_due)
        code = handle_due(b, x);
    if (code != FAILURE_NONE || !is_due)
        set_failure(b, x, code);
}

static void
set_timer(struct broker *b, struct leader_queue *lq)
{
    const struct schedule *x = schedule_first_to_wake(lq->queue);
    if (x == NULL)
        queue_timer_cancel(b, lq, TIMER_SCHEDULES);
    else
        timer_set(b, queue_timer(lq, TIMER_SCHEDULES),
                  lq->queue->schedules->unchecked_from != 0 ? 0 : x->wake_ms);
}

void
schedules_recheck(struct broker *b, struct leader_queue *lq)
{
    if (lq->queue->schedules == NULL)
        return;
    lq->queue->schedules->unchecked_from = 1;
    set_timer(b, lq);
}

void
schedules_step(struct broker *b, struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct schedule *x;
    if (b->schedule_batches[0] >= b->batches.first) {
        /* All queues try again at the same time, so that their tenants take turns. */
        timer_set(b, queue_timer(lq, TIMER_SCHEDULES), (b->clock.time_ms / WAIT_MS + 1) * WAIT_MS);
        return;
    }
    while ((x = schedule_first_to_wake(q))->wake_ms <= b->clock.time_ms && work_may_continue(b))
        visit(b, x);
    while (q->schedules->unchecked_from != 0 && work_may_continue(b)) {
        x = schedule_after(q, q->schedules->unchecked_from - 1);
        q->schedules->unchecked_from = x == NULL ? 0 : x->number + 1;
        work_charge(b, WORK_VISIT_STEPS);
        if (x != NULL && !x->fields.progress.is_paused)
            visit(b, x);
    }
    set_timer(b, lq);
}

/* --- Commands --- */

bool
schedules_reach_no_queue(struct broker *b, const struct schedule *x)
{
    if (x->queue->topic == NULL)
        return false;
    if (!topic_is_exchange(x->queue)) {
        struct subscription *sub = NULL;
        while ((sub = topic_subscription_next(x->queue->topic, sub)) != NULL)
            if (selects(b, x, sub))
                return false;
        return true;
    }
    struct schedule_message m;
    const struct message_source message = expand_last(b, x, &m);
    bool is_known = route_find(b, x->queue, &message) == FAILURE_NONE;
    schedule_message_fini(&m);
    return is_known && route_latest(b)->count == 0;
}

enum failure
schedules_admit(struct broker *b, const struct queue *q, const struct schedule_fields *f)
{
    const struct schedule *old = schedule_find(q, f->name);
    const struct record record = {.type = RECORD_SCHEDULE_SET, .queue = q->number, .schedule = *f};
    enum status checked = record_check(&record, b->state->format_version);
    if (checked != ST_OK)
        return api_code_of(checked);
    uint64_t bytes = schedule_cost_bytes(f);
    if (old != NULL && slice_equal(old->fields.owner, f->owner))
        bytes = excess_u64(bytes, schedule_cost_bytes(&old->fields));
    if (bytes == 0)
        return FAILURE_NONE;
    return b->is_full
               ? FAILURE_NO_DISK_SPACE
               : memory_admit_objects(b, tenant_of_owner(b, q, f->owner), ACCOUNT_METADATA, bytes);
}

void
schedules_change(struct broker *b,
                 const struct queue *q,
                 enum event_action action,
                 const struct schedule_fields *f)
{
    struct leader_queue *lq = leader_queue_use(q);
    enum record_type type = action == EVENT_SCHEDULE_DELETE  ? RECORD_SCHEDULE_DELETE
                            : action == EVENT_SCHEDULE_PAUSE ? RECORD_SCHEDULE_PROGRESS
                                                             : RECORD_SCHEDULE_SET;
    batch_pin(b);
    audit_schedule(b, q, action, f);
    propose(b, q, type, f);
    batch_unpin(b);
    lq->used_ms = b->clock.time_ms;
    set_timer(b, lq);
}

enum failure
schedules_run_now(struct broker *b, const struct schedule *x, struct slice caller)
{
    struct schedule_fields f = x->fields;
    f.owner = caller;
    return publish_and_advance(
        b, x, f, (struct occasion){.scheduled_ms = schedules_now_ms(b, &f), .is_manual = true});
}
