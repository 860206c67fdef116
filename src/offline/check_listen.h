/* Checks whether a node could listen on its configured addresses. */
#ifndef HF_OFFLINE_CHECK_LISTEN_H
#define HF_OFFLINE_CHECK_LISTEN_H

#include "config/config.h"

/* Returns true if all listen addresses are usable. Otherwise prints every error to
 * stderr.
 *
 * It is an error if an address is invalid, does not resolve or does not belong to this
 * machine, or if two listeners need the same port. A port that is in use is not an
 * error, because the node itself is usually running. */
bool config_listen_check(const struct config *c);

#endif
