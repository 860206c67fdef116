/* Implements trash list and trash delete. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/as_of.h"
#include "admin/commands/table.h"
#include "admin/commands/trash/outlook.h"
#include "admin/commands/trash/selection.h"
#include "admin/page.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/trash/erase_schedules.h"
#include "diagnostics/declared.h"
#include "queue/topic/routing_fields.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <inttypes.h>
#include <string.h>

/* The context of trash delete. */
struct trash_context {
    struct bin_search search;
    struct as_of as_of;
    uint64_t definitions, schedules; /* How many of them are erased. */
    uint64_t next_bin;               /* The number at which the search for schedules continues. */
};

/* --- List --- */

/* Writes the members about a bin's definition. */
static void
put_definition(struct json_writer *w, const struct queue *bin)
{
    struct definition_reader first = definition_open(bin);
    json_put_bool(w, "definition", bin_has_definition(bin));
    if (!bin_awaits_restore(bin) || !definition_next(&first))
        return;
    const struct queue_part *queue = &first.part.queue;
    json_put_string(w, "kind",
                    queue->is_dedicated                                    ? "subscription"
                    : !name_is_topic(first.part.name)                      ? "queue"
                    : metadata_has(queue->metadata, METADATA_ROUTING_TYPE) ? "exchange"
                                                                           : "topic");
}

static void
put_bin(struct json_writer *w, const struct state *s, const struct queue *q)
{
    const struct bin *bin = q->bin;
    const struct slice source = slice_from_text(bin->source_name);
    json_object_begin(w, NULL);
    json_put_string(w, "bin", q->name);
    json_put_string(w, "source", bin->source_name);
    const struct slice original = declared_find_alias(s, source);
    if (original.size > 0)
        json_put_text(w, "original_source", original);
    json_put_bool(w, "source_exists",
                  !name_is_topic(source) && state_queue_by_name(s, source) != NULL);
    json_put_string(w, "cause", trash_cause_name(bin->cause));
    json_put_bool(w, "dead", bin->is_dead);
    put_definition(w, q);
    json_put_u64(w, "messages", bin_restorable_count(q));
    json_put_u64(w, "bytes", queue_resident_bytes(q) + q->counts.segment_bytes);
    json_put_u64(w, "created_ms", q->created_ms);
    json_put_u64(w, "ends_ms", q->created_ms + BIN_KEEP_MS);
    const uint64_t missed = bin_missed(q) + bin_trimmed_count(q);
    json_put_bool(w, "incomplete", missed > 0);
    json_put_u64(w, "missed", missed);
    json_object_end(w);
}

/* The position of a page is the serial number of its last bin. */
void
handle_trash_list(struct command *command)
{
    const struct options *o = &command->options;
    struct page page = {.command = command};
    struct bin_selection bins;
    uint64_t last = 0;
    if (o->after != NULL &&
        (o->after[0] == '\0' || o->after[strspn(o->after, "0123456789")] != 0)) {
        command_fail(command, EXIT_USAGE, "--after takes the \"next\" value of the previous page");
        return;
    }
    if (!command_select_bins(command, BINS_TO_LIST, &bins))
        return;
    bins.first = BIN_FIRST_NUMBER + min_u64(command_integer(o->after), QUEUE_NUMBER_LIMIT);
    struct json_writer w = command_begin_json(command);
    json_array_begin(&w, "bins");
    SELECTED_BIN_FOREACH (bin, command, &bins) {
        if (!page_add(&page, 1))
            break;
        put_bin(&w, command_state(command), bin);
        last = bin->number - BIN_FIRST_NUMBER + 1;
    }
    json_array_end(&w);
    if (page.has_more)
        json_put_string(&w, "next", quantity_format(last, UNIT_NONE).text);
    const char *missing = command_put_missing_trash(command, &w);
    json_object_end(&w);
    if (missing[0] != '\0')
        bytes_put_text(&command->text, missing);
    else if (page.rows == 0 && !caller_has(command, ACCESS_TO_SEE, ALL_NAMES))
        bytes_put_text(&command->text, "this key sees no bins: without a rule for all queues of a "
                                       "virtual host, it sees only its own purges and deletions");
    else if (page.rows == 0)
        bytes_printf(&command->text, "the trash has no messages%s%s",
                     o->queue != NULL ? " of " : "", o->queue != NULL ? o->queue : "");
    work_charge(command_broker(command), command->json.size);
    command_reply_query(command);
}

/* --- Delete --- */

static void
reply_deleted_cb(struct command *command)
{
    const struct trash_context *context = command->context;
    bool is_dry = command->options.is_dry_run;
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "deleted", context->search.count);
    json_put_u64(&w, "definitions", context->definitions);
    json_put_u64(&w, "schedules", context->schedules);
    json_put_bool(&w, "dry_run", is_dry);
    if (is_dry)
        command_put_as_of(&w, &context->as_of);
    json_object_end(&w);
    bytes_printf(&command->text, "%sdeleted for good: %" PRIu64 " message%s",
                 is_dry ? "would be " : "", context->search.count, plural(context->search.count));
    if (context->definitions > 0)
        bytes_printf(&command->text, " and %" PRIu64 " definition%s", context->definitions,
                     plural(context->definitions));
    if (context->schedules > 0)
        bytes_printf(&command->text, " and %" PRIu64 " schedule%s", context->schedules,
                     plural(context->schedules));
    bytes_put_text(&command->text, " in the trash");
    command_reply(command);
}

static uint64_t
count_entered(const struct command *command, const struct bin_selection *bins)
{
    uint64_t entered = 0;
    SELECTED_BIN_FOREACH (bin, command, bins)
        entered += bin->ledger.entered;
    return entered;
}

/* Takes the as_of of a dry run, or limits the selection to --as-of. The as_of of the trash has the
 * number of its newest bin in `order`. On failure, sends an error reply, frees the command and returns
 * false. */
static bool
fix_bins(struct command *command, struct trash_context *context)
{
    const struct options *o = &command->options;
    struct bin_selection *bins = &context->search.bins;
    struct as_of *as_of = &context->as_of;
    if (o->as_of == NULL) {
        bins->last = min_u64(bins->last, command_state(command)->trash.next_number - 1);
        *as_of = (struct as_of){
            .before_ms = 1, .order = bins->last, .entered = count_entered(command, bins)};
        return true;
    }
    if (!command_read_as_of(command, NULL, as_of))
        return false;
    if (o->is_forced)
        return true;
    bins->last = min_u64(bins->last, as_of->order);
    return count_entered(command, bins) == as_of->entered || command_fail_arrivals(command);
}

static void
delete_bins(struct command *command, struct trash_context *context)
{
    struct bin_search *search = &context->search;
    struct broker *b = command_broker(command);
    const struct queue *bin = selected_bin_from(command, &search->bins, 0);
    SELECTED_BIN_FOREACH (each, command, &search->bins) {
        search->count += bin_restorable_count(each);
        context->definitions += bin_has_definition(each);
    }
    if (command->options.is_dry_run)
        return;
    while (bin != NULL) { /* bound: TRASH_BINS_MAX */
        uint64_t number = bin->number;
        batch_begin(b, true);
        audit_trash_delete(b, bin, bin_restorable_count(bin));
        trash_delete_bin(b, bin);
        bin = selected_bin_from(command, &search->bins, number + 1);
    }
}

/* Searches the definitions for one turn, and the messages after the last turn. */
static void
erase_schedules_cb(struct command *command)
{
    struct trash_context *context = command->context;
    struct broker *b = command_broker(command);
    const struct bulk *filter = &context->search.bulk;
    const struct queue *bin = selected_bin_from(command, &context->search.bins, context->next_bin);
    while (bin != NULL) { /* bound: TRASH_BINS_MAX */
        context->schedules +=
            trash_erase_schedules(b, bin, filter->key, &filter->match, command->options.is_dry_run);
        context->next_bin = bin->number + 1;
        bin = selected_bin_from(command, &context->search.bins, context->next_bin);
        if (!work_may_continue(b))
            break;
    }
    command->then_cb = bin != NULL ? erase_schedules_cb : command_search_bins;
    command_extend(command);
    command_wait_batch(command, broker_barrier(b));
}

void
handle_trash_delete(struct command *command)
{
    const struct options *o = &command->options;
    if (o->bin != NULL ? o->is_all : !o->is_all && o->filter == NULL) {
        command_fail(command, EXIT_USAGE, "specify one of --all, --bin and --filter");
        return;
    }
    struct trash_context *context = mem_calloc(1, sizeof *context);
    command->context = context; /* The command frees the context. */
    if (!command_begin_search(command, BINS_TO_ERASE) || !fix_bins(command, context))
        return;
    if (o->filter == NULL) {
        delete_bins(command, context);
        reply_deleted_cb(command);
    } else if (command_begin_op(command)) {
        context->search.done_cb = reply_deleted_cb;
        erase_schedules_cb(command);
    }
}
