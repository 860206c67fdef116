/* Tests that every record (queue/record/record.h) survives encoding and decoding, and that
 * invalid input is rejected. */
#include "queue/record/record.h"
#include "queue/record/record_check.h"

#include "base/crc32c.h"
#include "queue/record/record_skip.h"
#include "rig.h"
#include "suites.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The example of man/holdfast-files.5: an entry with one publish, to be synced. */
static const char example[] = "01030000"                         /* sync, version, zero */
                              "01000000"                         /* records */
                              "7b28f129a2010000"                 /* timestamp */
                              "07"                               /* publish */
                              "40000000"                         /* size */
                              "09000000"                         /* queue */
                              "01a229f1287b7005800000000000004d" /* id */
                              "2a00000000000000"                 /* order */
                              "7b28f129a2010000"                 /* received */
                              "3c000000"                         /* delay */
                              "01"                               /* type */
                              "02"                               /* durability */
                              "03"                               /* key size */
                              "00"                               /* zero */
                              "05000000"                         /* body size */
                              "1b0ed981"                         /* body CRC */
                              "62387276"                         /* header CRC */
                              "6b2d31"                           /* key */
                              "48656c6c6f";                      /* body */

static void
encode_sample(struct bytes *out, enum record_type type)
{
    struct record record = rig_sample(type);
    bytes_clear(out);
    entry_begin(out, FORMAT_VERSION_CURRENT, 1796000000123u);
    entry_add(out, &record);
}

static struct slice
slice_of_bytes(const struct bytes *b)
{
    return slice_of(b->data, b->size);
}

/* Decodes all records of the entry and returns the final status. */
static enum status
read_all(struct slice entry, uint32_t *ret_count)
{
    struct entry_reader reader;
    struct record record;
    enum status status = entry_open(&reader, entry);
    *ret_count = 0;
    while (status == ST_OK) {
        status = entry_next(&reader, &record);
        *ret_count += status == ST_OK;
    }
    return status;
}

START_TEST(every_record_type_round_trips)
{
    if (!rig_is_type(_i))
        return;
    enum record_type type = (enum record_type)_i;
    struct bytes out = {0};
    struct bytes again = {0};
    struct entry_reader reader;
    struct record record;
    encode_sample(&out, type);
    ck_assert_uint_eq(entry_count(&out), 1);
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
    ck_assert_uint_eq(reader.timestamp_ms, 1796000000123u);
    ck_assert(!reader.is_sync);
    ck_assert_int_eq(entry_next(&reader, &record), ST_OK);
    ck_assert_int_eq((int)record.type, (int)type);
    ck_assert_uint_eq(record.queue, rig_sample(type).queue);
    ck_assert_int_eq(entry_next(&reader, &record), ST_NOTFOUND);
    /* The decoded record encodes to the same bytes. */
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
    ck_assert_int_eq(entry_next(&reader, &record), ST_OK);
    entry_begin(&again, FORMAT_VERSION_CURRENT, 1796000000123u);
    entry_add(&again, &record);
    ck_assert(slice_equal(slice_of_bytes(&out), slice_of_bytes(&again)));
    bytes_fini(&out);
    bytes_fini(&again);
}
END_TEST

START_TEST(the_fields_of_a_publish_round_trip)
{
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record;
    encode_sample(&out, RECORD_PUBLISH);
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
    ck_assert_int_eq(entry_next(&reader, &record), ST_OK);
    struct record sample = rig_sample(RECORD_PUBLISH);
    const struct record_publish *p = &record.publish;
    ck_assert_int_eq(uuid_compare(&p->id, &sample.publish.id), 0);
    ck_assert_uint_eq(p->order, 42);
    ck_assert_uint_eq(p->fields.received_ms, 1796000000123u);
    ck_assert_uint_eq(p->fields.delay_secs, 60);
    ck_assert_uint_eq(p->fields.type, 1);
    ck_assert_uint_eq(p->fields.durability, 2);
    ck_assert(slice_equal(p->key, slice_from_text("k-1")));
    ck_assert(slice_equal(p->body, slice_from_text("Hello")));
    ck_assert(record_publish_is_intact(p));
    bytes_fini(&out);
}
END_TEST

START_TEST(the_encoding_matches_the_man_page_example)
{
    char hex[sizeof example];
    struct bytes out = {0};
    encode_sample(&out, RECORD_PUBLISH);
    entry_set_sync(&out);
    ck_assert_uint_eq(out.size * 2, strlen(example));
    for (size_t i = 0; i < out.size; i++)
        (void)snprintf(hex + 2 * i, 3, "%02x", out.data[i]);
    ck_assert_str_eq(hex, example);
    bytes_fini(&out);
}
END_TEST

START_TEST(every_truncation_is_refused)
{
    if (!rig_is_type(_i))
        return;
    struct bytes out = {0};
    uint32_t count;
    encode_sample(&out, (enum record_type)_i);
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_NOTFOUND);
    for (size_t size = 0; size < out.size; size++) {
        uint8_t *copy = malloc(size + 1); /* A tight allocation for AddressSanitizer. */
        memcpy(copy, out.data, size);
        ck_assert_int_eq(read_all(slice_of(copy, size), &count), ST_CORRUPT);
        ck_assert_uint_eq(count, 0);
        free(copy);
    }
    bytes_put_u8(&out, 0);
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_CORRUPT);
    bytes_fini(&out);
}
END_TEST

START_TEST(flipped_bits_never_crash)
{
    if (!rig_is_type(_i))
        return;
    struct bytes out = {0};
    uint32_t count;
    encode_sample(&out, (enum record_type)_i);
    for (size_t bit = 0; bit < out.size * 8; bit++) {
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        enum status status = read_all(slice_of_bytes(&out), &count);
        ck_assert(status == ST_NOTFOUND || status == ST_CORRUPT || status == ST_VERSION);
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_NOTFOUND);
    bytes_fini(&out);
}
END_TEST

START_TEST(a_publish_distinguishes_header_and_body_corruption)
{
    struct bytes out = {0};
    encode_sample(&out, RECORD_PUBLISH);
    size_t fields = ENTRY_HEADER_BYTES + 5;
    for (size_t at = fields; at < out.size; at++) {
        struct entry_reader reader;
        struct record record;
        out.data[at] ^= 0x04;
        ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
        enum status status = entry_next(&reader, &record);
        if (at < out.size - 5) {
            ck_assert_int_eq(status, ST_CORRUPT);
        } else {
            ck_assert_int_eq(status, ST_OK);
            ck_assert(!record_publish_is_intact(&record.publish));
        }
        out.data[at] ^= 0x04;
    }
    bytes_fini(&out);
}
END_TEST

START_TEST(the_reserved_bytes_of_an_entry_must_be_zero)
{
    struct bytes out = {0};
    struct entry_reader reader;
    encode_sample(&out, RECORD_ACK);
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
    out.data[3] = 1;
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_CORRUPT);
    bytes_fini(&out);
}
END_TEST

START_TEST(unknown_versions_and_types_are_version_errors)
{
    struct bytes out = {0};
    uint32_t count;
    encode_sample(&out, RECORD_ACK);
    out.data[1] = FORMAT_VERSION_CURRENT + 1;
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_VERSION);
    out.data[1] = FORMAT_VERSION_CURRENT;
    out.data[ENTRY_HEADER_BYTES] = RECORD_TYPE_COUNT;
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_VERSION);
    out.data[ENTRY_HEADER_BYTES] = RECORD_ACK;
    out.data[0] = 2;
    ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_CORRUPT);
    bytes_fini(&out);
}
END_TEST

/* Decodes a publish in which one byte is replaced and the header checksum is
 * corrected. */
static enum status
read_publish_with(size_t offset, uint8_t value)
{
    struct bytes out = {0};
    uint32_t count;
    encode_sample(&out, RECORD_PUBLISH);
    uint8_t *fields = out.data + ENTRY_HEADER_BYTES + 5;
    fields[offset] = value;
    put_u32(fields + 52, crc32c(crc32c(0, fields, 52), fields + 56, 3));
    enum status status = read_all(slice_of_bytes(&out), &count);
    bytes_fini(&out);
    return status;
}

/* The test writes an unknown optional field in place of the message key, once as a
 * number and once as a block of three bytes. */
START_TEST(an_unknown_optional_field_is_a_version_error)
{
    static const char *const fields[] = {"\x7f\x05", "\xff\x03"
                                                     "abc"};
    static const size_t sizes[] = {2, 5};
    for (size_t i = 0; i < 2; i++) {
        struct bytes out = {0};
        uint32_t count;
        struct record record = rig_sample(RECORD_PUBLISH);
        record.publish.key = slice_of(fields[i], sizes[i]);
        record.publish.fields.key_size = (uint8_t)sizes[i];
        entry_begin(&out, FORMAT_VERSION_CURRENT, 5);
        entry_add(&out, &record);
        uint8_t *header = out.data + ENTRY_HEADER_BYTES + 5;
        header[42] = 0; /* key size */
        header[43] = 1; /* optional fields */
        ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_CORRUPT);
        put_u32(header + 52, crc32c(crc32c(0, header, 52), header + 56, sizes[i]));
        ck_assert_int_eq(read_all(slice_of_bytes(&out), &count), ST_VERSION);
        bytes_fini(&out);
    }
}
END_TEST

START_TEST(values_out_of_range_are_refused)
{
    ck_assert_int_eq(read_publish_with(40, 2), ST_NOTFOUND); /* binary type: valid */
    ck_assert_int_eq(read_publish_with(40, 0), ST_CORRUPT);  /* type */
    ck_assert_int_eq(read_publish_with(40, BODY_RAW_BINARY + 1), ST_CORRUPT);
    ck_assert_int_eq(read_publish_with(41, 0), ST_CORRUPT);    /* durability 0 */
    ck_assert_int_eq(read_publish_with(41, 3), ST_CORRUPT);    /* durability */
    ck_assert_int_eq(read_publish_with(39, 255), ST_CORRUPT);  /* delay over a century */
    ck_assert_int_eq(read_publish_with(27, 0x40), ST_CORRUPT); /* order over 2^62 */
    ck_assert_int_eq(read_publish_with(34, 1), ST_CORRUPT);    /* time over 2^48 */
    ck_assert_int_eq(read_publish_with(43, 1), ST_CORRUPT);    /* zero */
    ck_assert_int_eq(read_publish_with(0, 0), ST_CORRUPT);     /* queue 0 */
}
END_TEST

/* The numbers from BIN_FIRST_NUMBER on belong to the trash. */
START_TEST(the_highest_queue_id_is_rejected_for_a_new_queue)
{
    struct record record = rig_sample(RECORD_QUEUE_CREATE);
    record.queue = BIN_FIRST_NUMBER - 1;
    ck_assert_int_eq(record_check(&record, FORMAT_VERSION_CURRENT), ST_OK);
    record.queue++;
    ck_assert_int_eq(record_check(&record, FORMAT_VERSION_CURRENT), ST_CORRUPT);
}
END_TEST

START_TEST(the_encoder_refuses_a_record_that_the_decoder_would_reject)
{
    struct bytes out = {0};
    struct record record = rig_sample(RECORD_ACCESS_SET);
    record.access.until_ms = 1;
    record.access.secrets[1].size = 0;
    entry_begin(&out, FORMAT_VERSION_CURRENT, 5);
    entry_add(&out, &record);
}
END_TEST

START_TEST(a_skipped_record_decodes_as_a_noop_and_the_next_one_is_kept)
{
    if (!rig_is_type(_i))
        return;
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record = rig_sample(RECORD_ACK);
    encode_sample(&out, (enum record_type)_i);
    entry_add(&out, &record);
    struct blob *entry = blob_copy(slice_of_bytes(&out));
    ck_assert(!entry_has_skipped(blob_slice(entry)));
    ck_assert(!entry_skip_record(entry, 0) && !entry_skip_record(entry, 3));
    ck_assert(entry_skip_record(entry, 1) && !entry_skip_record(entry, 1));
    ck_assert(entry_has_skipped(blob_slice(entry)));
    ck_assert_int_eq(entry_open(&reader, blob_slice(entry)), ST_OK);
    ck_assert(entry_next(&reader, &record) == ST_OK && record.type == RECORD_NOOP);
    ck_assert(entry_next(&reader, &record) == ST_OK && record.type == RECORD_ACK);
    ck_assert_int_eq(entry_next(&reader, &record), ST_NOTFOUND);
    blob_put(entry);
    bytes_fini(&out);
}
END_TEST

START_TEST(several_records_come_in_order_and_sync_is_kept)
{
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record;
    entry_begin(&out, FORMAT_VERSION_CURRENT, 5);
    for (int type = RECORD_NOOP; type < RECORD_TYPE_COUNT; type++) {
        record = rig_sample((enum record_type)type);
        if (rig_is_type(type))
            entry_add(&out, &record);
    }
    entry_set_sync(&out);
    ck_assert_int_eq(entry_open(&reader, slice_of_bytes(&out)), ST_OK);
    ck_assert(reader.is_sync);
    for (int type = RECORD_NOOP; type < RECORD_TYPE_COUNT; type++) {
        if (!rig_is_type(type))
            continue;
        ck_assert_int_eq(entry_next(&reader, &record), ST_OK);
        ck_assert_int_eq((int)record.type, type);
    }
    ck_assert_int_eq(entry_next(&reader, &record), ST_NOTFOUND);
    bytes_fini(&out);
}
END_TEST

Suite *
suite_record(void)
{
    Suite *suite = suite_create("record");
    TCase *tc = tcase_create("record");
    tcase_add_loop_test(tc, every_record_type_round_trips, RECORD_NOOP, RECORD_TYPE_COUNT);
    tcase_add_test(tc, the_fields_of_a_publish_round_trip);
    tcase_add_test(tc, the_encoding_matches_the_man_page_example);
    tcase_add_loop_test(tc, every_truncation_is_refused, RECORD_NOOP, RECORD_TYPE_COUNT);
    tcase_add_loop_test(tc, flipped_bits_never_crash, RECORD_NOOP, RECORD_TYPE_COUNT);
    tcase_add_test(tc, a_publish_distinguishes_header_and_body_corruption);
    tcase_add_test(tc, unknown_versions_and_types_are_version_errors);
    tcase_add_test(tc, the_reserved_bytes_of_an_entry_must_be_zero);
    tcase_add_test(tc, an_unknown_optional_field_is_a_version_error);
    tcase_add_test(tc, values_out_of_range_are_refused);
    tcase_add_test(tc, the_highest_queue_id_is_rejected_for_a_new_queue);
    tcase_add_test(tc, several_records_come_in_order_and_sync_is_kept);
    tcase_add_test_raise_signal(tc, the_encoder_refuses_a_record_that_the_decoder_would_reject,
                                SIGABRT);
    tcase_add_loop_test(tc, a_skipped_record_decodes_as_a_noop_and_the_next_one_is_kept,
                        RECORD_NOOP, RECORD_TYPE_COUNT);
    suite_add_tcase(suite, tc);
    return suite;
}
