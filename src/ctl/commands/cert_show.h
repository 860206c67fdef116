/* Describes certificates for cert show and for the commands that create them. */
#ifndef HF_CTL_COMMANDS_CERT_SHOW_H
#define HF_CTL_COMMANDS_CERT_SHOW_H

#include "base/json/json.h"

/* Describes up to 32 certificates in a PEM string. Writes a JSON array called key to w,
 * and appends readable lines to text. Returns the number of certificates described. */
size_t cert_describe(const char *pem, const char *key, struct json_writer *w, struct bytes *text);

#endif
