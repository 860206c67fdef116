/* libholdfast publishes to and consumes from a Holdfast queue, and handles failovers
 * automatically.
 *
 * libholdfast(3) is the complete reference. A field that is zero or NULL has its
 * default value. Functions that can fail return 0 or an error code, and fill *error
 * unless it is NULL. Arguments are copied. Any number of threads may share a client. */
#ifndef HOLDFAST_H
#define HOLDFAST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* --- Errors --- */

/* Codes below 900 come from the server. holdfast-protocol(7) lists all of them. */
enum holdfast_code {
    HOLDFAST_WRONG_LOGIN = 107,
    HOLDFAST_QUEUE_FULL = 210,
    HOLDFAST_QUEUE_MEMORY_FULL = 211,
    HOLDFAST_NO_SUCH_QUEUE = 600,
    HOLDFAST_TOO_LARGE = 605,
    /* An address, login file, option or function call is invalid. */
    HOLDFAST_INVALID = 901,
    HOLDFAST_CLOSED = 902, /* The client was closed before the operation completed. */
    HOLDFAST_TIMEOUT = 903,
    HOLDFAST_CERTIFICATE = 904, /* The server's certificate is not trusted. */
    /* The message may or may not have been stored. The server can no longer recognize a
     * retry, which could therefore store the message twice. */
    HOLDFAST_UNCERTAIN = 905,
    /* A connection failed. This code is reported to the `listener` callback. */
    HOLDFAST_CONNECTION = 906,
    /* A thread, a descriptor or random bytes could not be obtained. */
    HOLDFAST_SYSTEM = 907,
};

struct holdfast_error {
    int code;
    char reason[1024]; /* A human-readable description. */
};

/* --- The client --- */

struct holdfast;

enum holdfast_event {
    HOLDFAST_CONNECTED,    /* A connection has logged in. */
    HOLDFAST_DISCONNECTED, /* A connection was lost, or an attempt to connect failed. */
    /* A new session starts. The old session's messages are redelivered. */
    HOLDFAST_SESSION_LOST,
};

/* Reports a connection event on a library thread. `why` is NULL for
 * HOLDFAST_CONNECTED. */
typedef void holdfast_listener_cb(enum holdfast_event event,
                                  const struct holdfast_error *why,
                                  void *context);

struct holdfast_login {
    const char *username;
    const char *password;
};

struct holdfast_options {
    const char *urls; /* One or more wss://HOST[:PORT]/[QUEUE], separated by commas. */
    /* The path of a file with the output of "holdfastctl queue create". */
    const char *login;
    /* publisher and subscriber override the credentials in the file. */
    struct holdfast_login publisher;
    struct holdfast_login subscriber;
    const char *ca; /* A PEM file of trusted CAs. Default: the system store. */
    /* The queue's host name, if it differs from the host in the URLs. */
    const char *host;
    /* If true, the client uses copy mode, which broadcasts messages without storing
     * them. */
    bool is_copy;

    uint32_t connect_timeout_ms; /* The timeout of holdfast_connect(). Default: 15 s. */
    /* Publishing and consuming fail after an outage of this length. Default: never. */
    uint32_t outage_timeout_ms;
    /* The client reconnects if a reply takes longer than this. Default: 30 s. */
    uint32_t answer_timeout_ms;
    /* The time to finish pending work after a stop or close. Default: 30 s. */
    uint32_t close_timeout_ms;
    /* The ping interval. Three silent intervals end the connection. Default: 2 s. */
    uint32_t heartbeat_ms;
    /* Publishing blocks at this many unconfirmed messages. Default: 1000. */
    uint32_t max_pending;

    holdfast_listener_cb *listener;
    void *listener_context;
};

/* Creates a client after verifying that a node has a trusted certificate and knows the
 * queue. The credentials are not checked until the first publish or consume. Free the
 * client with holdfast_close(). */
int holdfast_connect(const struct holdfast_options *options,
                     struct holdfast **ret_client,
                     struct holdfast_error *error);
/* Makes holdfast_consume() finish and return. All blocking calls end within
 * close_timeout_ms. Safe to call from a signal handler and from any callback. */
void holdfast_stop(struct holdfast *client);
/* Waits for pending publishes and frees the client, even on failure. All other calls on
 * the client must have returned. Accepts NULL. Returns HOLDFAST_TIMEOUT if some
 * publishes or acks were not confirmed. */
int holdfast_close(struct holdfast *client, struct holdfast_error *error);

/* --- Publishing --- */

#define HOLDFAST_ID_SIZE 37 /* Includes the terminating NUL. */
/* Sets durability or retry_delay_secs to 0. A plain 0 in those fields selects the
 * default. */
#define HOLDFAST_ZERO    (-1)

struct holdfast_attribute {
    const char *name;
    const char *value;
};

struct holdfast_publication {
    const char *text; /* The body as a string. Alternatively, set body and size. */
    const void *body;
    size_t size;
    bool is_binary; /* If false, the body must be UTF-8. */

    const char *key;
    /* HOLDFAST_ZERO (in memory), 1 (replicated, the default) or 2 (fsynced). */
    int durability;
    uint32_t delay_secs;
    uint32_t ttl_secs;
    uint32_t priority; /* 1 (highest) to 16 (lowest). Default: 8. */
    /* An optional deduplication id. The library's own retries do not need one. */
    const char *dedupid;
    /* kind and topic (the subject) are labels that subscriptions can filter on. */
    const char *kind;
    const char *topic;
    const char *traceparent; /* A W3C Trace Context header, sent as an attribute. */
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    uint32_t timeout_ms; /* The publish fails after this time. Default: never. */
};

struct holdfast_publish_result {
    char id[HOLDFAST_ID_SIZE];
    /* In copy mode, the number of recipients. The id is then empty. */
    uint32_t subscribers;
};

/* Reports the outcome of a publish on a library thread. Exactly one of result and error
 * is NULL. */
typedef void holdfast_confirm_cb(const struct holdfast_publish_result *result,
                                 const struct holdfast_error *error,
                                 void *context);

/* Publishes a message and waits until the queue has confirmed it. ret_result may be
 * NULL. */
int holdfast_publish(struct holdfast *client,
                     const struct holdfast_publication *message,
                     struct holdfast_publish_result *ret_result,
                     struct holdfast_error *error);
/* Queues a message for publishing, and blocks only while too many publishes are
 * pending. If it returns 0, confirm is called exactly once. Otherwise confirm is not
 * called. */
int holdfast_publish_async(struct holdfast *client,
                           const struct holdfast_publication *message,
                           holdfast_confirm_cb *confirm,
                           void *context,
                           struct holdfast_error *error);
/* Waits until no publish is pending. The outcome of each publish is reported to its
 * callback. */
int holdfast_flush(struct holdfast *client, struct holdfast_error *error);

/* --- Consuming --- */

/* A delivered message. The library owns it, and it is valid until the handler returns.
 * Absent fields are NULL or 0. */
struct holdfast_message {
    const char *id;
    const char *body; /* Followed by a NUL that size does not include. */
    size_t size;
    bool is_binary;
    uint32_t deliveries; /* 1 for the first delivery. */
    /* The time at which the queue received the message, in seconds since 1970. */
    uint64_t received_at_secs;
    const char *key;
    const char *traceparent;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    /* The five fields from kind to is_replayed are set only for topic messages. */
    const char *kind;
    const char *topic;
    uint64_t sequence_number;
    uint64_t accepted_at_ms;
    bool is_replayed;

    const char *json; /* The complete frame as the server sent it. */
};

enum holdfast_verdict {
    HOLDFAST_ACK,    /* The message was processed, and the queue deletes it. */
    HOLDFAST_RETRY,  /* The message is requeued and delivered again later. */
    HOLDFAST_REJECT, /* The message becomes a dead letter. */
    /* The message stays in flight and uses capacity until holdfast_consume() ends. */
    HOLDFAST_KEEP,
};

typedef enum holdfast_verdict holdfast_handler_cb(struct holdfast_message *message,
                                                  void *context);

/* Stores a reason for the message history and returns HOLDFAST_RETRY, which the handler
 * should return. */
enum holdfast_verdict holdfast_retry(struct holdfast_message *message,
                                     const char *reason);

/* Stores a reason for the message history and returns HOLDFAST_REJECT, which the
 * handler should return. */
enum holdfast_verdict holdfast_reject(struct holdfast_message *message,
                                      const char *reason);

struct holdfast_consume_options {
    uint32_t capacity; /* The maximum number of in-flight messages. Default: 1. */
    /* The delay before a message is redelivered after its first HOLDFAST_RETRY. It
     * doubles with each delivery, up to 300 s. Default: 1. */
    int retry_delay_secs;
    uint64_t max_messages; /* Return after this many messages. Default: no limit. */
    /* Return if no message arrives for this long. Default: never. */
    uint32_t idle_timeout_ms;
};

/* Calls handler on the calling thread for one message at a time. Returns after
 * holdfast_stop(), when a limit in options is reached, or on an error. options may be
 * NULL. Each call has its own consumer session. */
int holdfast_consume(struct holdfast *client,
                     const struct holdfast_consume_options *options,
                     holdfast_handler_cb *handler,
                     void *context,
                     struct holdfast_error *error);

#ifdef __cplusplus
}
#endif

#endif
