/* Counts what each tenant has stored (decision "accounts"). An account is the set of byte
 * counters of one tenant.
 *
 * Every message, deduplication id and producer carries the id of its publisher's account, and keeps
 * it wherever it is copied or moved. The exception is a message that a subscription reads from an
 * archive, which belongs to the tenant of the subscription's queue. Every segment of a backlog or
 * archive has a table with the bytes that each account has appended to it. The accounts are the
 * sums of those objects, so they need no log records of their own and are exact after a restart or
 * failover.
 *
 * The accounts are also the input of the memory admission (broker/core/memory.h). For that purpose
 * they count overheads that no quota includes, and some objects that only the leader has.
 *
 * A deleted queue counts until it is freed, which is when its deletion has committed and no
 * snapshot in progress needs it. Account 0 has the trash, and no quota applies to it.
 *
 * Core thread only. */
#ifndef HF_QUEUE_ACCOUNT_H
#define HF_QUEUE_ACCOUNT_H

#include "base/bytes.h"
#include "base/container/list.h"
#include "base/container/map.h"
#include "base/minmax.h"

#define ACCOUNT_ID_MAX      ((UINT64_C(1) << 49) - 1)
#define ACCOUNT_CACHE_SLOTS 64

struct state;

/* The counters of an account. All are in bytes. */
enum account_counter {
    /* Resident messages with their attributes and history, except for the shared data of topic
     * messages. */
    ACCOUNT_MESSAGES,
    ACCOUNT_SHARED, /* The data that the copies of a topic message share, counted once. */
    /* The data in ACCOUNT_SHARED, but counted once for each copy that is in memory. Copies do not
     * share their data on disk. */
    ACCOUNT_COPIES,
    ACCOUNT_DEDUPS,    /* The deduplication ids, and the job ids of paged-out messages. */
    ACCOUNT_PRODUCERS, /* The producers, without their in-flight windows. */
    ACCOUNT_WINDOWS,   /* The in-flight windows of the producers. */
    /* The bytes in backlog files. A message counts until its file is deleted, even if it has
     * been paged in. */
    ACCOUNT_BACKLOG,
    ACCOUNT_ARCHIVE,
    ACCOUNT_METADATA,      /* The tenant's tags, stored attributes and schedules. */
    ACCOUNT_SUBSCRIPTIONS, /* The subscriptions with their filters. */
    /* The bytes by which the histories of the resident messages can still grow. */
    ACCOUNT_HEADROOM,
    ACCOUNT_IN_FLIGHT, /* The bodies of the messages in flight, which other counters include. */
    ACCOUNT_QUEUES,    /* The tenant's queues and topics without their contents. */
    ACCOUNT_SEGMENTS,  /* The manifest entries of the tenant's backlogs and archives. */
    ACCOUNT_SESSIONS,  /* The saved sessions of the tenant's queues. */
    /* The remaining counters belong to the broker, and are 0 on a follower. */
    ACCOUNT_SELECTORS,
    ACCOUNT_GROUPS, /* The message groups and exclusions of selective consumers. */
    ACCOUNT_UNSENT, /* The unsent deliveries to browsers and presettled consumers. */
    /* The token buckets of message keys (broker/delivery/throttle.h). */
    ACCOUNT_THROTTLES,
    ACCOUNT_COUNTERS
};

#define ACCOUNT_REPLICATED_COUNTERS ACCOUNT_SELECTORS

/* The limit on the statistics and usage rows that a queue has in memory (broker/operator/stats.h). */
#define QUEUE_STATS_BYTES 3584u

/* The memory that is charged for each object, including the leader's state for it and its statistics. */
#define QUEUE_COST_BYTES           (12u << 10)
#define SEGMENT_COST_BYTES         768u
#define ARCHIVE_SEGMENT_COST_BYTES 256u
#define SESSION_COST_BYTES         896u

struct account {
    uint64_t id;
    uint64_t bytes[ACCOUNT_COUNTERS];
    struct map_node in_by_id;
    struct list_node in_all;
};

/* The accounts of all tenants. An account without any bytes is freed when it leaves the
 * cache. */
struct accounts {
    struct map by_id;
    struct list all;
    /* The recently changed accounts, so that a message needs no hash lookup. */
    struct account *cache[ACCOUNT_CACHE_SLOTS];
    struct account sum; /* The sums over all accounts. Only `bytes` is used. */
};

/* The bytes that each account has in one segment file, ordered by account id. A null pointer is
 * an empty table. Free a table with mem_free(). */
struct charges {
    uint32_t count;
    struct charge {
        uint64_t account;
        uint32_t bytes; /* Above 0. */
    } rows[];
};

/* Returns the account id of an access key. It is derived from the key's id, so a key that is
 * deleted and created again is still charged for what it has stored. */
uint64_t account_id_of_key(struct slice key_id);

/* Returns the account id for the passwords of a queue that has no owner. */
static inline uint64_t
account_id_of_queue(uint64_t number)
{
    return number << 1;
}

/* Initializes an empty set of accounts. */
void accounts_init(struct accounts *all);

/* Frees all accounts. */
void accounts_fini(struct accounts *all);

/* Returns the account with this id, after creating it if necessary and moving it into
 * the cache. This is a helper of account_add(), which other modules should call
 * instead. */
struct account *account_load(struct accounts *all, uint64_t id);

static inline unsigned
account_cache_slot(uint64_t id)
{
    return (unsigned)(id >> 1) % ACCOUNT_CACHE_SLOTS;
}

/* Adds `bytes` to a counter. The arithmetic is unsigned, so a negated value subtracts. */
static inline void
account_add(struct accounts *all, uint64_t id, enum account_counter counter, uint64_t bytes)
{
    struct account *a = all->cache[account_cache_slot(id)];
    if (a == NULL || a->id != id)
        a = account_load(all, id);
    a->bytes[counter] += bytes;
    all->sum.bytes[counter] += bytes;
}

/* Returns the account with this id, or a static account without bytes if there is none.
 * The result is valid until the replicated state changes. */
const struct account *account_find(const struct accounts *all, uint64_t id);

/* Returns the account's part of state_stored_bytes(). */
static inline uint64_t
account_memory_bytes(const struct account *a)
{
    return a->bytes[ACCOUNT_MESSAGES] + a->bytes[ACCOUNT_SHARED] + a->bytes[ACCOUNT_DEDUPS] +
           a->bytes[ACCOUNT_PRODUCERS] + a->bytes[ACCOUNT_WINDOWS] + a->bytes[ACCOUNT_METADATA] +
           a->bytes[ACCOUNT_SUBSCRIPTIONS];
}

/* Returns the account's part of the memory that the leader has admitted (broker/core/memory.h).
 * Only an admission increases the sum of this value over all accounts. */
static inline uint64_t
account_admitted_bytes(const struct account *a)
{
    return account_memory_bytes(a) - a->bytes[ACCOUNT_PRODUCERS] + a->bytes[ACCOUNT_HEADROOM] +
           a->bytes[ACCOUNT_QUEUES] + a->bytes[ACCOUNT_SEGMENTS];
}

/* Returns the number of bytes by which the account would grow if its copies of topic messages were
 * paged out. Copies share their data in memory, but not on disk. */
static inline uint64_t
account_unsharing_bytes(const struct account *a)
{
    return excess_u64(a->bytes[ACCOUNT_COPIES], a->bytes[ACCOUNT_SHARED]);
}

/* Returns everything that the account has in memory, in backlogs and in archives. Each copy of a
 * topic message that can be paged out counts in full. */
static inline uint64_t
account_stored_bytes(const struct account *a)
{
    return account_memory_bytes(a) + account_unsharing_bytes(a) + a->bytes[ACCOUNT_BACKLOG] +
           a->bytes[ACCOUNT_ARCHIVE];
}

/* Returns the account that has the most bytes in the table, or 0 if the table is empty. */
uint64_t charges_largest(const struct charges *table);

/* --- Internal to src/queue --- */

/* Adds `bytes` to the account's row, and may reallocate the table. A negated value subtracts. */
void charges_add(struct charges **table, uint64_t account, uint32_t bytes);

/* Returns a copy of the table, which the caller owns. */
struct charges *charges_copy(const struct charges *table);

/* Adds each row to its account's counter if sign is 1, and subtracts it if sign is UINT64_MAX. */
void charges_apply(struct accounts *all,
                   const struct charges *table,
                   enum account_counter counter,
                   uint64_t sign);

/* Appends the encoded table. */
void charges_encode(struct bytes *out, const struct charges *table);

/* Decodes a table, which the caller owns. Sets r->bad and returns NULL if the table is invalid
 * or its rows do not add up to total_bytes. */
struct charges *charges_decode(struct reader *r, uint32_t total_bytes);

/* Recomputes all accounts from the queues. Returns a static description of the first
 * difference, or NULL. Checks nothing while a deleted queue is waiting to be freed. */
const char *accounts_find_fault(const struct state *s);

#endif
