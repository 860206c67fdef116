/* Declarations that the files of "queue move" share. */
#ifndef HF_CTL_COMMANDS_MOVE_H
#define HF_CTL_COMMANDS_MOVE_H

#include "ctl/transport/socket.h"

/* The source or the target of a move. */
struct move_cluster {
    const char *role; /* "source" or "target", for error messages. */
    struct options options;
    struct https_target *https; /* Borrowed. NULL if the control socket is used. */
    bool has_replied;
};

/* Sends the NULL-terminated argv to the cluster, and retries during an outage. *reply must be
 * zeroed or hold an earlier reply, and the caller releases it with control_reply_fini() in every
 * case. Returns CTL_DONE if the exit code of the reply is CTL_DONE or `tolerated`. Otherwise prints
 * an error and returns the exit code. */
enum ctl_exit move_request(struct move_cluster *c,
                           const char *const *argv,
                           enum ctl_exit tolerated,
                           struct control_reply *reply) MUST_USE;
/* Checks that the target cluster has the source cluster's access keys whose ids are in
 * the JSON array `ids`. `--keys copy` copies the missing keys, and `--keys ignore`
 * skips the check. If is_check is true, only reports the results and copies nothing. On
 * failure, prints an error and returns the exit code. */
enum ctl_exit move_keys(const struct options *o,
                        struct move_cluster *source,
                        struct move_cluster *target,
                        struct slice ids,
                        bool is_check) MUST_USE;

#endif
