/* The settings are a marked block at the end of holdfast.conf, so that a renewal can replace them
 * and keep the operator's own edits. */
#include "ctl/commands/setup/setup_config.h"

#include "base/text/text.h"
#include "ctl/cli/exit.h"
#include "ctl/transport/holdfastd.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOCK_BEGIN "# Settings for all nodes. Change them with 'holdfastctl setup renew --set'.\n"
#define BLOCK_END   "# End of the settings for all nodes.\n"
#define REPLACED    "# Replaced by --set: "
#define NAME_BYTES  "abcdefghijklmnopqrstuvwxyz0123456789-"

static const struct {
    const char *key;
    unsigned port;
    bool is_public;
} LISTENERS[] = {
    {"websocket-listen", 9443, true}, {"sqs-tls-listen", 9513, true},
    {"amqp-tls-listen", 5671, true},  {"admin-listen", SETUP_ADMIN_PORT, true},
    {"metrics-listen", 9463, false},
};
#define LISTENER_COUNT (sizeof LISTENERS / sizeof LISTENERS[0])

/* --- Lines --- */

static const char *
next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line == '\n');
}

static bool
has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static struct slice
key_of(const char *line)
{
    line += strspn(line, " \t");
    return slice_of(line, strspn(line, NAME_BYTES));
}

/* Returns the start of the key's last value in text, or NULL. */
static const char *
find_value(const char *text, struct slice key)
{
    const char *value = NULL;
    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        const char *equals = line + strcspn(line, "=\n");
        if (*equals == '=' && slice_equal(key_of(line), key))
            value = equals + 1 + strspn(equals + 1, " \t");
    }
    return value;
}

static void
put_line(struct bytes *out, const char *line)
{
    bytes_printf(out, "%.*s\n", (int)strcspn(line, "\n"), line);
}

void
setup_config_get(const char *config, const char *key, char out[PATH_MAX])
{
    const char *value = find_value(config, slice_from_text(key));
    out[0] = '\0';
    if (value != NULL)
        (void)snprintf(out, PATH_MAX, "%.*s", (int)strcspn(value, " \t\r\n"), value);
}

unsigned
setup_config_port(const char *settings, const char *key)
{
    char value[PATH_MAX];
    setup_config_get(settings, key, value);
    for (size_t i = 0; i < LISTENER_COUNT && value[0] == '\0'; i++)
        if (strcmp(LISTENERS[i].key, key) == 0)
            return LISTENERS[i].port;
    const char *colon = strrchr(value, ':');
    return (unsigned)strtoul(colon != NULL ? colon + 1 : value, NULL, 10);
}

unsigned
setup_config_used_port(const struct bundle *b)
{
    for (size_t i = 0; i < LISTENER_COUNT; i++) {
        unsigned port = setup_config_port(b->text[BUNDLE_SETTINGS], LISTENERS[i].key);
        if (setup_is_port_used(port))
            return port;
    }
    return setup_is_port_used(b->self.port) ? b->self.port : 0;
}

/* --- The configuration --- */

void
setup_config_apply(const char *config, const char *settings, struct bytes *out)
{
    for (const char *line = config; *line != '\0'; line = next_line(line)) {
        const char *end = has_prefix(line, BLOCK_BEGIN) ? strstr(line, BLOCK_END) : NULL;
        if (end != NULL || has_prefix(line, BLOCK_BEGIN)) {
            line = end != NULL ? end : line;
            continue;
        }
        if (has_prefix(line, REPLACED))
            line += strlen(REPLACED);
        if (find_value(settings, key_of(line)) != NULL)
            bytes_put_text(out, REPLACED);
        put_line(out, line);
    }
    bytes_put_text(out, BLOCK_BEGIN);
    for (const char *line = settings; *line != '\0'; line = next_line(line)) {
        bytes_printf(out, "%.*s = ", (int)key_of(line).size, line);
        put_line(out, line + key_of(line).size + 1);
    }
    bytes_put(out, BLOCK_END, sizeof BLOCK_END);
}

bool
setup_config_is_alone(const struct bundle *b)
{
    return !b->is_joining && b->members.count == 1;
}

void
setup_config_generate(const struct bundle *b, const char *root, struct bytes *out)
{
    char etc[PATH_MAX];
    struct bytes text = {.is_secret = true};
    (void)snprintf(etc, sizeof etc, "%s" SETUP_ETC_DIR, root);
    bytes_printf(&text,
                 "# Written by 'holdfastctl setup install'. See holdfast.conf(5).\n"
                 "# Restart the node after you edit this file.\n\n"
                 "node-id = %" PRIu64 "\ncluster-token = %s\n",
                 b->node_id, b->text[BUNDLE_CLUSTER_TOKEN]);
    for (size_t i = 0; i < b->members.count; i++) {
        bytes_printf(&text, "initial-cluster = %" PRIu64 "=", b->members.nodes[i].id);
        setup_put_address(b->members.nodes[i].host, b->members.nodes[i].port, &text);
        bytes_put_u8(&text, '\n');
    }
    bytes_printf(&text,
                 "data-dir = %s" SETUP_STATE_DIR "/data\nauto-init = %s\n"
                 "one-time-admin-key-file = %s" SETUP_STATE_DIR "/admin.key\n",
                 root, setup_config_is_alone(b) ? "no" : "yes", root);
    if (root[0] == '\0')
        bytes_put_text(&text, "control-socket = /run/holdfast/control.sock\n");
    bytes_printf(&text,
                 "\ncluster-listen = :%u\ncluster-ca = %s/cluster-ca.pem\n"
                 "cluster-cert = %s/cluster.pem\ncluster-key = %s/cluster.pem\n\n"
                 "tls-cert = %s/server.pem\ntls-key = %s/server.pem\n",
                 b->self.port, etc, etc, etc, etc, etc);
    if (b->text[BUNDLE_QUEUE_DOMAIN][0] != '\0')
        bytes_printf(&text, "queue-domain = %s\n", b->text[BUNDLE_QUEUE_DOMAIN]);
    for (size_t i = 0; i < LISTENER_COUNT && LISTENERS[i].is_public; i++) {
        bytes_printf(&text, "%s = 0.0.0.0:%u\n", LISTENERS[i].key, LISTENERS[i].port);
        if (setup_has_ipv6())
            bytes_printf(&text, "%s = [::]:%u\n", LISTENERS[i].key, LISTENERS[i].port);
    }
    bytes_printf(&text,
                 "\n# Metrics use no TLS and no authentication, so they are served on "
                 "loopback only.\nmetrics-listen = %u\n\n",
                 setup_config_port("", "metrics-listen"));
    bytes_put_u8(&text, 0);
    setup_config_apply((const char *)text.data, b->text[BUNDLE_SETTINGS], out);
    bytes_fini(&text);
}

enum ctl_exit
setup_config_check(const struct options *o, const char *config, bool is_here)
{
    char path[SETUP_NAME_BYTES];
    struct bytes error = {0};
    int fd = setup_share(config, path);
    if (fd < 0)
        return ctl_fail_file(o, "a temporary file");
    const char *arguments[] = {"holdfastd", "--check-values",          "--config",
                               path,        is_here ? "--here" : NULL, NULL};
    enum ctl_exit code = daemon_run(o, arguments, &error);
    if (error.size > 0)
        code = ctl_fail(o, CTL_USAGE, "holdfast.conf would be invalid: %.*s", (int)error.size,
                        (const char *)error.data);
    (void)close(fd);
    bytes_fini(&error);
    return code;
}

/* --- Settings --- */

const char *
setup_settings_find_invalid(const char *settings)
{
    static const char *const managed[] = {"node-id=",
                                          "cluster-token",
                                          "initial-cluster=",
                                          "initial-admin-key",
                                          "one-time-admin-key-file=",
                                          "data-dir=",
                                          "auto-init=",
                                          "cluster-listen=",
                                          "cluster-ca=",
                                          "cluster-cert=",
                                          "cluster-key=",
                                          "queue-domain="};
    for (const char *line = settings; *line != '\0'; line = next_line(line)) {
        size_t size = strspn(line, NAME_BYTES);
        if (size == 0 || line[size] != '=' || !utf8_is_valid(slice_of(line, strcspn(line, "\n"))))
            return line;
        for (size_t i = 0; i < sizeof managed / sizeof managed[0]; i++)
            if (has_prefix(line, managed[i]))
                return line;
    }
    return NULL;
}

enum ctl_exit
setup_settings_update(const struct options *o,
                      const char *changes,
                      char settings[SETUP_SETTINGS_BYTES])
{
    const char *given = changes != NULL ? changes : "";
    const char *line = setup_settings_find_invalid(given);
    struct bytes all = {0};
    if (line != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "cannot set '%.*s': use --set NAME=VALUE with a key of holdfast.conf that "
                        "setup does not manage itself",
                        (int)strcspn(line, "=\n"), line);
    for (line = settings; *line != '\0'; line = next_line(line))
        if (find_value(given, key_of(line)) == NULL)
            put_line(&all, line);
    for (line = given; *line != '\0'; line = next_line(line))
        if (strcspn(line, "\n") > key_of(line).size + 1)
            put_line(&all, line);
    bytes_put_u8(&all, 0);
    bool fits = all.size <= SETUP_SETTINGS_BYTES;
    if (fits)
        memcpy(settings, all.data, all.size);
    bytes_fini(&all);
    return fits ? CTL_DONE
                : ctl_fail(o, CTL_USAGE,
                           "the settings exceed %d bytes: remove some with --set NAME=",
                           SETUP_SETTINGS_BYTES);
}
