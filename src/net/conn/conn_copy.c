/* Limits the memory for long messages that are converted between protocols.
 *
 * A message that is delivered over the protocol on which it was published is in memory
 * only once. For another protocol it is copied, and the copy remains until the client
 * has read it. A few hundred copies could exceed the output budget
 * (conn_output_limit.c) and cause the eviction of healthy clients.
 *
 * While most of that budget is used, connections therefore wait in order for permission
 * to copy. If none can proceed for PATIENCE_MS, the connections with the most pending
 * output are evicted. */
#include "net/conn/conn_steps.h"

#define POLL_INTERVAL_MS 5
#define PATIENCE_MS      5000

/* Returns true if the thread's output budget has space for another converted copy of a
 * message. The last third of the budget is left free for the output that is encoded
 * from the copies. */
static bool
has_capacity(const struct thread_budget *s)
{
    return s->pending_output_bytes <= s->pending_output_max / 3 * 2;
}

static bool
has_small_tenant(const struct thread_budget *s, const struct conn *c)
{
    return c->tenant->output_bytes <= s->pending_output_max / 64;
}

/* Returns true if small tenants need not wait, because one tenant holds most of the output. All
 * other tenants together stay near an eighth of the budget, so that tenant regains capacity if its
 * clients read. The last eighth stays free, so that the copy does not cause an eviction.
 *
 * Overtaking does not update copied_ms, or it would keep stalled clients from being evicted. */
static bool
allows_overtaking(const struct thread_budget *s)
{
    uint64_t largest_bytes = conn_largest_tenant_output(s);
    return largest_bytes > s->pending_output_max / 3 &&
           s->pending_output_bytes <= largest_bytes + s->pending_output_max / 8 &&
           s->pending_output_bytes <= s->pending_output_max / 8 * 7;
}

/* Returns the first waiting connection that may copy now, or NULL. O(waiting connections). */
static struct conn *
find_copier(const struct thread_budget *s)
{
    if (!has_capacity(s) && !allows_overtaking(s))
        return NULL;
    LIST_FOREACH (node, &s->copies) {
        struct conn *c = CONTAINER_OF(node, struct conn, in_copies);
        if (has_capacity(s) || has_small_tenant(s, c))
            return c;
    }
    return NULL;
}

bool
conn_may_copy(struct conn *c)
{
    struct worker *w = c->worker;
    struct thread_budget *s = &w->budget;
    bool is_first = list_is_empty(&s->copies);
    conn_update_output_bytes(c);
    if (has_capacity(s) && (is_first || s->copier == c)) {
        s->copier = NULL; /* The permission is for one copy only. */
        return true;
    }
    if (has_small_tenant(s, c) && allows_overtaking(s))
        return true;
    if (is_first) {
        s->copied_ms = worker_now_ms(w);
        timers_set(&w->timers, &s->copy_timer, s->copied_ms + POLL_INTERVAL_MS);
    }
    if (!list_is_linked(&c->in_copies))
        list_push_back(&s->copies, &c->in_copies);
    return false;
}

struct conn *
conn_next_copier(struct worker *w, bool has_time)
{
    struct thread_budget *s = &w->budget;
    uint64_t now_ms = worker_now_ms(w);
    s->copier = NULL;
    if (list_is_empty(&s->copies))
        return NULL;
    timers_set(&w->timers, &s->copy_timer, now_ms + POLL_INTERVAL_MS);
    if (has_capacity(s))
        s->copied_ms = now_ms;
    if (has_time)
        s->copier = find_copier(s);
    if (s->copier != NULL)
        list_remove(&s->copier->in_copies);
    else if (now_ms >= s->copied_ms + PATIENCE_MS)
        conn_evict(w, s->pending_output_max / 2);
    return s->copier;
}
