/* Tests declarations: their names, arguments, permissions and lifetimes. */
#include "base/mem.h"
#include "queue/message/requeue.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"

#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/policies.h"
#include "queue/events.h"
#include "queue/tenant/access.h"
#include "rpc/declaration.h"

#include <string.h>

#define TEXT         slice_from_text
#define PENDING      1u /* In place of the error code of a request that has no reply yet. */
#define REGISTRATION 1
#define CONSUMER     2

static const struct queue_declaration PLAIN, EXCLUSIVE = {.is_exclusive = true},
                                             AUTO_DELETE = {.is_auto_delete = true};
static uint16_t origins[2];
static unsigned
    conn; /* The sender of the next request. Odd and even ones are on different nodes. */
static const char *key; /* Its access key, or NULL if it is anonymous. */
static uint64_t ready_count;

static void
open_origins(void)
{
    origins[0] = broker_open_origin(w.b, 100);
    origins[1] = broker_open_origin(w.b, 200);
}

static void
setup(void)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    open_origins();
    conn = 1;
    key = NULL;
}

static const struct queue *
find(const char *name)
{
    return state_queue_by_name(w.state, TEXT(name));
}

static struct rpc_msg
header(enum rpc_kind kind, uint32_t client)
{
    struct rpc_msg rpc = {.conn = rpc_client_id(conn, client), .origin = origins[conn % 2]};
    rpc.kind = (uint8_t)kind;
    return rpc;
}

/* Commits all batches, and returns the code of the last reply. */
static unsigned
result(void)
{
    struct mail_list outgoing = {NULL, NULL};
    unsigned code = PENDING;
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    for (struct rpc_msg *rpc; (rpc = world_rpc(&w, &outgoing)) != NULL; rpc_free(rpc)) {
        if (rpc->kind == RPC_LOGIN)
            code = CONTAINER_OF(rpc, struct request, rpc)->reply.code;
        if (rpc->kind != RPC_API_REQUEST)
            continue;
        code = CONTAINER_OF(rpc, struct api_request, rpc)->code;
        ready_count += CONTAINER_OF(rpc, struct api_request, rpc)->ready_count;
    }
    return code;
}

static unsigned
after(uint64_t ms)
{
    world_tick(&w, ms);
    return result();
}

static void
submit(enum api_operation operation,
       const char *name,
       uint16_t flags,
       const struct queue_declaration *d)
{
    struct api_request *r = declaration_new(operation, 0, TEXT(""), TEXT(name), false);
    r->rpc = header(RPC_API_REQUEST, 0);
    r->flags |= flags;
    r->key = key != NULL ? access_find(w.state, TEXT(key))->fields.number : KEY_ANONYMOUS;
    actor_set(&r->actor, key != NULL ? ACTOR_KEY : ACTOR_ANONYMOUS, VIA_AMQP,
              TEXT(key != NULL ? key : ""));
    if (d != NULL)
        ck_assert_ptr_null(declaration_put_queue(r, d).name);
    ready_count = 0;
    broker_handle(w.b, &r->rpc);
}

static unsigned
call(enum api_operation operation, const char *name, uint16_t flags)
{
    submit(operation, name, flags, NULL);
    return result();
}

static unsigned
declare(const char *name, struct queue_declaration d)
{
    submit(API_DECLARE, name, API_MAY_CREATE, &d);
    return result();
}

static void
add(struct queue_declaration *d, const char *name, int64_t number, const char *text)
{
    struct argument value = {ARGUMENT_INTEGER, .number = number};
    if (text != NULL)
        value = (struct argument){ARGUMENT_TEXT, .text = TEXT(text)};
    (void)declaration_add_argument(d, TEXT(name), value);
}

static struct queue_declaration
with(const char *name, int64_t number, const char *text)
{
    struct queue_declaration d = PLAIN;
    add(&d, name, number, text);
    return d;
}

/* Registers the connection, or attaches a consumer to "q". */
static unsigned
log_in(uint32_t client, uint16_t options)
{
    struct request *r = world_request(RPC_LOGIN, 0);
    r->rpc = header(RPC_LOGIN, client);
    r->login->role = client == CONSUMER ? ROLE_SUBSCRIBER : ROLE_PUBLISHER;
    if (client == CONSUMER)
        r->login->link = (struct link_fields){1, "q", .key = KEY_ANONYMOUS, .options = options};
    else
        r->login->node.request = NODE_CONNECTION;
    world_send(&w, r);
    return result();
}

static void
log_out(uint32_t client)
{
    struct signal *closed = world_signal(RPC_CLOSED, conn);
    closed->rpc = header(RPC_CLOSED, client);
    broker_handle(w.b, &closed->rpc);
}

static void
change_leader(void)
{
    world_fail_over(&w);
    broker_await_gateways(w.b, true);
    open_origins();
}

static void
use_key(const char *id, const char *rules)
{
    uint64_t batch;
    struct record_access fields = {
        .id = TEXT(id), .secrets = {TEXT("secret")}, .rules = TEXT(rules)};
    ck_assert_int_eq(broker_set_access(w.b, &fields, &batch), ST_OK);
    key = id;
}

/* --- Names and arguments --- */

START_TEST(stored_names_are_valid_and_stay_in_their_host)
{
    char out[STORED_NAME_BYTES + 1], longest[256] = "";
    const char *names[] = {"a@b",      "a~b",   "_amqp.temp.x", "@amqp.x",
                           "topics/x", longest, longest + 1};
    memset(longest, 'x', 255);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct slice stored = virtual_host_store_name(TEXT(""), TEXT(names[i]), false, out);
        ck_assert_ptr_null(find(out));
        ck_assert_uint_eq(declare(names[i], PLAIN), 0);
        ck_assert(slice_equal(metadata_original_name(metadata_slice(find(out)->metadata), stored),
                              TEXT(names[i])));
    }
    ck_assert_uint_eq(declare("amq.mine", PLAIN), FAILURE_RESERVED_NAME);
}
END_TEST

START_TEST(invalid_arguments_are_rejected)
{
    const struct queue_declaration cases[] = {
        with("x-expires", 0, NULL),
        with("x-message-ttl", -1, NULL),
        with("x-max-length", 0, "5"),
        with("x-max-priority", 256, NULL),
        with("x-queue-type", 0, "stream"),
        with("x-overflow", 0, "reject-publish-dlx"),
        with("x-dead-letter-routing-key", 0, "a"),
        with("x-dead-letter-exchange", 0, "\xff"),
        with("x-single-active-consumer", 1, NULL),
        with("x-delayed-retry-type", 0, "some"),
        with("x-delayed-retry-min", -1, NULL),
        with("x-delayed-retry-max", 0, "5"),
    };
    struct api_request *r = declaration_new(API_DECLARE, 1, TEXT(""), TEXT("q"), false);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_ptr_nonnull(declaration_put_queue(r, &cases[i]).name);
    rpc_free(&r->rpc);
}
END_TEST

START_TEST(only_a_declared_delivery_limit_deletes_messages)
{
    w.b->queue_settings[SETTING_MAX_DELIVERIES] = 5;
    ck_assert_uint_eq(declare("p", PLAIN), 0);
    ck_assert_uint_eq(queue_delivery_limit(find("p")), 5);
    ck_assert_int_eq(queue_dead_route(find("p"), DEAD_ATTEMPTS).form, DEAD_STAYS);
    ck_assert_uint_eq(declare("q", with("x-delivery-limit", 3, NULL)), 0);
    ck_assert_int_eq(queue_dead_route(find("q"), DEAD_ATTEMPTS).form, DEAD_IS_DELETED);
    ck_assert_uint_eq(declare("r", with("x-delivery-limit", -1, NULL)), 0);
    ck_assert_int_eq(queue_dead_route(find("r"), DEAD_ATTEMPTS).form, DEAD_STAYS);
}
END_TEST

/* A negative number stands for an absent argument. */
static const struct {
    const char *type;
    int64_t min_ms, max_ms;
    uint64_t first_secs, max_secs;
} BACK_OFFS[] = {
    {"failed", 2000, 30000, 2, 30},
    {"returned", 1, 1001, 1, 2},
    {"all", 3000, -1, 3, 3},
    {NULL, 3000, -1, 3, 3600},
    {NULL, 9000, 4000, 4, 4},
    {"all", INT64_MAX, -1, LIMIT_RETRY_DELAY_SECS, LIMIT_RETRY_DELAY_SECS},
    {"disabled", 2000, 30000, 0, 3600},
    {"all", -1, 30000, 0, 3600},
};

START_TEST(the_retry_arguments_select_the_back_off)
{
    struct queue_declaration d = PLAIN;
    if (BACK_OFFS[_i].type != NULL)
        add(&d, "x-delayed-retry-type", 0, BACK_OFFS[_i].type);
    if (BACK_OFFS[_i].min_ms >= 0)
        add(&d, "x-delayed-retry-min", BACK_OFFS[_i].min_ms, NULL);
    if (BACK_OFFS[_i].max_ms >= 0)
        add(&d, "x-delayed-retry-max", BACK_OFFS[_i].max_ms, NULL);
    ck_assert_uint_eq(declare("q", d), 0);
    ck_assert_uint_eq(find("q")->settings[SETTING_RETRY_DELAY_SECS], BACK_OFFS[_i].first_secs);
    ck_assert_uint_eq(find("q")->settings[SETTING_RETRY_DELAY_MAX_SECS], BACK_OFFS[_i].max_secs);
    ck_assert_uint_eq(declare("q", d), 0);
    ck_assert_uint_eq(declare("q", PLAIN), FAILURE_QUEUE_DIFFERS);
    /* An operator's queue matches only if it has the back-off. */
    ck_assert_uint_eq(declare("demo", d), BACK_OFFS[_i].first_secs > 0 ? FAILURE_QUEUE_DIFFERS : 0);
}
END_TEST

START_TEST(a_repeated_declaration_compares_the_arguments_and_writes_nothing)
{
    uint64_t batch;
    const struct record_settings_set set = {1, {{SETTING_MAX_DELIVERIES, 9}}};
    ck_assert_uint_eq(declare("q", with("x-delivery-limit", 3, NULL)), 0);
    ck_assert_uint_eq(find("q")->settings[SETTING_MAX_DELIVERIES], 4);
    ck_assert_int_eq(broker_set_settings(w.b, TEXT("q"), &set, &batch), ST_OK);
    ck_assert_uint_eq(declare("p", with("x-queue-type", 0, "classic")), 0);
    ck_assert_uint_eq(declare("p", with("x-unknown", 1, NULL)), 0);
    uint64_t index = w.index;
    ck_assert_uint_eq(declare("q", with("x-delivery-limit", 3, NULL)), 0);
    ck_assert_uint_eq(declare("p", with("x-unknown", 1, NULL)), 0);
    ck_assert_uint_eq(declare("demo", AUTO_DELETE), 0);
    ck_assert_uint_eq(w.index, index);
    ck_assert_uint_eq(declare("q", with("x-delivery-limit", 8, NULL)), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(declare("q", PLAIN), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(declare("p", with("x-dead-letter-exchange", 0, "")), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(declare("demo", EXCLUSIVE), FAILURE_EXCLUSIVE_QUEUE);
}
END_TEST

/* --- Permissions and limits --- */

START_TEST(only_the_declaring_key_purges_and_deletes_with_consume)
{
    ck_assert_uint_eq(call(API_UNDECLARE, "demo", 0), FAILURE_DENIED);
    use_key("app", "q:consume");
    ck_assert_uint_eq(declare("p", PLAIN), FAILURE_DENIED);
    ck_assert_uint_eq(declare("q", with("x-dead-letter-exchange", 0, "x")), FAILURE_DENIED);
    ck_assert_uint_eq(call(API_DECLARE, "q", 0), FAILURE_AUTO_CREATE);
    ck_assert_uint_eq(declare("q", PLAIN), 0);
    use_key("other", "q:consume");
    ck_assert_uint_eq(call(API_PURGE, "q", 0), FAILURE_DENIED);
    use_key("other", "q:manage");
    ck_assert_uint_eq(call(API_PURGE, "q", 0), 0);
    ck_assert_uint_eq(call(API_UNDECLARE, "q", 0), FAILURE_DENIED);
    key = "app";
    ck_assert_uint_eq(call(API_PURGE, "q", 0), 0);
    ck_assert_uint_eq(call(API_UNDECLARE, "q", 0), 0);
    use_key("other", "q:publish,admin");
    ck_assert_uint_eq(call(API_DECLARE, "q", 0), 0);
}
END_TEST

START_TEST(transient_queues_are_not_configuration_changes)
{
    uint64_t version = broker_config_version(w.b);
    const void *event = events_newest(w.state);
    ck_assert_uint_eq(log_in(REGISTRATION, 0), 0);
    ck_assert_uint_eq(declare("", EXCLUSIVE), 0);
    ck_assert_uint_eq(declare("p", with("x-expires", 1, NULL)), 0);
    ck_assert_uint_eq(declare("q", AUTO_DELETE), 0);
    ck_assert_uint_eq(log_in(CONSUMER, 0), 0);
    after(0);
    log_out(CONSUMER);
    log_out(REGISTRATION);
    after(1);
    ck_assert_uint_eq(w.state->queue_count, 1);
    ck_assert_uint_eq(broker_config_version(w.b), version);
    ck_assert_ptr_eq(events_newest(w.state), event);
    ck_assert_uint_eq(w.state->anonymous->change_pace, 0);
    ck_assert_uint_eq(w.state->metadata_bytes, 0);
}
END_TEST

START_TEST(a_full_disk_or_a_rollback_leaves_no_declaration)
{
    ck_assert_uint_eq(declare("q", PLAIN), 0);
    broker_set_disk_space(w.b, false);
    ck_assert_uint_eq(declare("p", PLAIN), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(declare("q", PLAIN), 0);
    broker_set_disk_space(w.b, true);
    submit(API_UNDECLARE, "q", 0, NULL);
    submit(API_DECLARE, "q", API_MAY_CREATE, &AUTO_DELETE);
    world_stop(&w);
    world_lead(&w);
    ck_assert(!find("q")->is_transient);
    ck_assert_uint_eq(w.state->metadata_bytes, w.other->metadata_bytes);
}
END_TEST

/* --- Lifetimes --- */

START_TEST(an_exclusive_queue_survives_a_failover_and_ends_with_its_connection)
{
    log_in(REGISTRATION, 0);
    ck_assert_uint_eq(declare("q", EXCLUSIVE), 0);
    change_leader();
    after(3000);
    struct reattach attach = {.rpc = header(RPC_REATTACH, REGISTRATION)};
    broker_reattach(w.b, mem_copy(&attach, sizeof attach));
    broker_await_gateways(w.b, _i == 0);
    after(3000);
    ck_assert(!timer_is_set(queue_timer_peek(leader_queue_use(find("q")), TIMER_LIFETIME)));
    conn = 2;
    ck_assert_uint_eq(declare("q", EXCLUSIVE), FAILURE_EXCLUSIVE_QUEUE);
    ck_assert_uint_eq(call(API_DECLARE, "q", API_IS_PASSIVE), FAILURE_EXCLUSIVE_QUEUE);
    ck_assert_uint_eq(call(API_PURGE, "q", 0), FAILURE_EXCLUSIVE_QUEUE);
    ck_assert_uint_eq(call(API_UNDECLARE, "q", 0), FAILURE_EXCLUSIVE_QUEUE);
    ck_assert_uint_eq(call(API_RECEIVE, "q", 0), FAILURE_DENIED);
    ck_assert_uint_eq(log_in(CONSUMER, 0), FAILURE_EXCLUSIVE_QUEUE);
    conn = 1;
    ck_assert_uint_eq(declare("q", EXCLUSIVE), 0);
    after(1);
    if (_i == 0)
        log_out(REGISTRATION);
    else
        broker_close_origin(w.b, origins[1]);
    after(1);
    ck_assert_ptr_null(find("q"));
}
END_TEST

START_TEST(a_client_of_a_lost_leader_gets_its_exclusive_name_again)
{
    log_in(REGISTRATION, 0);
    declare("q", EXCLUSIVE);
    uint64_t number = find("q")->number;
    change_leader();
    conn = 2;
    log_in(REGISTRATION, 0);
    ck_assert_uint_eq(declare("q", EXCLUSIVE), PENDING);
    ck_assert_uint_eq(after(LIMIT_FAILOVER_WAIT_MS), PENDING);
    broker_await_gateways(w.b, false);
    world_tick(&w, 1);
    world_tick(&w, 1);
    ck_assert_uint_eq(after(1), 0);
    ck_assert_uint_gt(find("q")->number, number);
}
END_TEST

START_TEST(a_new_leader_knows_whether_an_auto_delete_queue_had_a_consumer)
{
    declare("q", AUTO_DELETE);
    log_in(CONSUMER, _i == 0 ? LINK_IS_PASSIVE : 0);
    if (_i == 2)
        declare_adapt_import(w.b, find("q"), 0);
    result();
    change_leader();
    after(1000);
    ck_assert_ptr_nonnull(find("q"));
    broker_await_gateways(w.b, false);
    after(1);
    after(1);
    ck_assert_int_eq(find("q") == NULL, _i == 1);
}
END_TEST

START_TEST(a_queue_expires_after_its_last_use)
{
    declare("q", with("x-expires", 60000, NULL));
    after(59999);
    ck_assert_uint_eq(call(API_DECLARE, "q", API_IS_PASSIVE), 0);
    after(59999);
    ck_assert_uint_eq(log_in(CONSUMER, 0), 0);
    after(100000);
    log_out(CONSUMER);
    after(30000);
    publish(&w, (struct publication){.queue = "q"});
    after(29900);
    ck_assert_ptr_nonnull(find("q"));
    after(100);
    ck_assert_ptr_null(find("q"));
}
END_TEST

static void
count_match_cb(void *ctx, const struct queue *q)
{
    (void)q;
    ++*(unsigned *)ctx;
}

START_TEST(the_dry_run_of_a_policy_does_not_visit_the_queues_of_other_hosts)
{
    struct record_policy policy = {
        .name = TEXT("p"), .pattern = TEXT("^q"), .definition = TEXT("{\"max-length\":1}")};
    unsigned count = 0;
    ck_assert_uint_eq(declare("q", PLAIN), 0);
    ck_assert(policies_visit_matches(w.b, &policy, count_match_cb, &count));
    ck_assert_uint_eq(count, 1);
    policy.host = TEXT("shop");
    const uint64_t steps = work_turn_steps(w.b);
    ck_assert(policies_visit_matches(w.b, &policy, count_match_cb, &count));
    ck_assert_uint_eq(count, 1);
    ck_assert_uint_eq(work_turn_steps(w.b), steps);
}
END_TEST

START_TEST(a_queue_with_a_long_expiry_is_not_transient)
{
    declare("q", with("x-expires", 3600000 + 1, NULL));
    const void *event = events_newest(w.state);
    after(3600000);
    ck_assert(!find("q")->is_transient);
    after(1);
    ck_assert(find("q") == NULL && events_newest(w.state) != event);
}
END_TEST

/* --- Backlogs on disk --- */

static void
fill_demo(void)
{
    use_key("root", "*:publish,manage,admin");
    publish_many((struct publication){0}, 100);
    run_for(100, 10);
    ck_assert_uint_gt(demo()->counts.paged, 0);
}

START_TEST(concurrent_purges_count_the_backlog_and_spare_messages_in_flight)
{
    fill_demo();
    unsigned leased = request_messages(&w, API_RECEIVE, 1).count;
    submit(API_PURGE, "demo", 0, NULL);
    submit(API_PURGE, "demo", 0, NULL);
    for (int i = 0; i < 10; i++)
        ck_assert_uint_le(after(1), PENDING);
    ck_assert(leased == 1 && demo()->counts.messages == 1);
    ck_assert_uint_eq(ready_count, 99);
}
END_TEST

START_TEST(a_queue_with_a_backlog_can_be_deleted_and_declared_at_once)
{
    fill_demo();
    ck_assert_uint_eq(call(API_UNDECLARE, "demo", API_IF_EMPTY), FAILURE_NOT_EMPTY);
    submit(API_UNDECLARE, "demo", 0, NULL);
    ck_assert_uint_eq(declare("demo", PLAIN), 0);
    ck_assert_uint_eq(ready_count, 100);
    publish_many((struct publication){.serial = 500}, 30);
    consume_in_order(500, 30);
}
END_TEST

enum { ENDS_UNUSED, ENDS_CLOSED, ENDS_DELETED };

START_TEST(a_queue_forwards_its_expired_messages_before_it_ends)
{
    struct queue_declaration d = with("x-message-ttl", 5000, NULL);
    d.is_exclusive = _i == ENDS_CLOSED;
    add(&d, "x-dead-letter-exchange", 0, "");
    add(&d, "x-dead-letter-routing-key", 0, "demo");
    if (_i == ENDS_UNUSED) {
        add(&d, "x-expires", 6000, NULL);
        set_setting(&w, SETTING_MAX_MESSAGES, 1);
    }
    log_in(REGISTRATION, 0);
    ck_assert_uint_eq(declare("q", d), 0);
    publish_many((struct publication){.queue = "q"}, 100);
    run_for(100, 10);
    ck_assert_uint_gt(find("q")->counts.paged, 0);
    after(6000);
    if (_i == ENDS_CLOSED)
        log_out(REGISTRATION);
    if (_i == ENDS_DELETED)
        submit(API_UNDECLARE, "q", 0, NULL);
    for (int i = 0; i < 300 && find("q") != NULL; i++) {
        if (i == 100)
            set_setting(&w, SETTING_MAX_MESSAGES, 100);
        tick(20);
    }
    ck_assert_ptr_null(find("q"));
    ck_assert_uint_eq(demo()->counts.messages, 100);
}
END_TEST

START_TEST(steady_publishes_do_not_keep_an_ended_queue)
{
    struct queue_declaration d = with("x-message-ttl", 2, NULL);
    d.is_exclusive = _i % 2 == ENDS_CLOSED;
    add(&d, "x-dead-letter-exchange", 0, "");
    add(&d, "x-dead-letter-routing-key", 0, _i < 2 ? "demo" : "missing");
    if (!d.is_exclusive)
        add(&d, "x-expires", 50, NULL);
    log_in(REGISTRATION, 0);
    ck_assert_uint_eq(declare("q", d), 0);
    for (int i = 0; i < 400 && find("q") != NULL; i++) {
        publish(&w, (struct publication){.queue = "q"});
        if (i == 50)
            log_out(REGISTRATION);
        tick(1);
    }
    ck_assert_ptr_null(find("q"));
}
END_TEST

Suite *
suite_declare(void)
{
    Suite *suite = suite_create("declare");
    TCase *tc = tcase_create("declare");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, stored_names_are_valid_and_stay_in_their_host);
    tcase_add_test(tc, invalid_arguments_are_rejected);
    tcase_add_test(tc, only_a_declared_delivery_limit_deletes_messages);
    tcase_add_loop_test(tc, the_retry_arguments_select_the_back_off, 0,
                        sizeof BACK_OFFS / sizeof *BACK_OFFS);
    tcase_add_test(tc, a_repeated_declaration_compares_the_arguments_and_writes_nothing);
    tcase_add_test(tc, only_the_declaring_key_purges_and_deletes_with_consume);
    tcase_add_test(tc, transient_queues_are_not_configuration_changes);
    tcase_add_test(tc, a_full_disk_or_a_rollback_leaves_no_declaration);
    tcase_add_loop_test(tc, an_exclusive_queue_survives_a_failover_and_ends_with_its_connection, 0,
                        2);
    tcase_add_test(tc, a_client_of_a_lost_leader_gets_its_exclusive_name_again);
    tcase_add_loop_test(tc, a_new_leader_knows_whether_an_auto_delete_queue_had_a_consumer, 0, 3);
    tcase_add_test(tc, a_queue_expires_after_its_last_use);
    tcase_add_test(tc, the_dry_run_of_a_policy_does_not_visit_the_queues_of_other_hosts);
    tcase_add_test(tc, a_queue_with_a_long_expiry_is_not_transient);
    tcase_add_test(tc, concurrent_purges_count_the_backlog_and_spare_messages_in_flight);
    tcase_add_test(tc, a_queue_with_a_backlog_can_be_deleted_and_declared_at_once);
    tcase_add_loop_test(tc, a_queue_forwards_its_expired_messages_before_it_ends, 0,
                        ENDS_DELETED + 1);
    tcase_add_loop_test(tc, steady_publishes_do_not_keep_an_ended_queue, 0, 4);
    suite_add_tcase(suite, tc);
    return suite;
}
