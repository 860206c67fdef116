/* Sends the batches of the copy loop to SQS queues, in rounds of concurrent SendMessageBatch requests.
 *
 * A round has only the first unsent message of each FIFO group, because SQS can accept a later entry of a
 * request after it has failed an earlier one. */
#include "base/mem.h"
#include "base/topic_name.h"
#include "ctl/commands/migrate/sqs_message.h"
#include "ctl/commands/migrate/sqs_queues.h"
#include "ctl/commands/migrate/sqs_side.h"

#include <stdlib.h>
#include <string.h>

#define REQUEST_BYTES (240u << 10) /* Every SQS accepts a batch of 256 KiB. */

struct request {
    struct aws_call *call;
    size_t items
        [SQS_BATCH_ENTRIES]; /* The indexes in the batch. An entry's Id is its position here. */
    size_t count;
    size_t bytes;
};

struct sqs_target {
    struct migrate_target target;
    const struct options *o;
    struct aws *aws;
    /* The state of one send_cb, by the index of the item: */
    struct moved_message messages[MIGRATE_UNACKED_MAX];
    bool is_alone
        [MIGRATE_UNACKED_MAX]; /* True if it needs its own request, to find an invalid one. */
    struct request requests[MIGRATE_UNACKED_MAX];
};

/* A queue's target_data is its URL. */
static enum ctl_exit
check_cb(struct migrate_target *target, struct migrate_queues *queues)
{
    struct sqs_target *t = (struct sqs_target *)target;
    struct aws_call **calls = mem_calloc(queues->count + 1, sizeof *calls);
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < queues->count; i++) {
        if (queues->items[i]->target_data != NULL)
            continue;
        calls[i] = aws_call_new(t->aws, AWS_SQS, "GetQueueUrl");
        aws_call_put(calls[i], "QueueName", queues->items[i]->name);
        aws_call_start(calls[i]);
    }
    for (size_t i = 0; i < queues->count; i++) {
        struct migrate_queue *q = queues->items[i];
        if (calls[i] != NULL && aws_call_wait(calls[i]))
            q->target_data = mem_copy_text(json_tree_get(calls[i]->result, "QueueUrl")->text);
        else if (calls[i] != NULL && calls[i]->exit != CTL_NOT_FOUND &&
                 calls[i]->exit != CTL_REFUSED && code == CTL_DONE)
            code = aws_call_fail(t->o, calls[i]);
        q->is_missing = q->target_data == NULL;
        aws_call_free(calls[i]);
    }
    mem_free(calls);
    return code;
}

static bool
is_fifo(const struct migrate_item *item)
{
    return name_is_fifo(slice_from_text(item->queue->name));
}

static bool
waits_for_its_group(const struct sqs_target *t, const struct migrate_batch *batch, size_t at)
{
    for (size_t i = at; i-- > 0;)
        if (batch->items[i].outcome == ITEM_UNSENT &&
            batch->items[i].queue == batch->items[at].queue &&
            slice_equal(t->messages[i].group, t->messages[at].group))
            return true;
    return false;
}

/* Divides the items that can be sent now into t->requests, and returns the number of those. */
static size_t
plan_round(struct sqs_target *t, const struct migrate_batch *batch)
{
    struct request *last = NULL;
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const struct migrate_item *item = &batch->items[i];
        const size_t bytes = t->messages[i].body.size + t->messages[i].attributes.size;
        if (item->outcome != ITEM_UNSENT || (is_fifo(item) && waits_for_its_group(t, batch, i)))
            continue;
        if (last == NULL || last->count == SQS_BATCH_ENTRIES ||
            last->bytes + bytes > REQUEST_BYTES ||
            batch->items[last->items[0]].queue != item->queue || t->is_alone[last->items[0]] ||
            t->is_alone[i])
            *(last = &t->requests[count++]) = (struct request){};
        last->items[last->count++] = i;
        last->bytes += bytes;
    }
    return count;
}

static void
start_request(struct sqs_target *t, const struct migrate_batch *batch, struct request *r)
{
    const struct migrate_item *first = &batch->items[r->items[0]];
    r->call = sqs_call_new(t->aws, "SendMessageBatch", first->queue->target_data);
    r->call->is_tried_once = true; /* The loop keeps the source alive between the attempts. */
    json_array_begin(&r->call->w, "Entries");
    for (size_t i = 0; i < r->count; i++) {
        sqs_entry_begin(r->call, i);
        sqs_message_put(&r->call->w, &t->messages[r->items[i]], is_fifo(first));
        json_object_end(&r->call->w);
    }
    json_array_end(&r->call->w);
    aws_call_start(r->call);
}

/* Returns the row of a response's list that has this Id, or NULL. */
static const struct json_node *
find_row(const struct aws_call *call, const char *list, size_t id)
{
    const struct json_node *rows = json_tree_get(call->result, list);
    for (uint32_t i = 0; i < rows->count; i++) {
        const char *text = json_tree_get(&rows->children[i], "Id")->text;
        if (text[0] != '\0' && strtoull(text, NULL, 10) == id)
            return &rows->children[i];
    }
    return NULL;
}

static void
read_outcomes(struct sqs_target *t, struct migrate_batch *batch, const struct request *r)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct json_node *failure = find_row(r->call, "Failed", i);
        const char *code = failure != NULL ? json_tree_get(failure, "Code")->text : "no result";
        if (find_row(r->call, "Successful", i) != NULL)
            batch->items[r->items[i]].outcome = ITEM_STORED;
        else if (failure != NULL && json_tree_get(failure, "SenderFault")->type == JSON_TRUE &&
                 strstr(code, "Throttl") == NULL)
            migrate_batch_refuse(t->o, batch, r->items[i], json_tree_get(failure, "Message")->text);
        else
            (void)snprintf(batch->waits_for, sizeof batch->waits_for,
                           "SQS does not accept the messages now (%.64s)", code);
    }
}

/* Waits for a request and frees it. Updates *code unless it is an error already. */
static void
finish_request(struct sqs_target *t,
               struct migrate_batch *batch,
               const struct request *r,
               enum ctl_exit *code)
{
    if (aws_call_wait(r->call))
        read_outcomes(t, batch, r);
    else if (r->call->exit == CTL_UNREACHABLE)
        (void)snprintf(batch->waits_for, sizeof batch->waits_for, "%.500s", r->call->error);
    else if (r->call->exit != CTL_REFUSED && *code == CTL_DONE)
        *code = aws_call_fail(t->o, r->call);
    else if (r->call->exit == CTL_REFUSED && r->count == 1)
        migrate_batch_refuse(t->o, batch, r->items[0], r->call->error);
    for (size_t i = 0; r->call->exit == CTL_REFUSED && i < r->count; i++)
        t->is_alone[r->items[i]] = true;
    aws_call_free(r->call);
}

static enum ctl_exit
send_cb(struct migrate_target *target, struct migrate_batch *batch)
{
    struct sqs_target *t = (struct sqs_target *)target;
    enum ctl_exit code = CTL_DONE;
    batch->waits_for[0] = '\0';
    for (size_t i = 0; i < batch->count; i++) {
        t->messages[i] = migrate_batch_message(batch, i);
        t->is_alone[i] = false;
        if (batch->items[i].outcome == ITEM_UNSENT && !sqs_message_is_text(&t->messages[i]))
            migrate_batch_refuse(t->o, batch, i, "SQS accepts only text in UTF-8");
    }
    for (size_t count;
         code == CTL_DONE && batch->waits_for[0] == '\0' && (count = plan_round(t, batch)) > 0;) {
        for (size_t i = 0; i < count; i++)
            start_request(t, batch, &t->requests[i]);
        for (size_t i = 0; i < count; i++)
            finish_request(t, batch, &t->requests[i], &code);
    }
    return code;
}

static void
close_cb(struct migrate_target *target)
{
    aws_free(((struct sqs_target *)target)->aws);
    mem_free(target);
}

enum ctl_exit
sqs_target_open(const struct options *o,
                const struct foreign_broker *b,
                struct migrate_target **ret_target)
{
    struct sqs_target *t = mem_calloc(1, sizeof *t);
    t->target = (struct migrate_target){check_cb, send_cb, close_cb};
    t->o = o;
    t->aws = aws_new(b);
    *ret_target = &t->target;
    return CTL_DONE;
}
