/* Holds the table of address forms, and maps an address in a virtual host to a stored name. The
 * rest of the code tests a link's options and never the prefix of its address. */
#include "protocol/amqp/address.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "base/topic_name.h"
#include "queue/topic/routing_fields.h"

#include <string.h>

enum node_kind {
    NODE_QUEUE,
    NODE_TOPIC,
    NODE_CHOSEN_BY_CLIENT,
    /* These two have the percent-encoded names of AMQP 0-9-1 (base/text/virtual_host.h). */
    NODE_ENCODED_QUEUE,
    NODE_EXCHANGE,
};

/* The first form whose prefix matches applies. The last form matches every address. */
static const struct address_form {
    const char *prefix;
    enum node_kind kind;
    uint16_t options;
} forms[] = {
    {"queues/", NODE_QUEUE, 0},
    {"topics/", NODE_TOPIC, 0},
    {"/queues/", NODE_ENCODED_QUEUE, LINK_OPTIONS_ALL}, /* RabbitMQ's clients send these two. */
    {"/exchanges/", NODE_EXCHANGE, LINK_OPTIONS_ALL},
    {"queue://", NODE_QUEUE, LINK_OPTIONS_ALL}, /* ActiveMQ's clients send these two. */
    {"topic://", NODE_TOPIC, LINK_OPTIONS_ALL},
    {"", NODE_CHOSEN_BY_CLIENT, LINK_OPTIONS_ALL},
};

#define FORM_ERROR                                                                                 \
    AMQP_ERROR_OF("not-found", "The address must be NAME, /queues/NAME, /exchanges/NAME/KEY, "     \
                               "queue://NAME, topic://NAME, queues/NAME or topics/NAME.")
#define SEGMENT_ERROR                                                                              \
    AMQP_ERROR_OF("invalid-field",                                                                 \
                  "A name or routing key in the address must be at most 255 "                      \
                  "bytes of UTF-8, with %2F for a slash and %25 for a percent sign.")

static bool
contains(struct slice text, char c)
{
    return text.size > 0 && memchr(text.data, c, text.size) != NULL;
}

/* Returns false if the text has a slash or a bad escape, is too long, or is not UTF-8. */
static bool
decode_segment(struct slice text, struct amqp_segment *ret)
{
    ret->size = 0;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c == '/' || ret->size == sizeof ret->data)
            return false;
        if (c == '%') {
            int high = i + 2 < text.size ? ascii_hex_value(text.data[i + 1]) : -1;
            int low = high < 0 ? -1 : ascii_hex_value(text.data[i + 2]);
            if (low < 0)
                return false;
            c = (uint8_t)(high << 4 | low);
            i += 2;
        }
        ret->data[ret->size++] = c;
    }
    return utf8_is_valid(amqp_segment_slice(ret));
}

/* Stores a name that is valid in Holdfast. The broker checks its other characters. */
static struct amqp_error
put_name(struct slice name, struct slice host, struct amqp_address *address)
{
    if (contains(name, VIRTUAL_HOST_SEPARATOR) || contains(name, '\0') || name_is_topic(name))
        return amqp_error_of(FAILURE_NAME);
    size_t size = virtual_host_join(host, name, address->is_topic, address->name).size;
    if (size == 0 || (!address->is_topic && size > LIMIT_QUEUE_NAME_BYTES))
        return amqp_error_of(FAILURE_NAME);
    address->name_size = (uint16_t)size;
    return AMQP_NO_ERROR;
}

static struct amqp_error
parse_encoded_queue(struct slice text, struct slice host, struct amqp_address *address)
{
    struct amqp_segment segment;
    if (!decode_segment(text, &segment))
        return SEGMENT_ERROR;
    struct slice name = amqp_segment_slice(&segment);
    if (slice_begins_with(name, RESERVED_PREFIX))
        return put_name(name, host, address);
    struct slice stored = virtual_host_store_target(host, name, address->name);
    address->name_size = (uint16_t)stored.size;
    /* A link cannot record the original name that a hashed name stands for. */
    address->must_exist = !slice_equal(virtual_host_split(stored).name, name);
    return AMQP_NO_ERROR;
}

static struct amqp_error
parse_exchange(struct slice text, struct slice host, struct amqp_address *address)
{
    struct slice name = split_next(&text, '/');
    if (name.size == 0)
        return AMQP_ERROR_OF("not-found",
                             "The default exchange has no address. Send to /queues/NAME.");
    if (!decode_segment(name, &address->exchange) || !decode_segment(text, &address->key))
        return SEGMENT_ERROR;
    name =
        virtual_host_store_name(host, amqp_segment_slice(&address->exchange), true, address->name);
    address->name_size = (uint16_t)name.size;
    address->must_exist = true;
    return AMQP_NO_ERROR;
}

struct amqp_error
amqp_address_parse(struct slice text,
                   struct slice host,
                   bool wants_topic,
                   struct amqp_address *ret_address)
{
    const struct address_form *form = forms;
    while (form->prefix[0] != '\0' && !slice_begins_with(text, form->prefix))
        form++;
    size_t skipped = strlen(form->prefix);
    bool is_plain = form->kind == NODE_CHOSEN_BY_CLIENT;
    /* For a reserved name, the prefix shows whether it is a topic, so ignore what the
     * client has declared. */
    if (slice_begins_with(text, RESERVED_PREFIX))
        wants_topic = slice_begins_with(text, TEMPORARY_TOPIC_PREFIX);
    bool is_topic =
        is_plain ? wants_topic : form->kind == NODE_TOPIC || form->kind == NODE_EXCHANGE;
    *ret_address = (struct amqp_address){.options = form->options, .is_topic = is_topic};
    if (text.size == skipped || (is_plain && contains(text, '/')))
        return FORM_ERROR;
    struct slice rest = slice_after(text, skipped);
    if (form->kind == NODE_ENCODED_QUEUE)
        return parse_encoded_queue(rest, host, ret_address);
    if (form->kind == NODE_EXCHANGE)
        return parse_exchange(rest, host, ret_address);
    return put_name(rest, host, ret_address);
}

bool
amqp_address_is_standard_exchange(const struct amqp_address *address)
{
    return routing_standard_type(amqp_segment_slice(&address->exchange)) != ROUTING_NONE;
}
