/* Defines the settings for sign-in through an authenticating proxy (admin/sign_in.h). */
#ifndef HF_CONFIG_SIGN_IN_H
#define HF_CONFIG_SIGN_IN_H

#include "base/bytes.h"

#define SIGN_IN_GROUPS_MAX 64

/* Allows the members of a group to act as an access key. */
struct sign_in_group {
    struct slice name;
    struct slice key;
};

struct sign_in_config {
    struct slice proxy_key; /* The id of the proxy's access key. Empty if sign-in is off. */
    size_t group_count;
    struct sign_in_group groups[SIGN_IN_GROUPS_MAX];
};

/* Parses the values of sign-in-key and sign-in-groups, which ret_config borrows. Both are empty if
 * sign-in is off. Returns a static error text, or NULL on success. */
const char *
sign_in_config_parse(const char *key, const char *groups, struct sign_in_config *ret_config);

#endif
