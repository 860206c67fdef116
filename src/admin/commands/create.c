/* Implements the create and declare commands for queues, topics and subscriptions.
 *
 * A create command generates three passwords for its JSON reply, and fails if the name is taken. A declare
 * command generates no passwords, and only reports the differences if the object exists.
 * It checks and proposes in one step on the leader, so concurrent declarations cannot
 * conflict. */
#include "admin/commands/create.h"

#include "admin/authz.h"
#include "admin/commands/setting_notes.h"
#include "admin/commands/settings.h"
#include "admin/commands/subscription.h"
#include "admin/commands/table.h"
#include "admin/commands/topic.h"
#include "auth/auth.h"
#include "base/mem.h"
#include "broker/lifecycle/grants.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/operate.h"
#include "node/members.h"
#include "node/parts.h"

#include <stdio.h>
#include <string.h>

/* The arguments of a create or declare command, and the credentials that it generates. */
struct creation {
    struct command *command;
    enum queue_kind kind;
    const char *name;        /* The name as the command has it. */
    const char *stored_name; /* The result of command_stored_name(), which can point to `buffer`. */
    char buffer[STORED_NAME_BYTES + 1];
    bool is_declared;              /* True for a declare command. */
    struct subscription_spec spec; /* Queues and topics use only spec.queue. */
    struct bytes filter;           /* Storage for the text of spec.options.filter. */
    /* The settings that were given in the command's arguments. */
    struct record_settings_set settings;
    struct login_secret logins[ROLE_COUNT];
    char names[ROLE_COUNT][LIMIT_USERNAME_BYTES + 1];
    char passwords[ROLE_COUNT][AUTH_PASSWORD_BYTES];
};

static void
put_note(const struct creation *c, struct json_writer *w)
{
    const struct noted_queue q = {
        .name = c->stored_name,
        .kind = c->kind,
        .values = c->spec.queue.settings,
        .target = setting_notes_find_target(command_state(c->command), c->spec.queue.settings)};
    struct bytes *text = &c->command->text;
    const size_t start = text->size + 1; /* The notes begin after a newline. */
    setting_notes_put(text, &q, &c->settings);
    if (text->size > start)
        json_put_text(w, "note", slice_of(text->data + start, text->size - start));
}

static void
describe_declaration(const struct creation *c)
{
    struct json_writer w = command_begin_json(c->command);
    json_put_bool(&w, "created", true);
    json_put_raw(&w, "differences", slice_from_text("{}"));
    bytes_printf(&c->command->text, "%s %s is created", command_kind_name(c->kind), c->name);
    put_note(c, &w);
    json_object_end(&w);
}

/* The text has the passwords only on request, because it often ends up in the log of a script. */
static void
put_logins(const struct creation *c, struct json_writer *w)
{
    struct command *command = c->command;
    json_object_begin(w, "logins");
    for (int i = 0; i < ROLE_COUNT; i++) {
        const char *role = command_role_name((enum login_role)i);
        json_object_begin(w, role);
        json_put_string(w, "username", c->names[i]);
        json_put_string(w, "password", c->passwords[i]);
        json_object_end(w);
        if (command->options.shows_logins)
            bytes_printf(&command->text, "\n%-10s  username %s  password %s", role, c->names[i],
                         c->passwords[i]);
    }
    json_object_end(w);
    if (command->options.shows_logins)
        bytes_put_text(&command->text, "\nThe passwords are shown only once.");
    else
        bytes_printf(&command->text,
                     "\nClients use it with an access key. If a WebSocket client needs a password "
                     "instead, run\n'holdfastctl login rotate %s ROLE'.",
                     c->stored_name);
}

static void
describe_creation(const struct creation *c)
{
    struct command *command = c->command;
    const struct config *config = command->node->config;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", c->name);
    json_put_string(&w, "kind", command_kind_name(c->kind));
    bytes_printf(&command->text, "%s %s is created", command_kind_name(c->kind), c->name);
    /* Clients can address a topic by host name only if no queue has the topic's
     * name. */
    const struct state *s = command_state(command);
    bool is_hidden =
        c->kind == KIND_TOPIC && state_queue_by_name(s, slice_from_text(c->name)) != NULL;
    if (broker_is_host_label(slice_from_text(c->name)) && !is_hidden) {
        char host[320];
        (void)snprintf(host, sizeof host, "%s%s%s", c->name,
                       config->queue_domain[0] != '\0' ? "." : "", config->queue_domain);
        json_put_string(&w, "host", host);
        if (command->options.shows_logins && config->queue_domain[0] != '\0')
            bytes_printf(&command->text, "\n%-10s  %s", "host name", host);
    } else {
        char path[STORED_NAME_BYTES + 2];
        (void)snprintf(path, sizeof path, "/%s", c->stored_name);
        json_put_string(&w, "path", path);
    }
    if (command->options.shows_logins)
        bytes_printf(&command->text, "\n%-10s  /%s", "path", c->stored_name);
    if (caller_may_get_passwords(command))
        put_logins(c, &w);
    else if (command->options.shows_logins)
        bytes_put_text(&command->text,
                       "\nIt has no logins, because this caller may not get passwords.");
    put_note(c, &w);
    json_object_end(&w);
}

unsigned
command_create_queue(struct broker *b, const struct queue_spec *spec)
{
    uint64_t batch = 0;
    enum status st = broker_create_queue(b, spec, &batch);
    return st == ST_OK        ? 0
           : st == ST_EXISTS  ? FAILURE_NAME_TAKEN
           : st == ST_INVALID ? FAILURE_NAME
           : st == ST_RANGE   ? FAILURE_QUEUES
           : st == ST_DENIED  ? FAILURE_QUOTA_QUEUES
           : st == ST_NOMEM   ? FAILURE_NO_MEMORY
           : st == ST_VERSION ? FAILURE_FORMAT_VERSION
           : st == ST_FULL    ? FAILURE_NO_DISK_SPACE
                              : FAILURE_INTERNAL;
}

void
command_initial_settings(const struct state *s,
                         enum queue_kind kind,
                         const struct record_settings_set *given,
                         uint64_t *values)
{
    struct record_settings_set set = *given;
    if (kind == KIND_QUEUE)
        command_protect_limits(&set, values[SETTING_DELETE_UNUSED_SECS]);
    broker_complete_key_mode(s, &set, values);
    for (uint32_t i = 0; i < set.count; i++)
        values[set.items[i].id] = set.items[i].value;
}

/* Proposes the creation. Returns 0 or an error code from rpc/error.h. */
static unsigned
create(struct creation *c)
{
    struct node *n = c->command->node;
    struct broker *b = replica_broker(n->replica);
    struct queue_spec *spec = &c->spec.queue;
    const char *tier = c->command->options.tier;
    spec->name = slice_from_text(c->stored_name);
    spec->tier = tier != NULL && strcmp(tier, "dev") == 0 ? TIER_DEV : TIER_STANDARD;
    memcpy(spec->logins, c->logins, sizeof spec->logins);
    command_default_settings(c->command, c->stored_name, c->kind, spec->tier, spec->settings);
    command_initial_settings(command_state(c->command), c->kind, &c->settings, spec->settings);
    if (c->kind == KIND_SUBSCRIPTION)
        return broker_create_subscription(b, &c->spec);
    return c->kind == KIND_TOPIC ? broker_create_topic(b, spec) : command_create_queue(b, spec);
}

void
command_refuse_creation(struct command *command,
                        enum queue_kind kind,
                        const char *name,
                        unsigned code)
{
    size_t suffix = kind == KIND_SUBSCRIPTION ? strlen(SUBSCRIPTION_DLQ_SUFFIX) : 0;
    if (code == FAILURE_NAME && name_is_reserved(slice_from_text(name))) {
        command_refuse(command, code,
                       "cannot create '%.200s': names that begin with '" RESERVED_PREFIX
                       "' are reserved for the temporary queues and subscribers of AMQP",
                       name);
    } else if (code == FAILURE_NAME) {
        command_refuse(command, code,
                       "'%.200s' is not a valid %s name: use 1 to %zu characters from "
                       "A-Z, a-z, 0-9, '-', '_' and '.', which include any HOST~ before the name",
                       name, command_kind_name(kind),
                       kind == KIND_TOPIC ? TOPIC_NAME_BYTES : LIMIT_QUEUE_NAME_BYTES - suffix);
    } else if (code == FAILURE_QUEUES) {
        command_refuse(
            command, code,
            "cannot create '%.200s': the cluster or this access key has the maximum number "
            "of queues (one for each %u KiB of its share of memory, and at most %u): "
            "delete unused queues or give the nodes more memory",
            name, QUEUE_COST_BYTES >> 10, (unsigned)LIMIT_QUEUES);
    } else if (code == FAILURE_NO_MEMORY) {
        command_refuse(
            command, code,
            "cannot create '%.200s': the leader's memory budget is used up (each queue or "
            "topic counts as %u KiB): delete unused queues or give the nodes more memory",
            name, QUEUE_COST_BYTES >> 10);
    } else {
        command_fail_code(command, code);
    }
}

static void
reply(const struct creation *c, unsigned code)
{
    struct command *command = c->command;
    const struct state *s = command_state(command);
    const struct queue *q = state_queue_by_name(s, c->spec.queue.name);
    const char *name = c->name;
    if (code == 0 && c->is_declared) {
        describe_declaration(c);
        command_reply(command);
    } else if (code == 0) {
        describe_creation(c);
        command_reply(command);
    } else if (code == FAILURE_NAME_TAKEN && c->kind == KIND_SUBSCRIPTION && q != NULL &&
               command_kind_of(command, q) == KIND_QUEUE) {
        command_refuse(command, code,
                       "a queue named '%s' already exists: use 'subscription bind' to "
                       "subscribe it",
                       name);
    } else if (code == FAILURE_NAME_TAKEN) {
        command_refuse(command, code, "a %s named '%s%s' already exists",
                       command_kind_name(q != NULL ? command_kind_of(command, q) : KIND_QUEUE),
                       name, q != NULL ? "" : SUBSCRIPTION_DLQ_SUFFIX);
    } else if (code == FAILURE_RANGE) {
        command_refuse_range(command, state_topic_by_name(s, c->spec.topic), c->spec.from_ms, 0);
    } else {
        command_refuse_creation(command, c->kind, name, code);
    }
}

/* Reads the topic, options and start time of a new subscription. On failure, sends an
 * error reply, frees the command and returns false. */
static bool
read_subscription(struct command *command, struct creation *c)
{
    c->spec.topic = slice_from_text(command->options.topic);
    return command_read_topic(command, &c->spec.from_ms) != NULL &&
           command_read_subscription_options(command, &c->spec.options, &c->filter);
}

/* Checks that the caller may create the object, and reads the command's arguments into c.
 * On failure, sends an error reply, frees the command and returns false. */
static bool
read_creation(struct command *command, struct creation *c)
{
    c->command = command;
    c->kind = command_noun_kind(command);
    c->name = c->kind == KIND_TOPIC ? name_plain_text(command->args[0]) : command->args[0];
    c->stored_name = command_stored_name(c->kind, command->args[0], c->buffer);
    return caller_require(command, ACCESS_ADMIN, c->stored_name) &&
           command_read_settings(command, c->kind, SETTINGS_TO_APPLY, &c->settings) &&
           (c->kind != KIND_SUBSCRIPTION || read_subscription(command, c));
}

/* Generates the credentials of all roles. Returns false if memory is exhausted. */
static bool
make_logins(struct creation *c)
{
    for (int i = 0; i < ROLE_COUNT; i++) {
        command_login_name(c->name, (enum login_role)i, c->names[i]);
        if (auth_make_login(slice_from_text(c->names[i]), c->passwords[i], &c->logins[i]) != ST_OK)
            return false;
        c->logins[i].issuer = caller_issuer(c->command);
    }
    return true;
}

void
handle_create(struct command *command)
{
    struct creation *c = mem_calloc(1, sizeof *c);
    if (read_creation(command, c))
        reply(c,
              !caller_may_get_passwords(command) || make_logins(c) ? create(c) : FAILURE_NO_MEMORY);
    bytes_fini(&c->filter);
    mem_free_secret(c);
}

/* --- Declarations --- */

/* Compares the subscription that a declare command requests with the subscription of
 * the existing queue q, and adds the differences to the reply. If q is not bound to the
 * requested topic, the reply reports the topic of q's first subscription as the actual
 * topic, or an empty name if q has no subscription. A caller with the permissions
 * becomes the creator of the subscription. */
static void
compare_subscription(struct command *command, struct json_writer *w, const struct queue *q)
{
    const struct state *s = command_state(command);
    const struct queue *topic = state_topic_by_name(s, slice_from_text(command->options.topic));
    const struct subscription *sub =
        topic != NULL ? subscription_find(topic, slice_from_text(q->name)) : NULL;
    if (sub == NULL) {
        sub = subscription_first_of(s, slice_from_text(q->name));
        command_compare_option(
            command, w, "topic", command->options.topic,
            slice_from_text(sub != NULL ? name_plain_text(sub->topic->name) : ""));
    } else {
        grants_repeat_binding(command_broker(command), sub);
    }
    if (sub != NULL)
        command_compare_subscription(command, w, sub);
}

/* Replies to the declaration of the existing object q. */
static void
compare(struct command *command, const struct queue *q, enum queue_kind kind)
{
    const struct state *s = command_state(command);
    const struct options *o = &command->options;
    struct record_settings_set set;
    if (!command_read_settings(command, kind, SETTINGS_TO_COMPARE, &set))
        return;
    bytes_printf(&command->text, "%s %s already exists and is unchanged", command_kind_name(kind),
                 name_plain_text(q->name));
    struct json_writer w = command_begin_json(command);
    json_put_bool(&w, "created", false);
    json_object_begin(&w, "differences");
    command_compare_option(command, &w, "tier", o->tier,
                           slice_from_text(q->tier == TIER_DEV ? "dev" : "standard"));
    if (kind == KIND_SUBSCRIPTION)
        compare_subscription(command, &w, q);
    for (uint32_t i = 0; i < set.count; i++) {
        enum setting_id id = set.items[i].id;
        if (id == SETTING_DEAD_LETTER_QUEUE && set.items[i].value == q->settings[id] &&
            set.items[i].value != 0)
            grants_repeat_target(command_broker(command), q);
        uint64_t value = setting_shown(q->settings, id, q->settings[id]);
        if (setting_shown(q->settings, id, set.items[i].value) == value)
            continue;
        command_put_setting(&w, s, id, value);
        bytes_printf(&command->text, "\n%-28s remains %s", setting_info(id)->name,
                     command_format_setting(s, id, value).text);
    }
    json_object_end(&w);
    json_object_end(&w);
    /* The object's creation may still be uncommitted, so the reply must wait. */
    command_reply(command);
}

void
handle_declare(struct command *command)
{
    const char *name = command->args[0];
    enum queue_kind kind = command_noun_kind(command);
    char buffer[STORED_NAME_BYTES + 1];
    const char *stored = command_stored_name(kind, name, buffer);
    const struct queue *q = state_queue_by_name(command_state(command), slice_from_text(stored));
    struct creation c = {.is_declared = true};
    if (!caller_has(command, ACCESS_ANY, stored))
        command_refuse(command, FAILURE_DENIED, "the access key has no permission on '%.200s'",
                       name);
    else if (q == NULL && !caller_has(command, ACCESS_ADMIN, stored))
        command_refuse(command, FAILURE_DENIED,
                       "there is no %s '%.200s', and creating it requires the admin "
                       "permission on that name",
                       command_kind_name(kind), name);
    else if (q != NULL && queue_is_frozen(q))
        (void)!command_refuse_frozen(command, q);
    else if (q != NULL && command_kind_of(command, q) != kind)
        command_refuse(
            command, FAILURE_NAME_TAKEN, "cannot declare the %s '%s': that name belongs to a %s",
            command_kind_name(kind), name, command_kind_name(command_kind_of(command, q)));
    else if (q != NULL)
        compare(command, q, kind);
    else if (read_creation(command, &c))
        reply(&c, create(&c));
    bytes_fini(&c.filter);
}
