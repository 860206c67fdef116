/* Passes log lines to the writer thread through a ring buffer. The lock is never held during a
 * system call on the log. Each write() has only whole lines and at most PIPE_BUF bytes, so the lines
 * of other processes that share a pipe cannot split them. */
#include "base/log_relay.h"

#include "base/log.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/process/thread.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* logrotate creates the new file just after it has renamed the old one, and fails if it exists. */
#define ROTATION_MS 100

static struct {
    _Atomic bool is_running;
    int fd;
    char path[PATH_MAX]; /* Empty if fd is not a log file. */
    bool is_unwritable;  /* True while the path cannot be opened. Writer thread only. */
    _Atomic uint64_t dropped;
    pthread_mutex_t lock; /* Protects changes of `end`. */
    pthread_cond_t has_lines;
    /* The waiting lines are between these positions, which count all bytes since the start. Only
     * the writer thread changes `begin`. */
    _Atomic uint64_t begin;
    _Atomic uint64_t end;
} relay = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_lines = PTHREAD_COND_INITIALIZER};

static char ring[LOG_RELAY_BYTES];
static _Thread_local bool is_bypassing;

int
log_relay_open_file(const char *path)
{
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
}

static bool
is_rotated(void)
{
    struct stat named;
    struct stat used;
    return relay.path[0] != '\0' && (stat(relay.path, &named) != 0 || fstat(relay.fd, &used) != 0 ||
                                     named.st_dev != used.st_dev || named.st_ino != used.st_ino);
}

/* Makes relay.fd refer to the file that now has the path. Returns false with errno set, and keeps
 * the old file, if that fails. A signal handler may call this. */
static bool
reopen(void)
{
    int fd = log_relay_open_file(relay.path);
    if (fd < 0)
        return false;
    (void)dup3(fd, relay.fd, O_CLOEXEC);
    (void)close(fd);
    return true;
}

static void
follow_rotation(void)
{
    if (!relay.is_unwritable && access(relay.path, F_OK) != 0)
        (void)poll(NULL, 0, ROTATION_MS);
    bool is_open = reopen();
    if (!is_open && !relay.is_unwritable)
        log_event(LOG_ERROR, "log.unwritable", "file=%s detail=%s consequence=%s",
                  log_quote(relay.path), log_quote(strerror(errno)),
                  log_quote("the node keeps writing to the old file"));
    relay.is_unwritable = !is_open;
}

/* Returns false if lines were dropped. Another process may have made a shared pipe non-blocking. */
static bool
write_lines(const char *text, size_t size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t n = write(relay.fd, text + done, size - done);
        if (n > 0)
            done += (size_t)n;
        else if (n < 0 && (errno == EAGAIN || errno == EINTR))
            (void)poll(&(struct pollfd){.fd = relay.fd, .events = POLLOUT}, 1, -1);
        else
            break;
    }
    for (size_t i = done; i < size; i++)
        relay.dropped += text[i] == '\n';
    return done == size;
}

/* Waits for lines, copies as many as fit to `text`, and returns their size. */
static size_t
peek_lines(char text[PIPE_BUF])
{
    pthread_mutex_lock(&relay.lock);
    while (relay.begin == relay.end)
        pthread_cond_wait(&relay.has_lines, &relay.lock);
    pthread_mutex_unlock(&relay.lock);
    size_t size = min_u64(relay.end - relay.begin, PIPE_BUF);
    size_t at = relay.begin % LOG_RELAY_BYTES;
    size_t first = min_u64(size, LOG_RELAY_BYTES - at);
    memcpy(text, ring + at, first);
    memcpy(text + first, ring, size - first);
    return (size_t)((char *)memrchr(text, '\n', size) - text) + 1;
}

static void *
run(void *ctx)
{
    char text[PIPE_BUF];
    uint64_t reported = 0;
    (void)ctx;
    is_bypassing = true;
    for (;;) { /* The thread lasts until the process exits. */
        size_t size = peek_lines(text);
        if (is_rotated())
            follow_rotation();
        bool is_written = write_lines(text, size);
        uint64_t dropped = relay.dropped;
        if (is_written && dropped > reported && relay.begin + size == relay.end) {
            log_event(LOG_ERROR, "log.dropped", "lines=%" PRIu64, dropped - reported);
            reported = dropped;
        }
        relay.begin += size;
    }
    return NULL;
}

int
log_relay_start(int fd, const char *path)
{
    pthread_t thread;
    relay.fd = fd;
    (void)snprintf(relay.path, sizeof relay.path, "%s", path != NULL ? path : "");
    int error = thread_create("hf-log", THREAD_SMALL_STACK_BYTES, run, NULL, &thread);
    if (error == 0)
        (void)pthread_detach(thread);
    relay.is_running = error == 0;
    return error;
}

bool
log_relay_write(struct slice line)
{
    if (!relay.is_running || is_bypassing)
        return false;
    pthread_mutex_lock(&relay.lock);
    if (line.size <= LOG_RELAY_BYTES - (relay.end - relay.begin)) {
        size_t at = relay.end % LOG_RELAY_BYTES;
        size_t first = min_u64(line.size, LOG_RELAY_BYTES - at);
        memcpy(ring + at, line.data, first);
        memcpy(ring, line.data + first, line.size - first);
        relay.end += line.size;
    } else {
        relay.dropped++;
    }
    pthread_mutex_unlock(&relay.lock);
    pthread_cond_signal(&relay.has_lines);
    return true;
}

void
log_relay_flush(void)
{
    uint64_t end = relay.end;
    uint64_t deadline_ms = now_monotonic_ms() + LOG_RELAY_FLUSH_MS;
    while (!is_bypassing && relay.begin < end && now_monotonic_ms() < deadline_ms)
        (void)poll(NULL, 0, 1);
}

void
log_relay_bypass(void)
{
    int error = errno; /* The caller may be about to log it. */
    log_relay_flush();
    if (is_rotated())
        (void)reopen();
    is_bypassing = true;
    errno = error;
}

uint64_t
log_relay_dropped(void)
{
    return relay.dropped;
}
