/* Builds audit events. All event details are written in this file and in notifications.c, so a
 * review of the two shows that no event contains a message body, password or secret. */
#include "broker/core/audit.h"

#include "base/json/json.h"
#include "base/text/rate.h"
#include "base/text/text.h"
#include "broker/core/event_draft.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/tenant/access.h"
#include "filter/bindings.h"
#include "queue/events.h"
#include "queue/fence.h"
#include "queue/jobs/schedule.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/requeue.h"
#include "queue/metadata_fields.h"
#include "queue/policy.h"
#include "queue/task.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <assert.h>
#include <string.h>

/* The maximum size of a command's argument in the details of an event, before escaping. */
#define DETAIL_TEXT_BYTES 128
/* One event covers a reader's further reads of a queue for this time, so that a client that polls
 * causes few fsyncs. */
#define READ_EVERY_MS     (UINT64_C(3600) * 1000)
/* The deletion of a queue records this many of its schedules, so that it fits in a log entry. */
#define SCHEDULES_MAX     100

void
broker_set_actor(struct broker *b, const struct actor *actor)
{
    /* API requests for messages have an empty actor, which is too large to copy each time. */
    if (actor != NULL && actor->kind != ACTOR_CLUSTER)
        b->actor = *actor;
    else
        actor_set(&b->actor, ACTOR_CLUSTER, VIA_NONE, slice_of(NULL, 0));
}

/* --- Keys, queues, settings --- */

static void
put_setting(const struct broker *b, struct event_draft *d, enum setting_id id, uint64_t value)
{
    const char *name = setting_info(id)->name;
    if (id == SETTING_DEAD_LETTER_QUEUE) {
        const struct queue *target = state_queue(b->state, value);
        json_put_string(&d->w, name, target == NULL ? "" : target->name);
    } else if (setting_is_unlimited(id, value)) {
        json_put_string(&d->w, name, SETTING_UNLIMITED);
    } else if (setting_is_rate(id)) {
        json_put_string(&d->w, name, rate_format(value).text);
    } else if (setting_value_name(id, value).size > 0) {
        json_put_text(&d->w, name, setting_value_name(id, value));
    } else {
        json_put_u64(&d->w, name, setting_given(id, value));
    }
}

/* A filter policy or selector can be too large for an event, so the event has only its
 * beginning. */
static void
put_options(struct event_draft *d, const struct subscription_options *options)
{
    struct slice kinds = slice_of("", 0);
    struct slice prefix = kinds;
    if (options->language == FILTER_LABELS)
        filter_labels_split(options->filter, &kinds, &prefix);
    json_put_text(&d->w, "kinds", kinds);
    json_put_text(&d->w, "prefix", prefix);
    if (options->language == FILTER_BINDINGS) {
        struct binding binding;
        uint64_t count = 0;
        for (struct slice rest = bindings_list(options->filter); bindings_next(&rest, &binding);)
            count++;
        json_put_u64(&d->w, "bindings", count);
    } else if (options->language == FILTER_JMS_SELECTOR && utf8_is_valid(options->filter)) {
        json_put_text(&d->w, "selector", utf8_prefix(options->filter, DETAIL_TEXT_BYTES));
    } else if (options->language > FILTER_LABELS && utf8_is_valid(options->filter)) {
        json_put_text(&d->w, "policy", utf8_prefix(options->filter, DETAIL_TEXT_BYTES));
        json_put_string(&d->w, "policy_scope",
                        options->language == FILTER_SNS_BODY ? "body" : "attributes");
    }
    if (options->form != FORM_NATIVE)
        json_put_string(&d->w, "form", delivery_form_name(options->form));
    if (options->fallback.size > 0)
        json_put_text(&d->w, "fallback_queue", options->fallback);
}

static void
put_changed_settings(const struct broker *b, struct event_draft *d, const struct queue *q)
{
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (q->settings[id] != b->queue_settings[id])
            put_setting(b, d, id, q->settings[id]);
}

void
audit_creation(struct broker *b, const struct queue *q)
{
    struct event_draft d;
    event_begin(b, &d, q->topic != NULL ? EVENT_TOPIC_CREATE : EVENT_QUEUE_CREATE, q);
    if (topic_is_exchange(q))
        json_put_bool(&d.w, "exchange", true);
    put_changed_settings(b, &d, q);
    event_finish(b, &d);
}

/* Starts building an event about a subscription. The event is filed under the subscription's
 * queue, or under its topic if the queue is missing. */
static void
begin_subscription(const struct broker *b,
                   struct event_draft *d,
                   enum event_action action,
                   const struct subscription *sub)
{
    event_begin(b, d, action, sub->queue != NULL ? sub->queue : sub->topic);
    event_set_topic(d, sub);
    if (sub->queue == NULL)
        json_put_text(&d->w, "queue", sub->fields.queue);
}

/* Returns true if a client changes the bindings of a short-lived queue or exchange. */
static bool
is_routine_binding(const struct broker *b, const struct subscription *sub)
{
    const struct queue *to = subscription_receiver(sub);
    return b->actor.via == VIA_AMQP && sub->fields.options.language == FILTER_BINDINGS &&
           (sub->topic->is_transient || (to != NULL && to->is_transient));
}

void
audit_subscribe(struct broker *b, const struct subscription *sub, bool has_new_queue)
{
    struct event_draft d;
    if (is_routine_binding(b, sub))
        return;
    begin_subscription(b, &d, EVENT_SUBSCRIPTION_CREATE, sub);
    put_options(&d, &sub->fields.options);
    event_put_unless_zero(&d, "from_ms", sub->fields.position.from_ms);
    if (has_new_queue)
        put_changed_settings(b, &d, sub->queue);
    event_finish(b, &d);
}

void
audit_subscription(struct broker *b, const struct subscription *sub, enum event_action action)
{
    struct event_draft d;
    if ((action == EVENT_FILTER || action == EVENT_SUBSCRIPTION_DELETE) &&
        is_routine_binding(b, sub))
        return;
    begin_subscription(b, &d, action, sub);
    if (action == EVENT_SUBSCRIPTION_DELETE)
        event_put_unless_zero(&d, "lag", subscription_lag(sub));
    if (action == EVENT_SUBSCRIPTION_DELETE && sub->fields.options.language == FILTER_BINDINGS)
        json_put_u64(&d.w, "bindings", 0);
    if (action == EVENT_FILTER)
        put_options(&d, &sub->fields.options);
    event_finish(b, &d);
}

static void
audit_deletion(struct broker *b, const struct queue *q, enum trash_cause cause)
{
    struct event_draft d;
    if (b->actor.kind == ACTOR_CLUSTER)
        notify_unroutable(b, q);
    /* The schedules of a queue that has moved continue in the other cluster. */
    const struct schedule *x = queue_is_frozen(q) ? NULL : schedule_after(q, 0);
    for (int i = 0; x != NULL && i < SCHEDULES_MAX; i++, x = schedule_after(q, x->number))
        audit_schedule(b, q, EVENT_SCHEDULE_DELETE, &x->fields);
    if (q->topic != NULL) {
        event_begin(b, &d, EVENT_TOPIC_DELETE, q);
        event_put_unless_zero(&d, "subscriptions", q->topic->subscription_count);
    } else {
        event_begin(b, &d,
                    queue_is_topic_controlled(q) ? EVENT_SUBSCRIPTION_DELETE : EVENT_QUEUE_DELETE,
                    q);
        json_put_u64(&d.w, "messages", q->counts.messages);
        if (cause == TRASH_ENDED)
            json_put_bool(&d.w, "ended", true);
    }
    event_put_unless_zero(&d, "lag", queue_lag(b->state, q));
    if (topic_is_exchange(q))
        json_put_bool(&d.w, "exchange", true);
    event_finish(b, &d);
}

/* Writes the member "previous" with the current values of the settings that `set` changes. */
static void
put_previous_settings(const struct broker *b,
                      struct event_draft *d,
                      const struct queue *q,
                      const struct record_settings_set *set)
{
    uint64_t values[SETTING_COUNT];
    memcpy(values, q->settings, sizeof values);
    for (uint32_t i = 0; i < set->count; i++)
        values[set->items[i].id] = set->items[i].value;
    json_object_begin(&d->w, EVENT_PREVIOUS);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (values[id] != q->settings[id])
            put_setting(b, d, id, q->settings[id]);
    json_object_end(&d->w);
}

/* If a setting appears twice, the last value takes effect and only that value is
 * recorded. */
static void
audit_settings(struct broker *b, const struct queue *q, const struct record_settings_set *set)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_SETTINGS, q);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        uint32_t count = set->count;
        while (count > 0 && set->items[count - 1].id != id)
            count--;
        if (count > 0)
            put_setting(b, &d, id, set->items[count - 1].value);
    }
    put_previous_settings(b, &d, q, set);
    event_finish(b, &d);
}

static void
audit_login(struct broker *b, const struct queue *q, const struct record_login_set *set)
{
    static const char *const roles[ROLE_COUNT] = {"publisher", "subscriber", "admin"};
    struct event_draft d;
    event_begin(b, &d, EVENT_LOGIN, q);
    json_put_string(&d.w, "role", roles[set->role]);
    event_put_unless_zero(&d, "old_until_ms", set->keep_until_ms);
    event_finish(b, &d);
}

static void
put_previous_key(struct event_draft *d,
                 const struct record_access *old,
                 const struct record_access *key)
{
    json_object_begin(&d->w, EVENT_PREVIOUS);
    if (!slice_equal(old->rules, key->rules))
        json_put_text(&d->w, "allow", old->rules);
    for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
        if (quota_get(&old->quotas, id) != quota_get(&key->quotas, id))
            quota_put_json(&d->w, quota_info(id)->name, quota_get(&old->quotas, id));
    if (old->until_ms != key->until_ms && old->until_ms > d->fields.at_ms)
        json_put_u64(&d->w, "old_until_ms", old->until_ms);
    if (old->expires_ms != key->expires_ms)
        json_put_u64(&d->w, "expires_ms", old->expires_ms);
    json_object_end(&d->w);
}

static void
audit_key(struct broker *b, const struct record_access *key, bool is_deleted)
{
    struct event_draft d;
    if (is_deleted) {
        event_begin(b, &d, EVENT_KEY_DELETE, NULL);
    } else {
        const struct stored_access *old = access_find(b->state, key->id);
        bool is_new = old == NULL;
        event_begin(b, &d,
                    is_new                               ? EVENT_KEY_CREATE
                    : access_keeps_secret(b->state, key) ? EVENT_KEY_SET
                                                         : EVENT_KEY_ROTATE,
                    NULL);
        json_put_text(&d.w, "allow", key->rules);
        for (enum quota_id id = 0; id < QUOTA_COUNT; id++)
            if (quota_get(&key->quotas, id) != QUOTA_AUTO)
                quota_put_json(&d.w, quota_info(id)->name, quota_get(&key->quotas, id));
        event_put_unless_zero(&d, "old_until_ms", key->until_ms);
        event_put_unless_zero(&d, "expires_ms", key->expires_ms);
        if (!is_new)
            put_previous_key(&d, &old->fields, key);
    }
    d.fields.name = key->id;
    event_finish(b, &d);
}

static void
audit_pause(struct broker *b, const struct queue *q, bool is_paused)
{
    struct event_draft d;
    event_begin(b, &d, is_paused ? EVENT_QUEUE_PAUSE : EVENT_QUEUE_RESUME, q);
    event_finish(b, &d);
}

static void
audit_fence(struct broker *b, const struct queue *q, const struct queue_fence *fence)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_QUEUE_FENCE, q);
    json_put_string(&d.w, "phase", fence_phase_name(fence->phase));
    event_finish(b, &d);
}

/* Writes the JSON array `member` with the names of the tags or attributes (`kind`) that
 * are in `map` but not in `other`. If compares_values is true, also includes the
 * entries whose values differ between the two maps. */
static void
put_entry_names(struct event_draft *d,
                const char *member,
                enum metadata_kind kind,
                struct slice map,
                struct slice other,
                bool compares_values)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    struct slice value;
    unsigned count = 0;
    while (metadata_next(&r, &entry)) {
        if (entry.kind != kind || (metadata_find(other, kind, entry.name, &value) &&
                                   (!compares_values || slice_equal(value, entry.value))))
            continue;
        if (count++ == 0)
            json_array_begin(&d->w, member);
        json_put_text(&d->w, NULL, entry.name);
    }
    if (count > 0)
        json_array_end(&d->w);
}

static void
audit_metadata(struct broker *b, const struct queue *q, struct slice map)
{
    struct slice old = metadata_slice(q->metadata);
    struct event_draft d;
    event_begin(b, &d, EVENT_METADATA, q);
    put_entry_names(&d, "attributes", METADATA_ATTRIBUTE, map, old, true);
    put_entry_names(&d, "removed_attributes", METADATA_ATTRIBUTE, old, map, false);
    put_entry_names(&d, "tags", METADATA_TAG, map, old, true);
    put_entry_names(&d, "removed_tags", METADATA_TAG, old, map, false);
    event_finish(b, &d);
}

/* Writes the fields of f that differ from those of `other`, or all if that is NULL. */
static void
put_policy(struct event_draft *d, const struct record_policy *f, const struct record_policy *other)
{
    static const char *const scopes[] = {POLICY_SCOPE_NAMES};
    bool is_host = f->kind == POLICY_OF_HOST;
    if (!is_host && (other == NULL || !slice_equal(f->pattern, other->pattern)))
        json_put_text(&d->w, "pattern", f->pattern);
    if (!is_host && (other == NULL || f->apply_to != other->apply_to))
        json_put_string(&d->w, "apply-to", scopes[f->apply_to]);
    if (!is_host && (other == NULL || f->priority != other->priority))
        json_put_i64(&d->w, "priority", f->priority);
    if (other == NULL || !slice_equal(f->definition, other->definition))
        json_put_text(&d->w, is_host ? "default_queue_type" : "definition", f->definition);
}

static void
audit_policy(struct broker *b, const struct record_policy *f)
{
    const struct stored_policy *old = policy_find(b->state, f->kind, f->host, f->name);
    static const enum event_action actions[2][2] = {{EVENT_POLICY_DELETE, EVENT_POLICY_SET},
                                                    {EVENT_HOST_DELETE, EVENT_HOST_SET}};
    const struct slice host = virtual_host_text(f->host);
    bool is_host = f->kind == POLICY_OF_HOST, is_set = f->definition.size > 0;
    struct event_draft d;
    event_begin(b, &d, actions[is_host][is_set], NULL);
    d.fields.name = is_host ? host : f->name;
    if (!is_host)
        json_put_text(&d.w, "vhost", host);
    if (f->kind == POLICY_OF_OPERATOR)
        json_put_bool(&d.w, "operator", true);
    if (is_set)
        put_policy(&d, f, NULL);
    if (is_set && old != NULL) {
        json_object_begin(&d.w, EVENT_PREVIOUS);
        put_policy(&d, &old->fields, f);
        json_object_end(&d.w);
    }
    event_finish(b, &d);
}

void
audit_policy_effect(struct broker *b,
                    const struct queue *q,
                    const struct record_settings_set *set,
                    const char *warning)
{
    const struct slice map = metadata_slice(q->metadata);
    struct event_draft d;
    event_begin(b, &d, EVENT_POLICY_APPLY, q);
    json_put_text(&d.w, "policy", metadata_attribute(map, METADATA_POLICY_NAME));
    if (metadata_has(map, METADATA_OPERATOR_POLICY_NAME))
        json_put_text(&d.w, "operator_policy",
                      metadata_attribute(map, METADATA_OPERATOR_POLICY_NAME));
    for (uint32_t i = 0; i < set->count; i++)
        put_setting(b, &d, set->items[i].id, set->items[i].value);
    if (warning != NULL)
        json_put_string(&d.w, "warning", warning);
    event_finish(b, &d);
}

static void
audit_consumer_end(struct broker *b, const struct session *x)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_CONSUMER_END, x->queue);
    json_put_u64(&d.w, "session", x->number);
    json_put_u64(&d.w, "returned", x->unacked_count);
    event_finish(b, &d);
}

static void
audit_reschedule(struct broker *b, const struct message *m, uint64_t ready_ms)
{
    struct event_draft d;
    char id[UUID_TEXT_SIZE + 1] = "";
    uuid_format(&m->id, id);
    event_begin(b, &d, EVENT_RESCHEDULE, m->queue);
    json_put_string(&d.w, "id", id);
    json_put_u64(&d.w, "ready_ms", ready_ms);
    json_object_begin(&d.w, EVENT_PREVIOUS);
    json_put_u64(&d.w, "ready_ms", m->ready_ms);
    json_object_end(&d.w);
    event_finish(b, &d);
}

static void
audit_backup_status(struct broker *b, const struct backup_status *status)
{
    struct event_draft d;
    if (status->last_ms == b->state->backup.last_ms)
        return;
    event_begin(b, &d, EVENT_BACKUP_RECORD, NULL);
    json_put_u64(&d.w, "made_ms", status->last_ms);
    event_finish(b, &d);
}

void
audit_record(struct broker *b, const struct record *record)
{
    const struct queue *q = state_queue(b->state, record->queue);
    if (record->type == RECORD_QUEUE_DELETE)
        audit_deletion(b, q, record->trash_cause);
    else if (record->type == RECORD_SETTINGS_SET)
        audit_settings(b, q, &record->settings);
    else if (record->type == RECORD_METADATA_SET &&
             !(q->is_transient && b->actor.kind == ACTOR_CLUSTER))
        audit_metadata(b, q, record->metadata);
    else if (record->type == RECORD_QUEUE_PAUSE)
        audit_pause(b, q, record->is_paused != 0);
    else if (record->type == RECORD_QUEUE_FENCE)
        audit_fence(b, q, &record->fence);
    else if (record->type == RECORD_LOGIN_SET)
        audit_login(b, q, &record->login);
    else if (record->type == RECORD_SESSION_CLOSE)
        audit_consumer_end(b, queue_session_by_number(q, record->session.session));
    else if (record->type == RECORD_RESCHEDULE)
        audit_reschedule(b, queue_message(q, &record->message.id), record->message.ready_ms);
    else if (record->type == RECORD_BACKUP_STATUS)
        audit_backup_status(b, &record->backup);
    else if (record->type == RECORD_POLICY_SET)
        audit_policy(b, &record->policy);
    else if (record->type == RECORD_ACCESS_SET || record->type == RECORD_ACCESS_DELETE)
        audit_key(b, &record->access, record->type == RECORD_ACCESS_DELETE);
}

static void
put_previous_times(struct event_draft *d,
                   const struct schedule_fields *old,
                   const struct schedule_fields *f)
{
    json_object_begin(&d->w, EVENT_PREVIOUS);
    if (old->definition.every_secs != f->definition.every_secs && old->definition.every_secs != 0)
        json_put_u64(&d->w, "every_secs", old->definition.every_secs);
    if (old->definition.every_secs == 0 && !slice_equal(old->definition.cron, f->definition.cron))
        json_put_text(&d->w, "cron", old->definition.cron);
    if (old->definition.every_secs == 0 && !slice_equal(old->definition.zone, f->definition.zone))
        json_put_text(&d->w, "time_zone", old->definition.zone);
    json_object_end(&d->w);
}

void
audit_schedule(struct broker *b,
               const struct queue *q,
               enum event_action action,
               const struct schedule_fields *f)
{
    struct event_draft d;
    event_begin(b, &d, action, q);
    json_put_text(&d.w, "schedule", f->name);
    event_put_unless_zero(&d, "every_secs", f->definition.every_secs);
    if (f->definition.every_secs == 0) {
        json_put_text(&d.w, "cron", f->definition.cron);
        json_put_text(&d.w, "time_zone", f->definition.zone);
    }
    if (action == EVENT_SCHEDULE_SET && schedule_find(q, f->name) != NULL)
        put_previous_times(&d, &schedule_find(q, f->name)->fields, f);
    event_finish(b, &d);
}

void
audit_format_version(struct broker *b)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_FORMAT_VERSION, NULL);
    json_put_u64(&d.w, "format_version", b->state->format_version);
    event_finish(b, &d);
}

void
audit_supported_version(struct broker *b, uint32_t version)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_FORMAT_VERSION, NULL);
    json_put_u64(&d.w, "format_version", b->state->format_version);
    json_put_u64(&d.w, "supported", version);
    event_finish(b, &d);
}

/* --- Downloads and members --- */

static void
put_unless_null(struct event_draft *d, const char *name, const char *text)
{
    if (text != NULL)
        json_put_text(&d->w, name, utf8_prefix(slice_from_text(text), DETAIL_TEXT_BYTES));
}

uint64_t
broker_audit_step_time(struct broker *b, uint64_t step_ms)
{
    struct event_draft d;
    batch_begin(b, true);
    event_begin(b, &d, EVENT_STEP_TIME, NULL);
    json_put_u64(&d.w, "secs", (step_ms + 500) / 1000);
    event_finish(b, &d);
    return batch_open_number(b);
}

void
audit_backup_expect(struct broker *b)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_BACKUP_EXPECT, NULL);
    json_put_u64(&d.w, "secs", b->state->backup.max_age_ms / 1000);
    event_finish(b, &d);
}

uint64_t
broker_audit_node(struct broker *b, const struct node_event *event)
{
    struct event_draft d;
    assert(b->is_leading);
    batch_begin(b, true);
    event_begin(b, &d, event->action, NULL);
    json_put_u64(&d.w, "node", event->node);
    put_unless_null(&d, "queue", event->queue);
    put_unless_null(&d, "address", event->address);
    put_unless_null(&d, "role", event->role);
    put_unless_null(&d, "target", event->target);
    event_finish(b, &d);
    return batch_open_number(b);
}

void
broker_audit_key_export(struct broker *b, struct slice id)
{
    struct event_draft d;
    assert(b->is_leading);
    batch_begin(b, true);
    event_begin(b, &d, EVENT_KEY_EXPORT, NULL);
    d.fields.name = id;
    event_finish(b, &d);
}

/* --- Messages --- */

/* Returns true if the same reader has a recent event for the same queue. */
static bool
is_read_recorded(struct broker *b, const struct record_event *read)
{
    for (const struct stored_event *e = events_newest_in_series(b->state, read);
         e != NULL && e->fields.at_ms + READ_EVERY_MS > read->at_ms;
         e = events_prev_in_series(e)) { /* bound: EVENTS_CAPACITY_BYTES */
        work_charge(b, WORK_VISIT_STEPS);
        if (e->fields.queue == read->queue && slice_equal(e->fields.person, read->person))
            return true;
    }
    return false;
}

void
broker_audit_read(struct broker *b, const struct queue *q)
{
    struct event_draft d;
    assert(b->is_leading);
    event_begin(b, &d, EVENT_READ, q);
    if (is_read_recorded(b, &d.fields)) {
        bytes_fini(&d.details);
        return;
    }
    batch_begin(b, true);
    event_finish(b, &d);
}

static void
put_choice(struct event_draft *d, struct slice key, uint8_t reasons, bool is_by_text)
{
    if (is_by_text)
        json_put_bool(&d->w, "by_text", true);
    if (key.size > 0 && utf8_is_valid(key))
        json_put_text(&d->w, "key", key);
    if (reasons == 0)
        return;
    json_array_begin(&d->w, "reasons");
    for (unsigned reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        if ((reasons & 1u << reason) != 0)
            json_put_string(&d->w, NULL, msg_history_reason(msg_history_kind_of_reason(reason)));
    json_array_end(&d->w);
}

void
audit_trash_delete(struct broker *b, const struct queue *bin, uint64_t count)
{
    struct event_draft d;
    event_begin_for_bin(b, &d, EVENT_TRASH_DELETE, bin, count);
    event_finish(b, &d);
}

void
audit_eviction(struct broker *b, uint64_t count, const struct eviction *first)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_TRASH_EVICT, NULL);
    json_put_u64(&d.w, "count", count);
    if (first != NULL) {
        d.fields.queue = first->source;
        d.fields.name = slice_from_text(first->source_name);
        json_put_string(&d.w, "bin", first->bin);
        json_put_string(&d.w, "bound", first->bound);
        json_put_u64(&d.w, "others", count - first->count);
    }
    event_finish(b, &d);
}

void
audit_bulk(struct broker *b,
           const struct queue *q,
           const struct record_bulk *bulk,
           bool is_by_text,
           uint64_t count)
{
    struct event_draft d;
    if (q->bin != NULL) {
        event_begin_for_bin(b, &d, EVENT_TRASH_DELETE, q, count);
        put_choice(&d, bulk->key, bulk->reasons, is_by_text);
        event_finish(b, &d);
        return;
    }
    enum event_action purge = bulk->states == BULK_STATE_DEAD ? EVENT_DLQ_PURGE : EVENT_PURGE;
    event_begin(b, &d, bulk->is_redrive ? EVENT_REDRIVE : purge, q);
    json_put_u64(&d.w, "count", count);
    put_choice(&d, bulk->key, bulk->reasons, is_by_text);
    event_put_unless_zero(&d, "to_ms", bulk->before_ms);
    event_finish(b, &d);
}

void
audit_message(struct broker *b,
              const struct queue *q,
              enum event_action action,
              const struct uuid *message_id)
{
    struct event_draft d;
    char id[UUID_TEXT_SIZE + 1] = "";
    uuid_format(message_id, id);
    event_begin(b, &d, action, q);
    json_put_string(&d.w, "id", id);
    event_finish(b, &d);
}

void
audit_skip(struct broker *b, const struct queue *q, uint64_t count)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_SKIP, q);
    json_put_u64(&d.w, "count", count);
    event_finish(b, &d);
}

/* Attributes a task's end event, which is being built in d, to the actor that started
 * the task. The details in d contain only the task id so far, so the start event is
 * found by searching for details with the same beginning. If the start event no longer
 * exists, the end event stays attributed to the cluster. */
static void
use_start_actor(const struct state *s, struct event_draft *d, uint64_t started_ms)
{
    const struct stored_event *e = events_newest(s);
    for (; e != NULL && e->fields.at_ms >= started_ms; e = events_prev(e)) {
        if (e->fields.action == EVENT_TASK_START && e->fields.details.size > d->details.size &&
            memcmp(e->fields.details.data, d->details.data, d->details.size) == 0) {
            d->fields.actor_kind = e->fields.actor_kind;
            d->fields.via = e->fields.via;
            d->fields.actor = e->fields.actor;
            d->fields.person = e->fields.person;
            d->fields.address = e->fields.address;
            return;
        }
    }
}

void
audit_task(struct broker *b, const struct queue *q, const struct queue_task *task, bool is_by_text)
{
    bool has_ended = task->state != TASK_RUNNING;
    char id[UUID_TEXT_SIZE + 1] = "";
    struct event_draft d;
    if (task->kind == TASK_DRY_REPLAY)
        return;
    event_begin(b, &d, has_ended ? EVENT_TASK_END : EVENT_TASK_START, q);
    event_set_topic(&d, subscription_of_task(b->state, q, task));
    uuid_format(&task->id, id);
    json_put_string(&d.w, "task", id);
    if (has_ended && b->actor.kind == ACTOR_CLUSTER)
        use_start_actor(b->state, &d, task->started_ms);
    json_put_string(&d.w, "kind", task_kind_name(task->kind));
    if (has_ended) {
        json_put_string(&d.w, "state", task_state_name(task->state));
        json_put_u64(&d.w, "moved", task->moved);
    }
    json_put_u64(&d.w, "total", task->total);
    event_put_unless_zero(&d, task->kind == TASK_IMPORT ? "shift_ms" : "from_ms", task->from_ms);
    json_put_u64(&d.w, "to_ms", task->before_ms);
    event_put_unless_zero(&d, "rate", task->rate);
    put_choice(&d, slice_of(task->key, task->key_size), task->reasons, is_by_text);
    if (task->scope != PROMOTE_ANY)
        json_put_string(&d.w, "scope", task->scope == PROMOTE_DELAYED ? "delayed" : "retrying");
    if (task->target != 0)
        json_put_string(&d.w, task->kind == TASK_RESTORE ? "source" : "target", task->target_name);
    if (task->state == TASK_FAILED)
        json_put_string(&d.w, "failure", failure_text(task->failure));
    event_finish(b, &d);
}

/* --- Archives and backlogs --- */

void
audit_trim(struct broker *b, const struct queue *q, enum event_action action, uint64_t size_bytes)
{
    struct event_draft d;
    event_begin(b, &d, action, q);
    json_put_u64(&d.w, "bytes", size_bytes);
    json_put_u64(&d.w, "since_ms", q->topic->since_ms);
    event_finish(b, &d);
}

void
audit_backlog_drop(struct broker *b, const struct queue *q, uint64_t recovered, uint64_t dropped)
{
    struct event_draft d;
    event_begin(b, &d, EVENT_BACKLOG_DROP, q);
    json_put_u64(&d.w, "count", dropped);
    json_put_u64(&d.w, "recovered", recovered);
    event_finish(b, &d);
}
