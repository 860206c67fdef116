/* Evaluates the problem rules. If a Prometheus alert in deploy/ covers the same condition, both
 * use the same threshold. Only the alerts for failed logins and restarts need more than the problems do. */
#include "diagnostics/problems.h"

#include "base/tls/validity.h"
#include "broker/delivery/outage.h"
#include "broker/publish/rejections.h"
#include "diagnostics/forecast.h"
#include "diagnostics/rates.h"
#include "queue/message/drops.h"
#include "queue/tenant/access.h"

#include <stdlib.h>

#define DAY_MS                     (24 * HOUR_MS)
#define NODE_LAG_MS                5000
#define STANDBY_WARN_MS            MINUTE_MS
#define STANDBY_CRITICAL_MS        HOUR_MS
#define MANY_CRASHES               3
#define DISK_LOW_PERCENT           10
#define FILLING_WARN_MS            DAY_MS
#define FILLING_CRITICAL_MS        (2 * HOUR_MS)
#define NEARLY_FULL_PERCENT        80
/* A single tenant is rejected at 78% of the memory for messages, and only the reserve is left from
 * 88% (broker/core/memory.h). */
#define MEMORY_NEARLY_FULL_PERCENT 75
#define MEMORY_FULL_PERCENT        88
/* The threshold for a queue's resident messages is above NEARLY_FULL_PERCENT. On a node
 * with little memory, they can reach 80% of their limit before the leader starts to
 * page them out. */
#define RESIDENT_FULL_PERCENT      90
/* A message that has waited for less than this time is never a problem. */
#define WAIT_MS                    MINUTE_MS
#define BACKLOG_MS                 (5 * MINUTE_MS)
/* A consumer at a limit of the server is no problem while it settles its messages within this time. */
#define HELD_MS                    5000
#define GROWTH_MESSAGES            10
/* Failed deliveries become a problem when they have lasted for this time.
 * With Prometheus's usual scrape and evaluation intervals of 15 seconds, the alert then
 * fires within a minute of the failures. */
#define FAILING_MS                 15000
#define FAILING_CRITICAL_PERCENT   75
#define MANY_DEAD_LETTERS          20
/* A move or import becomes a problem if it does not advance for this long. */
#define STALLED_MS                 (5 * MINUTE_MS)
/* A past event counts as a problem for this long. */
#define RECENT_MS                  HOUR_MS

static enum severity
warn_if(bool condition)
{
    return condition ? SEVERITY_WARN : SEVERITY_NONE;
}

static enum severity
critical_if(bool condition, enum severity otherwise)
{
    return condition ? SEVERITY_CRITICAL : otherwise;
}

/* Sets the severity of one problem. since_ms is stored only if the problem is new. */
static void
set(struct problems *p, enum problem_kind kind, enum severity severity, uint64_t since_ms)
{
    if (severity != SEVERITY_NONE && p->severity[kind] == SEVERITY_NONE)
        p->since[kind % PROBLEM_SLOTS].ms = since_ms & ((UINT64_C(1) << 48) - 1);
    p->severity[kind] = (uint8_t)severity;
    if (severity > p->worst)
        p->worst = (uint8_t)severity;
}

static enum severity
skew_severity(uint64_t skew_ms)
{
    return critical_if(skew_ms >= MINUTE_MS, warn_if(skew_ms > PROBLEM_SKEW_MS));
}

static enum severity
backup_severity(const struct cluster_sample *f, uint64_t now_ms)
{
    const struct backup_status *b = &f->backup;
    uint64_t age_ms = sample_age_ms(max_u64(b->last_ms, b->expected_ms), now_ms);
    if (!f->is_serving || b->max_age_ms == 0)
        return SEVERITY_NONE;
    return critical_if(age_ms > 2 * b->max_age_ms, warn_if(age_ms > b->max_age_ms));
}

uint64_t
problems_count_failed_logins(const struct cluster_sample *f)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < f->node_count; i++)
        count += f->nodes[i].health[HEALTH_FAILED_LOGINS];
    return count;
}

void
problems_check_cluster(struct problems *p, const struct cluster_sample *f, uint64_t now_ms)
{
    p->worst = SEVERITY_NONE;
    set(p, PROBLEM_OTHER_HISTORY, critical_if(f->other_history_count > 0, SEVERITY_NONE), now_ms);
    set(p, PROBLEM_NO_LEADER, critical_if(!f->is_serving, SEVERITY_NONE), now_ms);
    set(p, PROBLEM_KEY_EXPIRY, f->expiring_keys > 0 ? SEVERITY_WARN : SEVERITY_NONE, now_ms);
    set(p, PROBLEM_TIME_SKEW, skew_severity((uint64_t)llabs(f->time_skew_ms)), now_ms);
    set(p, PROBLEM_BACKUP, backup_severity(f, now_ms), now_ms);
    set(p, PROBLEM_TWO_VOTERS, warn_if(f->is_serving && f->voters == 2), now_ms);
    set(p, PROBLEM_FORMAT_VERSION,
        warn_if(f->supported_version > f->format_version &&
                sample_age_ms(f->supported_ms, now_ms) >= PROBLEM_FORMAT_VERSION_MS),
        now_ms);
    /* One failure suffices, because a client such as a Celery worker exits after its first. */
    set(p, PROBLEM_LOGINS, warn_if(problems_count_failed_logins(f) > 0), now_ms);
}

/* `which` is HEALTH_CLIENT_CERTIFICATE_MS or HEALTH_CLUSTER_CERTIFICATE_MS. */
static enum severity
expiry_severity(const struct node_sample *f, enum health which, uint64_t wall_ms)
{
    enum health from = which == HEALTH_CLIENT_CERTIFICATE_MS ? HEALTH_CLIENT_CERTIFICATE_FROM_MS
                                                             : HEALTH_CLUSTER_CERTIFICATE_FROM_MS;
    struct validity v = {f->health[from] / 1000, f->health[which] / 1000};
    if (v.ends_secs == 0)
        return SEVERITY_NONE;
    return critical_if(wall_ms > 1000 * validity_critical_at_secs(v),
                       warn_if(wall_ms > 1000 * validity_warn_at_secs(v)));
}

enum health
problems_first_certificate(const struct node_sample *f, uint64_t wall_ms)
{
    enum severity client = expiry_severity(f, HEALTH_CLIENT_CERTIFICATE_MS, wall_ms);
    enum severity cluster = expiry_severity(f, HEALTH_CLUSTER_CERTIFICATE_MS, wall_ms);
    if (client != cluster)
        return client > cluster ? HEALTH_CLIENT_CERTIFICATE_MS : HEALTH_CLUSTER_CERTIFICATE_MS;
    uint64_t client_ms = f->health[HEALTH_CLIENT_CERTIFICATE_MS];
    uint64_t cluster_ms = f->health[HEALTH_CLUSTER_CERTIFICATE_MS];
    return cluster_ms == 0 || (client_ms != 0 && client_ms <= cluster_ms)
               ? HEALTH_CLIENT_CERTIFICATE_MS
               : HEALTH_CLUSTER_CERTIFICATE_MS;
}

bool
problems_has_refused_certificate(const struct node_sample *f)
{
    return f->health[HEALTH_CLIENT_CERTIFICATE_REFUSED] != 0 ||
           f->health[HEALTH_CLUSTER_CERTIFICATE_REFUSED] != 0;
}

uint32_t
problems_count_expiring_keys(const struct state *s,
                             uint64_t wall_ms,
                             const struct record_access **ret_nearest)
{
    uint32_t count = 0;
    int64_t nearest_ms = INT64_MAX;
    *ret_nearest = NULL;
    for (struct tree_node *n = tree_first(&s->access); n != NULL; n = tree_next(n)) {
        const struct record_access *key = &CONTAINER_OF(n, struct stored_access, in_access)->fields;
        if (!access_has_expired(key, wall_ms + PROBLEM_KEY_EXPIRY_MS) ||
            sample_age_ms(key->expires_ms, wall_ms) >= DAY_MS)
            continue;
        count++;
        int64_t distance_ms = llabs((int64_t)key->expires_ms - (int64_t)wall_ms);
        if (distance_ms < nearest_ms) {
            nearest_ms = distance_ms;
            *ret_nearest = key;
        }
    }
    return count;
}

bool
problems_certificate_expires(const struct node_sample *f, uint64_t wall_ms)
{
    return expiry_severity(f, problems_first_certificate(f, wall_ms), wall_ms) != SEVERITY_NONE;
}

static enum severity
certificate_severity(const struct node_sample *f, uint64_t wall_ms)
{
    enum severity expiry = expiry_severity(f, problems_first_certificate(f, wall_ms), wall_ms);
    return expiry != SEVERITY_NONE ? expiry : warn_if(problems_has_refused_certificate(f));
}

/* Returns the severity of "disk-filling". To keep the problem from flapping, the
 * previous severity `before` remains until the estimated time to a full disk reaches
 * 1.5 times that severity's threshold. */
static enum severity
filling_severity(const uint64_t *h, enum severity before)
{
    uint64_t left_ms = forecast_full_in_ms(h[HEALTH_DISK_FREE_BYTES], h[HEALTH_DISK_LOSS_BYTES]);
    uint64_t warn_ms = FILLING_WARN_MS / 2 * (before >= SEVERITY_WARN ? 3 : 2);
    uint64_t critical_ms = FILLING_CRITICAL_MS / 2 * (before == SEVERITY_CRITICAL ? 3 : 2);
    if (h[HEALTH_DISK_FULL] != 0)
        return SEVERITY_NONE;
    return critical_if(left_ms < critical_ms, warn_if(left_ms < warn_ms));
}

void
problems_check_node(struct problems *p,
                    const struct node_sample *f,
                    uint64_t now_ms,
                    uint64_t wall_ms)
{
    const uint64_t *h = f->health;
    bool is_full = h[HEALTH_DISK_FULL] != 0;
    bool is_low = h[HEALTH_DISK_FREE_BYTES] < h[HEALTH_DISK_BYTES] / 100 * DISK_LOW_PERCENT ||
                  h[HEALTH_LACKS_INODES] != 0;
    p->worst = SEVERITY_NONE;
    /* The start is always that of the newest event, so that holdfastctl notify reports each one. */
    p->severity[PROBLEM_POSSIBLE_LOSS] = SEVERITY_NONE;
    set(p, PROBLEM_POSSIBLE_LOSS, critical_if(h[HEALTH_LOSSES] > 0, SEVERITY_NONE),
        h[HEALTH_LOSS_MS]);
    set(p, PROBLEM_NODE_EMPTY, warn_if(h[HEALTH_WAIT] != NODE_WAIT_NONE), now_ms);
    /* A peer can report later that the outage began before this node started. */
    uint64_t down_since_ms = excess_u64(now_ms, f->down_ms);
    if (down_since_ms + PROBLEM_DOWN_JITTER_MS < p->since[PROBLEM_NODE_DOWN % PROBLEM_SLOTS].ms)
        p->severity[PROBLEM_NODE_DOWN] = SEVERITY_NONE;
    set(p, PROBLEM_NODE_DOWN,
        critical_if(f->is_voter && !f->is_connected && !f->has_other_history, SEVERITY_NONE),
        down_since_ms);
    set(p, PROBLEM_NODE_COPY, warn_if(f->copy_address[0] != '\0'), now_ms);
    set(p, PROBLEM_NODE_BEHIND,
        warn_if(!f->is_standby && f->is_connected && f->lag_ms >= NODE_LAG_MS), now_ms - f->lag_ms);
    set(p, PROBLEM_STANDBY_BEHIND,
        critical_if(f->standby.has_lost_copy || f->standby.lag_ms >= STANDBY_CRITICAL_MS,
                    warn_if(f->standby.lag_ms >= STANDBY_WARN_MS)),
        excess_u64(now_ms, f->standby.lag_ms));
    set(p, PROBLEM_NODE_CRASHING, critical_if(h[HEALTH_CRASHES] >= MANY_CRASHES, SEVERITY_NONE),
        now_ms);
    set(p, PROBLEM_DISK_FULL, critical_if(is_full, SEVERITY_NONE), now_ms);
    set(p, PROBLEM_DISK_FILLING, filling_severity(h, p->severity[PROBLEM_DISK_FILLING]), now_ms);
    set(p, PROBLEM_DISK_LOW, warn_if(is_low && !is_full), now_ms);
    set(p, PROBLEM_DISK_SLOW, warn_if(h[HEALTH_DISK_SLOW] != 0), now_ms);
    /* The voters' clock frames wait behind the entries that a standby lacks, and so appear early. */
    uint64_t ahead_ms = excess_u64(h[HEALTH_CLOCK_AHEAD_MS], f->standby.lag_ms);
    set(p, PROBLEM_CLOCK_SKEW, skew_severity(ahead_ms + h[HEALTH_CLOCK_BEHIND_MS]), now_ms);
    set(p, PROBLEM_MEMORY,
        critical_if(h[HEALTH_MEMORY_PRESSURE] != 0 ||
                        h[HEALTH_MEMORY_PERCENT] >= MEMORY_FULL_PERCENT,
                    warn_if(h[HEALTH_MEMORY_PERCENT] >= MEMORY_NEARLY_FULL_PERCENT)),
        now_ms);
    set(p, PROBLEM_QUOTA,
        warn_if(h[HEALTH_QUOTA_CODE] >= FAILURE_QUOTA_FIRST &&
                h[HEALTH_QUOTA_CODE] <= FAILURE_QUOTA_LAST),
        now_ms);
    set(p, PROBLEM_CERTIFICATE, certificate_severity(f, wall_ms), now_ms);
    set(p, PROBLEM_DEFINITIONS, warn_if(h[HEALTH_DEFINITIONS_FAILED] != 0), now_ms);
    set(p, PROBLEM_ARCHIVE,
        critical_if(h[HEALTH_SEGMENTS_LOST] > 0,
                    warn_if(!f->is_standby && h[HEALTH_SEGMENTS_MISSING] > 0)),
        now_ms);
    set(p, PROBLEM_BACKLOG_MISSING, warn_if(!f->is_standby && h[HEALTH_BACKLOG_MISSING] > 0),
        now_ms);
}

static bool
is_recent(uint64_t then_ms, uint64_t now_ms)
{
    return then_ms != 0 && sample_age_ms(then_ms, now_ms) < RECENT_MS;
}

/* Returns the severity of the failures since the last ack. A quiet queue may have no other messages
 * to acknowledge. Failures are therefore only a warning if they concern one or two messages, or the
 * small remainder of otherwise successful work. They are critical even then if several messages with
 * the same ordered key wait behind the failing ones. One failing key among others is always only a
 * warning, because it is the trouble of one customer. */
static enum severity
series_severity(const struct queue_sample *f, uint64_t now_ms)
{
    bool is_remainder = f->waiting == 0 && failure_share_percent(f->share) < FAILURES_HIGH_PERCENT;
    if (f->outage_ms != 0 && sample_age_ms(f->outage_ms, now_ms) >= FAILING_MS && !is_remainder)
        return critical_if(!f->is_series_of_one_key, SEVERITY_WARN);
    if (f->failure_events < FAILURES_OUTAGE || !f->has_failed_message ||
        sample_age_ms(f->failing_since_ms, now_ms) < FAILING_MS)
        return SEVERITY_NONE;
    return critical_if(f->blocked >= FAILURES_OUTAGE && !f->is_series_of_one_key, SEVERITY_WARN);
}

static enum severity
share_severity(const struct queue_sample *f, uint64_t now_ms)
{
    if (f->high_share_ms == 0 || sample_age_ms(f->high_share_ms, now_ms) < FAILING_MS)
        return SEVERITY_NONE;
    return critical_if(failure_share_percent(f->share) >= FAILING_CRITICAL_PERCENT &&
                           f->share.messages == FAILURES_MANY && !f->is_share_of_one_key,
                       SEVERITY_WARN);
}

static void
check_failing(struct problems *p, const struct queue_sample *f, uint64_t now_ms)
{
    enum severity series = series_severity(f, now_ms);
    enum severity share = share_severity(f, now_ms);
    if (share > series)
        set(p, PROBLEM_FAILING, share, f->high_share_ms);
    else
        set(p, PROBLEM_FAILING, series, f->failing_since_ms);
}

/* Returns true if the queue should forward its messages when they expire, but cannot. They may be the
 * dead letters of a retry loop. */
static bool
is_blocked_delay_queue(const struct queue_sample *f)
{
    return f->forwards && f->is_expiry_blocked;
}

/* Sets at most one of the problems "no-consumer", "growing" and "backlog".
 *
 * Dead letters from other queues and messages in delay queues should wait, and raise none of these
 * problems. Neither do messages that wait behind an unreadable segment or in a queue that is
 * paused, at its delivery rate, moving or being imported, because more consumers would not help.
 * For the same reason, "deliveries-failing" replaces "growing" and "backlog" when it is critical,
 * and so does "endpoint-down".
 *
 * A consumer that uses short polling has no session or waiting poll, so a recent delivery also
 * counts as proof of a consumer. "no-consumer" is not raised while a retrying message
 * may block the other messages with its key, because a polling consumer would then get
 * no deliveries. */
static void
check_waiting(struct problems *p, const struct queue_sample *f, uint64_t now_ms)
{
    uint64_t since_ms = now_ms - f->oldest_age_ms;
    bool is_late = f->oldest_age_ms >= WAIT_MS &&
                   (!f->has_foreign_dead_letter || is_blocked_delay_queue(f)) &&
                   !f->is_delay_queue && f->unreadable_segments == 0 && !f->is_delivery_paused &&
                   f->rate_limited_until_ms <= now_ms && f->move_phase == FENCE_NONE &&
                   uuid_is_zero(&f->import_task);
    bool has_no_consumer = f->consumers == 0 && f->polls == 0 && f->in_flight == 0 &&
                           !(f->has_key_limit && f->retrying > 0) &&
                           sample_age_ms(f->delivered_ms, now_ms) >= WAIT_MS;
    bool is_slow = is_late && !has_no_consumer && !f->is_endpoint_down &&
                   p->severity[PROBLEM_FAILING] != SEVERITY_CRITICAL;
    bool is_growing = f->waiting >= f->earlier_waiting + GROWTH_MESSAGES;
    set(p, PROBLEM_NO_CONSUMER, warn_if(is_late && has_no_consumer),
        max_u64(since_ms, f->delivered_ms));
    set(p, PROBLEM_GROWING, warn_if(is_slow && is_growing), since_ms);
    set(p, PROBLEM_BACKLOG, warn_if(is_slow && !is_growing && f->oldest_age_ms >= BACKLOG_MS),
        since_ms);
}

static enum severity
dead_letter_severity(const struct queue_sample *f, uint64_t now_ms)
{
    /* A queue with a consumer or a time to live takes care of the dead letters that it receives. */
    if (f->dead == 0 && is_recent(f->forwarded_ms, now_ms) && f->consumers + f->polls == 0 &&
        !f->is_delay_queue && !is_blocked_delay_queue(f))
        return SEVERITY_WARN;
    if (f->dead + f->dead_elsewhere == 0 || f->is_forwarding ||
        !(is_recent(f->dead_lettered_ms, now_ms) || f->is_stopped_by_dead))
        return SEVERITY_NONE;
    return critical_if(f->dead >= MANY_DEAD_LETTERS &&
                           share_severity(f, now_ms) == SEVERITY_CRITICAL,
                       SEVERITY_WARN);
}

enum alarm
problems_alarm(const struct queue_sample *f)
{
    enum rejection_reason reason = rejection_reason_of(f->rejection_code);
    bool lacks_resident_memory = reason == REJECTED_QUEUE_MEMORY &&
                                 f->resident_percent >= NEARLY_FULL_PERCENT &&
                                 f->memory_percent < NEARLY_FULL_PERCENT;
    return reason == REJECTED_DISK_FULL                              ? ALARM_DISK
           : reason == REJECTED_NODE_MEMORY || lacks_resident_memory ? ALARM_MEMORY
                                                                     : ALARM_NONE;
}

/* Sets "nearly-full" and "publishes-rejected". The latter replaces the former once the queue rejects
 * messages at that limit. */
static void
check_space(struct problems *p, const struct queue_sample *f, uint64_t now_ms)
{
    uint64_t percent = max_u64(f->messages_percent, f->memory_percent);
    enum severity fill = critical_if(
        percent >= SAMPLE_FULL_PERCENT || f->resident_percent >= SAMPLE_FULL_PERCENT,
        warn_if(percent >= NEARLY_FULL_PERCENT || f->resident_percent >= RESIDENT_FULL_PERCENT));
    bool is_full = fill != SEVERITY_NONE && (f->rejection_code == FAILURE_QUEUE_FULL ||
                                             f->rejection_code == FAILURE_QUEUE_MEMORY);
    set(p, PROBLEM_NEARLY_FULL, is_full ? SEVERITY_NONE : fill, now_ms);
    set(p, PROBLEM_REJECTED,
        critical_if(is_full || problems_alarm(f) != ALARM_NONE, warn_if(f->rejection_code != 0)),
        now_ms);
}

static bool
is_consumer_limited(const struct queue_sample *f, uint64_t now_ms)
{
    if (f->waiting == 0 || f->is_delivery_paused)
        return false;
    if (f->is_held && f->oldest_age_ms >= HELD_MS && now_ms >= f->delivered_ms + HELD_MS)
        return true;
    return f->consumer_limit != 0 && f->slowest_age_ms >= HELD_MS && f->consumers_ready == 0;
}

void
problems_check_queue(struct problems *p, const struct queue_sample *f, uint64_t now_ms)
{
    bool is_paused = f->is_paused || f->is_delivery_paused;
    bool is_behind = f->lag > 0 && sample_age_ms(f->caught_up_ms, now_ms) >= WAIT_MS &&
                     f->rate_limited_until_ms <= now_ms;
    bool is_stalled = sample_age_ms(f->advanced_ms, now_ms) >= STALLED_MS;
    p->worst = SEVERITY_NONE;
    set(p, PROBLEM_MOVE_STALLED, warn_if(is_stalled && f->move_phase != FENCE_NONE),
        f->advanced_ms);
    set(p, PROBLEM_IMPORT_STALLED, warn_if(is_stalled && !uuid_is_zero(&f->import_task)),
        f->advanced_ms);
    check_failing(p, f, now_ms);
    set(p, PROBLEM_ENDPOINT_DOWN, critical_if(f->is_endpoint_down, SEVERITY_NONE),
        excess_u64(now_ms, OUTAGE_LONG_MS));
    set(p, PROBLEM_UNRESPONSIVE, warn_if(f->consumers_unresponsive > 0), now_ms);
    set(p, PROBLEM_CUT_OFF, warn_if(f->is_cut_off), now_ms);
    check_waiting(p, f, now_ms);
    check_space(p, f, now_ms);
    set(p, PROBLEM_UNREADABLE, critical_if(f->unreadable_segments > 0, SEVERITY_NONE), now_ms);
    set(p, PROBLEM_CONSUMER_LIMIT, warn_if(is_consumer_limited(f, now_ms)), now_ms);
    set(p, PROBLEM_LOOK_AHEAD, warn_if(f->is_look_ahead_full), now_ms);
    set(p, PROBLEM_MISSED, critical_if(is_recent(f->missed_ms, now_ms), SEVERITY_NONE),
        f->missed_ms);
    set(p, PROBLEM_DROPPED, warn_if(f->last_drop_ms != 0), f->first_drop_ms);
    set(p, PROBLEM_QUEUE_MISSING, warn_if(f->missing_queues > 0), now_ms);
    set(p, PROBLEM_DEAD_LETTERS, dead_letter_severity(f, now_ms),
        max_u64(f->dead_lettered_ms, f->forwarded_ms));
    set(p, PROBLEM_STUCK_CONSUMER, warn_if(f->slowest_age_ms >= PROBLEM_STUCK_MS),
        now_ms - f->slowest_age_ms);
    set(p, PROBLEM_BEHIND, warn_if(is_behind && !is_paused), f->caught_up_ms);
    set(p, PROBLEM_SCHEDULE, critical_if(f->has_failing_schedule, SEVERITY_NONE), now_ms);
    set(p, PROBLEM_PAUSED, warn_if(is_paused), now_ms);
    set(p, PROBLEM_TASK_FAILED, warn_if(is_recent(f->task_failed_ms, now_ms)), f->task_failed_ms);
}

uint64_t
problems_next_check_ms(const struct queue_sample *f, uint64_t now_ms)
{
    bool is_moving = f->move_phase != FENCE_NONE || !uuid_is_zero(&f->import_task);
    const uint64_t times_ms[] = {
        f->waiting > 0 ? now_ms - f->oldest_age_ms + WAIT_MS : 0,
        f->waiting > 0 ? now_ms - f->oldest_age_ms + BACKLOG_MS : 0,
        f->oldest_age_ms >= WAIT_MS ? f->delivered_ms + WAIT_MS : 0,
        f->in_flight > 0 ? now_ms - f->slowest_age_ms + PROBLEM_STUCK_MS : 0,
        f->consumer_limit != 0 ? now_ms - f->slowest_age_ms + HELD_MS : 0,
        f->lag > 0 ? f->caught_up_ms + WAIT_MS : 0,
        is_moving ? f->advanced_ms + STALLED_MS : 0,
        f->is_endpoint_down ? now_ms + MINUTE_MS : 0,
        f->rate_limited_until_ms,
        f->outage_ms + FAILING_MS,
        f->high_share_ms + FAILING_MS,
        f->failing_since_ms + FAILING_MS,
        f->dead_lettered_ms + RECENT_MS,
        f->forwarded_ms + RECENT_MS,
        f->missed_ms + RECENT_MS,
        f->task_failed_ms + RECENT_MS,
        f->last_drop_ms != 0 ? f->last_drop_ms + DROPS_SERIES_MS : 0,
    };
    uint64_t next_ms = UINT64_MAX;
    for (size_t i = 0; i < sizeof times_ms / sizeof times_ms[0]; i++)
        if (times_ms[i] > now_ms && times_ms[i] < next_ms)
            next_ms = times_ms[i];
    return next_ms;
}

const char *
problem_kind_name(enum problem_kind kind)
{
#define X(constant, name) name,
    static const char *const names[] = {PROBLEM_KINDS(X)};
#undef X
    return names[kind];
}

const char *
severity_name(enum severity severity)
{
    static const char *const names[SEVERITY_COUNT] = {"none", "warn", "critical"};
    return names[severity];
}
