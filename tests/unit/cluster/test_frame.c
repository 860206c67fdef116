/* Tests the frame codec with fixed vectors, every truncation, every flipped bit and
 * random chunking. */
#include "test_cluster.h"

#include "cluster/frame.h"
#include "cluster/frame_reader.h"
#include "raw.h"

#include <stdlib.h>
#include <string.h>

/* A keepalive frame. Another implementation computed its checksum, so any format change
 * fails the test. */
static const uint8_t vector_keepalive[] = {0, 0, 0, 0, 32, 0, 0, 0, 0x01, 0xa6, 0x0d, 0x5b};

/* The hello of example(), as the build of that commit encodes it. Never change these bytes. */
static const uint8_t hello_a4eb0e1b2[] = {
    0x48, 0x46, 0x63, 0x6c, 0x02, 0x00, 0x00, 0x00, 0x05, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x07, 0x08, 0x09, 0x0a, 0x0b, 0x0c, 0x0d, 0x0e, 0x0f,
    0x08, 0x07, 0x06, 0x05, 0x04, 0x03, 0x02, 0x01, 0x4d, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x4e, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x4f, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x50, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x51, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x0d, 0x00, 0x31, 0x30, 0x2e, 0x30, 0x2e, 0x30, 0x2e, 0x31, 0x3a, 0x39, 0x34, 0x35, 0x33};

#define ADDRESS_OFFSET 82 /* The offset in the body of a hello. */

static struct frame_hello
example(void)
{
    struct frame_hello hello = {
        .version = FRAME_VERSION, .features = 5, .node = 0x0102030405060708};
    for (uint8_t i = 0; i < 16; i++)
        hello.cluster_id[i] = i;
    hello.members_index = 77;
    hello.history = (struct history_id){78, 79};
    hello.last_index = 80;
    hello.process = 81;
    strcpy(hello.cluster_address, "10.0.0.1:9453");
    return hello;
}

static struct bytes
example_frame(uint8_t kind, size_t size)
{
    struct bytes body = {0};
    struct bytes out = {0};
    for (size_t i = 0; i < size; i++)
        bytes_put_u8(&body, (uint8_t)(i * 13));
    raw_put_frame(&out, kind, slice_of(body.data, body.size));
    bytes_fini(&body);
    return out;
}

START_TEST(an_empty_frame_has_its_documented_bytes)
{
    struct bytes out = {0};
    raw_put_frame(&out, FRAME_KEEPALIVE, slice_of("", 0));
    ck_assert_uint_eq(out.size, sizeof vector_keepalive);
    ck_assert_mem_eq(out.data, vector_keepalive, sizeof vector_keepalive);
    bytes_fini(&out);
}
END_TEST

START_TEST(a_header_with_reserved_bytes_or_no_kind_is_invalid)
{
    struct frame_header header;
    uint8_t in[FRAME_HEADER_BYTES];
    frame_header_end(in, frame_header_begin(in, 3, 10));
    ck_assert_int_eq(frame_header_read(in, 10, &header), ST_OK);
    ck_assert_uint_eq(header.kind, 3);
    ck_assert_uint_eq(header.size, 10);
    ck_assert_int_eq(frame_header_read(in, 9, &header), ST_RANGE);
    for (int at = 5; at < 8; at++) {
        in[at] = 1;
        ck_assert_int_eq(frame_header_read(in, 10, &header), ST_INVALID);
        in[at] = 0;
    }
    in[4] = 0;
    ck_assert_int_eq(frame_header_read(in, 10, &header), ST_INVALID);
}
END_TEST

START_TEST(a_hello_survives_the_round_trip)
{
    struct bytes out = {0};
    struct frame_hello hello = example();
    struct frame_hello back;
    frame_hello_put(&out, &hello);
    ck_assert_uint_eq(out.size, ADDRESS_OFFSET + 13);
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_OK);
    ck_assert_mem_eq(&back, &hello, sizeof hello);
    /* Fields that later versions append are ignored. */
    bytes_put_text(&out, "later");
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_OK);
    ck_assert_str_eq(back.cluster_address, "10.0.0.1:9453");
    bytes_fini(&out);
}
END_TEST

START_TEST(the_hello_of_a_released_build_is_read_and_begins_the_current_one)
{
    struct bytes out = {0};
    struct frame_hello hello = example();
    struct frame_hello back;
    hello.version = 2;
    ck_assert_int_eq(frame_hello_read(slice_of(hello_a4eb0e1b2, sizeof hello_a4eb0e1b2), &back),
                     ST_OK);
    ck_assert_mem_eq(&back, &hello, sizeof hello);
    frame_hello_put(&out, &hello);
    ck_assert_uint_ge(out.size, sizeof hello_a4eb0e1b2);
    ck_assert_mem_eq(out.data, hello_a4eb0e1b2, sizeof hello_a4eb0e1b2);
    bytes_fini(&out);
}
END_TEST

START_TEST(every_truncation_of_a_hello_is_invalid)
{
    struct bytes out = {0};
    struct frame_hello hello = example();
    frame_hello_put(&out, &hello);
    for (size_t size = 0; size < out.size; size++) {
        struct frame_hello back = {0};
        /* The exact size lets AddressSanitizer detect an overread. */
        uint8_t *exact = malloc(size + 1);
        memcpy(exact + 1, out.data, size);
        ck_assert_int_eq(frame_hello_read(slice_of(exact + 1, size), &back), ST_INVALID);
        ck_assert_uint_eq(back.node, 0);
        ck_assert_str_eq(back.cluster_address, "");
        free(exact);
    }
    bytes_fini(&out);
}
END_TEST

START_TEST(a_hello_with_an_invalid_field_is_rejected)
{
    struct frame_hello back = {0};
    struct frame_hello hello = example();
    struct bytes out = {0};

    hello.version = 0;
    frame_hello_put(&out, &hello);
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_VERSION);
    ck_assert_uint_eq(back.node, hello.node);
    bytes_clear(&out);

    hello = example();
    hello.node = 0;
    frame_hello_put(&out, &hello);
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_INVALID);
    bytes_clear(&out);

    hello = example();
    frame_hello_put(&out, &hello);
    static const char bad[] = {' ', '\n', '\x7f', '\x80', '\0'};
    for (size_t i = 0; i < sizeof bad; i++) {
        out.data[ADDRESS_OFFSET + 2] = (uint8_t)bad[i];
        ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_INVALID);
    }
    bytes_fini(&out);
}
END_TEST

START_TEST(a_long_address_is_truncated_on_write_and_rejected_on_read)
{
    struct bytes out = {0};
    struct frame_hello hello = example();
    struct frame_hello back;
    memset(hello.cluster_address, 'a', sizeof hello.cluster_address);
    frame_hello_put(&out, &hello);
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_OK);
    ck_assert_uint_eq(strlen(back.cluster_address), 127);
    put_u16(out.data + ADDRESS_OFFSET - 2, 128);
    bytes_put_u8(&out, 'a');
    ck_assert_int_eq(frame_hello_read(slice_of(out.data, out.size), &back), ST_INVALID);
    bytes_fini(&out);
}
END_TEST

START_TEST(refusal_codes_are_stable)
{
    for (uint8_t code = 0; code < 255; code++) {
        enum frame_refusal refusal = frame_refusal_read(slice_of(&code, 1));
        ck_assert_int_eq(refusal, code >= 1 && code <= 11 ? code : 6);
        ck_assert_ptr_nonnull(frame_refusal_name(refusal));
    }
    ck_assert_int_eq(frame_refusal_read(slice_of("", 0)), FRAME_REFUSE_HELLO);
    ck_assert_int_eq(frame_refusal_read(slice_of("\1\1", 2)), FRAME_REFUSE_HELLO);
}
END_TEST

/* --- Frame reader --- */

START_TEST(a_truncated_frame_is_never_returned)
{
    struct bytes complete = example_frame(9, 50);
    for (size_t size = 0; size < complete.size; size++) {
        struct frame_reader in;
        struct slice chunk = slice_of(complete.data, size);
        uint8_t kind;
        struct blob *body;
        frame_reader_init(&in, 1000);
        ck_assert_int_eq(frame_reader_feed(&in, &chunk), ST_OK);
        ck_assert_uint_eq(chunk.size, 0);
        ck_assert_int_eq(frame_reader_next(&in, &kind, &body), ST_AGAIN);
        frame_reader_fini(&in);
    }
    bytes_fini(&complete);
}
END_TEST

START_TEST(every_flipped_bit_is_noticed)
{
    struct bytes complete = example_frame(9, 50);
    for (size_t bit = 0; bit < complete.size * 8; bit++) {
        struct frame_reader in;
        struct slice chunk = slice_of(complete.data, complete.size);
        uint8_t kind;
        struct blob *body;
        complete.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        frame_reader_init(&in, 1000);
        enum status status = frame_reader_feed(&in, &chunk);
        if (status == ST_OK)
            status = frame_reader_next(&in, &kind, &body);
        ck_assert_int_ne(status, ST_OK);
        /* Only a flip that increases the size may return ST_AGAIN instead of an
         * error. */
        if (status == ST_AGAIN)
            ck_assert_uint_lt(bit, 32);
        frame_reader_fini(&in);
        complete.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
    bytes_fini(&complete);
}
END_TEST

START_TEST(a_frame_above_the_limit_allocates_nothing)
{
    struct frame_reader in;
    uint8_t header[FRAME_HEADER_BYTES];
    frame_header_end(header, frame_header_begin(header, 3, 0xffffffff));
    struct slice chunk = slice_of(header, sizeof header);
    frame_reader_init(&in, 1024);
    ck_assert_int_eq(frame_reader_feed(&in, &chunk), ST_RANGE);
    ck_assert_ptr_null(in.body);
    frame_reader_fini(&in);
}
END_TEST

/* Feeds the stream in random chunks, sometimes directly into the reader's buffer.
 * Returns the number of frames. */
static unsigned
feed_randomly(struct bytes *stream, unsigned seed)
{
    struct frame_reader in;
    unsigned frames = 0;
    size_t at = 0;
    srand(seed);
    frame_reader_init(&in, 100000);
    while (at < stream->size) {
        size_t space;
        uint8_t *direct = frame_reader_space(&in, &space);
        size_t max = stream->size - at;
        size_t count = 1 + (size_t)rand() % (rand() % 4 == 0 ? 5000 : 20);
        count = count < max ? count : max;
        struct slice chunk = slice_of(stream->data + at, count);
        if (space > 0 && rand() % 2 == 0) {
            count = count < space ? count : space;
            memcpy(direct, stream->data + at, count);
            frame_reader_fill(&in, count);
            chunk.size = 0;
        }
        at += count;
        do {
            uint8_t kind;
            struct blob *body;
            ck_assert_int_eq(frame_reader_feed(&in, &chunk), ST_OK);
            if (frame_reader_next(&in, &kind, &body) == ST_OK) {
                ck_assert_uint_eq(kind, 1 + frames % 31);
                ck_assert_uint_eq(body->size, frames * frames % 3000);
                blob_put(body);
                frames++;
            }
        } while (chunk.size > 0);
    }
    frame_reader_fini(&in);
    return frames;
}

START_TEST(frames_are_reassembled_from_any_chunking)
{
    struct bytes stream = {0};
    for (unsigned i = 0; i < 200; i++) {
        struct bytes one = example_frame((uint8_t)(1 + i % 31), i * i % 3000);
        bytes_put(&stream, one.data, one.size);
        bytes_fini(&one);
    }
    for (unsigned seed = 0; seed < 50; seed++)
        ck_assert_uint_eq(feed_randomly(&stream, seed), 200);
    bytes_fini(&stream);
}
END_TEST

START_TEST(random_bytes_never_become_a_frame)
{
    uint8_t noise[4096];
    srand(7);
    for (int round = 0; round < 2000; round++) {
        struct frame_reader in;
        uint8_t kind;
        struct blob *body;
        for (size_t i = 0; i < sizeof noise; i++)
            noise[i] = (uint8_t)rand();
        if (round % 2 == 0) /* Write a header that is valid except for its checksum. */
            frame_header_begin(noise, 1, (uint32_t)rand() % 2000);
        struct slice chunk = slice_of(noise, sizeof noise);
        frame_reader_init(&in, 2000);
        enum status status = frame_reader_feed(&in, &chunk);
        if (status == ST_OK)
            status = frame_reader_next(&in, &kind, &body);
        ck_assert_int_ne(status, ST_OK);
        frame_reader_fini(&in);
    }
}
END_TEST

Suite *
frame_suite(void)
{
    Suite *suite = suite_create("frame");
    TCase *tcase = tcase_create("frame");
    tcase_add_test(tcase, an_empty_frame_has_its_documented_bytes);
    tcase_add_test(tcase, a_header_with_reserved_bytes_or_no_kind_is_invalid);
    tcase_add_test(tcase, a_hello_survives_the_round_trip);
    tcase_add_test(tcase, the_hello_of_a_released_build_is_read_and_begins_the_current_one);
    tcase_add_test(tcase, every_truncation_of_a_hello_is_invalid);
    tcase_add_test(tcase, a_hello_with_an_invalid_field_is_rejected);
    tcase_add_test(tcase, a_long_address_is_truncated_on_write_and_rejected_on_read);
    tcase_add_test(tcase, refusal_codes_are_stable);
    tcase_add_test(tcase, a_truncated_frame_is_never_returned);
    tcase_add_test(tcase, every_flipped_bit_is_noticed);
    tcase_add_test(tcase, a_frame_above_the_limit_allocates_nothing);
    tcase_add_test(tcase, frames_are_reassembled_from_any_chunking);
    tcase_add_test(tcase, random_bytes_never_become_a_frame);
    suite_add_tcase(suite, tcase);
    return suite;
}
