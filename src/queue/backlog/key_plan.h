/* Remembers why each key stream (the segments of one message key and priority) needs no page-in,
 * so that the pager visits only the streams for which that reason has ended.
 *
 * The first segment of each key stream is in one of several wait lists. Any change of the key's
 * messages or segments moves it to KEY_WAIT_NONE. The pager (broker/backlog/page_in.c) takes
 * segments from the lists whose condition holds, plans them, and puts them into another list.
 *
 * The lists are not replicated. Every node maintains them, so a new leader needs no pass of its
 * own: it finds all streams that it has not planned in KEY_WAIT_NONE. */
#ifndef HF_QUEUE_KEY_PLAN_H
#define HF_QUEUE_KEY_PLAN_H

#include "queue/backlog/backlog.h"

/* What a key stream waits for, apart from a change of its key. */
enum key_wait {
    KEY_WAIT_NONE,   /* Nothing. The key has changed. */
    KEY_WAIT_TIME,   /* The time at which its front must be read. */
    KEY_WAIT_FETCH,  /* The result of a page-in, which is requested again if it has failed. */
    KEY_WAIT_SEARCH, /* A selective consumer, because the key's read-ahead window is full. */
    KEY_WAIT_AMPLE,  /* Ample memory. The key is blocked, or its next message is resident. */
    KEY_WAIT_MEMORY, /* A starved consumer, or memory for look-ahead. */
    KEY_WAIT_SHARE,  /* A starved consumer, or both that memory and a read allowance. */
    KEY_WAITS,
};

/* Updates the lists after the key segment `old` was replaced by `now`. One of them may be NULL. */
void key_plan_swap(struct queue *q, struct backlog_segment *old, struct backlog_segment *now);

/* Moves the streams of this message key to KEY_WAIT_NONE. q->key_plan must not be NULL. */
void key_plan_touch(const struct queue *q, struct slice key);

/* Makes key_plan_next() return each stream that is now in this list, even if the list is not
 * open. Takes constant time. */
void key_plan_repeat(const struct queue *q, enum key_wait wait);

/* Returns the first segment of the stream to plan next, or NULL. `open` has the bit 1 << wait for
 * each list whose condition holds. The segment stays in its list until it is deferred. */
struct backlog_segment *key_plan_next(const struct queue *q, unsigned open, uint64_t now_ms);

/* Moves g to the end of a list other than KEY_WAIT_TIME. */
void key_plan_defer(const struct queue *q, struct backlog_segment *g, enum key_wait wait);

/* Moves g to KEY_WAIT_TIME. at_ms must not be after the ready time of its front. */
void key_plan_defer_until(const struct queue *q, struct backlog_segment *g, uint64_t at_ms);

/* Frees the lists of a queue. */
void key_plan_fini(struct queue *q);

/* Verifies that no key stream is forgotten. Returns a static description of a fault, or NULL. */
const char *key_plan_check(const struct queue *q);

#endif
