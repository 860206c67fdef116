/* Checks everything that the code for deliveries relies on, but not the rules by which a protocol only
 * rejects unusual input. The other broker has already accepted the message. */
#include "admin/commands/migrate_message.h"

#include "base/text/text.h"
#include "base/text/virtual_host.h"
#include "encoding/publisher_id.h"
#include "protocol/amqp091/message.h"
#include "protocol/content/forwarding.h"
#include "protocol/http/xml.h"
#include "protocol/sqs/attributes.h"

#include <stdlib.h>

/* Makes the newest table of x-death the origin of the message. The trail stays empty, as after an
 * operator's move, so that the old broker's history is never mistaken for a cycle. */
static void
set_origin(struct slice host,
           struct slice headers,
           struct amqp091_block *block,
           char name[STORED_NAME_BYTES + 1])
{
    struct amqp091_field deaths, newest, queue, reason;
    if (!amqp091_table_find(headers, slice_from_text("x-death"), &deaths) ||
        deaths.type != AMQP091_ARRAY || !amqp091_array_next(&deaths.data, &newest) ||
        newest.type != AMQP091_TABLE ||
        !amqp091_table_find(newest.data, slice_from_text("queue"), &queue) ||
        !amqp091_table_find(newest.data, slice_from_text("reason"), &reason) ||
        queue.data.size == 0 || queue.data.size > ORIGINAL_NAME_BYTES)
        return;
    block->is_forwarded = true;
    block->origin = virtual_host_store_name(host, queue.data, false, name);
    block->reason = forwarding_parse_reason(reason.data);
}

/* Returns the further routing keys of the header CC, which are stored in `out`. */
static struct slice
copies_of(struct slice headers, struct bytes *out)
{
    struct amqp091_field header;
    bytes_clear(out);
    if (amqp091_table_find(headers, slice_from_text("CC"), &header) && header.type == AMQP091_ARRAY)
        amqp091_message_put_keys(out, header.data);
    return slice_of(out->data, out->size);
}

static enum status
convert_amqp(struct migrate_converter *c, const struct moved_message *m, struct publish_fields *ret)
{
    char origin[STORED_NAME_BYTES + 1];
    struct amqp091_properties p;
    struct amqp091_block block = {m->exchange, m->routing_key, .properties = m->properties};
    if (m->exchange.size > AMQP091_SHORT_BYTES || m->routing_key.size > AMQP091_SHORT_BYTES ||
        m->properties.size > FORWARDING_BLOCK_MAX_BYTES ||
        !amqp091_properties_read(m->properties, &p) ||
        !amqp091_table_is_valid(p.values[AMQP091_PROPERTY_HEADERS]))
        return ST_INVALID;
    set_origin(c->host, p.values[AMQP091_PROPERTY_HEADERS], &block, origin);
    block.cc = copies_of(p.values[AMQP091_PROPERTY_HEADERS], &c->scratch);
    return amqp091_message_publish(&block, &p, m->body, ret);
}

static int
compare_names(const void *a, const void *b)
{
    const struct sqs_block_attribute *x = a, *y = b;
    return slice_compare(x->name, y->name);
}

/* Appends the attributes in the order of their names, and adds what SQS counts of them to
 * *counted_bytes. Returns false if they are invalid. */
static bool
put_attributes(const struct moved_message *m, struct bytes *out, size_t *counted_bytes)
{
    struct sqs_block_attribute items[SQS_MESSAGE_ATTRIBUTES];
    struct slice rest = m->attributes;
    if (m->attribute_count > SQS_MESSAGE_ATTRIBUTES)
        return false;
    for (struct sqs_block_attribute *a = items; a < items + m->attribute_count; a++) {
        if (!sqs_block_next(&rest, a) || a->name.size == 0 || !xml_is_text(a->name) ||
            !xml_is_text(a->type) || !(a->is_binary || xml_is_text(a->value)))
            return false;
        *counted_bytes += a->name.size + a->type.size + a->value.size;
    }
    qsort(items, m->attribute_count, sizeof *items, compare_names);
    for (size_t i = 0; i < m->attribute_count; i++)
        bytes_put_slice(out, items[i].encoded);
    return rest.size == 0;
}

static bool
is_short_text(struct slice text, size_t max_bytes)
{
    return text.size <= max_bytes && xml_is_text(text);
}

static enum status
convert_sqs(struct migrate_converter *c, const struct moved_message *m, struct publish_fields *ret)
{
    uint8_t md5[MD5_BYTES];
    size_t counted_bytes = m->body.size;
    bytes_clear(&c->scratch);
    if (!xml_is_text(m->body) || !is_short_text(m->group, LIMIT_KEY_BYTES) ||
        !is_short_text(m->dedup, DEDUP_BYTES) || !is_short_text(m->trace, SQS_TRACE_BYTES) ||
        !is_short_text(m->sender, UINT8_MAX) ||
        !is_short_text(m->publisher_id, PUBLISHER_ID_BYTES) ||
        !put_attributes(m, &c->scratch, &counted_bytes))
        return ST_INVALID;
    if (!c->has_hasher && !(c->has_hasher = hasher_init(&c->hasher))) {
        hasher_fini(&c->hasher);
        return ST_NOMEM;
    }
    hash_md5(&c->hasher, m->body, md5);
    bytes_clear(&c->block);
    sqs_block_put(&(struct sqs_block){.body_md5 = md5,
                                      .sender = m->sender,
                                      .dedup = m->dedup,
                                      .trace = m->trace,
                                      .publisher_id = m->publisher_id,
                                      .count = m->attribute_count,
                                      .attributes = slice_of(c->scratch.data, c->scratch.size)},
                  &c->block);
    bytes_clear(&c->scratch);
    json_escape(&c->scratch, m->body);
    ret->fields = message_fields_default();
    ret->fields.attributes_kind = ATTRIBUTES_SQS;
    ret->counted_bytes = (uint32_t)counted_bytes;
    const struct publish_parts parts = {.body = slice_of(c->scratch.data, c->scratch.size),
                                        .key = m->group,
                                        .attributes = slice_of(c->block.data, c->block.size)};
    return publish_set_parts(ret, &parts) ? ST_OK : ST_NOMEM;
}

enum status
migrate_convert(struct migrate_converter *c,
                const struct moved_message *m,
                struct publish_fields *ret)
{
    if (m->body.size > LIMIT_MESSAGE_BYTES)
        return ST_INVALID;
    return m->kind == MOVED_AMQP ? convert_amqp(c, m, ret) : convert_sqs(c, m, ret);
}

void
migrate_converter_fini(struct migrate_converter *c)
{
    if (c->has_hasher)
        hasher_fini(&c->hasher);
    bytes_fini(&c->scratch);
    bytes_fini(&c->block);
}
