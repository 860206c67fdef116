/* Input: the parameters of a request, the same whichever of the two protocols they came
 * by. Reading checks their form alone; what an action makes of them is in its own file.
 *
 * A single call and a batch are one thing as well: a single one has one entry.
 *
 * Texts are plain, and borrowed: from the request, or from the input's own room where
 * they had to be decoded. A text that is not there has data NULL. */
#ifndef HF_PROTOCOL_SQS_INPUT_H
#define HF_PROTOCOL_SQS_INPUT_H

#include "protocol/http/exchange.h"
#include "protocol/sqs/fault.h"

#define SQS_ENTRIES            10 /* of a batch */
#define SQS_MESSAGE_ATTRIBUTES 10 /* of a message */
#define SQS_QUEUE_ATTRIBUTES   32
#define SQS_NAMES              64 /* of attributes that are wanted */

enum sqs_action {
    SQS_CREATE_QUEUE,
    SQS_GET_QUEUE_URL,
    SQS_DELETE_QUEUE,
    SQS_LIST_QUEUES,
    SQS_GET_QUEUE_ATTRIBUTES,
    SQS_SET_QUEUE_ATTRIBUTES,
    SQS_PURGE_QUEUE,
    SQS_LIST_DEAD_LETTER_SOURCE_QUEUES,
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

/* What is no whole number, or too large, is out of every range: it counts as this. */
#define SQS_NO_NUMBER INT64_MIN

struct sqs_number {
    int64_t value;
    bool is_present;
};

struct sqs_attribute {
    uint64_t number; /* forms: the N that its parts share */
    struct slice name;
    struct slice type;   /* message attributes */
    struct slice text;   /* StringValue; the value of a queue's attribute */
    struct slice base64; /* BinaryValue */
};

struct sqs_attributes {
    uint8_t count;
    bool has_more; /* than there is room for */
    struct sqs_attribute items[SQS_MESSAGE_ATTRIBUTES];
};

struct sqs_entry {
    uint64_t number;
    struct slice id;
    struct slice body;
    struct slice wire; /* the body as the inside of a JSON string, when it came so */
    struct slice group;
    struct slice dedup;
    struct slice handle;
    struct sqs_number delay;
    struct sqs_number visibility;
    struct sqs_attributes attributes;
    struct sqs_attributes system; /* MessageSystemAttributes */
};

struct sqs_names {
    uint8_t count;
    struct slice items[SQS_NAMES]; /* more are ignored */
};

struct sqs_input {
    enum sqs_action action;
    struct slice queue; /* the name: after the last / of QueueUrl, or of the path */
    struct slice queue_name;
    struct slice prefix;
    struct slice next;
    struct slice source;      /* SourceArn */
    struct slice destination; /* DestinationArn */
    struct slice task;        /* TaskHandle */
    struct sqs_number max_results;
    struct sqs_number max_messages;
    struct sqs_number wait;
    struct sqs_number rate;
    struct sqs_names names;         /* of the queue's or the system's attributes */
    struct sqs_names message_names; /* of message attributes */
    uint8_t attribute_count;
    struct sqs_attribute attributes[SQS_QUEUE_ATTRIBUTES]; /* of a queue */
    uint8_t entry_count;
    bool has_more_entries; /* than SQS_ENTRIES */
    struct sqs_entry *entries[SQS_ENTRIES];
    struct sqs_entry pool[SQS_ENTRIES + 1]; /* what entries are; the last: the call's */
    struct bytes buffer;                    /* texts that had to be decoded */
};

/* About 30 KiB, all zero at first: one a thread. Reading empties it before. */
void input_fini(struct sqs_input *in);
struct sqs_error input_read_json(struct sqs_input *in, const struct http_request *r);
struct sqs_error input_read_form(struct sqs_input *in, const struct http_request *r);

const char *sqs_action_name(enum sqs_action action);
bool sqs_action_is_batch(enum sqs_action action);

#endif
