/* A bin has counters only for its largest users. A new user replaces the smallest one. */
#include "broker/publish/trash/bin_shares.h"

#include "queue/snapshot/digest.h"
#include "queue/trash/trash.h"

#define ACCOUNT_FACTOR     7
#define ROUTING_KEY_FACTOR 3

static struct bin_share *
find_share(struct bin_share shares[BIN_SHARES], uint64_t hash)
{
    const uint32_t user = (uint32_t)(hash >> 32);
    struct bin_share *smallest = shares;
    for (struct bin_share *share = shares; share < shares + BIN_SHARES; share++) {
        if (share->user == user)
            return share;
        if (share->used_bytes < smallest->used_bytes)
            smallest = share;
    }
    *smallest = (struct bin_share){.user = user};
    return smallest;
}

bool
bin_shares_admit(const struct queue *bin, uint64_t account, struct slice key, uint64_t cost_bytes)
{
    const uint64_t hash = digest_mix(DIGEST_SEED, account);
    struct bin_share *of_account = find_share(bin->bin->account_shares, hash);
    struct bin_share *of_key = find_share(bin->bin->key_shares, digest_mix_bytes(hash, key));
    const uint64_t free_bytes = excess_u64(BIN_RULE_MAX_BYTES, bin->counts.memory_bytes);
    if (bin_is_full(bin, cost_bytes) || of_account->used_bytes > ACCOUNT_FACTOR * free_bytes ||
        of_key->used_bytes > ROUTING_KEY_FACTOR * free_bytes)
        return false;
    of_account->used_bytes += (uint32_t)cost_bytes;
    of_key->used_bytes += (uint32_t)cost_bytes;
    return true;
}
