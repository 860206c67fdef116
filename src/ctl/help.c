/* Generates help from the command table. */
#include "base/json/json.h"
#include "ctl/run.h"
#include "ctl/table.h"

#include <string.h>

#define COLUMN 36 /* The position at which descriptions start. */

/* Pads the line that starts at offset begin up to COLUMN. Starts a new line if it is
 * already too long. */
static void
put_padding(struct bytes *out, size_t begin)
{
    size_t size = out->size - begin;
    if (size + 2 > COLUMN) {
        bytes_put_u8(out, '\n');
        size = 0;
    }
    while (size++ < COLUMN)
        bytes_put_u8(out, ' ');
}

static void
put_row(struct bytes *out, const struct command_def *c)
{
    size_t begin = out->size;
    bytes_put_text(out, "  ");
    command_put_usage(c, SCOPE_CLI, out);
    put_padding(out, begin);
    bytes_printf(out, "%s\n", c->summary);
}

static void
put_options(struct bytes *out, const struct command_def *c)
{
    struct parameter p;
    for (enum option_id id = 0; id < OPTION_IDS; id++) {
        size_t begin = out->size;
        if (!command_option(c, id, SCOPE_CLI, &p))
            continue;
        bytes_printf(out, "  --%s", p.name);
        if (p.value != NULL)
            bytes_printf(out, " %s", p.value);
        put_padding(out, begin);
        bytes_printf(out, "%s\n", p.help);
    }
}

static const char *
transport_help(const struct command_def *c)
{
    static const char *const transports[8] = {
        [ON_MACHINE] = "Runs on this machine.",
        [ON_SOCKET] = "Uses the control socket of a node (--socket) or its admin "
                      "port\n(--url https://HOST:PORT or --context).",
        [ON_WSS] = "Connects to a queue as a client (--url wss://HOST:PORT/ or --context).",
        [ON_SOCKET | ON_WSS] =
            "Uses the control socket of a node (--socket), its admin port\n(--url "
            "https://... or --context) or a queue (--url wss://... or --context).",
    };
    return transports[command_transports(c)];
}

static const char *
permission_help(const struct command_def *c)
{
    switch (command_transports(c)) {
    case ON_MACHINE:
        return "Requires only access to the files.";
    case ON_SOCKET:
        return "Requires root, membership of the socket's group, or an access key.";
    case ON_WSS:
        return "Requires a login of the queue.";
    default:
        return (c->handlers & HAS_WSS) != 0
                   ? "Requires root, membership of the socket's group, an access key, "
                     "or the\nqueue's admin login."
                   : "Requires root, membership of the socket's group, or the "
                     "permissions listed\nin holdfast-topics(7).";
    }
}

static void
put_one(struct bytes *out, const struct command_def *c)
{
    bytes_put_text(out, "usage: holdfastctl ");
    command_put_usage(c, SCOPE_CLI, out);
    bytes_printf(out, " [OPTION...]\n\n  %s\n\n%s\n%s\n\n", c->summary, transport_help(c),
                 permission_help(c));
    put_options(out, c);
}

static void
put_noun(struct bytes *out, const struct ctl_noun *n)
{
    bytes_printf(out, "%s: %s\n\n", n->noun, n->help);
    FOR_EACH_COMMAND (c)
        if (strcmp(c->noun, n->noun) == 0)
            put_row(out, c);
    bytes_printf(out, "\nRun 'holdfastctl help %s VERB' to list a command's options.\n", n->noun);
}

static void
put_all(struct bytes *out)
{
    bytes_put_text(out, "usage: holdfastctl NOUN VERB [ARGUMENT...] [OPTION...]\n");
    for (const struct ctl_noun *n = table_nouns(); n->noun != NULL; n++) {
        bytes_printf(out, "\n%s: %s\n", n->noun, n->help);
        FOR_EACH_COMMAND (c)
            if (strcmp(c->noun, n->noun) == 0)
                put_row(out, c);
    }
    bytes_put_text(out, "\nEvery command accepts --json and --help. Use --help to list "
                        "its other options.\n");
}

/* Writes a command's description as JSON. */
static void
put_row_json(struct json_writer *w, const struct command_def *c)
{
    struct bytes arguments = {0};
    command_put_arguments(c, &arguments);
    json_object_begin(w, NULL);
    json_put_string(w, "noun", c->noun);
    if (c->verb != NULL)
        json_put_string(w, "verb", c->verb);
    json_put_text(w, "arguments",
                  arguments.size > 0 ? slice_of(arguments.data + 1, arguments.size - 1)
                                     : slice_from_text(""));
    bytes_fini(&arguments);
    json_put_string(w, "help", c->summary);
    json_put_bool(w, "machine", (command_transports(c) & ON_MACHINE) != 0);
    json_put_bool(w, "socket", (command_transports(c) & ON_SOCKET) != 0);
    json_put_bool(w, "wss", (command_transports(c) & ON_WSS) != 0);
    json_put_bool(w, "stream", c->is_stream);
    json_array_begin(w, "options");
    for (enum option_id i = 0; i < OPTION_IDS; i++)
        if (command_option(c, i, SCOPE_CLI, NULL))
            json_put_string(w, NULL, option_info(i)->name);
    json_array_end(w);
    json_object_end(w);
}

/* Writes the JSON help for one command, for the commands of noun n, or for all commands
 * if both are NULL. */
static void
put_json(struct bytes *out,
         struct slice text,
         const struct command_def *one,
         const struct ctl_noun *n)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_text(&w, "help", text);
    json_array_begin(&w, "commands");
    FOR_EACH_COMMAND (c)
        if (one != NULL ? c == one : n == NULL || strcmp(c->noun, n->noun) == 0)
            put_row_json(&w, c);
    json_array_end(&w);
    json_object_end(&w);
}

enum ctl_exit
ctl_help(const struct options *o, int argc, char **argv)
{
    struct bytes text = {0};
    struct bytes json = {0};
    int used = 0;
    const struct command_def *c = table_find(argc, argv, &used);
    const struct ctl_noun *n = argc > 0 ? table_find_noun(argv[0]) : NULL;
    bool is_alone = n != NULL && c != NULL && c->verb == NULL && table_next(c) != NULL &&
                    strcmp(table_next(c)->noun, n->noun) == 0;
    if (argc > 0 && (n == NULL || (c == NULL && argc > 1)))
        return ctl_fail(o, CTL_USAGE, "there is no command '%s%s%s': see holdfastctl help", argv[0],
                        argc > 1 ? " " : "", argc > 1 ? argv[1] : "");
    if (argc == 0)
        put_all(&text);
    else if (c == NULL)
        put_noun(&text, n);
    else
        put_one(&text, c);
    if (is_alone && used == 1) { /* "backup" is both a command and a noun with verbs. */
        bytes_put_u8(&text, '\n');
        put_noun(&text, n);
    }
    put_json(&json, slice_of(text.data, text.size), c, n);
    ctl_reply(o, slice_of(json.data, json.size), slice_of(text.data, text.size - 1));
    bytes_fini(&text);
    bytes_fini(&json);
    return CTL_DONE;
}
