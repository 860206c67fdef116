/* Access keys: who may do what, as all threads see it.
 *
 * The core makes a new set whenever a key has changed and gives it to the network
 * threads, who check signatures and rights with it; a set is never changed. An access
 * key names queues by patterns and says what may be done with them:
 *
 *   orders*:publish,consume  *:inspect
 *
 * Protocols that sign their requests need the secret itself, so it is kept as it is. */
#ifndef HF_RPC_ACCESS_H
#define HF_RPC_ACCESS_H

#include "base/bytes.h"
#include "base/limits.h"

#include <stdatomic.h>

#define ACCESS_ID_BYTES     LIMIT_ACCESS_ID_BYTES /* 1 to so many of A-Z a-z 0-9 - _ */
#define ACCESS_SECRET_BYTES LIMIT_ACCESS_SECRET_BYTES /* the same */
#define ACCESS_RULES_BYTES  LIMIT_ACCESS_RULES_BYTES
#define ACCESS_RULES        16
#define ACCESS_PATTERN_BYTES                                                           \
    LIMIT_QUEUE_NAME_BYTES /* a queue's name, or the beginning of one and a * */

enum access_permission {
    ACCESS_PUBLISH = 1 << 0,
    ACCESS_CONSUME = 1 << 1,
    ACCESS_INSPECT = 1 << 2,
    ACCESS_MANAGE = 1 << 3, /* settings, purge, redrive, replay */
    ACCESS_ADMIN = 1 << 4,  /* queues, keys, cluster */
};

/* Each of these shows that a name is there, with its counters and settings. */
#define ACCESS_TO_SEE  (ACCESS_INSPECT | ACCESS_MANAGE | ACCESS_ADMIN)
#define ACCESS_TO_SET  (ACCESS_MANAGE | ACCESS_ADMIN)
#define ACCESS_TO_READ (ACCESS_INSPECT | ACCESS_MANAGE) /* messages */

struct access_rule {
    uint8_t pattern_size;
    bool is_prefix;      /* it ended with * */
    uint8_t permissions; /* bits */
    char pattern[ACCESS_PATTERN_BYTES];
};

/* Two secrets may be good at once, so that a rotation has no moment in which clients
 * fail. */
struct access_key {
    uint8_t id_size;
    uint8_t secret_size[2]; /* 0: there is none */
    uint8_t rule_count;
    uint64_t until_ms; /* cluster time: the second secret is good until then */
    char id[ACCESS_ID_BYTES];
    char secret[2][ACCESS_SECRET_BYTES];
    struct access_rule rules[ACCESS_RULES];
};

struct access_keys {
    _Atomic uint32_t refs;
    uint32_t count;
    bool may_be_old;          /* its node has not caught up with a leader */
    struct access_key keys[]; /* by id, ascending */
};

/* count keys, zeroed, one reference: fill them in, then access_keys_sort(). */
struct access_keys *access_keys_new(uint32_t count) __attribute__((returns_nonnull));
void access_keys_sort(struct access_keys *set);
struct access_keys *access_keys_get(struct access_keys *set);
void access_keys_put(struct access_keys *set); /* wipes with the last reference */
/* NULL: there is none. Borrowed from the set. */
const struct access_key *access_key_find(const struct access_keys *set,
                                         struct slice id);
/* All the rights that a key has on a queue's name, in any of its rules. */
uint8_t access_permissions(const struct access_key *key, struct slice queue);

/* What a client shows who does not sign its requests. */
struct access_login {
    char id[ACCESS_ID_BYTES + 1];
    char secret[ACCESS_SECRET_BYTES + 1];
};

#define ACCESS_LOGIN_REFUSAL "there is no access key with this id and secret"

/* "ID:SECRET". False: it cannot be any key's. */
bool access_login_read(struct slice pair, struct access_login *ret_login) MUST_USE;
/* The key, if that secret is good at now_ms (since 1970); else NULL. Borrowed from the set. */
const struct access_key *access_log_in(const struct access_keys *set,
                                       const struct access_login *login,
                                       uint64_t now_ms);
/* Its time does not say where they differ. An empty one is the same as none. */
bool access_is_same_secret(struct slice a, struct slice b);

/* The dead letters of a subscription, NAME.dlq, have rights of their own: inspect and
 * manage on NAME count there too, and they are consumed by manage, not by consume. Only
 * the core knows whether a name is such a queue, so a door judges for both cases.
 * All zero allows everything. */
struct access_verdict {
    bool denies_queue;
    bool denies_dlq;
    bool may_browse; /* NAME.dlq: a receive that is denied shows messages instead */
};

/* needed: one of these rights is enough. False: denied, whatever the queue is. */
bool access_check(const struct access_key *key,
                  struct slice queue,
                  uint8_t needed,
                  struct access_verdict *ret_verdict) MUST_USE;

/* A copy that says what the key may do, without its secrets. NULL: no memory. */
struct access_key *access_key_viewer(const struct access_key *key) MUST_USE;

/* "orders*:publish,consume *:inspect", blanks between the rules. ST_INVALID: ret_error
 * says what is wrong, static. */
enum status access_rules_parse(struct slice text,
                               struct access_key *ret_key,
                               const char **ret_error) MUST_USE;
void access_rules_format(const struct access_key *key, struct bytes *out);

#endif
