/* Runners: each goes through its queue's messages by id, the oldest first; that of a
 * replay goes through the archive, with a feeder (broker/backfill.h).
 *
 * A step is made when the one before is committed, so a run never fills the log faster
 * than the cluster writes it. With a rate, a step waits for its share of time before it
 * moves anything: a change of leader then cannot make a run faster than it may be. */
#include "broker/task.h"

#include "base/mem.h"
#include "broker/audit.h"
#include "broker/delay.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "queue/message_history.h"
#include "queue/record_check.h"
#include "queue/subscription.h"
#include "queue/topic.h"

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
    struct feeder feeder;
};

/* What a step has done so far. */
struct step {
    struct bytes moves;
    uint32_t moved;
    uint32_t most;
    struct message *only;     /* of struct run_spec */
    const struct slice *text; /* the same */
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
    runner->feeder = (struct feeder){
        .part = part, .timer = &runner->timer, .going_ms = b->clock.time_ms};
    runner->going_ms = b->clock.time_ms;
    timer_set(b, &runner->timer, b->clock.time_ms + share_ms(run, step_messages(run)));
}

static void
runner_free(struct broker *b, struct runner *runner)
{
    if (runner == NULL)
        return;
    timer_cancel(b, &runner->timer);
    feeder_fini(&runner->feeder);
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

/* --- End --- */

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
    if (state == RUN_FINISHED && run_is_replay(run.kind))
        run.total = run.moved;
    q->totals.runs_failed += state == RUN_FAILED;
    decide(b, runner->part, &run);
    audit_run(b, runner->part->queue, &run, false);
    runner_free(b, runner);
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

void
runners_cancel(struct broker *b, struct part *part)
{
    for (enum run_kind kind = 0; kind < RUN_KINDS; kind++)
        if (part->runners[kind] != NULL)
            end(b, part->runners[kind], RUN_CANCELLED, 0);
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
 * batch is begun. Consumers are served in the next turn, after the step's record. */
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
    const struct queue *from = run_source(b->state, q, run->kind);
    const struct tree *ids =
        run->kind == RUN_REDRIVE && from == q ? &q->dead : &from->messages;
    struct tree_node *next = step->only != NULL
                                 ? &step->only->in_ids
                                 : message_ids_lower(ids, &runner->seen, true);
    for (int looked = 0; next != NULL && looked < LIMIT_SWEEP_MESSAGES; looked++) {
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        bool is_taken = run_takes(run, m) && !message_is_expired(m, b->clock.time_ms) &&
                        (from == q || m->given.origin == q->number) &&
                        trail_has_text(m, step->text);
        struct queue *to = is_taken ? run_destination(b->state, run, m) : NULL;
        next = step->only != NULL ? NULL : tree_next(next);
        if (to != NULL) {
            step->no_room = check_room(b, m, to);
            if (step->no_room != 0 || step->moved == step->most)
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

const char *
broker_run_waits_for(const struct broker *b,
                     const struct queue *q,
                     const struct queue_run *run)
{
    if (!b->is_leading || run->state != RUN_RUNNING || !run_is_replay(run->kind))
        return NULL;
    return feeder_waits_for(b, &part_of(q)->runners[run->kind]->feeder);
}

static void
replay_step(struct broker *b, struct runner *runner, const struct queue_run *running)
{
    struct queue_run run = *running; /* the step makes a new list */
    if (run.kind == RUN_DRY_REPLAY)  /* its rate is for the estimate alone */
        run.rate = 0;
    struct feed_result result = feeder_replay(
        b, &runner->feeder, &run, run.rate == 0 ? UINT32_MAX : step_messages(&run));
    if (result.is_done)
        end(b, runner, result.failure == 0 ? RUN_FINISHED : RUN_FAILED, result.failure);
    else
        timer_set(b, &runner->timer,
                  b->clock.time_ms + result.pause_ms + share_ms(&run, result.count));
}

void
runner_step(struct broker *b, struct runner *runner)
{
    const struct queue_run *run = run_running(runner->part->queue, runner->kind);
    uint64_t now_ms = b->clock.time_ms;
    assert(run != NULL);
    struct step step = {.most = step_messages(run)};
    if (run_is_replay(run->kind)) {
        replay_step(b, runner, run);
        return;
    }
    if (runner->batch >= b->batches.first || b->is_quiet) {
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

/* --- Start --- */

/* A run of one step. */
static void
move_some(struct broker *b, struct runner *runner, const struct run_spec *spec)
{
    uint32_t most = spec->most;
    const struct queue_run *run = run_running(runner->part->queue, runner->kind);
    struct step step = {.most = most, .only = spec->only, .text = spec->text};
    bool is_done = false;
    for (int looked = 0; looked < RUN_SOME_LOOKED && !is_done && step.no_room == 0;
         looked += LIMIT_SWEEP_MESSAGES)
        is_done = walk(b, runner, run, &step) || step.moved == most;
    if (step.moved > 0)
        add_step(b, runner, run, &step);
    bytes_fini(&step.moves);
    unsigned failure = step.no_room != 0 ? FAILURE_QUEUE_FULL : FAILURE_LONG_SEARCH;
    end(b, runner, is_done ? RUN_FINISHED : RUN_FAILED, is_done ? 0 : failure);
}

/* Counts the run among those of the subscription's day, or says why it may not start. A move
 * out of NAME.dlq is a redrive by another name. */
static unsigned
admit(const struct broker *b,
      const struct queue *sub,
      enum run_kind kind,
      struct subscription_fields *fields)
{
    uint32_t day = (uint32_t)(b->clock.time_ms / DAY_MS);
    if (fields->is_paused)
        return FAILURE_PAUSED;
    if (kind == RUN_DRY_REPLAY || kind == RUN_MOVE)
        return 0;
    if (kind == RUN_REDRIVE &&
        (run_running(sub, RUN_REDRIVE) != NULL ||
         run_running(run_source(b->state, sub, kind), RUN_MOVE) != NULL))
        return FAILURE_RUNS;
    if (fields->day < day) {
        fields->day = day;
        fields->replays = fields->redrives = 0;
    }
    uint32_t *count = kind == RUN_REPLAY ? &fields->replays : &fields->redrives;
    uint64_t most = sub->settings[kind == RUN_REPLAY ? SETTING_MAX_REPLAYS_PER_DAY
                                                     : SETTING_MAX_REDRIVES_PER_DAY];
    return ++*count > most && most != 0 ? FAILURE_DAY_LIMIT : 0;
}

/* Both complete the run, or give a failure. */
static unsigned
plan_replay(const struct broker *b,
            const struct queue *q,
            const struct run_spec *spec,
            struct queue_run *run)
{
    if (q->subscription == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    if (!topic_reaches_back(b, q->subscription->topic, spec->from_ms))
        return FAILURE_RANGE;
    const struct topic *t = q->subscription->topic->topic;
    uint64_t now_ms = b->clock.time_ms > t->last_ms ? b->clock.time_ms : t->last_ms;
    if (spec->before_ms == 0 || spec->before_ms > now_ms)
        run->before_ms = now_ms + 1;
    if (run->before_ms <= spec->from_ms)
        return FAILURE_RANGE;
    run->from_ms = spec->from_ms;
    run->cursor = topic_seek(t, spec->from_ms);
    for (uint32_t i = t->first; i < t->count; i++)
        if (t->segments[i].last_ms >= run->from_ms &&
            t->segments[i].first_ms < run->before_ms)
            run->total += t->segments[i].count;
    return 0;
}

static unsigned
plan_move(const struct broker *b,
          const struct queue *q,
          const struct run_spec *spec,
          struct queue_run *run)
{
    const struct queue *from = run_source(b->state, q, spec->kind);
    run->total = spec->kind == RUN_REDRIVE && from == q
                     ? q->counts.dead
                     : from->waiting.count - part_of(from)->delayed;
    if (spec->most != 0 && spec->most < run->total)
        run->total = spec->most;
    if (spec->target.size == 0)
        return 0;
    const struct queue *target = state_queue_by_name(b->state, spec->target);
    if (target == NULL || target == q || target->topic != NULL)
        return FAILURE_NO_TARGET;
    run->target = target->number;
    memcpy(run->target_name, target->name, sizeof run->target_name);
    return 0;
}

unsigned
broker_start_run(struct broker *b, const struct queue *q, const struct run_spec *spec)
{
    assert(b->is_leading && spec->key.size <= LIMIT_KEY_BYTES);
    assert(spec->text == NULL || spec->most != 0);
    assert(spec->most == 0 ||
           (spec->kind == RUN_REDRIVE && spec->most <= RUN_STEP_MESSAGES));
    struct queue_run run = {
        .kind = spec->kind,
        .state = RUN_RUNNING,
        .rate = spec->rate,
        .started_ms = b->clock.time_ms,
        .before_ms = spec->before_ms != 0 ? spec->before_ms : b->clock.time_ms + 1,
        .reasons = spec->reasons,
        .key_size = (uint8_t)spec->key.size,
    };
    if (spec->key.size > 0)
        memcpy(run.key, spec->key.data, spec->key.size);
    unsigned code = run_is_replay(run.kind) ? plan_replay(b, q, spec, &run)
                                            : plan_move(b, q, spec, &run);
    if (code != 0)
        return code;
    if (run_running(q, spec->kind) != NULL)
        return FAILURE_RUNS;
    if (b->is_full)
        return FAILURE_NO_ROOM;
    struct subscription_fields fields;
    const struct queue *sub =
        q->subscription != NULL ? q : subscription_of_dlq(b->state, q);
    if (sub != NULL) {
        fields = sub->subscription->fields;
        code = admit(b, sub, sub == q ? run.kind : RUN_REDRIVE, &fields);
        if (code != 0)
            return code;
    }

    if (!record_decodes(
            &(struct record){.type = RECORD_RUN_SET, .queue = q->number, .run = run}))
        return FAILURE_INTERNAL;
    run.id = clock_session_id(&b->clock);
    batch_pin(b);
    if (sub != NULL)
        subscription_decide(b, sub, &fields, true);
    decide(b, part_of(q), &run);
    audit_run(b, q, &run, spec->text != NULL);
    runner_new(b, part_of(q), &run);
    if (spec->most != 0)
        move_some(b, part_of(q)->runners[run.kind], spec);
    batch_unpin(b);
    return 0;
}
