/* Tests of links, and of what came with them: giving back with a reason, times to live,
 * queues that come and go by themselves. */
#include "tests/unit/broker/calls.h"
#include "tests/unit/broker/suites.h"

#include "broker/internal.h"
#include "queue/message_history.h"

#include <string.h>

#define PUBLISHER 1
#define FIRST     2
#define SECOND    3

static struct world w;
static struct bytes heard;
static struct uuid ids[128]; /* by the first letter of the body */
static struct uuid last_id;  /* in a reply */

static uint64_t
number(uint32_t link)
{
    return rpc_client_id(9, link);
}

static void
note(const struct rpc_msg *rpc)
{
    uint32_t link = rpc_client(rpc->conn);
    if (rpc->kind == RPC_DELIVERY) {
        const struct delivery *d = CONTAINER_OF(rpc, struct delivery, rpc);
        ids[d->body->data[0]] = d->id;
        bytes_printf(&heard, " %u:%c%u", link, d->body->data[0], d->deliveries);
    } else if (rpc->kind <= RPC_REFUSED) {
        const struct reply *reply = &CONTAINER_OF(rpc, struct request, rpc)->reply;
        last_id = reply->id;
        if (reply->code != 0)
            bytes_printf(&heard, " %u:%u", link, reply->code);
    } else {
        bytes_printf(&heard, " %u:%s", link,
                     rpc->kind == RPC_DRAINED      ? "drained"
                     : rpc->kind == RPC_REVOCATION ? "gone"
                                                   : "closed");
    }
}

/* All that leaves but good replies. "2:a1": link 2 is given a, for the first time. */
static const char *
hear(void)
{
    struct mail_list chain = {NULL, NULL};
    struct rpc_msg *rpc;
    world_commit(&w);
    ck_assert_pstr_eq(world_check(&w), NULL);
    bytes_clear(&heard);
    while ((rpc = world_rpc(&w, &chain)) != NULL) {
        note(rpc);
        rpc_free(rpc);
    }
    bytes_put_u16(&heard, 0);
    return (const char *)heard.data + 1;
}

static struct request *
attaching(uint32_t link, const char *queue)
{
    struct request *r = world_request(RPC_LOGIN, number(link));
    r->login->role = link == PUBLISHER ? ROLE_PUBLISHER : ROLE_SUBSCRIBER;
    r->login->link.name_size = (uint8_t)strlen(queue);
    memcpy(r->login->link.name, queue, strlen(queue));
    return r;
}

static void
credit(uint32_t link, uint64_t limit, uint64_t drain)
{
    struct request *r = world_request(RPC_CAPACITY, number(link));
    r->credit = (struct credit_fields){limit, drain};
    world_send(&w, r);
}

static void
attach(uint32_t link, uint64_t limit)
{
    world_send(&w, attaching(link, "demo"));
    credit(link, limit, 0);
}

static void
detach(uint32_t link, uint64_t sent)
{
    struct signal *signal = world_signal(RPC_CLOSED, number(link));
    signal->frames_sent = sent;
    broker_handle(w.b, &signal->rpc);
}

static struct request *
publishing(struct slice body, const char *dedup)
{
    struct request *r = world_request(RPC_PUBLISH, number(PUBLISHER));
    struct publish_parts parts = {.body = body, .dedup = slice_from_text(dedup)};
    r->publish.fields = message_fields_default();
    ck_assert(publish_set_parts(&r->publish, &parts));
    return r;
}

/* A message for each letter. */
static void
publish(const char *letters, uint32_t ttl_ms)
{
    for (; *letters != '\0'; letters++) {
        struct request *r = publishing(slice_of(letters, 1), "");
        r->publish.fields.ttl_ms = ttl_ms;
        world_send(&w, r);
    }
}

static struct request *
settling(char letter, enum outcome outcome, const char *reason)
{
    struct request *r = world_request(RPC_SETTLE, number(FIRST));
    r->settle = (struct settle_fields){
        .id = ids[(int)letter], .has_id = true, .outcome = outcome};
    r->settle.reason = reason == NULL ? NULL : world_body(reason, NULL);
    return r;
}

static void
setup(void)
{
    calls_begin(&w);
    world_send(&w, attaching(PUBLISHER, "demo"));
}

static void
teardown(void)
{
    calls_end(&w);
    bytes_fini(&heard);
}

START_TEST(credit_is_used_up_and_settling_gives_none)
{
    publish("abc", 0);
    attach(FIRST, 2);
    ck_assert_str_eq(hear(), "2:a1 2:b1");
    world_send(&w, settling('a', OUTCOME_ACK, NULL));
    ck_assert_str_eq(hear(), "");
    credit(FIRST, 3, 0);
    ck_assert_str_eq(hear(), "2:c1");
}
END_TEST

START_TEST(links_take_turns)
{
    attach(FIRST, 100);
    attach(SECOND, 100);
    publish("abcd", 0);
    ck_assert_str_eq(hear(), "2:a1 3:b1 2:c1 3:d1");
}
END_TEST

START_TEST(a_drain_ends_behind_what_there_is_and_voids_the_rest)
{
    publish("ab", 0);
    attach(FIRST, 0);
    credit(FIRST, 1, 1);
    ck_assert_str_eq(hear(), "2:a1 2:drained");
    credit(FIRST, 10, 2);
    publish("c", 0);
    ck_assert_str_eq(hear(), "2:b1 2:drained");
}
END_TEST

START_TEST(a_drain_waits_for_a_socket_that_is_behind)
{
    static const uint8_t large[LIMIT_LINK_UNSENT_BYTES] = {'a'};
    world_send(&w, publishing(slice_of(large, sizeof large), ""));
    publish("b", 0);
    attach(FIRST, 0);
    credit(FIRST, 10, 1);
    ck_assert_str_eq(hear(), "2:a1");
    struct signal *progress = world_signal(RPC_PROGRESS, number(FIRST));
    progress->bytes_sent = sizeof large;
    broker_handle(w.b, &progress->rpc);
    ck_assert_str_eq(hear(), "2:b1 2:drained");
}
END_TEST

START_TEST(what_was_sent_goes_to_the_tail_and_the_rest_keeps_its_place)
{
    publish("abc", 0);
    attach(FIRST, 2);
    hear();
    detach(FIRST, 1);
    attach(SECOND, 10);
    ck_assert_str_eq(hear(), "3:b1 3:c1 3:a2");
}
END_TEST

START_TEST(a_new_leader_gives_back_what_links_held_at_once)
{
    subscribe(&w, 20); /* a session stays saved, and is not in the way */
    publish("0123456789ab", 0);
    attach(FIRST, 2);
    hear();
    world_fail_over(&w);
    world_tick(&w, 1);
    attach(SECOND, 10);
    ck_assert_str_eq(hear(), "3:a2 3:b2");
    ck_assert_uint_eq(world_queue(&w)->counts.saved_sessions, 1);
}
END_TEST

START_TEST(what_is_taken_leaves_only_when_it_is_gone_for_good)
{
    struct request *r = attaching(FIRST, "demo");
    r->login->link.is_presettled = true;
    world_send(&w, r);
    publish("a", 0);
    hear();
    credit(FIRST, 1, 0);
    ck_assert_uint_eq(world_drain(&w), 1); /* the reply alone */
    ck_assert_str_eq(hear(), "2:a1");
    world_fail_over(&w);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 0);
}
END_TEST

START_TEST(a_release_waits_as_long_as_its_holder_says)
{
    publish("a", 0);
    attach(FIRST, 10);
    hear();
    struct request *r = settling('a', OUTCOME_RELEASE, NULL);
    r->settle.has_retry = true;
    r->settle.retry_ms = 1500;
    world_send(&w, r);
    world_tick(&w, 1499);
    ck_assert_str_eq(hear(), "");
    world_tick(&w, 1);
    ck_assert_str_eq(hear(), "2:a2");
}
END_TEST

START_TEST(a_reason_is_replicated_and_taken_back_with_its_entry)
{
    publish("a", 0);
    attach(FIRST, 10);
    hear();
    world_send(&w, settling('a', OUTCOME_RELEASE, "no stock"));
    hear();
    world_send(&w, settling('a', OUTCOME_REJECT, "never committed"));
    world_fail_over(&w);
    hear();
    const struct message *m = queue_message(world_queue(&w), &ids['a']);
    ck_assert(slice_equal(blob_slice(m->history->text), slice_from_text("no stock")));
}
END_TEST

START_TEST(what_has_outlived_its_ttl_is_given_to_nobody)
{
    publish("a", 100);
    publish("b", 101);
    publish("c", 100);
    world_tick(&w, 100);
    attach(FIRST, 1);
    ck_assert_str_eq(hear(), "2:b1");
    ck_assert_uint_eq(receive(&w).lease, 0);
}
END_TEST

START_TEST(a_bulk_finds_all_that_expired_but_dead_letters)
{
    publish("ab", 100);
    attach(FIRST, 2);
    hear();
    world_send(&w, settling('a', OUTCOME_REJECT, NULL));
    send_many(&w, 2 * LIMIT_BULK_MESSAGES);
    for (int i = 0; i < 2 * TICK_EXPIRED_MAX; i++)
        publish("x", 100);
    for (int secs = 0; secs < 60; secs++)
        world_tick(&w, 1000);
    ck_assert_str_eq(hear(), "2:gone");
    ck_assert_uint_eq(world_queue(&w)->counts.messages, 2 * LIMIT_BULK_MESSAGES + 1);
}
END_TEST

START_TEST(a_repeated_publish_gets_the_first_id_also_from_a_full_queue)
{
    set_setting(&w, SETTING_MAX_MESSAGES, 1);
    world_send(&w, publishing(slice_from_text("a"), "once"));
    hear();
    struct uuid first = last_id;
    world_fail_over(&w);
    world_send(&w, attaching(PUBLISHER, "demo"));
    world_send(&w, publishing(slice_from_text("b"), "other"));
    world_send(&w, publishing(slice_from_text("a"), "once"));
    ck_assert_str_eq(hear(), "1:210");
    ck_assert_int_eq(uuid_compare(&first, &last_id), 0);
}
END_TEST

START_TEST(each_request_of_a_refused_link_is_answered)
{
    world_send(&w, attaching(FIRST, "nowhere"));
    credit(FIRST, 1, 0);
    set_setting(&w, SETTING_MAX_TASKS, 1);
    world_send(&w, attaching(SECOND, "demo"));
    ck_assert_str_eq(hear(), "2:600 2:600 3:620");
}
END_TEST

static bool
is_there_after(const char *queue, int hours)
{
    for (; hours > 0; hours--) {
        world_tick(&w, 3600 * 1000);
        hear();
    }
    return state_queue_by_name(w.state, slice_from_text(queue)) != NULL;
}

START_TEST(a_queue_comes_when_used_and_goes_a_day_after_its_last_use)
{
    struct request *r = attaching(FIRST, "new");
    r->login->link.may_create = true;
    world_send(&w, r);
    ck_assert(is_there_after("new", 30));
    detach(FIRST, 0);
    ck_assert(is_there_after("new", 23));
    ck_assert(!is_there_after("new", 2));
}
END_TEST

START_TEST(an_unused_queue_stays_while_it_has_a_message)
{
    set_setting(&w, SETTING_DELETE_UNUSED_SECS, 60);
    publish("a", 5 * 3600 * 1000);
    detach(PUBLISHER, 0);
    ck_assert(is_there_after("demo", 4));
    ck_assert(!is_there_after("demo", 3));
}
END_TEST

START_TEST(a_step_of_cluster_time_does_not_make_a_queue_unused)
{
    set_setting(&w, SETTING_DELETE_UNUSED_SECS, 2 * 3600);
    detach(PUBLISHER, 0);
    broker_tick(w.b, w.now_ms, broker_cluster_time_ms(w.b) + 8 * 3600 * 1000);
    ck_assert(is_there_after("demo", 1));
    ck_assert(!is_there_after("demo", 3));
}
END_TEST

START_TEST(links_that_end_together_give_back_over_several_turns)
{
    enum { LINKS = 3 * TICK_RELEASES_MAX / LIMIT_CAPACITY };
    for (int i = 1; i < LINKS * LIMIT_CAPACITY; i++)
        publish("x", 0);
    publish("z", 0);
    for (uint32_t i = 0; i < LINKS; i++) {
        world_tick(&w, 1);
        attach(FIRST + i, LIMIT_CAPACITY);
    }
    hear();
    for (uint32_t i = 0; i < LINKS; i++)
        detach(FIRST + i, LIMIT_CAPACITY - (i == LINKS - 1));
    for (uint64_t turns = 3; turns-- > 0; world_tick(&w, 1))
        ck_assert_uint_eq(world_queue(&w)->counts.in_flight, turns * TICK_RELEASES_MAX);
    attach(FIRST, 1);
    ck_assert_str_eq(hear(), "2:z1"); /* it was never sent */
}
END_TEST

START_TEST(what_is_taken_needs_room_in_its_queue_until_it_is_sent)
{
    static const uint8_t large[600000] = {'a'};
    struct request *r = attaching(FIRST, "demo");
    r->login->link.is_presettled = true;
    world_send(&w, r);
    credit(FIRST, 10, 0);
    set_setting(&w, SETTING_MAX_MESSAGES_MEMORY, 1u << 20);
    world_send(&w, publishing(slice_of(large, sizeof large), ""));
    world_send(&w, publishing(slice_of(large, sizeof large), ""));
    ck_assert_str_eq(hear(), "2:a1 1:211");
    struct signal *progress = world_signal(RPC_PROGRESS, number(FIRST));
    progress->bytes_sent = sizeof large;
    broker_handle(w.b, &progress->rpc);
    world_send(&w, publishing(slice_of(large, sizeof large), ""));
    detach(FIRST, 1);
    world_send(&w, publishing(slice_of(large, sizeof large), ""));
    ck_assert_str_eq(hear(), "2:a1");
}
END_TEST

Suite *
suite_link(void)
{
    Suite *suite = suite_create("link");
    TCase *tc = tcase_create("link");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, credit_is_used_up_and_settling_gives_none);
    tcase_add_test(tc, links_take_turns);
    tcase_add_test(tc, a_drain_ends_behind_what_there_is_and_voids_the_rest);
    tcase_add_test(tc, a_drain_waits_for_a_socket_that_is_behind);
    tcase_add_test(tc, what_was_sent_goes_to_the_tail_and_the_rest_keeps_its_place);
    tcase_add_test(tc, a_new_leader_gives_back_what_links_held_at_once);
    tcase_add_test(tc, what_is_taken_leaves_only_when_it_is_gone_for_good);
    tcase_add_test(tc, a_release_waits_as_long_as_its_holder_says);
    tcase_add_test(tc, a_reason_is_replicated_and_taken_back_with_its_entry);
    tcase_add_test(tc, what_has_outlived_its_ttl_is_given_to_nobody);
    tcase_add_test(tc, a_bulk_finds_all_that_expired_but_dead_letters);
    tcase_add_test(tc, a_repeated_publish_gets_the_first_id_also_from_a_full_queue);
    tcase_add_test(tc, each_request_of_a_refused_link_is_answered);
    tcase_add_test(tc, a_queue_comes_when_used_and_goes_a_day_after_its_last_use);
    tcase_add_test(tc, an_unused_queue_stays_while_it_has_a_message);
    tcase_add_test(tc, a_step_of_cluster_time_does_not_make_a_queue_unused);
    tcase_add_test(tc, links_that_end_together_give_back_over_several_turns);
    tcase_add_test(tc, what_is_taken_needs_room_in_its_queue_until_it_is_sent);
    suite_add_tcase(suite, tc);
    return suite;
}
