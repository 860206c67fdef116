/* Runners: each goes through its queue's messages by id, the oldest first.
 *
 * A step is made when the one before is committed, so a run never fills the log faster
 * than the cluster writes it. With a rate, a step waits for its share of time before it
 * moves anything: a change of leader then cannot make a run faster than it may be. */
#include "broker/runner.h"

#include "base/mem.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/inside.h"
#include "queue/level.h"

#include <assert.h>
#include <string.h>

#define STEPS_A_SECOND  10 /* of a run with a rate */
#define COMMIT_AGAIN_MS 2
#define ROOM_AGAIN_MS   100

struct runner {
    struct timer timer;
    struct part *part;
    enum run_kind kind;
    struct uuid seen;  /* it has looked up to here */
    uint64_t batch;    /* of its last step */
    uint64_t going_ms; /* when it got on last */
    bool has_strays;   /* it passed over messages that have nowhere to go */
};

/* What a step has done so far. */
struct step {
    struct bytes moves;
    uint32_t moved;
    uint64_t stamp_ms;
    unsigned no_room; /* the failure at which it stopped, or 0 */
};

static uint32_t
step_messages(const struct queue_run *run)
{
    uint32_t share = (run->rate - 1) / STEPS_A_SECOND + 1;
    return run->rate == 0 || share > RUN_STEP_MESSAGES ? RUN_STEP_MESSAGES : share;
}

/* The time that so many messages take at the run's rate. */
static uint64_t
share_ms(const struct queue_run *run, uint64_t messages)
{
    return run->rate == 0 ? 0 : (1000 * messages + run->rate - 1) / run->rate;
}

static void
runner_new(struct broker *b, struct part *part, const struct queue_run *run)
{
    struct runner *runner = mem_calloc(1, sizeof *runner);
    assert(part->runners[run->kind] == NULL);
    part->runners[run->kind] = runner;
    runner->timer.kind = TIMER_RUN;
    runner->timer.owner = runner;
    runner->part = part;
    runner->kind = run->kind;
    runner->going_ms = b->clock.time_ms;
    timer_set(b, &runner->timer, b->clock.time_ms + share_ms(run, step_messages(run)));
}

static void
runner_free(struct broker *b, struct runner *runner)
{
    if (runner == NULL)
        return;
    timer_cancel(b, &runner->timer);
    runner->part->runners[runner->kind] = NULL;
    mem_free(runner);
}

void
runners_begin(struct broker *b, struct part *part)
{
    for (enum run_kind kind = 0; kind < RUN_KINDS; kind++) {
        const struct queue_run *run = run_running(part->queue, kind);
        if (run != NULL)
            runner_new(b, part, run);
    }
}

void
runners_drop(struct broker *b, struct part *part)
{
    for (enum run_kind kind = 0; kind < RUN_KINDS; kind++)
        runner_free(b, part->runners[kind]);
}

/* --- Start and end --- */

static void
decide(struct broker *b, struct part *part, const struct queue_run *run)
{
    struct record record;
    record.type = RECORD_RUN_SET;
    record.queue = part->queue->number;
    record.run = *run;
    batch_begin_now(b, true); /* what dies from here on has no earlier stamp */
    run_set(b->state, part->queue, run);
    batch_add(b, part, &record);
}

static void
end(struct broker *b, struct runner *runner, enum run_state state, unsigned failure)
{
    struct queue *q = runner->part->queue;
    struct queue_run run = *run_running(q, runner->kind);
    run.state = state;
    run.failure = (uint16_t)failure;
    run.ended_ms = b->clock.time_ms;
    q->totals.runs_failed += state == RUN_FAILED;
    decide(b, runner->part, &run);
    runner_free(b, runner);
}

unsigned
broker_start_run(struct broker *b, const struct queue *q, const struct run_spec *spec)
{
    assert(b->is_leading && spec->key.size <= LIMIT_KEY_BYTES);
    struct part *part = part_of(q);
    const struct queue *target =
        spec->target.size == 0 ? NULL : state_queue_by_name(b->state, spec->target);
    if (b->state->level < HF_LEVEL_RUNS)
        return FAILURE_LEVEL;
    if (spec->target.size > 0 && (target == NULL || target == q))
        return FAILURE_NO_TARGET;
    if (run_running(q, spec->kind) != NULL)
        return FAILURE_RUNS;
    if (b->is_full)
        return FAILURE_NO_ROOM;
    struct queue_run run = {
        .id = clock_session_id(&b->clock),
        .kind = spec->kind,
        .state = RUN_RUNNING,
        .rate = spec->rate,
        .started_ms = b->clock.time_ms,
        .total = spec->kind == RUN_REDRIVE ? q->counts.dead
                                           : q->waiting.count - part->delayed,
        .before_ms = spec->before_ms != 0 ? spec->before_ms : b->clock.time_ms + 1,
        .reasons = spec->reasons,
        .key_size = (uint8_t)spec->key.size,
    };
    if (spec->key.size > 0)
        memcpy(run.key, spec->key.data, spec->key.size);
    if (target != NULL) {
        run.target = target->number;
        memcpy(run.target_name, target->name, sizeof run.target_name);
    }
    decide(b, part, &run);
    runner_new(b, part, &run);
    return 0;
}

unsigned
broker_cancel_run(struct broker *b, const struct queue *q, const struct uuid *id)
{
    assert(b->is_leading);
    const struct queue_run *run = run_by_id(q, id);
    if (run == NULL || run->state != RUN_RUNNING)
        return FAILURE_NO_RUN;
    end(b, part_of(q)->runners[run->kind], RUN_CANCELLED, 0);
    return 0;
}

/* --- Steps --- */

static unsigned
check_room(const struct broker *b, const struct message *m, const struct queue *to)
{
    if (b->is_full)
        return FAILURE_NO_ROOM;
    bool is_full = to->counts.messages >= to->settings[SETTING_MAX_MESSAGES] ||
                   to->counts.memory_bytes + message_cost_bytes(m) >
                       to->settings[SETTING_MAX_MESSAGES_MEMORY];
    return is_full && to != m->queue ? FAILURE_TARGET_FULL : 0;
}

/* Every step is synced: whether it has a message of durability 2 is not known when its
 * batch is begun. Consumers are served in the next turn, behind the step's record. */
static void
move(struct broker *b, struct message *m, struct queue *to, struct step *step)
{
    if (step->moved++ == 0)
        step->stamp_ms = batch_begin_now(b, true);
    run_move_encode(&step->moves, &m->id, to->next_order);
    delay_message_leaves(part_of(m->queue), m);
    message_redrive(b->state, m, to, to->next_order, step->stamp_ms);
    dispatch_soon(b, part_of(to));
}

/* True: it has seen the last message. */
static bool
walk(struct broker *b,
     struct runner *runner,
     const struct queue_run *run,
     struct step *step)
{
    const struct queue *q = runner->part->queue;
    const struct tree *ids = run->kind == RUN_REDRIVE ? &q->dead : &q->messages;
    struct tree_node *next = message_ids_lower(ids, &runner->seen, true);
    for (int looked = 0; next != NULL && looked < LIMIT_SWEEP_MESSAGES; looked++) {
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        bool is_taken = run_takes(run, m) && !message_is_expired(m, b->clock.time_ms);
        struct queue *to = is_taken ? run_destination(b->state, run, m) : NULL;
        next = tree_next(next);
        if (to != NULL) {
            step->no_room = check_room(b, m, to);
            if (step->no_room != 0 || step->moved == step_messages(run))
                return false;
            move(b, m, to, step);
        }
        runner->has_strays = runner->has_strays || (is_taken && to == NULL);
        runner->seen = m->id;
        runner->going_ms = b->clock.time_ms;
    }
    return next == NULL;
}

static void
add_step(struct broker *b,
         struct runner *runner,
         const struct queue_run *run,
         const struct step *step)
{
    struct queue *q = runner->part->queue;
    struct record record;
    record.type = RECORD_RUN_STEP;
    record.queue = q->number;
    record.step.id = run->id;
    record.step.moves = slice_of(step->moves.data, step->moves.size);
    run_count(b->state, q, run, step->moved);
    batch_add(b, runner->part, &record);
    runner->batch = batch_open_number(b);
    q->totals.redriven += step->moved;
    dispatch_soon(b, runner->part); /* what left may have held its key back */
}

void
runner_step(struct broker *b, struct runner *runner)
{
    const struct queue_run *run = run_running(runner->part->queue, runner->kind);
    uint64_t now_ms = b->clock.time_ms;
    struct step step = {.moved = 0};
    assert(run != NULL);
    if (runner->batch >= b->batches.first) {
        timer_set(b, &runner->timer, now_ms + COMMIT_AGAIN_MS);
        return;
    }
    if (run->target != 0 && state_queue(b->state, run->target) == NULL) {
        end(b, runner, RUN_FAILED, FAILURE_NO_TARGET);
        return;
    }
    bool is_done = walk(b, runner, run, &step);
    uint64_t pause_ms =
        share_ms(run, step.moved) + (step.no_room != 0 ? ROOM_AGAIN_MS : 0);
    if (step.moved > 0)
        add_step(b, runner, run, &step);
    bytes_fini(&step.moves);
    if (is_done && runner->has_strays)
        end(b, runner, RUN_FAILED, FAILURE_NO_ORIGIN);
    else if (is_done)
        end(b, runner, RUN_FINISHED, 0);
    else if (step.no_room != 0 && now_ms >= runner->going_ms + RUN_PATIENCE_MS)
        end(b, runner, RUN_FAILED, step.no_room);
    else
        timer_set(b, &runner->timer, now_ms + pause_ms);
}
