/* Creates topics and subscriptions, which are queues with one additional record. All
 * records of a creation are in one entry, so the creation is atomic on every node. */
#include "broker/topics.h"

#include "broker/audit.h"
#include "broker/internal.h"
#include "broker/operate.h"
#include "broker/task.h"
#include "queue/record_check.h"

#include <assert.h>
#include <string.h>

#define SUFFIX_BYTES (sizeof SUBSCRIPTION_DLQ_SUFFIX - 1)

/* Checks that count more queues are allowed and that spec is valid. Returns 0 or an
 * error code. */
static unsigned
check(const struct broker *b, const struct queue_spec *spec, uint32_t count)
{
    assert(b->is_leading);
    if (b->state->queue_count + count > LIMIT_QUEUES ||
        !operate_has_queue_ids(b, count))
        return FAILURE_QUEUES;
    enum status status = operate_check_queue(b, spec);
    if (status == ST_OK || status == ST_FULL)
        return status == ST_OK ? operate_admit_queues(b, count) : FAILURE_NO_DISK_SPACE;
    if (status == ST_CORRUPT)
        return FAILURE_INTERNAL;
    return status == ST_EXISTS ? FAILURE_NAME_TAKEN : FAILURE_NAME;
}

static bool
subscription_decodes(uint32_t queue, const struct subscription_fields *fields)
{
    return record_decodes(&(struct record){
        .type = RECORD_SUBSCRIPTION_SET, .queue = queue, .subscription = *fields});
}

unsigned
broker_create_topic(struct broker *b, const struct queue_spec *spec)
{
    char name[STORED_NAME_BYTES + 1];
    struct queue_spec stored = *spec;
    stored.name = name_of_topic(spec->name, name);
    unsigned code = check(b, &stored, 1);
    if (code != 0)
        return code;
    struct record record;
    batch_pin(b);
    record.type = RECORD_TOPIC_CREATE;
    record.queue = operate_create_queue(b, &stored)->number;
    operate_apply(b, &record);
    audit_creation(b, state_queue(b->state, record.queue));
    batch_unpin(b);
    return 0;
}

void
subscription_defaults(uint64_t *settings)
{
    settings[SETTING_LEASE_SECS] = 60;
    settings[SETTING_MAX_DELIVERIES] = 5;
    settings[SETTING_DLQ_RETENTION_SECS] = 14 * DAY_MS / 1000;
    settings[SETTING_KEY_MODE] = KEY_MODE_ORDERED;
}

/* Returns the definition of a subscription's dead-letter queue, NAME.dlq. That queue
 * gets the subscription's limits but not its delivery policies. It therefore never
 * dead-letters messages, and messages with the same message key do not wait for each
 * other. */
static struct queue_spec
spec_of_dlq(const struct queue_spec *of, char name[LIMIT_QUEUE_NAME_BYTES])
{
    struct queue_spec dlq = {.name = slice_of(name, of->name.size + SUFFIX_BYTES),
                             .tier = of->tier};
    memcpy(mempcpy(name, of->name.data, of->name.size), SUBSCRIPTION_DLQ_SUFFIX,
           SUFFIX_BYTES);
    dlq.logins[ROLE_ADMIN] = of->logins[ROLE_ADMIN];
    settings_defaults(of->tier, 0, dlq.settings);
    memcpy(dlq.settings, of->settings, SETTING_BASE_COUNT * sizeof *dlq.settings);
    dlq.settings[SETTING_RETENTION_SECS] = of->settings[SETTING_DLQ_RETENTION_SECS];
    dlq.settings[SETTING_DLQ_RETENTION_SECS] = of->settings[SETTING_DLQ_RETENTION_SECS];
    return dlq;
}

static unsigned
check_subscription(const struct broker *b,
                   const struct subscription_spec *spec,
                   const struct queue *topic)
{
    unsigned code =
        name_is_topic(spec->queue.name) ? FAILURE_NAME : check(b, &spec->queue, 1);
    if (code != 0)
        return code;
    if (spec->queue.name.size + SUFFIX_BYTES > LIMIT_QUEUE_NAME_BYTES)
        return FAILURE_NAME;
    if (topic == NULL || topic->topic == NULL)
        return FAILURE_NO_TOPIC;
    if (!filter_is_valid(&spec->filter))
        return FAILURE_TOPIC_FILTER;
    if (topic->topic->subscription_count >= LIMIT_SUBSCRIPTIONS)
        return FAILURE_SUBSCRIPTIONS;
    return spec->from_ms == 0 || topic_reaches_back(b, topic, spec->from_ms)
               ? 0
               : FAILURE_RANGE;
}

unsigned
broker_create_subscription(struct broker *b, const struct subscription_spec *spec)
{
    char dlq_name[LIMIT_QUEUE_NAME_BYTES];
    const struct queue *topic = state_topic_by_name(b->state, spec->topic);
    unsigned code = check_subscription(b, spec, topic);
    if (code != 0)
        return code;
    struct queue_spec queue = spec->queue;
    struct queue_spec dlq = spec_of_dlq(&queue, dlq_name);
    code = check(b, &dlq, 2);
    if (code != 0)
        return code;
    struct subscription_fields fields = {
        .topic = topic->number,
        .is_behind = spec->from_ms != 0,
        .cursor = topic_seek(topic->topic, spec->from_ms),
        .from_ms = spec->from_ms < b->clock.time_ms ? spec->from_ms : b->clock.time_ms,
        .filter = spec->filter,
    };
    if (!subscription_decodes(b->state->next_queue + 1, &fields))
        return FAILURE_INTERNAL;
    batch_pin(b);
    queue.settings[SETTING_DEAD_LETTER_QUEUE] = operate_create_queue(b, &dlq)->number;
    const struct queue *q = operate_create_queue(b, &queue);
    subscription_apply(b, q, &fields, true);
    audit_creation(b, q);
    batch_unpin(b);
    return 0;
}

unsigned
broker_set_filter(struct broker *b, const struct queue *q, const struct filter *filter)
{
    if (q->subscription == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    if (!filter_is_valid(filter))
        return FAILURE_TOPIC_FILTER;
    struct subscription_fields fields = q->subscription->fields;
    fields.filter = *filter;
    if (!subscription_decodes(q->number, &fields))
        return FAILURE_INTERNAL;
    subscription_apply(b, q, &fields, true);
    audit_subscription(b, q, EVENT_FILTER);
    return 0;
}

unsigned
broker_set_paused(struct broker *b, const struct queue *q, bool is_paused)
{
    if (q->subscription == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    struct subscription_fields fields = q->subscription->fields;
    if (fields.is_paused == is_paused)
        return 0;
    if (!fields.is_behind)
        fields.cursor = q->subscription->topic->topic->end;
    fields.is_behind = true;
    fields.is_paused = is_paused;
    if (!subscription_decodes(q->number, &fields))
        return FAILURE_INTERNAL;
    batch_pin(b);
    subscription_apply(b, q, &fields, true);
    audit_subscription(b, q, is_paused ? EVENT_PAUSE : EVENT_RESUME);
    task_runners_cancel(b, leader_queue_of(q));
    task_runners_cancel(b, leader_queue_of(task_source(b->state, q, TASK_REDRIVE)));
    batch_unpin(b);
    return 0;
}
