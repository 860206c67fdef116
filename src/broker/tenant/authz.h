/* Checks credentials and permissions on the leader.
 *
 * Every client, API request, session, lease and task records its credential
 * (queue/tenant/credential.h). A login or API request is checked when the broker handles it, so a
 * request that has waited in a gateway or for the disk cannot outlive a revocation. An
 * administrator's permissions are checked for every request. The requests of publishers and
 * subscribers are not checked. Instead, authz_enforce() (broker/lifecycle/authz_enforce.h) closes
 * those clients.
 *
 * An administrator that logged in with a queue password may publish to, inspect and manage
 * only that queue. Core thread of the leader only. */
#ifndef HF_BROKER_AUTHZ_H
#define HF_BROKER_AUTHZ_H

#include "rpc/api_request.h"

struct broker;
struct client;
struct queue;

/* Stores the current permissions of the client's access key in ret_key, without its secrets. The
 * result has no rules if that key does not exist. */
void
authz_permissions_of(const struct broker *b, const struct client *c, struct access_key *ret_key);
/* Returns the id of the client's access key, which is borrowed until the key changes.
 * Returns an empty slice if the client uses no access key. */
struct slice authz_key_id(const struct broker *b, const struct client *c);
/* Stores the client's identity for the audit log in *ret_actor. */
void authz_actor(const struct broker *b, const struct client *c, struct actor *ret_actor);
/* Returns a mask of permissions, any one of which allows the command. */
uint8_t authz_needed_for(enum admin_command command);
/* Returns true if fields->credential, which is an access key or the operator, still allows a
 * request that broker_admin_request() has parked. */
bool authz_allow_parked(struct broker *b, const struct queue *q, const struct admin_fields *fields);
/* Returns true if the client may run the command on the queue that it logged in to. */
bool authz_allow(struct broker *b, const struct client *c, enum admin_command command);
/* Returns true if the credential has one of the `needed` permissions on another queue than the one
 * at which it was presented. A queue password has none. */
bool authz_allow_other(struct broker *b,
                       struct credential credential,
                       const struct queue *other,
                       uint8_t needed);
/* Returns true if q has no shared dead-letter queue (broker/core/dead_letters.h), or if the
 * credential has any of the `needed` permissions on that queue. A password of q has none. */
bool authz_allow_shared(struct broker *b,
                        struct credential credential,
                        const struct queue *q,
                        uint8_t needed);
/* Returns true if the request concerns the dead letters in a shared dead-letter queue too. The
 * requests of the base protocol do not. */
bool authz_covers_shared(const struct admin_fields *fields);
/* Returns true if the credential is valid and allows the role on the named queue, which
 * must exist if the credential is a queue password. An access key needs the publish
 * permission for a publisher, consume for a subscriber, and any permission in
 * ACCESS_TO_SEE for an administrator. */
bool authz_allow_role(struct broker *b,
                      struct credential credential,
                      const char *queue,
                      enum login_role role);

/* Returns the access key with this id, or NULL if it is missing or has expired. The result is
 * borrowed until any key changes. */
const struct access_key *authz_find_key(struct broker *b, struct slice id);
/* Returns true if the access key with this id exists and has any of the permissions in `needed` on
 * the queue or topic with this stored name. */
bool authz_key_allows(struct broker *b, struct slice id, const char *name, uint8_t needed);

/* Works like authz_allow_role(), but also considers the options of an AMQP link. A link
 * that only browses the queue needs fewer permissions than one that consumes from
 * it. */
bool authz_allow_link(struct broker *b,
                      struct credential credential,
                      const char *queue,
                      enum login_role role,
                      uint16_t link_options);
/* Repeats the protocol's permission check of an API request with the leader's access keys, and
 * updates request->verdict and request->viewer. q is the queue or topic that the request names, or
 * NULL if none exists. Returns false if the request is no longer permitted. */
bool authz_allow_api(struct broker *b, const struct queue *q, struct api_request *request) MUST_USE;

/* Discards the broker's copy of the access keys. Call it when this node stops leading. */
void authz_drop_keys(struct broker *b);

/* Returns the broker's parsed copy of the access keys, and creates the copy on first
 * use after each change. Also sets the timer for the expiry of keys and rotated secrets. */
const struct access_keys *authz_keys(struct broker *b);

/* Returns true if the credential that has started a task of q still allows it. */
bool authz_allow_task(struct broker *b, const struct queue *q, const struct queue_task *task);

#endif
