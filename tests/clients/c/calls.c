/* Tests the features that only the C library has, which scenarios.json cannot cover:
 * threads, callbacks and consumer limits.
 *
 * Usage: calls URL LOGIN-FILE CA-FILE. The queue must be empty, and is empty again
 * afterwards. */
#include "client/holdfast.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>

#define THREADS 3
#define EACH    50

static const struct holdfast_consume_options ONE = {.max_messages = 1};
static struct holdfast *client;

static int
publish(struct holdfast_publication m)
{
    return holdfast_publish(client, &m, NULL, NULL);
}

static enum holdfast_verdict
expect_cb(struct holdfast_message *m, void *body)
{
    assert(strcmp(m->body, body) == 0 && m->size == strlen(body));
    return HOLDFAST_ACK;
}

static void
expect(const char *body)
{
    assert(holdfast_consume(client, &ONE, expect_cb, (void *)body, NULL) == 0);
}

static void
invalid_messages_are_rejected_before_sending(void)
{
    const struct holdfast_publication bad[] = {
        {.text = "\xff"},
        {.text = "a", .key = "\xff"},
        {.text = "a", .body = "b", .size = 1},
        {.size = 1},
        {.attributes = &(struct holdfast_attribute){"a", NULL}, .attribute_count = 1},
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        assert(publish(bad[i]) == HOLDFAST_INVALID);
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
    assert(publish(m) == HOLDFAST_INVALID);
    assert(holdfast_flush(client, NULL) == HOLDFAST_INVALID);
    if (next != NULL)
        assert(holdfast_publish_async(client, &m, confirm_cb, NULL, NULL) == 0);
}

static void
a_callback_may_publish_but_not_wait(void)
{
    const struct holdfast_publication empty = {.is_binary = true};
    sigset_t blocked;
    assert(holdfast_publish_async(client, &empty, confirm_cb, "next", NULL) == 0);
    assert(holdfast_flush(client, NULL) == 0);
    assert(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0);
    assert(!sigismember(&blocked, SIGPIPE));
    expect("");
    expect("next");
}

static enum holdfast_verdict
keep_cb(struct holdfast_message *m, void *context)
{
    (void)m;
    (void)context;
    return HOLDFAST_KEEP;
}

static void
unacked_messages_are_requeued_and_idle_consumers_time_out(void)
{
    const struct holdfast_consume_options idle = {.idle_timeout_ms = 50};
    assert(publish((struct holdfast_publication){.text = "kept"}) == 0);
    assert(holdfast_consume(client, &ONE, keep_cb, NULL, NULL) == 0);
    expect("kept");
    assert(holdfast_consume(client, &idle, expect_cb, "nothing", NULL) == 0);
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
    for (int i = 0; i < EACH; i++)
        assert(publish((struct holdfast_publication){.text = "question"}) == 0);
    assert(holdfast_consume(client, NULL, count_cb, count, NULL) == 0);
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

int
main(int argc, char **argv)
{
    assert(argc == 4);
    const struct holdfast_options options = {
        .urls = argv[1], .login = argv[2], .ca = argv[3], .max_pending = 1};
    assert(holdfast_connect(&options, &client, NULL) == 0);
    invalid_messages_are_rejected_before_sending();
    a_callback_may_publish_but_not_wait();
    unacked_messages_are_requeued_and_idle_consumers_time_out();
    threads_share_a_client_and_one_stop_ends_all();
    assert(holdfast_close(client, NULL) == 0);
    return 0;
}
