/* Keeps one libcurl handle, and thus one connection, for each simultaneous request. The most recently
 * used handle is reused first, so a quiet queue needs only one connection.
 *
 * If a reused connection closes without a response, libcurl sends the request again on a new one,
 * because a server may close an idle connection at any time. The request counts as sent even if that
 * second connection is refused. Otherwise a job that crashes the endpoint would never use an attempt. */
#include "ctl/transport/endpoint.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "ctl/transport/outgoing_curl.h"

#include <openssl/x509_vfy.h>
#include <pthread.h>
#include <string.h>

/* The connection is closed after this many bytes of a response's headers and body. */
#define RESPONSE_MAX_BYTES (256u << 10)
#define SHOWN_BYTES        200 /* The part of a response's body that a reason shows. */

struct handle {
    CURL *curl;
    /* The other members describe the current request. */
    const struct endpoint_request *request;
    bool is_sent;
    size_t received_bytes;
    size_t start_size;
    uint8_t start[SHOWN_BYTES + OUTGOING_SECRET_BYTES]; /* The start of the response's body. */
};

struct endpoint {
    struct outgoing to;
    struct slice secrets;
    uint32_t timeout_secs;
    pthread_mutex_t lock; /* Protects `idle`. */
    size_t idle_count;
    struct handle *idle[];
};

/* --- Handles --- */

static size_t
header_cb(char *data, size_t size, size_t count, void *context)
{
    struct handle *h = context;
    (void)data;
    h->received_bytes += size * count;
    return h->received_bytes <= RESPONSE_MAX_BYTES ? size * count : 0;
}

static size_t
body_cb(char *data, size_t size, size_t count, void *context)
{
    struct handle *h = context;
    size_t stored = min_u64(size * count, sizeof h->start - h->start_size);
    memcpy(h->start + h->start_size, data, stored);
    h->start_size += stored;
    return header_cb(data, size, count, context);
}

static int
connected_cb(void *context, char *, char *, int, int)
{
    struct handle *h = context;
    h->is_sent = true;
    return CURL_PREREQFUNC_OK;
}

static int
progress_cb(void *context, curl_off_t, curl_off_t, curl_off_t, curl_off_t)
{
    const struct handle *h = context;
    return h->request != NULL && h->request->is_cancelled_cb(h->request->context);
}

static struct handle *
handle_new(const struct endpoint *e)
{
    struct handle *h = mem_calloc(1, sizeof *h);
    h->curl = outgoing_new_transfer(&e->to);
    SET(h, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(h, CURLOPT_USERAGENT, "holdfastctl");
    SET(h, CURLOPT_TIMEOUT, (long)e->timeout_secs);
    SET(h, CURLOPT_TCP_KEEPALIVE, 1L); /* A NAT gateway must not forget a slow request. */
    SET(h, CURLOPT_HEADERFUNCTION, header_cb);
    SET(h, CURLOPT_HEADERDATA, (void *)h);
    SET(h, CURLOPT_WRITEFUNCTION, body_cb);
    SET(h, CURLOPT_WRITEDATA, (void *)h);
    SET(h, CURLOPT_PREREQFUNCTION, connected_cb);
    SET(h, CURLOPT_PREREQDATA, (void *)h);
    SET(h, CURLOPT_XFERINFOFUNCTION, progress_cb);
    SET(h, CURLOPT_XFERINFODATA, (void *)h);
    SET(h, CURLOPT_NOPROGRESS, 0L);
    return h;
}

static struct handle *
handle_get(struct endpoint *e)
{
    (void)pthread_mutex_lock(&e->lock);
    struct handle *h = e->idle_count > 0 ? e->idle[--e->idle_count] : NULL;
    (void)pthread_mutex_unlock(&e->lock);
    return h != NULL ? h : handle_new(e);
}

static void
handle_put(struct endpoint *e, struct handle *h)
{
    *h = (struct handle){.curl = h->curl};
    (void)pthread_mutex_lock(&e->lock);
    e->idle[e->idle_count++] = h;
    (void)pthread_mutex_unlock(&e->lock);
}

struct endpoint *
endpoint_new(const struct outgoing *to,
             struct slice secrets,
             uint32_t concurrency,
             uint32_t timeout_secs)
{
    struct endpoint *e = mem_calloc(1, sizeof *e + concurrency * sizeof(struct handle *));
    e->to = *to;
    e->secrets = secrets;
    e->timeout_secs = timeout_secs;
    (void)pthread_mutex_init(&e->lock, NULL);
    /* The first handle initializes libcurl, which older versions cannot do on several threads. */
    handle_put(e, handle_new(e));
    return e;
}

void
endpoint_free(struct endpoint *e)
{
    for (size_t i = 0; i < e->idle_count; i++) {
        curl_easy_cleanup(e->idle[i]->curl);
        mem_free(e->idle[i]);
    }
    (void)pthread_mutex_destroy(&e->lock);
    mem_free(e);
}

bool
endpoint_is_ca_file(const char *path)
{
    X509_STORE *store = X509_STORE_new();
    bool is_valid = store != NULL && X509_STORE_load_file(store, path) == 1;
    X509_STORE_free(store);
    return is_valid;
}

/* --- Reasons --- */

/* Appends a colon and the start of the response's body as one line, unless that is empty. */
static void
put_start(const struct endpoint *e, const struct handle *h, struct bytes *reason)
{
    const struct slice start = slice_of(h->start, h->start_size);
    uint8_t shown[sizeof h->start];
    size_t size = 0;
    memcpy(shown, h->start, sizeof shown);
    outgoing_mask_path(shown, start, e->to.url);
    outgoing_mask(shown, start, slice_from_text(e->to.url), OUTGOING_SECRET_BYTES);
    outgoing_mask(shown, start, e->secrets, OUTGOING_SECRET_BYTES);
    for (size_t i = 0; i < min_u64(start.size, SHOWN_BYTES); i++) {
        bool is_space = memchr(" \t\r\n", shown[i], 4) != NULL;
        if (!is_space || (size > 0 && shown[size - 1] != ' '))
            shown[size++] = is_space ? ' ' : shown[i];
    }
    size -= size > 0 && shown[size - 1] == ' ';
    bytes_put_text(reason, size > 0 ? ": " : "");
    printable_put_inline(reason, slice_of(shown, size));
}

/* libcurl's own details can quote the URL, so they are not used. */
static void
put_failure(const struct endpoint *e, const struct handle *h, CURLcode result, struct bytes *reason)
{
    long os_error = 0;
    (void)curl_easy_getinfo(h->curl, CURLINFO_OS_ERRNO, &os_error);
    bytes_put_text(reason, h->is_sent ? "HTTP request failed: " : "HTTP request not sent: ");
    if (h->is_sent && result == CURLE_OPERATION_TIMEDOUT)
        bytes_printf(reason, "no response within %u s (--request-timeout)", e->timeout_secs);
    else if (h->is_sent && (result == CURLE_GOT_NOTHING || result == CURLE_COULDNT_CONNECT))
        bytes_put_text(reason, "the endpoint closed the connection without a response");
    else if (result == CURLE_OPERATION_TIMEDOUT)
        bytes_put_text(reason, "the connection attempt timed out");
    else if (result == CURLE_PEER_FAILED_VERIFICATION)
        bytes_put_text(reason, "the certificate is not valid: check its names and dates, or give "
                               "its CA with --endpoint-ca");
    else if (result == CURLE_COULDNT_CONNECT && os_error != 0)
        bytes_put_text(reason, strerror((int)os_error));
    else
        bytes_put_text(reason, curl_easy_strerror(result));
}

/* A status is final even if the rest of its response is too long or does not arrive. */
static void
read_response(const struct endpoint *e,
              const struct handle *h,
              CURLcode result,
              struct endpoint_response *r)
{
    struct bytes reason = {0};
    curl_off_t retry_after_secs = 0;
    long status = 0;
    (void)curl_easy_getinfo(h->curl, CURLINFO_RESPONSE_CODE, &status);
    *r = (struct endpoint_response){.status = status >= 200 ? (unsigned)status : 0,
                                    .is_sent = h->is_sent};
    if (r->status / 100 == 2)
        return;
    if (r->status == 0) {
        put_failure(e, h, result, &reason);
    } else {
        (void)curl_easy_getinfo(h->curl, CURLINFO_RETRY_AFTER, &retry_after_secs);
        bytes_printf(&reason, "HTTP %u", r->status);
        put_start(e, h, &reason);
    }
    r->retry_after_secs = retry_after_secs > 0 ? (uint64_t)retry_after_secs : 0;
    const struct slice text = utf8_prefix(slice_of(reason.data, reason.size), LIMIT_REASON_BYTES);
    memcpy(r->reason, text.data, text.size);
    bytes_fini(&reason);
}

void
endpoint_post(struct endpoint *e,
              const struct endpoint_request *request,
              struct endpoint_response *ret_response)
{
    struct handle *h = handle_get(e);
    struct curl_slist *headers = curl_slist_append(NULL, "Expect:");
    for (struct slice rest = request->headers; rest.size > 0;) {
        const char *line = (const char *)rest.data;
        headers = curl_slist_append(headers, line);
        assert(headers != NULL);
        rest = slice_after(rest, strlen(line) + 1);
    }
    h->request = request;
    SET(h, CURLOPT_HTTPHEADER, headers);
    SET(h, CURLOPT_CONNECTTIMEOUT_MS, (long)request->connect_timeout_ms);
    SET(h, CURLOPT_POSTFIELDS, request->body.size > 0 ? (const char *)request->body.data : "");
    SET(h, CURLOPT_POSTFIELDSIZE, (long)request->body.size);
    read_response(e, h, curl_easy_perform(h->curl), ret_response);
    curl_slist_free_all(headers);
    handle_put(e, h);
}
