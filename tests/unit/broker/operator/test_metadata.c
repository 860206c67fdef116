/* Tests the tags and stored attributes of queues, the policies that the broker reads, and the
 * scope of deduplication ids. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"

#include "broker/core/changes.h"
#include "broker/lifecycle/access_policy.h"
#include "broker/operator/metadata.h"
#include "queue/metadata.h"
#include "queue/tenant/tenant.h"
#include "queue/topic/bookmark.h"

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
request(enum api_operation operation, const char *queue)
{
    return api_request_new(operation, 9, slice_from_text(queue), 0);
}

/* Adds a change to the request and returns the request. A name with an upper-case first letter is
 * an attribute, and any other name is a tag. */
static struct api_request *
with(struct api_request *r, enum metadata_change change, const char *name, const char *value)
{
    metadata_put_change(&r->changes, change,
                        name[0] >= 'A' && name[0] <= 'Z' ? METADATA_ATTRIBUTE : METADATA_TAG,
                        slice_from_text(name), slice_from_text(value));
    return r;
}

static struct api_request *
with_setting(struct api_request *r, enum setting_id id, uint64_t value)
{
    r->settings[r->setting_count++] = (struct api_setting){.id = id, .value = value};
    return r;
}

static struct api_request *
with_target(struct api_request *r, const char *name)
{
    r->has_dead_letter_queue = true;
    r->target_size = (uint8_t)strlen(name);
    memcpy(r->target, name, r->target_size);
    return r;
}

static unsigned
code_of(struct api_request *r)
{
    struct api_request *reply = execute(&w, r);
    ck_assert_ptr_nonnull(reply);
    unsigned code = reply->code;
    rpc_free(&reply->rpc);
    return code;
}

static unsigned
change_demo(enum metadata_change change, const char *name, const char *value)
{
    return code_of(with(request(API_QUEUE_SET, "demo"), change, name, value));
}

static unsigned
create_jobs(enum metadata_change change, const char *name, const char *value)
{
    return code_of(with(request(API_QUEUE_CREATE, "jobs"), change, name, value));
}

/* Returns the queue's metadata as "name=value;..." in a static buffer. */
static const char *
shown(const char *queue)
{
    static char text[1024];
    struct api_request *r = request(API_QUEUE_GET, queue);
    r->wants_metadata = true;
    r = execute(&w, r);
    ck_assert_uint_eq(r->code, 0);
    struct reader entries = reader_of(metadata_slice(r->metadata));
    struct metadata_entry e;
    size_t size = 0;
    text[0] = '\0';
    while (metadata_next(&entries, &e))
        size += (size_t)snprintf(text + size, sizeof text - size, "%.*s=%.*s;", (int)e.name.size,
                                 e.name.data, (int)e.value.size, e.value.data);
    rpc_free(&r->rpc);
    return text;
}

START_TEST(entries_are_added_replaced_and_removed)
{
    const struct queue *q = world_queue(&w);
    uint64_t changed_ms = q->changed_ms;
    uint64_t stored_bytes = tenant_usage(q->tenant, QUOTA_STORED_BYTES);
    world_tick(&w, 5000);
    ck_assert_uint_eq(change_demo(METADATA_SET, "team", "a"), 0);
    ck_assert_uint_eq(change_demo(METADATA_SET, "owner", ""), 0);
    ck_assert_uint_eq(change_demo(METADATA_SET, "team", "b"), 0);
    ck_assert_uint_eq(change_demo(METADATA_DEFAULT, "team", "c"), 0);
    ck_assert_uint_eq(q->changed_ms, changed_ms);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", "{}"), 0);
    ck_assert_uint_gt(q->changed_ms, changed_ms);
    ck_assert_str_eq(shown("demo"), "Policy={};owner=;team=b;");
    ck_assert_uint_eq(tenant_usage(q->tenant, QUOTA_STORED_BYTES),
                      stored_bytes + q->metadata->size);
    ck_assert_uint_eq(change_demo(METADATA_REMOVE, "owner", ""), 0);
    ck_assert_uint_eq(change_demo(METADATA_REMOVE, "absent", ""), 0);
    ck_assert_str_eq(shown("demo"), "Policy={};team=b;");
    world_fail_over(&w);
    ck_assert_str_eq(shown("demo"), "Policy={};team=b;");
}
END_TEST

START_TEST(a_rejected_request_changes_neither_settings_nor_metadata)
{
    static char large[METADATA_BYTES];
    struct api_request *r = with_setting(request(API_QUEUE_SET, "demo"), SETTING_LEASE_SECS, 7);
    for (int i = 0; i <= METADATA_TAGS; i++)
        with(r, METADATA_SET, (char[]){'t', (char)('0' + i), 0}, "");
    ck_assert_uint_eq(code_of(r), FAILURE_TAGS);
    r = with_setting(request(API_QUEUE_SET, "demo"), SETTING_LEASE_SECS, UINT32_MAX);
    ck_assert_uint_eq(code_of(with(r, METADATA_SET, "team", "a")), FAILURE_SETTING);
    memset(large, 'x', sizeof large - 1);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", large), FAILURE_METADATA_SIZE);
    ck_assert_uint_eq(change_demo(METADATA_SET, "team", large), FAILURE_TAG);
    ck_assert_uint_eq(change_demo(METADATA_SET, "team", "a\033"), FAILURE_TAG);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", "\xff"), FAILURE_ARGUMENT);
    ck_assert_uint_eq(change_demo(METADATA_SET, "", "a"), FAILURE_ARGUMENT);
    ck_assert_str_eq(shown("demo"), "");
    ck_assert_uint_eq(world_queue(&w)->settings[SETTING_LEASE_SECS], 30);
    ck_assert_uint_eq(create_jobs(METADATA_SET, "team", large), FAILURE_TAG);
    ck_assert_uint_eq(code_of(request(API_QUEUE_GET, "jobs")), FAILURE_NO_QUEUE);
}
END_TEST

START_TEST(bookmarks_do_not_use_the_reserve_for_former_dead_letter_queues)
{
    static char large[METADATA_BYTES - 100];
    const struct queue *q = world_queue(&w);
    memset(large, 'x', sizeof large - 1);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", large), 0);
    for (uint64_t key = 0; key < BOOKMARKS_DELETED_MAX; key++) {
        struct bytes map = {0};
        bookmark_edit(q, &(struct bookmark){.key = key, .sequence = 1}, &map);
        (void)broker_metadata_store(w.b, q, slice_of(map.data, map.size));
        bytes_fini(&map);
    }
    broker_metadata_set_attribute(w.b, q, METADATA_LEFT_IN,
                                  slice_of(large, METADATA_LEFT_IN_BYTES));
    world_commit(&w);
    struct slice replicated = metadata_slice(state_queue(w.other, q->number)->metadata);
    ck_assert_uint_eq(metadata_attribute(replicated, METADATA_LEFT_IN).size,
                      METADATA_LEFT_IN_BYTES);
}
END_TEST

START_TEST(full_metadata_leaves_space_for_the_attributes_of_the_broker)
{
    static char large[METADATA_BYTES - 100];
    const struct queue *q = world_queue(&w);
    memset(large, 'x', sizeof large - 1);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", large), 0);
    broker_metadata_set_attribute(w.b, q, METADATA_LEFT_IN,
                                  slice_of(large, METADATA_LEFT_IN_BYTES));
    broker_metadata_set_attribute(w.b, q, METADATA_POLICY_NAME, slice_of(large, 3000));
    world_commit(&w);
    struct slice replicated = metadata_slice(state_queue(w.other, q->number)->metadata);
    ck_assert_uint_eq(metadata_attribute(replicated, METADATA_POLICY_NAME).size, 3000);
}
END_TEST

START_TEST(a_repeated_creation_must_agree_with_the_metadata)
{
    for (int i = 0; i < 2; i++) {
        struct api_request *r = request(API_QUEUE_CREATE, "jobs");
        with(with(r, METADATA_SET, "team", "a"), METADATA_SET, "stage", "test");
        ck_assert_uint_eq(code_of(with(r, METADATA_SET, "Key", "k")), 0);
    }
    ck_assert_uint_eq(code_of(request(API_QUEUE_CREATE, "jobs")), 0);
    ck_assert_uint_eq(create_jobs(METADATA_SET, "Key", "k"), 0);
    ck_assert_uint_eq(create_jobs(METADATA_DEFAULT, "Key", "other"), 0);
    ck_assert_uint_eq(create_jobs(METADATA_RESET, "Absent", "usual"), 0);
    ck_assert_uint_eq(create_jobs(METADATA_REMOVE, "Absent", ""), 0);
    ck_assert_uint_eq(create_jobs(METADATA_SET, "Key", "other"), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(create_jobs(METADATA_RESET, "Key", "usual"), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(create_jobs(METADATA_REMOVE, "Key", ""), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(create_jobs(METADATA_SET, "Absent", "a"), FAILURE_QUEUE_DIFFERS);
    ck_assert_uint_eq(create_jobs(METADATA_SET, "team", "a"), FAILURE_QUEUE_DIFFERS);
    ck_assert_str_eq(shown("jobs"), "Key=k;stage=test;team=a;");
}
END_TEST

START_TEST(statements_are_added_to_the_policy_and_removed_from_it)
{
    ck_assert_uint_eq(change_demo(METADATA_REMOVE_STATEMENT, "A", ""), FAILURE_NO_STATEMENT);
    ck_assert_uint_eq(
        change_demo(METADATA_SET, "Policy",
                    "{\"Statement\": {\"C\": {\"Sid\": \"B\"}, \"Sid\": \"A\"}, \"Id\": [1]}"),
        0);
    ck_assert_uint_eq(change_demo(METADATA_ADD_STATEMENT, "A", "{\"Sid\":\"A\"}"),
                      FAILURE_STATEMENT_EXISTS);
    ck_assert_uint_eq(change_demo(METADATA_ADD_STATEMENT, "B", "{\"Sid\":\"B\"}"), 0);
    ck_assert_str_eq(shown("demo"), "Policy={\"Id\":[1],\"Statement\":[{\"C\": {\"Sid\": \"B\"}, "
                                    "\"Sid\": \"A\"},{\"Sid\":\"B\"}]};");
    ck_assert_uint_eq(change_demo(METADATA_REMOVE_STATEMENT, "A", ""), 0);
    ck_assert_str_eq(shown("demo"), "Policy={\"Id\":[1],\"Statement\":[{\"Sid\":\"B\"}]};");
    ck_assert_uint_eq(change_demo(METADATA_REMOVE_STATEMENT, "B", ""), 0);
    ck_assert_str_eq(shown("demo"), "");
}
END_TEST

START_TEST(the_redrive_allow_policy_restricts_new_source_queues)
{
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_CREATE, "old"), "demo")), 0);
    ck_assert_uint_eq(change_demo(METADATA_SET, METADATA_REDRIVE_ALLOW,
                                  "{\"sourceQueueArns\":[\"arn:aws:sqs:r:1:jobs\"],"
                                  "\"redrivePermission\":\"byQueue\"}"),
                      0);
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_CREATE, "jobs"), "demo")), 0);
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_CREATE, "obs"), "demo")),
                      FAILURE_REDRIVE_DENIED);
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_SET, "old"), "demo")), 0);
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_SET, "old"), "")), 0);
    ck_assert_uint_eq(code_of(with_target(request(API_QUEUE_SET, "old"), "demo")),
                      FAILURE_REDRIVE_DENIED);
    struct slice jobs = slice_from_text("jobs");
    ck_assert(policy_allows_source(slice_from_text("{\"redrivePermission\":\"allowAll\"}"), jobs));
    ck_assert(!policy_allows_source(slice_from_text("{\"redrivePermission\":\"denyAll\"}"), jobs));
}
END_TEST

START_TEST(a_throughput_limit_for_each_group_requires_the_scope_key)
{
    const char *limit = METADATA_THROUGHPUT_LIMIT;
    ck_assert_uint_eq(create_jobs(METADATA_SET, limit, METADATA_PER_GROUP),
                      FAILURE_THROUGHPUT_LIMIT);
    ck_assert_uint_eq(change_demo(METADATA_SET, limit, METADATA_PER_GROUP),
                      FAILURE_THROUGHPUT_LIMIT);
    set_setting(&w, SETTING_DEDUP_SCOPE, DEDUP_SCOPE_KEY);
    ck_assert_uint_eq(change_demo(METADATA_SET, limit, METADATA_PER_GROUP), 0);
    ck_assert_uint_eq(code_of(with_setting(request(API_QUEUE_SET, "demo"), SETTING_DEDUP_SCOPE,
                                           DEDUP_SCOPE_QUEUE)),
                      FAILURE_THROUGHPUT_LIMIT);
    set_setting(&w, SETTING_DEDUP_SCOPE, DEDUP_SCOPE_QUEUE);
    ck_assert_uint_eq(change_demo(METADATA_SET, "team", "a"), 0);
}
END_TEST

/* Sends a message with a one-character key and deduplication id. Returns true if the queue stored
 * it. */
static bool
is_stored(char key, char id)
{
    uint64_t before = world_queue(&w)->counts.messages;
    struct api_request *r = demo_request(API_SEND, 9, 1);
    fill_send(r->send, (char[]){'m', key, 0});
    r->send->publish.fields.key_size = 1;
    set_send_dedup(r->send, (char[]){id, 0});
    ck_assert_uint_eq(code_of(r), 0);
    return world_queue(&w)->counts.messages > before;
}

START_TEST(the_scope_key_deduplicates_within_each_message_key)
{
    set_setting(&w, SETTING_DEDUP_SCOPE, DEDUP_SCOPE_KEY);
    ck_assert(is_stored('a', '1'));
    ck_assert(is_stored('b', '1'));
    ck_assert(is_stored('a', '2'));
    ck_assert(!is_stored('a', '1'));
    ck_assert(!is_stored('b', '1'));
}
END_TEST

START_TEST(a_retry_is_recognized_after_the_scope_has_changed)
{
    ck_assert(is_stored('a', '1'));
    set_setting(&w, SETTING_DEDUP_SCOPE, DEDUP_SCOPE_KEY);
    ck_assert(!is_stored('a', '1'));
    world_tick(&w, 61000);
    ck_assert(is_stored('a', '2'));
    ck_assert(is_stored('b', '2'));
    ck_assert(!is_stored('a', '2'));
}
END_TEST

START_TEST(a_label_matches_a_sid_with_escapes)
{
    const char *statement = "{\"Sid\":\"A\\\"\\u0042\"}";
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", "{}"), 0);
    ck_assert_uint_eq(change_demo(METADATA_ADD_STATEMENT, "A\"B", statement), 0);
    ck_assert_uint_eq(change_demo(METADATA_ADD_STATEMENT, "A\"B", statement),
                      FAILURE_STATEMENT_EXISTS);
    ck_assert_uint_eq(change_demo(METADATA_REMOVE_STATEMENT, "A\"B", ""), 0);
    ck_assert_str_eq(shown("demo"), "");
}
END_TEST

static void
setup_little_memory(void)
{
    world_init_paging(&w, &(struct broker_options){.seed = 1,
                                                   .messages_bytes = 1u << 20,
                                                   .resident_bytes = 32768,
                                                   .segment_bytes = 16384});
    world_lead(&w);
    create_queue(&w, "demo");
    world_drain(&w);
}

START_TEST(the_memory_of_all_metadata_is_bounded)
{
    static char value[8192];
    unsigned code = 0;
    memset(value, 'x', sizeof value - 1);
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", value), 0);
    for (int i = 0; code == 0; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "q%d", i);
        code = code_of(with(request(API_QUEUE_CREATE, name), METADATA_SET, "Policy", value));
    }
    ck_assert_uint_eq(code, FAILURE_NO_MEMORY);
    ck_assert_uint_le(w.state->metadata_bytes, (1u << 20) / 8);
    ck_assert_uint_eq(change_demo(METADATA_SET, "DeliveryPolicy", value), FAILURE_NO_MEMORY);
    /* A change that needs no more memory is allowed at the limit. */
    ck_assert_uint_eq(change_demo(METADATA_SET, "Policy", "{}"), 0);
}
END_TEST

/* An import can bring such a map. The new creator has a longer id. */
START_TEST(the_creator_can_change_in_the_largest_metadata)
{
    static char text[METADATA_BYTES + METADATA_RESERVE_BYTES + METADATA_GRANT_BYTES +
                     METADATA_LEFT_IN_BYTES];
    struct bytes map = {0};
    memset(text, 'x', sizeof text);
    metadata_put(&map, &(struct metadata_entry){METADATA_ATTRIBUTE,
                                                slice_from_text(METADATA_ROUTE_CREATOR),
                                                slice_from_text("absent")});
    metadata_put(&map, &(struct metadata_entry){METADATA_ATTRIBUTE, slice_from_text("w"),
                                                slice_of(text, METADATA_BYTES)});
    metadata_put(&map,
                 &(struct metadata_entry){
                     METADATA_ATTRIBUTE, slice_from_text("x"),
                     slice_of(text, sizeof text - map.size - METADATA_ENTRY_HEADER_BYTES - 1)});
    (void)broker_metadata_store(w.b, world_queue(&w), slice_of(map.data, map.size));
    const struct slice creator = slice_from_text("a-longer-id");
    broker_metadata_set_attribute(w.b, world_queue(&w), METADATA_ROUTE_CREATOR, creator);
    world_commit(&w);
    ck_assert(slice_equal(
        metadata_attribute(metadata_slice(world_queue(&w)->metadata), METADATA_ROUTE_CREATOR),
        creator));
    bytes_fini(&map);
}
END_TEST

Suite *
suite_metadata(void)
{
    Suite *suite = suite_create("metadata");
    TCase *tc = tcase_create("metadata");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, entries_are_added_replaced_and_removed);
    tcase_add_test(tc, a_rejected_request_changes_neither_settings_nor_metadata);
    tcase_add_test(tc, bookmarks_do_not_use_the_reserve_for_former_dead_letter_queues);
    tcase_add_test(tc, full_metadata_leaves_space_for_the_attributes_of_the_broker);
    tcase_add_test(tc, a_repeated_creation_must_agree_with_the_metadata);
    tcase_add_test(tc, statements_are_added_to_the_policy_and_removed_from_it);
    tcase_add_test(tc, the_redrive_allow_policy_restricts_new_source_queues);
    tcase_add_test(tc, a_throughput_limit_for_each_group_requires_the_scope_key);
    tcase_add_test(tc, the_scope_key_deduplicates_within_each_message_key);
    tcase_add_test(tc, a_retry_is_recognized_after_the_scope_has_changed);
    tcase_add_test(tc, a_label_matches_a_sid_with_escapes);
    tcase_add_test(tc, the_creator_can_change_in_the_largest_metadata);
    suite_add_tcase(suite, tc);

    tc = tcase_create("little_memory");
    tcase_add_checked_fixture(tc, setup_little_memory, teardown);
    tcase_add_test(tc, the_memory_of_all_metadata_is_bounded);
    suite_add_tcase(suite, tc);
    return suite;
}
