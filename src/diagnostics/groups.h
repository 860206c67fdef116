/* Groups: the commonest keys of a queue's messages, and the commonest reasons of its dead
 * letters. Nothing counts them on the way of a message: they are found by looking at a
 * bounded number, and the result says at how many. */
#ifndef HF_DIAGNOSTICS_GROUPS_H
#define HF_DIAGNOSTICS_GROUPS_H

#include "base/json.h"
#include "queue/state.h"

#define GROUPS_MAX 10

struct group {
    struct slice name; /* the key, or the consumer's text; borrowed from a message */
    uint32_t count;
    /* Of dead letters: */
    uint8_t reason; /* enum dead_reason; 0: not known */
    uint64_t first_ms;
    uint64_t last_ms;
    uint32_t retried;    /* so many were redriven before, and have died again */
    uint64_t retried_ms; /* the last of those redrives */
};

struct groups {
    bool is_of_dead;
    uint32_t scanned;
    uint64_t total; /* more than looked: it is a sample */
    uint32_t count;
    struct group top[GROUPS_MAX]; /* the largest first */
};

/* Of the oldest so many messages that are not dead. */
void groups_by_key(const struct queue *q, uint32_t max, struct groups *ret_groups);
/* Of the newest so many dead letters. */
void groups_by_reason(const struct state *s,
                      const struct queue *q,
                      uint32_t max,
                      struct groups *ret_groups);
void groups_put(struct json_writer *w, const char *key, const struct groups *groups);

#endif
