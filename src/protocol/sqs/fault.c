/* Holds the table of SQS errors and maps the broker's failure codes to them. */
#include "protocol/sqs/fault.h"

#include "protocol/http/xml.h"
#include "rpc/api_request.h"
#include "rpc/error.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#define OLD        "AWS.SimpleQueueService."
#define TEXT_BYTES 768

/* clang-format off */
static const struct fault_info table[FAULT_COUNT] = {
    [FAULT_NO_TOKEN] = {"MissingAuthenticationToken", "MissingAuthenticationToken", 403,
        "The request has no signature."},
    [FAULT_UNKNOWN_KEY] = {"InvalidClientTokenId", "InvalidClientTokenId", 403,
        "There is no such access key."},
    [FAULT_SIGNATURE] = {"SignatureDoesNotMatch", "SignatureDoesNotMatch", 403,
        "The signature does not match the request. Check the secret access key."},
    [FAULT_EXPIRED] = {"RequestExpired", "RequestExpired", 403,
        "The signature has expired, or its date is more than 15 minutes from the server's time."},
    [FAULT_INCOMPLETE] = {"IncompleteSignature", "IncompleteSignature", 400,
        "The signature is incomplete or malformed."},
    [FAULT_DENIED] = {"AccessDeniedException", "AccessDenied", 403,
        "The access key does not have permission for this action on this queue."},
    [FAULT_ACTION] = {"InvalidAction", "InvalidAction", 400,
        "The action is unknown or not supported."},
    [FAULT_NO_ACTION] = {"UnknownOperationException", "UnknownOperationException", 404,
        "The request has no Action parameter."},
    [FAULT_SERIALIZATION] = {"SerializationException", "SerializationException", 400,
        "The request is not a JSON object, or a member has the wrong type."},
    [FAULT_PARAMETER] = {"InvalidParameterValueException", "InvalidParameterValue", 400,
        "A value is not valid."},
    [FAULT_MISSING] = {"MissingRequiredParameterException", "MissingParameter", 400,
        "A parameter is missing."},
    [FAULT_CONTENTS] = {"InvalidMessageContents", "InvalidMessageContents", 400,
        "A MessageBody may have only tab, LF, CR, and U+0020 to U+D7FF, U+E000 to U+FFFD, U+10000 to U+10FFFF in it."},
    [FAULT_ATTRIBUTE_NAME] = {"InvalidAttributeName", "InvalidAttributeName", 400,
        "The queue attribute is unknown or cannot be set."},
    [FAULT_ATTRIBUTE_VALUE] = {"InvalidAttributeValue", "InvalidAttributeValue", 400,
        "The value of a queue attribute is not valid."},
    [FAULT_HANDLE] = {"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400,
        "The receipt handle is not valid for this queue."},
    [FAULT_EMPTY_BATCH] = {"EmptyBatchRequest", OLD "EmptyBatchRequest", 400,
        "The batch has no entries."},
    [FAULT_BATCH_COUNT] = {"TooManyEntriesInBatchRequest", OLD "TooManyEntriesInBatchRequest", 400,
        "A batch can have at most 10 entries."},
    [FAULT_BATCH_IDS] = {"BatchEntryIdsNotDistinct", OLD "BatchEntryIdsNotDistinct", 400,
        "Two entries of the batch have the same Id."},
    [FAULT_BATCH_ID] = {"InvalidBatchEntryId", OLD "InvalidBatchEntryId", 400,
        "The Id of a batch entry must be 1 to 80 letters, digits, hyphens and underscores."},
    [FAULT_BATCH_SIZE] = {"BatchRequestTooLong", OLD "BatchRequestTooLong", 400,
        "The messages of a batch are too large in total."},
    [FAULT_NO_QUEUE] = {"QueueDoesNotExist", OLD "NonExistentQueue", 400,
        "The specified queue does not exist."},
    [FAULT_QUEUE_EXISTS] = {"QueueNameExists", "QueueAlreadyExists", 400,
        "A queue with this name already exists with different attributes."},
    [FAULT_PURGE] = {"PurgeQueueInProgress", OLD "PurgeQueueInProgress", 403,
        "The queue was purged less than 60 seconds ago."},
    [FAULT_NO_RESOURCE] = {"ResourceNotFoundException", "ResourceNotFoundException", 404,
        "There is no such queue, or no such running task."},
    [FAULT_UNSUPPORTED] = {"UnsupportedOperation", OLD "UnsupportedOperation", 400,
        "The queue does not support this operation."},
    [FAULT_OVER_LIMIT] = {"OverLimit", "OverLimit", 403,
        "The limit on queues or in-flight messages has been reached."},
    [FAULT_THROTTLED] = {"RequestThrottled", "RequestThrottled", 403,
        "The queue is full. Retry after messages have been consumed."},
    [FAULT_UNAVAILABLE] = {"ServiceUnavailable", "ServiceUnavailable", 503,
        "The service is temporarily unavailable. Retry the request."},
};
/* clang-format on */

const struct fault_info *
fault_info(enum sqs_fault fault)
{
    assert(fault > FAULT_NONE && fault < FAULT_COUNT);
    return &table[fault];
}

struct sqs_error
sqs_refusef(enum sqs_fault fault, const char *format, ...)
{
    static _Thread_local char text[TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (!xml_is_text(slice_from_text(text)))
        for (char *c = text; *c != '\0'; c++)
            if (*c < ' ' || *c > '~')
                *c = '?';
    return sqs_refuse(fault, text);
}

struct sqs_error
sqs_missing(const char *parameter)
{
    return sqs_refusef(FAULT_MISSING, "The parameter %s is missing or empty.", parameter);
}

struct sqs_error
sqs_invalid_attribute(const char *attribute, const char *reason)
{
    return sqs_refusef(FAULT_ATTRIBUTE_VALUE, "Invalid value for the parameter %s. Reason: %s.",
                       attribute, reason);
}

/* Maps a failure that has no specific SQS error, according to how the client can react
 * to it. The code may be from a later release. */
static struct sqs_error
fault_of_kind(uint16_t code)
{
    const char *text = code >= FAILURE_LATER_FIRST ? failure_text(code) : NULL;
    switch (failure_kind(code)) {
    case FAILURE_KIND_DONE:
        return sqs_no_error();
    case FAILURE_KIND_FULL:
        return sqs_refuse(FAULT_THROTTLED, failure_text(code));
    case FAILURE_KIND_SERVER:
        return sqs_refuse(FAULT_UNAVAILABLE, text);
    case FAILURE_KIND_LOGIN:
        return sqs_refuse(FAULT_DENIED, text);
    case FAILURE_KIND_REQUEST:
    case FAILURE_KIND_ABSENT:
    case FAILURE_KIND_CONFLICT:
        break;
    }
    return sqs_refuse(FAULT_PARAMETER, text);
}

struct sqs_error
fault_of_code(uint16_t code)
{
    switch (code) {
    case 0:
        return sqs_no_error();
    case FAILURE_NO_QUEUE:
        return sqs_refuse(FAULT_NO_QUEUE, NULL);
    case FAILURE_QUEUE_DIFFERS:
        return sqs_refuse(FAULT_QUEUE_EXISTS, NULL);
    case FAILURE_QUEUES:
    case FAILURE_LEASES:
        return sqs_refuse(FAULT_OVER_LIMIT, NULL);
    case FAILURE_NO_TARGET:
        return sqs_refuse(FAULT_PARAMETER,
                          "The dead letter queue in RedrivePolicy does not exist.");
    case FAILURE_MOVING:
    case FAILURE_NO_MEMORY:
    case FAILURE_NO_DISK_SPACE:
        return sqs_refuse(FAULT_UNAVAILABLE, failure_text(code));
    case FAILURE_THROUGHPUT_LIMIT:
        return sqs_refuse(FAULT_ATTRIBUTE_VALUE, failure_text(code));
    case FAILURE_NO_LEASE:
    case FAILURE_GONE:
        return sqs_refuse(FAULT_PARAMETER,
                          "The message is not in flight under this ReceiptHandle.");
    case FAILURE_BODY_SIZE:
        return sqs_refuse(FAULT_PARAMETER,
                          "The message is longer than the queue's MaximumMessageSize.");
    case FAILURE_NO_TASK:
        return sqs_refuse(FAULT_NO_RESOURCE,
                          "The task in TaskHandle does not exist or is not running.");
    case FAILURE_TASK_RUNNING:
        return sqs_refuse(FAULT_PARAMETER,
                          "A message move task is already running for this queue.");
    case FAILURE_NO_DEDUP:
        return sqs_refuse(FAULT_PARAMETER,
                          "MessageDeduplicationId is required, because the queue does "
                          "not have ContentBasedDeduplication enabled.");
    case FAILURE_PURGED:
        return sqs_refuse(FAULT_PURGE, NULL);
    case FAILURE_NO_SOURCE:
        return sqs_refuse(FAULT_PARAMETER,
                          "The SourceArn is not the dead letter queue of any queue.");
    case FAILURE_IS_TOPIC:
    case FAILURE_IN_USE:
    case FAILURE_PAUSED:
    case FAILURE_FORMAT_VERSION:
        return sqs_refuse(FAULT_UNSUPPORTED, failure_text(code));
    case FAILURE_DAY_LIMIT:
    case FAILURE_QUOTA_QUEUES:
        return sqs_refuse(FAULT_OVER_LIMIT, failure_text(code));
    case FAILURE_DENIED:
    case FAILURE_DLQ_PERMISSION:
        return sqs_refuse(FAULT_DENIED, failure_text(code));
    case FAILURE_REQUEST_SIZE:
    case FAILURE_TAG:
    case FAILURE_TAGS:
    case FAILURE_METADATA_SIZE:
    case FAILURE_REDRIVE_DENIED:
    case FAILURE_LABELS:
    case FAILURE_FILTER_WORK:
        return sqs_refuse(FAULT_PARAMETER, failure_text(code));
    default:
        return fault_of_kind(code);
    }
}
