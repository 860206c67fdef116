/* CRC-32C (Castagnoli, RFC 3720 B.4) for log records, entries, frames and snapshots.
 * The checksum of "123456789" is 0xe3069283. Thread-safe. */
#ifndef HF_BASE_CRC32C_H
#define HF_BASE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Extends crc over size bytes. Pass 0 to start a new checksum. */
uint32_t crc32c(uint32_t crc, const void *data, size_t size);
/* Returns the checksum of two concatenated blocks, given the checksum of each block and
 * the size of the second. */
uint32_t crc32c_join(uint32_t first, uint32_t second, size_t second_size);

#endif
