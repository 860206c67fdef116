/* Keeps in the trash the persistent publishes that the default exchange or a direct exchange cannot
 * route. Those exchanges name their receivers, so such a message is work whose queue or binding is
 * missing. The other exchanges drop messages without a subscriber by design.
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_UNROUTABLE_H
#define HF_BROKER_UNROUTABLE_H

#include "rpc/rpc.h"

struct broker;

/* Stores a copy of an unroutable message in its exchange's bin, or does nothing if the trash does not
 * accept it or has no space. `target` is the name of the send's transaction_target. The caller keeps its
 * reference to publish->body, and must have pinned or tied the batch. */
void unroutable_keep(struct broker *b, struct slice target, struct publish_fields *publish);

#endif
