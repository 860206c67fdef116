/* The mutants of paging, except for those in tests/mutants/edits.
 * mutant_wrap.c explains the wrapping. */
#include "broker/backlog/pager.h"
#include "broker/core/batch.h"
#include "broker/core/internal.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/publish/pending.h"
#include "queue/backlog/key_plan.h"
#include "queue/jobs/job_index.h"
#include "replica/internal.h"
#include "store/internal.h"
#include "tests/sim/mutant/mutant.h"

WRAPPED(backlog_delay_before);
WRAPPED(job_index_is_taken);
WRAPPED(key_plan_touch);
WRAPPED(pending_job_change);
WRAPPED(withdrawn_jobs_expire);
WRAPPED(backlog_precedes);
WRAPPED(batch_begin);
WRAPPED(broker_lead);
WRAPPED(pager_read_ahead);
WRAPPED(segment_store_new);
WRAPPED(archive_evict);
WRAPPED(storage_is_synced);
WRAPPED(rlog_read_unapplied);
WRAPPED(rlog_commit_held);

bool
__wrap_backlog_precedes(const struct backlog_segment *g, const struct message *m)
{
    if (g != NULL && mutant_breaks(g->stream.key_size == 0 ? BROKEN_SHARED_RULE : BROKEN_KEY_RULE))
        return false;
    return __real_backlog_precedes(g, m);
}

const struct backlog_segment *
__wrap_backlog_delay_before(const struct queue *q, struct slice key, uint64_t order)
{
    return mutant_breaks(BROKEN_DELAY_RULE) ? NULL : __real_backlog_delay_before(q, key, order);
}

void
__wrap_key_plan_touch(const struct queue *q, struct slice key)
{
    if (!mutant_breaks(BROKEN_KEY_PLAN))
        __real_key_plan_touch(q, key);
}

enum status
__wrap_pending_job_change(struct broker *b, const struct queue *q, struct job_change *change)
{
    const struct job_entry *job = job_index_find(q, change->job_id.data);
    if (job != NULL && job->segment != 0 && change->at_ms == 0 && mutant_breaks(BROKEN_JOB_CANCEL))
        return ST_OK;
    return __real_pending_job_change(b, q, change);
}

bool
__wrap_job_index_is_taken(const struct queue *to, const struct message *m)
{
    return !mutant_breaks(BROKEN_JOB_TAKEN) && __real_job_index_is_taken(to, m);
}

/* A new leader calls this function at once. */
void
__wrap_withdrawn_jobs_expire(struct broker *b, struct leader_queue *lq)
{
    while (lq->queue->withdrawn != NULL && mutant_breaks(BROKEN_JOB_WITHDRAWN))
        withdrawn_jobs_end(b, lq, withdrawn_first(lq->queue, 0));
    __real_withdrawn_jobs_expire(b, lq);
}

static bool is_paging_in;

void
__wrap_pager_read_ahead(struct broker *b, struct leader_queue *lq, struct page_in_builder *builder)
{
    is_paging_in = true;
    __real_pager_read_ahead(b, lq, builder);
    is_paging_in = false;
}

uint64_t
__wrap_batch_begin(struct broker *b, bool is_sync)
{
    bool is_broken = is_paging_in && mutant_breaks(BROKEN_REMOVAL);
    return __real_batch_begin(b, is_sync && !is_broken);
}

void
__wrap_broker_lead(struct broker *b, uint64_t now_ms, uint64_t time_ms)
{
    __real_broker_lead(b, now_ms, time_ms);
    if (!mutant_breaks(BROKEN_REOPEN))
        return;
    LIST_FOREACH (node, &b->state->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        for (struct backlog_segment *g = backlog_after(q, 0); g != NULL;
             g = backlog_after(q, g->id))
            g->leader.is_open = true;
    }
}

struct segment_store *
__wrap_segment_store_new(const struct store_files *files,
                         const struct segment_store_callbacks *callbacks)
{
    static struct store_rules evicting;
    struct segment_store *k = __real_segment_store_new(files, callbacks);
    if (k->rules == &BACKLOG_RULES && mutant_breaks(BROKEN_EVICT)) {
        evicting = BACKLOG_RULES;
        evicting.may_evict = true;
        k->rules = &evicting;
    }
    return k;
}

/* The real function evicts only the files of topics. It is called for a backlog store
 * only under BROKEN_EVICT, which then evicts the first file. */
uint64_t
__wrap_archive_evict(struct segment_store *k, const struct stored_segment *failed)
{
    if (k->files.ctx.kind != STORE_BACKLOG)
        return __real_archive_evict(k, failed);
    for (struct tree_node *n = tree_first(&k->segments); n != NULL; n = tree_next(n)) {
        struct stored_segment *s = segment_of(n);
        uint64_t size_bytes = s->file_bytes;
        if (size_bytes > 0 && s != failed) {
            segment_truncate(k, s, 0);
            return size_bytes;
        }
    }
    return 0;
}

/* The wait before the installation of a received snapshot stays intact. */
bool
__wrap_storage_is_synced(const struct storage *s)
{
    if (s->kind == STORE_BACKLOG && mutant_breaks(BROKEN_BACKLOG_SYNC) &&
        !rlog_is_holding(CONTAINER_OF(s, const struct replica, stores[STORE_BACKLOG])->rlog))
        return true;
    return __real_storage_is_synced(s);
}

bool
__wrap_rlog_read_unapplied(struct rlog *r, uint64_t index, struct rlog_entry *ret_entry)
{
    *ret_entry = (struct rlog_entry){.type = RLOG_BARRIER};
    return mutant_breaks(BROKEN_KEEP_UNAPPLIED) || __real_rlog_read_unapplied(r, index, ret_entry);
}

void
__wrap_rlog_commit_held(struct rlog *r, uint64_t index, uint64_t now_ms)
{
    struct rlog_status log;
    rlog_get_status(r, &log);
    if (mutant_breaks(BROKEN_KEEP_UNCOMMITTED))
        index = log.last_index;
    __real_rlog_commit_held(r, index, now_ms);
}
