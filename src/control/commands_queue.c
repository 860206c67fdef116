/* Commands: the noun queue: making, showing and deleting queues. */
#include "auth/auth.h"
#include "base/json.h"
#include "base/mem.h"
#include "broker/operate.h"
#include "control/commands_args.h"
#include "control/commands_settings.h"
#include "node/members.h"
#include "node/parts.h"

#include <stdio.h>
#include <string.h>

/* An answer goes from node to node in one frame: the settings of more queues are left to
 * queue show. */
#define SETTINGS_LISTED_MOST 1000

static void
put_queue(struct json_writer *w, const struct node *n, const struct queue *q)
{
    struct queue_live live;
    static const char *const columns[STATS_COLUMNS] = {
        "messages",       "publishers",     "subscribers",
        "saved_sessions", "administrators", "unacknowledged",
        "dead_letter",    "delayed",        "durable"};
    broker_queue_live(replica_broker(n->replica), q, &live);
    json_put_string(w, "queue", q->name);
    json_put_string(w, "tier", q->tier == TIER_DEV ? "dev" : "standard");
    for (size_t i = 0; i < STATS_COLUMNS; i++)
        json_put_u64(w, columns[i], live.columns[i]);
    json_put_u64(w, "leased", q->counts.leased);
    json_put_u64(w, "polls", live.polls);
    json_put_u64(w, "memory_bytes", q->counts.memory_bytes);
    json_put_u64(w, "received_total", q->totals.received);
    json_put_u64(w, "delivered_total", q->totals.delivered);
    json_put_u64(w, "acked_total", q->totals.acked);
}

static void
put_settings(struct json_writer *w, const struct node *n, const struct queue *q)
{
    json_object_begin(w, "settings");
    for (int i = 0; i < SETTING_COUNT; i++)
        command_put_setting(w, replica_state(n->replica), (enum setting_id)i,
                            q->settings[i]);
    json_object_end(w);
}

static void
run_queue_list(struct command *command)
{
    struct node *n = command->node;
    const struct state *s = replica_state(n->replica);
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "queues");
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        json_object_begin(&w, NULL);
        put_queue(&w, n, q);
        if (s->queue_count <= SETTINGS_LISTED_MOST)
            put_settings(&w, n, q);
        json_object_end(&w);
        bytes_printf(&command->text, "%s%-24s %10llu messages %8llu held %8llu dead",
                     command->text.size > 0 ? "\n" : "", q->name,
                     (unsigned long long)q->counts.messages,
                     (unsigned long long)q->counts.held,
                     (unsigned long long)q->counts.dead);
    }
    json_array_end(&w);
    json_object_end(&w);
    command_done(command);
}

static void
run_queue_show(struct command *command)
{
    struct node *n = command->node;
    const struct queue *q = state_queue_by_name(replica_state(n->replica),
                                                slice_from_text(command->argv[2]));
    struct json_writer w;
    if (q == NULL) {
        command_fail(command, EXIT_NOT_FOUND, "there is no queue '%s'",
                     command->argv[2]);
        return;
    }
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    put_queue(&w, n, q);
    put_settings(&w, n, q);
    json_object_end(&w);
    bytes_printf(
        &command->text,
        "queue %s (%s)\nmessages %llu, held %llu, dead letters %llu, memory %llu "
        "bytes",
        q->name, q->tier == TIER_DEV ? "dev" : "standard",
        (unsigned long long)q->counts.messages, (unsigned long long)q->counts.held,
        (unsigned long long)q->counts.dead, (unsigned long long)q->counts.memory_bytes);
    struct queue_live live;
    broker_queue_live(replica_broker(n->replica), q, &live);
    bytes_printf(&command->text, "\nheld under a lease %llu, waiting polls %llu",
                 (unsigned long long)q->counts.leased, (unsigned long long)live.polls);
    for (int i = 0; i < SETTING_COUNT; i++) {
        char value[COMMAND_SETTING_BYTES];
        command_format_setting(replica_state(n->replica), (enum setting_id)i,
                               q->settings[i], value);
        bytes_printf(&command->text, "\n%-28s %s",
                     setting_info((enum setting_id)i)->name, value);
    }
    command_done(command);
}

static void
run_queue_delete(struct command *command)
{
    uint64_t batch = 0;
    enum status st = broker_delete_queue(replica_broker(command->node->replica),
                                         slice_from_text(command->argv[2]), &batch);
    if (st == ST_NOTFOUND)
        command_fail(command, EXIT_NOT_FOUND, "there is no queue '%s'",
                     command->argv[2]);
    else if (st != ST_OK)
        command_fail(command, EXIT_NO_LEADER, "not deleted: %s", status_name(st));
    if (st != ST_OK)
        return;
    bytes_printf(&command->text, "queue %s is deleted", command->argv[2]);
    command_wait_batch(command, batch);
}

/* A queue's logins take 0.3 s of scrypt: libuv's pool makes them. */
struct creation {
    uv_work_t work;
    struct command *command;
    enum queue_tier tier;
    struct record_settings_set settings; /* that were given */
    enum status status;
    struct login_secret logins[ROLE_COUNT];
    char names[ROLE_COUNT][LIMIT_USERNAME_BYTES + 1];
    char passwords[ROLE_COUNT][33];
};

static void
create_work_cb(uv_work_t *work)
{
    struct creation *c = work->data;
    for (int i = 0; i < ROLE_COUNT && c->status == ST_OK; i++) {
        auth_make_password(c->passwords[i]);
        c->status = auth_make_secret(slice_from_text(c->names[i]),
                                     slice_from_text(c->passwords[i]), &c->logins[i]);
    }
}

static void
describe_creation(const struct creation *c)
{
    struct command *command = c->command;
    const struct config *config = command->node->config;
    struct json_writer w;
    json_write_begin(&w, &command->json);
    json_object_begin(&w, NULL);
    json_put_string(&w, "queue", command->argv[2]);
    bytes_printf(&command->text, "queue %s is created", command->argv[2]);
    if (broker_is_host_label(slice_from_text(command->argv[2]))) {
        char host[320];
        (void)snprintf(host, sizeof host, "%s%s%s", command->argv[2],
                       config->queue_domain[0] != '\0' ? "." : "",
                       config->queue_domain);
        json_put_string(&w, "host", host);
        bytes_printf(&command->text, "; its host name is %s", host);
    } else {
        char path[LIMIT_QUEUE_NAME_BYTES + 2];
        (void)snprintf(path, sizeof path, "/%s", command->argv[2]);
        json_put_string(&w, "path", path);
        bytes_printf(&command->text, "; its address is wss://HOST:PORT%s", path);
    }
    json_object_begin(&w, "logins");
    bytes_put_text(&command->text,
                   "\nThese logins are shown once, and cannot be shown again:");
    for (int i = 0; i < ROLE_COUNT; i++) {
        json_object_begin(&w, command_role_name((enum login_role)i));
        json_put_string(&w, "username", c->names[i]);
        json_put_string(&w, "password", c->passwords[i]);
        json_object_end(&w);
        bytes_printf(&command->text, "\n  %-10s  username %-*s  password %s",
                     command_role_name((enum login_role)i),
                     (int)(strlen(command->argv[2]) + strlen("-subscriber")),
                     c->names[i], c->passwords[i]);
    }
    json_object_end(&w);
    json_object_end(&w);
}

static void
create_done_cb(uv_work_t *work, int cancelled)
{
    struct creation *c = work->data;
    struct command *command = c->command;
    struct node *n = command->node;
    struct queue_spec spec = {.name = slice_from_text(command->argv[2]),
                              .tier = c->tier};
    uint64_t batch = 0;
    if (cancelled != 0 || c->status != ST_OK || n->control == NULL) {
        command_fail(command, EXIT_FAILED,
                     n->control == NULL ? "the node is stopping"
                                        : "the logins could not be made");
        mem_free_secret(c);
        return;
    }
    if (!command_may_decide(command)) {
        mem_free_secret(c);
        return;
    }
    memcpy(spec.logins, c->logins, sizeof spec.logins);
    node_raise_first_level(n);
    node_queue_settings(n, c->tier, broker_level(replica_broker(n->replica)),
                        spec.settings);
    for (uint32_t i = 0; i < c->settings.count; i++)
        spec.settings[c->settings.items[i].id] = c->settings.items[i].value;
    enum status st = broker_create_queue(replica_broker(n->replica), &spec, &batch);
    if (st == ST_OK) {
        describe_creation(c);
        command_wait_batch(command, batch);
    } else if (st == ST_EXISTS) {
        command_fail(command, EXIT_EXISTS, "there is a queue '%s' already",
                     command->argv[2]);
    } else if (st == ST_INVALID) {
        command_fail(
            command, EXIT_USAGE,
            "'%s' cannot be a queue's name: 1 to 120 of A-Z, a-z, 0-9, -, _ and .",
            command->argv[2]);
    } else if (st == ST_RANGE) {
        command_fail(command, EXIT_REFUSED,
                     "there are as many queues already as there may be: delete some");
    } else {
        command_fail_status(command, st, "");
    }
    mem_free_secret(c);
}

/* Puts --tier and its value ahead of the settings; *ret_first is after them. False: it
 * is wrong. */
static bool
read_tier(struct command *command, enum queue_tier *ret_tier, size_t *ret_first)
{
    char **argv = command->argv;
    size_t at = 3;
    while (at < command->argc && strcmp(argv[at], "--tier") != 0)
        at++;
    *ret_first = at == command->argc ? 3 : 5;
    if (at == command->argc)
        return true;
    if (at + 1 == command->argc)
        return false;
    char *option = argv[at];
    char *value = argv[at + 1];
    memmove(&argv[5], &argv[3], (at - 3) * sizeof argv[0]);
    argv[3] = option;
    argv[4] = value;
    bool is_dev = strcmp(value, "dev") == 0;
    *ret_tier = is_dev ? TIER_DEV : TIER_STANDARD;
    return is_dev || strcmp(value, "standard") == 0;
}

static void
run_queue_create(struct command *command)
{
    enum queue_tier tier = TIER_STANDARD;
    struct record_settings_set settings;
    size_t first = 0;
    if (!read_tier(command, &tier, &first) ||
        strlen(command->argv[2]) > LIMIT_QUEUE_NAME_BYTES) {
        command_fail(command, EXIT_USAGE,
                     "usage: queue create NAME [SETTING=VALUE...] [--tier "
                     "standard|dev]; NAME has at most 120 characters");
        return;
    }
    if (!command_read_settings(command, first, &settings))
        return;
    struct creation *c = mem_calloc(1, sizeof *c);
    c->command = command;
    c->tier = tier;
    c->settings = settings;
    c->work.data = c;
    for (int i = 0; i < ROLE_COUNT; i++)
        command_login_name(command->argv[2], (enum login_role)i, c->names[i]);
    (void)uv_queue_work(&command->node->loop, &c->work, create_work_cb, create_done_cb);
}

const struct command_info COMMANDS_QUEUE[] = {
    {"queue", "create", COMMAND_AT_LEADER, 1, 3 + SETTING_COUNT, run_queue_create,
     "queue create NAME [SETTING=VALUE...] [--tier standard|dev]"},
    {"queue", "list", COMMAND_AT_LEADER, 0, 0, run_queue_list, "queue list"},
    {"queue", "show", COMMAND_AT_LEADER, 1, 1, run_queue_show, "queue show NAME"},
    {"queue", "delete", COMMAND_AT_LEADER, 1, 1, run_queue_delete, "queue delete NAME"},
    {.noun = NULL},
};
