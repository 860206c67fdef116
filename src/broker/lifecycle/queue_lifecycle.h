/* Manages the leader-only state of the queues, so that a queue that nobody uses costs no time
 * (decision "idle queues"). On the leader, a queue is in one of three states:
 *
 * - Unstarted: it has no leader state of this epoch. A new leader starts the queues with sessions
 *   or running tasks at once. It starts the others on their first use, or in a pass of bounded
 *   steps.
 * - Active: it is in leader_queues.active, and has periodic expiry steps. leader_queue_use() and
 *   the queue's timers make it active. Only an active queue has clients, long polls or sessions.
 * - Idle: an expiry step has found that its leader state owns nothing but timers and pollers. The
 *   next step runs when something can expire. A resigning leader abandons this state without
 *   visiting it. The memory is freed with the queue, or when the queue is next started. */
#ifndef HF_BROKER_QUEUE_LIFECYCLE_H
#define HF_BROKER_QUEUE_LIFECYCLE_H

#include <stdbool.h>

struct broker;
struct leader_queue;
struct queue;

/* Begins a leadership, and starts the queues that cannot wait for leader_queues_begin_pass(). */
void leader_queues_begin(struct broker *b);
/* Frees the clients and the leader state of the active queues, and abandons the idle queues. */
void leader_queues_end(struct broker *b);

/* Begins a pass that starts every queue and calls authz_enforce_stored() for it. The first step
 * uses the rest of the current turn. */
void leader_queues_begin_pass(struct broker *b);
/* Continues the pass for one turn. */
void leader_queues_step(struct broker *b);

/* The slow path of leader_queue_use(). */
struct leader_queue *leader_queue_activate(const struct queue *q);
/* Works like leader_queue_use(), but leaves an idle queue idle. */
const struct leader_queue *leader_queue_read(const struct queue *q);

/* Returns true if the queue needs no cleanup at the end of the leadership. */
bool leader_queue_may_idle(const struct broker *b, const struct leader_queue *lq);
/* Makes an active queue idle if that is possible. */
void leader_queue_try_idle(struct broker *b, struct leader_queue *lq);

/* Creates the leader state of a queue and starts its timers and tasks. Also creates a
 * consumer for each session. All sessions must be in the saved (disconnected) state. */
struct leader_queue *leader_queue_new(struct broker *b, struct queue *q);
/* Frees the leader state and its consumers, and clears the leader pointers. The queue
 * must have no clients. */
void leader_queue_free(struct broker *b, struct leader_queue *lq);

/* Reschedules the timers that depend on the queue's settings. Call it after a setting
 * has changed. */
void leader_queue_settings_changed(struct broker *b, struct leader_queue *lq);

#endif
