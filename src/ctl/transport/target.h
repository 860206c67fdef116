/* Resolves the remote target of a command, which is a queue (wss) or an admin port
 * (https). */
#ifndef HF_CTL_TRANSPORT_TARGET_H
#define HF_CTL_TRANSPORT_TARGET_H

#include "ctl/transport/context.h"
#include "ctl/transport/https.h"

/* The strings are borrowed from the options, the environment or the context, and are
 * NULL if they are not set. */
struct target {
    const char *url;
    /* Where `url` comes from, for errors. The name of a context must follow "the context ". */
    const char *url_source;
    const char *ca;
    const char *host;
    struct context context; /* Empty unless a context was loaded. */
};

/* Fills in each field from the first source that has it: the options, --context, the
 * environment, or the current context. target must be zeroed on entry. Its url remains
 * NULL if no source has one. On failure, prints an error and returns the exit code. */
enum ctl_exit target_find(const struct options *o, struct target *target) MUST_USE;

/* Replaces the target's URLs with HOLDFAST_ADMIN_URL, if that variable is set and the
 * options name no other target. */
void target_prefer_admin_port(const struct options *o, struct target *target);
/* Releases the target's context and wipes its secrets. */
void target_fini(struct target *target);
/* Checks that the URLs are well formed and the CA file is readable. On failure, prints
 * an error and returns the exit code. */
enum ctl_exit target_check(const struct options *o, const struct target *target) MUST_USE;
/* Returns true if the target's context or the environment has an access key. */
bool target_has_key(const struct target *target);
/* Finds the access key in the same order as target_find(). On failure, prints an error
 * and returns the exit code. */
enum ctl_exit target_find_key(const struct options *o,
                              const struct target *target,
                              struct admin_key *ret_key) MUST_USE;
/* Fills in https for a target with https URLs. The access key is searched for in the
 * same order as in target_find(). On failure, prints an error and returns the exit
 * code. */
enum ctl_exit target_get_https(const struct options *o,
                               const struct target *target,
                               struct https_target *https) MUST_USE;

#endif
