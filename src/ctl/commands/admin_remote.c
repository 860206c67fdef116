/* Runs a node command over WebSocket. The command line becomes a request with
 * "cmd":"NOUN VERB" (holdfast-protocol(7)), and the reply is converted to the control
 * socket's format. */
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/admin.h"
#include "ctl/transport/login.h"

#include <string.h>

static void
put_options(const struct options *o, struct json_writer *w)
{
    for (enum option_id id = 0; id < OPTION_IDS; id++) {
        const struct parameter *info = option_info(id);
        if (info->scope == SCOPE_CLI || !o->given[id])
            continue;
        if (info->type == TYPE_FLAG)
            json_put_bool(w, info->name, true);
        else if (info->type == TYPE_NUMBER)
            json_put_u64(w, info->name, option_number(o, id));
        else
            json_put_string(w, info->name, option_text(o, id));
    }
}

static enum ctl_exit
put_request(const struct options *o, const char *const *argv, struct json_writer *w)
{
    json_put_bool(w, "text", true);
    if (argv[2] != NULL)
        json_put_string(w, "name", argv[2]);
    put_options(o, w);
    json_object_begin(w, "settings");
    for (int i = 3; argv[2] != NULL && argv[i] != NULL; i++) {
        char name[64] = "";
        size_t size = strspn(argv[i], "abcdefghijklmnopqrstuvwxyz-");
        if (argv[i][size] != '=' || size >= sizeof name)
            return ctl_fail(o, CTL_USAGE, "'%s' is not of the form SETTING=VALUE", argv[i]);
        memcpy(name, argv[i], size);
        json_put_string(w, name, argv[i] + size + 1);
    }
    json_object_end(w);
    return CTL_DONE;
}

static struct control_reply
reply_of(const struct json_object *reply)
{
    const struct json_member *result = json_find(reply, "result");
    uint16_t code = reply_code(reply);
    struct slice text = reply_text(reply, code != 0 ? "reason" : "text");
    struct control_reply a = {.exit = exit_of_reply(code)};
    json_unescape_loosely(text, &a.text);
    if (result != NULL)
        bytes_put_slice(&a.json, result->value);
    else
        bytes_printf(&a.json, "{\"error\":\"%.*s\",\"exit\":%d,\"code\":%u}", (int)text.size,
                     (const char *)text.data, (int)a.exit, code);
    return a;
}

enum ctl_exit
admin_request_remote(const struct options *o,
                     const char *const *argv,
                     struct control_reply *ret_reply)
{
    char cmd[64];
    struct admin a;
    admin_init(&a, o);
    (void)snprintf(cmd, sizeof cmd, "%s %s", argv[0], argv[1]);
    enum ctl_exit code = login_connect_for_command(o, &a.client);
    if (code == CTL_DONE)
        code = put_request(o, argv, &a.w);
    if (code == CTL_DONE)
        code = admin_exchange(&a, cmd);
    if (code == CTL_DONE)
        *ret_reply = reply_of(&a.fields);
    admin_end(&a);
    return code;
}

/* Runs a read-only server command that has one argument. A failover closes the
 * connection of a client that waits for a server command, so the command is repeated on
 * a new connection in that case. */
enum ctl_exit
ctl_remote_query(const struct options *o, char **argv)
{
    const char *const *words = WORDS(o->state->command->noun, o->state->command->verb, argv[0]);
    struct control_reply reply = {.exit = CTL_FAILED};
    ctl_silence(o, true);
    enum ctl_exit code = admin_request_remote(o, words, &reply);
    ctl_silence(o, false);
    if (code == CTL_UNREACHABLE)
        code = admin_request_remote(o, words, &reply);
    else if (code != CTL_DONE)
        (void)ctl_fail(o, code, "%s", o->state->silenced);
    if (code == CTL_DONE)
        code = control_print(o, &reply);
    control_reply_fini(&reply);
    return code;
}
