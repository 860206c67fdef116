/* Finds the message that crashes or hangs its consumers, so that the other messages that were
 * in flight beside it are not dead-lettered with it.
 *
 * A delivery is lost if its consumer disappears or stops responding. The loss is a solo loss if the
 * consumer had no other message, and otherwise a shared loss. Only a solo loss can dead-letter a
 * message (queue/message/requeue.c). After two losses, or after one if the next delivery is its
 * last, a message is a suspect. A suspect is isolated in two steps:
 *
 * 1. It is assigned to the least busy consumer, but is not sent until that consumer has settled
 *    its other messages. It has then left the ready queue, so it delays no other consumer.
 * 2. It is sent, and the consumer gets no further message until it has settled the suspect.
 *
 * Handlers may run for hours, so both steps have a time limit, which is called the suspect's
 * isolation period. All suspects of a queue also share a round. They are isolated only during
 * its first quarter, the window, which ends early if a consumer outlasts a period. Slow suspects
 * therefore cannot reduce the queue to one message at a time, and a batch fills after one period.
 * If a limit cuts the isolation short, the crashing message causes another shared loss. That makes
 * its period four times as long if needs_longer_period() finds a reason.
 *
 * The loss counts are replicated. The remaining state belongs to the leader and affects only
 * how soon the crashing message is found. */
#ifndef HF_BROKER_ISOLATION_H
#define HF_BROKER_ISOLATION_H

#include "queue/state.h"

struct broker;
struct consumer;

/* Returns true if the queue counts the deliveries that are lost with this consumer (see enum
 * isolation_rule). */
bool isolation_applies_to(const struct consumer *consumer);

/* Requeues an unacked message whose delivery is lost, or dead-letters it. is_alone is true if
 * its consumer had no other message. `kind` is the enum msg_history_kind that explains the
 * loss. m may be freed. Returns the batch that output about the loss must wait for. */
uint64_t isolation_requeue_lost(struct broker *b, struct message *m, bool is_alone, uint8_t kind);

/* Returns the consumer that should receive m, a waiting message of which an earlier
 * delivery was lost. `first` is the consumer that would normally receive it. If m must
 * be delivered alone because it may crash consumers, the returned consumer is blocked
 * from other assignments, and the caller must assign m to it. */
struct consumer *
isolation_select(struct broker *b, struct consumer *first, const struct message *m);

/* Takes the next step in delivering a suspect (a message that may crash consumers)
 * alone. If the consumer has settled all its other messages, allows the suspect to be
 * sent. If the consumer no longer has the suspect, allows it to receive other messages
 * again.
 *
 * Call it after the consumer's unacked messages have changed, and only while the
 * consumer waits for a suspect (RESTRICTION_DRAINING) or processes one
 * (RESTRICTION_SOLO). */
void isolation_update(struct broker *b, struct consumer *consumer);

/* Blocks further messages to a consumer whose only unacked message is a suspect (a
 * message that may crash consumers). Does nothing for other consumers. Call it after
 * the consumer has resumed its session or has reattached after a failover. */
void isolation_restore(struct broker *b, struct consumer *consumer);

/* If a suspect (a message that may crash consumers) is assigned to the consumer but has
 * not been sent, returns the suspect to its place in the ready queue. The caller must
 * call consumer_update(). */
void isolation_cancel(struct broker *b, struct consumer *consumer);

/* Returns true if so many deliveries of m were lost that m may be crashing its
 * consumers and should be delivered alone. */
bool isolation_is_suspect(const struct message *m);

#endif
