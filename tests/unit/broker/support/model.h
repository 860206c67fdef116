/* A model test in which many random clients use one broker and check its output.
 *
 * The following properties must hold, even if the leader changes at any moment:
 * - Replies arrive in the order of the requests.
 * - A confirmed message of durability 1 or 2 exists until a client requests its ack or
 *   its deletion from the queue or the dead-letter queue.
 * - A message whose ack was confirmed is deleted and is never delivered again.
 * - Only consumers receive deliveries. */
#ifndef HF_TESTS_BROKER_MODEL_H
#define HF_TESTS_BROKER_MODEL_H

#include "base/container/map.h"
#include "tests/unit/broker/support/world.h"

#define MODEL_CLIENTS  20
#define MODEL_RECEIVED 16
#define MODEL_SESSIONS 32
#define MODEL_MESSAGES 200000

struct model_message {
    struct map_node in_by_id;
    struct uuid id;
    uint8_t durability;
    bool is_confirmed;   /* True if the publish was confirmed. */
    bool may_be_removed; /* True if an ack or a delete was requested. */
    bool is_acked;       /* True if an ack was confirmed. */
};

struct model_client {
    uint64_t conn; /* The connection id, or 0 if the client is not connected. */
    enum login_role role;
    enum queue_type type;
    uint64_t request_count;
    uint64_t reply_count;
    bool is_open; /* True if the login was confirmed. */
    bool is_done; /* If set, the client sends no further requests. */
    struct uuid received[MODEL_RECEIVED];
    size_t received_count;
};

struct model {
    struct world world;
    uint64_t random;
    uint64_t next_conn;
    struct model_client clients[MODEL_CLIENTS];
    struct uuid sessions[MODEL_SESSIONS];
    size_t session_count;
    struct map by_id;
    struct model_message *messages;
    size_t message_count;
    uint64_t delivered;
    uint64_t acked;
    uint64_t resumed;
    uint64_t terms;
    bool is_paused;
};

/* Starts a leader that has the queue "demo" and no clients. */
void model_init(struct model *m, uint64_t seed);

/* Frees the model. */
void model_fini(struct model *m);

/* Returns a random number below limit. */
uint64_t model_random(struct model *m, uint64_t limit);

/* Performs one random event. */
void model_event(struct model *m);

/* Drains the broker's output and checks it against the clients' expectations. */
void model_receive(struct model *m);

/* Commits all batches and checks the state against the confirmations. */
void model_settle(struct model *m);

/* Allocates a request of the client, with a sequence number in its context. */
struct request *model_request(struct model *m, struct model_client *client, enum rpc_kind kind);

/* Returns the model's record of a message, and creates it if necessary. */
struct model_message *model_message(struct model *m, const struct uuid *id);

/* Marks all clients as disconnected. */
void model_forget_clients(struct model *m);

#endif
