/* Maintains x-death as RabbitMQ does: a repeated death changes only the count and the order. */
#include "encoding/amqp091_death.h"

static struct slice
member(struct slice table, const char *name)
{
    struct amqp091_field field;
    (void)amqp091_table_find(table, slice_from_text(name), &field);
    return field.data;
}

/* Returns the tables of x-death, or nothing if the broker has not written them. */
static struct slice
deaths_of(const struct amqp091_block *message, struct amqp091_properties *ret_properties)
{
    if (!amqp091_properties_read(message->properties, ret_properties) || !message->is_forwarded)
        return (struct slice){0};
    return member(ret_properties->values[AMQP091_PROPERTY_HEADERS], "x-death");
}

static bool
is_repeated(struct slice table, const struct amqp091_death *death)
{
    return slice_equal(member(table, "queue"), death->queue) &&
           slice_equal(member(table, "reason"), death->reason);
}

/* Appends the entries of the table that `death` repeats. Returns false if there is none. */
static bool
put_repetition(struct bytes *out, struct slice deaths, const struct amqp091_death *death)
{
    struct amqp091_field table;
    struct amqp091_field field;
    do {
        if (!amqp091_array_next(&deaths, &table))
            return false;
    } while (!is_repeated(table.data, death));
    while (amqp091_table_next(&table.data, &field))
        if (slice_equal_text(field.name, "count") && field.number < INT64_MAX)
            amqp091_put_integer(out, "count", field.number + 1);
        else
            bytes_put_slice(out, field.encoded);
    return true;
}

static void
put_first(struct bytes *out,
          const struct amqp091_block *message,
          struct slice expiration,
          const struct amqp091_death *death)
{
    amqp091_put_integer(out, "count", 1);
    amqp091_put_string(out, "reason", death->reason);
    amqp091_put_string(out, "queue", death->queue);
    amqp091_put_timestamp(out, "time", death->unix_secs);
    amqp091_put_string(out, "exchange", message->exchange);
    size_t keys = amqp091_begin_array(out, "routing-keys");
    struct amqp091_block visible = {.routing_key = message->routing_key, .cc = message->cc};
    do
        amqp091_put_string(out, NULL, visible.routing_key);
    while (amqp091_block_next_key(&visible));
    amqp091_end_nested(out, keys);
    if (expiration.size > 0)
        amqp091_put_string(out, "original-expiration", expiration);
}

static bool
read_trail(struct slice deaths,
           unsigned old_count,
           const struct amqp091_death *death,
           struct amqp091_trail *ret)
{
    struct amqp091_field table;
    ret->count = 0;
    if (slice_equal_text(death->reason, AMQP091_REJECTED))
        return true;
    if (old_count >= AMQP091_DEATHS)
        return false;
    ret->queues[ret->count++] = death->queue;
    while (ret->count <= old_count && amqp091_array_next(&deaths, &table))
        ret->queues[ret->count++] = member(table.data, "queue");
    return true;
}

bool
amqp091_put_death(struct bytes *out,
                  const struct amqp091_block *message,
                  const struct amqp091_death *death,
                  struct amqp091_trail *ret_trail)
{
    struct amqp091_properties p;
    struct amqp091_field old;
    struct slice deaths = deaths_of(message, &p);
    if (!read_trail(deaths, message->trail_count, death, ret_trail))
        return false;
    size_t array = amqp091_begin_array(out, "x-death");
    size_t table = amqp091_begin_table(out, NULL);
    if (!put_repetition(out, deaths, death))
        put_first(out, message, p.values[AMQP091_PROPERTY_EXPIRATION], death);
    amqp091_end_nested(out, table);
    for (unsigned count = 1; count < AMQP091_DEATHS && amqp091_array_next(&deaths, &old);) {
        if (is_repeated(old.data, death))
            continue;
        bytes_put_slice(out, old.encoded);
        count++;
    }
    amqp091_end_nested(out, array);
    if (!message->is_forwarded) {
        amqp091_put_string(out, "x-first-death-exchange", message->exchange);
        amqp091_put_string(out, "x-first-death-queue", death->queue);
        amqp091_put_string(out, "x-first-death-reason", death->reason);
    }
    amqp091_put_string(out, "x-last-death-exchange", message->exchange);
    amqp091_put_string(out, "x-last-death-queue", death->queue);
    amqp091_put_string(out, "x-last-death-reason", death->reason);
    return true;
}

void
amqp091_restore_address(struct amqp091_block *message)
{
    struct amqp091_properties p;
    struct amqp091_field newest;
    struct amqp091_field key;
    struct slice deaths = deaths_of(message, &p);
    if (!amqp091_array_next(&deaths, &newest))
        return;
    struct slice exchange = member(newest.data, "exchange");
    struct slice keys = member(newest.data, "routing-keys");
    if (!amqp091_array_next(&keys, &key) || exchange.size > AMQP091_SHORT_BYTES ||
        key.data.size > AMQP091_SHORT_BYTES)
        return;
    message->exchange = exchange;
    message->routing_key = key.data;
}
