/* Writes PAGE_IN and SEGMENT_DROP records, and updates the leader's state for the
 * messages that they affect. */
#include "broker/backlog/page_records.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/upcalls.h"
#include "broker/delivery/withdraw.h"

#include <assert.h>

struct arrival {
    struct broker *b;
    bool is_read_ahead;
    bool has_damaged;
};

uint64_t
pager_available(const struct broker *b, const struct backlog_segment *g, enum memory_need need)
{
    return memory_available(b, need, charges_largest(g->charges), state_queue(b->state, g->queue));
}

bool
commit_window_is_full(const struct broker *b, struct commit_window *w, uint64_t max_bytes)
{
    if (w->later_bytes < max_bytes)
        return false;
    if (w->awaited_batch > broker_committed_batch(b))
        return true;
    *w = (struct commit_window){.awaited_batch = batch_required_for_read(b)};
    return false;
}

/* Look-ahead and compaction page messages in even if consumers take none. Without a
 * limit on uncommitted page-in, the undo log would grow at the speed of the disk while
 * the Raft log is stalled. */
bool
pager_is_throttled(struct broker *b)
{
    struct pager *p = &b->pager;
    return commit_window_is_full(b, &p->in_window, 4 * (uint64_t)p->limits.append_bytes) ||
           !work_may_continue(b);
}

static void
on_resident(void *ctx, struct message *m)
{
    struct arrival *arrival = ctx;
    if (m->state == MESSAGE_WAITING)
        delay_message_waits(arrival->b, leader_queue_use(m->queue), m);
    m->is_read_ahead = arrival->is_read_ahead;
    arrival->has_damaged = arrival->has_damaged || m->is_damaged;
}

static void
add_page_in(struct broker *b,
            struct leader_queue *lq,
            struct page_in_builder *builder,
            bool is_read_ahead)
{
    struct queue *q = lq->queue;
    struct backlog_segment *g = backlog_find(q, builder->page.segment);
    struct arrival arrival = {.b = b, .is_read_ahead = is_read_ahead};
    if (page_in_has_effect(builder, g)) {
        bool is_dead = g->stream.kind == BACKLOG_DEAD;
        struct record record;
        record.type = RECORD_PAGE_IN;
        record.queue = q->number;
        record.page_in = builder->page;
        /* Taking a message from the middle must not postpone compaction. */
        if (is_read_ahead || builder->page.front.number != g->front.number)
            g->leader.used_ms = b->clock.time_ms;
        if (!is_read_ahead) /* The record may take the refused message. */
            g->leader.refused_bytes = 0;
        batch_begin(b, builder->count == g->left.messages); /* Invariant P6. */
        backlog_page_in(b->state, q, &record.page_in, on_resident, &arrival);
        batch_add(b, lq, &record);
        q->totals.paged_in += builder->count;
        b->pager.in_window.later_bytes += builder->memory_bytes;
        /* A redrive is admitted while selective consumers are idle, and checks that again. */
        if (!is_dead)
            selective_wake(lq);
        dispatch_soon(b, lq);
    }
    bytes_fini(&builder->messages);
    if (arrival.has_damaged && q->bin == NULL)
        withdraw_damaged(b, lq->queue);
}

void
pager_page_in(struct broker *b, struct leader_queue *lq, struct page_in_builder *builder)
{
    add_page_in(b, lq, builder, false);
}

void
pager_read_ahead(struct broker *b, struct leader_queue *lq, struct page_in_builder *builder)
{
    add_page_in(b, lq, builder, true);
}

uint64_t
pager_drop_segments(struct broker *b,
                    struct leader_queue *lq,
                    const uint64_t *ids,
                    uint32_t count,
                    enum removal_reason reason)
{
    struct queue *q = lq->queue;
    struct bytes encoded = {0};
    uint64_t before = q->counts.paged;
    assert(count > 0 && count <= BACKLOG_PAGE_MESSAGES);
    for (uint32_t i = 0; i < count; i++)
        put_u64(bytes_extend(&encoded, sizeof ids[i]), ids[i]);
    const struct record record = {.type = RECORD_SEGMENT_DROP,
                                  .queue = q->number,
                                  .segments = slice_of(encoded.data, encoded.size),
                                  .segments_removal = (uint8_t)reason};
    batch_apply(b, lq, true, &record);
    bytes_fini(&encoded);
    if (q->jobs != NULL && q->counts.paged < before)
        expiry_hurry(b, lq); /* Expiry deletes the job ids of the dropped messages. */
    selective_wake(lq);
    dispatch_soon(b, lq);
    return before - q->counts.paged;
}
