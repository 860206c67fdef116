/* Tests the allocation and freeing of RPC messages, and the table of failure codes. */
#include "rpc/rpc.h"

#include "tests/unit/broker/suites.h"

#include "base/mem.h"

#include <string.h>

START_TEST(a_request_keeps_its_context_and_its_fields)
{
    struct slice context = slice_from_text("\"seven\"");
    struct request *r = request_new(RPC_LOGIN, 42, context);
    ck_assert_ptr_nonnull(r);
    ck_assert_uint_eq(r->rpc.conn, 42);
    ck_assert_int_eq(r->rpc.kind, RPC_LOGIN);
    ck_assert(slice_equal(slice_of(r->context, r->context_size), context));
    ck_assert_ptr_nonnull(r->login);
    ck_assert_uint_eq(r->code, 0);
    rpc_free(&r->rpc);
}
END_TEST

START_TEST(allocation_failure_returns_null_and_leaks_nothing)
{
    for (uint64_t nth = 1; nth <= 2; nth++) {
        mem_fail_at(nth);
        ck_assert_ptr_null(request_new(RPC_ADMIN, 1, slice_of("", 0)));
        mem_fail_at(0);
    }
    struct request *r = request_new(RPC_ADMIN, 1, slice_of("", 0));
    ck_assert_ptr_nonnull(r);
    rpc_free(&r->rpc);
}
END_TEST

START_TEST(freeing_an_rpc_message_releases_its_bodies)
{
    struct blob *body = blob_copy(slice_from_text("hello"));
    static const enum rpc_kind kinds[] = {RPC_LOGIN, RPC_PUBLISH, RPC_ADMIN, RPC_SETTLE};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        struct request *r = request_new(kinds[i], 1, slice_of("", 0));
        ck_assert_ptr_nonnull(r);
        if (kinds[i] == RPC_LOGIN)
            r->login->publish.body = blob_get(body);
        if (kinds[i] == RPC_PUBLISH)
            r->publish.body = blob_get(body);
        if (kinds[i] == RPC_ADMIN)
            r->admin->publish.body = blob_get(body);
        r->reply.shape = REPLY_MESSAGE;
        r->reply.rows = mem_calloc(1, sizeof *r->reply.rows);
        r->reply.rows->body = blob_get(body);
        r->reply.history = mem_calloc(2, sizeof *r->reply.history);
        r->reply.config = mem_calloc(2, sizeof *r->reply.config);
        rpc_free(&r->rpc);
    }
    struct delivery *d = mem_calloc(1, sizeof *d);
    d->rpc.kind = RPC_DELIVERY;
    d->body = blob_get(body);
    rpc_free(&d->rpc);
    ck_assert_uint_eq(atomic_load(&body->refs), 1);
    blob_put(body);
    rpc_free(NULL);
}
END_TEST

START_TEST(each_failure_has_a_unique_code_a_kind_and_a_text)
{
#define FAILURE_NUMBER(name, number, since, kind, text) number,
    static const unsigned numbers[] = {FAILURES(FAILURE_NUMBER)};
    unsigned before = FAILURE_FIRST - 1;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; before = numbers[i++])
        /* Strictly ascending codes are unique. */
        ck_assert_uint_lt(before, numbers[i]);
    ck_assert_uint_lt(before, FAILURE_END);
    ck_assert_str_eq(failure_text(100), "Invalid json.");
    ck_assert_int_eq(failure_kind(210), FAILURE_KIND_FULL);
    ck_assert_int_eq(failure_kind(699), FAILURE_KIND_SERVER);
    ck_assert_str_eq(failure_text(FAILURE_END), "Unknown failure.");
    /* These are codes from a later release. */
    ck_assert_int_eq(failure_kind(799), FAILURE_KIND_REQUEST);
    ck_assert_int_eq(failure_kind(800), FAILURE_KIND_LOGIN);
    ck_assert_int_eq(failure_kind(959), FAILURE_KIND_FULL);
    ck_assert_int_eq(failure_kind(FAILURE_END - 1), FAILURE_KIND_SERVER);
    ck_assert_str_eq(failure_text(899), "The request conflicts with the current state. A node "
                                        "with a newer release knows the details.");
}
END_TEST

Suite *
suite_rpc(void)
{
    Suite *suite = suite_create("rpc");
    TCase *tc = tcase_create("rpc");
    tcase_add_test(tc, a_request_keeps_its_context_and_its_fields);
    tcase_add_test(tc, allocation_failure_returns_null_and_leaks_nothing);
    tcase_add_test(tc, freeing_an_rpc_message_releases_its_bodies);
    tcase_add_test(tc, each_failure_has_a_unique_code_a_kind_and_a_text);
    suite_add_tcase(suite, tc);
    return suite;
}
