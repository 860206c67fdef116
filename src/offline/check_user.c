/* Selects the node's user from --user, the current user, the systemd unit
 * or the owner of the data directory. */
#include "offline/check_user.h"

#include <errno.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define UNIT       "holdfast.service"
#define LINE_BYTES 1024
#define PATH_BYTES 512

/* The systemd unit directories, in order of precedence. */
static const char *const DIRS[] = {
    "/etc/systemd/system",     "/run/systemd/system", "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system", "/lib/systemd/system",
};
#define DIR_COUNT (sizeof DIRS / sizeof DIRS[0])

static bool
is_same_file(const char *a, const char *b)
{
    struct stat of_a;
    struct stat of_b;
    return stat(a, &of_a) == 0 && stat(b, &of_b) == 0 && of_a.st_dev == of_b.st_dev &&
           of_a.st_ino == of_b.st_ino;
}

static void
read_value(const char *line, const char *key, char *out, int size)
{
    size_t length = strlen(key);
    if (strncmp(line, key, length) == 0)
        (void)snprintf(out, (size_t)size, "%.*s", size - 1, line + length);
}

/* Reads the user and the working directory from a unit or drop-in file, where later
 * lines override earlier lines. Sets *is_ours if the file passes config to --config.
 * Returns false if the file cannot be opened. */
static bool
read_unit(const char *path, const char *config, struct config_user *u, bool *is_ours)
{
    static const char option[] = "--config ";
    char line[LINE_BYTES];
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return false;
    while (fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\r\n")] = '\0';
        read_value(line, "User=", u->name, sizeof u->name);
        read_value(line, "WorkingDirectory=", u->cwd, sizeof u->cwd);
        char *file = strstr(line, option);
        if (file == NULL || line[0] == '#')
            continue;
        file += sizeof option - 1;
        file[strcspn(file, " \t")] = '\0';
        *is_ours = *is_ours || is_same_file(file, config);
    }
    (void)fclose(f);
    return true;
}

/* Reads the unit's drop-in files, such as those that `systemctl edit` creates. */
static void
read_drop_ins(const char *root, const char *config, struct config_user *u, bool *is_ours)
{
    char pattern[PATH_BYTES];
    for (size_t i = DIR_COUNT; i-- > 0;) {
        glob_t found;
        (void)snprintf(pattern, sizeof pattern, "%s%s/" UNIT ".d/*.conf", root, DIRS[i]);
        if (glob(pattern, 0, NULL, &found) != 0)
            continue;
        for (size_t k = 0; k < found.gl_pathc; k++)
            (void)read_unit(found.gl_pathv[k], config, u, is_ours);
        globfree(&found);
    }
}

enum status
config_user_of_unit(const char *root, const char *config, struct config_user *ret_user)
{
    char path[PATH_BYTES];
    struct config_user u = {.name = "root", .cwd = "/"};
    bool is_ours = false;
    size_t i = 0;
    do {
        if (i == DIR_COUNT)
            return ST_NOTFOUND;
        (void)snprintf(path, sizeof path, "%s%s/" UNIT, root, DIRS[i++]);
    } while (!read_unit(path, config, &u, &is_ours));
    read_drop_ins(root, config, &u, &is_ours);
    if (!is_ours)
        return ST_NOTFOUND;
    (void)snprintf(u.reason, sizeof u.reason, "%s", path);
    *ret_user = u;
    return ST_OK;
}

/* Resolves a user name or a numeric user id. A numeric id needs no passwd entry, since
 * containers often have none. */
static bool
find(const char *name, uid_t *ret_uid, gid_t *ret_gid)
{
    char *end = NULL;
    const struct passwd *p = getpwnam(name);
    unsigned long id = strtoul(name, &end, 10);
    bool is_number = name[0] >= '0' && name[0] <= '9' && *end == '\0';
    if (p == NULL && !is_number)
        return false;
    if (p == NULL)
        p = getpwuid((uid_t)id);
    *ret_uid = p != NULL ? p->pw_uid : (uid_t)id;
    *ret_gid = p != NULL ? p->pw_gid : (gid_t)id;
    return true;
}

static void
name_id(uid_t id, struct config_user *u)
{
    const struct passwd *p = getpwuid(id);
    if (p != NULL)
        (void)snprintf(u->name, sizeof u->name, "%s", p->pw_name);
    else
        (void)snprintf(u->name, sizeof u->name, "%u", (unsigned)id);
}

static bool
fail(const char *action, const char *object)
{
    (void)fprintf(stderr, "holdfastd: cannot %s %s: %s\n", action, object, strerror(errno));
    return false;
}

static bool
choose(const struct config *c,
       const char *dir,
       const char *named,
       struct config_user *u,
       struct owner *ret_owner)
{
    memset(u, 0, sizeof *u);
    if (named != NULL) {
        (void)snprintf(u->name, sizeof u->name, "%s", named);
        (void)snprintf(u->reason, sizeof u->reason, "--user");
    } else if (geteuid() != 0 || c == NULL || strcmp(dir, c->data_dir) != 0 ||
               config_user_of_unit("", c->file, u) != ST_OK) {
        if (!owner_of(dir, ret_owner))
            return fail("safely follow the path", dir);
        bool is_self = ret_owner->uid == OWNER_SELF.uid;
        name_id(is_self ? geteuid() : ret_owner->uid, u);
        if (is_self)
            (void)snprintf(u->reason, sizeof u->reason, "the current user%s",
                           geteuid() == 0 ? "; use --user to select another" : "");
        else
            (void)snprintf(u->reason, sizeof u->reason, "the owner of %.400s", dir);
        return true;
    }
    if (find(u->name, &ret_owner->uid, &ret_owner->gid))
        return true;
    (void)fprintf(stderr, "holdfastd: user '%s' does not exist (%s)\n", u->name, u->reason);
    return false;
}

enum status
config_user_become(const struct config *c, const char *named, struct config_user *ret_user)
{
    struct owner owner;
    if (!choose(c, c->data_dir, named, ret_user, &owner))
        return ST_DENIED;
    if (owner_become(owner, false))
        return ST_OK;
    (void)fprintf(stderr, "holdfastd: only root can run the check as user '%s' (%s): %s\n",
                  ret_user->name, ret_user->reason, strerror(errno));
    return ST_DENIED;
}

bool
config_user_find(const struct config *c, const char *dir, struct owner *ret_owner)
{
    struct config_user user;
    return choose(c, dir, NULL, &user, ret_owner);
}

static bool
is_root_only(const char *path)
{
    struct stat info;
    return path != NULL && lstat(path, &info) == 0 && S_ISREG(info.st_mode) && info.st_uid == 0 &&
           (info.st_mode & S_IROTH) == 0 && (info.st_gid == 0 || (info.st_mode & S_IRGRP) == 0);
}

/* Returns true if only root can run the node, although its data may be in another user's checkout
 * or bind mount. That never applies to a node of the systemd unit or with a one-time key file. */
static bool
needs_root(const struct config *c)
{
    struct config_user user;
    return c != NULL && c->one_time_key_file == NULL &&
           (is_root_only(c->tls_key) || is_root_only(c->cluster_key)) &&
           config_user_of_unit("", c->file, &user) != ST_OK;
}

bool
config_user_enter(const struct config *c, const char *dir, bool may_create)
{
    struct config_user user;
    struct owner owner;
    if (!choose(c, dir, NULL, &user, &owner))
        return false;
    if (may_create && !owner_claim_dir(dir, 0700, owner))
        return fail("create", dir);
    if (!owner_become(owner, needs_root(c)))
        return fail("switch to the user", user.name);
    if (owner.uid == OWNER_SELF.uid || access(dir, R_OK | W_OK | X_OK) == 0 || errno != EACCES)
        return true;
    (void)fprintf(stderr,
                  "holdfastd: the node's user %s cannot use %s: run 'chown -R %s: %s', and check "
                  "the directories above it\n",
                  user.name, dir, user.name, dir);
    return false;
}

bool
config_user_enter_node(const struct config *c)
{
    char socket[PATH_MAX];
    struct owner owner;
    (void)snprintf(socket, sizeof socket, "%s", c->control_socket);
    const char *dir = dirname(socket);
    if (!config_user_find(c, c->data_dir, &owner))
        return false;
    if (strncmp(dir, "/run/", 5) == 0 && access(dir, F_OK) != 0 &&
        !owner_claim_dir(dir, 0750, owner))
        return fail("create", dir);
    return config_user_enter(c, c->data_dir, c->is_auto_init);
}
