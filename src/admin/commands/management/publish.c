/* Publishes one message for RabbitMQ's management API.
 *
 * The broker gets the request that a mandatory basic.publish of AMQP 0-9-1 would cause, with the
 * caller's access key. Both ways therefore have the same routing, permissions, quotas and durability. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/binding_json.h"
#include "admin/commands/management/walk.h"
#include "base/text/text.h"
#include "protocol/amqp091/message.h"
#include "queue/policy.h"
#include "rpc/transaction.h"

#include <string.h>

static const struct {
    const char *name;
    size_t number_bytes; /* The width of a number, or 0 for a short string or the headers. */
} PROPERTIES[AMQP091_PROPERTY_COUNT] = {
    [AMQP091_PROPERTY_CONTENT_TYPE] = {"content_type", 0},
    [AMQP091_PROPERTY_CONTENT_ENCODING] = {"content_encoding", 0},
    [AMQP091_PROPERTY_HEADERS] = {"headers", 0},
    [AMQP091_PROPERTY_DELIVERY_MODE] = {"delivery_mode", 1},
    [AMQP091_PROPERTY_PRIORITY] = {"priority", 1},
    [AMQP091_PROPERTY_CORRELATION_ID] = {"correlation_id", 0},
    [AMQP091_PROPERTY_REPLY_TO] = {"reply_to", 0},
    [AMQP091_PROPERTY_EXPIRATION] = {"expiration", 0},
    [AMQP091_PROPERTY_MESSAGE_ID] = {"message_id", 0},
    [AMQP091_PROPERTY_TIMESTAMP] = {"timestamp", 8},
    [AMQP091_PROPERTY_TYPE] = {"type", 0},
    [AMQP091_PROPERTY_USER_ID] = {"user_id", 0},
    [AMQP091_PROPERTY_APP_ID] = {"app_id", 0},
    [AMQP091_PROPERTY_CLUSTER_ID] = {"cluster_id", 0},
};

/* The parts of a message, which borrow from the request's body and from the buffers below. */
struct publication {
    struct amqp091_block block;
    struct amqp091_properties properties;
    struct slice body;
    uint8_t numbers[AMQP091_PROPERTY_COUNT][sizeof(uint64_t)];
    struct bytes headers, encoded, decoded;
};

/* --- The body --- */

static const char *
read_required(struct view *v, const char *key)
{
    const char *text = view_read_text(v, key, NULL);
    if (text == NULL)
        view_fail(v, EXIT_USAGE, "the member '%s' is required", key);
    return text != NULL ? text : "";
}

static struct slice
read_headers(struct view *v, const struct json_node *node, struct bytes *table)
{
    if (json_tree_has(node, "CC") || json_tree_has(node, "BCC"))
        view_fail(v, EXIT_USAGE, "the headers CC and BCC need an AMQP client");
    else if (view_is_object(v, "headers", node) && !binding_encode_table(node, table))
        view_fail(v, EXIT_USAGE, "'headers' is nested too deeply, or has too long a name");
    return table->size > 0 ? slice_of(table->data, table->size) : slice_from_text("");
}

/* rabbitmqadmin sends numbers as strings. Unknown properties are ignored, as in RabbitMQ. */
static void
read_properties(struct view *v, struct publication *p)
{
    const struct json_node *object = json_tree_get(&v->fields, "properties");
    if (!view_is_object(v, "properties", object))
        return;
    for (enum amqp091_property id = 0; id < AMQP091_PROPERTY_COUNT; id++) {
        const struct json_node *node = json_tree_get(object, PROPERTIES[id].name);
        const size_t width = PROPERTIES[id].number_bytes;
        uint64_t number = 0;
        if (node->type == JSON_NULL)
            continue;
        struct slice value = slice_from_text(node->text);
        if (id == AMQP091_PROPERTY_HEADERS)
            value = read_headers(v, node, &p->headers);
        else if (width > 0 && !decimal_parse(value, UINT64_MAX >> (64 - 8 * width), &number))
            view_fail(v, EXIT_USAGE, "'%s' must be an unsigned integer of %zu bits", node->key,
                      8 * width);
        else if ((node->type != JSON_STRING && node->type != JSON_NUMBER) ||
                 value.size > AMQP091_SHORT_BYTES)
            view_fail(v, EXIT_USAGE, "'%s' must be a string of at most %d bytes", node->key,
                      AMQP091_SHORT_BYTES);
        amqp091_set_number(p->numbers[id], width, number);
        p->properties.values[id] = width > 0 ? slice_of(p->numbers[id], width) : value;
    }
}

/* Ignores white space as RabbitMQ does, because base64(1) and Ruby's encode64 break long lines. */
static enum status
decode_payload(struct slice text, struct bytes *out)
{
    struct bytes joined = {0};
    for (size_t i = 0; i < text.size; i++)
        if (memchr(" \t\r\n", text.data[i], 4) == NULL)
            bytes_put_u8(&joined, text.data[i]);
    const enum status st = base64_decode(slice_of(joined.data, joined.size), out);
    bytes_fini(&joined);
    return st;
}

static void
read_payload(struct view *v, struct publication *p)
{
    p->body = slice_from_text(read_required(v, "payload"));
    const char *encoding = view_read_text(v, "payload_encoding", "string");
    if (strcmp(encoding, "string") == 0)
        return;
    if (strcmp(encoding, "base64") != 0)
        view_fail(v, EXIT_USAGE, "'payload_encoding' must be string or base64");
    else if (decode_payload(p->body, &p->decoded) != ST_OK)
        view_fail(v, EXIT_USAGE, "'payload' is not valid base64");
    p->body = slice_of(p->decoded.data, p->decoded.size);
}

static void
read_publication(struct view *v, struct publication *p)
{
    if (!slice_equal_text(v->args[0], DEFAULT_EXCHANGE))
        p->block.exchange = v->args[0];
    p->block.routing_key = slice_from_text(read_required(v, "routing_key"));
    if (p->block.routing_key.size > AMQP091_SHORT_BYTES)
        view_fail(v, EXIT_USAGE, "'routing_key' must have at most %d bytes", AMQP091_SHORT_BYTES);
    read_payload(v, p);
    read_properties(v, p);
    const struct slice user_id = p->properties.values[AMQP091_PROPERTY_USER_ID];
    const struct access_key *key = v->command->caller;
    if (key == NULL)
        view_fail(v, EXIT_DENIED, "publishing requires an access key");
    else if (user_id.data != NULL && !slice_equal(user_id, slice_of(key->id, key->id_size)))
        view_fail(v, EXIT_USAGE, "'user_id' must be the id of the access key");
}

/* --- The request --- */

/* Returns true if the host of the path has a queue or, with is_topic, an exchange. */
static bool
host_has_object(const struct view *v, bool is_topic)
{
    char buffer[STORED_NAME_BYTES + 1];
    const struct slice prefix = virtual_host_join(v->host, slice_from_text(""), is_topic, buffer);
    const struct queue *first = state_queue_from(v->state, prefix, false);
    return first != NULL && slice_begins_with(slice_from_text(first->name), buffer);
}

/* Fails the view and returns false if the host does not exist. The broker would only find the message
 * unroutable, because every host has the standard exchanges. The search of view_search_host() visits
 * every object, which is too slow for each message. */
static bool
find_host(struct view *v)
{
    return v->host.size == 0 || host_has_object(v, false) || host_has_object(v, true) ||
           policy_find(v->state, POLICY_OF_HOST, v->host, slice_from_text("")) != NULL ||
           policy_next_of(v->state, v->host, NULL) != NULL ||
           view_fail(v, EXIT_NOT_FOUND, "the vhost has not been created, and has no objects");
}

/* Fails the view and returns false if the caller may not publish to the target. */
static bool
find_target(struct view *v, const struct amqp091_block *block, struct transaction_target *ret)
{
    char buffer[STORED_NAME_BYTES + 1];
    const bool is_exchange = block->exchange.size > 0;
    const struct slice stored =
        is_exchange ? virtual_host_store_name(v->host, block->exchange, true, buffer)
                    : virtual_host_store_target(v->host, block->routing_key, buffer);
    *ret = (struct transaction_target){
        .name_size = (uint16_t)stored.size,
        .is_optional = !is_exchange || view_is_standard(block->exchange),
    };
    memcpy(ret->name, stored.data, stored.size);
    return access_check(v->command->caller, stored, ACCESS_PUBLISH, &ret->verdict) ||
           view_fail(v, EXIT_DENIED, "the request requires the publish permission on the %s",
                     is_exchange ? "exchange" : "queue");
}

/* Returns false if it has failed the view. Otherwise the caller owns ret->body. */
static bool
build_message(struct view *v, struct publication *p, struct publish_fields *ret)
{
    amqp091_properties_put(&p->encoded, &p->properties, slice_of(NULL, 0));
    p->block.properties = slice_of(p->encoded.data, p->encoded.size);
    enum status st = amqp091_message_publish(&p->block, &p->properties, p->body, ret);
    if (st == ST_INVALID)
        return view_fail(v, EXIT_USAGE, "'expiration' must be a number of milliseconds");
    if (st != ST_OK)
        return view_fail(v, EXIT_NO_LEADER, "%s", failure_text(FAILURE_NO_MEMORY));
    if (amqp091_message_delay(p->properties.values[AMQP091_PROPERTY_HEADERS], node_wall_ms(), ret))
        return true;
    blob_put(ret->body);
    return view_fail(v, EXIT_USAGE, AMQP091_DELAY_RULE);
}

static void
replied_cb(struct command *command, const struct request *r)
{
    const struct transaction_send *send = &r->transaction->sends[0];
    const unsigned code = r->reply.code != 0 ? r->reply.code : send->code;
    if (code != 0) {
        command_fail_code(command, code);
        return;
    }
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "body",
                    send->result == SEND_STORED ? "{\"routed\":true}" : "{\"routed\":false}");
    json_object_end(&w);
    command_done(command);
}

/* Takes ownership of message->body. */
static void
submit(struct view *v, const struct transaction_target *target, struct publish_fields *message)
{
    struct transaction *t = transaction_new();
    struct request *r = NULL;
    if (t == NULL) {
        blob_put(message->body);
    } else if (transaction_add_send(t, target, message) != 0) {
        transaction_free(t);
    } else {
        t->credential = v->command->grant.credential;
        t->is_plain_publish = t->has_send_results = t->reports_unroutable = true;
        t->sends[0].is_returned = true;
        r = transaction_request_new(t, 0, slice_of(NULL, 0));
    }
    v->is_detached = r != NULL;
    if (r != NULL)
        command_commit_transaction(v->command, r, replied_cb);
    else
        view_fail(v, EXIT_NO_LEADER, "%s", failure_text(FAILURE_NO_MEMORY));
}

void
view_publish(struct view *v)
{
    struct publication p = {};
    struct transaction_target target;
    struct publish_fields message = {0};
    read_publication(v, &p);
    if (v->exit == EXIT_DONE && find_target(v, &p.block, &target) && find_host(v) &&
        build_message(v, &p, &message))
        submit(v, &target, &message);
    bytes_fini(&p.headers);
    bytes_fini(&p.encoded);
    bytes_fini(&p.decoded);
}
