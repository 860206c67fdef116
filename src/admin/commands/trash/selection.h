/* Selects the bins (queue/trash/trash.h) that a command concerns, and searches their messages. Only for
 * use in src/admin/commands. */
#ifndef HF_ADMIN_COMMANDS_TRASH_SELECTION_H
#define HF_ADMIN_COMMANDS_TRASH_SELECTION_H

#include "admin/commands/messages/bulk.h"
#include "admin/socket.h"
#include "broker/operator/operate.h"

/* A bin is selected if it meets all conditions. It has no pointers, so it stays valid between steps. */
struct bin_selection {
    uint64_t first, last; /* The range of bin numbers. */
    /* The stored names of which the source must have one. Any source matches if the first is empty. */
    char sources[2][STORED_NAME_BYTES + 1];
    /* The caller needs one of these on the bin, unless the source has one of the numbers in `own`. */
    uint8_t permissions;
    uint64_t own[2];
    bool admits_ordered; /* If true, caller_has_ordered() can take the place of the permissions. */
    uint32_t orderer;    /* The caller's key if it lacks the permissions, and otherwise 0. */
    bool
        includes_emptied; /* If true, a bin that a restore has emptied is selected until it is spent. */
    /* If not 0, a mask of BULK_STATE values. The bins of sources[1] then count as dead. */
    uint8_t states;
};

enum bin_use { BINS_TO_LIST, BINS_TO_RESTORE, BINS_TO_ERASE };

/* Selects the bins that --bin, --queue and --vhost name and that the caller may use in this way. If a
 * named bin does not exist, or a change would need further permissions, sends an error reply, frees the
 * command and returns false. */
bool command_select_bins(struct command *command,
                         enum bin_use use,
                         struct bin_selection *ret_selection) MUST_USE;

/* Returns true if the caller may manage a source with this stored name, which need not exist. */
bool caller_manages_source(const struct command *command, const char *source);

/* Returns true if the caller's key has ordered the bin's purge or deletion, and may still manage its
 * source. */
bool caller_has_ordered(const struct command *command, const struct queue *bin);

/* Returns the bins that a final purge of the messages of q in these states must search. */
struct bin_selection bins_of_purge(const struct state *s, const struct queue *q, uint8_t states);

/* Returns the oldest selected bin whose number is at least `number`, or NULL. */
const struct queue *
selected_bin_from(const struct command *command, const struct bin_selection *s, uint64_t number);

/* Visits the selected bins, oldest first. The body must not delete `bin`. */
#define SELECTED_BIN_FOREACH(bin, command, s)                                                      \
    for (const struct queue *bin = selected_bin_from(command, s, 0); bin != NULL;                  \
         bin = selected_bin_from(command, s, bin->number + 1))

/* A bulk operation on each selected bin. It must be the first member of command->context. */
struct bin_search {
    struct bin_selection bins;
    struct bulk bulk; /* The search sets its states and its id range. */
    void (*done_cb)(struct command *command);
    /* The sums of the steps' results. */
    uint64_t count;
    uint64_t taken;
    bool may_expire;
    struct bulk_result result;     /* Private. */
    struct filter_storage storage; /* Private. */
};

/* Reads the selection and --filter into the zeroed search in command->context. Fails like
 * command_select_bins(). */
bool command_begin_search(struct command *command, enum bin_use use) MUST_USE;

/* Runs the search in steps, as a dry run if the command has --dry-run, and then calls its done_cb.
 * Takes ownership of the command. */
void command_search_bins(struct command *command);

#endif
