/* Edits the statements of access policies, and evaluates redrive allow policies. */
#include "broker/lifecycle/access_policy.h"

#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "rpc/error.h"

#include <string.h>

/* Consumes the rest of the value that json_walk_next() has just returned, and returns the
 * value's JSON text. */
static struct slice
take_value(struct json_walk *walk, const struct json_item *item)
{
    if (item->type == JSON_STRING)
        return slice_of(item->raw.data - 1, item->raw.size + 2);
    if (item->type != JSON_OBJECT && item->type != JSON_ARRAY)
        return item->raw;
    const uint8_t *begin = walk->at - 1;
    json_walk_skip(walk);
    return slice_of(begin, walk->is_bad ? 0 : (size_t)(walk->at - begin));
}

/* Returns true if the contents of a JSON string equal `text` after unescaping. */
static bool
is_escaped_form(struct slice escaped, struct slice text)
{
    struct bytes plain = {0};
    json_unescape_loosely(escaped, &plain);
    bool is_equal = slice_equal(slice_of(plain.data, plain.size), text);
    bytes_fini(&plain);
    return is_equal;
}

static bool
has_sid(struct slice statement, struct slice sid)
{
    struct json_walk walk;
    struct json_item item;
    json_walk_begin(&walk, statement);
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return false;
    while (json_walk_next(&walk, &item)) {
        if (slice_equal_text(item.key, "Sid") && item.type == JSON_STRING)
            return is_escaped_form(item.raw, sid);
        (void)take_value(&walk, &item);
    }
    return false;
}

/* Appends a statement to a comma-separated list. */
static void
append(struct bytes *list, struct slice statement)
{
    if (list->size > 0)
        bytes_put_u8(list, ',');
    bytes_put_slice(list, statement);
}

/* Consumes the value of the member Statement, which is an array of statements or a single one.
 * Appends the statements with other Sids than `sid` to `list`. Returns true if `sid` occurs. */
static bool
collect(struct json_walk *walk, struct json_item *item, struct slice sid, struct bytes *list)
{
    bool is_array = item->type == JSON_ARRAY;
    bool is_found = false;
    bool has_next = !is_array || json_walk_next(walk, item);
    for (; has_next; has_next = is_array && json_walk_next(walk, item)) {
        struct slice statement = take_value(walk, item);
        if (has_sid(statement, sid))
            is_found = true;
        else
            append(list, statement);
    }
    return is_found;
}

enum failure
policy_edit(struct slice policy, struct slice sid, struct slice statement, struct bytes *out)
{
    struct json_walk walk;
    struct json_item item;
    struct bytes list = {0};
    size_t begin = out->size;
    bool is_found = false;
    json_walk_begin(&walk, policy);
    bool is_object = json_walk_next(&walk, &item) && item.type == JSON_OBJECT;
    bytes_put_u8(out, '{');
    while (is_object && json_walk_next(&walk, &item)) {
        if (slice_equal_text(item.key, "Statement")) {
            is_found |= collect(&walk, &item, sid, &list);
            continue;
        }
        bytes_put_u8(out, '"');
        bytes_put_slice(out, item.key);
        bytes_put_text(out, "\":");
        bytes_put_slice(out, take_value(&walk, &item));
        bytes_put_u8(out, ',');
    }
    if (statement.size > 0)
        append(&list, statement);
    bytes_put_text(out, "\"Statement\":[");
    bytes_put(out, list.data, list.size);
    bytes_put_text(out, "]}");
    if (list.size == 0)
        out->size = begin;
    bytes_fini(&list);
    if (statement.size == 0)
        return is_found && json_walk_is_done(&walk) ? FAILURE_NONE : FAILURE_NO_STATEMENT;
    if (!is_object || !json_walk_is_done(&walk))
        return FAILURE_ARGUMENT;
    return is_found ? FAILURE_STATEMENT_EXISTS : FAILURE_NONE;
}

/* Returns true if the last field of the ARN is `name`. */
static bool
names_queue(struct slice arn, struct slice name)
{
    return arn.size > name.size && arn.data[arn.size - name.size - 1] == ':' &&
           memcmp(slice_end(arn) - name.size, name.data, name.size) == 0;
}

bool
policy_allows_source(struct slice policy, struct slice source)
{
    struct json_walk walk;
    struct json_item item;
    bool allows_all = false;
    bool is_listed = false;
    json_walk_begin(&walk, policy);
    if (policy.size == 0 || !json_walk_next(&walk, &item))
        return true;
    while (json_walk_next(&walk, &item)) {
        if (slice_equal_text(item.key, "redrivePermission"))
            allows_all = slice_equal_text(item.raw, "allowAll");
        if (!slice_equal_text(item.key, "sourceQueueArns") || item.type != JSON_ARRAY) {
            (void)take_value(&walk, &item);
            continue;
        }
        while (json_walk_next(&walk, &item)) {
            is_listed |= item.type == JSON_STRING && names_queue(item.raw, source);
            (void)take_value(&walk, &item);
        }
    }
    return allows_all || is_listed;
}
