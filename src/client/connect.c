/* Runs all connection attempts in one poll() loop until the first succeeds. */
#include "client/connect.h"

#include "base/mem.h"
#include "base/now.h"
#include "client/dial.h"
#include "client/handshake.h"
#include "client/tls.h"

#include <netdb.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

/* The timeout for a node that sends nothing (holdfast-protocol(7), "Silence"). */
#define SILENT_MS      4000
#define AGAIN_MS       100 /* The first retry delay, which doubles each time. */
#define AGAIN_MAX_MS   1000
#define CANCEL_POLL_MS 100 /* The interval for checking cancellation. */
#define NEVER          UINT64_MAX

/* The attempt for one address. It is in progress (handshake is set), scheduled
 * (due_ms), or finished (due_ms is NEVER). */
struct attempt {
    struct dial_address url;
    struct sockaddr_storage address;
    socklen_t address_size;
    /* The index of this address among all addresses, in the order of the URLs. */
    size_t number;
    struct handshake *handshake; /* NULL unless the attempt is in progress. */
    uint64_t begun_ms;
    uint64_t due_ms;
    uint64_t pause_ms;
    enum handshake_stage stage; /* The stage that the attempt reached. */
    enum status status;         /* The status of the last failure. */
    struct bytes reason;
};

struct race {
    const struct connect_options *options;
    SSL_CTX *tls;
    struct attempt attempts[CONNECT_ATTEMPTS_MAX];
    size_t count;
    size_t next; /* The index of the first attempt that has not started. */
    uint64_t next_ms;
    struct attempt *winner;
};

const char *
connect_check_urls(const char *urls, char *ret_reason, size_t size)
{
    struct dial_address address;
    struct slice url;
    size_t count = 0;
    bool is_https = dial_is_https(urls);
    while (dial_next_url(&urls, &url)) { /* Bounded by the length of urls. */
        const char *fault = dial_parse(url, &address);
        count++;
        if (fault == NULL && address.is_https != is_https)
            fault = "wss:// and https:// URLs cannot be mixed";
        /* Do not print a URL that may contain a password. */
        if (memchr(url.data, '@', url.size) != NULL)
            url = slice_from_text("the URL");
        if (fault == NULL)
            continue;
        (void)snprintf(ret_reason, size, "%.*s: %s: expected %s://HOST[:PORT]/", (int)url.size,
                       (const char *)url.data, fault, is_https ? "https" : "wss");
        return ret_reason;
    }
    return count > 0 ? NULL : "the URL is empty: expected wss://HOST[:PORT]/";
}

static struct attempt *
add_attempt(struct race *r, const struct dial_address *url)
{
    struct attempt *a = &r->attempts[r->count];
    *a = (struct attempt){.url = *url, .number = r->count++, .due_ms = NEVER, .pause_ms = AGAIN_MS};
    return a;
}

/* Adds an attempt for each address of the URL's host. An unknown host becomes one
 * failed attempt. */
static void
resolve(struct race *r, const struct dial_address *url)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    int rc = getaddrinfo(url->host, url->port, &hints, &list);
    if (rc != 0 && r->count < CONNECT_ATTEMPTS_MAX) {
        struct attempt *a = add_attempt(r, url);
        a->status = ST_CLOSED;
        bytes_put_text(&a->reason, gai_strerror(rc));
        return;
    }
    for (const struct addrinfo *i = list; i != NULL && r->count < CONNECT_ATTEMPTS_MAX;
         i = i->ai_next) {
        struct attempt *a = add_attempt(r, url);
        memcpy(&a->address, i->ai_addr, i->ai_addrlen);
        a->address_size = i->ai_addrlen;
        a->due_ms = 0;
    }
    if (list != NULL)
        freeaddrinfo(list);
}

/* Records a failure. Schedules a retry if the failure may be caused by an election in
 * progress. */
static void
end_attempt(struct race *r, struct attempt *a, enum status status, uint64_t now)
{
    bool is_transient =
        status == ST_NOTLEADER || (status == ST_CLOSED && a->stage != HANDSHAKE_DIAL);
    handshake_free(a->handshake);
    a->handshake = NULL;
    a->status = status;
    a->due_ms = is_transient && !r->options->is_one_try ? now + a->pause_ms : NEVER;
    a->pause_ms = 2 * a->pause_ms < AGAIN_MAX_MS ? 2 * a->pause_ms : AGAIN_MAX_MS;
    r->next_ms = now; /* Start the next attempt immediately. */
    if (is_transient && r->options->is_one_try)
        r->count = r->next;
}

/* Ends an attempt that has timed out. */
static void
end_silent(struct race *r, struct attempt *a, uint64_t now)
{
    unsigned long long secs = (now - a->begun_ms + 500) / 1000;
    bool is_unresponsive = a->stage == HANDSHAKE_TLS && !handshake_has_received(a->handshake);
    bytes_clear(&a->reason);
    if (is_unresponsive)
        bytes_printf(&a->reason,
                     "the node accepted the connection but sent nothing for %llu s: "
                     "the cluster has no leader, or the node is unresponsive",
                     secs);
    else
        bytes_printf(&a->reason, "timed out after %llu s", secs);
    end_attempt(r, a, is_unresponsive ? ST_NOTLEADER : ST_TIMEOUT, now);
}

static void
step_attempt(struct race *r, struct attempt *a, uint64_t now)
{
    struct bytes reason = {0};
    enum status st = handshake_step(a->handshake, &reason);
    a->stage = handshake_stage(a->handshake);
    if (st == ST_OK) {
        r->winner = a;
    } else if (st != ST_AGAIN) {
        bytes_fini(&a->reason);
        a->reason = reason;
        end_attempt(r, a, st, now);
        return;
    }
    bytes_fini(&reason);
}

static void
begin_attempt(struct race *r, struct attempt *a, uint64_t now)
{
    const char *host = r->options->host != NULL ? r->options->host : a->url.host;
    const struct handshake_target target = {
        .address = (const struct sockaddr *)&a->address,
        .address_size = a->address_size,
        .host = host,
        .queue = r->options->queue != NULL ? r->options->queue : a->url.queue,
        .ca = r->options->ca,
        .tls = r->tls,
        .session = r->options->session,
        .has_flags = r->options->has_flags,
    };
    a->handshake = handshake_new(&target);
    a->stage = HANDSHAKE_DIAL;
    a->begun_ms = now;
    a->due_ms = NEVER;
    if (handshake_fd(a->handshake) < 0)
        /* Connecting failed immediately. This call records the error. */
        step_attempt(r, a, now);
}

/* Starts the next new attempt if it is due. Returns the start time of the following
 * attempt, or NEVER. */
static uint64_t
begin_next(struct race *r, uint64_t now)
{
    /* Bounded by the number of attempts. */
    while (r->next < r->count && now >= r->next_ms) {
        struct attempt *a = &r->attempts[r->next++];
        if (a->due_ms == NEVER) /* The host name could not be resolved. */
            continue;
        r->next_ms = now + CONNECT_NEXT_MS;
        begin_attempt(r, a, now);
    }
    return r->next < r->count ? r->next_ms : NEVER;
}

/* Starts the attempts that are due and ends the unresponsive ones. Returns the time of
 * the next check, or NEVER if all attempts have finished. */
static uint64_t
check_attempts(struct race *r, uint64_t now)
{
    uint64_t wake_ms = begin_next(r, now);
    for (size_t i = 0; i < r->next; i++) {
        struct attempt *a = &r->attempts[i];
        bool is_unresponsive = a->handshake != NULL && a->stage == HANDSHAKE_TLS &&
                               !handshake_has_received(a->handshake);
        if (is_unresponsive && now >= a->begun_ms + SILENT_MS)
            end_silent(r, a, now);
        if (a->handshake == NULL && now >= a->due_ms)
            begin_attempt(r, a, now);
        uint64_t next_ms = a->handshake != NULL ? now + SILENT_MS : a->due_ms;
        if (is_unresponsive && a->handshake != NULL)
            next_ms = a->begun_ms + SILENT_MS;
        wake_ms = next_ms < wake_ms ? next_ms : wake_ms;
    }
    return wake_ms;
}

/* Polls the sockets and advances the attempts that are ready. */
static void
wait_for_some(struct race *r, uint64_t now, uint64_t wake_ms)
{
    struct pollfd fds[CONNECT_ATTEMPTS_MAX];
    struct attempt *of[CONNECT_ATTEMPTS_MAX];
    nfds_t count = 0;
    for (size_t i = 0; i < r->count; i++) {
        const struct handshake *o = r->attempts[i].handshake;
        if (o == NULL)
            continue;
        fds[count] = (struct pollfd){.fd = handshake_fd(o), .events = handshake_events(o)};
        of[count++] = &r->attempts[i];
    }
    uint64_t wait_ms = wake_ms > now ? wake_ms - now : 0;
    if (poll(fds, count, wait_ms < CANCEL_POLL_MS ? (int)wait_ms : CANCEL_POLL_MS) <= 0)
        return;
    for (nfds_t i = 0; i < count && r->winner == NULL; i++)
        if (fds[i].revents != 0)
            step_attempt(r, of[i], now_monotonic_ms());
}

static bool
is_same_reason(const struct attempt *a, const struct attempt *b)
{
    return slice_equal(slice_of(a->reason.data, a->reason.size),
                       slice_of(b->reason.data, b->reason.size));
}

static bool
is_same_url(const struct attempt *a, const struct attempt *b)
{
    return strcmp(a->url.host, b->url.host) == 0 && strcmp(a->url.port, b->url.port) == 0;
}

/* Appends "host:port". Adds the IP address if other addresses of that host failed for a
 * different reason. */
static void
put_name(const struct race *r, const struct attempt *a, struct bytes *out)
{
    char numeric[64] = "";
    bool is_one_of_many = false;
    for (size_t i = 0; i < r->count; i++)
        is_one_of_many |= is_same_url(a, &r->attempts[i]) && !is_same_reason(a, &r->attempts[i]);
    bytes_printf(out, strchr(a->url.host, ':') != NULL ? "[%s]:%s" : "%s:%s", a->url.host,
                 a->url.port);
    if (is_one_of_many && getnameinfo((const struct sockaddr *)&a->address, a->address_size,
                                      numeric, sizeof numeric, NULL, 0, NI_NUMERICHOST) == 0)
        bytes_printf(out, " (%s)", numeric);
}

/* Appends each distinct cause once, preceded by the hosts that it applies to. */
static void
explain(const struct race *r, struct bytes *out)
{
    bool is_reported[CONNECT_ATTEMPTS_MAX] = {false};
    for (size_t i = 0; i < r->count; i++) {
        const struct attempt *a = &r->attempts[i];
        const struct attempt *last = NULL;
        for (size_t j = i; j < r->count && !is_reported[i]; j++) {
            const struct attempt *b = &r->attempts[j];
            if (!is_same_reason(a, b))
                continue;
            if (last == NULL || !is_same_url(last, b)) {
                bytes_put_text(out, last != NULL ? ", " : out->size > 0 ? "; " : "");
                put_name(r, b, out);
            }
            last = b;
            is_reported[j] = j > i;
        }
        if (last != NULL)
            bytes_printf(out, ": %.*s", (int)a->reason.size, (const char *)a->reason.data);
    }
}

static bool
is_cancelled(const struct connect_options *options)
{
    return options->is_cancelled_cb != NULL && options->is_cancelled_cb(options->context);
}

/* The timeout starts here, so that a slow CA file or DNS server cannot use it up. */
static enum status
run_race(struct race *r)
{
    enum handshake_stage furthest = HANDSHAKE_DIAL;
    enum status status = ST_CLOSED;
    uint64_t now = now_monotonic_ms();
    uint64_t deadline_ms = now + r->options->timeout_ms;
    uint64_t wake_ms = check_attempts(r, now);
    while (r->winner == NULL && wake_ms != NEVER && now < deadline_ms &&
           !is_cancelled(r->options)) {
        wait_for_some(r, now, wake_ms < deadline_ms ? wake_ms : deadline_ms);
        now = now_monotonic_ms();
        /* A retry at the deadline would overwrite the cause of the previous failure. */
        if (r->winner == NULL && now < deadline_ms)
            wake_ms = check_attempts(r, now);
    }
    if (r->winner != NULL)
        return ST_OK;
    r->count = r->next; /* Ignore the attempts that never started. */
    for (size_t i = 0; i < r->count; i++) {
        struct attempt *a = &r->attempts[i];
        if (a->handshake != NULL)
            end_silent(r, a, now < deadline_ms ? now : deadline_ms);
        if (i == 0 || a->stage > furthest) {
            furthest = a->stage;
            status = a->status;
        }
    }
    return status;
}

/* Rotates the attempts so that the address with index next_address is first. */
static void
rotate(struct race *r, size_t next_address)
{
    for (size_t i = 0; r->count > 0 && i < next_address % r->count; i++) {
        struct attempt first = r->attempts[0];
        memmove(r->attempts, r->attempts + 1, (r->count - 1) * sizeof first);
        r->attempts[r->count - 1] = first;
    }
}

static enum status
find_winner(struct race *r, struct bytes *reason)
{
    const struct connect_options *options = r->options;
    const char *at = options->urls;
    struct dial_address address;
    struct slice url;
    r->tls = client_tls_new(options->ca, options->pins);
    if (r->tls == NULL) {
        bytes_printf(
            reason,
            "%s: cannot load a PEM certificate: convert DER or PKCS#12, and save the file as UTF-8",
            options->ca != NULL ? options->ca : "the system trust store");
        return ST_CORRUPT;
    }
    while (dial_next_url(&at, &url)) /* Bounded by the length of urls. */
        if (dial_parse(url, &address) == NULL)
            resolve(r, &address);
    if (options->next_address != NULL)
        rotate(r, *options->next_address);
    enum status st = run_race(r);
    if (st != ST_OK)
        explain(r, reason);
    if (options->next_address != NULL && r->count > 0)
        *options->next_address = st == ST_OK ? r->winner->number : r->attempts[r->count - 1].number;
    return st;
}

static void
race_fini(struct race *r)
{
    /* Visit every slot, because r->count may have been reduced to the attempts that
     * started. */
    for (size_t i = 0; i < CONNECT_ATTEMPTS_MAX; i++) {
        handshake_free(r->attempts[i].handshake);
        bytes_fini(&r->attempts[i].reason);
    }
    SSL_CTX_free(r->tls);
}

enum status
connect_any(const struct connect_options *options,
            struct bytes *reason,
            struct wsclient **ret_client)
{
    struct race r = {.options = options};
    enum status st = find_winner(&r, reason);
    if (st == ST_OK)
        *ret_client = handshake_take(r.winner->handshake);
    race_fini(&r);
    return st;
}
