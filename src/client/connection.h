/* Link: a logged-in connection that is made again whenever it is lost, on a thread of its
 * own. It knows addresses, pauses, pings and time limits. What is said over it is the
 * business of its role: the publisher, or a consumer.
 *
 *     idle ──needed──► connecting ──► logging in ──► logged in
 *       ▲                  │              │              │
 *       └───── a pause ────┴──────────────┴──── lost ────┘
 *
 * Only this thread uses the socket, and it has all signals blocked. So SIGPIPE never
 * reaches the application, and pings are answered however slow its handler is. */
#ifndef HF_CLIENT_CONNECTION_H
#define HF_CLIENT_CONNECTION_H

#include "client/client.h"
#include "client/fields.h"

struct connection;

/* All are called on the link's thread, with the lock held. */
struct connection_role {
    const char *name; /* in the login. NULL: no login, and only fail_cb is called:
                       * the link ends when it has reached the queue */
    /* Does what is due, connected or not. Returns when it wants to be called at the
     * latest; it is also called after frames, connection_wake() and holdfast_stop(). */
    uint64_t (*tick_cb)(struct connection *l, uint64_t now_ms);
    /* More members of the login; may be NULL. */
    void (*put_login_cb)(struct connection *l, struct json_writer *w);
    /* The answer to it, good or bad; may be NULL. */
    void (*handle_login_cb)(struct connection *l, const struct fields *reply);
    /* Logged in, and the socket has taken all so far: the time for connection_request(). */
    void (*feed_cb)(struct connection *l);
    /* A frame after the login. False: it is of no use to go on with this connection. */
    bool (*take_cb)(struct connection *l, const struct fields *frame);
    /* The connection is gone, and with it all answers that it owed. */
    void (*lost_cb)(struct connection *l, uint16_t close_code);
    /* Trying again is of no use, or there is no time left for it. */
    void (*fail_cb)(struct connection *l, const struct holdfast_error *reason);
};

struct connection {
    struct holdfast *client;
    const struct connection_role *role;
    const struct client_login *login;

    /* Set by the role. */
    bool is_needed; /* else a connection that is lost is not made again */
    bool is_full;   /* nothing is read for now */
    bool is_over;   /* the thread ends */

    /* For the role to read. */
    struct wsclient *ws; /* NULL: not connected */
    bool is_logged_in;
    pthread_t thread;
    pthread_cond_t changed; /* what the application's threads wait for */

    /* The link's own. */
    int wake_fd;
    bool is_woken;
    bool has_seen_stop;
    bool is_adopted;     /* it began with client->adopted, and is not in yet */
    size_t next_address; /* struct connect_options */
    uint64_t pause_ms;   /* after the next failure, before jitter */
    uint64_t retry_at_ms;
    uint64_t fail_at_ms;  /* 0: there is no outage */
    size_t pending;       /* requests on this connection */
    uint64_t reply_by_ms; /* if there are any */
    uint64_t heartbeat_at_ms;
    unsigned silent_heartbeats;
    struct holdfast_error reason; /* of the last failure */
};

/* Starts the thread; client, role, login and is_needed are set. After a failure there
 * is nothing to join. */
int connection_start(struct connection *l, struct holdfast_error *error);
/* Waits until it is over, and frees what it has. The only one without the lock. */
void connection_join(struct connection *l);
/* Has the thread call tick_cb and feed_cb soon. */
void connection_wake(struct connection *l);
/* On a thread of the application: waits for connection_announce(). False at the deadline. */
bool connection_await(struct connection *l, uint64_t deadline_ms);
void connection_announce(struct connection *l);
/* Queues a request, which the server must answer. */
void connection_request(struct connection *l, struct slice request);
/* Calls the listener, and lets go of the lock meanwhile. */
void connection_notify(struct connection *l,
                       enum holdfast_event event,
                       const struct holdfast_error *reason);
/* The code of an answer; if that is not 0, error is filled. */
int connection_read_refusal(const struct fields *reply, struct holdfast_error *error);
/* The server's own trouble: nothing is wrong with the request. */
bool connection_is_retryable(int code);

#endif
