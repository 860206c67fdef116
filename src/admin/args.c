/* Argument parsing and reply helpers for admin commands. All options are defined in one
 * table, and each command specifies the subset that it accepts. */
#include "admin/args.h"

#include "admin/authz.h"
#include "base/calendar.h"
#include "queue/subscription.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define COUNT_MAX 1000000000u

static const struct {
    const char *name;
    enum command_option option;
    bool has_value;
} OPTIONS[] = {
    {"--queue", COMMAND_QUEUE, true},
    {"--all", COMMAND_ALL, false},
    {"--count", COMMAND_COUNT, true},
    {"--filter", COMMAND_FILTER, true},
    {"--dry-run", COMMAND_DRY, false},
    {"--close", COMMAND_CLOSE, false},
    {"--keep", COMMAND_KEEP, true},
    {"--allow", COMMAND_ALLOW, true},
    {"--rate", COMMAND_RATE, true},
    {"--to", COMMAND_TO, true},
    {"--no-wait", COMMAND_NO_WAIT, false},
    {"--tier", COMMAND_TIER, true},
    {"--topic", COMMAND_TOPIC, true},
    {"--subscription", COMMAND_SUBSCRIPTION, true},
    {"--kinds", COMMAND_KINDS, true},
    {"--prefix", COMMAND_PREFIX, true},
    {"--from", COMMAND_FROM, true},
    {"--key", COMMAND_KEY, true},
    {"--state", COMMAND_STATE, true},
    {"--match", COMMAND_MATCH, true},
    {"--after", COMMAND_AFTER, true},
};

bool
command_is_option(struct slice name, bool has_value)
{
    for (size_t i = 0; i < sizeof OPTIONS / sizeof OPTIONS[0]; i++)
        if (slice_equal(name, slice_from_text(OPTIONS[i].name + strlen("--"))))
            return OPTIONS[i].has_value == has_value;
    return false;
}

bool
command_read_number(const char *text, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (const char *p = text; *p != '\0'; p++) {
        if (*p < '0' || *p > '9' || number >= RECORD_NUMBER_LIMIT / 10)
            return false;
        number = number * 10 + (uint64_t)(*p - '0');
    }
    *ret_number = number;
    return number > 0;
}

bool
command_read_id(const char *text, struct uuid *ret_id)
{
    return uuid_parse(slice_from_text(text), ret_id) == ST_OK;
}

static bool
read_count(const char *text, uint32_t *ret_count)
{
    uint64_t count = 0;
    if (!command_read_number(text, &count) || count > COUNT_MAX)
        return false;
    *ret_count = (uint32_t)count;
    return true;
}

/* Stores an option's value. Returns false if the value is invalid. */
static bool
set_option(struct command_args *args, enum command_option option, const char *value)
{
    switch (option) {
    case COMMAND_QUEUE:
        args->queue = value;
        return true;
    case COMMAND_ALL:
        args->is_all = true;
        return true;
    case COMMAND_COUNT:
        return read_count(value, &args->count);
    case COMMAND_FILTER:
        args->filter = value;
        return true;
    case COMMAND_ALLOW:
        args->allow = value;
        return true;
    case COMMAND_DRY:
        args->is_dry = true;
        return true;
    case COMMAND_KEEP:
        return read_count(value, &args->keep_secs);
    case COMMAND_RATE:
        return read_count(value, &args->rate);
    case COMMAND_TO:
        args->to = value;
        return value[0] != '\0';
    case COMMAND_NO_WAIT:
        args->has_no_wait = true;
        return true;
    case COMMAND_CLOSE:
        args->is_close = true;
        return true;
    case COMMAND_TOPIC:
        args->topic = value;
        return true;
    case COMMAND_SUBSCRIPTION:
        args->subscription = value;
        return true;
    case COMMAND_KINDS:
        args->kinds = value;
        return true;
    case COMMAND_PREFIX:
        args->prefix = value;
        return true;
    case COMMAND_FROM:
        args->from = value;
        return true;
    case COMMAND_AFTER:
        args->after = value;
        return true;
    case COMMAND_MATCH:
        args->match = value;
        return true;
    case COMMAND_STATE:
        args->state = value;
        return true;
    case COMMAND_KEY:
        args->key = value;
        return value[0] != '\0' && strlen(value) <= LIMIT_KEY_BYTES;
    case COMMAND_TIER:
        args->tier = strcmp(value, "dev") == 0 ? TIER_DEV : TIER_STANDARD;
        return args->tier == TIER_DEV || strcmp(value, "standard") == 0;
    case COMMAND_SETTINGS:
    case COMMAND_NO_POSITIONAL:
        break;
    }
    return false;
}

/* Parses the option at argv[*at] and advances *at to its value, if it has one.
 * Returns false if the command does not accept the option or the value is missing or
 * invalid. */
static bool
read_option(const struct command *command,
            unsigned options,
            size_t *at,
            struct command_args *args)
{
    for (size_t i = 0; i < sizeof OPTIONS / sizeof OPTIONS[0]; i++) {
        if (strcmp(command->argv[*at], OPTIONS[i].name) != 0 ||
            (options & OPTIONS[i].option) == 0)
            continue;
        if (OPTIONS[i].has_value && ++*at == command->argc)
            return false;
        return set_option(args, OPTIONS[i].option, command->argv[*at]);
    }
    return false;
}

bool
command_read_args(struct command *command,
                  unsigned options,
                  struct command_args *ret_args)
{
    struct command_args args = {.tier = TIER_STANDARD};
    bool has_settings = (options & COMMAND_SETTINGS) != 0;
    for (size_t i = 2; i < command->argc; i++) {
        const char *word = command->argv[i];
        bool is_option = strncmp(word, "--", 2) == 0;
        size_t begin = i;
        if (is_option && read_option(command, options, &i, &args))
            continue;
        if (is_option || (options & COMMAND_NO_POSITIONAL) != 0 ||
            (args.positional != NULL && !has_settings)) {
            command_fail(command, EXIT_USAGE,
                         i > begin ? "the value of %s is missing or invalid"
                                   : "unexpected argument '%s'",
                         word);
            return false;
        }
        if (args.positional == NULL)
            args.positional = word;
        else
            args.settings[args.setting_count++] = word;
    }
    if (has_settings && args.positional == NULL) {
        command_fail(command, EXIT_USAGE, "the name of the %s is required",
                     command->argv[0]);
        return false;
    }
    *ret_args = args;
    return true;
}

enum queue_kind
command_kind_of(const struct command *command, const struct queue *q)
{
    if (q->topic != NULL)
        return KIND_TOPIC;
    if (q->subscription != NULL)
        return KIND_SUBSCRIPTION;
    return subscription_of_dlq(replica_state(command->node->replica), q) != NULL
               ? KIND_DLQ
               : KIND_QUEUE;
}

const char *
command_kind_name(enum queue_kind kind)
{
    static const char *const names[] = {[KIND_QUEUE] = "queue",
                                        [KIND_TOPIC] = "topic",
                                        [KIND_SUBSCRIPTION] = "subscription",
                                        [KIND_DLQ] = "dlq"};
    return names[kind];
}

enum queue_kind
command_noun_kind(const struct command *command)
{
    for (enum queue_kind kind = KIND_TOPIC; kind <= KIND_SUBSCRIPTION; kind++)
        if (strcmp(command->argv[0], command_kind_name(kind)) == 0)
            return kind;
    return KIND_QUEUE;
}

const struct queue *
command_find(struct command *command, enum queue_kind kind, const char *name)
{
    const struct queue *q = state_queue_by_name(replica_state(command->node->replica),
                                                slice_from_text(name));
    if (command->queue_permissions != 0 &&
        !caller_require(command, command->queue_permissions, name))
        return NULL;
    bool is_seen =
        command->queue_permissions != 0 || (q != NULL && caller_may_see(command, q));
    if (!is_seen && !caller_require(command, ACCESS_TO_SEE, name))
        return NULL;
    if (q != NULL && (kind == KIND_QUEUE || kind == command_kind_of(command, q)))
        return q;
    unsigned code = kind == KIND_TOPIC          ? FAILURE_NO_TOPIC
                    : kind == KIND_SUBSCRIPTION ? FAILURE_NO_SUBSCRIPTION
                                                : FAILURE_NO_QUEUE;
    command_refuse(command, code, "there is no %s '%s'%s%s", command_kind_name(kind),
                   name, q != NULL ? ": that name belongs to a " : "",
                   q != NULL ? command_kind_name(command_kind_of(command, q)) : "");
    return NULL;
}

static const struct queue *
first_queue(const struct state *s)
{
    return CONTAINER_OF(list_first(&s->queues), struct queue, in_state);
}

const struct queue *
command_find_queue(struct command *command, const struct command_args *args)
{
    const struct state *s = replica_state(command->node->replica);
    const char *name = args->queue != NULL ? args->queue : command->own_queue;
    const struct queue *q = NULL;
    if (name != NULL) {
        q = command_find(command, KIND_QUEUE, name);
    } else if (s->queue_count == 1 && caller_may_see(command, first_queue(s))) {
        q = command_find(command, KIND_QUEUE, first_queue(s)->name);
    } else {
        command_fail(command, s->queue_count == 0 ? EXIT_NOT_FOUND : EXIT_USAGE,
                     s->queue_count == 0
                         ? "there is no queue"
                         : "a queue is required: specify it with --queue");
    }
    return q;
}

void
command_fail_status(struct command *command, enum status st, const char *not_found)
{
    command->code = st == ST_FULL ? FAILURE_NO_DISK_SPACE : 0;
    if (st == ST_NOTFOUND)
        command_fail(command, EXIT_NOT_FOUND, "%s", not_found);
    else if (st == ST_FULL)
        command_fail(command, EXIT_REFUSED,
                     "not enough disk space on a quorum of nodes: commands that grow "
                     "the log are rejected until space is freed");
    else if (st == ST_EXISTS)
        command_fail(command, EXIT_REFUSED,
                     "key-mode can be changed only while the queue is empty");
    else if (st == ST_CORRUPT)
        command_fail(
            command, EXIT_FAILED,
            "'%s %s' was rejected because it would write a log record with a value "
            "out of range. Nothing was changed. Check the arguments, and report "
            "this as a bug",
            command->argv[0], command->argv[1]);
    else
        command_fail(command, st == ST_NOTLEADER ? EXIT_NO_LEADER : EXIT_FAILED,
                     "the command failed: %s", status_name(st));
}

void
command_fail_code(struct command *command, unsigned code)
{
    if (code == FAILURE_NO_DISK_SPACE)
        command_fail_status(command, ST_FULL, "");
    else
        command_refuse(command, code, "%s", failure_text(code));
}

void
command_reply(struct command *command)
{
    command_wait_batch(command, broker_barrier(replica_broker(command->node->replica)));
}

void
command_reply_query(struct command *command)
{
    if (command->caller != NULL)
        command_reply(command);
    else
        command_done(command);
}

const char *
command_role_name(enum login_role role)
{
    static const char *const names[ROLE_COUNT] = {"publisher", "subscriber", "admin"};
    return names[role];
}

void
command_login_name(const char *queue,
                   enum login_role role,
                   char ret_name[LIMIT_USERNAME_BYTES + 1])
{
    const char *name = command_role_name(role);
    (void)snprintf(ret_name, LIMIT_USERNAME_BYTES + 1, "%.*s-%s",
                   (int)(LIMIT_USERNAME_BYTES - 1 - strlen(name)), queue, name);
}

bool
command_read_time(struct command *command, const char *text, uint64_t *ret_ms)
{
    const struct broker *b = replica_broker(command->node->replica);
    /* A follower's cluster time advances only with log entries, so a follower uses its
     * wall clock. */
    uint64_t now_ms = broker_is_leading(b) ? broker_cluster_time_ms(b) : node_wall_ms();
    uint64_t ms = 0;
    if (text != NULL && calendar_parse(text, now_ms, &ms) != ST_OK) {
        command_fail(command, EXIT_USAGE,
                     "invalid time '%.64s': use a time with a zone, such as "
                     "2026-11-09T10:00Z, or a relative time, such as '2h ago'",
                     text);
        return false;
    }
    *ret_ms = text != NULL && ms == 0 ? 1 : ms;
    return true;
}

void
command_time(uint64_t ms, char ret_text[COMMAND_TIME_BYTES])
{
    time_t secs = (time_t)(ms / 1000);
    struct tm tm;
    char text[COMMAND_TIME_BYTES];
    if (gmtime_r(&secs, &tm) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm) == 0)
        text[0] = '\0';
    (void)snprintf(ret_text, COMMAND_TIME_BYTES, "%.24s.%03uZ", text,
                   (unsigned)(ms % 1000));
}

void
command_list(struct command *command,
             unsigned options,
             const char *name,
             command_put_cb *put_cb)
{
    const struct state *s = replica_state(command->node->replica);
    struct command_args args;
    struct json_writer w;
    if (!command_read_args(command, options | COMMAND_NO_POSITIONAL, &args))
        return;
    enum queue_kind kind = args.topic != NULL          ? KIND_TOPIC
                           : args.subscription != NULL ? KIND_SUBSCRIPTION
                                                       : KIND_QUEUE;
    const char *named = kind == KIND_TOPIC          ? args.topic
                        : kind == KIND_SUBSCRIPTION ? args.subscription
                                                    : args.queue;
    const struct queue *only = NULL;
    if (named != NULL && (only = command_find(command, kind, named)) == NULL)
        return;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, name);
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        bool is_fed = kind == KIND_TOPIC && q->subscription != NULL &&
                      q->subscription->topic == only;
        if ((only == NULL || only == q || is_fed) &&
            (command->queue_permissions != 0
                 ? caller_has(command, command->queue_permissions, q->name)
                 : caller_may_see(command, q)))
            put_cb(command, &w, q);
    }
    json_array_end(&w);
    json_object_end(&w);
    command_reply_query(command);
}
