/* Tests hostile clients over real sockets: garbage at every stage of a connection, and
 * upgrade requests that must be refused. */
#include "client.h"
#include "rig.h"
#include "suites.h"

#include "base/limits.h"
#include "base/tls/tls_pace.h"

#include <errno.h>
#include <openssl/hmac.h>
#include <string.h>
#include <sys/socket.h>

#define REFUSAL "HTTP/1.1 400 "

static struct rig rig;
static struct client client;

static void
set_up(void)
{
    struct rig_options options = {
        .allowed_origins = "https://a.example http://b.example:8080",
        .queue = {.login_timeout_secs = 3},
    };
    rig_open(&rig, &options);
}

/* Sets a login timeout that is longer than the test, so that it cannot close a connection. The
 * memory for unauthenticated connections suffices for one incomplete ClientHello. */
static void
set_up_long_timeout(void)
{
    struct rig_options options = {.queue = {.login_timeout_secs = 600},
                                  .memory = {.preauth_bytes = 500000}};
    rig_open(&rig, &options);
}

static void
tear_down(void)
{
    client_free(&client);
    AWAIT(rig_counts(&rig).open_clients == 0);
    ck_assert_uint_eq(rig_counts(&rig).pending_logins, 0);
    rig_await_closed(&rig, rig_read(&rig, &rig.logins));
    rig_close(&rig);
}

/* Asserts that the response is a 400 and that the connection then ends cleanly. */
static void
expect_refusal(void)
{
    while (client_need(&client, client.in.size + 1))
        ;
    ck_assert_uint_gt(client.in.size, strlen(REFUSAL));
    ck_assert(memcmp(client.in.data, REFUSAL, strlen(REFUSAL)) == 0);
    ck_assert(client.was_clean);
    char byte;
    ck_assert_int_eq(recv(client.fd, &byte, 1, 0), 0);
    client_free(&client);
}

static void
send_request(const char *host, const char *extra)
{
    char request[1024];
    int size = snprintf(request, sizeof(request),
                        "GET / HTTP/1.1\r\nHost: %s\r\nUpgrade: websocket\r\n"
                        "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n%s\r\n",
                        host, extra);
    client_connect(&client, rig.port);
    client_tls(&client);
    ck_assert(client_send(&client, request, (size_t)size));
}

START_TEST(non_upgrade_request_gets_400_and_a_clean_close)
{
    client_connect(&client, rig.port);
    client_tls(&client);
    ck_assert(client_send(&client, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", 35));
    expect_refusal();
}
END_TEST

START_TEST(an_unknown_queue_gets_400)
{
    send_request("nobody.q.localhost", "");
    expect_refusal();
    send_request("demo.q.localhost", "");
    ck_assert(client_need(&client, 12));
    ck_assert(memcmp(client.in.data, "HTTP/1.1 101", 12) == 0);
}
END_TEST

START_TEST(a_removed_queue_gets_400)
{
    pthread_mutex_lock(&rig.lock);
    net_remove_queue(rig.net, RIG_QUEUE);
    pthread_mutex_unlock(&rig.lock);
    send_request("demo.q.localhost", "");
    expect_refusal();
    send_request("localhost", "");
    expect_refusal();
}
END_TEST

START_TEST(only_allowed_origins_are_served)
{
    send_request("localhost", "Origin: https://c.example\r\n");
    expect_refusal();
    send_request("localhost", "Origin: https://a.example.evil\r\n");
    expect_refusal();
    send_request("localhost", "Origin: HTTP://B.example:8080\r\n");
    ck_assert(client_need(&client, 12));
    ck_assert(memcmp(client.in.data, "HTTP/1.1 101", 12) == 0);
}
END_TEST

START_TEST(refusal_reaches_the_client_despite_unread_input)
{
    static char garbage[400000];
    memset(garbage, 'z', sizeof(garbage));
    client_connect(&client, rig.port);
    client_tls(&client);
    ck_assert(client_send(&client, "GET /", 5));
    (void)client_send(&client, garbage, sizeof(garbage));
    expect_refusal();
}
END_TEST

START_TEST(endless_headers_get_400)
{
    client_connect(&client, rig.port);
    client_tls(&client);
    ck_assert(client_send(&client, "GET / HTTP/1.1\r\n", 16));
    for (int i = 0; i < 2000; i++)
        if (!client_send(&client, "X: y\r\n", 6))
            break;
    expect_refusal();
}
END_TEST

START_TEST(a_request_byte_by_byte_is_served)
{
    static const char request[] = "GET / HTTP/1.1\r\nHost: localhost\r\n"
                                  "Upgrade: websocket\r\nConnection: Upgrade\r\n"
                                  "Sec-WebSocket-Version: 13\r\n"
                                  "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    client_connect(&client, rig.port);
    client_tls(&client);
    for (size_t i = 0; i < sizeof(request) - 1; i++)
        ck_assert(client_send(&client, request + i, 1));
    ck_assert(client_need(&client, 12));
    ck_assert(memcmp(client.in.data, "HTTP/1.1 101", 12) == 0);
}
END_TEST

START_TEST(upgrade_and_login_in_one_write_are_both_processed)
{
    static const char request[] = "GET / HTTP/1.1\r\nHost: localhost\r\n"
                                  "Upgrade: websocket\r\nConnection: Upgrade\r\n"
                                  "Sec-WebSocket-Version: 13\r\n"
                                  "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    static const char login[] = "{\"username\":\"u\",\"password\":\"good\","
                                "\"role\":\"publisher\",\"queuetype\":\"distribute\"}";
    struct bytes both = {0};
    bytes_put_text(&both, request);
    client_put_frame(&both, FRAME_TEXT, login, strlen(login));
    client_connect(&client, rig.port);
    client_tls(&client);
    ck_assert(client_send(&client, both.data, both.size));
    bytes_fini(&both);
    while (client_need(&client, client.in.size - client.in_at + 1)) {
        uint8_t *end = memmem(client.in.data, client.in.size, "\r\n\r\n", 4);
        if (end != NULL) {
            client.in_at = (size_t)(end - client.in.data) + 4;
            break;
        }
    }
    client_expect(&client, LOGIN_OK);
}
END_TEST

START_TEST(http_without_tls_gets_400)
{
    char out[256];
    client_connect(&client, rig.port);
    client_send_raw(&client, "GET / HTTP/1.1\r\n\r\n", 18);
    size_t size = client_read_plain(&client, out, sizeof(out));
    ck_assert_uint_gt(size, strlen(REFUSAL));
    ck_assert(memcmp(out, REFUSAL, strlen(REFUSAL)) == 0);
}
END_TEST

static uint32_t noise = 1;

static uint8_t
next_noise(void)
{
    noise = noise * 1664525u + 1013904223u;
    return (uint8_t)(noise >> 24);
}

static void
fill_noise(uint8_t *out, size_t size)
{
    for (size_t i = 0; i < size; i++)
        out[i] = next_noise();
}

START_TEST(garbage_on_tcp_ends_the_connection)
{
    uint8_t data[600];
    for (int i = 0; i < 100; i++) {
        fill_noise(data, sizeof(data));
        if (i % 3 == 0)
            memcpy(data, "\x16\x03\x01\x02\x00\x01", 6);
        if (i % 3 == 1)
            memcpy(data, "\r\n\r\n\0\r\nQUIT\n", 12);
        client_connect(&client, rig.port);
        client_send_raw(&client, data, sizeof(data));
        shutdown(client.fd, SHUT_WR);
        char out[4096];
        (void)client_read_plain(&client, out, sizeof(out));
        client_free(&client);
    }
}
END_TEST

START_TEST(garbage_inside_tls_ends_the_connection)
{
    uint8_t data[20000];
    for (int i = 0; i < 50; i++) {
        fill_noise(data, sizeof(data));
        client_connect(&client, rig.port);
        client_tls(&client);
        (void)client_send(&client, data, sizeof(data));
        expect_refusal();
    }
}
END_TEST

START_TEST(garbage_frames_end_the_connection)
{
    uint8_t data[20000];
    for (int i = 0; i < 50; i++) {
        fill_noise(data, sizeof(data));
        data[0] |= 0x70; /* Set the reserved bits. */
        if (i % 2 == 0) {
            client_connect(&client, rig.port);
            client_upgrade(&client, "localhost", "");
        } else {
            client_login(&client, rig.port, "publisher");
        }
        (void)client_send(&client, data, sizeof(data));
        client_expect_close(&client, 1002);
        client_expect_end(&client);
        client_free(&client);
    }
}
END_TEST

START_TEST(garbage_after_the_handshake_ends_the_connection)
{
    uint8_t data[3000];
    for (int i = 0; i < 20; i++) {
        fill_noise(data, sizeof(data));
        client_login(&client, rig.port, "publisher");
        client_send_raw(&client, data, sizeof(data)); /* This is not a TLS record. */
        shutdown(client.fd, SHUT_WR);
        client_expect_gone(&client);
        client_free(&client);
    }
}
END_TEST

/* Returns true if the server replies to a request after count TLS key updates. */
static bool
has_survived_key_updates(int count)
{
    client_login(&client, rig.port, "publisher");
    bool is_alive = true;
    for (int i = 0; i < count && is_alive; i++)
        is_alive = SSL_key_update(client.ssl, i == 1 ? SSL_KEY_UPDATE_REQUESTED
                                                     : SSL_KEY_UPDATE_NOT_REQUESTED) == 1 &&
                   SSL_do_handshake(client.ssl) == 1;
    is_alive = is_alive && client_send_text(&client, PUBLISH) && client_need(&client, 1);
    client_free(&client);
    return is_alive;
}

START_TEST(tls_key_updates_are_rate_limited)
{
    ck_assert(has_survived_key_updates(TLS_PACE_AT_ONCE / 2));
    ck_assert(!has_survived_key_updates(TLS_PACE_AT_ONCE * 20));
}
END_TEST

START_TEST(handshake_in_one_byte_records_ends_the_connection)
{
    /* Send the start of a 32 KiB ClientHello with one byte in each TLS record. */
    static const uint8_t hello[4] = {1, 0, 0x80, 0};
    uint8_t records[TLS_PACE_AT_ONCE * 2][6];
    for (size_t i = 0; i < TLS_PACE_AT_ONCE * 2; i++) {
        memcpy(records[i], "\x16\x03\x01\x00\x01", 5);
        records[i][5] = i < sizeof(hello) ? hello[i] : 0;
    }
    client_connect(&client, rig.port);
    client_send_raw(&client, records, sizeof(records));
    char byte;
    ck_assert(recv(client.fd, &byte, 1, 0) == 0 || errno == ECONNRESET);
}
END_TEST

/* Sends data as handshake records. */
static void
send_handshake(struct client *c, struct slice data)
{
    struct bytes records = {0};
    while (data.size > 0) {
        size_t size = data.size < 16384 ? data.size : 16384;
        bytes_put(&records, "\x16\x03\x01", 3);
        bytes_put_u16be(&records, (uint16_t)size);
        bytes_put(&records, data.data, size);
        data = slice_after(data, size);
    }
    client_send_raw(c, records.data, records.size);
    bytes_fini(&records);
}

/* Returns a ClientHello of TLS 1.2 that repeats a pair of cipher suites. The caller frees it. */
static struct bytes
make_hello(unsigned cipher_pairs, uint16_t padding_bytes)
{
    static const char extensions[] = "\x00\x0a\x00\x04\x00\x02\x00\x17"         /* P-256 */
                                     "\x00\x0d\x00\x06\x00\x04\x04\x03\x04\x01" /* Signatures */
                                     "\x00\x15";                                /* Padding */
    struct bytes hello = {0};
    size_t extensions_size = sizeof extensions - 1 + 2 + padding_bytes;
    bytes_put_u32be(&hello, (uint32_t)(1u << 24 | (41 + 4 * cipher_pairs + extensions_size)));
    bytes_put_u16be(&hello, TLS1_2_VERSION);
    memset(bytes_extend(&hello, 33), 0, 33); /* The random bytes and an empty session id. */
    bytes_put_u16be(&hello, (uint16_t)(4 * cipher_pairs));
    for (unsigned i = 0; i < cipher_pairs; i++)
        bytes_put_u32be(&hello, 0xc02bc02f);
    bytes_put_u16be(&hello, 0x0100); /* No compression. */
    bytes_put_u16be(&hello, (uint16_t)extensions_size);
    bytes_put(&hello, extensions, sizeof extensions - 1);
    bytes_put_u16be(&hello, padding_bytes);
    memset(bytes_extend(&hello, padding_bytes), 0, padding_bytes);
    return hello;
}

static bool
gets_server_hello(const struct client *c)
{
    uint8_t type = 0;
    return recv(c->fd, &type, 1, 0) == 1 && type == SSL3_RT_HANDSHAKE;
}

START_TEST(oversized_client_hello_is_rejected)
{
    struct bytes hello = make_hello(_i == 1 ? 3000 : 200, _i == 2 ? 20000 : 3000);
    client_connect(&client, rig.port);
    send_handshake(&client, slice_of(hello.data, hello.size));
    ck_assert(gets_server_hello(&client) == (_i == 0));
    bytes_fini(&hello);
}
END_TEST

/* Sends the first bytes of a ClientHello on a new connection, and waits until they are read. */
static void
begin_hello(struct client *c, struct slice beginning)
{
    uint64_t before = rig_counts(&rig).received_bytes_total;
    client_connect(c, rig.port);
    send_handshake(c, beginning);
    AWAIT(rig_counts(&rig).received_bytes_total > before);
}

START_TEST(incomplete_client_hello_counts_as_unauthenticated_memory)
{
    const struct slice large = slice_of("\x01\x02\x00\x00", 4); /* Announces 128 KiB. */
    struct bytes hello = make_hello(1, 1);
    struct client others[3];
    /* The first record is too short to announce a size, so the largest one counts. */
    begin_hello(&client, slice_of(hello.data, 2));
    send_handshake(&client, slice_of(hello.data + 2, 8));
    AWAIT(rig_counts(&rig).received_bytes_total == 20);
    begin_hello(&others[0], large);
    ck_assert_uint_eq(rig_counts(&rig).open_clients, 1);
    /* A small ClientHello needs no additional memory. */
    begin_hello(&others[1], slice_of(hello.data, 10));
    ck_assert_uint_eq(rig_counts(&rig).open_clients, 2);
    send_handshake(&others[1], slice_of(hello.data + 10, hello.size - 10));
    ck_assert(gets_server_hello(&others[1]));
    /* The completed ClientHello no longer counts. */
    send_handshake(&client, slice_of(hello.data + 10, hello.size - 10));
    ck_assert(gets_server_hello(&client));
    client_connect(&others[2], rig.port);
    send_handshake(&others[2], slice_of(hello.data, 2));
    send_handshake(&others[2], slice_of(hello.data + 2, 8));
    send_handshake(&others[2], slice_of(hello.data + 10, hello.size - 10));
    ck_assert(gets_server_hello(&others[2]));
    for (int i = 0; i < 3; i++)
        client_free(&others[i]);
    bytes_fini(&hello);
}
END_TEST

START_TEST(incomplete_renegotiation_ends_the_connection)
{
    char name[256] = "";
    char *records = NULL;
    client_connect(&client, rig.port);
    client.context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_max_proto_version(client.context, TLS1_2_VERSION);
    client.ssl = SSL_new(client.context);
    SSL_set_fd(client.ssl, client.fd);
    ck_assert_int_eq(SSL_connect(client.ssl), 1);
    /* Capture a ClientHello that needs two records, and send only the first. */
    SSL_set_bio(client.ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_max_send_fragment(client.ssl, 512);
    SSL_set_tlsext_host_name(client.ssl, memset(name, 'a', sizeof name - 1));
    ck_assert_int_eq(SSL_renegotiate_abbreviated(client.ssl), 1);
    ck_assert_int_eq(SSL_do_handshake(client.ssl), -1);
    size_t size = (size_t)BIO_get_mem_data(SSL_get_wbio(client.ssl), &records);
    size_t first_size = 5 + ((size_t)(uint8_t)records[3] << 8 | (uint8_t)records[4]);
    ck_assert_uint_lt(first_size, size);
    client_send_raw(&client, records, first_size);
    ck_assert_uint_eq(client_read_plain(&client, name, sizeof name), 0);
}
END_TEST

static uint8_t traffic_secret[32];

static void
save_traffic_secret(const SSL *ssl, const char *line)
{
    (void)ssl;
    if (strstr(line, "CLIENT_TRAFFIC_SECRET_0 ") == line)
        ck_assert(OPENSSL_hexstr2buf_ex(traffic_secret, sizeof traffic_secret, NULL,
                                        strrchr(line, ' ') + 1, 0));
}

/* Derives a key from the secret and an encoded HkdfLabel (RFC 8446, section 7.1). */
static void
derive_key(const char *label, size_t size, uint8_t ret_key[32])
{
    ck_assert(HMAC(EVP_sha256(), traffic_secret, sizeof traffic_secret, (const uint8_t *)label,
                   size, ret_key, NULL) != NULL);
}

/* OpenSSL never splits a KeyUpdate, so the test encrypts a record with only its header. */
START_TEST(incomplete_key_update_ends_the_connection)
{
    uint8_t record[26] = {SSL3_RT_APPLICATION_DATA, 3, 3, 0, 21,
                          SSL3_MT_KEY_UPDATE,       0, 0, 1, SSL3_RT_HANDSHAKE};
    uint8_t key[32];
    uint8_t iv[32];
    char ticket[4096];
    int size = 0;
    client_connect(&client, rig.port);
    client.context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_ciphersuites(client.context, "TLS_AES_128_GCM_SHA256");
    SSL_CTX_set_keylog_callback(client.context, save_traffic_secret);
    client.ssl = SSL_new(client.context);
    SSL_set_fd(client.ssl, client.fd);
    ck_assert_int_eq(SSL_connect(client.ssl), 1);
    derive_key("\0\20\11tls13 key\0\1", 14, key);
    derive_key("\0\14\10tls13 iv\0\1", 13, iv);
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    ck_assert(EVP_EncryptInit(cipher, EVP_aes_128_gcm(), key, iv) &&
              EVP_EncryptUpdate(cipher, NULL, &size, record, 5) &&
              EVP_EncryptUpdate(cipher, record + 5, &size, record + 5, 5) &&
              EVP_EncryptFinal(cipher, record + 10, &size) &&
              EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, 16, record + 10));
    EVP_CIPHER_CTX_free(cipher);
    client_send_raw(&client, record, sizeof record);
    ck_assert_uint_lt(client_read_plain(&client, ticket, sizeof ticket), sizeof ticket);
}
END_TEST

START_TEST(client_may_disconnect_at_every_stage)
{
    for (int i = 0; i < 40; i++) {
        client_connect(&client, rig.port);
        if (i % 8 >= 1)
            client_send_raw(&client, "\x16\x03\x01", i % 8 == 1 ? 3 : 0);
        if (i % 8 == 2)
            client_tls(&client);
        if (i % 8 >= 3)
            client_upgrade(&client, "localhost", "");
        if (i % 8 == 4)
            ck_assert(client_send(&client, "\x81\xfe\x00", 3));
        if (i % 8 >= 5)
            client_send_login(&client, "subscriber", "good");
        if (i % 8 == 6)
            client_expect_begin(&client, "{\"status\":\"Success.\"");
        if (i % 8 == 7)
            ck_assert(client_send_frame(&client, 0x01, "abc", 3));
        if (i % 2 == 0)
            client_free(&client);
        else
            client_reset(&client);
    }
}
END_TEST

START_TEST(endless_empty_fragments_close_with_1009)
{
    struct bytes many = {0};
    client_login(&client, rig.port, "publisher");
    ck_assert(client_send_frame(&client, 0x01, "", 0));
    for (unsigned i = 0; i < LIMIT_MESSAGE_FRAGMENTS + 10; i++)
        client_put_frame(&many, 0x00, "", 0);
    (void)client_send(&client, many.data, many.size);
    bytes_fini(&many);
    client_expect_close(&client, 1009);
}
END_TEST

Suite *
suite_invalid_input(void)
{
    Suite *s = suite_create("invalid_input");
    TCase *t = tcase_create("invalid_input");
    tcase_set_timeout(t, 120);
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, non_upgrade_request_gets_400_and_a_clean_close);
    tcase_add_test(t, an_unknown_queue_gets_400);
    tcase_add_test(t, a_removed_queue_gets_400);
    tcase_add_test(t, only_allowed_origins_are_served);
    tcase_add_test(t, refusal_reaches_the_client_despite_unread_input);
    tcase_add_test(t, endless_headers_get_400);
    tcase_add_test(t, a_request_byte_by_byte_is_served);
    tcase_add_test(t, upgrade_and_login_in_one_write_are_both_processed);
    tcase_add_test(t, http_without_tls_gets_400);
    tcase_add_test(t, garbage_on_tcp_ends_the_connection);
    tcase_add_test(t, garbage_inside_tls_ends_the_connection);
    tcase_add_test(t, garbage_frames_end_the_connection);
    tcase_add_test(t, garbage_after_the_handshake_ends_the_connection);
    tcase_add_test(t, tls_key_updates_are_rate_limited);
    tcase_add_test(t, client_may_disconnect_at_every_stage);
    tcase_add_test(t, endless_empty_fragments_close_with_1009);
    suite_add_tcase(s, t);
    t = tcase_create("long_login_timeout");
    tcase_set_timeout(t, 30);
    tcase_add_checked_fixture(t, set_up_long_timeout, tear_down);
    tcase_add_test(t, handshake_in_one_byte_records_ends_the_connection);
    tcase_add_loop_test(t, oversized_client_hello_is_rejected, 0, 3);
    tcase_add_test(t, incomplete_client_hello_counts_as_unauthenticated_memory);
    tcase_add_test(t, incomplete_renegotiation_ends_the_connection);
    tcase_add_test(t, incomplete_key_update_ends_the_connection);
    suite_add_tcase(s, t);
    return s;
}
