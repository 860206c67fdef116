/* Tests the features that only the C library has, which scenarios.json cannot cover:
 * threads, callbacks, kept messages, tracing hooks and consumer limits.
 *
 * The environment names the cluster. The program declares the queue "calls", which must
 * be empty and is empty again afterwards. */
#include "client/holdfast.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define THREADS 3
#define EACH    50
#define QUEUE   "calls"
#define PARENT  "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"
#define CHILD   "00-0123456789abcdef0123456789abcdef-fedcba9876543210-01"

static struct holdfast *client;

static int
publish(struct holdfast_publication m)
{
    return holdfast_publish(client, QUEUE, &m, NULL, NULL);
}

static enum holdfast_verdict
expect_cb(struct holdfast_message *m, void *body)
{
    assert(strcmp(m->body, body) == 0 && m->size == strlen(body));
    return HOLDFAST_ACK;
}

static void
consume_one(holdfast_handler_cb *handler, const void *context)
{
    const struct holdfast_consume_options options = {
        .handler = handler, .context = (void *)context, .max_messages = 1, .requeues_kept = true};
    assert(holdfast_consume(client, QUEUE, &options, NULL) == 0);
}

static void
expect(const char *body)
{
    consume_one(expect_cb, body);
}

static void
invalid_messages_are_rejected_before_sending(void)
{
    const struct holdfast_publication bad[] = {
        {.text = "\xff"},
        {.text = "a", .key = "\xff"},
        {.text = "a", .body = "b", .size = 1},
        {.text = "a", .json = "1"},
        {.size = 1},
        {.attributes = &(struct holdfast_attribute){"a", NULL}, .attribute_count = 1},
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert(publish(bad[i]) == HOLDFAST_INVALID);
    assert(holdfast_publish(client, "a\r\nb", &(struct holdfast_publication){.text = "a"}, NULL,
                            NULL) == HOLDFAST_INVALID);
    assert(holdfast_declare_queue(client, QUEUE, "max-deliveries", NULL) == HOLDFAST_INVALID);
    assert(holdfast_consume(client, QUEUE, NULL, NULL) == HOLDFAST_INVALID);
}

static void
confirm_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *next)
{
    const struct holdfast_publication m = {.text = next};
    sigset_t blocked;
    assert(error == NULL && strlen(result->id) == HOLDFAST_ID_SIZE - 1);
    assert(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0);
    assert(sigismember(&blocked, SIGPIPE) && sigismember(&blocked, SIGTERM));
    assert(!sigismember(&blocked, SIGSEGV) && !sigismember(&blocked, SIGSYS) &&
           !sigismember(&blocked, SIGTRAP));
    assert(publish(m) == HOLDFAST_INVALID);
    assert(holdfast_flush(client, NULL) == HOLDFAST_INVALID);
    if (next != NULL)
        assert(holdfast_publish_async(client, QUEUE, &m, confirm_cb, NULL, NULL) == 0);
}

static void
a_callback_may_publish_but_not_wait(void)
{
    const struct holdfast_publication empty = {.is_binary = true};
    sigset_t blocked;
    assert(holdfast_publish_async(client, QUEUE, &empty, confirm_cb, "next", NULL) == 0);
    assert(holdfast_flush(client, NULL) == 0);
    assert(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0);
    assert(!sigismember(&blocked, SIGPIPE));
    expect("");
    expect("next");
}

static enum holdfast_verdict
keep_cb(struct holdfast_message *m, void *ret_message)
{
    *(struct holdfast_message **)ret_message = m;
    return HOLDFAST_KEEP;
}

static void
kept_messages_are_requeued_and_outlive_their_consumer(void)
{
    struct holdfast_message *m = NULL;
    assert(publish((struct holdfast_publication){.text = "kept"}) == 0);
    consume_one(keep_cb, &m); /* holdfast_close() frees this message. */
    consume_one(keep_cb, &m);
    assert(strcmp(m->body, "kept") == 0 && m->deliveries == 2);
    assert(holdfast_cancelled(m) == HOLDFAST_CANCEL_SHUTDOWN);
    assert(holdfast_settle(m, HOLDFAST_KEEP) == HOLDFAST_INVALID);
    assert(holdfast_settle(m, HOLDFAST_ACK) == HOLDFAST_REVOKED);
    expect("kept");
}

static void
idle_consumers_time_out(void)
{
    const struct holdfast_consume_options idle = {
        .handler = expect_cb, .context = "nothing", .idle_timeout_ms = 50};
    assert(holdfast_consume(client, QUEUE, &idle, NULL) == 0);
}

static enum holdfast_verdict
settle_early_cb(struct holdfast_message *m, void *context)
{
    (void)context;
    assert(m->deliveries == 1);
    assert(holdfast_settle(m, HOLDFAST_ACK) == 0);
    assert(holdfast_settle(m, HOLDFAST_RETRY) == HOLDFAST_INVALID);
    return HOLDFAST_REJECT;
}

static void
the_first_verdict_applies_and_max_messages_fetches_no_extra_message(void)
{
    const struct holdfast_publication two[] = {{.text = "a"}, {.text = "b"}};
    assert(holdfast_publish_many(client, QUEUE, two, 2, NULL, NULL) == 0);
    consume_one(settle_early_cb, NULL);
    consume_one(settle_early_cb, NULL);
}

static _Atomic int open_spans;
static _Atomic int failed_spans;

static void
begin_span_cb(struct holdfast_span *span, void *context)
{
    assert(strcmp(span->queue, QUEUE) == 0);
    assert((span->message_id != NULL) == (span->operation == HOLDFAST_PROCESS));
    if (span->operation == HOLDFAST_SEND && span->traceparent != NULL) {
        assert(strcmp(span->traceparent, PARENT) == 0);
        span->traceparent = CHILD;
    }
    span->data = context;
    open_spans++;
}

static void
end_span_cb(const struct holdfast_span *span, const char *failure, void *context)
{
    assert(span->data == context && (failure != NULL || span->message_id != NULL));
    failed_spans += failure != NULL;
    open_spans--;
}

static enum holdfast_verdict
traced_cb(struct holdfast_message *m, void *context)
{
    (void)context;
    assert(strcmp(m->traceparent, CHILD) == 0 && strcmp(m->tracestate, "a=b") == 0);
    assert(m->span_data == &client && m->is_json && m->attribute_count == 3);
    assert(holdfast_get_attribute(m, "missing") == NULL);
    return m->deliveries == 1 ? holdfast_retry_after(m, 0, "again") : HOLDFAST_ACK;
}

static void
the_context_of_the_send_span_reaches_the_handler(void)
{
    int failed_before = failed_spans;
    assert(publish((struct holdfast_publication){
               .json = "{}",
               .traceparent = PARENT,
               .tracestate = "a=b",
               .attributes = &(struct holdfast_attribute){"traceparent", "replaced"},
               .attribute_count = 1}) == 0);
    consume_one(traced_cb, NULL);
    consume_one(traced_cb, NULL);
    assert(failed_spans == failed_before + 1);
}

static enum holdfast_verdict
count_cb(struct holdfast_message *m, void *count)
{
    if (strcmp(m->body, "question") == 0)
        assert(publish((struct holdfast_publication){.text = "answer"}) == 0);
    else if (++*(_Atomic int *)count == THREADS * EACH)
        holdfast_stop(client);
    return HOLDFAST_ACK;
}

static void *
work_cb(void *count)
{
    const struct holdfast_consume_options options = {
        .handler = count_cb, .context = count, .concurrency = 2, .prefetch = 3};
    for (int i = 0; i < EACH; i++)
        assert(publish((struct holdfast_publication){.text = "question"}) == 0);
    assert(holdfast_consume(client, QUEUE, &options, NULL) == 0);
    return NULL;
}

static void
threads_share_a_client_and_one_stop_ends_all(void)
{
    pthread_t threads[THREADS];
    _Atomic int count = 0;
    for (int i = 0; i < THREADS; i++)
        assert(pthread_create(&threads[i], NULL, work_cb, (void *)&count) == 0);
    for (int i = 0; i < THREADS; i++)
        assert(pthread_join(threads[i], NULL) == 0);
    assert(count == THREADS * EACH);
}

static void
a_client_reads_the_environment_at_the_first_use_that_finds_it(void)
{
    const struct holdfast_publication message = {.text = "lazy"};
    struct holdfast_error error;
    struct holdfast *lazy;
    char urls[512];
    const char *variable = secure_getenv("HOLDFAST_URL");
    assert(variable != NULL && memccpy(urls, variable, '\0', sizeof urls) != NULL);
    assert(unsetenv("HOLDFAST_URL") == 0);
    assert(holdfast_create(NULL, &lazy, NULL) == 0);
    assert(holdfast_publish(lazy, QUEUE, &message, NULL, &error) == HOLDFAST_INVALID);
    assert(strstr(error.reason, "HOLDFAST_URL") != NULL);
    assert(setenv("HOLDFAST_URL", urls, 1) == 0);
    assert(holdfast_declare_queue(lazy, QUEUE, "max-deliveries=5 dispatch=round-robin", NULL) == 0);
    assert(holdfast_close(lazy, NULL) == 0);
}

static void
structures_with_undefined_reserved_space_are_rejected(void)
{
    const struct holdfast_options options = {.reserved[0] = 1};
    const struct holdfast_subscription subscription = {.topic = "events", .reserved[1] = 1};
    const struct holdfast_schedule schedule = {.text = "a", .every_secs = 9, .reserved[2] = 1};
    const struct holdfast_consume_options consume = {.handler = expect_cb, .reserved[3] = 1};
    struct holdfast_error error;
    struct holdfast *other;
    assert(holdfast_connect(&options, &other, &error) == HOLDFAST_INVALID && other == NULL);
    assert(strstr(error.reason, "struct holdfast_options is not initialized") != NULL);
    assert(publish((struct holdfast_publication){.text = "a", .reserved[4] = 1}) ==
           HOLDFAST_INVALID);
    assert(holdfast_bind(client, QUEUE, &subscription, NULL) == HOLDFAST_INVALID);
    assert(holdfast_declare_schedule(client, QUEUE, "s", &schedule, NULL, NULL) ==
           HOLDFAST_INVALID);
    assert(holdfast_consume(client, QUEUE, &consume, NULL) == HOLDFAST_INVALID);
}

int
main(void)
{
    const struct holdfast_options options = {
        .max_pending = 1, .begin_span = begin_span_cb, .end_span = end_span_cb, .context = &client};
    a_client_reads_the_environment_at_the_first_use_that_finds_it();
    assert(holdfast_connect(&options, &client, NULL) == 0);
    assert(holdfast_declare_queue(client, QUEUE, " max-deliveries=5  dispatch=round-robin ",
                                  NULL) == 0);
    invalid_messages_are_rejected_before_sending();
    structures_with_undefined_reserved_space_are_rejected();
    a_callback_may_publish_but_not_wait();
    kept_messages_are_requeued_and_outlive_their_consumer();
    the_first_verdict_applies_and_max_messages_fetches_no_extra_message();
    the_context_of_the_send_span_reaches_the_handler();
    idle_consumers_time_out();
    threads_share_a_client_and_one_stop_ends_all();
    assert(holdfast_close(client, NULL) == 0);
    assert(open_spans == 0);
    return 0;
}
