/* Items that go to the leader. The samples have every field that a door sets, each with another
 * value, and are compared as bytes: so they are static, which makes their padding zero. */
#include "base/mem.h"
#include "rpc/api_request.h"
#include "rpc/reattach.h"
#include "suites.h"
#include "travel.h"

#include <string.h>

#define CONN parcel_number(UINT64_C(1) << 43, PARCEL_CLIENTS - 1)
#define ID(n)                                                                          \
    {                                                                                  \
        .b = { n, [15] = n }                                                           \
    }
#define ACTOR                                                                          \
    {                                                                                  \
        ACTOR_KINDS - 1, VIA_COUNT - 1, 3, "who"                                       \
    }

/* No shorter item is taken, and no longer one. */
static void
expect_exact(struct item item)
{
    struct bytes longer = {0};
    bytes_put_slice(&longer, item.fields);
    bytes_put_u8(&longer, 0);
    for (size_t size = 0; size <= longer.size; size++) {
        struct item cut = {item.kind, item.conn, slice_of(longer.data, size)};
        if (size != item.fields.size)
            ck_assert_msg(item_get_up(&cut) == NULL, "%zu bytes are taken", size);
    }
    bytes_fini(&longer);
}

static void *
travel(struct parcel *parcel)
{
    struct bytes out = {0};
    parcel->number = parcel_is_asked(parcel->kind) ? 0xfedcba98 : 0;
    struct item item = travel_item(&(struct codec){0}, &out, item_put_up, parcel);
    struct parcel *there = item_get_up(&item);
    ck_assert_ptr_nonnull(there);
    ck_assert(there->kind == parcel->kind && there->conn == parcel->conn);
    ck_assert_uint_eq(there->number, parcel->number);
    expect_exact(item);
    bytes_fini(&out);
    return there;
}

static void
free_both(void *here, void *there)
{
    parcel_free(here);
    parcel_free(there);
}

static struct request *
request_of(enum parcel_kind kind)
{
    struct request *r = request_new(kind, CONN, slice_from_text("context"));
    r->back = 70000;
    return r;
}

static void
fill_publish(struct publish_fields *p)
{
    static const char body[300] = "long enough for an item with a long head";
    const struct publish_parts parts = {
        slice_of(body, sizeof body),
        slice_from_text("key"),
        slice_from_text("{\"a\":\"b\"}"),
        slice_from_text("dedup"),
        {slice_from_text("kind"), slice_from_text("some/path")}};
    p->fields = (struct message_fields){1, 2, 3, 4, 5, 6, 0, 0, 3, 2, 16, 1, 1, 7};
    ck_assert(publish_set_parts(p, &parts) && p->kind_size > 0 && p->path_size > 0);
    p->has_bad_labels = true;
}

/* The same bytes. Both are let go, so that what is around them can be compared. */
static void
expect_blob(struct blob **here, struct blob **there, size_t behind_bytes)
{
    ck_assert_uint_eq((*there)->size, (*here)->size);
    ck_assert_mem_eq((*there)->data, (*here)->data, (*here)->size + behind_bytes);
    blob_put(*here);
    blob_put(*there);
    *here = *there = NULL;
}

static void
expect_body(struct publish_fields *here, struct publish_fields *there)
{
    expect_blob(&here->body, &there->body,
                (size_t)here->dedup_size + here->kind_size + here->path_size);
}

START_TEST(a_login_arrives_whole)
{
    static const struct login_fields sample = {
        .link = {4, "name", ACTOR, true, true, true, {true, true, true}},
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
    };
    struct request *r = request_of(PARCEL_LOGIN);
    memcpy(r->login, &sample, sizeof sample);
    fill_publish(&r->login->publish);
    struct request *there = travel(&r->parcel);
    ck_assert(there->back == r->back && there->context_size == 0);
    expect_body(&r->login->publish, &there->login->publish);
    ck_assert_mem_eq(there->login, r->login, sizeof sample);
    free_both(r, there);
}
END_TEST

START_TEST(a_publish_arrives_whole)
{
    struct request *r = request_of(PARCEL_PUBLISH);
    fill_publish(&r->publish);
    struct request *there = travel(&r->parcel);
    expect_body(&r->publish, &there->publish);
    ck_assert_mem_eq(&there->publish, &r->publish, sizeof r->publish);
    free_both(r, there);
}
END_TEST

START_TEST(a_settle_arrives_whole)
{
    static const struct settle_fields sample = {ID(1),          true,       true,
                                                OUTCOME_UNSEEN, UINT32_MAX, NULL};
    struct request *r = request_of(PARCEL_SETTLE);
    memcpy(&r->settle, &sample, sizeof sample);
    r->settle.reason = reason_new(slice_from_text("why"));
    struct request *there = travel(&r->parcel);
    expect_blob(&r->settle.reason, &there->settle.reason, 0);
    ck_assert_mem_eq(&there->settle, &sample, sizeof sample);
    free_both(r, there);
}
END_TEST

START_TEST(a_credit_arrives_whole)
{
    struct request *r = request_of(PARCEL_CAPACITY);
    r->credit = (struct credit_fields){UINT64_MAX - 1, UINT64_MAX - 2};
    struct request *there = travel(&r->parcel);
    ck_assert_mem_eq(&there->credit, &r->credit, sizeof r->credit);
    ck_assert_uint_eq(there->capacity, r->capacity);
    free_both(r, there);
}
END_TEST

START_TEST(an_administrators_request_arrives_whole)
{
    static const struct admin_fields sample = {
        .command = ADMIN_REMOTE,
        .has_subscribe = true,
        .subscribe_secs = 900,
        .flag = true,
        .has_date = true,
        .day = 20000,
        .is_before = true,
        .is_open = true,
        .is_detailed = true,
        .has_id = true,
        .id = ID(2),
        .count = 1000,
        .settings = {2, {{SETTING_COUNT - 1, UINT64_MAX}, {SETTING_MAX_TASKS, 5}}},
        .bulk = {BULK_DLQ, true, true, true, 0xff, 3, "key", 60, ID(3)},
        .events = {EVENTS_NOTICES, 7, UINT64_MAX, 8, 9, 4, "name"},
    };
    struct request *r = request_of(PARCEL_ADMIN);
    memcpy(r->admin, &sample, sizeof sample);
    fill_publish(&r->admin->publish);
    r->admin->remote.request = blob_copy(slice_from_text("{}"));
    struct request *there = travel(&r->parcel);
    expect_body(&r->admin->publish, &there->admin->publish);
    expect_blob(&r->admin->remote.request, &there->admin->remote.request, 0);
    ck_assert_mem_eq(there->admin, r->admin, sizeof sample);
    free_both(r, there);
}
END_TEST

/* SETTING_COUNT is what setcfg makes of messages-memory-used. */
START_TEST(what_the_parser_found_wrong_arrives_with_any_kind)
{
    struct request *r = request_of((enum parcel_kind)_i);
    r->code = FAILURE_READ_ONLY;
    r->ends = true;
    r->reply.number = 1;
    r->reply.setting = SETTING_COUNT;
    struct request *there = travel(&r->parcel);
    ck_assert(there->code == r->code && there->ends);
    ck_assert_mem_eq(&there->reply, &r->reply, sizeof r->reply);
    free_both(r, there);
}
END_TEST

static void
fill_about_queues(struct call *call)
{
    static const struct actor actor = ACTOR;
    static const struct access_key viewer = {
        .id_size = 2,
        .id = "id",
        .rule_count = ACCESS_RULES,
        .rules = {{1, true, 31, "a"}, [ACCESS_RULES - 1] = {2, false, 1, "bc"}}};
    call->actor = actor;
    call->has_dead_letters_to = true;
    for (; call->setting_count < SETTING_COUNT - 1; call->setting_count++) {
        call->settings[call->setting_count].id = call->setting_count + 1u;
        call->settings[call->setting_count].is_default = true;
        call->settings[call->setting_count].value = UINT64_MAX - call->setting_count;
    }
    memset(call->target, 't', call->target_size = CALL_NAME_BYTES);
    memset(call->prefix, 'p', call->prefix_size = CALL_NAME_BYTES);
    memset(call->after, 'a', call->after_size = CALL_NAME_BYTES);
    call->count = CALL_LIST_COUNT;
    call->viewer = mem_copy(&viewer, sizeof viewer);
    call->rate = 500;
    call->run = (struct uuid)ID(4);
}

static void
fill_entry(struct call *call, uint8_t i)
{
    static const struct call_send sample = {.attributes_size = 9,
                                            .attributes_kind = ATTRIBUTES_SQS,
                                            .priority = 3,
                                            .has_delay = true,
                                            .is_body_dedup = true,
                                            .dedup_size = CALL_DEDUP_BYTES,
                                            .dedup = {[CALL_DEDUP_BYTES - 1] = 'd'},
                                            .counted_bytes = 400};
    if (call->verb == CALL_SEND) {
        memcpy(&call->send[i], &sample, sizeof sample);
        fill_publish(&call->send[i].publish);
    } else {
        call->handles[i] = (struct call_handle){ID(i), UINT32_MAX - i};
        call->handle_secs[i] = 43200u + i;
    }
}

static void
expect_lists(struct call *here, struct call *there)
{
    for (unsigned i = 0; here->send != NULL && i < here->entries; i++) {
        expect_body(&here->send[i].publish, &there->send[i].publish);
        ck_assert_mem_eq(&there->send[i], &here->send[i], sizeof *here->send);
    }
    if (here->viewer != NULL)
        ck_assert_mem_eq(there->viewer, here->viewer, sizeof *here->viewer);
    if (here->verb == CALL_RECEIVE)
        return;
    ck_assert_mem_eq(there->handles, here->handles,
                     CALL_ENTRIES * sizeof *here->handles);
    ck_assert_mem_eq(there->handle_secs, here->handle_secs, CALL_ENTRIES * 4);
    ck_assert_mem_eq(there->settings, here->settings,
                     SETTING_COUNT * sizeof *here->settings);
}

static void
copy_plain(struct call *to, const struct call *from)
{
    memcpy(to, from, sizeof *to);
    memset(&to->parcel, 0, sizeof to->parcel);
    to->send = NULL;
    to->handles = NULL;
    to->handle_secs = NULL;
    to->settings = NULL;
    to->viewer = NULL;
    to->results = NULL;
}

START_TEST(a_call_of_any_verb_arrives_whole)
{
    enum call_verb verb = (enum call_verb)_i;
    uint8_t entries = verb >= CALL_QUEUE_CREATE ? 0
                      : verb == CALL_SEND       ? 2
                                                : CALL_ENTRIES;
    struct call *call = call_new(verb, CONN, slice_from_text("demo"), entries);
    struct call plain[2];
    call->flags = CALL_TAKES_OVERDUE | CALL_RENEWS | CALL_IS_WHOLE;
    call->verdict = (struct access_verdict){true, true, true};
    if (verb >= CALL_QUEUE_CREATE) {
        fill_about_queues(call);
    } else if (verb == CALL_RECEIVE || verb == CALL_PEEK) {
        call->has_wait = call->has_lease = true;
        call->wait_secs = 20;
        call->lease_secs = 43200;
    } else {
        for (uint8_t i = 0; i < entries; i++)
            fill_entry(call, i);
    }
    struct call *there = travel(&call->parcel);
    expect_lists(call, there);
    copy_plain(&plain[0], call);
    copy_plain(&plain[1], there);
    ck_assert_mem_eq(&plain[1], &plain[0], sizeof *plain);
    free_both(call, there);
}
END_TEST

START_TEST(an_attach_arrives_whole)
{
    static const struct standing sample = {
        {1, UINT64_MAX}, ROLE_ADMIN, QUEUE_COPY, true, true, true, 30, 2,
        ID(5),           {3, 4},     50,         6,    7,    8};
    size_t size = sizeof(struct attach) + 2 * sizeof(struct sent_message);
    struct attach *a = mem_calloc(1, size);
    a->parcel.conn = CONN;
    a->parcel.kind = PARCEL_ATTACH;
    memcpy(&a->standing, &sample, sizeof sample);
    memset(a->key.id, 'i', ACCESS_ID_BYTES);
    memset(a->key.secret, 's', ACCESS_SECRET_BYTES);
    a->sent[a->sent_count++] = (struct sent_message){ID(6), 49};
    a->sent[a->sent_count++] = (struct sent_message){ID(7), 50};
    struct attach *there = travel(&a->parcel);
    ck_assert_mem_eq(&there->standing, &a->standing, size - sizeof a->parcel);
    a->sent[1].number++; /* than it was given */
    ck_assert(!travels_up(&a->parcel));
    free_both(a, there);
}
END_TEST

START_TEST(a_signal_arrives_whole)
{
    struct signal signal = {
        {.conn = CONN, .kind = (enum parcel_kind)_i}, 1, UINT64_MAX};
    struct signal *there = travel(&signal.parcel);
    ck_assert(there->frames_sent == 1 && there->bytes_sent == UINT64_MAX);
    parcel_free(&there->parcel);
}
END_TEST

START_TEST(what_would_index_memory_or_assert_is_refused)
{
    struct request *r = request_of(PARCEL_LOGIN);
    struct call *call = call_new(CALL_SEND, 1, slice_from_text("demo"), 1);
    r->login->role = ROLE_COUNT;
    ck_assert(!travels_up(&r->parcel));
    r->login->role = ROLE_PUBLISHER;
    r->code = FAILURE_FIRST - 1;
    ck_assert(!travels_up(&r->parcel));
    r->code = FAILURE_END;
    ck_assert(!travels_up(&r->parcel));
    r->code = 0;
    fill_publish(&r->login->publish);
    ck_assert(travels_up(&r->parcel));
    r->login->publish.fields.attributes_size = r->login->publish.body->size;
    ck_assert(!travels_up(&r->parcel));
    ck_assert(!travels_up(&call->parcel)); /* a message without a body */
    free_both(r, call);
}
END_TEST

START_TEST(what_only_a_leader_says_is_refused)
{
    for (enum parcel_kind kind = PARCEL_DELIVERY; kind < PARCEL_ATTACH; kind++)
        ck_assert_ptr_null(item_get_up(&(struct item){kind, 1, slice_of("\0", 2)}));
    ck_assert_ptr_null(item_get_up(&(struct item){PARCEL_INQUIRY, 1, slice_of("", 0)}));
}
END_TEST

START_TEST(items_without_a_client_a_kind_or_an_end_are_refused)
{
    const struct slice wrong[] = {
        slice_of("\4\0", 2),           slice_of("\177\1\1\100\0", 5),
        slice_of("\177\1\1\4\1", 5),   slice_of("\177\1\1\204\377\377\377\377", 8),
        slice_of("\177\2\1\1\4\0", 6),
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct item_reader reader = item_reader_of(wrong[i]);
        struct item item;
        ck_assert(!item_next(&reader, &item) && reader.in.bad);
    }
}
END_TEST

Suite *
up_suite(void)
{
    Suite *s = suite_create("up");
    TCase *t = tcase_create("up");
    tcase_add_test(t, a_login_arrives_whole);
    tcase_add_test(t, a_publish_arrives_whole);
    tcase_add_test(t, a_settle_arrives_whole);
    tcase_add_test(t, a_credit_arrives_whole);
    tcase_add_test(t, an_administrators_request_arrives_whole);
    tcase_add_loop_test(t, what_the_parser_found_wrong_arrives_with_any_kind,
                        PARCEL_LOGIN, PARCEL_REFUSED + 1);
    tcase_add_loop_test(t, a_call_of_any_verb_arrives_whole, 0, CALL_MOVE_CANCEL + 1);
    tcase_add_test(t, an_attach_arrives_whole);
    tcase_add_loop_test(t, a_signal_arrives_whole, PARCEL_CLOSED, PARCEL_PROGRESS + 1);
    tcase_add_test(t, what_would_index_memory_or_assert_is_refused);
    tcase_add_test(t, what_only_a_leader_says_is_refused);
    tcase_add_test(t, items_without_a_client_a_kind_or_an_end_are_refused);
    suite_add_tcase(s, t);
    return s;
}
