/* The trash has few bins, so each lookup visits them in order. */
#include "admin/commands/trash/selection.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/task.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "queue/message/bulk.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <stdio.h>
#include <string.h>

/* Stores the names under which a queue or an exchange with this typed name is a source. The source
 * may no longer exist, so no lookup can turn a declared name into the stored one. */
static void
name_sources(struct slice host, struct slice typed, struct bin_selection *s)
{
    struct hosted_name parts = virtual_host_split(typed);
    if (host.size > 0 && !slice_equal(parts.host, host))
        parts = (struct hosted_name){host, name_plain(typed)};
    parts.name.size = min_u64(parts.name.size, ORIGINAL_NAME_BYTES);
    for (unsigned i = 0; i < 2; i++) {
        bool is_topic = i == 1 || name_is_topic(typed);
        if (!virtual_host_allows_name(
                virtual_host_join(parts.host, parts.name, is_topic, s->sources[i])))
            (void)virtual_host_store_name(parts.host, parts.name, is_topic, s->sources[i]);
    }
}

/* The rule for a subscription covers its NAME.dlq only while that queue exists. */
bool
caller_manages_source(const struct command *command, const char *source)
{
    char owner[STORED_NAME_BYTES + 1];
    size_t size = excess_u64(strlen(source), strlen(SUBSCRIPTION_DLQ_SUFFIX));
    if (caller_has(command, ACCESS_TO_SET, source))
        return true;
    (void)snprintf(owner, sizeof owner, "%.*s", (int)size, source);
    return size > 0 && strcmp(source + size, SUBSCRIPTION_DLQ_SUFFIX) == 0 &&
           state_queue_by_name(command_state(command), slice_from_text(source)) == NULL &&
           caller_has(command, ACCESS_TO_SET, owner);
}

/* No other key ever gets the number of a deleted one. */
bool
caller_has_ordered(const struct command *command, const struct queue *bin)
{
    return command->caller != NULL && bin->bin->orderer == command->caller->number &&
           caller_manages_source(command, bin->bin->source_name);
}

/* Returns false, with the same effects as command_select_bins(), unless the caller may use all bins in
 * `scope` or has some of its own there. */
static bool
admit_caller(struct command *command, const char *scope, struct bin_selection *s)
{
    if (caller_has(command, s->permissions, scope))
        return caller_require(command, s->permissions, scope);
    s->orderer = command->caller->number;
    if (s->admits_ordered &&
        (selected_bin_from(command, s, 0) != NULL ||
         (s->permissions == ACCESS_TO_SEE && caller_manages_source(command, s->sources[0]))))
        return true;
    command_refuse(
        command, FAILURE_DENIED, "the command requires the %s permission on all queues of %s%s",
        s->permissions == ACCESS_TO_SEE ? "monitor" : "manage",
        strcmp(scope, ALL_NAMES) == 0 ? "the cluster" : "the virtual host",
        s->admits_ordered ? ", except for a bin of this key's own purge or deletion" : "");
    return false;
}

bool
command_select_bins(struct command *command, enum bin_use use, struct bin_selection *ret_selection)
{
    const struct options *o = &command->options;
    char any_bin[STORED_NAME_BYTES + 1];
    *ret_selection =
        (struct bin_selection){.last = UINT64_MAX,
                               .permissions = use == BINS_TO_LIST ? ACCESS_TO_SEE : ACCESS_MANAGE,
                               .admits_ordered = use != BINS_TO_ERASE,
                               .includes_emptied = use != BINS_TO_LIST};
    if (o->queue != NULL)
        name_sources(command_host(command), slice_from_text(o->queue), ret_selection);
    (void)virtual_host_join(o->queue != NULL ? virtual_host_of(ret_selection->sources[0])
                                             : command_host(command),
                            slice_from_text(BIN_PREFIX), false, any_bin);
    const char *scope = o->bin != NULL                         ? o->bin
                        : o->queue != NULL || o->vhost != NULL ? any_bin
                                                               : ALL_NAMES;
    if (o->bin != NULL) {
        const struct queue *bin =
            trash_bin_by_name(command_state(command), slice_from_text(o->bin));
        ret_selection->first = ret_selection->last = bin == NULL ? 0 : bin->number;
    }
    /* A general list omits what the caller may not see, but an erasure must skip nothing silently. */
    if ((use != BINS_TO_LIST || o->queue != NULL) && !admit_caller(command, scope, ret_selection))
        return false;
    if (o->bin == NULL || selected_bin_from(command, ret_selection, 0) != NULL)
        return true;
    command_fail(command, EXIT_NOT_FOUND, "there is no bin '%s'%s%s: see 'trash list'", o->bin,
                 o->queue != NULL ? " of " : "", o->queue != NULL ? o->queue : "");
    return false;
}

/* A reused name grants nothing, so the bins of an earlier queue need a permission of their own. */
struct bin_selection
bins_of_purge(const struct state *s, const struct queue *q, uint8_t states)
{
    const struct queue *dlq = dead_letters_queue(s, q);
    struct bin_selection selection = {.last = UINT64_MAX,
                                      .permissions = ACCESS_MANAGE,
                                      .own = {q->number, (dlq != NULL ? dlq : q)->number},
                                      .states = states};
    (void)snprintf(selection.sources[0], sizeof selection.sources[0], "%s", q->name);
    (void)snprintf(selection.sources[1], sizeof selection.sources[1], "%s",
                   dlq != NULL ? dlq->name : "");
    return selection;
}

/* A list of a queue's bins includes those of its NAME.dlq. */
static bool
is_listed_dlq(const struct bin_selection *s, const char *source)
{
    size_t size = strlen(s->sources[0]);
    return s->permissions == ACCESS_TO_SEE && strncmp(source, s->sources[0], size) == 0 &&
           strcmp(source + size, SUBSCRIPTION_DLQ_SUFFIX) == 0;
}

static bool
is_selected(const struct command *command, const struct bin_selection *s, const struct queue *q)
{
    const struct bin *bin = q->bin;
    bool is_second =
        strcmp(bin->source_name, s->sources[1]) == 0 || is_listed_dlq(s, bin->source_name);
    bool is_own = bin->source != 0 && (bin->source == s->own[0] || bin->source == s->own[1]);
    if (s->sources[0][0] != '\0' && !is_second && strcmp(bin->source_name, s->sources[0]) != 0)
        return false;
    if (s->states != 0 && (s->states == BULK_STATE_DEAD) != (bin->is_dead || is_second))
        return false;
    return (q->counts.messages + bin_lag_count(q) > 0 || bin_only_counts_missed(q) ||
            (s->includes_emptied ? !bin_is_spent(q) : bin_has_definition(q) && !bin_is_spent(q))) &&
           (command->options.vhost == NULL ||
            slice_equal(virtual_host_of(q->name), command_host(command))) &&
           (is_own || (s->admits_ordered && caller_has_ordered(command, q)) ||
            caller_has(command, s->permissions, q->name));
}

const struct queue *
selected_bin_from(const struct command *command, const struct bin_selection *s, uint64_t number)
{
    for (const struct queue *bin =
             trash_bin_from(command_state(command), max_u64(number, s->first));
         bin != NULL && bin->number <= s->last; bin = trash_bin_after(bin))
        if (is_selected(command, s, bin))
            return bin;
    return NULL;
}

bool
command_begin_search(struct command *command, enum bin_use use)
{
    struct bin_search *search = command->context;
    search->bulk.states = BULK_STATE_WAITING;
    return command_select_bins(command, use, &search->bins) &&
           command_read_bulk_filter(command, &search->bulk, &search->storage);
}

/* Called when a step has been committed. */
static void
step_done_cb(struct command *command)
{
    struct bin_search *search = command->context;
    const struct bulk_result *result = &search->result;
    search->count += result->count;
    search->taken += result->taken;
    search->may_expire |= result->may_expire;
    search->bulk.after = result->seen;
    search->bulk.last = result->last;
    search->bulk.has_after = search->bulk.has_last = result->has_more;
    search->bins.first += !result->has_more;
    command_search_bins(command);
}

void
command_search_bins(struct command *command)
{
    struct bin_search *search = command->context;
    const struct options *o = &command->options;
    const struct queue *bin = selected_bin_from(command, &search->bins, 0);
    while (bin != NULL && bin->counts.messages == 0) /* bound: TRASH_BINS_MAX */
        bin = selected_bin_from(command, &search->bins, bin->number + 1);
    if (bin == NULL || (o->count != 0 && search->count == o->count)) {
        command->then_cb = NULL;
        search->done_cb(command);
        return;
    }
    if (bin->number != search->bins.first)
        search->bulk.has_after = search->bulk.has_last = false;
    search->bins.first = bin->number;
    search->bulk.states = bin->bin->is_dead ? BULK_STATE_DEAD : BULK_STATE_WAITING;
    search->bulk.max = o->count == 0 ? 0 : (uint32_t)(o->count - search->count);
    enum status st = bulk_execute(command_broker(command), leader_queue_use(bin), &search->bulk,
                                  o->is_dry_run, &search->result);
    if (!command_has_scanned(command, st, command_search_bins))
        return;
    if (st != ST_OK) {
        command_fail_status(command, st, "the bin no longer exists");
        return;
    }
    command->then_cb = step_done_cb;
    command_extend(command);
    command_wait_batch(command, search->result.batch);
}
