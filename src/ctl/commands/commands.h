/* Commands for those who run nodes, as the table calls them; argv is what follows noun
 * and verb. What a node does by itself when it is told so has no function here. */
#ifndef HF_CTL_COMMANDS_COMMANDS_H
#define HF_CTL_COMMANDS_COMMANDS_H

#include "ctl/cli/options.h"

enum ctl_exit ctl_problems(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_top(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_members(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_session_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_login_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_key_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_queue_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_topic_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_subscription_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_replay_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_replay_start(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_replay_watch(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_task_list(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_task_redrive(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_task_move(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_task_watch(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_data_init(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_data_check(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_data_repair(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_data_skip_record(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_add(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_remove(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_replace(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_invite(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_join(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cluster_recover(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_backup(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_backup_verify(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_restore(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cert_ca(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cert_node(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cert_server(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_cert_show(const struct options *o, int argc, char **argv);

/* Commands that publish and subscribe, as the table calls them; argv is what follows
 * the noun. Those of administrators are in ctl/commands/admin.h, contexts in context.h. */

enum ctl_exit ctl_pub(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_sub(const struct options *o, int argc, char **argv);
enum ctl_exit ctl_bench(const struct options *o, int argc, char **argv);

/* Appends a publish request made of options; cmd: the administrator's command.
 * Without --binary body must be valid UTF-8. */
void publish_text(const struct options *o,
                  const char *cmd,
                  struct slice body,
                  struct bytes *out);

#endif
