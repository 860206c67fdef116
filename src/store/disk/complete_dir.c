/* Creates and deletes a kept copy under a temporary name, so that one rename makes each step atomic. */
#include "store/disk/complete_dir.h"

#include "base/log.h"
#include "base/minmax.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define MARK        "is-complete"
#define TEMPORARY   "keeping"
#define NAME_FORMAT "complete-%Y%m%dT%H%M%SZ"
#define COPY_BYTES  (16u << 20)

void
complete_dir_name(uint64_t as_of_ms, char ret_name[COMPLETE_DIR_NAME_BYTES])
{
    struct tm tm;
    (void)strftime(ret_name, COMPLETE_DIR_NAME_BYTES, NAME_FORMAT,
                   gmtime_r(&(time_t){(time_t)(as_of_ms / 1000)}, &tm));
}

uint64_t
complete_dir_find(const char *data_dir)
{
    uint64_t newest_ms = 0;
    DIR *dir = opendir(data_dir);
    if (dir == NULL)
        return 0;
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        struct tm tm = {};
        const char *end = strptime(entry->d_name, NAME_FORMAT, &tm);
        if (end != NULL && *end == '\0' && timegm(&tm) > 0)
            newest_ms = max_u64(newest_ms, 1000 * (uint64_t)timegm(&tm));
    }
    (void)closedir(dir);
    return newest_ms;
}

bool
complete_dir_is_marked(const char *data_dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/" MARK, data_dir);
    return access(path, F_OK) == 0;
}

static int
remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

/* The functions that return a bool set errno if they return false. */
static bool
remove_temporary(const char *data_dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/" TEMPORARY, data_dir);
    return nftw(path, remove_cb, 4, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT;
}

void
complete_dir_clean(const char *data_dir)
{
    (void)remove_temporary(data_dir);
}

static void
close_fd(const int *fd)
{
    int error = errno;
    if (*fd >= 0)
        (void)close(*fd);
    errno = error;
}

#define CLOSED [[gnu::cleanup(close_fd)]]

static int
open_directory(int parent, const char *name)
{
    return openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static int
create_directory(int parent, const char *name)
{
    return mkdirat(parent, name, 0700) == 0 ? open_directory(parent, name) : -1;
}

static bool
copy_file(int from_dir, int to_dir, const char *name)
{
    CLOSED int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    CLOSED int to =
        from < 0 ? -1 : openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t size = to < 0 ? -1 : 1;
    while (size > 0)
        size = sendfile(to, from, NULL, COPY_BYTES);
    return size == 0 && fsync(to) == 0;
}

/* An archive or a backlog may have a file system of its own. */
static bool
link_file(int from_dir, int to_dir, const char *name)
{
    return linkat(from_dir, name, to_dir, name, 0) == 0 ||
           ((errno == EXDEV || errno == EPERM) && copy_file(from_dir, to_dir, name));
}

static int
is_data_cb(const struct dirent *entry)
{
    const char *suffix = strrchr(entry->d_name, '.');
    return suffix != NULL && (strcmp(suffix, ".seg") == 0 || strcmp(suffix, ".snap") == 0);
}

/* Adds the files of a subdirectory to the copy. The node may still be deleting files that it does not
 * need. It deletes log segments oldest first, so the opposite order leaves no gap in the copy. */
static bool
add_directory(int data, int copy, const char *name, bool (*add_file)(int, int, const char *))
{
    struct dirent **entries;
    CLOSED int from = open_directory(data, name);
    if (from < 0)
        return errno == ENOENT;
    CLOSED int to = create_directory(copy, name);
    int count = to < 0 ? -1 : scandirat(from, ".", &entries, is_data_cb, versionsort);
    if (count < 0)
        return false;
    bool is_done = true;
    while (count-- > 0) {
        is_done = is_done && (add_file(from, to, entries[count]->d_name) || errno == ENOENT);
        free(entries[count]);
    }
    free(entries);
    return is_done && fsync(to) == 0;
}

static bool
fill_temporary(int data)
{
    CLOSED int copy = create_directory(data, TEMPORARY);
    return copy >= 0 && copy_file(data, copy, "meta-1") && copy_file(data, copy, "meta-2") &&
           copy_file(data, copy, "boot") && add_directory(data, copy, "snapshots", link_file) &&
           add_directory(data, copy, "log", copy_file) &&
           add_directory(data, copy, store_kind_name(STORE_BACKLOG), link_file) &&
           add_directory(data, copy, store_kind_name(STORE_ARCHIVE), link_file) && fsync(copy) == 0;
}

static bool
run(const char *data_dir, enum copy_step step, const char *name)
{
    CLOSED int data = open_directory(AT_FDCWD, data_dir);
    if (data < 0)
        return false;
    switch (step) {
    case COPY_STEP_MARK:
        return (mknodat(data, MARK, S_IFREG | 0600, 0) == 0 || errno == EEXIST) && fsync(data) == 0;
    case COPY_STEP_UNMARK:
        return (unlinkat(data, MARK, 0) == 0 || errno == ENOENT) && fsync(data) == 0;
    case COPY_STEP_KEEP:
        return remove_temporary(data_dir) && fill_temporary(data) &&
               renameat(data, TEMPORARY, data, name) == 0 && fsync(data) == 0;
    case COPY_STEP_DELETE:
        return remove_temporary(data_dir) &&
               (renameat(data, name, data, TEMPORARY) == 0 || errno == ENOENT) &&
               fsync(data) == 0 && remove_temporary(data_dir);
    case COPY_STEP_NONE:
        break;
    }
    return true;
}

enum status
complete_dir_run(const char *data_dir, enum copy_step step, uint64_t as_of_ms)
{
    char name[COMPLETE_DIR_NAME_BYTES];
    complete_dir_name(as_of_ms, name);
    if (run(data_dir, step, name))
        return ST_OK;
    int error = errno;
    log_limited(LOG_ERROR, "standby.copy_failed", "file=%s detail=%s", as_of_ms != 0 ? name : MARK,
                log_quote(strerror(error)));
    if (step == COPY_STEP_KEEP || step == COPY_STEP_MARK)
        (void)run(data_dir, step == COPY_STEP_KEEP ? COPY_STEP_DELETE : COPY_STEP_UNMARK, name);
    return error == ENOSPC || error == EDQUOT ? ST_FULL : ST_IO;
}
