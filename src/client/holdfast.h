/* libholdfast: publish to a Holdfast queue and consume from it, through failovers.
 *
 * libholdfast(3) has the whole contract. In short: a field that is zero or NULL has its
 * default. Functions that can fail return 0 or a code, and fill *error unless that is
 * NULL. What is passed in is copied. Any number of threads may share a client. */
#ifndef HOLDFAST_H
#define HOLDFAST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* --- Errors --- */

/* Below 900 they are the server's; holdfast-protocol(7) has all of those. */
enum holdfast_code {
    HOLDFAST_WRONG_LOGIN = 107,
    HOLDFAST_QUEUE_FULL = 210,
    HOLDFAST_QUEUE_MEMORY_FULL = 211,
    HOLDFAST_NO_SUCH_QUEUE = 600,
    HOLDFAST_TOO_LARGE = 605,
    HOLDFAST_INVALID = 901, /* an address, login file, option or call is wrong */
    HOLDFAST_CLOSED = 902,  /* the client was closed before it was done */
    HOLDFAST_TIMEOUT = 903,
    HOLDFAST_CERTIFICATE = 904, /* the server is not trusted */
    HOLDFAST_UNCERTAIN = 905,   /* perhaps stored, and too old to be repeated safely */
    HOLDFAST_CONNECTION = 906,  /* told to the listener */
    HOLDFAST_SYSTEM = 907,      /* no thread, descriptor or random bytes to be had */
};

struct holdfast_error {
    int code;
    char reason[1024]; /* for people */
};

/* --- The client --- */

struct holdfast;

enum holdfast_event {
    HOLDFAST_CONNECTED,    /* logged in */
    HOLDFAST_DISCONNECTED, /* a connection was lost, or an attempt failed */
    HOLDFAST_SESSION_LOST, /* a new one begins; what the old one held comes again */
};

/* Called on a thread of the library. why is NULL with HOLDFAST_CONNECTED. */
typedef void holdfast_listener_cb(enum holdfast_event event,
                                  const struct holdfast_error *why,
                                  void *context);

struct holdfast_login {
    const char *username;
    const char *password;
};

struct holdfast_options {
    const char *urls;  /* wss://HOST[:PORT]/[QUEUE]; several with commas between */
    const char *login; /* a file: what "holdfastctl queue create" printed */
    struct holdfast_login publisher; /* these two go before the file's */
    struct holdfast_login subscriber;
    const char *ca;   /* a PEM file of authorities to trust; default: the system's */
    const char *host; /* the queue's host name, if it is not that of the URLs */
    bool is_copy;     /* the queue type "copy": to all who listen, and not stored */

    uint32_t connect_timeout_ms; /* of holdfast_connect(); 15 s */
    uint32_t outage_timeout_ms;  /* then publish and consume fail; default: never */
    uint32_t answer_timeout_ms;  /* then a node that owes an answer is left; 30 s */
    uint32_t close_timeout_ms;   /* to finish, after stop or close; 30 s */
    uint32_t heartbeat_ms;       /* a line is dead after three silent ones; 2 s */
    uint32_t dedup_window_secs;  /* the queue's setting of that name; 300 */
    uint32_t max_pending;        /* unconfirmed publishes, then callers wait; 1000 */

    holdfast_listener_cb *listener;
    void *listener_context;
};

/* Makes a client once a node has shown a good certificate and knows the queue. The
 * logins are tried by the first publish and by consume. */
int holdfast_connect(const struct holdfast_options *options,
                     struct holdfast **ret_client,
                     struct holdfast_error *error);
/* Makes holdfast_consume() finish and return, and starts close_timeout_ms, after which
 * nothing waits any longer. Safe in a signal handler and in every callback. */
void holdfast_stop(struct holdfast *client);
/* Waits for pending publishes, and frees the client whatever it returns. All other
 * calls must have returned. NULL is fine. HOLDFAST_TIMEOUT: something was left undone. */
int holdfast_close(struct holdfast *client, struct holdfast_error *error);

/* --- Publishing --- */

#define HOLDFAST_ID_SIZE 37   /* with the final NUL */
#define HOLDFAST_ZERO    (-1) /* really 0, for durability and retry_delay_secs */

struct holdfast_attribute {
    const char *name;
    const char *value;
};

struct holdfast_publication {
    const char *text; /* the body as a string; or else: */
    const void *body;
    size_t size;
    bool is_binary; /* else the body must be UTF-8 */

    const char *key;
    int durability; /* HOLDFAST_ZERO: in memory; 1, the default: replicated; 2: synced */
    uint32_t delay_secs;
    uint32_t ttl_secs;
    uint32_t priority;   /* 1 goes first, 16 last; 8 */
    const char *dedupid; /* default: a random one; "": none */
    const char *kind;    /* these two are labels for the subscriptions of a topic */
    const char *topic;
    const char *traceparent; /* W3C Trace Context; travels as an attribute */
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    uint32_t timeout_ms; /* then this publish is given up; default: never */
};

struct holdfast_publish_result {
    char id[HOLDFAST_ID_SIZE];
    uint32_t subscribers; /* with is_copy, in place of the id: how many got it */
};

/* Called on a thread of the library. One of receipt and error is NULL. */
typedef void holdfast_confirm_cb(const struct holdfast_publish_result *result,
                                 const struct holdfast_error *error,
                                 void *context);

/* Waits until the queue has confirmed the message. ret_result may be NULL. */
int holdfast_publish(struct holdfast *client,
                     const struct holdfast_publication *message,
                     struct holdfast_publish_result *ret_result,
                     struct holdfast_error *error);
/* Waits only for room. If it returns 0, confirm is called exactly once; else never. */
int holdfast_publish_async(struct holdfast *client,
                           const struct holdfast_publication *message,
                           holdfast_confirm_cb *confirm,
                           void *context,
                           struct holdfast_error *error);
/* Waits until no publish is pending. How each has ended is told to its callback. */
int holdfast_flush(struct holdfast *client, struct holdfast_error *error);

/* --- Consuming --- */

/* The library's own, and valid until the handler returns. What a message does not have
 * is NULL or 0. */
struct holdfast_message {
    const char *id;
    const char *body; /* a NUL follows it, which size does not count */
    size_t size;
    bool is_binary;
    uint32_t deliveries;       /* 1 the first time */
    uint64_t received_at_secs; /* by the queue; since 1970 */
    const char *key;
    const char *traceparent;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    const char *kind; /* these five of a message that came through a topic */
    const char *topic;
    uint64_t sequence_number;
    uint64_t accepted_at_ms;
    bool is_replayed;

    const char *json; /* all of it, as the server sent it */
};

enum holdfast_verdict {
    HOLDFAST_ACK,    /* done: the queue removes it */
    HOLDFAST_RETRY,  /* given back, to come again later */
    HOLDFAST_REJECT, /* it becomes a dead letter */
    HOLDFAST_KEEP,   /* no answer: it takes up capacity until holdfast_consume() ends */
};

typedef enum holdfast_verdict holdfast_handler_cb(struct holdfast_message *message,
                                                  void *context);

/* For a handler to return: the verdict, with a reason for the message's history. */
enum holdfast_verdict holdfast_retry(struct holdfast_message *message,
                                     const char *reason);
enum holdfast_verdict holdfast_reject(struct holdfast_message *message,
                                      const char *reason);

struct holdfast_consume_options {
    uint32_t capacity;        /* messages held at once; 1 */
    int retry_delay_secs;     /* doubles with each delivery, up to 300; 1 */
    uint64_t max_messages;    /* return after so many; default: never */
    uint32_t idle_timeout_ms; /* return when the queue has none for so long; never */
};

/* Calls handler on this thread for one message after the other, until holdfast_stop(),
 * a limit of options (which may be NULL) or an error. Each call has its own session. */
int holdfast_consume(struct holdfast *client,
                     const struct holdfast_consume_options *options,
                     holdfast_handler_cb *handler,
                     void *context,
                     struct holdfast_error *error);

#ifdef __cplusplus
}
#endif

#endif
