/* Tests when a node with a corrupt log may quarantine its data and rejoin the cluster,
 * and which log line it writes. */
#include "server/rejoin.h"

#include "suites.h"

#include "base/log.h"
#include "base/mem.h"
#include "raft/members.h"
#include "raft/offline/init.h"
#include "tests/unit/temp_dir.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char dir[64];
static struct config config;
static struct log_failure failure;

static struct rlog_members
members(uint32_t voters, uint32_t standbys)
{
    struct rlog_members m = {.count = voters + standbys};
    for (uint32_t i = 0; i < m.count; i++) {
        m.members[i].id = i + 1;
        m.members[i].is_voter = i < voters;
        (void)snprintf(m.members[i].address, sizeof m.members[i].address, "n%u:1", i);
    }
    return m;
}

static const struct {
    uint32_t voters;
    uint32_t standbys;
    uint64_t self;
    bool is_possible;
} CASES[] = {
    {1, 0, 1, false}, {2, 0, 1, false}, {3, 0, 2, true}, {4, 0, 1, true},  {5, 0, 5, true},
    {1, 1, 2, true},  {1, 1, 1, false}, {2, 1, 3, true}, {2, 1, 1, false}, {0, 0, 1, false},
};

START_TEST(remaining_voters_must_form_a_quorum)
{
    struct rlog_members m = members(CASES[_i].voters, CASES[_i].standbys);
    ck_assert(rlog_members_can_spare(&m, CASES[_i].self) == CASES[_i].is_possible);
}
END_TEST

/* Creates the data directory of node 1 in a cluster with this many voters, and prepares
 * a corruption error. Log output goes to dir/output. */
static void
create_node(uint32_t voters)
{
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    char data[80];
    struct disk_error error;
    memcpy(dir, "/tmp/holdfast-rejoin-XXXXXX", 28);
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(data, sizeof data, "%s/output", dir);
    log_init(open(data, O_RDWR | O_CREAT | O_CLOEXEC, 0600), 1, LOG_INFO);
    (void)snprintf(data, sizeof data, "%s/data", dir);
    memset(&config, 0, sizeof config);
    memset(&failure, 0, sizeof failure);
    config.node_id = 1;
    config.data_dir = strdup(data);
    config.cluster_token = strdup("token");
    config.file = strdup("/etc/holdfast.conf");
    config.initial_cluster = members(voters, 0);
    config_cluster_id(&config, cluster_id);
    ck_assert_int_eq(disk_init(data, 1, cluster_id, &config.initial_cluster, &error), ST_OK);
    failure.status = ST_CORRUPT;
    (void)snprintf(failure.error.text, sizeof failure.error.text,
                   "%s/log/1.seg: at 64: damaged record", data);
    (void)snprintf(failure.error.file, sizeof failure.error.file, "log/1.seg");
    failure.error.offset = 64;
}

static void
end(void)
{
    log_init(STDERR_FILENO, 0, LOG_INFO);
    free(config.data_dir);
    free(config.cluster_token);
    free(config.file);
    dir_remove(dir);
}

/* Asserts that exactly one line was logged and that it contains every string in the
 * NULL-terminated list. */
static void
expect_logged(const char *const *fragments)
{
    char path[80];
    char text[4096];
    (void)snprintf(path, sizeof path, "%s/output", dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = read(fd, text, sizeof text - 1);
    (void)close(fd);
    ck_assert_int_gt(n, 0);
    text[n] = '\0';
    ck_assert_ptr_eq(strchr(text, '\n'), text + n - 1);
    for (; *fragments != NULL; fragments++)
        ck_assert_msg(strstr(text, *fragments) != NULL, "'%s' is not in '%s'", *fragments, text);
}

static bool
is_rejoining(void)
{
    struct disk *disk;
    struct disk_error error;
    struct disk_options options = {.dir = config.data_dir, .node_id = 1, .boot_id = "boot"};
    config_cluster_id(&config, options.cluster_id);
    ck_assert_int_eq(disk_open(&options, &disk, &error), ST_OK);
    bool is = disk_is_rejoining(disk);
    (void)disk_close(disk, false);
    return is;
}

START_TEST(corruption_on_one_of_three_nodes_is_quarantined)
{
    create_node(3);
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_OK);
    expect_logged((const char *const[]){"level=error", "event=disk.damaged", "file=log/1.seg",
                                        "offset=64", "quarantine_dir=quarantine-2", "rejoining",
                                        NULL});
    ck_assert(is_rejoining());
    end();
}
END_TEST

START_TEST(log_conflict_on_one_of_three_nodes_is_quarantined)
{
    create_node(3);
    failure.status = ST_CONFLICT;
    (void)snprintf(failure.error.text, sizeof failure.error.text,
                   "a committed entry conflicts with the leader's log");
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_OK);
    expect_logged((const char *const[]){"event=raft.conflict", "a committed entry conflicts",
                                        "quarantine_dir=quarantine-2", "rejoining", NULL});
    ck_assert(is_rejoining());
    end();
}
END_TEST

START_TEST(single_node_refuses_and_logs_the_repair_commands)
{
    char command[200];
    create_node(1);
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_DENIED);
    (void)snprintf(command, sizeof command,
                   "run: holdfastctl data check %s, then: holdfastctl data repair %s "
                   "--config /etc/holdfast.conf",
                   config.data_dir, config.data_dir);
    expect_logged(
        (const char *const[]){"event=disk.damaged", "quarantine_dir=none", command, NULL});
    ck_assert(!is_rejoining());
    end();
}
END_TEST

START_TEST(membership_in_the_log_overrides_the_config_file)
{
    create_node(3);
    failure.error.members = members(2, 0);
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_DENIED);
    ck_assert(!is_rejoining());
    end();
}
END_TEST

START_TEST(lost_metadata_is_refused_in_any_case)
{
    create_node(3);
    failure.error.is_final = true;
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_DENIED);
    expect_logged((const char *const[]){"term and vote are lost", "holdfastctl data check", NULL});
    ck_assert(!is_rejoining());
    end();
}
END_TEST

START_TEST(quarantines_per_hour_are_limited)
{
    create_node(3);
    for (int i = 0; i < DISK_QUARANTINES_PER_HOUR; i++)
        ck_assert_int_eq(rejoin_try(&config, &failure), ST_OK);
    ck_assert_int_eq(rejoin_try(&config, &failure), ST_AGAIN);
    end();
}
END_TEST

Suite *
rejoin_suite(void)
{
    Suite *s = suite_create("rejoin");
    TCase *t = tcase_create("rejoin");
    tcase_add_loop_test(t, remaining_voters_must_form_a_quorum, 0,
                        (int)(sizeof CASES / sizeof CASES[0]));
    tcase_add_test(t, corruption_on_one_of_three_nodes_is_quarantined);
    tcase_add_test(t, log_conflict_on_one_of_three_nodes_is_quarantined);
    tcase_add_test(t, single_node_refuses_and_logs_the_repair_commands);
    tcase_add_test(t, membership_in_the_log_overrides_the_config_file);
    tcase_add_test(t, lost_metadata_is_refused_in_any_case);
    tcase_add_test(t, quarantines_per_hour_are_limited);
    suite_add_tcase(s, t);
    return s;
}
