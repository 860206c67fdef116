/* Fills the member table in one pass. Nested values are stored as raw text. */
#include "client/fields.h"

#include "base/json/json_walk.h"
#include "base/text/text.h"

#include <string.h>

bool
fields_parse(struct fields *f, struct slice text)
{
    struct json_walk walk;
    struct json_item item;
    f->text = text;
    f->count = 0;
    if (!utf8_is_valid(text))
        return false;
    json_walk_begin(&walk, text);
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return false;
    while (json_walk_next(&walk, &item)) { /* Bounded by the length of the text. */
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY) {
            const uint8_t *bracket = walk.at - 1;
            json_walk_skip(&walk);
            item.raw = slice_of(bracket, (size_t)(walk.at - bracket));
        }
        if (f->count < JSON_MEMBERS_MAX)
            f->members[f->count++] = (struct json_member){item.key, item.raw, item.type};
    }
    return json_walk_is_done(&walk);
}

const struct slice *
fields_find(const struct fields *f, const char *key, enum json_type type)
{
    struct slice name = slice_from_text(key);
    for (size_t i = 0; i < f->count; i++)
        if (f->members[i].type == type && slice_equal(f->members[i].key, name))
            return &f->members[i].value;
    return NULL;
}

uint64_t
fields_number(const struct fields *f, const char *key)
{
    const struct slice *raw = fields_find(f, key, JSON_NUMBER);
    int64_t value = 0;
    return raw != NULL && json_integer(*raw, &value) == ST_OK && value > 0 ? (uint64_t)value : 0;
}

bool
fields_copy(const struct fields *f, const char *key, char *out, size_t size)
{
    const struct slice *raw = fields_find(f, key, JSON_STRING);
    struct bytes text = {.is_secret = true};
    bool is_text = raw != NULL && json_unescape(*raw, &text) == ST_OK;
    bytes_put_u8(&text, 0);
    bool fits = is_text && text.size <= size && strlen((const char *)text.data) + 1 == text.size;
    if (fits)
        memcpy(out, text.data, text.size);
    bytes_fini(&text);
    return fits;
}
