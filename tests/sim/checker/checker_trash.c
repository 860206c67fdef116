/* Follows the bins of the trash (queue/trash/trash.h), and checks the restores of client_backlog.c.
 * checker_segments.c checks that the nodes keep the files of bins.
 *
 *   adoption          A bin adopts a removed segment unless the removal is final.
 *   restore-scope     Only a running restore takes a message from a bin, and only from its own bins.
 *   restore-reset     A restored message is waiting, has no deliveries, and is last in its queue. From format
 *                     version 3 on, a dead letter stays one.
 *   restore-complete  A finished restore has emptied the bins of its source's deletions, except
 *                     for jobs that it reports as remaining, because their ids can be in use.
 *   undo-once         A queue that was created from a bin has the name of its source, and that bin has
 *                     no definition any more.
 *   restore-ends      No restore is running at the end.
 *   eviction-scope    No bound takes messages from a bin that a running restore needs.
 *   eviction-report   At the end, no eviction has waited for its audit event for more than a minute. */
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/task.h"
#include "queue/trash/definition.h"
#include "queue/undo_records.h"
#include "tests/sim/backlog.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/segments.h"

#include <inttypes.h>
#include <string.h>

/* --- Adoptions --- */

/* A leader adopts a segment before the commit, so the leaders of several terms may do so. */
static void
note_adoption(struct sim *s, const struct state *state, uint64_t segment, uint64_t bin)
{
    for (uint32_t i = 1; i <= s->node_count; i++) {
        const struct sim_node *n = &s->nodes[i];
        struct rlog_status log;
        if (!n->is_alive || replica_state(n->replica) != state)
            continue;
        rlog_get_status(replica_rlog(n->replica), &log);
        bytes_put(&segment_model_find(s, segment)->adoptions, &(struct adoption){log.term, bin},
                  sizeof(struct adoption));
    }
}

uint64_t
bins_adopter(struct sim *s, const struct model_segment *g, bool is_final, uint64_t term)
{
    const struct adoption *all = (const void *)g->adoptions.data;
    if (is_final || g->is_disposable || g->owner >= BIN_FIRST_NUMBER)
        return 0;
    for (size_t i = g->adoptions.size / sizeof *all; i-- > 0;)
        if (all[i].term == term)
            return all[i].bin;
    sim_violation(s, "adoption: no bin has adopted segment %" PRIu64, g->id);
}

/* --- Restores --- */

void
bins_check_restore(struct sim *s, const struct message *m, const struct queue *to)
{
    const struct queue_task *task = task_running(to, TASK_RESTORE);
    if (task == NULL || m->queue->number > task->restore.last_bin ||
        bin_source_hash(m->queue) != task->restore.source_hash)
        sim_violation(s, "restore-scope: a message leaves %s, which no restore has selected",
                      m->queue->name);
    s->counts.restored += to->state->undo_log != NULL;
}

void
bins_check_restored(
    struct sim *s, const struct message *m, const struct queue *to, uint64_t order, bool was_dead)
{
    bool is_reset = was_dead && trash_keeps_definitions(to->state)
                        ? m->state == MESSAGE_DEAD
                        : m->state == MESSAGE_WAITING && m->deliveries == 0;
    if (m->queue != to || !is_reset || m->order < order)
        sim_violation(s, "restore-reset: a restored message is not a new one of %s", to->name);
}

static const struct queue_task *
newest_restore(const struct state *state)
{
    const struct queue *q = state_queue_by_name(state, slice_from_text(DEEP_SPARE_QUEUE));
    return q == NULL ? NULL : task_by_age(q, 0);
}

static uint64_t
count_jobs(const struct queue *bin)
{
    uint64_t count = 0;
    for (struct tree_node *n = tree_first(&bin->messages); n != NULL; n = tree_next(n))
        count += CONTAINER_OF(n, struct message, in_ids)->fields.job_size > 0;
    SEGMENT_FOREACH (g, bin)
        count += g->left.jobs;
    return count;
}

static void
check_undo(struct sim *s, const struct queue *bin)
{
    const struct queue *q = bin_restored_queue(bin);
    if (q != NULL && (bin_has_definition(bin) || strcmp(q->name, bin->bin->source_name) != 0))
        sim_violation(s, "undo-once: %s could create %s again", bin->name, q->name);
}

void
bins_check_state(struct sim *s, const struct state *state)
{
    const struct queue_task *task = newest_restore(state);
    BIN_FOREACH (bin, state)
        if (strcmp(bin->bin->source_name, DEEP_SPARE_QUEUE) == 0)
            check_undo(s, bin);
    if (task == NULL || task->state != TASK_FINISHED)
        return;
    BIN_FOREACH (bin, state)
        if (bin->bin->cause == TRASH_DELETED && bin->number <= task->restore.last_bin &&
            bin_source_hash(bin) == task->restore.source_hash &&
            bin->counts.messages > min_u64(count_jobs(bin), task->remaining[REMAINING_WAITING]))
            sim_violation(s, "restore-complete: a finished restore has left messages in %s",
                          bin->name);
}

void
bins_finish(struct sim *s, const struct state *state)
{
    const struct queue_task *task = newest_restore(state);
    if (task != NULL && task->state == TASK_RUNNING)
        sim_violation(s, "restore-ends: a restore is still running at the end");
    const struct trash_status *status = &state->trash.status;
    if (status->unreported > 0 &&
        state->timestamp_ms > status->reported_ms + EVICTION_REPORT_EVERY_MS + 1000)
        sim_violation(s, "eviction-report: no audit event has counted %" PRIu64 " evicted messages",
                      status->unreported);
}

/* --- Mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(trash_bin_for_segment);
WRAPPED(backlog_undo);
WRAPPED(bin_edit);
WRAPPED(eviction_note);
WRAPPED(eviction_report);

/* Under BROKEN_ADOPTED_FILE, each follower deletes the file as it does after a final removal. */
struct queue *
__wrap_trash_bin_for_segment(struct state *s,
                             const struct queue *q,
                             const struct backlog_segment *g,
                             enum trash_cause cause)
{
    struct queue *bin = __real_trash_bin_for_segment(s, q, g, cause);
    if (bin != NULL && s->undo_log != NULL)
        note_adoption(checker_world(), s, g->id, bin->number);
    else if (bin != NULL && s->backlog_cb != NULL && mutant_breaks(BROKEN_ADOPTED_FILE))
        s->backlog_cb(s->backlog_ctx,
                      &(struct backlog_change){.queue = g->queue, .segment = g->id});
    return bin;
}

void
__wrap_backlog_undo(struct state *s, const struct undo_record *undo)
{
    bool is_adoption = undo->backlog.old == NULL && undo->backlog.now->origin != 0;
    if (!is_adoption || !mutant_breaks(BROKEN_ADOPTION_UNDO))
        __real_backlog_undo(s, undo);
}

void
__wrap_eviction_note(struct broker *b, const struct queue *bin, uint64_t count, const char *bound)
{
    const struct queue_task *task = newest_restore(b->state);
    if (task != NULL && task->state == TASK_RUNNING && bin->number >= task->restore.bin &&
        task_restore_bin(b->state, &task->restore, bin->number) == bin &&
        strcmp(bound, "lost-file") != 0)
        sim_violation(checker_world(), "eviction-scope: a bound takes %s from its restore",
                      bin->name);
    __real_eviction_note(b, bin, count, bound);
}

void
__wrap_eviction_report(struct broker *b)
{
    if (!mutant_breaks(BROKEN_EVICTION_REPORT))
        __real_eviction_report(b);
}

void
__wrap_bin_edit(struct state *s, struct queue *bin, const struct record_bin_edit *edit)
{
    if (s->undo_log != NULL || !mutant_breaks(BROKEN_DEFINITION_EDIT))
        __real_bin_edit(s, bin, edit);
    else
        bin->bin->restored_to = edit->restored_to;
}
