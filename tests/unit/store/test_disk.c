/* Tests a segment store's file operations and worker thread in a temporary directory. */
#include "base/log.h"
#include "base/mem.h"
#include "store/disk/dir.h"
#include "store/disk/thread.h"
#include "tests/unit/store/stores.h"
#include "tests/unit/store/suites.h"
#include "tests/unit/temp_dir.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FIRST "archive/0000000001-00000000000000000000.seg"

static const struct segment_name first = {1, 0};
static char dir[64];
static struct store_files files;

static void
setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/holdfast-archive-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert_int_eq(chdir(dir), 0);
    files = store_dir(dir, STORE_ARCHIVE);
    log_init(open("/dev/null", O_WRONLY), 0, LOG_ERROR);
}

static void
teardown(void)
{
    dir_remove(dir);
}

static void
count_cb(void *ctx, struct segment_name name)
{
    ck_assert_int_eq(segment_name_compare(name, first), 0);
    ++*(int *)ctx;
}

START_TEST(files_with_unexpected_names_are_ignored)
{
    int count = 0;
    dir_put(dir, FIRST, "x");
    dir_put(dir, FIRST ".saved", "x");
    dir_put(dir, "archive/1-0.seg", "x");
    dir_put(dir, "archive/9999999999-99999999999999999999.seg", "x");
    files.list(files.ctx, count_cb, &count);
    ck_assert_int_eq(count, 1);
}
END_TEST

START_TEST(a_directory_fifo_or_symlink_as_a_segment_is_an_error)
{
    uint8_t byte;
    dir_put(dir, "archive/other", "x");
    ck_assert_int_eq(_i == 0   ? mkdir(FIRST, 0700)
                     : _i == 1 ? mkfifo(FIRST, 0600)
                               : symlink("other", FIRST),
                     0);
    ck_assert_uint_eq(files.size(files.ctx, first), 0);
    ck_assert_int_eq(files.read(files.ctx, first, 0, 1, &byte), ST_IO);
    ck_assert_int_eq(files.write(files.ctx, first, 0, slice_from_text("y")), ST_IO);
}
END_TEST

START_TEST(a_mark_that_cannot_be_set_is_logged)
{
    char line[512] = "";
    int fd = open("log", O_RDWR | O_CREAT, 0600);
    log_init(fd, 0, LOG_ERROR);
    dir_put(dir, "archive/other", "x");
    ck_assert_int_eq(symlink("other", FIRST), 0);
    files.set_incomplete(files.ctx, first, true);
    ck_assert_int_gt(pread(fd, line, sizeof line - 1, 0), 0);
    ck_assert_ptr_nonnull(strstr(line, "doing=mark"));
}
END_TEST

START_TEST(the_backlog_has_its_own_directory_and_marks_incomplete_files)
{
    const struct store_files backlog = store_dir(dir, STORE_BACKLOG);
    const struct segment_name name = {1, UINT64_MAX};
    backlog.set_incomplete(backlog.ctx, name, false);
    ck_assert(!store_dir_exists(dir, STORE_BACKLOG));
    backlog.set_incomplete(backlog.ctx, name, true);
    ck_assert_int_eq(backlog.write(backlog.ctx, name, 1, slice_from_text("last")), ST_OK);
    ck_assert_int_eq(access("backlog/0000000001-18446744073709551615.seg", F_OK), 0);
    ck_assert(!store_dir_exists(dir, STORE_ARCHIVE));
    ck_assert(backlog.is_incomplete(backlog.ctx, name));
    backlog.set_incomplete(backlog.ctx, name, false);
    ck_assert(!backlog.is_incomplete(backlog.ctx, name));
    ck_assert_uint_eq(backlog.size(backlog.ctx, name), 5);
}
END_TEST

static void
wakeup_cb(void *ctx)
{
    (void)ctx;
}

static void
post_last_entry(const struct store_worker *w, const struct stores *t)
{
    struct blob *entry = t->log[t->log_count - 1];
    struct store_job *job = store_job_new(STORE_JOB_WRITE);
    job->write.entries = mem_alloc(sizeof *job->write.entries);
    job->write.entries[job->write.count++] =
        (struct store_entry){blob_get(entry), blob_slice(entry)};
    w->post(w->ctx, job);
}

START_TEST(the_thread_returns_jobs_and_writes_pending_jobs_on_close)
{
    struct stores t;
    struct store_thread *thread = NULL;
    stores_init(&t, 1u << 20);
    ck_assert_int_eq(store_thread_open(dir, STORE_ARCHIVE, wakeup_cb, NULL, &thread), ST_OK);
    const struct store_worker w = store_thread_worker(thread);
    ck_assert(!w.has_files);
    for (int i = 0; i < 100; i++) {
        struct mail *back = NULL;
        stores_publish(&t, 1, 100);
        post_last_entry(&w, &t);
        while (i < 50 && back == NULL)
            back = w.take(w.ctx, true);
        store_jobs_free(back);
    }
    store_thread_close(thread);
    ck_assert_uint_eq(files.size(files.ctx, first), stores_segment(&t, 1, 0).size_bytes);
    stores_fini(&t);
}
END_TEST

Suite *
archive_disk_suite(void)
{
    Suite *suite = suite_create("archive thread");
    TCase *tc = tcase_create("disk");
    tcase_set_timeout(tc, 60);
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, files_with_unexpected_names_are_ignored);
    tcase_add_loop_test(tc, a_directory_fifo_or_symlink_as_a_segment_is_an_error, 0, 3);
    tcase_add_test(tc, a_mark_that_cannot_be_set_is_logged);
    tcase_add_test(tc, the_backlog_has_its_own_directory_and_marks_incomplete_files);
    tcase_add_test(tc, the_thread_returns_jobs_and_writes_pending_jobs_on_close);
    suite_add_tcase(suite, tc);
    return suite;
}
