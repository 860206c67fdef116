/* Changes, encodes and decodes the fences of queues. */
#include "queue/fence.h"

#include "queue/record/record_codec.h"
#include "queue/undo_records.h"

void
fence_set(struct state *s, struct queue *q, const struct queue_fence *fence)
{
    struct undo_record *undo = undo_log_add(s, UNDO_FENCE);
    if (undo != NULL) {
        undo->fence.queue = q;
        undo->fence.old = q->fence;
    }
    q->fence = *fence;
    subset_add(q, SUBSET_MOVING);
}

const char *
fence_phase_name(enum fence_phase phase)
{
    static const char *const names[] = {
        [FENCE_NONE] = "none",           [FENCE_DRAINING] = "draining", [FENCE_CLOSED] = "closed",
        [FENCE_COMMITTED] = "committed", [FENCE_MOVED] = "moved",
    };
    return names[phase];
}

static void
code_fence(struct record_codec c, struct queue_fence *fence)
{
    CODE_U8(c, fence->phase);
    code_uuid(c, &fence->move);
    code_uuid(c, &fence->target);
}

void
fence_encode(struct bytes *out, const struct queue_fence *fence)
{
    code_fence(ENCODER(out), (struct queue_fence *)fence);
}

void
fence_decode(struct reader *r, struct queue_fence *ret_fence)
{
    code_fence(DECODER(r), ret_fence);
}

bool
fence_is_valid(const struct queue_fence *fence)
{
    if (fence->phase == FENCE_NONE)
        return uuid_is_zero(&fence->move) && uuid_is_zero(&fence->target);
    return fence->phase <= FENCE_MOVED;
}

enum status
snapshot_fence_get(struct queue *q, struct reader *r)
{
    struct queue_fence fence;
    fence_decode(r, &fence);
    if (q == NULL || q->fence.phase != FENCE_NONE || !reader_done(r) || fence.phase == FENCE_NONE ||
        !fence_is_valid(&fence))
        return ST_CORRUPT;
    q->fence = fence;
    subset_add(q, SUBSET_MOVING);
    return ST_OK;
}
