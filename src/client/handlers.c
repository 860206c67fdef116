/* Starts and ends consumers, and runs the application's handlers.
 *
 * Each handler thread takes a batch of waiting messages, calls the handler without the
 * lock, and queues the verdicts for the connection's thread. A plain handler is treated
 * as a batch handler with batches of one message. The threads inherit the signal mask
 * of the thread that started the consumer, because they run the application's code. */
#include "base/mem.h"
#include "base/now.h"
#include "base/text/text.h"
#include "client/consumer.h"
#include "client/message.h"

#include <string.h>
#include <sys/param.h>

#define BATCH_SIZE    10
#define BATCH_WAIT_MS 1000

/* The state of one handler thread. Both arrays have batch_size elements. */
struct handler_thread {
    struct holdfast_consumer *consumer;
    struct handler_call call;
    struct client_delivery **deliveries;
    struct holdfast_message **messages; /* The argument of the handler. */
};

/* --- Verdicts. These functions require the lock. --- */

/* Records the application's verdict, which must not be HOLDFAST_KEEP. */
static void
settle(struct client_delivery *d, enum holdfast_verdict verdict)
{
    /* Treat an unknown verdict, such as the conventional -1, as a retry. */
    bool is_retry = verdict != HOLDFAST_ACK && verdict != HOLDFAST_REJECT;
    d->verdict = is_retry ? HOLDFAST_RETRY : verdict;
    d->is_verdict_late = d->unacked == NULL || d->cancellation != HOLDFAST_NOT_CANCELLED;
    if (d->unacked == NULL)
        return;
    consumer_settle(d->consumer, d,
                    is_retry                  ? VERDICT_RETRY
                    : verdict == HOLDFAST_ACK ? VERDICT_ACK
                                              : VERDICT_REJECT,
                    &d->details);
}

/* Combines the acks of the deliveries that are not settled yet into one atomic ack, if
 * any of them has outputs (messages from holdfast_publish_on_ack()). The caller must
 * then settle these deliveries before it releases the client's lock.
 *
 * The request also lists the deliveries that were cancelled, because the outputs may
 * depend on them. The server rejects a request that lists a cancelled delivery. */
static void
join_acks(struct client_delivery *const *deliveries, size_t count)
{
    bool has_outputs = false;
    bool is_in_flight = false;
    for (size_t i = 0; i < count; i++) {
        const struct client_delivery *d = deliveries[i];
        has_outputs |= d->verdict == HOLDFAST_KEEP && d->outputs.size > 0;
        is_in_flight |= d->verdict == HOLDFAST_KEEP && d->unacked != NULL;
    }
    if (!has_outputs || !is_in_flight)
        return;
    struct atomic_ack *ack = mem_calloc(1, sizeof *ack);
    struct json_writer w;
    json_write_begin(&w, &ack->request);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "acks");
    for (size_t i = 0; i < count; i++) {
        const struct client_delivery *d = deliveries[i];
        if (d->verdict != HOLDFAST_KEEP)
            continue;
        json_put_string(&w, NULL, d->id);
        if (d->unacked != NULL) {
            d->unacked->atomic_ack = ack;
            ack->references++;
        }
    }
    json_array_end(&w);
    json_array_begin(&w, "publish");
    for (size_t i = 0; i < count; i++) {
        const struct bytes *outputs = &deliveries[i]->outputs;
        if (deliveries[i]->verdict == HOLDFAST_KEEP && outputs->size > 0)
            json_put_raw(&w, NULL, slice_of(outputs->data, outputs->size));
    }
    json_array_end(&w);
    json_object_end(&w);
}

/* Removes d from its list, which lets the consumer accept another message. The caller
 * must then call client_delivery_finish() without the lock. */
static void
release(struct client_delivery *d)
{
    struct holdfast_consumer *c = d->consumer;
    list_remove(&d->node);
    if (c == NULL)
        return;
    c->delivery_count--;
    c->busy_ms = now_monotonic_ms();
    if (c->unacked_set.count[UNACKED_WAITING] > 0)
        (void)pthread_cond_signal(&c->work);
}

int
holdfast_settle(struct holdfast_message *message, enum holdfast_verdict verdict)
{
    struct client_delivery *d = delivery_of_message(message);
    struct holdfast *client = d->client;
    client_lock(client);
    if (verdict == HOLDFAST_KEEP || d->verdict != HOLDFAST_KEEP) {
        client_unlock(client);
        return HOLDFAST_INVALID;
    }
    if (verdict == HOLDFAST_ACK)
        join_acks(&d, 1);
    settle(d, verdict);
    int code = d->is_verdict_late ? HOLDFAST_REVOKED : 0;
    bool is_released = d->call == NULL;
    if (is_released)
        release(d);
    if (d->consumer != NULL)
        connection_wake(&d->consumer->connection);
    client_unlock(client);
    if (is_released)
        client_delivery_finish(d);
    return code;
}

/* --- Outputs --- */

/* Encodes a message for holdfast_publish_on_ack() and adds it to d->outputs. The caller
 * must have validated the destination `to`, and must not hold the client's lock.
 * `error` must not be NULL. */
static int
add_output(struct client_delivery *d,
           const char *to,
           const struct holdfast_publication *output,
           struct holdfast_error *error)
{
    struct bytes request = {0};
    int code = message_make_request(output, &request, error);
    if (code != 0)
        return code;
    message_add_destination(&request, to);
    client_lock(d->client);
    bool is_settled = d->verdict != HOLDFAST_KEEP;
    if (!is_settled && d->outputs.size > 0)
        bytes_put_u8(&d->outputs, ',');
    if (!is_settled)
        bytes_put(&d->outputs, request.data, request.size);
    client_unlock(d->client);
    bytes_fini(&request);
    return is_settled ? client_fail(error, HOLDFAST_INVALID,
                                    "cannot add an output: message %s is already settled", d->id)
                      : 0;
}

int
holdfast_publish_on_ack(struct holdfast_message *message,
                        const char *to,
                        const struct holdfast_publication *output,
                        struct holdfast_error *error)
{
    struct client_delivery *d = delivery_of_message(message);
    const struct holdfast_options *o = &d->client->options;
    struct holdfast_error unused;
    if (error == NULL)
        error = &unused;
    if (o->is_copy)
        return client_fail(error, HOLDFAST_INVALID, "cannot add an output: copy mode has no acks");
    if (to == NULL || to[0] == '\0' || !utf8_is_valid(slice_from_text(to)))
        return client_fail(error, HOLDFAST_INVALID,
                           "cannot add an output: `to` must name a queue or topic");
    if (output->job_id != NULL || output->replaces_job)
        return client_fail(error, HOLDFAST_INVALID, "cannot add an output that has a job id");
    struct holdfast_publication m = *output;
    struct holdfast_span span = {.operation = HOLDFAST_SEND,
                                 .queue = to,
                                 .body_size = message_body(&m).size,
                                 .traceparent = m.traceparent,
                                 .tracestate = m.tracestate};
    if (o->begin_span != NULL)
        o->begin_span(&span, o->context);
    m.traceparent = span.traceparent;
    m.tracestate = span.tracestate;
    int code = add_output(d, to, &m, error);
    if (o->end_span != NULL)
        o->end_span(&span, code != 0 ? error->reason : NULL, o->context);
    return code;
}

/* --- Handler threads --- */

/* Waits until a batch is full or its oldest message has waited for batch_wait_ms.
 * Returns the size of the batch, or 0 if the consumer has ended. */
static size_t
await_batch(struct holdfast_consumer *c)
{
    while (!c->connection.is_over) {
        const struct unacked *oldest = unacked_set_first(&c->unacked_set, UNACKED_WAITING);
        size_t waiting = c->unacked_set.count[UNACKED_WAITING];
        size_t limit = (size_t)MIN(consumer_startable(c), c->options.batch_size);
        uint64_t due_ms = CLIENT_NEVER;
        if (oldest != NULL && limit > 0) {
            due_ms = oldest->arrived_ms + c->options.batch_wait_ms;
            if (waiting >= limit || now_monotonic_ms() >= due_ms)
                return MIN(waiting, limit);
        }
        (void)client_wait(c->connection.client, &c->work, due_ms);
    }
    return 0;
}

/* Prepares a call of the handler. Creates a delivery in t->deliveries for each of the
 * `count` oldest waiting messages. */
static void
begin_call(struct handler_thread *t, size_t count)
{
    struct holdfast_consumer *c = t->consumer;
    uint32_t timeout_ms = c->options.timeout_ms;
    uint64_t deadline_ms = timeout_ms != 0 ? now_monotonic_ms() + timeout_ms : CLIENT_NEVER;
    t->call = (struct handler_call){.count = count};
    for (size_t i = 0; i < count; i++) {
        struct unacked *x = unacked_set_first(&c->unacked_set, UNACKED_WAITING);
        struct client_delivery *d =
            client_delivery_new(c->connection.client, c->connection.queue, x);
        unacked_set_move(&c->unacked_set, x, UNACKED_HANDLING);
        d->consumer = c;
        d->call = &t->call;
        d->deadline_ms = deadline_ms;
        list_push_back(&c->deliveries, &d->node);
        t->deliveries[i] = d;
    }
    c->delivery_count += count;
    c->started += count;
    if (c->unacked_set.count[UNACKED_WAITING] > 0)
        (void)pthread_cond_signal(&c->work);
    /* Wake the connection's thread so that it schedules the handler timeout, or stops
     * further deliveries because max_messages is reached. */
    if (timeout_ms != 0 || c->started == c->options.max_messages)
        connection_wake(&c->connection);
}

/* Decodes the messages and calls the handler. Call it without the lock. */
static enum holdfast_verdict
call_handler(struct handler_thread *t)
{
    const struct holdfast_consume_options *o = &t->consumer->options;
    size_t valid = 0;
    for (size_t i = 0; i < t->call.count; i++) {
        struct holdfast_message *m = &t->deliveries[i]->message;
        if (client_delivery_begin(t->deliveries[i]))
            t->messages[valid++] = m;
        else
            (void)holdfast_settle(m, holdfast_reject(m, "the body is not valid base64"));
    }
    if (valid == 0)
        return HOLDFAST_ACK; /* All messages are already settled. */
    return o->handler != NULL ? o->handler(t->messages[0], o->context)
                              : o->batch_handler(t->messages, valid, o->context);
}

static bool
has_details(const struct client_delivery *d)
{
    return d->details.reason[0] != '\0' || d->details.has_delay;
}

/* Applies the handler's verdict to all messages that it has not settled itself. */
static void
settle_rest(struct handler_thread *t, enum holdfast_verdict verdict)
{
    const struct nack_details *shared = NULL;
    if (verdict == HOLDFAST_ACK)
        join_acks(t->deliveries, t->call.count);
    for (size_t i = 0; i < t->call.count && shared == NULL; i++)
        if (t->deliveries[i]->verdict == HOLDFAST_KEEP && has_details(t->deliveries[i]))
            shared = &t->deliveries[i]->details;
    for (size_t i = 0; i < t->call.count; i++) {
        struct client_delivery *d = t->deliveries[i];
        if (d->verdict != HOLDFAST_KEEP)
            continue;
        if (shared != NULL && !has_details(d))
            d->details = *shared;
        settle(d, verdict);
    }
}

/* Applies the verdict that the handler has returned, and releases the settled messages.
 * Moves those messages to the start of t->deliveries so that the caller can free them,
 * and returns their number. */
static size_t
end_call(struct handler_thread *t, enum holdfast_verdict verdict)
{
    struct holdfast_consumer *c = t->consumer;
    size_t released = 0;
    if (verdict != HOLDFAST_KEEP)
        settle_rest(t, verdict);
    for (size_t i = 0; i < t->call.count; i++) {
        struct client_delivery *d = t->deliveries[i];
        d->call = NULL;
        consumer_release_kept(c, d);
        if (d->verdict == HOLDFAST_KEEP)
            continue;
        release(d);
        t->deliveries[released++] = d;
    }
    if (t->call.is_cancelled) {
        c->cancelled_calls--;
        c->unused_batch_slots -= c->options.batch_size - t->call.count;
    }
    c->busy_ms = now_monotonic_ms();
    connection_wake(&c->connection);
    return released;
}

static void *
run_handlers_cb(void *context)
{
    struct holdfast_consumer *c = context;
    struct holdfast *client = c->connection.client;
    struct handler_thread t = {
        .consumer = c,
        .deliveries = mem_calloc(c->options.batch_size, sizeof *t.deliveries),
        .messages = mem_calloc(c->options.batch_size, sizeof *t.messages),
    };
    client_lock(client);
    for (size_t count; (count = await_batch(c)) > 0;) { /* The event loop. */
        begin_call(&t, count);
        client_unlock(client);
        enum holdfast_verdict verdict = call_handler(&t);
        client_lock(client);
        size_t released = end_call(&t, verdict);
        client_unlock(client);
        for (size_t i = 0; i < released; i++)
            client_delivery_finish(t.deliveries[i]);
        client_lock(client);
    }
    client_unlock(client);
    mem_free(t.deliveries);
    mem_free(t.messages);
    return NULL;
}

/* --- Starting and ending --- */

/* Validates the options and copies them with their defaults to o. */
static int
read_options(const struct holdfast_consume_options *given,
             struct holdfast_consume_options *o,
             struct holdfast_error *error)
{
    if (given == NULL || (given->handler == NULL) == (given->batch_handler == NULL))
        return client_fail(error, HOLDFAST_INVALID,
                           "set exactly one of the options handler and batch_handler");
    if (CLIENT_CHECK_RESERVED(holdfast_consume_options, given, error) != 0)
        return HOLDFAST_INVALID;
    *o = *given;
    o->concurrency = MAX(o->concurrency, 1);
    if (o->handler != NULL)
        o->batch_size = 1;
    else if (o->batch_size == 0)
        o->batch_size = BATCH_SIZE;
    if (o->batch_wait_ms == 0)
        o->batch_wait_ms = BATCH_WAIT_MS;
    uint64_t slots = (uint64_t)o->concurrency * o->batch_size + o->prefetch;
    if (slots > LIMIT_CAPACITY)
        return client_fail(error, HOLDFAST_TOO_MANY_SLOTS,
                           "concurrency * batch_size + prefetch is %llu, but a consumer "
                           "can have at most %d messages: start several consumers",
                           (unsigned long long)slots, LIMIT_CAPACITY);
    return 0;
}

static void
consumer_free(struct holdfast_consumer *c)
{
    c->connection.client->consumer_count--;
    unacked_set_fini(&c->unacked_set);
    (void)pthread_cond_destroy(&c->work);
    mem_free(c->threads);
    mem_free(c);
}

/* Starts `count` handler threads. If that fails, it stores the error and stops the
 * consumer. Requires the lock. */
static void
start_threads(struct holdfast_consumer *c, size_t count)
{
    c->threads = mem_calloc(count, sizeof *c->threads);
    for (; c->thread_count < count; c->thread_count++) {
        int rc = pthread_create(&c->threads[c->thread_count], NULL, run_handlers_cb, c);
        if (rc != 0) {
            (void)client_fail(&c->error, HOLDFAST_SYSTEM, "cannot start a thread: %s",
                              strerror(rc));
            c->stop_by_ms = now_monotonic_ms();
            return;
        }
    }
}

/* Creates a consumer and starts its threads. If uses_caller is true, the calling thread
 * will also run handlers, so one thread fewer is started. */
static int
start(struct holdfast *client,
      const char *queue,
      const struct holdfast_consume_options *options,
      bool uses_caller,
      struct holdfast_consumer **ret_consumer,
      struct holdfast_error *error)
{
    struct holdfast_consumer *c = mem_calloc(1, sizeof *c);
    c->connection =
        (struct connection){.client = client, .role = &CONSUMER_ROLE, .is_needed = true};
    client->consumer_count++;
    c->stop_by_ms = CLIENT_NEVER;
    unacked_set_init(&c->unacked_set);
    list_init(&c->deliveries);
    (void)pthread_cond_init(&c->work, NULL);
    int code = read_options(options, &c->options, error);
    client_lock(client);
    if (code == 0)
        code = connection_start(&c->connection, queue, error);
    if (code == 0)
        start_threads(c, c->options.concurrency - uses_caller);
    client_unlock(client);
    if (code == 0)
        *ret_consumer = c;
    else
        consumer_free(c);
    return code;
}

int
holdfast_consume(struct holdfast *client,
                 const char *queue,
                 const struct holdfast_consume_options *options,
                 struct holdfast_error *error)
{
    struct holdfast_consumer *c = NULL;
    int code = start(client, queue, options, true, &c, error);
    if (code != 0)
        return code;
    (void)run_handlers_cb(c);
    return holdfast_consumer_wait(c, error);
}

int
holdfast_consumer_start(struct holdfast *client,
                        const char *queue,
                        const struct holdfast_consume_options *options,
                        struct holdfast_consumer **ret_consumer,
                        struct holdfast_error *error)
{
    struct holdfast_consumer *c = NULL;
    *ret_consumer = NULL;
    int code = start(client, queue, options, false, &c, error);
    if (code != 0)
        return code;
    client_lock(client);
    while (!c->connection.has_tried && !c->connection.is_over)
        (void)connection_await(&c->connection, CLIENT_NEVER);
    bool has_failed = c->error.code != 0;
    /* Log any later failure, because the application would otherwise learn of it only
     * when it calls holdfast_consumer_wait(). */
    c->connection.logs_failure = !has_failed;
    client_unlock(client);
    if (has_failed)
        return holdfast_consumer_wait(c, error);
    *ret_consumer = c;
    return 0;
}

void
holdfast_consumer_stop(struct holdfast_consumer *c)
{
    struct holdfast *client = c->connection.client;
    client_lock(client);
    if (c->stop_by_ms == CLIENT_NEVER && !c->connection.is_over) {
        c->stop_by_ms = now_monotonic_ms() + client->options.grace_ms;
        connection_wake(&c->connection);
    }
    client_unlock(client);
}

int
holdfast_consumer_wait(struct holdfast_consumer *c, struct holdfast_error *error)
{
    struct holdfast *client = c->connection.client;
    for (size_t i = 0; i < c->thread_count; i++)
        (void)pthread_join(c->threads[i], NULL);
    client_lock(client);
    while (!c->connection.is_over) /* Only if no handler thread could be started. */
        (void)connection_await(&c->connection, CLIENT_NEVER);
    LIST_FOREACH_SAFE (node, &c->deliveries) {
        delivery_of_node(node)->consumer = NULL;
        list_remove(node);
        list_push_back(&client->orphans, node);
    }
    client_unlock(client);
    connection_join(&c->connection);
    int code = c->error.code;
    if (code != 0)
        (void)client_fail(error, code, "%s", c->error.reason);
    consumer_free(c);
    return code;
}
