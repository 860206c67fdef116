/* States in a sentence when a queue gives up on a message, and where that message goes. It covers
 * only the protocols that the queue uses (consumer_protocols_of()). */
#ifndef HF_DIAGNOSTICS_DEAD_ROUTE_H
#define HF_DIAGNOSTICS_DEAD_ROUTE_H

#include "base/json/json.h"

struct queue;

/* Writes the printable text as the member "on_failure". Also appends it as a new line to `text`,
 * unless that is NULL. q must not be a topic. */
void dead_route_report(struct json_writer *w, struct bytes *text, const struct queue *q);

#endif
