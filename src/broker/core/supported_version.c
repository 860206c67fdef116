/* Reads and writes the events about the version that all members support. */
#include "broker/core/supported_version.h"

#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "queue/events.h"

#include <string.h>

struct supported_version
supported_version_of(const struct state *s)
{
    static const char member[] = "\"supported\":";
    const struct stored_event *e = events_newest_in_series(
        s, &(struct record_event){.action = EVENT_FORMAT_VERSION, .actor_kind = ACTOR_CLUSTER});
    const uint8_t *at =
        e == NULL ? NULL
                  : memmem(e->fields.details.data, e->fields.details.size, member, strlen(member));
    if (at == NULL)
        return (struct supported_version){.version = s->format_version};
    uint32_t version = 0;
    for (at += strlen(member); at < slice_end(e->fields.details) && *at >= '0' && *at <= '9'; at++)
        version = 10 * version + (*at & 15u);
    return (struct supported_version){(uint32_t)max_u64(version, s->format_version),
                                      e->fields.at_ms};
}

void
broker_note_supported_version(struct broker *b, uint32_t version)
{
    if (b->is_quiet || b->is_full ||
        max_u64(version, b->state->format_version) == supported_version_of(b->state).version)
        return;
    broker_set_actor(b, NULL);
    batch_begin(b, true);
    audit_supported_version(b, version);
}
