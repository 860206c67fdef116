/* Converts between the methods of queues and declarations. */
#include "protocol/amqp091/queue.h"

#include "base/minmax.h"
#include "base/text/text.h"
#include "encoding/amqp091_table.h"
#include "protocol/amqp091/consumer.h"
#include "protocol/content/content.h"
#include "rpc/declaration.h"

#include <stdio.h>
#include <string.h>

/* A longer name could push the settings out of a reply text. */
#define SHOWN_NAME_BYTES 64
#define IGNORED_TEXT     "these arguments have no effect: "

/* Some clients read the count as a signed number. */
static uint32_t
message_count(const struct api_request *r)
{
    return (uint32_t)min_u64(r->ready_count, INT32_MAX);
}

/* --- queue.declare --- */

/* Returns the value that the request gives an attribute. */
static struct slice
received_value(const struct api_request *r, struct slice attribute)
{
    struct reader changes = reader_of(slice_of(r->changes.data, r->changes.size));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&changes, &change, &entry))
        if (slice_equal(entry.name, attribute))
            return entry.value;
    return slice_of(NULL, 0);
}

static struct slice
shown_value(struct slice value, struct slice other)
{
    if (value.size > 0)
        return value;
    return slice_from_text(slice_equal_text(other, "true") ? "false" : "none");
}

/* Logs how the declaration differs from an operator's queue or topic (broker/lifecycle/declare.h). */
static void
log_difference(struct amqp091_channel *ch, const struct api_request *r, struct slice argument)
{
    struct stream *s = ch->connection->stream;
    char reason[AMQP091_SHORT_BYTES + 1];
    (void)snprintf(reason, sizeof reason, "%s %.*s: %.*s", r->code == 0 ? "ignored" : "rejected",
                   AMQP091_TEXT(argument), AMQP091_TEXT(r->names));
    s->ops->warn(s, "declaration.differs", slice_of(r->queue, r->queue_size), reason);
}

void
amqp091_log_ignored(struct amqp091_channel *ch, const struct api_request *r)
{
    struct stream *s = ch->connection->stream;
    struct slice names = declaration_ignored(r);
    char reason[IGNORED_BYTES + sizeof IGNORED_TEXT];
    if (names.size == 0 || !(r->is_new || r->has_more))
        return;
    (void)snprintf(reason, sizeof reason, IGNORED_TEXT "%.*s", AMQP091_TEXT(names));
    char buffer[STORED_NAME_BYTES + 1];
    struct slice stored = slice_of(r->queue, r->queue_size);
    if (r->flags & API_GENERATES_NAME)
        stored = virtual_host_store_name(slice_from_text(ch->connection->host),
                                         slice_of(r->names.data, r->names.size), false, buffer);
    s->ops->warn(s, "declaration.ignored", stored, reason);
}

void
amqp091_refuse_declaration(struct amqp091_channel *ch,
                           const struct api_request *r,
                           const char *kind,
                           struct slice name)
{
    struct reader difference = reader_of(metadata_slice(r->metadata));
    struct metadata_entry entry;
    if (r->code != FAILURE_QUEUE_DIFFERS || !metadata_next(&difference, &entry)) {
        amqp091_refuse(ch, r->code, kind, name);
        return;
    }
    struct slice argument = declaration_argument_name(entry.name);
    if (r->names.size > 0) {
        struct slice shown = utf8_prefix(name, SHOWN_NAME_BYTES);
        log_difference(ch, r, argument);
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "inequivalent arg '%.*s' for %s '%.*s': %.*s",
                     AMQP091_TEXT(argument), kind, AMQP091_TEXT(shown), AMQP091_TEXT(r->names));
        return;
    }
    struct slice received = shown_value(received_value(r, entry.name), entry.value);
    struct slice current = shown_value(entry.value, received);
    amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                 "inequivalent arg '%.*s' for %s '%.*s' in vhost '%s': received '%.*s' but current "
                 "is '%.*s'",
                 AMQP091_TEXT(argument), kind, AMQP091_TEXT(name),
                 amqp091_host_text(ch->connection), AMQP091_TEXT(received), AMQP091_TEXT(current));
}

static void
confirm_declaration(struct amqp091_channel *ch,
                    const struct amqp091_method *m,
                    struct amqp091_method ok)
{
    ok.id = AMQP091_QUEUE_DECLARE_OK;
    ch->last_queue_size = (uint8_t)ok.queue.size;
    memcpy(ch->last_queue, ok.queue.data, ch->last_queue_size);
    if (!m->no_wait)
        amqp091_send(ch, &ok);
}

static void
declared_cb(struct amqp091_channel *ch, const struct amqp091_method *m, const struct rpc_msg *reply)
{
    const struct api_request *r = CONTAINER_OF(reply, const struct api_request, rpc);
    struct slice name = m->queue.size == 0 ? slice_of(r->names.data, r->names.size) : m->queue;
    struct amqp091_method ok = {
        .queue = name, .message_count = message_count(r), .consumer_count = r->consumer_count};
    if (r->code == 0 && m->queue.size > 0 && r->names.size > 0)
        log_difference(ch, r, slice_from_text(QUEUE_TYPE_ARGUMENT "=quorum"));
    amqp091_log_ignored(ch, r);
    if (r->code != 0)
        amqp091_refuse_declaration(
            ch, r, "queue", name.size > 0 ? name : slice_from_text(GENERATED_NAME_PREFIX "*"));
    else
        confirm_declaration(ch, m, ok);
}

static struct argument
argument_of(const struct amqp091_field *field)
{
    enum argument_type type = field->type == AMQP091_INTEGER   ? ARGUMENT_INTEGER
                              : field->type == AMQP091_BOOLEAN ? ARGUMENT_BOOLEAN
                              : field->type == AMQP091_STRING  ? ARGUMENT_TEXT
                                                               : ARGUMENT_OTHER;
    return (struct argument){type, field->number, field->data};
}

void
amqp091_put_ignored_values(struct api_request *r, struct slice arguments, bool is_exchange)
{
    struct bytes table = {0}, json = {0};
    struct amqp091_field field;
    for (struct slice rest = arguments; amqp091_table_next(&rest, &field); arguments = rest)
        if (!declaration_knows_argument(field.name, is_exchange))
            bytes_put(&table, arguments.data, arguments.size - rest.size);
    if (table.size > 0 && table.size <= IGNORED_VALUES_BYTES) {
        content_put_table(&json, slice_of(table.data, table.size));
        (void)declaration_put_ignored_values(r, slice_of(json.data, json.size));
    }
    bytes_fini(&table);
    bytes_fini(&json);
}

static void
declare(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct amqp091 *a = ch->connection;
    struct queue_declaration d = {
        .is_durable = m->durable, .is_exclusive = m->exclusive, .is_auto_delete = m->auto_delete};
    struct argument_error error = {NULL, NULL};
    struct amqp091_field field;
    for (struct slice rest = m->arguments; amqp091_table_next(&rest, &field);)
        (void)declaration_add_argument(&d, field.name, argument_of(&field));
    struct api_request *r = declaration_new(API_DECLARE, amqp091_channel_id(ch),
                                            slice_from_text(a->host), m->queue, false);
    if (r != NULL) {
        if (a->options->may_create)
            r->flags |= API_MAY_CREATE;
        error = declaration_put_queue(r, &d);
        amqp091_put_ignored_values(r, m->arguments, false);
    }
    if (error.name != NULL) {
        rpc_free(&r->rpc);
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                     "invalid arg '%s' for queue '%.*s' in vhost '%s': %s", error.name,
                     AMQP091_TEXT(m->queue), amqp091_host_text(a), error.rule);
        return;
    }
    a->owns_queues |= m->exclusive;
    amqp091_call(ch, r, declared_cb);
}

static void
look_up(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    char buffer[STORED_NAME_BYTES + 1];
    struct slice stored =
        virtual_host_store_target(slice_from_text(ch->connection->host), m->queue, buffer);
    struct api_request *r = api_request_new(API_DECLARE, amqp091_channel_id(ch), stored, 0);
    if (r != NULL)
        r->flags = API_IS_PASSIVE;
    amqp091_call(ch, r, declared_cb);
}

static void
reply_queue_cb(struct amqp091_channel *ch,
               const struct amqp091_method *m,
               const struct rpc_msg *reply)
{
    (void)reply;
    confirm_declaration(ch, m, (struct amqp091_method){.queue = m->queue, .consumer_count = 1});
}

void
amqp091_on_queue_declare(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    if (slice_equal_text(m->queue, DIRECT_REPLY_NAME))
        amqp091_follow_chain(ch, m, reply_queue_cb);
    else if (m->passive && m->queue.size == 0)
        amqp091_refuse(ch, FAILURE_NO_QUEUE, "queue", m->queue);
    else if (m->passive || slice_begins_with(m->queue, DIRECT_REPLY_NAME "."))
        look_up(ch, m);
    else if (!utf8_is_valid(m->queue))
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "the name of a queue must be UTF-8");
    else
        declare(ch, m);
}

/* --- queue.delete and queue.purge --- */

static void
removed_cb(struct amqp091_channel *ch, const struct amqp091_method *m, const struct rpc_msg *reply)
{
    const struct api_request *r = CONTAINER_OF(reply, const struct api_request, rpc);
    struct amqp091_method ok = {.id = r->operation == API_PURGE ? AMQP091_QUEUE_PURGE_OK
                                                                : AMQP091_QUEUE_DELETE_OK,
                                .message_count = message_count(r)};
    struct slice name = m->queue;
    if (!amqp091_resolve_queue(ch, &name))
        return;
    if (r->code == FAILURE_HAS_CONSUMERS || r->code == FAILURE_NOT_EMPTY)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "queue '%.*s' in vhost '%s' %s",
                     AMQP091_TEXT(name), amqp091_host_text(ch->connection),
                     r->code == FAILURE_NOT_EMPTY ? "not empty" : "in use");
    else if (r->code != 0)
        amqp091_refuse(ch, r->code, "queue", name);
    else if (!m->no_wait)
        amqp091_send(ch, &ok);
    amqp091_announce_dropped(ch);
}

void
amqp091_on_queue_removal(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct slice name = m->queue;
    if (!amqp091_resolve_queue(ch, &name))
        return;
    struct api_request *r =
        declaration_new(m->id == AMQP091_QUEUE_PURGE ? API_PURGE : API_UNDECLARE,
                        amqp091_channel_id(ch), slice_from_text(ch->connection->host), name, false);
    if (r != NULL && m->if_unused)
        r->flags |= API_IF_UNUSED;
    if (r != NULL && m->if_empty)
        r->flags |= API_IF_EMPTY;
    amqp091_call(ch, r, removed_cb);
}
