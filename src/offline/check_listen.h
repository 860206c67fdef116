/* Config listen: whether a node could listen where its configuration says. */
#ifndef HF_OFFLINE_CHECK_LISTEN_H
#define HF_OFFLINE_CHECK_LISTEN_H

#include "config/config.h"

/* Says on standard error what is wrong, all of it: what is no address, or none of this
 * machine, two listeners that would need the same port, an address for the other nodes
 * that leads nowhere. That a port is in use is not: by the node that runs, as a rule.
 */
bool config_listen_check(const struct config *c);

#endif
