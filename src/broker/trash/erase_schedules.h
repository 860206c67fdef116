/* Erases the schedules in a bin's definition that match a filter for messages. Leader only, and core
 * thread only. */
#ifndef HF_BROKER_TRASH_ERASE_SCHEDULES_H
#define HF_BROKER_TRASH_ERASE_SCHEDULES_H

#include "queue/state.h"

struct broker;

/* Returns the number of the bin's schedules whose message has this key and meets the conditions. An empty
 * key matches any. Unless is_dry is set, removes them and adds an audit event. */
uint64_t trash_erase_schedules(struct broker *b,
                               const struct queue *bin,
                               struct slice key,
                               const struct message_match *match,
                               bool is_dry);

#endif
