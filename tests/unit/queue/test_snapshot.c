/* Tests snapshots (queue/snapshot/snapshot_write.h) that are taken while the state keeps
 * changing. */
#include "queue/snapshot/snapshot_write.h"

#include "base/limits.h"
#include "queue/events.h"
#include "queue/topic/topic.h"
#include "rig.h"
#include "suites.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Loads a snapshot in chunks of chunk_size bytes. */
static enum status
load(struct slice bytes, size_t chunk_size, struct state **ret_state)
{
    struct snapshot_loader *l = snapshot_loader_new();
    snapshot_loader_expect(l, bytes.size);
    while (bytes.size > 0) {
        size_t count = bytes.size < chunk_size ? bytes.size : chunk_size;
        if (snapshot_loader_feed(l, slice_of(bytes.data, count)) != ST_OK)
            break;
        bytes = slice_of(bytes.data + count, bytes.size - count);
    }
    return snapshot_loader_finish(l, ret_state);
}

static void
drain(struct snapshot *snapshot, struct bytes *out)
{
    struct blob *chunk;
    while ((chunk = snapshot_next(snapshot)) != NULL) {
        bytes_put_slice(out, blob_slice(chunk));
        blob_put(chunk);
    }
}

static void
commit_random_entry(struct rig *rig)
{
    rig_begin(rig);
    for (uint64_t left = rig_random(rig, 20); left > 0; left--)
        rig_act(rig);
    rig_end(rig);
    rig_commit(rig, rig->in_flight_count);
}

/* Builds a random entry that is committed later or rolled back. */
static void
propose_random_entry(struct rig *rig)
{
    if (rig->in_flight_count == RIG_IN_FLIGHT_MAX)
        rig_commit(rig, rig->in_flight_count);
    rig_begin(rig);
    for (uint64_t left = rig_random(rig, 20); left > 0; left--)
        rig_act(rig);
    if (rig_random(rig, 8) == 0)
        rig_rollback(rig);
    else
        rig_end(rig);
}

START_TEST(a_snapshot_contains_the_state_at_its_start)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, (uint64_t)_i + 1000);
    for (int i = 0; i < 150; i++)
        commit_random_entry(&rig);
    for (int round = 0; round < 5; round++) {
        if (round % 2 == 0) /* Otherwise the first rollback completes the snapshot. */
            rig_commit(&rig, rig.in_flight_count);
        bytes_clear(&out);
        uint64_t digest = state_digest(rig.a);
        uint64_t applied = rig.a->applied;
        struct snapshot *snapshot = snapshot_begin(rig.a);
        ck_assert_uint_eq(snapshot_index(snapshot), applied);
        while (!snapshot_is_done(snapshot)) {
            propose_random_entry(&rig);
            snapshot_step(snapshot, (uint32_t)rig_random(&rig, 20));
            drain(snapshot, &out);
        }
        snapshot_end(snapshot);
        ck_assert_int_eq(load(slice_of(out.data, out.size), 1 + rig_random(&rig, 5000), &loaded),
                         ST_OK);
        rig_check(loaded);
        ck_assert_uint_eq(state_digest(loaded), digest);
        ck_assert_uint_eq(loaded->applied, applied);
        state_free(loaded);
    }
    rig_rollback(&rig);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_follower_continues_from_a_snapshot)
{
    struct rig rig;
    struct bytes out = {0};
    rig_init(&rig, (uint64_t)_i + 2000);
    for (int round = 0; round < 6; round++) {
        for (int i = 0; i < 60; i++)
            commit_random_entry(&rig);
        struct snapshot *snapshot = snapshot_begin(rig.a);
        snapshot_step(snapshot, UINT32_MAX);
        bytes_clear(&out);
        drain(snapshot, &out);
        ck_assert(snapshot_is_done(snapshot));
        snapshot_end(snapshot);
        state_free(rig.b);
        rig.b = NULL;
        ck_assert_int_eq(load(slice_of(out.data, out.size), SIZE_MAX, &rig.b), ST_OK);
        ck_assert_uint_eq(rig.b->next_queue, rig.a->next_queue);
    }
    for (int i = 0; i < 60; i++)
        commit_random_entry(&rig);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_snapshot_can_be_aborted_at_any_time)
{
    struct rig rig;
    rig_init(&rig, 5);
    for (int i = 0; i < 50; i++)
        commit_random_entry(&rig);
    for (uint32_t steps = 0; steps < 30; steps++) {
        struct snapshot *snapshot = snapshot_begin(rig.a);
        snapshot_step(snapshot, steps);
        commit_random_entry(&rig);
        snapshot_end(snapshot);
        ck_assert_ptr_null(rig.a->snapshot);
    }
    rig_check(rig.a);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_queue_deleted_during_a_snapshot_is_included)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 6);
    rig_begin(&rig);
    struct queue *q = rig_queue(&rig, "q", 10);
    for (int i = 0; i < 20; i++)
        rig_publish(&rig, q, (uint8_t)(i % 3), "x");
    rig_end(&rig);
    rig_commit(&rig, 1);
    uint64_t digest = state_digest(rig.a);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    snapshot_step(snapshot, 3);
    rig_begin(&rig);
    struct record record = {.type = RECORD_QUEUE_DELETE, .queue = q->number};
    rig_apply(&rig, &record);
    rig_end(&rig);
    rig_commit(&rig, 1);
    snapshot_step(snapshot, UINT32_MAX);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), 7, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    ck_assert_uint_eq(state_queue(loaded, 1)->counts.messages, 13);
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

/* The deletion touches its own queue and then the preceding one, which is the next to be visited.
 * Variant 0 deletes the subscribed queue. Variant 1 deletes the topic, which leaves a bookmark. */
START_TEST(a_deletion_that_changes_the_preceding_queue_does_not_hide_later_queues)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 12);
    rig_begin(&rig);
    struct queue *first = rig_queue(&rig, _i == 0 ? "topics/t" : "q", 10);
    struct queue *second = rig_queue(&rig, _i == 0 ? "q" : "topics/t", 10);
    struct queue *topic = _i == 0 ? first : second;
    rig_publish(&rig, rig_queue(&rig, "later", 10), 1, "x");
    rig_apply(&rig, &(struct record){.type = RECORD_TOPIC_CREATE, .queue = topic->number});
    struct record record = rig_sample(RECORD_SUBSCRIPTION_SET);
    record.queue = topic->number;
    rig_apply(&rig, &record);
    rig_end(&rig);
    rig_commit(&rig, 1);
    /* Only a topic that has had an archive leaves bookmarks. */
    topic->topic->end.position = state_queue(rig.b, topic->number)->topic->end.position = 1;
    uint64_t digest = state_digest(rig.a);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    rig_begin(&rig);
    rig_apply(&rig, &(struct record){.type = RECORD_QUEUE_DELETE, .queue = second->number});
    rig_end(&rig);
    rig_commit(&rig, 1);
    snapshot_step(snapshot, UINT32_MAX);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), SIZE_MAX, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

START_TEST(a_queue_restored_by_a_rollback_is_not_added_to_a_running_snapshot)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 8);
    rig_begin(&rig);
    struct queue *q = rig_queue(&rig, "q", 10);
    struct message *m = rig_publish(&rig, q, 1, "x");
    rig_end(&rig);
    rig_commit(&rig, 1);
    rig_begin(&rig);
    struct record record = {.type = RECORD_QUEUE_DELETE, .queue = q->number};
    rig_apply(&rig, &record);
    rig_end(&rig);
    uint64_t digest = state_digest(rig.a);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    rig_rollback(&rig);
    message_remove(rig.a, m, REMOVED_DELETED); /* This must not appear in the snapshot. */
    snapshot_step(snapshot, 10);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), 9, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    ck_assert_uint_eq(loaded->queue_count, 0);
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

/* Variant 0 has many queues, and variant 1 has one queue with many sessions. */
START_TEST(queues_and_sessions_are_written_in_bounded_steps)
{
    struct rig rig;
    struct bytes out = {0};
    struct queue *q = NULL;
    uint64_t work = 0;
    rig_init(&rig, 9);
    rig_begin(&rig);
    for (int i = 0; i < 5000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        if (q == NULL || _i == 0)
            q = rig_queue(&rig, name, 10);
        rig_session(&rig, q, 1);
    }
    rig_end(&rig);
    rig_commit(&rig, 1);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    ck_assert_ptr_null(snapshot_next(snapshot));
    rig.a->work_steps = 0;
    snapshot_touch_queue(snapshot, q);
    ck_assert_uint_gt(rig.a->work_steps, 0);
    while (!snapshot_is_done(snapshot)) {
        rig.a->work_steps = 0;
        uint32_t done = snapshot_step(snapshot, 50);
        ck_assert_uint_ge(rig.a->work_steps / SNAPSHOT_OBJECT_STEPS + 1, done);
        ck_assert_uint_le(done, 53);
        work += done;
        drain(snapshot, &out);
    }
    ck_assert_uint_ge(work, 5000 + out.size / SNAPSHOT_OBJECT_BYTES / 2);
    ck_assert_uint_eq(snapshot_step(snapshot, 50), 0);
    snapshot_end(snapshot);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

/* Publishes and commits 20 messages with deduplication ids. */
static void
publish_twenty(struct rig *rig, const struct queue *q)
{
    rig_begin(rig);
    for (int i = 0; i < 20; i++) {
        char dedup[24];
        struct record record = rig_sample(RECORD_PUBLISH);
        (void)snprintf(dedup, sizeof dedup, "d%u", (unsigned)q->next_order);
        record.queue = q->number;
        record.publish.id = rig_id(rig);
        record.publish.order = q->next_order;
        record.publish.dedup = slice_from_text(dedup);
        rig_apply(rig, &record);
    }
    rig_end(rig);
    rig_commit(rig, 1);
}

START_TEST(a_snapshot_ends_although_publishers_are_faster_than_its_steps)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 11);
    rig_begin(&rig);
    struct queue *q = rig_queue(&rig, "q", 10);
    rig_end(&rig);
    rig_commit(&rig, 1);
    publish_twenty(&rig, q);
    ck_assert_uint_eq(q->dedups.count, 20);
    uint64_t digest = state_digest(rig.a);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    for (int i = 0; i < 50; i++) {
        snapshot_step(snapshot, 10);
        publish_twenty(&rig, q);
    }
    drain(snapshot, &out);
    ck_assert(snapshot_is_done(snapshot));
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), SIZE_MAX, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

/* Adds and commits `count` events of one actor. */
static void
add_events(struct rig *rig, const char *actor, int count)
{
    struct record record = rig_sample(RECORD_EVENT);
    record.event.actor = slice_from_text(actor);
    rig_begin(rig);
    for (int i = 0; i < count; i++)
        rig_apply(rig, &record);
    rig_end(rig);
    rig_commit(rig, 1);
}

START_TEST(events_that_are_evicted_during_a_snapshot_are_included)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    rig_init(&rig, 10);
    add_events(&rig, "rare", 100);
    while (events_after(rig.a, 100) == NULL || events_after(rig.a, 100)->number == 101)
        add_events(&rig, "frequent", 1000);
    uint64_t digest = state_digest(rig.a);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    ck_assert_ptr_null(snapshot_next(snapshot));
    snapshot_step(snapshot, 10);
    add_events(&rig, "frequent", 1000);
    snapshot_step(snapshot, UINT32_MAX);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), SIZE_MAX, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

START_TEST(large_bodies_span_chunks)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded = NULL;
    char *body = malloc(600001);
    memset(body, 'b', 600000);
    body[600000] = 0;
    rig_init(&rig, 7);
    rig_begin(&rig);
    struct queue *q = rig_queue(&rig, "q", 10);
    for (int i = 0; i < 5; i++)
        rig_publish(&rig, q, 1, body);
    rig_end(&rig);
    rig_commit(&rig, 1);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    snapshot_step(snapshot, 2);
    struct blob *chunk = snapshot_next(snapshot);
    ck_assert_ptr_nonnull(chunk);
    ck_assert_uint_eq(chunk->size, LIMIT_SNAPSHOT_CHUNK);
    bytes_put_slice(&out, blob_slice(chunk));
    blob_put(chunk);
    /* A step with a budget of 100 objects writes only one large body. */
    snapshot_step(snapshot, 100);
    ck_assert(!snapshot_is_done(snapshot));
    for (int i = 0; i < 4 && !snapshot_is_done(snapshot); i++) {
        snapshot_step(snapshot, 100);
        drain(snapshot, &out);
    }
    ck_assert(snapshot_is_done(snapshot));
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), 100000, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), state_digest(rig.a));
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
    free(body);
}
END_TEST

START_TEST(an_empty_state_has_a_snapshot)
{
    struct state *s = state_new();
    struct state *loaded = NULL;
    struct bytes out = {0};
    struct snapshot *snapshot = snapshot_begin(s);
    ck_assert(!snapshot_is_done(snapshot));
    snapshot_step(snapshot, 1);
    drain(snapshot, &out);
    ck_assert(snapshot_is_done(snapshot));
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), 1, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), state_digest(s));
    state_free(loaded);
    state_free(s);
    bytes_fini(&out);
}
END_TEST

/* The size hint may be correct, wrong or absent. */
START_TEST(thousands_of_messages_are_loaded_and_freed_in_steps)
{
    struct rig rig;
    struct bytes out = {0};
    rig_init(&rig, 8);
    rig_begin(&rig);
    struct queue *q[2] = {rig_queue(&rig, "small", 10), rig_queue(&rig, "large", 10)};
    for (int i = 0; i < 5000; i++)
        rig_publish(&rig, q[i % 10 != 0], 1, "0123456789");
    rig_end(&rig);
    rig_commit(&rig, 1);
    struct snapshot *snapshot = snapshot_begin(rig.a);
    snapshot_step(snapshot, UINT32_MAX);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    const uint64_t hints[] = {out.size, 0, 1, out.size / 2, UINT64_MAX};
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        struct state *loaded = NULL;
        struct snapshot_loader *l = snapshot_loader_new();
        snapshot_loader_expect(l, hints[i]);
        for (size_t at = 0; at < out.size; at += 1000)
            ck_assert_int_eq(
                snapshot_loader_feed(
                    l, slice_of(out.data + at, out.size - at < 1000 ? out.size - at : 1000)),
                ST_OK);
        ck_assert_int_eq(snapshot_loader_finish(l, &loaded), ST_OK);
        ck_assert_uint_eq(state_digest(loaded), state_digest(rig.a));
        rig_check(loaded);
        int steps = 1;
        while (!state_free_step(loaded, 700)) {
            rig_check(loaded);
            steps++;
        }
        ck_assert_int_eq(steps, 5000 / 700 + 1);
    }
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

START_TEST(the_messages_of_a_full_link_are_loaded_in_delivery_order)
{
    struct rig rig;
    struct bytes out = {0};
    struct state *loaded;
    rig_init(&rig, 1);
    (void)rig_full_link(&rig);
    struct snapshot *snapshot = snapshot_begin(rig.b);
    (void)snapshot_step(snapshot, UINT32_MAX);
    drain(snapshot, &out);
    snapshot_end(snapshot);
    ck_assert_int_eq(load(slice_of(out.data, out.size), out.size, &loaded), ST_OK);
    rig_check(loaded);
    ck_assert_uint_eq(state_digest(loaded), state_digest(rig.b));
    state_free(loaded);
    bytes_fini(&out);
    rig_fini(&rig);
}
END_TEST

Suite *
suite_snapshot(void)
{
    Suite *suite = suite_create("snapshot");
    TCase *tc = tcase_create("snapshot");
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, a_snapshot_contains_the_state_at_its_start, 0, 20);
    tcase_add_loop_test(tc, a_follower_continues_from_a_snapshot, 0, 10);
    tcase_add_test(tc, a_snapshot_can_be_aborted_at_any_time);
    tcase_add_test(tc, a_queue_deleted_during_a_snapshot_is_included);
    tcase_add_loop_test(tc, a_deletion_that_changes_the_preceding_queue_does_not_hide_later_queues,
                        0, 2);
    tcase_add_test(tc, a_queue_restored_by_a_rollback_is_not_added_to_a_running_snapshot);
    tcase_add_test(tc, large_bodies_span_chunks);
    tcase_add_test(tc, thousands_of_messages_are_loaded_and_freed_in_steps);
    tcase_add_test(tc, an_empty_state_has_a_snapshot);
    tcase_add_loop_test(tc, queues_and_sessions_are_written_in_bounded_steps, 0, 2);
    tcase_add_test(tc, a_snapshot_ends_although_publishers_are_faster_than_its_steps);
    tcase_add_test(tc, events_that_are_evicted_during_a_snapshot_are_included);
    tcase_add_test(tc, the_messages_of_a_full_link_are_loaded_in_delivery_order);
    suite_add_tcase(suite, tc);
    return suite;
}
