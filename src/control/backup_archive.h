/* The archives in a backup: a part of its own after the backup's end, with the segments
 * as the node had them a moment after its snapshot (bytes: man/holdfast-files.5). */
#ifndef HF_CONTROL_BACKUP_ARCHIVE_H
#define HF_CONTROL_BACKUP_ARCHIVE_H

#include "archive/job.h"

#define BACKUP_ARCHIVE_HEAD_BYTES 16
#define BACKUP_SEGMENT_HEAD_BYTES 24

struct command;

/* False: it is none, or damaged. A segment of topic 0 was dropped while the backup was
 * taken, and its bytes mean nothing. */
bool backup_archive_head_get(const uint8_t in[BACKUP_ARCHIVE_HEAD_BYTES],
                             uint32_t *ret_count) MUST_USE;
bool backup_segment_head_get(const uint8_t in[BACKUP_SEGMENT_HEAD_BYTES],
                             struct listed_segment *ret_segment) MUST_USE;

/* The command `backup archive [--queue NAME]`: answers with that part as a stream. */
void backup_archive_run(struct command *command);

#endif
