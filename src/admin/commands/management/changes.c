/* Creates and deletes queues, exchanges and bindings for RabbitMQ's management API.
 *
 * A change builds the request that an AMQP 0-9-1 client would send, and the broker handles it with
 * the caller's access key. Both ways therefore have the same arguments, permissions, quotas and
 * audit events. As in "exchange create", the administrator of all names needs no other permission. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/binding_json.h"
#include "admin/commands/management/walk.h"
#include "base/json/json_depth.h"
#include "base/log_limit.h"
#include "base/text/text.h"
#include "protocol/http/exchange.h"
#include "queue/message/waiting.h"
#include "queue/metadata.h"
#include "queue/senders.h"
#include "rpc/exchange.h"

#include <stdio.h>

/* --- Requests to the broker --- */

static void
refuse_difference(struct command *command, const struct api_request *r)
{
    struct reader difference = reader_of(metadata_slice(r->metadata));
    struct metadata_entry entry;
    if (!metadata_next(&difference, &entry)) {
        command_fail_code(command, r->code);
        return;
    }
    struct slice name = declaration_argument_name(entry.name);
    /* The broker explains a difference from an operator's object in r->names. */
    struct slice current = r->names.size > 0      ? slice_of(r->names.data, r->names.size)
                           : entry.value.size > 0 ? entry.value
                                                  : slice_from_text("false or absent");
    command_refuse(command, r->code, "inequivalent arg '%.*s' for '%.*s': %s%.*s", (int)name.size,
                   (const char *)name.data, (int)r->queue_size, r->queue,
                   r->names.size > 0 ? "" : "the current value is ", (int)current.size,
                   (const char *)current.data);
}

static void
log_ignored(const struct command *command, const struct api_request *r)
{
    const struct actor_address *address = &command->actor.address;
    struct slice names = declaration_ignored(r);
    char reason[2 * IGNORED_BYTES];
    if (r->operation != API_DECLARE || names.size == 0 || !(r->is_new || r->has_more))
        return;
    (void)snprintf(reason, sizeof reason, "these arguments have no effect: %.*s", (int)names.size,
                   (const char *)names.data);
    log_limited(LOG_WARN, "declaration.ignored", "address=%.*s queue=%.*s reason=%s",
                (int)address->size, (const char *)address->text, (int)r->queue_size, r->queue,
                log_quote(reason));
}

/* The command's context is the location of a new binding. */
static void
replied_cb(struct command *command, const struct api_request *r)
{
    log_ignored(command, r);
    if (r->code == 0 && r->operation == API_BIND)
        view_reply_status(command, 201, command->context);
    else if (r->code == 0)
        view_reply_status(command, r->is_new ? 201 : 204, "");
    else if (r->code == FAILURE_QUEUE_DIFFERS)
        refuse_difference(command, r);
    else if (r->code == FAILURE_DENIED)
        command_refuse(command, r->code,
                       "the change requires the same permissions as over AMQP: see 'Permissions' "
                       "in holdfast-amqp091(7)");
    else if (r->code == FAILURE_RESERVED_NAME || r->code == FAILURE_AUTO_CREATE)
        command_refuse(command, FAILURE_DENIED, "%s", failure_text(r->code));
    else
        command_fail_code(command, r->code);
}

/* Takes ownership of r, which is NULL if memory is exhausted. Sends it unless the view has failed. */
static void
submit(struct view *v, struct api_request *r)
{
    struct command *command = v->command;
    if (r == NULL) {
        view_fail(v, EXIT_NO_LEADER, "%s", failure_text(FAILURE_NO_MEMORY));
        return;
    }
    if (v->exit != EXIT_DONE) {
        rpc_free(&r->rpc);
        return;
    }
    bool is_operator = caller_has(command, ACCESS_ADMIN, ALL_NAMES);
    r->key = is_operator ? KEY_NONE : command->grant.credential.key;
    r->generation = is_operator ? 0 : command->grant.credential.generation;
    if (r->operation == API_DECLARE && (is_operator || command->node->config->auto_create))
        r->flags |= API_MAY_CREATE;
    v->is_detached = true;
    command_call_broker(command, r, replied_cb);
}

/* --- The body --- */

/* rabbitmqadmin sends the values as strings. */
bool
view_read_flag(struct view *v, const char *key)
{
    const struct json_node *node = json_tree_get(&v->fields, key);
    if (node->type == JSON_NULL)
        return false;
    if (strcmp(node->text, "true") != 0 && strcmp(node->text, "false") != 0)
        view_fail(v, EXIT_USAGE, "'%s' must be true or false", key);
    return strcmp(node->text, "true") == 0;
}

const char *
view_read_text(struct view *v, const char *key, const char *absent)
{
    const struct json_node *node = json_tree_get(&v->fields, key);
    if (node->type != JSON_NULL && node->type != JSON_STRING)
        view_fail(v, EXIT_USAGE, "'%s' must be a string", key);
    return node->type == JSON_STRING ? node->text : absent;
}

bool
view_is_object(struct view *v, const char *key, const struct json_node *node)
{
    if (node->type != JSON_OBJECT && node->type != JSON_NULL &&
        (node->type != JSON_ARRAY || node->count > 0))
        view_fail(v, EXIT_USAGE, "'%s' must be an object", key);
    return node->type == JSON_OBJECT;
}

/* Returns an object. */
static const struct json_node *
read_arguments(struct view *v)
{
    static const struct json_node none = {.type = JSON_OBJECT};
    const struct json_node *node = json_tree_get(&v->fields, "arguments");
    return view_is_object(v, "arguments", node) ? node : &none;
}

static struct argument
argument_of(const struct json_node *node)
{
    struct argument a = {ARGUMENT_OTHER, node->type == JSON_TRUE, slice_from_text(node->text)};
    if (node->type == JSON_TRUE || node->type == JSON_FALSE)
        a.type = ARGUMENT_BOOLEAN;
    else if (node->type == JSON_STRING)
        a.type = ARGUMENT_TEXT;
    else if (node->type == JSON_NUMBER && json_plain_integer(a.text, &a.number) == ST_OK)
        a.type = ARGUMENT_INTEGER;
    return a;
}

/* --- Queues and exchanges --- */

/* Returns a request for the object in the path, or NULL if memory is exhausted. */
static struct api_request *
new_request(struct view *v, enum api_operation operation, bool is_exchange)
{
    if (v->args[0].size == 0 || !utf8_is_valid(v->args[0]))
        view_fail(v, EXIT_USAGE, "a name must be UTF-8 and must not be empty");
    return declaration_new(operation, 0, v->host, v->args[0], is_exchange);
}

static void
check_argument(struct view *v, struct argument_error error)
{
    if (error.name != NULL)
        view_fail(v, EXIT_USAGE, "invalid arg '%s': %s", error.name, error.rule);
}

static void
put_ignored_values(struct view *v, struct api_request *r, const struct json_node *arguments)
{
    if (!declaration_put_ignored_members(r, arguments))
        view_fail(v, EXIT_USAGE,
                  "the arguments without effect must have at most %u bytes and %d levels",
                  IGNORED_VALUES_BYTES, JSON_EMBEDDED_DEPTH);
}

/* Fails the request and returns true if a path has this name for the default exchange. */
static bool
reject_default(struct view *v, struct slice name)
{
    bool is_default = name.size == 0 || slice_equal_text(name, DEFAULT_EXCHANGE);
    if (is_default)
        view_fail(v, EXIT_DENIED, "the default exchange and its bindings cannot be changed");
    return is_default;
}

/* As in RabbitMQ, the member "exclusive" is ignored, because no connection could own the queue. */
void
view_declare_queue(struct view *v)
{
    struct queue_declaration d = {.is_durable = view_read_flag(v, "durable"),
                                  .is_auto_delete = view_read_flag(v, "auto_delete")};
    const struct json_node *arguments = read_arguments(v);
    for (uint32_t i = 0; i < arguments->count; i++)
        (void)declaration_add_argument(&d, slice_from_text(arguments->children[i].key),
                                       argument_of(&arguments->children[i]));
    struct api_request *r = new_request(v, API_DECLARE, false);
    if (r != NULL) {
        check_argument(v, declaration_put_queue(r, &d));
        put_ignored_values(v, r, arguments);
    }
    submit(v, r);
}

/* A standard exchange always exists and never changes, so its declaration needs no request. */
static void
declare_standard(struct view *v, const struct exchange_declaration *d)
{
    const char *difference = declaration_standard_difference(v->args[0], d);
    if (difference != NULL)
        view_fail(v, EXIT_REFUSED, "inequivalent arg '%s': a standard exchange cannot be changed",
                  difference);
    v->is_detached = v->exit == EXIT_DONE;
    if (v->is_detached)
        view_reply_status(v->command, 204, "");
}

void
view_declare_exchange(struct view *v)
{
    struct exchange_declaration d = {.host = v->host,
                                     .type = slice_from_text(view_read_text(v, "type", "direct")),
                                     .is_durable = view_read_flag(v, "durable"),
                                     .is_auto_delete = view_read_flag(v, "auto_delete"),
                                     .is_internal = view_read_flag(v, "internal")};
    const struct json_node *arguments = read_arguments(v);
    char ignored[IGNORED_BYTES + 1] = "";
    for (uint32_t i = 0; i < arguments->count; i++) {
        const struct json_node *m = &arguments->children[i];
        if (strcmp(m->key, METADATA_ALTERNATE) == 0)
            d.alternate = argument_of(m);
        else if (strcmp(m->key, METADATA_DELAYED_TYPE) == 0)
            d.delayed_type = argument_of(m);
        else
            identity_add_name(ignored, sizeof ignored, slice_from_text(m->key));
    }
    if (reject_default(v, v->args[0]))
        return;
    if (view_is_standard(v->args[0])) {
        declare_standard(v, &d);
        return;
    }
    struct api_request *r = new_request(v, API_DECLARE, true);
    if (r != NULL) {
        check_argument(v, declaration_put_exchange(r, &d));
        declaration_put_ignored(r, ignored);
        put_ignored_values(v, r, arguments);
    }
    submit(v, r);
}

/* Returns true if the request has a condition under which the deletion of q must lose no message. */
static bool
protects_messages(const struct api_request *r, const struct queue *q)
{
    return (r->flags & API_IF_EMPTY) ||
           ((r->flags & API_IF_UNUSED) && (q->topic != NULL || waiting_has_quorum_order(q)));
}

/* Unlike AMQP, the API reports a missing object. */
static void
remove_existing(struct view *v, enum api_operation operation, bool is_exchange)
{
    struct object o;
    if (!view_find(v, v->args[0], is_exchange, &o))
        return;
    struct api_request *r = new_request(v, operation, is_exchange);
    if (r != NULL &&
        (v->if_unused || view_read_flag(v, "if-unused") || view_read_flag(v, "if_unused")))
        r->flags |= API_IF_UNUSED;
    if (r != NULL && !is_exchange &&
        (v->if_empty || view_read_flag(v, "if-empty") || view_read_flag(v, "if_empty")))
        r->flags |= API_IF_EMPTY;
    if (r != NULL && o.queue != NULL && protects_messages(r, o.queue) &&
        senders_count_delayed(o.queue->state, o.queue) > 0)
        view_fail(v, EXIT_USAGE,
                  "the %s, because a delayed exchange or delay queue may have messages for it",
                  is_exchange ? "exchange is in use" : "queue is not empty");
    submit(v, r);
}

void
view_delete_queue(struct view *v)
{
    remove_existing(v, API_UNDECLARE, false);
}

void
view_purge_queue(struct view *v)
{
    remove_existing(v, API_PURGE, false);
}

void
view_delete_exchange(struct view *v)
{
    if (slice_begins_with(v->args[0], STANDARD_NAME_PREFIX))
        view_fail(v, EXIT_DENIED, "a standard exchange cannot be deleted");
    else
        remove_existing(v, API_UNDECLARE, true);
}

/* --- Bindings --- */

static void
submit_binding(struct view *v, enum api_operation operation, struct binding binding)
{
    const struct binding_spec spec = {.host = v->host,
                                      .source = v->args[0],
                                      .destination = v->args[1],
                                      .is_to_exchange = v->is_to_exchange,
                                      .key = binding.key,
                                      .arguments = binding.arguments};
    if (!reject_default(v, spec.source) &&
        !(spec.is_to_exchange && reject_default(v, spec.destination)))
        submit(v, binding_request_new(operation, 0, &spec));
}

static void
put_encoded(struct bytes *out, struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        http_put_encoded(out, text.data[i]);
}

/* Returns the new binding's URL, relative to that of the request. The caller frees the text. */
static char *
location_of(const struct view *v, struct binding binding)
{
    struct bytes location = {0}, key = {0};
    view_format_properties_key(&key, binding);
    put_encoded(&location, v->args[1]);
    bytes_put_u8(&location, '/');
    put_encoded(&location, slice_of(key.data, key.size));
    bytes_put_u8(&location, 0);
    bytes_fini(&key);
    return (char *)location.data;
}

void
view_bind(struct view *v)
{
    struct binding binding = {.key = slice_from_text(view_read_text(v, "routing_key", ""))};
    struct bytes storage = {0};
    if (binding.key.size > UINT8_MAX) {
        view_fail(v, EXIT_USAGE, "'routing_key' must have at most %d bytes", UINT8_MAX);
    } else if (!binding_parse_arguments(read_arguments(v), MATCH_ALL, &storage,
                                        &binding.arguments)) {
        view_fail(v, EXIT_USAGE, "%s", failure_text(FAILURE_BINDING));
    } else {
        v->command->context = location_of(v, binding);
        submit_binding(v, API_BIND, binding);
    }
    bytes_fini(&storage);
}

void
view_unbind(struct view *v)
{
    struct binding_ends ends;
    struct binding binding;
    if (view_find_binding(v, &ends, &binding))
        submit_binding(v, API_UNBIND, binding);
}
