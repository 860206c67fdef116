/* Locates and runs holdfastd, and collects its output. */
#include "ctl/transport/holdfastd.h"

#include "base/file.h"
#include "base/json/json.h"
#include "base/text/split.h"
#include "base/text/text.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHUNK_BYTES     65536
#define ERROR_BYTES_MAX 4096

/* Executes holdfastd. Returns only on failure, with errno set. */
static void
execute(const char *const *arguments)
{
    char path[PATH_MAX];
    (void)execvp(file_find_program("holdfastd", path), (char *const *)(uintptr_t)arguments);
}

/* Reads from a pipe. Returns fd, or closes it and returns -1 at end of file or on
 * error. */
static int
read_chunk(int fd, struct bytes *to)
{
    bytes_reserve(to, CHUNK_BYTES);
    ssize_t n = read(fd, to->data + to->size, CHUNK_BYTES);
    if (n < 0 && errno == EINTR)
        return fd;
    if (n > 0) {
        to->size += (size_t)n;
        return fd;
    }
    (void)close(fd);
    return -1;
}

/* Forwards the child's standard error immediately, and retains its beginning. */
static int
pass_errors(struct daemon_pipe *r)
{
    size_t begin = r->error_text.size;
    int fd = read_chunk(r->errors, &r->error_text);
    if (r->error_text.size > begin)
        ctl_write(stderr, slice_of(r->error_text.data + begin, r->error_text.size - begin));
    (void)fflush(stderr);
    if (r->error_text.size > ERROR_BYTES_MAX)
        r->error_text.size = ERROR_BYTES_MAX;
    return fd;
}

/* Saves the first line of the child's standard error as the error for --json. */
static void
save_error(const struct options *o, struct slice error_text)
{
    error_text = split_next(&error_text, '\n');
    (void)slice_skip_prefix(&error_text, "holdfastd: ");
    if (o->state->error[0] == '\0' && error_text.size > 0)
        (void)snprintf(o->state->error, sizeof o->state->error, "%.*s", (int)error_text.size,
                       (const char *)error_text.data);
}

static enum ctl_exit
end_run(const struct options *o, struct daemon_pipe *r)
{
    int how = 0;
    pid_t child = r->child;
    r->child = 0;
    while (waitpid(child, &how, 0) < 0)
        if (errno != EINTR)
            return ctl_fail(o, CTL_FAILED, "holdfastd: %s", strerror(errno));
    if (!WIFEXITED(how))
        return ctl_fail(o, CTL_FAILED, "holdfastd was killed by signal %d",
                        WIFSIGNALED(how) ? WTERMSIG(how) : 0);
    if (WEXITSTATUS(how) == 127)
        return ctl_fail(o, CTL_FAILED, "holdfastd cannot be run");
    if (WEXITSTATUS(how) != 0)
        save_error(o, slice_of(r->error_text.data, r->error_text.size));
    return (enum ctl_exit)WEXITSTATUS(how);
}

enum ctl_exit
daemon_open(const struct options *o, const char *const *arguments, struct daemon_pipe *ret_pipe)
{
    int ends[2];
    int errors[2];
    if (pipe2(ends, O_CLOEXEC) != 0)
        return ctl_fail(o, CTL_FAILED, "pipe: %s", strerror(errno));
    if (pipe2(errors, O_CLOEXEC) != 0) {
        (void)close(ends[0]);
        (void)close(ends[1]);
        return ctl_fail(o, CTL_FAILED, "pipe: %s", strerror(errno));
    }
    struct daemon_pipe r = {.out = ends[0], .errors = errors[0]};
    r.child = fork();
    if (r.child == 0) {
        if (dup2(ends[1], STDOUT_FILENO) >= 0 && dup2(errors[1], STDERR_FILENO) >= 0)
            execute(arguments);
        _exit(127);
    }
    int error = errno;
    (void)close(ends[1]);
    (void)close(errors[1]);
    if (r.child < 0) {
        (void)close(ends[0]);
        (void)close(errors[0]);
        return ctl_fail(o, CTL_FAILED, "fork: %s", strerror(error));
    }
    *ret_pipe = r;
    return CTL_DONE;
}

enum ctl_exit
daemon_read(const struct options *o, struct daemon_pipe *p, struct bytes *out, size_t size)
{
    while ((p->out >= 0 || p->errors >= 0) && out->size < size) {
        struct pollfd fds[2] = {{.fd = p->out, .events = POLLIN},
                                {.fd = p->errors, .events = POLLIN}};
        if (poll(fds, 2, -1) < 0 && errno != EINTR)
            return ctl_fail(o, CTL_FAILED, "poll: %s", strerror(errno));
        if (fds[0].revents != 0)
            p->out = read_chunk(p->out, out);
        if (fds[1].revents != 0)
            p->errors = pass_errors(p);
    }
    return p->out < 0 && p->errors < 0 && p->child != 0 ? end_run(o, p) : CTL_DONE;
}

void
daemon_close(struct daemon_pipe *p)
{
    if (p->child != 0 && kill(p->child, SIGKILL) == 0)
        (void)waitpid(p->child, NULL, 0);
    if (p->out >= 0)
        (void)close(p->out);
    if (p->errors >= 0)
        (void)close(p->errors);
    bytes_fini(&p->error_text);
}

enum ctl_exit
daemon_run(const struct options *o, const char *const *arguments, struct bytes *out)
{
    struct daemon_pipe p = {.out = -1, .errors = -1};
    enum ctl_exit code = daemon_open(o, arguments, &p);
    /* The longest output lists the queues of a state that the child has in its own memory. */
    if (code == CTL_DONE)
        code = daemon_read(o, &p, out, SIZE_MAX);
    daemon_close(&p);
    return code;
}

/* Derives an error message from the exit code if holdfastd printed none. */
static void
save_default_error(const struct options *o, enum ctl_exit code)
{
    static const char *const words[] = {
        [CTL_FAILED] = "holdfastd failed",
        [CTL_USAGE] = "invalid usage or no confirmation: nothing was done",
        [CTL_NOT_FOUND] = "there is no data",
        [CTL_EXISTS] = "the data directory already contains data or is in use by a node",
    };
    if (o->state->error[0] != '\0')
        return;
    bool is_known = code < sizeof words / sizeof words[0] && words[code] != NULL;
    (void)snprintf(o->state->error, sizeof o->state->error, "%s",
                   is_known ? words[code] : "holdfastd failed");
}

enum ctl_exit
daemon_command(const struct options *o, const char *const *arguments)
{
    struct bytes out = {0};
    struct json_object parsed;
    if (!o->is_json) {
        execute(arguments);
        return ctl_fail(o, CTL_FAILED, "holdfastd cannot be run: %s", strerror(errno));
    }
    enum ctl_exit code = daemon_run(o, arguments, &out);
    struct slice text = slice_of(out.data, out.size);
    while (text.size > 0 && text.data[text.size - 1] == '\n')
        text.size--;
    json_object_init(&parsed);
    if (text.size > 0 && utf8_is_valid(text) && json_parse(&parsed, text) == JSON_IS_OBJECT)
        ctl_reply(o, text, text);
    else if (code != CTL_DONE)
        save_default_error(o, code);
    json_object_fini(&parsed);
    bytes_fini(&out);
    return code;
}
