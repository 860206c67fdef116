/* Copy queues: a message goes to everyone who is connected now, and is forgotten. */
#ifndef HF_BROKER_COPY_H
#define HF_BROKER_COPY_H

#include "rpc/rpc.h"

struct broker;
struct leader_queue;

/* One delivery for each copy subscriber; returns how many. Borrows publish->body. */
uint64_t
copy_publish(struct broker *b, struct leader_queue *lq, struct publish_fields *publish);

#endif
