/* Subscriptions: queues that a topic feeds through a filter.
 *
 *          it is full, or paused
 *   live ─────────────────────────► behind ──┐ FEED: messages from the archive,
 *     ▲                               │  ▲───┘ and the cursor after them
 *     └───────────────────────────────┘
 *       the cursor has reached the topic's end
 *
 * A live subscription gets its messages by the topic's PUBLISH records. One that is
 * behind gets none of those, so that nothing overtakes what it has still to get. Both
 * changes are SUBSCRIPTION_SET records of the leader.
 *
 * A replay (queue/task.h) has a cursor of its own and the same FEED records. Those hold
 * the messages, so no node reads its archive to apply one.
 *
 * A subscription's dead letters wait in a queue of their own, NAME.dlq. */
#ifndef HF_QUEUE_SUBSCRIPTION_H
#define HF_QUEUE_SUBSCRIPTION_H

#include "queue/envelope.h"
#include "queue/state.h"

struct subscription {
    struct list_node in_topic; /* while its queue is in the state */
    struct queue *queue;
    struct queue *topic; /* a topic is not deleted before its subscriptions */
    struct subscription_fields fields;
};

bool filter_is_valid(const struct filter *filter);
bool filter_passes(const struct filter *filter, const struct labels *labels);

/* Whether a publish with these labels is given to it at once. */
bool subscription_matches(const struct subscription *sub, const struct labels *labels);
/* Messages of its topic, wanted or not, that it has not come to yet. */
uint64_t subscription_lag(const struct subscription *sub);
/* "live", "behind" or "paused". */
const char *subscription_state_name(const struct subscription *sub);
/* The subscription whose queue of dead letters q is; NULL: it is none. */
struct queue *subscription_of_dlq(const struct state *s, const struct queue *q);

/* --- Verbs --- */

/* A queue that has just been made becomes a subscription, or a subscription changes. */
void subscription_set(struct state *s,
                      struct queue *q,
                      const struct subscription_fields *fields);
/* waits_cb: is told of each message; or NULL. */
void subscription_feed(struct state *s,
                       const struct record *record,
                       uint64_t now_ms,
                       void (*waits_cb)(void *ctx, struct message *m),
                       void *ctx);

/* --- For src/queue alone; the bytes are in man/holdfast-files.5. A decoder sets the
 * reader bad. --- */

void subscription_encode(struct bytes *out, const struct subscription_fields *fields);
void subscription_decode(struct reader *r, struct subscription_fields *ret_fields);
/* Of the queue that was read last, which may be NULL. */
enum status
snapshot_subscription_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;
uint64_t digest_subscription(uint64_t h, const struct subscription *sub);

#endif
