/* Defines the optional archive section of a backup file.
 *
 * The section follows the backup's end record. It contains the topic archive segments
 * as the node had them shortly after it took the snapshot. holdfast-files(5) gives the
 * byte layout. */
#ifndef HF_BACKUP_ARCHIVE_FORMAT_H
#define HF_BACKUP_ARCHIVE_FORMAT_H

#include "store/job.h"

#define BACKUP_ARCHIVE_HEADER_BYTES 16
#define BACKUP_SEGMENT_HEADER_BYTES 24

/* Encodes the header of an archive section that has count segments. */
void backup_archive_header_put(uint8_t out[BACKUP_ARCHIVE_HEADER_BYTES],
                               uint32_t count);
/* Encodes the header that precedes the data of one segment. */
void backup_segment_header_put(uint8_t out[BACKUP_SEGMENT_HEADER_BYTES],
                               const struct listed_segment *s);

/* Decodes the header of the archive section and returns its number of segments in
 * ret_count. Returns false if the magic string or the checksum is wrong. */
bool backup_archive_header_get(const uint8_t in[BACKUP_ARCHIVE_HEADER_BYTES],
                               uint32_t *ret_count) MUST_USE;

/* Decodes a segment header. Returns false if the checksum is wrong or the size is out
 * of range.
 *
 * If the topic number is 0, the segment was deleted while the backup was being taken,
 * and the caller must skip its data. */
bool backup_segment_header_get(const uint8_t in[BACKUP_SEGMENT_HEADER_BYTES],
                               struct listed_segment *ret_segment) MUST_USE;

#endif
