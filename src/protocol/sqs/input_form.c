/* Parses a query protocol request, whose form parameters have flat names such as
 * "SendMessageBatchRequestEntry.2.MessageBody". */
#include "protocol/sqs/input.h"

#include "base/json/json.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/sqs/form.h"
#include "protocol/sqs/internal.h"
#include "protocol/sqs/members.h"

#include <string.h>

#define ENTRY_NAME "BatchRequestEntry"

static void
read_number(struct slice text, struct sqs_number *to)
{
    to->is_present = true;
    if (json_plain_integer(text, &to->value) != ST_OK)
        to->value = SQS_NO_NUMBER;
}

/* Stores the value of a parameter that has no index. */
static void
put_value(struct sqs_input *in, struct sqs_entry *e, const struct member *m, struct slice value)
{
    if (m->kind == MEMBER_NUMBER)
        read_number(value, member_address(m, in, e));
    else if (m->kind == MEMBER_TEXT || m->kind == MEMBER_BODY)
        *(struct slice *)member_address(m, in, e) = value;
}

/* Stores one field of an attribute. part is the rest of the parameter name after the
 * index. */
static void
put_attribute(struct sqs_attribute *a, struct slice part, struct slice value)
{
    if (a == NULL)
        return;
    if (slice_equal_text(part, "Name") || slice_equal_text(part, "Key"))
        a->name = value;
    else if (slice_equal_text(part, "Value") || slice_equal_text(part, "Value.StringValue"))
        a->text = value;
    else if (slice_equal_text(part, "Value.DataType"))
        a->type = value;
    else if (slice_equal_text(part, "Value.BinaryValue"))
        a->base64 = value;
    else if (value.size > 0 && part.size > 0 &&
             memmem(part.data, part.size, "ListValue.", 10) != NULL)
        a->has_list = true;
}

/* Stores an element of a list or map. rest is the index, followed by a field name for a
 * map. The index of a single element may be omitted, as in "Tag.Key". */
static void
put_numbered(struct sqs_input *in,
             struct sqs_entry *e,
             const struct member *m,
             struct slice rest,
             struct slice value)
{
    uint64_t number = 0;
    struct slice field = rest;
    if (decimal_parse(split_next(&field, '.'), UINT64_MAX, &number))
        rest = field;
    void *to = member_address(m, in, e);
    if (m->kind == MEMBER_NAMES)
        input_add_name(to, value);
    else if (m->kind == MEMBER_QUEUE_ATTRIBUTES)
        put_attribute(input_queue_attribute(in, number), rest, value);
    else if (m->kind == MEMBER_TAGS)
        put_attribute(input_tag(in, number), rest, value);
    else if (m->kind == MEMBER_MESSAGE_ATTRIBUTES)
        put_attribute(input_attribute(to, number), rest, value);
}

static void
put_item(struct sqs_input *in, struct slice name, struct slice value)
{
    struct sqs_entry *e = &in->pool[SQS_ENTRIES];
    struct slice header = split_next(&name, '.');
    size_t size = sizeof(ENTRY_NAME) - 1;
    bool is_of_batch =
        header.size > size && memcmp(slice_end(header) - size, ENTRY_NAME, size) == 0;
    if (is_of_batch) {
        uint64_t number;
        if (!decimal_parse(split_next(&name, '.'), UINT64_MAX, &number))
            return;
        e = input_entry(in, number);
        header = split_next(&name, '.');
    }
    const struct member *m = member_find(header, name.size > 0);
    if (m == NULL) /* Clients also send "Tags.1.Key" and "TagKey". */
        m = member_find(header, name.size == 0);
    if (m == NULL || e == NULL || (is_of_batch && !m->is_of_entry))
        return;
    if (name.size > 0 || m->kind == MEMBER_NAMES)
        put_numbered(in, e, m, name, value);
    else
        put_value(in, e, m, value);
}

/* Returns true if the path is that of a queue URL. Any other path may be a prefix under which a
 * proxy offers the endpoint. */
static bool
is_queue_path(struct slice path)
{
    return slice_skip_prefix(&path, "/" AWS_ACCOUNT "/") && path.size > 0;
}

struct sqs_error
input_read_form(struct sqs_input *in, const struct http_request *r)
{
    struct slice action = {NULL, 0}, name, value;
    input_begin(in, r->query.size + r->body.size + r->path.size + 1);
    struct form form = form_of(r, &in->buffer);
    while (form_next(&form, &name, &value)) {
        if (slice_equal_text(name, "Action"))
            action = value;
        else
            put_item(in, name, value);
    }
    if (form.error != NULL)
        return sqs_refuse(FAULT_PARAMETER, form.error);
    if (action.data == NULL && slice_equal_text(r->method, "GET"))
        return sqs_refuse(FAULT_NO_ACTION, NULL);
    struct sqs_error error = input_find_action(in, action);
    if (error.fault != FAULT_NONE)
        return error;
    if ((in->action == SQS_CREATE_QUEUE || in->action == SQS_LIST_QUEUES) && is_queue_path(r->path))
        return sqs_refusef(FAULT_ACTION,
                           "The action %s cannot be sent to the URL of a queue. Send "
                           "it to the endpoint.",
                           sqs_action_name(in->action));
    if (in->queue.data == NULL && r->path.size > 1) {
        in->queue = r->path;
        if (!form_decode(&in->buffer, &in->queue))
            return sqs_refuse(FAULT_NO_QUEUE, NULL);
    }
    input_end(in);
    return sqs_no_error();
}
