/* Reads queue credentials from the output of 'queue create --json' or 'login rotate'. */
#ifndef HF_CTL_TRANSPORT_LOGINS_H
#define HF_CTL_TRANSPORT_LOGINS_H

#include "client/client.h"

#define LOGIN_ROLES 3

/* Returns "publisher", "subscriber" or "admin" for i from 0 to LOGIN_ROLES - 1. */
const char *login_role(size_t i);

/* Reads a credentials file in either format into the empty buffer out, as a JSON
 * object. Returns the errors of text_file_read(), or ST_NOTFOUND if the format is not
 * recognized. */
enum status login_read_file(const char *path, struct bytes *out) MUST_USE;
/* Extracts the credentials of a role, or returns false if there are none. text may
 * be the JSON output of 'queue create', its "logins" member, the JSON output of
 * 'login rotate', or an object with only a username and a password, which applies to
 * any role. */
bool login_of_role(struct slice text, const char *role, struct client_login *ret_login);

#endif
