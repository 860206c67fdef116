/* Keeps the file split-DATE, with which a node remembers that its history was replaced. Only an
 * operator deletes it. */
#include "raft/disk/internal.h"

#include <dirent.h>

#define SPLIT_PREFIX "split-"

bool
disk_record_split(struct disk *d, const char *reason)
{
    char name[DISK_QUARANTINE_NAME_BYTES];
    disk_make_dated_name(d, SPLIT_PREFIX, name);
    return disk_write_reason(d, d->dir_fd, name,
                             "This node serves no clients until this file is deleted.",
                             reason) == 0;
}

enum status
disk_find_split(const struct disk *d)
{
    enum status st = ST_NOTFOUND;
    DIR *dir = disk_open_listing(d->dir_fd, ".");
    const struct dirent *entry;
    int64_t at;
    if (dir == nullptr)
        return ST_IO;
    while (st != ST_OK && (entry = readdir(dir)) != nullptr)
        if (disk_parse_dated_name(entry->d_name, SPLIT_PREFIX, &at))
            st = ST_OK;
    closedir(dir);
    return st;
}
