/* The kernel reports how many bytes are unread, but has no event for an empty buffer. A pipe is
 * therefore shrunk to one page, so that it becomes writable exactly when it is empty. A Unix socket
 * signals whenever its reader has taken a write. TCP needs the periodic check, and its bytes count as
 * taken when the other machine has received them. */
#include "ctl/cli/reader.h"

#include "base/file.h"
#include "base/minmax.h"
#include "base/now.h"
#include "client/holdfast.h"
#include "ctl/cli/interrupt.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <linux/sockios.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK_MIN_NS 20'000 /* The first interval of the periodic check, which then doubles. */
#define CHECK_MAX_NS 50'000'000
/* After a signal, the reader has this long to take the bytes. It is below the library's grace period. */
#define GRACE_MS     500
#define STATUS_BYTES 65536

static mode_t
output_mode(void)
{
    struct stat info;
    return fstat(STDOUT_FILENO, &info) == 0 ? info.st_mode : 0;
}

bool
reader_exists(void)
{
    const mode_t mode = output_mode();
    return S_ISFIFO(mode) || S_ISSOCK(mode);
}

/* Returns POLLERR, POLLHUP or both if the reader closes its end within timeout_ms, and otherwise 0. */
static int
poll_close(int timeout_ms)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    return poll(&output, 1, timeout_ms) > 0 ? output.revents : 0;
}

static void *
watch_cb(void *context)
{
    struct reader_watch *r = context;
    while (poll_close(-1) == 0)
        ; /* A signal has interrupted the wait. */
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, NULL);
    r->has_gone = true;
    if (!r->is_at_end)
        holdfast_stop(r->client);
    return NULL;
}

bool
reader_watch_init(struct reader_watch *r, struct holdfast *client)
{
    struct epoll_event writable = {.events = EPOLLOUT | EPOLLET};
    *r = (struct reader_watch){.is_pipe = S_ISFIFO(output_mode()),
                               .pipe_bytes = fcntl(STDOUT_FILENO, F_GETPIPE_SZ),
                               .epoll_fd = epoll_create1(EPOLL_CLOEXEC),
                               .client = client};
    if (r->epoll_fd < 0)
        return false;
    if (epoll_ctl(r->epoll_fd, EPOLL_CTL_ADD, STDOUT_FILENO, &writable) == 0 &&
        (errno = pthread_create(&r->thread, NULL, watch_cb, r)) == 0)
        return true;
    (void)close(r->epoll_fd);
    return false;
}

void
reader_watch_fini(struct reader_watch *r)
{
    (void)pthread_cancel(r->thread);
    (void)pthread_join(r->thread, NULL);
    (void)close(r->epoll_fd);
    if (r->is_pipe)
        (void)fcntl(STDOUT_FILENO, F_SETPIPE_SZ, r->pipe_bytes);
}

/* Returns the number of unread bytes. Returns -1 and sets errno if they will never be read. */
static int
count_unread(const struct reader_watch *r)
{
    int unread = 0;
    /* A pipe keeps its unread bytes when the reader closes it. A socket discards them, and then has an
     * error. The order of the calls ensures that a close between them is judged correctly. */
    const bool was_closed = r->is_pipe && poll_close(0) != 0;
    if (ioctl(STDOUT_FILENO, r->is_pipe ? FIONREAD : SIOCOUTQ, &unread) != 0)
        return -1;
    if (r->is_pipe ? was_closed && unread > 0 : (poll_close(0) & POLLERR) != 0) {
        errno = EPIPE;
        return -1;
    }
    return unread;
}

/* Writes as much of data as an empty buffer takes without blocking. */
static ssize_t
write_part(const struct reader_watch *r, struct slice data)
{
    if (!r->is_pipe)
        return send(STDOUT_FILENO, data.data, data.size, MSG_DONTWAIT);
    /* This fails while the pipe has earlier output, so it is repeated for every write. */
    (void)fcntl(STDOUT_FILENO, F_SETPIPE_SZ, PIPE_BUF);
    return write(STDOUT_FILENO, data.data, min_u64(data.size, PIPE_BUF));
}

static void
wait_for_event(const struct reader_watch *r, uint64_t timeout_ns)
{
    struct pollfd events = {.fd = r->epoll_fd, .events = POLLIN};
    if (ppoll(&events, 1, &(struct timespec){.tv_nsec = (long)timeout_ns}, NULL) > 0)
        (void)epoll_wait(r->epoll_fd, &(struct epoll_event){}, 1, 0);
}

/* Returns the parent of a process, or 0 if it is unknown. */
static pid_t
parent_of(pid_t pid)
{
    char path[sizeof "/proc/-2147483648/status"];
    struct bytes status = {0};
    (void)snprintf(path, sizeof path, "/proc/%d/status", pid);
    const bool is_read = file_read(path, STATUS_BYTES, &status) == ST_OK;
    bytes_put_u8(&status, '\0');
    const char *line = is_read ? strstr((const char *)status.data, "\nPPid:") : NULL;
    const pid_t parent = line == NULL ? 0 : (pid_t)strtol(line + strlen("\nPPid:"), NULL, 10);
    bytes_fini(&status);
    return parent;
}

/* Returns true if the process has the reader's end of standard output. */
static bool
is_reader(const struct reader_watch *r, pid_t pid)
{
    char pattern[sizeof "/proc/-2147483648/fd/*"];
    struct ucred peer;
    struct stat output, link, file;
    glob_t fds;
    bool is_found = false;
    if (!r->is_pipe)
        return getsockopt(STDOUT_FILENO, SOL_SOCKET, SO_PEERCRED, &peer,
                          &(socklen_t){sizeof peer}) == 0 &&
               peer.pid == pid;
    (void)snprintf(pattern, sizeof pattern, "/proc/%d/fd/*", pid);
    if (fstat(STDOUT_FILENO, &output) != 0 || glob(pattern, GLOB_NOSORT, NULL, &fds) != 0)
        return false;
    for (size_t i = 0; i < fds.gl_pathc && !is_found; i++)
        is_found = stat(fds.gl_pathv[i], &file) == 0 && file.st_dev == output.st_dev &&
                   file.st_ino == output.st_ino && lstat(fds.gl_pathv[i], &link) == 0 &&
                   (link.st_mode & S_IRUSR) != 0;
    globfree(&fds);
    return is_found;
}

/* Returns true if the reader has started this command, so that it can be waiting for the exit. The next
 * program of a pipeline cannot. */
static bool
is_reader_an_ancestor(const struct reader_watch *r)
{
    for (pid_t pid = getppid(); pid > 0; pid = parent_of(pid))
        if (is_reader(r, pid))
            return true;
    return false;
}

enum reader_result
reader_hand_over(struct reader_watch *r, struct slice data, uint64_t timeout_ms)
{
    uint64_t pause_ms = r->has_read ? 2 * timeout_ms : timeout_ms;
    uint64_t written_ms = now_monotonic_ms();
    uint64_t stop_ms = UINT64_MAX;
    uint64_t check_ns = CHECK_MIN_NS;
    for (;;) { /* Ends when the reader takes the data or closes its end, or after a signal. */
        const int unread = count_unread(r);
        if (unread < 0)
            return READER_FAILED;
        if (unread == 0 && data.size == 0) {
            r->has_read = true;
            return READER_DONE;
        }
        const uint64_t now_ms = now_monotonic_ms();
        if (stop_ms == UINT64_MAX && interrupt_is_pending())
            stop_ms = now_ms + GRACE_MS;
        if (now_ms >= stop_ms)
            return READER_INTERRUPTED;
        if (pause_ms != 0 && now_ms >= written_ms + pause_ms) {
            if (!r->has_read || is_reader_an_ancestor(r))
                return READER_TIMED_OUT;
            pause_ms = 0;
        }
        const ssize_t size = unread == 0 ? write_part(r, data) : 0;
        if (size < 0 && errno != EAGAIN && errno != EINTR)
            return READER_FAILED;
        if (size > 0) {
            data = slice_of(data.data + size, data.size - (size_t)size);
            written_ms = now_ms;
            check_ns = CHECK_MIN_NS;
        } else {
            wait_for_event(r, check_ns);
            check_ns = min_u64(2 * check_ns, CHECK_MAX_NS);
        }
    }
}
