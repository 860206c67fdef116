/* Remembers the names and routing keys by which the latest temporary queues could be reached. A message
 * that arrives there later is a late reply or event, and no mistake (broker/publish/unroutable.h).
 *
 * Every node notes the routes while it applies a deletion, so a new leader knows them too. They are not
 * part of the replicated state, and decide only what is reported. Core thread only. */
#ifndef HF_QUEUE_TRASH_ENDED_ROUTES_H
#define HF_QUEUE_TRASH_ENDED_ROUTES_H

#include "queue/state.h"

/* Notes the name and the exact routing keys of a temporary queue that is about to be deleted. */
void ended_routes_add(struct state *s, const struct queue *q);

/* Returns true if this key of the exchange with this number has led to such a queue. With an `exchange`
 * of 0, the key is a stored queue name. */
bool ended_routes_have(const struct state *s, uint64_t exchange, struct slice key);

#endif
