/* Fetches the pages of a list (admin/page.h) and joins them into one reply. */
#ifndef HF_CTL_TRANSPORT_PAGES_H
#define HF_CTL_TRANSPORT_PAGES_H

#include "command/table.h"
#include "ctl/transport/socket.h"

/* Sends one request, with the results of control_request(). */
typedef enum ctl_exit
pages_request_cb(const struct options *o, const char *const *argv, struct control_reply *ret_reply);

/* Implements control_request() for the paged command c. The reply has all rows, or the first
 * --count rows, and the other members of the last page. If any page fails, the result is that
 * failure and has no rows. */
enum ctl_exit pages_request(const struct options *o,
                            const struct command_def *c,
                            pages_request_cb *request_cb,
                            struct control_reply *ret_reply) MUST_USE;

#endif
