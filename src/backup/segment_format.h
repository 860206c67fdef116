/* Defines the segment sections of a backup file.
 *
 * Up to two sections follow the backup's end record, in this order:
 *
 * 1. The backlog section contains the backlog segments exactly as the snapshot lists them.
 *    A backup needs it if its snapshot lists any.
 * 2. The archive section contains the archive segments that a subscription has yet to read, or
 *    all of them if the file header says so.
 *
 * Both sections have the same layout, which holdfast-files(5) gives. */
#ifndef HF_BACKUP_SEGMENT_FORMAT_H
#define HF_BACKUP_SEGMENT_FORMAT_H

#include "store/job.h"

#define BACKUP_SECTION_HEADER_BYTES 16
#define BACKUP_SEGMENT_HEADER_BYTES 28

/* Encodes the header of a section that has `count` segments of the given store. */
void backup_section_header_put(uint8_t out[BACKUP_SECTION_HEADER_BYTES],
                               enum store_kind kind,
                               uint32_t count);
/* Encodes the header that precedes the data of one segment. */
void backup_segment_header_put(uint8_t out[BACKUP_SEGMENT_HEADER_BYTES],
                               const struct listed_segment *s);

/* Decodes the header of a section, and returns its store in ret_kind and its number of
 * segments in ret_count. Returns false if the magic string or the checksum is wrong. */
bool backup_section_header_get(const uint8_t in[BACKUP_SECTION_HEADER_BYTES],
                               enum store_kind *ret_kind,
                               uint32_t *ret_count) MUST_USE;

/* Decodes a segment header. Returns false if the checksum is wrong or the size is out
 * of range. */
bool backup_segment_header_get(const uint8_t in[BACKUP_SEGMENT_HEADER_BYTES],
                               struct listed_segment *ret_segment) MUST_USE;

#endif
