/* A node needs a copy of the backup, because it verifies all of it before the restore writes
 * anything. The copy has no name, so no interruption can leave it behind. */
#include "ctl/commands/setup/setup_backup.h"

#include "base/file.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/transport/holdfastd.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COPY_BYTES 65536

/* Verifies the backup, or restores it if config is not NULL. Appends the JSON summary to out. */
static enum ctl_exit
run(const struct options *o,
    const char *path,
    const char *config,
    const char *key,
    struct bytes *out)
{
    char key_path[SETUP_NAME_BYTES];
    int fd = setup_share(key, key_path);
    if (fd < 0)
        return ctl_fail_file(o, "a temporary file");
    const char *action = config != NULL ? "--restore" : "--backup-check";
    const char *name = strcmp(path, "-") == 0 ? "the backup" : path;
    const char *arguments[DAEMON_ARGUMENTS_MAX] = {
        "holdfastd", action,   path,
        "--name",    name,     "--key-file",
        key_path,    "--json", config != NULL ? "--config" : NULL,
        config};
    enum ctl_exit code = daemon_run(o, arguments, out);
    (void)close(fd);
    return code;
}

enum ctl_exit
setup_backup_verify(const struct options *o,
                    const char *path,
                    const char *key,
                    struct setup_backup *ret_backup)
{
    char cluster[33] = "";
    struct bytes out = {0};
    struct json_object s;
    json_object_init(&s);
    enum ctl_exit code = run(o, path, NULL, key, &out);
    if (code == CTL_DONE && (!reply_parse(slice_of(out.data, out.size), &s) ||
                             !reply_copy_text(&s, "cluster", cluster, sizeof cluster)))
        code = ctl_fail(o, CTL_FAILED, "cannot parse the output of holdfastd");
    if (code == CTL_DONE && !reply_bool(&s, "all_queues"))
        code = ctl_fail(o, CTL_REFUSED,
                        "the backup has only one queue and no access keys: use a backup of the "
                        "entire cluster, or 'queue restore'");
    *ret_backup = (struct setup_backup){.time_ms = reply_u64(&s, "time_ms"),
                                        .messages = reply_u64(&s, "messages"),
                                        .accepts_key = reply_bool(&s, "accepts_admin_key")};
    ret_backup->gets_new_key = !ret_backup->accepts_key && reply_bool(&s, "has_room_for_key");
    (void)snprintf(ret_backup->id, sizeof ret_backup->id,
                   "%s-%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIx64, cluster,
                   reply_u64(&s, "index"), ret_backup->time_ms, reply_u64(&s, "size_bytes"),
                   reply_u64(&s, "snapshot_crc"));
    json_object_fini(&s);
    bytes_fini(&out);
    return code;
}

static enum ctl_exit
copy_to_input(const struct options *o, FILE *from, const char *dir)
{
    char path[PATH_MAX];
    uint8_t buffer[COPY_BYTES];
    const char *chosen = getenv("TMPDIR");
    (void)snprintf(path, sizeof path, "%s", chosen != NULL && chosen[0] == '/' ? chosen : dir);
    char *existing = path;
    while (strlen(existing) > 1 && access(existing, F_OK) != 0)
        existing = dirname(existing);
    int fd = open(existing, O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
    bool is_copied = fd >= 0;
    for (size_t size; is_copied && (size = fread(buffer, 1, sizeof buffer, from)) > 0;)
        is_copied = file_write_all(fd, slice_of(buffer, size));
    is_copied = is_copied && lseek(fd, 0, SEEK_SET) == 0 && dup2(fd, STDIN_FILENO) >= 0;
    int error = errno;
    if (fd > STDIN_FILENO)
        (void)close(fd);
    return is_copied ? CTL_DONE
                     : ctl_fail(o, CTL_FAILED,
                                "cannot keep a temporary copy of the backup in %s (%s): set TMPDIR "
                                "to another directory",
                                existing, strerror(error));
}

enum ctl_exit
setup_backup_receive(const struct options *o, const struct bundle *b, FILE *from, const char *dir)
{
    struct setup_backup backup;
    if (b->text[BUNDLE_ADMIN_KEY][0] == '\0')
        return ctl_fail(o, CTL_USAGE,
                        "this copy of the bundle was installed before: copy it again");
    if (ungetc(getc(from), from) == EOF)
        return ctl_fail(
            o, CTL_USAGE,
            "the backup must follow this bundle: use 'cat %s.bundle BACKUP | holdfastctl setup "
            "install -'. If the cluster runs already, get a new bundle from 'setup invite'",
            b->self.host);
    enum ctl_exit code = copy_to_input(o, from, dir);
    if (code == CTL_DONE)
        code = setup_backup_verify(o, "-", b->text[BUNDLE_ADMIN_KEY], &backup);
    if (code == CTL_DONE && strcmp(backup.id, b->text[BUNDLE_BACKUP]) != 0)
        code = ctl_fail(o, CTL_REFUSED,
                        "the bundle is for another backup: give every node the backup that 'setup "
                        "restore' has read");
    return code;
}

enum ctl_exit
setup_backup_restore(const struct options *o, const char *config, const char *key)
{
    struct bytes out = {0};
    enum ctl_exit code = lseek(STDIN_FILENO, 0, SEEK_SET) == 0
                             ? run(o, "-", config, key, &out)
                             : ctl_fail_file(o, "the copy of the backup");
    bytes_fini(&out);
    return code;
}
