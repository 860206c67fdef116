/* Login file: the logins of a queue as 'queue create' and 'login rotate' print them, for
 * programs or for people, and as a context keeps them. */
#ifndef HF_CTL_TRANSPORT_LOGIN_FILE_H
#define HF_CTL_TRANSPORT_LOGIN_FILE_H

#include "client/logins.h"
#include "ctl/cli/options.h"

/* Puts the logins of a file into logins (as under "logins", or empty): those of the
 * other roles stay. On a failure, which was said, all stay. */
enum ctl_exit login_merge_file(const struct options *o,
                               const char *path,
                               struct bytes *logins) MUST_USE;
/* The login of a role in a file. CTL_DONE; else it was said what is wrong with it. */
enum ctl_exit login_of_file(const struct options *o,
                            const char *path,
                            const char *role,
                            struct client_login *ret_login) MUST_USE;

#endif
