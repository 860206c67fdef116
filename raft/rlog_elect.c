/* Fires election timeouts and implements the fast election, which starts without
 * waiting for the timeout. E denotes the election timeout. The Raft library's timer
 * normally fires E to 2E after the last message from the leader.
 *
 * If the leader's process dies, connections to it are refused, and a follower does not
 * wait. After a random 0 to 20 ms, it advances the Raft library's clock to the timer's
 * deadline and fires the timer. The first candidate is rejected by the nodes that still
 * know a leader. The second candidate gets the vote of the first and wins. A rejected
 * candidate retries a few times at intervals of 15 to 40 ms. The pre-vote ensures that
 * a node that has only lost its own link does not disrupt a live leader.
 *
 * If the leader's machine fails, no connection is reset, and the fast election starts
 * after the suspicion time (rlog_detect.c). If that time has grown beyond E, the first
 * follower may wait for the library's timer. Another follower that receives its pre-vote
 * request and has had no contact with the leader for E then also fires its timer.
 *
 * A real vote needs fsyncs on the candidate and then on the voters. A fast retry restarts
 * it only after a refusal, and its timeout grows with the duration of those fsyncs.
 *
 * When an entire cluster starts, there is no leader to wait for. The node with the most
 * up-to-date log campaigns as soon as a majority is connected. So does a node that has
 * lost its majority.
 *
 * After this process or its virtual machine was suspended, its timer has expired
 * although the leader may be healthy. A follower therefore waits for another E. A
 * leader sends heartbeats and waits E/2 for the replies (rule LISTEN in
 * docs/internals/raft.md).
 *
 * The three enums below name the states of the node's campaign, of its fast election and of the
 * library's timer. Each state is computed when it is needed, because the clock, the disk and the
 * library can all change it without a call to this file. */
#include "base/minmax.h"
#include "raft/internal.h"

#include <assert.h>
#include <string.h>

/* The first attempt of a fast election waits for a random time below this, unless the leader has
 * been silent for the suspicion time. */
#define START_SPREAD_MS 21
/* Further attempts wait for the minimum plus a random time below the spread. */
#define RETRY_MIN_MS    15
#define RETRY_SPREAD_MS 26
/* The number of attempts if the leader has probably failed. */
#define TRIES_FAILOVER  10
/* The number of attempts if this node knows no leader, although there may be one. */
#define TRIES_NO_LEADER 3
/* The number of attempts if another follower has begun the election. */
#define TRIES_JOIN      1
/* Frames from a dead leader can remain in socket buffers for this long. */
#define LEFTOVER_MS     50
/* A slow write of the vote lengthens an election by at most this many election timeouts. */
#define SLOW_WRITE_MAX  2
/* Late votes lengthen an election by at most this many election timeouts. */
#define BACKOFF_MAX     8
/* An election is lengthened only by more than one of this many parts of the election timeout. */
#define EXTENSION_PARTS 4

/*   NONE ──timeout──► PRE_VOTE ──majority──► VOTE ──refusal──► REFUSED
 *                        ▲                    │                  │
 *                        └───── timeout ──────┴─── or attempt ───┘
 *
 * A majority of real votes, a leader or a newer term ends the campaign. */
enum campaign {
    CAMPAIGN_NONE,     /* The node is a follower or the leader. */
    CAMPAIGN_PRE_VOTE, /* The node asks whether it could win, and has not raised its term. */
    CAMPAIGN_VOTE,     /* The node has raised its term, and no voter has refused it. */
    CAMPAIGN_REFUSED,  /* A voter has refused the real vote, which may therefore be split. */
};

enum fast_state {
    FAST_IDLE,    /* No fast election is in progress. */
    FAST_OVER,    /* It has succeeded, expired or become unnecessary. */
    FAST_WAITING, /* Its next attempt is not due yet. */
    FAST_BLOCKED, /* The attempt is due, but must wait for this node's disk or those of the voters. */
    FAST_DUE,
};

enum timer_state {
    TIMER_RUNNING,
    TIMER_LISTENING, /* The timer has expired, but the node has just resumed (rule LISTEN). */
    TIMER_PAUSED,    /* The timer has expired, but has just fired (rule G8). */
    TIMER_GATED,     /* The timer has expired, but the node may not campaign (rule GATE). */
    TIMER_DUE,
};

int
rlog_compare_logs(uint64_t a_term, uint64_t a_index, uint64_t b_term, uint64_t b_index)
{
    if (a_term != b_term)
        return a_term < b_term ? -1 : 1;
    return a_index < b_index ? -1 : a_index > b_index;
}

/* --- The campaign and the library's timer --- */

static uint64_t
raft_clock(const struct rlog *r)
{
    return r->now_ms + r->clock_offset_ms;
}

/* Returns the time at which the Raft library's timer is due, in milliseconds of this
 * node's clock. */
static uint64_t
timer_due(const struct rlog *r)
{
    uint64_t due = raft_timeout(&r->raft);
    return max_u64(due > r->clock_offset_ms ? due - r->clock_offset_ms : 0, r->vote.until_ms);
}

static enum campaign
campaign(const struct rlog *r)
{
    if (r->raft.state != RAFT_CANDIDATE)
        return CAMPAIGN_NONE;
    if (r->raft.candidate_state.in_pre_vote)
        return CAMPAIGN_PRE_VOTE;
    return r->vote.is_refused ? CAMPAIGN_REFUSED : CAMPAIGN_VOTE;
}

void
rlog_vote_stored(struct rlog *r)
{
    r->vote.began_ms = r->now_ms;
    r->vote.is_unmeasured = true;
    r->vote.is_refused = false;
}

/* Restarts the election timeout after a slow write of the term and vote, and adds the
 * time that the other nodes probably need for their writes. */
static void
extend_vote(struct rlog *r)
{
    uint64_t election_ms = r->options.election_ms;
    uint64_t write_ms = min_u64(r->now_ms - r->vote.began_ms, SLOW_WRITE_MAX * election_ms);
    uint64_t extra_ms = write_ms + r->vote.backoff_ms;
    r->vote.is_unmeasured = false;
    if (extra_ms > election_ms / EXTENSION_PARTS && rlog_known_leader(r) == 0)
        r->vote.until_ms =
            r->now_ms + election_ms + extra_ms + rlog_random(r, election_ms + extra_ms);
}

/* Postpones the election timeout after this process was suspended, so that frames from
 * the peers can arrive first. A follower gets no extension if it has not heard from its
 * leader since the previous suspension. Repeated suspensions therefore cannot hide a
 * dead leader. */
static void
listen_first(struct rlog *r)
{
    bool is_leader = rlog_is_leader(r);
    uint64_t wait_ms = r->options.election_ms;
    bool was_heard = r->leader_heard_ms + wait_ms >= r->listen_until_ms;
    if (r->is_stopped || rlog_known_leader(r) == 0 || !(is_leader || was_heard))
        return;
    r->listen_until_ms = r->now_ms + (is_leader ? wait_ms / 2 : wait_ms);
    rlog_send_heartbeats(r);
}

void
rlog_update_time(struct rlog *r, uint64_t now_ms)
{
    /* The Raft library asserts that time never goes backwards. */
    if (now_ms <= r->now_ms)
        return;
    /* This function normally runs at least once per heartbeat interval. A gap of more
     * than half the election timeout therefore means that the process was suspended. */
    bool was_suspended = now_ms - r->now_ms > r->options.election_ms / 2;
    r->now_ms = now_ms;
    if (r->vote.is_unmeasured)
        extend_vote(r);
    if (was_suspended)
        listen_first(r);
}

/* Passes a RAFT_TIMEOUT event to the Raft library. */
static void
fire_timeout(struct rlog *r)
{
    struct raft_event event;
    memset(&event, 0, sizeof event);
    assert(rlog_is_leader(r) || rlog_recovery_may_campaign(r)); /* Rule GATE. */
    event.type = RAFT_TIMEOUT;
    r->fired_ms = r->now_ms;
    rlog_step(r, &event, NULL);
}

static enum timer_state
timer_state(struct rlog *r)
{
    if (r->now_ms < timer_due(r))
        return TIMER_RUNNING;
    if (r->now_ms < r->listen_until_ms)
        return TIMER_LISTENING;
    /* On a node that takes no part in elections, the Raft library's deadline stays in the past
     * (rule G8 in docs/internals/raft.md). */
    if (r->fired_ms != 0 && r->now_ms < r->fired_ms + RLOG_TIMEOUT_PAUSE_MS)
        return TIMER_PAUSED;
    return rlog_is_leader(r) || rlog_recovery_may_campaign(r) ? TIMER_DUE : TIMER_GATED;
}

/* --- The fast election --- */

/* Starts a fast election that makes at most `tries` attempts, the first of them after wait_ms. */
static void
fast_start(struct rlog *r, uint64_t wait_ms, uint32_t tries)
{
    if (!rlog_recovery_may_campaign(r))
        return;
    r->fast = (struct rlog_fast_election){
        .is_active = true,
        .began_ms = r->now_ms,
        .next_ms = r->now_ms + wait_ms,
        .tries_left = tries,
        .term = raft_current_term(&r->raft),
    };
}

void
rlog_fast_on_suspicion(struct rlog *r)
{
    if (!r->fast.is_active)
        fast_start(r, 0, TRIES_FAILOVER);
}

void
rlog_election_won(struct rlog *r)
{
    r->fast.is_active = false;
    r->vote = (struct rlog_vote){0};
}

/* The last frames of a dead leader can arrive after its failure is known. Only a later
 * frame, or a frame from another leader, shows that a leader is alive. */
void
rlog_fast_heard(struct rlog *r, uint64_t peer)
{
    r->vote.until_ms = r->vote.backoff_ms = 0;
    r->yield = (struct rlog_yield){0};
    if (!r->fast.is_active)
        return;
    if (peer == r->fast.dead_leader && r->now_ms < r->fast.began_ms + LEFTOVER_MS)
        r->fast.next_ms = max_u64(r->fast.next_ms, r->now_ms + RLOG_TIMEOUT_PAUSE_MS);
    else
        r->fast.is_active = false;
}

/* Returns true if a peer with this last entry should lead instead of this node. wins_tie is the
 * result if the logs are equally recent. */
static bool
is_better_candidate(const struct rlog *r, uint64_t last_term, uint64_t last_index, bool wins_tie)
{
    int order = rlog_compare_logs(last_term, last_index, rlog_last_term(r), r->log.last);
    return order != 0 ? order > 0 : wins_tie;
}

/* Leaves the election to a better candidate for one heartbeat interval. Followers suspect
 * a leader at the same moment, and would split the real vote if each won its pre-vote.
 * A node stops yielding after E, because that candidate may be unable to reach a quorum. */
static void
yield(struct rlog *r)
{
    if (!r->yield.has_begun)
        r->yield = (struct rlog_yield){.has_begun = true, .began_ms = r->now_ms};
    if (r->now_ms >= r->yield.began_ms + r->options.election_ms)
        return;
    r->yield.until_ms = r->now_ms + r->options.heartbeat_ms;
    fast_start(r, r->options.heartbeat_ms + rlog_random(r, RETRY_SPREAD_MS), TRIES_FAILOVER);
}

bool
rlog_is_yielding(const struct rlog *r)
{
    return r->now_ms < r->yield.until_ms;
}

/* Returns true if this follower has been listening for its leader for E without hearing it. */
static bool
misses_leader(const struct rlog *r)
{
    return r->raft.state == RAFT_FOLLOWER && rlog_known_leader(r) != 0 &&
           r->now_ms >= r->listen_until_ms &&
           r->now_ms - r->leader_heard_ms >= r->options.election_ms;
}

void
rlog_fast_on_prevote(struct rlog *r, const struct raft_request_vote *request)
{
    if (campaign(r) != CAMPAIGN_NONE && request->term > raft_current_term(&r->raft) &&
        is_better_candidate(r, request->last_log_term, request->last_log_index,
                            request->candidate_id < r->options.id))
        yield(r);
    else if (!r->fast.is_active && misses_leader(r))
        fast_start(r, 0, TRIES_JOIN);
}

/* A vote that was granted in an earlier term shows that this node's elections are too short. */
static void
back_off(struct rlog *r)
{
    if (r->vote.backoff_ms >= BACKOFF_MAX * r->options.election_ms)
        return;
    r->vote.backoff_ms += r->options.election_ms;
    extend_vote(r);
}

/* The vote may be split. The remaining voters get as long as the one that has refused took. */
static void
record_refusal(struct rlog *r)
{
    uint64_t took_ms = r->now_ms - r->vote.began_ms;
    r->vote.is_refused = true;
    r->fast.next_ms =
        r->now_ms + took_ms + RETRY_MIN_MS + rlog_random(r, 2 * took_ms + RETRY_SPREAD_MS);
}

void
rlog_fast_on_result(struct rlog *r, const struct raft_request_vote_result *result)
{
    if (campaign(r) == CAMPAIGN_NONE)
        return;
    if (result->pre_vote) {
        if (!result->vote_granted && !r->fast.is_active)
            fast_start(r, 2 * RETRY_MIN_MS + rlog_random(r, RETRY_SPREAD_MS), TRIES_NO_LEADER);
    } else if (result->term < raft_current_term(&r->raft)) {
        if (result->vote_granted)
            back_off(r);
    } else if (!result->vote_granted && !r->vote.is_refused) {
        record_refusal(r);
    }
}

/* Returns true if this node knows no leader and waits for no other candidate. It has just started,
 * is a candidate, or has been the leader of its term. */
static bool
is_leaderless(const struct rlog *r)
{
    return !rlog_is_leader(r) && rlog_known_leader(r) == 0 &&
           (r->leader_heard_ms == 0 || campaign(r) != CAMPAIGN_NONE ||
            raft_voted_for(&r->raft) == r->options.id);
}

/* When a majority of the voters has reported its last term and index, the node with the most
 * up-to-date log campaigns immediately. The lowest id breaks a tie. If a leader already exists,
 * the pre-vote fails. */
void
rlog_fast_boot(struct rlog *r)
{
    unsigned voters = 0;
    unsigned known = 0;
    bool is_voter = false;
    if (!is_leaderless(r))
        return;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        if (s->id == r->options.id) {
            is_voter = true;
            continue;
        }
        const struct rlog_peer *p = rlog_peer_find(r, s->id);
        if (p == NULL || !p->has_position || !p->is_connected)
            continue;
        known++;
        const struct rlog_position *at = &p->position;
        if (is_better_candidate(r, at->last_term, at->last_index,
                                s->id < r->options.id && !at->is_recovering))
            return;
    }
    if (!is_voter || known + 1 <= voters / 2)
        return;
    /* A running fast election keeps its pace, but may have used up its attempts without a majority. */
    if (!r->fast.is_active)
        fast_start(r, rlog_random(r, START_SPREAD_MS), TRIES_NO_LEADER);
    else if (r->fast.tries_left < TRIES_NO_LEADER)
        r->fast.tries_left = TRIES_NO_LEADER;
}

/* Returns true if this node has voted in a new term for another candidate, which is about to win. */
static bool
has_voted_for_other(const struct rlog *r)
{
    uint64_t vote = raft_voted_for(&r->raft);
    return r->raft.state == RAFT_FOLLOWER && rlog_known_leader(r) == 0 && vote != 0 &&
           vote != r->options.id && raft_current_term(&r->raft) > r->fast.term;
}

static enum fast_state
fast_state(struct rlog *r)
{
    if (!r->fast.is_active)
        return FAST_IDLE;
    if (r->fast.tries_left == 0 || r->now_ms >= r->fast.began_ms + r->options.election_ms ||
        rlog_is_leader(r) || has_voted_for_other(r) || !rlog_recovery_may_campaign(r))
        return FAST_OVER;
    if (r->now_ms < r->fast.next_ms)
        return FAST_WAITING;
    /* While this node has entries that are not stored yet, the Raft library would only restart its
     * timer and not campaign. */
    if (r->is_installing || r->stored < r->log.last || campaign(r) == CAMPAIGN_VOTE)
        return FAST_BLOCKED;
    return FAST_DUE;
}

/* Advances the Raft library's clock to the deadline of its timer, and fires the timer. */
static void
attempt(struct rlog *r)
{
    assert(r->fast.tries_left > 0);
    r->fast.tries_left--;
    r->fast.next_ms = r->now_ms + RETRY_MIN_MS + rlog_random(r, RETRY_SPREAD_MS);
    r->clock_offset_ms += excess_u64(raft_timeout(&r->raft), raft_clock(r));
    fire_timeout(r);
}

/* --- Time and links --- */

void
rlog_tick_election(struct rlog *r)
{
    switch (fast_state(r)) {
    case FAST_IDLE:
    case FAST_WAITING:
        break;
    case FAST_OVER:
        r->fast.is_active = false;
        break;
    case FAST_BLOCKED:
        r->fast.next_ms = r->now_ms + RLOG_TIMEOUT_PAUSE_MS;
        break;
    case FAST_DUE:
        attempt(r);
        break;
    }
    if (r->is_stopped)
        return;
    switch (timer_state(r)) {
    case TIMER_RUNNING:
    case TIMER_LISTENING:
    case TIMER_PAUSED:
        break;
    case TIMER_GATED:
        r->fired_ms = r->now_ms; /* Check again after RLOG_TIMEOUT_PAUSE_MS. */
        break;
    case TIMER_DUE:
        fire_timeout(r);
        break;
    }
}

uint64_t
rlog_election_deadline(const struct rlog *r)
{
    uint64_t at = max_u64(timer_due(r), r->listen_until_ms);
    if (at < r->fired_ms + RLOG_TIMEOUT_PAUSE_MS)
        at = r->fired_ms + RLOG_TIMEOUT_PAUSE_MS;
    if (r->fast.is_active && r->fast.next_ms < at)
        at = r->fast.next_ms;
    if (r->detector.check_ms != 0 && r->detector.check_ms < at)
        at = r->detector.check_ms;
    return at;
}

void
rlog_peer_up(struct rlog *r, uint64_t peer, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped || peer == r->options.id)
        return;
    struct rlog_peer *p = rlog_peer(r, peer);
    p->is_connected = p->must_reset_match = true;
    p->margin_ms = 0; /* The peer may have restarted. */
    rlog_send_position(r, peer, false);
    if (rlog_is_leader(r) && rlog_server(r, peer) != NULL) {
        /* The heartbeat makes the peer report its last index immediately. */
        rlog_send_heartbeat(r, p);
        p->must_rewind = true;
        rlog_offer_resume(r, p);
    }
    /* The peer may have reported its last term and index before this link was up, so
     * check now whether this node should campaign. */
    rlog_fast_boot(r);
    rlog_settle(r);
}

void
rlog_peer_down(struct rlog *r, uint64_t peer, bool was_refused, uint64_t now_ms)
{
    rlog_update_time(r, now_ms);
    if (r->is_stopped || peer == r->options.id)
        return;
    struct rlog_peer *p = rlog_peer(r, peer);
    p->is_connected = p->has_recovered = false;
    p->must_rewind = true;
    /* The leader's process is gone, so there is no reason to wait for the timeout. */
    if (was_refused && r->raft.state == RAFT_FOLLOWER && rlog_known_leader(r) == peer) {
        fast_start(r, rlog_random(r, START_SPREAD_MS), TRIES_FAILOVER);
        r->fast.dead_leader = peer;
    }
    rlog_settle(r);
}
