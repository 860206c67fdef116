/* Tests the health monitor on a real broker with a simulated clock. The tests cover
 * problems that take minutes to appear, and the limits on reports and searches. */
#include "diagnostics/waits.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/diagnostics/suites.h"

#include "broker/core/changes.h"
#include "broker/core/work.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/fence.h"
#include "broker/operator/import.h"
#include "broker/publish/rejections.h"
#include "diagnostics/browse.h"
#include "diagnostics/problem_text.h"
#include "diagnostics/report.h"
#include "queue/metadata_fields.h"
#include "queue/record/format_version.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static struct world w;
static struct monitor monitor;
static struct survey survey;
static struct report report;
static struct bytes out;

/* Advances the clock by ms and runs one scan. */
static void
pass(uint64_t ms)
{
    world_tick(&w, ms);
    world_commit(&w);
    world_drain(&w);
    if (!monitor.is_scanning)
        depths_begin(&monitor.depths, broker_cluster_time_ms(w.b), true);
    work_start(w.b, WORK_MONITOR, "test");
    monitor_queues(&monitor, w.state, w.b, broker_cluster_time_ms(w.b));
}

static void
setup(void)
{
    fixture_begin(&w);
    monitor_init(&monitor);
    monitor_cluster(&monitor, &(struct cluster_sample){.is_serving = true, .has_disk_space = true},
                    WORLD_WALL_MS);
    pass(0);
}

static void
teardown(void)
{
    monitor_clear(&monitor);
    bytes_fini(&out);
    fixture_end(&w);
}

static bool
sees_subscription_cb(const void *ctx, const struct subscription *sub)
{
    (void)ctx;
    (void)sub;
    return true;
}

static bool
always_cb(const void *ctx, const struct queue *q)
{
    (void)ctx;
    (void)q;
    return true;
}

static struct report *
new_report_of(const char *match)
{
    report = (struct report){.monitor = &monitor,
                             .survey = &survey,
                             .state = w.state,
                             .broker = w.b,
                             .now_ms = broker_cluster_time_ms(w.b),
                             .can_see_cb = always_cb,
                             .can_read_cb = always_cb,
                             .can_see_subscription_cb = sees_subscription_cb};
    bytes_clear(&out);
    json_write_begin(&report.w, &out);
    survey = (struct survey){.next_queue = 0};
    do
        work_start(w.b, WORK_MONITOR, "test");
    while (!report_survey(&report, match));
    work_stop(w.b);
    return &report;
}

static struct report *
new_report(void)
{
    return new_report_of("");
}

/* Asserts that the output contains fragment, in which ' stands for ". */
static void
expect(const char *fragment)
{
    bytes_put_u8(&out, 0);
    for (size_t i = 0; i < out.size; i++)
        out.data[i] = out.data[i] == '"' ? '\'' : out.data[i];
    const char *all = (const char *)out.data;
    ck_assert_msg(strstr(all, fragment) != NULL, "no %s in %.3000s", fragment, all);
}

START_TEST(per_minute_rates_start_at_the_first_reading)
{
    struct rates_reading reading = {WORLD_WALL_MS + 30000, {500, 500, 500}, 0};
    struct rates t;
    rates_init(&t, &reading);
    for (int second = 0; second < 90; second++) {
        reading.at_ms += 1000;
        reading.totals[FLOW_IN] += 4;
        reading.totals[FLOW_FAILED] += 2;
        reading.totals[FLOW_DEAD] += second == 40;
        rates_add(&t, &reading);
    }
    ck_assert_double_eq_tol(rates_rate(&t, FLOW_IN), 4, 0.001);
    rates_put_history(&new_report()->w, &t, 4);
    expect("{'in':[null,4.00,4.00,4.00],'out':[null,0,0,0],'dead':[null,0,1,0],"
           "'failed_percent':[null,100.00,100.00,100.00],'handler_ms':[null,null,null,null]}");
    for (int second = 0; second < 3600; second++) {
        reading.at_ms += 1000;
        rates_add(&t, &reading);
        ck_assert(second < 10 || rates_rate(&t, FLOW_IN) < 0.001);
    }
    rates_put_history(&new_report()->w, &t, 3);
    expect("{'in':[0,0,0],'out':[0,0,0],'dead':[0,0,0],'failed_percent':[null,null,null],");
    rates_fini(&t);
}
END_TEST

START_TEST(a_filling_disk_names_the_queue_that_grows)
{
    struct cluster_sample c = {.is_serving = true, .has_disk_space = true, .node_count = 1};
    c.nodes[0] = (struct node_sample){
        .id = 1,
        .role = "leader",
        .is_connected = true,
        .health = {[HEALTH_DISK_FREE_BYTES] = 1u << 30, [HEALTH_DISK_LOSS_BYTES] = 1u << 20}};
    monitor_cluster(&monitor, &c, WORLD_WALL_MS);
    pass(MINUTE_MS);
    new_report()->can_see_nodes = true;
    report_problems(&report, NULL, NULL);
    expect("No queue or topic has grown");
    /* The scan only reads this counter, so the test needs no real segments. */
    world_queue(&w)->counts.segment_bytes = 2u << 20;
    monitor_queues(&monitor, w.state, w.b, broker_cluster_time_ms(w.b) + MINUTE_MS);
    world_queue(&w)->counts.segment_bytes = 0;
    new_report()->can_see_nodes = true;
    report_problems(&report, NULL, NULL);
    expect("The fastest growth per hour is in demo (120 MiB).");
}
END_TEST

/* tests/e2e/jobs/waits.test.mjs has the other causes. */
static const struct {
    enum wait_cause cause;
    struct queue_sample sample;
    const char *next;
} WAITS[] = {
    {WAIT_MOVING, {.waiting = 1}, "'holdfastctl problems'"},
    {WAIT_UNREADABLE, {.waiting = 1, .unreadable_segments = 1}, "'holdfastctl backlog status'"},
    {WAIT_UNRESPONSIVE, {.waiting = 1, .consumers = 2, .consumers_unresponsive = 2}, "Restart"},
    {WAIT_LOOK_AHEAD, {.waiting = 1, .is_look_ahead_full = true}, "Consume or delete"},
    {WAIT_MEMORY, {.waiting = 1, .is_held = true}, "prefetch"},
};

START_TEST(each_cause_of_a_wait_has_a_way_out)
{
    struct waits waits;
    struct bytes text = {0};
    struct queue *q = world_queue(&w);
    waits_find(&(struct queue_sample){.waiting = 1}, q, WORLD_WALL_MS, &waits);
    ck_assert(!waits_have(&waits, WAITS[_i].cause));
    q->fence.phase = WAITS[_i].cause == WAIT_MOVING ? FENCE_CLOSED : FENCE_NONE;
    waits_find(&WAITS[_i].sample, q, WORLD_WALL_MS, &waits);
    q->fence.phase = FENCE_NONE;
    ck_assert(waits_have(&waits, WAITS[_i].cause));
    waits_describe(&waits, WAITS[_i].cause, "demo", true, &text, &out);
    bytes_put_u8(&out, 0);
    ck_assert_uint_gt(text.size, 0);
    ck_assert_ptr_nonnull(strstr((const char *)out.data, WAITS[_i].next));
    bytes_fini(&text);
}
END_TEST

START_TEST(missing_consumer_growth_and_stuck_consumer_are_reported)
{
    send_many(&w, 2 * API_ENTRIES);
    pass(MINUTE_MS / 2);
    report_problems(new_report(), NULL, NULL);
    expect("'problem_count':0");
    pass(MINUTE_MS);
    report_problems(new_report(), NULL, NULL);
    expect("[{'kind':'no-consumer','severity':'warn','queue':'demo','since_ms'");
    world_queue(&w)->is_transient = true;
    report_problems(new_report(), NULL, NULL);
    world_queue(&w)->is_transient = false;
    expect("'queue':'demo','temporary':true");
    subscribe(&w, 5);
    send_many(&w, 4 * API_ENTRIES);
    pass(MINUTE_MS);
    report_problems(new_report(), NULL, NULL);
    expect("[{'kind':'growing'");
    expect("The only consumer is at full capacity.");
    expect("'problem_count':1");
    pass(3 * HOUR_MS);
    report_problems(new_report(), NULL, NULL);
    expect("[{'kind':'backlog'");
    expect("has had a message in flight for 3 hours.");
}
END_TEST

static void
reject(unsigned code)
{
    rejections_add(w.b, world_queue(&w), NULL, code, 1);
}

static void
expect_after(uint64_t ms, const char *fragment, enum alarm alarm)
{
    pass(ms);
    report_problems(new_report(), NULL, NULL);
    expect(fragment);
    ck_assert_uint_eq(monitor.alarms[ALARM_DISK], alarm == ALARM_DISK);
    ck_assert_uint_eq(monitor.alarms[ALARM_MEMORY], alarm == ALARM_MEMORY);
}

START_TEST(rejections_are_reported_for_a_minute_with_their_most_serious_cause)
{
    reject(FAILURE_NO_DISK_SPACE);
    reject(FAILURE_PRIORITY);
    expect_after(MINUTE_MS - 1000, "[{'kind':'publishes-rejected','severity':'critical'",
                 ALARM_DISK);
    expect_after(6000, "'problem_count':0", ALARM_NONE);
    reject(FAILURE_PRIORITY);
    expect_after(1000, "Invalid priority", ALARM_NONE);
    reject(FAILURE_MEMORY_SHARE);
    expect_after(1000, "its share of the memory", ALARM_MEMORY);
    send_many(&w, 1);
    expect_after(10000, "'problem_count':0", ALARM_NONE);
}
END_TEST

START_TEST(a_queue_at_its_own_limit_has_one_problem_and_raises_no_alarm)
{
    send_many(&w, 3);
    set_setting(&w, _i == 0 ? SETTING_MAX_MESSAGES : SETTING_MAX_LENGTH, 3);
    reject(_i < 2 ? FAILURE_QUEUE_FULL : FAILURE_LENGTH_LIMIT);
    expect_after(1000, _i == 0 ? "max-messages=3" : "max-length=3", ALARM_NONE);
    expect(_i == 0 ? "'severity':'critical'" : "'severity':'warn'");
    expect("'problem_count':1");
}
END_TEST

/* Sets the phase of a move of the queue "demo", and runs one scan. */
static void
set_phase(enum fence_phase phase)
{
    struct fence_group group = {1, {state_queue_by_name(w.state, slice_from_text("demo"))}};
    struct queue_fence fence = {.phase = (uint8_t)phase, .move.b = {phase != FENCE_NONE}};
    broker_set_fence(w.b, &group, &fence);
    pass(0);
}

START_TEST(a_frequent_kind_of_problem_is_counted_and_hides_no_other_kind)
{
    for (int i = 0; i < 76; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "wide%d", i);
        create_queue(&w, name);
        rejections_add(w.b, state_queue_by_name(w.state, slice_from_text(name)), NULL,
                       FAILURE_PRIORITY, 1);
    }
    send_many(&w, 1);
    broker_pause_queue(w.b, world_queue(&w), true);
    pass(1000);
    report_problems(new_report(), NULL, NULL);
    expect("'problem_count':77,'further_problems':[{'kind':'paused'");
    expect("'queues_by_problem':{'publishes-rejected':76,'paused':1}");
}
END_TEST

START_TEST(a_move_that_stays_in_one_phase_is_reported)
{
    send_many(&w, 1);
    set_phase(FENCE_DRAINING);
    pass(4 * MINUTE_MS);
    set_phase(FENCE_CLOSED);
    for (int i = 0; i < 2; i++) { /* The copy is slow but advances. */
        pass(4 * MINUTE_MS);
        monitor_move_advanced(&monitor, state_queue_by_name(w.state, slice_from_text("demo")));
        pass(0);
    }
    pass(4 * MINUTE_MS);
    report_problems(new_report(), NULL, NULL);
    expect("'problem_count':0");
    pass(MINUTE_MS);
    report_problems(new_report(), NULL, NULL);
    expect("[{'kind':'move-stalled','severity':'warn','queue':'demo'");
    expect("holdfastctl queue move demo --to CONTEXT");
    expect("add --abort");
    set_phase(FENCE_NONE);
    report_problems(new_report(), NULL, NULL);
    bytes_put_u8(&out, 0);
    ck_assert_ptr_null(strstr((const char *)out.data, "move-stalled"));
}
END_TEST

/* Begins the import of a queue with this many messages, and returns the import's progress. `move`
 * is NULL for a restore. */
static struct import_progress
begin_import(const char *name, uint64_t messages, const struct uuid *move)
{
    struct import_header header = {.format_version = FORMAT_VERSION_FIRST, .count = 1};
    struct import_progress progress = {0};
    struct queue_spec spec;
    struct bytes frame = {0};
    world_spec(&spec, name);
    header.queues[0].create.name = spec.name;
    header.queues[0].messages = messages;
    memcpy(header.queues[0].create.settings, spec.settings, sizeof spec.settings);
    memcpy(header.queues[0].create.logins, spec.logins, sizeof spec.logins);
    import_header_put(&frame, &header);
    ck_assert_uint_eq(broker_import_begin(w.b, slice_of(frame.data, frame.size), move, &progress),
                      0);
    bytes_fini(&frame);
    return progress;
}

/* Advances an import by one frame that has no other effect. */
static void
advance_import(struct import_progress *progress)
{
    struct uuid task = progress->task;
    struct bytes frame = {0};
    import_frame_put(&frame, &(struct import_frame){.type = IMPORT_DEAD_SOURCE,
                                                    .name = slice_from_text("missing")});
    ck_assert_uint_eq(broker_import_write(w.b, &task, progress->next_offset,
                                          slice_of(frame.data, frame.size), progress),
                      0);
    bytes_fini(&frame);
}

static bool
is_import_stalled(const struct import_progress *progress)
{
    const struct problems *problems = &monitor_find(&monitor, progress->queue)->problems;
    return problems->severity[PROBLEM_IMPORT_STALLED] != SEVERITY_NONE;
}

START_TEST(an_import_with_all_its_messages_is_not_stalled_while_another_one_advances)
{
    struct import_progress complete = begin_import("complete", 0, NULL);
    struct import_progress abandoned = begin_import("abandoned", 1, NULL);
    struct import_progress active = begin_import("active", 1, NULL);
    for (int minute = 0; minute < 10; minute++) {
        advance_import(&active);
        pass(MINUTE_MS);
        ck_assert(!is_import_stalled(&complete) && !is_import_stalled(&active));
    }
    ck_assert(is_import_stalled(&abandoned));
    for (int minute = 0; minute < 5; minute++)
        pass(MINUTE_MS);
    ck_assert(is_import_stalled(&complete) && is_import_stalled(&active));
}
END_TEST

START_TEST(a_queue_that_awaits_its_turn_in_a_move_is_stalled_only_when_the_move_stops)
{
    const struct uuid move = {{1}};
    struct import_progress waiting = begin_import("waiting", 1, &move);
    struct import_progress abandoned = begin_import("abandoned", 1, &(struct uuid){{2}});
    struct import_progress active = begin_import("active", 1, &move);
    advance_import(&abandoned);
    for (int minute = 0; minute < 10; minute++) {
        advance_import(&active);
        pass(MINUTE_MS);
        ck_assert(!is_import_stalled(&waiting) && !is_import_stalled(&active));
    }
    ck_assert(is_import_stalled(&abandoned));
    for (int minute = 0; minute < 5; minute++)
        pass(MINUTE_MS);
    ck_assert(is_import_stalled(&waiting) && is_import_stalled(&active));
}
END_TEST

/* Writes the last `steps` steps of the depth history of the queue "demo". */
static void
put_depths(uint32_t steps)
{
    depths_put_history(&new_report()->w, &monitor.depths, &monitor_next(&monitor, NULL)->depths,
                       steps, broker_cluster_time_ms(w.b));
}

START_TEST(the_depth_history_has_peaks_and_gaps_and_is_freed_when_unused)
{
    uint64_t batch;
    pass(DEPTHS_STEP_MS - broker_cluster_time_ms(w.b) % DEPTHS_STEP_MS);
    ck_assert_uint_eq(monitor.depths.change_count, 0);
    send_text(&w, "x", 0);
    send_text(&w, "y", 0);
    pass(DEPTHS_STEP_MS);
    pass(1000);
    pass(2 * DEPTHS_STEP_MS);
    put_depths(4);
    expect("'depth':[0,2,null,2],'dead':[0,0,null,0],'oldest_age_secs':[0,16,null,46]");

    /* The values of an earlier hour do not reappear in steps that were not measured. */
    pass(DEPTHS_STEPS * DEPTHS_STEP_MS);
    put_depths(4);
    expect("'depth':[null,null,null,2]");

    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    pass(1000);
    ck_assert_uint_eq(monitor.depths.change_count, 0);

    create_queue(&w, "demo");
    send_text(&w, "x", 0);
    pass(1000);
    struct api_receipt_handle handle = receive(&w);
    pass(2000);
    put_depths(1);
    expect("'oldest_age_secs':[1],'pending_age_secs':[3]");
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    pass(1000);
    put_depths(1);
    expect("'depth':[1]");
    pass(DEPTHS_STEPS * DEPTHS_STEP_MS);
    ck_assert_uint_eq(monitor.depths.change_count, 0);
}
END_TEST

/* Settles a message of the consumer on connection 5. */
static void
settle(const struct uuid *id, enum outcome outcome)
{
    struct request *r = world_request(RPC_SETTLE, 5);
    r->settle = (struct settle_fields){.id = *id, .has_id = true, .outcome = outcome};
    if (outcome == OUTCOME_REJECT || outcome == OUTCOME_RELEASE)
        r->settle.reason = world_body("no database", NULL);
    world_send(&w, r);
    pass(0);
}

/* Advances the clock, and checks the severity of "deliveries-failing" after each of 10 steps. */
static void
expect_failing_for(uint64_t ms, enum severity severity)
{
    for (int i = 0; i < 10; i++) {
        pass(ms / 10);
        ck_assert_int_eq(monitor_next(&monitor, NULL)->problems.severity[PROBLEM_FAILING],
                         severity);
    }
}

START_TEST(an_outage_lasts_through_the_backoff_and_ends_with_an_ack)
{
    struct uuid ids[3];
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 3600);
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, _i == 0 ? 3600 : 60);
    subscribe(&w, 5);
    for (int i = 0; i < 3; i++) {
        ids[i] = send_text(&w, "job", 0);
        settle(&ids[i], OUTCOME_RELEASE);
    }
    expect_failing_for(14000, SEVERITY_NONE);
    expect_failing_for(HOUR_MS, SEVERITY_CRITICAL);
    report_problems(new_report(), NULL, NULL);
    expect("The latest was returned for a retry: \\'no database\\'.");
    settle(&ids[0], OUTCOME_ACK);
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
}
END_TEST

/* Snoozes a job every 10 seconds for `ms`, and returns the severity of "endpoint-down". */
static enum severity
snooze_for(const struct uuid *id, const char *reason, uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += 10000) {
        struct request *r = world_request(RPC_SETTLE, 5);
        r->settle = (struct settle_fields){.id = *id,
                                           .has_id = true,
                                           .outcome = OUTCOME_SNOOZE,
                                           .has_retry = true,
                                           .retry_ms = 1000,
                                           .reason = world_body(reason, NULL)};
        world_send(&w, r);
        pass(10000);
    }
    return monitor_next(&monitor, NULL)->problems.severity[PROBLEM_ENDPOINT_DOWN];
}

START_TEST(an_endpoint_that_is_down_for_five_minutes_is_a_problem_until_an_ack_or_silence)
{
    subscribe(&w, 5);
    struct uuid id = send_text(&w, "job", 0);
    ck_assert_int_eq(snooze_for(&id, "the report is not ready", 6 * MINUTE_MS), SEVERITY_NONE);
    ck_assert_int_eq(snooze_for(&id, "HTTP 502", 5 * MINUTE_MS), SEVERITY_NONE);
    ck_assert_int_eq(snooze_for(&id, "HTTP 503: busy", 20000), SEVERITY_CRITICAL);
    report_problems(new_report(), NULL, NULL);
    expect("5 minutes. The last reason was \\'HTTP 503: busy\\'.");
    expect("for over 5 minutes.','cause'"); /* The redacted text, which notifications use. */
    if (_i == 0)
        settle(&id, OUTCOME_ACK);
    pass(_i == 0 ? 1000 : 3 * MINUTE_MS);
    ck_assert_uint_eq(monitor.queue_problems[PROBLEM_ENDPOINT_DOWN][SEVERITY_CRITICAL], 0);
}
END_TEST

static struct uuid
send_with_key(const char *key)
{
    struct api_request *request = demo_request(API_SEND, 1, 1);
    fill_send(&request->send[0], "");
    blob_put(request->send[0].publish.body);
    request->send[0].publish.body = world_body("job", key);
    request->send[0].publish.fields.key_size = (uint8_t)strlen(key);
    rpc_free(&execute(&w, request)->rpc);
    const struct queue *q = state_queue_by_name(w.state, slice_from_text("demo"));
    return CONTAINER_OF(tree_last(&q->messages), struct message, in_ids)->id;
}

/* Sends `count` jobs with this key, and fails each one that is delivered. */
static void
fail_with_key(const char *key, int count)
{
    for (int i = 0; i < count; i++) {
        struct uuid id = send_with_key(key);
        settle(&id, OUTCOME_RELEASE);
    }
}

START_TEST(one_failing_key_is_a_warning_unless_it_is_the_only_one)
{
    set_setting(&w, SETTING_KEY_MODE, _i % 2 == 0 ? KEY_MODE_FAIR : KEY_MODE_ORDERED);
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 600);
    set_setting(&w, SETTING_RETRY_DELAY_MAX_SECS, 600);
    subscribe(&w, 5);
    struct uuid first = send_with_key("dead");
    for (int i = 0; i < 2; i++) {
        settle(&first, OUTCOME_RELEASE);
        pass(601000);
    }
    settle(&first, OUTCOME_RELEASE);
    fail_with_key("dead", 3);
    expect_failing_for(MINUTE_MS, SEVERITY_WARN);
    report_problems(new_report(), NULL, NULL);
    expect(_i % 2 == 0 ? "concern only one message key." : "block 3 other messages");
    if (_i >= 2) {
        struct uuid id = send_with_key("healthy");
        settle(&id, OUTCOME_ACK);
        for (int i = 0; i < 3; i++) {
            pass(601000);
            settle(&first, OUTCOME_RELEASE);
        }
    }
    fail_with_key("dead", 20);
    pass(15000);
    expect_failing_for(MINUTE_MS, _i >= 2 ? SEVERITY_WARN : SEVERITY_CRITICAL);
    fail_with_key("other", 1);
    expect_failing_for(MINUTE_MS, SEVERITY_CRITICAL);
}
END_TEST

/* Runs `count` jobs. The first `tenths` of every ten end with `failure`, and the others succeed. */
static void
run_jobs(int count, int tenths, enum outcome failure)
{
    for (int i = 0; i < count; i++) {
        struct uuid id = send_text(&w, "job", 0);
        settle(&id, i % 10 < tenths ? failure : OUTCOME_ACK);
    }
}

START_TEST(the_severity_follows_the_share_of_failures)
{
    int tenths = _i / 2;
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 3600);
    subscribe(&w, 5);
    run_jobs(50, tenths, _i % 2 == 0 ? OUTCOME_RELEASE : OUTCOME_REJECT);
    expect_failing_for(14000, SEVERITY_NONE);
    expect_failing_for(MINUTE_MS, tenths >= 8   ? SEVERITY_CRITICAL
                                  : tenths >= 3 ? SEVERITY_WARN
                                                : SEVERITY_NONE);
    ck_assert_uint_eq(monitor.queue_problems[PROBLEM_DEAD_LETTERS][SEVERITY_CRITICAL],
                      _i % 2 == 1 && tenths >= 8);
    run_jobs(20, 0, OUTCOME_ACK);
    pass(30000);
    run_jobs(1, 0, OUTCOME_ACK);
    ck_assert_ptr_null(failures_current(world_queue(&w), broker_cluster_time_ms(w.b)));
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
}
END_TEST

START_TEST(a_short_run_of_acks_does_not_hide_many_failures)
{
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    if (_i == 2)
        set_setting(&w, SETTING_ON_EXHAUSTED, POLICY_DISCARD);
    subscribe(&w, 5);
    run_jobs(90, 10, _i == 0 ? OUTCOME_REJECT : OUTCOME_RELEASE);
    run_jobs(10, 0, OUTCOME_ACK);
    expect_failing_for(3 * MINUTE_MS, SEVERITY_CRITICAL);
    run_jobs(80, 0, OUTCOME_ACK);
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
}
END_TEST

START_TEST(expired_leases_count_until_their_jobs_succeed)
{
    send_many(&w, 2 * API_ENTRIES);
    for (int i = 0; i < 2 * API_ENTRIES; i++)
        (void)receive(&w);
    pass(MINUTE_MS);
    for (int i = 0; i < 2 * API_ENTRIES; i++) {
        struct api_receipt_handle handle = receive(&w);
        ck_assert_uint_eq(delete_message(&w, &handle), 0);
        if (i == 0) {
            expect_failing_for(3 * MINUTE_MS, SEVERITY_CRITICAL);
            report_problems(new_report(), NULL, NULL);
            expect("deliveries have failed. The latest exceeded its visibility timeout.");
        }
    }
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
}
END_TEST

START_TEST(failures_are_weighed_only_against_recent_acks)
{
    set_setting(&w, SETTING_RETRY_DELAY_SECS, 3600);
    subscribe(&w, 5);
    run_jobs(100, 0, OUTCOME_ACK);
    pass(_i == 0 ? 0 : 5 * MINUTE_MS);
    run_jobs(10, 10, OUTCOME_RELEASE);
    expect_failing_for(3 * MINUTE_MS, _i == 0 ? SEVERITY_WARN : SEVERITY_CRITICAL);
}
END_TEST

static void
cut_off(uint64_t conn, enum cutoff reason)
{
    struct signal *closed = world_signal(RPC_CLOSED, conn);
    closed->cutoff = (uint8_t)reason;
    broker_handle(w.b, &closed->rpc);
    pass(1000);
}

START_TEST(consumers_that_are_cut_off_after_reconnecting_are_a_problem_for_an_hour)
{
    const uint32_t *count = &monitor.queue_problems[PROBLEM_CUT_OFF][SEVERITY_WARN];
    for (uint64_t conn = 5; conn < 10; conn++)
        subscribe(&w, conn);
    for (uint64_t conn = 5; conn < 10; conn++)
        cut_off(conn, CUTOFF_UNREACHABLE);
    const enum cutoff later[] = {CUTOFF_NODE, CUTOFF_NONE, CUTOFF_HEARTBEAT, CUTOFF_HEARTBEAT};
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_uint_eq(*count, 0);
        subscribe(&w, 10 + i);
        cut_off(10 + i, later[i]);
    }
    ck_assert_uint_eq(*count, 1);
    pass(HOUR_MS + 10 * MINUTE_MS);
    ck_assert_uint_eq(*count, 0);
}
END_TEST

START_TEST(an_unresponsive_consumer_is_a_problem_until_it_answers_or_leaves)
{
    const uint32_t *count = &monitor.queue_problems[PROBLEM_UNRESPONSIVE][SEVERITY_WARN];
    subscribe(&w, 5);
    struct signal *silent = world_signal(RPC_PROGRESS, 5);
    silent->is_unresponsive = true;
    broker_handle(w.b, &silent->rpc);
    send_text(&w, "job", 0);
    pass(1000);
    ck_assert_uint_eq(*count, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 0);
    broker_handle(w.b, &world_signal((enum rpc_kind)_i, 5)->rpc);
    pass(1000);
    ck_assert_uint_eq(*count, 0);
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, _i == RPC_PROGRESS);
}
END_TEST

START_TEST(ten_rejections_are_critical_but_three_are_not)
{
    subscribe(&w, 5);
    run_jobs(3, 10, OUTCOME_REJECT);
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
    run_jobs(7, 10, OUTCOME_REJECT);
    expect_failing_for(14 * MINUTE_MS, SEVERITY_CRITICAL);
    expect_failing_for(20 * MINUTE_MS, SEVERITY_NONE);
}
END_TEST

START_TEST(one_failing_message_is_a_warning_until_it_is_dead_lettered)
{
    subscribe(&w, 5);
    struct uuid id = send_text(&w, "job", 0);
    for (int i = 0; i < 3; i++) {
        settle(&id, OUTCOME_RELEASE);
        pass(10000);
    }
    expect_failing_for(MINUTE_MS, SEVERITY_WARN);
    settle(&id, OUTCOME_REJECT);
    expect_failing_for(MINUTE_MS, SEVERITY_NONE);
}
END_TEST

START_TEST(a_shutdown_is_not_a_failure)
{
    subscribe(&w, 5);
    for (int i = 0; i < 6; i++) {
        struct uuid id = send_text(&w, "job", 0);
        settle(&id, i % 2 == 0 ? OUTCOME_INTERRUPTED : OUTCOME_UNSEEN);
    }
    world_send(&w, world_request(RPC_LOGOUT, 5));
    ck_assert_uint_eq(world_queue(&w)->totals.failed, 0);
}
END_TEST

START_TEST(the_third_lost_consumer_is_an_outage)
{
    send_many(&w, 3 * API_ENTRIES);
    for (uint64_t conn = 5; conn < 8; conn++) {
        expect_failing_for(MINUTE_MS, SEVERITY_NONE);
        subscribe(&w, conn);
        pass(0);
        broker_handle(w.b, &world_signal(RPC_CLOSED, conn)->rpc);
        pass(0);
        pass(11000);
    }
    expect_failing_for(3 * MINUTE_MS, SEVERITY_CRITICAL);
    report_problems(new_report(), NULL, NULL);
    expect("The latest lost its consumer.");
}
END_TEST

START_TEST(a_scan_of_many_queues_resumes_after_its_next_queue_is_deleted)
{
    enum { QUEUES = 3000 };
    uint64_t batch;
    uint64_t last_ms = monitor.at_ms;
    unsigned turns = 1;
    for (int i = 1; i < QUEUES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(&w, name);
    }
    pass(1000);
    ck_assert_uint_lt(monitor.queues.count, QUEUES / 2);
    for (; monitor.is_scanning; turns++) {
        ck_assert_uint_eq(monitor.at_ms, last_ms);
        const struct queue *next =
            CONTAINER_OF(list_first(&w.state->scanning), struct queue, in_unscanned);
        ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text(next->name), &batch), ST_OK);
        pass(1);
    }
    ck_assert_uint_eq(monitor.queues.count, QUEUES - (turns - 1));
    ck_assert_uint_gt(monitor.at_ms, last_ms);
}
END_TEST

/* Runs one complete scan per second. Returns the number of queues that the last one visited. */
static unsigned
pass_seconds(int seconds)
{
    unsigned visited = 0;
    for (; seconds > 0; seconds--)
        for (pass(1000); monitor.is_scanning;)
            pass(0);
    for (const struct monitored_queue *sq = NULL; (sq = monitor_next(&monitor, sq)) != NULL;)
        visited += sq->visited_ms == monitor.at_ms;
    return visited;
}

START_TEST(idle_queues_are_visited_rarely_but_problems_begin_and_end_on_time)
{
    const uint32_t *count = &monitor.queue_problems[PROBLEM_NO_CONSUMER][SEVERITY_WARN];
    for (int i = 1; i < 3000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(&w, name);
    }
    ck_assert_uint_le(pass_seconds(2), MONITOR_IDLE_QUEUES);
    send_text(&w, "x", 0);
    pass_seconds(1);
    report_queues(new_report());
    expect("'total':{'queues':3000,'waiting':1,");
    pass_seconds(11);
    report_queues(new_report_of("demo"));
    expect("'in':0,'out':0,'oldest_age_ms':12000,");
    pass_seconds(47);
    ck_assert_uint_eq(*count, 0);
    pass_seconds(1);
    ck_assert_uint_eq(*count, 1);
    put_depths(3);
    expect("'depth':[1,1,1]");
    subscribe(&w, 5);
    pass_seconds(1);
    ck_assert_uint_eq(*count, 0);

    monitor_restart(&monitor);
    ck_assert_uint_eq(pass_seconds(1), 3000);
    ck_assert_uint_le(pass_seconds(1), MONITOR_IDLE_QUEUES);
}
END_TEST

START_TEST(a_message_that_never_expires_is_named_as_the_cause_of_a_wait)
{
    char period[64];
    send_text(&w, "older than the policy", 0);
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 5000);
    (void)snprintf(period, sizeof period, "%" PRIu64 ":%" PRIu64, broker_cluster_time_ms(w.b),
                   (uint64_t)SETTING_NO_LIMIT);
    broker_metadata_set_attribute(w.b, world_queue(&w), METADATA_EARLIER_TTL,
                                  slice_from_text(period));
    pass_seconds(1);
    send_text(&w, "held back", 0);
    pass_seconds(61);
    report_problems(new_report(), NULL, NULL);
    expect("The oldest message never expires");
    expect("holdfastctl queue set demo message-ttl-ms=5000");

    set_setting(&w, SETTING_MESSAGE_TTL_MS, 5000);
    pass_seconds(2);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    ck_assert_uint_eq(monitor.queue_problems[PROBLEM_NO_CONSUMER][SEVERITY_WARN], 0);
}
END_TEST

START_TEST(more_unused_queues_cause_no_more_visits_and_a_rejection_is_noticed_at_once)
{
    for (int i = 1; i < 70 * MONITOR_IDLE_QUEUES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(&w, name);
    }
    ck_assert_uint_le(pass_seconds(2), MONITOR_IDLE_QUEUES);
    const struct monitored_queue *sq = monitor_next(&monitor, NULL);
    for (uint64_t count = 1; count <= 2; count++) {
        rejections_add(w.b, state_queue(w.state, sq->number), NULL, FAILURE_FIRST, 1);
        pass_seconds(1);
        ck_assert_uint_eq(sq->incidents, count);
    }
}
END_TEST

START_TEST(the_growth_of_a_topic_without_subscriptions_ends_within_three_minutes)
{
    /* The scan only reads these counters. Like such a topic, the queue has files but no message. */
    uint32_t queue_count = w.state->queue_count;
    uint64_t now_ms = broker_cluster_time_ms(w.b);
    w.state->queue_count = LIMIT_QUEUES;
    world_queue(&w)->counts.segment_bytes = 2u << 20;
    for (uint64_t ms = 1000; ms <= 3 * MINUTE_MS; ms += 1000)
        monitor_queues(&monitor, w.state, w.b, now_ms + ms);
    world_queue(&w)->counts.segment_bytes = 0;
    w.state->queue_count = queue_count;
    ck_assert_uint_eq(monitor_next(&monitor, NULL)->sample.earlier_disk_bytes, 2u << 20);
}
END_TEST

START_TEST(a_subscription_without_a_queue_requests_a_scan_of_its_topic)
{
    struct queue_spec spec;
    const struct subscription_options options = {.form = FORM_NATIVE, .outlives_queue = true};
    world_spec(&spec, "news");
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    pass_seconds(1);
    struct queue *topic = state_queue_or_topic(w.state, spec.name);
    ck_assert(!list_is_linked(&topic->in_unscanned));
    ck_assert_uint_eq(broker_bind(w.b, topic, slice_from_text("absent"), &options, 0), 0);
    ck_assert(list_is_linked(&topic->in_unscanned));
    pass_seconds(1);
    ck_assert_uint_eq(monitor.queue_problems[PROBLEM_QUEUE_MISSING][SEVERITY_WARN], 1);
}
END_TEST

START_TEST(the_histories_of_an_idle_queue_do_not_grow)
{
    send_text(&w, "x", 0);
    for (int minute = 0; minute < 90; minute++)
        pass(MINUTE_MS);
    ck_assert_uint_eq(monitor.depths.change_count, 1);
    ck_assert_ptr_null(monitor_next(&monitor, NULL)->rates.minutes);
    ck_assert_uint_le(sizeof(struct monitored_queue), 872);
}
END_TEST

START_TEST(depth_histories_become_shorter_when_their_memory_is_used_up)
{
    monitor.depths.change_count += DEPTHS_CHANGES_MAX;
    for (int i = 0; i < 4; i++) {
        send_text(&w, "x", 0);
        pass(DEPTHS_STEP_MS);
    }
    put_depths(4);
    expect("'depth':[null,null,3,4]");
}
END_TEST

START_TEST(the_worst_queues_are_listed_and_the_rest_is_summed)
{
    uint64_t batch;
    for (int i = 0; i < 60; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(&w, name);
    }
    pass(1000);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    report_queues(new_report());
    expect("'total':{'queues':60,");
    create_queue(&w, "demo");
    send_text(&w, "x", 0);
    pass(1000);
    ck_assert_uint_eq(monitor.queues.count, 61);
    ck_assert_ptr_null(monitor_next(&monitor, NULL)->rates.minutes);
    report_queues(new_report());
    expect("'queues':[{'queue':'demo','kind':'queue','paused':false,'waiting':1,");
    expect("'total':{'queues':61,'waiting':1,'in_flight':0,'dead':0,'retrying':0,'"
           "delayed':0,'in':1."
           "00,");
    expect("'busiest':[{'queue':'demo',");
    expect("'rest':{'queues':11,'waiting':0,");
    report_queues(new_report_of("q5"));
    expect("'total':{'queues':11,");
}
END_TEST

START_TEST(a_long_queue_is_sampled_and_searched_in_steps)
{
    const struct bulk filter = {.match = {.text = "needle", .text_size = 6}};
    struct search search = {.queue = world_queue(&w), .filter = &filter, .count = 10};
    struct uuid after;
    send_many(&w, (SEARCH_SCANNED_MAX / API_ENTRIES + 1) * API_ENTRIES);
    send_text(&w, "a needle", 0);
    pass(1000);
    report_queue(new_report(), search.queue);
    expect("'count':5000}],'scanned':5000,'total':50");
    ck_assert_int_eq(browse_put_page(&new_report()->w, w.state, w.b, &search), ST_OK);
    struct slice next = slice_of(out.data + out.size - 1 - UUID_TEXT_SIZE, UUID_TEXT_SIZE);
    ck_assert_int_eq(uuid_parse(next, &after), ST_OK);
    expect("'messages':[],'total':5009,'scanned':5000,'next':");
    search.after = &after;
    ck_assert_int_eq(browse_put_page(&new_report()->w, w.state, w.b, &search), ST_OK);
    expect("'body':'a needle'");
    ck_assert_ptr_null(strstr((const char *)out.data, "'next'"));
}
END_TEST

START_TEST(certificate_expiry_ignores_the_skew_of_cluster_time)
{
    const uint64_t day_ms = 24 * (uint64_t)HOUR_MS;
    struct cluster_sample cluster = {.is_serving = true,
                                     .time_skew_ms = 400 * (int64_t)day_ms,
                                     .node_count = 1,
                                     .nodes = {{.id = 1, .is_connected = true}}};
    uint64_t now_ms = WORLD_WALL_MS + 400 * day_ms;
    uint64_t *end_ms = &cluster.nodes[0].health[HEALTH_CLIENT_CERTIFICATE_MS];
    *end_ms = WORLD_WALL_MS + 100 * day_ms;
    monitor_cluster(&monitor, &cluster, now_ms);
    ck_assert_int_eq(monitor.node_problems[0].worst, SEVERITY_NONE);

    struct problem_text text;
    *end_ms = WORLD_WALL_MS + 13 * day_ms;
    monitor_cluster(&monitor, &cluster, now_ms);
    ck_assert_int_eq(monitor.node_problems[0].worst, SEVERITY_WARN);
    problem_text_init(
        &text, PROBLEM_CERTIFICATE,
        &(struct problem_subject){.now_ms = now_ms, .cluster = &cluster, .node = cluster.nodes});
    bytes_put_u8(&text.text, 0);
    ck_assert_str_eq((const char *)text.text.data,
                     "The certificate in tls-cert expires in 13 days.");
    problem_text_fini(&text);
}
END_TEST

Suite *
suite_monitor(void)
{
    Suite *suite = suite_create("monitor");
    TCase *tc = tcase_create("monitor");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, per_minute_rates_start_at_the_first_reading);
    tcase_add_test(tc, a_filling_disk_names_the_queue_that_grows);
    tcase_add_test(tc, missing_consumer_growth_and_stuck_consumer_are_reported);
    tcase_add_loop_test(tc, each_cause_of_a_wait_has_a_way_out, 0, sizeof WAITS / sizeof WAITS[0]);
    tcase_add_test(tc, rejections_are_reported_for_a_minute_with_their_most_serious_cause);
    tcase_add_loop_test(tc, a_queue_at_its_own_limit_has_one_problem_and_raises_no_alarm, 0, 3);
    tcase_add_test(tc, the_depth_history_has_peaks_and_gaps_and_is_freed_when_unused);
    tcase_add_loop_test(tc, one_failing_key_is_a_warning_unless_it_is_the_only_one, 0, 4);
    tcase_add_loop_test(tc, an_outage_lasts_through_the_backoff_and_ends_with_an_ack, 0, 2);
    tcase_add_test(tc, ten_rejections_are_critical_but_three_are_not);
    tcase_add_loop_test(tc, the_severity_follows_the_share_of_failures, 4, 20);
    tcase_add_loop_test(tc, a_short_run_of_acks_does_not_hide_many_failures, 0, 3);
    tcase_add_test(tc, expired_leases_count_until_their_jobs_succeed);
    tcase_add_loop_test(tc, failures_are_weighed_only_against_recent_acks, 0, 2);
    tcase_add_loop_test(
        tc, an_endpoint_that_is_down_for_five_minutes_is_a_problem_until_an_ack_or_silence, 0, 2);
    tcase_add_test(tc, consumers_that_are_cut_off_after_reconnecting_are_a_problem_for_an_hour);
    tcase_add_loop_test(tc, an_unresponsive_consumer_is_a_problem_until_it_answers_or_leaves,
                        RPC_CLOSED, RPC_PROGRESS + 1);
    tcase_add_test(tc, one_failing_message_is_a_warning_until_it_is_dead_lettered);
    tcase_add_test(tc, a_frequent_kind_of_problem_is_counted_and_hides_no_other_kind);
    tcase_add_test(tc, a_move_that_stays_in_one_phase_is_reported);
    tcase_add_test(tc, an_import_with_all_its_messages_is_not_stalled_while_another_one_advances);
    tcase_add_test(tc, a_queue_that_awaits_its_turn_in_a_move_is_stalled_only_when_the_move_stops);
    tcase_add_test(tc, a_shutdown_is_not_a_failure);
    tcase_add_test(tc, the_third_lost_consumer_is_an_outage);
    tcase_add_test(tc, a_scan_of_many_queues_resumes_after_its_next_queue_is_deleted);
    tcase_add_test(tc, idle_queues_are_visited_rarely_but_problems_begin_and_end_on_time);
    tcase_add_test(tc, a_message_that_never_expires_is_named_as_the_cause_of_a_wait);
    tcase_add_test(tc, more_unused_queues_cause_no_more_visits_and_a_rejection_is_noticed_at_once);
    tcase_add_test(tc, the_growth_of_a_topic_without_subscriptions_ends_within_three_minutes);
    tcase_add_test(tc, a_subscription_without_a_queue_requests_a_scan_of_its_topic);
    tcase_add_test(tc, the_histories_of_an_idle_queue_do_not_grow);
    tcase_add_test(tc, depth_histories_become_shorter_when_their_memory_is_used_up);
    tcase_add_test(tc, the_worst_queues_are_listed_and_the_rest_is_summed);
    tcase_add_test(tc, a_long_queue_is_sampled_and_searched_in_steps);
    tcase_add_test(tc, certificate_expiry_ignores_the_skew_of_cluster_time);
    suite_add_tcase(suite, tc);
    return suite;
}
