/* Tests a channel from the leader to a gateway over a simulated link that can lose,
 * duplicate and reorder frames. Message n is a delivery for client n. */
#include "gateway/channel.h"

#include "base/mem.h"
#include "suites.h"

#include <string.h>

#define HEARTBEAT_MS   200
#define ON_LINK        256
#define GATEWAY_LEADER 0
#define GATEWAY        1

struct end {
    struct gateway_sender sender;
    struct channel channel;
    struct blob *sent[ON_LINK]; /* Frames that are still on the link. */
    size_t sent_count;
};

static struct end ends[2];
static struct codec reader;
static uint64_t now_ms, delivered_index, random_state;
static uint64_t put_count, received_count;
static size_t longest_bytes;

static void
send_cb(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct end *e = ctx;
    (void)peer;
    ck_assert_uint_lt(e->sent_count, ON_LINK);
    e->sent[e->sent_count++] = blob_copy(frame->header);
    longest_bytes = frame->header.size > longest_bytes ? frame->header.size : longest_bytes;
}

static struct codec_message
find_none_cb(void *ctx, const struct uuid *id)
{
    (void)ctx;
    (void)id;
    return (struct codec_message){NULL, NULL};
}

static void
set_up(void)
{
    for (struct end *e = ends; e < ends + 2; e++) {
        e->sender = (struct gateway_sender){.send_cb = send_cb, .ctx = e};
        channel_init(&e->channel, &e->sender, 1, HEARTBEAT_MS);
    }
    reader = (struct codec){.find_cb = find_none_cb};
    now_ms = 1;
    delivered_index = put_count = received_count = longest_bytes = 0;
}

static void
lose(int from, size_t i)
{
    struct end *e = &ends[from];
    blob_put(e->sent[i]);
    memmove(e->sent + i, e->sent + i + 1, (--e->sent_count - i) * sizeof(struct blob *));
}

static void
tear_down(void)
{
    for (int i = 0; i < 2; i++) {
        while (ends[i].sent_count > 0)
            lose(i, 0);
        channel_fini(&ends[i].channel);
    }
    blob_put(reader.last_body);
}

static void
put_body(struct blob *body, uint8_t durability)
{
    struct delivery *d = mem_alloc(sizeof *d);
    *d = (struct delivery){.rpc = {.conn = put_count++, .kind = RPC_DELIVERY},
                           .has_id = true,
                           .body = blob_get(body),
                           .fields = {.body_size = body->size, .durability = durability},
                           .deliveries = body->data[0]};
    channel_put(&ends[GATEWAY_LEADER].channel, &d->rpc);
}

/* Queues count deliveries that share one body. Every body byte equals the delivery
 * count, so the receiver can verify the body. */
static void
put(unsigned count, size_t size_bytes, uint8_t durability)
{
    struct blob *body = blob_new(size_bytes);
    memset(body->data, (uint8_t)put_count, size_bytes);
    while (count-- > 0)
        put_body(body, durability);
    blob_put(body);
}

static void
flush(int end)
{
    const struct gateway_header header = {.type = end == GATEWAY_LEADER ? GATEWAY_DOWN : GATEWAY_UP,
                                          .delivered_index =
                                              end == GATEWAY_LEADER ? delivered_index : 0};
    channel_flush(&ends[end].channel, &header, now_ms);
}

/* Delivers a copy of frame i and leaves the frame on the link. */
static void
arrive(int from, size_t i)
{
    struct gateway_header header;
    struct blob *frame = blob_copy(blob_slice(ends[from].sent[i]));
    ck_assert_int_eq(gateway_frame_read(blob_slice(frame), &header), ST_OK);
    ck_assert_int_eq(channel_receive(&ends[!from].channel, &header, frame, now_ms), ST_OK);
    blob_put(frame);
}

static void
transmit(int from)
{
    for (flush(from); ends[from].sent_count > 0; lose(from, 0))
        arrive(from, 0);
}

/* Decodes and consumes all messages that the gateway's end of the channel has received,
 * as a node with an empty state would. */
static void
consume_all(void)
{
    struct channel *ch = &ends[GATEWAY].channel;
    const struct gateway_header *header = NULL;
    struct encoded_msg encoded;
    while (channel_peek(ch, &encoded, &header) == ST_OK) {
        struct rpc_msg *rpc = NULL;
        enum status st = decode_push(&reader, &encoded, &rpc);
        if (st == ST_AGAIN) {
            channel_request_bodies(ch);
            return;
        }
        ck_assert_int_eq(st, ST_OK);
        const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
        ck_assert_uint_eq(rpc->conn, received_count++);
        ck_assert_uint_eq(d->body->size, d->fields.body_size);
        ck_assert(d->body->data[0] == d->deliveries &&
                  d->body->data[d->body->size - 1] == d->deliveries);
        rpc_free(rpc);
        channel_consume(ch);
    }
}

static void
run_heartbeats(unsigned count)
{
    while (count-- > 0) {
        now_ms += HEARTBEAT_MS;
        transmit(GATEWAY_LEADER);
        consume_all();
        transmit(GATEWAY);
    }
}

START_TEST(a_message_is_retained_until_the_receiver_consumes_it)
{
    put(3, 10, 0);
    transmit(GATEWAY_LEADER);
    transmit(GATEWAY);
    ck_assert_uint_eq(ends[GATEWAY_LEADER].channel.acked, 0);
    run_heartbeats(1);
    ck_assert(received_count == 3 && list_is_empty(&ends[GATEWAY_LEADER].channel.rpcs));
    ck_assert_uint_eq(channel_deadline(&ends[GATEWAY_LEADER].channel),
                      now_ms + HEARTBEAT_MS * 5 / 4);
}
END_TEST

START_TEST(a_heartbeat_reveals_a_lost_last_frame)
{
    put(3, 10, 0);
    delivered_index = 9;
    flush(GATEWAY_LEADER);
    lose(GATEWAY_LEADER, 0);
    run_heartbeats(1);
    ck_assert(received_count == 0 && ends[GATEWAY].channel.delivered_index == 0);
    run_heartbeats(1);
    ck_assert(received_count == 3 && ends[GATEWAY].channel.delivered_index == 9);
}
END_TEST

START_TEST(duplicate_resend_requests_cause_one_retransmission)
{
    for (int i = 0; i < 4; i++) {
        put(1, 10, 0);
        flush(GATEWAY_LEADER);
    }
    lose(GATEWAY_LEADER, 1);
    transmit(GATEWAY_LEADER);
    flush(GATEWAY);
    for (int i = 0; i < 3; i++) {
        arrive(GATEWAY, 0);
        flush(GATEWAY_LEADER);
    }
    ck_assert_uint_eq(ends[GATEWAY_LEADER].sent_count, 1);
    run_heartbeats(1);
    ck_assert_uint_eq(received_count, 4);
}
END_TEST

START_TEST(the_receiver_buffers_at_most_one_window)
{
    size_t size_bytes = LIMIT_CHANNEL_FRAME_BYTES / 2;
    for (int i = 0; i < 40; i++)
        put(1, size_bytes, 0);
    delivered_index = 9;
    for (int i = 0; i < 3; i++, now_ms += HEARTBEAT_MS) {
        transmit(GATEWAY_LEADER);
        transmit(GATEWAY);
    }
    ck_assert_uint_eq(ends[GATEWAY].channel.received, LIMIT_CHANNEL_BYTES / size_bytes);
    consume_all();
    ck_assert_uint_eq(ends[GATEWAY].channel.delivered_index, 0);
    ck_assert_uint_eq(channel_deadline(&ends[GATEWAY].channel), 0);
    run_heartbeats(3);
    ck_assert(received_count == 40 && ends[GATEWAY].channel.delivered_index == 9);
}
END_TEST

/* The delivered index is the log index up to which a gateway has received all replies
 * and deliveries from the leader. It must advance even if the leader always has more to
 * send. Otherwise the gateway would never free the replies that it has read from the
 * log, or the bodies of presettled deliveries.
 *
 * In this test, message n waits for the commit of entry n + 1. */
START_TEST(a_backlogged_sender_still_advances_the_delivered_index)
{
    for (int round = 0; round < 8; round++) {
        while (put_count < received_count + 24)
            put(1, LIMIT_CHANNEL_FRAME_BYTES / 2, 0);
        delivered_index = put_count;
        run_heartbeats(1);
        ck_assert_uint_lt(received_count, put_count);
        ck_assert_uint_le(ends[GATEWAY].channel.delivered_index, received_count);
    }
    ck_assert_uint_ge(ends[GATEWAY].channel.delivered_index, received_count / 2);
}
END_TEST

/* The message has three fragments. Fragment _i is lost, or none if _i is 3. */
START_TEST(a_large_message_is_fragmented)
{
    put(2, 9 * LIMIT_CHANNEL_FRAME_BYTES, 0);
    flush(GATEWAY_LEADER);
    ck_assert_uint_eq(ends[GATEWAY_LEADER].sent_count, 3);
    if (_i < 3)
        lose(GATEWAY_LEADER, (size_t)_i);
    run_heartbeats(3);
    ck_assert_uint_eq(received_count, 2);
    ck_assert_uint_le(longest_bytes, 4 * LIMIT_CHANNEL_FRAME_BYTES + UINT8_MAX);
    /* The buffers are marked secret because the next message may contain a password. */
    ck_assert(ends[GATEWAY_LEADER].channel.frame.is_secret &&
              ends[GATEWAY].channel.parts.is_secret);
}
END_TEST

START_TEST(bodies_are_sent_inline_for_a_while_after_a_missing_body)
{
    put(1, 1000, 0);
    put(2, 1001, 1);
    run_heartbeats(1);
    ck_assert_uint_eq(received_count, 1);
    put(1, 1002, 1);
    run_heartbeats(1);
    ck_assert_uint_eq(received_count, 4);
    run_heartbeats(5);
    longest_bytes = 0;
    put(1, 1003, 1);
    flush(GATEWAY_LEADER);
    ck_assert_uint_lt(longest_bytes, 100);
}
END_TEST

static size_t
below(size_t count)
{
    random_state = random_state * UINT64_C(6364136223846793005) + 1442695040888963407u;
    return (size_t)(random_state >> 33) % count;
}

static void
random_action(void)
{
    int end = (int)below(2);
    size_t count = ends[end].sent_count;
    size_t choice = count > ON_LINK / 4 ? 9 : below(10);
    size_t i = count == 0 || below(2) == 0 ? 0 : below(count);
    now_ms += below(HEARTBEAT_MS / 2);
    if (choice == 0)
        put(1 + (unsigned)below(3), below(40) == 0 ? 5 * LIMIT_CHANNEL_FRAME_BYTES : 20,
            (uint8_t)below(2));
    else if (choice == 1)
        consume_all();
    else if (choice < 5)
        flush(end);
    else if (count > 0 && choice < 9)
        arrive(end, i);
    if (choice > 5 && count > 0)
        lose(end, i);
}

START_TEST(messages_arrive_once_and_in_order_over_a_faulty_link)
{
    random_state = (uint64_t)_i;
    for (int step = 0; step < 1000; step++) {
        delivered_index = put_count;
        random_action();
        ck_assert_uint_le(ends[GATEWAY].channel.delivered_index, received_count);
    }
    run_heartbeats(30);
    ck_assert_uint_eq(received_count, put_count);
    ck_assert_uint_eq(ends[GATEWAY_LEADER].channel.acked, put_count);
    ck_assert_uint_eq(ends[GATEWAY_LEADER].channel.in_flight_bytes, 0);
}
END_TEST

START_TEST(invalid_frames_are_rejected)
{
    const struct gateway_header wrong[] = {
        {.taken = 2},
        {.resend_round = 1, .resend_from = 2},
        {.count = 1, .total_bytes = 4, .offset = 2, .payload = slice_of("abc", 3)},
    };
    struct gateway_header header;
    put(1, 10, 0);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        ck_assert_int_eq(channel_receive(&ends[GATEWAY_LEADER].channel, &wrong[i], NULL, now_ms),
                         ST_INVALID);
    flush(GATEWAY);
    struct slice frame = blob_slice(ends[GATEWAY].sent[0]);
    for (size_t size = 0; size < frame.size; size++)
        ck_assert_int_eq(gateway_frame_read(slice_of(slice_end(frame) - size, size), &header),
                         ST_INVALID);
}
END_TEST

START_TEST(a_heartbeat_uses_a_wakeup_shortly_before_it_is_due)
{
    flush(GATEWAY);
    now_ms += HEARTBEAT_MS * 3 / 4 - 1;
    flush(GATEWAY);
    ck_assert_uint_lt(ends[GATEWAY].channel.sent_ms, now_ms);
    now_ms++;
    flush(GATEWAY);
    ck_assert_uint_eq(ends[GATEWAY].channel.sent_ms, now_ms);
    transmit(GATEWAY);
}
END_TEST

Suite *
channel_suite(void)
{
    Suite *s = suite_create("channel");
    TCase *t = tcase_create("channel");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_message_is_retained_until_the_receiver_consumes_it);
    tcase_add_test(t, a_heartbeat_reveals_a_lost_last_frame);
    tcase_add_test(t, a_heartbeat_uses_a_wakeup_shortly_before_it_is_due);
    tcase_add_test(t, duplicate_resend_requests_cause_one_retransmission);
    tcase_add_test(t, the_receiver_buffers_at_most_one_window);
    tcase_add_test(t, a_backlogged_sender_still_advances_the_delivered_index);
    tcase_add_loop_test(t, a_large_message_is_fragmented, 0, 4);
    tcase_add_test(t, bodies_are_sent_inline_for_a_while_after_a_missing_body);
    tcase_add_loop_test(t, messages_arrive_once_and_in_order_over_a_faulty_link, 0, 12);
    tcase_add_test(t, invalid_frames_are_rejected);
    suite_add_tcase(s, t);
    return s;
}
