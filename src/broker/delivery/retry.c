/* Implements retries and the default delivery limit. The leader writes its decision into the cause
 * and the time of a RETURN record, so followers need none of its state. */
#include "broker/delivery/retry.h"

#include "base/minmax.h"
#include "broker/delivery/requeue.h"
#include "broker/internal.h"
#include "queue/message/message_history.h"

#define DEFAULT_DELIVERIES    5
/* How long an outage of the consumers suspends a default limit. */
#define OUTAGE_MAX_MS         (UINT64_C(5) * 60 * 1000)
/* The longest back-off of a message that waits for the target of its transaction. */
#define TARGET_BACKOFF_MAX_MS 30000

void
retry_set_default_limit(uint64_t *settings)
{
    if (settings[SETTING_MAX_DELIVERIES] > 0)
        return;
    /* The node's defaults have exhaust-on=auto if its configuration file sets max-failures. */
    settings[SETTING_MAX_DELIVERIES] = settings[SETTING_EXHAUST_ON] == EXHAUST_ON_AUTO
                                           ? settings[SETTING_MAX_FAILURES]
                                           : DEFAULT_DELIVERIES;
    if (settings[SETTING_EXHAUST_ON] == EXHAUST_ON_FAILURE)
        settings[SETTING_EXHAUST_ON] = EXHAUST_ON_AUTO;
}

bool
retry_has_explicit_limit(const struct queue *q)
{
    return q->settings[SETTING_MAX_DELIVERIES] > 0 &&
           q->settings[SETTING_EXHAUST_ON] != EXHAUST_ON_AUTO;
}

static const uint64_t *
find_value(const struct record_settings_set *set, enum setting_id id)
{
    for (uint32_t i = 0; i < set->count; i++)
        if (set->items[i].id == id)
            return &set->items[i].value;
    return NULL;
}

static void
add_unless_given(struct record_settings_set *set, enum setting_id id, uint64_t value)
{
    if (find_value(set, id) != NULL || set->count == SETTING_COUNT)
        return;
    set->items[set->count].id = id;
    set->items[set->count++].value = value;
}

void
retry_complete_settings(struct record_settings_set *set, const uint64_t *settings, bool is_new)
{
    bool is_auto = settings[SETTING_EXHAUST_ON] == EXHAUST_ON_AUTO;
    const uint64_t *retries = find_value(set, SETTING_MAX_FAILURES);
    if (find_value(set, SETTING_MAX_DELIVERIES) != NULL) {
        if (is_auto)
            add_unless_given(set, SETTING_EXHAUST_ON, EXHAUST_ON_FAILURE);
    } else if (retries != NULL && (is_auto || is_new) && settings[SETTING_MAX_DELIVERIES] > 0) {
        add_unless_given(set, SETTING_MAX_DELIVERIES, *retries);
        if (settings[SETTING_EXHAUST_ON] != EXHAUST_ON_DELIVERY)
            add_unless_given(set, SETTING_EXHAUST_ON, EXHAUST_ON_AUTO);
    }
}

/* Returns true if m has reached a default limit that an outage of the consumers suspends. */
static bool
is_limit_suspended(const struct message *m, uint64_t now_ms)
{
    const uint64_t *settings = m->queue->settings;
    const struct failures *f = failures_current(m->queue, now_ms);
    return settings[SETTING_EXHAUST_ON] == EXHAUST_ON_AUTO &&
           settings[SETTING_MAX_DELIVERIES] > 0 &&
           message_attempts(m) >= settings[SETTING_MAX_DELIVERIES] &&
           m->delivery.retries + 1u < settings[SETTING_MAX_FAILURES] && f != NULL &&
           f->outage_ms != 0 && now_ms < f->outage_ms + OUTAGE_MAX_MS;
}

/* Returns the back-off that the consumer's policy selects, or 0 if only retry-delay-secs
 * applies. */
static uint64_t
backoff_ms(const struct message *m, const struct consumer_policy *policy)
{
    uint32_t immediate =
        m->queue->settings[SETTING_RETRY_DELAY_SECS] == 0 ? policy->immediate_retries : 0;
    if (!policy->has_default_backoff || m->delivery.retries < immediate)
        return 0;
    return message_backoff_ms(m, m->delivery.retries + 1u - immediate);
}

uint64_t
retry_message(struct broker *b, struct message *m, const struct settle_fields *settle)
{
    const struct consumer_policy *policy = consumer_of(m->consumer)->policy;
    enum return_cause cause = policy->counts_retries ? RETURN_RETRY : RETURN_RELEASED;
    uint64_t now_ms = b->clock.time_ms;
    if (settle->has_retry)
        return requeue_released(b, m, cause, now_ms + settle->retry_ms);
    /* A message that is undeliverable here goes to another consumer, which need not wait. */
    uint64_t delay_ms = settle->is_undeliverable_here ? 0 : backoff_ms(m, policy);
    if (policy->ignores_defaults) {
        if (!retry_has_explicit_limit(m->queue)) {
            cause = RETURN_INTERRUPTED;
            failures_add(m, MSG_HISTORY_RELEASED, now_ms);
        }
    } else if (m->awaits_target) {
        cause = RETURN_NODE_LOSS;
        delay_ms =
            min_u64(message_backoff_ms(m, m->delivery.node_losses + 1u), TARGET_BACKOFF_MAX_MS);
        failures_add(m, MSG_HISTORY_RELEASED, now_ms);
    } else if (delay_ms > 0 && is_limit_suspended(m, now_ms)) {
        cause = RETURN_OUTAGE;
    }
    if (delay_ms > 0)
        return requeue_released(b, m, cause, now_ms + delay_ms);
    m->was_retried = true;
    return requeue_failed(b, m, cause, MSG_HISTORY_RELEASED);
}
