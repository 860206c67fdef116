/* Implements the recovering state. The labels GATE, GATE_RELAX and GATE_STRICT name its
 * rules in docs/internals/raft.md. A node's position here means the term and index of
 * its last entry.
 *
 * After a machine crash, a node may have lost entries that it acknowledged without an
 * fsync. It neither votes nor campaigns until one of these conditions holds:
 * - It has committed and synced the leader's log up to the position that the leader
 *   reported. That range includes every relevant entry that the node ever acknowledged.
 * - It has learned the last position of every voter since its start. It may then vote
 *   for, or become, a candidate whose log is at least as recent as the best of them
 *   (GATE_RELAX).
 * - It has had no contact with a leader for grace_ms. It keeps recovering until it uses that
 *   permission, so that the disk can record the one vote that may lose entries.
 *
 * A node whose log was quarantined has also lost synced entries, so only the first
 * condition applies to it (GATE_STRICT). A recovering node fsyncs all entries.
 *
 * A leader stays the leader while a peer recovers. It resets the peer's match index and
 * resumes replication from the position that the peer reports. */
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
rlog_is_new(const struct rlog *r, uint64_t restored_index)
{
    uint64_t index = restored_index != 0 ? restored_index : 1;
    uint64_t term = restored_index != 0 ? r->snapshot.term : 1;
    return !r->is_stopped && !r->options.is_rejoining && r->snapshot.index == restored_index &&
           r->log.last <= index && raft_current_term(&r->raft) <= term;
}

struct history_id
rlog_history_id(const struct rlog *r)
{
    return r->history;
}

bool
rlog_set_history_id(struct rlog *r, struct history_id id, bool must_rejoin)
{
    assert(history_id_is_set(id) && !history_id_is_set(r->history));
    if (r->is_stopped)
        return false;
    enum status st = r->disk->ops->write_history(r->disk->ctx, id, must_rejoin);
    if (st != ST_OK) {
        rlog_fatal(r, st, "the history id could not be written");
        return false;
    }
    r->history = id;
    r->is_stopped = must_rejoin;
    if (r->callbacks.history_cb != NULL)
        r->callbacks.history_cb(r->callbacks.ctx, must_rejoin);
    return !must_rejoin;
}

/* Finds the last term and index of the most up-to-date log among this node and all
 * voters. A recovering node may vote for a candidate whose log is at least that recent
 * (rule GATE_RELAX in docs/internals/raft.md). Returns false if a voter has not
 * reported yet, or if only catching up can end this recovery.
 *
 * Such a vote is also safe if this node's own log lists it as a standby (a member
 * without a vote). It has then lost no entry that counted towards a quorum, because an
 * entry that made it a voter would have been fsynced and survived the crash. */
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
        if (rlog_compare_logs(p->position.last_term, p->position.last_index, term, index) > 0) {
            term = p->position.last_term;
            index = p->position.last_index;
        }
    }
    *ret_term = term;
    *ret_index = index;
    return has_voters;
}

static bool
is_safe_vote(struct rlog *r, uint64_t last_term, uint64_t last_index)
{
    uint64_t term;
    uint64_t index;
    if (!r->recovery.is_active)
        return true;
    return best_of_all(r, &term, &index) &&
           rlog_compare_logs(last_term, last_index, term, index) >= 0;
}

bool
rlog_recovery_may_vote(struct rlog *r, uint64_t last_term, uint64_t last_index)
{
    return is_safe_vote(r, last_term, last_index) || r->now_ms >= r->recovery.deadline_ms;
}

/* The Raft library forgets a silent leader only when its timer fires, and the timer
 * does not fire during recovery. Without this check, a dead leader would prevent the
 * node from voting until the grace period ends. */
bool
rlog_recovery_misses_leader(const struct rlog *r)
{
    return r->recovery.is_active && r->now_ms - r->recovery.heard_ms >= r->options.election_ms;
}

bool
rlog_recovery_may_campaign(struct rlog *r)
{
    /* Use the last stored entry, because a candidate's vote request names that
     * entry. */
    return rlog_recovery_may_vote(r, rlog_term_of(r, r->stored), r->stored);
}

/* Sets the recovery target, the index up to which this node must catch up (rules
 * GATE_TERM and GATE_END in docs/internals/raft.md).
 *
 * The target is the last log index that the leader has reported since this node
 * started. A leader only appends within its term, so this node cannot have acknowledged
 * a later entry to it before the crash. The report counts only if the leader's last
 * entry is from its own term, because all entries that earlier leaders committed then
 * precede it.
 *
 * The leader's commit index would not be a safe target. It is low until an entry of the
 * new term commits, and even then it can be below the entries that this node lost. */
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
    /* Only catching up ends a strict recovery (rule GATE_STRICT in docs/internals/raft.md). */
    assert(!r->recovery.is_strict || (r->recovery.target != 0 && r->synced >= r->recovery.target));
    r->recovery.is_active = false;
    if (r->disk->ops->recovery_done != NULL)
        r->disk->ops->recovery_done(r->disk->ctx);
}

void
rlog_recovery_voted(struct rlog *r, uint64_t last_term, uint64_t last_index)
{
    if (r->now_ms < r->recovery.deadline_ms || is_safe_vote(r, last_term, last_index))
        return;
    if (r->disk->ops->voted_after_grace != NULL)
        r->disk->ops->voted_after_grace(r->disk->ctx);
    finish_recovery(r);
}

void
rlog_recovery_check(struct rlog *r)
{
    if (!r->recovery.is_active || r->is_installing)
        return;
    /* A node that was elected while it was recovering has no leader to catch up with.
     * It ends its recovery at the first commit of its own term (rule GATE_RELAX in
     * docs/internals/raft.md). */
    if (rlog_is_leader(r) && rlog_term_of(r, r->commit) == raft_current_term(&r->raft))
        r->recovery.target = r->commit;
    if (r->recovery.target == 0 || r->commit < r->recovery.target || r->synced < r->recovery.target)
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

uint64_t
rlog_recovery_deadline(const struct rlog *r)
{
    if (!r->recovery.is_active)
        return UINT64_MAX;
    return r->recovery.reported_ms + r->options.heartbeat_ms;
}

void
rlog_tick_recovery(struct rlog *r)
{
    if (!r->recovery.is_active)
        return;
    if (r->now_ms < r->recovery.reported_ms + r->options.heartbeat_ms)
        return;
    bool is_changed =
        r->recovery.reported_index != r->log.last || r->recovery.reported_term != rlog_last_term(r);
    /* Send this node's last term and index to the leader even if they have not changed.
     * The leader's reply supplies the index up to which this node must catch up. */
    uint64_t leader = rlog_known_leader(r);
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
        rlog_fatal(r, st, "the membership entry could not be read");
    return st == ST_OK && rlog_members_is_sole_voter(&members, r->options.id);
}

/* A sole voter increments its term at every start (rule ALONE in
 * docs/internals/raft.md). Otherwise the Raft library would make it leader again in its
 * old term. If it had sent entries to non-voting members without writing them itself,
 * it would then reuse their index and term for different contents. */
bool
rlog_raise_term(struct rlog *r, uint64_t *term, uint64_t *vote)
{
    if (*term == 0 || r->is_stopped || !is_sole_voter(r))
        return !r->is_stopped;
    (*term)++;
    *vote = 0;
    enum status st = r->disk->ops->write_term(r->disk->ctx, *term, *vote);
    if (st != ST_OK)
        rlog_fatal(r, st, "the incremented term could not be written");
    return st == ST_OK;
}

/* ---- Peers' reports of their last term and index ----
 *
 * A peer can lose unsynced entries in a machine crash, and it loses all entries when
 * its corrupt log is quarantined. Raft assumes that disks lose nothing, so within a
 * term the Raft library never lowers a match index, the last index that a peer has
 * acknowledged. The leader would continue to count the lost entries and never resend
 * them.
 *
 * A new term would fix that, but an election delays all clients. The leader therefore
 * resets the peer's match index and treats it as a new follower (rule LOST_TAIL in
 * docs/internals/raft.md).
 *
 * This cannot endanger committed entries. The peer does not vote until it has caught
 * up, and a match index that is too low only delays commits. */

/* The Raft library's replication state for a peer, which raft.h only declares. This is
 * a copy from src/progress.h of version 0.22.1, which deploy/build-raft pins by
 * checksum. */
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
/* The Raft library's state for a peer to which it sends one message at a time, until
 * the peer acknowledges one. */
#define PROGRESS_PROBE 0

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

/* Resets a peer's match index, the last index that it has acknowledged, if the peer may
 * have lost entries. There are two cases:
 * - The peer reports a last index below its match index. This proves a loss and cannot
 *   be an outdated report, because frames arrive in order and an old link is closed
 *   before its replacement is read.
 * - The peer reports for the first time on this link that it is recovering. Its log can
 *   be long enough and still differ, because the lost entries may have replaced older
 *   ones. */
static void
recount(struct rlog *r, struct rlog_peer *p)
{
    raft_index match = 0;
    bool is_back = p->position.is_recovering && p->must_reset_match;
    if (p->position.is_recovering)
        p->must_reset_match = false;
    if (!rlog_is_leader(r) || raft_match_index(&r->raft, p->id, &match) != 0 || match == 0 ||
        (p->position.last_index >= match && !is_back))
        return;
    size_t i = (size_t)(rlog_server(r, p->id) - r->raft.configuration.servers);
    struct raft_progress *progress = &r->raft.leader_state.progress[i];
    assert(progress->match_index == match && progress->next_index > match);
    forget(r, p, progress);
}

void
rlog_recovery_position(struct rlog *r, struct rlog_peer *p, const struct rlog_position *position)
{
    p->has_position = true;
    p->has_recovered = !position->is_recovering;
    p->position = *position;
    recount(r, p);
    if (position->is_recovering && !position->is_reply)
        rlog_send_position(r, p->id, true);
    rlog_fast_boot(r);
}
