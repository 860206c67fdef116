/* Faults: what a request can be refused with, as the clients know it: each has a class
 * of its own in the SDKs, found by the name (JSON) or by the old code (query protocol).
 */
#ifndef HF_PROTOCOL_SQS_FAULT_H
#define HF_PROTOCOL_SQS_FAULT_H

#include <stdbool.h>
#include <stdint.h>

enum sqs_fault {
    FAULT_NONE,
    /* login */
    FAULT_NO_TOKEN,
    FAULT_UNKNOWN_KEY,
    FAULT_SIGNATURE,
    FAULT_EXPIRED,
    FAULT_INCOMPLETE,
    FAULT_DENIED,
    /* the request */
    FAULT_ACTION,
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
    /* the queue */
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

/* A refusal, or none: fault 0. text is static; NULL: the fault's own. */
struct sqs_error {
    enum sqs_fault fault;
    const char *text;
};

struct fault_info {
    const char *name; /* in __type */
    const char *code; /* in the header and in XML */
    uint16_t status;
    const char *text;
};

const struct fault_info *fault_info(enum sqs_fault fault);

static inline struct sqs_error
sqs_refuse(enum sqs_fault fault, const char *text)
{
    return (struct sqs_error){fault, text};
}

static inline struct sqs_error
sqs_no_error(void)
{
    return (struct sqs_error){FAULT_NONE, 0};
}

/* Of a code that the core answers with (rpc/api_request.h); 0: none. What only some actions
 * see otherwise is theirs to say. */
struct sqs_error fault_of_code(uint16_t code);

#endif
