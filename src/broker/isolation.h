/* Finds the message that crashes or hangs its consumers, so that the other messages that were
 * in flight beside it are not dead-lettered with it.
 *
 * A delivery is lost if its consumer disappears or stops responding. The loss is a solo loss
 * if the consumer had no other message, and otherwise a shared loss. Only a solo loss can
 * dead-letter a message (queue/requeue.c). After two losses, or after one if the next delivery
 * is its last, a message is a suspect. A suspect is isolated in two steps:
 *
 * 1. It is assigned to the least busy consumer, but is not sent until that consumer has settled
 *    its other messages. It has then left the ready queue, so it delays no other consumer.
 * 2. It is sent, and the consumer gets no further message until it has settled the suspect.
 *
 * Handlers may run for hours, so both steps have a time limit, which is called the suspect's
 * isolation period. All suspects of a queue also share a round. They are isolated only during
 * the first period of a round, and a round lasts four periods. Many slow suspects therefore
 * cannot reduce the queue to one message at a time. If a limit cuts the isolation short, the
 * crashing message causes another shared loss, which makes its period four times as long.
 *
 * The loss counts are replicated. The remaining state belongs to the leader and affects only
 * how soon the crashing message is found. */
#ifndef HF_BROKER_ISOLATION_H
#define HF_BROKER_ISOLATION_H

#include "queue/state.h"

struct broker;
struct consumer;
struct leader_queue;

/* Returns true if the queue counts the deliveries that are lost with this consumer, and
 * uses the consumer to isolate suspects. That is the case if the queue has
 * max-deliveries or the consumer uses the WebSocket extended mode. Otherwise a lost
 * delivery never dead-letters a message, so isolation is unnecessary. */
bool isolation_applies_to(const struct consumer *consumer);

/* Requeues an unacked message whose delivery is lost, or dead-letters it. is_alone is true if
 * its consumer had no other message. `kind` is the enum msg_history_kind that explains the
 * loss. m may be freed. Returns the batch that output about the loss must wait for. */
uint64_t isolation_requeue_lost(struct broker *b,
                                struct message *m,
                                bool is_alone,
                                uint8_t kind);

/* Returns the consumer that should receive m, a waiting message of which an earlier
 * delivery was lost. `first` is the consumer that would normally receive it. If m must
 * be isolated, the returned consumer is blocked from other assignments, and the caller
 * must assign m to it. */
struct consumer *
isolation_select(struct broker *b, struct consumer *first, const struct message *m);

/* Advances the isolation on a consumer after its unacked messages have changed. The consumer's
 * restriction must be RESTRICTION_DRAINING or RESTRICTION_SOLO. */
void isolation_update(struct broker *b, struct consumer *consumer);

/* Continues to isolate a suspect after its consumer has resumed its session or has
 * reattached after a failover. Does nothing unless the suspect is the consumer's only
 * unacked message. */
void isolation_restore(struct broker *b, struct consumer *consumer);

/* If a suspect is assigned to the consumer but has not been sent, returns the suspect to its
 * place in the ready queue. The caller must call consumer_update(). */
void isolation_cancel(struct broker *b, struct consumer *consumer);

/* Returns true if m has been lost often enough to be isolated. */
bool isolation_is_suspect(const struct message *m);

#endif
