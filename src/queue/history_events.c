/* Encodes the events of a restore and of a recovery. No broker leads at those moments, so the
 * records go directly into an entry. */
#include "queue/history_events.h"

#include "base/minmax.h"
#include "queue/events.h"
#include "queue/record/record.h"

#include <inttypes.h>

struct recovery_point
recovery_point_of(const struct state *s)
{
    return (struct recovery_point){s->applied, s->timestamp_ms, s->time_offset.ms,
                                   s->format_version, s->timestamp_ms};
}

void
recovery_point_advance(struct recovery_point *point, struct slice entry)
{
    struct entry_reader reader;
    struct record record;
    if (entry_open(&reader, entry) != ST_OK)
        return;
    point->time_ms = max_u64(point->time_ms, reader.timestamp_ms);
    uint64_t version = max_u64(point->format_version, reader.reader.version);
    while (entry_next(&reader, &record) == ST_OK)
        if (record.type == RECORD_FORMAT_VERSION)
            version = max_u64(version, record.format_version);
    point->format_version = (uint32_t)version;
}

static bool
is_known(enum event_action action, uint32_t format_version)
{
    return format_has(format_version, event_action_since(action));
}

/* Appends an event whose details are the clock and `more`, and empties `more`. */
static void
add_event(struct bytes *entry, struct record_event event, uint64_t wall_ms, struct bytes *more)
{
    struct bytes details = {};
    bytes_printf(&details, EVENTS_JUMP_DETAIL "%" PRIu64 ",", wall_ms);
    bytes_put(&details, more->data, more->size);
    event.details = slice_of(details.data, details.size);
    entry_add(entry, &(struct record){.type = RECORD_EVENT, .event = event});
    bytes_fini(&details);
    bytes_clear(more);
}

void
history_put_recovery(struct bytes *entry,
                     const struct recovery_point *point,
                     const struct actor *actor,
                     uint64_t node,
                     const uint64_t *removed,
                     size_t removed_count,
                     uint64_t wall_ms)
{
    struct bytes details = {};
    struct record_event event = {
        .at_ms = max_u64(point->time_ms, excess_u64(wall_ms, point->time_offset_ms)),
        .action = EVENT_CLUSTER_RECOVER,
        .actor_kind = actor->kind,
        .via = actor->via,
        .actor = slice_of(actor->name, actor->name_size),
    };
    /* Only a leader advances cluster time. */
    entry_begin(entry, point->format_version, point->time_ms);
    entry_set_sync(entry);
    if (is_known(EVENT_CLUSTER_RECOVER, point->format_version)) {
        bytes_printf(&details, "\"node\":%" PRIu64 ",\"index\":%" PRIu64 ",\"as_of_ms\":%" PRIu64,
                     node, point->index, point->complete_ms);
        add_event(entry, event, wall_ms, &details);
    }
    event.action = EVENT_MEMBER_REMOVE;
    for (size_t i = 0; i < removed_count; i++) {
        bytes_printf(&details, "\"node\":%" PRIu64, removed[i]);
        add_event(entry, event, wall_ms, &details);
    }
    bytes_fini(&details);
}

void
history_add_restore(struct bytes *entry, const struct state *s, uint64_t now_ms, uint64_t wall_ms)
{
    struct bytes details = {};
    if (!is_known(EVENT_CLUSTER_RESTORE, s->format_version))
        return;
    bytes_printf(&details, "\"as_of_ms\":%" PRIu64, s->timestamp_ms);
    add_event(entry, (struct record_event){.at_ms = now_ms, .action = EVENT_CLUSTER_RESTORE},
              wall_ms, &details);
    bytes_fini(&details);
}
