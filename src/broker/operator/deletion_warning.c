/* Compares what a queue deletes before and after a change. */
#include "broker/operator/deletion_warning.h"

#include "base/mem.h"
#include "broker/core/dead_letters.h"
#include "queue/forward_fields.h"
#include "queue/message/earlier_ttl.h"
#include "queue/message/ledger.h"
#include "queue/message/requeue.h"
#include "queue/metadata.h"
#include "queue/senders.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

#include <string.h>

/* Completes a literal warning about a rule of q, which has the settings `values`. */
#define WARNING(q, values, text) (rules_fill_trash(q, values) ? text DELETION_TRASH_NOTE : text)

static bool
rules_fill_trash(const struct queue *q, const uint64_t *values)
{
    return trash_accepts(q, TRASH_EXPIRED) && values[SETTING_EXPECT_DROPS] == 0;
}

/* Returns true if `values` lowers a setting for which 0 sets no limit. */
static bool
is_tightened(const struct queue *q, const uint64_t *values, enum setting_id id)
{
    return values[id] != 0 && values[id] != SETTING_NO_LIMIT &&
           (q->settings[id] == 0 || values[id] < q->settings[id]);
}

static bool
deletes(const struct queue *q, enum dead_reason reason)
{
    return queue_dead_route(q, reason).form == DEAD_IS_DELETED;
}

static bool
lowers_delivery_limit(const struct queue *q, const uint64_t *values)
{
    return values[SETTING_MAX_DELIVERIES] == MAX_DELIVERIES_AUTO
               ? q->settings[SETTING_MAX_DELIVERIES] > LIMIT_AUTO_FAILURES
               : is_tightened(q, values, SETTING_MAX_DELIVERIES);
}

static bool
starts_dropping(const struct queue *q, const uint64_t *values, uint64_t coming)
{
    const struct queue_counts *c = &q->counts;
    uint64_t length = values[SETTING_MAX_LENGTH], bytes = values[SETTING_MAX_LENGTH_BYTES];
    bool is_new = q->settings[SETTING_ON_OVERFLOW] != ON_OVERFLOW_DROP_HEAD;
    /* The sizes of the messages in flight and of the coming ones are not counted anywhere. */
    bool exceeds_bytes =
        bytes != SETTING_NO_LIMIT && (c->waiting_bytes > bytes || c->in_flight + coming > 0);
    return values[SETTING_ON_OVERFLOW] == ON_OVERFLOW_DROP_HEAD &&
           (((is_new || length < q->settings[SETTING_MAX_LENGTH]) &&
             c->messages - c->dead + coming > length) ||
            ((is_new || bytes < q->settings[SETTING_MAX_LENGTH_BYTES]) && exceeds_bytes));
}

static const char *
archive_warning(const struct queue *q, const uint64_t *values)
{
    uint64_t bytes = topic_archive_bytes(q->topic);
    uint64_t max_bytes = values[SETTING_ARCHIVE_MAX_BYTES];
    if (max_bytes < q->settings[SETTING_ARCHIVE_MAX_BYTES] && max_bytes < bytes)
        return "the lower archive-max-bytes deletes archived messages, including those that a "
               "subscription has yet to receive";
    return bytes > 0 && is_tightened(q, values, SETTING_ARCHIVE_DAYS)
               ? "the lower archive-days may delete archived messages"
               : NULL;
}

bool
deletion_awaits_policies(const struct queue *q, struct slice map)
{
    return metadata_has(metadata_slice(q->metadata), METADATA_AWAITS_POLICIES) &&
           q->counts.in_flight == 0 && ledger_removed(q, REMOVED_ACKED) == 0 &&
           forward_target_get(q->name, map, &(struct forward_target){0});
}

/* Returns true if a shorter time to live may remove the pending messages of q. New metadata comes from
 * policies_plan(), which lets them keep their own unless q is a new delay queue. Its first time to live
 * only forwards them. */
static bool
expires_pending(const struct queue *q, struct blob *metadata)
{
    if (metadata == q->metadata || earlier_ttl_is_extended(q))
        return true;
    return deletion_awaits_policies(q, metadata_slice(metadata)) &&
           q->settings[SETTING_MESSAGE_TTL_MS] != SETTING_NO_LIMIT;
}

static const char *
limit_warning(const struct queue *q, const uint64_t *values, struct blob *metadata, uint64_t coming)
{
    uint64_t expires_ms = metadata_number(metadata_slice(metadata), METADATA_EXPIRES_MS);
    uint64_t old_expires_ms = metadata_number(metadata_slice(q->metadata), METADATA_EXPIRES_MS);
    if (q->counts.messages + coming > 0 && expires_ms != 0 &&
        (old_expires_ms == 0 || expires_ms < old_expires_ms))
        return WARNING(q, values, "the queue will be deleted with its messages if it stays unused");
    if (q->counts.messages - q->counts.dead + coming == 0)
        return NULL;
    if (is_tightened(q, values, SETTING_RETENTION_SECS))
        return WARNING(q, values, "the shorter retention-secs may delete pending messages");
    if (values[SETTING_MESSAGE_TTL_MS] < q->settings[SETTING_MESSAGE_TTL_MS] &&
        expires_pending(q, metadata))
        return WARNING(q, values, "the shorter message-ttl-ms may remove pending messages");
    if (starts_dropping(q, values, coming))
        return WARNING(q, values,
                       "with on-overflow=drop-head, the length limit may remove pending messages");
    return NULL;
}

/* Returns a warning about the changes that delete nothing at once. `changed` is q after them. */
static const char *
compare_rules(const struct queue *q, const struct queue *changed)
{
    const uint64_t *values = changed->settings;
    if (deletes(changed, DEAD_ATTEMPTS) &&
        (!deletes(q, DEAD_ATTEMPTS) || lowers_delivery_limit(q, values)))
        return WARNING(q, values, "pending messages that reach the delivery limit will be deleted");
    if (deletes(changed, DEAD_NACK) && !deletes(q, DEAD_NACK))
        return WARNING(q, values, "pending messages that a consumer rejects will be deleted");
    if (values[SETTING_MESSAGE_TTL_MS] < q->settings[SETTING_MESSAGE_TTL_MS] &&
        !deletion_awaits_policies(q, metadata_slice(changed->metadata)))
        return "pending messages keep their time to live, and later ones expire sooner once those "
               "are gone";
    return NULL;
}

static const char *
later_warning(const struct queue *q, const uint64_t *values, struct blob *metadata)
{
    /* The copy needs the name too, which has the virtual host of the dead-letter route. */
    size_t name_size = strlen(q->name) + 1;
    struct queue *changed = mem_alloc(sizeof *q + name_size);
    *changed = *q;
    memcpy(changed->name, q->name, name_size);
    changed->settings = values;
    changed->metadata = metadata;
    const char *warning = compare_rules(q, changed);
    mem_free(changed);
    return warning;
}

/* A busy queue is empty for most of the time, so these warnings do not depend on its messages. */
static const char *
route_warning(const struct queue *q, const uint64_t *values, struct slice map)
{
    const struct slice old_map = metadata_slice(q->metadata);
    struct forward_target old, now;
    if (!forward_target_get(q->name, old_map, &old))
        return NULL;
    if (!forward_target_get(q->name, map, &now))
        return WARNING(
            q, values,
            "the dead-letter exchange is removed, so failed and expired messages may be deleted");
    if (!slice_equal(old.exchange, now.exchange) || old.has_key != now.has_key ||
        !slice_equal(old.key, now.key))
        return WARNING(
            q, values,
            "the dead-letter route changes, and expired messages are deleted if it leads "
            "nowhere");
    if (forward_is_at_least_once(old_map) && !forward_is_at_least_once(map))
        return WARNING(
            q, values,
            "without at-least-once, expired messages that reach no queue will be deleted");
    return NULL;
}

static const char *
alternate_warning(const struct queue *q, struct slice map)
{
    const struct slice old = q->topic->routing.alternate;
    const struct slice now = metadata_attribute(map, METADATA_ALTERNATE_TOPIC);
    if (old.size == 0 || slice_equal(old, now) || senders_count_delayed(q->state, q) == 0)
        return NULL;
    return now.size == 0 ? "the alternate exchange is removed, so delayed messages that match no "
                           "binding will be deleted"
                         : "the alternate exchange changes, and delayed messages are deleted if it "
                           "leads nowhere";
}

bool
deletion_endangers_route(const struct queue *q, struct slice map)
{
    return (q->topic != NULL ? alternate_warning(q, map) : route_warning(q, q->settings, map)) !=
           NULL;
}

const char *
deletion_warning(const struct queue *q, const uint64_t *values, struct blob *metadata)
{
    if (q->topic != NULL) {
        const char *alternate = alternate_warning(q, metadata_slice(metadata));
        return alternate != NULL ? alternate : archive_warning(q, values);
    }
    const char *route = route_warning(q, values, metadata_slice(metadata));
    /* The cluster has accepted these messages, and they may yet arrive in q. */
    const uint64_t coming = queue_lag(q->state, q) + senders_count_delayed_quickly(q->state, q);
    const char *pending = limit_warning(q, values, metadata, coming);
    if (route != NULL && pending != NULL)
        return WARNING(
            q, values,
            "the dead-letter route changes, and the new limits may delete pending messages or "
            "the whole queue");
    if (pending == NULL)
        pending = route;
    if (pending == NULL && q->counts.messages - q->counts.dead + coming > 0)
        pending = later_warning(q, values, metadata);
    if (dead_letters_count(q->state, q) == 0 ||
        !is_tightened(q, values, SETTING_DLQ_RETENTION_SECS))
        return pending;
    return pending != NULL
               ? WARNING(q, values,
                         "these settings may delete both pending messages and dead letters")
               : WARNING(q, values,
                         "the shorter dlq-retention-secs may delete existing dead letters");
}
