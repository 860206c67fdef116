/* Uses every structure of libholdfast, on the queue that its argument names. The tests build it with the
 * released header, which the directory of its soname has without comments. */
#include <holdfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) check(condition, #condition)
#define GUARD            0x5a5a5a5a5a5a5a5a

/* The library fills these structures, and must write nothing behind them. */
#define GUARDED(declaration)                                                                       \
    struct {                                                                                       \
        declaration;                                                                               \
        uint64_t guard;                                                                            \
    }
static GUARDED(struct holdfast_error it) error = {.guard = GUARD};
static GUARDED(struct holdfast_publish_result it) result = {.guard = GUARD};
static GUARDED(struct holdfast_outcome it[2]) outcomes = {.guard = GUARD};
static GUARDED(struct holdfast_job it) job = {.guard = GUARD};
static GUARDED(struct holdfast_schedule_status it) status = {.guard = GUARD};

struct seen {
    int logs;
    int spans;
    char bodies[16];
};

static void
check(bool is_true, const char *condition)
{
    if (is_true)
        return;
    (void)fprintf(stderr, "%s is false. The last error is: %s\n", condition, error.it.reason);
    exit(1);
}

static void
on_log(enum holdfast_level level, const char *text, void *context)
{
    ((struct seen *)context)->logs += level == HOLDFAST_WARNING && strstr(text, "already exists");
}

static void
on_span(struct holdfast_span *span, void *context)
{
    ((struct seen *)context)->spans += span->operation == HOLDFAST_PROCESS && span->body_size == 1;
}

static void
on_span_end(const struct holdfast_span *span, const char *failure, void *context)
{
    CHECK(span->queue != NULL && failure == NULL && context != NULL);
}

static enum holdfast_verdict
handle(struct holdfast_message *const *messages, size_t count, void *context)
{
    for (size_t i = 0; i < count; i++) {
        CHECK(messages[i]->attribute_count == 2 && strstr(messages[i]->frame, "blue") != NULL);
        ((struct seen *)context)->bodies[i] = messages[i]->body[0];
    }
    return HOLDFAST_ACK;
}

static void
publish_and_consume(struct holdfast *client, const char *queue, struct seen *seen)
{
    const struct holdfast_attribute colors[] = {{"front", "red"}, {"back", "blue"}};
    const struct holdfast_publication messages[] = {
        {.text = "a", .attributes = colors, .attribute_count = 2, .job_id = "first"},
        {.text = "b", .attributes = colors, .attribute_count = 2},
        {.text = "c", .attributes = colors, .attribute_count = 2, .job_id = "last"},
    };
    const struct holdfast_consume_options consume = {.batch_handler = handle,
                                                     .context = seen,
                                                     .batch_size = 3,
                                                     .batch_wait_ms = 60000,
                                                     .max_messages = 3};
    CHECK(!holdfast_publish(client, queue, messages, &result.it, &error.it));
    CHECK(!holdfast_publish_many(client, queue, messages + 1, 2, outcomes.it, &error.it));
    CHECK(outcomes.it[1].error.code == 0 && outcomes.it[1].result.job == HOLDFAST_JOB_CREATED);
    CHECK(!holdfast_get_job(client, queue, "first", &job.it, &error.it));
    CHECK(strcmp(job.it.id, result.it.id) == 0 && job.it.state == HOLDFAST_STATE_WAITING);
    CHECK(!holdfast_consume(client, queue, &consume, &error.it));
    CHECK(strcmp(seen->bodies, "abc") == 0 && seen->spans == 3);
}

int
main(int argc, char **argv)
{
    struct seen seen = {0};
    const struct holdfast_options options = {
        .log = on_log, .begin_span = on_span, .end_span = on_span_end, .context = &seen};
    const struct holdfast_subscription subscription = {.topic = "released-events", .form = "raw"};
    const struct holdfast_schedule schedule = {.every_secs = 86400, .text = "tick"};
    const char *queue = argv[argc - 1];
    struct holdfast *client;
    CHECK(!holdfast_connect(&options, &client, &error.it));
    CHECK(!holdfast_declare_queue(client, queue, "max-deliveries=5", &error.it));
    CHECK(!holdfast_declare_queue(client, queue, "max-deliveries=6", &error.it) && seen.logs == 1);
    CHECK(!holdfast_declare_topic(client, subscription.topic, NULL, &error.it));
    CHECK(!holdfast_bind(client, queue, &subscription, &error.it));
    publish_and_consume(client, queue, &seen);
    CHECK(!holdfast_declare_schedule(client, queue, "daily", &schedule, &status.it, &error.it));
    CHECK(status.it.is_created);
    CHECK(!holdfast_delete_schedule(client, queue, "daily", &error.it));
    CHECK(holdfast_get_job(client, queue, "none", &job.it, &error.it) == HOLDFAST_NO_SUCH_JOB);
    CHECK(error.it.code == HOLDFAST_NO_SUCH_JOB && strstr(error.it.reason, "none") != NULL);
    CHECK(!holdfast_close(client, &error.it));
    CHECK(error.guard == GUARD && result.guard == GUARD && outcomes.guard == GUARD &&
          job.guard == GUARD && status.guard == GUARD);
    return puts("ok") < 0;
}
