/* The sections "queues" and "topics". A definition means the object that `create` would make from
 * the same settings, so a setting that it omits has its default. */
#include "admin/commands/create.h"
#include "admin/commands/definitions/define_attributes.h"
#include "admin/commands/definitions/define_declaration.h"
#include "admin/commands/setting_notes.h"
#include "admin/commands/settings.h"
#include "base/text/plural.h"
#include "broker/core/changes.h"
#include "broker/core/dead_letters.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/policies.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/deletion_warning.h"
#include "broker/operator/metadata.h"
#include "broker/operator/operate.h"
#include "diagnostics/declared.h"
#include "node/parts.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"
#include "queue/name_defaults.h"
#include "queue/senders.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The value of dead-letter-queue for a queue that the file creates later. */
#define TARGET_PLANNED UINT64_MAX

struct queue_plan {
    enum queue_kind kind;
    const char *stored_name;
    const struct queue *old; /* NULL if the object is new. */
    struct queue_spec spec;
    struct item_target owner;           /* The dedicated queue, if the kind is KIND_DLQ. */
    struct record_settings_set changes; /* From the old settings, or from the defaults. */
    bool lacks_target;                  /* True if its dead-letter queue is not created yet. */
    struct bytes declaration;           /* The result of item_read_declaration(). */
    struct converted_attributes attributes;
    const char *target_name;  /* The dead-letter queue in the settings or the attributes. */
    struct bytes tag_changes; /* They include the changes of stored attributes. */
    struct bytes metadata;
};

static void
add_setting(struct record_settings_set *set, enum setting_id id, uint64_t value)
{
    set->items[set->count].id = id;
    set->items[set->count++].value = value;
}

static enum queue_tier
tier_of(const struct json_node *definition)
{
    return strcmp(json_tree_get(definition, "tier")->text, "dev") == 0 ? TIER_DEV : TIER_STANDARD;
}

static enum queue_kind
kind_of(const char *stored_name, const struct json_node *definition)
{
    if (name_is_topic(slice_from_text(stored_name)))
        return KIND_TOPIC;
    return json_tree_get(definition, "dedicated")->type == JSON_TRUE ? KIND_SUBSCRIPTION
                                                                     : KIND_QUEUE;
}

/* Replaces the defaults if the metadata has a declaration. */
static void
use_declared_defaults(const struct command *command,
                      const char *name,
                      struct slice map,
                      enum queue_tier tier,
                      uint64_t *values)
{
    if (!metadata_has(map, METADATA_IS_DECLARED))
        return;
    node_queue_settings(command->node, tier, values);
    name_defaults_apply(slice_from_text(name), values);
    declare_apply_defaults(map, metadata_has(map, METADATA_ROUTING_TYPE), values);
}

/* Stores the defaults of an existing object. */
static void
get_defaults(const struct command *command, const struct queue *q, uint64_t *ret_values)
{
    const struct queue *owner = queue_of_dlq(command_state(command), q);
    if (owner != NULL) {
        topics_dlq_defaults(q->tier, owner->settings, ret_values);
        return;
    }
    command_default_settings(command, q->name, command_kind_of(command, q), q->tier, ret_values);
    use_declared_defaults(command, q->name, metadata_slice(q->metadata), q->tier, ret_values);
}

/* Returns a setting of q. A deleted dead-letter queue counts as none. */
static uint64_t
value_of(const struct state *s, const struct queue *q, enum setting_id id)
{
    return id == SETTING_DEAD_LETTER_QUEUE && state_queue(s, q->settings[id]) == NULL
               ? 0
               : q->settings[id];
}

/* Advances to the next tag of an encoded map. */
static bool
next_tag(struct reader *r, char ret_name[METADATA_NAME_BYTES + 1], struct slice *ret_value)
{
    struct metadata_entry entry;
    while (metadata_next(r, &entry)) {
        if (entry.kind != METADATA_TAG)
            continue;
        *(char *)mempcpy(ret_name, entry.name.data, entry.name.size) = '\0';
        *ret_value = entry.value;
        return true;
    }
    return false;
}

/* --- Export --- */

/* Finds the settings that reproduce q. The first round adds those that differ from their defaults,
 * and the second adds the defaults that these would otherwise change. */
static void
find_changed(const struct command *command, const struct queue *q, struct record_settings_set *set)
{
    const struct state *s = command_state(command);
    enum queue_kind kind = command_kind_of(command, q);
    bool is_listed[SETTING_COUNT] = {false};
    uint64_t values[SETTING_COUNT];
    for (uint32_t count = UINT32_MAX; count != set->count;) {
        count = set->count;
        get_defaults(command, q, values);
        command_initial_settings(s, kind, set, values);
        for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
            if (is_listed[id] || !setting_exists_for(kind, id) || values[id] == value_of(s, q, id))
                continue;
            is_listed[id] = true;
            add_setting(set, id, value_of(s, q, id));
        }
    }
}

static void
put_settings(struct page *p, const struct queue *q)
{
    struct record_settings_set set = {.count = 0};
    find_changed(p->command, q, &set);
    if (set.count == 0)
        return;
    json_object_begin(&p->w, "settings");
    for (uint32_t i = 0; i < set.count; i++) {
        enum setting_id id = set.items[i].id;
        uint64_t value = setting_shown(q->settings, id, set.items[i].value);
        if (setting_is_unlimited(id, value))
            json_put_string(&p->w, setting_info(id)->name, SETTING_UNLIMITED);
        else
            command_put_setting(&p->w, command_state(p->command), id, value);
    }
    json_object_end(&p->w);
}

static void
put_tags(struct json_writer *w, const struct queue *q)
{
    struct reader r = reader_of(metadata_slice(q->metadata));
    char name[METADATA_NAME_BYTES + 1];
    struct slice value;
    if (!next_tag(&r, name, &value))
        return;
    json_object_begin(w, "tags");
    do
        json_put_text(w, name, value);
    while (next_tag(&r, name, &value));
    json_object_end(w);
}

/* Returns true if NAME.dlq needs a definition in addition to that of its dedicated queue. */
static bool
is_dlq_listed(const struct command *command, const struct queue *q)
{
    const struct queue *owner = queue_of_dlq(command_state(command), q);
    struct record_settings_set set = {.count = 0};
    struct reader r = reader_of(metadata_slice(q->metadata));
    char name[METADATA_NAME_BYTES + 1];
    struct slice value;
    find_changed(command, q, &set);
    return caller_has(command, ACCESS_TO_SEE, owner->name) &&
           (set.count > 0 || next_tag(&r, name, &value));
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const struct queue *q = e->queue;
    enum queue_kind kind = command_kind_of(p->command, q);
    if ((kind == KIND_TOPIC) != p->is_of_topics || !item_is_exported(q) ||
        !caller_has(p->command, ACCESS_TO_SEE, q->name) ||
        (kind == KIND_DLQ && !is_dlq_listed(p->command, q)) || !page_add(p, e->part))
        return;
    bool is_standard =
        topic_is_exchange(q) && routing_standard_type(declared_name(q)) != ROUTING_NONE;
    item_row_begin(p, "", name_plain(e->name),
                   kind != KIND_DLQ && !is_standard &&
                       caller_has(p->command, ACCESS_ADMIN, q->name));
    json_object_begin(&p->w, "definition");
    if (kind == KIND_SUBSCRIPTION)
        json_put_bool(&p->w, "dedicated", true);
    if (q->tier == TIER_DEV && kind != KIND_DLQ)
        json_put_string(&p->w, "tier", "dev");
    declared_put(&p->w, q);
    put_settings(p, q);
    put_tags(&p->w, q);
    json_object_end(&p->w);
    json_object_end(&p->w);
}

/* --- References --- */

bool
item_find_target(struct item *item, const char *stored, struct item_target *ret_target)
{
    const struct json_node *planned = json_tree_get(item->planned, stored);
    const struct json_node *settings = json_tree_get(planned, "settings");
    const struct queue *q = ret_target->queue =
        state_queue_by_name(item->state, slice_from_text(stored));
    if (item->is_dry_run && json_tree_has(item->planned, stored)) {
        /* holdfastctl passes null for the dead-letter queue of a dedicated queue. */
        ret_target->kind = planned->type == JSON_NULL ? KIND_DLQ : kind_of(stored, planned);
        command_default_settings(item->command, stored, ret_target->kind, tier_of(planned),
                                 ret_target->settings);
        if (json_tree_has(planned, "declaration")) /* It ignores the ending of the name. */
            node_queue_settings(item->command->node, tier_of(planned), ret_target->settings);
        if (q != NULL && command_kind_of(item->command, q) == ret_target->kind)
            get_defaults(item->command, q, ret_target->settings);
        attributes_apply_planned(stored, planned, ret_target->settings);
        for (uint32_t i = 0; i < settings->count; i++) {
            enum setting_id id = setting_find(slice_from_text(settings->children[i].key));
            if (id != SETTING_COUNT) /* The target's own item reports a wrong setting. */
                (void)!setting_parse(id, slice_from_text(settings->children[i].text),
                                     &ret_target->settings[id]);
        }
        return true;
    }
    if (q == NULL)
        return item_fail(item, EXIT_NOT_FOUND, "there is no %s '%.256s': define it in the file",
                         command_kind_name(kind_of(stored, planned)), name_plain_text(stored));
    ret_target->kind = command_kind_of(item->command, q);
    memcpy(ret_target->settings, q->settings, sizeof ret_target->settings);
    return true;
}

enum routing_type
item_routing_type(const struct item *item, const char *stored)
{
    const struct queue *q = state_queue_by_name(item->state, slice_from_text(stored));
    const struct json_node *d = json_tree_get(json_tree_get(item->planned, stored), "declaration");
    const char *type = json_tree_get(d, "type")->text;
    if (q != NULL)
        return q->topic != NULL ? q->topic->routing.type : ROUTING_NONE;
    if (strcmp(type, ROUTING_DELAYED_NAME) == 0)
        type = json_tree_get(json_tree_get(d, "arguments"), METADATA_DELAYED_TYPE)->text;
    return routing_type_parse(slice_from_text(type));
}

/* --- Checks --- */

/* Makes the plan one for NAME.dlq if the file defines NAME as a dedicated queue. */
static bool
read_owner(struct item *item, struct queue_plan *plan)
{
    const char *suffix = strrchr(item->name, '.');
    char name[STORED_NAME_BYTES + 1];
    if (plan->kind == KIND_TOPIC || suffix == NULL || strcmp(suffix, SUBSCRIPTION_DLQ_SUFFIX) != 0)
        return true;
    (void)snprintf(name, sizeof name, "%.*s", (int)(suffix - item->name), item->name);
    const struct json_node *owner = json_tree_get(item->planned, name);
    if (kind_of(name, owner) != KIND_SUBSCRIPTION)
        return true;
    if (json_tree_has(item->definition, "dedicated") || json_tree_has(item->definition, "tier") ||
        json_tree_has(item->definition, "declaration") ||
        json_tree_has(item->definition, "attributes"))
        return item_fail(item, EXIT_USAGE,
                         "this is the dead-letter queue of a dedicated queue, so it can have only "
                         "settings and tags");
    plan->kind = KIND_DLQ;
    plan->spec.tier = tier_of(owner);
    return caller_require(item->command, ACCESS_TO_SEE, name) &&
           item_find_target(item, name, &plan->owner);
}

/* Reads dead-letter-queue. A value that stays the same needs no permission on the target. */
static bool
read_target(struct item *item, const struct queue *old, const char *name, uint64_t *ret_number)
{
    const struct queue *q = state_queue_by_name(item->state, slice_from_text(name));
    *ret_number = q != NULL ? q->number : TARGET_PLANNED;
    if (old != NULL && old->settings[SETTING_DEAD_LETTER_QUEUE] == *ret_number)
        return true;
    if (q != NULL || !json_tree_has(item->planned, name))
        return command_read_target(item->command, name, ret_number);
    if (strcmp(name, item->name) == 0 || name_is_topic(slice_from_text(name)))
        return item_fail(item, EXIT_USAGE,
                         "'%.256s' is a topic or the queue itself, but another queue is required",
                         name);
    /* holdfastctl passes null for the dead-letter queue of a dedicated queue. */
    if (json_tree_get(item->planned, name)->type == JSON_NULL &&
        !command_admit_dedicated_dlq(item->command, name))
        return false;
    return caller_require(item->command, ACCESS_PUBLISH, name);
}

static bool
read_settings(struct item *item, struct queue_plan *plan)
{
    const struct json_node *settings = json_tree_get(item->definition, "settings");
    const char *target = setting_info(SETTING_DEAD_LETTER_QUEUE)->name;
    struct record_settings_set given = {.count = 0}, one;
    plan->target_name = json_tree_has(settings, target) ? json_tree_get(settings, target)->text
                                                        : plan->attributes.dead_letter_queue;
    attributes_apply_settings(&plan->attributes, plan->spec.settings);
    if (!json_tree_has(settings, target) && plan->target_name[0] != '\0') {
        (void)item_at(item, "attributes", "RedrivePolicy");
        if (!read_target(item, plan->old, plan->target_name,
                         &plan->spec.settings[SETTING_DEAD_LETTER_QUEUE]))
            return false;
    }
    for (uint32_t i = 0; i < settings->count; i++) {
        const struct json_node *m = item_at(item, "settings", settings->children[i].key);
        if (strchr(m->key, '=') != NULL)
            return item_fail(item, EXIT_USAGE, "the name of a setting cannot contain '='");
        item_set_argument(item, m);
        if (!command_read_settings(item->command, plan->kind, SETTINGS_TO_COMPARE, &one) ||
            (one.items[0].id == SETTING_DEAD_LETTER_QUEUE &&
             !read_target(item, plan->old, m->text, &one.items[0].value)))
            return false;
        given.items[given.count++] = one.items[0];
    }
    command_initial_settings(item->state, plan->kind, &given, plan->spec.settings);
    return true;
}

static bool
check_change(struct item *item, const struct queue *q, enum setting_id id, uint64_t value)
{
    struct setting_permission needed = command_setting_permission(item->command, q, id);
    if (id == SETTING_KEY_MODE && !operate_may_set_key_mode(q, value)) {
        command_fail_status(item->command, ST_EXISTS, "");
        return false;
    }
    if (value != TARGET_PLANNED && !operate_may_set_value(id, value))
        return item_fail(item, EXIT_REFUSED,
                         "only a new queue can get the default %" PRIu64
                         " of holdfast.conf: specify a value",
                         value);
    return caller_require(item->command, needed.permissions, needed.name);
}

/* Writes the notes about the settings that the definition changes. A definition that has been applied
 * therefore gets none. */
static void
put_notes(struct item *item, const struct queue_plan *plan)
{
    const struct json_node *given = json_tree_get(item->definition, "settings");
    struct noted_queue q = {
        plan->stored_name,
        plan->kind,
        plan->spec.settings,
        plan->old != NULL ? metadata_slice(plan->old->metadata) : plan->spec.metadata,
        plan->old,
        setting_notes_find_target(item->state, plan->spec.settings)};
    struct item_target target;
    if (item->is_dry_run && json_tree_has(item->planned, plan->target_name) &&
        item_find_target(item, plan->target_name, &target))
        q.target = target.settings;
    struct record_settings_set set = {.count = 0};
    struct bytes lines = {0};
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (q.old != NULL ? value_of(item->state, q.old, id) != q.values[id]
                          : json_tree_has(given, setting_info(id)->name))
            add_setting(&set, id, q.values[id]);
    setting_notes_put(&lines, &q, &set);
    if (lines.size > 0)
        bytes_put(&item->note, lines.data + 1, lines.size - 1);
    bytes_fini(&lines);
}

static bool
plan_settings(struct item *item, struct queue_plan *plan)
{
    const struct queue *q = plan->old;
    uint64_t *wanted = plan->spec.settings, defaults[SETTING_COUNT];
    if (plan->kind == KIND_DLQ)
        topics_dlq_defaults(plan->spec.tier, plan->owner.settings, defaults);
    else if (q != NULL)
        get_defaults(item->command, q, defaults);
    else
        command_default_settings(item->command, plan->stored_name, plan->kind, plan->spec.tier,
                                 defaults);
    plan->spec.metadata = slice_of(plan->declaration.data, plan->declaration.size);
    use_declared_defaults(item->command, plan->stored_name, plan->spec.metadata, plan->spec.tier,
                          defaults);
    memcpy(wanted, defaults, sizeof defaults);
    if (!read_settings(item, plan))
        return false;
    if (wanted[SETTING_DEAD_LETTER_QUEUE] != 0 &&
        (q != NULL
             ? queue_forwards(q)
             : forward_target_get(item->name, plan->spec.metadata, &(struct forward_target){0}))) {
        (void)item_at(item, "settings", setting_info(SETTING_DEAD_LETTER_QUEUE)->name);
        return item_fail(item, EXIT_REFUSED,
                         "a queue with a dead-letter exchange cannot have a dead-letter-queue");
    }
    put_notes(item, plan);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        uint64_t old = q != NULL ? value_of(item->state, q, id) : defaults[id];
        bool is_target = id == SETTING_DEAD_LETTER_QUEUE;
        if (!setting_exists_for(plan->kind, id) ||
            setting_shown(wanted, id, old) == setting_shown(wanted, id, wanted[id]))
            continue;
        (void)item_at(item, "settings", setting_info(id)->name);
        if ((id == SETTING_ARCHIVE_DAYS || id == SETTING_ARCHIVE_MAX_BYTES) &&
            (topic_is_exchange(q) || plan->declaration.size > 0))
            return item_check_code(item, FAILURE_IS_EXCHANGE);
        if (q != NULL && !check_change(item, q, id, wanted[id]))
            return false;
        struct value_text from = command_format_setting(
            item->state, id, setting_shown(q != NULL ? q->settings : defaults, id, old));
        struct value_text to =
            command_format_setting(item->state, id, setting_shown(wanted, id, wanted[id]));
        item_compare(item, "settings", setting_info(id)->name, slice_from_text(from.text),
                     slice_from_text(is_target ? plan->target_name : to.text));
        if (is_target && wanted[id] == TARGET_PLANNED) {
            plan->lacks_target = true;
            wanted[id] = old; /* holdfastctl sends the definition again after the target's. */
        } else {
            add_setting(&plan->changes, id, wanted[id]);
        }
    }
    if (q != NULL)
        item->warning = deletion_warning(q, wanted, q->metadata);
    return true;
}

/* Distinguishes an empty tag from a missing one in a change. */
static struct slice
shown_tag(struct slice value)
{
    return value.size > 0 ? value : slice_from_text("\"\"");
}

static bool
plan_tags(struct item *item, struct queue_plan *plan)
{
    const struct json_node *tags = item_at(item, "tags", NULL);
    const struct slice none = slice_from_text("");
    struct slice map = metadata_slice(plan->old != NULL ? plan->old->metadata : NULL), old;
    struct reader r = reader_of(map);
    char name[METADATA_NAME_BYTES + 1];
    if (tags->count > METADATA_TAGS)
        return item_check_code(item, FAILURE_TAGS);
    while (next_tag(&r, name, &old)) {
        if (json_tree_has(tags, name))
            continue;
        item_compare(item, "tags", name, shown_tag(old), none);
        metadata_put_change(&plan->tag_changes, METADATA_REMOVE, METADATA_TAG,
                            slice_from_text(name), none);
    }
    for (uint32_t i = 0; i < tags->count; i++) {
        const struct json_node *m = item_at(item, "tags", tags->children[i].key);
        struct slice key = slice_from_text(m->key), value = slice_from_text(m->text);
        bool exists = metadata_find(map, METADATA_TAG, key, &old);
        if (!metadata_is_tag(key, value))
            return item_check_code(item, FAILURE_TAG);
        if (exists && slice_equal(old, value))
            continue;
        item_compare(item, "tags", m->key, exists ? shown_tag(old) : none, shown_tag(value));
        metadata_put_change(&plan->tag_changes, METADATA_SET, METADATA_TAG, key, value);
    }
    (void)item_at(item, NULL, NULL);
    struct slice changes = slice_of(plan->tag_changes.data, plan->tag_changes.size);
    item->is_changed |= changes.size > 0;
    return changes.size == 0 || (caller_require(item->command, ACCESS_TO_SET, plan->stored_name) &&
                                 item_check_code(item, broker_metadata_check(map, changes)));
}

static bool
check_creation(struct item *item, enum queue_kind kind, unsigned code)
{
    if (code != 0)
        command_refuse_creation(item->command, kind, item->name, code);
    return code == 0;
}

static bool
check_new(struct item *item, const struct queue_plan *plan)
{
    bool is_dedicated = plan->kind == KIND_SUBSCRIPTION;
    char dlq[LIMIT_QUEUE_NAME_BYTES + 1];
    if (!caller_require(item->command, ACCESS_ADMIN, plan->stored_name))
        return false;
    if (plan->kind == KIND_DLQ) /* Only the dedicated queue's item creates it. */
        return item->is_dry_run || item_check_code(item, FAILURE_NO_QUEUE);
    if (is_dedicated &&
        snprintf(dlq, sizeof dlq, "%s" SUBSCRIPTION_DLQ_SUFFIX, item->name) >= (int)sizeof dlq)
        return check_creation(item, plan->kind, FAILURE_NAME);
    if (is_dedicated && state_queue_by_name(item->state, slice_from_text(dlq)) != NULL)
        return item_fail(item, EXIT_EXISTS,
                         "a dedicated queue needs the name '%s', but that queue exists", dlq);
    uint32_t count = plan->kind == KIND_TOPIC
                         ? topics_queues_needed(item->state, plan->stored_name, plan->spec.metadata)
                         : 1u + is_dedicated;
    return check_creation(
        item, plan->kind,
        topics_check_queue(item->broker, &plan->spec, item_tally(item, TALLY_QUEUES, count)));
}

/* Checks the properties that cannot change. */
static bool
check_existing(struct item *item, const struct queue_plan *plan)
{
    enum queue_kind kind = command_kind_of(item->command, plan->old);
    if (kind == KIND_DLQ && plan->kind != KIND_DLQ)
        return item_fail(
            item, EXIT_USAGE,
            "this is the dead-letter queue of a dedicated queue: define that queue too");
    if (kind == plan->kind && plan->old->tier == plan->spec.tier)
        return true;
    (void)item_at(item, kind != plan->kind ? "dedicated" : "tier", NULL);
    return item_fail(
        item, EXIT_REFUSED,
        "the value is %s and cannot be changed: specify that value, or delete '%s' first",
        kind != plan->kind ? (kind == KIND_SUBSCRIPTION ? "true" : "false")
                           : (plan->old->tier == TIER_DEV ? "dev" : "standard"),
        item->name);
}

/* --- Changes --- */

static bool
store_settings(struct item *item, struct queue_plan *plan)
{
    struct record_settings_set *set = &plan->changes;
    uint64_t batch;
    if (set->count == 0)
        return true;
    enum status st =
        operate_set_settings(item->broker, plan->spec.name, set, item->has_dlq_item, &batch);
    if (st != ST_OK)
        command_fail_status(item->command, st, "there is no such queue");
    return st == ST_OK;
}

static bool
create(struct item *item, const struct queue_plan *plan)
{
    struct broker *b = item->broker;
    return check_creation(item, plan->kind,
                          plan->kind == KIND_TOPIC ? broker_create_topic(b, &plan->spec)
                          : plan->kind == KIND_SUBSCRIPTION
                              ? broker_create_dedicated(b, &plan->spec)
                              : command_create_queue(b, &plan->spec));
}

static bool
store(struct item *item, struct queue_plan *plan)
{
    struct slice tags = slice_of(plan->tag_changes.data, plan->tag_changes.size);
    if (plan->old != NULL && plan->lacks_target)
        return true; /* The new settings could lose dead letters without the new target. */
    if (!(plan->old != NULL ? store_settings(item, plan) : create(item, plan)))
        return false;
    if (tags.size == 0)
        return true;
    const struct queue *q = state_queue_by_name(item->state, plan->spec.name);
    if (!item_check_code(item, broker_metadata_prepare(item->broker, q, tags, &plan->metadata)))
        return false;
    (void)broker_metadata_store(item->broker, q,
                                slice_of(plan->metadata.data, plan->metadata.size));
    return true;
}

/* Makes an existing queue a quorum queue, to which other policies can apply. */
static bool
change_type(struct item *item, const struct queue_plan *plan)
{
    const struct queue *q = plan->old;
    struct policy_effect effect;
    if (!item_check_open(item, q))
        return false;
    if (!policies_plan(item->broker, q, slice_of(plan->declaration.data, plan->declaration.size),
                       &effect))
        return true;
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        struct value_text from = command_format_setting(item->state, id, q->settings[id]);
        struct value_text to = command_format_setting(item->state, id, effect.settings[id]);
        item_compare(item, "settings", setting_info(id)->name, slice_from_text(from.text),
                     slice_from_text(to.text));
    }
    item->warning = effect.warning;
    if (!item->is_dry_run)
        policies_store(item->broker, q, &effect);
    blob_put(effect.metadata);
    return true;
}

static bool
change(struct item *item, struct queue_plan *plan)
{
    if (item->is_foreign && !item->is_new)
        return plan->declaration.size == 0 || change_type(item, plan);
    return (item->is_new || check_existing(item, plan)) && plan_settings(item, plan) &&
           item_plan_attributes(item, plan->old, &plan->attributes, &plan->tag_changes) &&
           plan_tags(item, plan) && (!item->is_new || check_new(item, plan)) &&
           (!item->is_changed ||
            (item_check_open(item, plan->old) && (item->is_dry_run || store(item, plan))));
}

/* Implements "early" in sections.c. Only a queue with a declaration can have a policy. */
static void
await_policies(const struct item *item, struct queue_plan *plan)
{
    const struct metadata_entry mark = {
        METADATA_ATTRIBUTE, slice_from_text(METADATA_AWAITS_POLICIES), slice_from_text("true")};
    if (item->is_early && item->is_new && plan->declaration.size > 0)
        metadata_edit(&plan->declaration, &mark, false);
}

/* Implements "created" and "unfinished" in sections.c. A caller that could not have created the queue
 * leaves it to another run. */
static void
finish_creation(struct item *item, const char *stored)
{
    const struct queue *q = state_queue_by_name(item->state, slice_from_text(stored));
    item->is_unfinished = q != NULL && !queue_is_frozen(q) &&
                          metadata_has(metadata_slice(q->metadata), METADATA_AWAITS_POLICIES) &&
                          caller_has(item->command, ACCESS_ADMIN, stored);
    if (item->is_unfinished && item->is_created && !item->is_dry_run)
        broker_metadata_set_attribute(item->broker, q, METADATA_AWAITS_POLICIES, slice_of(NULL, 0));
}

/* `noun` is KIND_QUEUE or KIND_TOPIC. */
static bool
define(struct item *item, enum queue_kind noun)
{
    const char *const members[] = {"settings{}",
                                   "tags{}",
                                   "declaration*",
                                   "attributes*",
                                   noun == KIND_QUEUE ? "dedicated?" : NULL,
                                   NULL};
    char buffer[STORED_NAME_BYTES + 1];
    const char *stored = command_stored_name(noun, item->name, buffer);
    struct queue_plan plan = {
        .kind = kind_of(stored, item->definition),
        .stored_name = stored,
        .old = state_queue_by_name(item->state, slice_from_text(stored)),
        .spec = {.name = slice_from_text(stored), .tier = tier_of(item->definition)}};
    if (name_is_topic(slice_from_text(item->name)) || name_is_reserved(plan.spec.name))
        return check_creation(item, noun, FAILURE_NAME);
    item->is_changed = item->is_new = plan.old == NULL;
    /* A running pass would otherwise replace the file's settings later. */
    if (plan.old != NULL && !item->is_dry_run && policies_are_pending(item->broker))
        policies_apply(item->broker, plan.old);
    bool is_done = item_read(item, command_kind_name(noun), "create", members) &&
                   caller_require(item->command, ACCESS_TO_SEE, stored) &&
                   read_owner(item, &plan) &&
                   item_read_attributes(item, stored, plan.old, &plan.attributes) &&
                   item_read_declaration(item, stored, plan.old, &plan.declaration);
    if (is_done)
        await_policies(item, &plan);
    is_done = is_done && change(item, &plan);
    if (is_done)
        finish_creation(item, stored);
    if (is_done && item->is_changed && plan.old != NULL && noun == KIND_QUEUE &&
        (item_has_messages(item, plan.old) || queue_forwards(plan.old))) {
        (void)item_tally(item, TALLY_EFFECTS, 1);
        (void)item_tally(item, TALLY_REROUTES, 1);
    }
    bytes_fini(&plan.declaration);
    bytes_fini(&plan.attributes.changes);
    bytes_fini(&plan.tag_changes);
    bytes_fini(&plan.metadata);
    return is_done;
}

/* --- Deletion --- */

static uint64_t
count_messages(const struct state *s, const struct queue *q)
{
    if (q->topic != NULL)
        return q->topic->end.sequence - topic_seek(q->topic, 0).sequence;
    const struct queue *dlq = dead_letters_queue(s, q);
    uint64_t stored = q->counts.messages + (dlq != NULL ? dlq->counts.messages : 0);
    return max_u64(stored, dead_letters_count(s, q)) + queue_lag(s, q);
}

/* Returns true if q is the dead-letter queue or the fallback of an object that the caller cannot
 * prune. holdfastctl checks the other objects against the file. */
static bool
has_foreign_sender(const struct item *item, const struct queue *q)
{
    struct name_walk sources = {
        .broker = item->broker, .index = NAMES_OF_DEAD_SOURCES, .dead_target = q->number};
    const struct slice name = slice_from_text(q->name);
    const struct subscription *sub = NULL;
    while (name_walk_next(&sources))
        if (!caller_has(item->command, ACCESS_ADMIN, sources.at.queue->name))
            return true;
    while ((sub = subscription_next_with_fallback(item->state, name, sub)) != NULL)
        if (!caller_has(item->command, ACCESS_ADMIN, subscription_queue_name(sub)))
            return true;
    return false;
}

static bool
has_unseen_subscriber(const struct item *item, const struct queue *topic)
{
    uint32_t seen = 0;
    for (uint32_t i = 0; i < item->subscribers->count; i++)
        seen +=
            subscription_find(topic, slice_from_text(item->subscribers->children[i].text)) != NULL;
    return seen < topic->topic->subscription_count;
}

/* Returns true if something depends on q that the caller's --prune does not delete. */
static bool
has_dependants(const struct item *item, const struct queue *q)
{
    const struct queue *dlq = dead_letters_queue(item->state, q);
    if (q->topic != NULL && !item->is_dry_run && has_unseen_subscriber(item, q))
        return true;
    for (const struct subscription *sub = NULL;
         q->topic != NULL && (sub = topic_subscription_next(q->topic, sub)) != NULL;) {
        if (name_is_reserved(sub->fields.queue) ||
            (subscription_receiver(sub) != NULL && subscription_receiver(sub)->is_transient) ||
            !caller_has(item->command, ACCESS_ADMIN, subscription_queue_name(sub)))
            return true;
    }
    return q->topic == NULL && !caller_has(item->command, ACCESS_ADMIN, ALL_NAMES) &&
           (has_foreign_sender(item, q) || (dlq != NULL && has_foreign_sender(item, dlq)));
}

static bool
prune(struct item *item, enum queue_kind noun)
{
    char buffer[STORED_NAME_BYTES + 1];
    const char *stored = command_stored_name(noun, item->name, buffer);
    const char *word = command_kind_name(noun);
    const struct queue *q = state_queue_by_name(item->state, slice_from_text(stored));
    uint64_t batch;
    if (!caller_require(item->command, ACCESS_ADMIN, stored) || !item_check_open(item, q))
        return false;
    if (q == NULL)
        return true;
    uint64_t count = count_messages(item->state, q);
    if (q->fence.phase != FENCE_NONE)
        return item_check_code(item, FAILURE_MOVING);
    if (count > 0)
        return item_fail(item, EXIT_REFUSED,
                         "--prune deletes no %s that has messages, and this one has %" PRIu64
                         " message%s: keep it in the file, or use '%s delete'",
                         word, count, plural(count), word);
    if (!item_check_delayed(item, senders_count_delayed(item->state, q), word,
                            noun == KIND_QUEUE ? "queue delete" : "topic delete"))
        return false;
    if (has_dependants(item, q))
        return item_fail(item, EXIT_REFUSED,
                         "--prune cannot delete the %s, because a subscriber or another queue "
                         "still uses it: keep it in the file, or use '%s delete'",
                         word, word);
    item->is_changed = true;
    enum status st = item->is_dry_run
                         ? ST_OK
                         : broker_delete_queue(item->broker, slice_from_text(stored), &batch);
    if (st != ST_OK)
        command_fail_status(item->command, st, "there is no such queue");
    return st == ST_OK;
}

static bool
define_queue_cb(struct item *item)
{
    return define(item, KIND_QUEUE);
}

static bool
define_topic_cb(struct item *item)
{
    return define(item, KIND_TOPIC);
}

static bool
remove_queue_cb(struct item *item)
{
    return prune(item, KIND_QUEUE);
}

static bool
remove_topic_cb(struct item *item)
{
    return prune(item, KIND_TOPIC);
}

const struct section SECTION_QUEUES = {
    "queues", {.rows_cb = rows_cb}, define_queue_cb, remove_queue_cb, NULL};
const struct section SECTION_TOPICS = {
    "topics", {.is_of_topics = true, .rows_cb = rows_cb}, define_topic_cb, remove_topic_cb, NULL};
