/* Publishes the dead letters of a queue to its dead-letter exchange (decision "forwarding").
 *
 * A message first becomes a dead letter in its own queue. It is routed after the request that has
 * rejected it, or else by a timer. One log entry then deletes it and publishes its successor. The
 * dead letters are thus the only replicated state.
 *
 * - Dead letters leave in the order in which they arose. Those that were paged out, exceed the
 *   leader's list, come from an earlier leader or have waited leave in the order of their ids.
 * - A dead letter waits if one of its destinations is full. Only those with the same destinations
 *   wait behind it.
 * - A message that has expired or overflowed is deleted if its route leads nowhere
 *   (broker/publish/successor.h).
 * - Any other dead letter without a destination is skipped. A rare pass tries it again.
 *   That also applies if a destination is behind a throttled filter.
 *
 * Leader only, core thread only. */
#ifndef HF_BROKER_FORWARD_H
#define HF_BROKER_FORWARD_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct forwarder;
struct leader_queue;
struct message;
struct queue;

/* The state of one queue's forwarding. */
struct forward_queue {
    /* NULL unless dead letters wait to be forwarded. */
    struct forwarder *forwarder;
    /* True if a skipped dead letter may wait for a throttled filter. */
    bool awaits_binding;
    /* The failed messages that found no destination or no space since the last dlq.grown. A new
     * leader counts them again in its first pass. */
    uint32_t unreported;
};

/* Schedules the forwarding of a message that is becoming a dead letter, if its queue forwards. */
void forward_soon(struct broker *b, const struct message *m);
/* Begins a pass over all dead letters of the queue, if it forwards. */
void forward_all(struct broker *b, struct leader_queue *lq);
/* Works like forward_all() when TIMER_FORWARD_RETRY fires, but new dead letters go first. */
void forward_retry(struct broker *b, struct leader_queue *lq);
/* Advances the retry in each queue whose paged-out dead letters may have been unreadable. */
void forward_after_repair(struct broker *b);
/* Forwards for one turn when TIMER_FORWARD fires. */
void forward_step(struct broker *b, struct leader_queue *lq);
/* Forwards new dead letters in the rest of the current turn, so that the client's next request finds
 * them. Does nothing if the queue has a backlog of them. The request must already have its reply. */
void forward_now(struct broker *b, struct leader_queue *lq);
/* Returns true if the oldest message is older than the queue's time to live, or has arrived after its
 * removal. It then holds back the expiry of all others until a consumer takes it. Also works on a
 * follower. */
bool forward_has_lasting_head(const struct queue *q);
/* Returns true if the queue's messages are meant to wait for their expiry, because it forwards them
 * and has never had a consumer's ack. Also works on a follower. */
bool forward_is_delay_queue(const struct queue *q);
/* Frees lq->forward.forwarder. */
void forward_queue_fini(struct leader_queue *lq);
/* Returns true if the queue has dead letters to try whose destinations have not been full for long.
 * A wait for a read or a commit counts as running. */
bool forward_is_running(const struct leader_queue *lq);
/* Ends the pauses of the queue's waiting dead letters. */
void forward_try_again(struct broker *b, struct leader_queue *lq);
/* Returns true if the queue's dead letters are about to leave, so that they are no problem. */
bool forward_is_flowing(const struct queue *q);

/* Returns true if no dead letter of the queue waits to be forwarded. */
bool forward_queue_is_idle(const struct leader_queue *lq);

#endif
