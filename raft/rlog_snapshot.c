/* Creates local snapshots and receives snapshots from the leader.
 *
 * An incoming snapshot is written in chunks while the log continues to run. When it is
 * complete, verified and durable, the Raft library receives it as one INSTALL_SNAPSHOT
 * message of the leader's term. It is activated only if the library requests that.
 *
 *   offer -> chunks -> COMPLETE -> library -> install -> INSTALLED -> restore
 *
 * The caller may hold back a complete snapshot (rlog_callbacks.hold_cb). To the leader,
 * the transfer then looks unfinished. The leader keeps repeating its offer, and the
 * replies keep it from starting another transfer.
 *
 * The caller may spread the restore over many event loop iterations. Until it finishes,
 * nothing is applied or stored and offers are ignored. After a crash during the
 * restore, the node starts from the new snapshot, which is already active on disk. */
#include "raft/internal.h"

#include "base/minmax.h"

#include <assert.h>
#include <string.h>

/* ---- Local snapshots ---- */

enum status
rlog_snapshot_begin(struct rlog *r, uint64_t *ret_index)
{
    if (r->is_stopped || r->is_snapshotting || r->is_installing || r->applied == 0)
        return ST_AGAIN;
    if (r->applied <= r->snapshot.index)
        return ST_EXISTS;
    memset(&r->pending_snapshot, 0, sizeof r->pending_snapshot);
    r->pending_snapshot.index = r->applied;
    r->pending_snapshot.term = rlog_term_of(r, r->applied);
    r->pending_snapshot.applied_hash = r->applied_hash;
    r->pending_snapshot.members = r->members;
    r->pending_snapshot.members_index = r->members_index;
    assert(r->pending_snapshot.term != 0 && r->members_index != 0);
    r->is_snapshotting = true;
    r->is_snapshot_finished = r->is_snapshot_waiting = false;
    r->disk->ops->snapshot_begin(r->disk->ctx, &r->pending_snapshot);
    *ret_index = r->applied;
    return ST_OK;
}

void
rlog_snapshot_write(struct rlog *r, struct blob *chunk)
{
    if (!r->is_snapshotting || r->is_stopped) {
        /* The local snapshot was cancelled, for example because a snapshot from the
         * leader is being installed. */
        blob_put(chunk);
        return;
    }
    assert(!r->is_snapshot_finished);
    r->disk->ops->snapshot_write(r->disk->ctx, chunk);
}

void
rlog_snapshot_finish(struct rlog *r)
{
    if (!r->is_snapshotting || r->is_stopped)
        return;
    r->is_snapshot_finished = r->is_snapshot_waiting = true;
    rlog_snapshot_check_stored(r);
}

void
rlog_snapshot_check_stored(struct rlog *r)
{
    if (!r->is_snapshotting || !r->is_snapshot_waiting || r->is_stopped)
        return;
    /* Faster nodes can commit an entry before this node has stored it (rule R8 in
     * docs/internals/raft.md). */
    if (r->stored < r->pending_snapshot.index)
        return;
    r->is_snapshot_waiting = false;
    r->disk->ops->snapshot_finish(r->disk->ctx);
}

void
rlog_limit_retention(struct rlog *r, uint64_t max_bytes, uint64_t max_entries)
{
    r->retention_max_bytes = max_bytes;
    r->retention_max_entries = max_entries;
}

void
rlog_snapshot_cancel(struct rlog *r)
{
    if (!r->is_snapshotting)
        return;
    r->is_snapshotting = false;
    r->disk->ops->snapshot_cancel(r->disk->ctx);
}

bool
rlog_snapshot_is_running(const struct rlog *r)
{
    return r->is_snapshotting;
}

uint64_t
rlog_snapshot_backlog_bytes(const struct rlog *r)
{
    return r->disk->ops->snapshot_backlog(r->disk->ctx);
}

uint64_t
rlog_snapshot_bytes(const struct rlog *r)
{
    return r->snapshot.size_bytes;
}

enum status
rlog_snapshot_read(struct rlog *r, uint64_t offset, size_t max, struct blob **ret_chunk)
{
    if (max > LIMIT_SNAPSHOT_CHUNK)
        max = LIMIT_SNAPSHOT_CHUNK;
    return r->disk->ops->snapshot_read(r->disk->ctx, r->snapshot.index, offset, max, ret_chunk);
}

static void
set_snapshot(struct rlog *r, const struct rlog_snapshot_meta *meta)
{
    uint64_t old = r->snapshot.index;
    r->snapshot = *meta;
    r->disk->ops->snapshot_hold(r->disk->ctx, meta->index);
    if (old != 0)
        r->disk->ops->snapshot_release(r->disk->ctx, old);
}

/* Returns how many entries up to `index` are needed by the peers that catch up from a snapshot
 * (rule RETAIN in docs/internals/raft.md). A peer that needs entries before the previous snapshot
 * counts only if all its entries fit in the limits, because a part of them would not help it. */
static uint64_t
needed_by_peers(const struct rlog *r, uint64_t index)
{
    uint64_t first = index + 1;
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        uint64_t from = rlog_retention_index(r, &r->peers[i]);
        if (from == 0 || from >= first)
            continue;
        uint64_t bytes = rlog_entries_bytes(&r->log, index) - rlog_entries_bytes(&r->log, from);
        if (from >= r->snapshot.index ||
            (bytes <= r->retention_max_bytes && index - from <= r->retention_max_entries))
            first = from;
    }
    return index + 1 - max_u64(first, r->log.first);
}

/* Returns how many entries stay in the log although the snapshot at `index` covers
 * them. At least RLOG_TRAILING_ENTRIES stay, which is enough for every peer to which
 * the Raft library may still send entries. Unless the disk is full, more entries stay,
 * up to LIMIT_TRAILING_BYTES or needed_by_peers(). r->snapshot is still the previous one. */
static unsigned
trailing(const struct rlog *r, uint64_t index)
{
    uint64_t count = RLOG_TRAILING_ENTRIES;
    uint64_t end = rlog_entries_bytes(&r->log, index);
    while (!r->is_full && count < RLOG_TRAILING_MAX && index > count &&
           index - count > r->log.first &&
           end - rlog_entries_bytes(&r->log, index - count - 1) <= LIMIT_TRAILING_BYTES)
        count++;
    if (!r->is_full)
        count = max_u64(count, needed_by_peers(r, index));
    return (unsigned)count;
}

/* Reports a durable local snapshot to the Raft library and trims the log. */
static void
snapshot_stored(struct rlog *r, const struct rlog_snapshot_meta *meta)
{
    assert(meta->index > r->snapshot.index && rlog_entries_has(&r->log, meta->index));
    struct raft_event event;
    memset(&event, 0, sizeof event);
    event.snapshot.trailing = trailing(r, meta->index);
    set_snapshot(r, meta);
    event.type = RAFT_SNAPSHOT;
    event.snapshot.metadata.index = meta->index;
    event.snapshot.metadata.term = meta->term;
    event.snapshot.metadata.configuration_index = meta->members_index;
    rlog_members_to_raft(&meta->members, &event.snapshot.metadata.configuration);
    rlog_step(r, &event, NULL);
    if (r->is_stopped)
        return;
    rlog_entries_trim(&r->log, r->raft.trail.offset + 1);
    r->disk->ops->trim(r->disk->ctx, r->log.first);
}

static void
local_ended(struct rlog *r, enum rlog_snapshot_event event, const struct rlog_snapshot_meta *meta)
{
    /* Do not report a cancelled local snapshot to the Raft library. Installing a
     * snapshot from the leader cancels the local one (rule R8 in
     * docs/internals/raft.md). */
    if (!r->is_snapshotting)
        return;
    r->is_snapshotting = false;
    if (event == RLOG_SNAPSHOT_STORED)
        snapshot_stored(r, meta);
}

/* ---- Incoming snapshots ---- */

static void
reply(struct rlog *r,
      uint64_t peer,
      const struct rlog_snapshot_meta *meta,
      uint64_t next,
      enum rlog_snapshot_reply how)
{
    struct rlog_snapshot_ack ack = {
        .index = meta->index, .snapshot_term = meta->term, .next = next, .reply = how};
    bytes_clear(&r->header);
    rlog_wire_put_snapshot_ack(&r->header, &ack);
    rlog_send_frame(r, peer, RLOG_FRAME_SNAPSHOT_ACK, NULL, 0);
}

void
rlog_drop_incoming(struct rlog *r)
{
    if (r->incoming.is_active)
        r->disk->ops->incoming_cancel(r->disk->ctx);
    r->incoming.is_active = false;
}

/* Passes the metadata of the leader's snapshot to the Raft library. The library either
 * replies that this node already has those entries, or requests the installation. Do
 * not call this function during another installation, because the library would leak
 * its copy of the snapshot's configuration (rule G12 in docs/internals/raft.md). */
static void
feed_install(struct rlog *r, uint64_t peer, uint64_t term, const struct rlog_snapshot_meta *meta)
{
    struct raft_message m;
    struct raft_event event;
    assert(!r->is_installing);
    memset(&m, 0, sizeof m);
    memset(&event, 0, sizeof event);
    m.type = RAFT_INSTALL_SNAPSHOT;
    m.server_id = peer;
    m.server_address = "peer";
    m.install_snapshot.term = term;
    m.install_snapshot.last_index = meta->index;
    m.install_snapshot.last_term = meta->term;
    m.install_snapshot.conf_index = meta->members_index;
    rlog_members_to_raft(&meta->members, &m.install_snapshot.conf);
    event.type = RAFT_RECEIVE;
    event.receive.message = &m;
    struct rlog_source src = {.is_stale = term < raft_current_term(&r->raft)};
    rlog_step(r, &event, &src);
}

static bool
has_all_of(const struct rlog *r, const struct rlog_snapshot_meta *meta)
{
    return r->snapshot.index >= meta->index ||
           rlog_entries_term(&r->log, meta->index) == meta->term;
}

static bool
is_same_snapshot(const struct rlog_snapshot_meta *a, const struct rlog_snapshot_meta *b)
{
    return a->index == b->index && a->term == b->term && a->size_bytes == b->size_bytes &&
           a->crc == b->crc;
}

static void
finish_incoming(struct rlog *r)
{
    if (r->incoming.is_finishing || r->incoming.written < r->incoming.meta.size_bytes)
        return;
    r->incoming.is_finishing = true;
    r->disk->ops->incoming_finish(r->disk->ctx);
}

void
rlog_receive_offer(struct rlog *r,
                   uint64_t peer,
                   uint64_t term,
                   const struct rlog_snapshot_meta *meta)
{
    if (term < raft_current_term(&r->raft) || r->is_installing)
        /* Ignore the offer. A deposed leader needs no reply here, because it learns the
         * new term from the replies to its heartbeats. */
        return;
    if (has_all_of(r, meta)) {
        rlog_drop_incoming(r);
        reply(r, peer, meta, meta->size_bytes, RLOG_SNAPSHOT_DONE);
        feed_install(r, peer, term, meta);
        return;
    }
    struct rlog_incoming *in = &r->incoming;
    if (in->is_active && is_same_snapshot(&in->meta, meta)) {
        /* Resume the transfer after a reconnect, or if a new leader offers the same
         * snapshot. */
        in->peer = peer;
        in->term = term;
        in->meta = *meta;
    } else if (in->is_active && in->written < in->received) {
        /* Unwritten chunks stay in memory even if their snapshot is dropped, so a hung disk would
         * collect a window of each new snapshot. The leader repeats its offer. */
        return;
    } else {
        rlog_drop_incoming(r);
        memset(in, 0, sizeof *in);
        in->is_active = true;
        in->peer = peer;
        in->term = term;
        in->meta = *meta;
        r->disk->ops->incoming_begin(r->disk->ctx, meta);
        finish_incoming(r); /* An empty snapshot is already complete. */
    }
    /* Unwritten bytes do not count, or each repeated offer would advance the leader's window. */
    reply(r, peer, &in->meta, in->written, RLOG_SNAPSHOT_CONTINUE);
}

void
rlog_receive_chunk(struct rlog *r,
                   uint64_t peer,
                   const struct rlog_chunk *chunk,
                   struct blob *frame)
{
    struct rlog_incoming *in = &r->incoming;
    if (!in->is_active || in->peer != peer || in->is_finishing || in->meta.index != chunk->index ||
        in->meta.term != chunk->snapshot_term) {
        struct rlog_snapshot_meta other = {.index = chunk->index, .term = chunk->snapshot_term};
        if (!in->is_active && !r->is_installing)
            reply(r, peer, &other, 0, RLOG_SNAPSHOT_ABORT);
        return;
    }
    if (chunk->offset != in->received) {
        /* A chunk was lost, so report where to continue. */
        if (chunk->offset > in->received)
            reply(r, peer, &in->meta, in->written, RLOG_SNAPSHOT_CONTINUE);
        return;
    }
    if (chunk->size > in->meta.size_bytes - in->received) {
        reply(r, peer, &in->meta, 0, RLOG_SNAPSHOT_ABORT);
        rlog_drop_incoming(r);
        return;
    }
    if (r->callbacks.incoming_cb != NULL)
        r->callbacks.incoming_cb(r->callbacks.ctx, in->received,
                                 slice_of(frame->data + chunk->at, chunk->size));
    in->received += chunk->size;
    r->disk->ops->incoming_write(r->disk->ctx, frame, chunk->at, chunk->size);
}

static void
chunk_written(struct rlog *r, uint64_t bytes)
{
    struct rlog_incoming *in = &r->incoming;
    if (!in->is_active || bytes <= in->written)
        return;
    assert(bytes <= in->received);
    in->written = bytes;
    reply(r, in->peer, &in->meta, in->written, RLOG_SNAPSHOT_CONTINUE);
    finish_incoming(r);
}

static void
install_incoming(struct rlog *r)
{
    struct rlog_incoming *in = &r->incoming;
    in->is_held = false;
    reply(r, in->peer, &in->meta, in->meta.size_bytes, RLOG_SNAPSHOT_DONE);
    feed_install(r, in->peer, in->term, &in->meta);
    if (!r->is_installing && !r->is_stopped)
        /* The Raft library does not need the snapshot and has replied to the leader. */
        rlog_drop_incoming(r);
}

static void
incoming_complete(struct rlog *r)
{
    struct rlog_incoming *in = &r->incoming;
    if (!in->is_active || r->is_installing)
        return;
    /* Installing the snapshot discards the log. The log may be this node's only copy of
     * data that the snapshot refers to but does not contain, so the caller may postpone
     * the installation (rule KEEP_COPY in docs/internals/raft.md). */
    in->is_held =
        r->callbacks.hold_cb != NULL && r->callbacks.hold_cb(r->callbacks.ctx, in->meta.index);
    if (!in->is_held && !r->is_stopped)
        install_incoming(r);
}

bool
rlog_is_holding(const struct rlog *r)
{
    return r->incoming.is_active && r->incoming.is_held && !r->is_stopped;
}

void
rlog_install_held(struct rlog *r, uint64_t now_ms)
{
    assert(rlog_is_holding(r));
    rlog_update_time(r, now_ms);
    install_incoming(r);
    rlog_settle(r);
}

bool
rlog_read_unapplied(struct rlog *r, uint64_t index, struct rlog_entry *ret_entry)
{
    assert(index > r->applied && index <= r->log.last);
    return rlog_load_entry(r, index, ret_entry);
}

/* The Raft library's own commit index stays lower, as it may at any time (rule G5 in
 * docs/internals/raft.md). */
void
rlog_commit_held(struct rlog *r, uint64_t index, uint64_t now_ms)
{
    assert(rlog_is_holding(r) && !rlog_is_leader(r));
    rlog_update_time(r, now_ms);
    if (r->commit < index)
        r->commit = index;
    rlog_settle(r);
}

/* Starts to install the snapshot from the leader. It runs inside rlog_step(). From here
 * on, pending disk completions belong to the discarded log, no entries are applied, and
 * any local snapshot is cancelled (rules R4, R7 and R8 in docs/internals/raft.md). */
void
rlog_install_begin(struct rlog *r, struct raft_update *u)
{
    assert(r->incoming.is_active && !r->is_installing);
    assert(u->snapshot.metadata.index == r->incoming.meta.index);
    assert(u->snapshot.chunk.base == NULL);
    rlog_snapshot_cancel(r);
    r->is_installing = true;
    r->install_configuration = u->snapshot.metadata.configuration;
    r->disk->ops->incoming_install(r->disk->ctx);
}

/* Reports to the Raft library that the snapshot is installed, after the caller has
 * restored its state. */
static void
restored(struct rlog *r, enum status st)
{
    const struct rlog_snapshot_meta *meta = &r->snapshot;
    assert(r->is_installing && r->is_restoring && st != ST_AGAIN);
    r->is_restoring = false;
    if (st != ST_OK) {
        rlog_fatal(r, st, "the received snapshot could not be restored");
        return;
    }
    r->applied = meta->index;
    rlog_applied_hash_reset(r, meta->index, meta->applied_hash);
    struct raft_event event;
    memset(&event, 0, sizeof event);
    event.type = RAFT_PERSISTED_SNAPSHOT;
    event.persisted_snapshot.metadata.index = meta->index;
    event.persisted_snapshot.metadata.term = meta->term;
    event.persisted_snapshot.metadata.configuration_index = meta->members_index;
    event.persisted_snapshot.metadata.configuration = r->install_configuration;
    event.persisted_snapshot.last = true;
    r->is_installing = false;
    /* The Raft library acknowledges the snapshot to the current leader. If that leader is from a
     * later term than the sender, it may have other entries at these indexes (rule SNAPSHOT_ACK in
     * docs/internals/raft.md). */
    assert(r->incoming.term <= raft_current_term(&r->raft));
    struct rlog_source src = {.is_stale = r->incoming.term < raft_current_term(&r->raft)};
    rlog_step(r, &event, &src);
}

static void
incoming_installed(struct rlog *r, const struct rlog_snapshot_meta *meta)
{
    assert(r->is_installing && meta->index == r->incoming.meta.index);
    r->incoming.is_active = false;
    rlog_entries_reset(&r->log, meta->index + 1);
    r->written_position = r->synced_position = r->sync_requested_position = r->position;
    r->sync_at_ms = UINT64_MAX;
    r->stored = r->synced = meta->index;
    if (r->commit < meta->index)
        r->commit = meta->index;
    r->members = meta->members;
    r->members_index = meta->members_index;
    set_snapshot(r, meta);
    r->is_restoring = true;
    enum status st = r->callbacks.restore_cb(r->callbacks.ctx, meta->index, meta->term);
    if (st != ST_AGAIN)
        restored(r, st);
}

void
rlog_restored(struct rlog *r, enum status st, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped)
        return;
    restored(r, st);
    rlog_settle(r);
}

void
rlog_on_snapshot(struct rlog *r,
                 enum rlog_snapshot_event event,
                 const struct rlog_snapshot_meta *meta,
                 uint64_t bytes,
                 uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped)
        return;
    switch (event) {
    case RLOG_SNAPSHOT_STORED:
    case RLOG_SNAPSHOT_FAILED:
        local_ended(r, event, meta);
        break;
    case RLOG_SNAPSHOT_CHUNK:
        chunk_written(r, bytes);
        break;
    case RLOG_SNAPSHOT_COMPLETE:
        incoming_complete(r);
        break;
    case RLOG_SNAPSHOT_REFUSED:
        if (r->incoming.is_active)
            reply(r, r->incoming.peer, &r->incoming.meta, 0, RLOG_SNAPSHOT_ABORT);
        r->incoming.is_active = false;
        break;
    case RLOG_SNAPSHOT_INSTALLED:
        incoming_installed(r, meta);
        break;
    }
    rlog_settle(r);
}
