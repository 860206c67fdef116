/* Implements the file, process and network operations of the setup commands. */
#include "ctl/commands/setup/setup_system.h"

#include "base/file.h"
#include "base/now.h"
#include "base/text_file.h"
#include "client/dial.h"
#include "ctl/cli/exit.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROBE_TIMEOUT_MS     5000
#define EXIT_POLL_MS         10
#define TERMINATE_TIMEOUT_MS 1000
#define PROCESS_DEPTH_MAX    16

/* --- Files --- */

bool
setup_exists(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat info;
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return lstat(path, &info) == 0;
}

enum ctl_exit
setup_read(const struct options *o, const char *dir, const char *name, struct bytes *out)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    out->is_secret = true;
    enum status st = text_file_read(path, SETUP_FILE_BYTES, out);
    return st == ST_OK ? CTL_DONE
                       : ctl_fail(o, st == ST_IO ? exit_of_errno(errno) : CTL_FAILED, "%s: %s",
                                  path, text_file_error(st));
}

enum ctl_exit
setup_write(const struct options *o,
            const char *dir,
            const char *name,
            const char *text,
            mode_t mode,
            struct owner owner)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return owner_write(path, text, mode, owner, true) ? CTL_DONE : ctl_fail_file(o, path);
}

int
setup_share(const char *text, char ret_path[SETUP_NAME_BYTES])
{
    int fd = memfd_create("shared", 0);
    if (fd >= 0 && !file_write_all(fd, slice_from_text(text))) {
        (void)close(fd);
        fd = -1;
    }
    (void)snprintf(ret_path, SETUP_NAME_BYTES, "/proc/self/fd/%d", fd);
    return fd;
}

enum ctl_exit
setup_make_dirs(const struct options *o, const char *dir, mode_t mode)
{
    char path[PATH_MAX];
    for (size_t size = 1; size <= strlen(dir); size++) {
        if (dir[size] != '/' && dir[size] != '\0')
            continue;
        (void)snprintf(path, sizeof path, "%.*s", (int)size, dir);
        /* chmod() makes the result independent of the umask. */
        if (access(path, F_OK) != 0 && (mkdir(path, mode) != 0 || chmod(path, mode) != 0))
            return ctl_fail_file(o, path);
    }
    return CTL_DONE;
}

enum ctl_exit
setup_lock(const struct options *o, const char *dir, int *ret_fd)
{
    *ret_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*ret_fd < 0)
        return ctl_fail_file(o, dir);
    if (flock(*ret_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return ctl_fail(o, CTL_REFUSED,
                        "another setup command is using %s: wait until it has finished", dir);
    return CTL_DONE;
}

/* --- Processes --- */

static void
read_last_line(int fd, char ret_line[OPTIONS_ERROR_BYTES])
{
    const off_t max = OPTIONS_ERROR_BYTES - 1;
    off_t end = lseek(fd, 0, SEEK_END);
    ssize_t size = pread(fd, ret_line, (size_t)max, end > max ? end - max : 0);
    while (size > 0 && (ret_line[size - 1] == '\n' || ret_line[size - 1] == '\r'))
        size--;
    ret_line[size > 0 ? size : 0] = '\0';
    const char *newline = strrchr(ret_line, '\n');
    if (newline != NULL)
        memmove(ret_line, newline + 1, strlen(newline));
}

/* Waits until the child has exited, and returns false if timeout_ms pass first. 0 means no
 * time limit. */
static bool
wait_for_exit(pid_t child, uint64_t timeout_ms, int *ret_status)
{
    uint64_t deadline_ms = now_monotonic_ms() + timeout_ms;
    while (timeout_ms == 0 || now_monotonic_ms() < deadline_ms) {
        pid_t result = waitpid(child, ret_status, timeout_ms == 0 ? 0 : WNOHANG);
        if (result > 0 || (result < 0 && errno != EINTR))
            return true;
        (void)poll(NULL, 0, EXIT_POLL_MS);
    }
    return false;
}

/* Sends SIGTERM to a process and to `depth` generations of its descendants. A separate
 * process group would be simpler to end, but SSH could not read a password from the
 * terminal in such a group. */
static void
terminate_tree(pid_t pid, int depth)
{
    char path[64];
    char children[1024] = "";
    (void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)pid, (int)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        ssize_t size = read(fd, children, sizeof children - 1);
        children[size > 0 ? size : 0] = '\0';
        (void)close(fd);
    }
    (void)kill(pid, SIGTERM);
    /* A space follows each id, so an id without one was truncated. */
    char *rest = children;
    for (long id; depth > 0 && (id = strtol(rest, &rest, 10)) > 0 && *rest == ' ';)
        terminate_tree((pid_t)id, depth - 1);
}

/* Ends a child that has exceeded its time limit, and waits for its exit. */
static void
end_child(pid_t child)
{
    int status;
    terminate_tree(child, PROCESS_DEPTH_MAX);
    if (!wait_for_exit(child, TERMINATE_TIMEOUT_MS, &status) && kill(child, SIGKILL) == 0)
        (void)wait_for_exit(child, 0, &status);
}

/* The input and the output are files in memory, so the child cannot block on a full
 * pipe, and no secret reaches a disk. */
bool
setup_run(const char *command,
          const char *input,
          uint64_t timeout_secs,
          char ret_line[OPTIONS_ERROR_BYTES])
{
    int in = memfd_create("input", MFD_CLOEXEC);
    int out = memfd_create("output", MFD_CLOEXEC);
    int status = -1;
    pid_t child = -1;
    if (in >= 0 && out >= 0 && pwrite(in, input, strlen(input), 0) == (ssize_t)strlen(input))
        child = fork();
    if (child == 0) {
        if (dup2(in, STDIN_FILENO) >= 0 && dup2(out, STDOUT_FILENO) >= 0 &&
            dup2(out, STDERR_FILENO) >= 0)
            (void)execl("/bin/sh", "sh", "-c", command, (char *)NULL);
        _exit(127);
    }
    if (child < 0) {
        (void)snprintf(ret_line, OPTIONS_ERROR_BYTES, "%s", strerror(errno));
    } else if (wait_for_exit(child, 1000 * timeout_secs, &status)) {
        read_last_line(out, ret_line);
    } else {
        end_child(child);
        (void)snprintf(ret_line, OPTIONS_ERROR_BYTES,
                       "the command did not finish within %llu s, see --timeout",
                       (unsigned long long)timeout_secs);
    }
    if (in >= 0)
        (void)close(in);
    if (out >= 0)
        (void)close(out);
    return status == 0;
}

/* --- Network --- */

static void
format_address(const struct sockaddr *address, char out[SETUP_NAME_BYTES])
{
    socklen_t size =
        address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    if (getnameinfo(address, size, out, SETUP_NAME_BYTES, NULL, 0, NI_NUMERICHOST) != 0)
        out[0] = '\0';
}

static bool
is_local(const char *address)
{
    char own[SETUP_NAME_BYTES];
    struct ifaddrs *all = NULL;
    /* Treat all of 127.0.0.0/8 as local. Debian maps a machine's own name to 127.0.1.1,
     * which getifaddrs() does not return. */
    bool is_found = strncmp(address, "127.", 4) == 0;
    if (getifaddrs(&all) != 0)
        return is_found;
    for (const struct ifaddrs *i = all; i != NULL && !is_found; i = i->ifa_next) {
        if (i->ifa_addr == NULL ||
            (i->ifa_addr->sa_family != AF_INET && i->ifa_addr->sa_family != AF_INET6))
            continue;
        format_address(i->ifa_addr, own);
        is_found = strcmp(own, address) == 0;
    }
    freeifaddrs(all);
    return is_found;
}

const char *
setup_resolve(const char *host, char ret_address[SETUP_NAME_BYTES], bool *ret_is_local)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *all = NULL;
    int error = getaddrinfo(host, NULL, &hints, &all);
    if (error != 0)
        return gai_strerror(error);
    *ret_is_local = false;
    for (const struct addrinfo *a = all; a != NULL; a = a->ai_next) {
        char address[SETUP_NAME_BYTES];
        format_address(a->ai_addr, address);
        *ret_is_local = *ret_is_local || is_local(address);
        if (a == all)
            memcpy(ret_address, address, sizeof address);
    }
    freeaddrinfo(all);
    return NULL;
}

bool
setup_is_port_used(unsigned port)
{
    const struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    const int on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bool is_used = bind(fd, (const struct sockaddr *)&any, sizeof any) != 0 && errno == EADDRINUSE;
    (void)close(fd);
    return is_used;
}

bool
setup_has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0)
        (void)close(fd);
    return fd >= 0;
}

/* Performs the client's part of a TLS handshake on fd and records the server's
 * certificate. In TLS 1.3, the client receives that certificate before the server can
 * reject the client for not having one. */
static void
shake_hands(int fd, const char *ca_pem, uint64_t deadline_ms, struct probe *p)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (context != NULL)
        SSL_CTX_set_cert_store(context, setup_trust(ca_pem));
    SSL *ssl = context != NULL ? SSL_new(context) : NULL;
    bool is_waiting = ssl != NULL && SSL_set_fd(ssl, fd) == 1;
    while (is_waiting) { /* Bounded by the deadline. */
        ERR_clear_error();
        int reason = SSL_get_error(ssl, SSL_connect(ssl));
        is_waiting = (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE) &&
                     dial_wait(fd, reason == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT, deadline_ms);
    }
    p->cert = ssl != NULL ? SSL_get1_peer_certificate(ssl) : NULL;
    p->result = p->cert != NULL ? PROBE_ANSWERED : PROBE_NOT_TLS;
    if (p->cert != NULL)
        p->verify_error = SSL_get_verify_result(ssl);
    SSL_free(ssl);
    SSL_CTX_free(context);
    ERR_clear_error();
}

struct probe
setup_probe(const char *host, unsigned port, const char *ca_pem)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct probe p = {.result = PROBE_UNREACHABLE};
    struct addrinfo *all = NULL;
    char service[16];
    (void)snprintf(service, sizeof service, "%u", port);
    int error = getaddrinfo(host, service, &hints, &all);
    if (error != 0) {
        p.error = gai_strerror(error);
        return p;
    }
    for (struct addrinfo *a = all; a != NULL && p.cert == NULL; a = a->ai_next) {
        uint64_t deadline_ms = now_monotonic_ms() + PROBE_TIMEOUT_MS;
        socklen_t size = sizeof error;
        int fd = dial_begin(a->ai_addr, a->ai_addrlen);
        error = fd < 0 ? errno : ETIMEDOUT;
        if (fd >= 0 && dial_wait(fd, POLLOUT, deadline_ms))
            (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
        if (error == 0)
            shake_hands(fd, ca_pem, deadline_ms, &p);
        else if (error == ECONNREFUSED && p.result != PROBE_NOT_TLS)
            p.result = PROBE_CLOSED;
        else
            p.error = strerror(error);
        if (fd >= 0)
            (void)close(fd);
    }
    freeaddrinfo(all);
    return p;
}
