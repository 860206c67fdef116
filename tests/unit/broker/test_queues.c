/* Tests the API requests that create, change, describe, list and delete queues. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/work.h"
#include "broker/lifecycle/name_walk.h"
#include "queue/topic/topic.h"

#include <malloc.h>
#include <stdio.h>
#include <string.h>

static struct world w;

static void
setup(void)
{
    fixture_begin(&w);
}

static void
teardown(void)
{
    fixture_end(&w);
}

static struct api_request *
queue_request(enum api_operation operation, const char *name)
{
    struct api_request *api_request = api_request_new(operation, 9, slice_from_text(name), 0);
    ck_assert_ptr_nonnull(api_request);
    return api_request;
}

static void
set_target(struct api_request *api_request, const char *name)
{
    api_request->has_dead_letter_queue = true;
    api_request->target_size = (uint8_t)strlen(name);
    memcpy(api_request->target, name, api_request->target_size);
}

static unsigned
code_of(struct api_request *api_request)
{
    struct api_request *reply = execute(&w, api_request);
    ck_assert_ptr_nonnull(reply);
    unsigned code = reply->code;
    rpc_free(&reply->rpc);
    return code;
}

static unsigned
create(const char *name, enum setting_id id, uint64_t value)
{
    struct api_request *api_request = queue_request(API_QUEUE_CREATE, name);
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = id, .value = value};
    return code_of(api_request);
}

START_TEST(creation_is_idempotent_unless_the_settings_differ)
{
    struct api_request *reply = execute(&w, queue_request(API_QUEUE_CREATE, "Jobs_1.fifo"));
    ck_assert_uint_eq(reply->code, 0);
    ck_assert(reply->is_new);
    rpc_free(&reply->rpc);
    reply = execute(&w, queue_request(API_QUEUE_CREATE, "Jobs_1.fifo"));
    ck_assert_uint_eq(reply->code, 0);
    ck_assert(!reply->is_new);
    rpc_free(&reply->rpc);
    ck_assert_uint_eq(create("Jobs_1.fifo", SETTING_LEASE_SECS, 30), 0);
    ck_assert_uint_eq(create("Jobs_1.fifo", SETTING_LEASE_SECS, 31), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(create("other", SETTING_WAIT_SECS, 31), FAILURE_SETTING);
    ck_assert_uint_eq(create("a/b", SETTING_WAIT_SECS, 3), FAILURE_SETTING);
    struct api_request *api_request = queue_request(API_QUEUE_CREATE, "Jobs_1.fifo");
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = SETTING_LEASE_SECS, .value = 31, .is_default = true};
    ck_assert_uint_eq(code_of(api_request), 0);
}
END_TEST

START_TEST(creation_is_rejected_when_the_queue_ids_are_exhausted)
{
    w.state->next_queue = w.other->next_queue = BIN_FIRST_NUMBER - 1;
    ck_assert_uint_eq(code_of(queue_request(API_QUEUE_CREATE, "last")), 0);
    ck_assert_uint_eq(code_of(queue_request(API_QUEUE_CREATE, "extra")), FAILURE_QUEUES);
}
END_TEST

START_TEST(get_returns_the_changed_settings_and_the_counts)
{
    ck_assert_uint_eq(create("dead", SETTING_WAIT_SECS, 3), 0);
    world_tick(&w, 5000);
    struct api_request *api_request = queue_request(API_QUEUE_SET, "demo");
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = SETTING_MAX_DELIVERIES, .value = 3};
    set_target(api_request, "dead");
    ck_assert_uint_eq(code_of(api_request), 0);
    send_text(&w, "one", 0);
    send_text(&w, "two", 60);
    send_text(&w, "three", 0);
    (void)receive(&w);
    struct api_request *reply = execute(&w, queue_request(API_QUEUE_GET, "demo"));
    const struct api_queue *info = reply->info;
    ck_assert_uint_eq(info->settings[SETTING_MAX_DELIVERIES], 3);
    ck_assert_str_eq(info->dead_letter_queue, "dead");
    ck_assert_uint_ge(info->changed_ms, info->created_ms + 5000);
    ck_assert_uint_eq(info->waiting, 1);
    ck_assert_uint_eq(info->delayed, 1);
    ck_assert_uint_eq(info->in_flight, 1);
    ck_assert_uint_eq(info->dead, 0);
    rpc_free(&reply->rpc);
    api_request = queue_request(API_QUEUE_SET, "demo");
    set_target(api_request, "");
    ck_assert_uint_eq(code_of(api_request), 0);
    reply = execute(&w, queue_request(API_QUEUE_GET, "demo"));
    ck_assert_str_eq(reply->info->dead_letter_queue, "");
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(unknown_queues_and_invalid_changes_are_rejected)
{
    static const char *const targets[] = {"nowhere", "demo"};
    for (int i = 0; i < 2; i++) {
        struct api_request *api_request = queue_request(API_QUEUE_SET, "demo");
        set_target(api_request, targets[i]);
        ck_assert_uint_eq(code_of(api_request), FAILURE_NO_TARGET);
    }
    for (int operation = API_QUEUE_SET; operation <= API_QUEUE_SOURCES; operation++)
        if (operation != API_QUEUE_LIST)
            ck_assert_uint_eq(code_of(queue_request((enum api_operation)operation, "nowhere")),
                              FAILURE_NO_QUEUE);
    send_text(&w, "one", 0);
    struct api_request *api_request = queue_request(API_QUEUE_SET, "demo");
    api_request->settings[api_request->setting_count++] =
        (struct api_setting){.id = SETTING_KEY_MODE, .value = KEY_MODE_FAIR};
    /* The queue is not empty. */
    ck_assert_uint_eq(code_of(api_request), FAILURE_SETTING);
    ck_assert_uint_eq(code_of(queue_request(API_QUEUE_DELETE, "demo")), 0);
    ck_assert_uint_eq(code_of(queue_request(API_QUEUE_GET, "demo")), FAILURE_NO_QUEUE);
}
END_TEST

/* Checks the listed names. Each name is followed by a space, and a final + means that
 * there are more. */
static void
assert_listed(struct api_request *api_request, const char *wanted)
{
    struct bytes out = {0};
    struct api_request *reply = execute(&w, api_request);
    struct reader r = reader_of(slice_of(reply->names.data, reply->names.size));
    while (reader_left(&r) > 0) {
        uint8_t size = read_u8(&r);
        bytes_put_slice(&out, read_slice(&r, size));
        bytes_put_text(&out, " ");
    }
    bytes_put_text(&out, reply->has_more ? "+" : "");
    bytes_put_u8(&out, 0);
    ck_assert_str_eq((const char *)out.data, wanted);
    bytes_fini(&out);
    rpc_free(&reply->rpc);
}

static struct api_request *
list(const char *prefix, const char *after, uint32_t count)
{
    struct api_request *api_request = queue_request(API_QUEUE_LIST, "");
    api_request->prefix_size = (uint8_t)strlen(prefix);
    memcpy(api_request->prefix, prefix, api_request->prefix_size);
    api_request->after_size = (uint8_t)strlen(after);
    memcpy(api_request->after, after, api_request->after_size);
    api_request->count = count;
    return api_request;
}

START_TEST(listing_is_sorted_paginated_and_filtered_by_permissions)
{
    static const char *const names[] = {"b", "ab", "a", "abc", "B"};
    for (int i = 0; i < 5; i++)
        ck_assert_uint_eq(create(names[i], SETTING_WAIT_SECS, 3), 0);
    assert_listed(list("", "", 0), "B a ab abc b demo ");
    assert_listed(list("", "", 2), "B a +");
    assert_listed(list("", "a", 3), "ab abc b +");
    assert_listed(list("", "b", 1), "demo ");
    assert_listed(list("", "demo", 1), "");
    assert_listed(list("a", "", 0), "a ab abc ");
    assert_listed(list("a", "ab", 0), "abc ");
    assert_listed(list("ab", "B", 1), "ab +");
    assert_listed(list("x", "", 0), "");
    assert_listed(list("a", "b", 0), "");
    struct api_request *api_request = list("", "", 1);
    const char *error;
    api_request->viewer = mem_calloc(1, sizeof *api_request->viewer);
    ck_assert_int_eq(
        access_rules_parse(slice_from_text("ab*:publish"), api_request->viewer, &error), ST_OK);
    assert_listed(api_request, "ab +");
}
END_TEST

START_TEST(a_listing_can_include_the_settings_and_the_counts)
{
    ck_assert_uint_eq(create("a", SETTING_WAIT_SECS, 3), 0);
    ck_assert_uint_eq(create("z", SETTING_WAIT_SECS, 4), 0);
    send_text(&w, "one", 0);
    send_text(&w, "two", 60);
    struct api_request *api_request = list("", "", 2);
    api_request->wants_metadata = true;
    struct api_request *reply = execute(&w, api_request);
    ck_assert(reply->listed_count == 2 && reply->has_more);
    ck_assert_uint_eq(reply->info[0].settings[SETTING_WAIT_SECS], 3);
    ck_assert_uint_eq(reply->info[0].waiting, 0);
    ck_assert(reply->info[1].waiting == 1 && reply->info[1].delayed == 1);
    rpc_free(&reply->rpc);
}
END_TEST

START_TEST(a_dead_letter_queue_lists_its_source_queues)
{
    for (int i = 0; i < 3; i++) {
        char name[] = {(char)('a' + i), 0};
        struct api_request *api_request = queue_request(API_QUEUE_CREATE, name);
        set_target(api_request, i == 1 ? "" : "demo");
        ck_assert_uint_eq(code_of(api_request), 0);
    }
    assert_listed(queue_request(API_QUEUE_SOURCES, "demo"), "a c ");
    assert_listed(queue_request(API_QUEUE_SOURCES, "a"), "");
}
END_TEST

START_TEST(an_idle_queue_is_small_and_the_charge_covers_a_busy_one)
{
    enum { QUEUES = 200, PAIR_BYTES = 8 << 10, DIAGNOSTICS_BYTES = 1536 };
    size_t before = mallinfo2().uordblks; /* A sanitizer's allocator always reports 0. */
    for (int i = 0; i < QUEUES; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        create_queue(&w, name);
    }
    /* The fixture has a leader and a follower. */
    ck_assert_uint_le((mallinfo2().uordblks - before) / QUEUES, PAIR_BYTES);
    size_t fixed = sizeof(struct queue) + sizeof(struct leader_queue) + sizeof(struct tenant) +
                   sizeof(struct account) + sizeof(struct topic) + MATCHES_BYTES;
    size_t optional = STORED_NAME_BYTES + SETTING_COUNT * sizeof(uint64_t) +
                      ROLE_COUNT * sizeof(struct login_secret) +
                      (LEADER_QUEUE_TIMERS - EMBEDDED_TIMERS) * sizeof(struct timer);
    ck_assert_uint_le(fixed + optional + DIAGNOSTICS_BYTES + QUEUE_STATS_BYTES, QUEUE_COST_BYTES);
}
END_TEST

START_TEST(a_replaced_state_is_freed_a_few_queues_at_a_time)
{
    struct state *s = state_new();
    for (unsigned i = 1; i <= 25; i++) {
        char name = (char)('a' + i);
        struct record record = {.type = RECORD_QUEUE_CREATE, .queue = i};
        record.create.name = slice_of(&name, 1);
        state_apply_record(s, &record, 1);
    }
    ck_assert_uint_eq(s->shared_settings.count, 1);
    ck_assert(!state_free_step(s, 10));
    ck_assert_uint_eq(s->queue_count, 15);
    ck_assert(state_free_step(s, 16));
}
END_TEST

START_TEST(source_queues_are_sorted_by_name_and_not_by_age)
{
    static const char *const names[] = {"c", "a", "d", "b"};
    for (int i = 0; i < 4; i++) {
        struct api_request *api_request = queue_request(API_QUEUE_CREATE, names[i]);
        set_target(api_request, i == 2 ? "c" : "demo");
        ck_assert_uint_eq(code_of(api_request), 0);
    }
    assert_listed(queue_request(API_QUEUE_SOURCES, "demo"), "a b c ");
    assert_listed(queue_request(API_QUEUE_SOURCES, "c"), "d ");
}
END_TEST

/* Returns the work of a walk for a key that may see two queues. */
static uint64_t
steps_of_walk(void)
{
    struct access_key key = {0};
    const char *error;
    unsigned count = 0;
    ck_assert_int_eq(access_rules_parse(slice_from_text("demo:publish z*:publish"), &key, &error),
                     ST_OK);
    struct name_walk walk = {.broker = w.b, .viewer = &key, .permissions = ACCESS_ANY};
    uint64_t before = work_turn_steps(w.b);
    while (name_walk_next(&walk))
        count++;
    ck_assert_uint_eq(count, 2);
    return work_turn_steps(w.b) - before;
}

START_TEST(hidden_queues_add_no_work_to_a_listing)
{
    ck_assert_uint_eq(create("hidden", SETTING_WAIT_SECS, 3), 0);
    ck_assert_uint_eq(create("z", SETTING_WAIT_SECS, 3), 0);
    uint64_t steps = steps_of_walk();
    for (int i = 0; i < 30; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "hidden%d", i);
        ck_assert_uint_eq(create(name, SETTING_WAIT_SECS, 3), 0);
    }
    ck_assert_uint_eq(steps_of_walk(), steps);
}
END_TEST

/* Returns true if the request has its reply without a further commit. */
static bool
replies_at_once(struct api_request *request)
{
    struct mail_list out = {NULL, NULL};
    broker_handle(w.b, &request->rpc);
    broker_take_rpcs(w.b, &out);
    bool has_reply = out.first != NULL;
    ck_assert(!has_reply || (out.first == &request->rpc.mail && request->code == 0));
    rpc_list_free(&out);
    return has_reply;
}

static const enum api_operation lookups[] = {API_QUEUE_CREATE,  API_QUEUE_GET, API_QUEUE_LIST,
                                             API_QUEUE_SOURCES, API_RECEIVE,   API_TOPIC_CREATE,
                                             API_TOPIC_GET,     API_TOPIC_LIST};

static struct api_request *
lookup_request(enum api_operation operation)
{
    const char *name = operation >= API_TOPIC_CREATE ? "topics/news" : "other";
    return api_request_new(operation, 9, slice_from_text(name), operation == API_RECEIVE);
}

START_TEST(a_request_that_changes_nothing_waits_for_definitions_but_not_for_messages)
{
    enum api_operation creation =
        lookups[_i] >= API_TOPIC_CREATE ? API_TOPIC_CREATE : API_QUEUE_CREATE;
    ck_assert(!replies_at_once(lookup_request(creation)));
    ck_assert(!replies_at_once(lookup_request(lookups[_i])));
    world_commit(&w);
    ck_assert_uint_eq(world_drain(&w), 2);

    struct api_request *send = demo_request(API_SEND, 8, 1);
    fill_send(&send->send[0], "a");
    ck_assert(!replies_at_once(send));
    ck_assert(replies_at_once(lookup_request(lookups[_i])));
}
END_TEST

Suite *
suite_queues(void)
{
    Suite *suite = suite_create("queues");
    TCase *tc = tcase_create("queues");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, creation_is_idempotent_unless_the_settings_differ);
    tcase_add_test(tc, creation_is_rejected_when_the_queue_ids_are_exhausted);
    tcase_add_test(tc, get_returns_the_changed_settings_and_the_counts);
    tcase_add_test(tc, unknown_queues_and_invalid_changes_are_rejected);
    tcase_add_test(tc, listing_is_sorted_paginated_and_filtered_by_permissions);
    tcase_add_test(tc, a_listing_can_include_the_settings_and_the_counts);
    tcase_add_test(tc, a_dead_letter_queue_lists_its_source_queues);
    tcase_add_test(tc, an_idle_queue_is_small_and_the_charge_covers_a_busy_one);
    tcase_add_test(tc, a_replaced_state_is_freed_a_few_queues_at_a_time);
    tcase_add_test(tc, source_queues_are_sorted_by_name_and_not_by_age);
    tcase_add_test(tc, hidden_queues_add_no_work_to_a_listing);
    tcase_add_loop_test(tc,
                        a_request_that_changes_nothing_waits_for_definitions_but_not_for_messages,
                        0, sizeof lookups / sizeof lookups[0]);
    suite_add_tcase(suite, tc);
    return suite;
}
