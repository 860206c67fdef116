/* Tests the allocation and freeing of API requests. */
#include "rpc/api_request.h"

#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "base/mem.h"

START_TEST(requests_see_a_size_limit_of_at_most_one_mebibyte)
{
    static struct world w;
    fixture_begin(&w);
    ck_assert_uint_eq(world_queue(&w)->settings[SETTING_MAX_MESSAGE_BYTES], SETTING_AUTO);
    struct api_request *request = demo_request(API_SEND, 1, 2);
    for (uint32_t i = 0; i < 2; i++) {
        fill_send(&request->send[i], "a");
        request->send[i].publish.counted_bytes = LIMIT_TEXT_MESSAGE_BYTES + i;
    }
    ck_assert_uint_eq(execute(&w, request)->results[0].code, 0);
    ck_assert_uint_eq(request->results[1].code, FAILURE_BODY_SIZE);
    ck_assert_uint_eq(request->results[1].max_bytes, LIMIT_TEXT_MESSAGE_BYTES);
    rpc_free(&request->rpc);

    /* A client may repeat the reported value when it creates the queue again. */
    request = demo_request(API_QUEUE_CREATE, 1, 0);
    request->settings[request->setting_count++] =
        (struct api_setting){.id = SETTING_MAX_MESSAGE_BYTES, .value = LIMIT_TEXT_MESSAGE_BYTES};
    ck_assert_uint_eq(execute(&w, request)->code, 0);
    rpc_free(&request->rpc);
    fixture_end(&w);
}
END_TEST

START_TEST(a_request_stores_its_queue_and_connection)
{
    struct api_request *api_request =
        api_request_new(API_RECEIVE, 42, slice_from_text("orders"), 10);
    ck_assert_ptr_nonnull(api_request);
    ck_assert_int_eq(api_request->rpc.kind, RPC_API_REQUEST);
    ck_assert_uint_eq(api_request->rpc.conn, 42);
    ck_assert_int_eq(api_request->operation, API_RECEIVE);
    ck_assert_uint_eq(api_request->entries, 10);
    ck_assert(slice_equal(slice_of(api_request->queue, api_request->queue_size),
                          slice_from_text("orders")));
    ck_assert_ptr_null(api_request->send);
    rpc_free(&api_request->rpc);
}
END_TEST

START_TEST(allocation_failure_returns_null_and_leaks_nothing)
{
    for (uint64_t nth = 1; nth <= 2; nth++) {
        mem_fail_at(nth);
        ck_assert_ptr_null(api_request_new(API_SEND, 1, slice_of("q", 1), API_ENTRIES));
        mem_fail_at(0);
    }
}
END_TEST

START_TEST(freeing_a_request_releases_its_inputs_and_results)
{
    struct blob *body = blob_copy(slice_from_text("hello"));
    struct api_request *api_request = api_request_new(API_SEND, 1, slice_of("q", 1), 2);
    ck_assert_ptr_nonnull(api_request);
    api_request->send[0].publish.body = blob_get(body);
    api_request->send[1].publish.body = blob_get(body);
    api_request->messages = mem_calloc(3, sizeof *api_request->messages);
    api_request->message_count = 3;
    /* The first two messages have no body, as if the HTTP handler had taken ownership
     * of those. */
    api_request->messages[2].body = blob_get(body);
    api_request->info = mem_calloc(1, sizeof *api_request->info);
    api_request->tasks = mem_calloc(1, sizeof *api_request->tasks);
    bytes_put_text(&api_request->names, "\1q");
    ck_assert_uint_eq(atomic_load(&body->refs), 4);
    rpc_free(&api_request->rpc);
    ck_assert_uint_eq(atomic_load(&body->refs), 1);
    blob_put(body);
}
END_TEST

Suite *
suite_api(void)
{
    Suite *suite = suite_create("api");
    TCase *tcase = tcase_create("api");
    tcase_add_test(tcase, requests_see_a_size_limit_of_at_most_one_mebibyte);
    tcase_add_test(tcase, a_request_stores_its_queue_and_connection);
    tcase_add_test(tcase, allocation_failure_returns_null_and_leaks_nothing);
    tcase_add_test(tcase, freeing_a_request_releases_its_inputs_and_results);
    suite_add_tcase(suite, tcase);
    return suite;
}
