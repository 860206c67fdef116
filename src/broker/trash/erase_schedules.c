/* Compares a schedule as the message that it would publish. */
#include "broker/trash/erase_schedules.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/operator/match.h"
#include "queue/trash/definition.h"

static bool
schedule_matches(const struct broker *b,
                 const struct queue *bin,
                 const struct schedule_definition *d,
                 const struct message_match *match)
{
    struct bytes contents = {};
    bytes_put_slice(&contents, d->body);
    bytes_put_slice(&contents, d->key);
    bytes_put_slice(&contents, d->attributes);
    struct message m = {
        .queue = (struct queue *)(uintptr_t)bin,
        .body = blob_copy(slice_of(contents.data, contents.size)),
        .fields = {.type = BODY_TEXT,
                   .body_size = (uint32_t)d->body.size,
                   .key_size = (uint8_t)d->key.size,
                   .attributes_size = (uint32_t)d->attributes.size,
                   .attributes_kind = d->attributes.size > 0 ? ATTRIBUTES_JSON : ATTRIBUTES_NONE},
    };
    bool is_match = match_message(b, match, &m);
    blob_put(m.body);
    bytes_fini(&contents);
    return is_match;
}

uint64_t
trash_erase_schedules(struct broker *b,
                      const struct queue *bin,
                      struct slice key,
                      const struct message_match *match,
                      bool is_dry)
{
    struct bytes removed = {};
    work_charge(b, bin_definition_bytes(bin) / WORK_STEP_BYTES);
    DEFINITION_FOREACH(each, bin)
    {
        const struct schedule_definition *d = &each.part.schedule.definition;
        if (each.part.kind == PART_SCHEDULE && (key.size == 0 || slice_equal(key, d->key)) &&
            schedule_matches(b, bin, d, match))
            bytes_put_u32(&removed, each.count - 1);
    }
    uint64_t count = removed.size / sizeof(uint32_t);
    if (count > 0 && !is_dry) {
        batch_pin(b);
        audit_trash_delete(b, bin, 0);
        batch_apply(b, NULL, true,
                    &(struct record){.type = RECORD_BIN_EDIT,
                                     .queue = bin->number,
                                     .bin_edit.removed = slice_of(removed.data, removed.size)});
        batch_unpin(b);
    }
    bytes_fini(&removed);
    return count;
}
