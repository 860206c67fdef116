/* Maps SQS parameter names to the fields of struct sqs_input. Private to input*.c. */
#ifndef HF_PROTOCOL_SQS_MEMBERS_H
#define HF_PROTOCOL_SQS_MEMBERS_H

#include "protocol/sqs/input.h"

enum member_kind {
    MEMBER_TEXT,
    MEMBER_BODY,
    MEMBER_NUMBER,
    MEMBER_NAMES,              /* A list of strings. */
    MEMBER_QUEUE_ATTRIBUTES,   /* A map of strings. */
    MEMBER_TAGS,               /* A map of strings. */
    MEMBER_MESSAGE_ATTRIBUTES, /* A map of objects. */
    MEMBER_ENTRIES,
};

struct member {
    const char *name; /* The name in the JSON protocol. */
    uint8_t name_size;
    /* True if the parameter is stored in struct sqs_entry, and false if it is stored in
     * struct sqs_input. The field `to` is its offset in that struct. */
    bool is_of_entry;
    enum member_kind kind;
    uint16_t to;
};

/* Returns the parameter with the given name, or NULL.
 *
 * Set is_numbered for a query protocol name that is followed by an index. Such a name
 * lacks the final "s" of the JSON name. For example, "AttributeName" in
 * "AttributeName.1" matches the parameter AttributeNames. */
const struct member *member_find(struct slice name, bool is_numbered);
/* Returns the address at which the value of parameter `m` is stored. The address is in
 * *e if the parameter belongs to a batch entry, and otherwise in *in. */
void *member_address(const struct member *m, struct sqs_input *in, struct sqs_entry *e);

/* Resets the input and reserves buffer_bytes for decoded texts. */
void input_begin(struct sqs_input *in, size_t buffer_bytes);
/* Returns the entry with the given index, inserting it in index order if it does not
 * exist. If there are already SQS_ENTRIES other entries, sets has_more_entries and
 * returns NULL. */
struct sqs_entry *input_entry(struct sqs_input *in, uint64_t number);
/* Returns the message attribute with the given index, adding it if it does not exist.
 * If the set is full, sets has_more and returns NULL. */
struct sqs_attribute *input_attribute(struct sqs_attributes *set, uint64_t number);

/* Returns the queue attribute with the given index, adding it if it does not exist.
 * Returns NULL if there are already SQS_QUEUE_ATTRIBUTES others. */
struct sqs_attribute *input_queue_attribute(struct sqs_input *in, uint64_t number);

/* Returns the tag with the given index, adding it if it does not exist. If there are already
 * SQS_TAGS others, sets has_more and returns NULL. */
struct sqs_attribute *input_tag(struct sqs_input *in, uint64_t number);

/* Appends a name to the list, or sets has_more if the list is full. */
void input_add_name(struct sqs_names *names, struct slice name);
/* Completes parsing. Extracts the queue name from its URL, and creates the only entry
 * of a single-message action. */
void input_end(struct sqs_input *in);

/* Sets in->action from its name. Returns FAULT_ACTION if the name is unknown. */
struct sqs_error input_find_action(struct sqs_input *in, struct slice name);

#endif
