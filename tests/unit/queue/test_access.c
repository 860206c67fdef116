/* Tests that changes of access keys (queue/access.h) are replicated and can be rolled
 * back. */
#include "queue/access.h"

#include "rig.h"
#include "suites.h"

static const struct slice BILLING = {.data = (const uint8_t *)"billing", .size = 7};

static void
propose(struct rig *rig, const struct record *record)
{
    rig_begin(rig);
    rig_apply(rig, record);
    rig_end(rig);
}

START_TEST(replacing_and_deleting_a_key_are_rolled_back_completely)
{
    struct rig rig;
    struct record record = rig_sample(RECORD_ACCESS_SET);
    rig_init(&rig, 1);
    propose(&rig, &record);
    rig_commit(&rig, 1);
    uint64_t before = state_digest(rig.a);
    uint64_t version = rig.a->access_version;
    record.access.secrets[0] = slice_from_text("another");
    propose(&rig, &record);
    ck_assert_uint_ne(state_digest(rig.a), before);
    ck_assert(slice_equal(access_find(rig.a, BILLING)->fields.secrets[0],
                          slice_from_text("another")));
    record.type = RECORD_ACCESS_DELETE;
    propose(&rig, &record);
    ck_assert_ptr_null(access_find(rig.a, BILLING));
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), before);
    ck_assert_uint_gt(rig.a->access_version, version);
    const struct stored_access *stored = access_find(rig.a, BILLING);
    ck_assert(slice_equal(stored->fields.secrets[0], slice_from_text("s3cret")));
    ck_assert(slice_equal(stored->fields.secrets[1], slice_from_text("older")));
    propose(&rig, &record);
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
    tcase_add_test(tc, replacing_and_deleting_a_key_are_rolled_back_completely);
    suite_add_tcase(suite, tc);
    return suite;
}
