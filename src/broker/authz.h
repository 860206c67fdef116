/* Rights of administrators. One who has logged in with an access key has the key's rights,
 * for as long as that secret is good: it is looked at anew for each request. A queue's
 * own login may publish, inspect and manage there, and nowhere else. */
#ifndef HF_BROKER_AUTHZ_H
#define HF_BROKER_AUTHZ_H

#include "rpc/access.h"
#include "rpc/rpc.h"

struct broker;
struct client;
struct login_secret;

/* Whether a login is an administrator's with the id and a secret of an access key; the
 * client then keeps both. */
bool authz_check_key(const struct broker *b,
                     struct client *c,
                     const struct login_fields *login);
/* What the client may do now, as a key without secrets. That of a queue's login has no
 * id. */
void authz_permissions_of(const struct broker *b,
                          const struct client *c,
                          struct access_key *ret_key);
/* Tells a login from the one before and after it; never 0. */
uint64_t authz_login_fingerprint(const struct login_secret *login);
/* Who it is, for the audit log. */
void authz_actor(const struct client *c, struct actor *ret_actor);
/* One of them is enough. */
uint8_t authz_needed_for(enum admin_command command);
/* Whether it may give this command to its own queue. */
bool
authz_allow(const struct broker *b, const struct client *c, enum admin_command command);

#endif
