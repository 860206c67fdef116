/* Implements declarations and conditional deletions. */
#include "broker/lifecycle/declare.h"

#include "base/json/json.h"
#include "base/text/split.h"
#include "base/text/virtual_host.h"
#include "broker/core/api_reply.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/policy_match.h"
#include "broker/lifecycle/temporary.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/metadata.h"
#include "broker/operator/operate.h"
#include "broker/tenant/authz.h"
#include "queue/message/waiting.h"
#include "queue/name_defaults.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* How long a declaration waits to learn whether the owner of an exclusive queue has survived. */
#define OWNER_WAIT_MS (LIMIT_FAILOVER_WAIT_MS + LIMIT_CLIENT_ID_WAIT_MS)

/* --- Permissions --- */

/* The queues that an operator's key creates have no owner (quota_tenant_of_actor()). */
static bool
is_declarer(const struct broker *b, const struct queue *q, uint32_t key)
{
    const struct tenant *t = tenant_of_key(b->state, key, NULL);
    return t != NULL && metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED) &&
           (t == q->tenant || (t->quotas.is_exempt && q->tenant->queue != 0));
}

uint8_t
declare_permissions(const struct broker *b, const struct queue *q, const struct api_request *r)
{
    if (r->operation == API_DECLARE && (r->flags & API_IS_PASSIVE))
        return name_is_temporary(api_queue_name(r)) ? ACCESS_PUBLISH : ACCESS_ANY;
    if (r->operation == API_DECLARE)
        return ACCESS_PUBLISH | ACCESS_CONSUME;
    if (r->operation != API_UNDECLARE && !(r->flags & API_SPARES_IN_FLIGHT))
        return 0;
    uint8_t needed = r->operation == API_UNDECLARE ? ACCESS_ADMIN : ACCESS_MANAGE;
    if (q == NULL || is_declarer(b, q, r->key))
        needed |= ACCESS_CONSUME | ACCESS_MANAGE;
    return needed;
}

static bool
may_create(struct broker *b, const struct api_request *r)
{
    char name[STORED_NAME_BYTES + 1] = "";
    memcpy(name, r->queue, r->queue_size);
    return (r->flags & API_MAY_CREATE) ||
           (b->actor.kind == ACTOR_KEY &&
            authz_key_allows(b, slice_of(b->actor.name, b->actor.name_size), name, ACCESS_ADMIN));
}

/* --- Declaration --- */

static void
apply_settings(const struct api_request *r, bool is_topic, uint64_t *settings)
{
    settings[SETTING_DELETE_UNUSED_SECS] = 0;
    if (is_topic)
        settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    for (unsigned i = 0; i < r->setting_count; i++) {
        const struct setting_info *info = setting_info(r->settings[i].id);
        settings[r->settings[i].id] = max_u64(info->min, min_u64(r->settings[i].value, info->max));
    }
}

void
declare_apply_defaults(struct slice map, bool is_topic, uint64_t *settings)
{
    struct api_setting storage[SETTING_COUNT];
    struct api_request r = {.settings = storage};
    if (!is_topic)
        declaration_read_settings(map, &r);
    apply_settings(&r, is_topic, settings);
}

enum failure
declare_prepare(struct broker *b,
                const struct api_request *r,
                bool has_dead_letter_queue,
                struct bytes *ret_map)
{
    struct bytes changes = {0}, matched = {0};
    enum failure code = broker_metadata_edit(api_changes(r), ret_map);
    const struct slice host = virtual_host_split(api_queue_name(r)).host;
    if (code == FAILURE_NONE && declaration_takes_default_type(r) &&
        policy_defaults_to_quorum(b->state, host)) {
        declaration_put_default_quorum(&changes);
        code = broker_metadata_edit(slice_of(changes.data, changes.size), ret_map);
    }
    const struct policy_subject subject = {
        api_queue_name(r), slice_of(ret_map->data, ret_map->size), has_dead_letter_queue};
    if (code == FAILURE_NONE &&
        policy_match(b->state, subject, (struct policy_change){NULL, NULL}, &matched)) {
        bytes_clear(ret_map);
        bytes_put(ret_map, matched.data, matched.size);
    }
    bytes_fini(&changes);
    bytes_fini(&matched);
    return code != FAILURE_NONE ? code : broker_metadata_admit_declared(b, ret_map->size);
}

/* Returns true if the host has given the object a value that its declaration lacks. */
static bool
has_overrides(struct slice map)
{
    return metadata_has(map, METADATA_POLICY_NAME) ||
           metadata_has(map, METADATA_OPERATOR_POLICY_NAME) ||
           metadata_has(map, METADATA_DECLARED_PREFIX QUEUE_TYPE_ARGUMENT);
}

static enum failure
create_with(struct broker *b, const struct api_request *r, struct slice map)
{
    struct queue_spec spec = {.name = api_queue_name(r), .tier = TIER_STANDARD, .metadata = map};
    memcpy(spec.settings, b->queue_settings, sizeof spec.settings);
    name_defaults_apply(spec.name, spec.settings);
    if (has_overrides(map))
        declare_apply_defaults(map, name_is_topic(spec.name), spec.settings);
    else
        apply_settings(r, name_is_topic(spec.name), spec.settings);
    enum failure code = grants_allow_forwarding(b, spec.name, map) ? topics_check_queue(b, &spec, 1)
                                                                   : FAILURE_DENIED;
    if (code != FAILURE_NONE)
        return code;
    batch_pin(b);
    code = operate_create(b, &spec);
    batch_unpin(b);
    return code;
}

/* Handles the declaration of a queue or topic that does not exist. Creates it if the flags and the
 * permissions of r allow that. Returns 0 or an error code. */
static enum failure
declare_missing(struct broker *b, struct api_request *r)
{
    struct bytes map = {0};
    if (r->flags & API_IS_PASSIVE)
        return name_is_topic(api_queue_name(r)) ? FAILURE_NO_TOPIC : FAILURE_NO_QUEUE;
    if (r->flags & API_MUST_EXIST)
        return FAILURE_RESERVED_NAME;
    if (!may_create(b, r))
        return FAILURE_AUTO_CREATE;
    enum failure code = declare_prepare(b, r, false, &map);
    if (code == FAILURE_NONE && declaration_is_exclusive(r))
        temporary_put_owner(b, &map, &r->rpc);
    if (code == FAILURE_NONE)
        code = create_with(b, r, slice_of(map.data, map.size));
    if (code == FAILURE_NONE && (r->flags & API_GENERATES_NAME))
        bytes_put_slice(&r->names,
                        metadata_original_name(slice_of(map.data, map.size), api_queue_name(r)));
    r->is_new = code == FAILURE_NONE;
    bytes_fini(&map);
    return code;
}

/* Returns the value that a setting of q needs for an argument of r, whose value is `text`. */
static uint64_t
needed_value(const struct queue *q,
             const struct api_request *r,
             enum setting_id id,
             struct slice text)
{
    uint64_t wanted[SETTING_COUNT];
    int64_t expires_ms;
    if (id == SETTING_DELETE_UNUSED_SECS && json_plain_integer(text, &expires_ms) == ST_OK)
        return min_u64(((uint64_t)expires_ms + 999) / 1000, setting_info(id)->max);
    memcpy(wanted, q->settings, sizeof wanted);
    apply_settings(r, false, wanted);
    return wanted[id];
}

static void
describe_setting(struct bytes *out, enum setting_id id, uint64_t value)
{
    bytes_printf(out, "%s=", setting_info(id)->name);
    if (setting_is_unlimited(id, value))
        bytes_put_text(out, SETTING_UNLIMITED);
    else if (setting_value_name(id, value).size > 0)
        bytes_put_slice(out, setting_value_name(id, value));
    else
        bytes_printf(out, "%" PRIu64, value);
}

static void
describe_need(struct bytes *out, const struct queue *q, enum setting_id id, uint64_t needed)
{
    bytes_put_text(out, "it has ");
    describe_setting(out, id, q->settings[id]);
    bytes_put_text(out, ", but needs ");
    describe_setting(out, id, needed);
}

bool
declare_find_unmet(const struct queue *q,
                   const struct api_request *r,
                   bool uses_settings,
                   struct slice *ret_attribute,
                   struct bytes *current)
{
    struct reader changes = reader_of(api_changes(r));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&changes, &change, &entry)) {
        struct slice value;
        enum setting_id id;
        bool exists = declaration_find(metadata_slice(q->metadata), entry.kind, entry.name, &value);
        if (change == METADATA_REMOVE || !declaration_affects_messages(entry.name, &id) ||
            (exists && slice_equal(value, entry.value)))
            continue;
        bool is_setting = uses_settings && id != SETTING_COUNT;
        uint64_t needed = is_setting ? needed_value(q, r, id, entry.value) : 0;
        if (is_setting && needed == q->settings[id])
            continue;
        if (is_setting)
            describe_need(current, q, id, needed);
        else if (!metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED))
            bytes_put_text(current, "an operator created it, and only a declaration or "
                                    "definitions can give it this argument");
        else
            bytes_put_slice(current, exists ? value : slice_from_text("none"));
        *ret_attribute = entry.name;
        return true;
    }
    return false;
}

/* Tells the client's node if an operator's queue lacks the default limit of a quorum queue. */
static void
note_missing_limit(const struct queue *q, struct api_request *r)
{
    uint64_t needed = needed_value(q, r, SETTING_MAX_DELIVERIES, slice_of(NULL, 0));
    if (q->settings[SETTING_MAX_DELIVERIES] == MAX_DELIVERIES_AUTO && needed != MAX_DELIVERIES_AUTO)
        describe_need(&r->names, q, SETTING_MAX_DELIVERIES, needed);
}

/* After FAILURE_QUEUE_DIFFERS, r->metadata has the current value of the differing attribute. */
static enum failure
compare(struct broker *b, const struct queue *q, struct api_request *r)
{
    struct slice map = metadata_slice(q->metadata);
    struct metadata_entry entry = {.kind = METADATA_ATTRIBUTE};
    struct bytes current = {0};
    if (lifetime_is_locked(b, q, &r->rpc))
        return FAILURE_EXCLUSIVE_QUEUE;
    if (r->flags & API_IS_PASSIVE)
        return FAILURE_NONE;
    if (declaration_is_exclusive(r) != metadata_has(map, METADATA_EXCLUSIVE))
        return FAILURE_EXCLUSIVE_QUEUE;
    if (!metadata_has(map, METADATA_IS_DECLARED)) {
        if (!declare_find_unmet(q, r, true, &entry.name, &r->names)) {
            note_missing_limit(q, r);
            return FAILURE_NONE;
        }
        entry.value = slice_from_text("");
    } else if (!broker_metadata_differs(q, api_changes(r), &entry)) {
        return FAILURE_NONE;
    } else if (!declaration_find(map, entry.kind, entry.name, &entry.value)) {
        entry.value = slice_from_text("");
    }
    metadata_put(&current, &entry);
    r->metadata = blob_copy(slice_of(current.data, current.size));
    bytes_fini(&current);
    return FAILURE_QUEUE_DIFFERS;
}

/* Extends q's list of ignored arguments by those of r. If the list cannot be stored now, a later
 * declaration tries again. */
static void
list_ignored(struct broker *b, const struct queue *q, struct api_request *r)
{
    struct slice old = metadata_attribute(metadata_slice(q->metadata), IGNORED_ATTRIBUTE);
    struct slice names = declaration_ignored(r);
    struct bytes changes = {0}, map = {0};
    char list[IGNORED_BYTES + 1] = "";
    if (names.size == 0 || old.size > IGNORED_BYTES)
        return;
    if (old.size > 0)
        memcpy(list, old.data, old.size);
    while (names.size > 0)
        identity_add_name(list, sizeof list, split_next(&names, ' '));
    if (strlen(list) == old.size)
        return;
    metadata_put_change(&changes, METADATA_SET, METADATA_ATTRIBUTE,
                        slice_from_text(IGNORED_ATTRIBUTE), slice_from_text(list));
    if (broker_metadata_prepare(b, q, slice_of(changes.data, changes.size), &map) == FAILURE_NONE)
        (void)broker_metadata_store(b, q, slice_of(map.data, map.size));
    r->has_more = true;
    bytes_fini(&changes);
    bytes_fini(&map);
}

static void
count(struct broker *b, const struct queue *q, struct api_request *r)
{
    if (q->topic != NULL) {
        r->consumer_count = q->topic->subscription_count;
        return;
    }
    struct leader_queue *lq = leader_queue_use(q);
    expiry_catch_up(b, lq);
    r->ready_count = trim_ready_count(b, lq) + queue_lag(b->state, q);
    r->consumer_count = (uint32_t)consumers_count(lq);
}

enum failure
declare_execute(struct broker *b, struct api_request *r)
{
    if ((r->flags & API_GENERATES_NAME) && r->queue_size <= LIMIT_QUEUE_NAME_BYTES)
        temporary_append_random(b, r->queue, &r->queue_size);
    const struct queue *q = state_queue_by_name(b->state, api_queue_name(r));
    if (q == NULL)
        return declare_missing(b, r);
    enum failure code = queue_is_frozen(q) ? FAILURE_MOVING : compare(b, q, r);
    if (code != FAILURE_NONE)
        return code;
    if (!(r->flags & API_IS_PASSIVE) &&
        metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED) &&
        q->settings[SETTING_DEAD_LETTER_QUEUE] == 0)
        grants_repeat_target(b, q);
    list_ignored(b, q, r);
    leader_queue_use(q)->used_ms = b->clock.time_ms;
    lifetime_note_use(b, leader_queue_use(q));
    count(b, q, r);
    return FAILURE_NONE;
}

void
declare_adapt_import(struct broker *b, const struct queue *q, uint64_t export_ms)
{
    char stored[STORED_NAME_BYTES + 1] = "";
    struct slice name =
        metadata_original_name(metadata_slice(q->metadata), slice_from_text(q->name));
    if (name.size <= ORIGINAL_NAME_BYTES)
        (void)virtual_host_store_name(virtual_host_of(q->name), name, q->topic != NULL, stored);
    if (strcmp(stored, q->name) != 0)
        broker_metadata_set_attribute(b, q, METADATA_ORIGINAL_NAME, slice_of(NULL, 0));
    /* The restored messages of an exclusive or auto-delete queue wait for a new consumer. */
    broker_metadata_set_attribute(b, q, METADATA_EXCLUSIVE, slice_of(NULL, 0));
    broker_metadata_set_attribute(b, q, METADATA_CONNECTION, slice_of(NULL, 0));
    broker_metadata_set_attribute(b, q, METADATA_HAD_CONSUMER, slice_of(NULL, 0));
    char time[24];
    (void)snprintf(time, sizeof time, "%" PRIu64, max_u64(b->clock.time_ms, export_ms));
    broker_metadata_set_attribute(b, q, METADATA_IMPORTED_MS,
                                  slice_from_text(queue_forwards(q) ? time : ""));
    /* Without its policy's dead-letter exchange, the queue would delete messages. */
    if (metadata_has(metadata_slice(q->metadata), METADATA_POLICY_NAME) ||
        metadata_has(metadata_slice(q->metadata), METADATA_OPERATOR_POLICY_NAME))
        broker_metadata_set_attribute(b, q, METADATA_KEEPS_POLICY, slice_from_text("true"));
    if (b->state->policies.count > 0) /* The timer waits for the end of the import. */
        timer_advance(b, queue_timer(leader_queue_use(q), TIMER_RECHECK), b->clock.time_ms);
    lifetime_check_soon(b, leader_queue_use(q));
}

/* --- Deletion --- */

static enum failure
undeclare(struct broker *b, struct api_request *r)
{
    const struct queue *q = state_queue_by_name(b->state, api_queue_name(r));
    uint64_t batch;
    if (q == NULL)
        return FAILURE_NONE;
    if (lifetime_is_locked(b, q, &r->rpc))
        return FAILURE_EXCLUSIVE_QUEUE;
    if (q->topic != NULL && topics_has_archive_policy(q))
        return FAILURE_IN_USE;
    count(b, q, r);
    uint64_t messages = q->counts.messages + queue_lag(b->state, q);
    if ((r->flags & API_IF_EMPTY) && messages > q->counts.in_flight)
        return FAILURE_NOT_EMPTY;
    if ((r->flags & API_IF_UNUSED) && r->consumer_count > 0)
        return FAILURE_HAS_CONSUMERS;
    /* RabbitMQ refuses both conditions for a quorum queue, so they never delete its messages. */
    if ((r->flags & (API_IF_EMPTY | API_IF_UNUSED)) && messages > 0 && waiting_has_quorum_order(q))
        return FAILURE_NOT_EMPTY;
    return api_code_of(broker_delete_queue(b, api_queue_name(r), &batch));
}

/* Parks a request whose result is about to change, and returns true in that case. A client
 * that has lost its node declares its exclusive queue again, often before the leader has given up
 * the old connection. */
static bool
postpone(struct broker *b, struct leader_queue *lq, struct api_request *r)
{
    if (r->operation == API_UNDECLARE)
        return temporary_awaits_forwarding(b, lq) && park_api(b, lq, r, OWNER_WAIT_MS);
    if (temporary_has_ended(b, lq)) {
        lifetime_check_soon(b, lq); /* A parked declaration must not delete a queue itself. */
        return park_api(b, lq, r, OWNER_WAIT_MS);
    }
    if (lifetime_is_locked(b, lq->queue, &r->rpc))
        return declaration_is_exclusive(r) && temporary_is_owner_silent(b, lq->queue) &&
               park_api(b, lq, r, OWNER_WAIT_MS);
    if (!trim_is_pending(lq))
        return false;
    lifetime_note_use(b, lq);
    return park_api(b, lq, r, EXPIRY_WAIT_MS);
}

void
api_declare(struct broker *b, struct api_request *r)
{
    const struct queue *q = state_queue_by_name(b->state, api_queue_name(r));
    if (q != NULL && b->parking.current == NULL &&
        temporary_delete_if_ended(b, leader_queue_use(q)))
        q = NULL;
    if (q != NULL && postpone(b, leader_queue_use(q), r))
        return;
    enum failure code = r->operation == API_DECLARE ? declare_execute(b, r) : undeclare(b, r);
    api_finish(b, r, code, api_definition_batch(b, r));
}
