/* Implements the SNS actions that create, read, change, delete and list topics.
 *
 * An attribute that has an effect is a setting of the topic. The other attributes are stored in
 * the topic's metadata (queue/metadata_fields.h), and are returned as the client gave them. */
#include "base/json/json.h"
#include "base/text/calendar.h"
#include "protocol/http/xml.h"
#include "protocol/sns/conversion.h"
#include "protocol/sns/internal.h"
#include "protocol/sqs/internal.h"

#include <string.h>

#define FIFO_SUFFIX_BYTES (sizeof ".fifo" - 1)
#define TEXT_BYTES        2048
#define POLICY_BYTES      30720
#define MAX_SIZE          "MaximumMessageSize"
#define SCOPE             "FifoThroughputScope"
#define HAS_MAX_SIZE      "has" MAX_SIZE
#define HAS_SCOPE         "has" SCOPE

/* SNS reports this policy for every topic that has no DeliveryPolicy. It concerns only HTTP
 * endpoints. */
#define EFFECTIVE_DELIVERY_POLICY                                                                  \
    "{\"http\":{\"defaultHealthyRetryPolicy\":{\"minDelayTarget\":20,"                             \
    "\"maxDelayTarget\":20,\"numRetries\":3,\"numMaxDelayRetries\":0,"                             \
    "\"numNoDelayRetries\":0,\"numMinDelayRetries\":0,"                                            \
    "\"backoffFunction\":\"linear\"},\"disableSubscriptionOverrides\":false,"                      \
    "\"defaultRequestPolicy\":{\"headerContentType\":\"text/plain; charset=UTF-8\"}}}"

/* One attribute that the client sets. */
struct assignment {
    struct api_request *request;
    const struct topic_attribute *attribute;
    struct slice value;
};

struct topic_attribute {
    const char *name;
    /* Validates the value and adds its changes to the request. Returns NULL, or the rule that
     * the value violates. */
    const char *(*set)(const struct assignment *a);
    bool is_fifo_only;
    /* True if GetTopicAttributes returns the stored text, and omits the attribute if there is
     * none. */
    bool is_returned_as_stored;
};

static void
add_setting(struct api_request *request, enum setting_id id, uint64_t value)
{
    request->settings[request->setting_count++] = (struct api_setting){.id = id, .value = value};
}

static void
add_change(const struct assignment *a, enum metadata_change change, struct slice value)
{
    metadata_put_change(&a->request->changes, change, METADATA_ATTRIBUTE,
                        slice_from_text(a->attribute->name), value);
}

/* Stores the value, or removes the attribute if the value is empty. */
static const char *
store(const struct assignment *a)
{
    add_change(a, a->value.size == 0 ? METADATA_REMOVE : METADATA_SET, a->value);
    return NULL;
}

/* Sets the setting `id` for an attribute that SNS reports only after a client has set
 * it. An empty metadata entry with the name `marker` records that a client has done
 * so. */
static const char *
store_setting(const struct assignment *a, const char *marker, enum setting_id id, uint64_t value)
{
    add_setting(a->request, id, value);
    metadata_put_change(&a->request->changes,
                        a->value.size == 0 ? METADATA_REMOVE : METADATA_DEFAULT, METADATA_ATTRIBUTE,
                        slice_from_text(marker), slice_of(NULL, 0));
    return NULL;
}

static bool
is_number_in(struct slice text, int64_t min, int64_t max, int64_t *ret_value)
{
    return json_plain_integer(text, ret_value) == ST_OK && *ret_value >= min && *ret_value <= max;
}

static bool
is_empty_or(struct slice text, const char *first, const char *second)
{
    return text.size == 0 || slice_equal_text(text, first) || slice_equal_text(text, second);
}

static const char *
set_text(const struct assignment *a)
{
    return a->value.size <= TEXT_BYTES && xml_is_text(a->value)
               ? store(a)
               : "The value must be text of at most 2048 bytes.";
}

static const char *
set_display_name(const struct assignment *a)
{
    return sns_is_line(a->value) ? store(a) : SNS_LINE_RULE;
}

static const char *
set_policy(const struct assignment *a)
{
    return a->value.size == 0 || (a->value.size <= POLICY_BYTES && sns_is_json_object(a->value))
               ? store(a)
               : "The value must be a JSON object of at most 30720 bytes.";
}

static const char *
set_signature_version(const struct assignment *a)
{
    return is_empty_or(a->value, "1", "2") ? store(a) : "The value must be 1 or 2.";
}

static const char *
set_tracing(const struct assignment *a)
{
    return is_empty_or(a->value, "PassThrough", "Active")
               ? store(a)
               : "The value must be PassThrough or Active.";
}

static const char *
set_sample_rate(const struct assignment *a)
{
    int64_t percent;
    return a->value.size == 0 || is_number_in(a->value, 0, 100, &percent)
               ? store(a)
               : "The value must be an integer from 0 to 100.";
}

static const char *
set_max_size(const struct assignment *a)
{
    int64_t size_bytes = SNS_DEFAULT_MESSAGE_BYTES;
    if (a->value.size > 0 && !is_number_in(a->value, 1024, SNS_MESSAGE_BYTES, &size_bytes))
        return "The value must be an integer from 1024 to 1048576.";
    return store_setting(a, HAS_MAX_SIZE, SETTING_MAX_MESSAGE_BYTES, (uint64_t)size_bytes);
}

/* Sets ContentBasedDeduplication. Only a FIFO topic can enable it, but clients also
 * send the value false for a standard topic, so that is accepted. */
static const char *
set_content_dedup(const struct assignment *a)
{
    bool is_on;
    if (!sns_parse_bool(a->value, &is_on))
        return "The value must be true or false.";
    if (name_is_fifo(api_queue_name(a->request)))
        add_setting(a->request, SETTING_CONTENT_DEDUP, is_on);
    else if (is_on)
        return "Only a FIFO topic can have content-based deduplication.";
    return NULL;
}

static const char *
set_scope(const struct assignment *a)
{
    if (!is_empty_or(a->value, "Topic", "MessageGroup"))
        return "The value must be Topic or MessageGroup.";
    return store_setting(a, HAS_SCOPE, SETTING_DEDUP_SCOPE,
                         slice_equal_text(a->value, "MessageGroup") ? DEDUP_SCOPE_KEY
                                                                    : DEDUP_SCOPE_QUEUE);
}

/* Sets ArchivePolicy, which determines the setting archive-days. In SNS, an empty
 * policy turns archiving off. Here it leaves the archive and its retention period
 * unchanged. */
static const char *
set_archive_policy(const struct assignment *a)
{
    struct json_object policy;
    int64_t days;
    const char *rule = NULL;
    json_object_init(&policy);
    bool is_object = a->value.size == 0 || (a->value.size <= TEXT_BYTES &&
                                            json_parse(&policy, a->value) == JSON_IS_OBJECT);
    const struct json_member *period = json_find(&policy, "MessageRetentionPeriod");
    if (is_object && policy.count == 0) {
        add_change(a, METADATA_REMOVE, slice_of(NULL, 0));
    } else if (policy.count == 1 && period != NULL && is_number_in(period->value, 1, 365, &days)) {
        add_setting(a->request, SETTING_ARCHIVE_DAYS, (uint64_t)days);
        (void)store(a);
    } else {
        rule = "The value must be a JSON object whose only member, "
               "MessageRetentionPeriod, "
               "is 1 to 365 days.";
    }
    json_object_fini(&policy);
    return rule;
}

#define FEEDBACK(endpoint)                                                                         \
    {endpoint "SuccessFeedbackRoleArn", set_text, false, true},                                    \
        {endpoint "FailureFeedbackRoleArn", set_text, false, true},                                \
    {                                                                                              \
        endpoint "SuccessFeedbackSampleRate", set_sample_rate, false, true                         \
    }

/* FifoTopic is not listed, because the topic's name determines it. */
static const struct topic_attribute attributes[] = {
    {"DisplayName", set_display_name, false, false},
    {METADATA_POLICY, set_policy, false, false},
    {"DeliveryPolicy", set_policy, false, true},
    {"KmsMasterKeyId", set_text, false, true},
    {"SignatureVersion", set_signature_version, false, true},
    {"TracingConfig", set_tracing, false, true},
    {MAX_SIZE, set_max_size, false, false},
    {"ContentBasedDeduplication", set_content_dedup, false, false},
    {SCOPE, set_scope, true, false},
    {METADATA_ARCHIVE_POLICY, set_archive_policy, true, true},
    FEEDBACK("Application"),
    FEEDBACK("Firehose"),
    FEEDBACK("HTTP"),
    FEEDBACK("Lambda"),
    FEEDBACK("SQS"),
};

#define ATTRIBUTE_COUNT (sizeof attributes / sizeof attributes[0])

/* Adds the changes for one attribute to the request. If it is invalid, appends the reason to `error`
 * and returns false. is_listed is true if it belongs to the map Attributes. */
static bool
assign(struct api_request *request, struct aws_attribute given, bool is_listed, struct bytes *error)
{
    struct assignment a = {request, attributes, given.value};
    while (a.attribute < attributes + ATTRIBUTE_COUNT &&
           !slice_equal_text(given.name, a.attribute->name))
        a.attribute++;
    if (a.attribute == attributes + ATTRIBUTE_COUNT) {
        bytes_printf(error, "%s Reason: The attribute '%.*s' is unknown or cannot be set",
                     is_listed ? "Attributes" : "AttributeName", QUOTED(given.name));
        return false;
    }
    const char *rule =
        a.attribute->is_fifo_only && !name_is_fifo(api_queue_name(request)) && a.value.size > 0
            ? "Only a FIFO topic has this attribute."
            : a.attribute->set(&a);
    if (rule != NULL)
        bytes_printf(error, "%s%s: Invalid value [%.*s]. %s",
                     is_listed ? "Attributes Reason: " : "", a.attribute->name, QUOTED(a.value),
                     rule);
    return rule == NULL;
}

/* Writes the reason in the scratch buffer as the error of the response. */
static bool
fail_attribute(struct sns_exchange *e)
{
    const struct bytes *reason = &e->thread_context->scratch;
    return sns_fail(e, SNS_PARAMETER, "%.*s", (int)reason->size, (const char *)reason->data);
}

/* --- CreateTopic --- */

static bool
is_new_name(struct slice name)
{
    if (name.size > TOPIC_NAME_BYTES)
        return false;
    if (name_is_fifo(name))
        name.size -= FIFO_SUFFIX_BYTES;
    return sqs_is_word(name);
}

/* Works like assign() for all the attributes of a topic. */
static bool
assign_all(const struct aws_attribute *list,
           size_t count,
           struct api_request *request,
           struct bytes *error)
{
    bool is_fifo = false, has_max_size = false;
    for (size_t i = 0; i < count; i++) {
        has_max_size |= slice_equal_text(list[i].name, MAX_SIZE);
        if (!slice_equal_text(list[i].name, "FifoTopic")) {
            if (!assign(request, list[i], true, error))
                return false;
        } else if (!sns_parse_bool(list[i].value, &is_fifo)) {
            bytes_printf(error,
                         "Attributes Reason: FifoTopic: Invalid value [%.*s]. The value "
                         "must be true or false.",
                         QUOTED(list[i].value));
            return false;
        }
    }
    if (is_fifo != name_is_fifo(api_queue_name(request))) {
        bytes_put_text(error, "Topic Name Reason: The name must end in .fifo if and only if the "
                              "attribute FifoTopic is true");
        return false;
    }
    if (!has_max_size) {
        add_setting(request, SETTING_MAX_MESSAGE_BYTES, SNS_DEFAULT_MESSAGE_BYTES);
        request->settings[request->setting_count - 1].is_default = true;
    }
    if (request->operation == API_TOPIC_CREATE)
        metadata_put_change(&request->changes, METADATA_DEFAULT, METADATA_ATTRIBUTE,
                            slice_from_text(METADATA_CREATED_BY), slice_from_text("SNS"));
    return true;
}

static void
add_removal(struct api_request *request, const char *name)
{
    metadata_put_change(&request->changes, METADATA_REMOVE, METADATA_ATTRIBUTE,
                        slice_from_text(name), slice_of(NULL, 0));
}

bool
sns_convert_attributes(const struct aws_attribute *list,
                       size_t count,
                       struct api_request *request,
                       struct bytes *error)
{
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++)
        add_removal(request, attributes[i].name);
    add_removal(request, HAS_MAX_SIZE);
    add_removal(request, HAS_SCOPE);
    return assign_all(list, count, request, error);
}

static bool
read_attributes(struct sns_exchange *e, struct api_request *request)
{
    const struct row *rows = e->thread_context->rows;
    struct aws_attribute list[SNS_ROWS];
    size_t count;
    if (!sns_read_attributes(e, &count))
        return false;
    for (size_t i = 0; i < count; i++)
        list[i] = (struct aws_attribute){rows[i].fields[0], rows[i].fields[1]};
    bytes_clear(&e->thread_context->scratch);
    return assign_all(list, count, request, &e->thread_context->scratch) || fail_attribute(e);
}

static bool
check_creation(struct sns_exchange *e)
{
    if (!is_new_name(e->topic))
        return sns_fail(e, SNS_PARAMETER,
                        "Topic Name Reason: The name must be 1 to 256 letters, digits, "
                        "hyphens and underscores, including the ending .fifo of a FIFO "
                        "topic, but it is '%.*s'",
                        QUOTED(e->topic));
    return params_get(e->params, "DataProtectionPolicy").size == 0 ||
           sns_fail(e, SNS_PARAMETER,
                    "DataProtectionPolicy Reason: Data protection policies are not "
                    "supported");
}

struct api_request *
sns_create_topic_request(struct sns_exchange *e)
{
    size_t tag_count;
    e->topic = params_get(e->params, "Name");
    struct api_request *request =
        check_creation(e) ? sns_request_new(e, API_TOPIC_CREATE, ACCESS_ADMIN, 0) : NULL;
    if (request == NULL)
        return NULL;
    return sns_request_if(request,
                          read_attributes(e, request) && sns_read_tags(e, request, &tag_count));
}

bool
sns_create_topic_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct reader r = reader_of(metadata_slice(request->metadata));
    struct metadata_entry differing;
    if (request->code == FAILURE_QUEUE_DIFFERS)
        return sns_fail(e, SNS_PARAMETER, "%s",
                        metadata_next(&r, &differing) && differing.kind == METADATA_TAG
                            ? "Tags Reason: A topic of this name exists, but has different tags"
                            : "Attributes Reason: A topic of this name exists, but has different "
                              "attributes");
    if (request->code == FAILURE_QUEUES || request->code == FAILURE_QUOTA_QUEUES)
        return sns_fail(e, SNS_TOPIC_LIMIT, "%s", failure_text(request->code));
    if (request->code != 0)
        return sns_fail_code(e, request->code);
    output_text(&e->out, "TopicArn", sns_arn_of(e, e->topic, NULL));
    return true;
}

/* --- The other actions --- */

struct api_request *
sns_set_topic_request(struct sns_exchange *e)
{
    struct slice name = params_get(e->params, "AttributeName");
    /* A shorter ArchivePolicy deletes messages, so it needs the same permission as deleting the
     * topic. */
    uint8_t needed = slice_equal_text(name, METADATA_ARCHIVE_POLICY) ? ACCESS_ADMIN : ACCESS_TO_SET;
    struct api_request *request =
        sns_read_topic(e, "TopicArn") ? sns_request_new(e, API_TOPIC_SET, needed, 0) : NULL;
    if (request == NULL)
        return NULL;
    const struct aws_attribute given = {name, params_get(e->params, "AttributeValue")};
    struct bytes *error = &e->thread_context->scratch;
    bytes_clear(error);
    return sns_request_if(request, assign(request, given, false, error) || fail_attribute(e));
}

struct api_request *
sns_get_topic_request(struct sns_exchange *e)
{
    return sns_read_topic(e, "TopicArn") ? sns_request_new(e, API_TOPIC_GET, ACCESS_ANY, 0) : NULL;
}

static void
put_string(struct sns_exchange *e, const char *key, const char *value)
{
    sns_put_entry(e, key, slice_from_text(value));
}

static void
put_number(struct sns_exchange *e, const char *key, uint64_t value)
{
    struct bytes *text = &e->thread_context->scratch;
    bytes_clear(text);
    bytes_put_decimal(text, value);
    sns_put_entry(e, key, sns_contents(text));
}

static bool
has_entry(struct slice map, const char *name)
{
    struct slice value;
    return metadata_find(map, METADATA_ATTRIBUTE, slice_from_text(name), &value);
}

static void
put_settings(struct sns_exchange *e, const uint64_t *settings, struct slice map)
{
    uint64_t max_bytes = settings[SETTING_MAX_MESSAGE_BYTES];
    bool is_per_group = settings[SETTING_DEDUP_SCOPE] == DEDUP_SCOPE_KEY;
    if (max_bytes != SNS_DEFAULT_MESSAGE_BYTES || has_entry(map, HAS_MAX_SIZE))
        put_number(e, MAX_SIZE, max_bytes);
    if (!name_is_fifo(e->topic))
        return;
    put_string(e, "FifoTopic", "true");
    put_string(e, "ContentBasedDeduplication",
               settings[SETTING_CONTENT_DEDUP] != 0 ? "true" : "false");
    if (is_per_group || has_entry(map, HAS_SCOPE))
        put_string(e, SCOPE, is_per_group ? "MessageGroup" : "Topic");
}

bool
sns_get_topic_respond(struct sns_exchange *e, const struct api_request *request)
{
    if (request->code != 0 || request->info == NULL)
        return sns_fail_code(e, request->code);
    struct slice map = metadata_slice(request->metadata);
    struct slice policy = metadata_attribute(map, METADATA_POLICY);
    output_item_begin(&e->out, "Attributes");
    sns_put_entry(e, "TopicArn", sns_arn_of(e, e->topic, NULL));
    put_string(e, "Owner", AWS_ACCOUNT);
    sns_put_entry(e, "DisplayName", metadata_attribute(map, "DisplayName"));
    sns_put_entry(e, METADATA_POLICY, policy.size > 0 ? policy : sns_default_policy(e));
    put_string(e, "EffectiveDeliveryPolicy", EFFECTIVE_DELIVERY_POLICY);
    put_number(e, "SubscriptionsConfirmed", request->info->subscriptions);
    put_string(e, "SubscriptionsPending", "0");
    put_string(e, "SubscriptionsDeleted", "0");
    put_settings(e, request->info->settings, map);
    if (has_entry(map, METADATA_ARCHIVE_POLICY)) {
        struct bytes *text = &e->thread_context->scratch;
        bytes_clear(text);
        calendar_put(text, request->info->archive_since_ms);
        sns_put_entry(e, "BeginningArchiveTime", sns_contents(text));
    }
    for (size_t i = 0; i < ATTRIBUTE_COUNT; i++) {
        struct slice value = metadata_attribute(map, attributes[i].name);
        if (attributes[i].is_returned_as_stored && value.size > 0)
            sns_put_entry(e, attributes[i].name, value);
    }
    output_item_end(&e->out, "Attributes");
    return true;
}

struct api_request *
sns_delete_topic_request(struct sns_exchange *e)
{
    return sns_read_topic(e, "TopicArn") ? sns_request_new(e, API_TOPIC_DELETE, ACCESS_ADMIN, 0)
                                         : NULL;
}

bool
sns_delete_topic_respond(struct sns_exchange *e, const struct api_request *request)
{
    if (request->code == FAILURE_SETTING)
        return sns_fail(e, SNS_STATE,
                        "Cannot delete a topic with an ArchivePolicy. Set that "
                        "attribute to {} first.");
    return request->code == 0 || request->code == FAILURE_NO_TOPIC ||
           sns_fail_code(e, request->code);
}

struct api_request *
sns_list_topics_request(struct sns_exchange *e)
{
    struct slice topic, queue;
    struct api_request *request =
        sns_read_token(e, &topic, &queue) ? sns_request_new(e, API_TOPIC_LIST, 0, 0) : NULL;
    if (request != NULL && topic.size > 0) {
        memcpy(request->after, topic.data, topic.size);
        request->after_size = (uint16_t)topic.size;
    }
    return request;
}

bool
sns_list_topics_respond(struct sns_exchange *e, const struct api_request *request)
{
    struct reader r = reader_of(sns_contents(&request->names));
    struct slice name = {NULL, 0};
    if (request->code != 0)
        return sns_fail_code(e, request->code);
    output_item_begin(&e->out, "Topics");
    while (!r.bad && reader_left(&r) > 0) {
        name = read_block(&r, TOPIC_NAME_BYTES);
        output_item_begin(&e->out, "member");
        output_text(&e->out, "TopicArn", sns_arn_of(e, name, NULL));
        output_item_end(&e->out, "member");
    }
    output_item_end(&e->out, "Topics");
    if (request->has_more)
        sns_put_token(e, name, slice_of(NULL, 0));
    return true;
}
