/* Implements trash restore.
 *
 * The command selects the bins of one source. If the source is missing and has a definition, the command
 * creates it (broker/trash/recreate.h). It then starts the task that moves the messages. All this is one
 * log entry, unless the definition needs several steps. */
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/commands/task.h"
#include "admin/commands/trash/outlook.h"
#include "admin/commands/trash/selection.h"
#include "base/mem.h"
#include "base/text/plural.h"
#include "broker/core/internal.h"
#include "broker/trash/recreate.h"
#include "queue/message/keys.h"
#include "queue/metadata_fields.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define CAUSES_BYTES (TRASH_CAUSES * sizeof ", 18446744073709551615 overflowed")

/* The context of the command. */
struct restore {
    struct bin_search search;
    char target[STORED_NAME_BYTES + 1];
    uint64_t home; /* The number of the bin that has or had the target's definition, or 0. */
    bool creates;  /* True if this command creates the target. */
    bool includes_dlq;
    uint64_t lag_count;     /* The messages of the selected lags that can return. */
    uint64_t trimmed_count; /* The other messages of these lags. */
    uint64_t undone;        /* The number of the bin if --bin undoes a purge or deletion, or 0. */
    char causes[CAUSES_BYTES]; /* The result of list_mixed_causes(). */
    struct recreation recreation;
};

/* --- Selecting --- */

static bool
has_contents(const struct queue *bin)
{
    return bin->counts.messages + bin_lag_count(bin) > 0;
}

/* Returns the oldest bin of the source that the command names, or NULL. A queue has precedence over an
 * exchange with the same name, unless only the exchange has something to restore. */
static const struct queue *
find_first_bin(const struct command *command, const struct bin_selection *bins)
{
    const struct queue *best = NULL;
    unsigned best_rank = 0;
    SELECTED_BIN_FOREACH (bin, command, bins) {
        bool is_queue = !name_is_topic(slice_from_text(bin->bin->source_name));
        bool is_useful =
            has_contents(bin) || (command->options.to == NULL && bin_has_definition(bin));
        unsigned rank = is_useful && is_queue         ? 4
                        : command->options.to != NULL ? is_useful
                        : bin_has_definition(bin)     ? 3
                                                      : 1 + is_queue;
        if (rank > best_rank) {
            best = bin;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns the bin from which the source was created, or else the one with its newest definition. Returns
 * NULL if there is neither. */
static const struct queue *
find_home(const struct command *command,
          const struct bin_selection *bins,
          const struct queue *first)
{
    const struct queue *home = NULL;
    struct bin_selection all = *bins;
    all.first = 0;
    all.last = UINT64_MAX;
    if (command->options.bin != NULL &&
        (bin_awaits_restore(first) || bin_restored_queue(first) != NULL))
        return first;
    SELECTED_BIN_FOREACH (bin, command, &all) {
        if (bin_restored_queue(bin) != NULL)
            return bin;
        if (bin_awaits_restore(bin))
            home = bin;
    }
    return home;
}

static bool
is_dedicated(const struct queue *target, const struct queue *home)
{
    if (target != NULL || home == NULL)
        return target != NULL && queue_owns_dlq(target);
    struct definition_reader first = definition_open(home);
    return definition_next(&first) && first.part.queue.is_dedicated;
}

/* Returns the number of the last bin of the deletion that begins with `home`. */
static uint64_t
last_of_deletion(const struct queue *home)
{
    uint64_t last = home->number;
    BIN_FOREACH_FROM(bin, home->state, home->number)
    if (bin->bin->source == home->bin->source ||
        (bin->created_ms == home->created_ms && bin_is_of_dlq(bin, bin_source_hash(home))))
        last = bin->number;
    return last;
}

/* Narrows the selection to one source, and fills in what the command does with it. */
static void
plan(const struct command *command, struct restore *r, const struct queue *first)
{
    const struct options *o = &command->options;
    struct bin_selection *bins = &r->search.bins;
    const char *source = first->bin->source_name;
    (void)snprintf(bins->sources[0], sizeof bins->sources[0], "%s", source);
    (void)snprintf(r->target, sizeof r->target, "%s", o->to != NULL ? o->to : source);
    bins->sources[1][0] = '\0';
    if (strcmp(r->target, source) != 0)
        return;
    const struct state *s = command_state(command);
    const struct queue *target = state_queue_by_name(s, slice_from_text(source));
    const struct queue *home = find_home(command, bins, first);
    r->creates = target == NULL && home != NULL;
    r->undone =
        o->bin != NULL && (first->bin->cause >= TRASH_PURGED || r->creates) ? first->number : 0;
    r->includes_dlq = trash_keeps_definitions(s) && is_dedicated(target, home);
    if (r->includes_dlq)
        (void)snprintf(bins->sources[1], sizeof bins->sources[1], "%.*s" SUBSCRIPTION_DLQ_SUFFIX,
                       (int)(STORED_NAME_BYTES - strlen(SUBSCRIPTION_DLQ_SUFFIX)), source);
    if (o->bin != NULL && home == first)
        bins->last = last_of_deletion(home);
    if (home != NULL && (o->bin == NULL || home == first || r->creates))
        r->home = home->number;
}

/* Only an unfiltered restore to their own subscriptions copies the lags. */
static void
count_lags(const struct command *command, struct restore *r)
{
    if (command->options.filter != NULL || strcmp(r->target, r->search.bins.sources[0]) != 0)
        return;
    SELECTED_BIN_FOREACH (bin, command, &r->search.bins) {
        r->lag_count += bin_lag_count(bin) - bin_trimmed_count(bin);
        r->trimmed_count += bin_trimmed_count(bin);
    }
}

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
        /* What was sent to a deleted queue belongs to its deletion. */
        if (bin_restorable_count(bin) == 0 ||
            (bin->bin->cause == TRASH_UNROUTABLE &&
             !name_is_topic(slice_from_text(bin->bin->source_name))))
            continue;
        causes += messages[bin->bin->cause] == 0;
        messages[bin->bin->cause] += bin_restorable_count(bin);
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
refuse_mixed_causes(struct command *command, const struct restore *r)
{
    bytes_printf(&command->text,
                 "the bins of %s have different causes (%s): select one from 'trash list' with "
                 "--bin, or add --yes to restore all",
                 name_plain_text(r->search.bins.sources[0]), r->causes);
    struct json_writer w = command_begin_json(command);
    command->exit = EXIT_USAGE;
    json_put_text(&w, "error", slice_of(command->text.data, command->text.size));
    json_put_u64(&w, "exit", command->exit);
    json_put_bool(&w, "needs_yes", true);
    json_object_end(&w);
    command_done(command);
}

/* --- Permissions. On failure, each function sends an error reply, frees the command and returns false --- */

/* A key needs no publish permission to undo its own purge or deletion. */
static bool
require_target(struct command *command, struct bin_selection *bins, const char *name)
{
    bool is_own_undo = strcmp(name, bins->sources[0]) == 0;
    SELECTED_BIN_FOREACH (bin, command, bins)
        is_own_undo &= !has_contents(bin) || caller_has_ordered(command, bin);
    if (is_own_undo && command->caller != NULL)
        bins->orderer = command->caller->number;
    return (is_own_undo || caller_require(command, ACCESS_PUBLISH, name)) &&
           ((!is_own_undo && bins->orderer == 0) || caller_require(command, ACCESS_TO_SET, name));
}

/* With auto-create, a publisher or consumer could declare the queue itself. */
static bool
require_creation(struct command *command, const struct queue *home)
{
    struct definition_reader first = definition_open(home);
    bool may_declare = command->node->config->auto_create && definition_next(&first) &&
                       metadata_has(first.part.queue.metadata, METADATA_IS_DECLARED) &&
                       caller_has(command, ACCESS_PUBLISH | ACCESS_CONSUME, home->bin->source_name);
    if (!may_declare && !caller_require(command, ACCESS_ADMIN, home->bin->source_name))
        return false;
    enum failure code = recreate_check(command_broker(command), home);
    if (code == FAILURE_NAME_TAKEN)
        command_refuse(
            command, code,
            "cannot create '%s' again, because a queue has the name '%s" SUBSCRIPTION_DLQ_SUFFIX
            "': delete it, or name another target with --to",
            home->bin->source_name, home->bin->source_name);
    else if (code != FAILURE_NONE)
        command_refuse(command, code, "cannot create '%s' again: %s", home->bin->source_name,
                       failure_text(code));
    return code == FAILURE_NONE;
}

static bool
admit(struct command *command, struct restore *r)
{
    const struct state *s = command_state(command);
    const struct queue *target = state_queue_by_name(s, slice_from_text(r->target));
    bool is_topic = name_is_topic(slice_from_text(r->target));
    bool has_messages = false;
    SELECTED_BIN_FOREACH (bin, command, &r->search.bins)
        has_messages |= has_contents(bin);
    const struct queue *home = state_queue(s, r->home);
    if (is_topic && (home == NULL || (has_messages && !r->creates && !bin_has_definition(home)))) {
        command_fail(command, EXIT_USAGE, "%s is not a queue: name the target queue with --to",
                     name_plain_text(r->target));
        return false;
    }
    if (!is_topic && has_messages && !require_target(command, &r->search.bins, r->target))
        return false;
    if (r->creates)
        return require_creation(command, home);
    if (target == NULL)
        command_refuse(command, FAILURE_NO_QUEUE,
                       "there is no queue '%s', and the trash has no definition of it: create it, "
                       "or name another one with --to",
                       r->target);
    return target != NULL && !command_refuse_frozen(command, target);
}

/* --- Replies --- */

/* Adds the members and the text about the definition to the open object of w. */
static void
put_definition(struct command *command, struct json_writer *w, const struct restore *r)
{
    const struct recreation *done = &r->recreation;
    struct bytes note = {};
    json_put_bool(w, "created", r->creates);
    if (r->creates)
        bytes_printf(&note, "%s %s created again\n", r->target,
                     command->options.is_dry_run ? "would be" : "is");
    const struct queue *target =
        state_queue_by_name(command_state(command), slice_from_text(r->target));
    if (target != NULL && queue_awaits_undo(target))
        bytes_put_text(&note,
                       "it is ordered, so it delivers nothing until its messages are back\n");
    if (r->trimmed_count > 0)
        bytes_printf(
            &note,
            "%" PRIu64
            " message%s of the lag cannot return, because the topic's archive was trimmed\n",
            r->trimmed_count, plural(r->trimmed_count));
    json_array_begin(w, "left_out");
    for (uint64_t i = 0; i < min_u64(done->left_out_count, LEFT_OUT_LISTED_MAX); i++) {
        const struct left_out *row = &done->left_out[i];
        if (row->kind == NULL)
            continue;
        json_object_begin(w, NULL);
        json_put_string(w, "kind", row->kind);
        json_put_string(w, "name", row->name);
        json_put_string(w, "reason", row->reason);
        json_object_end(w);
        bytes_printf(&note, "left out: %s %s: %s\n", row->kind, row->name, row->reason);
    }
    json_array_end(w);
    json_put_u64(w, "left_out_count", done->left_out_count);
    if (done->left_out_count > LEFT_OUT_LISTED_MAX)
        bytes_printf(&note, "left out in all: %" PRIu64 "\n", done->left_out_count);
    const struct queue *named = state_queue(command_state(command), r->undone);
    struct bytes earlier = {};
    if (named != NULL)
        command_put_earlier_bins(command, w, named, &earlier);
    if (earlier.size > 0)
        bytes_printf(&note, "%.*s\n", (int)earlier.size - 1, (const char *)earlier.data + 1);
    bytes_fini(&earlier);
    if (note.size > 0)
        json_put_text(w, "definition_note", slice_of(note.data, note.size - 1));
    bytes_put(&note, command->text.data, command->text.size);
    bytes_fini(&command->text);
    command->text = note;
}

static void
reply_dry_run_cb(struct command *command)
{
    struct restore *r = command->context;
    const struct bin_search *search = &r->search;
    r->search.count += r->lag_count;
    if (command->options.count != 0)
        r->search.count = min_u64(r->search.count, command->options.count);
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", search->bins.sources[0]);
    json_put_string(&w, "to", r->target);
    json_put_u64(&w, "moved", search->count);
    json_put_u64(&w, "remaining", search->taken);
    json_put_bool(&w, "dry_run", true);
    bytes_printf(&command->text, "would be restored: %" PRIu64 " message%s of %s to queue %s",
                 search->count, plural(search->count), search->bins.sources[0], r->target);
    if (search->taken > 0)
        bytes_printf(&command->text, "; remaining: %" PRIu64 " " UNRESTORED_TEXT, search->taken);
    if (r->causes[0] != '\0')
        bytes_printf(&command->text, "\nthe bins have different causes: %s", r->causes);
    if (search->may_expire)
        command_warn_of_expiry(command, &w);
    put_definition(command, &w, r);
    json_object_end(&w);
    command_done(command);
}

static void
reply_without_task(struct command *command, const struct restore *r, bool has_messages)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", r->target);
    json_put_string(&w, "state", task_state_name(TASK_FINISHED));
    json_put_u64(&w, "moved", 0);
    json_put_u64(&w, "total", 0);
    bytes_printf(&command->text,
                 has_messages
                     ? "the unroutable messages of %s stay in the trash: name their queue with --to"
                     : "the trash has no messages of %s",
                 r->target);
    put_definition(command, &w, r);
    json_object_end(&w);
    command_reply(command);
}

static void
reply_with_task(struct command *command,
                const struct restore *r,
                const struct queue *target,
                const struct queue_task *task)
{
    struct json_writer w;
    json_write_begin(&w, &command->json);
    command_put_task(command, &w, NULL, target, task);
    command->json.size--; /* Opens the task's object again. */
    put_definition(command, &w, r);
    json_object_end(&w);
    command_reply(command);
}

/* --- Steps --- */

/* Returns the running task of an earlier attempt of this undo, or NULL. */
static const struct queue_task *
find_earlier_task(const struct queue *home,
                  const struct queue *target,
                  const struct task_spec *spec)
{
    const struct queue_task *task = task_running(target, TASK_RESTORE);
    return task != NULL && home != NULL && task->restore.source_hash == bin_source_hash(home) &&
                   task->restore.bin <= spec->bin->number &&
                   task->restore.last_bin >= spec->last_bin && task->max == 0 &&
                   task->key_size == 0 && !message_match_is_set(&task->match)
               ? task
               : NULL;
}

/* Starts the task, if there are messages, and replies. The messages of a deletion return to the time
 * to live that they had, so their undo needs no --yes. */
static void
restore_messages(struct command *command, const struct restore *r, const struct queue *target)
{
    const struct options *o = &command->options;
    const struct queue *home = state_queue(command_state(command), r->home);
    bool is_undo = home != NULL && bin_restored_queue(home) == target;
    struct task_spec spec = {
        .kind = TASK_RESTORE,
        .credential = command->grant.credential,
        .rate = (uint32_t)o->rate,
        .orderer = r->search.bins.orderer,
        .includes_dlq = r->includes_dlq,
        .goes_first = r->creates && keys_keep_order(target) && task_by_age(target, 0) == NULL,
        .key = r->search.bulk.key,
        .max = (uint32_t)o->count,
        .match = r->search.bulk.match,
    };
    SELECTED_BIN_FOREACH (bin, command, &r->search.bins) {
        if (!has_contents(bin))
            continue;
        spec.bin = spec.bin != NULL ? spec.bin : bin;
        spec.last_bin = bin->number;
        is_undo =
            is_undo &&
            (r->creates || (bin->number >= home->number && bin->number <= last_of_deletion(home)));
    }
    spec.forbids_expiry = !o->accepts_expiry && !is_undo;
    if (spec.bin == NULL || target->topic != NULL) {
        reply_without_task(command, r, spec.bin != NULL);
        return;
    }
    const struct queue_task *task = find_earlier_task(home, target, &spec);
    enum failure code =
        task != NULL ? FAILURE_NONE : broker_start_task(command_broker(command), target, &spec);
    if (code == FAILURE_NONE)
        reply_with_task(command, r, target, task != NULL ? task : task_by_age(target, 0));
    else
        command_reply_start(command, target, &spec, code);
}

/* The reply is sent when the batch commits, so it may be prepared within the atomic group. */
static void
step_cb(struct command *command)
{
    struct restore *r = command->context;
    struct broker *b = command_broker(command);
    const struct queue *home = state_queue(b->state, r->home);
    const struct queue *target = state_queue_by_name(b->state, slice_from_text(r->target));
    command->then_cb = NULL;
    r->recreation.caller = command->caller;
    if (target == NULL && (home == NULL || !bin_awaits_restore(home))) {
        command_refuse(command, FAILURE_NO_QUEUE, "'%s' was deleted again during its restore",
                       r->target);
    } else if (home == NULL || !bin_has_definition(home) ||
               (target != NULL && bin_restored_queue(home) != target)) {
        restore_messages(command, r, target);
    } else {
        batch_pin(b);
        if (recreate_step(b, home, &r->recreation)) {
            restore_messages(command, r, bin_restored_queue(home));
        } else {
            command->then_cb = step_cb;
            command_extend(command);
            command_wait_batch(command, broker_barrier(b));
        }
        batch_unpin(b);
    }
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
    struct restore *r = mem_calloc(1, sizeof *r);
    command->context = r; /* The command frees the context. */
    if (!command_begin_search(command, BINS_TO_RESTORE))
        return;
    const struct queue *first = find_first_bin(command, &r->search.bins);
    if (first == NULL) {
        command_fail(command, EXIT_NOT_FOUND, "the trash has no messages of %s: see 'trash list'",
                     o->queue != NULL ? o->queue : o->bin);
        return;
    }
    plan(command, r, first);
    if (!admit(command, r))
        return;
    count_lags(command, r);
    const struct state *s = command_state(command);
    const struct queue *home = state_queue(s, r->home);
    if (home != NULL && !r->creates && bin_awaits_restore(home))
        recreate_skip(home, &r->recreation);
    /* The messages of an earlier deletion of the name do not get their own definition either. */
    SELECTED_BIN_FOREACH (bin, command, &r->search.bins)
        if (home != NULL && bin != home && has_contents(bin) && bin_awaits_restore(bin))
            recreate_skip(bin, &r->recreation);
    if (o->bin == NULL)
        list_mixed_causes(command, &r->search.bins, r->causes);
    if (!o->is_dry_run && r->causes[0] != '\0' && !o->accepts_expiry) {
        refuse_mixed_causes(command, r);
    } else if (!o->is_dry_run) {
        step_cb(command);
    } else if (command_begin_op(command)) {
        const struct queue *target = state_queue_by_name(s, slice_from_text(r->target));
        if (target != NULL) {
            r->search.bulk.operation = BULK_MOVE;
            r->search.bulk.target = target->number;
        }
        r->search.done_cb = reply_dry_run_cb;
        command_search_bins(command);
    }
}
