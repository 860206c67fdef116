/* Tests adding, removing and readdressing members while links are up, including from
 * within a frame callback. */
#include "test_cluster.h"

#include "rig.h"

#include <stdio.h>
#include <string.h>

static struct rig rig;

static void
setup(void)
{
    rig_init(&rig);
}

static void
teardown(void)
{
    rig_fini(&rig);
}

static bool
is_down_then_up(void *ctx)
{
    (void)ctx;
    return rig.nodes[1].downs[2] >= 1 && rig_is_up(&rig, 1, 2);
}

static bool
is_only_two(void *ctx)
{
    (void)ctx;
    return !rig_is_up(&rig, 3, 1) && rig_is_up(&rig, 1, 2);
}

START_TEST(a_removed_member_is_disconnected_and_a_new_one_dialled)
{
    ck_assert(rig_start_all(&rig));
    struct cluster_options options = rig_options(&rig, 1);
    struct rlog_members two = options.members;
    two.count = 2;
    cluster_set_members(rig.nodes[1].cluster, &two);
    struct cluster_peer_info info;
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 3, &info), ST_NOTFOUND);
    ck_assert(rig_run(&rig, 1000, is_only_two, NULL));
    rig_idle(&rig, 200);
    ck_assert(!rig_is_up(&rig, 3, 1));
    ck_assert_uint_eq(rig.nodes[1].downs[3], 1);
    ck_assert(!rig.nodes[1].was_refused[3]);
    ck_assert_uint_eq(rig.nodes[1].downs[2], 0);
    cluster_set_members(rig.nodes[1].cluster, &options.members);
    ck_assert(rig_connect(&rig, 1, 3));
}
END_TEST

static void
change_members(struct rig_node *n, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct rlog_members *members = n->ctx;
    (void)peer, (void)kind, (void)body;
    cluster_set_members(n->cluster, members);
}

static bool
has_frame(void *ctx)
{
    return rig.nodes[*(unsigned *)ctx].frames > 0;
}

START_TEST(the_sender_may_be_removed_in_the_frame_callback)
{
    unsigned two = 2;
    ck_assert(rig_start_all(&rig));
    struct rlog_members members = {.count = 0};
    rig.nodes[2].frame_cb = change_members;
    rig.nodes[2].ctx = &members;
    for (int i = 0; i < 5; i++)
        cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("leave"));
    ck_assert(rig_run(&rig, 1000, has_frame, &two));
    rig_idle(&rig, 50);
    ck_assert_uint_eq(rig.nodes[2].frames, 1);
}
END_TEST

static void
close_cluster(struct rig_node *n, uint64_t peer, uint8_t kind, struct blob *body)
{
    (void)peer, (void)kind, (void)body;
    cluster_close(n->cluster, NULL, NULL);
    n->cluster = NULL;
}

static bool
is_two_down(void *ctx)
{
    (void)ctx;
    return rig.nodes[1].downs[2] > 0;
}

START_TEST(the_cluster_may_be_closed_in_the_frame_callback)
{
    unsigned two = 2;
    ck_assert(rig_start_all(&rig));
    rig.nodes[2].frame_cb = close_cluster;
    cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("end"));
    cluster_send_user(rig.nodes[1].cluster, 2, 64, slice_from_text("end"));
    ck_assert(rig_run(&rig, 1000, has_frame, &two));
    ck_assert(rig_run(&rig, 1000, is_two_down, NULL));
    rig_idle(&rig, 50);
    ck_assert_uint_eq(rig.nodes[2].frames, 1);
    ck_assert_uint_eq(rig.nodes[1].downs[2], 1);
    ck_assert(rig.nodes[1].was_refused[2]);
}
END_TEST

START_TEST(a_peer_is_found_by_name_and_follows_a_change_of_address)
{
    struct cluster_options options = rig_options(&rig, 1);
    struct rlog_members by_name = options.members;
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    snprintf(by_name.members[1].address, sizeof by_name.members[1].address, "localhost:%u",
             rig.nodes[2].port);
    ck_assert(rig_connect(&rig, 1, 2));
    cluster_set_members(rig.nodes[1].cluster, &by_name);
    ck_assert(rig_run(&rig, 3000, is_down_then_up, NULL));
    ck_assert(!rig.nodes[1].was_refused[2]);
    /* Setting the same members again changes nothing. */
    cluster_set_members(rig.nodes[1].cluster, &by_name);
    ck_assert(rig_is_up(&rig, 1, 2));
}
END_TEST

START_TEST(the_listen_address_may_be_a_host_name)
{
    struct cluster_options options = rig_options(&rig, 1);
    char address[64];
    snprintf(address, sizeof address, "localhost:%u", rig.nodes[1].port);
    options.listen_address = address;
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
    rig_stop(&rig, 1);
    snprintf(address, sizeof address, "*:%u", rig.nodes[1].port);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    ck_assert(rig_connect(&rig, 1, 2));
}
END_TEST

Suite *
members_suite(void)
{
    Suite *suite = suite_create("members");
    TCase *tcase = tcase_create("members");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_removed_member_is_disconnected_and_a_new_one_dialled);
    tcase_add_test(tcase, the_sender_may_be_removed_in_the_frame_callback);
    tcase_add_test(tcase, the_cluster_may_be_closed_in_the_frame_callback);
    tcase_add_test(tcase, a_peer_is_found_by_name_and_follows_a_change_of_address);
    tcase_add_test(tcase, the_listen_address_may_be_a_host_name);
    suite_add_tcase(suite, tcase);
    return suite;
}
