/* Settings of a queue: names, ranges, defaults (holdfast-protocol(7), SETTINGS).
 *
 * Values are whole numbers kept in the replicated state from the queue's creation on.
 * messages-memory-used is no setting: getcfg computes it. log-level is a number here
 * (enum log_level) and text for the client. */
#ifndef HF_QUEUE_SETTINGS_H
#define HF_QUEUE_SETTINGS_H

#include "base/bytes.h"

enum setting_id {
    SETTING_MAX_WS_MSG_LEN,
    SETTING_MAX_SUBSCRIBER_CAPACITY,
    SETTING_SAVED_SESSION_TIMEOUT_SECS,
    SETTING_NO_REPLY_TIMEOUT_SECS,
    SETTING_STATS_FREQUENCY_SECS,
    SETTING_STATS_RETENTION_YRS,
    SETTING_USAGE_FREQUENCY_SECS,
    SETTING_USAGE_RETENTION_YRS,
    /* read only from here on */
    SETTING_MAX_TASKS,
    SETTING_MAX_MESSAGES,
    SETTING_MAX_MESSAGES_MEMORY,
    SETTING_MAX_WRITE_QUEUE_BYTES,
    SETTING_MESSAGE_TIMEOUT_SECS,
    SETTING_LOG_LEVEL,
    /* The base protocol defines the settings above, and getcfg shows only those. */
    SETTING_BASE_COUNT,
    SETTING_MAX_DELIVERIES = SETTING_BASE_COUNT, /* 0: any number */
    SETTING_ON_EXHAUSTED,                        /* enum dead_letter_policy */
    SETTING_ON_REJECT,                           /* the same */
    SETTING_DEAD_LETTER_QUEUE,                   /* number of a queue; 0: they stay */
    SETTING_RETRY_DELAY_SECS, /* of the first return; it doubles with each */
    SETTING_RETRY_DELAY_MAX_SECS,
    SETTING_LEASE_SECS,
    SETTING_DELAY_SECS,
    SETTING_WAIT_SECS,
    SETTING_MAX_MESSAGE_BYTES,
    SETTING_DEFAULT_DURABILITY,
    SETTING_CONTENT_DEDUP,
    SETTING_DEDUP_WINDOW_SECS,
    SETTING_RETENTION_SECS,     /* 0: for ever */
    SETTING_DLQ_RETENTION_SECS, /* the same */
    SETTING_KEY_MODE,           /* enum key_mode */
    SETTING_KEY_LIMIT,
    SETTING_DELETE_UNUSED_SECS, /* empty and without clients for so long; 0: it stays */
    SETTING_ARCHIVE_DAYS,       /* of a topic */
    SETTING_ARCHIVE_MAX_BYTES,  /* the same; 0: it has no archive */
    SETTING_MAX_REPLAYS_PER_DAY,        /* of a subscription; 0: any number */
    SETTING_MAX_REDRIVES_PER_DAY,       /* the same */
    SETTING_NOTIFICATION_INTERVAL_SECS, /* between two notices that dead letters have grown */
    SETTING_COUNT
};

/* What becomes of a message that is rejected, or was given as often as it may be. */
enum dead_letter_policy {
    POLICY_DEAD_LETTER,
    POLICY_DISCARD,
};

/* What the keys of a queue's messages mean. */
enum key_mode {
    KEY_MODE_NONE,
    KEY_MODE_ORDERED,
    KEY_MODE_LIMIT,
    KEY_MODE_FAIR,
};

enum queue_tier {
    TIER_STANDARD = 0,
    TIER_DEV = 1, /* the manual's Dev/test tier */
};

struct setting_info {
    const char *name; /* as in getcfg and setcfg */
    bool is_writable;
    uint64_t
        min; /* the range for setcfg; for read-only ones the range for start values */
    uint64_t max;
    /* Default of each tier; 0 where memory decides. That of a setting which older queues
     * do not name is theirs, too, and must stay as it is. */
    uint64_t standard;
    uint64_t dev;
};

const struct setting_info *setting_info(enum setting_id id);
/* One of a few words rather than a number (key-mode=ordered): the word of a value; empty
 * for all others. */
struct slice setting_value_name(enum setting_id id, uint64_t value);
/* Such a word, or a number in the setting's range. */
enum status
setting_parse(enum setting_id id, struct slice text, uint64_t *ret_value) MUST_USE;
/* What a value is that setting_parse() refuses: "none of dead and discard". */
#define SETTING_RANGE_BYTES 96
void setting_describe(enum setting_id id, char ret_text[SETTING_RANGE_BYTES]);
/* Returns the largest value that a queue can have for the setting. A configuration file may
 * exceed the usual range of a base protocol setting up to this value. */
uint64_t setting_hard_max(enum setting_id id);
/* SETTING_COUNT when there is none of that name. */
enum setting_id setting_find(struct slice name);
/* Fills values[SETTING_COUNT] for a new queue on a machine with memory_bytes. Integer
 * arithmetic only: max-messages-memory is a quarter of the memory, at least 64 MiB;
 * max-messages is that over 1 KiB, at most LIMIT_MESSAGES; max-tasks is memory over
 * 64 KiB, between 1,000 and 100,000 (100 on the dev tier). */
void
settings_defaults(enum queue_tier tier, uint64_t memory_bytes, uint64_t *ret_values);

/* Appends all settings of a queue as records and snapshots store them: a count, then
 * pairs of id and value in ascending order of id. */
void settings_put(struct bytes *out, const uint64_t *values);
/* Decodes the output of settings_put() into SETTING_COUNT values. A missing setting gets
 * the default of a node with minimal memory, so data stays readable when a later release
 * adds a setting. Returns ST_VERSION for an unknown id, and ST_CORRUPT if the input is
 * truncated or out of order. */
enum status
settings_get(struct reader *r, enum queue_tier tier, uint64_t *ret_values) MUST_USE;

#endif
