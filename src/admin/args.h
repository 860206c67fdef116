/* Arguments: what stands after noun and verb of a command that is about a queue. Words
 * and options in any order, as holdfastctl passes them on. For src/admin/commands
 * alone. */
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
    COMMAND_SETTINGS = 1 << 18,      /* no option: a name, then SETTING=VALUE... */
    COMMAND_NO_POSITIONAL = 1 << 19, /* no option: there are options alone */
    COMMAND_STATE = 1 << 20,         /* --state STATE */
    COMMAND_MATCH = 1 << 21,         /* --match TEXT */
    COMMAND_AFTER = 1 << 22,         /* --after ID or NUMBER */
};

/* What has a name among the queues. */
enum queue_kind {
    KIND_QUEUE,
    KIND_TOPIC,
    KIND_SUBSCRIPTION,
    KIND_DLQ, /* a subscription's NAME.dlq */
};

struct command_args {
    const char *positional; /* the only word, or NULL */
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
    uint32_t count; /* 0: not given */
    uint32_t keep_secs;
    uint32_t rate;
    bool is_all;
    bool is_dry;
    bool is_close;
    bool has_no_wait;
};

/* Whether any command has the option --NAME, with a value or without. */
bool command_is_option(struct slice name, bool has_value);
/* options: of enum command_option, those that the command has. Pointers are into argv.
 * False: the command has failed (EXIT_USAGE) and is gone. */
bool command_read_args(struct command *command,
                       unsigned options,
                       struct command_args *ret_args) MUST_USE;
/* The queue that is named, or the caller's own, or the only one there is. NULL: the command has failed and
 * is gone. */
const struct queue *command_find_queue(struct command *command,
                                       const struct command_args *args) MUST_USE;
enum queue_kind command_kind_of(const struct command *command, const struct queue *q);
const char *command_kind_name(enum queue_kind kind);
/* The kind that the command's noun names. */
enum queue_kind command_noun_kind(const struct command *command);
/* What has this name and kind, if the caller may see it; KIND_QUEUE stands for all
 * kinds. NULL: the command has failed and is gone. */
const struct queue *
command_find(struct command *command, enum queue_kind kind, const char *name) MUST_USE;
/* Answers when all that was decided so far is committed: no answer is stale. */
void command_reply(struct command *command);
/* The same for a command that only looks. The operator is answered at once, and so can
 * look at a cluster that commits nothing. */
void command_reply_query(struct command *command);
/* Answers with a list named so: what put_cb adds to it for each queue that the caller
 * may see; --queue or --subscription names one, --topic its subscriptions. */
typedef void
command_put_cb(struct command *command, struct json_writer *w, const struct queue *q);
void command_list(struct command *command,
                  unsigned options,
                  const char *name,
                  command_put_cb *put_cb);
/* Fails for a status that the broker gave. */
void
command_fail_status(struct command *command, enum status st, const char *not_found);
/* The same for a failure's code. */
void command_fail_code(struct command *command, unsigned code);

const char *command_role_name(enum login_role role);
/* What a queue's login is called unless it is given another name: its queue and role. */
void command_login_name(const char *queue,
                        enum login_role role,
                        char ret_name[LIMIT_USERNAME_BYTES + 1]);

/* False: it is no UUID. */
bool command_read_id(const char *text, struct uuid *ret_id);
/* The digits of a number that is not 0. */
bool command_read_number(const char *text, uint64_t *ret_number);
/* A time of base/calendar.h, by the cluster's clock; 0 only when text is NULL. False: the
 * command has failed and is gone. */
bool
command_read_time(struct command *command, const char *text, uint64_t *ret_ms) MUST_USE;
/* Milliseconds since 1970 as "2026-11-30T12:00:00.123Z". */
#define COMMAND_TIME_BYTES 32
void command_time(uint64_t ms, char ret_text[COMMAND_TIME_BYTES]);

#endif
