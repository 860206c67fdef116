/* Keeps root from leaving files that the service's user cannot open.
 *
 * A command that changes a data directory first becomes its owner, and so has no privilege that
 * the directory's contents could misuse. A command that writes single files, such as
 * certificates, sets their owner through the descriptor of a file that it has just created.
 *
 * For root, every function follows another user's symbolic link only to a directory of that
 * user, and otherwise fails with EACCES. For other users, no function changes an owner. All of
 * them return false with errno set if they fail. If root cannot switch users, as in some
 * containers, it sets only an owner that the caller names. */
#ifndef HF_BASE_USER_OWNER_H
#define HF_BASE_USER_OWNER_H

#include "base/bytes.h"

#include <sys/types.h>

struct owner {
    uid_t uid;
    gid_t gid;
};

/* Stands for the user and the group of this process. */
#define OWNER_SELF ((struct owner){(uid_t)-1, (gid_t)-1})

/* Returns the owner of dir. If dir is missing or belongs to root, returns the owner of its parent,
 * who could replace dir at any time. The result is OWNER_SELF if that is root too, or if this
 * process does not run as root. */
bool owner_of(const char *dir, struct owner *ret_owner) MUST_USE;

/* Creates dir if it is missing, and gives it to `owner` if it is empty and belongs to root, as a
 * newly mounted disk does. Does nothing for OWNER_SELF. */
bool owner_claim_dir(const char *dir, mode_t mode, struct owner owner) MUST_USE;

/* Permanently switches the process to `owner` and that user's groups. Like the systemd unit, the
 * process may still bind privileged ports. Call it before starting a thread. */
bool owner_become(struct owner owner, bool reserves_root_access) MUST_USE;

/* Lets the calling thread read root's files, or ends that. Does nothing unless owner_become() has
 * reserved that access. While it is enabled, the thread must only load TLS files. */
void owner_use_root_access(bool is_enabled);

/* Writes a file atomically and durably. Fails with EEXIST if the file exists, unless may_replace
 * is true. */
bool owner_write(
    const char *path, const char *text, mode_t mode, struct owner owner, bool may_replace) MUST_USE;

/* Works like owner_write() for a file that a node may have to read. The file gets the owner and
 * the group of the first of these that does not belong to root alone: the file that it replaces,
 * its directory, and holdfast.conf in that directory or its parent. If that gives the file only
 * to a group, the group may read it. */
bool
owner_write_inherited(const char *path, const char *text, mode_t mode, bool may_replace) MUST_USE;

/* Creates a directory for owner_write_inherited(), under the same rule, unless it exists. */
bool owner_make_dir_inherited(const char *dir) MUST_USE;

#endif
