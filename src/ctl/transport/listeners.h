/* Derives the URLs of a cluster's client listeners from the URLs of its admin ports. */
#ifndef HF_CTL_TRANSPORT_LISTENERS_H
#define HF_CTL_TRANSPORT_LISTENERS_H

#include "ctl/cli/options.h"

/* Writes "scheme://HOST:PORT,..." for the nodes in o->state->https that have the listener with the
 * configuration key `key`. The result is empty if none has it. If no node reports its ports, prints
 * an error and returns the exit code. */
enum ctl_exit listeners_find(const struct options *o,
                             const char *key,
                             const char *scheme,
                             char ret_urls[DIAL_URLS_MAX]) MUST_USE;

/* Works like listeners_find(), but writes the URLs that other programs should get. That is the one
 * of the cluster's client-host if it has that key, and otherwise also those of all other members. */
enum ctl_exit listeners_find_for_clients(const struct options *o,
                                         const char *key,
                                         const char *scheme,
                                         char ret_urls[DIAL_URLS_MAX]) MUST_USE;

/* Writes the URLs of o->state->https that clients should get, with those of connected members first.
 * Omits each URL that does not answer and whose host is no member, and prints a note about it. If
 * the access key may not list the members, the URLs are unchanged. */
void listeners_select_nodes(const struct options *o, char ret_urls[DIAL_URLS_MAX]);

#endif
