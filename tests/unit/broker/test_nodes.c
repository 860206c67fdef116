/* Tests the cases of temporary queues, topic subscribers and client ids that depend on time or on
 * the state of a gateway. tests/e2e/amqp/amqp_nodes.test.mjs tests the ordinary cases. */
#include "base/mem.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "broker/core/internal.h"
#include "broker/gateways.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/operator/fence.h"
#include "queue/events.h"
#include "queue/tenant/access.h"
#include "queue/topic/topic.h"
#include "rpc/link_options.h"

#include <string.h>

#define DURABLE DURABLE_PREFIX "app.d"

static struct world w;
static struct bytes output;
static uint16_t origins[2];

/* Commits all batches and returns the broker's output as text. For example, "2:690" is a reply to
 * connection 2 with the error code 690. */
static const char *
drain_output(void)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    bytes_clear(&output);
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        unsigned conn = (unsigned)rpc_connection(rpc->conn);
        if (rpc->kind == RPC_LOGIN)
            bytes_printf(&output, " %u:%u", conn,
                         CONTAINER_OF(rpc, struct request, rpc)->reply.code);
        else if (rpc->kind == RPC_CLOSE)
            bytes_printf(&output, " %u:closed", conn);
        rpc_free(rpc);
    }
    bytes_put_u16(&output, 0);
    return (const char *)output.data + 1;
}

static void
open_origins(void)
{
    origins[0] = broker_open_origin(w.b, 100);
    origins[1] = broker_open_origin(w.b, 200);
}

static void
setup(void)
{
    world_init(&w, 1);
    world_lead(&w);
    open_origins();
}

static void
teardown(void)
{
    bytes_fini(&output);
    world_fini(&w);
}

/* Returns a login of an anonymous client. Odd and even connections are on different nodes. */
static struct request *
login_of(unsigned conn, uint32_t client, enum node_request request, const char *name)
{
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(conn, client));
    struct login_fields *login = r->login;
    r->rpc.origin = origins[conn % 2];
    login->role = request == NODE_SUBSCRIBE ? ROLE_SUBSCRIBER : ROLE_PUBLISHER;
    login->link = (struct link_fields){.name_size = (uint16_t)strlen(name),
                                       .key = KEY_ANONYMOUS,
                                       .may_create = true,
                                       .options = LINK_OPTIONS_ALL};
    memcpy(login->link.name, name, strlen(name));
    login->node =
        (struct node_fields){.request = request, .topic_size = 11, .topic = "topics/news"};
    return r;
}

static void
claim_client_id(unsigned conn)
{
    struct request *r = login_of(conn, 1, NODE_CONNECTION, "");
    r->login->link.options = LINK_SOLE_CONNECTION;
    world_send(&w, r);
}

static void
close_client(unsigned conn)
{
    struct signal *closed = world_signal(RPC_CLOSED, rpc_client_id(conn, 1));
    closed->rpc.origin = origins[conn % 2];
    broker_handle(w.b, &closed->rpc);
}

static const struct queue *
find(const char *name)
{
    return state_queue_by_name(w.state, slice_from_text(name));
}

static void
wait_days(unsigned days)
{
    for (unsigned i = 0; i < days; i++) {
        world_tick(&w, DAY_MS);
        world_commit(&w);
    }
}

START_TEST(a_free_client_id_does_not_wait_for_a_commit)
{
    struct mail_list out = {NULL, NULL};
    (void)broker_barrier(w.b);
    claim_client_id(1);
    broker_take_rpcs(w.b, &out);
    ck_assert_ptr_nonnull(out.first);
    rpc_list_free(&out);
}
END_TEST

START_TEST(a_client_id_is_refused_only_after_the_wait)
{
    claim_client_id(1);
    claim_client_id(2);
    world_tick(&w, LIMIT_CLIENT_ID_WAIT_MS - 100);
    ck_assert_str_eq(drain_output(), "1:0");
    world_tick(&w, 100);
    ck_assert_str_eq(drain_output(), "2:690");
}
END_TEST

START_TEST(a_waiting_connection_gets_the_client_id_of_a_lost_one)
{
    claim_client_id(1);
    claim_client_id(2);
    ck_assert_str_eq(drain_output(), "1:0");
    if (_i == 0)
        close_client(1);
    else if (_i == 1)
        broker_close_origin(w.b, origins[1]);
    else
        broker_pause_origin(w.b, origins[1], true);
    world_tick(&w, 100);
    ck_assert_str_eq(drain_output(), _i == 2 ? "1:closed 2:0" : "2:0");
}
END_TEST

START_TEST(a_late_reattach_cannot_take_back_a_client_id)
{
    claim_client_id(1);
    ck_assert_str_eq(drain_output(), "1:0");
    world_fail_over(&w);
    open_origins();
    claim_client_id(2);
    struct reattach late = {
        .rpc = {.conn = rpc_client_id(1, 1), .kind = RPC_REATTACH, .origin = origins[1]},
        .state.link_options = LINK_SOLE_CONNECTION};
    broker_reattach(w.b, mem_copy(&late, sizeof late));
    ck_assert_str_eq(drain_output(), "2:0 1:closed");
}
END_TEST

START_TEST(the_queues_of_a_lost_node_are_deleted_over_several_iterations)
{
    for (uint32_t link = 1; link <= 100; link++) {
        struct request *r = login_of(1, link, NODE_TEMPORARY, TEMPORARY_QUEUE_PREFIX);
        r->login->link.options |= LINK_CREATES_NODE;
        world_send(&w, r);
    }
    world_tick(&w, 5000);
    (void)drain_output();
    ck_assert_uint_eq(w.state->queue_count, 100);
    broker_close_origin(w.b, origins[1]);
    world_tick(&w, 1);
    ck_assert_uint_gt(w.state->queue_count, 0);
    world_tick(&w, 1);
    (void)drain_output();
    ck_assert_uint_eq(w.state->queue_count, 0);
    ck_assert_ptr_null(events_newest(w.state));
}
END_TEST

START_TEST(an_idle_durable_subscriber_and_then_its_topic_are_deleted)
{
    world_send(&w, login_of(1, 1, NODE_SUBSCRIBE, DURABLE));
    close_client(1);
    ck_assert_str_eq(drain_output(), "1:0");
    wait_days(29);
    ck_assert(find(DURABLE) != NULL && find("topics/news") != NULL);
    wait_days(4);
    ck_assert_uint_eq(w.state->queue_count, 0);
}
END_TEST

/* subscriber_prepare() relies on this when it replaces a queue without checking its fence. */
START_TEST(a_subscriber_cannot_be_moved_to_another_cluster)
{
    static struct fence_group group;
    world_send(&w, login_of(1, 1, NODE_SUBSCRIBE, DURABLE));
    close_client(1);
    ck_assert_str_eq(drain_output(), "1:0");
    ck_assert_int_eq(fence_plan(w.state, find("topics/news"), &group).kind, OBSTACLE_RESERVED);
    ck_assert_int_eq(fence_plan(w.state, find(DURABLE), &group).kind, OBSTACLE_RESERVED);
}
END_TEST

static void
set_rules(const char *rules)
{
    uint64_t batch;
    struct record_access key = {.id = slice_from_text("app"),
                                .secrets = {slice_from_text("secret")},
                                .rules = slice_from_text(rules)};
    ck_assert_int_eq(broker_set_access(w.b, &key, &batch), ST_OK);
}

START_TEST(a_subscriber_ends_when_its_key_loses_the_topic)
{
    set_rules("news:consume");
    const struct record_access *key = &access_find(w.state, slice_from_text("app"))->fields;
    struct request *r = login_of(1, 1, NODE_SUBSCRIBE, DURABLE);
    r->login->link.key = key->number;
    r->login->link.generation = key->generation;
    world_send(&w, r);
    set_rules("topics/news:consume");
    ck_assert_str_eq(drain_output(), "1:0");
    set_rules("queues/*:consume");
    ck_assert_str_eq(drain_output(), "1:closed");
}
END_TEST

/* Requests a non-durable subscriber on a link with the given index, and returns the number of the
 * topic's subscriptions afterwards. */
static uint32_t
subscribe_as(enum actor_kind kind, uint32_t client)
{
    struct request *r = login_of(1, client, NODE_SUBSCRIBE, SUBSCRIBER_PREFIX);
    actor_set(&r->login->link.actor, kind, VIA_AMQP, slice_from_text("app"));
    world_send(&w, r);
    return find("topics/news")->topic->subscription_count;
}

START_TEST(one_tenant_cannot_take_all_subscriptions_of_a_topic)
{
    const uint32_t share = LIMIT_SUBSCRIPTIONS / 10 * 9;
    set_rules("news:consume");
    for (uint32_t i = 1; i <= share; i++)
        ck_assert_uint_eq(subscribe_as(ACTOR_ANONYMOUS, i), i);
    ck_assert_uint_eq(subscribe_as(ACTOR_ANONYMOUS, share + 1), share);
    ck_assert_uint_eq(subscribe_as(ACTOR_KEY, share + 2), share + 1);
}
END_TEST

START_TEST(queues_can_be_created_after_four_billion_others)
{
    w.state->next_queue = w.other->next_queue = UINT32_MAX;
    world_send(&w, login_of(1, 1, NODE_TEMPORARY, TEMPORARY_QUEUE_PREFIX));
    world_send(&w, login_of(2, 1, NODE_NAMED, "orders"));
    ck_assert_str_eq(drain_output(), "1:0 2:0");
}
END_TEST

Suite *
suite_nodes(void)
{
    Suite *suite = suite_create("nodes");
    TCase *tc = tcase_create("nodes");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_free_client_id_does_not_wait_for_a_commit);
    tcase_add_test(tc, a_client_id_is_refused_only_after_the_wait);
    tcase_add_loop_test(tc, a_waiting_connection_gets_the_client_id_of_a_lost_one, 0, 3);
    tcase_add_test(tc, a_late_reattach_cannot_take_back_a_client_id);
    tcase_add_test(tc, the_queues_of_a_lost_node_are_deleted_over_several_iterations);
    tcase_add_test(tc, an_idle_durable_subscriber_and_then_its_topic_are_deleted);
    tcase_add_test(tc, a_subscriber_cannot_be_moved_to_another_cluster);
    tcase_add_test(tc, a_subscriber_ends_when_its_key_loses_the_topic);
    tcase_add_test(tc, one_tenant_cannot_take_all_subscriptions_of_a_topic);
    tcase_add_test(tc, queues_can_be_created_after_four_billion_others);
    suite_add_tcase(suite, tc);
    return suite;
}
