/* Tests the helpers for small files. A file is read completely or not at all, and an
 * existing file is never overwritten. */
#include "base/file.h"

#include "suites.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static char dir[] = "/tmp/holdfast-file-XXXXXX";
static char path[64];

static void
set_up(void)
{
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/one", dir);
}

static void
tear_down(void)
{
    (void)unlink(path);
    (void)rmdir(dir);
}

START_TEST(created_file_round_trips)
{
    struct bytes text = {0};
    struct bytes back = {0};
    struct stat st;
    bytes_put_text(&text, "before");
    for (int i = 0; i < 10000; i++)
        bytes_put_u8(&text, (uint8_t)i);
    ck_assert_int_eq(file_create(path, slice_of(text.data, text.size)), ST_OK);
    ck_assert_int_eq(stat(path, &st), 0);
    ck_assert_uint_eq(st.st_mode & 0777, 0600);
    bytes_put_u8(&back, 'x'); /* file_read() must append to this byte. */
    ck_assert_int_eq(file_read(path, text.size, &back), ST_OK);
    ck_assert_uint_eq(back.size, text.size + 1);
    ck_assert_mem_eq(back.data + 1, text.data, text.size);
    bytes_clear(&back);
    ck_assert_int_eq(file_read(path, text.size - 1, &back), ST_RANGE);
    bytes_fini(&text);
    bytes_fini(&back);
}
END_TEST

START_TEST(existing_file_is_preserved_and_missing_file_is_reported)
{
    struct bytes back = {0};
    ck_assert_int_eq(file_read(path, 10, &back), ST_IO);
    ck_assert_int_eq(errno, ENOENT);
    ck_assert_int_eq(file_create(path, slice_from_text("old")), ST_OK);
    ck_assert_int_eq(file_create(path, slice_from_text("new")), ST_EXISTS);
    ck_assert_int_eq(file_read(path, 3, &back), ST_OK);
    ck_assert_mem_eq(back.data, "old", 3);
    ck_assert_int_eq(file_create("/nonexistent/x", slice_from_text("")), ST_IO);
    ck_assert_int_eq(errno, ENOENT);
    bytes_fini(&back);
}
END_TEST

START_TEST(directory_with_only_lost_and_found_is_empty)
{
    char lost[64];
    (void)snprintf(lost, sizeof lost, "%s/lost+found", dir);
    ck_assert_int_eq(mkdir(lost, 0700), 0);
    ck_assert(file_is_empty_dir(dir));
    ck_assert_int_eq(rmdir(lost), 0);
    ck_assert(file_is_empty_dir(path));
    ck_assert_int_eq(file_create(path, slice_from_text("")), ST_OK);
    ck_assert(!file_is_empty_dir(dir));
    ck_assert(!file_is_empty_dir(path));
}
END_TEST

/* Makes renameat2() reject RENAME_NOREPLACE in this process, as NFS does. */
static void
reject_rename_flag(void)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[4])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, RENAME_NOREPLACE, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof code / sizeof code[0], code};
    /* Without seccomp, the test still checks an ordinary file system. */
    (void)prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L);
    (void)prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &program);
}

START_TEST(rename_works_on_a_file_system_without_rename_flags)
{
    char from[64];
    (void)snprintf(from, sizeof from, "%s/from", dir);
    reject_rename_flag();
    ck_assert_int_eq(file_create(from, slice_from_text("old")), ST_OK);
    ck_assert(file_rename_at(AT_FDCWD, from, path, false));
    ck_assert_int_eq(file_create(from, slice_from_text("new")), ST_OK);
    ck_assert(!file_rename_at(AT_FDCWD, from, path, false) && errno == EEXIST);
    ck_assert(file_rename_at(AT_FDCWD, from, path, true));
}
END_TEST

Suite *
suite_file(void)
{
    Suite *suite = suite_create("file");
    TCase *t = tcase_create("file");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, created_file_round_trips);
    tcase_add_test(t, existing_file_is_preserved_and_missing_file_is_reported);
    tcase_add_test(t, directory_with_only_lost_and_found_is_empty);
    tcase_add_test(t, rename_works_on_a_file_system_without_rename_flags);
    suite_add_tcase(suite, t);
    return suite;
}
