/* Implements forward, which posts each message of a queue to a URL.
 *
 * It is an ordinary consumer without prefetch. Each handler thread does this:
 *
 *   1. It formats a request (webhook.h), and posts it (ctl/transport/endpoint.h).
 *   2. It classifies the response, and updates the health of the endpoint, which all handlers share.
 *   3. It settles the message. If the endpoint is down, it then waits for the pause.
 *
 * A handler snoozes its message before it waits. The message is therefore not in flight during the
 * pause, so neither a crash nor the queue's ack timeout can then cost an attempt. */
#include "ctl/commands/commands.h"

#include "base/minmax.h"
#include "base/now.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/forward/webhook.h"
#include "ctl/transport/endpoint.h"
#include "ctl/transport/library.h"

#include <inttypes.h>
#include <pthread.h>
#include <sys/resource.h>

#define PAUSE_MAX_SECS       10
#define RETRY_AFTER_MAX_SECS 3600
#define CONNECT_MS           10000
#define SIGNAL_CHECK_MS      500
/* The endpoint counts as down after this many first deliveries in a row have had status 502. */
#define BAD_GATEWAYS         10
/* Single jobs can fail between others that succeed. That is logged at most once in this time. */
#define FAILURE_LOG_MS       60000
#define OTHER_DESCRIPTORS    32

/* The last three are in the order of severity. */
enum result {
    RESULT_ACCEPTED,
    RESULT_REJECTED,
    RESULT_FAILED,  /* The job uses an attempt. */
    RESULT_LIMITED, /* The endpoint has asked all forwarders for a pause. */
    RESULT_DOWN,
};

/* What the recent responses show about the endpoint. */
struct health {
    uint32_t pause_secs; /* The current pause, or 0 after a success. */
    /* Counts the doublings of the pause. Requests that fail together double it only once. */
    _Atomic uint64_t round;
    uint32_t bad_gateways;
    enum result logged;  /* The worst result that the log has reported since the last success. */
    uint64_t log_due_ms; /* The monotonic time from which RESULT_FAILED is logged again. */
};

struct forwarder {
    struct library library;
    struct webhook webhook;
    struct endpoint *endpoint;
    _Atomic uint32_t connect_ms;
    pthread_mutex_t lock; /* Protects `health`. */
    struct health health;
};

/* --- The health of the endpoint --- */

/* A proxy sends status 502 both if its server is down and if one job crashes that server. Only the
 * former affects every new job. */
static enum result
classify(struct health *h, const struct endpoint_response *r, bool is_first)
{
    const bool is_accepted = r->status / 100 == 2;
    const bool is_gateway_down = h->bad_gateways == BAD_GATEWAYS;
    if (is_accepted)
        h->bad_gateways = 0;
    else if (is_first && !is_gateway_down)
        h->bad_gateways = r->status == 502 ? h->bad_gateways + 1 : 0;
    if (is_accepted)
        return RESULT_ACCEPTED;
    if (!r->is_sent || r->status == 503 || (r->status == 502 && is_gateway_down))
        return RESULT_DOWN;
    return r->status == 422 ? RESULT_REJECTED : r->status == 429 ? RESULT_LIMITED : RESULT_FAILED;
}

/* `round` is the value of h->round at the start of the request. */
static void
update_pause(struct health *h, enum result result, uint64_t round)
{
    if (result == RESULT_ACCEPTED) {
        h->pause_secs = 0;
    } else if (result >= RESULT_LIMITED && (round == h->round || h->pause_secs == 0)) {
        h->pause_secs = (uint32_t)clamp_u64(UINT64_C(2) * h->pause_secs, 1, PAUSE_MAX_SECS);
        h->round++;
    }
}

static void
log_change(struct health *h, const struct options *o, enum result result, const char *reason)
{
    static const char *const texts[] = {
        [RESULT_FAILED] = "fails, so jobs use attempts",
        [RESULT_LIMITED] = "asks for a pause, so jobs wait",
        [RESULT_DOWN] = "is down, so jobs wait",
    };
    if (result == RESULT_ACCEPTED && h->logged != RESULT_ACCEPTED) {
        ctl_note(o, "the endpoint has recovered");
        h->logged = RESULT_ACCEPTED;
    } else if (result >= RESULT_FAILED && result > h->logged &&
               (result != RESULT_FAILED || now_monotonic_ms() >= h->log_due_ms)) {
        ctl_note(o, "the endpoint %s: %s", texts[result], reason);
        h->logged = result;
        h->log_due_ms = now_monotonic_ms() + FAILURE_LOG_MS;
    }
}

/* --- Handlers --- */

static bool
is_cancelled_cb(const void *message)
{
    return holdfast_cancelled(message) != HOLDFAST_NOT_CANCELLED;
}

static void
post(struct forwarder *f, const struct holdfast_message *m, struct endpoint_response *ret_response)
{
    struct bytes headers = {.is_secret = true}, storage = {0};
    const struct slice body = webhook_format(&f->webhook, m, &headers, &storage);
    const struct endpoint_request request = {.headers = slice_of(headers.data, headers.size),
                                             .body = body,
                                             .connect_timeout_ms = f->connect_ms,
                                             .is_cancelled_cb = is_cancelled_cb,
                                             .context = m};
    endpoint_post(f->endpoint, &request, ret_response);
    bytes_fini(&headers);
    bytes_fini(&storage);
}

/* The running handler occupies its slot, so the consumer gets no other message for it. */
static void
wait_in_handler(const struct holdfast_message *m, uint32_t secs)
{
    for (uint32_t ms = 0; ms < 1000 * secs && !interrupt_is_pending(); ms += SIGNAL_CHECK_MS)
        (void)holdfast_sleep(m, SIGNAL_CHECK_MS);
}

static enum holdfast_verdict
message_cb(struct holdfast_message *m, void *context)
{
    struct forwarder *f = context;
    struct endpoint_response r;
    const uint64_t round = f->health.round;
    post(f, m, &r);
    if (r.status == 0 && is_cancelled_cb(m))
        return holdfast_snooze(m, 0, NULL); /* Only a withdrawn job still needs a verdict. */

    (void)pthread_mutex_lock(&f->lock);
    const enum result result = classify(&f->health, &r, m->deliveries == 1);
    update_pause(&f->health, result, round);
    log_change(&f->health, f->library.o, result, r.reason);
    const uint32_t pause_secs = f->health.pause_secs;
    (void)pthread_mutex_unlock(&f->lock);

    const uint32_t after_secs = (uint32_t)min_u64(r.retry_after_secs, RETRY_AFTER_MAX_SECS);
    switch (result) {
    case RESULT_ACCEPTED:
        return HOLDFAST_ACK;
    case RESULT_REJECTED:
        return holdfast_reject(m, r.reason);
    case RESULT_FAILED:
        return after_secs > 0 ? holdfast_retry_after(m, after_secs, r.reason)
                              : holdfast_retry(m, r.reason);
    case RESULT_LIMITED:
        return holdfast_snooze_queue(m, after_secs > 0 ? after_secs : pause_secs, r.reason);
    case RESULT_DOWN:
        break;
    }
    const uint32_t snooze_secs = (uint32_t)max_u64(after_secs, pause_secs + 1);
    (void)holdfast_settle(m, holdfast_snooze(m, snooze_secs, r.reason));
    wait_in_handler(m, pause_secs);
    return HOLDFAST_RETRY; /* The library ignores the verdict for a settled message. */
}

/* --- The command --- */

/* An attempt to connect must end before the queue's ack timeout, which would count as a failure. */
static void
apply_ack_timeout(struct forwarder *f, uint64_t secs)
{
    const struct options *o = f->library.o;
    if (secs == 0)
        return;
    f->connect_ms = (uint32_t)min_u64(CONNECT_MS, secs * 1000 / 2);
    if (secs < o->request_timeout_secs)
        ctl_note(o,
                 "warning: the queue's ack-timeout-secs is %" PRIu64 ", so a slower request is "
                 "closed and its job runs again: raise that setting, or use --request-timeout "
                 "%" PRIu64,
                 secs, secs);
}

static enum ctl_exit
consume(struct forwarder *f, const struct options *o)
{
    const struct holdfast_consume_options options = {
        .handler = message_cb, .context = f, .concurrency = (uint32_t)o->concurrency};
    struct holdfast_consumer *consumer = NULL;
    struct holdfast_error error;
    interrupt_catch(); /* The first process of a container ignores a signal without a handler. */
    enum ctl_exit code = library_open_service(&f->library, o);
    if (code != CTL_DONE)
        return interrupt_is_pending() ? CTL_DONE : code;
    interrupt_set_client(f->library.client);
    int failure = holdfast_consumer_start(f->library.client, o->queue, &options, &consumer, &error);
    if (failure == 0) {
        if (interrupt_is_pending()) /* The signal may have arrived before the client was set. */
            holdfast_stop(f->library.client);
        apply_ack_timeout(f, library_ack_timeout_secs(consumer));
        failure = holdfast_consumer_wait(consumer, &error);
    }
    code = failure == 0 ? CTL_DONE : library_fail(&f->library, &error);
    interrupt_set_client(NULL);
    (void)holdfast_close(f->library.client, NULL);
    return code;
}

static enum ctl_exit
check_options(const struct options *o)
{
    const uint64_t descriptors = ENDPOINT_DESCRIPTORS * o->concurrency + OTHER_DESCRIPTORS;
    struct rlimit limit;
    if (!outgoing_is_webhook_url(o->to))
        return ctl_fail(o, CTL_USAGE, "--to must be a URL that begins with http:// or https://");
    if (o->endpoint_ca != NULL && !endpoint_is_ca_file(o->endpoint_ca))
        return ctl_fail(o, CTL_USAGE, "--endpoint-ca %s: cannot read a certificate in PEM",
                        o->endpoint_ca);
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= descriptors)
        return CTL_DONE;
    limit.rlim_cur = descriptors;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
        return ctl_fail(o, CTL_USAGE,
                        "--concurrency %" PRIu64 " needs %" PRIu64 " open files: lower it, or "
                        "raise the hard limit (ulimit -Hn)",
                        o->concurrency, descriptors);
    return CTL_DONE;
}

enum ctl_exit
ctl_forward(const struct options *o, char **argv)
{
    struct forwarder f = {.connect_ms = CONNECT_MS, .lock = PTHREAD_MUTEX_INITIALIZER};
    (void)argv;
    enum ctl_exit code = check_options(o);
    if (code == CTL_DONE)
        code = webhook_init(&f.webhook, o);
    if (code == CTL_DONE) {
        f.endpoint = endpoint_new(&(struct outgoing){.url = o->to, .ca = o->endpoint_ca},
                                  slice_of(f.webhook.values.data, f.webhook.values.size),
                                  (uint32_t)o->concurrency, (uint32_t)o->request_timeout_secs);
        code = consume(&f, o);
        endpoint_free(f.endpoint);
    }
    webhook_fini(&f.webhook);
    return code;
}
