/* Checks redrive and move tasks. The first four rules are checked when the leader
 * moves a message. The others are checked against replies and the state of each node.
 *
 *   task-scope      Only a running task moves messages, and only those that were dead
 *                   letters at its start and that have the key of its filter.
 *   task-rate       A task does not exceed its rate.
 *   task-reset      A moved message has a delivery count of 0 and is last in its queue.
 *   one-job         A moved job is the only pending job with its id.
 *   task-monotonic  A task's count never decreases, and an ended task never changes.
 *   one-queue       No message is in both queues. no-loss covers a message in neither.
 *   promotion       A promotion makes all delayed messages that it selects ready, and no others.
 *   task-ends       No task is running at the end, and none has skipped a message, except
 *                   for a job whose id was reused. */
#include "queue/message/origin.h"
#include "queue/task.h"
#include "queue/trash/trash.h"
#include "tests/sim/backlog.h"
#include "tests/sim/client/client.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/segments.h"

#include <string.h>

static bool
was_dead_at(const struct message *m, uint64_t at_ms)
{
    if (m->state == MESSAGE_DEAD)
        return m->dead_ms <= at_ms;
    return m->delivery.source_queue != 0 && m->ready_ms <= at_ms;
}

static bool
belongs_to(const struct queue_task *task, const struct message *m)
{
    return was_dead_at(m, task->started_ms) &&
           (task->key_size == 0 ||
            slice_equal(slice_of(task->key, task->key_size), message_key(m)));
}

static void
check_leaving(struct sim *s, const struct message *m, const struct queue *to, uint64_t now_ms)
{
    const struct queue_task *task =
        task_running(m->queue, m->state == MESSAGE_DEAD ? TASK_REDRIVE : TASK_MOVE);
    if (task == NULL)
        task = task_running(to, TASK_REDRIVE);
    if (task == NULL || !belongs_to(task, m))
        sim_violation(s, "task-scope: a message is moved that belongs to no task");
    if (task->rate != 0 && 1000 * (task->moved + 1) > task->rate * (now_ms - task->started_ms))
        sim_violation(s, "task-rate: more than %u messages per second", task->rate);
    s->counts.moved++;
}

WRAPPED(message_redrive);

void
__wrap_message_redrive(
    struct state *s, struct message *m, struct queue *to, uint64_t order, uint64_t now_ms)
{
    if (m->queue->bin != NULL) {
        if (queue_message(to, &m->id) != NULL)
            sim_violation(checker_world(), "one-queue: a message is in a bin and in a queue");
        uint64_t first_order = s->undo_log != NULL ? to->next_order : 0;
        bool was_dead =
            m->state == MESSAGE_DEAD && (m->queue->bin->cause != TRASH_UNROUTABLE ||
                                         strcmp(m->queue->bin->source_name, to->name) == 0);
        bins_check_restore(checker_world(), m, to);
        __real_message_redrive(s, m, to, order, now_ms);
        bins_check_restored(checker_world(), m, to, first_order, was_dead);
        return;
    }
    if (to->is_dedicated) { /* checker_topics.c checks subscriptions. */
        __real_message_redrive(s, m, to, order, now_ms);
        if (mutant_breaks(BROKEN_DROPPED))
            message_remove(s, m, REMOVED_DELETED);
        return;
    }
    if (to != m->queue && queue_message(to, &m->id) != NULL) {
        /* The queue has read this topic message from the archive again, so the two copies are
         * merged. */
        if (m->fields.envelope_size == 0)
            sim_violation(checker_world(), "one-queue: a message is in both queues");
        __real_message_redrive(s, m, to, order, now_ms);
        return;
    }
    /* The moved message must be last in its new queue. This is checked only on the
     * leader, which has an undo log, because a follower's next_order can be higher
     * after a rollback. */
    uint64_t next_order = s->undo_log != NULL ? to->next_order : 0;
    const struct queue *source =
        m->state == MESSAGE_DEAD ? m->queue : origin_source_queue(s, m->delivery.source_queue);
    if (s->undo_log != NULL)
        check_leaving(checker_world(), m, to, now_ms);
    __real_message_redrive(s, m, to, order, now_ms);
    if (m->deliveries != 0 || m->order < next_order || m->queue != source)
        sim_violation(checker_world(),
                      "task-reset: the moved message is in %s with %u deliveries and order %llu",
                      m->queue->name, m->deliveries, (unsigned long long)m->order);
    if (m->delivery.has_lost_job_id)
        sim_violation(checker_world(), "one-job: %s has two pending jobs with one id", to->name);
}

static bool
is_to_promote(const struct queue_task *task, const struct message *m, uint64_t now_ms)
{
    return m->state == MESSAGE_WAITING && m->ready_ms > now_ms &&
           m->fields.received_ms <= task->started_ms &&
           (task->key_size == 0 ||
            slice_equal(slice_of(task->key, task->key_size), message_key(m)));
}

WRAPPED(message_promote);

void
__wrap_message_promote(struct state *s, struct message *m, uint64_t order, uint64_t now_ms)
{
    const struct queue_task *task = task_running(m->queue, TASK_PROMOTE);
    if (task == NULL || !is_to_promote(task, m, now_ms))
        sim_violation(checker_world(), "promotion: a message is promoted that belongs to no task");
    __real_message_promote(s, m, order, now_ms);
}

/* Returns the newest promotion of q, or its newest task of another kind, or NULL. */
static const struct queue_task *
newest_task(const struct queue *q, bool is_promotion)
{
    const struct queue_task *task;
    for (uint32_t age = 0; (task = task_by_age(q, age)) != NULL; age++)
        if ((task->kind == TASK_PROMOTE) == is_promotion)
            break;
    return task;
}

/* Checks the messages that still have the delay with which they were published. */
static void
check_promoted(struct sim *s, const struct queue *q)
{
    const struct queue_task *task = newest_task(q, true);
    if (task == NULL || task->state != TASK_FINISHED)
        return;
    struct message_walk walk = walk_begin(q, WALK_LIVE);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;)
        if (m->deliveries == 0 && m->ready_ms == message_fields_ready_ms(&m->fields) &&
            m->fields.received_ms < task->started_ms && !message_is_expired(m, task->ended_ms) &&
            is_to_promote(task, m, task->ended_ms))
            sim_violation(s, "promotion: a finished task has skipped a message");
}

void
tasks_reported(struct sim *s, const struct sim_client *c, const struct queue_task *task)
{
    const struct queue_task *before = &c->pull.task;
    if (uuid_compare(&task->id, &before->id) != 0)
        return;
    bool is_same = task->state == before->state && task->moved == before->moved;
    if (task->moved < before->moved || (before->state != TASK_RUNNING && !is_same))
        sim_violation(s,
                      "task-monotonic: client %u saw state %u with %llu moved, and now "
                      "state %u with %llu",
                      c->id, before->state, (unsigned long long)before->moved, task->state,
                      (unsigned long long)task->moved);
}

static bool
has_skipped(const struct queue_task *task, const struct message *m)
{
    return task != NULL && task->state == TASK_FINISHED && !message_is_expired(m, task->ended_ms) &&
           belongs_to(task, m);
}

/* Returns true if m, a message of DEEP_QUEUE, shares its job id with another published message. */
static bool
has_reused_job_id(const struct sim *s, const struct message *m)
{
    if (m->fields.job_size == 0)
        return false;
    uint32_t number = get_u32(m->body->data);
    for (uint32_t i = 1; i <= s->deep->count; i++)
        if (i != number && s->deep->messages[i].job == s->deep->messages[number].job)
            return true;
    return false;
}

static void
check_queue(struct sim *s, const struct state *state, const char *name)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(name));
    if (q == NULL)
        return;
    check_promoted(s, q);
    const struct queue *source = pull_source(state, q);
    const struct queue_task *task = newest_task(source, false);
    struct message_walk walk = walk_begin(source, source == q ? WALK_DEAD : WALK_LIVE);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        if (source != q && sim_find_message(q, &m->id) != NULL)
            sim_violation(s, "one-queue: a message is in both queues");
        if ((has_skipped(task, m) || has_skipped(newest_task(q, false), m)) &&
            !has_reused_job_id(s, m))
            sim_violation(s, "task-ends: a finished task of %s has skipped a message", name);
    }
}

void
tasks_check_state(struct sim *s, const struct state *state)
{
    check_queue(s, state, PULL_QUEUE);
    check_queue(s, state, DEEP_QUEUE);
}

void
tasks_finish(struct sim *s, const struct queue *source)
{
    if (task_running(source, TASK_REDRIVE) != NULL || task_running(source, TASK_MOVE) != NULL ||
        task_running(source, TASK_PROMOTE) != NULL)
        sim_violation(s, "task-ends: a task of %s is still running at the end", source->name);
}
