/* Tests redrive and move tasks (queue/task.h and broker/operator/task.h) and the API requests
 * that manage moves. */
#include "broker/operator/as_of.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"

#include "queue/message/bulk.h"
#include "queue/message/ledger.h"
#include "queue/snapshot/snapshot_write.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

static struct queue *
named(struct world *w, const char *name)
{
    return state_queue_by_name(w->state, slice_from_text(name));
}

static const struct queue_task *
newest(struct world *w, const char *name)
{
    return task_by_age(named(w, name), 0);
}

static void
advance(struct world *w, int ticks, uint64_t each_ms)
{
    for (; ticks > 0; ticks--) {
        world_tick(w, each_ms);
        world_commit(w);
    }
    ck_assert_pstr_eq(world_check(w), NULL);
}

static void
dead_letter_next(struct world *w)
{
    struct api_receipt_handle handle = receive(w);
    ck_assert_uint_eq(settle_by_handle(w, API_EXTEND, &handle, 0, 0), 0);
}

/* Starts a leader on which "demo" has dead-lettered the given number of messages. For
 * TASK_MOVE, they are waiting in "dlq". */
static void
begin(struct world *w, enum task_kind kind, int dead)
{
    fixture_begin(w);
    create_queue(w, "dlq");
    set_setting(w, SETTING_MAX_DELIVERIES, 1);
    if (kind == TASK_MOVE)
        set_setting(w, SETTING_DEAD_LETTER_QUEUE, named(w, "dlq")->number);
    for (; dead > 0; dead--) {
        send_text(w, "poison", 0);
        dead_letter_next(w);
    }
}

static const char *
source(int kind)
{
    return kind == TASK_MOVE ? "dlq" : "demo";
}

static unsigned
start(struct world *w, enum task_kind kind, uint32_t rate)
{
    struct task_spec spec = {.kind = kind, .rate = rate};
    unsigned code = broker_start_task(w->b, named(w, source((int)kind)), &spec);
    world_commit(w);
    return code;
}

static unsigned
move_demo(struct world *w, const char *target)
{
    struct task_spec spec = {.kind = TASK_MOVE, .target = slice_from_text(target)};
    return broker_start_task(w->b, world_queue(w), &spec);
}

static void
expect(struct world *w, const char *name, enum task_state state, uint64_t moved)
{
    ck_assert_int_eq(newest(w, name)->state, state);
    ck_assert_uint_eq(newest(w, name)->moved, moved);
}

START_TEST(a_long_poll_gets_a_redriven_message_with_a_reset_delivery_count)
{
    struct world w;
    begin(&w, (enum task_kind)_i, 0);
    struct uuid id = send_text(&w, "poison", 0);
    dead_letter_next(&w);
    struct api_request *poll = demo_request(API_RECEIVE, 7, 1);
    poll->has_wait = true;
    poll->wait_secs = 20;
    ck_assert_ptr_null(execute(&w, poll));
    ck_assert_uint_eq(start(&w, (enum task_kind)_i, 0), 0);
    advance(&w, 2, 1);
    expect(&w, source(_i), TASK_FINISHED, 1);
    ck_assert_ptr_eq(next_reply(&w), poll);
    ck_assert_int_eq(uuid_compare(&poll->messages[0].handle.id, &id), 0);
    ck_assert_uint_eq(poll->messages[0].deliveries, 1);
    ck_assert_str_eq(poll->messages[0].source_queue, "");
    rpc_free(&poll->rpc);
    fixture_end(&w);
}
END_TEST

START_TEST(a_task_keeps_its_rate_and_can_be_cancelled)
{
    struct world w;
    begin(&w, (enum task_kind)_i, 40);
    ck_assert_uint_eq(start(&w, (enum task_kind)_i, 15), 0);
    ck_assert_uint_eq(start(&w, (enum task_kind)_i, 0), FAILURE_TASK_RUNNING);
    advance(&w, 2020, 1);
    expect(&w, source(_i), TASK_RUNNING, 30);
    ck_assert_uint_eq(newest(&w, source(_i))->total, 40);
    struct uuid id = newest(&w, source(_i))->id;
    ck_assert_uint_eq(broker_cancel_task(w.b, named(&w, source(_i)), &id), 0);
    ck_assert_uint_eq(broker_cancel_task(w.b, named(&w, source(_i)), &id), FAILURE_NO_TASK);
    advance(&w, 5, 1000);
    expect(&w, source(_i), TASK_CANCELLED, 30);
    ck_assert_uint_eq(world_queue(&w)->waiting.count, 30);
    fixture_end(&w);
}
END_TEST

START_TEST(the_next_leader_resumes_a_task_and_skips_newer_dead_letters)
{
    struct world w;
    begin(&w, (enum task_kind)_i, 3);
    ck_assert_uint_eq(start(&w, (enum task_kind)_i, 1), 0);
    advance(&w, 1, 1000);
    dead_letter_next(&w);
    world_tick(&w, 1000); /* This step is never committed. */
    expect(&w, source(_i), TASK_RUNNING, 2);
    world_fail_over(&w);
    expect(&w, source(_i), TASK_RUNNING, 1);
    advance(&w, 5, 1000);
    expect(&w, source(_i), TASK_FINISHED, 3);
    ck_assert_uint_eq(world_queue(&w)->waiting.count, 2);
    fixture_end(&w);
}
END_TEST

/* The question has counted two messages. A third is as old, but lay beyond the question's maximum (0), or
 * has come from an archive since (1). */
START_TEST(the_next_leader_moves_only_what_the_question_has_counted)
{
    struct world w;
    struct as_of as_of;
    uint64_t batch;
    begin(&w, TASK_MOVE, 0);
    ck_assert_int_eq(broker_raise_format_version(w.b, 2, &batch), ST_OK);
    send_text(&w, "taken by a consumer", 0);
    const struct uuid counted = send_text(&w, "counted", 0);
    const struct uuid other = send_text(&w, "not counted", 0);
    as_of_take(w.b, world_queue(&w), &as_of);
    if (_i == 0)
        as_of.last = counted;
    else
        as_of.order = queue_message(world_queue(&w), &other)->order;
    advance(&w, 2, 1);
    receive(&w);
    const struct task_spec spec = {
        .kind = TASK_MOVE, .target = slice_from_text("dlq"), .rate = 1, .max = 2, .as_of = &as_of};
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    world_commit(&w);
    world_fail_over(&w);
    advance(&w, 5, 1000);
    expect(&w, "demo", TASK_FINISHED, 1);
    ck_assert_ptr_nonnull(queue_message(named(&w, "dlq"), &counted));
    fixture_end(&w);
}
END_TEST

START_TEST(a_step_waits_for_the_commit_of_the_previous_step)
{
    struct world w;
    begin(&w, TASK_MOVE, 0);
    send_many(&w, 2400);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    for (int i = 0; i < 5; i++)
        world_tick(&w, 10);
    expect(&w, "demo", TASK_RUNNING, TASK_STEP_MESSAGES);
    advance(&w, 3, 10);
    expect(&w, "demo", TASK_FINISHED, 2400);
    fixture_end(&w);
}
END_TEST

START_TEST(a_move_keeps_delays_and_counts_what_remains)
{
    struct world w;
    begin(&w, TASK_MOVE, 0);
    send_text(&w, "held", 0);
    receive(&w);
    struct uuid delayed = send_text(&w, "delayed", 5);
    uint64_t due_ms = queue_message(world_queue(&w), &delayed)->ready_ms;
    struct uuid id = send_text(&w, "ready", 0);
    set_setting(&w, SETTING_DEFAULT_DURABILITY, 0);
    send_text(&w, "volatile", 0);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    advance(&w, 1, 1);
    expect(&w, "demo", TASK_FINISHED, 2);
    ck_assert_ptr_nonnull(queue_message(named(&w, "dlq"), &id));
    const struct message *m = queue_message(named(&w, "dlq"), &delayed);
    ck_assert_uint_eq(m->ready_ms, due_ms);
    ck_assert_uint_ge(message_retained_since_ms(m), due_ms);
    ck_assert_uint_eq(newest(&w, "demo")->remaining[REMAINING_IN_FLIGHT], 1);
    ck_assert_uint_eq(newest(&w, "demo")->remaining[REMAINING_WAITING], 1);
    fixture_end(&w);
}
END_TEST

START_TEST(a_redrive_passes_many_other_messages_in_a_shared_queue)
{
    struct world w;
    const struct task_spec spec = {.kind = TASK_REDRIVE, .rate = 1};
    begin(&w, TASK_MOVE, 0);
    send_many(&w, LIMIT_BULK_MESSAGES + 80);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    advance(&w, 12, 2);
    for (int i = 0; i < 2; i++) {
        send_text(&w, "poison", 0);
        dead_letter_next(&w);
    }
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    advance(&w, 3, 500);
    expect(&w, "demo", TASK_RUNNING, 1);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, 0);
    advance(&w, 1, 1000);
    expect(&w, "demo", TASK_CANCELLED, 1);
    ck_assert_uint_eq(named(&w, "dlq")->counts.messages, LIMIT_BULK_MESSAGES + 81);
    fixture_end(&w);
}
END_TEST

START_TEST(a_redrive_drains_a_queue_that_is_full_of_its_own_dead_letters)
{
    struct world w;
    begin(&w, TASK_MOVE, 1);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, 0);
    send_text(&w, "newer", 0);
    dead_letter_next(&w);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, named(&w, "dlq")->number);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    ck_assert_uint_eq(start(&w, TASK_REDRIVE, 0), 0);
    advance(&w, 4, 1000);
    expect(&w, "demo", TASK_RUNNING, 1);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(settle_by_handle(&w, API_DELETE, &handle, 0, 0), 0);
    advance(&w, 2, 1000);
    expect(&w, "demo", TASK_FINISHED, 2);
    fixture_end(&w);
}
END_TEST

START_TEST(a_clock_step_does_not_fail_a_waiting_task)
{
    struct world w;
    begin(&w, TASK_MOVE, 3);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    ck_assert_uint_eq(start(&w, TASK_MOVE, 0), 0);
    advance(&w, 5, 1000);
    broker_tick(w.b, w.now_ms, broker_cluster_time_ms(w.b) + TASK_STALL_TIMEOUT_MS);
    advance(&w, 5, 1000);
    expect(&w, "dlq", TASK_RUNNING, 1);
    fixture_end(&w);
}
END_TEST

START_TEST(a_task_waits_for_capacity_and_eventually_fails)
{
    struct world w;
    begin(&w, TASK_MOVE, 3);
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    ck_assert_uint_eq(start(&w, TASK_MOVE, 0), 0);
    advance(&w, 5, 1000);
    expect(&w, "dlq", TASK_RUNNING, 1);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    broker_set_disk_space(w.b, false);
    advance(&w, 5, 1000);
    expect(&w, "dlq", TASK_RUNNING, 2); /* A move needs no disk space. */
    broker_set_disk_space(w.b, true);
    advance(&w, 2, TASK_STALL_TIMEOUT_MS);
    expect(&w, "dlq", TASK_FAILED, 2);
    ck_assert_uint_eq(newest(&w, "dlq")->failure, FAILURE_TARGET_FULL);
    fixture_end(&w);
}
END_TEST

static void
limit_length(struct world *w, bool drops_head, bool is_bytes, uint64_t messages)
{
    set_setting(w, SETTING_ON_OVERFLOW, drops_head ? ON_OVERFLOW_DROP_HEAD : ON_OVERFLOW_REJECT);
    set_setting(w, is_bytes ? SETTING_MAX_LENGTH_BYTES : SETTING_MAX_LENGTH,
                is_bytes ? messages * strlen("poison") + 1 : messages);
}

START_TEST(a_task_waits_at_a_length_limit_and_displaces_nothing)
{
    static const enum task_kind kinds[] = {TASK_MOVE, TASK_REDRIVE, TASK_PROMOTE};
    const enum task_kind kind = kinds[_i / 4];
    struct world w;
    begin(&w, kind, kind == TASK_PROMOTE ? 0 : 5);
    limit_length(&w, _i & 1, _i & 2, _i & 1 ? 4 : 2);
    (void)receive(&w); /* A drop-head queue that has a consumer is filled to half of its limit. */
    for (int i = 0; kind == TASK_PROMOTE && i < 5; i++)
        send_text(&w, "poison", 600);
    advance(&w, 1, 10);
    ck_assert_uint_eq(start(&w, kind, 0), 0);
    for (uint64_t consumed = 0; consumed < 5; consumed++) {
        advance(&w, 5, 100);
        expect(&w, source((int)kind), consumed < 3 ? TASK_RUNNING : TASK_FINISHED,
               min_u64(consumed + 2, 5));
        struct api_receipt_handle handle = receive(&w);
        ck_assert_uint_eq(delete_message(&w, &handle), 0);
    }
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_OVERFLOWED), 0);
    fixture_end(&w);
}
END_TEST

START_TEST(a_publish_during_a_move_displaces_nothing)
{
    struct world w;
    begin(&w, TASK_MOVE, 5);
    limit_length(&w, true, _i == 1, 4);
    (void)receive(&w);
    ck_assert_uint_eq(start(&w, TASK_MOVE, 0), 0);
    advance(&w, 5, 100);
    send_text(&w, "poison", 0);
    send_text(&w, "poison", 0);
    advance(&w, 5, 100);
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_OVERFLOWED), 0);
    expect(&w, "dlq", TASK_RUNNING, 2);
    fixture_end(&w);
}
END_TEST

static void
limit_dlq(struct world *w, uint64_t messages)
{
    uint64_t batch;
    const struct record_settings_set limit = {
        2, {{SETTING_MAX_LENGTH, messages}, {SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD}}};
    ck_assert_int_eq(broker_set_settings(w->b, slice_from_text("dlq"), &limit, &batch), ST_OK);
}

START_TEST(a_move_fills_a_queue_without_consumers_completely)
{
    struct world w;
    begin(&w, TASK_MOVE, 0);
    limit_dlq(&w, API_ENTRIES);
    send_many(&w, API_ENTRIES);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    advance(&w, 5, 100);
    expect(&w, "demo", TASK_FINISHED, API_ENTRIES);
    fixture_end(&w);
}
END_TEST

START_TEST(a_task_fails_if_its_target_has_a_time_to_live_of_0)
{
    static const enum task_kind kinds[] = {TASK_MOVE, TASK_REDRIVE, TASK_PROMOTE};
    struct world w;
    begin(&w, kinds[_i], 1);
    send_text(&w, "later", 600);
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 0);
    subscribe(&w, 20);
    ck_assert_uint_eq(start(&w, kinds[_i], 0), 0);
    advance(&w, 5, 100);
    expect(&w, source((int)kinds[_i]), TASK_FAILED, 0);
    ck_assert_ptr_nonnull(
        strstr(failure_text(newest(&w, source((int)kinds[_i]))->failure), "message-ttl-ms"));
    fixture_end(&w);
}
END_TEST

START_TEST(a_redrive_without_a_task_is_rejected_at_a_time_to_live_of_0)
{
    struct world w;
    struct bulk_result result;
    const struct bulk all = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    begin(&w, TASK_REDRIVE, 2);
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 0);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &all, true, &result), ST_DENIED);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &all, false, &result), ST_DENIED);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 2);
    fixture_end(&w);
}
END_TEST

START_TEST(moved_messages_do_not_displace_each_other_when_their_delays_end)
{
    struct world w;
    begin(&w, TASK_MOVE, 0);
    limit_dlq(&w, 2);
    for (int i = 0; i < 5; i++)
        send_text(&w, "later", _i == 0 || i < 2 ? 10 : 0);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    advance(&w, 5, 100);
    if (_i == 2)
        world_fail_over(&w);
    advance(&w, 120, 100);
    expect(&w, "demo", TASK_RUNNING, 2);
    ck_assert_uint_eq(named(&w, "dlq")->counts.messages, 2);
    fixture_end(&w);
}
END_TEST

START_TEST(a_redrive_without_a_task_stops_at_a_length_limit)
{
    struct world w;
    struct bulk_result result;
    const struct bulk all = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    begin(&w, TASK_REDRIVE, 5);
    limit_length(&w, _i & 1, _i & 2, _i & 1 ? 4 : 2);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &all, false, &result), ST_OK);
    ck_assert(result.count == 2 && result.has_more);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &all, false, &result), ST_RANGE);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 5);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 3);
    fixture_end(&w);
}
END_TEST

START_TEST(a_dead_letter_stays_if_its_dead_letter_queue_is_at_a_length_limit)
{
    struct world w;
    uint64_t batch;
    const struct record_settings_set limit = {
        2,
        {{_i & 1 ? SETTING_MAX_LENGTH_BYTES : SETTING_MAX_LENGTH,
          _i & 1 ? 2 * strlen("poison") : 2},
         {SETTING_ON_OVERFLOW, _i & 2 ? ON_OVERFLOW_DROP_HEAD : ON_OVERFLOW_REJECT}}};
    begin(&w, TASK_MOVE, 0);
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("dlq"), &limit, &batch), ST_OK);
    for (int i = 0; i < 3; i++) {
        send_text(&w, "poison", 0);
        dead_letter_next(&w);
    }
    ck_assert_uint_eq(named(&w, "dlq")->counts.messages, 2);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    fixture_end(&w);
}
END_TEST

static void
send_volatile_to_dlq(struct world *w)
{
    struct api_request *send = api_request_new(API_SEND, 1, slice_from_text("dlq"), 1);
    send->send[0].publish.fields.type = BODY_TEXT;
    ck_assert(publish_set_parts(&send->send[0].publish,
                                &(struct publish_parts){.body = slice_from_text("volatile")}));
    rpc_free(&execute(w, send)->rpc);
    ck_assert_uint_eq(named(w, "dlq")->counts.volatile_waiting, 1);
}

/* The source's other messages need no space in the dead-letter queue. */
START_TEST(a_dead_letter_displaces_no_message_of_durability_0)
{
    struct world w;
    uint64_t batch;
    const struct record_settings_set in_memory = {
        2, {{SETTING_DEFAULT_DURABILITY, 0}, {SETTING_MAX_LENGTH_BYTES, 40}}};
    begin(&w, TASK_MOVE, 0);
    limit_dlq(&w, 3);
    for (int i = 0; i < 10 * _i; i++)
        send_text(&w, "later", 600);
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("dlq"), &in_memory, &batch), ST_OK);
    send_volatile_to_dlq(&w);
    for (int i = 0; i < 3; i++) {
        send_text(&w, "poison", 0);
        dead_letter_next(&w);
    }
    advance(&w, 5, 100);
    ck_assert_uint_eq(ledger_removed(named(&w, "dlq"), REMOVED_OVERFLOWED), 0);
    ck_assert_uint_eq(named(&w, "dlq")->counts.durable, 2);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 1);
    fixture_end(&w);
}
END_TEST

START_TEST(leases_that_end_together_need_space_only_for_their_dead_letters)
{
    struct world w;
    uint64_t batch;
    const struct record_settings_set in_memory = {1, {{SETTING_DEFAULT_DURABILITY, 0}}};
    begin(&w, TASK_MOVE, 0);
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    limit_dlq(&w, 3);
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("dlq"), &in_memory, &batch), ST_OK);
    send_volatile_to_dlq(&w);
    send_text(&w, "poison", 0);
    dead_letter_next(&w);
    for (int i = 0; i < 5; i++)
        send_text(&w, "slow", 0);
    for (int i = 0; i < 6; i++)
        (void)receive(&w);
    advance(&w, 3, 10000);
    ck_assert_uint_eq(named(&w, "dlq")->counts.durable, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
    fixture_end(&w);
}
END_TEST

START_TEST(a_task_fails_without_a_target_queue)
{
    struct world w;
    uint64_t batch;
    begin(&w, TASK_MOVE, 1);
    send_text(&w, "never dead-lettered", 0);
    ck_assert_uint_eq(move_demo(&w, "none"), FAILURE_NO_TARGET);
    ck_assert_uint_eq(move_demo(&w, "demo"), FAILURE_NO_TARGET);
    ck_assert_uint_eq(move_demo(&w, ""), 0);
    advance(&w, 1, 1);
    ck_assert_uint_eq(newest(&w, "demo")->failure, FAILURE_NO_SOURCE_QUEUE);
    ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
    /* This task is deleted with its queue. */
    ck_assert_uint_eq(start(&w, TASK_MOVE, 1), 0);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("dlq"), &batch), ST_OK);
    create_queue(&w, "dlq"); /* A different queue with the same name. */
    advance(&w, 2, 1000);
    expect(&w, "demo", TASK_FAILED, 0);
    ck_assert_uint_eq(newest(&w, "demo")->failure, FAILURE_NO_TARGET);
    fixture_end(&w);
}
END_TEST

static struct state *
through_snapshot(struct state *s)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    struct snapshot *snapshot = snapshot_begin(s);
    snapshot_step(snapshot, UINT32_MAX);
    struct blob *complete = snapshot_next(snapshot);
    ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(complete)), ST_OK);
    ck_assert_int_eq(snapshot_loader_finish(loader, &s), ST_OK);
    blob_put(complete);
    snapshot_end(snapshot);
    return s;
}

START_TEST(recent_and_running_tasks_survive_a_snapshot)
{
    struct world w;
    begin(&w, TASK_REDRIVE, 2);
    ck_assert_uint_eq(start(&w, TASK_REDRIVE, 1), 0);
    for (int i = 0; i < 2 * TASKS_RETAINED; i++) {
        ck_assert_uint_eq(move_demo(&w, "dlq"), 0);
        advance(&w, 1, 1);
    }
    struct state *loaded = through_snapshot(w.other);
    state_free(w.other);
    w.other = loaded;
    world_fail_over(&w);
    advance(&w, 3, 1000);
    ck_assert_uint_eq(task_by_age(world_queue(&w), TASKS_RETAINED - 1)->moved, 2);
    ck_assert_ptr_null(task_by_age(world_queue(&w), TASKS_RETAINED));
    ck_assert_str_eq(newest(&w, "demo")->target_name, "dlq");
    fixture_end(&w);
}
END_TEST

START_TEST(api_requests_start_list_and_cancel_moves)
{
    struct world w;
    begin(&w, TASK_MOVE, 1);
    struct api_request *refused = execute(&w, demo_request(API_MOVE_START, 1, 0));
    ck_assert_uint_eq(refused->code, FAILURE_NO_SOURCE);
    rpc_free(&refused->rpc);
    static const struct {
        enum api_operation operation;
        uint32_t count;
        enum task_state state;
    } steps[] = {
        {API_MOVE_START, 1, TASK_RUNNING},
        {API_MOVE_CANCEL, 1, TASK_CANCELLED},
        {API_MOVE_START, 1, TASK_RUNNING},
        {API_MOVE_LIST, 2, TASK_RUNNING},
    };
    struct uuid id = {{0}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct api_request *api_request =
            api_request_new(steps[i].operation, 1, slice_from_text("dlq"), 0);
        api_request->count = API_TASKS;
        api_request->task = id;
        ck_assert_uint_eq(execute(&w, api_request)->task_count, steps[i].count);
        ck_assert_int_eq(api_request->tasks[0].state, steps[i].state);
        id = api_request->tasks[0].id;
        rpc_free(&api_request->rpc);
    }
    fixture_end(&w);
}
END_TEST

START_TEST(a_redrive_restarts_the_retention_period)
{
    struct world w;
    begin(&w, (enum task_kind)_i, 2);
    set_setting(&w, SETTING_RETENTION_SECS, 100);
    advance(&w, 1, 500000);
    send_text(&w, "has a later id and expires first", 0);
    advance(&w, 1, 50000);
    ck_assert_uint_eq(start(&w, (enum task_kind)_i, 0), 0);
    advance(&w, 1, 1);
    state_free(through_snapshot(w.other));
    world_fail_over(&w);
    advance(&w, 99, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2);
    ck_assert_uint_gt(receive(&w).lease, 0);
    advance(&w, 3, 1000);
    ck_assert_uint_eq(receive(&w).lease, 0);
    fixture_end(&w);
}
END_TEST

Suite *
suite_tasks(void)
{
    Suite *suite = suite_create("tasks");
    TCase *tc = tcase_create("tasks");
    tcase_add_loop_test(tc, a_long_poll_gets_a_redriven_message_with_a_reset_delivery_count,
                        TASK_REDRIVE, TASK_MOVE + 1);
    tcase_add_loop_test(tc, a_task_keeps_its_rate_and_can_be_cancelled, TASK_REDRIVE,
                        TASK_MOVE + 1);
    tcase_add_loop_test(tc, the_next_leader_resumes_a_task_and_skips_newer_dead_letters, 0,
                        TASK_MOVE + 1);
    tcase_add_loop_test(tc, the_next_leader_moves_only_what_the_question_has_counted, 0, 2);
    tcase_add_test(tc, a_step_waits_for_the_commit_of_the_previous_step);
    tcase_add_test(tc, a_move_keeps_delays_and_counts_what_remains);
    tcase_add_test(tc, a_redrive_passes_many_other_messages_in_a_shared_queue);
    tcase_add_test(tc, a_redrive_drains_a_queue_that_is_full_of_its_own_dead_letters);
    tcase_add_test(tc, a_clock_step_does_not_fail_a_waiting_task);
    tcase_add_test(tc, a_task_waits_for_capacity_and_eventually_fails);
    tcase_add_loop_test(tc, a_task_waits_at_a_length_limit_and_displaces_nothing, 0, 12);
    tcase_add_loop_test(tc, a_publish_during_a_move_displaces_nothing, 0, 2);
    tcase_add_test(tc, a_move_fills_a_queue_without_consumers_completely);
    tcase_add_loop_test(tc, a_task_fails_if_its_target_has_a_time_to_live_of_0, 0, 3);
    tcase_add_test(tc, a_redrive_without_a_task_is_rejected_at_a_time_to_live_of_0);
    tcase_add_loop_test(tc, moved_messages_do_not_displace_each_other_when_their_delays_end, 0, 3);
    tcase_add_loop_test(tc, a_dead_letter_displaces_no_message_of_durability_0, 0, 2);
    tcase_add_loop_test(tc, a_redrive_without_a_task_stops_at_a_length_limit, 0, 4);
    tcase_add_loop_test(tc, a_dead_letter_stays_if_its_dead_letter_queue_is_at_a_length_limit, 0,
                        4);
    tcase_add_test(tc, leases_that_end_together_need_space_only_for_their_dead_letters);
    tcase_add_test(tc, a_task_fails_without_a_target_queue);
    tcase_add_test(tc, recent_and_running_tasks_survive_a_snapshot);
    tcase_add_test(tc, api_requests_start_list_and_cancel_moves);
    tcase_add_loop_test(tc, a_redrive_restarts_the_retention_period, TASK_REDRIVE, TASK_MOVE + 1);
    suite_add_tcase(suite, tc);
    return suite;
}
