/* Lets code outside the pager (broker/backlog/pager.h) request a compaction. Leader only. */
#ifndef HF_BROKER_COMPACTION_H
#define HF_BROKER_COMPACTION_H

#include <stdint.h>

struct broker;
struct leader_queue;

/* Searches the queue's segments soon if this one needs compaction. Call it after removing a message
 * from the segment, which may no longer exist. */
void compaction_hurry(struct broker *b, struct leader_queue *lq, uint64_t segment);

#endif
