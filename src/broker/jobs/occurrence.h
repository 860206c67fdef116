/* Computes when schedules occur, and caches the time zones that this needs.
 *
 * The node supplies the files of the zones. A zone is read again when it is used after a minute, so
 * an update of tzdata needs no restart. If that fails, the cached rules remain. The cache has at
 * most one entry for each file of tzdata. Leader only, core thread only. */
#ifndef HF_BROKER_OCCURRENCE_H
#define HF_BROKER_OCCURRENCE_H

#include "base/container/tree.h"
#include "queue/jobs/schedule_fields.h"

/* The default zone, which needs no file. */
#define OCCURRENCE_UTC "UTC"

struct broker;

/* The broker's state for this module. */
struct zone_cache {
    struct tree zones;
    enum status (*read_cb)(const char *name, struct bytes *out); /* See struct broker_options. */
};

/* Initializes an empty cache. If read_cb is NULL, the only zone is UTC. */
void zone_cache_init(struct zone_cache *cache,
                     enum status (*read_cb)(const char *name, struct bytes *out));

/* Frees the cached zones. */
void zone_cache_fini(struct zone_cache *cache);

/* Returns false if the definition has a time zone that this node cannot load. */
bool occurrence_has_zone(struct broker *b, const struct schedule_definition *d);

/* Returns local time minus UTC at at_ms, or 0 if the definition has no zone that can be loaded. */
int32_t
occurrence_offset_secs(struct broker *b, const struct schedule_definition *d, uint64_t at_ms);

/* Returns the first occurrence after after_ms, and charges the work. An interval occurs at
 * progress.next_ms and at multiples after it. Returns SCHEDULE_NEVER_MS if there is no occurrence
 * before the year 10000, or if the expression or its zone is invalid. */
uint64_t occurrence_after(struct broker *b, const struct schedule_fields *f, uint64_t after_ms);

#endif
