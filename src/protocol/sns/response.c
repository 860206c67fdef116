/* Writes the errors and the outer elements of SNS and STS responses. */
#include "base/text/text.h"
#include "protocol/sns/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define QUOTED_BYTES     300
#define MESSAGE_BYTES    1024
#define PARAMETER_PREFIX "Invalid parameter: "
#define SERVICE_TEXT                                                                               \
    "The AWS service '%.*s' is not supported. This endpoint serves SQS, SNS and the "              \
    "STS action GetCallerIdentity."

static const struct {
    const char *code;
    uint16_t status;
} faults[SNS_FAULT_COUNT] = {
    [SNS_INVALID_ACTION] = {"InvalidAction", 400},
    [SNS_UNSUPPORTED] = {"UnsupportedOperation", 400},
    [SNS_MALFORMED] = {"MalformedQueryString", 400},
    [SNS_VALIDATION] = {"ValidationError", 400},
    [SNS_PARAMETER] = {"InvalidParameter", 400},
    [SNS_ATTRIBUTE_VALUE] = {"ParameterValueInvalid", 400},
    [SNS_DENIED] = {"AuthorizationError", 403},
    [SNS_NOT_FOUND] = {"NotFound", 404},
    [SNS_NO_RESOURCE] = {"ResourceNotFound", 404},
    [SNS_EMPTY_BATCH] = {"EmptyBatchRequest", 400},
    [SNS_BATCH_COUNT] = {"TooManyEntriesInBatchRequest", 400},
    [SNS_BATCH_IDS] = {"BatchEntryIdsNotDistinct", 400},
    [SNS_BATCH_ID] = {"InvalidBatchEntryId", 400},
    [SNS_BATCH_SIZE] = {"BatchRequestTooLong", 400},
    [SNS_TOPIC_LIMIT] = {"TopicLimitExceeded", 403},
    [SNS_SUBSCRIPTION_LIMIT] = {"SubscriptionLimitExceeded", 403},
    [SNS_REPLAY_LIMIT] = {"ReplayLimitExceeded", 403},
    [SNS_STATE] = {"InvalidState", 400},
    [SNS_TAG_LIMIT] = {"TagLimitExceeded", 400},
    /* Every AWS SDK retries after this code. */
    [SNS_RATE_LIMIT] = {"Throttling", 400},
    [SNS_FULL] = {"Throttled", 429},
    [SNS_UNAVAILABLE] = {"ServiceUnavailable", 503},
};

int
sns_quoted_size(struct slice text)
{
    return (int)utf8_prefix(text, QUOTED_BYTES).size;
}

/* Sets the status and the headers, and stores the request id in ret_id. */
static void
put_headers(struct http_exchange *x,
            unsigned status,
            const char *content_type,
            char ret_id[UUID_TEXT_SIZE])
{
    struct uuid id = uuid7_make(x->now_ms, (uint16_t)(x->random >> 52), x->random);
    uuid_format(&id, ret_id);
    x->response.status = status;
    bytes_clear(&x->response.headers);
    bytes_printf(&x->response.headers, "Content-Type: %s\r\nx-amzn-RequestId: %.*s\r\n",
                 content_type, UUID_TEXT_SIZE, ret_id);
}

static void
put_error(struct sns_exchange *e, unsigned status, const char *code, const char *text)
{
    char id[UUID_TEXT_SIZE];
    put_headers(e->x, status, "text/xml", id);
    bytes_clear(e->out.out);
    bytes_printf(e->out.out, "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"%s\"><Error>",
                 e->xmlns);
    output_string(&e->out, "Type", status < 500 ? "Sender" : "Receiver");
    output_string(&e->out, "Code", code);
    output_text(&e->out, "Message", utf8_prefix(slice_from_text(text), MESSAGE_BYTES));
    bytes_put_text(e->out.out, "</Error>");
    output_text(&e->out, "RequestId", slice_of(id, sizeof id));
    bytes_put_text(e->out.out, "</ErrorResponse>");
}

bool
sns_fail(struct sns_exchange *e, enum sns_fault fault, const char *format, ...)
{
    /* The extra bytes let put_error() cut a long text between two UTF-8 characters. */
    char text[MESSAGE_BYTES + 8];
    va_list arguments;
    size_t begin = fault == SNS_PARAMETER ? strlen(PARAMETER_PREFIX) : 0;
    memcpy(text, PARAMETER_PREFIX, begin);
    va_start(arguments, format);
    (void)vsnprintf(text + begin, sizeof text - begin, format, arguments);
    va_end(arguments);
    put_error(e, faults[fault].status, faults[fault].code, text);
    return false;
}

struct sns_error {
    enum sns_fault fault;
    const char *text;
};

static struct sns_error
error_of_code(uint16_t code)
{
    switch (code) {
    case FAILURE_NO_QUEUE:
    case FAILURE_NO_TOPIC:
        return (struct sns_error){SNS_NOT_FOUND, "Topic does not exist"};
    case FAILURE_NO_SUBSCRIPTION:
        return (struct sns_error){SNS_NOT_FOUND, "Subscription does not exist"};
    case FAILURE_DENIED:
        return (struct sns_error){SNS_DENIED, "The access key does not have the permission "
                                              "for this action on this topic or queue."};
    case FAILURE_MOVING:
    case FAILURE_NO_MEMORY:
    case FAILURE_NO_DISK_SPACE:
        return (struct sns_error){SNS_UNAVAILABLE, failure_text(code)};
    case FAILURE_TAGS:
        return (struct sns_error){SNS_TAG_LIMIT, failure_text(code)};
    case FAILURE_QUOTA_PUBLISH_RATE:
    case FAILURE_QUOTA_PUBLISH_BYTES_RATE:
    case FAILURE_FILTER_RATE:
    case FAILURE_CHANGE_RATE:
        return (struct sns_error){SNS_RATE_LIMIT, failure_text(code)};
    default:
        break;
    }
    switch (code < FAILURE_FIRST ? FAILURE_KIND_SERVER : failure_kind(code)) {
    case FAILURE_KIND_FULL:
        return (struct sns_error){SNS_FULL, failure_text(code)};
    case FAILURE_KIND_LOGIN:
        return (struct sns_error){SNS_DENIED, failure_text(code)};
    case FAILURE_KIND_REQUEST:
    case FAILURE_KIND_ABSENT:
    case FAILURE_KIND_CONFLICT:
        return (struct sns_error){SNS_PARAMETER, failure_text(code)};
    case FAILURE_KIND_DONE:
    case FAILURE_KIND_SERVER:
        break;
    }
    return (struct sns_error){SNS_UNAVAILABLE, fault_info(FAULT_UNAVAILABLE)->text};
}

bool
sns_fail_code(struct sns_exchange *e, uint16_t code)
{
    struct sns_error error = error_of_code(code);
    return sns_fail(e, error.fault, "%s", error.text);
}

bool
sns_fail_missing(struct sns_exchange *e, const char *member)
{
    return sns_fail(e, SNS_VALIDATION, "The required parameter '%s' is missing.", member);
}

void
sns_put_entry_error(struct sns_exchange *e, uint16_t code)
{
    struct sns_error error = error_of_code(code);
    output_string(&e->out, "Code", faults[error.fault].code);
    output_string(&e->out, "Message", error.text);
    output_bool(&e->out, "SenderFault", faults[error.fault].status < 500);
}

void
sns_fail_signature(struct sns_exchange *e, struct sqs_error error)
{
    const struct fault_info *info = fault_info(error.fault);
    put_error(e, info->status, info->code, error.text == NULL ? info->text : error.text);
}

static bool
expects_json(const struct http_request *r)
{
    struct slice type = http_header(r, "content-type");
    return http_header(r, "x-amz-target").data != NULL ||
           (type.size > 0 && memmem(type.data, type.size, "json", 4) != NULL);
}

void
sns_fail_service(struct sns_exchange *e, struct slice service)
{
    char id[UUID_TEXT_SIZE];
    const char *code = faults[SNS_UNSUPPORTED].code;
    struct http_response *response = &e->x->response;
    if (expects_json(e->x->request)) {
        put_headers(e->x, faults[SNS_UNSUPPORTED].status, "application/x-amz-json-1.1", id);
        /* The name of a service contains no character that JSON must escape. */
        bytes_printf(&response->body, "{\"__type\":\"%s\",\"message\":\"" SERVICE_TEXT "\"}", code,
                     QUOTED(service));
    } else {
        sns_fail(e, SNS_UNSUPPORTED, SERVICE_TEXT, QUOTED(service));
    }
    /* The clients of REST services read the error code from this header. */
    bytes_printf(&response->headers, "x-amzn-ErrorType: %s\r\n", code);
}

void
sns_begin_response(struct sns_exchange *e, const char *action, bool has_result)
{
    bytes_printf(e->out.out, "<?xml version=\"1.0\"?>\n<%sResponse xmlns=\"%s\">", action,
                 e->xmlns);
    if (has_result)
        bytes_printf(e->out.out, "<%sResult>", action);
}

void
sns_end_response(struct sns_exchange *e, const char *action, bool has_result)
{
    char id[UUID_TEXT_SIZE];
    put_headers(e->x, 200, "text/xml", id);
    if (has_result)
        bytes_printf(e->out.out, "</%sResult>", action);
    bytes_put_text(e->out.out, "<ResponseMetadata>");
    output_text(&e->out, "RequestId", slice_of(id, sizeof id));
    bytes_printf(e->out.out, "</ResponseMetadata></%sResponse>", action);
}

void
sns_put_entry(struct sns_exchange *e, const char *key, struct slice value)
{
    output_item_begin(&e->out, "entry");
    output_string(&e->out, "key", key);
    output_text(&e->out, "value", value);
    output_item_end(&e->out, "entry");
}
