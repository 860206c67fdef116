/* Tests that changes of access keys (queue/tenant/access.h) are replicated and can be rolled
 * back. */
#include "queue/tenant/access.h"

#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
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
    ck_assert(
        slice_equal(access_find(rig.a, BILLING)->fields.secrets[0], slice_from_text("another")));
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

static struct state *
copy_through_snapshot(struct state *s)
{
    struct snapshot *snapshot = snapshot_begin(s);
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *copy = NULL;
    while (!snapshot_is_done(snapshot)) {
        snapshot_step(snapshot, 100);
        for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
            ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    }
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(loader, &copy), ST_OK);
    return copy;
}

START_TEST(a_recreated_key_has_a_new_number_and_the_old_queues)
{
    struct rig rig;
    struct record set = rig_sample(RECORD_ACCESS_SET);
    struct record delete = rig_sample(RECORD_ACCESS_DELETE);
    struct record create = rig_sample(RECORD_QUEUE_CREATE);
    rig_init(&rig, 1);
    create.queue = rig.a->next_queue;
    create.create.owner = BILLING;
    propose(&rig, &set);
    propose(&rig, &create);
    propose(&rig, &delete);
    rig_commit(&rig, 3);
    uint64_t before = state_digest(rig.a);
    propose(&rig, &set);
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), before);

    struct state *copy = copy_through_snapshot(rig.b);
    quota_set(&set.access.quotas, QUOTA_QUEUES, 0);
    state_apply_record(copy, &set, copy->timestamp_ms);
    struct state *second = copy_through_snapshot(copy);
    ck_assert_ptr_null(access_find_number(second, KEY_FIRST));
    const struct tenant *t = tenant_of_key(second, KEY_FIRST + 1, NULL);
    ck_assert_ptr_eq(t, state_queue(second, create.queue)->tenant);
    ck_assert_uint_eq(t->usage[QUOTA_QUEUES], 1);
    ck_assert_uint_eq(quota_limit(&t->quotas, QUOTA_QUEUES), 0);
    ck_assert_uint_eq(quota_limit(&t->quotas, QUOTA_LINKS), QUOTA_AUTO);
    state_free(second);
    state_free(copy);
    rig_fini(&rig);
}
END_TEST

START_TEST(digests_are_replicated_rolled_back_and_never_evicted)
{
    struct rig rig;
    struct record record = {.type = RECORD_ACCESS_DIGEST, .access_digest = 1};
    rig_init(&rig, 1);
    propose(&rig, &record);
    rig_commit(&rig, 1);
    uint64_t before = state_digest(rig.a);
    record.access_digest = 2;
    propose(&rig, &record);
    ck_assert(access_has_digest(rig.a, 2));
    rig_rollback(&rig);
    ck_assert(access_has_digest(rig.a, 1) && !access_has_digest(rig.a, 2));
    ck_assert_uint_eq(state_digest(rig.a), before);

    struct state *copy = copy_through_snapshot(rig.b);
    before = state_digest(copy);
    for (; record.access_digest <= ACCESS_DIGESTS_MAX + 1; record.access_digest++)
        state_apply_record(copy, &record, copy->timestamp_ms);
    ck_assert_uint_ne(state_digest(copy), before);
    struct state *full = copy_through_snapshot(copy);
    ck_assert(access_digests_are_full(full) && !access_digests_are_full(rig.b));
    ck_assert(access_has_digest(full, 1) && access_has_digest(full, ACCESS_DIGESTS_MAX));
    ck_assert(!access_has_digest(full, ACCESS_DIGESTS_MAX + 1));
    state_free(full);
    state_free(copy);
    rig_fini(&rig);
}
END_TEST

START_TEST(an_automatic_quota_allows_nine_tenths_of_what_others_have_left)
{
    uint64_t available = 10000;
    for (uint64_t expected = 9000; expected > 0; expected /= 10) {
        uint64_t usage = 0;
        for (; quota_allows(QUOTA_AUTO, usage, 1, available); available--)
            usage++;
        ck_assert_uint_eq(usage, expected);
    }
    ck_assert(!quota_allows(QUOTA_AUTO, 0, 901, 1000));
    ck_assert(quota_allows(QUOTA_AUTO, 1, 1, UINT64_MAX));
    ck_assert(quota_allows(QUOTA_UNLIMITED, QUOTA_MAX, QUOTA_MAX, 0));
    ck_assert(!quota_allows(5, 1, UINT64_MAX, UINT64_MAX));
}
END_TEST

Suite *
suite_access(void)
{
    Suite *suite = suite_create("access");
    TCase *tc = tcase_create("access");
    tcase_add_test(tc, replacing_and_deleting_a_key_are_rolled_back_completely);
    tcase_add_test(tc, a_recreated_key_has_a_new_number_and_the_old_queues);
    tcase_add_test(tc, digests_are_replicated_rolled_back_and_never_evicted);
    tcase_add_test(tc, an_automatic_quota_allows_nine_tenths_of_what_others_have_left);
    suite_add_tcase(suite, tc);
    return suite;
}
