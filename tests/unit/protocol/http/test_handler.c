/* Tests the HTTP server through struct protocol, which is its interface to src/net:
 * backpressure, memory accounting, timeouts and closing. */
#include "protocol/http/http.h"

#include "tests/unit/protocol/http/rig.h"

#define API_GET "GET /call HTTP/1.1\r\nHost: h\r\n\r\n"

struct world {
    const struct protocol *protocol;
    struct access_keys *keys;
    struct stream_tick tick;
    struct stream stream;
    struct bytes spare; /* The thread's spare output buffer. */
    uint64_t tenant_pending_bytes;
};

static bool
admit(struct stream *s, uint64_t tenant)
{
    (void)s;
    (void)tenant;
    return true;
}

static uint64_t
tenant_pending_bytes(struct stream *s)
{
    return CONTAINER_OF(s, struct world, stream)->tenant_pending_bytes;
}

static const struct stream_ops ops = {.admit = admit, .tenant_pending_bytes = tenant_pending_bytes};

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
    static const struct http_handler *const handlers[] = {&rig_handler};
    *w = (struct world){.protocol = http_protocol(), .keys = access_keys_new(0)};
    struct http_options options = {.handlers = handlers,
                                   .handler_count = 1,
                                   .wall_ms_cb = number,
                                   .random_cb = number,
                                   .keys_cb = newest_keys,
                                   .context = w};
    w->tick.now_ms = 1000;
    w->stream = (struct stream){.ops = &ops,
                                .tick = &w->tick,
                                .number = 42,
                                .thread_context = w->protocol->thread_new(&options),
                                .pending_bytes_max = 1000000,
                                .expected_bytes_max = 1000000,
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
    rpc_list_free(&w->tick.to_core);
    output_fini(&w->stream.out);
    bytes_fini(&w->spare);
    ck_assert_uint_eq(atomic_load(&w->keys->refs), 1);
    access_keys_put(w->keys);
}

static size_t
feed(struct world *w, const char *text)
{
    return w->protocol->parse(&w->stream, (uint8_t *)(uintptr_t)text, strlen(text));
}

static struct rpc_msg *
pop_rpc(struct world *w)
{
    struct rpc_msg *rpc = (struct rpc_msg *)(void *)w->tick.to_core.first;
    w->tick.to_core = (struct mail_list){NULL, NULL};
    return rpc;
}

static bool
has_written(struct world *w, const char *text)
{
    return strstr(text_of(output_begin(&w->stream.out)), text) != NULL;
}

START_TEST(first_api_request_authenticates_the_connection)
{
    struct world w;
    world_init(&w);
    ck_assert_uint_eq(feed(&w, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"), 27);
    ck_assert(!w.stream.is_authenticated && has_written(&w, "GET / "));
    ck_assert_uint_eq(feed(&w, API_GET), strlen(API_GET));
    ck_assert(w.stream.is_authenticated && stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, pop_rpc(&w));
    ck_assert(has_written(&w, "204 No Content"));
    ck_assert_uint_eq(w.stream.pending_requests, 0);
    world_fini(&w);
}
END_TEST

START_TEST(reading_pauses_while_a_pipelined_request_waits)
{
    struct world w;
    world_init(&w);
    ck_assert_uint_eq(feed(&w, API_GET API_GET), strlen(API_GET));
    ck_assert(!stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, pop_rpc(&w));
    ck_assert(stream_may_request(&w.stream));
    ck_assert_uint_eq(feed(&w, API_GET), strlen(API_GET));
    /* Closing notifies the core, because the second request is pending. */
    world_fini(&w);
}
END_TEST

START_TEST(api_request_with_a_large_reply_waits_for_a_reservation)
{
    struct world w;
    world_init(&w);
    feed(&w, "GET /call/peek HTTP/1.1\r\nHost: h\r\n\r\n");
    ck_assert_ptr_null(pop_rpc(&w));
    ck_assert_uint_eq(w.stream.large_reply_bytes, LIMIT_RECEIVE_BYTES);
    ck_assert(!stream_may_request(&w.stream));
    struct rpc_msg *request = w.stream.large_request;
    w.stream.large_request = NULL;
    w.protocol->deliver(&w.stream, request);
    ck_assert(has_written(&w, "204 No Content") && stream_may_request(&w.stream));
    world_fini(&w);
}
END_TEST

START_TEST(stopping_node_sends_503_to_a_waiting_request)
{
    struct world w;
    world_init(&w);
    feed(&w, API_GET);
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

START_TEST(incomplete_request_times_out)
{
    struct world w;
    world_init(&w);
    feed(&w, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nabc");
    ck_assert_uint_gt(w.stream.partial.held_bytes, 0);
    w.tick.now_ms = w.stream.due_ms - 1;
    w.protocol->tick(&w.stream);
    ck_assert_int_eq(w.stream.ending, ENDING_NONE);
    w.tick.now_ms++;
    w.protocol->tick(&w.stream);
    ck_assert(has_written(&w, "408 Request Timeout"));
    ck_assert_int_eq(w.stream.ending, ENDING_CLOSE_HANDSHAKE);
    world_fini(&w);
}
END_TEST

START_TEST(large_request_is_accounted_from_header_to_response)
{
    static char body[20001];
    struct world w;
    world_init(&w);
    memset(body, 'x', sizeof body - 1);
    feed(&w, "POST /call HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n");
    ck_assert_uint_gt(w.stream.partial.max_bytes, 20000);
    ck_assert_uint_eq(w.stream.partial.since_ms, w.tick.now_ms);
    feed(&w, body);
    ck_assert_uint_eq(w.stream.partial.max_bytes + w.stream.partial.since_ms, 0);
    ck_assert_uint_eq(w.stream.pending_bytes, 20000);
    ck_assert(!stream_may_request(&w.stream));
    w.protocol->deliver(&w.stream, pop_rpc(&w));
    ck_assert_uint_eq(w.stream.pending_bytes, 0);
    ck_assert(stream_may_request(&w.stream));
    world_fini(&w);
}
END_TEST

START_TEST(large_metadata_and_subscriptions_are_accounted)
{
    static const char *const headers[] = {
        "POST /call/change HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n",
        "POST /call/subscribe HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n",
    };
    static char body[20001];
    memset(body, 'x', sizeof body - 1);
    for (size_t i = 0; i < COUNT_OF(headers); i++) {
        struct world w;
        world_init(&w);
        feed(&w, headers[i]);
        feed(&w, body);
        ck_assert_uint_eq(w.stream.pending_bytes, 20000);
        w.protocol->deliver(&w.stream, pop_rpc(&w));
        ck_assert_uint_eq(w.stream.pending_bytes, 0);
        world_fini(&w);
    }
}
END_TEST

START_TEST(large_request_is_rejected_if_its_tenant_has_too_much_pending)
{
    static char body[20001];
    struct world w;
    world_init(&w);
    w.tenant_pending_bytes = 9 * (uint64_t)LIMIT_HTTP_PENDING_BYTES;
    memset(body, 'x', sizeof body - 1);
    feed(&w, "POST /call HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n");
    feed(&w, body);
    ck_assert_ptr_null(pop_rpc(&w));
    ck_assert(has_written(&w, "503 "));
    world_fini(&w);
}
END_TEST

START_TEST(unauthenticated_connection_has_a_request_limit)
{
    for (int is_authenticated = 0; is_authenticated <= 1; is_authenticated++) {
        struct world w;
        world_init(&w);
        if (is_authenticated) {
            feed(&w, API_GET);
            w.protocol->deliver(&w.stream, pop_rpc(&w));
        }
        for (int i = 0; i < LIMIT_HTTP_PREAUTH_REQUESTS; i++) {
            ck_assert_int_eq(w.stream.ending, ENDING_NONE);
            feed(&w, "GET / HTTP/1.1\r\nHost: h\r\n\r\n");
        }
        ck_assert_int_eq(w.stream.ending, is_authenticated ? ENDING_NONE : ENDING_CLOSE_HANDSHAKE);
        world_fini(&w);
    }
}
END_TEST

START_TEST(plaintext_client_gets_an_https_hint)
{
    struct world w;
    world_init(&w);
    w.protocol->end(&w.stream, CLOSE_REASON_NO_TLS);
    ck_assert(has_written(&w, "This port requires https://."));
    world_fini(&w);
}
END_TEST

Suite *
suite_protocol(void)
{
    const TTest *const tests[] = {
        first_api_request_authenticates_the_connection,
        reading_pauses_while_a_pipelined_request_waits,
        stopping_node_sends_503_to_a_waiting_request,
        api_request_with_a_large_reply_waits_for_a_reservation,
        incomplete_request_times_out,
        large_request_is_accounted_from_header_to_response,
        large_metadata_and_subscriptions_are_accounted,
        large_request_is_rejected_if_its_tenant_has_too_much_pending,
        unauthenticated_connection_has_a_request_limit,
        plaintext_client_gets_an_https_hint,
    };
    return suite_of("protocol", tests, COUNT_OF(tests));
}
