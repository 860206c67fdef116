/* Reads and writes the periods of earlier times to live. */
#include "queue/message/earlier_ttl.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "queue/backlog/backlog.h"
#include "queue/forward_fields.h"
#include "queue/metadata.h"
#include "queue/topic/subscription.h"

#include <inttypes.h>
#include <string.h>

#define PERIODS_MAX 8

struct periods {
    unsigned count;
    struct period {
        uint64_t until_ms; /* The last time that belongs to the period. */
        uint64_t ttl_ms;
    } items[PERIODS_MAX + 1];
};

/* Stops at a malformed period, which only a forged backup has. */
static struct periods
read_periods(struct slice map)
{
    struct slice text = metadata_attribute(map, METADATA_EARLIER_TTL);
    struct periods all = {0};
    while (text.size > 0 && all.count < PERIODS_MAX) {
        struct slice ttl = split_next(&text, ' '), until = split_next(&ttl, ':');
        struct period *p = &all.items[all.count];
        if (!decimal_parse(until, RECORD_TIME_LIMIT, &p->until_ms) ||
            !decimal_parse(ttl, SETTING_NO_LIMIT, &p->ttl_ms) ||
            (all.count > 0 && p->until_ms < p[-1].until_ms))
            break;
        all.count++;
    }
    return all;
}

static void
write_periods(const struct periods *all, struct bytes *map)
{
    struct bytes text = {0};
    for (unsigned i = 0; i < all->count; i++)
        bytes_printf(&text, "%s%" PRIu64 ":%" PRIu64, i > 0 ? " " : "", all->items[i].until_ms,
                     all->items[i].ttl_ms);
    metadata_edit(map,
                  &(struct metadata_entry){METADATA_ATTRIBUTE,
                                           slice_from_text(METADATA_EARLIER_TTL),
                                           slice_of(text.data, text.size)},
                  all->count == 0);
    bytes_fini(&text);
}

uint64_t
earlier_ttl_until_ms(struct slice map)
{
    const struct periods all = read_periods(map);
    return all.count > 0 ? all.items[all.count - 1].until_ms : 0;
}

bool
earlier_ttl_is_extended(const struct queue *q)
{
    const struct periods all = read_periods(metadata_slice(q->metadata));
    for (unsigned i = 0; i < all.count && !queue_forwards(q); i++)
        if (all.items[i].ttl_ms < q->settings[SETTING_MESSAGE_TTL_MS])
            return true;
    return false;
}

/* --- Changes --- */

/* Joins a period with the next one. Their messages get the longer time to live. */
static void
join(struct periods *all, unsigned i)
{
    struct period *p = &all->items[i];
    p[1].ttl_ms = max_u64(p[0].ttl_ms, p[1].ttl_ms);
    memmove(p, p + 1, (--all->count - i) * sizeof *p);
}

/* Returns the oldest period that can be joined with the next so that all of their messages still
 * expire, or 0 if there is none. */
static unsigned
find_joinable(const struct periods *all)
{
    for (unsigned i = 0; i + 1 < all->count; i++)
        if (max_u64(all->items[i].ttl_ms, all->items[i + 1].ttl_ms) != SETTING_NO_LIMIT)
            return i;
    return 0;
}

void
earlier_ttl_add(const struct queue *q, uint64_t ttl_ms, uint64_t now_ms, struct bytes *map)
{
    const uint64_t old_ms = q->settings[SETTING_MESSAGE_TTL_MS];
    struct periods all = read_periods(metadata_slice(q->metadata));
    all.items[all.count++] = (struct period){max_u64(now_ms, q->earlier_ttl_until_ms), old_ms};
    if (q->counts.messages - q->counts.dead + queue_lag(q->state, q) == 0)
        all.count = 0;
    for (unsigned i = all.count; i > 1; i--)
        if (all.items[i - 2].ttl_ms == all.items[i - 1].ttl_ms)
            join(&all, i - 2);
    if (all.count > 0 && all.items[all.count - 1].ttl_ms == ttl_ms)
        all.count--;
    if (all.count > PERIODS_MAX)
        join(&all, find_joinable(&all));
    write_periods(&all, map);
}

void
earlier_ttl_shift(struct bytes *map, uint64_t shift_ms)
{
    struct periods all = read_periods(slice_of(map->data, map->size));
    for (unsigned i = 0; i < all.count; i++)
        all.items[i].until_ms = min_u64(all.items[i].until_ms + shift_ms, RECORD_TIME_LIMIT);
    write_periods(&all, map);
}

/* --- Expiry --- */

static uint64_t
end_of(uint64_t since_ms, uint64_t ttl_ms)
{
    return ttl_ms == SETTING_NO_LIMIT ? UINT64_MAX : since_ms + ttl_ms;
}

struct ttl_range {
    uint64_t min_ms, max_ms;
};

/* Returns the times to live of the messages that entered q from from_ms to to_ms. */
static struct ttl_range
range_of(const struct queue *q, uint64_t from_ms, uint64_t to_ms)
{
    const uint64_t current_ms = q->settings[SETTING_MESSAGE_TTL_MS];
    if (from_ms > q->earlier_ttl_until_ms)
        return (struct ttl_range){current_ms, current_ms};
    struct periods all = read_periods(metadata_slice(q->metadata));
    struct ttl_range range = {SETTING_NO_LIMIT, 0};
    const uint64_t floor_ms = queue_forwards(q) ? 0 : current_ms;
    all.items[all.count++] = (struct period){UINT64_MAX, current_ms};
    for (const struct period *p = all.items; p < all.items + all.count; p++) {
        if (p->until_ms < from_ms)
            continue;
        range.min_ms = min_u64(range.min_ms, max_u64(p->ttl_ms, floor_ms));
        range.max_ms = max_u64(range.max_ms, max_u64(p->ttl_ms, floor_ms));
        if (p->until_ms >= to_ms)
            break;
    }
    return range;
}

uint64_t
earlier_ttl_ms(const struct queue *q, uint64_t entered_ms)
{
    return range_of(q, entered_ms, entered_ms).max_ms;
}

/* Returns a time before which no message of g entered its queue. A new leader's ids are ahead of its
 * clock. */
static uint64_t
min_entered_ms(const struct backlog_segment *g)
{
    return excess_u64(uuid7_ms(&g->min_id), 2 * LIMIT_ID_AHEAD_MS);
}

/* The wait of a message that was requeued began before its ready time. The front's ready time is
 * only a lower bound, so the first message may belong to any period of the segment. A dead letter
 * can keep a retention period that began before it entered q. */
uint64_t
earlier_ttl_front_end_ms(const struct queue *q, const struct backlog_segment *g)
{
    const struct ttl_range range =
        range_of(q, min_entered_ms(g), max_u64(g->max_retained_ms, g->last_ready_ms));
    return end_of(min_u64(g->front.ready_ms, g->min_retained_ms), range.min_ms);
}

uint64_t
earlier_ttl_last_end_ms(const struct queue *q, const struct backlog_segment *g)
{
    return end_of(g->last_ready_ms, range_of(q, min_entered_ms(g), g->last_ready_ms).max_ms);
}
