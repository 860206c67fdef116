/* Implements env, which prints the addresses and the access key in use as environment variables. */
#include "command/environment.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/https.h"
#include "ctl/transport/listeners.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

static void
print_environment(const struct options *o, const struct environment_source *source)
{
    struct environment e;
    struct ctl_result r;
    ctl_result_init(&r);
    environment_init(&e, source);
    environment_put_shell(&e, &r.text);
    bytes_printf(&r.text, "# To set these variables, run: eval \"$(holdfastctl%s%s env)\"",
                 o->context != NULL ? " --context " : "", o->context != NULL ? o->context : "");
    environment_put_json(&e, &r.w);
    (void)ctl_result_end(o, &r, CTL_DONE);
    explicit_bzero(&e, sizeof e);
}

static enum ctl_exit
find_and_print(const struct options *o)
{
    const struct https_target *https = o->state->https;
    char websocket[DIAL_URLS_MAX];
    char amqp[DIAL_URLS_MAX];
    char sqs[DIAL_URLS_MAX];
    char ca[PATH_MAX] = "";
    char key[sizeof https->key];
    if (https->ca != NULL && realpath(https->ca, ca) == NULL)
        return ctl_fail_file(o, https->ca);
    enum ctl_exit code = listeners_find_for_clients(o, "websocket-listen", "wss", websocket);
    /* There is no fallback to amqp-listen, on which a login would reveal the secret. */
    if (code == CTL_DONE)
        code = listeners_find_for_clients(o, "amqp-tls-listen", "amqps", amqp);
    if (code == CTL_DONE)
        code = listeners_find_for_clients(o, "sqs-tls-listen", "https", sqs);
    if (code == CTL_DONE && sqs[0] == '\0')
        code = listeners_find_for_clients(o, "sqs-listen", "http", sqs);
    if (code != CTL_DONE)
        return code;
    if (sqs[0] == '\0')
        ctl_note(o, "the AWS variables are omitted, because the nodes have no sqs-tls-listen");
    else if (!dial_is_https(sqs))
        ctl_note(o, "the AWS endpoint is not encrypted, because the nodes have no sqs-tls-listen");
    (void)snprintf(key, sizeof key, "%s:%s", https->key.id, https->key.secret);
    const struct environment_source source = {
        .websocket_urls = websocket,
        .admin_urls = https->urls,
        .amqp_urls = amqp,
        .sqs_urls = sqs,
        .ca = ca,
        .host = https->host,
        .key = key,
        .key_id = https->key.id,
        .secret = https->key.secret,
    };
    print_environment(o, &source);
    explicit_bzero(key, sizeof key);
    return CTL_DONE;
}

enum ctl_exit
ctl_env(const struct options *o, char **argv)
{
    struct https_target *https = o->state->https;
    char urls[DIAL_URLS_MAX];
    (void)argv;
    if (https == NULL)
        return ctl_fail(
            o, CTL_USAGE,
            "env requires an admin port and an access key: see holdfastctl help connection");
    const char *all = https->urls;
    listeners_select_nodes(o, urls);
    https->urls = urls;
    enum ctl_exit code = find_and_print(o);
    https->urls = all;
    return code;
}
