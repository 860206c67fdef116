/* Shows the state of paging (broker/backlog/pager.h) to the operator. Core thread only. */
#ifndef HF_BROKER_PAGER_STATUS_H
#define HF_BROKER_PAGER_STATUS_H

#include "queue/state.h"

struct broker;

/* The paging problems of one queue, as far as this leader has detected them. */
struct queue_paging {
    /* True if a consumer is idle because the message keys of all resident messages are
     * blocked, and the leader may not read further ahead to find other keys. */
    bool is_at_look_ahead_limit;
    uint32_t unreadable_segments;
    uint64_t unreadable_messages; /* The messages that remain in those segments. */
    uint64_t first_unreadable;    /* The lowest id among those segments, or 0. */
};

/* Returns the paging problems of a queue. All fields are 0 on a follower. Takes constant
 * time unless the queue has had an unreadable segment. */
struct queue_paging broker_queue_paging(const struct queue *q);

/* Tells the broker whether many appends are waiting for this node's disk. Page-out then only keeps
 * up with new messages. */
void broker_set_store_busy(struct broker *b, bool is_busy);

/* Stops reporting any segment as unreadable. Call it when the node has repaired all its segment
 * files, because the leader does not read the segments of a queue that has no consumers. */
void broker_segments_repaired(struct broker *b);

/* Returns the memory budget in effect, which is resident-bytes limited to half of the
 * memory for messages. Returns 0 if page-out is off. */
uint64_t broker_resident_budget(const struct broker *b);

/* Returns for how many ms consumers have been idle while their messages were being read,
 * summed over all queues since the broker was created. */
uint64_t broker_page_in_wait_ms(const struct broker *b);

/* Adds an entry that commits only when a majority has synced all earlier PAGE_OUT records. The
 * broker must be leading. */
void broker_sync_appends(struct broker *b);

#endif
