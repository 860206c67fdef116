/* Members: the names of parameters and where each goes. Private to input*.c. */
#ifndef HF_PROTOCOL_SQS_MEMBERS_H
#define HF_PROTOCOL_SQS_MEMBERS_H

#include "protocol/sqs/input.h"

enum member_kind {
    MEMBER_TEXT,
    MEMBER_BODY,
    MEMBER_QUEUE, /* QueueUrl */
    MEMBER_NUMBER,
    MEMBER_NAMES,              /* a list of texts */
    MEMBER_QUEUE_ATTRIBUTES,   /* a map of texts */
    MEMBER_MESSAGE_ATTRIBUTES, /* a map of objects */
    MEMBER_ENTRIES,
};

struct member {
    const char *name; /* as in JSON */
    uint8_t name_size;
    bool is_of_entry; /* to is in struct sqs_entry, else in struct sqs_input */
    enum member_kind kind;
    uint16_t to;
};

/* NULL: there is none. is_numbered: the name is the one that forms have before a
 * number, which is JSON's without the final s (AttributeName.1, AttributeNames). */
const struct member *member_find(struct slice name, bool is_numbered);
/* Where the value goes: in the entry, or in the input. */
void *member_address(const struct member *m, struct sqs_input *in, struct sqs_entry *e);

/* An empty input whose room has room_bytes. */
void input_begin(struct sqs_input *in, size_t room_bytes);
/* The entry that has this number in the form; a new one keeps the order of numbers.
 * NULL: there are SQS_ENTRIES others (has_more_entries). */
struct sqs_entry *input_entry(struct sqs_input *in, uint64_t number);
/* The same of an attribute in a map; NULL and has_more. */
struct sqs_attribute *input_attribute(struct sqs_attributes *set, uint64_t number);
struct sqs_attribute *input_queue_attribute(struct sqs_input *in, uint64_t number);
void input_add_name(struct sqs_names *names, struct slice name);
/* Now that all is read: a single call gets its entry. */
void input_end(struct sqs_input *in);
struct sqs_error input_find_action(struct sqs_input *in, struct slice name);

#endif
