/* Tests a leader that starts from a salvaged log in which waiting, in-flight and
 * delayed messages have corrupt bodies. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/world.h"

#include "base/crc32c.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "queue/backlog/backlog.h"
#include "queue/message/bulk.h"
#include "queue/snapshot/snapshot_write.h"

#include <string.h>

static struct world w;
static struct uuid ids[6];

/* Applies the entry on both nodes as if it came from the log. */
static void
apply(struct bytes *entry)
{
    w.index++;
    state_apply(w.state, w.index, slice_of(entry->data, entry->size));
    state_apply(w.other, w.index, slice_of(entry->data, entry->size));
    bytes_fini(entry);
}

static void
apply_publish(int i, uint32_t delay_secs, bool is_damaged)
{
    struct bytes entry = {0};
    struct queue *q = world_queue(&w);
    struct record r = {.type = RECORD_PUBLISH, .queue = q->number};
    ids[i].b[15] = (uint8_t)(i + 1);
    r.publish = (struct record_publish){
        .id = ids[i], .order = q->next_order, .fields = message_fields_default()};
    r.publish.fields.received_ms = w.state->timestamp_ms;
    r.publish.fields.delay_secs = delay_secs;
    r.publish.fields.durability = 2;
    record_publish_set_body(&r.publish, slice_of(NULL, 0), slice_from_text("body"));
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &r);
    entry.data[entry.size - 1] ^= is_damaged ? 1 : 0;
    apply(&entry);
}

static void
apply_assign(int i)
{
    struct bytes entry = {0};
    struct queue *q = world_queue(&w);
    struct record open = {.type = RECORD_SESSION_OPEN, .queue = q->number};
    struct record assign = {.type = RECORD_ASSIGN, .queue = q->number};
    open.session = (struct record_session){.session = q->next_session, .capacity = 5};
    open.session.id.b[0] = (uint8_t)(i + 1);
    assign.message = (struct record_message){.id = ids[i], .session = open.session.session};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &open);
    entry_add(&entry, &assign);
    apply(&entry);
}

static struct reply *
run_command(enum admin_command command, int i, struct request **ret_request)
{
    static struct mail_list outgoing;
    struct request *r = world_request(RPC_ADMIN, 2);
    r->admin->command = command;
    r->admin->has_id = true;
    r->admin->id = ids[i];
    world_send(&w, r);
    world_commit(&w);
    struct rpc_msg *rpc = world_rpc(&w, &outgoing);
    ck_assert_ptr_nonnull(rpc);
    *ret_request = (struct request *)(void *)rpc;
    return &(*ret_request)->reply;
}

static void
setup(void)
{
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    world_create(&w, &spec);
    world_commit(&w);
    world_drain(&w);
    world_stop(&w);
    for (int i = 0; i < 4; i++)
        apply_publish(i, i == 2 ? 3600 : 0, i != 3);
    apply_assign(1);
}

START_TEST(a_new_leader_dead_letters_corrupt_messages_on_every_node)
{
    struct request *r;
    world_lead(&w);
    world_commit(&w);
    ck_assert_ptr_null(world_check(&w));
    for (int k = 0; k < 2; k++)
        for (int i = 0; i < 4; i++) {
            struct state *s = k == 0 ? w.state : w.other;
            struct queue *q = state_queue(s, world_queue(&w)->number);
            const struct message *m = queue_message(q, &ids[i]);
            ck_assert_int_eq(m->state, i < 3 ? MESSAGE_DEAD : MESSAGE_WAITING);
            ck_assert_int_eq(m->dead_reason, i < 3 ? DEAD_DAMAGED : 0);
        }
    world_log_in(&w, world_login(&w, 2, ROLE_ADMIN), true);
    world_drain(&w);
    struct reply *reply = run_command(ADMIN_GETDLQMSG, 1, &r);
    ck_assert_uint_eq(r->code, 0);
    ck_assert(reply->rows[0].is_damaged);
    ck_assert(slice_equal(blob_slice(reply->rows[0].body), slice_from_text("bodx")));
    rpc_free(&r->rpc);
    run_command(ADMIN_DELDLQMSG, 1, &r);
    ck_assert_uint_eq(r->code, 0);
    rpc_free(&r->rpc);
    ck_assert_ptr_null(queue_message(world_queue(&w), &ids[1]));
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

START_TEST(the_next_leader_repeats_an_uncommitted_dead_lettering)
{
    world_lead(&w);
    world_stop(&w);
    ck_assert_int_eq(queue_message(world_queue(&w), &ids[0])->state, MESSAGE_WAITING);
    ck_assert_int_eq(queue_message(world_queue(&w), &ids[1])->state, MESSAGE_UNACKED);
    world_fail_over(&w);
    world_commit(&w);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(queue_message(world_queue(&w), &ids[i])->state, MESSAGE_DEAD);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

START_TEST(a_corrupt_dead_letter_cannot_be_redriven)
{
    uint64_t batch;
    world_lead(&w);
    ck_assert_int_eq(broker_redrive(w.b, slice_from_text("demo"), &ids[0], false, &batch),
                     ST_CORRUPT);
    world_commit(&w);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

static void
apply_move_to_dlq(int i)
{
    struct bytes entry = {0};
    struct record r = {.type = RECORD_MOVE_TO_DLQ, .queue = world_queue(&w)->number};
    r.message.id = ids[i];
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &r);
    apply(&entry);
}

/* The body was intact when the leader logged the redrive, and is corrupt when the node
 * reads its log again. */
START_TEST(a_logged_redrive_applies_to_a_body_that_became_corrupt)
{
    struct bytes entry = {0};
    struct queue *q = world_queue(&w);
    struct record r = {.type = RECORD_REDRIVE, .queue = q->number};
    apply_move_to_dlq(0);
    r.bulk = (struct record_bulk){.first = ids[0],
                                  .last = ids[0],
                                  .count = 1,
                                  .states = BULK_STATE_DEAD,
                                  .is_redrive = true,
                                  .order = q->next_order};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &r);
    apply(&entry);
    ck_assert_int_eq(queue_message(world_queue(&w), &ids[0])->state, MESSAGE_WAITING);
    world_lead(&w);
    world_commit(&w);
    ck_assert_int_eq(queue_message(world_queue(&w), &ids[0])->state, MESSAGE_DEAD);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

START_TEST(a_bulk_redrive_skips_corrupt_dead_letters_on_every_node)
{
    struct bulk bulk = {.operation = BULK_REDRIVE, .states = BULK_STATE_DEAD};
    struct bulk_result result;
    apply_publish(4, 0, true);
    apply_publish(5, 0, false);
    apply_move_to_dlq(3);
    apply_move_to_dlq(5);
    world_lead(&w);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &bulk, false, &result), ST_OK);
    ck_assert_uint_eq(result.count, 2);
    world_commit(&w);
    for (int k = 0; k < 2; k++) {
        struct queue *q = state_queue(k == 0 ? w.state : w.other, world_queue(&w)->number);
        for (int i = 0; i < 6; i++)
            ck_assert_int_eq(queue_message(q, &ids[i])->state,
                             i == 3 || i == 5 ? MESSAGE_WAITING : MESSAGE_DEAD);
    }
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

/* Corrupts a message in w.state only, as a replay of a salvaged log does. */
static void
corrupt_body(int i)
{
    struct message *m = queue_message(world_queue(&w), &ids[i]);
    m->body->data[0] ^= 1;
    m->is_damaged = true;
}

static struct state *
copy_through_snapshot(struct state *s)
{
    struct snapshot *snapshot = snapshot_begin(s);
    struct snapshot_loader *loader = snapshot_loader_new();
    struct state *loaded = NULL;
    snapshot_step(snapshot, UINT32_MAX);
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        ck_assert_int_eq(snapshot_loader_feed(loader, blob_slice(chunk)), ST_OK);
    snapshot_end(snapshot);
    ck_assert_int_eq(snapshot_loader_finish(loader, &loaded), ST_OK);
    return loaded;
}

/* The ways in which a consumer's failure can end, depending on the queue's settings. */
enum failure_policy { TO_DLQ_QUEUE, DISCARDED, IN_OWN_QUEUE, FAILURE_POLICIES };

/* Applies a record for each step of a message's life, as a leader wrote them while the
 * body was intact. Only w.state finds the body corrupt, and both states must stay
 * equal. */
START_TEST(a_corrupt_body_does_not_change_the_outcome_of_a_record)
{
    struct queue_spec spec;
    struct bytes entry = {0};
    world_lead(&w);
    world_spec(&spec, "failed");
    world_create(&w, &spec);
    uint64_t failed = state_queue_by_name(w.state, slice_from_text("failed"))->number;
    if (_i == TO_DLQ_QUEUE)
        set_setting(&w, SETTING_DEAD_LETTER_QUEUE, failed);
    if (_i == DISCARDED)
        set_setting(&w, SETTING_ON_REJECT, POLICY_DISCARD);
    world_commit(&w);
    world_drain(&w);
    world_stop(&w);
    apply_publish(4, 0, false);
    corrupt_body(4);
    apply_assign(4);

    struct record r = {.type = RECORD_NACK, .queue = world_queue(&w)->number};
    r.message = (struct record_message){.id = ids[4], .dead_order = _i == TO_DLQ_QUEUE};
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &r);
    apply(&entry);
    ck_assert_uint_eq(state_digest(w.state), state_digest(w.other));
    struct state *loaded = copy_through_snapshot(w.state);
    ck_assert_uint_eq(state_digest(loaded), state_digest(w.other));
    const struct message *m =
        queue_message(state_queue(loaded, _i == TO_DLQ_QUEUE ? failed : r.queue), &ids[4]);
    ck_assert(_i == DISCARDED ? m == NULL : m->is_damaged);
    state_free(loaded);

    /* The next leader makes sure that the message is not delivered. */
    world_lead(&w);
    world_commit(&w);
    m = queue_message(state_queue(w.other, _i == TO_DLQ_QUEUE ? failed : r.queue), &ids[4]);
    if (_i != DISCARDED) {
        ck_assert_int_eq(m->state, MESSAGE_DEAD);
        ck_assert_int_eq(m->dead_reason, _i == TO_DLQ_QUEUE ? DEAD_DAMAGED : DEAD_NACK);
    }
    ck_assert_pstr_eq(world_check(&w), NULL);
    world_fini(&w);
}
END_TEST

/* A PAGE_OUT record contains the checksum of its messages, which covers the reason for
 * which they were dead-lettered. */
START_TEST(a_logged_page_out_applies_to_a_dead_letter_that_became_corrupt)
{
    struct bytes entry = {0};
    corrupt_body(3);
    apply_move_to_dlq(3);
    struct record r = {.type = RECORD_PAGE_OUT, .queue = world_queue(&w)->number};
    struct queue *intact = state_queue(w.other, r.queue);
    r.page_out = (struct record_page_out){
        .segment = 7,
        .stream = backlog_stream_of(queue_message(intact, &ids[3]), false),
        .ids = slice_of(ids[3].b, UUID_SIZE),
    };
    backlog_page_out(w.other, intact, &r.page_out);
    entry_begin(&entry, FORMAT_VERSION_CURRENT, w.state->timestamp_ms);
    entry_add(&entry, &r);
    state_apply(w.state, ++w.index, slice_of(entry.data, entry.size));
    bytes_fini(&entry);
    ck_assert_uint_eq(state_digest(w.state), state_digest(w.other));
    world_fini(&w);
}
END_TEST

Suite *
suite_corrupt(void)
{
    Suite *s = suite_create("corrupt");
    TCase *t = tcase_create("corrupt");
    tcase_add_checked_fixture(t, setup, NULL);
    tcase_add_test(t, a_new_leader_dead_letters_corrupt_messages_on_every_node);
    tcase_add_test(t, the_next_leader_repeats_an_uncommitted_dead_lettering);
    tcase_add_test(t, a_corrupt_dead_letter_cannot_be_redriven);
    tcase_add_test(t, a_logged_redrive_applies_to_a_body_that_became_corrupt);
    tcase_add_test(t, a_bulk_redrive_skips_corrupt_dead_letters_on_every_node);
    tcase_add_loop_test(t, a_corrupt_body_does_not_change_the_outcome_of_a_record, 0,
                        FAILURE_POLICIES);
    tcase_add_test(t, a_logged_page_out_applies_to_a_dead_letter_that_became_corrupt);
    suite_add_tcase(s, t);
    return s;
}
