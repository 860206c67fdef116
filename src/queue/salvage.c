/* Checks whether the corruption in a log entry is limited to message bodies.
 *
 * Only PUBLISH records have their own checksums. However, the CRC of an entry can be
 * combined from the CRCs of its chunks, and each PUBLISH record stores the original CRC
 * of its body. Combining the stored body CRCs with the CRCs of the remaining bytes
 * yields the original entry CRC only if those remaining bytes are intact. */
#include "queue/salvage.h"

#include "base/crc32c.h"
#include "queue/record.h"

bool
entry_has_damaged_bodies(struct slice entry, uint32_t crc)
{
    struct entry_reader reader;
    struct record record;
    enum status status;
    const uint8_t *done = entry.data;
    uint32_t sum = 0;
    bool has_damaged = false;
    if (entry_open(&reader, entry) != ST_OK)
        return false;
    while ((status = entry_next(&reader, &record)) == ST_OK) {
        if (record.type != RECORD_PUBLISH || record.publish.body.size == 0)
            continue;
        struct slice body = record.publish.body;
        sum = crc32c(sum, done, (size_t)(body.data - done));
        sum = crc32c_join(sum, record.publish.fields.body_crc, body.size);
        done = slice_end(body);
        has_damaged = has_damaged || !record_publish_is_intact(&record.publish);
    }
    sum = crc32c(sum, done, (size_t)(slice_end(entry) - done));
    return status == ST_NOTFOUND && has_damaged && sum == crc;
}
