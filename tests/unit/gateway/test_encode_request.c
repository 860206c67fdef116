/* Tests that requests to the leader survive encoding and decoding. The samples give a
 * distinct value to every field that a protocol sets. They are static, so their padding
 * is zero and they can be compared byte for byte. */
#include "base/mem.h"
#include "round_trip.h"
#include "rpc/api_request.h"
#include "rpc/client_batch.h"
#include "rpc/reattach.h"
#include "rpc/transaction.h"
#include "suites.h"

#include <string.h>

#define CONN rpc_client_id(UINT64_C(1) << 43, RPC_CLIENTS - 1)
#define ID(n)                                                                                      \
    {                                                                                              \
        .b = { n, [15] = n }                                                                       \
    }
#define ACTOR {ACTOR_KINDS - 1, VIA_COUNT - 1, 3, "who", {5, "[::1]"}, ""}

/* Checks that the decoder rejects every truncation of the message, and also one extra
 * byte. */
static void
expect_exact(struct encoded_msg encoded)
{
    struct bytes longer = {0};
    bytes_put_slice(&longer, encoded.fields);
    bytes_put_u8(&longer, 0);
    for (size_t size = 0; size <= longer.size; size++) {
        struct encoded_msg resized = {encoded.kind, encoded.conn, slice_of(longer.data, size),
                                      encoded.version};
        if (size != encoded.fields.size)
            ck_assert_msg(decode_request(&resized) == NULL, "the decoder accepted %zu bytes", size);
    }
    bytes_fini(&longer);
}

static void *
round_trip(struct rpc_msg *rpc)
{
    struct bytes out = {0};
    rpc->seq = rpc_is_request(rpc->kind) ? 0xfedcba98 : 0;
    struct encoded_msg encoded = round_trip_encode(&(struct codec){0}, &out, encode_request, rpc);
    struct rpc_msg *decoded = decode_request(&encoded);
    ck_assert_ptr_nonnull(decoded);
    ck_assert(decoded->kind == rpc->kind && decoded->conn == rpc->conn);
    ck_assert_uint_eq(decoded->seq, rpc->seq);
    expect_exact(encoded);
    expect_version_1(&encoded);
    bytes_fini(&out);
    return decoded;
}

static void
free_both(void *original, void *decoded)
{
    rpc_free(original);
    rpc_free(decoded);
}

static struct request *
request_of(enum rpc_kind kind)
{
    struct request *r = request_new(kind, CONN, slice_from_text("context"));
    r->oldest_pending_delta = 70000;
    if (kind == RPC_TRANSACTION)
        r->transaction = transaction_new();
    if (kind == RPC_BATCH)
        r->batch = client_batch_new(false, 2);
    return r;
}

static void
fill_publish(struct publish_fields *p)
{
    static const char body[300] = "long enough for a message with a long header";
    const struct publish_parts parts = {
        slice_of(body, sizeof body),      slice_from_text("key"),
        slice_from_text("{\"a\":\"b\"}"), slice_from_text("the hash and the id of a job"),
        slice_from_text("dedup"),         {slice_from_text("kind"), slice_from_text("some/path")}};
    p->fields = (struct message_fields){1, 0, 2, 3,  FORM_SNS, 1, 1, RANK_ASCENDING, 0, 4, 5, 6, 0,
                                        0, 3, 2, 16, 1,        1, 7};
    ck_assert(publish_set_parts(p, &parts) && p->kind_size > 0 && p->path_size > 0);
    p->has_bad_labels = p->uses_default_durability = p->uses_default_delay = true;
    p->allows_late_delay = p->may_overdraw = p->replaces_job = true;
    p->deliver_at_ms = 1800000000000;
    p->counted_bytes = 400;
}

/* Checks that the blobs are equal, then releases both and clears the pointers so that
 * the enclosing structs can be compared. */
static void
expect_blob(struct blob **original, struct blob **decoded, size_t suffix_bytes)
{
    ck_assert_uint_eq((*decoded)->size, (*original)->size);
    ck_assert_mem_eq((*decoded)->data, (*original)->data, (*original)->size + suffix_bytes);
    blob_put(*original);
    blob_put(*decoded);
    *original = *decoded = NULL;
}

static void
expect_body(struct publish_fields *original, struct publish_fields *decoded)
{
    expect_blob(&original->body, &decoded->body,
                (size_t)original->dedup_size + original->kind_size + original->path_size);
}

START_TEST(a_login_round_trips)
{
    static const struct login_fields sample = {
        .link = {4, "name", ACTOR, 7, 8, true, true, true, 9, {ACCESS_ANY, true, true, true}, NULL},
        .identity = {VIA_COUNT - 1, "[::1]:2", "name", "library/1", "key", "", 0, ""},
        .queue = UINT32_MAX,
        .source = {6, 1, 2, 3, 4, 5, 6, 7, 8},
        .type = QUEUE_COPY,
        .role = ROLE_ADMIN,
        .username_size = LIMIT_USERNAME_BYTES,
        .password_size = LIMIT_PASSWORD_BYTES,
        .username = {'u', [LIMIT_USERNAME_BYTES - 1] = 'v'},
        .password = {'p', [LIMIT_PASSWORD_BYTES - 1] = 'q'},
        .has_capacity = true,
        .capacity = 1024,
        .has_session = true,
        .has_session_id = true,
        .session = ID(9),
        .replay = true,
        .is_extended = true,
    };
    struct request *r = request_of(RPC_LOGIN);
    memcpy(r->login, &sample, sizeof sample);
    fill_publish(&r->login->publish);
    struct request *decoded = round_trip(&r->rpc);
    ck_assert(decoded->oldest_pending_delta == r->oldest_pending_delta &&
              decoded->context_size == 0);
    expect_body(&r->login->publish, &decoded->login->publish);
    ck_assert_mem_eq(decoded->login, r->login, sizeof sample);
    free_both(r, decoded);
}
END_TEST

START_TEST(a_publish_round_trips)
{
    struct request *r = request_of(RPC_PUBLISH);
    fill_publish(&r->publish);
    struct request *decoded = round_trip(&r->rpc);
    expect_body(&r->publish, &decoded->publish);
    ck_assert_mem_eq(&decoded->publish, &r->publish, sizeof r->publish);
    free_both(r, decoded);
}
END_TEST

START_TEST(a_settle_round_trips)
{
    static const struct settle_fields sample = {.id = ID(1),
                                                .has_id = true,
                                                .has_retry = true,
                                                .is_undeliverable_here = true,
                                                .is_unconfirmed = true,
                                                .outcome = OUTCOME_UNSEEN,
                                                .retry_ms = UINT32_MAX,
                                                .delivery_seq = UINT32_MAX - 1};
    struct request *r = request_of(RPC_SETTLE);
    memcpy(&r->settle, &sample, sizeof sample);
    r->settle.reason = reason_new(slice_from_text("why"));
    struct request *decoded = round_trip(&r->rpc);
    expect_blob(&r->settle.reason, &decoded->settle.reason, 0);
    ck_assert_mem_eq(&decoded->settle, &sample, sizeof sample);
    free_both(r, decoded);
}
END_TEST

START_TEST(a_batch_of_publishes_round_trips)
{
    struct request *r = client_batch_request_new(CONN, true, 2);
    r->batch->entries[0].parser_code = FAILURE_KEY;
    fill_publish(&r->batch->publishes[1]);
    struct request *decoded = round_trip(&r->rpc);
    expect_body(&r->batch->publishes[1], &decoded->batch->publishes[1]);
    ck_assert_mem_eq(decoded->batch->entries, r->batch->entries, 2 * sizeof *r->batch->entries);
    ck_assert_mem_eq(decoded->batch->publishes, r->batch->publishes,
                     2 * sizeof *r->batch->publishes);
    free_both(r, decoded);
}
END_TEST

START_TEST(a_batch_of_settlements_round_trips)
{
    struct request *r = request_of(RPC_BATCH);
    r->batch->is_unconfirmed = true;
    r->batch->outcome = OUTCOME_REJECT;
    struct request *decoded = round_trip(&r->rpc);
    ck_assert(decoded->batch->is_unconfirmed && decoded->batch->outcome == OUTCOME_REJECT);
    free_both(r, decoded);
}
END_TEST

START_TEST(a_transaction_round_trips)
{
    static const struct transaction_target targets[] = {
        {1, "a", true, true, true, UINT16_MAX, {1, true, false, true}},
        {8, "topics/b", .options = 1}};
    struct request *r = request_of(RPC_TRANSACTION);
    struct transaction *t = r->transaction;
    *t = (struct transaction){{7, 8},
                              ACTOR,
                              .is_plain_publish = true,
                              .is_overflow_fatal = true,
                              .reports_unroutable = true};
    r->rpc.is_chained = true;
    for (unsigned i = 0; i < 3; i++) {
        struct publish_fields publish = {.body = NULL};
        struct settle_fields settle = {.id = ID(1),
                                       .has_id = true,
                                       .delivery_seq = i,
                                       .reason = reason_new(slice_from_text("why"))};
        fill_publish(&publish);
        ck_assert_uint_eq(transaction_add_send(t, &targets[i % 2], &publish), 0);
        ck_assert_uint_eq(transaction_add_settlement(t, RPC_CLIENTS - 1 - i, &settle), 0);
    }
    struct request *decoded = round_trip(&r->rpc);
    const struct transaction *d = decoded->transaction;
    ck_assert(d->credential.key == 7 && d->credential.generation == 8 && d->actor.name_size == 3);
    ck_assert(d->is_plain_publish && d->target_count == 2 && d->send_count == 3 &&
              d->settlement_count == 3);
    ck_assert(decoded->rpc.is_chained && d->is_overflow_fatal && d->reports_unroutable);
    ck_assert_mem_eq(d->targets, targets, sizeof targets);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(d->sends[i].target, i % 2);
        ck_assert(slice_equal(blob_slice(d->sends[i].publish.body),
                              blob_slice(t->sends[i].publish.body)));
        ck_assert_uint_eq(d->settlements[i].client, RPC_CLIENTS - 1 - i);
        ck_assert_uint_eq(d->settlements[i].settle.delivery_seq, i);
        ck_assert_uint_eq(d->settlements[i].position, i + 1);
    }
    t->sends[2].target = 2;
    ck_assert(!request_round_trips(&r->rpc));
    free_both(r, decoded);
}
END_TEST

START_TEST(a_credit_round_trips)
{
    struct request *r = request_of(RPC_CAPACITY);
    r->credit = (struct credit_fields){.limit = UINT64_MAX - 1, .drain = UINT64_MAX - 2};
    struct request *decoded = round_trip(&r->rpc);
    ck_assert_mem_eq(&decoded->credit, &r->credit, sizeof r->credit);
    ck_assert_uint_eq(decoded->capacity, r->capacity);
    free_both(r, decoded);
}
END_TEST

START_TEST(an_admin_request_round_trips)
{
    static const struct admin_fields sample = {
        .command = ADMIN_NOTIFICATIONS,
        .has_subscribe = true,
        .subscribe_secs = 900,
        .flag = true,
        .has_date = true,
        .day = 20000,
        .is_before = true,
        .is_open = true,
        .is_detailed = true,
        .has_names = true,
        .has_id = true,
        .id = ID(2),
        .count = 1000,
        .settings = {2, {{SETTING_MAX_PRIORITY, UINT64_MAX}, {SETTING_MAX_TASKS, 5}}},
        .bulk = {BULK_DLQ, true, true, true, 0xff, 3, "key", 60, {4, 3, "text", "a=b"}, ID(3)},
        .events = {EVENTS_NOTIFICATIONS, 7, UINT64_MAX, 8, 9, 4, "name"},
    };
    struct request *r = request_of(RPC_ADMIN);
    memcpy(r->admin, &sample, sizeof sample);
    fill_publish(&r->admin->publish);
    struct request *decoded = round_trip(&r->rpc);
    expect_body(&r->admin->publish, &decoded->admin->publish);
    ck_assert_mem_eq(decoded->admin, r->admin, sizeof sample);
    free_both(r, decoded);
}
END_TEST

/* A request that the parser has rejected must keep its error details. The setting id
 * SETTING_COUNT is valid there, because it stands for the read-only value
 * messages-memory-used. */
START_TEST(a_parser_error_round_trips_with_any_kind)
{
    struct request *r = request_of((enum rpc_kind)_i);
    r->code = FAILURE_READ_ONLY;
    r->ends = true;
    r->reply.number = 1;
    r->reply.setting = SETTING_COUNT;
    struct request *decoded = round_trip(&r->rpc);
    ck_assert(decoded->code == r->code && decoded->ends);
    ck_assert_mem_eq(&decoded->reply, &r->reply, sizeof r->reply);
    free_both(r, decoded);
}
END_TEST

static void
fill_queue_fields(struct api_request *api_request)
{
    static const struct actor actor = ACTOR;
    static const struct access_key viewer = {
        .id_size = 2,
        .id = "id",
        .rule_count = ACCESS_RULES,
        .rules = {{0, 1, ACCESS_ONLY_TOPICS, true, 31},
                  [ACCESS_RULES - 1] = {1, 2, ACCESS_ONLY_QUEUES, false, 1}},
        .patterns = "abc"};
    api_request->actor = actor;
    api_request->has_dead_letter_queue = true;
    for (; api_request->setting_count < SETTING_MAX_PRIORITY; api_request->setting_count++) {
        api_request->settings[api_request->setting_count].id = api_request->setting_count + 1u;
        api_request->settings[api_request->setting_count].is_default = true;
        api_request->settings[api_request->setting_count].value =
            UINT64_MAX - api_request->setting_count;
    }
    memset(api_request->target, 't', api_request->target_size = API_NAME_BYTES);
    memset(api_request->prefix, 'p', api_request->prefix_size = STORED_NAME_BYTES);
    memset(api_request->after, 'a', api_request->after_size = STORED_NAME_BYTES);
    api_request->count = API_LIST_COUNT;
    api_request->viewer = mem_copy(&viewer, sizeof viewer);
    api_request->rate = 500;
    api_request->task = (struct uuid)ID(4);
}

static void
fill_entry(struct api_request *api_request, uint8_t i)
{
    static const struct api_send sample = {.is_body_dedup = true};
    if (api_request->operation == API_SEND) {
        memcpy(&api_request->send[i], &sample, sizeof sample);
        fill_publish(&api_request->send[i].publish);
    } else {
        api_request->handles[i] = (struct api_receipt_handle){ID(i), UINT32_MAX - i};
        api_request->handle_secs[i] = 43200u + i;
    }
}

static void
expect_lists(struct api_request *original, struct api_request *decoded)
{
    for (unsigned i = 0; original->send != NULL && i < original->entries; i++) {
        expect_body(&original->send[i].publish, &decoded->send[i].publish);
        const struct publish_fields *got = &decoded->send[i].publish;
        const struct publish_fields *sent = &original->send[i].publish;
        /* api_request_new() leaves the padding after counted_bytes unspecified. */
        ck_assert_mem_eq(got, sent, offsetof(struct publish_fields, counted_bytes));
        ck_assert_uint_eq(got->counted_bytes, sent->counted_bytes);
        ck_assert_mem_eq(&got->producer, &sent->producer, sizeof sent->producer);
        ck_assert(decoded->send[i].is_body_dedup == original->send[i].is_body_dedup);
    }
    ck_assert(slice_equal(slice_of(decoded->subscription.data, decoded->subscription.size),
                          slice_of(original->subscription.data, original->subscription.size)));
    if (original->viewer != NULL)
        ck_assert_mem_eq(decoded->viewer, original->viewer, sizeof *original->viewer);
    if (original->operation == API_RECEIVE)
        return;
    ck_assert_mem_eq(decoded->handles, original->handles, API_ENTRIES * sizeof *original->handles);
    ck_assert_mem_eq(decoded->handle_secs, original->handle_secs, API_ENTRIES * 4);
    ck_assert_mem_eq(decoded->settings, original->settings,
                     SETTING_COUNT * sizeof *original->settings);
    ck_assert_mem_eq(decoded->target, original->target, API_NAME_BYTES);
    ck_assert_mem_eq(decoded->prefix, original->prefix, STORED_NAME_BYTES);
    ck_assert_mem_eq(decoded->after, original->after, STORED_NAME_BYTES);
}

static void
copy_plain(struct api_request *to, const struct api_request *from)
{
    memcpy(to, from, sizeof *to);
    memset(&to->rpc, 0, sizeof to->rpc);
    to->send = NULL;
    to->subscription = (struct bytes){0};
    to->handles = NULL;
    to->handle_secs = NULL;
    to->settings = NULL;
    to->target = to->prefix = to->after = NULL;
    to->viewer = NULL;
    to->results = NULL;
}

START_TEST(an_api_request_of_any_operation_round_trips)
{
    enum api_operation operation = (enum api_operation)_i;
    uint8_t entries = operation >= API_QUEUE_CREATE ? 0 : operation == API_SEND ? 2 : API_ENTRIES;
    struct api_request *api_request =
        api_request_new(operation, CONN, slice_from_text("demo"), entries);
    struct api_request plain[2];
    api_request->flags = API_ACCEPTS_OVERDUE | API_RENEWS | API_IS_ATOMIC;
    api_request->verdict = (struct access_verdict){ACCESS_ANY, true, true, true};
    api_request->generation = 9;
    if (operation >= API_QUEUE_CREATE) {
        fill_queue_fields(api_request);
    } else if (operation == API_RECEIVE || operation == API_PEEK) {
        api_request->has_wait = api_request->has_lease = true;
        api_request->wait_secs = 20;
        api_request->lease_secs = 43200;
    } else {
        for (uint8_t i = 0; i < entries; i++)
            fill_entry(api_request, i);
    }
    if (operation >= API_SUBSCRIPTION_CREATE)
        bytes_put_text(&api_request->subscription, "an encoded subscription");
    struct api_request *decoded = round_trip(&api_request->rpc);
    expect_lists(api_request, decoded);
    copy_plain(&plain[0], api_request);
    copy_plain(&plain[1], decoded);
    ck_assert_mem_eq(&plain[1], &plain[0], sizeof *plain);
    free_both(api_request, decoded);
}
END_TEST

START_TEST(a_reattach_round_trips)
{
    static const struct reattach_state sample = {
        .login_token = {1, 2, 3, UINT64_MAX, 5, 6, true},
        .role = ROLE_ADMIN,
        .type = QUEUE_COPY,
        .is_link = true,
        .is_presettled = true,
        .is_unresponsive = true,
        .has_lost_delivery = true,
        .link_options = 9,
        .consumer_kind = CONSUMER_WEBSOCKET_EXTENDED,
        .is_listening = true,
        .push_secs = 30,
        .last_event = 2,
        .session = ID(5),
        .credit = {3, 4, 5, true},
        .browsed = {{9, 8}},
        .delivered = 50,
        .charged_bytes = 6,
        .frames_sent = 7,
        .bytes_sent = 8,
    };
    size_t size = sizeof(struct reattach) + 2 * sizeof(struct sent_message);
    struct reattach *a = mem_calloc(1, size);
    a->rpc.conn = CONN;
    a->rpc.kind = RPC_REATTACH;
    memcpy(&a->state, &sample, sizeof sample);
    memset(a->identity.name, 'n', IDENTITY_NAME_BYTES);
    memset(a->identity.tag, 't', IDENTITY_TAG_BYTES);
    memset(a->identity.ignored, 'i', IDENTITY_IGNORED_BYTES);
    a->identity.channel = 2047;
    a->sent[a->sent_count++] = (struct sent_message){ID(6), 49};
    a->sent[a->sent_count++] = (struct sent_message){ID(7), 50};
    a->selector = blob_copy(slice_from_text("a = 1"));
    a->exclusions = (struct recent_exclusions){2, {ID(8), ID(9)}};
    struct reattach *decoded = round_trip(&a->rpc);
    expect_blob(&a->selector, &decoded->selector, 0);
    ck_assert_mem_eq(&decoded->state, &a->state, size - sizeof a->rpc);
    /* The delivery number now exceeds the client's total number of deliveries. */
    a->sent[1].number++;
    ck_assert(!request_round_trips(&a->rpc));
    free_both(a, decoded);
}
END_TEST

START_TEST(a_signal_round_trips)
{
    struct signal signal = {{.conn = CONN, .kind = (enum rpc_kind)_i},
                            1,
                            UINT64_MAX,
                            true,
                            true,
                            true,
                            true,
                            CUTOFF_NODE};
    struct signal *decoded = round_trip(&signal.rpc);
    ck_assert(decoded->is_unresponsive && decoded->cutoff == CUTOFF_NODE);
    ck_assert(decoded->frames_sent == 1 && decoded->bytes_sent == UINT64_MAX);
    ck_assert(decoded->is_timed_out && decoded->is_orderly && decoded->is_node_loss);
    rpc_free(&decoded->rpc);
}
END_TEST

START_TEST(out_of_range_fields_are_rejected)
{
    struct request *r = request_of(RPC_LOGIN);
    struct api_request *api_request = api_request_new(API_SEND, 1, slice_from_text("demo"), 1);
    r->login->role = ROLE_COUNT;
    ck_assert(!request_round_trips(&r->rpc));
    r->login->role = ROLE_PUBLISHER;
    r->code = FAILURE_FIRST - 1;
    ck_assert(!request_round_trips(&r->rpc));
    r->code = FAILURE_END;
    ck_assert(!request_round_trips(&r->rpc));
    r->code = 0;
    fill_publish(&r->login->publish);
    ck_assert(request_round_trips(&r->rpc));
    r->login->publish.fields.attributes_size = r->login->publish.body->size;
    ck_assert(!request_round_trips(&r->rpc));
    /* The API request's message has no body. */
    ck_assert(!request_round_trips(&api_request->rpc));
    free_both(r, api_request);
}
END_TEST

START_TEST(leader_only_kinds_are_rejected)
{
    for (enum rpc_kind kind = RPC_DELIVERY; kind < RPC_REATTACH; kind++)
        ck_assert_ptr_null(decode_request(&(struct encoded_msg){kind, 1, slice_of("\0", 2), 1}));
    ck_assert_ptr_null(
        decode_request(&(struct encoded_msg){RPC_ADMIN_REQUEST, 1, slice_of("", 0), 1}));
}
END_TEST

START_TEST(messages_without_a_client_a_version_or_an_end_are_rejected)
{
    const struct slice wrong[] = {
        slice_of("\4\0", 2),           slice_of("\177\1\1\176\0\4\0", 7),
        slice_of("\177\1\1\4\1", 5),   slice_of("\177\1\1\204\377\377\377\377", 8),
        slice_of("\177\2\1\1\4\0", 6),
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct encoded_reader reader = encoded_reader_of(wrong[i]);
        struct encoded_msg encoded;
        ck_assert(!encoded_next(&reader, &encoded) && reader.in.bad);
    }
}
END_TEST

Suite *
encode_request_suite(void)
{
    Suite *s = suite_create("encode_request");
    TCase *t = tcase_create("encode_request");
    tcase_add_test(t, a_login_round_trips);
    tcase_add_test(t, a_publish_round_trips);
    tcase_add_test(t, a_settle_round_trips);
    tcase_add_test(t, a_transaction_round_trips);
    tcase_add_test(t, a_batch_of_publishes_round_trips);
    tcase_add_test(t, a_batch_of_settlements_round_trips);
    tcase_add_test(t, a_credit_round_trips);
    tcase_add_test(t, an_admin_request_round_trips);
    tcase_add_loop_test(t, a_parser_error_round_trips_with_any_kind, RPC_LOGIN, RPC_REFUSED + 1);
    tcase_add_loop_test(t, an_api_request_of_any_operation_round_trips, 0, API_UNBIND + 1);
    tcase_add_test(t, a_reattach_round_trips);
    tcase_add_loop_test(t, a_signal_round_trips, RPC_CLOSED, RPC_PROGRESS + 1);
    tcase_add_test(t, out_of_range_fields_are_rejected);
    tcase_add_test(t, leader_only_kinds_are_rejected);
    tcase_add_test(t, messages_without_a_client_a_version_or_an_end_are_rejected);
    suite_add_tcase(s, t);
    return s;
}
