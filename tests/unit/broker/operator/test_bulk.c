/* Tests bulk redrives and purges: the amount of work per record, and the rollback
 * after a loss of leadership. tests/trace/bulk.txt covers the effect on individual
 * messages. */
#include "queue/message/ledger.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/world.h"

#include "base/crc32c.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "queue/message/bulk.h"
#include "queue/message/message_history.h"

#include <string.h>

#define MESSAGES (2 * LIMIT_BULK_MESSAGES + 500)

static struct world w;

/* Applies the entry on both nodes as if it came from the log. */
static void
apply(struct bytes *entry)
{
    w.index++;
    state_apply(w.state, w.index, slice_of(entry->data, entry->size));
    state_apply(w.other, w.index, slice_of(entry->data, entry->size));
    bytes_fini(entry);
}

static struct uuid
id_of(uint32_t i)
{
    return uuid7_make(WORLD_WALL_MS, 0, i + 1);
}

/* Creates MESSAGES dead letters. */
static void
fill(void)
{
    struct queue *q = world_queue(&w);
    for (uint32_t i = 0; i < MESSAGES; i++) {
        struct bytes entry = {0};
        struct record publish = {.type = RECORD_PUBLISH, .queue = q->number};
        struct record dead_letter = {.type = RECORD_MOVE_TO_DLQ, .queue = q->number};
        publish.publish = (struct record_publish){
            .id = id_of(i), .order = q->next_order, .fields = message_fields_default()};
        publish.publish.fields.received_ms = w.state->timestamp_ms;
        record_publish_set_body(&publish.publish, slice_of(NULL, 0), slice_from_text("x"));
        dead_letter.message.id = publish.publish.id;
        entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
        entry_add(&entry, &publish);
        entry_add(&entry, &dead_letter);
        apply(&entry);
    }
}

static void
setup(void)
{
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    spec.settings[SETTING_MAX_MESSAGES] = 2 * MESSAGES;
    world_create(&w, &spec);
    world_commit(&w);
    world_drain(&w);
    world_stop(&w);
    fill();
    world_lead(&w);
}

static void
teardown(void)
{
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}

static struct bulk_result
run(const struct bulk *bulk, bool is_dry)
{
    struct bulk_result result;
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), bulk, is_dry, &result), ST_OK);
    return result;
}

static void
advance(struct bulk *bulk, const struct bulk_result *result)
{
    bulk->has_after = bulk->has_last = true;
    bulk->after = result->seen;
    bulk->last = result->last;
}

START_TEST(a_record_covers_a_limited_range_and_the_next_continues)
{
    struct bulk bulk = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    struct queue *q = world_queue(&w);
    uint64_t first = q->next_order;
    static const uint32_t counts[] = {LIMIT_BULK_MESSAGES, LIMIT_BULK_MESSAGES, 500};
    for (int i = 0; i < 3; i++) {
        struct bulk_result result = run(&bulk, false);
        ck_assert_uint_eq(result.count, counts[i]);
        ck_assert(result.has_more == (i < 2));
        advance(&bulk, &result);
        world_commit(&w);
        ck_assert_ptr_null(world_check(&w)); /* The follower's state matches. */
    }
    ck_assert_uint_eq(q->counts.dead, 0);
    ck_assert_uint_eq(q->totals.redriven, MESSAGES);
    for (uint32_t i = 0; i < MESSAGES; i++) {
        struct uuid id = id_of(i);
        ck_assert_uint_eq(queue_message(q, &id)->order, first + i);
    }
}
END_TEST

START_TEST(the_record_is_small_and_atomic)
{
    struct bulk bulk = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    bool is_sync;
    struct bulk_result result = run(&bulk, false);
    ck_assert_uint_eq(result.count, LIMIT_BULK_MESSAGES);
    const struct world_entry *entry = world_submit(&w, &is_sync);
    ck_assert_ptr_nonnull(entry);
    ck_assert_uint_lt(entry->blob->size, 200);
    world_stop(&w); /* The entry was never committed. */
    ck_assert_uint_eq(world_queue(&w)->counts.dead, MESSAGES);
    ck_assert_ptr_null(world_check(&w));
    ck_assert_uint_eq(state_digest(w.state), state_digest(w.other));
    world_lead(&w);
}
END_TEST

START_TEST(a_dry_run_changes_nothing)
{
    struct bulk bulk = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD, .max = 7};
    uint64_t before = state_digest(w.state);
    struct bulk_result result = run(&bulk, true);
    ck_assert_uint_eq(result.count, 7);
    ck_assert(result.has_more);
    ck_assert_uint_eq(state_digest(w.state), before);
    ck_assert_uint_eq(world_queue(&w)->totals.redriven, 0);
    world_commit(&w);
}
END_TEST

START_TEST(messages_after_the_range_are_untouched)
{
    struct bulk bulk = {.states = BULK_STATE_DEAD, .max = 10};
    struct bulk_result result = run(&bulk, false);
    struct uuid middle = id_of(100);
    advance(&bulk, &result);
    bulk.last = middle;
    bulk.max = 0;
    result = run(&bulk, false);
    ck_assert_uint_eq(result.count, 91);
    ck_assert(!result.has_more);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, MESSAGES - 101);
    ck_assert_uint_eq(ledger_removed(world_queue(&w), REMOVED_DELETED), 101);
    world_commit(&w);
}
END_TEST

START_TEST(a_full_disk_allows_redrives_and_purges)
{
    struct bulk bulk = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    struct bulk_result result;
    broker_set_disk_space(w.b, false);
    ck_assert_uint_eq(run(&bulk, false).count, LIMIT_BULK_MESSAGES);
    bulk = (struct bulk){.states = BULK_STATE_WAITING};
    ck_assert_uint_eq(run(&bulk, false).count, LIMIT_BULK_MESSAGES);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("other"), &bulk, false, &result),
                     ST_NOTFOUND);
    world_commit(&w);
}
END_TEST

/* Redrives a dead letter and dead-letters it again. */
static void
dead_letter_again(uint32_t i, uint64_t timestamp_ms)
{
    struct queue *q = world_queue(&w);
    struct bytes entry = {0};
    struct record redrive = {.type = RECORD_REDRIVE, .queue = q->number};
    struct record dead_letter = {.type = RECORD_MOVE_TO_DLQ, .queue = q->number};
    dead_letter.message.id = id_of(i);
    redrive.bulk = (struct record_bulk){.first = id_of(i),
                                        .last = id_of(i),
                                        .count = 1,
                                        .states = BULK_STATE_DEAD,
                                        .is_redrive = true,
                                        .order = q->next_order};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, timestamp_ms);
    entry_add(&entry, &redrive);
    entry_add(&entry, &dead_letter);
    apply(&entry);
}

START_TEST(dead_letters_expire_behind_many_newer_dead_letters)
{
    const uint32_t late = LIMIT_BULK_MESSAGES + 100;
    struct record_settings_set set = {.count = 1, .items = {{SETTING_DLQ_RETENTION_SECS, 50}}};
    uint64_t batch;
    world_tick(&w, 100000);
    world_commit(&w);
    uint64_t now_ms = broker_cluster_time_ms(w.b);
    world_stop(&w);
    for (uint32_t i = 0; i < late; i++)
        dead_letter_again(i, now_ms);
    w.timestamp_at_ms = w.now_ms;
    world_lead(&w);
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("demo"), &set, &batch), ST_OK);
    for (int secs = 0; secs < 25; secs++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, late);
    for (int secs = 0; secs < 50; secs++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, 0);
    world_commit(&w);
}
END_TEST

static void
set_dlq_retention(uint64_t secs)
{
    struct record_settings_set set = {.count = 1, .items = {{SETTING_DLQ_RETENTION_SECS, secs}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("demo"), &set, &batch), ST_OK);
    world_commit(&w);
}

static void
publish_with_ttl(uint32_t i, uint32_t ttl_ms)
{
    struct queue *q = world_queue(&w);
    struct bytes entry = {0};
    struct record publish = {.type = RECORD_PUBLISH, .queue = q->number};
    publish.publish = (struct record_publish){
        .id = id_of(i), .order = q->next_order, .fields = message_fields_default()};
    publish.publish.fields.received_ms = w.state->timestamp_ms;
    publish.publish.fields.ttl_ms = ttl_ms;
    record_publish_set_body(&publish.publish, slice_of(NULL, 0), slice_from_text("x"));
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &publish);
    apply(&entry);
}

/* The message with the TTL is behind another one, so only the periodic scan finds it. */
START_TEST(a_ttl_ends_after_the_retention_of_dead_letters_was_removed_during_their_scan)
{
    world_tick(&w, 100000);
    world_commit(&w);
    uint64_t now_ms = broker_cluster_time_ms(w.b);
    world_stop(&w);
    for (uint32_t i = 0; i < LIMIT_BULK_MESSAGES + 100; i++)
        dead_letter_again(i, now_ms);
    publish_with_ttl(MESSAGES, 0);
    publish_with_ttl(MESSAGES + 1, 60000);
    w.timestamp_at_ms = w.now_ms;
    world_lead(&w);
    set_dlq_retention(50);
    const struct queue *q = world_queue(&w);
    for (int secs = 0; uuid_is_zero(&leader_queue_use(q)->expiry.dead_seen); secs++) {
        ck_assert_int_lt(secs, 25);
        world_tick(&w, 1000);
    }
    set_dlq_retention(0);
    ck_assert_uint_eq(q->waiting.count, 2);
    for (int secs = 0; secs < 100; secs++)
        world_tick(&w, 1000);
    ck_assert_uint_eq(q->waiting.count, 1);
    world_commit(&w);
}
END_TEST

START_TEST(connections_of_a_role_are_closed_and_their_sessions_saved)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    uint32_t closes = 0;
    struct request *login = world_login(&w, 2, ROLE_SUBSCRIBER);
    login->login->has_capacity = true;
    login->login->capacity = 5;
    world_log_in(&w, login, true);
    world_log_in(&w, world_login(&w, 3, ROLE_ADMIN), true);
    world_commit(&w);
    world_drain(&w);
    const struct queue *q = world_queue(&w);
    ck_assert_uint_eq(broker_logged_in(q, ROLE_SUBSCRIBER), 1);
    struct record_login_set set = {.role = ROLE_SUBSCRIBER};
    uint64_t batch;
    uint32_t closed;
    ck_assert_int_eq(broker_set_login(w.b, slice_from_text("demo"), &set, &batch, &closed), ST_OK);
    ck_assert_uint_eq(closed, 1);
    /* The connection is closed only after the commit. */
    ck_assert_ptr_null(world_rpc(&w, &outgoing));
    world_commit(&w);
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        closes += rpc->kind == RPC_CLOSE && rpc->conn == 2;
        rpc_free(rpc);
    }
    ck_assert_uint_eq(closes, 1);
    broker_handle(w.b, &world_signal(RPC_CLOSED, 2)->rpc);
    world_commit(&w);
    ck_assert_uint_eq(broker_logged_in(q, ROLE_SUBSCRIBER), 0);
    ck_assert_uint_eq(broker_logged_in(q, ROLE_ADMIN), 1);
}
END_TEST

/* Two of every five dead letters have the reason "timeout", which the filter selects.
 * They are purged if _i is 0 and redriven if _i is 1. */
START_TEST(a_reason_filter_selects_the_same_dead_letters_on_a_follower)
{
    const struct slice text = slice_from_text("timeout");
    struct bulk bulk = {
        .operation = _i ? BULK_REDRIVE : BULK_PURGE, .states = BULK_STATE_DEAD, .text = &text};
    struct bulk_result result;
    world_stop(&w);
    for (uint32_t i = 0; i < MESSAGES; i++) {
        struct bytes entry = {0};
        struct record record = {.type = RECORD_REASON, .queue = world_queue(&w)->number};
        record.reason =
            (struct record_reason){id_of(i), i % 5 < 2 ? text : slice_from_text("timeout 2")};
        entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
        entry_add(&entry, &record);
        apply(&entry);
    }
    world_lead(&w);
    do {
        result = run(&bulk, false);
        advance(&bulk, &result);
        world_commit(&w);
    } while (result.has_more);
    const struct queue *q = state_queue(w.other, world_queue(&w)->number);
    ck_assert_uint_eq(q->counts.dead, MESSAGES / 5 * 3);
    ck_assert_uint_eq(q->waiting.count, bulk.operation == BULK_REDRIVE ? MESSAGES / 5 * 2 : 0);
    for (const struct tree_node *n = tree_first(&q->dead); n != NULL; n = tree_next(n))
        ck_assert(!msg_history_has_text(CONTAINER_OF(n, struct message, in_ids), &text));
}
END_TEST

/* Every body matches if _i is 1, and none if it is 0. */
START_TEST(a_filter_on_contents_reads_a_limited_size_in_each_step)
{
    struct bulk bulk = {.states = BULK_STATE_DEAD,
                        .match = {.text = {_i == 1 ? 'x' : 'y'}, .text_size = 1}};
    struct bulk_result result = run(&bulk, false);
    struct uuid limit = id_of(LIMIT_BULK_MESSAGES - 1);
    ck_assert(result.has_more && uuid_compare(&result.seen, &limit) < 0);
    while (result.has_more) {
        advance(&bulk, &result);
        result = run(&bulk, false);
    }
    world_commit(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, _i == 1 ? 0 : MESSAGES);
}
END_TEST

/* The text is the last 7 + _i characters of an id. */
START_TEST(a_short_text_selects_no_message_by_its_id)
{
    const struct uuid id = id_of(0);
    char text[UUID_TEXT_SIZE + 1];
    struct bulk bulk = {.states = BULK_STATE_DEAD, .match.text_size = (uint16_t)(7 + _i)};
    uuid_format(&id, text);
    memcpy(bulk.match.text, text + UUID_TEXT_SIZE - bulk.match.text_size, bulk.match.text_size);
    ck_assert_int_eq(run(&bulk, true).count > 0, _i == 1);
}
END_TEST

START_TEST(a_task_keeps_its_filter_on_contents_after_a_failover)
{
    const struct uuid id = id_of(MESSAGES - 1);
    struct task_spec spec = {.kind = TASK_REDRIVE, .max = 5, .match.text_size = UUID_TEXT_SIZE};
    uuid_format(&id, (char *)spec.match.text);
    ck_assert_uint_eq(broker_start_task(w.b, world_queue(&w), &spec), 0);
    world_commit(&w);
    ck_assert_ptr_nonnull(task_running(world_queue(&w), TASK_REDRIVE));
    world_fail_over(&w);
    for (unsigned i = 0; i < 100 && task_running(world_queue(&w), TASK_REDRIVE) != NULL; i++) {
        world_tick(&w, 10);
        world_commit(&w);
    }
    ck_assert_int_eq(task_by_age(world_queue(&w), 0)->state, TASK_FINISHED);
    ck_assert_uint_eq(world_queue(&w)->counts.dead, MESSAGES - 1);
    ck_assert_int_eq(queue_message(world_queue(&w), &id)->state, MESSAGE_WAITING);
}
END_TEST

Suite *
suite_bulk(void)
{
    Suite *suite = suite_create("bulk");
    TCase *tc = tcase_create("bulk");
    tcase_set_tags(tc, "slow");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_record_covers_a_limited_range_and_the_next_continues);
    tcase_add_test(tc, the_record_is_small_and_atomic);
    tcase_add_test(tc, a_dry_run_changes_nothing);
    tcase_add_test(tc, messages_after_the_range_are_untouched);
    tcase_add_test(tc, a_full_disk_allows_redrives_and_purges);
    tcase_add_test(tc, dead_letters_expire_behind_many_newer_dead_letters);
    tcase_add_test(tc,
                   a_ttl_ends_after_the_retention_of_dead_letters_was_removed_during_their_scan);
    tcase_add_test(tc, connections_of_a_role_are_closed_and_their_sessions_saved);
    tcase_add_loop_test(tc, a_reason_filter_selects_the_same_dead_letters_on_a_follower, 0, 2);
    tcase_add_loop_test(tc, a_filter_on_contents_reads_a_limited_size_in_each_step, 0, 2);
    tcase_add_loop_test(tc, a_short_text_selects_no_message_by_its_id, 0, 2);
    tcase_add_test(tc, a_task_keeps_its_filter_on_contents_after_a_failover);
    suite_add_tcase(suite, tc);
    return suite;
}
