/* Tests the bindings of exchanges: their records, lifetimes, permissions, limits and moves. */
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/grants.h"
#include "broker/operator/fence.h"
#include "broker/operator/operate.h"
#include "broker/tenant/access.h"
#include "broker/topic/fanout.h"
#include "encoding/amqp091_table.h"
#include "filter/bindings.h"
#include "queue/events.h"
#include "queue/message/bulk.h"
#include "queue/senders.h"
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
    if (d.type.size == 0)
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
    use_key("APP", "*:consume demo:publish a:publish");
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

START_TEST(a_link_between_exchanges_needs_its_permissions_only_at_its_creation)
{
    uint64_t batch;
    declare("b", false);
    BIND("b", "demo", "");
    use_key("OLD", "a:consume b:consume");
    ck_assert_uint_eq(link_a_to_b(_i), FAILURE_DENIED);
    use_key("OLD", "a:publish b:publish");
    ck_assert_uint_eq(link_a_to_b(_i), FAILURE_DENIED);
    use_key("OLD", "a:consume b:publish");
    ck_assert_uint_eq(link_a_to_b(_i), 0);
    use_key("OLD", "a:consume");
    ck_assert_uint_eq(publish(), 1);
    ck_assert_int_eq(broker_delete_access(n.w.b, TEXT("OLD"), &batch), ST_OK);
    world_commit(&n.w);
    world_fail_over(&n.w);
    run_timers();
    ck_assert_uint_eq(publish(), 1);
}
END_TEST

START_TEST(a_consumer_adds_bindings_only_to_a_queue_that_it_has_created)
{
    declare("a", false);
    BIND("a", "demo", "old");
    use_key("WORKER", "*:consume");
    struct api_request *r = declaration_new(API_DECLARE, 1, TEXT(""), TEXT("own"), false);
    r->flags |= API_MAY_CREATE;
    ck_assert_uint_eq(call(r), 0);
    declare("mine", false);
    BIND("a", "own", "");
    BIND("a", "demo", "old");
    ck_assert(slice_equal(find("a", "demo")->fields.creator, TEXT("WORKER")));
    ck_assert_uint_eq(try_bind("a", "demo", "new"), FAILURE_DENIED);
    ck_assert_uint_eq(try_bind("mine", "demo", "old"), FAILURE_DENIED);
    ck_assert_uint_eq(try_bind("a", "topics/mine", ""), FAILURE_DENIED);
    ck_assert_uint_eq(try_bind("a", "missing", ""), FAILURE_NO_QUEUE);
    use_key("NEXT", "*:consume");
    ck_assert_uint_eq(call(declaration_new(API_DECLARE, 1, TEXT(""), TEXT("own"), false)), 0);
    BIND("a", "own", "");
    ck_assert_uint_eq(try_bind("mine", "own", ""), FAILURE_DENIED);
    UNBIND("a", "own", "");
    ck_assert_ptr_null(find("a", "own"));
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

/* Searches for what the key `id` would lose with these rules, one queue or removal in each turn. */
static const struct grants_search *
search(const char *id, const char *rules, bool removes)
{
    static struct grants_search s;
    struct record_access key = access_find(n.w.state, TEXT(id))->fields;
    s = (struct grants_search){.removes = removes, .lists_rest = true};
    access_fill_key(&s.before, &key);
    key.rules = TEXT(rules);
    access_fill_key(&s.after, &key);
    n.w.state->work_steps = UINT32_MAX;
    while (!grants_search_step(n.w.b, &s))
        continue;
    n.w.state->work_steps = 0;
    world_commit(&n.w);
    return &s;
}

START_TEST(a_search_finds_and_removes_only_the_routes_that_lose_a_permission)
{
    declare("b", false);
    create_queue(&n.w, "other");
    use_key("APP", "*:publish,consume");
    ck_assert_uint_eq(declare_alternate("a", "b"), 0);
    BIND("a", "demo", "");
    BIND("a", "other", "");
    ck_assert_uint_eq(
        search("APP", "a:consume b:publish demo:publish other:publish", true)->removed, 0);
    ck_assert_uint_eq(search("APP", "*:consume b:publish other:publish", false)->kept, 1);
    ck_assert_uint_eq(search("APP", "*:publish", false)->kept, 3);
    ck_assert_uint_eq(search("APP", "*:consume other:publish", true)->removed, 2);
    ck_assert(find("a", "demo") == NULL && find("a", "other") != NULL);
    ck_assert_ptr_null(exchange_alternate(n.w.b, topic("a")));
}
END_TEST

START_TEST(a_permitted_key_that_repeats_a_route_becomes_its_creator)
{
    static const char *const keys[][2] = {
        {"OLD", "*:publish,consume"}, {"NEW", "*:publish,consume"}, {"WEAK", "*:publish"}};
    declare("b", false);
    for (int i = 0; i < 3; i++) {
        use_key(keys[i][0], keys[i][1]);
        ck_assert_uint_eq(declare_alternate("a", "b"), 0);
        ck_assert_uint_eq(try_bind("a", "demo", ""), i < 2 ? 0 : FAILURE_DENIED);
    }
    tenant_act_as(&n.w, "OLD");
    ck_assert_uint_eq(exchange_bind(n.w.b, spec_of("a", "demo", "")), 0);
    world_stop(&n.w); /* This rolls the repetition back. */
    world_lead(&n.w);
    ck_assert_uint_eq(search("OLD", "", true)->removed, 0);
    ck_assert_uint_eq(search("NEW", "", false)->kept, 2);
}
END_TEST

START_TEST(no_route_enters_a_frozen_queue_or_exchange)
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

/* Declares the queue "delay" with a dead-letter exchange and, unless it is NULL, a routing key. */
static void
declare_delay_queue(const char *exchange, const char *key)
{
    struct api_request *r = declaration_new(API_DECLARE, 1, TEXT(""), TEXT("delay"), false);
    struct queue_declaration d = {.is_durable = true};
    r->flags |= API_MAY_CREATE;
    ck_assert(declaration_add_argument(&d, TEXT("x-dead-letter-exchange"),
                                       (struct argument){ARGUMENT_TEXT, .text = TEXT(exchange)}));
    if (key != NULL)
        ck_assert(declaration_add_argument(&d, TEXT("x-dead-letter-routing-key"),
                                           (struct argument){ARGUMENT_TEXT, .text = TEXT(key)}));
    ck_assert_ptr_null(declaration_put_queue(r, &d).name);
    ck_assert_uint_eq(call(r), 0);
}

START_TEST(a_move_does_not_separate_a_queue_from_one_that_forwards_by_key)
{
    static const struct {
        const char *type;
        const char *key;
        bool feeds_demo;
        bool has_fixed_keys;
    } cases[] = {
        {"direct", "demo", true, true}, {"direct", "other", false, true},
        {"topic", "demo", true, true},  {"topic", "*", true, false},
        {"topic", "a.#", false, false}, {"fanout", "", true, false},
    };
    static struct fence_group group;
    ck_assert_uint_eq(
        declare_with("later", (struct exchange_declaration){.type = TEXT(cases[_i].type)}), 0);
    declare_delay_queue("", NULL);
    BIND("later", "delay", cases[_i].key);
    ck_assert_int_eq(fence_plan(n.w.state, world_queue(&n.w), &group).kind,
                     cases[_i].feeds_demo ? OBSTACLE_DELAY_QUEUE : OBSTACLE_NONE);
    ck_assert_int_eq(fence_plan(n.w.state, topic("later"), &group).kind,
                     cases[_i].has_fixed_keys ? OBSTACLE_NONE : OBSTACLE_ANY_KEY);
    if (!cases[_i].has_fixed_keys)
        return;
    uint32_t count = group.count;
    ck_assert_uint_eq(count, 2u + cases[_i].feeds_demo);
    broker_set_fence(
        n.w.b, &group,
        &(struct queue_fence){.phase = FENCE_DRAINING, .move.b = {1}, .target.b = {2}});
    ck_assert_int_eq(fence_plan(n.w.state, group.members[count - 1], &group).kind, OBSTACLE_NONE);
    ck_assert_uint_eq(group.count, count);
}
END_TEST

START_TEST(the_destination_of_a_delay_queue_is_not_deleted_as_unused)
{
    uint64_t batch;
    declare("a", false);
    declare("b", false);
    BIND("a", "topics/b", "");
    BIND("b", "topics/a", "");
    declare_delay_queue(_i == 0 ? "a" : "", _i == 1 ? "demo" : NULL);
    if (_i != 1)
        BIND("b", _i == 0 ? "demo" : "delay", "");
    news_set(&n, "demo", SETTING_DELETE_UNUSED_SECS, 1);
    news_advance(&n, 50);
    ck_assert_ptr_nonnull(news_queue(&n, "demo"));
    ck_assert_int_eq(broker_delete_queue(n.w.b, TEXT("delay"), &batch), ST_OK);
    news_advance(&n, 50);
    ck_assert_ptr_null(news_queue(&n, "demo"));
}
END_TEST

/* The message reaches "demo" through a binding between exchanges, or through an alternate. If _i is
 * 2, it also fills that queue. */
START_TEST(a_schedule_waits_for_its_message_behind_another_exchange)
{
    struct schedule_fields f = {
        .name = TEXT("s"),
        .definition = {.every_secs = 1, .skips_overlap = true, .body = TEXT("1")}};
    const struct bulk purge = {.states = BULK_STATE_WAITING};
    struct bulk_result result;
    declare("b", false);
    ck_assert_uint_eq(declare_alternate("a", "b"), 0);
    if (_i == 0)
        BIND("a", "topics/b", "");
    BIND("b", "demo", "");
    if (_i == 2)
        news_set(&n, "demo", SETTING_MAX_LENGTH, 1);
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(n.w.b);
    f.progress.next_ms = occurrence_after(n.w.b, &f, f.progress.done_ms);
    schedules_change(n.w.b, topic("a"), EVENT_SCHEDULE_CREATE, &f);
    for (uint64_t published = 1; published <= 2; published++) {
        news_advance(&n, 35);
        ck_assert_uint_eq(schedule_after(topic("a"), 0)->fields.progress.published, published);
        ck_assert_uint_gt(schedule_after(topic("a"), 0)->fields.progress.skipped, published);
        ck_assert_int_eq(broker_bulk(n.w.b, TEXT("demo"), &purge, false, &result), ST_OK);
        ck_assert_uint_eq(result.count, 1);
    }
}
END_TEST

START_TEST(the_search_for_senders_counts_as_work)
{
    declare("a", false);
    declare_delay_queue("", NULL);
    BIND("a", "delay", "");
    uint64_t steps = n.w.state->work_steps;
    ck_assert(senders_have_dead_letters_for(n.w.state, world_queue(&n.w)));
    ck_assert_uint_ge(n.w.state->work_steps, steps + WORK_DECISION_STEPS);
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
    tcase_add_loop_test(tc, a_link_between_exchanges_needs_its_permissions_only_at_its_creation, 0,
                        2);
    tcase_add_test(tc, a_consumer_adds_bindings_only_to_a_queue_that_it_has_created);
    tcase_add_test(tc, an_ordinary_topic_keeps_its_permissions_and_binds_only_queues);
    tcase_add_test(tc, an_exchange_has_no_other_subscriptions_and_no_archive);
    tcase_add_test(tc, connected_exchanges_move_together_and_their_bindings_are_frozen);
    tcase_add_test(tc, a_search_finds_and_removes_only_the_routes_that_lose_a_permission);
    tcase_add_test(tc, a_permitted_key_that_repeats_a_route_becomes_its_creator);
    tcase_add_loop_test(tc, no_route_enters_a_frozen_queue_or_exchange, 0, 2);
    tcase_add_loop_test(tc, a_move_does_not_separate_a_queue_from_one_that_forwards_by_key, 0, 6);
    tcase_add_loop_test(tc, the_destination_of_a_delay_queue_is_not_deleted_as_unused, 0, 3);
    tcase_add_loop_test(tc, a_schedule_waits_for_its_message_behind_another_exchange, 0, 3);
    tcase_add_test(tc, the_search_for_senders_counts_as_work);
    tcase_add_test(tc, a_draining_move_has_the_same_plan_from_each_member);
    suite_add_tcase(suite, tc);
    return suite;
}
