/* Decides when a link must send a keepalive and when its peer counts as dead. */
#include "cluster/keepalive.h"

#include "base/minmax.h"

/* A longer gap between ticks means that this process was suspended. */
#define SUSPENDED_MS 3000

void
keepalive_init(struct keepalive *p, bool is_dialler, uint64_t now_ms)
{
    *p = (struct keepalive){
        .heard_ms = now_ms, .sent_ms = now_ms, .ticked_ms = now_ms, .is_dialler = is_dialler};
}

enum keepalive_verdict
keepalive_tick(struct keepalive *p, struct keepalive_backlog backlog, uint64_t now_ms)
{
    bool was_suspended = now_ms - p->ticked_ms > SUSPENDED_MS;
    bool is_in_transit = p->is_dialler && backlog.queued_bytes + backlog.unacknowledged_bytes > 0;
    bool is_stuck = backlog.queued_bytes > 0 && !p->is_moving;

    if (was_suspended || (is_in_transit && !is_stuck))
        p->heard_ms = now_ms;
    p->ticked_ms = now_ms;
    p->is_moving = false;
    if (now_ms - p->heard_ms >= KEEPALIVE_DEAD_MS)
        return KEEPALIVE_DEAD;
    if (p->is_dialler && now_ms - p->sent_ms >= KEEPALIVE_INTERVAL_MS) {
        p->sent_ms = now_ms;
        return KEEPALIVE_SEND;
    }
    return KEEPALIVE_OK;
}

bool
keepalive_is_overdue(uint64_t heard_ms, uint64_t resumed_ms, uint64_t now_ms)
{
    return now_ms > max_u64(heard_ms, resumed_ms) + KEEPALIVE_INTERVAL_MS + KEEPALIVE_TICK_MS;
}
