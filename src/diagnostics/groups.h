/* Finds the most common message keys of a queue and the most common reasons of its dead
 * letters.
 *
 * The publish and delivery paths maintain no counters for this. The groups are computed
 * on demand from a bounded number of resident messages, and the result includes that
 * number. */
#ifndef HF_DIAGNOSTICS_GROUPS_H
#define HF_DIAGNOSTICS_GROUPS_H

#include "base/json.h"
#include "queue/state.h"

#define GROUPS_MAX 10

struct group {
    /* The message key or the consumer's reason text. Borrowed from a message. */
    struct slice name;
    uint32_t count;
    /* The remaining fields apply only to dead letters. */
    uint8_t reason; /* An enum dead_reason, or 0 if unknown. */
    uint64_t first_ms;
    uint64_t last_ms;
    /* How many of the group's messages were dead-lettered again after a redrive. */
    uint32_t retried;
    uint64_t retried_ms; /* The time of the latest such redrive. */
};

struct groups {
    bool is_of_dead;
    uint32_t scanned;
    /* The number of messages that could have been grouped. If it exceeds `scanned`, the
     * groups describe only a sample. */
    uint64_t total;
    uint32_t count;
    struct group top[GROUPS_MAX]; /* Sorted by descending count. */
};

/* Groups up to `max` of the oldest messages of q by message key. Dead letters are
 * excluded. The result is valid until the replicated state changes. */
void groups_by_key(const struct queue *q, uint32_t max, struct groups *ret_groups);
/* Groups up to `max` of the newest dead letters of q by reason and reason text. The
 * result is valid until the replicated state changes. */
void groups_by_reason(const struct state *s,
                      const struct queue *q,
                      uint32_t max,
                      struct groups *ret_groups);

/* Writes the groups as a JSON object. `key` is the member name under which the object
 * is written. */
void groups_put(struct json_writer *w, const char *key, const struct groups *groups);

#endif
