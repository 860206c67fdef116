/* Checks whether the corruption in a log entry is limited to message bodies.
 *
 * Only the messages in PUBLISH and PAGE_IN records have their own checksums. However, the CRC of an
 * entry can be combined from the CRCs of its chunks, and each such message stores the original CRC
 * of its body. Combining the stored body CRCs with the CRCs of the remaining bytes yields the
 * original entry CRC only if those remaining bytes are intact. */
#include "queue/record/salvage.h"

#include "base/crc32c.h"
#include "queue/backlog/stored_message.h"

/* The checksum that an entry would have with intact bodies, computed up to `done`. */
struct original_crc {
    const uint8_t *done;
    uint32_t crc;
    bool has_damaged;
};

static void
add_body(struct original_crc *original, struct slice body, uint32_t body_crc)
{
    if (body.size == 0)
        return;
    original->crc = crc32c(original->crc, original->done, (size_t)(body.data - original->done));
    original->crc = crc32c_join(original->crc, body_crc, body.size);
    original->done = slice_end(body);
    if (crc32c(0, body.data, body.size) != body_crc)
        original->has_damaged = true;
}

static void
add_paged_in_bodies(struct original_crc *original, const struct record_page_in *page)
{
    struct stored_message stored;
    struct slice rest = page->messages;
    while (stored_message_next(&rest, page->segment, &stored) == ST_OK)
        add_body(original, stored.body, stored.message.fields.body_crc);
}

bool
entry_has_damaged_bodies(struct slice entry, uint32_t crc)
{
    struct entry_reader reader;
    struct record record;
    enum status status;
    struct original_crc original = {.done = entry.data};
    if (entry_open(&reader, entry) != ST_OK)
        return false;
    while ((status = entry_next(&reader, &record)) == ST_OK) {
        if (record.type == RECORD_PUBLISH)
            add_body(&original, record.publish.body, record.publish.fields.body_crc);
        else if (record.type == RECORD_PAGE_IN)
            add_paged_in_bodies(&original, &record.page_in);
    }
    size_t rest_bytes = (size_t)(slice_end(entry) - original.done);
    return status == ST_NOTFOUND && original.has_damaged &&
           crc32c(original.crc, original.done, rest_bytes) == crc;
}
