/* Defines the broker's interface to gateways. Each node has a gateway, which forwards
 * the requests of that node's clients to the leader and keeps the clients connected
 * across leader changes (gateway/gateway.h).
 *
 * The broker gives each gateway a small number, called its origin. The pair (origin,
 * conn) identifies a client. Origin 0 is used for operator commands and tests. For all
 * other origins, the broker also stores replies in the Raft log, so that they survive a
 * failover (broker/core/reply_log.h).
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_GATEWAYS_H
#define HF_BROKER_GATEWAYS_H

#include "rpc/reattach.h"

/* The maximum number of gateways that the broker serves at once. */
#define BROKER_ORIGINS (LIMIT_PEERS + 1)

struct broker;

/* Registers a gateway and returns its origin, the number by which the broker identifies
 * it from now on. Numbers that were used recently are avoided. `gateway` is the
 * gateway's own unique id, which marks the replies that the broker stores for it in the
 * Raft log. */
uint16_t broker_open_origin(struct broker *b, uint64_t gateway);
/* Unregisters the gateway with this origin number and ends all of its clients. Unlike
 * in a normal close, the broker does not learn how many deliveries each client was
 * sent. broker_take_rpcs() may still return output for these clients afterwards. All
 * gateways are unregistered when this node stops leading. */
void broker_close_origin(struct broker *b, uint16_t origin);
/* Stops or resumes new deliveries to the consumers and long polls of the registered
 * gateway with this origin number.
 *
 * The consumers keep their place in the delivery order and their unacked messages, and
 * their requests are still handled. Copy subscribers are not paused, because a copy
 * cannot go to another consumer instead. Takes time proportional to the number of
 * clients and polls. */
void broker_pause_origin(struct broker *b, uint16_t origin, bool is_paused);
/* Reports a delivery that never left this node, just before broker_close_origin() for
 * its gateway. If it was for an AMQP link, the message is requeued without counting as
 * delivered. d is borrowed. */
void broker_mark_undelivered(struct broker *b, const struct delivery *d);

/* Restores a client that was logged in under the previous leader, from the state that
 * its gateway sent in `attach`. Takes ownership of `attach`. The client is sent the
 * messages that it missed. It is sent RPC_CLOSE instead if its queue, credentials or
 * session are no longer valid. */
void broker_reattach(struct broker *b, struct reattach *attach);
/* Starts or ends the wait for gateways to reattach their clients. During the wait, the
 * broker retains sessions of the previous epoch that would otherwise end without their
 * connection. These are AMQP links and sessions that never received a message. The broker also
 * retains temporary queues during the wait (broker/lifecycle/temporary.h). */
void broker_await_gateways(struct broker *b, bool is_awaiting);
/* Moves all committed but unsent output to `out`, even if output is paused. Call it
 * just before this node stops leading, and pass the deliveries for this node's clients
 * to gateway_save_unsent(). A presettled (at-most-once) delivery would otherwise be
 * lost, because its message has already left the queue. The output must not be sent to
 * clients directly. */
void broker_take_unsent(struct broker *b, struct mail_list *out);

/* Returns true if independent clients are active (broker/tenant/contention.h). */
bool broker_is_contended(const struct broker *b);

/* Locates a message body in a log entry. The gateway that published it still has the
 * body in a pending request, so the entry can be sent to that node without it. */
struct body_ref {
    uint64_t conn;
    uint32_t number; /* The request's sequence number. */
    uint16_t origin;
    uint16_t message_index; /* The message's index in an API request or transaction. */
    uint32_t offset;        /* The body's offset in the entry. */
    uint32_t size_bytes;
};

#endif
