/* Reads and creates small files in one call, and checks for empty directories. */
#ifndef HF_BASE_FILE_H
#define HF_BASE_FILE_H

#include "base/bytes.h"

#include <limits.h>

/* Appends the contents of a file to out. Returns ST_RANGE if the file is longer than
 * max_bytes, or ST_IO with errno set. */
enum status file_read(const char *path, size_t max_bytes, struct bytes *out) MUST_USE;
/* Creates a file with mode 0600, writes text and calls fsync. Returns ST_EXISTS without
 * a change if the path exists. Returns ST_IO with errno set on other errors, and
 * removes the partial file. */
enum status file_create(const char *path, struct slice text) MUST_USE;
/* Returns true if path does not exist or is an empty directory. The entry lost+found is
 * ignored, so that the root of a new volume counts as empty. Returns false if path cannot
 * be opened as a directory for another reason. */
bool file_is_empty_dir(const char *path);
/* Works like file_is_empty_dir() for a path that is relative to the directory dir_fd. */
bool file_is_empty_dir_at(int dir_fd, const char *path);
/* Writes all of text to fd. Returns false with errno set on failure. */
bool file_write_all(int fd, struct slice text) MUST_USE;
/* Renames a file. Both paths are relative to the directory dir_fd. Returns false with errno set on
 * failure, which is EEXIST if `to` exists and may_replace is false. */
bool file_rename_at(int dir_fd, const char *from, const char *to, bool may_replace) MUST_USE;

/* Returns the path of the named program in the installation or build tree of the running one,
 * stored in `buffer`. If it is not there, returns `name`, for a search on PATH. */
const char *file_find_program(const char *name, char buffer[PATH_MAX]);

#endif
