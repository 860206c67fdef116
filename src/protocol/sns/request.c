/* Parses the parameters that several SNS actions share, and creates API requests. */
#include "base/json/json_walk.h"
#include "protocol/http/header.h"
#include "protocol/sns/internal.h"

#include <string.h>

#define ARN_PARTS    6
#define LINE_LENGTH  100
#define TOKEN_PREFIX "after:"

/* Removes the text up to and including the next colon from *rest, and stores that text without
 * the colon in *ret_part. Returns false and changes nothing if there is no colon. */
static bool
next_part(struct slice *rest, struct slice *ret_part)
{
    const uint8_t *colon = rest->size == 0 ? NULL : memchr(rest->data, ':', rest->size);
    if (colon == NULL)
        return false;
    *ret_part = slice_of(rest->data, (size_t)(colon - rest->data));
    *rest = slice_of(colon + 1, rest->size - ret_part->size - 1);
    return true;
}

bool
arn_parse(struct slice text, struct arn *ret_arn)
{
    struct slice parts[ARN_PARTS - 1];
    for (size_t i = 0; i < ARN_PARTS - 1; i++)
        if (!next_part(&text, &parts[i]))
            return false;
    *ret_arn = (struct arn){.service = parts[2], .region = parts[3], .resource = text};
    return slice_equal_text(parts[0], "arn");
}

struct slice
sns_arn_of(struct sns_exchange *e, struct slice topic, const struct uuid *id)
{
    struct bytes *out = &e->thread_context->scratch;
    bytes_clear(out);
    bytes_put_text(out, "arn:aws:sns:");
    bytes_put_slice(out, e->region);
    bytes_put_text(out, ":" AWS_ACCOUNT ":");
    bytes_put_slice(out, topic);
    if (id != NULL) {
        bytes_put_u8(out, ':');
        uuid_format(id, (char *)bytes_extend(out, UUID_TEXT_SIZE));
    }
    return sns_contents(out);
}

static bool
read_arn(struct sns_exchange *e, const char *parameter, struct arn *ret_arn)
{
    struct slice text = params_get(e->params, parameter), part;
    unsigned count = 1;
    if (text.data == NULL)
        return sns_fail(e, SNS_PARAMETER, "%s Reason: The parameter is missing or empty",
                        parameter);
    for (struct slice rest = text; count < ARN_PARTS && next_part(&rest, &part);)
        count++;
    if (count < ARN_PARTS)
        return sns_fail(e, SNS_PARAMETER,
                        "%s Reason: An ARN has six fields that are separated by "
                        "colons, but the value has %u",
                        parameter, count);
    if (!arn_parse(text, ret_arn) || !slice_equal_text(ret_arn->service, "sns"))
        return sns_fail(e, SNS_PARAMETER, "%s Reason: '%.*s' is not an ARN of SNS", parameter,
                        QUOTED(text));
    return true;
}

/* Sets e->topic, and checks the name's length and that it has no slash or NUL. Other
 * invalid characters need no check here, because the broker then finds no such
 * topic. */
static bool
set_topic(struct sns_exchange *e, const char *parameter, struct slice name)
{
    e->topic = name;
    if (name.size > 0 && name.size <= TOPIC_NAME_BYTES &&
        memchr(name.data, '/', name.size) == NULL && memchr(name.data, '\0', name.size) == NULL)
        return true;
    return sns_fail(e, SNS_PARAMETER, "%s Reason: '%.*s' is not the name of a topic", parameter,
                    QUOTED(name));
}

bool
sns_read_topic(struct sns_exchange *e, const char *parameter)
{
    struct arn arn = {.resource.size = 0};
    if (!read_arn(e, parameter, &arn))
        return false;
    /* A development node accepts the ARNs of its own region from every client. */
    struct slice region = signature_region(e->x, arn.region);
    bool is_own = e->x->local_region != NULL && slice_equal_text(region, e->x->local_region);
    if (!is_own && !slice_equal(region, e->region))
        return sns_fail(e, SNS_PARAMETER,
                        "%s Reason: The ARN has the region '%.*s', but the request is "
                        "signed for '%.*s'",
                        parameter, QUOTED(arn.region), QUOTED(e->region));
    return set_topic(e, parameter, arn.resource);
}

bool
sns_read_subscription(struct sns_exchange *e, struct uuid *ret_id)
{
    struct arn arn = {.resource.size = 0};
    struct slice topic;
    if (!read_arn(e, "SubscriptionArn", &arn))
        return false;
    if (!next_part(&arn.resource, &topic))
        return sns_fail(e, SNS_PARAMETER, "SubscriptionId");
    if (uuid_parse(arn.resource, ret_id) != ST_OK)
        *ret_id = (struct uuid){{0}};
    return set_topic(e, "SubscriptionArn", topic);
}

bool
sns_read_rows(struct sns_exchange *e,
              const char *list,
              const char *const *fields,
              size_t *ret_count)
{
    *ret_count = params_rows(e->params, list, fields, e->thread_context->rows, SNS_ROWS);
    return *ret_count <= SNS_ROWS ||
           sns_fail(e, SNS_PARAMETER, "%sN Reason: There are more than %u elements", list,
                    SNS_ROWS);
}

bool
sns_read_attributes(struct sns_exchange *e, size_t *ret_count)
{
    static const char *const fields[] = {"key", "value", NULL};
    const struct row *rows = e->thread_context->rows;
    if (!sns_read_rows(e, "Attributes.entry.", fields, ret_count))
        return false;
    for (size_t i = 0; i < *ret_count; i++)
        for (size_t j = 0; j < i; j++)
            if (slice_equal(rows[i].fields[0], rows[j].fields[0]))
                return sns_fail(e, SNS_PARAMETER, "Attributes Reason: %.*s occurs twice",
                                QUOTED(rows[i].fields[0]));
    return true;
}

bool
sns_parse_bool(struct slice text, bool *ret_value)
{
    *ret_value = header_token_equal(text, "true");
    return *ret_value || header_token_equal(text, "false");
}

bool
sns_is_line(struct slice text)
{
    return metadata_is_tag_text(text, LINE_LENGTH);
}

bool
sns_is_json_object(struct slice text)
{
    struct json_walk walk;
    struct json_item item;
    if (text.size == 0)
        return false;
    json_walk_begin(&walk, text);
    if (!json_walk_next(&walk, &item) || item.type != JSON_OBJECT)
        return false;
    json_walk_skip(&walk);
    return json_walk_is_done(&walk);
}

struct api_request *
sns_request_new(struct sns_exchange *e,
                enum api_operation operation,
                uint8_t needed,
                uint8_t entries)
{
    char stored[STORED_NAME_BYTES + 1];
    struct slice name = e->topic.size == 0 ? e->topic : name_of_topic(e->topic, stored);
    struct access_verdict verdict = {.needed = 0};
    if (needed != 0 && !access_check(e->signer.key, name, needed, &verdict)) {
        sns_fail_code(e, FAILURE_DENIED);
        return NULL;
    }
    struct api_request *request = api_request_new(operation, e->x->conn, name, entries);
    if (request != NULL) {
        request->verdict = verdict;
        request->viewer = needed == 0 ? access_key_viewer(e->signer.key) : NULL;
        request = sns_request_if(request, needed != 0 || request->viewer != NULL);
    }
    if (request == NULL)
        sns_fail_code(e, FAILURE_INTERNAL);
    return request;
}

struct api_request *
sns_request_if(struct api_request *request, bool is_valid)
{
    if (is_valid)
        return request;
    rpc_free(&request->rpc);
    return NULL;
}

bool
sns_read_token(struct sns_exchange *e, struct slice *ret_topic, struct slice *ret_queue)
{
    struct slice token = params_get(e->params, "NextToken"), prefix;
    *ret_topic = slice_of(NULL, 0);
    *ret_queue = token;
    if (token.size == 0 ||
        (slice_begins_with(token, TOKEN_PREFIX) && next_part(ret_queue, &prefix) &&
         next_part(ret_queue, ret_topic) && ret_topic->size <= TOPIC_NAME_BYTES &&
         ret_queue->size <= API_NAME_BYTES))
        return true;
    return sns_fail(e, SNS_PARAMETER,
                    "NextToken Reason: '%.*s' is not a token from an earlier response",
                    QUOTED(token));
}

void
sns_put_token(struct sns_exchange *e, struct slice topic, struct slice queue)
{
    struct bytes *token = &e->thread_context->scratch;
    bytes_clear(token);
    bytes_put_text(token, TOKEN_PREFIX);
    bytes_put_slice(token, topic);
    bytes_put_u8(token, ':');
    bytes_put_slice(token, queue);
    output_text(&e->out, "NextToken", sns_contents(token));
}
