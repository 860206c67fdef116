/* Maps failures to exit codes and error messages for all commands. It covers file
 * errors, error replies, WebSocket close codes and connection failures. */
#ifndef HF_CTL_CLI_EXIT_H
#define HF_CTL_CLI_EXIT_H

#include "base/json/json.h"
#include "ctl/cli/options.h"
#include "rpc/error.h"

/* Maps an errno value to CTL_NOT_FOUND, CTL_DENIED, CTL_EXISTS or CTL_FAILED. */
enum ctl_exit exit_of_errno(int error);
/* Maps an error code from rpc/error.h to an exit code. 0 maps to CTL_DONE. */
enum ctl_exit exit_of_reply(uint16_t code);
/* Returns CTL_REFUSED if a WebSocket close code means that the server rejected the
 * request, and CTL_UNREACHABLE otherwise. */
enum ctl_exit exit_of_close(uint16_t code);
/* Maps the result of connect_any() to an exit code. */
enum ctl_exit exit_of_connect(enum status status);

/* Prints the path and the description of errno, and returns the matching exit code. */
enum ctl_exit ctl_fail_file(const struct options *o, const char *path);
/* Returns CTL_DONE if path is NULL or a readable file. On failure, prints an error and
 * returns the exit code. */
enum ctl_exit ctl_check_file(const struct options *o, const char *path) MUST_USE;
/* Reports the failure `status` of text_file_read() for a file with a secret. If `path` could be the
 * secret itself, the message has `what` instead, such as "--key-file". */
enum ctl_exit ctl_fail_secret_file(const struct options *o,
                                   const char *what,
                                   const char *path,
                                   enum status status);
/* Works like ctl_check_file(), with the message of ctl_fail_secret_file(). */
enum ctl_exit
ctl_check_secret_file(const struct options *o, const char *what, const char *path) MUST_USE;
/* Prints the code and reason from a queue's error reply, and returns the exit code. */
enum ctl_exit ctl_fail_refused(const struct options *o, const struct json_object *reply);

/* Prints a queue's error code with the given reason, and returns the exit code. */
enum ctl_exit ctl_fail_code(const struct options *o, uint16_t code, struct slice reason);
/* Reports that no reply arrived, and returns the exit code. status is ST_TIMEOUT, or
 * else the connection ended with close_code. unsure describes the unknown outcome, such
 * as "the request may have taken effect". */
enum ctl_exit ctl_fail_reply(const struct options *o,
                             enum status status,
                             uint16_t close_code,
                             const char *unsure);
/* Prints that the connection was lost and will be retried. Prints nothing if
 * --reconnect is 0. */
void ctl_note_outage(const struct options *o, const char *reason);

/* Reports that the connection could not be restored within --reconnect seconds, and
 * returns code. */
enum ctl_exit ctl_fail_outage(const struct options *o, enum ctl_exit code, const char *reason);

#endif
