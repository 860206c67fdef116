/* Generates help from the command table. */
#include "base/json.h"
#include "ctl/run.h"
#include "ctl/table.h"

#include <string.h>

#define COLUMN 36 /* The position at which descriptions start. */

/* Appends a command's synopsis, such as "queue create NAME". */
static void
put_command(struct bytes *out, const struct ctl_command *c)
{
    bytes_put_text(out, c->noun);
    if (c->verb != NULL)
        bytes_printf(out, " %s", c->verb);
    if (c->arguments[0] != '\0')
        bytes_printf(out, " %s", c->arguments);
}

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
put_row(struct bytes *out, const struct ctl_command *c)
{
    size_t begin = out->size;
    bytes_put_text(out, "  ");
    put_command(out, c);
    put_padding(out, begin);
    bytes_printf(out, "%s\n", c->help);
}

static void
put_option(struct bytes *out, const struct option_info *info, const char *help)
{
    size_t begin = out->size;
    bytes_printf(out, "  --%s", info->name);
    if (info->value != NULL)
        bytes_printf(out, " %s", info->value);
    put_padding(out, begin);
    bytes_printf(out, "%s\n", help != NULL ? help : info->help);
}

static void
put_options(struct bytes *out, const struct ctl_command *c)
{
    const char *topic_help =
        (c->options & OPT(KIND)) != 0 ? "subject of the message (topics only)" : NULL;
    uint64_t set = table_options(c);
    for (int i = 0; i < OPTION_IDS; i++)
        if ((set & UINT64_C(1) << i) != 0)
            put_option(out, option_info((enum option_id)i),
                       i == OPTION_COUNT    ? c->count_help
                       : i == OPTION_FILTER ? c->filter_help
                       : i == OPTION_TO     ? c->to_help
                       : i == OPTION_TOPIC  ? topic_help
                                            : NULL);
}

static const char *
transport_help(const struct ctl_command *c)
{
    static const char *const transports[8] = {
        [ON_MACHINE] = "Runs on this machine.",
        [ON_SOCKET] = "Uses the control socket of a node (--socket) or its admin "
                      "port\n(--url https://HOST:PORT or --context).",
        [ON_MACHINE | ON_SOCKET] =
            "Runs on this machine and uses its node's control socket (--socket).",
        [ON_WSS] =
            "Connects to a queue as a client (--url wss://HOST:PORT/ or --context).",
        [ON_SOCKET | ON_WSS] =
            "Uses the control socket of a node (--socket), its admin port\n(--url "
            "https://... or --context) or a queue (--url wss://... or --context).",
    };
    return transports[c->transports & 7] != NULL ? transports[c->transports & 7] : "";
}

static const char *
permission_help(const struct ctl_command *c)
{
    switch (c->permission) {
    case PERMISSION_ANY:
        return "Requires only access to the files.";
    case PERMISSION_NODE:
        return "Requires root, membership of the socket's group, or an access key.";
    case PERMISSION_BY_NAME:
        return "Requires root, membership of the socket's group, or the permissions "
               "listed\nin holdfast-topics(7).";
    case PERMISSION_LOGIN:
        return "Requires a login of the queue.";
    case PERMISSION_ADMIN:
        return (c->transports & ON_SOCKET) != 0
                   ? "Requires root, membership of the socket's group, an access key, "
                     "or the\nqueue's admin login."
                   : "Requires the queue's admin login.";
    }
    return "";
}

static void
put_one(struct bytes *out, const struct ctl_command *c)
{
    bytes_put_text(out, "usage: holdfastctl ");
    put_command(out, c);
    bytes_printf(out, " [OPTION...]\n\n  %s\n\n%s\n%s\n\n", c->help, transport_help(c),
                 permission_help(c));
    put_options(out, c);
}

static void
put_noun(struct bytes *out, const struct ctl_noun *n)
{
    bytes_printf(out, "%s: %s\n\n", n->noun, n->help);
    for (const struct ctl_command *c = table_commands(); c->noun != NULL; c++)
        if (strcmp(c->noun, n->noun) == 0)
            put_row(out, c);
    bytes_printf(out, "\nRun 'holdfastctl help %s VERB' to list a command's options.\n",
                 n->noun);
}

static void
put_all(struct bytes *out)
{
    bytes_put_text(out, "usage: holdfastctl NOUN VERB [ARGUMENT...] [OPTION...]\n");
    for (const struct ctl_noun *n = table_nouns(); n->noun != NULL; n++) {
        bytes_printf(out, "\n%s: %s\n", n->noun, n->help);
        for (const struct ctl_command *c = table_commands(); c->noun != NULL; c++)
            if (strcmp(c->noun, n->noun) == 0)
                put_row(out, c);
    }
    bytes_put_text(out, "\nEvery command accepts --json and --help. Use --help to list "
                        "its other options.\n");
}

/* Writes a command's description as JSON. */
static void
put_row_json(struct json_writer *w, const struct ctl_command *c)
{
    uint64_t set = table_options(c);
    json_object_begin(w, NULL);
    json_put_string(w, "noun", c->noun);
    if (c->verb != NULL)
        json_put_string(w, "verb", c->verb);
    json_put_string(w, "arguments", c->arguments);
    json_put_string(w, "help", c->help);
    json_put_bool(w, "machine", (c->transports & ON_MACHINE) != 0);
    json_put_bool(w, "socket", (c->transports & ON_SOCKET) != 0);
    json_put_bool(w, "wss", (c->transports & ON_WSS) != 0);
    json_put_bool(w, "stream", c->is_stream);
    json_array_begin(w, "options");
    for (int i = 0; i < OPTION_IDS; i++)
        if ((set & UINT64_C(1) << i) != 0)
            json_put_string(w, NULL, option_info((enum option_id)i)->name);
    json_array_end(w);
    json_object_end(w);
}

/* Writes the JSON help for one command, for the commands of noun n, or for all commands
 * if both are NULL. */
static void
put_json(struct bytes *out,
         struct slice text,
         const struct ctl_command *one,
         const struct ctl_noun *n)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_text(&w, "help", text);
    json_array_begin(&w, "commands");
    for (const struct ctl_command *c = table_commands(); c->noun != NULL; c++)
        if (one != NULL ? c == one : n == NULL || strcmp(c->noun, n->noun) == 0)
            put_row_json(&w, c);
    json_array_end(&w);
    json_object_end(&w);
}

static const struct ctl_noun *
find_noun(const char *name)
{
    for (const struct ctl_noun *n = table_nouns(); n->noun != NULL; n++)
        if (strcmp(n->noun, name) == 0)
            return n;
    return NULL;
}

enum ctl_exit
ctl_help(const struct options *o, int argc, char **argv)
{
    struct bytes text = {0};
    struct bytes json = {0};
    int used = 0;
    const struct ctl_command *c = table_find(argc, argv, &used);
    const struct ctl_noun *n = argc > 0 ? find_noun(argv[0]) : NULL;
    bool is_alone = n != NULL && c != NULL && c->verb == NULL && c[1].noun != NULL &&
                    strcmp(c[1].noun, n->noun) == 0;
    if (argc > 0 && (n == NULL || (c == NULL && argc > 1)))
        return ctl_fail(o, CTL_USAGE,
                        "there is no command '%s%s%s': see holdfastctl help", argv[0],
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
