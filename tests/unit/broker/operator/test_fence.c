/* Tests which queues can move to another cluster together (broker/operator/fence.h). */
#include "broker/client/admin.h"
#include "broker/core/internal.h"
#include "broker/operator/fence.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

#include <stdio.h>
#include <string.h>

static struct news n;
static struct world *const w = &n.w;
static struct fence_group group;
static struct mail_list outgoing;

static void
setup(void)
{
    memset(&n, 0, sizeof n);
    fixture_begin(w);
}

static void
teardown(void)
{
    fixture_end(w);
}

/* Stores the queues that must move with the named queue in `group`. */
static struct fence_obstacle
plan(const char *name)
{
    return fence_plan(w->state, news_queue(&n, name), &group);
}

/* Sets and commits the phase of the move with the number `move` for all queues in `group`. */
static void
set_phase(uint8_t move, enum fence_phase phase)
{
    broker_set_fence(w->b, &group,
                     &(struct queue_fence){.phase = (uint8_t)phase, .move.b = {move}});
    world_commit(w);
}

static void
send_dead_letters(const char *from, const char *to)
{
    news_set(&n, from, SETTING_DEAD_LETTER_QUEUE, news_queue(&n, to)->number);
    world_commit(w);
}

/* If _i is 1, the new dead-letter queue replaces another one, so the group keeps its size. */
START_TEST(a_dead_letter_queue_that_was_attached_while_draining_is_reported_as_added)
{
    create_queue(w, "old");
    create_queue(w, "new");
    if (_i == 1)
        send_dead_letters("demo", "old");
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    set_phase(1, FENCE_DRAINING);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    send_dead_letters("demo", "new");
    struct fence_obstacle obstacle = plan("demo");
    ck_assert_int_eq(obstacle.kind, OBSTACLE_ADDED);
    ck_assert_str_eq(obstacle.member->name, "new");
}
END_TEST

/* If _i is 1, the move of "demo" has already begun too. */
START_TEST(a_dead_letter_queue_of_another_move_is_reported_as_frozen)
{
    create_queue(w, "dead");
    ck_assert_int_eq(plan("dead").kind, OBSTACLE_NONE);
    set_phase(2, FENCE_DRAINING);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    if (_i == 1)
        set_phase(1, FENCE_DRAINING);
    send_dead_letters("demo", "dead");
    struct fence_obstacle obstacle = plan("demo");
    ck_assert_int_eq(obstacle.kind, OBSTACLE_FROZEN);
    ck_assert_str_eq(obstacle.member->name, "dead");
}
END_TEST

START_TEST(a_queue_of_durability_0_moves_only_when_drained_even_from_a_full_disk)
{
    set_setting(w, SETTING_DEFAULT_DURABILITY, 0);
    send_text(w, "x", 0);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_VOLATILE);
    rpc_free(&execute(w, demo_request(API_PURGE, 1, 0))->rpc);
    broker_set_disk_space(w->b, false);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    set_phase(1, FENCE_DRAINING);
    set_phase(1, FENCE_CLOSED);
    world_tick(w, 1000);
    world_commit(w);
    ck_assert(fence_is_settled(world_queue(w)));
    ck_assert_uint_eq(world_queue(w)->ledger.removed[REMOVED_DELETED], 1);
}
END_TEST

START_TEST(the_largest_group_moves_and_a_larger_one_is_rejected)
{
    char last[16] = "demo";
    for (int i = 1; i < FENCE_GROUP_MAX; i++) {
        char name[sizeof last];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(w, name);
        send_dead_letters(last, name);
        memcpy(last, name, sizeof last);
    }
    create_queue(w, "extra");
    send_dead_letters(last, "extra");
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_SIZE);

    news_set(&n, last, SETTING_DEAD_LETTER_QUEUE, 0);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    for (enum fence_phase phase = FENCE_DRAINING; phase < FENCE_MOVED; phase++)
        set_phase(1, phase);
    fence_members(w->state, &world_queue(w)->fence.move, &group);
    ck_assert_uint_eq(group.count, FENCE_GROUP_MAX);
    memory_init(&w->b->memory, memory_used_bytes(w->b) + QUEUE_COST_BYTES);
    ck_assert_int_eq(broker_finish_move(w->b, &group), ST_NOMEM);
    memory_init(&w->b->memory, 0);
    ck_assert_int_eq(broker_finish_move(w->b, &group), ST_OK);
    bool is_sync;
    ck_assert_ptr_nonnull(world_submit(w, &is_sync));
    ck_assert(world_commit_one(w));
    /* That single log entry has replaced every queue of the group on the follower. */
    fence_members(w->other, &world_queue(w)->fence.move, &group);
    ck_assert_uint_eq(group.count, FENCE_GROUP_MAX);
    for (uint32_t i = 0; i < group.count; i++)
        ck_assert_int_eq(group.members[i]->fence.phase, FENCE_MOVED);
}
END_TEST

static unsigned
admin_code(enum admin_command command, struct uuid id)
{
    struct request *r = world_request(RPC_ADMIN, 1);
    r->admin->command = command;
    r->admin->has_id = true;
    r->admin->id = id;
    ck_assert_int_eq(broker_admin_request(w->b, slice_from_text("demo"), r), ST_OK);
    world_commit(w);
    ck_assert_ptr_eq(world_rpc(w, &outgoing), r);
    unsigned code = r->reply.code;
    rpc_free(&r->rpc);
    return code;
}

START_TEST(a_message_in_a_closed_queue_can_be_read_but_not_removed)
{
    struct uuid id = send_text(w, "x", 0);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    set_phase(1, FENCE_DRAINING);
    set_phase(1, FENCE_CLOSED);
    ck_assert_uint_eq(admin_code(ADMIN_DELMSG, id), FAILURE_MOVING);
    ck_assert_uint_eq(admin_code(ADMIN_MOVETODLQ, id), FAILURE_MOVING);
    ck_assert_uint_eq(admin_code(ADMIN_GETMSG, id), 0);
}
END_TEST

START_TEST(closing_a_queue_ends_its_running_purge)
{
    send_many(w, LIMIT_BULK_MESSAGES + API_ENTRIES);
    ck_assert_ptr_null(execute(w, demo_request(API_PURGE, 1, 0)));
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    set_phase(1, FENCE_DRAINING);
    set_phase(1, FENCE_CLOSED);
    world_tick(w, 10);
    struct api_request *reply = next_reply(w);
    ck_assert_uint_eq(reply->code, FAILURE_MOVING);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(postponed_work_runs_as_soon_as_a_move_is_aborted)
{
    news_set(&n, "demo", SETTING_RETENTION_SECS, 60);
    (void)send_text(w, "x", 1);
    ck_assert_int_eq(plan("demo").kind, OBSTACLE_NONE);
    set_phase(1, FENCE_DRAINING);
    set_phase(1, FENCE_CLOSED);
    world_tick(w, 120000);
    ck_assert_uint_eq(news_queue(&n, "demo")->counts.messages, 1);
    set_phase(0, FENCE_NONE);
    world_tick(w, 1);
    ck_assert_uint_eq(news_queue(&n, "demo")->counts.messages, 0);
}
END_TEST

Suite *
suite_fence(void)
{
    Suite *suite = suite_create("fence");
    TCase *tc = tcase_create("fence");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(
        tc, a_dead_letter_queue_that_was_attached_while_draining_is_reported_as_added, 0, 2);
    tcase_add_loop_test(tc, a_dead_letter_queue_of_another_move_is_reported_as_frozen, 0, 2);
    tcase_add_test(tc, a_queue_of_durability_0_moves_only_when_drained_even_from_a_full_disk);
    tcase_add_test(tc, the_largest_group_moves_and_a_larger_one_is_rejected);
    tcase_add_test(tc, a_message_in_a_closed_queue_can_be_read_but_not_removed);
    tcase_add_test(tc, closing_a_queue_ends_its_running_purge);
    tcase_add_test(tc, postponed_work_runs_as_soon_as_a_move_is_aborted);
    suite_add_tcase(suite, tc);
    return suite;
}
