/* The client of SQS, with the JSON protocol, and of SNS.
 *
 * A line sends up to CALLS_MAX requests at once. Only a `poll` or a pending purge outlasts its line. The client keeps
 * its receipt handles until it deletes or returns their messages. */
#include "base/json/json_tree.h"
#include "base/minmax.h"
#include "protocol/sqs/handle.h"
#include "tests/model/clients/aws.h"
#include "tests/model/clients/client.h"

#include <inttypes.h>
#include <stdio.h>

#define CALLS_MAX   32
#define BATCH_MAX   10
#define JSON_VALUES 4096
#define HTTP_OK     200
#define QUEUE_URL   "\"QueueUrl\":\"http://localhost/" AWS_ACCOUNT "/%s\""
#define QUEUE_ARN   "arn:aws:sqs:" AWS_REGION ":" AWS_ACCOUNT ":"
#define TOPIC_ARN   "arn:aws:sns:" AWS_REGION ":" AWS_ACCOUNT ":"

struct sqs_client {
    struct client client;
    struct aws_call poll, purge;
    struct observation purge_end;
    struct held polled; /* The queue and the lease of that poll. */
};

/* Lines run one at a time, so all clients share these. */
static struct aws_call calls[CALLS_MAX];
static struct bytes body;      /* The request that is being written. */
static char found[LINE_BYTES]; /* The subscription ARN or task handle that prepare() has found. */

static struct sqs_client *
sqs_of(struct client *c)
{
    return CONTAINER_OF(c, struct sqs_client, client);
}

/* --- Requests --- */

/* Sends `body` and clears it. action is NULL for SNS. */
static void
start(struct client *c, struct aws_call *call, const char *action)
{
    aws_send(call, c->key, action, slice_of_bytes(&body));
    bytes_clear(&body);
}

/* Returns the reply if the request has succeeded. Otherwise returns NULL, and an error reply gives
 * the line this status. */
static const char *
finish(struct client *c, struct aws_call *call, enum result_status status)
{
    (void)client_await(c, &call->connection);
    connection_drop(&call->connection);
    if (call->status != 0 && call->status != HTTP_OK) {
        const char *code = strstr((const char *)call->reply.data, "<Code>");
        (void)client_report(c, status, code ? slice_from_text(code) : slice_of_bytes(&call->reply));
    }
    return call->status == HTTP_OK ? (const char *)call->reply.data : NULL;
}

static const char *
call(struct client *c, const char *action)
{
    start(c, &calls[0], action);
    return finish(c, &calls[0], RESULT_FAILED);
}

static const char *
call_on_queue(struct client *c, const char *action, const char *queue, const char *members)
{
    bytes_printf(&body, "{" QUEUE_URL "%s}", queue, members);
    return call(c, action);
}

static const char *
call_on_topic(struct client *c, const char *action, const char *topic)
{
    bytes_printf(&body, "Action=%s&TopicArn=" TOPIC_ARN "%s", action, topic);
    return call(c, NULL);
}

static const char *
list_move_tasks(struct client *c, const char *queue)
{
    bytes_printf(&body, "{\"SourceArn\":\"" QUEUE_ARN "%s\",\"MaxResults\":10}", queue);
    return call(c, "ListMessageMoveTasks");
}

/* Copies the text that follows the first `start` to `found`, up to the next quote or tag. */
static void
find_value(const char *text, const char *start)
{
    const char *at = text != NULL ? strstr(text, start) : NULL;
    at = at != NULL ? at + strlen(start) : "";
    (void)snprintf(found, sizeof found, "%.*s", (int)strcspn(at, "\"<"), at);
}

/* Finds the ARN of the queue's subscription in a list of subscriptions. */
static void
find_subscription(const char *list, const char *queue)
{
    char endpoint[LINE_BYTES];
    (void)snprintf(endpoint, sizeof endpoint, ":%s</Endpoint>", queue);
    const char *at = strstr(list, endpoint);
    while (at != NULL && at > list && strncmp(at, "<member>", strlen("<member>")) != 0)
        at--;
    find_value(at, "<SubscriptionArn>");
}

/* Returns true if the reply to a batch lists the entry as successful. */
static bool
has_succeeded(const char *reply, size_t id)
{
    bool is_xml = reply[0] == '<';
    char entry[32];
    (void)snprintf(entry, sizeof entry, is_xml ? "<Id>%zu</Id>" : "\"Id\":\"%zu\"", id);
    const char *list = strstr(reply, is_xml ? "<Successful>" : "\"Successful\":[");
    const char *at = list != NULL ? strstr(list, entry) : NULL;
    return at != NULL && at < strstr(list, is_xml ? "</Successful>" : "]");
}

static bool
prepare(struct client *c, const struct line *l)
{
    bool is_topic = script_is_topic(l->words[1]);
    bool is_binding = line_is(l, "bind") || line_is(l, "unbind");
    if (is_topic && (line_has(l, "delay") || is_binding || (line_is(l, "set") && l->count != 3)))
        return client_skip(c, "SNS cannot express the line");
    if (line_is(l, "publish") && name_is_fifo(slice_from_text(l->words[1])) &&
        (!line_has(l, "key") || !line_has(l, "dedup") || line_has(l, "delay")))
        return client_skip(c, "a FIFO queue needs both ids, and takes no delay");
    if (line_is(l, "browse") && l->key == NULL)
        return client_skip(c, "the client has all permissions");
    if (line_is(l, "poll") && sqs_of(c)->poll.connection.is_open && sqs_of(c)->poll.status == 0)
        return client_skip(c, "the client has a pending poll");
    if (line_is(l, "cancel")) {
        const char *list = list_move_tasks(c, l->words[1]);
        find_value(list, "\"TaskHandle\":\"");
        return list != NULL && (found[0] != '\0' || client_skip(c, "no task is running"));
    }
    if (!is_binding)
        return true;
    const char *list = call_on_topic(c, "ListSubscriptionsByTopic", line_text(l, "from"));
    if (list == NULL)
        return false;
    find_subscription(list, l->words[1]);
    return found[0] != '\0' || line_is(l, "bind") || client_skip(c, "there is no subscription");
}

/* --- Messages --- */

/* Appends the members of an SQS message. */
static void
put_members(const struct script_message *m)
{
    const char *const attributes[][2] = {{"color", m->color}, {"topic", m->route}};
    const char *separator = "";
    bytes_put_text(&body, "\"MessageBody\":\"");
    bytes_put_slice(&body, body_of(m));
    bytes_put_text(&body, "\",\"MessageAttributes\":{");
    for (size_t i = 0; i < COUNT_OF(attributes); i++) {
        if (attributes[i][1][0] == '\0')
            continue;
        bytes_printf(&body, "%s\"%s\":{\"DataType\":\"String\",\"StringValue\":\"%s\"}", separator,
                     attributes[i][0], attributes[i][1]);
        separator = ",";
    }
    bytes_put_u8(&body, '}');
    if (m->delay_ms != NEVER)
        bytes_printf(&body, ",\"DelaySeconds\":%" PRIu64, m->delay_ms / 1000);
    if (m->key != '\0')
        bytes_printf(&body, ",\"MessageGroupId\":\"%c\"", m->key);
    if (m->dedup != 0)
        bytes_printf(&body, ",\"MessageDeduplicationId\":\"%u\"", m->dedup);
}

/* Appends the parameters of an SNS message, each after the prefix. */
static void
put_parameters(const struct script_message *m, const char *prefix)
{
    const char *const attributes[][2] = {{"color", m->color}, {"topic", m->route}};
    unsigned number = 0;
    bytes_printf(&body, "&%sMessage=", prefix);
    bytes_put_slice(&body, body_of(m));
    for (size_t i = 0; i < COUNT_OF(attributes); i++) {
        const char *const parts[][2] = {{"Name", attributes[i][0]},
                                        {"Value.DataType", "String"},
                                        {"Value.StringValue", attributes[i][1]}};
        number += attributes[i][1][0] != '\0';
        for (size_t j = 0; attributes[i][1][0] != '\0' && j < COUNT_OF(parts); j++)
            bytes_printf(&body, "&%sMessageAttributes.entry.%u.%s=%s", prefix, number, parts[j][0],
                         parts[j][1]);
    }
    if (m->key != '\0')
        bytes_printf(&body, "&%sMessageGroupId=%c", prefix, m->key);
    if (m->dedup != 0)
        bytes_printf(&body, "&%sMessageDeduplicationId=%u", prefix, m->dedup);
}

static void
start_publish(struct client *c, struct aws_call *call, const struct line *l, struct serials serials)
{
    bool is_batch = line_has(l, "batch");
    bytes_printf(&body, "Action=Publish%s&TopicArn=" TOPIC_ARN "%s", is_batch ? "Batch" : "",
                 l->words[1]);
    for (unsigned serial = serials.first; serial < serials.end; serial++) {
        char prefix[64] = "";
        if (is_batch) {
            (void)snprintf(prefix, sizeof prefix, "PublishBatchRequestEntries.member.%u.",
                           serial - serials.first + 1);
            bytes_printf(&body, "&%sId=%u", prefix, serial);
        }
        put_parameters(script_message(serial), prefix);
    }
    start(c, call, NULL);
}

static void
start_send(struct client *c, struct aws_call *call, const struct line *l, struct serials serials)
{
    bool is_batch = line_has(l, "batch");
    bytes_printf(&body, "{" QUEUE_URL ",%s", l->words[1], is_batch ? "\"Entries\":[" : "");
    for (unsigned serial = serials.first; serial < serials.end; serial++) {
        if (is_batch)
            bytes_printf(&body, "%s{\"Id\":\"%u\",", serial > serials.first ? "}," : "", serial);
        put_members(script_message(serial));
    }
    bytes_put_text(&body, is_batch ? "}]}" : "}");
    start(c, call, is_batch ? "SendMessageBatch" : "SendMessage");
}

static void
finish_publish(struct client *c, struct aws_call *call, struct serials serials, bool is_batch)
{
    const char *reply = finish(c, call, RESULT_DONE);
    for (unsigned serial = serials.first; call->status != 0 && serial < serials.end; serial++) {
        bool is_stored = reply != NULL && (!is_batch || has_succeeded(reply, serial));
        serials_set_result((struct serials){serial, serial + 1},
                           is_stored ? PUBLISH_CONFIRMED : PUBLISH_REJECTED);
        if (!is_stored)
            (void)client_report(c, RESULT_DONE, slice_of_bytes(&call->reply));
    }
}

static void
publish(struct client *c, const struct line *l)
{
    struct serials rest = serials_of(l), parts[CALLS_MAX];
    bool is_batch = line_has(l, "batch");
    while (rest.first < rest.end && c->result->status == RESULT_DONE) {
        size_t count = 0;
        for (; count < CALLS_MAX && rest.first < rest.end; rest.first = parts[count++].end) {
            uint64_t end = min_u64(rest.end, rest.first + (is_batch ? BATCH_MAX : 1u));
            parts[count] = (struct serials){rest.first, (unsigned)end};
            serials_set_result(parts[count], PUBLISH_UNKNOWN);
            (script_is_topic(l->words[1]) ? start_publish : start_send)(c, &calls[count], l,
                                                                        parts[count]);
        }
        for (size_t i = 0; i < count; i++)
            finish_publish(c, &calls[i], parts[i], is_batch);
    }
}

/* A key that may only inspect a dead-letter queue gets handles without a lease, which are no
 * deliveries. Neither is a handle that a repeated receive returns again. Returns true for a delivery. */
static bool
on_message(struct client *c, struct held delivery, const struct json_node *m, bool is_repeated)
{
    const struct json_node *color = json_tree_get(json_tree_get(m, "MessageAttributes"), "color");
    const char *receipt = json_tree_get(m, "ReceiptHandle")->text;
    struct api_receipt_handle handle;
    struct uuid id;
    if (uuid_parse(slice_from_text(json_tree_get(m, "MessageId")->text), &id) != ST_OK ||
        handle_parse(slice_from_text(receipt), slice_from_text(delivery.queue), &handle) != ST_OK)
        fail_run("Protocol", "an SQS message has no id or no receipt handle");
    if (handle.lease == 0 && strcmp(c->key, ROOT_KEY) == 0)
        fail_run("Faithful", "an SQS receive has returned a message without a lease");
    if (handle.lease == 0)
        return false;
    delivery.id = world_hash_id(&id);
    for (size_t i = 0; is_repeated && i < c->held_count; i++)
        if (c->held[i].id == delivery.id && strcmp(c->held[i].receipt, receipt) == 0)
            return false;
    (void)snprintf(delivery.receipt, sizeof delivery.receipt, "%s", receipt);
    client_receive(c, &delivery, slice_from_text(json_tree_get(m, "Body")->text),
                   slice_from_text(json_tree_get(color, "StringValue")->text), false);
    return true;
}

/* Reports the deliveries in the reply to a receive, and returns their number. */
static uint64_t
on_messages(struct client *c, const struct held *asked, const char *reply, bool is_repeated)
{
    struct json_tree_error error;
    struct json_node root;
    uint64_t count = 0;
    if (json_tree_parse(slice_from_text(reply), JSON_VALUES, &root, &error) != ST_OK)
        fail_run("Protocol", "an SQS client has received invalid JSON: %s", error.text);
    const struct json_node *messages = json_tree_get(&root, "Messages");
    for (uint32_t i = 0; i < messages->count; i++)
        count += on_message(c, *asked, &messages->children[i], is_repeated);
    json_tree_fini(&root);
    return count;
}

/* Writes a receive to `body`, and returns what its deliveries have in common. */
static struct held
put_receive(const struct line *l, uint64_t attempt)
{
    static const char *const options[][2] = {{"count", "MaxNumberOfMessages"},
                                             {"lease", "VisibilityTimeout"},
                                             {"wait", "WaitTimeSeconds"}};
    struct held asked = {.lease_ms =
                             line_has(l, "lease") ? 1000 * line_number(l, "lease", 0) : NEVER};
    (void)snprintf(asked.queue, sizeof asked.queue, "%s", l->words[1]);
    bytes_printf(&body, "{" QUEUE_URL, l->words[1]);
    for (size_t i = 0; i < COUNT_OF(options); i++)
        if (line_has(l, options[i][0]))
            bytes_printf(&body, ",\"%s\":%" PRIu64, options[i][1],
                         line_number(l, options[i][0], 0));
    if (line_has(l, "attempt"))
        bytes_printf(&body, ",\"ReceiveRequestAttemptId\":\"%" PRIu64 "\"", attempt);
    bytes_put_text(&body, ",\"MessageAttributeNames\":[\"All\"]}");
    return asked;
}

static void
receive(struct client *c, const struct line *l)
{
    uint64_t attempt = world_now_ms();
    const struct held asked = put_receive(l, attempt);
    const char *reply = call(c, "ReceiveMessage");
    if (reply != NULL)
        c->result->count = on_messages(c, &asked, reply, false);
    if (reply == NULL || c->result->count == 0 || !line_has(l, "attempt"))
        return;
    (void)put_receive(l, attempt);
    start(c, &calls[0], "ReceiveMessage");
    if ((reply = finish(c, &calls[0], RESULT_DONE)) != NULL)
        c->result->count += on_messages(c, &asked, reply, true);
}

static void
browse(struct client *c, const struct line *l)
{
    receive(c, l);
    if (c->result->count != NEVER && c->result->count > 0)
        fail_run("Permitted", "a key that may only inspect has leased a message");
}

static void
replied_cb(struct aws_call *call)
{
    struct sqs_client *s = CONTAINER_OF(call, struct sqs_client, poll);
    if (call->status == HTTP_OK)
        (void)on_messages(&s->client, &s->polled, (const char *)call->reply.data, false);
}

static void
start_poll(struct client *c, const struct line *l)
{
    struct sqs_client *s = sqs_of(c);
    connection_drop(&s->poll.connection);
    s->polled = put_receive(l, 0);
    s->poll.replied_cb = replied_cb;
    start(c, &s->poll, "ReceiveMessage");
    world_flush();
}

/* Sends one request for the deliveries from `first` on, and returns the index of the next
 * delivery. */
static size_t
start_settling(struct client *c, struct aws_call *call, const struct settling *s, size_t first)
{
    static const char *const actions[2][2] = {
        {"ChangeMessageVisibility", "ChangeMessageVisibilityBatch"},
        {"DeleteMessage", "DeleteMessageBatch"}};
    const char *queue = s->deliveries[first].queue;
    size_t i = first, end = min_u64(s->count, first + (s->is_batch ? BATCH_MAX : 1));
    bytes_printf(&body, "{" QUEUE_URL ",%s", queue, s->is_batch ? "\"Entries\":[" : "");
    for (; i < end && strcmp(s->deliveries[i].queue, queue) == 0; i++) {
        if (s->is_batch)
            bytes_printf(&body, "%s{\"Id\":\"%zu\",", i > first ? "}," : "", i);
        bytes_printf(&body, "\"ReceiptHandle\":\"%s\"", s->deliveries[i].receipt);
        if (s->settlement != SETTLE_ACK)
            bytes_printf(&body, ",\"VisibilityTimeout\":%" PRIu64,
                         s->delay_secs == NEVER ? 0 : s->delay_secs);
    }
    bytes_put_text(&body, s->is_batch ? "}]}" : "}");
    start(c, call, actions[s->settlement == SETTLE_ACK][s->is_batch]);
    return i;
}

static void
settle(struct client *c, const struct settling *s)
{
    for (size_t next = 0, done = 0; next < s->count;) {
        size_t ends[CALLS_MAX], count = 0;
        for (; count < CALLS_MAX && next < s->count; count++)
            ends[count] = next = start_settling(c, &calls[count], s, next);
        for (size_t i = 0; i < count; i++) {
            const char *reply = finish(c, &calls[i], RESULT_FAILED);
            for (; done < ends[i]; done++) {
                if (reply != NULL && s->is_batch && !has_succeeded(reply, done))
                    (void)client_report(c, RESULT_FAILED, slice_from_text(reply));
                else if (reply != NULL && s->settlement == SETTLE_ACK)
                    client_confirm_ack(c, &s->deliveries[done]);
            }
        }
    }
}

/* --- Queues, topics and subscriptions --- */

/* Returns true if the line creates a FIFO queue or topic without the attribute that says so. */
static bool
implies_fifo(const struct line *l, const char *attribute)
{
    return line_is(l, "create") && name_is_fifo(slice_from_text(l->words[1])) &&
           !line_has(l, attribute);
}

static void
configure_topic(struct client *c, const struct line *l)
{
    char name[LINE_BYTES];
    if (line_is(l, "set")) {
        const char *value = option_split(l->words[2], name);
        bytes_printf(&body, "AttributeName=%s&AttributeValue=%s&", name, value);
        (void)call_on_topic(c, "SetTopicAttributes", l->words[1]);
        return;
    }
    bytes_printf(&body, "Action=CreateTopic&Name=%s", l->words[1]);
    for (unsigned i = 2; i < l->count + implies_fifo(l, "FifoTopic"); i++) {
        const char *value = option_split(i < l->count ? l->words[i] : "FifoTopic", name);
        bytes_printf(&body, "&Attributes.entry.%u.key=%s&Attributes.entry.%u.value=%s", i - 1, name,
                     i - 1, value);
    }
    (void)call(c, NULL);
}

/* Runs `create` and `set`. */
static void
configure(struct client *c, const struct line *l)
{
    if (script_is_topic(l->words[1])) {
        configure_topic(c, l);
        return;
    }
    bytes_printf(&body, line_is(l, "set") ? "{" QUEUE_URL : "{\"QueueName\":\"%s\"", l->words[1]);
    bytes_put_text(&body, ",\"Attributes\":{");
    for (unsigned i = 2; i < l->count + implies_fifo(l, "FifoQueue"); i++) {
        char name[LINE_BYTES];
        const char *value = option_split(i < l->count ? l->words[i] : "FifoQueue", name);
        const char *colon = strchr(value, ':');
        bytes_printf(&body, "%s\"%s\":", i > 2 ? "," : "", name);
        if (strcmp(name, "RedrivePolicy") == 0 && colon != NULL)
            bytes_printf(&body,
                         "\"{\\\"deadLetterTargetArn\\\":\\\"" QUEUE_ARN
                         "%.*s\\\",\\\"maxReceiveCount\\\":%s}\"",
                         (int)(colon - value), value, colon + 1);
        else if (strcmp(name, "RedriveAllowPolicy") == 0)
            bytes_printf(&body,
                         "\"{\\\"redrivePermission\\\":\\\"byQueue\\\","
                         "\\\"sourceQueueArns\\\":[\\\"" QUEUE_ARN "%s\\\"]}\"",
                         value);
        else
            bytes_printf(&body, "\"%s\"", value);
    }
    bytes_put_text(&body, "}}");
    (void)call(c, line_is(l, "set") ? "SetQueueAttributes" : "CreateQueue");
}

static void
subscribe(struct client *c, const struct line *l)
{
    if (found[0] != '\0')
        bytes_printf(&body,
                     "Action=SetSubscriptionAttributes&SubscriptionArn=%s"
                     "&AttributeName=FilterPolicy&AttributeValue=",
                     found);
    else
        bytes_printf(&body,
                     "Action=Subscribe&Protocol=sqs&TopicArn=" TOPIC_ARN "%s&Endpoint=" QUEUE_ARN
                     "%s&Attributes.entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true%s",
                     line_text(l, "from"), l->words[1],
                     line_has(l, "color")
                         ? "&Attributes.entry.2.key=FilterPolicy&Attributes.entry.2.value="
                         : "");
    if (line_has(l, "color"))
        bytes_printf(&body, "{\"color\":[\"%s\"]}", line_text(l, "color"));
    (void)call(c, NULL);
}

static void
unsubscribe(struct client *c, const struct line *l)
{
    (void)l;
    bytes_printf(&body, "Action=Unsubscribe&SubscriptionArn=%s", found);
    (void)call(c, NULL);
}

/* Runs `delete` and `purge`. */
static void
destroy(struct client *c, const struct line *l)
{
    if (script_is_topic(l->words[1]))
        (void)call_on_topic(c, "DeleteTopic", l->words[1]);
    else
        (void)call_on_queue(c, "DeleteQueue", l->words[1], "");
}

static void
purged_cb(struct aws_call *call)
{
    struct observation *o = &CONTAINER_OF(call, struct sqs_client, purge)->purge_end;
    o->at_ms = world_now_ms();
    o->is_finished = call->status == HTTP_OK;
    observe(o);
}

static void
purge(struct client *c, const struct line *l)
{
    struct aws_call *pending = &sqs_of(c)->purge;
    bytes_printf(&body, "{" QUEUE_URL "}", l->words[1]);
    if (!line_has(l, "pending")) {
        (void)call(c, "PurgeQueue");
        return;
    }
    connection_drop(&pending->connection);
    struct observation *end = &sqs_of(c)->purge_end;
    *end = (struct observation){.type = SAW_PURGE_END, .client = c->number};
    (void)snprintf(end->queue, sizeof end->queue, "%s", l->words[1]);
    pending->replied_cb = purged_cb;
    start(c, pending, "PurgeQueue");
    world_flush();
}

static void
start_move(struct client *c, const struct line *l)
{
    bytes_printf(&body, "{\"SourceArn\":\"" QUEUE_ARN "%s\"", l->words[1]);
    if (line_has(l, "to"))
        bytes_printf(&body, ",\"DestinationArn\":\"" QUEUE_ARN "%s\"", line_text(l, "to"));
    if (line_has(l, "rate"))
        bytes_printf(&body, ",\"MaxNumberOfMessagesPerSecond\":%" PRIu64,
                     line_number(l, "rate", 0));
    bytes_put_u8(&body, '}');
    (void)call(c, "StartMessageMoveTask");
}

static void
cancel_move(struct client *c, const struct line *l)
{
    (void)l;
    bytes_printf(&body, "{\"TaskHandle\":\"%s\"}", found);
    (void)call(c, "CancelMessageMoveTask");
}

static void
inspect_topic(struct client *c, const char *topic)
{
    (void)call_on_topic(c, "GetTopicAttributes", topic);
    find_value(call_on_topic(c, "ListSubscriptionsByTopic", topic), "<SubscriptionArn>");
    if (found[0] != '\0') {
        bytes_printf(&body, "Action=GetSubscriptionAttributes&SubscriptionArn=%s", found);
        (void)call(c, NULL);
    }
    bytes_printf(&body, "Action=ListTagsForResource&ResourceArn=" TOPIC_ARN "%s", topic);
    (void)call(c, NULL);
    bytes_put_text(
        &body,
        "Protocol=sqs&Endpoint=" QUEUE_ARN "none"
        "&Attributes.entry.1.key=FilterPolicy&Attributes.entry.1.value={\"a\":{\"b\":[1]}}&");
    if (call_on_topic(c, "Subscribe", topic) != NULL)
        fail_run("Honest", "a nested filter policy for attributes was accepted");
    bytes_put_text(&body, "Action=ListTopics");
    (void)call(c, NULL);
    bytes_put_text(&body, "Action=ListSubscriptions");
    (void)call(c, NULL);
}

static void
inspect(struct client *c, const struct line *l)
{
    const char *name = l->words[1];
    char path[LINE_BYTES];
    if (script_is_topic(name)) {
        inspect_topic(c, name);
        return;
    }
    (void)call_on_queue(c, "GetQueueAttributes", name, ",\"AttributeNames\":[\"All\"]");
    (void)call_on_queue(c, "ListDeadLetterSourceQueues", name, "");
    (void)call_on_queue(c, "ListQueueTags", name, "");
    (void)list_move_tasks(c, name);
    (void)call_on_queue(c, "TagQueue", name, ",\"Tags\":{\"team\":\"two\"}");
    (void)call_on_queue(c, "UntagQueue", name, ",\"TagKeys\":[\"team\"]");
    if (call_on_queue(c, "AddPermission", name,
                      ",\"Label\":\"one\",\"AWSAccountIds\":[\"" AWS_ACCOUNT
                      "\"],\"Actions\":[\"SendMessage\"]") == NULL)
        (void)call_on_queue(c, "RemovePermission", name, ",\"Label\":\"one\"");
    (void)snprintf(path, sizeof path, "/queues/%s/messages?peekonly=true&numOfMessages=16", name);
    smq_send(&calls[0], c->key, path);
    (void)finish(c, &calls[0], RESULT_DONE);
    bytes_printf(&body, "{\"QueueName\":\"%s\"}", name);
    (void)call(c, "GetQueueUrl");
    bytes_put_text(&body, "{}");
    (void)call(c, "ListQueues");
}

static bool
disconnect(struct client *c, bool is_orderly)
{
    (void)is_orderly;
    connection_drop(&sqs_of(c)->poll.connection);
    connection_drop(&sqs_of(c)->purge.connection);
    for (size_t i = 0; i < CALLS_MAX; i++)
        connection_drop(&calls[i].connection);
    return false;
}

static const struct operation operations[] = {
    {"publish", " first count size key route color delay dedup batch moved ", publish},
    {"receive", " count lease wait attempt ", receive},
    {"browse", " count wait ", browse},
    {"poll", " count lease wait ", start_poll},
    {"create", NULL, configure},
    {"set", NULL, configure},
    {"bind", " from color ", subscribe},
    {"unbind", " from color ", unsubscribe},
    {"delete", "", destroy},
    {"purge", " pending ", purge},
    {"move", " to rate ", start_move},
    {"cancel", "", cancel_move},
    {"inspect", "", inspect},
    {"ack", " batch ", NULL},
    {"fail", " delay batch ", NULL},
    {"extend", " delay batch ", NULL},
    {"drop", "", NULL},
    {NULL, NULL, NULL}};

const struct client_type sqs_client = {
    sizeof(struct sqs_client), operations, true, prepare, settle, disconnect};
