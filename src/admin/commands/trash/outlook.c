/* Words the member trash_note, which holdfastctl and the console show with their questions. */
#include "admin/commands/trash/outlook.h"

#include "admin/args.h"
#include "base/json/json.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "diagnostics/phrase.h"
#include "queue/topic/subscription.h"
#include "queue/trash/trash.h"

const char *
command_put_missing_trash(const struct command *command, struct json_writer *w)
{
    static const char text[] = "deleted messages cannot be restored until the trash is enabled "
                               "with 'holdfastctl cluster format-version 2'";
    if (trash_is_enabled(command_state(command)))
        return "";
    json_put_string(w, "trash_note", text);
    return text;
}

struct removal
command_plan_removal(const struct command *command, const struct queue *q, enum trash_cause cause)
{
    const struct broker *b = command_broker(command);
    const struct queue *dlq =
        cause == TRASH_DELETED ? dead_letters_queue(b->state, q) : queue_dead_target(b->state, q);
    uint64_t dlq_bytes = dlq != NULL && cause == TRASH_DELETED ? dlq->counts.segment_bytes : 0;
    return (struct removal){
        .sources = {q->number, (dlq != NULL ? dlq : q)->number},
        .cause = q->topic != NULL ? TRASH_FINAL : operate_deletion_cause(q, cause),
        .started_ms = b->clock.time_ms,
        .has_volatile = q->counts.durable < q->counts.messages,
        .has_lag = q->topic == NULL && queue_lag(b->state, q) > 0,
        .excess_bytes = b->is_full ? q->counts.memory_bytes
                                   : trash_excess_bytes(b, q->counts.segment_bytes + dlq_bytes),
    };
}

static void
put_forecast(struct command *command, struct json_writer *w, const struct removal *removal)
{
    struct bytes note = {};
    if (removal->cause == TRASH_FINAL)
        bytes_put_text(&note, "the messages cannot be restored");
    else
        bytes_printf(&note, "the messages can be restored for %d days%s", TRASH_KEEP_DAYS,
                     removal->has_volatile ? ", except for those of durability 0" : "");
    if (removal->cause != TRASH_FINAL && removal->has_lag)
        bytes_put_text(&note, ", but only a replay returns those not yet read from an archive");
    if (removal->cause != TRASH_FINAL && removal->excess_bytes > 0)
        bytes_printf(&note, ", and up to %s will not fit into the trash",
                     phrase_size(removal->excess_bytes).text);
    json_put_text(w, "trash_note", slice_of(note.data, note.size));
    bytes_printf(&command->text, "\n%.*s", (int)note.size, (const char *)note.data);
    bytes_fini(&note);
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
    json_put_bool(w, "restorable", removal->cause != TRASH_FINAL);
    if (count > 0 && missing[0] != '\0')
        bytes_printf(&command->text, "\n%s", missing);
    else if (count > 0)
        put_forecast(command, w, removal);
}
