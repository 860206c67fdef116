/* The simulated clients of transactions (rpc/transaction.h) and their checks.
 *
 * Like an AMQP connection, each connection has two broker clients. Its coordinator commits
 * transactions without a login, and its link consumes from the queue LEDGER_SOURCE. There are two
 * kinds of transactions:
 *
 * - A creation sends each of several new items to both LEDGER_SOURCE and LEDGER_JOURNAL.
 * - A move acks items that the link has received, and sends them to LEDGER_TARGET.
 *
 * One connection settles like AMQP 0-9-1, whose commits skip deleted messages. In some runs, an
 * operator ends consumers and LEDGER_SOURCE has an ack timeout.
 *
 * Nothing else removes a message, so each item in the journal is in exactly one of the other two
 * queues.
 *
 * Some runs have a third connection, the worker, which uses its own queues (client_worker.c). */
#ifndef HF_SIM_TRANSACTIONS_H
#define HF_SIM_TRANSACTIONS_H

#include "tests/sim/conn.h"

#define LEDGER_SOURCE       "ledger-source"
#define LEDGER_TARGET       "ledger-target"
#define LEDGER_JOURNAL      "ledger-journal"
#define LEDGER_TRANSACTIONS 400
#define LEDGER_ITEMS        4 /* The maximum number of items in one transaction. */
#define LEDGER_HELD         8

#define WORKER_INPUT   "worker-input"
#define WORKER_BURST   4 /* The number of inputs that are created together. */
#define WORKER_STEPS   32
#define WORKER_INPUTS  200
#define WORKER_OUTPUTS 600

struct sim_client;

enum ledger_outcome {
    LEDGER_UNKNOWN, /* The client has no reply. */
    LEDGER_COMMITTED,
    LEDGER_REJECTED,
};

/* A transaction that a client has sent. Its index is its context. A message body starts with the
 * number of its item and the index of the transaction that sent it. */
struct ledger_transaction {
    uint64_t sent_us;
    bool is_move;
    bool is_invalid; /* True if the broker must reject the last send. */
    bool is_synced;  /* True if a send has durability 2. */
    bool is_chained;
    uint32_t items;
    enum ledger_outcome outcome;
    /* The id of each item's message in LEDGER_JOURNAL or LEDGER_TARGET, from the reply. */
    struct uuid ids[LEDGER_ITEMS];
};

/* The state of the worker's connection. */
struct worker_channel {
    uint32_t requests; /* The number of pending transactions. */
    bool has_failed;   /* If set, the steps are sent again when no transaction is pending. */
    /* The publishes and acks that have no result yet. The first `sent` of them are on their way. */
    uint32_t count, sent;
    struct worker_step {
        bool is_ack;
        struct uuid id;
        uint32_t input;
        uint32_t output;
    } steps[WORKER_STEPS];
};

struct sim_worker {
    uint32_t client; /* The id of its coordinator, or 0 if the run has no worker. */
    bool has_queues;
    uint32_t input_count;
    uint32_t output_count;
    bool is_confirmed[WORKER_INPUTS];
    uint64_t connections[WORKER_OUTPUTS]; /* The connection that has published each output. */
    struct worker_channel channel;
};

struct transaction_ledger {
    struct sim_worker worker;
    uint32_t item_count;
    uint32_t count; /* The number of elements of `transactions` in use. */
    struct ledger_transaction transactions[LEDGER_TRANSACTIONS];
};

/* The state of a coordinator. The next element of sim.clients is its link. */
struct ledger_client {
    uint64_t heard_us;
    uint64_t limit;      /* The total number of deliveries that the link has allowed. */
    uint32_t next_reply; /* The lowest transaction index that the next reply may have. */
    bool skips_deleted;  /* See settle_fields.may_be_deleted. */
    bool has_failed;     /* True if the latest reply was an error. */
    uint32_t held_count;
    struct ledger_delivery {
        struct uuid id;
        uint32_t item;
        uint32_t seq; /* See settle_fields.delivery_seq. */
    } held[LEDGER_HELD];
};

/* client_transactions.c */
void ledger_wake(struct sim *s, struct sim_client *c);

/* Handles an RPC message that has reached a coordinator or its link. */
void ledger_got(struct sim *s, struct sim_client *c, const struct rpc_msg *rpc);

/* client_worker.c. c is the worker's coordinator. */

/* Sends the worker's next requests, and returns the number of inputs that it holds. */
uint32_t worker_act(struct sim *s, struct sim_client *c);

/* Handles a delivery that has reached the worker's link. */
void worker_got_input(struct sim *s, const struct sim_client *c, const struct delivery *d);

/* Handles the reply to one of the worker's transactions. May drop the connection. */
void worker_replied(struct sim *s, struct sim_client *c, const struct request *r);

/* Checks the worker's queues in the final state. */
void worker_finish(struct sim *s, const struct state *state);

/* checker_transactions.c */

/* Checks and records the reply to a transaction when it reaches the coordinator. */
void ledger_replied(struct sim *s, struct ledger_client *k, const struct request *r);

/* Checks that the state has no partial transaction. Call it after each applied log entry. */
void ledger_check_balance(struct sim *s, const struct state *state);

/* Applies the mutants of settlements to a transaction that the broker is about to handle. */
void ledger_mutate(struct broker *b, struct request *r);

/* Checks the final state against the replies that the clients have received. */
void ledger_finish(struct sim *s, const struct state *state);

#endif
