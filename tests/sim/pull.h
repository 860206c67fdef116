/* The simulated clients of the SQS and SMQ APIs, which pull messages, and their
 * checks. */
#ifndef HF_SIM_PULL_H
#define HF_SIM_PULL_H

#include "rpc/api_request.h"
#include "tests/sim/sim.h"

#define PULL_QUEUE      "pull"
#define PULL_DEAD_QUEUE "pull-dead"
#define PULL_KEY_BYTES  1
#define PULL_RETRY_SECS 1
#define PULL_LEASE_SECS 2 /* The longest lease that a client requests. */

struct sim_client;

/* The settings of the queue, which depend on the run's world seed. */
struct pull_world {
    /* The key mode. Each message has one of two message keys. */
    enum key_mode key_mode;
    uint32_t deliveries; /* The delivery limit. */
    enum exhaust_on exhaust_on;
    uint32_t retention_secs;
    bool has_content_dedup; /* If set, the clients send no deduplication ids. */
    bool has_tasks;
    enum task_kind kind; /* With TASK_MOVE, dead letters go to PULL_DEAD_QUEUE. */
};

/* The state of one client. */
struct pull_client {
    uint64_t conn; /* The connection with a pending request, or 0. */
    uint64_t asked_us;
    uint64_t sent; /* The checker's serial number of the last message sent. */
    /* When the client finishes processing its current message. */
    uint64_t busy_until_us;
    bool has_handle;
    /* The last receipt handle that the client received. */
    struct api_receipt_handle handle;
    /* How often the message had been delivered when that handle was issued. */
    uint32_t given;
    /* The attempt id of the client's last receive request, or 0 if the client will not repeat that
     * request. */
    uint64_t attempt;
    uint8_t attempt_entries; /* The number of messages that the attempt asks for. */
    bool is_unsure;          /* True if the client's last send request has no reply yet. */
    /* The redrive or move task, as a reply last described it. */
    struct queue_task task;
};

/* client_pull.c */
void pull_wake(struct sim *s, struct sim_client *c);

/* Handles a reply that has reached the client. */
void pull_got(struct sim *s, struct sim_client *c, const struct api_request *api_request);

/* checker_pull.c */

struct pull_world pull_world(const struct sim *s);
/* Returns the queue that contains the dead letters of q, which is either q itself or a
 * separate dead-letter queue. */
const struct queue *pull_source(const struct state *state, const struct queue *q);
/* Registers a new message and returns its serial number, which other functions take as
 * `key`. */
uint64_t pull_publish(struct sim *s, uint32_t delay_secs);
/* Fills in a send request. A retry gets the same body and deduplication id. */
void pull_fill(const struct sim *s, uint64_t key, struct api_send *send);
/* Records an attempt to start a task. */
void pull_try_task(struct sim *s);
/* Returns true if few deliverable messages remain. The queue is kept short so that the
 * same messages are redelivered often. */
bool pull_is_short(const struct sim *s);
/* Checks a message whose lease ends without a delete and counts as an attempt. */
void pull_attempt_counts(struct sim *s, const struct message *leased);
/* Checks that only a full dead-letter queue lets a message of DEEP_QUEUE exceed its delivery limit.
 * That is decided at each lease, or for a message with a job id when it is requeued. */
void order_check_limit(const struct state *s, const struct message *m);
/* Records that a delete or a lease change is about to be sent. */
void pull_try(struct sim *s, const struct sim_client *c, const struct api_request *api_request);
/* Returns the number of deliveries of the message so far. */
uint32_t pull_given(const struct sim *s, const struct api_message *m);
/* Checks a reply that a broker sends to a connected client. */
void
pull_reported(struct sim *s, const struct sim_conn *conn, const struct api_request *api_request);
/* Records that a reply is written to a connected client. */
void pull_passed(struct sim *s, const struct api_request *reply);
/* Records that a node is about to release the messages of this reply, which voids their
 * leases. */
void pull_revoked(struct sim *s, const struct api_request *reply);
/* Records that a committed record releases this leased message as undelivered. */
void pull_released(struct sim *s, const struct message *released);
/* Checks that the final state has every confirmed message that no client tried to
 * delete. */
void pull_finish(struct sim *s, const struct state *state);
void pull_free(struct sim *s);

/* checker_tasks.c */
void tasks_reported(struct sim *s, const struct sim_client *c, const struct queue_task *task);

/* Checks that no message is in both queues and that a finished task has skipped none.
 * It can be called with any node's state at any time. */
void tasks_check_state(struct sim *s, const struct state *state);

/* Checks that no task is running at the end. */
void tasks_finish(struct sim *s, const struct queue *source);

#endif
