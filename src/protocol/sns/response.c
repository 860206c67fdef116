/* Writes the errors and the outer elements of SNS and STS responses. */
#include "base/text.h"
#include "protocol/sns/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define QUOTED_BYTES  300
#define MESSAGE_BYTES 1024
#define SERVICE_TEXT                                                                   \
    "The AWS service '%.*s' is not supported. This endpoint serves SQS, SNS and the "  \
    "STS action GetCallerIdentity."

static const struct {
    const char *code;
    uint16_t status;
} faults[SNS_FAULT_COUNT] = {
    [SNS_INVALID_ACTION] = {"InvalidAction", 400},
    [SNS_UNSUPPORTED] = {"UnsupportedOperation", 400},
    [SNS_MALFORMED] = {"MalformedQueryString", 400},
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
    bytes_printf(e->out.out,
                 "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"%s\"><Error>",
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
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    put_error(e, faults[fault].status, faults[fault].code, text);
    return false;
}

void
sns_fail_signature(struct sns_exchange *e, struct sqs_error error)
{
    const struct fault_info *info = fault_info(error.fault);
    put_error(e, info->status, info->code,
              error.text == NULL ? info->text : error.text);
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
        put_headers(e->x, faults[SNS_UNSUPPORTED].status, "application/x-amz-json-1.1",
                    id);
        /* The name of a service contains no character that JSON must escape. */
        bytes_printf(&response->body,
                     "{\"__type\":\"%s\",\"message\":\"" SERVICE_TEXT "\"}", code,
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
    bytes_printf(e->out.out, "<?xml version=\"1.0\"?>\n<%sResponse xmlns=\"%s\">",
                 action, e->xmlns);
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
