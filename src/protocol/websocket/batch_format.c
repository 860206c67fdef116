/* Writes the header of a batch and the results of a client's publishes and acks. */
#include "protocol/websocket/batch.h"

#include "protocol/websocket/reason.h"

#include <string.h>

void
ws_batch_begin(struct bytes *out, enum ws_batch_kind kind)
{
    uint8_t *header = bytes_extend(out, WS_BATCH_HEADER_BYTES);
    header[0] = (uint8_t)kind;
    put_u16(header + 1, 0);
}

static void
put_confirm(const struct client_batch_entry *entry,
            unsigned code,
            bool confirms_started,
            struct bytes *out)
{
    if (code == 0) {
        uint8_t *at = bytes_extend(out, sizeof(uint16_t) + UUID_SIZE);
        bool is_unknown = entry->outcome == PUBLISH_JOB_REPLACED_STARTED && !confirms_started;
        put_u16(at, is_unknown ? PUBLISH_JOB_REPLACED : entry->outcome);
        memcpy(at + sizeof(uint16_t), entry->id.b, UUID_SIZE);
        return;
    }
    char text[FAILURE_TEXT_BYTES];
    struct slice reason = slice_from_text(
        code == FAILURE_DELAY ? REASON_EXTENDED_DELAY : failure_describe(code, &entry->late, text));
    bytes_put_u16(out, (uint16_t)code);
    bytes_put_u16(out, (uint16_t)reason.size);
    bytes_put_slice(out, reason);
}

void
ws_batch_add_results(const struct request *r, bool confirms_started, struct bytes *results)
{
    const struct client_batch *batch = r->batch;
    bool has_publishes = batch->publishes != NULL;
    if (results->size == 0)
        ws_batch_begin(results, has_publishes ? WS_BATCH_CONFIRMS : WS_BATCH_ACK_RESULTS);
    ws_batch_count(results->data, batch->count);
    for (uint32_t i = 0; i < batch->count; i++) {
        if (has_publishes)
            put_confirm(&batch->entries[i], client_batch_code(r, i), confirms_started, results);
        else
            bytes_put_u16(results, (uint16_t)client_batch_code(r, i));
    }
}
