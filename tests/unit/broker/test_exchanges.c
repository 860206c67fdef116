/* Tests the bindings of exchanges: their records, lifetimes, permissions, limits and moves. */
#include "broker/admin/audit.h"
#include "broker/admin/fence.h"
#include "broker/internal.h"
#include "broker/tenant/access.h"
#include "broker/topic/exchanges.h"
#include "encoding/amqp091_table.h"
#include "filter/bindings.h"
#include "queue/events.h"
#include "queue/tenant/access.h"
#include "rpc/api_subscription.h"
#include "rpc/exchange.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>

#define TEXT(text) slice_from_text(text)

static struct news n;
static const char *user; /* The access key of the requests, or NULL for an anonymous client. */

static void
setup(void)
{
    memset(&n, 0, sizeof n);
    user = NULL;
    fixture_begin(&n.w);
}

static void
teardown(void)
{
    world_commit(&n.w);
    news_check_snapshot(&n);
    fixture_end(&n.w);
}

static void
run_timers(void)
{
    for (int i = 0; i < 3; i++) {
        world_tick(&n.w, 1);
        world_commit(&n.w);
    }
}

/* Creates or changes a key with a max-queues of 5, and uses it for the next requests. */
static void
use_key(const char *id, const char *rules)
{
    uint64_t batch;
    struct record_access access = {.id = TEXT(id),
                                   .secrets = {TEXT("0123456789012345678901234567890123456789")},
                                   .rules = TEXT(rules)};
    quota_set(&access.quotas, QUOTA_QUEUES, 5);
    ck_assert_int_eq(broker_set_access(n.w.b, &access, &batch), ST_OK);
    world_commit(&n.w);
    user = id;
}

static unsigned
call(struct api_request *r)
{
    r->key = user == NULL ? KEY_ANONYMOUS : tenant_named(&n.w, user)->key->fields.number;
    actor_set(&r->actor, user == NULL ? ACTOR_ANONYMOUS : ACTOR_KEY, VIA_AMQP,
              TEXT(user == NULL ? "" : user));
    ck_assert_ptr_nonnull(execute(&n.w, r));
    unsigned code = r->code;
    rpc_free(&r->rpc);
    return code;
}

static unsigned
declare_with(const char *name, struct exchange_declaration d)
{
    struct api_request *r = declaration_new(API_DECLARE, 1, TEXT(""), TEXT(name), true);
    r->flags |= API_MAY_CREATE;
    d.type = TEXT("fanout");
    ck_assert_ptr_null(declaration_put_exchange(r, &d).name);
    return call(r);
}

static void
declare(const char *name, bool is_auto_delete)
{
    ck_assert_uint_eq(
        declare_with(name, (struct exchange_declaration){.is_auto_delete = is_auto_delete}), 0);
}

static unsigned
declare_alternate(const char *name, const char *alternate)
{
    return declare_with(name, (struct exchange_declaration){
                                  .alternate = {.type = ARGUMENT_TEXT, .text = TEXT(alternate)}});
}

/* `to` is a stored name. The result is valid until the next call. */
static struct binding_spec *
spec_of(const char *from, const char *to, const char *key)
{
    static struct binding_spec spec;
    spec = (struct binding_spec){
        TEXT(""), TEXT(from), name_plain(TEXT(to)), name_is_topic(TEXT(to)), TEXT(key), TEXT("")};
    return &spec;
}

static unsigned
try_bind(const char *from, const char *to, const char *key)
{
    return call(binding_request_new(API_BIND, 1, spec_of(from, to, key)));
}

#define BIND(from, to, key) ck_assert_uint_eq(try_bind(from, to, key), 0)
#define UNBIND(from, to, key)                                                                      \
    ck_assert_uint_eq(call(binding_request_new(API_UNBIND, 1, spec_of(from, to, key))), 0)

static struct queue *
topic(const char *name)
{
    return state_topic_by_name(n.w.state, TEXT(name));
}

static const struct subscription *
find(const char *from, const char *to)
{
    return subscription_find(topic(from), TEXT(to));
}

static unsigned
count_bindings(const char *from, const char *to)
{
    struct slice rest = bindings_list(find(from, to)->fields.options.filter);
    unsigned count = 0;
    for (struct binding binding; bindings_next(&rest, &binding);)
        count++;
    return count;
}

static void
delete_named(const char *name)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(n.w.b, TEXT(name), &batch), ST_OK);
}

static unsigned publish_code; /* The result of the last publish(). */

/* Publishes to the exchange "a", and returns the number of copies that "demo" gets. */
static uint64_t
publish(void)
{
    uint64_t before = world_queue(&n.w)->counts.messages;
    struct api_request *r = api_request_new(API_SEND, 1, TEXT("topics/a"), 1);
    fill_send(r->send, "m");
    publish_code = execute(&n.w, r)->code != 0 ? r->code : r->results[0].code;
    rpc_free(&r->rpc);
    return world_queue(&n.w)->counts.messages - before;
}

START_TEST(a_binding_logs_only_itself_and_a_repetition_logs_nothing)
{
    char key[32];
    declare("a", false);
    for (int i = 0; i < 600; i++) {
        (void)snprintf(key, sizeof key, "customer.%d", i * 7 % 300);
        const struct binding_spec *spec = spec_of("a", "demo", key);
        for (int is_repeated = 0; is_repeated < 2; is_repeated++) {
            bool is_sync;
            ck_assert_uint_eq((i < 300 ? exchange_bind : exchange_unbind)(n.w.b, spec), 0);
            const struct world_entry *entry = world_submit(&n.w, &is_sync);
            ck_assert(is_repeated ? entry == NULL : is_sync && entry->blob->size < 512);
            world_commit(&n.w);
        }
        if (i == 299) {
            ck_assert_uint_eq(count_bindings("a", "demo"), 300);
            ck_assert_pstr_eq(world_check(&n.w), NULL);
        }
    }
    ck_assert_uint_eq(n.w.other->subscriptions_bytes, 0);
}
END_TEST

START_TEST(uncommitted_edits_and_deletions_are_rolled_back)
{
    declare("a", false);
    declare("b", false);
    BIND("a", "topics/b", "1");
    BIND("b", "topics/b", "");
    BIND("b", "demo", "");
    ck_assert_uint_eq(exchange_bind(n.w.b, spec_of("a", "topics/b", "22")), 0);
    ck_assert_uint_eq(exchange_bind(n.w.b, spec_of("a", "topics/b", "0")), 0);
    ck_assert_uint_eq(exchange_unbind(n.w.b, spec_of("a", "topics/b", "1")), 0);
    delete_named("topics/b");
    ck_assert_uint_eq(n.w.state->subscriptions.count, 0);
    world_stop(&n.w);
    world_lead(&n.w);
    ck_assert_pstr_eq(world_check(&n.w), NULL);
    ck_assert_uint_eq(count_bindings("a", "topics/b"), 1);
    ck_assert_uint_eq(publish(), 1);
}
END_TEST

START_TEST(an_edit_of_another_filter_is_a_missing_dependency)
{
    declare("a", false);
    BIND("a", "demo", "1");
    struct record record = {.type = RECORD_SUBSCRIPTION_EDIT,
                            .queue = topic("a")->number,
                            .subscription.queue = TEXT("demo")};
    ck_assert_ptr_nonnull(state_missing_dependency(n.w.state, &record));
}
END_TEST

START_TEST(auto_delete_exchanges_end_with_their_last_binding)
{
    declare("a", true);
    declare("b", true);
    declare("never-bound", true);
    BIND("a", "topics/b", "");
    BIND("b", "demo", "1");
    BIND("b", "demo", "2");
    UNBIND("b", "demo", "1");
    UNBIND("never-bound", "demo", "");
    run_timers();
    ck_assert_uint_eq(publish(), 1);
    if (_i == 0) {
        UNBIND("b", "demo", "2");
        ck_assert_ptr_null(topic("b"));
    } else if (_i == 1) {
        broker_unbind(n.w.b, find("b", "demo"));
    } else {
        delete_named("demo");
    }
    world_commit(&n.w);
    if (_i == 3)
        world_fail_over(&n.w);
    run_timers();
    ck_assert(topic("a") == NULL && topic("b") == NULL && topic("never-bound") != NULL);
}
END_TEST

START_TEST(the_bindings_of_transient_queues_leave_nothing_behind)
{
    declare("a", false);
    const void *event = events_newest(n.w.state);
    for (int i = 0; i < 3; i++) {
        struct api_request *r = declaration_new(API_DECLARE, 1, TEXT(""), TEXT("short"), false);
        r->flags |= API_MAY_CREATE;
        declaration_put_flag(r, METADATA_AUTO_DELETE, true);
        ck_assert_uint_eq(call(r), 0);
        BIND("a", "short", "1");
        UNBIND("a", "short", "1");
        BIND("a", "short", "2");
        BIND("a", "short", "3");
        ck_assert_uint_eq(call(declaration_new(API_UNDECLARE, 1, TEXT(""), TEXT("short"), false)),
                          0);
    }
    ck_assert_uint_eq(n.w.state->subscriptions_bytes, 0);
    ck_assert_ptr_eq(events_newest(n.w.state), event);
    BIND("a", "demo", "");
    ck_assert_ptr_ne(events_newest(n.w.state), event);
}
END_TEST

START_TEST(a_standard_exchange_is_stored_from_its_first_binding)
{
    ck_assert_uint_eq(try_bind("amq.other", "demo", ""), FAILURE_NO_TOPIC);
    ck_assert_uint_eq(try_bind("amq.match", "missing", ""), FAILURE_NO_QUEUE);
    UNBIND("amq.match", "demo", "");
    ck_assert_ptr_null(topic("amq.match"));
    BIND("amq.match", "topics/amq.match", "");
    ck_assert_uint_eq(topic("amq.match")->topic->routing.type, ROUTING_HEADERS);
}
END_TEST

START_TEST(bindings_need_permissions_and_count_once_for_each_pair)
{
    declare("a", false);
    use_key("APP", "a:publish demo:consume");
    ck_assert_uint_eq(try_bind("a", "demo", ""), FAILURE_DENIED);
    ck_assert_uint_eq(try_bind("missing", "demo", ""), FAILURE_DENIED);
    use_key("APP", "a:consume demo:monitor");
    ck_assert_uint_eq(try_bind("a", "demo", ""), FAILURE_DENIED);
    use_key("APP", "*:consume");
    BIND("a", "demo", "");
    BIND("amq.topic", "demo", "");
    BIND("amq.direct", "demo", "");
    ck_assert_uint_eq(try_bind("a", "topics/a", ""), FAILURE_QUOTA_QUEUES);
    BIND("a", "demo", "more");
}
END_TEST

START_TEST(a_filter_is_limited_and_can_shrink_on_a_full_disk)
{
    static const char value[BINDINGS_TEXT_BYTES / 5];
    struct bytes table = {0};
    amqp091_put_string(&table, "v", slice_of(value, sizeof value));
    declare("a", false);
    BIND("a", "demo", "small");
    for (char key[] = "1"; key[0] <= '5'; key[0]++) {
        struct binding_spec *spec = spec_of("a", "demo", key);
        spec->arguments = slice_of(table.data, table.size);
        ck_assert_uint_eq(exchange_bind(n.w.b, spec), key[0] == '5' ? FAILURE_BINDINGS : 0);
    }
    bytes_fini(&table);
    n.w.b->is_full = true;
    ck_assert_uint_eq(try_bind("a", "demo", "new"), FAILURE_NO_DISK_SPACE);
    BIND("a", "demo", "small");
    UNBIND("a", "demo", "small");
    ck_assert_uint_eq(count_bindings("a", "demo"), 4);
}
END_TEST

static unsigned
link_a_to_b(bool is_alternate)
{
    if (is_alternate)
        return declare_alternate("a", "b");
    declare("a", false);
    return try_bind("a", "topics/b", "");
}

START_TEST(a_revoked_link_between_exchanges_stops_until_a_key_repeats_it)
{
    declare("b", false);
    BIND("b", "demo", "");
    use_key("OLD", "a:consume");
    ck_assert_uint_eq(link_a_to_b(_i), FAILURE_DENIED);
    use_key("OLD", "a:consume b:publish");
    ck_assert_uint_eq(link_a_to_b(_i), 0);
    ck_assert_uint_eq(publish(), 1);
    use_key("OLD", "a:consume");
    ck_assert(publish() == 0 && publish_code == FAILURE_PAUSED);
    world_fail_over(&n.w);
    run_timers();
    ck_assert(publish() == 0 && publish_code == FAILURE_PAUSED);
    ck_assert_uint_eq(topic_archive_bytes(topic("a")->topic), 0);
    ck_assert_uint_eq(topic_needed_from(topic("a")->topic), TOPIC_NOT_NEEDED);
    use_key("NEW", "a:consume b:publish");
    ck_assert_uint_eq(link_a_to_b(_i), 0);
    ck_assert_uint_eq(publish(), 1);
    ck_assert(_i == 1 || !find("a", "topics/b")->fields.position.is_behind);
}
END_TEST

START_TEST(an_alternate_exposes_no_message_through_further_exchanges)
{
    declare("c", false);
    BIND("c", "demo", "");
    ck_assert_uint_eq(declare_alternate("b", "c"), 0);
    use_key("KEY", "a:publish b:publish");
    ck_assert_uint_eq(declare_alternate("a", "b"), 0);
    ck_assert_uint_eq(publish(), 1);
    use_key("KEY", "a:publish b:publish demo:consume");
    ck_assert(publish() == 0 && publish_code == FAILURE_PAUSED);
    use_key("KEY", "a:consume b:publish demo:consume");
    ck_assert_uint_eq(publish(), 1);
}
END_TEST

START_TEST(an_ordinary_topic_keeps_its_permissions_and_binds_only_queues)
{
    struct queue_spec spec;
    world_spec(&spec, "a");
    ck_assert_uint_eq(broker_create_topic(n.w.b, &spec), 0);
    declare("a", true);
    declare("b", false);
    ck_assert(!topic_is_exchange(topic("a")));
    ck_assert_uint_eq(try_bind("a", "topics/b", ""), FAILURE_NOT_EXCHANGE);
    ck_assert_uint_eq(try_bind("b", "topics/a", ""), FAILURE_NOT_EXCHANGE);
    use_key("APP", "*:publish,consume");
    ck_assert_uint_eq(try_bind("a", "demo", "x"), FAILURE_DENIED);
    use_key("APP", "*:manage");
    BIND("a", "demo", "x");
    ck_assert_uint_eq(publish(), 0);
    BIND("a", "demo", "#");
    ck_assert_uint_eq(publish(), 1);

    const struct subscription_options all = {.form = FORM_NATIVE};
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("a", "demo"), &all), 0);
    ck_assert_uint_eq(try_bind("a", "demo", "x"), FAILURE_BOUND);
    UNBIND("a", "demo", "");
    ck_assert_uint_eq(publish(), 1);
}
END_TEST

START_TEST(an_exchange_has_no_other_subscriptions_and_no_archive)
{
    const struct subscription_options all = {.form = FORM_NATIVE};
    const struct record_settings_set archive = {1, {{SETTING_ARCHIVE_MAX_BYTES, 1 << 30}}};
    uint64_t batch;
    declare("a", false);
    ck_assert_uint_eq(broker_bind(n.w.b, topic("a"), TEXT("demo"), &all, 0), FAILURE_IS_EXCHANGE);
    BIND("a", "demo", "");
    ck_assert_uint_eq(broker_set_subscription(n.w.b, find("a", "demo"), &all), FAILURE_IS_EXCHANGE);
    ck_assert_int_eq(broker_set_settings(n.w.b, TEXT("topics/a"), &archive, &batch), ST_RANGE);
    struct api_request *r = api_request_new(API_SUBSCRIPTION_LIST, 1, TEXT(""), 0);
    api_subscription_put(&r->subscription, &(struct api_subscription){.sets = 0});
    ck_assert(execute(&n.w, r)->code == 0 && r->names.size == 0);
    rpc_free(&r->rpc);
    r = api_request_new(API_TOPIC_SET, 1, TEXT("topics/a"), 0);
    declaration_set(r, SETTING_ARCHIVE_DAYS, 30);
    ck_assert_uint_eq(call(r), FAILURE_IS_EXCHANGE);
}
END_TEST

START_TEST(connected_exchanges_move_together_and_their_bindings_are_frozen)
{
    static struct fence_group group;
    ck_assert_uint_eq(declare_alternate("a", "rest"), 0);
    declare("rest", false);
    declare("b", true);
    declare("c", false);
    declare("unrelated", false);
    BIND("a", "topics/b", "");
    BIND("b", "demo", "");
    BIND("c", "demo", "");
    ck_assert_int_eq(fence_plan(n.w.state, world_queue(&n.w), &group).kind, OBSTACLE_SUBSCRIPTION);
    ck_assert_int_eq(fence_plan(n.w.state, topic("rest"), &group).kind, OBSTACLE_SUBSCRIPTION);
    ck_assert_int_eq(fence_plan(n.w.state, topic("c"), &group).kind, OBSTACLE_NONE);
    ck_assert_uint_eq(group.count, 5);
    broker_set_fence(n.w.b, &group,
                     &(struct queue_fence){.phase = FENCE_CLOSED, .move.b = {1}, .target.b = {2}});
    ck_assert_uint_eq(try_bind("unrelated", "topics/b", ""), FAILURE_MOVING);
    ck_assert_uint_eq(exchange_bind(n.w.b, spec_of("b", "demo", "new")), FAILURE_MOVING);
    ck_assert_uint_eq(exchange_unbind(n.w.b, spec_of("b", "demo", "")), FAILURE_MOVING);
}
END_TEST

START_TEST(a_pair_depends_on_each_key_that_has_added_a_binding)
{
    static const char *const keys[] = {"FIRST", "SECOND", "THIRD"};
    declare("a", false);
    for (int i = 0; i < 3; i++) {
        use_key(keys[i], "*:consume");
        BIND("a", "demo", keys[i]);
    }
    for (int i = _i; i < _i + 2; i++) {
        ck_assert_uint_eq(publish(), 1);
        use_key(keys[i], "demo:consume");
        ck_assert_uint_eq(publish(), 0);
        world_fail_over(&n.w);
        run_timers();
        ck_assert(find("a", "demo")->fields.position.is_suspended);
        ck_assert(slice_equal(find("a", "demo")->fields.grantor, TEXT(keys[i])));
        use_key("NEW", "*:consume");
        BIND("a", "demo", "FIRST");
        news_advance(&n, 5);
    }
    ck_assert_uint_eq(world_queue(&n.w)->counts.messages, 4);
}
END_TEST

START_TEST(a_new_key_can_replace_one_of_the_most_grantors)
{
    char id[16];
    declare("a", false);
    for (int i = 0; i <= 60; i++) {
        (void)snprintf(id, sizeof id, "KEY%d", i);
        use_key(id, "*:consume");
        ck_assert_uint_eq(try_bind("a", "demo", id), i < 60 ? 0 : FAILURE_BINDINGS);
    }
    use_key("KEY7", "demo:consume");
    user = "KEY60";
    BIND("a", "demo", "new");
    news_advance(&n, 5);
    ck_assert_uint_eq(publish(), 1);
    use_key("KEY0", "demo:consume");
    ck_assert_uint_eq(publish(), 0);
}
END_TEST

START_TEST(no_route_enters_a_fenced_queue_or_exchange)
{
    static struct fence_group group = {.count = 1};
    declare("a", false);
    declare("b", false);
    BIND("a", "topics/b", "");
    BIND("b", "demo", "");
    group.members[0] = _i == 0 ? topic("b") : world_queue(&n.w);
    broker_set_fence(n.w.b, &group,
                     &(struct queue_fence){.phase = FENCE_CLOSED, .move.b = {1}, .target.b = {2}});
    ck_assert(publish() == 0 && publish_code == FAILURE_MOVING);
}
END_TEST

START_TEST(a_draining_move_has_the_same_plan_from_each_member)
{
    static struct fence_group group, again;
    declare("rest", false);
    ck_assert_uint_eq(declare_alternate("a", "rest"), 0);
    BIND("rest", "demo", "");
    ck_assert_int_eq(fence_plan(n.w.state, topic("a"), &group).kind, OBSTACLE_NONE);
    broker_set_fence(
        n.w.b, &group,
        &(struct queue_fence){.phase = FENCE_DRAINING, .move.b = {1}, .target.b = {2}});
    for (uint32_t i = 0; i < group.count; i++) {
        ck_assert_int_eq(fence_plan(n.w.state, group.members[i], &again).kind, OBSTACLE_NONE);
        ck_assert_uint_eq(again.count, 3);
    }
    ck_assert_uint_eq(declare_alternate("late", "rest"), 0);
    ck_assert_int_eq(fence_plan(n.w.state, topic("rest"), &again).kind, OBSTACLE_SUBSCRIPTION);
}
END_TEST

Suite *
suite_exchanges(void)
{
    Suite *suite = suite_create("exchanges");
    TCase *tc = tcase_create("bindings");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_binding_logs_only_itself_and_a_repetition_logs_nothing);
    tcase_add_test(tc, uncommitted_edits_and_deletions_are_rolled_back);
    tcase_add_test(tc, an_edit_of_another_filter_is_a_missing_dependency);
    tcase_add_loop_test(tc, auto_delete_exchanges_end_with_their_last_binding, 0, 4);
    tcase_add_test(tc, the_bindings_of_transient_queues_leave_nothing_behind);
    tcase_add_test(tc, a_standard_exchange_is_stored_from_its_first_binding);
    tcase_add_test(tc, bindings_need_permissions_and_count_once_for_each_pair);
    tcase_add_test(tc, a_filter_is_limited_and_can_shrink_on_a_full_disk);
    tcase_add_loop_test(tc, a_revoked_link_between_exchanges_stops_until_a_key_repeats_it, 0, 2);
    tcase_add_test(tc, an_ordinary_topic_keeps_its_permissions_and_binds_only_queues);
    tcase_add_test(tc, an_exchange_has_no_other_subscriptions_and_no_archive);
    tcase_add_test(tc, connected_exchanges_move_together_and_their_bindings_are_frozen);
    tcase_add_loop_test(tc, a_pair_depends_on_each_key_that_has_added_a_binding, 0, 2);
    tcase_add_loop_test(tc, no_route_enters_a_fenced_queue_or_exchange, 0, 2);
    tcase_add_test(tc, a_new_key_can_replace_one_of_the_most_grantors);
    tcase_add_test(tc, an_alternate_exposes_no_message_through_further_exchanges);
    tcase_add_test(tc, a_draining_move_has_the_same_plan_from_each_member);
    suite_add_tcase(suite, tc);
    return suite;
}
