/* The command handlers that table.c refers to. Each receives the arguments after the
 * noun and verb, prints its result or error, and returns the exit code. Commands that
 * are simply passed to a node need no handler. Further handlers are in admin.h and
 * ctl/transport/context.h. */
#ifndef HF_CTL_COMMANDS_COMMANDS_H
#define HF_CTL_COMMANDS_COMMANDS_H

#include "ctl/cli/options.h"

/* Prints the cluster's current problems. */
enum ctl_exit ctl_problems(const struct options *o, int argc, char **argv);

/* Displays nodes and queues, and refreshes them periodically. */
enum ctl_exit ctl_top(const struct options *o, int argc, char **argv);

/* Lists the cluster's members. */
enum ctl_exit ctl_cluster_members(const struct options *o, int argc, char **argv);

/* Lists consumer sessions. */
enum ctl_exit ctl_session_list(const struct options *o, int argc, char **argv);

/* Lists the usernames of queues. */
enum ctl_exit ctl_login_list(const struct options *o, int argc, char **argv);

/* Lists access keys. */
enum ctl_exit ctl_key_list(const struct options *o, int argc, char **argv);

/* Lists queues. */
enum ctl_exit ctl_queue_list(const struct options *o, int argc, char **argv);

/* Lists topics. */
enum ctl_exit ctl_topic_list(const struct options *o, int argc, char **argv);

/* Lists subscriptions. */
enum ctl_exit ctl_subscription_list(const struct options *o, int argc, char **argv);

/* Lists recent replays. */
enum ctl_exit ctl_replay_list(const struct options *o, int argc, char **argv);

/* Starts a replay and waits for it, unless --no-wait is given. */
enum ctl_exit ctl_replay_start(const struct options *o, int argc, char **argv);

/* Waits for a replay to end. */
enum ctl_exit ctl_replay_watch(const struct options *o, int argc, char **argv);

/* Lists recent tasks. */
enum ctl_exit ctl_task_list(const struct options *o, int argc, char **argv);

/* Runs dlq redrive and waits for its task, unless --no-wait is given. */
enum ctl_exit ctl_task_redrive(const struct options *o, int argc, char **argv);

/* Runs msg move and waits for its task, unless --no-wait is given. */
enum ctl_exit ctl_task_move(const struct options *o, int argc, char **argv);

/* Waits for a task to end. */
enum ctl_exit ctl_task_watch(const struct options *o, int argc, char **argv);

/* Creates a data directory with holdfastd. */
enum ctl_exit ctl_data_init(const struct options *o, int argc, char **argv);

/* Checks a stopped node's data directory with holdfastd. */
enum ctl_exit ctl_data_check(const struct options *o, int argc, char **argv);

/* Repairs a stopped node's data directory with holdfastd. */
enum ctl_exit ctl_data_repair(const struct options *o, int argc, char **argv);

/* Runs holdfastd to skip a log record that cannot be applied. */
enum ctl_exit ctl_data_skip_record(const struct options *o, int argc, char **argv);

/* Adds a node and waits until it is a voter. */
enum ctl_exit ctl_cluster_add(const struct options *o, int argc, char **argv);

/* Removes a node from the cluster. */
enum ctl_exit ctl_cluster_remove(const struct options *o, int argc, char **argv);

/* Replaces a member with a new node. */
enum ctl_exit ctl_cluster_replace(const struct options *o, int argc, char **argv);

/* Creates an invitation for a new node, optionally with a certificate. */
enum ctl_exit ctl_cluster_invite(const struct options *o, int argc, char **argv);

/* Creates a joining node's data directory with holdfastd. */
enum ctl_exit ctl_cluster_join(const struct options *o, int argc, char **argv);

/* Runs holdfastd to make this node the only member after a loss of quorum. */
enum ctl_exit ctl_cluster_recover(const struct options *o, int argc, char **argv);

/* Downloads and verifies a backup. */
enum ctl_exit ctl_backup(const struct options *o, int argc, char **argv);

/* Verifies a backup file with holdfastd. */
enum ctl_exit ctl_backup_verify(const struct options *o, int argc, char **argv);

/* Creates a data directory from a backup with holdfastd. */
enum ctl_exit ctl_restore(const struct options *o, int argc, char **argv);

/* Creates a certificate authority. */
enum ctl_exit ctl_cert_ca(const struct options *o, int argc, char **argv);

/* Creates a node certificate for peer links. */
enum ctl_exit ctl_cert_node(const struct options *o, int argc, char **argv);

/* Creates a server certificate for client listeners. */
enum ctl_exit ctl_cert_server(const struct options *o, int argc, char **argv);

/* Describes the certificates in a file. */
enum ctl_exit ctl_cert_show(const struct options *o, int argc, char **argv);

/* Publishes the argument, or each line of standard input. */

enum ctl_exit ctl_pub(const struct options *o, int argc, char **argv);

/* Prints and acknowledges messages. */
enum ctl_exit ctl_sub(const struct options *o, int argc, char **argv);

/* Measures throughput and latency. */
enum ctl_exit ctl_bench(const struct options *o, int argc, char **argv);

/* Appends an admin request called cmd that publishes body with the message options in
 * o. body must be valid UTF-8 unless --binary is set. */
void publish_text(const struct options *o,
                  const char *cmd,
                  struct slice body,
                  struct bytes *out);

#endif
