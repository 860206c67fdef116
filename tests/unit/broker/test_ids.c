/* Tests that ids strictly increase across leaders, even for messages that were never
 * logged, and that their timestamps run only a bounded time ahead of the log. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/world.h"

#include <string.h>

static struct world w;
static struct uuid last;

static void
setup(void)
{
    struct queue_spec spec;
    memset(&last, 0, sizeof last);
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    world_create(&w, &spec);
}

static void
teardown(void)
{
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}

/* Publishes the given number of messages, checks the ids in all replies that the broker
 * releases, and returns the number of those replies. */
static unsigned
publish_and_check_ids(unsigned times, uint8_t durability)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    unsigned seen = 0;
    for (unsigned i = 0; i < times; i++) {
        struct request *r = world_request(RPC_PUBLISH, 1);
        r->publish.body = world_body("x", NULL);
        r->publish.fields = message_fields_default();
        r->publish.fields.durability = durability;
        world_send(&w, r);
    }
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        const struct request *r = (const struct request *)(const void *)rpc;
        if (rpc->kind == RPC_PUBLISH) {
            ck_assert_int_gt(uuid_compare(&r->reply.id, &last), 0);
            ck_assert_uint_le(uuid7_ms(&r->reply.id), w.other->timestamp_ms + LIMIT_ID_AHEAD_MS);
            last = r->reply.id;
            seen++;
        }
        rpc_free(rpc);
    }
    return seen;
}

START_TEST(ids_of_durability_0_grow_across_failovers)
{
    for (int term = 0; term < 5; term++) {
        world_log_in(&w, world_login(&w, 1, ROLE_PUBLISHER), true);
        for (int i = 0; i < 30; i++) {
            world_tick(&w, 100);
            publish_and_check_ids(100, 0);
            if (i % 3 == 0) /* The last batches are never committed. */
                world_commit(&w);
        }
        world_tick(&w, 1);
        world_fail_over(&w);
    }
}
END_TEST

START_TEST(no_id_is_confirmed_while_the_log_is_stalled)
{
    world_log_in(&w, world_login(&w, 1, ROLE_PUBLISHER), true);
    world_drain(&w);
    ck_assert_uint_eq(publish_and_check_ids(1, 0), 1);
    world_tick(&w, 1900);
    ck_assert_uint_eq(publish_and_check_ids(2, 0), 0);
    bool is_sync;
    ck_assert_ptr_nonnull(world_submit(&w, &is_sync));
    world_tick(&w, 5000);
    ck_assert_uint_eq(publish_and_check_ids(1, 0), 0);
    world_commit(&w);
    ck_assert_uint_eq(publish_and_check_ids(0, 0), 3);
}
END_TEST

START_TEST(ids_of_stored_messages_stay_near_their_entrys_timestamp)
{
    world_log_in(&w, world_login(&w, 1, ROLE_PUBLISHER), true);
    for (int i = 0; i < 20; i++) {
        world_tick(&w, 500);
        publish_and_check_ids(1, 1); /* The batches are not submitted. */
    }
    world_commit(&w);
    ck_assert_uint_eq(publish_and_check_ids(0, 1), 20);
}
END_TEST

START_TEST(ids_remain_available_after_an_immediate_election)
{
    for (int term = 0; term < 4; term++) {
        world_log_in(&w, world_login(&w, 1, ROLE_PUBLISHER), true);
        world_commit(&w);
        ck_assert_uint_eq(publish_and_check_ids(1, 1), 0);
        world_commit(&w);
        ck_assert_uint_eq(publish_and_check_ids(0, 0), 1);
        world_fail_over(&w); /* The failover happens in the same millisecond. */
    }
}
END_TEST

START_TEST(session_ids_are_unique)
{
    struct uuid ids[50];
    for (uint64_t i = 0; i < 50; i++) {
        struct request *r = world_login(&w, 100 + i, ROLE_SUBSCRIBER);
        r->login->has_capacity = true;
        r->login->capacity = 1;
        world_log_in(&w, r, true);
        world_commit(&w);
        struct mail_list outgoing = {NULL, NULL};
        struct rpc_msg *rpc = world_rpc(&w, &outgoing);
        ids[i] = ((struct request *)(void *)rpc)->reply.id;
        for (uint64_t before = 0; before < i; before++)
            ck_assert_int_ne(uuid_compare(&ids[i], &ids[before]), 0);
        rpc_free(rpc);
    }
}
END_TEST

Suite *
suite_ids(void)
{
    Suite *suite = suite_create("ids");
    TCase *tc = tcase_create("ids");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, ids_of_durability_0_grow_across_failovers);
    tcase_add_test(tc, no_id_is_confirmed_while_the_log_is_stalled);
    tcase_add_test(tc, ids_of_stored_messages_stay_near_their_entrys_timestamp);
    tcase_add_test(tc, ids_remain_available_after_an_immediate_election);
    tcase_add_test(tc, session_ids_are_unique);
    suite_add_tcase(suite, tc);
    return suite;
}
