/* Tests state_apply() and the operations on the replicated state, one behaviour per
 * test. */
#include "queue/state.h"

#include "queue/message/dedup.h"
#include "queue/message/message_fields.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"
#include "rig.h"
#include "suites.h"
#include "tests/unit/quiet.h"

#include <signal.h>

static struct rig rig;
static struct queue *q;

static void
setup(void)
{
    rig_init(&rig, 7);
    rig_begin(&rig);
    q = rig_queue(&rig, "q", 10);
}

static void
teardown(void)
{
    rig.is_entry_open = false;
    rig_fini(&rig);
}

static void
commit_entry(void)
{
    rig_end(&rig);
    rig_commit(&rig, rig.in_flight_count);
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
    rig_begin(&rig);
}

static struct message *
first_waiting(void)
{
    struct tree_node *node = tree_first(&q->waiting);
    return node == NULL ? NULL : CONTAINER_OF(node, struct message, in_waiting);
}

START_TEST(a_published_message_waits_with_its_body_and_key)
{
    struct message *m = rig_publish(&rig, q, 1, "Hello");
    ck_assert_ptr_eq(queue_message(q, &m->id), m);
    ck_assert(slice_equal(message_body(m), slice_from_text("Hello")));
    ck_assert_uint_eq(message_key(m).size, m->fields.key_size);
    ck_assert_uint_eq(m->ready_ms, m->fields.received_ms + 1000ull * m->fields.delay_secs);
    ck_assert_uint_eq(q->counts.memory_bytes, 256 + m->body->size);
    ck_assert_uint_eq(q->counts.durable, 1);
    rig_check(rig.a);
    commit_entry();
    const struct message *same = queue_message(state_queue(rig.b, 1), &m->id);
    ck_assert(slice_equal(message_body(same), slice_from_text("Hello")));
    ck_assert(slice_equal(message_key(same), message_key(m)));
}
END_TEST

/* The entry selects the message-ttl-ms of a policy. */
START_TEST(a_delayed_message_enters_a_queue_when_it_is_moved)
{
    struct queue *to = rig_queue(&rig, "to", 10);
    struct message *m = rig_publish(&rig, q, 1, "Hello");
    const uint64_t moved_ms = m->fields.received_ms + 2000, due_ms = moved_ms + 3600000;
    message_reschedule(rig.a, m, due_ms);
    message_redrive(rig.a, m, to, to->next_order, moved_ms);
    ck_assert_uint_eq(message_entered_ms(m), moved_ms);
    ck_assert_uint_eq(message_waiting_since_ms(m), due_ms);
}
END_TEST

START_TEST(the_time_of_a_move_is_exact_after_a_later_ready_time_and_in_a_snapshot)
{
    struct queue *to = rig_queue(&rig, "to", 10);
    struct message *m = rig_publish(&rig, q, 1, "Hello");
    const uint64_t moved_ms = m->fields.received_ms + (uint64_t[]){0, 1, 999, 1000, 2300}[_i];
    message_redrive(rig.a, m, to, to->next_order, moved_ms);
    ck_assert_uint_eq(message_entered_ms(m), moved_ms);
    message_reschedule(rig.a, m, moved_ms + 5000);
    ck_assert_uint_eq(message_entered_ms(m), moved_ms);
    struct bytes frame = {0};
    struct message loaded = {.fields = m->fields, .ready_ms = m->ready_ms};
    snapshot_delivery_put(&frame, m);
    struct reader r = reader_of(slice_of(frame.data, frame.size));
    snapshot_delivery_get(&r, &loaded);
    ck_assert(reader_done(&r));
    ck_assert_uint_eq(message_entered_ms(&loaded), moved_ms);
    bytes_fini(&frame);
}
END_TEST

START_TEST(an_assigned_message_counts_a_delivery_and_marks_its_session)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct session *x = rig_session(&rig, q, 3);
    ck_assert(!x->has_received);
    rig_assign(&rig, m, x);
    ck_assert(x->has_received && m->consumer == x && m->deliveries == 1);
    ck_assert_uint_eq(q->counts.in_flight, 1);
    ck_assert_uint_eq(q->waiting.count, 0);
    message_release(rig.a, m, q->next_order, rig.now_ms);
    ck_assert_ptr_null(m->consumer);
    ck_assert_uint_eq(m->deliveries, 1);
    ck_assert_ptr_eq(first_waiting(), m);
    rig_check(rig.a);
}
END_TEST

START_TEST(a_dead_letter_leaves_the_queue_and_can_be_redriven)
{
    struct message *m = rig_publish(&rig, q, 2, "x");
    message_to_dlq(rig.a, m, DEAD_MOVED, 1234);
    ck_assert_uint_eq(q->counts.dead, 1);
    ck_assert_uint_eq(q->counts.messages, 1);
    ck_assert_uint_eq(q->messages.count, 0);
    ck_assert_uint_eq(m->dead_ms, 1234);
    ck_assert_uint_eq(m->dead_reason, DEAD_MOVED);
    ck_assert_ptr_eq(queue_message(q, &m->id), m);
    rig_check(rig.a);
    message_release(rig.a, m, q->next_order, rig.now_ms);
    ck_assert_uint_eq(q->counts.dead, 0);
    ck_assert_ptr_eq(first_waiting(), m);
    rig_check(rig.a);
    message_remove(rig.a, m, REMOVED_DELETED);
    ck_assert_uint_eq(q->counts.messages, 0);
    ck_assert_uint_eq(q->counts.memory_bytes, 0);
    rig_check(rig.a);
}
END_TEST

START_TEST(ending_a_session_requeues_durable_messages_first)
{
    static const uint8_t durabilities[] = {0, 1, 0, 2, 1};
    struct session *x = rig_session(&rig, q, 9);
    struct message *m[5];
    for (int i = 0; i < 5; i++) {
        m[i] = rig_publish(&rig, q, durabilities[i], "x");
        rig_assign(&rig, m[i], x);
    }
    uint64_t order = q->next_order;
    struct record record = {.type = RECORD_SESSION_END, .queue = q->number};
    record.session.session = x->number;
    record.session.order = order;
    rig_log(&rig, &record);
    session_end(rig.a, x, &(struct requeue){.now_ms = rig.now_ms + 5, .order = order});
    ck_assert_uint_eq(m[1]->order, order);
    ck_assert_uint_eq(m[3]->order, order + 1);
    ck_assert_uint_eq(m[4]->order, order + 2);
    ck_assert_uint_eq(m[0]->order, order + 3);
    ck_assert_uint_eq(m[2]->order, order + 4);
    ck_assert_uint_eq(q->next_order, order + 5);
    ck_assert_uint_eq(m[4]->ready_ms, rig.now_ms + 5);
    ck_assert_uint_eq(q->session_order.count, 0);
    rig_check(rig.a);
}
END_TEST

START_TEST(orders_of_a_follower_do_not_depend_on_durability_0)
{
    struct session *x = rig_session(&rig, q, 9);
    for (int i = 0; i < 6; i++)
        rig_assign(&rig, rig_publish(&rig, q, (uint8_t)(i % 2), "x"), x);
    struct record record = {.type = RECORD_SESSION_END, .queue = q->number};
    record.session.session = x->number;
    record.session.order = q->next_order;
    rig_apply(&rig, &record);
    commit_entry();
    const struct queue *other = state_queue(rig.b, 1);
    ck_assert_uint_eq(other->counts.messages, 3);
    ck_assert_uint_le(other->next_order, q->next_order);
    rig_check(rig.a);
}
END_TEST

START_TEST(a_session_is_found_by_both_its_ids)
{
    struct session *x = rig_session(&rig, q, 9);
    struct uuid first = x->id;
    struct uuid second = rig_id(&rig);
    session_save(rig.a, x, 5);
    ck_assert_uint_eq(q->counts.saved_sessions, 1);
    session_resume(rig.a, x, &(struct record_session){.id = second, .capacity = 4});
    ck_assert_uint_eq(q->counts.saved_sessions, 0);
    ck_assert_uint_eq(x->capacity, 4);
    ck_assert_ptr_eq(queue_session(q, &first), x);
    ck_assert_ptr_eq(queue_session(q, &second), x);
    rig_check(rig.a);
}
END_TEST

START_TEST(a_reinstated_lease_does_not_make_the_delivery_count_negative)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct record_lease lease = {.id = m->id, .lease = 1, .until_ms = rig.now_ms + 9};
    message_lease(rig.a, m, &lease, rig.now_ms);
    for (int i = 0; i < 2; i++) {
        struct requeue how = rig_requeue(&rig, q);
        how.is_unseen = true;
        how.kind = MSG_HISTORY_RELEASED;
        message_requeue(rig.a, m, &how);
        ck_assert_uint_eq(m->deliveries, 0);
        message_extend(rig.a, m, &lease);
    }
    rig_check(rig.a);
}
END_TEST

START_TEST(waiting_order_is_ready_time_then_order)
{
    struct message *m[3];
    for (int i = 0; i < 3; i++)
        m[i] = rig_publish(&rig, q, 1, "x");
    /* Give all messages the same ready time, in reverse order. */
    for (int i = 0; i < 3; i++)
        message_assign(rig.a, m[i], rig_session(&rig, q, 1), 5);
    for (int i = 0; i < 3; i++)
        message_release(rig.a, m[i], 100 - (uint64_t)i, 7);
    ck_assert_ptr_eq(first_waiting(), m[2]);
    message_assign(rig.a, m[2], rig_session(&rig, q, 1), 5);
    message_release(rig.a, m[2], 1, 8);
    ck_assert_ptr_eq(first_waiting(), m[1]);
    rig_check(rig.a);
}
END_TEST

START_TEST(dropping_durability_0_removes_waiting_and_in_flight_messages)
{
    struct session *x = rig_session(&rig, q, 9);
    for (int i = 0; i < 9; i++) {
        struct message *m = rig_publish(&rig, q, (uint8_t)(i % 3), "x");
        if (i < 5)
            rig_assign(&rig, m, x);
    }
    ck_assert_uint_eq(x->unacked_count, 5);
    uint64_t digest = state_digest(rig.a);
    state_drop_volatile(rig.a);
    ck_assert_uint_eq(state_digest(rig.a), digest);
    ck_assert_uint_eq(x->unacked_count, 3);
    ck_assert_uint_eq(q->counts.messages, 6);
    rig_check(rig.a);
}
END_TEST

START_TEST(the_digest_sees_every_replicated_change)
{
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct session *x = rig_session(&rig, q, 9);
    uint64_t last = state_digest(rig.a);
    for (int step = 0; step < 7; step++) {
        if (step == 0)
            rig_assign(&rig, m, x);
        else if (step == 1)
            message_release(rig.a, m, q->next_order, rig.now_ms);
        else if (step == 2)
            message_to_dlq(rig.a, m, DEAD_NACK, rig.now_ms);
        else if (step == 3)
            message_remove(rig.a, m, REMOVED_DELETED);
        else if (step == 4)
            session_set_capacity(rig.a, x, 8);
        else if (step == 5)
            session_save(rig.a, x, 99);
        else
            session_end(rig.a, x, &(struct requeue){.now_ms = rig.now_ms, .order = q->next_order});
        ck_assert_uint_ne(state_digest(rig.a), last);
        last = state_digest(rig.a);
    }
    rig_publish(&rig, q, 0, "not seen");
    ck_assert_uint_eq(state_digest(rig.a), last);
}
END_TEST

static void
apply_one(enum record_type type)
{
    struct bytes out = {0};
    struct record record = rig_sample(type);
    record.queue = q->number;
    entry_begin(&out, FORMAT_VERSION_CURRENT, rig.now_ms);
    entry_add(&out, &record);
    state_apply(rig.a, rig.a->applied + 1, slice_of(out.data, out.size));
}

START_TEST(an_ack_of_an_unknown_message_stops_the_node)
{
    quiet();
    apply_one(RECORD_ACK);
}
END_TEST

START_TEST(the_end_of_an_unknown_session_stops_the_node)
{
    quiet();
    apply_one(RECORD_SESSION_END);
}
END_TEST

START_TEST(an_ack_of_a_waiting_message_stops_the_node)
{
    quiet();
    struct message *m = rig_publish(&rig, q, 1, "x");
    struct record record = {.type = RECORD_ACK, .queue = q->number};
    record.message.id = m->id;
    state_apply_record(rig.a, &record, rig.now_ms);
}
END_TEST

START_TEST(an_entry_that_cannot_be_read_stops_the_node)
{
    quiet();
    state_apply(rig.a, rig.a->applied + 1, slice_from_text("rubbish"));
}
END_TEST

START_TEST(a_timestamp_that_goes_back_stops_the_node)
{
    quiet();
    struct bytes out = {0};
    rig_end(&rig);
    entry_begin(&out, FORMAT_VERSION_CURRENT, rig.a->timestamp_ms - 1);
    state_apply(rig.a, rig.a->applied + 1, slice_of(out.data, out.size));
}
END_TEST

/* The fields of a publish record with priority 3, as man/holdfast-files.5 lays them out. */
static const uint8_t urgent[] = {
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0xe8, 0x70, 0x00, 0x80, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x01, 0x07, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0xe8, 0x03, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x01, 0x00, 0x01, 0x05, 0x00, 0x00, 0x00,
    0x1b, 0x0e, 0xd9, 0x81, 0x00, 0xe2, 0x18, 0x73, 0x01, 0x03, 0x48, 0x65, 0x6c, 0x6c, 0x6f};

static struct message *
publish_with(uint8_t priority, uint64_t ready_in_ms)
{
    struct record record = {.type = RECORD_PUBLISH, .queue = q->number};
    struct record_publish *publish = &record.publish;
    publish->id = rig_id(&rig);
    publish->order = q->next_order;
    publish->fields = message_fields_default();
    publish->fields.priority = priority;
    publish->fields.received_ms = rig.now_ms;
    publish->fields.delay_secs = (uint32_t)(ready_in_ms / 1000);
    record_publish_set_body(publish, slice_of(NULL, 0), slice_from_text("Hello"));
    rig_apply(&rig, &record);
    return queue_message(q, &publish->id);
}

START_TEST(an_optional_field_is_encoded_between_the_header_and_the_key)
{
    struct bytes out = {0};
    struct entry_reader reader;
    struct record record = {.type = RECORD_PUBLISH, .queue = 1};
    record.publish.id = uuid7_make(1000, 0, 1);
    record.publish.order = 7;
    record.publish.fields = message_fields_default();
    record.publish.fields.received_ms = 1000;
    record.publish.fields.priority = 3;
    record_publish_set_body(&record.publish, slice_of(NULL, 0), slice_from_text("Hello"));
    entry_begin(&out, FORMAT_VERSION_CURRENT, 1000);
    entry_add(&out, &record);
    ck_assert_uint_eq(out.size, ENTRY_HEADER_BYTES + 5 + sizeof urgent);
    ck_assert_mem_eq(out.data + ENTRY_HEADER_BYTES + 5, urgent, sizeof urgent);
    ck_assert_int_eq(entry_open(&reader, slice_of(out.data, out.size)), ST_OK);
    ck_assert_int_eq(entry_next(&reader, &record), ST_OK);
    ck_assert_uint_eq(record.publish.fields.priority, 3);
    bytes_fini(&out);
}
END_TEST

START_TEST(priority_precedes_time_but_a_delayed_message_blocks_nothing)
{
    const struct message *usual = publish_with(8, 0);
    const struct message *last = publish_with(16, 0);
    const struct message *later = publish_with(1, 5000);
    const struct message *first = publish_with(3, 0);
    struct message *second = publish_with(3, 0);
    ck_assert_ptr_eq(waiting_ready(q, rig.now_ms), first);
    ck_assert_ptr_eq(waiting_ready(q, rig.now_ms + 5000), later);
    ck_assert_uint_eq(waiting_next_ms(q, 0), rig.now_ms);
    ck_assert_uint_eq(waiting_next_ms(q, rig.now_ms), rig.now_ms + 5000);
    ck_assert_uint_eq(waiting_next_ms(q, rig.now_ms + 5000), UINT64_MAX);
    ck_assert_ptr_eq(waiting_next(first), second);
    ck_assert_ptr_eq(waiting_next(second), usual);
    ck_assert_ptr_eq(waiting_next(usual), last);
    struct waiting_walk walk = waiting_walk(rig.now_ms, UINT64_MAX);
    ck_assert_ptr_eq(waiting_walk_resume(q, &walk), later);
    ck_assert_ptr_null(waiting_walk_next(&walk, later));
}
END_TEST

/* This runs on the follower, where no undo log retains the removed ids. */
START_TEST(the_oldest_dedup_id_is_evicted_at_the_limit)
{
    struct record_publish publish = {.fields = message_fields_default()};
    commit_entry();
    struct queue *to = state_queue(rig.b, q->number);
    for (uint32_t i = 0; i <= DEDUPS_MAX; i++) {
        publish.id = uuid7_make(1, 0, i);
        publish.dedup = slice_of(&i, sizeof i);
        dedup_add(rig.b, to, &publish);
    }
    ck_assert_uint_eq(to->dedups.count, DEDUPS_MAX);
    uint32_t oldest = 0;
    ck_assert_ptr_null(dedup_lookup(to, slice_of(&oldest, sizeof oldest)));
    oldest++;
    ck_assert_ptr_nonnull(dedup_lookup(to, slice_of(&oldest, sizeof oldest)));
}
END_TEST

START_TEST(a_violated_invariant_is_described_with_its_values)
{
    char fault[STATE_FAULT_BYTES];
    const struct message *m = rig_publish(&rig, q, 1, "x");
    ck_assert(state_check(rig.a, fault));
    ck_assert_str_eq(fault, "");
    q->counts.in_flight = 7;
    ck_assert(!state_check(rig.a, fault));
    ck_assert_ptr_nonnull(
        strstr(fault, "in-flight messages: the counter is 7, but the actual count is 0"));
    q->counts.in_flight = 0;
    q->next_order = m->order;
    ck_assert(!state_check(rig.a, fault));
    ck_assert_ptr_nonnull(strstr(fault, "an order that the queue has not yet assigned"));
    q->next_order = m->order + 1;
}
END_TEST

Suite *
suite_apply(void)
{
    Suite *suite = suite_create("apply");
    TCase *tc = tcase_create("apply");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_published_message_waits_with_its_body_and_key);
    tcase_add_test(tc, a_delayed_message_enters_a_queue_when_it_is_moved);
    tcase_add_loop_test(tc, the_time_of_a_move_is_exact_after_a_later_ready_time_and_in_a_snapshot,
                        0, 5);
    tcase_add_test(tc, an_assigned_message_counts_a_delivery_and_marks_its_session);
    tcase_add_test(tc, a_dead_letter_leaves_the_queue_and_can_be_redriven);
    tcase_add_test(tc, ending_a_session_requeues_durable_messages_first);
    tcase_add_test(tc, an_optional_field_is_encoded_between_the_header_and_the_key);
    tcase_add_test(tc, priority_precedes_time_but_a_delayed_message_blocks_nothing);
    tcase_add_test(tc, a_violated_invariant_is_described_with_its_values);
    tcase_add_test(tc, orders_of_a_follower_do_not_depend_on_durability_0);
    tcase_add_test(tc, a_session_is_found_by_both_its_ids);
    tcase_add_test(tc, a_reinstated_lease_does_not_make_the_delivery_count_negative);
    tcase_add_test(tc, waiting_order_is_ready_time_then_order);
    tcase_add_test(tc, dropping_durability_0_removes_waiting_and_in_flight_messages);
    tcase_add_test(tc, the_digest_sees_every_replicated_change);
    tcase_add_test_raise_signal(tc, an_ack_of_an_unknown_message_stops_the_node, SIGABRT);
    tcase_add_test_raise_signal(tc, the_end_of_an_unknown_session_stops_the_node, SIGABRT);
    tcase_add_test_raise_signal(tc, an_ack_of_a_waiting_message_stops_the_node, SIGABRT);
    tcase_add_test_raise_signal(tc, an_entry_that_cannot_be_read_stops_the_node, SIGABRT);
    tcase_add_test_raise_signal(tc, a_timestamp_that_goes_back_stops_the_node, SIGABRT);
    suite_add_tcase(suite, tc);
    tc = tcase_create("limits");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, the_oldest_dedup_id_is_evicted_at_the_limit);
    suite_add_tcase(suite, tc);
    return suite;
}
