/* Converts a dead letter, and records its death. */
#include "protocol/content/forwarding.h"

#include "protocol/content/cost.h"
#include "protocol/content/to_amqp091.h"

#include <assert.h>

/* The values of `reason` in x-death. */
static const char *const REASONS[DEAD_REASONS] = {
    [DEAD_NACK] = AMQP091_REJECTED,
    [DEAD_ATTEMPTS] = "delivery_limit",
    [DEAD_EXPIRED] = "expired",
    [DEAD_MAX_LENGTH] = "maxlen",
};

uint8_t
forwarding_parse_reason(struct slice text)
{
    for (uint8_t reason = DEAD_NACK; reason < DEAD_REASONS; reason++)
        if (REASONS[reason] != NULL && slice_equal_text(text, REASONS[reason]))
            return reason;
    return DEAD_NACK;
}

static struct slice
key_of(const struct forwarding *f)
{
    return slice_of(f->message->data + f->fields->body_size, f->fields->key_size);
}

static struct amqp091_block
block_of(const struct forwarding *f)
{
    if (f->fields->attributes_kind != ATTRIBUTES_AMQP091)
        return (struct amqp091_block){.routing_key = f->queue};
    struct amqp091_block block = amqp091_block_read(content_amqp091_block(f->message, f->fields));
    if (f->is_returned)
        amqp091_restore_address(&block);
    return block;
}

struct slice
forwarding_routing_key(const struct forwarding *f)
{
    return block_of(f).routing_key;
}

bool
forwarding_has_copies(const struct forwarding *f)
{
    const struct amqp091_block block = block_of(f);
    return !f->has_new_key && amqp091_block_has_copies(&block);
}

bool
forwarding_is_repeated(const struct forwarding *f)
{
    return block_of(f).is_forwarded;
}

static bool
is_on_trail(const struct amqp091_trail *trail, unsigned from, struct slice queue)
{
    for (unsigned i = from; i < trail->count; i++)
        if (slice_equal(trail->queues[i], queue))
            return true;
    return false;
}

bool
forwarding_has_left(const struct forwarding *f, struct slice queue)
{
    return is_on_trail(&f->trail, 0, queue);
}

/* Returns the fields that every successor takes from its original. */
static struct message_fields
inherited_fields(const struct message_fields *old)
{
    struct message_fields fields = message_fields_default();
    fields.durability = old->durability;
    if (old->rank_kind == RANK_ASCENDING)
        message_fields_set_rank(&fields, old->rank);
    else
        fields.priority = message_fields_published_priority(old);
    return fields;
}

/* Copies the message with a new address and further headers. */
static enum status
convert(const struct forwarding *f,
        const struct amqp091_block *address,
        struct slice headers,
        struct publish_fields *publish)
{
    struct message_fields *fields = &publish->fields;
    struct content content;
    struct amqp091_properties p;
    struct bytes old = {0};
    struct bytes block = {0};
    bool is_whole = content_to_amqp091(&content, f->id, f->message, f->fields, headers, &old);
    (void)amqp091_properties_read(slice_of(old.data, old.size), &p);
    p.values[AMQP091_PROPERTY_EXPIRATION] = (struct slice){0};
    amqp091_block_put(&block, address);
    amqp091_properties_put(&block, &p, (struct slice){0});
    is_whole &= block.size - address->cc.size - address->bcc.size <= FORWARDING_BLOCK_MAX_BYTES;
    *fields = inherited_fields(f->fields);
    fields->type = content.type == BODY_BINARY ? BODY_RAW_BINARY : BODY_RAW_TEXT;
    fields->attributes_kind = ATTRIBUTES_AMQP091;
    publish->uses_default_delay = true;
    publish->counted_bytes = (uint32_t)content.body.size;
    bool has_memory = publish_set_parts(
        publish, &(struct publish_parts){.body = content.body,
                                         .key = key_of(f),
                                         .attributes = slice_of(block.data, block.size)});
    content_fini(&content);
    bytes_fini(&old);
    bytes_fini(&block);
    return !is_whole ? ST_RANGE : has_memory ? ST_OK : ST_NOMEM;
}

uint64_t
forwarding_cost_bytes(const struct forwarding *f)
{
    return content_cost_bytes(f->message, f->fields, ATTRIBUTES_AMQP091);
}

enum status
forwarding_build(struct forwarding *f,
                 struct slice exchange,
                 struct slice key,
                 struct publish_fields *ret)
{
    assert(REASONS[f->reason] != NULL);
    const struct amqp091_death death = {f->queue, slice_from_text(REASONS[f->reason]),
                                        f->dead_ms / 1000};
    struct amqp091_block old = block_of(f);
    struct bytes headers = {0};
    enum status status = ST_RANGE;
    if (f->was_moved)
        old.trail_count = 0;
    /* An ordinary topic cannot leave out a queue, so a cycle through one ends here. */
    bool has_death = amqp091_put_death(&headers, &old, &death, &f->trail);
    if (has_death && is_on_trail(&f->trail, 1, f->queue)) {
        status = ST_CONFLICT;
    } else if (has_death) {
        struct amqp091_block address = {exchange,
                                        key,
                                        .is_forwarded = true,
                                        .trail_count = (uint8_t)f->trail.count,
                                        .origin = f->origin,
                                        .reason = (uint8_t)f->reason};
        /* A conversion loses some ids, and adds a message id that the publisher does not know. */
        if (f->fields->attributes_kind != ATTRIBUTES_AMQP091 || f->fields->type == BODY_AMQP ||
            old.publisher_id.size > 0)
            address.publisher_id = f->publisher_id;
        if (!f->has_new_key) {
            address.cc = old.cc;
            address.bcc = old.bcc;
        }
        status = convert(f, &address, slice_of(headers.data, headers.size), ret);
    }
    f->history_bytes = headers.size;
    bytes_fini(&headers);
    return status;
}

/* Appends a block whose x-delay is negative. A message that has waited is not in a hot cycle, so it
 * also loses its trail. Returns false if the properties have become too large. */
static bool
put_released_block(struct bytes *out, struct slice stored, uint32_t delay_ms)
{
    const struct amqp091_properties p = amqp091_block_properties(stored);
    struct amqp091_block address = amqp091_block_read(stored);
    struct bytes header = {0};
    address.properties = (struct slice){0};
    address.trail_count = 0;
    amqp091_put_integer(&header, "x-delay", -(int64_t)delay_ms);
    amqp091_block_put(out, &address);
    amqp091_properties_put(out, &p, slice_of(header.data, header.size));
    bytes_fini(&header);
    return out->size - address.cc.size - address.bcc.size <= FORWARDING_BLOCK_MAX_BYTES;
}

enum status
forwarding_release(const struct forwarding *f, uint32_t delay_ms, struct publish_fields *ret)
{
    const struct message_fields *old = f->fields;
    struct publish_parts parts = {
        .body = slice_of(f->message->data, old->body_size),
        .key = key_of(f),
        .attributes = slice_of(slice_end(key_of(f)), old->attributes_size),
        .labels = envelope_of(f->message, old).labels,
    };
    struct bytes block = {0};
    if (old->attributes_kind == ATTRIBUTES_AMQP091 && delay_ms > 0 &&
        put_released_block(&block, parts.attributes, delay_ms))
        parts.attributes = slice_of(block.data, block.size);
    ret->fields = inherited_fields(old);
    ret->fields.type = old->type;
    ret->fields.attributes_kind = old->attributes_kind;
    ret->fields.ttl_kind = old->ttl_kind;
    ret->fields.ttl_ms = old->ttl_ms;
    ret->counted_bytes = old->body_size;
    ret->is_released = true;
    bool has_memory = publish_set_parts(ret, &parts);
    bytes_fini(&block);
    return has_memory ? ST_OK : ST_NOMEM;
}
