/* Validates the JSON attributes of queues, and implements AddPermission and RemovePermission,
 * which edit the attribute Policy. */
#include "protocol/sqs/policy.h"

#include "base/json/json_walk.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/sqs/internal.h"

#define ACCESS_POLICY_BYTES  (64u << 10)
#define REDRIVE_POLICY_BYTES 4096 /* This limit also applies to RedriveAllowPolicy. */
#define RECEIVES_MAX         1000
#define SOURCES_MAX          10
#define ACTIONS_MAX          7
#define ACCOUNT_DIGITS       12
#define ARN_FIELDS           6

/* Starts a walk and enters the outermost object. Returns false unless the text is a well-formed
 * JSON object of at most max_bytes. */
static bool
enter_object(struct json_walk *walk, struct slice text, size_t max_bytes)
{
    struct json_item item;
    if (text.size > max_bytes || !utf8_is_valid(text))
        return false;
    json_walk_begin(walk, text);
    if (!json_walk_next(walk, &item) || item.type != JSON_OBJECT)
        return false;
    struct json_walk rest = *walk;
    json_walk_skip(&rest);
    return json_walk_is_done(&rest);
}

static struct sqs_error
refuse_syntax(enum sqs_fault fault, const char *attribute, unsigned max_bytes)
{
    return sqs_refusef(fault,
                       "Invalid value for the parameter %s. Reason: It must be a JSON "
                       "object of at most %u bytes.",
                       attribute, max_bytes);
}

/* Returns the queue name in a JSON string of the form arn:PARTITION:sqs:REGION:ACCOUNT:NAME.
 * Returns an empty slice for any other value. */
static struct slice
queue_in_arn(const struct json_item *item)
{
    struct slice rest = item->raw;
    struct slice fields[ARN_FIELDS - 1];
    if (item->type != JSON_STRING || item->has_escape)
        return slice_of(NULL, 0);
    for (size_t i = 0; i < ARN_FIELDS - 1; i++)
        fields[i] = split_next(&rest, ':');
    bool is_valid = slice_equal_text(fields[0], "arn") && slice_equal_text(fields[2], "sqs") &&
                    rest.size <= API_NAME_BYTES && !slice_contains(rest, slice_from_text(":"));
    return is_valid ? rest : slice_of(NULL, 0);
}

/* Stores one member of a RedrivePolicy. Returns NULL, or the reason why the member is invalid. */
static const char *
read_redrive_member(const struct json_item *item, struct redrive_policy *policy)
{
    int64_t count;
    if (slice_equal_text(item->key, "deadLetterTargetArn")) {
        policy->queue = queue_in_arn(item);
        return policy->queue.size > 0 ? NULL : "deadLetterTargetArn must be the ARN of a queue";
    }
    if (!slice_equal_text(item->key, "maxReceiveCount"))
        return "Its only members are deadLetterTargetArn and maxReceiveCount";
    if ((item->type != JSON_NUMBER && item->type != JSON_STRING) ||
        json_integer(item->raw, &count) != ST_OK || count < 1 || count > RECEIVES_MAX)
        return "maxReceiveCount must be an integer from 1 to 1000";
    policy->max_receives = (uint32_t)count;
    policy->is_count_quoted = item->type == JSON_STRING;
    return NULL;
}

struct sqs_error
redrive_policy_parse(struct slice text, struct redrive_policy *ret_policy)
{
    struct json_walk walk;
    struct json_item item;
    const char *reason = NULL;
    *ret_policy = (struct redrive_policy){.max_receives = 0};
    if (!enter_object(&walk, text, REDRIVE_POLICY_BYTES))
        return refuse_syntax(FAULT_PARAMETER, REDRIVE_POLICY, REDRIVE_POLICY_BYTES);
    while (reason == NULL && json_walk_next(&walk, &item))
        reason = read_redrive_member(&item, ret_policy);
    if (reason == NULL && (ret_policy->queue.size == 0 || ret_policy->max_receives == 0))
        reason = ret_policy->queue.size == 0 ? "deadLetterTargetArn is missing"
                                             : "maxReceiveCount is missing";
    if (reason == NULL)
        return sqs_no_error();
    return sqs_refusef(FAULT_PARAMETER,
                       "Value %.*s for parameter RedrivePolicy is invalid. Reason: %s.",
                       SQS_SHOWN(text), reason);
}

/* Consumes the members of a RedriveAllowPolicy. Returns NULL, or the reason why it is invalid. */
static const char *
read_allow_policy(struct json_walk *walk)
{
    struct json_item item;
    struct slice permission = {NULL, 0};
    unsigned sources = 0;
    while (json_walk_next(walk, &item)) {
        if (slice_equal_text(item.key, "redrivePermission") && item.type == JSON_STRING) {
            permission = item.raw;
        } else if (slice_equal_text(item.key, "sourceQueueArns") && item.type == JSON_ARRAY) {
            for (; json_walk_next(walk, &item); sources++)
                if (queue_in_arn(&item).size == 0)
                    return "Each element of sourceQueueArns must be the ARN of a queue";
        } else if (!slice_equal_text(item.key, "sourceQueueArns") || item.type != JSON_NULL) {
            return "Its only members are the string redrivePermission and the array "
                   "sourceQueueArns";
        }
    }
    if (slice_equal_text(permission, "byQueue"))
        return sources > 0 && sources <= SOURCES_MAX ? NULL
                                                     : "byQueue requires 1 to 10 sourceQueueArns";
    if (!slice_equal_text(permission, "allowAll") && !slice_equal_text(permission, "denyAll"))
        return "redrivePermission must be allowAll, denyAll or byQueue";
    return sources == 0 ? NULL : "sourceQueueArns is allowed only with byQueue";
}

struct sqs_error
redrive_allow_policy_check(struct slice text)
{
    struct json_walk walk;
    if (!enter_object(&walk, text, REDRIVE_POLICY_BYTES))
        return refuse_syntax(FAULT_ATTRIBUTE_VALUE, METADATA_REDRIVE_ALLOW, REDRIVE_POLICY_BYTES);
    const char *reason = read_allow_policy(&walk);
    return reason == NULL ? sqs_no_error() : sqs_invalid_attribute(METADATA_REDRIVE_ALLOW, reason);
}

struct sqs_error
access_policy_check(struct slice text)
{
    struct json_walk walk;
    struct json_item item;
    bool is_valid = true;
    if (!enter_object(&walk, text, ACCESS_POLICY_BYTES))
        return refuse_syntax(FAULT_ATTRIBUTE_VALUE, METADATA_POLICY, ACCESS_POLICY_BYTES);
    while (is_valid && json_walk_next(&walk, &item)) {
        bool is_statement = slice_equal_text(item.key, "Statement");
        if (is_statement && item.type == JSON_ARRAY) {
            while (is_valid && json_walk_next(&walk, &item))
                if ((is_valid = item.type == JSON_OBJECT))
                    json_walk_skip(&walk);
            continue;
        }
        is_valid = !is_statement || item.type == JSON_OBJECT;
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY)
            json_walk_skip(&walk);
    }
    return is_valid ? sqs_no_error()
                    : sqs_invalid_attribute(METADATA_POLICY,
                                            "Statement must be an object or an array of objects");
}

/* --- AddPermission and RemovePermission --- */

static struct sqs_error
refuse_value(const char *parameter, struct slice value, const char *reason)
{
    return sqs_refusef(FAULT_PARAMETER, "Value %.*s for parameter %s is invalid. Reason: %s.",
                       SQS_SHOWN(value), parameter, reason);
}

static struct sqs_error
check_label(struct slice label)
{
    if (label.size == 0)
        return sqs_missing("Label");
    return sqs_is_identifier(label)
               ? sqs_no_error()
               : refuse_value("Label", label,
                              "It must be 1 to 80 letters, digits, hyphens and "
                              "underscores");
}

static struct sqs_error
check_accounts(const struct sqs_names *accounts)
{
    if (accounts->count == 0 || accounts->has_more)
        return sqs_refusef(FAULT_PARAMETER, "AWSAccountIds must list 1 to %d accounts.", SQS_NAMES);
    for (unsigned i = 0; i < accounts->count; i++) {
        struct slice id = accounts->items[i];
        uint64_t number;
        if (id.size != ACCOUNT_DIGITS || !decimal_parse(id, UINT64_MAX, &number))
            return refuse_value("AWSAccountIds", id, "An account id has 12 digits");
    }
    return sqs_no_error();
}

/* Returns true if SQS lets the owner of a queue grant the action to another account. */
static bool
is_grantable(struct slice action)
{
    static const char *const names[] = {
        "*",           "ChangeMessageVisibility",    "DeleteMessage", "GetQueueAttributes",
        "GetQueueUrl", "ListDeadLetterSourceQueues", "PurgeQueue",    "ReceiveMessage",
        "SendMessage"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (slice_equal_text(action, names[i]))
            return true;
    return false;
}

static struct sqs_error
check_actions(const struct sqs_names *actions)
{
    if (actions->count == 0)
        return sqs_missing("Actions");
    if (actions->count > ACTIONS_MAX)
        return sqs_refusef(FAULT_OVER_LIMIT, "Actions has %u entries, but the maximum is %d.",
                           actions->count, ACTIONS_MAX);
    for (unsigned i = 0; i < actions->count; i++)
        if (!is_grantable(actions->items[i]))
            return refuse_value("ActionName", actions->items[i],
                                "The action is unknown, or only the queue's owner may "
                                "invoke it");
    return sqs_no_error();
}

/* Appends the names as JSON strings, each with the given prefix and suffix. Several names form an
 * array. The names must not need escaping. */
static void
put_names(struct bytes *out, const char *prefix, const struct sqs_names *names, const char *suffix)
{
    bytes_put_text(out, names->count > 1 ? "[" : "");
    for (unsigned i = 0; i < names->count; i++)
        bytes_printf(out, "%s\"%s%.*s%s\"", i > 0 ? "," : "", prefix, SQS_SHOWN(names->items[i]),
                     suffix);
    bytes_put_text(out, names->count > 1 ? "]" : "");
}

/* Appends the queue's ARN as the contents of a JSON string. */
static void
put_arn(const struct request_state *a, struct bytes *out)
{
    bytes_put_text(out, SQS_ARN);
    json_escape(out, a->signer.region);
    bytes_put_text(out, ":" AWS_ACCOUNT ":");
    json_escape(out, a->queue);
}

/* Appends the changes that create the queue's policy if it has none, and add the statement. */
static void
put_statement(struct request_state *a, struct bytes *changes)
{
    const struct sqs_input *in = a->in;
    struct bytes *text = &a->thread_context->scratch;
    bytes_clear(text);
    bytes_put_text(text, "{\"Version\":\"2008-10-17\",\"Id\":\"");
    put_arn(a, text);
    bytes_put_text(text, "/SQSDefaultPolicy\"}");
    metadata_put_change(changes, METADATA_DEFAULT, METADATA_ATTRIBUTE,
                        slice_from_text(METADATA_POLICY), slice_of(text->data, text->size));
    bytes_clear(text);
    bytes_printf(text, "{\"Sid\":\"%.*s\",\"Effect\":\"Allow\",\"Principal\":{\"AWS\":",
                 SQS_SHOWN(in->label));
    put_names(text, "arn:aws:iam::", &in->accounts, ":root");
    bytes_put_text(text, "},\"Action\":");
    put_names(text, "SQS:", &in->actions, "");
    bytes_put_text(text, ",\"Resource\":\"");
    put_arn(a, text);
    bytes_put_text(text, "\"}");
    metadata_put_change(changes, METADATA_ADD_STATEMENT, METADATA_ATTRIBUTE, in->label,
                        slice_of(text->data, text->size));
}

struct sqs_request_result
permission_request(struct request_state *a)
{
    const struct sqs_input *in = a->in;
    bool is_addition = in->action == SQS_ADD_PERMISSION;
    struct sqs_error error = check_label(in->label);
    if (error.fault == FAULT_NONE && is_addition)
        error = check_actions(&in->actions);
    if (error.fault == FAULT_NONE && is_addition)
        error = check_accounts(&in->accounts);
    if (error.fault != FAULT_NONE)
        return (struct sqs_request_result){error, NULL};
    struct api_request *api_request = api_request_new(API_QUEUE_SET, a->x->conn, a->queue, 0);
    if (api_request == NULL)
        return sqs_request_ok(NULL);
    if (is_addition)
        put_statement(a, &api_request->changes);
    else
        metadata_put_change(&api_request->changes, METADATA_REMOVE_STATEMENT, METADATA_ATTRIBUTE,
                            in->label, slice_of(NULL, 0));
    bytes_put_slice(&a->more, in->label);
    return sqs_request_ok(api_request);
}

struct sqs_error
permission_respond(struct response_state *b, struct api_request *api_request)
{
    if (api_request->code == FAILURE_STATEMENT_EXISTS)
        return refuse_value("Label", b->more, "The policy already has a statement with this label");
    if (api_request->code == FAILURE_NO_STATEMENT)
        return refuse_value("Label", b->more, "The policy has no statement with this label");
    return fault_of_code(api_request->code);
}
