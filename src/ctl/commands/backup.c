/* Implements backup. The node streams a backup, which is written to FILE.partial, fsynced, verified
 * and only then renamed to FILE. All work that depends on the file format is delegated to holdfastd.
 *
 * `data backup` gets the partial file from holdfastd instead of a node.
 *
 * `backup -` copies the stream to standard output without verifying it. If the backup must be
 * filtered first, the command creates it in a temporary directory and then copies it. */
#include "base/file.h"
#include "base/limits.h"
#include "base/minmax.h"
#include "base/now.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/holdfastd.h"
#include "ctl/transport/socket.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define COPY_BYTES      (256u << 10)
#define LINE_MAX_BYTES  (1u << 20)
/* An upper bound on the size of the error reply that a node sends when it aborts a
 * backup. */
#define ERROR_MAX_BYTES 1024

/* A node disconnects a client that stops reading (LIMIT_STREAM_STUCK_MS), but an uploader can pause
 * for minutes. While its pipe is full, the command therefore reads AHEAD_BYTES into memory every
 * AHEAD_MS. That rate is high enough for the node to see progress through large TCP buffers. */
#define AHEAD_MS        4000
#define AHEAD_BYTES     (1u << 20)
#define AHEAD_MAX_BYTES (120u << 20)

struct download {
    const struct options *o;
    const char *file;
    const char *dir; /* The data directory to back up, or NULL for a running node. */
    bool is_from_standby;
    char partial[PATH_MAX];
    /* The temporary file for a backup that is reduced to one queue or has its secrets
     * removed. */
    char filtered[PATH_MAX];
    struct control_call call;
    int fd;              /* The open partial file, or standard output. */
    bool is_pipe;        /* If true, fd is a non-blocking descriptor of standard output. */
    bool is_quiet;       /* If true, the summary of the verified backup is not printed. */
    struct bytes tail;   /* The last bytes written to fd, at most ERROR_MAX_BYTES. */
    struct bytes buffer; /* Received bytes that are not yet processed. */
    enum status ahead;   /* The result of reading ahead. read_more() reports an error. */
    struct control_reply reply;
    struct progress progress;
};

/* --- reading from the node --- */

/* Reports that the node closed the connection during the backup. A node that aborts a backup
 * first sends an error reply on a line of its own. If d->tail ends with such a reply, prints
 * that error. */
static enum ctl_exit
fail_closed(struct download *d)
{
    const uint8_t *tail = d->tail.data;
    size_t size = d->tail.size;
    const uint8_t *line = size > 0 ? memrchr(tail, '\n', size - 1) : NULL;
    control_reply_fini(&d->reply);
    d->reply = (struct control_reply){.exit = CTL_DONE};
    if (line != NULL &&
        control_read_reply(slice_of(line, (size_t)(tail + size - line)), &d->reply) == ST_OK &&
        d->reply.exit != CTL_DONE)
        return control_print(d->o, &d->reply);
    return ctl_fail(d->o, CTL_UNREACHABLE,
                    "the node closed the connection: the backup is incomplete. A node does that "
                    "when it stops, or when this command reads nothing for %d s",
                    LIMIT_STREAM_STUCK_MS / 1000);
}

static enum ctl_exit
read_more(struct download *d)
{
    enum status st = d->ahead != ST_OK ? d->ahead : control_read(d->o, &d->call, &d->buffer);
    if (st == ST_TIMEOUT)
        return ctl_fail(d->o, CTL_TIMEOUT, "timed out waiting for the node");
    return st == ST_OK ? CTL_DONE : fail_closed(d);
}

static void
read_ahead(struct download *d, uint64_t left_bytes)
{
    uint64_t goal = min_u64(d->buffer.size + AHEAD_BYTES, min_u64(left_bytes, AHEAD_MAX_BYTES));
    while (d->ahead == ST_OK && d->buffer.size < goal)
        d->ahead = control_read(d->o, &d->call, &d->buffer);
}

static void
drop(struct bytes *b, size_t size)
{
    memmove(b->data, b->data + size, b->size - size);
    b->size -= size;
}

/* Reads until the buffer contains a complete line. ret_size excludes the newline. */
static enum ctl_exit
read_line(struct download *d, size_t *ret_size)
{
    for (;;) { /* Bounded by LINE_MAX_BYTES. */
        const uint8_t *end =
            d->buffer.size == 0 ? NULL : memchr(d->buffer.data, '\n', d->buffer.size);
        if (end != NULL) {
            *ret_size = (size_t)(end - d->buffer.data);
            return CTL_DONE;
        }
        if (d->buffer.size > LINE_MAX_BYTES)
            return ctl_fail(d->o, CTL_FAILED, "cannot parse the node's reply");
        enum ctl_exit code = read_more(d);
        if (code != CTL_DONE)
            return code;
    }
}

static enum ctl_exit
read_reply(struct download *d)
{
    for (;;) { /* Each line must arrive within --timeout. */
        size_t size = 0;
        enum ctl_exit code = read_line(d, &size);
        if (code != CTL_DONE)
            return code;
        bool is_reply = !control_is_progress(&d->buffer);
        control_reply_fini(&d->reply);
        d->reply = (struct control_reply){.exit = CTL_FAILED};
        if (is_reply && control_read_reply(slice_of(d->buffer.data, size), &d->reply) != ST_OK)
            return ctl_fail(d->o, CTL_FAILED, "cannot parse the node's reply");
        drop(&d->buffer, size + 1);
        if (is_reply)
            return CTL_DONE;
        ctl_progress_update(&d->progress, 0, 0);
        ctl_advanced(d->o);
    }
}

/* --- the file --- */

/* Creates and locks the partial file. A file that an interrupted backup has left is replaced instead
 * of reused, because its owner or mode could let others read the backup. */
static enum ctl_exit
open_partial(struct download *d)
{
    int old = open(d->partial, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    bool is_in_use = old >= 0 && flock(old, LOCK_EX | LOCK_NB) != 0;
    if (old >= 0 && !is_in_use)
        (void)unlink(d->partial);
    if (old >= 0)
        (void)close(old);
    if (!is_in_use && (d->fd = open(d->partial, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600)) < 0)
        return ctl_fail_file(d->o, d->partial);
    if (is_in_use || flock(d->fd, LOCK_EX | LOCK_NB) != 0)
        return ctl_fail(d->o, CTL_EXISTS, "%s: another backup is writing to this file", d->partial);
    return CTL_DONE;
}

/* Moves size bytes from the buffer to d->fd, or fewer if d->fd is non-blocking and is full after
 * AHEAD_MS. */
static enum ctl_exit
write_out(struct download *d, size_t size)
{
    uint64_t deadline_ms = now_monotonic_ms() + AHEAD_MS;
    size_t done = 0;
    while (done < size) {
        ssize_t n = write(d->fd, d->buffer.data + done, size - done);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno == EAGAIN && d->is_pipe) {
            struct pollfd p = {.fd = d->fd, .events = POLLOUT};
            int wait_ms = (int)excess_u64(deadline_ms, now_monotonic_ms());
            if (wait_ms == 0 || poll(&p, 1, wait_ms) == 0)
                size = done;
            continue;
        }
        if (n < 0)
            return ctl_fail_file(d->o, d->partial);
        done += (size_t)n;
    }
    size_t kept = size < ERROR_MAX_BYTES ? size : ERROR_MAX_BYTES;
    bytes_put(&d->tail, d->buffer.data + size - kept, kept);
    if (d->tail.size > ERROR_MAX_BYTES)
        drop(&d->tail, d->tail.size - ERROR_MAX_BYTES);
    drop(&d->buffer, size);
    return CTL_DONE;
}

static enum ctl_exit
receive(struct download *d)
{
    uint64_t total = d->reply.stream_bytes;
    uint64_t left = total;
    while (left > 0) {
        size_t before = d->buffer.size;
        size_t part = before < left ? before : (size_t)left;
        enum ctl_exit code = part > 0 ? write_out(d, part) : read_more(d);
        if (code != CTL_DONE)
            return code;
        uint64_t written = excess_u64(before, d->buffer.size);
        left -= written;
        if (written < part)
            read_ahead(d, left);
        ctl_progress_update(&d->progress, total - left, total);
        ctl_advanced(d->o);
    }
    return CTL_DONE;
}

/* Reads the final line, which confirms that the stream is complete, and fsyncs the
 * file. */
static enum ctl_exit
receive_end(struct download *d)
{
    static const char complete[] = "{\"complete\":true}";
    enum ctl_exit code = read_reply(d);
    if (code != CTL_DONE)
        return code;
    if (d->reply.exit != CTL_DONE)
        return control_print(d->o, &d->reply);
    if (!slice_equal_text(slice_of(d->reply.json.data, d->reply.json.size), complete))
        return ctl_fail(d->o, CTL_FAILED, "the node did not confirm that the backup is complete");
    if (fsync(d->fd) != 0 && errno != EINVAL) /* A pipe cannot be synced. */
        return ctl_fail_file(d->o, d->partial);
    return CTL_DONE;
}

static enum ctl_exit
download(struct download *d)
{
    enum ctl_exit code = control_begin(d->o, WORDS("backup", "stream"), &d->call);
    if (code == CTL_DONE)
        code = read_reply(d);
    if (code != CTL_DONE)
        return code;
    if (d->reply.exit != CTL_DONE)
        return control_print(d->o, &d->reply);
    if (!d->reply.has_stream)
        return ctl_fail(d->o, CTL_FAILED, "cannot parse the node's reply");
    d->is_from_standby =
        reply_parse(slice_of(d->reply.json.data, d->reply.json.size), &d->reply.fields) &&
        reply_bool(&d->reply.fields, "standby");
    code = receive(d);
    return code == CTL_DONE ? receive_end(d) : code;
}

/* --- verifying and renaming --- */

/* Runs holdfastd, which writes d->filtered, and makes that the partial file. */
static enum ctl_exit
replace_partial(struct download *d, const char *const *arguments)
{
    struct bytes out = {0};
    (void)unlink(d->filtered);
    enum ctl_exit code = daemon_run(d->o, arguments, &out);
    bytes_fini(&out);
    if (code == CTL_DONE && rename(d->filtered, d->partial) != 0)
        code = ctl_fail_file(d->o, d->filtered);
    return code;
}

static enum ctl_exit
filter_backup(struct download *d)
{
    const char *arguments[8] = {"holdfastd", "--backup-extract", d->partial, d->filtered};
    int count = 4;
    if (d->o->has_no_secrets)
        arguments[count++] = "--no-secrets";
    if (d->o->queue != NULL) {
        arguments[count++] = "--queue";
        arguments[count++] = d->o->queue;
    }
    enum ctl_exit code = replace_partial(d, arguments);
    if (code == CTL_NOT_FOUND)
        return ctl_fail(d->o, code, "there is no queue '%s'", d->o->queue);
    return code;
}

/* Renames the backup to its final name and fsyncs the directory. Replaces an existing
 * file only with --yes. */
static enum ctl_exit
rename_into_place(struct download *d)
{
    char dir[PATH_MAX];
    if (!file_rename_at(AT_FDCWD, d->partial, d->file, d->o->is_sure)) {
        if (errno == EEXIST)
            return ctl_fail(d->o, CTL_EXISTS, "%s exists: --yes replaces it", d->file);
        return ctl_fail_file(d->o, d->file);
    }
    (void)snprintf(dir, sizeof dir, "%s", d->file);
    int fd = open(dirname(dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || fsync(fd) != 0)
        return ctl_fail_file(d->o, d->file);
    (void)close(fd);
    return CTL_DONE;
}

static void
print(const struct options *o, const struct bytes *out)
{
    size_t size = out->size;
    if (size > 0 && out->data[size - 1] == '\n')
        size--; /* ctl_reply() adds the newline. */
    if (size > 0)
        ctl_reply(o, slice_of(out->data, size), slice_of(out->data, size));
}

static enum ctl_exit
finish(struct download *d)
{
    struct bytes out = {0};
    const char *arguments[] = {"holdfastd", "--backup-check", d->partial,
                               "--name",    d->file,          d->o->is_json ? "--json" : NULL,
                               NULL};
    bool is_part = d->o->queue != NULL || d->o->has_no_secrets;
    enum ctl_exit code = is_part ? filter_backup(d) : CTL_DONE;
    if (code != CTL_DONE)
        return code;
    code = daemon_run(d->o, arguments, &out);
    if (code == CTL_DONE)
        code = rename_into_place(d);
    if (code == CTL_DONE && !d->is_quiet)
        print(d->o, &out);
    else if (code != CTL_DONE && d->o->state->error[0] == '\0')
        code = ctl_fail(d->o, code, "%s was not created: the received backup failed verification",
                        d->file);
    bytes_fini(&out);
    return code;
}

/* With --queue, the node sends the state of all queues but only the segments of that
 * queue. filter_backup() removes the other queues afterwards. */
static enum ctl_exit
download_state(struct download *d)
{
    ctl_progress_begin(&d->progress, "backup", PROGRESS_BYTES);
    enum ctl_exit code = download(d);
    ctl_progress_end(&d->progress);
    return code;
}

static void
download_fini(struct download *d)
{
    control_end(&d->call);
    bytes_fini(&d->buffer);
    bytes_fini(&d->tail);
    control_reply_fini(&d->reply);
}

/* Creates d->file, and releases the resources of d. */
static enum ctl_exit
backup_to_file(struct download *d)
{
    const struct options *o = d->o;
    d->fd = -1;
    if (snprintf(d->partial, sizeof d->partial, "%s.partial", d->file) >= (int)sizeof d->partial ||
        snprintf(d->filtered, sizeof d->filtered, "%s.part", d->file) >= (int)sizeof d->filtered)
        return ctl_fail(o, CTL_USAGE, "the file name is too long");
    if (!o->is_sure && access(d->file, F_OK) == 0)
        return ctl_fail(o, CTL_EXISTS, "%s exists: --yes replaces it", d->file);
    enum ctl_exit code = open_partial(d);
    bool is_ours = code == CTL_DONE;
    if (code == CTL_DONE && d->dir != NULL)
        code = replace_partial(d, WORDS("holdfastd", "--data-backup", d->dir, d->filtered,
                                        o->is_forced ? "--force" : NULL));
    else if (code == CTL_DONE)
        code = download_state(d);
    if (code == CTL_DONE)
        code = finish(d);
    if (is_ours && code != CTL_DONE) {
        (void)unlink(d->partial);
        (void)unlink(d->filtered);
    }
    if (d->fd >= 0)
        (void)close(d->fd);
    download_fini(d);
    return code;
}

enum ctl_exit
backup_save(const struct options *o, const char *file)
{
    return backup_to_file(&(struct download){.o = o, .file = file, .is_quiet = true});
}

enum ctl_exit
ctl_data_backup(const struct options *o, char **argv)
{
    if (strcmp(argv[1], "-") == 0)
        return ctl_fail(o, CTL_USAGE, "'data backup' cannot write to standard output: name a file");
    enum ctl_exit code = ctl_check_file(o, argv[0]);
    return code == CTL_DONE
               ? backup_to_file(&(struct download){.o = o, .file = argv[1], .dir = argv[0]})
               : code;
}

/* --- standard output --- */

/* Creates the backup in a temporary directory, and copies it to d->fd. */
static enum ctl_exit
copy_filtered(struct download *d)
{
    char dir[PATH_MAX];
    char file[PATH_MAX + sizeof "/backup"];
    const char *parent = getenv("TMPDIR");
    (void)snprintf(dir, sizeof dir, "%s/holdfast-XXXXXX",
                   parent != NULL && parent[0] != '\0' ? parent : "/var/tmp");
    if (mkdtemp(dir) == NULL)
        return ctl_fail_file(d->o, dir);
    (void)snprintf(file, sizeof file, "%s/backup", dir);
    enum ctl_exit code = backup_save(d->o, file);
    int fd = code == CTL_DONE ? open(file, O_RDONLY | O_CLOEXEC) : -1;
    if (code == CTL_DONE && fd < 0)
        code = ctl_fail_file(d->o, file);
    (void)unlink(file);
    (void)rmdir(dir);
    bytes_reserve(&d->buffer, COPY_BYTES);
    while (code == CTL_DONE) { /* Ends at the end of the file. */
        ssize_t n = read(fd, d->buffer.data, COPY_BYTES);
        if (n == 0)
            break;
        d->buffer.size = n < 0 ? 0 : (size_t)n;
        code = n < 0 ? ctl_fail_file(d->o, file) : write_out(d, d->buffer.size);
    }
    if (fd >= 0)
        (void)close(fd);
    return code;
}

/* Streams the backup to standard output. A pipe is reopened, because O_NONBLOCK on the inherited
 * descriptor would affect other processes. If that fails, the command does not read ahead. */
static enum ctl_exit
copy_stream(struct download *d)
{
    struct stat st;
    bool is_fifo = fstat(d->fd, &st) == 0 && S_ISFIFO(st.st_mode);
    int fd = is_fifo ? open("/proc/self/fd/1", O_WRONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    d->is_pipe = fd >= 0;
    if (d->is_pipe)
        d->fd = fd;
    enum ctl_exit code = download_state(d);
    if (d->is_pipe)
        (void)close(fd);
    return code;
}

static enum ctl_exit
backup_to_stdout(const struct options *o)
{
    struct download d = {.o = o, .partial = "standard output", .fd = STDOUT_FILENO};
    if (o->is_json || isatty(STDOUT_FILENO))
        return ctl_fail(o, CTL_USAGE,
                        "'backup -' writes binary data to standard output: redirect it "
                        "to a file or a pipe, and do not use --json");
    struct stat output;
    if (fstat(d.fd, &output) == 0 && S_ISREG(output.st_mode) && fchmod(d.fd, 0600) != 0 &&
        (output.st_mode & 077) != 0)
        ctl_note(o, "warning: other users may read the backup, because its mode cannot be set: %s",
                 strerror(errno));
    bool is_part = o->queue != NULL || o->has_no_secrets;
    enum ctl_exit code = is_part ? copy_filtered(&d) : copy_stream(&d);
    download_fini(&d);
    return code;
}

/* Reports a verified full backup to the cluster. The file is good even if that fails. */
static void
record_backup(const struct options *o, uint64_t begun_ms)
{
    char age[24];
    struct control_reply reply = {.exit = CTL_FAILED};
    struct options plain = control_plain_options(o);
    (void)snprintf(age, sizeof age, "%llu",
                   (unsigned long long)(now_monotonic_ms() - begun_ms) / 1000);
    ctl_advanced(o);
    if (control_request(&plain, WORDS("backup", "record", age), &reply) != CTL_DONE ||
        reply.exit != CTL_DONE)
        ctl_note(o, "the backup is good, but the cluster has not recorded its time");
    control_reply_fini(&reply);
}

enum ctl_exit
ctl_backup(const struct options *o, char **argv)
{
    if (strcmp(argv[0], "-") == 0)
        return backup_to_stdout(o);
    uint64_t begun_ms = now_monotonic_ms();
    struct download d = {.o = o, .file = argv[0]};
    enum ctl_exit code = backup_to_file(&d);
    if (code == CTL_DONE && o->queue == NULL && !o->has_no_secrets && !d.is_from_standby)
        record_backup(o, begun_ms);
    return code;
}
