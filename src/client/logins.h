/* Logins: those of a queue as 'queue create' and 'login rotate' print them, for programs
 * or for people. */
#ifndef HF_CLIENT_LOGINS_H
#define HF_CLIENT_LOGINS_H

#include "base/json.h"

#define LOGIN_ROLES 3
const char *login_role(size_t i); /* "publisher", "subscriber", "admin" */

struct client_login {
    char username[129];
    char password[129];
};

/* Reads a file of either form into out, which is empty, as a JSON object. ST_IO: errno
 * says why; ST_INVALID: it has neither form. */
enum status login_read_file(const char *path, struct bytes *out) MUST_USE;
/* text: the JSON of queue create, its "logins" alone, the JSON of login rotate, or one
 * name and password for whatever role. False: there is no such login in it. */
bool login_of_role(struct slice text, const char *role, struct client_login *ret_login);
/* The members that every login request has. */
void login_put(struct json_writer *w,
               const struct client_login *login,
               const char *role,
               bool is_copy);

#endif
