/* Groups dead letters by their reason and by their failure text with the ids and numbers masked
 * (base/text/mask.h). Forwarded dead letters have no text, and are grouped by their origin instead.
 *
 * The groups are computed on demand from a bounded number of dead letters. A struct reasons
 * contains no pointers, so a scan can fill it in several steps while the queue changes. */
#ifndef HF_DIAGNOSTICS_REASONS_H
#define HF_DIAGNOSTICS_REASONS_H

#include "base/json/json.h"
#include "queue/state.h"

#define REASONS_MAX 256 /* The maximum number of groups. */

struct reason_group {
    uint64_t hash; /* The hash of `text`. */
    uint32_t count;
    uint8_t reason; /* An enum dead_reason, or 0 if unknown. */
    uint64_t first_ms;
    uint64_t last_ms;
    /* How many of the group's messages were dead-lettered again after a redrive. */
    uint32_t retried;
    uint64_t retried_ms; /* The time of the latest such redrive. */
    /* For forwarded dead letters, their origin (queue/message/origin.h). Otherwise it is empty. */
    char origin[LIMIT_QUEUE_NAME_BYTES + 1];
    bool is_origin_gone;
    uint16_t text_size;
    uint16_t example_size;
    uint8_t text[LIMIT_REASON_BYTES];    /* The masked failure text. */
    uint8_t example[LIMIT_REASON_BYTES]; /* The failure text of the latest dead letter. */
};

/* A zeroed struct has no groups. */
struct reasons {
    /* The number of dead letters in the queue. If it exceeds `scanned`, the groups describe only
     * a sample. */
    uint64_t total;
    uint32_t scanned;
    /* The scanned dead letters that belong to no group, because there were too many groups. */
    uint32_t ungrouped;
    uint32_t count;
    struct reason_group groups[REASONS_MAX];
};

/* Adds a dead letter to its group. */
void reasons_add(struct reasons *reasons, const struct message *m);

/* Sorts the groups by descending size. */
void reasons_sort(struct reasons *reasons);

/* Returns the sorted groups of up to `max` of the newest resident dead letters of q. The caller
 * frees the result with mem_free(). */
struct reasons *reasons_new(const struct state *s, const struct queue *q, uint32_t max);

/* Works like reasons_new() for the forwarded dead letters among q's newest resident messages. */
struct reasons *reasons_of_forwarded(const struct queue *q, uint32_t max);

/* Writes the first `max` groups and the counters as members of the open JSON object. */
void reasons_put(struct json_writer *w, const struct reasons *reasons, uint32_t max);

#endif
