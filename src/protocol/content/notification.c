/* Writes SNS notifications.
 *
 * Holdfast does not sign notifications. Parsers of notifications nevertheless require the three
 * signature fields, and Amazon's parser for .NET also requires that SigningCertURL names a host of
 * Amazon. The fields are therefore present, with a fixed Signature and the URL of a certificate
 * that does not exist. Every attempt to verify the signature fails
 * (decision "SNS notifications"). */
#include "protocol/content/notification.h"

#include "base/minmax.h"
#include "base/text/calendar.h"
#include "base/text/text.h"
#include "base/topic_name.h"
#include "encoding/sqs_block.h"

#include <inttypes.h>

/* The region of a message that was not published through SNS. */
#define DEFAULT_REGION "us-east-1"
#define SIGNATURE      "dW5zaWduZWQ=" /* The word "unsigned" in base64. */

/* Appends `before`, `text` and `after`. Only
 * `text` is escaped. */
static void
put_joined(struct bytes *out, const char *before, struct slice text, const char *after)
{
    bytes_put_text(out, before);
    json_escape(out, text);
    bytes_put_text(out, after);
}

static void
put_topic_arn(struct bytes *out, struct slice region, struct slice topic)
{
    put_joined(out, "arn:aws:sns:", region, ":" AWS_ACCOUNT ":");
    json_escape(out, topic);
}

static void
put_attribute(struct bytes *out, bool is_first, const struct sqs_block_attribute *a)
{
    put_joined(out, is_first ? ",\"MessageAttributes\":{\"" : ",\"", a->name, "\":{");
    put_joined(out, "\"Type\":\"", a->type, "\",\"Value\":\"");
    if (!a->is_binary)
        json_escape(out, a->value);
    else
        base64_put(out, a->value);
    bytes_put_text(out, "\"}");
}

/* Appends the notification's message attributes. A message from SQS or SNS has them in
 * `stored`, in the SQS encoding. A message from another protocol has them in
 * `published`, already converted. */
static void
put_attributes(struct bytes *out, struct slice stored, const struct content *published)
{
    static const char *const types[] = {[ATTRIBUTE_TEXT] = "String",
                                        [ATTRIBUTE_NUMBER] = "Number",
                                        [ATTRIBUTE_BOOLEAN] = "String",
                                        [ATTRIBUTE_BINARY] = "Binary"};
    struct sqs_block_attribute a;
    size_t count = 0;
    while (sqs_block_next(&stored, &a))
        put_attribute(out, count++ == 0, &a);
    for (size_t i = 0; i < published->attribute_count; i++) {
        const struct attribute *converted = &published->attributes[i];
        a = (struct sqs_block_attribute){
            .name = converted->name,
            .type = slice_from_text(types[converted->type]),
            .value = converted->value,
            .is_binary = converted->type == ATTRIBUTE_BINARY,
        };
        put_attribute(out, count++ == 0, &a);
    }
    if (count > 0)
        bytes_put_u8(out, '}');
}

void
notification_put(struct bytes *out,
                 const struct uuid *message_id,
                 const struct content *published,
                 const struct envelope *envelope,
                 const struct message_fields *fields)
{
    char id[UUID_TEXT_SIZE];
    struct sqs_block block;
    bool is_fifo = name_is_fifo(envelope->topic);
    if (sqs_block_read(published->own, &block) != ST_OK)
        block = (struct sqs_block){.count = 0};
    struct slice region = block.region.size > 0 ? block.region : slice_from_text(DEFAULT_REGION);
    uuid_format(&envelope->publish_id, id);
    put_joined(out, "{\"Type\":\"Notification\",\"MessageId\":\"", slice_of(id, sizeof id), "\"");
    if (is_fifo)
        bytes_printf(out, ",\"SequenceNumber\":\"%020" PRIu64 "\"",
                     notification_sequence(&envelope->publish_id));
    bytes_put_text(out, ",\"TopicArn\":\"");
    put_topic_arn(out, region, envelope->topic);
    if (block.subject.size > 0)
        put_joined(out, "\",\"Subject\":\"", block.subject, "");
    /* published->body is already JSON-escaped, so it is copied unchanged. */
    bytes_put_text(out, "\",\"Message\":\"");
    bytes_put_slice(out, published->body);
    bytes_put_u8(out, '"');
    bytes_put_text(out, ",\"Timestamp\":\"");
    /* A ReplayPolicy selects by the time of the publish. The ids of a new leader are ahead of that
     * time, and a restore can shift received_ms forward. */
    calendar_put(out, min_u64(uuid7_ms(&envelope->publish_id), fields->received_ms));
    bytes_put_text(out, fields->is_replayed ? "\",\"Replayed\":\"true\"" : "\"");
    if (!is_fifo)
        put_joined(out,
                   ",\"SignatureVersion\":\"1\",\"Signature\":\"" SIGNATURE "\""
                   ",\"SigningCertURL\":\"https://sns.",
                   region, ".amazonaws.com/SimpleNotificationService-unsigned.pem\"");
    /* UnsubscribeURL is a placeholder in the reserved domain "invalid", which never
     * resolves. A real URL could not work, because Holdfast accepts only signed
     * requests. */
    bytes_put_text(out, ",\"UnsubscribeURL\":\"https://holdfast.invalid/"
                        "?Action=Unsubscribe&SubscriptionArn=");
    put_topic_arn(out, region, envelope->topic);
    struct uuid subscription = envelope_subscription_id(envelope, message_id);
    uuid_format(&subscription, id);
    put_joined(out, ":", slice_of(id, sizeof id), "\"");
    put_attributes(out, block.attributes, published);
    bytes_put_u8(out, '}');
}
