/* Client: what the parts of libholdfast share. holdfast.c makes it, publisher.c and
 * consumer.c do the work, each over a link (connection.h) that has a thread of its own.
 *
 * There is one lock, the client's. It guards all that changes in the client, its links,
 * its publisher and its consumers. Nobody holds it while waiting, while using a socket,
 * or in a callback of the application. */
#ifndef HF_CLIENT_CLIENT_H
#define HF_CLIENT_CLIENT_H

#include "client/holdfast.h"
#include "client/logins.h"

#include <pthread.h>
#include <stdatomic.h>

#define CLIENT_NEVER UINT64_MAX

struct publisher;
struct wsclient;

struct holdfast {
    struct holdfast_options options; /* with defaults; urls, ca and host are copies */
    struct client_login publisher_login; /* an empty name: there is none */
    struct client_login subscriber_login;
    bool has_flags; /* as in struct connect_options */

    _Atomic uint64_t close_by_ms; /* CLIENT_NEVER until holdfast_stop() */
    int stop_fd;                  /* readable from then on */

    pthread_mutex_t lock;
    struct publisher *publisher; /* NULL until it is needed */
    bool has_left_undone;        /* close_by_ms came too soon for something */
    size_t next_address;         /* the address with which a new link begins */
    struct wsclient *adopted;    /* an open connection for the first link; or NULL */
    enum status last_status;     /* of the last failure, as connect_any() has them */
    struct holdfast_error last_failure;
};

/* Fills error, unless it is NULL, and returns code. */
int client_fail(struct holdfast_error *error, int code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Checks and copies the options; connects to nothing. */
int client_create(const struct holdfast_options *options,
                  struct holdfast **ret_client,
                  struct holdfast_error *error);
void client_destroy(struct holdfast *client);
void client_lock(struct holdfast *client);
void client_unlock(struct holdfast *client);
bool client_is_stopping(const struct holdfast *client);

#endif
