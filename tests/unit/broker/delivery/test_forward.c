/* Tests the forwarding of dead letters. Each body starts with a serial number, and the destination
 * is usually "demo". */
#include "broker/core/internal.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/requeue.h"
#include "broker/delivery/settle.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/lifecycle/declare.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/task.h"
#include "broker/tenant/access.h"
#include "encoding/amqp091_death.h"
#include "protocol/content/content.h"
#include "queue/events.h"
#include "queue/forward_fields.h"
#include "queue/message/ledger.h"
#include "queue/message/requeue.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/declare_helpers.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/routed_requests.h"
#include "tests/unit/broker/support/tenant_helpers.h"

#include <stdio.h>
#include <stdlib.h>

static void
bind_fanout(const char *exchange, const char *queue)
{
    struct binding_spec spec = routed_binding(exchange, queue, "#");
    declare(routed_exchange(exchange, "fanout", NULL));
    ck_assert_uint_eq(exchange_bind(w.b, &spec), 0);
}

static void
send_with(const char *exchange, const char *key, uint32_t serial, struct slice headers)
{
    char body[16];
    (void)snprintf(body, sizeof body, "%u ", serial);
    struct transaction *t = routed_publish(exchange, key, slice_from_text(body), headers);
    world_send(&w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    tick(1);
    world_drain(&w);
}

static void
send_to(const char *exchange, const char *key, uint32_t serial)
{
    send_with(exchange, key, serial, slice_of(NULL, 0));
}

static void
dead_letter(struct message *m, enum dead_reason reason)
{
    struct leader_queue *lq = leader_queue_use(m->queue);
    struct requeue how = requeue_begin(w.b, m->queue, trim_length_of(m), batch_begin(w.b, false));
    struct record_message fields = {.id = m->id,
                                    .dead_order = how.dead_order,
                                    .cause = reason == DEAD_NACK ? MOVE_REJECTED : MOVE_REQUESTED};
    message_dead_letter(w.state, m, reason, &how);
    batch_add_message(w.b, lq, RECORD_MOVE_TO_DLQ, &fields);
}

static void
set_key(const char *id, const char *rules)
{
    uint64_t batch;
    struct record_access access = {
        .id = slice_from_text(id),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text(rules),
    };
    ck_assert_int_eq(broker_set_access(w.b, &access, &batch), ST_OK);
    run_for(5, 1);
}

static struct amqp091_field
member(struct slice table, const char *name)
{
    struct amqp091_field field;
    ck_assert(amqp091_table_find(table, slice_from_text(name), &field));
    return field;
}

/* Returns the size of x-death in the queue's first message, and stores the newest count. */
static unsigned
count_deaths(const char *queue, int64_t *ret_count)
{
    struct slice block = message_attributes(waiting_first(named(queue)));
    struct slice deaths = member(amqp091_block_headers(block), "x-death").data;
    struct amqp091_field table;
    unsigned size = 0;
    *ret_count = 0;
    while (amqp091_array_next(&deaths, &table))
        if (size++ == 0)
            *ret_count = member(table.data, "count").number;
    return size;
}

static struct api_request *
purge_of(const char *name)
{
    struct api_request *r =
        declaration_new(API_PURGE, 1, slice_from_text(""), slice_from_text(name), false);
    r->key = access_find(w.state, slice_from_text("root"))->fields.number;
    actor_set(&r->actor, ACTOR_KEY, VIA_AMQP, slice_from_text("root"));
    return r;
}

enum { TARGET_MISSING, TARGET_FULL, TARGET_FREE };

/* The purge arrives before the dead letters have been tried. */
START_TEST(a_purge_deletes_the_dead_letters_that_remain_after_its_wait)
{
    const unsigned count = 60, target = (unsigned)_i / 2;
    begin(_i & 1 ? TINY_BUDGET : BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    set_key("root", "*:publish,consume,manage");
    set_setting(&w, SETTING_MAX_MESSAGES, 10);
    declare(routed_queue("work", "", target == TARGET_MISSING ? "missing" : "demo"));
    keep_unroutable("work");
    send_to("", "work", 0);
    dead_letter(waiting_first(named("work")), DEAD_MOVED);
    set_in("work", SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_in("work", SETTING_MAX_LENGTH, 1);
    publish_many((struct publication){.queue = "work"}, count);
    run_for(1000, 10);
    ck_assert_int_eq(named("work")->counts.paged_dead > 0, _i & 1);
    if (target == TARGET_FREE)
        set_setting(&w, SETTING_MAX_MESSAGES, count);
    forward_all(w.b, leader_queue_use(named("work")));
    struct api_request *r = await_reply(&w, purge_of("work"));
    uint64_t forwarded = target == TARGET_MISSING ? 0 : target == TARGET_FULL ? 10 : count - 1;
    ck_assert_uint_eq(r->code, 0);
    ck_assert_uint_eq(r->ready_count, count + 1 - forwarded);
    ck_assert_uint_eq(demo()->counts.messages, forwarded);
    ck_assert_uint_eq(named("work")->counts.messages, 0);
    rpc_free(&r->rpc);
}
END_TEST

/* The destination is full and has a slow consumer, or is moving. */
START_TEST(a_purge_deletes_waiting_dead_letters_only_if_none_leaves)
{
    const bool is_moving = _i & 2;
    begin(_i & 1 ? TINY_BUDGET : BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    set_key("root", "*:publish,consume,manage");
    set_setting(&w, SETTING_MAX_MESSAGES, 10);
    declare(expiring("work", "", "demo", 0));
    publish_many((struct publication){.queue = "work"}, 100);
    run_for(1000, 10);
    ck_assert_int_eq(named("work")->counts.paged_dead > 0, _i & 1);
    if (is_moving) {
        demo()->fence.phase = FENCE_CLOSED;
        send_to("", "work", 100);
    } else {
        consume_in_order(0, 10);
    }
    run_for(300, 10);
    broker_handle(w.b, &purge_of("work")->rpc);
    for (unsigned i = 0; i < 60; i++) {
        if (!is_moving)
            (void)consume(1);
        run_for(100, 10);
    }
    demo()->fence.phase = FENCE_NONE;
    uint64_t deleted = ledger_removed(named("work"), REMOVED_DELETED);
    ck_assert_int_eq(named("work")->counts.messages == 0, is_moving);
    ck_assert_uint_eq(deleted, is_moving ? 91 : 0);
}
END_TEST

/* The dead letters need several commits, and the clock passes the end of the wait before the last. */
START_TEST(a_purge_spares_dead_letters_while_forwarding_flows)
{
    begin(0, 0, KEY_MODE_NONE);
    set_key("root", "*:publish,consume,manage");
    declare(routed_queue("work", "", "demo"));
    publish_many((struct publication){.queue = "work", .size_bytes = 60000}, 300);
    while (waiting_first(named("work")) != NULL)
        dead_letter(waiting_first(named("work")), DEAD_NACK);
    struct leader_queue *lq = leader_queue_use(named("work"));
    forward_all(w.b, lq);
    broker_handle(w.b, &purge_of("work")->rpc);
    ck_assert_ptr_nonnull(lq->purge.running);
    tick(6000);
    ck_assert(lq->purge.running == NULL && named("work")->counts.dead > 0);
    run_for(1000, 10);
    ck_assert_uint_eq(demo()->counts.messages, 300);
}
END_TEST

START_TEST(dead_letters_leave_in_the_order_of_their_rejection_but_an_operators_stay)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", "", "demo"));
    for (uint32_t serial = 3; serial > 0; serial--)
        send_to("", "work", serial);
    dead_letter(waiting_first(named("work")), DEAD_MOVED);
    dead_letter(waiting_next(waiting_first(named("work"))), DEAD_NACK);
    dead_letter(waiting_first(named("work")), DEAD_NACK);
    tick(1);
    consume_in_order(1, 2);
    ck_assert_uint_eq(named("work")->counts.dead, 1);
}
END_TEST

/* Returns the counts of all dlq.grown events about the queue "work". */
static const char *
grown(void)
{
    static char text[256];
    size_t size = 0;
    text[0] = '\0';
    for (const struct stored_event *e = events_after(w.state, 0); e != NULL; e = events_next(e))
        if (e->fields.action == EVENT_DEAD_LETTERS && slice_equal_text(e->fields.name, "work"))
            size += (size_t)snprintf(text + size, sizeof text - size, "%.10s",
                                     (const char *)e->fields.details.data);
    return text;
}

static void
reject_one(void)
{
    send_to("", "work", 1);
    dead_letter(waiting_first(named("work")), DEAD_NACK);
    run_for(20, 1);
}

/* The destinations are a queue, an exchange, a missing queue, an exchange without bindings, and a
 * queue with a dead-letter exchange of its own. */
START_TEST(failures_behind_an_exchange_are_notified_once_across_a_failover)
{
    static const char *const routes[][2] = {
        {"", "demo"}, {"x", NULL}, {"", "none"}, {"y", NULL}, {"", "dead"}};
    begin(0, 0, KEY_MODE_NONE);
    bind_fanout("x", "demo");
    declare(routed_exchange("y", "fanout", NULL));
    declare(routed_queue("dead", "y", NULL));
    declare(routed_queue("work", routes[_i][0], routes[_i][1]));
    for (int i = 0; i < 3; i++)
        reject_one();
    ck_assert_str_eq(grown(), "\"count\":1,");
    fail_over();
    run_for(1000000, 5000);
    ck_assert_str_eq(grown(), "\"count\":1,\"count\":2,");
}
END_TEST

START_TEST(retry_loops_and_delays_and_handled_failures_are_not_notified)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(expiring("retry", "", "work", 50));
    declare(_i == 2 ? expiring("work", "", "demo", 50)
                    : routed_queue("work", "",
                                   _i == 0   ? "retry"
                                   : _i == 1 ? "demo"
                                             : "work"));
    if (_i == 1)
        subscribe(&w, 77);
    if (_i == 2)
        send_to("", "work", 1);
    else
        reject_one();
    run_for(200, 5);
    ck_assert_uint_eq(ledger_removed(named("work"), REMOVED_MOVED), 1);
    ck_assert_str_eq(grown(), "");
}
END_TEST

START_TEST(a_full_destination_delays_all_copies_across_paging_and_a_failover)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    declare(expiring("delay", "x", NULL, 50));
    declare(routed_queue("other", NULL, NULL));
    bind_fanout("x", "other");
    bind_fanout("x", "demo");
    set_setting(&w, SETTING_MAX_MESSAGES, 5);
    publish_many((struct publication){.serial = 1, .queue = "delay"}, 60);
    run_for(1500, 5);
    ck_assert_uint_eq(named("other")->counts.messages, 5);
    ck_assert_uint_gt(named("delay")->counts.paged_dead, 40);
    uint64_t paged_in = named("delay")->totals.paged_in;
    run_for(1000, 50);
    ck_assert_uint_eq(named("delay")->totals.paged_in, paged_in);
    if (_i == 1)
        fail_over();
    set_setting(&w, SETTING_MAX_MESSAGES, 100);
    run_for(1000, 5);
    ck_assert_uint_eq(named("other")->counts.messages, 60);
    consume_in_order(1, 60);
}
END_TEST

/* Bit 0 of _i pages the dead letters out, bit 1 fails over, and bit 2 uses the default exchange. */
START_TEST(a_full_destination_holds_back_only_its_own_messages)
{
    static const char *const names[] = {"full", "demo", "slow"};
    begin(_i & 1 ? TINY_BUDGET : 0, TINY_SEGMENT, KEY_MODE_NONE);
    declare(expiring("delay", _i & 4 ? "" : "x", NULL, 50));
    declare(routed_exchange("x", "direct", NULL));
    bind_fanout("in", "delay");
    for (unsigned i = 0; i < 3; i++) {
        struct binding_spec spec = routed_binding("x", names[i], names[i]);
        if (i != 1)
            create_queue(&w, names[i]);
        ck_assert_uint_eq(exchange_bind(w.b, &spec), 0);
    }
    set_in("full", SETTING_MAX_MESSAGES, 1);
    set_in("slow", SETTING_MAX_LENGTH, 1);
    for (uint32_t i = 0; i < 300; i++)
        send_to("in", names[i % 3], i / 3);
    if (_i & 2)
        fail_over();
    run_for(1500, 5);
    ck_assert_uint_eq(named("delay")->counts.dead, 198);
    ck_assert_uint_eq(named("delay")->counts.paged_dead > 0, _i & 1);
    consume_in_order(0, 100);
    /* A new dead letter does not take the space for which the earlier ones wait. */
    send_to("in", "slow", 100);
    run_for(45, 5);
    set_in("slow", SETTING_MAX_LENGTH, 1000);
    run_for(3000, 5);
    ck_assert_uint_eq(named("delay")->counts.dead, 99);
    ck_assert_uint_eq(named("slow")->counts.messages, 101);
    uint32_t serial = 0;
    for (struct message *m = waiting_first(named("slow")); !(_i & 1) && m; m = waiting_next(m))
        ck_assert_uint_eq(strtoul((const char *)m->body->data, NULL, 10), serial++);
    set_in("full", SETTING_MAX_MESSAGES, 1000);
    run_for(3000, 5);
    ck_assert_uint_eq(named("full")->counts.messages, 100);
    ck_assert_ptr_null(leader_queue_use(named("delay"))->forward.forwarder);
}
END_TEST

START_TEST(more_dead_letters_than_the_leader_lists_leave_in_turns)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", "", "demo"));
    publish_many((struct publication){.serial = 1, .queue = "work", .size_bytes = 8}, 4200);
    while (waiting_first(named("work")) != NULL)
        dead_letter(waiting_first(named("work")), DEAD_NACK);
    tick(1);
    ck_assert_uint_gt(named("work")->counts.dead, 0);
    run_for(100, 1);
    ck_assert_uint_eq(demo()->counts.messages, 4200);
    consume_in_order(1, 10);
}
END_TEST

START_TEST(a_delay_queue_on_disk_is_read_once_and_forwarded_in_order)
{
    const uint32_t count = 5000;
    begin(TINY_BUDGET, 0, KEY_MODE_NONE);
    declare(expiring("work", "", "demo", 3000));
    publish_many((struct publication){.queue = "work"}, count);
    tick(3000);
    for (unsigned ms = 0; ms < count && named("work")->counts.messages > 0; ms++)
        tick(1);
    ck_assert_uint_le(named("work")->totals.paged_in, count + count / 10);
    consume_in_order(0, count);
}
END_TEST

START_TEST(unroutable_dead_letters_block_nothing_and_are_retried_rarely)
{
    begin(_i == 0 ? 0 : TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    declare(expiring("delay", "", NULL, 0));
    keep_unroutable("delay");
    bind_fanout("x", "delay");
    for (uint32_t serial = 0; serial < 40; serial++)
        send_to("x", serial % 2 == 0 ? "later" : "demo", serial / 2);
    run_for(100, 1);
    consume_in_order(0, 20);
    ck_assert_ptr_null(leader_queue_use(named("delay"))->forward.forwarder);
    create_queue(&w, "later");
    run_for(50000, 500);
    ck_assert_uint_eq(named("delay")->counts.dead, 20);
    run_for(20000, 50);
    ck_assert_uint_eq(named("later")->counts.messages, 20);
}
END_TEST

START_TEST(a_delay_queue_that_has_used_up_the_memory_or_quota_or_disk_drains)
{
    uint32_t count = 0;
    begin_with(&(struct broker_options){.seed = 1, .messages_bytes = _i == 0 ? 256u << 10 : 0},
               KEY_MODE_NONE);
    tenant_set_key(&w, "app", _i == 1 ? 1u << 20 : QUOTA_AUTO);
    ck_assert_uint_eq(declare_as("app", expiring("delay", "", "demo", 100)), 0);
    while (count < 150 && tenant_send(&w, "app", "delay", _i == 1 ? 16000 : 1000, NULL) == 0)
        count++;
    create_queue(&w, "filler");
    while (_i < 2 && tenant_send(&w, "app", "filler", 100, NULL) == 0)
        continue;
    broker_set_disk_space(w.b, _i != 2);
    run_for(200, 10);
    ck_assert_uint_eq(demo()->counts.messages, _i == 1 ? count : 16);
    for (unsigned round = 0; round < 100 && count > 0; round++) {
        count -= consume(10).count;
        run_for(300, 50);
    }
    ck_assert_uint_eq(count, 0);
}
END_TEST

#define QUOTA_BYTES (1u << 20)

static uint64_t
stored_bytes(const char *key)
{
    return account_stored_bytes(account_find(&w.state->accounts, tenant_named(&w, key)->account));
}

static void
create_ordinary(const char *name)
{
    struct queue_spec spec;
    world_spec(&spec, name);
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
}

static void
pause_binding(const char *topic, const char *queue, bool is_paused)
{
    broker_set_paused(w.b, subscription_find(named(topic), slice_from_text(queue)), is_paused);
}

static void
remove_archive(const char *topic)
{
    const struct record_settings_set set = {1, {{SETTING_ARCHIVE_MAX_BYTES, 0}}};
    uint64_t batch;
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text(topic), &set, &batch), ST_OK);
}

/* Each round adds a copy: in a second retry queue, a spool or an archive. */
START_TEST(a_retry_loop_that_multiplies_stops_at_twice_the_quota)
{
    begin(0, 0, KEY_MODE_NONE);
    tenant_set_key(&w, "app", QUOTA_BYTES);
    if (_i > 0)
        create_ordinary("x");
    if (_i == 1)
        remove_archive("topics/x");
    ck_assert_uint_eq(declare_as("app", routed_queue("work", "x", NULL)), 0);
    ck_assert_uint_eq(declare_as("app", expiring("a", "", "work", 0)), 0);
    ck_assert_uint_eq(declare_as("app", expiring("b", "", "work", 0)), 0);
    bind_fanout("x", "a");
    bind_fanout("x", "b");
    if (_i > 0)
        pause_binding("topics/x", "b", true);
    ck_assert_uint_eq(tenant_send(&w, "app", "work", 60000, NULL), 0);
    for (unsigned round = 0; round < 150; round++) {
        while (waiting_first(named("work")) != NULL)
            dead_letter(waiting_first(named("work")), DEAD_NACK);
        tick(20);
        ck_assert_uint_lt(stored_bytes("app"), 2 * QUOTA_BYTES + 130000);
    }
    ck_assert_uint_gt(stored_bytes("app"), QUOTA_BYTES / 2);
}
END_TEST

START_TEST(a_retry_loop_that_multiplies_does_not_fill_the_disk)
{
    begin(0, 0, KEY_MODE_NONE);
    create_ordinary("x");
    remove_archive("topics/x");
    declare(routed_queue("work", "x", NULL));
    declare(expiring("a", "", "work", 0));
    bind_fanout("x", "a");
    bind_fanout("x", "demo");
    pause_binding("topics/x", "demo", true);
    for (enum store_kind kind = 0; kind < STORE_KINDS; kind++)
        broker_set_free_space(w.b, kind, (struct disk_space){2000000, .margin_bytes = 1000000});
    publish(&w, (struct publication){.queue = "work", .size_bytes = 20000});
    for (unsigned round = 0; round < 300; round++) {
        if (waiting_first(named("work")) != NULL)
            dead_letter(waiting_first(named("work")), DEAD_NACK);
        tick(20);
    }
    ck_assert_uint_lt(topic_archive_bytes(named("topics/x")->topic), 1000000);
}
END_TEST

START_TEST(two_keys_cannot_evade_their_quotas_by_forwarding)
{
    begin(0, 0, KEY_MODE_NONE);
    tenant_set_key(&w, "app", QUOTA_BYTES);
    tenant_set_key(&w, "sender", QUOTA_BYTES);
    ck_assert_uint_eq(declare_as("app", expiring("a", "", "b", 0)), 0);
    ck_assert_uint_eq(declare_as("app", expiring("b", "", "missing", 0)), 0);
    keep_unroutable("b");
    for (unsigned i = 0; tenant_send(&w, "sender", "a", 60000, NULL) == 0; i++) {
        ck_assert_uint_lt(i, 55);
        run_for(60, 20);
    }
    ck_assert_uint_eq(named("a")->counts.messages, 0);
}
END_TEST

/* In case 1, one of the destinations keeps its copies as dead letters. */
START_TEST(a_key_beyond_its_quota_cannot_charge_further_copies_to_a_sender)
{
    begin(0, 0, KEY_MODE_NONE);
    tenant_set_key(&w, "app", QUOTA_BYTES);
    tenant_set_key(&w, "sender", QUOTA_BYTES);
    ck_assert_uint_eq(declare_as("app", expiring("in", "x", NULL, 0)), 0);
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) {
        if (_i == 1 && name[0] == 'a')
            declare(expiring(name, "", "missing", 0));
        else
            create_queue(&w, name);
        bind_fanout("x", name);
    }
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_uint_eq(tenant_send(&w, "sender", "in", 60000, NULL), 0);
        run_for(60, 20);
    }
    ck_assert_uint_eq(named("z")->counts.messages, _i == 0 ? 5 : 2);
}
END_TEST

/* Cases 1 and 2 have an ordinary topic, whose binding case 2 pauses. */
START_TEST(a_short_retention_behind_a_binding_blocks_no_dead_letter)
{
    struct api_request *r = routed_queue("short", "", "demo");
    struct queue_spec spec;
    begin(0, 0, KEY_MODE_NONE);
    world_spec(&spec, "x");
    spec.settings[SETTING_DELAY_SECS] = 60;
    if (_i > 0)
        ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    declaration_set(r, SETTING_RETENTION_SECS, 60);
    declaration_set(r, SETTING_DELAY_SECS, 60);
    declare(r);
    declare(expiring("q", "x", NULL, 0));
    bind_fanout("x", "demo");
    bind_fanout("x", "short");
    if (_i == 2)
        pause_binding("topics/x", "short", true);
    send_to("", "q", 1);
    run_for(50, 10);
    ck_assert_uint_eq(demo()->counts.messages, 1);
    ck_assert_uint_eq(named("short")->counts.messages, _i < 2);
}
END_TEST

/* The destination is a longer delay queue, or a subscription of an ordinary topic. */
START_TEST(a_delay_queue_at_its_quota_forwards_to_any_destination)
{
    uint64_t count = 0;
    begin(0, 0, KEY_MODE_NONE);
    tenant_set_key(&w, "app", QUOTA_BYTES);
    if (_i == 1)
        create_ordinary("x");
    ck_assert_uint_eq(declare_as("app", expiring("delay", "x", NULL, 100)), 0);
    ck_assert_uint_eq(declare_as("app", expiring("longer", "", "demo", 3600000)), 0);
    bind_fanout("x", _i == 0 ? "longer" : "demo");
    while (tenant_send(&w, "app", "delay", 16000, NULL) == 0)
        count++;
    for (unsigned round = 0; round < 20; round++) {
        run_for(300, 50);
        count -= consume(10).count;
    }
    ck_assert_uint_eq(named("longer")->counts.messages, count);
}
END_TEST

START_TEST(a_dead_letter_stays_if_an_ordinary_topic_would_not_store_it)
{
    struct queue_spec spec;
    begin(0, 0, KEY_MODE_NONE);
    world_spec(&spec, "x");
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    declare(expiring("q", "x", NULL, 0));
    keep_unroutable("q");
    send_to("", "q", 1);
    run_for(50, 10);
    ck_assert_uint_eq(named("q")->counts.dead, 1);
}
END_TEST

/* In the last case, a repeated name hides that an attribute does not fit. */
START_TEST(a_message_stays_only_if_it_would_lose_an_attribute)
{
    struct bytes json = {0};
    struct api_request *r = api_request_new(API_SEND, 1, slice_from_text("q"), 1);
    begin(0, 0, KEY_MODE_NONE);
    declare(expiring("q", "", "demo", 0));
    for (int i = 0; i < CONTENT_ATTRIBUTES + _i; i++)
        bytes_printf(&json, "%c\"a%d\":\"v\"", i == 0 ? '{' : ',', _i == 2 && i == 1 ? 0 : i);
    bytes_put_u8(&json, '}');
    r->send->publish.fields.type = BODY_TEXT;
    r->send->publish.fields.attributes_kind = ATTRIBUTES_JSON;
    ck_assert(publish_set_parts(&r->send->publish,
                                &(struct publish_parts){.body = slice_from_text("1"),
                                                        .attributes = {json.data, json.size}}));
    rpc_free(&await_reply(&w, r)->rpc);
    bytes_fini(&json);
    run_for(50, 10);
    ck_assert_uint_eq(named(_i == 0 ? "demo" : "q")->counts.messages, 1);
}
END_TEST

START_TEST(a_cycle_ends_and_a_publishers_x_death_does_not_count)
{
    struct bytes headers = {0};
    struct amqp091_trail trail;
    int64_t count;
    begin(0, 0, KEY_MODE_NONE);
    declare(expiring("a", "", "b", 0));
    declare(expiring("b", "x", NULL, 0));
    bind_fanout("x", "a");
    bind_fanout("x", "demo");
    const struct amqp091_death forged = {slice_from_text("b"), slice_from_text("expired"), 1};
    ck_assert(amqp091_put_death(&headers, &(struct amqp091_block){0}, &forged, &trail));
    send_with("", "a", 1, slice_of(headers.data, headers.size));
    bytes_fini(&headers);
    run_for(500, 10);
    ck_assert_uint_eq(named("a")->ledger.entered, 1);
    ck_assert_uint_eq(count_deaths("demo", &count), 2);
    ck_assert_int_eq(count, 1);
}
END_TEST

START_TEST(a_message_that_is_moved_back_passes_its_delay_queues_again)
{
    int64_t count;
    begin(0, 0, KEY_MODE_NONE);
    declare(expiring("a", "", "b", 100));
    declare(expiring("b", "", "c", 100));
    declare(expiring("c", "", "demo", 100));
    send_to("", "a", 1);
    for (unsigned round = 1; round <= 3; round++) {
        run_for(2000, 50);
        ck_assert_uint_eq(demo()->counts.messages, 1);
        ck_assert_uint_eq(count_deaths("demo", &count), 3);
        ck_assert_int_eq(count, round);
        const struct task_spec move = {.kind = TASK_MOVE, .target = slice_from_text("a")};
        ck_assert_uint_eq(broker_start_task(w.b, demo(), &move), 0);
    }
}
END_TEST

START_TEST(a_message_of_another_protocol_counts_its_rejections_and_keeps_its_key)
{
    int64_t count;
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", "", NULL));
    publish(&w, (struct publication){.queue = "work", .key = "group"});
    for (int i = 0; i < 3; i++) {
        dead_letter(waiting_first(named("work")), DEAD_NACK);
        tick(1);
    }
    ck_assert_uint_eq(count_deaths("work", &count), 1);
    ck_assert_int_eq(count, 3);
    ck_assert(slice_equal_text(message_key(waiting_first(named("work"))), "group"));
}
END_TEST

START_TEST(x_death_is_bounded_and_a_longer_cycle_of_expiries_ends)
{
    char from[16];
    char to[16];
    int64_t count;
    begin(0, 0, KEY_MODE_NONE);
    for (unsigned i = 0; i < 70; i++) {
        (void)snprintf(from, sizeof from, "q%u", i);
        (void)snprintf(to, sizeof to, "q%u", (i + 1) % 70);
        declare(expiring(from, "", to, 1000));
    }
    send_to("", "q0", 1);
    for (unsigned i = 0; i < 70; i++) {
        (void)snprintf(from, sizeof from, "q%u", i);
        dead_letter(waiting_first(named(from)), DEAD_NACK);
        tick(1);
    }
    ck_assert_uint_eq(count_deaths("q0", &count), AMQP091_DEATHS);
    run_for(200000, 500);
    ck_assert_uint_eq(named("q64")->counts.dead, 1);
}
END_TEST

START_TEST(forwarding_by_a_messages_own_key_needs_the_permission_for_all_queues)
{
    struct record_settings_set set = {.count = 1, .items = {{SETTING_DEAD_LETTER_QUEUE, 0}}};
    uint64_t batch;
    begin(0, 0, KEY_MODE_NONE);
    set_key("app", "app.*:publish,consume topics/own:publish");
    ck_assert_uint_eq(declare_as("app", routed_queue("app.q", "", "demo")), FAILURE_DENIED);
    ck_assert_uint_eq(declare_as("app", routed_queue("app.q", "x", NULL)), FAILURE_DENIED);
    ck_assert_uint_eq(declare_as("app", expiring("app.q", "", NULL, 0)), FAILURE_DENIED);
    set_key("app", "app.*:consume queues/*:publish");
    ck_assert_uint_eq(declare_as("app", expiring("app.q", "", NULL, 0)), 0);
    set.items[0].value = demo()->number;
    ck_assert_int_eq(broker_set_settings(w.b, slice_from_text("app.q"), &set, &batch), ST_CONFLICT);
    bind_fanout("x", "app.q");
    send_to("x", "demo", 1);
    run_for(200, 10);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(forwarding_continues_after_the_deletion_of_its_key)
{
    uint64_t batch;
    begin(0, 0, KEY_MODE_NONE);
    set_key("old", "delay:consume demo:publish");
    ck_assert_uint_eq(declare_as("old", expiring("delay", "", "demo", 1000)), 0);
    send_to("", "delay", 1);
    ck_assert_int_eq(broker_delete_access(w.b, slice_from_text("old"), &batch), ST_OK);
    world_commit(&w);
    fail_over();
    run_for(2000, 100);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

START_TEST(a_publisher_cannot_divert_the_messages_of_others_to_itself)
{
    begin(0, 0, KEY_MODE_NONE);
    set_key("app", "*:publish demo:consume topics/own:consume");
    ck_assert_uint_eq(declare_as("app", routed_queue("q", "", "demo")), FAILURE_DENIED);
    ck_assert_uint_eq(declare_as("app", routed_queue("q", "x", NULL)), FAILURE_DENIED);
    ck_assert_uint_eq(declare_as("app", routed_exchange("e", "direct", "own")), FAILURE_DENIED);
    declare(routed_queue("q", "x", NULL));
    ck_assert_uint_eq(declare_as("app", routed_queue("q", "x", NULL)), 0);
}
END_TEST

START_TEST(a_loop_obeys_the_rate_quota)
{
    uint64_t batch;
    struct record_access access = {
        .id = slice_from_text("app"),
        .secrets = {slice_from_text("0123456789012345678901234567890123456789")},
        .rules = slice_from_text("*:publish,consume"),
    };
    begin(0, 0, KEY_MODE_NONE);
    quota_set(&access.quotas, QUOTA_PUBLISH_RATE, 10);
    ck_assert_int_eq(broker_set_access(w.b, &access, &batch), ST_OK);
    ck_assert_uint_eq(declare_as("app", routed_queue("work", "", "work")), 0);
    send_to("", "work", 1);
    for (unsigned ms = 0; ms < 3000; ms += 10) {
        if (waiting_first(named("work")) != NULL)
            dead_letter(waiting_first(named("work")), DEAD_NACK);
        tick(10);
    }
    ck_assert_uint_gt(named("work")->ledger.entered, 30);
    ck_assert_uint_lt(named("work")->ledger.entered, 50);
}
END_TEST

START_TEST(a_retry_loop_of_full_queues_goes_on)
{
    static const char *const names[] = {"work", "retry"};
    begin(0, 0, KEY_MODE_NONE);
    for (int i = 0; i < 2; i++) {
        struct api_request *r = expiring(names[i], "", names[1 - i], i == 0 ? 100000 : 100);
        declaration_set(r, _i ? SETTING_MAX_MESSAGES_MEMORY : SETTING_MAX_MESSAGES,
                        _i ? 99000 : 20);
        declare(r);
        while (try_publish(&w, (struct publication){.queue = names[i], .size_bytes = 4000}) == 0)
            continue;
    }
    while (waiting_first(named("work")) != NULL)
        dead_letter(waiting_first(named("work")), DEAD_NACK);
    run_for(1000, 10);
    ck_assert_uint_ge(named("work")->waiting.count, 16);
}
END_TEST

START_TEST(a_full_retry_loop_goes_on_until_its_quota_is_used)
{
    begin(0, 0, KEY_MODE_NONE);
    tenant_set_key(&w, "app", QUOTA_BYTES);
    ck_assert_uint_eq(declare_as("app", routed_queue("work", "x", NULL)), 0);
    set_in("work", SETTING_MAX_MESSAGES, 1);
    bind_fanout("x", "work");
    bind_fanout("x", "demo");
    ck_assert_uint_eq(tenant_send(&w, "app", "work", 16000, NULL), 0);
    for (unsigned i = 0; i < 150 && waiting_first(named("work")) != NULL; i++, tick(20))
        dead_letter(waiting_first(named("work")), DEAD_NACK);
    ck_assert(demo()->counts.messages > 50 && stored_bytes("app") <= QUOTA_BYTES);
}
END_TEST

/* Settles the first message of "work" as an AMQP 1.0 consumer of a plain address. */
static void
settle_plain(enum outcome outcome)
{
    struct message *m = waiting_first(named("work"));
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(9, 1));
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "work", .options = LINK_STANDARD_OUTCOMES};
    ck_assert_int_eq(consumer_kind_of(r->login), CONSUMER_AMQP_PLAIN);
    world_send(&w, r);
    r = world_request(RPC_CAPACITY, rpc_client_id(9, 1));
    r->credit = (struct credit_fields){.limit = 1};
    world_send(&w, r);
    tick(1);
    (void)settle_apply(w.b, consumer_of(m->consumer)->client, m,
                       &(struct settle_fields){.id = m->id, .outcome = outcome});
    tick(1);
}

START_TEST(a_retry_loop_through_a_dead_letter_queue_is_no_cycle)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", NULL, NULL));
    declare(expiring("retry", "", "work", 100));
    set_in("work", SETTING_DEAD_LETTER_QUEUE, named("retry")->number);
    send_to("", "work", 1);
    for (unsigned round = 0; round < 3; round++) {
        dead_letter(waiting_first(named("work")), DEAD_NACK);
        run_for(2000, 50);
        ck_assert_uint_eq(named("work")->counts.messages, 1);
    }
}
END_TEST

START_TEST(a_queue_with_an_ack_is_no_delay_queue)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(expiring("work", "", "demo", 1000));
    send_to("", "work", 1);
    ck_assert(forward_is_delay_queue(named("work")));
    settle_plain(OUTCOME_ACK);
    ck_assert(!forward_is_delay_queue(named("work")));
}
END_TEST

/* clang-format off */
static const struct {
    enum { BY_OPERATOR, BY_DECLARATION, BY_RESTRICTED_LINK } creator;
    enum dead_letter_policy on_reject;
    bool has_target;
    enum dead_form form;  /* For most consumers. */
    unsigned kept, moved; /* For a consumer on a plain address. */
} ROUTES[] = {
    {BY_OPERATOR,        POLICY_AUTO,        false, DEAD_STAYS,      1, 0},
    {BY_OPERATOR,        POLICY_DISCARD,     true,  DEAD_IS_DELETED, 0, 0},
    {BY_DECLARATION,     POLICY_AUTO,        false, DEAD_IS_DELETED, 0, 0},
    {BY_DECLARATION,     POLICY_AUTO,        true,  DEAD_TO_QUEUE,   0, 1},
    {BY_DECLARATION,     POLICY_DEAD_LETTER, false, DEAD_STAYS,      1, 0},
    {BY_RESTRICTED_LINK, POLICY_AUTO,        false, DEAD_IS_DELETED, 1, 0},
    {BY_RESTRICTED_LINK, POLICY_AUTO,        true,  DEAD_TO_QUEUE,   0, 1},
    {BY_RESTRICTED_LINK, POLICY_DISCARD,     false, DEAD_IS_DELETED, 0, 0},
};
/* clang-format on */

START_TEST(a_setting_wins_over_the_convention_of_the_queues_creator)
{
    begin(0, 0, KEY_MODE_NONE);
    if (ROUTES[_i].creator == BY_OPERATOR)
        create_queue(&w, "work");
    else if (ROUTES[_i].creator == BY_DECLARATION)
        declare(routed_queue("work", NULL, NULL));
    else
        ck_assert_uint_eq(link_create(w.b, slice_from_text("work"), 0, NULL, slice_of(NULL, 0)), 0);
    ck_assert_uint_eq(named("work")->settings[SETTING_ON_REJECT], POLICY_AUTO);
    set_in("work", SETTING_ON_REJECT, ROUTES[_i].on_reject);
    if (ROUTES[_i].has_target)
        set_in("work", SETTING_DEAD_LETTER_QUEUE, demo()->number);
    declare(routed_queue("work", NULL, NULL));
    ck_assert_int_eq(queue_dead_route(named("work"), DEAD_NACK).form, ROUTES[_i].form);
    send_to("", "work", 1);
    settle_plain(OUTCOME_REJECT);
    ck_assert_uint_eq(named("work")->counts.messages, ROUTES[_i].kept);
    ck_assert_uint_eq(demo()->counts.messages, ROUTES[_i].moved);
}
END_TEST

START_TEST(a_declared_queue_keeps_its_dead_letters_if_its_dead_letter_queue_is_deleted)
{
    uint64_t batch;
    const struct slice limit = slice_from_text("1");
    struct api_request *r = routed_queue("work", NULL, NULL);
    begin(0, 0, KEY_MODE_NONE);
    declaration_put(r, METADATA_DELIVERY_LIMIT, &limit);
    declare(r);
    ck_assert_int_eq(queue_dead_route(named("work"), DEAD_ATTEMPTS).form, DEAD_STAYS);
    set_in("work", SETTING_MAX_DELIVERIES, 2);
    ck_assert_int_eq(queue_dead_route(named("work"), DEAD_ATTEMPTS).form, DEAD_IS_DELETED);
    create_queue(&w, "failed");
    set_in("work", SETTING_DEAD_LETTER_QUEUE, named("failed")->number);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("failed"), &batch), ST_OK);
    ck_assert_int_eq(queue_dead_route(named("work"), DEAD_ATTEMPTS).form, DEAD_STAYS);
}
END_TEST

START_TEST(a_ready_consumer_gets_a_burst_that_is_paged_out_before_its_dispatch)
{
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    set_setting(&w, SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD);
    set_setting(&w, _i ? SETTING_MESSAGE_TTL_MS : SETTING_MAX_LENGTH, 0);
    declare(routed_queue("work", "", "demo"));
    struct request *r = world_request(RPC_LOGIN, rpc_client_id(9, 1));
    r->login->role = ROLE_SUBSCRIBER;
    r->login->link = (struct link_fields){4, "demo", .options = LINK_MANY_UNSETTLED};
    world_send(&w, r);
    r = world_request(RPC_CAPACITY, rpc_client_id(9, 1));
    r->credit = (struct credit_fields){.limit = 50};
    world_send(&w, r);
    for (unsigned i = 0; i < 60; i++) {
        publish(&w, (struct publication){.queue = "work"});
        dead_letter(waiting_first(named("work")), DEAD_NACK);
    }
    tick(1);
    ck_assert_uint_gt(demo()->counts.paged, 20);
    run_for(2000, 25);
    ck_assert_uint_eq(demo()->counts.in_flight, 50);
    ck_assert_uint_eq(demo()->counts.messages, 50);
}
END_TEST

START_TEST(a_dead_letter_stays_if_its_successor_would_expire_during_a_delay)
{
    begin(0, 0, KEY_MODE_NONE);
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    set_setting(&w, SETTING_DELAY_SECS, 61);
    declare(expiring("q", "", "demo", 0));
    send_to("", "q", 1);
    run_for(50, 10);
    ck_assert_uint_eq(named("q")->counts.dead, 1);
    ck_assert_ptr_null(leader_queue_use(named("q"))->forward.forwarder);
}
END_TEST

START_TEST(a_dead_letter_enters_a_spool_only_if_a_subscription_will_read_it)
{
    struct queue_spec spec;
    struct binding_spec binding = routed_binding("x", "demo", "wanted");
    begin(0, 0, KEY_MODE_NONE);
    world_spec(&spec, "x");
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    ck_assert_uint_eq(exchange_bind(w.b, &binding), 0);
    pause_binding("topics/x", "demo", true);
    declare(expiring("q", "x", _i == 0 ? "wanted" : "other", 0));
    keep_unroutable("q");
    send_to("", "q", 1);
    run_for(50, 10);
    ck_assert_uint_eq(named("q")->counts.dead, _i == 0 ? 0 : 1);
    ck_assert_uint_eq(queue_lag(w.state, demo()), _i == 0 ? 1 : 0);
}
END_TEST

START_TEST(a_reject_loop_makes_one_round_per_second_on_a_full_disk)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", "", "work"));
    send_to("", "work", 1);
    broker_set_disk_space(w.b, false);
    for (unsigned ms = 0; ms < 3000; ms += 10) {
        if (waiting_first(named("work")) != NULL)
            dead_letter(waiting_first(named("work")), DEAD_NACK);
        tick(10);
    }
    ck_assert_uint_eq(named("work")->ledger.entered, 4);
}
END_TEST

START_TEST(a_reject_loop_backs_off_while_the_disk_stays_full)
{
    begin(0, 0, KEY_MODE_NONE);
    declare(routed_queue("work", "", "work"));
    send_to("", "work", 1);
    for (unsigned secs = 0; secs < 3600; secs += 10) {
        broker_set_disk_space(w.b, false);
        tick(10000);
        if (waiting_first(named("work")) != NULL)
            dead_letter(waiting_first(named("work")), DEAD_NACK);
    }
    ck_assert_uint_le(named("work")->ledger.entered, 15);
    broker_set_disk_space(w.b, _i == 0);
    tick(_i == 0 ? 300 : 600000);
    ck_assert_uint_eq(named("work")->waiting.count, 1);
}
END_TEST

#define SUBSCRIBER DURABLE_PREFIX "jms"

static void
subscribe_with(enum filter_language language, const char *filter)
{
    const struct slice name = slice_from_text(SUBSCRIBER);
    const struct subscription_options options = {.language = (uint8_t)language,
                                                 .filter = slice_from_text(filter)};
    struct queue_spec spec;
    world_spec(&spec, "x");
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    ck_assert_uint_eq(broker_create_topic(w.b, &spec), 0);
    ck_assert_uint_eq(link_create(w.b, name, 0, named("topics/x"), slice_of(NULL, 0)), 0);
    ck_assert_uint_eq(topics_bind_as_owner(w.b, named("topics/x"), name, &options, 0), 0);
}

/* Bit 0 of _i makes the selector match, bit 1 pauses the subscriber, and bit 2 adds a destination. */
START_TEST(a_selector_beyond_its_rate_does_not_count_as_a_destination)
{
    begin(0, 0, KEY_MODE_NONE);
    subscribe_with(FILTER_JMS_SELECTOR, _i & 1 ? "color IS NULL" : "color = 'red'");
    pause_binding("topics/x", SUBSCRIBER, (_i & 2) != 0);
    if (_i & 4)
        bind_fanout("x", "demo");
    named(SUBSCRIBER)->tenant->archive_filter_pace_ns = (w.b->clock.mono_ms + 5000) * 1000000;
    declare(expiring("q", "x", NULL, 0));
    keep_unroutable("q");
    send_to("", "q", 1);
    run_for(50, 10);
    ck_assert_uint_eq(named("q")->counts.dead, _i & 4 ? 0 : 1);
    run_for(70000, 5000);
    ck_assert_uint_eq(named("q")->counts.dead, _i & 5 ? 0 : 1);
}
END_TEST

START_TEST(a_dead_letter_that_is_too_large_for_a_body_filter_blocks_no_other)
{
    static uint8_t large[LIMIT_TEXT_MESSAGE_BYTES + 1];
    const struct slice bodies[] = {slice_of(large, sizeof large), slice_from_text("{\"a\":1}")};
    begin(0, 0, KEY_MODE_NONE);
    subscribe_with(FILTER_SNS_BODY, "{\"a\":[1]}");
    declare(expiring("q", "x", NULL, 0));
    for (size_t i = 0; i < 2; i++) {
        struct transaction *t = routed_publish("", "q", bodies[i], slice_of(NULL, 0));
        world_send(&w, transaction_request_new(t, 9, slice_of(NULL, 0)));
    }
    run_for(5000, 50);
    ck_assert_uint_eq(named(SUBSCRIBER)->counts.messages, 1);
    ck_assert_uint_eq(named("q")->counts.dead, 1);
}
END_TEST

Suite *
suite_forward(void)
{
    Suite *s = suite_create("forward");
    TCase *c = tcase_create("forward");
    tcase_add_checked_fixture(c, NULL, teardown);
    tcase_add_loop_test(c, a_purge_deletes_the_dead_letters_that_remain_after_its_wait, 0, 6);
    tcase_add_loop_test(c, a_purge_deletes_waiting_dead_letters_only_if_none_leaves, 0, 4);
    tcase_add_test(c, a_purge_spares_dead_letters_while_forwarding_flows);
    tcase_add_test(c, dead_letters_leave_in_the_order_of_their_rejection_but_an_operators_stay);
    tcase_add_loop_test(c, a_full_destination_delays_all_copies_across_paging_and_a_failover, 0, 2);
    tcase_add_loop_test(c, a_full_destination_holds_back_only_its_own_messages, 0, 8);
    tcase_add_loop_test(c, failures_behind_an_exchange_are_notified_once_across_a_failover, 0, 5);
    tcase_add_loop_test(c, retry_loops_and_delays_and_handled_failures_are_not_notified, 0, 4);
    tcase_add_test(c, more_dead_letters_than_the_leader_lists_leave_in_turns);
    tcase_add_loop_test(c, unroutable_dead_letters_block_nothing_and_are_retried_rarely, 0, 2);
    tcase_add_loop_test(c, a_delay_queue_that_has_used_up_the_memory_or_quota_or_disk_drains, 0, 3);
    tcase_add_loop_test(c, a_retry_loop_that_multiplies_stops_at_twice_the_quota, 0, 3);
    tcase_add_test(c, a_retry_loop_that_multiplies_does_not_fill_the_disk);
    tcase_add_test(c, two_keys_cannot_evade_their_quotas_by_forwarding);
    tcase_add_loop_test(c, a_key_beyond_its_quota_cannot_charge_further_copies_to_a_sender, 0, 2);
    tcase_add_loop_test(c, a_short_retention_behind_a_binding_blocks_no_dead_letter, 0, 3);
    tcase_add_loop_test(c, a_delay_queue_at_its_quota_forwards_to_any_destination, 0, 2);
    tcase_add_test(c, a_dead_letter_stays_if_an_ordinary_topic_would_not_store_it);
    tcase_add_loop_test(c, a_message_stays_only_if_it_would_lose_an_attribute, 0, 3);
    tcase_add_test(c, a_cycle_ends_and_a_publishers_x_death_does_not_count);
    tcase_add_test(c, a_message_that_is_moved_back_passes_its_delay_queues_again);
    tcase_add_test(c, a_message_of_another_protocol_counts_its_rejections_and_keeps_its_key);
    tcase_add_test(c, a_publisher_cannot_divert_the_messages_of_others_to_itself);
    tcase_add_test(c, a_loop_obeys_the_rate_quota);
    tcase_add_loop_test(c, a_retry_loop_of_full_queues_goes_on, 0, 2);
    tcase_add_test(c, a_full_retry_loop_goes_on_until_its_quota_is_used);
    tcase_add_test(c, a_retry_loop_through_a_dead_letter_queue_is_no_cycle);
    tcase_add_test(c, a_queue_with_an_ack_is_no_delay_queue);
    tcase_add_loop_test(c, a_setting_wins_over_the_convention_of_the_queues_creator, 0,
                        sizeof ROUTES / sizeof ROUTES[0]);
    tcase_add_test(c, a_declared_queue_keeps_its_dead_letters_if_its_dead_letter_queue_is_deleted);
    tcase_add_loop_test(c, a_ready_consumer_gets_a_burst_that_is_paged_out_before_its_dispatch, 0,
                        2);
    tcase_add_test(c, x_death_is_bounded_and_a_longer_cycle_of_expiries_ends);
    tcase_add_test(c, forwarding_by_a_messages_own_key_needs_the_permission_for_all_queues);
    tcase_add_test(c, forwarding_continues_after_the_deletion_of_its_key);
    tcase_add_test(c, a_delay_queue_on_disk_is_read_once_and_forwarded_in_order);
    tcase_add_test(c, a_dead_letter_stays_if_its_successor_would_expire_during_a_delay);
    tcase_add_loop_test(c, a_dead_letter_enters_a_spool_only_if_a_subscription_will_read_it, 0, 2);
    tcase_add_test(c, a_reject_loop_makes_one_round_per_second_on_a_full_disk);
    tcase_add_loop_test(c, a_reject_loop_backs_off_while_the_disk_stays_full, 0, 2);
    tcase_add_loop_test(c, a_selector_beyond_its_rate_does_not_count_as_a_destination, 0, 8);
    tcase_add_test(c, a_dead_letter_that_is_too_large_for_a_body_filter_blocks_no_other);
    suite_add_tcase(s, c);
    return s;
}
