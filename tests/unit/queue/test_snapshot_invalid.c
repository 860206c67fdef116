/* Tests that the snapshot loader rejects invalid input and never crashes. */
#include "queue/snapshot/snapshot_write.h"

#include "base/mem.h"
#include "queue/record/format_version.h"
#include "queue/snapshot/snapshot_format.h"
#include "queue/tenant/access.h"
#include "rig.h"
#include "suites.h"

#include <stdlib.h>
#include <string.h>

static struct bytes snapshot_bytes;

/* Builds a small snapshot that contains every kind of object. */
static void
setup(void)
{
    struct rig rig;
    rig_init(&rig, 31);
    for (int i = 0; i < 6; i++) {
        rig_begin(&rig);
        for (int j = 0; j < 25; j++)
            rig_act(&rig);
        rig_end(&rig);
        rig_commit(&rig, 1);
    }
    rig_begin(&rig);
    struct queue *q = CONTAINER_OF(list_first(&rig.a->queues), struct queue, in_state);
    struct session *x = rig_session(&rig, q, 5);
    for (int i = 0; i < 3; i++)
        rig_assign(&rig, rig_publish(&rig, q, 1, "busy"), x);
    message_to_dlq(rig.a, rig_publish(&rig, q, 1, "dead"), DEAD_MOVED, rig.now_ms);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    struct blob *chunk;
    snapshot_step(snapshot, UINT32_MAX);
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        bytes_put_slice(&snapshot_bytes, blob_slice(chunk));
        blob_put(chunk);
    }
    snapshot_end(snapshot);
    rig_fini(&rig);
}

static void
teardown(void)
{
    bytes_fini(&snapshot_bytes);
}

static enum status
load(struct slice bytes)
{
    struct state *loaded = NULL;
    struct snapshot_loader *l = snapshot_loader_new();
    enum status fed = snapshot_loader_feed(l, bytes);
    enum status status = snapshot_loader_finish(l, &loaded);
    ck_assert(fed == ST_OK || fed == status);
    if (status == ST_OK) {
        rig_check(loaded);
        state_free(loaded);
    } else {
        ck_assert_ptr_null(loaded);
    }
    return status;
}

START_TEST(the_intact_snapshot_loads)
{
    ck_assert_int_eq(load(slice_of(snapshot_bytes.data, snapshot_bytes.size)), ST_OK);
}
END_TEST

START_TEST(every_truncation_is_corrupt)
{
    for (size_t size = 0; size < snapshot_bytes.size; size++) {
        uint8_t *copy = malloc(size + 1);
        for (size_t i = 0; i < size; i++)
            copy[i] = snapshot_bytes.data[i];
        ck_assert_int_eq(load(slice_of(copy, size)), ST_CORRUPT);
        free(copy);
    }
}
END_TEST

START_TEST(bytes_after_the_trailer_are_corrupt)
{
    bytes_put_u8(&snapshot_bytes, 0);
    ck_assert_int_eq(load(slice_of(snapshot_bytes.data, snapshot_bytes.size)), ST_CORRUPT);
}
END_TEST

/* Returns true if the state digest does not cover this byte, as for the fields
 * `applied` in the header and `next_order` in a queue. The loader may accept a flipped
 * bit there, but the snapshot file's checksum detects it. */
static bool
may_load(size_t at)
{
    /* The header fields `applied` and `behind`. */
    if ((at >= 16 && at < 24) || at == 10 || at == 11)
        return true;
    size_t frame = SNAPSHOT_HEADER_BYTES;
    while (frame + SNAPSHOT_FRAME_HEADER_BYTES <= snapshot_bytes.size) {
        size_t fields = frame + SNAPSHOT_FRAME_HEADER_BYTES;
        size_t order = fields + 6u + snapshot_bytes.data[fields + 5] + 8u;
        if (snapshot_bytes.data[frame] == SNAPSHOT_QUEUE && at >= order && at < order + 8)
            return true;
        if (snapshot_bytes.data[frame] == SNAPSHOT_BIN && at >= fields + 16 && at < fields + 24)
            return true; /* next_order */
        if (snapshot_bytes.data[frame] == SNAPSHOT_EXTREMES && at >= fields && at < fields + 2)
            return true; /* The highest backlog and the most dead letters. */
        if (snapshot_bytes.data[frame] == SNAPSHOT_SESSION && at >= fields + 49 && at < fields + 57)
            return true; /* saved_ms of a session that is not saved. */
        frame = fields + get_u32(snapshot_bytes.data + frame + 1);
    }
    return false;
}

START_TEST(every_flipped_bit_is_refused)
{
    for (size_t bit = 0; bit < snapshot_bytes.size * 8; bit++) {
        bool excused = may_load(bit / 8);
        snapshot_bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        enum status status = load(slice_of(snapshot_bytes.data, snapshot_bytes.size));
        snapshot_bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        ck_assert_msg(status != ST_OK || excused, "bit %zu of byte %zu", bit % 8, bit / 8);
        ck_assert(status == ST_OK || status == ST_CORRUPT || status == ST_VERSION);
    }
}
END_TEST

START_TEST(an_unknown_version_is_a_version_error)
{
    snapshot_bytes.data[SNAPSHOT_MAGIC_BYTES] = FORMAT_VERSION_CURRENT + 1;
    ck_assert_int_eq(load(slice_of(snapshot_bytes.data, snapshot_bytes.size)), ST_VERSION);
}
END_TEST

START_TEST(a_duplicate_frame_is_rejected)
{
    size_t frame = SNAPSHOT_HEADER_BYTES;
    while (frame < snapshot_bytes.size) {
        size_t size = SNAPSHOT_FRAME_HEADER_BYTES + get_u32(snapshot_bytes.data + frame + 1);
        struct bytes twice = {0};
        bytes_put(&twice, snapshot_bytes.data, frame + size);
        bytes_put(&twice, snapshot_bytes.data + frame, snapshot_bytes.size - frame);
        ck_assert_int_eq(load(slice_of(twice.data, twice.size)), ST_CORRUPT);
        bytes_fini(&twice);
        frame += size;
    }
}
END_TEST

/* The loader gets no trailer, so that only the check of the frame can reject it. */
START_TEST(a_malformed_ring_of_revoked_secrets_is_rejected)
{
    enum { FULL = ACCESS_REVOKED_MAX * ACCESS_DIGEST_BYTES };
    static const struct {
        uint32_t frames, oldest, size_bytes;
        enum status status;
    } cases[] = {
        {1, 0, 8, ST_OK},       {1, ACCESS_REVOKED_MAX - 1, FULL, ST_OK},
        {2, 0, 8, ST_CORRUPT},  {1, 0, 0, ST_CORRUPT},
        {1, 0, 9, ST_CORRUPT},  {1, 0, FULL + 8, ST_CORRUPT},
        {1, 1, 16, ST_CORRUPT}, {1, ACCESS_REVOKED_MAX, FULL, ST_CORRUPT},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct state *loaded = NULL;
        struct snapshot_loader *l = snapshot_loader_new();
        snapshot_bytes.size = SNAPSHOT_HEADER_BYTES;
        for (uint32_t j = 0; j < cases[i].frames; j++) {
            bytes_put_u8(&snapshot_bytes, SNAPSHOT_REVOKED);
            bytes_put_u32(&snapshot_bytes, 4 + cases[i].size_bytes);
            bytes_put_u32(&snapshot_bytes, cases[i].oldest);
            memset(bytes_extend(&snapshot_bytes, cases[i].size_bytes), 1, cases[i].size_bytes);
        }
        enum status fed =
            snapshot_loader_feed(l, slice_of(snapshot_bytes.data, snapshot_bytes.size));
        ck_assert_msg(fed == cases[i].status, "case %zu", i);
        ck_assert_int_eq(snapshot_loader_finish(l, &loaded), ST_CORRUPT);
    }
}
END_TEST

START_TEST(random_corruption_never_crashes)
{
    struct rig rig;
    rig_init(&rig, (uint64_t)_i);
    for (int i = 0; i < 2000; i++) {
        struct bytes copy = {0};
        bytes_put(&copy, snapshot_bytes.data, snapshot_bytes.size);
        for (uint64_t left = 1 + rig_random(&rig, 6); left > 0; left--) {
            size_t at = rig_random(&rig, copy.size);
            copy.data[at] = (uint8_t)rig_random(&rig, 256);
        }
        (void)load(slice_of(copy.data, copy.size));
        bytes_fini(&copy);
    }
    rig_fini(&rig);
}
END_TEST

START_TEST(a_failed_allocation_is_reported)
{
    for (uint64_t nth = 1;; nth++) {
        struct state *loaded = NULL;
        struct snapshot_loader *l = snapshot_loader_new();
        mem_fail_at(nth);
        enum status fed =
            snapshot_loader_feed(l, slice_of(snapshot_bytes.data, snapshot_bytes.size));
        mem_fail_at(0);
        enum status status = snapshot_loader_finish(l, &loaded);
        ck_assert_int_eq(status, fed);
        if (status == ST_OK) {
            state_free(loaded);
            ck_assert_uint_gt(nth, 10);
            break;
        }
        ck_assert_int_eq(status, ST_NOMEM);
    }
}
END_TEST

Suite *
suite_snapshot_invalid(void)
{
    Suite *suite = suite_create("snapshot_invalid");
    TCase *tc = tcase_create("snapshot_invalid");
    tcase_set_timeout(tc, 240);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_intact_snapshot_loads);
    tcase_add_test(tc, every_truncation_is_corrupt);
    tcase_add_test(tc, bytes_after_the_trailer_are_corrupt);
    tcase_add_test(tc, every_flipped_bit_is_refused);
    tcase_add_test(tc, an_unknown_version_is_a_version_error);
    tcase_add_test(tc, a_duplicate_frame_is_rejected);
    tcase_add_test(tc, a_malformed_ring_of_revoked_secrets_is_rejected);
    tcase_add_loop_test(tc, random_corruption_never_crashes, 0, 3);
    tcase_add_test(tc, a_failed_allocation_is_reported);
    suite_add_tcase(suite, tc);
    return suite;
}
