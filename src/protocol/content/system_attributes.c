/* Facts: their names at each door, and which of them a message has. */
#include "protocol/content/system_attributes.h"

#include <assert.h>

/* clang-format off */
static const struct fact_info table[FACT_COUNT] = {
    [FACT_SEQUENCE] = {FACT_IS_NUMBER, "sequence_number", "SequenceNumber", "x-opt-sequence-number"},
    [FACT_KIND] = {FACT_IS_TEXT, "kind", "Kind", "x-opt-kind"},
    [FACT_PATH] = {FACT_IS_TEXT, "topic", "Topic", "x-opt-topic"},
    [FACT_ACCEPTED] = {FACT_IS_TIME, "accepted_at", NULL, "x-opt-enqueued-time"},
    [FACT_REPLAYED] = {FACT_IS_TRUE, "replayed", "Replayed", "x-opt-replayed"},
    [FACT_DEAD_DELIVERIES] = {FACT_IS_NUMBER, "dead_deliveries", "DeadLetterDeliveries", "x-opt-dead-deliveries"},
    [FACT_DEAD_REASON] = {FACT_IS_TEXT, "dead_reason", "DeadLetterReason", "x-opt-dead-reason"},
    [FACT_DEAD_TIME] = {FACT_IS_TIME, "dead_at", "DeadLetterTimestamp", "x-opt-dead-time"},
};
/* clang-format on */

const struct fact_info *
fact_info(enum fact_id id)
{
    assert(id < FACT_COUNT);
    return &table[id];
}

size_t
facts_of(const struct blob *message,
         const struct message_fields *fields,
         const struct death *death,
         struct fact ret_facts[FACT_COUNT])
{
    if (fields->envelope_size == 0)
        return 0;
    struct envelope envelope = envelope_of(message, fields);
    struct fact *next = ret_facts;
    *next++ = (struct fact){FACT_SEQUENCE, .number = envelope.sequence};
    if (envelope.labels.kind.size > 0)
        *next++ = (struct fact){FACT_KIND, .text = envelope.labels.kind};
    if (envelope.labels.path.size > 0)
        *next++ = (struct fact){FACT_PATH, .text = envelope.labels.path};
    *next++ = (struct fact){FACT_ACCEPTED, .number = fields->received_ms};
    if (fields->is_replayed != 0)
        *next++ = (struct fact){FACT_REPLAYED, .text = slice_from_text("true")};
    if (death->reason != NULL) {
        *next++ = (struct fact){FACT_DEAD_DELIVERIES, .number = death->deliveries};
        *next++ =
            (struct fact){FACT_DEAD_REASON, .text = slice_from_text(death->reason)};
        *next++ = (struct fact){FACT_DEAD_TIME, .number = death->at_ms};
    }
    return (size_t)(next - ret_facts);
}
