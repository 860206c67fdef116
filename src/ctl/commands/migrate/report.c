/* The text omits the queues that neither have nor had messages. The JSON has all of them. */
#include "ctl/commands/migrate/report.h"

#include "base/minmax.h"
#include "base/text/plural.h"
#include "base/text/printable.h"

#include <inttypes.h>
#include <string.h>

#define NAME_COLUMNS_MAX 60

static const struct {
    const char *name;
    const char *text;
} RULES[] = {
    [RULE_COPY] = {"copy", "copy"},
    [RULE_CONSUMED] = {"consumed", "copy after its other consumers have left"},
    [RULE_DELAY] = {"delay", "a delay queue: its messages move when they have expired"},
    [RULE_EXCHANGE] = {"delayed-exchange", "its messages move when they are due"},
    [RULE_TEMPORARY] = {"temporary", "exclusive or auto-delete: never copied"},
    [RULE_STREAM] = {"stream", "a stream: never copied"},
};

static uint64_t
remaining_of(const struct migrate_queue *q)
{
    return q->ready + q->pending + q->dead + q->refused + q->unsent;
}

static bool
is_shown(const struct migrate_queue *q, bool is_plan)
{
    return is_plan || q->moved + remaining_of(q) > 0;
}

static void
put_remarks(struct bytes *out, const struct migrate_queue *q)
{
    bytes_put_text(out, RULES[q->rule].text);
    if (q->is_missing)
        bytes_put_text(out, "; missing at the target");
    else if (q->capacity < q->ready && q->capacity < MIGRATE_TURN_MESSAGES)
        bytes_printf(out, "; the target has space for %" PRIu64, q->capacity);
    if (q->pending > 0 && q->rule != RULE_EXCHANGE)
        bytes_printf(out, "; %" PRIu64 " delayed or in flight", q->pending);
    if (q->dead > 0)
        bytes_printf(out, "; %" PRIu64 " dead, which move after 'dlq redrive'", q->dead);
    if (q->refused > 0)
        bytes_printf(out, "; %" PRIu64 " refused by the target", q->refused);
    if (q->redelivered > 0)
        bytes_printf(out, "; %" PRIu64 " redelivered, which may be repeats", q->redelivered);
}

static void
put_table(struct bytes *out, const struct migrate_queues *queues, bool is_plan)
{
    int width = (int)strlen("QUEUE");
    for (size_t i = 0; i < queues->count; i++)
        if (is_shown(queues->items[i], is_plan))
            width =
                (int)clamp_u64(strlen(queues->items[i]->name), (uint64_t)width, NAME_COLUMNS_MAX);
    bytes_printf(out, "%-*s%s  RULE\n", width, "QUEUE",
                 is_plan ? "   MESSAGES" : "      MOVED  REMAINING");
    for (size_t i = 0; i < queues->count; i++) {
        const struct migrate_queue *q = queues->items[i];
        if (!is_shown(q, is_plan))
            continue;
        printable_put_inline(out, slice_from_text(q->name));
        bytes_printf(out, "%*s", (int)excess_u64((uint64_t)width, strlen(q->name)), "");
        if (!is_plan)
            bytes_printf(out, " %10" PRIu64, q->moved);
        bytes_printf(out, " %10" PRIu64 "  ", remaining_of(q));
        put_remarks(out, q);
        bytes_put_u8(out, '\n');
    }
}

struct totals {
    uint64_t moved;
    uint64_t remaining;
};

static struct totals
totals_of(const struct migrate_queues *queues)
{
    struct totals sum = {};
    for (size_t i = 0; i < queues->count; i++) {
        sum.moved += queues->items[i]->moved;
        sum.remaining += remaining_of(queues->items[i]);
    }
    return sum;
}

static void
put_json(struct json_writer *w, const struct migrate_queues *queues)
{
    json_put_u64(w, "moved", totals_of(queues).moved);
    json_put_u64(w, "remaining", totals_of(queues).remaining);
    json_array_begin(w, "queues");
    for (size_t i = 0; i < queues->count; i++) {
        const struct migrate_queue *q = queues->items[i];
        json_object_begin(w, NULL);
        json_put_string(w, "name", q->name);
        json_put_string(w, "rule", RULES[q->rule].name);
        json_put_u64(w, "moved", q->moved);
        json_put_u64(w, "redelivered", q->redelivered);
        json_put_u64(w, "remaining", remaining_of(q));
        json_put_u64(w, "refused", q->refused);
        json_object_end(w);
    }
    json_array_end(w);
}

void
report_print_plan(const struct options *o, const struct migrate_queues *queues)
{
    struct ctl_result r;
    ctl_result_init(&r);
    put_json(&r.w, queues);
    put_table(&r.text, queues, true);
    bytes_put_text(&r.text, "This was a dry run, so nothing has moved.");
    (void)ctl_result_end(o, &r, CTL_DONE);
}

bool
report_confirm(const struct options *o, const struct migrate_queues *queues, const char *route)
{
    struct bytes text = {};
    if (!o->is_sure) {
        put_table(&text, queues, true);
        ctl_write(stderr, slice_of(text.data, text.size));
        bytes_clear(&text);
    }
    bytes_printf(&text, "Move these messages %s?%c", route, 0);
    const bool is_confirmed = ctl_confirm(o, (const char *)text.data);
    bytes_fini(&text);
    return is_confirmed;
}

static void
put_clients(struct ctl_result *r, struct slice lines)
{
    const uint8_t *end;
    json_array_begin(&r->w, "clients");
    if (lines.size > 0)
        bytes_put_text(&r->text, "\nThese clients are still connected to the source:");
    while (lines.size > 0 && (end = memchr(lines.data, '\n', lines.size)) != NULL) {
        const struct slice line = slice_of(lines.data, (size_t)(end - lines.data));
        json_put_text(&r->w, NULL, line);
        bytes_printf(&r->text, "\n  %.*s", (int)line.size, (const char *)line.data);
        lines = slice_after(lines, line.size + 1);
    }
    json_array_end(&r->w);
}

enum ctl_exit
report_print_result(const struct options *o,
                    const struct migrate_queues *queues,
                    struct slice clients)
{
    const struct totals sum = totals_of(queues);
    struct ctl_result r;
    ctl_result_init(&r);
    put_json(&r.w, queues);
    if (sum.moved + sum.remaining > 0)
        put_table(&r.text, queues, false);
    bytes_printf(&r.text, "Moved %" PRIu64 " message%s.", sum.moved, plural(sum.moved));
    if (sum.remaining == 0 && o->queue_count > 0)
        bytes_put_text(&r.text, " The selected queues are empty.");
    else if (sum.remaining == 0)
        bytes_printf(&r.text, " The source is empty, and can be switched off %s.",
                     clients.size > 0 ? "when its clients have left"
                                      : "if nothing publishes to it");
    put_clients(&r, clients);
    (void)ctl_result_end(o, &r, CTL_DONE);
    if (sum.remaining == 0)
        return CTL_DONE;
    return ctl_fail(o, CTL_REFUSED,
                    "the source still has %" PRIu64 " message%s, so keep it running%s",
                    sum.remaining, plural(sum.remaining),
                    o->is_follow ? "" : ". Add --follow to wait for those that can move later");
}
