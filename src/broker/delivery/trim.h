/* Removes messages from the head of a queue when their time to live ends, or when the queue
 * exceeds max-length or max-length-bytes (decision "head trimming").
 *
 * Trimming follows each dispatch, so a ready consumer gets a message before it is removed. Within
 * the memory budget, it also waits for a consumer that has prefetch left, and that only waits for a
 * page-in or for its connection. A timer covers the first waiting message of each priority. If that
 * message is paged out, the pager reads it as it would for a consumer, so messages always leave in
 * delivery order.
 *
 * The messages become dead letters if queue_forwards(), and are otherwise deleted. If such a queue
 * has times to live, trimming also deletes a head that is past its retention. Leader only. */
#ifndef HF_BROKER_TRIM_H
#define HF_BROKER_TRIM_H

#include "queue/backlog/backlog.h"
#include "queue/message/waiting.h"
#include "queue/state.h"
#include "rpc/error.h"

struct broker;
struct leader_queue;

/* A number of messages and the sum of their message_length_bytes(). */
struct queue_length {
    uint64_t messages;
    uint64_t bytes;
};

static inline struct queue_length
trim_length_of(const struct message *m)
{
    return (struct queue_length){1, message_length_bytes(m)};
}

static inline bool
trim_has_length_limit(const struct queue *q)
{
    return (q->settings[SETTING_MAX_LENGTH] & q->settings[SETTING_MAX_LENGTH_BYTES]) !=
           SETTING_NO_LIMIT;
}

/* The state of one queue's trimming. */
struct trim_queue {
    /* The time and the queue's next_order at the end of the last dispatch, for trim_spares(). */
    struct waiting_place offered;
};

/* Returns 0 if a queue with these settings can keep a message that no consumer takes at once, and
 * otherwise FAILURE_TARGET_EXPIRES. q is that queue, or NULL if it does not exist yet. */
enum failure trim_check_keeps(const uint64_t *settings, const struct queue *q) MUST_USE;

/* Returns true if a time to live deletes m unless a consumer of q takes it in time, after an operator
 * has put it into q. If m is NULL, only the queue's message-ttl-ms counts. */
bool trim_may_expire(const struct queue *q, const struct message *m);

/* Schedules a step if the queue needs one. Call it when the queue starts or its settings change. */
void trim_begin(struct broker *b, struct leader_queue *lq);

/* Trims the queue now if is_complete is true and a message may have to leave. Otherwise sets
 * TIMER_TRIM if one may have to leave later. is_complete means that the consumers have taken all
 * the messages that they can. */
void trim_after_dispatch(struct broker *b, struct leader_queue *lq, bool is_complete);

/* Continues to trim for the current turn (broker/core/work.h). */
void trim_step(struct broker *b, struct leader_queue *lq);

/* Returns true if trim_spares() may apply to paged-out messages with their own time to live. */
bool trim_is_offering(const struct broker *b, const struct leader_queue *lq);
/* Returns true if m has a wait limit of 0, has reached no other limit, and has not yet been offered
 * to the consumers. */
bool trim_spares(const struct message *m, uint64_t now_ms);

/* Returns true if the queue's counters include messages that are about to be trimmed. */
bool trim_is_pending(const struct leader_queue *lq);
/* Returns true if the queue has a surplus, or may have a head that expired by cluster time at_ms. */
bool trim_is_behind(const struct leader_queue *lq, uint64_t at_ms);

/* Returns the number of ready messages, without those that max-length is about to drop. */
uint64_t trim_ready_count(const struct broker *b, const struct leader_queue *lq);

/* Returns the length that the limits would apply to after `added` messages. Delayed messages count
 * only if counts_delayed is set, or if a reject-publish queue is within its limits anyway. */
struct queue_length trim_length_with(const struct broker *b,
                                     const struct leader_queue *lq,
                                     struct queue_length added,
                                     bool counts_delayed);

#endif
