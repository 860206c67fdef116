/* Implements copy mode, which broadcasts a message to the connected copy subscribers
 * without storing it. */
#ifndef HF_BROKER_COPY_H
#define HF_BROKER_COPY_H

#include "rpc/rpc.h"

struct broker;
struct leader_queue;

/* Sends one delivery to each copy subscriber and returns their number. Borrows
 * publish->body. */
uint64_t copy_publish(struct broker *b, struct leader_queue *lq, struct publish_fields *publish);

#endif
