/* Tells the user of `holdfastd --dev` how to connect, as shell commands, as JSON or through the
 * environment of the user's command. */
#include "server/dev_internal.h"

#include "base/json/json.h"
#include "base/version.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define URL_BYTES      (DEV_HOST_BYTES + 32)
#define VARIABLE_COUNT 11
/* For most real AWS regions, `aws sqs` in version 1 of the AWS CLI ignores AWS_ENDPOINT_URL
 * and sends its requests to AWS. */
#define REGION         "local"

struct endpoints_text {
    char urls[DEV_PORT_COUNT][URL_BYTES];
    char key_id[LIMIT_ACCESS_ID_BYTES + 1];
    const char *secret;
    /* The environment variables for clients. */
    struct config_value variables[VARIABLE_COUNT];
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
    /* The AWS SDKs require a region, and differ in the variable that they read it from. */
    const struct config_value variables[VARIABLE_COUNT] = {
        {"HOLDFAST_URL", t->urls[DEV_WEBSOCKET]},
        {"HOLDFAST_ADMIN_URL", t->urls[DEV_ADMIN]},
        {"HOLDFAST_ACCESS_KEY", d->key},
        {"HOLDFAST_CA", d->config->cluster_ca},
        {"AWS_ENDPOINT_URL", t->urls[DEV_SQS]},
        /* Also set the variables for SQS and SNS, because values inherited from the
         * user's environment would override AWS_ENDPOINT_URL. */
        {"AWS_ENDPOINT_URL_SQS", t->urls[DEV_SQS]},
        {"AWS_ENDPOINT_URL_SNS", t->urls[DEV_SQS]},
        {"AWS_ACCESS_KEY_ID", t->key_id},
        {"AWS_SECRET_ACCESS_KEY", t->secret},
        {"AWS_REGION", REGION},
        {"AWS_DEFAULT_REGION", REGION},
    };
    memcpy(t->variables, variables, sizeof variables);
}

void
dev_set_environment(const struct dev *d)
{
    struct endpoints_text t;
    describe(d, &t);
    for (size_t i = 0; i < VARIABLE_COUNT; i++)
        (void)setenv(t.variables[i].key, t.variables[i].value, 1);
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
        if (DEV_PORTS[id].scheme != NULL)
            json_put_string(&w, DEV_PORTS[id].name, t->urls[id]);
    json_object_end(&w);
    json_object_begin(&w, "env");
    for (size_t i = 0; i < VARIABLE_COUNT; i++)
        json_put_string(&w, t->variables[i].key, t->variables[i].value);
    json_object_end(&w);
    json_object_end(&w);
    bytes_put_u8(out, '\n');
}

/* Appends text as one shell word, with quotes only if they are needed. */
static void
put_word(struct bytes *out, const char *text)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz"
                                "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/";
    if (text[strspn(text, plain)] == '\0') {
        bytes_put_text(out, text);
        return;
    }
    bytes_put_u8(out, '\'');
    for (; *text != '\0'; text++)
        if (*text == '\'')
            bytes_put_text(out, "'\\''");
        else
            bytes_put_u8(out, (uint8_t)*text);
    bytes_put_u8(out, '\'');
}

/* Every line is a comment or an assignment, so a shell can read the entire output. */
static void
write_shell(const struct dev *d, const struct endpoints_text *t, struct bytes *out)
{
    bytes_printf(out, "# Holdfast %s is ready for development on %s. Press Ctrl-C to stop it.\n#\n",
                 version_text(), dev_listen_address(d));
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        if (DEV_PORTS[id].scheme != NULL)
            bytes_printf(out, "#   %-26s %s\n", DEV_PORTS[id].title, t->urls[id]);
    bytes_printf(out, "#   %-26s id %s, secret %s\n", "Access key", t->key_id, t->secret);
    bytes_printf(out, "#   %-26s %.*s (%s)\n#\n", "Data", (int)strcspn(d->dir, "\n"), d->dir,
                 d->dir_option != NULL ? "kept at exit" : "removed at exit");
    bytes_put_text(out, "# These lines configure holdfastctl, the client libraries and "
                        "the AWS tools:\n");
    for (size_t i = 0; i < VARIABLE_COUNT; i++) {
        bytes_printf(out, "export %s=", t->variables[i].key);
        put_word(out, t->variables[i].value);
        bytes_put_u8(out, '\n');
    }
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
