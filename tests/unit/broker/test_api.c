/* Tests of calls: what a call owns goes with it. */
#include "rpc/api_request.h"

#include "tests/unit/broker/suites.h"

#include "base/mem.h"

START_TEST(a_call_names_its_queue_and_who_gets_the_reply)
{
    struct call *call = call_new(CALL_RECEIVE, 42, slice_from_text("orders"), 10);
    ck_assert_ptr_nonnull(call);
    ck_assert_int_eq(call->parcel.kind, PARCEL_CALL);
    ck_assert_uint_eq(call->parcel.conn, 42);
    ck_assert_int_eq(call->verb, CALL_RECEIVE);
    ck_assert_uint_eq(call->entries, 10);
    ck_assert(slice_equal(slice_of(call->queue, call->queue_size),
                          slice_from_text("orders")));
    ck_assert_ptr_null(call->send);
    parcel_free(&call->parcel);
}
END_TEST

START_TEST(a_call_without_memory_is_null_and_leaks_nothing)
{
    for (uint64_t nth = 1; nth <= 2; nth++) {
        mem_fail_at(nth);
        ck_assert_ptr_null(call_new(CALL_SEND, 1, slice_of("q", 1), CALL_ENTRIES));
        mem_fail_at(0);
    }
}
END_TEST

START_TEST(a_call_gives_back_all_that_was_asked_and_answered)
{
    struct blob *body = blob_copy(slice_from_text("hello"));
    struct call *call = call_new(CALL_SEND, 1, slice_of("q", 1), 2);
    ck_assert_ptr_nonnull(call);
    call->send[0].publish.body = blob_get(body);
    call->send[1].publish.body = blob_get(body);
    call->messages = mem_calloc(3, sizeof *call->messages);
    call->message_count = 3;
    call->messages[2].body = blob_get(body); /* a door took the others */
    call->info = mem_calloc(1, sizeof *call->info);
    call->runs = mem_calloc(1, sizeof *call->runs);
    bytes_put_text(&call->names, "\1q");
    ck_assert_uint_eq(atomic_load(&body->refs), 4);
    parcel_free(&call->parcel);
    ck_assert_uint_eq(atomic_load(&body->refs), 1);
    blob_put(body);
}
END_TEST

Suite *
suite_call(void)
{
    Suite *suite = suite_create("call");
    TCase *tcase = tcase_create("call");
    tcase_add_test(tcase, a_call_names_its_queue_and_who_gets_the_reply);
    tcase_add_test(tcase, a_call_without_memory_is_null_and_leaks_nothing);
    tcase_add_test(tcase, a_call_gives_back_all_that_was_asked_and_answered);
    suite_add_tcase(suite, tcase);
    return suite;
}
