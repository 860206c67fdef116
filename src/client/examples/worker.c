/* A worker with retries and graceful shutdown. It processes the messages of the queue
 * "emails" until it receives SIGTERM or SIGINT.
 *
 *     cc worker.c -o worker $(pkg-config --cflags --libs holdfast)
 *     eval "$(deploy/local-cluster env)" && ./worker */
#include <holdfast.h>

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static struct holdfast *client;

static void
stop(int signal_number)
{
    (void)signal_number;
    holdfast_stop(client);
}

/* Pretends to send an email. Words in the body simulate the possible failures. */
static enum holdfast_verdict
send_email(struct holdfast_message *message, void *context)
{
    (void)context;
    /* Another attempt cannot fix invalid input, so dead-letter the message. */
    if (strchr(message->body, '@') == NULL)
        return holdfast_reject(message, "the message has no email address");
    /* The queue retries a failed message with a growing delay, up to max-deliveries. */
    if (strstr(message->body, "flaky") != NULL && message->deliveries == 1)
        return holdfast_retry(message, "SmtpError: the mail server is unavailable");
    /* A rate limit is not the message's fault, so a snooze uses no attempt. */
    if (strstr(message->body, "throttled") != NULL &&
        (uint64_t)time(NULL) < message->received_at_secs + 2)
        return holdfast_snooze(message, 1, "the mail server limits the rate");
    /* Slow work should end when the message is cancelled. The library then ignores the
     * verdict, and the message is delivered again. */
    if (holdfast_sleep(message, 100) != HOLDFAST_NOT_CANCELLED)
        return HOLDFAST_RETRY;
    printf("sent %s\n", message->body);
    fflush(stdout);
    return HOLDFAST_ACK;
}

int
main(void)
{
    const struct holdfast_consume_options options = {
        .handler = send_email, .concurrency = 4, .timeout_ms = 60000};
    struct holdfast_error error;

    int code = holdfast_connect(NULL, &client, &error);
    if (code == 0)
        code = holdfast_declare_queue(client, "emails", "max-deliveries=5", &error);
    if (code == 0) {
        signal(SIGTERM, stop);
        signal(SIGINT, stop);
        /* After a signal, this call finishes the running handlers and returns. */
        code = holdfast_consume(client, "emails", &options, &error);
        signal(SIGTERM, SIG_IGN);
        signal(SIGINT, SIG_IGN);
    }
    if (code != 0)
        fprintf(stderr, "worker: %s\n", error.reason);
    holdfast_close(client, NULL);
    return code != 0;
}
