/* Admin key: the access key with which an admin port is asked. It comes from a
 * file, a context or the environment, never from argv, and no message shows the secret. */
#ifndef HF_CTL_TRANSPORT_ACCESS_KEY_H
#define HF_CTL_TRANSPORT_ACCESS_KEY_H

#include "ctl/cli/options.h"

struct admin_key {
    char id[129]; /* empty: there is no key */
    char secret[129];
};

/* text: what 'key create' or 'key rotate' printed, with --json or without, or
 * "ID:SECRET". False: it is none of them. */
bool admin_key_parse(struct slice text, struct admin_key *ret_key) MUST_USE;
/* The same of a file. CTL_DONE; else it was said what is wrong with it. */
enum ctl_exit admin_key_read(const struct options *o,
                             const char *path,
                             struct admin_key *ret_key) MUST_USE;

#endif
