/* Reads and writes SQS queue attributes. One table describes both directions.
 *
 * An attribute that affects the delivery of messages is a queue setting, which all protocols
 * share. The others are stored as text in the queue's metadata (queue/metadata_fields.h). */
#include "protocol/sqs/queue_attributes.h"

#include "base/json/json.h"
#include "base/mem.h"
#include "protocol/http/header.h"
#include "protocol/sqs/conversion.h"
#include "protocol/sqs/policy.h"

#include <string.h>

/* The default message retention of SQS, which is four days. Holdfast's own default for
 * a queue is unlimited retention. */
#define RETENTION_SECS 345600
#define KMS_KEY_BYTES  2048
#define FIFO           "FifoQueue"
#define KMS_KEY        "KmsMasterKeyId"
#define KMS_REUSE      "KmsDataKeyReusePeriodSeconds"
#define MANAGED_SSE    "SqsManagedSseEnabled"

/* The format of an attribute's value. */
enum shape {
    SHAPE_NUMBER,
    SHAPE_CHOICE, /* One of two words. */
    SHAPE_BOOL,   /* Like SHAPE_CHOICE, but in any letter case. */
    SHAPE_TEXT,   /* A text that an empty value removes. */
    SHAPE_REDRIVE_POLICY,
    SHAPE_REPORTED, /* A value that clients can only read. */
};

#define STORED SETTING_COUNT

struct attribute {
    const char *name;
    enum shape shape;
    /* The setting that holds the value, or STORED if the metadata does. */
    enum setting_id setting;
    uint32_t min;
    uint32_t max;
    const char *words[2]; /* The words for the values 0 and 1. */
    bool is_fifo_only;
    /* The default value of an attribute that is stored in the queue's metadata, or NULL
     * if it has no default. */
    const char *usual;
    struct sqs_error (*check_cb)(struct slice text); /* Validates a SHAPE_TEXT value. */
};

static struct sqs_error
check_kms_key(struct slice text)
{
    size_t size = 0;
    while (size < text.size && text.data[size] > ' ' && text.data[size] <= '~')
        size++;
    if (size == text.size && size <= KMS_KEY_BYTES)
        return sqs_no_error();
    return sqs_invalid_attribute(
        KMS_KEY, "It must be at most 2048 printable ASCII characters without spaces");
}

/* clang-format off */
#define BOOLEAN .words = {"false", "true"}

static const struct attribute table[] = {
    {"VisibilityTimeout", SHAPE_NUMBER, SETTING_LEASE_SECS, 0, .max = LIMIT_LEASE_SECS},
    {"DelaySeconds", SHAPE_NUMBER, SETTING_DELAY_SECS, 0, .max = 900},
    {"MessageRetentionPeriod", SHAPE_NUMBER, SETTING_RETENTION_SECS, 60, .max = 1209600},
    {"ReceiveMessageWaitTimeSeconds", SHAPE_NUMBER, SETTING_WAIT_SECS, 0, .max = 20},
    {"MaximumMessageSize", SHAPE_NUMBER, SETTING_MAX_MESSAGE_BYTES, 1024, .max = SQS_MESSAGE_BYTES},
    {"ContentBasedDeduplication", SHAPE_BOOL, SETTING_CONTENT_DEDUP, BOOLEAN, .is_fifo_only = true},
    {FIFO, SHAPE_BOOL, SETTING_KEY_MODE, BOOLEAN, .is_fifo_only = true},
    {"DeduplicationScope", SHAPE_CHOICE, SETTING_DEDUP_SCOPE, .words = {"queue", "messageGroup"}, .is_fifo_only = true},
    {METADATA_THROUGHPUT_LIMIT, SHAPE_CHOICE, STORED, .words = {"perQueue", METADATA_PER_GROUP}, .is_fifo_only = true, .usual = "perQueue"},
    {REDRIVE_POLICY, SHAPE_REDRIVE_POLICY, .setting = SETTING_MAX_DELIVERIES},
    {METADATA_REDRIVE_ALLOW, SHAPE_TEXT, STORED, .check_cb = redrive_allow_policy_check},
    {METADATA_POLICY, SHAPE_TEXT, STORED, .check_cb = access_policy_check},
    {KMS_KEY, SHAPE_TEXT, STORED, .check_cb = check_kms_key},
    {KMS_REUSE, SHAPE_NUMBER, STORED, 60, .max = 86400, .usual = "300"},
    {MANAGED_SSE, SHAPE_BOOL, STORED, BOOLEAN, .usual = "false"},
    {"QueueArn", .shape = SHAPE_REPORTED},
    {"ApproximateNumberOfMessages", .shape = SHAPE_REPORTED},
    {"ApproximateNumberOfMessagesNotVisible", .shape = SHAPE_REPORTED},
    {"ApproximateNumberOfMessagesDelayed", .shape = SHAPE_REPORTED},
    {"CreatedTimestamp", .shape = SHAPE_REPORTED},
    {"LastModifiedTimestamp", .shape = SHAPE_REPORTED},
};
/* clang-format on */

#define COUNT (sizeof(table) / sizeof(table[0]))
_Static_assert(COUNT <= 32, "each attribute needs a bit in a uint32_t");
_Static_assert(COUNT < SQS_QUEUE_ATTRIBUTES,
               "a request whose attributes do not all fit in sqs_input is always invalid");

/* Returns the table index of the named attribute, or COUNT if it is unknown. */
static size_t
find(struct slice name)
{
    size_t i = 0;
    while (i < COUNT && !slice_equal_text(name, table[i].name))
        i++;
    return i;
}

static struct sqs_error
refuse_name(struct slice name)
{
    return sqs_refusef(FAULT_ATTRIBUTE_NAME, "Unknown Attribute %.*s.", SQS_SHOWN(name));
}

/* --- CreateQueue and SetQueueAttributes --- */

/* Returns the request's first attribute with this name, or NULL. */
static const struct sqs_attribute *
find_given(const struct sqs_input *in, const char *name)
{
    for (unsigned i = 0; i < in->attribute_count; i++)
        if (slice_equal_text(in->attributes[i].name, name))
            return &in->attributes[i];
    return NULL;
}

static bool
is_given_as_true(const struct sqs_input *in, const char *name)
{
    const struct sqs_attribute *given = find_given(in, name);
    return given != NULL && header_token_equal(given->text, "true");
}

static void
add_setting(struct api_request *api_request, enum setting_id id, uint64_t value)
{
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = id, .value = value};
}

static void
add_change(struct api_request *api_request,
           enum metadata_change change,
           const char *name,
           struct slice value)
{
    metadata_put_change(&api_request->changes, change, METADATA_ATTRIBUTE, slice_from_text(name),
                        value);
}

/* Sets an attribute that the request does not contain, but that follows from its other
 * attributes. An empty value removes the attribute. CreateQueue does not compare such
 * an attribute with an existing queue, so a different value there causes no error. */
static void
add_implied(struct api_request *api_request, const char *name, struct slice value)
{
    if (api_request->operation == API_QUEUE_SET)
        add_change(api_request, value.size > 0 ? METADATA_SET : METADATA_REMOVE, name, value);
    else if (value.size > 0)
        add_change(api_request, METADATA_DEFAULT, name, value);
}

/* Converts a RedrivePolicy to settings. Its text is stored too, so that clients such as Terraform
 * read back exactly what they wrote. */
static struct sqs_error
set_redrive_policy(struct request_state *a, struct slice text, struct api_request *api_request)
{
    struct redrive_policy policy = {.max_receives = 0};
    struct sqs_error error = text.size == 0 ? sqs_no_error() : redrive_policy_parse(text, &policy);
    if (error.fault != FAULT_NONE)
        return error;
    /* SQS lets an existing queue name itself as its dead-letter queue. The queue then
     * redelivers its messages without limit, as if it had no RedrivePolicy. */
    bool is_definition = a->signer.key == NULL; /* See sqs_convert_attributes(). */
    bool is_own = (api_request->operation == API_QUEUE_SET || is_definition) &&
                  slice_equal(policy.queue, a->queue);
    struct slice target = is_own ? slice_of(NULL, 0) : policy.queue;
    if (target.size > 0 && name_is_fifo(target) != a->is_fifo)
        return sqs_refuse(FAULT_PARAMETER,
                          "The dead letter queue in RedrivePolicy must have the same "
                          "type (FIFO or standard) as its source queue.");
    if (target.size > 0 && !is_definition &&
        (access_permissions(a->signer.key, target) & ACCESS_PUBLISH) == 0)
        return sqs_refuse(FAULT_DENIED, "The access key needs the publish permission on the dead "
                                        "letter queue in RedrivePolicy.");
    api_request->has_dead_letter_queue = true;
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = SETTING_EXHAUST_ON,
                             .is_default = true,
                             .value = target.size == 0 ? EXHAUST_ON_FAILURE : EXHAUST_ON_DELIVERY};
    api_request->target_size = (uint8_t)target.size;
    if (target.size > 0)
        memcpy(api_request->target, target.data, target.size);
    add_setting(api_request, SETTING_MAX_DELIVERIES, is_own ? 0 : policy.max_receives);
    add_implied(api_request, REDRIVE_POLICY, policy.queue.size == 0 ? policy.queue : text);
    return sqs_no_error();
}

/* Parses a number, or a word into its index. */
static struct sqs_error
parse_value(const struct attribute *to, struct slice text, int64_t *ret_value)
{
    if (to->shape == SHAPE_NUMBER) {
        if (json_plain_integer(text, ret_value) == ST_OK && *ret_value >= to->min &&
            *ret_value <= to->max)
            return sqs_no_error();
        return sqs_refusef(FAULT_ATTRIBUTE_VALUE,
                           "Invalid value for the parameter %s. Reason: '%.*s' is not "
                           "an integer from %u to %u.",
                           to->name, SQS_SHOWN(text), to->min, to->max);
    }
    for (*ret_value = 0; *ret_value < 2; ++*ret_value)
        if (to->shape == SHAPE_BOOL ? header_token_equal(text, to->words[*ret_value])
                                    : slice_equal_text(text, to->words[*ret_value]))
            return sqs_no_error();
    return sqs_refusef(FAULT_ATTRIBUTE_VALUE,
                       "Invalid value for the parameter %s. Reason: '%.*s' is neither "
                       "%s nor %s.",
                       to->name, SQS_SHOWN(text), to->words[0], to->words[1]);
}

static struct sqs_error
set_scalar(const struct attribute *to, struct slice text, struct api_request *api_request)
{
    int64_t value;
    struct sqs_error error = parse_value(to, text, &value);
    if (error.fault != FAULT_NONE)
        return error;
    /* The ".fifo" suffix of the queue's name determines its key mode. */
    if (to->setting == SETTING_KEY_MODE)
        return value == 1
                   ? error
                   : sqs_invalid_attribute(FIFO, "A queue cannot change between FIFO and standard");
    if (to->setting != STORED) {
        add_setting(api_request, to->setting, (uint64_t)value);
        return error;
    }
    if (to->shape != SHAPE_NUMBER)
        text = slice_from_text(to->words[value]);
    while (text.data[0] == '0' || text.data[0] == '+') /* The number is above 0. */
        text = slice_after(text, 1);
    /* Amazon SQS turns encryption on by default, so its clients expect that a CreateQueue with
     * either value matches a queue for which nobody has chosen one. */
    bool matches_absent = slice_equal_text(text, to->usual) || strcmp(to->name, MANAGED_SSE) == 0;
    add_change(api_request, matches_absent ? METADATA_RESET : METADATA_SET, to->name, text);
    return error;
}

static struct sqs_error
set_one(struct request_state *a, const struct sqs_attribute *given, struct api_request *api_request)
{
    size_t i = find(given->name);
    if (i == COUNT || table[i].shape == SHAPE_REPORTED)
        return refuse_name(given->name);
    const struct attribute *to = &table[i];
    if (to->is_fifo_only && !a->is_fifo)
        return to->shape == SHAPE_BOOL
                   ? refuse_name(given->name)
                   : sqs_refusef(FAULT_ATTRIBUTE_NAME, "Only a FIFO queue has the attribute %s.",
                                 to->name);
    /* Rejecting duplicates also prevents an overflow of the settings array. */
    if (find_given(a->in, to->name) != given)
        return sqs_refusef(FAULT_ATTRIBUTE_NAME, "The attribute %s is specified more than once.",
                           to->name);
    if (to->shape == SHAPE_REDRIVE_POLICY)
        return set_redrive_policy(a, given->text, api_request);
    if (to->shape != SHAPE_TEXT)
        return set_scalar(to, given->text, api_request);
    bool is_removal = given->text.size == 0;
    struct sqs_error error = is_removal ? sqs_no_error() : to->check_cb(given->text);
    if (error.fault == FAULT_NONE)
        add_change(api_request, is_removal ? METADATA_REMOVE : METADATA_SET, to->name, given->text);
    return error;
}

/* SQS has two kinds of encryption, and selecting one turns the other off. */
static struct sqs_error
select_encryption(const struct sqs_input *in, struct api_request *api_request)
{
    const struct sqs_attribute *key = find_given(in, KMS_KEY);
    bool has_key = key != NULL && key->text.size > 0;
    bool is_managed = is_given_as_true(in, MANAGED_SSE);
    if (has_key && is_managed)
        return sqs_refuse(FAULT_ATTRIBUTE_NAME,
                          "A queue can have only one type of server-side encryption. "
                          "Specify either " KMS_KEY " or " MANAGED_SSE "=true.");
    if (has_key)
        add_implied(api_request, MANAGED_SSE, slice_from_text("false"));
    if (is_managed)
        add_implied(api_request, KMS_KEY, slice_of(NULL, 0));
    if (is_managed && find_given(in, KMS_REUSE) == NULL)
        add_implied(api_request, KMS_REUSE, slice_of(NULL, 0));
    return sqs_no_error();
}

struct sqs_error
queue_attributes_read(struct request_state *a, struct api_request *api_request)
{
    const struct sqs_input *in = a->in;
    bool is_new = api_request->operation == API_QUEUE_CREATE;
    if (is_new && is_given_as_true(in, FIFO) != a->is_fifo)
        return sqs_refuse(FAULT_PARAMETER,
                          "FifoQueue must be true if and only if the QueueName ends in .fifo.");
    for (unsigned i = 0; i < in->attribute_count; i++) {
        struct sqs_error error = set_one(a, &in->attributes[i], api_request);
        if (error.fault != FAULT_NONE)
            return error;
    }
    if (is_new) {
        add_setting(api_request, SETTING_KEY_MODE, a->is_fifo ? KEY_MODE_ORDERED : KEY_MODE_AUTO);
        api_request->settings[api_request->setting_count - 1].is_default = !a->is_fifo;
    }
    if (is_new && find_given(in, "MessageRetentionPeriod") == NULL) {
        add_setting(api_request, SETTING_RETENTION_SECS, RETENTION_SECS);
        api_request->settings[api_request->setting_count - 1].is_default = true;
    }
    return select_encryption(in, api_request);
}

bool
sqs_convert_attributes(const struct aws_attribute *list,
                       size_t count,
                       struct api_request *request,
                       struct bytes *error)
{
    struct sqs_input *in = mem_calloc(1, sizeof *in);
    struct request_state a = {.in = in, .queue = api_queue_name(request)};
    a.is_fifo = name_is_fifo(a.queue);
    for (size_t i = 0; i < count && i < SQS_QUEUE_ATTRIBUTES; i++)
        in->attributes[in->attribute_count++] =
            (struct sqs_attribute){.name = list[i].name, .text = list[i].value};
    for (size_t i = 0; i < COUNT; i++)
        if (table[i].setting == STORED || table[i].shape == SHAPE_REDRIVE_POLICY)
            add_change(request, METADATA_REMOVE, table[i].name, slice_of(NULL, 0));
    struct sqs_error result = queue_attributes_read(&a, request);
    if (result.fault != FAULT_NONE)
        bytes_put_text(error, result.text);
    mem_free(in);
    return result.fault == FAULT_NONE;
}

struct sqs_error
queue_attributes_conflict(const struct api_request *reply)
{
    struct reader r = reader_of(metadata_slice(reply->metadata));
    struct metadata_entry entry = {METADATA_ATTRIBUTE, slice_from_text(REDRIVE_POLICY), {NULL, 0}};
    /* Find the name of the attribute that differs from the existing queue. If `table`
     * has no row for the differing setting, that setting is dead-letter-queue, and
     * `entry` keeps its initial name, RedrivePolicy. */
    if (!metadata_next(&r, &entry))
        for (size_t i = 0; i < COUNT; i++)
            if (table[i].shape != SHAPE_REPORTED && table[i].setting == reply->differing_setting)
                entry.name = slice_from_text(table[i].name);
    return sqs_refusef(FAULT_QUEUE_EXISTS, "A queue already exists with the same name and %s %.*s",
                       entry.kind == METADATA_TAG ? "different tags, such as"
                                                  : "a different value for attribute",
                       SQS_SHOWN(entry.name));
}

/* --- GetQueueAttributes --- */

struct sqs_error
queue_attributes_want(const struct sqs_names *names, uint32_t *ret_bits)
{
    uint32_t bits = 0;
    if (names->has_more)
        return sqs_refusef(FAULT_PARAMETER, "AttributeNames has more than %d entries.", SQS_NAMES);
    for (unsigned i = 0; i < names->count; i++) {
        size_t at = find(names->items[i]);
        if (slice_equal_text(names->items[i], "All"))
            bits = UINT32_MAX;
        else if (at < COUNT)
            bits |= (uint32_t)1 << at;
        else
            return refuse_name(names->items[i]);
    }
    *ret_bits = bits;
    return sqs_no_error();
}

bool
queue_attributes_need_metadata(uint32_t bits)
{
    for (size_t i = 0; i < COUNT; i++)
        if ((bits >> i & 1) != 0 &&
            (table[i].setting == STORED || table[i].shape == SHAPE_REDRIVE_POLICY))
            return true;
    return false;
}

static void
put_number(struct response_state *b, const char *name, uint64_t value)
{
    output_pair_number(&b->out, "Attribute", name, value);
}

/* Writes the RedrivePolicy that the queue's settings define. The stored text is used only while
 * it agrees with them, because an operator can change the settings directly. */
static void
put_redrive_policy(struct response_state *b, const struct api_queue *info, struct slice stored)
{
    struct bytes *text = &b->thread_context->scratch;
    struct slice target = slice_from_text(info->dead_letter_queue);
    uint64_t max_receives = info->settings[SETTING_MAX_DELIVERIES];
    if (max_receives == SETTING_NO_LIMIT)
        max_receives = 0;
    struct redrive_policy policy;
    bool has_text = stored.size > 0 && redrive_policy_parse(stored, &policy).fault == FAULT_NONE;
    if (has_text && target.size == 0 && max_receives == 0 && slice_equal(policy.queue, b->queue)) {
        target = policy.queue;
        max_receives = policy.max_receives;
    }
    if (target.size == 0 || max_receives == 0)
        return;
    /* SQS returns a quoted count as a number. */
    if (has_text && !policy.is_count_quoted && slice_equal(policy.queue, target) &&
        policy.max_receives == max_receives) {
        output_pair(&b->out, "Attribute", REDRIVE_POLICY, stored);
        return;
    }
    bytes_clear(text);
    bytes_put_text(text, "{\"deadLetterTargetArn\":\"");
    sqs_put_arn(b, target, text);
    bytes_put_text(text, "\",\"maxReceiveCount\":");
    bytes_put_decimal(text, max_receives);
    bytes_put_u8(text, '}');
    output_pair(&b->out, "Attribute", REDRIVE_POLICY, slice_of(text->data, text->size));
}

static void
put_reported(struct response_state *b, const char *name, const struct api_queue *info)
{
    struct slice s = slice_from_text(name);
    struct bytes *text = &b->thread_context->scratch;
    if (slice_equal_text(s, "QueueArn")) {
        bytes_clear(text);
        sqs_put_arn(b, b->queue, text);
        output_pair(&b->out, "Attribute", name, slice_of(text->data, text->size));
    } else if (slice_equal_text(s, "ApproximateNumberOfMessages")) {
        put_number(b, name, info->waiting);
    } else if (slice_equal_text(s, "ApproximateNumberOfMessagesNotVisible")) {
        put_number(b, name, info->in_flight);
    } else if (slice_equal_text(s, "ApproximateNumberOfMessagesDelayed")) {
        put_number(b, name, info->delayed);
    } else if (slice_equal_text(s, "CreatedTimestamp")) {
        put_number(b, name, info->created_ms / 1000);
    } else if (slice_equal_text(s, "LastModifiedTimestamp")) {
        put_number(b, name, info->changed_ms / 1000);
    }
}

static void
put_stored(struct response_state *b, const struct attribute *a, struct slice metadata)
{
    struct slice value = metadata_attribute(metadata, a->name);
    if (value.size == 0 && a->usual != NULL)
        value = slice_from_text(a->usual);
    /* SQS omits KmsDataKeyReusePeriodSeconds if it has its default value and the queue
     * has no KMS key. */
    if (strcmp(a->name, KMS_REUSE) == 0 && slice_equal_text(value, a->usual) &&
        metadata_attribute(metadata, KMS_KEY).size == 0)
        return;
    if (value.size > 0)
        output_pair(&b->out, "Attribute", a->name, value);
}

static void
put_setting(struct response_state *b, const struct attribute *a, uint64_t value)
{
    bool is_set = a->setting == SETTING_KEY_MODE ? value == KEY_MODE_ORDERED : value != 0;
    if (a->shape == SHAPE_NUMBER)
        put_number(b, a->name, value);
    else
        output_pair(&b->out, "Attribute", a->name, slice_from_text(a->words[is_set]));
}

void
queue_attributes_put(struct response_state *b, const struct api_request *reply)
{
    struct slice metadata = metadata_slice(reply->metadata);
    output_map_begin(&b->out, "Attributes");
    for (size_t i = 0; i < COUNT; i++) {
        const struct attribute *a = &table[i];
        if ((b->saved.wanted >> i & 1) == 0 || (a->is_fifo_only && !b->is_fifo))
            continue;
        if (a->shape == SHAPE_REPORTED)
            put_reported(b, a->name, reply->info);
        else if (a->shape == SHAPE_REDRIVE_POLICY)
            put_redrive_policy(b, reply->info, metadata_attribute(metadata, a->name));
        else if (a->setting == STORED)
            put_stored(b, a, metadata);
        else
            put_setting(b, a, reply->info->settings[a->setting]);
    }
    output_map_end(&b->out);
}
