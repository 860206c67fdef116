/* Tests batches of publishes and acks in the broker. The simulator covers their failovers. */
#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/gateways.h"
#include "rpc/client_batch.h"
#include "rpc/encoding.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#define PUBLISHER  1
#define SUBSCRIBER 2

static struct world w;
static uint16_t origin;
static struct request *last_reply; /* The reply to the last batch, or NULL. */
static uint32_t delivery_count;

static void
read_output(void)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        delivery_count += rpc->kind == RPC_DELIVERY;
        if (rpc->kind != RPC_BATCH) {
            rpc_free(rpc);
            continue;
        }
        rpc_free((struct rpc_msg *)(void *)last_reply);
        last_reply = CONTAINER_OF(rpc, struct request, rpc);
    }
}

static void
commit(void)
{
    world_commit(&w);
    read_output();
    ck_assert_pstr_eq(world_check(&w), NULL);
}

/* The clients belong to a gateway, because the broker logs only the replies for gateways. */
static void
log_in(uint64_t conn, enum login_role role)
{
    struct request *r = world_login(&w, conn, role);
    r->rpc.origin = origin;
    r->login->has_capacity = true;
    r->login->capacity = 2;
    world_log_in(&w, r, true);
    commit();
}

static void
set_up(void)
{
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    spec.settings[SETTING_MAX_MESSAGES] = 4;
    world_create(&w, &spec);
    origin = broker_open_origin(w.b, 77);
    delivery_count = 0;
    log_in(PUBLISHER, ROLE_PUBLISHER);
}

static void
tear_down(void)
{
    rpc_free((struct rpc_msg *)(void *)last_reply);
    last_reply = NULL;
    world_fini(&w);
}

/* Returns a batch with one publish for each digit, which is its durability. */
static struct request *
publishes(uint64_t conn, const char *durabilities)
{
    struct slice digits = slice_from_text(durabilities);
    struct request *r = client_batch_request_new(conn, true, (uint32_t)digits.size);
    r->rpc.origin = origin;
    for (size_t i = 0; i < digits.size; i++) {
        r->batch->publishes[i].body = world_body("body", NULL);
        r->batch->publishes[i].fields = message_fields_default();
        r->batch->publishes[i].fields.durability = (uint8_t)(digits.data[i] - '0');
    }
    return r;
}

START_TEST(mixed_durabilities_share_one_synced_entry_for_which_the_reply_waits)
{
    bool is_sync = false;
    world_send(&w, publishes(PUBLISHER, "120"));
    ck_assert_ptr_nonnull(world_submit(&w, &is_sync));
    ck_assert(is_sync);
    ck_assert_ptr_null(world_submit(&w, &is_sync));
    read_output();
    ck_assert_ptr_null(last_reply);
    commit();
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_ptr_nonnull(queue_message(world_queue(&w), &last_reply->batch->entries[i].id));
}
END_TEST

START_TEST(each_rejected_publish_has_its_own_code_and_is_counted)
{
    static const unsigned codes[] = {0, FAILURE_KEY, 0, 0, 0, FAILURE_QUEUE_FULL};
    struct request *r = publishes(PUBLISHER, "111111");
    r->batch->entries[1].parser_code = FAILURE_KEY;
    world_send(&w, r);
    commit();
    for (uint32_t i = 0; i < 6; i++)
        ck_assert_uint_eq(client_batch_code(last_reply, i), codes[i]);
    ck_assert_uint_eq(world_queue(&w)->totals.rejected[REJECTED_INVALID], 1);
    ck_assert_uint_eq(world_queue(&w)->totals.rejected[REJECTED_MAX_MESSAGES], 1);
    ck_assert_uint_eq(w.b->refusals[FAILURE_QUEUE_FULL - FAILURE_FIRST], 1);
}
END_TEST

START_TEST(a_length_limit_does_not_count_the_entries_that_a_consumer_takes)
{
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_REJECT);
    set_setting(&w, SETTING_MAX_LENGTH, 1);
    log_in(SUBSCRIBER, ROLE_SUBSCRIBER);
    world_send(&w, publishes(PUBLISHER, _i == 0 ? "1111" : "0000"));
    commit();
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_uint_eq(client_batch_code(last_reply, i), i < 3 ? 0 : FAILURE_LENGTH_LIMIT);
    ck_assert_uint_eq(delivery_count, 2);
}
END_TEST

START_TEST(acks_free_capacity_and_fail_for_messages_that_are_not_in_flight)
{
    static const uint32_t messages[] = {1, 2, 0, 1};
    log_in(SUBSCRIBER, ROLE_SUBSCRIBER);
    world_send(&w, publishes(PUBLISHER, "1111"));
    commit();
    ck_assert_uint_eq(delivery_count, 2);
    struct request *r = client_batch_request_new(SUBSCRIBER, false, 4);
    r->rpc.origin = origin;
    for (uint32_t i = 0; i < 4; i++)
        r->batch->entries[i].id = last_reply->batch->entries[messages[i]].id;
    world_send(&w, r);
    commit();
    for (uint32_t i = 0; i < 4; i++)
        ck_assert_uint_eq(client_batch_code(last_reply, i), i % 2 ? FAILURE_NO_MESSAGE : 0);
    ck_assert_uint_eq(delivery_count, 4);
}
END_TEST

START_TEST(a_subscriber_cannot_publish_in_a_batch)
{
    log_in(SUBSCRIBER, ROLE_SUBSCRIBER);
    world_send(&w, publishes(SUBSCRIBER, "1"));
    commit();
    ck_assert_uint_eq(client_batch_code(last_reply, 0), FAILURE_INTERNAL);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

Suite *
suite_client_batch(void)
{
    Suite *s = suite_create("client_batch");
    TCase *c = tcase_create("client_batch");
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, mixed_durabilities_share_one_synced_entry_for_which_the_reply_waits);
    tcase_add_test(c, each_rejected_publish_has_its_own_code_and_is_counted);
    tcase_add_loop_test(c, a_length_limit_does_not_count_the_entries_that_a_consumer_takes, 0, 2);
    tcase_add_test(c, acks_free_capacity_and_fail_for_messages_that_are_not_in_flight);
    tcase_add_test(c, a_subscriber_cannot_publish_in_a_batch);
    suite_add_tcase(s, c);
    return s;
}
