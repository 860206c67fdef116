/* Derives the settings of a new queue from the options of its link. */
#include "broker/lifecycle/link_queues.h"

#include "base/minmax.h"
#include "broker/core/internal.h"
#include "broker/delivery/retry.h"
#include "broker/operator/operate.h"
#include "queue/metadata.h"
#include "queue/name_defaults.h"

#include <string.h>

/* Settings for automatically created queues, used if the node's defaults are 0. */
#define AUTO_UNUSED_SECS       86400
#define DURABLE_RETENTION_SECS (14 * 86400)
#define DURABLE_UNUSED_SECS    (30 * 86400)
/* The cap on max-messages-memory of a temporary queue. Such a queue usually receives
 * the replies in a request-reply exchange, and these are charged to the tenant that
 * sends them. A requester that never reads its replies must not use up that tenant's
 * quota. */
#define TEMPORARY_MEMORY_BYTES (64u << 20)

static void
set_unless_configured(uint64_t *settings, enum setting_id id, uint64_t value)
{
    if (settings[id] == 0)
        settings[id] = value;
}

static void
inherit_limit(uint64_t *settings, const struct queue *topic, enum setting_id id)
{
    settings[id] = min_u64(settings[id], topic->settings[id]);
}

/* Changes the node's defaults into the settings of a queue or topic that a link creates. */
static void
adjust_settings(struct slice name, uint16_t options, uint64_t *settings)
{
    set_unless_configured(settings, SETTING_DELETE_UNUSED_SECS, AUTO_UNUSED_SECS);
    if (name_is_topic(name)) {
        settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
        /* The spool (broker/topic/spool.h) keeps messages as long as a durable subscriber
         * does. */
        settings[SETTING_ARCHIVE_DAYS] =
            max_u64(settings[SETTING_ARCHIVE_DAYS], DURABLE_RETENTION_SECS / 86400);
    } else if (!(options & LINK_STANDARD_OUTCOMES)) {
        retry_set_default_limit(settings);
    }
    if (name_is_reserved(name))
        settings[SETTING_DELETE_UNUSED_SECS] = name_is_durable(name) ? DURABLE_UNUSED_SECS : 0;
    if (name_is_durable(name)) {
        set_unless_configured(settings, SETTING_RETENTION_SECS, DURABLE_RETENTION_SECS);
        set_unless_configured(settings, SETTING_DLQ_RETENTION_SECS, DURABLE_RETENTION_SECS);
    }
    if (name_is_temporary(name))
        settings[SETTING_MAX_MESSAGES_MEMORY] =
            min_u64(settings[SETTING_MAX_MESSAGES_MEMORY], TEMPORARY_MEMORY_BYTES);
}

enum failure
link_create(struct broker *b,
            struct slice name,
            uint16_t options,
            const struct queue *topic,
            struct slice map)
{
    struct queue_spec spec = {.name = name, .tier = TIER_STANDARD, .may_be_reserved = true};
    struct metadata_entry mark = {METADATA_ATTRIBUTE, .value = slice_from_text("true")};
    struct bytes marked = {0};
    bytes_put_slice(&marked, map);
    if (name_is_topic(name) ? map.size == 0 : !(options & LINK_STANDARD_OUTCOMES)) {
        mark.name =
            slice_from_text(name_is_topic(name) ? METADATA_AUTO_CREATED : METADATA_DROPS_REJECTED);
        metadata_edit(&marked, &mark, false);
    }
    spec.metadata = slice_of(marked.data, marked.size);
    memcpy(spec.settings, b->queue_settings, sizeof spec.settings);
    name_defaults_apply(name, spec.settings);
    adjust_settings(name, options, spec.settings);
    if (topic != NULL) {
        inherit_limit(spec.settings, topic, SETTING_MAX_MESSAGES);
        inherit_limit(spec.settings, topic, SETTING_MAX_MESSAGES_MEMORY);
    }
    enum failure code = operate_create(b, &spec);
    bytes_fini(&marked);
    return code;
}
