/* Checks cluster time against the simulated wall clocks (decision "cluster time").
 *
 *   clock-monotonic  A leader's time never decreases, and is not before the timestamps
 *                    in its log.
 *   clock-minority   Cluster time is never later than a majority of the clocks has been.
 *   clock-lost       Cluster time is never earlier than every clock has been, minus time_offset.
 *   clock-steady     While messages exist, a minority of wrong clocks causes no step, even if
 *                    cluster time has started from one of them.
 *   clock-converges  After the faults end, cluster time reaches the majority of the
 *                    clocks, minus time_offset. If it is ahead, it runs at half speed until they
 *                    catch up.
 *
 * All comparisons use offsets. An offset is a clock's time minus the true time. */
#include "broker/core/internal.h"
#include "replica/clock.h"
#include "tests/sim/sim.h"

#define START_MS    UINT64_C(1790000000000)
/* The tolerance for rounding, because each leader epoch may add 1 ms. */
#define ROUNDING_MS 20
#define TICK_MS     100 /* The longest interval between the ticks of a running leader. */
#define LATE_MS     (LATE_FRAME_US / 1000)
/* The time that the leader may need to react to a clock change. It needs a clock report
 * from each voter, and then waits to see that the difference lasts. */
#define REACT_MS    (CLUSTER_CLOCK_CONFIRM_MS + 2 * CLUSTER_CLOCK_EVERY_MS)

uint64_t
sim_true_ms(const struct sim *s)
{
    return START_MS + s->now_us / 1000;
}

/* Returns the rank-th largest of the values, counting from 1. */
static int64_t
largest(const int64_t *values, uint32_t count, uint32_t rank)
{
    int64_t result = INT64_MIN;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t not_smaller = 0;
        for (uint32_t j = 0; j < count; j++)
            not_smaller += values[j] >= values[i];
        if (not_smaller >= rank && values[i] > result)
            result = values[i];
    }
    return result;
}

void
sim_node_set_clock(struct sim *s, struct sim_node *n, int64_t skew_ms)
{
    int64_t max_skews_ms[SIM_NODES_MAX];
    if (skew_ms < 0 || skew_ms > SIM_CLOCK_SPREAD_MS)
        s->clock.was_wrong[n->id] = true;
    n->clock_skew_ms = skew_ms;
    if (skew_ms > n->max_skew_ms)
        n->max_skew_ms = skew_ms;
    if (skew_ms < s->clock.min_skew_ms)
        s->clock.min_skew_ms = skew_ms;
    for (uint32_t i = 0; i < s->node_count; i++)
        max_skews_ms[i] = s->nodes[i + 1].max_skew_ms;
    /* If the membership changes, a single voter can become the majority. */
    uint32_t quorum = s->options.has_members ? 1 : (uint32_t)s->options.nodes / 2 + 1;
    s->clock.max_offset_ms = largest(max_skews_ms, s->node_count, quorum);
}

uint64_t
sim_clock_gain_us(const struct sim *s)
{
    return 1000 * (uint64_t)(s->clock.max_offset_ms - s->clock.min_skew_ms);
}

static int64_t
offset_ms_of(const struct sim *s, const struct sim_node *n)
{
    return (int64_t)(broker_cluster_time_ms(replica_broker(n->replica)) - sim_true_ms(s));
}

static void
record_timers(struct sim_epoch *epoch, uint64_t now_us, uint64_t time_ms)
{
    uint64_t gap_ms = (now_us - max_u64(epoch->timers_us, epoch->began_us)) / 1000;
    uint64_t expected_ms = max_u64(epoch->timers_ms, epoch->began_ms) + min_u64(gap_ms, TICK_MS);
    if (time_ms > expected_ms + ROUNDING_MS)
        epoch->steps[epoch->step_count++ % SIM_CLOCK_STEPS] =
            (struct sim_clock_step){expected_ms, time_ms};
    epoch->timers_ms = time_ms;
    epoch->timers_us = now_us;
}

uint64_t
sim_elapsed_ms(const struct sim_epoch *epoch, uint64_t from_ms, uint64_t to_ms)
{
    to_ms = min_u64(to_ms, epoch->timers_ms + TICK_MS);
    uint64_t elapsed_ms = excess_u64(to_ms, from_ms);
    for (unsigned i = 0; i < SIM_CLOCK_STEPS; i++)
        elapsed_ms -= excess_u64(min_u64(to_ms, epoch->steps[i].to_ms),
                                 max_u64(from_ms, epoch->steps[i].from_ms));
    return elapsed_ms;
}

static int64_t
time_offset_ms_of(const struct sim_node *n)
{
    return (int64_t)replica_state(n->replica)->time_offset.ms;
}

static void
check_steady(struct sim *s, const struct sim_node *leader, int64_t offset_ms)
{
    struct sim_clock_check *c = &s->clock;
    bool has_messages = replica_state(leader->replica)->messages_bytes > 0;
    bool has_survivor = false;
    uint32_t wrong = 0;
    for (uint32_t id = 1; id <= s->node_count && id != s->standby.id; id++) {
        const struct sim_node *n = &s->nodes[id];
        has_survivor |= n->is_alive && n->incarnation == c->incarnations[id];
        c->incarnations[id] = n->incarnation;
        wrong += c->was_wrong[id];
    }
    int64_t step_ms = offset_ms - c->reached_offset_ms;
    if (has_survivor && has_messages && c->had_messages && 2 * wrong < s->node_count &&
        !s->options.has_members && step_ms > SIM_CLOCK_SPREAD_MS + 2 * LATE_MS)
        sim_violation(s, "clock-steady: cluster time stepped by %lld ms", (long long)step_ms);
    if (!has_survivor || step_ms > 0)
        c->reached_offset_ms = offset_ms;
    c->had_messages = has_messages;
}

void
sim_check_clock(struct sim *s, const struct sim_node *n)
{
    /* The broker's time stands still during a leadership transfer. */
    if (n->epoch == 0 || replica_is_transferring(n->replica))
        return;
    struct sim_epoch *epoch = &s->epochs[n->epoch];
    uint64_t time_ms = broker_cluster_time_ms(replica_broker(n->replica));
    int64_t offset_ms = offset_ms_of(s, n);
    if (time_ms < epoch->last_ms || time_ms < replica_state(n->replica)->timestamp_ms)
        sim_violation(s, "clock-monotonic: cluster time went back on node %u", n->id);
    epoch->last_ms = time_ms;
    if (!replica_broker(n->replica)->is_quiet)
        record_timers(epoch, s->now_us, time_ms);
    if (n->epoch == s->epoch_count)
        check_steady(s, n, offset_ms);
    if (offset_ms > s->clock.max_offset_ms + ROUNDING_MS)
        sim_violation(s, "clock-minority: cluster time is %lld ms ahead of the majority",
                      (long long)(offset_ms - s->clock.max_offset_ms));
    if (offset_ms + time_offset_ms_of(n) < s->clock.min_skew_ms - 2 * LATE_MS)
        sim_violation(s, "clock-lost: cluster time is %lld ms behind every clock",
                      (long long)(s->clock.min_skew_ms - offset_ms));
}

/* Stores the offsets of the voters' clocks and returns their number. Returns 0 if a voter
 * is not running. */
static uint32_t
get_voter_skews(const struct sim *s, const struct sim_node *leader, int64_t *ret_skews_ms)
{
    struct rlog_members members;
    uint32_t count = 0;
    (void)rlog_newest_members(replica_rlog(leader->replica), &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct sim_node *n = &s->nodes[members.members[i].id];
        if (!members.members[i].is_voter)
            continue;
        if (!n->is_alive || s->now_us < n->paused_until_us ||
            !sim_is_connected(s, leader->id, n->id))
            return 0;
        ret_skews_ms[count++] = n->clock_skew_ms;
    }
    return count;
}

void
sim_check_convergence(struct sim *s)
{
    struct sim_clock_check *c = &s->clock;
    const struct sim_node *leader = sim_leader(s);
    int64_t skews_ms[RLOG_MEMBERS_MAX];
    uint32_t count = s->is_healed && leader != NULL ? get_voter_skews(s, leader, skews_ms) : 0;
    if (count == 0 || replica_is_transferring(leader->replica)) {
        c->stable_epoch = 0;
        return;
    }
    /* The broker's time is that of the leader's last tick. */
    int64_t offset_ms =
        offset_ms_of(s, leader) + (int64_t)(s->now_us - leader->last_iteration_us) / 1000;
    uint64_t members = rlog_members_generation(replica_rlog(leader->replica));
    if (c->stable_epoch != leader->epoch || c->stable_members != members) {
        c->stable_epoch = leader->epoch;
        c->stable_members = members;
        c->stable_us = s->now_us;
        c->stable_offset_ms = offset_ms;
    }
    int64_t correcting_ms = (int64_t)(s->now_us - c->stable_us) / 1000 - REACT_MS;
    int64_t min_ms = largest(skews_ms, count, count / 2 + 1);
    int64_t max_ms = largest(skews_ms, count, count - count / 2);
    if (correcting_ms < 0)
        return;
    if (offset_ms + time_offset_ms_of(leader) < min_ms - LATE_MS)
        sim_violation(s, "clock-converges: cluster time stays %lld ms behind",
                      (long long)(min_ms - offset_ms));
    if (correcting_ms > CLUSTER_CLOCK_CONFIRM_MS && time_offset_ms_of(leader) > 0 &&
        offset_ms + time_offset_ms_of(leader) > max_ms + CLUSTER_CLOCK_AHEAD_MS + LATE_MS)
        sim_violation(s, "clock-converges: an offset of %lld ms remains without cause",
                      (long long)time_offset_ms_of(leader));
    if (offset_ms > max_ms + CLUSTER_CLOCK_AHEAD_MS + ROUNDING_MS &&
        offset_ms > c->stable_offset_ms - correcting_ms / 2 + LATE_MS)
        sim_violation(s, "clock-converges: cluster time stays %lld ms ahead",
                      (long long)(offset_ms - max_ms));
}
