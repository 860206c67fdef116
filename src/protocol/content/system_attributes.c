/* Lists the name of each system attribute in each protocol, and selects the attributes
 * of a message. */
#include "protocol/content/system_attributes.h"

#include "base/text/text.h"
#include "encoding/amqp091_block.h"
#include "protocol/content/content.h"

#include <assert.h>

/* clang-format off */
static const struct system_attribute_info table[SYSTEM_ATTRIBUTE_COUNT] = {
    [SYSTEM_ATTRIBUTE_SEQUENCE] = {SYSTEM_ATTRIBUTE_IS_NUMBER, "sequence_number", "SequenceNumber", "x-opt-sequence-number"},
    [SYSTEM_ATTRIBUTE_KIND] = {SYSTEM_ATTRIBUTE_IS_TEXT, "kind", "Kind", "x-opt-kind"},
    [SYSTEM_ATTRIBUTE_PATH] = {SYSTEM_ATTRIBUTE_IS_TEXT, "topic", "Topic", "x-opt-topic"},
    [SYSTEM_ATTRIBUTE_ACCEPTED] = {SYSTEM_ATTRIBUTE_IS_TIME, "accepted_at", NULL, "x-opt-enqueued-time"},
    [SYSTEM_ATTRIBUTE_REPLAYED] = {SYSTEM_ATTRIBUTE_IS_TRUE, "replayed", "Replayed", "x-opt-replayed"},
    [SYSTEM_ATTRIBUTE_DEAD_DELIVERIES] = {SYSTEM_ATTRIBUTE_IS_NUMBER, "dead_deliveries", "DeadLetterDeliveries", "x-opt-dead-deliveries"},
    [SYSTEM_ATTRIBUTE_DEAD_REASON] = {SYSTEM_ATTRIBUTE_IS_TEXT, "dead_reason", "DeadLetterReason", "x-opt-dead-reason"},
    [SYSTEM_ATTRIBUTE_DEAD_TIME] = {SYSTEM_ATTRIBUTE_IS_TIME, "dead_at", "DeadLetterTimestamp", "x-opt-dead-time"},
};
/* clang-format on */

const struct system_attribute_info *
system_attribute_info(enum system_attribute_id id)
{
    assert(id < SYSTEM_ATTRIBUTE_COUNT);
    return &table[id];
}

size_t
system_attributes_of(const struct blob *message,
                     const struct message_fields *fields,
                     const struct dead_letter_info *dead_letter,
                     struct system_attribute ret_system_attributes[SYSTEM_ATTRIBUTE_COUNT])
{
    if (fields->envelope_size == 0)
        return 0;
    struct envelope envelope = envelope_of(message, fields);
    struct system_attribute *next = ret_system_attributes;
    *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_SEQUENCE, .number = envelope.sequence};
    if (envelope.labels.kind.size > 0)
        *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_KIND, .text = envelope.labels.kind};
    if (envelope.labels.subject.size > 0)
        *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_PATH, .text = envelope.labels.subject};
    *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_ACCEPTED, .number = fields->received_ms};
    if (fields->is_replayed != 0)
        *next++ =
            (struct system_attribute){SYSTEM_ATTRIBUTE_REPLAYED, .text = slice_from_text("true")};
    if (dead_letter->reason != NULL) {
        *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_DEAD_DELIVERIES,
                                            .number = dead_letter->deliveries};
        *next++ = (struct system_attribute){SYSTEM_ATTRIBUTE_DEAD_REASON,
                                            .text = slice_from_text(dead_letter->reason)};
        *next++ =
            (struct system_attribute){SYSTEM_ATTRIBUTE_DEAD_TIME, .number = dead_letter->at_ms};
    }
    return (size_t)(next - ret_system_attributes);
}

struct slice
system_routing_key(const struct blob *message, const struct message_fields *fields)
{
    if (fields->attributes_kind != ATTRIBUTES_AMQP091 ||
        envelope_of(message, fields).labels.subject.size > 0)
        return slice_of(NULL, 0);
    const struct slice key = amqp091_block_read(content_amqp091_block(message, fields)).routing_key;
    return utf8_is_valid(key) ? key : slice_of(NULL, 0);
}
