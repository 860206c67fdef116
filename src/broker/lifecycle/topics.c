/* Creates topics, and creates, changes and deletes subscriptions. Most of these
 * operations need several log records. For example, one record creates a queue and a
 * second one turns it into a topic. All records of an operation are in one Raft log
 * entry, so the operation is atomic on every node. */
#include "broker/lifecycle/topics.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/topic_name.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/retry.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/jms_subscriber.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "broker/tenant/change_rate.h"
#include "broker/tenant/filter_pace.h"
#include "broker/tenant/quota.h"
#include "filter/binding_index.h"
#include "filter/form.h"
#include "queue/metadata_fields.h"
#include "queue/record/record_check.h"
#include "queue/topic/topic.h"

#include <assert.h>
#include <string.h>

#define SUFFIX_BYTES      (sizeof SUBSCRIPTION_DLQ_SUFFIX - 1)
/* The most memory for the bindings to one destination, which its deletion frees in one turn.
 * BINDINGS_TEXT_BYTES of ordinary patterns need up to 25 MiB. FAILURE_BINDINGS names the value. */
#define DESTINATION_BYTES (32u << 20)

enum failure
topics_check_queue(const struct broker *b, const struct queue_spec *spec, uint32_t count)
{
    assert(b->is_leading);
    if (b->state->queue_count + count > LIMIT_QUEUES || !operate_has_queue_ids(b, count))
        return FAILURE_QUEUES;
    enum status status = operate_check_queue(b, spec);
    if (status == ST_OK || status == ST_FULL)
        return status == ST_OK ? operate_admit_queues(b, count) : FAILURE_NO_DISK_SPACE;
    if (status == ST_CORRUPT || status == ST_VERSION)
        return api_code_of(status);
    return status == ST_EXISTS ? FAILURE_NAME_TAKEN : FAILURE_NAME;
}

uint32_t
topics_queues_needed(const struct state *s, const char *name, struct slice map)
{
    char holding[STORED_NAME_BYTES + 1];
    return 1u + (metadata_has(map, METADATA_DELAYED_TYPE) &&
                 state_queue_by_name(s, virtual_host_holding_name(name, holding)) == NULL);
}

enum failure
broker_create_topic(struct broker *b, const struct queue_spec *spec)
{
    char name[STORED_NAME_BYTES + 1];
    struct queue_spec stored = *spec;
    stored.name = name_of_topic(spec->name, name);
    enum failure code =
        topics_check_queue(b, &stored, topics_queues_needed(b->state, name, spec->metadata));
    if (code != FAILURE_NONE)
        return code;
    batch_pin(b);
    const struct queue *q = operate_create_queue(b, &stored);
    change_apply(b, &(struct record){.type = RECORD_TOPIC_CREATE, .queue = q->number});
    audit_creation(b, q);
    if (topic_is_exchange(q))
        grants_record_target(b, q);
    (void)exchange_ensure_holding(b, q);
    batch_unpin(b);
    return FAILURE_NONE;
}

/* --- Subscriptions --- */

static enum failure
check_options(const struct subscription_options *options)
{
    if (options->form >= FORM_COUNT || options->notes.size > LIMIT_SUBSCRIPTION_NOTES_BYTES)
        return FAILURE_ARGUMENT;
    if (options->language >= FILTER_LANGUAGE_COUNT)
        return FAILURE_TOPIC_FILTER;
    return options->fallback.size == 0 || operate_is_queue_name(options->fallback) ? FAILURE_NONE
                                                                                   : FAILURE_NAME;
}

/* Checks that the current actor may store growth_bytes more for subscriptions. Returns 0 or an
 * error code. */
static enum failure
admit_bytes(const struct broker *b, uint64_t growth_bytes)
{
    if (growth_bytes == 0)
        return FAILURE_NONE;
    if (b->is_full)
        return FAILURE_NO_DISK_SPACE;
    if (b->state->subscriptions_bytes + growth_bytes > memory_pool_bytes(b, ACCOUNT_SUBSCRIPTIONS))
        return FAILURE_SUBSCRIPTIONS;
    return memory_admit_objects(b, quota_tenant_of_actor(b), ACCOUNT_SUBSCRIPTIONS, growth_bytes);
}

/* Returns true if a new subscription must not involve q, because q is being moved
 * or imported. An import (is_import) may still use a queue or topic that is being
 * imported. q may be NULL. */
static bool
is_blocked(const struct queue *q, bool is_import)
{
    return q != NULL && queue_is_frozen(q) && !(is_import && queue_is_importing(q));
}

/* Returns true if the bindings to the named destination may use growth_bytes more. */
static bool
destination_has_room(const struct broker *b, struct slice queue, uint64_t growth_bytes)
{
    if (growth_bytes == 0 || b->state->subscriptions_bytes + growth_bytes <= DESTINATION_BYTES)
        return true;
    uint64_t size_bytes = growth_bytes;
    const struct subscription *sub = subscription_first_of(b->state, queue);
    for (; sub != NULL; sub = subscription_next_of(sub)) { /* bound: LIMIT_QUEUE_SUBSCRIPTIONS */
        if (sub->fields.options.language == FILTER_BINDINGS)
            size_bytes += sub->fields.cost_bytes;
        work_charge(b, WORK_VISIT_STEPS);
    }
    return size_bytes <= DESTINATION_BYTES;
}

/* Stores the options and their cost in `fields`. If `payer` is NULL, the account stays the same.
 * matcher_bytes is the memory of the compiled filter or of the indexed bindings. Returns 0 or an error code. */
static enum failure
charge_options(const struct broker *b,
               const struct subscription_options *options,
               uint64_t matcher_bytes,
               const struct tenant *payer,
               struct subscription_fields *fields)
{
    uint64_t cost_bytes =
        SUBSCRIPTION_COST_BYTES + options->filter.size + options->notes.size + matcher_bytes;
    uint64_t old_bytes = fields->options.language == FILTER_BINDINGS ? fields->cost_bytes : 0;
    if (options->language == FILTER_BINDINGS &&
        !destination_has_room(b, fields->queue, excess_u64(cost_bytes, old_bytes)))
        return FAILURE_BINDINGS;
    uint64_t account = payer != NULL ? payer->account : fields->account;
    enum failure code =
        admit_bytes(b, excess_u64(cost_bytes, account == fields->account ? fields->cost_bytes : 0));
    if (code != FAILURE_NONE)
        return code;
    fields->options = *options;
    fields->account = account;
    fields->cost_bytes = (uint32_t)cost_bytes;
    return FAILURE_NONE;
}

/* Returns 0 unless one of these new bindings of `queue` would by itself lead a message to too many
 * queues. */
static enum failure
check_crowding(const struct queue *topic, struct slice queue, struct binding_run added)
{
    return binding_index_has_room(topic->topic->bindings, queue, added, LIMIT_ROUTE_QUEUES)
               ? FAILURE_NONE
               : FAILURE_ROUTE_SIZE;
}

/* Validates the filter for a SUBSCRIPTION_SET record, and stores the matcher_bytes of
 * charge_options(). Returns 0 or an error code. */
static enum failure
check_filter(const struct broker *b,
             const struct subscription_options *options,
             const struct record *record,
             uint64_t *ret_bytes)
{
    if (options->language == FILTER_BINDINGS) {
        if (!bindings_are_valid(options->filter))
            return FAILURE_TOPIC_FILTER;
        const struct binding_run all = bindings_all(options->filter);
        *ret_bytes = binding_index_bytes(all);
        return check_crowding(state_queue(b->state, record->queue), record->subscription.queue,
                              all);
    }
    struct predicate *predicate = filter_pace_compile(b, options->language, options->filter, NULL);
    if (predicate == NULL)
        return FAILURE_TOPIC_FILTER;
    *ret_bytes = options->language == FILTER_NONE ? 0 : predicate_size_bytes(predicate);
    predicate_free(predicate);
    return FAILURE_NONE;
}

/* Stores the options in the SUBSCRIPTION_SET record, and charges their memory to the current actor.
 * The other fields of the record must be set. Returns 0 or an error code. */
static enum failure
set_options(const struct broker *b,
            const struct subscription_options *options,
            bool is_import,
            struct record *record)
{
    struct subscription_fields *fields = &record->subscription;
    enum failure code = check_options(options);
    if (code != FAILURE_NONE)
        return code;
    if (is_blocked(state_queue(b->state, record->queue), is_import) ||
        is_blocked(state_queue_by_name(b->state, fields->queue), is_import) ||
        is_blocked(state_queue_by_name(b->state, options->fallback), is_import))
        return FAILURE_MOVING;
    code = exchange_check_subscription(state_queue(b->state, record->queue),
                                       state_queue_by_name(b->state, fields->queue), options);
    /* Clients create first bindings, and JMS subscribers without filters, at a high rate and do not
     * retry. Those records are no larger than their requests. */
    bool is_first_binding = options->language == FILTER_BINDINGS && fields->cost_bytes == 0;
    if (code == FAILURE_NONE && !is_import && !is_first_binding &&
        options->filter.size + options->notes.size > 0)
        code = change_rate_admit(b, state_queue_by_name(b->state, fields->queue),
                                 options->filter.size + options->notes.size);
    uint64_t matcher_bytes = 0;
    if (code == FAILURE_NONE)
        code = check_filter(b, options, record, &matcher_bytes);
    if (code == FAILURE_NONE)
        code = charge_options(b, options, matcher_bytes, quota_tenant_of_actor(b), fields);
    if (code != FAILURE_NONE)
        return code;
    return api_code_of(record_check(record, b->state->format_version));
}

/* Returns the lowest unused slot, which is the number that identifies a subscription
 * within its topic. The topic must have fewer than LIMIT_SUBSCRIPTIONS
 * readers. */
static uint16_t
free_slot(const struct topic *t)
{
    bool is_used[LIMIT_SUBSCRIPTIONS] = {false};
    uint16_t slot = 0;
    for (uint32_t i = 0; i < t->reader_count; i++)
        is_used[t->readers[i]->fields.slot] = true;
    while (is_used[slot])
        slot++;
    return slot;
}

static struct uuid
new_id(struct broker *b, uint16_t slot)
{
    struct uuid mask = clock_session_id(&b->clock);
    mask.b[UUID_SIZE - 2] = (uint8_t)((slot + 1) >> 8);
    mask.b[UUID_SIZE - 1] = (uint8_t)(slot + 1);
    return subscription_id_from_mask(mask);
}

uint32_t
topics_count_subscriptions(const struct state *s, struct slice queue)
{
    const struct queue *q = state_queue_by_name(s, queue);
    if (q != NULL && q->topic == NULL)
        return q->subscription_count;
    uint32_t count = 0;
    const struct subscription *sub = subscription_first_of(s, queue);
    for (; sub != NULL; sub = subscription_next_of(sub)) /* bound: LIMIT_QUEUE_SUBSCRIPTIONS */
        count++;
    return count;
}

/* Builds the SUBSCRIPTION_SET record of a new subscription, but leaves the record's
 * owner field for the caller to set. Returns 0 or an error code. */
static enum failure
plan_subscription(struct broker *b,
                  const struct queue *topic,
                  struct slice queue,
                  const struct subscription_options *options,
                  uint64_t from_ms,
                  bool is_import,
                  struct record *ret_record)
{
    assert(b->is_leading);
    if (topic == NULL || topic->topic == NULL)
        return FAILURE_NO_TOPIC;
    if (subscription_find(topic, queue) != NULL)
        return FAILURE_BOUND;
    if (topic->topic->reader_count >= LIMIT_SUBSCRIPTIONS ||
        topics_count_subscriptions(b->state, queue) >= LIMIT_QUEUE_SUBSCRIPTIONS)
        return FAILURE_SUBSCRIPTIONS;
    if (from_ms != 0 && !topic_reaches_back(b, topic, from_ms))
        return FAILURE_RANGE;
    from_ms = topic_start_ms(b, topic, from_ms);
    uint16_t slot = free_slot(topic->topic);
    ret_record->type = RECORD_SUBSCRIPTION_SET;
    ret_record->queue = topic->number;
    ret_record->subscription = (struct subscription_fields){
        .queue = queue,
        .id = new_id(b, slot),
        .slot = slot,
        .position = {.is_behind = from_ms != 0,
                     .cursor = topic_seek(topic->topic, from_ms),
                     .from_ms = min_u64(from_ms, b->clock.time_ms)},
    };
    /* A JMS subscriber has no creator, because its consumers need a permission on the topic. */
    if (!name_is_subscriber(queue))
        ret_record->subscription.creator = grants_creator(b);
    return set_options(b, options, is_import, ret_record);
}

/* Adds and applies a SUBSCRIPTION_SET record, and returns the resulting subscription. The record
 * is encoded first, because it may borrow from the subscription that it replaces. */
static const struct subscription *
store(struct broker *b, const struct record *record)
{
    batch_begin(b, true);
    batch_add(b, NULL, record);
    const struct subscription *sub = state_apply_subscription(
        b->state, state_queue(b->state, record->queue), &record->subscription);
    catch_up_update(b, sub);
    return sub;
}

static void
store_new(struct broker *b, const struct record *record, bool is_dedicated)
{
    const struct subscription *sub = store(b, record);
    audit_subscribe(b, sub, is_dedicated);
    lifetime_note_consumer(b, leader_queue_use(sub->topic));
}

enum failure
topics_admit_bindings(const struct broker *b, uint32_t count)
{
    struct tenant *creator = quota_tenant_of_actor(b);
    /* A subscription counts towards max-queues only if that quota was set explicitly.
     * The automatic quota is a share of the cluster's unused queues, and a subscription
     * uses no queue. The limit on the memory of a tenant's subscriptions applies
     * instead. */
    if (creator == NULL || quota_get(&creator->quotas, QUOTA_QUEUES) == QUOTA_AUTO)
        return FAILURE_NONE;
    return quota_admit(creator, QUOTA_QUEUES, count, 0);
}

enum failure
topics_check_owner(struct slice queue)
{
    return name_has_fixed_source(queue) ? FAILURE_NOT_OWNER : FAILURE_NONE;
}

enum failure
topics_bind_as_owner(struct broker *b,
                     const struct queue *topic,
                     struct slice queue,
                     const struct subscription_options *options,
                     uint64_t from_ms)
{
    struct record record;
    struct tenant *creator = quota_tenant_of_actor(b);
    const struct queue *q = state_queue_by_name(b->state, queue);
    if (!operate_is_queue_name(queue) && (q == NULL || options->language != FILTER_BINDINGS))
        return FAILURE_NAME;
    enum failure code = plan_subscription(b, topic, queue, options, from_ms, false, &record);
    if (code != FAILURE_NONE)
        return code;
    if (q == NULL && !options->outlives_queue)
        return FAILURE_NO_QUEUE;
    if (from_ms != 0 && q != NULL)
        code = trim_check_keeps(q->settings, q);
    if (code == FAILURE_NONE)
        code = topics_admit_bindings(b, 1);
    if (code != FAILURE_NONE)
        return code;
    record.subscription.owner = slice_from_text(creator == NULL ? "" : creator->id);
    batch_pin(b);
    store_new(b, &record, false);
    batch_unpin(b);
    return FAILURE_NONE;
}

enum failure
broker_bind(struct broker *b,
            const struct queue *topic,
            struct slice queue,
            const struct subscription_options *options,
            uint64_t from_ms)
{
    enum failure code = topics_check_owner(queue);
    return code != FAILURE_NONE ? code : topics_bind_as_owner(b, topic, queue, options, from_ms);
}

enum failure
topics_import_binding(struct broker *b,
                      const struct queue *topic,
                      const struct subscription_fields *from)
{
    struct record record;
    struct subscription_fields *fields = &record.subscription;
    enum failure code = plan_subscription(b, topic, from->queue, &from->options, 0, true, &record);
    if (code != FAILURE_NONE)
        return code;
    if (state_queue_by_name(b->state, from->queue) == NULL &&
        (!from->options.outlives_queue || name_is_topic(from->queue)))
        return FAILURE_NO_QUEUE;
    const struct topic *t = topic->topic;
    fields->position = from->position;
    /* SNS clients refer to a subscription by its id, so keep the exported id if possible.
     * The id contains the subscription's slot number in the topic, so that slot must be
     * free. */
    bool is_slot_free = true;
    for (uint32_t i = 0; i < t->reader_count; i++)
        is_slot_free = is_slot_free && t->readers[i]->fields.slot != from->slot;
    if (is_slot_free) {
        fields->slot = from->slot;
        fields->id = from->id;
    }
    fields->owner = from->owner;
    fields->account = from->owner.size > 0 ? account_id_of_key(from->owner) : 0;
    fields->creator = from->creator;
    store_new(b, &record, false);
    return FAILURE_NONE;
}

enum failure
broker_set_subscription(struct broker *b,
                        const struct subscription *sub,
                        const struct subscription_options *options)
{
    struct record record;
    assert(b->is_leading);
    if (subscription_receiver(sub) == NULL && !options->outlives_queue)
        return FAILURE_NO_QUEUE;
    enum failure code = topics_check_owner(sub->fields.queue);
    if (code != FAILURE_NONE)
        return code;
    record.type = RECORD_SUBSCRIPTION_SET;
    record.queue = sub->topic->number;
    record.subscription = sub->fields;
    code = set_options(b, options, false, &record);
    if (code != FAILURE_NONE)
        return code;
    if (options->fallback.size > 0 && !slice_equal(options->fallback, sub->fields.options.fallback))
        record.subscription.creator = grants_creator(b);
    batch_pin(b);
    sub = store(b, &record);
    audit_subscription(b, sub, EVENT_FILTER);
    batch_unpin(b);
    return FAILURE_NONE;
}

/* Adds and applies a SUBSCRIPTION_EDIT record that replaces `removed`, which is a part of the
 * subscription's filter, with `added`. */
static void
store_edit(struct broker *b,
           const struct subscription *sub,
           struct slice removed,
           struct slice added,
           struct record *record)
{
    const struct slice old = sub->fields.options.filter;
    record->subscription.edit = (struct filter_edit){
        (uint32_t)(removed.data - old.data), (uint32_t)removed.size, crc32c(0, old.data, old.size)};
    record->subscription.options.filter = added;
    batch_apply(b, NULL, true, record);
    catch_up_update(b, sub);
}

enum failure
topics_edit_filter(struct broker *b, const struct subscription *sub, struct slice text)
{
    struct record record = {
        .type = RECORD_SUBSCRIPTION_EDIT, .queue = sub->topic->number, .subscription = sub->fields};
    struct subscription_options options = sub->fields.options;
    const struct slice old = options.filter;
    if (is_blocked(sub->topic, false) || is_blocked(subscription_receiver(sub), false))
        return FAILURE_MOVING;
    const struct binding_change change = bindings_compare(old, text);
    const uint64_t matcher_bytes =
        excess_u64(sub->fields.cost_bytes + binding_index_bytes(change.added),
                   SUBSCRIPTION_COST_BYTES + old.size + options.notes.size +
                       binding_index_bytes(change.removed));
    options.filter = text;
    enum failure code = check_crowding(sub->topic, sub->fields.queue, change.added);
    if (code == FAILURE_NONE)
        code = charge_options(b, &options, matcher_bytes,
                              text.size > old.size ? quota_tenant_of_actor(b) : NULL,
                              &record.subscription);
    if (code != FAILURE_NONE)
        return code;
    if (text.size > old.size)
        record.subscription.creator = grants_creator(b);
    batch_pin(b);
    store_edit(b, sub, change.removed.list, change.added.list, &record);
    audit_subscription(b, sub, EVENT_FILTER);
    batch_unpin(b);
    return FAILURE_NONE;
}

void
topics_set_creator(struct broker *b, const struct subscription *sub, struct slice creator)
{
    struct record record = {
        .type = RECORD_SUBSCRIPTION_EDIT, .queue = sub->topic->number, .subscription = sub->fields};
    record.subscription.creator = creator;
    const struct slice nothing = slice_of(sub->filter, 0);
    store_edit(b, sub, nothing, nothing, &record);
}

/* Prepares the removal of a subscription. */
static void
stop_reading(struct broker *b, const struct subscription *sub)
{
    catch_up_drop(b, sub);
    task_runners_cancel_replays(b, sub);
    if (sub->queue != NULL)
        lifetime_check_soon(b, leader_queue_use(sub->queue));
}

void
broker_unbind(struct broker *b, const struct subscription *sub)
{
    struct record record;
    assert(b->is_leading);
    record.type = RECORD_SUBSCRIPTION_DELETE;
    record.queue = sub->topic->number;
    record.subscription = (struct subscription_fields){.queue = sub->fields.queue};
    subscriber_pause_if_denied(b, sub);
    batch_pin(b);
    stop_reading(b, sub);
    audit_subscription(b, sub, EVENT_SUBSCRIPTION_DELETE);
    batch_add(b, NULL, &record);
    subscription_delete(b->state, subscription_find(sub->topic, sub->fields.queue));
    lifetime_check_soon(b, leader_queue_use(state_queue(b->state, record.queue)));
    batch_unpin(b);
}

void
broker_set_paused(struct broker *b, const struct subscription *sub, bool is_paused)
{
    const struct queue *q = sub->queue;
    struct subscription_position position = sub->fields.position;
    assert(b->is_leading && !topic_is_exchange(sub->topic));
    if (position.is_paused == is_paused)
        return;
    if (!position.is_behind)
        position.cursor = sub->topic->topic->end;
    position.is_behind = true;
    position.is_paused = is_paused;
    if (position.rewind.has_ended) {
        position.rewind.has_ended = false;
        position.rewind.until_ms = 0;
    }
    batch_pin(b);
    subscription_move(b, sub, &position, true);
    audit_subscription(b, sub, is_paused ? EVENT_PAUSE : EVENT_RESUME);
    task_runners_cancel_replays(b, sub);
    if (q != NULL && queue_is_suspended(b->state, q)) {
        task_runners_cancel(b, leader_queue_use(q));
        task_runners_cancel(b, leader_queue_use(task_source(b->state, q, TASK_REDRIVE)));
    }
    batch_unpin(b);
}

/* Each subscription can have a replay and a dry run of a replay to cancel. Each
 * cancellation adds a TASK_SET record, and that of the real replay also adds an event.
 * None of these three records has more than 1 KiB of text. */
_Static_assert(LIMIT_SUBSCRIPTIONS * 3 * (2 * BATCH_RECORD_FIXED_BYTES + 1024) <=
                   BATCH_GROUP_MAX_BYTES - LIMIT_ENTRY_CLOSE_BYTES,
               "cancelling the replays of a topic could exceed the size limit of a log entry");

void
topic_stop_backfills(struct broker *b, const struct queue *topic)
{
    for (uint32_t i = 0; i < topic->topic->reader_count; i++)
        stop_reading(b, topic->topic->readers[i]);
}

/* --- Dedicated queues --- */

void
subscription_defaults(uint64_t *settings)
{
    settings[SETTING_LEASE_SECS] = 60;
    retry_set_default_limit(settings);
    settings[SETTING_DLQ_RETENTION_SECS] = 14 * DAY_MS / 1000;
    settings[SETTING_KEY_MODE] = KEY_MODE_ORDERED;
}

void
topics_dlq_defaults(enum queue_tier tier, const uint64_t *owner, uint64_t *ret_settings)
{
    settings_defaults(tier, ret_settings);
    memcpy(ret_settings, owner, SETTING_BASE_COUNT * sizeof *ret_settings);
    ret_settings[SETTING_RETENTION_SECS] = owner[SETTING_DLQ_RETENTION_SECS];
    ret_settings[SETTING_DLQ_RETENTION_SECS] = owner[SETTING_DLQ_RETENTION_SECS];
}

/* Returns the definition of a dedicated queue's dead-letter queue, NAME.dlq. That queue
 * gets the dedicated queue's limits but not its delivery policies. It therefore never
 * dead-letters messages, and messages with the same message key do not wait for each
 * other. */
static struct queue_spec
spec_of_dlq(const struct queue_spec *of, char name[LIMIT_QUEUE_NAME_BYTES])
{
    struct queue_spec dlq = {.name = slice_of(name, of->name.size + SUFFIX_BYTES),
                             .tier = of->tier};
    memcpy(mempcpy(name, of->name.data, of->name.size), SUBSCRIPTION_DLQ_SUFFIX, SUFFIX_BYTES);
    dlq.logins[ROLE_ADMIN] = of->logins[ROLE_ADMIN];
    topics_dlq_defaults(of->tier, of->settings, dlq.settings);
    return dlq;
}

/* Creates the dedicated queue and its dead-letter queue. Both count against the
 * creator's max-queues quota, so the subscription is not counted in addition. */
static enum failure
create_dedicated(struct broker *b, const struct subscription_spec *spec, bool is_bound)
{
    char dlq_name[LIMIT_QUEUE_NAME_BYTES];
    struct queue_spec queue = spec->queue;
    struct record subscribe;
    enum failure code = name_is_topic(queue.name) ? FAILURE_NAME : topics_check_queue(b, &queue, 1);
    if (code != FAILURE_NONE)
        return code;
    if (queue.name.size + SUFFIX_BYTES > LIMIT_QUEUE_NAME_BYTES)
        return FAILURE_NAME;
    if (is_bound)
        code = plan_subscription(b, state_topic_by_name(b->state, spec->topic), queue.name,
                                 &spec->options, spec->from_ms, false, &subscribe);
    if (code == FAILURE_NONE && spec->from_ms != 0)
        code = trim_check_keeps(queue.settings, NULL);
    if (code != FAILURE_NONE)
        return code;
    struct queue_spec dlq = spec_of_dlq(&queue, dlq_name);
    code = topics_check_queue(b, &dlq, 2);
    if (code != FAILURE_NONE)
        return code;
    batch_pin(b);
    queue.settings[SETTING_DEAD_LETTER_QUEUE] = operate_create_queue(b, &dlq)->number;
    const struct queue *q = operate_create_queue(b, &queue);
    change_apply(b, &(struct record){.type = RECORD_QUEUE_DEDICATE, .queue = q->number});
    if (is_bound)
        store_new(b, &subscribe, true);
    else
        audit_creation(b, q);
    batch_unpin(b);
    return FAILURE_NONE;
}

enum failure
broker_create_subscription(struct broker *b, const struct subscription_spec *spec)
{
    return create_dedicated(b, spec, true);
}

enum failure
broker_create_dedicated(struct broker *b, const struct queue_spec *spec)
{
    return create_dedicated(b, &(struct subscription_spec){.queue = *spec}, false);
}

bool
topics_has_archive_policy(const struct queue *topic)
{
    return metadata_attribute(metadata_slice(topic->metadata), METADATA_ARCHIVE_POLICY).size > 0;
}
