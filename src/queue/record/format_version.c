/* The error message for a format version that this program does not support. */
#include "queue/record/format_version.h"

#include <stdio.h>

/* Every release must replay a log from the same empty state, so state_new() always uses
 * the first version. A new cluster starts at the current version only because the two
 * are equal. */
_Static_assert(FORMAT_VERSION_CURRENT == FORMAT_VERSION_FIRST,
               "make the first leader of a new cluster log FORMAT_VERSION_CURRENT");

void
format_version_describe_unsupported(unsigned version, char ret_text[FORMAT_VERSION_TEXT_BYTES])
{
    (void)snprintf(ret_text, FORMAT_VERSION_TEXT_BYTES,
                   "the data has format version %u, but this program supports only "
                   "versions up to %u: run a newer version of holdfastd on this node",
                   version, FORMAT_VERSION_CURRENT);
}
