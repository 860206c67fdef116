/* Implements the metrics listener, the HTTP server for a node's metrics, health checks
 * and status.
 *
 * The listener runs the server of src/protocol/http on its own thread, so that its clients
 * cannot slow the core thread or the network threads. The caller supplies the pages as
 * a table of render functions. If a page needs data from the core thread, the listener
 * requests a snapshot and waits up to LIMIT_METRICS_CORE_MS. Waiting requests share one
 * snapshot, and each page is rendered once per snapshot.
 *
 * Only GET and HEAD are allowed, and other methods get status 405. Paths are compared
 * without decoding, and unknown paths get status 404. A connection carries one request
 * of bounded size and lasts at most LIMIT_METRICS_LIFE_MS. When there are
 * LIMIT_METRICS_CONNECTIONS, a new connection replaces the oldest one. */
#ifndef HF_METRICS_HTTP_H
#define HF_METRICS_HTTP_H

#include "base/bytes.h"

struct metrics_http;

/* What a page needs from the core thread. Each kind of snapshot is requested independently, so a
 * health check never waits for a scrape. */
enum metrics_need {
    METRICS_NEED_NOTHING,
    METRICS_NEED_NODE,
    /* A snapshot for the query parameter "prefix". Once the core thread has begun to collect it,
     * the listener waits for almost LIMIT_METRICS_IDLE_SECS. */
    METRICS_NEED_QUEUES,
    METRICS_NEEDS
};

struct metrics_http_page {
    const char *path; /* For example, "/metrics". */
    const char *type; /* The Content-Type. */
    enum metrics_need need;
    /* Appends the response body to out and returns the HTTP status code. snapshot is
     * NULL if the page needs none or the core thread did not supply one. Runs on the
     * metrics thread. */
    int (*render_cb)(void *ctx, const void *snapshot, struct bytes *out);
};

struct metrics_http_options {
    const char *address; /* For example, "127.0.0.1:9463". */
    const struct metrics_http_page *pages;
    size_t page_count;
    const struct http_filter *filter; /* May be NULL. */
    /* Wakes the core thread, which then calls metrics_http_reply(). Returns false if
     * the core thread cannot reply at present. Runs on the metrics thread. */
    bool (*request_cb)(void *ctx);
    /* Runs on the metrics or core thread. */
    void (*free_cb)(void *snapshot);
    void *ctx;
};

/* Opens the listening socket and starts the metrics thread.
 *
 * On failure, logs the error and releases all resources. Returns ST_EXISTS if the port
 * is in use, ST_INVALID for an invalid address, and ST_IO or ST_NOMEM for other
 * failures. */
enum status metrics_http_open(const struct metrics_http_options *options,
                              struct metrics_http **ret_metrics_http) MUST_USE;
/* Stops and joins the thread, closes all connections, and frees
 * the listener. Accepts NULL. */
void metrics_http_close(struct metrics_http *o);

/* Returns the port that the listener is bound to. */
uint16_t metrics_http_port(const struct metrics_http *o);

/* Returns true if a snapshot was requested, and clears the request. The caller must
 * then call metrics_http_reply(). The core thread calls this function once per event
 * loop iteration. */
bool metrics_http_wants_snapshot(struct metrics_http *o, enum metrics_need need);

/* Returns the prefix of the accepted request for METRICS_NEED_QUEUES, which may be empty. It is
 * valid until metrics_http_reply(). Core thread only. */
struct slice metrics_http_prefix(const struct metrics_http *o);

/* Passes the requested snapshot to the metrics thread. Takes ownership of snapshot.
 * Core thread only. */
void metrics_http_reply(struct metrics_http *o, enum metrics_need need, void *snapshot);

#endif
