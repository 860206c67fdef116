/* Implements AddPermission and RemovePermission, which edit the attribute Policy of a topic. The
 * policy is stored for clients that read it back. It has no effect, because only the permissions
 * of access keys control access. */
#include "base/json/json.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"

#define LABEL_BYTES 100

/* The actions that a statement may name. The default policy allows all except the last. */
static const char *const policy_actions[] = {
    "GetTopicAttributes",
    "SetTopicAttributes",
    "AddPermission",
    "RemovePermission",
    "DeleteTopic",
    "Subscribe",
    "ListSubscriptionsByTopic",
    "Publish",
    "Receive",
};

#define ACTION_COUNT (sizeof policy_actions / sizeof policy_actions[0])

struct slice
sns_default_policy(struct sns_exchange *e)
{
    struct bytes *out = &e->thread_context->text;
    struct json_writer w;
    bytes_clear(out);
    bytes_put_text(out, "{\"Version\":\"2008-10-17\",\"Id\":\"__default_policy_ID\","
                        "\"Statement\":[{\"Sid\":\"__default_statement_ID\","
                        "\"Effect\":\"Allow\",\"Principal\":{\"AWS\":\"*\"},\"Action\":[");
    for (size_t i = 0; i < ACTION_COUNT - 1; i++)
        bytes_printf(out, "%s\"SNS:%s\"", i == 0 ? "" : ",", policy_actions[i]);
    bytes_put_text(out, "],");
    json_write_begin(&w, out);
    json_put_text(&w, "Resource", sns_arn_of(e, e->topic, NULL));
    bytes_put_text(out, ",\"Condition\":{\"StringEquals\":{\"AWS:SourceOwner\":\"" AWS_ACCOUNT
                        "\"}}}]}");
    return sns_contents(out);
}

static bool
check_account(struct sns_exchange *e, struct slice account)
{
    return sqs_is_identifier(account) ||
           sns_fail(e, SNS_PARAMETER, "AWSAccountId Reason: '%.*s' is not an account id",
                    QUOTED(account));
}

static bool
check_action(struct sns_exchange *e, struct slice action)
{
    for (size_t i = 0; i < ACTION_COUNT; i++)
        if (slice_equal_text(action, policy_actions[i]))
            return true;
    return slice_equal_text(action, "*") ||
           sns_fail(e, SNS_PARAMETER,
                    "ActionName Reason: The list contains an action that a topic "
                    "policy cannot grant");
}

/* A list parameter of AddPermission, and the text around each of its elements in a statement. */
struct statement_list {
    const char *parameter;
    const char *member;
    bool (*check)(struct sns_exchange *e, struct slice element);
    const char *before;
    const char *after;
};

/* Appends one JSON string, or an array if the list has several elements. An element that has
 * passed its check needs no escaping. */
static bool
put_list(struct sns_exchange *e, const struct statement_list *list, struct bytes *out)
{
    static const char *const fields[] = {"", NULL};
    const struct row *rows = e->thread_context->rows;
    size_t count;
    if (!sns_read_rows(e, list->parameter, fields, &count))
        return false;
    if (count == 0)
        return sns_fail_missing(e, list->member);
    for (size_t i = 0; i < count; i++) {
        if (!list->check(e, rows[i].fields[0]))
            return false;
        bytes_printf(out, "%s\"%s%.*s%s\"",
                     count == 1 ? ""
                     : i == 0   ? "["
                                : ",",
                     list->before, QUOTED(rows[i].fields[0]), list->after);
    }
    if (count > 1)
        bytes_put_u8(out, ']');
    return true;
}

static bool
put_statement(struct sns_exchange *e, struct slice label, struct bytes *out)
{
    static const struct statement_list accounts = {"AWSAccountId.member.", "AWSAccountId",
                                                   check_account, "arn:aws:iam::", ":root"};
    static const struct statement_list actions = {"ActionName.member.", "ActionName", check_action,
                                                  "SNS:", ""};
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_text(&w, "Sid", label);
    bytes_put_text(out, ",\"Effect\":\"Allow\",\"Principal\":{\"AWS\":");
    if (!put_list(e, &accounts, out))
        return false;
    bytes_put_text(out, "},\"Action\":");
    if (!put_list(e, &actions, out))
        return false;
    json_put_text(&w, "Resource", sns_arn_of(e, e->topic, NULL));
    json_object_end(&w);
    return true;
}

static bool
add_changes(struct sns_exchange *e, struct api_request *request, enum metadata_change change)
{
    struct slice label = params_get(e->params, "Label");
    struct bytes *statement = &e->thread_context->block;
    if (label.size == 0 || label.size > LABEL_BYTES || !sns_is_line(label))
        return sns_fail(e, SNS_PARAMETER, "Label Reason: The label must be text of 1 to 100 bytes");
    bytes_clear(statement);
    if (change == METADATA_ADD_STATEMENT && !put_statement(e, label, statement))
        return false;
    metadata_put_change(&request->changes, METADATA_DEFAULT, METADATA_ATTRIBUTE,
                        slice_from_text(METADATA_POLICY), sns_default_policy(e));
    metadata_put_change(&request->changes, change, METADATA_ATTRIBUTE, label,
                        sns_contents(statement));
    return true;
}

static struct api_request *
request_change(struct sns_exchange *e, enum metadata_change change)
{
    struct api_request *request =
        sns_read_topic(e, "TopicArn") ? sns_request_new(e, API_TOPIC_SET, ACCESS_TO_SET, 0) : NULL;
    return request == NULL ? NULL : sns_request_if(request, add_changes(e, request, change));
}

struct api_request *
sns_add_permission_request(struct sns_exchange *e)
{
    return request_change(e, METADATA_ADD_STATEMENT);
}

struct api_request *
sns_remove_permission_request(struct sns_exchange *e)
{
    return request_change(e, METADATA_REMOVE_STATEMENT);
}

/* Removing a statement that does not exist succeeds, as in SNS. */
bool
sns_permission_respond(struct sns_exchange *e, const struct api_request *request)
{
    if (request->code == FAILURE_STATEMENT_EXISTS)
        return sns_fail(e, SNS_PARAMETER,
                        "Label Reason: The policy already has a statement with this label");
    return request->code == 0 || request->code == FAILURE_NO_STATEMENT ||
           sns_fail_code(e, request->code);
}
