/* Routes the messages of an anonymous relay link, which is a producer whose target has no address
 * (OASIS, "Using the AMQP Anonymous Terminus for Message Routing").
 *
 * The link does not log in at the broker. Each message is a request that names its queue or topic,
 * and its permission is checked here and again by the leader. A change of the access key therefore
 * applies to the next message, and does not detach the link.
 *
 * A message for an exchange travels in the same way on any link, because only such a request reports
 * that a message is unroutable, and lets the other queues have it if one is full. */
#include "protocol/amqp/transaction.h"

#include <string.h>

#define TO_FIELD 2 /* The field's index in the properties section. */

/* The values of the annotation x-opt-jms-dest in the AMQP JMS mapping. */
enum jms_destination {
    JMS_QUEUE,
    JMS_TOPIC,
    JMS_TEMPORARY_QUEUE,
    JMS_TEMPORARY_TOPIC,
    JMS_UNSPECIFIED
};

/* Returns the kind of node that a plain name in the message's `to` field refers to. Without a valid
 * annotation, the capability "topic" on the link's target selects a topic. */
static enum jms_destination
destination_of(const struct amqp_link *link, const struct amqp_value *annotations)
{
    struct amqp_value value = amqp_find(annotations, "x-opt-jms-dest");
    if ((value.type == AMQP_SIGNED || value.type == AMQP_UNSIGNED) &&
        value.number < JMS_UNSPECIFIED)
        return (enum jms_destination)value.number;
    return link->is_topic ? JMS_TOPIC : JMS_UNSPECIFIED;
}

struct transaction_target
amqp_target_of(const struct amqp_address *address)
{
    struct transaction_target target = {.name_size = address->name_size,
                                        .is_optional = amqp_address_is_standard_exchange(address),
                                        .options = address->options};
    memcpy(target.name, address->name, address->name_size);
    return target;
}

struct amqp_error
amqp_relay_resolve(const struct amqp *a,
                   const struct amqp_link *link,
                   const struct amqp_sections *sections,
                   struct amqp_address *ret_address,
                   struct transaction_target *ret_target)
{
    struct amqp_fields f = amqp_fields_of(&sections->properties);
    amqp_skip(&f, TO_FIELD);
    struct amqp_value to = amqp_next(&f);
    if (to.type != AMQP_STRING && to.type != AMQP_SYMBOL)
        return AMQP_ERROR_OF("not-found", "The link's target has no address, so each message must "
                                          "have an address in its property 'to'.");
    enum jms_destination kind = destination_of(link, &sections->annotations);
    struct amqp_error error =
        amqp_address_parse(to.data, slice_from_text(a->host),
                           kind == JMS_TOPIC || kind == JMS_TEMPORARY_TOPIC, ret_address);
    if (error.condition != NULL)
        return error;
    struct slice name = amqp_address_name(ret_address);
    *ret_target = amqp_target_of(ret_address);
    ret_target->may_create = a->context->options.may_create && !ret_address->must_exist;
    ret_target->may_share_topic_name =
        kind == JMS_QUEUE && (ret_address->options & LINK_JMS_TOPICS);
    if (!amqp_user_may(&a->user, name, ACCESS_PUBLISH, &ret_target->verdict))
        return AMQP_ERROR_OF("unauthorized-access",
                             "The access key may not publish to the address in the "
                             "message's property 'to'.");
    return AMQP_NO_ERROR;
}

void
amqp_relay_publish(struct amqp *a,
                   struct amqp_link *link,
                   const struct transaction_target *target,
                   const struct publish_fields *publish)
{
    struct transaction *parts = transaction_new();
    if (parts == NULL)
        blob_put(publish->body);
    /* A single message cannot exceed the limits of a transaction, so
     * transaction_add_send() can fail here only for lack of memory. */
    if (parts == NULL || transaction_add_send(parts, target, publish) != 0) {
        transaction_free(parts);
        a->stream->ending = ENDING_NO_MEMORY;
        return;
    }
    parts->is_plain_publish = true;
    parts->has_send_results = attributes_have_exchange(publish->fields.attributes_kind);
    parts->reports_unroutable = parts->has_send_results && !link->transfer.is_settled;
    parts->sends[0].is_returned = parts->reports_unroutable;
    a->stream->unconfirmed += link->transfer.is_settled;
    amqp_transaction_submit(a, link, parts);
}
