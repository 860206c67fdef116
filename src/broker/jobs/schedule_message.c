/* Expands the definition of a schedule. The placeholder and a UUID need no JSON escapes, so the
 * attributes are expanded as text. */
#include "broker/jobs/schedule_message.h"

#include "base/json/json_walk.h"
#include "base/text/calendar.h"
#include "encoding/json_attributes.h"

#include <string.h>

#define PLACEHOLDER_BYTES (sizeof SCHEDULE_ID_PLACEHOLDER - 1)

/* If *text has a placeholder, stores the text before it, advances *text past it, and returns true. */
static bool
cut_placeholder(struct slice *text, struct slice *ret_before)
{
    const uint8_t *at = text->size == 0 ? NULL
                                        : memmem(text->data, text->size, SCHEDULE_ID_PLACEHOLDER,
                                                 PLACEHOLDER_BYTES);
    if (at == NULL)
        return false;
    *ret_before = slice_of(text->data, (size_t)(at - text->data));
    *text = slice_after(*text, ret_before->size + PLACEHOLDER_BYTES);
    return true;
}

static void
put_expanded(struct bytes *out, struct slice text, const struct uuid *id)
{
    for (struct slice before; cut_placeholder(&text, &before);) {
        bytes_put_slice(out, before);
        uuid_format(id, (char *)bytes_extend(out, UUID_TEXT_SIZE));
    }
    bytes_put_slice(out, text);
}

/* Returns the number of bytes that put_expanded() adds to a text. */
static size_t
growth_bytes(struct slice text)
{
    size_t size = 0;
    for (struct slice before; cut_placeholder(&text, &before);)
        size += UUID_TEXT_SIZE - PLACEHOLDER_BYTES;
    return size;
}

void
schedule_message_init(struct schedule_message *m,
                      const struct schedule_fields *f,
                      struct occasion at)
{
    struct bytes *out = &m->attributes;
    *m = (struct schedule_message){.body.size = 0};
    put_expanded(&m->body, f->definition.body, &at.id);
    bytes_put_text(out, "{\"schedule\":\"");
    bytes_put_slice(out, f->name);
    bytes_put_text(out, "\",\"scheduled_time\":\"");
    calendar_put(out, at.scheduled_ms);
    if (at.missed_until_ms != 0) {
        bytes_put_text(out, "\",\"missed_until\":\"");
        calendar_put(out, at.missed_until_ms);
    }
    if (at.is_manual)
        bytes_put_text(out, "\",\"manual\":\"true");
    bytes_put_text(out, f->definition.attributes.size > 0 ? "\"," : "\"}");
    if (f->definition.attributes.size > 0)
        put_expanded(out, slice_after(f->definition.attributes, 1), &at.id);
}

void
schedule_message_fini(struct schedule_message *m)
{
    bytes_fini(&m->body);
    bytes_fini(&m->attributes);
}

size_t
schedule_message_counted_bytes(const struct schedule_definition *d)
{
    size_t size = 0;
    if (d->attributes.size > 0)
        (void)json_attributes_measure(d->attributes, &size);
    return size + growth_bytes(d->attributes) + d->body.size + growth_bytes(d->body);
}

const char *
schedule_message_reserved_attribute(const struct schedule_definition *d)
{
    static const char *const names[] = {"schedule", "scheduled_time", "missed_until", "manual"};
    struct json_walk walk;
    struct json_item item;
    if (d->attributes.size == 0)
        return NULL;
    json_walk_begin(&walk, d->attributes);
    while (json_walk_next(&walk, &item))
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
            if (slice_equal_text(item.key, names[i]))
                return names[i];
    return NULL;
}
