/* Writes the queues of SQS and the topics of SNS as a definitions file. The attributes stay as AWS
 * reports them, and the node converts them.
 *
 * Holdfast reports every ARN with the account AWS_ACCOUNT, and applications build their policies from
 * those ARNs. The file therefore has that account wherever a policy names one of the source's objects.
 *
 * The requests to SNS are sequential, because Amazon allows only ten ListTagsForResource per second. */
#include "base/mem.h"
#include "base/minmax.h"
#include "base/topic_name.h"
#include "ctl/commands/definitions/definitions_file.h"
#include "ctl/commands/migrate/sqs_queues.h"
#include "ctl/commands/migrate/sqs_side.h"
#include "encoding/sqs_block.h"

#include <string.h>

#define QUEUES_AT_ONCE 100
#define ARN_PART_BYTES 64

/* The attributes that CreateQueue or CreateTopic would refuse. */
static const char *const READ_ONLY[] = {
    "ApproximateNumberOfMessages",
    "ApproximateNumberOfMessagesDelayed",
    "ApproximateNumberOfMessagesNotVisible",
    "BeginningArchiveTime",
    "CreatedTimestamp",
    "EffectiveDeliveryPolicy",
    "LastModifiedTimestamp",
    "Owner",
    "QueueArn",
    "SubscriptionsConfirmed",
    "SubscriptionsDeleted",
    "SubscriptionsPending",
    "TopicArn",
    nullptr,
};
/* Some imitations of SQS report these for a standard queue too. */
static const char *const FIFO_ONLY[] = {
    "ContentBasedDeduplication", "DeduplicationScope", "FifoQueue", "FifoThroughputLimit", nullptr,
};

struct aws_export {
    const struct options *o;
    struct aws *aws;
    const char *region;
    struct json_writer w;             /* Writes the file. */
    struct json_writer subscriptions; /* Writes the contents of that section. */
};

/* The parts of an ARN that say where its object is. They are empty if the ARN is malformed. */
struct location {
    char partition[ARN_PART_BYTES];
    char region[ARN_PART_BYTES];
    char account[ARN_PART_BYTES];
};

static struct location
location_of(const char *arn)
{
    struct location l = {};
    return sscanf(arn, "arn:%63[^:]:%*[^:]:%63[^:]:%63[^:]:", l.partition, l.region, l.account) == 3
               ? l
               : (struct location){};
}

static bool
is_in(const char *arn, const struct location *here)
{
    const struct location l = location_of(arn);
    return strcmp(l.partition, here->partition) == 0 && strcmp(l.region, here->region) == 0 &&
           strcmp(l.account, here->account) == 0;
}

static bool
is_listed(const char *const *list, const char *name)
{
    while (*list != nullptr && strcmp(*list, name) != 0)
        list++;
    return *list != nullptr;
}

/* Writes an attribute of the object with this ARN if it can be set. */
static void
put_attribute(struct json_writer *w, const char *owner_arn, const char *key, const char *value)
{
    const struct location here = location_of(owner_arn);
    struct bytes text = {};
    if (value[0] == '\0' || is_listed(READ_ONLY, key) ||
        (is_listed(FIFO_ONLY, key) && !name_is_fifo(slice_from_text(owner_arn))))
        return;
    for (const char *at = value; *at != '\0';) {
        char service[4];
        int size = 0;
        if (strncmp(at, "arn:", 4) == 0 && is_in(at, &here))
            (void)sscanf(at, "arn:%*[^:]:%3[qns]:%*[^:]:%*[^:]:%n", service, &size);
        if (size > 0)
            bytes_printf(&text, "arn:aws:%s:%s:" AWS_ACCOUNT ":", service, here.region);
        else
            bytes_put_u8(&text, (uint8_t)*at);
        at += size > 0 ? size : 1;
    }
    json_put_text(w, key, slice_of(text.data, text.size));
    bytes_fini(&text);
}

/* Writes the tags, which are an object in SQS and an array in SNS. Omits those that only AWS can set. */
static void
put_tags(struct json_writer *w, const struct json_node *tags)
{
    bool is_open = false;
    for (const struct json_node *t = tags->children; t != NULL && t < tags->children + tags->count;
         t++) {
        const char *key = tags->type == JSON_ARRAY ? json_tree_get(t, "Key")->text : t->key;
        if (strncmp(key, "aws:", 4) == 0)
            continue;
        if (!is_open)
            json_object_begin(w, "tags");
        is_open = true;
        json_put_string(w, key, (tags->type == JSON_ARRAY ? json_tree_get(t, "Value") : t)->text);
    }
    if (is_open)
        json_object_end(w);
}

/* Waits for a call. Updates *code unless it is an error already, or the object has just been deleted. */
static bool
succeeds(const struct aws_export *r, struct aws_call *call, enum ctl_exit *code)
{
    if (!aws_call_wait(call) && call->exit != CTL_NOT_FOUND && *code == CTL_DONE)
        *code = aws_call_fail(r->o, call);
    return call->exit == CTL_DONE;
}

/* --- SQS --- */

static void
put_queue(struct json_writer *w,
          const char *name,
          const struct json_node *attributes,
          const struct json_node *tags)
{
    json_object_begin(w, name);
    json_object_begin(w, "attributes");
    for (uint32_t i = 0; i < attributes->count; i++)
        put_attribute(w, json_tree_get(attributes, "QueueArn")->text, attributes->children[i].key,
                      attributes->children[i].text);
    json_object_end(w);
    put_tags(w, tags);
    json_object_end(w);
}

static enum ctl_exit
put_some_queues(struct aws_export *r, char **urls, size_t count)
{
    struct aws_call *attributes[QUEUES_AT_ONCE], *tags[QUEUES_AT_ONCE];
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < count; i++) {
        attributes[i] = sqs_call_new(r->aws, "GetQueueAttributes", urls[i]);
        sqs_put_all(attributes[i], "AttributeNames");
        aws_call_start(attributes[i]);
        aws_call_start(tags[i] = sqs_call_new(r->aws, "ListQueueTags", urls[i]));
    }
    for (size_t i = 0; i < count; i++) {
        const bool has_attributes = succeeds(r, attributes[i], &code);
        if (succeeds(r, tags[i], &code) && has_attributes)
            put_queue(&r->w, sqs_name_of(urls[i]),
                      json_tree_get(attributes[i]->result, "Attributes"),
                      json_tree_get(tags[i]->result, "Tags"));
        aws_call_free(attributes[i]);
        aws_call_free(tags[i]);
    }
    return code;
}

static enum ctl_exit
put_queues(struct aws_export *r)
{
    struct sqs_urls urls = {};
    enum ctl_exit code = sqs_urls_read(r->o, r->aws, &urls);
    json_object_begin(&r->w, "queues");
    for (size_t i = 0; code == CTL_DONE && i < urls.count; i += QUEUES_AT_ONCE)
        code = put_some_queues(r, urls.items + i, min_u64(urls.count - i, QUEUES_AT_ONCE));
    json_object_end(&r->w);
    sqs_urls_fini(&urls);
    return code;
}

/* --- SNS --- */

/* Starts a call with at most one ARN. Frees `previous`, which is the page before it or NULL. */
static struct aws_call *
start_sns(struct aws *aws,
          const char *action,
          const char *parameter,
          const char *arn,
          struct aws_call *previous)
{
    struct aws_call *call = aws_call_new(aws, AWS_SNS, action);
    if (parameter != NULL)
        aws_call_put(call, parameter, arn);
    if (previous != NULL)
        aws_call_put(call, "NextToken", json_tree_get(previous->result, "NextToken")->text);
    aws_call_free(previous);
    aws_call_start(call);
    return call;
}

static bool
has_next_page(const struct aws_call *call)
{
    return call->exit == CTL_DONE && json_tree_get(call->result, "NextToken")->text[0] != '\0';
}

static const char *
sns_attribute(const struct aws_call *call, const char *name)
{
    const struct json_node *entries = json_tree_get(call->result, "Attributes");
    for (uint32_t i = 0; i < entries->count; i++)
        if (strcmp(json_tree_get(&entries->children[i], "key")->text, name) == 0)
            return json_tree_get(&entries->children[i], "value")->text;
    return "";
}

static void
put_subscription(struct json_writer *w, const char *queue, const struct aws_call *call)
{
    const char *policy = sns_attribute(call, "FilterPolicy");
    const char *redrive = sns_attribute(call, "RedrivePolicy");
    struct json_tree_error error;
    struct json_node tree;
    json_object_begin(w, queue);
    json_put_string(w, "form",
                    strcasecmp(sns_attribute(call, "RawMessageDelivery"), "true") == 0 ? "raw"
                                                                                       : "sns");
    json_put_bool(w, "outlives-queue", true);
    if (policy[strspn(policy, "{} \t\r\n")] != '\0') {
        json_put_string(w, "policy", policy);
        if (strcmp(sns_attribute(call, "FilterPolicyScope"), "MessageBody") == 0)
            json_put_string(w, "policy-scope", "body");
    }
    if (json_tree_parse(slice_from_text(redrive), strlen(redrive) + 1, &tree, &error) == ST_OK &&
        json_tree_has(&tree, "deadLetterTargetArn"))
        json_put_string(w, "fallback",
                        sqs_name_of(json_tree_get(&tree, "deadLetterTargetArn")->text));
    json_tree_fini(&tree);
    json_object_end(w);
}

/* Writes or reports one row of ListSubscriptionsByTopic. */
static void
add_subscription(struct aws_export *r,
                 const char *topic_arn,
                 const struct json_node *row,
                 enum ctl_exit *code)
{
    const struct location here = location_of(topic_arn);
    struct location alias = here; /* An imitation can have another name for the client's region. */
    (void)snprintf(alias.region, sizeof alias.region, "%.*s", (int)sizeof alias.region - 1,
                   r->region);
    const char *arn = json_tree_get(row, "SubscriptionArn")->text;
    const char *protocol = json_tree_get(row, "Protocol")->text;
    const char *endpoint = json_tree_get(row, "Endpoint")->text;
    if (strcmp(protocol, "sqs") != 0) { /* The endpoint can be a URL with a secret. */
        ctl_note(r->o,
                 "skipped the %.32s subscription %.400s: Holdfast delivers only to queues, so "
                 "subscribe a queue and forward its messages",
                 protocol, arn);
    } else if (!(is_in(endpoint, &here) || is_in(endpoint, &alias)) ||
               strncmp(arn, "arn:", 4) != 0) {
        ctl_note(r->o,
                 "skipped the subscription of %.400s to the topic '%.256s': it is unconfirmed, or "
                 "the queue is in another account or region",
                 endpoint, sqs_name_of(topic_arn));
    } else {
        struct aws_call *call =
            start_sns(r->aws, "GetSubscriptionAttributes", "SubscriptionArn", arn, NULL);
        if (succeeds(r, call, code))
            put_subscription(&r->subscriptions, sqs_name_of(endpoint), call);
        aws_call_free(call);
    }
}

static void
add_subscriptions(struct aws_export *r, const char *arn, enum ctl_exit *code)
{
    struct aws_call *page = NULL;
    json_object_begin(&r->subscriptions, sqs_name_of(arn));
    do {
        page = start_sns(r->aws, "ListSubscriptionsByTopic", "TopicArn", arn, page);
        if (!succeeds(r, page, code))
            break;
        const struct json_node *rows = json_tree_get(page->result, "Subscriptions");
        for (uint32_t i = 0; *code == CTL_DONE && i < rows->count; i++)
            add_subscription(r, arn, &rows->children[i], code);
    } while (*code == CTL_DONE && has_next_page(page));
    json_object_end(&r->subscriptions);
    aws_call_free(page);
}

static void
add_topic(struct aws_export *r, const char *arn, enum ctl_exit *code)
{
    struct aws_call *attributes = start_sns(r->aws, "GetTopicAttributes", "TopicArn", arn, NULL);
    struct aws_call *tags = start_sns(r->aws, "ListTagsForResource", "ResourceArn", arn, NULL);
    const bool has_attributes = succeeds(r, attributes, code);
    if (succeeds(r, tags, code) && has_attributes) {
        const struct json_node *entries = json_tree_get(attributes->result, "Attributes");
        json_object_begin(&r->w, sqs_name_of(arn));
        json_object_begin(&r->w, "attributes");
        for (uint32_t i = 0; i < entries->count; i++)
            put_attribute(&r->w, arn, json_tree_get(&entries->children[i], "key")->text,
                          json_tree_get(&entries->children[i], "value")->text);
        json_object_end(&r->w);
        put_tags(&r->w, json_tree_get(tags->result, "Tags"));
        json_object_end(&r->w);
        add_subscriptions(r, arn, code);
    }
    aws_call_free(attributes);
    aws_call_free(tags);
}

/* A team that uses only SQS may have no permission for SNS, and an imitation may lack that service. */
static enum ctl_exit
put_topics(struct aws_export *r)
{
    struct aws_call *page = start_sns(r->aws, "ListTopics", NULL, NULL, NULL);
    enum ctl_exit code = CTL_DONE;
    if (!aws_call_wait(page) && page->exit != CTL_UNREACHABLE) {
        ctl_note(r->o, "the file has no topics or subscriptions, because %s", page->error);
        aws_call_free(page);
        return code;
    }
    json_object_begin(&r->w, "topics");
    while (succeeds(r, page, &code)) {
        const struct json_node *rows = json_tree_get(page->result, "Topics");
        for (uint32_t i = 0; code == CTL_DONE && i < rows->count; i++)
            add_topic(r, json_tree_get(&rows->children[i], "TopicArn")->text, &code);
        if (code != CTL_DONE || !has_next_page(page))
            break;
        page = start_sns(r->aws, "ListTopics", NULL, NULL, page);
    }
    json_object_end(&r->w);
    aws_call_free(page);
    return code;
}

enum ctl_exit
sqs_print_definitions(const struct options *o, const struct foreign_broker *b)
{
    struct aws_export r = {.o = o, .aws = aws_new(b), .region = b->region};
    struct bytes file = {}, subscriptions = {}, text = {};
    struct json_tree_error error;
    struct json_node root = {};
    json_write_begin(&r.w, &file);
    json_write_begin(&r.subscriptions, &subscriptions);
    json_object_begin(&r.w, NULL);
    json_object_begin(&r.subscriptions, NULL);
    enum ctl_exit code = put_queues(&r);
    if (code == CTL_DONE)
        code = put_topics(&r);
    json_object_end(&r.subscriptions);
    json_put_raw(&r.w, "subscriptions", slice_of(subscriptions.data, subscriptions.size));
    json_object_end(&r.w);
    const struct slice json = slice_of(file.data, file.size);
    if (code == CTL_DONE && json_tree_parse(json, DEFINITIONS_VALUES_MAX, &root, &error) != ST_OK)
        code = ctl_fail(o, CTL_FAILED, "the definitions of %s are inconsistent (%s): try again",
                        b->url, error.text);
    if (code == CTL_DONE) {
        json_tree_print(&root, true, &text);
        ctl_reply(o, json, slice_of(text.data, text.size - 1)); /* It adds the last newline. */
    }
    json_tree_fini(&root);
    bytes_fini(&file);
    bytes_fini(&subscriptions);
    bytes_fini(&text);
    aws_free(r.aws);
    return code;
}
