/* Tests the admin HTTP API (admin/http_api) and streamed responses. The test acts as
 * the core. */
#include "admin/http_api.h"
#include "admin/sign_in.h"
#include "tests/unit/protocol/http/rig.h"

#define HEADER  "Host: h\r\nAuthorization: Bearer anna:secret\r\n\r\n"
#define CONTROL "POST /v1/control HTTP/1.1\r\n" HEADER

static struct rig r;
static struct access_keys *keys;

static void
setup(void)
{
    const struct http_handler *handler = admin_http_handler();
    rig_init(&r);
    http_context_fini(&r.context);
    http_context_init(&r.context, &handler, 1, NULL, 7);
    r.io.keys = keys = access_keys_new(1);
    keys->keys[0] =
        (struct access_key){.id = "anna", .id_size = 4, .secret = {"secret"}, .secret_size = {6}};
}

static void
teardown(void)
{
    rig_fini(&r);
    access_keys_put(keys);
}

/* Replies to the pending admin request and returns the client's new output, without the
 * header of a 200 response. */
static const char *
reply(const char *text, bool has_more)
{
    struct admin_request *q = (struct admin_request *)(void *)r.to_core.first;
    ck_assert(q != NULL && q->rpc.kind == RPC_ADMIN_REQUEST);
    r.to_core = (struct mail_list){NULL, NULL};
    q->status = 200;
    q->has_more = has_more;
    bytes_put_text(&q->reply, text);
    http_conn_deliver(r.conn, &q->rpc, &r.io);
    const char *written = rig_written(&r);
    return strncmp(written, "HTTP/1.1 200", 12) == 0 ? strstr(written, "\r\n\r\n") + 4 : written;
}

START_TEST(next_chunk_is_requested_after_the_previous_chunk_is_sent)
{
    rig_send_text(&r, CONTROL "POST /v1/key/self HTTP/1.1\r\n" HEADER);
    ck_assert_str_eq(reply("first", true), "5\r\nfirst\r\n");
    http_conn_tick(r.conn, false, &r.io);
    ck_assert(r.to_core.first == NULL && http_conn_wants_output_space(r.conn));
    http_conn_tick(r.conn, true, &r.io);
    ck_assert_str_eq(reply("last", false), "4\r\nlast\r\n0\r\n\r\n");
    rig_wait(&r, 0);
    ck_assert_str_eq(reply("{}", false), "{}\n");
}
END_TEST

START_TEST(stalled_stream_is_closed_and_reported_to_the_core)
{
    rig_send_text(&r, CONTROL);
    (void)reply("first", true);
    http_conn_tick(r.conn, false, &r.io);
    r.io.now_ms += LIMIT_STREAM_STUCK_MS;
    http_conn_tick(r.conn, false, &r.io);
    ck_assert(http_conn_has_ended(r.conn));
    ck_assert_str_eq(rig_written(&r), "");
    http_conn_close(r.conn, &r.io);
    r.conn = NULL;
    ck_assert_int_eq(((struct rpc_msg *)(void *)r.to_core.first)->kind, RPC_CLOSED);
}
END_TEST

START_TEST(http_1_0_client_gets_no_chunked_encoding)
{
    rig_send_text(&r, "POST /v1/control HTTP/1.0\r\nContent-Length: 0\r\nConnection: "
                      "keep-alive\r\n" HEADER);
    ck_assert_str_eq(reply("all", false), "all");
    ck_assert(http_conn_has_ended(r.conn));
}
END_TEST

START_TEST(watch_polls_once_a_second_while_its_secret_is_valid)
{
    rig_send_text(&r, "GET /v1/watch HTTP/1.1\r\n" HEADER);
    ck_assert_str_eq(reply("{}", true), "1a\r\nevent: overview\ndata: {}\n\n\r\n");
    keys->keys[0] = (struct access_key){.id = "anna",
                                        .id_size = 4,
                                        .secret = {"new", "secret"},
                                        .secret_size = {3, 6},
                                        .until_ms = r.io.wall_ms + 1};
    rig_wait(&r, 999);
    ck_assert_ptr_null(r.to_core.first);
    rig_wait(&r, 1);
    (void)reply("{}", true);
    r.io.wall_ms++;
    rig_wait(&r, 1000);
    ck_assert(r.to_core.first == NULL && http_conn_has_ended(r.conn));
}
END_TEST

START_TEST(watch_of_a_person_ends_after_a_minute)
{
    static struct sign_in_config config;
    config = (struct sign_in_config){.proxy_key = slice_from_text("anna"),
                                     .group_count = 1,
                                     .groups = {{slice_from_text("ops"), slice_from_text("anna")}}};
    r.context.handler_options = &config;
    rig_send_text(&r, "GET /v1/watch HTTP/1.1\r\nX-Forwarded-User: bob\r\n"
                      "X-Forwarded-Groups: ops\r\n" HEADER);
    (void)reply("{}", true);
    r.io.wall_ms += SIGN_IN_STREAM_MS - 1;
    rig_wait(&r, 1000);
    (void)reply("{}", true);
    r.io.wall_ms++;
    rig_wait(&r, 1000);
    ck_assert(r.to_core.first == NULL && http_conn_has_ended(r.conn));
    ck_assert_str_eq(rig_written(&r), "0\r\n\r\n");
}
END_TEST

START_TEST(proxy_is_refused_while_sign_in_is_off)
{
    /* The credentials are bob:anna:secret. */
    rig_send_text(&r, "GET /v1/watch HTTP/1.1\r\nHost: h\r\n"
                      "Authorization: Basic Ym9iOmFubmE6c2VjcmV0\r\n\r\n");
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "HTTP/1.1 403 "));
    ck_assert_ptr_null(r.to_core.first);
}
END_TEST

START_TEST(access_key_that_arrives_shortly_after_the_request_is_accepted)
{
    keys->count = 0;
    rig_send_text(&r, "POST /v1/key/self HTTP/1.1\r\n" HEADER);
    ck_assert(r.to_core.first == NULL && !http_conn_has_requested(r.conn));
    keys->count = 1;
    rig_wait(&r, 50);
    ck_assert_str_eq(reply("{}", false), "{}\n");
}
END_TEST

START_TEST(a_wrong_secret_never_reaches_the_core)
{
    keys->keys[0].secret[0][5] = 'x';
    rig_send_text(&r, CONTROL);
    for (int i = 0; i < 20; i++)
        rig_wait(&r, 50);
    ck_assert_ptr_nonnull(strstr(rig_written(&r), "HTTP/1.1 401 "));
    ck_assert(r.to_core.first == NULL && !http_conn_has_requested(r.conn));
}
END_TEST

Suite *
suite_admin(void)
{
    Suite *suite = suite_create("admin");
    TCase *tc = tcase_create("admin");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, next_chunk_is_requested_after_the_previous_chunk_is_sent);
    tcase_add_test(tc, stalled_stream_is_closed_and_reported_to_the_core);
    tcase_add_test(tc, http_1_0_client_gets_no_chunked_encoding);
    tcase_add_test(tc, watch_polls_once_a_second_while_its_secret_is_valid);
    tcase_add_test(tc, watch_of_a_person_ends_after_a_minute);
    tcase_add_test(tc, proxy_is_refused_while_sign_in_is_off);
    tcase_add_test(tc, access_key_that_arrives_shortly_after_the_request_is_accepted);
    tcase_add_test(tc, a_wrong_secret_never_reaches_the_core);
    suite_add_tcase(suite, tc);
    return suite;
}
