/* Replaces the rows of temporary queues with one line, in the tables of queue list and top. Frameworks
 * create several such queues for each worker, which would hide the application's own queues. */
#ifndef HF_CTL_CLI_FOLDED_H
#define HF_CTL_CLI_FOLDED_H

#include "base/json/json.h"

struct folded {
    uint64_t queues;
    uint64_t messages;
};

/* Counts a row of "queue list" or of the overview and returns true, if it is a temporary queue that
 * has no dead letter and shows no problem. */
bool folded_add(struct folded *f, const struct json_object *row);

/* Appends a newline and the line that replaces the rows, if there are any. */
void folded_describe(const struct folded *f, struct bytes *out);

#endif
