/* Tests that the network threads' queue cache follows rollbacks and snapshots. The observed node is
 * the first leader. */
#include "node/queue_cache.h"

#include "net/worker.h"
#include "raft/internal.h"
#include "replica/internal.h"
#include "suites.h"
#include "tests/unit/replica/three.h"

static struct three t;
static struct three_node *observed;
static struct node node;
static struct net_shared shared;

static void
create_queue(const struct three_node *leader, const char *name)
{
    struct queue_spec spec = {.name = slice_from_text(name)};
    uint64_t batch;
    settings_defaults(TIER_STANDARD, spec.settings);
    ck_assert_int_eq(broker_create_queue(replica_broker(leader->replica), &spec, &batch), ST_OK);
}

static void
delete_queue(const struct three_node *leader, const char *name)
{
    uint64_t batch;
    ck_assert_int_eq(
        broker_delete_queue(replica_broker(leader->replica), slice_from_text(name), &batch), ST_OK);
}

static void
limit_connections(const struct three_node *leader, const char *name, uint64_t max)
{
    const struct record_settings_set set = {1, {{SETTING_MAX_TASKS, max}}};
    uint64_t batch;
    ck_assert_int_eq(
        broker_set_settings(replica_broker(leader->replica), slice_from_text(name), &set, &batch),
        ST_OK);
}

static const struct queue *
find(const char *name)
{
    return state_queue_by_name(replica_state(node.replica), slice_from_text(name));
}

/* Synchronizes the cache, and checks that it has exactly the queues of the state. */
static void
sync_and_compare(void)
{
    const struct state *s = replica_state(node.replica);
    node_sync_queue_cache(&node);
    ck_assert_uint_eq(shared.queue_cache.by_name.count, s->queue_count);
    LIST_FOREACH (at, &s->queues) {
        const struct queue *q = CONTAINER_OF(at, struct queue, in_state);
        struct cached_queue *cached =
            queue_cache_find(&shared.queue_cache, slice_from_text(q->name));
        ck_assert_msg(cached != NULL, "%s is not cached", q->name);
        ck_assert_uint_eq(cached->number, q->number);
        ck_assert_uint_eq(cached->max_connections, setting_max_tasks(q->settings, 0));
        queue_cache_put(cached);
    }
}

static void
set_up(void)
{
    three_start(&t);
    observed = three_leader(&t);
    queue_cache_init(&shared.queue_cache);
    /* A struct net begins with its shared part, and uses nothing else if it has no threads. */
    node = (struct node){.replica = observed->replica, .net = (struct net *)&shared};
    monitor_init(&node.diagnostics.monitor);
    create_queue(observed, "kept");
    create_queue(observed, "deleted");
    create_queue(observed, "replaced");
    three_run(&t, 300);
    sync_and_compare();
}

static void
tear_down(void)
{
    three_end(&t);
    monitor_clear(&node.diagnostics.monitor);
    bytes_fini(&node.changed_queues);
    queue_cache_fini(&shared.queue_cache);
}

static void
change_queues(const struct three_node *leader, const char *new_name, uint64_t max_connections)
{
    create_queue(leader, new_name);
    limit_connections(leader, "kept", max_connections);
    delete_queue(leader, "deleted");
    delete_queue(leader, "replaced");
    create_queue(leader, "replaced");
}

/* Caches changes that never commit, stops the observed node, and returns the next leader. */
static struct three_node *
lose_changes(void)
{
    change_queues(observed, "lost", 7);
    sync_and_compare();
    observed->has_failed = true;
    observed->is_serving = false;
    return three_leader(&t);
}

/* If is_stepwise is false, the cache learns about all changes at once. */
static void
rejoin(bool is_stepwise)
{
    observed->has_failed = false;
    for (int i = 0; i < 1000 && find("new") == NULL; i++) {
        three_run(&t, 10);
        if (is_stepwise)
            sync_and_compare();
    }
    ck_assert_ptr_nonnull(find("new"));
    sync_and_compare();
}

START_TEST(a_rollback_restores_the_cache_although_a_number_is_reused)
{
    struct three_node *leader = lose_changes();
    uint64_t number = find("lost")->number;
    create_queue(leader, "new");
    rejoin(_i == 1);
    ck_assert_uint_eq(find("new")->number, number);
    ck_assert_ptr_nonnull(find("deleted"));
}
END_TEST

START_TEST(an_installed_snapshot_updates_the_cache_and_keeps_the_entries_of_connections)
{
    struct cached_queue *before = queue_cache_find(&shared.queue_cache, slice_from_text("kept"));
    create_queue(observed, "stale");
    three_run(&t, 300);
    struct three_node *leader = lose_changes();
    change_queues(leader, "new", 9);
    delete_queue(leader, "stale");
    while (replica_state(leader->replica)->applied < RLOG_TRAILING_MAX + 100) {
        (void)broker_barrier(replica_broker(leader->replica));
        three_run(&t, 1);
    }
    replica_request_snapshot(leader->replica, replica_state(leader->replica)->applied);
    three_run(&t, 2000);
    rejoin(false);
    ck_assert_uint_eq(observed->replica->restore.total, 1);
    ck_assert_uint_eq(before->max_connections, 9);

    /* The new state is observed, and freeing the old one removes nothing. */
    limit_connections(leader, "kept", 11);
    three_run(&t, 1000);
    sync_and_compare();
    ck_assert_uint_eq(before->max_connections, 11);
    queue_cache_put(before);
}
END_TEST

Suite *
queue_cache_suite(void)
{
    Suite *s = suite_create("queue_cache");
    TCase *c = tcase_create("queue_cache");
    tcase_set_timeout(c, 60);
    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_loop_test(c, a_rollback_restores_the_cache_although_a_number_is_reused, 0, 2);
    tcase_add_test(c, an_installed_snapshot_updates_the_cache_and_keeps_the_entries_of_connections);
    suite_add_tcase(s, c);
    return s;
}
