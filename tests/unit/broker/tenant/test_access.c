/* Tests access keys: lookup, rule parsing, permissions and replication. */
#include "broker/tenant/access.h"

#include "broker/client/admin.h"
#include "broker/core/work.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/operator/operate.h"
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/api_helpers.h"
#include "tests/unit/broker/support/scan_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"
#include "tests/unit/broker/support/world.h"

#include <stdio.h>
#include <string.h>

static void
name_key(struct access_key *key, const char *id)
{
    key->id_size = (uint8_t)strlen(id);
    memcpy(key->id, id, key->id_size);
}

START_TEST(a_key_is_found_only_by_its_exact_id)
{
    static const char *const ids[] = {"b", "aa", "ab", "a", "B"};
    struct access_keys *set = access_keys_new(5);
    for (unsigned i = 0; i < 5; i++)
        name_key(&set->keys[i], ids[i]);
    access_keys_sort(set);
    for (unsigned i = 0; i < 5; i++) {
        const struct access_key *key = access_key_find(set, slice_from_text(ids[i]));
        ck_assert_ptr_nonnull(key);
        ck_assert(slice_equal(slice_of(key->id, key->id_size), slice_from_text(ids[i])));
    }
    static const char *const others[] = {"", "abc", "c", "0"};
    for (unsigned i = 0; i < 4; i++)
        ck_assert_ptr_null(access_key_find(set, slice_from_text(others[i])));
    access_keys_put(access_keys_get(set));
    ck_assert_ptr_nonnull(access_key_find(set, slice_from_text("a")));
    access_keys_put(set);
    access_keys_put(NULL);
    struct access_keys *none = access_keys_new(0);
    access_keys_sort(none);
    ck_assert_ptr_null(access_key_find(none, slice_from_text("a")));
    access_keys_put(none);
}
END_TEST

static uint8_t
permissions_on(const char *rules, const char *queue)
{
    struct access_key key = {0};
    const char *error = NULL;
    ck_assert_int_eq(access_rules_parse(slice_from_text(rules), &key, &error), ST_OK);
    return access_permissions(&key, slice_from_text(queue));
}

START_TEST(permissions_are_the_union_of_all_matching_rules)
{
    static const char rules[] = "orders*:publish,consume *:inspect orders:manage";
    ck_assert_uint_eq(permissions_on(rules, "orders"),
                      ACCESS_PUBLISH | ACCESS_CONSUME | ACCESS_INSPECT | ACCESS_MANAGE);
    ck_assert_uint_eq(permissions_on(rules, "orders-2"),
                      ACCESS_PUBLISH | ACCESS_CONSUME | ACCESS_INSPECT);
    ck_assert_uint_eq(permissions_on(rules, "order"), ACCESS_INSPECT);
    ck_assert_uint_eq(permissions_on("orders:admin", "orders-2"), 0);
    ck_assert_uint_eq(permissions_on("orders:admin", "Orders"), 0);
}
END_TEST

START_TEST(a_pattern_can_be_limited_to_queues_or_topics)
{
    static const char rules[] = "news:inspect topics/news:publish queues/n*:consume top*:manage";
    ck_assert_uint_eq(permissions_on(rules, "news"), ACCESS_INSPECT | ACCESS_CONSUME);
    ck_assert_uint_eq(permissions_on(rules, "topics/news"), ACCESS_INSPECT | ACCESS_PUBLISH);
    ck_assert_uint_eq(permissions_on(rules, "topics/other"), 0);
    /* Only the pattern * grants permissions on the cluster. */
    ck_assert_uint_eq(permissions_on("queues/*:admin topics/*:admin", "*"), 0);
    ck_assert_uint_eq(permissions_on("queues/*:admin topics/*:admin", ""), 0);
}
END_TEST

START_TEST(rules_are_formatted_in_canonical_form)
{
    struct access_key key = {0};
    const char *error = NULL;
    struct bytes out = {0};
    ck_assert_int_eq(
        access_rules_parse(slice_from_text("  a.b_C-9:consume,publish,consume"
                                           "   *:admin topics/*:manage queues/q:inspect "),
                           &key, &error),
        ST_OK);
    access_rules_format(&key, &out);
    ck_assert(slice_equal(
        slice_of(out.data, out.size),
        slice_from_text("a.b_C-9:publish,consume *:admin topics/*:manage queues/q:inspect")));
    bytes_fini(&out);
}
END_TEST

START_TEST(an_invalid_rule_is_reported_and_changes_nothing)
{
    static const char *const wrong[] = {
        "",
        " ",
        "a",
        "a:",
        ":publish",
        "a:publish,",
        "a:,",
        "a:Publish",
        "a*b:admin",
        "a b:publish",
        "a/b:admin",
        "topics/:admin",
        "queues/topics/a:admin",
        "a::publish",
        "a:all",
        "**:publish",
        "a:publish\t*:admin",
        "a:admin a:admin a:admin a:admin a:admin a:admin a:admin a:admin a:admin "
        "a:admin "
        "a:admin a:admin a:admin a:admin a:admin a:admin a:admin",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct access_key key = {.rule_count = 7};
        const char *error = NULL;
        ck_assert_msg(access_rules_parse(slice_from_text(wrong[i]), &key, &error) == ST_INVALID,
                      "\"%s\" was accepted", wrong[i]);
        ck_assert_ptr_nonnull(error);
        ck_assert_uint_eq(key.rule_count, 7);
    }
}
END_TEST

START_TEST(patterns_and_rules_have_size_limits)
{
    char text[ACCESS_RULES_BYTES + 2];
    struct access_key key;
    const char *error;
    memset(text, 'a', sizeof text);
    memcpy(text + TOPIC_NAME_BYTES, ":admin", 6);
    ck_assert_int_eq(access_rules_parse(slice_of(text, TOPIC_NAME_BYTES + 6), &key, &error), ST_OK);
    memcpy(text + TOPIC_NAME_BYTES, "a:admin", 7);
    ck_assert_int_eq(access_rules_parse(slice_of(text, TOPIC_NAME_BYTES + 7), &key, &error),
                     ST_INVALID);
    memset(text, ' ', sizeof text);
    memcpy(text, "a:admin", 7);
    ck_assert_int_eq(access_rules_parse(slice_of(text, ACCESS_RULES_BYTES), &key, &error), ST_OK);
    ck_assert_int_eq(access_rules_parse(slice_of(text, ACCESS_RULES_BYTES + 1), &key, &error),
                     ST_INVALID);
}
END_TEST

static enum status
set_key(struct world *w, const char *id, const char *secret, const char *rules)
{
    uint64_t batch = 0;
    struct record_access key = {.id = slice_from_text(id),
                                .secrets[0] = slice_from_text(secret),
                                .rules = slice_from_text(rules)};
    return broker_set_access(w->b, &key, &batch);
}

START_TEST(a_key_is_created_changed_and_deleted_on_every_node)
{
    struct world w;
    uint64_t batch = 0;
    world_init(&w, 1);
    ck_assert_int_eq(set_key(&w, "a", "b", "*:admin"), ST_NOTLEADER);
    world_lead(&w);
    ck_assert_int_eq(set_key(&w, "", "b", "*:admin"), ST_INVALID);
    ck_assert_int_eq(set_key(&w, "a/b", "b", "*:admin"), ST_INVALID);
    ck_assert_int_eq(set_key(&w, "a", "b", "*"), ST_INVALID);
    ck_assert_int_eq(set_key(&w, "b", "one", "*:admin"), ST_OK);
    ck_assert_int_eq(set_key(&w, "a", "two", "x*:publish"), ST_OK);
    /* Only a new key may lack a secret. */
    ck_assert_int_eq(set_key(&w, "a", "", "*:admin"), ST_INVALID);
    ck_assert_int_eq(set_key(&w, "b", "three", "*:inspect"), ST_OK);
    world_commit(&w);
    struct access_keys *set = access_keys_of(w.other, 0, 0);
    ck_assert_uint_eq(set->count, 2);
    const struct access_key *key = access_key_find(set, slice_from_text("b"));
    ck_assert(slice_equal(slice_of(key->secret[0], key->secret_size[0]), slice_from_text("three")));
    ck_assert_uint_eq(access_permissions(key, slice_from_text("x")), ACCESS_INSPECT);
    access_keys_put(set);
    ck_assert_int_eq(broker_delete_access(w.b, slice_from_text("a"), &batch), ST_OK);
    ck_assert_int_eq(broker_delete_access(w.b, slice_from_text("a"), &batch), ST_NOTFOUND);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

static void
log_in_with_key(struct world *w, uint64_t conn, enum login_role role)
{
    struct request *r = world_login(w, conn, role);
    r->login->username[r->login->username_size++] = 'k';
    r->login->password[r->login->password_size++] = 's';
    r->login->has_capacity = true;
    r->login->capacity = 1;
    world_log_in(w, r, false);
}

/* Commits all changes and returns a mask with a bit for each connection that the broker
 * has closed since the last call. */
static unsigned
closed_conns(struct world *w)
{
    struct mail_list outgoing = {NULL, NULL};
    unsigned mask = 0;
    world_commit(w);
    for (struct rpc_msg *rpc; (rpc = world_rpc(w, &outgoing)) != NULL; rpc_free(rpc))
        mask |= (unsigned)(rpc->kind == RPC_CLOSE) << rpc->conn;
    return mask;
}

START_TEST(a_client_is_closed_when_its_key_loses_the_permission_of_its_role)
{
    enum { PUBLISHER = 1, SUBSCRIBER };
    struct world w;
    struct queue_spec spec;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    world_create(&w, &spec);
    ck_assert_int_eq(set_key(&w, "k", "s", "demo:publish,consume"), ST_OK);
    log_in_with_key(&w, PUBLISHER, ROLE_PUBLISHER);
    log_in_with_key(&w, SUBSCRIBER, ROLE_SUBSCRIBER);
    /* Rotating a queue password with --close does not affect access keys. */
    const struct record_login_set set = {.role = ROLE_PUBLISHER};
    uint64_t batch;
    uint32_t closed;
    ck_assert_int_eq(broker_set_login(w.b, slice_from_text("demo"), &set, &batch, &closed), ST_OK);
    ck_assert_uint_eq(closed, 0);
    ck_assert_int_eq(set_key(&w, "k", "s", "d*:publish,consume"), ST_OK);
    ck_assert_uint_eq(closed_conns(&w), 0);
    ck_assert_int_eq(set_key(&w, "k", "s", "demo:publish other:consume"), ST_OK);
    ck_assert_uint_eq(world_drain(&w), 0); /* The close waits for the commit. */
    ck_assert_uint_eq(closed_conns(&w), 1u << SUBSCRIBER);
    ck_assert_int_eq(set_key(&w, "k", "new", "demo:publish"), ST_OK);
    ck_assert_uint_eq(closed_conns(&w), 1u << PUBLISHER);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

/* Returns a receive request as a network thread builds it, with the current secret of the key
 * "k". */
static struct api_request *
signed_receive(const struct world *w, uint64_t conn)
{
    const struct record_access *key = &access_find(w->state, slice_from_text("k"))->fields;
    struct api_request *request = demo_request(API_RECEIVE, conn, API_ENTRIES);
    request->key = key->number;
    request->generation = key->generation;
    request->verdict.needed = ACCESS_CONSUME;
    request->has_lease = true;
    request->lease_secs = 43200;
    return request;
}

static unsigned
code_of(struct api_request *reply)
{
    ck_assert_ptr_nonnull(reply);
    unsigned code = reply->code;
    rpc_free(&reply->rpc);
    return code;
}

/* Changes the key "k" in one of the ways that take away its permission to consume. */
static void
revoke_consumer(struct world *w, int way)
{
    uint64_t batch;
    if (way <= 1)
        ck_assert_int_eq(broker_delete_access(w->b, slice_from_text("k"), &batch), ST_OK);
    if (way >= 1)
        ck_assert_int_eq(
            set_key(w, "k", way == 2 ? "new" : "s", way == 3 ? "demo:publish" : "demo:consume"),
            ST_OK);
}

START_TEST(a_request_that_was_signed_before_a_revocation_is_rejected)
{
    struct world w;
    fixture_begin(&w);
    ck_assert_int_eq(set_key(&w, "k", "s", "demo:consume"), ST_OK);
    struct api_request *waiting = signed_receive(&w, 5);
    struct request *link = world_request(RPC_LOGIN, rpc_client_id(6, 1));
    link->login->role = ROLE_SUBSCRIBER;
    link->login->link = (struct link_fields){
        .name = "demo", .name_size = 4, .key = waiting->key, .generation = waiting->generation};
    revoke_consumer(&w, _i);
    ck_assert_uint_eq(code_of(execute(&w, waiting)), FAILURE_DENIED);
    world_send(&w, link);
    ck_assert_uint_eq(broker_logged_in(world_queue(&w), ROLE_SUBSCRIBER), 0);
    world_commit(&w);
    world_drain(&w);
    fixture_end(&w);
}
END_TEST

START_TEST(a_new_leader_ends_the_remaining_leases_of_a_revoked_key)
{
    enum { LEASES = 160 * API_ENTRIES };
    struct world w;
    fixture_begin(&w);
    ck_assert_int_eq(set_key(&w, "k", "s", "demo:consume"), ST_OK);
    send_many(&w, LEASES + API_ENTRIES);
    (void)receive(&w); /* This lease belongs to no key. */
    for (int i = 0; i < LEASES / API_ENTRIES; i++)
        ck_assert_uint_eq(code_of(execute(&w, signed_receive(&w, 5))), 0);
    ck_assert_uint_eq(world_queue(&w)->leased.count, LEASES + 1);
    revoke_consumer(&w, 0);
    world_commit(&w);
    /* One iteration ends only a limited number of leases. */
    ck_assert_uint_gt(world_queue(&w)->leased.count, 1);
    world_fail_over(&w);
    world_tick(&w, 1);
    world_commit(&w);
    ck_assert_uint_eq(world_queue(&w)->leased.count, 1);
    ck_assert_uint_eq(world_queue(&w)->counts.messages, LEASES + API_ENTRIES);
    fixture_end(&w);
}
END_TEST

/* The key stays the same, gets another secret, or loses the permission. */
START_TEST(a_request_that_waits_for_the_disk_ends_with_its_permission)
{
    struct world w;
    world_init_paging(&w, &(struct broker_options){.seed = 1, .segment_bytes = 1024});
    world_lead(&w);
    create_queue(&w, "demo");
    struct api_request *send = demo_request(API_SEND, 1, 1);
    fill_send(&send->send[0], "a body");
    rpc_free(&execute(&w, send)->rpc);
    struct queue *q = world_queue(&w);
    struct request *r = admin_request(
        ADMIN_DELMSG, &CONTAINER_OF(tree_first(&q->messages), struct message, in_ids)->id);
    segments_page_out(&w, q, 10, NULL);
    ck_assert_int_eq(set_key(&w, "k", "s", "demo:manage"), ST_OK);
    r->admin->credential = (struct credential){KEY_FIRST, 1};
    ck_assert_int_eq(broker_admin_request(w.b, slice_from_text("demo"), r), ST_OK);
    ck_assert_int_eq(
        set_key(&w, "k", _i == 1 ? "t" : "s", _i == 2 ? "demo:inspect" : "demo:manage"), ST_OK);
    for (int ms = 0; ms < 100; ms++) {
        world_tick(&w, 1);
        world_commit(&w);
    }
    ck_assert_uint_eq(r->reply.code, _i == 0 ? 0 : FAILURE_DENIED);
    ck_assert_uint_eq(q->counts.messages, _i > 0);
    world_drain(&w);
    fixture_end(&w);
}
END_TEST

START_TEST(a_password_that_is_revoked_during_its_check_is_rejected)
{
    const struct record_login_set set = {.role = ROLE_PUBLISHER};
    struct world w;
    struct verify verify;
    uint64_t batch;
    uint32_t closed;
    fixture_begin(&w);
    world_send(&w, world_login(&w, 9, ROLE_PUBLISHER));
    ck_assert(broker_take_verify(w.b, &verify));
    ck_assert_int_eq(broker_set_login(w.b, slice_from_text("demo"), &set, &batch, &closed), ST_OK);
    broker_verified(w.b, verify.conn, true);
    ck_assert_uint_eq(broker_logged_in(world_queue(&w), ROLE_PUBLISHER), 0);
    world_commit(&w);
    world_drain(&w);
    fixture_end(&w);
}
END_TEST

static uint64_t
steps_of_new_key(struct world *w, const char *id)
{
    work_charge(w->b, WORK_TURN_STEPS);
    uint64_t before = work_turn_steps(w->b);
    ck_assert_int_eq(set_key(w, id, "s", "*:publish"), ST_OK);
    return work_turn_steps(w->b) - before;
}

START_TEST(a_new_key_visits_no_clients_after_its_turn_has_ended)
{
    struct world w;
    fixture_begin(&w);
    uint64_t steps = steps_of_new_key(&w, "k");
    for (uint64_t conn = 9; conn < 12; conn++)
        log_in_with_key(&w, conn, ROLE_PUBLISHER);
    ck_assert_uint_eq(closed_conns(&w), 0);
    ck_assert_uint_le(steps_of_new_key(&w, "l"), steps);
    ck_assert_uint_eq(closed_conns(&w), 0);
    fixture_end(&w);
}
END_TEST

START_TEST(the_number_of_keys_is_limited)
{
    struct world w;
    char id[16];
    world_init(&w, 2);
    world_lead(&w);
    for (unsigned i = 0; i <= LIMIT_ACCESS_KEYS; i++) {
        (void)snprintf(id, sizeof id, "k%u", i);
        ck_assert_int_eq(set_key(&w, id, "s", "*:admin"), i < LIMIT_ACCESS_KEYS ? ST_OK : ST_RANGE);
    }
    ck_assert_int_eq(set_key(&w, "k7", "another", "*:admin"), ST_OK);
    world_fini(&w);
}
END_TEST

/* In the second run, the calendar reaches the expiry because a time offset is confirmed. */
START_TEST(a_new_leader_closes_the_clients_of_a_key_when_it_expires)
{
    struct world w;
    struct queue_spec spec;
    uint64_t batch;
    world_init(&w, 1);
    world_lead(&w);
    world_spec(&spec, "demo");
    world_create(&w, &spec);
    const struct record_access key = {.id = slice_from_text("k"),
                                      .secrets[0] = slice_from_text("s"),
                                      .rules = slice_from_text("*:publish,admin"),
                                      .expires_ms = broker_access_time_ms(w.b) + 20000};
    ck_assert_int_eq(broker_set_access(w.b, &key, &batch), ST_OK);
    world_commit(&w);
    world_fail_over(&w);
    log_in_with_key(&w, 1, ROLE_PUBLISHER);
    world_tick(&w, key.expires_ms - broker_access_time_ms(w.b) - (_i == 0 ? 1 : 5000));
    ck_assert_uint_eq(closed_conns(&w), 0);
    ck_assert(schedules_allow_owner(w.b, world_queue(&w), key.id));
    if (_i == 1)
        schedules_set_offset(w.b, 5000, 5000);
    world_tick(&w, 1);
    ck_assert_uint_eq(closed_conns(&w), 1u << 1);
    ck_assert(!schedules_allow_owner(w.b, world_queue(&w), key.id));
    world_fini(&w);
}
END_TEST

/* Reports a use of the first key, and returns the time that the follower then has. */
static uint64_t
use_key(struct world *w)
{
    broker_record_access_use(w->b, KEY_FIRST);
    world_commit(w);
    return access_find_number(w->other, KEY_FIRST)->fields.used_ms;
}

START_TEST(the_use_of_a_key_is_recorded_rarely_and_rebuilds_no_key_set)
{
    struct world w;
    world_init(&w, 1);
    world_lead(&w);
    ck_assert_int_eq(set_key(&w, "k", "s", "*:publish"), ST_OK);
    uint64_t first_ms = broker_access_time_ms(w.b);
    uint64_t version = w.state->access_version;
    ck_assert_uint_eq(use_key(&w), first_ms);
    ck_assert_uint_eq(w.state->access_version, version);
    world_tick(&w, ACCESS_USE_EVERY_MS - 1);
    ck_assert_int_eq(set_key(&w, "k", "rotated", "*:publish"), ST_OK);
    ck_assert_uint_eq(use_key(&w), first_ms);
    world_tick(&w, 1);
    broker_set_quiet(w.b, true);
    ck_assert_uint_eq(use_key(&w), first_ms);
    broker_set_quiet(w.b, false);
    broker_set_disk_space(w.b, false);
    ck_assert_uint_eq(use_key(&w), first_ms);
    broker_set_disk_space(w.b, true);
    ck_assert_uint_eq(use_key(&w), first_ms + ACCESS_USE_EVERY_MS);
    ck_assert_uint_eq(access_find_number(w.other, KEY_FIRST)->fields.created_ms, first_ms);
    ck_assert_ptr_null(world_check(&w));
    world_fini(&w);
}
END_TEST

Suite *
suite_access(void)
{
    Suite *suite = suite_create("access");
    TCase *tcase = tcase_create("access");
    tcase_add_test(tcase, a_key_is_found_only_by_its_exact_id);
    tcase_add_test(tcase, permissions_are_the_union_of_all_matching_rules);
    tcase_add_test(tcase, a_pattern_can_be_limited_to_queues_or_topics);
    tcase_add_test(tcase, rules_are_formatted_in_canonical_form);
    tcase_add_test(tcase, an_invalid_rule_is_reported_and_changes_nothing);
    tcase_add_test(tcase, patterns_and_rules_have_size_limits);
    tcase_add_test(tcase, a_key_is_created_changed_and_deleted_on_every_node);
    tcase_add_test(tcase, a_client_is_closed_when_its_key_loses_the_permission_of_its_role);
    tcase_add_loop_test(tcase, a_request_that_was_signed_before_a_revocation_is_rejected, 0, 4);
    tcase_add_test(tcase, a_new_leader_ends_the_remaining_leases_of_a_revoked_key);
    tcase_add_loop_test(tcase, a_request_that_waits_for_the_disk_ends_with_its_permission, 0, 3);
    tcase_add_test(tcase, a_password_that_is_revoked_during_its_check_is_rejected);
    tcase_add_loop_test(tcase, a_new_leader_closes_the_clients_of_a_key_when_it_expires, 0, 2);
    tcase_add_test(tcase, the_use_of_a_key_is_recorded_rarely_and_rebuilds_no_key_set);
    tcase_add_test(tcase, a_new_key_visits_no_clients_after_its_turn_has_ended);
    tcase_add_test(tcase, the_number_of_keys_is_limited);
    suite_add_tcase(suite, tcase);
    return suite;
}
