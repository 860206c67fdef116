/* Connects `holdfastctl migrate` to the cluster that the options select, with the admin commands
 * `migrate check` and `migrate write`. `b` is the other broker, whose virtual host the names are in.
 * On failure, a function prints an error and returns the exit code. */
#ifndef HF_CTL_COMMANDS_MIGRATE_CLUSTER_SIDE_H
#define HF_CTL_COMMANDS_MIGRATE_CLUSTER_SIDE_H

#include "ctl/commands/migrate/side.h"

/* Checks that the cluster allows a migration, and returns its id. Waits while it has no leader. */
enum ctl_exit cluster_side_identify(const struct options *o,
                                    const struct foreign_broker *b,
                                    char ret_id[FOREIGN_TEXT_BYTES]) MUST_USE;

/* Creates a target, which its close_cb frees. */
enum ctl_exit cluster_target_open(const struct options *o,
                                  const struct foreign_broker *b,
                                  struct migrate_target **ret_target) MUST_USE;

/* Completes the counts of a source that is this cluster, whose protocol does not show all messages.
 * Sets `pending` and `dead` of each queue. Returns CTL_NO_LEADER silently if the cluster is unavailable. */
enum ctl_exit cluster_side_count(const struct options *o,
                                 const struct foreign_broker *b,
                                 struct migrate_queues *queues) MUST_USE;

#endif
