/* The default settings that follow from the name of a new queue. */
#ifndef HF_QUEUE_NAME_DEFAULTS_H
#define HF_QUEUE_NAME_DEFAULTS_H

#include "base/reserved_name.h"
#include "base/topic_name.h"
#include "queue/settings.h"

/* Adjusts the SETTING_COUNT defaults in `settings` for a stored name. SQS clients expect order from
 * the ending .fifo alone. A FIFO topic needs no setting. */
static inline void
name_defaults_apply(struct slice name, uint64_t *settings)
{
    if (name_is_fifo(name) && !name_is_topic(name) && !name_is_reserved(name))
        settings[SETTING_KEY_MODE] = KEY_MODE_ORDERED;
}

#endif
