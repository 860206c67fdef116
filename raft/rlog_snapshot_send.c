/* Sends snapshots to peers.
 *
 * The leader offers a snapshot, and the peer replies with the offset at which to start.
 * The leader then sends chunks within a window, and the peer acknowledges each after
 * writing it. A chunk takes a large fraction of a millisecond on the core thread, so
 * all transfers together are limited to LIMIT_SNAPSHOT_RATE bytes per second. The limit
 * protects the latency of commits, so it does not apply while commits wait for a transfer.
 *
 * The snapshot stays on disk until the transfer ends, even if a newer one is created. A
 * transfer survives a broken link: the leader repeats the offer, and the peer replies
 * with its current offset.
 *
 * The peer also needs the entries after its snapshot. This file tracks whether the peer makes
 * progress, so that newer snapshots leave those entries in the log (rule RETAIN in
 * docs/internals/raft.md). */
#include "raft/internal.h"

#include "base/crc32c.h"

#include <assert.h>
#include <string.h>

#define ABANDONED_TIMEOUTS    10 /* Election timeouts without progress. */
/* A peer reports no progress while it loads a snapshot, so it is given the time for this rate. */
#define LOAD_MIN_BYTES_PER_MS 1000

static uint64_t
abandoned_ms(const struct rlog *r)
{
    return ABANDONED_TIMEOUTS * r->options.election_ms;
}

/* Retains the log from `index` for a peer that has made progress and must load load_bytes next. */
static void
retain(const struct rlog *r, struct rlog_peer *p, uint64_t index, uint64_t load_bytes)
{
    p->retention.index = index;
    p->retention.until_ms = r->now_ms + abandoned_ms(r) + load_bytes / LOAD_MIN_BYTES_PER_MS;
}

uint64_t
rlog_retention_index(const struct rlog *r, const struct rlog_peer *p)
{
    bool is_live = r->now_ms < p->retention.until_ms && r->now_ms < p->heard_ms + abandoned_ms(r);
    return is_live && rlog_term_of(r, p->retention.index) != 0 ? p->retention.index : 0;
}

void
rlog_retention_acked(struct rlog *r, struct rlog_peer *p)
{
    if (p->retention.index != 0 && p->acked >= p->retention.index)
        retain(r, p, p->acked < r->commit ? p->acked : 0, 0);
}

static void
send_offer(struct rlog *r, struct rlog_peer *p)
{
    struct rlog_outgoing *out = &p->out;
    out->is_replied = false;
    out->offered_ms = r->now_ms;
    bytes_clear(&r->header);
    rlog_wire_put_offer(&r->header, out->term, &out->meta);
    rlog_send_frame(r, p->id, RLOG_FRAME_SNAPSHOT_OFFER, NULL, 0);
}

void
rlog_offer_start(struct rlog *r, struct rlog_peer *p, uint64_t index)
{
    struct rlog_outgoing *out = &p->out;
    out->is_superseded = index != out->meta.index;
    /* Ignore the request if a transfer to this peer is making progress. The Raft
     * library keeps emitting INSTALL_SNAPSHOT while a snapshot is being sent (rule G12
     * in docs/internals/raft.md). */
    if (out->is_active && out->term == raft_current_term(&r->raft) &&
        r->now_ms - out->progress_ms < 3 * r->options.election_ms)
        return;
    if (out->is_active && out->meta.index == index && out->term == raft_current_term(&r->raft)) {
        out->progress_ms = r->now_ms;
        send_offer(r, p);
        return;
    }
    rlog_offer_stop(r, p);
    assert(index == r->snapshot.index);
    memset(out, 0, sizeof *out);
    out->is_active = true;
    out->term = raft_current_term(&r->raft);
    out->meta = r->snapshot;
    out->progress_ms = r->now_ms;
    /* A peer that is still loading an older snapshot ignores this offer. */
    if (rlog_retention_index(r, p) == 0)
        retain(r, p, index, 0);
    r->disk->ops->snapshot_hold(r->disk->ctx, index);
    send_offer(r, p);
}

void
rlog_offer_stop(struct rlog *r, struct rlog_peer *p)
{
    if (p->out.is_active)
        r->disk->ops->snapshot_release(r->disk->ctx, p->out.meta.index);
    p->out.is_active = false;
}

void
rlog_offer_stop_all(struct rlog *r)
{
    for (int i = 0; i < RLOG_PEERS_MAX; i++)
        rlog_offer_stop(r, &r->peers[i]);
}

/* Adds the bytes that the snapshot rate limit has allowed since the last call to
 * r->credit_bytes. Returns true if that credit is positive. A full chunk may then be
 * sent, even if it is larger than the credit. */
static bool
has_credit(struct rlog *r)
{
    uint64_t earned = (r->now_ms - r->credit_ms) * (LIMIT_SNAPSHOT_RATE / 1000);
    r->credit_ms = r->now_ms;
    /* However long nothing was sent, the rate limit's credit grows by at most the size
     * of one chunk. */
    if (earned > LIMIT_SNAPSHOT_CHUNK)
        earned = LIMIT_SNAPSHOT_CHUNK;
    r->credit_bytes += (int64_t)earned;
    if (r->credit_bytes > (int64_t)LIMIT_SNAPSHOT_CHUNK)
        r->credit_bytes = LIMIT_SNAPSHOT_CHUNK;
    return r->credit_bytes > 0;
}

/* Returns true if the peer is ready for another snapshot chunk: it has accepted the
 * offer, data remains, and its window has room. */
static bool
is_sending(const struct rlog *r, const struct rlog_peer *p)
{
    const struct rlog_outgoing *out = &p->out;
    uint64_t window_bytes =
        rlog_lacks_vote(r, p->id) ? RLOG_STANDBY_SNAPSHOT_WINDOW : RLOG_SNAPSHOT_WINDOW;
    return out->is_active && out->is_replied && p->is_connected &&
           out->next < out->meta.size_bytes && out->next - out->acked < window_bytes;
}

/* Returns true if the peer has recently replied, has a working disk and receives no snapshot. */
static bool
can_store(const struct rlog *r, const struct rlog_peer *p)
{
    return p != NULL && p->is_connected && !p->out.is_active && !p->is_full && !p->is_slow &&
           r->now_ms < p->heard_ms + r->options.election_ms;
}

static bool
can_commit_without_transfers(const struct rlog *r)
{
    unsigned voters = 0;
    unsigned ready = 0;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        ready += s->id == r->options.id || can_store(r, rlog_peer_find_const(r, s->id));
    }
    return ready > voters / 2;
}

static void
send_chunks(struct rlog *r, struct rlog_peer *p)
{
    struct rlog_outgoing *out = &p->out;
    bool is_limited = can_commit_without_transfers(r);
    while (is_sending(r, p) && !r->is_stopped && (!is_limited || has_credit(r))) {
        struct blob *data = NULL;
        enum status st = r->disk->ops->snapshot_read(r->disk->ctx, out->meta.index, out->next,
                                                     LIMIT_SNAPSHOT_CHUNK, &data);
        if (st != ST_OK || data->size == 0) {
            if (st == ST_OK)
                blob_put(data);
            rlog_fatal(r, st == ST_OK ? ST_CORRUPT : st, "the snapshot could not be read");
            return;
        }
        struct rlog_chunk chunk = {
            .term = out->term,
            .index = out->meta.index,
            .snapshot_term = out->meta.term,
            .offset = out->next,
            .size = data->size,
            .crc = crc32c(0, data->data, data->size),
        };
        struct rlog_entry payload = {.blob = data, .size = data->size};
        bytes_clear(&r->header);
        rlog_wire_put_chunk(&r->header, &chunk);
        rlog_send_frame(r, p->id, RLOG_FRAME_SNAPSHOT_CHUNK, &payload, 1);
        out->next += data->size;
        r->credit_bytes -= is_limited ? data->size : 0;
        blob_put(data);
    }
}

void
rlog_offer_replied(struct rlog *r, struct rlog_peer *p, const struct rlog_snapshot_ack *ack)
{
    struct rlog_outgoing *out = &p->out;
    if (!out->is_active || ack->index != out->meta.index || ack->snapshot_term != out->meta.term ||
        ack->next > out->meta.size_bytes)
        return;
    switch (ack->reply) {
    case RLOG_SNAPSHOT_ABORT:
        p->retention.index = 0;
        rlog_offer_stop(r, p);
        return;
    case RLOG_SNAPSHOT_DONE:
        retain(r, p, ack->index, out->meta.size_bytes);
        /* The Raft library learns from the peer's next AppendEntries result that the
         * transfer is complete. If the library has requested a newer snapshot during
         * the transfer, offer that snapshot now. Otherwise the library would wait until
         * its request times out. */
        rlog_offer_stop(r, p);
        if (out->is_superseded && rlog_is_leader(r) && out->term == raft_current_term(&r->raft))
            rlog_offer_start(r, p, r->snapshot.index);
        return;
    case RLOG_SNAPSHOT_CONTINUE:
        break;
    }
    /* The peer may have ignored the offer for so long that the log no longer continues from it. */
    if (ack->next == 0 && rlog_term_of(r, ack->index) == 0) {
        rlog_offer_stop(r, p);
        rlog_offer_start(r, p, r->snapshot.index);
        return;
    }
    /* A peer whose disk hangs replies to every offer, but always with the same offset. */
    if (ack->next > out->acked || p->retention.index != ack->index)
        retain(r, p, ack->index, ack->next == out->meta.size_bytes ? ack->next : 0);
    if (!out->is_replied) {
        out->is_replied = true;
        out->next = out->acked = ack->next;
    }
    if (ack->next >= out->acked)
        out->progress_ms = r->now_ms;
    /* An acknowledgement never moves the send offset backwards. If chunks were lost,
     * the transfer stalls and the snapshot is offered again, and the reply to that
     * offer resets the offset. */
    if (ack->next > out->acked)
        out->acked = ack->next;
    if (out->next < out->acked)
        out->next = out->acked;
    send_chunks(r, p);
}

void
rlog_offer_resume(struct rlog *r, struct rlog_peer *p)
{
    if (p->out.is_active)
        send_offer(r, p);
}

/* Returns true if the transfer only keeps an obsolete snapshot on disk. The Raft library requests
 * no newer snapshot for a peer that is down or was removed. */
static bool
is_abandoned(const struct rlog *r, const struct rlog_outgoing *out)
{
    return out->is_active && out->meta.index != r->snapshot.index &&
           r->now_ms - out->progress_ms >= abandoned_ms(r);
}

/* Repeats an offer after half an election timeout without progress. The peer then
 * replies with its offset. */
void
rlog_tick_offers(struct rlog *r)
{
    uint64_t wait_ms = r->options.election_ms / 2;
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        struct rlog_peer *p = &r->peers[i];
        if (is_abandoned(r, &p->out))
            rlog_offer_stop(r, p);
        if (!p->out.is_active || !p->is_connected)
            continue;
        send_chunks(r, p);
        if (r->now_ms - p->out.progress_ms >= wait_ms && r->now_ms - p->out.offered_ms >= wait_ms)
            send_offer(r, p);
    }
}

static uint64_t
credit_at(const struct rlog *r)
{
    if (r->credit_bytes > 0)
        return r->now_ms;
    return r->credit_ms + (uint64_t)(-r->credit_bytes) / (LIMIT_SNAPSHOT_RATE / 1000) + 1;
}

uint64_t
rlog_offer_deadline(const struct rlog *r)
{
    uint64_t at = UINT64_MAX;
    uint64_t wait_ms = r->options.election_ms / 2;
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        const struct rlog_peer *p = &r->peers[i];
        if (!p->out.is_active || !p->is_connected)
            continue;
        uint64_t since =
            p->out.progress_ms > p->out.offered_ms ? p->out.progress_ms : p->out.offered_ms;
        if (since + wait_ms < at)
            at = since + wait_ms;
        if (is_sending(r, p) && credit_at(r) < at)
            at = credit_at(r);
    }
    return at;
}
