/* Defines the quotas of an access key, and the rule that decides whether a tenant
 * (queue/tenant/tenant.h) may use more of a shared resource.
 *
 * A quota is a number, unlimited or automatic. An automatic quota lets a tenant use nine
 * tenths of what the other tenants have left. A single application can therefore use most
 * of a resource, something always remains for the next tenant, and the largest user is the
 * first to be rejected.
 *
 * This header contains only plain data and inline functions, so src/rpc may include it. Any
 * thread may call the functions. */
#ifndef HF_QUEUE_QUOTA_FIELDS_H
#define HF_QUEUE_QUOTA_FIELDS_H

#include <stdbool.h>
#include <stdint.h>

/* The numbers by which requests and clients refer to an access key. A key keeps its number
 * until it is deleted, and no number is used twice. */
#define KEY_NONE      0 /* A queue password or the control socket. */
#define KEY_ANONYMOUS 1 /* An AMQP client on a listener without authentication. */
#define KEY_FIRST     2

/* A flag in a tenant number (login_token.tenant). If it is set, the lower 48 bits are
 * the number of a queue that has no owner. Otherwise they are the number of an access
 * key. */
#define TENANT_OF_QUEUE (UINT64_C(1) << 48)

/* The quotas, as X(constant, since, name, is_bytes, is_rate, help). Records and error codes use a
 * quota's position in this table, so add new quotas only at the end. */
/* clang-format off */
#define QUOTAS(X) \
    X(QUOTA_CONNECTIONS, 1, "max-connections", false, false, "open connections on each node") \
    X(QUOTA_LINKS, 1, "max-links", false, false, "attached AMQP links") \
    X(QUOTA_LONG_POLLS, 1, "max-long-polls", false, false, "waiting SQS and SMQ receive requests") \
    X(QUOTA_QUEUES, 1, "max-queues", false, false, "queues, topics and subscriptions that the key has created") \
    X(QUOTA_STORED_BYTES, 1, "max-stored-bytes", true, false, "bytes that the key has published and that are still stored") \
    X(QUOTA_PUBLISH_RATE, 1, "max-publish-rate", false, true, "published messages per second") \
    X(QUOTA_PUBLISH_BYTES_RATE, 1, "max-publish-bytes-rate", true, true, "published bytes per second") \
    X(QUOTA_ADMIN_OPS, 1, "max-admin-operations", false, false, "running tasks, purges, searches and archive scans")

enum quota_id {
#define X(constant, since, name, is_bytes, is_rate, help) constant,
    QUOTAS(X)
#undef X
    QUOTA_COUNT
};
/* clang-format on */

/* The largest number that a quota can have. JSON clients represent it exactly. */
#define QUOTA_MAX       ((UINT64_C(1) << 53) - 1)
#define QUOTA_AUTO      (UINT64_MAX - 1)
#define QUOTA_UNLIMITED UINT64_MAX

struct quota_info {
    const char *name;
    uint8_t since; /* The format version that introduced the quota. */
    bool is_bytes;
    /* True if the quota limits a rate. Rates have no fixed total to divide among the
     * tenants, so an automatic rate quota is unlimited. */
    bool is_rate;
    const char *help;
};

/* The quotas of one access key. In a zeroed struct, all quotas are automatic. */
struct quotas {
    /* True if the access key has the admin permission on "*" (all queues). The
     * automatic quotas of such a key are unlimited. */
    bool is_exempt;
    uint16_t explicit_mask;       /* Has bit 1 << id set for each quota that is not automatic. */
    uint64_t values[QUOTA_COUNT]; /* 0 for an automatic quota. */
};

/* Returns the static description of a quota. */
static inline const struct quota_info *
quota_info(enum quota_id id)
{
#define X(constant, since, name, is_bytes, is_rate, help) {name, since, is_bytes, is_rate, help},
    static const struct quota_info table[QUOTA_COUNT] = {QUOTAS(X)};
#undef X
    return &table[id];
}

/* Returns a quota as it was configured: a number, QUOTA_UNLIMITED or QUOTA_AUTO. */
static inline uint64_t
quota_get(const struct quotas *quotas, enum quota_id id)
{
    return (quotas->explicit_mask >> id & 1) != 0 ? quotas->values[id] : QUOTA_AUTO;
}

/* Sets a quota to a number up to QUOTA_MAX, to QUOTA_UNLIMITED or to QUOTA_AUTO. */
static inline void
quota_set(struct quotas *quotas, enum quota_id id, uint64_t value)
{
    unsigned others = quotas->explicit_mask & ~(1u << id);
    quotas->explicit_mask = (uint16_t)(value == QUOTA_AUTO ? others : others | 1u << id);
    quotas->values[id] = value == QUOTA_AUTO ? 0 : value;
}

/* Returns the quota to enforce. The result is that of quota_get(), except that
 * QUOTA_AUTO becomes QUOTA_UNLIMITED for a rate and for an access key with is_exempt
 * set. */
static inline uint64_t
quota_limit(const struct quotas *quotas, enum quota_id id)
{
    uint64_t value = quota_get(quotas, id);
    return value == QUOTA_AUTO && (quotas->is_exempt || quota_info(id)->is_rate) ? QUOTA_UNLIMITED
                                                                                 : value;
}

/* Returns true if max-publish-rate or max-publish-bytes-rate is a number. */
static inline bool
quotas_limit_rate(const struct quotas *quotas)
{
    return quota_get(quotas, QUOTA_PUBLISH_RATE) <= QUOTA_MAX ||
           quota_get(quotas, QUOTA_PUBLISH_BYTES_RATE) <= QUOTA_MAX;
}

/* Returns the highest usage that a limit from quota_limit() currently allows. `usage` is what
 * the tenant uses, and `available` is the part of the resource that nobody uses. */
static inline uint64_t
quota_threshold(uint64_t limit, uint64_t usage, uint64_t available)
{
    if (limit != QUOTA_AUTO)
        return limit;
    uint64_t total = available > UINT64_MAX - usage ? UINT64_MAX : usage + available;
    return total - total / 10 - (total % 10 != 0);
}

/* Returns true if a tenant may use `amount` more. The other arguments are those of
 * quota_threshold(). The caller must still check the resource's own capacity, because only an
 * automatic quota takes `available` into account. */
static inline bool
quota_allows(uint64_t limit, uint64_t usage, uint64_t amount, uint64_t available)
{
    uint64_t threshold = quota_threshold(limit, usage, available);
    return usage <= threshold && amount <= threshold - usage;
}

#endif
