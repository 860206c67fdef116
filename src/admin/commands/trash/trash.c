/* Implements trash list, restore and delete. */
#include "queue/trash/trash.h"
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/as_of.h"
#include "admin/commands/messages/bulk.h"
#include "admin/commands/table.h"
#include "admin/commands/trash/outlook.h"
#include "admin/commands/trash/selection.h"
#include "admin/page.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "queue/message/bulk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CAUSES_BYTES (TRASH_CAUSES * sizeof ", 18446744073709551615 overflowed")

/* The context of a command that searches bins. */
struct trash_context {
    struct bin_search search;
    struct filter_storage storage;
    struct as_of as_of;
    char target[STORED_NAME_BYTES + 1];
    char causes[CAUSES_BYTES]; /* The result of list_mixed_causes(). */
};

/* --- List --- */

static void
put_bin(struct json_writer *w, const struct state *s, const struct queue *q)
{
    const struct bin *bin = q->bin;
    const struct slice source = slice_from_text(bin->source_name);
    json_object_begin(w, NULL);
    json_put_string(w, "bin", q->name);
    json_put_string(w, "source", bin->source_name);
    json_put_bool(w, "source_exists",
                  !name_is_topic(source) && state_queue_by_name(s, source) != NULL);
    json_put_string(w, "cause", trash_cause_name(bin->cause));
    json_put_bool(w, "dead", bin->is_dead);
    json_put_u64(w, "messages", q->counts.messages);
    json_put_u64(w, "bytes", queue_resident_bytes(q) + q->counts.segment_bytes);
    json_put_u64(w, "created_ms", q->created_ms);
    json_put_u64(w, "ends_ms", q->created_ms + BIN_KEEP_MS);
    json_put_bool(w, "incomplete", bin_missed(q) > 0);
    json_put_u64(w, "missed", bin_missed(q));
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

/* Creates the context, and reads the selection and --filter. On failure, sends an error reply, frees
 * the command and returns NULL. */
static struct trash_context *
context_new(struct command *command, enum bin_use use)
{
    struct trash_context *context = mem_calloc(1, sizeof *context);
    command->context = context; /* The command frees the context. */
    context->search.bulk.states = BULK_STATE_WAITING;
    return command_select_bins(command, use, &context->search.bins) &&
                   command_read_bulk_filter(command, &context->search.bulk, &context->storage)
               ? context
               : NULL;
}

/* --- Restore --- */

/* Counts the selected messages by cause, as in "5 overflowed, 500 purged". The text is empty if all
 * have one cause. */
static void
list_mixed_causes(const struct command *command,
                  const struct bin_selection *bins,
                  char ret_text[CAUSES_BYTES])
{
    uint64_t messages[TRASH_CAUSES] = {};
    unsigned causes = 0;
    size_t size = 0;
    SELECTED_BIN_FOREACH (bin, command, bins) {
        causes += messages[bin->bin->cause] == 0;
        messages[bin->bin->cause] += bin->counts.messages;
    }
    ret_text[0] = '\0';
    for (enum trash_cause cause = 0; causes > 1 && cause < TRASH_CAUSES; cause++)
        if (messages[cause] > 0)
            size +=
                (size_t)snprintf(ret_text + size, CAUSES_BYTES - size, "%s%" PRIu64 " %s",
                                 size > 0 ? ", " : "", messages[cause], trash_cause_name(cause));
}

/* Sends an error reply whose member needs_yes lets holdfastctl ask, and frees the command. */
static void
refuse_mixed_causes(struct command *command, const struct trash_context *context)
{
    bytes_printf(&command->text,
                 "the bins of %s have different causes (%s): select one from 'trash list' with "
                 "--bin, or add --yes to restore all",
                 name_plain_text(context->search.bins.sources[0]), context->causes);
    struct json_writer w = command_begin_json(command);
    command->exit = EXIT_USAGE;
    json_put_text(&w, "error", slice_of(command->text.data, command->text.size));
    json_put_u64(&w, "exit", command->exit);
    json_put_bool(&w, "needs_yes", true);
    json_object_end(&w);
    command_done(command);
}

static void
reply_dry_restore_cb(struct command *command)
{
    const struct trash_context *context = command->context;
    const struct bin_search *search = &context->search;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", search->bins.sources[0]);
    json_put_string(&w, "to", context->target);
    json_put_u64(&w, "moved", search->count);
    json_put_u64(&w, "remaining", search->taken);
    json_put_bool(&w, "dry_run", true);
    bytes_printf(&command->text, "would be restored: %" PRIu64 " message%s of %s to queue %s",
                 search->count, plural(search->count), search->bins.sources[0], context->target);
    if (search->taken > 0)
        bytes_printf(&command->text, "; remaining: %" PRIu64 " " UNRESTORED_TEXT, search->taken);
    if (context->causes[0] != '\0')
        bytes_printf(&command->text, "\nthe bins have different causes: %s", context->causes);
    if (search->may_expire)
        command_warn_of_expiry(command, &w);
    json_object_end(&w);
    command_done(command);
}

/* A key needs no publish permission to undo its own purge or deletion. On failure, sends an error
 * reply, frees the command and returns false. */
static bool
require_target(struct command *command, const struct bin_selection *bins, const char *name)
{
    bool is_own_undo = strcmp(name, bins->sources[0]) == 0;
    SELECTED_BIN_FOREACH (bin, command, bins)
        is_own_undo &= caller_has_ordered(command, bin);
    return (is_own_undo || caller_require(command, ACCESS_PUBLISH, name)) &&
           ((!is_own_undo && bins->orderer == 0) || caller_require(command, ACCESS_TO_SET, name));
}

/* Returns the queue that a restore of this bin fills. On failure, sends an error reply, frees the
 * command and returns NULL. */
static const struct queue *
find_target(struct command *command, const struct bin_selection *bins, const struct queue *bin)
{
    const char *name = command->options.to != NULL ? command->options.to : bin->bin->source_name;
    if (name_is_topic(slice_from_text(name))) {
        command_fail(command, EXIT_USAGE, "%s is not a queue: name the target queue with --to",
                     name_plain_text(name));
        return NULL;
    }
    if (!require_target(command, bins, name))
        return NULL;
    const struct queue *q = state_queue_by_name(command_state(command), slice_from_text(name));
    if (q != NULL)
        return command_refuse_frozen(command, q) ? NULL : q;
    command_refuse(command, FAILURE_NO_QUEUE,
                   "there is no queue '%s': create it, or name another one with --to", name);
    return NULL;
}

static void
start_restore(struct command *command,
              const struct trash_context *context,
              const struct queue *oldest,
              const struct queue *target)
{
    const struct options *o = &command->options;
    const struct bin_search *search = &context->search;
    struct task_spec spec = {
        .kind = TASK_RESTORE,
        .credential = command->grant.credential,
        .rate = (uint32_t)o->rate,
        .bin = oldest,
        .orderer = search->bins.orderer,
        .key = search->bulk.key,
        .max = (uint32_t)o->count,
        .match = search->bulk.match,
        .forbids_expiry = !o->accepts_expiry,
    };
    SELECTED_BIN_FOREACH (bin, command, &search->bins)
        spec.last_bin = bin->number;
    command_reply_start(command, target, &spec,
                        broker_start_task(command_broker(command), target, &spec));
}

void
handle_trash_restore(struct command *command)
{
    const struct options *o = &command->options;
    if (o->bin != NULL ? o->is_all
                       : o->queue == NULL || (!o->is_all && o->filter == NULL && o->count == 0)) {
        command_fail(command, EXIT_USAGE,
                     "specify either a queue with --all, or --bin: see 'trash list'");
        return;
    }
    struct trash_context *context = context_new(command, BINS_TO_RESTORE);
    if (context == NULL)
        return;
    struct bin_selection *bins = &context->search.bins;
    /* A queue has precedence over an exchange with the same name. */
    struct bin_selection of_queue = *bins;
    of_queue.sources[1][0] = '\0';
    const struct queue *oldest = selected_bin_from(command, &of_queue, 0);
    if (oldest == NULL && (oldest = selected_bin_from(command, bins, 0)) == NULL) {
        command_fail(command, EXIT_NOT_FOUND, "the trash has no messages of %s: see 'trash list'",
                     o->queue);
        return;
    }
    (void)snprintf(bins->sources[0], sizeof bins->sources[0], "%s", oldest->bin->source_name);
    bins->sources[1][0] = '\0';
    const struct queue *target = find_target(command, bins, oldest);
    if (target == NULL)
        return;
    list_mixed_causes(command, bins, context->causes);
    if (!o->is_dry_run && context->causes[0] != '\0' && !o->accepts_expiry) {
        refuse_mixed_causes(command, context);
    } else if (!o->is_dry_run) {
        start_restore(command, context, oldest, target);
    } else if (command_begin_op(command)) {
        (void)snprintf(context->target, sizeof context->target, "%s", target->name);
        context->search.bulk.move_to = target->number;
        context->search.done_cb = reply_dry_restore_cb;
        command_search_bins(command);
    }
}

/* --- Delete --- */

static void
reply_deleted_cb(struct command *command)
{
    const struct trash_context *context = command->context;
    bool is_dry = command->options.is_dry_run;
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "deleted", context->search.count);
    json_put_bool(&w, "dry_run", is_dry);
    if (is_dry)
        command_put_as_of(&w, &context->as_of);
    json_object_end(&w);
    bytes_printf(&command->text, "%sdeleted for good: %" PRIu64 " message%s in the trash",
                 is_dry ? "would be " : "", context->search.count, plural(context->search.count));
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
delete_bins(struct command *command, struct bin_search *search)
{
    struct broker *b = command_broker(command);
    const struct queue *bin = selected_bin_from(command, &search->bins, 0);
    uint64_t count = 0;
    SELECTED_BIN_FOREACH (each, command, &search->bins) {
        search->count += each->counts.messages;
        count++;
    }
    if (command->options.is_dry_run || bin == NULL)
        return;
    batch_begin(b, true);
    audit_trash_delete(b, bin, search->count, count - 1);
    while (bin != NULL) { /* bound: TRASH_BINS_MAX */
        uint64_t number = bin->number;
        trash_delete_bin(b, bin);
        bin = selected_bin_from(command, &search->bins, number + 1);
    }
}

void
handle_trash_delete(struct command *command)
{
    const struct options *o = &command->options;
    if (o->bin != NULL ? o->is_all : !o->is_all && o->filter == NULL) {
        command_fail(command, EXIT_USAGE, "specify one of --all, --bin and --filter");
        return;
    }
    struct trash_context *context = context_new(command, BINS_TO_ERASE);
    if (context == NULL || !fix_bins(command, context))
        return;
    if (o->filter == NULL) {
        delete_bins(command, &context->search);
        reply_deleted_cb(command);
    } else if (command_begin_op(command)) {
        context->search.done_cb = reply_deleted_cb;
        command_search_bins(command);
    }
}
