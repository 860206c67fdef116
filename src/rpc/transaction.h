/* Defines the transaction request, RPC_TRANSACTION. It sends messages to named queues and topics
 * and settles deliveries, and either all of that takes effect or none of it.
 *
 * A network thread collects the parts in a struct transaction, and sends the request when the
 * client commits. The leader learns nothing of a transaction before that, so freeing the struct
 * rolls the transaction back. broker/client/transaction.h describes how the leader handles the
 * request.
 *
 * There are two kinds of senders. Both use the id of the connection's first client, which is
 * stream.number:
 *
 * - A WebSocket consumer is logged in, so it leaves transaction.credential zeroed. The leader uses
 *   the credential of the login, and the reply keeps its place among the client's other replies.
 * - An AMQP connection sets transaction.credential and needs no login. Its transactions are
 *   handled and answered in order, but are not ordered with the requests of its links.
 *
 * A successful reply has the shape REPLY_STATUS, and each transaction_send.id is then set. In an
 * error reply, reply.number is 1 more than the index of the send that caused the error, or 0 if
 * no single send caused it. The deliveries of a failed transaction stay in flight.
 *
 * Any thread may call these functions on a transaction that it owns. */
#ifndef HF_RPC_TRANSACTION_H
#define HF_RPC_TRANSACTION_H

#include "rpc/rpc.h"

/* With has_send_results, a target whose name is this prefix and a virtual host stands for the queues
 * of that host that the routing keys of a message name (encoding/amqp091_block.h). It must be
 * optional. No stored name has the prefix. */
#define TRANSACTION_HOST_PREFIX "/"

/* A queue or topic to which a transaction sends. The fields have the same meaning as in struct
 * link_fields. */
struct transaction_target {
    uint16_t name_size;
    char name[STORED_NAME_BYTES];
    bool may_create;
    bool may_share_topic_name;
    /* If set with has_send_results, a send is unroutable if the target does not exist. */
    bool is_optional;
    uint16_t options;
    struct access_verdict verdict;
};

/* What has happened to one send of a request with has_send_results. */
enum send_result {
    SEND_STORED,
    SEND_UNROUTABLE, /* No queue was meant to get the message. */
    /* A queue was at a length limit. Any other queues have the message, so do not retry it. */
    SEND_OVERFLOWED,
    SEND_FAILED,  /* No queue has the message. Only a plain publish has this result. */
    SEND_SKIPPED, /* The send follows one with SEND_FAILED, and has the same code. */
};

struct transaction_send {
    /* The message. The transaction owns the reference publish.body. Sequence numbers of producers
     * are not supported. */
    struct publish_fields publish;
    uint32_t target; /* An index into transaction.targets. */
    /* In a successful reply, the message id. A duplicate gets the id of the original message. */
    struct uuid id;
    /* With has_send_results, a successful reply sets these two fields instead of the id. */
    uint8_t result; /* An enum send_result. */
    uint16_t code;  /* The error code from SEND_OVERFLOWED on, and otherwise 0. */
    /* If set, a plain publish only finds the route of the message, which needs no body. If
     * publish.counted_bytes is not 0, the lookup is a space check instead: it finds no route, and fails
     * only if a shortage would now reject the message with a body of that size. */
    bool is_lookup;
    /* If set, the message enters the trash if it is unroutable (broker/publish/unroutable.h). */
    bool is_kept;
    /* If set, its publisher is told if it is unroutable, so it is not kept for a deleted queue. */
    bool is_returned;
    /* The queues that an exchange has selected for the message, as in a ROUTE record, or NULL. The
     * reply to a lookup sets it. In a commit, it replaces the bindings, or adds to them if one of the
     * queues is gone. The transaction owns the reference. */
    struct blob *route;
};

struct transaction_settlement {
    /* The consumer that received the delivery, as its index among the connection's clients
     * (rpc_client()). A real transaction fails if that consumer has ended. */
    uint32_t client;
    struct settle_fields settle; /* The transaction owns the reference settle.reason. */
    /* In a plain publish, the number of sends that precede the settlement. */
    uint16_t position;
    /* Set by the successful reply to a plain publish: 0, FAILURE_CHAIN_BROKEN if one of those sends
     * has broken the chain, or FAILURE_NO_QUEUE if the consumer has ended. */
    uint16_t code;
};

struct transaction {
    /* For a sender without a login, the access key with which it has authenticated, or
     * KEY_ANONYMOUS. */
    struct credential credential;
    struct actor actor; /* For the audit event if a sender without a login creates a queue. */
    /* True if the request is an ordinary publish that names its queue or topic, as on AMQP's
     * anonymous relay. It must have one send and no settlement. Its message may have durability 0,
     * and the metrics do not count it as a transaction. */
    bool is_plain_publish;
    /* If set, each send has its own result, and neither a missing route nor a queue's length limit
     * fails the request. A plain publish then has 0 to LIMIT_PLAIN_SENDS sends, which are stored one
     * by one up to the first that fails. It creates no target. It may also have up to
     * LIMIT_PLAIN_SENDS settlements, each with its own result. See also transaction_new_barrier(). */
    bool has_send_results;
    /* If set, SEND_OVERFLOWED breaks the chain, unless its code is FAILURE_LENGTH_LIMIT. */
    bool is_overflow_fatal;
    /* If set, the sender reports SEND_UNROUTABLE to its client, so no later reply may precede it. */
    bool reports_unroutable;
    /* True if a send is a lookup or has a route. It needs has_send_results. */
    bool has_routes;
    uint32_t target_count;
    uint32_t send_count;
    uint32_t settlement_count;
    struct transaction_target *targets;
    struct transaction_send *sends;
    struct transaction_settlement *settlements;
    /* The sum of the sizes of all parts, at most LIMIT_TRANSACTION_BYTES. It estimates their
     * memory, and is an upper bound on the size of their encoding. It is not encoded. */
    size_t size_bytes;
};

/* Allocates an empty transaction. Returns NULL if memory is exhausted. */
struct transaction *transaction_new(void) MUST_USE;

/* Allocates a barrier, which is a plain publish without sends and settlements. Its reply shows that
 * the connection's earlier requests are committed, and that its unconfirmed settlements are as
 * durable as their messages. With rpc_msg.is_chained, it only tests the chain. Returns NULL if memory
 * is exhausted. */
struct transaction *transaction_new_barrier(void) MUST_USE;

/* Frees a transaction and its references to message bodies and reasons. t may be NULL. */
void transaction_free(struct transaction *t);

/* Returns a copy that shares the message bodies and reasons by reference. */
struct transaction *transaction_copy(const struct transaction *t) MUST_USE;

/* Appends a send to `target`, which is copied. Takes ownership of publish->body, also on failure.
 *
 * Returns 0, FAILURE_TRANSACTION_SIZE if the transaction would exceed one of the limits
 * LIMIT_TRANSACTION_*, or FAILURE_NO_MEMORY. After an error, the caller must not commit. */
unsigned transaction_add_send(struct transaction *t,
                              const struct transaction_target *target,
                              const struct publish_fields *publish) MUST_USE;

/* Gives the last send a route, which is borrowed. Returns 0 or FAILURE_TRANSACTION_SIZE. */
unsigned transaction_add_route(struct transaction *t, struct blob *route) MUST_USE;

/* Appends the outcome of a delivery to the consumer with the index `client` in the connection.
 * Takes ownership of settle->reason, also on failure. Returns the same errors as
 * transaction_add_send(). */
unsigned transaction_add_settlement(struct transaction *t,
                                    uint32_t client,
                                    const struct settle_fields *settle) MUST_USE;

/* Creates the request that commits t for the connection `conn`, with a copy of `context`. Takes
 * ownership of t, also on failure. Returns NULL if memory is exhausted. */
struct request *
transaction_request_new(struct transaction *t, uint64_t conn, struct slice context) MUST_USE;

/* Returns an upper bound in bytes on the log records and the logged reply that one send to a queue
 * causes. */
size_t transaction_send_bytes(const struct publish_fields *publish);

/* Returns an upper bound in bytes on the log records that one settlement causes. */
size_t transaction_settlement_bytes(const struct settle_fields *settle);

/* Returns the error code of the send with SEND_FAILED in a successful reply, or 0. */
static inline unsigned
transaction_failure(const struct transaction *t)
{
    const struct transaction_send *last = t->send_count == 0 ? NULL : &t->sends[t->send_count - 1];
    return last != NULL && last->result >= SEND_FAILED ? last->code : 0;
}

/* Returns true if rpc is a transaction whose sender needs no login. */
static inline bool
transaction_needs_no_login(const struct rpc_msg *rpc)
{
    return rpc->kind == RPC_TRANSACTION &&
           CONTAINER_OF(rpc, const struct request, rpc)->transaction->credential.key != KEY_NONE;
}

#endif
