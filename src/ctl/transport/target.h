/* Place: where a command goes that does not ask the control socket: to a queue (wss) or
 * to an admin port (https). */
#ifndef HF_CTL_TRANSPORT_TARGET_H
#define HF_CTL_TRANSPORT_TARGET_H

#include "ctl/transport/context.h"
#include "ctl/transport/https.h"

/* The texts are borrowed from options, environment or context; NULL: not given. */
struct target {
    const char *url;
    const char *ca;
    const char *host;
    struct context context; /* empty unless it was looked at */
};

/* Each part is the first that is there of: options, --context, the environment, the
 * context in use. place is all zero before, and its url stays NULL when nothing names
 * one. Anything but CTL_DONE was said. */
enum ctl_exit target_find(const struct options *o, struct target *target) MUST_USE;
void target_fini(struct target *target);
/* Its URLs are well formed, and the authority's file can be read; else it was said. */
enum ctl_exit target_check(const struct options *o,
                           const struct target *target) MUST_USE;
/* Of a place with https URLs. The access key is looked for in the same order. */
enum ctl_exit target_get_https(const struct options *o,
                               const struct target *target,
                               struct https_target *https) MUST_USE;

#endif
