/* Keeps the broker's timers in one heap that is ordered by cluster time. */
#ifndef HF_BROKER_TIMER_H
#define HF_BROKER_TIMER_H

#include "base/heap.h"

struct broker;

enum timer_kind {
    TIMER_DELAY,          /* Queue: the next delay ends. */
    TIMER_SAVED,          /* Queue: the first saved session expires. */
    TIMER_STATS,          /* Queue: a statistics row is due. */
    TIMER_USAGE,          /* Queue: a usage row is due. */
    TIMER_LEASES,         /* Queue: the first lease expires. */
    TIMER_ACKS,           /* Queue: an unacked message may have timed out. */
    TIMER_PURGE,          /* Queue: the next purge step is due. */
    TIMER_EXPIRY,         /* Queue: the next expiry step is due. */
    TIMER_PRODUCERS,      /* Queue: the next expiry step for producers is due. */
    TIMER_BACKLOG_EXPIRY, /* Queue: the search for expired segment data goes on. */
    TIMER_NOTIFICATION,   /* Queue: a notification is due. */
    TIMER_PAGE_IN,        /* Queue: the next page-in step is due. */
    TIMER_COMPACT,        /* Queue: the next compaction step is due. */
    TIMER_REVOKE,         /* Queue: the search for revoked leases goes on. */
    TIMER_LIFETIME,       /* Queue with a reserved name: its lifetime is checked. */
    TIMER_SEARCH,         /* Queue: the searches of selective consumers go on. */
    TIMER_FENCE,          /* Fenced queue: fence_step() is due. */
    TIMER_PUSH,           /* Client: live statistics are due. */
    TIMER_BROWSER,        /* Client: the next step of its browser is due. */
    TIMER_SECRET,         /* Broker: the previous secret of an access key expires. */
    TIMER_RESTRICTION,    /* Consumer: its restriction ends. */
    TIMER_CLIENT_ID,      /* Connection: it tries again to get its client id. */
    TIMER_POLL,           /* Long poll: the wait times out. */
    TIMER_SCAN,           /* Scan window: data has arrived, or a check is due. */
    TIMER_PARKED,         /* Broker: the parked requests are handled again. */
    TIMER_TASK,           /* Task runner: the next step is due. */
    TIMER_CATCH_UP,       /* Subscription: the next catch-up step is due. */
    TIMER_RECOVERY,       /* Segment recovery: the next step is due. */
};
/* The timer kinds below this value belong to a queue and index leader_queue.timers. */
#define LEADER_QUEUE_TIMERS TIMER_PUSH

struct timer {
    struct heap_node node; /* node.at is the cluster time at which it fires. */
    enum timer_kind kind;
    void *owner;
};

/* Starts or reschedules a timer. If at_ms is not in the future, the timer fires 1 ms
 * from now. */
void timer_set(struct broker *b, struct timer *timer, uint64_t at_ms);

/* Works like timer_set(), but never moves a running timer to a later time. */
void timer_advance(struct broker *b, struct timer *timer, uint64_t at_ms);

/* Stops a timer if it is running. */
void timer_cancel(struct broker *b, struct timer *timer);
/* Removes and returns a timer that is due, or returns NULL. */
struct timer *timer_pop(struct broker *b);

#endif
