/* Items that come from the leader. As in test_up.c, samples are compared as bytes, once their
 * pointers are checked and made the same. */
#include "base/mem.h"
#include "rpc/api_request.h"
#include "suites.h"
#include "travel.h"

#include <string.h>

#define BODY "body, key, attributes, envelope"

static const struct uuid id = {.b = {1, 2, 3, 4, 5, 6, 0x77, 8, 0x89, [15] = 16}};
static const struct message_fields fields = {1, 2, 3, 4,  6, 5, 12,
                                             5, 3, 2, 16, 1, 1, 8};
static const struct dead_letter_info death = {"attempts", 17, 18};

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
    return travel_item(&writer, &out, encode_response, rpc);
}

/* Into asked, which has been given each beginning of that answer before. */
static void
reply(struct rpc_msg *replied, struct rpc_msg *asked)
{
    replied->seq = asked->seq = 0xfedcba98;
    struct encoded_msg item = put(replied);
    ck_assert_uint_eq(encoded_seq(&item), asked->seq);
    for (struct encoded_msg cut = item; cut.fields.size-- > 0;)
        ck_assert_int_eq(decode_reply(&reader, &cut, asked), ST_INVALID);
    ck_assert_int_eq(decode_reply(&reader, &item, asked), ST_OK);
}

static void *
tell(struct rpc_msg *news)
{
    struct rpc_msg *there = NULL;
    struct encoded_msg item = put(news);
    for (struct encoded_msg cut = item; cut.fields.size-- > 0;) {
        struct codec other = {.words = &words, .find_cb = find_cb};
        ck_assert_int_eq(decode_push(&other, &cut, &there), ST_INVALID);
        blob_put(other.last_body);
    }
    ck_assert_int_eq(decode_push(&reader, &item, &there), ST_OK);
    ck_assert(there->kind == news->kind && there->conn == news->conn);
    return there;
}

static void
same_word(const char **there, const char *here)
{
    ck_assert_pstr_eq(*there, here);
    *there = here;
}

static void
same_blob(struct blob **there, struct blob *here)
{
    ck_assert(slice_equal(blob_slice(*there), blob_slice(here)));
    blob_put(*there);
    *there = blob_get(here);
}

/* Of numbers alone, which may have any value. */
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
    return r;
}

static struct request *
reply_to(struct request *r)
{
    struct request *asked = request_of(r->rpc.kind, REPLY_STATUS);
    if (r->rpc.kind == RPC_SETTLE)
        asked->settle.id = id;
    reply(&r->rpc, &asked->rpc);
    return asked;
}

/* What the two point to is the caller's to compare. Frees both. */
static void
expect_reply(struct request *there, struct request *here)
{
    struct reply plain;
    memcpy(&plain, &there->reply, sizeof plain);
    plain.rows = here->reply.rows;
    plain.history = here->reply.history;
    plain.config = here->reply.config;
    plain.history_report = here->reply.history_report;
    ck_assert_mem_eq(&plain, &here->reply, sizeof plain);
    rpc_free(&there->rpc);
    rpc_free(&here->rpc);
}

START_TEST(a_refusal_of_any_kind_arrives_whole)
{
    struct request *r = request_of((enum rpc_kind)_i, REPLY_STATUS);
    r->reply.code = FAILURE_READ_ONLY;
    r->reply.after = AFTER_LOGOUT;
    r->reply.number = UINT64_MAX;
    r->reply.setting = SETTING_COUNT; /* messages-memory-used */
    expect_reply(reply_to(r), r);
}
END_TEST

START_TEST(an_id_arrives_with_any_kind)
{
    struct request *r = request_of((enum rpc_kind)_i, REPLY_ID);
    r->reply.id = id;
    if (_i == RPC_SETTLE)
        r->settle.id = id;
    if (_i == RPC_LOGIN)
        r->login->login_token = (struct login_token){3, UINT64_MAX};
    struct request *there = reply_to(r);
    ck_assert(_i != RPC_LOGIN ||
              (there->login->login_token.queue == 3 &&
               there->login->login_token.login_fingerprint == UINT64_MAX));
    ck_assert_mem_eq(&r->reply.id, &id, sizeof id);
    expect_reply(there, r);
}
END_TEST

START_TEST(a_message_and_a_list_arrive_whole)
{
    struct request *r = request_of(RPC_ADMIN, _i == 0 ? REPLY_MESSAGE : REPLY_LIST);
    struct message_view *v = r->reply.rows = mem_calloc(1, sizeof *v);
    r->reply.row_count = 1;
    r->reply.id = v->id = id;
    v->fields = fields;
    v->is_damaged = true;
    if (_i == 0) {
        v->body = blob_get(body);
        memcpy(&v->dead_letter, &death, sizeof death);
    } else if (_i == 1) {
        r->reply.is_detailed = r->reply.has_more = true;
        v->dead_reason = "nack";
        v->dead_text = blob_get(body);
        v->dead_ms = 19;
    }
    struct request *there = reply_to(r);
    same_word(&there->reply.rows->dead_letter.reason, v->dead_letter.reason);
    same_word(&there->reply.rows->dead_reason, v->dead_reason);
    if (_i < 2)
        same_blob(_i == 0 ? &there->reply.rows->body : &there->reply.rows->dead_text,
                  body);
    ck_assert_mem_eq(there->reply.rows, v, sizeof *v);
    expect_reply(there, r);
}
END_TEST

START_TEST(statistics_and_settings_arrive_whole)
{
    static const struct stats_row_view rows[] = {{1, {2, [8] = 3}, 1}, {4, {5, 6}, 0}};
    size_t config_bytes = (SETTING_BASE_COUNT + 1) * sizeof(uint64_t);
    struct request *r = request_of(RPC_ADMIN, REPLY_LIVESTATS);
    for (unsigned i = 0; i < STATS_COLUMNS; i++)
        r->reply.live[i] = UINT64_MAX - i;
    r->reply.history = mem_copy(rows, sizeof rows);
    r->reply.row_count = 2;
    r->reply.config = numbers_new(config_bytes);
    struct request *there = reply_to(r);
    ck_assert_mem_eq(there->reply.history, rows, sizeof rows);
    ck_assert_mem_eq(there->reply.config, r->reply.config, config_bytes);
    expect_reply(there, r);
}
END_TEST

START_TEST(a_history_report_arrives_whole)
{
    static const struct history_report sample = {{{1}},
                                                 "held",
                                                 2,
                                                 3,
                                                 4,
                                                 3,
                                                 "why",
                                                 HISTORY_REPORT_MAX,
                                                 {{5, 6, "returned", "nack"}}};
    struct request *r = request_of(RPC_ADMIN, REPLY_MESSAGE_HISTORY);
    r->reply.history_report = mem_copy(&sample, sizeof sample);
    struct request *there = reply_to(r);
    struct history_report *s = there->reply.history_report;
    same_word(&s->state, sample.state);
    for (unsigned i = 0; i < HISTORY_REPORT_MAX; i++) {
        same_word(&s->events[i].name, sample.events[i].name);
        same_word(&s->events[i].reason, sample.events[i].reason);
    }
    ck_assert_mem_eq(s, &sample, sizeof sample);
    expect_reply(there, r);
}
END_TEST

START_TEST(the_answer_to_a_command_arrives_whole)
{
    struct request *r = request_of(RPC_ADMIN, REPLY_MEMBERS);
    bytes_put_text(&r->admin->members, "\"a\":1");
    r->admin->remote.result = blob_copy(slice_from_text("{}"));
    r->admin->remote.text = blob_copy(slice_from_text(""));
    struct request *there = reply_to(r);
    ck_assert_uint_eq(there->admin->members.size, 5);
    ck_assert_mem_eq(there->admin->members.data, "\"a\":1", 5);
    same_blob(&there->admin->remote.result, r->admin->remote.result);
    same_blob(&there->admin->remote.text, r->admin->remote.text);
    expect_reply(there, r);
}
END_TEST

/* --- Answers to calls --- */

static struct api_request *
call_of(enum api_operation verb)
{
    return api_request_new(verb, 7, slice_from_text("demo"),
                           verb < API_QUEUE_CREATE ? 2 : 0);
}

static void
free_calls(struct api_request *there, struct api_request *here)
{
    rpc_free(&there->rpc);
    rpc_free(&here->rpc);
}

START_TEST(the_results_of_a_call_arrive_whole)
{
    static const struct api_result sent[] = {{FAILURE_BODY_SIZE, {{1}}, 2, 3, 0},
                                             {0, {{4}}, 5, 6, 0}};
    static const struct api_result settled[] = {{.code = FAILURE_GONE},
                                                {.until_ms = 7, .lease = 8}};
    enum api_operation verb = _i == 0 ? API_SEND : _i == 1 ? API_DELETE : API_EXTEND;
    struct api_request *here = call_of(verb), *there = call_of(verb);
    here->code = FAILURE_NO_QUEUE;
    memcpy(here->results, _i == 0 ? sent : settled, sizeof sent);
    reply(&here->rpc, &there->rpc);
    ck_assert_uint_eq(there->code, FAILURE_NO_QUEUE);
    ck_assert_mem_eq(there->results, here->results, sizeof sent);
    free_calls(there, here);
}
END_TEST

static struct api_request *
received_two(enum api_operation verb)
{
    struct api_request *api_request = call_of(verb);
    api_request->flags = API_BROWSES;
    api_request->messages =
        mem_calloc(api_request->message_count = 2, sizeof *api_request->messages);
    for (struct api_message *m = api_request->messages; m < api_request->messages + 2;
         m++) {
        m->handle = (struct api_receipt_handle){id, 20};
        m->handle.id.b[0] ^=
            m == api_request->messages; /* the state has only the second */
        m->body = blob_get(body);
        m->fields = fields;
        m->deliveries = 21;
        m->sequence = uuid7_sequence(&m->handle.id);
        m->first_ms = 22;
        m->until_ms = 23;
        memset(m->source_queue, 'o', API_NAME_BYTES);
        memcpy(&m->dead_letter, &death, sizeof death);
    }
    return api_request;
}

START_TEST(received_messages_arrive_whole)
{
    struct api_request *here = received_two((enum api_operation)_i),
                       *there = call_of(here->operation);
    reply(&here->rpc, &there->rpc);
    ck_assert(there->message_count == 2 && there->flags == API_BROWSES);
    for (unsigned i = 0; i < 2; i++) {
        same_blob(&there->messages[i].body, body);
        same_word(&there->messages[i].dead_letter.reason, death.reason);
    }
    ck_assert_mem_eq(there->messages, here->messages, 2 * sizeof *here->messages);
    free_calls(there, here);
}
END_TEST

START_TEST(a_received_message_that_the_node_lacks_is_left_out)
{
    struct api_request *here = received_two(API_RECEIVE), *there = call_of(API_RECEIVE);
    writer.names_bodies = true;
    struct encoded_msg item = put(&here->rpc);
    ck_assert_int_eq(decode_reply(&reader, &item, &there->rpc), ST_AGAIN);
    ck_assert_uint_eq(there->message_count, 0);
    in_state = (struct codec_message){body, &fields};
    ck_assert_int_eq(decode_reply(&reader, &item, &there->rpc), ST_AGAIN);
    ck_assert_uint_eq(there->message_count, 1);
    same_word(&there->messages->dead_letter.reason, death.reason);
    ck_assert_mem_eq(there->messages, &here->messages[1], sizeof *here->messages);
    free_calls(there, here);
}
END_TEST

START_TEST(what_is_said_of_queues_and_runs_arrives_whole)
{
    static const struct api_queue info = {
        {1, [SETTING_COUNT - 1] = UINT64_MAX}, "other", 2, 3, 4, 5, 6, 7};
    static const struct queue_task runs[2] = {{{{1}},
                                               TASK_DRY_REPLAY,
                                               TASK_FAILED,
                                               2,
                                               3,
                                               4,
                                               5,
                                               6,
                                               7,
                                               8,
                                               .target_name = "to"}};
    struct api_request *here = call_of((enum api_operation)_i),
                       *there = call_of(here->operation);
    here->is_new = here->has_more = true;
    bytes_put_text(&here->names, "\1a");
    here->info = mem_copy(&info, sizeof info);
    here->tasks = mem_copy(runs, sizeof runs);
    here->task_count = 2;
    reply(&here->rpc, &there->rpc);
    ck_assert(there->is_new && there->has_more && there->task_count == 2);
    ck_assert(there->names.size == 2 && memcmp(there->names.data, "\1a", 2) == 0);
    ck_assert_mem_eq(there->info, &info, sizeof info);
    ck_assert_mem_eq(there->tasks, runs, sizeof runs);
    free_calls(there, here);
}
END_TEST

/* --- News --- */

static struct dead_delivery
delivery_of(bool is_taken)
{
    return (struct dead_delivery){
        {{.conn = 7, .kind = RPC_DELIVERY, .seq = is_taken ? 24 : 0},
         id,
         true,
         true,
         is_taken,
         body,
         fields,
         25,
         body->size + DELIVERY_EXTRA_BYTES},
        death};
}

/* Gives the size of its item. */
static size_t
expect_delivery(struct dead_delivery sample)
{
    struct delivery *here = &sample.delivery, *there = tell(&here->rpc);
    const struct dead_letter_info *d = delivery_dead_letter(there);
    ck_assert_uint_eq(there->rpc.seq, here->rpc.seq);
    ck_assert(there->has_id && uuid_compare(&there->id, &id) == 0);
    ck_assert(there->is_presettled == here->is_presettled && there->deliveries == 25);
    ck_assert_uint_eq(there->charge_bytes, here->charge_bytes);
    ck_assert_mem_eq(&there->fields, &here->fields, sizeof fields);
    ck_assert(slice_equal(blob_slice(there->body), blob_slice(body)));
    ck_assert_str_eq(d->reason, death.reason);
    ck_assert(d->at_ms == death.at_ms && d->deliveries == death.deliveries);
    rpc_free(&there->rpc);
    return out.size;
}

START_TEST(a_run_of_deliveries_carries_its_body_once)
{
    size_t first_bytes = expect_delivery(delivery_of(_i == 1));
    ck_assert_uint_le(expect_delivery(delivery_of(_i == 1)), first_bytes - body->size);
}
END_TEST

START_TEST(a_durable_message_is_named_and_waited_for)
{
    struct dead_delivery d = delivery_of(false);
    struct message_fields earlier = fields;
    struct rpc_msg *there = NULL;
    writer.names_bodies = true;
    struct encoded_msg item = put(&d.delivery.rpc);
    ck_assert_ptr_null(memmem(out.data, out.size, BODY, 4));
    ck_assert_int_eq(decode_push(&reader, &item, &there), ST_AGAIN);
    earlier.is_replayed = 0;
    in_state = (struct codec_message){body, &earlier};
    ck_assert_int_eq(decode_push(&reader, &item, &there), ST_AGAIN);
    in_state.fields = &fields;
    (void)expect_delivery(d);
}
END_TEST

START_TEST(a_message_that_no_state_has_comes_along)
{
    struct dead_delivery d = delivery_of(_i == 1);
    d.delivery.fields.durability = _i == 1;
    writer.names_bodies = true;
    (void)expect_delivery(d);
}
END_TEST

START_TEST(all_other_news_arrive_whole)
{
    struct revocation notice = {{.kind = RPC_REVOCATION}, id, true};
    struct drained drained = {{.kind = RPC_DRAINED}, UINT64_MAX};
    struct push push = {{.kind = RPC_PUSH}, .live = {1, [STATS_COLUMNS - 1] = 2}};
    struct revocation *n = tell(&notice.rpc);
    struct drained *d = tell(&drained.rpc);
    struct push *live = tell(&push.rpc);
    bytes_put_text(&push.event, "{}");
    push.event_number = 3;
    struct push *event = tell(&push.rpc);
    ck_assert(n->is_moved && uuid_compare(&n->id, &id) == 0 && d->drain == UINT64_MAX);
    ck_assert_mem_eq(live->live, push.live, sizeof push.live);
    ck_assert(live->event.size == 0 && event->event.size == 2 &&
              event->event_number == 3);
    void *all[] = {n,
                   d,
                   live,
                   event,
                   tell(&(struct rpc_msg){.kind = RPC_PROBE}),
                   tell(&(struct rpc_msg){.kind = RPC_CLOSE}),
                   tell(&(struct rpc_msg){.kind = RPC_CLOSED})};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        rpc_free(all[i]);
    bytes_fini(&push.event);
}
END_TEST

START_TEST(what_no_leader_says_is_refused)
{
    struct dead_delivery d = delivery_of(false);
    struct request *r = request_of(RPC_LOGOUT, REPLY_LOGOUT);
    struct rpc_msg *there = NULL;
    d.delivery.fields.body_size = body->size; /* and no room for its key */
    struct encoded_msg item = put(&d.delivery.rpc);
    ck_assert_int_eq(decode_push(&reader, &item, &there), ST_INVALID);
    item = put(&(struct rpc_msg){.kind = RPC_REATTACH});
    ck_assert_int_eq(decode_push(&reader, &item, &there), ST_INVALID);
    item = put(&r->rpc);
    r->rpc.kind = RPC_REFUSED;
    ck_assert_int_eq(decode_reply(&reader, &item, &r->rpc), ST_INVALID);
    rpc_free(&r->rpc);
}
END_TEST

Suite *
down_suite(void)
{
    Suite *s = suite_create("down");
    TCase *t = tcase_create("down");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_loop_test(t, a_refusal_of_any_kind_arrives_whole, 0, RPC_API_REQUEST);
    tcase_add_loop_test(t, an_id_arrives_with_any_kind, 0, RPC_API_REQUEST);
    tcase_add_loop_test(t, a_message_and_a_list_arrive_whole, 0, 3);
    tcase_add_test(t, statistics_and_settings_arrive_whole);
    tcase_add_test(t, a_history_report_arrives_whole);
    tcase_add_test(t, the_answer_to_a_command_arrives_whole);
    tcase_add_loop_test(t, the_results_of_a_call_arrive_whole, 0, 3);
    tcase_add_loop_test(t, received_messages_arrive_whole, API_RECEIVE, API_PEEK + 1);
    tcase_add_test(t, a_received_message_that_the_node_lacks_is_left_out);
    tcase_add_loop_test(t, what_is_said_of_queues_and_runs_arrives_whole,
                        API_QUEUE_CREATE, API_MOVE_CANCEL + 1);
    tcase_add_loop_test(t, a_run_of_deliveries_carries_its_body_once, 0, 2);
    tcase_add_test(t, a_durable_message_is_named_and_waited_for);
    tcase_add_loop_test(t, a_message_that_no_state_has_comes_along, 0, 2);
    tcase_add_test(t, all_other_news_arrive_whole);
    tcase_add_test(t, what_no_leader_says_is_refused);
    suite_add_tcase(s, t);
    return s;
}
