#ifndef HOLDFAST_H
#define HOLDFAST_H
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#ifdef __cplusplus
extern "C" {
#endif
#define HOLDFAST_VERSION "0.1.0"
enum holdfast_code {
    HOLDFAST_WRONG_LOGIN = 107,
    HOLDFAST_QUEUE_FULL = 210,
    HOLDFAST_QUEUE_MEMORY_FULL = 211,
    HOLDFAST_NO_SUCH_JOB = 226,
    HOLDFAST_JOB_BUSY = 227,
    HOLDFAST_TOO_MANY_SLOTS = 300,
    HOLDFAST_NO_SUCH_QUEUE = 600,
    HOLDFAST_TOO_LARGE = 605,
    HOLDFAST_NOT_FOUND = 609,
    HOLDFAST_MEMORY_SHARE = 649,
    HOLDFAST_NOT_PERMITTED = 660,
    HOLDFAST_QUOTA_CONNECTIONS = 670,
    HOLDFAST_QUOTA_QUEUES = 673,
    HOLDFAST_QUOTA_STORED_BYTES = 674,
    HOLDFAST_QUOTA_PUBLISH_RATE = 675,
    HOLDFAST_QUOTA_PUBLISH_BYTES_RATE = 676,
    HOLDFAST_INVALID = 901,
    HOLDFAST_CLOSED = 902,
    HOLDFAST_TIMEOUT = 903,
    HOLDFAST_CERTIFICATE = 904,
    HOLDFAST_UNCERTAIN = 905,
    HOLDFAST_CONNECTION = 906,
    HOLDFAST_REVOKED = 907,
    HOLDFAST_SYSTEM = 908,
};
struct holdfast_error {
    int code;
    char reason[1024];
    uint64_t reserved[8];
};
enum holdfast_level { HOLDFAST_INFO, HOLDFAST_WARNING, HOLDFAST_ERROR };
typedef void holdfast_log_cb(enum holdfast_level level, const char *text, void *context);
enum holdfast_event {
    HOLDFAST_CONNECTED,
    HOLDFAST_DISCONNECTED,
    HOLDFAST_SESSION_LOST,
};
typedef void holdfast_listener_cb(enum holdfast_event event,
                                  const char *queue,
                                  const struct holdfast_error *why,
                                  void *context);
enum holdfast_operation { HOLDFAST_SEND, HOLDFAST_PROCESS };
struct holdfast_span {
    enum holdfast_operation operation;
    const char *queue;
    const char *message_id;
    size_t body_size;
    const char *traceparent;
    const char *tracestate;
    void *data;
};
typedef void holdfast_begin_span_cb(struct holdfast_span *span, void *context);
typedef void
holdfast_end_span_cb(const struct holdfast_span *span, const char *failure, void *context);
struct holdfast;
#define HOLDFAST_NO_TIMEOUT UINT32_MAX
struct holdfast_options {
    const char *urls;
    const char *access_key;
    const char *ca;
    const char *host;
    const char *name;
    bool is_copy;
    uint32_t connect_timeout_ms;
    uint32_t publish_timeout_ms;
    uint32_t outage_timeout_ms;
    uint32_t answer_timeout_ms;
    uint32_t grace_ms;
    uint32_t close_timeout_ms;
    uint32_t heartbeat_ms;
    uint32_t max_pending;
    holdfast_log_cb *log;
    holdfast_listener_cb *listener;
    holdfast_begin_span_cb *begin_span;
    holdfast_end_span_cb *end_span;
    void *context;
    uint64_t reserved[32];
};
int holdfast_create(const struct holdfast_options *options,
                    struct holdfast **ret_client,
                    struct holdfast_error *error);
int holdfast_connect(const struct holdfast_options *options,
                     struct holdfast **ret_client,
                     struct holdfast_error *error);
void holdfast_stop(struct holdfast *client);
int holdfast_close(struct holdfast *client, struct holdfast_error *error);
int holdfast_declare_queue(struct holdfast *client,
                           const char *name,
                           const char *settings,
                           struct holdfast_error *error);
int holdfast_declare_topic(struct holdfast *client,
                           const char *name,
                           const char *settings,
                           struct holdfast_error *error);
struct holdfast_subscription {
    const char *topic;
    const char *kinds;
    const char *prefix;
    const char *settings;
    const char *policy;
    const char *policy_scope;
    const char *form;
    uint64_t reserved[16];
};
int holdfast_declare_subscription(struct holdfast *client,
                                  const char *name,
                                  const struct holdfast_subscription *subscription,
                                  struct holdfast_error *error);
int holdfast_bind(struct holdfast *client,
                  const char *queue,
                  const struct holdfast_subscription *subscription,
                  struct holdfast_error *error);
int holdfast_promote(struct holdfast *client,
                     const char *queue,
                     const char *id,
                     struct holdfast_error *error);
#define HOLDFAST_ID_SIZE 37
#define HOLDFAST_ZERO    (-1)
struct holdfast_attribute {
    const char *name;
    const char *value;
};
struct holdfast_publication {
    const char *text;
    const char *json;
    const void *body;
    size_t size;
    bool is_binary;
    const char *key;
    int durability;
    int delay_secs;
    uint32_t ttl_secs;
    uint32_t priority;
    const char *dedupid;
    uint64_t deliver_at_ms;
    const char *job_id;
    bool replaces_job;
    const char *kind;
    const char *subject;
    const char *traceparent;
    const char *tracestate;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;
    uint32_t timeout_ms;
    uint64_t reserved[16];
};
enum holdfast_job_result {
    HOLDFAST_JOB_NONE,
    HOLDFAST_JOB_CREATED,
    HOLDFAST_JOB_KEPT,
    HOLDFAST_JOB_REPLACED,
    HOLDFAST_JOB_IN_FLIGHT,
};
struct holdfast_publish_result {
    char id[HOLDFAST_ID_SIZE];
    uint32_t subscribers;
    bool is_duplicate;
    enum holdfast_job_result job;
    uint64_t reserved[8];
};
struct holdfast_outcome {
    struct holdfast_publish_result result;
    struct holdfast_error error;
};
typedef void holdfast_confirm_cb(const struct holdfast_publish_result *result,
                                 const struct holdfast_error *error,
                                 void *context);
int holdfast_publish(struct holdfast *client,
                     const char *queue,
                     const struct holdfast_publication *message,
                     struct holdfast_publish_result *ret_result,
                     struct holdfast_error *error);
int holdfast_publish_many(struct holdfast *client,
                          const char *queue,
                          const struct holdfast_publication *messages,
                          size_t count,
                          struct holdfast_outcome *ret_outcomes,
                          struct holdfast_error *error);
int holdfast_publish_async(struct holdfast *client,
                           const char *queue,
                           const struct holdfast_publication *message,
                           holdfast_confirm_cb *confirm,
                           void *context,
                           struct holdfast_error *error);
int holdfast_flush(struct holdfast *client, struct holdfast_error *error);
enum holdfast_job_state {
    HOLDFAST_STATE_WAITING,
    HOLDFAST_STATE_DELAYED,
    HOLDFAST_STATE_RETRYING,
    HOLDFAST_STATE_IN_FLIGHT,
    HOLDFAST_STATE_FINISHED,
};
struct holdfast_job {
    char id[HOLDFAST_ID_SIZE];
    enum holdfast_job_state state;
    uint64_t ready_at_ms;
    char outcome[32];
    uint64_t finished_at_ms;
    uint32_t attempts;
    uint32_t duration_ms;
    char consumer[129];
    char last_error[257];
    uint64_t reserved[64];
};
int holdfast_get_job(struct holdfast *client,
                     const char *queue,
                     const char *job_id,
                     struct holdfast_job *ret_job,
                     struct holdfast_error *error);
int holdfast_cancel_job(struct holdfast *client,
                        const char *queue,
                        const char *job_id,
                        struct holdfast_error *error);
int holdfast_reschedule_job(struct holdfast *client,
                            const char *queue,
                            const char *job_id,
                            uint64_t deliver_at_ms,
                            struct holdfast_error *error);
int holdfast_reschedule_job_after(struct holdfast *client,
                                  const char *queue,
                                  const char *job_id,
                                  uint32_t delay_secs,
                                  struct holdfast_error *error);
struct holdfast_schedule {
    const char *cron;
    const char *time_zone;
    uint32_t every_secs;
    bool skips_overlap;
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
struct holdfast_schedule_status {
    enum holdfast_schedule_state state;
    char failure[256];
    uint64_t next_at_ms;
    uint64_t last_at_ms;
    char last_id[HOLDFAST_ID_SIZE];
    uint64_t published;
    uint64_t skipped;
    bool is_created;
    bool is_changed;
    uint64_t reserved[64];
};
int holdfast_declare_schedule(struct holdfast *client,
                              const char *target,
                              const char *name,
                              const struct holdfast_schedule *schedule,
                              struct holdfast_schedule_status *ret_status,
                              struct holdfast_error *error);
int holdfast_get_schedule(struct holdfast *client,
                          const char *target,
                          const char *name,
                          struct holdfast_schedule_status *ret_status,
                          struct holdfast_error *error);
int holdfast_pause_schedule(struct holdfast *client,
                            const char *target,
                            const char *name,
                            struct holdfast_error *error);
int holdfast_resume_schedule(struct holdfast *client,
                             const char *target,
                             const char *name,
                             struct holdfast_error *error);
int holdfast_delete_schedule(struct holdfast *client,
                             const char *target,
                             const char *name,
                             struct holdfast_error *error);
struct holdfast_message {
    const char *queue;
    const char *id;
    const char *body;
    size_t size;
    bool is_binary;
    bool is_json;
    uint32_t deliveries;
    uint64_t received_at_secs;
    const char *key;
    const char *traceparent;
    const char *tracestate;
    void *span_data;
    const struct holdfast_attribute *attributes;
    size_t attribute_count;
    const char *kind;
    const char *subject;
    uint64_t sequence_number;
    uint64_t accepted_at_ms;
    bool is_replayed;
    const char *frame;
};
enum holdfast_verdict {
    HOLDFAST_ACK,
    HOLDFAST_RETRY,
    HOLDFAST_REJECT,
    HOLDFAST_KEEP,
};
typedef enum holdfast_verdict holdfast_handler_cb(struct holdfast_message *message, void *context);
typedef enum holdfast_verdict
holdfast_batch_handler_cb(struct holdfast_message *const *messages, size_t count, void *context);
const char *holdfast_get_attribute(const struct holdfast_message *message, const char *name);
enum holdfast_verdict holdfast_retry(struct holdfast_message *message, const char *reason);
enum holdfast_verdict
holdfast_retry_after(struct holdfast_message *message, uint32_t delay_secs, const char *reason);
enum holdfast_verdict
holdfast_snooze(struct holdfast_message *message, uint32_t delay_secs, const char *reason);
enum holdfast_verdict holdfast_reject(struct holdfast_message *message, const char *reason);
int holdfast_publish_on_ack(struct holdfast_message *message,
                            const char *to,
                            const struct holdfast_publication *output,
                            struct holdfast_error *error);
int holdfast_settle(struct holdfast_message *message, enum holdfast_verdict verdict);
enum holdfast_cancellation {
    HOLDFAST_NOT_CANCELLED,
    HOLDFAST_CANCEL_TIMEOUT,
    HOLDFAST_CANCEL_REVOKED,
    HOLDFAST_CANCEL_SESSION_LOST,
    HOLDFAST_CANCEL_SHUTDOWN,
};
enum holdfast_cancellation holdfast_cancelled(const struct holdfast_message *message);
enum holdfast_cancellation holdfast_sleep(const struct holdfast_message *message,
                                          uint32_t duration_ms);
struct holdfast_consumer;
struct holdfast_consume_options {
    holdfast_handler_cb *handler;
    holdfast_batch_handler_cb *batch_handler;
    void *context;
    uint32_t concurrency;
    uint32_t prefetch;
    uint32_t timeout_ms;
    uint32_t batch_size;
    uint32_t batch_wait_ms;
    uint64_t max_messages;
    uint32_t idle_timeout_ms;
    bool requeues_kept;
    uint64_t reserved[16];
};
int holdfast_consume(struct holdfast *client,
                     const char *queue,
                     const struct holdfast_consume_options *options,
                     struct holdfast_error *error);
int holdfast_consumer_start(struct holdfast *client,
                            const char *queue,
                            const struct holdfast_consume_options *options,
                            struct holdfast_consumer **ret_consumer,
                            struct holdfast_error *error);
void holdfast_consumer_stop(struct holdfast_consumer *consumer);
int holdfast_consumer_wait(struct holdfast_consumer *consumer, struct holdfast_error *error);
#ifdef __cplusplus
}
#endif
#endif
