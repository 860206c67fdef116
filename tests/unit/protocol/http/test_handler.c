/* Tests of protocol/http/http: what the sockets are told. */
#include "protocol/http/http.h"

#include "tests/unit/protocol/http/rig.h"

#define CALL "GET /call HTTP/1.1\r\nHost: h\r\n\r\n"

struct world {
    const struct protocol *protocol;
    struct access_keys *keys;
    struct stream_tick turn;
    struct stream stream;
    struct bytes spare; /* the thread's */
};

static uint64_t
number(void *context)
{
    (void)context;
    return 784111777000;
}

static struct access_keys *
newest_keys(void *context)
{
    return access_keys_get(((struct world *)context)->keys);
}

static void
world_init(struct world *w)
{
    static const struct http_handler *const protocols[] = {&rig_protocol};
    *w = (struct world){.protocol = http_protocol(), .keys = access_keys_new(0)};
    struct http_options options = {.handlers = protocols,
                                   .handler_count = 1,
                                   .wall_ms_cb = number,
                                   .random_cb = number,
                                   .keys_cb = newest_keys,
                                   .context = w};
    w->turn.now_ms = 1000;
    w->stream = (struct stream){.tick = &w->turn,
                                .number = 42,
                                .thread_context = w->protocol->thread_new(&options),
                                .pending_end = 1000000,
                                .coming_end = 1000000,
                                .out = {.spare = &w->spare}};
    ck_assert_ptr_nonnull(w->stream.thread_context);
    w->stream.state = w->protocol->open(&w->stream);
    ck_assert_ptr_nonnull(w->stream.state);
    ck_assert_uint_eq(w->stream.due_ms, 1000 + LIMIT_HTTP_IDLE_MS);
}

static void
world_fini(struct world *w)
{
    w->protocol->close(&w->stream);
    w->protocol->thread_free(w->stream.thread_context);
    rpc_list_free(&w->turn.to_core);
    output_fini(&w->stream.out);
    bytes_fini(&w->spare);
    ck_assert_uint_eq(atomic_load(&w->keys->refs), 1);
    access_keys_put(w->keys);
}

static size_t
take(struct world *w, const char *text)
{
    return w->protocol->parse(&w->stream, (uint8_t *)(uintptr_t)text, strlen(text));
}

static struct rpc_msg *
take_rpc(struct world *w)
{
    struct rpc_msg *rpc = (struct rpc_msg *)(void *)w->turn.to_core.first;
    w->turn.to_core = (struct mail_list){NULL, NULL};
    return rpc;
}

static bool
has_written(struct world *w, const char *text)
{
    return strstr(text_of(output_begin(&w->stream.out)), text) != NULL;
}

START_TEST(a_client_is_known_by_its_first_call)
{
    struct world w;
    world_init(&w);
    ck_assert_uint_eq(take(&w, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"), 27);
    ck_assert(!w.stream.is_authenticated && has_written(&w, "GET / "));
    ck_assert_uint_eq(take(&w, CALL), strlen(CALL));
    ck_assert(w.stream.is_authenticated && stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, take_rpc(&w));
    ck_assert(has_written(&w, "204 No Content"));
    ck_assert_uint_eq(w.stream.pending_requests, 0);
    world_fini(&w);
}
END_TEST

START_TEST(the_socket_rests_while_a_request_waits_behind_another)
{
    struct world w;
    world_init(&w);
    ck_assert_uint_eq(take(&w, CALL CALL), strlen(CALL));
    ck_assert(!stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, take_rpc(&w));
    ck_assert(stream_may_request(&w.stream));
    ck_assert_uint_eq(take(&w, CALL), strlen(CALL));
    world_fini(&w); /* the core is told of the second one's end */
}
END_TEST

START_TEST(a_call_with_a_large_reply_waits_for_a_reservation)
{
    struct world w;
    world_init(&w);
    take(&w, "GET /call/peek HTTP/1.1\r\nHost: h\r\n\r\n");
    ck_assert_ptr_null(take_rpc(&w));
    ck_assert_uint_eq(w.stream.large_reply_bytes, LIMIT_RECEIVE_BYTES);
    ck_assert(!stream_may_request(&w.stream));
    struct rpc_msg *request = w.stream.large_request;
    w.stream.large_request = NULL;
    w.protocol->deliver(&w.stream, request);
    ck_assert(has_written(&w, "204 No Content") && stream_may_request(&w.stream));
    world_fini(&w);
}
END_TEST

START_TEST(a_node_that_stops_tells_who_waits)
{
    struct world w;
    world_init(&w);
    take(&w, CALL);
    w.protocol->end(&w.stream, CLOSE_REASON_STOPPING);
    ck_assert(has_written(&w, "503 Service Unavailable"));
    ck_assert_int_eq(w.stream.ending, ENDING_CLOSE_HANDSHAKE);
    world_fini(&w);
    world_init(&w);
    w.protocol->end(&w.stream, CLOSE_REASON_STOPPING);
    ck_assert_uint_eq(output_unsent_bytes(&w.stream.out), 0);
    world_fini(&w);
}
END_TEST

START_TEST(a_request_that_stops_half_way_ends_in_time)
{
    struct world w;
    world_init(&w);
    take(&w, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nabc");
    ck_assert_uint_gt(w.stream.partial.held_bytes, 0);
    w.turn.now_ms = w.stream.due_ms - 1;
    w.protocol->tick(&w.stream);
    ck_assert_int_eq(w.stream.ending, ENDING_NONE);
    w.turn.now_ms++;
    w.protocol->tick(&w.stream);
    ck_assert(has_written(&w, "408 Request Timeout"));
    ck_assert_int_eq(w.stream.ending, ENDING_CLOSE_HANDSHAKE);
    world_fini(&w);
}
END_TEST

START_TEST(a_long_request_counts_from_its_head_to_its_answer)
{
    static char body[20001];
    struct world w;
    world_init(&w);
    memset(body, 'x', sizeof body - 1);
    take(&w, "POST /call HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n");
    ck_assert_uint_gt(w.stream.partial.max_bytes, 20000);
    ck_assert_uint_eq(w.stream.partial.since_ms, w.turn.now_ms);
    take(&w, body);
    ck_assert_uint_eq(w.stream.partial.max_bytes + w.stream.partial.since_ms, 0);
    ck_assert_uint_eq(w.stream.pending_bytes, 20000);
    ck_assert(!stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, take_rpc(&w));
    ck_assert_uint_eq(w.stream.pending_bytes, 0);
    ck_assert(stream_may_request(&w.stream));
    world_fini(&w);
}
END_TEST

START_TEST(a_preauth_is_answered_only_so_many_times)
{
    for (int is_known = 0; is_known <= 1; is_known++) {
        struct world w;
        world_init(&w);
        if (is_known) {
            take(&w, CALL);
            w.protocol->deliver(&w.stream, take_rpc(&w));
        }
        for (int i = 0; i < LIMIT_HTTP_PREAUTH_REQUESTS; i++) {
            ck_assert_int_eq(w.stream.ending, ENDING_NONE);
            take(&w, "GET / HTTP/1.1\r\nHost: h\r\n\r\n");
        }
        ck_assert_int_eq(w.stream.ending,
                         is_known ? ENDING_NONE : ENDING_CLOSE_HANDSHAKE);
        world_fini(&w);
    }
}
END_TEST

START_TEST(who_speaks_without_tls_is_told)
{
    struct world w;
    world_init(&w);
    w.protocol->end(&w.stream, CLOSE_REASON_NO_TLS);
    ck_assert(has_written(&w, "This port wants https://."));
    world_fini(&w);
}
END_TEST

Suite *
suite_protocol(void)
{
    const TTest *const tests[] = {
        a_client_is_known_by_its_first_call,
        the_socket_rests_while_a_request_waits_behind_another,
        a_node_that_stops_tells_who_waits,
        a_call_with_a_large_reply_waits_for_a_reservation,
        a_request_that_stops_half_way_ends_in_time,
        a_long_request_counts_from_its_head_to_its_answer,
        a_preauth_is_answered_only_so_many_times,
        who_speaks_without_tls_is_told,
    };
    return suite_of("door", tests, COUNT_OF(tests));
}
