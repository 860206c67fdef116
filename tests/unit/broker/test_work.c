/* Tests that the work budget bounds the sum over many queues, and that tenants take turns. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/topics.h"
#include "filter/view.h"
#include "queue/tenant/access.h"
#include "rpc/api_subscription.h"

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
        ck_assert_uint_eq(leader_queue_use(busy[i])->delays.count, 0);
}
END_TEST

/* In the second run the client ends its links, and expects their messages back before the reply. */
START_TEST(the_links_of_a_lost_connection_do_not_keep_later_requests_waiting)
{
    uint64_t links[QUEUES];
    for (unsigned i = 0; i < QUEUES; i++) {
        const struct queue *q = new_queue("busy", i);
        publish(q, "busy", 1000, 0);
        links[i] = attach(q, "busy", ROLE_SUBSCRIBER, NULL);
        struct request *r = world_request(RPC_CAPACITY, links[i]);
        r->credit.limit = 1000;
        world_send(&w, r);
    }
    for (unsigned i = 0; count_in_flight() < QUEUES * 1000; i++) {
        ck_assert_uint_lt(i, 1000);
        iterate(i == 0 ? 1000 : 1);
    }
    iterate(1);
    for (unsigned i = 0; i < QUEUES; i++) {
        struct signal *closed = world_signal(RPC_CLOSED, links[i]);
        closed->frames_sent = UINT32_MAX;
        closed->is_orderly = _i == 1;
        broker_handle(w.b, &closed->rpc);
    }
    ck_assert(_i == 1 ? count_in_flight() == 0 : work_may_start(w.b, WORK_REQUESTS));
    for (unsigned i = 0; count_in_flight() > 0; i++) {
        ck_assert_uint_lt(i, QUEUES);
        iterate(1);
    }
    LIST_FOREACH (node, &w.state->queues)
        ck_assert_uint_eq(CONTAINER_OF(node, struct queue, in_state)->counts.saved_sessions, 0);
}
END_TEST

/* --- Idle queues --- */

/* Leaves the leader with room for about one queue in each turn of a pass. */
static void
slow_down_passes(void)
{
    w.b->work.limits[WORK_OTHER].turn_steps = 0;
    w.b->work.limits[WORK_TIMERS].turn_steps = WORK_DECISION_STEPS;
}

static unsigned
count_active(void)
{
    unsigned count = 0;
    ACTIVE_FOREACH (lq, w.b)
        count++;
    return count;
}

START_TEST(an_idle_queue_has_no_expiry_step_until_something_can_expire)
{
    set_setting(&w, SETTING_RETENTION_SECS, 100);
    (void)send_text(&w, "x", 0);
    for (unsigned i = 0; i < QUEUES; i++)
        new_queue("busy", i);
    iterate(20000);
    iterate(20000);
    ck_assert_uint_eq(count_active(), 0);
    ck_assert(list_is_empty(&w.state->publishing_tenants));
    /* Statistics rows can be due in one of the two periods. */
    ck_assert_uint_eq(min_u64(iterate(20000).steps, iterate(20000).steps), 0);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    if (_i == 1)
        set_setting(&w, SETTING_RETENTION_SECS, 60);
    iterate(_i == 1 ? 20000 : 41000);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_long_poll_that_expires_messages_keeps_its_queue_active)
{
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    (void)send_text(&w, "x", 0);
    broker_pause_queue(w.b, world_queue(&w), true); /* A search for messages would activate it. */
    iterate(59999);
    iterate(2);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 1);
    struct api_request *poll = demo_request(API_RECEIVE, 1, 1);
    poll->has_wait = true;
    poll->wait_secs = 20;
    broker_handle(w.b, &poll->rpc);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    ck_assert_uint_eq(count_active(), 1);
    world_fail_over(&w);
}
END_TEST

START_TEST(a_new_leader_starts_its_queues_in_steps_or_on_their_first_use)
{
    const struct queue *all[QUEUES];
    uint64_t batch;
    for (unsigned i = 0; i < QUEUES; i++)
        all[i] = new_queue("busy", i);
    iterate(20000);
    publish(all[QUEUES - 1], "busy", 1, 0);
    slow_down_passes();
    world_stop(&w);
    world_lead(&w);
    ck_assert_uint_eq(count_active(), 0);
    ck_assert_ptr_null(leader_queue_peek(all[QUEUES - 1]));
    publish(all[QUEUES - 1], "busy", 1, 0);
    ck_assert_uint_eq(leader_queue_peek(all[QUEUES - 1])->delays.count, 2);
    while (w.b->queues.next != all[5])
        iterate(1);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("q5"), &batch), ST_OK);
    if (_i == 1) /* This rolls the deletion back. */
        world_fail_over(&w);
    while (timer_is_set(&w.b->queues.pass))
        iterate(1);
    ck_assert_uint_eq(count_active(), 1);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

START_TEST(a_leader_resigns_while_timers_of_idle_queues_wait_for_their_turn)
{
    for (unsigned i = 0; i < QUEUES; i++)
        new_queue(i % 2 ? "busy" : "quiet", i);
    iterate(20000);
    w.b->work.limits[WORK_TIMERS].class_steps = 1;
    iterate(3600000);
    ck_assert_uint_gt(w.b->scheduler.runnable.count, 0);
    work_init(&w.b->work);
    world_fail_over(&w);
    iterate(3600000);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

START_TEST(an_unknown_receipt_handle_does_not_search_idle_queues)
{
    uint64_t steps[2];
    (void)send_text(&w, "x", 0);
    struct api_receipt_handle handle = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &handle), 0);
    w.state->max_untracked_id = handle.id; /* As after a restart. */
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < round * QUEUES; i++)
            publish(new_queue("busy", i), "busy", 1, 0);
        work_begin_iteration(w.b);
        ck_assert_uint_eq(delete_message(&w, &handle), FAILURE_GONE);
        steps[round] = work_report(w.b).steps;
    }
    ck_assert_uint_eq(steps[1], steps[0]);
}
END_TEST

START_TEST(with_many_active_queues_a_revocation_closes_clients_and_leaves_leases_to_the_pass)
{
    struct queue *q = NULL;
    uint64_t batch;
    for (unsigned i = 0; i < 1025; i++)
        q = new_queue(NULL, i);
    ck_assert_uint_eq(tenant_send(&w, "quiet", q->name, 1, NULL), 0);
    struct api_request *r = api_request_new(API_RECEIVE, 1, slice_from_text(q->name), 1);
    r->key = tenant_named(&w, "busy")->key->fields.number;
    r->has_lease = true;
    r->lease_secs = 100;
    rpc_free(&execute(&w, r)->rpc);
    (void)attach(q, "busy", ROLE_PUBLISHER, NULL);
    const struct leader_queue *lq = leader_queue_peek(q);
    w.b->work.limits[WORK_OTHER].turn_steps = 0;
    ck_assert_int_eq(broker_delete_access(w.b, slice_from_text("busy"), &batch), ST_OK);
    LIST_FOREACH (node, &lq->clients.all)
        ck_assert_int_ne(CONTAINER_OF(node, struct client, in_leader_queue)->phase, CLIENT_OPEN);
    ck_assert(!timer_is_set(queue_timer_peek(lq, TIMER_RECHECK)));
    ck_assert_uint_eq(q->counts.leased, 1);
    while (timer_is_set(&w.b->queues.pass))
        iterate(1);
    ck_assert_uint_eq(q->counts.leased, 0);
}
END_TEST

/* Sends a message to "demo", and lets its only delivery fail into the dead-letter queue `to`. */
static struct api_receipt_handle
dead_letter_into(const struct queue *to)
{
    tenant_act_as(&w, NULL);
    set_setting(&w, SETTING_DEAD_LETTER_QUEUE, to->number);
    (void)send_text(&w, "x", 0);
    struct api_receipt_handle handle = receive(&w);
    iterate(11000);
    ck_assert_uint_eq(receive(&w).lease, 0);
    ck_assert_uint_eq(to->counts.messages, 1);
    return handle;
}

START_TEST(a_stale_receipt_handle_does_not_search_the_queues_with_moved_messages)
{
    uint64_t steps[QUEUES], batch;
    struct api_receipt_handle moved;
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    (void)send_text(&w, "x", 0);
    struct api_receipt_handle gone = receive(&w);
    ck_assert_uint_eq(delete_message(&w, &gone), 0);
    for (unsigned i = 0; i < QUEUES; i++) {
        moved = dead_letter_into(new_queue("busy", QUEUES - i));
        ck_assert_uint_eq(delete_message(&w, &moved), FAILURE_NO_LEASE);
        work_begin_iteration(w.b);
        ck_assert_uint_eq(delete_message(&w, &gone), FAILURE_GONE);
        steps[i] = work_report(w.b).steps;
    }
    ck_assert_uint_eq(steps[QUEUES - 1], steps[1]);

    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("q1"), &batch), ST_OK);
    if (_i == 1) /* This rolls the deletion back. */
        world_fail_over(&w);
    ck_assert_uint_eq(delete_message(&w, &moved), _i == 1 ? FAILURE_NO_LEASE : FAILURE_GONE);
}
END_TEST

/* Lists the subscriptions that the rules show, and returns their number. Each has its own topic. */
static unsigned
count_subscriptions(const char *rules, uint64_t max_steps)
{
    struct bytes position = {0};
    bool is_seen[1000] = {false};
    unsigned count = 0;
    api_subscription_put(&position, &(struct api_subscription){.sets = 0});
    for (bool has_more = true; has_more;) {
        const char *error;
        struct api_request *r = api_request_new(API_SUBSCRIPTION_LIST, 1, slice_from_text(""), 0);
        r->viewer = mem_calloc(1, sizeof *r->viewer);
        ck_assert_int_eq(access_rules_parse(slice_from_text(rules), r->viewer, &error), ST_OK);
        bytes_put(&r->subscription, position.data, position.size);
        work_begin_iteration(w.b);
        ck_assert_uint_eq(execute(&w, r)->code, 0);
        ck_assert_uint_le(work_report(w.b).largest_steps, max_steps);
        struct reader rows = reader_of(slice_of(r->names.data, r->names.size));
        for (struct api_subscription s; api_subscription_next(&rows, &s);) {
            bytes_clear(&position);
            api_subscription_put(&position, &s);
            if (s.topic.size == 0 || s.queue.size == 0)
                continue;
            const uint8_t *digits = s.topic.data + 1;
            int number = (digits[0] - '0') * 100 + (digits[1] - '0') * 10 + digits[2] - '0';
            ck_assert(!is_seen[number]);
            is_seen[number] = true;
            count++;
        }
        has_more = r->has_more;
        rpc_free(&r->rpc);
    }
    bytes_fini(&position);
    return count;
}

START_TEST(a_list_of_subscriptions_skips_hidden_topics_and_ends_each_page_with_its_turn)
{
    for (unsigned i = 0; i < 500; i++) {
        char name[16];
        struct queue_spec spec;
        (void)snprintf(name, sizeof name, "t%03u", i);
        world_spec(&spec, name);
        ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
        const struct queue *topic = state_topic_by_name(w.state, slice_from_text(name));
        const struct subscription_options options = {.form = FORM_SNS, .outlives_queue = true};
        (void)snprintf(name, sizeof name, "q%u", i % 7);
        if (i >= 280)
            ck_assert_uint_eq(broker_bind(w.b, topic, slice_from_text(name), &options, 0), 0);
    }
    world_commit(&w);
    ck_assert_uint_eq(count_subscriptions("t499:monitor", 4000), 1);
    ck_assert_uint_eq(count_subscriptions("q0:consume", 8000), 32);
    ck_assert_uint_eq(count_subscriptions("t3*:monitor q*:consume", WORK_TURN_STEPS), 220);
    w.b->work.limits[WORK_REQUESTS].turn_steps = w.b->work.limits[WORK_OTHER].turn_steps = 2000;
    ck_assert_uint_eq(count_subscriptions("*:monitor", 8000), 220);
    ck_assert_uint_eq(count_subscriptions("t3*:monitor q*:consume", 8000), 220);
}
END_TEST

Suite *
suite_work(void)
{
    Suite *suite = suite_create("work");
    TCase *tc = tcase_create("work");
    tcase_set_tags(tc, "slow");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, slow_selectors_of_many_queues_delay_only_their_own_key, 0, 2);
    tcase_add_test(tc, a_waiting_search_does_not_delay_another_key_in_the_same_queue);
    tcase_add_test(tc, waiting_searches_neither_spin_nor_outlive_their_queue);
    tcase_add_loop_test(tc, a_quiet_tenant_does_not_wait_for_the_timers_of_a_busy_one, 0, 2);
    tcase_add_loop_test(tc, the_links_of_a_lost_connection_do_not_keep_later_requests_waiting, 0,
                        2);
    tcase_add_loop_test(tc, an_idle_queue_has_no_expiry_step_until_something_can_expire, 0, 2);
    tcase_add_loop_test(tc, a_new_leader_starts_its_queues_in_steps_or_on_their_first_use, 0, 2);
    tcase_add_test(tc, a_long_poll_that_expires_messages_keeps_its_queue_active);
    tcase_add_test(tc, a_leader_resigns_while_timers_of_idle_queues_wait_for_their_turn);
    tcase_add_test(tc, an_unknown_receipt_handle_does_not_search_idle_queues);
    tcase_add_test(
        tc, with_many_active_queues_a_revocation_closes_clients_and_leaves_leases_to_the_pass);
    tcase_add_loop_test(tc, a_stale_receipt_handle_does_not_search_the_queues_with_moved_messages,
                        0, 2);
    tcase_add_test(tc,
                   a_list_of_subscriptions_skips_hidden_topics_and_ends_each_page_with_its_turn);
    suite_add_tcase(suite, tc);
    return suite;
}
