/* Words the member trash_note, which holdfastctl and the console show with their questions. */
#include "admin/commands/trash/outlook.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/trash/selection.h"
#include "base/json/json.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "diagnostics/phrase.h"
#include "node/members.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

#include <inttypes.h>
#include <stdio.h>

const char *
command_put_missing_trash(const struct command *command, struct json_writer *w)
{
    static char text[128];
    if (trash_is_enabled(command_state(command)))
        return "";
    (void)snprintf(text, sizeof text,
                   "deleted messages cannot be restored until the trash is enabled with "
                   "'holdfastctl cluster format-version %u'",
                   (unsigned)max_u64(node_common_format_version(command->node), TRASH_SINCE));
    json_put_string(w, "trash_note", text);
    return text;
}

static bool
caller_may_restore(const struct command *command, const struct queue *q)
{
    char any_bin[STORED_NAME_BYTES + 1];
    (void)virtual_host_join(virtual_host_of(q->name), slice_from_text(BIN_PREFIX), false, any_bin);
    return caller_has(command, ACCESS_MANAGE, any_bin) ||
           (format_has(q->state->format_version, TRASH_STATUS_SINCE) &&
            caller_manages_source(command, q->name));
}

static void
add_counts(struct removal *removal, const struct queue *q)
{
    removal->counts.messages += q->counts.messages;
    removal->counts.dead += q->counts.dead;
    removal->counts.memory_bytes += q->counts.memory_bytes;
    removal->counts.paged_bytes += q->counts.paged_bytes;
    removal->counts.segment_bytes += q->counts.segment_bytes;
    removal->segments += q->segments.count;
}

struct removal
command_plan_removal(const struct command *command, const struct queue *q, enum trash_cause cause)
{
    const struct broker *b = command_broker(command);
    const struct queue *dlq =
        cause == TRASH_DELETED ? dead_letters_queue(b->state, q) : queue_dead_target(b->state, q);
    struct removal removal = {
        .sources = {q->number, (dlq != NULL ? dlq : q)->number},
        .cause = q->topic != NULL ? TRASH_FINAL : operate_deletion_cause(q, cause),
        .started_ms = b->clock.time_ms,
        .has_volatile = q->counts.durable < q->counts.messages,
        .has_lag = q->topic == NULL && queue_lag(b->state, q) > 0,
        .is_callers = caller_may_restore(command, q),
    };
    add_counts(&removal, q);
    if (dlq != NULL && cause == TRASH_DELETED)
        add_counts(&removal, dlq);
    return removal;
}

/* A removal of some messages gets their share of the queue's size. */
static struct trash_forecast
forecast_removal(struct command *command, const struct removal *removal, uint64_t count)
{
    const struct queue_counts *all = &removal->counts;
    const double share = count >= all->messages ? 1 : (double)count / (double)all->messages;
    const uint64_t dead = count == all->messages ? all->dead : 0;
    const struct trash_arrival arrival = {
        .counts = {count - dead, dead},
        .resident_bytes = (uint64_t)(share * (double)(all->memory_bytes - all->paged_bytes)),
        .segment_bytes = (uint64_t)(share * (double)all->segment_bytes),
        .segments = (uint64_t)(share * (double)removal->segments),
    };
    return trash_forecast(command_broker(command), &arrival);
}

static void
put_bounds(struct bytes *note, const struct trash_forecast *f)
{
    if (f->lost > 0)
        bytes_printf(note, ", but the trash is at a bound and will not keep %" PRIu64 " of them",
                     f->lost);
    else if (f->excess_bytes > 0)
        bytes_printf(note, ", but the trash is at a bound, and up to %s will not fit into it",
                     phrase_size(f->excess_bytes).text);
    else if (f->displaces)
        bytes_put_text(note,
                       ", but the trash is at a bound, so they displace other messages there");
}

/* Returns true if any of the `count` messages could be restored. */
static bool
put_forecast(struct command *command,
             struct json_writer *w,
             const struct removal *removal,
             uint64_t count)
{
    const struct trash_forecast f = forecast_removal(command, removal, count);
    const bool is_kept = removal->cause != TRASH_FINAL && f.lost < count;
    struct bytes note = {};
    if (!is_kept) {
        bytes_printf(&note, "the messages cannot be restored%s",
                     removal->cause != TRASH_FINAL ? ", because the trash is at a bound" : "");
    } else {
        bytes_printf(
            &note, "the messages can be restored for %d days%s%s", TRASH_KEEP_DAYS,
            removal->is_callers ? "" : " by a key that may manage all queues of the virtual host",
            removal->has_volatile ? ", except for those of durability 0" : "");
        if (removal->has_lag)
            bytes_put_text(&note, ", but only a replay returns those not yet read from an archive");
        put_bounds(&note, &f);
    }
    json_put_text(w, "trash_note", slice_of(note.data, note.size));
    bytes_printf(&command->text, "\n%.*s", (int)note.size, (const char *)note.data);
    bytes_fini(&note);
    return is_kept;
}

static void
put_bins(struct command *command, struct json_writer *w, const struct removal *removal)
{
    json_array_begin(w, "bins");
    BIN_FOREACH (q, command_state(command)) {
        const struct bin *bin = q->bin;
        if ((bin->source != removal->sources[0] && bin->source != removal->sources[1]) ||
            bin->cause != removal->cause || q->counts.messages == 0 ||
            q->created_ms + BIN_BULK_PERIOD_MS <= removal->started_ms)
            continue;
        json_put_string(w, NULL, q->name);
        bytes_printf(&command->text, "\nto undo this within %d days, %s'trash restore --bin %s'",
                     TRASH_KEEP_DAYS,
                     bin->cause == TRASH_DELETED ? "create the queue again and run " : "run ",
                     q->name);
    }
    json_array_end(w);
}

void
command_put_outlook(struct command *command,
                    struct json_writer *w,
                    const struct removal *removal,
                    uint64_t count)
{
    if (!command->options.is_dry_run) {
        if (count > 0 && removal->cause != TRASH_FINAL)
            put_bins(command, w, removal);
        return;
    }
    const char *missing = command_put_missing_trash(command, w);
    bool is_restorable = removal->cause != TRASH_FINAL;
    if (count > 0 && missing[0] != '\0')
        bytes_printf(&command->text, "\n%s", missing);
    else if (count > 0)
        is_restorable = put_forecast(command, w, removal, count);
    json_put_bool(w, "restorable", is_restorable);
}
