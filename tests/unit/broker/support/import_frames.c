/* Encodes the frames of an import for tests. */
#include "tests/unit/broker/support/import_frames.h"

#include "base/crc32c.h"
#include "base/minmax.h"
#include "queue/record/record.h"

struct uuid
past_id(uint16_t number)
{
    return uuid7_make(PAST_MS, number, number);
}

struct message_fields
fields_of_empty_body(uint64_t received_ms)
{
    struct message_fields fields = message_fields_default();
    fields.received_ms = received_ms;
    fields.body_crc = crc32c(0, "", 0);
    return fields;
}

void
put_message_in(struct bytes *frames, struct import_frame frame, struct message m)
{
    struct queue source = {.number = 1};
    struct bytes stored = {0};
    m.fields = fields_of_empty_body(PAST_MS);
    m.ready_ms = PAST_MS;
    m.queue = &source;
    m.body = blob_copy(slice_from_text(""));
    m.state = MESSAGE_WAITING;
    (void)stored_message_put(&stored, &m, 0, 0, 0);
    frame.message.stored.encoded = slice_of(stored.data, stored.size);
    import_frame_put(frames, &frame);
    bytes_fini(&stored);
    blob_put(m.body);
}

void
put_position(struct bytes *frames, uint64_t sequence, uint64_t last_ms)
{
    import_frame_put(
        frames, &(struct import_frame){.type = IMPORT_POSITION,
                                       .position = {sequence, last_ms, min_u64(last_ms, PAST_MS)}});
}

void
put_archived(struct bytes *frames, uint64_t sequence, uint16_t id_number, uint64_t received_ms)
{
    uint8_t envelope[ENVELOPE_HEADER_BYTES] = {0};
    struct bytes encoded = {0};
    struct import_frame frame = {.type = IMPORT_ARCHIVED};
    struct record record = {.type = RECORD_PUBLISH,
                            .queue = 1,
                            .publish = {.id = past_id(id_number),
                                        .fields = fields_of_empty_body(received_ms),
                                        .envelope = slice_of(envelope, sizeof envelope),
                                        .location.is_archived = true}};
    put_u64(envelope, sequence);
    record.publish.fields.envelope_size = sizeof envelope;
    entry_begin(&encoded, FORMAT_VERSION_CURRENT, 0);
    entry_add(&encoded, &record);
    frame.archived.encoded =
        slice_of(encoded.data + ENTRY_HEADER_BYTES, encoded.size - ENTRY_HEADER_BYTES);
    import_frame_put(frames, &frame);
    bytes_fini(&encoded);
}

void
put_binding(struct bytes *frames, uint64_t from_ms)
{
    import_frame_put(frames, &(struct import_frame){.type = IMPORT_BINDING,
                                                    .name = slice_from_text(TOPIC),
                                                    .binding = {.queue = slice_from_text("demo"),
                                                                .id.b[UUID_SIZE - 1] = 1},
                                                    .topic.backup_ms = from_ms});
}
