/* Commands: what holdfastctl can ask of a node. Each file has those of some nouns, as
 * one table; commands.c knows the tables, finds a command in them and runs it. */
#ifndef HF_CONTROL_COMMANDS_H
#define HF_CONTROL_COMMANDS_H

#include "control/control.h"

/* Who runs it. */
enum command_place {
    COMMAND_HERE = 0,
    COMMAND_AT_LEADER = 1,
    COMMAND_AT_LEADER_IF_ANY = 2, /* here when there is none */
    COMMAND_ABOUT_LEADER = 3,     /* at the leader, also while it hands over */
    /* At the leader, and also for administrators over wss: it asks for its caller's
     * rights itself (caller.h). */
    COMMAND_BY_RIGHT = 4,
};

struct command_info {
    const char *noun; /* NULL ends a table */
    const char *verb;
    enum command_place place;
    size_t min_args; /* after the verb */
    size_t max_args;
    void (*run_cb)(struct command *command);
    const char *usage;
};

extern const struct command_info COMMANDS_ADMIN[];    /* commands_admin.c */
extern const struct command_info COMMANDS_ARCHIVE[];  /* commands_archive.c */
extern const struct command_info COMMANDS_SCAN[];     /* commands_archive_read.c */
extern const struct command_info COMMANDS_BACKUP[];   /* commands_backup.c */
extern const struct command_info COMMANDS_CLUSTER[];  /* commands_cluster.c */
extern const struct command_info COMMANDS_CREATE[];   /* commands_create.c */
extern const struct command_info COMMANDS_DLQ[];      /* commands_dlq.c */
extern const struct command_info COMMANDS_INSIGHT[];  /* commands_insight.c */
extern const struct command_info COMMANDS_KEY[];      /* commands_key.c */
extern const struct command_info COMMANDS_LOGIN[];    /* commands_login.c */
extern const struct command_info COMMANDS_MEMBERS[];  /* commands_members.c */
extern const struct command_info COMMANDS_MSG[];      /* commands_msg.c */
extern const struct command_info COMMANDS_QUEUE[];    /* commands_queue.c */
extern const struct command_info COMMANDS_RUN[];      /* commands_run.c */
extern const struct command_info COMMANDS_SESSION[];  /* commands_session.c */
extern const struct command_info COMMANDS_SETTINGS[]; /* commands_settings.c */
extern const struct command_info COMMANDS_TOPIC[];    /* commands_topic.c */

bool command_exists(const struct command *command);
enum command_place command_place(const struct command *command);
/* A node's id, 1 to 1000000 (node-id). False: it is none. */
bool command_parse_id(const char *text, uint64_t *ret_id);

#endif
