/* Holds the tables of SQS actions and parameters, and the functions that both parsers
 * use to store values. */
#include "protocol/sqs/input.h"

#include "protocol/sqs/members.h"

#include <assert.h>
#include <string.h>

#define ACTION(text, is_batch)                                                                     \
    {                                                                                              \
        text, sizeof(text) - 1, is_batch                                                           \
    }

static const struct {
    const char *name;
    uint8_t name_size;
    bool is_batch;
} actions[SQS_ACTION_COUNT] = {
    [SQS_CREATE_QUEUE] = ACTION("CreateQueue", false),
    [SQS_GET_QUEUE_URL] = ACTION("GetQueueUrl", false),
    [SQS_DELETE_QUEUE] = ACTION("DeleteQueue", false),
    [SQS_LIST_QUEUES] = ACTION("ListQueues", false),
    [SQS_GET_QUEUE_ATTRIBUTES] = ACTION("GetQueueAttributes", false),
    [SQS_SET_QUEUE_ATTRIBUTES] = ACTION("SetQueueAttributes", false),
    [SQS_PURGE_QUEUE] = ACTION("PurgeQueue", false),
    [SQS_LIST_DEAD_LETTER_SOURCE_QUEUES] = ACTION("ListDeadLetterSourceQueues", false),
    [SQS_TAG_QUEUE] = ACTION("TagQueue", false),
    [SQS_UNTAG_QUEUE] = ACTION("UntagQueue", false),
    [SQS_LIST_QUEUE_TAGS] = ACTION("ListQueueTags", false),
    [SQS_ADD_PERMISSION] = ACTION("AddPermission", false),
    [SQS_REMOVE_PERMISSION] = ACTION("RemovePermission", false),
    [SQS_SEND_MESSAGE] = ACTION("SendMessage", false),
    [SQS_SEND_MESSAGE_BATCH] = ACTION("SendMessageBatch", true),
    [SQS_RECEIVE_MESSAGE] = ACTION("ReceiveMessage", false),
    [SQS_DELETE_MESSAGE] = ACTION("DeleteMessage", false),
    [SQS_DELETE_MESSAGE_BATCH] = ACTION("DeleteMessageBatch", true),
    [SQS_CHANGE_MESSAGE_VISIBILITY] = ACTION("ChangeMessageVisibility", false),
    [SQS_CHANGE_MESSAGE_VISIBILITY_BATCH] = ACTION("ChangeMessageVisibilityBatch", true),
    [SQS_START_MESSAGE_MOVE_TASK] = ACTION("StartMessageMoveTask", false),
    [SQS_LIST_MESSAGE_MOVE_TASKS] = ACTION("ListMessageMoveTasks", false),
    [SQS_CANCEL_MESSAGE_MOVE_TASK] = ACTION("CancelMessageMoveTask", false),
};

#define OF_INPUT(text, kind, field)                                                                \
    {                                                                                              \
        text, sizeof(text) - 1, false, kind, offsetof(struct sqs_input, field)                     \
    }
#define OF_ENTRY(text, kind, field)                                                                \
    {                                                                                              \
        text, sizeof(text) - 1, true, kind, offsetof(struct sqs_entry, field)                      \
    }

/* The lookup is linear, so frequent parameters come first. */
static const struct member members[] = {
    OF_ENTRY("Id", MEMBER_TEXT, id),
    OF_ENTRY("MessageBody", MEMBER_BODY, body),
    OF_ENTRY("ReceiptHandle", MEMBER_TEXT, handle),
    OF_INPUT("QueueUrl", MEMBER_TEXT, queue),
    OF_INPUT("Entries", MEMBER_ENTRIES, entries),
    OF_INPUT("MaxNumberOfMessages", MEMBER_NUMBER, max_messages),
    OF_INPUT("WaitTimeSeconds", MEMBER_NUMBER, wait),
    OF_ENTRY("VisibilityTimeout", MEMBER_NUMBER, visibility),
    OF_ENTRY("DelaySeconds", MEMBER_NUMBER, delay),
    OF_ENTRY("MessageGroupId", MEMBER_TEXT, group),
    OF_ENTRY("MessageDeduplicationId", MEMBER_TEXT, dedup),
    OF_ENTRY("MessageAttributes", MEMBER_MESSAGE_ATTRIBUTES, attributes),
    OF_ENTRY("MessageSystemAttributes", MEMBER_MESSAGE_ATTRIBUTES, system),
    OF_INPUT("MessageSystemAttributeNames", MEMBER_NAMES, names),
    OF_INPUT("AttributeNames", MEMBER_NAMES, names),
    OF_INPUT("MessageAttributeNames", MEMBER_NAMES, message_names),
    OF_INPUT("ReceiveRequestAttemptId", MEMBER_TEXT, attempt),
    OF_INPUT("QueueName", MEMBER_TEXT, queue_name),
    OF_INPUT("QueueNamePrefix", MEMBER_TEXT, prefix),
    OF_INPUT("Attributes", MEMBER_QUEUE_ATTRIBUTES, attributes),
    OF_INPUT("MaxResults", MEMBER_NUMBER, max_results),
    OF_INPUT("NextToken", MEMBER_TEXT, next),
    OF_INPUT("SourceArn", MEMBER_TEXT, source),
    OF_INPUT("DestinationArn", MEMBER_TEXT, destination),
    OF_INPUT("MaxNumberOfMessagesPerSecond", MEMBER_NUMBER, rate),
    OF_INPUT("TaskHandle", MEMBER_TEXT, task),
    OF_INPUT("Tags", MEMBER_TAGS, tags),
    OF_INPUT("tags", MEMBER_TAGS, tags), /* The spelling in CreateQueue. */
    OF_INPUT("TagKeys", MEMBER_NAMES, tag_keys),
    OF_INPUT("Label", MEMBER_TEXT, label),
    OF_INPUT("AWSAccountIds", MEMBER_NAMES, accounts),
    OF_INPUT("Actions", MEMBER_NAMES, actions),
    OF_INPUT("ActionNames", MEMBER_NAMES, actions), /* The query protocol has ActionName.N. */
};

const char *
sqs_action_name(enum sqs_action action)
{
    assert(action < SQS_ACTION_COUNT);
    return actions[action].name;
}

bool
sqs_action_is_batch(enum sqs_action action)
{
    assert(action < SQS_ACTION_COUNT);
    return actions[action].is_batch;
}

struct sqs_error
input_find_action(struct sqs_input *in, struct slice name)
{
    unsigned i = 0;
    while (i < SQS_ACTION_COUNT &&
           !slice_equal(name, slice_of(actions[i].name, actions[i].name_size)))
        i++;
    in->action = (enum sqs_action)i;
    return i < SQS_ACTION_COUNT
               ? sqs_no_error()
               : sqs_refusef(FAULT_ACTION, "The action '%.*s' is unknown or not supported.",
                             SQS_SHOWN(name));
}

const struct member *
member_find(struct slice name, bool is_numbered)
{
    size_t size = name.size + (is_numbered ? 1 : 0);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        if (members[i].name_size == size && name.size > 0 &&
            memcmp(members[i].name, name.data, name.size) == 0)
            return &members[i];
    return NULL;
}

void *
member_address(const struct member *m, struct sqs_input *in, struct sqs_entry *e)
{
    return (char *)(m->is_of_entry ? (void *)e : (void *)in) + m->to;
}

static void
begin_entry(struct sqs_entry *e, uint64_t number)
{
    memset(e, 0, offsetof(struct sqs_entry, attributes));
    e->number = number;
    e->attributes.count = e->system.count = 0;
    e->attributes.has_more = e->system.has_more = false;
}

void
input_begin(struct sqs_input *in, size_t buffer_bytes)
{
    struct bytes buffer = in->buffer;
    http_trim_buffer(&buffer);
    bytes_clear(&buffer);
    bytes_reserve(&buffer, buffer_bytes);
    memset(in, 0, offsetof(struct sqs_input, names));
    in->buffer = buffer;
    in->names.count = in->message_names.count = 0;
    in->names.has_more = in->message_names.has_more = false;
    in->tag_keys.count = in->accounts.count = in->actions.count = in->tags.count = 0;
    in->tag_keys.has_more = in->accounts.has_more = in->actions.has_more = false;
    in->tags.has_more = false;
    in->attribute_count = in->entry_count = 0;
    in->has_more_entries = false;
    begin_entry(&in->pool[SQS_ENTRIES], 0);
}

void
input_fini(struct sqs_input *in)
{
    bytes_fini(&in->buffer);
}

struct sqs_entry *
input_entry(struct sqs_input *in, uint64_t number)
{
    unsigned at = in->entry_count;
    while (at > 0 && in->entries[at - 1]->number > number)
        at--;
    if (at > 0 && in->entries[at - 1]->number == number)
        return in->entries[at - 1];
    if (in->entry_count == SQS_ENTRIES) {
        in->has_more_entries = true;
        return NULL;
    }
    struct sqs_entry *e = &in->pool[in->entry_count];
    begin_entry(e, number);
    memmove(&in->entries[at + 1], &in->entries[at], (in->entry_count - at) * sizeof in->entries[0]);
    in->entries[at] = e;
    in->entry_count++;
    return e;
}

/* Returns the attribute with the given number, appending it if it does not exist.
 * Returns NULL if the array is full. */
static struct sqs_attribute *
find_or_add(struct sqs_attribute *items, uint8_t *count, unsigned max, uint64_t number)
{
    /* Search backwards, because an attribute's parameters are usually adjacent. */
    for (unsigned i = *count; i > 0; i--)
        if (items[i - 1].number == number)
            return &items[i - 1];
    if (*count == max)
        return NULL;
    items[*count] = (struct sqs_attribute){.number = number};
    return &items[(*count)++];
}

struct sqs_attribute *
input_attribute(struct sqs_attributes *set, uint64_t number)
{
    struct sqs_attribute *a = find_or_add(set->items, &set->count, SQS_MESSAGE_ATTRIBUTES, number);
    set->has_more = set->has_more || a == NULL;
    return a;
}

struct sqs_attribute *
input_queue_attribute(struct sqs_input *in, uint64_t number)
{
    return find_or_add(in->attributes, &in->attribute_count, SQS_QUEUE_ATTRIBUTES, number);
}

struct sqs_attribute *
input_tag(struct sqs_input *in, uint64_t number)
{
    struct sqs_attribute *tag = find_or_add(in->tags.items, &in->tags.count, SQS_TAGS, number);
    in->tags.has_more |= tag == NULL;
    return tag;
}

void
input_add_name(struct sqs_names *names, struct slice name)
{
    if (names->count < SQS_NAMES)
        names->items[names->count++] = name;
    else
        names->has_more = true;
}

/* Returns the text after the last separator, or all of it if there is no separator. The
 * part of a queue URL before the name is ignored, because it may hold any address that
 * the client once used. */
static struct slice
after_last(struct slice text, uint8_t separator)
{
    const uint8_t *last = text.size == 0 ? NULL : memrchr(text.data, separator, text.size);
    return last == NULL ? text : slice_of(last + 1, (size_t)(slice_end(text) - last) - 1);
}

void
input_end(struct sqs_input *in)
{
    if (in->queue.size > 0 && in->queue.data[in->queue.size - 1] == '/')
        in->queue.size--;
    in->queue = after_last(in->queue, '/');
    if (sqs_action_is_batch(in->action))
        return;
    in->entries[0] = &in->pool[SQS_ENTRIES];
    in->entry_count = 1;
}
