/* Reads members and array elements from JSON replies. */
#include "ctl/cli/answer.h"

#include "base/text/text.h"

#include <string.h>

bool
reply_parse(struct slice text, struct json_object *o)
{
    return utf8_is_valid(text) && json_parse(o, text) == JSON_IS_OBJECT;
}

bool
reply_copy_text(const struct json_object *o, const char *key, char *out, size_t size)
{
    const struct json_member *m = json_find(o, key);
    struct bytes text = {.is_secret = true};
    bool is_valid = false;
    if (m == NULL)
        return true;
    if (m->type == JSON_STRING && json_unescape(m->value, &text) == ST_OK && text.size < size &&
        (text.size == 0 || memchr(text.data, 0, text.size) == NULL)) {
        if (text.size > 0)
            memcpy(out, text.data, text.size);
        out[text.size] = '\0';
        is_valid = true;
    }
    bytes_fini(&text);
    return is_valid;
}

bool
reply_next(struct slice *rest, struct slice *ret_element)
{
    const uint8_t *at = rest->data;
    const uint8_t *end = slice_end(*rest);
    int depth = 0;
    bool is_text = false;
    at += at < end && (*at == '[' || *at == ',');
    while (at < end && *at == ' ')
        at++;
    const uint8_t *begin = at;
    for (; at < end; at++) {
        if (is_text && *at == '\\' && at + 1 < end) {
            at++; /* An escaped character cannot end the string. */
            continue;
        }
        if (is_text) {
            is_text = *at != '"';
            continue;
        }
        if (depth == 0 && (*at == ',' || *at == ']'))
            break;
        is_text = *at == '"';
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
    }
    *rest = slice_of(at, (size_t)(end - at));
    *ret_element = slice_of(begin, (size_t)(at - begin));
    return begin < at;
}

uint64_t
reply_u64(const struct json_object *o, const char *key)
{
    const struct json_member *m = json_find(o, key);
    int64_t value = 0;
    if (m == NULL || m->type != JSON_NUMBER || json_integer(m->value, &value) != ST_OK)
        return 0;
    return value > 0 ? (uint64_t)value : 0;
}

uint16_t
reply_code(const struct json_object *reply)
{
    return (uint16_t)reply_u64(reply, "code");
}

bool
reply_bool(const struct json_object *o, const char *key)
{
    const struct json_member *m = json_find(o, key);
    return m != NULL && m->type == JSON_TRUE;
}

struct slice
reply_text(const struct json_object *o, const char *key)
{
    const struct json_member *m = json_find(o, key);
    return m != NULL && m->type == JSON_STRING ? m->value : slice_of(NULL, 0);
}

struct slice
reply_array(const struct json_object *o, const char *key)
{
    const struct json_member *m = json_find(o, key);
    return m != NULL && m->type == JSON_ARRAY ? m->value : slice_of(NULL, 0);
}
