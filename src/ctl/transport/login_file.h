/* Reads queue credentials from a file. The file contains the output of
 * 'queue create --json' or 'login rotate', or the format that contexts use. */
#ifndef HF_CTL_TRANSPORT_LOGIN_FILE_H
#define HF_CTL_TRANSPORT_LOGIN_FILE_H

#include "ctl/cli/options.h"
#include "ctl/transport/logins.h"

/* Merges a file's credentials into logins, which is empty or a JSON object keyed by
 * role. Roles that the file lacks are preserved. On failure, prints an error and
 * returns the exit code. logins is unchanged in that case. */
enum ctl_exit
login_merge_file(const struct options *o, const char *path, struct bytes *logins) MUST_USE;
/* Reads the credentials for one role from a file. On failure, prints an error and
 * returns the exit code. */
enum ctl_exit login_of_file(const struct options *o,
                            const char *path,
                            const char *role,
                            struct client_login *ret_login) MUST_USE;

#endif
