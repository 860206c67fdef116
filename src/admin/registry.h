/* Connects the commands of command/commands.def to their handlers in the server. Core
 * thread only. */
#ifndef HF_ADMIN_REGISTRY_H
#define HF_ADMIN_REGISTRY_H

#include "admin/socket.h"

/* Runs a command whose arguments and permissions have been checked against its
 * definition. Takes ownership of the command. */
typedef void command_handler_cb(struct command *command);

struct command_binding {
    command_handler_cb *run_cb; /* NULL for a command that only holdfastctl implements. */
};

/* The server stores this in node->command_handlers, so that the dispatcher does not
 * depend on any handler. */
struct command_handlers {
    const struct command_binding *bindings; /* Has the same indexes as COMMANDS. */
    /* Called once per event loop iteration. */
    void (*tick_cb)(struct node *n, uint64_t now_ms);
    /* Called when the node shuts down, to cancel work that is in progress. */
    void (*stop_cb)(struct node *n);
    /* Called for a command that needs the leader after this node has been removed from
     * the cluster. Returns true if the hook has replied to the command. */
    bool (*reply_removed_cb)(struct command *command);
};

/* Replies to a command that needs the leader, on a node that has been removed from the
 * cluster and can no longer reach the leader. The command is freed. */
void command_reply_removed(struct command *command);

/* Returns the definition that the command's noun and verb name, or NULL. */
const struct command_def *command_definition(const struct command *command);
/* Returns the command's routing, or COMMAND_HERE if the command is unknown. */
enum command_routing command_routing(const struct command *command);

/* Fills in command->options and command->args, and validates them against def. On
 * failure, sends an error reply, frees the command and returns false. */
bool command_parse(struct command *command, const struct command_def *def) MUST_USE;

#endif
