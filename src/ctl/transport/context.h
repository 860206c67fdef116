/* Manages contexts. A context is a named connection profile with a queue's URL
 * or an admin port's URL, and with credentials or an access key. It is stored in
 * ~/.config/holdfast/contexts/NAME.json, which only its owner may read. */
#ifndef HF_CTL_TRANSPORT_CONTEXT_H
#define HF_CTL_TRANSPORT_CONTEXT_H

#include "client/dial.h"
#include "ctl/cli/options.h"
#include "ctl/transport/access_key.h"

/* A loaded context. Strings that are not set are empty. */
struct context {
    char name[65];
    char url[DIAL_URLS_MAX]; /* One or more comma-separated URLs. */
    char ca[1024];
    char host[256];
    struct bytes logins; /* The raw JSON {"publisher":{...},...}, or empty. */
    struct admin_key key;
};

void context_fini(struct context *c); /* Wipes the secrets and frees the credentials. */
/* Loads the named context, or the current one if name is NULL. Returns CTL_NOT_FOUND
 * silently if there is no current context. Prints an error for any other failure. The
 * caller releases the result with context_fini(). */
enum ctl_exit
context_load(const struct options *o, const char *name, struct context *ret_context) MUST_USE;

/* Creates or replaces the context c->name. On failure, prints an error and returns the
 * exit code. */
enum ctl_exit context_save(const struct options *o, const struct context *c) MUST_USE;
/* Makes the saved context with this name the current one. On failure, prints an error and
 * returns the exit code. */
enum ctl_exit context_select(const struct options *o, const char *name) MUST_USE;

/* Stores new_key in every saved context that has old_key and one of these URLs. Other URLs can belong
 * to another cluster with the same key, such as a restored copy. Prints a note for each context with
 * old_key. If one cannot be saved, prints an error and returns the exit code. */
enum ctl_exit context_replace_key(const struct options *o,
                                  const char *urls,
                                  const struct admin_key *old_key,
                                  const struct admin_key *new_key) MUST_USE;

/* Returns true if name is a valid name for a context. */
bool context_is_name(const char *name);
/* Returns true if a context with this name is saved. */
bool context_exists(const char *name);
/* Returns true if a current context is selected. */
bool context_is_in_use(void);
/* Validates comma-separated URLs of queues or admin ports. Prints an error and returns
 * CTL_USAGE if any is invalid. */
enum ctl_exit context_check_urls(const struct options *o, const char *urls) MUST_USE;
/* Prints an error and returns CTL_USAGE if --login-file is combined with https URLs or
 * with --key-file, or if --key-file has no URLs. urls may be NULL. */
enum ctl_exit context_check_secret(const struct options *o, const char *urls) MUST_USE;

#endif
