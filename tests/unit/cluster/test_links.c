/* Tests that peer links connect, carry frames, fail and reconnect, with three nodes in
 * one process. */
#include "test_cluster.h"

#include "base/limits.h"
#include "base/mem.h"
#include "cluster/frame.h"
#include "cluster/pulse.h"
#include "cluster/tls_io.h"
#include "raw.h"

#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct rig rig;

static void
setup(void)
{
    rig_init(&rig);
}

static void
teardown(void)
{
    rig_fini(&rig);
}

/* --- Frames with known content --- */

struct stream {
    struct rig_node *to;
    const size_t *sizes;
    size_t count;
    size_t arrived;
};

/* Returns the expected byte at a position of a frame. The pattern differs between
 * frames. */
static uint8_t
content(size_t number, size_t position)
{
    return (uint8_t)((position * 31) ^ (position >> 8) ^ (number * 7));
}

static struct blob *
make_payload(size_t number, size_t size)
{
    struct blob *b = blob_new(size);
    for (size_t i = 0; i < size; i++)
        b->data[i] = content(number, i);
    return b;
}

static void
check_frame(struct rig_node *n, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct stream *s = n->ctx;
    ck_assert_uint_eq(peer, 1);
    ck_assert_uint_lt(s->arrived, s->count);
    ck_assert_uint_eq(kind, s->arrived % 2 == 0 ? 64 : 7);
    ck_assert_uint_eq(body->size, s->sizes[s->arrived]);
    for (size_t i = 0; i < body->size; i++) {
        if (body->data[i] != content(s->arrived, i))
            ck_abort_msg("frame %zu differs at %zu", s->arrived, i);
    }
    s->arrived++;
}

static bool
has_all(void *ctx)
{
    const struct stream *s = ctx;
    return s->arrived == s->count;
}

/* Sends an odd-numbered frame as a Raft header with entries, and an even-numbered frame
 * as a user frame. */
static void
send_numbered(struct cluster *c, size_t number, size_t size)
{
    struct blob *b = make_payload(number, size);
    if (number % 2 == 0) {
        cluster_send_user(c, 2, 64, blob_slice(b));
        blob_put(b);
        return;
    }
    uint32_t header = size < 40 ? (uint32_t)size : 40;
    uint32_t rest = (uint32_t)size - header;
    struct rlog_entry entries[3] = {
        {.blob = b, .offset = header, .size = rest / 3},
        {.blob = NULL, .offset = 0, .size = 0},
        {.blob = b, .offset = header + rest / 3, .size = rest - rest / 3},
    };
    struct rlog_frame frame = {7, slice_of(b->data, header), entries, 3};
    cluster_send(c, 2, &frame);
    blob_put(b);
}

static unsigned
remaining_pulses(struct pulse *p)
{
    (void)pthread_mutex_lock(&p->lock);
    unsigned remaining = p->remaining;
    (void)pthread_mutex_unlock(&p->lock);
    return remaining;
}

/* The pulse thread sends a part of the queued frames to node 2, and keepalives to node 3. */
START_TEST(a_blocked_loop_sends_pulses_for_a_limited_time_and_keeps_its_frames_intact)
{
    static const size_t sizes[] = {100, 8 << 20, 5, 40000};
    struct stream s = {&rig.nodes[2], sizes, sizeof sizes / sizeof sizes[0], 0};
    ck_assert(rig_start_all(&rig));
    struct pulse *p = cluster_pulse(rig.nodes[1].cluster);
    ck_assert_int_eq(pulse_start(p), ST_OK);
    rig.nodes[2].frame_cb = check_frame;
    rig.nodes[2].ctx = &s;
    rig.nodes[3].data_reports = 0;
    pulse_postpone(p, 0, 0);
    for (size_t i = 0; i < s.count; i++)
        send_numbered(rig.nodes[1].cluster, i, sizes[i]);
    while (remaining_pulses(p) > 0)
        (void)usleep(10000);
    /* The data is already in the socket. */
    (void)uv_run(&rig.loop, UV_RUN_NOWAIT);
    ck_assert_uint_gt(rig.nodes[3].data_reports, 0);
    ck_assert_uint_eq(rig.nodes[3].partial_reports, 0);
    ck_assert_uint_eq(rig.nodes[3].frames, 0);
    ck_assert(rig_run(&rig, 30000, has_all, &s));
    ck_assert_uint_gt(rig.nodes[2].partial_reports, 0);
}
END_TEST

START_TEST(frames_of_all_sizes_arrive_in_order_and_intact)
{
    static const size_t sizes[] = {
        0,
        1,
        11,
        12,
        100,
        2047,
        2048,
        2049,
        0,
        4096,
        16371,
        16372,
        16384,
        16385,
        40000,
        65536,
        3,
        100000,
        262144,
        262143,
        1000000,
        1 << 20,
        3000000,
        5,
        77777,
        1,
        0,
        8 << 20,
        8 << 20,
        17,
        LIMIT_FRAME_BYTES,
        0,
    };
    struct stream s = {&rig.nodes[2], sizes, sizeof sizes / sizeof sizes[0], 0};
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].frame_cb = check_frame;
    rig.nodes[2].ctx = &s;
    /* Both ends share the loop. If it stood still for all large frames, a slow machine would reach the
     * link's timeouts. */
    for (size_t i = 0, count = s.count; i < count; i++) {
        send_numbered(rig.nodes[1].cluster, i, sizes[i]);
        s.count = i + 1;
        if (sizes[i] > 1 << 20 || s.count == count)
            ck_assert(rig_run(&rig, 20000, has_all, &s));
    }
    ck_assert_uint_eq(rig.nodes[3].frames, 0);
}
END_TEST

START_TEST(thousands_of_small_frames_arrive_in_order)
{
    enum { COUNT = 20000 };
    size_t *sizes = calloc(COUNT, sizeof *sizes);
    struct stream s = {&rig.nodes[2], sizes, COUNT, 0};
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].frame_cb = check_frame;
    rig.nodes[2].ctx = &s;
    for (size_t i = 0; i < COUNT; i++) {
        sizes[i] = (i * 7919) % (i % 64 == 0 ? 5000 : 200);
        send_numbered(rig.nodes[1].cluster, i, sizes[i]);
        if (i % 1000 == 0)
            cluster_flush(rig.nodes[1].cluster);
    }
    ck_assert(rig_run(&rig, 20000, has_all, &s));
    free(sizes);
}
END_TEST

START_TEST(peers_learn_the_version_of_each_other)
{
    ck_assert(rig_start_all(&rig));
    struct cluster_peer_info info;
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 3, &info), ST_OK);
    ck_assert_uint_eq(info.version, FRAME_VERSION);
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 1, &info), ST_NOTFOUND);
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 4, &info), ST_NOTFOUND);
}
END_TEST

static bool
is_down_everywhere(void *ctx)
{
    (void)ctx;
    return rig.nodes[1].downs[3] == 1 && rig.nodes[2].downs[3] == 1;
}

START_TEST(a_stopped_peer_is_reported_refused)
{
    ck_assert(rig_start_all(&rig));
    rig_stop(&rig, 3);
    ck_assert(rig_run(&rig, 1000, is_down_everywhere, NULL));
    ck_assert(rig.nodes[1].was_refused[3]);
    ck_assert(rig.nodes[2].was_refused[3]);
    /* The failure is reported once, although later dials are also refused. */
    rig_idle(&rig, 300);
    ck_assert_uint_eq(rig.nodes[1].downs[3], 1);
    ck_assert(rig_is_up(&rig, 1, 2) && rig_is_up(&rig, 2, 1));
}
END_TEST

START_TEST(a_restarted_peer_is_reconnected)
{
    ck_assert(rig_start_all(&rig));
    for (int round = 1; round <= 3; round++) {
        rig_stop(&rig, 3);
        ck_assert(rig_run(&rig, 1000, is_down_everywhere, NULL));
        rig_start(&rig, 3);
        ck_assert(rig_connect(&rig, 1, 3));
        ck_assert(rig_connect(&rig, 2, 3));
        ck_assert_uint_eq(rig.nodes[1].ups[3], 2);
        rig.nodes[1].ups[3] = rig.nodes[2].ups[3] = 1;
        rig.nodes[1].downs[3] = rig.nodes[2].downs[3] = 0;
    }
}
END_TEST

static bool
is_down_then_up(void *ctx)
{
    (void)ctx;
    return rig.nodes[1].downs[2] >= 1 && rig_is_up(&rig, 1, 2);
}

START_TEST(a_rejected_frame_closes_the_link_without_reporting_a_crash)
{
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].reply = ST_INVALID;
    cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("bad"));
    ck_assert(rig_run(&rig, 2000, is_down_then_up, NULL));
    ck_assert(!rig.nodes[1].was_refused[2]);
    rig.nodes[2].reply = ST_OK;
    ck_assert_uint_eq(rig.nodes[2].frames, 1);
}
END_TEST

START_TEST(reconnects_after_rejected_frames_back_off)
{
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].reply = ST_INVALID;
    uint64_t end = rig_now_ns() + 1500000000u;
    while (rig_now_ns() < end) {
        cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("bad"));
        rig_idle(&rig, 1);
    }
    /* Four retries are immediate. The backoff then starts at 50 ms and doubles. */
    ck_assert_uint_lt(rig.nodes[1].ups[2], 16);
    ck_assert_uint_gt(rig.nodes[1].ups[2], 4);
}
END_TEST

/* --- Output queue limit --- */

struct tally {
    uint64_t arrived;
    uint64_t last;
    bool is_wrong;
};

static void
count_frame(struct rig_node *n, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct tally *t = n->ctx;
    (void)peer, (void)kind;
    uint64_t number = get_u64(body->data);
    if (body->size != (1u << 20) || number <= t->last || body->data[body->size - 1] != 0x5a)
        t->is_wrong = true;
    t->last = number;
    t->arrived++;
}

static bool
is_marker_there(void *ctx)
{
    const struct tally *t = ctx;
    return t->last == 1000;
}

static bool
is_queue_drained(void *ctx)
{
    const struct tally *t = ctx;
    return t->arrived >= (LIMIT_PEER_QUEUE_BYTES >> 20) - 2;
}

START_TEST(a_full_queue_drops_whole_frames_only)
{
    struct tally t = {0};
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].frame_cb = count_frame;
    rig.nodes[2].ctx = &t;
    /* The peer reads nothing while the event loop is stopped, so 200 MiB overflow the
     * queue. Disable TCP_USER_TIMEOUT so that the kernel does not close the stalled
     * socket. */
    for (int fd = 0; fd < 256; fd++)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){0}, sizeof(int));
    uint8_t number[8];
    struct blob *rest = blob_new((1u << 20) - sizeof number);
    memset(rest->data, 0x5a, rest->size);
    struct rlog_entry entry = {.blob = rest, .size = rest->size};
    struct rlog_frame frame = {7, slice_of(number, sizeof number), &entry, 1};
    for (uint64_t i = 1; i <= 200; i++) {
        put_u64(number, i);
        cluster_send(rig.nodes[1].cluster, 2, &frame);
        cluster_flush(rig.nodes[1].cluster);
    }
    blob_put(rest);
    ck_assert(rig_run(&rig, 20000, is_queue_drained, &t));
    struct blob *b = blob_new(1u << 20);
    memset(b->data, 0x5a, b->size);
    put_u64(b->data, 1000);
    cluster_send_user(rig.nodes[1].cluster, 2, 64, blob_slice(b));
    blob_put(b);
    ck_assert(rig_run(&rig, 20000, is_marker_there, &t));
    ck_assert(!t.is_wrong);
    ck_assert_uint_lt(t.arrived, 120);
    ck_assert_uint_eq(rig.nodes[1].downs[2], 0);
}
END_TEST

START_TEST(a_link_recovers_from_allocation_failures)
{
    rig_start(&rig, 1);
    for (uint64_t nth = 1; nth <= 12; nth++) {
        mem_fail_at(nth);
        rig_start(&rig, 2);
        /* The injected failure may also hit the reconnection attempt, so wait twice. */
        ck_assert_msg(rig_connect(&rig, 1, 2) || rig_connect(&rig, 1, 2), "failure at %llu",
                      (unsigned long long)nth);
        cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("x"));
        rig_idle(&rig, 5);
        mem_fail_at(0);
        rig_stop(&rig, 2);
    }
}
END_TEST

START_TEST(sending_to_an_absent_peer_does_nothing)
{
    rig_start(&rig, 1);
    cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("x"));
    cluster_send_user(rig.nodes[1].cluster, 77, 64, slice_from_text("x"));
    cluster_flush(rig.nodes[1].cluster);
    rig_idle(&rig, 20);
}
END_TEST

START_TEST(a_port_in_use_is_reported)
{
    rig_start(&rig, 1);
    struct cluster_options options = rig_options(&rig, 2);
    char address[64];
    snprintf(address, sizeof address, "127.0.0.1:%u", rig.nodes[1].port);
    options.listen_address = address;
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_EXISTS);
    options.listen_address = "no port";
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_INVALID);
}
END_TEST

/* Returns a TLS session of node id on fd. Node 1 is the client. */
static SSL *
open_session(unsigned id, int fd, struct tls_pace *pace)
{
    struct cluster_options node = rig_options(&rig, id);
    struct cluster_tls_options options = {id, node.ca_file, node.cert_file, node.key_file};
    char reason[TLS_REASON_MAX];
    struct cluster_tls *tls;
    SSL *ssl;
    ck_assert_int_eq(cluster_tls_open(&options, reason, &tls), ST_OK);
    ck_assert_int_eq(cluster_tls_session(tls, fd, id == 1, pace, &ssl), ST_OK);
    cluster_tls_free(tls);
    return ssl;
}

START_TEST(a_link_changes_its_key_at_the_record_limit_and_continues)
{
    int fds[2];
    struct tls_pace paces[2] = {0};
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    SSL *from = open_session(1, fds[0], &paces[0]);
    SSL *to = open_session(2, fds[1], &paces[1]);
    for (int flight = 0; flight < 4; flight++)
        ck_assert_int_eq(cluster_tls_handshake(flight % 2 == 0 ? from : to),
                         flight < 2 ? ST_AGAIN : ST_OK);
    struct tls_io io = {.records = TLS_IO_REKEY_RECORDS - 2};
    struct outq out;
    outq_init(&out, 1000);
    for (uint8_t sent = 1; sent <= 4; sent++) {
        bool is_blocked;
        uint8_t received;
        size_t size;
        outq_put(&out, slice_of(&sent, 1));
        ck_assert_int_eq(tls_io_out(&io, from, &out, &is_blocked), ST_OK);
        ck_assert((SSL_get_key_update_type(from) != SSL_KEY_UPDATE_NONE) == (sent == 2));
        enum status status = cluster_tls_read(to, &received, 1, &size);
        if (status == ST_AGAIN) /* The first read may only process the key update. */
            status = cluster_tls_read(to, &received, 1, &size);
        ck_assert_int_eq(status, ST_OK);
        ck_assert_uint_eq(received, sent);
    }
    ck_assert_uint_eq(io.records, 2);
    outq_fini(&out);
    SSL_free(from);
    SSL_free(to);
    close(fds[0]);
    close(fds[1]);
}
END_TEST

/* --- Silent peers --- */

static bool
is_dialled(void *ctx)
{
    (void)ctx;
    return rig_is_up(&rig, 1, 2);
}

static bool
is_silent(void *ctx)
{
    struct cluster_peer_info info;
    (void)ctx;
    return cluster_peer(rig.nodes[1].cluster, 2, &info) == ST_OK && info.is_silent;
}

/* Closes the link and waits until the node has closed its end. */
static void
end_link(struct raw *raw)
{
    (void)SSL_shutdown(raw->ssl);
    ck_assert(raw_is_ended(raw));
    raw_close(raw);
}

/* Connects to node 1 as the running process of node 2. */
static bool
impersonate(struct raw *raw)
{
    struct cluster_peer_info info;
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 2, &info), ST_OK);
    return raw_connect(raw, &rig, 1, 2) && raw_greet_as(raw, 2, info.process);
}

/* Node 2 has a wrong address for node 1, so that a raw client can replace its link. */
START_TEST(the_end_of_an_inbound_link_does_not_change_whether_a_peer_is_silent)
{
    struct raw raw;
    struct cluster_options options = rig_options(&rig, 2);
    struct rlog_member *members = options.members.members;
    memcpy(members[0].address, members[2].address, sizeof members[0].address);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    rig_start(&rig, 1);
    ck_assert(rig_run(&rig, 2000, is_dialled, NULL));
    ck_assert(!is_silent(NULL));

    ck_assert(impersonate(&raw));
    ck_assert(rig_run(&rig, 4000, is_silent, NULL));
    end_link(&raw);
    /* This waits only if the process was suspended, which restarts the period of silence. */
    ck_assert_msg(rig_run(&rig, 2000, is_silent, NULL), "a hung peer counts as reachable");

    ck_assert(impersonate(&raw));
    ck_assert(!is_silent(NULL));
    end_link(&raw);
    ck_assert_msg(!is_silent(NULL), "a peer that was just heard counts as silent");
    ck_assert_uint_eq(rig.nodes[1].downs[2], 0);
}
END_TEST

Suite *
links_suite(void)
{
    Suite *suite = suite_create("links");
    TCase *tcase = tcase_create("links");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, frames_of_all_sizes_arrive_in_order_and_intact);
    tcase_add_test(tcase, thousands_of_small_frames_arrive_in_order);
    tcase_add_test(tcase, peers_learn_the_version_of_each_other);
    tcase_add_test(tcase, a_stopped_peer_is_reported_refused);
    tcase_add_test(tcase, a_restarted_peer_is_reconnected);
    tcase_add_test(tcase, a_rejected_frame_closes_the_link_without_reporting_a_crash);
    tcase_add_test(tcase, reconnects_after_rejected_frames_back_off);
    tcase_add_test(tcase, a_full_queue_drops_whole_frames_only);
    tcase_add_test(tcase, a_link_recovers_from_allocation_failures);
    tcase_add_test(tcase, sending_to_an_absent_peer_does_nothing);
    tcase_add_test(tcase, a_port_in_use_is_reported);
    tcase_add_test(tcase, a_link_changes_its_key_at_the_record_limit_and_continues);
    tcase_add_test(tcase, the_end_of_an_inbound_link_does_not_change_whether_a_peer_is_silent);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("pulse"); /* CI runs this case under ThreadSanitizer. */
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase,
                   a_blocked_loop_sends_pulses_for_a_limited_time_and_keeps_its_frames_intact);
    suite_add_tcase(suite, tcase);
    return suite;
}
