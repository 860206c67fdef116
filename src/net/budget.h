/* The memory usage and limits of one network thread's clients.
 *
 * Each thread has a fixed share of the node's budget. No field is atomic, and no thread
 * closes another thread's connections. */
#ifndef HF_NET_BUDGET_H
#define HF_NET_BUDGET_H

#include "base/blob.h"
#include "base/list.h"
#include "base/mailbox.h"
#include "net/timers.h"

/* The RPC messages from the core that wait until a connection's socket accepts more
 * output. They are not encoded yet, so a message body is not copied for each slow
 * client. */
struct backlog {
    struct mail_list rpcs;
    /* The estimated size of the RPC messages once they are encoded. */
    size_t output_bytes;
    /* The memory that the RPC messages use, excluding message bodies. */
    size_t memory_bytes;
};

struct thread_budget {
    /* The earliest time to admit another client under memory pressure. */
    uint64_t next_ms;
    /* The memory used by output that clients have not read (conn_output_limit.c). */
    uint64_t pending_output_bytes;
    /* If pending_output_bytes exceeds this limit, the connections with the most pending
     * output are evicted. */
    uint64_t pending_output_max;
    /* Reservations for large replies (conn_reserve.c), which pending_output_bytes includes. */
    uint64_t reserved_reply_bytes;
    struct list reply_waiters;
    /* Connections that wait for output memory so that they can convert a message that
     * was published with another protocol (conn_copy.c). */
    struct list copies;
    /* The connection that has been taken from `copies` and is allowed to convert a
     * message next, or NULL. */
    struct conn *copier;
    uint64_t copied_ms; /* The last time at which the budget allowed a conversion. */
    struct timer copy_timer;
    /* The bytes of pending requests and of reservations for long incomplete messages
     * (conn_input_limit.c). */
    uint64_t pending_bytes;
    /* If pending_bytes exceeds this limit, each client may have only one pending
     * request. */
    uint64_t pending_request_max;
    struct list wait_list;
    struct list long_messages; /* Connections with a reservation for a long message. */
    struct timer wait_timer;
    /* The thread's totals of sent and received bytes at the start of this event loop
     * iteration. */
    uint64_t sent_before;
    uint64_t received_before;
    /* The bytes of SQS and SMQ replies, and of messages converted from another
     * protocol, that the thread has produced in this event loop iteration. */
    uint64_t converted_bytes;
};

/* Returns true if the thread's memory budget for requests has space for `more`
 * additional bytes. `more` is capped at half of the budget for this check. Without the
 * cap, a message that is long compared with the budget would have to wait until no
 * other request is pending. */
static inline bool
budget_has_capacity(const struct thread_budget *s, size_t more)
{
    size_t half = s->pending_request_max / 2;
    return s->pending_bytes == 0 ||
           s->pending_bytes + (more < half ? more : half) <= s->pending_request_max;
}

/* Returns true if clients may pipeline requests. Returns false if the request budget is
 * exhausted or a long message is waiting for it. Each client must then receive its
 * pending replies before it is read from again. */
static inline bool
budget_is_free(const struct thread_budget *s)
{
    return list_is_empty(&s->wait_list) && budget_has_capacity(s, 0);
}

#endif
