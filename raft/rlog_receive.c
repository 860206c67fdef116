/* Converts frames from peers to events for the Raft library. raft/wire.h validates each
 * frame in isolation. This file adds the checks that depend on the node's state, and
 * the workarounds for input that the library mishandles. */
#include "raft/internal.h"

#include <assert.h>
#include <string.h>

static const char peer_address[] = "peer";
static const char snapshot_conflict[] = "the local snapshot conflicts with the leader's log";

static bool
term_is_sane(const struct rlog *r, uint64_t term)
{
    return term <= raft_current_term(&r->raft) + RLOG_TERM_AHEAD_MAX;
}

static void
feed(struct rlog *r, uint64_t peer, struct raft_message *m, const struct rlog_source *src)
{
    struct raft_event event;
    memset(&event, 0, sizeof event);
    m->server_id = peer;
    m->server_address = peer_address;
    event.type = RAFT_RECEIVE;
    event.receive.message = m;
    rlog_step(r, &event, src);
}

/* Reports the previous configuration change to the Raft library as committed, before
 * the library receives the next change (rule G13 in docs/internals/raft.md). The
 * library retains only one uncommitted change and forgets it when the next arrives.
 *
 * A leader proposes a change only after the previous change is committed. An
 * AppendEntries that starts with a change therefore proves that commit, provided that
 * it continues this node's log after the previous change. */
static void
commit_earlier_change(struct rlog *r, const struct raft_append_entries *ae)
{
    struct rlog_members members;
    uint64_t index = r->raft.configuration_uncommitted_index;
    if (index == 0 || index > ae->prev_log_index ||
        rlog_term_of(r, ae->prev_log_index) != ae->prev_log_term)
        return;
    (void)rlog_newest_members(r, &members);
    rlog_report_change(r, index, &members);
}

/* Passes one AppendEntries with in_entries[from, from + count) to the Raft library. */
static void
feed_append(struct rlog *r,
            uint64_t peer,
            const struct raft_append_entries *ae,
            uint32_t from,
            uint32_t count)
{
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_APPEND_ENTRIES;
    m.append_entries = *ae;
    m.append_entries.entries = r->raft_entries;
    m.append_entries.n_entries = count;
    if (from > 0) {
        m.append_entries.prev_log_index = r->in_entries[from - 1].index;
        m.append_entries.prev_log_term = r->in_entries[from - 1].term;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct rlog_entry *e = &r->in_entries[from + i];
        struct raft_entry *out = &r->raft_entries[i];
        out->term = e->term;
        out->type = (enum raft_entry_type)e->type;
        out->batch = rlog_heap_batch();
        out->buf.base = e->size > 0 ? e->blob->data + e->offset : rlog_heap_batch();
        out->buf.len = e->size > 0 ? e->size : RLOG_NO_PAYLOAD_BYTES;
    }
    struct rlog_source src = {
        .raft_entries = r->raft_entries,
        .entries = r->in_entries + from,
        .is_stale = ae->term < raft_current_term(&r->raft),
    };
    if (count > 0 && src.entries[0].type == RLOG_CHANGE && !src.is_stale)
        commit_earlier_change(r, &m.append_entries);
    feed(r, peer, &m, &src);
}

/* Returns true if an AppendEntries must be dropped because it has entries that this
 * node has already trimmed from its log. The Raft library would wrongly append them as
 * new entries (rule G6 in docs/internals/raft.md).
 *
 * Instead, this function acknowledges an index that both nodes know to be committed,
 * and the leader continues from there. That is safe because the leader has all
 * committed entries. */
static bool
is_below_log(struct rlog *r, uint64_t peer, const struct raft_append_entries *ae)
{
    if (ae->n_entries == 0 || ae->prev_log_index + 1 >= r->log.first)
        return false;
    uint64_t known = ae->leader_commit < r->commit ? ae->leader_commit : r->commit;
    if (known > r->stored)
        known = r->stored;
    if (ae->term == raft_current_term(&r->raft) && rlog_known_leader(r) == peer &&
        known > ae->prev_log_index && !r->is_installing)
        rlog_send_result(r, peer, known);
    return true;
}

/* Returns true if the leader's entry with the given index and term conflicts with this
 * node's snapshot (rule AHEAD in docs/internals/raft.md). Terms never decrease along a
 * log. If the snapshot covers that index but ends in an older term, the leader
 * therefore lacks an entry that was committed here.
 *
 * Without this check, is_below_log() would silently drop the leader's messages for as
 * long as the leader's log is shorter than the snapshot. */
static bool
contradicts_snapshot(const struct rlog *r, uint64_t index, uint64_t term)
{
    const struct rlog_snapshot_meta *s = &r->snapshot;
    if (index > s->index)
        return false;
    return term > s->term || (index == s->index && term != s->term);
}

/* Returns true if an AppendEntries conflicts with this node's snapshot. It passes the
 * message's last entry at or below the snapshot's index to contradicts_snapshot(). */
static bool
is_behind_snapshot(const struct rlog *r, const struct raft_append_entries *ae)
{
    const struct rlog_snapshot_meta *s = &r->snapshot;
    uint64_t at = ae->prev_log_index + ae->n_entries;
    if (at > s->index)
        at = s->index;
    if (at < ae->prev_log_index)
        return false;
    uint64_t term = at == ae->prev_log_index ? ae->prev_log_term
                                             : r->in_entries[at - ae->prev_log_index - 1].term;
    return contradicts_snapshot(r, at, term);
}

static enum status
receive_append(struct rlog *r, uint64_t peer, struct blob *frame)
{
    struct raft_append_entries ae;
    uint64_t timestamp_ms;
    enum status st = rlog_wire_get_append(frame, &ae, &timestamp_ms, r->in_entries);
    uint64_t term = raft_current_term(&r->raft);
    if (st != ST_OK || !term_is_sane(r, ae.term) || (rlog_is_leader(r) && ae.term == term))
        return ST_INVALID;
    if (ae.term >= term && !rlog_detect_heard(r, peer, ae.term, timestamp_ms))
        return ST_OK;
    if (ae.term >= term && is_behind_snapshot(r, &ae)) {
        rlog_fatal(r, ST_CONFLICT, snapshot_conflict);
        return ST_OK;
    }
    if (is_below_log(r, peer, &ae))
        return ST_OK;
    /* The leader may still believe that this node has entries that the node has lost.
     * The leader then ignores ordinary rejections, so the node reports the end of its
     * log instead (rule LOST_TAIL in docs/internals/raft.md). */
    if (ae.term >= term && ae.prev_log_index > r->log.last)
        rlog_send_position(r, peer, true);
    /* Split the message so that each configuration change is the first entry of its
     * part. The Raft library records a change under the index of the first new entry in
     * the message (rule G3 in docs/internals/raft.md). */
    uint32_t from = 0;
    do {
        uint32_t end = from + 1;
        while (end < ae.n_entries && r->in_entries[end].type != RLOG_CHANGE)
            end++;
        if (end > ae.n_entries)
            end = ae.n_entries;
        feed_append(r, peer, &ae, from, end - from);
        from = end;
    } while (from < ae.n_entries && !r->is_stopped);
    if (!r->is_stopped && ae.term >= term)
        rlog_recovery_heard(r, peer, ae.term);
    return ST_OK;
}

/* Corrects a peer's rejection of an AppendEntries before the Raft library sees it (rule
 * G4 in docs/internals/raft.md). Returns false if the rejection must be dropped.
 *
 * A rejection can report a last index below the index that the peer has already
 * acknowledged (its match index). That happens if the rejection is late or duplicated,
 * or if the peer has trimmed its log. The library would abort in that case, so this
 * function raises the reported index to the match index. */
static bool
bound_rejection(struct rlog *r, uint64_t peer, struct raft_append_entries_result *m)
{
    raft_index match = 0;
    if (m->rejected == 0 || raft_match_index(&r->raft, peer, &match) != 0 ||
        m->last_log_index >= match)
        return true;
    if (m->rejected <= match)
        return false;
    m->last_log_index = match;
    return true;
}

static void
record_reply(struct rlog *r,
             struct rlog_peer *p,
             const struct raft_append_entries_result *m,
             uint64_t timestamp_ms)
{
    rlog_detect_replied(r, p, timestamp_ms);
    if (m->rejected != 0 || m->last_log_index <= p->acked)
        return;
    p->acked = m->last_log_index;
    p->progress_ms = r->now_ms;
    rlog_retention_acked(r, p);
    /* The peer has rejected the entries that were sent before its snapshot (rule CONTINUE in
     * docs/internals/raft.md). */
    if (p->requested_index != 0)
        p->must_rewind = true;
    if (p->sent < p->acked)
        p->sent = p->acked;
    if (p->want < p->sent)
        p->want = p->sent;
    /* The Raft library's window of entries would limit a distant standby to that many in each round
     * trip. Only RLOG_PEER_WINDOW_BYTES applies to it once it accepts entries. */
    if (!p->must_rewind && rlog_lacks_vote(r, p->id))
        p->want = r->log.last;
}

/* Ends the snapshot transfer to a peer that has acknowledged an entry from which the log continues
 * (rule RETAIN in docs/internals/raft.md). If the Raft library has requested a newer snapshot, it
 * may wait for that one until a timeout. A rejection of that snapshot's index ends the wait. */
static void
continue_from_log(struct rlog *r, struct rlog_peer *p, const struct raft_message *acknowledgement)
{
    struct raft_message m = *acknowledgement;
    struct raft_append_entries_result *result = &m.append_entries_result;
    if (p->requested_index == 0 || result->rejected != 0 || result->last_log_index != p->acked ||
        rlog_term_of(r, p->acked) == 0)
        return;
    result->rejected = p->requested_index;
    p->requested_index = 0;
    rlog_offer_stop(r, p);
    if (result->rejected > p->acked && bound_rejection(r, p->id, result))
        feed(r, p->id, &m, &(struct rlog_source){.rejecting = p->id});
}

static enum status
receive_append_result(struct rlog *r, uint64_t peer, struct slice body)
{
    struct raft_message m;
    uint64_t timestamp_ms;
    uint8_t flags;
    memset(&m, 0, sizeof m);
    m.type = RAFT_APPEND_ENTRIES_RESULT;
    struct raft_append_entries_result *result = &m.append_entries_result;
    if (rlog_wire_get_append_result(body, result, &timestamp_ms, &flags) != ST_OK ||
        !term_is_sane(r, result->term))
        return ST_INVALID;
    if (!rlog_is_leader(r))
        return ST_OK;
    struct rlog_peer *p = rlog_peer(r, peer);
    struct rlog_source src = {0};
    if (result->term == raft_current_term(&r->raft)) {
        /* Reject an acknowledgement beyond this leader's last entry, because no peer
         * can have stored more of this term's log than its leader (rule G1 in
         * docs/internals/raft.md). */
        if (result->rejected == 0 && result->last_log_index > r->log.last)
            return ST_INVALID;
        p->has_reported = true;
        p->has_recovered = (flags & RLOG_WIRE_RECOVERING) == 0;
        p->is_full = (flags & RLOG_WIRE_FULL) != 0;
        p->is_slow = (flags & RLOG_WIRE_SLOW) != 0;
        if (p->is_slow)
            p->slow_at_ms = r->now_ms;
        p->is_busy = (flags & RLOG_WIRE_BUSY) != 0;
        if (p->is_busy)
            p->busy_at_ms = r->now_ms;
        record_reply(r, p, result, timestamp_ms);
        if (!bound_rejection(r, peer, result))
            return ST_OK;
        src.rejecting = result->rejected != 0 ? peer : 0;
    }
    feed(r, peer, &m, &src);
    if (rlog_is_leader(r) && result->term == raft_current_term(&r->raft))
        continue_from_log(r, p, &m);
    rlog_send_pending(r, p);
    /* Until an entry of this term is committed, also send the peer this leader's last
     * term and index. The peer needs them to detect a conflict with its snapshot (rule
     * AHEAD in docs/internals/raft.md). AppendEntries messages may not reveal that
     * conflict, because the leader sends ever older entries while it searches for the
     * point where the logs match. */
    if (rlog_is_leader(r) && !r->is_stopped &&
        rlog_term_of(r, r->commit) != raft_current_term(&r->raft))
        rlog_send_position(r, peer, true);
    return ST_OK;
}

void
rlog_feed_contact(struct rlog *r, uint64_t peer)
{
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_APPEND_ENTRIES_RESULT;
    m.append_entries_result.version = 2;
    m.append_entries_result.term = raft_current_term(&r->raft);
    feed(r, peer, &m, NULL);
}

/* Passes a vote request to the Raft library, and lets this node vote even if its own
 * configuration lists it as a standby (a member without a vote). The candidate's
 * configuration decides who votes, and it may contain a promotion that has not reached
 * this node (rule STANDBY in docs/internals/raft.md).
 *
 * The library would refuse that vote, which could block all elections. It also never
 * lets a standby forget a silent leader. This function overrides both behaviours. */
static void
feed_vote(struct rlog *r, uint64_t peer, struct raft_message *m)
{
    struct raft_server *self = rlog_server(r, r->options.id);
    if (self == NULL || self->role == RAFT_VOTER) {
        feed(r, peer, m, NULL);
        return;
    }
    int role = self->role;
    if (r->now_ms - r->leader_heard_ms >= r->options.election_ms)
        m->request_vote.disrupt_leader = true;
    self->role = RAFT_VOTER;
    /* A vote request never changes the configuration, so the pointer `self` stays
     * valid. */
    feed(r, peer, m, NULL);
    self->role = role;
}

/* A recovering candidate has judged its own candidacy, and may know more voters' logs than this node. */
static bool
is_recovering(struct rlog *r, uint64_t peer)
{
    const struct rlog_peer *p = rlog_peer_find(r, peer);
    return p != NULL && p->has_position && p->position.is_recovering;
}

static enum status
receive_vote(struct rlog *r, uint64_t peer, struct slice body)
{
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_REQUEST_VOTE;
    if (rlog_wire_get_vote(body, &m.request_vote) != ST_OK ||
        !term_is_sane(r, m.request_vote.term) || m.request_vote.candidate_id != peer)
        return ST_INVALID;
    if (!rlog_recovery_may_vote(r, m.request_vote.last_log_term, m.request_vote.last_log_index))
        return ST_OK;
    if (rlog_recovery_misses_leader(r))
        m.request_vote.disrupt_leader = true;
    feed_vote(r, peer, &m);
    if (r->is_stopped)
        return ST_OK;
    if (m.request_vote.pre_vote)
        rlog_fast_on_prevote(r, &m.request_vote);
    else if (raft_voted_for(&r->raft) == peer &&
             raft_current_term(&r->raft) == m.request_vote.term && !is_recovering(r, peer))
        rlog_recovery_voted(r, m.request_vote.last_log_term, m.request_vote.last_log_index);
    return ST_OK;
}

static enum status
receive_vote_result(struct rlog *r, uint64_t peer, struct slice body)
{
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_REQUEST_VOTE_RESULT;
    if (rlog_wire_get_vote_result(body, &m.request_vote_result) != ST_OK ||
        !term_is_sane(r, m.request_vote_result.term))
        return ST_INVALID;
    /* Ignore a vote result unless this node is a candidate. In any other state, the
     * Raft library would read fields that are valid only for a candidate (rule G11 in
     * docs/internals/raft.md). */
    if (r->raft.state != RAFT_CANDIDATE)
        return ST_OK;
    /* Reject a granted vote whose term is too high for any request that this node has
     * sent. Such a pre-vote result would fail an assertion in the Raft library. */
    if (m.request_vote_result.vote_granted &&
        m.request_vote_result.term > raft_current_term(&r->raft) + 1)
        return ST_INVALID;
    if (m.request_vote_result.pre_vote && m.request_vote_result.vote_granted && rlog_is_yielding(r))
        return ST_OK;
    feed(r, peer, &m, NULL);
    if (!r->is_stopped)
        rlog_fast_on_result(r, &m.request_vote_result);
    return ST_OK;
}

static enum status
receive_timeout_now(struct rlog *r, uint64_t peer, struct slice body)
{
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_TIMEOUT_NOW;
    if (rlog_wire_get_timeout_now(body, &m.timeout_now) != ST_OK ||
        !term_is_sane(r, m.timeout_now.term))
        return ST_INVALID;
    /* Ignore the leadership transfer if this node is recovering from a crash, because
     * it may have lost entries (rule GATE in docs/internals/raft.md). */
    if (r->recovery.is_active)
        return ST_OK;
    feed(r, peer, &m, NULL);
    return ST_OK;
}

static enum status
receive_position(struct rlog *r, uint64_t peer, struct slice body)
{
    struct rlog_position position;
    if (rlog_wire_get_position(body, &position) != ST_OK)
        return ST_INVALID;
    if (peer == rlog_known_leader(r) && position.last_term == raft_current_term(&r->raft) &&
        contradicts_snapshot(r, position.last_index, position.last_term))
        rlog_fatal(r, ST_CONFLICT, snapshot_conflict);
    else
        rlog_recovery_position(r, rlog_peer(r, peer), &position);
    return ST_OK;
}

static enum status
receive_offer(struct rlog *r, uint64_t peer, struct slice body)
{
    struct rlog_snapshot_meta meta;
    uint64_t term;
    if (rlog_wire_get_offer(body, &term, &meta) != ST_OK || !term_is_sane(r, term) ||
        (rlog_is_leader(r) && term == raft_current_term(&r->raft)))
        return ST_INVALID;
    rlog_receive_offer(r, peer, term, &meta);
    return ST_OK;
}

static enum status
receive_chunk(struct rlog *r, uint64_t peer, struct blob *frame)
{
    struct rlog_chunk chunk;
    if (rlog_wire_get_chunk(blob_slice(frame), &chunk) != ST_OK)
        return ST_INVALID;
    rlog_receive_chunk(r, peer, &chunk, frame);
    return ST_OK;
}

static enum status
receive_snapshot_ack(struct rlog *r, uint64_t peer, struct slice body)
{
    struct rlog_snapshot_ack ack;
    if (rlog_wire_get_snapshot_ack(body, &ack) != ST_OK)
        return ST_INVALID;
    rlog_offer_replied(r, rlog_peer(r, peer), &ack);
    return ST_OK;
}

static enum status
receive(struct rlog *r, uint64_t peer, enum rlog_frame_kind kind, struct blob *frame)
{
    struct slice body = blob_slice(frame);
    /* A blank node has forgotten its term, so it cannot recognize a deposed leader (rule
     * BLANK in docs/internals/raft.md). */
    if (rlog_is_blank(r) && kind != RLOG_FRAME_HISTORY)
        return ST_OK;
    switch (kind) {
    case RLOG_FRAME_APPEND:
        return receive_append(r, peer, frame);
    case RLOG_FRAME_APPEND_RESULT:
        return receive_append_result(r, peer, body);
    case RLOG_FRAME_VOTE:
        return receive_vote(r, peer, body);
    case RLOG_FRAME_VOTE_RESULT:
        return receive_vote_result(r, peer, body);
    case RLOG_FRAME_TIMEOUT_NOW:
        return receive_timeout_now(r, peer, body);
    case RLOG_FRAME_POSITION:
        return receive_position(r, peer, body);
    case RLOG_FRAME_SNAPSHOT_OFFER:
        return receive_offer(r, peer, body);
    case RLOG_FRAME_SNAPSHOT_CHUNK:
        return receive_chunk(r, peer, frame);
    case RLOG_FRAME_SNAPSHOT_ACK:
        return receive_snapshot_ack(r, peer, body);
    case RLOG_FRAME_PROBE:
        return rlog_receive_probe(r, peer, body);
    case RLOG_FRAME_HISTORY:
        return rlog_receive_history(r, peer, body);
    }
    return ST_INVALID; /* The frame kind is unknown to this version. */
}

enum status
rlog_receive(struct rlog *r, uint64_t peer, uint8_t kind, struct blob *frame, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped)
        return ST_CLOSED;
    if (peer == 0 || peer == r->options.id)
        return ST_INVALID;
    enum status st = receive(r, peer, (enum rlog_frame_kind)kind, frame);
    rlog_settle(r);
    return st;
}

/* Advances the commit index by passing the Raft library the heartbeat that the leader
 * would send. That is safe if this node's log ends with an entry of the leader's term,
 * because the two logs then match up to that entry (rule HEARD_COMMIT in
 * docs/internals/raft.md). */
void
rlog_learn_commit(struct rlog *r, const struct rlog_commit *commit, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    uint64_t index = commit->index < r->stored ? commit->index : r->stored;
    if (r->is_stopped || r->is_installing || index <= r->commit || rlog_is_leader(r) ||
        commit->term != raft_current_term(&r->raft) || commit->leader != rlog_known_leader(r) ||
        rlog_term_of(r, r->log.last) != commit->term)
        return;
    struct raft_message m;
    memset(&m, 0, sizeof m);
    m.type = RAFT_APPEND_ENTRIES;
    m.append_entries.term = m.append_entries.prev_log_term = commit->term;
    m.append_entries.prev_log_index = r->log.last;
    m.append_entries.leader_commit = index;
    feed(r, commit->leader, &m, &(struct rlog_source){.is_synthetic = true});
    rlog_settle(r);
}
