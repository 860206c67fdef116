/* The simulated clients that build up a backlog and drain it, and their checks.
 *
 * One publisher sends batches with priorities, delays, times to live and message keys to
 * the queue "deep". About half of the messages have the same key. Two consumers work only
 * part of the time, so the queue is usually larger than the resident budget. The publisher
 * also acts as the operator, which redrives, moves and purges, and cancels, replaces and
 * reschedules the two thirds of the messages that have job ids. It fills and deletes a
 * second queue, "spare", and restores the trash to it (checker_trash.c). */
#ifndef HF_SIM_BACKLOG_H
#define HF_SIM_BACKLOG_H

#include "broker/operator/operate.h"
#include "rpc/api_request.h"
#include "tests/sim/sim.h"

#define DEEP_QUEUE       "deep"
#define DEEP_DEAD_QUEUE  "deep-dead"
#define DEEP_SPARE_QUEUE "spare"
#define DEEP_MESSAGES    250
#define DEEP_DELIVERIES  2 /* The delivery limit. */
#define DEEP_KEY_LIMIT   2

struct sim_client;

struct deep_client {
    bool is_publisher;
    uint64_t conn; /* The connection with a pending request, or 0. */
    uint64_t asked_us;
    uint32_t first; /* The number of the first message in the last send request. */
    /* The receipt handles of the last reply that contained messages. */
    struct api_receipt_handle handles[API_ENTRIES];
    uint8_t handle_count;
    /* Handles that the consumer has abandoned. It uses them for a delete at old_us,
     * when their messages may be paged out. */
    struct api_receipt_handle old[API_ENTRIES];
    uint8_t old_count;
    uint64_t old_us;
};

/* A message of the queue "deep". Its number starts at 1 and is part of its body. */
struct deep_message {
    struct uuid id;
    struct message_fields fields; /* The fields with which the message was sent. */
    uint64_t confirmed_us;
    uint64_t first_ready_ms; /* The ready time at its first delivery, or 0. */
    uint64_t rescheduled_ms; /* The latest due time that a leader has accepted for it, or 0. */
    uint64_t gone_us;        /* When a delete was confirmed, or 0. */
    bool is_cancelled;       /* True if that delete was the cancellation or replacement of a job. */
    /* The end of the lease that a consumer has received and not yet begun to settle, or 0. */
    uint64_t running_until_ms;
    /* The end of the lease that a confirmed cancellation found, or 0, and its epoch_floor_ms. */
    uint64_t withdrawn_until_ms;
    uint64_t withdrawn_epoch_ms;
    uint32_t job;      /* The number in the job id, or 0 if there is none. */
    uint32_t replaces; /* The message that the leader deleted to store this one, or 0. */
    /* True if a client has tried to delete or purge the message, or if it can expire. */
    bool may_be_gone;
    /* True if the message was paged out to a shared segment while a consumer was idle. The
     * next two fields have the leader epoch and the queue's count of deliveries at the last
     * such page-out. */
    bool was_shared;
    uint64_t shared_floor_ms;
    uint64_t shared_delivered;
};

struct deep {
    /* The first group of fields is chosen at the start of the run. */
    enum key_mode key_mode;
    /* The max-messages of DEEP_DEAD_QUEUE, or 0 if that queue is unlimited. It then also has a
     * max-messages-memory, so that either limit can be reached first. */
    uint32_t dead_max;
    /* If set, the queue has exhaust-on=delivery, so a full dead-letter queue suspends its limit. */
    bool awaits_dead_space;
    bool has_dead_queue; /* If set, dead letters go to DEEP_DEAD_QUEUE. */
    bool has_spare_queue;
    uint32_t retention_secs;
    uint32_t ttl_ms; /* The queue's message-ttl-ms, or 0 if it has none. */
    /* The queue's max-length, or 0 if it has none. It then also has a max-priority. */
    uint32_t max_length;
    uint32_t variety;  /* The share of priorities, delays and so on, in per mille. */
    uint32_t failures; /* The share of deliveries that fail, in per mille. */
    uint64_t purge_us; /* When the queue is purged, or 0. */

    bool is_draining; /* True while the consumers work. */
    uint64_t phase_ends_us;
    bool is_purging; /* True from a purge request until its reply. */
    /* The next step of a purge of one message key, and the leader epoch in which that
     * purge runs, or 0. */
    struct bulk bulk;
    uint64_t bulk_epoch;
    /* The cancellation that waits for its commit, if `number` is not 0. */
    struct deep_cancel {
        uint32_t number;
        uint32_t replacement; /* The message that replaces the job, or 0. */
        uint32_t node;
        uint32_t incarnation;
        uint64_t lead;
        uint64_t batch;
        uint64_t until_ms; /* The end of the job's lease, or 0. */
        uint64_t epoch_ms; /* The leader's epoch_floor_ms. */
    } cancel;
    uint32_t rescheduling; /* The number of the job that is being read from disk, or 0. */
    uint32_t count;
    struct deep_message messages[DEEP_MESSAGES + 1];
};

/* client_backlog.c */

/* Chooses the settings of the run. */
void deep_open(struct sim *s);
void deep_wake(struct sim *s, struct sim_client *c);

/* Handles a reply that has reached the client. */
void deep_got(struct sim *s, struct sim_client *c, const struct api_request *reply);

/* checker_backlog.c */

/* Returns the stored job id for a deep_message.job, or an empty slice for 0. */
struct slice deep_job_id(uint32_t job, uint8_t buffer[JOB_STORED_BYTES]);

/* Returns the body, message key and job id of the message with this number, and sets their
 * sizes in *fields. */
struct blob *deep_body(uint32_t number, uint32_t job, struct message_fields *fields);

/* Returns the message with this id, which a reply must have contained. */
struct deep_message *deep_by_id(struct sim *s, const struct uuid *id);

/* Checks a reply that a broker sends to a connected client. */
void deep_reported(struct sim *s, const struct sim_conn *conn, const struct api_request *reply);

/* Checks that the leader of q still waits for each withdrawn job that a consumer runs. */
void deep_check_withdrawn(struct sim *s, const struct queue *q);

/* Checks that no withdrawn job keeps the leader from leasing m. */
void deep_check_overlap(struct sim *s, const struct message *m);

/* Records that the operator starts to purge the messages with this key. */
void deep_try_purge(struct sim *s, struct slice key);

/* Checks the leader's queue after the last step of such a purge. */
void deep_purged(struct sim *s, const struct queue *q, const struct bulk *bulk);

/* Checks a message of any queue that the leader is about to page out to a shared
 * segment. */
void deep_check_shared(struct sim *s, const struct state *state, const struct message *m);

/* Checks that the dead-letter queue is within its limit. */
void deep_check_state(struct sim *s, const struct state *state);

/* Checks that the queue is drained and that no message is lost. */
void deep_finish(struct sim *s, const struct state *state);

#endif
