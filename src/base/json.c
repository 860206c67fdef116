/* JSON: the reader of one flat object.
 *
 * Not a tree builder: what a request needs is the raw text of a handful of members.
 * Nothing is decoded here but keys with escapes. Numbers are json_number.c's, the
 * writer is json_write.c.
 *
 * Who checks what: the top level is scanned here, because yajl gives no offsets of its
 * tokens and copies what it calls back. A nested object or array goes to yajl, which
 * finds where it ends and checks everything inside; it is told when to stop by the
 * callback that closes the first level. yajl 2.1 was compared with RFC 8259 (a table
 * and generated texts in tests/unit/base/test_json_*.c): it takes vertical tab and form
 * feed for white space, and nothing else that it should not. Those two bytes cannot
 * stand raw in a string either, so the nested text must not have them at all.
 *
 * Invariants: no recursion (yajl has none, its stack is on the heap, one byte a level);
 * members' values point into the text, keys into the text or into keys. */
#include "base/json.h"

#include "base/json_lexer.h"
#include "base/mem.h"
#include "base/text.h"

#include <assert.h>
#include <string.h>
#include <yajl/yajl_parse.h>

/* More than this is not kept from one text to the next. */
#define KEYS_KEPT_BYTES 4096

_Static_assert(JSON_MEMBERS_MAX <= 64, "escaped_keys has a bit for each");

/* One parse under way. */
struct scan {
    struct json_object *object;
    struct json_lexer in;
    uint64_t escaped_keys; /* members whose key is still to be found in keys */
    bool is_too_deep;      /* or has too many members */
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

/* How deep yajl is, and was at most. */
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

/* Stops yajl after the bracket that closes the first level. */
static int
close_level_cb(void *context)
{
    struct depth *d = context;
    d->now--;
    return d->now != 0;
}

/* yajl does not look whether it got memory. */
static void *
alloc_cb(void *context, size_t size)
{
    (void)context;
    return mem_alloc(size);
}

static void *
realloc_cb(void *context, void *old, size_t size)
{
    (void)context;
    return mem_realloc(old, size);
}

static void
free_cb(void *context, void *p)
{
    (void)context;
    mem_free(p);
}

static bool
take_nested(struct scan *s, struct json_value *ret)
{
    /* No callbacks for strings and numbers: yajl then decodes and converts none. */
    static const yajl_callbacks callbacks = {
        .yajl_start_map = open_level_cb,
        .yajl_end_map = close_level_cb,
        .yajl_start_array = open_level_cb,
        .yajl_end_array = close_level_cb,
    };
    yajl_alloc_funcs memory = {alloc_cb, realloc_cb, free_cb, NULL};
    struct depth depth = {0, 0};
    yajl_handle yajl = yajl_alloc(&callbacks, &memory, &depth);
    yajl_config(yajl, yajl_dont_validate_strings, 1); /* the text is valid UTF-8 */
    yajl_status status = yajl_parse(yajl, s->in.at, (size_t)(s->in.end - s->in.at));
    size_t size = yajl_get_bytes_consumed(yajl);
    yajl_free(yajl);
    if (status != yajl_status_client_canceled)
        return false; /* malformed, or it ended before its last bracket */
    if (memchr(s->in.at, '\v', size) != NULL || memchr(s->in.at, '\f', size) != NULL)
        return false;
    ret->raw = slice_of(s->in.at, size);
    ret->type = *s->in.at == '{' ? JSON_OBJECT : JSON_ARRAY;
    ret->is_too_deep = depth.max + 1 > JSON_DEPTH_MAX;
    s->in.at += size;
    return true;
}

static bool
take_value(struct scan *s, struct json_value *ret)
{
    if (s->in.at < s->in.end && (*s->in.at == '{' || *s->in.at == '['))
        return take_nested(s, ret);
    return json_parse_scalar(&s->in, ret);
}

/* Keeps a member, while there is room. A key with escapes goes into keys, whose memory
 * may still move: until then key.data is an offset, in nobody's sight. */
static void
keep(struct scan *s, const struct json_value *key, const struct json_value *value)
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
take_member(struct scan *s)
{
    struct json_value key = {0};
    struct json_value value = {0};
    if (!json_accept(&s->in, '"') || !json_parse_string(&s->in, &key))
        return false;
    json_skip_space(&s->in);
    if (!json_accept(&s->in, ':'))
        return false;
    json_skip_space(&s->in);
    if (!take_value(s, &value))
        return false;
    json_skip_space(&s->in);
    keep(s, &key, &value);
    return true;
}

/* The opening bracket is taken. */
static bool
take_members(struct scan *s)
{
    json_skip_space(&s->in);
    if (json_accept(&s->in, '}'))
        return true;
    for (;;) {
        if (!take_member(s))
            return false;
        if (json_accept(&s->in, '}'))
            return true;
        if (!json_accept(&s->in, ','))
            return false;
        json_skip_space(&s->in);
    }
}

/* Now that keys does not move any more. */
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

/* What the whole text is; the table is complete only for JSON_IS_OBJECT. */
static enum json_outcome
parse(struct scan *s)
{
    struct json_value other = {0};
    json_skip_space(&s->in);
    bool is_object = json_accept(&s->in, '{');
    if (is_object ? !take_members(s) : !take_value(s, &other))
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
    struct slice name = slice_from_text(key);
    for (size_t i = 0; i < o->count; i++)
        if (slice_equal(o->members[i].key, name))
            return &o->members[i];
    return NULL;
}
