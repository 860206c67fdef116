/* Reads the individual JSON fields of a request. */
#include "protocol/websocket/fields.h"

#include "base/text/text.h"

#include <string.h>

bool
request_read_json(struct request_parser *p, bool is_text, struct slice payload)
{
    enum json_outcome outcome = is_text ? json_parse(&p->object, payload) : JSON_NOT_JSON;
    return outcome == JSON_IS_OBJECT || outcome == JSON_IS_OTHER;
}

bool
field_integer(const struct json_member *m, int64_t min, int64_t max, uint32_t *ret_value)
{
    int64_t value;
    if (m == NULL || m->type != JSON_NUMBER || json_integer(m->value, &value) != ST_OK ||
        value < min || value > max)
        return false;
    *ret_value = (uint32_t)value;
    return true;
}

bool
field_u64(const struct json_member *m, uint64_t *ret_value)
{
    int64_t value;
    if (m == NULL || m->type != JSON_NUMBER || json_integer(m->value, &value) != ST_OK || value < 0)
        return false;
    *ret_value = (uint64_t)value;
    return true;
}

bool
field_bool(const struct json_member *m, bool *ret_value)
{
    if (m == NULL || (m->type != JSON_TRUE && m->type != JSON_FALSE))
        return false;
    *ret_value = m->type == JSON_TRUE;
    return true;
}

bool
field_text(struct request_parser *p,
           const struct json_member *m,
           size_t max_bytes,
           struct slice *ret_text)
{
    size_t size;
    if (m == NULL || m->type != JSON_STRING || json_unescaped_size(m->value, &size) != ST_OK ||
        size > max_bytes)
        return false;
    /* Unescaping shortens every escape. If the size is unchanged, the text therefore
     * has no escapes and needs no copy. */
    if (size == m->value.size) {
        *ret_text = m->value;
        return true;
    }
    bytes_clear(&p->scratch);
    if (json_unescape(m->value, &p->scratch) != ST_OK)
        return false;
    *ret_text = slice_of(p->scratch.data, p->scratch.size);
    return true;
}

struct slice
field_copy(struct request_parser *p, const struct json_member *m, void *buffer, size_t max_bytes)
{
    struct slice text;
    if (!field_text(p, m, max_bytes, &text) || text.size == 0)
        return slice_of(NULL, 0);
    return slice_of(memcpy(buffer, text.data, text.size), text.size);
}

bool
field_id(struct request_parser *p, const struct json_member *m, struct uuid *ret_id)
{
    struct slice text;
    /* Clients rarely escape the characters of an id, so try the raw text first. */
    if (m != NULL && m->type == JSON_STRING && uuid_parse(m->value, ret_id) == ST_OK)
        return true;
    return field_text(p, m, UUID_TEXT_SIZE, &text) && uuid_parse(text, ret_id) == ST_OK;
}

struct slice
field_context(const struct json_member *m, uint16_t *code)
{
    size_t size;
    if (m == NULL)
        return slice_of(NULL, 0);
    if (m->type == JSON_NUMBER && m->value.size <= LIMIT_CONTEXT_BYTES)
        return m->value;
    if (m->type == JSON_STRING && json_unescaped_size(m->value, &size) == ST_OK &&
        size <= LIMIT_CONTEXT_BYTES)
        return slice_of(m->value.data - 1, m->value.size + 2); /* Include the quotes. */
    code_add(code, FAILURE_CONTEXT);
    return slice_of(NULL, 0);
}

const struct json_member *
field_find_unknown(const struct request_parser *p, const char *const *names, bool is_publish)
{
    for (size_t i = 0; i < p->object.count; i++) {
        const struct json_member *m = &p->object.members[i];
        bool is_known = is_publish && publish_has_field(m->key);
        for (const char *const *name = names; !is_known && *name != NULL; name++)
            is_known = slice_equal_text(m->key, *name);
        if (!is_known)
            return m;
    }
    return NULL;
}

struct request *
request_refused(uint64_t conn, struct slice context, uint16_t code, bool ends)
{
    struct request *r = request_new(RPC_REFUSED, conn, context);
    if (r == NULL)
        return NULL;
    r->code = code;
    r->ends = ends;
    return r;
}
