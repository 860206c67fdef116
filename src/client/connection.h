/* An authenticated connection that reconnects automatically and runs on its own
 * thread. It handles addresses, backoff, pings and timeouts. Its role, which is a
 * publisher, a consumer or a control connection, handles the requests and replies.
 *
 *   idle ──needed──► connecting ──► logging in ──► logged in
 *     ▲                  │              │              │
 *     └───── backoff ────┴──────────────┴──── lost ────┘
 *
 * Only the connection's thread uses the socket, and it blocks all signals. SIGPIPE
 * therefore never reaches the application, and a slow message handler does not delay
 * pongs.
 *
 * Functions that take a connection require the client's lock, except
 * connection_join(). */
#ifndef HF_CLIENT_CONNECTION_H
#define HF_CLIENT_CONNECTION_H

#include "base/limits.h"
#include "base/topic_name.h"
#include "client/batch.h"
#include "client/client.h"
#include "client/fields.h"

struct connection;

/* The callbacks of a role. They run on the connection's thread with the lock held. */
struct connection_role {
    /* "publisher" or "subscriber", which the login request sends. NULL for a control
     * connection, which belongs to no queue. */
    const char *name;
    /* If true, these callbacks are responsible for ending the connection after
     * holdfast_stop(). If false, the connection fails with HOLDFAST_CLOSED when the
     * shutdown deadline client->close_by_ms is reached. */
    bool handles_stop;
    /* Performs the role's scheduled work, even while disconnected. Returns the time by
     * which it must be called again. It is also called after incoming frames,
     * connection_wake() and holdfast_stop(). */
    uint64_t (*tick_cb)(struct connection *l, uint64_t now_ms);
    /* Adds members to the login request. May be NULL. */
    void (*put_login_cb)(struct connection *l, struct json_writer *w);
    /* Handles the login reply, whether it is a success or an error. May be NULL. */
    void (*handle_login_cb)(struct connection *l, const struct fields *reply);
    /* Called when the connection is logged in and all output is written. The role can
     * then call connection_request(). */
    void (*feed_cb)(struct connection *l);
    /* Handles a frame after the login. Returns false if the socket must be closed. */
    bool (*handle_frame_cb)(struct connection *l, const struct fields *frame);
    /* Handles a binary batch from the server. Returns false if the socket must be
     * closed. NULL for a control connection, which only sends admin commands. */
    bool (*handle_batch_cb)(struct connection *l, struct client_batch *batch);
    /* Called when the socket has closed. Pending requests will receive no replies. */
    void (*lost_cb)(struct connection *l, uint16_t close_code);
    /* Called after a permanent error or a timeout. */
    void (*fail_cb)(struct connection *l, const struct holdfast_error *reason);
};

struct connection {
    struct holdfast *client;
    const struct connection_role *role;

    /* The role sets the following fields. */
    bool is_needed;    /* If false, the thread does not reconnect. */
    bool is_full;      /* If true, reading is paused. */
    bool is_over;      /* If true, the thread ends. */
    bool logs_failure; /* If true, a permanent failure is logged. */
    /* A ping is sent if nothing has been sent for this long. 0 disables that. */
    uint64_t send_interval_ms;
    /* The deadline of the current outage, or 0 if there is none. Only lost_cb may set it. */
    uint64_t fail_at_ms;

    /* The role may read the following fields. */
    struct wsclient *ws; /* NULL while disconnected. */
    bool is_logged_in;
    bool has_tried; /* True after the first attempt to log in has succeeded or failed. */
    bool has_ended; /* True when the thread no longer needs the lock. */
    /* The name of the queue. It is NULL for a control connection. It is also NULL if
     * the path of the client's URLs names the queue. */
    const char *queue;
    struct holdfast_error reason; /* The last failure. */
    pthread_t thread;
    pthread_cond_t changed; /* Application threads wait on this condition. */

    /* The following fields are private. */
    char queue_name[STORED_NAME_BYTES + 1]; /* The storage of `queue`. */
    int wake_fd;
    bool is_woken;
    bool has_seen_stop;
    /* True if this connection uses the WebSocket from client->adopted and has not
     * logged in yet. */
    bool is_adopted;
    size_t next_address; /* The index of the address to try first when connecting. */
    /* The TLS session of the latest connection, or NULL. Only the connection's thread uses it. */
    struct ssl_session_st *tls_session;
    uint64_t pause_ms; /* The next backoff delay, before jitter. */
    uint64_t retry_at_ms;
    unsigned missing_reports; /* The attempts since the last login that found no such queue. */
    size_t pending;           /* The number of requests that wait for a reply. */
    uint64_t reply_by_ms;     /* The deadline for the next reply if pending > 0. */
    uint64_t tick_at_ms;      /* When the next tick of silence is counted. */
    unsigned silent_ticks;    /* The ticks since the last input. */
    unsigned waiting_ticks;   /* Those of them at which a request was pending. */
    bool has_served;          /* True if the socket has received a reply after its login. */
    /* True if a socket was left early before it had served. The network may just be slow, so no
     * socket is left early until one that has served ends. */
    bool is_patient;
    uint64_t sent_at_ms; /* The time at which the last request or ping was queued. */
    /* The time at which the current outage was last logged, or 0. */
    uint64_t outage_logged_ms;
};

/* Starts the connection's thread. The caller must first set l->client and
 * l->role. queue is copied and may be NULL. Returns 0, HOLDFAST_INVALID for an
 * invalid queue name or configuration, or HOLDFAST_SYSTEM. Requires the lock. Do not call
 * connection_join() after a failure. */
int connection_start(struct connection *l, const char *queue, struct holdfast_error *error);
/* Waits for the thread to end and frees its resources. Call it without the lock, unless
 * has_ended is set. */
void connection_join(struct connection *l);
/* Wakes the thread, which then calls tick_cb and feed_cb. */
void connection_wake(struct connection *l);
/* Waits on an application thread for connection_announce(). Returns false when the
 * monotonic deadline_ms is reached. */
bool connection_await(struct connection *l, uint64_t deadline_ms);

/* Wakes all threads that wait in connection_await(). */
void connection_announce(struct connection *l);
/* Queues a request. The server must reply within answer_timeout_ms. */
void connection_request(struct connection *l, struct slice request);
/* Queues a batch, which counts as one request. */
void connection_request_batch(struct connection *l, const struct bytes *batch);
/* Logs a line that begins with the name of the queue. It formats the arguments first,
 * and then releases the client's lock while the logger runs. */
void connection_log(struct connection *l, enum holdfast_level level, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Logs an event and reports it to the application's `listener` callback, if there is
 * one. Releases the client's lock during both. */
void connection_notify(struct connection *l,
                       enum holdfast_event event,
                       const struct holdfast_error *reason);
/* Returns 0 if the reply reports success. Otherwise fills error and returns the error
 * code. */
int connection_read_refusal(const struct fields *reply, struct holdfast_error *error);
/* Returns true if code reports a temporary server condition instead of a fault in the
 * request. */
bool connection_is_retryable(int code);

#endif
