/* Run: a command line from its words to its exit code. */
#include "ctl/run.h"
#include "base/version.h"
#include "ctl/cli/nearest.h"
#include "ctl/commands/admin.h"
#include "ctl/commands/filter.h"
#include "ctl/table.h"
#include "ctl/transport/context.h"
#include "ctl/transport/socket.h"
#include "ctl/transport/target.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define QUESTION_BYTES 256
#define VERSION_BYTES  128
#define CLIENT_OPTIONS                                                                 \
    (OPT(URL) | OPT(CONTEXT) | OPT(LOGIN_FILE) | OPT(KEY_FILE) | OPT(CA) | OPT(HOST))

/* Options that the command does not take. */
static enum ctl_exit
check_options(const struct options *o, const struct ctl_command *c)
{
    uint64_t known = table_options(c);
    if (c->transports == ON_WSS) /* choose_transport() has better words for it */
        known |= OPT(KEY_FILE);
    for (int i = 0; i < OPTION_IDS; i++)
        if ((o->given & ~known & UINT64_C(1) << i) != 0)
            return ctl_fail(o, CTL_USAGE, "%s%s%s does not take --%s", c->noun,
                            c->verb != NULL ? " " : "", c->verb != NULL ? c->verb : "",
                            option_info((enum option_id)i)->name);
    return CTL_DONE;
}

static enum ctl_exit
check_arguments(const struct options *o, const struct ctl_command *c, int argc)
{
    if (argc >= c->min_args && (c->max_args < 0 || argc <= c->max_args))
        return CTL_DONE;
    return ctl_fail(o, CTL_USAGE, "usage: holdfastctl %s%s%s%s%s", c->noun,
                    c->verb != NULL ? " " : "", c->verb != NULL ? c->verb : "",
                    c->arguments[0] != '\0' ? " " : "", c->arguments);
}

/* Ahead of everything, so that a slip is told in the same words on either way. */
static enum ctl_exit
check_filter(const struct options *o, const struct ctl_command *c)
{
    struct bytes members = {0};
    enum ctl_exit code = filter_put(o, strcmp(c->noun, "dlq") == 0, &members);
    bytes_fini(&members);
    return code;
}

/* As a client where that is the only way, or when the line, the environment or the
 * context in use says where the queue is; else the node here is asked, if it listens to
 * this user. */
static bool
is_client(const struct options *o, const struct ctl_command *c, bool has_place)
{
    if ((c->transports & ON_WSS) == 0 || (c->transports & ON_SOCKET) == 0)
        return (c->transports & ON_WSS) != 0;
    if ((o->given & CLIENT_OPTIONS) != 0)
        return true;
    if ((o->given & OPT(QUEUE)) != 0) /* a login has one queue */
        return false;
    if (c->permission ==
        PERMISSION_BY_NAME) /* it is not about the queue of that place */
        return has_place && !control_socket_exists(o);
    return has_place || !control_socket_exists(o);
}

/* The control socket, an admin port (state->https) or a queue (state->is_client). An
 * https URL takes every command of the socket, wherever it was named. */
static enum ctl_exit
choose_transport(const struct options *o,
                 const struct ctl_command *c,
                 struct target *target,
                 struct https_target *https)
{
    bool is_named = (o->given & CLIENT_OPTIONS) != 0;
    if (o->socket != NULL && is_named)
        return ctl_fail(
            o, CTL_USAGE,
            "--socket asks a node here, --url and what goes with it a queue "
            "or an admin port: one of them is wanted");
    if (o->socket != NULL || c->transports == ON_MACHINE)
        return CTL_DONE;
    enum ctl_exit code = target_find(o, target);
    if (code != CTL_DONE)
        return code;
    bool is_https = target->url != NULL && dial_is_https(target->url);
    if (is_https && (c->transports & ON_SOCKET) == 0)
        return ctl_fail(
            o, CTL_USAGE,
            "%s is a client of a queue, and an https URL is an admin port: "
            "give --url wss://HOST:PORT/QUEUE (websocket-listen) and --login-file",
            c->noun);
    if (!is_https && is_named && (c->transports & ON_WSS) == 0)
        return ctl_fail(o, CTL_USAGE,
                        "this command asks a node, not a queue: give --url "
                        "https://HOST:PORT (admin-listen) and --key-file, or --socket");
    code = context_check_secret(o, target->url);
    if (code == CTL_DONE && is_https) {
        o->state->https = https;
        return target_get_https(o, target, https);
    }
    o->state->is_client = is_client(o, c, target->url != NULL);
    return code;
}

static enum ctl_exit
agree(const struct options *o, const struct ctl_command *c, const char *first)
{
    char question[QUESTION_BYTES];
    const char *at = c->question != NULL ? strstr(c->question, "%s") : NULL;
    if (c->question == NULL || o->is_dry_run || o->is_sure)
        return CTL_DONE;
    if (c->question_cb != NULL && isatty(STDIN_FILENO) != 0) {
        struct bytes asked = {0};
        enum ctl_exit code = c->question_cb(o, o->state->is_client, &asked);
        (void)snprintf(question, sizeof question, "%.*s", (int)asked.size,
                       (const char *)asked.data);
        bytes_fini(&asked);
        if (code != CTL_DONE)
            return code;
    } else if (at != NULL)
        (void)snprintf(question, sizeof question, "%.*s%s%s", (int)(at - c->question),
                       c->question, first != NULL ? first : "", at + 2);
    else
        (void)snprintf(question, sizeof question, "%s", c->question);
    if (o->state->https != NULL) /* a context is easily forgotten */
        ctl_note(o, "this is about the cluster at %s", o->state->https->urls);
    return ctl_confirm(o, question) ? CTL_DONE : CTL_USAGE;
}

static enum ctl_exit
call(const struct options *o,
     const struct ctl_command *c,
     int argc,
     char **argv,
     int used)
{
    bool needs_run = (o->given & (OPT(RATE) | OPT(NO_WAIT))) != 0 &&
                     (c->transports & ON_SOCKET) != 0;
    if (o->state->is_client && c->wss_cb != NULL && !needs_run) {
        enum ctl_exit code = c->wss_cb(o, argc - used, argv + used);
        if (o->state->ask_cb ==
            NULL) /* else it was a subscription: admin_send_request() */
            return code;
    }
    if (o->state->is_client)
        o->state->ask_cb = admin_ask_remote;
    if (c->run_cb != NULL)
        return c->run_cb(o, argc - used, argv + used);
    return ctl_control(o, argc, (const char *const *)argv);
}

static enum ctl_exit
run_command(const struct options *o,
            const struct ctl_command *c,
            int argc,
            char **argv,
            int used)
{
    struct target target = {.url = NULL};
    struct https_target https = {.urls = NULL};
    enum ctl_exit code = check_options(o, c);
    if (code == CTL_DONE)
        code = check_arguments(o, c, argc - used);
    if (code == CTL_DONE)
        code = check_filter(o, c);
    if (code == CTL_DONE)
        code = choose_transport(o, c, &target, &https);
    if (code == CTL_DONE)
        code = agree(o, c, argc > used ? argv[used] : NULL);
    if (code == CTL_DONE)
        code = call(o, c, argc, argv, used);
    o->state->https = NULL;
    explicit_bzero(&https, sizeof https);
    target_fini(&target);
    return code;
}

/* " ('queue list'?)": what may have been meant; or nothing. noun is NULL when it is
 * the noun that was mistyped. */
static void
put_meant(const char *noun, const char *typed, char *out, size_t size)
{
    struct nearest n;
    nearest_begin(&n, slice_from_text(typed));
    for (const struct ctl_noun *i = table_nouns(); noun == NULL && i->noun != NULL; i++)
        nearest_consider(&n, slice_from_text(i->noun));
    for (const struct ctl_command *c = table_commands();
         noun != NULL && c->noun != NULL; c++)
        if (c->verb != NULL && strcmp(c->noun, noun) == 0)
            nearest_consider(&n, slice_from_text(c->verb));
    if (n.best[0] != '\0')
        (void)snprintf(out, size, " ('%s%s%s'?)", noun != NULL ? noun : "",
                       noun != NULL ? " " : "", n.best);
}

/* What a line without a command means. */
static enum ctl_exit
run_words(const struct options *o, int argc, char **argv)
{
    char meant[80] = "";
    if (argc == 0)
        return ctl_fail(o, CTL_USAGE, "a command is wanted: see holdfastctl help");
    if (!table_has_noun(argv[0])) {
        put_meant(NULL, argv[0], meant, sizeof meant);
        return ctl_fail(o, CTL_USAGE,
                        "there is no command '%s%s%s'%s: see holdfastctl help", argv[0],
                        argc > 1 ? " " : "", argc > 1 ? argv[1] : "", meant);
    }
    if (argc == 1)
        return ctl_fail(o, CTL_USAGE, "'%s' wants a verb: see holdfastctl help %s",
                        argv[0], argv[0]);
    put_meant(argv[0], argv[1], meant, sizeof meant);
    return ctl_fail(o, CTL_USAGE,
                    "there is no command '%s %s'%s: see holdfastctl help %s", argv[0],
                    argv[1], meant, argv[0]);
}

static enum ctl_exit
run_version(const struct options *o)
{
    char json[VERSION_BYTES];
    char text[VERSION_BYTES];
    (void)snprintf(json, sizeof json, "{\"version\":\"%s\"}", version_text());
    (void)snprintf(text, sizeof text, "holdfastctl %s", version_text());
    ctl_reply(o, slice_from_text(json), slice_from_text(text));
    return CTL_DONE;
}

int
ctl_run(int argc, char **argv)
{
    struct ctl_state state = {.has_document = false};
    struct options o;
    int count = 0;
    int used = 0;
    const struct ctl_command *c = NULL;
    (void)signal(SIGPIPE, SIG_IGN);
    enum ctl_exit code = options_parse(argc, argv, &state, &o, &count);
    if (code == CTL_DONE) {
        c = table_find(count, argv, &used);
        /* "pub help" publishes the word. */
        bool is_noun_help = c == NULL && count == 2 && strcmp(argv[1], "help") == 0;
        if (o.is_version)
            code = run_version(&o);
        else if (o.is_help || is_noun_help)
            code = ctl_help(&o, is_noun_help ? 1 : count, argv);
        else if (c == NULL && count > 0 && strcmp(argv[0], "completion") == 0)
            code = ctl_completion(&o, count - 1, argv + 1);
        else if (c == NULL)
            code = run_words(&o, count, argv);
        else
            code = run_command(&o, c, count, argv, used);
    }
    ctl_end(&o, c != NULL && c->is_stream, code);
    explicit_bzero(&state, sizeof state);
    if (fflush(stdout) != 0 && code == CTL_DONE)
        code = CTL_FAILED;
    return (int)code;
}
