/* Generates and edits the holdfast.conf of a node. "Settings" are the values of --set, which are
 * stored as lines of the form NAME=VALUE. Every text ends with a NUL. */
#ifndef HF_CTL_COMMANDS_SETUP_CONFIG_H
#define HF_CTL_COMMANDS_SETUP_CONFIG_H

#include "ctl/commands/setup/setup_system.h"

#include <limits.h>

#define SETUP_SETTINGS_BYTES 8192
#define SETUP_ETC_DIR        "/etc/holdfast"
#define SETUP_STATE_DIR      "/var/lib/holdfast"

/* Copies the first word of a key's last value in a configuration or in settings to out. The value
 * is empty if the key is missing. */
void setup_config_get(const char *config, const char *key, char out[PATH_MAX]);
/* Returns the port of a listener such as admin-listen under the given settings. */
unsigned setup_config_port(const char *settings, const char *key);
/* Returns a port that the bundle's node needs and that is in use, or 0. */
unsigned setup_config_used_port(const struct bundle *b);

/* Returns true if the bundle's node is the only member. Such a node does not get auto-init, with
 * which it would create a second cluster if it lost its disk after the cluster had grown. */
bool setup_config_is_alone(const struct bundle *b);
/* Appends the configuration of a new node below `root`, which is empty for the systemd service. */
void setup_config_generate(const struct bundle *b, const char *root, struct bytes *out);
/* Appends a copy of config in which `settings` replace the earlier settings. Another line for the
 * same key is a comment for as long as the setting exists. */
void setup_config_apply(const char *config, const char *settings, struct bytes *out);
/* Lets holdfastd check the keys, values and ports of a configuration, and prints any error. If
 * is_here is true, this machine must also have the listen addresses. */
enum ctl_exit
setup_config_check(const struct options *o, const char *config, bool is_here) MUST_USE;

/* Returns the first line that is malformed or sets a key that setup manages itself, or NULL. */
const char *setup_settings_find_invalid(const char *settings);
/* Applies `changes`, which has the form of settings or is NULL, and prints any error. An empty value
 * removes a setting. */
enum ctl_exit setup_settings_update(const struct options *o,
                                    const char *changes,
                                    char settings[SETUP_SETTINGS_BYTES]) MUST_USE;

#endif
