/* Explains a valid setting that does not do what its name suggests: one that has no effect without
 * another setting, or a 0 that does not mean "no limit". A note never refuses a change. The create and
 * set commands and the definitions write notes, and the console shows those of "queue set". */
#ifndef HF_ADMIN_COMMANDS_SETTING_NOTES_H
#define HF_ADMIN_COMMANDS_SETTING_NOTES_H

#include "queue/state.h"

/* A queue, topic or subscription as it will be after a change. */
struct noted_queue {
    const char *name; /* The stored name. */
    enum queue_kind kind;
    const uint64_t *values;  /* Has SETTING_COUNT elements. */
    struct slice metadata;   /* Has the declaration, if there is one. */
    const struct queue *old; /* NULL if the change creates the object. */
    const uint64_t *target;  /* The settings of its dead-letter-queue, or NULL if it has none. */
};

/* Returns the settings of the dead-letter-queue in `values`. Returns NULL if there is none, or if that
 * queue was deleted. */
const uint64_t *setting_notes_find_target(const struct state *s, const uint64_t *values);

/* Appends a line for each note that concerns one of the settings in `set`, whose values it ignores.
 * Each line begins with a newline. */
void setting_notes_put(struct bytes *out,
                       const struct noted_queue *q,
                       const struct record_settings_set *set);

#endif
