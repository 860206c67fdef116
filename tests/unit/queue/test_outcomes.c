/* Tests the outcomes of finished messages (queue/message/outcomes.h). */
#include "queue/message/outcomes.h"

#include "base/crc32c.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/tenant/tenant.h"
#include "rig.h"
#include "suites.h"

#include <stdio.h>

#define BUDGET_BYTES (8u << 10)
#define DAY_MS       UINT64_C(86400000)

static struct rig rig;
static struct queue *q;

static void
commit_and_wait(uint64_t ms)
{
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig.now_ms += ms;
    rig_begin(&rig);
}

static void
commit(void)
{
    commit_and_wait(0);
}

static void
setup(void)
{
    rig_init(&rig, 5);
    rig.a->outcomes.budget_bytes = BUDGET_BYTES;
    rig_begin(&rig);
    q = rig_queue(&rig, "q", 10);
    commit();
}

static void
teardown(void)
{
    rig_fini(&rig);
}

/* Publishes and deletes `count` messages, each in its own entry. Returns the last id. */
static struct uuid
finish(struct queue *in, unsigned count)
{
    struct record record = {.type = RECORD_DELETE, .queue = in->number};
    for (; count > 0; count--) {
        record.message.id = rig_publish(&rig, in, 1, "x")->id;
        rig_apply(&rig, &record);
        commit();
    }
    return record.message.id;
}

static bool
has(const struct queue *in, struct uuid id)
{
    struct message_outcome o;
    return outcomes_find(in, &id, &o);
}

static unsigned
count_after(const struct queue *in, uint64_t after_ms)
{
    struct outcome_walk walk = {.queue = in};
    struct message_outcome o;
    unsigned count = 0;
    while (outcomes_next(&walk, &o))
        count += o.at_ms > after_ms;
    return count;
}

static struct state *
load(struct snapshot *snapshot)
{
    struct snapshot_loader *l = snapshot_loader_new();
    struct state *loaded = NULL;
    snapshot_step(snapshot, UINT32_MAX);
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(l, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(l, &loaded), ST_OK);
    return loaded;
}

START_TEST(a_busy_queue_evicts_only_its_own_outcomes)
{
    struct queue *busy = rig_queue(&rig, "busy", 10);
    (void)finish(q, 40);
    struct uuid first = finish(busy, 1);
    struct uuid last = finish(busy, 600);
    ck_assert_uint_le(rig.a->outcomes.used_bytes, BUDGET_BYTES);
    ck_assert_uint_eq(count_after(q, 0), 40);
    ck_assert_uint_eq(outcomes_horizon_ms(q), q->created_ms);
    ck_assert(!has(busy, first) && has(busy, last));
    /* The follower has evicted nothing. */
    uint64_t horizon_ms = outcomes_horizon_ms(busy);
    ck_assert_uint_gt(count_after(busy, horizon_ms), 40);
    ck_assert_uint_eq(count_after(busy, horizon_ms),
                      count_after(state_queue(rig.b, busy->number), horizon_ms));
}
END_TEST

START_TEST(a_queue_that_loses_all_outcomes_keeps_a_horizon)
{
    uint64_t finished_ms = rig.now_ms;
    struct uuid id = finish(q, 1);
    for (int i = 0; i < 40; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        struct queue *other = rig_queue(&rig, name, 10);
        ck_assert(has(other, finish(other, 1)));
    }
    ck_assert_uint_le(rig.a->outcomes.used_bytes, BUDGET_BYTES);
    ck_assert(!has(q, id));
    struct state *loaded = load(snapshot_begin(rig.a));
    ck_assert_uint_ge(outcomes_horizon_ms(state_queue(loaded, q->number)), finished_ms);
    state_free(loaded);
}
END_TEST

/* Creates `count` queues of the tenant `owner`, each with one outcome. */
static void
add_quiet_queues(const char *owner, int count)
{
    for (int i = 0; i < count; i++) {
        char name[16];
        struct record record = rig_sample(RECORD_QUEUE_CREATE);
        (void)snprintf(name, sizeof name, "q%d", i);
        record.queue = rig.a->next_queue;
        record.create.name = slice_from_text(name);
        record.create.owner = slice_from_text(owner);
        rig_apply(&rig, &record);
        (void)finish(state_queue(rig.a, record.queue), 1);
    }
}

START_TEST(old_outcomes_of_many_queues_are_evicted_for_a_busy_queue)
{
    add_quiet_queues("", 40);
    commit_and_wait(6 * DAY_MS);
    (void)finish(q, 100);
    ck_assert_uint_lt(count_after(q, 0), 10);
    commit_and_wait(2 * DAY_MS);
    (void)finish(q, 200);
    ck_assert_uint_gt(count_after(q, 0), 100);
}
END_TEST

START_TEST(old_outcomes_stay_while_the_busy_queue_has_a_large_share)
{
    struct queue *busy = rig_queue(&rig, "busy", 10);
    struct uuid id = finish(q, 1);
    rig.a->outcomes.budget_bytes = 300u << 10;
    commit_and_wait(30 * DAY_MS);
    for (int i = 0; i < 10000; i++)
        outcomes_add_paged(busy, &id, REMOVED_DELETED, 0, slice_of(NULL, 0));
    ck_assert_uint_lt(count_after(busy, 0), 10000);
    ck_assert(has(q, id));
    rig_rollback(&rig);
}
END_TEST

START_TEST(the_queues_of_one_tenant_leave_half_of_the_budget_to_others)
{
    struct queue *quiet = rig_queue(&rig, "quiet", 10);
    struct uuid id = finish(quiet, 1);
    add_quiet_queues("careless", 40);
    (void)finish(q, 200);
    ck_assert(has(quiet, id));
    ck_assert_uint_gt(count_after(q, 0), 50);
    ck_assert_uint_gt(tenant_find(rig.a, slice_from_text("careless"))->outcome_bytes,
                      BUDGET_BYTES / 3);
}
END_TEST

START_TEST(an_imported_future_time_does_not_become_the_horizon_of_other_queues)
{
    enum { TIME_END_AT = 8 + 4 + 23 };
    struct queue *hostile = rig_queue(&rig, "hostile", 10);
    struct bytes chunk = {0};
    (void)finish(q, 1);
    ck_assert(outcomes_export_next(&(struct outcome_walk){.queue = q}, &chunk));
    chunk.data[TIME_END_AT] = 0xff;
    rig.a->outcomes.budget_bytes = 0;
    outcomes_import(hostile, slice_of(chunk.data, chunk.size));
    ck_assert_uint_le(outcomes_horizon_ms(q), rig.now_ms);
    rig_rollback(&rig);
    bytes_fini(&chunk);
}
END_TEST

START_TEST(the_oldest_outcome_is_evicted_first_after_a_restart)
{
    struct queue *other = rig_queue(&rig, "other", 10);
    struct queue *third = rig_queue(&rig, "third", 10);
    struct uuid older = finish(other, 1);
    rig.now_ms += 1000;
    commit();
    struct uuid newer = finish(q, 1);
    (void)finish(third, 1);
    struct state *loaded = load(snapshot_begin(rig.a));
    struct queue *copy = state_queue(loaded, third->number);
    loaded->outcomes.entry_ms = rig.now_ms;
    outcomes_free(copy);
    outcomes_add_paged(copy, &newer, REMOVED_DELETED, 0, slice_of(NULL, 0));
    loaded->outcomes.budget_bytes = loaded->outcomes.used_bytes - 1;
    outcomes_add_paged(copy, &older, REMOVED_DELETED, 0, slice_of(NULL, 0));
    ck_assert(has(state_queue(loaded, q->number), newer));
    ck_assert(!has(state_queue(loaded, other->number), older));
    state_free(loaded);
}
END_TEST

START_TEST(a_rollback_frees_the_chunks_that_it_empties)
{
    (void)finish(q, 10);
    uint64_t used_bytes = rig.a->outcomes.used_bytes;
    struct snapshot *snapshot = snapshot_begin(rig.a);
    for (int i = 0; i < 50; i++)
        message_remove(rig.a, rig_publish(&rig, q, 1, "x"), REMOVED_DELETED);
    rig_rollback(&rig);
    ck_assert_uint_eq(rig.a->outcomes.used_bytes, used_bytes);
    struct state *loaded = load(snapshot);
    ck_assert_uint_eq(count_after(state_queue(loaded, q->number), 0), 10);
    state_free(loaded);
}
END_TEST

START_TEST(a_snapshot_has_the_outcomes_at_its_start)
{
    struct uuid last = finish(q, 300);
    unsigned count = count_after(q, 0);
    uint64_t horizon_ms = outcomes_horizon_ms(q);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    (void)finish(q, _i == 0 ? 3 : 300);
    struct state *loaded = load(snapshot);
    const struct queue *copy = state_queue(loaded, q->number);
    ck_assert(has(copy, last));
    ck_assert_uint_eq(count_after(copy, 0), count);
    ck_assert_uint_eq(outcomes_horizon_ms(copy), horizon_ms);
    state_free(loaded);
}
END_TEST

START_TEST(a_rollback_removes_added_and_imported_outcomes)
{
    struct uuid kept = finish(q, 3);
    struct bytes chunk = {0};
    ck_assert(outcomes_export_next(&(struct outcome_walk){.queue = q}, &chunk));
    rig_apply(&rig, &(struct record){.type = RECORD_IMPORT_OUTCOMES,
                                     .queue = q->number,
                                     .outcomes = slice_of(chunk.data, chunk.size)});
    ck_assert_uint_eq(count_after(q, 0), 6);
    struct uuid paged = rig_id(&rig);
    struct message_outcome o;
    outcomes_add_paged(q, &paged, REMOVED_CANCELLED, 0, slice_from_text("job-1"));
    message_remove(rig.a, rig_publish(&rig, q, 0, "x"), REMOVED_DELETED);
    ck_assert(outcomes_find_job(q, slice_from_text("hash-of-job:job-1"), &o));
    ck_assert_int_eq(uuid_compare(&o.id, &paged), 0);
    for (int i = 0; i < 20; i++)
        message_remove(rig.a, rig_publish(&rig, q, i % 2 == 0, "x"), REMOVED_DELETED);
    rig_rollback(&rig);
    ck_assert_uint_eq(count_after(q, 0), 3);
    ck_assert(has(q, kept));
    bytes_fini(&chunk);
}
END_TEST

START_TEST(an_amendment_does_not_store_the_publishers_id_again)
{
    const struct slice name = slice_from_text("order-1234");
    struct uuid id = rig_id(&rig);
    struct bytes before = {0}, after = {0};
    struct message_outcome o;
    outcomes_add_paged(q, &id, REMOVED_DELETED, 0, name);
    ck_assert(outcomes_export_next(&(struct outcome_walk){.queue = q}, &before));
    ck_assert(outcomes_amend(q, &id, OUTCOME_TEXT_CONSUMER, slice_from_text("worker")));
    ck_assert(outcomes_export_next(&(struct outcome_walk){.queue = q}, &after));
    ck_assert_uint_eq(after.size - before.size, 2 + sizeof "worker" - 1);
    ck_assert(outcomes_next_match(&(struct outcome_walk){.queue = q},
                                  &(struct outcome_query){.publisher_id = name}, &o));
    bytes_fini(&before);
    bytes_fini(&after);
}
END_TEST

START_TEST(a_snapshot_keeps_a_message_key_apart_from_a_job_id)
{
    const struct outcome_query query = {.publisher_id = slice_from_text("order-1234")};
    struct message_outcome o;
    (void)finish(q, 40);
    struct state *loaded = load(snapshot_begin(rig.a));
    const struct queue *copy = state_queue(loaded, q->number);
    ck_assert(outcomes_next_match(&(struct outcome_walk){.queue = copy}, &query, &o));
    ck_assert(!o.has_job_id);
    ck_assert(!outcomes_find_job(copy, slice_from_text("hash-of-job:order-1234"), &o));
    state_free(loaded);
}
END_TEST

START_TEST(deleting_a_queue_frees_its_outcomes)
{
    (void)finish(q, 30);
    rig_apply(&rig, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = q->number});
    commit();
    ck_assert_uint_eq(rig.a->outcomes.used_bytes + rig.b->outcomes.used_bytes, 0);
}
END_TEST

START_TEST(a_chunk_with_a_text_outside_it_is_invalid)
{
    enum { CONSUMER_AT = 8 + 4 + 32 };
    struct uuid id = rig_id(&rig);
    struct bytes chunk = {0};
    outcomes_add_paged(q, &id, REMOVED_DELETED, 0, slice_of(NULL, 0));
    ck_assert(outcomes_amend(q, &id, OUTCOME_TEXT_CONSUMER, slice_from_text("worker")));
    ck_assert(outcomes_export_next(&(struct outcome_walk){.queue = q}, &chunk));
    for (uint16_t distance = 0; distance < 20; distance++) {
        put_u16(chunk.data + CONSUMER_AT, distance);
        put_u32(chunk.data + chunk.size - 4, crc32c(0, chunk.data, chunk.size - 4));
        ck_assert_int_eq(outcomes_are_valid(slice_of(chunk.data, chunk.size)),
                         distance == 0 || distance == 8);
    }
    bytes_fini(&chunk);
}
END_TEST

Suite *
suite_outcomes(void)
{
    Suite *suite = suite_create("outcomes");
    TCase *tc = tcase_create("outcomes");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_busy_queue_evicts_only_its_own_outcomes);
    tcase_add_test(tc, a_queue_that_loses_all_outcomes_keeps_a_horizon);
    tcase_add_test(tc, old_outcomes_of_many_queues_are_evicted_for_a_busy_queue);
    tcase_add_test(tc, old_outcomes_stay_while_the_busy_queue_has_a_large_share);
    tcase_add_test(tc, the_queues_of_one_tenant_leave_half_of_the_budget_to_others);
    tcase_add_test(tc, an_imported_future_time_does_not_become_the_horizon_of_other_queues);
    tcase_add_test(tc, the_oldest_outcome_is_evicted_first_after_a_restart);
    tcase_add_test(tc, a_rollback_frees_the_chunks_that_it_empties);
    tcase_add_loop_test(tc, a_snapshot_has_the_outcomes_at_its_start, 0, 2);
    tcase_add_test(tc, a_rollback_removes_added_and_imported_outcomes);
    tcase_add_test(tc, an_amendment_does_not_store_the_publishers_id_again);
    tcase_add_test(tc, a_snapshot_keeps_a_message_key_apart_from_a_job_id);
    tcase_add_test(tc, deleting_a_queue_frees_its_outcomes);
    tcase_add_test(tc, a_chunk_with_a_text_outside_it_is_invalid);
    suite_add_tcase(suite, tc);
    return suite;
}
