/* Creates temporary queues and topics, and deletes every queue or topic whose lifetime has ended.
 *
 * Attributes in the metadata (queue/metadata_fields.h) limit a lifetime, and the first limit that
 * is reached applies:
 *
 * - METADATA_CONNECTION: the queue ends with that connection (broker/core/connection.h). With
 *   METADATA_LINK_LIFETIME, it can end earlier, depending on its links.
 * - METADATA_AUTO_DELETE: the queue ends when it has no consumer, once it has had one.
 *   The consumers of a topic are its subscriptions.
 * - METADATA_EXPIRES_MS: the queue ends after that time without a consumer or other use. Uses are
 *   not logged, so a new leader restarts the time.
 *
 * The queue of a JMS subscriber ends with its links or its subscription.
 *
 * Every new leader checks all these queues, so a queue cannot leak, whichever event a crash hid.
 * It assumes that a connection exists while it waits for the gateways to reattach their clients.
 * Later checks follow the events that can end a lifetime.
 *
 * Any access key may publish to a temporary queue, so the random part of the name must be
 * unpredictable. Core thread of the leader only. */
#ifndef HF_BROKER_TEMPORARY_H
#define HF_BROKER_TEMPORARY_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct queue;

/* Creates the queue or topic that a NODE_TEMPORARY login asks for, and charges it to the broker's
 * current actor. Stores its name in link.name and node.address of the login. Returns 0 or an error
 * code. */
enum failure temporary_create(struct broker *b, struct request *login) MUST_USE;
/* Appends 32 random hexadecimal digits to a name of *size bytes, and updates *size. */
void temporary_append_random(struct broker *b, char *name, uint16_t *size);
/* Makes the connection that has sent `from` the owner in the metadata of a new queue. */
void temporary_put_owner(const struct broker *b, struct bytes *map, const struct rpc_msg *from);
/* Returns true if the leader has no contact with the connection that owns q. */
bool temporary_is_owner_silent(struct broker *b, const struct queue *q);

/* Reports that an operator has ended a consumer. If that was the last one, an auto-delete queue that
 * has messages waits for another. May add a record. */
void temporary_keep_messages(struct broker *b, struct leader_queue *lq);

/* Returns true if the queue has a limited lifetime that has ended. */
bool temporary_has_ended(struct broker *b, const struct leader_queue *lq);
/* Returns true if a deletion now would lose messages that are about to be forwarded. */
bool temporary_awaits_forwarding(const struct broker *b, const struct leader_queue *lq);
/* If temporary_has_ended() and no message from before that end awaits forwarding, deletes the queue,
 * frees lq and its clients, and returns true. */
bool temporary_delete_if_ended(struct broker *b, struct leader_queue *lq);
/* Deletes the queue if its lifetime has ended, which frees lq, and otherwise schedules the next
 * check. Call it when TIMER_LIFETIME fires. */
void temporary_check(struct broker *b, struct leader_queue *lq);
/* Handles the RPC_LOGOUT request r, which reports that an AMQP link has closed. Deletes
 * the link's queue if the queue belongs to a durable subscriber, or if this link
 * created the queue with LIFETIME_ON_CLOSE. Takes ownership of r and replies to it. The
 * reply has the error FAILURE_SUBSCRIBER_ACTIVE if the durable subscriber has other
 * consumers. May free c. */
void temporary_close_link(struct broker *b, struct client *c, struct request *r);

#endif
