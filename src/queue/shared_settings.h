/* Stores the settings of queues. Most queues have the same settings as many others, so equal arrays
 * are shared. A shared array never changes. Internal to src/queue. */
#ifndef HF_QUEUE_SHARED_SETTINGS_H
#define HF_QUEUE_SHARED_SETTINGS_H

#include "queue/state.h"

/* Returns a reference to an array with these values. */
const uint64_t *shared_settings_get(struct state *s, const uint64_t values[SETTING_COUNT]);

/* Releases a reference from shared_settings_get(). `values` may be NULL. */
void shared_settings_put(struct state *s, const uint64_t *values);

#endif
