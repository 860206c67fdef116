/* Tests a WebSocket connection from the upgrade to the close, without a socket. */
#include "protocol/websocket/websocket.h"

#include "base/mem.h"
#include "protocol/websocket/combine.h"
#include "protocol/websocket/internal.h"
#include "suites.h"
#include "tests/unit/protocol/sockets.h"

#include <string.h>

#define UPGRADE                                                                                    \
    "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: "                      \
    "Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "                                  \
    "dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
#define LOGIN                                                                                      \
    "{\"username\":\"u\",\"password\":\"p\",\"role\":\"publisher\","                               \
    "\"queuetype\":\"distribute\"}"

static struct sockets sockets;
static struct bytes in;
static struct bytes out;

static void
set_up(void)
{
    static const struct websocket_options options = {"demo", "", "", NULL, {"", "", false}, {0}};
    sockets_open(&sockets, websocket_protocol(), &options);
}

static void
tear_down(void)
{
    sockets_close(&sockets);
    bytes_fini(&in);
    bytes_fini(&out);
}

static void
put_frame(const char *text)
{
    size_t size = strlen(text);
    ck_assert_uint_lt(size, 126);
    /* The mask is all zeros. */
    uint8_t header[] = {0x81, (uint8_t)(0x80 | size), 0, 0, 0, 0};
    bytes_put(&in, header, sizeof(header));
    bytes_put(&in, text, size);
}

/* Sends the buffered input, step bytes at a time, and returns false if the connection
 * has ended. */
static bool
send_in_steps(size_t step)
{
    bool continues = true;
    for (size_t at = 0; at < in.size && continues; at += step) {
        size_t size = in.size - at < step ? in.size - at : step;
        continues = sockets_feed(&sockets, slice_of(in.data + at, size));
    }
    bytes_clear(&in);
    return continues;
}

static void
reply(enum rpc_kind kind)
{
    struct request *r = sockets_next(&sockets);
    ck_assert_ptr_nonnull(r);
    ck_assert_int_eq(r->rpc.kind, kind);
    ck_assert_uint_eq(r->code, 0);
    sockets_deliver(&sockets, &r->rpc);
}

/* Asserts that the output since the previous call ends with these bytes. */
static void
expect(struct slice end)
{
    bytes_clear(&out);
    sockets_read(&sockets, &out);
    ck_assert_uint_ge(out.size, end.size);
    ck_assert_mem_eq(out.data + out.size - end.size, end.data, end.size);
}

static void
log_in(size_t step)
{
    bytes_put_text(&in, UPGRADE);
    put_frame(LOGIN);
    ck_assert(send_in_steps(step));
    ck_assert(!sockets.stream.is_authenticated);
    reply(RPC_LOGIN);
    ck_assert(sockets.stream.is_authenticated);
    expect(slice_from_text("{\"status\":\"Success.\"}"));
}

START_TEST(input_may_arrive_byte_by_byte)
{
    static const size_t steps[] = {1, 1000};
    log_in(steps[_i]);
    put_frame("{\"body\":\"hello\"}");
    ck_assert(send_in_steps(steps[_i]));
    reply(RPC_PUBLISH);
    expect(slice_from_text("{\"status\":\"Success.\"}"));
}
END_TEST

START_TEST(request_before_the_login_reply_ends_the_connection)
{
    bytes_put_text(&in, UPGRADE);
    put_frame(LOGIN);
    put_frame("{\"body\":\"hello\"}");
    ck_assert(!send_in_steps(1000));
    ck_assert_int_eq(sockets.stream.ending, ENDING_SILENT);
}
END_TEST

static const struct {
    const char *role;
    bool is_extended;
    uint32_t timeout_secs;
    uint32_t before_pong_ms;
    uint32_t after_pong_ms;
} SILENCE_LIMITS[] = {
    {"subscriber", true, 300, 200000, 10000},
    {"subscriber", true, 16, 10666, 10000},
    {"subscriber", true, 15, 10000, 10000},
    {"subscriber", true, 3, 2000, 2000},
    {"subscriber", true, 0, 0, 0},
    {"subscriber", false, 300, 0, 0},
    {"publisher", true, 300, 0, 0},
};

START_TEST(only_a_pong_shortens_the_allowed_silence)
{
    bool is_pinged = SILENCE_LIMITS[_i].before_pong_ms != SILENCE_LIMITS[_i].after_pong_ms;
    bytes_printf(&out,
                 "{\"username\":\"u\",\"password\":\"p\",\"role\":\"%s\",\"capacity\":1,"
                 "\"queuetype\":\"distribute\",\"extended\":%s}",
                 SILENCE_LIMITS[_i].role, SILENCE_LIMITS[_i].is_extended ? "true" : "false");
    bytes_put_text(&in, UPGRADE);
    put_client_frame(&in, 0x81, slice_of(out.data, out.size));
    ck_assert(send_in_steps(1000));
    struct request *r = sockets_next(&sockets);
    ck_assert_uint_eq(r->code, 0);
    r->login->settings.consumer_timeout_secs = SILENCE_LIMITS[_i].timeout_secs;
    sockets_deliver(&sockets, &r->rpc);
    expect(is_pinged ? slice_of("}\x89\0", 3) : slice_from_text("}"));

    put_client_frame(&in, 0x89, slice_from_text("ping"));
    ck_assert(send_in_steps(1000));
    ck_assert_uint_eq(sockets.stream.unresponsive_ms, SILENCE_LIMITS[_i].before_pong_ms);
    ck_assert(!sockets.stream.wants_pings);

    put_client_frame(&in, 0x8a, slice_from_text("pong"));
    ck_assert(send_in_steps(1000));
    ck_assert_uint_eq(sockets.stream.unresponsive_ms, SILENCE_LIMITS[_i].after_pong_ms);
    ck_assert(sockets.stream.wants_pings == is_pinged);
}
END_TEST

START_TEST(unknown_queue_gets_http_400)
{
    bytes_put_text(&in, "GET / HTTP/1.1\r\nHost: no.queue.example\r\n\r\n");
    ck_assert(!send_in_steps(1000));
    bytes_clear(&out);
    sockets_read(&sockets, &out);
    ck_assert_mem_eq(out.data, "HTTP/1.1 400", 12);
}
END_TEST

START_TEST(server_side_close_sends_a_close_frame)
{
    log_in(1000);
    sockets.protocol->end(&sockets.stream, CLOSE_REASON_TOO_SLOW);
    ck_assert_int_eq(sockets.stream.ending, ENDING_REFUSED);
    expect(slice_of("\x88\x02\x03\xf0", 4));
}
END_TEST

START_TEST(a_silent_client_is_pinged)
{
    log_in(1000);
    sockets.protocol->tick(&sockets.stream);
    ck_assert_uint_eq(output_unsent_bytes(&sockets.stream.out), 0);
    ck_assert_uint_eq(sockets.stream.due_ms, 26000);
    sockets.tick.now_ms = 26000;
    sockets.protocol->tick(&sockets.stream);
    expect(slice_of("\x89\x00", 2));
    ck_assert_uint_eq(sockets.stream.due_ms, 51000);
}
END_TEST

/* Logs in, delivers a message and publishes a message, until the connection fails. */
static void
run_client(void)
{
    struct delivery *d = mem_calloc(1, sizeof(*d));
    *d = (struct delivery){.rpc = {.kind = RPC_DELIVERY, .conn = 5},
                           .body = blob_copy(slice_from_text("hello")),
                           .fields.body_size = 5,
                           .fields.type = 1};
    struct request *r;
    bytes_put_text(&in, UPGRADE);
    put_frame(LOGIN);
    (void)send_in_steps(1000);
    while ((r = sockets_next(&sockets)) != NULL)
        sockets_deliver(&sockets, &r->rpc);
    sockets_deliver(&sockets, &d->rpc);
    put_frame("{\"body\":\"hello\"}");
    (void)send_in_steps(1000);
}

START_TEST(allocation_failure_ends_the_connection)
{
    bool has_failed = true;
    for (uint64_t nth = 1; has_failed; nth++) {
        mem_fail_at(nth);
        run_client();
        has_failed = mem_fail_at(0) >= nth;
        ck_assert((sockets.stream.ending == ENDING_NONE) == !has_failed);
        tear_down();
        set_up();
        ck_assert_uint_lt(nth, 30);
    }
}
END_TEST

START_TEST(a_request_that_stalls_the_connection_leaves_no_buffer)
{
    enum { SIZE = 0x8000 };
    log_in(1000);
    bytes_put(&in, "\x82\xfe\x80\0\0\0\0\0", 8);
    memset(bytes_extend(&in, SIZE), 'x', SIZE);
    sockets.max_message_bytes = SIZE;
    sockets.stream.pending_bytes_max = SIZE;
    ck_assert(send_in_steps(1000));
    ck_assert_uint_eq(sockets.stream.pending_requests, 1);
    ck_assert_uint_eq(sockets.stream.partial.held_bytes, 0);
}
END_TEST

START_TEST(parsing_returns_after_a_message_that_inflates)
{
    static const uint8_t zeros[100000];
    const struct websocket_thread_context *context = sockets.stream.thread_context;
    struct blob *packed = ws_compress_payload(context->codec, 15, slice_of(zeros, sizeof zeros));
    log_in(1000);
    ((struct websocket *)sockets.stream.state)->decoder.may_compress = true;
    sockets.max_message_bytes = sizeof zeros;
    for (int i = 0; i < 2; i++) {
        bytes_put_text(&in, "\xc2\xfe");
        bytes_put_u16be(&in, (uint16_t)packed->size);
        bytes_put_u32(&in, 0);
        bytes_put_slice(&in, blob_slice(packed));
    }
    blob_put(packed);
    ck_assert_uint_eq(sockets.protocol->parse(&sockets.stream, in.data, in.size), in.size / 2);
    ck_assert(sockets.stream.input_expands);
}
END_TEST

START_TEST(an_iteration_compresses_a_limited_amount)
{
    uint32_t size = _i == 0 ? 32u << 10 : 1u << 20;
    uint32_t count = (2u << 20) / size + 2;
    struct delivery d = {.rpc.kind = RPC_DELIVERY, .has_id = true, .fields.body_size = size};
    log_in(1000);
    ((struct websocket *)sockets.stream.state)->window_bits = 15;
    for (uint32_t i = 0; i < count; i++) {
        d.body = blob_try_new(size);
        memset(d.body->data, 'x', size);
        sockets.tick.now_ms += i == count - 1;
        sockets_deliver(&sockets, mem_copy(&d, sizeof d));
        bytes_clear(&out);
        sockets_read(&sockets, &out);
        ck_assert_int_eq(out.size > size, i == count - 2);
    }
}
END_TEST

#define ID(digit)  "0000000" #digit "-0000-0000-0000-000000000000"
#define ACK(digit) "{\"id\":\"" ID(digit) "\",\"ack\":1}"

/* The requests of one read, and the number of them in each resulting RPC message. */
static const struct {
    const char *role;
    const char *requests[8];
    const char *counts;
} RUNS[] = {
    {"publisher",
     {"a", "{\"body\":\"b\",\"context\":\"x\"}", "c", "{\"body\":\"d\",\"context\":8}"},
     "4"},
    {"publisher", {"a", "b", "{\"body\":\"c\",\"type\":9,\"context\":1}", "d", "e", "f"}, "213"},
    {"publisher",
     {"{\"body\":\"a\",\"durability\":1}", "{\"body\":\"b\",\"durability\":2}",
      "{\"body\":\"c\",\"durability\":2}", "{\"body\":\"d\",\"durability\":0}"},
     "121"},
    {"subscriber",
     {ACK(1), "{\"id\":\"" ID(2) "\",\"ack\":1,\"context\":\"x\"}", ACK(3),
      "{\"id\":\"" ID(4) "\",\"ack\":0}", ACK(5), ACK(6), "{\"ack\":1}", "{\"capacity\":3}"},
     "31211"},
};

static void
log_in_as(const char *role)
{
    struct bytes login = {};
    bytes_printf(&login,
                 "{\"username\":\"u\",\"password\":\"p\",\"role\":\"%s\",\"capacity\":1,"
                 "\"queuetype\":\"distribute\"}",
                 role);
    bytes_put_text(&in, UPGRADE);
    put_client_frame(&in, 0x81, slice_of(login.data, login.size));
    bytes_fini(&login);
    ck_assert(send_in_steps(1000));
    reply(RPC_LOGIN);
    expect(slice_from_text("}"));
}

/* Returns a result that depends on the position of the request. Every third request fails. */
static struct client_batch_entry
result_at(uint8_t position, const struct uuid *acked)
{
    struct client_batch_entry result = {.id = {{position}}, .outcome = position % 2};
    if (acked != nullptr)
        result = (struct client_batch_entry){.id = *acked};
    if (position % 3 == 1)
        result.code = acked != nullptr ? FAILURE_NO_MESSAGE : FAILURE_QUEUE_FULL;
    return result;
}

/* Sends a run in steps and replies to it. Appends the size of each RPC message to counts. */
static void
play_run(int run, size_t step, struct bytes *counts, struct bytes *replies)
{
    uint8_t position = 0;
    for (size_t i = 0; i < 8 && RUNS[run].requests[i] != nullptr; i++)
        put_frame(RUNS[run].requests[i]);
    ck_assert(send_in_steps(step));
    for (struct request *r; (r = sockets_next(&sockets)) != nullptr;) {
        struct client_batch *batch = r->rpc.kind == RPC_BATCH ? r->batch : nullptr;
        bytes_put_decimal(counts, batch != nullptr ? batch->count : 1);
        for (uint32_t i = 0; batch != nullptr && i < batch->count; i++)
            batch->entries[i] = result_at(
                position++, batch->publishes == nullptr ? &batch->entries[i].id : nullptr);
        if (batch == nullptr) {
            struct client_batch_entry e =
                result_at(position++, r->rpc.kind == RPC_SETTLE ? &r->settle.id : nullptr);
            r->reply = (struct reply){r->code != 0 ? r->code : e.code, REPLY_ID, .id = e.id,
                                      .number = e.outcome};
        }
        sockets_deliver(&sockets, &r->rpc);
    }
    sockets_read(&sockets, replies);
    ck_assert_uint_eq(sockets.stream.pending_requests, 0);
    ck_assert_uint_eq(sockets.stream.pending_bytes + sockets.stream.expected_bytes, 0);
}

START_TEST(combined_requests_get_the_replies_of_single_ones)
{
    struct bytes counts = {};
    struct bytes singly = {};
    log_in_as(RUNS[_i].role);
    play_run(_i, 1, &counts, &singly);
    ck_assert_uint_gt(counts.size, strlen(RUNS[_i].counts));
    bytes_clear(&counts);
    bytes_clear(&out);
    play_run(_i, 1000, &counts, &out);
    ck_assert(slice_equal_text(slice_of(counts.data, counts.size), RUNS[_i].counts));
    ck_assert(slice_equal(slice_of(out.data, out.size), slice_of(singly.data, singly.size)));
    bytes_fini(&counts);
    bytes_fini(&singly);
}
END_TEST

START_TEST(combined_requests_are_small_and_count_singly_towards_the_limits)
{
    bool is_single = _i == 1;
    uint32_t count = 0;
    bytes_put_text(&in, UPGRADE);
    put_frame(LOGIN);
    ck_assert(send_in_steps(1000));
    struct request *login = sockets_next(&sockets);
    login->login->forbids_combining = is_single;
    sockets_deliver(&sockets, &login->rpc);
    for (int i = 0; i < LIMIT_PENDING_REQUESTS + 1; i++)
        put_frame("a");
    ck_assert(send_in_steps(in.size));
    for (struct request *r; (r = sockets_next(&sockets)) != nullptr;) {
        ck_assert_int_eq(r->rpc.kind, is_single ? RPC_PUBLISH : RPC_BATCH);
        ck_assert_uint_le(r->charged_bytes, COMBINED_MAX_BYTES);
        count += is_single ? 1 : r->batch->count;
        sockets_deliver(&sockets, &r->rpc);
    }
    ck_assert_uint_eq(count, LIMIT_PENDING_REQUESTS);
}
END_TEST

START_TEST(a_close_waits_for_the_replies_to_combined_requests)
{
    log_in(1000);
    put_frame("a");
    put_frame("b");
    put_client_frame(&in, 0x88, slice_of("\x03\xe8", 2));
    ck_assert(send_in_steps(1000));
    reply(RPC_BATCH);
    expect(slice_of("Success.\"}\x88\x02\x03\xe8", 14));
}
END_TEST

START_TEST(requests_stay_single_if_their_batch_cannot_be_allocated)
{
    log_in_as("subscriber");
    put_frame(ACK(1));
    put_frame(ACK(2));
    (void)mem_fail_at(3 + (uint64_t)_i);
    ck_assert(send_in_steps(1000));
    (void)mem_fail_at(0);
    reply(RPC_SETTLE);
    reply(RPC_SETTLE);
}
END_TEST

Suite *
suite_protocol(void)
{
    Suite *s = suite_create("protocol");
    TCase *t = tcase_create("protocol");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_loop_test(t, input_may_arrive_byte_by_byte, 0, 2);
    tcase_add_test(t, request_before_the_login_reply_ends_the_connection);
    tcase_add_test(t, unknown_queue_gets_http_400);
    tcase_add_test(t, server_side_close_sends_a_close_frame);
    tcase_add_test(t, a_silent_client_is_pinged);
    tcase_add_loop_test(t, only_a_pong_shortens_the_allowed_silence, 0,
                        sizeof SILENCE_LIMITS / sizeof *SILENCE_LIMITS);
    tcase_add_test(t, allocation_failure_ends_the_connection);
    tcase_add_test(t, a_request_that_stalls_the_connection_leaves_no_buffer);
    tcase_add_test(t, parsing_returns_after_a_message_that_inflates);
    tcase_add_loop_test(t, an_iteration_compresses_a_limited_amount, 0, 2);
    tcase_add_loop_test(t, combined_requests_get_the_replies_of_single_ones, 0,
                        sizeof RUNS / sizeof *RUNS);
    tcase_add_loop_test(t, combined_requests_are_small_and_count_singly_towards_the_limits, 0, 2);
    tcase_add_test(t, a_close_waits_for_the_replies_to_combined_requests);
    tcase_add_loop_test(t, requests_stay_single_if_their_batch_cannot_be_allocated, 0, 2);
    suite_add_tcase(s, t);
    return s;
}
