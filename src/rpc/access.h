/* Defines access keys and their permissions in the form that all threads share.
 *
 * Whenever a key changes, the core thread builds a new immutable key set. The network
 * threads use it to check signatures and permissions. Each rule of a key grants
 * permissions on a name or a name prefix:
 *
 *   orders*:publish,consume  topics/news:publish  queues/news:consume  *:inspect
 *
 * A pattern covers both queues and topics, unless it starts with "queues/" or "topics/". It
 * belongs to one virtual host: shop~* covers the host "shop", and ~* the default host. Only the
 * pattern * crosses hosts. The functions that check permissions take stored names
 * (base/text/virtual_host.h).
 *
 * Secrets are stored unhashed, because verifying a request signature requires the
 * secret itself. A key imported from RabbitMQ has only a hash, so it cannot sign. */
#ifndef HF_RPC_ACCESS_H
#define HF_RPC_ACCESS_H

#include "base/bytes.h"
#include "base/key_hash.h"
#include "base/limits.h"
#include "base/text/virtual_host.h"
#include "queue/record/record_fields.h"

#include <stdatomic.h>

/* The maximum lengths of an access key's id, secret and rules (base/text/key_token.h). */
#define ACCESS_ID_BYTES     LIMIT_ACCESS_ID_BYTES
#define ACCESS_SECRET_BYTES LIMIT_ACCESS_SECRET_BYTES
#define ACCESS_RULES_BYTES  LIMIT_ACCESS_RULES_BYTES
#define ACCESS_RULES        16

enum access_permission {
    ACCESS_PUBLISH = 1 << 0,
    ACCESS_CONSUME = 1 << 1,
    ACCESS_INSPECT = 1 << 2,
    /* Allows changing settings, and purges, redrives and replays. */
    ACCESS_MANAGE = 1 << 3,
    /* Allows administering queues, access keys and the cluster. */
    ACCESS_ADMIN = 1 << 4,
    /* Allows reading counters, settings and health, but no data of a message. */
    ACCESS_MONITOR = 1 << 5,
    /* Allows downloading backups. It is valid only with the pattern *. */
    ACCESS_BACKUP = 1 << 6,
};

/* A client with any of these permissions on a queue may see that the queue exists, and
 * may read its counters and settings. */
#define ACCESS_TO_SEE  (ACCESS_MONITOR | ACCESS_INSPECT | ACCESS_MANAGE | ACCESS_ADMIN)
#define ACCESS_TO_SET  (ACCESS_MANAGE | ACCESS_ADMIN)
#define ACCESS_TO_READ (ACCESS_INSPECT | ACCESS_MANAGE) /* Allows reading messages. */
#define ACCESS_ANY     (ACCESS_PUBLISH | ACCESS_CONSUME | ACCESS_TO_SEE)

#define ACCESS_TO_BACK_UP (ACCESS_BACKUP | ACCESS_ADMIN)

enum access_scope {
    ACCESS_QUEUES_AND_TOPICS,
    ACCESS_ONLY_QUEUES,
    ACCESS_ONLY_TOPICS,
};

struct access_rule {
    /* The location of the rule's plain name or name prefix in access_key.patterns. */
    uint16_t pattern_offset;
    uint16_t pattern_size;
    uint8_t scope;       /* An enum access_scope. */
    bool is_prefix;      /* True if the pattern ended with * and so matches a name prefix. */
    uint8_t permissions; /* A mask of enum access_permission. */
};

/* An access key. Two secrets can be valid at the same time, so that a rotation does not
 * interrupt clients. */
struct access_key {
    uint8_t id_size;
    /* The sizes of the current and the previous secret. 0 if that secret is absent or hashed. */
    uint8_t secret_size[2];
    uint8_t hash_size[2]; /* 0 unless that secret is hashed. */
    uint8_t rule_count;
    /* True if the key expires and lacks admin on *. It must not obtain a lasting credential. */
    bool is_temporary;
    /* The number of the access key (see KEY_FIRST), or KEY_NONE if this struct holds
     * the permissions of a queue password. */
    uint32_t number;
    struct quotas quotas;
    uint32_t generation; /* See record_access.generation. */
    /* The cluster time at which the previous secret, secret[1], expires. */
    uint64_t until_ms;
    char id[ACCESS_ID_BYTES];
    char secret[2][ACCESS_SECRET_BYTES];
    uint8_t hash[2][KEY_HASH_SHA512_BYTES];
    struct access_rule rules[ACCESS_RULES];
    char patterns[ACCESS_RULES_BYTES]; /* The patterns of all rules, without separators. */
};

#define ACCESS_SUSPENSION_BYTES 256

struct access_keys {
    _Atomic uint32_t refs;
    uint32_t count;
    /* True if the node may lack a confirmed change to keys or queues, so that no denial is final. It
     * is the only field that changes, and is updated whenever a thread fetches the set. */
    _Atomic bool may_be_old;
    /* True if this node has been out of contact with the leader for so long that it accepts
     * no access key. The set is then empty. */
    bool is_suspended;
    bool is_blank; /* True if this node has no data yet. The set is then suspended. */
    /* If the set is suspended, what the node knows of the cause. Any client may learn it. */
    char suspension[ACCESS_SUSPENSION_BYTES];
    /* The earliest time at which a key or the previous secret of a key expires, or
     * UINT64_MAX. The set must be rebuilt at that time. */
    uint64_t expires_ms;
    /* The expired keys without their secrets and rules, or NULL. Their quotas still apply to the
     * passwords of their queues. They are freed with this set. */
    struct access_keys *expired;
    /* The keys sorted by number. The array is in the same allocation as the set. */
    const struct access_key **by_number;
    struct access_key keys[]; /* Sorted by id. */
};

/* Allocates a set of count zeroed keys with one reference. Fill in the keys and then
 * call access_keys_sort(). */
struct access_keys *access_keys_new(uint32_t count) __attribute__((returns_nonnull));

/* Sorts the keys by id. Call this before the set is searched or shared. */
void access_keys_sort(struct access_keys *set);

/* Adds a reference and returns set. Any thread. */
struct access_keys *access_keys_get(struct access_keys *set);

/* Releases a reference. The last release wipes and frees the set. set may be NULL. Any
 * thread. */
void access_keys_put(struct access_keys *set);
/* Returns the key with this id, borrowed from the set, or NULL. */
const struct access_key *access_key_find(const struct access_keys *set, struct slice id);
/* Returns the key with this number, borrowed from the set, or NULL. Takes logarithmic time. */
const struct access_key *access_key_by_number(const struct access_keys *set, uint32_t number);
/* Returns the access key of a credential, borrowed from the set. Returns NULL if the key was
 * deleted or no longer has the credential's secret. */
const struct access_key *access_key_of(const struct access_keys *set, struct credential credential);
/* Returns the credential of a client that has authenticated with key->secret[which]. */
static inline struct credential
access_credential(const struct access_key *key, unsigned which)
{
    return (struct credential){key->number, key->generation - which};
}
/* Returns the union of the permissions of all rules that match the stored name of a queue or topic.
 * The names "*" and "" stand for the whole cluster, and only the pattern * matches them. */
uint8_t access_permissions(const struct access_key *key, struct slice queue);
/* Returns true if a rule grants one of the permissions in any_of on at least one name of the host. */
bool access_has_rule_in_host(const struct access_key *key, struct slice host, uint8_t any_of);
/* Returns the host and the name or name prefix of a rule, borrowed from the key. */
struct hosted_name access_rule_pattern(const struct access_key *key,
                                       const struct access_rule *rule);
/* Replaces the rules of `to` with those of `from`. */
void access_copy_rules(struct access_key *to, const struct access_key *from);

/* The credentials of a client that does not sign its requests. */
struct access_login {
    char id[ACCESS_ID_BYTES + 1];
    char secret[ACCESS_SECRET_BYTES + 1];
};

#define ACCESS_LOGIN_REFUSAL "there is no access key with this id and secret, or it has expired"
#define ACCESS_OLD_REFUSAL                                                                         \
    "this node's access keys do not allow the request, but they may be out of date: try again"
/* `setup restore` recognizes a node without data by this text. */
#define ACCESS_BLANK_REFUSAL                                                                       \
    "this node has no data, so it accepts no access key: "                                         \
    "run 'holdfastctl problems' on its machine"
#define ACCESS_SUSPENDED_REFUSAL                                                                   \
    "this node is out of contact with the leader, so it accepts no access key: "                   \
    "use another node or this node's control socket"

/* Parses "ID:SECRET". Returns false if either half is empty, too long or contains an
 * invalid character. */
bool access_login_read(struct slice pair, struct access_login *ret_login) MUST_USE;
/* Returns true if `secret` is a secret of the key that is valid at now_ms (UNIX time), and
 * stores its credential in *ret_credential in that case. */
bool access_has_secret(const struct access_key *key,
                       struct slice secret,
                       uint64_t now_ms,
                       struct credential *ret_credential) MUST_USE;
/* Returns the access key that `login` names, borrowed from the set, if the login's
 * secret is valid at now_ms (UNIX time). Otherwise returns NULL. */
const struct access_key *
access_log_in(const struct access_keys *set, const struct access_login *login, uint64_t now_ms);
/* Returns the credential of a login that access_log_in() has accepted for `key`. */
struct credential access_login_credential(const struct access_key *key,
                                          const struct access_login *login);
/* Compares two secrets in a time that does not reveal where they differ. An empty
 * secret never matches. */
bool access_is_same_secret(struct slice a, struct slice b);

/* The result of a permission check. A zeroed struct allows everything.
 *
 * A subscription's dead-letter queue, NAME.dlq, has special rules. The monitor, inspect and
 * manage permissions on NAME also apply to it, and consuming from it requires manage
 * instead of consume. Only the core thread knows whether a name is such a queue, so the
 * protocol computes the result for both cases. */
struct access_verdict {
    /* The permissions that were checked. The leader checks them again, because the
     * access key may change before the leader handles the request. */
    uint8_t needed;
    bool denies_queue;
    bool denies_dlq;
    /* If set and the queue is a subscription's dead-letter queue (NAME.dlq), a receive
     * request without the permission to consume does not fail. It returns messages
     * without leasing them. */
    bool may_browse;
};

/* Checks whether the access key has any of the permissions in `needed` on the named
 * queue. *ret_verdict receives two results: one for an ordinary queue, and one for the
 * case that the name is a subscription's dead-letter queue. Returns false if access is
 * denied in both cases.
 *
 * For a reserved name (base/reserved_name.h), fixed rules govern publishing and consuming. Both are
 * denied for the queue of a topic subscriber. Both are allowed for a temporary queue or topic if
 * the key may publish to or consume from at least one name of its host. The leader then checks that a consumer
 * owns the temporary queue or topic. */
bool access_check(const struct access_key *key,
                  struct slice queue,
                  uint8_t needed,
                  struct access_verdict *ret_verdict) MUST_USE;

/* Returns a mask of permissions. An AMQP link needs at least one of them to browse the named
 * queue. */
uint8_t access_to_browse(struct slice queue);

/* Returns a copy of the key without its secrets, which the caller owns, or NULL if
 * memory is exhausted. */
struct access_key *access_key_viewer(const struct access_key *key) MUST_USE;

/* Parses space-separated rules, such as "orders*:publish,consume *:inspect", into the
 * rules of ret_key. On failure, returns ST_INVALID and stores a static error text in
 * ret_error. */
enum status
access_rules_parse(struct slice text, struct access_key *ret_key, const char **ret_error) MUST_USE;

/* Returns the static name of the least powerful permission in *mask, and removes it from the mask.
 * Returns NULL if the mask is empty. */
const char *access_take_permission(uint8_t *mask);

/* Appends the key's rules in the syntax that access_rules_parse() accepts. */
void access_rules_format(const struct access_key *key, struct bytes *out);

#endif
