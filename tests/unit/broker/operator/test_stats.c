/* Tests how statistics and usage rows are stored, sealed, read and expired. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "base/mem.h"
#include "broker/backlog/segment_recovery.h"
#include "broker/client/admin.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/operator/stats.h"
#include "broker/operator/stats_query.h"
#include "broker/operator/stats_series.h"
#include "queue/snapshot/digest.h"
#include "queue/stats_history.h"

#define PERIOD_MS 300000
#define DAY_ROWS  288
#define FIRST_DAY (WORLD_WALL_MS / STATS_DAY_MS)

static struct world w;

static void
setup(void)
{
    fixture_begin(&w);
    w.is_paging = true;
}

static void
teardown(void)
{
    fixture_end(&w);
}

static void
advance(int periods)
{
    for (int i = 0; i < periods; i++) {
        world_tick(&w, PERIOD_MS);
        world_commit(&w);
    }
}

/* Checks that today's rows are one period apart, and returns the number of rows with
 * messages. */
static uint32_t
read_today(uint32_t *ret_count)
{
    struct stats_row_view *rows = NULL;
    uint32_t busy = 0;
    uint64_t today = w.b->clock.time_ms / STATS_DAY_MS;
    uint64_t steps = work_turn_steps(w.b);
    ck_assert_int_eq(stats_read(w.b, world_queue(&w), false, today, &rows, ret_count), ST_OK);
    ck_assert_uint_ge(work_turn_steps(w.b) - steps, *ret_count * WORK_VISIT_STEPS);
    for (uint32_t i = 0; i < *ret_count; i++) {
        busy += rows[i].columns[0] > 0;
        if (i > 0)
            ck_assert_uint_eq(rows[i].at_secs, rows[i - 1].at_secs + PERIOD_MS / 1000);
    }
    mem_free(rows);
    return busy;
}

START_TEST(an_idle_queue_stores_one_row_and_reports_every_period)
{
    uint32_t count = 0;
    advance(20);
    ck_assert_uint_eq(world_queue(&w)->stats->row_count, 1);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 20);
    send_text(&w, "one", 0);
    advance(3);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    advance(7);
    /* Each change adds a row with its counts, and an idle row. */
    ck_assert_uint_eq(world_queue(&w)->stats->row_count, 5);
    ck_assert_uint_eq(read_today(&count), 3);
    ck_assert_uint_eq(count, 30);
    advance(288); /* The queue was idle yesterday, and no row is stored today. */
    ck_assert_uint_eq(world_queue(&w)->stats->row_count, 5);
    ck_assert_uint_eq(read_today(&count), 0);
    ck_assert_uint_eq(count, 30 + 1); /* This includes the row at midnight. */
}
END_TEST

START_TEST(a_usage_row_does_not_count_as_queue_activity)
{
    advance(100);
    uint64_t count = world_queue(&w)->usage->row_count;
    advance(100);
    ck_assert_uint_eq(world_queue(&w)->usage->row_count, count);
}
END_TEST

START_TEST(rows_of_many_queues_are_written_over_several_ticks)
{
    enum { TICK_ROWS = 256 };
    char name[] = "q000";
    for (int i = 0; i < 2 * TICK_ROWS; i++) {
        name[1] = (char)('0' + i / 100);
        name[2] = (char)('0' + i / 10 % 10);
        name[3] = (char)('0' + i % 10);
        create_queue(&w, name);
    }
    w.b->work.limits[WORK_TIMERS].class_steps = TICK_ROWS * WORK_DECISION_STEPS;
    world_tick(&w, PERIOD_MS);
    uint64_t rows = 0;
    for (int tick = 0; tick < 20; tick++) {
        uint64_t before = rows;
        rows = 0;
        LIST_FOREACH (node, &w.state->queues)
            rows += CONTAINER_OF(node, struct queue, in_state)->stats->row_count;
        ck_assert_uint_le(rows - before, TICK_ROWS);
        world_tick(&w, 1);
        world_commit(&w);
    }
    ck_assert_uint_eq(rows, 2 * TICK_ROWS + 1);
}
END_TEST

/* --- Sealed rows --- */

struct day {
    unsigned code;
    uint32_t rows;
    uint32_t busy; /* The rows whose first column is not 0. */
};

/* Requests the rows of a day, which is counted from the start of the test. */
static struct request *
request_day(enum admin_command command, uint64_t day)
{
    struct request *r = world_request(RPC_ADMIN, 77);
    r->admin->command = command;
    r->admin->has_date = true;
    r->admin->day = (uint32_t)(FIRST_DAY + day);
    world_drain(&w);
    ck_assert_int_eq(broker_admin_request(w.b, slice_from_text("demo"), r), ST_OK);
    return r;
}

static struct day
await_day(struct request *r)
{
    struct mail_list outgoing = {0};
    for (world_commit(&w); world_rpc(&w, &outgoing) == NULL; world_commit(&w))
        world_tick(&w, 1);
    struct day day = {.code = r->reply.code, .rows = r->reply.row_count};
    const struct stats_row_view *rows = r->reply.history;
    bool is_ordered = true;
    for (uint32_t i = 0; i < day.rows; i++) {
        day.busy += rows[i].columns[0] > 0;
        is_ordered = is_ordered && rows[i].at_secs / 86400 == r->admin->day &&
                     (i == 0 || rows[i].at_secs > rows[i - 1].at_secs);
    }
    ck_assert(is_ordered);
    rpc_free(&r->rpc);
    return day;
}

static struct day
read_day(uint64_t day)
{
    return await_day(request_day(ADMIN_GETSTATS, day));
}

static void
advance_days(int days)
{
    uint64_t max_bytes = 0;
    for (int i = 0; i < days * DAY_ROWS; i++) {
        advance(1);
        const struct queue *q = world_queue(&w);
        max_bytes = max_u64(max_bytes, q->stats->rows.size + q->usage->rows.size);
    }
    ck_assert_uint_le(max_bytes, QUEUE_STATS_BYTES);
}

/* Adds a message and a client. The queue then stores every statistics row. */
static void
make_busy(void)
{
    world_log_in(&w, world_login(&w, 5, ROLE_PUBLISHER), true);
    world_commit(&w);
    world_drain(&w);
    send_text(&w, "one", 0);
}

static void
remove_message(void)
{
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
}

START_TEST(busy_and_idle_days_are_read_from_one_file_after_failovers)
{
    for (int round = 0; round < 3; round++) {
        make_busy();
        advance_days(3);
        remove_message();
        world_fail_over(&w); /* This disconnects the client. */
        advance_days(3);
        world_fail_over(&w);
    }
    ck_assert_uint_eq(w.file_count, 1);
    for (uint64_t day = 1; day < 18; day++) {
        static const uint32_t busy[] = {DAY_ROWS - 1, DAY_ROWS, DAY_ROWS, 1, 0, 0};
        ck_assert_uint_eq(read_day(day).rows, DAY_ROWS);
        ck_assert_uint_eq(read_day(day).busy, busy[day % 6]);
        ck_assert_uint_eq(await_day(request_day(ADMIN_GETUSAGE, day)).rows, 48);
    }
    ck_assert_uint_eq(read_day(19).rows, 0);
}
END_TEST

START_TEST(each_retention_period_applies_and_expired_files_are_deleted)
{
    set_setting(&w, SETTING_STATS_RETENTION_YRS, 1);
    set_setting(&w, SETTING_USAGE_RETENTION_YRS, 2);
    make_busy();
    advance_days(1200);
    ck_assert_uint_eq(w.file_count, 5);
    ck_assert_uint_eq(read_day(1200 - 367).rows, 0);
    for (uint64_t day = 1200 - 366; day < 1200; day++)
        ck_assert_uint_eq(read_day(day).busy, DAY_ROWS);
    ck_assert_uint_eq(await_day(request_day(ADMIN_GETUSAGE, 1200 - 733)).rows, 0);
    ck_assert_uint_eq(await_day(request_day(ADMIN_GETUSAGE, 1200 - 732)).rows, 48);
}
END_TEST

START_TEST(a_queue_that_is_idle_for_longer_than_the_retention_reports_every_period)
{
    set_setting(&w, SETTING_STATS_RETENTION_YRS, 1);
    advance_days(370);
    ck_assert_uint_eq(read_day(100).rows, DAY_ROWS);
    ck_assert_uint_eq(w.file_count, 0);
}
END_TEST

START_TEST(an_idle_queue_with_a_message_logs_nothing_and_needs_no_file)
{
    send_text(&w, "one", 0);
    advance_days(1);
    uint64_t digest = digest_queue(world_queue(&w));
    advance_days(5);
    ck_assert_uint_eq(digest_queue(world_queue(&w)), digest);
    ck_assert_uint_eq(w.file_count, 0);
    ck_assert_uint_eq(read_day(3).busy, DAY_ROWS);
    ck_assert_uint_eq(await_day(request_day(ADMIN_GETUSAGE, 3)).rows, 48);
}
END_TEST

START_TEST(a_new_interval_does_not_change_earlier_idle_days)
{
    static const uint32_t periods[] = {300, 3600, 600};
    for (int i = 0; i < 3; i++) {
        set_setting(&w, SETTING_STATS_FREQUENCY_SECS, periods[i]);
        advance_days(3);
    }
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_eq(read_day(3 * i + 1).rows, 86400 / periods[i]);
}
END_TEST

START_TEST(a_longer_interval_keeps_the_idle_rows_just_before_the_change)
{
    send_text(&w, "one", 0);
    advance(23);
    set_setting(&w, SETTING_STATS_FREQUENCY_SECS, 3600);
    set_setting(&w, SETTING_USAGE_FREQUENCY_SECS, 86400);
    ck_assert_uint_eq(read_day(0).busy, 23);
    advance_days(1);
    ck_assert_uint_eq(read_day(0).busy, 23 + 22);
    ck_assert_uint_eq(await_day(request_day(ADMIN_GETUSAGE, 0)).rows, 3);
}
END_TEST

START_TEST(an_idle_queue_records_a_change_of_the_ipv4_column)
{
    advance(20);
    w.b->has_ipv4 ^= 1;
    advance(6);
    ck_assert_uint_eq(stats_history_last(world_queue(&w)->usage).columns[USAGE_COLUMNS],
                      w.b->has_ipv4);
}
END_TEST

START_TEST(a_cluster_with_many_files_uses_one_per_retention_period)
{
    set_setting(&w, SETTING_STATS_RETENTION_YRS, 1);
    set_setting(&w, SETTING_USAGE_RETENTION_YRS, 1);
    make_busy();
    w.state->stats_segments += STATS_MANY_SEGMENTS;
    advance_days(100);
    w.state->stats_segments -= STATS_MANY_SEGMENTS;
    ck_assert_uint_eq(w.file_count, 1);
    advance_days(1);
    ck_assert_uint_eq(w.file_count, 2);
}
END_TEST

/* Starts or ends one of three kinds of shortage. */
static void
set_shortage(int kind, bool is_short)
{
    if (kind == 0)
        broker_set_disk_space(w.b, !is_short);
    else if (kind == 1)
        broker_set_free_space(w.b, STORE_BACKLOG,
                              (struct disk_space){is_short ? 1000 : 1000000, .margin_bytes = 1000});
    else
        memory_init(&w.b->memory, is_short ? memory_used_bytes(w.b) : 0);
}

START_TEST(a_long_shortage_discards_the_oldest_rows_in_memory)
{
    make_busy();
    set_shortage(_i, true);
    advance(DAY_ROWS / 2);
    ck_assert_uint_eq(broker_stats_discarded(w.b), 0);
    advance(DAY_ROWS / 2);
    advance_days(4);
    ck_assert_uint_gt(broker_stats_discarded(w.b), 0);
    ck_assert_uint_eq(w.file_count, 0);
    set_shortage(_i, false);
    advance_days(3);
    ck_assert_uint_eq(read_day(2).rows, 0);
    ck_assert_uint_ge(read_day(4).rows, DAY_ROWS / 3);
    ck_assert_uint_eq(read_day(5).rows, DAY_ROWS);
}
END_TEST

START_TEST(an_uncommitted_seal_is_rolled_back)
{
    make_busy();
    while (w.state->stats_segments == 0) {
        world_commit(&w);
        world_tick(&w, PERIOD_MS);
    }
    (void)request_day(ADMIN_GETSTATS, 0);
    world_tick(&w, 1);
    world_fail_over(&w);
    ck_assert_uint_eq(w.other->stats_segments, 0);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

START_TEST(corruption_is_repaired_or_loses_only_its_block)
{
    make_busy();
    advance_days(4);
    w.files[0].is_unavailable = true;
    ck_assert_uint_eq(read_day(1).code, FAILURE_BACKLOG_READ);
    w.files[0].is_unavailable = false;
    w.files[0].corrupt_at = 500;
    ck_assert_uint_eq(read_day(0).rows, DAY_ROWS - 1);
    w.files[0].bytes.data[5] ^= 1;
    ck_assert_uint_lt(read_day(0).rows, DAY_ROWS - 1);
    ck_assert_uint_eq(read_day(1).rows, DAY_ROWS);
}
END_TEST

START_TEST(dropping_a_statistics_segment_recovers_no_messages)
{
    make_busy();
    advance_days(2);
    broker_recovery_start(w.b, world_queue(&w)->number, w.files[0].segment);
    while (broker_recovery_progress(w.b)->stage == RECOVERY_READING)
        world_tick(&w, 1);
    ck_assert_uint_eq(broker_recovery_finish(w.b), 0);
    advance_days(2);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    ck_assert_uint_eq(read_day(0).rows, 0);
    ck_assert_uint_eq(read_day(2).rows, DAY_ROWS);
}
END_TEST

START_TEST(deleting_a_queue_deletes_its_statistics_and_ends_a_query)
{
    uint64_t batch;
    make_busy();
    advance_days(2);
    world_fail_over(&w); /* This disconnects the client, which the deletion would notify. */
    struct request *r = request_day(ADMIN_GETSTATS, 0);
    world_tick(&w, 1);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    ck_assert_uint_eq(await_day(r).code, FAILURE_NO_QUEUE);
    ck_assert_uint_eq(w.file_count, 0);
    ck_assert_uint_eq(memory_used_bytes(w.b), 0);
}
END_TEST

/* --- Series --- */

#define HOUR_SECS  3600
#define MONTH_SECS (30 * 24 * HOUR_SECS)

enum { PUBLISHED = SERIES_LEVELS, FINISHED, FAILED };

static struct stats_series series;

/* Adds a queue to the series, and returns the steps of the longest turn. */
static uint64_t
add_queue(const char *name)
{
    uint64_t number = state_queue_by_name(w.state, slice_from_text(name))->number;
    for (uint64_t longest = 0;; world_tick(&w, 1)) {
        work_start(w.b, WORK_COMMANDS, "test");
        enum status status = stats_series_add(&series, number);
        longest = max_u64(longest, work_turn_steps(w.b));
        work_stop(w.b);
        if (status == ST_OK) {
            stats_series_sum_up(&series);
            return longest;
        }
        ck_assert_int_eq(status, ST_AGAIN);
        world_commit(&w);
    }
}

static void
read_hour(void)
{
    stats_series_init(&series, w.b, HOUR_SECS, PERIOD_MS / 1000);
    (void)add_queue("demo");
}

/* Returns one character for each step: its value, or "-" for a gap. */
static const char *
shown(unsigned value)
{
    static char text[SERIES_STEPS_MAX + 1];
    memset(text, 0, sizeof text);
    for (uint32_t i = 0; i < series.step_count; i++)
        text[i] = series.steps[i].is_gap
                      ? '-'
                      : "0123456789+"[min_u64(series.steps[i].values[value], 10)];
    return text;
}

static uint64_t
total(unsigned value)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < series.step_count; i++)
        sum += series.steps[i].values[value];
    return sum;
}

/* Lets the lease of one message expire. */
static void
fail_delivery(void)
{
    (void)receive(&w);
    for (int i = 0; i < 11; i++) {
        world_tick(&w, 1000);
        world_commit(&w);
    }
}

START_TEST(a_series_has_the_counts_of_each_step_and_of_the_present)
{
    advance(2);
    for (int i = 0; i < 3; i++)
        send_text(&w, "one", 0);
    advance(1);
    fail_delivery();
    remove_message();
    advance(2);
    send_text(&w, "one", 0);
    read_hour();
    ck_assert_str_eq(shown(SERIES_BACKLOG), "-------003223");
    ck_assert_str_eq(shown(PUBLISHED), "-------003001");
    ck_assert_str_eq(shown(FINISHED), "-------000100");
    ck_assert_str_eq(shown(FAILED), "-------000100");
}
END_TEST

START_TEST(a_failover_loses_no_count_and_repeats_none)
{
    for (int round = 0; round < 3; round++) {
        send_text(&w, "one", 0);
        send_text(&w, "two", 0);
        fail_delivery();
        remove_message();
        world_fail_over(&w);
        advance(round);
    }
    read_hour();
    ck_assert_uint_eq(total(PUBLISHED), 6);
    ck_assert_uint_eq(total(FINISHED), 3);
    ck_assert_uint_eq(total(FAILED), 3);
}
END_TEST

START_TEST(a_consumer_that_polls_counts_as_a_consumer)
{
    world_tick(&w, PERIOD_MS - 30000);
    (void)receive(&w);
    world_tick(&w, 30000);
    advance(1);
    read_hour();
    ck_assert_str_eq(shown(SERIES_CONSUMERS), "----------100");
}
END_TEST

START_TEST(a_long_step_has_the_highest_backlog_and_the_fewest_consumers)
{
    subscribe(&w, 5);
    advance(13);
    world_fail_over(&w); /* This disconnects the consumer. */
    send_text(&w, "one", 0);
    advance(1);
    remove_message();
    subscribe(&w, 6);
    advance(11);
    stats_series_init(&series, w.b, 2 * HOUR_SECS, HOUR_SECS);
    (void)add_queue("demo");
    ck_assert_str_eq(shown(SERIES_BACKLOG), "010");
    ck_assert_str_eq(shown(SERIES_CONSUMERS), "101");
}
END_TEST

START_TEST(a_time_without_rows_is_a_gap_even_if_another_queue_is_idle)
{
    create_queue(&w, "idle");
    make_busy();
    advance(3);
    send_text(&w, "two", 0);
    world_tick(&w, 5 * PERIOD_MS);
    advance(2);
    read_hour();
    ck_assert_str_eq(shown(PUBLISHED), "--100----1000");
    (void)add_queue("idle");
    ck_assert_str_eq(shown(SERIES_BACKLOG), "--111----2222");
}
END_TEST

START_TEST(the_row_of_a_long_interval_is_shared_among_its_steps)
{
    set_setting(&w, SETTING_STATS_FREQUENCY_SECS, HOUR_SECS);
    send_many(&w, 3 * API_ENTRIES);
    advance(12);
    read_hour();
    ck_assert_uint_eq(total(PUBLISHED), 3 * API_ENTRIES);
    for (int i = 0; i < 12; i++) {
        ck_assert_uint_ge(series.steps[i].values[PUBLISHED], 3 * API_ENTRIES / 12);
        ck_assert_uint_eq(series.steps[i].values[SERIES_BACKLOG], 3 * API_ENTRIES);
    }
}
END_TEST

START_TEST(the_counts_that_precede_an_import_are_not_traffic)
{
    struct record record = {.type = RECORD_LEDGER_ADD, .queue = world_queue(&w)->number};
    record.ledger = (struct record_ledger){.removed[REMOVED_ACKED] = 1000, .is_imported = 1};
    batch_apply(w.b, NULL, false, &record);
    send_text(&w, "one", 0);
    advance(1);
    read_hour();
    ck_assert_uint_eq(total(PUBLISHED), 1);
    ck_assert_uint_eq(total(FINISHED), 0);
}
END_TEST

START_TEST(a_month_is_read_from_the_file_in_bounded_turns)
{
    make_busy();
    for (int day = 0; day < 70; day++) {
        send_text(&w, "one", 0);
        advance_days(1);
    }
    stats_series_init(&series, w.b, MONTH_SECS, 2 * HOUR_SECS);
    ck_assert_uint_le(add_queue("demo"), WORK_TURN_STEPS + WORK_TURN_STEPS / 8);
    ck_assert_uint_eq(total(PUBLISHED), 30);
    ck_assert_ptr_null(strchr(shown(SERIES_BACKLOG), '-'));
}
END_TEST

START_TEST(a_read_of_a_series_ends_with_the_leadership_or_the_queue)
{
    uint64_t batch;
    make_busy();
    advance_days(2);
    world_fail_over(&w); /* This disconnects the client, which the deletion would notify. */
    struct broker *b = w.b;
    uint64_t number = world_queue(&w)->number;
    stats_series_init(&series, b, MONTH_SECS, 2 * HOUR_SECS);
    ck_assert_int_eq(stats_series_add(&series, number), ST_AGAIN);
    if (_i == 0) {
        parked_drop(b);
        ck_assert_int_eq(stats_series_add(&series, number), ST_CLOSED);
    } else {
        ck_assert_int_eq(broker_delete_queue(b, slice_from_text("demo"), &batch), ST_OK);
        ck_assert_int_eq(stats_series_add(&series, number), ST_OK);
    }
    ck_assert_uint_eq(b->reads.shares[READ_SCAN].slots, 0);
    stats_series_fini(&series);
}
END_TEST

/* --- Extremes and outages --- */

static void
raise_version(void)
{
    batch_apply(w.b, NULL, true,
                &(struct record){.type = RECORD_FORMAT_VERSION, .format_version = 2});
    world_commit(&w);
}

/* Lets `count` messages wait, and removes them. */
static void
spike(int count)
{
    for (int i = 0; i < count; i++)
        send_text(&w, "one", 0);
    for (int i = 0; i < count; i++)
        remove_message();
}

static void
connect_consumer(uint64_t conn)
{
    subscribe(&w, conn);
    world_commit(&w);
    world_drain(&w);
}

static void
close_consumer(uint64_t conn)
{
    broker_handle(w.b, &world_signal(RPC_CLOSED, conn)->rpc);
    world_commit(&w);
    world_drain(&w);
}

/* Lets time pass as the event loop does, which marks it in the log. */
static void
run_secs(uint64_t secs)
{
    for (uint64_t i = 0; i < secs; i++) {
        world_tick(&w, 1000);
        broker_mark_time(w.b);
        world_commit(&w);
    }
}

/* Stops the cluster for some time. The new leader has just started. */
static void
stop_for_secs(uint64_t secs)
{
    w.now_ms += 1000 * secs;
    world_fail_over(&w);
    broker_notify_leader(w.b, 1, 2, "start", 0);
    world_tick(&w, 1);
    world_commit(&w);
}

START_TEST(a_step_has_its_peak_also_after_a_failover)
{
    raise_version();
    advance(2);
    spike(7);
    if (_i == 1)
        world_fail_over(&w);
    spike(2);
    advance(2);
    spike(3);
    read_hour();
    ck_assert_str_eq(shown(SERIES_BACKLOG), "--------00703");
    advance(4);
    ck_assert_uint_eq(world_queue(&w)->stats->row_count, 5); /* The queue is idle again. */
}
END_TEST

START_TEST(a_backlog_that_spans_two_steps_has_a_peak_in_each)
{
    raise_version();
    advance(1);
    for (int i = 0; i < 4; i++)
        send_text(&w, "one", 0);
    advance(1);
    spike(5);
    for (int i = 0; i < 4; i++)
        remove_message();
    advance(2);
    read_hour();
    ck_assert_str_eq(shown(SERIES_BACKLOG), "--------04900");
}
END_TEST

START_TEST(a_step_has_its_fewest_consumers_also_after_a_failover)
{
    raise_version();
    connect_consumer(5);
    connect_consumer(6);
    advance(2);
    close_consumer(5);
    connect_consumer(7);
    advance(2);
    close_consumer(6);
    close_consumer(7);
    run_secs(1);
    if (_i == 1)
        world_fail_over(&w);
    connect_consumer(8);
    connect_consumer(9);
    run_secs(299);
    read_hour();
    ck_assert_str_eq(shown(SERIES_CONSUMERS), "-------021202");
}
END_TEST

START_TEST(a_failover_lowers_the_consumers_only_if_they_stay_away)
{
    raise_version();
    connect_consumer(5);
    advance(1);
    world_fail_over(&w);
    broker_await_gateways(w.b, true);
    run_secs(2);
    if (_i == 0)
        connect_consumer(6);
    broker_await_gateways(w.b, false);
    run_secs(40);
    if (_i == 1)
        connect_consumer(6);
    run_secs(258);
    read_hour();
    ck_assert_str_eq(shown(SERIES_CONSUMERS), _i == 0 ? "----------011" : "----------001");
}
END_TEST

START_TEST(a_pause_of_a_polling_consumer_lowers_the_consumers)
{
    raise_version();
    for (int secs = 0; secs < 900; secs += 30) {
        if (secs < 660 || secs > 750)
            (void)receive(&w);
        run_secs(30);
    }
    read_hour();
    ck_assert_str_eq(shown(SERIES_CONSUMERS), "---------0101");
}
END_TEST

START_TEST(version_1_stores_no_extremes_and_its_rows_stay_readable)
{
    make_busy();
    spike(4);
    advance_days(2);
    ck_assert_uint_eq(world_queue(&w)->stats->columns, STATS_STORED_COLUMNS);
    raise_version();
    spike(6);
    advance_days(2);
    ck_assert_uint_eq(world_queue(&w)->stats->columns, STATS_WIDE_COLUMNS);
    stats_series_init(&series, w.b, 96 * HOUR_SECS, 12 * HOUR_SECS);
    (void)add_queue("demo");
    ck_assert_uint_eq(total(PUBLISHED), 11);
    ck_assert_uint_eq(total(SERIES_BACKLOG), 8 + 7);
    ck_assert_ptr_null(strchr(shown(SERIES_BACKLOG), '-'));
}
END_TEST

START_TEST(an_outage_has_its_start_and_end_and_keeps_the_steps_around_it)
{
    static const struct {
        uint64_t start_secs, secs;
        const char *backlog;
    } cases[] = {
        {30, 240, "----------030"},
        {180, 240, "---------0300"},
        {180, 900, "-------03--00"},
        {180, 30, "----------030"},
    };
    raise_version();
    advance(1);
    spike(3);
    run_secs(cases[_i].start_secs);
    uint64_t from_ms = w.b->clock.time_ms;
    stop_for_secs(cases[_i].secs);
    uint64_t to_ms = w.b->clock.time_ms;
    run_secs(300 - (cases[_i].start_secs + cases[_i].secs) % 300);
    read_hour();
    ck_assert_str_eq(shown(SERIES_BACKLOG), cases[_i].backlog);
    ck_assert_uint_eq(series.outage_count, cases[_i].secs >= 60);
    for (uint32_t i = 0; i < series.outage_count; i++) {
        ck_assert_uint_le(from_ms - series.outages[i].from_ms, OUTAGE_MARK_MS);
        ck_assert_uint_le(to_ms - series.outages[i].to_ms, 1);
    }
}
END_TEST

START_TEST(a_failover_of_an_idle_cluster_is_no_outage)
{
    if (_i == 1)
        raise_version();
    run_secs(1000);
    stop_for_secs(2);
    read_hour();
    ck_assert_uint_eq(series.outage_count, 0);
}
END_TEST

START_TEST(an_idle_queue_and_the_recent_rows_of_an_old_one_are_cheap_to_read)
{
    create_queue(&w, "idle");
    make_busy();
    advance_days(40);
    uint64_t steps[2];
    for (int i = 0; i < 2; i++) {
        stats_series_init(&series, w.b, 24 * HOUR_SECS, PERIOD_MS / 1000);
        steps[i] = add_queue("demo");
        ck_assert_uint_eq(total(SERIES_BACKLOG), DAY_ROWS + 1);
    }
    ck_assert_uint_lt(steps[1], steps[0]);
    ck_assert_uint_le(add_queue("idle"), 4 * WORK_DECISION_STEPS);
}
END_TEST

Suite *
suite_stats(void)
{
    Suite *suite = suite_create("stats");
    TCase *tc = tcase_create("stats");
    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, an_idle_queue_stores_one_row_and_reports_every_period);
    tcase_add_test(tc, rows_of_many_queues_are_written_over_several_ticks);
    tcase_add_test(tc, a_usage_row_does_not_count_as_queue_activity);
    tcase_add_test(tc, busy_and_idle_days_are_read_from_one_file_after_failovers);
    tcase_add_test(tc, each_retention_period_applies_and_expired_files_are_deleted);
    tcase_add_test(tc, a_queue_that_is_idle_for_longer_than_the_retention_reports_every_period);
    tcase_add_test(tc, an_idle_queue_with_a_message_logs_nothing_and_needs_no_file);
    tcase_add_test(tc, a_new_interval_does_not_change_earlier_idle_days);
    tcase_add_test(tc, a_longer_interval_keeps_the_idle_rows_just_before_the_change);
    tcase_add_test(tc, an_idle_queue_records_a_change_of_the_ipv4_column);
    tcase_add_test(tc, a_cluster_with_many_files_uses_one_per_retention_period);
    tcase_add_loop_test(tc, a_long_shortage_discards_the_oldest_rows_in_memory, 0, 3);
    tcase_add_test(tc, an_uncommitted_seal_is_rolled_back);
    tcase_add_test(tc, corruption_is_repaired_or_loses_only_its_block);
    tcase_add_test(tc, dropping_a_statistics_segment_recovers_no_messages);
    tcase_add_test(tc, deleting_a_queue_deletes_its_statistics_and_ends_a_query);
    tcase_add_test(tc, a_series_has_the_counts_of_each_step_and_of_the_present);
    tcase_add_test(tc, a_failover_loses_no_count_and_repeats_none);
    tcase_add_test(tc, a_consumer_that_polls_counts_as_a_consumer);
    tcase_add_test(tc, a_long_step_has_the_highest_backlog_and_the_fewest_consumers);
    tcase_add_test(tc, a_time_without_rows_is_a_gap_even_if_another_queue_is_idle);
    tcase_add_test(tc, the_row_of_a_long_interval_is_shared_among_its_steps);
    tcase_add_test(tc, the_counts_that_precede_an_import_are_not_traffic);
    tcase_add_test(tc, a_month_is_read_from_the_file_in_bounded_turns);
    tcase_add_loop_test(tc, a_read_of_a_series_ends_with_the_leadership_or_the_queue, 0, 2);
    tcase_add_loop_test(tc, a_step_has_its_peak_also_after_a_failover, 0, 2);
    tcase_add_test(tc, a_backlog_that_spans_two_steps_has_a_peak_in_each);
    tcase_add_loop_test(tc, a_step_has_its_fewest_consumers_also_after_a_failover, 0, 2);
    tcase_add_loop_test(tc, a_failover_lowers_the_consumers_only_if_they_stay_away, 0, 2);
    tcase_add_test(tc, a_pause_of_a_polling_consumer_lowers_the_consumers);
    tcase_add_test(tc, version_1_stores_no_extremes_and_its_rows_stay_readable);
    tcase_add_loop_test(tc, an_outage_has_its_start_and_end_and_keeps_the_steps_around_it, 0, 4);
    tcase_add_loop_test(tc, a_failover_of_an_idle_cluster_is_no_outage, 0, 2);
    tcase_add_test(tc, an_idle_queue_and_the_recent_rows_of_an_old_one_are_cheap_to_read);
    suite_add_tcase(suite, tc);
    return suite;
}
