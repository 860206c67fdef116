/* Formats records and RPC messages as transcript lines.
 *
 * Message ids become #1, #2 and so on, and session ids become S1, S2 and so on, in the
 * order of first appearance. A transcript therefore does not depend on actual ids. */
#ifndef HF_TESTS_TRACE_SHOW_H
#define HF_TESTS_TRACE_SHOW_H

#include "broker/broker.h"

#define NAMES_MAX 4096

struct names {
    struct uuid ids[NAMES_MAX];
    size_t count;
    char prefix;
};

struct show {
    struct names messages;
    struct names sessions;
    struct bytes *out; /* The output buffer, which the caller owns. */
};

void show_init(struct show *show, struct bytes *out);
/* Returns the name of an id, and assigns one if necessary. The result is valid for the
 * next three calls. */
const char *name_of(struct names *names, const struct uuid *id);
/* Looks up a name such as "#3" or "S1". Returns false if it is unknown. */
bool name_find(const struct names *names, const char *name, struct uuid *ret_id);

/* Prints "> entry written" or "> entry synced", and one line per record. */
void show_entry(struct show *show, struct slice entry);
void show_rpc(struct show *show, const struct rpc_msg *rpc);

#endif
