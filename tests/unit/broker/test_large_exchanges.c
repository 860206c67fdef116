/* Tests exchanges with more destinations than one message may reach. */
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/topics.h"
#include "filter/binding_index.h"
#include "queue/snapshot/digest.h"
#include "queue/snapshot/snapshot_write.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/routed_requests.h"

#include <stdio.h>

#define USERS         (LIMIT_ROUTE_QUEUES + 1)
#define LONG_PATTERNS 300

static struct news n;

static void
declare(struct api_request *r)
{
    ck_assert_uint_eq(declare_execute(n.w.b, r), 0);
    rpc_free(&r->rpc);
}

/* The result is valid until the next call. */
static const char *
user_queue(int user)
{
    static char name[16];
    (void)snprintf(name, sizeof name, "u%d", user);
    return name;
}

static unsigned
bind_user(int user, const char *key)
{
    const struct binding_spec spec = routed_binding("x", user_queue(user), key);
    return exchange_bind(n.w.b, &spec);
}

/* Gives each user a queue with the pattern "USER.#". */
static void
bind_users(int first, int end)
{
    char key[16];
    for (int user = first; user < end; user++) {
        (void)snprintf(key, sizeof key, "%d.#", user);
        create_queue(&n.w, user_queue(user));
        ck_assert_uint_eq(bind_user(user, key), 0);
    }
    world_commit(&n.w);
}

static void
setup(void)
{
    memset(&n, 0, sizeof n);
    fixture_begin(&n.w);
}

static void
teardown(void)
{
    world_commit(&n.w);
    ck_assert_pstr_eq(world_check(&n.w), NULL);
    fixture_end(&n.w);
}

/* Returns the work of binding a new queue, publishing to it, unbinding it and deleting it. */
static uint64_t
steps_of_a_visitor(void)
{
    const struct binding_spec spec = routed_binding("x", "visitor", "*.visitor");
    uint64_t batch;
    create_queue(&n.w, "visitor");
    work_begin_iteration(n.w.b);
    ck_assert_uint_eq(exchange_bind(n.w.b, &spec), 0);
    ck_assert_uint_eq(news_publish_to(&n, "topics/x", "", "a.visitor", 1), 0);
    ck_assert_uint_eq(news_queue(&n, "visitor")->counts.messages, 1);
    ck_assert_uint_eq(exchange_unbind(n.w.b, &spec), 0);
    ck_assert_uint_eq(exchange_bind(n.w.b, &spec), 0);
    ck_assert_int_eq(broker_delete_queue(n.w.b, spec.destination, &batch), ST_OK);
    return work_report(n.w.b).steps;
}

START_TEST(other_users_add_no_work_also_after_a_failover)
{
    declare(routed_exchange("x", "topic", NULL));
    bind_users(0, 10);
    const uint64_t few_steps = steps_of_a_visitor();
    bind_users(10, USERS);
    (void)news_check_snapshot(&n);
    ck_assert_uint_eq(bind_user(0, "*.visitor"), 0); /* The failover rolls this back. */
    world_fail_over(&n.w);
    ck_assert_uint_lt(steps_of_a_visitor(), few_steps + USERS / 8);
    ck_assert_uint_eq(news_queue(&n, "u0")->counts.messages, 0);

    struct schedule_fields f = {.name = slice_from_text("s"),
                                .definition = {.every_secs = 1,
                                               .skips_overlap = true,
                                               .subject = slice_from_text("7"),
                                               .body = slice_from_text("1")}};
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(n.w.b);
    f.progress.next_ms = occurrence_after(n.w.b, &f, f.progress.done_ms);
    schedules_change(n.w.b, news_queue(&n, "topics/x"), EVENT_SCHEDULE_CREATE, &f);
    news_advance(&n, 35);
    ck_assert_uint_eq(news_queue(&n, "u7")->counts.messages, 1);
}
END_TEST

START_TEST(a_bind_or_import_cannot_take_one_pattern_beyond_the_copies_of_a_message)
{
    static const char *const types[] = {"fanout", "topic"};
    declare(routed_exchange("x", types[_i], NULL));
    for (int user = 0; user < USERS; user++) {
        create_queue(&n.w, user_queue(user));
        ck_assert_uint_eq(bind_user(user, "#.*"), user < USERS - 1 ? 0 : FAILURE_ROUTE_SIZE);
    }
    ck_assert_uint_eq(bind_user(0, "*.#"), 0);
    const struct queue *x = news_queue(&n, "topics/x");
    struct subscription_fields fields = subscription_find(x, slice_from_text("u1"))->fields;
    fields.queue = slice_from_text("demo");
    ck_assert_uint_eq(topics_import_binding(n.w.b, x, &fields), FAILURE_ROUTE_SIZE);
    ck_assert_uint_eq(bind_user(USERS - 1, "other"), _i == 0 ? FAILURE_ROUTE_SIZE : 0);
    ck_assert_uint_eq(bind_user(USERS - 1, "*.#.#"), FAILURE_ROUTE_SIZE);
    broker_unbind(n.w.b, subscription_find(x, slice_from_text("u0")));
    ck_assert_uint_eq(bind_user(USERS - 1, "#.*"), 0);
}
END_TEST

START_TEST(any_other_excess_fails_a_publish_and_keeps_a_dead_letter)
{
    declare(routed_exchange("x", "topic", NULL));
    declare(routed_exchange("x-front", "direct", "x"));
    struct api_request *r = routed_queue("delay", "x", "k");
    declaration_set(r, SETTING_MESSAGE_TTL_MS, 1);
    declare(r);
    for (int user = 0; user < USERS; user++) {
        create_queue(&n.w, user_queue(user));
        ck_assert_uint_eq(bind_user(user, user % 2 == 0 ? "k" : "*"), 0);
    }
    ck_assert_uint_eq(news_publish_to(&n, "topics/x", "", "k", 1), FAILURE_ROUTE_SIZE);
    ck_assert_uint_eq(news_publish_to(&n, "topics/x-front", "", "k", 1), FAILURE_ROUTE_SIZE);
    struct transaction *t = routed_publish("", "delay", slice_from_text("m"), slice_of(NULL, 0));
    world_send(&n.w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    news_advance(&n, 5);
    ck_assert_uint_eq(news_queue(&n, "delay")->counts.dead, 1);
    ck_assert_uint_eq(news_queue(&n, "u1")->counts.messages, 0);
    broker_unbind(n.w.b, subscription_find(news_queue(&n, "topics/x"), slice_from_text("u0")));
    for (int i = 0; i < 70; i++) {
        world_tick(&n.w, 900);
        news_advance(&n, 1);
    }
    ck_assert_uint_eq(news_queue(&n, "delay")->counts.messages, 0);
    ck_assert_uint_eq(news_queue(&n, "u1")->counts.messages, 1);
}
END_TEST

START_TEST(a_subscription_is_charged_for_its_part_of_the_index)
{
    const struct binding_spec spec = routed_binding("x", "u0", "a.*.c.#");
    declare(routed_exchange("x", "topic", NULL));
    bind_users(0, 1);
    const uint64_t before_bytes = n.w.state->subscriptions_bytes;
    ck_assert_uint_eq(exchange_bind(n.w.b, &spec), 0);
    const struct slice text =
        subscription_first_of(n.w.state, spec.destination)->fields.options.filter;
    ck_assert_uint_eq(n.w.state->subscriptions_bytes, SUBSCRIPTION_COST_BYTES + text.size +
                                                          binding_index_bytes(bindings_all(text)));
    ck_assert_uint_eq(exchange_unbind(n.w.b, &spec), 0);
    ck_assert_uint_eq(n.w.state->subscriptions_bytes, before_bytes);
}
END_TEST

/* Each empty word has only one byte, but needs a node of the index. */
START_TEST(the_work_budget_counts_each_word_of_a_pattern)
{
    enum { WORDS = 250 };
    char pattern[WORDS + 1] = {[WORDS - 1] = '#'};
    memset(pattern, '.', WORDS - 1);
    const struct binding_spec spec = routed_binding("x", "u0", pattern);
    declare(routed_exchange("x", "topic", NULL));
    create_queue(&n.w, "u0");
    if (_i == 1) /* The changes are then edits of a subscription. */
        ck_assert_uint_eq(bind_user(0, "other"), 0);
    work_begin_iteration(n.w.b);
    ck_assert_uint_eq(exchange_bind(n.w.b, &spec), 0);
    ck_assert_uint_gt(work_report(n.w.b).steps, WORDS * WORK_VISIT_STEPS);
    work_begin_iteration(n.w.b);
    ck_assert_uint_eq(exchange_unbind(n.w.b, &spec), 0);
    ck_assert_uint_gt(work_report(n.w.b).steps, WORDS * WORK_VISIT_STEPS);
}
END_TEST

/* Binds a pattern of 250 words that shares no node with those of other numbers. */
static unsigned
bind_long(const char *source, int user, int number)
{
    char pattern[256] = {0};
    (void)snprintf(pattern, sizeof pattern, "%05d", number);
    memset(pattern + 5, '.', 249);
    pattern[254] = '#';
    const struct binding_spec spec = routed_binding(source, user_queue(user), pattern);
    return exchange_bind(n.w.b, &spec);
}

/* Creates the exchange "x". Each user has a binding, and some also have a long one. */
static void
create_large_exchange(void)
{
    declare(routed_exchange("x", "topic", NULL));
    bind_users(0, USERS);
    for (int user = 0; user < LONG_PATTERNS; user++)
        ck_assert_uint_eq(bind_long("x", user, user), 0);
    world_commit(&n.w);
}

/* Runs the request of a client that deletes "x", and does not commit it. */
static void
request_deletion(void)
{
    struct api_request *r =
        declaration_new(API_UNDECLARE, 0, slice_from_text(""), slice_from_text("x"), true);
    r->key = KEY_NONE;
    work_begin_iteration(n.w.b);
    api_declare(n.w.b, r);
}

START_TEST(a_publish_during_a_deletion_fails_or_reaches_its_queue)
{
    create_large_exchange();
    request_deletion();
    const unsigned code = news_publish_to(&n, "topics/x", "", "0.a", 1);
    ck_assert_uint_eq(news_queue(&n, "u0")->counts.messages, code == 0);
}
END_TEST

START_TEST(a_failover_during_a_deletion_leaves_all_bindings_or_none)
{
    const bool is_committed = _i == 1;
    const struct binding_spec loop = routed_binding("x", "x", "#");
    create_large_exchange();
    ck_assert_uint_eq(exchange_bind(n.w.b, &loop), 0);
    world_commit(&n.w);
    const uint64_t size_bytes = n.w.state->subscriptions_bytes;
    request_deletion();
    ck_assert_pstr_eq(world_check(&n.w), NULL);
    if (is_committed)
        world_commit(&n.w);
    for (int node = 0; node < 2; node++) {
        world_fail_over(&n.w);
        ck_assert_uint_eq(n.w.state->subscriptions_bytes, is_committed ? 0 : size_bytes);
        ck_assert_uint_eq(news_publish_to(&n, "topics/x", "", "0.a", 1) != 0, is_committed);
        ck_assert_uint_eq(news_queue(&n, "u0")->counts.messages, !is_committed);
    }
}
END_TEST

START_TEST(a_rollback_restores_an_exchange_whose_name_and_queues_were_used_again)
{
    uint64_t batch;
    declare(routed_exchange("x", "topic", NULL));
    bind_users(0, 3);
    const uint64_t digest = state_digest(n.w.state);
    request_deletion();
    ck_assert_int_eq(broker_delete_queue(n.w.b, slice_from_text("u1"), &batch), ST_OK);
    declare(routed_queue("u1", NULL, NULL));
    declare(routed_exchange("x", "fanout", NULL));
    ck_assert_uint_eq(bind_user(1, ""), 0);
    ck_assert_uint_eq(news_queue(&n, "u0")->subscription_count, 0);
    world_stop(&n.w);
    ck_assert_uint_eq(state_digest(n.w.state), digest);
    world_lead(&n.w);
}
END_TEST

START_TEST(a_snapshot_in_progress_keeps_the_bindings_of_a_deleted_exchange)
{
    create_large_exchange();
    const uint64_t digest = state_digest(n.w.state);
    struct snapshot *snapshot = snapshot_begin(n.w.state);
    (void)snapshot_step(snapshot, (uint32_t)_i * USERS / 2);
    request_deletion();
    ck_assert_uint_lt(work_report(n.w.b).steps, WORK_TURN_STEPS);
    world_commit(&n.w);
    subscriptions_free_step(n.w.state, UINT64_MAX);
    (void)snapshot_step(snapshot, UINT32_MAX);
    ck_assert_uint_eq(snapshot_digest(snapshot), digest);
    snapshot_end(snapshot);
}
END_TEST

START_TEST(the_bindings_of_a_deleted_exchange_are_freed_in_steps_or_by_new_bindings)
{
    create_large_exchange();
    const uint64_t size_bytes = n.w.state->subscriptions_bytes;
    request_deletion();
    world_commit(&n.w);
    subscriptions_free_step(n.w.state, size_bytes / 2);
    ck_assert_ptr_nonnull(n.w.state->dropped_subscriptions);
    subscriptions_free_step(n.w.state, size_bytes / 2);
    ck_assert_ptr_null(n.w.state->dropped_subscriptions);

    ck_assert_ptr_nonnull(n.w.other->dropped_subscriptions);
    declare(routed_exchange("x", "topic", NULL));
    for (int number = 0; n.w.state->subscriptions_bytes < size_bytes; number++)
        ck_assert_uint_eq(bind_long("x", number % 2, number), 0);
    world_commit(&n.w);
    ck_assert_ptr_null(n.w.other->dropped_subscriptions);
}
END_TEST

START_TEST(a_small_binding_is_charged_for_the_large_one_that_it_frees)
{
    declare(routed_exchange("x", "topic", NULL));
    create_queue(&n.w, user_queue(0));
    for (int number = 0; number < LONG_PATTERNS; number++)
        ck_assert_uint_eq(bind_long("x", 0, number), 0);
    const uint64_t size_bytes = n.w.state->subscriptions_bytes;
    request_deletion();
    world_commit(&n.w);
    declare(routed_exchange("x", "topic", NULL));
    work_begin_iteration(n.w.b);
    ck_assert_uint_eq(bind_user(0, "a"), 0);
    ck_assert_ptr_null(n.w.state->dropped_subscriptions);
    ck_assert_uint_ge(work_report(n.w.b).steps, size_bytes / WORK_STEP_BYTES);
}
END_TEST

START_TEST(a_step_that_frees_a_replaced_state_counts_subscriptions)
{
    enum { PAIRS = 10 };
    struct state *s = state_new();
    char names[2 * PAIRS][16];
    for (int i = 0; i < 2 * PAIRS; i++) {
        const bool is_topic = i % 2 == 1;
        struct record record = {.type = RECORD_QUEUE_CREATE, .queue = (uint64_t)i + 1};
        (void)snprintf(names[i], sizeof names[i], is_topic ? "topics/%d" : "%d", i);
        record.create.name = slice_from_text(names[i]);
        state_apply_record(s, &record, 1);
        if (is_topic)
            topic_create(s, state_queue(s, record.queue));
    }
    for (int i = 0; i < PAIRS * PAIRS; i++) {
        const struct subscription_fields fields = {.queue = slice_from_text(names[i % PAIRS * 2]),
                                                   .slot = (uint16_t)(i % PAIRS),
                                                   .cost_bytes = SUBSCRIPTION_COST_BYTES};
        (void)subscription_set(s, state_queue(s, (uint64_t)i / PAIRS * 2 + 2), &fields);
    }
    ck_assert(!state_free_step(s, 2 * PAIRS));
    ck_assert_uint_eq(s->queue_count, 2 * PAIRS - 2);
    state_free(s);
}
END_TEST

START_TEST(the_bindings_to_one_destination_have_a_memory_limit)
{
    int count = 0;
    declare(routed_exchange("x", "topic", NULL));
    declare(routed_exchange("x2", "topic", NULL));
    bind_users(0, 2);
    while (count < 1000 && bind_long(count % 2 == 0 ? "x" : "x2", 0, count) == 0)
        count++;
    ck_assert_int_gt(count, 800);
    ck_assert_uint_eq(bind_long("x", 0, count), FAILURE_BINDINGS);
    ck_assert_uint_eq(bind_long("x", 1, count), 0);
    const struct binding_spec spec = routed_binding("x", "u0", "0.#");
    ck_assert_uint_eq(exchange_unbind(n.w.b, &spec), 0);
}
END_TEST

START_TEST(ordinary_patterns_can_fill_the_bindings_from_one_exchange)
{
    static const char *const parts[][2] = {
        {"device.", ".*"}, {"*.", ".status.#"}, {"org.1.site.", ".sensor.*"}, {"*.*.", ".*.#"}};
    struct bytes text = {0};
    declare(routed_exchange("x", "topic", NULL));
    bind_users(0, 1);
    const struct queue *x = state_queue_by_name(n.w.state, slice_from_text("topics/x"));
    bytes_put_u8(&text, MATCH_PATTERN);
    for (int number = 10000; text.size + 64 < BINDINGS_TEXT_BYTES; number++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%s%d%s", parts[_i][0], number, parts[_i][1]);
        bytes_put_u8(&text, (uint8_t)strlen(key));
        bytes_put_text(&text, key);
        bytes_put_u32(&text, 0);
    }
    const struct subscription *sub = subscription_find(x, slice_from_text("u0"));
    ck_assert_uint_eq(topics_edit_filter(n.w.b, sub, slice_of(text.data, text.size)), 0);
    bytes_fini(&text);
}
END_TEST

Suite *
suite_large_exchanges(void)
{
    Suite *s = suite_create("large_exchanges");
    TCase *c = tcase_create("large_exchanges");
    tcase_set_tags(c, "slow");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_set_timeout(c, 60);
    tcase_add_test(c, other_users_add_no_work_also_after_a_failover);
    tcase_add_loop_test(c, a_bind_or_import_cannot_take_one_pattern_beyond_the_copies_of_a_message,
                        0, 2);
    tcase_add_test(c, any_other_excess_fails_a_publish_and_keeps_a_dead_letter);
    tcase_add_test(c, a_subscription_is_charged_for_its_part_of_the_index);
    tcase_add_loop_test(c, the_work_budget_counts_each_word_of_a_pattern, 0, 2);
    tcase_add_test(c, a_publish_during_a_deletion_fails_or_reaches_its_queue);
    tcase_add_loop_test(c, a_failover_during_a_deletion_leaves_all_bindings_or_none, 0, 2);
    tcase_add_test(c, a_rollback_restores_an_exchange_whose_name_and_queues_were_used_again);
    tcase_add_loop_test(c, a_snapshot_in_progress_keeps_the_bindings_of_a_deleted_exchange, 0, 2);
    tcase_add_test(c, the_bindings_of_a_deleted_exchange_are_freed_in_steps_or_by_new_bindings);
    tcase_add_test(c, a_small_binding_is_charged_for_the_large_one_that_it_frees);
    tcase_add_test(c, a_step_that_frees_a_replaced_state_counts_subscriptions);
    tcase_add_test(c, the_bindings_to_one_destination_have_a_memory_limit);
    tcase_add_loop_test(c, ordinary_patterns_can_fill_the_bindings_from_one_exchange, 0, 4);
    suite_add_tcase(s, c);
    return s;
}
