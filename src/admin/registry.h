/* Describes admin commands and looks them up by noun and verb. Each file in
 * src/admin/commands defines a table of related commands. */
#ifndef HF_ADMIN_REGISTRY_H
#define HF_ADMIN_REGISTRY_H

#include "admin/socket.h"

/* Determines which node runs a command. */
enum command_routing {
    COMMAND_HERE = 0,
    COMMAND_AT_LEADER = 1,
    COMMAND_AT_LEADER_IF_ANY = 2, /* Runs locally if there is no leader. */
    /* Runs on the leader, even during a leadership transfer. */
    COMMAND_ABOUT_LEADER = 3,
    /* Runs on the leader and is also available to WebSocket administrators. The handler
     * checks the caller's permissions itself (authz.h). */
    COMMAND_BY_PERMISSION = 4,
};

struct command_info {
    const char *noun; /* NULL ends a table. */
    const char *verb;
    enum command_routing routing;
    size_t min_args; /* The minimum number of arguments after the verb. */
    size_t max_args;
    void (*run_cb)(struct command *command);
    const char *usage;
};

/* A table of related commands with its optional hooks. The server stores an array of
 * groups in node->command_groups, so the dispatcher does not depend on any handler. */
struct command_group {
    const struct command_info *commands; /* NULL ends the array of groups. */
    /* Called once per event loop iteration. */
    void (*tick_cb)(struct node *n, uint64_t now_ms);
    /* Called when the node shuts down, to cancel work that is in progress. */
    void (*stop_cb)(struct node *n);
    /* Called for a command that needs the leader after this node has been removed from the
     * cluster. Returns true if the hook has replied to the command. */
    bool (*reply_removed_cb)(struct command *command);
};

/* Calls the tick hook of every group. Core thread only. */
void command_groups_tick(struct node *n, uint64_t now_ms);
/* Calls the stop hook of every group. Core thread only. */
void command_groups_stop(struct node *n);
/* Replies to a command that needs the leader, on a node that has been removed from the
 * cluster and can no longer reach the leader. The command is freed. Core thread only. */
void command_reply_removed(struct command *command);

/* Returns true if the command's noun and verb name a known command. */
bool command_exists(const struct command *command);
/* Returns the command's routing, or COMMAND_HERE if the command is unknown. */
enum command_routing command_routing(const struct command *command);

/* Parses a node id from 1 to NODE_ID_MAX. Returns false if text is not one. */
bool command_parse_id(const char *text, uint64_t *ret_id);

#endif
