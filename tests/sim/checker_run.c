/* Checker: runs. The first rules are judged when the leader moves a message, the others by
 * what clients are told and by the nodes' states.
 *
 *  run-scope  only a running run moves anything, and only what was dead at its start,
 *  run-rate   and no faster than its rate,
 *  run-anew   the message has all its deliveries again and stands behind all others,
 *  run-told   the count never falls, and a run that has ended stays as it is,
 *  one-place  no message is in both queues (in neither: no-loss of checker_pull.c),
 *  run-ends   at the end no run is running, and none has left a message behind. */
#include "client.h"
#include "mutant.h"
#include "queue/task.h"

#include <string.h>

static bool
was_dead_at(const struct message *m, uint64_t at_ms)
{
    if (m->state == MESSAGE_DEAD)
        return m->dead_ms <= at_ms;
    return m->delivery.source_queue != 0 && m->ready_ms <= at_ms;
}

static void
check_leaving(struct sim *s, const struct message *m, uint64_t now_ms)
{
    const struct queue_task *task = task_running(m->queue, pull_world(s).kind);
    if (task == NULL || !was_dead_at(m, task->started_ms))
        sim_violation(s, "run-scope: a message is moved that is part of no run");
    if (task->rate != 0 &&
        1000 * (task->moved + 1) > task->rate * (now_ms - task->started_ms))
        sim_violation(s, "run-rate: more than %u messages a second", task->rate);
    s->counts.moved++;
}

void __real_message_redrive(struct state *s,
                            struct message *m,
                            struct queue *to,
                            uint64_t order,
                            uint64_t now_ms);
void __wrap_message_redrive(struct state *s,
                            struct message *m,
                            struct queue *to,
                            uint64_t order,
                            uint64_t now_ms);

void
__wrap_message_redrive(struct state *s,
                       struct message *m,
                       struct queue *to,
                       uint64_t order,
                       uint64_t now_ms)
{
    if (to->subscription != NULL) { /* checker_topics.c */
        __real_message_redrive(s, m, to, order, now_ms);
        if (mutant_breaks(BROKEN_DROPPED))
            message_remove(s, m);
        return;
    }
    /* That of a follower may be higher, after a rollback. */
    uint64_t next_order = s->undo_log != NULL ? to->next_order : 0;
    if (s->undo_log != NULL)
        check_leaving(checker_world(), m, now_ms);
    __real_message_redrive(s, m, to, order, now_ms);
    if (m->deliveries != 0 || m->order < next_order ||
        strcmp(m->queue->name, PULL_QUEUE) != 0)
        sim_violation(checker_world(),
                      "run-anew: it is in %s, was given %u times, order %llu",
                      m->queue->name, m->deliveries, (unsigned long long)m->order);
}

void
runs_reported(struct sim *s, const struct sim_client *c, const struct queue_task *task)
{
    const struct queue_task *before = &c->pull.run;
    if (uuid_compare(&task->id, &before->id) != 0)
        return;
    bool is_same = task->state == before->state && task->moved == before->moved;
    if (task->moved < before->moved || (before->state != TASK_RUNNING && !is_same))
        sim_violation(
            s, "run-told: client %u knew state %u with %llu moved, now %u with %llu",
            c->id, before->state, (unsigned long long)before->moved, task->state,
            (unsigned long long)task->moved);
}

void
runs_look(struct sim *s, const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(PULL_QUEUE));
    if (q == NULL)
        return;
    const struct queue *source = pull_source(state, q);
    const struct queue_task *task = task_by_age(source, 0);
    struct tree_node *n = tree_first(source == q ? &q->dead : &source->messages);
    for (; n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        if (source != q && queue_message(q, &m->id) != NULL)
            sim_violation(s, "one-place: a message is in both queues");
        if (task != NULL && task->state == TASK_FINISHED &&
            !message_is_expired(m, task->ended_ms) && was_dead_at(m, task->started_ms))
            sim_violation(s, "run-ends: a finished run has left a message behind");
    }
}

void
runs_finish(struct sim *s, const struct queue *source)
{
    if (task_running(source, pull_world(s).kind) != NULL)
        sim_violation(s, "run-ends: a run is still running at the end");
}
