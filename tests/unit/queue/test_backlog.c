/* Tests the backlog manifest, stored messages and the dispatch rule (queue/backlog/backlog.h). The
 * random histories of the undo log and snapshot suites also page messages out and in. */
#include "queue/backlog/backlog.h"

#include "base/crc32c.h"
#include "queue/message/message_history.h"
#include "queue/message/waiting.h"
#include "queue/record/salvage.h"
#include "rig.h"
#include "suites.h"

#include <string.h>

static struct rig rig;

static void
setup(void)
{
    rig_init(&rig, 1);
    rig_begin(&rig);
}

static void
teardown(void)
{
    rig_fini(&rig);
}

/* Commits the open entry, so that its appends reach the files, and opens the next one. */
static void
commit(void)
{
    rig_end(&rig);
    rig_commit(&rig, rig.in_flight_count);
    rig_begin(&rig);
}

static struct queue *
make_queue(const char *name, enum key_mode mode)
{
    struct queue *q = rig_queue(&rig, name, 10);
    struct record set = {.type = RECORD_SETTINGS_SET, .queue = q->number};
    set.settings.count = 1;
    set.settings.items[0].id = SETTING_KEY_MODE;
    set.settings.items[0].value = mode;
    rig_apply(&rig, &set);
    return q;
}

static struct message *
publish(struct queue *q, struct uuid id, const char *key, uint8_t priority, uint32_t delay_secs)
{
    struct record record = {.type = RECORD_PUBLISH, .queue = q->number};
    record.publish = (struct record_publish){
        .id = id, .order = q->next_order, .fields = message_fields_default()};
    record.publish.fields.received_ms = rig.now_ms;
    record.publish.fields.priority = priority;
    record.publish.fields.delay_secs = delay_secs;
    record_publish_set_body(&record.publish, slice_from_text(key), slice_from_text("the body"));
    rig_apply(&rig, &record);
    return queue_message(q, &id);
}

/* Publishes count messages, each delayed by step_secs more than the previous one, and pages them
 * out. Returns the segment's id. */
static uint64_t
page_out_new(struct queue *q, size_t count, uint32_t step_secs)
{
    struct message *messages[100];
    for (size_t i = 0; i < count; i++)
        messages[i] = publish(q, rig_id(&rig), "", 8, (uint32_t)i * step_secs);
    return rig_page_out(&rig, messages, count, false)->id;
}

static void
lease(struct queue *q, const struct uuid *id)
{
    struct record record = {.type = RECORD_LEASE, .queue = q->number};
    record.lease = (struct record_lease){
        *id, queue_message(q, id)->delivery.lease + 1, rig.now_ms + 1000000, {2, 1}, 0};
    rig_apply(&rig, &record);
}

/* Acknowledges a leased message, or returns it with a delay. */
static void
settle(struct queue *q, const struct uuid *id, bool is_ack, uint64_t delay_ms)
{
    struct record record = {.type = is_ack ? RECORD_ACK : RECORD_RETURN, .queue = q->number};
    if (is_ack)
        record.message.id = *id;
    else
        record.back = (struct record_return){
            *id, rig.now_ms + delay_ms, q->next_order, rig_requeue(&rig, q).dead_order, 0, 0};
    rig_apply(&rig, &record);
}

START_TEST(paging_out_and_in_restores_every_field_of_a_message)
{
    for (int i = 0; i < 600; i++) {
        rig_act(&rig);
        if (i % 20 == 0)
            commit();
    }
    commit();
    LIST_FOREACH (node, &rig.a->queues) {
        struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        while (q->stats_segments.count > 0)
            rig_drop_segment(&rig, backlog_stats_last(q));
        while (q->segments.count > 0)
            rig_page_in(&rig, rig_pick_segment(&rig, q), UINT32_MAX, 1);
        uint64_t digest = state_digest(rig.a);
        struct queue_counts before = q->counts;
        uint64_t timestamp_ms = rig.a->timestamp_ms;
        for (int i = 0; i < 30; i++)
            rig_page_out_random(&rig, q);
        ck_assert_uint_eq(q->counts.messages, before.messages);
        ck_assert_uint_eq(q->counts.dead, before.dead);
        ck_assert_uint_eq(q->counts.memory_bytes, before.memory_bytes);
        commit();
        while (q->segments.count > 0)
            rig_page_in(&rig, rig_pick_segment(&rig, q), 3, 2);
        ck_assert_mem_eq(&q->counts, &before, sizeof before);
        rig.a->timestamp_ms = timestamp_ms; /* The digest includes the time. */
        ck_assert_uint_eq(state_digest(rig.a), digest);
    }
    commit();
    ck_assert_ptr_null(rig.files);
}
END_TEST

START_TEST(files_change_only_when_the_record_commits)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    commit();
    uint64_t lost = page_out_new(q, 3, 0);
    ck_assert_uint_eq(rig.a->messages_bytes, 0);
    rig_rollback(&rig);
    rig_begin(&rig);
    uint64_t id = page_out_new(q, 3, 0);
    ck_assert_ptr_null(rig.files);
    commit();
    ck_assert_uint_eq(rig_file(&rig, lost).size, 0);
    ck_assert_uint_eq(rig_file(&rig, id).size, q->counts.segment_bytes);

    struct record delete = {.type = RECORD_QUEUE_DELETE, .queue = q->number};
    rig_apply(&rig, &delete);
    rig_rollback(&rig);
    ck_assert_uint_eq(rig_file(&rig, id).size, rig.a->backlog_bytes);
    rig_begin(&rig);
    rig_apply(&rig, &delete);
    ck_assert_ptr_nonnull(rig.files);
    commit();
    ck_assert_ptr_null(rig.files);
    ck_assert_uint_eq(rig.b->backlog_segments, 0);
}
END_TEST

/* Pages in the messages whose numbers are the bits of `wanted`. */
static void
page_in_numbers(struct queue *q, uint64_t id, unsigned wanted)
{
    const struct backlog_segment *g = backlog_find(q, id);
    struct slice rest = rig_file(&rig, id);
    struct page_in_builder builder;
    struct stored_message stored;
    page_in_begin(&builder, g, UINT64_MAX);
    while (stored_message_next(&rest, id, &stored) == ST_OK)
        ck_assert(page_in_add(&builder, g, &stored, (wanted >> stored.number & 1) != 0));
    rig_apply(&rig, &(struct record){
                        .type = RECORD_PAGE_IN, .queue = q->number, .page_in = builder.page});
    bytes_fini(&builder.messages);
}

/* A node that loads a snapshot in between does not know the first bitmap, so any trace of it
 * would make the digests differ. */
START_TEST(a_new_bitmap_has_no_bits_of_a_discarded_one)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    uint64_t id = page_out_new(q, 8, 0);
    commit();
    page_in_numbers(q, id, 1u << 1);
    page_in_numbers(q, id, 1u << 0);
    ck_assert_uint_eq(backlog_find(q, id)->gone_bytes, 0);
    page_in_numbers(q, id, 1u << 5);
    ck_assert_uint_eq(backlog_find(q, id)->gone[0], 1u << 5);
}
END_TEST

START_TEST(every_corrupt_bit_of_a_stored_message_is_detected)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    struct message *m = publish(q, rig_id(&rig), "key", 3, 0);
    struct stored_message stored;
    struct bytes out = {0};
    lease(q, &m->id);
    settle(q, &m->id, false, 0);
    msg_history_set_text(rig.a, m, slice_from_text("no stock"));
    size_t body_at = stored_message_put(&out, m, 7, 0, 0);
    for (size_t bit = 0; bit < 8 * out.size; bit++) {
        struct slice rest = slice_of(out.data, out.size);
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        bool is_in_body = bit / 8 >= body_at && bit / 8 < body_at + m->fields.body_size;
        enum status status = stored_message_next(&rest, 7, &stored);
        ck_assert((status == ST_OK) == is_in_body);
        ck_assert(status != ST_OK || !stored_message_is_intact(&stored));
        out.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (size_t size = 0; size < out.size; size++)
        ck_assert_int_eq(stored_message_next(&(struct slice){out.data, size}, 7, &stored),
                         ST_AGAIN);
    struct slice whole = slice_of(out.data, out.size);
    ck_assert_int_eq(stored_message_next(&whole, 8, &stored), ST_CORRUPT);
    ck_assert_int_eq(stored_message_next(&whole, 7, &stored), ST_OK);
    bytes_fini(&out);
}
END_TEST

/* The file has a message of every size from the minimum on. _i is the front. */
START_TEST(blanks_are_intact_and_keep_the_checksum_of_their_file)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    struct bytes file = {0};
    struct bytes copy = {0};
    for (uint32_t number = 0; number < 8; number++) {
        struct message m = *publish(q, rig_id(&rig), "", (uint8_t)(5 + number), 0);
        m.fields.body_size = number;
        m.fields.body_crc = crc32c(0, m.body->data, number);
        (void)stored_message_put(&file, &m, 7, (uint32_t)file.size, number);
    }
    for (unsigned bits = 0; bits <= UINT8_MAX; bits++) {
        const struct departed_messages departed = {(uint32_t)_i,
                                                   slice_of(&(uint8_t){(uint8_t)bits}, 1)};
        struct stored_message was, now;
        bytes_clear(&copy);
        bytes_put(&copy, file.data, file.size);
        bytes_put(&copy, file.data, 50); /* An incomplete message. */
        ck_assert_uint_eq(stored_messages_blank(copy.data, copy.size, 7, departed), file.size);
        ck_assert_uint_eq(crc32c(0, copy.data, file.size), crc32c(0, file.data, file.size));
        struct slice before = slice_of(file.data, file.size);
        struct slice after = slice_of(copy.data, file.size);
        while (stored_message_next(&before, 7, &was) == ST_OK) {
            ck_assert_int_eq(stored_message_next(&after, 7, &now), ST_OK);
            ck_assert(stored_message_is_intact(&now));
            ck_assert(now.offset == was.offset && now.number == was.number &&
                      now.message.order == was.message.order &&
                      now.message.fields.priority == was.message.fields.priority);
            ck_assert_mem_eq(&now.message.id, &was.message.id, UUID_SIZE);
            if (was.number >= departed.front && (bits >> was.number & 1) == 0)
                ck_assert(slice_equal(now.encoded, was.encoded));
            else
                for (size_t i = 0; i < now.body.size; i++)
                    ck_assert_uint_le(now.body.data[i], 1);
        }
    }
    copy.data[STORED_HEADER_BYTES] ^= 1;
    ck_assert_uint_eq(stored_messages_blank(copy.data, copy.size, 7, (struct departed_messages){}),
                      0);
    bytes_fini(&file);
    bytes_fini(&copy);
}
END_TEST

/* Flips a bit in the first message body of the open entry, as a disk fault would. */
static void
corrupt_open_entry(void)
{
    uint32_t crc = crc32c(0, rig.entry.data, rig.entry.size);
    uint8_t *body = memmem(rig.entry.data, rig.entry.size, "the body", 8);
    ck_assert_ptr_nonnull(body);
    *body ^= 1;
    ck_assert(entry_has_damaged_bodies(slice_of(rig.entry.data, rig.entry.size), crc));
}

START_TEST(a_log_with_a_corrupt_body_can_be_replayed_through_a_page_out)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    uint64_t id = page_out_new(q, 2, 0);
    corrupt_open_entry();
    state_apply(rig.b, 1, slice_of(rig.entry.data, rig.entry.size));
    ck_assert_uint_eq(backlog_find(state_queue(rig.b, q->number), id)->crc,
                      backlog_find(q, id)->crc);
}
END_TEST

START_TEST(a_corrupt_body_in_a_page_in_marks_only_that_message)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    uint64_t id = page_out_new(q, 2, 0);
    commit();
    rig_page_in(&rig, backlog_find(q, id), 2, 1);
    corrupt_open_entry();
    state_apply(rig.b, rig.index + 1, slice_of(rig.entry.data, rig.entry.size));
    const struct message *first = waiting_first(state_queue(rig.b, q->number));
    ck_assert(rig.b->has_damaged && first->is_damaged && !waiting_next(first)->is_damaged);
}
END_TEST

START_TEST(a_paged_out_copy_of_a_resident_message_is_discarded)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    struct uuid id = rig_id(&rig);
    struct message *m = publish(q, id, "", 8, 0);
    uint64_t segment = rig_page_out(&rig, &m, 1, false)->id;
    m = publish(q, id, "", 8, 0);
    ck_assert_uint_eq(q->counts.messages, 2);
    commit();
    rig_page_in(&rig, backlog_find(q, segment), 1, 1);
    ck_assert_uint_eq(q->counts.messages, 1);
    ck_assert_ptr_eq(queue_message(q, &id), m);
    commit();
    rig_check(rig.b);
}
END_TEST

START_TEST(a_paged_out_dead_letter_with_the_id_of_another_queues_copy_is_kept)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    struct uuid id = rig_id(&rig);
    struct message *m = publish(q, id, "", 8, 0);
    uint64_t segment = rig_page_out(&rig, &m, 1, false)->id;
    struct queue *source = make_queue("source", KEY_MODE_NONE);
    struct record set = {.type = RECORD_SETTINGS_SET, .queue = source->number};
    set.settings = (struct record_settings_set){
        2, {{SETTING_DEAD_LETTER_QUEUE, q->number}, {SETTING_MAX_DELIVERIES, 1}}};
    rig_apply(&rig, &set);
    m = publish(source, id, "", 8, 0);
    lease(source, &id);
    settle(source, &id, false, 0);
    commit();
    rig_page_in(&rig, backlog_find(q, segment), 1, 1);
    ck_assert_uint_eq(q->messages.count, 2);
    ck_assert_ptr_eq(queue_message(q, &id), m);
    commit();
    rig_check(rig.b);
}
END_TEST

START_TEST(a_record_that_does_not_match_its_segment_is_recognized)
{
    struct queue *q = make_queue("q", KEY_MODE_NONE);
    uint64_t id = page_out_new(q, 3, 0);
    struct record record = {.type = RECORD_PAGE_IN, .queue = q->number};
    record.page_in = (struct record_page_in){id, backlog_find(q, id)->front, {NULL, 0}};
    ck_assert_ptr_null(state_missing_dependency(rig.a, &record));
    record.page_in.front.number++;
    record.page_in.front.offset++;
    ck_assert_str_eq(state_missing_dependency(rig.a, &record),
                     "the record moves a segment's front past a remaining message");
    record.page_in.segment++;
    ck_assert_str_eq(state_missing_dependency(rig.a, &record),
                     "the record refers to an unknown segment");

    const struct message *m = publish(q, rig_id(&rig), "", 8, 0);
    record = (struct record){.type = RECORD_PAGE_OUT, .queue = q->number};
    record.page_out.segment = id;
    record.page_out.stream = backlog_stream_of(m, false);
    record.page_out.ids = slice_of(m->id.b, UUID_SIZE);
    ck_assert_str_eq(state_missing_dependency(rig.a, &record),
                     "the record does not continue its segment");
    record.page_out.offset = backlog_find(q, id)->size_bytes;
    ck_assert_str_eq(state_missing_dependency(rig.a, &record),
                     "the paged-out messages differ from those of the leader");
}
END_TEST

START_TEST(delayed_messages_are_counted_from_samples)
{
    struct queue *few = make_queue("few", KEY_MODE_NONE);
    struct queue *many = make_queue("many", KEY_MODE_NONE);
    page_out_new(few, BACKLOG_SAMPLES, 10);
    page_out_new(many, 100, 10);
    for (uint64_t due = 1; due <= 100; due++) {
        uint64_t now_ms = rig.now_ms + 10000 * due - 5000;
        ck_assert_uint_eq(backlog_count_delayed(few, now_ms),
                          due < BACKLOG_SAMPLES ? BACKLOG_SAMPLES - due : 0);
        ck_assert_uint_eq(backlog_count_delayed(many, now_ms), 100 - due);
    }
    ck_assert_uint_eq(backlog_count_delayed(many, rig.now_ms - 1), 100);
}
END_TEST

/* --- The dispatch rule --- */

/* Returns the message of q with this key that is delivered next, ignoring all other keys and the
 * messages in flight. Returns NULL if the key has no deliverable message. */
static const struct message *
next_of_key(const struct queue *q, struct slice key)
{
    const struct message *first = NULL;
    bool is_ordered = q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED;
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m)) {
        if (!slice_equal(message_key(m), key))
            continue;
        if (!is_ordered && m->ready_ms <= rig.now_ms)
            return m;
        if (is_ordered && (first == NULL || m->order < first->order))
            first = m;
    }
    return first;
}

/* Returns the next message of the paged queue. Pages messages in while the dispatch rule holds
 * everything back. */
static const struct message *
next_paged(struct queue *paged)
{
    const struct message *m;
    while ((m = waiting_ready(paged, rig.now_ms)) == NULL && paged->segments.count > 0) {
        commit();
        rig_page_in(&rig, rig_pick_segment(&rig, paged), 3, 1 + rig_random(&rig, 2));
    }
    return m;
}

/* Delivers the next message of the paged queue, and checks it against the queue that is never
 * paged. A batch receive then continues with the same message key. */
static void
deliver_from_both(struct queue *plain, struct queue *paged)
{
    struct uuid ids[2];
    size_t count = 0;
    for (const struct message *m = next_paged(paged); m != NULL && count < 2;
         m = waiting_ready_in_batch(paged, m, rig.now_ms)) {
        const struct message *expected = queue_message(plain, &m->id);
        if (plain->settings[SETTING_KEY_MODE] == KEY_MODE_NONE)
            expected = waiting_ready(plain, rig.now_ms);
        else if (m->fields.key_size > 0)
            expected = next_of_key(plain, message_key(m));
        ck_assert(expected != NULL && uuid_compare(&expected->id, &m->id) == 0);
        ck_assert(m->ready_ms <= rig.now_ms && m->deliveries == expected->deliveries);
        ids[count++] = m->id;
        lease(plain, &m->id);
        lease(paged, &m->id);
    }
    if (count == 0)
        ck_assert_ptr_null(waiting_ready(plain, rig.now_ms));
    for (size_t i = 0; i < count; i++) {
        bool is_ack = rig_random(&rig, 4) > 0;
        uint64_t delay_ms = 500 * rig_random(&rig, 3);
        settle(plain, &ids[i], is_ack, delay_ms);
        settle(paged, &ids[i], is_ack, delay_ms);
    }
}

START_TEST(paging_keeps_the_order_without_keys_and_within_each_key)
{
    static const char *const keys[] = {"", "a", "b", "c", "d"};
    enum key_mode mode = (enum key_mode)(_i % (KEY_MODE_FAIR + 1));
    rig.random = (uint64_t)_i;
    struct queue *plain = make_queue("plain", mode);
    struct queue *paged = make_queue("paged", mode);
    for (int step = 0; step < 1000; step++) {
        uint64_t choice = rig_random(&rig, 20);
        if (choice < 10) {
            struct uuid id = rig_id(&rig);
            const char *key = keys[rig_random(&rig, 5)];
            uint8_t priority = (uint8_t)(7 + rig_random(&rig, 3));
            uint32_t delay_secs = (uint32_t)(rig_random(&rig, 8) / 5 * rig_random(&rig, 3));
            publish(plain, id, key, priority, delay_secs);
            publish(paged, id, key, priority, delay_secs);
        } else if (choice < 15) {
            rig_page_out_random(&rig, paged);
        } else {
            deliver_from_both(plain, paged);
        }
        ck_assert_uint_eq(paged->counts.messages, plain->counts.messages);
        if (step % 50 == 0)
            rig_check(rig.a);
    }
    commit();
    ck_assert_uint_eq(state_digest(rig.a), state_digest(rig.b));
}
END_TEST

START_TEST(a_key_segment_holds_back_only_its_own_key)
{
    struct queue *q = make_queue("q", (enum key_mode)_i);
    struct message *first = publish(q, rig_id(&rig), "slow", 8, 0);
    struct message *second = publish(q, rig_id(&rig), "slow", 8, 0);
    struct message *other = publish(q, rig_id(&rig), "other", 8, 0);
    const struct backlog_segment *g = rig_page_out(&rig, &first, 1, true);
    ck_assert_ptr_eq(waiting_ready(q, rig.now_ms), other);
    lease(q, &other->id);
    ck_assert_ptr_null(waiting_ready(q, rig.now_ms));
    rig_drop_segment(&rig, g);
    ck_assert_ptr_eq(waiting_ready(q, rig.now_ms), second);
}
END_TEST

START_TEST(a_retried_message_before_a_shared_segment_is_not_hidden_by_later_keys)
{
    struct queue *q = make_queue("q", KEY_MODE_ORDERED);
    struct message *retried = publish(q, rig_id(&rig), "a", 8, 0);
    struct message *middle = publish(q, rig_id(&rig), "b", 8, 0);
    publish(q, rig_id(&rig), "c", 8, 0);
    lease(q, &retried->id);
    settle(q, &retried->id, false, 1000);
    rig_page_out(&rig, &middle, 1, false);
    ck_assert_ptr_null(waiting_ready(q, rig.now_ms));
    ck_assert_ptr_eq(waiting_ready(q, rig.now_ms + 1000), retried);
}
END_TEST

Suite *
suite_backlog(void)
{
    Suite *suite = suite_create("backlog");
    TCase *tc = tcase_create("backlog");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, paging_out_and_in_restores_every_field_of_a_message);
    tcase_add_test(tc, files_change_only_when_the_record_commits);
    tcase_add_test(tc, a_new_bitmap_has_no_bits_of_a_discarded_one);
    tcase_add_test(tc, every_corrupt_bit_of_a_stored_message_is_detected);
    tcase_add_loop_test(tc, blanks_are_intact_and_keep_the_checksum_of_their_file, 0, 4);
    tcase_add_test(tc, a_log_with_a_corrupt_body_can_be_replayed_through_a_page_out);
    tcase_add_test(tc, a_corrupt_body_in_a_page_in_marks_only_that_message);
    tcase_add_test(tc, a_paged_out_copy_of_a_resident_message_is_discarded);
    tcase_add_test(tc, a_paged_out_dead_letter_with_the_id_of_another_queues_copy_is_kept);
    tcase_add_test(tc, a_record_that_does_not_match_its_segment_is_recognized);
    tcase_add_test(tc, delayed_messages_are_counted_from_samples);
    tcase_add_loop_test(tc, paging_keeps_the_order_without_keys_and_within_each_key, 0, 12);
    tcase_add_loop_test(tc, a_key_segment_holds_back_only_its_own_key, KEY_MODE_ORDERED,
                        KEY_MODE_FAIR + 1);
    tcase_add_test(tc, a_retried_message_before_a_shared_segment_is_not_hidden_by_later_keys);
    suite_add_tcase(suite, tc);
    return suite;
}
