/* Tests that changes of access keys (queue/tenant/access.h) are replicated and can be rolled
 * back. */
#include "queue/tenant/access.h"

#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "queue/undo.h"
#include "rig.h"
#include "suites.h"

#include <stdio.h>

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

static bool
is_revoked(const struct state *s, const char *secret)
{
    return access_is_revoked(s, BILLING, slice_from_text(secret));
}

/* The previous release must compute the same digest from the same log. */
START_TEST(a_revocation_in_version_2_applies_only_to_its_id)
{
    struct state *s = state_new();
    struct record record = rig_sample(RECORD_ACCESS_SET);
    s->format_version = 2;
    state_apply_record(s, &record, s->timestamp_ms);
    record.type = RECORD_ACCESS_DELETE;
    state_apply_record(s, &record, s->timestamp_ms);
    s->format_version = 3;
    ck_assert(is_revoked(s, "s3cret"));
    ck_assert(!access_is_revoked(s, slice_from_text("other"), slice_from_text("s3cret")));
    state_free(s);
}
END_TEST

START_TEST(a_replaced_or_deleted_secret_is_revoked)
{
    struct rig rig;
    struct record record = rig_sample(RECORD_ACCESS_SET);
    rig_init(&rig, 1);
    propose(&rig, &record);
    propose(&rig, &record);
    ck_assert_uint_eq(rig.a->revoked.size, 0);
    record.access.secrets[1] = record.access.secrets[0];
    record.access.secrets[0] = slice_from_text("another");
    propose(&rig, &record);
    rig_commit(&rig, 3);
    ck_assert(is_revoked(rig.b, "s3cret") && !is_revoked(rig.b, "another"));
    ck_assert(access_is_revoked(rig.b, slice_from_text("other"), slice_from_text("s3cret")));
    record.type = RECORD_ACCESS_DELETE;
    propose(&rig, &record);
    ck_assert(!access_is_revoked(rig.a, slice_from_text("other"), slice_from_text("")));
    ck_assert(is_revoked(rig.a, "another") && is_revoked(rig.a, ""));
    rig_rollback(&rig);
    ck_assert(is_revoked(rig.a, "s3cret") && !is_revoked(rig.a, "another"));
    ck_assert(!is_revoked(rig.a, ""));
    rig_fini(&rig);
}
END_TEST

/* Gives the key the secrets `first` to `last` in turn. */
static void
rotate(struct state *s, unsigned first, unsigned last)
{
    struct record record = rig_sample(RECORD_ACCESS_SET);
    for (unsigned i = first; i <= last; i++) {
        char secret[16];
        (void)snprintf(secret, sizeof secret, "%u", i);
        record.access.secrets[0] = slice_from_text(secret);
        state_apply_record(s, &record, s->timestamp_ms);
    }
}

START_TEST(the_oldest_revocation_is_forgotten_and_returns_with_a_rollback)
{
    struct rig rig;
    rig_init(&rig, 1);
    struct state *s = copy_through_snapshot(rig.b);
    rotate(s, 1, ACCESS_REVOKED_MAX);
    uint64_t before = state_digest(s);
    s->undo_log = undo_log_new();
    rotate(s, ACCESS_REVOKED_MAX + 1, ACCESS_REVOKED_MAX + 3);
    ck_assert(!is_revoked(s, "1") && !is_revoked(s, "2") && is_revoked(s, "3"));
    undo_log_rollback(s);
    undo_log_free(s->undo_log);
    s->undo_log = NULL;
    ck_assert_uint_eq(state_digest(s), before);

    rotate(s, ACCESS_REVOKED_MAX + 1, ACCESS_REVOKED_MAX + 3);
    struct state *copy = copy_through_snapshot(s);
    rotate(copy, 0, 0);
    ck_assert(!is_revoked(copy, "3") && is_revoked(copy, "4") && is_revoked(copy, "65539"));
    ck_assert_uint_eq(copy->revoked.size, ACCESS_REVOKED_MAX * ACCESS_DIGEST_BYTES);
    state_free(copy);
    state_free(s);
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
    tcase_add_test(tc, a_replaced_or_deleted_secret_is_revoked);
    tcase_add_test(tc, a_revocation_in_version_2_applies_only_to_its_id);
    tcase_add_test(tc, the_oldest_revocation_is_forgotten_and_returns_with_a_rollback);
    tcase_add_test(tc, an_automatic_quota_allows_nine_tenths_of_what_others_have_left);
    suite_add_tcase(suite, tc);
    return suite;
}
