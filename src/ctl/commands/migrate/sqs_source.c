/* Receives the messages of SQS queues for the copy loop, with concurrent requests.
 *
 * A received message stays hidden until it is deleted or released, because its visibility timeout is
 * renewed. After a kill, it reappears within VISIBILITY_SECS.
 *
 * Each group of a FIFO queue keeps its order. SQS returns no further message of a group while earlier
 * ones are hidden, so a batch has at most one response with that group. */
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "ctl/commands/migrate/sqs_message.h"
#include "ctl/commands/migrate/sqs_queues.h"
#include "ctl/commands/migrate/sqs_side.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define VISIBILITY_SECS 60
#define RENEWAL_MS      15000
#define RECEIVES_MAX    16 /* The concurrent receives. Each can add 10 MiB to the batch. */
#define COUNTS_AT_ONCE  200

/* The source owns it, because close_cb needs it after the loop has freed its queues. */
struct sqs_queue {
    struct sqs_queue *next;
    uint64_t hidden;      /* The number of its messages that this source hides. */
    uint64_t expected;    /* Its ready messages at the last count, without those received since. */
    size_t receives;      /* The number of concurrent receives that it has recently filled. */
    size_t message_bytes; /* The size of the largest message in its last round. */
    char url[];
};

enum fate {
    FATE_RENEW,
    FATE_RELEASE,
    FATE_DELETE,
};

struct hidden_message {
    struct sqs_queue *queue;
    char *handle;
    enum fate fate;
    uint64_t tag;
    bool is_refused;
};

struct sqs_source {
    struct migrate_source source;
    const struct options *o;
    struct aws *aws;
    struct sqs_queue *queues;
    struct bytes hidden; /* An array of struct hidden_message, in the order of their tags. */
    uint64_t last_tag;
    uint64_t renewed_ms;
};

/* Returns NULL for a queue that SQS has never listed. */
static struct sqs_queue *
state_of(const struct migrate_queue *q)
{
    return q->source_data != NULL ? *(struct sqs_queue **)q->source_data : NULL;
}

static struct hidden_message *
hidden_of(const struct sqs_source *s, size_t *ret_count)
{
    *ret_count = s->hidden.size / sizeof(struct hidden_message);
    return (void *)s->hidden.data;
}

/* --- Deletion and visibility --- */

/* Starts a request for the next messages of one queue that have this fate, and advances *at. */
static struct aws_call *
start_change(struct sqs_source *s, enum fate fate, size_t *at)
{
    size_t count, entries = 0;
    const struct hidden_message *all = hidden_of(s, &count);
    const struct sqs_queue *queue = all[*at].queue;
    struct aws_call *call = sqs_call_new(
        s->aws, fate == FATE_DELETE ? "DeleteMessageBatch" : "ChangeMessageVisibilityBatch",
        queue->url);
    json_array_begin(&call->w, "Entries");
    for (; *at < count && all[*at].queue == queue && entries < SQS_BATCH_ENTRIES; ++*at) {
        if (all[*at].fate != fate)
            continue;
        sqs_entry_begin(call, entries++);
        json_put_string(&call->w, "ReceiptHandle", all[*at].handle);
        if (fate != FATE_DELETE)
            json_put_u64(&call->w, "VisibilityTimeout", fate == FATE_RENEW ? VISIBILITY_SECS : 0);
        json_object_end(&call->w);
    }
    json_array_end(&call->w);
    aws_call_start(call);
    return call;
}

/* Deletes, releases or renews the messages that have this fate. Only a deletion can fail the command,
 * because a message whose visibility stays unchanged reappears in any case. */
static enum ctl_exit
carry_out(struct sqs_source *s, enum fate fate)
{
    size_t count, call_count = 0;
    const struct hidden_message *all = hidden_of(s, &count);
    struct aws_call **calls = mem_calloc(count + 1, sizeof *calls);
    enum ctl_exit code = CTL_DONE;
    for (size_t at = 0; at < count;)
        if (all[at].fate == fate)
            calls[call_count++] = start_change(s, fate, &at);
        else
            at++;
    for (size_t i = 0; i < call_count; i++) {
        const bool is_done = aws_call_wait(calls[i]);
        const bool matters = fate == FATE_DELETE && code == CTL_DONE;
        const struct json_node *failed = is_done ? json_tree_get(calls[i]->result, "Failed") : NULL;
        if (matters && !is_done && calls[i]->exit != CTL_NOT_FOUND)
            code = aws_call_fail(s->o, calls[i]);
        else if (matters && is_done && failed->count > 0)
            code = ctl_fail(s->o, CTL_UNREACHABLE,
                            "SQS has not deleted a moved message (%.64s), which will be repeated",
                            json_tree_get(failed->children, "Code")->text);
        aws_call_free(calls[i]);
    }
    mem_free(calls);
    return code;
}

/* Deletes and releases messages according to their fates, and forgets them. */
static enum ctl_exit
conclude(struct sqs_source *s)
{
    size_t count, kept = 0;
    struct hidden_message *all = hidden_of(s, &count);
    enum ctl_exit code = carry_out(s, FATE_DELETE);
    (void)carry_out(s, FATE_RELEASE);
    for (size_t i = 0; i < count; i++) {
        if (all[i].fate == FATE_RENEW) {
            all[kept++] = all[i];
        } else {
            all[i].queue->hidden--;
            mem_free(all[i].handle);
        }
    }
    s->hidden.size = kept * sizeof *all;
    return code;
}

static enum ctl_exit
release(struct sqs_source *s, bool includes_refused)
{
    size_t count;
    struct hidden_message *all = hidden_of(s, &count);
    for (size_t i = 0; i < count; i++)
        if (includes_refused || !all[i].is_refused)
            all[i].fate = FATE_RELEASE;
    return conclude(s);
}

static void
renew_if_due(struct sqs_source *s)
{
    const uint64_t now_ms = now_monotonic_ms();
    if (s->hidden.size > 0 && now_ms < s->renewed_ms + RENEWAL_MS)
        return;
    s->renewed_ms = now_ms;
    (void)carry_out(s, FATE_RENEW);
}

static int
compare_tag_cb(const void *tag, const void *message)
{
    const uint64_t a = *(const uint64_t *)tag, b = ((const struct hidden_message *)message)->tag;
    return (a > b) - (a < b);
}

static enum ctl_exit
settle_cb(struct migrate_source *source, const struct migrate_batch *batch)
{
    struct sqs_source *s = (struct sqs_source *)source;
    size_t count;
    struct hidden_message *all = hidden_of(s, &count);
    for (const struct migrate_item *i = batch->items; i < batch->items + batch->count; i++) {
        struct hidden_message *m = bsearch(&i->tag, all, count, sizeof *all, compare_tag_cb);
        assert(m != NULL);
        m->is_refused = i->outcome == ITEM_REFUSED;
        m->fate = i->outcome == ITEM_STORED   ? FATE_DELETE
                  : i->outcome == ITEM_UNSENT ? FATE_RELEASE
                                              : FATE_RENEW;
    }
    return conclude(s);
}

static enum ctl_exit
keep_alive_cb(struct migrate_source *source, const struct migrate_batch *)
{
    renew_if_due((struct sqs_source *)source);
    return CTL_DONE;
}

static enum ctl_exit
reset_cb(struct migrate_source *source)
{
    return release((struct sqs_source *)source, false);
}

static void
close_cb(struct migrate_source *source)
{
    struct sqs_source *s = (struct sqs_source *)source;
    (void)release(s, true);
    for (struct sqs_queue *queue; (queue = s->queues) != NULL; mem_free(queue))
        s->queues = queue->next;
    bytes_fini(&s->hidden);
    aws_free(s->aws);
    mem_free(s);
}

/* --- Lists and counts --- */

static enum ctl_exit
list_cb(struct migrate_source *source, struct migrate_queues *queues)
{
    struct sqs_source *s = (struct sqs_source *)source;
    struct sqs_urls urls = {};
    enum ctl_exit code = sqs_urls_read(s->o, s->aws, &urls);
    for (size_t i = 0; code == CTL_DONE && i < urls.count; i++) {
        struct migrate_queue *q = migrate_queues_get(queues, sqs_name_of(urls.items[i]));
        if (q->source_data != NULL)
            continue;
        const size_t url_bytes = strlen(urls.items[i]) + 1;
        struct sqs_queue *queue = mem_calloc(1, sizeof *queue + url_bytes);
        queue->receives = 1;
        memcpy(queue->url, urls.items[i], url_bytes);
        queue->next = s->queues;
        s->queues = queue;
        q->source_data = mem_copy(&queue, sizeof(struct sqs_queue *));
    }
    sqs_urls_fini(&urls);
    return code;
}

static uint64_t
count_of(const struct aws_call *call, const char *name)
{
    return call->exit != CTL_DONE
               ? 0
               : strtoull(json_tree_get(json_tree_get(call->result, "Attributes"), name)->text,
                          NULL, 10);
}

static enum ctl_exit
count_some(struct sqs_source *s, struct migrate_queue **queues, size_t count)
{
    struct aws_call *calls[COUNTS_AT_ONCE] = {};
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; i < count; i++) {
        const struct sqs_queue *queue = state_of(queues[i]);
        if (queue == NULL)
            continue;
        calls[i] = sqs_call_new(s->aws, "GetQueueAttributes", queue->url);
        sqs_put_all(calls[i], "AttributeNames");
        aws_call_start(calls[i]);
    }
    for (size_t i = 0; i < count; i++) {
        struct sqs_queue *queue = state_of(queues[i]);
        if (queue == NULL)
            continue;
        if (aws_call_wait(calls[i]) || calls[i]->exit == CTL_NOT_FOUND) {
            queues[i]->ready = queue->expected = count_of(calls[i], "ApproximateNumberOfMessages");
            queues[i]->pending =
                count_of(calls[i], "ApproximateNumberOfMessagesDelayed") +
                excess_u64(count_of(calls[i], "ApproximateNumberOfMessagesNotVisible"),
                           queue->hidden);
        } else if (code == CTL_DONE) {
            code = aws_call_fail(s->o, calls[i]);
        }
        aws_call_free(calls[i]);
    }
    return code;
}

static enum ctl_exit
count_cb(struct migrate_source *source, struct migrate_queues *queues)
{
    struct sqs_source *s = (struct sqs_source *)source;
    enum ctl_exit code = CTL_DONE;
    renew_if_due(s);
    for (size_t i = 0; code == CTL_DONE && i < queues->count; i += COUNTS_AT_ONCE)
        code = count_some(s, queues->items + i, min_u64(queues->count - i, COUNTS_AT_ONCE));
    return code;
}

/* --- Receiving --- */

static struct aws_call *
start_receive(struct sqs_source *s, const struct sqs_queue *queue, size_t count, unsigned wait_secs)
{
    struct aws_call *call = sqs_call_new(s->aws, "ReceiveMessage", queue->url);
    call->wants_text = true;
    json_put_u64(&call->w, "MaxNumberOfMessages", count);
    json_put_u64(&call->w, "VisibilityTimeout", VISIBILITY_SECS);
    json_put_u64(&call->w, "WaitTimeSeconds", wait_secs);
    sqs_put_all(call, "AttributeNames");
    sqs_put_all(call, "MessageAttributeNames");
    aws_call_start(call);
    return call;
}

/* Adds the messages of a response to the batch. Returns false if the response is malformed. */
static bool
add_messages(struct sqs_source *s,
             struct migrate_queue *q,
             struct slice response,
             struct migrate_batch *batch)
{
    struct sqs_queue *queue = state_of(q);
    struct sqs_received r;
    sqs_received_init(&r, response);
    while (batch->count < MIGRATE_UNACKED_MAX && sqs_received_next(&r)) {
        struct hidden_message m = {queue, mem_calloc(1, r.handle.size + 1), FATE_RENEW,
                                   .tag = ++s->last_tag};
        struct migrate_item *item = migrate_batch_add(batch, q, &r.message);
        item->tag = m.tag;
        item->is_redelivered = r.is_redelivered;
        memcpy(m.handle, r.handle.data, r.handle.size);
        bytes_put(&s->hidden, &m, sizeof m);
        queue->hidden++;
        queue->message_bytes = max_u64(queue->message_bytes, batch->data.size - item->offset);
    }
    sqs_received_fini(&r);
    return !r.is_malformed;
}

/* Runs concurrent receives for at most `wanted` messages. Sets *ret_is_productive if they return at
 * least half of what they ask for. */
static enum ctl_exit
run_round(struct sqs_source *s,
          struct migrate_queue *q,
          size_t wanted,
          unsigned wait_secs,
          struct migrate_batch *batch,
          bool *ret_is_productive)
{
    struct sqs_queue *queue = state_of(q);
    struct aws_call *calls[RECEIVES_MAX];
    const size_t before = batch->count;
    const size_t fitting = excess_u64(MIGRATE_BATCH_BYTES, batch->data.size) /
                           (SQS_BATCH_ENTRIES * queue->message_bytes + 1);
    const size_t limit = wait_secs > 0 ? 1 : clamp_u64(fitting, 1, queue->receives);
    size_t count = 0, asked = 0;
    enum ctl_exit code = CTL_DONE;
    for (size_t part; count < limit && (part = min_u64(wanted - asked, SQS_BATCH_ENTRIES)) > 0;
         asked += part)
        calls[count++] = start_receive(s, queue, part, wait_secs);
    queue->message_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const bool is_done = aws_call_wait(calls[i]);
        if (is_done && !add_messages(s, q, calls[i]->text, batch) && code == CTL_DONE)
            code =
                ctl_fail(s->o, CTL_FAILED,
                         "the response to ReceiveMessage for the queue '%s' is malformed", q->name);
        else if (!is_done && calls[i]->exit != CTL_NOT_FOUND && code == CTL_DONE)
            code = aws_call_fail(s->o, calls[i]);
        aws_call_free(calls[i]);
    }
    const size_t added = batch->count - before;
    *ret_is_productive = 2 * added >= asked;
    /* Amazon returns few messages for each request unless the queue is long. */
    queue->receives = clamp_u64(added / 2, 1, RECEIVES_MAX);
    return code;
}

static enum ctl_exit
receive_cb(struct migrate_source *source,
           struct migrate_queue *q,
           uint64_t wanted,
           struct migrate_batch *batch,
           bool *ret_has_more)
{
    struct sqs_source *s = (struct sqs_source *)source;
    struct sqs_queue *queue = state_of(q);
    *ret_has_more = false;
    /* Only Amazon's counts lag, so only there can a queue without ready messages return some. */
    if (queue == NULL || wanted == 0 || (queue->expected == 0 && !aws_is_amazon(s->aws)))
        return CTL_DONE;
    const size_t first = batch->count;
    const size_t end =
        min_u64(first + min_u64(wanted, queue->expected ?: SQS_BATCH_ENTRIES), MIGRATE_UNACKED_MAX);
    bool is_productive = true;
    enum ctl_exit code = CTL_DONE;
    renew_if_due(s);
    while (code == CTL_DONE && is_productive && batch->count < end && !migrate_batch_is_full(batch))
        code = run_round(s, q, end - batch->count, 0, batch, &is_productive);
    /* Without a wait, Amazon asks only some of its servers. */
    if (code == CTL_DONE && !is_productive && queue->expected > 0 && queue->hidden == 0 &&
        aws_is_amazon(s->aws))
        code = run_round(s, q, end - first, 1, batch, &is_productive);
    const size_t added = batch->count - first;
    queue->expected = excess_u64(queue->expected, added);
    *ret_has_more = queue->expected > 0 && added < wanted && (added > 0 || is_productive);
    return code;
}

enum ctl_exit
sqs_source_open(const struct options *o,
                const struct foreign_broker *b,
                struct migrate_source **ret_source)
{
    struct sqs_source *s = mem_alloc(sizeof *s);
    *s = (struct sqs_source){.o = o, .aws = aws_new(b)};
    s->source = (struct migrate_source){.list_cb = list_cb,
                                        .count_cb = count_cb,
                                        .receive_cb = receive_cb,
                                        .settle_cb = settle_cb,
                                        .keep_alive_cb = keep_alive_cb,
                                        .reset_cb = reset_cb,
                                        .close_cb = close_cb};
    *ret_source = &s->source;
    return CTL_DONE;
}
