/* Tests the health rules on both sides of each threshold, and the problem texts. */
#include "tests/unit/diagnostics/suites.h"

#include "diagnostics/forecast.h"
#include "diagnostics/problem_text.h"
#include "diagnostics/rates.h"

#include <string.h>

#define NOW         UINT64_C(1796083200000)
#define DAY         (24 * HOUR_MS)
#define MIB         (UINT64_C(1) << 20)
#define GIB         (UINT64_C(1) << 30)
#define ROWS(table) ((int)(sizeof table / sizeof table[0]))

static const struct cluster_sample TWO_OF_THREE = {
    .node = 1, .is_serving = true, .voters = 3, .voters_connected = 2};

/* Asserts the severity, kind and text of each problem. If expected is "", there must be
 * no problem. */
static void
expect(const struct problems *p, struct problem_subject of, const char *expected)
{
    struct bytes all = {0};
    of.now_ms = NOW;
    of.cluster = of.cluster != NULL ? of.cluster : &TWO_OF_THREE;
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        struct problem_text s;
        if (p->severity[kind] == SEVERITY_NONE)
            continue;
        problem_text_init(&s, kind, &of);
        ck_assert(s.cause.size > 0 && s.next.size > 0 && p->worst == p->severity[kind]);
        bytes_printf(&all, "%s %s: %.*s", severity_name(p->severity[kind]), problem_kind_name(kind),
                     (int)s.text.size, (const char *)s.text.data);
        problem_text_fini(&s);
    }
    bytes_put_u8(&all, 0);
    ck_assert_str_eq((const char *)all.data, expected);
    bytes_fini(&all);
}

static const struct {
    struct queue_sample sample;
    const char *expected;
} QUEUES[] = {
    {{.waiting = 1204, .oldest_age_ms = MINUTE_MS - 1}, ""},
    {{.waiting = 1204, .oldest_age_ms = MINUTE_MS},
     "warn no-consumer: 1,204 messages waiting with no consumer."},
    {{.waiting = 1, .oldest_age_ms = MINUTE_MS, .polls = 1}, ""},
    {{.waiting = 1, .oldest_age_ms = MINUTE_MS, .delivered_ms = NOW - 1000}, ""},
    {{.waiting = 99, .oldest_age_ms = DAY, .has_foreign_dead_letter = true}, ""},
    {{.waiting = 99, .oldest_age_ms = DAY, .is_delay_queue = true}, ""},
    {{.waiting = 9, .oldest_age_ms = MINUTE_MS, .consumers = 1}, ""},
    {{.waiting = 15,
      .oldest_age_ms = DAY,
      .consumers = 1,
      .earlier_waiting = 5,
      .earlier_ms = NOW - MINUTE_MS},
     "warn growing: 15 messages waiting, up by 10 in the last 60 seconds."},
    {{.waiting = 1, .oldest_age_ms = 5 * MINUTE_MS, .consumers = 1},
     "warn backlog: 1 message waiting, the oldest for 5 minutes."},
    {{.messages_percent = 79, .memory_percent = 79}, ""},
    {{.messages_percent = 80}, "warn nearly-full: 80% full."},
    {{.memory_percent = 98}, "critical nearly-full: 98% full."},
    {{.resident_percent = 89}, ""},
    {{.resident_percent = 90},
     "warn nearly-full: 90% of the memory that one queue may use is full."},
    {{.waiting = 9000, .oldest_age_ms = DAY, .unreadable_segments = 1, .unreadable_messages = 1500},
     "critical segment-unreadable: 1,500 messages in 1 backlog segment cannot be "
     "read."},
    {{.is_look_ahead_full = true},
     "warn look-ahead: A consumer is idle although messages are waiting on disk."},
    {{.rejection_code = FAILURE_BODY_SIZE},
     "warn publishes-rejected: A message was rejected as too large within the last hour."},
    {{.rejection_code = FAILURE_DELAY_TTL},
     "warn publishes-rejected: A publish was rejected with the error 222 in the last minute."},
    {{.rejection_code = FAILURE_NO_DISK_SPACE},
     "critical publishes-rejected: Publishes are rejected or blocked, because disk space is "
     "short."},
    {{.rejection_code = FAILURE_NO_MEMORY},
     "critical publishes-rejected: Publishes are rejected or blocked, because the leader is short "
     "of memory."},
    {{.rejection_code = FAILURE_QUOTA_PUBLISH_RATE},
     "warn publishes-rejected: Publishes are rejected or blocked, because a publisher has exceeded "
     "max-publish-rate."},
    {{.consumer_limit = 1, .slowest_age_ms = 5000}, ""},
    {{.consumer_limit = 1, .slowest_age_ms = 4999, .waiting = 2}, ""},
    {{.consumer_limit = 1, .slowest_age_ms = 5000, .waiting = 2, .consumers_ready = 1}, ""},
    {{.consumer_limit = 1, .slowest_age_ms = 5000, .waiting = 2},
     "warn consumer-limit: 2 messages waiting while a consumer is at a limit of the server."},
    {{.is_held = true, .waiting = 2, .oldest_age_ms = 4999}, ""},
    {{.is_held = true, .waiting = 2, .oldest_age_ms = 5000, .delivered_ms = NOW - 4999}, ""},
    {{.is_held = true, .waiting = 2, .oldest_age_ms = 5000, .consumers_ready = 1},
     "warn consumer-limit: 2 messages waiting while a consumer is at a limit of the server."},
    {{.dead = 19, .dead_lettered_ms = NOW}, "warn dead-letters: 19 dead letters."},
    {{.dead = 20, .dead_lettered_ms = NOW}, "warn dead-letters: 20 dead letters."},
    {{.dead = 20, .dead_lettered_ms = NOW - HOUR_MS}, ""},
    {{.dead = 20, .is_stopped_by_dead = true}, "warn dead-letters: 20 dead letters."},
    {{.dead_lettered_ms = NOW}, ""},
    {{.dead_elsewhere = 50, .dead_lettered_ms = NOW},
     "warn dead-letters: Messages were dead-lettered within the last hour."},
    {{.slowest_age_ms = HOUR_MS - 1}, ""},
    {{.slowest_age_ms = 3 * HOUR_MS, .slowest_session = 7},
     "warn stuck-consumer: Consumer 7 has had a message in flight for 3 hours."},
    {{.lag = 5, .caught_up_ms = NOW - 1000}, ""},
    {{.lag = 1000000}, "warn behind: 1,000,000 messages behind its topic."},
    {{.lag = 5, .is_paused = true}, "warn paused: Paused, 5 messages behind its topic."},
    {{.missed = 3, .missed_ms = NOW},
     "critical missed: The subscription has missed 3 messages from its topic."},
    {{.missed = 3, .missed_ms = NOW - HOUR_MS}, ""},
    {{.task_failed_ms = NOW, .task_moved = 2, .task_failure = FAILURE_TARGET_FULL},
     "warn task-failed: The last task failed after moving 2 messages."},
    {{.task_failed_ms = NOW - HOUR_MS}, ""},
    {{.import_task.b = {1}, .advanced_ms = NOW - 5 * MINUTE_MS + 1}, ""},
    {{.import_task.b = {1}, .advanced_ms = NOW - 5 * MINUTE_MS},
     "warn import-stalled: An import is making no progress, and clients are rejected."},
    {{.waiting = 50, .oldest_age_ms = DAY, .rate_limited_until_ms = NOW + 1}, ""},
    {{.waiting = 50,
      .oldest_age_ms = DAY,
      .consumers = 1,
      .lag = 9,
      .rate_limited_until_ms = NOW + 1},
     ""},
    {{.waiting = 50, .oldest_age_ms = DAY, .is_delivery_paused = true},
     "warn paused: Delivery is paused, with 50 messages waiting."},
};

/* Each sample is a full queue. */
static const struct {
    struct queue_sample sample;
    const char *advice;
} FULL_QUEUES[] = {
    {{.waiting = 9, .consumers = 1}, "Add consumers."},
    {{.waiting = 9}, "Start a consumer."},
    {{.waiting = 1, .dead = 8}, "'holdfastctl dlq purge --queue jobs'"},
    {{.waiting = 9, .dead = 99, .is_subscription = true, .polls = 1}, "Add consumers."},
    {{.dead = 99, .is_subscription = true, .is_stopped_by_dead = true}, "dlq purge --queue jobs"},
    {{.waiting = 9, .has_foreign_dead_letter = true}, "dlq redrive --queue SOURCE --all'"},
    {{.waiting = 1, .retrying = 8}, "--state retrying"},
    {{.waiting = 1, .delayed = 8}, "Use shorter delays"},
    {{.waiting = 1, .in_flight = 8}, "'holdfastctl consumer list --queue jobs'"},
    {{.waiting = 9, .is_delivery_paused = true}, "'holdfastctl queue resume jobs'"},
    {{.waiting = 9, .outage_ms = NOW}, "Fix the consumers."},
    {{.waiting = 1, .dedup_ids = 99, .memory_percent = 99}, "set jobs dedup-window-secs=SECONDS'"},
};

START_TEST(the_advice_for_a_full_queue_depends_on_its_contents)
{
    struct problem_text s;
    problem_text_init(&s, PROBLEM_NEARLY_FULL,
                      &(struct problem_subject){.queue = &FULL_QUEUES[_i].sample, .name = "jobs"});
    bytes_put_u8(&s.next, 0);
    ck_assert_msg(strstr((const char *)s.next.data, FULL_QUEUES[_i].advice) != NULL, "%s",
                  s.next.data);
    problem_text_fini(&s);
}
END_TEST

START_TEST(the_advice_for_a_failing_message_names_its_state)
{
    struct problem_text s;
    const struct queue_sample sample = {.failed = 3, .failed_messages = 1, .retrying = _i != 0};
    problem_text_init(&s, PROBLEM_FAILING,
                      &(struct problem_subject){.queue = &sample, .name = "jobs"});
    bytes_put_u8(&s.next, 0);
    const char *advice = (const char *)s.next.data;
    ck_assert_int_eq(strstr(advice, "jobs --state retrying") != NULL, _i);
    ck_assert_int_eq(strstr(advice, "jobs --state in_flight") != NULL, !_i);
    ck_assert_int_eq(strstr(advice, "jobs --state waiting") != NULL, !_i);
    problem_text_fini(&s);
}
END_TEST

START_TEST(queue_sample_yields_the_expected_problem)
{
    struct problems p = {0};
    problems_check_queue(&p, &QUEUES[_i].sample, NOW);
    expect(&p, (struct problem_subject){.queue = &QUEUES[_i].sample}, QUEUES[_i].expected);
}
END_TEST

#define CLIENT_CERTIFICATE_OF_160_HOURS(hours_left)                                                \
    [HEALTH_CLIENT_CERTIFICATE_MS] = NOW + (hours_left) * (DAY / 24),                              \
    [HEALTH_CLIENT_CERTIFICATE_FROM_MS] = NOW - (160 - (hours_left)) * (DAY / 24)
#define HEALTH(...)                                                                                \
    {                                                                                              \
        .is_connected = true, .health = { __VA_ARGS__ }                                            \
    }

static const struct {
    struct node_sample sample;
    const char *expected;
} NODES[] = {
    {{.is_connected = true, .lag_ms = 4999}, ""},
    {{.is_voter = true, .has_other_history = true}, ""},
    {{.is_connected = true, .copy_address = "10.0.0.9"},
     "warn node-copy: A copy of the node connects from 10.0.0.9, and is refused."},
    {{.is_connected = true, .lag_ms = 5000},
     "warn node-behind: The node is at least 5 seconds behind the leader."},
    {{.is_standby = true, .standby.lag_ms = MINUTE_MS - 1}, ""},
    {{.is_standby = true,
      .is_connected = true,
      .lag_ms = 5000,
      .health = {[HEALTH_BACKLOG_MISSING] = 1, [HEALTH_SEGMENTS_MISSING] = 1}},
     ""},
    {{.is_standby = true, .standby = {.as_of_ms = 1799495734120, .lag_ms = HOUR_MS - 1}},
     "warn standby-behind: The standby is 59 minutes behind. Its newest complete copy is as of "
     "2027-01-09T11:55:34.120Z."},
    {{.is_standby = true, .is_connected = true, .standby.lag_ms = 2 * HOUR_MS},
     "critical standby-behind: The standby has reported no complete copy for 2 hours."},
    {{.is_standby = true, .is_connected = true, .standby.has_lost_copy = true},
     "critical standby-behind: The standby no longer has a complete copy."},
    {{.is_standby = true, .standby.lag_ms = 9000, .health[HEALTH_CLOCK_AHEAD_MS] = 9000}, ""},
    {{.is_standby = true, .standby.lag_ms = 100, .health[HEALTH_CLOCK_AHEAD_MS] = 9000},
     "warn clock-skew: The clock is 9 seconds ahead of the rest of the cluster."},
    {HEALTH([HEALTH_CRASHES] = 2), ""},
    {HEALTH([HEALTH_CRASHES] = 3, [HEALTH_UPTIME_MS] = 8000),
     "critical node-crashing: The node has crashed 3 times, and has now been running for 8 "
     "seconds."},
    {HEALTH([HEALTH_WAIT] = NODE_WAIT_DATA),
     "warn node-empty: The node started without data or from a backup, and is not ready yet."},
    {{.is_voter = true, .lag_ms = 5000},
     "critical node-down: The node is unreachable, which leaves 2 of 3 voting nodes."},
    {HEALTH([HEALTH_DISK_BYTES] = 100 * GIB, [HEALTH_DISK_FREE_BYTES] = 10 * GIB), ""},
    {HEALTH([HEALTH_DISK_BYTES] = 100 * GIB, [HEALTH_DISK_FREE_BYTES] = GIB),
     "warn disk-low: Only 1,024 MiB of the disk's 100 GiB are free."},
    {HEALTH([HEALTH_DISK_BYTES] = GIB, [HEALTH_DISK_FULL] = 1),
     "critical disk-full: The disk is full: 0 MiB free."},
    {HEALTH([HEALTH_DISK_FULL] = 1), "critical disk-full: The disk is full."},
    {HEALTH(
         [HEALTH_DISK_FULL] = 1, [HEALTH_LACKS_INODES] = 1, [HEALTH_DISK_FREE_BYTES] = 718 * MIB),
     "critical disk-full: The file system has run out of inodes, with 718 MiB free."},
    {HEALTH([HEALTH_LACKS_INODES] = 1, [HEALTH_DISK_FREE_BYTES] = 718 * MIB),
     "warn disk-low: The file system has run out of inodes, with 718 MiB free."},
    {HEALTH([HEALTH_LOSSES] = 2), "critical possible-loss: Confirmed messages may be missing from "
                                  "the whole cluster, and acknowledged ones may return. "
                                  "This is the latest of 2 such events on the node."},
    {HEALTH([HEALTH_CLIENT_CERTIFICATE_MS] = NOW + 9 * DAY,
            [HEALTH_CLUSTER_CERTIFICATE_REFUSED] = 1),
     "warn certificate: The node has refused to reload cluster-cert, and keeps what it had loaded "
     "before. The certificate in tls-cert expires in 9 days."},
    {HEALTH([HEALTH_DISK_SLOW] = 1, [HEALTH_SYNC_US] = 310000),
     "warn disk-slow: The disk is slow: recent fsyncs took 310 ms on average."},
    {HEALTH([HEALTH_CLOCK_AHEAD_MS] = 2000), ""},
    {HEALTH([HEALTH_CLOCK_AHEAD_MS] = 3000),
     "warn clock-skew: The clock is 3 seconds ahead of the rest of the cluster."},
    {HEALTH([HEALTH_CLOCK_BEHIND_MS] = DAY),
     "critical clock-skew: The clock is 24 hours behind the rest of the cluster."},
    {HEALTH([HEALTH_MEMORY_PERCENT] = 80),
     "warn memory: 80% of the memory for messages is in use."},
    {HEALTH([HEALTH_MEMORY_PRESSURE] = 1, [HEALTH_MEMORY_BYTES] = 16 * GIB),
     "critical memory: The node is using nearly all of its 16 GiB of memory."},
    {HEALTH([HEALTH_CLIENT_CERTIFICATE_MS] = NOW + 14 * DAY), ""},
    {HEALTH([HEALTH_CLIENT_CERTIFICATE_MS] = NOW + 13 * DAY),
     "warn certificate: The certificate in tls-cert expires in 13 days."},
    {HEALTH([HEALTH_CLIENT_CERTIFICATE_MS] = NOW + 99 * DAY,
            [HEALTH_CLUSTER_CERTIFICATE_MS] = NOW - DAY),
     "critical certificate: The certificate in cluster-cert expired 24 hours ago."},
    /* A certificate for 160 hours warns in its last 40 hours, and is critical in its last 20. */
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(160)), ""},
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(41)), ""},
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(39)),
     "warn certificate: The certificate in tls-cert expires in 39 hours."},
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(21)),
     "warn certificate: The certificate in tls-cert expires in 21 hours."},
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(19)),
     "critical certificate: The certificate in tls-cert expires in 19 hours."},
    /* It must not hide the other certificate, although it expires first. */
    {HEALTH(CLIENT_CERTIFICATE_OF_160_HOURS(100), [HEALTH_CLUSTER_CERTIFICATE_MS] = NOW + 9 * DAY),
     "warn certificate: The certificate in cluster-cert expires in 9 days."},
    {HEALTH([HEALTH_SEGMENTS_MISSING] = 2), "warn archive: 2 archive segments missing."},
    {HEALTH([HEALTH_BACKLOG_MISSING] = 1), "warn segments-missing: 1 backlog segment missing."},
    {HEALTH([HEALTH_DISK_FREE_BYTES] = 1440 * MIB, [HEALTH_DISK_LOSS_BYTES] = MIB), ""},
    {HEALTH([HEALTH_DISK_FREE_BYTES] = 600 * MIB, [HEALTH_DISK_LOSS_BYTES] = MIB),
     "warn disk-filling: The disk will be full in about 10 hours: 600 MiB free, "
     "shrinking by 60 MiB per hour."},
    {HEALTH([HEALTH_DISK_FREE_BYTES] = 30 * GIB, [HEALTH_DISK_LOSS_BYTES] = GIB),
     "critical disk-filling: The disk will be full in about 30 minutes: 30 GiB free, "
     "shrinking by 60 GiB per hour."},
    {HEALTH([HEALTH_SEGMENTS_LOST] = 1), "critical archive: 1 archive segment lost."},
};

START_TEST(node_sample_yields_the_expected_problem)
{
    struct problems p = {0};
    problems_check_node(&p, &NODES[_i].sample, NOW, NOW);
    expect(&p, (struct problem_subject){.node = &NODES[_i].sample}, NODES[_i].expected);
}
END_TEST

/* Returns true if the cause or the advice of a problem contains `words`. */
static bool
mentions(enum problem_kind kind, uint64_t count, const char *words)
{
    const struct queue_sample queue = {.missed = count, .dead_elsewhere = count, .retrying = count};
    const struct node_sample node =
        HEALTH([HEALTH_BACKLOG_MISSING] = count, [HEALTH_DISK_FREE_BYTES] = GIB,
               [HEALTH_DISK_LOSS_BYTES] = MIB);
    struct problem_text s;
    problem_text_init(
        &s, kind,
        &(struct problem_subject){.queue = &queue,
                                  .node = &node,
                                  .growing = {{"a", MIB}, {count > 1 ? "b" : NULL, MIB}}});
    bytes_put_slice(&s.cause, slice_of(s.next.data, s.next.size));
    bytes_put_u8(&s.cause, 0);
    bool is_found = strstr((const char *)s.cause.data, words) != NULL;
    problem_text_fini(&s);
    return is_found;
}

static const struct {
    enum problem_kind kind;
    const char *singular;
    const char *plural;
} NUMBERS[] = {
    {PROBLEM_MISSED, "The message was", "The messages were"},
    {PROBLEM_MISSED, "the message again", "the messages again"},
    {PROBLEM_DEAD_LETTERS, "It was moved", "They were moved"},
    {PROBLEM_DEAD_LETTERS, "dlq list", "dlq groups"},
    {PROBLEM_BACKLOG_MISSING, "the segment from", "the segments from"},
    {PROBLEM_DISK_FILLING, "that queue", "those queues"},
};

START_TEST(a_problem_text_agrees_with_its_count)
{
    ck_assert(mentions(NUMBERS[_i].kind, 1, NUMBERS[_i].singular));
    ck_assert(mentions(NUMBERS[_i].kind, 2, NUMBERS[_i].plural));
}
END_TEST

START_TEST(the_advice_for_a_lagging_node_covers_one_that_never_catches_up)
{
    ck_assert(mentions(PROBLEM_NODE_BEHIND, 0, "If it does not catch up"));
}
END_TEST

START_TEST(problem_keeps_its_start_time_until_it_ends)
{
    const struct cluster_sample two = {.is_serving = true, .voters = 2};
    struct problems p = {0};
    problems_check_cluster(&p, &two, NOW);
    problems_check_cluster(&p, &two, NOW + 1);
    ck_assert_uint_eq(p.since[PROBLEM_TWO_VOTERS].ms, NOW);
    problems_check_cluster(&p, &TWO_OF_THREE, NOW + 2);
    ck_assert_int_eq(p.worst, SEVERITY_NONE);
    problems_check_cluster(&p, &two, NOW + 3);
    ck_assert_uint_eq(p.since[PROBLEM_TWO_VOTERS].ms, NOW + 3);
}
END_TEST

START_TEST(an_unused_format_version_is_reported_after_a_week)
{
    struct cluster_sample c = {
        .is_serving = true, .format_version = 2, .supported_version = 3, .supported_ms = NOW};
    struct problems p = {0};
    problems_check_cluster(&p, &c, NOW + PROBLEM_FORMAT_VERSION_MS - 1);
    ck_assert_int_eq(p.worst, SEVERITY_NONE);
    problems_check_cluster(&p, &c, NOW + PROBLEM_FORMAT_VERSION_MS);
    ck_assert_int_eq(p.severity[PROBLEM_FORMAT_VERSION], SEVERITY_WARN);
    c.format_version = 3;
    problems_check_cluster(&p, &c, NOW + PROBLEM_FORMAT_VERSION_MS);
    ck_assert_int_eq(p.worst, SEVERITY_NONE);
}
END_TEST

START_TEST(only_a_cluster_of_two_voters_is_reported)
{
    const struct cluster_sample c = {
        .is_serving = true, .has_disk_space = true, .voters = (uint32_t)_i};
    struct problems p = {0};
    problems_check_cluster(&p, &c, NOW);
    expect(
        &p, (struct problem_subject){.cluster = &c},
        _i != 2
            ? ""
            : "warn two-voters: The cluster has two voters, so it stops if either of them fails.");
}
END_TEST

START_TEST(the_failed_logins_of_all_nodes_count_together)
{
    const struct cluster_sample c = {.is_serving = true,
                                     .has_disk_space = true,
                                     .node_count = 3,
                                     .nodes = {{.id = 1},
                                               {.id = 2,
                                                .health = {[HEALTH_FAILED_LOGINS] = _i > 0,
                                                           [HEALTH_FAILED_LOGIN_AGE_MS] = 9000}},
                                               {.id = 3,
                                                .health = {[HEALTH_FAILED_LOGINS] = _i > 1 ? 2 : 0,
                                                           [HEALTH_FAILED_LOGIN_AGE_MS] = 4000}}}};
    struct problems p = {0};
    problems_check_cluster(&p, &c, NOW);
    const char *const expected[] = {
        "", "warn logins-failing: 1 login has failed, the latest 9 seconds ago on node 2.",
        "warn logins-failing: 3 logins have failed, the latest 4 seconds ago on node 3."};
    expect(&p, (struct problem_subject){.cluster = &c}, expected[_i]);
}
END_TEST

START_TEST(a_backup_is_overdue_only_while_backups_are_expected)
{
    const struct {
        struct backup_status backup;
        enum severity severity;
    } steps[] = {
        {{.last_ms = 1}, SEVERITY_NONE},
        {{.last_ms = 1, .max_age_ms = 100, .expected_ms = NOW - 100}, SEVERITY_NONE},
        {{.last_ms = 0, .max_age_ms = 100, .expected_ms = NOW - 101}, SEVERITY_WARN},
        {{.last_ms = NOW - 201, .max_age_ms = 100, .expected_ms = 1}, SEVERITY_CRITICAL},
        {{.last_ms = NOW - 100, .max_age_ms = 100, .expected_ms = 1}, SEVERITY_NONE},
    };
    struct problems p = {0};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        const struct cluster_sample c = {.is_serving = true, .backup = steps[i].backup};
        problems_check_cluster(&p, &c, NOW);
        ck_assert_int_eq(p.severity[PROBLEM_BACKUP], steps[i].severity);
    }
}
END_TEST

START_TEST(disk_filling_ends_only_well_above_its_threshold)
{
    static const struct {
        uint64_t minutes;
        enum severity severity;
    } steps[] = {{1500, SEVERITY_NONE},    {1400, SEVERITY_WARN},    {2100, SEVERITY_WARN},
                 {119, SEVERITY_CRITICAL}, {170, SEVERITY_CRITICAL}, {190, SEVERITY_WARN},
                 {2200, SEVERITY_NONE}};
    struct problems p = {0};
    for (int i = 0; i < ROWS(steps); i++) {
        struct node_sample f =
            HEALTH([HEALTH_DISK_FREE_BYTES] = steps[i].minutes * MIB, [HEALTH_DISK_LOSS_BYTES] =
                                                                          MIB);
        problems_check_node(&p, &f, NOW, NOW);
        ck_assert_int_eq(p.worst, steps[i].severity);
    }
}
END_TEST

/* A simulated disk on which the log is compacted every 97 seconds, and a snapshot of 2 GiB
 * exists twice for the 20 seconds before each compaction. */
struct noisy_disk {
    struct forecast forecast;
    uint64_t second;
    uint64_t used_bytes;
};

/* Lets the data grow by `bytes` per second for some minutes. Returns the highest estimate in that
 * time. */
static uint64_t
grow(struct noisy_disk *d, uint64_t minutes, uint64_t bytes)
{
    uint64_t max = 0;
    for (uint64_t i = 0; i < 60 * minutes; i++, d->second++) {
        uint64_t log_bytes = d->second % 97 * 5 * MIB;
        uint64_t snapshot_bytes = d->second % 97 >= 77 ? 2 * GIB : 0;
        d->used_bytes += bytes;
        forecast_add(&d->forecast, 1000 * d->second,
                     100 * GIB - d->used_bytes - log_bytes - snapshot_bytes, log_bytes);
        max = d->forecast.loss_bytes > max ? d->forecast.loss_bytes : max;
    }
    return max;
}

START_TEST(the_forecast_ignores_compaction_snapshots_and_single_steps)
{
    struct noisy_disk d = {.second = 1};
    ck_assert_uint_eq(grow(&d, 30, 0), 0);
    d.used_bytes += 20 * GIB;
    ck_assert_uint_eq(grow(&d, 30, 0), 0);
    for (int i = 0; i < 10; i++) { /* These files are deleted again every three minutes. */
        grow(&d, 3, MIB);
        d.used_bytes -= 180 * MIB;
        ck_assert(i < 4 || d.forecast.loss_bytes < 10 * MIB);
    }
}
END_TEST

/* The growth would fill the disk in 14 hours. The node has just started, or has been idle. */
START_TEST(the_forecast_does_not_extend_a_few_minutes_to_a_day)
{
    struct noisy_disk d = {.second = 1};
    grow(&d, 120 * (uint64_t)_i, 0);
    ck_assert_uint_eq(grow(&d, 15, 2 * MIB), 0);
    ck_assert_uint_eq(grow(&d, 60, 0), 0);
}
END_TEST

/* The growth fills the disk in less than two hours. */
START_TEST(the_forecast_reports_fast_growth_within_minutes)
{
    struct noisy_disk d = {.second = 1};
    grow(&d, 120 * (uint64_t)_i, 0);
    ck_assert_uint_ge(grow(&d, 8, 20 * MIB), 10 * 60 * MIB);
}
END_TEST

/* The growth fills the disk in 12 days. */
START_TEST(the_forecast_of_slow_growth_needs_many_hours)
{
    struct noisy_disk d = {.second = 1};
    ck_assert_uint_eq(grow(&d, 6 * 60, MIB / 10), 0);
    grow(&d, 20 * 60, MIB / 10);
    ck_assert_uint_ge(d.forecast.loss_bytes, 5 * MIB);
    ck_assert_uint_le(d.forecast.loss_bytes, 7 * MIB);
}
END_TEST

START_TEST(the_forecast_follows_steady_growth)
{
    struct noisy_disk d = {.second = 1};
    ck_assert_uint_eq(grow(&d, 30, MIB), 0);
    grow(&d, 30, MIB);
    for (int minute = 0; minute < 60; minute++) {
        grow(&d, 1, MIB);
        ck_assert_uint_ge(d.forecast.loss_bytes, 50 * MIB);
        ck_assert_uint_le(d.forecast.loss_bytes, 65 * MIB);
    }
    grow(&d, 7, 0);
    ck_assert_uint_eq(d.forecast.loss_bytes, 0);
    ck_assert_uint_eq(forecast_full_in_ms(GIB, 0), UINT64_MAX);
    ck_assert_uint_eq(forecast_full_in_ms(UINT64_MAX, 1), UINT64_MAX);
    ck_assert_uint_eq(forecast_full_in_ms(GIB, 2 * GIB), 30000);
}
END_TEST

START_TEST(cluster_time_that_is_ahead_takes_twice_the_skew_to_recover)
{
    const struct cluster_sample cluster = {.time_skew_ms = 5 * MINUTE_MS};
    struct problem_text s;
    problem_text_init(&s, PROBLEM_TIME_SKEW, &(struct problem_subject){.cluster = &cluster});
    bytes_put_u8(&s.text, 0);
    bytes_put_u8(&s.cause, 0);
    ck_assert_ptr_nonnull(strstr((const char *)s.text.data, "is 5 minutes ahead of"));
    ck_assert_ptr_nonnull(strstr((const char *)s.cause.data, "for about 10 minutes"));
    problem_text_fini(&s);
}
END_TEST

/* Node 1 has no leader and cannot reach node 3. */
static const struct {
    enum problem_kind kind;
    enum node_wait wait;
    uint32_t voters_connected;
    const char *words;
    bool is_expected;
} LEADERLESS[] = {
    {PROBLEM_NO_LEADER, NODE_WAIT_ANSWER, 2, "node 3 has not answered", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_ANSWER, 2, "setup restore FILE HOST", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_ANSWER, 2, "An election", false},
    {PROBLEM_NO_LEADER, NODE_WAIT_NONE, 2, "An election", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_DATA, 1, "Start the nodes", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_DATA, 2, "started without data", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_DATA, 3, "An election", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_DATA, 2, "An election", false},
    {PROBLEM_NODE_DOWN, NODE_WAIT_DATA, 2, "replace it", false},
    {PROBLEM_NO_LEADER, NODE_WAIT_NONE, 1, "the cluster ids differ", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_NONE, 1, "start only the restored nodes", true},
    {PROBLEM_NODE_DOWN, NODE_WAIT_ANSWER, 2, "replace it", false},
    {PROBLEM_NODE_DOWN, NODE_WAIT_ANSWER, 2, "will lose its quorum", false},
    {PROBLEM_NODE_DOWN, NODE_WAIT_NONE, 2, "replace it", true},
    {PROBLEM_NODE_DOWN, NODE_WAIT_NONE, 1, "replace it", false},
    {PROBLEM_NO_LEADER, NODE_WAIT_NONE, 1, "Recovering from quorum loss", true},
    {PROBLEM_NO_LEADER, NODE_WAIT_NONE, 2, "Recovering from quorum loss", false},
};

START_TEST(the_advice_without_a_leader_depends_on_what_the_node_waits_for)
{
    const struct cluster_sample cluster = {
        .node = 1,
        .voters = 3,
        .voters_connected = LEADERLESS[_i].voters_connected,
        .node_count = 2,
        .nodes = {{.id = 3},
                  {.id = 1,
                   .is_voter = true,
                   .health = {[HEALTH_WAIT] = LEADERLESS[_i].wait, [HEALTH_WAIT_PEER] = 3}}}};
    struct problem_text s;
    problem_text_init(&s, LEADERLESS[_i].kind,
                      &(struct problem_subject){.cluster = &cluster, .node = cluster.nodes});
    bytes_put_slice(&s.cause, slice_of(s.next.data, s.next.size));
    bytes_put_u8(&s.cause, 0);
    bool is_found = strstr((const char *)s.cause.data, LEADERLESS[_i].words) != NULL;
    ck_assert_msg(is_found == LEADERLESS[_i].is_expected, "%s", s.cause.data);
    problem_text_fini(&s);
}
END_TEST

Suite *
suite_problems(void)
{
    Suite *suite = suite_create("problems");
    TCase *tc = tcase_create("problems");
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, queue_sample_yields_the_expected_problem, 0, ROWS(QUEUES));
    tcase_add_loop_test(tc, node_sample_yields_the_expected_problem, 0, ROWS(NODES));
    tcase_add_loop_test(tc, a_problem_text_agrees_with_its_count, 0, ROWS(NUMBERS));
    tcase_add_test(tc, the_advice_for_a_lagging_node_covers_one_that_never_catches_up);
    tcase_add_test(tc, problem_keeps_its_start_time_until_it_ends);
    tcase_add_test(tc, an_unused_format_version_is_reported_after_a_week);
    tcase_add_loop_test(tc, only_a_cluster_of_two_voters_is_reported, 1, 6);
    tcase_add_loop_test(tc, the_failed_logins_of_all_nodes_count_together, 0, 3);
    tcase_add_test(tc, a_backup_is_overdue_only_while_backups_are_expected);
    tcase_add_test(tc, disk_filling_ends_only_well_above_its_threshold);
    tcase_add_test(tc, the_forecast_ignores_compaction_snapshots_and_single_steps);
    tcase_add_loop_test(tc, the_forecast_does_not_extend_a_few_minutes_to_a_day, 0, 2);
    tcase_add_loop_test(tc, the_forecast_reports_fast_growth_within_minutes, 0, 2);
    tcase_add_test(tc, the_forecast_of_slow_growth_needs_many_hours);
    tcase_add_test(tc, the_forecast_follows_steady_growth);
    tcase_add_loop_test(tc, the_advice_for_a_full_queue_depends_on_its_contents, 0,
                        ROWS(FULL_QUEUES));
    tcase_add_loop_test(tc, the_advice_for_a_failing_message_names_its_state, 0, 2);
    tcase_add_test(tc, cluster_time_that_is_ahead_takes_twice_the_skew_to_recover);
    tcase_add_loop_test(tc, the_advice_without_a_leader_depends_on_what_the_node_waits_for, 0,
                        ROWS(LEADERLESS));
    suite_add_tcase(suite, tc);
    return suite;
}
