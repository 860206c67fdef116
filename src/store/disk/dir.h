/* Stores segment files in the archive/ or backlog/ subdirectory of a data directory. The
 * subdirectory is created when the first file is written.
 *
 * Each operation opens and closes its file, which is cheap because operations are large
 * and infrequent. As a result, any number of segments need only one descriptor, a file
 * that an operator replaces is used immediately, and any thread may read. */
#ifndef HF_STORE_DISK_DIR_H
#define HF_STORE_DISK_DIR_H

#include "store/files.h"

/* Returns the file operations for a store in data_dir, which is borrowed for as long as
 * they are used. */
struct store_files store_dir(const char *data_dir, enum store_kind kind);

/* Like store_dir(), but times each read, write and fsync of a file with watch, which is borrowed.
 * Only one thread may use the result. The other operations can take long on a healthy disk, so only
 * STORAGE_STALLED_MS (replica/storage.h) applies to them. */
struct store_files
store_dir_timed(const char *data_dir, enum store_kind kind, struct io_watch *watch);

/* Returns true if data_dir has the store's subdirectory. */
bool store_dir_exists(const char *data_dir, enum store_kind kind);

/* Returns the name of the log event for a failed system call of the store. */
const char *store_dir_failed_event(enum store_kind kind);

#endif
