/* Tests the allocation wrappers, including failure injection and real out-of-memory
 * conditions. */
#include "base/mem.h"

#include "base/log.h"
#include "base/log_relay.h"

#include "suites.h"
#include "tests/unit/quiet.h"

#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#if defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define HAS_SANITIZER 1
#endif
#endif
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define HAS_SANITIZER 1
#endif

START_TEST(size_zero_returns_a_unique_pointer)
{
    void *a = mem_alloc(0);
    void *b = mem_try_alloc(0);
    void *c = mem_calloc(0, 8);
    ck_assert_ptr_nonnull(a);
    ck_assert_ptr_nonnull(b);
    ck_assert_ptr_nonnull(c);
    ck_assert_ptr_ne(a, b);
    mem_free(a);
    mem_free(b);
    mem_free(c);
    mem_free(NULL);
}
END_TEST

START_TEST(calloc_zeroes_the_memory)
{
    uint8_t *p = mem_calloc(100, 7);
    for (size_t i = 0; i < 700; i++)
        ck_assert_uint_eq(p[i], 0);
    mem_free(p);
    p = mem_try_calloc(700, 1);
    for (size_t i = 0; i < 700; i++)
        ck_assert_uint_eq(p[i], 0);
    mem_free(p);
}
END_TEST

START_TEST(only_the_chosen_try_call_fails)
{
    void *p[5];
    (void)mem_fail_at(3);
    for (int i = 0; i < 5; i++)
        p[i] = mem_try_alloc(10);
    for (int i = 0; i < 5; i++)
        ck_assert_int_eq(p[i] == NULL, i == 2);
    ck_assert_uint_eq(mem_fail_at(0), 5);
    for (int i = 0; i < 5; i++)
        mem_free(p[i]);
}
END_TEST

START_TEST(all_try_calls_are_counted_and_can_fail)
{
    (void)mem_fail_at(1);
    ck_assert_ptr_null(mem_try_calloc(1, 1));
    (void)mem_fail_at(1);
    void *p = mem_alloc(1);
    /* p remains valid after the failure. */
    ck_assert_ptr_null(mem_try_realloc(p, 100));
    ck_assert_uint_eq(mem_fail_at(0), 1);
    p = mem_try_realloc(p, 100);
    ck_assert_ptr_nonnull(p);
    mem_free(p);
    ck_assert_uint_eq(mem_fail_at(0), 1);
}
END_TEST

START_TEST(calls_that_may_not_fail_are_not_counted)
{
    (void)mem_fail_at(1);
    void *p = mem_alloc(1);
    p = mem_realloc(p, 2);
    mem_free(p);
    ck_assert_uint_eq(mem_fail_at(0), 0);
}
END_TEST

#ifndef HAS_SANITIZER
/* A size that no machine can allocate. It is volatile so that the compiler cannot
 * evaluate the calls. */
static volatile size_t too_much = SIZE_MAX / 4;

START_TEST(out_of_memory_aborts)
{
    quiet();
    mem_free(mem_alloc(too_much));
}
END_TEST

/* A relay that is behind would lose the line. */
START_TEST(the_reason_for_the_abort_bypasses_the_log_relay)
{
    char text[512] = "";
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    pid_t child = fork();
    if (child == 0) {
        log_init(ends[1], 0, LOG_ERROR);
        if (log_relay_start(open("/dev/null", O_WRONLY), NULL) != 0)
            _exit(1);
        mem_free(mem_alloc(too_much));
        _exit(0);
    }
    close(ends[1]);
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
    ck_assert_int_gt(read(ends[0], text, sizeof text - 1), 0);
    ck_assert_ptr_nonnull(strstr(text, "memory.exhausted"));
    close(ends[0]);
}
END_TEST

START_TEST(overflowing_size_returns_null)
{
    ck_assert_ptr_null(mem_try_calloc(too_much, 8));
    ck_assert_ptr_null(mem_try_alloc(too_much));
}
END_TEST

static void
limit_data(rlim_t bytes)
{
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_DATA, &limit), 0);
    limit.rlim_cur = bytes;
    ck_assert_int_eq(setrlimit(RLIMIT_DATA, &limit), 0);
}

static void *
allocate(int how, size_t size)
{
    switch (how) {
    case 0:
        return mem_alloc(size);
    case 1:
        return mem_calloc(1, size);
    case 2:
        return mem_realloc(NULL, size);
    case 3:
        return mem_try_alloc(size);
    case 4:
        return mem_try_calloc(1, size);
    default:
        return mem_try_realloc(NULL, size);
    }
}

/* Between mem_load_begin() and mem_load_end(), the heap grows in steps of 256 MiB. An
 * allocation must succeed even if a full step would exceed the process's limit on its
 * data size. The test checks that for the first step and for a later one. It never
 * touches the memory. */
START_TEST(loading_uses_smaller_heap_steps_under_a_data_limit)
{
    limit_data(64 << 20);
    mem_load_begin();
    ck_assert_ptr_nonnull(allocate(_i, 16 << 20));
    mem_load_end();
    limit_data(RLIM_INFINITY);
    mem_load_begin();
    limit_data(400 << 20); /* Like strict overcommit, this limit is not known in advance. */
    for (int i = 0; i < 14; i++)
        ck_assert_ptr_nonnull(allocate(_i, 24 << 20));
    mem_load_end();
}
END_TEST

/* A node maps the stacks of most threads after it has loaded its snapshot. */
START_TEST(loading_leaves_a_limited_address_space_for_other_mappings)
{
    const struct rlimit limit = {400 << 20, 400 << 20};
    ck_assert_int_eq(setrlimit(_i == 0 ? RLIMIT_DATA : RLIMIT_AS, &limit), 0);
    mem_load_begin();
    ck_assert_ptr_nonnull(mem_alloc(16 << 20));
    mem_load_end();
    ck_assert_ptr_ne(
        mmap(NULL, 200 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
        MAP_FAILED);
}
END_TEST

static void *
allocate_and_free_cb(void *ctx)
{
    mem_free(mem_alloc(16 << 20));
    return ctx;
}

/* Without the limit, the memory stays in the thread's arena even after mem_trim(). */
START_TEST(another_thread_retains_no_more_free_memory_than_the_limit)
{
    pthread_t thread;
    mem_limit_retention(1 << 20);
    mem_load_begin();
    mem_load_end();
    mem_trim();
    size_t before = mallinfo2().arena;
    ck_assert_int_eq(pthread_create(&thread, NULL, allocate_and_free_cb, NULL), 0);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_le(mallinfo2().arena, before + (1 << 20));
}
END_TEST

START_TEST(a_retention_limit_does_not_make_every_large_buffer_a_mapping)
{
    mem_limit_retention(32 << 20);
    mem_free(mem_alloc(4 << 20));
    size_t before = mallinfo2().hblks;
    void *buffer = mem_alloc(4 << 20);
    ck_assert_uint_eq(mallinfo2().hblks, before);
    mem_free(buffer);
}
END_TEST
#endif

Suite *
suite_mem(void)
{
    const TTest *const tests[] = {
        size_zero_returns_a_unique_pointer,      calloc_zeroes_the_memory,
        only_the_chosen_try_call_fails,          all_try_calls_are_counted_and_can_fail,
        calls_that_may_not_fail_are_not_counted,
    };
    Suite *suite = suite_of("mem", tests, COUNT_OF(tests));
#ifndef HAS_SANITIZER
    TCase *limits = tcase_create("mem limits");
    tcase_add_test_raise_signal(limits, out_of_memory_aborts, SIGABRT);
    tcase_add_test(limits, the_reason_for_the_abort_bypasses_the_log_relay);
    tcase_add_test(limits, another_thread_retains_no_more_free_memory_than_the_limit);
    tcase_add_test(limits, a_retention_limit_does_not_make_every_large_buffer_a_mapping);
    tcase_add_test(limits, overflowing_size_returns_null);
    tcase_add_loop_test(limits, loading_uses_smaller_heap_steps_under_a_data_limit, 0, 6);
    tcase_add_loop_test(limits, loading_leaves_a_limited_address_space_for_other_mappings, 0, 2);
    suite_add_tcase(suite, limits);
#endif
    return suite;
}
