/* Submits commands, barriers and configuration changes, and transfers leadership. */
#include "raft/internal.h"

#include "base/crc32c.h"
#include "base/minmax.h"

#include <assert.h>
#include <string.h>

/* A leader is stalled after an election timeout plus this time. The transfer for a slow disk, which
 * keeps the messages of durability 0, therefore comes first. */
#define STALL_MS       1000
#define STALL_RETRY_MS 60000

/* Submits one entry to the Raft library. Entries are never submitted together, because
 * the library would keep the other entries when it rejects a configuration change (rule
 * G9 in docs/internals/raft.md). */
static enum status
submit(struct rlog *r, struct rlog_entry *e)
{
    struct raft_entry entry;
    struct raft_event event;
    memset(&entry, 0, sizeof entry);
    memset(&event, 0, sizeof event);
    assert(r->transfer == RLOG_TRANSFER_NONE); /* Rule DRAIN. */
    e->index = r->log.last + 1;
    e->term = raft_current_term(&r->raft);
    entry.term = e->term;
    entry.type = (enum raft_entry_type)e->type;
    entry.buf.base = e->size > 0 ? e->blob->data + e->offset : rlog_heap_batch();
    entry.buf.len = e->size > 0 ? e->size : RLOG_NO_PAYLOAD_BYTES;
    entry.batch = rlog_heap_batch();
    event.type = RAFT_SUBMIT;
    event.submit.entries = &entry;
    event.submit.n = 1;
    struct rlog_source src = {.raft_entries = &entry, .entries = e, .is_submit = true};
    int rv = rlog_try_step(r, &event, &src);
    if (rv == 0)
        return ST_OK;
    if (rv == RAFT_NOTLEADER || rv == RAFT_CANCELED)
        return ST_NOTLEADER;
    if (rv == RAFT_CANTCHANGE)
        return ST_AGAIN;
    rlog_fatal(r, ST_CORRUPT, raft_strerror(rv));
    return ST_NOTLEADER;
}

void
rlog_submit_barrier(struct rlog *r)
{
    struct rlog_entry barrier = {.type = RLOG_BARRIER, .is_sync = true};
    enum status st = submit(r, &barrier);
    assert(st == ST_OK || r->is_stopped);
    (void)st;
}

static bool
window_has_capacity(const struct rlog *r, size_t size)
{
    if (r->log.last - r->commit >= RLOG_UNCOMMITTED_ENTRIES)
        return false;
    uint64_t bytes =
        rlog_entries_bytes(&r->log, r->log.last) - rlog_entries_bytes(&r->log, r->commit);
    return bytes == 0 || bytes + size <= RLOG_UNCOMMITTED_BYTES;
}

/* Returns the size of the payloads of the last RLOG_TRAILING_ENTRIES entries. */
static uint64_t
trailing_payload_bytes(const struct rlog *r)
{
    uint64_t count = min_u64(RLOG_TRAILING_ENTRIES, r->log.last + 1 - r->log.first);
    return rlog_bytes_after(r, r->log.last - count) - count * RLOG_ENTRY_OVERHEAD;
}

static bool
is_any_disk_full(const struct rlog *r)
{
    for (const struct rlog_peer *p = r->peers; p < r->peers + RLOG_PEERS_MAX; p++)
        if (p->is_full && p->is_connected && rlog_is_voter(r, p->id))
            return true;
    return r->is_full;
}

void
rlog_pad(struct rlog *r)
{
    if (!rlog_is_leader(r) || r->transfer != RLOG_TRANSFER_NONE ||
        trailing_payload_bytes(r) <= LIMIT_TRAILING_BYTES)
        return;
    uint64_t max_bytes = is_any_disk_full(r) ? LIMIT_TRAILING_BYTES : RLOG_PAD_BYTES;
    /* bound: RLOG_TRAILING_ENTRIES */
    while (!r->is_stopped && trailing_payload_bytes(r) > max_bytes && window_has_capacity(r, 0))
        rlog_submit_barrier(r);
}

/* Sends a new entry to the peers that have all earlier ones, if the Raft library has not. When the
 * heartbeats to two peers are out of phase, the library takes an idle peer for unreachable, and
 * would send it the entry only with the next heartbeat. */
static void
send_to_idle_peers(struct rlog *r, uint64_t index)
{
    for (unsigned i = 0; i < r->raft.configuration.n && rlog_is_leader(r); i++) {
        struct rlog_peer *p = rlog_peer_find(r, r->raft.configuration.servers[i].id);
        if (p == NULL || p->want >= index || p->acked + 1 != index || p->must_rewind)
            continue;
        p->want = index;
        rlog_send_pending(r, p);
    }
}

enum status
rlog_submit(struct rlog *r, struct blob *payload, bool is_sync, uint64_t *ret_index)
{
    enum status st = ST_OK;
    if (r->is_stopped || !rlog_is_leader(r) || r->transfer != RLOG_TRANSFER_NONE)
        st = ST_NOTLEADER;
    else if (payload->size > LIMIT_ENTRY_BYTES)
        st = ST_RANGE;
    else if (!window_has_capacity(r, payload->size))
        st = ST_AGAIN;
    if (st == ST_OK) {
        struct rlog_entry e = {
            .type = RLOG_COMMAND,
            .is_sync = is_sync,
            .crc = crc32c(0, payload->data, payload->size),
            .blob = payload,
            .size = payload->size,
        };
        st = submit(r, &e);
        if (st == ST_OK) {
            *ret_index = e.index;
            send_to_idle_peers(r, e.index);
        }
    }
    blob_put(payload);
    rlog_settle(r);
    return st;
}

/* Returns true if the configuration `b` has at least one voter and differs from the
 * configuration `a` by at most one voter (rule ONE_VOTER in docs/internals/raft.md). */
static bool
is_one_step(const struct rlog_members *a, const struct rlog_members *b)
{
    unsigned changes = 0;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct rlog_member *was = &a->members[i];
        const struct rlog_member *is = rlog_members_find(b, was->id);
        bool still = is != NULL && is->is_voter;
        if (was->is_voter != still)
            changes++;
    }
    for (uint32_t i = 0; i < b->count; i++)
        if (b->members[i].is_voter && rlog_members_find(a, b->members[i].id) == NULL)
            changes++;
    return changes <= 1 && rlog_members_voters(b) > 0;
}

enum status
rlog_change_members(struct rlog *r, const struct rlog_members *members, uint64_t *ret_index)
{
    if (r->is_stopped || !rlog_is_leader(r) || r->transfer != RLOG_TRANSFER_NONE)
        return ST_NOTLEADER;
    /* No configuration change is allowed until an entry of this term is committed (rule
     * G2 in docs/internals/raft.md). */
    if (rlog_term_of(r, r->commit) != raft_current_term(&r->raft))
        return ST_AGAIN;
    if (r->raft.configuration_uncommitted_index != 0)
        return ST_AGAIN;
    if (rlog_members_check(members) != ST_OK || !is_one_step(&r->members, members))
        return ST_INVALID;
    struct bytes payload = {0};
    rlog_members_encode(members, &payload);
    struct rlog_entry e = {
        .type = RLOG_CHANGE,
        .is_sync = true,
        .crc = crc32c(0, payload.data, payload.size),
        .blob = blob_copy(slice_of(payload.data, payload.size)),
        .size = (uint32_t)payload.size,
    };
    bytes_fini(&payload);
    enum status st = submit(r, &e);
    if (st == ST_OK)
        *ret_index = e.index;
    blob_put(e.blob);
    rlog_settle(r);
    return st;
}

void
rlog_send_heartbeats(struct rlog *r)
{
    if (r->is_stopped || !rlog_is_leader(r))
        return;
    for (unsigned i = 0; i < r->raft.configuration.n && !r->is_stopped; i++) {
        uint64_t id = r->raft.configuration.servers[i].id;
        if (id != r->options.id)
            rlog_send_heartbeat(r, rlog_peer(r, id));
    }
}

static bool
can_take_over(const struct rlog *r, uint64_t id, uint64_t *ret_match)
{
    const struct rlog_peer *p = rlog_peer_find_const(r, id);
    raft_index match = 0;
    if (id == r->options.id || p == NULL || !p->is_connected ||
        raft_match_index(&r->raft, id, &match) != 0)
        return false;
    *ret_match = match;
    return true;
}

bool
rlog_is_silent(const struct rlog *r, const struct rlog_peer *p)
{
    return r->now_ms > p->heard_ms + r->options.election_ms;
}

uint64_t
rlog_choose_target(const struct rlog *r, uint64_t wanted)
{
    uint64_t best = 0;
    uint64_t best_match = 0;
    unsigned best_rank = 0;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        uint64_t match;
        if (s->role != RAFT_VOTER || (wanted != 0 && s->id != wanted) ||
            !can_take_over(r, s->id, &match))
            continue;
        const struct rlog_peer *p = rlog_peer_find_const(r, s->id);
        unsigned rank = (rlog_is_silent(r, p) ? 0u : 4u) + (p->has_recovered ? 2u : 0u) +
                        rlog_has_healthy_disk(r, p);
        if (best != 0 && (rank != best_rank ? rank < best_rank : match <= best_match))
            continue;
        best = s->id;
        best_match = match;
        best_rank = rank;
    }
    return best;
}

enum status
rlog_can_transfer(struct rlog *r, uint64_t target)
{
    if (r->is_stopped || !rlog_is_leader(r))
        return ST_NOTLEADER;
    if (r->transfer != RLOG_TRANSFER_NONE)
        return ST_AGAIN;
    return rlog_choose_target(r, target) == 0 ? ST_NOTFOUND : ST_OK;
}

enum status
rlog_transfer(struct rlog *r, uint64_t target, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    enum status st = rlog_can_transfer(r, target);
    if (st != ST_OK)
        return st;
    r->transfer = RLOG_TRANSFER_DRAINING;
    r->transfer_target = rlog_choose_target(r, target);
    r->transfer_until_ms = r->now_ms + r->options.election_ms;
    rlog_settle(r);
    return ST_OK;
}

/* Returns the responsive voter that has stored the most uncommitted entries, or 0 if none has any.
 * Sets *ret_has_silent if some voter has not replied for an election timeout. */
static uint64_t
find_voter_ahead(const struct rlog *r, bool *ret_has_silent)
{
    uint64_t best = 0;
    uint64_t best_match = r->commit;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        const struct rlog_peer *p = rlog_peer_find_const(r, s->id);
        uint64_t match;
        if (s->role != RAFT_VOTER || s->id == r->options.id)
            continue;
        if (!can_take_over(r, s->id, &match) || rlog_is_silent(r, p)) {
            *ret_has_silent = true;
        } else if (match > best_match && !p->is_full) {
            best = s->id;
            best_match = match;
        }
    }
    return best;
}

void
rlog_tick_stall(struct rlog *r)
{
    bool has_silent = false;
    uint64_t target = 0;
    if (!r->is_stopped && rlog_is_leader(r) && r->commit == r->stall_index)
        target = find_voter_ahead(r, &has_silent);
    if (target == 0 || r->now_ms < r->listen_until_ms) {
        r->stall_index = r->commit;
        r->stall_since_ms = r->now_ms;
        return;
    }
    /* If this node's disk is not the cause, the target may be stalled in the same way. The two
     * nodes must then not keep passing the leadership to each other. */
    bool is_own_disk = r->stored <= r->commit;
    if (!has_silent || r->now_ms < r->stall_since_ms + r->options.election_ms + STALL_MS ||
        (!is_own_disk && r->now_ms < r->stall_retry_ms))
        return;
    if (r->callbacks.stalled_cb != NULL && rlog_can_transfer(r, target) == ST_OK)
        r->callbacks.stalled_cb(r->callbacks.ctx, target);
    if (rlog_transfer(r, target, r->now_ms) != ST_OK)
        return;
    r->stall_since_ms = r->now_ms;
    if (!is_own_disk)
        r->stall_retry_ms = r->now_ms + STALL_RETRY_MS;
}

/* A leadership transfer waits until the future leader has all entries (rule DRAIN in
 * docs/internals/raft.md). Otherwise the Raft library would send TimeoutNow, the
 * message that starts that node's election, too early. The node would ignore it, and
 * the library does not repeat it. */
void
rlog_tick_transfer(struct rlog *r)
{
    if (r->transfer == RLOG_TRANSFER_NONE)
        return;
    raft_index match = 0;
    bool is_over = r->now_ms >= r->transfer_until_ms || !rlog_is_leader(r) ||
                   raft_match_index(&r->raft, r->transfer_target, &match) != 0;
    /* After TimeoutNow is sent, the Raft library rejects submits until its own timeout
     * ends the transfer. */
    if (is_over && r->transfer == RLOG_TRANSFER_SENT && rlog_is_leader(r) &&
        raft_transferee(&r->raft) != 0) {
        r->transfer_until_ms = r->now_ms + r->options.heartbeat_ms;
        return;
    }
    if (is_over) {
        r->transfer = RLOG_TRANSFER_NONE;
        return;
    }
    if (r->transfer != RLOG_TRANSFER_DRAINING || match != r->log.last)
        return;
    struct raft_event event;
    memset(&event, 0, sizeof event);
    event.type = RAFT_TRANSFER;
    event.transfer.server_id = r->transfer_target;
    r->transfer = RLOG_TRANSFER_SENT;
    r->transfer_until_ms = r->now_ms + r->options.election_ms;
    int rv = rlog_try_step(r, &event, NULL);
    if (rv == RAFT_NOTLEADER || rv == RAFT_NOTFOUND || rv == RAFT_BADID)
        r->transfer = RLOG_TRANSFER_NONE;
    else if (rv != 0 && rv != RAFT_CANCELED)
        rlog_fatal(r, ST_CORRUPT, raft_strerror(rv));
}
