/* Reads the attributes of a message from the options of a command. Any thread. */
#ifndef HF_COMMAND_ATTRIBUTES_H
#define HF_COMMAND_ATTRIBUTES_H

#include "command/options.h"

#define OPTIONS_ATTRIBUTES_MAX 1000

/* Appends a JSON object with the attributes of the option "attributes", or of the JSON object
 * `current` if that option is absent. Each --attribute then adds or replaces one. The names are
 * sorted, so equal attributes give equal texts. Appends nothing if there is no attribute.
 *
 * `current` may be empty. On failure, writes a message to ret_error and returns false. */
bool options_put_attributes(const struct options *o,
                            struct slice current,
                            struct bytes *out,
                            char ret_error[OPTIONS_ERROR_BYTES]) MUST_USE;

#endif
