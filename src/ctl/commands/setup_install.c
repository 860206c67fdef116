/* Implements `holdfastctl setup install`, which turns a bundle into a running node.
 *
 * The command first checks the bundle, the machine and the peers, and changes nothing if a
 * check fails. It then writes the configuration, the certificates and the first admin
 * key, and starts the service. Each step is atomic and is skipped if its result exists,
 * so the same command resumes an interrupted installation. The configuration is written
 * first, because its node id and cluster token mark the other files as belonging to this
 * bundle.
 *
 * The node initializes its own data directory (auto-init). Unlike `data init`, that is
 * safe if the bundle is installed again on a machine that has lost its disk. Each
 * certificate shares one file with its private key, so a renewal cannot leave a
 * certificate with the wrong key. */
#include "base/file.h"
#include "base/json/json.h"
#include "base/now.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/setup_system.h"
#include "ctl/transport/holdfastd.h"

#include <openssl/x509v3.h>

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CONFIG_FILE       "holdfast.conf"
#define CONFIG_COPY       CONFIG_FILE ".orig"
#define SAMPLE_TOKEN      "change-me"
#define RELOAD_TIMEOUT_MS 30000
#define READY_TIMEOUT_MS  30000
#define POLL_INTERVAL_MS  100
#define SQS_PORT          9513

/* The listeners that accept connections from other machines. */
static const struct {
    const char *key;
    unsigned port;
} LISTENERS[] = {
    {"websocket-listen", 9443},
    {"sqs-tls-listen", SQS_PORT},
    {"amqp-tls-listen", 5671},
    {"admin-listen", SETUP_ADMIN_PORT},
};
#define LISTENER_COUNT (sizeof LISTENERS / sizeof LISTENERS[0])
#define METRICS_PORT   9463

struct install {
    const struct options *o;
    struct bundle bundle;
    char root[SETUP_PATH_BYTES]; /* The absolute path in --root, or empty. */
    char etc[SETUP_PATH_BYTES + 32];
    char state[SETUP_PATH_BYTES + 32];
    char data[SETUP_PATH_BYTES + 32];
    const struct passwd *user; /* The service's user, or NULL with --root. */
    bool uses_systemd;
    struct bytes config; /* The existing configuration file, or empty. */
    bool is_configured;  /* True if that file belongs to the bundle's node. */
    bool is_running;
    bool is_late;        /* True if the node has not become ready within READY_TIMEOUT_MS. */
    struct bytes absent; /* The names of the peers that are not running. */
    int lock_fd;
};

/* --- Checks --- */

/* Copies the value of a key in the existing configuration file to out. The value is empty
 * if the key is missing. */
static void
get_config(const struct install *in, const char *key, char out[PATH_MAX])
{
    out[0] = '\0';
    const char *line = in->config.size > 0 ? (const char *)in->config.data : "";
    for (; *line != '\0'; line += strcspn(line, "\n")) {
        line += strspn(line, " \t\r\n");
        if (strncmp(line, key, strlen(key)) != 0)
            continue;
        const char *value = line + strlen(key) + strspn(line + strlen(key), " \t");
        if (*value != '=')
            continue;
        value += 1 + strspn(value + 1, " \t");
        (void)snprintf(out, PATH_MAX, "%.*s", (int)strcspn(value, " \t\r\n"), value);
    }
}

/* Returns true if `key` in the existing configuration file is set to the path of the
 * file `name` in the configuration directory. */
static bool
is_configured_file(const struct install *in, const char *key, const char *name)
{
    char value[PATH_MAX];
    size_t size = strlen(in->etc);
    get_config(in, key, value);
    return strncmp(value, in->etc, size) == 0 && value[size] == '/' &&
           strcmp(value + size + 1, name) == 0;
}

static enum ctl_exit
read_bundle(struct install *in, const char *path)
{
    struct bytes text = {.is_secret = true};
    enum status st = ST_OK;
    if (strcmp(path, "-") == 0) {
        text.size = fread(bytes_extend(&text, SETUP_FILE_BYTES), 1, SETUP_FILE_BYTES, stdin);
        path = "the standard input";
    } else {
        st = file_read(path, SETUP_FILE_BYTES, &text);
    }
    enum ctl_exit code = st == ST_IO ? ctl_fail_file(in->o, path) : CTL_DONE;
    const char *invalid = bundle_parse(slice_of(text.data, text.size), &in->bundle);
    bool is_empty = st == ST_OK && text.size == 0;
    bytes_fini(&text);
    if (code != CTL_DONE || invalid == NULL)
        return code;
    if (is_empty)
        return ctl_fail(in->o, CTL_FAILED,
                        "%s is empty: name the bundle's file, or use 'setup install - "
                        "<HOST.bundle'",
                        path);
    if (strcmp(invalid, "bundle") == 0)
        return ctl_fail(in->o, CTL_FAILED,
                        "%s is truncated or is not a bundle: use an unmodified "
                        "HOST.bundle from 'setup create'",
                        path);
    return ctl_fail(in->o, CTL_FAILED,
                    "%s is not a valid bundle (\"%s\" is missing, malformed or a "
                    "placeholder): use an unmodified HOST.bundle from 'setup create'",
                    path, invalid);
}

static enum ctl_exit
find_machine(struct install *in)
{
    const struct options *o = in->o;
    char root[PATH_MAX] = "";
    if (o->root != NULL && realpath(o->root, root) == NULL)
        return ctl_fail_file(o, o->root);
    if (strlen(root) >= sizeof in->root || strpbrk(root, " \t\r\n#;") != NULL)
        return ctl_fail(o, CTL_USAGE, "--root needs a short path without spaces, # or ;");
    memcpy(in->root, root, strlen(root) + 1);
    (void)snprintf(in->etc, sizeof in->etc, "%s/etc/holdfast", in->root);
    (void)snprintf(in->state, sizeof in->state, "%s/var/lib/holdfast", in->root);
    (void)snprintf(in->data, sizeof in->data, "%s/var/lib/holdfast/data", in->root);
    if (o->root != NULL)
        return CTL_DONE;
    if (geteuid() != 0)
        return ctl_fail(o, CTL_DENIED, "this command writes to %s: run it as root", in->etc);
    in->user = getpwnam("holdfast");
    if (in->user == NULL)
        return ctl_fail(o, CTL_NOT_FOUND,
                        "there is no user holdfast: install the package, or run "
                        "systemd-sysusers after 'make install'");
    in->uses_systemd = !o->has_no_start;
    if (in->uses_systemd && !setup_exists("/run/systemd", "system"))
        return ctl_fail(o, CTL_FAILED,
                        "systemd is not running: use --no-start, and start or reload "
                        "holdfastd yourself");
    char line[OPTIONS_ERROR_BYTES];
    if (in->uses_systemd && !setup_run("systemctl cat holdfast.service", "", 0, line))
        return ctl_fail(o, CTL_NOT_FOUND,
                        "there is no holdfast.service: install the package, or use "
                        "--no-start");
    in->is_running =
        in->uses_systemd && setup_run("systemctl is-active holdfast.service", "", 0, line);
    return CTL_DONE;
}

/* Checks that an existing configuration file belongs to the bundle's cluster and node,
 * and sets in->is_configured. A file without a cluster token or with SAMPLE_TOKEN
 * belongs to no cluster, and check_sample() decides whether it may be replaced. */
static enum ctl_exit
check_identity(struct install *in)
{
    const struct bundle *b = &in->bundle;
    char token[PATH_MAX];
    char value[PATH_MAX];
    enum ctl_exit code = CTL_DONE;
    if (setup_exists(in->etc, "."))
        code = setup_lock(in->o, in->etc, &in->lock_fd);
    if (code == CTL_DONE && setup_exists(in->etc, CONFIG_FILE))
        code = setup_read(in->o, in->etc, CONFIG_FILE, &in->config);
    get_config(in, "cluster-token", token);
    get_config(in, "cluster-token-file", value);
    if (code != CTL_DONE ||
        (value[0] == '\0' && (token[0] == '\0' || strcmp(token, SAMPLE_TOKEN) == 0)))
        return code;
    if (strcmp(token, b->text[BUNDLE_CLUSTER_TOKEN]) != 0)
        return ctl_fail(in->o, CTL_EXISTS,
                        "the bundle is for another cluster than %s/%s: use a bundle of "
                        "this machine's cluster. To reuse the machine instead, stop the "
                        "node, and move %s and %s away",
                        in->etc, CONFIG_FILE, in->etc, in->data);
    get_config(in, "node-id", value);
    if (strtoull(value, NULL, 10) != b->node_id)
        return ctl_fail(in->o, CTL_EXISTS,
                        "the bundle is for node %" PRIu64 " (%s), but this machine is node "
                        "%.20s: use this machine's bundle. If node %.20s was removed from "
                        "the cluster, stop it, and move %s and %s away",
                        b->node_id, b->self.host, value, value, in->etc, in->data);
    in->is_configured = true;
    return CTL_DONE;
}

static enum ctl_exit
check_certificates(const struct install *in)
{
    const struct bundle *b = &in->bundle;
    char name[SETUP_NAME_BYTES];
    char reason[SETUP_REASON_BYTES];
    const char *kind = NULL;
    setup_node_name(b->node_id, name);
    if (!setup_verify(b->text[BUNDLE_CLUSTER_PEM], b->text[BUNDLE_CLUSTER_CA], name, true, reason))
        kind = "node";
    else if (!setup_verify(b->text[BUNDLE_SERVER_PEM], NULL, b->self.host, false, reason))
        kind = "server";
    if (kind == NULL)
        return CTL_DONE;
    bool may_be_clock = strstr(reason, "expired") != NULL || strstr(reason, " yet") != NULL;
    return ctl_fail(in->o, CTL_FAILED,
                    "the bundle's %s certificate %s: %screate new bundles with "
                    "'holdfastctl setup renew --no-install'",
                    kind, reason, may_be_clock ? "check this machine's clock, or " : "");
}

/* Checks that an existing configuration file is the package's sample, possibly with edits, and
 * that it can be saved as CONFIG_COPY. An existing CONFIG_COPY is accepted if it has the same
 * contents, because an interrupted installation leaves such a file. */
static enum ctl_exit
check_sample(const struct install *in)
{
    struct slice config = slice_of(in->config.data, in->config.size);
    char token[PATH_MAX];
    struct bytes copy = {0};
    if (config.size == 0)
        return CTL_DONE;
    get_config(in, "cluster-token", token);
    if (strcmp(token, SAMPLE_TOKEN) != 0 || memchr(config.data, '\0', config.size) != NULL)
        return ctl_fail(in->o, CTL_EXISTS,
                        "%s/%s is not the sample configuration, and setup does not "
                        "replace it: move it away to set up a new node",
                        in->etc, CONFIG_FILE);
    if (!setup_exists(in->etc, CONFIG_COPY))
        return CTL_DONE;
    enum ctl_exit code = setup_read(in->o, in->etc, CONFIG_COPY, &copy);
    if (code == CTL_DONE && !slice_equal(config, slice_of(copy.data, copy.size)))
        code = ctl_fail(in->o, CTL_EXISTS,
                        "cannot save a copy of %s, because %s/%s already exists: move "
                        "one of the two files away",
                        CONFIG_FILE, in->etc, CONFIG_COPY);
    bytes_fini(&copy);
    return code;
}

/* Checks that no file or port of another installation is in the way. */
static enum ctl_exit
check_unused(const struct install *in)
{
    static const char *const files[] = {"cluster-ca.pem", "cluster.pem", "server.pem", "admin.key"};
    unsigned ports[LISTENER_COUNT + 2] = {in->bundle.self.port, METRICS_PORT};
    if (!file_is_empty_dir(in->data))
        return ctl_fail(in->o, CTL_EXISTS,
                        "the data directory %s is not empty: restore the %s that belongs "
                        "to it, or move the directory away to set up a new node",
                        in->data, CONFIG_FILE);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (setup_exists(in->etc, files[i]))
            return ctl_fail(in->o, CTL_EXISTS,
                            "%s/%s belongs to an earlier installation: move %s away", in->etc,
                            files[i], in->etc);
    for (size_t i = 0; i < LISTENER_COUNT; i++)
        ports[i + 2] = LISTENERS[i].port;
    for (size_t i = 0; i < LISTENER_COUNT + 2 && in->uses_systemd; i++)
        if (setup_is_port_used(ports[i]))
            return ctl_fail(in->o, CTL_EXISTS,
                            "port %u is in use: stop the program that listens on it, or "
                            "use --no-start and change the port in %s/%s",
                            ports[i], in->etc, CONFIG_FILE);
    return CTL_DONE;
}

static enum ctl_exit
check_host(const struct install *in)
{
    const struct setup_node *self = &in->bundle.self;
    char address[SETUP_NAME_BYTES];
    bool is_local = false;
    const char *error = setup_resolve(self->host, address, &is_local);
    if (error != NULL)
        return ctl_fail(in->o, CTL_NOT_FOUND,
                        "cannot resolve the bundle's host name %s (%s): add it to DNS or "
                        "/etc/hosts, or create new bundles with the correct name",
                        self->host, error);
    if (!is_local)
        return ctl_fail(in->o, CTL_FAILED,
                        "the bundle is for %s (%s), which is not this machine: use this "
                        "machine's bundle, or --no-host-check if NAT forwards that address "
                        "here",
                        self->host, address);
    return CTL_DONE;
}

/* Checks that a peer is reachable and presents a valid certificate, and sets
 * ret_is_running if it answers. A closed port is not an error, because the nodes are
 * installed one after another. If this node is joining a cluster, an unreachable peer
 * is not an error either, because this node may be replacing it. */
static enum ctl_exit
check_peer(const struct install *in, const struct setup_node *peer, bool *ret_is_running)
{
    const struct bundle *b = &in->bundle;
    char name[SETUP_NAME_BYTES];
    struct probe p = setup_probe(peer->host, peer->port, b->text[BUNDLE_CLUSTER_CA]);
    setup_node_name(peer->id, name);
    bool is_named = p.cert != NULL && X509_check_host(p.cert, name, 0, 0, NULL) == 1;
    X509_free(p.cert);
    *ret_is_running = p.result == PROBE_ANSWERED;
    if (p.result == PROBE_CLOSED || (p.result == PROBE_UNREACHABLE && b->is_joining))
        return CTL_DONE;
    if (p.result == PROBE_UNREACHABLE)
        return ctl_fail(in->o, CTL_UNREACHABLE,
                        "cannot reach %s on port %u (%s): check the name, start that "
                        "machine and open the port between the nodes, or use "
                        "--no-host-check to install this node first",
                        peer->host, peer->port, p.error);
    if (is_named && p.verify_error == X509_V_ERR_CERT_HAS_EXPIRED)
        return ctl_fail(in->o, CTL_FAILED,
                        "the certificate of %s has expired: run 'holdfastctl setup renew "
                        "%s' first",
                        peer->host, peer->host);
    if (!is_named || p.verify_error != X509_V_OK)
        return ctl_fail(in->o, CTL_FAILED,
                        "%s answers on port %u, but not as node %" PRIu64 " of the "
                        "bundle's cluster: install bundles from the same setup directory "
                        "on all nodes, and check the name's address",
                        peer->host, peer->port, peer->id);
    return CTL_DONE;
}

static enum ctl_exit
check_peers(struct install *in)
{
    const struct bundle *b = &in->bundle;
    enum ctl_exit code = CTL_DONE;
    size_t running = 0;
    for (size_t i = 0; i < b->members.count && code == CTL_DONE; i++) {
        const struct setup_node *peer = &b->members.nodes[i];
        bool is_running = false;
        if (peer->id == b->node_id)
            continue;
        code = check_peer(in, peer, &is_running);
        running += is_running;
        if (!is_running)
            bytes_printf(&in->absent, "%s%s", in->absent.size > 0 ? ", " : "", peer->host);
    }
    if (code == CTL_DONE && b->is_joining && running == 0)
        return ctl_fail(in->o, CTL_UNREACHABLE,
                        "cannot reach any member of the cluster on port %u: open that "
                        "port between the nodes, and check that the members are running",
                        b->members.nodes[0].port);
    return code;
}

/* Returns true if the installed certificate file `name` has expired. */
static bool
is_expired(const struct install *in, const char *name)
{
    struct bytes pem = {0};
    X509 *cert = NULL;
    if (setup_exists(in->etc, name) && setup_read(in->o, in->etc, name, &pem) == CTL_DONE)
        cert = setup_read_certificate((const char *)pem.data);
    bool is_over = cert != NULL && X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0;
    X509_free(cert);
    bytes_fini(&pem);
    return is_over;
}

/* Checks that the node can be renewed, and that its peers will accept the new node
 * certificate. Peers that are not yet renewed trust the same CAs as this node does now, so
 * the certificate is verified against the installed CAs. That check is skipped if the
 * installed certificate has expired, because the peers then reject this node anyway. */
static enum ctl_exit
check_renewal(const struct install *in)
{
    char name[SETUP_NAME_BYTES];
    char reason[SETUP_REASON_BYTES];
    struct bytes ca = {0};
    if (!in->is_configured)
        return ctl_fail(in->o, CTL_NOT_FOUND,
                        "this machine has no node to renew: run 'setup install' without "
                        "--renew");
    if (!is_configured_file(in, "cluster-cert", "cluster.pem") ||
        !is_configured_file(in, "cluster-key", "cluster.pem"))
        return ctl_fail(in->o, CTL_FAILED,
                        "the node uses other certificate files than setup writes: set "
                        "cluster-cert and cluster-key to %s/cluster.pem",
                        in->etc);
    if (!setup_exists(in->etc, "cluster-ca.pem") || is_expired(in, "cluster.pem"))
        return CTL_DONE;
    setup_node_name(in->bundle.node_id, name);
    enum ctl_exit code = setup_read(in->o, in->etc, "cluster-ca.pem", &ca);
    if (code == CTL_DONE && !setup_verify(in->bundle.text[BUNDLE_CLUSTER_PEM],
                                          (const char *)ca.data, name, true, reason))
        code = ctl_fail(in->o, CTL_FAILED,
                        "the nodes do not trust the new cluster CA yet: first renew with "
                        "a cluster-ca.pem that contains the old CA and then the new one");
    bytes_fini(&ca);
    return code;
}

static enum ctl_exit
check(struct install *in)
{
    enum ctl_exit code = find_machine(in);
    if (code == CTL_DONE)
        code = check_identity(in);
    if (code == CTL_DONE)
        code = check_certificates(in);
    if (code != CTL_DONE || in->o->is_renewal)
        return code == CTL_DONE ? check_renewal(in) : code;
    if (in->is_configured && (is_expired(in, "cluster.pem") || is_expired(in, "server.pem")))
        return ctl_fail(in->o, CTL_FAILED,
                        "an installed certificate has expired: add --renew to replace it");
    if (in->is_configured)
        return CTL_DONE;
    if (!in->o->has_no_host_check)
        code = check_host(in);
    if (code == CTL_DONE)
        code = check_unused(in);
    if (code == CTL_DONE)
        code = check_sample(in);
    return code == CTL_DONE && !in->o->has_no_host_check ? check_peers(in) : code;
}

/* --- Files --- */

static void
put_config(const struct install *in, struct bytes *out)
{
    const struct bundle *b = &in->bundle;
    const char *etc = in->etc;
    bytes_printf(out,
                 "# Written by 'holdfastctl setup install', which never changes this file "
                 "again.\n# See holdfast.conf(5). Restart the node after you edit it.\n\n"
                 "node-id = %" PRIu64 "\ncluster-token = %s\n",
                 b->node_id, b->text[BUNDLE_CLUSTER_TOKEN]);
    for (size_t i = 0; i < b->members.count; i++) {
        bytes_printf(out, "initial-cluster = %" PRIu64 "=", b->members.nodes[i].id);
        setup_put_address(b->members.nodes[i].host, b->members.nodes[i].port, out);
        bytes_put_u8(out, '\n');
    }
    bytes_printf(out, "data-dir = %s\nauto-init = yes\n", in->data);
    if (b->text[BUNDLE_ADMIN_KEY][0] != '\0')
        bytes_printf(out, "initial-admin-key-file = %s/admin.key\n", etc);
    bytes_printf(out,
                 "\ncluster-listen = :%u\ncluster-ca = %s/cluster-ca.pem\n"
                 "cluster-cert = %s/cluster.pem\ncluster-key = %s/cluster.pem\n\n"
                 "tls-cert = %s/server.pem\ntls-key = %s/server.pem\n",
                 b->self.port, etc, etc, etc, etc, etc);
    if (b->text[BUNDLE_QUEUE_DOMAIN][0] != '\0')
        bytes_printf(out, "queue-domain = %s\n", b->text[BUNDLE_QUEUE_DOMAIN]);
    for (size_t i = 0; i < LISTENER_COUNT; i++) {
        bytes_printf(out, "%s = 0.0.0.0:%u\n", LISTENERS[i].key, LISTENERS[i].port);
        if (setup_has_ipv6())
            bytes_printf(out, "%s = [::]:%u\n", LISTENERS[i].key, LISTENERS[i].port);
    }
    bytes_printf(out,
                 "\n# Metrics use no TLS and no authentication, so they are served on "
                 "loopback only.\nmetrics-listen = %u\n",
                 METRICS_PORT);
    if (in->user != NULL)
        bytes_put_text(out, "control-socket = /run/holdfast/control.sock\n");
    bytes_put_u8(out, 0);
}

/* Writes a file that only root and the service can read. An existing file is replaced only
 * if may_replace is true. */
static enum ctl_exit
put_file(const struct install *in, const char *name, const char *text, bool may_replace)
{
    if (!may_replace && setup_exists(in->etc, name))
        return CTL_DONE;
    return in->user != NULL ? setup_write(in->o, in->etc, name, text, 0640, in->user->pw_gid)
                            : setup_write(in->o, in->etc, name, text, 0600, SETUP_OWN_GROUP);
}

static enum ctl_exit
write_config(struct install *in)
{
    struct bytes text = {.is_secret = true};
    enum ctl_exit code = setup_make_dirs(in->o, in->etc, 0755);
    if (code == CTL_DONE && in->lock_fd < 0)
        code = setup_lock(in->o, in->etc, &in->lock_fd);
    if (code == CTL_DONE && in->config.size > 0)
        code = put_file(in, CONFIG_COPY, (const char *)in->config.data, false);
    put_config(in, &text);
    if (code == CTL_DONE)
        code = put_file(in, CONFIG_FILE, (const char *)text.data, true);
    bytes_fini(&text);
    return code;
}

static enum ctl_exit
write_files(struct install *in)
{
    const struct bundle *b = &in->bundle;
    bool is_renewal = in->o->is_renewal;
    enum ctl_exit code = in->is_configured ? CTL_DONE : write_config(in);
    if (code == CTL_DONE)
        code = put_file(in, "cluster-ca.pem", b->text[BUNDLE_CLUSTER_CA], is_renewal);
    if (code == CTL_DONE)
        code = put_file(in, "cluster.pem", b->text[BUNDLE_CLUSTER_PEM], is_renewal);
    if (code == CTL_DONE)
        code = put_file(in, "server.pem", b->text[BUNDLE_SERVER_PEM], is_renewal);
    if (code != CTL_DONE || is_renewal)
        return code;
    if (b->text[BUNDLE_ADMIN_KEY][0] != '\0' &&
        (!in->is_configured || is_configured_file(in, "initial-admin-key-file", "admin.key")))
        code = put_file(in, "admin.key", b->text[BUNDLE_ADMIN_KEY], false);
    if (code == CTL_DONE)
        code = setup_make_dirs(in->o, in->state, in->user != NULL ? 0700 : 0755);
    /* The directory may be a newly mounted disk, which belongs to root. */
    if (code == CTL_DONE && in->user != NULL &&
        chown(in->state, in->user->pw_uid, in->user->pw_gid) != 0)
        code = ctl_fail_file(in->o, in->state);
    return code;
}

/* Creates the data directory of a joining node, unless the directory is complete. */
static enum ctl_exit
join(const struct install *in)
{
    char path[PATH_MAX];
    struct bytes out = {0};
    if (!file_is_empty_dir(in->data) && !setup_exists(in->data, "initialising"))
        return CTL_DONE;
    (void)snprintf(path, sizeof path, "%s/%s", in->etc, CONFIG_FILE);
    const char *arguments[] = {"holdfastd", "--join", "--config", path, NULL};
    enum ctl_exit code = daemon_run(in->o, arguments, &out);
    bytes_fini(&out);
    return code;
}

/* --- Service --- */

static enum ctl_exit
systemctl(const struct install *in, const char *verb)
{
    char command[128];
    char line[OPTIONS_ERROR_BYTES];
    (void)snprintf(command, sizeof command, "systemctl %s holdfast.service", verb);
    if (setup_run(command, "", 0, line))
        return CTL_DONE;
    return ctl_fail(in->o, CTL_FAILED,
                    "'%s' failed: fix the cause that 'journalctl -u holdfast' shows, "
                    "and run this command again",
                    command);
}

/* Waits until a listener presents the certificate in pem. `key` is the listener's
 * configuration key, such as admin-listen. The check is needed because a node keeps its
 * old certificate if it cannot load the new one. The check connects to 127.0.0.1, so it
 * is skipped unless the listener is bound to all addresses. */
static enum ctl_exit
wait_for_certificate(const struct install *in, const char *key, const char *pem)
{
    char value[PATH_MAX];
    get_config(in, key, value);
    const char *colon = strrchr(value, ':');
    if (colon == NULL ||
        (colon != value && strncmp(value, "0.0.0.0:", 8) != 0 && strncmp(value, "[::]:", 5) != 0))
        return CTL_DONE;
    unsigned port = (unsigned)strtoul(colon + 1, NULL, 10);
    uint64_t deadline_ms = now_monotonic_ms() + RELOAD_TIMEOUT_MS;
    X509 *expected = setup_read_certificate(pem);
    bool is_presented = false;
    while (!is_presented && now_monotonic_ms() < deadline_ms) {
        struct probe p = setup_probe("127.0.0.1", port, pem);
        is_presented = p.cert != NULL && X509_cmp(p.cert, expected) == 0;
        X509_free(p.cert);
        if (!is_presented)
            (void)poll(NULL, 0, POLL_INTERVAL_MS);
    }
    X509_free(expected);
    return is_presented ? CTL_DONE
                        : ctl_fail(in->o, CTL_FAILED,
                                   "the node does not present the new certificate on port "
                                   "%u: see certificate.refused in 'journalctl -u holdfast'",
                                   port);
}

/* Starts the service, and for a renewal also reloads its certificates. A renewal starts a
 * node that has failed, for example because its certificate expired, but not a node that the
 * operator has stopped. */
static enum ctl_exit
apply_to_service(struct install *in)
{
    char state[OPTIONS_ERROR_BYTES];
    bool is_renewal = in->o->is_renewal;
    in->is_running = setup_run("systemctl is-active holdfast.service", "", 0, state);
    if (is_renewal && strcmp(state, "inactive") == 0)
        return CTL_DONE;
    enum ctl_exit code = is_renewal ? CTL_DONE : systemctl(in, "enable");
    /* reset-failed clears systemd's limit on restarts. The command fails harmlessly if the
     * unit is not loaded. */
    bool is_reset = setup_run("systemctl reset-failed holdfast.service", "", 0, state);
    (void)is_reset;
    if (code == CTL_DONE)
        code = systemctl(in, "start");
    in->is_running = code == CTL_DONE;
    if (code != CTL_DONE || !is_renewal)
        return code;
    code = systemctl(in, "reload");
    if (code == CTL_DONE)
        code = wait_for_certificate(in, "cluster-listen", in->bundle.text[BUNDLE_CLUSTER_PEM]);
    /* Check the server certificate on the admin port, because the other client ports
     * may be closed while the cluster has no leader. */
    if (code == CTL_DONE && is_configured_file(in, "tls-cert", "server.pem"))
        code = wait_for_certificate(in, "admin-listen", in->bundle.text[BUNDLE_SERVER_PEM]);
    return code;
}

/* If this command has started the last of the initial members, waits until the node serves
 * clients, so that the operator's next command finds a cluster. A node opens its SQS port
 * only when it is ready. A timeout is not an error, because a node that has lost its disk
 * can take much longer to fetch its data. */
static void
wait_until_ready(struct install *in)
{
    if (in->is_configured || in->bundle.is_joining || in->o->has_no_host_check ||
        in->absent.size > 0)
        return;
    uint64_t deadline_ms = now_monotonic_ms() + READY_TIMEOUT_MS;
    while (!in->is_late) {
        struct probe p = setup_probe("127.0.0.1", SQS_PORT, in->bundle.text[BUNDLE_SERVER_PEM]);
        X509_free(p.cert);
        if (p.result == PROBE_ANSWERED)
            return;
        in->is_late = now_monotonic_ms() >= deadline_ms;
        (void)poll(NULL, 0, POLL_INTERVAL_MS);
    }
}

/* --- Command --- */

static void
put_outcome(const struct install *in, struct bytes *text)
{
    const struct bundle *b = &in->bundle;
    const struct options *o = in->o;
    bytes_printf(text, "Node %" PRIu64 " ", b->node_id);
    if (o->is_dry_run) {
        bytes_put_text(text, "passed all checks. Nothing was changed.");
        return;
    }
    bytes_put_text(text, o->is_renewal       ? "has new certificates"
                         : in->is_configured ? "was already installed"
                                             : "is installed");
    if (in->is_running)
        bytes_put_text(text, " and is running.");
    else if (in->uses_systemd)
        bytes_put_text(text, ", but it is stopped.");
    else if (o->is_renewal)
        bytes_put_text(text, ". Send SIGHUP to holdfastd to load them.");
    else
        bytes_printf(text, ". Start it with: holdfastd --config %s/%s", in->etc, CONFIG_FILE);
    if (in->is_configured)
        return;
    if (b->is_joining) {
        bytes_printf(text, "\nAdd it with: holdfastctl cluster add %" PRIu64 " ", b->node_id);
        setup_put_address(b->self.host, b->self.port, text);
    } else if (in->absent.size > 0) {
        bytes_printf(text, "\nIt waits for %.*s.", (int)in->absent.size,
                     (const char *)in->absent.data);
    } else if (in->is_late) {
        bytes_put_text(text, "\nIt is not ready yet. 'journalctl -u holdfast' shows the "
                             "reason in the event bootstrap.waiting.");
    }
}

static void
reply(const struct install *in)
{
    struct bytes json = {0};
    struct bytes text = {0};
    struct json_writer w;
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", in->bundle.node_id);
    json_put_string(&w, "host", in->bundle.self.host);
    json_put_bool(&w, "existed", in->is_configured);
    json_put_bool(&w, "running", in->is_running);
    json_object_end(&w);
    put_outcome(in, &text);
    ctl_reply(in->o, slice_of(json.data, json.size), slice_of(text.data, text.size));
    bytes_fini(&json);
    bytes_fini(&text);
}

enum ctl_exit
ctl_setup_install(const struct options *o, int argc, char **argv)
{
    struct install in = {.o = o, .lock_fd = -1};
    (void)argc;
    enum ctl_exit code = read_bundle(&in, argv[0]);
    if (code == CTL_DONE)
        code = check(&in);
    if (code == CTL_DONE && !o->is_dry_run) {
        code = write_files(&in);
        if (code == CTL_DONE && in.bundle.is_joining && !o->is_renewal)
            code = join(&in);
        if (code == CTL_DONE && in.uses_systemd)
            code = apply_to_service(&in);
        if (code == CTL_DONE && in.uses_systemd)
            wait_until_ready(&in);
    }
    if (code == CTL_DONE)
        reply(&in);
    if (in.lock_fd >= 0)
        (void)close(in.lock_fd);
    bundle_fini(&in.bundle);
    bytes_fini(&in.config);
    bytes_fini(&in.absent);
    return code;
}
