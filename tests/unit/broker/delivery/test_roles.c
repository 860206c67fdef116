/* Tests the links of AMQP 0-9-1: windows, gets, requeues, and passive, exclusive and inactive
 * links. The queue pages out after a few messages. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include "base/mem.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/delivery/roles.h"
#include "broker/lifecycle/topics.h"
#include "rpc/client_batch.h"
#include "rpc/transaction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MESSAGES 40

static struct uuid ids[MESSAGES];
static struct reattach_state states[8];
static bool has_limit; /* From the last delivery. */
static uint16_t policy_option;
static unsigned timeouts; /* The number of revocations with REVOKED_TIMED_OUT. */

static void
describe(FILE *out, const struct rpc_msg *rpc)
{
    const struct delivery *d = (const void *)rpc;
    const struct drained *drained = (const void *)rpc;
    const struct request *r = (const void *)rpc;
    uint32_t link = rpc_client(rpc->conn);
    if (rpc->kind == RPC_DELIVERY) {
        char digits[16] = {0};
        memcpy(digits, d->body->data, sizeof digits - 1);
        long serial = strtol(digits, NULL, 10);
        ids[serial] = d->id;
        has_limit = d->shows_count;
        states[link].frames_sent = ++states[link].delivered;
        (void)fprintf(out, " %u:%ld%s", link, serial, d->was_acquired ? "r" : "");
    } else if (rpc->kind == RPC_DRAINED && drained->code == 0) {
        (void)fprintf(out, " left%u", (unsigned)drained->ready_count);
    } else if (rpc->kind == RPC_DRAINED || (rpc->kind <= RPC_REFUSED && r->reply.code != 0)) {
        (void)fprintf(out, " error%u", rpc->kind == RPC_DRAINED ? drained->code : r->reply.code);
    } else if (rpc->kind == RPC_REVOCATION) {
        timeouts += CONTAINER_OF(rpc, const struct revocation, rpc)->cause == REVOKED_TIMED_OUT;
    } else if (rpc->kind == RPC_LOGIN) {
        states[link].login_token = r->login->login_token;
        states[link].session = r->reply.id;
    }
}

/* Returns the output of the next 30 ms. For example, "2:7r" is a redelivery of message 7 to link 2. */
static const char *
output(void)
{
    static char text[1024];
    struct mail_list outgoing = {NULL, NULL};
    FILE *out = fmemopen(text, sizeof text, "w");
    text[1] = '\0';
    run_for(30, 1);
    ck_assert_pstr_eq(broker_check(w.b), NULL);
    for (struct rpc_msg *rpc; (rpc = world_rpc(&w, &outgoing)) != NULL; rpc_free(rpc))
        describe(out, rpc);
    (void)fclose(out);
    return text + 1;
}

static void
credit(uint32_t link, struct credit_fields fields)
{
    struct request *r = world_request(RPC_CAPACITY, rpc_client_id(9, link));
    states[link].credit = r->credit = fields;
    world_send(&w, r);
}

/* Attaches a link, which gets no credit if `window` is 0. */
static void
attach(uint32_t link, uint16_t options, uint32_t window)
{
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(9, link));
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .options = options | policy_option};
    states[link] = (struct reattach_state){.role = ROLE_SUBSCRIBER,
                                           .is_link = true,
                                           .consumer_kind = consumer_kind_of(r->login),
                                           .link_options = r->login->link.options};
    world_send(&w, r);
    if (window > 0)
        credit(link, (struct credit_fields){.limit = UINT64_MAX, .window = window});
}

/* Reattaches a link that has received none of its unsettled messages. */
static void
reattach(uint32_t link)
{
    struct reattach *a = mem_calloc(1, sizeof *a);
    a->rpc = (struct rpc_msg){.conn = rpc_client_id(9, link), .kind = RPC_REATTACH};
    a->state = states[link];
    broker_reattach(w.b, a);
}

static void
lose(uint32_t link)
{
    struct signal *signal = world_signal(RPC_CLOSED, rpc_client_id(9, link));
    signal->frames_sent = states[link].delivered;
    broker_handle(w.b, &signal->rpc);
}

static void
settle_run(uint32_t link, unsigned first, unsigned count, enum outcome outcome)
{
    struct request *r = client_batch_request_new(rpc_client_id(9, link), false, count);
    r->batch->outcome = outcome;
    for (unsigned i = 0; i < count; i++)
        r->batch->entries[i].id = ids[first + i];
    world_send(&w, r);
}

static const char *
get(uint32_t link)
{
    credit(link, (struct credit_fields){.limit = states[link].delivered + 1, .drain = 1});
    return output();
}

static void
setup(void)
{
    policy_option = LINK_KEEPS_ORDER;
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    publish_many((struct publication){0}, MESSAGES);
    ck_assert_uint_gt(demo()->counts.paged, MESSAGES / 2);
}

START_TEST(each_settlement_frees_a_place_in_the_window)
{
    set_setting(&w, SETTING_ON_REJECT, POLICY_DISCARD);
    attach(1, 0, 3);
    ck_assert_str_eq(output(), "1:0 1:1 1:2");
    settle_run(1, 0, 2, OUTCOME_ACK);
    ck_assert_str_eq(output(), "1:3 1:4");
    settle_run(1, 3, 1, OUTCOME_REJECT);
    ck_assert_str_eq(output(), "1:5");
    ck_assert_uint_eq(demo()->counts.messages, MESSAGES - 3);
    settle_run(1, 5, 1, OUTCOME_UNSEEN);
    ck_assert_str_eq(output(), "1:5");
}
END_TEST

START_TEST(no_default_limits_delays_or_isolates_a_redelivery)
{
    attach(1, 0, 2);
    ck_assert_str_eq(output(), "1:0 1:1");
    for (int i = 0; i < 12; i++) {
        if (i < 6) {
            settle_run(1, 0, 2, OUTCOME_FAILED);
        } else {
            lose(1);
            attach(1, 0, 2);
        }
        ck_assert_str_eq(output(), "1:0r 1:1r");
        ck_assert(!has_limit);
    }
}
END_TEST

START_TEST(restarts_use_up_no_attempts_of_prefetched_messages)
{
    static const char *const expected[] = {"1:0 1:1 1:2", "1:0r 1:1r 1:2r", "1:1r 1:2r 1:3",
                                           "1:1r 1:2r 1:3r", "1:2r 1:3r 1:4"};
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    for (unsigned i = 0; i < 5; i++) {
        attach(1, 0, 3);
        ck_assert_str_eq(output(), expected[i]);
        ck_assert_uint_eq(demo()->counts.dead, i / 2);
        lose(1);
    }
}
END_TEST

START_TEST(the_limit_of_a_declared_queue_counts_requeues_and_lost_links)
{
    broker_metadata_set_attribute(w.b, demo(), METADATA_IS_DECLARED, slice_from_text("true"));
    set_setting(&w, SETTING_ON_EXHAUSTED, POLICY_DEAD_LETTER);
    set_setting(&w, SETTING_MAX_DELIVERIES, 2);
    attach(1, 0, 2);
    ck_assert_str_eq(output(), "1:0 1:1");
    settle_run(1, 0, 1, OUTCOME_FAILED);
    ck_assert_str_eq(output(), "1:0r");
    ck_assert(has_limit);
    lose(1);
    attach(1, 0, 1);
    ck_assert_str_eq(output(), "1:1r");
    settle_run(1, 1, 1, OUTCOME_FAILED);
    ck_assert_str_eq(output(), "1:2");
    ck_assert_uint_eq(demo()->counts.dead, 2);
}
END_TEST

START_TEST(gets_see_every_message_in_order_after_a_requeue_to_disk)
{
    attach(1, LINK_IS_PASSIVE, 0);
    attach(2, LINK_IS_PASSIVE, 0);
    for (uint32_t i = 0; i < 30; i++)
        (void)get(1 + i % 2);
    lose(2);
    run_for(30000, 500);
    lose(1);
    run_for(30000, 500);
    ck_assert_uint_gt(demo()->counts.paged, MESSAGES / 2);
    attach(1, LINK_IS_PASSIVE, 0);
    for (int i = 0; i < MESSAGES; i++) {
        char expected[32];
        (void)snprintf(expected, sizeof expected, "1:%d%s left%d", i, i < 30 ? "r" : "",
                       MESSAGES - 1 - i);
        ck_assert_str_eq(get(1), expected);
    }
    ck_assert_str_eq(get(1), "left0");
}
END_TEST

START_TEST(the_count_of_a_get_includes_the_lag)
{
    const struct subscription_options all = {.language = FILTER_NONE};
    struct queue_spec spec;
    world_spec(&spec, "news");
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    struct queue *topic = state_queue_or_topic(w.state, slice_from_text("news"));
    ck_assert_uint_eq(broker_bind(w.b, topic, slice_from_text("demo"), &all, 0), 0);
    set_setting(&w, SETTING_MAX_MESSAGES, MESSAGES);
    publish_many((struct publication){MESSAGES, "news", .key = NULL}, 5);
    attach(1, LINK_IS_PASSIVE, 0);
    ck_assert_str_eq(get(1), "1:0 left44");
}
END_TEST

START_TEST(a_get_fails_instead_of_calling_an_unreadable_queue_empty)
{
    first_file()->is_unavailable = true;
    attach(1, LINK_IS_PASSIVE, 0);
    const char *got;
    while ((got = get(1))[0] != '\0')
        ck_assert_int_eq(got[0], '1');
    run_for(9000, 100);
    ck_assert_str_eq(output(), "");
    run_for(2000, 100);
    ck_assert_str_eq(output(), "error231");
}
END_TEST

START_TEST(an_exclusive_consumer_conflicts_only_with_consumers)
{
    attach(1, 0, 0);
    attach(2, LINK_IS_EXCLUSIVE, 0);
    ck_assert_str_eq(output(), "error230");
    credit(1, (struct credit_fields){.cancels = true});
    attach(2, LINK_IS_EXCLUSIVE, 1);
    attach(3, LINK_IS_PASSIVE, 0);
    ck_assert_str_eq(output(), "2:0");
    ck_assert_str_eq(get(3), "3:1 left38");
    attach(4, 0, 0);
    ck_assert_str_eq(output(), "error230");
    ck_assert_uint_eq(consumers_count(leader_queue_use(demo())), 1);
}
END_TEST

START_TEST(an_exclusive_consumer_that_reconnects_waits_for_its_old_session)
{
    attach(1, LINK_IS_EXCLUSIVE, 1);
    ck_assert_str_eq(output(), "1:0");
    world_fail_over(&w);
    broker_await_gateways(w.b, true);
    attach(2, LINK_IS_EXCLUSIVE, 1);
    ck_assert_str_eq(output(), "");
    broker_await_gateways(w.b, false);
    ck_assert_str_eq(output(), "2:0r");
}
END_TEST

START_TEST(only_the_oldest_consumer_is_active_under_every_leader)
{
    set_setting(&w, SETTING_DISPATCH, DISPATCH_SINGLE_ACTIVE);
    for (uint32_t link = 1; link <= 4; link++)
        attach(link, 0, 1);
    ck_assert_str_eq(output(), "1:0");
    world_fail_over(&w);
    broker_await_gateways(w.b, true);
    for (uint32_t link = 4; link > 1; link--)
        reattach(link);
    ck_assert_str_eq(output(), "");
    reattach(1);
    ck_assert_str_eq(output(), "1:0");
    credit(1, (struct credit_fields){.cancels = true});
    ck_assert_str_eq(output(), "2:1");
    lose(2);
    ck_assert_str_eq(output(), "3:1r");
    set_setting(&w, SETTING_DISPATCH, DISPATCH_AUTO);
    ck_assert_str_eq(output(), "4:2");
}
END_TEST

START_TEST(an_ack_timeout_ends_the_link)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 2);
    attach(1, 0, 2);
    ck_assert_str_eq(output(), "1:0 1:1");
    run_for(2000, 100);
    ck_assert_uint_eq(demo()->session_order.count, 0);
    attach(2, 0, 3);
    ck_assert_str_eq(output(), "2:0r 2:1r 2:2");
}
END_TEST

START_TEST(a_late_reattach_learns_of_the_timeout_of_a_paged_out_message)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 2);
    attach(1, 0, 1);
    ck_assert_str_eq(output(), "1:0");
    world_fail_over(&w);
    broker_await_gateways(w.b, true);
    run_for(2500, 100);
    ck_assert_uint_eq(demo()->counts.in_flight, 0);
    segments_page_out(&w, demo(), MESSAGES, NULL);
    ck_assert_ptr_null(queue_message(demo(), &ids[0]));

    struct reattach *a = mem_calloc(1, sizeof *a + sizeof *a->sent);
    a->rpc = (struct rpc_msg){.conn = rpc_client_id(9, 1), .kind = RPC_REATTACH};
    a->state = states[1];
    a->sent_count = 1;
    a->sent[0] = (struct sent_message){ids[0], 1};
    broker_reattach(w.b, a);
    timeouts = 0;
    (void)output();
    ck_assert_uint_eq(timeouts, 1);
}
END_TEST

START_TEST(an_ack_timeout_activates_the_next_link)
{
    set_setting(&w, SETTING_DISPATCH, DISPATCH_SINGLE_ACTIVE);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 2);
    attach(1, 0, 2);
    attach(2, 0, 2);
    ck_assert_str_eq(output(), "1:0 1:1");
    run_for(2000, 100);
    ck_assert_str_eq(output(), "2:0r 2:1r");
    ck_assert_uint_eq(demo()->session_order.count, 1);
}
END_TEST

/* If _i is 1, the second consumer arrives after the first timeout. */
START_TEST(a_hung_active_consumer_gives_way_to_an_inactive_one)
{
    policy_option = LINK_STANDARD_OUTCOMES; /* The first timeout does not end such a link. */
    set_setting(&w, SETTING_DISPATCH, DISPATCH_SINGLE_ACTIVE);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 2);
    attach(1, 0, 2);
    ck_assert_str_eq(output(), "1:0 1:1");
    if (_i == 1) {
        run_for(2000, 100);
        ck_assert_str_eq(output(), "1:0r");
    }
    attach(2, 0, 2);
    ck_assert_str_eq(output(), "");
    run_for(2000, 100);
    /* A message that has been lost twice is delivered alone. */
    ck_assert_str_eq(output(), _i == 1 ? "2:0r" : "2:0r 2:1r");
    ck_assert_uint_eq(demo()->session_order.count, 1);
}
END_TEST

/* If _i is 1, the consumer hangs so soon after an ack that its timeout is not a stall. */
START_TEST(a_hung_active_consumer_without_credit_gives_way)
{
    policy_option = LINK_STANDARD_OUTCOMES; /* The first timeout does not end such a link. */
    set_setting(&w, SETTING_DISPATCH, DISPATCH_SINGLE_ACTIVE);
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 2);
    attach(1, 0, 0);
    credit(1, (struct credit_fields){.limit = 2});
    ck_assert_str_eq(output(), "1:0 1:1");
    run_for(1500, 100);
    if (_i == 1)
        settle_run(1, 0, 1, OUTCOME_ACK);
    run_for(5000, 100);
    attach(2, 0, 1);
    run_for(2000, 100);
    ck_assert_int_eq(strncmp(output(), "2:", 2), 0);
    ck_assert_uint_eq(demo()->session_order.count, 1);
}
END_TEST

START_TEST(a_transaction_never_skips_the_ack_of_a_missing_consumer)
{
    attach(1, 0, 1);
    ck_assert_str_eq(output(), "1:0");
    struct transaction *t = transaction_new();
    t->credential.key = KEY_ANONYMOUS;
    struct settle_fields ack = {.has_id = true, .may_be_deleted = true, .outcome = OUTCOME_ACK};
    ck_assert_uint_eq(transaction_add_settlement(t, _i ? 2 : 1, &ack), 0);
    ack.id = ids[0];
    ck_assert_uint_eq(transaction_add_settlement(t, 1, &ack), 0);
    world_send(&w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    ck_assert_str_eq(output(), _i ? "error617" : "1:1");
}
END_TEST

Suite *
suite_roles(void)
{
    Suite *suite = suite_create("roles");
    TCase *tc = tcase_create("roles");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, each_settlement_frees_a_place_in_the_window);
    tcase_add_test(tc, no_default_limits_delays_or_isolates_a_redelivery);
    tcase_add_test(tc, restarts_use_up_no_attempts_of_prefetched_messages);
    tcase_add_test(tc, the_limit_of_a_declared_queue_counts_requeues_and_lost_links);
    tcase_add_test(tc, gets_see_every_message_in_order_after_a_requeue_to_disk);
    tcase_add_test(tc, the_count_of_a_get_includes_the_lag);
    tcase_add_test(tc, a_get_fails_instead_of_calling_an_unreadable_queue_empty);
    tcase_add_test(tc, an_exclusive_consumer_conflicts_only_with_consumers);
    tcase_add_test(tc, an_exclusive_consumer_that_reconnects_waits_for_its_old_session);
    tcase_add_test(tc, only_the_oldest_consumer_is_active_under_every_leader);
    tcase_add_test(tc, an_ack_timeout_ends_the_link);
    tcase_add_test(tc, a_late_reattach_learns_of_the_timeout_of_a_paged_out_message);
    tcase_add_test(tc, an_ack_timeout_activates_the_next_link);
    tcase_add_loop_test(tc, a_hung_active_consumer_gives_way_to_an_inactive_one, 0, 2);
    tcase_add_loop_test(tc, a_hung_active_consumer_without_credit_gives_way, 0, 2);
    tcase_add_loop_test(tc, a_transaction_never_skips_the_ack_of_a_missing_consumer, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
