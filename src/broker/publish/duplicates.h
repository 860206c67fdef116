/* Finds out whether a publish repeats or replaces a message that its queue knows, by the
 * deduplication id or the job id. Changes nothing. Core thread of the leader only. */
#ifndef HF_BROKER_DUPLICATES_H
#define HF_BROKER_DUPLICATES_H

#include "rpc/rpc.h"

struct broker;
struct dedup;
struct queue;

/* What a publish frees in its queue by replacing a job. */
struct replaced_job {
    uint32_t memory_bytes; /* 0 if it replaces none. */
    uint32_t resident_bytes;
};

/* Returns true if a publish with this outcome takes the place of a pending job. */
static inline bool
duplicates_is_replacement(enum publish_outcome outcome)
{
    return outcome == PUBLISH_JOB_REPLACED || outcome == PUBLISH_JOB_REPLACED_STARTED;
}

/* Returns the outcome of a replacement. Format version 1 cannot report that the job had started. */
enum publish_outcome duplicates_replacement_outcome(const struct broker *b, bool had_started);

/* Returns what a publish with replaces_job would free in q. */
struct replaced_job duplicates_replaced_job(const struct broker *b,
                                            const struct queue *q,
                                            const struct publish_fields *publish);

/* Returns the deduplication entry of the original message if a valid publish is a duplicate in q.
 * Otherwise returns NULL. */
const struct dedup *duplicates_find_original(const struct broker *b,
                                             const struct queue *q,
                                             const struct publish_fields *publish);

/* Returns what a publish would do. If it would be dropped, stores the id of the original message
 * in *ret_id. */
enum publish_outcome duplicates_outcome(const struct broker *b,
                                        const struct queue *q,
                                        const struct publish_fields *publish,
                                        struct uuid *ret_id);

#endif
