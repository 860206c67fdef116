/* Tests how a node finds its memory limit and detects memory pressure. The cgroup files
 * are simulated in a temporary directory. */
#include "config/memory_budget.h"
#include "tests/unit/config/suites.h"
#include "tests/unit/temp_dir.h"

#include <stdio.h>
#include <stdlib.h>

#define MIB ((uint64_t)1 << 20)

static char root[64];

static void
setup(void)
{
    (void)snprintf(root, sizeof root, "/tmp/holdfast-memory-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(root));
}

static void
teardown(void)
{
    dir_remove(root);
}

START_TEST(lowest_cgroup_v2_limit_applies)
{
    dir_put(root, "cgroup", "0::/system.slice/holdfast.service\n");
    dir_put(root, "mountinfo", "30 23 0:26 / %s/v2 rw - cgroup2 cgroup2 rw,nsdelegate\n", root);
    dir_put(root, "v2/system.slice/holdfast.service/memory.max", "max\n");
    dir_put(root, "v2/system.slice/holdfast.service/memory.high", "%llu\n", 900ull << 20);
    dir_put(root, "v2/system.slice/memory.max", "%llu\n", 700ull << 20);
    dir_put(root, "v2/memory.max", "%llu\n", 800ull << 20);
    ck_assert_uint_eq(memory_cgroup_limit(root), 700 * MIB);
}
END_TEST

START_TEST(lowest_cgroup_v1_limit_applies)
{
    dir_put(root, "cgroup", "9:cpu,cpuacct:/other\n4:memory:/a/b\n0::/\n");
    dir_put(root, "mountinfo",
            "36 32 0:33 / %s/cpu rw shared:9 - cgroup cgroup rw,cpu,cpuacct\n"
            "37 32 0:34 / %s/v1 rw shared:9 - cgroup cgroup rw,memory\n"
            "42 32 0:39 / %s/v2 rw - cgroup2 cgroup2 rw\n",
            root, root, root);
    dir_put(root, "cpu/other/memory.limit_in_bytes", "1\n");
    dir_put(root, "v1/a/b/memory.limit_in_bytes", "9223372036854771712\n");
    dir_put(root, "v1/a/memory.limit_in_bytes", "%llu\n", 600ull << 20);
    ck_assert_uint_eq(memory_cgroup_limit(root), 600 * MIB);
}
END_TEST

START_TEST(cgroup_path_is_relative_to_the_container_mount)
{
    dir_put(root, "cgroup", "4:memory:/docker/1234/inner\n");
    dir_put(root, "mountinfo", "37 32 0:34 /docker/1234 %s/v1 rw - cgroup cgroup rw,memory\n",
            root);
    dir_put(root, "v1/memory.limit_in_bytes", "%llu\n", 600ull << 20);
    dir_put(root, "v1/inner/memory.limit_in_bytes", "%llu\n", 500ull << 20);
    ck_assert_uint_eq(memory_cgroup_limit(root), 500 * MIB);
    /* This cgroup is outside the mounted subtree, so only the limit at the mount point
     * applies. */
    dir_put(root, "cgroup", "4:memory:/docker/12345\n");
    ck_assert_uint_eq(memory_cgroup_limit(root), 600 * MIB);
}
END_TEST

START_TEST(machine_memory_applies_without_a_cgroup)
{
    struct memory m;
    ck_assert_uint_eq(memory_cgroup_limit(root), UINT64_MAX);
    memory_budget_compute(root, 64, &m);
    ck_assert_uint_gt(m.limit_bytes, 0);
    ck_assert_uint_eq(m.net.handshakes, m.limit_bytes / 4 / (64 << 10));
    ck_assert_uint_lt(m.messages_bytes + m.net.pending_output_bytes + m.net.pending_request_bytes +
                          m.net.preauth_bytes + m.net.unsent_body_bytes,
                      m.limit_bytes);
}
END_TEST

START_TEST(meminfo_shows_the_limit_of_a_container)
{
    struct memory m;
    char proc[sizeof root + sizeof "/self"];
    (void)snprintf(proc, sizeof proc, "%s/self", root);
    dir_put(root, "self/cgroup", "0::/\n");
    dir_put(root, "meminfo", "MemTotal:        1048576 kB\nMemFree:          524288 kB\n");
    memory_budget_compute(proc, 1, &m);
    ck_assert_uint_eq(m.limit_bytes, 1024 * MIB);
}
END_TEST

START_TEST(default_threads_follow_the_cores_and_the_memory)
{
    struct memory m;
    ck_assert_uint_eq(memory_default_threads(65536 * MIB, 1), 1);
    ck_assert_uint_eq(memory_default_threads(65536 * MIB, 6), 3);
    ck_assert_uint_eq(memory_default_threads(65536 * MIB, 128), 8);
    ck_assert_uint_eq(memory_default_threads(2048 * MIB, 128), 4);
    ck_assert_uint_eq(memory_default_threads(256 * MIB, 128), 1);
    memory_budget_compute(root, 0, &m);
    ck_assert(m.network_threads >= 1 && m.network_threads <= 8);
    memory_budget_compute(root, 20, &m);
    ck_assert_uint_eq(m.network_threads, 20);
}
END_TEST

START_TEST(memory_pressure_has_hysteresis)
{
    const struct memory m = {.limit_bytes = 800, .address_bytes = UINT64_MAX};
    ck_assert(!memory_has_pressure(&m, &(struct memory_use){700, 9999}, false));
    ck_assert(memory_has_pressure(&m, &(struct memory_use){701, 9999}, false));
    ck_assert(memory_has_pressure(&m, &(struct memory_use){601, 9999}, true));
    ck_assert(!memory_has_pressure(&m, &(struct memory_use){600, 9999}, true));
    const struct memory narrow = {.limit_bytes = 800, .address_bytes = 1600};
    ck_assert(memory_has_pressure(&narrow, &(struct memory_use){100, 1501}, false));
}
END_TEST

START_TEST(a_load_stops_below_the_cgroup_limit_and_estimates_its_need)
{
    const struct memory m = {.limit_bytes = 160 * MIB, .configured_bytes = 160 * MIB};
    ck_assert(memory_can_load(&m, &(struct memory_use){150 * MIB, 0}));
    ck_assert(!memory_can_load(&m, &(struct memory_use){151 * MIB, 0}));
    /* 70 MiB of data took 140 MiB, so the remaining 300 MiB take 600 MiB. The total of
     * 750 MiB is three quarters of the result. */
    ck_assert_uint_eq(memory_needed_bytes(&m, 10 * MIB, 150 * MIB, 70 * MIB, 300 * MIB),
                      1000 * MIB);
}
END_TEST

Suite *
memory_suite(void)
{
    Suite *s = suite_create("memory");
    TCase *t = tcase_create("memory");
    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, lowest_cgroup_v2_limit_applies);
    tcase_add_test(t, lowest_cgroup_v1_limit_applies);
    tcase_add_test(t, cgroup_path_is_relative_to_the_container_mount);
    tcase_add_test(t, machine_memory_applies_without_a_cgroup);
    tcase_add_test(t, meminfo_shows_the_limit_of_a_container);
    tcase_add_test(t, default_threads_follow_the_cores_and_the_memory);
    tcase_add_test(t, memory_pressure_has_hysteresis);
    tcase_add_test(t, a_load_stops_below_the_cgroup_limit_and_estimates_its_need);
    suite_add_tcase(s, t);
    return s;
}
