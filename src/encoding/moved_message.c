/* One table of offsets gives the order of the slices for both directions. */
#include "encoding/moved_message.h"

#define AT(member) offsetof(struct moved_message, member)

static const size_t SLICES[] = {
    AT(body),  AT(exchange), AT(routing_key), AT(properties),   AT(attributes),  AT(group),
    AT(dedup), AT(trace),    AT(sender),      AT(publisher_id), AT(dead_source),
};

void
moved_message_put(struct bytes *out, const struct moved_message *m)
{
    bytes_put_u8(out, (uint8_t)m->kind);
    bytes_put_u8(out, m->attribute_count);
    for (size_t i = 0; i < sizeof SLICES / sizeof *SLICES; i++)
        bytes_put_block(out, *(const struct slice *)(const void *)((const char *)m + SLICES[i]));
}

bool
moved_message_read(struct reader *r, struct moved_message *ret)
{
    ret->kind = read_u8(r);
    ret->attribute_count = read_u8(r);
    for (size_t i = 0; i < sizeof SLICES / sizeof *SLICES; i++)
        *(struct slice *)(void *)((char *)ret + SLICES[i]) = read_block(r, UINT32_MAX);
    return !r->bad && (ret->kind == MOVED_AMQP || ret->kind == MOVED_SQS);
}
