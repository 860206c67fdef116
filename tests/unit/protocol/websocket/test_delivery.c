/* Tests the JSON format of deliveries, revocations and statistics pushes. */
#include "protocol/websocket/reply.h"

#include "suites.h"

static struct uuid
id_of(const char *text)
{
    struct uuid id;
    ck_assert_int_eq(uuid_parse(slice_from_text(text), &id), ST_OK);
    return id;
}

/* Formats a delivery and returns its text, which is valid until the next call. id is
 * NULL for a copy-mode message. */
static const char *
deliver(const char *id, const char *body, const char *key, uint8_t type, uint64_t ms)
{
    static struct bytes out;
    struct bytes both = {0};
    bytes_put_text(&both, body);
    bytes_put_text(&both, key);
    struct delivery d = {
        .has_id = id != NULL,
        .body = blob_copy(slice_of(both.data, both.size)),
        .fields.body_size = (uint32_t)strlen(body),
        .fields.key_size = (uint8_t)strlen(key),
        .fields.type = type,
        .fields.received_ms = ms,
    };
    if (id != NULL)
        d.id = id_of(id);
    bytes_clear(&out);
    delivery_format(&d, &out);
    struct message_view view = {.id = d.id,
                                .fields = {.received_ms = ms,
                                           .body_size = d.fields.body_size,
                                           .key_size = d.fields.key_size,
                                           .type = type}};
    if (id != NULL)
        ck_assert_uint_eq(message_frame_size(&view), out.size);
    blob_put(d.body);
    bytes_fini(&both);
    return text_of(&out);
}

START_TEST(a_delivery_has_the_fields_of_the_base_protocol)
{
    ck_assert_str_eq(deliver("01a1c09f-5b10-7000-8c4e-93d6f1a42e3f", "Hello", "", 1, 1794231111000),
                     "{\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f\",\"type\":1,"
                     "\"body\":\"Hello\",\"recdat\":1794231111}");
    ck_assert_str_eq(deliver("01a1c09f-5b27-7000-9f02-4e8ab3c07d19", "Crate 5678 was sent",
                             "crate-5678", 1, 1794231111999),
                     "{\"id\":\"01a1c09f-5b27-7000-9f02-4e8ab3c07d19\","
                     "\"publisherkey\":\"crate-5678\",\"type\":1,"
                     "\"body\":\"Crate 5678 was sent\",\"recdat\":1794231111}");
}
END_TEST

START_TEST(topic_message_includes_its_system_attributes)
{
    static const char stored[] = "b{\"a\":\"1\"}\7\0\0\0\0\0\0\0\1kp/q";
    struct bytes out = {0};
    struct delivery d = {
        .body = blob_copy(slice_of(stored, sizeof stored - 1)),
        .fields = {.type = BODY_TEXT,
                   .received_ms = 1500,
                   .body_size = 1,
                   .attributes_kind = ATTRIBUTES_JSON,
                   .attributes_size = 9,
                   .envelope_size = 13,
                   .is_replayed = 1},
        .has_dead_letter = true,
    };
    struct dead_delivery dead = {d, {"moved", 2500, 0}};
    delivery_format(&dead.delivery, &out);
    ck_assert_str_eq(text_of(&out),
                     "{\"type\":1,\"body\":\"b\",\"recdat\":1,\"sequence_number\":7,"
                     "\"kind\":\"k\",\"topic\":\"p/q\",\"accepted_at\":1500,"
                     "\"replayed\":true,\"dead_deliveries\":0,\"dead_reason\":\"moved\","
                     "\"dead_at\":2500,\"attributes\":{\"a\":\"1\"}}");
    blob_put(d.body);
    bytes_fini(&out);
}
END_TEST

START_TEST(copy_mode_message_has_no_id)
{
    ck_assert_str_eq(deliver(NULL, "aGVsbG8=", "", 2, 1794231111000),
                     "{\"type\":2,\"body\":\"aGVsbG8=\",\"recdat\":1794231111}");
}
END_TEST

START_TEST(the_size_of_a_frame_is_that_of_its_text)
{
    static const uint64_t times[] = {
        0,         999, 9999, 10000, 999999999999, 1000000000000, 1794231111000, 9999999999999999,
        UINT64_MAX};
    static const char *const keys[] = {"", "k", "crate-5678"};
    for (size_t t = 0; t < COUNT_OF(times); t++)
        for (size_t k = 0; k < COUNT_OF(keys); k++)
            for (size_t size = 0; size < 300; size += 37) {
                char *body = repeat("b", size);
                (void)deliver("01a1c09f-5b27-7000-9f02-4e8ab3c07d19", body, keys[k], 1, times[t]);
                mem_free(body);
            }
    struct message_view view = {
        .fields = {.received_ms = 1794231111000, .body_size = 5, .type = 1}};
    ck_assert_uint_eq(message_frame_size(&view), 89);
}
END_TEST

START_TEST(revocations_match_the_base_protocol)
{
    struct bytes out = {0};
    struct revocation n = {.id = id_of("01a1c09f-5b10-7000-8c4e-93d6f1a42e3f")};
    revocation_format(&n, &out);
    ck_assert_str_eq(text_of(&out), "{\"deleted\":true,"
                                    "\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f\"}");
    bytes_clear(&out);
    n.cause = REVOKED_MOVED;
    revocation_format(&n, &out);
    ck_assert_str_eq(text_of(&out), "{\"movedtodlq\":true,"
                                    "\"id\":\"01a1c09f-5b10-7000-8c4e-93d6f1a42e3f\"}");
    bytes_fini(&out);
}
END_TEST

START_TEST(a_push_has_cmd_and_csv)
{
    struct bytes out = {0};
    struct push p = {.live = {19, 2, 3, 4, 5, 6, 7, 8, UINT64_MAX}};
    push_format(&p, &out);
    ck_assert_str_eq(text_of(&out), "{\"cmd\":\"getlivestats\","
                                    "\"csv\":\"19,2,3,4,5,6,7,8,18446744073709551615\"}");
    bytes_fini(&out);
}
END_TEST

START_TEST(a_key_of_another_protocol_is_escaped)
{
    ck_assert_str_eq(deliver(NULL, "", "a\"\\", 1, 0),
                     "{\"publisherkey\":\"a\\\"\\\\\",\"type\":1,\"body\":\"\",\"recdat\":0}");
}
END_TEST

Suite *
suite_delivery(void)
{
    const TTest *const tests[] = {
        a_delivery_has_the_fields_of_the_base_protocol,
        topic_message_includes_its_system_attributes,
        copy_mode_message_has_no_id,
        the_size_of_a_frame_is_that_of_its_text,
        revocations_match_the_base_protocol,
        a_push_has_cmd_and_csv,
        a_key_of_another_protocol_is_escaped,
    };
    return suite_of("delivery", tests, COUNT_OF(tests));
}
