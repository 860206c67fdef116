/* Looks for an id in each encoding of attributes, and falls back to the message key. */
#include "encoding/publisher_id.h"

#include "base/crc32c.h"
#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "base/uuid.h"
#include "encoding/amqp091_block.h"
#include "encoding/amqp_sections.h"
#include "encoding/json_attributes.h"
#include "encoding/sqs_block.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* These limits bound the search in a message with unusually many attributes. */
#define SECTIONS_MAX      8
#define ENTRIES_MAX       64
#define HEADERS_MAX_BYTES 4096

#define CHECKSUM_BYTES (sizeof "...01234567" - 1)
#define NONE           slice_of(NULL, 0)

static bool
is_text(struct slice id)
{
    for (size_t i = json_plain_size(id); i < id.size; i++)
        if (id.data[i] < ' ')
            return false;
    return utf8_is_valid(id);
}

/* Copies a text to `buffer`, and shortens it if necessary. */
static struct slice
store(struct slice text, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    if (text.size <= PUBLISHER_ID_BYTES)
        return slice_of(memmove(buffer, text.data, text.size), text.size);
    char checksum[CHECKSUM_BYTES + 1];
    const struct slice start = utf8_prefix(text, PUBLISHER_ID_BYTES - CHECKSUM_BYTES);
    (void)snprintf(checksum, sizeof checksum, "...%08" PRIx32, crc32c(0, text.data, text.size));
    memcpy(mempcpy(buffer, start.data, start.size), checksum, CHECKSUM_BYTES);
    return slice_of(buffer, start.size + CHECKSUM_BYTES);
}

static __attribute__((noinline)) struct slice
store_hexadecimal(struct slice id, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    uint8_t digits[PUBLISHER_ID_SOURCE_BYTES];
    if (2 * id.size > sizeof digits)
        return NONE;
    for (size_t i = 0; i < id.size; i++) {
        digits[2 * i] = (uint8_t) "0123456789abcdef"[id.data[i] >> 4];
        digits[2 * i + 1] = (uint8_t) "0123456789abcdef"[id.data[i] & 15];
    }
    return store(slice_of(digits, 2 * id.size), buffer);
}

struct slice
publisher_id_text(struct slice id, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    if (id.size == 0 || id.size > PUBLISHER_ID_SOURCE_BYTES)
        return NONE;
    if (!is_text(id))
        return store_hexadecimal(id, buffer);
    return id.size <= PUBLISHER_ID_BYTES ? id : store(id, buffer);
}

static struct slice
text_of_value(struct amqp_value v, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    if (v.type == AMQP_STRING || v.type == AMQP_SYMBOL || v.type == AMQP_BINARY)
        return publisher_id_text(v.data, buffer);
    if (v.type == AMQP_UUID) {
        struct uuid id;
        memcpy(id.b, v.data.data, UUID_SIZE);
        uuid_format(&id, (char *)buffer);
        return slice_of(buffer, UUID_TEXT_SIZE);
    }
    if (v.type != AMQP_UNSIGNED)
        return NONE;
    (void)snprintf((char *)buffer, PUBLISHER_ID_BYTES, "%" PRIu64, v.number);
    return slice_from_text((const char *)buffer);
}

/* Does not use amqp_sections_read(), which visits every item of every section. */
static struct slice
id_of_amqp(struct slice rest, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    struct amqp_value section;
    struct amqp_value annotations = {0};
    struct slice id = NONE;
    for (unsigned i = 0; id.size == 0 && i < SECTIONS_MAX && amqp_read(&rest, &section); i++) {
        if (section.descriptor == AMQP_MESSAGE_ANNOTATIONS)
            annotations = section;
        if (section.descriptor != AMQP_PROPERTIES)
            continue;
        struct amqp_fields f = amqp_fields_of(&section);
        id = text_of_value(amqp_next(&f), buffer);
        if (id.size == 0) {
            amqp_skip(&f, AMQP_CORRELATION_ID_FIELD - 1);
            id = text_of_value(amqp_next(&f), buffer);
        }
    }
    if (id.size > 0 || annotations.type != AMQP_MAP)
        return id;
    if (annotations.number > 2 * ENTRIES_MAX)
        annotations.number = 2 * ENTRIES_MAX;
    return text_of_value(amqp_find(&annotations, AMQP_DEDUP_ID_NAME), buffer);
}

static struct slice
id_of_amqp091(struct slice attributes, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    const struct amqp091_block block = amqp091_block_read(attributes);
    struct amqp091_properties p;
    (void)amqp091_properties_read(block.properties, &p);
    const struct slice ids[] = {block.publisher_id, p.values[AMQP091_PROPERTY_MESSAGE_ID],
                                p.values[AMQP091_PROPERTY_CORRELATION_ID]};
    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++)
        if (ids[i].size > 0)
            return publisher_id_text(ids[i], buffer);
    struct slice *headers = &p.values[AMQP091_PROPERTY_HEADERS];
    struct amqp091_field f;
    struct slice id = NONE;
    bool is_task = false;
    if (headers->size > HEADERS_MAX_BYTES)
        headers->size = HEADERS_MAX_BYTES;
    if (!slice_contains(*headers, slice_from_text(CELERY_TASK_NAME)))
        return NONE;
    for (unsigned i = 0; i < ENTRIES_MAX && amqp091_table_next(headers, &f); i++) {
        is_task |= slice_equal_text(f.name, CELERY_TASK_NAME);
        if (f.type == AMQP091_STRING && slice_equal_text(f.name, CELERY_ID_NAME))
            id = f.data;
    }
    return is_task ? publisher_id_text(id, buffer) : NONE;
}

/* A schedule starts a Celery task with these attributes. */
static struct slice
task_id_of_json(struct slice object, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    struct json_walk walk;
    struct json_item item;
    struct slice id = NONE;
    bool is_task = false;
    if (object.size > HEADERS_MAX_BYTES ||
        !slice_contains(object, slice_from_text("\"" CELERY_TASK_NAME "\"")))
        return NONE;
    json_walk_begin(&walk, object);
    bool is_open = json_walk_next(&walk, &item);
    while (is_open && json_walk_next(&walk, &item) && item.type == JSON_STRING) {
        is_task |= slice_equal_text(item.key, CELERY_TASK_NAME);
        if (slice_equal_text(item.key, CELERY_ID_NAME))
            id = item.raw;
    }
    if (!is_task || id.size == 0)
        return NONE;
    struct bytes unescaped = {0};
    id = publisher_id_text(json_unescape_loosely(id, &unescaped), buffer);
    id = id.size > 0 ? store(id, buffer) : NONE;
    bytes_fini(&unescaped);
    return id;
}

static struct slice
id_of_attributes(const struct publisher_id_source *source, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    struct sqs_block block;
    if (source->body_type == BODY_AMQP)
        return id_of_amqp(source->body, buffer);
    if (source->attributes_kind == ATTRIBUTES_AMQP091)
        return id_of_amqp091(source->attributes, buffer);
    if (source->attributes_kind == ATTRIBUTES_SQS)
        return sqs_block_read(source->attributes, &block) == ST_OK
                   ? publisher_id_text(block.publisher_id, buffer)
                   : NONE;
    if (source->attributes_kind != ATTRIBUTES_JSON)
        return NONE;
    const struct json_attributes json = json_attributes_read(source->attributes);
    const struct slice id = task_id_of_json(json.object, buffer);
    return id.size > 0 ? id : publisher_id_text(json.dedup, buffer);
}

struct slice
publisher_id_choose(const struct publisher_id_source *source, uint8_t buffer[PUBLISHER_ID_BYTES])
{
    const struct slice id = id_of_attributes(source, buffer);
    return id.size > 0 ? id : publisher_id_text(source->key, buffer);
}
