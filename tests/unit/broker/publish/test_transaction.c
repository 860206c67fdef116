/* Tests transactions in the broker: atomic admission, stale deliveries, durability and size. The
 * gateway tests and the simulator cover failovers during a commit. */
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/access.h"
#include "queue/tenant/tenant.h"
#include "rpc/transaction.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"

#include <stdio.h>
#include <string.h>

#define CONN 9
#define LINK 1

static struct news n;
static struct world *const w = &n.w;
static struct transaction *t; /* The transaction that the test is building. */
static struct reply last_reply;
static struct uuid sent_ids[4];      /* The first ids in the last reply. */
static struct uuid delivered_ids[8]; /* Indexed by the number of the delivery, from 1. */
static uint32_t delivery_count;

static void
begin(void)
{
    t = transaction_new();
    t->credential.key = KEY_ANONYMOUS;
}

/* Commits all batches, and records the deliveries and the reply to a transaction. */
static void
read_output(void)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    world_commit(w);
    ck_assert_pstr_eq(world_check(w), NULL);
    while ((rpc = world_rpc(w, &outgoing)) != NULL) {
        const struct request *r = (const void *)rpc;
        if (rpc->kind == RPC_DELIVERY)
            delivered_ids[++delivery_count] = CONTAINER_OF(rpc, struct delivery, rpc)->id;
        if (rpc->kind == RPC_TRANSACTION) {
            last_reply = r->reply;
            for (uint32_t i = 0; i < r->transaction->send_count && i < 4; i++)
                sent_ids[i] = r->transaction->sends[i].id;
        }
        rpc_free(rpc);
    }
}

/* Passes the transaction to the broker and begins the next one. */
static void
submit(void)
{
    last_reply.code = UINT16_MAX;
    world_send(w, transaction_request_new(t, CONN, slice_of(NULL, 0)));
    begin();
}

/* Returns the result code of the transaction. */
static unsigned
commit(void)
{
    submit();
    read_output();
    return last_reply.code;
}

static unsigned
try_add(const char *name, const struct publish_parts *parts)
{
    struct transaction_target target = {.name_size = (uint16_t)strlen(name)};
    struct publish_fields publish = {.fields = message_fields_default()};
    memcpy(target.name, name, target.name_size);
    publish.counted_bytes = (uint32_t)parts->body.size;
    return publish_set_parts(&publish, parts) ? transaction_add_send(t, &target, &publish)
                                              : FAILURE_NO_MEMORY;
}

/* Adds a small message, and returns its fields for the caller to change. */
static struct publish_fields *
add(const char *name, const char *dedup, const char *kind)
{
    struct publish_parts parts = {.body = slice_from_text("body"),
                                  .dedup = slice_from_text(dedup),
                                  .labels.kind = slice_from_text(kind)};
    ck_assert_uint_eq(try_add(name, &parts), 0);
    return &t->sends[t->send_count - 1].publish;
}

static void
add_many(const char *name, int count)
{
    for (int i = 0; i < count; i++)
        add(name, "", "");
}

static void
settle(uint32_t client, uint32_t delivery, enum outcome outcome)
{
    struct settle_fields fields = {.id = delivered_ids[delivery],
                                   .has_id = true,
                                   .outcome = outcome,
                                   .delivery_seq = delivery};
    ck_assert_uint_eq(transaction_add_settlement(t, client, &fields), 0);
}

static uint64_t
count_in(const char *name)
{
    return news_queue(&n, name)->counts.messages;
}

/* Attaches a link to "demo" and delivers `count` new messages to it. */
static void
deliver(int count)
{
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(CONN, LINK));
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .key = KEY_ANONYMOUS};
    world_send(w, r);
    r = world_request(RPC_CAPACITY, rpc_client_id(CONN, LINK));
    r->credit.limit = 7;
    world_send(w, r);
    add_many("demo", count);
    ck_assert_uint_eq(commit(), 0);
    ck_assert_uint_eq(delivery_count, (unsigned)count);
}

static void
bind_queue(const char *topic, const char *queue, const char *filter)
{
    struct subscription_options options = {.language =
                                               filter[0] == '\0' ? FILTER_NONE : FILTER_LABELS,
                                           .filter = slice_from_text(filter)};
    ck_assert_uint_eq(broker_bind(w->b, news_queue(&n, topic), slice_from_text(queue), &options, 0),
                      0);
}

/* Creates an access key with one quota, and makes it the credential of the current transaction. */
static struct credential
use_key(const char *rules, enum quota_id quota, uint64_t value)
{
    uint64_t batch;
    struct record_access access = {
        .id = slice_from_text("SHOP"),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text(rules),
    };
    quota_set(&access.quotas, quota, value);
    ck_assert_int_eq(broker_set_access(w->b, &access, &batch), ST_OK);
    return t->credential = (struct credential){access_find(w->state, access.id)->fields.number, 1};
}

/* The topic "news" has an archive, and the topic "sport" has none. */
static void
setup(void)
{
    struct queue_spec spec;
    memset(&n, 0, sizeof n);
    delivery_count = 0;
    fixture_begin(w);
    create_queue(w, "out");
    ck_assert_uint_eq(news_create_topic(&n), 0);
    world_spec(&spec, "sport");
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    ck_assert_uint_eq(broker_create_topic(w->b, &spec), 0);
    begin();
}

static void
teardown(void)
{
    transaction_free(t);
    fixture_end(w);
}

START_TEST(all_parts_are_in_one_entry_and_no_output_precedes_its_commit)
{
    bool is_sync;
    deliver(3);
    bind_queue("sport", "out", "");
    read_output();
    add_many("out", 5000); /* These records exceed LIMIT_ENTRY_CLOSE_BYTES. */
    add("topics/sport", "", "")->fields.durability = 2;
    settle(LINK, 1, OUTCOME_ACK);
    settle(LINK, 2, OUTCOME_REJECT);
    settle(LINK, 3, OUTCOME_RELEASE);
    submit();
    ck_assert_uint_eq(world_drain(w), 0);
    ck_assert_ptr_nonnull(world_submit(w, &is_sync));
    ck_assert(is_sync && world_commit_one(w));
    const struct queue *demo = state_queue_by_name(w->other, slice_from_text("demo"));
    ck_assert_uint_eq(state_queue_by_name(w->other, slice_from_text("out"))->counts.messages, 5001);
    ck_assert(demo->counts.messages == 2 && demo->counts.dead == 1 && demo->counts.in_flight == 0);
    read_output();
    ck_assert_uint_eq(last_reply.code, 0);
    ck_assert_ptr_nonnull(queue_message(news_queue(&n, "out"), &sent_ids[3]));
    world_tick(w, 0); /* The transaction has used up its turn, so a timer redelivers. */
    read_output();
    ck_assert_uint_eq(delivery_count, 4);
}
END_TEST

START_TEST(an_uncommitted_transaction_is_rolled_back_completely)
{
    deliver(1);
    add("out", "", "");
    settle(LINK, 1, OUTCOME_ACK);
    submit();
    world_stop(w);
    ck_assert(count_in("demo") == 1 && count_in("out") == 0);
    world_lead(w);
}
END_TEST

START_TEST(a_delivery_that_has_ended_fails_the_whole_transaction)
{
    set_setting(w, SETTING_ACK_TIMEOUT_SECS, 5);
    deliver(1);
    add("out", "", "");
    settle(_i == 0 ? LINK + 1 : LINK, 1, OUTCOME_ACK);
    if (_i == 1)
        settle(LINK, 1, OUTCOME_RELEASE);
    if (_i == 2)
        world_tick(w, 5000); /* The link receives the message again. */
    if (_i == 3)
        broker_handle(w->b, &world_signal(RPC_CLOSED, rpc_client_id(CONN, LINK))->rpc);
    ck_assert_uint_eq(commit(), FAILURE_DELIVERY_ENDED);
    ck_assert(count_in("demo") == 1 && count_in("out") == 0);
    ck_assert_uint_eq(broker_transaction_totals(w->b).rejected, 1);
}
END_TEST

START_TEST(the_limits_of_a_queue_apply_to_the_sum_of_the_sends)
{
    deliver(1);
    news_set(&n, "out", _i == 0 ? SETTING_MAX_MESSAGES : SETTING_MAX_MESSAGES_MEMORY,
             _i == 0 ? 5000 : 5000 * (MESSAGE_COST_BYTES + 4));
    add_many("out", 5001);
    settle(LINK, 1, OUTCOME_ACK);
    ck_assert_uint_eq(commit(), _i == 0 ? FAILURE_QUEUE_FULL : FAILURE_QUEUE_MEMORY);
    ck_assert_uint_eq(last_reply.number, 5001);
    ck_assert(count_in("out") == 0 && news_queue(&n, "demo")->counts.in_flight == 1);
    add_many("out", 5000);
    settle(LINK, 1, OUTCOME_ACK);
    ck_assert_uint_eq(commit(), 0);
    ck_assert(count_in("out") == 5000 && count_in("demo") == 0);
}
END_TEST

START_TEST(copies_and_direct_sends_share_the_capacity_of_a_bound_queue)
{
    bind_queue("sport", "out", "goal ");
    news_set(&n, "out", SETTING_MAX_MESSAGES, 2);
    add("out", "", "");
    add("topics/sport", "", "goal");
    add(_i == 0 ? "out" : "topics/sport", "", "goal");
    ck_assert_uint_eq(commit(), FAILURE_QUEUE_FULL);
    ck_assert_uint_eq(count_in("out"), 0);
    add("topics/sport", "", "goal");
    add("topics/sport", "", "goal");
    add("topics/sport", "", "foul");
    ck_assert_uint_eq(commit(), 0);
    ck_assert_uint_eq(count_in("out"), 2);
}
END_TEST

START_TEST(a_full_subscription_of_a_topic_with_an_archive_falls_behind)
{
    bind_queue("news", "out", "");
    news_set(&n, "out", SETTING_MAX_MESSAGES, 2);
    add_many("topics/news", 5);
    ck_assert_uint_eq(commit(), 0);
    ck_assert_uint_eq(count_in("out"), 2);
    ck_assert(news_subscription(&n, "out")->fields.position.is_behind);
}
END_TEST

START_TEST(a_duplicate_gets_the_original_id_and_needs_no_capacity)
{
    news_set(&n, "out", SETTING_MAX_MESSAGES, 2);
    add("out", "a", "");
    add("out", "a", "");
    ck_assert_uint_eq(commit(), 0);
    struct uuid id = sent_ids[0];
    ck_assert(count_in("out") == 1 && uuid_compare(&sent_ids[1], &id) == 0);
    add("out", "b", "");
    add("out", "a", "");
    ck_assert_uint_eq(commit(), 0);
    ck_assert(count_in("out") == 2 && uuid_compare(&sent_ids[1], &id) == 0);
}
END_TEST

START_TEST(only_a_plain_publish_can_have_durability_0)
{
    news_set(&n, "out", SETTING_DEFAULT_DURABILITY, 0);
    add("out", "", "")->uses_default_durability = true;
    add("out", "", "")->fields.durability = 0;
    ck_assert_uint_eq(commit(), 0);
    t->is_plain_publish = true;
    add("out", "", "")->uses_default_durability = true;
    ck_assert_uint_eq(commit(), 0);
    ck_assert(count_in("out") == 3 && news_queue(&n, "out")->counts.durable == 2);
    ck_assert_uint_eq(broker_transaction_totals(w->b).committed, 1);
}
END_TEST

START_TEST(the_ack_of_a_synced_message_syncs_the_sends)
{
    bool is_sync;
    deliver(0);
    add("demo", "", "")->fields.durability = (uint8_t)_i;
    ck_assert_uint_eq(commit(), 0);
    add("out", "", "");
    settle(LINK, 1, OUTCOME_ACK);
    submit();
    ck_assert_ptr_nonnull(world_submit(w, &is_sync));
    ck_assert(is_sync == (_i == 2));
}
END_TEST

START_TEST(each_target_needs_the_publish_permission)
{
    use_key("out:publish demo:consume", QUOTA_PUBLISH_RATE, QUOTA_AUTO);
    add("out", "", "");
    add("demo", "", "");
    ck_assert_uint_eq(commit(), FAILURE_DENIED);
    ck_assert(last_reply.number == 2 && count_in("out") == 0);
    t->credential = (struct credential){KEY_FIRST + 100, 1}; /* A deleted key. */
    add("out", "", "");
    ck_assert_uint_eq(commit(), FAILURE_DENIED);
}
END_TEST

START_TEST(a_queue_password_allows_acks_but_no_sends)
{
    subscribe(w, CONN);
    send_text(w, "a", 0);
    delivered_ids[1] =
        CONTAINER_OF(tree_first(&world_queue(w)->messages), struct message, in_ids)->id;
    add("out", "", ""); /* The broker must ignore the credential in the request. */
    settle(0, 1, OUTCOME_ACK);
    ck_assert_uint_eq(commit(), FAILURE_DENIED);
    settle(0, 1, OUTCOME_ACK);
    ck_assert_uint_eq(commit(), 0);
    ck_assert(count_in("demo") == 0 && count_in("out") == 0);
}
END_TEST

START_TEST(the_storage_quota_applies_to_the_sum_over_all_queues)
{
    struct credential key = use_key("*:publish", QUOTA_STORED_BYTES, 10 * (MESSAGE_COST_BYTES + 4));
    add_many("out", 5);
    add_many("demo", 6);
    ck_assert_uint_eq(commit(), FAILURE_QUOTA_STORED_BYTES);
    t->credential = key;
    add_many("out", 5);
    add_many("demo", 5);
    ck_assert_uint_eq(commit(), 0);
}
END_TEST

START_TEST(a_transaction_may_overdraw_the_rate_quota_once)
{
    struct credential key = use_key("*:publish", QUOTA_PUBLISH_RATE, 10);
    add_many("out", 30);
    ck_assert_uint_eq(commit(), 0);
    t->credential = key;
    add_many("out", 1);
    ck_assert_uint_eq(commit(), FAILURE_QUOTA_PUBLISH_RATE);
    ck_assert_uint_eq(count_in("out"), 30);
}
END_TEST

START_TEST(a_missing_queue_is_created_only_if_the_target_allows_it)
{
    add("out", "", "");
    add("new", "", "");
    ck_assert_uint_eq(commit(), FAILURE_NO_QUEUE);
    add("new", "", "");
    t->targets[0].may_create = true;
    settle(LINK, 1, OUTCOME_ACK);
    ck_assert_uint_eq(commit(), FAILURE_DELIVERY_ENDED);
    ck_assert_ptr_null(news_queue(&n, "new"));
    add("new", "", "");
    t->targets[0].may_create = true;
    ck_assert_uint_eq(commit(), 0);
    ck_assert(count_in("new") == 1 && count_in("out") == 0);
}
END_TEST

/* The messages have every optional field, so their records are as long as possible. */
START_TEST(the_largest_transaction_fits_in_one_entry)
{
    static const uint8_t body[LIMIT_MESSAGE_BYTES];
    uint32_t count = 0;
    struct publish_parts parts = {.body = {body, _i == 0 ? 500 : sizeof body},
                                  .attributes = slice_from_text("{}"),
                                  .dedup = {(const uint8_t *)&count, sizeof count}};
    news_set(&n, "out", SETTING_MAX_MESSAGE_BYTES, sizeof body);
    read_output();
    for (; try_add("out", &parts) == 0; count++) {
        struct message_fields *f = &t->sends[count].publish.fields;
        f->attributes_kind = ATTRIBUTES_JSON;
        f->priority = 1;
        f->delay_rest_ms = 1;
        f->ttl_ms = UINT32_MAX;
    }
    ck_assert_uint_eq(count, _i == 0 ? LIMIT_TRANSACTION_SENDS : 1);
    size_t size_bytes = t->size_bytes;
    submit();
    ck_assert_uint_le(broker_open_bytes(w->b) + count * UUID_SIZE, size_bytes);
    read_output();
    ck_assert(last_reply.code == 0 && count_in("out") == count);
}
END_TEST

START_TEST(a_transaction_with_too_many_copies_is_rejected)
{
    char name[16];
    for (int i = 0; i < 100; i++) {
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(w, name);
        bind_queue("sport", name, "goal ");
    }
    add_many("topics/sport", LIMIT_TRANSACTION_COPIES / 100 + 1);
    ck_assert_uint_eq(commit(), FAILURE_TRANSACTION_SIZE);
    add_many("topics/sport", LIMIT_TRANSACTION_COPIES / 100);
    ck_assert_uint_eq(commit(), 0);
}
END_TEST

START_TEST(the_builder_limits_targets_and_settlements)
{
    char name[16];
    uint32_t count = 0;
    do
        (void)snprintf(name, sizeof name, "q%u", count++);
    while (try_add(name, &(struct publish_parts){.body = slice_from_text("a")}) == 0);
    ck_assert_uint_eq(t->target_count, LIMIT_TRANSACTION_TARGETS);
    add("q0", "", "");
    while (transaction_add_settlement(
               t, LINK, &(struct settle_fields){.reason = reason_new(slice_from_text("why"))}) == 0)
        ;
    ck_assert_uint_eq(t->settlement_count, LIMIT_TRANSACTION_SETTLEMENTS);
}
END_TEST

Suite *
suite_transaction(void)
{
    Suite *s = suite_create("transaction");
    TCase *c = tcase_create("transaction");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_test(c, all_parts_are_in_one_entry_and_no_output_precedes_its_commit);
    tcase_add_test(c, an_uncommitted_transaction_is_rolled_back_completely);
    tcase_add_loop_test(c, a_delivery_that_has_ended_fails_the_whole_transaction, 0, 4);
    tcase_add_loop_test(c, the_limits_of_a_queue_apply_to_the_sum_of_the_sends, 0, 2);
    tcase_add_loop_test(c, copies_and_direct_sends_share_the_capacity_of_a_bound_queue, 0, 2);
    tcase_add_test(c, a_full_subscription_of_a_topic_with_an_archive_falls_behind);
    tcase_add_test(c, a_duplicate_gets_the_original_id_and_needs_no_capacity);
    tcase_add_test(c, only_a_plain_publish_can_have_durability_0);
    tcase_add_loop_test(c, the_ack_of_a_synced_message_syncs_the_sends, 1, 3);
    tcase_add_test(c, each_target_needs_the_publish_permission);
    tcase_add_test(c, a_queue_password_allows_acks_but_no_sends);
    tcase_add_test(c, the_storage_quota_applies_to_the_sum_over_all_queues);
    tcase_add_test(c, a_transaction_may_overdraw_the_rate_quota_once);
    tcase_add_test(c, a_missing_queue_is_created_only_if_the_target_allows_it);
    tcase_add_loop_test(c, the_largest_transaction_fits_in_one_entry, 0, 2);
    tcase_add_test(c, a_transaction_with_too_many_copies_is_rejected);
    tcase_add_test(c, the_builder_limits_targets_and_settlements);
    suite_add_tcase(s, c);
    return s;
}
