/* Reads and writes SQS queue attributes. One table describes both directions. */
#include "protocol/sqs/queue_attributes.h"

#include "base/json_walk.h"
#include "base/text.h"

#include <string.h>

#define RECEIVES_MAX   1000
/* The default message retention of SQS, which is four days. Holdfast's own default for
 * a queue is unlimited retention. */
#define RETENTION_SECS 345600
#define FIFO           "FifoQueue"
#define POLICY         "RedrivePolicy"
#define CONTENT_DEDUP  "ContentBasedDeduplication"

/* The format of an attribute's value. */
enum shape {
    SHAPE_NUMBER,
    SHAPE_BOOL,
    SHAPE_OTHER,      /* Handled by dedicated code. */
    SHAPE_UNSUPPORTED /* Defined by SQS, but never set in Holdfast. */
};

struct attribute {
    const char *name;
    enum shape shape;
    enum setting_id setting; /* SETTING_COUNT if the attribute is read-only. */
    uint32_t min;
    uint32_t max;
};

#define REPORTED(name)                                                                 \
    {                                                                                  \
        name, SHAPE_OTHER, SETTING_COUNT, 0, 0                                         \
    }
#define UNSET(name)                                                                    \
    {                                                                                  \
        name, SHAPE_UNSUPPORTED, SETTING_COUNT, 0, 0                                   \
    }

static const struct attribute table[] = {
    {"VisibilityTimeout", SHAPE_NUMBER, SETTING_LEASE_SECS, 0, LIMIT_LEASE_SECS},
    {"DelaySeconds", SHAPE_NUMBER, SETTING_DELAY_SECS, 0, 900},
    {"MessageRetentionPeriod", SHAPE_NUMBER, SETTING_RETENTION_SECS, 60, 1209600},
    {"ReceiveMessageWaitTimeSeconds", SHAPE_NUMBER, SETTING_WAIT_SECS, 0, 20},
    {"MaximumMessageSize", SHAPE_NUMBER, SETTING_MAX_MESSAGE_BYTES, 1024,
     SQS_MESSAGE_BYTES},
    {CONTENT_DEDUP, SHAPE_BOOL, SETTING_CONTENT_DEDUP, 0, 1},
    {FIFO, SHAPE_BOOL, SETTING_KEY_MODE, 0, 1},
    {POLICY, SHAPE_OTHER, SETTING_MAX_DELIVERIES, 1, RECEIVES_MAX},
    REPORTED("QueueArn"),
    REPORTED("ApproximateNumberOfMessages"),
    REPORTED("ApproximateNumberOfMessagesNotVisible"),
    REPORTED("ApproximateNumberOfMessagesDelayed"),
    REPORTED("CreatedTimestamp"),
    REPORTED("LastModifiedTimestamp"),
    UNSET("Policy"),
    UNSET("KmsMasterKeyId"),
    UNSET("KmsDataKeyReusePeriodSeconds"),
    UNSET("SqsManagedSseEnabled"),
    UNSET("DeduplicationScope"),
    UNSET("FifoThroughputLimit"),
    UNSET("RedriveAllowPolicy"),
};

#define COUNT (sizeof(table) / sizeof(table[0]))
_Static_assert(COUNT <= 32, "each attribute needs a bit in a uint32_t");

static bool
is_text(struct slice s, const char *text)
{
    return slice_equal(s, slice_from_text(text));
}

/* Returns the table index of the named attribute, or COUNT if it is unknown. */
static size_t
find(struct slice name)
{
    size_t i = 0;
    while (i < COUNT && !is_text(name, table[i].name))
        i++;
    return i;
}

static void
add_setting(struct api_request *api_request, enum setting_id id, uint64_t value)
{
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = id, .value = value};
}

/* Parses a RedrivePolicy such as {"deadLetterTargetArn":"...","maxReceiveCount":3}. The
 * count may also be a string. */
static bool
read_policy(struct request_state *a,
            struct slice text,
            struct slice *ret_arn,
            int64_t *ret_count)
{
    struct json_walk walk;
    struct json_item item;
    struct bytes *buffer = &a->thread_context->text;
    *ret_arn = slice_of(NULL, 0);
    *ret_count = 0;
    bytes_clear(buffer);
    /* Reserve all the space first, because a reallocation would invalidate *ret_arn,
     * which points into `buffer`. */
    bytes_reserve(buffer, text.size + 4);
    json_walk_begin(&walk, text);
    if (!utf8_is_valid(text) || !json_walk_next(&walk, &item) ||
        item.type != JSON_OBJECT)
        return false;
    while (json_walk_next(&walk, &item)) {
        if (item.type == JSON_OBJECT || item.type == JSON_ARRAY) {
            json_walk_skip(&walk);
        } else if (is_text(item.key, "deadLetterTargetArn") &&
                   item.type == JSON_STRING) {
            size_t begin = buffer->size;
            json_unescape_loosely(item.raw, buffer);
            *ret_arn = slice_of(buffer->data + begin, buffer->size - begin);
        } else if (is_text(item.key, "maxReceiveCount") &&
                   json_integer(item.raw, ret_count) != ST_OK) {
            return false;
        }
    }
    return json_walk_is_done(&walk);
}

static struct sqs_error
set_policy(struct request_state *a, struct slice text, struct api_request *api_request)
{
    struct slice arn;
    int64_t count;
    api_request->has_dead_letter_queue = true;
    if (text.size == 0) { /* An empty value removes the policy. */
        add_setting(api_request, SETTING_MAX_DELIVERIES, 0);
        return sqs_no_error();
    }
    if (!read_policy(a, text, &arn, &count) || count < 1 || count > RECEIVES_MAX)
        return sqs_refuse(FAULT_PARAMETER,
                          "RedrivePolicy must be "
                          "{\"deadLetterTargetArn\":\"...\",\"maxReceiveCount\":N} "
                          "with N from 1 to 1000.");
    struct slice target = sqs_arn_queue(arn);
    if (target.size == 0 || target.size > API_NAME_BYTES)
        return fault_of_code(FAILURE_NO_TARGET);
    if (sqs_is_fifo(target) != a->is_fifo)
        return sqs_refuse(FAULT_PARAMETER,
                          "The dead letter queue must have the same type (FIFO or "
                          "standard) as its source queue.");
    if ((access_permissions(a->signer.key, target) & ACCESS_PUBLISH) == 0)
        return sqs_refuse(FAULT_DENIED, NULL);
    api_request->target_size = (uint8_t)target.size;
    memcpy(api_request->target, target.data, target.size);
    add_setting(api_request, SETTING_MAX_DELIVERIES, (uint64_t)count);
    return sqs_no_error();
}

static struct sqs_error
set_bool(const struct request_state *a,
         const struct attribute *to,
         struct slice text,
         struct api_request *api_request)
{
    bool is_true = is_text(text, "true");
    if (!a->is_fifo && to->setting == SETTING_CONTENT_DEDUP)
        return sqs_refuse(FAULT_ATTRIBUTE_NAME,
                          "Only FIFO queues have ContentBasedDeduplication.");
    if (!is_true && (to->setting == SETTING_KEY_MODE || !is_text(text, "false")))
        return sqs_refuse(FAULT_ATTRIBUTE_VALUE, NULL);
    /* FifoQueue adds no setting here, because the ".fifo" suffix of the queue's name
     * determines its key mode. */
    if (to->setting != SETTING_KEY_MODE)
        add_setting(api_request, to->setting, is_true ? 1 : 0);
    return sqs_no_error();
}

static struct sqs_error
set_one(struct request_state *a,
        const struct sqs_attribute *given,
        bool is_new,
        struct api_request *api_request)
{
    size_t i = find(given->name);
    const struct attribute *to = i < COUNT ? &table[i] : NULL;
    int64_t value;
    if (to == NULL || to->setting == SETTING_COUNT ||
        (to->setting == SETTING_KEY_MODE && !is_new))
        return sqs_refuse(FAULT_ATTRIBUTE_NAME, NULL);
    if (to->shape == SHAPE_OTHER)
        return set_policy(a, given->text, api_request);
    if (to->shape == SHAPE_BOOL)
        return set_bool(a, to, given->text, api_request);
    if (json_plain_integer(given->text, &value) != ST_OK || value < (int64_t)to->min ||
        value > (int64_t)to->max)
        return sqs_refuse(FAULT_ATTRIBUTE_VALUE, NULL);
    add_setting(api_request, to->setting, (uint64_t)value);
    return sqs_no_error();
}

/* Returns true if an earlier attribute has the same name. Rejecting duplicates prevents
 * an overflow of the settings array. */
static bool
is_repeated(const struct sqs_input *in, unsigned at)
{
    for (unsigned i = 0; i < at; i++)
        if (slice_equal(in->attributes[i].name, in->attributes[at].name))
            return true;
    return false;
}

struct sqs_error
queue_attributes_read(struct request_state *a,
                      bool is_new,
                      struct api_request *api_request)
{
    const struct sqs_input *in = a->in;
    bool has_fifo = false;
    for (unsigned i = 0; i < in->attribute_count; i++) {
        const struct sqs_attribute *given = &in->attributes[i];
        struct sqs_error error =
            is_repeated(in, i) ? sqs_refuse(FAULT_ATTRIBUTE_NAME,
                                            "An attribute is specified more than once.")
                               : set_one(a, given, is_new, api_request);
        if (error.fault != FAULT_NONE)
            return error;
        has_fifo = has_fifo || is_text(given->name, FIFO);
    }
    if (!is_new)
        return sqs_no_error();
    if (has_fifo != a->is_fifo)
        return sqs_refuse(
            FAULT_PARAMETER,
            "FifoQueue must be true if and only if the queue name ends in .fifo.");
    if (a->is_fifo)
        add_setting(api_request, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    for (unsigned i = 0; i < api_request->setting_count; i++)
        if (api_request->settings[i].id == SETTING_RETENTION_SECS)
            return sqs_no_error();
    add_setting(api_request, SETTING_RETENTION_SECS, RETENTION_SECS);
    api_request->settings[api_request->setting_count - 1].is_default = true;
    return sqs_no_error();
}

struct sqs_error
queue_attributes_want(const struct sqs_names *names, uint32_t *ret_bits)
{
    uint32_t bits = 0;
    for (unsigned i = 0; i < names->count; i++) {
        size_t at = find(names->items[i]);
        if (is_text(names->items[i], "All"))
            bits = UINT32_MAX;
        else if (at < COUNT)
            bits |= (uint32_t)1 << at;
        else
            return sqs_refuse(FAULT_ATTRIBUTE_NAME, NULL);
    }
    *ret_bits = bits;
    return sqs_no_error();
}

static void
put_number(struct response_state *b, const char *name, uint64_t value)
{
    output_pair_number(&b->out, "Attribute", name, value);
}

static void
put_policy(struct response_state *b, const struct api_queue *info)
{
    struct bytes *text = &b->thread_context->scratch;
    if (info->dead_letter_queue[0] == '\0' ||
        info->settings[SETTING_MAX_DELIVERIES] == 0)
        return;
    bytes_clear(text);
    bytes_put_text(text, "{\"deadLetterTargetArn\":\"");
    sqs_put_arn(b, slice_from_text(info->dead_letter_queue), text);
    bytes_put_text(text, "\",\"maxReceiveCount\":");
    bytes_put_decimal(text, info->settings[SETTING_MAX_DELIVERIES]);
    bytes_put_u8(text, '}');
    output_pair(&b->out, "Attribute", POLICY, slice_of(text->data, text->size));
}

static void
put_reported(struct response_state *b, const char *name, const struct api_queue *info)
{
    struct slice s = slice_from_text(name);
    struct bytes *text = &b->thread_context->scratch;
    if (is_text(s, POLICY)) {
        put_policy(b, info);
    } else if (is_text(s, "QueueArn")) {
        bytes_clear(text);
        sqs_put_arn(b, b->queue, text);
        output_pair(&b->out, "Attribute", name, slice_of(text->data, text->size));
    } else if (is_text(s, "ApproximateNumberOfMessages")) {
        put_number(b, name, info->waiting);
    } else if (is_text(s, "ApproximateNumberOfMessagesNotVisible")) {
        put_number(b, name, info->in_flight);
    } else if (is_text(s, "ApproximateNumberOfMessagesDelayed")) {
        put_number(b, name, info->delayed);
    } else if (is_text(s, "CreatedTimestamp")) {
        put_number(b, name, info->created_ms / 1000);
    } else if (is_text(s, "LastModifiedTimestamp")) {
        put_number(b, name, info->changed_ms / 1000);
    }
}

static void
put_bool(struct response_state *b, const struct attribute *a, uint64_t value)
{
    bool is_true =
        a->setting == SETTING_KEY_MODE ? value == KEY_MODE_ORDERED : value != 0;
    if (b->is_fifo)
        output_pair(&b->out, "Attribute", a->name,
                    slice_from_text(is_true ? "true" : "false"));
}

void
queue_attributes_put(struct response_state *b, const struct api_queue *info)
{
    output_map_begin(&b->out, "Attributes");
    for (size_t i = 0; i < COUNT; i++) {
        const struct attribute *a = &table[i];
        if ((b->saved.wanted >> i & 1) == 0)
            continue;
        if (a->shape == SHAPE_NUMBER)
            put_number(b, a->name, info->settings[a->setting]);
        else if (a->shape == SHAPE_BOOL)
            put_bool(b, a, info->settings[a->setting]);
        else if (a->shape == SHAPE_OTHER)
            put_reported(b, a->name, info);
    }
    output_map_end(&b->out);
}
