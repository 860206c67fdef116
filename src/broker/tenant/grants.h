/* Suspends the bindings and dead-letter-queue settings whose access key has lost its permission
 * (decision 169). Leader only, core thread only.
 *
 * Both move messages without a client, so each stores its grantor, which is the id of the access
 * key that set it up. A binding needs the permissions that created it, and dead-letter-queue needs
 * the publish permission on its target. The control socket is no grantor. The id of an operator key
 * is stored after GRANTOR_OPERATOR_MARK, and only counts once that key is demoted (decision 172).
 *
 * A suspended binding is paused, and its messages wait in the topic's archive or overflow. While
 * dead-letter-queue is suspended, dead letters stay in their own queue. The leader logs each
 * suspension and resumption, so applying a record never evaluates a permission. */
#ifndef HF_BROKER_GRANTS_H
#define HF_BROKER_GRANTS_H

#include "queue/metadata_fields.h"
#include "queue/topic/subscription.h"

struct broker;

/* Returns the grantor of what the current actor sets up, or an empty slice if there is none. The
 * result is borrowed from the broker, and is valid until the actor changes. */
struct slice grants_current_grantor(struct broker *b);

/* Returns true if the access key may bind `destination` to `topic`. Both are stored names, and need
 * not exist. An exchange needs lower permissions than an ordinary topic, whose publishers a full
 * queue would block. */
bool grants_allow_binding(struct broker *b,
                          struct slice key_id,
                          const char *topic,
                          const char *destination);
/* Returns true if the grantor of the exchange q may no longer publish to its alternate exchange. The
 * grantor is stored like that of a dead-letter queue. */
bool grants_deny_alternate(struct broker *b, const struct queue *q);

/* Returns true if the subscription has stopped reading because its access key lacks a permission.
 * That includes one that was paused before the revocation, and a JMS subscriber. */
bool grants_deny(struct broker *b, const struct subscription *sub);

/* Suspends or resumes the binding according to its grantor's permissions, unless it was paused by
 * a command. */
void grants_enforce_binding(struct broker *b, const struct subscription *sub);
/* Suspends or resumes the dead-letter-queue setting of q according to its grantor's permissions. */
void grants_enforce_dead_target(struct broker *b, const struct queue *q);
/* Enforces the permissions for a queue's dead-letter-queue or for all bindings of a topic. Returns
 * false if the turn ended first, in which case the caller must repeat the call later. */
bool grants_enforce(struct broker *b, const struct queue *q) MUST_USE;

/* Makes the current actor, who has just set dead-letter-queue on q, the grantor of that setting. */
void grants_adopt_dead_target(struct broker *b, const struct queue *q);
/* If the grantor of *sub lacks a permission and the current actor has all of them, makes the actor
 * the grantor, ends a suspension and updates *sub. Returns true if the binding is now permitted. */
bool broker_adopt_binding(struct broker *b, const struct subscription **sub);
/* Makes the current actor, who is about to add a binding to the subscription of an exchange, one of
 * its grantors, and updates *sub. The subscription needs the permissions of all of them. Returns 0,
 * or FAILURE_BINDINGS if there are too many. */
unsigned grants_join_binding(struct broker *b, const struct subscription **sub) MUST_USE;

/* Returns true if the grantor may now publish to the queue or topic with this stored name. */
bool grants_allow_publish(struct broker *b, struct dead_grant grant, const char *name);
/* Returns false if the metadata of a new queue names a dead-letter exchange to which the current
 * actor may not publish. Such an exchange takes the place of dead-letter-queue in this module. */
bool grants_allow_forwarding(struct broker *b, struct slice name, struct slice map);
/* Returns true if the grantor can read the messages of `to` but not those of `from`. It must then
 * not divert them, because a key that may only publish to a name can be the first to declare it. */
bool
grants_would_expose(struct broker *b, struct dead_grant grant, const char *from, const char *to);
/* If the forwarding of q is suspended, and the current actor, who has declared q again, has the
 * permission, makes that actor the grantor. */
void grants_adopt_forwarding(struct broker *b, const struct queue *q);

/* Returns true if grants_enforce() may not have seen q since the access keys last changed. */
bool grants_may_be_stale(const struct broker *b, const struct queue *q);
/* Returns true if the binding has lost its permission, but is not suspended yet. It must get no
 * message. */
bool grants_await_suspension(struct broker *b, const struct subscription *sub);
/* Calls grants_enforce_dead_target() if that is outstanding. It can add a record. */
void grants_refresh_dead_target(struct broker *b, const struct queue *q);

/* Stores the demotions that the pass has not reached. Call it before deleting a key that is not an
 * operator key. It visits all queues, but only once per demotion or leadership. */
void grants_store_demotions(struct broker *b);

/* Returns a static text such as "a schedule" if something of q depends on the key with this id, which
 * need not exist. Otherwise returns NULL. Charges its work. */
const char *grants_find_dependent(struct broker *b, const struct queue *q, struct slice id);

/* Returns false if grants_enforce() has nothing to check in q. */
bool grants_exist(const struct queue *q);

#endif
