/* Holds the table of address forms. The rest of the code tests a link's options and never
 * the form of its address. */
#include "protocol/amqp/address.h"

#include "base/topic_name.h"

#include <string.h>

enum node_kind { NODE_QUEUE, NODE_TOPIC, NODE_CHOSEN_BY_CLIENT };

/* The first form whose prefix matches applies. The last form matches every address. */
static const struct address_form {
    const char *prefix;
    enum node_kind kind;
    uint16_t options;
} forms[] = {
    {"queues/", NODE_QUEUE, 0},
    {"topics/", NODE_TOPIC, 0},
    {"/queues/", NODE_QUEUE, LINK_OPTIONS_ALL}, /* RabbitMQ's clients send this form. */
    {"queue://", NODE_QUEUE, LINK_OPTIONS_ALL}, /* ActiveMQ's clients send these two. */
    {"topic://", NODE_TOPIC, LINK_OPTIONS_ALL},
    {"", NODE_CHOSEN_BY_CLIENT, LINK_OPTIONS_ALL},
};

static bool
contains(struct slice text, char c)
{
    return memchr(text.data, c, text.size) != NULL;
}

struct amqp_error
amqp_address_parse(struct slice text, bool wants_topic, struct amqp_address *ret_address)
{
    const struct address_form *form = forms;
    while (form->prefix[0] != '\0' && !slice_begins_with(text, form->prefix))
        form++;
    size_t skipped = strlen(form->prefix);
    bool is_plain = form->kind == NODE_CHOSEN_BY_CLIENT;
    /* For a reserved name, the prefix shows whether it is a topic, so ignore what the
     * client has declared. */
    if (name_is_reserved(text))
        wants_topic = slice_begins_with(text, TEMPORARY_TOPIC_PREFIX);
    bool is_topic = is_plain ? wants_topic : form->kind == NODE_TOPIC;
    *ret_address = (struct amqp_address){.options = form->options, .is_topic = is_topic};
    if (text.size == skipped || (is_plain && contains(text, '/')))
        return AMQP_ERROR_OF("not-found",
                             "The address must be NAME, /queues/NAME, "
                             "queue://NAME, topic://NAME, queues/NAME or topics/NAME.");
    struct slice name = slice_after(text, skipped);
    if (name.size > (is_topic ? TOPIC_NAME_BYTES : LIMIT_QUEUE_NAME_BYTES) ||
        contains(name, '\0') || name_is_topic(name))
        return amqp_error_of(FAILURE_NAME);
    size_t prefix_size = is_topic ? TOPIC_NAME_PREFIX_BYTES : 0;
    memcpy(ret_address->name, TOPIC_NAME_PREFIX, prefix_size);
    memcpy(ret_address->name + prefix_size, name.data, name.size);
    ret_address->name_size = (uint16_t)(prefix_size + name.size);
    return AMQP_NO_ERROR;
}
