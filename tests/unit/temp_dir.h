/* Creates and removes test files below a temporary directory, which the test creates
 * with mkdtemp(). */
#ifndef HF_TESTS_UNIT_TEMP_DIR_H
#define HF_TESTS_UNIT_TEMP_DIR_H

#include "base/status.h"

/* Writes formatted text to the file root/name and creates any missing parent
 * directories. */
void dir_put(const char *root, const char *name, const char *format, ...) PRINTF_LIKE(3, 4);

/* Removes root and all its contents. */
void dir_remove(const char *root);

#endif
