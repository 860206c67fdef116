/* Implements the steps of store/copy_worker.h in a data directory:
 *
 *   is-complete     the mark, which is an empty file
 *   complete-DATE/  the kept copy, which has the layout of a data directory
 *   keeping/        a copy that is being created or deleted, and that is never used
 *
 * The copy has hard links to the snapshots and to the archive and backlog files, whose committed bytes
 * never change. The log and the meta files change in place, so they are copied. */
#ifndef HF_STORE_DISK_COMPLETE_DIR_H
#define HF_STORE_DISK_COMPLETE_DIR_H

#include "store/copy_worker.h"

/* The size of a name such as "complete-20270109T115534Z", including the NUL. */
#define COMPLETE_DIR_NAME_BYTES 32

/* Writes the name of the copy that is complete as of a cluster time. */
void complete_dir_name(uint64_t as_of_ms, char ret_name[COMPLETE_DIR_NAME_BYTES]);

/* Returns the time of the newest kept copy, rounded down to a second, or 0 if there is none. */
uint64_t complete_dir_find(const char *data_dir);

/* Returns true if the data directory has the mark. */
bool complete_dir_is_marked(const char *data_dir);

/* Deletes the remains of an interrupted step. Call it when the data directory has been locked. */
void complete_dir_clean(const char *data_dir);

/* Performs a step, which blocks. Logs the cause of a failure, and returns ST_FULL or ST_IO. */
enum status complete_dir_run(const char *data_dir, enum copy_step step, uint64_t as_of_ms) MUST_USE;

#endif
