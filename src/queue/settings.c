/* Builds the table of queue settings from settings.def, and parses and encodes their values.
 *
 * src/broker checks a setcfg request against min and max, and the protocols format
 * values for clients. */
#include "queue/settings.h"

#include "base/limits.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/text/quantity.h"
#include "base/text/rate.h"
#include "queue/number.h"
#include "queue/record/format_version.h"

#include <assert.h>
#include <stdio.h>

#define KEY_LIMIT_ONE_SINCE 2 /* The format version with KEY_LIMIT_ONE. */

#define KIB ((uint64_t)1 << 10)
#define MIB ((uint64_t)1 << 20)
#define GIB ((uint64_t)1 << 30)

/* The maxima of max-messages and max-messages-memory, which mean "unlimited". A JSON client
 * can represent both exactly, and multiplying them by 100 cannot overflow. */
#define MESSAGES_MAX      ((uint64_t)1 << 40)
#define MEMORY_MAX_BYTES  ((uint64_t)1 << 46)
#define TASK_MEMORY_BYTES (64 * KIB)
#define TASKS_MIN         1000
#define TASKS_MAX         100000
#define TASKS_DEV         100
#define DAY_SECS          86400u
#define YEAR_SECS         (366 * DAY_SECS)

#define OF_TOPICS        (1 << KIND_TOPIC)
#define OF_SUBSCRIPTIONS (1 << KIND_SUBSCRIPTION)
/* On a subscription, such a setting would separate it from its dead letters or its topic. */
#define OF_PLAIN_QUEUES  (1 << KIND_QUEUE)
#define OF_QUEUES        (OF_PLAIN_QUEUES | OF_SUBSCRIPTIONS | 1 << KIND_DLQ)
/* A topic passes max-messages and max-messages-memory on to the queues of its JMS subscribers. */
#define OF_ALL           (OF_QUEUES | OF_TOPICS)

#define IN(protocol)  (1 << SETTING_IN_##protocol)
#define IN_WEBSOCKETS (IN(WEBSOCKET) | IN(EXTENDED))
#define IN_SESSIONS   (IN_WEBSOCKETS | IN(AMQP) | IN(AMQP_RESTRICTED) | IN(AMQP091))
#define IN_LEASES     (IN(SQS) | IN(SMQ))
#define IN_ALL        (IN_SESSIONS | IN_LEASES)

#define DEFAULT(value) .standard = (value), .dev = (value)

static const struct setting_info table[SETTING_COUNT] = {
#define SETTING(id, text, ...) [id] = {.name = text, __VA_ARGS__},
#include "queue/settings.def"
#undef SETTING
};

const struct setting_info *
setting_info(enum setting_id id)
{
    assert((unsigned)id < SETTING_COUNT);
    return &table[id];
}

bool
setting_exists_for(enum queue_kind kind, enum setting_id id)
{
    return (setting_info(id)->kinds >> kind & 1) != 0;
}

const char *
setting_group_name(enum setting_group group)
{
    static const char *const names[SETTING_GROUPS] = {
        [SETTING_GROUP_PUBLISHING] = "Publishing",
        [SETTING_GROUP_DELIVERY] = "Delivery",
        [SETTING_GROUP_RETRIES] = "Retries",
        [SETTING_GROUP_DEAD_LETTERS] = "Dead letters",
        [SETTING_GROUP_RETENTION] = "Retention",
        [SETTING_GROUP_LIMITS] = "Limits",
        [SETTING_GROUP_CONNECTIONS] = "Connections",
        [SETTING_GROUP_BASE_PROTOCOL] = "Base protocol",
    };
    return names[group];
}

const char *
setting_protocol_name(enum setting_protocol protocol)
{
    static const char *const names[SETTING_PROTOCOLS] = {
        [SETTING_IN_WEBSOCKET] = "websocket",
        [SETTING_IN_EXTENDED] = "websocket-extended",
        [SETTING_IN_SQS] = "sqs",
        [SETTING_IN_SMQ] = "smq",
        [SETTING_IN_AMQP] = "amqp",
        [SETTING_IN_AMQP_RESTRICTED] = "amqp-restricted",
        [SETTING_IN_AMQP091] = "amqp091",
    };
    return names[protocol];
}

/* The hard maximum of a base protocol setting is normally UINT32_MAX, because that many
 * seconds cannot overflow when they are converted to milliseconds. The WebSocket
 * message size has a lower maximum, because a message can grow sixfold by escaping and
 * must still fit in a frame between nodes. */
uint64_t
setting_hard_max(enum setting_id id)
{
    uint64_t max = setting_info(id)->max;
    if (id == SETTING_MAX_WS_MSG_LEN)
        return LIMIT_BASE_FRAME_BYTES;
    if (id == SETTING_LOG_LEVEL || id >= SETTING_BASE_COUNT)
        return max;
    return max > UINT32_MAX ? max : UINT32_MAX;
}

bool
setting_is_unlimited(enum setting_id id, uint64_t value)
{
    return id < SETTING_COUNT && table[id].max_is_unlimited && value >= table[id].max;
}

bool
setting_is_rate(enum setting_id id)
{
    return id < SETTING_COUNT && table[id].is_rate;
}

enum setting_id
setting_find(struct slice name)
{
    unsigned id = 0;
    while (id < SETTING_COUNT && !slice_equal(name, slice_from_text(table[id].name)))
        id++;
    return (enum setting_id)id;
}

struct slice
setting_value_name(enum setting_id id, uint64_t value)
{
    if ((id == SETTING_MAX_DELIVERIES && value == MAX_DELIVERIES_AUTO) ||
        (table[id].has_auto && value == SETTING_AUTO))
        return slice_from_text("auto");
    if (id == SETTING_MAX_PRIORITY && value == MAX_PRIORITY_QUORUM)
        return slice_from_text("quorum");
    const char *word = value < SETTING_WORDS_MAX ? table[id].words[value] : NULL;
    return word == NULL ? slice_of(NULL, 0) : slice_from_text(word);
}

static bool
accepts_unlimited(enum setting_id id)
{
    return table[id].max_is_unlimited || table[id].zero_is_unlimited;
}

enum status
setting_parse(enum setting_id id, struct slice text, uint64_t *ret_value)
{
    assert(id < SETTING_COUNT);
    uint64_t value = 0;
    if (setting_is_rate(id))
        return rate_parse(text, ret_value) ? ST_OK : ST_INVALID;
    if (table[id].has_auto && slice_equal_text(text, "auto")) {
        *ret_value = SETTING_AUTO;
        return ST_OK;
    }
    if (accepts_unlimited(id) && slice_equal_text(text, SETTING_UNLIMITED)) {
        value = table[id].max_is_unlimited ? table[id].max : 0;
    } else if (id == SETTING_MAX_DELIVERIES && slice_equal(text, slice_from_text("auto"))) {
        value = MAX_DELIVERIES_AUTO;
    } else if (id == SETTING_MAX_PRIORITY && slice_equal(text, slice_from_text("quorum"))) {
        value = MAX_PRIORITY_QUORUM;
    } else if (table[id].words[0] == NULL) {
        if (!quantity_parse(text, quantity_unit_of(table[id].name), &value))
            return ST_INVALID;
        if (id == SETTING_MAX_PRIORITY && value == MAX_PRIORITY_QUORUM)
            return ST_RANGE;
        if (id == SETTING_MAX_DELIVERIES && value == 0)
            value = SETTING_NO_LIMIT; /* As in the other settings, 0 means no limit. */
    } else {
        while (value < SETTING_WORDS_MAX && !slice_equal(text, setting_value_name(id, value)))
            value++;
    }
    if (value < table[id].min || value > table[id].max)
        return ST_RANGE;
    *ret_value = id == SETTING_KEY_LIMIT && value == 1 ? KEY_LIMIT_ONE : value;
    return ST_OK;
}

const char *
setting_rule(enum setting_id id)
{
    if (id == SETTING_MAX_DELIVERIES)
        return "a number of deliveries, 'auto' or '" SETTING_UNLIMITED "'";
    if (id == SETTING_MAX_PRIORITY)
        return "a number from 0 to 255, 'quorum' or '" SETTING_UNLIMITED "'";
    return setting_is_rate(id) ? RATE_RULE : NULL;
}

void
setting_describe(enum setting_id id, char ret_text[SETTING_RANGE_BYTES])
{
    assert(id < SETTING_COUNT);
    size_t size = 0;
    if (setting_rule(id) != NULL) {
        (void)snprintf(ret_text, SETTING_RANGE_BYTES, "not %s", setting_rule(id));
        return;
    }
    if (table[id].words[0] == NULL) {
        (void)snprintf(
            ret_text, SETTING_RANGE_BYTES, "not %s%s",
            quantity_describe(table[id].min, table[id].max, quantity_unit_of(table[id].name)).text,
            accepts_unlimited(id) ? " or '" SETTING_UNLIMITED "'"
            : table[id].has_auto  ? " or 'auto'"
                                  : "");
        return;
    }
    for (uint64_t i = 0; i <= table[id].max; i++) {
        const char *before = i == 0 ? "not one of " : i == table[id].max ? " and " : ", ";
        size += (size_t)snprintf(ret_text + size, SETTING_RANGE_BYTES - size, "%s%s", before,
                                 table[id].words[i]);
    }
}

uint64_t
setting_default(enum queue_tier tier, enum setting_id id)
{
    return tier == TIER_DEV ? table[id].dev : table[id].standard;
}

void
settings_defaults(enum queue_tier tier, uint64_t *ret_values)
{
    for (unsigned id = 0; id < SETTING_COUNT; id++)
        ret_values[id] = setting_default(tier, id);
}

uint64_t
setting_effective(const uint64_t *values, enum setting_id id)
{
    return values[id] == SETTING_AUTO && table[id].has_auto ? table[id].max
                                                            : setting_shown(values, id, values[id]);
}

uint64_t
setting_given(enum setting_id id, uint64_t value)
{
    return id == SETTING_KEY_LIMIT && value == KEY_LIMIT_ONE ? 1 : value;
}

uint64_t
setting_shown(const uint64_t *values, enum setting_id id, uint64_t value)
{
    bool is_unlimited = id == SETTING_KEY_LIMIT && value == KEY_LIMIT_DEFAULT &&
                        key_mode_is_unlimited(values[SETTING_KEY_MODE]);
    return is_unlimited ? table[id].max : setting_given(id, value);
}

unsigned
setting_since(enum setting_id id, uint64_t value)
{
    return id == SETTING_KEY_LIMIT && value == KEY_LIMIT_ONE ? KEY_LIMIT_ONE_SINCE
                                                             : table[id].since;
}

uint64_t
setting_max_tasks(const uint64_t *values, uint64_t memory_bytes)
{
    return values[SETTING_MAX_TASKS] != SETTING_AUTO
               ? values[SETTING_MAX_TASKS]
               : clamp_u64(memory_bytes / TASK_MEMORY_BYTES, TASKS_MIN, TASKS_MAX);
}

void
settings_put(struct bytes *out, enum queue_tier tier, const uint64_t *values)
{
    size_t count_at = out->size;
    bytes_put_u8(out, 0);
    for (enum setting_id id = 0; id < SETTING_COUNT; id++) {
        if (table[id].since > FORMAT_VERSION_FIRST && values[id] == setting_default(tier, id))
            continue;
        (void)format_puts(out, setting_since(id, values[id]), true);
        out->data[count_at]++;
        bytes_put_u8(out, (uint8_t)id);
        bytes_put_varint(out, values[id]);
    }
}

enum status
settings_get(struct reader *r, enum queue_tier tier, uint64_t *ret_values)
{
    unsigned count = read_u8(r);
    unsigned min_id = 0;
    settings_defaults(tier, ret_values);
    for (unsigned i = 0; i < count; i++) {
        uint8_t id = read_u8(r);
        uint64_t value = read_varint(r);
        if (r->bad || id < min_id)
            return ST_CORRUPT;
        if (id >= SETTING_COUNT || !format_has(r->version, setting_since(id, value)))
            return ST_VERSION;
        ret_values[id] = value;
        min_id = id + 1u;
    }
    return r->bad ? ST_CORRUPT : ST_OK;
}
