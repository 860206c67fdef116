/* The pull API's queue in the simulation: its clients and what they may be told. */
#ifndef HF_SIM_PULL_H
#define HF_SIM_PULL_H

#include "rpc/api_request.h"
#include "sim.h"

#define PULL_QUEUE      "pull"
#define PULL_DEAD_QUEUE "pull-dead"
#define PULL_KEY_BYTES  1
#define PULL_RETRY_SECS 1
#define PULL_LEASE_SECS 2 /* at most */

struct sim_client;

/* How a world has set up the queue. */
struct pull_world {
    enum key_mode key_mode; /* its messages have two keys */
    uint32_t deliveries;    /* at most */
    uint32_t retention_secs;
    bool has_runs;
    enum task_kind kind; /* TASK_MOVE: dead letters go to PULL_DEAD_QUEUE */
};

/* What such a client knows. */
struct pull_client {
    uint64_t conn; /* that has a call of its under way, or 0 */
    uint64_t asked_us;
    uint64_t sent;          /* key of the message that it sends */
    uint64_t busy_until_us; /* with the message that it has */
    bool has_handle;
    struct api_receipt_handle handle; /* the last that it was given */
    uint32_t given;                   /* the how manyth time that was, of the message */
    bool is_unsure;                   /* its last send had no answer */
    struct queue_task run;            /* as it was told last */
};

/* client_pull.c */
void pull_wake(struct sim *s, struct sim_client *c);
void
pull_got(struct sim *s, struct sim_client *c, const struct api_request *api_request);

/* checker_pull.c */

struct pull_world pull_world(const struct sim *s);
/* The queue that has the dead letters of q. */
const struct queue *pull_source(const struct state *state, const struct queue *q);
/* A new message; gives its key. */
uint64_t pull_publish(struct sim *s, uint32_t delay_secs);
/* The same each time, with the same dedupid. */
void pull_fill(const struct sim *s, uint64_t key, struct api_send *send);
/* A run is about to be started. */
void pull_try_run(struct sim *s);
/* There are few messages that may be given: the same ones are to come again. */
bool pull_is_short(const struct sim *s);
/* The call is about to be sent: its handle may be used up by it. */
void pull_try(struct sim *s,
              const struct sim_client *c,
              const struct api_request *api_request);
/* How often the message was given to somebody so far. */
uint32_t pull_given(const struct sim *s, const struct api_message *m);
/* An answer leaves its node for a client that listens. */
void pull_reported(struct sim *s,
                   const struct sim_conn *conn,
                   const struct api_request *api_request);
/* A reply is written to a connected client. */
void pull_passed(struct sim *s, const struct api_request *reply);
/* A node is about to release the messages of this reply, so their leases promise nothing. */
void pull_revoked(struct sim *s, const struct api_request *reply);
/* A committed record releases this leased message as undelivered. */
void pull_released(struct sim *s, const struct message *released);
/* The end: what was confirmed is there, but for what may be finished. */
void pull_finish(struct sim *s, const struct state *state);
void pull_free(struct sim *s);

/* checker_run.c */
void
runs_reported(struct sim *s, const struct sim_client *c, const struct queue_task *task);
void runs_look(struct sim *s, const struct state *state); /* of any node, at any time */
void runs_finish(struct sim *s, const struct queue *source);

#endif
