/* Checks whether a node could listen on its configured addresses. */
#ifndef HF_OFFLINE_CHECK_LISTEN_H
#define HF_OFFLINE_CHECK_LISTEN_H

#include "config/config.h"

enum listen_check {
    /* Checks what is the same on every machine: each address is valid, and no two listeners need
     * the same port. */
    LISTEN_CHECK_VALUES,
    /* Also checks that each address resolves and belongs to this machine. A port that is in use is
     * no error, because the node itself is usually running. */
    LISTEN_CHECK_MACHINE,
};

/* Returns true if all listen addresses pass the check. Otherwise writes every error to the empty
 * buffer `errors`, as one line without a newline. */
bool config_listen_check(const struct config *c, enum listen_check extent, struct bytes *errors);

#endif
