/* Lets holdfastd and holdfastctl find each other. Any thread may call the function. */
#ifndef HF_BASE_PROGRAM_H
#define HF_BASE_PROGRAM_H

#include <limits.h>

/* Returns the path of the named program in the installation or build tree of the running one,
 * stored in `buffer`. If it is not there, returns `name`, for a search on PATH. */
const char *program_find(const char *name, char buffer[PATH_MAX]);

#endif
