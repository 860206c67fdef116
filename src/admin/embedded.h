/* Provides the console's files and openapi_shared.json, which the embed script compiles
 * into the program. */
#ifndef HF_ADMIN_EMBEDDED_H
#define HF_ADMIN_EMBEDDED_H

#include "base/bytes.h"

struct embedded_file {
    const char *name; /* The base name, or NULL at the end of the table. */
    const char *media_type;
    struct slice content;
};

/* Returns the static table of embedded files. Any thread may call it. */
const struct embedded_file *embedded_files(void);

#endif
