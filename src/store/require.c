/* Obtains the segments that a snapshot from the leader requires before it may be installed
 * (replica/catch_up.h).
 *
 * Those segments are not in the store's manifest yet, or are shorter there. They
 * therefore do not affect the segment states that store.h defines. The store only
 * completes their files, and keeps all bytes that its manifest does not account for
 * until the requirement is withdrawn.
 *
 * Each pass visits the remaining segments in order. A segment is settled when its file matches,
 * or when a peer reports that a committed record has removed it. */
#include "store/internal.h"

#define PASS_MS 200 /* The pause between passes. */

static struct listed_segment *
current(const struct segment_store *k)
{
    return &k->required.job->listing.segments[k->required.at];
}

void
require_begin(struct segment_store *k, struct store_job *job)
{
    if (k->fetch.segment != NULL && k->fetch.is_required)
        fetch_stop(k, k->fetch.segment);
    store_job_free(k->required.job);
    k->required = (struct requirement){.job = job};
    k->keeps_unlisted = job->listing.segment_count > 0;
    if (k->view.is_current)
        segments_prune(k);
}

void
require_settle(struct segment_store *k)
{
    k->required.settled_bytes += current(k)->size_bytes;
    k->required.at++;
}

void
require_postpone(struct segment_store *k, bool may_exist)
{
    struct requirement *q = &k->required;
    q->job->listing.segments[q->postponed++] = *current(k);
    q->may_exist = q->may_exist || may_exist;
    q->at++;
}

uint64_t
require_progress_bytes(const struct segment_store *k)
{
    bool is_fetching = k->fetch.segment != NULL && k->fetch.is_required;
    return k->required.settled_bytes + (is_fetching ? k->fetch.offset : 0);
}

/* Returns the job to the core thread if no segment remains, or if all peers have lacked
 * the remaining segments for STORE_LOST_MS. Otherwise schedules the next pass. */
static void
end_pass(struct segment_store *k)
{
    struct requirement *q = &k->required;
    q->job->listing.segment_count = q->postponed;
    if (q->may_exist)
        q->refused_ms = 0;
    else if (q->refused_ms == 0)
        q->refused_ms = k->now_ms;
    if (q->postponed == 0 || (q->refused_ms != 0 && k->now_ms >= q->refused_ms + STORE_LOST_MS)) {
        k->callbacks.return_cb(k->callbacks.ctx, q->job);
        q->job = NULL;
    }
    q->at = q->postponed = 0;
    q->may_exist = false;
    q->pass_at_ms = k->now_ms + PASS_MS;
}

uint64_t
require_step(struct segment_store *k)
{
    struct requirement *q = &k->required;
    if (q->job == NULL)
        return STORE_NEVER;
    if (k->now_ms < q->pass_at_ms)
        return q->pass_at_ms;
    if (q->at == q->job->listing.segment_count) {
        end_pass(k);
        return k->now_ms;
    }
    const struct listed_segment *listed = current(k);
    struct stored_segment *s = segment_get(k, listed->name);
    segment_measure(k, s);
    if (s->file_bytes >= listed->size_bytes && check_file(k, listed)) {
        write_sync_soon(k, s);
        require_settle(k);
    } else if (k->view.peer_count == 0) {
        require_postpone(k, true);
    } else {
        fetch_begin(k, s, listed, true);
    }
    return k->now_ms;
}
