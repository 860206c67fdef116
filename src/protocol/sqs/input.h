/* Parses the parameters of an SQS request into one structure for both the JSON protocol
 * and the query protocol. Parsing checks only the syntax. Each action validates the
 * values in its own file.
 *
 * A single-message action is represented as a batch with one entry.
 *
 * Texts are unescaped. They are borrowed from the request, or from sqs_input.buffer if
 * they had to be decoded. A missing text has NULL data. */
#ifndef HF_PROTOCOL_SQS_INPUT_H
#define HF_PROTOCOL_SQS_INPUT_H

#include "protocol/http/exchange.h"
#include "protocol/sqs/fault.h"

#define SQS_ENTRIES            10 /* The maximum entries per batch. */
#define SQS_MESSAGE_ATTRIBUTES 10 /* The maximum attributes per message. */
#define SQS_QUEUE_ATTRIBUTES   32
#define SQS_TAGS               50
/* The maximum names in a list of requested attributes. */
#define SQS_NAMES              64

enum sqs_action {
    SQS_CREATE_QUEUE,
    SQS_GET_QUEUE_URL,
    SQS_DELETE_QUEUE,
    SQS_LIST_QUEUES,
    SQS_GET_QUEUE_ATTRIBUTES,
    SQS_SET_QUEUE_ATTRIBUTES,
    SQS_PURGE_QUEUE,
    SQS_LIST_DEAD_LETTER_SOURCE_QUEUES,
    SQS_TAG_QUEUE,
    SQS_UNTAG_QUEUE,
    SQS_LIST_QUEUE_TAGS,
    SQS_ADD_PERMISSION,
    SQS_REMOVE_PERMISSION,
    SQS_SEND_MESSAGE,
    SQS_SEND_MESSAGE_BATCH,
    SQS_RECEIVE_MESSAGE,
    SQS_DELETE_MESSAGE,
    SQS_DELETE_MESSAGE_BATCH,
    SQS_CHANGE_MESSAGE_VISIBILITY,
    SQS_CHANGE_MESSAGE_VISIBILITY_BATCH,
    SQS_START_MESSAGE_MOVE_TASK,
    SQS_LIST_MESSAGE_MOVE_TASKS,
    SQS_CANCEL_MESSAGE_MOVE_TASK,
    SQS_ACTION_COUNT
};

/* Represents a value that is not an integer or is too large. It is outside every valid
 * range. */
#define SQS_NO_NUMBER INT64_MIN

struct sqs_number {
    int64_t value;
    bool is_present;
};

struct sqs_attribute {
    /* The index N in the attribute's form parameters, such as
     * MessageAttribute.N.Name. */
    uint64_t number;
    struct slice name;
    struct slice type;   /* The DataType of a message attribute. */
    struct slice text;   /* The StringValue, or the value of a queue attribute. */
    struct slice base64; /* The BinaryValue. */
    bool has_list;       /* True if StringListValues or BinaryListValues has an element. */
};

struct sqs_attributes {
    uint8_t count;
    bool has_more; /* True if the request had more attributes than `items` can hold. */
    struct sqs_attribute items[SQS_MESSAGE_ATTRIBUTES];
};

struct sqs_entry {
    uint64_t number;
    struct slice id;
    struct slice body;
    struct slice wire; /* The body with its JSON escapes, if the request was JSON. */
    struct slice group;
    struct slice dedup;
    struct slice handle;
    struct sqs_number delay;
    struct sqs_number visibility;
    struct sqs_attributes attributes;
    struct sqs_attributes system; /* The MessageSystemAttributes. */
};

struct sqs_names {
    uint8_t count;
    bool has_more; /* True if the request had more names than `items` can hold. */
    struct slice items[SQS_NAMES];
};

struct sqs_tags {
    uint8_t count;
    bool has_more; /* True if the request had more tags than `items` can hold. */
    struct sqs_attribute items[SQS_TAGS];
};

struct sqs_input {
    enum sqs_action action;
    /* The queue name, which is the last segment of QueueUrl or the path. */
    struct slice queue;
    struct slice queue_name;
    struct slice prefix;
    struct slice next;
    struct slice source;      /* SourceArn */
    struct slice destination; /* DestinationArn */
    struct slice task;        /* TaskHandle */
    struct slice attempt;     /* ReceiveRequestAttemptId */
    struct slice label;
    struct sqs_number max_results;
    struct sqs_number max_messages;
    struct sqs_number wait;
    struct sqs_number rate;
    struct sqs_names names;         /* The requested queue attributes or system attributes. */
    struct sqs_names message_names; /* The requested message attributes. */
    struct sqs_names tag_keys;
    struct sqs_names accounts; /* AWSAccountIds */
    struct sqs_names actions;
    struct sqs_tags tags;
    uint8_t attribute_count;
    struct sqs_attribute attributes[SQS_QUEUE_ATTRIBUTES]; /* The queue attributes. */
    uint8_t entry_count;
    bool has_more_entries; /* True if the request had more than SQS_ENTRIES entries. */
    struct sqs_entry *entries[SQS_ENTRIES];
    /* The storage to which `entries` points. The extra last element holds the message
     * parameters that appear outside any batch entry. */
    struct sqs_entry pool[SQS_ENTRIES + 1];
    struct bytes buffer; /* The storage for decoded texts. */
};

/* Frees the input's buffer. Each thread has one struct sqs_input of about 40 KiB, which
 * starts zeroed and is reused for every request. */
void input_fini(struct sqs_input *in);

/* Resets in and parses a JSON protocol request into it. Returns FAULT_ACTION for an
 * unknown action, and FAULT_SERIALIZATION for a malformed body. */
struct sqs_error input_read_json(struct sqs_input *in, const struct http_request *r);

/* Resets in and parses a query protocol request into it. Returns FAULT_ACTION for an unknown
 * action, FAULT_NO_ACTION for a GET request without one, FAULT_PARAMETER for malformed or too many
 * parameters, and FAULT_NO_QUEUE if the path cannot be decoded. */
struct sqs_error input_read_form(struct sqs_input *in, const struct http_request *r);

/* Returns the name of an action, such as "SendMessage". */
const char *sqs_action_name(enum sqs_action action);

/* Returns true if the action takes a list of entries. */
bool sqs_action_is_batch(enum sqs_action action);

#endif
