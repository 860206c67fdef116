/* Defines the SQS errors. The AWS SDKs have an exception class for each error, which
 * they select by its name (JSON protocol) or its legacy code (query protocol). */
#ifndef HF_PROTOCOL_SQS_FAULT_H
#define HF_PROTOCOL_SQS_FAULT_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

enum sqs_fault {
    FAULT_NONE,
    /* Authentication and authorization errors. */
    FAULT_NO_TOKEN,
    FAULT_UNKNOWN_KEY,
    FAULT_SIGNATURE,
    FAULT_EXPIRED,
    FAULT_INCOMPLETE,
    FAULT_DENIED,
    /* Request errors. */
    FAULT_ACTION,
    FAULT_NO_ACTION,
    FAULT_SERIALIZATION,
    FAULT_PARAMETER,
    FAULT_MISSING,
    FAULT_CONTENTS,
    FAULT_ATTRIBUTE_NAME,
    FAULT_ATTRIBUTE_VALUE,
    FAULT_HANDLE,
    FAULT_EMPTY_BATCH,
    FAULT_BATCH_COUNT,
    FAULT_BATCH_IDS,
    FAULT_BATCH_ID,
    FAULT_BATCH_SIZE,
    /* Queue and service errors. */
    FAULT_NO_QUEUE,
    FAULT_QUEUE_EXISTS,
    FAULT_PURGE,
    FAULT_NO_RESOURCE,
    FAULT_UNSUPPORTED,
    FAULT_OVER_LIMIT,
    FAULT_THROTTLED,
    FAULT_UNAVAILABLE,
    FAULT_COUNT
};

/* An error, or success if fault is FAULT_NONE. text is a static string, a text from
 * sqs_refusef(), or NULL for the fault's default text. */
struct sqs_error {
    enum sqs_fault fault;
    const char *text;
};

/* The representation of an SQS error in responses. */
struct fault_info {
    const char *name; /* Sent in the JSON field __type. */
    const char *code; /* Sent in the x-amzn-query-error header and in XML. */
    uint16_t status;
    const char *text;
};

/* Returns the names, HTTP status and default text of a fault other than FAULT_NONE. */
const struct fault_info *fault_info(enum sqs_fault fault);

/* Returns an error with the given fault and static text, which may be NULL. */
static inline struct sqs_error
sqs_refuse(enum sqs_fault fault, const char *text)
{
    return (struct sqs_error){fault, text};
}

/* Returns an error whose text is formatted as by printf(). The text is in a buffer of the calling
 * thread, and is valid until that thread's next call. A long text is truncated, and characters that
 * a response cannot contain become question marks. No argument may point into an earlier text. */
struct sqs_error sqs_refusef(enum sqs_fault fault, const char *format, ...) PRINTF_LIKE(2, 3);

/* Expands to the arguments for "%.*s" that show the start of a slice from a request. */
#define SQS_SHOWN(s)                                                                               \
    (int)((s).size < 256 ? (s).size : 256), (s).size == 0 ? "" : (const char *)(s).data

/* Returns FAULT_MISSING with a text that names the parameter. */
struct sqs_error sqs_missing(const char *parameter);

/* Returns FAULT_ATTRIBUTE_VALUE with a text that names the queue attribute. `reason` is a sentence
 * without its full stop. */
struct sqs_error sqs_invalid_attribute(const char *attribute, const char *reason);

/* Returns the value that means success. */
static inline struct sqs_error
sqs_no_error(void)
{
    return (struct sqs_error){FAULT_NONE, 0};
}

/* Returns the SQS error for the failure code of an API request (rpc/api_request.h).
 * Code 0 maps to FAULT_NONE. An action that needs a different mapping handles those
 * codes first. */
struct sqs_error fault_of_code(uint16_t code);

#endif
