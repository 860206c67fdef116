/* Finds the running restores only when a rank is needed, because most steps evict nothing. */
#include "broker/trash/eviction.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/name_walk.h"
#include "queue/task.h"
#include "queue/trash/bin_notes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- Choosing --- */

uint64_t
eviction_count_messages(const struct queue *bin)
{
    /* A busy topic must not make the bins of its empty subscriptions displace others. */
    return bin->counts.messages + bin_taken_lag_count(bin);
}

static void
mark_restoring_bins(struct broker *b)
{
    struct name_walk walk = {.broker = b, .index = NAMES_OF_TASK_QUEUES};
    BIN_FOREACH (bin, b->state)
        bin->bin->is_restoring = false;
    while (name_walk_next(&walk)) {
        const struct queue_task *task = task_running(walk.at.queue, TASK_RESTORE);
        if (task == NULL)
            continue;
        for (const struct queue *bin =
                 task_restore_bin(b->state, &task->restore, task->restore.bin);
             bin != NULL; bin = task_restore_bin(b->state, &task->restore, bin->number + 1))
            bin->bin->is_restoring = true;
    }
    b->trash_bounds.evictions.has_marks = true;
}

enum bin_rank
eviction_rank(struct broker *b, const struct queue *bin)
{
    if (!b->trash_bounds.evictions.has_marks)
        mark_restoring_bins(b);
    return bin->bin->is_restoring           ? RANK_RESTORING
           : bin->bin->cause < TRASH_PURGED ? RANK_DROPPED
           : bin->bin->cause == TRASH_ENDED ? RANK_ENDED
                                            : RANK_ORDERED;
}

static int
compare_candidates_cb(const void *left, const void *right)
{
    const struct eviction_candidate *x = left, *y = right;
    int order =
        x->rank != y->rank ? compare_u64(x->rank, y->rank) : compare_u64(x->count, y->count);
    return order != 0 ? order : compare_u64(x->bin->number, y->bin->number);
}

static struct eviction_candidate
candidate_of(struct broker *b, const struct queue *bin)
{
    return (struct eviction_candidate){bin, eviction_rank(b, bin), eviction_count_messages(bin)};
}

const struct queue *
eviction_choose(struct broker *b, bool (*is_candidate)(const struct queue *bin))
{
    struct eviction_candidate victim = {};
    BIN_FOREACH (bin, b->state) {
        if (!is_candidate(bin))
            continue;
        const struct eviction_candidate c = candidate_of(b, bin);
        if (c.rank != RANK_RESTORING &&
            (victim.bin == NULL || compare_candidates_cb(&c, &victim) < 0))
            victim = c;
    }
    work_charge(b, b->state->trash.bins.count * WORK_VISIT_STEPS / 8);
    return victim.bin;
}

size_t
eviction_sort(struct broker *b,
              bool (*is_candidate)(const struct queue *bin),
              struct eviction_candidate ret_candidates[TRASH_BINS_MAX])
{
    size_t count = 0;
    BIN_FOREACH (bin, b->state)
        if (is_candidate(bin) && eviction_rank(b, bin) != RANK_RESTORING)
            ret_candidates[count++] = candidate_of(b, bin);
    qsort(ret_candidates, count, sizeof *ret_candidates, compare_candidates_cb);
    work_charge(b, b->state->trash.bins.count * WORK_VISIT_STEPS / 2);
    return count;
}

/* --- Reporting --- */

void
eviction_note(struct broker *b, const struct queue *bin, uint64_t count, const char *bound)
{
    struct eviction *first = &b->trash_bounds.evictions.first;
    struct record record = {.type = RECORD_TRASH_STATUS, .trash_status = b->state->trash.status};
    if (count == 0 || bin->bin->cause < TRASH_PURGED ||
        !format_has(b->state->format_version, TRASH_STATUS_SINCE))
        return;
    if (first->count == 0 || record.trash_status.unreported == 0) {
        *first = (struct eviction){.source = bin->bin->source, .bound = bound};
        (void)snprintf(first->bin, sizeof first->bin, "%s", bin->name);
        (void)snprintf(first->source_name, sizeof first->source_name, "%s", bin->bin->source_name);
    }
    if (strcmp(first->bin, bin->name) == 0)
        first->count += count;
    record.trash_status.unreported += count;
    batch_apply(b, NULL, true, &record);
}

void
eviction_report(struct broker *b)
{
    struct eviction *first = &b->trash_bounds.evictions.first;
    const struct trash_status status = b->state->trash.status;
    if (status.unreported == 0 ||
        (status.reported_ms != 0 &&
         b->clock.time_ms < status.reported_ms + EVICTION_REPORT_EVERY_MS))
        return;
    batch_pin(b);
    batch_apply(b, NULL, true,
                &(struct record){
                    .type = RECORD_TRASH_STATUS,
                    .trash_status = {.orderer = status.orderer, .reported_ms = b->clock.time_ms}});
    /* The first bin can be left from an earlier term, whose eviction was rolled back. */
    audit_eviction(b, status.unreported,
                   first->count > 0 && first->count <= status.unreported ? first : NULL);
    batch_unpin(b);
    first->count = 0;
}
