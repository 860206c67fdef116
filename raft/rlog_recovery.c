/* The restart gate (GATE): a node whose machine crashed may have lost a tail that it
 * had acknowledged as written. It neither votes nor stands until
 *
 *   - it has again what the leader's log had when the leader was asked, committed and
 *     synced: all that this node ever acknowledged and that counts is in there; or
 *   - it has seen, since its start, where the logs of all voters end: then it may vote
 *     for, or be, a candidate at least as good as the best of them (GATE_RELAX); or
 *   - no leader was heard for grace_ms.
 *
 * A node that rejoins after its log was set aside has lost also what it had synced: for
 * it only the first counts (GATE_STRICT). While the gate is closed all is synced.
 *
 * The leader goes on leading. It counts anew what the peer has, from where the peer
 * says that its log ends. */
#include "raft/internal.h"

#include <assert.h>
#include <string.h>

static void
extend_grace(struct rlog *r)
{
    if (r->options.grace_ms != 0 && !r->recovery.is_strict)
        r->recovery.deadline_ms = r->now_ms + r->options.grace_ms;
}

void
rlog_recovery_begin(struct rlog *r)
{
    r->recovery.is_active = true;
    r->recovery.is_strict = r->options.is_rejoining;
    r->recovery.target = r->recovery.target_term = 0;
    r->recovery.deadline_ms = UINT64_MAX;
    extend_grace(r);
    r->recovery.reported_ms = r->now_ms;
}

uint64_t
rlog_members_committed(const struct rlog *r)
{
    return r->members_index;
}

bool
rlog_is_new(const struct rlog *r)
{
    return !r->is_stopped && !r->options.is_rejoining && r->snapshot.index == 0 &&
           r->log.last <= 1 && raft_current_term(&r->raft) <= 1;
}

bool
rlog_mark_empty(struct rlog *r)
{
    if (!rlog_is_new(r))
        return false;
    r->options.is_rejoining = true;
    rlog_recovery_begin(r);
    return true;
}

static bool
as_valid(uint64_t term, uint64_t index, uint64_t than_term, uint64_t than_index)
{
    return term > than_term || (term == than_term && index >= than_index);
}

/* GATE_RELAX: the best of all voters' logs and ours; false while one is unknown. A node
 * without a vote by its own log has lost nothing that counted: what made it one was
 * synced. */
static bool
best_of_all(struct rlog *r, uint64_t *ret_term, uint64_t *ret_index)
{
    uint64_t term = rlog_last_term(r);
    uint64_t index = r->log.last;
    bool has_voters = false;
    if (r->recovery.is_strict)
        return false;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER)
            continue;
        has_voters = true;
        if (s->id == r->options.id)
            continue;
        const struct rlog_peer *p = rlog_peer_find(r, s->id);
        if (p == NULL || !p->has_position)
            return false;
        if (!as_valid(term, index, p->position.last_term, p->position.last_index)) {
            term = p->position.last_term;
            index = p->position.last_index;
        }
    }
    *ret_term = term;
    *ret_index = index;
    return has_voters;
}

bool
rlog_recovery_may_vote(struct rlog *r, uint64_t last_term, uint64_t last_index)
{
    uint64_t term;
    uint64_t index;
    if (!r->recovery.is_active)
        return true;
    return best_of_all(r, &term, &index) &&
           as_valid(last_term, last_index, term, index);
}

/* The library's own timer, which would forget a silent leader, does not fire while the
 * gate is closed: without this a leader that was heard once and is gone would keep the
 * node from voting until the grace has passed. */
bool
rlog_recovery_misses_leader(const struct rlog *r)
{
    return r->recovery.is_active &&
           r->now_ms - r->recovery.heard_ms >= r->options.election_ms;
}

bool
rlog_recovery_may_stand(struct rlog *r)
{
    /* A candidate shows what it has stored. */
    return rlog_recovery_may_vote(r, rlog_term_of(r, r->stored), r->stored);
}

/* GATE_TERM, GATE_END: the target is where the leader's log ended when it said so,
 * after our start. In its own term a leader only appends: what we had acknowledged to
 * it is not after that. And all that was committed before its term is below its first
 * entry, so its word counts only when its log ended in that term. Its commit index
 * would not do: it is low before an entry of its own is committed, and later it can be
 * below what we have lost. */
void
rlog_recovery_heard(struct rlog *r, uint64_t peer, uint64_t term)
{
    const struct rlog_peer *leader = rlog_peer_find(r, peer);
    uint64_t target = 0;
    if (!r->recovery.is_active)
        return;
    extend_grace(r);
    r->recovery.heard_ms = r->now_ms;
    if (leader != NULL && leader->has_position && leader->position.last_term == term)
        target = leader->position.last_index;
    if (target == 0 || r->recovery.target_term == term)
        return;
    r->recovery.target = target;
    r->recovery.target_term = term;
}

static void
finish_recovery(struct rlog *r)
{
    r->recovery.is_active = false;
    if (r->disk->ops->recovery_done != NULL)
        r->disk->ops->recovery_done(r->disk->ctx);
}

void
rlog_recovery_check(struct rlog *r)
{
    if (!r->recovery.is_active || r->is_installing)
        return;
    /* Elected through the relaxed rule: the first commit of the own term opens it. */
    if (rlog_is_leader(r) && rlog_term_of(r, r->commit) == raft_current_term(&r->raft))
        r->recovery.target = r->commit;
    if (r->recovery.target == 0 || r->commit < r->recovery.target ||
        r->synced < r->recovery.target)
        return;
    finish_recovery(r);
    for (int i = 0; i < RLOG_PEERS_MAX; i++)
        if (r->peers[i].is_connected)
            rlog_send_position(r, r->peers[i].id, false);
}

void
rlog_send_position(struct rlog *r, uint64_t peer, bool is_reply)
{
    struct rlog_position position = {
        .last_term = rlog_last_term(r),
        .last_index = r->log.last,
        .is_recovering = r->recovery.is_active,
        .is_reply = is_reply,
    };
    bytes_clear(&r->header);
    rlog_wire_put_position(&r->header, &position);
    rlog_send_frame(r, peer, RLOG_FRAME_POSITION, NULL, 0);
}

/* PROMOTE: a leader gives a stand-by its vote only when it knows that its gate is open.
 * What was said when it opened may have been lost. */
static void
tell_as_stand_by(struct rlog *r)
{
    const struct raft_server *self = rlog_server(r, r->options.id);
    const struct rlog_peer *leader = rlog_peer_find(r, rlog_known_leader(r));
    if (self == NULL || self->role == RAFT_VOTER || leader == NULL ||
        !leader->is_connected ||
        r->now_ms < r->recovery.reported_ms + r->options.election_ms)
        return;
    r->recovery.reported_ms = r->now_ms;
    rlog_send_position(r, leader->id, false);
}

void
rlog_tick_recovery(struct rlog *r)
{
    if (!r->recovery.is_active) {
        tell_as_stand_by(r);
        return;
    }
    if (r->now_ms >= r->recovery.deadline_ms) {
        finish_recovery(r);
        return;
    }
    if (r->now_ms < r->recovery.reported_ms + r->options.heartbeat_ms)
        return;
    bool is_changed = r->recovery.reported_index != r->log.last ||
                      r->recovery.reported_term != rlog_last_term(r);
    uint64_t leader = rlog_known_leader(r); /* its answer is waited for */
    r->recovery.reported_ms = r->now_ms;
    for (int i = 0; i < RLOG_PEERS_MAX; i++) {
        const struct rlog_peer *p = &r->peers[i];
        if (p->is_connected && (is_changed || !p->has_position || p->id == leader))
            rlog_send_position(r, p->id, false);
    }
    r->recovery.reported_index = r->log.last;
    r->recovery.reported_term = rlog_last_term(r);
}

enum status
rlog_found_members(const struct rlog_disk *disk, struct rlog_members *ret_members)
{
    const struct rlog_found *found = &disk->found;
    uint64_t i = found->count;
    *ret_members = found->snapshot.members;
    while (i > 0 && found->entries[i - 1].type != RLOG_CHANGE)
        i--;
    if (i == 0)
        return ret_members->count > 0 ? ST_OK : ST_NOTFOUND;
    struct rlog_entry e;
    enum status st = disk->ops->read(disk->ctx, found->first_index + i - 1, &e);
    if (st == ST_OK) {
        st = rlog_members_decode(rlog_payload(&e), ret_members);
        blob_put(e.blob);
    }
    return st;
}

static bool
is_sole_voter(struct rlog *r)
{
    struct rlog_members members;
    enum status st = rlog_found_members(r->disk, &members);
    if (st == ST_CORRUPT || st == ST_IO)
        rlog_fatal(r, st, "the entry with the members could not be read");
    return st == ST_OK && rlog_members_is_sole_voter(&members, r->options.id);
}

/* ALONE: a sole voter raises its term at each start: the library makes it leader again
 * in the term that it led before, and what it had sent but not written would come a
 * second time, with other contents. */
bool
rlog_raise_term(struct rlog *r, uint64_t *term, uint64_t *vote)
{
    if (*term == 0 || r->is_stopped || !is_sole_voter(r))
        return !r->is_stopped;
    (*term)++;
    *vote = 0;
    enum status st = r->disk->ops->write_term(r->disk->ctx, *term, *vote);
    if (st != ST_OK)
        rlog_fatal(r, st, "the raised term could not be written");
    return st == ST_OK;
}

/* ---- where a peer says that its log ends ----
 *
 * LOST_TAIL: the Raft library never lowers a match index within a term, because Raft's
 * disks lose nothing. After a crash of its machine a peer can lack a tail that it had
 * acknowledged as written, and after its log was set aside it lacks everything: the
 * leader would count for ever what is gone, and not send it again. A new term would mend
 * that, at the price of an election for all clients. So the leader forgets what the peer
 * had confirmed, and begins with it as with a new one.
 *
 * Nothing committed is at risk: the peer does not vote before it has everything again,
 * and to know less of a peer than is true only delays a commit. */

/* The library's row for a peer, which raft.h only names: src/progress.h of 0.22.1,
 * whose source deploy/build-raft pins by its checksum. */
struct raft_progress {
    unsigned short state;
    unsigned short catch_up;
    unsigned short features;
    unsigned short capacity;
    raft_index next_index;
    raft_index match_index;
    raft_time last_send;
    raft_time last_recv;
    struct {
        raft_index index;
        raft_time last_send;
    } snapshot;
};
#define PROGRESS_PROBE 0 /* one message at a time until the peer has confirmed one */

static void
forget(struct rlog *r, struct rlog_peer *p, struct raft_progress *progress)
{
    uint64_t last = p->position.last_index;
    progress->state = PROGRESS_PROBE;
    progress->match_index = 0;
    progress->next_index = (last < r->log.last ? last : r->log.last) + 1;
    progress->snapshot.index = 0;
    p->sent = p->want = p->acked = 0;
    p->must_rewind = true;
    p->progress_ms = r->now_ms;
}

/* Frames of a peer come in order, and a link that is replaced is closed before the new
 * one is read: what the peer had acknowledged was in its log when it sent this. If its
 * log is shorter, that is lost. If it is not, it can still be another one: what had
 * replaced older entries may be what was lost. So one that is gated is counted anew
 * once for each link, whatever it says. */
static void
recount(struct rlog *r, struct rlog_peer *p)
{
    raft_index match = 0;
    bool is_back = p->position.is_recovering && p->must_recount;
    if (p->position.is_recovering)
        p->must_recount = false;
    if (!rlog_is_leader(r) || raft_match_index(&r->raft, p->id, &match) != 0 ||
        match == 0 || (p->position.last_index >= match && !is_back))
        return;
    size_t i = (size_t)(rlog_server(r, p->id) - r->raft.configuration.servers);
    struct raft_progress *progress = &r->raft.leader_state.progress[i];
    assert(progress->match_index == match && progress->next_index > match);
    forget(r, p, progress);
}

void
rlog_recovery_position(struct rlog *r,
                       struct rlog_peer *p,
                       const struct rlog_position *position)
{
    p->has_position = true;
    p->has_recovered = !position->is_recovering;
    p->position = *position;
    recount(r, p);
    if (position->is_recovering && !position->is_reply)
        rlog_send_position(r, p->id, true);
    rlog_fast_boot(r);
}
