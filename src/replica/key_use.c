/* Collects the pending uses of access keys, and passes them to the leader. */
#include "replica/key_use.h"

#include "broker/tenant/access.h"
#include "replica/internal.h"

#define REPORT_MS 200

static bool
is_due(const struct replica *r, uint32_t number)
{
    uint64_t wall_ms = cluster_clock_time_ms(&r->time, r->now_ms) + replica_time_offset_ms(r);
    return access_is_use_due(r->state, number, wall_ms);
}

void
key_use_note(struct replica *r, uint32_t number)
{
    struct key_uses *u = &r->key_uses;
    if (u->count == LIMIT_ACCESS_KEYS || !is_due(r, number))
        return;
    for (uint32_t i = 0; i < u->count; i++)
        if (u->pending[i] == number)
            return;
    u->pending[u->count++] = number;
}

static void
send_pending(struct replica *r)
{
    struct bytes body = {0};
    for (uint32_t i = 0; i < r->key_uses.count; i++)
        bytes_put_u32(&body, r->key_uses.pending[i]);
    replica_send(r, r->leader, KEY_USE_FRAME, slice_of(body.data, body.size));
    bytes_fini(&body);
}

void
key_use_tick(struct replica *r)
{
    struct key_uses *u = &r->key_uses;
    if (u->count == 0 || r->now_ms < u->due_ms)
        return;
    u->due_ms = r->now_ms + REPORT_MS;
    for (uint32_t i = u->count; i-- > 0;) {
        if (!is_due(r, u->pending[i]))
            u->pending[i] = u->pending[--u->count];
        else if (r->phase == PHASE_LEADING && !replica_is_transferring(r))
            broker_record_access_use(r->broker, u->pending[i]);
    }
    if (u->count > 0 && r->leader != 0 && r->leader != r->id)
        send_pending(r);
}

enum status
key_use_receive(struct replica *r, struct slice body)
{
    struct reader in = reader_of(body);
    if (body.size % 4 != 0 || body.size / 4 > LIMIT_ACCESS_KEYS)
        return ST_INVALID;
    while (!reader_done(&in))
        key_use_note(r, read_u32(&in));
    return ST_OK;
}
