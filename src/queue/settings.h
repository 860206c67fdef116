/* Describes, parses and encodes the queue settings that settings.def defines.
 *
 * All values are integers, and are stored in the replicated state when the queue is
 * created. log-level is stored as an enum log_level and shown to clients as text.
 *
 * The protocol's getcfg request also reports messages-memory-used. That value is
 * computed for each request and is not a setting. */
#ifndef HF_QUEUE_SETTINGS_H
#define HF_QUEUE_SETTINGS_H

#include "base/bytes.h"

enum setting_id {
#define SETTING(id, ...) id,
#include "queue/settings.def"
#undef SETTING
    SETTING_COUNT,
    /* The number of settings that the base WebSocket protocol defines. */
    SETTING_BASE_COUNT = SETTING_MAX_DELIVERIES
};

/* The maximum of a limit for which 0 is an ordinary value. It must be a power of two. */
#define SETTING_NO_LIMIT    ((uint64_t)1 << 46)
/* The value of a setting with has_auto that follows the running release and machine. */
#define SETTING_AUTO        0
/* The max-priority that selects the order of RabbitMQ's quorum queues (queue/message/waiting.h). */
#define MAX_PRIORITY_QUORUM 256
/* The max-priority with which messages keep the priority that they were published with. */
#define MAX_PRIORITY_NONE   257
/* The max-deliveries that leaves the limit to each consumer's policy (broker/delivery/retry.h). */
#define MAX_DELIVERIES_AUTO 0

/* The action of a queue that has reached max-length or max-length-bytes. */
enum on_overflow {
    ON_OVERFLOW_REJECT,
    ON_OVERFLOW_DROP_HEAD,
};

/* How a queue selects the WebSocket or AMQP consumer that receives the next message. */
enum dispatch_mode {
    /* The longest-connected consumer that has spare capacity, as the base protocol
     * specifies. */
    DISPATCH_FIRST_AVAILABLE,
    DISPATCH_ROUND_ROBIN,   /* The consumers that have spare capacity take turns. */
    DISPATCH_AUTO,          /* Each consumer's policy decides (broker/core/consumer_policy.h). */
    DISPATCH_SINGLE_ACTIVE, /* Only the oldest consumer (broker/delivery/roles.h). */
};

/* The messages among which a deduplication id must be unique. */
enum dedup_scope {
    DEDUP_SCOPE_QUEUE,
    DEDUP_SCOPE_KEY, /* The messages with the same message key. */
};

/* When on-exhausted is applied to a message whose last lease has ended without a delete. */
enum exhaust_on {
    EXHAUST_ON_FAILURE, /* As soon as the lease ends. */
    /* When the message would next be delivered, as in SQS. It waits in its queue until then, so
     * a slow consumer can still delete it. */
    EXHAUST_ON_DELIVERY,
};

/* The action for a message that is rejected or reaches max-deliveries. */
enum dead_letter_policy {
    POLICY_DEAD_LETTER,
    POLICY_DISCARD,
    POLICY_AUTO, /* Nobody has chosen. See queue_dead_route(). */
};

/* The effect of message keys on delivery (queue/message/keys.h). */
enum key_mode {
    KEY_MODE_NONE,
    KEY_MODE_ORDERED,
    KEY_MODE_LIMIT, /* Like KEY_MODE_FAIR, but key-limit is 1 by default. */
    KEY_MODE_FAIR,
    /* Like KEY_MODE_FAIR, but message groups (broker/delivery/selective.h) take precedence. */
    KEY_MODE_AUTO,
};

/* Returns true if the keys take turns, and key-limit applies. */
static inline bool
key_mode_is_fair(uint64_t mode)
{
    return mode >= KEY_MODE_LIMIT;
}

/* The stored key-limit of a queue on which nobody has set one. It sets no limit in the modes `fair`
 * and `auto`, so a chosen limit of 1 has another stored value, which needs format version 2. */
#define KEY_LIMIT_DEFAULT 1
#define KEY_LIMIT_ONE     0

/* Returns true if KEY_LIMIT_DEFAULT sets no limit in this mode. */
static inline bool
key_mode_is_unlimited(uint64_t mode)
{
    return mode >= KEY_MODE_FAIR;
}

/* Returns the key-mode that a queue gets if it asks for `mode` and has this key-delivery-rate. A
 * rate for each key needs the key index. */
static inline uint64_t
key_mode_for_rate(uint64_t mode, uint64_t key_rate)
{
    return mode == KEY_MODE_NONE && key_rate != 0 ? KEY_MODE_AUTO : mode;
}

enum queue_tier {
    TIER_STANDARD = 0,
    TIER_DEV = 1, /* The base protocol's Dev/test tier. */
};

/* The permission that is required to change a setting. If a command has the same effect
 * as the setting, both require the same permission, so that the setting cannot be used
 * to bypass the command's check. */
enum setting_guard {
    /* The manage or admin permission. Such a setting can at worst delete the queue's messages,
     * as a purge does. Only these settings and GUARD_TARGET settings may be writable with
     * setcfg or as SQS and SMQ attributes. */
    GUARD_MANAGE,
    /* Like GUARD_MANAGE, and also the publish permission on the queue that the value names. */
    GUARD_TARGET,
    /* The manage or admin permission on the subscription's topic. */
    GUARD_TOPIC,
    /* The admin permission, because the setting limits the resources of the queue. */
    GUARD_LIMIT,
    /* The admin permission, because the setting deletes the queue or a topic's archive. */
    GUARD_DELETE,
};

/* The kinds of object that are stored as a struct queue. */
enum queue_kind {
    KIND_QUEUE,
    KIND_TOPIC,
    KIND_SUBSCRIPTION, /* A dedicated queue, which `subscription create` has created. */
    KIND_DLQ,          /* A subscription's dead-letter queue, NAME.dlq. */
};

/* The protocols and protocol modes in which the effect of a setting can differ. */
enum setting_protocol {
    SETTING_IN_WEBSOCKET, /* The base protocol. */
    SETTING_IN_EXTENDED,  /* WebSocket in extended mode, which the client libraries use. */
    SETTING_IN_SQS,       /* SQS, and SNS for a topic. */
    SETTING_IN_SMQ,
    SETTING_IN_AMQP,
    SETTING_IN_AMQP_RESTRICTED, /* The addresses queues/NAME and topics/NAME. */
    SETTING_IN_AMQP091,
    SETTING_PROTOCOLS
};

/* The subjects under which "queue explain" lists the settings, in order. */
enum setting_group {
    SETTING_GROUP_PUBLISHING,
    SETTING_GROUP_DELIVERY,
    SETTING_GROUP_RETRIES,
    SETTING_GROUP_DEAD_LETTERS,
    SETTING_GROUP_RETENTION,
    SETTING_GROUP_LIMITS,
    SETTING_GROUP_CONNECTIONS,
    SETTING_GROUP_BASE_PROTOCOL,
    SETTING_GROUPS
};

#define SETTING_WORDS_MAX 5

/* A row of settings.def. */
struct setting_info {
    const char *name; /* The name in getcfg and setcfg. A suffix such as -secs allows units. */
    uint8_t since;    /* The format version that introduced the setting. */
    enum setting_group group;
    bool is_writable;  /* True if setcfg may change the setting. */
    uint8_t kinds;     /* A bit for each enum queue_kind that has the setting. */
    uint8_t protocols; /* A bit for each enum setting_protocol in which it has an effect. */
    enum setting_guard guard;
    /* min and max are the range for setcfg, or the range of initial values if the
     * setting is read-only. */
    uint64_t min;
    uint64_t max;
    /* The defaults for queues of the standard and dev tiers. A queue that was stored before the
     * setting existed also gets this default, so the value must never change. */
    uint64_t standard;
    uint64_t dev;
    /* True if holdfast.conf cannot change the default. A default from there also applies to topics,
     * subscriptions and dead-letter queues. */
    bool is_per_queue;
    bool max_is_unlimited;  /* True if max sets no limit, and is written as SETTING_UNLIMITED. */
    bool zero_is_unlimited; /* True if 0 sets no limit. SETTING_UNLIMITED is then parsed as 0. */
    bool has_auto;          /* True if SETTING_AUTO is valid. Use setting_effective() for it. */
    bool is_rate;           /* True if the value is an encoded rate (base/text/rate.h). */
    const char *words[SETTING_WORDS_MAX]; /* The names of enumerated values, indexed by value. */
    /* The explanation in the console and in "queue explain", in complete sentences. */
    const char *help;
    /* The complete rules for the man page, or NULL if `help` has them. deploy/generate-settings
     * describes the markup, and adds the range and the default. */
    const char *manual;
};

/* Returns the static definition of a setting. id must be below SETTING_COUNT. */
const struct setting_info *setting_info(enum setting_id id);
/* Returns true if queues of this kind have the setting. */
bool setting_exists_for(enum queue_kind kind, enum setting_id id);
/* Returns the static heading of a group of settings. */
const char *setting_group_name(enum setting_group group);
/* Returns the static name under which "queue explain" shows a protocol. */
const char *setting_protocol_name(enum setting_protocol protocol);
/* Returns the name of a value, such as "ordered" for key-mode. Returns an empty slice
 * if the value has no name. */
struct slice setting_value_name(enum setting_id id, uint64_t value);
/* The text that people read and write for a value that sets no limit. */
#define SETTING_UNLIMITED "unlimited"

/* Returns the static description of a setting's values if they are neither a plain range nor a list
 * of words, and otherwise NULL. */
const char *setting_rule(enum setting_id id);

/* Returns true if the value is the maximum of a setting whose maximum sets no limit. */
bool setting_is_unlimited(enum setting_id id, uint64_t value);
/* Returns true if the setting's value is an encoded rate (base/text/rate.h). */
bool setting_is_rate(enum setting_id id);
/* Parses a rate, a value name, SETTING_UNLIMITED or a number with an optional unit
 * (base/text/quantity.h). Returns ST_INVALID for a malformed number, and ST_RANGE for an unknown
 * name or a number outside the setting's range. */
enum status setting_parse(enum setting_id id, struct slice text, uint64_t *ret_value) MUST_USE;
#define SETTING_RANGE_BYTES 160

/* Writes to ret_text why setting_parse() rejects a value of this setting, as a phrase
 * that completes the sentence "VALUE is ...". */
void setting_describe(enum setting_id id, char ret_text[SETTING_RANGE_BYTES]);
/* Returns the largest value that a queue can have for the setting. For a setting of the
 * base WebSocket protocol, this can be above the maximum that clients may set, because
 * the server's configuration file may specify larger values. */
uint64_t setting_hard_max(enum setting_id id);
/* Returns the id of the setting with this name, or SETTING_COUNT if there is none. */
enum setting_id setting_find(struct slice name);
/* Returns setting_info.standard or setting_info.dev. */
uint64_t setting_default(enum queue_tier tier, enum setting_id id);
/* Stores in ret_values the SETTING_COUNT defaults for a new queue. */
void settings_defaults(enum queue_tier tier, uint64_t *ret_values);

/* Returns the number that a stored value stands for. SETTING_AUTO stands for the setting's maximum in
 * this release. For max-tasks, use setting_max_tasks() instead. */
uint64_t setting_effective(const uint64_t *values, enum setting_id id);
/* Returns the number that setting_parse() has stored as `value`. The two differ only for key-limit. */
uint64_t setting_given(enum setting_id id, uint64_t value);
/* Works like setting_given(), but also for a default, whose meaning can depend on the other `values`
 * of the queue. */
uint64_t setting_shown(const uint64_t *values, enum setting_id id, uint64_t value);
/* Returns the format version that introduced this value of the setting. */
unsigned setting_since(enum setting_id id, uint64_t value);
/* Returns the max-tasks that applies on a node with memory_bytes of memory. For SETTING_AUTO, that is
 * the memory divided by 64 KiB, from 1,000 to 100,000. The nodes can differ in this result, so the
 * replicated state must not depend on it. */
uint64_t setting_max_tasks(const uint64_t *values, uint64_t memory_bytes);

/* Appends the settings of a queue as records and snapshots store them: a count, then pairs of id
 * and value in ascending order of id. Omits a setting that was added after the first format
 * version while it has its default. */
void settings_put(struct bytes *out, enum queue_tier tier, const uint64_t *values);
/* Decodes the output of settings_put() into SETTING_COUNT values. A missing setting gets
 * its default, so data stays readable when a later release
 * adds a setting. Returns ST_VERSION for an id that r->version lacks, and ST_CORRUPT if the
 * input is truncated or out of order. */
enum status settings_get(struct reader *r, enum queue_tier tier, uint64_t *ret_values) MUST_USE;

#endif
