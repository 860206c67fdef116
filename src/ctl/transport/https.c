/* Posts one request with libcurl.
 *
 * Each address gets its own transfer, and the transfers start at intervals as in client/connect.h.
 * If there are several addresses, they race twice:
 *
 *   1. Probes ask for /readyz, and the first node that is ready wins.
 *   2. That node gets the request. Some commands need no leader, so if no node is ready, the
 *      request goes to the first one that has answered and completes another TLS handshake.
 *
 * Another transfer may send the request only if the node has replied that it did not run it, so a
 * command runs at most once. Redirects are not followed, so the access key goes only to the given
 * URLs.
 *
 * libcurl runs only while the caller waits for data, which bounds the buffer of a streamed reply. */
#include "ctl/transport/https.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "client/connect.h"
#include "client/dial.h"
#include "client/tls.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"

#include <arpa/inet.h>
#include <assert.h>
#include <curl/curl.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REFUSAL_MAX 65536
#define RETRY_MS    500  /* The delay after a connection was lost during its handshake. */
#define READY_MS    1000 /* The time for which a ready node is not probed again. */
/* After one node has answered a probe, the others have this long, or a third of a longer timeout. */
#define PATIENCE_MS 3000
#define NEVER       UINT64_MAX

/* The transfer for one address. */
struct attempt {
    struct https *https;
    struct dial_address url;
    char address[256]; /* An IP address, or the URL's host if libcurl or a proxy resolves it. */
    CURL *curl;        /* NULL until the attempt starts. */
    struct curl_slist *connect_to;
    bool is_running;
    uint64_t begun_ms; /* The time at which the attempt first started in this race. */
    uint64_t retry_ms; /* The time at which the attempt starts again, or NEVER. */
    CURLcode result;   /* The result of the last run that has ended. */
    char error[CURL_ERROR_SIZE];
    struct client_tls_error certificate;
    bool has_connected;
    bool is_excluded;              /* True if the address takes no part in further races. */
    char state[HTTPS_STATE_BYTES]; /* Why the node cannot serve, as it has reported. */
};

struct https {
    struct https_target *target;
    CURLM *multi;
    struct curl_slist *headers;
    struct bytes request;
    struct attempt attempts[CONNECT_ATTEMPTS_MAX];
    size_t count;
    bool is_probing;
    uint64_t patience_ms;
    bool has_answer;        /* True once a node has replied that it cannot serve. */
    uint64_t next_ms;       /* The time at which the next new attempt starts. */
    struct attempt *winner; /* The attempt that has won the current race, or NULL. */
    long status;            /* The HTTP status, or 0 before the response. */
    struct bytes in;        /* The part of the body that the caller has not yet read. */
};

static void
stop_attempt(struct attempt *a)
{
    if (a->is_running)
        (void)curl_multi_remove_handle(a->https->multi, a->curl);
    a->is_running = false;
}

void
https_free(struct https *h)
{
    if (h == NULL)
        return;
    for (size_t i = 0; i < h->count; i++) {
        stop_attempt(&h->attempts[i]);
        curl_easy_cleanup(h->attempts[i].curl);
        curl_slist_free_all(h->attempts[i].connect_to);
    }
    (void)curl_multi_cleanup(h->multi);
    curl_slist_free_all(h->headers);
    bytes_fini(&h->request);
    bytes_fini(&h->in);
    mem_free(h);
}

void
https_reuse_begin(struct https_target *target)
{
    if (target == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return; /* https_post() reports a failure of libcurl. */
    target->connections = curl_share_init();
    CURLSHcode rc = curl_share_setopt(target->connections, CURLSHOPT_SHARE, CURL_LOCK_DATA_CONNECT);
    assert(rc == CURLSHE_OK);
}

void
https_reuse_end(struct https_target *target)
{
    if (target == NULL || target->connections == NULL)
        return;
    (void)curl_share_cleanup(target->connections);
    target->connections = NULL;
}

/* --- Addresses --- */

static void
format_address(const char *host, const char *port, char out[HTTPS_NAME_BYTES])
{
    (void)snprintf(out, HTTPS_NAME_BYTES,
                   strchr(host, ':') != NULL ? "[%.255s]:%.7s" : "%.255s:%.7s", host, port);
}

bool
https_is_loopback(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    if (inet_pton(AF_INET, host, &v4) == 1)
        return ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET;
    if (inet_pton(AF_INET6, host, &v6) == 1)
        return IN6_IS_ADDR_LOOPBACK(&v6);
    const char *dot = strrchr(host, '.');
    return strcasecmp(dot != NULL ? dot + 1 : host, "localhost") == 0;
}

static const char *
expected_name(const struct https *h, const struct dial_address *url)
{
    return h->target->host != NULL ? h->target->host : url->host;
}

/* Returns true if no_proxy lists the name or one of its domains. add_url() must know that before
 * libcurl connects. Address ranges are left to libcurl. */
static bool
bypasses_proxy(const char *name)
{
    const char *list = getenv("no_proxy");
    if (list == NULL || list[0] == '\0')
        list = getenv("NO_PROXY");
    if (list == NULL)
        return false;
    size_t size;
    for (const char *at = list; *at != '\0'; at += size) {
        at += strspn(at, ", \t.");
        size = strcspn(at, ", \t");
        if (size == 0 || size > strlen(name))
            continue;
        const char *tail = name + strlen(name) - size;
        if ((tail == name || tail[-1] == '.') && strncasecmp(tail, at, size) == 0)
            return true;
    }
    return strcmp(list, "*") == 0;
}

/* Returns the name of the environment variable that sets a proxy for the URL, or NULL. A loopback
 * address never has a proxy, because it would mean the proxy's own machine. */
static const char *
proxy_variable(const struct https *h, const struct dial_address *url)
{
    static const char *const names[] = {"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"};
    if (https_is_loopback(url->host) || bypasses_proxy(expected_name(h, url)))
        return NULL;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && value[0] != '\0')
            return names[i];
    }
    return NULL;
}

static void
add_attempt(struct https *h, const struct dial_address *url, const char *address)
{
    if (h->count == CONNECT_ATTEMPTS_MAX)
        return;
    struct attempt *a = &h->attempts[h->count++];
    *a = (struct attempt){.https = h, .url = *url, .retry_ms = NEVER};
    (void)snprintf(a->address, sizeof a->address, "%s", address);
}

/* Adds an attempt for each address of the URL's host. libcurl alone would not move on from an
 * address that accepts the connection and never responds. */
static void
add_url(struct https *h, const struct dial_address *url)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    if (proxy_variable(h, url) != NULL || getaddrinfo(url->host, NULL, &hints, &list) != 0) {
        add_attempt(h, url, url->host);
        return;
    }
    for (const struct addrinfo *i = list; i != NULL; i = i->ai_next) {
        char text[64];
        int rc = getnameinfo(i->ai_addr, i->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST);
        add_attempt(h, url, rc == 0 ? text : url->host);
    }
    freeaddrinfo(list);
}

/* --- Transfers --- */

/* Verifies the certificate chain as usual, and records the details for an error message. */
static int
verify_cb(X509_STORE_CTX *store, void *certificate)
{
    bool is_valid = X509_verify_cert(store) == 1;
    client_tls_record(store, certificate);
    return is_valid;
}

static CURLcode
tls_context_cb(CURL *curl, void *tls, void *certificate)
{
    (void)curl;
    SSL_CTX_set_cert_verify_callback(tls, verify_cb, certificate);
    /* A reused connection outlives `certificate`, so it must not verify another one. */
    SSL_CTX_set_options(tls, SSL_OP_NO_RENEGOTIATION);
    return CURLE_OK;
}

/* Runs after the server has been verified and before the request is sent. It also keeps libcurl from
 * repeating a request whose reused connection has closed. */
static int
connected_cb(void *context, char *remote_ip, char *local_ip, int remote_port, int local_port)
{
    struct attempt *a = context;
    (void)remote_ip, (void)local_ip, (void)remote_port, (void)local_port;
    a->has_connected = true;
    if (a->https->is_probing)
        return CURL_PREREQFUNC_OK;
    if (a->https->winner != NULL)
        return CURL_PREREQFUNC_ABORT;
    a->https->winner = a;
    return CURL_PREREQFUNC_OK;
}

static size_t
body_cb(char *data, size_t size, size_t count, void *in)
{
    bytes_put(in, data, size * count);
    return size * count;
}

/* Sets an option. That fails only if memory runs out, which is fatal as in mem_alloc(). */
#define SET(a, option, value)                                                                      \
    do {                                                                                           \
        CURLcode set_result = curl_easy_setopt((a)->curl, option, value);                          \
        assert(set_result == CURLE_OK);                                                            \
    } while (0)

/* Trusts the same CAs as client_tls_new(). A CA file replaces the system's CAs. */
static void
configure_tls(struct attempt *a, const char *ca)
{
    if (ca != NULL || getenv("SSL_CERT_FILE") != NULL)
        SET(a, CURLOPT_CAINFO, ca != NULL ? ca : getenv("SSL_CERT_FILE"));
    if (ca != NULL || getenv("SSL_CERT_DIR") != NULL)
        SET(a, CURLOPT_CAPATH, ca != NULL ? NULL : getenv("SSL_CERT_DIR"));
    SET(a, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(a, CURLOPT_SSL_OPTIONS, (long)CURLSSLOPT_NO_PARTIALCHAIN);
    SET(a, CURLOPT_SSL_ENABLE_ALPN, 0L);
    SET(a, CURLOPT_SSL_CTX_FUNCTION, tls_context_cb);
    SET(a, CURLOPT_SSL_CTX_DATA, (void *)&a->certificate);
}

static void
create_transfer(struct attempt *a)
{
    struct https *h = a->https;
    char address[HTTPS_NAME_BYTES];
    char text[HTTPS_NAME_BYTES + 32];
    format_address(a->address, a->url.port, address);
    (void)snprintf(text, sizeof text, "::%s", address);
    a->connect_to = curl_slist_append(NULL, text);
    a->curl = curl_easy_init();
    assert(a->connect_to != NULL && a->curl != NULL);
    SET(a, CURLOPT_CONNECT_TO, a->connect_to);
    if (proxy_variable(a->https, &a->url) == NULL)
        SET(a, CURLOPT_PROXY, "");
    configure_tls(a, h->target->ca);
    SET(a, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(a, CURLOPT_SHARE, h->target->connections);
    SET(a, CURLOPT_FORBID_REUSE, (long)(h->target->connections == NULL));
    SET(a, CURLOPT_PREREQFUNCTION, connected_cb);
    SET(a, CURLOPT_PREREQDATA, (void *)a);
    SET(a, CURLOPT_WRITEFUNCTION, body_cb);
    SET(a, CURLOPT_WRITEDATA, (void *)&h->in);
    SET(a, CURLOPT_ERRORBUFFER, a->error);
    SET(a, CURLOPT_NOSIGNAL, 1L);
}

static void
set_request(struct attempt *a)
{
    const struct https *h = a->https;
    char address[HTTPS_NAME_BYTES];
    char url[HTTPS_NAME_BYTES + 32];
    format_address(expected_name(h, &a->url), a->url.port, address);
    (void)snprintf(url, sizeof url, "https://%s/%s", address,
                   h->is_probing ? "readyz" : "v1/control");
    SET(a, CURLOPT_URL, url);
    SET(a, CURLOPT_NOBODY, (long)h->is_probing);
    if (h->is_probing)
        return;
    SET(a, CURLOPT_HTTPHEADER, h->headers);
    SET(a, CURLOPT_USERNAME, h->target->key.id);
    SET(a, CURLOPT_PASSWORD, h->target->key.secret);
    SET(a, CURLOPT_POSTFIELDS, h->request.data);
    SET(a, CURLOPT_POSTFIELDSIZE, (long)h->request.size);
}

static void
start_attempt(struct attempt *a)
{
    if (a->curl == NULL)
        create_transfer(a);
    set_request(a);
    a->state[0] = '\0';
    a->has_connected = false;
    a->retry_ms = NEVER;
    a->is_running = curl_multi_add_handle(a->https->multi, a->curl) == CURLM_OK;
    assert(a->is_running);
}

/* Returns true if the connection ended during the TLS handshake, as it does if the node is
 * restarting or full. Only the error text distinguishes that from a violation of TLS. */
static bool
is_lost(const struct attempt *a)
{
    return a->result == CURLE_SSL_CONNECT_ERROR &&
           (strstr(a->error, "SSL routines") == NULL || strstr(a->error, "unexpected eof") != NULL);
}

/* A proxy in front of the admin port may not pass /readyz on, so only 503 counts against a node. */
static void
end_probe(struct https *h, struct attempt *a)
{
    long status = 0;
    (void)curl_easy_getinfo(a->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status == 503) {
        (void)snprintf(a->state, sizeof a->state, "the node is not ready");
        h->has_answer = true;
    } else if (status != 0 && h->winner == NULL) {
        h->winner = a;
    }
}

/* Waits for network activity or until wake_ms, and advances the transfers. */
static void
advance(struct https *h, uint64_t wake_ms)
{
    uint64_t now = now_monotonic_ms();
    uint64_t wait_ms = wake_ms > now ? wake_ms - now : 0;
    const CURLMsg *ended;
    int left;
    (void)curl_multi_poll(h->multi, NULL, 0, wait_ms < 1000 ? (int)wait_ms : 1000, NULL);
    (void)curl_multi_perform(h->multi, &left);
    while ((ended = curl_multi_info_read(h->multi, &left)) != NULL) {
        struct attempt *a = h->attempts;
        while (a->curl != ended->easy_handle)
            a++;
        a->result = ended->data.result;
        a->retry_ms = is_lost(a) ? now_monotonic_ms() + RETRY_MS : NEVER;
        stop_attempt(a);
        h->next_ms = 0;
        if (h->is_probing)
            end_probe(h, a);
    }
    if (h->winner != NULL && !h->is_probing)
        (void)curl_easy_getinfo(h->winner->curl, CURLINFO_RESPONSE_CODE, &h->status);
}

/* --- The response --- */

enum status
https_read(struct https *h, uint64_t timeout_ms, struct bytes *out)
{
    uint64_t deadline_ms = now_monotonic_ms() + timeout_ms;
    while (h->in.size == 0 && h->winner->is_running && now_monotonic_ms() < deadline_ms)
        advance(h, deadline_ms);
    if (h->in.size == 0)
        return h->winner->is_running ? ST_TIMEOUT : ST_CLOSED;
    bytes_put(out, h->in.data, h->in.size);
    bytes_clear(&h->in);
    return ST_OK;
}

static enum ctl_exit
fail_port(const struct options *o, const char *sign)
{
    return ctl_fail(o, CTL_UNREACHABLE,
                    "%s: the server is not a Holdfast admin port (%s): use https for "
                    "the admin-listen port, and wss for the websocket-listen port",
                    o->state->https->name, sign);
}

/* Reports an HTTP error. A body of the form {"error":"...","exit":N} distinguishes an
 * admin port from other servers. If the node has not run the command because of its own state,
 * prints nothing and excludes its address. */
static enum ctl_exit
fail_refused(const struct options *o, struct https *h)
{
    const struct https_target *target = o->state->https;
    struct bytes body = {0};
    struct json_object parsed;
    char error[sizeof o->state->error] = "";
    uint64_t code = CTL_DONE;
    while (body.size < REFUSAL_MAX && https_read(h, o->timeout_secs * 1000, &body) == ST_OK)
        ;
    json_object_init(&parsed);
    if (reply_parse(slice_of(body.data, body.size), &parsed) &&
        reply_copy_text(&parsed, "error", error, sizeof error))
        code = reply_u64(&parsed, "exit");
    struct attempt *a = h->winner;
    a->is_excluded = code == CTL_NO_LEADER &&
                     reply_copy_text(&parsed, "unavailable", a->state, sizeof a->state) &&
                     a->state[0] != '\0';
    json_object_fini(&parsed);
    bytes_fini(&body);
    if (a->is_excluded)
        return CTL_NO_LEADER;
    if (code == CTL_DONE || code > CTL_TIMEOUT) {
        (void)snprintf(error, sizeof error, "HTTP status %ld", h->status);
        return fail_port(o, error);
    }
    if (h->status == 401)
        return ctl_fail(o, CTL_DENIED,
                        "%s does not accept the access key '%s': the key is unknown or has "
                        "expired, or the secret is wrong (on that node, see 'problems', 'key list' "
                        "and 'key rotate')",
                        target->name, target->key.id);
    return ctl_fail(o, (enum ctl_exit)code, "%s", error);
}

static enum ctl_exit
wait_for_status(const struct options *o, struct https *h)
{
    const struct attempt *a = h->winner;
    uint64_t deadline_ms = now_monotonic_ms() + (o->timeout_secs + 1) * 1000;
    while (h->status < 200 && h->in.size == 0 && a->is_running && now_monotonic_ms() < deadline_ms)
        advance(h, deadline_ms);
    if (h->status >= 200 || h->in.size > 0)
        return h->status == 200 ? CTL_DONE : fail_refused(o, h);
    if (a->is_running)
        return ctl_fail(o, CTL_TIMEOUT, "%s: timed out waiting for the node", h->target->name);
    if (a->result == CURLE_UNSUPPORTED_PROTOCOL || a->result == CURLE_WEIRD_SERVER_REPLY)
        return fail_port(o, "its response is not HTTP/1.1");
    return ctl_fail(o, CTL_UNREACHABLE, "%s: the node closed the connection", h->target->name);
}

/* --- Connecting --- */

static bool
shares_url(const struct attempt *a)
{
    const struct https *h = a->https;
    for (const struct attempt *b = h->attempts; b < h->attempts + h->count; b++)
        if (b != a && strcmp(a->url.host, b->url.host) == 0 &&
            strcmp(a->url.port, b->url.port) == 0)
            return true;
    return false;
}

/* Appends the address and the reason why it cannot serve. */
static void
explain_attempt(struct attempt *a, struct bytes *out)
{
    const struct client_tls_target wanted = {
        .host = expected_name(a->https, &a->url),
        .ca = a->https->target->ca,
        .port = "admin port (admin-listen)",
        .has_flags = true,
    };
    const char *proxy = proxy_variable(a->https, &a->url);
    char name[HTTPS_NAME_BYTES];
    long error = 0;
    (void)curl_easy_getinfo(a->curl, CURLINFO_OS_ERRNO, &error);
    format_address(a->url.host, a->url.port, name);
    bytes_put_text(out, name);
    if (a->https->has_answer && shares_url(a))
        bytes_printf(out, " (%s)", a->address);
    bytes_put_text(out, ": ");
    if (a->state[0] != '\0') {
        bytes_put_text(out, a->state);
    } else if (a->result == CURLE_PEER_FAILED_VERIFICATION) {
        if (a->certificate.error == X509_V_OK) /* libcurl checks the name after the chain. */
            a->certificate.error = X509_V_ERR_HOSTNAME_MISMATCH;
        client_tls_explain(&a->certificate, &wanted, out);
    } else if (a->result == CURLE_OK) {
        bytes_printf(out, "timed out %s",
                     a->has_connected ? "waiting for the node" : "while connecting");
    } else if (is_lost(a)) {
        bytes_put_text(out, "the connection was lost during the handshake");
    } else if (a->result == CURLE_SSL_CONNECT_ERROR) {
        bytes_printf(out, "the server is not a Holdfast %s: TLS error '%s'", wanted.port, a->error);
    } else if (a->result == CURLE_COULDNT_CONNECT && error != 0) {
        bytes_put_text(out, strerror((int)error));
    } else {
        /* The details of an invalid proxy URL would include its password. */
        bool has_details = a->error[0] != '\0' && strchr(a->error, '@') == NULL;
        bytes_put_text(out, has_details ? a->error : curl_easy_strerror(a->result));
    }
    if (proxy != NULL)
        bytes_printf(out, " (%s applies unless no_proxy lists %s)", proxy, wanted.host);
}

/* Writes each distinct failure of the attempts that have started to `out`. */
static void
explain_attempts(struct https *h, char out[HTTPS_STATES_BYTES])
{
    out[0] = '\0';
    for (struct attempt *a = h->attempts; a < h->attempts + h->count; a++) {
        struct bytes one = {0};
        size_t used = strlen(out);
        if (a->curl == NULL)
            continue;
        explain_attempt(a, &one);
        if (memmem(out, used, one.data, one.size) == NULL)
            (void)snprintf(out + used, HTTPS_STATES_BYTES - used, "%s%.*s",
                           used > 0 ? HTTPS_SEPARATOR : "", (int)one.size, (char *)one.data);
        bytes_fini(&one);
    }
}

static enum ctl_exit
fail_connect(const struct options *o, struct https *h)
{
    enum ctl_exit code = CTL_UNREACHABLE;
    char all[HTTPS_STATES_BYTES];
    for (const struct attempt *a = h->attempts; a < h->attempts + h->count; a++) {
        if (a->result == CURLE_SSL_CACERT_BADFILE && h->target->ca != NULL)
            return ctl_fail(o, CTL_FAILED, "%s: cannot load a PEM certificate", h->target->ca);
        if (a->curl != NULL && a->result == CURLE_OK)
            code = CTL_TIMEOUT;
    }
    explain_attempts(h, all);
    if (!h->has_answer)
        return ctl_fail(o, code, "%s", all);
    memcpy(h->target->states, all, sizeof all);
    return ctl_fail(o, CTL_NO_LEADER,
                    HTTPS_NO_NODE ": %s. 'holdfastctl problems' on a node's control socket works "
                                  "without a leader",
                    all);
}

/* Returns the time at which a race stops waiting for an attempt that has started. */
static uint64_t
attempt_deadline(const struct attempt *a, uint64_t deadline_ms)
{
    const struct https *h = a->https;
    return h->is_probing && h->has_answer ? min_u64(deadline_ms, a->begun_ms + h->patience_ms)
                                          : deadline_ms;
}

/* Starts the retries that are due. Returns the time at which one of the started attempts needs
 * attention, or NEVER if all of them have ended or timed out. */
static uint64_t
check_attempts(struct https *h, uint64_t now, uint64_t deadline_ms)
{
    uint64_t wake_ms = NEVER;
    for (struct attempt *a = h->attempts; a < h->attempts + h->count; a++) {
        if (now >= attempt_deadline(a, deadline_ms))
            continue;
        if (now >= a->retry_ms)
            start_attempt(a);
        wake_ms = min_u64(wake_ms, a->is_running ? attempt_deadline(a, deadline_ms) : a->retry_ms);
    }
    return wake_ms;
}

/* Runs the attempts until one has won, all have failed, or --timeout has passed. If `only` is not
 * NULL, no other attempt runs. */
static void
race(const struct options *o, struct https *h, const struct attempt *only)
{
    uint64_t deadline_ms = now_monotonic_ms() + o->timeout_secs * 1000;
    size_t started = 0;
    h->winner = NULL;
    h->next_ms = 0;
    h->status = 0;
    do {
        uint64_t now = now_monotonic_ms();
        while (started < h->count && now >= h->next_ms) {
            struct attempt *a = &h->attempts[(h->target->next_address + started++) % h->count];
            if (a->is_excluded || (only != NULL && a != only))
                continue;
            a->begun_ms = now;
            a->result = CURLE_OK;
            start_attempt(a);
            h->next_ms = now + CONNECT_NEXT_MS;
        }
        uint64_t wake_ms =
            min_u64(check_attempts(h, now, deadline_ms), started < h->count ? h->next_ms : NEVER);
        if (wake_ms == NEVER)
            break;
        advance(h, min_u64(wake_ms, deadline_ms));
    } while (h->winner == NULL && now_monotonic_ms() < deadline_ms);
    for (struct attempt *a = h->attempts; a < h->attempts + h->count; a++) {
        a->retry_ms = NEVER;
        if (a != h->winner)
            stop_attempt(a);
    }
    if (h->winner != NULL)
        h->target->next_address = (size_t)(h->winner - h->attempts);
}

/* Returns the address that is tried first if it needs no probe, or else NULL. */
static struct attempt *
find_known(struct https *h)
{
    const struct https_target *target = h->target;
    char name[HTTPS_NAME_BYTES];
    if (h->count <= 1)
        return h->count == 1 ? h->attempts : NULL;
    struct attempt *a = &h->attempts[target->next_address % h->count];
    format_address(a->address, a->url.port, name);
    return now_monotonic_ms() < target->ready_until_ms && strcmp(name, target->ready) == 0 ? a
                                                                                           : NULL;
}

/* Returns a node that is ready. If there is none, returns NULL and excludes the addresses that
 * would only delay the request. */
static struct attempt *
probe(const struct options *o, struct https *h)
{
    struct https_target *target = h->target;
    h->is_probing = true;
    h->patience_ms = max_u64(PATIENCE_MS, o->timeout_secs * 1000 / 3);
    race(o, h, NULL);
    h->is_probing = false;
    if (h->winner != NULL) {
        format_address(h->winner->address, h->winner->url.port, target->ready);
        target->ready_until_ms = now_monotonic_ms() + READY_MS;
        return h->winner;
    }
    for (struct attempt *a = h->attempts; a < h->attempts + h->count; a++)
        /* If no node has answered, the request can reveal that a port is of another kind. */
        a->is_excluded |=
            h->has_answer ? a->state[0] == '\0' : !a->has_connected || a->result == CURLE_OK;
    if (h->has_answer)
        explain_attempts(h, target->states);
    return NULL;
}

/* Sends the request until a node accepts it or may have run it. */
static enum ctl_exit
send_to_any(const struct options *o, struct https *h)
{
    struct attempt *ready = find_known(h);
    if (ready == NULL)
        ready = probe(o, h);
    for (;;) { /* Each round excludes an address. */
        race(o, h, ready);
        if (h->winner != NULL) {
            format_address(h->winner->url.host, h->winner->url.port, h->target->name);
            enum ctl_exit code = wait_for_status(o, h);
            if (!h->winner->is_excluded)
                return code;
            stop_attempt(h->winner);
            bytes_clear(&h->in);
            h->has_answer = true;
        } else if (ready == NULL) {
            return fail_connect(o, h);
        }
        if (ready != NULL) {
            ready->is_excluded = true;
            ready = probe(o, h);
        }
    }
}

enum ctl_exit
https_post(const struct options *o, struct slice line, struct https **ret_https)
{
    /* The empty Expect header saves a round trip before a large body. */
    const char *const headers[] = {"Content-Type: application/json", "Expect:",
                                   o->state->https->connections != NULL ? "Connection: keep-alive"
                                                                        : "Connection: close"};
    bool is_ready = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
    const char *backend = curl_version_info(CURLVERSION_NOW)->ssl_version;
    if (!is_ready || backend == NULL || !slice_begins_with(slice_from_text(backend), "OpenSSL"))
        return ctl_fail(o, CTL_FAILED, "cannot use libcurl: install its variant for OpenSSL");
    struct https *h = mem_calloc(1, sizeof *h);
    h->target = o->state->https;
    h->request.is_secret = true;
    bytes_put_slice(&h->request, line);
    h->multi = curl_multi_init();
    assert(h->multi != NULL);
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        h->headers = curl_slist_append(h->headers, headers[i]);
        assert(h->headers != NULL);
    }
    struct dial_address address;
    struct slice url;
    for (const char *at = h->target->urls; dial_next_url(&at, &url);)
        if (dial_parse(url, &address) == NULL)
            add_url(h, &address);
    h->target->states[0] = '\0';
    enum ctl_exit code = send_to_any(o, h);
    if (code == CTL_DONE)
        *ret_https = h;
    else
        https_free(h);
    return code;
}
