/* Converts the methods for exchanges and bindings to API requests. */
#include "protocol/amqp091/exchange.h"

#include "base/text/text.h"
#include "encoding/amqp091_table.h"
#include "protocol/amqp091/queue.h"
#include "rpc/exchange.h"

/* Fails the channel and returns true if `name` is that of the default exchange. */
static bool
reject_default(struct amqp091_channel *ch, struct slice name)
{
    if (name.size == 0)
        amqp091_fail(ch, AMQP091_ACCESS_REFUSED, "operation not permitted on the default exchange");
    return name.size == 0;
}

/* In methods.def, each reply follows its request. */
static void
confirm(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    amqp091_send_ok(ch, m, m->id + 1);
}

/* --- exchange.declare and exchange.delete --- */

static void
exchange_cb(struct amqp091_channel *ch, const struct amqp091_method *m, const struct rpc_msg *reply)
{
    const struct api_request *r = CONTAINER_OF(reply, const struct api_request, rpc);
    amqp091_log_ignored(ch, r);
    if (r->code == FAILURE_HAS_CONSUMERS)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "exchange '%.*s' in vhost '%s' in use",
                     AMQP091_TEXT(m->exchange), amqp091_host_text(ch->connection));
    else if (r->code != 0)
        amqp091_refuse_declaration(ch, r, "exchange", m->exchange);
    else
        confirm(ch, m);
}

static struct argument
find_argument(const struct amqp091_method *m, const char *name)
{
    struct amqp091_field field;
    if (!amqp091_table_find(m->arguments, slice_from_text(name), &field))
        return (struct argument){.type = ARGUMENT_ABSENT};
    return (struct argument){.type = field.type == AMQP091_STRING ? ARGUMENT_TEXT : ARGUMENT_OTHER,
                             .text = field.data};
}

static struct exchange_declaration
declaration_of(const struct amqp091 *a, const struct amqp091_method *m)
{
    return (struct exchange_declaration){
        .host = slice_from_text(a->host),
        .type = m->type,
        .is_durable = m->durable,
        .is_auto_delete = m->auto_delete,
        .is_internal = m->internal,
        .alternate = find_argument(m, METADATA_ALTERNATE),
        .delayed_type = find_argument(m, METADATA_DELAYED_TYPE),
    };
}

static void
put_ignored(struct api_request *r, const struct amqp091_method *m)
{
    char names[IGNORED_BYTES + 1] = "";
    struct amqp091_field field;
    for (struct slice rest = m->arguments; amqp091_table_next(&rest, &field);)
        if (!declaration_knows_argument(field.name, true))
            identity_add_name(names, sizeof names, field.name);
    declaration_put_ignored(r, names);
    amqp091_put_ignored_values(r, m->arguments, true);
}

static void
declare(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    const struct amqp091 *a = ch->connection;
    const struct exchange_declaration d = declaration_of(a, m);
    struct argument_error error = {NULL, NULL};
    struct api_request *r =
        declaration_new(API_DECLARE, amqp091_channel_id(ch), d.host, m->exchange, true);
    if (r != NULL && m->passive) {
        r->flags |= API_IS_PASSIVE;
    } else if (r != NULL) {
        if (a->options->may_create)
            r->flags |= API_MAY_CREATE;
        error = declaration_put_exchange(r, &d);
        put_ignored(r, m);
    }
    if (error.name == NULL) {
        amqp091_call(ch, r, exchange_cb);
        return;
    }
    rpc_free(&r->rpc);
    amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                 "invalid arg '%s' for exchange '%.*s' in vhost '%s': %s", error.name,
                 AMQP091_TEXT(m->exchange), amqp091_host_text(a), error.rule);
}

static void
standard_cb(struct amqp091_channel *ch, const struct amqp091_method *m, const struct rpc_msg *reply)
{
    (void)reply;
    confirm(ch, m);
}

/* The standard exchanges always exist and never change, so their declaration needs no request. */
void
amqp091_on_exchange_declare(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    const struct exchange_declaration d = declaration_of(ch->connection, m);
    const char *difference = declaration_standard_difference(m->exchange, &d);
    if (reject_default(ch, m->exchange))
        return;
    if (!utf8_is_valid(m->exchange))
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "the name of an exchange must be UTF-8");
    else if (routing_standard_type(m->exchange) == ROUTING_NONE)
        declare(ch, m);
    else if (m->passive || difference == NULL)
        amqp091_follow_chain(ch, m, standard_cb);
    else
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                     "inequivalent arg '%s' for exchange '%.*s' in vhost '%s': a standard exchange "
                     "is durable and cannot be changed",
                     difference, AMQP091_TEXT(m->exchange), amqp091_host_text(ch->connection));
}

void
amqp091_on_exchange_delete(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    const struct amqp091 *a = ch->connection;
    if (reject_default(ch, m->exchange))
        return;
    if (slice_begins_with(m->exchange, STANDARD_NAME_PREFIX)) {
        amqp091_fail(ch, AMQP091_ACCESS_REFUSED,
                     "deletion of system exchange '%.*s' in vhost '%s' not allowed",
                     AMQP091_TEXT(m->exchange), amqp091_host_text(a));
        return;
    }
    struct api_request *r = declaration_new(API_UNDECLARE, amqp091_channel_id(ch),
                                            slice_from_text(a->host), m->exchange, true);
    if (r != NULL && m->if_unused)
        r->flags |= API_IF_UNUSED;
    amqp091_call(ch, r, exchange_cb);
}

/* --- Bindings --- */

/* Returns false after failing the channel if the method names no valid source or destination. */
static bool
read_binding(struct amqp091_channel *ch, const struct amqp091_method *m, struct binding_spec *ret)
{
    *ret = (struct binding_spec){
        .host = slice_from_text(ch->connection->host),
        .source = m->exchange,
        .destination = m->destination,
        .is_to_exchange = m->id == AMQP091_EXCHANGE_BIND || m->id == AMQP091_EXCHANGE_UNBIND,
        .key = m->routing_key,
        .arguments = m->arguments,
    };
    if (ret->is_to_exchange ? reject_default(ch, ret->destination)
                            : !amqp091_resolve_queue(ch, &ret->destination))
        return false;
    /* If both are empty, the key also stands for the name of the last declared queue. */
    if (m->destination.size == 0 && m->routing_key.size == 0)
        ret->key = ret->destination;
    return !reject_default(ch, ret->source);
}

static void
binding_cb(struct amqp091_channel *ch, const struct amqp091_method *m, const struct rpc_msg *reply)
{
    unsigned code = CONTAINER_OF(reply, const struct api_request, rpc)->code;
    struct binding_spec spec;
    if (!read_binding(ch, m, &spec))
        return;
    const char *kind = spec.is_to_exchange ? "exchange" : "queue";
    if (code == 0)
        confirm(ch, m);
    else if (code == FAILURE_DENIED)
        amqp091_fail(ch, AMQP091_ACCESS_REFUSED,
                     "no permission for a binding from exchange '%.*s' to %s '%.*s' in vhost '%s'",
                     AMQP091_TEXT(spec.source), kind, AMQP091_TEXT(spec.destination),
                     amqp091_host_text(ch->connection));
    else if (code == FAILURE_NO_QUEUE || code == FAILURE_EXCLUSIVE_QUEUE)
        amqp091_refuse(ch, code, kind, spec.destination);
    else
        amqp091_refuse(ch, code, "exchange", spec.source);
}

void
amqp091_on_binding(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    bool is_bind = m->id == AMQP091_QUEUE_BIND || m->id == AMQP091_EXCHANGE_BIND;
    struct binding_spec spec;
    if (read_binding(ch, m, &spec))
        amqp091_call(
            ch, binding_request_new(is_bind ? API_BIND : API_UNBIND, amqp091_channel_id(ch), &spec),
            binding_cb);
}
