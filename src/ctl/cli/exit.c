/* Exit: a table of close codes; all other kinds are few. */
#include "ctl/cli/exit.h"

#include "base/text.h"
#include "ctl/cli/answer.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static const struct {
    uint16_t code;
    enum ctl_exit exit;
    const char *text;
} CLOSES[] = {
    {1002, CTL_REFUSED, "what it got was no WebSocket"},
    {1007, CTL_REFUSED, "the message is no UTF-8 text"},
    {1008, CTL_REFUSED,
     "the message did not come whole in time (message-timeout-secs)"},
    {1009, CTL_REFUSED, "the message is too long for the queue (max-ws-msg-len)"},
    {1011, CTL_REFUSED, "it could not put the message together"},
    {1000, CTL_UNREACHABLE, "it ended the session"},
    {1005, CTL_UNREACHABLE, "it said nothing"},
    {1006, CTL_UNREACHABLE, "the leader changed, or the node stopped"},
};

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
    if (code == FAILURE_ARGUMENT || code == FAILURE_NAME ||
        code == FAILURE_TOPIC_FILTER)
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
    case FAILURE_KIND_OPERATOR:
    case FAILURE_KIND_DONE:
        break;
    }
    return CTL_REFUSED;
}

enum ctl_exit
exit_of_close(uint16_t code)
{
    for (size_t i = 0; i < sizeof CLOSES / sizeof CLOSES[0]; i++)
        if (CLOSES[i].code == code)
            return CLOSES[i].exit;
    return CTL_UNREACHABLE;
}

const char *
exit_close_text(uint16_t code)
{
    for (size_t i = 0; i < sizeof CLOSES / sizeof CLOSES[0]; i++)
        if (CLOSES[i].code == code)
            return CLOSES[i].text;
    return "it did not say why";
}

enum ctl_exit
exit_of_connect(enum status status)
{
    switch ((unsigned)status) {
    case ST_OK:
        return CTL_DONE;
    case ST_CORRUPT: /* the authority's file */
        return CTL_FAILED;
    case ST_NOTLEADER: /* taken, and ended before a word was said */
        return CTL_NO_LEADER;
    case ST_DENIED: /* an answer, but no WebSocket */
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
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (path != NULL && fd < 0)
        return ctl_fail_file(o, path);
    if (fd >= 0)
        (void)close(fd);
    return CTL_DONE;
}

enum ctl_exit
ctl_fail_refused(const struct options *o, const struct json_object *reply)
{
    const struct json_member *m = json_find(reply, "reason");
    uint16_t code = answer_code(reply);
    struct bytes reason = {0};
    if (m != NULL && json_unescape(m->value, &reason) != ST_OK)
        bytes_clear(&reason);
    enum ctl_exit exit = code == 0 ? CTL_FAILED : exit_of_reply(code);
    (void)ctl_fail(o, exit, "the queue refused with code %u: %.*s", code,
                   (int)reason.size, (const char *)reason.data);
    bytes_fini(&reason);
    return exit;
}

enum ctl_exit
ctl_fail_reply(const struct options *o,
               enum status status,
               uint16_t close_code,
               const char *unsure)
{
    enum ctl_exit exit = exit_of_close(close_code);
    if (status == ST_TIMEOUT)
        return ctl_fail(o, CTL_TIMEOUT, "no answer in time: %s", unsure);
    return ctl_fail(o, exit, "the server closed the connection (code %u): %s%s%s",
                    close_code, exit_close_text(close_code),
                    exit == CTL_REFUSED ? "" : "; ", exit == CTL_REFUSED ? "" : unsure);
}
