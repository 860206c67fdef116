/* Parses the arguments that follow the noun and verb of an admin command, looks up the
 * queues that they name, and provides helpers for replies. Positional arguments and
 * options may appear in any order. Only for use in src/admin/commands. Core thread
 * only. */
#ifndef HF_ADMIN_ARGS_H
#define HF_ADMIN_ARGS_H

#include "admin/registry.h"
#include "base/json.h"

enum command_option {
    COMMAND_QUEUE = 1 << 0,          /* --queue NAME */
    COMMAND_ALL = 1 << 1,            /* --all */
    COMMAND_COUNT = 1 << 2,          /* --count N */
    COMMAND_FILTER = 1 << 3,         /* --filter NAME=VALUE[,NAME=VALUE]... */
    COMMAND_DRY = 1 << 4,            /* --dry-run */
    COMMAND_CLOSE = 1 << 5,          /* --close */
    COMMAND_KEEP = 1 << 6,           /* --keep SECS */
    COMMAND_ALLOW = 1 << 7,          /* --allow RULES */
    COMMAND_RATE = 1 << 8,           /* --rate N */
    COMMAND_TO = 1 << 9,             /* --to NAME, or TIME */
    COMMAND_NO_WAIT = 1 << 10,       /* --no-wait */
    COMMAND_TIER = 1 << 11,          /* --tier standard|dev */
    COMMAND_TOPIC = 1 << 12,         /* --topic NAME */
    COMMAND_SUBSCRIPTION = 1 << 13,  /* --subscription NAME */
    COMMAND_KINDS = 1 << 14,         /* --kinds KIND,... */
    COMMAND_PREFIX = 1 << 15,        /* --prefix PATH */
    COMMAND_FROM = 1 << 16,          /* --from TIME */
    COMMAND_KEY = 1 << 17,           /* --key KEY */
    COMMAND_SETTINGS = 1 << 18,      /* Accepts a name, then SETTING=VALUE... */
    COMMAND_NO_POSITIONAL = 1 << 19, /* Accepts no positional argument. */
    COMMAND_STATE = 1 << 20,         /* --state STATE */
    COMMAND_MATCH = 1 << 21,         /* --match TEXT */
    COMMAND_AFTER = 1 << 22,         /* --after ID or NUMBER */
};

/* The kinds of object that share the namespace of queues. */
enum queue_kind {
    KIND_QUEUE,
    KIND_TOPIC,
    KIND_SUBSCRIPTION,
    KIND_DLQ, /* A subscription's dead-letter queue, NAME.dlq. */
};

struct command_args {
    const char *positional; /* The positional argument, or NULL. */
    const char *queue;
    const char *filter;
    const char *allow;
    const char *to;
    const char *topic;
    const char *subscription;
    const char *kinds;
    const char *prefix;
    const char *from;
    const char *key;
    const char *state;
    const char *match;
    const char *after;
    const char *settings[CONTROL_ARGS_MAX];
    size_t setting_count;
    enum queue_tier tier;
    uint32_t count; /* The value of --count, or 0 if it is absent. */
    uint32_t keep_secs;
    uint32_t rate;
    bool is_all;
    bool is_dry;
    bool is_close;
    bool has_no_wait;
};

/* Returns true if any command has the option --NAME and has_value matches whether that
 * option takes a value. */
bool command_is_option(struct slice name, bool has_value);
/* Parses the command's arguments into ret_args, whose strings point into command->argv.
 * options is the set of enum command_option bits that the command accepts. On failure,
 * sends an error reply, frees the command and returns false. */
bool command_read_args(struct command *command,
                       unsigned options,
                       struct command_args *ret_args) MUST_USE;
/* Returns the queue named by --queue. Without that option, returns the queue that the
 * caller is logged in to, or else the cluster's only queue. On failure, sends an error
 * reply, frees the command and returns NULL. */
const struct queue *command_find_queue(struct command *command,
                                       const struct command_args *args) MUST_USE;

/* Returns whether q is a plain queue, a topic, a subscription or a subscription's
 * dead-letter queue. */
enum queue_kind command_kind_of(const struct command *command, const struct queue *q);

/* Returns the user-visible name of a kind as a static string. */
const char *command_kind_name(enum queue_kind kind);
/* Returns the kind that the command's noun names. Any noun other than "topic" and
 * "subscription" gives KIND_QUEUE. */
enum queue_kind command_noun_kind(const struct command *command);
/* Looks up an object by name and kind, and checks that the caller has
 * command->queue_permissions on it or, if that is 0, may see it. KIND_QUEUE matches
 * every kind. On failure, sends an error reply, frees the command and returns NULL. */
const struct queue *
command_find(struct command *command, enum queue_kind kind, const char *name) MUST_USE;
/* Sends the reply once all changes proposed so far are committed, so that the reply is
 * never stale. Takes ownership of the command. */
void command_reply(struct command *command);
/* Sends the reply to a read-only command. A caller with credentials waits as in
 * command_reply(). The operator on the control socket gets the reply immediately, and
 * can therefore inspect a cluster that is unable to commit. */
void command_reply_query(struct command *command);
/* Appends the JSON and text for one queue to a reply. */
typedef void
command_put_cb(struct command *command, struct json_writer *w, const struct queue *q);

/* Parses the options and replies with a JSON array called name. Calls put_cb for each
 * queue that the caller may see. --queue and --subscription select a single queue, and
 * --topic selects a topic and its subscriptions. Takes ownership of the command. */
void command_list(struct command *command,
                  unsigned options,
                  const char *name,
                  command_put_cb *put_cb);
/* Fails and frees the command with the error that corresponds to a broker status.
 * not_found is the message for ST_NOTFOUND. */
void
command_fail_status(struct command *command, enum status st, const char *not_found);
/* Fails and frees the command with an error code from rpc/error.h. */
void command_fail_code(struct command *command, unsigned code);

/* Returns "publisher", "subscriber" or "admin". */
const char *command_role_name(enum login_role role);
/* Writes the default username for a role on a queue, which is QUEUE-ROLE. The queue
 * name is truncated if necessary. */
void command_login_name(const char *queue,
                        enum login_role role,
                        char ret_name[LIMIT_USERNAME_BYTES + 1]);

/* Parses a UUID. Returns false if text is not a UUID. */
bool command_read_id(const char *text, struct uuid *ret_id);
/* Parses a positive decimal integer. Returns false if text is malformed, zero or not
 * below RECORD_NUMBER_LIMIT. */
bool command_read_number(const char *text, uint64_t *ret_number);
/* Parses a time in a format of base/calendar.h into milliseconds since 1970. On the
 * leader, relative times use cluster time. The result is 0 only if text is NULL. On
 * failure, sends an error reply, frees the command and returns false. */
bool
command_read_time(struct command *command, const char *text, uint64_t *ret_ms) MUST_USE;
#define COMMAND_TIME_BYTES 32

/* Formats milliseconds since 1970 as "2026-11-30T12:00:00.123Z". */
void command_time(uint64_t ms, char ret_text[COMMAND_TIME_BYTES]);

#endif
