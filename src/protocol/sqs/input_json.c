/* Parses a JSON protocol request in one pass over the body.
 *
 * Most strings have no escapes and are borrowed from the request. The others are
 * unescaped into a buffer that is reserved in advance and does not move. A lone
 * surrogate becomes invalid UTF-8, which the later validation of the text rejects. */
#include "protocol/sqs/input.h"

#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "protocol/sqs/members.h"

#define TARGET             "AmazonSQS."
#define ESCAPE_SLACK_BYTES 4 /* The extra space that json_unescape_loosely() reserves. */

struct json_input {
    struct sqs_input *in;
    struct json_walk walk;
    uint64_t number; /* The index of the most recent entry or attribute. */
};

static struct slice
plain(struct sqs_input *in, struct slice raw, bool has_escape)
{
    return has_escape ? json_unescape_loosely(raw, &in->buffer) : raw;
}

static struct slice
text_of(struct json_input *j, const struct json_item *item)
{
    return plain(j->in, item->raw, item->has_escape);
}

static struct slice
key_of(struct json_input *j, const struct json_item *item)
{
    return plain(j->in, item->key, item->has_escaped_key);
}

static void
skip(struct json_input *j, const struct json_item *item)
{
    if (item->type == JSON_OBJECT || item->type == JSON_ARRAY)
        json_walk_skip(&j->walk);
}

static bool
read_number(const struct json_item *item, struct sqs_number *to)
{
    if (item->type != JSON_NUMBER)
        return false;
    to->is_present = true;
    enum status status = json_integer(item->raw, &to->value);
    if (status != ST_OK)
        to->value = SQS_NO_NUMBER;
    return status != ST_INVALID; /* Reject fractions. */
}

static bool
read_names(struct json_input *j, struct sqs_names *to)
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item)) {
        if (item.type != JSON_STRING)
            return false;
        input_add_name(to, text_of(j, &item));
    }
    return true;
}

/* Parses a map of strings. add_cb returns the storage for an entry, or NULL if there is none. */
static bool
read_strings(struct json_input *j,
             struct sqs_attribute *(*add_cb)(struct sqs_input *in, uint64_t number))
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item)) {
        if (item.type == JSON_NULL)
            continue;
        if (item.type != JSON_STRING)
            return false;
        struct sqs_attribute *a = add_cb(j->in, ++j->number);
        if (a == NULL)
            continue;
        a->name = key_of(j, &item);
        a->text = text_of(j, &item);
    }
    return true;
}

/* Parses an object such as {"DataType":"String","StringValue":"x"}. If a is NULL, the
 * values are discarded. */
static bool
read_attribute(struct json_input *j, struct sqs_attribute *a)
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item)) {
        struct slice key = key_of(j, &item);
        struct slice *to = NULL;
        struct sqs_attribute nowhere;
        struct sqs_attribute *into = a == NULL ? &nowhere : a;
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY) {
            /* Some SDKs always send StringListValues and BinaryListValues as empty lists. */
            while (json_walk_next(&j->walk, &item)) {
                into->has_list = true;
                skip(j, &item);
            }
            continue;
        }
        if (slice_equal_text(key, "DataType"))
            to = &into->type;
        else if (slice_equal_text(key, "StringValue"))
            to = &into->text;
        else if (slice_equal_text(key, "BinaryValue"))
            to = &into->base64;
        if (to == NULL || item.type == JSON_NULL)
            continue;
        if (item.type != JSON_STRING)
            return false;
        *to = text_of(j, &item);
    }
    return true;
}

static bool
read_message_attributes(struct json_input *j, struct sqs_attributes *to)
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item)) {
        if (item.type != JSON_OBJECT)
            return false;
        struct sqs_attribute *a = input_attribute(to, ++j->number);
        if (a != NULL)
            a->name = key_of(j, &item);
        if (!read_attribute(j, a))
            return false;
    }
    return true;
}

/* Parses the value of one member of the request or of an entry. Does not handle
 * MEMBER_ENTRIES. */
static bool
read_member(struct json_input *j,
            const struct member *m,
            const struct json_item *item,
            struct sqs_entry *e)
{
    void *to = member_address(m, j->in, e);
    switch (m->kind) {
    case MEMBER_NUMBER:
        return read_number(item, to);
    case MEMBER_NAMES:
        return item->type == JSON_ARRAY && read_names(j, to);
    case MEMBER_QUEUE_ATTRIBUTES:
        return item->type == JSON_OBJECT && read_strings(j, input_queue_attribute);
    case MEMBER_TAGS:
        return item->type == JSON_OBJECT && read_strings(j, input_tag);
    case MEMBER_MESSAGE_ATTRIBUTES:
        return item->type == JSON_OBJECT && read_message_attributes(j, to);
    case MEMBER_BODY:
        e->wire = item->raw;
        break;
    case MEMBER_TEXT:
        break;
    case MEMBER_ENTRIES:
        return false;
    }
    *(struct slice *)to = text_of(j, item);
    return item->type == JSON_STRING;
}

static bool
read_entry(struct json_input *j, struct sqs_entry *e)
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item)) {
        const struct member *m = member_find(key_of(j, &item), false);
        if (e == NULL || m == NULL || !m->is_of_entry || item.type == JSON_NULL)
            skip(j, &item);
        else if (!read_member(j, m, &item, e))
            return false;
    }
    return true;
}

static bool
read_entries(struct json_input *j)
{
    struct json_item item;
    while (json_walk_next(&j->walk, &item))
        if (item.type != JSON_OBJECT || !read_entry(j, input_entry(j->in, ++j->number)))
            return false;
    return true;
}

static bool
read_request(struct json_input *j)
{
    struct json_item item;
    struct sqs_entry *single = &j->in->pool[SQS_ENTRIES];
    if (!json_walk_next(&j->walk, &item) || item.type != JSON_OBJECT)
        return false;
    while (json_walk_next(&j->walk, &item)) {
        const struct member *m = member_find(key_of(j, &item), false);
        if (m == NULL || item.type == JSON_NULL)
            skip(j, &item);
        else if (m->kind == MEMBER_ENTRIES ? item.type != JSON_ARRAY || !read_entries(j)
                                           : !read_member(j, m, &item, single))
            return false;
    }
    return json_walk_is_done(&j->walk);
}

struct sqs_error
input_read_json(struct sqs_input *in, const struct http_request *r)
{
    struct json_input j = {.in = in};
    struct slice target = http_header(r, "x-amz-target");
    input_begin(in, r->body.size + ESCAPE_SLACK_BYTES);
    if (!slice_skip_prefix(&target, TARGET) || target.size == 0)
        return sqs_refuse(FAULT_ACTION, NULL);
    struct sqs_error error = input_find_action(in, target);
    if (error.fault != FAULT_NONE)
        return error;
    json_walk_begin(&j.walk, r->body);
    if (!utf8_is_valid(r->body) || !read_request(&j))
        return sqs_refuse(FAULT_SERIALIZATION, NULL);
    input_end(in);
    return sqs_no_error();
}
