/* Tells an operator which queues a route reaches (broker/topic/route.h). Leader only, core thread only. */
#ifndef HF_BROKER_ROUTE_REPORT_H
#define HF_BROKER_ROUTE_REPORT_H

#include "base/json/json.h"
#include "queue/state.h"

#define ROUTE_REPORT_QUEUES_MAX 1000

struct broker;

/* Writes the members "queues" and "queue_count" for the latest route, which begins at `exchange`. The
 * list has the stored names of the first queues that the credential may see, and the count includes
 * all. Also appends a line for each listed queue to `text`, unless that is NULL. */
void route_report(struct broker *b,
                  const struct queue *exchange,
                  struct credential credential,
                  struct json_writer *w,
                  struct bytes *text);

#endif
