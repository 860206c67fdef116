/* Resolves paths one name at a time, and then works only with descriptors, so that another user
 * cannot redirect an operation between the check and the change. */
#include "base/user/owner.h"

#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LINK_DEPTH_MAX 8
#define OVERFLOW_UID   65534

/* The capabilities that owner_use_root_access() enables. They are set before any thread starts. */
static uint32_t reserved_capabilities;

/* Closes fd unless it is negative, and preserves errno. */
static void
release(int fd)
{
    int error = errno;
    if (fd >= 0)
        (void)close(fd);
    errno = error;
}

/* Returns true for root, unless `unshare -r` has only given that name to an ordinary user. */
static bool
is_root(void)
{
    char policy[4];
    if (geteuid() != 0)
        return false;
    int fd = open("/proc/self/setgroups", O_RDONLY | O_CLOEXEC);
    bool is_denied = fd >= 0 && read(fd, policy, 4) == 4 && memcmp(policy, "deny", 4) == 0;
    release(fd);
    return !is_denied;
}

/* Returns those of the capabilities in mask that the thread has, or all if that is unknown. */
static uint32_t
held_capabilities(uint32_t mask)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[2] = {{0}};
    return syscall(SYS_capget, &header, held) == 0 ? held[0].permitted & mask : mask;
}

/* Drops all capabilities of the thread, except for binding ports and the reserved ones. */
static bool
limit_capabilities(bool uses_reserved)
{
    uint32_t bind = held_capabilities(1u << CAP_NET_BIND_SERVICE);
    uint32_t all = bind | reserved_capabilities;
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct kept[2] = {
        {.effective = uses_reserved ? all : bind, .permitted = all}};
    return syscall(SYS_capset, &header, kept) == 0;
}

/* Returns true for root, unless a container keeps it from acting as other users. */
static bool
is_privileged(void)
{
    const uint32_t needed = 1u << CAP_CHOWN | 1u << CAP_SETGID | 1u << CAP_SETUID;
    return is_root() && held_capabilities(needed) == needed;
}

/* Returns true if the owner of a directory does not exist in this user namespace. stat() reports
 * such an owner as nobody, but root may use O_NOATIME only if the owner really is nobody. */
static bool
is_unmapped(int dir_fd)
{
    struct stat info;
    return fstat(dir_fd, &info) == 0 && info.st_uid == OVERFLOW_UID &&
           fcntl(dir_fd, F_SETFL, O_NOATIME) != 0 && errno == EPERM;
}

static int walk(int from_fd, const char *path, int depth);

/* Opens one name in a directory with O_PATH, and follows a link if owner.h allows that. */
static int
step(int dir_fd, const char *name, int depth)
{
    char target[PATH_MAX] = "";
    struct stat link;
    struct stat reached;
    int fd = openat(dir_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &link) != 0 || !S_ISLNK(link.st_mode))
        return fd;
    errno = ELOOP;
    bool is_read = depth < LINK_DEPTH_MAX && readlinkat(fd, "", target, sizeof target - 1) > 0;
    release(fd);
    fd = is_read ? walk(dir_fd, target, depth + 1) : -1;
    if (link.st_uid == 0 || (fd >= 0 && fstat(fd, &reached) == 0 && reached.st_uid == link.st_uid))
        return fd;
    release(fd);
    errno = EACCES;
    return -1;
}

static int
walk(int from_fd, const char *path, int depth)
{
    char names[PATH_MAX];
    char *rest = names;
    errno = ENAMETOOLONG;
    if (snprintf(names, sizeof names, "%s", path) >= (int)sizeof names)
        return -1;
    int fd = openat(from_fd, path[0] == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
    for (const char *name; fd >= 0 && (name = strsep(&rest, "/")) != NULL;) {
        int next = step(fd, name[0] != '\0' ? name : ".", depth);
        release(fd);
        fd = next;
    }
    return fd;
}

static int
open_dir(const char *dir)
{
    if (!is_root())
        return open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int path_fd = walk(AT_FDCWD, dir, 0);
    int fd = path_fd < 0 ? -1 : openat(path_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    release(path_fd);
    return fd;
}

/* Opens the directory that contains path, and returns the last name of path. */
static int
open_parent(const char *path, char ret_name[PATH_MAX])
{
    char copy[PATH_MAX];
    (void)snprintf(copy, sizeof copy, "%s", path);
    (void)snprintf(ret_name, PATH_MAX, "%s", basename(copy));
    (void)snprintf(copy, sizeof copy, "%s", path);
    return open_dir(dirname(copy));
}

bool
owner_of(const char *dir, struct owner *ret_owner)
{
    char name[PATH_MAX];
    *ret_owner = OWNER_SELF;
    for (int level = 0; level < 2 && is_privileged(); level++) {
        struct stat info;
        int fd = level == 0 ? open_dir(dir) : open_parent(dir, name);
        if (fd < 0 && errno != ENOENT && errno != ENOTDIR)
            return false;
        bool is_found = fd >= 0 && fstat(fd, &info) == 0 && info.st_uid != 0 && !is_unmapped(fd);
        release(fd);
        if (is_found) {
            *ret_owner = (struct owner){info.st_uid, info.st_gid};
            break;
        }
    }
    return true;
}

bool
owner_claim_dir(const char *dir, mode_t mode, struct owner owner)
{
    char name[PATH_MAX];
    struct stat info;
    if (geteuid() != 0 || owner.uid == OWNER_SELF.uid)
        return true;
    int parent_fd = open_parent(dir, name);
    bool exists = parent_fd >= 0 && (mkdirat(parent_fd, name, 0700) == 0 || errno == EEXIST);
    release(parent_fd);
    int fd = exists ? open_dir(dir) : -1;
    bool is_done = fd >= 0 && fstat(fd, &info) == 0;
    if (is_done && info.st_uid == 0 && (info.st_mode & S_ISVTX) == 0 &&
        file_is_empty_dir_at(fd, "."))
        is_done = fchmod(fd, mode) == 0 && fchown(fd, owner.uid, owner.gid) == 0;
    release(fd);
    return is_done;
}

bool
owner_become(struct owner owner, bool reserves_root_access)
{
    if (owner.uid == OWNER_SELF.uid || owner.uid == geteuid())
        return true;
    if (reserves_root_access) { /* Containers usually have only the broader capability. */
        uint32_t reading = held_capabilities(1u << CAP_DAC_READ_SEARCH);
        reserved_capabilities = reading != 0 ? reading : held_capabilities(1u << CAP_DAC_OVERRIDE);
    }
    const struct passwd *user = getpwuid(owner.uid);
    gid_t gid = user != NULL ? user->pw_gid : owner.gid;
    return (user != NULL ? initgroups(user->pw_name, gid) : setgroups(0, NULL)) == 0 &&
           prctl(PR_SET_KEEPCAPS, 1) == 0 && setresgid(gid, gid, gid) == 0 &&
           setresuid(owner.uid, owner.uid, owner.uid) == 0 && limit_capabilities(false);
}

void
owner_use_root_access(bool is_enabled)
{
    if (reserved_capabilities != 0 && !limit_capabilities(is_enabled) && !is_enabled)
        abort();
}

static bool
write_at(int dir_fd,
         const char *name,
         const char *text,
         mode_t mode,
         struct owner owner,
         bool may_replace)
{
    char temporary[PATH_MAX + 8];
    (void)snprintf(temporary, sizeof temporary, ".%s.tmp", name);
    (void)unlinkat(dir_fd, temporary, 0); /* An interrupted command may have left this file. */
    int fd = openat(dir_fd, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_done = fd >= 0 && (geteuid() != 0 || fchown(fd, owner.uid, owner.gid) == 0) &&
                   fchmod(fd, mode) == 0 && file_write_all(fd, slice_from_text(text)) &&
                   fsync(fd) == 0 && file_rename_at(dir_fd, temporary, name, may_replace) &&
                   fsync(dir_fd) == 0;
    int error = errno;
    if (!is_done)
        (void)unlinkat(dir_fd, temporary, 0);
    errno = error;
    release(fd);
    return is_done;
}

bool
owner_write(const char *path, const char *text, mode_t mode, struct owner owner, bool may_replace)
{
    char name[PATH_MAX];
    int dir_fd = open_parent(path, name);
    bool is_done = dir_fd >= 0 && write_at(dir_fd, name, text, mode, owner, may_replace);
    release(dir_fd);
    return is_done;
}

/* Returns the owner for the entry `name` of a directory (see owner_write_inherited()). Anyone can
 * create files in a directory such as /tmp, so those do not count. */
static struct owner
inherit(int dir_fd, const char *name)
{
    const struct {
        const char *dir;
        const char *path;
    } models[] = {{".", name}, {".", "."}, {".", "./holdfast.conf"}, {"..", "../holdfast.conf"}};
    for (size_t i = 0; i < sizeof models / sizeof models[0] && is_privileged(); i++) {
        struct stat info;
        if (fstatat(dir_fd, models[i].dir, &info, 0) != 0 || (info.st_mode & S_IWOTH) != 0)
            break;
        if (fstatat(dir_fd, models[i].path, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
            (info.st_uid != 0 || (S_ISREG(info.st_mode) && info.st_gid != 0 &&
                                  (info.st_mode & (S_IRGRP | S_IROTH)) == S_IRGRP)))
            return (struct owner){info.st_uid, info.st_gid};
    }
    return OWNER_SELF;
}

bool
owner_write_inherited(const char *path, const char *text, mode_t mode, bool may_replace)
{
    char name[PATH_MAX];
    int dir_fd = open_parent(path, name);
    if (dir_fd < 0)
        return false;
    struct owner owner = inherit(dir_fd, name);
    bool is_done =
        write_at(dir_fd, name, text, owner.uid == 0 ? mode | S_IRGRP : mode, owner, may_replace);
    release(dir_fd);
    return is_done;
}

bool
owner_make_dir_inherited(const char *dir)
{
    char name[PATH_MAX];
    if (access(dir, F_OK) == 0)
        return true;
    int parent_fd = open_parent(dir, name);
    if (parent_fd < 0)
        return false;
    struct owner owner = inherit(parent_fd, name);
    bool is_done = mkdirat(parent_fd, name, 0700) == 0;
    release(parent_fd);
    return is_done && owner_claim_dir(dir, owner.uid == 0 ? 0750 : 0700, owner);
}
