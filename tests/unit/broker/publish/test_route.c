/* Tests publishes through exchanges, and the results of their sends. */
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/delivery/withdraw.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "encoding/amqp091_block.h"
#include "queue/metadata_fields.h"
#include "rpc/exchange.h"
#include "rpc/transaction.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/routed_requests.h"
#include "tests/unit/broker/support/segment_helpers.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>
#include <string.h>

#define X "topics/x"
#define Y "topics/y"
#define Z "topics/z"

static struct news n;
static struct world *const w = &n.w;
static struct transaction *t; /* The request that the test is building. */
static struct bytes headers;
static struct late_delay last_late;
static unsigned last_code; /* The error code of the last request, or of its last send. */

static void
begin(void)
{
    t = transaction_new();
    t->credential.key = KEY_ANONYMOUS;
    t->is_plain_publish = t->has_send_results = true;
}

/* `attribute` may be NULL. */
static void
declare(const char *name, const char *type, const char *attribute, const char *value)
{
    struct queue_spec spec;
    struct bytes map = {0};
    struct metadata_entry entries[2] = {
        {METADATA_ATTRIBUTE, slice_from_text(METADATA_ROUTING_TYPE), slice_from_text(type)}};
    if (attribute != NULL)
        entries[1] = (struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text(attribute),
                                             slice_from_text(value)};
    bool is_reversed = attribute != NULL && metadata_compare(&entries[0], &entries[1]) > 0;
    metadata_put(&map, &entries[is_reversed]);
    if (attribute != NULL)
        metadata_put(&map, &entries[!is_reversed]);
    world_spec(&spec, name);
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    spec.metadata = slice_of(map.data, map.size);
    ck_assert_uint_eq(broker_create_topic(w->b, &spec), 0);
    bytes_fini(&map);
}

static void
bind_to(const char *source, const char *destination, const char *key)
{
    struct binding_spec spec = {.source = name_plain(slice_from_text(source)),
                                .destination = name_plain(slice_from_text(destination)),
                                .is_to_exchange = name_is_topic(slice_from_text(destination)),
                                .key = slice_from_text(key)};
    ck_assert_uint_eq(exchange_bind(w->b, &spec), 0);
}

/* Adds a send whose body is its routing key. */
static void
add(const char *name, const char *key)
{
    struct bytes block = {0};
    struct transaction_target target = {.name_size = (uint16_t)strlen(name),
                                        .is_optional = strcmp(name, Z) != 0};
    struct publish_fields publish = {.fields = message_fields_default()};
    memcpy(target.name, name, target.name_size);
    amqp091_block_put(&block, &(struct amqp091_block){.routing_key = slice_from_text(key)});
    amqp091_properties_put(&block, &(struct amqp091_properties){0},
                           slice_of(headers.data, headers.size));
    publish.fields.attributes_kind = ATTRIBUTES_AMQP091;
    ck_assert(publish_set_parts(&publish,
                                &(struct publish_parts){.body = slice_from_text(key),
                                                        .attributes = {block.data, block.size}}));
    ck_assert_uint_eq(transaction_add_send(t, &target, &publish), 0);
    bytes_fini(&block);
}

static void
submit(void)
{
    world_send(w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    begin();
}

/* Returns a letter for the enum send_result of each send, or nothing if the request has failed. */
static const char *
commit(void)
{
    static char results[LIMIT_PLAIN_SENDS + 1];
    struct mail_list outgoing = {NULL, NULL};
    memset(results, 0, sizeof results);
    submit();
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    for (struct rpc_msg *rpc; (rpc = world_rpc(w, &outgoing)) != NULL; rpc_free(rpc)) {
        const struct request *r = (const void *)rpc;
        if (rpc->kind == RPC_TRANSACTION && failure_is_late_delay(r->reply.code))
            last_late = r->reply.late;
        if (rpc->kind != RPC_TRANSACTION || (last_code = r->reply.code) != 0)
            continue;
        for (uint32_t i = 0; i < r->transaction->send_count; i++) {
            results[i] = "SUOF-"[r->transaction->sends[i].result];
            last_code = r->transaction->sends[i].code;
        }
    }
    return results;
}

/* Returns the first byte of each waiting message, in delivery order. */
static const char *
bodies(const char *name)
{
    static char text[16];
    size_t count = 0;
    for (struct tree_node *at = tree_first(&news_queue(&n, name)->waiting); at != NULL;
         at = tree_next(at))
        text[count++] = (char)CONTAINER_OF(at, struct message, in_waiting)->body->data[0];
    text[count] = '\0';
    return text;
}

static void
set_paused(const char *source, const char *destination, bool is_paused)
{
    broker_set_paused(w->b, subscription_find(news_queue(&n, source), slice_from_text(destination)),
                      is_paused);
}

/* The pattern exchange X has the alternate Y, which does not exist yet. */
static void
setup(void)
{
    memset(&n, 0, sizeof n);
    fixture_begin(w);
    create_queue(w, "out");
    declare(X, "topic", METADATA_ALTERNATE_TOPIC, Y);
    begin();
}

static void
teardown(void)
{
    bytes_fini(&headers);
    transaction_free(t);
    fixture_end(w);
}

START_TEST(each_queue_gets_one_copy_in_publish_order_despite_cycles)
{
    declare(Z, "fanout", NULL, NULL);
    bind_to(X, Z, "#");
    bind_to(Z, X, "");
    bind_to(Z, Z, "");
    bind_to(X, "demo", "*");
    bind_to(Z, "demo", "");
    bind_to(Z, "out", "");
    t->is_plain_publish = _i == 0;
    add("out", "1");
    add("out", "2");
    add(X, "3");
    add("demo", "4");
    add(Z, "5");
    ck_assert_str_eq(commit(), "SSSSS");
    (void)news_check_snapshot(&n);
    add(X, "lost");
    submit();
    world_fail_over(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    ck_assert_str_eq(bodies("demo"), "345");
    ck_assert_str_eq(bodies("out"), "1235");
}
END_TEST

START_TEST(the_alternate_gets_only_what_no_binding_matches)
{
    declare(Y, "direct", METADATA_ALTERNATE_TOPIC, X);
    declare(Z, "fanout", NULL, NULL);
    bind_to(X, "demo", "a");
    bind_to(X, Z, "z");
    for (const char *key = "a\0b\0z\0"; *key != '\0'; key += 2) {
        bind_to(Y, "out", key);
        add(X, key);
    }
    add(X, "neither");
    ck_assert_str_eq(commit(), "SSUU");
    ck_assert_str_eq(bodies("demo"), "a");
    ck_assert_str_eq(bodies("out"), "b");
}
END_TEST

START_TEST(unroutable_messages_are_counted_and_store_nothing)
{
    uint64_t queues = w->state->queue_count;
    t->is_plain_publish = _i == 0;
    add(X, "1");
    add("missing", "2");
    add("x", "3");
    add("topics/amq.topic", "4");
    add("demo", "5");
    ck_assert_str_eq(commit(), "UUUUS");
    const struct unroutable_totals *totals = broker_unroutable(w->b);
    ck_assert(totals->without_queue == 2 && totals->rows[0].messages == 1);
    ck_assert_str_eq(totals->rows[0].topic, "topics/amq.topic");
    ck_assert_uint_eq(news_queue(&n, X)->totals.unroutable, 1);
    ck_assert(news_queue(&n, X)->topic->end.sequence == 1 && w->state->queue_count == queues);
}
END_TEST

START_TEST(a_full_queue_does_not_keep_the_message_from_others)
{
    bind_to(X, "demo", "#");
    bind_to(X, "out", "#");
    news_set(&n, "demo", _i < 2 ? SETTING_MAX_LENGTH : SETTING_MAX_MESSAGES, 2);
    t->is_plain_publish = _i % 2 == 0;
    add(X, "1");
    add("demo", "2");
    add("demo", "3");
    add(X, "4");
    ck_assert_str_eq(commit(), "SSOO");
    ck_assert_uint_eq(last_code, FAILURE_QUEUE_FULL);
    ck_assert_uint_eq(world_queue(w)->totals.rejected[REJECTED_MAX_MESSAGES], 2);
    ck_assert_uint_eq(leader_queue_use(news_queue(&n, "out"))->admitted.messages, 0);
    /* Other protocols cannot report a partial result. */
    ck_assert_uint_eq(news_publish_to(&n, X, "", "k", 1),
                      _i < 2 ? FAILURE_LENGTH_LIMIT : FAILURE_QUEUE_FULL);
    ck_assert_str_eq(bodies("demo"), "12");
    ck_assert_str_eq(bodies("out"), "14");
}
END_TEST

START_TEST(a_declared_overflow_does_not_hide_the_limit_of_an_operator)
{
    for (int i = 0; i < 2; i++) {
        const char *name = i == 0 ? "demo" : "out";
        bind_to(X, name, "#");
        news_set(&n, name, SETTING_MAX_LENGTH, 0);
        if (_i == i || _i == 2)
            broker_metadata_set_attribute(w->b, news_queue(&n, name), "x-overflow",
                                          slice_from_text("reject-publish"));
    }
    add(X, "1");
    ck_assert_str_eq(commit(), "O");
    ck_assert_uint_eq(last_code, _i == 2 ? FAILURE_LENGTH_LIMIT : FAILURE_QUEUE_FULL);
}
END_TEST

START_TEST(a_length_limit_ignores_the_sends_that_a_consumer_takes)
{
    bind_to(X, "demo", "#");
    news_set(&n, "demo", SETTING_MAX_LENGTH, 1);
    subscribe(w, 1);
    add(_i == 0 ? X : "demo", "1");
    add(X, "2");
    ck_assert_str_eq(commit(), "SS");
}
END_TEST

START_TEST(a_failed_send_stops_the_later_ones_or_the_whole_transaction)
{
    bool is_plain = t->is_plain_publish = _i % 2 == 0;
    if (_i >= 2)
        declare(Z, "fanout", METADATA_INTERNAL, "true");
    bind_to(X, "demo", "#");
    add(X, "1");
    add(Z, "2");
    add("demo", "3");
    ck_assert_str_eq(commit(), is_plain ? "SF-" : "");
    ck_assert_uint_eq(last_code, _i >= 2 ? FAILURE_TOPIC_INTERNAL : FAILURE_NO_TOPIC);
    ck_assert_str_eq(bodies("demo"), is_plain ? "1" : "");
}
END_TEST

START_TEST(a_lack_of_memory_or_disk_rejects_all_copies)
{
    bind_to(X, "demo", "#");
    bool *shortage = _i == 0 ? &w->b->memory.has_pressure : &w->b->is_full;
    *shortage = true;
    add(X, "1");
    ck_assert_str_eq(commit(), "F");
    ck_assert_uint_eq(last_code, _i == 0 ? FAILURE_NO_MEMORY : FAILURE_NO_DISK_SPACE);
    ck_assert_str_eq(bodies("demo"), "");
}
END_TEST

START_TEST(only_the_copies_behind_a_delayed_exchange_are_delayed)
{
    declare(Z, ROUTING_DELAYED_NAME, METADATA_DELAYED_TYPE, "direct");
    bind_to(X, Z, "#");
    bind_to(X, "out", "#");
    bind_to(Z, "demo", "k");
    if (_i == 1)
        amqp091_put_string(&headers, "x-delay", slice_from_text("1500"));
    else
        amqp091_put_integer(&headers, "x-delay", _i == 0 ? 1500 : -1500);
    add(Z, "k");
    add(X, "k");
    add(Z, "other");
    ck_assert_str_eq(commit(), _i < 2 ? "SSS" : "SSU");
    (void)news_check_snapshot(&n); /* The copies of one message have different delays. */
    ck_assert_str_eq(bodies("out"), "k");
    world_tick(w, 1499);
    ck_assert_str_eq(bodies("demo"), _i < 2 ? "" : "kk");
    news_advance(&n, 5);
    ck_assert_str_eq(bodies("demo"), "kk");
    ck_assert_str_eq(bodies("out"), "k");
    ck_assert_uint_eq(news_queue(&n, Z)->totals.unroutable, 1);
    ck_assert_uint_eq(news_queue(&n, HOLDING_PREFIX "z")->counts.messages, 0);
}
END_TEST

START_TEST(other_queues_add_little_work_and_copies_share_one_body)
{
    char name[16];
    for (int i = 0; i < 200; i++) {
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(w, name);
        bind_to(X, name, name);
        if (i < 10)
            bind_to(X, name, "all");
    }
    world_commit(w);
    ck_assert_uint_eq(news_publish_to(&n, X, "", "all", 10000), 0);
    ck_assert_uint_lt(broker_open_bytes(w->b), 11000);
    ck_assert_uint_eq(news_queue(&n, "q9")->counts.messages, 1);
    work_begin_iteration(w->b);
    ck_assert_uint_eq(news_publish_to(&n, X, "", "q77", 1), 0);
    ck_assert_uint_lt(work_report(w->b).steps, 2500);
    ck_assert_uint_eq(news_queue(&n, "q77")->counts.messages, 1);
}
END_TEST

/* Binds Z with `count` arguments, and gives the next messages 1,000 headers that meet them. */
static void
bind_expensively(int count)
{
    struct bytes arguments = {0};
    declare(Z, "headers", NULL, NULL);
    for (int i = 0; i < 1000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%d", i);
        amqp091_put_bool(&headers, name, true);
        if (i < count)
            amqp091_put_bool(&arguments, name, true);
    }
    struct binding_spec spec = {.source = slice_from_text("z"),
                                .destination = slice_from_text("demo"),
                                .arguments = {arguments.data, arguments.size}};
    ck_assert_uint_eq(exchange_bind(w->b, &spec), 0);
    bytes_fini(&arguments);
}

START_TEST(expensive_bindings_reach_the_work_limit_and_then_the_rate_limit)
{
    bind_expensively(300);
    for (int i = 0; i < 2; i++) {
        add(Z, "1");
        ck_assert_str_eq(commit(), "F");
        ck_assert_uint_eq(last_code, i == 0 ? FAILURE_FILTER_WORK : FAILURE_FILTER_RATE);
    }
}
END_TEST

START_TEST(the_copies_of_a_message_and_of_a_transaction_are_limited)
{
    static const char *const sources[] = {Y, Z, X};
    char name[16];
    struct queue_spec spec;
    uint64_t batch;
    for (int i = 0; i < 2; i++) {
        declare(sources[i], "fanout", NULL, NULL);
        bind_to(X, sources[i], "#");
    }
    for (int i = 0; i <= LIMIT_ROUTE_QUEUES; i++) {
        (void)snprintf(name, sizeof name, "q%04d", i);
        world_spec(&spec, name);
        ck_assert_int_eq(broker_create_queue(w->b, &spec, &batch), ST_OK);
        bind_to(sources[i % 3], name, "k");
    }
    add(X, "k");
    ck_assert(strcmp(commit(), "F") == 0 && last_code == FAILURE_ROUTE_SIZE);
    t->is_plain_publish = false;
    for (int i = 0; i <= LIMIT_TRANSACTION_COPIES / (LIMIT_ROUTE_QUEUES / 3); i++)
        add(Y, "k");
    ck_assert(strcmp(commit(), "") == 0 && last_code == FAILURE_TRANSACTION_SIZE);

    /* Independent sends stop with their turn. Rejected copies count too, and keep the test fast. */
    const size_t accepted = WORK_TURN_STEPS / (WORK_VISIT_STEPS * (2 * LIMIT_ROUTE_QUEUES / 3)) + 1;
    for (int i = 0; i <= LIMIT_ROUTE_QUEUES; i++) {
        (void)snprintf(name, sizeof name, "q%04d", i);
        if (i % 3 != 2)
            news_set(&n, name, SETTING_MAX_LENGTH, 0);
    }
    for (size_t i = 0; i < accepted + 2; i++)
        add(X, "j");
    uint64_t rejected = news_queue(&n, X)->totals.rejected[REJECTED_INVALID];
    ck_assert_ptr_nonnull(strstr(commit(), "OOF-"));
    ck_assert_uint_eq(news_queue(&n, X)->totals.rejected[REJECTED_INVALID], rejected);
    ck_assert_uint_eq(last_code, FAILURE_TRANSACTION_SIZE);
}
END_TEST

START_TEST(resident_copies_reserve_the_disk_space_for_their_page_out)
{
    static const uint8_t zeros[10000];
    const struct queue *q = world_queue(w);
    bind_to(X, "demo", "#");
    bind_to(X, "out", "#");
    broker_set_free_space(w->b, STORE_BACKLOG, (struct disk_space){1000000, .margin_bytes = 1});
    uint64_t free_bytes = disk_space_free_bytes(w->b, q);
    amqp091_put_bytes(&headers, "large", slice_of(zeros, sizeof zeros));
    add(X, "1");
    ck_assert_str_eq(commit(), "S");
    w->b->pager.limits.budget_bytes = 0; /* Nothing is ever paged out. */
    ck_assert_uint_eq((free_bytes - disk_space_free_bytes(w->b, q)) / sizeof zeros, 1);
    w->b->pager.limits.budget_bytes = 1u << 20;
    ck_assert_uint_eq((free_bytes - disk_space_free_bytes(w->b, q)) / sizeof zeros, 2);
}
END_TEST

START_TEST(a_transaction_with_too_much_routing_work_fails_for_good)
{
    bind_expensively(50);
    t->is_plain_publish = false;
    for (int i = 0; i < 6; i++)
        add(Z, "1");
    ck_assert(strcmp(commit(), "") == 0 && last_code == FAILURE_TRANSACTION_SIZE);
}
END_TEST

START_TEST(a_message_of_another_protocol_remembers_its_exchange)
{
    declare(Z, "fanout", METADATA_ORIGINAL_NAME, "Shop:Paid");
    bind_to(Z, "demo", "");
    ck_assert_uint_eq(news_publish_to(&n, Z, "", "k", 1), 0);
    const struct message *m =
        CONTAINER_OF(tree_first(&world_queue(w)->waiting), struct message, in_waiting);
    ck_assert(slice_equal(envelope_of(m->body, &m->fields).topic, slice_from_text("Shop:Paid")));
    (void)news_check_snapshot(&n);
}
END_TEST

/* Lets this time pass in steps that are as long as the interval between expiry steps. */
static void
pass_secs(int secs)
{
    for (int i = 0; i < secs / 20; i++) {
        world_tick(w, 19900);
        news_advance(&n, 1);
    }
}

/* Bit 0 of _i pauses an ordinary topic's binding, bit 1 takes the delay from the queue, bit 2 selects an exchange,
 * and bit 3 pages the copy out. */
START_TEST(the_retention_of_a_copy_starts_when_its_delay_ends)
{
    if (_i & 4)
        declare(Z, "fanout", NULL, NULL);
    else
        ck_assert_uint_eq(news_create_named_topic(&n, "z"), 0);
    bind_to(Z, "demo", "1");
    bind_to(Z, "out", "1");
    news_set(&n, "demo", SETTING_RETENTION_SECS, 60);
    news_set(&n, "demo", SETTING_DELAY_SECS, _i & 2 ? 600 : 0);
    if ((_i & 5) == 1)
        set_paused(Z, "demo", true);
    add(Z, "1");
    t->sends[0].publish.fields.delay_secs = _i & 2 ? 0 : 600;
    ck_assert_str_eq(commit(), "S");
    ck_assert_str_eq(bodies("out"), "1");
    if ((_i & 5) == 1)
        set_paused(Z, "demo", false);
    news_advance(&n, 5);
    if (_i & 8)
        segments_page_out(w, news_queue(&n, "demo"), 10, NULL);
    pass_secs(640);
    ck_assert_uint_eq(news_queue(&n, "demo")->counts.messages, 1);
    if (_i < 8)
        ck_assert_uint_gt(receive(w).lease, 0);
    pass_secs(60);
    ck_assert_uint_eq(news_queue(&n, "demo")->counts.messages, 0);
}
END_TEST

/* Gives "demo" a copy with a delay of 300 days, and lets more than the retention period pass. */
static void
delay_a_copy(void)
{
    ck_assert_uint_eq(news_create_named_topic(&n, "z"), 0);
    bind_to(Z, "demo", "1");
    news_set(&n, "demo", SETTING_RETENTION_SECS, 60);
    news_set(&n, "out", SETTING_RETENTION_SECS, 60);
    add(Z, "1");
    t->sends[0].publish.fields.delay_secs = 300 * 86400;
    ck_assert_str_eq(commit(), "S");
    pass_secs(100);
}

static struct message *
first_message(const char *name)
{
    return CONTAINER_OF(tree_first(&news_queue(&n, name)->messages), struct message, in_ids);
}

/* Runs a task on a queue. A move leads to "out". */
static void
run_task(const char *name, enum task_kind kind)
{
    struct task_spec spec = {.kind = kind,
                             .target = slice_from_text(kind == TASK_MOVE ? "out" : "")};
    ck_assert_uint_eq(broker_start_task(w->b, news_queue(&n, name), &spec), 0);
    news_advance(&n, 3);
}

/* Dead-letters the first message of "demo" without a commit. */
static void
dead_letter_first(void)
{
    struct message *m = first_message("demo");
    (void)withdraw_message(w->b, leader_queue_use(m->queue), m, REMOVED_MOVED);
}

/* The letters of a path are promote, move to "out", dead-letter, dead-letter to "out" and
 * redrive. */
static const char *const early_paths[] = {"p", "pm", "mp", "o", "dr", "or"};

/* Bit 0 of _i pages the copy out, and the other bits select the path. */
START_TEST(the_retention_of_a_copy_starts_when_it_becomes_ready_early)
{
    const char *name = "demo";
    delay_a_copy();
    for (const char *step = early_paths[_i / 2]; *step != '\0'; step++) {
        if (*step == 'o')
            news_set(&n, "demo", SETTING_DEAD_LETTER_QUEUE, news_queue(&n, "out")->number);
        if (*step == 'o' || *step == 'd')
            dead_letter_first();
        else if (*step == 'r')
            run_task("demo", TASK_REDRIVE);
        else
            run_task(name, *step == 'p' ? TASK_PROMOTE : TASK_MOVE);
        world_commit(w);
        name = news_queue(&n, "out")->counts.messages > 0 ? "out" : "demo";
    }
    if (_i & 1)
        segments_page_out(w, news_queue(&n, name), 10, NULL);
    (void)news_check_snapshot(&n);
    world_fail_over(w);
    pass_secs(40);
    ck_assert_uint_eq(news_queue(&n, name)->counts.messages, 1);
    pass_secs(60);
    ck_assert_uint_eq(news_queue(&n, name)->counts.messages, 0);
    ck_assert_pstr_eq(world_check(w), NULL);
}
END_TEST

START_TEST(a_delayed_copy_does_not_keep_later_ones_from_expiring)
{
    bind_to(X, "demo", "#");
    news_set(&n, "demo", SETTING_RETENTION_SECS, 60);
    add(X, "1");
    add(X, "2");
    add(X, "1");
    t->sends[1].publish.fields.delay_secs = 600;
    ck_assert_str_eq(commit(), "SSS");
    pass_secs(100);
    ck_assert_str_eq(bodies("demo"), "2");
}
END_TEST

/* _i selects an exchange. */
START_TEST(a_delay_does_not_extend_the_time_to_live_of_a_copy)
{
    if (_i)
        declare(Z, "fanout", NULL, NULL);
    else
        ck_assert_uint_eq(news_create_named_topic(&n, "z"), 0);
    bind_to(Z, "demo", "1");
    news_set(&n, "demo", SETTING_DELAY_SECS, 600);
    for (uint32_t delay_secs = 0; delay_secs <= 60; delay_secs += 60) {
        t->has_send_results = delay_secs == 0;
        add(Z, "1");
        t->sends[0].publish.fields.ttl_ms = 50000;
        t->sends[0].publish.fields.delay_secs = delay_secs;
        ck_assert_str_eq(commit(), delay_secs == 0 ? "S" : "");
    }
    ck_assert_uint_eq(last_code, FAILURE_DELAY_TTL);
    ck_assert(last_late.delay_ms == 60000 && last_late.lifetime_ms == 50000);
    pass_secs(100);
    ck_assert_uint_eq(news_queue(&n, "demo")->ledger.removed[REMOVED_EXPIRED_UNDELIVERED], 1);
}
END_TEST

START_TEST(a_schedule_waits_for_a_routed_message_but_not_for_an_unroutable_one)
{
    struct schedule_fields f = {
        .name = slice_from_text("s"),
        .definition = {.every_secs = 1, .skips_overlap = true, .body = slice_from_text("1")}};
    bind_to(X, "demo", "other");
    f.progress.done_ms = f.progress.next_ms = broker_cluster_time_ms(w->b);
    f.progress.next_ms = occurrence_after(w->b, &f, f.progress.done_ms);
    schedules_change(w->b, news_queue(&n, X), EVENT_SCHEDULE_CREATE, &f);
    news_advance(&n, 15);
    ck_assert_uint_eq(news_queue(&n, X)->totals.unroutable, 1);
    bind_to(X, "demo", "#");
    news_advance(&n, 30);
    ck_assert_str_eq(bodies("demo"), "1");
}
END_TEST

START_TEST(content_dedup_does_not_drop_the_retry_of_a_rejected_or_returned_message)
{
    news_set(&n, X, SETTING_CONTENT_DEDUP, 1);
    news_set(&n, "demo", SETTING_MAX_LENGTH, 0);
    bind_to(X, "demo", "1");
    t->is_plain_publish = _i == 0;
    add(X, "1");
    add(X, "2");
    ck_assert_str_eq(commit(), "OU");
    news_set(&n, "demo", SETTING_MAX_LENGTH, 9);
    bind_to(X, "demo", "2");
    add(X, "1");
    add(X, "2");
    add(X, "1");
    ck_assert_str_eq(commit(), "SSS");
    ck_assert_str_eq(bodies("demo"), "12");
}
END_TEST

Suite *
suite_route(void)
{
    Suite *s = suite_create("route");
    TCase *c = tcase_create("route");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_set_timeout(c, 30);
    tcase_add_loop_test(c, each_queue_gets_one_copy_in_publish_order_despite_cycles, 0, 2);
    tcase_add_test(c, the_alternate_gets_only_what_no_binding_matches);
    tcase_add_loop_test(c, unroutable_messages_are_counted_and_store_nothing, 0, 2);
    tcase_add_loop_test(c, a_full_queue_does_not_keep_the_message_from_others, 0, 4);
    tcase_add_loop_test(c, a_length_limit_ignores_the_sends_that_a_consumer_takes, 0, 2);
    tcase_add_loop_test(c, a_failed_send_stops_the_later_ones_or_the_whole_transaction, 0, 4);
    tcase_add_loop_test(c, a_lack_of_memory_or_disk_rejects_all_copies, 0, 2);
    tcase_add_loop_test(c, only_the_copies_behind_a_delayed_exchange_are_delayed, 0, 3);
    tcase_add_test(c, other_queues_add_little_work_and_copies_share_one_body);
    tcase_add_test(c, expensive_bindings_reach_the_work_limit_and_then_the_rate_limit);
    tcase_add_test(c, the_copies_of_a_message_and_of_a_transaction_are_limited);
    tcase_add_test(c, a_transaction_with_too_much_routing_work_fails_for_good);
    tcase_add_test(c, a_message_of_another_protocol_remembers_its_exchange);
    tcase_add_test(c, a_schedule_waits_for_a_routed_message_but_not_for_an_unroutable_one);
    tcase_add_loop_test(c, a_declared_overflow_does_not_hide_the_limit_of_an_operator, 0, 3);
    tcase_add_test(c, resident_copies_reserve_the_disk_space_for_their_page_out);
    tcase_add_loop_test(c, content_dedup_does_not_drop_the_retry_of_a_rejected_or_returned_message,
                        0, 2);
    tcase_add_loop_test(c, the_retention_of_a_copy_starts_when_its_delay_ends, 0, 16);
    tcase_add_loop_test(c, the_retention_of_a_copy_starts_when_it_becomes_ready_early, 0, 12);
    tcase_add_test(c, a_delayed_copy_does_not_keep_later_ones_from_expiring);
    tcase_add_loop_test(c, a_delay_does_not_extend_the_time_to_live_of_a_copy, 0, 2);
    suite_add_tcase(s, c);
    return s;
}
