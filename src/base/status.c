/* The names of the status codes, for logs and test output. */
#include "base/status.h"

static const char *const NAMES[] = {
    [ST_OK] = "ok",
    [ST_AGAIN] = "try again",
    [ST_NOMEM] = "out of memory",
    [ST_INVALID] = "invalid",
    [ST_RANGE] = "out of range",
    [ST_EXISTS] = "already exists",
    [ST_NOTFOUND] = "not found",
    [ST_NOTLEADER] = "not the leader",
    [ST_CLOSED] = "closed",
    [ST_TIMEOUT] = "timed out",
    [ST_DENIED] = "denied",
    [ST_FULL] = "no space left",
    [ST_CORRUPT] = "corrupt",
    [ST_CONFLICT] = "conflict",
    [ST_VERSION] = "unknown version",
    [ST_IO] = "input/output error",
};

const char *
status_name(enum status status)
{
    return (unsigned)status < sizeof NAMES / sizeof NAMES[0] ? NAMES[status] : "unknown status";
}
