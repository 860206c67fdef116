/* The internal state of a libholdfast client. holdfast.c creates the client.
 * publisher.c and consumer.c each use a connection (connection.h) with its own thread.
 *
 * One lock protects all mutable state of the client, its connections, its publisher and
 * its consumers. The lock is released while waiting, during socket I/O and during
 * application callbacks. */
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
    /* The options with defaults applied. urls, ca and host are owned copies. */
    struct holdfast_options options;
    /* The username is empty if the role has no credentials. */
    struct client_login publisher_login;
    struct client_login subscriber_login;
    /* True if error messages should name holdfastctl flags instead of library
     * options. */
    bool has_flags;

    /* The deadline for closing. CLIENT_NEVER until holdfast_stop(). */
    _Atomic uint64_t close_by_ms;
    int stop_fd; /* An eventfd that becomes readable at holdfast_stop(). */

    pthread_mutex_t lock;
    struct publisher *publisher; /* NULL until the first use. */
    bool has_left_undone;        /* True if work was still pending at close_by_ms. */
    /* The index of the address that a new connection tries first. */
    size_t next_address;
    /* A WebSocket that holdfastctl has already opened, or NULL. The client's first
     * connection uses it instead of connecting. */
    struct wsclient *adopted;
    /* The status of the last connection failure. connect_any() documents the values. */
    enum status last_status;
    struct holdfast_error last_failure;
};

/* Stores code and the formatted reason in error, unless error is NULL. Returns code. */
int client_fail(struct holdfast_error *error, int code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Validates and copies the options and creates a client without connecting. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_SYSTEM. */
int client_create(const struct holdfast_options *options,
                  struct holdfast **ret_client,
                  struct holdfast_error *error);

/* Wipes the credentials and frees the client. Its threads must have ended. */
void client_destroy(struct holdfast *client);

/* Acquires the client's lock. */
void client_lock(struct holdfast *client);

/* Releases the client's lock. */
void client_unlock(struct holdfast *client);

/* Returns true after holdfast_stop(). Does not require the lock. */
bool client_is_stopping(const struct holdfast *client);

#endif
