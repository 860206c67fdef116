/* The error message for a format version that this program does not support. */
#include "queue/record/format_version.h"

#include <stdio.h>

_Static_assert(FORMAT_VERSION_CURRENT <= UINT8_MAX, "headers store the version in one byte");

void
format_version_describe_unsupported(unsigned version, char ret_text[FORMAT_VERSION_TEXT_BYTES])
{
    (void)snprintf(ret_text, FORMAT_VERSION_TEXT_BYTES,
                   "the data has format version %u, but this program supports only "
                   "versions up to %u: run a newer version of holdfastd on this node",
                   version, FORMAT_VERSION_CURRENT);
}
