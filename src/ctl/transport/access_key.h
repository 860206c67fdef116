/* Reads an access key. The key comes from a file, a context or the
 * environment, and never from the command line. No message contains the secret. */
#ifndef HF_CTL_TRANSPORT_ACCESS_KEY_H
#define HF_CTL_TRANSPORT_ACCESS_KEY_H

#include "ctl/cli/options.h"

struct admin_key {
    char id[129]; /* Empty if there is no key. */
    char secret[129];
};

/* Parses "ID:SECRET", or the JSON output of 'key create' or 'key rotate', or their text or one of
 * its lines with the secret.
 * Returns false if text has none of these formats. */
bool admin_key_parse(struct slice text, struct admin_key *ret_key) MUST_USE;
/* Reads a key from a file in any format of admin_key_parse(). On failure, prints an
 * error and returns the exit code. */
enum ctl_exit
admin_key_read(const struct options *o, const char *path, struct admin_key *ret_key) MUST_USE;

#endif
