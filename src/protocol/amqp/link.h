/* Declares the functions for the lifetime of a link and its deliveries, its requests to the broker
 * and its memory. internal.h defines the types. All functions run on the connection's network
 * thread. */
#ifndef HF_PROTOCOL_AMQP_LINK_H
#define HF_PROTOCOL_AMQP_LINK_H

#include "protocol/amqp/error.h"
#include "protocol/amqp/index.h"
#include "rpc/rpc.h"

struct amqp;
struct amqp_link;
struct amqp_sending;
struct amqp_session;
struct amqp_unsettled;

/* Creates a link in the session. If out of memory, ends the connection and returns
 * NULL. */
struct amqp_link *amqp_link_new(struct amqp *a, struct amqp_session *session, uint32_t handle);
/* Creates a request that goes to the broker at the end of the event loop iteration. The
 * caller fills in its fields. size is the number of bytes that the request will own. If
 * out of memory, ends the connection and returns NULL. */
struct request *amqp_link_request(
    struct amqp *a, struct amqp_link *link, enum rpc_kind kind, struct slice context, size_t size);

/* Sends a barrier (transaction_new_barrier()) as a request of the link, if the client has settled
 * deliveries on it. When the link has no pending requests any more, all its outcomes are durable. If
 * out of memory, ends the connection. */
void amqp_link_confirm_outcomes(struct amqp *a, struct amqp_link *link);

/* Stops the link, and detaches it with an error once the broker has replied to all its
 * requests. If the link has already failed, the first error is used. */
void amqp_link_fail(struct amqp *a, struct amqp_link *link, struct amqp_error error);
/* Works like amqp_link_fail(), but reports another reason than CUTOFF_REFUSED to the operator. */
void amqp_link_cut_off(struct amqp *a,
                       struct amqp_link *link,
                       enum cutoff cutoff,
                       struct amqp_error error);
/* Stops the transfers of a link that the client has ended, and sets is_leaving. */
void amqp_link_leave(struct amqp *a, struct amqp_link *link);
/* Returns true if one of the link's deliveries is in a transaction. */
bool amqp_link_is_in_transaction(const struct amqp_link *link);
/* Frees the link. The broker requeues the link's unacknowledged messages. */
void amqp_link_free(struct amqp *a, struct amqp_link *link);
/* Frees a link that the client has ended. If some of the link's deliveries are in a
 * transaction, the link is not freed yet. It moves to the internal session a->held, and
 * only its other deliveries are requeued. */
void amqp_link_close(struct amqp *a, struct amqp_link *link);
/* Frees a link in a->held if it has no deliveries and no pending requests. */
void amqp_link_free_if_unused(struct amqp *a, struct amqp_link *link);

/* Frees the link's stored attach performative, if there is one. */
void amqp_link_forget_attach(struct amqp *a, struct amqp_link *link);

/* Discards the frames that a producer has sent for its current message. */
void amqp_link_forget_parts(struct amqp *a, struct amqp_link *link);
/* Removes d from the link's waiting list. The caller takes ownership of d. */
void amqp_link_unqueue(struct amqp_link *link, struct delivery *d);

/* Removes an unsettled delivery from its session, link and transaction, and frees it. */
void amqp_unsettled_free(struct amqp_unsettled *u);
/* Frees a delivery that has ended before the client sent an outcome, for example
 * because of an ack timeout. If the client later sends an outcome for it in a
 * transaction, that transaction fails. */
void amqp_unsettled_drop(struct amqp_unsettled *u);
/* Asks the broker to requeue the delivery's message with this outcome, and frees the delivery. */
void amqp_unsettled_requeue(struct amqp *a, struct amqp_unsettled *u, enum outcome outcome);
/* Marks a delivery that is in a transaction as settled by the client. */
void amqp_unsettled_mark_settled(struct amqp_unsettled *u);
/* Reports the connection's memory to src/net in stream.stored_bytes. The structs of
 * logged-in links and their sessions are left out, because the broker's limit on the
 * number of links already bounds them. */
void amqp_account(struct amqp *a);
/* Adds the size of the message's body to this connection's memory if the link is
 * currently sending that message. Call it when the queue has released the body, so that
 * only this connection keeps it in memory. */
void amqp_account_sending(struct amqp *a, const struct amqp_link *link, const struct uuid *message);

/* Frees the delivery that a session was sending, and clears *sending. */
void amqp_sending_fini(struct amqp *a, struct amqp_sending *sending);

#endif
