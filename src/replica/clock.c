/* The cluster clock. clock.h describes the algorithm and the frame. */
#include "replica/clock.h"

#include "base/minmax.h"
#include "queue/record/record.h" /* RECORD_TIME_LIMIT */

#include <stdlib.h>

#define TIME_VERSION 1u

static uint64_t
elapsed_ms(uint64_t at_ms, uint64_t now_ms)
{
    return now_ms > at_ms ? now_ms - at_ms : 0;
}

/* Returns what the sampled clock shows now, or 0 if there is no reading. */
static uint64_t
extrapolate(struct clock_sample sample, uint64_t now_ms)
{
    return sample.ms == 0 ? 0 : sample.ms + elapsed_ms(sample.at_ms, now_ms);
}

/* Returns what the sampled clock shows now if it runs at half speed. The two monotonic
 * times are halved before they are subtracted. Halving their difference would round
 * every step of 1 ms down to 0. */
static uint64_t
extrapolate_slowly(struct clock_sample sample, uint64_t now_ms)
{
    return sample.ms + elapsed_ms(sample.at_ms / 2, now_ms / 2);
}

/* --- Peers and voters --- */

void
cluster_clock_set_voters(struct cluster_clock *t, const struct rlog_members *members)
{
    t->voter_count = 0;
    for (uint32_t i = 0; i < members->count; i++)
        if (members->members[i].is_voter)
            t->voters[t->voter_count++] = members->members[i].id;
}

/* Returns the index of the peer, or t->count if it is not connected. */
static uint32_t
find(const struct cluster_clock *t, uint64_t peer)
{
    uint32_t i = 0;
    while (i < t->count && t->peers[i].id != peer)
        i++;
    return i;
}

void
cluster_clock_up(struct cluster_clock *t, uint64_t peer)
{
    uint32_t i = find(t, peer);
    if (i == RLOG_MEMBERS_MAX)
        return;
    if (i == t->count)
        t->count++;
    t->peers[i].id = peer;
    t->peers[i].wall.ms = 0;
}

void
cluster_clock_down(struct cluster_clock *t, uint64_t peer)
{
    uint32_t i = find(t, peer);
    if (i < t->count)
        t->peers[i] = t->peers[--t->count];
}

/* Returns the wall clock of a node, or 0 if there is no recent sample. */
static uint64_t
wall_ms_of(const struct cluster_clock *t, uint64_t id, uint64_t now_ms)
{
    if (id == t->id)
        return extrapolate(t->wall, now_ms);
    uint32_t i = find(t, id);
    if (i == t->count || elapsed_ms(t->peers[i].wall.at_ms, now_ms) > CLUSTER_CLOCK_SAMPLE_MS)
        return 0;
    return extrapolate(t->peers[i].wall, now_ms);
}

/* Returns the range in which the clocks of a majority of the voters place the current
 * time (see clock.h). If fewer than a majority of the clocks are known, the range is 0
 * to UINT64_MAX, which contains every time. */
static struct clock_interval
majority_interval(const struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t sorted[RLOG_MEMBERS_MAX];
    uint32_t count = 0;
    uint32_t quorum = t->voter_count / 2 + 1;
    for (uint32_t i = 0; i < t->voter_count; i++) {
        uint64_t ms = wall_ms_of(t, t->voters[i], now_ms);
        if (ms == 0)
            continue;
        uint32_t at = count++;
        for (; at > 0 && sorted[at - 1] > ms; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = ms;
    }
    if (count < quorum)
        return (struct clock_interval){0, UINT64_MAX};
    return (struct clock_interval){sorted[count - quorum], sorted[quorum - 1]};
}

/* --- Frames --- */

void
cluster_clock_put(const struct cluster_clock *t,
                  uint64_t now_ms,
                  uint8_t out[CLUSTER_CLOCK_FRAME_BYTES])
{
    put_u64(out, TIME_VERSION);
    out[1] = t->is_leader;
    put_u64(out + 8, extrapolate(t->wall, now_ms));
    put_u64(out + 16, cluster_clock_time_ms(t, now_ms));
    put_u64(out + 24, t->term);
    put_u64(out + 32, t->offset_ms);
}

/* Returns the cluster time of a frame, corrected for a short network delay. The frame counts as
 * delayed if both this node's cluster time and its wall clock are later. The result can fall behind
 * this node's cluster time by 1 ms per second, so that clock drift does not accumulate. */
static uint64_t
undo_delay(const struct cluster_clock *t, uint64_t time_ms, uint64_t now_ms)
{
    uint64_t drift_ms = elapsed_ms(t->time.at_ms / 1000, now_ms / 1000);
    uint64_t own_ms = min_u64(excess_u64(cluster_clock_time_ms(t, now_ms), drift_ms),
                              extrapolate(t->wall, now_ms));
    return own_ms > time_ms && own_ms - time_ms <= CLUSTER_CLOCK_AHEAD_MS ? own_ms : time_ms;
}

/* Returns false if this node ignores the time, because its own is more authoritative. */
static bool
adopt_time(
    struct cluster_clock *t, uint64_t term, uint64_t time_ms, bool is_from_leader, uint64_t now_ms)
{
    time_ms = undo_delay(t, time_ms, now_ms);
    if (t->time.ms == 0 || term > t->term) {
        cluster_clock_follow(t);
        t->term = term;
        t->time = (struct clock_sample){time_ms, now_ms};
    } else if (term == t->term && is_from_leader && !t->is_leader) {
        /* The leader's cluster time advances at half speed or faster. If the frame
         * shows less progress than that since the last reading, it was delayed, so use
         * that minimum instead. */
        uint64_t min_ms = extrapolate_slowly(t->time, now_ms);
        t->time = (struct clock_sample){max_u64(time_ms, min_ms), now_ms};
    } else {
        return false;
    }
    return true;
}

enum status
cluster_clock_receive(struct cluster_clock *t, uint64_t peer, struct slice body, uint64_t now_ms)
{
    struct reader r = reader_of(body);
    uint8_t version = read_u8(&r);
    uint8_t leads = read_u8(&r);
    uint16_t zero = read_u16(&r);
    uint32_t zeros = read_u32(&r);
    uint64_t wall_ms = read_u64(&r);
    uint64_t time_ms = read_u64(&r);
    uint64_t term = read_u64(&r);
    uint64_t offset_ms = read_u64(&r);
    if (!reader_done(&r) || version != TIME_VERSION || leads > 1 || (zero | zeros) != 0 ||
        wall_ms >= RECORD_TIME_LIMIT || time_ms >= RECORD_TIME_LIMIT ||
        offset_ms >= RECORD_TIME_LIMIT)
        return ST_INVALID;
    uint32_t i = find(t, peer);
    if (i < t->count)
        t->peers[i].wall = (struct clock_sample){wall_ms, now_ms};
    if (time_ms != 0 && adopt_time(t, term, time_ms, leads != 0, now_ms))
        t->offset_ms = offset_ms;
    return ST_OK;
}

/* --- Cluster time --- */

uint64_t
cluster_clock_time_ms(const struct cluster_clock *t, uint64_t now_ms)
{
    return t->is_slowed ? extrapolate_slowly(t->time, now_ms) : extrapolate(t->time, now_ms);
}

int64_t
cluster_clock_cluster_skew_ms(const struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t time_ms = cluster_clock_time_ms(t, now_ms);
    struct clock_interval majority = majority_interval(t, now_ms);
    if (time_ms != 0 && time_ms < majority.min_ms)
        return -(int64_t)(majority.min_ms - time_ms);
    return time_ms > majority.max_ms ? (int64_t)(time_ms - majority.max_ms) : 0;
}

int64_t
cluster_clock_node_skew_ms(const struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t time_ms = cluster_clock_time_ms(t, now_ms);
    return time_ms == 0 ? 0 : (int64_t)(extrapolate(t->wall, now_ms) - time_ms);
}

bool
cluster_clock_can_lead(const struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t majority_ms = majority_interval(t, now_ms).min_ms;
    uint64_t time_ms = max_u64(cluster_clock_time_ms(t, now_ms), majority_ms);
    bool may_be_stale = now_ms < t->stale_until_ms &&
                        extrapolate(t->wall, now_ms) > time_ms + CLUSTER_CLOCK_AHEAD_MS;
    return majority_ms != 0 && !may_be_stale;
}

/* Returns 0 for a difference between clocks that may be only network delay. */
static uint64_t
significant_ms(uint64_t difference_ms)
{
    return difference_ms > CLUSTER_CLOCK_AHEAD_MS ? difference_ms : 0;
}

void
cluster_clock_restore_offset(struct cluster_clock *t, uint64_t offset_ms)
{
    if (t->time.ms == 0)
        t->offset_ms = offset_ms;
}

uint64_t
cluster_clock_confirmed_offset_ms(const struct cluster_clock *t, uint64_t now_ms)
{
    int64_t skew_ms = cluster_clock_cluster_skew_ms(t, now_ms);
    return skew_ms < 0 ? significant_ms(min_u64(t->offset_ms, (uint64_t)-skew_ms)) : 0;
}

uint64_t
cluster_clock_remove_offset(struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t step_ms = cluster_clock_confirmed_offset_ms(t, now_ms);
    t->time.ms += step_ms;
    t->offset_ms = significant_ms(t->offset_ms - step_ms);
    return step_ms;
}

/* Reduces the offset if a majority agrees that cluster time is not so far behind. A delayed frame
 * makes a clock appear earlier, so the agreement must last for CLUSTER_CLOCK_CONFIRM_MS. */
static void
reduce_offset(struct cluster_clock *t, uint64_t now_ms)
{
    uint64_t behind_ms = excess_u64(majority_interval(t, now_ms).max_ms, t->time.ms);
    t->behind_max_ms = max_u64(t->behind_max_ms, behind_ms);
    if (elapsed_ms(t->behind_since_ms, now_ms) < CLUSTER_CLOCK_CONFIRM_MS ||
        now_ms < t->stale_until_ms)
        return;
    if (significant_ms(excess_u64(t->offset_ms, t->behind_max_ms)) != 0)
        t->offset_ms = significant_ms(t->behind_max_ms);
    t->behind_max_ms = behind_ms;
    t->behind_since_ms = now_ms;
}

uint64_t
cluster_clock_lead(struct cluster_clock *t, uint64_t term, uint64_t floor_ms, uint64_t now_ms)
{
    uint64_t time_ms = max_u64(cluster_clock_time_ms(t, now_ms), floor_ms);
    struct clock_interval majority = majority_interval(t, now_ms);
    time_ms = max_u64(time_ms, excess_u64(majority.min_ms, t->offset_ms));
    if (t->time.ms == 0)
        t->offset_ms = significant_ms(excess_u64(majority.max_ms, time_ms));
    t->behind_max_ms = t->offset_ms;
    t->behind_since_ms = now_ms;
    t->time = (struct clock_sample){time_ms, now_ms};
    t->term = term;
    t->is_leader = true;
    return time_ms;
}

void
cluster_clock_follow(struct cluster_clock *t)
{
    t->is_leader = t->is_slowed = false;
    t->side = 0;
}

/* Advances the leader's cluster time and moves it towards the majority interval. */
static struct clock_event
correct_time(struct cluster_clock *t, uint64_t now_ms)
{
    t->time = (struct clock_sample){cluster_clock_time_ms(t, now_ms), now_ms};
    int64_t skew_ms = cluster_clock_cluster_skew_ms(t, now_ms);
    if (t->offset_ms != 0)
        reduce_offset(t, now_ms);
    if (skew_ms < 0)
        skew_ms = -(int64_t)excess_u64((uint64_t)-skew_ms, t->offset_ms);
    int side = skew_ms < -CLUSTER_CLOCK_SKEW_MS ? -1 : skew_ms > CLUSTER_CLOCK_AHEAD_MS;
    if (side != t->side) {
        t->side = side;
        t->side_since_ms = now_ms;
    }
    bool is_confirmed =
        side != 0 && elapsed_ms(t->side_since_ms, now_ms) >= CLUSTER_CLOCK_CONFIRM_MS;
    if (t->is_slowed && skew_ms <= 0) {
        t->is_slowed = false;
        return (struct clock_event){"clock.resumed", skew_ms};
    }
    if (skew_ms > 0 && is_confirmed && !t->is_slowed) {
        t->is_slowed = true;
        return (struct clock_event){"clock.slowed", skew_ms};
    }
    if (skew_ms < 0 && (side == 0 || is_confirmed)) {
        t->time.ms += (uint64_t)-skew_ms;
        t->side = 0;
        return (struct clock_event){is_confirmed ? "clock.stepped" : NULL, skew_ms};
    }
    return (struct clock_event){NULL, 0};
}

/* Returns a log event if this node's wall clock has started or ceased to differ from
 * cluster time by more than CLUSTER_CLOCK_SKEW_MS. The change must persist for
 * CLUSTER_CLOCK_SAMPLE_MS, because a follower's cluster time is briefly late after its
 * process was suspended. */
static struct clock_event
check_own_clock(struct cluster_clock *t, uint64_t now_ms)
{
    int64_t skew_ms = cluster_clock_node_skew_ms(t, now_ms);
    bool is_skewed = llabs(skew_ms) > CLUSTER_CLOCK_SKEW_MS;
    if (is_skewed == t->is_skewed || t->skew_checked_ms == 0)
        t->skew_checked_ms = now_ms;
    if (elapsed_ms(t->skew_checked_ms, now_ms) < CLUSTER_CLOCK_SAMPLE_MS)
        return (struct clock_event){NULL, 0};
    t->is_skewed = is_skewed;
    t->skew_checked_ms = now_ms;
    return (struct clock_event){is_skewed ? "clock.skewed" : "clock.in_sync", skew_ms};
}

/* Sets t->stale_until_ms if the time since the last tick shows that this process was
 * suspended. The peers' clock readings are considered stale until that time. Two such
 * periods are at least CLUSTER_CLOCK_EVERY_MS apart, so a node that stalls repeatedly
 * can still become the leader. */
static void
detect_suspension(struct cluster_clock *t, uint64_t now_ms)
{
    if (t->wall.ms != 0 && elapsed_ms(t->wall.at_ms, now_ms) > CLUSTER_CLOCK_AHEAD_MS &&
        elapsed_ms(t->stale_until_ms, now_ms) >= CLUSTER_CLOCK_EVERY_MS)
        t->stale_until_ms = now_ms + CLUSTER_CLOCK_EVERY_MS + CLUSTER_CLOCK_AHEAD_MS;
}

struct clock_event
cluster_clock_tick(struct cluster_clock *t, uint64_t now_ms, uint64_t wall_ms)
{
    struct clock_event event = {NULL, 0};
    detect_suspension(t, now_ms);
    t->wall = (struct clock_sample){wall_ms, now_ms};
    if (t->is_leader)
        event = correct_time(t, now_ms);
    return event.name != NULL ? event : check_own_clock(t, now_ms);
}
