/* Implements the token buckets of delivery rates.
 *
 * A meter counts the tokens that one rate has issued. A bucket stores only the reading of its meter
 * at which it has its next token. Buckets are therefore never refilled one by one, and a change of
 * the rate or burst visits none of them. Meters follow the monotonic clock, because a step of
 * cluster time must not issue tokens. */
#include "broker/delivery/throttle.h"

#include "base/mem.h"
#include "base/text/rate.h"
#include "broker/backlog/wakeups.h"
#include "queue/message/keys.h"

#include <string.h>

/* One token in the unit of a meter. The unit is so small that rounding a rate is harmless.
 * RATE_COUNT_MAX tokens must fit in 64 bits. */
#define TOKEN             UINT64_C(18000000000000)
/* The automatic burst is the tokens of this time, so that a late timer does not lower a high
 * rate. */
#define AUTO_BURST_MS     50
/* With the automatic burst, each period is longer by this time. Deliveries take varying times to
 * arrive, so a service that counts them would otherwise often see one too many in a period. */
#define AUTO_MARGIN_MS    20
#define LIMITED_MS        60000
#define POOL_RETRY_MS     100
/* If cluster time gains more than this during a hold, it has jumped. */
#define HOLD_DRIFT_MS     1000
/* The memory of a key's bucket and of its entry in the key index, without the two names. */
#define BUCKET_COST_BYTES 208

__extension__ typedef unsigned __int128 reading;

struct meter {
    reading issued;
    uint64_t mono_ms; /* The time of that reading. */
    uint64_t per_ms;  /* 0 if there is no limit. */
    uint64_t spare;   /* The capacity of a bucket beyond its first token. */
};

struct key_bucket {
    struct map_node in_by_key;
    struct tree_node in_order; /* The node in throttle.throttled or throttle.refilling. */
    reading next;
    bool is_throttled;
    uint8_t size;
    uint8_t key[];
};

struct throttle {
    struct meter queue_meter;
    struct meter key_meter;
    reading next;                /* The bucket of the queue. */
    uint64_t held_until_mono_ms; /* The end of the last hold, or 0 if there has been none. */
    uint64_t snoozed_until_ms;   /* That end in cluster time, as of the start of the hold. */
    bool is_throttled;           /* True if the queue is held or has no token. */
    bool is_pool_full;
    uint64_t limited_until_ms;
    struct map by_key;
    struct tree throttled; /* The buckets without a token, by `next`. */
    struct tree refilling; /* The other buckets, by `next`. */
};

/* --- Meters --- */

/* Issues the tokens until now at the previous rate, and then adopts these settings. */
static void
meter_update(struct meter *m, uint64_t mono_ms, uint64_t rate, uint64_t burst)
{
    /* Any time without a limit fills every bucket. This also applies to a zeroed meter. */
    m->issued +=
        m->per_ms == 0 ? RATE_COUNT_MAX * TOKEN : (reading)(mono_ms - m->mono_ms) * m->per_ms;
    m->mono_ms = mono_ms;
    m->per_ms = 0;
    if (rate == 0)
        return;
    m->per_ms =
        rate_count(rate) * TOKEN / (rate_period_ms(rate) + (burst == 0 ? AUTO_MARGIN_MS : 0));
    m->spare = TOKEN * (burst == 0 ? m->per_ms * AUTO_BURST_MS / TOKEN : burst - 1);
}

/* Returns the time from the meter's last update until it reaches `target`. */
static uint64_t
meter_wait_ms(const struct meter *m, reading target)
{
    if (m->per_ms == 0 || target <= m->issued)
        return 0;
    return ((uint64_t)(target - m->issued) + m->per_ms - 1) / m->per_ms;
}

/* Takes a token from a bucket, which is 0 if it is new. Returns true if it has no further token. */
static bool
meter_take(const struct meter *m, reading *next)
{
    reading full = m->issued - m->spare;
    *next = (*next > full ? *next : full) + TOKEN;
    return *next > m->issued;
}

static void
update_meters(const struct broker *b, struct leader_queue *lq)
{
    const uint64_t *settings = lq->queue->settings;
    meter_update(&lq->throttle->queue_meter, b->clock.mono_ms, settings[SETTING_DELIVERY_RATE],
                 settings[SETTING_DELIVERY_BURST]);
    meter_update(&lq->throttle->key_meter, b->clock.mono_ms, settings[SETTING_KEY_DELIVERY_RATE],
                 settings[SETTING_KEY_DELIVERY_BURST]);
}

/* --- The buckets of message keys --- */

static struct key_bucket *
bucket_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct key_bucket, in_order);
}

static int
compare_buckets(const struct tree_node *x, const struct tree_node *y)
{
    const struct key_bucket *a = bucket_of(x);
    const struct key_bucket *b = bucket_of(y);
    if (a->next != b->next)
        return a->next < b->next ? -1 : 1;
    return a->size != b->size ? a->size - b->size : memcmp(a->key, b->key, a->size);
}

static bool
has_key(const void *key, const struct map_node *node)
{
    const struct key_bucket *k = CONTAINER_OF(node, struct key_bucket, in_by_key);
    return slice_equal(*(const struct slice *)key, slice_of(k->key, k->size));
}

static uint64_t
bucket_cost_bytes(uint64_t key_size)
{
    return BUCKET_COST_BYTES + 2 * key_size;
}

static struct tree *
tree_of(struct throttle *t, const struct key_bucket *k)
{
    return k->is_throttled ? &t->throttled : &t->refilling;
}

/* Inserts a bucket that is in no tree, and blocks or releases its key. */
static void
link_bucket(struct leader_queue *lq, struct key_bucket *k, bool is_throttled)
{
    if (is_throttled || k->is_throttled)
        keys_set_throttled(lq->queue, slice_of(k->key, k->size), is_throttled);
    k->is_throttled = is_throttled;
    tree_insert(tree_of(lq->throttle, k), &k->in_order);
}

static void
take_from_key(struct leader_queue *lq, struct slice key)
{
    struct throttle *t = lq->throttle;
    uint64_t hash = map_hash(key.data, key.size);
    struct map_node *node = map_find(&t->by_key, hash, &key, has_key);
    struct key_bucket *k;
    if (node != NULL) {
        k = CONTAINER_OF(node, struct key_bucket, in_by_key);
        tree_remove(tree_of(t, k), &k->in_order);
    } else {
        k = mem_calloc(1, sizeof *k + key.size);
        k->size = (uint8_t)key.size;
        memcpy(k->key, key.data, key.size);
        map_insert(&t->by_key, &k->in_by_key, hash);
        account_add(lq->queue->accounts, lq->queue->tenant->account, ACCOUNT_THROTTLES,
                    bucket_cost_bytes(k->size));
    }
    link_bucket(lq, k, meter_take(&t->key_meter, &k->next));
}

static void
release_first(struct leader_queue *lq)
{
    struct key_bucket *k = bucket_of(tree_first(&lq->throttle->throttled));
    tree_remove(&lq->throttle->throttled, &k->in_order);
    link_bucket(lq, k, false);
}

static void
free_bucket(struct leader_queue *lq, struct key_bucket *k)
{
    if (k->is_throttled)
        keys_set_throttled(lq->queue, slice_of(k->key, k->size), false);
    tree_remove(tree_of(lq->throttle, k), &k->in_order);
    map_remove(&lq->throttle->by_key, &k->in_by_key);
    account_add(lq->queue->accounts, lq->queue->tenant->account, ACCOUNT_THROTTLES,
                -bucket_cost_bytes(k->size));
    mem_free(k);
}

/* Returns the time until the first bucket must leave this tree, or UINT64_MAX if there is none. */
static uint64_t
first_wait_ms(const struct throttle *t, const struct tree *buckets)
{
    if (buckets->count == 0)
        return UINT64_MAX;
    const struct key_bucket *k = bucket_of(tree_first(buckets));
    return meter_wait_ms(&t->key_meter, k->next + (k->is_throttled ? 0 : t->key_meter.spare));
}

/* --- Queues --- */

/* A queue must leave space for a quarter as many buckets as it has. The queue with the most keys
 * therefore waits first, and the other queues of its tenant continue. Every queue may have one
 * bucket, so that it never stops completely. */
static bool
is_pool_full(const struct broker *b, const struct leader_queue *lq)
{
    uint64_t count = lq->throttle->by_key.count;
    return count > 0 &&
           !memory_pool_allows(b, ACCOUNT_THROTTLES, lq->queue->tenant->account,
                               bucket_cost_bytes(UINT8_MAX) + count / 4 * BUCKET_COST_BYTES);
}

/* Returns the time from the last update of the meters until the queue may deliver. */
static uint64_t
queue_wait_ms(const struct throttle *t)
{
    return max_u64(meter_wait_ms(&t->queue_meter, t->next),
                   excess_u64(t->held_until_mono_ms, t->queue_meter.mono_ms));
}

/* Sets the timer for the next step. The meters must be up to date. */
static void
schedule(struct broker *b, struct leader_queue *lq)
{
    struct throttle *t = lq->throttle;
    uint64_t wait_ms = min_u64(first_wait_ms(t, &t->throttled), first_wait_ms(t, &t->refilling));
    if (t->is_throttled)
        wait_ms = min_u64(wait_ms, queue_wait_ms(t));
    if (t->throttled.count > 0 && !keys_are_indexed(lq->queue))
        wait_ms = 0;
    t->is_pool_full = is_pool_full(b, lq);
    wait_ms = min_u64(wait_ms, t->is_pool_full ? POOL_RETRY_MS : LIMITED_MS);
    timer_advance(b, queue_timer(lq, TIMER_THROTTLE),
                  b->clock.time_ms + (b->clock.is_slowed ? (wait_ms + 1) / 2 : wait_ms));
}

bool
throttle_is_open(const struct throttle *t)
{
    return !t->is_throttled && !t->is_pool_full;
}

/* The previous leader may have used up the burst, so the bucket of a queue that it knew starts with
 * one token and those of this leadership. */
static void
begin_throttle(const struct broker *b, struct leader_queue *lq)
{
    struct throttle *t = lq->throttle = mem_calloc(1, sizeof *t);
    map_init(&t->by_key);
    tree_init(&t->throttled, compare_buckets);
    tree_init(&t->refilling, compare_buckets);
    update_meters(b, lq);
    const struct meter *m = &t->queue_meter;
    reading earned = (reading)excess_u64(b->clock.time_ms, b->queues.lead_ms) * m->per_ms;
    if (lq->queue->created_ms < b->queues.lead_ms && earned < m->spare)
        t->next = m->issued - earned;
}

void
throttle_take(struct broker *b, struct leader_queue *lq, struct slice key)
{
    if (lq->throttle == NULL)
        begin_throttle(b, lq);
    struct throttle *t = lq->throttle;
    work_charge(b, WORK_DECISION_STEPS);
    update_meters(b, lq);
    if (t->queue_meter.per_ms != 0)
        t->is_throttled = meter_take(&t->queue_meter, &t->next);
    if (t->key_meter.per_ms != 0 && key.size > 0)
        take_from_key(lq, key);
    schedule(b, lq);
}

void
throttle_hold(struct broker *b, struct leader_queue *lq, uint64_t hold_ms)
{
    if (lq->throttle == NULL)
        begin_throttle(b, lq);
    struct throttle *t = lq->throttle;
    update_meters(b, lq);
    if (b->clock.mono_ms + hold_ms > t->held_until_mono_ms) {
        t->held_until_mono_ms = b->clock.mono_ms + hold_ms;
        t->snoozed_until_ms = b->clock.time_ms + hold_ms;
    }
    t->is_throttled = true;
    throttle_note_demand(b, lq);
    schedule(b, lq);
}

void
throttle_end_hold(struct broker *b, struct leader_queue *lq)
{
    if (throttle_held_until_ms(b, lq) == 0)
        return;
    lq->throttle->held_until_mono_ms = 0;
    lq->throttle->limited_until_ms = b->clock.time_ms;
    throttle_step(b, lq);
    queue_request_scan(lq->queue);
    dispatch_soon(b, lq);
}

uint64_t
throttle_held_until_ms(const struct broker *b, const struct leader_queue *lq)
{
    uint64_t left_ms =
        lq->throttle == NULL ? 0 : excess_u64(lq->throttle->held_until_mono_ms, b->clock.mono_ms);
    return left_ms == 0 ? 0 : b->clock.time_ms + left_ms;
}

uint64_t
broker_held_until_ms(const struct broker *b, const struct queue *q)
{
    const struct leader_queue *lq = b->is_leading ? leader_queue_peek(q) : NULL;
    return lq == NULL ? 0 : throttle_held_until_ms(b, lq);
}

void
throttle_step(struct broker *b, struct leader_queue *lq)
{
    struct throttle *t = lq->throttle;
    if (t == NULL)
        return;
    if (leader_queue_has_demand(lq))
        throttle_note_demand(b, lq);
    update_meters(b, lq);
    if (t->queue_meter.per_ms == 0 && t->key_meter.per_ms == 0 && t->held_until_mono_ms == 0)
        t->limited_until_ms = 0;
    t->is_throttled = queue_wait_ms(t) > 0;
    do {
        work_charge(b, WORK_DECISION_STEPS);
        if (first_wait_ms(t, &t->refilling) == 0)
            free_bucket(lq, bucket_of(tree_first(&t->refilling)));
        else if (first_wait_ms(t, &t->throttled) == 0)
            release_first(lq);
        else if (keys_index_earlier(lq->queue))
            break;
    } while (work_may_continue(b));
    if (t->by_key.count == 0 && !t->is_throttled && b->clock.time_ms >= t->limited_until_ms &&
        meter_wait_ms(&t->queue_meter, t->next + t->queue_meter.spare) == 0)
        throttle_queue_fini(b, lq);
    else
        schedule(b, lq);
}

uint64_t
throttle_wait_ms(const struct broker *b, const struct leader_queue *lq)
{
    const struct throttle *t = lq->throttle;
    if (t == NULL || t->is_pool_full || (!t->is_throttled && t->throttled.count == 0))
        return UINT64_MAX;
    /* Cluster time drifts, so a snoozed message can be ready just before the end of its hold. The
     * queue must not drop a message in between. */
    uint64_t held_ms = excess_u64(t->held_until_mono_ms, b->clock.mono_ms);
    if (held_ms > 0 && held_ms <= HOLD_DRIFT_MS && b->clock.time_ms >= t->snoozed_until_ms)
        return 0;
    return excess_u64(t->is_throttled ? queue_wait_ms(t) : first_wait_ms(t, &t->throttled),
                      b->clock.mono_ms - t->queue_meter.mono_ms);
}

void
throttle_note_demand(const struct broker *b, struct leader_queue *lq)
{
    if (throttle_wait_ms(b, lq) == UINT64_MAX)
        return;
    lq->throttle->limited_until_ms =
        max_u64(b->clock.time_ms, throttle_held_until_ms(b, lq)) + LIMITED_MS;
    queue_request_scan(lq->queue);
}

uint64_t
throttle_limited_until_ms(const struct broker *b, const struct leader_queue *lq)
{
    if (lq->throttle == NULL)
        return 0;
    if (leader_queue_has_demand(lq) && throttle_wait_ms(b, lq) != UINT64_MAX)
        return b->clock.time_ms + LIMITED_MS;
    return lq->throttle->limited_until_ms > b->clock.time_ms ? lq->throttle->limited_until_ms : 0;
}

void
throttle_queue_fini(struct broker *b, struct leader_queue *lq)
{
    struct map_node *node;
    if (lq->throttle == NULL)
        return;
    while ((node = map_any(&lq->throttle->by_key)) != NULL)
        free_bucket(lq, CONTAINER_OF(node, struct key_bucket, in_by_key));
    queue_timer_cancel(b, lq, TIMER_THROTTLE);
    map_fini(&lq->throttle->by_key);
    mem_free(lq->throttle);
    lq->throttle = NULL;
}

bool
throttle_queue_is_idle(const struct leader_queue *lq)
{
    return lq->throttle == NULL;
}
