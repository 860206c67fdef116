/* The load of the C library, which does not parse JSON. `run` describes the arguments and the
 * output. */
#include <holdfast.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define CHUNK 1000

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long done, count;

static void
tick(long amount)
{
    static double reported_at;
    struct timespec time;
    (void)clock_gettime(CLOCK_MONOTONIC, &time);
    double now = (double)time.tv_sec + (double)time.tv_nsec / 1e9;
    (void)pthread_mutex_lock(&lock);
    done += amount;
    if (done == count || now > reported_at + 0.02) {
        reported_at = now;
        (void)dprintf(1, "%ld\n", done);
    }
    (void)pthread_mutex_unlock(&lock);
}

static enum holdfast_verdict
handle_cb(struct holdfast_message *, void *)
{
    tick(1);
    return HOLDFAST_ACK;
}

int
main(int argc, char **argv)
{
    static struct holdfast_publication messages[CHUNK];
    struct holdfast *client = NULL;
    struct holdfast_error error;
    char json[128];
    if (argc != 6)
        return 2;
    const char *mode = argv[2];
    const char *queue = argv[3];
    long amount = strcmp(mode, "one") == 0 ? 1 : CHUNK;
    const struct holdfast_consume_options options = {
        .handler = handle_cb, .concurrency = (uint32_t)strtoul(argv[5], NULL, 10)};
    count = strtol(argv[4], NULL, 10);
    (void)snprintf(json, sizeof json, "{\"data\":\"%0100d\"}", 0);
    for (size_t i = 0; i < CHUNK; i++)
        messages[i].json = json;

    int code = holdfast_connect(NULL, &client, &error);
    if (code == 0 && strcmp(mode, "work") == 0)
        code = holdfast_consume(client, queue, &options, &error);
    while (code == 0 && done < count) {
        code = holdfast_publish_many(client, queue, messages, (size_t)amount, NULL, &error);
        if (code == 0)
            tick(amount);
    }
    if (code != 0)
        (void)fprintf(stderr, "error %d: %s\n", error.code, error.reason);
    return holdfast_close(client, NULL) != 0 || code != 0;
}
