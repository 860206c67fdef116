/* Converts one queue or topic of a backup to an import stream (queue/import.h).
 *
 * The same backup and options always give the same bytes, so an interrupted import can continue at
 * a byte offset. Messages are written in delivery order. Only one paged-out or archived message is
 * in memory at a time. */
#ifndef HF_BACKUP_EXPORT_H
#define HF_BACKUP_EXPORT_H

#include "backup/verify.h"

/* Verifies the backup, and writes the import stream for options->queue to standard output. The
 * stream gives the queue the name options->new_name, unless that is NULL. If options->queue is
 * NULL, writes only the name, a NUL and the header frame of each queue. Prints any error and
 * returns an exit code, like the functions in backup/verify.h. */
int backup_export(const struct backup_options *options);

#endif
