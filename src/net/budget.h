/* Share: what one network thread's clients have in memory, and how much that may be.
 *
 * Threads do not share a budget: each has its part of the node's, so nothing here is
 * atomic and nobody drops another thread's connection. */
#ifndef HF_NET_BUDGET_H
#define HF_NET_BUDGET_H

#include "base/blob.h"
#include "base/list.h"
#include "base/mailbox.h"
#include "net/timers.h"

/* What the core sent while a connection's socket took nothing: parcels that are not
 * made into output yet, so that a message costs no copy for each client that does not
 * read. */
struct backlog {
    struct mail_list rpcs;
    size_t output_bytes; /* about how much output they will be */
    size_t memory_bytes; /* of the parcels alone */
};

struct thread_budget {
    uint64_t next_ms; /* when another client may come while memory is short */
    /* Output that clients do not read (conn_output_limit.c). */
    uint64_t pending_output_bytes;
    uint64_t pending_output_max; /* more, and the largest go */
    /* Reservations for large replies (conn_reserve.c), which pending_output_bytes includes. */
    uint64_t reserved_reply_bytes;
    struct list reply_waiters;
    /* Connections that wait for room in it, for a copy (conn_copy.c). */
    struct list copies;
    struct conn *copier; /* whose turn it is, or NULL */
    uint64_t copied_ms;  /* when there last was room */
    struct timer copy_timer;
    /* Requests without an answer, and room for long ones that are not whole
     * (conn_input_limit.c). */
    uint64_t pending_bytes;
    uint64_t pending_request_max; /* more, and clients are read from in turn */
    struct list wait_list;
    struct list long_messages; /* connections that have room for one */
    struct timer wait_timer;
    uint64_t sent_before; /* this turn, on all sockets */
    uint64_t received_before;
    uint64_t converted_bytes; /* this turn: of calls, and of messages of other doors */
};

/* For more unanswered bytes. Half of the share is enough for any one message: where it
 * is small, a long one would wait for ever until there is nothing else. */
static inline bool
budget_has_capacity(const struct thread_budget *s, size_t more)
{
    size_t half = s->pending_request_max / 2;
    return s->pending_bytes == 0 ||
           s->pending_bytes + (more < half ? more : half) <= s->pending_request_max;
}

/* Else each client waits for its own answers before it sends more: all together have as
 * much unanswered as they may, or a long message waits for room. */
static inline bool
budget_is_free(const struct thread_budget *s)
{
    return list_is_empty(&s->wait_list) && budget_has_capacity(s, 0);
}

#endif
