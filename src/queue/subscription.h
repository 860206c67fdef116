/* Implements subscriptions, which are queues that receive the messages of a topic
 * through a filter.
 *
 *             full or paused
 *    live ─────────────────────────► behind ──┐ FEED: adds archived messages
 *      ▲                               │  ▲───┘ and advances the cursor
 *      └───────────────────────────────┘
 *        the cursor reaches the end of the topic
 *
 * A live subscription receives messages from the topic's PUBLISH records. A
 * subscription that is behind ignores those records, so that new messages do not
 * overtake its backlog. The leader logs both transitions as SUBSCRIPTION_SET records.
 *
 * A replay (queue/task.h) has its own cursor and also uses FEED records. A FEED record
 * contains the messages, so applying it never reads the archive.
 *
 * A subscription's dead letters wait in a separate queue, NAME.dlq. */
#ifndef HF_QUEUE_SUBSCRIPTION_H
#define HF_QUEUE_SUBSCRIPTION_H

#include "queue/envelope.h"
#include "queue/state.h"

struct subscription {
    /* The node in the topic's list of subscriptions. It is unlinked when the
     * subscription is deleted. */
    struct list_node in_topic;
    struct queue *queue;
    /* The subscription's topic. The pointer stays valid, because a topic cannot be
     * deleted before its subscriptions. */
    struct queue *topic;
    uint64_t *all_bytes; /* Points to state->subscription_bytes. */
    struct subscription_fields fields;
};

/* Returns true if the filter's subject prefix and each of its message kinds pass
 * label_is_valid(), and none of the kinds is empty. */
bool filter_is_valid(const struct filter *filter);

/* Returns true if the labels match both the subject prefix and the kinds of the
 * filter. */
bool filter_passes(const struct filter *filter, const struct labels *labels);

/* Returns true if the subscription receives new publishes directly (it is neither
 * behind nor paused) and its filter matches the labels. */
bool subscription_matches(const struct subscription *sub, const struct labels *labels);
/* Returns the number of topic messages that the subscription has not yet reached,
 * whether or not they match its filter. */
uint64_t subscription_lag(const struct subscription *sub);
/* The result of topic_needed_from() if no subscription reads from the archive. */
#define TOPIC_NOT_NEEDED UINT64_MAX
/* Returns the archive position from which the topic's paused, lagging or replaying
 * subscriptions need the archive, or TOPIC_NOT_NEEDED if there are none. The position is the
 * start of a segment or the end of the archive. O(subscriptions of the topic). */
uint64_t topic_needed_from(const struct topic *t);
/* Returns "live", "behind" or "paused". */
const char *subscription_state_name(const struct subscription *sub);
/* Returns the subscription whose dead-letter queue is q, or NULL if there is none. */
struct queue *subscription_of_dlq(const struct state *s, const struct queue *q);

/* --- State operations --- */

/* Turns a newly created queue into a subscription, or replaces the fields of an
 * existing subscription. */
void subscription_set(struct state *s,
                      struct queue *q,
                      const struct subscription_fields *fields);
/* Applies a FEED record, which adds messages from the topic's archive to a subscription
 * and advances the archive cursor of the subscription or replay. Calls waits_cb, which
 * may be NULL, for each added message. */
void subscription_feed(struct state *s,
                       const struct record *record,
                       uint64_t now_ms,
                       void (*waits_cb)(void *ctx, struct message *m),
                       void *ctx);

/* --- Internal to src/queue. man/holdfast-files.5 defines the encodings --- */

/* Appends a subscription in the encoding that records and snapshots share. */
void subscription_encode(struct bytes *out, const struct subscription_fields *fields);

/* Decodes a subscription. Sets r->bad if the input is malformed. */
void subscription_decode(struct reader *r, struct subscription_fields *ret_fields);
/* Loads a subscription frame into q, the most recently loaded queue. Returns ST_CORRUPT
 * if q is NULL or the frame is invalid or does not match its topic. */
enum status
snapshot_subscription_get(struct state *s, struct queue *q, struct reader *r) MUST_USE;

/* Mixes the subscription's fields into the hash h and returns the result. */
uint64_t digest_subscription(uint64_t h, const struct subscription *sub);

#endif
