/* Determines whether a log entry that is corrupt on disk can still be applied. */
#ifndef HF_QUEUE_SALVAGE_H
#define HF_QUEUE_SALVAGE_H

#include "base/bytes.h"

#include <stdbool.h>

/* Returns true if the only corruption in entry is in the message bodies of PUBLISH and PAGE_IN
 * records. crc is the CRC-32C that the entry had when it was written. Such an entry can be applied.
 * The affected messages get is_damaged, and the leader dead-letters them. */
bool entry_has_damaged_bodies(struct slice entry, uint32_t crc);

#endif
