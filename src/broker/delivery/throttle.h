/* Enforces delivery-rate and key-delivery-rate with token buckets (decision "delivery rates").
 *
 * Each delivery takes a token from the bucket of its queue and from that of its message key. A
 * queue or key with less than one token is throttled until TIMER_THROTTLE releases it. A throttled
 * queue delivers nothing. A throttled key is blocked in the key index (queue/message/keys.h), so
 * dispatch and the pager skip it. The waiting messages do not change.
 *
 * A snooze can also hold its queue, which is then throttled for that time, with or without a rate.
 *
 * A full bucket is freed. The buckets of keys are charged to the pool ACCOUNT_THROTTLES. If that
 * has no space for another one, the whole queue waits, because it could otherwise exceed a rate.
 *
 * Nothing is replicated, so a new leader starts with one token for a queue, and with a full bucket
 * for each key. It knows no hold. Leader only, core thread only. */
#ifndef HF_BROKER_THROTTLE_H
#define HF_BROKER_THROTTLE_H

#include "broker/core/internal.h"

#define HOLD_MAX_MS 3600000 /* The longest time for which a snooze holds its queue. */

struct throttle;

/* The slow path of throttle_allows(). */
bool throttle_is_open(const struct throttle *t);

/* The slow path of throttle_count_delivery(). */
void throttle_take(struct broker *b, struct leader_queue *lq, struct slice key);

/* Returns false if the queue is throttled. dispatch() is called when that ends. */
static inline bool
throttle_allows(const struct leader_queue *lq)
{
    return lq->throttle == NULL || throttle_is_open(lq->throttle);
}

/* Takes the tokens for a delivery of m. Neither the queue nor the key of m may be throttled. */
static inline void
throttle_count_delivery(struct broker *b, struct leader_queue *lq, const struct message *m)
{
    const uint64_t *settings = lq->queue->settings;
    if ((settings[SETTING_DELIVERY_RATE] | settings[SETTING_KEY_DELIVERY_RATE]) != 0)
        throttle_take(b, lq, message_key(m));
}

/* Throttles the queue for hold_ms, which must not be 0. Never shortens an earlier hold. */
void throttle_hold(struct broker *b, struct leader_queue *lq, uint64_t hold_ms);

/* Ends the queue's hold, if it has one. */
void throttle_end_hold(struct broker *b, struct leader_queue *lq);

/* Returns the cluster time at which the queue's hold ends, or 0 if it is not held. */
uint64_t throttle_held_until_ms(const struct broker *b, const struct leader_queue *lq);

/* Applies changed settings, releases what has a token again, and frees full buckets, for one turn.
 * The caller must then dispatch the queue. */
void throttle_step(struct broker *b, struct leader_queue *lq);

/* Returns the time until the queue or, if that is not throttled, its next key is released. Returns
 * UINT64_MAX if nothing waits for a token. */
uint64_t throttle_wait_ms(const struct broker *b, const struct leader_queue *lq);

/* Records that a consumer wanted a message and got none. */
void throttle_note_demand(const struct broker *b, struct leader_queue *lq);

/* Returns the cluster time until which a rate counts as the cause of the queue's backlog, or 0 if
 * it does not. That is a minute after a consumer last waited for a token, or after a hold. */
uint64_t throttle_limited_until_ms(const struct broker *b, const struct leader_queue *lq);

/* Releases all keys and frees the queue's buckets, if it has any. */
void throttle_queue_fini(struct broker *b, struct leader_queue *lq);

/* Returns true if the queue has no token bucket. */
bool throttle_queue_is_idle(const struct leader_queue *lq);

#endif
