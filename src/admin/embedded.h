/* Embedded: the console's files and openapi.json, as the script embed has compiled them in. */
#ifndef HF_ADMIN_EMBEDDED_H
#define HF_ADMIN_EMBEDDED_H

#include "base/bytes.h"

struct embedded_file {
    const char *name; /* without its folder; NULL ends the table */
    const char *media_type;
    struct slice content;
};

const struct embedded_file *embedded_files(void);

#endif
