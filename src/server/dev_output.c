/* Tells the user of `holdfastd --dev` how to connect, as shell commands, as JSON or through the
 * environment of the user's command. */
#include "server/dev_internal.h"

#include "base/json/json.h"
#include "base/version.h"
#include "command/environment.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define URL_BYTES (DEV_HOST_BYTES + 32)

struct endpoints_text {
    char urls[DEV_PORT_COUNT][URL_BYTES];
    char key_id[LIMIT_ACCESS_ID_BYTES + 1];
    const char *secret;
    struct environment environment;
};

static void
describe(const struct dev *d, struct endpoints_text *t)
{
    for (size_t id = 0; id < DEV_PORT_COUNT; id++) {
        if (DEV_PORTS[id].scheme == NULL)
            continue;
        size_t size = (size_t)snprintf(t->urls[id], URL_BYTES, "%s://", DEV_PORTS[id].scheme);
        dev_format_address(dev_host(d), d->ports[id], t->urls[id] + size, URL_BYTES - size);
    }
    size_t id_size = strcspn(d->key, ":");
    (void)snprintf(t->key_id, sizeof t->key_id, "%.*s", (int)id_size, d->key);
    t->secret = d->key + id_size + 1;
    const struct environment_source source = {
        .websocket_urls = t->urls[DEV_WEBSOCKET],
        .admin_urls = t->urls[DEV_ADMIN],
        .amqp_urls = t->urls[DEV_AMQP],
        .sqs_urls = t->urls[DEV_SQS],
        .ca = d->config->cluster_ca,
        .key = d->key,
        .key_id = t->key_id,
        .secret = t->secret,
        .region = DEV_REGION,
    };
    environment_init(&t->environment, &source);
}

void
dev_set_environment(const struct dev *d)
{
    struct endpoints_text t;
    describe(d, &t);
    for (size_t i = 0; i < t.environment.count; i++)
        (void)setenv(t.environment.variables[i].name, t.environment.variables[i].value, 1);
}

static void
write_json(const struct dev *d, const struct endpoints_text *t, struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "pid", (uint64_t)getpid());
    json_put_string(&w, "dir", d->dir);
    json_put_string(&w, "ca", d->config->cluster_ca);
    json_put_string(&w, "socket", d->config->control_socket);
    json_object_begin(&w, "key");
    json_put_string(&w, "id", t->key_id);
    json_put_string(&w, "secret", t->secret);
    json_object_end(&w);
    json_object_begin(&w, "urls");
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        if (DEV_PORTS[id].scheme != NULL && d->ports[id] != 0)
            json_put_string(&w, DEV_PORTS[id].name, t->urls[id]);
    json_object_end(&w);
    environment_put_json(&t->environment, &w);
    json_object_end(&w);
    bytes_put_u8(out, '\n');
}

/* Every line is a comment or an assignment, so a shell can read the entire output. */
static void
write_shell(const struct dev *d, const struct endpoints_text *t, struct bytes *out)
{
    bytes_printf(out, "# Holdfast %s is ready for development on %s. Press Ctrl-C to stop it.\n#\n",
                 version_text(), dev_listen_address(d));
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        if (DEV_PORTS[id].scheme != NULL && d->ports[id] != 0)
            bytes_printf(out, "#   %-26s %s\n", DEV_PORTS[id].title, t->urls[id]);
    if (d->ports[DEV_AMQP_GUEST] == 0)
        bytes_printf(out, "#   %-26s off (--port amqp-guest=PORT turns it on)\n",
                     DEV_PORTS[DEV_AMQP_GUEST].title);
    bytes_printf(out, "#   %-26s id %s, secret %s\n", "Access key", t->key_id, t->secret);
    for (size_t i = 1; i < d->key_options.count; i++)
        bytes_printf(out, "#   %-26s id %.*s\n", "Access key", (int)strcspn(d->keys[i], ":"),
                     d->keys[i]);
    bytes_printf(out, "#   %-26s %.*s (%s)\n#\n", "Data", (int)strcspn(d->dir, "\n"), d->dir,
                 d->dir_option != NULL ? "kept at exit" : "removed at exit");
    bytes_put_text(out, "# These lines configure holdfastctl, the client libraries, AMQP clients "
                        "and the AWS tools:\n");
    environment_put_shell(&t->environment, out);
    bytes_put_text(out, "# Ready.\n"); /* Testcontainers waits for this word from LocalStack. */
}

bool
dev_print(const struct dev *d)
{
    struct endpoints_text t;
    struct bytes out = {.is_secret = true};
    describe(d, &t);
    if (d->is_json)
        write_json(d, &t, &out);
    else
        write_shell(d, &t, &out);
    bool is_written = (fwrite(out.data, 1, out.size, stdout) == out.size && fflush(stdout) == 0) ||
                      dev_fail("cannot write to standard output: %s", strerror(errno));
    bytes_fini(&out);
    return is_written;
}
