/* Compares the bytes that a tenant has stored with its quota and with its shares of the
 * memory and the disk. A tenant cannot reach a share of the memory while less than half
 * of the memory is in use, so the memory checks normally return early. */
#include "broker/storage_quota.h"

#include "broker/internal.h"
#include "broker/quota.h"
#include "queue/backlog.h"

/* Deduplication ids may use at most 1/DEDUPS_SHARE of the node's message memory. They cannot be
 * paged out, and would otherwise leave no memory for messages. */
#define DEDUPS_SHARE    4
/* While any message is paged out, 1/RESERVE_DIVISOR of the message memory is reserved
 * for paging messages back in. */
#define RESERVE_DIVISOR 8
/* A tenant is small while it uses at most 1/SMALL_DIVISOR of the message memory. A
 * small tenant may use half of the memory that is reserved for page-in, so that it can
 * publish after other tenants have exceeded their shares. */
#define SMALL_DIVISOR   128
/* For page-in, a tenant may exceed the memory share that limits its publishes by
 * 1/PAGE_IN_DIVISOR of the message memory. */
#define PAGE_IN_DIVISOR 32

static const struct account *
account_of(const struct broker *b, const struct tenant *t)
{
    return account_find(&b->state->accounts, t->account);
}

static uint64_t
limit_of(const struct tenant *t)
{
    return quota_limit(&t->quotas, QUOTA_STORED_BYTES);
}

/* Returns the error for a tenant that has used its share of a resource. */
static unsigned
reject(struct tenant *t, unsigned code_without_key)
{
    return t->key == NULL ? code_without_key : quota_reject(t, QUOTA_STORED_BYTES, 1);
}

/* Returns how much of the message memory is still available to the tenants. The reserve
 * for page-in is excluded even if no message is paged out. Otherwise the reserve would
 * take effect at the first page-out and suddenly stop all publishers. */
static uint64_t
available_bytes(const struct broker *b)
{
    return excess_u64(b->messages_max - b->messages_max / RESERVE_DIVISOR,
                      broker_stored_bytes(b));
}

bool
storage_quota_has_share(const struct broker *b,
                        const struct tenant *t,
                        enum account_counter counter,
                        uint64_t amount,
                        uint64_t used_bytes,
                        uint64_t max_bytes)
{
    if (used_bytes + amount <= max_bytes / 2 || limit_of(t) == QUOTA_UNLIMITED)
        return used_bytes < max_bytes;
    return quota_allows(QUOTA_AUTO, account_of(b, t)->bytes[counter], amount,
                        excess_u64(max_bytes, used_bytes));
}

static unsigned
check_memory(const struct broker *b, struct tenant *t, uint64_t cost_bytes)
{
    uint64_t total_bytes = broker_stored_bytes(b) + cost_bytes;
    if (total_bytes <= b->messages_max / 2)
        return 0;
    uint64_t own_bytes = account_memory_bytes(account_of(b, t));
    uint64_t reserve_bytes = b->messages_max / RESERVE_DIVISOR;
    if (own_bytes + cost_bytes <= b->messages_max / SMALL_DIVISOR &&
        total_bytes <= b->messages_max - reserve_bytes / 2)
        return 0;
    if (limit_of(t) != QUOTA_UNLIMITED &&
        !quota_allows(QUOTA_AUTO, own_bytes, cost_bytes, available_bytes(b)))
        return reject(t, FAILURE_NO_MEMORY);
    if (b->state->backlog_segments == 0)
        reserve_bytes = 0;
    return total_bytes > b->messages_max - reserve_bytes ? FAILURE_NO_MEMORY : 0;
}

static unsigned
check_dedups(const struct broker *b, struct tenant *t)
{
    if (storage_quota_has_share(b, t, ACCOUNT_DEDUPS, DEDUP_COST_BYTES,
                                b->state->dedups * DEDUP_COST_BYTES,
                                b->messages_max / DEDUPS_SHARE))
        return 0;
    return limit_of(t) == QUOTA_UNLIMITED ? FAILURE_NO_MEMORY
                                          : reject(t, FAILURE_NO_MEMORY);
}

static bool
exceeds_quota(const struct broker *b, const struct tenant *t, uint64_t cost_bytes)
{
    uint64_t limit = quota_get(&t->quotas, QUOTA_STORED_BYTES);
    return limit <= QUOTA_MAX &&
           account_stored_bytes(account_of(b, t)) + cost_bytes > limit;
}

unsigned
storage_quota_check(const struct broker *b,
                    struct tenant *t,
                    uint64_t cost_bytes,
                    bool has_dedup)
{
    if (has_dedup)
        cost_bytes += DEDUP_COST_BYTES;
    if (exceeds_quota(b, t, cost_bytes))
        return quota_reject(t, QUOTA_STORED_BYTES, 1);
    if (b->has_memory_pressure)
        return FAILURE_NO_MEMORY;
    unsigned code = check_memory(b, t, cost_bytes);
    return code == 0 && has_dedup ? check_dedups(b, t) : code;
}

unsigned
storage_quota_check_disk(const struct broker *b,
                         struct tenant *t,
                         const struct queue *q,
                         uint64_t cost_bytes)
{
    if (limit_of(t) == QUOTA_UNLIMITED ||
        disk_space_allows_account(b, q, account_of(b, t), cost_bytes))
        return 0;
    return reject(t, FAILURE_NO_DISK_SPACE);
}

unsigned
storage_quota_check_copies(const struct broker *b,
                           struct tenant *t,
                           const struct queue *q,
                           uint64_t cost_bytes)
{
    return exceeds_quota(b, t, cost_bytes)
               ? quota_reject(t, QUOTA_STORED_BYTES, 1)
               : storage_quota_check_disk(b, t, q, cost_bytes);
}

uint64_t
storage_quota_page_in_bytes(const struct broker *b, const struct backlog_segment *g)
{
    uint64_t own_bytes = account_memory_bytes(
        account_find(&b->state->accounts, charges_largest(g->charges)));
    return excess_u64(quota_threshold(QUOTA_AUTO, own_bytes, available_bytes(b)) +
                          b->messages_max / PAGE_IN_DIVISOR,
                      own_bytes);
}
