/* Parses one JSON object into a flat table of raw values. Only keys with escapes are
 * decoded.
 *
 * This file scans the top level itself, because yajl reports no token offsets and
 * copies the values for its callbacks. A nested object or array is passed to yajl,
 * which validates it and finds its end. The callback that closes the outermost level
 * stops yajl.
 *
 * The JSON tests in tests/unit/base compare yajl 2.1 with RFC 8259. Its only deviation
 * is that it accepts vertical tab and form feed as white space. These bytes cannot
 * appear unescaped in a string either, so any nested text that contains them is
 * rejected.
 *
 * Invariants: there is no recursion (yajl has a heap-allocated stack with one byte per
 * level). Values point into the text. Keys point into the text or into
 * json_object.keys. */
#include "base/json/json.h"

#include "base/json/json_lexer.h"
#include "base/json/json_yajl.h"
#include "base/text/text.h"

#include <assert.h>
#include <string.h>
#include <yajl/yajl_parse.h>

/* If the buffer for unescaped keys has grown beyond this size, it is freed before the
 * next parse. */
#define KEYS_KEPT_BYTES 4096

_Static_assert(JSON_MEMBERS_MAX <= 64, "escaped_keys needs one bit per member");

/* The state of one json_parse() call. */
struct scan {
    struct json_object *object;
    struct json_lexer in;
    /* One bit for each member whose key is stored in json_object.keys. */
    uint64_t escaped_keys;
    /* True if the object is nested too deeply or has too many members. */
    bool is_too_deep;
};

void
json_object_init(struct json_object *o)
{
    o->count = 0;
    o->keys = (struct bytes){0};
}

void
json_object_fini(struct json_object *o)
{
    bytes_fini(&o->keys);
    o->count = 0;
}

/* The current and the greatest nesting depth that the yajl parser has reached. */
struct depth {
    size_t now;
    size_t max;
};

static int
open_level_cb(void *context)
{
    struct depth *d = context;
    d->now++;
    if (d->now > d->max)
        d->max = d->now;
    return 1;
}

/* Stops yajl after the bracket that closes the outermost level. */
static int
close_level_cb(void *context)
{
    struct depth *d = context;
    d->now--;
    return d->now != 0;
}

static bool
parse_nested(struct scan *s, struct json_value *ret)
{
    /* Without callbacks for strings and numbers, yajl does not decode them. */
    static const yajl_callbacks callbacks = {
        .yajl_start_map = open_level_cb,
        .yajl_end_map = close_level_cb,
        .yajl_start_array = open_level_cb,
        .yajl_end_array = close_level_cb,
    };
    yajl_alloc_funcs memory = JSON_YAJL_MEMORY;
    struct depth depth = {0, 0};
    yajl_handle yajl = yajl_alloc(&callbacks, &memory, &depth);
    /* The text is known to be valid UTF-8. */
    yajl_config(yajl, yajl_dont_validate_strings, 1);
    yajl_status status = yajl_parse(yajl, s->in.at, (size_t)(s->in.end - s->in.at));
    size_t size = yajl_get_bytes_consumed(yajl);
    yajl_free(yajl);
    if (status != yajl_status_client_canceled)
        return false; /* Malformed or incomplete. */
    if (memchr(s->in.at, '\v', size) != NULL || memchr(s->in.at, '\f', size) != NULL)
        return false;
    ret->raw = slice_of(s->in.at, size);
    ret->type = *s->in.at == '{' ? JSON_OBJECT : JSON_ARRAY;
    ret->is_too_deep = depth.max + 1 > JSON_DEPTH_MAX;
    s->in.at += size;
    return true;
}

static bool
parse_value(struct scan *s, struct json_value *ret)
{
    if (s->in.at < s->in.end && (*s->in.at == '{' || *s->in.at == '['))
        return parse_nested(s, ret);
    return json_parse_scalar(&s->in, ret);
}

/* Adds a member to the parsed object unless it already has JSON_MEMBERS_MAX. A key with
 * escapes is decoded into o->keys. That buffer can still move, so point_escaped_keys()
 * sets key.data later. */
static void
add_member(struct scan *s, const struct json_value *key, const struct json_value *value)
{
    struct json_object *o = s->object;
    s->is_too_deep = s->is_too_deep || value->is_too_deep;
    if (o->count == JSON_MEMBERS_MAX) {
        s->is_too_deep = true;
        return;
    }
    struct json_member *m = &o->members[o->count];
    m->key = key->raw;
    m->value = value->raw;
    m->type = value->type;
    if (key->has_escape) {
        size_t before = o->keys.size;
        json_unescape_loosely(key->raw, &o->keys);
        m->key.size = o->keys.size - before;
        s->escaped_keys |= (uint64_t)1 << o->count;
    }
    o->count++;
}

static bool
parse_member(struct scan *s)
{
    struct json_value key = {0};
    struct json_value value = {0};
    if (!json_accept(&s->in, '"') || !json_parse_string(&s->in, &key))
        return false;
    json_skip_space(&s->in);
    if (!json_accept(&s->in, ':'))
        return false;
    json_skip_space(&s->in);
    if (!parse_value(s, &value))
        return false;
    json_skip_space(&s->in);
    add_member(s, &key, &value);
    return true;
}

/* Parses the members of an object whose opening brace has been consumed. */
static bool
parse_members(struct scan *s)
{
    json_skip_space(&s->in);
    if (json_accept(&s->in, '}'))
        return true;
    for (;;) {
        if (!parse_member(s))
            return false;
        if (json_accept(&s->in, '}'))
            return true;
        if (!json_accept(&s->in, ','))
            return false;
        json_skip_space(&s->in);
    }
}

/* Points the unescaped keys into o->keys, which no longer moves. */
static void
point_escaped_keys(struct scan *s)
{
    struct json_object *o = s->object;
    const uint8_t *at = o->keys.data;
    for (size_t i = 0; i < o->count && s->escaped_keys != 0; i++) {
        if ((s->escaped_keys >> i & 1) == 0)
            continue;
        o->members[i].key.data = at;
        at += o->members[i].key.size;
    }
}

static bool
has_duplicate(const struct json_object *o)
{
    for (size_t i = 1; i < o->count; i++)
        for (size_t j = 0; j < i; j++)
            if (slice_equal(o->members[i].key, o->members[j].key))
                return true;
    return false;
}

/* Parses the entire text. The object's members are complete only if the result is
 * JSON_IS_OBJECT. */
static enum json_outcome
parse(struct scan *s)
{
    struct json_value other = {0};
    json_skip_space(&s->in);
    bool is_object = json_accept(&s->in, '{');
    if (is_object ? !parse_members(s) : !parse_value(s, &other))
        return JSON_NOT_JSON;
    json_skip_space(&s->in);
    if (s->in.at != s->in.end)
        return JSON_NOT_JSON;
    if (!is_object)
        return JSON_IS_OTHER;
    if (s->is_too_deep)
        return JSON_TOO_DEEP;
    point_escaped_keys(s);
    return has_duplicate(s->object) ? JSON_DUPLICATE : JSON_IS_OBJECT;
}

enum json_outcome
json_parse(struct json_object *o, struct slice text)
{
    o->count = 0;
    if (o->keys.capacity > KEYS_KEPT_BYTES)
        bytes_fini(&o->keys);
    bytes_clear(&o->keys);
    if (text.size == 0)
        return JSON_NOT_JSON;
    struct scan s = {.object = o, .in = {text.data, text.data + text.size}};
    enum json_outcome outcome = parse(&s);
    if (outcome != JSON_IS_OBJECT)
        o->count = 0;
    return outcome;
}

const struct json_member *
json_find(const struct json_object *o, const char *key)
{
    for (size_t i = 0; i < o->count; i++) {
        struct slice name = o->members[i].key;
        /* Compare the first byte first. For most members, that avoids a strlen() of
         * `key`. */
        if ((name.size == 0 || name.data[0] == (uint8_t)key[0]) &&
            slice_equal(name, slice_from_text(key)))
            return &o->members[i];
    }
    return NULL;
}
