/* Tests AMQP links in the broker, and the related features: release with a reason,
 * message TTL, and the automatic creation and deletion of queues. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "queue/message/message_history.h"

#include <string.h>

#define PUBLISHER 1
#define FIRST     2
#define SECOND    3

#define LARGE_BYTES 100000

static struct world w;
static struct bytes output;
static struct uuid ids[128]; /* Indexed by the first letter of the body. */
static struct uuid last_id;  /* The id in the latest reply. */

static uint64_t
link_conn(uint32_t link)
{
    return rpc_client_id(9, link);
}

static void
record_output(const struct rpc_msg *rpc)
{
    uint32_t link = rpc_client(rpc->conn);
    if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
        ids[d->body->data[0]] = d->id;
        bytes_printf(&output, " %u:%c%u", link, d->body->data[0], d->deliveries);
    } else if (rpc->kind <= RPC_REFUSED) {
        const struct reply *reply = &CONTAINER_OF(rpc, struct request, rpc)->reply;
        last_id = reply->id;
        if (reply->code != 0)
            bytes_printf(&output, " %u:%u", link, reply->code);
    } else {
        bytes_printf(&output, " %u:%s", link,
                     rpc->kind == RPC_DRAINED      ? "drained"
                     : rpc->kind == RPC_REVOCATION ? "gone"
                                                   : "closed");
    }
}

/* Commits all batches and returns the broker's output as text, without successful
 * replies. For example, "2:a1" is the first delivery of message a to link 2. */
static const char *
drain_output(void)
{
    struct mail_list outgoing = {NULL, NULL};
    struct rpc_msg *rpc;
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    bytes_clear(&output);
    while ((rpc = world_rpc(&w, &outgoing)) != NULL) {
        record_output(rpc);
        rpc_free(rpc);
    }
    bytes_put_u16(&output, 0);
    return (const char *)output.data + 1;
}

static struct request *
attach_request(uint32_t link, const char *queue)
{
    struct request *r = world_request(RPC_LOGIN, link_conn(link));
    r->login->role = link == PUBLISHER ? ROLE_PUBLISHER : ROLE_SUBSCRIBER;
    r->login->link.name_size = (uint8_t)strlen(queue);
    memcpy(r->login->link.name, queue, strlen(queue));
    return r;
}

static void
credit(uint32_t link, uint64_t limit, uint64_t drain)
{
    struct request *r = world_request(RPC_CAPACITY, link_conn(link));
    r->credit = (struct credit_fields){.limit = limit, .drain = drain};
    world_send(&w, r);
}

static void
attach(uint32_t link, uint64_t limit)
{
    world_send(&w, attach_request(link, "demo"));
    credit(link, limit, 0);
}

static void
detach(uint32_t link, uint64_t sent)
{
    struct signal *signal = world_signal(RPC_CLOSED, link_conn(link));
    signal->frames_sent = sent;
    broker_handle(w.b, &signal->rpc);
}

static struct request *
publish_request(struct slice body, const char *dedup)
{
    struct request *r = world_request(RPC_PUBLISH, link_conn(PUBLISHER));
    struct publish_parts parts = {.body = body, .dedup = slice_from_text(dedup)};
    r->publish.fields = message_fields_default();
    ck_assert(publish_set_parts(&r->publish, &parts));
    return r;
}

/* Publishes one message for each letter. */
static void
publish(const char *letters, uint32_t ttl_ms)
{
    for (; *letters != '\0'; letters++) {
        struct request *r = publish_request(slice_of(letters, 1), "");
        r->publish.fields.ttl_ms = ttl_ms;
        world_send(&w, r);
    }
}

static struct request *
settle_request(char letter, enum outcome outcome, const char *reason)
{
    struct request *r = world_request(RPC_SETTLE, link_conn(FIRST));
    r->settle = (struct settle_fields){.id = ids[(int)letter], .has_id = true, .outcome = outcome};
    r->settle.reason = reason == NULL ? NULL : world_body(reason, NULL);
    return r;
}

static void
setup(void)
{
    fixture_begin(&w);
    world_send(&w, attach_request(PUBLISHER, "demo"));
}

static void
teardown(void)
{
    fixture_end(&w);
    bytes_fini(&output);
}

START_TEST(deliveries_consume_credit_and_settling_does_not_restore_it)
{
    publish("abc", 0);
    attach(FIRST, 2);
    ck_assert_str_eq(drain_output(), "2:a1 2:b1");
    world_send(&w, settle_request('a', OUTCOME_ACK, NULL));
    ck_assert_str_eq(drain_output(), "");
    credit(FIRST, 3, 0);
    ck_assert_str_eq(drain_output(), "2:c1");
}
END_TEST

START_TEST(links_are_served_round_robin)
{
    attach(FIRST, 100);
    attach(SECOND, 100);
    publish("abcd", 0);
    ck_assert_str_eq(drain_output(), "2:a1 3:b1 2:c1 3:d1");
}
END_TEST

START_TEST(a_drain_delivers_waiting_messages_and_cancels_the_remaining_credit)
{
    publish("ab", 0);
    attach(FIRST, 0);
    credit(FIRST, 1, 1);
    ck_assert_str_eq(drain_output(), "2:a1 2:drained");
    credit(FIRST, 10, 2);
    publish("c", 0);
    ck_assert_str_eq(drain_output(), "2:b1 2:drained");
}
END_TEST

START_TEST(a_drain_waits_for_a_slow_socket)
{
    static const uint8_t large[LIMIT_LINK_UNSENT_BYTES] = {'a'};
    world_send(&w, publish_request(slice_of(large, sizeof large), ""));
    publish("b", 0);
    attach(FIRST, 0);
    credit(FIRST, 10, 1);
    ck_assert_str_eq(drain_output(), "2:a1");
    struct signal *progress = world_signal(RPC_PROGRESS, link_conn(FIRST));
    progress->bytes_sent = sizeof large;
    broker_handle(w.b, &progress->rpc);
    ck_assert_str_eq(drain_output(), "2:b1 2:drained");
}
END_TEST

START_TEST(detach_requeues_sent_messages_at_the_tail_and_unsent_in_place)
{
    publish("abc", 0);
    attach(FIRST, 2);
    drain_output();
    detach(FIRST, 1);
    attach(SECOND, 10);
    ck_assert_str_eq(drain_output(), "3:b1 3:c1 3:a2");
}
END_TEST

START_TEST(a_new_leader_requeues_the_messages_of_links_immediately)
{
    /* After the failover, this subscriber's session waits to be resumed and keeps its
     * messages. */
    subscribe(&w, 20);
    publish("0123456789ab", 0);
    attach(FIRST, 2);
    drain_output();
    world_fail_over(&w);
    world_tick(&w, 1);
    attach(SECOND, 10);
    ck_assert_str_eq(drain_output(), "3:a2 3:b2");
    ck_assert_uint_eq(world_queue(&w)->counts.saved_sessions, 1);
}
END_TEST

START_TEST(a_presettled_delivery_is_sent_only_after_its_removal_commits)
{
    struct request *r = attach_request(FIRST, "demo");
    r->login->link.is_presettled = true;
    world_send(&w, r);
    publish("a", 0);
    drain_output();
    credit(FIRST, 1, 0);
    /* Only the reply to the credit request is sent before the commit. */
    ck_assert_uint_eq(world_drain(&w), 1);
    ck_assert_str_eq(drain_output(), "2:a1");
    world_fail_over(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_release_uses_the_consumers_retry_delay)
{
    publish("a", 0);
    attach(FIRST, 10);
    drain_output();
    struct request *r = settle_request('a', OUTCOME_RELEASE, NULL);
    r->settle.has_retry = true;
    r->settle.retry_ms = 1500;
    world_send(&w, r);
    world_tick(&w, 1499);
    ck_assert_str_eq(drain_output(), "");
    world_tick(&w, 1);
    ck_assert_str_eq(drain_output(), "2:a2");
}
END_TEST

static void
settle_delivery(char letter, enum outcome outcome, uint32_t delivery_seq)
{
    struct request *r = settle_request(letter, outcome, NULL);
    r->settle.delivery_seq = delivery_seq;
    world_send(&w, r);
}

/* Delivers message a to the first link, lets it time out, and delivers it there again. */
static void
time_out_and_redeliver(void)
{
    set_setting(&w, SETTING_ACK_TIMEOUT_SECS, 5);
    publish("a", 0);
    attach(FIRST, 10);
    ck_assert_str_eq(drain_output(), "2:a1");
    world_tick(&w, 5000);
    ck_assert_str_eq(drain_output(), "2:gone 2:a2");
}

START_TEST(a_late_outcome_does_not_end_the_next_delivery)
{
    static const enum outcome outcomes[] = {OUTCOME_REJECT, OUTCOME_RELEASE, OUTCOME_UNSEEN};
    time_out_and_redeliver();
    settle_delivery('a', outcomes[_i], 1);
    ck_assert_str_eq(drain_output(), "2:301");
    ck_assert_uint_eq(world_queue(&w)->counts.in_flight, 1);
    settle_delivery('a', OUTCOME_UNSEEN, 2);
    ck_assert_str_eq(drain_output(), "2:a2");
    /* The second and third deliveries have the same delivery count. */
    settle_delivery('a', outcomes[_i], 2);
    ck_assert_str_eq(drain_output(), "2:301");
}
END_TEST

START_TEST(a_late_ack_removes_a_message_that_has_returned_to_its_link)
{
    time_out_and_redeliver();
    settle_delivery('a', OUTCOME_ACK, 1);
    ck_assert_str_eq(drain_output(), "");
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_reason_is_replicated_and_rolled_back_with_its_entry)
{
    publish("a", 0);
    attach(FIRST, 10);
    drain_output();
    world_send(&w, settle_request('a', OUTCOME_RELEASE, "no stock"));
    drain_output();
    world_send(&w, settle_request('a', OUTCOME_REJECT, "never committed"));
    world_fail_over(&w);
    drain_output();
    const struct message *m = queue_message(world_queue(&w), &ids['a']);
    ck_assert(slice_equal(blob_slice(m->history->text), slice_from_text("no stock")));
}
END_TEST

START_TEST(a_message_past_its_ttl_is_not_delivered)
{
    publish("a", 100);
    publish("b", 101);
    publish("c", 100);
    world_tick(&w, 100);
    attach(FIRST, 1);
    ck_assert_str_eq(drain_output(), "2:b1");
    ck_assert_uint_eq(receive(&w).lease, 0);
}
END_TEST

START_TEST(bulk_expiry_removes_all_expired_messages_except_dead_letters)
{
    publish("ab", 100);
    attach(FIRST, 2);
    drain_output();
    world_send(&w, settle_request('a', OUTCOME_REJECT, NULL));
    send_many(&w, 2 * LIMIT_BULK_MESSAGES);
    for (int i = 0; i < 4096; i++)
        publish("x", 100);
    for (int secs = 0; secs < 60; secs++)
        world_tick(&w, 1000);
    ck_assert_str_eq(drain_output(), "2:gone");
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2 * LIMIT_BULK_MESSAGES + 1);
}
END_TEST

START_TEST(a_duplicate_publish_returns_the_first_id_even_if_the_queue_is_full)
{
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    world_send(&w, publish_request(slice_from_text("a"), "once"));
    drain_output();
    struct uuid first = last_id;
    world_fail_over(&w);
    world_send(&w, attach_request(PUBLISHER, "demo"));
    world_send(&w, publish_request(slice_from_text("b"), "other"));
    world_send(&w, publish_request(slice_from_text("a"), "once"));
    ck_assert_str_eq(drain_output(), "1:210");
    ck_assert_int_eq(uuid_compare(&first, &last_id), 0);
}
END_TEST

START_TEST(each_request_of_a_refused_link_is_answered)
{
    world_send(&w, attach_request(FIRST, "nowhere"));
    credit(FIRST, 1, 0);
    set_setting(&w, SETTING_MAX_TASKS, 1);
    world_send(&w, attach_request(SECOND, "demo"));
    ck_assert_str_eq(drain_output(), "2:600 2:600 3:620");
}
END_TEST

static bool
exists_after(const char *queue, int hours)
{
    for (; hours > 0; hours--) {
        world_tick(&w, 3600 * 1000);
        drain_output();
    }
    return state_queue_or_topic(w.state, slice_from_text(queue)) != NULL;
}

START_TEST(a_queue_is_created_on_use_and_deleted_after_an_idle_day)
{
    struct request *r = attach_request(FIRST, "new");
    r->login->link.may_create = true;
    world_send(&w, r);
    ck_assert(exists_after("new", 30));
    detach(FIRST, 0);
    ck_assert(exists_after("new", 23));
    ck_assert(!exists_after("new", 2));
}
END_TEST

START_TEST(an_unused_queue_stays_while_it_has_a_message)
{
    set_setting(&w, SETTING_DELETE_UNUSED_SECS, 60);
    publish("a", 5 * 3600 * 1000);
    detach(PUBLISHER, 0);
    ck_assert(exists_after("demo", 4));
    ck_assert(!exists_after("demo", 3));
}
END_TEST

START_TEST(a_step_of_cluster_time_does_not_make_a_queue_unused)
{
    set_setting(&w, SETTING_DELETE_UNUSED_SECS, 2 * 3600);
    detach(PUBLISHER, 0);
    broker_tick(w.b, w.now_ms, broker_cluster_time_ms(w.b) + 8 * 3600 * 1000);
    ck_assert(exists_after("demo", 1));
    ck_assert(!exists_after("demo", 3));
}
END_TEST

START_TEST(simultaneous_detaches_requeue_over_several_ticks)
{
    enum { LINKS = 12 };
    for (int i = 1; i < LINKS * LIMIT_CAPACITY; i++)
        publish("x", 0);
    publish("z", 0);
    for (uint32_t i = 0; i < LINKS; i++) {
        world_tick(&w, 1);
        attach(FIRST + i, LIMIT_CAPACITY);
    }
    drain_output();
    /* The links of a lost node all end in one turn. */
    for (uint32_t i = 0; i < LINKS; i++) {
        struct signal *closed = world_signal(RPC_CLOSED, link_conn(FIRST + i));
        closed->frames_sent = LIMIT_CAPACITY - (i == LINKS - 1);
        broker_handle_in_turn(w.b, &closed->rpc);
    }
    for (uint64_t before = LINKS * LIMIT_CAPACITY; before > 0; world_tick(&w, 1)) {
        uint64_t in_flight = world_queue(&w)->counts.in_flight;
        ck_assert_uint_lt(in_flight, before);
        ck_assert_uint_le(before - in_flight, 4096);
        before = in_flight;
    }
    attach(FIRST, 1);
    ck_assert_str_eq(drain_output(), "2:z1"); /* Message z was never sent. */
}
END_TEST

START_TEST(a_presettled_delivery_counts_as_queue_memory_until_it_is_sent)
{
    static const uint8_t large[600000] = {'a'};
    struct request *r = attach_request(FIRST, "demo");
    r->login->link.is_presettled = true;
    world_send(&w, r);
    credit(FIRST, 10, 0);
    set_setting(&w, SETTING_MAX_MESSAGES_MEMORY, 1u << 20);
    world_send(&w, publish_request(slice_of(large, sizeof large), ""));
    world_send(&w, publish_request(slice_of(large, sizeof large), ""));
    ck_assert_str_eq(drain_output(), "2:a1 1:211");
    struct signal *progress = world_signal(RPC_PROGRESS, link_conn(FIRST));
    progress->bytes_sent = sizeof large;
    broker_handle(w.b, &progress->rpc);
    world_send(&w, publish_request(slice_of(large, sizeof large), ""));
    detach(FIRST, 1);
    world_send(&w, publish_request(slice_of(large, sizeof large), ""));
    ck_assert_str_eq(drain_output(), "2:a1");
}
END_TEST

static void
attach_presettled(uint32_t link)
{
    struct request *r = attach_request(link, "demo");
    r->login->link.is_presettled = true;
    world_send(&w, r);
    credit(link, 100, 1);
}

static void
publish_large(unsigned count)
{
    static const uint8_t large[LARGE_BYTES] = {'a'};
    for (unsigned i = 0; i < count; i++)
        world_send(&w, publish_request(slice_of(large, sizeof large), ""));
}

START_TEST(a_presettled_drain_has_a_small_window_beside_another_queue)
{
    publish_large(5);
    contention_record(&w.b->contention, 99, 0, true, w.b->clock.mono_ms);
    attach_presettled(FIRST);
    ck_assert_str_eq(drain_output(), "2:a1 2:a1");
    /* The consumer sends no more requests, but remains a party to the contention. */
    for (uint64_t i = 1; i <= 2; i++) {
        world_tick(&w, CONTENTION_MS - 100);
        contention_record(&w.b->contention, 99, 0, true, w.b->clock.mono_ms);
        struct signal *progress = world_signal(RPC_PROGRESS, link_conn(FIRST));
        progress->bytes_sent = i * 100000;
        broker_handle(w.b, &progress->rpc);
        ck_assert_str_eq(drain_output(), "2:a1");
    }
    world_tick(&w, 2 * CONTENTION_MS);
    ck_assert_str_eq(drain_output(), "2:a1 2:drained");
}
END_TEST

/* Reports that the first link has sent all of its deliveries, and returns the number of deliveries
 * that the next commit releases. */
static uint64_t
read_deliveries(uint64_t *sent_bytes, uint64_t count)
{
    struct signal *progress = world_signal(RPC_PROGRESS, link_conn(FIRST));
    progress->bytes_sent = *sent_bytes += count * LARGE_BYTES;
    broker_handle(w.b, &progress->rpc);
    return (strlen(drain_output()) + 1) / strlen("2:a1 ");
}

/* With a smaller window than its publisher, a consumer of large messages falls behind. */
START_TEST(a_link_that_reads_gets_as_much_per_commit_as_a_publisher)
{
    enum { SMALL = LIMIT_LINK_UNSENT_BYTES / LARGE_BYTES + 1 };
    enum { LARGE = LIMIT_PENDING_BYTES / LARGE_BYTES + 1 };
    bool is_presettled = _i == 1;
    uint64_t sent_bytes = 0;
    publish_large(100);
    if (is_presettled)
        attach_presettled(FIRST);
    else
        attach(FIRST, 100);
    ck_assert_uint_eq(read_deliveries(&sent_bytes, 0), SMALL);
    uint64_t count = read_deliveries(&sent_bytes, SMALL);
    ck_assert_uint_eq(count, is_presettled ? SMALL : LARGE);
    contention_record(&w.b->contention, 99, 0, true, w.b->clock.mono_ms);
    ck_assert_uint_le(read_deliveries(&sent_bytes, count), SMALL);
}
END_TEST

/* The socket buffers accept the first _i deliveries even if the client reads nothing. */
START_TEST(a_link_that_never_reads_keeps_the_small_window)
{
    uint64_t sent_bytes = 0;
    publish_large(100);
    attach(FIRST, 100);
    (void)read_deliveries(&sent_bytes, 0);
    ck_assert_uint_eq(read_deliveries(&sent_bytes, (uint64_t)_i), (uint64_t)_i);
}
END_TEST

START_TEST(presettled_links_that_do_not_read_share_a_pool)
{
    publish_large(30);
    w.b->memory.budget_bytes = 8u << 20;
    for (uint32_t link = FIRST; link < FIRST + 20; link++)
        attach_presettled(link);
    (void)drain_output();
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 20);
    detach(FIRST, 0);
    world_tick(&w, 1000);
    (void)drain_output();
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 10);
}
END_TEST

/* The large messages exceed the pool of 64 MiB, unless the tenant has a lower quota. */
START_TEST(unread_large_messages_do_not_stop_other_presettled_links)
{
    static const uint8_t huge[16000000] = {'a'};
    uint32_t link = FIRST;
    w.b->memory.budget_bytes = 512u << 20;
    if (_i == 1)
        quota_set(&client_find(w.b, 0, link_conn(PUBLISHER))->tenant->quotas, QUOTA_STORED_BYTES,
                  2 * sizeof huge);
    for (; world_queue(&w)->counts.messages == 0 && link < FIRST + 20; link++) {
        world_send(&w, publish_request(slice_of(huge, sizeof huge), ""));
        attach_presettled(link);
        (void)drain_output();
    }
    ck_assert_uint_eq(w.b->presettled_bytes / sizeof huge, _i == 1 ? 4 : 12);
    ck_assert(memory_is_held(w.b, world_queue(&w)));
    const struct tenant *t = client_find(w.b, 0, link_conn(FIRST))->tenant;
    ck_assert(memory_pool_allows(w.b, ACCOUNT_UNSENT, t->account, LIMIT_LINK_UNSENT_BYTES));
    ck_assert(memory_allows_unsent(w.b, t, LIMIT_TEXT_MESSAGE_BYTES));
}
END_TEST

Suite *
suite_link(void)
{
    Suite *suite = suite_create("link");
    TCase *tc = tcase_create("link");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, deliveries_consume_credit_and_settling_does_not_restore_it);
    tcase_add_test(tc, links_are_served_round_robin);
    tcase_add_test(tc, a_drain_delivers_waiting_messages_and_cancels_the_remaining_credit);
    tcase_add_test(tc, a_drain_waits_for_a_slow_socket);
    tcase_add_loop_test(tc, a_link_that_reads_gets_as_much_per_commit_as_a_publisher, 0, 2);
    tcase_add_loop_test(tc, a_link_that_never_reads_keeps_the_small_window, 2, 8);
    tcase_add_test(tc, detach_requeues_sent_messages_at_the_tail_and_unsent_in_place);
    tcase_add_test(tc, a_new_leader_requeues_the_messages_of_links_immediately);
    tcase_add_test(tc, a_presettled_delivery_is_sent_only_after_its_removal_commits);
    tcase_add_test(tc, a_release_uses_the_consumers_retry_delay);
    tcase_add_loop_test(tc, a_late_outcome_does_not_end_the_next_delivery, 0, 3);
    tcase_add_test(tc, a_late_ack_removes_a_message_that_has_returned_to_its_link);
    tcase_add_test(tc, a_reason_is_replicated_and_rolled_back_with_its_entry);
    tcase_add_test(tc, a_message_past_its_ttl_is_not_delivered);
    tcase_add_test(tc, bulk_expiry_removes_all_expired_messages_except_dead_letters);
    tcase_add_test(tc, a_duplicate_publish_returns_the_first_id_even_if_the_queue_is_full);
    tcase_add_test(tc, each_request_of_a_refused_link_is_answered);
    tcase_add_test(tc, a_queue_is_created_on_use_and_deleted_after_an_idle_day);
    tcase_add_test(tc, an_unused_queue_stays_while_it_has_a_message);
    tcase_add_test(tc, a_step_of_cluster_time_does_not_make_a_queue_unused);
    tcase_add_test(tc, simultaneous_detaches_requeue_over_several_ticks);
    tcase_add_test(tc, a_presettled_delivery_counts_as_queue_memory_until_it_is_sent);
    tcase_add_test(tc, a_presettled_drain_has_a_small_window_beside_another_queue);
    tcase_add_test(tc, presettled_links_that_do_not_read_share_a_pool);
    tcase_add_loop_test(tc, unread_large_messages_do_not_stop_other_presettled_links, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
