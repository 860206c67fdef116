/* Detects a leader that has become silent, or that no longer hears its followers.
 *
 * A follower suspects its leader after the suspicion time, and starts a fast election
 * (rlog_elect.c). The pre-vote succeeds only if a majority suspects the leader.
 *
 * Any data ends a silence, because a heartbeat can wait behind large frames, and a leader
 * in a long iteration sends only keepalives (cluster/pulse.h). Such a leader is replaced
 * only by the Raft library's election timer. The parts of a large frame restart that timer too.
 *
 * The suspicion time is a minimum plus a margin. Every late frame adds to the margin,
 * and the margin decays while the leader is in contact. One short delay thus changes
 * little. The frequent delays of a lossy network or a busy machine add up, until only
 * the Raft library's election timer remains. An outage adds nothing, because frames are
 * compared only within one term.
 *
 * A leader whose quorum is overdue sends probes, which followers answer without waiting
 * for their disks. Probes also make TCP repair a loss before its retransmission timeout.
 * If the probes show that no answer arrives for the suspicion time, the leader is deaf.
 * A follower then ignores its entries, which would cancel the election.
 *
 * No rule for votes or commits depends on this file. */
#include "base/minmax.h"
#include "raft/internal.h"

/* TCP retransmits after 200 ms at the earliest. */
#define RETRANSMIT_MS       200
#define SLACK_MS            30
#define DEFAULT_ELECTION_MS 1000
#define PROBE_INTERVAL_MS   20
/* A peer is overdue this long before the minimum suspicion time ends. */
#define OVERDUE_LEAD_MS     80
/* A delay of up to NOISE_MS is normal. The margin grows by a multiple of the rest. */
#define NOISE_MS            4
#define GAIN                3
/* One late frame adds at most this much, because it may be a short outage of one link. */
#define STEP_MAX_MS         250
/* The margin loses one part in DECAY_PARTS per interval, so it halves in 11 seconds. */
#define DECAY_INTERVAL_MS   1000
#define DECAY_PARTS         16
/* A node that has observed its cluster for less than this time adds a part of the rest. */
#define WARM_UP_MS          3000
#define WARM_UP_PARTS       6
/* Parts of frames replace heartbeats and their replies for at most this long. */
#define LARGE_FRAME_MS      10000

/* Returns the minimum suspicion time, which is 230 ms by default. It outlasts one lost
 * packet. An operator who raises the election timeout raises it by the same amount. */
static uint64_t
suspicion_min_ms(const struct rlog *r)
{
    return max_u64(RETRANSMIT_MS, 2 * r->options.heartbeat_ms) + SLACK_MS +
           max_u64(r->options.election_ms, DEFAULT_ELECTION_MS) - DEFAULT_ELECTION_MS;
}

static uint64_t
overdue_ms(const struct rlog *r)
{
    return suspicion_min_ms(r) - OVERDUE_LEAD_MS;
}

/* Returns the length of the silence after which this follower suspects its leader. */
static uint64_t
suspicion_ms(const struct rlog *r)
{
    const struct rlog_detector *d = &r->detector;
    /* A new leader has long iterations while it takes over the queues and clients. If
     * they deposed it, they would also depose each of its successors. */
    if (r->leader_heard_ms < d->term_began_ms + r->options.election_ms)
        return 2 * r->options.election_ms;
    uint64_t unobserved_ms = excess_u64(d->warm_ms, r->leader_heard_ms);
    return suspicion_min_ms(r) + max_u64(d->margin_ms, unobserved_ms / WARM_UP_PARTS);
}

static void
begin_warm_up(struct rlog *r)
{
    if (r->detector.warm_ms == 0)
        r->detector.warm_ms = r->now_ms + WARM_UP_MS;
}

static void
widen_margin(struct rlog *r, uint64_t ms)
{
    r->detector.margin_ms = min_u64(r->detector.margin_ms + ms, 4 * r->options.election_ms);
}

void
rlog_report_busy(struct rlog *r, uint64_t busy_ms)
{
    widen_margin(r, GAIN * busy_ms);
}

uint64_t
rlog_missed_bytes(const struct rlog *r, uint64_t absent_ms)
{
    uint64_t index = r->log.last;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        const struct rlog_peer *p = rlog_peer_find_const(r, s->id);
        if (s->role != RAFT_VOTER || s->id == r->options.id)
            continue;
        bool was_heard = p != NULL && p->data_ms != 0;
        if (r->now_ms >= (was_heard ? p->data_ms : r->opened_ms) + absent_ms)
            index = min_u64(index, was_heard ? p->data_index : r->opened_index);
    }
    return rlog_bytes_after(r, max_u64(index, r->snapshot.index));
}

/* Records a delay that the leader has survived. Outages and the work of a leader change
 * do not predict further delays. */
static void
record_delay(struct rlog *r, uint64_t delay_ms)
{
    if (delay_ms > NOISE_MS && delay_ms < r->options.election_ms &&
        r->leader_heard_ms >= r->detector.term_began_ms + r->options.heartbeat_ms)
        widen_margin(r, min_u64(GAIN * (delay_ms - NOISE_MS), STEP_MAX_MS));
}

static void
send_probe(struct rlog *r, uint64_t peer, struct rlog_probe probe)
{
    probe.term = raft_current_term(&r->raft);
    bytes_clear(&r->header);
    rlog_wire_put_probe(&r->header, &probe);
    rlog_send_frame(r, peer, RLOG_FRAME_PROBE, NULL, 0);
}

/* --- The follower --- */

static uint64_t
decayed_margin_ms(const struct rlog *r)
{
    return r->detector.margin_ms * (DECAY_PARTS - 1) / DECAY_PARTS;
}

/* Reports the margin after its next decay, because the report of that decay may not arrive
 * (rule SUSPECTED in docs/internals/raft.md). */
static void
send_reply(struct rlog *r, uint64_t leader, uint64_t timestamp_ms)
{
    send_probe(r, leader,
               (struct rlog_probe){.is_reply = true,
                                   .timestamp_ms = timestamp_ms,
                                   .margin_ms = decayed_margin_ms(r)});
}

static void
restart_silence(struct rlog *r)
{
    r->detector.silent_since_ms = r->now_ms;
    r->detector.check_ms = r->now_ms + overdue_ms(r);
}

static void
suspect(struct rlog *r)
{
    r->detector.check_ms = 0;
    if (r->detector.term == raft_current_term(&r->raft))
        rlog_fast_on_suspicion(r);
}

/* Ends a series of probes after the leader has heard its quorum again. */
static void
end_probes(struct rlog *r)
{
    struct rlog_probe_series *s = &r->detector.probes;
    if (s->first_ms != 0)
        record_delay(r, s->last_ms - s->first_ms + PROBE_INTERVAL_MS);
    *s = (struct rlog_probe_series){0};
}

/* Compares a frame with the previous one. The frame is late to the extent that it took
 * longer to arrive, or was sent after a heartbeat was due. */
static void
observe_frame(struct rlog *r, uint64_t leader, uint64_t timestamp_ms)
{
    struct rlog_detector *d = &r->detector;
    uint64_t gap_ms = r->now_ms - r->leader_heard_ms;
    uint64_t expected_ms = min_u64(timestamp_ms - r->leader_timestamp_ms, r->options.heartbeat_ms);
    if (gap_ms > expected_ms)
        record_delay(r, gap_ms - expected_ms);
    if (r->now_ms < d->decayed_ms + DECAY_INTERVAL_MS)
        return;
    d->decayed_ms = r->now_ms;
    if (d->margin_ms == 0)
        return;
    d->margin_ms = decayed_margin_ms(r);
    send_reply(r, leader, timestamp_ms);
}

bool
rlog_detect_heard(struct rlog *r, uint64_t leader, uint64_t term, uint64_t timestamp_ms)
{
    struct rlog_detector *d = &r->detector;
    if (term != d->term) {
        begin_warm_up(r);
        d->term = term;
        d->term_began_ms = r->now_ms;
        d->probes = (struct rlog_probe_series){0};
    } else {
        if (d->probes.first_ms != 0 && timestamp_ms > d->probes.sent_ms + OVERDUE_LEAD_MS)
            end_probes(r);
        if (d->probes.is_deaf)
            return false;
        observe_frame(r, leader, timestamp_ms);
    }
    r->leader_timestamp_ms = timestamp_ms;
    r->leader_heard_ms = d->frame_ms = r->now_ms;
    restart_silence(r);
    rlog_fast_heard(r, leader);
    return true;
}

/* Treats a part of a frame from the leader as the heartbeat that waits behind that frame (rule
 * LARGE_FRAME in docs/internals/raft.md). The reply acknowledges no entry.
 *
 * The leader derives from the reply's timestamp when it must be fenced, so that timestamp must not
 * be ahead of its clock. It is the previous one plus the time since, less a millisecond for rounding
 * and clock drift. */
static void
hear_leader_part(struct rlog *r, const struct rlog_peer *leader)
{
    struct rlog_detector *d = &r->detector;
    uint64_t frame_ms = d->frame_ms;
    uint64_t elapsed_ms = r->now_ms - r->leader_heard_ms;
    /* The kernel keeps sending the buffered data of a leader whose process has ended. */
    if (!leader->is_connected || d->probes.is_deaf || d->term != raft_current_term(&r->raft) ||
        elapsed_ms < r->options.heartbeat_ms || r->now_ms > frame_ms + LARGE_FRAME_MS)
        return;
    (void)rlog_detect_heard(r, leader->id, d->term, r->leader_timestamp_ms + elapsed_ms - 1);
    d->frame_ms = frame_ms;
    r->raft.election_timer_start = r->now_ms + r->clock_offset_ms;
    rlog_recovery_heard(r, leader->id, d->term);
    rlog_send_result(r, leader->id, 0);
}

/* A series is timed with this node's clock from its first probe. The leader thus has time
 * to receive an answer, also if either node has just resumed from a suspension. */
static void
answer_probe(struct rlog *r, uint64_t leader, const struct rlog_probe *probe)
{
    struct rlog_probe_series *s = &r->detector.probes;
    if (probe->heard_ms != s->heard_ms)
        end_probes(r);
    (void)rlog_detect_heard(r, leader, probe->term, probe->timestamp_ms);
    if (s->first_ms == 0)
        s->first_ms = r->now_ms;
    s->last_ms = r->now_ms;
    s->sent_ms = probe->timestamp_ms;
    s->heard_ms = probe->heard_ms;
    send_reply(r, leader, probe->timestamp_ms);
    if (overdue_ms(r) + s->last_ms - s->first_ms >= suspicion_ms(r)) {
        s->is_deaf = true;
        suspect(r);
    }
}

static void
check_silence(struct rlog *r)
{
    struct rlog_detector *d = &r->detector;
    uint64_t leader = rlog_known_leader(r);
    const struct rlog_peer *p = leader == 0 ? NULL : rlog_peer_find(r, leader);
    if (p != NULL)
        d->silent_since_ms = max_u64(d->silent_since_ms, p->data_ms);
    uint64_t due_ms = max_u64(d->silent_since_ms + suspicion_ms(r), r->listen_until_ms);
    /* If this check is late, the cause may also have delayed the leader, or its frames
     * may be waiting in the socket (rule LISTEN in docs/internals/raft.md). */
    if (r->now_ms > d->check_ms + SLACK_MS)
        restart_silence(r);
    else if (r->now_ms < due_ms)
        d->check_ms = min_u64(due_ms, r->now_ms + OVERDUE_LEAD_MS);
    else
        suspect(r);
}

/* --- The leader --- */

void
rlog_detect_replied(struct rlog *r, struct rlog_peer *p, uint64_t timestamp_ms)
{
    struct rlog_detector *d = &r->detector;
    if (timestamp_ms <= p->heard_ms || timestamp_ms > r->now_ms)
        return;
    p->heard_ms = timestamp_ms;
    begin_warm_up(r);
    /* Postpone the check only when it is near, which keeps most replies cheap. */
    if (d->check_ms <= r->now_ms + r->options.heartbeat_ms)
        d->check_ms =
            max_u64(d->check_ms, min_u64(rlog_majority_heard(r), r->now_ms) + overdue_ms(r));
}

/* Returns the newest time since which a quorum has sent any data. A leader is not deaf if the
 * replies merely wait behind large frames. */
static uint64_t
quorum_data_ms(struct rlog *r)
{
    uint64_t times[RLOG_MEMBERS_MAX];
    unsigned voters = 0;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        const struct rlog_peer *p = rlog_peer_find(r, s->id);
        uint64_t data_ms = p == NULL ? 0 : max_u64(p->data_ms, p->heard_ms);
        if (s->role == RAFT_VOTER)
            times[voters++] = s->id == r->options.id ? r->now_ms : data_ms;
    }
    return rlog_majority_value(times, voters);
}

/* Keeps this leader from stepping down while a peer's replies wait behind a large frame. The frame
 * does not prove that the peer still follows this leader, so it does not postpone fencing. */
static void
hear_follower_part(struct rlog *r, const struct rlog_peer *p)
{
    if (p->heard_ms != 0 && r->now_ms >= p->heard_ms + r->options.heartbeat_ms &&
        r->now_ms <= p->heard_ms + LARGE_FRAME_MS)
        rlog_feed_contact(r, p->id);
}

static void
check_quorum(struct rlog *r)
{
    uint64_t heard_ms = min_u64(rlog_majority_heard(r), r->now_ms);
    r->detector.check_ms = heard_ms + overdue_ms(r);
    if (r->now_ms < r->detector.check_ms)
        return;
    r->detector.check_ms = r->now_ms + PROBE_INTERVAL_MS;
    struct rlog_probe probe = {.timestamp_ms = r->now_ms, .heard_ms = quorum_data_ms(r)};
    for (unsigned i = 0; i < r->raft.configuration.n && heard_ms != 0; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->id != r->options.id && s->role == RAFT_VOTER)
            send_probe(r, s->id, probe);
    }
}

bool
rlog_may_be_suspected(const struct rlog *r, uint64_t now_ms)
{
    unsigned voters = 0;
    unsigned in_contact = 0;
    for (unsigned i = 0; i < r->raft.configuration.n; i++) {
        const struct raft_server *s = &r->raft.configuration.servers[i];
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        if (s->id == r->options.id) {
            in_contact++;
            continue;
        }
        const struct rlog_peer *p = rlog_peer_find_const(r, s->id);
        if (p != NULL && now_ms <= p->heard_ms + min_u64(suspicion_min_ms(r) + p->margin_ms,
                                                         r->options.election_ms))
            in_contact++;
    }
    return in_contact <= voters / 2;
}

/* --- Both roles --- */

void
rlog_report_data(struct rlog *r, uint64_t peer, bool is_partial, uint64_t now_ms)
{
    struct rlog_peer *p = rlog_peer_find(r, peer);
    if (p == NULL)
        return;
    p->data_ms = now_ms;
    p->data_index = r->log.last;
    if (!is_partial || r->is_stopped)
        return;
    rlog_update_time(r, now_ms);
    if (rlog_is_leader(r))
        hear_follower_part(r, p);
    else if (peer == rlog_known_leader(r))
        hear_leader_part(r, p);
}

enum status
rlog_receive_probe(struct rlog *r, uint64_t peer, struct slice body)
{
    struct rlog_probe probe;
    if (rlog_wire_get_probe(body, &probe) != ST_OK)
        return ST_INVALID;
    if (probe.term != raft_current_term(&r->raft) || probe.is_reply != rlog_is_leader(r))
        return ST_OK;
    if (probe.is_reply) {
        struct rlog_peer *p = rlog_peer(r, peer);
        p->margin_ms = probe.margin_ms;
        rlog_detect_replied(r, p, probe.timestamp_ms);
    } else if (probe.term == r->detector.term) {
        answer_probe(r, peer, &probe);
    }
    return ST_OK;
}

void
rlog_tick_detector(struct rlog *r)
{
    if (r->detector.check_ms == 0 || r->now_ms < r->detector.check_ms)
        return;
    if (rlog_is_leader(r))
        check_quorum(r);
    else
        check_silence(r);
}
