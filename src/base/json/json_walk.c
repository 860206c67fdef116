/* Implements the JSON pull parser.
 *
 * Invariants: each of the `depth` open levels has a bit in `objects`. The position does
 * not change after an error. */
#include "base/json/json_walk.h"

#include "base/json/json_lexer.h"

#include <assert.h>

_Static_assert(JSON_DEPTH_MAX <= 32, "objects has a bit for each level");

void
json_walk_begin(struct json_walk *w, struct slice text)
{
    struct reader r = reader_of(text); /* Avoids a NULL pointer for an empty text. */
    *w = (struct json_walk){.at = r.at, .end = r.end, .is_first = true};
}

static bool
is_in_object(const struct json_walk *w)
{
    return (w->objects >> (w->depth - 1) & 1) != 0;
}

static bool
open_level(struct json_walk *w, enum json_type type)
{
    if (w->depth == JSON_DEPTH_MAX)
        return false;
    uint32_t bit = (uint32_t)1 << w->depth;
    w->objects = type == JSON_OBJECT ? w->objects | bit : w->objects & ~bit;
    w->depth++;
    w->is_first = true;
    return true;
}

static bool
parse_key(struct json_lexer *in, struct json_item *item)
{
    struct json_value key = {0};
    if (!json_accept(in, '"') || !json_parse_string(in, &key))
        return false;
    item->key = key.raw;
    item->has_escaped_key = key.has_escape;
    json_skip_space(in);
    if (!json_accept(in, ':'))
        return false;
    json_skip_space(in);
    return true;
}

static bool
parse_item(struct json_walk *w, struct json_lexer *in, struct json_item *item)
{
    if (w->depth > 0) {
        if (!w->is_first && !json_accept(in, ','))
            return false;
        json_skip_space(in);
        if (is_in_object(w) && !parse_key(in, item))
            return false;
    }
    w->is_first = false;
    if (json_accept(in, '{'))
        item->type = JSON_OBJECT;
    else if (json_accept(in, '['))
        item->type = JSON_ARRAY;
    if (item->type != JSON_NULL)
        return open_level(w, item->type);
    struct json_value value = {0};
    if (!json_parse_scalar(in, &value))
        return false;
    item->raw = value.raw;
    item->type = value.type;
    item->has_escape = value.has_escape;
    return true;
}

bool
json_walk_next(struct json_walk *w, struct json_item *ret_item)
{
    if (w->is_bad || (w->depth == 0 && !w->is_first))
        return false;
    struct json_lexer in = {w->at, w->end};
    json_skip_space(&in);
    if (w->depth > 0 && json_accept(&in, is_in_object(w) ? '}' : ']')) {
        w->depth--;
        w->is_first = false;
        w->at = in.at;
        return false;
    }
    struct json_item item = {.type = JSON_NULL};
    if (!parse_item(w, &in, &item)) {
        w->is_bad = true;
        return false;
    }
    w->at = in.at;
    *ret_item = item;
    return true;
}

void
json_walk_skip(struct json_walk *w)
{
    assert(w->depth > 0 || w->is_bad);
    uint8_t outer = w->depth;
    struct json_item item;
    while (w->depth >= outer && !w->is_bad)
        (void)json_walk_next(w, &item);
}

bool
json_walk_is_done(struct json_walk *w)
{
    struct json_lexer in = {w->at, w->end};
    json_skip_space(&in);
    return !w->is_bad && !w->is_first && w->depth == 0 && in.at == in.end;
}
