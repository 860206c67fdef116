/* Defines the SMQ errors. Each error has a code, which client libraries map to an
 * exception, and a human-readable text. */
#ifndef HF_PROTOCOL_SMQ_FAULT_H
#define HF_PROTOCOL_SMQ_FAULT_H

#include "rpc/api_request.h"

/* clang-format off */
#define SMQ_FAULTS(X)                                                                  \
    X(NONE, "", 200, "")                                                               \
    X(NO_AUTHORIZATION, "MissingAuthorizationHeader", 400,                             \
      "The Authorization header is missing.")                                          \
    X(AUTHORIZATION, "InvalidAuthorizationHeader", 400,                                \
      "The Authorization header must be \"MNS ID:SIGNATURE\" or \"MNS4-HMAC-SHA256 "   \
      "Credential=ID/YYYYMMDD/REGION/mns/aliyun_v4_request,Signature=SIGNATURE\".")    \
    X(NO_DATE, "MissingDateHeader", 400, "The Date header is missing.")                \
    X(DATE, "InvalidDateHeader", 400, "The Date header must be an HTTP date in GMT.")  \
    X(EXPIRED, "TimeExpired", 408, "The Date header is more than 15 minutes off.")     \
    X(KEY, "InvalidAccessKeyId", 403, "The AccessKey ID does not exist.")              \
    X(SIGNATURE, "SignatureDoesNotMatch", 403,                                         \
      "The signature does not match. Check the AccessKey secret and what is signed.")  \
    X(DENIED, "AccessDenied", 403, "The access key lacks the permission.")             \
    X(DIGEST, "InvalidDegist", 400, "The Content-MD5 header does not match the body.") \
    X(URL, "InvalidRequestURL", 400, "No operation matches this method and path.")     \
    X(QUERY, "InvalidQueryString", 400,                                                \
      "A query parameter is unknown, repeated or malformed.")                          \
    X(XML, "MalformedXML", 400, "The body is not the XML that this request needs.")    \
    X(ARGUMENT, "InvalidArgument", 400, "An argument is invalid.")                     \
    X(NO_HANDLE, "MissingReceiptHandle", 400, "The ReceiptHandle is missing.")         \
    X(NO_TIMEOUT, "MissingVisibilityTimeout", 400,                                     \
      "The VisibilityTimeout is missing.")                                             \
    X(HANDLE, "ReceiptHandleError", 400,                                               \
      "The receipt handle is malformed.")                                              \
    X(NO_QUEUE, "QueueNotExist", 404, "The queue does not exist.")                     \
    X(NO_MESSAGE, "MessageNotExist", 404, "Message not exist.")                        \
    X(OTHER_QUEUE, "QueueAlreadyExist", 409,                                           \
      "The queue exists with other attributes.")                                       \
    X(QUEUE_NAME, "InvalidQueueName", 400,                                             \
      "A queue name must have only letters, digits and -, and not begin with -.")      \
    X(QUEUE_LENGTH, "QueueNameLengthError", 400,                                       \
      "A queue name must have 1 to 120 characters.")                                   \
    X(QUEUES, "QueueNumExceededLimit", 400, "There are too many queues.")              \
    X(THROTTLED, "QpsLimitExceeded", 429, "A quota is exceeded. Retry later.")         \
    X(REQUEST, "BadRequest", 400, "The request cannot be answered.")                   \
    X(INTERNAL, "InternalError", 500, "Internal error.")
/* clang-format on */

#define SMQ_FAULT_NAME(code, name, status, text) SMQ_##code,
enum smq_code { SMQ_FAULTS(SMQ_FAULT_NAME) };
#undef SMQ_FAULT_NAME

struct smq_fault {
    enum smq_code code;
    /* The error text for the client. If it is empty, the default text for `code` is
     * used. */
    char text[192];
};

/* Returns the code's name as it appears in responses, such as "QueueNotExist". */
const char *smq_code_name(enum smq_code code);

/* Returns the HTTP status for the code. */
unsigned smq_code_status(enum smq_code code);

/* Returns the fault's own text, or the default text of its code. */
const char *smq_fault_text(const struct smq_fault *fault);
/* The valid range of a numeric argument. */
struct smq_range {
    const char *name;
    uint32_t min;
    uint32_t max;
    /* The unit for the error text, with a leading space, such as " seconds". Empty if
     * there is no unit. */
    const char *unit;
};
/* Returns an InvalidArgument fault with the text that SMQ uses: "The value of NAME
 * should between MIN and MAX UNIT." */
struct smq_fault smq_fault_range(const struct smq_range *range);
/* Returns the SMQ fault for the failure code of an API request or batch entry. Code 0
 * maps to SMQ_NONE. */
struct smq_fault smq_fault_of(uint16_t failure);

#endif
