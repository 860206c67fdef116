/* Config check: what --check-config looks at beyond holdfast.conf itself: addresses and
 * files that it names, as a start would use them. */
#ifndef HF_OFFLINE_CHECK_CONFIG_H
#define HF_OFFLINE_CHECK_CONFIG_H

#include "config/config.h"

/* Says on standard error what is wrong, all of it, or on standard output that the file
 * is good; and as whom it looked: user, or NULL for the node's own, see check_user.h.
 * The process stays that user. What to exit with. */
int config_check(const struct config *c, const char *user);

#endif
