/* Connects pub, sub and forward to libholdfast, which handles failovers for them. This module
 * derives the library's options from the command line and reports its events and
 * errors.
 *
 * Unlike an application, a command must fail immediately if the queue is unreachable at
 * startup. The first connection is therefore opened as for any other command, and then
 * passed to the library. */
#ifndef HF_CTL_TRANSPORT_LIBRARY_H
#define HF_CTL_TRANSPORT_LIBRARY_H

#include "client/holdfast.h"
#include "ctl/cli/options.h"

struct library {
    const struct options *o;
    /* The client, which the caller closes. NULL if opening failed. */
    struct holdfast *client;
    bool is_service;        /* See library_open_service(). */
    _Atomic bool is_broken; /* True while a reported outage continues. */
};

/* Connects and creates a client for role, which is "publisher" or "subscriber". On
 * failure, prints an error and returns the exit code. */
enum ctl_exit library_open(struct library *l, const struct options *o, const char *role) MUST_USE;
/* Works like library_open() for a consumer that runs unattended. Like an application, it waits for
 * the cluster without limit, also at the start, and gives its handlers the library's grace period. */
enum ctl_exit library_open_service(struct library *l, const struct options *o) MUST_USE;
/* Returns the queue's ack-timeout-secs at the consumer's last login, or 0 if it has no limit. */
uint64_t library_ack_timeout_secs(struct holdfast_consumer *consumer);
/* Prints a library error and returns the exit code. */
enum ctl_exit library_fail(struct library *l, const struct holdfast_error *error);
/* Reports that the command ended during an outage, and returns the exit code. */
enum ctl_exit library_fail_outage(struct library *l);
/* Discards the library's log, because the listener callback gets the same events. */
holdfast_log_cb library_discard_log_cb;

#endif
