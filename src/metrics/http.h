/* Ops: the HTTP endpoint for those who watch and run a node: metrics, health, status.
 *
 * Transport only: a thread of its own with libevent's HTTP server, so that nothing a
 * client of it does can slow the core or the network threads. What a page says is the
 * caller's: pages are a table of functions. A page that needs what the core thread
 * knows asks it for a snapshot and waits LIMIT_METRICS_CORE_MS at most; all who wait share
 * one snapshot, and each page is made once of it.
 *
 * GET and HEAD; 405 for other methods, 404 for other paths, which are compared as they
 * came. Each connection has one request, a bounded head and body, LIMIT_METRICS_LIFE_MS in
 * all, and there are LIMIT_METRICS_CONNECTIONS; one more ends the oldest. */
#ifndef HF_METRICS_HTTP_H
#define HF_METRICS_HTTP_H

#include "base/bytes.h"
#include "base/mailbox.h"

struct metrics_http;

/* What the core thread gives; the caller's structure begins with it. */
struct metrics_http_snapshot {
    struct mail mail;
};

struct metrics_http_page {
    const char *path; /* "/metrics" */
    const char *type; /* of its content */
    bool needs_core;
    /* Ops thread. Appends the body and returns the HTTP status code. snapshot is NULL
     * when it is not needed, or when the core did not give one. */
    int (*render_cb)(void *ctx,
                     const struct metrics_http_snapshot *snapshot,
                     struct bytes *out);
};

struct metrics_http_options {
    const char *address; /* "127.0.0.1:9463" */
    const struct metrics_http_page *pages;
    size_t page_count;
    /* Ops thread: wakes the core, which then calls metrics_http_reply(). False: it cannot
     * answer now. */
    bool (*request_cb)(void *ctx);
    void (*free_cb)(struct metrics_http_snapshot *snapshot); /* ops or core thread */
    void *ctx;
};

/* Listens and starts the thread. Logs and returns what failed (ST_EXISTS: a port in
 * use, ST_INVALID: the address); nothing is left then. */
enum status metrics_http_open(const struct metrics_http_options *options,
                              struct metrics_http **ret_metrics_http) MUST_USE;
/* Joins the thread; whoever waits is told that there is no answer. NULL is fine. */
void metrics_http_close(struct metrics_http *o);
uint16_t metrics_http_port(const struct metrics_http *o);

/* Core thread, once a turn: is a snapshot asked for? Then metrics_http_reply() must follow. */
bool metrics_http_wants_snapshot(struct metrics_http *o);
void metrics_http_reply(struct metrics_http *o,
                        struct metrics_http_snapshot *snapshot); /* takes it */

#endif
