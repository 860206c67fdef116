/* Tests what is charged to a tenant, max-stored-bytes, the tenants' shares of the memory, and the
 * limits of dead-letter queues. */
#include "broker/tenant/storage_quota.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/task.h"
#include "queue/backlog/backlog.h"
#include "queue/index.h"
#include "queue/message/producer.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/news.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>
#include <string.h>

#define MEMORY_BYTES   (2u << 20)
#define BODY_BYTES     744u
#define COST_BYTES     (BODY_BYTES + MESSAGE_COST_BYTES)
#define MAX_COST_BYTES (COST_BYTES + MESSAGE_HISTORY_MAX_BYTES)

static struct news n;

static void
set_key(const char *id, uint64_t max_stored_bytes)
{
    tenant_set_key(&n.w, id, max_stored_bytes);
}

static void
create_keys(void)
{
    set_key("FLOOD", QUOTA_AUTO);
    set_key("QUIET", QUOTA_AUTO);
}

/* Starts a leader with little memory, two keys and the queues "demo", "other" and "quiet". */
static void
begin(uint64_t resident_bytes)
{
    world_init_paging(&n.w, &(struct broker_options){.seed = 1,
                                                     .messages_bytes = MEMORY_BYTES,
                                                     .resident_bytes = resident_bytes,
                                                     .segment_bytes = 16384});
    world_lead(&n.w);
    create_queue(&n.w, "demo");
    create_queue(&n.w, "other");
    create_queue(&n.w, "quiet");
    create_keys();
}

static void
teardown(void)
{
    fixture_end(&n.w);
}

static struct tenant *
tenant(const char *id)
{
    return tenant_named(&n.w, id);
}

/* Returns the key's usage, after checking that the follower has the same. */
static uint64_t
usage(const char *id)
{
    world_commit(&n.w);
    uint64_t bytes = tenant_usage(tenant(id), QUOTA_STORED_BYTES);
    ck_assert_uint_eq(account_stored_bytes(account_find(&n.w.other->accounts, tenant(id)->account)),
                      bytes);
    return bytes;
}

static unsigned
send_as(const char *id, const char *queue, const char *dedup)
{
    return tenant_send(&n.w, id, queue, BODY_BYTES, dedup);
}

static void
send_several(const char *id, const char *queue, unsigned count)
{
    for (; count > 0; count--) {
        ck_assert_uint_eq(send_as(id, queue, NULL), 0);
        world_tick(&n.w, 1);
        world_commit(&n.w);
    }
}

/* Sends to "demo" and "other" in turn until a message is rejected, and returns the code. */
static unsigned
flood(const char *id)
{
    unsigned code = 0;
    for (unsigned i = 0; code == 0 && i < 2 * MEMORY_BYTES / COST_BYTES; i++)
        code = send_as(id, i % 2 == 0 ? "demo" : "other", NULL);
    return code;
}

/* Receives the next message of "demo" and ends its lease without deleting it. */
static void
fail_next(void)
{
    struct api_receipt_handle handle = receive(&n.w);
    ck_assert_uint_ne(handle.lease, 0);
    world_tick(&n.w, 10001);
    world_commit(&n.w);
}

static void
delete_next(void)
{
    struct api_receipt_handle handle = receive(&n.w);
    ck_assert_uint_eq(delete_message(&n.w, &handle), 0);
}

/* --- max-stored-bytes --- */

START_TEST(the_quota_covers_all_queues_and_only_the_keys_own_messages)
{
    begin(0);
    set_key("FLOOD", 10 * COST_BYTES);
    set_key("QUIET", 2 * COST_BYTES);
    ck_assert_uint_eq(flood("FLOOD"), FAILURE_QUOTA_STORED_BYTES);
    ck_assert_uint_eq(usage("FLOOD"), 10 * COST_BYTES);
    ck_assert_uint_eq(tenant_rejections(tenant("FLOOD"))->rejected[QUOTA_STORED_BYTES], 1);
    ck_assert_uint_eq(send_as("QUIET", "demo", NULL), 0);
    ck_assert_uint_eq(send_as("QUIET", "quiet", NULL), 0);
    ck_assert_uint_eq(send_as("QUIET", "quiet", NULL), FAILURE_QUOTA_STORED_BYTES);

    delete_next();
    ck_assert_uint_eq(usage("FLOOD"), 9 * COST_BYTES);
    ck_assert_uint_eq(usage("QUIET"), 2 * COST_BYTES);
    ck_assert_uint_eq(send_as("FLOOD", "quiet", NULL), 0);
}
END_TEST

START_TEST(usage_survives_a_failover_and_the_recreation_of_the_key)
{
    uint64_t batch;
    begin(0);
    set_key("FLOOD", 3 * COST_BYTES);
    send_several("FLOOD", "demo", 3);
    ck_assert_int_eq(broker_delete_access(n.w.b, slice_from_text("FLOOD"), &batch), ST_OK);
    set_key("FLOOD", 3 * COST_BYTES);
    world_fail_over(&n.w);
    ck_assert_uint_eq(send_as("FLOOD", "other", NULL), FAILURE_QUOTA_STORED_BYTES);
    ck_assert_int_eq(broker_delete_queue(n.w.b, slice_from_text("demo"), &batch), ST_OK);
    ck_assert_uint_eq(usage("FLOOD"), 0);
}
END_TEST

START_TEST(deduplication_ids_history_and_dead_letters_are_charged)
{
    begin(0);
    set_setting(&n.w, SETTING_MAX_DELIVERIES, 2);
    set_setting(&n.w, SETTING_DEAD_LETTER_QUEUE, news_queue(&n, "other")->number);
    ck_assert_uint_eq(send_as("FLOOD", "demo", "id"), 0);
    delete_next();
    ck_assert_uint_eq(usage("FLOOD"), DEDUP_COST_BYTES);

    send_several("QUIET", "demo", 1);
    fail_next();
    uint64_t with_history = usage("QUIET");
    ck_assert_uint_gt(with_history, COST_BYTES);
    fail_next();
    ck_assert_uint_gt(usage("QUIET"), with_history);
    ck_assert_uint_eq(news_queue(&n, "other")->counts.memory_bytes, usage("QUIET"));
}
END_TEST

START_TEST(the_backlog_is_charged_until_its_files_are_deleted)
{
    begin(8192);
    for (int i = 0; i < 10; i++) {
        send_several("FLOOD", "demo", 4);
        send_several("QUIET", "demo", 1);
    }
    const struct queue *q = world_queue(&n.w);
    ck_assert_uint_gt(q->counts.paged, 30);
    ck_assert_uint_eq(usage("FLOOD") + usage("QUIET"),
                      queue_resident_bytes(q) + q->counts.segment_bytes);
    ck_assert_uint_gt(usage("QUIET"), 10 * BODY_BYTES);
    ck_assert_uint_le(usage("QUIET"), 10 * COST_BYTES);
    set_key("FLOOD", usage("FLOOD"));
    ck_assert_uint_eq(send_as("FLOOD", "other", NULL), FAILURE_QUOTA_STORED_BYTES);
    (void)news_check_snapshot(&n);

    set_setting(&n.w, SETTING_RETENTION_SECS, 60);
    for (int i = 0; i < 100 && q->counts.messages > 0; i++) {
        world_tick(&n.w, 10000);
        world_commit(&n.w);
    }
    ck_assert_uint_eq(usage("FLOOD") + usage("QUIET"), 0);
}
END_TEST

START_TEST(the_archive_and_the_copies_in_subscriptions_are_charged)
{
    news_begin(&n);
    create_keys();
    ck_assert_uint_eq(news_subscribe(&n, "second", (struct filter){0}, 0), 0);
    send_several("FLOOD", "news", 3);
    const struct queue *q = world_queue(&n.w);
    uint64_t archive_bytes = topic_archive_bytes(news_queue(&n, "news")->topic);
    ck_assert_uint_eq(usage("FLOOD"), archive_bytes + 2 * q->counts.memory_bytes);
    set_key("FLOOD", usage("FLOOD") + BODY_BYTES);
    ck_assert_uint_eq(send_as("FLOOD", "news", NULL), FAILURE_QUOTA_STORED_BYTES);
    ck_assert_uint_eq(send_as("QUIET", "news", NULL), 0);
    (void)news_check_snapshot(&n);

    uint64_t before = usage("FLOOD");
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    news_advance(&n, 700);
    ck_assert_uint_eq(usage("FLOOD"), before - archive_bytes);
}
END_TEST

/* --- Shares of the memory --- */

/* Every copy gets a body of its own when it is paged out. */
START_TEST(each_copy_that_can_be_paged_out_is_charged_in_full)
{
    const uint64_t copies = 20;
    const struct subscription_options options = {.outlives_queue = true,
                                                 .fallback = slice_from_text("demo")};
    begin(0);
    ck_assert_uint_eq(news_create_topic(&n), 0);
    for (unsigned i = 0; i < copies; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "missing%u", i);
        ck_assert_uint_eq(
            broker_bind(n.w.b, news_queue(&n, "news"), slice_from_text(name), &options, 0), 0);
    }
    set_key("FLOOD", copies * COST_BYTES / 2);
    ck_assert_uint_eq(send_as("FLOOD", "news", NULL), FAILURE_QUOTA_STORED_BYTES);
    set_key("FLOOD", copies * COST_BYTES * 3 / 2);
    ck_assert_uint_eq(send_as("FLOOD", "news", NULL), 0);
    ck_assert_uint_ge(usage("FLOOD"), copies * COST_BYTES);
    ck_assert_uint_eq(send_as("FLOOD", "news", NULL), FAILURE_QUOTA_STORED_BYTES);

    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(n.w.b, slice_from_text("demo"), &batch), ST_OK);
    ck_assert_uint_eq(usage("FLOOD"), topic_archive_bytes(news_queue(&n, "news")->topic));
}
END_TEST

START_TEST(a_flood_of_many_queues_leaves_memory_for_other_keys)
{
    begin(0);
    ck_assert_uint_eq(flood("FLOOD"), FAILURE_MEMORY_SHARE);
    ck_assert_uint_gt(usage("FLOOD") / COST_BYTES * MAX_COST_BYTES, MEMORY_BYTES / 4 * 3);
    send_several("QUIET", "quiet", 30);
    send_several("QUIET", "demo", 30);
    ck_assert_uint_eq(send_as("FLOOD", "quiet", NULL), FAILURE_MEMORY_SHARE);
}
END_TEST

START_TEST(a_numeric_quota_does_not_lift_the_share_of_the_memory)
{
    begin(0);
    set_key("FLOOD", 100 * MEMORY_BYTES);
    ck_assert_uint_eq(flood("FLOOD"), FAILURE_MEMORY_SHARE);
    send_several("QUIET", "quiet", 60);
    set_key("FLOOD", QUOTA_UNLIMITED);
    ck_assert_uint_eq(flood("FLOOD"), FAILURE_NO_MEMORY);
    send_several("QUIET", "quiet", 10);
}
END_TEST

START_TEST(a_small_tenant_can_publish_after_several_floods)
{
    begin(0);
    for (int i = 0; i < 4; i++) {
        char id[16];
        (void)snprintf(id, sizeof id, "FLOOD%d", i);
        set_key(id, QUOTA_AUTO);
        ck_assert_uint_eq(flood(id), FAILURE_MEMORY_SHARE);
    }
    send_several("QUIET", "quiet", 8);
}
END_TEST

START_TEST(a_flood_of_deduplication_ids_leaves_some_for_other_keys)
{
    char dedup[16];
    unsigned code = 0;
    begin(8192);
    for (unsigned i = 0; code == 0 && i < MEMORY_BYTES / DEDUP_COST_BYTES; i++) {
        (void)snprintf(dedup, sizeof dedup, "%u", i);
        code = send_as("FLOOD", "demo", dedup);
        world_tick(&n.w, 1);
    }
    ck_assert_uint_eq(code, FAILURE_MEMORY_SHARE);
    ck_assert_uint_gt(n.w.state->dedups * DEDUP_COST_BYTES, MEMORY_BYTES / 5);
    ck_assert_uint_eq(send_as("FLOOD", "demo", NULL), 0);
    for (unsigned i = 0; i < 50; i++) {
        (void)snprintf(dedup, sizeof dedup, "%u", i);
        ck_assert_uint_eq(send_as("QUIET", "quiet", dedup), 0);
    }
}
END_TEST

/* Leases one message of the queue if there is one, and never settles it. */
static void
hoard(const char *queue)
{
    struct api_request *request = api_request_new(API_RECEIVE, 2, slice_from_text(queue), 1);
    request->has_lease = true;
    request->lease_secs = 3600;
    broker_handle(n.w.b, &request->rpc);
    world_tick(&n.w, 5);
    world_commit(&n.w);
    world_drain(&n.w);
}

START_TEST(consumers_that_never_acknowledge_leave_memory_for_other_keys)
{
    begin(65536);
    send_several("FLOOD", "demo", 700);
    send_several("FLOOD", "other", 700);
    for (int i = 0; i < 700; i++) {
        hoard("demo");
        hoard("other");
    }
    for (int i = 0; i < 20; i++)
        world_tick(&n.w, 100);
    world_commit(&n.w);
    world_drain(&n.w);
    uint64_t leased = world_queue(&n.w)->counts.leased + news_queue(&n, "other")->counts.leased;
    ck_assert_uint_gt(leased * MAX_COST_BYTES, MEMORY_BYTES / 4 * 3);
    ck_assert_uint_lt(leased * MAX_COST_BYTES, MEMORY_BYTES / 8 * 7);
    send_several("QUIET", "quiet", 100);
}
END_TEST

/* Opens a producer with the queue's password, and disconnects. */
static void
leave_producer(const char *queue)
{
    struct request *login = world_login(&n.w, 7, ROLE_PUBLISHER);
    login->login->queue = news_queue(&n, queue)->number;
    login->login->has_producer = true;
    world_log_in(&n.w, login, true);
    world_commit(&n.w);
    broker_handle(n.w.b, &world_signal(RPC_CLOSED, 7)->rpc);
    world_drain(&n.w);
}

START_TEST(a_flood_of_producers_evicts_only_its_own)
{
    begin(0);
    for (int i = 0; i < 10; i++)
        leave_producer("quiet");
    /* Each of the flooder's queues has fewer producers than the quiet one. */
    broker_set_actor(n.w.b, &(struct actor){.kind = ACTOR_KEY, .name_size = 5, .name = "FLOOD"});
    char names[40][8];
    for (int i = 0; i < 40; i++) {
        (void)snprintf(names[i], sizeof names[i], "q%d", i);
        create_queue(&n.w, names[i]);
    }
    broker_set_actor(n.w.b, NULL);
    for (int i = 0; i < 300; i++)
        leave_producer(names[i % 40]);
    ck_assert_uint_eq(news_queue(&n, "quiet")->producers.count, 10);
    ck_assert_uint_lt(n.w.state->producers, 256);
    ck_assert_uint_eq(usage("FLOOD"), (n.w.state->producers - 10) * PRODUCER_COST_BYTES);
}
END_TEST

/* --- Shares of the disk --- */

#define DISK_BYTES 200000

/* Starts a leader with two keys, the topic "news" and eight more topics, on a disk that has
 * DISK_BYTES free above its margin. If is_paused is true, each of those has a paused
 * subscription. */
static void
begin_with_topics(bool is_paused)
{
    news_begin(&n);
    create_keys();
    for (int i = 0; i < 8; i++) {
        char name[8];
        char sub[8];
        struct queue_spec spec;
        (void)snprintf(name, sizeof name, "t%d", i);
        (void)snprintf(sub, sizeof sub, "s%d", i);
        world_spec(&spec, name);
        ck_assert_uint_eq(broker_create_topic(n.w.b, &spec), 0);
        if (!is_paused)
            continue;
        struct subscription_spec paused = {.topic = slice_from_text(name)};
        world_spec(&paused.queue, sub);
        ck_assert_uint_eq(broker_create_subscription(n.w.b, &paused), 0);
        broker_set_paused(n.w.b, news_subscription(&n, sub), true);
    }
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){2 * DISK_BYTES, .margin_bytes = DISK_BYTES});
}

/* Publishes twice the size of the disk to the eight topics in turn. Stops at the first rejection
 * and returns its code, or returns 0. */
static unsigned
flood_topics(void)
{
    unsigned code = 0;
    for (unsigned i = 0; code == 0 && i < 2 * DISK_BYTES / BODY_BYTES; i++) {
        code = send_as("FLOOD", (char[]){'t', (char)('0' + i % 8), '\0'}, NULL);
        world_tick(&n.w, 1);
    }
    return code;
}

/* The quiet key's topic is larger than each of the flooder's. */
START_TEST(a_flood_of_many_topics_trims_only_the_flooders_archives)
{
    begin_with_topics(false);
    send_several("QUIET", "news", 35);
    uint64_t quiet_bytes = usage("QUIET");
    ck_assert_uint_eq(flood_topics(), 0);
    ck_assert_uint_gt(broker_trimmed_bytes(n.w.b), DISK_BYTES);
    ck_assert_uint_eq(usage("QUIET"), quiet_bytes);
}
END_TEST

START_TEST(a_flood_of_many_paused_topics_is_rejected_before_other_keys)
{
    begin_with_topics(true);
    ck_assert_uint_eq(flood_topics(), FAILURE_NO_DISK_SPACE);
    /* The subscriptions themselves need space in a snapshot. */
    ck_assert_uint_gt(usage("FLOOD") + n.w.state->subscriptions_bytes, DISK_BYTES / 10 * 9);
    ck_assert_uint_eq(broker_trimmed_bytes(n.w.b), 0);
    send_several("QUIET", "news", 4);
}
END_TEST

/* A large result exceeds the share of an empty queue. */
START_TEST(workers_can_publish_results_when_their_jobs_have_used_the_share)
{
    const size_t large_bytes = 600000;
    unsigned code = 0;
    begin(0);
    broker_set_free_space(n.w.b, STORE_BACKLOG,
                          (struct disk_space){2 * DISK_BYTES, .margin_bytes = DISK_BYTES});
    for (unsigned i = 0; code == 0 && i < DISK_BYTES / BODY_BYTES; i++)
        code = send_as("FLOOD", "demo", NULL);
    ck_assert_uint_eq(code, FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(send_as("FLOOD", "quiet", NULL), FAILURE_NO_DISK_SPACE);

    ck_assert_uint_ne(receive(&n.w).lease, 0);
    ck_assert_uint_eq(send_as("FLOOD", "demo", NULL), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_eq(tenant_send(&n.w, "FLOOD", "quiet", large_bytes, NULL), 0);
    ck_assert_uint_eq(send_as("FLOOD", "quiet", NULL), FAILURE_NO_DISK_SPACE);
    broker_set_free_space(n.w.b, STORE_BACKLOG,
                          (struct disk_space){DISK_BYTES / 2, .margin_bytes = DISK_BYTES});
    ck_assert_uint_eq(send_as("FLOOD", "other", NULL), FAILURE_NO_DISK_SPACE);
    broker_set_free_space(n.w.b, STORE_BACKLOG,
                          (struct disk_space){DISK_BYTES / 8 * 5, .margin_bytes = DISK_BYTES});
    ck_assert_uint_eq(send_as("FLOOD", "other", NULL), 0);
}
END_TEST

/* The smallest overdraft is 2 MiB. A publish to a queue passes although the archives exceed the share. */
START_TEST(a_publish_that_passes_the_share_renews_no_overdraft)
{
    const uint64_t overdraft_bytes = 2 * (uint64_t)LIMIT_TEXT_MESSAGE_BYTES;
    begin_with_topics(true);
    create_queue(&n.w, "other");
    n.w.b->disk.capacity_bytes = 1;
    ck_assert_uint_eq(send_as("QUIET", "news", NULL), 0);
    ck_assert_uint_eq(flood_topics(), FAILURE_NO_DISK_SPACE);
    ck_assert_uint_ne(receive(&n.w).lease, 0);
    broker_set_paused(n.w.b, news_subscription(&n, "demo"), true);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(n.w.b, kind,
                              (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES});
    struct tenant *t = tenant("FLOOD");
    const struct queue *q = news_queue(&n, "news");
    ck_assert_uint_eq(storage_quota_check_disk(n.w.b, t, q, overdraft_bytes), 0);
    ck_assert_uint_eq(send_as("FLOOD", "other", NULL), 0);
    ck_assert_uint_eq(storage_quota_check_disk(n.w.b, t, q, overdraft_bytes),
                      FAILURE_NO_DISK_SPACE);
}
END_TEST

/* The jobs in flight exceed the smallest overdraft, and their file stays for the last job. */
START_TEST(jobs_that_were_delivered_from_a_file_use_up_no_overdraft)
{
    const size_t job_bytes = 600000;
    world_init_paging(&n.w, &(struct broker_options){.seed = 1,
                                                     .messages_bytes = 32 * MEMORY_BYTES,
                                                     .resident_bytes = 2048,
                                                     .segment_bytes = 8u << 20});
    world_lead(&n.w);
    create_keys();
    create_queue(&n.w, "other");
    ck_assert_uint_eq(news_create_topic(&n), 0);
    news_set(&n, "news", SETTING_ARCHIVE_MAX_BYTES, 0);
    ck_assert_uint_eq(news_subscribe(&n, "demo", (struct filter){}, 0), 0);
    for (int i = 0; i < 12; i++)
        ck_assert_uint_eq(tenant_send(&n.w, "FLOOD", _i ? "news" : "demo", job_bytes, NULL), 0);
    for (int i = 0; i < 30; i++) {
        world_tick(&n.w, 100);
        world_commit(&n.w);
    }
    n.w.b->disk.capacity_bytes = 1;
    broker_set_free_space(n.w.b, STORE_BACKLOG,
                          (struct disk_space){DISK_BYTES, .margin_bytes = DISK_BYTES});
    ck_assert_uint_eq(send_as("FLOOD", "demo", NULL), FAILURE_NO_DISK_SPACE);

    uint64_t stored_bytes = usage("FLOOD");
    for (int i = 0; i < 6; i++) {
        struct api_request *request = demo_request(API_RECEIVE, 2, 1);
        struct api_request *reply = execute(&n.w, request);
        for (int ticks = 0; reply == NULL; ticks++, reply = next_reply(&n.w)) {
            ck_assert_int_lt(ticks, 10);
            world_tick(&n.w, 10);
        }
        ck_assert_uint_eq(reply->message_count, 1);
        rpc_free(&reply->rpc);
    }
    ck_assert_uint_gt(usage("FLOOD"), stored_bytes + 2 * LIMIT_TEXT_MESSAGE_BYTES);
    ck_assert_uint_eq(tenant_send(&n.w, "FLOOD", "other", job_bytes, NULL), 0);
}
END_TEST

/* --- Dead-letter queues --- */

START_TEST(dead_letters_stay_in_their_queue_while_the_target_is_full)
{
    begin(0);
    const struct queue *q = world_queue(&n.w);
    const struct queue *target = news_queue(&n, "other");
    set_setting(&n.w, SETTING_MAX_DELIVERIES, 1);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 3);
    set_setting(&n.w, SETTING_DEAD_LETTER_QUEUE, target->number);
    if (_i == 0) {
        news_set(&n, "other", SETTING_MAX_MESSAGES, 2);
    } else { /* This is below the setting's minimum, which would need many more messages. */
        index_set_setting(n.w.state, state_queue(n.w.state, target->number),
                          SETTING_MAX_MESSAGES_MEMORY, 3 * COST_BYTES - 1);
        index_set_setting(n.w.other, state_queue(n.w.other, target->number),
                          SETTING_MAX_MESSAGES_MEMORY, 3 * COST_BYTES - 1);
    }
    /* Followers do not have this message, so it must not affect the outcome. */
    news_set(&n, "other", SETTING_DEFAULT_DURABILITY, 0);
    send_several("QUIET", "other", 1);
    for (int i = 0; i < 5; i++) {
        send_several("FLOOD", "demo", 1);
        fail_next();
    }
    ck_assert_uint_eq(target->counts.durable, 2);
    ck_assert_uint_eq(q->counts.dead, 3);
    ck_assert_uint_eq(send_as("FLOOD", "demo", NULL), FAILURE_QUEUE_FULL);
}
END_TEST

START_TEST(a_full_dead_letter_queue_does_not_stop_its_subscription)
{
    news_begin(&n);
    create_keys();
    const struct queue *q = world_queue(&n.w);
    set_setting(&n.w, SETTING_MAX_DELIVERIES, 1);
    news_set(&n, "demo.dlq", SETTING_MAX_MESSAGES, 2);
    for (int i = 0; i < 3; i++) {
        send_several("FLOOD", "news", 1);
        fail_next();
    }
    ck_assert_uint_eq(news_queue(&n, "demo.dlq")->counts.messages, 2);
    ck_assert_uint_eq(q->counts.dead, 1);
    send_several("FLOOD", "news", 2);
    ck_assert_str_eq(news_consume(&n), "4 5");

    /* Its own dead letters bound the subscription, and a redrive returns them too. */
    set_setting(&n.w, SETTING_MAX_MESSAGES, 1);
    send_several("FLOOD", "news", 1);
    news_advance(&n, 10);
    ck_assert_uint_eq(q->counts.messages, 1);
    set_setting(&n.w, SETTING_MAX_MESSAGES, 100);
    news_advance(&n, 20);
    ck_assert_uint_eq(broker_start_task(n.w.b, q, &(struct task_spec){.kind = TASK_REDRIVE}), 0);
    news_advance(&n, 20);
    ck_assert_str_eq(news_consume(&n), "6 1 2 3");
}
END_TEST

Suite *
suite_storage_quota(void)
{
    Suite *suite = suite_create("storage_quota");
    TCase *tc = tcase_create("storage_quota");
    tcase_add_checked_fixture(tc, NULL, teardown);
    tcase_add_test(tc, the_quota_covers_all_queues_and_only_the_keys_own_messages);
    tcase_add_test(tc, usage_survives_a_failover_and_the_recreation_of_the_key);
    tcase_add_test(tc, deduplication_ids_history_and_dead_letters_are_charged);
    tcase_add_test(tc, the_backlog_is_charged_until_its_files_are_deleted);
    tcase_add_test(tc, the_archive_and_the_copies_in_subscriptions_are_charged);
    tcase_add_test(tc, each_copy_that_can_be_paged_out_is_charged_in_full);
    tcase_add_test(tc, a_flood_of_many_queues_leaves_memory_for_other_keys);
    tcase_add_test(tc, a_numeric_quota_does_not_lift_the_share_of_the_memory);
    tcase_add_test(tc, a_small_tenant_can_publish_after_several_floods);
    tcase_add_test(tc, a_flood_of_deduplication_ids_leaves_some_for_other_keys);
    tcase_add_test(tc, consumers_that_never_acknowledge_leave_memory_for_other_keys);
    tcase_add_test(tc, a_flood_of_producers_evicts_only_its_own);
    tcase_add_test(tc, a_flood_of_many_topics_trims_only_the_flooders_archives);
    tcase_add_test(tc, a_flood_of_many_paused_topics_is_rejected_before_other_keys);
    tcase_add_test(tc, workers_can_publish_results_when_their_jobs_have_used_the_share);
    tcase_add_test(tc, a_publish_that_passes_the_share_renews_no_overdraft);
    tcase_add_loop_test(tc, jobs_that_were_delivered_from_a_file_use_up_no_overdraft, 0, 2);
    tcase_add_loop_test(tc, dead_letters_stay_in_their_queue_while_the_target_is_full, 0, 2);
    tcase_add_test(tc, a_full_dead_letter_queue_does_not_stop_its_subscription);
    suite_add_tcase(suite, tc);
    return suite;
}
