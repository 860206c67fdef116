/* The reasons for leader changes. */
#include "replica/leader_change.h"

#include "base/minmax.h"
#include "broker/core/notifications.h"
#include "replica/internal.h"

const char *
leader_reason_name(enum leader_reason reason)
{
    static const char *const names[LEADER_REASONS] = {
        [LEADER_NO_REASON] = "none",
        [LEADER_START] = "start",
        [LEADER_SILENT] = "silent",
        [LEADER_CONNECTION_LOST] = "connection_lost",
        [LEADER_QUORUM_LOST] = "quorum_lost",
        [LEADER_OPERATOR] = "operator",
        [LEADER_SHUTDOWN] = "shutdown",
        [LEADER_REMOVAL] = "removal",
        [LEADER_DISK_SLOW] = "disk_slow",
        [LEADER_DISK_FULL] = "disk_full",
        [LEADER_SEGMENTS_MISSING] = "segments_missing",
        [LEADER_STALLED] = "stalled",
    };
    return names[reason];
}

void
leader_change_announce(struct replica *r, enum leader_reason reason)
{
    uint8_t body[9];
    put_u64(body, r->term);
    body[8] = (uint8_t)reason;
    r->leader_change.announced = reason;
    r->leader_change.announced_term = r->term;
    for (uint32_t i = 0; i < r->time.count; i++)
        replica_send(r, r->time.peers[i].id, LEADER_CHANGE_FRAME, slice_of(body, sizeof body));
}

void
leader_change_watch(struct replica *r)
{
    const struct leader_change *c = &r->leader_change;
    if (c->announced_term == r->term && c->announced != LEADER_NO_REASON &&
        r->role == RLOG_LEADER && !replica_is_transferring(r) &&
        rlog_can_transfer(r->rlog, 0) != ST_AGAIN)
        leader_change_announce(r, LEADER_NO_REASON);
}

enum status
leader_change_receive(struct replica *r, struct slice body)
{
    struct reader in = reader_of(body);
    uint64_t term = read_u64(&in);
    uint8_t reason = read_u8(&in);
    if (!reader_done(&in))
        return ST_INVALID;
    /* A newer release may have more reasons. */
    if (term >= r->leader_change.announced_term && reason < LEADER_REASONS) {
        r->leader_change.announced = reason;
        r->leader_change.announced_term = term;
    }
    return ST_OK;
}

static bool
is_connected(const struct replica *r, uint64_t peer)
{
    for (uint32_t i = 0; i < r->time.count; i++)
        if (r->time.peers[i].id == peer)
            return true;
    return false;
}

void
leader_change_note_loss(struct replica *r)
{
    struct leader_change *c = &r->leader_change;
    c->lost_ms = r->now_ms;
    if (c->announced_term == r->term && c->announced != LEADER_NO_REASON)
        c->reason = c->announced;
    else if (r->leader == r->id)
        c->reason = LEADER_QUORUM_LOST;
    else
        c->reason = is_connected(r, r->leader) ? LEADER_SILENT : LEADER_CONNECTION_LOST;
}

void
leader_change_report(struct replica *r)
{
    struct leader_change *c = &r->leader_change;
    if (c->previous != 0 && c->reason != LEADER_NO_REASON)
        broker_notify_leader(r->broker, c->previous, r->term, leader_reason_name(c->reason),
                             excess_u64(r->now_ms, c->lost_ms));
    c->reason = LEADER_NO_REASON;
}
