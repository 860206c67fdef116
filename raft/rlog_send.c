/* Converts the messages of the Raft library to frames. The labels G1, G10, R5 and R6
 * name rules in docs/internals/raft.md.
 *
 * Votes and results are sent unchanged, except for the fields that G1 and G10 correct.
 * AppendEntries messages pass through a cursor for each peer, which has two indexes:
 * - `want` advances when the library emits a message, because the library then
 *   considers its entries as sent.
 * - `sent` advances when this file passes the entries to the transport. It does so in
 *   frames of bounded size, while the peer's window of unacknowledged bytes allows it.
 *   The rest follows as acknowledgements arrive.
 *
 * R6: a message is never truncated. `want` is preserved, and no frame, including a
 * heartbeat, claims that an entry after `sent` has been sent.
 *
 * R5: the pending entries between `sent` and `want` are stored only as an index range.
 * This is safe because a leader never replaces its own entries, and the range is reset
 * when the role or term changes. */
#include "raft/internal.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

/* Entries are not resent before a link and a disk of this speed could have stored them. */
#define SLOWEST_BYTES_PER_MS 2048

void
rlog_send_frame(struct rlog *r,
                uint64_t peer,
                enum rlog_frame_kind kind,
                const struct rlog_entry *entries,
                uint32_t count)
{
    struct rlog_frame frame = {
        .kind = (uint8_t)kind,
        .header = slice_of(r->header.data, r->header.size),
        .entries = entries,
        .count = count,
    };
    r->callbacks.send_cb(r->callbacks.ctx, peer, &frame);
}

void
rlog_reset_cursors(struct rlog *r)
{
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        struct rlog_peer *p = &r->peers[i];
        p->sent = p->want = p->acked = 0;
        p->must_rewind = true;
        p->heard_ms = p->margin_ms = 0;
        p->has_reported = p->is_full = p->is_slow = p->is_busy = false;
        p->lag_index = p->lag_ms = 0;
        p->retention.index = p->requested_index = 0;
        p->progress_ms = r->now_ms;
    }
}

static void
send_append(struct rlog *r,
            struct rlog_peer *p,
            uint64_t prev,
            uint64_t prev_term,
            const struct rlog_entry *entries,
            uint32_t count)
{
    /* Limit the commit index to the last entry of this message, so that an old version
     * of the Raft library on the receiver never lowers its own commit index (rule G5 in
     * docs/internals/raft.md). */
    uint64_t end = prev + count;
    struct raft_append_entries m = {
        .term = raft_current_term(&r->raft),
        .prev_log_index = prev,
        .prev_log_term = prev_term,
        .leader_commit = r->commit < end ? r->commit : end,
    };
    bytes_clear(&r->header);
    rlog_wire_put_append(&r->header, &m, r->now_ms, entries, count);
    p->sent_ms = r->now_ms;
    rlog_send_frame(r, p->id, RLOG_FRAME_APPEND, entries, count);
}

/* Returns the index of the last entry that this leader is allowed to send to a peer
 * now.
 *
 * An entry that removes the peer's vote is withheld from that peer until the other
 * voters have committed it (rule DEMOTED in docs/internals/raft.md). Otherwise the peer
 * could be the only node with that entry when the leader fails. It would then not
 * campaign, because it has no vote, and it would reject all other candidates, because
 * their logs are shorter. */
static uint64_t
send_limit(const struct rlog *r, const struct rlog_peer *p)
{
    uint64_t change = r->raft.configuration_uncommitted_index;
    if (change == 0 || p->want < change)
        return p->want;
    const struct rlog_member *was = rlog_members_find(&r->members, p->id);
    if (was == NULL || !was->is_voter)
        return p->want;
    const struct raft_server *is = rlog_server(r, p->id);
    return is != NULL && is->role == RAFT_VOTER ? p->want : change - 1;
}

/* Loads the entries for one frame into r->send_entries and returns their number. They
 * start after the index p->sent and end at the index `limit` at the latest. The caller
 * releases their blobs.
 *
 * A frame has a size limit but always gets at least one entry. A configuration change
 * is sent alone (rule G3 in docs/internals/raft.md). */
static uint32_t
collect(struct rlog *r, const struct rlog_peer *p, uint64_t limit)
{
    uint32_t count = 0;
    uint64_t bytes = 0;
    while (count < RLOG_INFLIGHT_ENTRIES && p->sent + count < limit) {
        uint64_t index = p->sent + count + 1;
        if (!rlog_entries_has(&r->log, index))
            break;
        const struct rlog_row *row = rlog_entries_row(&r->log, index);
        if (count > 0 && (bytes + row->size > LIMIT_AE_BYTES || row->type == RLOG_CHANGE))
            break;
        if (!rlog_load_entry(r, index, &r->send_entries[count]))
            break;
        bytes += row->size;
        count++;
        if (row->type == RLOG_CHANGE)
            break;
    }
    return count;
}

static uint64_t
unacknowledged(const struct rlog *r, const struct rlog_peer *p)
{
    assert(p->acked <= p->sent);
    return rlog_entries_bytes(&r->log, p->sent) - rlog_entries_bytes(&r->log, p->acked);
}

void
rlog_send_pending(struct rlog *r, struct rlog_peer *p)
{
    uint64_t limit = send_limit(r, p);
    while (p->sent < limit && rlog_is_leader(r) && !r->is_stopped) {
        uint64_t out = unacknowledged(r, p);
        if (out > 0 && out >= RLOG_PEER_WINDOW_BYTES)
            return;
        uint64_t prev_term = rlog_term_of(r, p->sent);
        uint32_t count = 0;
        if (p->sent == 0 || prev_term != 0)
            count = collect(r, p, limit);
        if (count == 0) {
            /* The entries were trimmed in the meantime, so the Raft library will send a
             * snapshot. */
            p->sent = p->want;
            return;
        }
        if (out == 0)
            p->progress_ms = r->now_ms;
        if (!r->is_stopped)
            send_append(r, p, p->sent, prev_term, r->send_entries, count);
        for (uint32_t i = 0; i < count; i++)
            blob_put(r->send_entries[i].blob);
        p->sent += count;
    }
}

void
rlog_send_heartbeat(struct rlog *r, struct rlog_peer *p)
{
    uint64_t prev = p->sent;
    uint64_t term = rlog_term_of(r, prev);
    if (term == 0)
        prev = 0;
    send_append(r, p, prev, term, NULL, 0);
}

static void
send_entries(struct rlog *r,
             struct rlog_peer *p,
             const struct raft_append_entries *m,
             const struct rlog_source *src)
{
    uint64_t end = m->prev_log_index + m->n_entries;
    uint64_t sent_before = p->sent;
    uint64_t wait_ms = r->options.election_ms + unacknowledged(r, p) / SLOWEST_BYTES_PER_MS;
    bool is_stuck = p->sent > p->acked && r->now_ms - p->progress_ms >= wait_ms;
    /* Resend entries only after a rejection, a reconnect or a long time without
     * progress, because a link otherwise delivers all frames in order. The Raft library
     * itself repeats the same entries at every heartbeat while it searches for the end
     * of a peer's log. */
    if (p->must_rewind || src->rejecting == p->id || m->prev_log_index > p->want || is_stuck) {
        p->must_rewind = false;
        p->sent = sent_before = m->prev_log_index;
        p->want = end;
        p->progress_ms = r->now_ms;
        if (p->acked > p->sent)
            p->acked = p->sent;
    } else if (end > p->want) {
        p->want = end;
    }
    rlog_send_pending(r, p);
    if (p->sent != sent_before || r->is_stopped)
        return;
    /* When a peer has too many unacknowledged entries, the Raft library emits an empty
     * message for every submit. Send at most one per half heartbeat interval. */
    if (src->is_submit && r->now_ms - p->sent_ms < r->options.heartbeat_ms / 2)
        return;
    if (m->prev_log_index <= p->sent)
        send_append(r, p, m->prev_log_index, m->prev_log_term, NULL, 0);
    else
        rlog_send_heartbeat(r, p);
}

static uint8_t
result_flags(const struct rlog *r)
{
    return (uint8_t)((r->is_full ? RLOG_WIRE_FULL : 0) | (rlog_is_slow(r) ? RLOG_WIRE_SLOW : 0) |
                     (r->now_ms < r->busy_until_ms ? RLOG_WIRE_BUSY : 0) |
                     (r->recovery.is_active ? RLOG_WIRE_RECOVERING : 0));
}

void
rlog_send_result(struct rlog *r, uint64_t peer, uint64_t last_log_index)
{
    assert(last_log_index <= r->stored); /* Rule R2. */
    struct raft_append_entries_result m = {
        .version = 2,
        .term = raft_current_term(&r->raft),
        .last_log_index = last_log_index,
    };
    bytes_clear(&r->header);
    rlog_wire_put_append_result(&r->header, &m, r->leader_timestamp_ms, result_flags(r));
    rlog_send_frame(r, peer, RLOG_FRAME_APPEND_RESULT, NULL, 0);
}

static void
send_append_result(struct rlog *r,
                   const struct raft_message *message,
                   const struct rlog_source *src)
{
    struct raft_append_entries_result m = message->append_entries_result;
    /* If this is the reply to an AppendEntries from an older term, clear its indexes,
     * because the Raft library leaves one of them uninitialized (rule G1 in
     * docs/internals/raft.md). No entry was accepted, and the old leader needs only the
     * new term. */
    if (src->is_stale)
        m.rejected = m.last_log_index = 0;
    assert(m.rejected != 0 || m.last_log_index <= r->stored); /* Rule R2. */
    bytes_clear(&r->header);
    rlog_wire_put_append_result(&r->header, &m, src->is_stale ? 0 : r->leader_timestamp_ms,
                                result_flags(r));
    rlog_send_frame(r, message->server_id, RLOG_FRAME_APPEND_RESULT, NULL, 0);
}

static void
send_vote_result(struct rlog *r, const struct raft_message *message)
{
    struct raft_request_vote_result m = message->request_vote_result;
    /* When rejecting a pre-vote from an older term, send this node's term, so that the
     * candidate can adopt it. The Raft library would only echo the candidate's term
     * (rule G10 in docs/internals/raft.md). */
    if (m.pre_vote && !m.vote_granted && m.term < raft_current_term(&r->raft))
        m.term = raft_current_term(&r->raft);
    rlog_wire_put_vote_result(&r->header, &m);
    rlog_send_frame(r, message->server_id, RLOG_FRAME_VOTE_RESULT, NULL, 0);
}

void
rlog_send_message(struct rlog *r, const struct raft_message *m, const struct rlog_source *src)
{
    assert(m->server_id != 0 && m->server_id != r->options.id);
    bytes_clear(&r->header);
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        send_entries(r, rlog_peer(r, m->server_id), &m->append_entries, src);
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        if (!src->is_synthetic)
            send_append_result(r, m, src);
        break;
    case RAFT_REQUEST_VOTE:
        rlog_wire_put_vote(&r->header, &m->request_vote);
        rlog_send_frame(r, m->server_id, RLOG_FRAME_VOTE, NULL, 0);
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        send_vote_result(r, m);
        break;
    case RAFT_INSTALL_SNAPSHOT:
        rlog_peer(r, m->server_id)->requested_index = m->install_snapshot.last_index;
        rlog_offer_start(r, rlog_peer(r, m->server_id), m->install_snapshot.last_index);
        break;
    case RAFT_TIMEOUT_NOW:
        rlog_wire_put_timeout_now(&r->header, &m->timeout_now);
        rlog_send_frame(r, m->server_id, RLOG_FRAME_TIMEOUT_NOW, NULL, 0);
        break;
    }
}
