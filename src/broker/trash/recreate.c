/* Turns the parts of a definition into the records with which a client would create them. */
#include "broker/trash/recreate.h"

#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/jobs/occurrence.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/queue_lifecycle.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/dead_letter_notes.h"
#include "broker/operator/metadata.h"
#include "broker/operator/operate.h"
#include "broker/tenant/access.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/quota.h"
#include "queue/message/keys.h"
#include "queue/metadata.h"
#include "queue/task.h"
#include "queue/tenant/access.h"

#include <stdio.h>
#include <string.h>

/* A step ends after the part that reaches one of these limits. */
#define STEP_PARTS 256
#define STEP_BYTES (256u << 10)

/* The reasons for which a part is left out. */
static const char KEY_IS_GONE[] = "its access key was deleted";
static const char KEY_IS_UNBOUND[] = "its access key has lost the permission";
static const char CALLER_IS_DENIED[] = "the restoring key lacks the permission";
static const char IS_CHANGED[] = "somebody has changed it since";
static const char END_IS_GONE[] = "its other end no longer exists";
static const char END_IS_IN_TRASH[] =
    "its other end is in the trash: restore that, and then repeat this command";
static const char IS_UNSUBSCRIBED[] = "it was deleted after its queue: subscribe again";
static const char NAME_EXISTS[] = "the name exists again, and gets only the messages";

/* A name with a terminating zero. */
struct name {
    char text[STORED_NAME_BYTES + 1];
};

static struct name
name_of(struct slice name)
{
    struct name result = {};
    if (name.size > 0)
        memcpy(result.text, name.data, min_u64(name.size, STORED_NAME_BYTES));
    return result;
}

/* --- The list of what is left out --- */

/* `to` may be empty. */
static void
leave_out(
    struct recreation *r, const char *kind, struct slice from, struct slice to, const char *reason)
{
    if (r->left_out_count++ >= LEFT_OUT_LISTED_MAX)
        return;
    struct left_out *row = &r->left_out[r->left_out_count - 1];
    *row = (struct left_out){.kind = kind, .reason = reason};
    (void)snprintf(row->name, sizeof row->name, "%s%s%s", name_of(from).text,
                   to.size > 0 ? " -> " : "", name_of(to).text);
}

static void
leave_out_part(struct recreation *r, const struct definition_part *part, const char *reason)
{
    if (part->kind == PART_QUEUE)
        leave_out(r, "settings", part->name, slice_from_text(""), reason);
    else if (part->kind == PART_LINK)
        leave_out(r, "dead-letter queue", part->name, part->dead_letter_queue, reason);
    else if (part->kind == PART_SCHEDULE)
        leave_out(r, "schedule", part->schedule.name, part->name, reason);
    else
        leave_out(r, part->binding.options.language == FILTER_BINDINGS ? "binding" : "subscription",
                  part->name, part->binding.queue, reason);
}

void
recreate_skip(const struct queue *bin, struct recreation *r)
{
    DEFINITION_FOREACH(each, bin)
    {
        if (!bin_part_is_survivor(bin, &each.part))
            leave_out_part(r, &each.part, NAME_EXISTS);
    }
}

/* --- Permissions --- */

/* A route (broker/lifecycle/grants.h) of the part that is being restored. */
struct route {
    const struct definition_part *part;
    struct slice creator;
    const struct queue *source; /* For PART_QUEUE, the queue that has the target. */
};

static bool
key_allows(const struct state *s, const struct access_key *key, const struct route *route)
{
    const struct definition_part *part = route->part;
    const struct name from = name_of(part->name);
    if (key == NULL || key->quotas.is_exempt)
        return true;
    if (part->kind == PART_QUEUE)
        return grants_key_allows_target(s, key, route->source);
    if (part->kind == PART_LINK)
        return access_allows(s, key, from.text, ACCESS_TO_SET) &&
               access_allows(s, key, name_of(part->dead_letter_queue).text, ACCESS_PUBLISH);
    const struct slice fallback = part->binding.options.fallback;
    return grants_key_of_binding(s, key, from.text, name_of(part->binding.queue).text) ==
               GRANT_CREATE &&
           (fallback.size == 0 || access_allows(s, key, name_of(fallback).text, ACCESS_PUBLISH));
}

/* A new key with the same id has another number. */
static bool
is_key_gone(const struct state *s, const struct definition_part *part, struct slice id)
{
    return id.size > 0 &&
           (part->key.number == KEY_NONE || part_key_of(s, id).number != part->key.number);
}

/* Returns why a route may not be restored, or NULL. A creator whose rules are unchanged needs no check,
 * because the route would have stayed without the deletion. One that was deleted before the queue is
 * gone too, because a later `key delete --unbind` does not reach the trash. */
static const char *
refusal_of(struct broker *b, const struct recreation *r, const struct route *route)
{
    if (is_key_gone(b->state, route->part, route->creator))
        return KEY_IS_GONE;
    if (route->creator.size > 0 &&
        part_key_of(b->state, route->creator).rules_crc != route->part->key.rules_crc) {
        const struct access_key *creator = authz_find_key(b, route->creator);
        if (creator == NULL || !key_allows(b->state, creator, route))
            return KEY_IS_UNBOUND;
    }
    return key_allows(b->state, r->caller, route) ? NULL : CALLER_IS_DENIED;
}

static struct slice
route_creator(const struct queue *q)
{
    return metadata_attribute(metadata_slice(q->metadata), METADATA_ROUTE_CREATOR);
}

/* Returns the tenant of the access key with this id, or NULL if there is no such key. */
static struct tenant *
tenant_of_id(const struct state *s, struct slice id)
{
    const struct stored_access *key = id.size == 0 ? NULL : access_find(s, id);
    return key == NULL ? NULL : key->tenant;
}

/* --- The queue --- */

/* The earlier owner must be able to bind and delete its queue as before. */
static struct tenant *
owner_of(const struct broker *b, const struct definition_part *part)
{
    struct tenant *owner = tenant_of_id(b->state, part->queue.owner);
    return owner != NULL ? owner : quota_tenant_of_actor(b);
}

enum failure
recreate_check(struct broker *b, const struct queue *bin)
{
    struct tenant *owner = NULL;
    uint64_t metadata_bytes = 0;
    uint32_t count = 0;
    for (struct definition_reader each = definition_open(bin);
         definition_next(&each) && each.part.kind == PART_QUEUE;) {
        const struct queue_part *queue = &each.part.queue;
        if (state_queue_by_name(b->state, each.part.name) != NULL)
            return FAILURE_NAME_TAKEN;
        owner = owner_of(b, &each.part);
        metadata_bytes += queue->metadata.size;
        count += topics_queues_needed(b->state, name_of(each.part.name).text, queue->metadata);
    }
    if (b->state->queue_count + count > LIMIT_QUEUES || !operate_has_queue_ids(b, count))
        return FAILURE_QUEUES;
    if (b->is_full)
        return FAILURE_NO_DISK_SPACE;
    enum failure code =
        quota_admit(owner, QUOTA_QUEUES, count, LIMIT_QUEUES - b->state->queue_count);
    if (code == FAILURE_NONE)
        code = memory_admit_objects(b, owner, ACCOUNT_QUEUES, (uint64_t)count * QUEUE_COST_BYTES);
    return code != FAILURE_NONE ? code
                                : memory_admit_objects(b, owner, ACCOUNT_METADATA, metadata_bytes);
}

static bool
is_revoked(const struct state *s, const struct login_secret *login)
{
    return login->issuer != KEY_NONE && access_find_number(s, login->issuer) == NULL;
}

/* Erases the passwords that are revoked, and the previous ones that have expired. */
static void
sift_logins(const struct broker *b, struct recreation *r, struct definition_part *part)
{
    static const char *const kinds[ROLE_COUNT] = {"publisher password", "subscriber password",
                                                  "admin password"};
    for (enum login_role role = 0; role < ROLE_COUNT; role++) {
        struct login_secret *login = &part->queue.logins[role];
        struct previous_login *previous = &part->queue.previous_logins[role];
        if (previous->until_ms <= b->clock.time_ms || is_revoked(b->state, &previous->login))
            previous->until_ms = 0;
        if (!is_revoked(b->state, login))
            continue;
        *login = (struct login_secret){};
        leave_out(r, kinds[role], part->name, slice_from_text(""), KEY_IS_GONE);
    }
}

/* The messages of an auto-delete queue wait for a new consumer. */
static void
put_metadata(struct bytes *map, struct slice stored)
{
    static const char *const ended[] = {METADATA_HAD_CONSUMER, METADATA_EXCLUSIVE,
                                        METADATA_CONNECTION};
    bytes_put_slice(map, stored);
    for (size_t i = 0; i < sizeof ended / sizeof ended[0]; i++)
        metadata_edit(
            map, &(struct metadata_entry){METADATA_ATTRIBUTE, .name = slice_from_text(ended[i])},
            true);
}

/* A password that is in its grace period is stored first, and then replaced. */
static const struct queue *
create(struct broker *b, struct recreation *r, struct definition_part *part)
{
    const struct queue_part *stored = &part->queue;
    const struct tenant *owner = owner_of(b, part);
    struct bytes map = {};
    put_metadata(&map, stored->metadata);
    sift_logins(b, r, part);
    struct record record = {.type = RECORD_QUEUE_CREATE,
                            .queue = b->state->next_queue,
                            .create = {.name = part->name,
                                       .tier = stored->tier,
                                       .owner = slice_from_text(owner == NULL ? "" : owner->id),
                                       .metadata = slice_of(map.data, map.size)}};
    memcpy(record.create.settings, stored->settings, sizeof stored->settings);
    for (enum login_role role = 0; role < ROLE_COUNT; role++)
        record.create.logins[role] = stored->previous_logins[role].until_ms != 0
                                         ? stored->previous_logins[role].login
                                         : stored->logins[role];
    change_apply(b, &record);
    const struct queue *q = leader_queue_new(b, state_queue(b->state, record.queue))->queue;
    bytes_fini(&map);
    if (name_is_topic(part->name))
        change_apply(b, &(struct record){.type = RECORD_TOPIC_CREATE, .queue = q->number});
    else if (stored->is_dedicated)
        change_apply(b, &(struct record){.type = RECORD_QUEUE_DEDICATE, .queue = q->number});
    for (enum login_role role = 0; role < ROLE_COUNT; role++)
        if (stored->previous_logins[role].until_ms != 0)
            batch_apply(b, NULL, true,
                        &(struct record){.type = RECORD_LOGIN_SET,
                                         .queue = q->number,
                                         .login = {role, stored->logins[role],
                                                   stored->previous_logins[role].until_ms}});
    broker_pause_queue(b, q, stored->is_paused);
    return q;
}

/* A dead-letter exchange or an alternate exchange is in the metadata, so it exists already. */
static void
check_target(struct broker *b,
             struct recreation *r,
             const struct definition_part *part,
             const struct queue *q)
{
    const char *kind = q->settings[SETTING_DEAD_LETTER_QUEUE] == 0 ? grants_target_kind(q) : NULL;
    const char *reason =
        kind == NULL ? NULL : refusal_of(b, r, &(struct route){part, route_creator(q), q});
    if (reason == NULL)
        return;
    grants_remove_target(b, q);
    leave_out(r, kind, part->name, slice_from_text(""), reason);
}

/* Creates the bin's source, after its NAME.dlq if it has one. */
static const struct queue *
create_source(struct broker *b, const struct queue *bin, struct recreation *r)
{
    struct definition_reader reader = definition_open(bin);
    (void)definition_next(&reader);
    struct definition_part source = reader.part;
    source.queue.is_dedicated &= definition_next(&reader) && reader.part.kind == PART_QUEUE;
    if (source.queue.is_dedicated)
        source.queue.settings[SETTING_DEAD_LETTER_QUEUE] = create(b, r, &reader.part)->number;
    const struct queue *q = create(b, r, &source);
    /* Publishes can arrive between the steps, before the restore's task reserves these numbers. */
    if (keys_keep_order(q))
        state_queue(b->state, q->number)->next_order = UNDO_ORDERS;
    audit_creation(b, q);
    (void)exchange_ensure_holding(b, q);
    check_target(b, r, &source, q);
    policies_apply(b, q);
    if (source.queue.omitted > 0) {
        leave_out(r, "further bindings and schedules", source.name, slice_from_text(""),
                  "the definition was too large for the trash");
        r->left_out_count += source.queue.omitted - 1;
    }
    return q;
}

/* --- The other parts. Each function returns NULL, or the reason why it has left the part out --- */

static const char *
missing_end(const struct broker *b, struct slice name)
{
    return trash_find_definition(b->state, name) != NULL ? END_IS_IN_TRASH : END_IS_GONE;
}

/* The source still has the number that its dead-letter queue had, unless somebody has changed that. */
static const char *
restore_link(struct broker *b, const struct recreation *r, const struct definition_part *part)
{
    const struct queue *from = state_queue_by_name(b->state, part->name);
    const struct queue *to = state_queue_by_name(b->state, part->dead_letter_queue);
    if (from == NULL || to == NULL)
        return missing_end(b, from == NULL ? part->name : part->dead_letter_queue);
    uint64_t number = from->settings[SETTING_DEAD_LETTER_QUEUE];
    if (number != part->number)
        return number == to->number ? NULL : IS_CHANGED;
    const struct name creator = name_of(route_creator(from));
    const char *reason =
        refusal_of(b, r, &(struct route){part, slice_from_text(creator.text), from});
    if (reason == NULL && !broker_allows_dead_letters(to, part->name))
        reason = "the dead-letter queue does not allow this source";
    if (reason != NULL && number == to->number)
        grants_remove_target(b, from);
    if (reason != NULL)
        return reason;
    if (queue_is_frozen(from) || queue_is_frozen(to))
        return failure_text(FAILURE_MOVING);
    const struct record_settings_set set = {1, {{SETTING_DEAD_LETTER_QUEUE, to->number}}};
    uint64_t batch;
    if (number != to->number && broker_set_settings(b, part->name, &set, &batch) != ST_OK)
        return IS_CHANGED;
    broker_metadata_set_attribute(b, from, METADATA_ROUTE_CREATOR, slice_from_text(creator.text));
    dead_letters_leave(b, from, to);
    return NULL;
}

/* A paused subscription stays paused. The cursor is valid only in the topic that it was made for. */
static struct subscription_position
restore_position(const struct definition_part *part, const struct queue *topic)
{
    const struct subscription_position *stored = &part->binding.position;
    bool is_paused = stored->is_paused && !topic_is_exchange(topic);
    if (is_paused && topic->number == part->number)
        return *stored;
    return (struct subscription_position){
        .is_paused = is_paused, .is_behind = is_paused, .cursor = topic->topic->end};
}

/* Returns true if the name of a binding's destination now belongs to a queue with a fixed source. */
static bool
refuses_binding(const struct queue *to, const struct queue *topic)
{
    if (to->purpose >= PURPOSE_SUBSCRIBER)
        return to->subscription_count > 0;
    return topic_is_exchange(topic) &&
           (queue_is_topic_controlled(to) || queue_of_dlq(to->state, to) != NULL);
}

static const char *
restore_binding(struct broker *b, const struct recreation *r, const struct definition_part *part)
{
    struct subscription_fields fields = part->binding;
    const struct queue *topic = state_queue_by_name(b->state, part->name);
    if (topic == NULL || topic->topic == NULL)
        return missing_end(b, part->name);
    const struct queue *to = state_queue_by_name(b->state, fields.queue);
    if (to == NULL && !fields.options.outlives_queue)
        return missing_end(b, fields.queue);
    const struct subscription *now = subscription_find(topic, fields.queue);
    if (now != NULL)
        return slice_equal(now->fields.options.filter, fields.options.filter) ? NULL : IS_CHANGED;
    if (to != NULL && refuses_binding(to, topic))
        return IS_CHANGED;
    const char *reason = refusal_of(b, r, &(struct route){part, fields.creator, NULL});
    if (reason != NULL)
        return reason;
    struct tenant *owner = tenant_of_id(b->state, fields.owner);
    if (owner == NULL)
        fields.owner = slice_from_text("");
    fields.position = restore_position(part, topic);
    /* As in topics_admit_bindings(), only an explicit max-queues counts subscriptions. */
    enum failure code = owner == NULL || quota_get(&owner->quotas, QUOTA_QUEUES) == QUOTA_AUTO
                            ? FAILURE_NONE
                            : quota_admit(owner, QUOTA_QUEUES, 1, 0);
    if (code == FAILURE_NONE)
        code = topics_import_binding(b, topic, &fields);
    return code == FAILURE_NONE ? NULL : failure_text(code);
}

static const char *
check_survivor(const struct broker *b, const struct definition_part *part)
{
    const struct queue *topic = state_queue_by_name(b->state, part->name);
    if (topic == NULL)
        return missing_end(b, part->name);
    return subscription_find(topic, part->binding.queue) == NULL ? IS_UNSUBSCRIBED : NULL;
}

static const char *
restore_schedule(struct broker *b, const struct definition_part *part)
{
    struct schedule_fields f = part->schedule;
    const struct queue *q = state_queue_by_name(b->state, part->name);
    if (q == NULL || schedule_find(q, f.name) != NULL)
        return IS_CHANGED;
    if (is_key_gone(b->state, part, f.owner))
        return KEY_IS_GONE;
    if (!schedules_allow_owner(b, q, f.owner))
        return KEY_IS_UNBOUND;
    f.progress.failure = 0;
    f.progress.last_sequence = 0;
    f.progress.done_ms = max_u64(f.progress.done_ms, schedules_now_ms(b, &f));
    /* An occurrence that stays due makes the schedule report its time zone as a problem. */
    if (f.progress.next_ms <= f.progress.done_ms && occurrence_has_zone(b, &f.definition))
        f.progress.next_ms = occurrence_after(b, &f, f.progress.done_ms);
    enum failure code = queue_is_frozen(q) ? FAILURE_MOVING : schedules_admit(b, q, &f);
    if (code != FAILURE_NONE)
        return failure_text(code);
    schedules_change(b, q, EVENT_SCHEDULE_CREATE, &f);
    return NULL;
}

/* Returns true if a later restore could add a part that was left out for this reason. */
static bool
may_succeed_later(const struct state *s, const struct definition_part *part, const char *reason)
{
    if (reason == KEY_IS_GONE || reason == KEY_IS_UNBOUND || reason == IS_CHANGED ||
        reason == END_IS_GONE || reason == IS_UNSUBSCRIBED)
        return false;
    const struct queue *from = part->kind == PART_LINK ? state_queue_by_name(s, part->name) : NULL;
    return from == NULL || from->settings[SETTING_DEAD_LETTER_QUEUE] == part->number;
}

bool
recreate_step(struct broker *b, const struct queue *bin, struct recreation *r)
{
    struct record record = {.type = RECORD_BIN_EDIT, .queue = bin->number};
    struct bytes removed = {};
    if (bin_awaits_restore(bin))
        record.bin_edit.restored_to = create_source(b, bin, r)->number;
    struct definition_reader each = definition_open(bin);
    uint32_t to_skip = r->kept;
    uint32_t examined = 0;
    size_t examined_bytes = 0;
    for (size_t left = reader_left(&each.reader);
         examined < STEP_PARTS && examined_bytes < STEP_BYTES && definition_next(&each);
         left = reader_left(&each.reader)) {
        const struct definition_part *part = &each.part;
        if (part->kind == PART_QUEUE)
            continue;
        if (to_skip > 0) {
            to_skip--;
            continue;
        }
        const char *reason = part->kind == PART_LINK           ? restore_link(b, r, part)
                             : bin_part_is_survivor(bin, part) ? check_survivor(b, part)
                             : part->kind == PART_BINDING      ? restore_binding(b, r, part)
                                                               : restore_schedule(b, part);
        if (reason != NULL)
            leave_out_part(r, part, reason);
        if (reason != NULL && may_succeed_later(b->state, part, reason))
            r->kept++;
        else
            bytes_put_u32(&removed, each.count - 1);
        examined++;
        examined_bytes += left - reader_left(&each.reader);
    }
    bool is_done = reader_left(&each.reader) == 0;
    record.bin_edit.removed = slice_of(removed.data, removed.size);
    if (record.bin_edit.restored_to != 0 || removed.size > 0)
        batch_apply(b, NULL, true, &record);
    bytes_fini(&removed);
    return is_done;
}
