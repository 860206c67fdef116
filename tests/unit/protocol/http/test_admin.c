/* Tests of admin/http_api, and of the server's responses in pieces: the test plays the core. */
#include "admin/http_api.h"
#include "tests/unit/protocol/http/rig.h"

#define HEADER  "Host: h\r\nAuthorization: Bearer anna:secret\r\n\r\n"
#define CONTROL "POST /v1/control HTTP/1.1\r\n" HEADER

static struct rig r;
static struct access_keys *keys;

static void
setup(void)
{
    const struct http_handler *protocol = admin_http_handler();
    rig_init(&r);
    http_context_fini(&r.site);
    http_context_init(&r.site, &protocol, 1, NULL, 7);
    r.io.keys = keys = access_keys_new(1);
    keys->keys[0] = (struct access_key){
        .id = "anna", .id_size = 4, .secret = {"secret"}, .secret_size = {6}};
}

static void
teardown(void)
{
    rig_fini(&r);
    access_keys_put(keys);
}

/* Answers the inquiry that must be with the core. Gives what the client gets behind a head. */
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
    return strncmp(written, "HTTP/1.1 200", 12) == 0 ? strstr(written, "\r\n\r\n") + 4
                                                     : written;
}

START_TEST(the_next_piece_is_asked_for_when_the_last_was_taken)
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

START_TEST(who_takes_nothing_is_cut_off_and_the_core_is_told)
{
    rig_send_text(&r, CONTROL);
    (void)reply("first", true);
    http_conn_tick(r.conn, false, &r.io);
    r.io.now_ms += LIMIT_STREAM_STUCK_MS;
    http_conn_tick(r.conn, false, &r.io);
    ck_assert(http_conn_is_over(r.conn));
    ck_assert_str_eq(rig_written(&r), "");
    http_conn_close(r.conn, &r.io);
    r.conn = NULL;
    ck_assert_int_eq(((struct rpc_msg *)(void *)r.to_core.first)->kind, RPC_CLOSED);
}
END_TEST

START_TEST(an_old_client_gets_no_chunks)
{
    rig_send_text(&r, "POST /v1/control HTTP/1.0\r\nContent-Length: 0\r\nConnection: "
                      "keep-alive\r\n" HEADER);
    ck_assert_str_eq(reply("all", false), "all");
    ck_assert(http_conn_is_over(r.conn));
}
END_TEST

START_TEST(a_watch_asks_once_a_second_while_its_secret_is_good)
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
    ck_assert(r.to_core.first == NULL && http_conn_is_over(r.conn));
}
END_TEST

START_TEST(a_key_that_comes_a_moment_later_is_good)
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
    tcase_add_test(tc, the_next_piece_is_asked_for_when_the_last_was_taken);
    tcase_add_test(tc, who_takes_nothing_is_cut_off_and_the_core_is_told);
    tcase_add_test(tc, an_old_client_gets_no_chunks);
    tcase_add_test(tc, a_watch_asks_once_a_second_while_its_secret_is_good);
    tcase_add_test(tc, a_key_that_comes_a_moment_later_is_good);
    tcase_add_test(tc, a_wrong_secret_never_reaches_the_core);
    suite_add_tcase(suite, tc);
    return suite;
}
