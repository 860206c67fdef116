/* Implements the HTTP handler for requests that are signed for an AWS service other than
 * SQS. It serves the STS action GetCallerIdentity, and tells the clients of all other
 * services that their service is not supported. */
#include "base/mem.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"

/* A larger buffer is freed after the exchange. */
#define RETAINED_BYTES (256u << 10)

static bool
is_text(struct slice s, const char *text)
{
    return slice_equal(s, slice_from_text(text));
}

static struct sns_exchange
exchange_of(struct http_exchange *x)
{
    bool is_sts = x->request != NULL && is_text(signature_service(x->request), "sts");
    return (struct sns_exchange){
        .x = x,
        .thread_context = x->state,
        .xmlns = is_sts ? STS_NAMESPACE : SNS_NAMESPACE,
        .out = {.out = &x->response.body, .is_xml = true},
    };
}

static bool
is_for(const struct http_request *r)
{
    struct slice service = signature_service(r);
    return service.size > 0 && !is_text(service, "sqs");
}

/* Verifies the signature and parses the parameters. Returns false after writing an
 * error. */
static bool
read_request(struct sns_exchange *e, const char *service)
{
    struct sns_thread_context *thread_context = e->thread_context;
    struct sqs_error error =
        signature_check(&thread_context->signatures, e->x, service, &e->signer);
    if (error.fault != FAULT_NONE) {
        sns_fail_signature(e, error);
        return false;
    }
    e->x->credential = e->signer.credential;
    e->params = &thread_context->params;
    const char *text = params_read(&thread_context->params, e->x->request);
    return text == NULL || sns_fail(e, SNS_MALFORMED, "%s", text);
}

static void
serve_sts(struct sns_exchange *e)
{
    struct slice action = params_get(e->params, "Action");
    struct slice id = slice_of(e->signer.key->id, e->signer.key->id_size);
    if (!is_text(action, "GetCallerIdentity")) {
        sns_fail(e, SNS_INVALID_ACTION,
                 "The STS action '%.*s' is not supported. Only GetCallerIdentity is "
                 "supported, so sign requests directly with an access key.",
                 QUOTED(action));
        return;
    }
    sns_begin_response(e, "GetCallerIdentity", true);
    /* The id of an access key contains no character that XML must escape. */
    bytes_printf(e->out.out, "<Arn>arn:aws:iam::" SQS_ACCOUNT ":user/%.*s</Arn>",
                 QUOTED(id));
    output_text(&e->out, "UserId", id);
    output_string(&e->out, "Account", SQS_ACCOUNT);
    sns_end_response(e, "GetCallerIdentity", true);
}

static void
trim_buffer(struct bytes *b)
{
    if (b->capacity > RETAINED_BYTES)
        bytes_fini(b);
}

/* The signature of a request for an unsupported service is not verified, because some
 * services sign their requests by different rules. */
static struct api_request *
build_request(struct http_exchange *x)
{
    struct sns_exchange e = exchange_of(x);
    struct slice service = signature_service(x->request);
    if (e.thread_context == NULL) {
        sns_fail(&e, SNS_UNAVAILABLE, "%s", fault_info(FAULT_UNAVAILABLE)->text);
        return NULL;
    }
    if (!is_text(service, "sts"))
        sns_fail_service(&e, service);
    else if (read_request(&e, "sts"))
        serve_sts(&e);
    trim_buffer(&e.thread_context->params.buffer);
    return NULL;
}

/* Writes the error for a request that the HTTP server rejected. This also covers a request
 * that the core thread did not reply to, whose outcome is unknown. */
static void
refuse_early(struct http_exchange *x)
{
    struct sns_exchange e = exchange_of(x);
    unsigned status = x->response.status;
    if (status >= 500)
        sns_fail(&e, SNS_UNAVAILABLE, "%s", fault_info(FAULT_UNAVAILABLE)->text);
    else
        sns_fail(&e, SNS_MALFORMED, "The request is malformed or too long.");
    x->response.status = status;
}

static void
thread_context_free(void *context)
{
    struct sns_thread_context *thread_context = context;
    if (thread_context == NULL)
        return;
    signature_checker_fini(&thread_context->signatures);
    hasher_fini(&thread_context->hasher);
    bytes_fini(&thread_context->params.buffer);
    mem_free(thread_context);
}

static void *
thread_context_new(void)
{
    struct sns_thread_context *thread_context = mem_calloc(1, sizeof *thread_context);
    signature_checker_init(&thread_context->signatures, &thread_context->hasher);
    if (hasher_init(&thread_context->hasher))
        return thread_context;
    thread_context_free(thread_context);
    return NULL;
}

const struct http_handler http_handler_sns = {
    .name = "sns",
    .state_new = thread_context_new,
    .state_free = thread_context_free,
    .is_for = is_for,
    .build_request = build_request,
    .refuse = refuse_early,
};
