/* The internal state of a libholdfast client. holdfast.c creates the client.
 * control.c, publisher.c and consumer.c use connections (connection.h), each of which
 * has its own thread.
 *
 * One lock protects all mutable state of the client, its connections, its publishers
 * and its consumers. The lock is released while waiting, during socket I/O and during
 * application callbacks. */
#ifndef HF_CLIENT_CLIENT_H
#define HF_CLIENT_CLIENT_H

#include "base/container/list.h"
#include "base/json/json.h"
#include "client/holdfast.h"

#include <pthread.h>
#include <stdatomic.h>

#define CLIENT_NEVER           UINT64_MAX
/* A publisher or control connection is closed after this many idle heartbeat intervals. */
#define CLIENT_IDLE_HEARTBEATS 15

struct wsclient;

/* The credentials for a login. They are either an access key's id and secret, or the
 * username and password that a queue has for its publishers, subscribers or admins. */
struct client_login {
    char username[129];
    char password[129];
};

struct holdfast {
    /* The options with defaults applied. The strings are owned copies. */
    struct holdfast_options options;
    struct client_login login;
    bool is_configured; /* True once login, options.urls and options.ca are complete and valid. */
    bool is_verified;   /* True after the first login. holdfastctl verifies the cluster itself. */
    /* True if error messages should name holdfastctl flags instead of library
     * options. */
    bool has_flags;
    const char *pins; /* Borrowed from holdfastctl for client_tls_new(), or NULL. */

    /* The shutdown deadlines. Running handlers must finish by grace_by_ms, and
     * publishes must be confirmed by close_by_ms. Both are CLIENT_NEVER until
     * holdfast_stop(). */
    _Atomic uint64_t grace_by_ms;
    _Atomic uint64_t close_by_ms;
    _Atomic size_t consumer_count; /* The consumers that have not been freed yet. */
    int stop_fd;                   /* An eventfd that becomes readable at holdfast_stop(). */

    pthread_mutex_t lock;
    /* Broadcast when a message is cancelled. holdfast_sleep() waits for it. */
    pthread_cond_t cancelled;
    struct list publishers; /* One publisher for each queue that is in use. */
    struct list controls;   /* The idle control connections, most recently used first. */
    /* Before this time, a control connection is closed after its call. */
    uint64_t keeps_controls_from_ms;
    /* The messages (struct client_delivery) whose handler returned HOLDFAST_KEEP and
     * whose consumer has since ended. They stay valid until the application settles
     * them or closes the client. */
    struct list orphans;
    /* The names that the client has declared recently, oldest first. Each entry is a u64 with
     * the time at which it expires, the name and a NUL. */
    struct bytes declared;
    bool has_left_undone; /* True if work was still pending at close_by_ms. */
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
int client_fail(struct holdfast_error *error, int code, const char *format, ...) PRINTF_LIKE(3, 4);
/* Returns HOLDFAST_INVALID unless the reserved space of *s, which is a `struct type`, is zero. A
 * program that leaves it undefined would otherwise work until a later library reads an option there. */
#define CLIENT_CHECK_RESERVED(type, s, error)                                                      \
    client_check_reserved(#type, (s)->reserved, sizeof(s)->reserved / sizeof(uint64_t), error)
int client_check_reserved(const char *type,
                          const uint64_t *words,
                          size_t count,
                          struct holdfast_error *error);
/* Copies the options and creates a client without connecting. If login is not NULL, it validates
 * the options, and the client ignores options->access_key and the environment. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_SYSTEM. */
int client_create(const struct holdfast_options *options,
                  const struct client_login *login,
                  struct holdfast **ret_client,
                  struct holdfast_error *error);

/* Completes the options from the environment and validates them, unless that has succeeded
 * before. Returns 0 or HOLDFAST_INVALID. Requires the lock. */
int client_configure(struct holdfast *client, struct holdfast_error *error);

/* Wipes the credentials and frees the client. Its threads must have ended. */
void client_destroy(struct holdfast *client);

/* Acquires the client's lock. */
void client_lock(struct holdfast *client);

/* Releases the client's lock. */
void client_unlock(struct holdfast *client);

/* Waits for a condition, and releases the client's lock meanwhile. Returns false when
 * the monotonic deadline_ms is reached. */
bool client_wait(struct holdfast *client, pthread_cond_t *cond, uint64_t deadline_ms);
/* Passes a line to the application's logger, or writes it to standard error. Call it
 * without the lock. */
void client_log(const struct holdfast *client, enum holdfast_level level, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Returns HOLDFAST_INVALID unless name is NULL or can be the name of a queue. */
int client_check_queue(const char *name, struct holdfast_error *error);
/* Remembers that the client has just declared a name. Requires the lock. */
void client_note_declared(struct holdfast *client, const char *name);
/* Returns true if the client has declared the name so recently that some nodes may not
 * know it yet. name may be NULL. Requires the lock. */
bool client_has_just_declared(const struct holdfast *client, const char *name);
/* Writes the JSON members that every login request has. role is "publisher" or
 * "subscriber", or NULL for a control connection, which belongs to no queue. */
void client_put_login(struct json_writer *w,
                      const struct client_login *login,
                      const char *role,
                      bool is_copy);

#endif
