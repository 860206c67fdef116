/* Implements the HTTP handler for requests that are signed for an AWS service other than
 * SQS. It dispatches the SNS actions, serves the STS action GetCallerIdentity, and tells the
 * clients of all other services that their service is not supported.
 *
 * The HTTP request no longer exists when the core thread replies. http_exchange.saved_state
 * therefore holds the index of the action, the size of the region, the region, and then the
 * data that the action has saved. */
#include "base/mem.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"

#include <assert.h>

static bool
sns_nothing_respond(struct sns_exchange *e, const struct api_request *request)
{
    return request->code == 0 || sns_fail_code(e, request->code);
}

/* The lookup is linear, so frequent actions come first. */
static const struct {
    const char *name;
    struct api_request *(*request)(struct sns_exchange *e);
    bool (*respond)(struct sns_exchange *e, const struct api_request *request);
    bool has_result; /* True if the response has a ...Result element. */
} actions[] = {
    {"Publish", sns_publish_request, sns_publish_respond, true},
    {"PublishBatch", sns_publish_batch_request, sns_publish_batch_respond, true},
    {"CreateTopic", sns_create_topic_request, sns_create_topic_respond, true},
    {"DeleteTopic", sns_delete_topic_request, sns_delete_topic_respond, false},
    {"ListTopics", sns_list_topics_request, sns_list_topics_respond, true},
    {"GetTopicAttributes", sns_get_topic_request, sns_get_topic_respond, true},
    {"SetTopicAttributes", sns_set_topic_request, sns_nothing_respond, false},
    {"Subscribe", sns_subscribe_request, sns_subscribe_respond, true},
    {"Unsubscribe", sns_unsubscribe_request, sns_unsubscribe_respond, false},
    {"ListSubscriptions", sns_list_subscriptions_request, sns_list_subscriptions_respond, true},
    {"ListSubscriptionsByTopic", sns_list_by_topic_request, sns_list_subscriptions_respond, true},
    {"GetSubscriptionAttributes", sns_get_subscription_request, sns_get_subscription_respond, true},
    {"SetSubscriptionAttributes", sns_set_subscription_request, sns_set_subscription_respond,
     false},
    {"TagResource", sns_tag_request, sns_tag_respond, true},
    {"UntagResource", sns_untag_request, sns_tag_respond, true},
    {"ListTagsForResource", sns_list_tags_request, sns_list_tags_respond, true},
    {"AddPermission", sns_add_permission_request, sns_permission_respond, false},
    {"RemovePermission", sns_remove_permission_request, sns_permission_respond, false},
};

#define ACTION_COUNT (sizeof actions / sizeof actions[0])

static struct sns_exchange
exchange_of(struct http_exchange *x)
{
    bool is_sts = x->request != NULL && slice_equal_text(signature_service(x->request), "sts");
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
    return service.size > 0 && !slice_equal_text(service, "sqs");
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
    e->region = e->signer.region;
    if (!sqs_is_word(e->region))
        return sns_fail(e, SNS_MALFORMED,
                        "The region may contain only letters, digits, hyphens and underscores.");
    const char *text = params_read(&thread_context->params, e->x->request);
    return text == NULL || sns_fail(e, SNS_MALFORMED, "%s", text);
}

static void
serve_sts(struct sns_exchange *e)
{
    struct slice action = params_get(e->params, "Action");
    struct slice id = slice_of(e->signer.key->id, e->signer.key->id_size);
    if (!slice_equal_text(action, "GetCallerIdentity")) {
        sns_fail(e, SNS_INVALID_ACTION,
                 "The STS action '%.*s' is not supported. Only GetCallerIdentity is "
                 "supported, so sign requests directly with an access key.",
                 QUOTED(action));
        return;
    }
    sns_begin_response(e, "GetCallerIdentity", true);
    /* The id of an access key contains no character that XML must escape. */
    bytes_printf(e->out.out, "<Arn>" SNS_USER_ARN "%.*s</Arn>", QUOTED(id));
    output_text(&e->out, "UserId", id);
    output_string(&e->out, "Account", AWS_ACCOUNT);
    sns_end_response(e, "GetCallerIdentity", true);
}

static struct api_request *
request_action(struct sns_exchange *e)
{
    struct slice name = params_get(e->params, "Action");
    struct bytes *saved = &e->x->saved_state;
    uint8_t i = 0;
    while (i < ACTION_COUNT && !slice_equal_text(name, actions[i].name))
        i++;
    if (i == ACTION_COUNT) {
        sns_fail(e, SNS_INVALID_ACTION,
                 "The SNS action '%.*s' is unknown or not supported. Holdfast supports "
                 "topics "
                 "that deliver to SQS queues, and holdfast-sns(7) lists the actions.",
                 QUOTED(name));
        return NULL;
    }
    bytes_clear(saved);
    bytes_put_u8(saved, i);
    bytes_put_u8(saved, (uint8_t)e->region.size);
    bytes_put_slice(saved, e->region);
    struct api_request *request = actions[i].request(e);
    api_request_set_actor(request, e->signer.key, VIA_SQS);
    return request;
}

static void
trim_buffers(struct sns_thread_context *thread_context)
{
    http_trim_buffer(&thread_context->params.buffer);
    http_trim_buffer(&thread_context->scratch);
    http_trim_buffer(&thread_context->block);
    http_trim_buffer(&thread_context->text);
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
    struct api_request *request = NULL;
    bool is_sns = slice_equal_text(service, "sns");
    if (!is_sns && !slice_equal_text(service, "sts"))
        sns_fail_service(&e, service);
    else if (is_sns && read_request(&e, "sns"))
        request = request_action(&e);
    else if (!is_sns && read_request(&e, "sts"))
        serve_sts(&e);
    trim_buffers(e.thread_context);
    return request;
}

static void
build_response(struct http_exchange *x, struct api_request *request)
{
    struct sns_exchange e = exchange_of(x);
    struct reader r = reader_of(sns_contents(&x->saved_state));
    uint8_t i = read_u8(&r);
    e.region = read_slice(&r, read_u8(&r));
    e.saved = read_slice(&r, reader_left(&r));
    e.topic = name_plain(slice_of(request->queue, request->queue_size));
    assert(!r.bad && i < ACTION_COUNT);
    sns_begin_response(&e, actions[i].name, actions[i].has_result);
    if (actions[i].respond(&e, request))
        sns_end_response(&e, actions[i].name, actions[i].has_result);
    trim_buffers(e.thread_context);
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
    bytes_fini(&thread_context->scratch);
    bytes_fini(&thread_context->block);
    bytes_fini(&thread_context->text);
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
    .serves_aws = true,
    .state_new = thread_context_new,
    .state_free = thread_context_free,
    .is_for = is_for,
    .build_request = build_request,
    .build_response = build_response,
    .refuse = refuse_early,
};
