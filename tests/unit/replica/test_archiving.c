/* Tests replicas together with their archive stores. */
#include "base/crc32c.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/tenant/disk_space.h"
#include "broker/topic/fanout.h"
#include "replica/archiving.h"
#include "replica/internal.h"
#include "store/frame.h"
#include "store/listing.h"
#include "suites.h"
#include "tests/unit/replica/workers.h"

#define BODY_BYTES (128u << 10) /* Each message fills one segment. */

static struct three t;
static struct worker workers[NODES];
static struct three_node *leader;
static struct worker *leader_worker;

static void
setup(void)
{
    three_start(&t);
    workers_start(workers, &t, STORE_ARCHIVE);
    leader = three_leader(&t);
    leader_worker = &workers[leader->id - 1];
}

static void
teardown(void)
{
    three_end(&t);
    workers_end(workers);
}

static struct queue *
topic(void)
{
    return state_queue_or_topic(replica_state(leader->replica), slice_from_text("news"));
}

/* Publishes count messages, and creates the topic if necessary. Nothing commits until
 * the next step. */
static void
publish(int count)
{
    static const uint8_t body[BODY_BYTES];
    struct broker *b = replica_broker(leader->replica);
    struct queue_spec spec = {.name = slice_from_text("news")};
    struct record_publish p = {.fields = message_fields_default()};
    const struct labels labels = {slice_from_text(""), slice_from_text("")};
    settings_defaults(TIER_STANDARD, spec.settings);
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 8 * BODY_BYTES;
    if (topic() == NULL)
        ck_assert_uint_eq(broker_create_topic(b, &spec), 0);
    record_publish_set_body(&p, slice_from_text(""), slice_of(body, sizeof body));
    p.fields.received_ms = broker_cluster_time_ms(b);
    struct blob *blob = blob_copy(p.body);
    while (count-- > 0)
        fanout_publish(b, leader_queue_use(topic()), NULL, &(struct publish_fields){0}, blob, &p,
                       &labels);
    blob_put(blob);
}

static uint64_t
last_snapshot(void)
{
    struct replica_status status;
    replica_get_status(leader->replica, &status);
    return status.log.snapshot_index;
}

START_TEST(without_topics_the_store_gets_no_job)
{
    leader_worker->is_stuck = true;
    replica_request_snapshot(leader->replica, 1);
    three_run(&t, 2000);
    ck_assert_uint_gt(last_snapshot(), 0);
    ck_assert_ptr_null(mailbox_take(&leader_worker->jobs));
}
END_TEST

START_TEST(files_follow_the_commit_and_not_the_leaders_state)
{
    publish(3);
    three_run(&t, 2000);
    workers_assert_complete(workers);
    uint64_t before = topic_archive_bytes(topic()->topic);
    for (int i = 0; i < NODES; i++)
        t.nodes[i].has_failed = &t.nodes[i] != leader;
    publish(10); /* This trims the first segments. */
    three_run(&t, 4000);
    ck_assert_uint_eq(leader_worker->files.written_bytes, before);
    ck_assert_uint_eq(storage_status(leader->replica, STORE_ARCHIVE)->report.file_bytes, before);
    for (int i = 0; i < NODES; i++)
        t.nodes[i].has_failed = false;
    three_run(&t, 8000);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(a_periodic_listing_contains_only_the_changed_topics)
{
    struct broker *b = replica_broker(leader->replica);
    struct queue_spec spec = {.name = slice_from_text("other")};
    struct store_listing l;
    uint64_t batch;
    settings_defaults(TIER_STANDARD, spec.settings);
    publish(1);
    ck_assert_uint_eq(broker_create_topic(b, &spec), 0);
    three_run(&t, 2000);
    ck_assert_uint_eq(b->state->changed_topics.size, 0);
    publish(10);
    ck_assert(archive_listing_make_partial(b->state, NULL, 0, &l));
    ck_assert_uint_eq(l.topic_count, 1);
    store_listing_fini(&l);
    three_run(&t, 3000);
    workers_assert_complete(workers);
    ck_assert_int_eq(broker_delete_queue(b, slice_from_text("topics/news"), &batch), ST_OK);
    three_run(&t, 3000);
    ck_assert_uint_eq(storage_status(leader->replica, STORE_ARCHIVE)->report.file_bytes, 0);
}
END_TEST

START_TEST(every_node_frees_the_subscriptions_of_a_deleted_topic)
{
    struct broker *b = replica_broker(leader->replica);
    struct subscription_spec spec = {.queue.name = slice_from_text("reader"),
                                     .topic = slice_from_text("news")};
    uint64_t batch;
    settings_defaults(TIER_STANDARD, spec.queue.settings);
    publish(0);
    ck_assert_uint_eq(broker_create_subscription(b, &spec), 0);
    ck_assert_int_eq(broker_delete_queue(b, slice_from_text("topics/news"), &batch), ST_OK);
    three_run(&t, 2000);
    for (int i = 0; i < NODES; i++)
        ck_assert_ptr_null(replica_state(t.nodes[i].replica)->dropped_subscriptions);
}
END_TEST

START_TEST(a_snapshot_waits_for_the_sync_of_the_archives)
{
    publish(3);
    three_run(&t, 200);
    leader_worker->is_stuck = true;
    replica_request_snapshot(leader->replica, 1);
    three_run(&t, 2000);
    ck_assert_uint_eq(last_snapshot(), 0);
    leader_worker->is_stuck = false;
    while (last_snapshot() == 0)
        three_run(&t, 1);
    memfiles_power_cut(&leader_worker->files, 1);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(P8_a_leader_accepts_no_requests_while_its_store_is_backlogged)
{
    leader_worker->is_stuck = true;
    for (uint32_t i = 0; i < STORAGE_BUSY_BYTES / BODY_BYTES; i++) {
        ck_assert(replica_accepts_requests(leader->replica));
        publish(1);
        three_run(&t, 2);
    }
    three_run(&t, 200);
    ck_assert(!replica_accepts_requests(leader->replica));
    leader_worker->is_stuck = false;
    three_run(&t, 2000);
    ck_assert(replica_accepts_requests(leader->replica));
    workers_assert_complete(workers);
}
END_TEST

START_TEST(the_leader_trims_segments_that_no_quorum_has_space_for)
{
    publish(7);
    for (int i = 0; i < 2; i++) {
        /* The archive must leave a third of the disk free. */
        workers[i].files.total_bytes = 6 * BODY_BYTES;
        three_run(&t, 4000);
        ck_assert_uint_eq(topic()->topic->count, i == 0 ? 7 : 3);
    }
    workers_assert_complete(workers);
}
END_TEST

/* Other data fills the disks of the first _i nodes. */
START_TEST(a_node_evicts_unreceived_messages_only_if_a_majority_keeps_them)
{
    struct broker *b = replica_broker(leader->replica);
    struct subscription_spec spec = {.queue.name = slice_from_text("paused"),
                                     .topic = slice_from_text("news")};
    settings_defaults(TIER_STANDARD, spec.queue.settings);
    publish(0);
    ck_assert_uint_eq(broker_create_subscription(b, &spec), 0);
    const struct queue *q = state_queue_or_topic(b->state, spec.queue.name);
    broker_set_paused(b, queue_only_subscription(b->state, q), true);
    publish(7);
    three_run(&t, 2 * STORAGE_STALLED_MS);
    for (int i = 0; i < _i; i++)
        workers[i].files.total_bytes = 8 * BODY_BYTES;
    three_run(&t, 3 * STORAGE_STALLED_MS);
    ck_assert_uint_eq(topic()->topic->count, 7);
    for (int i = 0; i < NODES; i++)
        ck_assert_int_eq(storage_status(t.nodes[i].replica, STORE_ARCHIVE)->evicted_total > 0,
                         _i == 1 && i == 0);
}
END_TEST

/* Only a complete listing would report the empty topic. */
START_TEST(a_disk_shortage_lists_only_the_topics_whose_needs_have_changed)
{
    struct broker *b = replica_broker(leader->replica);
    struct three_node *follower = &t.nodes[leader->id % NODES];
    const struct archiving *a = &follower->replica->archiving;
    struct subscription_spec spec = {.queue.name = slice_from_text("paused"),
                                     .topic = slice_from_text("news")};
    settings_defaults(TIER_STANDARD, spec.queue.settings);
    publish(0);
    ck_assert_uint_eq(broker_create_subscription(b, &spec), 0);
    const struct queue *q = state_queue_or_topic(b->state, spec.queue.name);
    broker_set_paused(b, queue_only_subscription(b->state, q), true);
    publish(3);
    three_run(&t, 2000);
    ck_assert_uint_eq(a->reported[0].needed_from, 0);
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(b, spec.queue.name, &batch), ST_OK);
    spec.queue.name = slice_from_text("empty");
    ck_assert_uint_eq(broker_create_topic(b, &spec.queue), 0);
    workers[follower->id - 1].files.total_bytes = 4 * BODY_BYTES;
    three_run(&t, 4000);
    ck_assert_uint_eq(a->reported[0].needed_from, topic()->topic->end.position);
    ck_assert_uint_eq(a->reported_count, 1);
}
END_TEST

START_TEST(a_follower_that_starts_from_a_snapshot_repairs_without_another_entry)
{
    struct three_node *follower = &t.nodes[leader->id % NODES];
    struct memfiles *files = &workers[follower->id - 1].files;
    publish(3);
    three_run(&t, 2000);
    replica_request_snapshot(follower->replica, replica_state(follower->replica)->applied);
    three_run(&t, 2000);
    bytes_clear(memfiles_bytes(files, (struct segment_name){topic()->number, 0}));
    workers[follower->id - 1].may_be_corrupt = true;
    worker_restart(&workers[follower->id - 1]);
    three_run(&t, 5000);
    workers_assert_complete(workers);
}
END_TEST

/* The follower's first segment has the right size, but it comes from a lost entry. */
START_TEST(an_install_repairs_a_segment_that_was_listed_before)
{
    struct three_node *follower = &t.nodes[leader->id % NODES];
    struct worker *w = &workers[follower->id - 1];
    struct store_job *job = store_job_new(STORE_JOB_LIST);
    publish(3);
    three_run(&t, 2000);
    (void)archive_listing_make(replica_state(follower->replica), NULL, 0, &job->listing);
    struct bytes *file = memfiles_bytes(&w->files, job->listing.segments[0].name);
    file->data[file->size - 1] ^= 1;
    job->listing.segments[0].crc = crc32c(0, file->data, file->size);
    worker_post(w, job);
    w->may_be_corrupt = true;
    archiving_restored(follower->replica);
    three_run(&t, 5000);
    workers_assert_complete(workers);
}
END_TEST

/* A removal must not take the node that has the last intact copy of an archive segment. */
START_TEST(the_other_nodes_are_needed_while_one_node_lacks_segments)
{
    uint64_t total_bytes = workers[_i].files.total_bytes;
    ck_assert(storage_find_lack(leader->replica, STORE_ARCHIVE, 1).node == 0);
    publish(7);
    workers[_i].files.total_bytes = 6 * BODY_BYTES;
    three_run(&t, STORAGE_STALLED_MS + 4000);
    for (int i = 0; i < NODES; i++)
        ck_assert_int_eq(storage_find_lack(leader->replica, STORE_ARCHIVE, t.nodes[i].id).node != 0,
                         i != _i);
    workers[_i].files.total_bytes = total_bytes;
    three_run(&t, 20000);
    workers_assert_complete(workers);
    for (int i = 0; i < NODES; i++)
        ck_assert(storage_find_lack(leader->replica, STORE_ARCHIVE, t.nodes[i].id).node == 0);
}
END_TEST

START_TEST(a_malformed_frame_is_rejected)
{
    struct blob *body = blob_copy(slice_from_text("\3 short"));
    ck_assert_int_eq(replica_receive(t.nodes[0].replica, 2, ARCHIVE_FRAME, body, t.now_ms),
                     ST_INVALID);
    blob_put(body);
}
END_TEST

START_TEST(a_leader_with_a_broken_archive_transfers_leadership_and_snapshots)
{
    bool *is_broken = _i == 0 ? &leader_worker->is_stuck : &leader_worker->files.fails_writes;
    *is_broken = true;
    publish(3);
    three_run(&t, 200);
    replica_request_snapshot(leader->replica, 1);
    three_run(&t, 15000);
    ck_assert_ptr_ne(three_leader(&t), leader);
    ck_assert_uint_gt(last_snapshot(), 0);
    *is_broken = false;
    three_run(&t, 5000);
    workers_assert_complete(workers);
}
END_TEST

START_TEST(the_log_is_kept_while_no_majority_has_the_archives)
{
    struct worker *second = &workers[leader->id % NODES];
    leader_worker->files.fails_writes = true;
    *(_i == 0 ? &second->is_stuck : &second->files.fails_writes) = true;
    publish(3);
    three_run(&t, 200);
    replica_request_snapshot(leader->replica, 1);
    three_run(&t, 15000);
    ck_assert_uint_eq(last_snapshot(), 0);
}
END_TEST

START_TEST(a_follower_whose_archive_hangs_continues_and_fetches_later)
{
    size_t follower = leader->id % NODES;
    workers[follower].is_stuck = true;
    publish(1);
    three_run(&t, 7000);
    for (uint32_t i = 0; i < STORAGE_MAX_BYTES / BODY_BYTES + 8; i++) {
        publish(1);
        three_run(&t, 2);
    }
    ck_assert(replica_accepts_requests(t.nodes[follower].replica));
    workers[follower].is_stuck = false;
    three_run(&t, 5000);
    workers_assert_complete(workers);
}
END_TEST

/* The archive sees little free space if its file system is not mounted and the
 * underlying file system is small. */
START_TEST(an_unmounted_archive_causes_no_trimming_while_the_disks_have_space)
{
    const uint64_t capacity_bytes = 2 * ARCHIVE_SEGMENT_BYTES;
    const struct store_frame frame = {.type = STORE_FRAME_REPORT,
                                      .report = {.free_bytes = capacity_bytes / 2 * 3,
                                                 .margin_bytes = capacity_bytes / 2,
                                                 .missing = 3}};
    const struct record_settings_set change = {
        .count = 1, .items = {{SETTING_ARCHIVE_MAX_BYTES, 2 * capacity_bytes}}};
    uint64_t batch;
    publish(1);
    ck_assert_int_eq(broker_set_settings(replica_broker(leader->replica),
                                         slice_from_text("topics/news"), &change, &batch),
                     ST_OK);
    while (topic_archive_bytes(topic()->topic) <= capacity_bytes) {
        publish(1);
        three_run(&t, 2);
    }
    for (int i = 0; i < NODES; i++)
        workers[i].is_stuck = &workers[i] != leader_worker;
    three_run(&t, 10);
    struct blob *body = store_frame_encode(&frame);
    for (int i = 0; i < NODES; i++)
        if (workers[i].is_stuck)
            ck_assert_int_eq(storage_receive(leader->replica, STORE_ARCHIVE, t.nodes[i].id, body),
                             ST_OK);
    blob_put(body);
    three_run(&t, 2000);
    ck_assert_uint_eq(broker_trimmed_bytes(replica_broker(leader->replica)), 0);
}
END_TEST

Suite *
archiving_suite(void)
{
    Suite *suite = suite_create("archiving");
    TCase *tc = tcase_create("archiving");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, without_topics_the_store_gets_no_job);
    tcase_add_test(tc, a_periodic_listing_contains_only_the_changed_topics);
    tcase_add_test(tc, every_node_frees_the_subscriptions_of_a_deleted_topic);
    tcase_add_test(tc, a_disk_shortage_lists_only_the_topics_whose_needs_have_changed);
    tcase_add_test(tc, files_follow_the_commit_and_not_the_leaders_state);
    tcase_add_test(tc, a_snapshot_waits_for_the_sync_of_the_archives);
    tcase_add_test(tc, P8_a_leader_accepts_no_requests_while_its_store_is_backlogged);
    tcase_add_test(tc, the_leader_trims_segments_that_no_quorum_has_space_for);
    tcase_add_loop_test(tc, a_node_evicts_unreceived_messages_only_if_a_majority_keeps_them, 1,
                        NODES + 1);
    tcase_add_test(tc, a_follower_that_starts_from_a_snapshot_repairs_without_another_entry);
    tcase_add_test(tc, an_install_repairs_a_segment_that_was_listed_before);
    tcase_add_loop_test(tc, the_other_nodes_are_needed_while_one_node_lacks_segments, 0, NODES);
    tcase_add_test(tc, a_malformed_frame_is_rejected);
    tcase_add_loop_test(tc, a_leader_with_a_broken_archive_transfers_leadership_and_snapshots, 0,
                        2);
    tcase_add_loop_test(tc, the_log_is_kept_while_no_majority_has_the_archives, 0, 2);
    tcase_add_test(tc, a_follower_whose_archive_hangs_continues_and_fetches_later);
    tcase_add_test(tc, an_unmounted_archive_causes_no_trimming_while_the_disks_have_space);
    suite_add_tcase(suite, tc);
    return suite;
}
