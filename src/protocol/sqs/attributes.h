/* Validates and encodes SQS message attributes, and converts the attributes of messages
 * from other protocols. */
#ifndef HF_PROTOCOL_SQS_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_ATTRIBUTES_H

#include "encoding/sqs_block.h"
#include "protocol/content/content.h"
#include "protocol/http/hash.h"
#include "protocol/sqs/input.h"

/* The first rule that a message attribute breaks. */
enum attribute_problem {
    ATTRIBUTE_VALID,
    ATTRIBUTE_NAME_SIZE, /* The name is empty or has more than 256 bytes. */
    ATTRIBUTE_NAME_CHARACTER,
    ATTRIBUTE_NAME_PERIOD, /* The name starts or ends with a period, or has two in a row. */
    ATTRIBUTE_TYPE_MISSING,
    ATTRIBUTE_TYPE_INVALID,
    ATTRIBUTE_VALUE_LIST,    /* The attribute has a list of values. */
    ATTRIBUTE_VALUE_MISSING, /* The field that matches the type is missing or empty. */
    ATTRIBUTE_VALUE_BOTH,    /* The attribute has both a StringValue and a BinaryValue. */
    ATTRIBUTE_VALUE_INVALID, /* The value has forbidden characters or is not base64. */
    ATTRIBUTE_VALUE_NUMBER,  /* The type is Number, and the value is not a valid number. */
    ATTRIBUTE_NAME_RESERVED, /* The name starts with "AWS." or "Amazon.", in any letter case. */
};

/* Checks one attribute against the rules that SQS and SNS share. */
enum attribute_problem attribute_find_problem(const struct sqs_attribute *a);
/* Returns a static sentence that explains a problem other than ATTRIBUTE_VALID. */
const char *attribute_problem_text(enum attribute_problem problem);
/* Sorts attributes by name. Returns an attribute whose name occurs twice, or NULL. */
const struct sqs_attribute *attributes_sort(struct sqs_attribute *items, size_t count);
/* Validates the count, names, types and values of the attributes, and sorts them by
 * name. Returns an error that names the attribute if one is invalid or duplicated. */
struct sqs_error attributes_check(struct sqs_attributes *set);
/* Returns the bytes that the attributes add to the message size. May be called before
 * they are validated. */
size_t attributes_counted_size(const struct sqs_attribute *items, size_t count);
/* Returns the value of the named attribute for use as a label, which is the kind or
 * subject of a message that is published to a topic. Returns an empty slice if there is
 * no such attribute, and LABEL_BAD if its value is binary. */
struct slice attributes_label(const struct sqs_attribute *items, size_t count, const char *name);
/* Appends validated and sorted attributes in the encoding that MD5OfMessageAttributes is computed
 * from. */
void attributes_put(const struct sqs_attribute *items, size_t count, struct bytes *out);
/* Appends the attributes of a message from another protocol, encoded as by
 * attributes_put(). A value that XML cannot represent gets the type Binary. An
 * attribute whose name XML cannot represent is omitted. */
void attributes_put_converted(const struct content *content, struct bytes *out);

/* The maximum size of AWSTraceHeader. */
#define SQS_TRACE_BYTES 4096

/* Sets *ret_trace to the request's X-Amzn-Trace-Id header, which is borrowed and may be empty.
 * Returns FAULT_PARAMETER if the header cannot be stored as a message's AWSTraceHeader. */
struct sqs_error sqs_trace_header(const struct http_request *r, struct slice *ret_trace);

#endif
