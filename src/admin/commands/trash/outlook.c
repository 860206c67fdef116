/* Words the member trash_note, which holdfastctl and the console show with their questions. */
#include "admin/commands/trash/outlook.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/trash/selection.h"
#include "base/json/json.h"
#include "base/text/plural.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/operator/operate.h"
#include "diagnostics/phrase.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <inttypes.h>
#include <stdio.h>

#define EARLIER_BINS_NAMED 10
#define QUOTED(x)          #x
#define DIGITS_OF(number)  QUOTED(number)

const char *
command_put_missing_trash(const struct command *command, struct json_writer *w)
{
    const char *text = "deleted messages cannot be restored until the trash is enabled with "
                       "'holdfastctl cluster format-version " DIGITS_OF(FORMAT_VERSION_CURRENT) "'";
    if (trash_is_enabled(command_state(command)))
        return "";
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
    removal->counts.durable += q->counts.durable;
    removal->counts.dead += q->counts.dead;
    removal->counts.memory_bytes += q->counts.memory_bytes;
    removal->counts.paged_bytes += q->counts.paged_bytes;
    removal->counts.segment_bytes += q->counts.segment_bytes;
    removal->segments += q->segments.count;
}

static uint64_t
count_unkept(const struct queue *q, enum trash_cause cause)
{
    if (q->topic != NULL)
        return q->topic->end.sequence - topic_seek(q->topic, 0).sequence;
    uint64_t count = 0;
    uint32_t lags = 0;
    const struct subscription *sub = subscription_first_of(q->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub)) {
        bool stays = sub->fields.position.is_paused &&
                     (cause == TRASH_PURGED || sub->fields.options.outlives_queue);
        if (stays)
            continue;
        const uint64_t first = sub->fields.position.cursor.sequence;
        if (!bin_can_keep_lag(sub) || ++lags > BIN_LAGS_MAX)
            count += subscription_lag(sub);
        else if (subscription_lag(sub) > 0) /* Its oldest part may have left the archive. */
            count += topic_seek_sequence(sub->topic->topic, first).sequence - first;
    }
    return count;
}

static bool
has_unarchived_topic(const struct queue *q)
{
    const struct subscription *sub = subscription_first_of(q->state, slice_from_text(q->name));
    for (; sub != NULL; sub = subscription_next_of(sub))
        if (!topic_is_exchange(sub->topic) && sub->topic->settings[SETTING_ARCHIVE_MAX_BYTES] == 0)
            return true;
    return false;
}

struct removal
command_plan_removal(const struct command *command, const struct queue *q, enum trash_cause cause)
{
    const struct broker *b = command_broker(command);
    const struct queue *dlq =
        cause == TRASH_DELETED ? dead_letters_queue(b->state, q) : queue_dead_target(b->state, q);
    struct removal removal = {
        .sources = {q->number, (dlq != NULL ? dlq : q)->number},
        .cause = q->topic != NULL && !trash_keeps_definition_of(q)
                     ? TRASH_FINAL
                     : operate_deletion_cause(q, cause),
        .next_bin = b->state->trash.next_number,
        .started_ms = b->clock.time_ms,
        .has_volatile = q->counts.durable < q->counts.messages,
        .has_definition = cause == TRASH_DELETED && trash_keeps_definition_of(q),
        .is_topic = q->topic != NULL,
        .is_dedicated = queue_is_topic_controlled(q),
        .has_unarchived_topic = has_unarchived_topic(q),
        .unkept = count_unkept(q, cause),
        .is_callers = caller_may_restore(command, q),
    };
    add_counts(&removal, q);
    if (dlq != NULL && cause == TRASH_DELETED)
        add_counts(&removal, dlq);
    return removal;
}

/* A removal of some messages gets their share of the queue's size. */
static struct trash_forecast
forecast_removal(struct command *command,
                 const struct removal *removal,
                 uint64_t count,
                 uint64_t lag)
{
    const struct queue_counts *all = &removal->counts;
    const double share = count >= all->messages ? 1 : (double)count / (double)all->messages;
    const uint64_t dead = count == all->messages ? all->dead : 0;
    const struct trash_arrival arrival = {
        .counts = {count - dead + lag, dead},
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
        bytes_printf(note, ", but the trash is at a bound, and about %s will not fit into it",
                     phrase_size(f->excess_bytes).text);
    else if (f->displaces)
        bytes_put_text(note,
                       ", but the trash is at a bound, so they displace other messages there");
}

static void
put_period(struct bytes *note, const char *subject, const struct removal *removal)
{
    bytes_printf(note, "%s can be restored for %d days%s", subject, TRASH_KEEP_DAYS,
                 removal->is_callers ? ""
                                     : " by a key that may manage all queues of the virtual host");
}

/* Says what happens to the messages of a queue. Returns true if any of them could be restored. */
static bool
describe_messages(struct command *command,
                  struct bytes *note,
                  const struct removal *removal,
                  uint64_t count,
                  uint64_t lag)
{
    const uint64_t unkept = min_u64(lag, removal->unkept);
    const struct trash_forecast f = forecast_removal(command, removal, count, lag - unkept);
    if (removal->cause == TRASH_FINAL || f.lost + unkept >= count + lag) {
        bytes_printf(
            note, "the messages cannot be restored%s",
            removal->cause != TRASH_FINAL && f.lost > 0 ? ", because the trash is at a bound" : "");
        return false;
    }
    put_period(note, "the messages", removal);
    if (removal->has_volatile)
        bytes_printf(note, ", except for those of durability 0 (%" PRIu64 ")",
                     removal->counts.messages - removal->counts.durable);
    put_bounds(note, &f);
    if (removal->exception != NULL)
        bytes_printf(note, ". %s cannot", removal->exception);
    if (unkept > 0)
        bytes_printf(note, ". The %" PRIu64 " that the queue has yet to read from a topic cannot",
                     unkept);
    if (lag > unkept)
        bytes_printf(note, ". %" PRIu64 " of them return%s only while a topic's archive has them",
                     lag - unkept, lag - unkept == 1 ? "s" : "");
    return true;
}

static void
describe_topic(struct bytes *note, const struct removal *removal)
{
    if (removal->cause != TRASH_FINAL)
        put_period(note, "its definition", removal);
    if (removal->unkept > 0)
        bytes_printf(note, "%sthe %" PRIu64 " message%s in its archive cannot be restored",
                     note->size > 0 ? ", but " : "", removal->unkept, plural(removal->unkept));
}

/* Says what a deletion keeps besides the messages. */
static void
describe_queue(struct command *command, struct bytes *note, const struct removal *removal)
{
    if (!trash_keeps_definitions(command_state(command))) {
        bytes_printf(note,
                     "%she queue's definition is not kept until you run 'holdfastctl cluster "
                     "format-version %d', so a restore needs an existing queue",
                     note->size > 0 ? ". T" : "t", TRASH_DEFINITIONS_SINCE);
        return;
    }
    if (!removal->has_definition)
        return;
    if (note->size == 0)
        put_period(note, "the queue", removal);
    if (!removal->is_dedicated || removal->has_unarchived_topic)
        bytes_put_text(note, ". What is sent to the queue meanwhile is kept too, but not a message "
                             "that reaches another queue");
    else
        bytes_put_text(note, ". A restore also returns what its topic has archived meanwhile, "
                             "while the archive has it");
}

static void
put_forecast(struct command *command,
             struct json_writer *w,
             const struct removal *removal,
             uint64_t count,
             uint64_t lag)
{
    const bool is_kept = removal->cause != TRASH_FINAL;
    bool is_restorable = is_kept;
    struct bytes note = {};
    if (removal->is_topic)
        describe_topic(&note, removal);
    else if (count + lag > 0)
        is_restorable = describe_messages(command, &note, removal, count, lag) ||
                        (is_kept && removal->has_definition);
    if (!removal->is_topic && removal->cause == TRASH_DELETED)
        describe_queue(command, &note, removal);
    if (note.size > 0) {
        json_put_text(w, "trash_note", slice_of(note.data, note.size));
        bytes_printf(&command->text, "\n%.*s", (int)note.size, (const char *)note.data);
    }
    json_put_bool(w, "restorable", is_restorable);
    bytes_fini(&note);
}

void
command_put_earlier_bins(struct command *command,
                         struct json_writer *w,
                         const struct queue *bin,
                         struct bytes *text)
{
    struct bin_selection earlier = {.permissions = ACCESS_MANAGE, .admits_ordered = true};
    uint64_t bins = 0, messages = 0;
    (void)snprintf(earlier.sources[0], sizeof earlier.sources[0], "%s", bin->bin->source_name);
    if (name_is_topic(slice_from_text(bin->bin->source_name)))
        return;
    SOURCE_BIN_FOREACH (q, bin->state, slice_from_text(bin->bin->source_name)) {
        if (q->number >= bin->number || bin_restorable_count(q) == 0)
            continue;
        earlier.first = earlier.last = q->number;
        if (selected_bin_from(command, &earlier, 0) == NULL)
            continue;
        messages += bin_restorable_count(q);
        if (bins++ == 0) {
            json_object_begin(w, "earlier");
            json_array_begin(w, "bins");
            bytes_put_text(text, "\nthis does not return the queue's earlier bins:");
        }
        if (bins > EARLIER_BINS_NAMED)
            continue;
        json_put_string(w, NULL, q->name);
        bytes_printf(text, "%s %s (%" PRIu64 " %s)", bins > 1 ? "," : "", q->name,
                     bin_restorable_count(q), trash_cause_name(q->bin->cause));
    }
    if (bins == 0)
        return;
    json_array_end(w);
    json_put_u64(w, "bin_count", bins);
    json_put_u64(w, "messages", messages);
    json_object_end(w);
    if (bins > EARLIER_BINS_NAMED)
        bytes_printf(text, " and %" PRIu64 " more", bins - EARLIER_BINS_NAMED);
    bytes_printf(text, "\nto restore all bins, oldest first, run 'trash restore %s --all --yes'",
                 bin->bin->source_name);
}

/* Before the format version BIN_NOTES_SINCE, a purge can enter the bin of an earlier one. */
static bool
is_of_removal(const struct queue *q, const struct removal *removal)
{
    const struct bin *bin = q->bin;
    return (bin->source == removal->sources[0] || bin->source == removal->sources[1]) &&
           bin->cause == removal->cause && (bin_restorable_count(q) > 0 || bin_awaits_restore(q)) &&
           (trash_keeps_notes(q->state) ? q->number >= removal->next_bin
                                        : q->created_ms + BIN_BULK_PERIOD_MS > removal->started_ms);
}

/* The restore of a bin with a definition includes the other bins of its deletion. */
static void
put_bins(struct command *command, struct json_writer *w, const struct removal *removal)
{
    const struct state *s = command_state(command);
    const struct queue *first = NULL;
    json_array_begin(w, "bins");
    BIN_FOREACH_FROM(q, s, trash_keeps_notes(s) ? removal->next_bin : 0)
    {
        if (!is_of_removal(q, removal))
            continue;
        first = first != NULL ? first : q;
        json_put_string(w, NULL, q->name);
        bytes_printf(&command->text,
                     "\nto undo this within %d days, %srun 'trash restore --bin %s'",
                     TRASH_KEEP_DAYS,
                     removal->cause == TRASH_DELETED && !bin_awaits_restore(q)
                         ? "create the queue again and "
                         : "",
                     q->name);
        if (bin_awaits_restore(q))
            break;
    }
    json_array_end(w);
    if (first != NULL)
        command_put_earlier_bins(command, w, first, &command->text);
}

void
command_put_outlook(struct command *command,
                    struct json_writer *w,
                    const struct removal *removal,
                    uint64_t count,
                    uint64_t lag)
{
    if (!command->options.is_dry_run) {
        if (removal->cause != TRASH_FINAL && (count + lag > 0 || removal->has_definition))
            put_bins(command, w, removal);
    } else if (trash_is_enabled(command_state(command))) {
        put_forecast(command, w, removal, count, lag);
    } else {
        const char *missing = command_put_missing_trash(command, w);
        if (count + lag > 0)
            bytes_printf(&command->text, "\n%s", missing);
        json_put_bool(w, "restorable", false);
    }
}
