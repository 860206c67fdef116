/* Checks that the fields of log records are within their ranges. The bounds on times
 * and numbers keep the arithmetic in state_apply() from overflowing. The bounds on
 * sizes also guarantee that each size fits the field that encodes it. */
#include "queue/record/record_check.h"

#include "base/key_hash.h"
#include "base/topic_name.h"
#include "filter/bindings.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/fence.h"
#include "queue/import.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/schedule.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"
#include "queue/message/outcomes.h"
#include "queue/metadata.h"
#include "queue/policy.h"
#include "queue/task.h"
#include "queue/topic/envelope.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"

#include <string.h>

static bool
is_time(uint64_t value)
{
    return value < RECORD_TIME_LIMIT;
}

static bool
is_number(uint64_t value)
{
    return value < RECORD_NUMBER_LIMIT;
}

static bool
is_bulk_count(uint32_t count)
{
    return count > 0 && count <= LIMIT_BULK_MESSAGES;
}

static bool
is_cursor(struct cursor cursor)
{
    return is_number(cursor.position) && is_number(cursor.sequence);
}

bool
record_is_access_id(struct slice id)
{
    return id.size > 0 && id.size <= LIMIT_ACCESS_ID_BYTES &&
           memchr(id.data, '\0', id.size) == NULL;
}

bool
record_is_bin_source(struct slice name)
{
    return name.size > 0 && name.size <= STORED_NAME_BYTES &&
           memchr(name.data, '\0', name.size) == NULL &&
           virtual_host_split(name).host.size <= VIRTUAL_HOST_BYTES;
}

static bool
is_bulk_removal(uint8_t removal)
{
    return removal < REMOVAL_REASONS || removal == REMOVED_PURGED;
}

bool
record_envelope_is_valid(struct slice envelope, const struct message_fields *fields)
{
    if (envelope.size == 0)
        return fields->form == FORM_NATIVE;
    struct envelope read = envelope_read(envelope);
    return read.sequence > 0 && labels_are_valid(&read.labels) && fields->durability > 0 &&
           read.topic.size <= TOPIC_NAME_BYTES && (read.topic.size > 0 || fields->form != FORM_SNS);
}

/* Returns true if the envelope of a PUBLISH record names no topic and the message has
 * FORM_NATIVE. Only the copies of a topic message can have a name or another form. */
static bool
is_original(const struct record_publish *publish)
{
    return publish->fields.form == FORM_NATIVE && envelope_read(publish->envelope).topic.size == 0;
}

bool
record_publish_is_valid(const struct record_publish *publish)
{
    const struct message_fields *f = &publish->fields;
    return message_fields_are_valid(f) && f->durability > 0 && is_number(publish->order) &&
           f->body_size < LIMIT_ENTRY_BYTES && f->body_size == publish->body.size &&
           f->key_size == publish->key.size && f->attributes_size == publish->attributes.size &&
           f->job_size == publish->job.size && publish->dedup.size <= DEDUP_BYTES &&
           (publish->producer.seq == 0 || producer_sequence_is_valid(&publish->producer, f)) &&
           publish->dead_source < QUEUE_NUMBER_LIMIT &&
           (publish->dead_source == 0 || publish->envelope.size + publish->job.size == 0) &&
           (publish->envelope.size > 0 || !publish->location.is_archived) &&
           record_envelope_is_valid(publish->envelope, f) &&
           (publish->envelope.size == 0 || is_original(publish));
}

bool
record_producer_is_valid(const struct record_producer *producer)
{
    return producer->generation > 0 && producer->generation < RECORD_NUMBER_LIMIT &&
           is_time(producer->used_ms) && producer->forgotten <= LIMIT_PRODUCER_SEQ &&
           producer->account <= ACCOUNT_ID_MAX;
}

static bool
is_stored_secret(struct slice secret)
{
    return secret.size <= LIMIT_ACCESS_SECRET_BYTES || key_hash_is_valid(secret);
}

bool
record_access_is_valid(const struct record_access *access)
{
    for (unsigned id = 0; id < QUOTA_COUNT; id++)
        if (access->quotas.values[id] > QUOTA_MAX && access->quotas.values[id] != QUOTA_UNLIMITED)
            return false;
    return record_is_access_id(access->id) && access->quotas.explicit_mask >> QUOTA_COUNT == 0 &&
           is_stored_secret(access->secrets[0]) && is_stored_secret(access->secrets[1]) &&
           access->rules.size <= LIMIT_ACCESS_RULES_BYTES && is_time(access->until_ms) &&
           is_time(access->created_ms) && is_time(access->used_ms) && is_time(access->expires_ms) &&
           (access->until_ms != 0) == (access->secrets[1].size != 0);
}

bool
record_event_is_valid(const struct record_event *event)
{
    return is_time(event->at_ms) && event->action < EVENT_ACTION_COUNT &&
           event->actor_kind < ACTOR_KINDS && event->via < VIA_COUNT &&
           event->actor.size <= LIMIT_USERNAME_BYTES && event->name.size <= STORED_NAME_BYTES &&
           event->topic_name.size <= STORED_NAME_BYTES &&
           event->person.size <= LIMIT_USERNAME_BYTES &&
           event->address.size <= ACTOR_ADDRESS_BYTES && event->details.size <= EVENT_DETAILS_BYTES;
}

bool
record_task_is_valid(const struct queue_task *task)
{
    return task->kind < TASK_KINDS && task->state <= TASK_FAILED &&
           (task->failure != 0) == (task->state == TASK_FAILED) && is_time(task->started_ms) &&
           is_time(task->ended_ms) && is_time(task->before_ms) && task->moved <= task->total &&
           is_time(task->as_of.before_ms) && is_number(task->as_of.order) &&
           task->merged <= task->moved && is_number(task->total) &&
           task->reasons < 1u << DEAD_REASONS && task->key_size <= sizeof task->key &&
           task->text_size <= sizeof task->text && task->scope < PROMOTE_SCOPES &&
           task->match.text_size <= LIMIT_MATCH_BYTES &&
           task->match.attribute_size <= LIMIT_MATCH_BYTES &&
           memchr(task->target_name, '\0', sizeof task->target_name) != NULL &&
           (!task_has_cursor(task->kind) || is_cursor(task->cursor)) &&
           (task->kind != TASK_RESTORE || task->restore.bin >= BIN_FIRST_NUMBER);
}

static bool
is_queue_name(struct slice name)
{
    return name.size > 0 && name.size <= LIMIT_QUEUE_NAME_BYTES &&
           memchr(name.data, '\0', name.size) == NULL;
}

/* The text of a filter is not checked here, because only the leader interprets it. */
static bool
options_are_valid(const struct subscription_options *options)
{
    size_t max_bytes =
        options->language == FILTER_BINDINGS ? BINDINGS_TEXT_BYTES : FILTER_TEXT_BYTES;
    return options->form < FORM_COUNT && options->language < FILTER_LANGUAGE_COUNT &&
           options->filter.size <= (options->language == FILTER_NONE ? 0 : max_bytes) &&
           (options->fallback.size == 0 || is_queue_name(options->fallback)) &&
           options->notes.size <= LIMIT_SUBSCRIPTION_NOTES_BYTES;
}

bool
record_subscription_is_valid(enum record_type type, const struct subscription_fields *fields)
{
    const struct subscription_position *position = &fields->position;
    struct slice name = fields->queue;
    if (name_is_topic(name)
            ? name.size > STORED_NAME_BYTES || memchr(name.data, '\0', name.size) != NULL
            : !is_queue_name(name))
        return false;
    if ((type == RECORD_SUBSCRIPTION_SET || type == RECORD_SUBSCRIPTION_EDIT) &&
        fields->creator.size > 0 && !record_is_access_id(fields->creator))
        return false;
    if (type == RECORD_SUBSCRIPTION_EDIT)
        return fields->account <= ACCOUNT_ID_MAX && fields->cost_bytes <= LIMIT_SUBSCRIPTIONS_BYTES;
    if (type == RECORD_SUBSCRIPTION_DELETE)
        return true;
    if ((position->is_paused && !position->is_behind) || !is_cursor(position->cursor))
        return false;
    if (position->rewind.has_ended && !position->is_paused)
        return false;
    return type == RECORD_SUBSCRIPTION_SEEK ||
           (fields->slot < LIMIT_SUBSCRIPTIONS &&
            (fields->id.b[UUID_SIZE - 2] << 8 | fields->id.b[UUID_SIZE - 1]) == fields->slot + 1 &&
            fields->account <= ACCOUNT_ID_MAX && fields->cost_bytes <= LIMIT_SUBSCRIPTIONS_BYTES &&
            (fields->owner.size == 0 || record_is_access_id(fields->owner)) &&
            options_are_valid(&fields->options));
}

static bool
create_is_valid(const struct record_queue_create *create)
{
    for (int i = 0; i < ROLE_COUNT; i++)
        if (create->logins[i].username_size > LIMIT_USERNAME_BYTES)
            return false;
    return (create->owner.size == 0 || record_is_access_id(create->owner)) &&
           metadata_is_valid(create->metadata) && create->tier <= TIER_DEV &&
           create->name.size > 0 && create->name.size <= STORED_NAME_BYTES &&
           memchr(create->name.data, '\0', create->name.size) == NULL;
}

static bool
login_is_valid(const struct record_login_set *set)
{
    return set->role < ROLE_COUNT && set->login.username_size <= LIMIT_USERNAME_BYTES &&
           is_time(set->keep_until_ms);
}

static bool
settings_are_valid(const struct record_settings_set *set)
{
    if (set->count > SETTING_COUNT)
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id >= SETTING_COUNT)
            return false;
    return true;
}

static bool
bulk_is_valid(enum record_type type, const struct record_bulk *bulk)
{
    bool is_dead = bulk->states == BULK_STATE_DEAD;
    bool is_alive =
        bulk->states != 0 && (bulk->states & ~(BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT)) == 0;
    if (!is_dead && (!is_alive || bulk->is_redrive))
        return false;
    bool may_be_dlq = bulk->states == (BULK_STATE_WAITING | BULK_STATE_IN_FLIGHT);
    if (!is_dead && !may_be_dlq && (bulk->reasons != 0 || bulk->before_ms != 0))
        return false;
    return bulk->is_redrive == (type == RECORD_REDRIVE) &&
           (!bulk->is_redrive || is_number(bulk->order)) && is_time(bulk->before_ms) &&
           is_bulk_count(bulk->count) && bulk->reasons < 1u << DEAD_REASONS &&
           bulk->key.size <= LIMIT_KEY_BYTES && is_bulk_removal(bulk->removal) &&
           uuid_compare(&bulk->first, &bulk->last) <= 0;
}

static bool
step_is_valid(const struct record_task_step *step)
{
    struct slice moves = step->moves;
    if (moves.size == 0 || moves.size % TASK_MOVE_BYTES != 0 ||
        moves.size > TASK_STEP_MESSAGES * TASK_MOVE_BYTES)
        return false;
    for (size_t at = 0; at < moves.size; at += TASK_MOVE_BYTES)
        if (!is_number(get_u64(moves.data + at + UUID_SIZE)))
            return false;
    return true;
}

static bool
feed_is_valid(const struct record_feed *feed)
{
    struct record_publish publish;
    uint32_t count = 0;
    for (struct slice rest = feed->messages; rest.size > 0; count++)
        if (topic_read_message(&rest, &publish) != ST_OK || !record_publish_is_intact(&publish))
            return false;
    return (count == 0 || count == feed->count) && is_cursor(feed->cursor) &&
           feed->order < RECORD_NUMBER_LIMIT - UINT32_MAX;
}

static bool
segment_ids_are_valid(struct slice ids)
{
    return ids.size > 0 && ids.size % sizeof(uint64_t) == 0 &&
           ids.size <= BACKLOG_PAGE_MESSAGES * sizeof(uint64_t);
}

static bool
session_is_valid(enum record_type type, const struct record_session *session)
{
    if (!is_number(session->session))
        return false;
    if (type == RECORD_SESSION_END || type == RECORD_SESSION_CLOSE)
        return is_number(session->order);
    if (type == RECORD_LINK_OPEN)
        return session->capacity <= LIMIT_LINK_CAPACITY;
    if (type == RECORD_SESSION_OPEN || type == RECORD_SESSION_RESUME ||
        type == RECORD_SESSION_CAPACITY)
        return session->capacity <= LIMIT_CAPACITY;
    return true;
}

static bool
return_is_valid(const struct record_return *back)
{
    return back->cause < RETURN_CAUSES &&
           (back->history_kind == 0 || msg_history_is_return(back->history_kind)) &&
           is_time(back->ready_ms) && is_number(back->order) && is_number(back->dead_order);
}

static bool
fields_are_valid(const struct record *record)
{
    switch (record->type) {
    case RECORD_NOOP:
    case RECORD_EPOCH:
    case RECORD_LOGGED_REPLIES:

    case RECORD_TOPIC_CREATE:
    case RECORD_QUEUE_DEDICATE:
    case RECORD_ACK:
        return true;
    case RECORD_QUEUE_DELETE:
        return record->trash_cause == TRASH_FINAL || record->trash_cause == TRASH_DELETED ||
               record->trash_cause == TRASH_ENDED;
    case RECORD_TRASH_STATUS:
        return is_time(record->trash_status.reported_ms);
    case RECORD_BIN_CREATE:
        return record_is_bin_source(record->exchange);
    case RECORD_BIN_NOTE:
        return record->bin_note.kind < BIN_NOTE_KINDS && record->bin_note.key.size <= UINT8_MAX &&
               record->bin_note.end < RECORD_NUMBER_LIMIT;
    case RECORD_BIN_EDIT:
        return record->bin_edit.restored_to < BIN_FIRST_NUMBER &&
               record->bin_edit.removed.size % sizeof(uint32_t) == 0;
    case RECORD_DELETE:
        return record->message.removal < OUTCOME_REMOVALS;
    case RECORD_DLQ_DELETE:
        return record->message.removal < OUTCOME_REMOVALS && record->message.is_unattended <= 1;
    case RECORD_LEDGER_ADD:
        return record->ledger.is_imported <= 1;
    case RECORD_TRANSFER:
        return record->is_transferring <= 1;
    case RECORD_BACKUP_STATUS:
        return is_time(record->backup.last_ms) && is_time(record->backup.max_age_ms) &&
               is_time(record->backup.expected_ms);
    case RECORD_TIME_OFFSET:
        return is_time(record->time_offset.ms) && is_time(record->time_offset.stepped_ms) &&
               is_time(record->time_offset.stepped_to_ms);
    case RECORD_FORMAT_VERSION:
        return record->format_version > 0;
    case RECORD_EVENT:
        return record_event_is_valid(&record->event);
    case RECORD_POLICY_SET:
        return policy_is_valid(&record->policy);
    case RECORD_ACCESS_SET:
        return record_access_is_valid(&record->access);
    case RECORD_ACCESS_USED:
        return record_is_access_id(record->access.id) && is_time(record->access.used_ms);
    case RECORD_ACCESS_DELETE:
        return record_is_access_id(record->access.id);
    case RECORD_QUEUE_CREATE:
        return record->queue < BIN_FIRST_NUMBER && create_is_valid(&record->create);
    case RECORD_LOGIN_SET:
        return login_is_valid(&record->login);
    case RECORD_SCHEDULE_SET:
    case RECORD_SCHEDULE_PROGRESS:
    case RECORD_SCHEDULE_DELETE:
        return schedule_is_valid(record->type, &record->schedule);
    case RECORD_METADATA_SET:
        return metadata_is_valid(record->metadata);
    case RECORD_QUEUE_FENCE:
        return fence_is_valid(&record->fence);
    case RECORD_QUEUE_PAUSE:
        return record->is_paused <= 1;
    case RECORD_SETTINGS_SET:
        return settings_are_valid(&record->settings);
    case RECORD_PUBLISH:
        return record_publish_is_valid(&record->publish);
    case RECORD_ASSIGN:
        return is_number(record->message.session);
    case RECORD_NACK:
        return is_number(record->message.dead_order);
    case RECORD_MOVE_TO_DLQ:
        return is_number(record->message.dead_order) && record->message.cause < MOVE_CAUSE_COUNT;
    case RECORD_LINK_OPEN:
    case RECORD_SESSION_OPEN:
    case RECORD_SESSION_RESUME:
    case RECORD_SESSION_CAPACITY:
    case RECORD_SESSION_SAVE:
    case RECORD_SESSION_END:
    case RECORD_SESSION_RECEIVED:
    case RECORD_SESSION_CLOSE:
    case RECORD_SESSION_REATTACH:
        return session_is_valid(record->type, &record->session);
    case RECORD_IMPORT_OUTCOMES:
        return outcomes_are_valid(record->outcomes);
    case RECORD_DISCARD_REASON:
    case RECORD_REASON:
        return msg_history_is_text(record->reason.text);
    case RECORD_REDRIVE:
    case RECORD_PURGE:
        return bulk_is_valid(record->type, &record->bulk);
    case RECORD_LEASE:
    case RECORD_EXTEND:
        return record->lease.lease != 0 && is_time(record->lease.until_ms);
    case RECORD_LEASES_OVER:
        return is_bulk_count(record->over.count) && is_number(record->over.order) &&
               is_number(record->over.dead_order);
    case RECORD_RETURN:
        return return_is_valid(&record->back);
    case RECORD_RESCHEDULE:
        return is_time(record->message.ready_ms);
    case RECORD_WITHDRAWN_SET:
        return withdrawn_is_valid(&record->withdrawn);
    case RECORD_WITHDRAWN_END:
        return record->withdrawn.session < RECORD_NUMBER_LIMIT;
    case RECORD_JOBS_DELETE:
        return is_bulk_count(job_deletions_count(record->jobs));
    case RECORD_DEDUPS_FORGET:
    case RECORD_TOPIC_TRIM:
        return is_bulk_count(record->count);
    case RECORD_TASK_SET:
        return record_task_is_valid(&record->task);
    case RECORD_TASK_STEP:
        return step_is_valid(&record->step);
    case RECORD_SUBSCRIPTION_SET:
    case RECORD_SUBSCRIPTION_EDIT:
    case RECORD_SUBSCRIPTION_SEEK:
    case RECORD_SUBSCRIPTION_DELETE:
        return record_subscription_is_valid(record->type, &record->subscription);
    case RECORD_ROUTE:
        return route_is_valid(record->route);
    case RECORD_MATCHES:
        return record->matches.size > 0 && record->matches.size <= MATCHES_BYTES;
    case RECORD_DAILY_TASKS:
        return record->daily_tasks.day > 0;
    case RECORD_FEED:
        return feed_is_valid(&record->feed);
    case RECORD_IMPORT_MESSAGE:
    case RECORD_IMPORT_PUBLISHED:
    case RECORD_TOPIC_POSITION:
        return import_record_is_valid(record);
    case RECORD_PAGE_OUT:
        return record_page_out_is_valid(&record->page_out);
    case RECORD_PAGE_IN:
        return record_page_in_is_valid(record->queue, &record->page_in);
    case RECORD_SEGMENT_DROP:
        return is_bulk_removal(record->segments_removal) && segment_ids_are_valid(record->segments);
    case RECORD_PRODUCER_SET:
        return record_producer_is_valid(&record->producer);
    case RECORD_PRODUCER_DELETE:
        return true;
    case RECORD_STATS_ROW:
        return is_time(record->stats.at_secs);
    case RECORD_USAGE_ROW:
        return is_time(record->usage.at_secs) && record->usage.has_ipv4 <= 1;
    case RECORD_STATS_SEAL:
        return true;
    case RECORD_HISTORY_TRIM:
        return is_time(record->before_day) && record->trim_usage <= 1;
    case RECORD_TYPE_COUNT:
        break;
    }
    return false;
}

bool
record_is_valid(const struct record *record)
{
    return (record->queue != 0) == record_has_queue(record->type) && fields_are_valid(record);
}
