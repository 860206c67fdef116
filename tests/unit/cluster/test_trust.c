/* Tests peer authentication by certificate, node name, cluster id and membership, and
 * the reloading of certificates. */
#include "test_cluster.h"

#include "raw.h"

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

/* Waits until the log contains the text `reason`, and then checks that nodes 1 and 2
 * never connected. */
static void
expect_refused(const char *reason)
{
    ck_assert_msg(rig_wait_for_log(&rig, reason), "not logged: %s", reason);
    rig_idle(&rig, 100);
    ck_assert(!rig_is_up(&rig, 1, 2));
    ck_assert(!rig_is_up(&rig, 2, 1));
    ck_assert_uint_eq(rig.nodes[1].ups[2] + rig.nodes[2].ups[1], 0);
}

/* Waits until node `from` blames that kind of fault for its link to `to`. */
static void
expect_fault(unsigned from, unsigned to, enum link_fault_kind kind)
{
    struct cluster_peer_info info = {0};
    for (int i = 0; i < 1000 && info.fault.kind != kind; i++) {
        rig_idle(&rig, 10);
        ck_assert_int_eq(cluster_peer(rig.nodes[from].cluster, to, &info), ST_OK);
    }
    ck_assert_msg(info.fault.kind == kind, "%d: %s", info.fault.kind, info.fault.text);
}

static void
issue(unsigned id, const struct test_cert *cert)
{
    test_ca_issue(&rig.ca, cert, rig_path(&rig, id, ".crt"), rig_path(&rig, id, ".key"));
}

START_TEST(another_ca_is_refused)
{
    struct test_ca other;
    test_ca_init(&other, "Other CA");
    test_ca_write(&other, rig_path(&rig, 2, ".ca"));
    test_ca_issue_node(&other, 2, rig_path(&rig, 2, ".crt"), rig_path(&rig, 2, ".key"));
    test_ca_fini(&other);
    struct cluster_options options = rig_options(&rig, 2);
    options.ca_file = rig_path(&rig, 2, ".ca");
    rig_start(&rig, 1);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    expect_refused("unable to get local issuer certificate");
    expect_fault(1, 2, LINK_FAULT_TLS);
    expect_fault(1, 3, LINK_FAULT_REFUSED);
}
END_TEST

START_TEST(an_imitated_ca_of_the_same_name_is_refused)
{
    struct test_ca other;
    test_ca_init(&other, "Test CA");
    test_ca_write(&other, rig_path(&rig, 2, ".ca"));
    test_ca_issue_node(&other, 2, rig_path(&rig, 2, ".crt"), rig_path(&rig, 2, ".key"));
    test_ca_fini(&other);
    struct cluster_options options = rig_options(&rig, 2);
    options.ca_file = rig_path(&rig, 2, ".ca");
    rig_start(&rig, 1);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    expect_refused("certificate signature failure");
}
END_TEST

START_TEST(a_wrong_node_at_the_dialled_address_is_refused)
{
    /* Node 3 listens at the address that node 1 has for node 2. */
    struct cluster_options options = rig_options(&rig, 1);
    memcpy(options.members.members[1].address, options.members.members[2].address, 128);
    options.members.count = 2;
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    rig_start(&rig, 3);
    expect_refused("the peer's certificate does not name the dialled node");
    expect_fault(1, 2, LINK_FAULT_OTHER_NODE);
}
END_TEST

START_TEST(a_node_cannot_claim_the_id_of_another)
{
    struct raw raw;
    uint8_t kind = 0;
    uint8_t body[4096];
    uint32_t size;
    struct bytes out = {0};
    rig_start(&rig, 1);
    ck_assert(raw_connect(&raw, &rig, 1, 3));
    raw_put_hello(&out, 2);
    raw_send(&raw, slice_of(out.data, out.size));
    bytes_fini(&out);
    ck_assert(raw_read(&raw, &kind, body, &size));
    ck_assert_uint_eq(kind, FRAME_REFUSAL);
    ck_assert_uint_eq(body[0], FRAME_REFUSE_NAME);
    ck_assert(raw_is_ended(&raw));
    ck_assert(
        rig_wait_for_log(&rig, "refused hello of node 2: the certificate belongs to another"));
    raw_close(&raw);
}
END_TEST

/* Starts node 1 and sends it the hello with node 3's certificate. Returns the refusal
 * code, or 0 if the hello is accepted. */
static int
send_hello(const struct frame_hello *hello)
{
    struct raw raw;
    uint8_t kind = 0;
    uint8_t code[4096];
    uint32_t size;
    struct bytes body = {0};
    struct bytes out = {0};
    rig_start(&rig, 1);
    ck_assert(raw_connect(&raw, &rig, 1, 3));
    frame_hello_put(&body, hello);
    raw_put_frame(&out, FRAME_HELLO, slice_of(body.data, body.size));
    raw_send(&raw, slice_of(out.data, out.size));
    bytes_fini(&body);
    bytes_fini(&out);
    ck_assert(raw_read(&raw, &kind, code, &size));
    if (kind == FRAME_REFUSAL)
        ck_assert(raw_is_ended(&raw));
    raw_close(&raw);
    return kind == FRAME_REFUSAL && size == 1 ? code[0] : 0;
}

START_TEST(a_proper_hello_is_answered)
{
    struct frame_hello hello = raw_hello(3);
    hello.members_index = 77;
    ck_assert_int_eq(send_hello(&hello), 0);
    struct cluster_peer_info info;
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 3, &info), ST_OK);
    ck_assert_uint_eq(info.members_index, 77);
}
END_TEST

START_TEST(an_old_version_is_refused_with_a_reason)
{
    struct frame_hello hello = raw_hello(3);
    hello.version = 0;
    ck_assert_int_eq(send_hello(&hello), FRAME_REFUSE_VERSION);
    ck_assert(rig_wait_for_log(&rig, "node 3: unsupported protocol version"));
}
END_TEST

START_TEST(a_newer_version_is_accepted)
{
    struct frame_hello hello = raw_hello(3);
    hello.version = 9;
    ck_assert_int_eq(send_hello(&hello), 0);
}
END_TEST

START_TEST(another_cluster_id_is_refused_and_logged_on_both_sides)
{
    struct cluster_options options = rig_options(&rig, 2);
    options.cluster_id[15] ^= 1;
    rig_start(&rig, 1);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    expect_refused("refused hello of node 2: the cluster ids differ");
    ck_assert(rig_wait_for_log(&rig, "the peer refused this node: the cluster ids differ"));
    /* Each distinct log line appears at most once in ten seconds. */
    ck_assert_uint_eq(rig_count_logged(&rig, "refused hello of node 2"), 1);
    expect_fault(1, 2, LINK_FAULT_OTHER_NODE);
}
END_TEST

START_TEST(a_non_member_is_refused_with_a_reason)
{
    struct cluster_options options = rig_options(&rig, 1);
    options.members.members[1] = options.members.members[2];
    options.members.count = 2;
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    rig_start(&rig, 2);
    expect_refused("refused hello of node 2: not a member");
    expect_fault(2, 1, LINK_FAULT_HELLO);
}
END_TEST

START_TEST(a_voter_that_has_lost_its_data_is_refused_with_a_reason)
{
    struct cluster_options options = rig_options(&rig, 2);
    options.features = CLUSTER_FEATURE_EMPTY;
    rig_start(&rig, 1);
    ck_assert_int_eq(rig_start_with(&rig, &options), ST_OK);
    expect_refused("refused hello of node 2: the voter has lost its data");
}
END_TEST

START_TEST(an_empty_standby_is_accepted)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    one.members.members[1].is_voter = false;
    two.features = CLUSTER_FEATURE_EMPTY | CLUSTER_FEATURE_FORMAT_VERSION(2);
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    struct cluster_peer_info info = {0};
    ck_assert(rig_connect(&rig, 1, 2));
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 2, &info), ST_OK);
    ck_assert_uint_eq(cluster_feature_format_version(info.features), 2);
}
END_TEST

START_TEST(nodes_restored_from_different_backups_refuse_each_other)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    one.features = CLUSTER_FEATURE_BACKUP_ID(7u);
    two.features = CLUSTER_FEATURE_BACKUP_ID(8u);
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    expect_refused("refused hello of node 2: restored from another backup");
}
END_TEST

START_TEST(nodes_of_one_backup_and_a_later_joiner_are_accepted)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    one.features = two.features = CLUSTER_FEATURE_BACKUP_ID(0xffffffffu);
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    rig_start(&rig, 3);
    ck_assert(rig_connect(&rig, 1, 2));
    ck_assert(rig_connect(&rig, 1, 3));
}
END_TEST

/* Node 1 does not dial node 2, as after `cluster recover`. */
START_TEST(nodes_with_different_histories_refuse_each_other_and_both_know_why)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    one.members.count = 1;
    one.history = (struct history_id){7, 1};
    two.history = (struct history_id){7, 0};
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    cluster_announce(rig.nodes[1].cluster, 0, 99);
    expect_refused("event=cluster.other_history peer=1");
    ck_assert_uint_eq(cluster_refused(rig.nodes[1].cluster, 0)->node, 2);
    ck_assert_uint_eq(cluster_refused(rig.nodes[2].cluster, 0)->last_index, 99);
    ck_assert_ptr_null(cluster_refused(rig.nodes[2].cluster, 1));
}
END_TEST

START_TEST(a_new_history_id_closes_the_links_of_the_peers_that_have_not_announced_it)
{
    struct cluster_options two = rig_options(&rig, 2);
    struct cluster_peer_info info;
    two.history.founding = 7;
    rig_start(&rig, 1);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    rig_start(&rig, 3);
    ck_assert(rig_connect(&rig, 1, 2) && rig_connect(&rig, 1, 3));
    cluster_set_history(rig.nodes[1].cluster, two.history);
    ck_assert(rig_is_up(&rig, 1, 2) && !rig_is_up(&rig, 1, 3));
    ck_assert(rig_connect(&rig, 1, 3));
    ck_assert_int_eq(cluster_peer(rig.nodes[3].cluster, 1, &info), ST_OK);
    ck_assert_uint_eq(info.history.founding, 7);
}
END_TEST

START_TEST(a_split_node_has_links_only_to_other_split_nodes)
{
    ck_assert(rig_start_all(&rig));
    cluster_announce(rig.nodes[1].cluster, CLUSTER_FEATURE_SPLIT, 0);
    cluster_announce(rig.nodes[2].cluster, CLUSTER_FEATURE_SPLIT, 0);
    ck_assert(rig_connect(&rig, 1, 2));
    ck_assert(rig_wait_for_log(&rig, "refused hello of node 3: one of the two nodes is split"));
    ck_assert(!rig_is_up(&rig, 1, 3) && !rig_is_up(&rig, 2, 3));
}
END_TEST

START_TEST(a_second_process_of_a_connected_member_is_refused)
{
    struct raw copy;
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
    for (int i = 0; i < 2; i++) {
        /* The first refusal could concern a member whose machine has restarted. */
        ck_assert_ptr_null(cluster_refused(rig.nodes[1].cluster, 0));
        ck_assert(raw_connect(&copy, &rig, 1, 2));
        ck_assert(!raw_greet(&copy, 2));
        raw_close(&copy);
        rig_idle(&rig, 10);
        cluster_send_user(rig.nodes[2].cluster, 1, CLUSTER_FRAME_USER, slice_from_text("alive"));
        rig_idle(&rig, 100);
    }
    ck_assert_str_eq(cluster_refused(rig.nodes[1].cluster, 0)->address, "127.0.0.1");
    ck_assert_uint_eq(rig.nodes[1].downs[2] + rig.nodes[2].downs[1], 0);
}
END_TEST

/* The unknown node may be the leader, which must connect to replicate the entry that
 * adds it. */
START_TEST(a_node_with_a_newer_configuration_is_a_provisional_peer)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    two.cluster_address = two.members.members[1].address;
    one.members.members[1] = one.members.members[2];
    one.members.count = 2;
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    cluster_set_members_index(rig.nodes[2].cluster, 9);
    ck_assert(rig_connect(&rig, 1, 2));
    /* Node 1 applies a membership that is older than node 2's, so the link stays up. */
    cluster_set_members(rig.nodes[1].cluster, &one.members);
    ck_assert(rig_is_up(&rig, 1, 2));
    cluster_set_members_index(rig.nodes[1].cluster, 9);
    /* The current configuration lacks node 2. */
    cluster_set_members(rig.nodes[1].cluster, &one.members);
    ck_assert(!rig_is_up(&rig, 1, 2));
    ck_assert(rig_wait_for_log(&rig, "refused hello of node 2: not a member"));
}
END_TEST

START_TEST(a_provisional_peer_is_dropped_when_the_members_need_its_slot)
{
    struct cluster_options one = rig_options(&rig, 1);
    struct cluster_options two = rig_options(&rig, 2);
    struct cluster_peer_info info;
    two.cluster_address = two.members.members[1].address;
    one.members.count = 1;
    ck_assert_int_eq(rig_start_with(&rig, &one), ST_OK);
    ck_assert_int_eq(rig_start_with(&rig, &two), ST_OK);
    cluster_set_members_index(rig.nodes[2].cluster, 9);
    ck_assert(rig_connect(&rig, 1, 2));

    /* Node 1 applies an older membership that has the maximum number of members and
     * contains neither node 1 nor node 2. */
    struct rlog_members full = {.count = RLOG_MEMBERS_MAX};
    for (uint32_t i = 0; i < full.count; i++) {
        full.members[i] = one.members.members[2];
        full.members[i].id = 10 + i;
    }
    cluster_set_members(rig.nodes[1].cluster, &full);
    ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 2, &info), ST_NOTFOUND);
    for (uint32_t i = 0; i < full.count; i++)
        ck_assert_int_eq(cluster_peer(rig.nodes[1].cluster, 10 + i, &info), ST_OK);
}
END_TEST

START_TEST(a_peer_with_the_same_node_id_is_refused_with_a_reason)
{
    struct raw raw;
    rig_start(&rig, 1);
    ck_assert(raw_connect(&raw, &rig, 1, 1));
    ck_assert(!raw_greet(&raw, 1));
    ck_assert(rig_wait_for_log(&rig, "node 1: both nodes have the same node id"));
    raw_close(&raw);
}
END_TEST

/* Connects with a raw client, because a real node would refuse to start with this
 * certificate. */
static void
expect_raw_refused(const struct test_cert *cert, const char *reason)
{
    struct raw raw;
    issue(3, cert);
    rig_start(&rig, 1);
    if (raw_connect(&raw, &rig, 1, 3))
        ck_assert(!raw_greet(&raw, 3));
    ck_assert_msg(rig_wait_for_log(&rig, reason), "not logged: %s", reason);
    raw_close(&raw);
}

START_TEST(a_client_without_a_certificate_is_refused)
{
    struct raw raw;
    rig_start(&rig, 1);
    if (raw_connect(&raw, &rig, 1, 0))
        ck_assert(!raw_greet(&raw, 3));
    ck_assert(rig_wait_for_log(&rig, "peer did not return a certificate"));
    raw_close(&raw);
}
END_TEST

START_TEST(a_certificate_for_servers_only_cannot_dial)
{
    struct test_cert cert = {"node-3.holdfast.internal", "serverAuth", -3600, 3600};
    expect_raw_refused(&cert, "unsuitable certificate purpose");
}
END_TEST

START_TEST(a_certificate_without_usage_cannot_dial)
{
    struct test_cert cert = {"node-3.holdfast.internal", NULL, -3600, 3600};
    expect_raw_refused(&cert, "refused hello of node 3: the certificate belongs to another node");
}
END_TEST

START_TEST(an_expired_certificate_cannot_dial)
{
    struct test_cert cert = {"node-3.holdfast.internal", TEST_USAGE_BOTH, -3600, -60};
    expect_raw_refused(&cert, "certificate has expired");
}
END_TEST

START_TEST(wildcards_and_common_names_are_not_names)
{
    struct test_cert cert = {"*.holdfast.internal", TEST_USAGE_BOTH, -3600, 3600};
    expect_raw_refused(&cert, "refused hello of node 3: the certificate belongs to another node");
}
END_TEST

START_TEST(a_certificate_that_is_not_yet_valid_is_accepted)
{
    struct test_cert cert = {"node-2.holdfast.internal", TEST_USAGE_BOTH, 7200, 86400};
    issue(2, &cert);
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
}
END_TEST

/* --- The node's own certificate files --- */

static enum status
start_and_stop(const struct cluster_options *options)
{
    enum status status = rig_start_with(&rig, options);
    if (status == ST_OK)
        rig_stop(&rig, (unsigned)options->id);
    return status;
}

START_TEST(invalid_certificate_files_are_rejected_at_startup)
{
    struct cluster_options valid = rig_options(&rig, 1);
    struct cluster_options bad = valid;
    ck_assert_int_eq(start_and_stop(&valid), ST_OK);
    bad.cert_file = rig_path(&rig, 2, ".crt");
    ck_assert_int_eq(start_and_stop(&bad), ST_INVALID);
    bad.key_file = rig_path(&rig, 2, ".key");
    /* The certificate names another node. */
    ck_assert_int_eq(start_and_stop(&bad), ST_INVALID);
    bad = valid;
    bad.ca_file = "/nonexistent";
    ck_assert_int_eq(start_and_stop(&bad), ST_INVALID);
    bad = valid;
    bad.key_file = valid.cert_file;
    ck_assert_int_eq(start_and_stop(&bad), ST_INVALID);
    struct test_cert cert = {"node-1.holdfast.internal", "clientAuth", -3600, 3600};
    issue(1, &cert);
    ck_assert_int_eq(start_and_stop(&valid), ST_INVALID);
    cert = (struct test_cert){"node-1.holdfast.internal", TEST_USAGE_BOTH, -3600, -1};
    issue(1, &cert);
    ck_assert_int_eq(start_and_stop(&valid), ST_INVALID);
}
END_TEST

START_TEST(a_reload_accepts_valid_files_and_otherwise_keeps_the_old_ones)
{
    rig_start(&rig, 1);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
    uint64_t expires_s = cluster_certificate_validity(rig.nodes[1].cluster).ends_secs;

    /* A truncated file leaves the old certificate in use. */
    FILE *f = fopen(rig_path(&rig, 1, ".crt"), "w");
    fputs("-----BEGIN CERTIFICATE-----\nMIIB", f);
    fclose(f);
    ck_assert_int_eq(cluster_reload_certificates(rig.nodes[1].cluster), ST_INVALID);
    ck_assert_uint_eq(cluster_certificate_validity(rig.nodes[1].cluster).ends_secs, expires_s);
    rig_stop(&rig, 2);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));

    struct test_cert cert = {"node-1.holdfast.internal", TEST_USAGE_BOTH, -60, 400000};
    issue(1, &cert);
    ck_assert_int_eq(cluster_reload_certificates(rig.nodes[1].cluster), ST_OK);
    ck_assert_uint_gt(cluster_certificate_validity(rig.nodes[1].cluster).ends_secs,
                      expires_s + 86400);
    /* Existing links stay up. */
    ck_assert(rig_is_up(&rig, 1, 2) && rig_is_up(&rig, 2, 1));
    rig_stop(&rig, 2);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
}
END_TEST

START_TEST(a_ca_is_replaced_without_stopping)
{
    struct test_ca other;
    FILE *both = fopen(rig_path(&rig, 0, ".ca"), "a");
    test_ca_init(&other, "New CA");
    for (unsigned id = 1; id <= 2; id++)
        rig_start(&rig, id);
    ck_assert(rig_connect(&rig, 1, 2));
    /* Both nodes trust both CAs, and node 2 gets a certificate from the new CA. */
    test_ca_write(&other, rig_path(&rig, 0, ".new"));
    FILE *new = fopen(rig_path(&rig, 0, ".new"), "r");
    for (int c; (c = fgetc(new)) != EOF;)
        fputc(c, both);
    fclose(new);
    fclose(both);
    test_ca_issue_node(&other, 2, rig_path(&rig, 2, ".crt"), rig_path(&rig, 2, ".key"));
    for (unsigned id = 1; id <= 2; id++)
        ck_assert_int_eq(cluster_reload_certificates(rig.nodes[id].cluster), ST_OK);
    rig_stop(&rig, 2);
    rig_start(&rig, 2);
    ck_assert(rig_connect(&rig, 1, 2));
    test_ca_fini(&other);
}
END_TEST

Suite *
trust_suite(void)
{
    Suite *suite = suite_create("trust");
    TCase *tcase = tcase_create("trust");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, another_ca_is_refused);
    tcase_add_test(tcase, an_imitated_ca_of_the_same_name_is_refused);
    tcase_add_test(tcase, a_wrong_node_at_the_dialled_address_is_refused);
    tcase_add_test(tcase, a_node_cannot_claim_the_id_of_another);
    tcase_add_test(tcase, a_proper_hello_is_answered);
    tcase_add_test(tcase, an_old_version_is_refused_with_a_reason);
    tcase_add_test(tcase, a_newer_version_is_accepted);
    tcase_add_test(tcase, another_cluster_id_is_refused_and_logged_on_both_sides);
    tcase_add_test(tcase, a_non_member_is_refused_with_a_reason);
    tcase_add_test(tcase, a_voter_that_has_lost_its_data_is_refused_with_a_reason);
    tcase_add_test(tcase, an_empty_standby_is_accepted);
    tcase_add_test(tcase, nodes_restored_from_different_backups_refuse_each_other);
    tcase_add_test(tcase, nodes_of_one_backup_and_a_later_joiner_are_accepted);
    tcase_add_test(tcase, nodes_with_different_histories_refuse_each_other_and_both_know_why);
    tcase_add_test(tcase,
                   a_new_history_id_closes_the_links_of_the_peers_that_have_not_announced_it);
    tcase_add_test(tcase, a_split_node_has_links_only_to_other_split_nodes);
    tcase_add_test(tcase, a_second_process_of_a_connected_member_is_refused);
    tcase_add_test(tcase, a_node_with_a_newer_configuration_is_a_provisional_peer);
    tcase_add_test(tcase, a_provisional_peer_is_dropped_when_the_members_need_its_slot);
    tcase_add_test(tcase, a_peer_with_the_same_node_id_is_refused_with_a_reason);
    tcase_add_test(tcase, a_client_without_a_certificate_is_refused);
    tcase_add_test(tcase, a_certificate_for_servers_only_cannot_dial);
    tcase_add_test(tcase, a_certificate_without_usage_cannot_dial);
    tcase_add_test(tcase, an_expired_certificate_cannot_dial);
    tcase_add_test(tcase, wildcards_and_common_names_are_not_names);
    tcase_add_test(tcase, a_certificate_that_is_not_yet_valid_is_accepted);
    tcase_add_test(tcase, invalid_certificate_files_are_rejected_at_startup);
    tcase_add_test(tcase, a_reload_accepts_valid_files_and_otherwise_keeps_the_old_ones);
    tcase_add_test(tcase, a_ca_is_replaced_without_stopping);
    suite_add_tcase(suite, tcase);
    return suite;
}
