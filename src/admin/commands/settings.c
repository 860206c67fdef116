/* Implements the set commands for queues, topics and subscriptions. They can also
 * change settings that are read-only in the base protocol. The reply explains the effect if a
 * limit is already exceeded, and warns if the change may delete messages. holdfastctl and the
 * console get that warning from a dry run, and then ask for confirmation. */
#include "admin/commands/settings.h"

#include "admin/authz.h"
#include "admin/commands/expect.h"
#include "admin/commands/setting_notes.h"
#include "admin/commands/subscription.h"
#include "admin/commands/table.h"
#include "base/text/nearest.h"
#include "base/text/plural.h"
#include "base/text/quantity.h"
#include "base/text/rate.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/deletion_warning.h"
#include "broker/operator/metadata.h"
#include "broker/operator/operate.h"
#include "node/parts.h"
#include "queue/name_defaults.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "rpc/error.h"

#include <stdio.h>
#include <string.h>

struct value_text
command_format_setting(const struct state *s, enum setting_id id, uint64_t value)
{
    struct value_text shown;
    struct slice word = setting_value_name(id, value);
    if (id == SETTING_DEAD_LETTER_QUEUE) {
        const struct queue *q = state_queue(s, value);
        (void)snprintf(shown.text, sizeof shown.text, "%s", q == NULL ? "" : q->name);
    } else if (setting_is_unlimited(id, value)) {
        (void)snprintf(shown.text, sizeof shown.text, SETTING_UNLIMITED);
    } else if (setting_is_rate(id)) {
        (void)snprintf(shown.text, sizeof shown.text, "%.32s", rate_format(value).text);
    } else if (word.size > 0) {
        (void)snprintf(shown.text, sizeof shown.text, "%.*s", (int)word.size,
                       (const char *)word.data);
    } else {
        (void)snprintf(shown.text, sizeof shown.text, "%s",
                       quantity_format(value, quantity_unit_of(setting_info(id)->name)).text);
    }
    return shown;
}

void
command_put_setting(struct json_writer *w,
                    const struct state *s,
                    enum setting_id id,
                    uint64_t value)
{
    if (id == SETTING_DEAD_LETTER_QUEUE || setting_is_rate(id) ||
        setting_value_name(id, value).size > 0)
        json_put_string(w, setting_info(id)->name, command_format_setting(s, id, value).text);
    else
        json_put_u64(w, setting_info(id)->name, value);
}

void
command_default_settings(const struct command *command,
                         const char *name,
                         enum queue_kind kind,
                         enum queue_tier tier,
                         uint64_t *ret_values)
{
    node_queue_settings(command->node, tier, ret_values);
    if (kind == KIND_SUBSCRIPTION)
        subscription_defaults(ret_values);
    name_defaults_apply(slice_from_text(name), ret_values);
}

/* --- reading --- */

bool
command_admit_dedicated_dlq(struct command *command, const char *name)
{
    if (broker_dedicated_dlq_allows(name, slice_from_text(command->args[0])))
        return true;
    command_refuse(
        command, FAILURE_REDRIVE_DENIED,
        "dead-letter-queue: '%.256s' belongs to a subscription; choose another queue for '%s'",
        name, command->args[0]);
    return false;
}

bool
command_read_target(struct command *command, const char *name, uint64_t *ret_number)
{
    const struct queue *q = command_lookup(command, name);
    if (name[0] != '\0' && !caller_require(command, ACCESS_PUBLISH, name))
        return false;
    if (name[0] != '\0' &&
        (q == NULL || (q->topic == NULL && strcmp(name, command->args[0]) == 0))) {
        command_fail(command, q == NULL ? EXIT_NOT_FOUND : EXIT_USAGE,
                     q == NULL ? "dead-letter-queue: there is no queue '%s'"
                               : "dead-letter-queue: '%s' is the queue itself; use an "
                                 "empty value to keep dead letters in the queue",
                     name);
        return false;
    }
    if (q != NULL && command_refuse_frozen(command, q))
        return false;
    if (q != NULL && q->topic != NULL) {
        command_refuse(command, FAILURE_IS_TOPIC,
                       "dead-letter-queue: '%s' is a topic, but a queue is required", name);
        return false;
    }
    if (q != NULL && command_kind_of(command, q) == KIND_DLQ &&
        !command_admit_dedicated_dlq(command, q->name))
        return false;
    if (q != NULL && !broker_allows_dead_letters(q, slice_from_text(command->args[0]))) {
        command_refuse(command, FAILURE_REDRIVE_DENIED,
                       "dead-letter-queue: the RedriveAllowPolicy of '%s' does not allow "
                       "the source queue '%s'; change that attribute with the SQS action "
                       "SetQueueAttributes",
                       name, command->args[0]);
        return false;
    }
    *ret_number = q == NULL ? 0 : q->number;
    return true;
}

/* Converts a requested value of dead-letter-queue to a queue number, so that it can be
 * compared with the current value. This needs no permission on the named queue. Returns
 * 0 for an empty name, and UINT64_MAX for an unknown name. */
static uint64_t
compared_target(const struct command *command, const char *name)
{
    const struct queue *q = state_queue_by_name(command_state(command), slice_from_text(name));
    return name[0] == '\0' ? 0 : q != NULL ? q->number : UINT64_MAX;
}

/* Parses a setting's value. On failure, sends an error reply, frees the command and
 * returns false. */
static bool
read_value(struct command *command,
           enum settings_use use,
           enum setting_id id,
           const char *text,
           uint64_t *ret_value)
{
    char range[SETTING_RANGE_BYTES];
    if (id == SETTING_DEAD_LETTER_QUEUE && use == SETTINGS_TO_COMPARE) {
        *ret_value = compared_target(command, text);
        return true;
    }
    if (id == SETTING_DEAD_LETTER_QUEUE)
        return command_read_target(command, text, ret_value);
    if (setting_parse(id, slice_from_text(text), ret_value) == ST_OK)
        return true;
    setting_describe(id, range);
    command_fail(command, EXIT_USAGE, "%s: '%s' is %s", setting_info(id)->name, text, range);
    return false;
}

static bool
has_setting(const struct record_settings_set *set, enum setting_id id)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id == id)
            return true;
    return false;
}

/* Rejects a name, and suggests the setting with a similar spelling or the same meaning. */
static void
fail_unknown_setting(struct command *command, enum queue_kind kind, struct slice name)
{
    /* Parts of the names that SQS and RabbitMQ use. The first match applies. */
    static const struct {
        const char *part;
        enum setting_id id;
    } synonyms[] = {
        {"retention", SETTING_RETENTION_SECS},
        {"retention", SETTING_ARCHIVE_DAYS},
        {"ttl", SETTING_RETENTION_SECS},
        {"visibility", SETTING_LEASE_SECS},
        {"receivecount", SETTING_MAX_DELIVERIES},
        {"receive-count", SETTING_MAX_DELIVERIES},
        {"delivery-limit", SETTING_MAX_DELIVERIES},
        {"retries", SETTING_MAX_DELIVERIES},
        {"failures", SETTING_MAX_DELIVERIES},
        {"dead-letter", SETTING_DEAD_LETTER_QUEUE},
        {"redrivepolicy", SETTING_DEAD_LETTER_QUEUE},
        {"rate", SETTING_DELIVERY_RATE},
        {"fifo", SETTING_KEY_MODE},
    };
    char typed[2 * NEAREST_WORD_MAX];
    struct nearest n;
    (void)snprintf(typed, sizeof typed, "%.*s", (int)name.size, (const char *)name.data);
    nearest_begin(&n, name);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (setting_exists_for(kind, id))
            nearest_consider(&n, slice_from_text(setting_info(id)->name));
    const char *best = n.best;
    for (size_t i = 0; best[0] == '\0' && i < sizeof synonyms / sizeof synonyms[0]; i++)
        if (strcasestr(typed, synonyms[i].part) != NULL && setting_exists_for(kind, synonyms[i].id))
            best = setting_info(synonyms[i].id)->name;
    command_fail(command, EXIT_USAGE,
                 "there is no setting '%s'%s%s%s: 'queue explain NAME' lists the settings", typed,
                 best[0] != '\0' ? " (" : "", best, best[0] != '\0' ? "?)" : "");
}

bool
command_read_settings(struct command *command,
                      enum queue_kind kind,
                      enum settings_use use,
                      struct record_settings_set *ret_set)
{
    struct record_settings_set set = {.count = 0};
    for (size_t i = 1; i < command->arg_count; i++) {
        const char *word = command->args[i];
        const char *equals = strchr(word, '=');
        size_t size = equals != NULL ? (size_t)(equals - word) : strlen(word);
        enum setting_id id = setting_find(slice_of(word, size));
        uint64_t value = 0;
        if (equals == NULL)
            command_fail(command, EXIT_USAGE, "'%s' is not of the form SETTING=VALUE", word);
        else if (id == SETTING_COUNT)
            fail_unknown_setting(command, kind, slice_of(word, size));
        else if (!setting_exists_for(kind, id))
            command_fail(command, EXIT_USAGE, "the setting %s does not apply to a %s",
                         setting_info(id)->name, command_kind_name(kind));
        else if (has_setting(&set, id))
            command_fail(command, EXIT_USAGE, "%s is given twice", setting_info(id)->name);
        else if (read_value(command, use, id, equals + 1, &value)) {
            set.items[set.count].id = id;
            set.items[set.count++].value = value;
            continue;
        }
        return false;
    }
    *ret_set = set;
    return true;
}

void
command_protect_limits(struct record_settings_set *set, uint64_t delete_unused_secs)
{
    bool has_limit = false;
    for (uint32_t i = 0; i < set->count; i++)
        has_limit = has_limit || setting_info(set->items[i].id)->guard == GUARD_LIMIT;
    if (!has_limit || delete_unused_secs == 0 || has_setting(set, SETTING_DELETE_UNUSED_SECS))
        return;
    set->items[set->count].id = SETTING_DELETE_UNUSED_SECS;
    set->items[set->count++].value = 0;
}

/* --- set --- */

/* Appends a note if the queue already exceeds the new limit. */
static void
put_note(
    struct bytes *out, const struct queue *q, uint64_t tasks, enum setting_id id, uint64_t value)
{
    if (id == SETTING_MAX_MESSAGES && q->counts.messages >= value)
        bytes_printf(out,
                     "\nthe queue has %llu message%s: nothing is removed, but publishes "
                     "are rejected (%d) until it has fewer than %llu",
                     (unsigned long long)q->counts.messages, plural(q->counts.messages),
                     FAILURE_QUEUE_FULL, (unsigned long long)value);
    else if (id == SETTING_MAX_MESSAGES_MEMORY && q->counts.memory_bytes >= value)
        bytes_printf(out,
                     "\nthe queue's messages use %llu bytes: nothing is removed, but "
                     "publishes are rejected (%d) until usage is below the limit",
                     (unsigned long long)q->counts.memory_bytes, FAILURE_QUEUE_MEMORY);
    else if (id == SETTING_MAX_TASKS && value != SETTING_AUTO && tasks >= value)
        bytes_printf(out,
                     "\nthe queue has %llu connection%s: none is closed, but new logins "
                     "are rejected until there are fewer than %llu",
                     (unsigned long long)tasks, plural(tasks), (unsigned long long)value);
}

const char *
command_filter_warning(const struct subscription *sub, const struct subscription_options *options)
{
    const struct subscription_options *old = &sub->fields.options;
    uint64_t coming = subscription_lag(sub) + senders_count_delayed_through(sub, old->filter);
    return coming > 0 && options->language != FILTER_NONE &&
                   (options->language != old->language ||
                    !slice_equal(options->filter, old->filter))
               ? "the new filter may skip messages that the subscription has yet to receive"
               : NULL;
}

/* Appends the notes about the new settings. Returns the result of deletion_warning(). */
static const char *
check_effects(const struct command *command,
              struct bytes *notes,
              const struct queue *q,
              const struct record_settings_set *set)
{
    uint64_t values[SETTING_COUNT];
    if (set->count == 0)
        return NULL;
    memcpy(values, q->settings, sizeof values);
    for (uint32_t i = 0; i < set->count; i++)
        values[set->items[i].id] = set->items[i].value;
    setting_notes_put(notes,
                      &(struct noted_queue){q->name, command_kind_of(command, q), values,
                                            metadata_slice(q->metadata), q,
                                            setting_notes_find_target(q->state, values)},
                      set);
    if (has_setting(set, SETTING_MESSAGE_TTL_MS) && q->earlier_ttl_until_ms != 0 &&
        values[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT && q->counts.messages > q->counts.dead)
        return "message-ttl-ms may remove the older messages that a policy has spared";
    return deletion_warning(q, values, q->metadata);
}

/* The subscription that a set command changes, and its new options. `sub` is NULL if
 * the command changes only the settings of a queue or topic. */
struct subscription_change {
    const struct subscription *sub;
    struct subscription_options options;
};

static void
describe_options(struct command *command,
                 struct json_writer *w,
                 const struct subscription_change *change)
{
    json_put_string(w, "topic", name_plain_text(change->sub->topic->name));
    subscription_put_options(w, &change->options, POLICY_LISTED_BYTES);
    bytes_put_text(&command->text, "now: ");
    command_describe_options(command, &change->options);
    bytes_put_text(&command->text, "\nwas: ");
    command_describe_options(command, &change->sub->fields.options);
}

/* Writes the reply to a set command. The reply includes the old values, so call this
 * before changing anything. q may be NULL if `set` is empty. */
static void
describe(struct command *command,
         const struct queue *q,
         const struct record_settings_set *set,
         const struct subscription_change *change)
{
    const struct state *s = command_state(command);
    struct queue_live live = {.tasks = 0};
    struct bytes notes = {0};
    if (q != NULL)
        broker_queue_live(command_broker(command), q, &live);
    struct json_writer w = command_begin_json(command);
    if (change->sub != NULL) {
        json_put_string(&w, "subscription", subscription_queue_name(change->sub));
        describe_options(command, &w, change);
    } else {
        json_put_string(&w, command->argv[0],
                        command_noun_kind(command) == KIND_TOPIC ? name_plain_text(q->name)
                                                                 : q->name);
    }
    json_object_begin(&w, "settings");
    for (uint32_t i = 0; i < set->count; i++)
        command_put_setting(&w, s, set->items[i].id,
                            setting_given(set->items[i].id, set->items[i].value));
    json_object_end(&w);
    json_object_begin(&w, "before");
    for (uint32_t i = 0; i < set->count; i++) {
        enum setting_id id = set->items[i].id;
        uint64_t before = setting_shown(q->settings, id, q->settings[id]);
        struct value_text old = command_format_setting(s, id, before);
        struct value_text now =
            command_format_setting(s, id, setting_given(set->items[i].id, set->items[i].value));
        command_put_setting(&w, s, id, before);
        bytes_printf(&command->text, "%s%-28s %s, was %s", command->text.size > 0 ? "\n" : "",
                     setting_info(id)->name, now.text[0] != '\0' ? now.text : "-",
                     old.text[0] != '\0' ? old.text : "-");
        put_note(&notes, q, live.tasks, id, set->items[i].value);
    }
    json_object_end(&w);
    const char *warning = check_effects(command, &notes, q, set);
    if (warning == NULL && change->sub != NULL)
        warning = command_filter_warning(change->sub, &change->options);
    if (notes.size > 0)
        json_put_text(&w, "note", slice_of(notes.data + 1, notes.size - 1));
    if (warning != NULL) {
        json_put_string(&w, "warning", warning);
        bytes_printf(&notes, "\nwarning: %s", warning);
    }
    if (command->options.is_dry_run)
        bytes_put_text(&notes, "\ndry run: nothing was changed");
    json_object_end(&w);
    bytes_put(&command->text, notes.data, notes.size);
    bytes_fini(&notes);
}

/* A GUARD_TARGET setting also requires the publish permission on the queue that its
 * value names. command_read_settings() checks that permission. */
struct setting_permission
command_setting_permission(const struct command *command, const struct queue *q, enum setting_id id)
{
    const char *topic;
    switch (setting_info(id)->guard) {
    case GUARD_MANAGE:
    case GUARD_TARGET:
        return (struct setting_permission){ACCESS_TO_SET, q->name};
    case GUARD_TOPIC:
        topic = caller_controlling_topic(command, q, ACCESS_TO_SET);
        if (topic != NULL)
            return (struct setting_permission){ACCESS_TO_SET, topic};
        break;
    case GUARD_LIMIT:
    case GUARD_DELETE:
        break;
    }
    return (struct setting_permission){ACCESS_ADMIN, q->name};
}

/* Changes the queue's settings and then the subscription's options. The options have already
 * been validated, so the broker rejects them only for lack of memory or quota. */
static void
apply(struct command *command,
      const struct queue *q,
      const struct record_settings_set *set,
      const struct subscription_change *change)
{
    struct broker *b = command_broker(command);
    uint64_t batch = 0;
    describe(command, q, set, change);
    if (command->options.is_dry_run) {
        command_reply(command);
        return;
    }
    enum status st =
        set->count == 0 ? ST_OK : broker_set_settings(b, slice_from_text(q->name), set, &batch);
    unsigned code = st == ST_OK && change->sub != NULL
                        ? broker_set_subscription(b, change->sub, &change->options)
                        : 0;
    if (st == ST_EXISTS && q->settings[SETTING_KEY_MODE] == KEY_MODE_NONE)
        command_fail(command, EXIT_REFUSED,
                     "key-mode can be changed only while the queue is empty, except from none to "
                     "auto. Use key-mode=auto to make a queue fair without emptying it");
    else if (st == ST_CONFLICT && q->purpose == PURPOSE_HOLDING)
        command_refuse(command, FAILURE_IN_USE,
                       "%s holds the messages of a delayed exchange, so that setting is fixed. You "
                       "can set max-messages, max-messages-memory and expect-drops",
                       q->name);
    else if (st == ST_CONFLICT && queue_forwards(q))
        command_refuse(command, FAILURE_IN_USE,
                       "%s has a dead-letter exchange, so it cannot have a dead-letter-queue",
                       q->name);
    else if (st != ST_OK)
        command_fail_status(command, st, "there is no such queue");
    else if (code != 0 && set->count > 0)
        command_refuse(command, code,
                       "the settings were accepted, but the filter and form were not changed. %s",
                       failure_text(code));
    else if (code != 0)
        command_fail_code(command, code);
    else
        command_reply(command);
}

static bool
expected_value_cb(const struct command *command,
                  const void *object,
                  struct slice name,
                  const char *expected,
                  struct bytes *out)
{
    const struct queue *q = object;
    const enum setting_id id = setting_find(name);
    uint64_t parsed = 0;
    if (id == SETTING_COUNT || !setting_exists_for(command_kind_of(command, q), id))
        return false;
    const uint64_t value = setting_shown(q->settings, id, q->settings[id]);
    const bool is_same = id != SETTING_DEAD_LETTER_QUEUE &&
                         setting_parse(id, slice_from_text(expected), &parsed) == ST_OK &&
                         parsed == value;
    bytes_put_text(out, is_same ? expected : command_format_setting(q->state, id, value).text);
    return true;
}

/* Reads the settings of a set command and checks the caller's permissions to change them. Returns
 * the queue or topic. On failure, sends an error reply, frees the command and returns NULL. */
static const struct queue *
read_settings(struct command *command, struct record_settings_set *ret_set)
{
    const struct queue *q = command_find(command, command_noun_kind(command), command->args[0]);
    if (q == NULL ||
        !command_read_settings(command, command_kind_of(command, q), SETTINGS_TO_APPLY, ret_set))
        return NULL;
    for (uint32_t i = 0; i < ret_set->count; i++) {
        enum setting_id id = ret_set->items[i].id;
        if ((id == SETTING_ARCHIVE_DAYS || id == SETTING_ARCHIVE_MAX_BYTES) &&
            ret_set->items[i].value != q->settings[id] && topic_is_exchange(q)) {
            command_fail_code(command, FAILURE_IS_EXCHANGE);
            return NULL;
        }
        struct setting_permission needed = command_setting_permission(command, q, id);
        if (!caller_require(command, needed.permissions, needed.name))
            return NULL;
    }
    if (!command_meets_expectation(command, expected_value_cb, q))
        return NULL;
    if (command_kind_of(command, q) == KIND_QUEUE)
        command_protect_limits(ret_set, q->settings[SETTING_DELETE_UNUSED_SECS]);
    broker_complete_key_mode(command_state(command), ret_set, q->settings);
    return q;
}

/* Reads the new options of a subscription. Changing the filter requires a permission on
 * the topic, because the topic's owner decides who receives which messages. Changing
 * the delivery form requires a permission on the queue, because the queue's consumers
 * have to parse the messages. On failure, sends an error reply, frees the command and
 * returns false. */
static bool
read_change(struct command *command, struct subscription_change *change, struct bytes *storage)
{
    const struct subscription *sub = command_find_subscription(command, command->args[0]);
    if (sub == NULL ||
        (command_has_filter(command) &&
         !caller_require(command, ACCESS_TO_SET, sub->topic->name)) ||
        (command->options.form != NULL &&
         !caller_require(command, ACCESS_TO_SET, subscription_queue_name(sub))))
        return false;
    unsigned code = topics_check_owner(sub->fields.queue);
    if (code != 0) {
        command_fail_code(command, code);
        return false;
    }
    *change = (struct subscription_change){sub, sub->fields.options};
    return command_read_subscription_options(command, &change->options, storage);
}

/* Stores the topic for the settings of a built-in exchange that has none yet. That of the default
 * exchange is an ordinary topic, to which AMQP 0-9-1 clients cannot publish. Returns false if it has replied
 * to the command instead, which is then freed. */
static bool
store_builtin_exchange(struct command *command)
{
    char buffer[STORED_NAME_BYTES + 1];
    const char *stored = command_stored_name(KIND_TOPIC, command->args[0], buffer);
    const struct hosted_name parts = virtual_host_split(slice_from_text(stored));
    const bool is_default = slice_equal_text(parts.name, DEFAULT_EXCHANGE_NAME);
    if ((!is_default && routing_standard_type(parts.name) == ROUTING_NONE) ||
        state_queue_by_name(command_state(command), slice_from_text(stored)) != NULL)
        return true;
    struct record_settings_set set = {};
    if (!caller_require(command, ACCESS_TO_SET, stored) ||
        !command_read_settings(command, KIND_TOPIC, SETTINGS_TO_APPLY, &set))
        return false;
    if (command->options.is_dry_run) {
        bytes_put_text(&command->json, "{\"settings\":{},\"before\":{}}");
        bytes_printf(&command->text, "%s would be stored with these settings", command->args[0]);
        command_reply(command);
        return false;
    }
    struct broker *b = command_broker(command);
    struct queue_spec spec = {.name = slice_from_text(stored), .tier = TIER_STANDARD};
    command_default_settings(command, stored, KIND_TOPIC, spec.tier, spec.settings);
    enum failure code = is_default ? broker_create_topic(b, &spec)
                                   : exchange_store_standard(b, parts.host, parts.name);
    if (code != FAILURE_NONE)
        command_fail_code(command, code);
    return code == FAILURE_NONE;
}

void
handle_set(struct command *command)
{
    bool has_options = command_has_filter(command) || command->options.form != NULL;
    struct record_settings_set set = {.count = 0};
    struct subscription_change change = {.sub = NULL};
    struct bytes storage = {0};
    const struct queue *q = NULL;
    if (command->arg_count == 1 && !has_options) {
        command_fail(command, EXIT_USAGE,
                     "there is nothing to change: specify SETTING=VALUE, --kinds, "
                     "--prefix, --policy or --form");
        return;
    }
    if (command_noun_kind(command) == KIND_TOPIC && !store_builtin_exchange(command))
        return;
    if (command->arg_count > 1 && (q = read_settings(command, &set)) == NULL)
        return;
    if (!has_options && command->options.topic != NULL &&
        command_find_subscription(command, command->args[0]) == NULL)
        return;
    if (!has_options || read_change(command, &change, &storage))
        apply(command, q, &set, &change);
    bytes_fini(&storage);
}
