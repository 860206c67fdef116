/* Returns the version from base/built.h, which make generates in the build directory.
 * Only this file has to be recompiled when the version changes. */
#include "base/version.h"

#include "base/built.h"

const char *
version_text(void)
{
    return BUILD_VERSION;
}
