/* Tests how the leader imports a queue or topic (broker/operator/import.h). */
#include "base/mem.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/time_offset.h"
#include "broker/lifecycle/rewind.h"
#include "broker/operator/fence.h"
#include "broker/operator/import.h"
#include "broker/topic/backfill.h"
#include "broker/topic/fanout.h"
#include "queue/forward_fields.h"
#include "queue/message/producer.h"
#include "queue/metadata.h"
#include "queue/record/format_version.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/import_frames.h"
#include "tests/unit/broker/support/news.h"

#include <stdio.h>
#include <string.h>

/* The frames of one import, and the progress that the leader has last reported. */
struct stream {
    struct bytes frames;
    struct import_progress progress;
    bool lacks_archive;
    uint64_t dead_letter_number; /* The setting dead-letter-queue in the source cluster. */
    bool is_dedicated;
    const struct uuid *move;
    struct slice metadata;
    uint64_t time_ms; /* The time of the export, or 0 for PAST_MS. */
    uint64_t time_offset_ms;
    struct import_past_offset past_offset;
};

static struct news n;
static struct world *const w = &n.w;
static struct stream queue; /* The import of the queue "demo". */
static struct stream topic; /* The import of the topic "news". */

static void
setup(void)
{
    uint64_t batch;
    memset(&n, 0, sizeof n);
    queue = topic = (struct stream){.frames = {0}};
    fixture_begin(w);
    ck_assert_int_eq(broker_delete_queue(w->b, slice_from_text("demo"), &batch), ST_OK);
    world_commit(w);
}

static void
teardown(void)
{
    (void)news_check_snapshot(&n);
    fixture_end(w);
    bytes_fini(&queue.frames);
    bytes_fini(&queue.progress.notes);
    bytes_fini(&topic.frames);
    bytes_fini(&topic.progress.notes);
}

/* --- Commands --- */

/* Begins the import of the queue or topic `name`. dead_letter_queue may be empty. */
static void
begin_named(struct stream *s, const char *name, const char *dead_letter_queue, uint64_t messages)
{
    struct import_header header = {
        FORMAT_VERSION_FIRST, .time_ms = s->time_ms != 0 ? s->time_ms : PAST_MS,
        .time_offset_ms = s->time_offset_ms, .past_offset = s->past_offset, .count = 1};
    struct import_queue *q = &header.queues[0];
    struct queue_spec spec;
    struct bytes out = {0};
    world_spec(&spec, name);
    if (s->lacks_archive)
        spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 0;
    spec.settings[SETTING_DEAD_LETTER_QUEUE] = s->dead_letter_number;
    q->create.name = spec.name;
    q->dead_letter_queue = slice_from_text(dead_letter_queue);
    q->messages = messages;
    q->metadata = s->metadata;
    memcpy(q->create.settings, spec.settings, sizeof spec.settings);
    memcpy(q->create.logins, spec.logins, sizeof spec.logins);
    if (s->is_dedicated) {
        header.queues[header.count++].create = q->create;
        header.queues[1].create.name = slice_from_text("demo.dlq");
    }
    import_header_put(&out, &header);
    ck_assert_uint_eq(
        broker_import_begin(w->b, slice_of(out.data, out.size), s->move, &s->progress), 0);
    bytes_fini(&out);
    world_commit(w);
}

static void
begin(struct stream *s, uint64_t messages)
{
    begin_named(s, s == &topic ? TOPIC : "demo", "", messages);
}

/* Sends the frames that the leader has not yet accepted, without committing them. Returns the
 * result code. */
static unsigned
send_frames(struct stream *s)
{
    struct uuid task = s->progress.task;
    size_t at = (size_t)s->progress.next_offset;
    return broker_import_write(w->b, &task, at, slice_of(s->frames.data + at, s->frames.size - at),
                               &s->progress);
}

/* Sends and commits the remaining frames, which the leader must accept. */
static void
flush(struct stream *s)
{
    ck_assert_uint_eq(send_frames(s), 0);
    ck_assert_uint_eq(s->progress.offset, s->frames.size);
    world_commit(w);
}

static void
finish(struct stream *s)
{
    struct uuid task = s->progress.task;
    flush(s);
    ck_assert_uint_eq(broker_import_finish(w->b, &task, s->frames.size, &s->progress), 0);
    world_commit(w);
}

/* --- Messages --- */

static void
put_message(struct message m)
{
    put_message_in(&queue.frames, (struct import_frame){.type = IMPORT_MESSAGE}, m);
}

START_TEST(a_huge_delivery_count_or_a_zero_id_is_rejected)
{
    begin(&queue, 1);
    struct message m = {.id = past_id(1), .deliveries = ~0u, .delivery.deliveries_before = 1};
    put_message(_i == 0 ? m : (struct message){.id = {{0}}});
    ck_assert_uint_eq(send_frames(&queue), FAILURE_IMPORT_DATA);
}
END_TEST

START_TEST(an_import_adds_the_time_offset_up_to_the_age_of_the_backup)
{
    uint64_t expected_ms = _i == 0 ? PAST_MS + 5000 : w->b->clock.time_ms;
    queue.time_offset_ms = _i == 0 ? 5000 : UINT64_MAX;
    begin(&queue, 1);
    put_message((struct message){.id = past_id(1)});
    finish(&queue);
    ck_assert_uint_eq(backlog_first_received_ms(world_queue(w)), expected_ms);
}
END_TEST

START_TEST(a_replay_allows_for_the_time_offset_of_an_imported_archive)
{
    topic.time_offset_ms = 5000;
    begin(&topic, 1);
    put_position(&topic.frames, 1, PAST_MS);
    put_archived(&topic.frames, 1, 1, PAST_MS + 1000);
    put_position(&topic.frames, 2, PAST_MS + 1000);
    finish(&topic);
    world_fail_over(w);
    const struct queue *q = state_queue_by_name(w->b->state, slice_from_text(TOPIC));
    ck_assert_uint_eq(topic_start_ms(w->b, q, PAST_MS + 6000), PAST_MS + 1000);
    ck_assert_uint_eq(topic_start_ms(w->b, q, PAST_MS + 6001), PAST_MS + 6001);
    ck_assert_uint_eq(topic_start_ms(w->b, q, PAST_MS + 1), PAST_MS);
}
END_TEST

START_TEST(a_past_offset_widens_only_earlier_ranges_and_is_exported_again)
{
    topic.time_offset_ms = 100;
    topic.past_offset = (struct import_past_offset){5000, PAST_MS + 7000};
    begin(&topic, 0);
    put_position(&topic.frames, 1, PAST_MS);
    put_position(&topic.frames, 1, PAST_MS + 9000);
    finish(&topic);
    world_fail_over(w);
    const struct queue *q = state_queue_by_name(w->b->state, slice_from_text(TOPIC));
    ck_assert_uint_eq(import_earliest_archived_ms(q, PAST_MS + 7099), PAST_MS + 1999);
    ck_assert_uint_eq(import_earliest_archived_ms(q, PAST_MS + 7100), PAST_MS + 7000);

    /* A step counts only if the topic existed at that time. */
    uint64_t step_at_ms = _i == 0 ? q->created_ms - 1 : q->created_ms;
    broker_set_time_offset(w->b,
                           (struct time_offset){.stepped_ms = 20, .stepped_to_ms = step_at_ms});
    world_commit(w);
    struct import_past_offset offset = import_past_offset_of(w->b->state, q);
    ck_assert_uint_eq(offset.ms, _i == 0 ? 5100 : 5120);
    ck_assert_uint_eq(offset.before_ms, _i == 0 ? PAST_MS + 9101 : step_at_ms + 1);
}
END_TEST

START_TEST(a_past_offset_cannot_end_in_the_future)
{
    topic.past_offset = (struct import_past_offset){UINT64_MAX, UINT64_MAX};
    begin(&topic, 0);
    const struct queue *q = state_queue_by_name(w->b->state, slice_from_text(TOPIC));
    uint64_t next_ms = w->b->clock.time_ms + 1;
    ck_assert_uint_eq(import_earliest_archived_ms(q, next_ms), next_ms);
}
END_TEST

START_TEST(an_imported_archive_does_not_age_by_its_time_offset)
{
    struct queue_spec spec;
    world_spec(&spec, TOPIC);
    uint64_t old_ms = PAST_MS - spec.settings[SETTING_ARCHIVE_DAYS] * DAY_MS + HOUR_MS / 2;
    topic.time_offset_ms = _i == 0 ? HOUR_MS : HOUR_MS / 4;
    begin(&topic, 1);
    put_position(&topic.frames, 1, old_ms);
    put_archived(&topic.frames, 1, 1, old_ms);
    finish(&topic);
    struct queue *q = state_queue_by_name(w->b->state, slice_from_text(TOPIC));
    fanout_trim(w->b, leader_queue_use(q));
    world_commit(w);
    ck_assert_int_eq(topic_archive_bytes(q->topic) > 0, _i == 0);
    ck_assert_int_eq(topic_reaches_back(w->b, q, old_ms), _i == 0);
}
END_TEST

START_TEST(only_a_move_keeps_the_lease_number_which_can_wrap_around)
{
    queue.move = _i == 1 ? &(struct uuid){{1}} : NULL;
    begin(&queue, 1);
    put_message((struct message){.id = past_id(1), .delivery.lease = UINT32_MAX});
    finish(&queue);
    struct api_receipt_handle handle = receive(w);
    ck_assert(_i == 1 ? handle.lease == 1 : handle.lease > 1u << 30 && handle.lease <= 1u << 31);
    ck_assert_uint_eq(delete_message(w, &handle), 0);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 0);
}
END_TEST

/* Unroutable dead letters are kept if they were received until METADATA_IMPORTED_MS. */
START_TEST(an_import_protects_the_last_messages_of_a_source_whose_clock_is_ahead)
{
    struct bytes map = {0};
    metadata_put(&map, &(struct metadata_entry){METADATA_ATTRIBUTE,
                                                slice_from_text(METADATA_FORWARD_EXCHANGE),
                                                slice_from_text("later")});
    queue.metadata = slice_of(map.data, map.size);
    queue.time_ms = _i == 0 ? PAST_MS : w->b->clock.time_ms + 5000;
    const uint64_t until_ms = _i == 0 ? w->b->clock.time_ms : queue.time_ms;
    begin(&queue, 0);
    finish(&queue);
    ck_assert_uint_eq(
        metadata_number(metadata_slice(world_queue(w)->metadata), METADATA_IMPORTED_MS), until_ms);
    bytes_fini(&map);
}
END_TEST

/* Two subscribed queues can dead-letter their copies of one topic message into the same queue. */
START_TEST(dead_letters_with_one_id_from_two_missing_queues_both_return)
{
    begin(&queue, 2);
    put_message((struct message){.id = past_id(1), .delivery.source_queue = 7});
    put_message((struct message){.id = past_id(1), .delivery.source_queue = 8});
    finish(&queue);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 2);
}
END_TEST

/* If the copies got consecutive ids, each copy would have to try the ids of all earlier ones. */
START_TEST(many_messages_with_one_id_do_not_get_consecutive_ids)
{
    struct uuid id = past_id(1);
    begin(&queue, 1000);
    for (int i = 0; i < 1000; i++)
        put_message((struct message){.id = id, .delivery.source_queue = 7});
    finish(&queue);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 1000);
    uint8_t *bits = id.b + SUBSCRIPTION_MASK_AT;
    unsigned consecutive = 0;
    for (; queue_message(world_queue(w), &id) != NULL; consecutive++)
        put_u32(bits, get_u32(bits) + 1);
    ck_assert_uint_lt(consecutive, 100);
}
END_TEST

START_TEST(the_note_about_an_unusable_dead_letter_queue_gives_the_reason)
{
    static const char *const notes[] = {
        "'dead' does not exist", "'dead' is moving to another cluster",
        "'dead' has moved to another cluster", "'sub.dlq' belongs to the queue 'sub'"};
    if (_i == 1 || _i == 2) {
        create_queue(w, "dead");
        struct fence_group group = {1, {news_queue(&n, "dead")}};
        broker_set_fence(w->b, &group,
                         &(struct queue_fence){.phase = FENCE_DRAINING, .move.b = {1}});
        if (_i == 2)
            ck_assert_int_eq(broker_finish_move(w->b, &group), ST_OK);
    } else if (_i == 3) {
        ck_assert_uint_eq(news_create_topic(&n), 0);
        ck_assert_uint_eq(news_subscribe(&n, "sub", (struct filter){"", ""}, 0), 0);
    }
    begin_named(&queue, "demo", _i == 3 ? "sub.dlq" : "dead", 0);
    ck_assert_ptr_null(queue_dead_target(w->state, world_queue(w)));
    bytes_put_u8(&queue.progress.notes, 0);
    const char *note = (const char *)queue.progress.notes.data;
    ck_assert_msg(strstr(note, notes[_i]) != NULL, "the note is: %s", note);
    ck_assert(_i == 0 || strstr(note, "queue set demo dead-letter-queue=") != NULL);
}
END_TEST

START_TEST(a_queue_whose_dead_letter_queue_was_deleted_still_lacks_it)
{
    queue.dead_letter_number = 1;
    begin_named(&queue, "demo", "", 0);
    ck_assert_uint_eq(world_queue(w)->settings[SETTING_DEAD_LETTER_QUEUE], IMPORT_MISSING_QUEUE);
}
END_TEST

/* Four partial frames of 8 MiB fit in the limit of 36 MiB, and five do not. */
START_TEST(partial_frames_of_other_imports_are_discarded_at_the_memory_limit)
{
    const size_t size = 8u << 20;
    struct stream imports[5] = {{.frames = {0}}};
    uint8_t *part = memset(mem_alloc(size), FORMAT_VERSION_FIRST, size);
    part[0] = IMPORT_MESSAGE;
    put_u32(part + 1, IMPORT_FRAME_MAX_BYTES);
    for (int i = 0; i < 5; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        begin_named(&imports[i], name, "", 1);
        struct uuid task = imports[i].progress.task;
        ck_assert_uint_eq(
            broker_import_write(w->b, &task, 0, slice_of(part, size), &imports[i].progress), 0);
        /* An empty write reports the offset at which each import must continue. */
        for (int j = 0; j <= i; j++) {
            struct import_progress *progress = &imports[j].progress;
            task = progress->task;
            ck_assert_uint_eq(broker_import_write(w->b, &task, size, slice_of(part, 0), progress),
                              0);
            ck_assert_uint_eq(progress->next_offset, i == 4 && j < 4 ? 0 : size);
        }
    }
    mem_free(part);
    /* An import whose partial frame was discarded continues from the start of that frame. */
    queue.progress = imports[0].progress;
    put_message((struct message){.id = past_id(1)});
    finish(&queue);
    ck_assert_uint_eq(news_queue(&n, "q0")->counts.messages, 1);
}
END_TEST

START_TEST(an_import_raises_a_length_limit_that_would_drop_its_messages)
{
    begin(&queue, 3);
    const struct record limit = {
        .type = RECORD_SETTINGS_SET,
        .queue = world_queue(w)->number,
        .settings = {2, {{SETTING_MAX_LENGTH, 2}, {SETTING_ON_OVERFLOW, ON_OVERFLOW_DROP_HEAD}}}};
    (void)change_apply(w->b, &limit);
    for (uint16_t i = 1; i <= 3; i++)
        put_message((struct message){.id = past_id(i)});
    finish(&queue);
    news_advance(&n, 2);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 3);
    ck_assert_uint_eq(world_queue(w)->settings[SETTING_MAX_LENGTH], 3);
    ck_assert_uint_gt(queue.progress.notes.size, 0);
}
END_TEST

START_TEST(an_import_waits_while_the_node_is_full)
{
    static const unsigned codes[] = {FAILURE_NO_DISK_SPACE, FAILURE_NO_MEMORY};
    bool *is_full = _i == 0 ? &w->b->is_full : &w->b->memory.has_pressure;
    begin(&queue, 1);
    put_message((struct message){.id = past_id(1)});
    *is_full = true;
    ck_assert_uint_eq(send_frames(&queue), 0);
    ck_assert_uint_eq(queue.progress.waits_for, codes[_i]);
    ck_assert_uint_eq(queue.progress.next_offset, 0);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 0);
    *is_full = false;
    finish(&queue);
    ck_assert_uint_eq(world_queue(w)->counts.messages, 1);
}
END_TEST

START_TEST(imported_producers_stay_within_their_pool)
{
    w->b->memory.budget_bytes = 32 * 100 * PRODUCER_COST_BYTES;
    begin(&queue, 0);
    for (uint16_t i = 1; i <= 200; i++)
        import_frame_put(
            &queue.frames,
            &(struct import_frame){.type = IMPORT_PRODUCER,
                                   .producer = {past_id(i), 1, w->b->clock.time_ms, 4, 0}});
    ck_assert_uint_eq(send_frames(&queue), 0);
    world_commit(w);
    ck_assert_uint_eq(w->state->producers, 90);
    ck_assert_uint_eq(queue.progress.waits_for, FAILURE_NO_MEMORY);
}
END_TEST

/* Sends a request, commits it, and returns the id in its successful reply. */
static struct uuid
id_in_reply(struct request *r)
{
    struct mail_list outgoing = {NULL, NULL};
    enum rpc_kind kind = r->rpc.kind;
    struct uuid id = {{0}};
    if (kind == RPC_LOGIN)
        world_log_in(w, r, true);
    else
        world_send(w, r);
    world_commit(w);
    for (struct rpc_msg *rpc; (rpc = world_rpc(w, &outgoing)) != NULL; rpc_free(rpc)) {
        if (rpc->kind != kind)
            continue;
        ck_assert_uint_eq(CONTAINER_OF(rpc, struct request, rpc)->reply.code, 0);
        id = CONTAINER_OF(rpc, struct request, rpc)->reply.id;
    }
    return id;
}

static bool
publish_returns_id(uint64_t seq, const char *dedup, struct uuid expected)
{
    struct request *r = world_request(RPC_PUBLISH, 1);
    struct publish_parts parts = {.body = slice_from_text("x"), .dedup = slice_from_text(dedup)};
    r->publish.fields = message_fields_default();
    r->publish.producer.seq = seq;
    ck_assert(publish_set_parts(&r->publish, &parts));
    struct uuid id = id_in_reply(r);
    return uuid_compare(&id, &expected) == 0;
}

START_TEST(a_retry_of_an_imported_publish_is_a_duplicate)
{
    struct uuid producer = past_id(9);
    /* In the last run, the deduplication id would have expired without the correction. */
    queue.time_offset_ms = _i == 2 ? HOUR_MS : 0;
    uint64_t now_ms = w->b->clock.time_ms - queue.time_offset_ms;
    const struct import_frame frames[] = {
        {.type = IMPORT_PUBLISHED,
         .published = {.id = past_id(1), .received_ms = now_ms, .dedup = slice_from_text("once")}},
        {.type = IMPORT_PRODUCER, .producer = {producer, 1, now_ms, 4, 0}},
        {.type = IMPORT_PUBLISHED,
         .published = {.id = past_id(2),
                       .received_ms = now_ms,
                       .producer = uuid7_sequence(&producer),
                       .seq = 5}},
    };
    begin(&queue, 0);
    for (size_t i = 0; i < sizeof frames / sizeof frames[0]; i++)
        import_frame_put(&queue.frames, &frames[i]);
    finish(&queue);
    if (_i == 1)
        world_fail_over(w);
    struct request *login = world_login(w, 1, ROLE_PUBLISHER);
    login->login->has_producer = true;
    login->login->producer_id = producer;
    (void)id_in_reply(login);
    ck_assert(publish_returns_id(0, "once", past_id(1)));
    ck_assert(publish_returns_id(5, "", past_id(2)));
    ck_assert_uint_eq(world_queue(w)->counts.messages, 0);
    ck_assert(!publish_returns_id(6, "", past_id(2)));
    ck_assert_uint_eq(world_queue(w)->counts.messages, 1);
}
END_TEST

START_TEST(a_named_producer_needs_and_belongs_to_the_second_queue)
{
    struct import_frame frame = {.type = IMPORT_PRODUCER,
                                 .name = slice_from_text("demo.dlq"),
                                 .producer = {past_id(9), 1, w->b->clock.time_ms, 4, 0}};
    queue.is_dedicated = _i == 1;
    begin(&queue, 0);
    import_frame_put(&queue.frames, &frame);
    ck_assert_uint_eq(send_frames(&queue), queue.is_dedicated ? 0 : FAILURE_IMPORT_DATA);
    world_commit(w);
    ck_assert_uint_eq(world_queue(w)->producers.count, 0);
    struct queue *dlq = state_queue_by_name(w->state, frame.name);
    ck_assert(!queue.is_dedicated || !list_is_empty(&leader_queue_use(dlq)->idle_producers));
}
END_TEST

/* --- Topics --- */

START_TEST(a_topic_message_follows_the_imported_messages_after_a_failover)
{
    ck_assert_uint_eq(news_create_topic(&n), 0);
    begin(&queue, 2);
    put_binding(&queue.frames, 0);
    flush(&queue);
    world_fail_over(w);
    news_publish_many(&n, 1);
    put_message((struct message){.id = past_id(1)});
    put_message((struct message){.id = past_id(2)});
    finish(&queue);
    for (uint64_t order = 1; order <= 3; order++) {
        struct api_receipt_handle handle = receive(w);
        ck_assert_uint_eq(queue_message(world_queue(w), &handle.id)->order, order);
    }
}
END_TEST

START_TEST(a_position_and_an_archived_message_roll_back_exactly)
{
    begin(&topic, 2);
    put_position(&topic.frames, 1, PAST_MS);
    put_archived(&topic.frames, 1, 1, PAST_MS);
    flush(&topic);
    put_position(&topic.frames, 2, PAST_MS + 10);
    put_archived(&topic.frames, 2, 2, PAST_MS + 10);
    ck_assert_uint_eq(send_frames(&topic), 0);
    world_fail_over(w);
    ck_assert_pstr_eq(world_check(w), NULL);
}
END_TEST

START_TEST(an_archive_that_repeats_an_id_delivers_both_messages)
{
    begin(&topic, 3);
    put_position(&topic.frames, 1, PAST_MS);
    put_archived(&topic.frames, 1, 1, PAST_MS);
    put_archived(&topic.frames, 2, 2, PAST_MS);
    put_archived(&topic.frames, 3, 1, PAST_MS);
    finish(&topic);
    begin(&queue, 0);
    put_binding(&queue.frames, PAST_MS);
    finish(&queue);
    ck_assert_str_eq(news_consume(&n), "1 2 3");
}
END_TEST

/* Imports a topic with three messages, and a subscription whose next message is the first. */
static const struct subscription *
import_subscription(struct subscription_position position, const char *creator)
{
    begin(&topic, 3);
    put_position(&topic.frames, 1, PAST_MS);
    for (uint16_t i = 1; i <= 3; i++)
        put_archived(&topic.frames, i, i, PAST_MS + i);
    put_position(&topic.frames, 4, PAST_MS + 3);
    begin(&queue, 0);
    finish(&queue);
    const struct queue *news = state_queue_by_name(w->b->state, slice_from_text(TOPIC));
    struct import_frame frame = {
        .type = IMPORT_BINDING,
        .name = slice_from_text(TOPIC),
        .sequence = 1,
        .binding = {.queue = slice_from_text("demo"),
                    .id.b[UUID_SIZE - 1] = 1,
                    .position = position,
                    .creator = slice_from_text(creator)},
        .topic = {import_origin_ms(news), news->created_ms, 4, PAST_MS + 3, 0},
    };
    import_frame_put(&topic.frames, &frame);
    finish(&topic);
    return subscription_find(news, frame.binding.queue);
}

/* The subscription lagged from message 2 on when it was rewound to the time of message 3. */
START_TEST(an_imported_rewind_keeps_the_lag)
{
    struct subscription_position position = {.is_paused = true,
                                             .is_behind = true,
                                             .cursor.sequence = 1,
                                             .from_ms = PAST_MS + 3,
                                             .rewind = {.is_set = true, .origin.sequence = 2}};
    const struct subscription *sub = import_subscription(position, "");
    if (_i == 1)
        rewind_cancel(w->b, sub);
    broker_set_paused(w->b, sub, false);
    ck_assert_str_eq(news_consume(&n), "2 3");
}
END_TEST

/* Otherwise a message that is older than the queue's retention would expire when it is restored. */
START_TEST(an_export_restarts_the_retention_of_what_a_rewind_repeats)
{
    struct subscription_position position = {
        .is_paused = true, .is_behind = true, .rewind = {.is_set = true, .origin.sequence = 2}};
    const struct subscription *sub = import_subscription(position, "");
    uint8_t envelope[ENVELOPE_HEADER_BYTES] = {0};
    struct record_publish publish = {.id = past_id(1),
                                     .fields = fields_of_empty_body(PAST_MS),
                                     .envelope = slice_of(envelope, sizeof envelope)};
    struct bytes out = {0};
    struct stored_message copy;
    publish.fields.envelope_size = sizeof envelope;
    put_u64(envelope, (uint64_t)_i);
    subscription_put_copy(&out, sub, &publish, false, PAST_MS + HOUR_MS);
    ck_assert_int_eq(stored_message_decode(slice_of(out.data, out.size), 0, &copy), ST_OK);
    ck_assert_uint_eq(copy.message.delivery.renewed_secs, _i == 1 ? 3600 : 0);
    ck_assert_uint_eq(copy.message.fields.is_replayed, _i == 1);
    bytes_fini(&out);
}
END_TEST

START_TEST(an_imported_subscription_runs_without_its_key)
{
    const struct subscription *sub =
        import_subscription((struct subscription_position){.is_behind = true}, "gone");
    ck_assert(slice_equal_text(sub->fields.creator, "gone"));
    ck_assert_str_eq(news_consume(&n), "1 2 3");
}
END_TEST

/* A gap in the sequence numbers makes each message start a segment. */
START_TEST(an_archive_with_too_many_small_segments_is_rejected)
{
    const uint64_t messages = 20000;
    unsigned code = 0;
    begin(&topic, messages);
    for (uint64_t i = 1; i <= messages; i++) {
        put_position(&topic.frames, 2 * i, PAST_MS);
        put_archived(&topic.frames, 2 * i, (uint16_t)i, PAST_MS);
    }
    while (code == 0 && topic.progress.offset < topic.frames.size) {
        code = send_frames(&topic);
        ck_assert_uint_eq(topic.progress.waits_for, 0);
        world_commit(w);
    }
    ck_assert_uint_eq(code, FAILURE_IMPORT_DATA);
    /* An archive with the longest retention has a segment for each hour of a year. */
    ck_assert_uint_gt(topic.progress.messages, 366 * 24);
}
END_TEST

/* A subscription's lag can keep more hourly segments than archive-days allows. */
START_TEST(an_archive_with_two_years_of_hourly_segments_is_imported)
{
    const uint64_t hours = 2 * 365 * 24;
    const uint64_t first_ms = PAST_MS - hours * HOUR_MS;
    begin(&topic, hours);
    put_position(&topic.frames, 1, first_ms);
    for (uint64_t i = 1; i <= hours; i++)
        put_archived(&topic.frames, i, (uint16_t)i, first_ms + i * HOUR_MS);
    while (topic.progress.offset < topic.frames.size) {
        ck_assert_uint_eq(send_frames(&topic), 0);
        world_commit(w);
    }
    ck_assert_uint_eq(topic.progress.messages, hours);
}
END_TEST

/* The queue sends its binding after the first _i frames of the topic. */
START_TEST(a_queue_and_its_topic_can_be_imported_at_the_same_time)
{
    begin(&topic, 1);
    begin(&queue, 0);
    put_binding(&queue.frames, PAST_MS);
    for (int frame = 0; frame < 3; frame++) {
        if (frame == _i)
            ck_assert_uint_eq(send_frames(&queue), 0);
        if (frame == 1)
            put_archived(&topic.frames, 1, 1, PAST_MS);
        else
            put_position(&topic.frames, frame == 0 ? 1 : 2, PAST_MS);
        flush(&topic);
    }
    finish(&topic);
    finish(&queue);
    ck_assert_str_eq(news_consume(&n), "1");
}
END_TEST

/* --- Unread messages --- */

/* Returns a frame for a reader of "news", which has the messages 1 to 4. */
static struct import_frame
reader_frame(enum import_frame_type type, uint64_t sequence)
{
    struct import_frame frame = {.type = type,
                                 .name = slice_from_text(TOPIC),
                                 .topic = {.end_sequence = 5, .last_ms = PAST_MS},
                                 .sequence = sequence};
    if (type == IMPORT_BINDING)
        frame.binding = (struct subscription_fields){.queue = slice_from_text("demo"),
                                                     .id.b[UUID_SIZE - 1] = 1};
    return frame;
}

/* Imports "news" with the messages 3 and 4, and with a subscription that has read nothing. */
static void
import_news(void)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    begin(&topic, 2);
    put_position(&topic.frames, 3, PAST_MS);
    put_archived(&topic.frames, 3, 3, PAST_MS);
    put_archived(&topic.frames, 4, 4, PAST_MS);
    import_frame_put(&topic.frames, &binding);
    finish(&topic);
}

/* Imports "demo" with four unread messages. A failover rolls back each frame once. */
static void
import_unread(void)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    begin(&queue, 4);
    for (uint16_t i = 1; i <= 5; i++) {
        uint64_t offset = queue.frames.size;
        if (i < 5)
            put_message_in(&queue.frames, reader_frame(IMPORT_UNREAD, i),
                           (struct message){.id = past_id(i)});
        else
            import_frame_put(&queue.frames, &binding);
        ck_assert_uint_eq(send_frames(&queue), 0);
        world_fail_over(w);
        ck_assert_uint_eq(import_task_of(world_queue(w))->cursor.position, offset);
        queue.progress.next_offset = offset;
        flush(&queue);
    }
    finish(&queue);
}

static void
assert_delivers_unread_once(void)
{
    for (uint16_t i = 1; i <= 4; i++) {
        struct uuid id = past_id(i);
        news_advance(&n, 20);
        struct api_receipt_handle handle = receive(w);
        ck_assert_mem_eq(&handle.id, &id, sizeof id);
        ck_assert_uint_eq(delete_message(w, &handle), 0);
    }
    ck_assert_str_eq(news_consume(&n), "");
    ck_assert_uint_eq(news_subscription(&n, "demo")->fields.position.missed, 0);
}

START_TEST(unread_messages_arrive_once_despite_failovers)
{
    import_news();
    import_unread();
    ck_assert_uint_eq(queue.progress.messages, 2);
    assert_delivers_unread_once();
}
END_TEST

/* Imports "news" with all four messages and the subscription in `binding`. */
static void
import_all_news(struct import_frame binding)
{
    bytes_clear(&topic.frames);
    begin(&topic, 4);
    put_position(&topic.frames, 1, PAST_MS);
    for (uint16_t i = 1; i <= 4; i++)
        put_archived(&topic.frames, i, i, PAST_MS);
    put_position(&topic.frames, 5, binding.topic.last_ms);
    import_frame_put(&topic.frames, &binding);
    finish(&topic);
}

static void
delete_news(void)
{
    uint64_t batch;
    ck_assert_int_eq(broker_delete_queue(w->b, slice_from_text(TOPIC), &batch), ST_OK);
}

START_TEST(a_queue_remembers_many_missing_topics)
{
    char name[32];
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    for (int i = 0; i < 20; i++) {
        (void)snprintf(name, sizeof name, TOPIC "%d", i);
        binding.name = slice_from_text(name);
        import_frame_put(&queue.frames, &binding);
    }
    begin(&queue, 4);
    flush(&queue);
    import_unread();
    import_news();
    assert_delivers_unread_once();
}
END_TEST

/* The topic returns from the same backup, from one that may have other messages under the same
 * numbers, after the subscription has missed a message, or with an earlier subscription. */
START_TEST(a_restored_topic_skips_only_what_its_queue_has_received)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    begin(&queue, 0);
    finish(&queue);
    import_all_news(binding);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
    struct subscription_position position = news_subscription(&n, "demo")->fields.position;
    position.missed = _i == 2;
    subscription_move(w->b, news_subscription(&n, "demo"), &position, true);
    world_commit(w);
    delete_news();
    world_fail_over(w);
    ck_assert_ptr_null(world_queue(w)->metadata);
    delete_news();
    world_commit(w);
    (void)news_check_snapshot(&n);
    binding.topic.last_ms += _i == 1;
    binding.binding.id.b[0] = _i == 3;
    import_all_news(binding);
    ck_assert_str_eq(news_consume(&n), _i == 0 ? "" : "1 2 3 4");
    ck_assert_ptr_null(world_queue(w)->metadata);
}
END_TEST

/* The rest of the metadata is at its limit. The bookmarks are from deletions or from an import. */
START_TEST(a_new_bookmark_replaces_the_oldest_at_the_limit)
{
    static const char large[METADATA_BYTES - METADATA_ENTRY_HEADER_BYTES - 1];
    struct bookmark bookmark = {.sequence = 1, .is_imported = _i == 1};
    uint64_t max = bookmark.is_imported ? BOOKMARKS_MAX : BOOKMARKS_DELETED_MAX;
    struct bytes map = {0};
    metadata_put(&map, &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text("P"),
                                                slice_of(large, sizeof large)});
    struct queue q = {.metadata = blob_copy(slice_of(map.data, map.size))};
    for (; bookmark.key <= max; bookmark.key++) {
        bytes_clear(&map);
        bookmark_edit(&q, &bookmark, &map);
        blob_put(q.metadata);
        q.metadata = blob_copy(slice_of(map.data, map.size));
    }
    ck_assert(metadata_is_valid(blob_slice(q.metadata)));
    ck_assert(!bookmark_find(&q, 0, &bookmark));
    ck_assert(bookmark_find(&q, 1, &bookmark) && bookmark_find(&q, max, &bookmark));
    blob_put(q.metadata);
    bytes_fini(&map);
}
END_TEST

/* The backup is from the same cluster, from the original of this restored cluster, or from a second
 * cluster that was restored in the same way. */
START_TEST(a_bookmark_does_not_apply_to_a_backup_of_another_cluster)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    begin(&queue, 0);
    finish(&queue);
    import_all_news(binding);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
    binding.topic.created_ms = news_queue(&n, "news")->created_ms;
    binding.topic.last_ms++;
    struct state *states[] = {w->state, w->other};
    for (int i = 0; i < 2 && _i > 0; i++)
        bookmark_renumber(states[i], state_queue_by_name(states[i], binding.name));
    struct bytes map = {0};
    if (_i == 2)
        bytes_put_slice(&map, metadata_slice(news_queue(&n, "news")->metadata));
    topic.metadata = slice_of(map.data, map.size);
    delete_news();
    import_all_news(binding);
    bytes_fini(&map);
    ck_assert_str_eq(news_consume(&n), _i > 0 ? "1 2 3 4" : "");
}
END_TEST

START_TEST(a_topic_from_another_backup_than_its_queue_skips_nothing)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    import_frame_put(&queue.frames, &binding);
    begin(&queue, 0);
    finish(&queue);
    binding.topic.last_ms++;
    import_all_news(binding);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
}
END_TEST

START_TEST(an_import_waits_for_memory_for_its_bookmark)
{
    struct import_frame frame = reader_frame(IMPORT_UNREAD, 2);
    frame.unread = UNREAD_HELD;
    put_message_in(&queue.frames, frame, (struct message){.id = past_id(2)});
    frame = reader_frame(IMPORT_BINDING, 2);
    import_frame_put(&queue.frames, &frame);
    begin(&queue, 1);
    w->b->memory.has_pressure = true;
    ck_assert_uint_eq(send_frames(&queue), 0);
    ck_assert_uint_eq(queue.progress.waits_for, FAILURE_NO_MEMORY);
    ck_assert_ptr_null(world_queue(w)->metadata);
    w->b->memory.has_pressure = false;
    finish(&queue);
    ck_assert(bookmarks_await_topic(world_queue(w)));
    const struct queue *replicated = state_queue(w->other, world_queue(w)->number);
    ck_assert_uint_eq(import_task_of(replicated)->remaining[REMAINING_ARCHIVED], 3);
}
END_TEST

START_TEST(a_deletion_leaves_no_bookmark_in_a_full_pool)
{
    begin(&queue, 0);
    finish(&queue);
    import_all_news(reader_frame(IMPORT_BINDING, 1));
    uint64_t budget_bytes = w->b->memory.budget_bytes;
    w->b->memory.budget_bytes = 1;
    delete_news();
    w->b->memory.budget_bytes = budget_bytes;
    world_commit(w);
    ck_assert_ptr_null(world_queue(w)->metadata);
}
END_TEST

START_TEST(only_a_move_makes_an_attaching_client_reconnect)
{
    struct uuid move = past_id(1);
    queue.move = _i == 1 ? &move : NULL;
    begin(&queue, 0);
    world_fail_over(w);
    ck_assert_uint_eq(fence_check_attach(world_queue(w)),
                      _i == 1 ? FAILURE_MOVING : FAILURE_RESTORING);
}
END_TEST

START_TEST(a_disk_shortage_does_not_trim_an_archive_during_its_import)
{
    begin(&topic, 1001);
    put_position(&topic.frames, 1, PAST_MS);
    for (uint16_t i = 1; i <= 1000; i++)
        put_archived(&topic.frames, i, i, PAST_MS);
    flush(&topic);
    broker_set_free_space(w->b, STORE_ARCHIVE, (struct disk_space){1000, .margin_bytes = 1});
    news_advance(&n, 20);
    ck_assert_uint_eq(broker_trimmed_bytes(w->b), 0);
    put_archived(&topic.frames, 1001, 1001, PAST_MS);
    ck_assert_uint_eq(send_frames(&topic), 0);
    ck_assert_uint_ne(topic.progress.waits_for, 0);
    broker_set_free_space(w->b, STORE_ARCHIVE, (struct disk_space){0});
    finish(&topic);
}
END_TEST

/* The lag is older than archive-days. In the second run, it is in a spool. */
START_TEST(an_imported_topic_keeps_the_lag_until_its_subscription_arrives)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    binding.binding.position.is_behind = binding.binding.position.is_paused = true;
    world_tick(w, 8 * DAY_MS);
    begin(&queue, 0);
    finish(&queue);
    topic.lacks_archive = _i == 1;
    begin(&topic, 4);
    put_position(&topic.frames, 1, PAST_MS);
    for (uint16_t i = 1; i <= 4; i++)
        put_archived(&topic.frames, i, i, PAST_MS);
    flush(&topic);
    world_tick(w, HOUR_MS);
    import_frame_put(&topic.frames, &binding);
    finish(&topic);
    broker_set_paused(w->b, news_subscription(&n, "demo"), false);
    ck_assert_str_eq(news_consume(&n), "1 2 3 4");
}
END_TEST

START_TEST(a_spool_is_not_abandoned_before_its_import_ends)
{
    topic.lacks_archive = true;
    begin(&topic, 1000);
    put_position(&topic.frames, 1, PAST_MS);
    for (uint16_t i = 1; i <= 1000; i++)
        put_archived(&topic.frames, i, i, PAST_MS);
    flush(&topic);
    uint64_t size_bytes = topic_archive_bytes(news_queue(&n, "news")->topic);
    broker_set_free_space(w->b, STORE_ARCHIVE,
                          (struct disk_space){2 * (int64_t)size_bytes, .margin_bytes = 1});
    news_advance(&n, 20);
    ck_assert_uint_eq(broker_trimmed_bytes(w->b), 0);
}
END_TEST

START_TEST(unread_messages_that_expire_before_the_binding_arrives_are_not_skipped)
{
    struct import_frame binding = reader_frame(IMPORT_BINDING, 1);
    import_news();
    world_tick(w, 7 * DAY_MS - 2 * HOUR_MS);
    begin(&queue, 4);
    for (uint16_t i = 1; i <= 4; i++)
        put_message_in(&queue.frames, reader_frame(IMPORT_UNREAD, i),
                       (struct message){.id = past_id(i)});
    flush(&queue);
    world_tick(w, 2 * HOUR_MS);
    import_frame_put(&queue.frames, &binding);
    finish(&queue);
    assert_delivers_unread_once();
}
END_TEST

START_TEST(a_lag_that_does_not_fit_in_memory_asks_for_its_topic)
{
    struct import_frame frame = {.type = IMPORT_UNREAD,
                                 .name = slice_from_text(TOPIC),
                                 .sequence = 1,
                                 .topic = {PAST_MS, PAST_MS, 2, PAST_MS, 0}};
    begin(&queue, 1);
    put_message_in(&queue.frames, frame, (struct message){.id = past_id(1)});
    broker_set_memory(w->b, false);
    ck_assert_uint_eq(send_frames(&queue), 0);
    ck_assert(queue.progress.needs_topic);
    broker_set_memory(w->b, true);
    flush(&queue);
    ck_assert(!queue.progress.needs_topic);
}
END_TEST

Suite *
suite_import(void)
{
    Suite *suite = suite_create("import");
    TCase *tc = tcase_create("import");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, a_huge_delivery_count_or_a_zero_id_is_rejected, 0, 2);
    tcase_add_test(tc, a_lag_that_does_not_fit_in_memory_asks_for_its_topic);
    tcase_add_loop_test(tc, an_import_adds_the_time_offset_up_to_the_age_of_the_backup, 0, 2);
    tcase_add_test(tc, a_replay_allows_for_the_time_offset_of_an_imported_archive);
    tcase_add_loop_test(tc, a_past_offset_widens_only_earlier_ranges_and_is_exported_again, 0, 2);
    tcase_add_test(tc, a_past_offset_cannot_end_in_the_future);
    tcase_add_loop_test(tc, an_imported_archive_does_not_age_by_its_time_offset, 0, 2);
    tcase_add_loop_test(tc, only_a_move_keeps_the_lease_number_which_can_wrap_around, 0, 2);
    tcase_add_loop_test(tc, an_import_protects_the_last_messages_of_a_source_whose_clock_is_ahead,
                        0, 2);
    tcase_add_test(tc, dead_letters_with_one_id_from_two_missing_queues_both_return);
    tcase_add_test(tc, many_messages_with_one_id_do_not_get_consecutive_ids);
    tcase_add_loop_test(tc, the_note_about_an_unusable_dead_letter_queue_gives_the_reason, 0, 4);
    tcase_add_test(tc, a_queue_whose_dead_letter_queue_was_deleted_still_lacks_it);
    tcase_add_test(tc, partial_frames_of_other_imports_are_discarded_at_the_memory_limit);
    tcase_add_test(tc, imported_producers_stay_within_their_pool);
    tcase_add_test(tc, an_import_raises_a_length_limit_that_would_drop_its_messages);
    tcase_add_loop_test(tc, an_import_waits_while_the_node_is_full, 0, 2);
    tcase_add_loop_test(tc, a_retry_of_an_imported_publish_is_a_duplicate, 0, 3);
    tcase_add_loop_test(tc, a_named_producer_needs_and_belongs_to_the_second_queue, 0, 2);
    tcase_add_test(tc, a_topic_message_follows_the_imported_messages_after_a_failover);
    tcase_add_test(tc, a_position_and_an_archived_message_roll_back_exactly);
    tcase_add_test(tc, an_archive_that_repeats_an_id_delivers_both_messages);
    tcase_add_loop_test(tc, an_imported_rewind_keeps_the_lag, 0, 2);
    tcase_add_loop_test(tc, an_export_restarts_the_retention_of_what_a_rewind_repeats, 1, 3);
    tcase_add_test(tc, an_imported_subscription_runs_without_its_key);
    tcase_add_test(tc, an_archive_with_too_many_small_segments_is_rejected);
    tcase_add_test(tc, an_archive_with_two_years_of_hourly_segments_is_imported);
    tcase_add_loop_test(tc, a_queue_and_its_topic_can_be_imported_at_the_same_time, 0, 3);
    tcase_add_test(tc, unread_messages_arrive_once_despite_failovers);
    tcase_add_test(tc, a_queue_remembers_many_missing_topics);
    tcase_add_loop_test(tc, a_restored_topic_skips_only_what_its_queue_has_received, 0, 4);
    tcase_add_test(tc, a_topic_from_another_backup_than_its_queue_skips_nothing);
    tcase_add_test(tc, an_import_waits_for_memory_for_its_bookmark);
    tcase_add_test(tc, a_deletion_leaves_no_bookmark_in_a_full_pool);
    tcase_add_loop_test(tc, a_new_bookmark_replaces_the_oldest_at_the_limit, 0, 2);
    tcase_add_loop_test(tc, only_a_move_makes_an_attaching_client_reconnect, 0, 2);
    tcase_add_loop_test(tc, a_bookmark_does_not_apply_to_a_backup_of_another_cluster, 0, 3);
    tcase_add_test(tc, a_disk_shortage_does_not_trim_an_archive_during_its_import);
    tcase_add_loop_test(tc, an_imported_topic_keeps_the_lag_until_its_subscription_arrives, 0, 2);
    tcase_add_test(tc, a_spool_is_not_abandoned_before_its_import_ends);
    tcase_add_test(tc, unread_messages_that_expire_before_the_binding_arrives_are_not_skipped);
    suite_add_tcase(suite, tc);
    return suite;
}
