/* Replaces the set of access keys as a unit. Sets are immutable and reference-counted,
 * so a request can finish with the set that it started with. */
#include "node/keyring.h"

#include "base/log.h"
#include "base/minmax.h"
#include "base/now.h"

#include <stdio.h>
#include <string.h>

/* A smaller change of the measured offset does not cause a new copy. */
#define OFFSET_JITTER_MS 100

void
keyring_init(struct keyring *k)
{
    (void)pthread_mutex_init(&k->lock, NULL);
    k->keys = access_keys_new(0);
    k->keys->is_suspended = true;
    (void)snprintf(k->suspension, sizeof k->suspension, "the node is starting");
    memcpy(k->keys->suspension, k->suspension, sizeof k->suspension);
    k->has_logged_suspension = false;
    /* A newly created replicated state also has no keys and an access_version of 0. */
    k->version = 0;
    k->time_offset_ms = 0;
    k->is_blank = false;
    k->current_until_ms = 0;
}

void
keyring_fini(struct keyring *k)
{
    access_keys_put(k->keys);
    (void)pthread_mutex_destroy(&k->lock);
}

/* Logs that the node has stopped or resumed accepting access keys. Every node starts
 * without accepting them, so the end of that initial suspension is not logged. */
static void
log_suspension(struct keyring *k, bool is_suspended)
{
    if (is_suspended)
        log_event(LOG_WARN, "keys.suspended", "reason=%s",
                  "\"this node is out of contact with the leader or is a standby, so it accepts "
                  "only the control socket\"");
    else if (k->has_logged_suspension)
        log_event(LOG_INFO, "keys.resumed", "reason=%s",
                  "\"this node has the leader's access keys again\"");
    k->has_logged_suspension = is_suspended;
}

void
keyring_set_time_offset(struct keyring *k, uint64_t offset_ms)
{
    if (max_u64(offset_ms, k->time_offset_ms) - min_u64(offset_ms, k->time_offset_ms) <=
        OFFSET_JITTER_MS)
        return;
    k->time_offset_ms = offset_ms;
    k->version = UINT64_MAX;
}

void
keyring_set_blank(struct keyring *k, bool is_blank)
{
    if (k->is_blank != is_blank)
        k->version = UINT64_MAX;
    k->is_blank = is_blank;
}

/* Returns the access keys, with their grace periods converted from cluster time to the wall clock. */
static struct access_keys *
copy_keys(const struct keyring *k, const struct state *s, uint64_t wall_ms)
{
    struct access_keys *set =
        access_keys_of(s, excess_u64(wall_ms, k->time_offset_ms), k->time_offset_ms);
    if (set->expires_ms != UINT64_MAX)
        set->expires_ms += k->time_offset_ms;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->keys[i].until_ms != 0)
            set->keys[i].until_ms += k->time_offset_ms;
    return set;
}

static void
replace_keys(struct keyring *k, struct access_keys *fresh)
{
    (void)pthread_mutex_lock(&k->lock);
    struct access_keys *old = k->keys;
    k->keys = fresh;
    (void)pthread_mutex_unlock(&k->lock);
    access_keys_put(old);
}

bool
keyring_sync(struct keyring *k,
             const struct state *s,
             uint64_t wall_ms,
             uint64_t current_until_ms,
             bool is_suspended)
{
    bool is_changed = k->keys->is_suspended != is_suspended || k->version != s->access_version ||
                      wall_ms >= k->keys->expires_ms ||
                      (is_suspended && strcmp(k->keys->suspension, k->suspension) != 0);
    if (k->keys->is_suspended != is_suspended)
        log_suspension(k, is_suspended);
    if (is_changed) {
        struct access_keys *fresh = is_suspended ? access_keys_new(0) : copy_keys(k, s, wall_ms);
        fresh->is_suspended = is_suspended;
        fresh->is_blank = k->is_blank;
        memcpy(fresh->suspension, k->suspension, sizeof k->suspension);
        k->version = s->access_version;
        replace_keys(k, fresh);
    }
    atomic_store_explicit(&k->current_until_ms, is_suspended ? 0 : current_until_ms,
                          memory_order_release);
    return is_changed;
}

/* This reads the clock, because the process may have been suspended since any cached time. */
bool
keyring_may_be_old(const struct keyring *k)
{
    return now_monotonic_ms() >= k->current_until_ms;
}

struct access_keys *
keyring_get(void *keyring)
{
    struct keyring *k = keyring;
    (void)pthread_mutex_lock(&k->lock);
    struct access_keys *keys = access_keys_get(k->keys);
    atomic_store_explicit(&keys->may_be_old, keys->is_suspended || keyring_may_be_old(k),
                          memory_order_relaxed);
    (void)pthread_mutex_unlock(&k->lock);
    return keys;
}
