/* Handles the ack, nack, capacity and logout requests of distribute subscribers. */
#ifndef HF_BROKER_SETTLE_H
#define HF_BROKER_SETTLE_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct message;
struct leader_queue;

/* Removes and frees a message that is delivered at most once. Returns the batch that the delivery
 * must wait for. The delivery confirms the removal, which is therefore as durable as the message. */
uint64_t settle_message(struct broker *b, struct leader_queue *lq, struct message *m);
/* Works like settle_message() for an ack from a consumer that has a name but no session. */
uint64_t
settle_lease(struct broker *b, struct leader_queue *lq, struct message *m, struct slice consumer);

/* Returns the message of the delivery that `settle` names. Returns NULL if that delivery is no
 * longer in flight to the consumer c, even if c has received the message again. */
struct message *settle_find_delivery(const struct client *c, const struct settle_fields *settle);

/* Returns 0 if the consumer c may settle its message m with this outcome, or else an error code. */
enum failure settle_check_outcome(const struct client *c,
                                  const struct message *m,
                                  const struct settle_fields *settle);

/* Applies an outcome that has passed settle_check_outcome(), and stores its reason. Returns the
 * batch that the reply must wait for. m may be freed. The caller must call consumer_update() and
 * dispatch(). */
uint64_t settle_apply(struct broker *b,
                      struct client *c,
                      struct message *m,
                      const struct settle_fields *settle);

/* Handles a settlement of a message that is not in flight to the consumer c, which may be a
 * withdrawn job. Returns the code of the reply. The caller must call consumer_update(). */
enum failure settle_absent(struct broker *b, struct client *c, const struct uuid *id);

/* Records that the consumer c has responded to a delivery, which ends a stall
 * (broker/delivery/ack_timeout.h). The caller must call consumer_update(). */
void settle_record_response(struct broker *b, struct client *c);

/* Applies an ack, reject or release request to an unacked message, and dispatches.
 * Takes ownership of r and replies to it. */
void settle_handle(struct broker *b, struct client *c, struct request *r);

/* Changes the session's capacity, and dispatches. Takes ownership of r and replies to
 * it. */
void capacity_handle(struct broker *b, struct client *c, struct request *r);

/* Ends the session, frees the client and dispatches. Takes ownership of r and replies
 * to it. */
void logout_handle(struct broker *b, struct client *c, struct request *r);

#endif
