/* Implements records_fit.h, with one function per kind of record. */
#include "tests/fuzz/support/records_fit.h"

#include "base/crc32c.h"
#include "base/limits.h"
#include "queue/message/bulk.h"
#include "queue/message/leased.h"
#include "queue/record/format_version.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <string.h>

#define IDS 16

/* Queue numbers from this value on are not adjusted. */
#define NUMBER_KEPT (QUEUE_NUMBER_WIDE - 16)

void
fit_id(struct uuid *id)
{
    uint8_t last = id->b[UUID_SIZE - 1] % IDS;
    memset(id, 0, sizeof *id);
    id->b[UUID_SIZE - 1] = last;
}

/* Raises *order, the number that orders a message in q, above all numbers in use.
 * Returns false if the result does not fit in a record. */
static bool
fit_order(const struct queue *q, uint64_t *order)
{
    if (*order < q->next_order)
        *order = q->next_order;
    return *order < RECORD_NUMBER_LIMIT;
}

static struct queue *
pick_queue(const struct state *s, uint64_t number)
{
    if (s->queue_count == 0)
        return NULL;
    struct list_node *node = list_first(&s->queues);
    for (uint64_t steps = number % s->queue_count; steps > 0; steps--)
        node = node->next;
    return CONTAINER_OF(node, struct queue, in_state);
}

static struct session *
pick_session(const struct queue *q, uint64_t number)
{
    if (q->session_order.count == 0)
        return NULL;
    struct tree_node *node = tree_first(&q->session_order);
    for (uint64_t steps = number % q->session_order.count; steps > 0; steps--)
        node = tree_next(node);
    return CONTAINER_OF(node, struct session, in_session_order);
}

static bool
fit_create(const struct state *s, struct record *record)
{
    if (record->queue < NUMBER_KEPT || record->queue < s->next_queue)
        record->queue = s->next_queue;
    return record->queue < BIN_FIRST_NUMBER && s->queue_count < LIMIT_QUEUES &&
           state_queue_by_name(s, record->create.name) == NULL;
}

static bool
fit_publish(const struct queue *q, struct record_publish *publish)
{
    fit_id(&publish->id);
    record_publish_set_body(publish, publish->key, publish->body);
    publish->fields.form = FORM_NATIVE;
    return fit_order(q, &publish->order) && queue_message(q, &publish->id) == NULL;
}

static struct slice
last_published(const struct fit *fit)
{
    size_t size = fit->published.size;
    return size == 0
               ? slice_of(NULL, 0)
               : slice_of(fit->published.data + ENTRY_HEADER_BYTES, size - ENTRY_HEADER_BYTES);
}

/* Returns true if some queue contains a message with this id. */
static bool
is_id_in_use(const struct state *s, const struct uuid *id)
{
    LIST_FOREACH (node, &s->queues)
        if (queue_message(CONTAINER_OF(node, struct queue, in_state), id) != NULL)
            return true;
    return false;
}

/* Adjusts a publish to the topic t so that each subscription's queue can accept its copy. */
static bool
fit_copies(const struct state *s, const struct topic *t, struct record_publish *p)
{
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct queue *q = subscription_destination(s, t->readers[i]);
        struct uuid id = subscription_copy_id(t->readers[i], &p->id);
        if (q != NULL && (!fit_order(q, &p->order) || is_id_in_use(s, &id)))
            return false;
    }
    return p->order < RECORD_NUMBER_LIMIT - LIMIT_SUBSCRIPTIONS;
}

/* Adjusts a publish to the topic q, and gives its message the kind "a" or "b", by which
 * subscriptions can filter. Returns false if no leader could write the record. */
static bool
fit_topic_publish(struct fit *fit, const struct queue *q, struct record *record)
{
    struct record_publish *p = &record->publish;
    if (!fit_publish(q, p))
        return false;
    if (!fit_copies(fit->state, q->topic, p))
        return false;
    if (p->fields.received_ms < q->topic->last_ms)
        p->fields.received_ms = q->topic->last_ms;
    put_u64(fit->envelope, q->topic->end.sequence);
    memcpy(fit->envelope + 8, p->body.size % 2 == 0 ? "\1a" : "\1b", 2);
    p->envelope = slice_of(fit->envelope, sizeof fit->envelope);
    p->fields.envelope_size = sizeof fit->envelope;
    p->location = topic_next_location(q, p->fields.received_ms);
    bytes_clear(&fit->published);
    entry_begin(&fit->published, FORMAT_VERSION_CURRENT, 0);
    entry_add(&fit->published, record);
    p->encoded = last_published(fit);
    return true;
}

static bool
is_just_made(const struct state *s, const struct queue *q)
{
    return q->created_ms > s->timestamp_ms && q->counts.messages == 0 && q->topic == NULL &&
           !q->is_dedicated;
}

/* Adjusts a record that sets, moves or deletes a subscription to the topic q. The subscription's
 * queue is usually one that exists. */
static bool
fit_subscription(const struct state *s,
                 const struct queue *q,
                 enum record_type type,
                 struct subscription_fields *fields)
{
    const struct topic *t = q->topic;
    struct slice name = slice_from_text(pick_queue(s, fields->queue.data[0])->name);
    if (t == NULL)
        return false;
    if (fields->queue.size > 1 && name.size <= LIMIT_QUEUE_NAME_BYTES)
        fields->queue = name;
    fields->position.cursor = topic_seek(t, fields->position.from_ms);
    const struct subscription *old = subscription_find(q, fields->queue);
    if (type == RECORD_SUBSCRIPTION_EDIT && old != NULL) {
        fields->edit.old_crc = crc32c(0, old->filter, old->fields.options.filter.size);
        return subscription_edit_fits(old, fields);
    }
    if (type != RECORD_SUBSCRIPTION_SET)
        return old != NULL;
    for (uint32_t i = 0; i < t->reader_count; i++)
        if (t->readers[i] != old && t->readers[i]->fields.slot == fields->slot)
            return false;
    return true;
}

/* Makes the record copy the last message that was published to a topic into q, through the first
 * subscription of q. */
static bool
fit_feed(const struct fit *fit, const struct queue *q, struct record_feed *feed)
{
    const struct queue_task *task = task_running(q, TASK_REPLAY);
    const struct subscription *sub = subscription_first_of(fit->state, slice_from_text(q->name));
    struct record_publish publish;
    struct slice rest = feed->messages = last_published(fit);
    if (q->subscription_count == 0 || topic_read_message(&rest, &publish) != ST_OK)
        return false;
    struct uuid id = subscription_copy_id(sub, &publish.id);
    const struct message *m = queue_message(q, &id);
    feed->topic = sub->topic->number;
    feed->task = task == NULL ? (struct uuid){{0}} : task->id;
    feed->cursor = sub->topic->topic->end;
    feed->order = q->next_order;
    feed->count = 1;
    return (m == NULL || m->state == MESSAGE_DEAD) && feed->order < RECORD_NUMBER_LIMIT / 2 &&
           (!uuid_is_zero(&feed->task) || sub->fields.position.is_behind);
}

/* Returns true if a record of this type may refer to a message in this state. */
static bool
state_fits(enum record_type type, enum message_state state)
{
    if (type == RECORD_ASSIGN)
        return state == MESSAGE_WAITING;
    if (type == RECORD_DELETE || type == RECORD_MOVE_TO_DLQ)
        return state != MESSAGE_DEAD;
    if (type == RECORD_DLQ_DELETE)
        return state == MESSAGE_DEAD;
    if (type == RECORD_ACK)
        return state == MESSAGE_UNACKED || state == MESSAGE_LEASED;
    return state == MESSAGE_UNACKED; /* NACK. */
}

/* Adjusts *order like fit_order(), but for the queue that receives q's dead letters.
 * Sets it to 0 if there is no such queue. */
static bool
fit_dead_order(const struct state *s, const struct queue *q, uint64_t *order)
{
    const struct queue *to = queue_dead_target(s, q);
    if (to == NULL)
        *order = 0;
    return to == NULL || fit_order(to, order);
}

static bool
fit_message(const struct state *s,
            const struct queue *q,
            enum record_type type,
            struct record_message *fields)
{
    fit_id(&fields->id);
    const struct message *m = queue_message(q, &fields->id);
    if (m == NULL || !state_fits(type, m->state))
        return false;
    if (type == RECORD_NACK || type == RECORD_MOVE_TO_DLQ)
        return fit_dead_order(s, q, &fields->dead_order);
    if (type != RECORD_ASSIGN)
        return true;
    const struct session *x = pick_session(q, fields->session);
    if (x == NULL || x->unacked_count >= LIMIT_CAPACITY)
        return false;
    fields->session = x->number;
    return true;
}

static bool
fit_lease(const struct queue *q, enum record_type type, struct record_lease *fields)
{
    fit_id(&fields->id);
    const struct message *m = queue_message(q, &fields->id);
    bool is_new = type == RECORD_LEASE;
    if (m == NULL || m->delivery.lease == UINT32_MAX)
        return false;
    if (fields->lease < m->delivery.lease + is_new)
        fields->lease = m->delivery.lease + is_new;
    if (is_new)
        return m->state == MESSAGE_WAITING;
    return m->delivery.lease > 0 && (m->state == MESSAGE_WAITING || m->state == MESSAGE_LEASED);
}

static bool
fit_reschedule(const struct queue *q, struct record_message *fields)
{
    fit_id(&fields->id);
    const struct message *m = queue_message(q, &fields->id);
    return m != NULL && m->state == MESSAGE_WAITING;
}

static bool
fit_return(const struct state *s, const struct queue *q, struct record_return *fields)
{
    fit_id(&fields->id);
    const struct message *m = queue_message(q, &fields->id);
    return m != NULL && m->deliveries > 0 &&
           (m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED) &&
           fit_order(q, &fields->order) && fit_dead_order(s, q, &fields->dead_order);
}

/* Sets the record's `count` to the number of durable messages in q whose leases have
 * expired. */
static bool
fit_leases_over(const struct fit *fit, const struct queue *q, struct record_leases_over *fields)
{
    fields->count = 0;
    const struct message *m = leased_first(q);
    for (; m != NULL && m->until_ms <= fit->state->timestamp_ms; m = leased_next(m))
        fields->count += m->fields.durability > 0;
    return fields->count > 0 && fit_order(q, &fields->order) &&
           fit_dead_order(fit->state, q, &fields->dead_order);
}

static bool
fit_session(const struct queue *q, enum record_type type, struct record_session *fields)
{
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME) {
        fit_id(&fields->id);
        if (queue_session(q, &fields->id) != NULL)
            return false;
    }
    if (type == RECORD_SESSION_OPEN) {
        if (fields->session < q->next_session)
            fields->session = q->next_session;
        return fields->session < RECORD_NUMBER_LIMIT;
    }
    const struct session *x = pick_session(q, fields->session);
    bool needs_saved = type == RECORD_SESSION_RESUME || type == RECORD_SESSION_REATTACH;
    if (x == NULL || (needs_saved && !x->is_saved))
        return false;
    fields->session = x->number;
    return (type != RECORD_SESSION_END && type != RECORD_SESSION_CLOSE) ||
           fit_order(q, &fields->order);
}

/* Sets the record's `count` to the number of durable messages in q that the bulk
 * operation selects. */
static bool
fit_bulk(const struct queue *q, struct record_bulk *fields)
{
    struct bulk_iterator bulk;
    const struct message *m;
    uint32_t count = 0;
    bulk_begin(&bulk, q, fields);
    while ((m = bulk_next(&bulk)) != NULL)
        count += m->fields.durability > 0;
    fields->count = count;
    return count > 0 && (!fields->is_redrive || fit_order(q, &fields->order));
}

static bool
fit_task(const struct queue *q, struct queue_task *task)
{
    fit_id(&task->id);
    /* Later records add to the number of moved messages, which must not overflow. */
    task->moved %= UINT32_MAX;
    task->as_of.order %= UINT32_MAX;
    return task->state != TASK_RUNNING || task_running(q, task->kind) == task_by_id(q, &task->id);
}

/* Adjusts a record of a task step, and keeps only the first of the message moves that
 * it lists. */
static bool
fit_step(struct fit *fit, const struct queue *q, struct record_task_step *step)
{
    struct uuid id;
    uint64_t order = get_u64(step->moves.data + UUID_SIZE);
    memcpy(id.b, step->moves.data, UUID_SIZE);
    fit_id(&id);
    fit_id(&step->id);
    const struct queue_task *task = task_by_id(q, &step->id);
    const struct message *m =
        task == NULL ? NULL : task_message(fit->state, q, task_scan_kind(task), &id);
    if (task == NULL || task->state != TASK_RUNNING || m == NULL || !task_matches(task, m))
        return false;
    const struct queue *to = task_destination(fit->state, task, m);
    if (to == NULL || to->topic != NULL || !fit_order(to, &order))
        return false;
    memcpy(fit->move, id.b, UUID_SIZE);
    put_u64(fit->move + UUID_SIZE, order);
    step->moves = slice_of(fit->move, sizeof fit->move);
    return true;
}

/* Makes the record refer to the first dead letter. Returns false if there is none or it
 * has no message history. */
static bool
fit_reason(const struct queue *q, struct record_reason *fields)
{
    const struct tree_node *first = tree_first(&q->dead);
    if (first == NULL)
        return false;
    const struct message *m = CONTAINER_OF(first, struct message, in_ids);
    fields->id = m->id;
    return m->history != NULL;
}

/* Raises *at_secs, the time of a statistics row, if it is before that of the previous
 * row. Returns false if the time does not fit in a record. */
static bool
fit_row(struct fit *fit, uint64_t *at_secs)
{
    if (*at_secs < fit->row_secs)
        *at_secs = fit->row_secs + *at_secs % 100000;
    if (*at_secs >= RECORD_TIME_LIMIT)
        return false;
    fit->row_secs = *at_secs;
    return true;
}

static bool
fit_in_queue(struct fit *fit, const struct queue *q, struct record *record)
{
    switch (record->type) {
    case RECORD_PUBLISH:
        return q->topic != NULL ? fit_topic_publish(fit, q, record)
                                : fit_publish(q, &record->publish);
    case RECORD_TOPIC_CREATE:
    case RECORD_QUEUE_DEDICATE:
        return is_just_made(fit->state, q);
    case RECORD_TOPIC_TRIM:
        return q->topic != NULL && record->count <= q->topic->count - q->topic->first;
    case RECORD_SUBSCRIPTION_SET:
    case RECORD_SUBSCRIPTION_EDIT:
    case RECORD_SUBSCRIPTION_SEEK:
    case RECORD_SUBSCRIPTION_DELETE:
        return fit_subscription(fit->state, q, record->type, &record->subscription);
    case RECORD_TOPIC_POSITION:
        return topic_position_fits(q->topic, &record->position);
    case RECORD_IMPORT_MESSAGE: /* fuzz_import.c covers the next two types. */
    case RECORD_IMPORT_PUBLISHED:
    case RECORD_ROUTE:
    case RECORD_MATCHES: /* A leader writes these two only directly before a PUBLISH record. */
        return false;
    case RECORD_PAGE_OUT:
    case RECORD_PAGE_IN:
    case RECORD_SEGMENT_DROP:
    case RECORD_STATS_SEAL:
        return state_missing_dependency(fit->state, record) == NULL;
    case RECORD_DISCARD_REASON:
    case RECORD_IMPORT_OUTCOMES:
    case RECORD_PRODUCER_SET:
    case RECORD_PRODUCER_DELETE:
        return true;
    case RECORD_FEED:
        return fit_feed(fit, q, &record->feed);
    case RECORD_ASSIGN:
    case RECORD_ACK:
    case RECORD_NACK:
    case RECORD_DELETE:
    case RECORD_MOVE_TO_DLQ:
    case RECORD_DLQ_DELETE:
        return fit_message(fit->state, q, record->type, &record->message);
    case RECORD_SESSION_OPEN:
    case RECORD_SESSION_RESUME:
    case RECORD_SESSION_CAPACITY:
    case RECORD_SESSION_SAVE:
    case RECORD_SESSION_END:
    case RECORD_SESSION_RECEIVED:
    case RECORD_SESSION_CLOSE:
    case RECORD_SESSION_REATTACH:
        return fit_session(q, record->type, &record->session);
    case RECORD_LINK_OPEN:
        return fit_session(q, RECORD_SESSION_OPEN, &record->session);
    case RECORD_REASON:
        return fit_reason(q, &record->reason);
    case RECORD_REDRIVE:
    case RECORD_PURGE:
        return fit_bulk(q, &record->bulk);
    case RECORD_LEASE:
    case RECORD_EXTEND:
        return fit_lease(q, record->type, &record->lease);
    case RECORD_LEASES_OVER:
        return fit_leases_over(fit, q, &record->over);
    case RECORD_RETURN:
        return fit_return(fit->state, q, &record->back);
    case RECORD_RESCHEDULE:
        return fit_reschedule(q, &record->message);
    case RECORD_JOBS_DELETE:
    case RECORD_WITHDRAWN_SET:
    case RECORD_WITHDRAWN_END:
        return true;
    case RECORD_BIN_NOTE:
        return state_missing_dependency(fit->state, record) == NULL;
    case RECORD_BIN_EDIT:
        record->bin_edit.restored_to %= fit->state->next_queue;
        return true;
    case RECORD_DEDUPS_FORGET:
        record->count %= (uint32_t)q->dedups.count + 1;
        return record->count > 0;
    case RECORD_TASK_SET:
        return fit_task(q, &record->task);
    case RECORD_TASK_STEP:
        return fit_step(fit, q, &record->step);
    case RECORD_STATS_ROW:
        record->stats.totals[STATS_FAILED] = q->failed_deliveries;
        return fit_row(fit, &record->stats.at_secs);
    case RECORD_USAGE_ROW:
        return fit_row(fit, &record->usage.at_secs);
    case RECORD_NOOP:
    case RECORD_EPOCH:
    case RECORD_TRANSFER:
    case RECORD_TIME_OFFSET:
    case RECORD_BACKUP_STATUS:
    case RECORD_FORMAT_VERSION:
    case RECORD_EVENT:
    case RECORD_LOGGED_REPLIES:
    case RECORD_ACCESS_SET:
    case RECORD_ACCESS_DELETE:
    case RECORD_ACCESS_USED:
    case RECORD_POLICY_SET:
    case RECORD_BIN_CREATE:
    case RECORD_TRASH_STATUS:
    case RECORD_QUEUE_CREATE:
    case RECORD_LOGIN_SET:
    case RECORD_SETTINGS_SET:
    case RECORD_HISTORY_TRIM:
    case RECORD_SCHEDULE_SET:
    case RECORD_SCHEDULE_PROGRESS:
    case RECORD_SCHEDULE_DELETE:
    case RECORD_METADATA_SET:
    case RECORD_QUEUE_PAUSE:
    case RECORD_QUEUE_FENCE:
    case RECORD_QUEUE_DELETE:
    case RECORD_LEDGER_ADD:
    case RECORD_DAILY_TASKS:
    case RECORD_TYPE_COUNT:
        break;
    }
    return true;
}

bool
fit_record(struct fit *fit, struct record *record)
{
    if (record->type == RECORD_NOOP || record->type == RECORD_EPOCH ||
        record->type == RECORD_TIME_OFFSET || record->type == RECORD_BACKUP_STATUS ||
        record->type == RECORD_ACCESS_USED || record->type == RECORD_TRANSFER ||
        record->type == RECORD_POLICY_SET || record->type == RECORD_BIN_CREATE ||
        record->type == RECORD_TRASH_STATUS)
        return true;
    if (record->type == RECORD_FORMAT_VERSION) {
        record->format_version = FORMAT_VERSION_CURRENT;
        return true;
    }
    if (record->type == RECORD_EVENT || record->type == RECORD_LOGGED_REPLIES)
        return true;
    if (record->type == RECORD_ACCESS_SET)
        return fit->state->access.count < LIMIT_ACCESS_KEYS;
    if (record->type == RECORD_ACCESS_DELETE)
        return access_find(fit->state, record->access.id) != NULL;
    if (record->type == RECORD_QUEUE_CREATE)
        return fit_create(fit->state, record);
    const struct queue *q = pick_queue(fit->state, record->queue);
    if (q == NULL)
        return false;
    record->queue = q->number;
    return fit_in_queue(fit, q, record);
}
