/* Prints a node's lists of queues, members, sessions and other objects as tables that
 * fit the terminal. */
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/folded.h"
#include "ctl/cli/terminal.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum cell {
    CELL_TEXT,
    CELL_NAME,     /* A text or another JSON value that comes from a client. */
    CELL_NUMBER,   /* Shown as "-" if it is missing. */
    CELL_DEAD,     /* A queue's dead letters, including the forwarded ones. */
    CELL_OPTIONAL, /* A text that is shown as "-" if it is missing. */
    CELL_DURATION, /* Milliseconds, or "-" if missing. */
    /* A boolean that is shown as "yes" or "NO". False is unusual, so it stands out. */
    CELL_YES,
    CELL_FLAG, /* A boolean that is shown as "yes" or "-". */
    CELL_TIME, /* Milliseconds since 1970, or "-" if missing. */
    CELL_RATE, /* A number with a fraction, or "-" if missing. */
    /* Like CELL_OPTIONAL and CELL_TIME, but the column is omitted if no row has a value. */
    CELL_RARE_TEXT,
    CELL_RARE_TIME,
    CELL_RARE_NUMBER, /* Like CELL_NUMBER, but the column is omitted if it has only zeros. */
    /* A rare value of any type. On a terminal, which is too narrow, it is shown below its row. */
    CELL_DETAIL,
};

struct column {
    const char *header;
    const char *key;
    enum cell kind;
};

#define COLUMNS_MAX 15

struct list {
    const char *words[3];               /* The command, and then NULL. */
    const char *array;                  /* The name of the array in the node's reply. */
    struct column columns[COLUMNS_MAX]; /* A NULL header ends them. */
};

static const struct list QUEUES = {{"queue", "list"},
                                   "queues",
                                   {{"name", "queue", CELL_TEXT},
                                    {"messages", "messages", CELL_NUMBER},
                                    {"in flight", "unacknowledged", CELL_NUMBER},
                                    {"retrying", "retrying", CELL_NUMBER},
                                    {"dead", "dead_letter", CELL_DEAD},
                                    {"publishers", "publishers", CELL_NUMBER},
                                    {"consumers", "subscribers", CELL_NUMBER},
                                    {"resident", "resident_bytes", CELL_NUMBER},
                                    {"disk", "disk_bytes", CELL_NUMBER},
                                    {"kind", "kind", CELL_TEXT},
                                    {"paused", "paused", CELL_FLAG},
                                    {"vhost", "vhost", CELL_DETAIL},
                                    {"declared as", "original_name", CELL_DETAIL}}};
static const struct list MEMBERS = {{"cluster", "members"},
                                    "members",
                                    {{"node", "id", CELL_NUMBER},
                                     {"role", "role", CELL_TEXT},
                                     {"connected", "connected", CELL_YES},
                                     {"lag", "lag", CELL_NUMBER},
                                     {"address", "address", CELL_TEXT}}};
static const struct list SESSIONS = {{"consumer", "list"},
                                     "sessions",
                                     {{"queue", "queue", CELL_TEXT},
                                      {"consumer", "session", CELL_NUMBER},
                                      {"protocol", "protocol", CELL_TEXT},
                                      {"state", "state", CELL_TEXT},
                                      {"in flight", "in_flight", CELL_NUMBER},
                                      {"oldest", "oldest_in_flight_ms", CELL_DURATION},
                                      {"name", "client_name", CELL_OPTIONAL},
                                      {"address", "address", CELL_OPTIONAL},
                                      {"library", "client_library", CELL_OPTIONAL},
                                      {"access key", "access_key", CELL_OPTIONAL},
                                      {"channel", "channel", CELL_DETAIL},
                                      {"tag", "consumer_tag", CELL_DETAIL},
                                      {"role", "role", CELL_DETAIL},
                                      {"queue declared as", "original_name", CELL_DETAIL}}};
static const struct list CONNECTIONS = {{"client", "list"},
                                        "connections",
                                        {{"node", "node", CELL_NUMBER},
                                         {"protocol", "protocol", CELL_TEXT},
                                         {"tls", "tls", CELL_FLAG},
                                         {"address", "address", CELL_OPTIONAL},
                                         {"access key", "access_key", CELL_OPTIONAL},
                                         {"queue", "queue", CELL_OPTIONAL},
                                         {"age", "age_ms", CELL_DURATION},
                                         {"vhost", "vhost", CELL_DETAIL},
                                         {"channels", "channels", CELL_DETAIL},
                                         {"blocked", "blocked", CELL_DETAIL},
                                         {"name", "name", CELL_DETAIL}}};
static const struct list LOGINS = {{"login", "list"},
                                   "logins",
                                   {{"queue", "queue", CELL_TEXT},
                                    {"role", "role", CELL_TEXT},
                                    {"username", "username", CELL_TEXT},
                                    {"connections", "connections", CELL_NUMBER},
                                    {"issuer", "issuer", CELL_RARE_TEXT}}};

static const struct list KEYS = {{"key", "list"},
                                 "keys",
                                 {{"key", "id", CELL_TEXT},
                                  {"queues", "queues", CELL_NUMBER},
                                  {"stored", "stored_bytes", CELL_NUMBER},
                                  {"exceeded", "exceeded", CELL_RARE_TEXT},
                                  {"created (UTC)", "created_ms", CELL_TIME},
                                  {"last used (UTC)", "last_used_ms", CELL_TIME},
                                  {"expires (UTC)", "expires_ms", CELL_RARE_TIME},
                                  {"old secret until (UTC)", "old_secret_until_ms", CELL_RARE_TIME},
                                  {"quotas", "limits", CELL_RARE_TEXT},
                                  {"allows", "allow", CELL_TEXT}}};

static const struct list TASKS = {{"task", "list"},
                                  "tasks",
                                  {{"task", "task", CELL_TEXT},
                                   {"queue", "queue", CELL_TEXT},
                                   {"kind", "kind", CELL_TEXT},
                                   {"state", "state", CELL_TEXT},
                                   {"moved", "moved", CELL_NUMBER},
                                   {"total", "total", CELL_NUMBER},
                                   {"started (UTC)", "started_ms", CELL_TIME}}};

static const struct list BINS = {{"trash", "list"},
                                 "bins",
                                 {{"bin", "bin", CELL_TEXT},
                                  {"source", "source", CELL_TEXT},
                                  {"cause", "cause", CELL_TEXT},
                                  {"dead", "dead", CELL_FLAG},
                                  {"messages", "messages", CELL_NUMBER},
                                  {"bytes", "bytes", CELL_NUMBER},
                                  {"ends (UTC)", "ends_ms", CELL_TIME},
                                  {"definition", "definition", CELL_FLAG},
                                  {"incomplete by", "missed", CELL_RARE_NUMBER},
                                  {"source declared as", "original_source", CELL_DETAIL}}};

static const struct list SCHEDULES = {{"schedule", "list"},
                                      "schedules",
                                      {{"name", "name", CELL_TEXT},
                                       {"target", "queue", CELL_TEXT},
                                       {"state", "state", CELL_TEXT},
                                       {"next (UTC)", "next_ms", CELL_TIME},
                                       {"every (s)", "every_secs", CELL_NUMBER},
                                       {"cron", "cron", CELL_OPTIONAL},
                                       {"zone", "time_zone", CELL_OPTIONAL},
                                       {"target declared as", "original_name", CELL_DETAIL},
                                       {"warning", "warning", CELL_DETAIL}}};

static const struct list TOPICS = {{"topic", "list"},
                                   "topics",
                                   {{"name", "topic", CELL_TEXT},
                                    {"subscriptions", "subscriptions", CELL_NUMBER},
                                    {"published", "published", CELL_NUMBER},
                                    {"archived", "archive_messages", CELL_NUMBER},
                                    {"bytes", "archive_bytes", CELL_NUMBER},
                                    {"since (UTC)", "archive_since_ms", CELL_TIME},
                                    {"type", "exchange_type", CELL_DETAIL},
                                    {"unroutable", "unroutable", CELL_DETAIL},
                                    {"vhost", "vhost", CELL_DETAIL},
                                    {"declared as", "original_name", CELL_DETAIL}}};

static const struct list SUBSCRIPTIONS = {{"subscription", "list"},
                                          "subscriptions",
                                          {{"name", "subscription", CELL_TEXT},
                                           {"topic", "topic", CELL_TEXT},
                                           {"state", "state", CELL_TEXT},
                                           {"messages", "messages", CELL_NUMBER},
                                           {"lag", "lag", CELL_NUMBER},
                                           {"dead", "dead_letter", CELL_NUMBER},
                                           {"missed", "missed", CELL_NUMBER},
                                           {"form", "form", CELL_TEXT},
                                           {"source", "original_source", CELL_DETAIL},
                                           {"destination", "original_destination", CELL_DETAIL},
                                           {"routing keys", "binding_keys", CELL_DETAIL}}};

static const struct list EXCHANGES = {{"exchange", "list"},
                                      "exchanges",
                                      {{"vhost", "vhost", CELL_NAME},
                                       {"name", "original_name", CELL_NAME},
                                       {"type", "exchange_type", CELL_NAME},
                                       {"destinations", "subscriptions", CELL_NUMBER},
                                       {"published", "published", CELL_NUMBER},
                                       {"unroutable", "unroutable", CELL_NUMBER}}};

static const struct list BINDINGS = {{"binding", "list"},
                                     "bindings",
                                     {{"vhost", "vhost", CELL_NAME},
                                      {"exchange", "source", CELL_NAME},
                                      {"destination", "destination", CELL_NAME},
                                      {"kind", "destination_type", CELL_TEXT},
                                      {"routing key", "routing_key", CELL_NAME},
                                      {"arguments", "arguments", CELL_DETAIL}}};

static const struct list POLICIES = {{"policy", "list"},
                                     "policies",
                                     {{"vhost", "vhost", CELL_NAME},
                                      {"name", "name", CELL_NAME},
                                      {"pattern", "pattern", CELL_NAME},
                                      {"apply to", "apply-to", CELL_TEXT},
                                      {"priority", "priority", CELL_NAME},
                                      {"operator", "operator", CELL_FLAG},
                                      {"definition", "definition", CELL_DETAIL}}};

static const struct list HOSTS = {
    {"vhost", "list"},
    "vhosts",
    {{"name", "name", CELL_TEXT}, {"default queue type", "default_queue_type", CELL_TEXT}}};

/* The tables of "status". */
static const struct list STATUS_NODES = {{"overview", "show"},
                                         "nodes",
                                         {{"node", "id", CELL_NUMBER},
                                          {"role", "role", CELL_TEXT},
                                          {"lag", "lag_entries", CELL_NUMBER},
                                          {"problem", "severity", CELL_OPTIONAL},
                                          {"address", "address", CELL_TEXT}}};
static const struct list STATUS_QUEUES = {{"overview", "show"},
                                          "busiest",
                                          {{"queue", "queue", CELL_TEXT},
                                           {"waiting", "waiting", CELL_NUMBER},
                                           {"in flight", "in_flight", CELL_NUMBER},
                                           {"retrying", "retrying", CELL_RARE_NUMBER},
                                           {"delayed", "delayed", CELL_RARE_NUMBER},
                                           {"dead", "dead", CELL_DEAD},
                                           {"in/s", "in", CELL_RATE},
                                           {"acked/s", "out", CELL_RATE},
                                           {"consumers", "consumers", CELL_NUMBER},
                                           {"oldest", "oldest_age_ms", CELL_DURATION}}};

#define STATUS_PROBLEMS_MAX 4

/* A text can come from a client, which must not be able to add a line. */
static void
format_detail(struct bytes *out, const struct json_member *m)
{
    struct bytes raw = {0};
    if (m == NULL || m->type == JSON_FALSE || m->type == JSON_TRUE)
        bytes_put_text(&raw, m != NULL && m->type == JSON_TRUE ? "yes" : "-");
    else if (m->type == JSON_STRING)
        json_unescape_loosely(m->value, &raw);
    else
        bytes_put_slice(&raw, m->value);
    printable_put_inline(out, slice_of(raw.data, raw.size));
    bytes_fini(&raw);
}

static void
put_details_below(struct grid *g, const struct json_object *row, const struct list *l)
{
    struct bytes line = {0};
    for (const struct column *c = l->columns; c->header != NULL; c++) {
        const struct json_member *m = json_find(row, c->key);
        if (c->kind != CELL_DETAIL || m == NULL || m->type == JSON_FALSE)
            continue;
        bytes_printf(&line, "%s%s ", line.size > 0 ? ", " : "", c->header);
        format_detail(&line, m);
    }
    if (line.size > 0)
        grid_put_remark(g, slice_of(line.data, line.size));
    bytes_fini(&line);
}

static void
put_dead(struct grid *g, const struct json_object *row, uint64_t own)
{
    uint64_t count = own + reply_u64(row, "dead_forwarded");
    if (json_find(row, "dead_forwarded") == NULL || reply_bool(row, "dead_forwarded_exact")) {
        grid_put_u64(g, count);
        return;
    }
    struct bytes text = {0};
    bytes_printf(&text, "%" PRIu64 "+", count);
    grid_put(g, slice_of(text.data, text.size));
    bytes_fini(&text);
}

static void
put_cell(struct grid *g, const struct json_object *row, const struct column *c)
{
    char time[TERMINAL_TIME_BYTES];
    struct bytes detail = {0};
    uint64_t number = reply_u64(row, c->key);
    bool is_present = json_find(row, c->key) != NULL;
    switch (c->kind) {
    case CELL_TEXT:
        grid_put(g, reply_text(row, c->key));
        break;
    case CELL_NUMBER:
    case CELL_RARE_NUMBER:
        if (is_present)
            grid_put_u64(g, number);
        else
            grid_put_text(g, "-");
        break;
    case CELL_DEAD:
        put_dead(g, row, number);
        break;
    case CELL_NAME:
    case CELL_DETAIL:
        format_detail(&detail, json_find(row, c->key));
        grid_put(g, slice_of(detail.data, detail.size));
        bytes_fini(&detail);
        break;
    case CELL_OPTIONAL:
    case CELL_RARE_TEXT:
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
    case CELL_RATE:
        grid_put(g, is_present ? json_find(row, c->key)->value : slice_from_text("-"));
        break;
    case CELL_TIME:
    case CELL_RARE_TIME:
        terminal_time(number / 1000, time);
        grid_put_text(g, number != 0 ? time : "-");
        break;
    }
}

/* Selects the columns and returns their number. Omits the rare ones that no row has, which leaves
 * room for the others. */
static size_t
select_columns(const struct list *l, struct slice rows, size_t width, struct column *ret_shown)
{
    size_t count = 0;
    struct json_object row;
    json_object_init(&row);
    for (const struct column *c = l->columns; c->header != NULL; c++) {
        bool is_shown = c->kind != CELL_RARE_TEXT && c->kind != CELL_RARE_TIME &&
                        c->kind != CELL_RARE_NUMBER && c->kind != CELL_DETAIL;
        if (c->kind == CELL_DETAIL && width > 0)
            continue;
        for (struct slice rest = rows, element; !is_shown && reply_next(&rest, &element);)
            is_shown = json_parse(&row, element) == JSON_IS_OBJECT &&
                       (c->kind == CELL_RARE_NUMBER ? reply_u64(&row, c->key) > 0
                                                    : json_find(&row, c->key) != NULL);
        if (is_shown)
            ret_shown[count++] = *c;
    }
    json_object_fini(&row);
    return count;
}

/* Replaces the reply's text with a table. Keeps the node's text if there are no rows. If `folds` is
 * set, temporary queues share one line below the table. */
static void
make_table(const struct list *l, struct control_reply *a, bool folds)
{
    struct folded folded = {0};
    struct json_object row;
    struct slice element;
    struct grid g;
    uint32_t right_mask = 0;
    json_object_init(&row);
    struct slice rest = reply_array(&a->fields, l->array);
    size_t width = terminal_width(STDOUT_FILENO);
    struct column shown[COLUMNS_MAX];
    size_t count = select_columns(l, rest, width, shown);
    for (size_t i = 0; i < count; i++)
        right_mask |= shown[i].kind == CELL_NUMBER || shown[i].kind == CELL_RARE_NUMBER ||
                              shown[i].kind == CELL_RATE
                          ? 1u << i
                          : 0;
    grid_init(&g, count, right_mask);
    for (size_t i = 0; i < count; i++)
        grid_put_text(&g, shown[i].header);
    while (reply_next(&rest, &element)) {
        if (json_parse(&row, element) != JSON_IS_OBJECT || (folds && folded_add(&folded, &row)))
            continue;
        for (size_t i = 0; i < count; i++)
            put_cell(&g, &row, &shown[i]);
        if (width > 0)
            put_details_below(&g, &row, l);
    }
    if (g.cells > count || folded.queues > 0) {
        struct bytes text = a->text;
        a->text = (struct bytes){0};
        grid_write(&g, width, &a->text);
        folded_describe(&folded, &a->text);
        /* The text describes exchanges that have no row. */
        if ((l == &TOPICS || l == &EXCHANGES) && text.size > 0)
            bytes_printf(&a->text, "\n%.*s", (int)text.size, (const char *)text.data);
        bytes_fini(&text);
        /* The reply's "note" never contains JSON escapes, so it can be printed as it
         * is. */
        struct slice note = reply_text(&a->fields, "note");
        if (note.size > 0)
            bytes_printf(&a->text, "\n%.*s", (int)note.size, (const char *)note.data);
        struct slice next = reply_text(&a->fields, "next");
        if (next.size > 0)
            bytes_printf(&a->text, "\ncontinue with --after %.*s", (int)next.size,
                         (const char *)next.data);
    }
    grid_fini(&g);
    json_object_fini(&row);
}

/* Returns the columns for a command. */
static const struct list *
find_list(const struct command_def *c)
{
    static const struct list *const lists[] = {
        &QUEUES,    &MEMBERS,     &SESSIONS,  &LOGINS,   &KEYS,     &TASKS, &TOPICS, &SUBSCRIPTIONS,
        &SCHEDULES, &CONNECTIONS, &EXCHANGES, &BINDINGS, &POLICIES, &HOSTS, &BINS};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        if (strcmp(lists[i]->words[0], c->noun) == 0 && strcmp(lists[i]->words[1], c->verb) == 0)
            return lists[i];
    /* Reached only if commands.def uses ctl_print_table() for a command that has no
     * columns in this file. */
    abort();
}

enum ctl_exit
ctl_print_table(const struct options *o, char **argv)
{
    const struct list *l = find_list(o->state->command);
    struct control_reply reply;
    (void)argv;
    enum ctl_exit code = control_request(o, l->words, &reply);
    if (code != CTL_DONE)
        return code;
    if (!o->is_json && reply.exit == CTL_DONE)
        make_table(l, &reply, l == &QUEUES && !o->shows_temporary);
    code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}

enum ctl_exit
ctl_problems(const struct options *o, char **argv)
{
    (void)argv;
    return ctl_control(o, WORDS("problem", "list"));
}

/* Appends a table and `after`, unless the table has no rows. Overwrites the reply's text. */
static void
put_table(const struct list *l, struct control_reply *a, const char *after, struct bytes *out)
{
    bytes_clear(&a->text);
    make_table(l, a, false);
    if (a->text.size > 0)
        bytes_printf(out, "%.*s%s", (int)a->text.size, (const char *)a->text.data, after);
}

/* Appends one line for each of the most severe problems, and their total number. */
static void
put_problems(const struct json_object *overview, struct bytes *out)
{
    struct json_object problem;
    struct slice element;
    struct slice rest = reply_array(overview, "problems");
    uint64_t count = reply_u64(overview, "problem_count");
    json_object_init(&problem);
    for (int i = 0; i < STATUS_PROBLEMS_MAX && reply_next(&rest, &element); i++) {
        (void)reply_parse(element, &problem);
        bytes_put_slice(out, reply_text(&problem, "severity"));
        bytes_put_text(out, ": ");
        if (json_find(&problem, "node") != NULL)
            bytes_printf(out, "node %" PRIu64, reply_u64(&problem, "node"));
        else if (json_find(&problem, "queue") != NULL)
            bytes_put_slice(out, reply_text(&problem, "queue"));
        else
            bytes_put_text(out, "the cluster");
        bytes_put_text(out, ": ");
        json_unescape_loosely(reply_text(&problem, "text"), out);
        bytes_put_u8(out, '\n');
    }
    if (count == 0)
        bytes_put_text(out, "no problems\n\n");
    else
        bytes_printf(out, "%" PRIu64 " problem%s: see holdfastctl problems\n\n", count,
                     plural(count));
    json_object_fini(&problem);
}

/* Appends a line such as "node 4: standby, complete, 0.1 s behind" for each standby. */
static void
put_standbys(const struct json_object *overview, struct bytes *out)
{
    struct json_object node;
    struct slice element;
    struct slice rest = reply_array(overview, "nodes");
    json_object_init(&node);
    while (reply_next(&rest, &element)) {
        if (!reply_parse(element, &node) || json_find(&node, "standby_lag_ms") == NULL)
            continue;
        const char *state = "has no complete copy";
        if (slice_equal_text(reply_text(&node, "role"), "unreachable"))
            state = "unreachable";
        else if (reply_bool(&node, "complete"))
            state = "complete";
        else if (reply_u64(&node, "complete_as_of_ms") != 0)
            state = "catching up";
        bytes_printf(out, "node %" PRIu64 ": standby, %s, %.1f s behind\n", reply_u64(&node, "id"),
                     state, (double)reply_u64(&node, "standby_lag_ms") / 1000);
    }
    json_object_fini(&node);
}

/* Appends a line with the age of the last good backup, if there is one or one is expected. */
static void
put_backup(const struct json_object *overview, struct bytes *out)
{
    char age[TERMINAL_TIME_BYTES];
    struct json_object backup;
    const struct json_member *m = json_find(overview, "backup");
    json_object_init(&backup);
    if (m != NULL && reply_parse(m->value, &backup)) {
        terminal_duration(reply_u64(&backup, "age_ms") / 1000 + 1, age);
        if (json_find(&backup, "age_ms") != NULL)
            bytes_printf(out, "last good backup: %s ago\n", age);
        else if (reply_u64(&backup, "max_age_ms") != 0)
            bytes_put_text(out, "last good backup: none\n");
    }
    json_object_fini(&backup);
}

/* Replaces the text of a reply to "overview show" with the screen of "status". */
static void
make_status(struct control_reply *a)
{
    struct bytes text = {0};
    struct json_object object;
    json_object_init(&object);
    put_table(&STATUS_NODES, a, "\n\n", &text);
    if (text.size == 0)
        bytes_put_text(&text,
                       "The nodes and the queues that this key may not inspect are omitted.\n\n");
    struct slice history = reply_text(&a->fields, "history");
    if (history.size > 0)
        bytes_printf(&text, "history: %.*s\n", (int)history.size, (const char *)history.data);
    put_standbys(&a->fields, &text);
    put_backup(&a->fields, &text);
    struct slice trash = reply_text(&a->fields, "trash_note");
    if (trash.size > 0)
        bytes_printf(&text, "%.*s\n", (int)trash.size, (const char *)trash.data);
    put_problems(&a->fields, &text);
    put_table(&STATUS_QUEUES, a, "\n", &text);
    uint64_t temporary = reply_u64(&a->fields, "temporary_count");
    const struct json_member *total = json_find(&a->fields, "total");
    uint64_t count =
        total != NULL && reply_parse(total->value, &object) ? reply_u64(&object, "queues") : 0;
    bytes_printf(&text, "%" PRIu64 " queue%s", count, plural(count));
    if (temporary > 0)
        bytes_printf(&text, ", %" PRIu64 " of them temporary", temporary);
    bytes_printf(&text, ": see holdfastctl queue %s", count > 0 ? "list" : "create");
    json_object_fini(&object);
    bytes_fini(&a->text);
    a->text = text;
}

/* Prints one line for each address if no node can serve. */
static void
print_states(const struct options *o)
{
    const char *at = o->state->https != NULL && !o->is_json ? o->state->https->states : "";
    while (*at != '\0') {
        const char *end = strstr(at, HTTPS_SEPARATOR);
        size_t size = end != NULL ? (size_t)(end - at) : strlen(at);
        ctl_write(stdout, slice_of(at, size));
        (void)fputs(end != NULL ? "\n" : "\n\n", stdout);
        at += size + (end != NULL ? strlen(HTTPS_SEPARATOR) : 0);
    }
}

enum ctl_exit
ctl_status(const struct options *o, char **argv)
{
    struct control_reply reply;
    (void)argv;
    enum ctl_exit code = control_request(o, STATUS_QUEUES.words, &reply);
    print_states(o);
    if (code != CTL_DONE)
        return code;
    if (!o->is_json && reply.exit == CTL_DONE)
        make_status(&reply);
    code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}
