/* Tests the measurement of commit latency and leader changes, and the text and JSON
 * output of a metrics snapshot. */
#include "metrics/metrics.h"
#include "node/certificates.h"
#include "suites.h"

#include "base/json/json.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define MS 1000000u /* One millisecond in nanoseconds. */

static const struct rlog_status LEADER = {
    .role = RLOG_LEADER, .leader = 1, .term = 2, .last_index = 10, .commit_index = 10};

START_TEST(an_entry_is_timed_from_its_submit_to_its_commit)
{
    struct commit_watch w = {.last_index = 10};
    struct rlog_status log = LEADER;
    log.last_index = 12; /* Two entries submitted in one iteration. */
    commit_watch_tick(&w, &log, 100 * MS);
    log.commit_index = 11;
    commit_watch_tick(&w, &log, 103 * MS);
    ck_assert_uint_eq(histogram_count(&w.commits), 0);
    log.commit_index = 12;
    commit_watch_tick(&w, &log, 107 * MS);
    ck_assert_uint_eq(histogram_count(&w.commits), 1);
    ck_assert_uint_eq(w.commits.sum_us, 7000);
}
END_TEST

START_TEST(entries_from_before_a_leadership_loss_are_not_timed)
{
    struct commit_watch w = {.last_index = 10};
    struct rlog_status log = LEADER;
    log.last_index = 11;
    commit_watch_tick(&w, &log, 100 * MS);
    log.role = RLOG_FOLLOWER;
    commit_watch_tick(&w, &log, 110 * MS);
    log.role = RLOG_LEADER;
    log.commit_index = 11;
    commit_watch_tick(&w, &log, 120 * MS);
    ck_assert_uint_eq(histogram_count(&w.commits), 0);
}
END_TEST

START_TEST(samples_beyond_the_limit_are_skipped)
{
    struct commit_watch w = {.last_index = 10};
    struct rlog_status log = LEADER;
    for (uint64_t i = 1; i <= 2 * WATCH_SAMPLES; i++) {
        log.last_index = 10 + i;
        commit_watch_tick(&w, &log, i * MS);
    }
    log.commit_index = log.last_index;
    commit_watch_tick(&w, &log, 10000 * MS);
    ck_assert_uint_eq(histogram_count(&w.commits), WATCH_SAMPLES);
    ck_assert_uint_eq(w.count, 0);
}
END_TEST

START_TEST(leaders_are_counted_when_they_change)
{
    struct commit_watch w = {.first = 0};
    struct rlog_status log = {.leader = 0, .term = 1};
    commit_watch_tick(&w, &log, 0);
    log = (struct rlog_status){.leader = 2, .term = 1};
    commit_watch_tick(&w, &log, 0); /* The first known leader is not a change. */
    ck_assert_uint_eq(w.leader_changes_total, 0);
    log.leader = 0;
    commit_watch_tick(&w, &log, 0);
    log = (struct rlog_status){.leader = 2, .term = 1};
    commit_watch_tick(&w, &log, 0); /* The same leader returns in the same term. */
    ck_assert_uint_eq(w.leader_changes_total, 0);
    log = (struct rlog_status){.leader = 3, .term = 2};
    commit_watch_tick(&w, &log, 0);
    log = (struct rlog_status){.leader = 3, .term = 5};
    commit_watch_tick(&w, &log, 0); /* The same leader is elected again. */
    ck_assert_uint_eq(w.leader_changes_total, 2);
}
END_TEST

/* --- Metrics snapshots --- */

static struct metrics *
new_metrics(void)
{
    struct metrics *m = mem_calloc(1, sizeof *m + 2 * sizeof(struct metrics_queue));
    m->node_id = 1;
    m->replica.log = LEADER;
    m->replica.is_serving = true;
    m->replica.log.peer_count = 1;
    m->replica.log.peers[0] =
        (struct rlog_peer_status){.id = 2, .is_connected = true, .match_index = 7};
    m->refusals[210 - FAILURE_FIRST] = 4;
    m->queue_count = 2;
    memcpy(m->queues[0].name, "demo", sizeof "demo");
    memcpy(m->queues[1].name, "other", sizeof "other");
    m->queues[0].waiting = 5;
    m->queues[0].counts.dead = 3;
    m->queues[0].counts.dead_for[DEAD_MOVED] = 3;
    m->queues[0].totals.acked = 9;
    m->queues[0].removed[REMOVED_LOST] = 4;
    m->queues[0].backlog_age_ms = 61500;
    m->queues[0].connections[1][ROLE_SUBSCRIBER] = 6;
    return m;
}

static bool
has_line(const struct metrics *m, const char *line)
{
    struct bytes out = {0};
    struct process_status process = {.resident_bytes = 4096, .start_ms = 1500};
    metrics_text(m, &process, &out);
    bytes_put_u8(&out, '\0');
    const char *at = strstr((const char *)out.data, line);
    bool is_complete =
        at != NULL && (at == (const char *)out.data || at[-1] == '\n') && at[strlen(line)] == '\n';
    bytes_fini(&out);
    return is_complete;
}

START_TEST(leader_reports_queue_metrics)
{
    struct metrics *m = new_metrics();
    ck_assert(has_line(m, "holdfast_queue_messages{queue=\"demo\",state=\"waiting\"} 5"));
    ck_assert(has_line(m, "holdfast_queue_messages{queue=\"demo\",state=\"dead\"} 3"));
    ck_assert(has_line(m, "holdfast_queue_dead_letters{queue=\"demo\",reason=\"moved\"} 3"));
    ck_assert(has_line(m, "holdfast_queue_removed_total{queue=\"demo\",reason=\"lost\"} 4"));
    ck_assert(has_line(m, "holdfast_queue_acked_total{queue=\"demo\"} 9"));
    ck_assert(has_line(m, "holdfast_queue_backlog_age_seconds{queue=\"demo\"} 61.500"));
    ck_assert(has_line(m, "holdfast_queue_connections{queue=\"demo\",role=\"subscriber\","
                          "type=\"copy\"} 6"));
    ck_assert(has_line(m, "holdfast_queue_messages{queue=\"other\",state=\"in_flight\"} 0"));
    ck_assert(has_line(m, "holdfast_requests_refused_total{code=\"210\"} 4"));
    ck_assert(has_line(m, "holdfast_raft_peer_lag_entries{peer=\"2\"} 3"));
    ck_assert(has_line(m, "holdfast_raft_role{role=\"leader\"} 1"));
    ck_assert(has_line(m, "process_resident_memory_bytes 4096"));
    ck_assert(has_line(m, "process_start_time_seconds 1.500"));
    metrics_free(m);
}
END_TEST

START_TEST(follower_reports_only_local_metrics)
{
    struct metrics *m = new_metrics();
    m->replica.log.role = RLOG_FOLLOWER;
    ck_assert(!has_line(m, "holdfast_queue_messages{queue=\"demo\",state=\"waiting\"} 5"));
    ck_assert(!has_line(m, "holdfast_raft_peer_lag_entries{peer=\"2\"} 3"));
    ck_assert(has_line(m, "holdfast_raft_peer_up{peer=\"2\"} 1"));
    ck_assert(has_line(m, "holdfast_queue_acked_total{queue=\"demo\"} 9"));
    ck_assert(has_line(m, "holdfast_raft_role{role=\"follower\"} 1"));
    metrics_free(m);
}
END_TEST

START_TEST(the_status_is_one_object)
{
    struct metrics *m = new_metrics();
    struct bytes out = {0};
    struct json_object object;
    json_object_init(&object);
    metrics_json(m, &out);
    ck_assert_int_eq(json_parse(&object, slice_of(out.data, out.size)), JSON_IS_OBJECT);
    ck_assert(slice_equal(json_find(&object, "role")->value, slice_from_text("leader")));
    ck_assert_int_eq(json_find(&object, "ready")->type, JSON_TRUE);
    ck_assert_ptr_null(json_find(&object, "not_ready"));
    json_object_fini(&object);
    bytes_fini(&out);
    metrics_free(m);
}
END_TEST

START_TEST(a_node_is_ready_if_it_can_serve_clients)
{
    struct metrics *m = new_metrics();
    ck_assert_ptr_null(metrics_not_ready(m));
    m->replica.is_serving = false;
    ck_assert_ptr_nonnull(metrics_not_ready(m));
    m->replica.log.role = RLOG_FOLLOWER;
    /* The node does not accept clients yet. */
    ck_assert_ptr_nonnull(metrics_not_ready(m));
    m->accepts_clients = true;
    ck_assert_ptr_null(metrics_not_ready(m));
    m->replica.log.is_recovering = true;
    ck_assert_ptr_nonnull(metrics_not_ready(m));
    m->replica.log.is_recovering = false;
    m->replica.log.leader = 0;
    ck_assert_str_eq(metrics_not_ready(m), "no leader is known");
    m->replica.log.leader = 1;
    m->is_stopping = true;
    ck_assert_ptr_nonnull(metrics_not_ready(m));
    metrics_free(m);
}
END_TEST

START_TEST(days_are_rounded_down)
{
    const int64_t day = 86400;
    ck_assert_int_eq(certificate_days(14 * day, 0), 14);
    ck_assert_int_eq(certificate_days(14 * day - 1, 0), 13);
    ck_assert_int_eq(certificate_days(5, 5), 0);
    ck_assert_int_eq(certificate_days(5, 6), -1);
    ck_assert_int_eq(certificate_days(0, day), -1);
    ck_assert_int_eq(certificate_days(0, day + 1), -2);
}
END_TEST

START_TEST(process_statistics_are_read)
{
    struct process_status s;
    process_read(&s);
    ck_assert_uint_gt(s.resident_bytes, 0);
    ck_assert_uint_ge(s.virtual_bytes, s.resident_bytes);
    ck_assert_uint_ge(s.open_fds, 1);
    ck_assert_uint_ge(s.max_fds, s.open_fds);
    ck_assert_uint_ge(s.threads, 1);
    ck_assert_uint_gt(s.start_ms, 1500000000000);
}
END_TEST

Suite *
metrics_suite(void)
{
    Suite *s = suite_create("metrics");
    TCase *c = tcase_create("metrics");
    tcase_add_test(c, an_entry_is_timed_from_its_submit_to_its_commit);
    tcase_add_test(c, entries_from_before_a_leadership_loss_are_not_timed);
    tcase_add_test(c, samples_beyond_the_limit_are_skipped);
    tcase_add_test(c, leaders_are_counted_when_they_change);
    tcase_add_test(c, leader_reports_queue_metrics);
    tcase_add_test(c, follower_reports_only_local_metrics);
    tcase_add_test(c, the_status_is_one_object);
    tcase_add_test(c, a_node_is_ready_if_it_can_serve_clients);
    tcase_add_test(c, days_are_rounded_down);
    suite_add_tcase(s, c);
    c = tcase_create("native");
    tcase_set_tags(c, "native"); /* QEMU fills /proc/self/stat with zeros. */
    tcase_add_test(c, process_statistics_are_read);
    suite_add_tcase(s, c);
    return s;
}
