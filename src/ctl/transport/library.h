/* Library: libholdfast as pub and sub use it. It takes them through a failover; here are
 * its options by the command line, and its events and errors in this program's words.
 *
 * Unlike an application, a command does not wait for a queue that is not there when it
 * starts: the first connection is made as for any other command, and handed over. */
#ifndef HF_CTL_TRANSPORT_LIBRARY_H
#define HF_CTL_TRANSPORT_LIBRARY_H

#include "client/holdfast.h"
#include "ctl/cli/options.h"

struct library {
    const struct options *o;
    struct holdfast *client; /* for the caller to close; NULL after a failure */
    _Atomic bool is_broken;  /* it was said that the connection is */
};

/* role: "publisher" or "subscriber". CTL_DONE, or it was said. */
enum ctl_exit
library_open(struct library *l, const struct options *o, const char *role) MUST_USE;
/* Says the error, and returns what to exit with. */
enum ctl_exit library_fail(struct library *l, const struct holdfast_error *error);
/* The same when the command ends while is_broken. */
enum ctl_exit library_fail_outage(struct library *l);

#endif
