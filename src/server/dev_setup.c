/* Prepares the ports, files and configuration for `holdfastd --dev`. DEVELOPMENT MODE in
 * holdfastd(8) lists the files. */
#include "server/dev_internal.h"

#include "base/file.h"
#include "base/mem.h"
#include "base/text/key_token.h"
#include "base/text_file.h"
#include "base/tls/cert.h"
#include "base/user/secret.h"
#include "net/socket.h"
#include "raft/offline/init.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define LOOPBACK   "127.0.0.1"
/* An empty file that shows that --dev created the other files in its directory. */
#define MARKER     "holdfast-dev"
#define VALUES_MAX 32

/* The listeners and their offsets from the base port. deploy/local-cluster uses the same
 * offsets, so one client configuration works with both. */
const struct dev_port_info DEV_PORTS[DEV_PORT_COUNT] = {
    [DEV_WEBSOCKET] = {"websocket", "websocket-listen", 0, "wss", "WebSocket"},
    [DEV_SQS] = {"sqs", "sqs-listen", 60, "http", "SQS, SNS and SMQ"},
    [DEV_SQS_TLS] = {"sqs-tls", "sqs-tls-listen", 70, "https", "SQS, SNS and SMQ over TLS"},
    [DEV_AMQP] = {"amqp", "amqp-listen", 40, "amqp", "AMQP 1.0 and 0-9-1"},
    [DEV_AMQP_TLS] = {"amqp-tls", "amqp-tls-listen", 50, "amqps", "AMQP over TLS"},
    [DEV_ADMIN] = {"admin", "admin-listen", 80, "https", "Console and admin API"},
    [DEV_MANAGEMENT] = {"management", "management-listen", 0, "http", "RabbitMQ's management API"},
    [DEV_METRICS] = {"metrics", "metrics-listen", 20, "http", "Metrics and health checks"},
    [DEV_CLUSTER] = {"cluster", "cluster-listen", 10, NULL, NULL},
    [DEV_AMQP_GUEST] = {"amqp-guest", "amqp-anonymous-listen", 0, "amqp", "AMQP as guest:guest"},
};

/* --- addresses and ports --- */

const char *
dev_listen_address(const struct dev *d)
{
    return d->listen_option != NULL ? d->listen_option : LOOPBACK;
}

const char *
dev_host(const struct dev *d)
{
    const char *address = dev_listen_address(d);
    for (size_t i = 0; i < d->hosts.count; i++)
        if (d->hosts.items[i][0] != '*')
            return d->hosts.items[i];
    if (strcmp(address, "::") == 0)
        return DEV_LOOPBACK_IPV6;
    return strcmp(address, "0.0.0.0") == 0 ? LOOPBACK : address;
}

void
dev_format_address(const char *host, unsigned port, char *out, size_t size)
{
    (void)snprintf(out, size, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
}

/* The node has no peers, so --listen does not apply to the peer listener. */
static const char *
address_of(const struct dev *d, size_t id)
{
    return id == DEV_CLUSTER ? LOOPBACK : dev_listen_address(d);
}

/* Returns true if the node runs without the listener when its port is not available. */
static bool
is_optional(const struct dev *d, size_t id)
{
    return id == DEV_AMQP_GUEST && !d->has_guest_option;
}

/* Turns an optional listener off and returns true. Returns false for any other listener. */
static bool
omit(struct dev *d, size_t id)
{
    if (is_optional(d, id))
        d->ports[id] = 0;
    return is_optional(d, id);
}

/* Returns a socket that is bound to the address, or -1 with errno set. SO_REUSEADDR lets the node bind
 * the same port. */
static int
bind_socket(const struct socket_address *at)
{
    int on = 1, fd = socket(at->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    if (at->storage.ss_family == AF_INET6)
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        bind(fd, (const struct sockaddr *)&at->storage, at->size) == 0)
        return fd;
    int error = errno;
    (void)close(fd);
    errno = error;
    return -1;
}

/* Some clients resolve localhost only to ::1. The listener does without its IPv6 address if the machine
 * lacks it or its port is in use. The listeners for metrics and peers have a single address. */
static void
reserve_ipv6(struct dev *d, size_t id)
{
    struct socket_address at;
    size_t count = 0;
    char port[8];
    (void)snprintf(port, sizeof port, "%u", d->ports[id]);
    if (d->ipv6_address != NULL && id != DEV_METRICS && id != DEV_CLUSTER &&
        socket_resolve(d->ipv6_address, port, true, &at, 1, &count) == ST_OK)
        d->ipv6_reservations[id] = bind_socket(&at);
}

/* Reserves the port d->ports[id] by binding a socket to it. If that port is 0, the
 * kernel chooses a free one. The socket stays open, so that the kernel does not assign
 * the port to another process before the node listens on it. */
static bool
reserve_port(struct dev *d, size_t id)
{
    const char *name = DEV_PORTS[id].name;
    const char *host = address_of(d, id);
    struct socket_address at;
    size_t count = 0;
    char port[8];
    for (size_t other = 0; other < id; other++)
        if (d->ports[id] != 0 && d->ports[id] == d->ports[other])
            return omit(d, id) ||
                   dev_fail("the listeners %s and %s both have port %u: change one with --port",
                            DEV_PORTS[other].name, name, d->ports[id]);
    (void)snprintf(port, sizeof port, "%u", d->ports[id]);
    if (socket_resolve(host, port, true, &at, 1, &count) != ST_OK)
        return dev_fail("--listen %s: this machine cannot use the address", host);
    d->reservations[id] = bind_socket(&at);
    if (d->reservations[id] >= 0) {
        d->ports[id] = socket_port(d->reservations[id]);
        reserve_ipv6(d, id);
        return true;
    }
    if (omit(d, id))
        return true;
    if (id == DEV_MANAGEMENT && !d->has_management_option && d->ports[id] != 0) {
        d->ports[id] = 0; /* reserve_ports() selects a free port later. */
        return true;
    }
    if (errno != EADDRINUSE)
        return dev_fail("cannot listen on port %s of %s for %s: %s", port, host, name,
                        strerror(errno));
    return dev_fail("port %s on %s is in use: stop the program that uses it, or choose other "
                    "ports with --port %s=PORT or --base-port PORT (0 selects free ports)",
                    port, host, name);
}

/* Reserves the fixed ports first, so that the kernel cannot select one of them as a free port. */
static bool
reserve_ports(struct dev *d)
{
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        if (d->ports[id] != 0 && !reserve_port(d, id))
            return false;
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        if (d->ports[id] == 0 && !is_optional(d, id) && !reserve_port(d, id))
            return false;
    return true;
}

/* --- files --- */

static const char *
path_of(const struct dev *d, const char *name, char ret_path[DEV_PATH_BYTES])
{
    (void)snprintf(ret_path, DEV_PATH_BYTES, "%s/%s", d->dir, name);
    return ret_path;
}

static bool
has_file(const struct dev *d, const char *name)
{
    return faccessat(d->dir_fd, name, F_OK, 0) == 0;
}

/* Atomically creates or replaces a file in the directory. */
static bool
write_file(const struct dev *d, const char *name, const char *text, mode_t mode)
{
    char path[DEV_PATH_BYTES];
    (void)unlink(path_of(d, "new", path));
    return (file_create(path, slice_from_text(text)) == ST_OK && chmod(path, mode) == 0 &&
            renameat(AT_FDCWD, path, d->dir_fd, name) == 0) ||
           dev_fail("cannot write %s/%s: %s", d->dir, name, strerror(errno));
}

static bool
create_dir(struct dev *d)
{
    char path[PATH_MAX];
    const char *tmp = getenv("TMPDIR");
    if (d->dir_option != NULL)
        return ((mkdir(d->dir_option, 0700) == 0 || errno == EEXIST) &&
                realpath(d->dir_option, d->dir) != NULL) ||
               dev_fail("--dir %s: %s", d->dir_option, strerror(errno));
    if (tmp == NULL || tmp[0] != '/')
        tmp = "/tmp";
    (void)snprintf(path, sizeof path, "%s/holdfast-dev-XXXXXX", tmp);
    if (mkdtemp(path) == NULL)
        return dev_fail("cannot create a directory in %s: %s: set TMPDIR or use --dir", tmp,
                        strerror(errno));
    memcpy(d->dir, path, sizeof d->dir);
    return true;
}

/* Creates and locks the directory. A directory with unrelated files is rejected, because --dev
 * replaces certificates at every start. A directory that other users can write to is rejected,
 * because they could supply their own CA or access key. */
static bool
open_dir(struct dev *d)
{
    char path[DEV_PATH_BYTES];
    struct stat info;
    if (!create_dir(d))
        return false;
    d->dir_fd = open(d->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d->dir_fd < 0 || fstat(d->dir_fd, &info) != 0)
        return dev_fail("%s: %s", d->dir, strerror(errno));
    if (info.st_uid != geteuid())
        return dev_fail("%s: another user owns this directory: choose a new --dir", d->dir);
    if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0)
        return dev_fail("%s: other users can write to this directory: choose a new "
                        "--dir, or check its files and run chmod go-w on it",
                        d->dir);
    if (flock(d->dir_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return dev_fail("%s: another holdfastd uses this directory: stop it, or choose "
                        "another --dir",
                        d->dir);
    if (has_file(d, MARKER))
        return true;
    if (!file_is_empty_dir(d->dir))
        return dev_fail("%s: the directory contains files that --dev did not create: "
                        "choose a new or empty --dir",
                        d->dir);
    return file_create(path_of(d, MARKER, path), slice_from_text("")) == ST_OK ||
           dev_fail("cannot write %s: %s", path, strerror(errno));
}

/* Creates the files NAME.key and NAME.pem. ca is NULL for the certificate of the CA itself. */
static bool
write_certificate(const struct dev *d,
                  const char *name,
                  const struct cert_request *request,
                  const struct cert_pair *ca)
{
    char reason[CERT_REASON_MAX];
    char key_file[32];
    char cert_file[32];
    struct cert_pair pair = {0};
    if (cert_make(request, ca != NULL ? ca->cert_pem : NULL, ca != NULL ? ca->key_pem : NULL,
                  reason, &pair) != ST_OK)
        return dev_fail("cannot create %s/%s.pem: %s", d->dir, name, reason);
    (void)snprintf(key_file, sizeof key_file, "%s.key", name);
    (void)snprintf(cert_file, sizeof cert_file, "%s.pem", name);
    bool is_written = write_file(d, key_file, pair.key_pem, 0600) &&
                      write_file(d, cert_file, pair.cert_pem, 0644);
    cert_pair_fini(&pair);
    return is_written;
}

/* Creates the CA once, so that clients can keep trusting it. The other certificates are created at
 * every start, which renews them and applies a changed --host. */
static bool
write_certificates(const struct dev *d)
{
    const struct cert_request authority = {.kind = CERT_CA, .common = "Holdfast development CA"};
    const struct cert_request node = {.kind = CERT_NODE, .node_id = 1};
    struct cert_request server = {
        .kind = CERT_SERVER,
        .common = "holdfast-dev",
        .names = {"localhost", "*.q.localhost", LOOPBACK, DEV_LOOPBACK_IPV6, dev_host(d)},
        .name_count = strcmp(dev_host(d), LOOPBACK) == 0 ? 4 : 5};
    char reason[CERT_REASON_MAX];
    char path[DEV_PATH_BYTES];
    struct cert_pair ca = {0};
    _Static_assert(5 + DEV_LIST_MAX <= CERT_NAMES_MAX, "the certificate must hold every --host");
    for (size_t i = 0; i < d->hosts.count; i++)
        if (d->hosts.items[i] != dev_host(d))
            server.names[server.name_count++] = d->hosts.items[i];
    if (!has_file(d, "ca.pem") && !write_certificate(d, "ca", &authority, NULL))
        return false;
    bool is_done = (cert_read_file(path_of(d, "ca.pem", path), reason, &ca.cert_pem) == ST_OK &&
                    cert_read_file(path_of(d, "ca.key", path), reason, &ca.key_pem) == ST_OK) ||
                   dev_fail("%s: delete ca.pem to create a new CA", reason);
    is_done = is_done && write_certificate(d, "server", &server, &ca) &&
              write_certificate(d, "cluster", &node, &ca);
    cert_pair_fini(&ca);
    return is_done;
}

static bool
read_key(const char *origin, const char *text, char ret_key[DEV_KEY_BYTES])
{
    struct slice id, secret;
    if (!config_parse_access_key(text, &id, &secret))
        return dev_fail("%s: " KEY_PAIR_RULE, origin);
    (void)snprintf(ret_key, DEV_KEY_BYTES, "%s", text);
    return true;
}

/* Copies the options --key to d->keys, and the first of them also to d->key. */
static bool
take_key_options(struct dev *d)
{
    for (size_t i = 0; i < d->key_options.count; i++) {
        char *option = d->key_options.items[i];
        size_t id_size = strcspn(option, ":");
        if (!read_key("--key", option, d->keys[i]))
            return false;
        const char *error = secret_find_error(slice_from_text(option + id_size + 1), true);
        if (error != NULL)
            return dev_fail("--key: %s", error);
        for (size_t other = 0; other < i; other++)
            if (strncmp(d->keys[other], option, id_size + 1) == 0)
                return dev_fail("--key: the id '%.*s' occurs twice: give each key its own id",
                                (int)id_size, option);
        /* Every user of the machine can read the command line in /proc. */
        memset(option + id_size + 1, '*', strlen(option + id_size + 1));
    }
    memcpy(d->key, d->keys[0], sizeof d->key);
    return true;
}

/* Sets d->key to the access key that d->config has from --key or the environment. If
 * d->config has none, reads the file access-key, or generates a random key if that file
 * does not exist. For a new data directory (is_new), saves the key in that file. */
static bool
complete_key(struct dev *d, bool is_new)
{
    char path[DEV_PATH_BYTES];
    char line[sizeof d->key + 1];
    if (d->config->initial_admin_key != NULL)
        (void)snprintf(d->key, sizeof d->key, "%s", d->config->initial_admin_key);
    if (d->key[0] == '\0' && has_file(d, "access-key")) {
        struct bytes text = {.is_secret = true};
        enum status st = text_file_read(path_of(d, "access-key", path), PATH_MAX, &text);
        text.data[strcspn((const char *)text.data, "\n")] = '\0';
        bool is_valid = st == ST_OK ? read_key(path, (const char *)text.data, d->key)
                                    : dev_fail("%s: %s", path, text_file_error(st));
        bytes_fini(&text);
        return is_valid;
    }
    if (d->key[0] == '\0') {
        char secret[AUTH_PASSWORD_BYTES];
        auth_make_password(secret);
        (void)snprintf(d->key, sizeof d->key, "dev:%s", secret);
    }
    (void)snprintf(line, sizeof line, "%s\n", d->key);
    return !is_new || write_file(d, "access-key", line, 0600);
}

/* --- configuration --- */

struct values {
    struct config_value items[VALUES_MAX];
    char *copies[VALUES_MAX];
    size_t count;
};

static void
add(struct values *v, const char *key, const char *value)
{
    v->copies[v->count] = mem_copy_text(value);
    v->items[v->count] = (struct config_value){key, v->copies[v->count]};
    v->count++;
}

/* Adds a value unless the environment has one in `variable`. */
static void
add_default(struct values *v, const char *key, const char *variable, const char *value)
{
    const char *text = getenv(variable);
    if (text == NULL || text[0] == '\0')
        add(v, key, value);
}

/* Builds d->config. The values from add() take precedence over the environment, because a container
 * image can have variables with the addresses and files of a production node. */
static bool
build_config(struct dev *d)
{
    static const struct config_value files[] = {
        {"data-dir", "data"},     {"tls-cert", "server.pem"},      {"tls-key", "server.key"},
        {"cluster-ca", "ca.pem"}, {"cluster-cert", "cluster.pem"}, {"cluster-key", "cluster.key"}};
    struct values v = {.count = 0};
    char text[DEV_PATH_BYTES];
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        add(&v, files[i].key, path_of(d, files[i].value, text));
    /* The path of a Unix socket is limited to about 100 bytes. If the path is too long,
     * refer to the directory through its file descriptor in /proc. */
    if (strlen(path_of(d, "control.sock", text)) >= sizeof((struct sockaddr_un *)NULL)->sun_path)
        (void)snprintf(text, sizeof text, "/proc/%d/fd/%d/control.sock", (int)getpid(), d->dir_fd);
    add(&v, "control-socket", d->socket_option != NULL ? d->socket_option : text);
    for (size_t id = 0; id < DEV_PORT_COUNT; id++) {
        dev_format_address(address_of(d, id), d->ports[id], text, sizeof text);
        if (d->ipv6_reservations[id] >= 0)
            (void)snprintf(text, sizeof text, "%s:%u,[%s]:%u", address_of(d, id), d->ports[id],
                           d->ipv6_address, d->ports[id]);
        if (d->ports[id] != 0)
            add(&v, DEV_PORTS[id].key, text);
    }
    (void)snprintf(text, sizeof text, "1=" LOOPBACK ":%u", d->ports[DEV_CLUSTER]);
    add(&v, "initial-cluster", text);
    add(&v, "node-id", "1");
    add_default(&v, "cluster-name", "HOLDFAST_CLUSTER_NAME", "dev");
    add(&v, "cluster-token", "holdfast-dev");
    if (d->key[0] != '\0')
        add(&v, "initial-admin-key", d->key);
    if (d->definitions_option != NULL)
        add(&v, "definitions", d->definitions_option);
    add(&v, "queue-domain", "q.localhost");
    add(&v, "allow-plaintext", d->listen_option != NULL ? "yes" : "no");
    add_default(&v, "log-level", "HOLDFAST_LOG_LEVEL", "warn");
    bool is_built =
        config_build("--dev", v.items, v.count, text, sizeof text, &d->config) == ST_OK ||
        dev_fail("%s", text);
    for (size_t i = 0; i < v.count; i++)
        mem_free_secret(v.copies[i]);
    return is_built;
}

bool
dev_setup(struct dev *d)
{
    char path[DEV_PATH_BYTES];
    uint8_t cluster_id[DISK_CLUSTER_ID_BYTES];
    struct disk_error error;
    d->dir_fd = -1;
    for (size_t id = 0; id < DEV_PORT_COUNT; id++)
        d->reservations[id] = d->ipv6_reservations[id] = -1;
    if (!take_key_options(d) || !reserve_ports(d) || !open_dir(d))
        return false;
    bool is_new = disk_check_unused(path_of(d, "data", path), &error) == ST_OK;
    if (!write_certificates(d) || !build_config(d) || !complete_key(d, is_new))
        return false;
    if (d->config->initial_admin_key == NULL)
        d->config->initial_admin_key = mem_copy_text(d->key);
    d->management.guest_key = d->ports[DEV_AMQP_GUEST] != 0 ? d->key : NULL;
    d->management.console_port = d->ports[DEV_ADMIN];
    d->config->management = &d->management;
    dev_install_filter(d);
    config_cluster_id(d->config, cluster_id);
    return !is_new ||
           disk_init(path, 1, cluster_id, &d->config->initial_cluster, &error) == ST_OK ||
           dev_fail("%s", error.text);
}

static int
remove_cb(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

void
dev_remove_setup(struct dev *d)
{
    for (size_t id = 0; id < DEV_PORT_COUNT; id++) {
        if (d->reservations[id] >= 0)
            (void)close(d->reservations[id]);
        if (d->ipv6_reservations[id] >= 0)
            (void)close(d->ipv6_reservations[id]);
    }
    if (d->dir_option == NULL && d->dir[0] != '\0' &&
        nftw(d->dir, remove_cb, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0)
        (void)dev_fail("cannot remove %s: %s", d->dir, strerror(errno));
    if (d->dir_fd >= 0)
        (void)close(d->dir_fd);
    config_free(d->config);
    bytes_fini(&d->origins);
}
