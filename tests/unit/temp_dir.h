/* Folder: files that a test needs, below a folder of its own (mkdtemp()). */
#ifndef HF_TESTS_UNIT_TEMP_DIR_H
#define HF_TESTS_UNIT_TEMP_DIR_H

#include "base/status.h"

/* A file below root, with all folders on the way. */
void dir_put(const char *root, const char *name, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* With all that is in it. */
void dir_remove(const char *root);

#endif
