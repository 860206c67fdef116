/* Prints a node's lists of queues, members, sessions and other objects as tables that
 * fit the terminal. */
#include "ctl/cli/answer.h"
#include "ctl/cli/terminal.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/socket.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum cell {
    CELL_TEXT,
    CELL_NUMBER,   /* Shown as "-" if it is missing. */
    CELL_OPTIONAL, /* A text that is shown as "-" if it is missing. */
    CELL_DURATION, /* Milliseconds, or "-" if missing. */
    /* A boolean that is shown as "yes" or "NO". False is unusual, so it stands out. */
    CELL_YES,
    CELL_FLAG, /* A boolean that is shown as "yes" or "-". */
    CELL_TIME, /* Milliseconds since 1970, or "-" if missing. */
};

struct column {
    const char *header;
    const char *key;
    enum cell kind;
};

#define COLUMNS_MAX 11

struct list {
    const char *words[2];
    const char *array; /* The name of the array in the node's reply. */
    struct column columns[COLUMNS_MAX];
    size_t count;
};

static const struct list QUEUES = {{"queue", "list"},
                                   "queues",
                                   {{"name", "queue", CELL_TEXT},
                                    {"messages", "messages", CELL_NUMBER},
                                    {"in flight", "unacknowledged", CELL_NUMBER},
                                    {"retrying", "retrying", CELL_NUMBER},
                                    {"dead", "dead_letter", CELL_NUMBER},
                                    {"publishers", "publishers", CELL_NUMBER},
                                    {"consumers", "subscribers", CELL_NUMBER},
                                    {"resident", "resident_bytes", CELL_NUMBER},
                                    {"disk", "disk_bytes", CELL_NUMBER},
                                    {"kind", "kind", CELL_TEXT},
                                    {"paused", "paused", CELL_FLAG}},
                                   11};
static const struct list MEMBERS = {{"cluster", "members"},
                                    "members",
                                    {{"node", "id", CELL_NUMBER},
                                     {"role", "role", CELL_TEXT},
                                     {"connected", "connected", CELL_YES},
                                     {"lag", "lag", CELL_NUMBER},
                                     {"address", "address", CELL_TEXT}},
                                    5};
static const struct list SESSIONS = {{"session", "list"},
                                     "sessions",
                                     {{"queue", "queue", CELL_TEXT},
                                      {"session", "session", CELL_NUMBER},
                                      {"protocol", "protocol", CELL_TEXT},
                                      {"state", "state", CELL_TEXT},
                                      {"in flight", "in_flight", CELL_NUMBER},
                                      {"oldest", "oldest_in_flight_ms", CELL_DURATION},
                                      {"name", "client_name", CELL_OPTIONAL},
                                      {"address", "address", CELL_OPTIONAL},
                                      {"library", "client_library", CELL_OPTIONAL},
                                      {"access key", "access_key", CELL_OPTIONAL}},
                                     10};
static const struct list LOGINS = {{"login", "list"},
                                   "logins",
                                   {{"queue", "queue", CELL_TEXT},
                                    {"role", "role", CELL_TEXT},
                                    {"username", "username", CELL_TEXT},
                                    {"connections", "connections", CELL_NUMBER}},
                                   4};

static const struct list KEYS = {{"key", "list"},
                                 "keys",
                                 {{"key", "id", CELL_TEXT},
                                  {"queues", "queues", CELL_NUMBER},
                                  {"stored", "stored_bytes", CELL_NUMBER},
                                  {"exceeded", "exceeded", CELL_OPTIONAL},
                                  {"old secret until (UTC)", "old_secret_until_ms", CELL_TIME},
                                  {"quotas", "limits", CELL_OPTIONAL},
                                  {"allows", "allow", CELL_TEXT}},
                                 7};

static const struct list TASKS = {{"task", "list"},
                                  "tasks",
                                  {{"task", "task", CELL_TEXT},
                                   {"queue", "queue", CELL_TEXT},
                                   {"kind", "kind", CELL_TEXT},
                                   {"state", "state", CELL_TEXT},
                                   {"moved", "moved", CELL_NUMBER},
                                   {"total", "total", CELL_NUMBER},
                                   {"started (UTC)", "started_ms", CELL_TIME}},
                                  7};

static const struct list TOPICS = {{"topic", "list"},
                                   "topics",
                                   {{"name", "topic", CELL_TEXT},
                                    {"subscriptions", "subscriptions", CELL_NUMBER},
                                    {"published", "published", CELL_NUMBER},
                                    {"archived", "archive_messages", CELL_NUMBER},
                                    {"bytes", "archive_bytes", CELL_NUMBER},
                                    {"since (UTC)", "archive_since_ms", CELL_TIME}},
                                   6};

static const struct list SUBSCRIPTIONS = {{"subscription", "list"},
                                          "subscriptions",
                                          {{"name", "subscription", CELL_TEXT},
                                           {"topic", "topic", CELL_TEXT},
                                           {"state", "state", CELL_TEXT},
                                           {"messages", "messages", CELL_NUMBER},
                                           {"lag", "lag", CELL_NUMBER},
                                           {"dead", "dead_letter", CELL_NUMBER},
                                           {"missed", "missed", CELL_NUMBER},
                                           {"form", "form", CELL_TEXT}},
                                          8};

static const struct list REPLAYS = {{"replay", "list"},
                                    "tasks",
                                    {{"task", "task", CELL_TEXT},
                                     {"subscription", "queue", CELL_TEXT},
                                     {"kind", "kind", CELL_TEXT},
                                     {"state", "state", CELL_TEXT},
                                     {"messages", "moved", CELL_NUMBER},
                                     {"from (UTC)", "from_ms", CELL_TIME},
                                     {"to", "to_ms", CELL_TIME}},
                                    7};

static void
put_cell(struct grid *g, const struct json_object *row, const struct column *c)
{
    char time[TERMINAL_TIME_BYTES];
    uint64_t number = reply_u64(row, c->key);
    bool is_present = json_find(row, c->key) != NULL;
    switch (c->kind) {
    case CELL_TEXT:
        grid_put(g, reply_text(row, c->key));
        break;
    case CELL_NUMBER:
        if (is_present)
            grid_put_u64(g, number);
        else
            grid_put_text(g, "-");
        break;
    case CELL_OPTIONAL:
        grid_put(g, is_present ? reply_text(row, c->key) : slice_from_text("-"));
        break;
    case CELL_DURATION:
        terminal_duration(number / 1000, time);
        grid_put_text(g, is_present && number < 1000 ? "0s" : time);
        break;
    case CELL_YES:
        grid_put_text(g, reply_bool(row, c->key) ? "yes" : "NO");
        break;
    case CELL_FLAG:
        grid_put_text(g, reply_bool(row, c->key) ? "yes" : "-");
        break;
    case CELL_TIME:
        terminal_time(number / 1000, time);
        grid_put_text(g, number != 0 ? time : "-");
        break;
    }
}

/* Replaces the reply's text with a table. Keeps the node's text if there are no
 * rows. */
static void
make_table(const struct list *l, struct control_reply *a)
{
    struct json_object document;
    struct json_object row;
    struct slice element;
    struct grid g;
    uint32_t right_mask = 0;
    json_object_init(&document);
    json_object_init(&row);
    for (size_t i = 0; i < l->count; i++)
        right_mask |= l->columns[i].kind == CELL_NUMBER ? 1u << i : 0;
    grid_init(&g, l->count, right_mask);
    for (size_t i = 0; i < l->count; i++)
        grid_put_text(&g, l->columns[i].header);
    (void)json_parse(&document, slice_of(a->json.data, a->json.size));
    struct slice rest = reply_array(&document, l->array);
    while (reply_next(&rest, &element))
        if (json_parse(&row, element) == JSON_IS_OBJECT)
            for (size_t i = 0; i < l->count; i++)
                put_cell(&g, &row, &l->columns[i]);
    if (g.cells > l->count) {
        bytes_clear(&a->text);
        grid_write(&g, terminal_width(STDOUT_FILENO), &a->text);
        /* The reply's "note" never contains JSON escapes, so it can be printed as it
         * is. */
        struct slice note = reply_text(&document, "note");
        if (note.size > 0)
            bytes_printf(&a->text, "\n%.*s", (int)note.size, (const char *)note.data);
    }
    grid_fini(&g);
    json_object_fini(&row);
    json_object_fini(&document);
}

/* Returns the columns for a command. */
static const struct list *
find_list(const struct command_def *c)
{
    static const struct list *const lists[] = {&QUEUES, &MEMBERS, &SESSIONS,      &LOGINS, &KEYS,
                                               &TASKS,  &TOPICS,  &SUBSCRIPTIONS, &REPLAYS};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        if (strcmp(lists[i]->words[0], c->noun) == 0 && strcmp(lists[i]->words[1], c->verb) == 0)
            return lists[i];
    /* Reached only if commands.def uses ctl_print_table() for a command that has no
     * columns in this file. */
    abort();
}

enum ctl_exit
ctl_print_table(const struct options *o, int argc, char **argv)
{
    const struct list *l = find_list(o->state->command);
    struct control_reply reply;
    (void)argc;
    (void)argv;
    enum ctl_exit code = control_request(o, 2, l->words, &reply);
    if (code != CTL_DONE)
        return code;
    if (!o->is_json && reply.exit == CTL_DONE)
        make_table(l, &reply);
    code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
ctl_problems(const struct options *o, int argc, char **argv)
{
    static const char *const words[] = {"problem", "list"};
    (void)argc;
    (void)argv;
    return ctl_control(o, 2, words);
}
