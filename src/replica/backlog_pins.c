/* Keeps the list of pins and of the deletions that they postpone. */
#include "replica/backlog_pins.h"

#include "queue/topic/topic.h"
#include "replica/internal.h"
#include "store/listing.h"

void
backlog_pin_all(struct replica *r, struct backlog_pin *pin)
{
    *pin = (struct backlog_pin){.covers_all = true};
    list_push_back(&r->pins.pins, &pin->in_pins);
}

void
archive_pin_all(struct replica *r, struct backlog_pin *pin)
{
    *pin = (struct backlog_pin){.covers_all = true};
    list_push_back(&r->pins.archive_pins, &pin->in_pins);
}

void
backlog_pin_narrow(struct backlog_pin *pin, const struct listed_segment *segments, size_t count)
{
    pin->covers_all = false;
    pin->segments = segments;
    pin->count = count;
}

void
backlog_pin_release(struct backlog_pin *pin)
{
    if (list_is_linked(&pin->in_pins))
        list_remove(&pin->in_pins);
}

/* Returns a pin that covers the segment, or NULL. */
static struct backlog_pin *
find_pin(const struct backlog_pins *p, struct segment_name name)
{
    LIST_FOREACH (node, &p->pins) {
        struct backlog_pin *pin = CONTAINER_OF(node, struct backlog_pin, in_pins);
        if (pin->covers_all || listed_segments_find(pin->segments, pin->count, name) != NULL)
            return pin;
    }
    return NULL;
}

bool
backlog_pins_postpone(struct backlog_pins *p, struct segment_name name)
{
    if (find_pin(p, name) == NULL)
        return false;
    bytes_put(&p->postponed, &name, sizeof name);
    return true;
}

void
backlog_pins_collect(struct backlog_pins *p,
                     bool is_full,
                     void (*remove_cb)(void *ctx, struct segment_name name),
                     void *ctx)
{
    struct segment_name *all = (void *)p->postponed.data;
    size_t kept = 0;
    for (size_t i = 0; i < p->postponed.size / sizeof *all; i++) {
        struct backlog_pin *pin;
        while ((pin = find_pin(p, all[i])) != NULL && is_full) {
            pin->is_revoked = true;
            backlog_pin_release(pin);
        }
        if (pin != NULL)
            all[kept++] = all[i];
        else
            remove_cb(ctx, all[i]);
    }
    p->postponed.size = kept * sizeof *all;
    if (kept == 0)
        bytes_fini(&p->postponed);
}

void
archive_pins_list(struct replica *r, bool is_full, struct store_listing *listing)
{
    struct bytes pinned = {0};
    LIST_FOREACH (node, &r->pins.archive_pins) {
        struct backlog_pin *pin = CONTAINER_OF(node, struct backlog_pin, in_pins);
        listing->is_all_pinned |= pin->covers_all && !is_full;
        for (size_t i = 0; i < pin->count && !pin->is_revoked; i++) {
            const struct listed_segment *s = &pin->segments[i];
            const struct queue *q = state_queue(r->state, s->name.queue);
            if (q != NULL && topic_segment_at(q->topic, s->name.id) != NULL)
                continue;
            pin->is_revoked = is_full;
            if (!is_full)
                bytes_put(&pinned, s, sizeof *s);
        }
    }
    listing->pinned = (void *)pinned.data;
    listing->pinned_count = pinned.size / sizeof *listing->pinned;
    listed_segments_sort(listing->pinned, listing->pinned_count);
}

void
backlog_pins_fini(struct backlog_pins *p)
{
    LIST_FOREACH_SAFE (node, &p->pins)
        list_remove(node);
    LIST_FOREACH_SAFE (node, &p->archive_pins)
        list_remove(node);
    bytes_fini(&p->postponed);
}
