/* Login: where the queue is and who asks, and the login itself. Names and passwords
 * come from a file, a context, the environment or a prompt, never from argv. */
#ifndef HF_CTL_TRANSPORT_LOGIN_H
#define HF_CTL_TRANSPORT_LOGIN_H

#include "client/logins.h"
#include "client/wsclient.h"
#include "ctl/transport/target.h"

/* Where the queue is and who asks. */
struct login_target {
    const char *role;
    struct target target;
    struct client_login login;
    size_t next_address; /* the address that answered */
};

/* Where login_connect() goes, in words: "the queue at HOST", "the queue of the context
 * NAME". */
void login_put_target(const struct options *o, struct bytes *out);
/* Connects and logs in; extra is put after the login's fields (",\"capacity\":5" or
 * ""). Address and login are the first that is there of: options, --context, the
 * environment (HOLDFAST_URL, _CA, _HOST, _USERNAME, _PASSWORD), the context in use, a
 * prompt. CTL_DONE, or what to exit with; it was said then. */
enum ctl_exit login_connect(const struct options *o,
                            const char *role,
                            const char *extra,
                            struct wsclient **ret_client) MUST_USE;
/* The same up to the login, which is found but not sent. Of t only the role is set
 * before; login_target_fini() is due in any case. */
enum ctl_exit login_reach(const struct options *o,
                          struct login_target *t,
                          struct wsclient **ret_client) MUST_USE;
void login_target_fini(struct login_target *t);

#endif
