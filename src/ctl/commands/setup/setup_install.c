/* Implements `holdfastctl setup install`, which turns a bundle into a running node.
 *
 * The command first checks the bundle, the machine and the peers, and changes nothing if a
 * check fails. It then creates the service's user, writes the configuration, the first admin
 * key or the data from a backup, and the certificates, and starts the service. Each step is atomic
 * and is skipped if its result exists, so the same command resumes an interrupted installation.
 * The configuration is the first file, because its node id and cluster token mark the other files
 * as belonging to this bundle.
 *
 * Without a backup, the node initializes its own data directory (auto-init). Unlike `data init`, that is
 * safe if the bundle is installed again on a machine that has lost its disk. The only member of a
 * cluster has nobody to ask, so this command creates its data instead, and only once. Each
 * certificate shares one file with its private key, so a renewal cannot leave a
 * certificate with the wrong key. */
#include "base/file.h"
#include "base/json/json.h"
#include "base/now.h"
#include "base/text_file.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/setup/setup_dir.h"
#include "ctl/commands/setup/setup_issuer.h"
#include "ctl/transport/holdfastd.h"
#include "ctl/transport/socket.h"

#include <openssl/x509v3.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONFIG_FILE       "holdfast.conf"
#define CONFIG_COPY       CONFIG_FILE ".orig"
#define SAMPLE_TOKEN      "change-me"
#define RELOAD_TIMEOUT_MS 30000
#define READY_TIMEOUT_MS  30000
#define POLL_INTERVAL_MS  100

struct install {
    const struct options *o;
    struct bundle bundle;
    FILE *input;             /* The bundle's file, positioned after the bundle. */
    struct bytes text;       /* The bundle as it was read. */
    struct bytes new_config; /* The configuration to write, or empty to keep the existing one. */
    bool must_restore;
    char root[SETUP_PATH_BYTES]; /* The absolute path in --root, or empty. */
    char etc[SETUP_PATH_BYTES + 32];
    char state[SETUP_PATH_BYTES + 32];
    char data[SETUP_PATH_BYTES + 32];
    const struct passwd *user; /* The service's user, or NULL with --root and in the checks. */
    bool uses_systemd;
    struct bytes config;   /* The existing configuration file, or empty. */
    bool is_configured;    /* True if that file belongs to the bundle's node. */
    bool keeps_server_pem; /* True if the installed server certificate is the operator's own. */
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
    setup_config_get(in->config.size > 0 ? (const char *)in->config.data : "", key, out);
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
    struct bytes *text = &in->text;
    in->input = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (in->input == NULL)
        return ctl_fail_secret_file(in->o, "the bundle", path, ST_IO);
    if (in->input == stdin)
        path = "the standard input";
    /* A bundle contains no nested object, so it ends with the first line that ends with a brace. */
    for (int c, last = 0; text->size < SETUP_FILE_BYTES && (c = getc(in->input)) != EOF;) {
        bytes_put_u8(text, (uint8_t)c);
        if (last == '}' && c == '\n')
            break;
        last = c == '\r' ? last : c;
    }
    if (ferror(in->input))
        return ctl_fail_file(in->o, path);
    if (text_file_clean(text) != ST_OK)
        return ctl_fail(in->o, CTL_FAILED, "%s is not a bundle, or " TEXT_FILE_NUL_RULE, path);
    const char *invalid = bundle_parse(slice_of(text->data, text->size), &in->bundle);
    if (invalid == NULL)
        return CTL_DONE;
    if (text->size == 0)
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
    (void)snprintf(in->etc, sizeof in->etc, "%s" SETUP_ETC_DIR, in->root);
    (void)snprintf(in->state, sizeof in->state, "%s" SETUP_STATE_DIR, in->root);
    (void)snprintf(in->data, sizeof in->data, "%s" SETUP_STATE_DIR "/data", in->root);
    if (o->root != NULL)
        return CTL_DONE;
    if (geteuid() != 0)
        return ctl_fail(o, CTL_DENIED, "this command writes to %s: run it as root", in->etc);
    in->uses_systemd = !o->has_no_start;
    /* The output of a renewal also reaches the user of `setup renew`, which has no --no-start. */
    const char *advice = o->is_renewal ? "run 'setup renew --no-install', add --no-start to the "
                                         "commands that it prints, and reload holdfastd yourself"
                                       : "use --no-start, and start holdfastd yourself";
    if (in->uses_systemd && !setup_exists("/run/systemd", "system"))
        return ctl_fail(o, CTL_FAILED, "systemd is not running: %s", advice);
    char line[OPTIONS_ERROR_BYTES];
    /* Older versions of systemd notice a new directory of units only at a reload. */
    const char *find_unit = "systemctl cat holdfast.service || "
                            "{ systemctl daemon-reload && systemctl cat holdfast.service; }";
    if (in->uses_systemd && !setup_run(find_unit, "", 0, line))
        return ctl_fail(o, CTL_NOT_FOUND,
                        "there is no holdfast.service: install the package, unpack the "
                        "archive into /usr/local, or %s",
                        advice);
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
    bool is_other = strcmp(token, b->text[BUNDLE_CLUSTER_TOKEN]) != 0;
    if (is_other && b->text[BUNDLE_BACKUP][0] != '\0')
        return ctl_fail(in->o, CTL_EXISTS,
                        "this machine has a node of an earlier cluster, whose data may be newer "
                        "than the backup: to replace it, stop the node, and move %s and %s away",
                        in->etc, in->data);
    if (is_other)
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
    if (strcmp(token, SAMPLE_TOKEN) != 0)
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
    unsigned port = in->uses_systemd ? setup_config_used_port(&in->bundle) : 0;
    if (port != 0)
        return ctl_fail(in->o, CTL_EXISTS,
                        "port %u is in use: stop the program that listens on it, or "
                        "use --no-start and change the port in %s/%s",
                        port, in->etc, CONFIG_FILE);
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

/* Sets ret_is_kept if the installed file `name` is one that the bundle's field must not replace. */
static enum ctl_exit
find_own_file(const struct install *in,
              const char *name,
              enum bundle_field field,
              bool *ret_is_kept)
{
    struct bytes pem = {.is_secret = true};
    const char *fresh = in->bundle.text[field];
    enum ctl_exit code =
        setup_exists(in->etc, name) ? setup_read(in->o, in->etc, name, &pem) : CTL_DONE;
    *ret_is_kept = code == CTL_DONE && pem.size > 0 &&
                   !(field == BUNDLE_CLUSTER_CA
                         ? setup_may_replace_cas((const char *)pem.data, fresh)
                         : setup_may_replace_certificate((const char *)pem.data, fresh));
    bytes_fini(&pem);
    return code;
}

/* Checks that a renewal may replace a file of the peer links. It cannot just keep one of them,
 * because the node certificate and its CA must match. */
static enum ctl_exit
check_replaceable(const struct install *in, const char *name, enum bundle_field field)
{
    bool is_kept;
    enum ctl_exit code = find_own_file(in, name, field, &is_kept);
    if (!is_kept)
        return code;
    return ctl_fail(in->o, CTL_EXISTS,
                    "%s/%s has a certificate that setup did not issue: supply its successor with "
                    "'holdfastctl setup renew --certs DIR', or move the file away",
                    in->etc, name);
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
    enum ctl_exit code = check_replaceable(in, "cluster.pem", BUNDLE_CLUSTER_PEM);
    if (code == CTL_DONE)
        code = check_replaceable(in, "cluster-ca.pem", BUNDLE_CLUSTER_CA);
    if (code != CTL_DONE || !setup_exists(in->etc, "cluster-ca.pem") ||
        is_expired(in, "cluster.pem"))
        return code;
    setup_node_name(in->bundle.node_id, name);
    code = setup_read(in->o, in->etc, "cluster-ca.pem", &ca);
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
    if (code == CTL_DONE && in->is_configured)
        code = find_own_file(in, "server.pem", BUNDLE_SERVER_PEM, &in->keeps_server_pem);
    if (code != CTL_DONE || in->o->is_renewal)
        return code == CTL_DONE ? check_renewal(in) : code;
    if (in->is_configured &&
        (is_expired(in, "cluster.pem") || (!in->keeps_server_pem && is_expired(in, "server.pem"))))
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

/* Prepares and checks the configuration of a new node, or the changed settings of a renewal. */
static enum ctl_exit
check_config(struct install *in)
{
    const char *old = (const char *)in->config.data;
    if (!in->is_configured)
        setup_config_generate(&in->bundle, in->root, &in->new_config);
    else if (in->o->is_renewal)
        setup_config_apply(old, in->bundle.text[BUNDLE_SETTINGS], &in->new_config);
    else
        return CTL_DONE;
    if (!in->is_configured || strcmp(old, (const char *)in->new_config.data) != 0)
        return setup_config_check(in->o, (const char *)in->new_config.data,
                                  !in->o->has_no_host_check);
    bytes_clear(&in->new_config);
    return CTL_DONE;
}

static bool
has_data(const struct install *in)
{
    return !file_is_empty_dir(in->data) && !setup_exists(in->data, "initialising");
}

/* Checks that a node without auto-init gets new data only from its first installation, which is
 * complete when server.pem exists. The cluster may have gained members since then. */
static enum ctl_exit
check_lost_data(const struct install *in)
{
    char value[PATH_MAX];
    get_config(in, "auto-init", value);
    if (!in->is_configured || strcmp(value, "yes") == 0 || has_data(in) || in->must_restore ||
        in->bundle.is_joining ||
        (setup_config_is_alone(&in->bundle) && !setup_exists(in->etc, "server.pem")))
        return CTL_DONE;
    return ctl_fail(in->o, CTL_EXISTS,
                    "this node has lost its data: mount its disk, or move %s away and install a "
                    "new bundle from 'setup invite %s', or from 'setup restore' if the cluster "
                    "has no other node",
                    in->etc, in->bundle.self.host);
}

/* Receives and verifies the backup that follows the bundle, unless the node is restored. */
static enum ctl_exit
check_backup(struct install *in)
{
    char unused[BUFSIZ];
    if (in->bundle.text[BUNDLE_BACKUP][0] == '\0') {
        if (fscanf(in->input, " %c", unused) != 1)
            return CTL_DONE;
        return ctl_fail(
            in->o, CTL_USAGE,
            "data follows the bundle: to restore a backup, use the bundles from 'setup restore'");
    }
    in->must_restore = !has_data(in);
    if (in->must_restore)
        return setup_backup_receive(in->o, &in->bundle, in->input, in->state);
    if (!setup_exists(in->data, "origin"))
        return ctl_fail(in->o, CTL_EXISTS,
                        "this node was started without the backup: to restore it, stop the node "
                        "and move %s away",
                        in->data);
    while (fread(unused, 1, sizeof unused, in->input) == sizeof unused)
        continue; /* The sender would fail if the pipe closed early. */
    return CTL_DONE;
}

/* --- Files --- */

/* Sets in->user. The Debian package creates the user and its directories, but the archive and
 * `make install` only have the files that describe them. */
static enum ctl_exit
ensure_user(struct install *in)
{
    char line[OPTIONS_ERROR_BYTES] = "";
    if (in->o->root != NULL)
        return CTL_DONE;
    in->user = getpwnam("holdfast");
    if (in->user == NULL && setup_run("systemd-sysusers holdfast-users.conf", "", 0, line))
        in->user = getpwnam("holdfast");
    if (in->user == NULL)
        return ctl_fail(in->o, CTL_NOT_FOUND,
                        "cannot create the user holdfast (%s): create a system user and a group "
                        "with that name, and run this command again",
                        line);
    /* Only the backup timer needs this step, and a system without systemd has no timer. */
    bool has_directories = setup_run("systemd-tmpfiles --create holdfast-data.conf", "", 0, line);
    (void)has_directories;
    return CTL_DONE;
}

/* Writes a file that only root and the service can read. An existing file is replaced only
 * if may_replace is true. */
static enum ctl_exit
put_file(const struct install *in, const char *name, const char *text, bool may_replace)
{
    if (!may_replace && setup_exists(in->etc, name))
        return CTL_DONE;
    return in->user != NULL
               ? setup_write(in->o, in->etc, name, text, 0640, (struct owner){0, in->user->pw_gid})
               : setup_write(in->o, in->etc, name, text, 0600, OWNER_SELF);
}

static enum ctl_exit
write_config(struct install *in)
{
    enum ctl_exit code = setup_make_dirs(in->o, in->etc, 0755);
    if (code == CTL_DONE && in->lock_fd < 0)
        code = setup_lock(in->o, in->etc, &in->lock_fd);
    if (code == CTL_DONE && in->config.size > 0 && !in->is_configured)
        code = put_file(in, CONFIG_COPY, (const char *)in->config.data, false);
    return code == CTL_DONE ? put_file(in, CONFIG_FILE, (const char *)in->new_config.data, true)
                            : code;
}

/* Gives a node without data what it starts from: the backup, the data directory of a joining node,
 * or the first admin key, which the node deletes when the cluster has a key. The only member of a
 * new cluster also gets its data directory. */
static enum ctl_exit
write_state(const struct install *in)
{
    const char *key = in->bundle.text[BUNDLE_ADMIN_KEY];
    char config[PATH_MAX];
    struct owner owner = OWNER_SELF;
    enum ctl_exit code = setup_make_dirs(in->o, in->state, in->user != NULL ? 0700 : 0755);
    if (in->user != NULL)
        owner = (struct owner){in->user->pw_uid, in->user->pw_gid};
    /* The directory may be a newly mounted disk, which belongs to root. Only root can replace it. */
    if (code == CTL_DONE && in->user != NULL && chown(in->state, owner.uid, owner.gid) != 0)
        code = ctl_fail_file(in->o, in->state);
    if (code != CTL_DONE || has_data(in))
        return code;
    if (!owner_claim_dir(in->data, 0700, owner))
        return ctl_fail_file(in->o, in->data);
    (void)snprintf(config, sizeof config, "%s/%s", in->etc, CONFIG_FILE);
    if (in->must_restore)
        return setup_backup_restore(in->o, config, key);
    if (!in->bundle.is_joining && key[0] != '\0')
        code = setup_write(in->o, in->state, "admin.key", key, 0600, owner);
    else if (!in->bundle.is_joining && !setup_config_is_alone(&in->bundle))
        ctl_note(in->o,
                 "this bundle has no admin key, so the node can only rejoin a cluster. A new "
                 "cluster needs the original bundles from the setup directory");
    if (code != CTL_DONE || (!in->bundle.is_joining && !setup_config_is_alone(&in->bundle)))
        return code;
    const char *mode = in->bundle.is_joining ? "--join" : "--init";
    struct bytes out = {0};
    code = daemon_run(in->o, WORDS("holdfastd", mode, "--config", config), &out);
    bytes_fini(&out);
    return code;
}

static enum ctl_exit
put_cluster_files(const struct install *in)
{
    const struct bundle *b = &in->bundle;
    bool is_renewal = in->o->is_renewal;
    enum ctl_exit code = put_file(in, "cluster-ca.pem", b->text[BUNDLE_CLUSTER_CA], is_renewal);
    return code == CTL_DONE ? put_file(in, "cluster.pem", b->text[BUNDLE_CLUSTER_PEM], is_renewal)
                            : code;
}

/* The certificates come last, so that an incomplete node cannot reach its peers. The only member
 * does not start without data, and needs its node certificate earlier to listen for later members
 * (offline/probe.h). */
static enum ctl_exit
write_files(struct install *in)
{
    const struct bundle *b = &in->bundle;
    bool is_renewal = in->o->is_renewal;
    enum ctl_exit code = in->new_config.size > 0 ? write_config(in) : CTL_DONE;
    if (code == CTL_DONE && !is_renewal && setup_config_is_alone(b))
        code = put_cluster_files(in);
    if (code == CTL_DONE && !is_renewal)
        code = write_state(in);
    if (code == CTL_DONE)
        code = put_cluster_files(in);
    if (code == CTL_DONE && !in->keeps_server_pem)
        code = put_file(in, "server.pem", b->text[BUNDLE_SERVER_PEM], is_renewal);
    return code;
}

/* Overwrites the admin key in a bundle that was copied to this node. The file remains a valid
 * bundle, so the command can be repeated. The original in a setup directory is kept. */
static void
erase_key(const struct install *in, int input_fd)
{
    const char *key = in->bundle.text[BUNDLE_ADMIN_KEY];
    const uint8_t *at = memmem(in->text.data, in->text.size, key, strlen(key));
    char link[SETUP_NAME_BYTES];
    char path[PATH_MAX];
    struct stat info;
    struct bytes blank = {0};
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", input_fd);
    if (key[0] == '\0' || at == NULL || fstat(input_fd, &info) != 0 || !S_ISREG(info.st_mode) ||
        realpath(link, path) == NULL || setup_exists(dirname(path), SETUP_STATE_FILE))
        return;
    bytes_printf(&blank, "\"%*s", (int)strlen(key), "");
    int fd = info.st_nlink == 1 ? open(link, O_WRONLY | O_CLOEXEC) : -1;
    if (fd < 0 || pwrite(fd, blank.data, blank.size, at - in->text.data) != (ssize_t)blank.size)
        ctl_note(in->o, "the bundle's file contains the admin key: delete it");
    if (fd >= 0)
        (void)close(fd);
    bytes_fini(&blank);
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
    setup_config_get(in->bundle.text[BUNDLE_SETTINGS], key, value);
    X509 *expected = setup_read_certificate(pem);
    bool is_presented = false;
    while (!is_presented && now_monotonic_ms() < deadline_ms) {
        struct probe p = setup_probe("127.0.0.1", port, pem);
        /* A port that a setting has changed stays closed until the node restarts. */
        is_presented = p.cert != NULL ? X509_cmp(p.cert, expected) == 0
                                      : p.result == PROBE_CLOSED && value[0] != '\0';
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
    if (code == CTL_DONE)
        /* A start would join an attempt of systemd that may have read the old certificates. */
        code = systemctl(in, is_renewal && !in->is_running ? "restart" : "start");
    in->is_running = code == CTL_DONE;
    if (code != CTL_DONE || !is_renewal)
        return code;
    code = systemctl(in, "reload");
    if (code == CTL_DONE)
        code = wait_for_certificate(in, "cluster-listen", in->bundle.text[BUNDLE_CLUSTER_PEM]);
    /* Check the server certificate on the admin port, because the other client ports
     * may be closed while the cluster has no leader. */
    if (code == CTL_DONE && !in->keeps_server_pem &&
        is_configured_file(in, "tls-cert", "server.pem"))
        code = wait_for_certificate(in, "admin-listen", in->bundle.text[BUNDLE_SERVER_PEM]);
    return code;
}

/* Returns true if the new node reports on its control socket that it serves clients or is a standby.
 * An open port does not show that, because the ports also answer health checks. */
static bool
is_ready(const struct install *in)
{
    char path[PATH_MAX];
    struct options local = control_plain_options(in->o);
    struct control_reply status = {0};
    setup_config_get((const char *)in->new_config.data, "control-socket", path);
    local.socket = path;
    ctl_silence(&local, true);
    bool is_serving = control_request(&local, WORDS("cluster", "status"), &status) == CTL_DONE &&
                      (reply_bool(&status.fields, "ready") ||
                       slice_equal_text(reply_text(&status.fields, "member"), "standby"));
    ctl_silence(&local, false);
    control_reply_fini(&status);
    return is_serving;
}

/* If this command has started the last of the initial members, waits until the node serves
 * clients, so that the operator's next command finds a cluster. A timeout is not an error,
 * because a node that has lost its disk can take much longer to fetch its data. */
static void
wait_until_ready(struct install *in)
{
    if (in->is_configured || in->bundle.is_joining || in->o->has_no_host_check ||
        in->absent.size > 0)
        return;
    uint64_t deadline_ms = now_monotonic_ms() + READY_TIMEOUT_MS;
    while (!in->is_late && !is_ready(in)) {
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
    bytes_put_text(text, o->is_renewal       ? in->keeps_server_pem ? "has a new node certificate"
                                                                    : "has new certificates"
                         : in->must_restore  ? "is restored"
                         : in->is_configured ? "was already installed"
                                             : "is installed");
    if (in->is_running)
        bytes_put_text(text, " and is running.");
    else if (in->uses_systemd)
        bytes_put_text(text, ", but it is stopped.");
    else if (o->is_renewal)
        bytes_put_text(text, ". Send SIGHUP to holdfastd to load the files.");
    else
        bytes_printf(text, ". Start it with: holdfastd --config %s/%s", in->etc, CONFIG_FILE);
    if (o->is_renewal && in->new_config.size > 0)
        bytes_put_text(text, " Restart it to apply the changed settings.");
    if (o->is_renewal && in->keeps_server_pem)
        bytes_printf(text,
                     " It keeps your own %s/server.pem%s. To replace that file, move it away and "
                     "renew again.",
                     in->etc, is_expired(in, "server.pem") ? ", which has expired" : "");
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
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_u64(&r.w, "node", in->bundle.node_id);
    json_put_string(&r.w, "host", in->bundle.self.host);
    json_put_bool(&r.w, "existed", in->is_configured);
    json_put_bool(&r.w, "running", in->is_running);
    put_outcome(in, &r.text);
    (void)ctl_result_end(in->o, &r, CTL_DONE);
}

enum ctl_exit
ctl_setup_install(const struct options *o, char **argv)
{
    struct install in = {
        .o = o, .lock_fd = -1, .text.is_secret = true, .new_config.is_secret = true};
    enum ctl_exit code = read_bundle(&in, argv[0]);
    if (code == CTL_DONE)
        code = check(&in);
    if (code == CTL_DONE)
        code = check_config(&in);
    /* check_backup() replaces the standard input. */
    int input_fd = code == CTL_DONE ? fcntl(fileno(in.input), F_DUPFD_CLOEXEC, 0) : -1;
    if (code == CTL_DONE && !o->is_renewal)
        code = check_backup(&in);
    if (code == CTL_DONE && !o->is_renewal)
        code = check_lost_data(&in);
    if (code == CTL_DONE && !o->is_dry_run) {
        code = ensure_user(&in);
        if (code == CTL_DONE)
            code = write_files(&in);
        if (code == CTL_DONE)
            erase_key(&in, input_fd);
        if (code == CTL_DONE && in.uses_systemd)
            code = apply_to_service(&in);
        if (code == CTL_DONE && in.uses_systemd)
            wait_until_ready(&in);
    }
    if (code == CTL_DONE)
        reply(&in);
    if (in.lock_fd >= 0)
        (void)close(in.lock_fd);
    if (input_fd >= 0)
        (void)close(input_fd);
    if (in.input != NULL && in.input != stdin)
        (void)fclose(in.input);
    bytes_fini(&in.text);
    bytes_fini(&in.new_config);
    bundle_fini(&in.bundle);
    bytes_fini(&in.config);
    bytes_fini(&in.absent);
    return code;
}
