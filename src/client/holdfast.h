/* libholdfast is the client library for Holdfast. One client publishes to and consumes
 * from any number of queues and topics, and handles failovers automatically.
 *
 * libholdfast(3) is the complete reference. A field that is zero or NULL has its
 * default value. Functions that can fail return 0 or an error code, and fill *error
 * unless it is NULL. Arguments are copied. Any number of threads may share a client.
 *
 * The arrays named `reserved` are the space for later fields. Give an initializer to each
 * structure that the library reads, so that they are zero. */
#ifndef HOLDFAST_H
#define HOLDFAST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define HOLDFAST_VERSION "0.1.0" /* The release of this header and its library. */

/* --- Errors --- */

/* Codes 900 to 919 come from the library. holdfast-protocol(7) lists those of the server. */
enum holdfast_code {
    HOLDFAST_WRONG_LOGIN = 107, /* The access key is unknown, wrong or expired. */
    HOLDFAST_QUEUE_FULL = 210,
    HOLDFAST_QUEUE_MEMORY_FULL = 211,
    HOLDFAST_NO_SUCH_JOB = 226, /* No pending job has this id. */
    HOLDFAST_JOB_BUSY = 227,    /* The job is in flight, and was not changed. */
    /* A consumer's concurrency * batch_size + prefetch exceeds 1024. */
    HOLDFAST_TOO_MANY_SLOTS = 300,
    HOLDFAST_NO_SUCH_QUEUE = 600,
    HOLDFAST_TOO_LARGE = 605,
    HOLDFAST_NOT_FOUND = 609, /* An object such as a schedule does not exist. */
    /* The access key has used its share of the server's memory. */
    HOLDFAST_MEMORY_SHARE = 649,
    HOLDFAST_NOT_PERMITTED = 660, /* The access key lacks a permission. */
    /* The access key has exceeded a quota. Each code is named after its quota. For
     * example, HOLDFAST_QUOTA_QUEUES refers to max-queues. */
    HOLDFAST_QUOTA_CONNECTIONS = 670,
    HOLDFAST_QUOTA_QUEUES = 673,
    HOLDFAST_QUOTA_STORED_BYTES = 674,
    HOLDFAST_QUOTA_PUBLISH_RATE = 675,
    HOLDFAST_QUOTA_PUBLISH_BYTES_RATE = 676,
    HOLDFAST_INVALID = 901, /* An address, option or function call is invalid. */
    HOLDFAST_CLOSED = 902,  /* The client was closed before the operation completed. */
    HOLDFAST_TIMEOUT = 903,
    HOLDFAST_CERTIFICATE = 904, /* The server's certificate is not trusted. */
    /* The message may or may not have been stored. The server can no longer recognize a
     * retry, which could therefore store the message twice. */
    HOLDFAST_UNCERTAIN = 905,
    /* A connection failed. This code is reported to the `listener` callback. */
    HOLDFAST_CONNECTION = 906,
    /* The message was cancelled, so the consumer can no longer settle it. */
    HOLDFAST_REVOKED = 907,
    /* A thread, a descriptor or random bytes could not be obtained. */
    HOLDFAST_SYSTEM = 908,
};

struct holdfast_error {
    int code;
    char reason[1024]; /* A human-readable description. */
    uint64_t reserved[8];
};

/* --- Logging, events and tracing --- */

enum holdfast_level { HOLDFAST_INFO, HOLDFAST_WARNING, HOLDFAST_ERROR };

/* Receives one log line without a line feed. It may run on several threads at once. */
typedef void holdfast_log_cb(enum holdfast_level level, const char *text, void *context);

enum holdfast_event {
    HOLDFAST_CONNECTED,    /* A publisher or consumer has logged in. */
    HOLDFAST_DISCONNECTED, /* A connection was lost, or an attempt to connect failed. */
    /* A new session starts. The old session's messages are redelivered. */
    HOLDFAST_SESSION_LOST,
};

/* Reports a connection event on a library thread. `queue` is NULL if the connection
 * does not belong to a named queue. `why` is NULL for HOLDFAST_CONNECTED. */
typedef void holdfast_listener_cb(enum holdfast_event event,
                                  const char *queue,
                                  const struct holdfast_error *why,
                                  void *context);

/* The values of the OpenTelemetry attribute messaging.operation.type. */
enum holdfast_operation { HOLDFAST_SEND, HOLDFAST_PROCESS };

/* Describes the publishing or processing of one message to a tracing library. */
struct holdfast_span {
    enum holdfast_operation operation;
    const char *queue;
    /* The message id. For a publish, it is NULL until the queue has confirmed it. */
    const char *message_id;
    size_t body_size;
    /* The W3C trace context of the parent span, or NULL. For a publish, begin_span may
     * replace both strings, and the message then carries the new ones. They must stay
     * valid until end_span. */
    const char *traceparent;
    const char *tracestate;
    void *data; /* begin_span may store its own span object here. */
};

/* Starts a span. It runs on the thread that publishes or handles the message. */
typedef void holdfast_begin_span_cb(struct holdfast_span *span, void *context);
/* Ends a span, possibly on another thread. `failure` is NULL after a success. */
typedef void
holdfast_end_span_cb(const struct holdfast_span *span, const char *failure, void *context);

/* --- The client --- */

struct holdfast;

#define HOLDFAST_NO_TIMEOUT UINT32_MAX /* Removes the time limit of a publish. */

struct holdfast_options {
    /* One or more wss://HOST[:PORT], separated by commas. Default: $HOLDFAST_URL. */
    const char *urls;
    const char *access_key; /* ID:SECRET. Default: $HOLDFAST_ACCESS_KEY. */
    /* A PEM file of trusted CAs. Default: $HOLDFAST_CA, or else the system store. */
    const char *ca;
    /* The name in the server's certificate, if it differs from the host in the URLs. */
    const char *host;
    /* The name that operators see for this client. Default: HOSTNAME:PID. */
    const char *name;
    /* If true, the client uses copy mode, which broadcasts messages without storing
     * them. */
    bool is_copy;

    /* The timeout for connecting and for each declaration. Default: 15 s. */
    uint32_t connect_timeout_ms;
    /* holdfast_publish() and holdfast_publish_many() fail if no message of their queue is
     * confirmed for this time. It may be HOLDFAST_NO_TIMEOUT. Default: 10 s. */
    uint32_t publish_timeout_ms;
    /* Publishing and consuming fail after an outage of this length. Default: never. */
    uint32_t outage_timeout_ms;
    /* The client reconnects if a reply takes longer than this. Default: 30 s. */
    uint32_t answer_timeout_ms;
    /* The time that running handlers get to finish after a stop. Default: 20 s. */
    uint32_t grace_ms;
    /* The time that a shutdown waits for unconfirmed acks and publishes, in addition to
     * grace_ms. Default: 10 s. */
    uint32_t close_timeout_ms;
    /* The ping interval. Three silent intervals end the connection, or one if a request is
     * pending. Default: 2 s. */
    uint32_t heartbeat_ms;
    /* Publishing to a queue blocks at this many unconfirmed messages. Default: 1000. */
    uint32_t max_pending;

    holdfast_log_cb *log; /* Default: the library writes to standard error. */
    holdfast_listener_cb *listener;
    holdfast_begin_span_cb *begin_span;
    holdfast_end_span_cb *end_span;
    void *context; /* The last argument of the four callbacks above. */
    uint64_t reserved[32];
};

/* Creates a client that checks the options, reads the environment and connects at its first
 * use, so a server can start while the cluster is down. options may be NULL. Free the client
 * with holdfast_close(). Fails only with HOLDFAST_SYSTEM, or if `reserved` is not zero. */
int holdfast_create(const struct holdfast_options *options,
                    struct holdfast **ret_client,
                    struct holdfast_error *error);
/* Creates a client after a node has accepted the access key. options may be NULL. Free
 * the client with holdfast_close(). */
int holdfast_connect(const struct holdfast_options *options,
                     struct holdfast **ret_client,
                     struct holdfast_error *error);
/* Starts the graceful shutdown of all consumers, and returns immediately. Accepts NULL.
 * Safe to call from a signal handler and from any callback. */
void holdfast_stop(struct holdfast *client);
/* Waits for pending publishes and frees the client, even on failure. All other calls on
 * the client must have returned, and all consumers must have been waited for. Accepts
 * NULL. Returns HOLDFAST_TIMEOUT if some publishes or acks were not confirmed. */
int holdfast_close(struct holdfast *client, struct holdfast_error *error);

/* --- Declaring --- */

/* Creates a queue unless it exists. settings is NULL or a list such as "max-deliveries=5
 * ack-timeout-secs=60". An existing queue is never changed. If its settings differ, the
 * library logs a warning. */
int holdfast_declare_queue(struct holdfast *client,
                           const char *name,
                           const char *settings,
                           struct holdfast_error *error);
/* Creates a topic unless it exists, like holdfast_declare_queue(). */
int holdfast_declare_topic(struct holdfast *client,
                           const char *name,
                           const char *settings,
                           struct holdfast_error *error);

struct holdfast_subscription {
    const char *topic;    /* The name of the topic. Required. */
    const char *kinds;    /* The kinds to receive, separated by commas. Default: all. */
    const char *prefix;   /* The prefix of the subjects to receive. Default: all. */
    const char *settings; /* As for holdfast_declare_queue(). */
    /* An SNS filter policy as JSON text. It cannot be combined with kinds or prefix. */
    const char *policy;
    /* The part of a message that the policy tests: "attributes" (default) or "body". */
    const char *policy_scope;
    const char *form; /* The delivery form: "native" (default), "raw" or "sns". */
    uint64_t reserved[16];
};

/* Creates a queue with a dead-letter queue and subscribes it to a topic, unless the queue
 * exists. Otherwise it behaves like holdfast_declare_queue(). */
int holdfast_declare_subscription(struct holdfast *client,
                                  const char *name,
                                  const struct holdfast_subscription *subscription,
                                  struct holdfast_error *error);
/* Subscribes an existing queue to a topic, unless it is already subscribed. A queue can be
 * bound to many topics. subscription->settings must be NULL. An existing subscription is
 * never changed. If its filter or form differs, the library logs a warning. */
int holdfast_bind(struct holdfast *client,
                  const char *queue,
                  const struct holdfast_subscription *subscription,
                  struct holdfast_error *error);

/* Makes the delayed or retrying message with this id ready now, which requires the manage
 * permission. Does nothing if the message is already ready or in flight. */
int holdfast_promote(struct holdfast *client,
                     const char *queue,
                     const char *id,
                     struct holdfast_error *error);

/* --- Publishing --- */

#define HOLDFAST_ID_SIZE 37 /* Includes the terminating NUL. */
/* Use this constant to publish with a durability or delay_secs of 0. A plain 0 in those
 * fields selects the queue's default. */
#define HOLDFAST_ZERO    (-1)

struct holdfast_attribute {
    const char *name;
    const char *value;
};

/* A message to publish. Set one of text, json and body. */
struct holdfast_publication {
    const char *text; /* The body as a string. */
    /* The body as a string of JSON, which the library does not validate. The message
     * gets the attribute "content-type" with the value "application/json". */
    const char *json;
    const void *body; /* The body as `size` bytes. */
    size_t size;
    bool is_binary; /* If false, the body must be UTF-8. */

    const char *key; /* The message key: 1 to 128 bytes without control characters. */
    /* HOLDFAST_ZERO (in memory), 1 (replicated) or 2 (fsynced). Default: the queue's
     * default-durability. */
    int durability;
    /* HOLDFAST_ZERO, or a delay of up to 365 days. Default: the queue's delay-secs. */
    int delay_secs;
    uint32_t ttl_secs;
    uint32_t priority; /* 1 (highest) to 16 (lowest). Default: 8. */
    /* An optional deduplication id. The library's own retries do not need one. */
    const char *dedupid;
    uint64_t deliver_at_ms; /* The delivery time in ms since 1970, instead of delay_secs. */
    /* An optional id that is unique among the queue's pending jobs. If it is in use, the message
     * is dropped, unless replaces_job is set. A replaced job that is running is cancelled. */
    const char *job_id;
    bool replaces_job;
    /* kind and subject are labels that a topic's subscriptions can filter on. */
    const char *kind;
    const char *subject;
    /* The W3C trace context, which is sent in the message attributes "traceparent" and
     * "tracestate". */
    const char *traceparent;
    const char *tracestate;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    /* Replaces the client's publish_timeout_ms, and also applies to holdfast_publish_async(),
     * which has no limit by default. */
    uint32_t timeout_ms;
    uint64_t reserved[16];
};

/* What a publish with a job id has done. */
enum holdfast_job_result {
    HOLDFAST_JOB_NONE,
    HOLDFAST_JOB_CREATED,
    HOLDFAST_JOB_KEPT, /* Nothing was stored, because a waiting job has the id. */
    HOLDFAST_JOB_REPLACED,
    HOLDFAST_JOB_IN_FLIGHT, /* Nothing was stored, because an in-flight job has the id. */
};

struct holdfast_publish_result {
    char id[HOLDFAST_ID_SIZE];
    /* In copy mode, the number of recipients. The id is then empty. */
    uint32_t subscribers;
    /* True if nothing was stored because of the deduplication id. `id` is then that of the
     * first message, which may have been deleted. */
    bool is_duplicate;
    enum holdfast_job_result job;
    uint64_t reserved[7];
    bool had_started; /* True if the replaced job was in flight. */
};

/* The outcome of one message of holdfast_publish_many(). */
struct holdfast_outcome {
    struct holdfast_publish_result result; /* Valid if error.code is 0. */
    struct holdfast_error error;
};

/* Reports the outcome of a publish on a library thread. Exactly one of result and error
 * is NULL. */
typedef void holdfast_confirm_cb(const struct holdfast_publish_result *result,
                                 const struct holdfast_error *error,
                                 void *context);

/* Publishes a message to a queue or topic, and waits for the confirmation. ret_result may be NULL.
 * If a queue and a topic have the same name, NAME means the queue and "topics/NAME" means the
 * topic. */
int holdfast_publish(struct holdfast *client,
                     const char *queue,
                     const struct holdfast_publication *message,
                     struct holdfast_publish_result *ret_result,
                     struct holdfast_error *error);
/* Publishes `count` messages in order without waiting between them, and then waits for
 * all outcomes. Only a timeout also fails the later messages. ret_outcomes is NULL or
 * has `count` elements. Returns the error of the first message that failed. */
int holdfast_publish_many(struct holdfast *client,
                          const char *queue,
                          const struct holdfast_publication *messages,
                          size_t count,
                          struct holdfast_outcome *ret_outcomes,
                          struct holdfast_error *error);
/* Queues a message for publishing, and blocks only while too many publishes are
 * pending. If it returns 0, confirm is called exactly once. Otherwise confirm is not
 * called. */
int holdfast_publish_async(struct holdfast *client,
                           const char *queue,
                           const struct holdfast_publication *message,
                           holdfast_confirm_cb *confirm,
                           void *context,
                           struct holdfast_error *error);
/* Waits until no publish is pending. The outcome of each publish is reported to its
 * callback. */
int holdfast_flush(struct holdfast *client, struct holdfast_error *error);

/* --- Pending jobs --- */

enum holdfast_job_state {
    HOLDFAST_STATE_WAITING,
    HOLDFAST_STATE_DELAYED,
    HOLDFAST_STATE_RETRYING,
    HOLDFAST_STATE_IN_FLIGHT,
    HOLDFAST_STATE_FINISHED,
};

struct holdfast_job {
    char id[HOLDFAST_ID_SIZE]; /* The message id. */
    enum holdfast_job_state state;
    uint64_t ready_at_ms; /* A pending job can be delivered from this time, in ms since 1970. */
    /* The remaining fields are 0 or empty unless the job has finished. */
    char outcome[32]; /* For example "acked", "dead" or "cancelled". */
    uint64_t finished_at_ms;
    uint32_t attempts;
    uint32_t duration_ms; /* The time from the last delivery to the outcome. */
    /* These two are empty without the inspect or manage permission. */
    char consumer[129];
    char last_error[257];
    uint64_t reserved[64];
};

/* Looks up the pending job with this id, or else the last one that has finished. ret_job may be
 * NULL. Returns HOLDFAST_NO_SUCH_JOB if the queue has no record of either. */
int holdfast_get_job(struct holdfast *client,
                     const char *queue,
                     const char *job_id,
                     struct holdfast_job *ret_job,
                     struct holdfast_error *error);
/* Deletes a pending job. Returns HOLDFAST_NO_SUCH_JOB or HOLDFAST_JOB_BUSY if it is too late. */
int holdfast_cancel_job(struct holdfast *client,
                        const char *queue,
                        const char *job_id,
                        struct holdfast_error *error);
/* Works like holdfast_cancel_job(), but also deletes a job in flight, and cancels its handler. */
int holdfast_cancel_job_in_flight(struct holdfast *client,
                                  const char *queue,
                                  const char *job_id,
                                  struct holdfast_error *error);
/* Sets the delivery time of a pending job, in ms since 1970. Fails like holdfast_cancel_job(). */
int holdfast_reschedule_job(struct holdfast *client,
                            const char *queue,
                            const char *job_id,
                            uint64_t deliver_at_ms,
                            struct holdfast_error *error);
/* Works like holdfast_reschedule_job(), with a delay from now of up to 365 days. */
int holdfast_reschedule_job_after(struct holdfast *client,
                                  const char *queue,
                                  const char *job_id,
                                  uint32_t delay_secs,
                                  struct holdfast_error *error);

/* --- Schedules. A target is the name of a queue, or "topics/NAME". --- */

/* Set text, and either cron or every_secs. */
struct holdfast_schedule {
    const char *cron;      /* A cron expression, such as "0 2 * * *". */
    const char *time_zone; /* The zone of cron, such as "Europe/Berlin". Default: UTC. */
    uint32_t every_secs;   /* An interval of up to 366 days. */
    bool skips_overlap;    /* Skips an occurrence while the previous message is unfinished. */
    /* The message, as in struct holdfast_publication. */
    const char *text;
    const char *key;
    const char *kind;
    const char *subject;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;
    uint64_t reserved[16];
};

enum holdfast_schedule_state {
    HOLDFAST_SCHEDULE_ACTIVE,
    HOLDFAST_SCHEDULE_PAUSED,
    HOLDFAST_SCHEDULE_FAILING,
};

/* The progress of a schedule. Times are in ms since 1970. Absent fields are empty or 0. */
struct holdfast_schedule_status {
    enum holdfast_schedule_state state;
    char failure[256]; /* The reason why the schedule cannot publish. */
    uint64_t next_at_ms;
    uint64_t last_at_ms;
    char last_id[HOLDFAST_ID_SIZE]; /* The id of the last message. */
    uint64_t published;
    uint64_t skipped;
    /* The effect of holdfast_declare_schedule(). */
    bool is_created;
    bool is_changed;
    uint64_t reserved[64];
};

/* Creates a schedule or replaces its definition. An equal definition changes nothing, and a paused
 * schedule stays paused. ret_status may be NULL. */
int holdfast_declare_schedule(struct holdfast *client,
                              const char *target,
                              const char *name,
                              const struct holdfast_schedule *schedule,
                              struct holdfast_schedule_status *ret_status,
                              struct holdfast_error *error);
/* Looks up a schedule. ret_status may be NULL. Returns HOLDFAST_NOT_FOUND if it does not exist. */
int holdfast_get_schedule(struct holdfast *client,
                          const char *target,
                          const char *name,
                          struct holdfast_schedule_status *ret_status,
                          struct holdfast_error *error);
/* Stops a schedule until holdfast_resume_schedule(). The occurrences in between are dropped. */
int holdfast_pause_schedule(struct holdfast *client,
                            const char *target,
                            const char *name,
                            struct holdfast_error *error);
/* Continues a paused schedule with its next occurrence. */
int holdfast_resume_schedule(struct holdfast *client,
                             const char *target,
                             const char *name,
                             struct holdfast_error *error);
/* Deletes a schedule, but not its messages. Returns HOLDFAST_NOT_FOUND if the schedule is already
 * gone, which can also be the result of the library's own retry. */
int holdfast_delete_schedule(struct holdfast *client,
                             const char *target,
                             const char *name,
                             struct holdfast_error *error);

/* --- Handling messages --- */

/* A delivered message. The library owns it. It is valid until the handler returns,
 * unless the handler returns HOLDFAST_KEEP. Absent fields are NULL or 0. */
struct holdfast_message {
    const char *queue;
    const char *id;
    const char *body; /* Followed by a NUL that size does not include. */
    size_t size;
    bool is_binary;
    bool is_json;        /* True if the content type is application/json. */
    uint32_t deliveries; /* 1 for the first delivery. */
    /* The time at which the queue received the message, in seconds since 1970. */
    uint64_t received_at_secs;
    const char *key;
    const char *traceparent;
    const char *tracestate;
    void *span_data; /* The value that begin_span stored in the span's `data`. */
    const struct holdfast_attribute *attributes;
    size_t attribute_count;

    /* The five fields from kind to is_replayed are set only for topic messages. */
    const char *kind;
    const char *subject;
    uint64_t sequence_number;
    uint64_t accepted_at_ms;
    bool is_replayed;

    const char *frame; /* The message as a JSON frame of holdfast-protocol(7). */
};

enum holdfast_verdict {
    HOLDFAST_ACK,    /* The message was processed, and the queue deletes it. */
    HOLDFAST_RETRY,  /* The message is delivered again after the queue's backoff. */
    HOLDFAST_REJECT, /* The message becomes a dead letter. */
    /* The handler defers its verdict, and the application must call holdfast_settle()
     * later. Until then, the message stays valid and in flight, and counts towards the
     * consumer's limit of messages. */
    HOLDFAST_KEEP,
};

/* Processes one message and returns its verdict. */
typedef enum holdfast_verdict holdfast_handler_cb(struct holdfast_message *message, void *context);
/* Processes one or more messages. The verdict applies to all messages that the handler
 * has not passed to holdfast_settle(). If the handler has given one of those messages a
 * reason or delay, for example with holdfast_retry(), the others use it too unless they
 * have their own. */
typedef enum holdfast_verdict
holdfast_batch_handler_cb(struct holdfast_message *const *messages, size_t count, void *context);

/* Returns the value of a message's attribute, or NULL if it has none of that name. */
const char *holdfast_get_attribute(const struct holdfast_message *message, const char *name);

/* Stores a reason for the log and the message history, and returns HOLDFAST_RETRY.
 * Return the result from the handler, or pass it to holdfast_settle(). */
enum holdfast_verdict holdfast_retry(struct holdfast_message *message, const char *reason);
/* Works like holdfast_retry(), but replaces the queue's backoff with a delay of up to
 * 365 days. */
enum holdfast_verdict
holdfast_retry_after(struct holdfast_message *message, uint32_t delay_secs, const char *reason);
/* Works like holdfast_retry_after(), but uses no attempt and does not count as a delivery. The delay
 * is at least one second. */
enum holdfast_verdict
holdfast_snooze(struct holdfast_message *message, uint32_t delay_secs, const char *reason);
/* Works like holdfast_snooze(), and stops all deliveries of the queue for the delay, but for at
 * most an hour. */
enum holdfast_verdict
holdfast_snooze_queue(struct holdfast_message *message, uint32_t delay_secs, const char *reason);
/* Stores a reason like holdfast_retry(), and returns HOLDFAST_REJECT. */
enum holdfast_verdict holdfast_reject(struct holdfast_message *message, const char *reason);
/* Adds `output` to the messages that are published atomically with the ack of
 * `message`, so that a pipeline step takes effect exactly once. `to` is the name of a
 * queue, or "topics/NAME". Nothing is sent until `message` is acknowledged. If
 * `message` gets a verdict other than HOLDFAST_ACK or is cancelled, its outputs are
 * discarded. If the server rejects one output, it publishes none of them, and the
 * library logs the error and retries `message`.
 *
 * When a batch handler returns HOLDFAST_ACK, the library sends one atomic request for
 * all messages that the handler has not settled, together with their outputs.
 *
 * Returns 0 on success, or HOLDFAST_TOO_LARGE if the output is too large. Returns
 * HOLDFAST_INVALID if the output is invalid, `message` is already settled or the client
 * uses copy mode. */
int holdfast_publish_on_ack(struct holdfast_message *message,
                            const char *to,
                            const struct holdfast_publication *output,
                            struct holdfast_error *error);
/* Settles a message from any thread, without waiting for the server's confirmation. If
 * the handler has already returned HOLDFAST_KEEP, this call also frees the message.
 * Returns 0, HOLDFAST_REVOKED if the verdict came too late, or HOLDFAST_INVALID if
 * the verdict is HOLDFAST_KEEP or the message was already settled. */
int holdfast_settle(struct holdfast_message *message, enum holdfast_verdict verdict);

/* The reason why a handler should stop. The verdict for a cancelled message is ignored. */
enum holdfast_cancellation {
    HOLDFAST_NOT_CANCELLED,
    /* The consumer's timeout_ms has expired. The message is retried. */
    HOLDFAST_CANCEL_TIMEOUT,
    /* The message was deleted, replaced or dead-lettered, or its ack-timeout-secs expired. */
    HOLDFAST_CANCEL_REVOKED,
    /* The consumer has lost its session. The message is redelivered. */
    HOLDFAST_CANCEL_SESSION_LOST,
    /* The grace period of a shutdown has ended. The message is requeued. */
    HOLDFAST_CANCEL_SHUTDOWN,
};

/* Returns the reason why the message was cancelled, or HOLDFAST_NOT_CANCELLED, which is
 * 0. It takes no lock, so a handler may call it in a tight loop. */
enum holdfast_cancellation holdfast_cancelled(const struct holdfast_message *message);
/* Sleeps for duration_ms or until the message is cancelled, and then returns the value
 * of holdfast_cancelled(). */
enum holdfast_cancellation holdfast_sleep(const struct holdfast_message *message,
                                          uint32_t duration_ms);

/* --- Consuming --- */

struct holdfast_consumer;

/* Set either handler or batch_handler. The consumer has at most concurrency *
 * batch_size + prefetch messages at a time, which is its number of slots. That number
 * must not exceed 1024. */
struct holdfast_consume_options {
    holdfast_handler_cb *handler;
    holdfast_batch_handler_cb *batch_handler;
    void *context; /* The last argument of the handler. */

    uint32_t concurrency; /* The number of threads that run handlers. Default: 1. */
    /* The number of messages that may wait for a free handler. Default: 0. */
    uint32_t prefetch;
    /* A message is cancelled and retried if it is not settled within this time after
     * its handler has started. Default: never. */
    uint32_t timeout_ms;
    /* The largest number of messages for one call of batch_handler. Default: 10. */
    uint32_t batch_size;
    /* The longest time that a message waits for a full batch. Default: 1 s. */
    uint32_t batch_wait_ms;

    uint64_t max_messages; /* Finish after this many messages. Default: no limit. */
    /* Finish if the consumer has been idle for this long. Default: never. */
    uint32_t idle_timeout_ms;
    /* If true, a finishing consumer requeues the unsettled messages for which a handler
     * returned HOLDFAST_KEEP. If false, it waits until they are settled, and so does the successor
     * of such a job that was replaced or cancelled. */
    bool requeues_kept;
    uint64_t reserved[16];
};

/* Consumes from a queue or subscription, and uses the calling thread as one of the
 * handler threads. Returns after holdfast_stop(), when a limit in options is reached,
 * or on an error. All handlers have returned by then. */
int holdfast_consume(struct holdfast *client,
                     const char *queue,
                     const struct holdfast_consume_options *options,
                     struct holdfast_error *error);
/* Starts a consumer in the background. Waits for the first attempt to log in, so that
 * it can report an unknown queue or a missing permission. On success, the caller must
 * later call holdfast_consumer_wait(). */
int holdfast_consumer_start(struct holdfast *client,
                            const char *queue,
                            const struct holdfast_consume_options *options,
                            struct holdfast_consumer **ret_consumer,
                            struct holdfast_error *error);
/* Starts the graceful shutdown of one consumer, and returns immediately. A handler may
 * call this function, but a signal handler must use holdfast_stop(). */
void holdfast_consumer_stop(struct holdfast_consumer *consumer);
/* Waits until the consumer has ended and its handlers have returned, and frees it.
 * Returns the error that ended the consumer, or 0. Do not call it from a callback. */
int holdfast_consumer_wait(struct holdfast_consumer *consumer, struct holdfast_error *error);

#ifdef __cplusplus
}
#endif

#endif
