/* Exit: what to exit with, once for all commands, and how a failure is said: by errno of a
 * file, code of a queue's reply, close code, and what became of a connection. */
#ifndef HF_CTL_CLI_EXIT_H
#define HF_CTL_CLI_EXIT_H

#include "base/json.h"
#include "ctl/cli/options.h"
#include "rpc/error.h"

/* Not there: CTL_NOT_FOUND; no right: CTL_DENIED; there already: CTL_EXISTS; else
 * CTL_FAILED. */
enum ctl_exit exit_of_errno(int error);
/* code: of rpc/error.h, or 0. */
enum ctl_exit exit_of_reply(uint16_t code);
/* A close code that says what was wrong is a refusal; without one, or with another, the
 * connection broke. */
enum ctl_exit exit_of_close(uint16_t code);
/* What connect_any() returned. */
enum ctl_exit exit_of_connect(enum status status);

/* "path: why" of errno; returns its exit code. */
enum ctl_exit ctl_fail_file(const struct options *o, const char *path);
/* CTL_DONE when the file is there and can be read; else it was said. NULL is fine. */
enum ctl_exit ctl_check_file(const struct options *o, const char *path) MUST_USE;
/* The queue refused, and its reply says why. */
enum ctl_exit ctl_fail_refused(const struct options *o,
                               const struct json_object *reply);
enum ctl_exit
ctl_fail_code(const struct options *o, uint16_t code, struct slice reason);
/* No reply came: status is ST_TIMEOUT or that of a connection that ended with
 * close_code. unsure: what is not known now ("it may have been done"). */
enum ctl_exit ctl_fail_reply(const struct options *o,
                             enum status status,
                             uint16_t close_code,
                             const char *unsure);
/* Of commands with --reconnect: a connection broke; and none could be made in time. */
void ctl_note_outage(const struct options *o, const char *reason);
enum ctl_exit
ctl_fail_outage(const struct options *o, enum ctl_exit code, const char *reason);

#endif
