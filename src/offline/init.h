/* Creates a node's data directory for a new cluster. */
#ifndef HF_OFFLINE_INIT_H
#define HF_OFFLINE_INIT_H

#include "config/config.h"

/* Creates the data directory. Prints the result to stdout or an error to stderr.
 * Returns the exit code: 0 for success, 1 for a failure, and 5 if the directory already
 * contains data or the cluster exists. */
int init_data(const struct config *c, bool is_json);
/* Prints a line or a JSON document that reports the new data directory. The last
 * argument describes its purpose, such as "a new cluster". */
void init_print_result(const struct config *c, bool is_json, const char *what);

#endif
