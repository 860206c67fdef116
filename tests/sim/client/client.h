/* Internal declarations that all kinds of simulated client share. */
#ifndef HF_SIM_CLIENT_H
#define HF_SIM_CLIENT_H

#include "tests/sim/backlog.h"
#include "tests/sim/batches.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/conn.h"
#include "tests/sim/links.h"
#include "tests/sim/producer.h"
#include "tests/sim/pull.h"
#include "tests/sim/routing.h"
#include "tests/sim/sim.h"
#include "tests/sim/topics.h"
#include "tests/sim/transactions.h"

#define CLIENT_OPS         16 /* The maximum number of pending requests. */
#define CLIENT_PATIENCE_US 60000000

enum client_kind {
    CLIENT_PUBLISHER,
    CLIENT_SUBSCRIBER,
    CLIENT_ADMIN,
    CLIENT_COPY_PUBLISHER,
    CLIENT_COPY_SUBSCRIBER,
    CLIENT_PULL,
    CLIENT_LINK,
    CLIENT_TOPIC,
    CLIENT_BACKLOG,
    CLIENT_LEDGER, /* A coordinator of transactions. */
    CLIENT_LEDGER_LINK,
    CLIENT_ROUTED,
    CLIENT_MOVE,
};

enum op_kind {
    OP_LOGIN,
    OP_PUBLISH, /* Includes a publish inside a login. */
    OP_SETTLE,
    OP_CAPACITY,
    OP_LOGOUT,
    OP_ADMIN,
    OP_COPY, /* A publish to the copy queue. */
};

/* A pending request. Its number is sent as the request's context. */
struct op {
    uint64_t number;
    enum op_kind kind;
    bool is_reported; /* True if the checker has seen the broker send the reply. */
    bool is_ack;      /* For OP_SETTLE: true for an ack, false for a nack. */
    /* For OP_SETTLE: true if the nack requeues the message. */
    bool is_return;
    bool is_retry;  /* If is_return is set: true for a retry, and false for an unseen message. */
    bool was_held;  /* For OP_SETTLE: true if the session had the message in flight. */
    bool is_resume; /* For OP_LOGIN: true if the login resumes a consumer session. */
    bool is_replay;
    enum admin_command command;
    uint32_t capacity;
    uint32_t value; /* The new value of the setting, for a setcfg request. */
    uint64_t seq;   /* The sequence number of a producer's publish, or 0. */
    struct known *message;
    uint64_t sent_us;
};

/* Identifies a copy message by its publisher's connection and its sequence number on
 * that connection. */
struct copy_mark {
    uint64_t conn;
    uint64_t number;
};

struct redrive {
    /* The paged-out message whose redrive must be requested again, or NULL. */
    struct known *wanted;
    struct known *message; /* The message being redriven, or NULL if there is none. */
    uint32_t node;
    uint32_t incarnation;
    uint64_t lead;
    uint64_t batch;
};

struct sim_client {
    uint32_t id;
    enum client_kind kind;
    bool is_open; /* True if the client is logged in. */
    bool is_gone; /* True if the client has left permanently. */
    /* True if the subscriber has started a new session since publishing stopped. */
    bool is_fresh;
    bool is_move_operator; /* True for the CLIENT_MOVE that changes the fence. */
    uint32_t window;
    struct sim_conn *conn; /* NULL while disconnected. */
    struct op ops[CLIENT_OPS];
    uint64_t first_op; /* The operations first_op to next_op - 1 are pending. */
    uint64_t next_op;
    uint64_t wake_number;
    uint64_t timeout_us;           /* CLIENT_PATIENCE_US for a client that outlasts any outage. */
    struct known_session *session; /* The subscriber's session, or NULL. */
    uint64_t resume_us;            /* The earliest time at which the client resumes its session. */
    uint64_t give_up_us;
    uint64_t leave_us;
    struct redrive redrive; /* Used only by administrator clients. */
    struct sim_batch batch;
    struct producer_client producer;
    struct pull_client pull;
    struct link_client link;
    struct topic_client topic;
    struct deep_client deep;
    struct ledger_client ledger;
    /* The number of copy messages published on this connection. */
    uint64_t copy_number;
    /* The connection on which the messages in `copies` were received. */
    uint64_t copies_conn;
    /* The leader epoch in which the messages in `copies` were received. A failover can
     * lose or repeat copy messages. */
    uint64_t copies_epoch;
    /* The last copy message delivered from each publisher. */
    struct copy_mark copies[SIM_CLIENTS_MAX];
};

static inline bool
client_is_of_ledger(const struct sim_client *c)
{
    return c->kind == CLIENT_LEDGER || c->kind == CLIENT_LEDGER_LINK;
}

/* client.c */

/* Returns the client's pending request with this number, or NULL. */
struct op *client_op(struct sim_client *c, uint64_t number);

/* Returns true if the client has fewer than the maximum number of pending requests. */
bool client_has_capacity(const struct sim_client *c);
/* Allocates the record of a new pending request (an operation). client_has_capacity()
 * must be true. */
struct op *client_begin(struct sim *s, struct sim_client *c, enum op_kind kind);
/* Creates a request with the operation's number as its context. */
struct request *client_request(const struct sim_client *c, const struct op *op, enum rpc_kind kind);

/* Sends a request and takes ownership of it. */
void client_send(struct sim *s, struct sim_client *c, struct request *r);
/* Opens a connection and creates a login request for the caller to complete and send.
 * Returns false if the connection is refused. */
bool client_connect(struct sim *s,
                    struct sim_client *c,
                    enum op_kind kind,
                    enum login_role role,
                    struct request **ret_request);
/* Closes the client's connection, if any. Pending requests get an unknown outcome. */
void client_drop(struct sim *s, struct sim_client *c);

/* Sets the client's timer, which cancels any earlier one. */
void client_wake_in(struct sim *s, struct sim_client *c, uint64_t us);
/* Returns true if the oldest pending request has timed out. */
bool client_has_timed_out(const struct sim *s, const struct sim_client *c);

/* client_publish.c */
void publisher_wake(struct sim *s, struct sim_client *c);
/* Fills in a publish request with a new message. */
void client_fill_publish(struct sim *s, struct op *op, struct publish_fields *publish);

/* client_admin.c */
void admin_wake(struct sim *s, struct sim_client *c);

/* Starts an administrator's redrive or polls its outcome (client_redrive.c). */
void client_redrive(struct sim *s, struct sim_client *c);

/* client_copy.c */
void copy_wake(struct sim *s, struct sim_client *c);
/* Records that a copy publish has reached the leader. */
void copy_on_request(struct sim_conn *conn, const struct blob *body);
/* Checks a copy delivery when the broker sends it. */
void copy_emitted(struct sim *s, const struct sim_conn *conn, const struct delivery *d);

/* Checks the reply to a copy publish. */
void copy_reported(struct sim *s, const struct sim_conn *conn, const struct reply *reply);

/* client_subscribe.c */

/* Returns true if the subscriber uses the WebSocket protocol's extended mode. */
static inline bool
subscriber_is_extended(const struct sim_client *c)
{
    return c->id % 2 == 1;
}

void subscriber_wake(struct sim *s, struct sim_client *c);

/* Handles a reply that has reached a subscriber. */
void
subscriber_reply(struct sim *s, struct sim_client *c, const struct op *op, const struct request *r);

/* Handles a delivery that has reached a subscriber. */
void subscriber_got(struct sim *s, struct sim_client *c, const struct delivery *d);

/* Acks or nacks a message when its timer fires. `key` is the checker's serial number of
 * the message. */
void subscriber_settle_time(struct sim *s, struct sim_client *c, uint64_t key);
/* Handles the loss of the subscriber's connection. */
void subscriber_away(struct sim *s, struct sim_client *c);

/* A flag in the number of an EVENT_CLIENT, which makes the client settle a message. */
/* The low bits are the checker's serial number of the message. */
#define CLIENT_SETTLES (UINT64_C(1) << 62)

/* --- Moves to another cluster: client_move.c --- */

#define MOVE_QUEUE "moving"

/* Returns true if this run has a queue that moves. */
bool move_is_simulated(const struct sim *s);
/* Allocates the state of that simulation. The caller frees it with mem_free(). */
struct move_world *move_world_new(void);
void move_wake(struct sim *s, struct sim_client *c);
void move_got(struct sim *s, struct sim_client *c, const struct api_request *reply);
/* Checks the final state, if the run has a queue that moves. */
void move_finish(struct sim *s, const struct state *state);

#endif
