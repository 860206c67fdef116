/* Compares the bytes that a tenant has stored with its quota and with its share of the disk. */
#include "broker/tenant/storage_quota.h"

#include "broker/core/internal.h"
#include "broker/tenant/quota.h"

/* A consumed message counts until its backlog file is deleted, so one largest message is not enough. */
#define OVERDRAFT_BYTES (3 * (uint64_t)LIMIT_MESSAGE_BYTES)
/* The overdraft is for the queues and topics that have at most this fraction of the tenant's bytes. */
#define MINOR_DIVISOR   16

static const struct account *
account_of(const struct broker *b, const struct tenant *t)
{
    return account_find(&b->state->accounts, t->account);
}

uint64_t
storage_quota_left(const struct broker *b, const struct tenant *t)
{
    uint64_t limit = quota_get(&t->quotas, QUOTA_STORED_BYTES);
    return limit > QUOTA_MAX ? UINT64_MAX
                             : excess_u64(limit, account_stored_bytes(account_of(b, t)));
}

uint64_t
storage_quota_left_to_deliver(const struct broker *b, const struct tenant *t)
{
    uint64_t limit = quota_get(&t->quotas, QUOTA_STORED_BYTES);
    if (limit > QUOTA_MAX)
        return UINT64_MAX;
    /* Another tenant may have published a message that is larger than this tenant's quota. */
    uint64_t max_bytes = limit + max_u64(limit / 4, LIMIT_ENTRY_BYTES);
    const struct account *a = account_of(b, t);
    return excess_u64(max_bytes, account_memory_bytes(a) + a->bytes[ACCOUNT_BACKLOG]);
}

bool
storage_quota_is_within(const struct broker *b,
                        const struct tenant *t,
                        const struct queue *q,
                        unsigned percent)
{
    uint64_t limit = quota_get(&t->quotas, QUOTA_STORED_BYTES);
    uint64_t bytes = account_stored_bytes(account_of(b, t)) * 100 / percent;
    return (limit > QUOTA_MAX || bytes <= limit) && disk_space_is_within_share(b, q, bytes);
}

/* Returns an upper bound on the bytes of jobs that were delivered from the backlog. They count both in
 * memory and in their files, which must not use up the overdraft. */
static uint64_t
counted_twice_bytes(const struct account *a)
{
    uint64_t resident_bytes = a->bytes[ACCOUNT_MESSAGES] + a->bytes[ACCOUNT_COPIES];
    return min_u64(a->bytes[ACCOUNT_IN_FLIGHT], min_u64(resident_bytes, a->bytes[ACCOUNT_BACKLOG]));
}

/* Updates the limit of a tenant that is beyond its share, and returns true if cost_bytes are within it.
 * The limit only falls, so each leader grants one overdraft until the tenant is within its share again. */
static bool
has_overdraft(const struct broker *b, struct tenant *t, const struct queue *q, uint64_t cost_bytes)
{
    uint64_t stored_bytes = account_stored_bytes(account_of(b, t));
    uint64_t max_bytes =
        stored_bytes + 2 * min_u64(disk_space_message_max_bytes(b), OVERDRAFT_BYTES / 2);
    if (t->overdraft_max_bytes != 0 && t->overdraft_epoch_ms == b->state->epoch_floor_ms)
        max_bytes = min_u64(max_bytes, t->overdraft_max_bytes);
    t->overdraft_max_bytes = max_bytes;
    t->overdraft_epoch_ms = b->state->epoch_floor_ms;
    return stored_bytes + cost_bytes <= max_bytes + counted_twice_bytes(account_of(b, t)) &&
           disk_space_takes_results(b, q, stored_bytes / MINOR_DIVISOR);
}

enum failure
storage_quota_check_disk(const struct broker *b,
                         struct tenant *t,
                         const struct queue *q,
                         uint64_t cost_bytes)
{
    if (quota_limit(&t->quotas, QUOTA_STORED_BYTES) == QUOTA_UNLIMITED)
        return FAILURE_NONE;
    const struct account *a = account_of(b, t);
    if (t->overdraft_max_bytes != 0 &&
        !disk_space_exceeds_share(b, q, account_stored_bytes(a) + cost_bytes))
        t->overdraft_max_bytes = 0;
    if (disk_space_allows_account(b, q, a, cost_bytes) || has_overdraft(b, t, q, cost_bytes))
        return FAILURE_NONE;
    if (t->key != NULL && !b->is_full)
        (void)quota_reject(t, QUOTA_STORED_BYTES, 1);
    return FAILURE_NO_DISK_SPACE;
}
