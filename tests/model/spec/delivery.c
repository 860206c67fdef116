/* Judges the order of deliveries, their rate, and the back-off between two of them. */
#include "tests/model/spec/state.h"

#include <string.h>

#define SEQUENCE_BITS    21
#define DEFAULT_PRIORITY 4 /* On the AMQP scale, on which a higher priority is more urgent. */
#define TOP_PRIORITY     255

/* --- The order --- */

/* Returns a place behind all that this function has returned for the same or an earlier time. */
static uint64_t
new_place(uint64_t ready_ms)
{
    static unsigned sequence;
    return ready_ms << SEQUENCE_BITS | ++sequence;
}

/* See max-priority in holdfastctl(8). Scripts use only priorities that keep a level of their own. */
static uint64_t
priority_in(const struct object *q, const struct script_message *m)
{
    uint64_t cap = q->settings[MAX_PRIORITY];
    unsigned own = !m->has_priority   ? DEFAULT_PRIORITY
                   : m->by <= BY_BASE ? 12 - m->priority
                                      : m->priority;
    if (cap == UNLIMITED)
        return m->by == BY_AMQP091 ? DEFAULT_PRIORITY + m->priority : own;
    if (cap == QUORUM)
        return own;
    return MIN_OF(m->by == BY_AMQP091 ? m->priority : own > DEFAULT_PRIORITY ? own : 0, cap);
}

void
order_enter(struct copy *c, uint64_t ready_ms)
{
    c->is_unordered |= c->priority == TOP_PRIORITY;
    c->first_place = c->last_place = new_place(ready_ms);
    c->priority = priority_in(c->queue, c->content.m);
}

/* See CONSUMERS in holdfast-retries(7). In any other case, the message can have either position. */
void
order_return(struct copy *c, unsigned holder, bool has_failed)
{
    const struct object *q = c->queue;
    enum actor_type by = model.consumers[holder].by;
    bool is_amqp = by == BY_AMQP091 || (by == BY_AMQP10 && !c->is_polled);
    bool is_close =
        by == BY_AMQP091 && line_is(model.line, "close") && model.line->client == holder;
    bool is_quorum = q->settings[MAX_PRIORITY] == QUORUM;
    bool has_limit = q->settings[MAX_DELIVERIES] < UNLIMITED &&
                     !(q->settings[EXHAUST_ON] == ON_DELIVERY && q->has_lost_destination);
    bool is_delayed = c->ready_ms > model.now_ms;
    bool is_kept = !is_delayed && (has_failed ? is_amqp && (!is_quorum || has_limit) : is_close);
    if (is_quorum && has_limit) {
        c->priority = TOP_PRIORITY;
        c->is_unordered |= !is_kept;
    }
    if (is_kept)
        return;
    c->last_place = new_place(c->ready_ms);
    /* A late extension can have taken the message from a retry delay, whose place is still ahead. */
    if (is_delayed || (has_failed && q->settings[EXHAUST_ON] != ON_DELIVERY) ||
        c->first_place > c->last_place)
        c->first_place = c->last_place;
}

/* See SESSIONS in holdfast-protocol(7). Retry delays that differ by more than their jitter decide the
 * order themselves. */
void
order_check_lost(const struct copy *c)
{
    const struct object *q = c->queue;
    const struct copy *oldest = c;
    bool has_others = false, has_first_attempt = false;
    if (c->lost_session == 0 || q->settings[MAX_DELIVERIES] < UNLIMITED)
        return;
    EACH_COPY (other, q) {
        bool is_member = other->lost_session == c->lost_session;
        if (is_member && other->state == IN_FLIGHT)
            return; /* The last message of the session judges all of them. */
        has_others |= !is_member && other->state == WAITING;
        if (!is_member || other->state != WAITING)
            continue;
        oldest = other->assignment < oldest->assignment ? other : oldest;
        has_first_attempt |= other->attempts_max == 1;
    }
    if (has_others && !has_first_attempt)
        return;
    /* In an ordered queue, earlier publishes become ready with the oldest message, and precede it. */
    uint64_t end_ms = oldest->ready_ms + (q->settings[KEY_MODE] == ORDERED);
    EACH_COPY (other, q)
        if (other->lost_session == c->lost_session && other->state == WAITING && other != oldest &&
            (q->settings[RETRY_DELAY] == 0 || other->attempts_max == 1))
            REQUIRE(other->ready_ms < end_ms, "Live",
                    "message %u of %s may have crashed its worker, and returns before message %u",
                    oldest->content.m->serial, q->name, other->content.m->serial);
}

/* Message keys decide the order of an ordered queue, and the order between keys is approximate. */
void
order_check_next(const struct copy *c, bool is_delivery)
{
    const struct object *q = c->queue;
    const struct script_message *m = c->content.m;
    if (c->is_unordered || q->settings[KEY_MODE] == ORDERED)
        return;
    EACH_COPY (other, q) {
        if (other->state != WAITING || other->is_unordered || other->ready_ms > model.now_ms ||
            model.now_ms >= expiry_of(other) ||
            (is_delivery && withdrawn_may_block(other, false)) ||
            (is_delivery && q->has_used_keys && other->content.m->key != m->key) ||
            (is_delivery && q->has_had_selector && strcmp(other->content.m->color, m->color) != 0))
            continue;
        REQUIRE(other->priority != c->priority ? other->priority < c->priority
                                               : other->last_place >= c->first_place,
                "Faithful", "%s has %s message %u before message %u", q->name,
                is_delivery ? "delivered" : "dropped", m->serial, other->content.m->serial);
    }
}

/* --- Rates and holds --- */

#define HOLD_MAX_MS 3600000

/* Takes a token from a bucket, which is the time in microseconds at which it is full again. */
static void
take_token(const struct object *q, uint64_t *full_us, uint64_t rate, uint64_t burst)
{
    if (rate == UNLIMITED)
        return;
    *full_us = MAX_OF(*full_us, 1000 * model.now_ms) + 1000000 / rate;
    burst = burst != 0 ? burst : 1 + rate / 20;
    REQUIRE(*full_us <= 1000 * model.now_ms + burst * (1000000 / rate), "Honest",
            "%s has exceeded a delivery rate of %u/s", q->name, (unsigned)rate);
}

void
rate_count_delivery(struct object *q, char key)
{
    REQUIRE(model.now_ms >= q->hold_end_ms, "Honest", "%s has delivered while a snooze held it",
            q->name);
    take_token(q, &q->buckets[0], q->settings[RATE], q->settings[BURST]);
    if (key != '\0')
        take_token(q, &q->buckets[1 + key - 'a'], q->settings[KEY_RATE], q->settings[KEY_BURST]);
}

void
hold_see_request(struct object *q, uint64_t snooze_ms)
{
    uint64_t end_ms = model.now_ms + MIN_OF(snooze_ms, HOLD_MAX_MS) + GRACE_MS;
    q->latest_hold_end_ms = MAX_OF(q->latest_hold_end_ms, end_ms);
}

void
hold_begin(struct object *q, uint64_t snooze_ms)
{
    hold_see_request(q, snooze_ms);
    q->hold_end_ms = MAX_OF(q->hold_end_ms, model.now_ms + MIN_OF(snooze_ms, HOLD_MAX_MS));
}

void
hold_end(struct object *q)
{
    q->hold_end_ms = 0;
    q->latest_hold_end_ms = MIN_OF(q->latest_hold_end_ms, model.now_ms + GRACE_MS);
}

/* --- BACK-OFF in holdfast-retries(7) --- */

uint64_t
back_off_ms(const struct copy *c, unsigned failures, bool has_default, bool is_longest)
{
    const uint64_t *settings = c->queue->settings;
    uint64_t first_ms = settings[RETRY_DELAY], max_ms = MAX_OF(first_ms, settings[RETRY_DELAY_MAX]);
    if (first_ms == 0 && has_default && failures > 0)
        first_ms = MIN_OF(c->queue->name[0] == 's' ? 20000u : 1000u, max_ms);
    uint64_t ms = first_ms << (MIN_OF(MAX_OF(failures, 1), 30) - 1);
    return is_longest ? MIN_OF(ms + ms / 4, max_ms) : MAX_OF(MIN_OF(ms, max_ms / 5 * 4), first_ms);
}
