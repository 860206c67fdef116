/* Enforces the fences of queues, and runs the source cluster's side of a move to another cluster
 * (queue/fence.h lists the phases).
 *
 * A move takes a group, which is a queue or topic with every queue that can receive its messages:
 * dead-letter queues, subscribed queues and fallback queues. The move is rejected if a queue or
 * topic outside the group can send messages into it. Dead-lettering and topic fan-out therefore
 * never cross the fence, and applying a record need not check it. All members of a group change
 * their phase in one log entry.
 *
 * While a queue is frozen (queue_is_frozen()):
 * - It has no clients. Logins, API requests and transactions get FAILURE_MOVING.
 * - Its leases, messages and producers do not expire.
 * - No task, bulk operation or admin command changes its messages.
 * - No queue or topic can begin to send dead letters or topic messages to it.
 *
 * After the fence has closed, the leader ends the queue's sessions. A backup that starts after that
 * contains every message, because a queue with durability-0 messages cannot be closed.
 *
 * Core thread only. The functions that change the state require that this node leads. */
#ifndef HF_BROKER_FENCE_H
#define HF_BROKER_FENCE_H

#include "queue/state.h"
#include "rpc/error.h"

#define FENCE_GROUP_MAX 1024

struct broker;
struct leader_queue;
struct timer;

/* The queues and topics that move together. The pointers are borrowed from the state. */
struct fence_group {
    uint32_t count;
    struct queue *members[FENCE_GROUP_MAX];
};

/* The reasons for which a group cannot move. */
enum fence_obstacle_kind {
    OBSTACLE_NONE,
    OBSTACLE_SIZE,         /* The group has more than FENCE_GROUP_MAX members. */
    OBSTACLE_RESERVED,     /* `member` belongs to an AMQP client. */
    OBSTACLE_FROZEN,       /* `member` is part of another move or of an import. */
    OBSTACLE_ADDED,        /* `member` joined the group after the move had begun. */
    OBSTACLE_DEAD_LETTERS, /* The queue `other` sends its dead letters to `member`. */
    /* The queue `other` forwards by key (queue/senders.h), and can do so to `member`. */
    OBSTACLE_DELAY_QUEUE,
    OBSTACLE_ANY_KEY, /* `member` forwards by key, and the topic `other` can give it any key. */
    OBSTACLE_SUBSCRIPTION, /* The topic `other` sends messages to `member`. */
    /* The queue `member` has not yet received all messages of the topic `other`. */
    OBSTACLE_BEHIND,
    OBSTACLE_MISSING_QUEUE, /* A subscription of the topic `member` has no queue. */
    OBSTACLE_VOLATILE,      /* `member` has durability-0 messages, which no backup contains. */
    OBSTACLE_TASK,          /* A running task of `other` changes `member`. */
};

struct fence_obstacle {
    enum fence_obstacle_kind kind;
    const struct queue *member;
    const struct queue *other;
};

/* Stores the group of `root` in ret_group, with `root` first, and checks whether it can move.
 * ret_group is incomplete if the result is OBSTACLE_SIZE. */
struct fence_obstacle
fence_plan(const struct state *s, const struct queue *root, struct fence_group *ret_group);
/* Stores the queues and topics of the move with this id in ret_group. A topic comes
 * first. A queue precedes its dead-letter queue, unless the chain of dead-letter queues
 * is very long or forms a cycle. */
void fence_members(const struct state *s, const struct uuid *move, struct fence_group *ret_group);
/* Sets the fence of every queue and topic in the group. fence->phase must not be
 * FENCE_MOVED. If the new phase closes the queues to clients, disconnects their
 * clients. The caller's reply must wait for broker_barrier(). */
void broker_set_fence(struct broker *b,
                      const struct fence_group *group,
                      const struct queue_fence *fence);
/* Returns true if the frozen queue q has no sessions, so that its messages no longer change. */
bool fence_is_settled(const struct queue *q);
/* Deletes the members of the group, and creates an empty placeholder in the phase FENCE_MOVED
 * under each name. A placeholder keeps clients that still connect to this cluster from creating a
 * new queue. The group's pointers are invalid afterwards. A reply must wait for broker_barrier().
 * Returns ST_RANGE, and changes nothing, if the cluster has run out of queue numbers. Returns
 * ST_NOMEM, and changes nothing, if there is no memory for the placeholders. */
enum status broker_finish_move(struct broker *b, const struct fence_group *group) MUST_USE;

/* --- Private to src/broker --- */

/* Returns true if the queue or topic with this stored name exists and is frozen. */
bool fence_blocks_name(const struct state *s, struct slice name);
/* Returns the error code for a link that attaches to q, which may be NULL, or 0 if q is not frozen.
 * FAILURE_MOVING makes the client reconnect, so that it follows a move. A restore gives
 * FAILURE_RESTORING, which leaves the client's other links working. */
enum failure fence_check_attach(const struct queue *q) MUST_USE;
/* Postpones a timer that is due, if its handler would change the messages or producers of a
 * frozen queue. Returns true if the timer was postponed. */
bool fence_postpones(struct broker *b, struct timer *timer);
/* Resumes a queue at the end of its import or after an aborted move. Counts that as a use of the
 * queue, and makes its postponed timers due. */
void fence_reopen(struct broker *b, struct leader_queue *lq);

#endif
