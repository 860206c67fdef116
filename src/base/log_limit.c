/* Tracks events and lines by their hashes in a table of fixed size. */
#include "base/log_limit.h"

#include <stddef.h>

/* Returns the FNV-1a hash of text, which is never 0. A deliberate collision only
 * suppresses the attacker's own line. */
static uint64_t
hash_text(const char *text)
{
    uint64_t hash = 0xcbf29ce484222325u;
    for (; *text != '\0'; text++)
        hash = (hash ^ (uint8_t)*text) * 0x100000001b3u;
    return hash | 1;
}

/* Returns the slot of an event. If the table is full, further events share the last
 * slot. */
static struct log_limit_event *
find_event(struct log_limit *l, uint64_t event)
{
    size_t i = 0;
    while (i < LOG_LIMIT_EVENTS - 1 && l->events[i].event != event && l->events[i].event != 0)
        i++;
    l->events[i].event = event;
    return &l->events[i];
}

bool
log_limit_allow(struct log_limit *l,
                uint64_t now_ms,
                const char *event,
                const char *fields,
                uint64_t *ret_suppressed)
{
    struct log_limit_event *e = find_event(l, hash_text(event));
    uint64_t line = hash_text(fields);
    size_t before = LOG_LIMIT_LINES;
    for (size_t i = 0; i < LOG_LIMIT_LINES; i++) {
        if (e->lines[i].until_ms <= now_ms) {
            before = i;
        } else if (e->lines[i].line == line) {
            before = LOG_LIMIT_LINES;
            break;
        }
    }
    if (before == LOG_LIMIT_LINES) {
        e->suppressed++;
        return false;
    }
    e->lines[before].line = line;
    e->lines[before].until_ms = now_ms + LOG_LIMIT_QUIET_MS;
    *ret_suppressed = e->suppressed;
    e->suppressed = 0;
    return true;
}
