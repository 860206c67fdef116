/* The archives in a backup: a part of its own after the backup's end, with the segments
 * as the node had them a moment after its snapshot (bytes: man/holdfast-files.5). */
#ifndef HF_BACKUP_ARCHIVE_FORMAT_H
#define HF_BACKUP_ARCHIVE_FORMAT_H

#include "archive/job.h"

#define BACKUP_ARCHIVE_HEADER_BYTES 16
#define BACKUP_SEGMENT_HEADER_BYTES 24

/* Encodes the header of an archive section that has count segments. */
void backup_archive_header_put(uint8_t out[BACKUP_ARCHIVE_HEADER_BYTES],
                               uint32_t count);
/* Encodes the header that precedes the data of one segment. */
void backup_segment_header_put(uint8_t out[BACKUP_SEGMENT_HEADER_BYTES],
                               const struct listed_segment *s);

/* False: it is none, or damaged. A segment of topic 0 was dropped while the backup was
 * taken, and its bytes mean nothing. */
bool backup_archive_header_get(const uint8_t in[BACKUP_ARCHIVE_HEADER_BYTES],
                               uint32_t *ret_count) MUST_USE;
bool backup_segment_header_get(const uint8_t in[BACKUP_SEGMENT_HEADER_BYTES],
                               struct listed_segment *ret_segment) MUST_USE;

#endif
