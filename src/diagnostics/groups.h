/* Finds the most common message keys of a queue.
 *
 * The publish and delivery paths maintain no counters for this. The groups are computed
 * on demand from a bounded number of resident messages, and the result includes that
 * number. */
#ifndef HF_DIAGNOSTICS_GROUPS_H
#define HF_DIAGNOSTICS_GROUPS_H

#include "base/json/json.h"
#include "queue/state.h"

#define GROUPS_MAX 10

struct group {
    struct slice name; /* The message key, borrowed from a message. */
    uint32_t count;
};

struct groups {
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

/* Writes the groups as a JSON object. `key` is the member name under which the object
 * is written. */
void groups_put(struct json_writer *w, const char *key, const struct groups *groups);

#endif
