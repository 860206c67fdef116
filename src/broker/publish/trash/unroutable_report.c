/* A bin's note is renewed at most once a second, so a flood adds few records. */
#include "broker/publish/trash/unroutable_report.h"

#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "filter/bindings.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/ended_routes.h"

#include <string.h>

#define NOTE_EVERY_MS 1000

static bool
contains_uuid(struct slice text)
{
    struct uuid id;
    for (size_t at = 0; at + UUID_TEXT_SIZE <= text.size; at++)
        if (uuid_parse(slice_of(text.data + at, UUID_TEXT_SIZE), &id) == ST_OK)
            return true;
    return false;
}

/* Recognizes a reply whose queue has ended before this node started. Servers and frameworks generate
 * the names of such queues, so nobody can have mistyped them. */
static bool
has_generated_address(struct filter_view *view)
{
    const struct slice key = bindings_routing_key(view);
    if (slice_begins_with(key, "amq.gen") || slice_begins_with(key, "spring.gen-") ||
        slice_begins_with(key, DIRECT_REPLY_NAME))
        return true;
    return bindings_is_reply(view) && contains_uuid(key);
}

bool
unroutable_is_late(const struct state *s,
                   uint64_t exchange,
                   struct slice name,
                   struct filter_view *view)
{
    return ended_routes_have(s, exchange, exchange == 0 ? name : bindings_routing_key(view)) ||
           has_generated_address(view);
}

static bool
is_in_series(const struct queue *bin, uint64_t now_ms)
{
    const uint64_t last_ms = bin_notes(bin)->unroutable_ms;
    return last_ms != 0 && now_ms < last_ms + UNROUTABLE_SERIES_MS;
}

bool
unroutable_is_reported(const struct queue *bin, uint64_t now_ms)
{
    if (!is_in_series(bin, now_ms))
        return false;
    const struct queue *source =
        state_queue_by_name(bin->state, slice_from_text(bin->bin->source_name));
    return source == NULL || source->topic == NULL || source->settings[SETTING_EXPECT_DROPS] == 0;
}

static bool
source_is_in_series(const struct broker *b, const struct queue *bin)
{
    if (is_in_series(bin, b->clock.time_ms))
        return true;
    work_charge(b, b->state->trash.bins.count * WORK_VISIT_STEPS / 8);
    BIN_FOREACH (other, b->state)
        if (is_in_series(other, b->clock.time_ms) &&
            strcmp(other->bin->source_name, bin->bin->source_name) == 0)
            return true;
    return false;
}

void
unroutable_report(struct broker *b, const struct queue *bin, struct slice key)
{
    const uint64_t last_ms = bin_notes(bin)->unroutable_ms;
    if (!trash_keeps_notes(b->state) ||
        (last_ms != 0 && b->clock.time_ms < last_ms + NOTE_EVERY_MS))
        return;
    if (!source_is_in_series(b, bin))
        notify_unroutable_bin(b, bin);
    key.size = min_u64(key.size, UINT8_MAX);
    batch_apply(b, NULL, true,
                &(struct record){.type = RECORD_BIN_NOTE,
                                 .queue = bin->number,
                                 .bin_note = {BIN_NOTE_UNROUTABLE, .key = key}});
}
