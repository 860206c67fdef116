/* Authenticates the client of an AMQP connection and checks its permissions, for both versions of
 * the protocol. All functions run on the connection's network thread.
 *
 * A login is valid only as long as its credential is. A connection checks that whenever the access
 * keys change. The broker ends the links that a key no longer permits. */
#ifndef HF_PROTOCOL_AMQP_USER_H
#define HF_PROTOCOL_AMQP_USER_H

#include "filter/predicate.h"
#include "protocol/amqp/amqp.h"

#define AMQP_SUSPENDED_TEXT                                                                        \
    "This node is out of contact with the leader. Reconnect to another node."
#define AMQP_LOST_TEXT     "The leader has lost the connection's state."
#define AMQP_OPERATOR_TEXT "An operator has closed this connection."
#define AMQP_REVOKED_TEXT  "The access key was deleted, or its secret has changed."
#define AMQP_REFUSED_TEXT  "Authentication failed: invalid access key, secret or mechanism."
#define AMQP_STOPPING_TEXT "This node is shutting down. Reconnect to any node."
#define AMQP_TOO_SLOW_TEXT "A frame or message was not received completely in time."

/* The state that all connections of a listener share on one network thread. */
struct amqp_thread_context {
    struct amqp_options options;
    struct access_keys *keys;         /* The most recently fetched access keys, or NULL. */
    struct filter_error filter_error; /* Why the latest invalid selector was rejected. */
};

/* Ends the connection in a way that makes its client reconnect. The stream stays valid. */
typedef void amqp_drop_cb(struct stream *s);

struct amqp_user {
    struct stream *stream;
    amqp_drop_cb *drop_cb;
    uint8_t id_size; /* The length of the access key id, or 0 for an anonymous client. */
    char id[ACCESS_ID_BYTES];
    struct credential credential; /* Has KEY_ANONYMOUS for an anonymous client. */
    /* The client's own name for the connection, and its product and version. */
    char name[IDENTITY_NAME_BYTES + 1];
    char library[IDENTITY_LIBRARY_BYTES + 1];
};

/* What a client presents to log in. The slices are borrowed. */
struct amqp_claim {
    struct slice id; /* The access key's id. */
    struct slice secret;
    struct slice authzid; /* The SASL authorization identity, which must be empty or equal to id. */
    bool is_certified;    /* True if a certificate has proved the id, so no secret is needed. */
    bool is_anonymous;    /* If set, the client is anonymous unless `id` names an access key. */
};

enum amqp_access {
    AMQP_ACCESS_GRANTED,
    AMQP_ACCESS_REFUSED,
    AMQP_ACCESS_SUSPENDED, /* The node lacks the current access keys, so it cannot decide. */
};

/* Initializes an anonymous user. */
void amqp_user_init(struct amqp_user *u, struct stream *s, amqp_drop_cb *drop_cb);
/* Parses the response of the SASL mechanism ANONYMOUS (RFC 4505), PLAIN (RFC 4616) or EXTERNAL (RFC
 * 4422). Returns a zeroed claim for any other mechanism. */
struct amqp_claim amqp_claim_of(struct stream *s, struct slice mechanism, struct slice response);
/* Authenticates the client. Counts and logs a refusal under `protocol`. */
enum amqp_access
amqp_user_log_in(struct amqp_user *u, const struct amqp_claim *claim, enum auth_protocol protocol);
/* Checks that the credential is still valid. If it is not, sets stream.is_revoked, and the caller
 * must close the connection. */
enum amqp_access amqp_user_recheck(const struct amqp_user *u);
/* Returns true if the client is anonymous, or if its access key may have a permission in `needed`
 * on the stored name. For an access key, sets *ret_verdict as access_check() does.
 *
 * If the node's access keys may be out of date, calls drop_cb before it returns false. The caller
 * must report a denial only if stream.ending is still ENDING_NONE. */
bool amqp_user_may(const struct amqp_user *u,
                   struct slice name,
                   uint8_t needed,
                   struct access_verdict *ret_verdict);

/* Sets u->library from the connection properties "product" and "version", which may be empty. */
void amqp_user_set_library(struct amqp_user *u, struct slice product, struct slice version);
/* Describes the user for the audit log. */
void amqp_user_get_actor(const struct amqp_user *u, struct actor *ret_actor);
/* Sets the credential, the actor and the identity in the login of a link. */
void amqp_user_fill_login(const struct amqp_user *u, struct login_fields *login);

#endif
