/* Defines every holdfastctl command. Parsing, help, usage lines, completions and the
 * man page test all use this table. A new command needs a row, and also a handler if it
 * does more than send one request to a node. */
#ifndef HF_CTL_TABLE_H
#define HF_CTL_TABLE_H

#include "ctl/cli/options.h"

/* The transports of a command. A command may support several. */
#define ON_MACHINE (1u << 0) /* Runs locally. */
#define ON_SOCKET  (1u << 1) /* Uses a node's control socket or admin port. */
#define ON_WSS     (1u << 2) /* Uses a WebSocket connection to a queue. */

enum ctl_permission {
    PERMISSION_ANY,     /* Needs only access to its files. */
    PERMISSION_NODE,    /* Needs access to the control socket, or an access key. */
    PERMISSION_LOGIN,   /* Needs queue credentials for the command's role. */
    PERMISSION_ADMIN,   /* Needs the queue's admin credentials. */
    PERMISSION_BY_NAME, /* Needs node access, or permissions on the named object. */
};

struct ctl_command {
    const char *noun;
    const char *verb;      /* NULL if the command has no verb. */
    const char *arguments; /* The synopsis, such as "NAME" or "[BODY | -]". */
    int min_args;
    int max_args;     /* The maximum, or -1 for no limit. */
    uint64_t options; /* The options in addition to the transport and global options. */
    unsigned transports; /* At least one ON_ flag. */
    enum ctl_permission permission;
    const char *help; /* One line, in lower case and without a full stop. */
    /* The confirmation prompt, or NULL if none is needed. --yes and --dry-run skip it.
     * A %s is replaced with the first argument. */
    const char *question;
    /* Queries the node or queue to build a more specific prompt in ret_question. It is
     * used only on a terminal. If it is NULL, question is used. */
    enum ctl_exit (*question_cb)(const struct options *o,
                                 bool is_wss,
                                 struct bytes *ret_question);
    /* Overrides for the help of --count, --filter and --to. NULL selects the text in
     * options.h. */
    const char *count_help;
    const char *filter_help;
    const char *to_help;
    bool is_stream; /* True if --json prints one document per line. */
    /* The handler for ON_MACHINE and ON_SOCKET. argv contains the arguments after
     * the noun and verb. If it is NULL, ctl_control() passes the command line to the
     * node. */
    enum ctl_exit (*run_cb)(const struct options *o, int argc, char **argv);
    /* The handler for ON_WSS. If it is NULL, the command runs as for ON_SOCKET but
     * sends its requests over WebSocket. */
    enum ctl_exit (*wss_cb)(const struct options *o, int argc, char **argv);
};

struct ctl_noun {
    const char *noun;
    const char *help;
};

/* Returns the command table. Rows with the same noun are adjacent, and a NULL noun ends
 * the table. */
const struct ctl_command *table_commands(void);

/* Returns the nouns in help order. A NULL noun ends the table. */
const struct ctl_noun *table_nouns(void);
/* Returns the command at the start of argv, or NULL. ret_used receives the number of
 * arguments that form its name. */
const struct ctl_command *table_find(int argc, char **argv, int *ret_used);

/* Returns true if the noun exists. */
bool table_has_noun(const char *noun);
/* Returns the OPT() bits of all options that the command accepts. */
uint64_t table_options(const struct ctl_command *c);

#endif
