/* Runs tasks. A redrive or move scans the queue's messages in id order (broker/backlog/scan.h),
 * and pages in only those that it moves. A replay reads the archive with a backfill
 * (broker/topic/backfill.h). A promotion works like a move within one queue. It first waits until
 * the queue has received the delayed messages of its lag, or cannot take more. A restore works like one
 * move for each of its bins, and belongs to the queue that it fills.
 *
 * A step starts only after the previous step is committed, so a task cannot fill the
 * log faster than the cluster writes it. A rate-limited task waits before its first
 * step, so that a leader change cannot make it exceed its rate. */
#include "broker/operator/task.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/api_reply.h"
#include "broker/core/audit.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/operator/as_of.h"
#include "broker/operator/fence.h"
#include "broker/operator/match.h"
#include "broker/publish/admission.h"
#include "broker/tenant/admin_ops.h"
#include "broker/tenant/storage_quota.h"
#include "queue/jobs/job_index.h"
#include "queue/message/keys.h"
#include "queue/message/origin.h"
#include "queue/record/record_check.h"
#include "queue/snapshot/digest.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <assert.h>
#include <string.h>

/* The number of steps per second that a rate-limited task runs. */
#define STEPS_A_SECOND    10
#define COMMIT_RETRY_MS   2
#define CAPACITY_RETRY_MS 100
#define STALL_REPORT_MS   1000

struct task_runner {
    struct timer timer;
    struct leader_queue *lq;
    enum task_kind kind;
    struct uuid seen; /* The last id that was examined. */
    /* The highest id in the source queue when the task ran its first step, or zero
     * before that. The task ignores messages with higher ids. */
    struct uuid last;
    uint64_t examined; /* The number of messages that this runner has examined. */
    /* The promoted durability-0 messages. They are in no record, so the task counts them when it
     * ends. */
    uint64_t unlogged;
    /* The batch that contains the previous step's record. The next step waits for its
     * commit. */
    uint64_t batch;
    uint64_t progress_ms; /* The monotonic time of the last progress. */
    unsigned obstacle;    /* The error that the latest step has met, or 0. */
    /* True if a message was skipped because its destination queue is unknown or
     * deleted. */
    bool has_strays;
    bool
        is_in_lag; /* True if a restore has taken the messages of its bin, and now copies its lags. */
    uint64_t source; /* The number of the queue that task_source() first returned. */
    /* The selected dead letters that a redrive had to skip, and the id of the last one. */
    uint64_t remaining[REMAINING_KINDS];
    struct uuid last_remaining;
    /* See steer_own_pass(). The main scan continues after `resume` when that pass ends. */
    enum { OWN_PASS_NONE, OWN_PASS_RUNNING, OWN_PASS_DONE } own_pass;
    struct uuid resume;
    struct as_of *as_of; /* A copy of task_spec.as_of, or of its stored fields, or NULL. */
    struct backfill backfill;
    struct admin_op op;
};

/* The parameters and progress of one step. */
struct step {
    struct broker *b;
    struct task_runner *task_runner;
    const struct queue_task *task;
    uint32_t max;
    uint32_t examined;
    struct match_budget budget;
    /* The ids of the messages that this step will move, their count, and their size. */
    struct bytes chosen;
    uint32_t chosen_count;
    struct addition chosen_size;
    const struct queue *first_to; /* The destination that has space for the first chosen message. */
    bool has_paged_in;            /* True if one of the chosen messages was paged out. */
    struct bytes moves;
    uint32_t moved;
    uint32_t logged; /* How many of the moved messages are listed in `moves`. */
    uint32_t merged;
    uint64_t timestamp_ms;
    bool is_waiting; /* True if the step could not start because a scan is reading. */
    /* The error code if the step ended because the disk, the memory or the target queue
     * is full or a segment is unreadable, otherwise 0. */
    unsigned error;
};

/* Returns true for a redrive with a count. Its caller waits for the result, so it fails instead of
 * waiting for space or searching for long. */
static bool
is_immediate(const struct queue_task *task)
{
    return task->kind == TASK_REDRIVE && task->max != 0;
}

static uint32_t
step_messages(const struct queue_task *task)
{
    uint32_t share = (task->rate - 1) / STEPS_A_SECOND + 1;
    return task->rate == 0 || share > TASK_STEP_MESSAGES ? TASK_STEP_MESSAGES : share;
}

/* Returns the time that this number of messages takes at the task's rate. */
static uint64_t
share_ms(const struct queue_task *task, uint64_t messages)
{
    return task->rate == 0 ? 0 : (1000 * messages + task->rate - 1) / task->rate;
}

static void
task_runner_new(struct broker *b,
                struct leader_queue *lq,
                const struct queue_task *task,
                const struct as_of *as_of)
{
    struct task_runner *task_runner = mem_calloc(1, sizeof *task_runner);
    assert(lq->task_runners[task->kind] == NULL);
    lq->task_runners[task->kind] = task_runner;
    task_runner->timer.kind = TIMER_TASK;
    task_runner->timer.owner = task_runner;
    task_runner->timer.tenant = lq->queue->tenant;
    task_runner->lq = lq;
    task_runner->kind = task->kind;
    const struct as_of stored = {.queue = lq->queue->number,
                                 .before_ms = task->as_of.before_ms,
                                 .order = task->as_of.order,
                                 .last = task->as_of.last};
    if (as_of == NULL && stored.before_ms != 0)
        as_of = &stored;
    task_runner->as_of = as_of == NULL ? NULL : mem_copy(as_of, sizeof *as_of);
    task_runner->source = task_source(b->state, lq->queue, task_scan_kind(task))->number;
    admin_op_begin(b, &task_runner->op, admin_op_task_tenant(b, task->credential));
    task_runner->backfill = (struct backfill){.lq = lq,
                                              .topic = task->topic,
                                              .timer = &task_runner->timer,
                                              .progress_ms = b->clock.time_ms};
    task_runner->progress_ms = b->clock.mono_ms;
    timer_set(b, &task_runner->timer, b->clock.time_ms + share_ms(task, step_messages(task)));
}

static void
task_runner_free(struct broker *b, struct task_runner *task_runner)
{
    if (task_runner == NULL)
        return;
    timer_cancel(b, &task_runner->timer);
    backfill_fini(b, &task_runner->backfill);
    admin_op_end(b, &task_runner->op);
    task_runner->lq->task_runners[task_runner->kind] = NULL;
    mem_free(task_runner->as_of);
    mem_free(task_runner);
}

void
task_runners_queue_init(struct broker *b, struct leader_queue *lq)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++) {
        const struct queue_task *task = task_running(lq->queue, kind);
        if (task != NULL && kind != TASK_IMPORT) /* A client drives an import. */
            task_runner_new(b, lq, task, NULL);
    }
}

void
task_runners_queue_fini(struct broker *b, struct leader_queue *lq)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        task_runner_free(b, lq->task_runners[kind]);
}

/* --- Ending tasks --- */

static void
decide(struct broker *b, struct leader_queue *lq, const struct queue_task *task)
{
    const struct record record = {
        .type = RECORD_TASK_SET, .queue = lq->queue->number, .task = *task};
    if (queue_awaits_undo(lq->queue))
        dispatch_soon(b, lq); /* The record may end the wait. */
    /* Use the current time, so that messages dead-lettered after this record do not get
     * a timestamp from before it. */
    batch_begin_now(b, true);
    batch_apply(b, lq, true, &record);
}

/* Counts the messages that a move leaves in q. */
static void
count_remaining(const struct broker *b, const struct queue *q, uint64_t remaining[REMAINING_KINDS])
{
    remaining[REMAINING_WAITING] = q->counts.messages - q->counts.in_flight - q->counts.dead;
    remaining[REMAINING_IN_FLIGHT] = q->counts.in_flight;
    remaining[REMAINING_DEAD] = dead_letters_count(b->state, q);
    remaining[REMAINING_ARCHIVED] = queue_lag(b->state, q);
}

/* Returns the number of messages in the bins of a restore from this number on. */
static uint64_t
count_in_bins(const struct state *s, const struct task_restore *restore, uint64_t first)
{
    uint64_t count = 0;
    for (const struct queue *bin = task_restore_bin(s, restore, first); bin != NULL;
         bin = task_restore_bin(s, restore, bin->number + 1))
        count += bin->counts.messages + bin_lag_count(bin);
    return count;
}

static void
end(struct broker *b, struct task_runner *task_runner, enum task_state state, unsigned failure)
{
    struct queue *q = task_runner->lq->queue;
    struct queue_task task = *task_running(q, task_runner->kind);
    task.state = state;
    task.failure = (uint16_t)failure;
    task.ended_ms = b->clock.time_ms;
    task.moved += task_runner->unlogged;
    task.total = max_u64(task.total, task.moved);
    /* The initial total of these tasks includes messages that they do not select. */
    bool is_estimate = task.kind == TASK_PROMOTE || task_is_replay(task.kind) ||
                       task_returns_forwarded(&task) ||
                       (task.kind == TASK_REDRIVE && queue_dead_target(b->state, q) != NULL);
    if (state == TASK_FINISHED && is_estimate)
        task.total = task.moved + task_runner->remaining[REMAINING_ARCHIVED];
    if (task.kind == TASK_RESTORE)
        task.remaining[REMAINING_WAITING] +=
            count_in_bins(b->state, &task.restore, task.restore.bin);
    else
        memcpy(task.remaining, task_runner->remaining, sizeof task.remaining);
    if (task.kind == TASK_MOVE)
        count_remaining(b, q, task.remaining);
    q->totals.tasks_failed += state == TASK_FAILED;
    decide(b, task_runner->lq, &task);
    audit_task(b, task_runner->lq->queue, &task, false);
    task_runner_free(b, task_runner);
}

enum failure
broker_cancel_task(struct broker *b, const struct queue *q, const struct uuid *id)
{
    assert(b->is_leading);
    const struct queue_task *task = task_by_id(q, id);
    if (task == NULL || task->state != TASK_RUNNING || task->kind == TASK_IMPORT)
        return FAILURE_NO_TASK;
    end(b, leader_queue_use(q)->task_runners[task->kind], TASK_CANCELLED, 0);
    return FAILURE_NONE;
}

void
task_runners_cancel(struct broker *b, struct leader_queue *lq)
{
    for (enum task_kind kind = 0; kind < TASK_KINDS; kind++)
        if (lq->task_runners[kind] != NULL)
            end(b, lq->task_runners[kind], TASK_CANCELLED, 0);
}

void
task_runners_cancel_replays(struct broker *b, const struct subscription *sub)
{
    for (enum task_kind kind = 0; sub->queue != NULL && kind < TASK_KINDS; kind++) {
        const struct queue_task *task = task_running(sub->queue, kind);
        if (task != NULL && task->topic == sub->topic->number)
            end(b, leader_queue_use(sub->queue)->task_runners[kind], TASK_CANCELLED, 0);
    }
}

/* --- Steps --- */

/* No quota counts the trash, so a restore charges a message to its publisher again. */
static bool
exceeds_quota(const struct broker *b, const struct message *m)
{
    if (m->queue->bin == NULL)
        return false;
    const struct tenant *publisher = tenant_of_account(b->state, m->fields.account);
    return publisher != NULL && message_cost_bytes(m) > storage_quota_left(b, publisher);
}

/* Adds m to *added, and checks that the queue `to` has space for the sum. */
static enum failure
check_capacity(const struct step *step,
               const struct message *m,
               const struct queue *to,
               struct addition *added)
{
    if (queue_is_frozen(to))
        return FAILURE_MOVING;
    if (exceeds_quota(step->b, m))
        return FAILURE_QUOTA_STORED_BYTES;
    addition_add(added, message_cost_bytes(m), message_length_bytes(m));
    if (to == m->queue)
        added->size.messages = added->size.memory_bytes = 0;
    if (message_returns_dead(m, to))
        added->size.waiting = added->size.waiting_bytes = 0;
    added->ignores_delayed = step->task->kind == TASK_PROMOTE;
    enum failure code =
        admission_check_limits(step->b, leader_queue_use(to), ADMIT_OPERATOR, added);
    if (code != FAILURE_TARGET_EXPIRES && step->task->forbids_expiry &&
        !message_returns_dead(m, to) &&
        trim_may_expire(to, step->task->kind == TASK_PROMOTE ? NULL : m))
        return FAILURE_MAY_EXPIRE;
    return code == FAILURE_NONE || code == FAILURE_TARGET_EXPIRES ? code : FAILURE_TARGET_FULL;
}

/* Lists m in the step's record. The step's batch is always fsynced, because it begins before it is
 * known whether the step includes a durability-2 message. */
static void
log_move(struct step *step, const struct message *m, uint64_t order)
{
    if (step->logged++ == 0)
        step->timestamp_ms = batch_begin_now(step->b, true);
    task_move_encode(&step->moves, &m->id, order);
}

/* Ends the delay of m. It keeps its place among the messages of an ordered key. */
static void
promote(struct broker *b, struct message *m, struct step *step)
{
    struct leader_queue *lq = leader_queue_use(m->queue);
    uint64_t order = keys_keep_order(m->queue) ? m->order : m->queue->next_order;
    if (m->fields.durability > 0)
        log_move(step, m, order);
    delay_message_leaves(lq, m);
    message_promote(b->state, m, order, step->timestamp_ms);
    dispatch_soon(b, lq);
}

/* Moves the message m to the queue `to`, as part of a task step. Dispatch is deferred, so that the
 * records that assign the moved messages to consumers come after the step's record. */
static void
move(struct broker *b, struct message *m, struct queue *to, struct step *step)
{
    const uint64_t order = task_next_order(step->task, to, step->logged);
    log_move(step, m, order);
    delay_message_leaves(leader_queue_use(m->queue), m);
    bool is_merged = to != m->queue && !queue_id_is_free(to, &m->id);
    bool stays_dead = message_returns_dead(m, to);
    bool was_delayed = !stays_dead && m->ready_ms > step->timestamp_ms;
    step->merged += is_merged;
    message_redrive(b->state, m, to, order, step->timestamp_ms);
    if (was_delayed && !is_merged)
        delay_message_waits(b, leader_queue_use(to), m);
    if (stays_dead && !is_merged)
        forward_soon(b, m);
    leader_queue_use(to)->used_ms = b->clock.time_ms; /* m can leave before the periodic check. */
    lifetime_note_use(b, leader_queue_use(to));
    dispatch_soon(b, leader_queue_use(to));
}

/* Returns the messages that a redrive or move of q examines. */
static struct scan_range
source_range(const struct broker *b, const struct queue *q, enum task_kind kind)
{
    struct scan_range range = kind == TASK_REDRIVE
                                  ? scan_range_of_all_dead(b->state, q)
                                  : scan_range_of(b->state, task_source(b->state, q, kind), false);
    range.class = SCAN_FOR_TASK;
    return range;
}

/* Returns true if m meets the conditions that task_selects() does not check. */
static bool
leader_selects(const struct step *step, const struct message *m)
{
    return as_of_includes(step->task_runner->as_of, m, step->task->kind == TASK_PROMOTE) &&
           match_message(step->b, &step->task->match, m);
}

/* Returns the queue to which the task moves m, or NULL if it does not move m. */
static struct queue *
destination_of(const struct step *step, const struct message *m)
{
    const struct queue *q = step->task_runner->lq->queue;
    bool is_from_dead = task_scan_kind(step->task) == TASK_REDRIVE && m->queue == q;
    bool is_in_place =
        m->queue->bin != NULL ||
        ((m->state == MESSAGE_DEAD) == is_from_dead &&
         (m->queue == q || origin_source_queue(q->state, m->delivery.source_queue) == q));
    if (!is_in_place || !task_matches(step->task, m) ||
        message_is_expired(m, step->b->clock.time_ms))
        return NULL;
    if (step->task->kind == TASK_PROMOTE && m->ready_ms <= step->b->clock.time_ms)
        return NULL;
    if (task_returns_forwarded(step->task) &&
        !forwarded_may_return(step->b, step->task->credential, step->task->target != q->number, m))
        return NULL;
    struct queue *to = task_destination(step->b->state, step->task, m);
    if (to == NULL)
        step->task_runner->has_strays = true;
    else if (step->task->kind != TASK_PROMOTE && !message_returns_dead(m, to) &&
             job_index_is_taken(to, m))
        return NULL;
    return to;
}

/* Counts m as remaining if a redrive selects it. The caller has found that m cannot move. */
static void
count_skipped(struct step *step, const struct message *m)
{
    struct task_runner *task_runner = step->task_runner;
    if (step->task->kind != TASK_REDRIVE || task_runner->own_pass == OWN_PASS_RUNNING ||
        !task_selects(step->task, m) || message_is_expired(m, step->b->clock.time_ms))
        return;
    bool is_in_flight = m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED;
    task_runner->remaining[is_in_flight ? REMAINING_IN_FLIGHT : REMAINING_DEAD]++;
    if (uuid_compare(&m->id, &task_runner->last_remaining) > 0)
        task_runner->last_remaining = m->id;
}

static enum scan_action
choose_cb(void *ctx, struct message *m)
{
    struct step *step = ctx;
    if (message_match_is_set(&step->task->match) && !match_budget_admits(&step->budget, m))
        return SCAN_STOP;
    bool is_match = leader_selects(step, m);
    const struct queue *to = is_match ? destination_of(step, m) : NULL;
    if (to != NULL) {
        /* The chosen messages may have other destinations, so only the first can give an error. */
        enum failure code = check_capacity(step, m, to, &step->chosen_size);
        if (step->chosen_count == 0) {
            step->error = code;
            step->first_to = to;
        }
        if (step->error != 0 || step->chosen_count == step->max ||
            (code != FAILURE_NONE && !scan_is_resident(m)))
            return SCAN_STOP;
        bytes_put(&step->chosen, &m->id, sizeof m->id);
        step->chosen_count++;
        step->has_paged_in = step->has_paged_in || !scan_is_resident(m);
    } else if (is_match && uuid_compare(&m->id, &step->task_runner->last_remaining) > 0) {
        count_skipped(step, m);
    }
    step->examined++;
    return to != NULL ? SCAN_PAGE_IN : SCAN_CONTINUE;
}

/* Moves the matching messages with ids from *low to *high in a tree of resident messages. Returns
 * false if one of them did not fit into its destination or into the step. */
static bool
move_between(struct step *step,
             const struct tree *ids,
             const struct uuid *low,
             const struct uuid *high)
{
    const struct queue *q = step->task_runner->lq->queue;
    struct tree_node *next = message_ids_lower(ids, low, false);
    while (next != NULL) { /* bound: the copies of one topic message */
        struct message *m = CONTAINER_OF(next, struct message, in_ids);
        if (uuid_compare(&m->id, high) > 0)
            break;
        next = tree_next(next);
        if (!leader_selects(step, m))
            continue;
        struct queue *to = destination_of(step, m);
        if (to == NULL) {
            /* An earlier message of this step can have taken the job id. */
            if (m->fields.job_size > 0)
                count_skipped(step, m);
            continue;
        }
        /* The step's record cannot name m if q retains a dead letter with the same id. */
        if (task_message(step->b->state, q, task_scan_kind(step->task), &m->id) != m) {
            step->task_runner->remaining[REMAINING_DEAD]++;
            continue;
        }
        if (step->moved == step->max)
            return false;
        /* The page-in can change the result, so the first message would be read again and again. */
        bool is_admitted = step->moved == 0 && to == step->first_to &&
                           uuid_compare(&m->id, (const void *)step->chosen.data) == 0;
        step->error = is_admitted ? 0 : check_capacity(step, m, to, &(struct addition){0});
        if (step->error != 0)
            return false;
        step->moved++;
        if (step->task->kind == TASK_PROMOTE)
            promote(step->b, m, step);
        else
            move(step->b, m, to, step);
    }
    return true;
}

/* Moves the chosen messages, which are now resident. Returns false if one of them did not fit,
 * after setting the scan position to just before it. The messages are checked again, because a
 * page-in can discard a duplicate, change the id of a copy or dead-letter a corrupt message. */
static bool
move_chosen(struct step *step, const struct scan_range *range)
{
    const struct uuid *ids = (const void *)step->chosen.data;
    const struct queue *q = step->task_runner->lq->queue;
    for (uint32_t i = 0; i < step->chosen_count; i++) {
        struct uuid low = step->has_paged_in ? scan_copy_bound(&ids[i], false) : ids[i];
        struct uuid high = step->has_paged_in ? scan_copy_bound(&ids[i], true) : ids[i];
        if (((range->is_dead || range->source != NULL) &&
             !move_between(step, range->is_dead ? &range->queue->dead : &q->dead, &low, &high)) ||
            (!range->is_dead && !move_between(step, &range->queue->messages, &low, &high))) {
            step->task_runner->seen = low;
            (void)scan_step_id(&step->task_runner->seen, true);
            return false;
        }
    }
    /* A scan that has stopped between two copies would choose an immovable one again. */
    if (step->moved == 0 && step->chosen_count > 0)
        step->task_runner->seen = ids[step->chosen_count - 1];
    return true;
}

/* A queue that is full of its own dead letters never gets room for older ones from its dead-letter
 * queue. A redrive then returns the former in a separate pass, so that they can be consumed. Starts
 * or ends that pass after a step's scan. Returns true if the main scan has reached its end. */
static bool
steer_own_pass(struct step *step, bool is_end)
{
    struct task_runner *task_runner = step->task_runner;
    const struct queue_counts *counts = &task_runner->lq->queue->counts;
    if (task_runner->own_pass == OWN_PASS_RUNNING && is_end) {
        task_runner->own_pass = OWN_PASS_DONE;
        task_runner->seen = task_runner->resume;
        return false;
    }
    if (task_runner->own_pass == OWN_PASS_NONE && task_runner->kind == TASK_REDRIVE &&
        step->error == FAILURE_TARGET_FULL && counts->dead > 0 &&
        counts->dead == counts->messages) {
        task_runner->own_pass = OWN_PASS_RUNNING;
        task_runner->resume = task_runner->seen;
        step->error = 0;
    }
    return is_end;
}

/* Examines up to LIMIT_BULK_MESSAGES messages and moves those that match. Returns true
 * if it reached the last message. */
static bool
walk(struct step *step)
{
    struct broker *b = step->b;
    struct task_runner *task_runner = step->task_runner;
    struct scan_range range = source_range(b, task_runner->lq->queue, task_scan_kind(step->task));
    struct scan_progress progress;
    if (uuid_is_zero(&task_runner->last)) {
        task_runner->last = as_of_last_id(task_runner->as_of, &range);
        task_runner->progress_ms = b->clock.mono_ms;
        /* The scan does not cover what the queue receives from now on. */
        if (task_runner->kind == TASK_PROMOTE)
            task_runner->remaining[REMAINING_ARCHIVED] = catch_ups_lag_to_promote(b, range.queue);
    }
    if (task_runner->own_pass == OWN_PASS_RUNNING)
        range = (struct scan_range){
            .class = SCAN_FOR_TASK, .queue = task_runner->lq->queue, .is_dead = true};
    range.after = &task_runner->seen;
    range.last = &task_runner->last;
    range.may_page_in = true;
    range.need = MEMORY_STORE;
    /* While a batch is pinned, the scan must not page messages in. A task pins the
     * batch only if it needs no paged-out message. */
    range.is_resident_only = b->batches.pins > 0;
    range.min_ready_ms = task_runner->kind == TASK_PROMOTE ? b->clock.time_ms + 1 : 0;
    enum status status = scan_range(b, &range, choose_cb, step, &progress);
    step->is_waiting = status == ST_AGAIN;
    if (status != ST_OK) {
        step->error = step->is_waiting ? 0 : scan_failure(status);
        return false;
    }
    if (step->chosen_count > 0 || uuid_compare(&progress.seen, &task_runner->seen) != 0)
        task_runner->progress_ms = b->clock.mono_ms;
    task_runner->seen = progress.seen;
    task_runner->examined += step->examined + progress.skipped;
    return steer_own_pass(step, move_chosen(step, &range) && progress.is_end);
}

static void
add_step(struct broker *b,
         struct task_runner *task_runner,
         const struct queue_task *task,
         const struct step *step)
{
    struct queue *q = task_runner->lq->queue;
    struct record record;
    record.type = RECORD_TASK_STEP;
    record.queue = q->number;
    record.step.id = task->id;
    record.step.moves = slice_of(step->moves.data, step->moves.size);
    task_count(b->state, q, task, step->logged, step->merged);
    batch_add(b, task_runner->lq, &record);
    task_runner->batch = batch_open_number(b);
    if (task->kind != TASK_PROMOTE && task->kind != TASK_RESTORE)
        q->totals.redriven += step->moved;
    /* Moving a message away may let the next message with its key be delivered. */
    dispatch_soon(b, leader_queue_use(task_source(b->state, q, task_scan_kind(task))));
}

const char *
broker_task_waits_for(const struct broker *b, const struct queue *q, const struct queue_task *task)
{
    if (!b->is_leading || task->state != TASK_RUNNING || task->kind == TASK_IMPORT)
        return NULL;
    const struct task_runner *task_runner = leader_queue_use(q)->task_runners[task->kind];
    if (task_is_replay(task->kind) || (task_runner != NULL && task_runner->is_in_lag))
        return backfill_waits_for(b, &task_runner->backfill);
    if (task_runner == NULL || b->clock.mono_ms < task_runner->progress_ms + STALL_REPORT_MS)
        return NULL;
    if (task_runner->obstacle == FAILURE_TARGET_FULL)
        return "a consumer or a higher limit: the destination queue is full";
    return task_runner->obstacle == FAILURE_MOVING
               ? "the destination queue, which is moving or being restored"
               : NULL;
}

static void
replay_step(struct broker *b, struct task_runner *task_runner, const struct queue_task *running)
{
    /* Work on a copy, because the step reallocates the queue's task list. */
    struct queue_task task = *running;
    /* A dry replay runs at full speed. Its rate is used only to estimate the
     * duration. */
    if (task.kind == TASK_DRY_REPLAY)
        task.rate = 0;
    struct backfill_result result = backfill_replay(
        b, &task_runner->backfill, &task, task.rate == 0 ? UINT32_MAX : step_messages(&task));
    if (result.is_done)
        end(b, task_runner, result.failure == 0 ? TASK_FINISHED : TASK_FAILED, result.failure);
    else
        timer_set(b, &task_runner->timer,
                  b->clock.time_ms + result.pause_ms + share_ms(&task, result.count));
}

/* Makes the count of ready messages exact for a promotion, if the turn suffices. Otherwise the
 * capacity check counts all delayed messages as ready. */
static void
end_due_delays(struct broker *b, struct leader_queue *lq)
{
    if (!queue_drops_head(lq->queue) || !delays_are_behind(b, lq))
        return;
    delays_expire(b, lq);
    dispatch_soon(b, lq);
}

/* Continues a restore with its next bin. Returns false if there is none. */
static bool
begin_next_bin(struct broker *b, struct task_runner *task_runner)
{
    struct queue_task task = *task_running(task_runner->lq->queue, TASK_RESTORE);
    const struct queue *done = state_queue(b->state, task.restore.bin);
    const struct queue *next = task_restore_bin(b->state, &task.restore, task.restore.bin + 1);
    if (next == NULL)
        return false;
    task.remaining[REMAINING_WAITING] +=
        done == NULL ? 0 : done->counts.messages + bin_lag_count(done);
    task.restore.bin = task_runner->source = next->number;
    task_runner->seen = task_runner->last = (struct uuid){{0}};
    task_runner->is_in_lag = false;
    decide(b, task_runner->lq, &task);
    timer_set(b, &task_runner->timer, b->clock.time_ms);
    return true;
}

/* Returns the lag that a restore copies next, or NULL. Only the leader evaluates a text search, and not
 * in the archive. */
static const struct bin_lag *
next_lag(const struct broker *b, const struct queue *q, const struct queue_task *task)
{
    const struct queue *bin = state_queue(b->state, task->restore.bin);
    return bin == NULL || task->key_size > 0 || message_match_is_set(&task->match)
               ? NULL
               : bin_next_lag(bin, q);
}

/* Continues a restore that has taken the messages of its bin. Returns false if it is complete. */
static bool
continue_restore(struct broker *b, struct task_runner *task_runner)
{
    const struct queue *q = task_runner->lq->queue;
    if (next_lag(b, q, task_running(q, TASK_RESTORE)) == NULL) {
        backfill_fini(b, &task_runner->backfill);
        return begin_next_bin(b, task_runner);
    }
    task_runner->is_in_lag = true;
    task_runner->backfill.progress_ms = b->clock.time_ms;
    return true;
}

static void
end_restore(struct broker *b, struct task_runner *task_runner)
{
    const bool has_gap = task_running(task_runner->lq->queue, TASK_RESTORE)->restore.has_gap;
    end(b, task_runner, has_gap ? TASK_FAILED : TASK_FINISHED, has_gap ? FAILURE_ARCHIVE_GONE : 0);
}

/* Lets the queue deliver if its undo is stalled, because only a consumer may be able to make space. */
static void
release_if_stalled(struct broker *b, struct task_runner *task_runner)
{
    const bool is_stalled =
        task_runner->is_in_lag ? backfill_waits_for(b, &task_runner->backfill) != NULL
                               : task_runner->obstacle != 0 &&
                                     b->clock.mono_ms >= task_runner->progress_ms + STALL_REPORT_MS;
    if (!is_stalled || b->is_quiet || !queue_awaits_undo(task_runner->lq->queue))
        return;
    struct queue_task task = *task_running(task_runner->lq->queue, TASK_RESTORE);
    task.restore.goes_first = false;
    decide(b, task_runner->lq, &task);
}

/* Runs one step of a restore in the lags of its bin. */
static void
lag_step(struct broker *b, struct task_runner *task_runner)
{
    /* Work on a copy, because the step reallocates the queue's task list. */
    struct queue_task task = *task_running(task_runner->lq->queue, TASK_RESTORE);
    const struct bin_lag *lag = next_lag(b, task_runner->lq->queue, &task);
    struct backfill_result result = {};
    if (task.max != 0 && task.moved >= task.max) {
        end_restore(b, task_runner);
        return;
    }
    if (lag == NULL) {
        if (!continue_restore(b, task_runner))
            end_restore(b, task_runner);
        return;
    }
    const struct archive_segment *segment =
        topic_segment_at(state_queue(b->state, lag->topic)->topic, lag->cursor.position);
    if (segment == NULL || segment->start.sequence > lag->cursor.sequence) {
        task.restore.has_gap = true;
        decide(b, task_runner->lq, &task);
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_NOTE,
                                     .queue = task.restore.bin,
                                     .bin_note.kind = BIN_NOTE_TRIMMED});
    } else {
        task.topic = lag->topic;
        task.cursor = lag->cursor;
        task.from_ms = lag->from_ms;
        task.before_ms = UINT64_MAX;
        uint64_t left = task.max != 0 ? task.max - task.moved : UINT32_MAX;
        result = backfill_restore(b, &task_runner->backfill, &task, lag->end,
                                  (uint32_t)min_u64(left, step_messages(&task)));
    }
    if (result.is_done)
        end(b, task_runner, TASK_FAILED, result.failure);
    else
        timer_set(b, &task_runner->timer,
                  b->clock.time_ms + result.pause_ms + share_ms(&task, result.count));
}

/* Runs one step of a redrive or move, and then ends the task or schedules its next step.
 * Returns true if the task is still running and can run its next step at once. */
static bool
move_step(struct broker *b, struct task_runner *task_runner)
{
    /* Work on a copy, because the step reallocates the queue's task list. */
    const struct queue_task task = *task_running(task_runner->lq->queue, task_runner->kind);
    uint64_t now_ms = b->clock.time_ms;
    struct step step = {b, task_runner, &task, .max = step_messages(&task), .timestamp_ms = now_ms};
    uint64_t left = task.moved < task.max ? task.max - task.moved : 0;
    if (task.max != 0 && left < step.max)
        step.max = (uint32_t)left;
    if (task.kind == TASK_PROMOTE)
        end_due_delays(b, task_runner->lq);
    bool is_at_end = walk(&step);
    bool is_at_max = task.max != 0 && step.moved == left;
    task_runner->unlogged += step.moved - step.logged;
    task_runner->obstacle = step.error;
    if (step.logged > 0)
        add_step(b, task_runner, &task, &step);
    bytes_fini(&step.chosen);
    bytes_fini(&step.moves);
    bool is_done = is_at_max ||
                   (is_at_end && !(task.kind == TASK_RESTORE && continue_restore(b, task_runner)));
    unsigned failure = 0;
    if (is_done)
        failure = task_runner->has_strays ? FAILURE_NO_SOURCE_QUEUE
                  : task.restore.has_gap  ? FAILURE_ARCHIVE_GONE
                                          : 0;
    else if (step.error == FAILURE_TARGET_EXPIRES || step.error == FAILURE_MAY_EXPIRE ||
             (is_immediate(&task) && step.error != 0))
        failure = step.error == FAILURE_TARGET_FULL ? FAILURE_QUEUE_FULL : step.error;
    else if (is_immediate(&task) && task_runner->examined >= TASK_SCAN_MAX)
        failure = FAILURE_LONG_SEARCH;
    else if (b->clock.mono_ms >= task_runner->progress_ms + TASK_STALL_TIMEOUT_MS)
        failure = step.error;
    if (is_done || failure != 0) {
        end(b, task_runner, failure == 0 ? TASK_FINISHED : TASK_FAILED, failure);
        return false;
    }
    /* A short queue with a fast consumer has space again soon. */
    uint64_t pause_ms =
        clamp_u64((b->clock.mono_ms - task_runner->progress_ms) / 2, 1, CAPACITY_RETRY_MS);
    timer_set(b, &task_runner->timer,
              now_ms + share_ms(&task, step.moved) + (step.error != 0 ? pause_ms : 0));
    return !step.is_waiting && !message_match_is_set(&task.match);
}

/* Restarts the x-expires of the queues that the task names, even while it waits. */
static void
use_queues(struct broker *b, const struct task_runner *task_runner, const struct queue_task *task)
{
    const uint64_t numbers[] = {task_runner->lq->queue->number, task_runner->source, task->target};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        const struct queue *q = state_queue(b->state, numbers[i]);
        if (q != NULL && task->kind != TASK_DRY_REPLAY)
            lifetime_note_use(b, leader_queue_use(q));
    }
}

void
task_runner_step(struct broker *b, struct task_runner *task_runner)
{
    if (task_runner->kind == TASK_RESTORE)
        release_if_stalled(b, task_runner);
    const struct queue_task *task = task_running(task_runner->lq->queue, task_runner->kind);
    assert(task != NULL);
    use_queues(b, task_runner, task);
    if (task_is_replay(task->kind))
        replay_step(b, task_runner, task);
    else if (task_runner->is_in_lag && !b->is_quiet)
        lag_step(b, task_runner);
    else if (task_runner->batch >= b->batches.first || b->is_quiet)
        timer_set(b, &task_runner->timer, b->clock.time_ms + COMMIT_RETRY_MS);
    else if (task->target != 0 && state_queue(b->state, task->target) == NULL)
        end(b, task_runner, TASK_FAILED, FAILURE_NO_TARGET);
    else if (task->kind == TASK_RESTORE && state_queue(b->state, task->restore.bin) == NULL) {
        if (!begin_next_bin(b, task_runner))
            end_restore(b, task_runner);
    } else if (task_source(b->state, task_runner->lq->queue, task_scan_kind(task))->number !=
               task_runner->source)
        /* The permissions were checked for another dead-letter queue. */
        end(b, task_runner, TASK_CANCELLED, 0);
    else if (task->kind == TASK_PROMOTE && uuid_is_zero(&task_runner->last) &&
             catch_ups_feed_promotion(b, task_runner->lq))
        timer_set(b, &task_runner->timer, b->clock.time_ms + CAPACITY_RETRY_MS);
    else
        (void)move_step(b, task_runner);
}

/* --- Starting tasks --- */

static enum scan_action
stop_cb(void *ctx, struct message *m)
{
    (void)ctx;
    (void)m;
    return SCAN_STOP;
}

enum status
broker_prepare_redrive(struct broker *b, const struct queue *q, bool is_forwarded)
{
    struct scan_range range = source_range(b, q, is_forwarded ? TASK_MOVE : TASK_REDRIVE);
    struct scan_progress progress;
    return scan_range(b, &range, stop_cb, NULL, &progress);
}

/* Runs a new redrive with a count until it ends or must wait. */
static void
move_some(struct broker *b, struct task_runner *task_runner, const struct message *only)
{
    if (only != NULL) {
        task_runner->seen = task_runner->last = only->id;
        (void)scan_step_id(&task_runner->seen, true);
    }
    while (move_step(b, task_runner)) /* bound: TASK_SCAN_MAX */
        continue;
}

/* Counts a new task towards the daily limit of replays or redrives of q, in *counts. Returns 0,
 * or an error code if the task may not start. A task that moves messages out of a dedicated
 * queue's NAME.dlq counts as a redrive of the dedicated queue, so the caller passes that queue
 * and TASK_REDRIVE for it. */
static enum failure
admit(const struct broker *b,
      const struct queue *q,
      enum task_kind kind,
      struct daily_tasks *counts)
{
    uint32_t day = (uint32_t)(b->clock.time_ms / DAY_MS);
    if (kind == TASK_DRY_REPLAY || kind == TASK_MOVE)
        return FAILURE_NONE;
    if (kind == TASK_REDRIVE && (task_running(q, TASK_REDRIVE) != NULL ||
                                 task_running(task_source(b->state, q, kind), TASK_MOVE) != NULL))
        return FAILURE_TASK_RUNNING;
    if (counts->day < day)
        *counts = (struct daily_tasks){.day = day};
    uint32_t *count = kind == TASK_REPLAY ? &counts->replays : &counts->redrives;
    uint64_t max = q->settings[kind == TASK_REPLAY ? SETTING_MAX_REPLAYS_PER_DAY
                                                   : SETTING_MAX_REDRIVES_PER_DAY];
    return ++*count > max && max != 0 ? FAILURE_DAY_LIMIT : FAILURE_NONE;
}

/* Returns the queue whose daily limits apply to a task of q, or NULL. They apply to all replays, and
 * to the redrives of dedicated queues. */
static const struct queue *
limited_queue(const struct broker *b, const struct queue *q, enum task_kind kind)
{
    if (kind == TASK_PROMOTE || kind == TASK_RESTORE)
        return NULL;
    return queue_owns_dlq(q) || task_is_replay(kind) ? q : queue_of_dlq(b->state, q);
}

/* Applies and adds a DAILY_TASKS record if the counts of q have changed. */
static void
store_daily(struct broker *b, const struct queue *q, const struct daily_tasks *counts)
{
    const struct record record = {
        .type = RECORD_DAILY_TASKS, .queue = q->number, .daily_tasks = *counts};
    if (memcmp(counts, &q->daily_tasks, sizeof *counts) != 0)
        batch_apply(b, leader_queue_use(q), true, &record);
}

enum failure
task_admit_replay(const struct broker *b, const struct queue *q)
{
    struct daily_tasks counts = q->daily_tasks;
    return admit(b, q, TASK_REPLAY, &counts);
}

void
task_count_replay(struct broker *b, const struct queue *q)
{
    struct daily_tasks counts = q->daily_tasks;
    (void)admit(b, q, TASK_REPLAY, &counts);
    store_daily(b, q, &counts);
}

/* Fills in the topic, range, cursor and total of a replay. Returns 0 or an error code. */
static enum failure
plan_replay(const struct broker *b,
            const struct queue *q,
            const struct task_spec *spec,
            struct queue_task *task)
{
    const struct subscription *sub = spec->topic != NULL
                                         ? subscription_find(spec->topic, slice_from_text(q->name))
                                         : queue_only_subscription(b->state, q);
    if (sub == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    if (!topic_reaches_back(b, sub->topic, spec->from_ms))
        return FAILURE_RANGE;
    if (sub->fields.position.is_paused)
        return FAILURE_PAUSED;
    const struct topic *t = sub->topic->topic;
    task->topic = sub->topic->number;
    uint64_t now_ms = max_u64(b->clock.time_ms, t->last_ms);
    if (spec->before_ms == 0 || spec->before_ms > now_ms)
        task->before_ms = now_ms + 1;
    task->from_ms = topic_start_ms(b, sub->topic, spec->from_ms);
    if (task->before_ms <= task->from_ms)
        return FAILURE_RANGE;
    task->cursor = topic_seek(t, task->from_ms);
    for (uint32_t i = t->first; i < t->count; i++)
        if (t->segments[i].last_ms >= task->from_ms && t->segments[i].first_ms < task->before_ms)
            task->total += t->segments[i].count;
    return FAILURE_NONE;
}

static enum failure
plan_move(const struct broker *b,
          const struct queue *q,
          const struct task_spec *spec,
          struct queue_task *task)
{
    enum task_kind kind = spec->target.size > 0 ? TASK_MOVE : spec->kind;
    const struct queue *from = task_source(b->state, q, kind);
    if (kind == TASK_REDRIVE)
        task->total = q->counts.dead;
    if (spec->kind == TASK_PROMOTE)
        task->total = delays_count(b, leader_queue_use(q)) + queue_lag(b->state, q);
    if (kind == TASK_MOVE || from != q)
        task->total += from->counts.messages - from->counts.dead - from->counts.in_flight;
    if (spec->max != 0 && spec->max < task->total)
        task->total = spec->max;
    if (spec->target.size == 0)
        return FAILURE_NONE;
    const struct queue *target = state_queue_by_name(b->state, spec->target);
    if (target == NULL || (target == q && spec->kind == TASK_MOVE) || target->topic != NULL)
        return FAILURE_NO_TARGET;
    task->target = target->number;
    memcpy(task->target_name, target->name, strnlen(target->name, sizeof task->target_name - 1));
    return FAILURE_NONE;
}

static enum failure
plan_restore(const struct broker *b,
             const struct queue *q,
             const struct task_spec *spec,
             struct queue_task *task)
{
    const char *source = spec->includes_dlq ? q->name : spec->bin->bin->source_name;
    task->restore =
        (struct task_restore){.bin = spec->bin->number,
                              .last_bin = spec->last_bin,
                              .source_hash = digest_mix_bytes(DIGEST_SEED, slice_from_text(source)),
                              .includes_dlq = spec->includes_dlq,
                              .orderer = spec->orderer,
                              .goes_first = spec->goes_first};
    task->total = count_in_bins(b->state, &task->restore, spec->bin->number);
    if (spec->max != 0 && spec->max < task->total)
        task->total = spec->max;
    task->target = q->number;
    memcpy(task->target_name, source, strnlen(source, sizeof task->target_name - 1));
    return q->topic != NULL ? FAILURE_NO_TARGET : FAILURE_NONE;
}

static enum failure
plan(struct broker *b, const struct queue *q, const struct task_spec *spec, struct queue_task *task)
{
    return task_is_replay(task->kind)   ? plan_replay(b, q, spec, task)
           : task->kind == TASK_RESTORE ? plan_restore(b, q, spec, task)
                                        : plan_move(b, q, spec, task);
}

static void
copy_filters(const struct broker *b,
             const struct queue *q,
             const struct task_spec *spec,
             struct queue_task *task)
{
    if (spec->as_of != NULL)
        task->before_ms = min_u64(task->before_ms, spec->as_of->before_ms);
    /* The as_of comes from a client, so its order must not raise q->next_order. */
    if (spec->as_of != NULL && format_has(b->state->format_version, TASK_AS_OF_SINCE))
        task->as_of = (struct task_as_of){
            spec->as_of->before_ms, min_u64(spec->as_of->order, q->next_order), spec->as_of->last};
    task->scope = (uint8_t)spec->scope;
    task->match = spec->match;
    task->key_size = (uint8_t)spec->key.size;
    if (task->key_size > 0)
        memcpy(task->key, spec->key.data, task->key_size);
    task->has_text = spec->text != NULL;
    if (!task->has_text || spec->text->size == 0)
        return;
    if (spec->text->size > sizeof task->text) {
        /* No failure reason is this long, so select no message. */
        task->before_ms = 1;
        return;
    }
    task->text_size = (uint16_t)spec->text->size;
    memcpy(task->text, spec->text->data, task->text_size);
}

/* Returns the queue that a task of q fills, or NULL if that depends on the message. */
static const struct queue *
only_destination(const struct broker *b, const struct queue *q, const struct queue_task *task)
{
    if (task->target != 0 && task->kind != TASK_RESTORE)
        return task->target == q->number ? NULL : state_queue(b->state, task->target);
    return task->kind == TASK_MOVE || task->kind == TASK_DRY_REPLAY ? NULL : q;
}

enum failure
broker_start_task(struct broker *b, const struct queue *q, const struct task_spec *spec)
{
    assert(b->is_leading && spec->key.size <= LIMIT_KEY_BYTES);
    assert(!task_has_cursor(spec->kind) || (spec->text == NULL && spec->max == 0));
    assert(spec->kind != TASK_REDRIVE || spec->max <= TASK_STEP_MESSAGES);
    struct queue_task task = {
        .kind = spec->kind,
        .state = TASK_RUNNING,
        .rate = spec->rate,
        .credential = spec->credential,
        .started_ms = b->clock.time_ms,
        .before_ms = spec->before_ms != 0 ? spec->before_ms : b->clock.time_ms + 1,
        .reasons = spec->reasons,
        .max = spec->max,
        .forbids_expiry = spec->forbids_expiry && !task_has_cursor(spec->kind),
    };
    copy_filters(b, q, spec, &task);
    enum failure code = plan(b, q, spec, &task);
    if (code != FAILURE_NONE)
        return code;
    const struct queue *from = task_source(b->state, q, task_scan_kind(&task));
    if (queue_is_frozen(q) || queue_is_frozen(from) || fence_blocks_name(b->state, spec->target))
        return FAILURE_MOVING;
    if (task_running(q, spec->kind) != NULL)
        return FAILURE_TASK_RUNNING;
    const struct queue *to = only_destination(b, q, &task);
    /* No confirmation helps if the queue can keep nothing, so the task reports that instead. */
    if (spec->forbids_expiry && to != NULL && trim_may_expire(to, NULL) &&
        trim_check_keeps(to->settings, to) == FAILURE_NONE)
        return FAILURE_MAY_EXPIRE;
    /* A redrive or move stores nothing new, and may be the only way to drain a full disk. */
    if (b->is_full && task_is_replay(task.kind))
        return FAILURE_NO_DISK_SPACE;
    code = admin_op_admit(b, admin_op_task_tenant(b, spec->credential));
    if (code != FAILURE_NONE)
        return code;
    const struct queue *limited = limited_queue(b, q, task.kind);
    struct daily_tasks counts;
    if (limited != NULL) {
        if (queue_is_suspended(b->state, limited))
            return FAILURE_PAUSED;
        counts = limited->daily_tasks;
        code = admit(b, limited, limited == q ? task.kind : TASK_REDRIVE, &counts);
        if (code != FAILURE_NONE)
            return code;
    }

    const struct record record = {.type = RECORD_TASK_SET, .queue = q->number, .task = task};
    enum status checked = record_check(&record, b->state->format_version);
    if (checked != ST_OK)
        return api_code_of(checked);
    task.id = clock_session_id(&b->clock);
    batch_pin(b);
    if (limited != NULL)
        store_daily(b, limited, &counts);
    decide(b, leader_queue_use(q), &task);
    audit_task(b, q, &task, spec->text != NULL || message_match_is_set(&task.match));
    task_runner_new(b, leader_queue_use(q), &task, spec->as_of);
    struct task_runner *task_runner = leader_queue_use(q)->task_runners[task.kind];
    use_queues(b, task_runner, &task);
    if (task.kind == TASK_PROMOTE)
        catch_ups_hurry(b, leader_queue_use(q));
    /* Keep the batch pinned, which puts the whole task into one log entry, unless the
     * task may have to page messages in. */
    bool is_atomic = spec->only != NULL || from->counts.paged + q->counts.paged_dead == 0;
    if (!is_atomic)
        batch_unpin(b);
    if (is_immediate(&task))
        move_some(b, task_runner, spec->only);
    if (is_atomic)
        batch_unpin(b);
    return FAILURE_NONE;
}

/* Ends the withdrawn jobs for which m waits. */
static void
end_predecessors(struct broker *b, const struct message *m)
{
    const struct withdrawn_job *job;
    while ((job = withdrawn_predecessor(m)) != NULL)
        withdrawn_jobs_end(b, leader_queue_use(m->queue), job);
}

enum status
broker_promote(struct broker *b, struct message *m)
{
    const struct queue *q = m->queue;
    uint64_t now_ms = b->clock.time_ms;
    assert(b->is_leading && !queue_is_frozen(q));
    if (m->state != MESSAGE_WAITING || (m->ready_ms <= now_ms && !m->awaits_withdrawn))
        return ST_EXISTS;
    if (m->ready_ms <= now_ms) {
        batch_pin(b);
        end_predecessors(b, m);
        audit_message(b, q, EVENT_PROMOTE, &m->id);
        batch_unpin(b);
        return ST_OK;
    }
    end_due_delays(b, leader_queue_use(q));
    const struct addition added = {.size = {.waiting = 1, .waiting_bytes = message_length_bytes(m)},
                                   .ignores_delayed = true};
    enum failure code = admission_check_limits(b, leader_queue_use(q), ADMIT_OPERATOR, &added);
    if (code != FAILURE_NONE)
        return code == FAILURE_TARGET_EXPIRES ? ST_DENIED : ST_RANGE;
    struct step step = {.b = b, .timestamp_ms = now_ms};
    batch_pin(b);
    promote(b, m, &step);
    struct record record = {.type = RECORD_TASK_STEP, .queue = q->number};
    record.step = (struct record_task_step){.moves = slice_of(step.moves.data, step.moves.size)};
    if (step.logged > 0)
        batch_add(b, leader_queue_use(q), &record);
    end_predecessors(b, m);
    audit_message(b, q, EVENT_PROMOTE, &m->id);
    batch_unpin(b);
    bytes_fini(&step.moves);
    return ST_OK;
}

void
task_resume_replay(struct broker *b, const struct queue *q, const struct queue_task *task)
{
    decide(b, leader_queue_use(q), task);
    audit_task(b, q, task, false);
    task_runner_new(b, leader_queue_use(q), task, NULL);
}
