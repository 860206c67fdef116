/* Gives queues delivery rates while they are in use, and checks them. The file also implements the
 * mutants that break these rules.
 *
 *   delivery-rate      In any interval, a leader delivers at most one burst more than the rate
 *                      allows. A failover thus adds at most one burst.
 *   key-delivery-rate  The same holds for each message key. */
#include "base/text/rate.h"
#include "broker/delivery/throttle.h"
#include "queue/message/keys.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"

#include <string.h>

#define QUEUE_RATE        "50/s"
#define QUEUE_INTERVAL_MS 20
#define QUEUE_BURST       4
#define KEY_RATE          "1200/m"
#define KEY_INTERVAL_MS   50
#define KEY_BURST         2
#define LEADERSHIPS       16 /* More than can deliver at the same time. */

/* The monotonic times until which the deliveries of one leadership have used up each rate. */
struct leadership {
    const struct broker *broker;
    uint64_t lead_ms;
    uint64_t queue_ms[2];
    uint64_t key_ms[UINT8_MAX + 1]; /* The keys of DEEP_QUEUE have one byte. */
};

static struct leadership *
leadership_of(const struct broker *b)
{
    static struct leadership recent[LEADERSHIPS]; /* A process runs one simulation. */
    static unsigned count;
    for (unsigned i = 0; i < LEADERSHIPS; i++)
        if (recent[i].broker == b && recent[i].lead_ms == b->queues.lead_ms)
            return &recent[i];
    struct leadership *l = &recent[count++ % LEADERSHIPS];
    *l = (struct leadership){.broker = b, .lead_ms = b->queues.lead_ms};
    return l;
}

/* The rates end with the run, so that the queues drain in time. */
static void
set_rates(struct sim *s, struct broker *b, const char *name, const char *key_rate)
{
    const struct queue *q = state_queue_by_name(b->state, slice_from_text(name));
    struct record_settings_set set = {4,
                                      {{SETTING_DELIVERY_RATE, 0},
                                       {SETTING_KEY_DELIVERY_RATE, 0},
                                       {SETTING_DELIVERY_BURST, QUEUE_BURST},
                                       {SETTING_KEY_DELIVERY_BURST, KEY_BURST}}};
    uint64_t batch;
    if (q == NULL || (q->settings[SETTING_DELIVERY_RATE] == 0) == s->is_stopping)
        return;
    bool is_valid =
        s->is_stopping || (rate_parse(slice_from_text(QUEUE_RATE), &set.items[0].value) &&
                           rate_parse(slice_from_text(key_rate), &set.items[1].value));
    if (!is_valid || broker_set_settings(b, slice_from_text(name), &set, &batch) != ST_OK)
        sim_violation(s, "the delivery rates of %s are rejected", name);
}

void
throttle_operate(struct sim *s, struct sim_node *n)
{
    if (s->options.world % 5 != 2 || s->now_us < 3000000)
        return;
    set_rates(s, replica_broker(n->replica), LINKS_QUEUE, "unlimited");
    set_rates(s, replica_broker(n->replica), DEEP_QUEUE, KEY_RATE);
}

static bool
exceeds_rate(uint64_t *used_ms, uint64_t now_ms, uint64_t interval_ms, uint64_t burst)
{
    *used_ms = max_u64(*used_ms, now_ms) + interval_ms;
    return *used_ms > now_ms + burst * interval_ms;
}

void
throttle_check_delivery(struct sim *s, const struct message *m)
{
    const struct queue *q = m->queue;
    const struct broker *b = q->state->leader;
    if (b == NULL || q->settings[SETTING_DELIVERY_RATE] == 0)
        return;
    struct leadership *l = leadership_of(b);
    bool is_deep = strcmp(q->name, DEEP_QUEUE) == 0;
    if (exceeds_rate(&l->queue_ms[is_deep], b->clock.mono_ms, QUEUE_INTERVAL_MS, QUEUE_BURST))
        sim_violation(s, "delivery-rate: %s exceeds its rate", q->name);
    if (is_deep && m->fields.key_size == 1 &&
        exceeds_rate(&l->key_ms[message_key(m).data[0]], b->clock.mono_ms, KEY_INTERVAL_MS,
                     KEY_BURST))
        sim_violation(s, "key-delivery-rate: a key of %s exceeds its rate", q->name);
}

/* --- Mutants --- */

WRAPPED(throttle_is_open);
WRAPPED(keys_set_throttled);

bool
__wrap_throttle_is_open(const struct throttle *t)
{
    return __real_throttle_is_open(t) || mutant_breaks(BROKEN_DELIVERY_RATE);
}

void
__wrap_keys_set_throttled(struct queue *q, struct slice key, bool is_throttled)
{
    __real_keys_set_throttled(q, key, is_throttled && !mutant_breaks(BROKEN_KEY_RATE));
}
