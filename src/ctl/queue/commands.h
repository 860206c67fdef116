/* Commands that publish and subscribe, as the table calls them; argv is what follows
 * the noun. Those of administrators are in ctl/queue/admin.h, contexts in context.h. */
#ifndef HF_CTL_QUEUE_COMMANDS_H
#define HF_CTL_QUEUE_COMMANDS_H

#include "ctl/cli/options.h"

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
