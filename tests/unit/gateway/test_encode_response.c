/* Tests that replies and pushes from the leader survive encoding and decoding. Samples
 * are compared byte for byte after their pointers have been checked and made equal. */
#include "base/mem.h"
#include "round_trip.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/transaction.h"
#include "suites.h"

#include <string.h>

#define BODY "body, key, attributes, envelope"

static const struct uuid id = {.b = {1, 2, 3, 4, 5, 6, 0x77, 8, 0x89, [15] = 16}};
static const struct message_fields fields = {
    1, 0, 2, 3, FORM_SNS, 1, 1, RANK_ASCENDING, 0, 4, 6, 5, 12, 5, 3, 2, 16, 1, 1, 8};
static const struct dead_letter_info dead_letter = {"attempts", 17, 18};

static struct codec writer, reader;
static struct codec_words words;
static struct codec_message in_state;
static struct blob *body;
static struct bytes out;

static struct codec_message
find_cb(void *ctx, const struct uuid *wanted)
{
    (void)ctx;
    return uuid_compare(wanted, &id) == 0 ? in_state : (struct codec_message){0};
}

static void
set_up(void)
{
    writer = (struct codec){0};
    reader = (struct codec){.words = &words, .find_cb = find_cb};
    body = blob_copy(slice_from_text(BODY));
    in_state = (struct codec_message){0};
}

static void
tear_down(void)
{
    blob_put(writer.last_body);
    blob_put(reader.last_body);
    ck_assert_uint_eq(body->refs, 1);
    blob_put(body);
    bytes_fini(&out);
}

static struct encoded_msg
put(struct rpc_msg *rpc)
{
    bytes_clear(&out);
    struct encoded_msg encoded = round_trip_encode(&writer, &out, encode_response, rpc);
    expect_version_1(&encoded);
    return encoded;
}

/* Encodes a reply and decodes it into the pending request. First checks that every
 * truncation is rejected. */
static void
reply(struct rpc_msg *replied, struct rpc_msg *pending)
{
    replied->seq = pending->seq = 0xfedcba98;
    struct encoded_msg encoded = put(replied);
    ck_assert_uint_eq(encoded_seq(&encoded), pending->seq);
    for (struct encoded_msg truncated = encoded; truncated.fields.size-- > 0;)
        ck_assert_int_eq(decode_reply(&reader, &truncated, pending), ST_INVALID);
    ck_assert_int_eq(decode_reply(&reader, &encoded, pending), ST_OK);
}

static void *
push_round_trip(struct rpc_msg *sent)
{
    struct rpc_msg *decoded = NULL;
    struct encoded_msg encoded = put(sent);
    for (struct encoded_msg truncated = encoded; truncated.fields.size-- > 0;) {
        struct codec other = {.words = &words, .find_cb = find_cb};
        ck_assert_int_eq(decode_push(&other, &truncated, &decoded), ST_INVALID);
        blob_put(other.last_body);
    }
    ck_assert_int_eq(decode_push(&reader, &encoded, &decoded), ST_OK);
    ck_assert(decoded->kind == sent->kind && decoded->conn == sent->conn);
    return decoded;
}

static void
same_name(const char **decoded, const char *original)
{
    ck_assert_pstr_eq(*decoded, original);
    *decoded = original;
}

static void
same_blob(struct blob **decoded, struct blob *original)
{
    ck_assert(slice_equal(blob_slice(*decoded), blob_slice(original)));
    blob_put(*decoded);
    *decoded = blob_get(original);
}

/* Allocates an array of integers with arbitrary non-zero bytes. */
static void *
numbers_new(size_t size_bytes)
{
    uint8_t *bytes = mem_alloc(size_bytes);
    for (size_t i = 0; i < size_bytes; i++)
        bytes[i] = (uint8_t)(i + 1);
    return bytes;
}

/* --- Replies --- */

static struct request *
request_of(enum rpc_kind kind, enum reply_shape shape)
{
    struct request *r = request_new(kind, 7, slice_of(NULL, 0));
    r->reply.shape = shape;
    if (kind == RPC_TRANSACTION)
        r->transaction = transaction_new();
    if (kind == RPC_BATCH)
        r->batch = client_batch_new(false, 2);
    return r;
}

static struct request *
reply_to(struct request *r)
{
    struct request *pending = request_of(r->rpc.kind, REPLY_STATUS);
    if (r->rpc.kind == RPC_SETTLE)
        pending->settle.id = id;
    reply(&r->rpc, &pending->rpc);
    return pending;
}

/* Compares two replies, except for the data that they point to, and frees both
 * requests. */
static void
expect_reply(struct request *decoded, struct request *original)
{
    struct reply plain;
    memcpy(&plain, &decoded->reply, sizeof plain);
    plain.rows = original->reply.rows;
    plain.history = original->reply.history;
    plain.config = original->reply.config;
    plain.history_report = original->reply.history_report;
    ck_assert_mem_eq(&plain, &original->reply, sizeof plain);
    rpc_free(&decoded->rpc);
    rpc_free(&original->rpc);
}

START_TEST(an_error_reply_of_any_kind_round_trips)
{
    struct request *r = request_of((enum rpc_kind)_i, REPLY_STATUS);
    r->reply.code = FAILURE_READ_ONLY;
    r->reply.after = AFTER_LOGOUT;
    r->reply.number = UINT64_MAX;
    /* SETTING_COUNT stands for the read-only value messages-memory-used. */
    r->reply.setting = SETTING_COUNT;
    expect_reply(reply_to(r), r);
}
END_TEST

START_TEST(an_id_reply_of_any_kind_round_trips)
{
    struct request *r = request_of((enum rpc_kind)_i, REPLY_ID);
    r->reply.id = id;
    if (_i == RPC_SETTLE)
        r->settle.id = id;
    if (_i == RPC_LOGIN)
        r->login->login_token = (struct login_token){
            .queue = 3, .generation = UINT32_MAX, .producer = 5, .producer_generation = 6};
    struct request *decoded = reply_to(r);
    ck_assert(_i != RPC_LOGIN || (decoded->login->login_token.queue == 3 &&
                                  decoded->login->login_token.producer == 5 &&
                                  decoded->login->login_token.producer_generation == 6 &&
                                  decoded->login->login_token.generation == UINT32_MAX));
    ck_assert_mem_eq(&r->reply.id, &id, sizeof id);
    expect_reply(decoded, r);
}
END_TEST

START_TEST(a_message_and_a_list_round_trip)
{
    struct request *r = request_of(RPC_ADMIN, _i == 0 ? REPLY_MESSAGE : REPLY_LIST);
    struct message_view *v = r->reply.rows = mem_calloc(1, sizeof *v);
    r->reply.row_count = 1;
    r->reply.id = v->id = id;
    v->fields = fields;
    v->is_damaged = true;
    if (_i == 0) {
        v->body = blob_get(body);
        memcpy(&v->dead_letter, &dead_letter, sizeof dead_letter);
    } else if (_i == 1) {
        r->reply.is_detailed = r->reply.has_names = r->reply.has_more = true;
        v->name = blob_get(body);
        v->dead_reason = "nack";
        v->dead_text = blob_get(body);
        v->dead_ms = 19;
    }
    struct request *decoded = reply_to(r);
    same_name(&decoded->reply.rows->dead_letter.reason, v->dead_letter.reason);
    same_name(&decoded->reply.rows->dead_reason, v->dead_reason);
    if (_i < 2)
        same_blob(_i == 0 ? &decoded->reply.rows->body : &decoded->reply.rows->dead_text, body);
    if (_i == 1)
        same_blob(&decoded->reply.rows->name, body);
    ck_assert_mem_eq(decoded->reply.rows, v, sizeof *v);
    expect_reply(decoded, r);
}
END_TEST

START_TEST(statistics_and_settings_round_trip)
{
    static const struct stats_row_view rows[] = {{1, {2, [8] = 3}, 1}, {4, {5, 6}, 0}};
    size_t config_bytes = (SETTING_BASE_COUNT + 1) * sizeof(uint64_t);
    struct request *r = request_of(RPC_ADMIN, REPLY_LIVESTATS);
    for (unsigned i = 0; i < STATS_COLUMNS; i++)
        r->reply.live[i] = UINT64_MAX - i;
    r->reply.history = mem_copy(rows, sizeof rows);
    r->reply.row_count = 2;
    r->reply.config = numbers_new(config_bytes);
    struct request *decoded = reply_to(r);
    ck_assert_mem_eq(decoded->reply.history, rows, sizeof rows);
    ck_assert_mem_eq(decoded->reply.config, r->reply.config, config_bytes);
    expect_reply(decoded, r);
}
END_TEST

START_TEST(a_history_report_round_trips)
{
    static const struct history_report sample = {
        {{1}}, "held", 2, 3, 4, 3, "why", HISTORY_REPORT_MAX, {{5, 6, "returned", "nack"}}};
    struct request *r = request_of(RPC_ADMIN, REPLY_MESSAGE_HISTORY);
    r->reply.history_report = mem_copy(&sample, sizeof sample);
    struct request *decoded = reply_to(r);
    struct history_report *s = decoded->reply.history_report;
    same_name(&s->state, sample.state);
    for (unsigned i = 0; i < HISTORY_REPORT_MAX; i++) {
        same_name(&s->events[i].name, sample.events[i].name);
        same_name(&s->events[i].reason, sample.events[i].reason);
    }
    ck_assert_mem_eq(s, &sample, sizeof sample);
    expect_reply(decoded, r);
}
END_TEST

START_TEST(a_command_reply_round_trips)
{
    struct request *r = request_of(RPC_ADMIN, REPLY_MEMBERS);
    bytes_put_text(&r->admin->members, "\"a\":1");
    struct request *decoded = reply_to(r);
    ck_assert_uint_eq(decoded->admin->members.size, 5);
    ck_assert_mem_eq(decoded->admin->members.data, "\"a\":1", 5);
    expect_reply(decoded, r);
}
END_TEST

/* --- Replies to API requests --- */

static struct api_request *
api_request_of(enum api_operation operation)
{
    return api_request_new(operation, 7, slice_from_text("demo"),
                           operation < API_QUEUE_CREATE ? 2 : 0);
}

static void
free_requests(struct api_request *decoded, struct api_request *original)
{
    rpc_free(&decoded->rpc);
    rpc_free(&original->rpc);
}

START_TEST(api_results_round_trip)
{
    static const struct api_result sent[] = {{FAILURE_BODY_SIZE, {{1}}, 2, 3, 0, 0},
                                             {0, {{4}}, 5, 6, 0, 0}};
    static const struct api_result settled[] = {{.code = FAILURE_GONE},
                                                {.until_ms = 7, .lease = 8}};
    enum api_operation operation = _i == 0 ? API_SEND : _i == 1 ? API_DELETE : API_EXTEND;
    struct api_request *original = api_request_of(operation), *decoded = api_request_of(operation);
    original->code = FAILURE_NO_QUEUE;
    memcpy(original->results, _i == 0 ? sent : settled, sizeof sent);
    reply(&original->rpc, &decoded->rpc);
    ck_assert_uint_eq(decoded->code, FAILURE_NO_QUEUE);
    ck_assert_mem_eq(decoded->results, original->results, sizeof sent);
    free_requests(decoded, original);
}
END_TEST

static struct api_request *
received_two(enum api_operation operation)
{
    struct api_request *api_request = api_request_of(operation);
    api_request->flags = API_BROWSES;
    api_request->messages =
        mem_calloc(api_request->message_count = 2, sizeof *api_request->messages);
    for (struct api_message *m = api_request->messages; m < api_request->messages + 2; m++) {
        m->handle = (struct api_receipt_handle){id, 20};
        /* Only the second message has an id that exists in the receiver's state. */
        m->handle.id.b[0] ^= m == api_request->messages;
        m->body = blob_get(body);
        m->fields = fields;
        m->deliveries = 21;
        m->sequence = uuid7_sequence(&m->handle.id);
        m->first_ms = 22;
        m->until_ms = 23;
        memset(m->source_queue, 'o', API_NAME_BYTES);
        memcpy(&m->dead_letter, &dead_letter, sizeof dead_letter);
    }
    return api_request;
}

START_TEST(received_messages_round_trip)
{
    struct api_request *original = received_two((enum api_operation)_i),
                       *decoded = api_request_of(original->operation);
    reply(&original->rpc, &decoded->rpc);
    ck_assert(decoded->message_count == 2 && decoded->flags == API_BROWSES);
    for (unsigned i = 0; i < 2; i++) {
        same_blob(&decoded->messages[i].body, body);
        same_name(&decoded->messages[i].dead_letter.reason, dead_letter.reason);
    }
    ck_assert_mem_eq(decoded->messages, original->messages, 2 * sizeof *original->messages);
    free_requests(decoded, original);
}
END_TEST

START_TEST(a_received_message_that_the_node_lacks_is_omitted)
{
    struct api_request *original = received_two(API_RECEIVE),
                       *decoded = api_request_of(API_RECEIVE);
    writer.uses_body_refs = true;
    struct encoded_msg encoded = put(&original->rpc);
    ck_assert_int_eq(decode_reply(&reader, &encoded, &decoded->rpc), ST_AGAIN);
    ck_assert_uint_eq(decoded->message_count, 0);
    in_state = (struct codec_message){body, &fields};
    ck_assert_int_eq(decode_reply(&reader, &encoded, &decoded->rpc), ST_AGAIN);
    ck_assert_uint_eq(decoded->message_count, 1);
    same_name(&decoded->messages->dead_letter.reason, dead_letter.reason);
    ck_assert_mem_eq(decoded->messages, &original->messages[1], sizeof *original->messages);
    free_requests(decoded, original);
}
END_TEST

START_TEST(queue_and_task_descriptions_round_trip)
{
    static const struct api_queue info = {
        {1, [SETTING_MAX_PRIORITY] = UINT64_MAX}, "other", 2, 3, 4, 5, 6, 7, 8, 9};
    static const struct queue_task tasks[2] = {{{{1}},
                                                TASK_DRY_REPLAY,
                                                TASK_FAILED,
                                                2,
                                                3,
                                                {0, 0},
                                                4,
                                                5,
                                                6,
                                                .total = 7,
                                                .before_ms = 8,
                                                .target_name = "to"}};
    struct api_request *original = api_request_of((enum api_operation)_i),
                       *decoded = api_request_of(original->operation);
    original->is_new = original->has_more = true;
    bytes_put_text(&original->names, "\1a");
    original->info = mem_copy(&info, sizeof info);
    original->listed_count = original->operation == API_QUEUE_LIST;
    original->tasks = mem_copy(tasks, sizeof tasks);
    original->task_count = 2;
    reply(&original->rpc, &decoded->rpc);
    ck_assert(decoded->is_new && decoded->has_more && decoded->task_count == 2);
    ck_assert(decoded->names.size == 2 && memcmp(decoded->names.data, "\1a", 2) == 0);
    ck_assert_mem_eq(decoded->info, &info, sizeof info);
    ck_assert_mem_eq(decoded->tasks, tasks, sizeof tasks);
    free_requests(decoded, original);
}
END_TEST

/* --- Pushes --- */

static struct dead_delivery
delivery_of(bool is_presettled)
{
    return (struct dead_delivery){{{.conn = 7, .kind = RPC_DELIVERY, .seq = is_presettled ? 24 : 0},
                                   id,
                                   true,
                                   true,
                                   is_presettled,
                                   true,
                                   true,
                                   is_presettled,
                                   !is_presettled,
                                   is_presettled ? id : (struct uuid){{0}},
                                   body,
                                   fields,
                                   25,
                                   body->size + DELIVERY_EXTRA_BYTES},
                                  dead_letter};
}

/* Checks the round trip of a delivery and returns its encoded size. */
static size_t
expect_delivery(struct dead_delivery sample)
{
    struct delivery *original = &sample.delivery, *decoded = push_round_trip(&original->rpc);
    const struct dead_letter_info *d = delivery_dead_letter(decoded);
    ck_assert_uint_eq(decoded->rpc.seq, original->rpc.seq);
    ck_assert(decoded->has_id && uuid_compare(&decoded->id, &id) == 0);
    ck_assert(decoded->is_presettled == original->is_presettled && decoded->was_acquired &&
              decoded->deliveries == 25);
    ck_assert(decoded->is_browsed == original->is_browsed &&
              uuid_compare(&decoded->position, &original->position) == 0);
    ck_assert(decoded->is_returned == original->is_returned);
    ck_assert_uint_eq(decoded->charge_bytes, original->charge_bytes);
    ck_assert_mem_eq(&decoded->fields, &original->fields, sizeof fields);
    ck_assert(slice_equal(blob_slice(decoded->body), blob_slice(body)));
    ck_assert_str_eq(d->reason, dead_letter.reason);
    ck_assert(d->at_ms == dead_letter.at_ms && d->deliveries == dead_letter.deliveries);
    rpc_free(&decoded->rpc);
    return out.size;
}

START_TEST(consecutive_deliveries_carry_a_shared_body_once)
{
    size_t first_bytes = expect_delivery(delivery_of(_i == 1));
    ck_assert_uint_le(expect_delivery(delivery_of(_i == 1)), first_bytes - body->size);
}
END_TEST

START_TEST(a_durable_body_is_sent_by_reference_and_awaited)
{
    struct dead_delivery d = delivery_of(false);
    struct message_fields earlier = fields;
    struct rpc_msg *decoded = NULL;
    writer.uses_body_refs = true;
    struct encoded_msg encoded = put(&d.delivery.rpc);
    ck_assert_ptr_null(memmem(out.data, out.size, BODY, 4));
    ck_assert_int_eq(decode_push(&reader, &encoded, &decoded), ST_AGAIN);
    earlier.is_replayed = 0;
    in_state = (struct codec_message){body, &earlier};
    ck_assert_int_eq(decode_push(&reader, &encoded, &decoded), ST_AGAIN);
    in_state.fields = &fields;
    (void)expect_delivery(d);
}
END_TEST

START_TEST(a_body_that_no_state_has_is_sent_inline)
{
    struct dead_delivery d = delivery_of(_i == 1);
    d.delivery.fields.durability = _i == 1;
    writer.uses_body_refs = true;
    (void)expect_delivery(d);
}
END_TEST

START_TEST(all_other_pushes_round_trip)
{
    struct revocation revocation = {{.kind = RPC_REVOCATION}, id, REVOKED_TIMED_OUT, false};
    struct drained drained = {{.kind = RPC_DRAINED}, UINT64_MAX, 0, 7};
    struct push push = {{.kind = RPC_PUSH}, .live = {1, [STATS_COLUMNS - 1] = 2}};
    struct revocation *n = push_round_trip(&revocation.rpc);
    struct drained *d = push_round_trip(&drained.rpc);
    struct push *live = push_round_trip(&push.rpc);
    bytes_put_text(&push.event, "{}");
    push.event_number = 3;
    struct push *event = push_round_trip(&push.rpc);
    ck_assert(n->cause == REVOKED_TIMED_OUT && uuid_compare(&n->id, &id) == 0 &&
              d->drain == UINT64_MAX);
    ck_assert_mem_eq(live->live, push.live, sizeof push.live);
    ck_assert(live->event.size == 0 && event->event.size == 2 && event->event_number == 3);
    void *all[] = {n,
                   d,
                   live,
                   event,
                   push_round_trip(&(struct rpc_msg){.kind = RPC_PROBE}),
                   push_round_trip(&(struct rpc_msg){.kind = RPC_CLOSE}),
                   push_round_trip(&(struct rpc_msg){.kind = RPC_CLOSED})};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        rpc_free(all[i]);
    bytes_fini(&push.event);
}
END_TEST

START_TEST(invalid_replies_and_pushes_are_rejected)
{
    struct dead_delivery d = delivery_of(false);
    struct request *r = request_of(RPC_LOGOUT, REPLY_LOGOUT);
    struct rpc_msg *decoded = NULL;
    /* The body size is set to that of the entire blob, which leaves no space for the
     * message key. */
    d.delivery.fields.body_size = body->size;
    struct encoded_msg encoded = put(&d.delivery.rpc);
    ck_assert_int_eq(decode_push(&reader, &encoded, &decoded), ST_INVALID);
    encoded = put(&(struct rpc_msg){.kind = RPC_REATTACH});
    ck_assert_int_eq(decode_push(&reader, &encoded, &decoded), ST_INVALID);
    encoded = put(&r->rpc);
    r->rpc.kind = RPC_REFUSED;
    ck_assert_int_eq(decode_reply(&reader, &encoded, &r->rpc), ST_INVALID);
    rpc_free(&r->rpc);
}
END_TEST

Suite *
encode_response_suite(void)
{
    Suite *s = suite_create("encode_response");
    TCase *t = tcase_create("encode_response");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_loop_test(t, an_error_reply_of_any_kind_round_trips, 0, RPC_API_REQUEST);
    tcase_add_loop_test(t, an_id_reply_of_any_kind_round_trips, 0, RPC_API_REQUEST);
    tcase_add_loop_test(t, a_message_and_a_list_round_trip, 0, 3);
    tcase_add_test(t, statistics_and_settings_round_trip);
    tcase_add_test(t, a_history_report_round_trips);
    tcase_add_test(t, a_command_reply_round_trips);
    tcase_add_loop_test(t, api_results_round_trip, 0, 3);
    tcase_add_loop_test(t, received_messages_round_trip, API_RECEIVE, API_PEEK + 1);
    tcase_add_test(t, a_received_message_that_the_node_lacks_is_omitted);
    tcase_add_loop_test(t, queue_and_task_descriptions_round_trip, API_QUEUE_CREATE,
                        API_UNBIND + 1);
    tcase_add_loop_test(t, consecutive_deliveries_carry_a_shared_body_once, 0, 2);
    tcase_add_test(t, a_durable_body_is_sent_by_reference_and_awaited);
    tcase_add_loop_test(t, a_body_that_no_state_has_is_sent_inline, 0, 2);
    tcase_add_test(t, all_other_pushes_round_trip);
    tcase_add_test(t, invalid_replies_and_pushes_are_rejected);
    suite_add_tcase(s, t);
    return s;
}
