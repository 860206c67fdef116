/* Creates temporary queues and topics, and deletes every queue or topic with a reserved name
 * (base/reserved_name.h) whose lifetime has ended.
 *
 * These queues have no replicated state beyond that of an ordinary queue. The name of a temporary
 * queue or topic contains its connection's id and its lifetime policy:
 *
 *   PREFIX  connection id (16 hex digits)  "."  enum node_lifetime (1 digit)  32 random hex digits
 *
 * Every leader checks each such queue against its links and connections, once per second while the
 * queue can end. A queue therefore cannot leak, whichever event a crash hid. A new leader deletes
 * nothing while it waits for the gateways to reattach their clients.
 *
 * Any access key may publish to a temporary queue, so the random part of the name must be
 * unpredictable. Core thread of the leader only. */
#ifndef HF_BROKER_TEMPORARY_H
#define HF_BROKER_TEMPORARY_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;

/* Creates the queue or topic that a NODE_TEMPORARY login asks for, and charges it to the broker's
 * current actor. Stores its name in link.name and node.address of the login. Returns 0 or an error
 * code. */
unsigned temporary_create(struct broker *b, struct request *login) MUST_USE;
/* Appends 32 random hexadecimal digits to link->name, which must have space for them. */
void temporary_append_random(struct broker *b, struct link_fields *link);
/* Returns true if `name` is the stored name of a temporary queue or topic that belongs to the
 * connection that has sent `from`. */
bool temporary_is_owner(struct broker *b, struct slice name, const struct rpc_msg *from);

/* Returns true if the queue has a reserved name and its lifetime has ended. */
bool temporary_has_ended(struct broker *b, const struct leader_queue *lq);
/* Schedules a check of the queue's lifetime for the next iteration. Does nothing unless the queue
 * has a reserved name. */
void temporary_check_soon(struct broker *b, struct leader_queue *lq);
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
