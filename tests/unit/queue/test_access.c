/* Tests of queue/access.h: keys come, change and go, here and on the other nodes. */
#include "queue/access.h"

#include "rig.h"
#include "suites.h"

static const struct slice BILLING = {.data = (const uint8_t *)"billing", .size = 7};

static void
turn(struct rig *rig, const struct record *record)
{
    rig_begin(rig);
    rig_do(rig, record);
    rig_end(rig);
}

START_TEST(a_key_is_replaced_and_taken_back_whole)
{
    struct rig rig;
    struct record record = rig_sample(RECORD_ACCESS_SET);
    rig_init(&rig, 1);
    turn(&rig, &record);
    rig_commit(&rig, 1);
    uint64_t before = state_digest(rig.a);
    uint64_t version = rig.a->access_version;
    record.access.secrets[0] = slice_from_text("another");
    turn(&rig, &record);
    ck_assert_uint_ne(state_digest(rig.a), before);
    ck_assert(slice_equal(access_find(rig.a, BILLING)->fields.secrets[0],
                          slice_from_text("another")));
    record.type = RECORD_ACCESS_DELETE;
    turn(&rig, &record);
    ck_assert_ptr_null(access_find(rig.a, BILLING));
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), before);
    ck_assert_uint_gt(rig.a->access_version, version);
    const struct stored_access *kept = access_find(rig.a, BILLING);
    ck_assert(slice_equal(kept->fields.secrets[0], slice_from_text("s3cret")));
    ck_assert(slice_equal(kept->fields.secrets[1], slice_from_text("older")));
    turn(&rig, &record);
    rig_commit(&rig, 1);
    ck_assert_ptr_null(access_find(rig.b, BILLING));
    rig_fini(&rig);
}
END_TEST

Suite *
suite_access(void)
{
    Suite *suite = suite_create("access");
    TCase *tc = tcase_create("access");
    tcase_add_test(tc, a_key_is_replaced_and_taken_back_whole);
    suite_add_tcase(suite, tc);
    return suite;
}
