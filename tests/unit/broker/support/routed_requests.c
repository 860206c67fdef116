/* Implements the helpers of routed_requests.h. */
#include "tests/unit/broker/support/routed_requests.h"

#include "encoding/amqp091_block.h"
#include "queue/forward_fields.h"

#include <assert.h>

static struct slice
text(const char *value)
{
    return slice_from_text(value == NULL ? "" : value);
}

struct api_request *
routed_queue(const char *name, const char *exchange, const char *key)
{
    struct api_request *r = declaration_new(API_DECLARE, 0, text(""), text(name), false);
    r->flags |= API_MAY_CREATE;
    declaration_set(r, SETTING_RETENTION_SECS, 0);
    declaration_set(r, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    const struct slice values[] = {text(exchange), text(key)};
    declaration_put(r, METADATA_FORWARD_EXCHANGE, exchange != NULL ? &values[0] : NULL);
    declaration_put(r, METADATA_FORWARD_KEY, key != NULL ? &values[1] : NULL);
    return r;
}

struct api_request *
routed_exchange(const char *name, const char *type, const char *alternate)
{
    struct api_request *r = declaration_new(API_DECLARE, 0, text(""), text(name), true);
    struct exchange_declaration d = {.host = text(""), .type = text(type)};
    if (alternate != NULL)
        d.alternate = (struct argument){ARGUMENT_TEXT, .text = text(alternate)};
    r->flags |= API_MAY_CREATE;
    struct argument_error error = declaration_put_exchange(r, &d);
    assert(error.name == NULL);
    return r;
}

struct binding_spec
routed_binding(const char *source, const char *destination, const char *key)
{
    return (struct binding_spec){text(""),  text(source), text(destination), destination[0] == 'x',
                                 text(key), text("")};
}

struct transaction *
routed_publish(const char *exchange, const char *key, struct slice body, struct slice headers)
{
    char buffer[STORED_NAME_BYTES + 1];
    bool is_topic = exchange[0] != '\0';
    struct slice name =
        virtual_host_store_name(text(""), text(is_topic ? exchange : key), is_topic, buffer);
    struct transaction_target target = {.name_size = (uint16_t)name.size, .is_optional = true};
    struct publish_fields publish = {.fields = message_fields_default()};
    struct transaction *t = transaction_new();
    struct bytes block = {0};
    memcpy(target.name, name.data, name.size);
    amqp091_block_put(&block, &(struct amqp091_block){text(exchange), .routing_key = text(key)});
    amqp091_properties_put(&block, &(struct amqp091_properties){0}, headers);
    publish.fields.type = BODY_RAW_TEXT;
    publish.fields.durability = 2;
    publish.fields.attributes_kind = ATTRIBUTES_AMQP091;
    t->credential.key = KEY_ANONYMOUS;
    t->is_plain_publish = t->has_send_results = true;
    struct publish_parts parts = {.body = body, .attributes = slice_of(block.data, block.size)};
    bool is_added =
        publish_set_parts(&publish, &parts) && transaction_add_send(t, &target, &publish) == 0;
    assert(is_added);
    bytes_fini(&block);
    return t;
}
