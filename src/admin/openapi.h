/* Generates the OpenAPI document of the admin API. */
#ifndef HF_ADMIN_OPENAPI_H
#define HF_ADMIN_OPENAPI_H

#include "base/bytes.h"

/* Appends the document to out. It is openapi_shared.json with one more path for each
 * command in command/commands.def. Any thread may call this function. */
void openapi_write(struct bytes *out);

#endif
