/* Implements the commands for exchanges and bindings.
 *
 * A change builds the request that an AMQP 0-9-1 client would send (rpc/exchange.h), and the broker
 * executes it for the command's actor. Both ways therefore have the same rules and permissions. An
 * exchange is a topic, so it shares the code of the list, show and delete commands with topics. */
#include "rpc/exchange.h"

#include "admin/authz.h"
#include "admin/commands/binding_json.h"
#include "admin/commands/subscription.h"
#include "admin/commands/table.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/topic/route.h"
#include "broker/topic/route_report.h"
#include "command/attributes.h"
#include "diagnostics/declared.h"
#include "queue/metadata.h"

#include <string.h>

#define ARGUMENTS_TEXT_BYTES 4096

#define ARGUMENT_VALUES_MAX 4096

/* The administrator of all names could give itself any permission. */
static bool
has_all_permissions(const struct command *command)
{
    return caller_has(command, ACCESS_ADMIN, ALL_NAMES);
}

static const char *
host_text(const struct command *command)
{
    return command->options.vhost != NULL ? command->options.vhost : "/";
}

/* Reads --vhost, and checks the names that the command has as arguments. On failure, sends an error
 * reply, frees the command and returns false. So do the other read and check functions. */
static bool
read_host(struct command *command, size_t name_count, struct slice *ret_host)
{
    for (size_t i = 0; i < name_count; i++) {
        if (!utf8_is_valid(slice_from_text(command->args[i]))) {
            command_fail(command, EXIT_USAGE, "the name of an exchange or queue must be UTF-8");
            return false;
        }
    }
    *ret_host = command_host(command);
    return true;
}

/* Without --vhost, HOST~NAME would silently become a name in the default host. */
static bool
check_unambiguous(struct command *command, size_t name_count)
{
    for (size_t i = 0; i < name_count && command->options.vhost == NULL; i++) {
        if (virtual_host_of(command->args[i]).size > 0) {
            command_fail(command, EXIT_USAGE,
                         "'%s' contains '~': use the name that AMQP clients use, and select its "
                         "host with --vhost",
                         command->args[i]);
            return false;
        }
    }
    return true;
}

/* Reads --arguments. The caller must call json_tree_fini() in either case. */
static bool
read_arguments(struct command *command, struct json_node *ret_tree)
{
    const char *text = command->options.arguments != NULL ? command->options.arguments : "{}";
    struct json_tree_error error;
    if (json_tree_parse(slice_from_text(text), ARGUMENT_VALUES_MAX, ret_tree, &error) == ST_OK &&
        (ret_tree->type == JSON_OBJECT || ret_tree->type == JSON_STRING))
        return true;
    command_fail(command, EXIT_USAGE,
                 "--arguments must be a JSON object, such as {\"name\":\"value\"}");
    return false;
}

static void
describe_name(struct command *command, const char *before, struct slice name)
{
    bytes_printf(&command->text, "%s '", before);
    printable_put_inline(&command->text, name);
    bytes_put_u8(&command->text, '\'');
}

static void
refuse_missing(struct command *command, unsigned code, const char *kind, const char *name)
{
    command_refuse(command, code, "there is no %s '%s' in vhost '%s'", kind, name,
                   host_text(command));
}

/* --- Exchanges --- */

static bool
read_declaration(struct command *command,
                 const struct json_node *arguments,
                 struct exchange_declaration *d)
{
    const struct options *o = &command->options;
    d->type = slice_from_text(o->exchange_type != NULL ? o->exchange_type : "direct");
    d->is_durable = !o->is_transient;
    d->is_auto_delete = o->is_auto_delete;
    d->is_internal = o->is_internal;
    uint32_t known = 0;
    for (uint32_t i = 0; i < arguments->count; i++) {
        const struct json_node *m = &arguments->children[i];
        struct argument *to = strcmp(m->key, METADATA_ALTERNATE) == 0      ? &d->alternate
                              : strcmp(m->key, METADATA_DELAYED_TYPE) == 0 ? &d->delayed_type
                                                                           : NULL;
        if (to == NULL)
            continue;
        *to = (struct argument){.type = m->type == JSON_STRING ? ARGUMENT_TEXT : ARGUMENT_OTHER,
                                .text = slice_from_text(m->text)};
        known++;
    }
    if (arguments->type == JSON_OBJECT && known == arguments->count)
        return true;
    command_fail(command, EXIT_USAGE,
                 "the --arguments of an exchange can have only the members " METADATA_ALTERNATE
                 " and " METADATA_DELAYED_TYPE);
    return false;
}

static void
refuse_declaration(struct command *command, const struct api_request *r, unsigned code)
{
    struct reader difference = reader_of(metadata_slice(r->metadata));
    struct metadata_entry entry;
    if (code == FAILURE_QUEUE_DIFFERS && metadata_next(&difference, &entry)) {
        struct slice name = declaration_argument_name(entry.name);
        command_refuse(command, code,
                       "'%s' exists in vhost '%s' with another value of %.*s: specify the current "
                       "value, or delete it first",
                       command->args[0], host_text(command), (int)name.size,
                       (const char *)name.data);
    } else if (code == FAILURE_DENIED) {
        command_refuse(command, code,
                       "an alternate exchange requires the consume permission on the new "
                       "exchange, and publish on the alternate one");
    } else {
        command_fail_code(command, code);
    }
}

static void
reply_declared(struct command *command, const char *stored, bool is_new)
{
    const struct queue *q = state_queue_by_name(command_state(command), slice_from_text(stored));
    struct json_writer w = command_begin_json(command);
    json_put_bool(&w, "created", is_new);
    json_put_string(&w, "topic", name_plain_text(stored));
    json_object_end(&w);
    describe_name(command, q == NULL || topic_is_exchange(q) ? "exchange" : "the ordinary topic",
                  slice_from_text(command->args[0]));
    bytes_printf(&command->text, " %s in vhost '%s'", is_new ? "is created" : "already exists",
                 host_text(command));
    command_reply(command);
}

static void
declare(struct command *command, const struct exchange_declaration *d, struct api_request *r)
{
    struct slice name = slice_from_text(command->args[0]);
    char stored[STORED_NAME_BYTES + 1];
    (void)virtual_host_store_name(d->host, name, true, stored);
    bool is_operator = has_all_permissions(command);
    if (!is_operator &&
        !caller_require(command, declare_permissions(command_broker(command), NULL, r), stored))
        return;
    if (is_operator || command->node->config->auto_create)
        r->flags |= API_MAY_CREATE;
    struct argument_error error = declaration_put_exchange(r, d);
    bool is_standard = routing_standard_type(name) != ROUTING_NONE;
    const char *difference = is_standard ? declaration_standard_difference(name, d) : NULL;
    unsigned code = 0;
    if (error.name != NULL)
        command_fail(command, EXIT_USAGE, "invalid exchange: %s %s", error.name, error.rule);
    else if (difference != NULL)
        command_refuse(
            command, FAILURE_QUEUE_DIFFERS,
            "'%s' is a standard exchange, which always exists and has another value of %s",
            command->args[0], difference);
    else if (!is_standard && (code = declare_execute(command_broker(command), r)) != 0)
        refuse_declaration(command, r, code);
    else
        reply_declared(command, stored, r->is_new);
}

void
handle_exchange_create(struct command *command)
{
    struct exchange_declaration d = {.is_durable = true};
    struct json_node arguments = {0};
    if (read_host(command, 1, &d.host) && check_unambiguous(command, 1) &&
        read_arguments(command, &arguments) && read_declaration(command, &arguments, &d)) {
        struct api_request *r =
            declaration_new(API_DECLARE, 0, d.host, slice_from_text(command->args[0]), true);
        if (r == NULL) {
            command_fail_code(command, FAILURE_NO_MEMORY);
        } else {
            declare(command, &d, r);
            rpc_free(&r->rpc);
        }
    }
    json_tree_fini(&arguments);
}

/* Returns the exchange that the command names. Without --vhost, it also accepts the names that the
 * topic commands do. On failure, sends an error reply, frees the command and returns NULL. */
static const struct queue *
find_exchange(struct command *command)
{
    char stored[STORED_NAME_BYTES + 1], buffer[STORED_NAME_BYTES + 1];
    const char *name = command->args[0];
    struct slice host;
    if (!read_host(command, 1, &host))
        return NULL;
    const struct queue *q = state_queue_by_name(
        command_state(command), virtual_host_store_name(host, slice_from_text(name), true, stored));
    if (q == NULL && command->options.vhost == NULL)
        q = command_lookup(command, command_stored_name(KIND_TOPIC, name, buffer));
    if (!caller_require(command, ACCESS_TO_SEE, q != NULL ? q->name : stored))
        return NULL;
    if (topic_is_exchange(q))
        return q;
    refuse_missing(command, FAILURE_NO_TOPIC, "exchange", name);
    return NULL;
}

void
handle_exchange_show(struct command *command)
{
    const struct queue *q = find_exchange(command);
    if (q != NULL)
        command_reply_show(command, q, NULL);
}

void
handle_exchange_delete(struct command *command)
{
    const struct queue *q = find_exchange(command);
    if (q != NULL)
        command_reply_delete(command, q, KIND_TOPIC);
}

/* --- Bindings --- */

static void
refuse_binding(struct command *command, unsigned code)
{
    if (code == FAILURE_NO_TOPIC)
        refuse_missing(command, code, "exchange", command->args[0]);
    else if (code == FAILURE_NO_QUEUE)
        refuse_missing(command, code, command->options.is_to_exchange ? "exchange" : "queue",
                       command->args[1]);
    else if (code == FAILURE_DENIED)
        command_refuse(
            command, code,
            "a binding requires the consume permission on the exchange and publish on the "
            "destination, which cannot be a dedicated queue: see holdfast-amqp091(7)");
    else
        command_fail_code(command, code);
}

/* Executes an API_BIND or API_UNBIND request with the caller's permissions, and replies. */
static void
change_binding(struct command *command,
               enum api_operation operation,
               const struct binding_spec *spec)
{
    struct api_request *r = binding_request_new(operation, 0, spec);
    bool existed = exchange_has_binding(command_broker(command), spec);
    unsigned code = FAILURE_NO_MEMORY;
    if (r != NULL) {
        r->key = has_all_permissions(command) ? KEY_NONE : command->caller->number;
        code = exchange_execute(command_broker(command), r);
        rpc_free(&r->rpc);
    }
    if (code != 0) {
        refuse_binding(command, code);
        return;
    }
    if (operation == API_UNBIND && !existed) {
        command_refuse(command, FAILURE_NO_SUBSCRIPTION,
                       "there is no binding from '%s' to '%s' in vhost '%s' with this routing key "
                       "and these arguments: see 'binding list'",
                       command->args[0], command->args[1], host_text(command));
        return;
    }
    if (operation == API_BIND)
        bytes_printf(&command->json, "{\"created\":%s}", existed ? "false" : "true");
    describe_name(command, "the binding from exchange", spec->source);
    describe_name(command, spec->is_to_exchange ? " to exchange" : " to queue", spec->destination);
    describe_name(command, " with routing key", spec->key);
    bytes_put_text(&command->text, operation == API_UNBIND ? " is deleted"
                                   : existed               ? " already exists"
                                                           : " is created");
    command_reply(command);
}

static void
read_and_change_binding(struct command *command, enum api_operation operation)
{
    const struct options *o = &command->options;
    struct binding_spec spec = {
        .source = slice_from_text(command->args[0]),
        .destination = slice_from_text(command->args[1]),
        .is_to_exchange = o->is_to_exchange,
        .key = slice_from_text(o->routing_key != NULL ? o->routing_key : ""),
    };
    struct json_node arguments = {0};
    struct bytes storage = {0};
    if (read_host(command, 2, &spec.host) && check_unambiguous(command, 2) &&
        read_arguments(command, &arguments)) {
        if (binding_parse_arguments(&arguments, MATCH_ALL, &storage, &spec.arguments))
            change_binding(command, operation, &spec);
        else
            command_fail_code(command, FAILURE_BINDING);
    }
    bytes_fini(&storage);
    json_tree_fini(&arguments);
}

void
handle_binding_create(struct command *command)
{
    read_and_change_binding(command, API_BIND);
}

void
handle_binding_delete(struct command *command)
{
    read_and_change_binding(command, API_UNBIND);
}

static bool
is_listed_cb(const struct queue *end)
{
    return end->fence.phase != FENCE_MOVED;
}

static void
put_row_cb(struct page *p, const struct queue *from, const struct queue *to, struct binding binding)
{
    json_object_begin(&p->w, NULL);
    binding_put_members(&p->w, from, to, binding);
    if (p->command->options.queue != NULL && binding.arguments.size > 0 &&
        binding.arguments.size <= ARGUMENTS_TEXT_BYTES) {
        struct bytes text = {0};
        declared_format_arguments(&text, binding.arguments);
        json_put_text(&p->w, "arguments_text", slice_of(text.data, text.size));
        bytes_fini(&text);
    }
    json_object_end(&p->w);
}

static void
rows_cb(struct page *p, const struct name_entry *e)
{
    const char *destination = p->command->options.queue;
    const struct subscription *sub;
    if (destination == NULL)
        binding_list_rows(p, e->queue, is_listed_cb, put_row_cb);
    else if ((sub = subscription_find(e->queue, slice_from_text(destination))) != NULL)
        binding_list_pair(p, sub, put_row_cb);
}

void
handle_binding_list(struct command *command)
{
    struct page p = {.command = command, .is_of_topics = true, .rows_cb = rows_cb};
    const struct options *o = &command->options;
    char source[STORED_NAME_BYTES + 1];
    if (o->topic != NULL) {
        p.only_queue = command_stored_name(KIND_TOPIC, o->topic, source);
        bool sees_destination = o->queue != NULL && caller_has(command, ACCESS_TO_SEE, o->queue);
        if (!caller_require(command, ACCESS_TO_SEE, sees_destination ? o->queue : source))
            return;
    } else if (o->queue != NULL) {
        command_fail(command, EXIT_USAGE, "--queue requires the exchange's name in --topic");
        return;
    }
    page_reply(&p, "bindings");
}

static void
reply_route(struct command *command, const struct queue *exchange, struct slice attributes)
{
    struct broker *b = command_broker(command);
    const char *key = command->options.routing_key != NULL ? command->options.routing_key : "";
    const struct message_source message = {
        .subject = slice_from_text(key),
        .attributes = attributes,
        .attributes_kind = attributes.size > 0 ? ATTRIBUTES_JSON : ATTRIBUTES_NONE,
    };
    enum failure code = route_find(b, exchange, &message);
    if (code != FAILURE_NONE) {
        command_fail_code(command, code);
        return;
    }
    uint32_t count = route_latest(b)->count;
    struct json_writer w = command_begin_json(command);
    bytes_printf(&command->text, "the message would reach %u queue%s", count, plural(count));
    route_report(b, exchange, command->grant.credential, &w, &command->text);
    json_object_end(&w);
    command_reply_query(command);
}

void
handle_binding_match(struct command *command)
{
    const struct queue *exchange = find_exchange(command);
    char error[OPTIONS_ERROR_BYTES];
    struct bytes attributes = {0};
    if (exchange == NULL)
        return;
    if (options_put_attributes(&command->options, slice_from_text(""), &attributes, error))
        reply_route(command, exchange, slice_of(attributes.data, attributes.size));
    else
        command_fail(command, EXIT_USAGE, "%s", error);
    bytes_fini(&attributes);
}
