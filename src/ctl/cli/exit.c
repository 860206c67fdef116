/* Maps each kind of failure to an exit code and an error message. */
#include "ctl/cli/exit.h"

#include "base/text/text.h"
#include "base/text_file.h"
#include "base/user/secret.h"
#include "client/wsclient.h"
#include "ctl/cli/answer.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum ctl_exit
exit_of_errno(int error)
{
    switch (error) {
    case ENOENT:
    case ENOTDIR:
        return CTL_NOT_FOUND;
    case EACCES:
    case EPERM:
        return CTL_DENIED;
    case EEXIST:
        return CTL_EXISTS;
    default:
        return CTL_FAILED;
    }
}

enum ctl_exit
exit_of_reply(uint16_t code)
{
    if (code == 0)
        return CTL_DONE;
    if (code == FAILURE_ARGUMENT || code == FAILURE_NAME || code == FAILURE_TOPIC_FILTER)
        return CTL_USAGE;
    if (code == FAILURE_NAME_TAKEN)
        return CTL_EXISTS;
    switch (failure_kind(code)) {
    case FAILURE_KIND_LOGIN:
        return CTL_DENIED;
    case FAILURE_KIND_ABSENT:
        return CTL_NOT_FOUND;
    case FAILURE_KIND_REQUEST:
    case FAILURE_KIND_CONFLICT:
    case FAILURE_KIND_FULL:
    case FAILURE_KIND_SERVER:
    case FAILURE_KIND_DONE:
        break;
    }
    return CTL_REFUSED;
}

enum ctl_exit
exit_of_close(uint16_t code)
{
    return wsclient_is_refusal(code) ? CTL_REFUSED : CTL_UNREACHABLE;
}

enum ctl_exit
exit_of_connect(enum status status)
{
    switch ((unsigned)status) {
    case ST_OK:
        return CTL_DONE;
    case ST_CORRUPT: /* The CA file is invalid. */
        return CTL_FAILED;
    /* The node accepted the connection and closed it without a response. */
    case ST_NOTLEADER:
        return CTL_NO_LEADER;
    case ST_NOTFOUND: /* The queue does not exist. */
        return CTL_NOT_FOUND;
    case ST_DENIED: /* The server rejected the WebSocket upgrade. */
        return CTL_REFUSED;
    case ST_TIMEOUT:
        return CTL_TIMEOUT;
    default:
        return CTL_UNREACHABLE;
    }
}

enum ctl_exit
ctl_fail_file(const struct options *o, const char *path)
{
    int error = errno;
    return ctl_fail(o, exit_of_errno(error), "%s: %s", path, strerror(error));
}

enum ctl_exit
ctl_check_file(const struct options *o, const char *path)
{
    /* With `--config env`, holdfastd reads only its environment variables. */
    if (path != NULL && path == o->config && strcmp(path, "env") == 0)
        return CTL_DONE;
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (path != NULL && fd < 0)
        return ctl_fail_file(o, path);
    if (fd >= 0)
        (void)close(fd);
    return CTL_DONE;
}

enum ctl_exit
ctl_fail_secret_file(const struct options *o,
                     const char *what,
                     const char *path,
                     enum status status)
{
    const char *shown = secret_shown_path(path);
    return ctl_fail(o, status == ST_IO ? exit_of_errno(errno) : CTL_FAILED, "%s%s%s: %s",
                    shown == path ? "" : what, shown == path ? "" : " ", shown,
                    text_file_error(status));
}

enum ctl_exit
ctl_check_secret_file(const struct options *o, const char *what, const char *path)
{
    return path == NULL || access(path, R_OK) == 0 ? CTL_DONE
                                                   : ctl_fail_secret_file(o, what, path, ST_IO);
}

enum ctl_exit
ctl_fail_code(const struct options *o, uint16_t code, struct slice reason)
{
    return ctl_fail(o, code == 0 ? CTL_FAILED : exit_of_reply(code),
                    "the queue rejected the request with code %u: %.*s", code, (int)reason.size,
                    (const char *)reason.data);
}

enum ctl_exit
ctl_fail_refused(const struct options *o, const struct json_object *reply)
{
    const struct json_member *m = json_find(reply, "reason");
    uint16_t code = reply_code(reply);
    struct bytes reason = {0};
    if (m != NULL && json_unescape(m->value, &reason) != ST_OK)
        bytes_clear(&reason);
    enum ctl_exit exit = ctl_fail_code(o, code, slice_of(reason.data, reason.size));
    bytes_fini(&reason);
    return exit;
}

enum ctl_exit
ctl_fail_reply(const struct options *o, enum status status, uint16_t close_code, const char *unsure)
{
    enum ctl_exit exit = exit_of_close(close_code);
    if (status == ST_TIMEOUT)
        return ctl_fail(o, CTL_TIMEOUT, "timed out waiting for a reply: %s", unsure);
    return ctl_fail(o, exit, "the server closed the connection (code %u): %s%s%s", close_code,
                    wsclient_close_text(close_code), exit == CTL_REFUSED ? "" : "; ",
                    exit == CTL_REFUSED ? "" : unsure);
}

void
ctl_note_outage(const struct options *o, const char *reason)
{
    if (o->reconnect_secs != 0)
        ctl_note(o, "connection lost: %s; reconnecting for up to %llu s", reason,
                 (unsigned long long)o->reconnect_secs);
}

enum ctl_exit
ctl_fail_outage(const struct options *o, enum ctl_exit code, const char *reason)
{
    if (o->reconnect_secs == 0)
        return ctl_fail(o, code, "connection lost: %s", reason);
    return ctl_fail(o, code, "no connection for %llu s (--reconnect): %s",
                    (unsigned long long)o->reconnect_secs, reason);
}
