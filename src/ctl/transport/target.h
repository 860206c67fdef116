/* Place: where a command goes that does not ask the control socket: to a queue (wss) or
 * to an admin port (https). */
#ifndef HF_CTL_TRANSPORT_TARGET_H
#define HF_CTL_TRANSPORT_TARGET_H

#include "ctl/transport/context.h"
#include "ctl/transport/https.h"

/* The texts are borrowed from options, environment or context; NULL: not given. */
struct place {
    const char *url;
    const char *ca;
    const char *host;
    struct context context; /* empty unless it was looked at */
};

/* Each part is the first that is there of: options, --context, the environment, the
 * context in use. place is all zero before, and its url stays NULL when nothing names
 * one. Anything but CTL_DONE was said. */
enum ctl_exit place_find(const struct options *o, struct place *place) MUST_USE;
void place_fini(struct place *place);
/* Its URLs are well formed, and the authority's file can be read; else it was said. */
enum ctl_exit place_check(const struct options *o, const struct place *place) MUST_USE;
/* Of a place with https URLs. The access key is looked for in the same order. */
enum ctl_exit place_get_https(const struct options *o,
                              const struct place *place,
                              struct https_target *target) MUST_USE;

#endif
