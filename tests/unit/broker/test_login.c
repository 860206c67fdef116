/* Tests logins: the password verifications that the broker requests, and its handling
 * of their results. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/world.h"

#include <string.h>

static struct world w;

static void
setup(void)
{
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    world_create(&w, &spec);
}

static void
teardown(void)
{
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}

static struct request *
named_login(uint64_t conn)
{
    struct request *r = world_login(&w, conn, ROLE_PUBLISHER);
    memcpy(r->login->username, "anna", 4);
    r->login->username_size = 4;
    memcpy(r->login->password, "secret", 6);
    r->login->source[0] = 6;
    r->login->password_size = 6;
    return r;
}

START_TEST(a_password_is_verified_against_its_roles_login)
{
    world_send(&w, named_login(1));
    struct verify verify;
    ck_assert(broker_take_verify(w.b, &verify));
    ck_assert_uint_eq(verify.conn, 1);
    ck_assert_uint_eq(verify.queue, world_queue(&w)->number);
    struct login_secret stored = queue_login(world_queue(&w), ROLE_PUBLISHER);
    ck_assert_mem_eq(verify.secret.hash, stored.hash, LOGIN_HASH_BYTES);
    ck_assert(slice_equal(verify.username, slice_from_text("anna")));
    ck_assert(slice_equal(verify.password, slice_from_text("secret")));
    ck_assert_uint_eq(verify.source[0], 6);
    ck_assert(!broker_take_verify(w.b, &verify));
    broker_verified(w.b, 1, true);
    broker_verified(w.b, 1, true); /* A second result is ignored. */
    ck_assert_uint_eq(world_drain(&w), 1);
}
END_TEST

START_TEST(a_password_is_wiped_once_it_is_verified)
{
    struct request *r = named_login(1);
    world_log_in(&w, r, true);
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc = world_rpc(&w, &outgoing);
    ck_assert_ptr_eq(rpc, &r->rpc);
    char zero[LIMIT_PASSWORD_BYTES] = {0};
    ck_assert_int_eq(memcmp(r->login->password, zero, sizeof zero), 0);
    rpc_free(rpc);
}
END_TEST

START_TEST(results_for_closed_connections_are_ignored)
{
    world_send(&w, named_login(1));
    world_send(&w, named_login(2));
    struct verify verify;
    ck_assert(broker_take_verify(w.b, &verify));
    broker_handle(w.b, &world_signal(RPC_CLOSED, 1)->rpc);
    /* The password verification of connection 2 has not started. */
    broker_handle(w.b, &world_signal(RPC_CLOSED, 2)->rpc);
    ck_assert(!broker_take_verify(w.b, &verify));
    broker_verified(w.b, 1, true);
    broker_verified(w.b, 99, false);
    ck_assert_uint_eq(world_drain(&w), 0);
    broker_handle(w.b, &world_signal(RPC_CLOSED, 1)->rpc);
    broker_handle(w.b, &world_signal(RPC_PROGRESS, 1)->rpc);
}
END_TEST

START_TEST(a_login_rejected_under_overload_can_be_retried)
{
    struct request *r = named_login(1);
    world_send(&w, r);
    broker_not_verified(w.b, 2); /* An unknown connection. */
    broker_not_verified(w.b, 1);
    broker_not_verified(w.b, 1); /* A second result is ignored. */
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc = world_rpc(&w, &outgoing);
    ck_assert_ptr_eq(rpc, &r->rpc);
    ck_assert_uint_eq(r->reply.code, FAILURE_LOGINS);
    ck_assert_int_eq(r->reply.after, AFTER_CLOSE);
    rpc_free(rpc);
    ck_assert_uint_eq(world_drain(&w), 0);
    world_log_in(&w, named_login(2), true);
    world_drain(&w);
}
END_TEST

START_TEST(a_request_before_the_logins_reply_does_nothing)
{
    world_send(&w, named_login(1));
    struct request *r = world_request(RPC_PUBLISH, 1);
    r->publish.body = world_body("x", NULL);
    r->publish.fields.durability = 1;
    world_send(&w, r);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
    ck_assert_uint_eq(world_drain(&w), 0);
}
END_TEST

START_TEST(a_second_login_closes_the_connection)
{
    world_log_in(&w, named_login(1), true);
    world_drain(&w);
    world_send(&w, named_login(1));
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc = world_rpc(&w, &outgoing);
    ck_assert_int_eq(rpc->kind, RPC_CLOSE);
    rpc_free(rpc);
}
END_TEST

START_TEST(a_malformed_login_is_rejected_without_verifying_the_password)
{
    for (uint16_t code = FAILURE_JSON; code <= FAILURE_QUEUE_TYPE; code++) {
        struct request *r = named_login(code);
        r->code = code;
        world_send(&w, r);
        struct verify verify;
        ck_assert(!broker_take_verify(w.b, &verify));
        struct mail_list outgoing = {NULL, NULL};
        struct rpc_msg *rpc = world_rpc(&w, &outgoing);
        ck_assert_ptr_eq(rpc, &r->rpc);
        ck_assert_uint_eq(r->reply.code, code);
        ck_assert_int_eq(r->reply.after, AFTER_CLOSE);
        rpc_free(rpc);
    }
}
END_TEST

START_TEST(new_credentials_take_effect_immediately)
{
    struct record_login_set set = {.role = ROLE_PUBLISHER};
    memcpy(set.login.username, "berta", 5);
    set.login.username_size = 5;
    uint64_t number;
    struct slice name = slice_from_text("demo");
    ck_assert_int_eq(broker_set_login(w.b, name, &set, &number, NULL), ST_OK);
    world_send(&w, named_login(1));
    struct verify verify;
    ck_assert(broker_take_verify(w.b, &verify));
    ck_assert_uint_eq(verify.secret.username_size, 5);
    broker_verified(w.b, 1, false);
    /* The login is rejected only after the change of credentials has committed. */
    ck_assert_uint_eq(world_drain(&w), 0);
    world_commit(&w);
    ck_assert_uint_eq(world_drain(&w), 1);
}
END_TEST

Suite *
suite_login(void)
{
    Suite *suite = suite_create("login");
    TCase *tc = tcase_create("login");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_password_is_verified_against_its_roles_login);
    tcase_add_test(tc, a_password_is_wiped_once_it_is_verified);
    tcase_add_test(tc, results_for_closed_connections_are_ignored);
    tcase_add_test(tc, a_login_rejected_under_overload_can_be_retried);
    tcase_add_test(tc, a_request_before_the_logins_reply_does_nothing);
    tcase_add_test(tc, a_second_login_closes_the_connection);
    tcase_add_test(tc, a_malformed_login_is_rejected_without_verifying_the_password);
    tcase_add_test(tc, new_credentials_take_effect_immediately);
    suite_add_tcase(suite, tc);
    return suite;
}
