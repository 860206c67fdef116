/* Dispatches the jobs and background steps of a segment store. */
#include "store/store.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "store/internal.h"

struct segment_store *
segment_store_new(const struct store_files *files, const struct segment_store_callbacks *callbacks)
{
    struct segment_store *k = mem_calloc(1, sizeof *k);
    k->rules = files->ctx.kind == STORE_ARCHIVE ? &ARCHIVE_RULES : &BACKLOG_RULES;
    k->files = *files;
    k->callbacks = *callbacks;
    list_init(&k->unsynced);
    list_init(&k->syncing);
    list_init(&k->retries);
    list_init(&k->suspects);
    list_init(&k->to_fetch);
    list_init(&k->tried);
    list_init(&k->prefetches);
    segments_init(k);
    return k;
}

void
segment_store_free(struct segment_store *k)
{
    if (k == NULL)
        return;
    while (k->segments.count > 0)
        segment_free(k, segment_of(tree_first(&k->segments)));
    write_fini(k);
    mem_free(k->topics);
    mem_free(k);
}

/* Writes the names of up to STORE_LOST_NAMES segments that are in the given state to
 * ret_names, in ascending order. */
static void
name_segments(const struct segment_store *k,
              enum segment_state state,
              struct segment_name ret_names[STORE_LOST_NAMES])
{
    const struct tree_node *node = tree_first(&k->segments);
    for (size_t n = 0; n < k->counts[state] && n < STORE_LOST_NAMES; node = tree_next(node))
        if (segment_of(node)->state == state)
            ret_names[n++] = segment_of(node)->listed.name;
}

static void
report_needed(const struct segment_store *k, const struct list *work, struct store_status *status)
{
    LIST_FOREACH (node, work) {
        const struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_work);
        if (!segment_is_needed(s) || s->has_failed_write)
            continue;
        status->is_verifying_needed |= s->state == SEGMENT_SUSPECT;
        status->is_missing_needed |= s->state == SEGMENT_MISSING;
        status->is_lost_needed |= s->state == SEGMENT_LOST;
        status->lacks_space_to_fetch |= s->state == SEGMENT_MISSING && !space_allows_fetch(k, s);
    }
}

static void
update_status(struct segment_store *k, const struct store_view *view, struct store_status *status)
{
    if (view->is_current && !k->view.is_current)
        segments_prune(k);
    k->view = *view;
    k->is_view_outdated = false;
    reclaim_query(k);
    /* The free space must be as recent as the report's file_bytes and index, because the leader
     * subtracts only what was written after them. */
    k->space_at_ms = 0;
    space_refresh(k);
    if (view->eviction == EVICT_ANY && space_needs_eviction(k))
        write_abandon_failed(k);
    *status = k->status;
    status->report.free_bytes = k->space.free_bytes;
    status->report.margin_bytes = space_margin_bytes(k);
    status->report.capacity_bytes = space_capacity_bytes(k);
    status->report.suspect = k->counts[SEGMENT_SUSPECT];
    status->report.missing = k->counts[SEGMENT_MISSING];
    status->report.lost = k->counts[SEGMENT_LOST];
    status->report.index = view->index;
    status->is_failing = k->failed_write_count > 0;
    status->is_full = space_is_full(k);
    status->is_current = view->is_current;
    status->is_missing_needed = view->index < k->reclaimed_index;
    report_needed(k, &k->suspects, status);
    report_needed(k, &k->to_fetch, status);
    report_needed(k, &k->tried, status);
    name_segments(k, SEGMENT_LOST, status->lost);
    name_segments(k, SEGMENT_MISSING, status->missing);
}

static void
mark_suspect(struct segment_store *k, struct segment_name name)
{
    struct stored_segment *s = segment_find(k, name);
    if (s != NULL && s->end > 0)
        segment_mark_suspect(k, s, s->end);
}

void
segment_store_handle(struct segment_store *k, struct store_job *job, uint64_t now_ms)
{
    k->now_ms = now_ms;
    switch (job->kind) {
    case STORE_JOB_WRITE:
        archive_write(k, job->write.entries, job->write.count);
        break;
    case STORE_JOB_CHANGE:
        k->is_view_outdated = true;
        backlog_write(k, job->write.changes, job->write.count);
        job->write.is_full = space_is_full(k);
        break;
    case STORE_JOB_LIST:
        k->is_view_outdated = true;
        segments_list(k, &job->listing);
        break;
    case STORE_JOB_SYNC:
        write_begin_sync(k, job);
        return;
    case STORE_JOB_READ:
        job->bytes = check_and_read(k, &job->read);
        break;
    case STORE_JOB_SUSPECT:
        mark_suspect(k, job->suspect);
        break;
    case STORE_JOB_STATUS:
        update_status(k, &job->poll.view, &job->poll.status);
        break;
    case STORE_JOB_RECEIVE:
        fetch_receive(k, job->peer, blob_slice(job->bytes));
        break;
    case STORE_JOB_SEND:
        break;
    }
    k->callbacks.return_cb(k->callbacks.ctx, job);
}

uint64_t
segment_store_step(struct segment_store *k, uint64_t now_ms)
{
    static uint64_t (*const steps[])(struct segment_store *k) = {
        space_step, write_retry_step, write_sync_step, fetch_step, check_step};
    uint64_t next_ms = STORE_NEVER;
    k->now_ms = now_ms;
    /* The steps are ordered by urgency. If a step needs to run again immediately, the
     * later steps are skipped in this call. */
    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && next_ms > now_ms; i++)
        next_ms = min_u64(next_ms, steps[i](k));
    return next_ms;
}
