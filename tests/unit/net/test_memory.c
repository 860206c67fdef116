/* Tests the memory budgets of the network threads with real clients: slow consumers,
 * publishers of large messages, and unauthenticated connections. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include "base/mem.h"
#include "net/conn/conn_steps.h"
#include "net/preauth.h"
#include "protocol/websocket/frame.h"

#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#define MIB       (1u << 20)
#define ROUNDS    8 /* Enough data to overflow the socket buffers. */
#define NO_MEMORY "{\"status\":\"Failure.\",\"code\":501,\"reason\":\"Out of memory.\"}"

static struct rig rig;

static void
open_with(struct net_memory memory)
{
    struct rig_options options = {
        .queue = {.max_message_bytes = MIB, .max_write_queue_bytes = 64 * MIB},
        .memory = memory,
    };
    rig_open(&rig, &options);
}

static void
close_all(void)
{
    AWAIT(rig_counts(&rig).open_clients == 0);
    AWAIT(rig_counts(&rig).pending_output_bytes == 0 &&
          rig_counts(&rig).pending_request_bytes == 0);
    rig_close(&rig);
}

/* Logs in a subscriber with a small receive buffer and returns its connection id. */
static uint64_t
subscribe(struct client *c, const char *extra)
{
    client_connect_slow(c, rig.port, 4096);
    client_upgrade(c, "localhost", extra);
    client_send_login(c, "subscriber", "good");
    client_expect_begin(c, "{\"status\":\"Success.\"");
    return rig_last_conn(&rig);
}

/* Returns the decompressed payload of a frame. The result is valid until the next
 * call. */
static struct slice
text_of_frame(struct client_frame f, struct ws_codec *codec)
{
    static struct bytes again;
    static struct ws_decoder decoder;
    size_t used;
    if (!f.is_compressed)
        return f.payload;
    bytes_clear(&again);
    client_put_frame(&again, 0xc1, f.payload.data, f.payload.size);
    ws_decoder_fini(&decoder);
    ws_decoder_init(&decoder, true);
    struct ws_event e = ws_decode(&decoder, codec, again.data, again.size, 8 * MIB, &used);
    ck_assert_int_eq(e.kind, WS_EVENT_MESSAGE);
    return e.payload;
}

static void
expect_delivery(struct client *c, struct ws_codec *codec, size_t size)
{
    static const char body[] = "\"body\":\"";
    struct client_frame f = client_read(c);
    ck_assert_int_eq(f.opcode, 1);
    struct slice text = text_of_frame(f, codec);
    const uint8_t *at = memmem(text.data, text.size, body, sizeof(body) - 1);
    ck_assert_ptr_nonnull(at);
    at += sizeof(body) - 1;
    ck_assert_uint_gt((size_t)(text.data + text.size - at), size);
    struct blob *expected = rig_body_new(size);
    ck_assert_msg(memcmp(at, expected->data, size) == 0, "the body of %zu bytes is wrong", size);
    blob_put(expected);
    ck_assert_int_eq(memcmp(at + size, "\",\"recdat\":", 11), 0);
}

static void
check_backlog_is_delivered(const char *extra, bool is_copy)
{
    static const size_t sizes[] = {1, 70000, 49151, 49152, 300000, 65537, MIB, 100};
    struct client client;
    struct ws_codec *codec = ws_codec_new();
    open_with((struct net_memory){0});
    uint64_t conn = subscribe(&client, extra);
    for (int round = 0; round < ROUNDS; round++)
        for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
            rig_deliver_body(&rig, &conn, 1, sizes[i], is_copy);
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    ck_assert(client_send_text(&client, "{\"capacity\":5}"));
    for (int round = 0; round < ROUNDS; round++)
        for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
            expect_delivery(&client, codec, sizes[i]);
    /* The reply to the capacity change follows the earlier deliveries. */
    client_expect(&client, LOGIN_OK);
    client_free(&client);
    close_all();
    ws_codec_free(codec);
}

START_TEST(slow_consumer_receives_its_backlog_intact_and_in_order)
{
    check_backlog_is_delivered("", false);
}
END_TEST

START_TEST(slow_consumer_receives_a_compressed_backlog_intact)
{
    check_backlog_is_delivered("Sec-WebSocket-Extensions: permessage-deflate\r\n", _i == 1);
}
END_TEST

START_TEST(stalled_consumers_share_one_copy_of_a_large_message)
{
    enum { COUNT = 20 };
    static struct client clients[COUNT];
    uint64_t conns[COUNT];
    const char *extra = _i == 0 ? "" : "Sec-WebSocket-Extensions: permessage-deflate\r\n";
    open_with((struct net_memory){0});
    for (int i = 0; i < COUNT; i++)
        conns[i] = subscribe(&clients[i], extra);
    for (int i = 0; i < 5; i++)
        rig_deliver_body(&rig, conns, COUNT, 4 * MIB, true);
    ck_assert(client_send_text(&clients[0], "{\"capacity\":5}"));
    rig_await_requests(&rig, 1); /* This request is processed after all deliveries. */
    ck_assert_uint_eq(rig_counts(&rig).open_clients, COUNT);
    ck_assert_uint_lt(rig_counts(&rig).pending_output_bytes, COUNT * 80000);
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

/* The deliveries exceed the amount that a thread writes in one iteration. */
START_TEST(large_messages_to_many_consumers_arrive_intact_and_in_order)
{
    enum { COUNT = 4, EACH = 8 };
    static struct client clients[COUNT];
    uint64_t conns[COUNT * EACH];
    open_with((struct net_memory){0});
    for (int i = 0; i < COUNT; i++) {
        client_login(&clients[i], rig.port, "subscriber");
        conns[i] = rig_last_conn(&rig);
    }
    for (int i = COUNT; i < COUNT * EACH; i++)
        conns[i] = conns[i - COUNT];
    rig_deliver_body(&rig, conns, COUNT * EACH, MIB, false);
    rig_deliver_body(&rig, conns, COUNT, 1, false);
    for (int i = 0; i < COUNT; i++) {
        ck_assert(client_send_text(&clients[i], "{\"capacity\":5}"));
        for (int k = 0; k < EACH; k++)
            expect_delivery(&clients[i], NULL, MIB);
        expect_delivery(&clients[i], NULL, 1);
        client_expect(&clients[i], LOGIN_OK);
    }
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

/* The server probes a connection when a consumer's machine has failed and the consumer
 * resumes its session elsewhere. */
START_TEST(probe_closes_a_stalled_consumer)
{
    struct client silent;
    open_with((struct net_memory){0});
    uint64_t conn = subscribe(&silent, "");
    for (int i = 0; i < 10; i++)
        rig_deliver_body(&rig, &conn, 1, MIB, false);
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    AWAIT((rig_send_bare(&rig, conn, RPC_PROBE), rig_read(&rig, &rig.closed_count) == 1));
    client_free(&silent);
    close_all();
}
END_TEST

START_TEST(largest_backlog_is_evicted_at_the_output_budget)
{
    struct client large;
    struct client small;
    open_with((struct net_memory){.pending_output_bytes = MIB});
    uint64_t large_conn = subscribe(&large, "");
    uint64_t small_conn = subscribe(&small, "");
    /* Stalled connections are evicted before large connections, so make the large
     * connection stall first. */
    rig_deliver_body(&rig, &large_conn, 1, MIB, false);
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    for (int i = 0; i < 40; i++)
        rig_deliver_body(&rig, &small_conn, 1, 40000, false);
    for (int i = 0; i < 1000 && rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY] == 0; i++)
        rig_deliver(&rig, large_conn, 100, 10);
    AWAIT(rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY] == 1);
    rig_await_closed(&rig, 1);
    (void)rig_closed_of(&rig, large_conn);
    for (int i = 0; i < 40; i++)
        ck_assert_int_eq(client_read(&small).opcode, 1);
    client_free(&large);
    client_free(&small);
    close_all();
}
END_TEST

/* The bodies count because of copy mode, memory pressure, or a revocation. */
START_TEST(unsent_bodies_are_limited_and_a_shared_body_counts_once)
{
    enum { COUNT = 6 };
    static struct client clients[COUNT];
    uint64_t conns[COUNT];
    open_with((struct net_memory){.pending_output_bytes = 4 * MIB, .unsent_body_bytes = 4 * MIB});
    for (int i = 0; i < COUNT; i++) {
        rig_set_tenant(&rig, KEY_FIRST + (i == 0));
        conns[i] = subscribe(&clients[i], "");
    }
    /* The shared bodies stay well below half of the budget. Otherwise both tenants are equally large
     * when the second one reaches the budget, and an eviction at that moment may choose either. */
    for (int i = 0; i < 3; i++)
        rig_deliver_body(&rig, conns + 1, COUNT - 1, MIB, true);
    for (int i = 0; i < 14; i++)
        rig_deliver_body(&rig, conns, 1, MIB, _i == 0);
    net_set_memory(rig.net, _i != 1);
    if (_i == 2)
        rig_send_bare(&rig, conns[0], RPC_REVOCATION);
    AWAIT(rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY] > 0);
    rig_await_closed(&rig, 1);
    (void)rig_closed_of(&rig, conns[0]);
    ck_assert_uint_eq(rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY], 1);
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

START_TEST(eviction_spares_the_large_connection_of_a_small_tenant)
{
    enum { COUNT = 12, MESSAGES = 40 };
    static struct client crowd[COUNT];
    struct client bystander;
    open_with((struct net_memory){.pending_output_bytes = 2 * MIB});
    uint64_t conn = subscribe(&bystander, "");
    for (int i = 0; i < 8; i++) /* Fills the socket buffers. */
        rig_deliver_body(&rig, &conn, 1, MIB, false);
    AWAIT(rig_counts(&rig).pending_output_bytes > 0);
    rig_deliver(&rig, conn, 100 * MESSAGES, 10);
    rig_set_tenant(&rig, KEY_FIRST);
    for (int i = 0; i < COUNT; i++) {
        uint64_t other = subscribe(&crowd[i], "");
        for (int k = 0; k < 8; k++)
            rig_deliver_body(&rig, &other, 1, MIB, false);
        rig_deliver(&rig, other, 40 * MESSAGES, 10);
    }
    AWAIT(rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY] > 0);
    for (int i = 0; i < 8 + 100 * MESSAGES; i++)
        ck_assert_int_eq(client_read(&bystander).opcode, 1);
    client_free(&bystander);
    for (int i = 0; i < COUNT; i++)
        client_free(&crowd[i]);
    close_all();
}
END_TEST

/* Sends the first half of a frame whose payload has size bytes. */
static void
send_half(struct client *c, uint8_t first, size_t size)
{
    struct bytes frame = {0};
    uint8_t *body = mem_calloc(1, size);
    client_put_frame(&frame, first, body, size);
    ck_assert(client_send(c, frame.data, frame.size / 2));
    bytes_fini(&frame);
    mem_free(body);
}

START_TEST(large_request_waits_for_memory_and_evicts_an_idle_sender)
{
    struct client silent;
    struct client well_behaved;
    open_with((struct net_memory){.pending_request_bytes = MIB});
    client_login(&silent, rig.port, "publisher");
    client_login(&well_behaved, rig.port, "publisher");
    send_half(&silent, FRAME_BINARY, 800000);
    AWAIT(rig_counts(&rig).pending_request_bytes > 0);
    static uint8_t body[700000];
    ck_assert(client_send_frame(&well_behaved, FRAME_BINARY, body, sizeof(body)));
    client_expect(&well_behaved, LOGIN_OK);
    client_expect_close(&silent, 1008);
    client_free(&silent);
    client_free(&well_behaved);
    close_all();
}
END_TEST

/* The first tenant's request is pending and occupies the whole budget, so waiting would not end. */
START_TEST(large_request_does_not_wait_behind_another_tenant)
{
    static uint8_t body[MIB];
    struct client greedy[2];
    struct client bystander;
    open_with((struct net_memory){.pending_request_bytes = MIB});
    for (int i = 0; i < 2; i++)
        client_login(&greedy[i], rig.port, "publisher");
    rig_set_tenant(&rig, KEY_FIRST);
    client_login(&bystander, rig.port, "publisher");
    rig_hold(&rig);
    ck_assert(client_send_frame(&greedy[0], FRAME_BINARY, body, 1000000));
    rig_await_held(&rig, 1);
    send_half(&greedy[1], FRAME_BINARY, 100000);
    ck_assert(client_send_frame(&bystander, FRAME_BINARY, body, 300000));
    rig_await_held(&rig, 2);
    rig_release(&rig);
    client_expect(&bystander, LOGIN_OK);
    client_free(&bystander);
    for (int i = 0; i < 2; i++)
        client_free(&greedy[i]);
    close_all();
}
END_TEST

START_TEST(blocked_publisher_does_not_stall_other_clients)
{
    static const char retry[] = "TRY 3000000\n";
    struct client blocked;
    struct client other;
    char reply[5];
    open_with((struct net_memory){.pending_request_bytes = MIB});
    client_login_extended(&other, rig.port, "publisher");
    client_connect(&blocked, rig.line_port);
    client_send_raw(&blocked, "SUB demo\n", 9);
    ck_assert_int_eq(recv(blocked.fd, reply, sizeof reply, MSG_WAITALL), sizeof reply);
    rig_hold(&rig);
    client_send_raw(&blocked, retry, sizeof retry - 1);
    AWAIT(rig_counts(&rig).pending_request_bytes > MIB);
    ck_assert(client_send_text(&other, PUBLISH));
    rig_await_held(&rig, 2);
    rig_release(&rig);
    client_free(&blocked);
    client_free(&other);
    close_all();
}
END_TEST

/* Each message is too short on the wire for a reservation. */
START_TEST(compressed_messages_wait_while_the_request_budget_is_exhausted)
{
    enum { COUNT = 4 };
    static struct client clients[COUNT];
    static uint8_t body[MIB];
    struct ws_codec *codec = ws_codec_new();
    struct blob *packed = ws_compress_payload(codec, 15, slice_of(body, sizeof(body)));
    open_with((struct net_memory){.pending_request_bytes = MIB / 2});
    for (int i = 0; i < COUNT; i++)
        client_login_extended(&clients[i], rig.port, "publisher");
    rig_hold(&rig);
    uint64_t sent = rig_counts(&rig).received_bytes_total + COUNT * packed->size;
    for (int i = 0; i < COUNT; i++)
        ck_assert(client_send_frame(&clients[i], FRAME_BINARY | 0x40, packed->data, packed->size));
    AWAIT(rig_counts(&rig).received_bytes_total >= sent);
    ck_assert_uint_lt(rig_counts(&rig).pending_request_bytes, 2 * MIB);
    rig_release(&rig);
    for (int i = 0; i < COUNT; i++) {
        client_expect(&clients[i], LOGIN_OK);
        client_free(&clients[i]);
    }
    blob_put(packed);
    ws_codec_free(codec);
    close_all();
}
END_TEST

START_TEST(clients_wait_for_their_own_replies_at_the_request_budget)
{
    enum { COUNT = 8, EACH = 4 };
    static struct client clients[COUNT];
    static uint8_t body[10000];
    open_with((struct net_memory){.pending_request_bytes = 2 * sizeof(body)});
    for (int i = 0; i < COUNT; i++)
        client_login(&clients[i], rig.port, "publisher");
    rig_hold(&rig);
    for (int i = 0; i < COUNT * EACH; i++)
        ck_assert(client_send_frame(&clients[i / EACH], FRAME_BINARY, body, sizeof(body)));
    rig_await_held(&rig, COUNT); /* Every client may send one request. */
    for (int i = 0; i < 50; i++)
        test_nap();
    ck_assert_uint_le(rig_read(&rig, &rig.held_count), COUNT + 1);
    rig_release(&rig);
    for (int i = 0; i < COUNT * EACH; i++)
        client_expect(&clients[i / EACH], LOGIN_OK);
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

/* The busy clients always have more small messages to send, and the core replies to a
 * few at a time. */
START_TEST(small_requests_do_not_starve_a_large_request)
{
    enum { BUSY = 3, EACH = 60 };
    static struct client busy[BUSY];
    static uint8_t small[5000];
    static uint8_t body[60000];
    struct client well_behaved;
    open_with((struct net_memory){.pending_request_bytes = 100000});
    client_login(&well_behaved, rig.port, "publisher");
    for (int i = 0; i < BUSY; i++)
        client_login(&busy[i], rig.port, "publisher");
    rig_hold(&rig);
    for (int i = 0; i < BUSY * EACH; i++)
        ck_assert(client_send_frame(&busy[i % BUSY], FRAME_BINARY, small, sizeof(small)));
    AWAIT(rig_counts(&rig).pending_request_bytes > 90000);
    ck_assert(client_send_frame(&well_behaved, FRAME_BINARY, body, sizeof(body)));
    struct pollfd reply = {.fd = well_behaved.fd, .events = POLLIN};
    uint64_t count = 0;
    while (poll(&reply, 1, 20) == 0)
        count = rig_release_and_hold(&rig);
    ck_assert_uint_lt(count, BUSY * EACH / 2);
    client_expect(&well_behaved, LOGIN_OK);
    rig_release(&rig);
    client_free(&well_behaved);
    for (int i = 0; i < BUSY; i++)
        client_free(&busy[i]);
    close_all();
}
END_TEST

START_TEST(unread_replies_do_not_block_other_clients)
{
    enum { COUNT = 300, REQUEST_BYTES = sizeof(struct request) + STREAM_REQUEST_BYTES };
    struct client stalled;
    struct client well_behaved;
    static uint8_t body[60000];
    open_with((struct net_memory){.pending_request_bytes = COUNT * REQUEST_BYTES});
    uint64_t conn = subscribe(&stalled, "");
    rig_hold(&rig);
    for (int i = 0; i < COUNT; i++)
        ck_assert(client_send_text(&stalled, "{\"capacity\":5}"));
    rig_await_held(&rig, COUNT * REQUEST_BYTES / (REQUEST_BYTES + 14));
    for (int i = 0; i < 10; i++)
        rig_deliver_body(&rig, &conn, 1, MIB, false);
    rig_release(&rig);
    client_login(&well_behaved, rig.port, "publisher");
    ck_assert(client_send_frame(&well_behaved, FRAME_BINARY, body, sizeof(body)));
    client_expect(&well_behaved, LOGIN_OK);
    client_free(&stalled);
    client_free(&well_behaved);
    close_all();
}
END_TEST

START_TEST(unread_replies_count_as_pending_output)
{
    struct client stalled;
    struct bytes requests = {0};
    open_with((struct net_memory){0});
    (void)subscribe(&stalled, "");
    for (int i = 0; i < 1000; i++)
        client_put_frame(&requests, FRAME_TEXT, "{\"capacity\":5}", 14);
    for (int i = 0; i < 60; i++)
        ck_assert(client_send(&stalled, requests.data, requests.size));
    rig_await_requests(&rig, 60000);
    AWAIT(rig_counts(&rig).pending_output_bytes > 60000 * strlen(LOGIN_OK) / 2);
    client_free(&stalled);
    bytes_fini(&requests);
    close_all();
}
END_TEST

START_TEST(memory_of_an_unauthenticated_connection_is_limited)
{
    struct client preauth;
    struct client well_behaved;
    open_with((struct net_memory){.preauth_bytes = 200000});
    client_connect(&preauth, rig.port);
    client_upgrade(&preauth, "localhost", "");
    send_half(&preauth, FRAME_TEXT, 400000);
    client_expect(&preauth, NO_MEMORY);
    client_expect_end(&preauth);
    client_login(&well_behaved, rig.port, "publisher");
    client_free(&preauth);
    client_free(&well_behaved);
    close_all();
}
END_TEST

/* Connects and sends a ClientHello. The client does not see the reply until finish_handshake(). */
static void
send_hello(struct client *c)
{
    client_connect(c, rig.port);
    c->context = SSL_CTX_new(TLS_client_method());
    c->ssl = SSL_new(c->context);
    SSL_set0_rbio(c->ssl, BIO_new(BIO_s_mem()));
    SSL_set_wfd(c->ssl, c->fd);
    ck_assert_int_eq(SSL_connect(c->ssl), -1);
}

static void
finish_handshake(struct client *c)
{
    SSL_set_rfd(c->ssl, c->fd);
    ck_assert_int_eq(SSL_connect(c->ssl), 1);
}

/* The login timeout exceeds the timeout of a test, so it closes no connection. */
static void
open_with_two_handshakes(uint64_t grace_ms)
{
    rig_open(&rig, &(struct rig_options){.threads = 2,
                                         .queue = {.login_timeout_secs = 3600},
                                         .memory = {.handshakes = 2},
                                         .handshake_grace_ms = grace_ms});
}

/* The grace period is unlimited, so that a slow machine cannot make a client stall. The tests in
 * test_admission.c check which delays use it up. */
START_TEST(every_client_of_a_reconnect_storm_logs_in)
{
    enum { COUNT = 40 };
    struct client clients[COUNT];
    struct pollfd waiting[COUNT];
    open_with_two_handshakes(0);
    for (int i = 0; i < COUNT; i++) {
        send_hello(&clients[i]);
        waiting[i] = (struct pollfd){.fd = clients[i].fd, .events = POLLIN};
    }
    for (int left = COUNT; left > 0; left--) {
        /* The server answers only the clients that have a slot. */
        AWAIT(poll(waiting, COUNT, 0) == (left == 1 ? 1 : 2));
        int i = 0;
        while (waiting[i].revents == 0)
            i++;
        waiting[i].fd = -1;
        finish_handshake(&clients[i]);
        client_upgrade(&clients[i], "localhost", "");
        client_send_login(&clients[i], "publisher", "good");
        client_expect(&clients[i], LOGIN_OK);
    }
    AWAIT(rig_counts(&rig).open_clients == COUNT);
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

/* The first clients have used up their grace period, but wait for the node. */
START_TEST(slow_logins_keep_their_handshake_slots)
{
    struct client clients[3];
    open_with_two_handshakes(1);
    rig_hold_logins(&rig);
    for (int i = 0; i < 2; i++) {
        client_connect(&clients[i], rig.port);
        client_upgrade(&clients[i], "localhost", "");
        client_send_login(&clients[i], "publisher", "good");
    }
    rig_await_held(&rig, 2);
    send_hello(&clients[2]);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = clients[2].fd, .events = POLLIN}, 1, 300), 0);
    rig_release(&rig);
    for (int i = 0; i < 2; i++)
        client_expect(&clients[i], LOGIN_OK);
    finish_handshake(&clients[2]);
    for (int i = 0; i < 3; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

START_TEST(connection_within_a_tls_record_yields_its_slot)
{
    struct client clients[3];
    open_with_two_handshakes(1);
    for (int i = 0; i < 2; i++) {
        client_connect(&clients[i], rig.port);
        client_tls(&clients[i]);
        client_send_raw(&clients[i], "\x17\3\3\x40\0x", 6);
    }
    client_login(&clients[2], rig.port, "publisher");
    AWAIT(rig_counts(&rig).open_clients < 3);
    for (int i = 0; i < 3; i++)
        client_free(&clients[i]);
    close_all();
}
END_TEST

/* The flood stalls after one byte or after its ClientHello. */
START_TEST(stalled_handshakes_yield_their_slots_to_waiting_connections)
{
    enum { COUNT = 6 };
    struct client flood[COUNT];
    struct client good;
    open_with_two_handshakes(1);
    for (int i = 0; i < COUNT; i++) {
        if (_i == 0) {
            client_connect(&flood[i], rig.port);
            client_send_raw(&flood[i], "\x16", 1);
        } else {
            send_hello(&flood[i]);
        }
    }
    /* Evictions end when no connection waits for a slot. */
    AWAIT(rig_counts(&rig).accepted_total == COUNT && rig_counts(&rig).pending_logins <= 2);
    client_login(&good, rig.port, "publisher");
    for (int i = 0; i < COUNT; i++)
        client_free(&flood[i]);
    client_free(&good);
    close_all();
}
END_TEST

START_TEST(oversized_login_gets_an_out_of_memory_reply)
{
    struct client client;
    struct bytes login = {0};
    open_with((struct net_memory){.preauth_bytes = 60000});
    client_connect(&client, rig.port);
    client_upgrade(&client, "localhost", "");
    bytes_put_text(&login, "{\"username\":\"u\",\"password\":\"good\",\"role\":\"publisher\","
                           "\"queuetype\":\"distribute\",\"body\":\"");
    memset(bytes_extend(&login, 50000), 'x', 50000);
    bytes_put_text(&login, "\"}");
    ck_assert(client_send_frame(&client, FRAME_TEXT, login.data, login.size));
    client_expect(&client, NO_MEMORY);
    client_free(&client);
    bytes_fini(&login);
    close_all();
}
END_TEST

START_TEST(address_may_use_no_more_preauth_memory_than_remains_free)
{
    struct preauth s;
    const uint8_t a[LOGIN_SOURCE_BYTES] = {4, 1};
    const uint8_t b[LOGIN_SOURCE_BYTES] = {4, 2};
    size_t held[4] = {0};
    preauth_init(&s, 100000);
    ck_assert(preauth_charge(&s, a, 50000, &held[0]));
    ck_assert(!preauth_charge(&s, a, 5000, &held[1]));
    ck_assert_uint_eq(held[1], 0);
    /* An unauthenticated connection may always use a small amount of memory. */
    ck_assert(preauth_charge(&s, a, 4096, &held[1]));
    ck_assert(preauth_charge(&s, b, 25000, &held[2]));
    ck_assert(!preauth_charge(&s, b, 25001, &held[2]));
    ck_assert_uint_eq(held[2], 25000);
    ck_assert(preauth_charge(&s, a, 0, &held[0]));
    ck_assert(preauth_charge(&s, b, 50000, &held[2]));
    ck_assert(preauth_charge(&s, b, 0, &held[2]));
    preauth_fini(&s);
}
END_TEST

/* Delivers an AMQP message whose body is a string of count NULs. Each NUL takes six
 * bytes in JSON. */
static void
deliver_nuls(uint64_t conn, uint32_t count)
{
    struct bytes b = {0};
    bytes_put(&b, "\0\x53\x77\xb1", 4);
    bytes_put_u32be(&b, count);
    memset(bytes_extend(&b, count), 0, count);
    struct delivery *d = mem_alloc(sizeof(*d));
    *d = (struct delivery){
        .rpc = {.conn = conn, .kind = RPC_DELIVERY},
        .body = blob_copy(slice_of(b.data, b.size)),
        .fields = {.type = BODY_AMQP, .body_size = (uint32_t)b.size},
        .charge_bytes = (uint32_t)b.size,
    };
    bytes_fini(&b);
    pthread_mutex_lock(&rig.lock);
    net_send(rig.net, &d->rpc);
    net_flush(rig.net);
    pthread_mutex_unlock(&rig.lock);
}

START_TEST(conversion_overhead_does_not_count_against_the_write_queue)
{
    struct client c;
    rig_open(&rig, &(struct rig_options){.queue.max_write_queue_bytes = MIB});
    uint64_t conn = subscribe(&c, "");
    deliver_nuls(conn, 400000);
    deliver_nuls(conn, 400000);
    for (int i = 0; i < 2; i++)
        ck_assert_uint_gt(client_read(&c).payload.size, 6 * 400000);
    client_free(&c);
    close_all();
}
END_TEST

/* The linker redirects the calls of conn_next_copier() to this file (tests/unit/net.mk). */
struct conn *__real_conn_next_copier(struct worker *w, bool has_time);
struct conn *__wrap_conn_next_copier(struct worker *w, bool has_time);

/* PATIENCE_MS (conn_copy.c) no longer expires once this many clients have been evicted. */
static uint64_t patient_after_evictions = UINT64_MAX;

/* On a busy machine the conversions alone can take longer than PATIENCE_MS, and the server would
 * then evict clients that read. */
struct conn *
__wrap_conn_next_copier(struct worker *w, bool has_time)
{
    if (w->counts.cutoffs_total[CUTOFF_MEMORY] >= patient_after_evictions)
        w->budget.copied_ms = worker_now_ms(w);
    return __real_conn_next_copier(w, has_time);
}

static void *
read_nuls(void *client)
{
    struct client_frame f = client_read(client);
    while (f.opcode == WS_PING) /* The server pings a client that has been idle for 25 seconds. */
        f = client_read(client);
    ck_assert_int_eq(f.opcode, WS_TEXT);
    ck_assert_uint_gt(f.payload.size, 6 * 200000);
    return NULL;
}

/* Each reader has its own thread, because the server would treat a reader that waits
 * for the others as stalled. */
START_TEST(conversions_wait_for_memory_and_evict_stalled_consumers)
{
    enum { COUNT = 16 };
    /* The stalled clients alone use two thirds of the budget. */
    int stalled = _i == 0 ? 0 : 7;
    static struct client clients[COUNT];
    uint64_t conns[COUNT];
    patient_after_evictions = stalled > 0 ? 1 : 0;
    open_with((struct net_memory){.pending_output_bytes = 12 * MIB});
    for (int i = 0; i < COUNT; i++)
        conns[i] = subscribe(&clients[i], "");
    pthread_t readers[COUNT];
    for (int i = stalled; i < COUNT; i++)
        ck_assert_int_eq(pthread_create(&readers[i], NULL, read_nuls, &clients[i]), 0);
    for (int i = 0; i < COUNT; i++)
        deliver_nuls(conns[i], 200000);
    for (int i = stalled; i < COUNT; i++)
        pthread_join(readers[i], NULL);
    ck_assert_int_eq(rig_counts(&rig).cutoffs_total[CUTOFF_MEMORY] > 0, stalled > 0);
    for (int i = 0; i < COUNT; i++)
        client_free(&clients[i]);
    close_all();
    patient_after_evictions = UINT64_MAX;
}
END_TEST

#define LONGEST_LIST "{\"cmd\":\"getmsgs\",\"after\":\"\",\"count\":1600}"

/* Logs in as an administrator and sends the request. */
static void
send_as_admin(struct client *c, const char *request)
{
    client_login(c, rig.port, "admin");
    ck_assert(client_send_text(c, request));
}

/* Waits until the network thread has read the requests that other connections have sent
 * so far. It sends one more request on the new connection `c`, and waits until the fake
 * core holds held_count requests. */
static void
wait_until_read(struct client *c, uint64_t held_count)
{
    send_as_admin(c, "{\"cmd\":\"getlivestats\"}");
    rig_await_held(&rig, held_count);
}

START_TEST(large_replies_wait_for_the_output_budget)
{
    struct client admins[6];
    /* The output budget has space for only one message listing at a time. */
    open_with((struct net_memory){.pending_output_bytes = MIB});
    rig_hold(&rig);
    for (int i = 0; i < 5; i++)
        send_as_admin(&admins[i], LONGEST_LIST);
    /* The request with the small reply did not have to wait for the budget. */
    wait_until_read(&admins[5], 2);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 2);
    ck_assert_uint_gt(rig_counts(&rig).pending_output_bytes, 1600 * sizeof(struct message_view));
    rig_release(&rig);
    for (int i = 0; i < 6; i++) {
        client_expect(&admins[i], LOGIN_OK);
        client_free(&admins[i]);
    }
    close_all();
}
END_TEST

START_TEST(large_reply_does_not_wait_behind_another_tenant)
{
    struct client admins[4];
    /* One tenant has space for only one message listing at a time. */
    open_with((struct net_memory){.pending_output_bytes = 2 * MIB});
    rig_hold(&rig);
    for (int i = 0; i < 3; i++)
        send_as_admin(&admins[i], LONGEST_LIST);
    rig_await_held(&rig, 1);
    rig_set_tenant(&rig, KEY_FIRST);
    send_as_admin(&admins[3], LONGEST_LIST);
    rig_await_held(&rig, 2);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 2);
    rig_release(&rig);
    for (int i = 0; i < 4; i++) {
        client_expect(&admins[i], LOGIN_OK);
        client_free(&admins[i]);
    }
    close_all();
}
END_TEST

START_TEST(a_disconnect_does_not_free_a_reservation)
{
    struct client admin;
    open_with((struct net_memory){.pending_output_bytes = MIB});
    rig_hold(&rig);
    for (int i = 0; i < 5; i++) {
        send_as_admin(&admin, LONGEST_LIST);
        client_free(&admin);
    }
    wait_until_read(&admin, 2);
    ck_assert_uint_eq(rig_read(&rig, &rig.requests), 2);
    rig_release(&rig);
    rig_await_requests(&rig, 6);
    client_free(&admin);
    close_all();
}
END_TEST

Suite *
suite_memory(void)
{
    Suite *s = suite_create("memory");
    TCase *t = tcase_create("memory");
    tcase_set_timeout(t, 60);
    tcase_add_test(t, slow_consumer_receives_its_backlog_intact_and_in_order);
    tcase_add_loop_test(t, slow_consumer_receives_a_compressed_backlog_intact, 0, 2);
    tcase_add_loop_test(t, stalled_consumers_share_one_copy_of_a_large_message, 0, 2);
    tcase_add_test(t, large_messages_to_many_consumers_arrive_intact_and_in_order);
    tcase_add_test(t, largest_backlog_is_evicted_at_the_output_budget);
    tcase_add_test(t, large_request_waits_for_memory_and_evicts_an_idle_sender);
    tcase_add_test(t, clients_wait_for_their_own_replies_at_the_request_budget);
    tcase_add_test(t, compressed_messages_wait_while_the_request_budget_is_exhausted);
    tcase_add_test(t, small_requests_do_not_starve_a_large_request);
    tcase_add_test(t, unread_replies_do_not_block_other_clients);
    tcase_add_test(t, unread_replies_count_as_pending_output);
    tcase_add_test(t, large_replies_wait_for_the_output_budget);
    tcase_add_loop_test(t, unsent_bodies_are_limited_and_a_shared_body_counts_once, 0, 3);
    tcase_add_test(t, eviction_spares_the_large_connection_of_a_small_tenant);
    tcase_add_test(t, large_request_does_not_wait_behind_another_tenant);
    tcase_add_test(t, blocked_publisher_does_not_stall_other_clients);
    tcase_add_test(t, large_reply_does_not_wait_behind_another_tenant);
    tcase_add_test(t, a_disconnect_does_not_free_a_reservation);
    tcase_add_test(t, memory_of_an_unauthenticated_connection_is_limited);
    tcase_add_test(t, every_client_of_a_reconnect_storm_logs_in);
    tcase_add_test(t, slow_logins_keep_their_handshake_slots);
    tcase_add_test(t, connection_within_a_tls_record_yields_its_slot);
    tcase_add_loop_test(t, stalled_handshakes_yield_their_slots_to_waiting_connections, 0, 2);
    tcase_add_test(t, oversized_login_gets_an_out_of_memory_reply);
    tcase_add_test(t, address_may_use_no_more_preauth_memory_than_remains_free);
    tcase_add_test(t, conversion_overhead_does_not_count_against_the_write_queue);
    tcase_add_loop_test(t, conversions_wait_for_memory_and_evict_stalled_consumers, 0, 2);
    suite_add_tcase(s, t);
    t = tcase_create("native");
    tcase_set_tags(t, "native"); /* QEMU truncates TCP_INFO. */
    tcase_set_timeout(t, 60);
    tcase_add_test(t, probe_closes_a_stalled_consumer);
    suite_add_tcase(s, t);
    return s;
}
