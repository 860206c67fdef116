/* Implements subscriptions. A subscription binds a queue to a topic, and the pair identifies it.
 * It has a filter, a delivery form and a position in the topic's archive. A queue can have
 * subscriptions to many topics, and can also receive messages directly (decision "subscriptions").
 *
 *             full or paused
 *    live ─────────────────────────► behind ──┐ FEED: adds archived messages
 *      ▲                               │  ▲───┘ and advances the cursor
 *      └───────────────────────────────┘
 *        the cursor reaches the end of the topic
 *
 * A live subscription receives messages from the topic's PUBLISH records. A
 * subscription that is behind ignores those records, so that new messages do not
 * overtake its backlog. The leader logs both transitions as SUBSCRIPTION_SEEK records.
 *
 * A replay (queue/task.h) has its own cursor and also uses FEED records. A FEED record
 * contains the messages, so applying it never reads the archive.
 *
 * A subscription refers to its queue by name. Deleting the queue deletes the subscription unless
 * outlives_queue is set. While the queue is missing, a matching message goes to the subscription's
 * fallback queue, or is counted as missed. Deleting a topic deletes its subscriptions.
 *
 * The subscriptions of an exchange (queue/topic/routing_fields.h) have filters that list bindings.
 * Such a subscription may name another exchange instead of a queue, and ends with that exchange.
 * It is never paused or behind.
 *
 * A dedicated queue is one that was created together with its first subscription. Its dead
 * letters wait in a queue of its own, NAME.dlq. It leaves a large backlog in the topic's archive
 * (broker/topic/backfill.h). */
#ifndef HF_QUEUE_SUBSCRIPTION_H
#define HF_QUEUE_SUBSCRIPTION_H

#include "base/reserved_name.h"
#include "filter/predicate.h"
#include "queue/state.h"
#include "queue/topic/envelope.h"
#include "queue/topic/topic.h"

/* The memory that is charged for a subscription in addition to its texts and its compiled
 * filter or its part of the index of bindings. */
#define SUBSCRIPTION_COST_BYTES 1024

/* A SUBSCRIPTION_SET record replaces the whole object, so a pointer to a subscription is valid
 * only until the next change of its options. */
struct subscription {
    struct queue *queue; /* The queue that receives the messages, or NULL if it is missing. */
    /* Leader only. The compiled filter, or NULL if subscription_predicate() has not yet
     * compiled it. The subscription owns a reference. */
    struct predicate *predicate;
    bool is_compiled;
    bool is_subscriber; /* See queue.purpose. Also valid while the queue is missing. */
    /* The slices point into `filter`, `creator` and `texts`, where a zero byte follows each of them. */
    struct subscription_fields fields;
    struct queue *topic;
    struct queue *next_topic; /* The destination if it is a topic. `queue` is then NULL. */
    char *filter;
    struct tenant *tenant;         /* A reference to fields.owner, or NULL. */
    struct tree_node in_topic;     /* The node in topic->subscriptions. */
    struct tree_node in_state;     /* The node in state->subscriptions. */
    struct tree_node in_fallbacks; /* The node in state->fallbacks, if there is a fallback. */
    uint32_t snapshot_generation;  /* See message.snapshot_generation. */
    char creator[LIMIT_ACCESS_ID_BYTES + 1];
    char texts[];
};

/* --- Lookups --- */

/* Returns the name of the subscription's queue, also if that queue is missing. */
static inline const char *
subscription_queue_name(const struct subscription *sub)
{
    return (const char *)sub->fields.queue.data;
}

/* Returns the queue or topic that the subscription names, or NULL if it is missing. */
static inline struct queue *
subscription_receiver(const struct subscription *sub)
{
    return sub->queue != NULL ? sub->queue : sub->next_topic;
}

/* Returns the subscription that is this owner in topic->bindings (filter/binding_index.h). */
static inline struct subscription *
subscription_of_owner(const struct slice *owner)
{
    return CONTAINER_OF(owner, struct subscription, fields.queue);
}

/* Returns the topic's first subscription whose queue name sorts at or after `queue`, or NULL. If
 * `strictly` is true, skips an exact match. */
struct subscription *
topic_subscription_from(const struct topic *t, struct slice queue, bool strictly);
/* Returns the topic's subscription that follows `after`, or the first if that is NULL. Returns NULL
 * at the end. */
struct subscription *topic_subscription_next(const struct topic *t,
                                             const struct subscription *after);
/* Returns the subscription of the named queue to the topic, or NULL. `topic` may be NULL. */
struct subscription *subscription_find(const struct queue *topic, struct slice queue);
/* Returns the topic's reader with this id, or NULL. O(readers of the topic). */
struct subscription *subscription_find_id(const struct queue *topic, const struct uuid *id);
/* Returns the first subscription of the named queue, or NULL. The queue need not exist. */
struct subscription *subscription_first_of(const struct state *s, struct slice queue);
/* Returns the next subscription of the same queue, in order of topic number, or NULL. */
struct subscription *subscription_next_of(const struct subscription *sub);
/* Returns the subscription with the named fallback that follows `after`, or the first if that is
 * NULL. Returns NULL at the end. */
const struct subscription *subscription_next_with_fallback(const struct state *s,
                                                           struct slice fallback,
                                                           const struct subscription *after);
/* Returns the subscription of q if q has exactly one, and otherwise NULL. */
struct subscription *queue_only_subscription(const struct state *s, const struct queue *q);
/* Returns the subscription through which `task` replays archived messages to q. Returns NULL if the
 * task is not a replay or the subscription was deleted. */
struct subscription *
subscription_of_task(const struct state *s, const struct queue *q, const struct queue_task *task);
/* Returns true if q is a dedicated queue that has subscriptions, all of which are paused. Such a
 * queue may not run tasks. */
bool queue_is_suspended(const struct state *s, const struct queue *q);
/* Returns the total subscription_lag() of the subscriptions of the queue or topic q. */
uint64_t queue_lag(const struct state *s, const struct queue *q);
/* Returns the dedicated queue whose dead-letter queue is q, or NULL if there is none. */
struct queue *queue_of_dlq(const struct state *s, const struct queue *q);

/* Returns true if t->readers[index] receives a message that is published now. `matches` is a
 * bitmap of MATCHES_BYTES bytes, indexed by subscription_fields.slot. A set bit means that the
 * subscription's filter matches. */
static inline bool
subscription_is_selected(const struct topic *t, uint32_t index, const uint8_t *matches)
{
    unsigned slot = t->filter_slots[index];
    return (slot == TOPIC_UNFILTERED || (matches[slot / 8] >> slot % 8 & 1) != 0) &&
           !t->readers[index]->fields.position.is_behind;
}

/* Returns the queue that would receive a message of the subscription now. That is its own queue,
 * or else its fallback queue if that exists and is not full, or else NULL. The result is the same
 * on all nodes. */
struct queue *subscription_destination(const struct state *s, const struct subscription *sub);
/* Returns the id that the subscription's queue gives to its copy of the topic message with the
 * id publish_id. */
struct uuid subscription_copy_id(const struct subscription *sub, const struct uuid *publish_id);
/* Returns the compiled filter of a subscription without bindings, and compiles it at the first
 * call. Returns NULL if this version of Holdfast cannot compile the stored text. The subscription
 * then receives every message, so that none is lost. Only the leader may call this function,
 * because the outcome of applying a record must not depend on it. */
const struct predicate *subscription_predicate(struct subscription *sub);
/* Works like predicate_matches() for a subscription's filter in any language. Leader only. */
bool subscription_matches(struct subscription *sub, struct filter_view *view);
/* Returns the number of topic messages that the subscription has not yet reached,
 * whether or not they match its filter. */
uint64_t subscription_lag(const struct subscription *sub);
/* The result of topic_needed_from() if no subscription reads from the archive. */
#define TOPIC_NOT_NEEDED UINT64_MAX
/* Returns the archive position from which the topic's paused, lagging or replaying
 * subscriptions need the archive, or TOPIC_NOT_NEEDED if there are none. The position is the
 * start of a segment or the end of the archive. O(readers of the topic). */
uint64_t topic_needed_from(const struct topic *t);
/* Like topic_needed_from(), but ignores the lag of each subscription for which skips_cb, which
 * may be NULL, returns true. */
uint64_t topic_needed_from_except(const struct topic *t,
                                  bool (*skips_cb)(void *ctx, const struct subscription *sub),
                                  void *ctx);
/* Returns "live", "behind" or "paused". */
const char *subscription_state_name(const struct subscription *sub);
/* Returns "native", "raw" or "sns". */
const char *delivery_form_name(enum delivery_form form);

/* --- Archived messages --- */

/* The no-local filter of JMS excludes the messages that the subscriber's own AMQP
 * container publishes. A subscription with that filter stores this prefix, followed by
 * the container's digest, in its notes field. */
#define NO_LOCAL       "no-local "
#define NO_LOCAL_BYTES (sizeof NO_LOCAL - 1 + UUID_TEXT_SIZE)

/* Returns true if the subscription has the no-local filter. */
static inline bool
subscription_is_no_local(const struct subscription *sub)
{
    return sub->fields.options.notes.size == NO_LOCAL_BYTES && sub->is_subscriber;
}

/* Writes the notes of a no-local subscription of this container, and returns them. */
struct slice subscription_no_local_notes(const struct uuid *container, char notes[NO_LOCAL_BYTES]);
/* Returns true if the no-local filter excludes the messages of `container`, which may be NULL. */
bool subscription_rejects_container(const struct subscription *sub, const struct uuid *container);
/* Returns true if an archived message is meant for the subscription, or for `replay` if that is not
 * NULL. Adds the work of the filter to *steps. Calls subscription_predicate(). */
bool subscription_wants(struct subscription *sub,
                        const struct queue_task *replay,
                        const struct record_publish *publish,
                        uint64_t *steps);
/* Appends the copy of an archived message that the subscription's queue would get, as a stored
 * message (queue/backlog/stored_message.h). is_task is true for a replay task. A copy that a task
 * or a rewind repeats is marked as replayed, and starts its retention at now_ms. */
void subscription_put_copy(struct bytes *out,
                           const struct subscription *sub,
                           const struct record_publish *publish,
                           bool is_task,
                           uint64_t now_ms);

/* --- State operations --- */

/* Creates a subscription to the topic, or replaces the one of the same queue. Copies the texts
 * in `fields`, and returns the new subscription. */
struct subscription *
subscription_set(struct state *s, struct queue *topic, const struct subscription_fields *fields);
/* Applies a SUBSCRIPTION_SET record, which includes subscription_set(). */
struct subscription *state_apply_subscription(struct state *s,
                                              struct queue *topic,
                                              const struct subscription_fields *fields);
/* Returns true if `sub`, which may be NULL, has the filter for which this SUBSCRIPTION_EDIT record
 * was made. */
bool subscription_edit_fits(const struct subscription *sub, const struct subscription_fields *edit);
/* Applies a SUBSCRIPTION_EDIT record. `sub` stays valid, but its old filter and predicate do not. */
void subscription_edit(struct state *s,
                       struct subscription *sub,
                       const struct subscription_fields *edit);
/* Changes the subscription's position. An increase of `missed` is reported in the next
 * notification about the subscription's queue. */
void subscription_seek(struct state *s,
                       struct subscription *sub,
                       const struct subscription_position *position);
/* Deletes a subscription. Its queue remains. */
void subscription_delete(struct state *s, struct subscription *sub);
/* Applies a FEED record, which adds messages from the topic's archive to a subscription's
 * queue and advances the archive cursor of the subscription or replay. These copies share no
 * memory, and the publisher has not caused them, so they are charged to the queue's tenant. Calls
 * waits_cb, which may be NULL, for each added message. */
void subscription_feed(struct state *s,
                       const struct record *record,
                       uint64_t now_ms,
                       void (*waits_cb)(void *ctx, struct message *m),
                       void *ctx);
/* Frees subscriptions of freed topics until their cost_bytes reach size_bytes or none is left.
 * subscription_set() and subscription_edit() free as much as they add, so these subscriptions need
 * no memory beyond the limit of the others, also while a log is replayed. */
void subscriptions_free_step(struct state *s, uint64_t size_bytes);
/* Turns a newly created queue into a dedicated queue. */
void queue_dedicate(struct queue *q);

/* --- Internal to src/queue. man/holdfast-files.5 defines the encodings --- */

struct undo_record;

/* Initializes the empty set of subscriptions in s. */
void subscriptions_init(struct state *s);
/* Initializes the empty set of subscriptions in a new topic. */
void subscriptions_init_topic(struct topic *t);
/* Passes the subscriptions of a topic that is being freed to subscriptions_free_step(). */
void subscriptions_drop(struct state *s, struct topic *t);
/* Connects the subscriptions that name q to it if is_present is true, and otherwise disconnects
 * them. The subscriptions of a topic q enter or leave the state with it. Call it when q does so. */
void subscriptions_connect(struct state *s, struct queue *q, bool is_present);
/* Updates the subscriptions of the topic or queue q before q is deleted. The readers of a topic
 * leave bookmarks. Deletes the subscriptions that name q and do not have outlives_queue. A
 * remaining subscription skips its unread archived messages unless it is paused. */
void subscriptions_release(struct state *s, struct queue *q);
/* Copies a newly published message to the queues of the topic's live subscriptions that have no
 * filter or are listed in topic->matches. A routing topic uses topic->route instead. Calls waits_cb, which may be NULL, for each copy. */
void subscriptions_deliver(struct state *s,
                           const struct queue *topic,
                           const struct record_publish *publish,
                           void (*waits_cb)(void *ctx, struct message *m),
                           void *ctx);
/* Frees a subscription that is not in the state. sub may be NULL. */
void subscription_free(struct state *s, struct subscription *sub);
/* Rolls back an UNDO_SUBSCRIPTION record. */
void subscription_undo(struct state *s, const struct undo_record *undo);
/* Returns a static description of the first inconsistency among the subscriptions, or NULL. */
const char *subscriptions_find_fault(const struct state *s);

/* Appends the fields of one of the SUBSCRIPTION records. */
void subscription_encode(struct bytes *out,
                         enum record_type type,
                         const struct subscription_fields *fields);
/* Decodes the output of subscription_encode() into ret_fields, which borrows from the input. Sets
 * r->bad if the input is malformed. */
void subscription_decode(struct reader *r,
                         enum record_type type,
                         struct subscription_fields *ret_fields);
/* Appends the contents of a SNAPSHOT_SUBSCRIPTION frame. */
void snapshot_subscription_put(struct bytes *out, const struct subscription *sub);
/* Loads a subscription frame for `topic`, and adds its digest to *digest. Returns ST_CORRUPT
 * if `topic` is NULL or not a topic, or if the frame is invalid or conflicts with the topic. */
enum status snapshot_subscription_get(struct state *s,
                                      struct queue *topic,
                                      struct reader *r,
                                      uint64_t *digest) MUST_USE;

/* Returns the digest of a subscription. */
uint64_t digest_subscription(const struct subscription *sub);

#endif
