/* Visits the same header values as content.c, without formatting them. A cost for each byte of the
 * headers would not do, because a byte of a number takes much longer than a byte of a string. */
#include "protocol/content/cost.h"

#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"
#include "protocol/content/content.h"

#define VALUE_BYTES 96  /* Formatting an integer takes about 150 ns. */
#define FLOAT_BYTES 512 /* Formatting a floating-point number takes up to 750 ns. */

static uint64_t
value_bytes(struct amqp_value v)
{
    return v.type == AMQP_FLOAT ? FLOAT_BYTES : VALUE_BYTES;
}

static uint64_t
amqp_bytes(struct slice message)
{
    struct amqp_sections sections;
    uint64_t sum = 0;
    if (!amqp_sections_read(message, &sections))
        return 0;
    struct amqp_fields f = amqp_fields_of(&sections.application_properties);
    for (size_t i = 0; i < CONTENT_ATTRIBUTES && f.left >= 2; i++) {
        amqp_skip(&f, 1);
        sum += value_bytes(amqp_next(&f));
    }
    return sum;
}

/* Returns the cost of the values in an AMQP 0-9-1 table or array, at every level. */
static uint64_t
nested_bytes(struct slice rest, bool is_table, unsigned depth)
{
    struct amqp091_field f;
    uint64_t sum = 0;
    while (is_table ? amqp091_table_next(&rest, &f) : amqp091_array_next(&rest, &f)) {
        const struct amqp_value v = amqp091_as_value(&f);
        sum += value_bytes(v);
        if (v.type == AMQP_OTHER && depth < AMQP091_TABLE_DEPTH)
            sum += nested_bytes(f.data, f.type == AMQP091_TABLE, depth + 1);
    }
    return sum;
}

uint64_t
content_cost_bytes(const struct blob *message,
                   const struct message_fields *fields,
                   enum attributes_kind own)
{
    if (fields->type == BODY_AMQP)
        return message->size + amqp_bytes(slice_of(message->data, fields->body_size));
    if (fields->attributes_kind != ATTRIBUTES_AMQP091 ||
        (own == ATTRIBUTES_AMQP091 && fields->form != FORM_SNS))
        return message->size;
    return message->size +
           nested_bytes(amqp091_block_headers(content_amqp091_block(message, fields)), true, 1);
}
