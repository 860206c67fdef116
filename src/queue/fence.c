/* Changes, encodes and decodes the fences of queues. */
#include "queue/fence.h"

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

void
fence_encode(struct bytes *out, const struct queue_fence *fence)
{
    bytes_put_u8(out, fence->phase);
    bytes_put(out, fence->move.b, UUID_SIZE);
    bytes_put(out, fence->target.b, UUID_SIZE);
}

void
fence_decode(struct reader *r, struct queue_fence *ret_fence)
{
    ret_fence->phase = read_u8(r);
    read_copy(r, ret_fence->move.b, UUID_SIZE);
    read_copy(r, ret_fence->target.b, UUID_SIZE);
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
    return ST_OK;
}
