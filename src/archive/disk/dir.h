/* Folder: the archive files of a data directory, in archive/ there. It is made with the
 * first file.
 *
 * Each operation opens its file and closes it again. Operations are large and few, so that
 * costs little; any number of topics need one descriptor, a file that an operator has
 * replaced is seen at once, and any thread may read. */
#ifndef HF_ARCHIVE_DISK_DIR_H
#define HF_ARCHIVE_DISK_DIR_H

#include "archive/files.h"

/* Borrows data_dir for as long as the table is used. */
struct archive_files archive_dir(const char *data_dir);
bool archive_dir_exists(const char *data_dir);

#endif
