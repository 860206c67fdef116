/* This program uses our C library. ../README.md describes its arguments, input and output. */
#include "client/holdfast.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct holdfast *client;

static void
stop(int signal_number)
{
    (void)signal_number;
    holdfast_stop(client);
}

static void
on_event(enum holdfast_event event,
         const char *queue,
         const struct holdfast_error *why,
         void *context)
{
    (void)queue;
    (void)context;
    if (event != HOLDFAST_CONNECTED)
        printf("%s %s\n", event == HOLDFAST_DISCONNECTED ? "disconnected" : "session-lost",
               why->reason);
}

static enum holdfast_verdict
run_job(struct holdfast_message *message, void *context)
{
    (void)context;
    char *rest = NULL;
    unsigned long id = strtoul(message->body, &rest, 10);
    printf("started %lu\n", id);
    if (holdfast_sleep(message, (uint32_t)(1000 * strtod(rest, NULL))) != HOLDFAST_NOT_CANCELLED)
        return HOLDFAST_RETRY;
    printf("finished %lu\n", id);
    return HOLDFAST_ACK;
}

static int
work(const char *queue, struct holdfast_error *error)
{
    const char *prefetch = getenv("PREFETCH");
    const struct holdfast_consume_options options = {
        .handler = run_job,
        .prefetch = prefetch != NULL ? (uint32_t)strtoul(prefetch, NULL, 10) : 0};
    signal(SIGTERM, stop);
    int code = holdfast_consume(client, queue, &options, error);
    signal(SIGTERM, SIG_IGN);
    return code;
}

/* Frees the context, which is the job's id as a string. */
static void
on_confirm(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *context)
{
    if (result != NULL)
        printf("sent %s\n", (char *)context);
    else
        printf("failed %s %s\n", (char *)context, error->reason);
    free(context);
}

static int
publish(const char *queue, struct holdfast_error *error)
{
    char *line = NULL;
    size_t capacity = 0;
    int code = 0;
    while (code == 0 && getline(&line, &capacity, stdin) > 0) {
        char *id = strndup(line, strcspn(line, " "));
        const struct holdfast_publication job = {.text = line};
        code = holdfast_publish_async(client, queue, &job, on_confirm, id, error);
        if (code != 0)
            free(id);
    }
    free(line);
    return code;
}

int
main(int argc, char **argv)
{
    const struct holdfast_options options = {.listener = on_event};
    const char *queue = getenv("QUEUE");
    struct holdfast_error error;

    setvbuf(stdout, NULL, _IOLBF, 0);
    int code = holdfast_connect(&options, &client, &error);
    if (code == 0)
        code = holdfast_declare_queue(client, queue, NULL, &error);
    if (code == 0) {
        puts("ready");
        code =
            argc > 1 && strcmp(argv[1], "work") == 0 ? work(queue, &error) : publish(queue, &error);
    }
    if (code != 0)
        fprintf(stderr, "error %d: %s\n", error.code, error.reason);
    holdfast_close(client, NULL);
    return code != 0;
}
