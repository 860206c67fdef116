/* Tests that the work budget bounds the sum over many queues, and that tenants take turns. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "broker/internal.h"
#include "filter/view.h"
#include "queue/tenant/access.h"

#include <stdio.h>
#include <string.h>

#define QUEUES 40

static struct world w;

static void
setup(void)
{
    fixture_begin(&w);
    tenant_set_key(&w, "busy", QUOTA_AUTO);
    tenant_set_key(&w, "quiet", QUOTA_AUTO);
}

static void
teardown(void)
{
    fixture_end(&w);
}

static struct queue *
new_queue(const char *owner, unsigned number)
{
    char name[16];
    (void)snprintf(name, sizeof name, "q%u", number);
    tenant_act_as(&w, owner);
    create_queue(&w, name);
    return state_queue_by_name(w.state, slice_from_text(name));
}

/* Attaches a link of the access key `id`, and returns its client id. A consumer gets one credit. */
static uint64_t
attach(const struct queue *q, const char *id, enum login_role role, const char *selector)
{
    static uint32_t links;
    uint64_t conn = rpc_client_id(9, ++links);
    struct request *r = world_request(RPC_LOGIN, conn);
    struct link_fields *link = &r->login->link;
    r->login->role = role;
    link->name_size = (uint16_t)strlen(q->name);
    memcpy(link->name, q->name, link->name_size);
    link->key = tenant_named(&w, id)->key->fields.number;
    link->selector = selector == NULL ? NULL : blob_copy(slice_from_text(selector));
    world_send(&w, r);
    if (role == ROLE_SUBSCRIBER) {
        r = world_request(RPC_CAPACITY, conn);
        r->credit.limit = 1;
        world_send(&w, r);
    }
    return conn;
}

/* Publishes messages with a delay of one second. Their attribute "p" consists of `zeros` zeros and
 * a one. */
static void
publish(const struct queue *q, const char *id, unsigned count, int zeros)
{
    uint64_t conn = attach(q, id, ROLE_PUBLISHER, NULL);
    struct bytes attributes = {0};
    bytes_printf(&attributes, "{\"p\":\"%0*d\"}", zeros + 1, 1);
    struct publish_parts parts = {.body = slice_from_text("x"),
                                  .attributes = slice_of(attributes.data, attributes.size)};
    for (; count > 0; count--) {
        struct request *r = world_request(RPC_PUBLISH, conn);
        r->publish.fields = message_fields_default();
        r->publish.fields.durability = 1;
        r->publish.fields.delay_secs = 1;
        r->publish.fields.attributes_kind = ATTRIBUTES_JSON;
        ck_assert(publish_set_parts(&r->publish, &parts));
        world_send(&w, r);
    }
    bytes_fini(&attributes);
    world_commit(&w);
    world_drain(&w);
}

/* Runs one iteration after ms milliseconds, and returns its work. */
static struct work_report
iterate(uint64_t ms)
{
    world_tick(&w, ms);
    struct work_report report = work_report(w.b);
    world_commit(&w);
    world_drain(&w);
    return report;
}

/* Gives each of QUEUES queues a message that its selector needs millions of steps to accept.
 * Returns the last queue. */
static const struct queue *
add_slow_selectors(const char *owner)
{
    const struct queue *q = NULL;
    char selector[600];
    (void)snprintf(selector, sizeof selector, "p LIKE '%%%0500d'", 1);
    for (unsigned i = 0; i < QUEUES; i++) {
        q = new_queue(owner, i);
        attach(q, "busy", ROLE_SUBSCRIBER, selector);
        publish(q, "busy", 1, 4000);
    }
    return q;
}

static uint64_t
count_in_flight(void)
{
    uint64_t count = 0;
    LIST_FOREACH (node, &w.state->queues)
        count += CONTAINER_OF(node, struct queue, in_state)->counts.in_flight;
    return count;
}

/* In the second run the queues have no owner, so each of them is a tenant of its own. */
START_TEST(slow_selectors_of_many_queues_delay_only_their_own_key)
{
    add_slow_selectors(_i == 0 ? "busy" : NULL);
    const struct queue *quiet = new_queue("quiet", QUEUES);
    attach(quiet, "quiet", ROLE_SUBSCRIBER, "p = '1'");
    publish(quiet, "quiet", 1, 0);
    for (unsigned i = 0; count_in_flight() <= QUEUES; i++) {
        ck_assert_uint_lt(iterate(i == 0 ? 1000 : 10).steps, 2 * FILTER_STEPS_MAX);
        ck_assert_pstr_eq(broker_check(w.b), NULL);
        ck_assert(i != 4 || (quiet->counts.in_flight == 1 && count_in_flight() < QUEUES / 2));
        ck_assert_uint_lt(i, 1000);
    }
}
END_TEST

START_TEST(a_waiting_search_does_not_delay_another_key_in_the_same_queue)
{
    add_slow_selectors("busy");
    const struct queue *shared = new_queue("quiet", QUEUES);
    iterate(1);
    publish(shared, "quiet", 2, 0);
    for (unsigned i = 0; i < 10; i++)
        iterate(i == 0 ? 1000 : 0);
    attach(shared, "busy", ROLE_SUBSCRIBER, "p = '1'");
    attach(shared, "quiet", ROLE_SUBSCRIBER, "p = '1'");
    ck_assert_uint_eq(shared->counts.in_flight, 1);
    for (unsigned i = 0; shared->counts.in_flight < 2; i++) {
        ck_assert_pstr_eq(broker_check(w.b), NULL);
        ck_assert_uint_lt(i, 1000);
        iterate(100);
    }
}
END_TEST

START_TEST(waiting_searches_neither_spin_nor_outlive_their_queue)
{
    uint64_t batch;
    const struct queue *last = add_slow_selectors("busy");
    struct work_report report = iterate(1000);
    ck_assert_uint_eq(report.largest.account, tenant_named(&w, "busy")->account);
    for (unsigned i = 0; broker_deadline(w.b) <= w.now_ms; i++) {
        ck_assert_uint_lt(i, 10);
        iterate(0);
    }
    ck_assert_uint_lt(count_in_flight(), QUEUES / 2);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text(last->name), &batch), ST_OK);
    iterate(100);
    world_fail_over(&w);
}
END_TEST

START_TEST(a_quiet_tenant_does_not_wait_for_the_timers_of_a_busy_one)
{
    const struct queue *busy[QUEUES];
    for (unsigned i = 0; i < QUEUES; i++)
        publish(busy[i] = new_queue("busy", i), "busy", 1000, 0);
    iterate(1);
    const struct queue *quiet = new_queue("quiet", QUEUES);
    attach(quiet, "quiet", ROLE_SUBSCRIBER, NULL);
    publish(quiet, "quiet", 1, 0);
    ck_assert_uint_lt(iterate(1000).steps, 3 * WORK_TURN_STEPS);
    ck_assert_uint_eq(quiet->counts.in_flight, 1);
    ck_assert_uint_eq(broker_deadline(w.b), w.now_ms);
    ck_assert_pstr_eq(broker_check(w.b), NULL);
    /* In the second run, the leadership ends while timers are waiting for their turn. */
    if (_i == 1) {
        world_fail_over(&w);
        return;
    }
    for (unsigned i = 0; i < 5; i++)
        iterate(10);
    for (unsigned i = 0; i < QUEUES; i++)
        ck_assert_uint_eq(leader_queue_of(busy[i])->delayed, 0);
}
END_TEST

Suite *
suite_work(void)
{
    Suite *suite = suite_create("work");
    TCase *tc = tcase_create("work");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, slow_selectors_of_many_queues_delay_only_their_own_key, 0, 2);
    tcase_add_test(tc, a_waiting_search_does_not_delay_another_key_in_the_same_queue);
    tcase_add_test(tc, waiting_searches_neither_spin_nor_outlive_their_queue);
    tcase_add_loop_test(tc, a_quiet_tenant_does_not_wait_for_the_timers_of_a_busy_one, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
