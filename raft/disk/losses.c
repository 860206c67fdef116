/* Tracks the evidence that the cluster may have lost confirmed changes.
 *
 * The evidence consists of the directories quarantine-DATE/, and of the files loss-DATE for events
 * that quarantine nothing. Only an operator deletes it, so it outlasts restarts and failovers.
 *
 * No quarantine appears while the data directory is open. After the start, the directory is
 * therefore listed only when its newest evidence changes. */
#include "raft/disk/internal.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define LOSS_PREFIX "loss-"

/* Copies the reason from a file that disk_write_reason() has written. */
static void
read_reason(const struct disk *d, const char *name, struct disk_losses *l)
{
    char file[DISK_QUARANTINE_NAME_BYTES + sizeof "/reason"];
    char text[DISK_REASON_FILE_BYTES];
    snprintf(file, sizeof file, "%s%s", name, l->is_quarantine ? "/reason" : "");
    int fd = openat(d->dir_fd, file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : pread(fd, text, sizeof text - 1, 0);
    disk_close_fd(fd);
    text[size > 0 ? size : 0] = 0;
    const char *reason = strstr(text, DISK_REASON_LABEL);
    reason = reason != NULL ? reason + strlen(DISK_REASON_LABEL) : "the reason was not recorded";
    snprintf(l->reason, sizeof l->reason, "%.*s", (int)strcspn(reason, "\n"), reason);
}

void
disk_list_losses(struct disk *d)
{
    struct disk_losses l = {.count = 0};
    DIR *dir = disk_open_listing(d->dir_fd, ".");
    const struct dirent *entry;
    if (dir == NULL)
        return;
    while ((entry = readdir(dir)) != NULL) {
        int64_t at;
        const char *name = entry->d_name;
        bool is_quarantine = disk_quarantine_parse(name, &at);
        if (strlen(name) >= sizeof l.name ||
            !(is_quarantine || disk_parse_dated_name(name, LOSS_PREFIX, &at)) || at <= 0)
            continue;
        l.count++;
        if (at < l.at_secs || (at == l.at_secs && strcmp(name, l.name) < 0))
            continue;
        l.at_secs = at;
        l.is_quarantine = is_quarantine;
        memcpy(l.name, name, strlen(name) + 1);
    }
    closedir(dir);
    if (l.count > 0)
        read_reason(d, l.name, &l);
    d->losses = l;
}

void
disk_record_loss(struct disk *d, const char *reason)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    disk_make_dated_name(d, LOSS_PREFIX, name);
    if (disk_write_reason(d, d->dir_fd, name, "Confirmed changes may have been lost.", reason) ==
        0) {
        disk_list_losses(d);
        return;
    }
    d->losses = (struct disk_losses){.count = d->losses.count + 1, .at_secs = time(NULL)};
    snprintf(d->losses.reason, sizeof d->losses.reason, "%s", reason);
}

const struct disk_losses *
disk_losses(const struct disk *d)
{
    return &d->losses;
}

void
disk_refresh_losses(struct disk *d)
{
    if (d->losses.name[0] != 0 && faccessat(d->dir_fd, d->losses.name, F_OK, 0) != 0)
        disk_list_losses(d);
}
