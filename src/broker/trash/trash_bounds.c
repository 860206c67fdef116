/* Visits all bins in each step. Their number is bounded, and a step runs at most every STEP_MS. */
#include "broker/trash/trash_bounds.h"

#include "base/mem.h"
#include "broker/backlog/page_records.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/lifecycle/grants.h"
#include "queue/tenant/access.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <stdlib.h>
#include <string.h>

#define STEP_MS                 20
/* The manifest entries of the trash and its definitions may each use this part of the memory budget. */
#define MANIFEST_MEMORY_DIVISOR 16
#define EVICTIONS_AT_ONCE       64
#define EMPTY_BINS_AT_ONCE      512
/* Queues may take this part of the margin before a disk counts as full (replica/space.c). */
#define GROWTH_MARGIN_DIVISOR   16

void
trash_delete_bin(struct broker *b, const struct queue *bin)
{
    /* The messages are freed when the deletion commits. */
    work_charge(b, WORK_VISIT_STEPS * (bin->counts.messages - bin->counts.paged));
    if (leader_queue_peek(bin) != NULL)
        leader_queue_free(b, leader_queue_use(bin));
    /* The record is synced because it deletes files (invariant P6 in queue/backlog/backlog.h). */
    batch_apply(b, NULL, true, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = bin->number});
}

static void
evict_bin(struct broker *b, const struct queue *bin, const char *bound)
{
    eviction_note(b, bin, eviction_count_messages(bin), bound);
    trash_delete_bin(b, bin);
}

static void
evict_segments(struct broker *b,
               const struct queue *bin,
               const uint64_t *ids,
               uint32_t count,
               const char *bound)
{
    uint64_t lost = pager_drop_segments(b, leader_queue_use(bin), ids, count, REMOVED_LOST);
    eviction_note(b, bin, lost, bound);
}

void
trash_drop_lost_segment(struct broker *b, const struct queue *bin, uint64_t segment)
{
    evict_segments(b, bin, &segment, 1, "lost-file");
}

/* --- Whole bins --- */

static bool
has_messages(const struct queue *bin)
{
    return eviction_count_messages(bin) > 0;
}

static bool
is_stored(const struct queue *bin)
{
    return bin->counts.messages > 0;
}

static bool
is_resident(const struct queue *bin)
{
    return is_stored(bin) && queue_resident_bytes(bin) > 0;
}

static bool
lacks_memory(const struct broker *b)
{
    return memory_is_short(b) && !page_out_is_possible(b);
}

static bool
has_ended(struct broker *b, const struct queue *bin)
{
    return bin_is_spent(bin) || (b->clock.time_ms >= bin->created_ms + BIN_KEEP_MS &&
                                 eviction_rank(b, bin) != RANK_RESTORING);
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

/* Counts the bins that stay and have no messages in *ret_empty. Returns false if the turn has ended
 * first. */
static bool
visit_bins(struct broker *b, uint64_t *ret_empty)
{
    *ret_empty = 0;
    b->trash_bounds.empty_from = 0;
    for (struct queue *bin = trash_bin_from(b->state, 0), *next; bin != NULL; bin = next) {
        next = trash_bin_after(bin);
        if (!work_may_continue(b))
            return false;
        if (has_ended(b, bin)) {
            trash_delete_bin(b, bin);
            continue;
        }
        *ret_empty += !has_messages(bin);
        show_to_pager(b, bin);
    }
    return true;
}

/* Deletes the `count` oldest bins without messages. Between two steps, it passes each bin only once. */
static void
delete_empty_bins(struct broker *b, uint64_t count)
{
    for (struct queue *bin = trash_bin_from(b->state, b->trash_bounds.empty_from), *next;
         bin != NULL && count > 0; bin = next) {
        next = trash_bin_after(bin);
        b->trash_bounds.empty_from = bin->number + 1;
        if (!has_messages(bin)) {
            trash_delete_bin(b, bin);
            count--;
        }
    }
}

/* Deletes up to EVICTIONS_AT_ONCE of the bins with messages that exceed TRASH_BINS_KEPT. */
static void
evict_excess_bins(struct broker *b)
{
    struct eviction_candidate *all = mem_alloc(TRASH_BINS_MAX * sizeof *all);
    const uint64_t excess = excess_u64(eviction_sort(b, has_messages, all), TRASH_BINS_KEPT);
    for (uint64_t i = 0; i < min_u64(excess, EVICTIONS_AT_ONCE); i++)
        evict_bin(b, all[i].bin, "bins");
    mem_free(all);
}

/* Deletes the candidates of the lowest rank. The shortage can end before the next step takes more. */
static void
evict_lowest_rank(struct broker *b, bool (*is_candidate)(const struct queue *), const char *bound)
{
    const struct queue *victim = eviction_choose(b, is_candidate);
    if (victim == NULL)
        return;
    const enum bin_rank rank = eviction_rank(b, victim);
    for (struct queue *bin = trash_bin_from(b->state, 0), *next;
         bin != NULL && work_may_continue(b); bin = next) {
        next = trash_bin_after(bin);
        if (is_candidate(bin) && eviction_rank(b, bin) == rank)
            evict_bin(b, bin, bound);
    }
}

/* The definitions are in memory. A bin with messages gives way only after all those without. */
static void
bound_definitions(struct broker *b)
{
    const struct trash *trash = &b->state->trash;
    const uint64_t max_bytes = b->memory.budget_bytes / MANIFEST_MEMORY_DIVISOR;
    for (struct queue *bin = trash_bin_from(b->state, 0), *next;
         bin != NULL && trash->definition_bytes > max_bytes; bin = next) {
        next = trash_bin_after(bin);
        if (bin_has_definition(bin) && !has_messages(bin))
            trash_delete_bin(b, bin);
    }
    const struct queue *victim;
    while (trash->definition_bytes > max_bytes && work_may_continue(b) &&
           (victim = eviction_choose(b, bin_has_definition)) != NULL)
        evict_bin(b, victim, "memory");
}

/* The sums of some of the bins that have messages. */
struct usage {
    uint64_t bins;
    uint64_t segments;
    uint64_t file_bytes;
    uint64_t resident_bytes;
};

/* Returns the sums from this rank on, without the bins that a restore needs. */
static struct usage
usage_from(struct broker *b, enum bin_rank lowest)
{
    struct usage usage = {};
    BIN_FOREACH (bin, b->state) {
        enum bin_rank rank = eviction_rank(b, bin);
        if (!has_messages(bin) || rank < lowest || rank == RANK_RESTORING)
            continue;
        usage.bins++;
        usage.segments += bin->segments.count;
        usage.file_bytes += bin->counts.segment_bytes;
        usage.resident_bytes += is_stored(bin) ? queue_resident_bytes(bin) : 0;
    }
    work_charge(b, b->state->trash.bins.count * WORK_VISIT_STEPS / 8);
    return usage;
}

/* --- Segments --- */

static uint64_t
max_segments(const struct broker *b)
{
    return min_u64(TRASH_SEGMENTS_MAX,
                   b->memory.budget_bytes / MANIFEST_MEMORY_DIVISOR / SEGMENT_COST_BYTES);
}

/* Returns the current bound of the files. An eviction affects all nodes and is final, so the
 * shortage of a minority must last before it counts. So must that of one node which a majority needs,
 * unless the queues grow meanwhile, because their shares count the trash as free. */
static uint64_t
max_file_bytes(struct broker *b)
{
    struct trash_bounds *bounds = &b->trash_bounds;
    const struct disk_space *space = &b->disk.space[STORE_BACKLOG];
    const uint64_t fullest_bytes = disk_space_trash_max_bytes(b, DISKS_OF_ALL, 0);
    if (b->state->trash.file_bytes <= fullest_bytes) {
        bounds->yield_ms = 0;
    } else if (bounds->yield_ms == 0) {
        bounds->yield_ms = b->clock.mono_ms + TRASH_SHORTAGE_MS;
        bounds->stored_bytes = disk_space_stored_bytes(b);
    } else if (space->needs_all && disk_space_stored_bytes(b) - bounds->stored_bytes >
                                       (int64_t)(space->margin_bytes / GROWTH_MARGIN_DIVISOR)) {
        bounds->yield_ms = b->clock.mono_ms;
    }
    if (b->clock.mono_ms >= bounds->yield_ms)
        return fullest_bytes;
    return space->needs_all ? UINT64_MAX : disk_space_trash_max_bytes(b, DISKS_OF_MAJORITY, 0);
}

static bool
has_segments(const struct queue *bin)
{
    return bin->segments.count > 0;
}

static int
compare_sources_cb(const void *x, const void *y)
{
    const struct queue *a = *(const struct queue *const *)x;
    const struct queue *b = *(const struct queue *const *)y;
    int order = strcmp(a->bin->source_name, b->bin->source_name);
    return order != 0 ? order : compare_u64(a->number, b->number);
}

/* Returns the oldest bin of the source that has the most bytes or segments in the lowest rank. Stores
 * by how much that source exceeds the next one in *ret_lead. */
static const struct queue *
find_victim(struct broker *b, bool is_by_bytes, uint64_t *ret_lead)
{
    const struct queue *bins[TRASH_BINS_MAX];
    const struct queue *victim = NULL;
    uint64_t largest = 0, second = 0;
    size_t count = 0;
    const enum bin_rank rank = eviction_rank(b, eviction_choose(b, has_segments));
    BIN_FOREACH (bin, b->state)
        if (has_segments(bin) && eviction_rank(b, bin) == rank)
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

/* Drops the oldest segments of one bin until the bound holds or another source is the largest.
 * `excess` counts either bytes or segments. */
static void
drop_oldest_segments(struct broker *b, uint64_t excess, bool is_by_bytes)
{
    uint64_t lead;
    const struct queue *bin = find_victim(b, is_by_bytes, &lead);
    struct bytes all = {0}, ids = {0};
    SEGMENT_FOREACH (g, bin)
        bytes_put(&all, &g, sizeof(struct backlog_segment *));
    const struct backlog_segment **segments = (void *)all.data;
    qsort(segments, bin->segments.count, sizeof(struct backlog_segment *), compare_ages_cb);
    work_charge(b, WORK_VISIT_STEPS * (b->state->trash.bins.count + bin->segments.count));

    uint64_t left = clamp_u64(lead, 1, excess);
    uint32_t count = 0;
    for (; left > 0 && count < min_u64(bin->segments.count, BACKLOG_PAGE_MESSAGES); count++) {
        bytes_put(&ids, &segments[count]->id, sizeof(uint64_t));
        left = excess_u64(left, is_by_bytes ? segments[count]->size_bytes : 1);
    }
    evict_segments(b, bin, (const void *)ids.data, count, is_by_bytes ? "disk" : "files");
    bytes_fini(&all);
    bytes_fini(&ids);
}

/* --- Steps --- */

/* Returns true if the trash is within all its bounds. */
static bool
step(struct broker *b)
{
    const struct trash *trash = &b->state->trash;
    uint64_t empty;
    if (!visit_bins(b, &empty))
        return false;
    const bool has_many = trash->bins.count - empty > TRASH_BINS_KEPT;
    b->trash_bounds.is_at_empty_bound = empty >= TRASH_BINS_KEPT;
    delete_empty_bins(b, excess_u64(empty, TRASH_BINS_KEPT));
    bound_definitions(b);
    if (b->is_full)
        evict_lowest_rank(b, is_stored, "disk");
    else if (lacks_memory(b))
        evict_lowest_rank(b, is_resident, "memory");
    const uint64_t max_bytes = max_file_bytes(b);
    if (!has_many && trash->file_bytes <= max_bytes && trash->segments <= max_segments(b))
        return true;
    while (work_may_continue(b)) {
        const struct usage usage = usage_from(b, RANK_DROPPED);
        if (usage.bins > TRASH_BINS_KEPT)
            evict_excess_bins(b);
        else if (usage.file_bytes > max_bytes)
            drop_oldest_segments(b, usage.file_bytes - max_bytes, true);
        else if (usage.segments > max_segments(b))
            drop_oldest_segments(b, usage.segments - max_segments(b), false);
        else
            return true;
    }
    return false;
}

void
trash_bounds_tick(struct broker *b)
{
    struct trash_bounds *bounds = &b->trash_bounds;
    if (b->state->trash.bins.count == 0)
        bounds->yield_ms = 0;
    if (b->is_quiet || b->clock.mono_ms < bounds->next_ms ||
        (b->state->trash.bins.count == 0 && b->state->trash.status.unreported == 0))
        return;
    work_start(b, WORK_STORAGE, "trash");
    b->state->trash.is_changed = false;
    if (b->state->trash.ended_count > 0)
        notify_ended_queues(b);
    bounds->evictions.has_marks = false;
    bounds->has_work = !step(b);
    eviction_report(b);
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

/* --- Purges and deletions --- */

/* Many bins can appear between two steps, and a removal that finds no bin is final. A quarter of the
 * numbers therefore stays free. Each scan frees enough of them for many removals. */
static void
make_room(struct broker *b)
{
    const struct state *s = b->state;
    if (s->trash.bins.count < trash_bins_max(s) / 4 * 3)
        return;
    uint64_t empty = 0;
    BIN_FOREACH (bin, s)
        empty += !has_messages(bin);
    b->trash_bounds.evictions.has_marks = false;
    if (s->trash.bins.count - empty > TRASH_BINS_KEPT)
        evict_excess_bins(b);
    b->trash_bounds.empty_from = 0;
    delete_empty_bins(b, min_u64(excess_u64(empty, TRASH_BINS_KEPT), EMPTY_BINS_AT_ONCE));
}

void
trash_prepare(struct broker *b, const struct queue *q, enum trash_cause cause)
{
    if (!trash_accepts(q, cause))
        return;
    make_room(b);
    /* An eviction in the deletion's own log entry saves the fsync of a step. */
    if (b->trash_bounds.is_at_empty_bound && b->state->trash.bins.count >= TRASH_BINS_KEPT &&
        cause != TRASH_PURGED && q->counts.durable == 0 && trash_keeps_definition_of(q))
        delete_empty_bins(b, 1);
    const struct stored_access *key = access_find(b->state, grants_creator(b));
    struct record record = {.type = RECORD_TRASH_STATUS, .trash_status = b->state->trash.status};
    record.trash_status.orderer = key == NULL ? KEY_NONE : key->fields.number;
    if (cause != TRASH_ENDED && record.trash_status.orderer != b->state->trash.status.orderer &&
        format_has(b->state->format_version, TRASH_STATUS_SINCE))
        batch_apply(b, NULL, true, &record);
}

/* Returns how many bins the bound on their number takes before a new one with `count` messages. */
static uint64_t
count_bins_below(struct broker *b, uint64_t count)
{
    uint64_t below = 0;
    BIN_FOREACH (bin, b->state) {
        enum bin_rank rank = eviction_rank(b, bin);
        below +=
            has_messages(bin) && (rank < RANK_ORDERED ||
                                  (rank == RANK_ORDERED && eviction_count_messages(bin) <= count));
    }
    return below;
}

static void
forecast_bins(struct broker *b, const struct trash_arrival *arrival, struct trash_forecast *f)
{
    const uint64_t counts[] = {min_u64(arrival->counts[0], arrival->counts[1]),
                               max_u64(arrival->counts[0], arrival->counts[1])};
    uint64_t excess = excess_u64(
        usage_from(b, RANK_DROPPED).bins + (counts[0] > 0) + (counts[1] > 0), TRASH_BINS_KEPT);
    for (unsigned i = 0; i < 2; i++)
        if (counts[i] > 0 && count_bins_below(b, counts[i]) < excess) {
            f->lost += counts[i];
            excess--;
        }
    f->displaces |= excess > 0;
}

/* The resident messages of all bins are paged out later, and pass through the log on their way. */
static void
forecast_files(struct broker *b, const struct trash_arrival *arrival, struct trash_forecast *f)
{
    const struct usage all = usage_from(b, RANK_DROPPED), ordered = usage_from(b, RANK_ORDERED);
    const uint64_t size_bytes = arrival->resident_bytes + arrival->segment_bytes;
    const uint64_t max_bytes = disk_space_trash_max_bytes(
        b, DISKS_OF_ALL,
        (int64_t)arrival->segment_bytes - (int64_t)(arrival->resident_bytes + all.resident_bytes));
    const uint64_t segments = excess_u64(ordered.segments + arrival->segments, max_segments(b));
    f->excess_bytes = min_u64(
        size_bytes,
        max_u64(excess_u64(ordered.file_bytes + ordered.resident_bytes + size_bytes, max_bytes),
                segments * (arrival->segment_bytes / max_u64(arrival->segments, 1))));
    f->displaces |= all.bins > 0 && (all.file_bytes + all.resident_bytes + size_bytes > max_bytes ||
                                     all.segments + arrival->segments > max_segments(b));
}

struct trash_forecast
trash_forecast(struct broker *b, const struct trash_arrival *arrival)
{
    struct trash_forecast f = {};
    b->trash_bounds.evictions.has_marks = false;
    if (b->is_full || (lacks_memory(b) && arrival->resident_bytes > 0))
        return (struct trash_forecast){.lost = arrival->counts[0] + arrival->counts[1]};
    forecast_bins(b, arrival, &f);
    forecast_files(b, arrival, &f);
    return f;
}
