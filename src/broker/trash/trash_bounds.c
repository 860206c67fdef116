/* Visits all bins in each step. Their number is bounded, and a step runs at most every STEP_MS. */
#include "broker/trash/trash_bounds.h"

#include "broker/backlog/page_records.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "queue/trash/definition.h"

#include <stdlib.h>
#include <string.h>

#define STEP_MS                 20
/* The manifest entries of the trash may use this part of the memory budget. */
#define MANIFEST_MEMORY_DIVISOR 16

void
trash_delete_bin(struct broker *b, const struct queue *bin)
{
    /* The messages are freed when the deletion commits. */
    work_charge(b, WORK_VISIT_STEPS * (bin->counts.messages - bin->counts.paged));
    leader_queue_free(b, leader_queue_use(bin));
    /* The record is synced because it deletes files (invariant P6 in queue/backlog/backlog.h). */
    batch_apply(b, NULL, true, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = bin->number});
}

void
trash_drop_lost_segment(struct broker *b, const struct queue *bin, uint64_t segment)
{
    (void)pager_drop_segments(b, leader_queue_use(bin), &segment, 1, REMOVED_LOST);
}

/* --- Whole bins --- */

static bool
must_delete(const struct broker *b, const struct queue *bin)
{
    return bin_is_spent(bin) || b->clock.time_ms >= bin->created_ms + BIN_KEEP_MS || b->is_full ||
           (queue_resident_bytes(bin) > 0 && memory_is_short(b) && !page_out_is_possible(b));
}

/* The pager measures and compacts only the queues that the leader has started. */
static void
show_to_pager(struct broker *b, const struct queue *bin)
{
    if (bin->counts.messages == 0 || (!bin->bin->is_changed && leader_queue_peek(bin) != NULL))
        return;
    bin->bin->is_changed = false;
    struct leader_queue *lq = leader_queue_use(bin);
    page_out_measure(b, lq);
    if (bin->segments.count > 0)
        compaction_schedule(b, lq);
}

/* Returns false if the turn has ended first. */
static bool
visit_bins(struct broker *b)
{
    bool is_complete = true;
    for (struct queue *bin = trash_bin_from(b->state, 0), *next; bin != NULL; bin = next) {
        next = trash_bin_after(bin);
        if (!work_may_continue(b))
            is_complete = false;
        else if (must_delete(b, bin))
            trash_delete_bin(b, bin);
        else
            show_to_pager(b, bin);
    }
    return is_complete;
}

/* A queue that is purged again and again counts as new, so that it displaces no other source. */
static uint64_t
source_age_ms(const struct queue *bin)
{
    if (bin->bin->cause == TRASH_PURGED && bin_is_superseded(bin))
        return 0;
    return excess_u64(bin->created_ms, bin->bin->source_created_ms);
}

static void
delete_bin_of_youngest_source(struct broker *b)
{
    const struct queue *youngest = trash_bin_from(b->state, 0);
    BIN_FOREACH (bin, b->state)
        if (source_age_ms(bin) < source_age_ms(youngest))
            youngest = bin;
    work_charge(b, b->state->trash.bins.count * WORK_VISIT_STEPS / 8);
    trash_delete_bin(b, youngest);
}

/* --- Segments --- */

/* What the segments of the trash exceed their bounds by. Either number is 0. */
struct excess {
    uint64_t segments;
    uint64_t file_bytes;
};

static struct excess
excess_of(const struct broker *b)
{
    const struct trash *trash = &b->state->trash;
    uint64_t segments_max = min_u64(
        TRASH_SEGMENTS_MAX, b->memory.budget_bytes / MANIFEST_MEMORY_DIVISOR / SEGMENT_COST_BYTES);
    uint64_t file_bytes = excess_u64(trash->file_bytes, disk_space_trash_max_bytes(b, 0));
    return (struct excess){file_bytes > 0 ? 0 : excess_u64(trash->segments, segments_max),
                           file_bytes};
}

uint64_t
trash_excess_bytes(const struct broker *b, uint64_t segment_bytes)
{
    return b->is_full
               ? segment_bytes
               : min_u64(segment_bytes, excess_u64(b->state->trash.file_bytes + segment_bytes,
                                                   disk_space_trash_max_bytes(b, segment_bytes)));
}

static int
compare_sources_cb(const void *x, const void *y)
{
    const struct queue *a = *(const struct queue *const *)x;
    const struct queue *b = *(const struct queue *const *)y;
    int order = strcmp(a->bin->source_name, b->bin->source_name);
    return order != 0 ? order : compare_u64(a->number, b->number);
}

/* Returns the oldest bin with segments of the source that has the most bytes or segments. Stores by
 * how much that source exceeds the next one in *ret_lead. */
static const struct queue *
find_victim(const struct state *s, bool is_by_bytes, uint64_t *ret_lead)
{
    const struct queue *bins[TRASH_BINS_MAX];
    const struct queue *victim = NULL;
    uint64_t largest = 0, second = 0;
    size_t count = 0;
    BIN_FOREACH (bin, s)
        if (bin->segments.count > 0)
            bins[count++] = bin;
    qsort(bins, count, sizeof(const struct queue *), compare_sources_cb);
    for (size_t i = 0; i < count;) {
        const struct queue *oldest = bins[i];
        uint64_t size = 0;
        for (; i < count && strcmp(bins[i]->bin->source_name, oldest->bin->source_name) == 0; i++)
            size += is_by_bytes ? bins[i]->counts.segment_bytes : bins[i]->segments.count;
        second = max_u64(second, min_u64(largest, size));
        if (size > largest) {
            largest = size;
            victim = oldest;
        }
    }
    *ret_lead = largest - second;
    return victim;
}

static int
compare_ages_cb(const void *x, const void *y)
{
    return uuid_compare(&(*(const struct backlog_segment *const *)x)->min_id,
                        &(*(const struct backlog_segment *const *)y)->min_id);
}

/* Drops the oldest segments of one bin until the bound holds or another source is the largest. */
static void
drop_oldest_segments(struct broker *b, struct excess excess)
{
    bool is_by_bytes = excess.file_bytes > 0;
    uint64_t lead;
    const struct queue *bin = find_victim(b->state, is_by_bytes, &lead);
    struct bytes all = {0}, ids = {0};
    SEGMENT_FOREACH (g, bin)
        bytes_put(&all, &g, sizeof(struct backlog_segment *));
    const struct backlog_segment **segments = (void *)all.data;
    qsort(segments, bin->segments.count, sizeof(struct backlog_segment *), compare_ages_cb);
    work_charge(b, WORK_VISIT_STEPS * (b->state->trash.bins.count + bin->segments.count));

    uint64_t left = clamp_u64(lead, 1, excess.file_bytes + excess.segments);
    uint32_t count = 0;
    for (; left > 0 && count < min_u64(bin->segments.count, BACKLOG_PAGE_MESSAGES); count++) {
        bytes_put(&ids, &segments[count]->id, sizeof(uint64_t));
        left = excess_u64(left, is_by_bytes ? segments[count]->size_bytes : 1);
    }
    (void)pager_drop_segments(b, leader_queue_use(bin), (const void *)ids.data, count,
                              REMOVED_LOST);
    bytes_fini(&all);
    bytes_fini(&ids);
}

/* --- Steps --- */

/* Returns true if the trash is within all its bounds. */
static bool
step(struct broker *b)
{
    if (!visit_bins(b))
        return false;
    while (work_may_continue(b)) {
        const struct excess excess = excess_of(b);
        if (b->state->trash.bins.count > TRASH_BINS_KEPT)
            delete_bin_of_youngest_source(b);
        else if (excess.segments + excess.file_bytes > 0)
            drop_oldest_segments(b, excess);
        else
            return true;
    }
    return false;
}

void
trash_bounds_tick(struct broker *b)
{
    struct trash_bounds *bounds = &b->trash_bounds;
    if (b->is_quiet || b->clock.mono_ms < bounds->next_ms)
        return;
    work_start(b, WORK_STORAGE, "trash");
    b->state->trash.is_changed = false;
    notify_ended_queues(b);
    bounds->has_work = !step(b);
    bounds->next_ms = b->clock.mono_ms + (bounds->has_work ? 1 : STEP_MS);
}

uint64_t
trash_bounds_deadline_ms(const struct broker *b)
{
    const struct trash_bounds *bounds = &b->trash_bounds;
    return b->state->trash.bins.count > 0 && (bounds->has_work || b->state->trash.is_changed)
               ? max_u64(bounds->next_ms, b->clock.mono_ms + 1)
               : UINT64_MAX;
}
