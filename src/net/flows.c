/* Keeps the table of flows and adjusts their windows. */
#include "net/flows.h"

#include "base/mem.h"
#include "base/minmax.h"

#include <assert.h>

/* The part of the target delay that is left for processing. */
#define TARGET_WORK_US 3000
#define STEP_DIVISOR   8
/* A round trip of this many times the target halves the window. */
#define LATE_FACTOR    4
/* The minimum is divided among at most this many threads, because a flow may use only one. */
#define SHARES_MAX     4

/* Up to this size, the time of an fsync hardly depends on its size. */
#define SMALL_SYNC_BYTES  (32u << 10)
/* The rate at which a slow disk writes the log while it also writes the backlog and snapshots. */
#define DISK_BYTES_PER_US 32

/* Moves an estimate of a median by a limited step towards a sample, and returns the result. */
static uint64_t
track_median(uint64_t estimate, uint64_t sample)
{
    return estimate == 0 ? sample : clamp_u64(sample, estimate * 3 / 4, estimate * 4 / 3 + 1);
}

void
flows_add_sync(struct sync_estimate *e, uint64_t took_us, uint64_t size_bytes, uint64_t now_ms)
{
    e->all_us = track_median(e->all_us, took_us);
    if (size_bytes <= SMALL_SYNC_BYTES)
        e->small_us = track_median(e->small_us, took_us);
    recent_min_add(&e->fixed_us, excess_u64(took_us, size_bytes / DISK_BYTES_PER_US), now_ms);
}

/* With overlapping batches, a request waits for the previous commit and then for its own. The
 * fastest commit may have needed no fsync, and the fsync of a large batch takes longer. */
uint64_t
flows_target_us(const struct sync_estimate *e, uint64_t commit_us)
{
    uint64_t sync_us = max_u64(min_u64(e->small_us, e->all_us), e->fixed_us.value);
    return TARGET_WORK_US + 2 * max_u64(commit_us, sync_us) + 2 * sync_us;
}

void
flows_init(struct flows *s, unsigned threads)
{
    *s = (struct flows){.min_bytes = FLOW_MIN_BYTES / clamp_u64(threads, 1, SHARES_MAX)};
    map_init(&s->by_key);
    list_init(&s->all);
    list_init(&s->open);
}

static void
set_busy(struct flows *s, struct request_flow *f, bool is_busy)
{
    s->busy[f->tenant_slot] -= f->is_busy;
    s->busy[f->tenant_slot] += is_busy;
    f->is_busy = is_busy;
}

static void
free_flow(struct flows *s, struct request_flow *f)
{
    assert(list_is_empty(&f->waiters));
    set_busy(s, f, false);
    s->counts[f->tenant_slot]--;
    if (list_is_linked(&f->in_open))
        list_remove(&f->in_open);
    list_remove(&f->in_all);
    map_remove(&s->by_key, &f->in_map);
    mem_free(f);
}

void
flows_fini(struct flows *s)
{
    LIST_FOREACH_SAFE (node, &s->all)
        free_flow(s, CONTAINER_OF(node, struct request_flow, in_all));
    map_fini(&s->by_key);
}

static bool
matches(const void *key, const struct map_node *node)
{
    return node->hash == *(const uint64_t *)key;
}

static struct request_flow *
find(const struct flows *s, uint64_t key)
{
    struct map_node *node = map_find(&s->by_key, key, &key, matches);
    return node == NULL ? NULL : CONTAINER_OF(node, struct request_flow, in_map);
}

static uint64_t
min_window_bytes(const struct flows *s, const struct request_flow *f)
{
    uint64_t bytes = f->is_publish ? s->min_bytes : s->min_bytes / 3 * 2;
    return max_u64(bytes / (s->busy[f->tenant_slot] + !f->is_busy), FLOW_BUSY_BYTES);
}

static uint64_t
merged_key_of(uint64_t tenant, bool is_publish)
{
    return map_hash_serial(tenant) + is_publish;
}

static uint64_t
key_of(uint64_t tenant, uint64_t queue, bool is_publish)
{
    return map_hash_serial(merged_key_of(tenant, is_publish) + 2 * queue);
}

struct request_flow *
flows_get(struct flows *s, uint64_t tenant, uint64_t queue, bool is_publish)
{
    uint64_t key = key_of(tenant, queue, is_publish);
    struct request_flow *f = find(s, key);
    if (f == NULL && s->by_key.count >= FLOWS_MAX &&
        s->counts[tenant % FLOW_TENANT_SLOTS] >= FLOWS_RESERVED) {
        key = merged_key_of(tenant, is_publish);
        f = find(s, key);
    }
    if (f != NULL)
        return f;
    f = mem_calloc(1, sizeof *f);
    f->sent = f->replied = s->sent;
    f->progress_us = s->now_us;
    f->tenant_slot = (uint32_t)(tenant % FLOW_TENANT_SLOTS);
    s->counts[f->tenant_slot]++;
    f->is_publish = is_publish;
    f->window_bytes = min_window_bytes(s, f);
    list_init(&f->waiters);
    list_push_back(&s->all, &f->in_all);
    map_insert(&s->by_key, &f->in_map, key);
    return f;
}

void
flows_set_backlog(struct flows *s, uint64_t tenant, uint64_t queue, bool has_backlog)
{
    if (has_backlog)
        (void)flows_get(s, tenant, queue, false);
    struct request_flow *f = find(s, key_of(tenant, queue, false));
    if (f != NULL)
        f->has_backlog = has_backlog;
}

bool
flows_has_backlog(const struct flows *s, uint64_t tenant, uint64_t queue)
{
    const struct request_flow *f = find(s, key_of(tenant, queue, false));
    return f != NULL && f->has_backlog;
}

void
flows_send(struct flows *s, struct request_flow *f, size_t size_bytes, struct flow_ticket *ticket)
{
    if (f->sent == f->replied)
        f->progress_us = s->now_us;
    s->sent += size_bytes;
    f->sent += size_bytes;
    if (f->timed == 0) {
        f->timed_us = s->now_us;
        f->peak_bytes = 0;
    }
    /* Of the requests that are sent together, the last one has the longest delay. */
    if (f->timed_us == s->now_us)
        f->timed = f->sent;
    f->peak_bytes = max_u64(f->peak_bytes, f->sent - f->replied);
    if (!f->is_busy && f->peak_bytes >= FLOW_BUSY_BYTES)
        set_busy(s, f, true);
    ticket->flow = f->in_map.hash;
    ticket->position = f->sent;
}

static void
adjust_window(struct flows *s, struct request_flow *f)
{
    uint64_t delay_us = s->now_us - f->timed_us;
    if (delay_us > LATE_FACTOR * s->target_us)
        f->window_bytes /= 2;
    else if (delay_us > s->target_us)
        f->window_bytes -= f->window_bytes / STEP_DIVISOR;
    else if (f->peak_bytes >= f->window_bytes)
        f->window_bytes += f->window_bytes / STEP_DIVISOR;
    set_busy(s, f, f->peak_bytes >= FLOW_BUSY_BYTES);
    f->window_bytes = max_u64(f->window_bytes, min_window_bytes(s, f));
    f->timed = 0;
}

static void
advance(struct flows *s, struct request_flow *f, uint64_t position)
{
    f->replied = position;
    f->progress_us = s->now_us;
    if (f->timed != 0 && position >= f->timed)
        adjust_window(s, f);
    if (!list_is_empty(&f->waiters) && !list_is_linked(&f->in_open))
        list_push_back(&s->open, &f->in_open);
}

void
flows_reply(struct flows *s, const struct flow_ticket *ticket)
{
    struct request_flow *f = find(s, ticket->flow);
    if (f != NULL && ticket->position > f->replied)
        advance(s, f, ticket->position);
}

void
flows_expire(struct flows *s)
{
    LIST_FOREACH_SAFE (node, &s->all) {
        struct request_flow *f = CONTAINER_OF(node, struct request_flow, in_all);
        uint64_t silent_us = s->now_us - f->progress_us;
        if (f->sent != f->replied && silent_us >= FLOW_PATIENCE_US + 2 * s->target_us) {
            f->has_backlog = false;
            advance(s, f, f->sent);
        } else if (f->sent == f->replied && silent_us >= FLOW_IDLE_US &&
                   list_is_empty(&f->waiters)) {
            free_flow(s, f);
        }
    }
}

struct request_flow *
flows_pop_open(struct flows *s)
{
    struct list_node *node = list_pop_front(&s->open);
    return node == NULL ? NULL : CONTAINER_OF(node, struct request_flow, in_open);
}
