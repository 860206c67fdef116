/* Login: where the queue is and who asks, and the login itself. Names and passwords
 * come from a file, a context, the environment or a prompt, never from argv. */
#ifndef HF_CTL_QUEUE_LOGIN_H
#define HF_CTL_QUEUE_LOGIN_H

#include "client/wsclient.h"
#include "ctl/cli/options.h"

/* What the queue said to a login. */
struct login_reply {
    uint16_t code;    /* 0: success, or no reply */
    char session[37]; /* of a subscriber; else empty */
};

/* Where login_connect() goes, in words: "the queue at HOST", "the queue of the context
 * NAME". */
void login_put_place(const struct options *o, struct bytes *out);
/* Connects and logs in; extra is put after the login's fields (",\"capacity\":5" or
 * ""). Address and login are the first that is there of: options, --context, the
 * environment (HOLDFAST_URL, _CA, _HOST, _USERNAME, _PASSWORD), the context in use, a
 * prompt. CTL_DONE, or what to exit with; it was said then. With ret_reply the
 * connection is one that is to last, and is watched (wsclient_watch). */
enum ctl_exit login_connect(const struct options *o,
                            const char *role,
                            const char *extra,
                            struct login_reply *ret_reply,
                            struct wsclient **ret_client) MUST_USE;

#endif
