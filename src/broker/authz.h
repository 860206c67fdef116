/* Checks the permissions of WebSocket clients.
 *
 * A client that logged in with an access key has that key's permissions while its
 * secret is valid. An administrator's key is checked again for every request. The
 * requests of publishers and subscribers are not checked. Instead, authz_enforce()
 * closes their connections when the key no longer allows their role.
 *
 * An administrator that logged in with queue credentials may publish to, inspect and
 * manage only that queue. */
#ifndef HF_BROKER_AUTHZ_H
#define HF_BROKER_AUTHZ_H

#include "rpc/access.h"
#include "rpc/rpc.h"

struct broker;
struct client;
struct login_secret;

/* Returns true if the login has the id and a valid secret of an access
 * key. In that case, stores the key's number and a copy of the credentials in the client. */
bool
authz_check_key(struct broker *b, struct client *c, const struct login_fields *login);
/* Stores the client's current permissions in ret_key, in the form of an access key
 * without secrets. If the client logged in with queue credentials, that key has no
 * id. */
void authz_permissions_of(const struct broker *b,
                          const struct client *c,
                          struct access_key *ret_key);
/* Returns a nonzero fingerprint of a queue's credentials, which changes whenever they
 * are replaced. A new leader uses it to check that a client's login is still valid. */
uint64_t authz_login_fingerprint(const struct login_secret *login);
/* Stores the client's identity for the audit log in *ret_actor. */
void authz_actor(const struct client *c, struct actor *ret_actor);
/* Returns a mask of permissions, any one of which allows the command. */
uint8_t authz_needed_for(enum admin_command command);
/* Returns true if the client may run the command on the queue that it logged in to. */
bool
authz_allow(const struct broker *b, const struct client *c, enum admin_command command);
/* Returns true if the client may have its role on its queue. An access key needs the
 * publish permission for a publisher, consume for a subscriber, and any permission in
 * ACCESS_TO_SEE for an administrator. Queue credentials belong to one role, so they
 * always allow it. */
bool authz_allow_role(const struct broker *b, const struct client *c);
/* Closes a logged-in publisher or subscriber if its access key no longer allows its
 * role. If the client's secret is valid only for a limited time, schedules another
 * check for the end of that time. Does nothing for other clients. */
void authz_enforce(struct broker *b, struct client *c);
/* Calls authz_enforce() for every client that logged in with this access key. Call it
 * after the key was changed or deleted. The time is linear in the number of clients. */
void authz_key_changed(struct broker *b, struct slice id);

#endif
