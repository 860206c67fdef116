/* Finds, removes and reports the routes and schedules that the change of an access key affects
 * (broker/lifecycle/grants.h). Only for use in src/admin/commands.
 *
 * A command calls key_change_prepare(), key_change_check(), changes the key and then calls
 * key_change_finish(). The first search lets the command refuse. The second one finds the routes that
 * the key has added during the first. With --unbind, both remove routes, so that a command that a
 * failover has interrupted can be repeated. The state is in command->context. */
#ifndef HF_ADMIN_COMMANDS_KEY_CHANGE_H
#define HF_ADMIN_COMMANDS_KEY_CHANGE_H

#include "admin/args.h"

#define KEY_CHANGE_BOTH_OPTIONS "--unbind and --keep-routes exclude each other: specify only one"

struct json_writer;
struct key_change;

/* Searches before the key `id` gets these rules, or before its deletion or expiry if `rules` is NULL.
 * Returns NULL if the turn has ended first, in which case the command must yield and call it again.
 * The result is command->context. */
struct key_change *
key_change_prepare(struct command *command, struct slice id, const struct slice *rules);

/* Returns true if the key may be changed. Otherwise fails and frees `command`. That happens if a route
 * loses a permission without --unbind or --keep-routes, or if a new key would resume the schedules of
 * an earlier key without --force. */
bool key_change_check(const struct key_change *change, struct command *command) MUST_USE;

/* Searches for one turn after the change. Returns true if the search has ended. */
bool key_change_search_again(struct command *command) MUST_USE;
/* Completes that search, and then calls done_cb, which must send the reply. */
void key_change_finish(struct command *command, void (*done_cb)(struct command *command));

/* Returns true if the second search has found a route for which key_change_check() would refuse. */
bool key_change_has_unseen(const struct key_change *change);
/* Returns true if the searches have found anything. */
bool key_change_has_results(const struct key_change *change);

/* Appends the results of the searches as lines, each of which starts with a newline. */
void key_change_print(const struct key_change *change, struct bytes *text);
/* Writes the results as members of the open object. */
void key_change_put(const struct key_change *change, struct json_writer *w);

/* Writes the member sources_note for the question before a deletion, if the key has dependents. */
void key_change_put_note(const struct key_change *c, struct json_writer *w);

#endif
