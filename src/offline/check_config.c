/* Checks the files that the configuration names. Every error names its configuration
 * key and file, and checking continues after an error. */
#include "offline/check_config.h"

#include "base/exit_code.h"
#include "cluster/tls.h"
#include "net/tls/tls.h"
#include "offline/check_listen.h"
#include "offline/check_user.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static bool
report_error(const struct config *c, const char *key, const char *file, const char *what)
{
    (void)fprintf(stderr, "holdfastd: %s: %s: %s: %s\n", c->file, key, file, what);
    return false;
}

static bool
is_readable(const struct config *c, const char *key, const char *file)
{
    char byte;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    bool is_valid = fd >= 0 && read(fd, &byte, 1) >= 0;
    if (!is_valid)
        (void)report_error(c, key, file, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    return is_valid;
}

static bool
check_client_files(const struct config *c)
{
    struct tls_fault fault;
    bool is_valid = is_readable(c, "tls-cert", c->tls_cert);
    is_valid = is_readable(c, "tls-key", c->tls_key) && is_valid;
    if (!is_valid)
        return false;
    if (tls_check(c->tls_cert, c->tls_key, c->amqp_client_ca, &fault) == ST_OK)
        return true;
    if (fault.file != NULL && fault.file == c->amqp_client_ca)
        return report_error(c, "amqp-client-ca", fault.file, fault.reason);
    bool is_key = fault.file == c->tls_key;
    return report_error(c, is_key ? "tls-key" : "tls-cert", is_key ? c->tls_key : c->tls_cert,
                        fault.is_mismatch ? "the key does not match the certificate in tls-cert"
                                          : fault.reason);
}

static bool
check_cluster_files(const struct config *c)
{
    const struct cluster_tls_options options = {.id = c->node_id,
                                                .ca_file = c->cluster_ca,
                                                .cert_file = c->cluster_cert,
                                                .key_file = c->cluster_key};
    struct cluster_tls *t = NULL;
    char reason[TLS_REASON_MAX];
    bool is_valid = is_readable(c, "cluster-ca", c->cluster_ca);
    is_valid = is_readable(c, "cluster-cert", c->cluster_cert) && is_valid;
    is_valid = is_readable(c, "cluster-key", c->cluster_key) && is_valid;
    if (!is_valid)
        return false;
    if (cluster_tls_open(&options, reason, &t) != ST_OK) {
        (void)fprintf(stderr,
                      "holdfastd: %s: cluster-ca, cluster-cert, cluster-key: "
                      "%s\n",
                      c->file, reason);
        return false;
    }
    cluster_tls_free(t);
    return true;
}

/* Returns 0 if files can be created in the directory that contains file, and otherwise
 * an errno value. */
static int
try_dir(const char *file)
{
    const char *slash = strrchr(file, '/');
    size_t size = slash == NULL ? 0 : (size_t)(slash - file) + 1;
    char *dir = size == 0 ? strdup(".") : strndup(file, size);
    int error = dir == NULL || access(dir, W_OK | X_OK) != 0 ? errno : 0;
    free(dir);
    return error;
}

/* A missing data directory is acceptable, because `data init` creates it later. */
static bool
check_data_dir(const struct config *c)
{
    struct stat s;
    if (stat(c->data_dir, &s) != 0 && errno == ENOENT)
        return true;
    if (access(c->data_dir, R_OK | W_OK | X_OK) != 0)
        return report_error(c, "data-dir", c->data_dir, strerror(errno));
    return S_ISDIR(s.st_mode) || report_error(c, "data-dir", c->data_dir, strerror(ENOTDIR));
}

static bool
check_log_file(const struct config *c)
{
    if (c->log_file[0] == '\0' || access(c->log_file, W_OK) == 0)
        return true;
    int error = errno == ENOENT ? try_dir(c->log_file) : errno;
    return error == 0 || report_error(c, "log-file", c->log_file, strerror(error));
}

/* The socket's directory may be missing if it is under /run, where the service manager
 * creates it, or in the data directory. */
static bool
check_control_socket(const struct config *c)
{
    const char *socket = c->control_socket;
    bool is_created_later =
        strncmp(socket, "/run/", 5) == 0 || strncmp(socket, c->data_dir, strlen(c->data_dir)) == 0;
    if (strlen(socket) >= sizeof((struct sockaddr_un *)NULL)->sun_path)
        return report_error(c, "control-socket", socket, strerror(ENAMETOOLONG));
    int error = try_dir(socket);
    return error == 0 || (error == ENOENT && is_created_later) ||
           report_error(c, "control-socket", socket, strerror(error));
}

static bool
check_read(const struct config *c)
{
    char boot_id[256];
    bool is_valid = strcmp(c->file, CONFIG_ENVIRONMENT) == 0 || is_readable(c, "--config", c->file);
    if (c->cluster_token_file != NULL)
        is_valid = is_readable(c, "cluster-token-file", c->cluster_token_file) && is_valid;
    if (c->initial_admin_key_file != NULL)
        is_valid = is_readable(c, "initial-admin-key-file", c->initial_admin_key_file) && is_valid;
    if (config_boot_id(c->boot_id_file, boot_id, sizeof boot_id) != ST_OK)
        is_valid = report_error(c, "boot-id-file", c->boot_id_file, strerror(errno));
    return is_valid;
}

static bool
check_listen(const struct config *c)
{
    struct bytes errors = {0};
    bool is_valid = config_listen_check(c, LISTEN_CHECK_MACHINE, &errors);
    if (!is_valid)
        (void)fprintf(stderr, "holdfastd: %s: %.*s\n", c->file, (int)errors.size,
                      (const char *)errors.data);
    bytes_fini(&errors);
    return is_valid;
}

int
config_check(const struct config *c, const char *user)
{
    struct config_user as;
    bool is_valid = check_listen(c);
    if (config_user_become(c, user, &as) != ST_OK)
        return EXIT_FAILED;
    is_valid = check_read(c) && is_valid;
    /* In a systemd unit, "-" marks the directory as optional. */
    const char *cwd = as.cwd + (as.cwd[0] == '-');
    if (cwd[0] == '/' && chdir(cwd) != 0 && cwd == as.cwd)
        is_valid = report_error(c, "WorkingDirectory", cwd, strerror(errno));
    is_valid = check_client_files(c) && is_valid;
    is_valid = check_cluster_files(c) && is_valid;
    is_valid = check_data_dir(c) && is_valid;
    is_valid = check_log_file(c) && is_valid;
    is_valid = check_control_socket(c) && is_valid;
    (void)fprintf(is_valid ? stdout : stderr, "%s%s: %s, checked as user %s (%s)\n",
                  is_valid ? "" : "holdfastd: ", c->file, is_valid ? "OK" : "FAILED", as.name,
                  as.reason);
    if (is_valid)
        (void)fwrite(c->listing.data, 1, c->listing.size, stdout);
    return is_valid ? EXIT_DONE : EXIT_FAILED;
}
