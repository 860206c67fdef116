/* Implements Publish and PublishBatch.
 *
 * A message is stored exactly like a message that SQS sends, with the Subject and the
 * client's region in addition. Raw delivery therefore needs no conversion. For other
 * subscriptions, a network thread wraps the message in an SNS notification when a
 * consumer receives it (protocol/content/notification.h).
 *
 * An invalid entry rejects its whole batch, as in SNS. A batch can partly succeed only
 * if the broker lacks the capacity for some entries. */
#include "base/json/json_walk.h"
#include "base/text/text.h"
#include "protocol/content/notification.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define BATCH_LIST      "PublishBatchRequestEntries.member."
#define ATTRIBUTE_LIST  "MessageAttributes.entry."
#define LIST_NAME_BYTES 96
#define BATCH_SIZE_TEXT                                                                            \
    "The total size of the batch exceeds "                                                         \
    "the topic's MaximumMessageSize."
#define MESSAGE_SIZE_TEXT                                                                          \
    "Message too long. The message and its attributes must not exceed the topic's "                \
    "MaximumMessageSize, which is 262144 bytes by default."

enum entry_field {
    FIELD_MESSAGE,
    FIELD_SUBJECT,
    FIELD_STRUCTURE,
    FIELD_GROUP,
    FIELD_DEDUP,
    FIELD_ID
};

static const char *const entry_fields[] = {
    [FIELD_MESSAGE] = "Message",
    [FIELD_SUBJECT] = "Subject",
    [FIELD_STRUCTURE] = "MessageStructure",
    [FIELD_GROUP] = "MessageGroupId",
    [FIELD_DEDUP] = "MessageDeduplicationId",
    [FIELD_ID] = "Id",
    NULL,
};

static bool
check_attribute(struct sns_exchange *e, const struct sqs_attribute *a)
{
    enum attribute_problem problem = attribute_find_problem(a);
    /* Unlike SQS, SNS rejects a type with an empty label, such as "String.". */
    if (problem == ATTRIBUTE_VALID &&
        memchr(a->type.data, '.', a->type.size) == slice_end(a->type) - 1)
        problem = ATTRIBUTE_TYPE_INVALID;
    /* SNS defines attributes with these prefixes for its other kinds of endpoint. */
    if (problem == ATTRIBUTE_NAME_RESERVED &&
        (slice_begins_with(a->name, "AWS.SNS.") || slice_begins_with(a->name, "AWS.MM.")))
        return true;
    return problem == ATTRIBUTE_VALID ||
           sns_fail(e, problem == ATTRIBUTE_TYPE_MISSING ? SNS_VALIDATION : SNS_ATTRIBUTE_VALUE,
                    "The message attribute '%.*s' is invalid. %s", QUOTED(a->name),
                    attribute_problem_text(problem));
}

/* Stores the validated and sorted attributes of one message in thread_context->attributes.
 * `list` is the text that precedes the indexes in their parameter names. */
static bool
read_attributes(struct sns_exchange *e, const char *list, size_t *ret_count)
{
    static const char *const fields[] = {"Name", "Value.DataType", "Value.StringValue",
                                         "Value.BinaryValue", NULL};
    struct sqs_attribute *items = e->thread_context->attributes;
    if (!sns_read_rows(e, list, fields, ret_count))
        return false;
    for (size_t i = 0; i < *ret_count; i++) {
        const struct slice *row = e->thread_context->rows[i].fields;
        items[i] = (struct sqs_attribute){
            .name = row[0], .type = row[1], .text = row[2], .base64 = row[3]};
        if (!check_attribute(e, &items[i]))
            return false;
    }
    const struct sqs_attribute *repeated = attributes_sort(items, *ret_count);
    return repeated == NULL ||
           sns_fail(e, SNS_ATTRIBUTE_VALUE, "The message attribute '%.*s' occurs twice.",
                    QUOTED(repeated->name));
}

static bool
check_id(struct sns_exchange *e, const char *parameter, struct slice id)
{
    struct sqs_error error = sqs_check_id(parameter, id);
    return error.fault == FAULT_NONE || sns_fail(e, SNS_PARAMETER, "%s", error.text);
}

static bool
check_entry(struct sns_exchange *e, const struct slice *fields)
{
    struct slice subject = fields[FIELD_SUBJECT];
    if (subject.data != NULL && (subject.size == 0 || !sns_is_line(subject)))
        return sns_fail(e, SNS_PARAMETER, "Subject Reason: The value must not be empty. %s",
                        SNS_LINE_RULE);
    if (fields[FIELD_MESSAGE].size == 0)
        return sns_fail(e, SNS_PARAMETER, "Message Reason: The message must not be empty");
    if (name_is_fifo(e->topic) && fields[FIELD_GROUP].size == 0)
        return sns_fail(e, SNS_PARAMETER,
                        "MessageGroupId Reason: Every message to a FIFO topic needs a group id");
    if (!name_is_fifo(e->topic) && fields[FIELD_DEDUP].data != NULL)
        return sns_fail(e, SNS_PARAMETER,
                        "MessageDeduplicationId Reason: Only a FIFO topic accepts a "
                        "deduplication id");
    return check_id(e, "MessageGroupId", fields[FIELD_GROUP]) &&
           check_id(e, "MessageDeduplicationId", fields[FIELD_DEDUP]);
}

/* Replaces *body, a JSON object with a message for each protocol, by the message for the protocol
 * sqs. The result is borrowed from thread_context->text. */
static bool
select_message(struct sns_exchange *e, struct slice *body)
{
    struct bytes *text = &e->thread_context->text;
    struct slice for_all = {NULL, 0}, for_queues = {NULL, 0};
    struct json_walk walk;
    struct json_item item;
    json_walk_begin(&walk, *body);
    bool is_object = json_walk_next(&walk, &item) && item.type == JSON_OBJECT;
    while (is_object && json_walk_next(&walk, &item)) {
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY)
            json_walk_skip(&walk);
        else if (item.type == JSON_STRING && slice_equal_text(item.key, "default"))
            for_all = item.raw;
        else if (item.type == JSON_STRING && slice_equal_text(item.key, "sqs"))
            for_queues = item.raw;
    }
    bytes_clear(text);
    bytes_reserve(text, 1); /* An empty message must not have NULL data. */
    if (!is_object || !json_walk_is_done(&walk) ||
        json_unescape(for_queues.data != NULL ? for_queues : for_all, text) != ST_OK)
        return sns_fail(e, SNS_PARAMETER,
                        "Message Reason: If MessageStructure is json, the message must "
                        "be a JSON object");
    *body = sns_contents(text);
    return for_all.data != NULL ||
           sns_fail(e, SNS_PARAMETER,
                    "Message Reason: If MessageStructure is json, the message needs a "
                    "text member named default");
}

/* Returns the value of the named attribute for use as the message's kind or subject (a
 * label, see queue/topic/envelope.h). Returns an empty slice if the value is not a valid
 * label. That is not an error, because SNS allows any value in the attributes "kind"
 * and "topic". */
static struct slice
label_of(const struct sns_exchange *e, size_t count, const char *name, size_t max_bytes)
{
    struct slice label = attributes_label(e->thread_context->attributes, count, name);
    return label_is_valid(label, max_bytes) ? label : slice_of(NULL, 0);
}

/* Validates one message and stores it in *send. */
static bool
read_message(struct sns_exchange *e,
             const struct slice *fields,
             const char *attribute_list,
             struct api_send *send)
{
    struct sns_thread_context *thread_context = e->thread_context;
    const struct outgoing_tools tools = {&thread_context->hasher, &thread_context->scratch,
                                         &thread_context->block};
    uint8_t md5[MD5_BYTES];
    size_t count;
    if (!check_entry(e, fields) || !read_attributes(e, attribute_list, &count))
        return false;
    struct outgoing m = {
        .body = fields[FIELD_MESSAGE],
        .group = fields[FIELD_GROUP],
        .is_fifo = name_is_fifo(e->topic),
        .attributes = thread_context->attributes,
        .block = {.sender = slice_of(e->signer.key->id, e->signer.key->id_size),
                  .dedup = fields[FIELD_DEDUP],
                  .region = e->region,
                  .subject = fields[FIELD_SUBJECT],
                  .count = (uint8_t)count},
        .labels = {label_of(e, count, "kind", LIMIT_KIND_BYTES),
                   label_of(e, count, "topic", LIMIT_PATH_BYTES)},
    };
    struct sqs_error error = sqs_trace_header(e->x->request, &m.block.trace);
    if (error.fault != FAULT_NONE)
        return sns_fail(e, SNS_PARAMETER, "%s", error.text);
    send->publish.counted_bytes =
        (uint32_t)(m.body.size + attributes_counted_size(m.attributes, count));
    if (slice_equal_text(fields[FIELD_STRUCTURE], "json") && !select_message(e, &m.body))
        return false;
    return outgoing_fill(&m, &tools, send, md5, NULL) || sns_fail_code(e, FAILURE_INTERNAL);
}

/* Writes the error for a publish that the broker has rejected as a whole. */
static bool
fail_publish(struct sns_exchange *e, uint16_t code, bool is_batch)
{
    if (code == FAILURE_BODY_SIZE || code == FAILURE_REQUEST_SIZE)
        return is_batch ? sns_fail(e, SNS_BATCH_SIZE, BATCH_SIZE_TEXT)
                        : sns_fail(e, SNS_PARAMETER, MESSAGE_SIZE_TEXT);
    if (code == FAILURE_NO_DEDUP)
        return sns_fail(e, SNS_PARAMETER,
                        "MessageDeduplicationId Reason: A message to a FIFO topic "
                        "needs this id unless the topic has ContentBasedDeduplication");
    return sns_fail_code(e, code);
}

static void
put_published(struct sns_exchange *e, const struct api_result *result)
{
    char id[UUID_TEXT_SIZE];
    uuid_format(&result->id, id);
    output_text(&e->out, "MessageId", slice_of(id, sizeof id));
    if (name_is_fifo(e->topic))
        sqs_put_sequence(&e->out, NULL, notification_sequence(&result->id));
}

/* --- Publish --- */

static bool
read_destination(struct sns_exchange *e)
{
    bool has_topic = params_get(e->params, "TopicArn").size > 0;
    bool has_target = params_get(e->params, "TargetArn").size > 0;
    if (params_get(e->params, "PhoneNumber").size > 0)
        return sns_fail(e, SNS_PARAMETER,
                        "PhoneNumber Reason: SMS is not supported. Holdfast delivers only to "
                        "queues");
    if (has_topic == has_target)
        return sns_fail(e, SNS_PARAMETER,
                        "TopicArn or TargetArn Reason: Exactly one of them is required");
    return sns_read_topic(e, has_topic ? "TopicArn" : "TargetArn");
}

struct api_request *
sns_publish_request(struct sns_exchange *e)
{
    struct slice fields[FIELD_ID];
    struct api_request *request =
        read_destination(e) ? sns_request_new(e, API_SEND, ACCESS_PUBLISH, 1) : NULL;
    if (request == NULL)
        return NULL;
    for (size_t i = 0; i < FIELD_ID; i++)
        fields[i] = params_get(e->params, entry_fields[i]);
    return sns_request_if(request, read_message(e, fields, ATTRIBUTE_LIST, request->send) &&
                                       (request->send->publish.counted_bytes <= SNS_MESSAGE_BYTES ||
                                        fail_publish(e, FAILURE_BODY_SIZE, false)));
}

bool
sns_publish_respond(struct sns_exchange *e, const struct api_request *request)
{
    uint16_t code = request->code != 0 ? request->code : request->results[0].code;
    if (code != 0)
        return fail_publish(e, code, false);
    put_published(e, &request->results[0]);
    return true;
}

/* --- PublishBatch --- */

static bool
check_batch(struct sns_exchange *e, const struct row *entries, size_t count)
{
    if (count == 0)
        return sns_fail(e, SNS_EMPTY_BATCH, "The batch has no entries.");
    if (count > SQS_ENTRIES)
        return sns_fail(e, SNS_BATCH_COUNT, "A batch may have at most 10 entries.");
    for (size_t i = 0; i < count; i++) {
        struct slice id = entries[i].fields[FIELD_ID];
        if (!sqs_is_identifier(id))
            return sns_fail(e, SNS_BATCH_ID,
                            "The Id of a batch entry must be 1 to 80 letters, digits, hyphens "
                            "and underscores, but it is '%.*s'.",
                            QUOTED(id));
        for (size_t j = 0; j < i; j++)
            if (slice_equal(id, entries[j].fields[FIELD_ID]))
                return sns_fail(e, SNS_BATCH_IDS, "Each entry of a batch needs a distinct Id.");
    }
    return true;
}

static bool
read_entries(struct sns_exchange *e, const struct row *entries, struct api_request *request)
{
    char list[LIST_NAME_BYTES];
    uint64_t total_bytes = 0;
    for (size_t i = 0; i < request->entries; i++) {
        (void)snprintf(list, sizeof list, BATCH_LIST "%" PRIu64 "." ATTRIBUTE_LIST,
                       entries[i].number);
        if (!read_message(e, entries[i].fields, list, &request->send[i]))
            return false;
        total_bytes += request->send[i].publish.counted_bytes;
        bytes_put_block(&e->x->saved_state, entries[i].fields[FIELD_ID]);
    }
    /* The topic's MaximumMessageSize also limits the total size of a batch. The broker
     * only compares each message's counted_bytes with that limit, so report the total
     * as the size of the first message. */
    request->send[0].publish.counted_bytes = (uint32_t)total_bytes;
    request->flags = API_IS_ATOMIC;
    return total_bytes <= SNS_MESSAGE_BYTES || fail_publish(e, FAILURE_BODY_SIZE, true);
}

struct api_request *
sns_publish_batch_request(struct sns_exchange *e)
{
    struct row entries[SQS_ENTRIES];
    size_t count = params_rows(e->params, BATCH_LIST, entry_fields, entries, SQS_ENTRIES);
    if (!sns_read_topic(e, "TopicArn") || !check_batch(e, entries, count))
        return NULL;
    struct api_request *request = sns_request_new(e, API_SEND, ACCESS_PUBLISH, (uint8_t)count);
    return request == NULL ? NULL : sns_request_if(request, read_entries(e, entries, request));
}

/* Writes the list of the successful entries if has_succeeded is true, and otherwise the list of
 * the failed entries. */
static void
put_entries(struct sns_exchange *e, const struct api_request *request, bool has_succeeded)
{
    const char *list = has_succeeded ? "Successful" : "Failed";
    struct reader ids = reader_of(e->saved);
    output_item_begin(&e->out, list);
    for (size_t i = 0; i < request->entries; i++) {
        const struct api_result *result = &request->results[i];
        struct slice id = read_block(&ids, SQS_ID_BYTES);
        if ((result->code == 0) != has_succeeded)
            continue;
        output_item_begin(&e->out, "member");
        output_text(&e->out, "Id", id);
        if (has_succeeded)
            put_published(e, result);
        else
            sns_put_entry_error(e, result->code);
        output_item_end(&e->out, "member");
    }
    output_item_end(&e->out, list);
}

bool
sns_publish_batch_respond(struct sns_exchange *e, const struct api_request *request)
{
    if (request->code != 0)
        return fail_publish(e, request->code, true);
    put_entries(e, request, true);
    put_entries(e, request, false);
    return true;
}
