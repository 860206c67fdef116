/* Implements the SNS actions on subscriptions. Only the protocol sqs is supported. The broker
 * checks the permissions for these actions (broker/stateless/api_subscription.c). */
#include "base/json/json.h"
#include "base/text/calendar.h"
#include "base/text/text.h"
#include "filter/predicate.h"
#include "protocol/http/xml.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"
#include "rpc/api_subscription.h"

#include <string.h>

#define REPLAY_POLICY_BYTES  512
#define TIME_BYTES           40
#define ARN_BYTES            512
#define REDRIVE_POLICY_BYTES 2048
/* The text that precedes the name of an attribute in the errors of Subscribe. */
#define SUBSCRIBE_REASON     "Attributes Reason: "

/* Stores the name of the queue in an ARN of SQS. Returns false if the text is no such ARN. */
static bool
parse_queue_arn(struct slice text, struct slice *ret_queue)
{
    struct arn arn;
    if (text.size > ARN_BYTES || !xml_is_text(text) || !arn_parse(text, &arn) ||
        !slice_equal_text(arn.service, "sqs"))
        return false;
    *ret_queue = arn.resource;
    return arn.resource.size > 0 && arn.resource.size <= API_NAME_BYTES;
}

/* Stores the name of the queue in a RedrivePolicy, borrowed from `buffer`. Returns NULL, or the
 * reason why the policy is invalid. */
static const char *
parse_redrive_policy(struct slice text, struct bytes *buffer, struct slice *ret_queue)
{
    struct json_object policy;
    json_object_init(&policy);
    bytes_clear(buffer);
    bool is_object = text.size > 0 && text.size <= REDRIVE_POLICY_BYTES &&
                     json_parse(&policy, text) == JSON_IS_OBJECT;
    const struct json_member *arn = json_find(&policy, "deadLetterTargetArn");
    const char *reason = NULL;
    if (!is_object)
        reason = "The value must be a JSON object of at most 2048 bytes.";
    else if (arn == NULL || arn->type != JSON_STRING ||
             json_unescape(arn->value, buffer) != ST_OK ||
             !parse_queue_arn(sns_contents(buffer), ret_queue))
        reason = "deadLetterTargetArn must be the ARN of an SQS queue";
    else if (policy.count > 1)
        reason = "deadLetterTargetArn must be the only member";
    json_object_fini(&policy);
    return reason;
}

static bool
set_redrive_policy(struct sns_exchange *e,
                   const char *reason_prefix,
                   struct slice value,
                   struct api_subscription *s)
{
    s->sets |= API_SETS_FALLBACK;
    s->redrive_policy = value;
    if (value.size == 0)
        return true;
    const char *reason = parse_redrive_policy(value, &e->thread_context->text, &s->fallback);
    if (reason == NULL && name_is_fifo(s->fallback) && !name_is_fifo(e->topic))
        reason = "A FIFO queue cannot be the dead-letter queue of a standard topic.";
    return reason == NULL ||
           sns_fail(e, SNS_PARAMETER, "%sRedrivePolicy: %s", reason_prefix, reason);
}

/* Parses a member of a ReplayPolicy that has an absolute time. `member` may be NULL. */
static bool
parse_point(const struct json_member *member, uint64_t *ret_ms)
{
    char text[TIME_BYTES + 2] = "";
    if (member == NULL || member->type != JSON_STRING || member->value.size > TIME_BYTES)
        return false;
    memcpy(text, member->value.data, member->value.size);
    if (calendar_parse(text, 0, ret_ms) == ST_OK)
        return *ret_ms > 0;
    text[member->value.size] = 'Z'; /* A time without a zone is in UTC. */
    return calendar_parse(text, 0, ret_ms) == ST_OK && *ret_ms > 0;
}

/* Stores the times of a ReplayPolicy in *s. Returns NULL, or the reason why the policy is
 * invalid. */
static const char *
read_replay_policy(const struct json_object *policy, struct api_subscription *s)
{
    const struct json_member *type = json_find(policy, "PointType");
    const struct json_member *end = json_find(policy, "EndingPoint");
    if (type == NULL || !slice_equal_text(type->value, "Timestamp"))
        return "PointType must be Timestamp.";
    if (!parse_point(json_find(policy, "StartingPoint"), &s->replay_from_ms))
        return "StartingPoint must be a time such as 2026-11-09T10:00:00.000Z.";
    if (end != NULL && end->type != JSON_NULL &&
        (!parse_point(end, &s->replay_until_ms) || s->replay_until_ms < s->replay_from_ms))
        return "EndingPoint must be a time that is not before StartingPoint.";
    if (policy->count > (end == NULL ? 2u : 3u))
        return "The only members are PointType, StartingPoint and EndingPoint.";
    return NULL;
}

static bool
set_replay_policy(struct sns_exchange *e,
                  const char *reason_prefix,
                  struct slice value,
                  struct api_subscription *s)
{
    struct json_object policy;
    const char *reason = NULL;
    s->sets |= API_SETS_REPLAY;
    if (value.size == 0)
        return true;
    json_object_init(&policy);
    if (value.size > REPLAY_POLICY_BYTES || json_parse(&policy, value) != JSON_IS_OBJECT) {
        reason = "The value must be a JSON object of at most 512 bytes.";
    } else if (policy.count > 0) {
        s->replay_policy = value;
        reason = read_replay_policy(&policy, s);
    }
    json_object_fini(&policy);
    return reason == NULL ||
           sns_fail(e, SNS_PARAMETER, "%sReplayPolicy: %s", reason_prefix, reason);
}

/* Adds one attribute to *s. A filter policy is not validated yet, because its rules depend on
 * another attribute. */
static bool
assign(struct sns_exchange *e,
       const char *reason_prefix,
       struct slice name,
       struct slice value,
       struct api_subscription *s)
{
    if (slice_equal_text(name, "RawMessageDelivery")) {
        s->sets |= API_SETS_RAW;
        return sns_parse_bool(value, &s->is_raw) ||
               sns_fail(e, SNS_PARAMETER,
                        "%sRawMessageDelivery: The value '%.*s' is neither true nor false.",
                        reason_prefix, QUOTED(value));
    }
    if (slice_equal_text(name, "FilterPolicyScope")) {
        s->sets |= API_SETS_SCOPE;
        s->filters_body = slice_equal_text(value, "MessageBody");
        return s->filters_body || slice_equal_text(value, "MessageAttributes") ||
               sns_fail(e, SNS_PARAMETER,
                        "%sFilterPolicyScope: The value '%.*s' is neither "
                        "MessageAttributes nor MessageBody.",
                        reason_prefix, QUOTED(value));
    }
    if (slice_equal_text(name, "FilterPolicy")) {
        s->sets |= API_SETS_POLICY;
        s->policy = value;
        return true;
    }
    if (slice_equal_text(name, "RedrivePolicy"))
        return set_redrive_policy(e, reason_prefix, value, s);
    if (slice_equal_text(name, "ReplayPolicy"))
        return set_replay_policy(e, reason_prefix, value, s);
    if (!slice_equal_text(name, "DeliveryPolicy") && !slice_equal_text(name, "SubscriptionRoleArn"))
        return sns_fail(e, SNS_PARAMETER,
                        "%sAttributeName Reason: The attribute '%.*s' is unknown or cannot "
                        "be set",
                        reason_prefix, QUOTED(name));
    return value.size == 0 || slice_equal_text(value, "{}") ||
           sns_fail(e, SNS_PARAMETER, "%s%.*s: The attribute does not apply to the protocol sqs.",
                    reason_prefix, QUOTED(name));
}

/* Validates s->policy in the given language, so that the leader spends no time on most invalid
 * policies. Replaces a policy without conditions by the empty text. */
static bool
check_policy(struct sns_exchange *e,
             const char *reason_prefix,
             enum filter_language language,
             struct api_subscription *s)
{
    struct filter_error error;
    if (s->policy.size == 0)
        return true;
    struct predicate *p = predicate_compile(language, s->policy, &error);
    if (p == NULL)
        return sns_fail(e, SNS_PARAMETER, "%s%s", reason_prefix, error.text);
    if (predicate_is_empty(p))
        s->policy = slice_of(NULL, 0);
    predicate_free(p);
    return true;
}

static struct api_request *
request_with(struct sns_exchange *e, enum api_operation operation, const struct api_subscription *s)
{
    struct api_request *request = sns_request_new(e, operation, 0, 0);
    if (request != NULL)
        api_subscription_put(&request->subscription, s);
    return request;
}

/* Writes the error for a failure to create or change a subscription. */
static bool
fail_change(struct sns_exchange *e, const char *reason_prefix, const struct api_request *request)
{
    struct slice filter_error = sns_contents(&request->names);
    switch (request->code) {
    case FAILURE_BOUND:
        /* MassTransit looks for the word "exists" in this message. */
        return sns_fail(e, SNS_PARAMETER,
                        SUBSCRIBE_REASON "A subscription of this queue to the topic "
                                         "exists, but has different attributes");
    case FAILURE_TOPIC_FILTER:
        return sns_fail(e, SNS_PARAMETER, "%s%.*s", reason_prefix, QUOTED(filter_error));
    case FAILURE_NO_TARGET:
        return sns_fail(e, SNS_PARAMETER,
                        "%sRedrivePolicy: If the subscribed queue is a FIFO queue, its "
                        "dead-letter queue must be one too.",
                        reason_prefix);
    case FAILURE_SETTING:
        return sns_fail(e, SNS_PARAMETER,
                        "%sReplayPolicy: The topic must be a FIFO topic with an ArchivePolicy.",
                        reason_prefix);
    case FAILURE_RANGE:
        return sns_fail(e, SNS_PARAMETER,
                        "%sReplayPolicy: StartingPoint must be between the topic's "
                        "BeginningArchiveTime and now.",
                        reason_prefix);
    case FAILURE_DAY_LIMIT:
        return sns_fail(e, SNS_REPLAY_LIMIT, "%s", failure_text(request->code));
    case FAILURE_NAME:
        return sns_fail(e, SNS_PARAMETER,
                        "SQS endpoint ARN Reason: The Endpoint or the RedrivePolicy has an "
                        "invalid queue name");
    case FAILURE_SUBSCRIPTIONS:
    case FAILURE_QUOTA_QUEUES:
        return sns_fail(e, SNS_SUBSCRIPTION_LIMIT, "%s", failure_text(request->code));
    case FAILURE_DENIED:
        return sns_fail(e, SNS_DENIED,
                        "The access key needs the permission manage or admin on the topic "
                        "and on the queue, and the permission publish on the queue that a "
                        "RedrivePolicy names.");
    default:
        return sns_fail_code(e, request->code);
    }
}

/* --- Subscribe and Unsubscribe --- */

static bool
read_endpoint(struct sns_exchange *e, struct api_subscription *s)
{
    s->endpoint = params_get(e->params, "Endpoint");
    if (!parse_queue_arn(s->endpoint, &s->queue))
        return sns_fail(e, SNS_PARAMETER,
                        "Endpoint Reason: The value must be the ARN of an SQS queue");
    return !name_is_fifo(s->queue) || name_is_fifo(e->topic) ||
           sns_fail(e, SNS_PARAMETER,
                    "Endpoint Reason: A FIFO queue can subscribe only to a FIFO topic");
}

/* ReturnSubscriptionArn makes no difference, because a subscription needs no confirmation. */
struct api_request *
sns_subscribe_request(struct sns_exchange *e)
{
    const struct row *rows = e->thread_context->rows;
    struct api_subscription s = {.principal = slice_of(e->signer.key->id, e->signer.key->id_size)};
    size_t count;
    if (!sns_read_topic(e, "TopicArn") || !sns_read_attributes(e, &count))
        return NULL;
    for (size_t i = 0; i < count; i++)
        if (!assign(e, SUBSCRIBE_REASON, rows[i].fields[0], rows[i].fields[1], &s))
            return NULL;
    /* Treat an empty policy of any kind as omitted, so that it does not
     * conflict with the value in an existing subscription. */
    if (s.policy.size == 0)
        s.sets &= (uint8_t)~API_SETS_POLICY;
    if (s.replay_policy.size == 0)
        s.sets &= (uint8_t)~API_SETS_REPLAY;
    if (s.fallback.size == 0)
        s.sets &= (uint8_t)~API_SETS_FALLBACK;
    if (!check_policy(e, SUBSCRIBE_REASON, s.filters_body ? FILTER_SNS_BODY : FILTER_SNS_ATTRIBUTES,
                      &s))
        return NULL;
    struct slice protocol = params_get(e->params, "Protocol");
    if (slice_equal_text(protocol, "sqs") || slice_equal_text(protocol, "SQS"))
        return read_endpoint(e, &s) ? request_with(e, API_SUBSCRIPTION_CREATE, &s) : NULL;
    /* SNS reports a missing topic before an invalid protocol, so look the topic up first. */
    bytes_put(&e->x->saved_state, protocol.data, (size_t)sns_quoted_size(protocol));
    return sns_request_new(e, API_TOPIC_GET, ACCESS_ANY, 0);
}

/* Decodes the one subscription in a successful reply. */
static bool
read_reply(struct sns_exchange *e,
           const struct api_request *request,
           struct api_subscription *ret_subscription)
{
    struct reader r = reader_of(sns_contents(&request->names));
    return api_subscription_next(&r, ret_subscription) || sns_fail_code(e, FAILURE_INTERNAL);
}

bool
sns_subscribe_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct api_subscription s;
    if (request->code != 0)
        return fail_change(e, SUBSCRIBE_REASON, request);
    if (request->operation == API_TOPIC_GET)
        return sns_fail(e, SNS_PARAMETER,
                        "Protocol Reason: The protocol '%.*s' is not supported. Holdfast "
                        "delivers only to queues, with the protocol sqs",
                        QUOTED(e->saved));
    if (!read_reply(e, request, &s))
        return false;
    output_text(&e->out, "SubscriptionArn", sns_arn_of(e, e->topic, &s.id));
    return true;
}

struct api_request *
sns_unsubscribe_request(struct sns_exchange *e)
{
    struct api_subscription s = {.sets = 0};
    return sns_read_subscription(e, &s.id) ? request_with(e, API_SUBSCRIPTION_DELETE, &s) : NULL;
}

bool
sns_unsubscribe_respond(struct sns_exchange *e, const struct api_request *request)
{
    return request->code == 0 || request->code == FAILURE_NO_SUBSCRIPTION ||
           sns_fail_code(e, request->code);
}

/* --- Attributes --- */

/* Only the leader knows the subscription's FilterPolicyScope. The policy is validated here for
 * the scope MessageBody, which accepts the most policies, and the leader validates it again. */
struct api_request *
sns_set_subscription_request(struct sns_exchange *e)
{
    struct api_subscription s = {.sets = 0};
    if (!sns_read_subscription(e, &s.id) ||
        !assign(e, "", params_get(e->params, "AttributeName"),
                params_get(e->params, "AttributeValue"), &s) ||
        !check_policy(e, "", FILTER_SNS_BODY, &s))
        return NULL;
    return request_with(e, API_SUBSCRIPTION_SET, &s);
}

bool
sns_set_subscription_respond(struct sns_exchange *e, const struct api_request *request)
{
    return request->code == 0 || fail_change(e, "", request);
}

struct api_request *
sns_get_subscription_request(struct sns_exchange *e)
{
    struct api_subscription s = {.sets = 0};
    return sns_read_subscription(e, &s.id) ? request_with(e, API_SUBSCRIPTION_GET, &s) : NULL;
}

/* Returns the concatenation of `before`, the queue's ARN and `after`. The result is
 * borrowed from the scratch buffer. */
static struct slice
queue_arn_in(struct sns_exchange *e, const char *before, struct slice queue, const char *after)
{
    struct bytes *out = &e->thread_context->scratch;
    bytes_clear(out);
    bytes_printf(out, "%s" SQS_ARN "%.*s:" AWS_ACCOUNT ":%.*s%s", before, QUOTED(e->region),
                 QUOTED(queue), after);
    return sns_contents(out);
}

/* Writes the fields that both a list of subscriptions and the map of attributes have. */
static void
put_summary(struct sns_exchange *e,
            const struct api_subscription *s,
            void (*put)(struct sns_exchange *e, const char *key, struct slice value))
{
    put(e, "SubscriptionArn", sns_arn_of(e, s->topic, &s->id));
    put(e, "TopicArn", sns_arn_of(e, s->topic, NULL));
    put(e, "Protocol", slice_from_text("sqs"));
    put(e, "Endpoint", s->endpoint.size > 0 ? s->endpoint : queue_arn_in(e, "", s->queue, ""));
    put(e, "Owner", slice_from_text(AWS_ACCOUNT));
}

/* Returns the subscription's RedrivePolicy. That is the text that the client has set,
 * as long as it names the current fallback queue. If an operator has since changed that
 * queue, returns a generated policy. */
static struct slice
redrive_policy_of(struct sns_exchange *e, const struct api_subscription *s)
{
    struct slice queue;
    if (parse_redrive_policy(s->redrive_policy, &e->thread_context->text, &queue) == NULL &&
        slice_equal(queue, s->fallback))
        return s->redrive_policy;
    return queue_arn_in(e, "{\"deadLetterTargetArn\":\"", s->fallback, "\"}");
}

bool
sns_get_subscription_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct bytes *principal = &e->thread_context->block;
    struct api_subscription s;
    if (request->code != 0)
        return sns_fail_code(e, request->code);
    if (!read_reply(e, request, &s))
        return false;
    output_item_begin(&e->out, "Attributes");
    put_summary(e, &s, sns_put_entry);
    sns_put_entry(e, "PendingConfirmation", slice_from_text("false"));
    sns_put_entry(e, "ConfirmationWasAuthenticated", slice_from_text("true"));
    sns_put_entry(e, "RawMessageDelivery", slice_from_text(s.is_raw ? "true" : "false"));
    if (s.principal.size > 0) {
        bytes_clear(principal);
        bytes_printf(principal, SNS_USER_ARN "%.*s", QUOTED(s.principal));
        sns_put_entry(e, "SubscriptionPrincipal", sns_contents(principal));
    }
    if (s.replay_policy.size > 0) {
        static const char *const statuses[] = {[API_REPLAY_PENDING] = "Pending",
                                               [API_REPLAY_RUNNING] = "In Progress",
                                               [API_REPLAY_COMPLETED] = "Completed",
                                               [API_REPLAY_FAILED] = "Failed"};
        sns_put_entry(e, "ReplayPolicy", s.replay_policy);
        sns_put_entry(e, "ReplayStatus", slice_from_text(statuses[s.replay_status]));
    }
    if (s.policy.size > 0) {
        sns_put_entry(e, "FilterPolicy", s.policy);
        sns_put_entry(e, "FilterPolicyScope",
                      slice_from_text(s.filters_body ? "MessageBody" : "MessageAttributes"));
    }
    if (s.fallback.size > 0)
        sns_put_entry(e, "RedrivePolicy", redrive_policy_of(e, &s));
    output_item_end(&e->out, "Attributes");
    return true;
}

/* --- Lists --- */

struct api_request *
sns_list_subscriptions_request(struct sns_exchange *e)
{
    struct api_subscription after = {.sets = 0};
    return sns_read_token(e, &after.topic, &after.queue)
               ? request_with(e, API_SUBSCRIPTION_LIST, &after)
               : NULL;
}

struct api_request *
sns_list_by_topic_request(struct sns_exchange *e)
{
    return sns_read_topic(e, "TopicArn") ? sns_list_subscriptions_request(e) : NULL;
}

static void
put_member(struct sns_exchange *e, const char *key, struct slice value)
{
    output_text(&e->out, key, value);
}

bool
sns_list_subscriptions_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct reader r = reader_of(sns_contents(&request->names));
    struct api_subscription s, last = {.sets = 0};
    if (request->code != 0)
        return sns_fail_code(e, request->code);
    output_item_begin(&e->out, "Subscriptions");
    for (; api_subscription_next(&r, &s); last = s) {
        if (s.topic.size == 0 || s.queue.size == 0)
            continue; /* The row is only the position of the next page. */
        output_item_begin(&e->out, "member");
        put_summary(e, &s, put_member);
        output_item_end(&e->out, "member");
    }
    output_item_end(&e->out, "Subscriptions");
    if (request->has_more)
        sns_put_token(e, last.topic, last.queue);
    return true;
}
