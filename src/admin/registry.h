/* Commands: what holdfastctl can ask of a node. Each file has those of some nouns, as
 * one table; registry.c knows the tables, finds a command in them and runs it. */
#ifndef HF_ADMIN_REGISTRY_H
#define HF_ADMIN_REGISTRY_H

#include "admin/socket.h"

/* Who runs it. */
enum command_routing {
    COMMAND_HERE = 0,
    COMMAND_AT_LEADER = 1,
    COMMAND_AT_LEADER_IF_ANY = 2, /* here when there is none */
    COMMAND_ABOUT_LEADER = 3,     /* at the leader, also while it hands over */
    /* At the leader, and also for administrators over wss: it asks for its caller's
     * rights itself (authz.h). */
    COMMAND_BY_PERMISSION = 4,
};

struct command_info {
    const char *noun; /* NULL ends a table */
    const char *verb;
    enum command_routing routing;
    size_t min_args; /* after the verb */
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

bool command_exists(const struct command *command);
enum command_routing command_routing(const struct command *command);
/* A node's id, 1 to 1000000 (node-id). False: it is none. */
bool command_parse_id(const char *text, uint64_t *ret_id);

#endif
