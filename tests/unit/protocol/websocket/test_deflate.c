/* Tests permessage-deflate with messages that zlib compressed, with invalid input and
 * with allocation failures. */
#include "protocol/websocket/deflate.h"

#include "protocol/websocket/frame.h"
#include "suites.h"
#include "transcript.h"

#include <zlib.h>

#define FIN        0x80
#define COMPRESSED 0x40

static struct bytes input;

/* Compresses a message as a client does, without the four trailing bytes of the sync
 * flush. */
static struct bytes
compress_message(struct slice message, int level, int bits, int flush)
{
    struct bytes out = {0};
    z_stream z = {0};
    ck_assert_int_eq(deflateInit2(&z, level, Z_DEFLATED, -bits, 8, Z_DEFAULT_STRATEGY), Z_OK);
    size_t capacity = message.size + message.size / 8 + 1024;
    z.next_in = (Bytef *)(uintptr_t)message.data;
    z.avail_in = (uInt)message.size;
    z.next_out = bytes_extend(&out, capacity);
    z.avail_out = (uInt)capacity;
    (void)deflate(&z, flush);
    ck_assert_uint_eq(z.avail_in, 0);
    out.size = capacity - z.avail_out - (flush == Z_SYNC_FLUSH ? 4 : 0);
    (void)deflateEnd(&z);
    return out;
}

static const char *
decode(size_t max_bytes)
{
    struct transcript_options options = {.may_compress = true, .max_bytes = max_bytes};
    return transcript(slice_of(input.data, input.size), options);
}

static const char *
decode_compressed(struct slice compressed, size_t max_bytes)
{
    bytes_clear(&input);
    put_client_frame(&input, FIN | COMPRESSED | WS_TEXT, compressed);
    return decode(max_bytes);
}

START_TEST(compressed_messages_are_decompressed)
{
    for (int level = 0; level <= 9; level++) {
        struct bytes compressed =
            compress_message(LITERAL("hello hello hello"), level, 15, Z_SYNC_FLUSH);
        ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), 0),
                         "text:hello hello hello");
        bytes_fini(&compressed);
    }
    /* The examples of RFC 7692 section 7.2.3: "Hello" in one block, in two blocks,
     * uncompressed, and with BFINAL set. */
    ck_assert_str_eq(decode_compressed(LITERAL("\xf2\x48\xcd\xc9\xc9\x07\x00"), 0), "text:Hello");
    ck_assert_str_eq(decode_compressed(LITERAL("\xf2\x48\x05\x00\x00\x00\xff\xff\xca"
                                               "\xc9\xc9\x07\x00"),
                                       0),
                     "text:Hello");
    ck_assert_str_eq(decode_compressed(LITERAL("\x00\x05\x00\xfa\xff\x48\x65\x6c\x6c\x6f"
                                               "\x00"),
                                       0),
                     "text:Hello");
    ck_assert_str_eq(decode_compressed(LITERAL("\xf3\x48\xcd\xc9\xc9\x07\x00\x00"), 0),
                     "text:Hello");
    /* The last example without its padding byte, and three encodings of the empty
     * message. */
    ck_assert_str_eq(decode_compressed(LITERAL("\xf3\x48\xcd\xc9\xc9\x07\x00"), 0), "text:Hello");
    ck_assert_str_eq(decode_compressed(LITERAL("\x00"), 0), "text:");
    ck_assert_str_eq(decode_compressed(LITERAL("\x02\x00"), 0), "text:");
    ck_assert_str_eq(decode_compressed(LITERAL(""), 0), "text:");
}
END_TEST

START_TEST(compressed_and_plain_messages_can_alternate)
{
    struct bytes compressed = compress_message(LITERAL("compressed"), 6, 15, Z_SYNC_FLUSH);
    struct slice all = slice_of(compressed.data, compressed.size);
    bytes_clear(&input);
    put_client_frame(&input, FIN | WS_TEXT, LITERAL("plain"));
    put_client_frame(&input, FIN | COMPRESSED | WS_BINARY, all);
    put_client_frame(&input, COMPRESSED | WS_TEXT, slice_of(all.data, 2));
    put_client_frame(&input, FIN | WS_PING, LITERAL("p"));
    put_client_frame(&input, 0, slice_of(all.data + 2, 1));
    put_client_frame(&input, FIN, slice_of(all.data + 3, all.size - 3));
    put_client_frame(&input, 2, LITERAL("pl"));
    put_client_frame(&input, FIN, LITERAL("ain"));
    const char *expected = "text:plain binary:compressed ping:p text:compressed binary:plain";
    ck_assert_str_eq(decode(0), expected);
    struct transcript_options options = {.may_compress = true};
    for (options.first = 1; options.first < input.size; options.first++)
        ck_assert_str_eq(transcript(slice_of(input.data, input.size), options), expected);
    bytes_fini(&compressed);
}
END_TEST

START_TEST(compression_bit_is_valid_only_in_the_first_data_frame)
{
    bytes_clear(&input);
    put_client_frame(&input, COMPRESSED | WS_TEXT, LITERAL("\xf2\x48"));
    put_client_frame(&input, FIN | COMPRESSED, LITERAL("\xcd\xc9\xc9\x07\x00"));
    ck_assert_str_eq(decode(0), "error:1002");
    bytes_clear(&input);
    put_client_frame(&input, FIN | COMPRESSED | WS_PING, LITERAL(""));
    ck_assert_str_eq(decode(0), "error:1002");
}
END_TEST

START_TEST(invalid_compressed_data_is_1011)
{
    ck_assert_str_eq(decode_compressed(LITERAL("\x07\xff\xff\x12\x34"), 0), "error:1011");
    ck_assert_str_eq(decode_compressed(LITERAL("\x07\x00\x01"), 0), "error:1011");
    ck_assert_str_eq(decode_compressed(LITERAL("\x01\x05\x00\xfa\x00"), 0), "error:1011");
    /* A back-reference to before the start of the message. */
    ck_assert_str_eq(decode_compressed(LITERAL("\x02\x13\x00\x00"), 0), "error:1011");
    /* A message truncated at every byte. */
    char *text = repeat("{\"body\":\"some text that is long enough\"}", 4);
    struct bytes compressed = compress_message(slice_from_text(text), 6, 15, Z_SYNC_FLUSH);
    for (size_t size = 1; size + 1 < compressed.size; size++)
        ck_assert_str_eq(decode_compressed(slice_of(compressed.data, size), 0), "error:1011");
    bytes_fini(&compressed);
    mem_free(text);
}
END_TEST

START_TEST(an_error_leaves_the_codec_usable)
{
    struct ws_codec *codec = ws_codec_new();
    struct slice message;
    ck_assert_int_eq(ws_decompress(codec, LITERAL("\x07\xff"), 100, &message), ST_CORRUPT);
    ck_assert_int_eq(ws_decompress(codec, LITERAL("\xf2\x48\xcd\xc9\xc9\x07\x00"), 4, &message),
                     ST_RANGE);
    ck_assert_int_eq(ws_decompress(codec, LITERAL("\xf2\x48\xcd\xc9\xc9\x07\x00"), 5, &message),
                     ST_OK);
    ck_assert_slice_eq(message, LITERAL("Hello"));
    ws_codec_free(codec);
}
END_TEST

START_TEST(compressed_text_that_is_not_utf8_is_1007)
{
    struct bytes compressed = compress_message(LITERAL("abc\xff"), 6, 15, Z_SYNC_FLUSH);
    ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), 0),
                     "error:1007");
    bytes_fini(&compressed);
    compressed = compress_message(LITERAL("abc\xe2\x82"), 6, 15, Z_SYNC_FLUSH);
    ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), 0),
                     "error:1007");
    bytes_fini(&compressed);
}
END_TEST

START_TEST(limit_applies_to_the_decompressed_size)
{
    static const size_t limits[] = {1024, 65536, 1048576};
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        char expected[40];
        char *text = repeat("x", limits[i]);
        struct bytes compressed = compress_message(slice_of(text, limits[i]), 9, 15, Z_SYNC_FLUSH);
        snprintf(expected, sizeof(expected), "text:%zu", limits[i]);
        ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), limits[i]),
                         expected);
        ck_assert_str_eq(
            decode_compressed(slice_of(compressed.data, compressed.size), limits[i] - 1),
            "error:1009");
        bytes_fini(&compressed);
        mem_free(text);
    }
}
END_TEST

START_TEST(incompressible_message_at_the_limit_is_accepted)
{
    uint8_t noise[65536];
    uint64_t seed = 1;
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)(128 | random_next(&seed));
    for (int level = 0; level < 10; level += 3) {
        struct bytes compressed =
            compress_message(slice_of(noise, sizeof(noise)), level, 9, Z_SYNC_FLUSH);
        bytes_clear(&input);
        put_client_frame(&input, FIN | COMPRESSED | WS_BINARY,
                         slice_of(compressed.data, compressed.size));
        ck_assert_str_eq(decode(65536), "binary:65536");
        bytes_fini(&compressed);
    }
}
END_TEST

START_TEST(decompression_bomb_is_stopped_at_the_limit)
{
    /* 60 MiB of zeros compress to about 60 KiB. */
    size_t size = 60u << 20;
    uint8_t *zeros = mem_calloc(1, size);
    struct bytes compressed = compress_message(slice_of(zeros, size), 9, 15, Z_SYNC_FLUSH);
    mem_free(zeros);
    ck_assert_uint_lt(compressed.size, 65536);
    struct ws_codec *codec = ws_codec_new();
    struct slice message;
    (void)mem_fail_at(0);
    ck_assert_int_eq(
        ws_decompress(codec, slice_of(compressed.data, compressed.size), 65536, &message),
        ST_RANGE);
    ws_codec_free(codec);
    ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), 65536),
                     "error:1009");
    bytes_fini(&compressed);
}
END_TEST

START_TEST(many_final_blocks_terminate)
{
    /* Each pair of bytes is a complete, empty deflate stream. */
    bytes_clear(&input);
    struct bytes compressed = {0};
    for (int i = 0; i < 30000; i++)
        bytes_put(&compressed, "\x03\x00", 2);
    bytes_put_u8(&compressed, 0);
    ck_assert_str_eq(decode_compressed(slice_of(compressed.data, compressed.size), 65536), "text:");
    bytes_fini(&compressed);
}
END_TEST

START_TEST(allocation_failure_during_decompression_is_reported)
{
    for (uint64_t nth = 1; nth < 10; nth++) {
        struct ws_codec *codec = ws_codec_new();
        struct slice message;
        mem_fail_at(nth);
        enum status status =
            ws_decompress(codec, LITERAL("\xf2\x48\xcd\xc9\xc9\x07\x00"), 9, &message);
        ck_assert_int_eq(status, mem_fail_at(0) < nth ? ST_OK : ST_NOMEM);
        if (nth == 1)
            ck_assert_int_eq(status, ST_NOMEM);
        /* A retry succeeds. */
        ck_assert_int_eq(ws_decompress(codec, LITERAL("\xf2\x48\xcd\xc9\xc9\x07\x00"), 9, &message),
                         ST_OK);
        ws_codec_free(codec);
    }
}
END_TEST

START_TEST(allocation_failure_sends_the_frame_uncompressed)
{
    char *text = repeat("{\"body\":\"x\"}", 100);
    for (uint64_t nth = 1; nth < 10; nth++) {
        struct ws_codec *codec = ws_codec_new();
        struct slice compressed;
        mem_fail_at(nth);
        bool is_compressed = ws_compress(codec, 15, slice_from_text(text), &compressed);
        ck_assert(is_compressed == (mem_fail_at(0) < nth));
        ck_assert(ws_compress(codec, 15, slice_from_text(text), &compressed));
        ws_codec_free(codec);
    }
    mem_free(text);
}
END_TEST

Suite *
suite_deflate(void)
{
    const TTest *const tests[] = {
        compressed_messages_are_decompressed,
        compressed_and_plain_messages_can_alternate,
        compression_bit_is_valid_only_in_the_first_data_frame,
        invalid_compressed_data_is_1011,
        an_error_leaves_the_codec_usable,
        compressed_text_that_is_not_utf8_is_1007,
        limit_applies_to_the_decompressed_size,
        incompressible_message_at_the_limit_is_accepted,
        decompression_bomb_is_stopped_at_the_limit,
        many_final_blocks_terminate,
        allocation_failure_during_decompression_is_reported,
        allocation_failure_sends_the_frame_uncompressed,
    };
    return suite_of("deflate", tests, COUNT_OF(tests));
}
