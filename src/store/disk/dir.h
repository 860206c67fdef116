/* Stores archive files in the archive/ subdirectory of a data directory. The
 * subdirectory is created when the first file is written.
 *
 * Each operation opens and closes its file, which is cheap because operations are large
 * and infrequent. As a result, any number of topics need only one descriptor, a file
 * that an operator replaces is used immediately, and any thread may read. */
#ifndef HF_STORE_DISK_DIR_H
#define HF_STORE_DISK_DIR_H

#include "store/files.h"

/* Returns the file operations for data_dir, which is borrowed for as long as they are
 * used. */
struct store_files store_dir(const char *data_dir);

/* Returns true if data_dir has an archive directory. */
bool store_dir_exists(const char *data_dir);

#endif
