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
#include "net/conn_steps.h"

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

/* A tenant with almost no output does not wait behind one that holds most of the budget. All other
 * tenants together stay near an eighth, which fits beside the copies of clients that read. */
static bool
may_overtake(const struct thread_budget *s, const struct budget_tenant *t)
{
    if (t->output_bytes > s->pending_output_max / 64)
        return false;
    uint64_t largest_bytes = conn_largest_tenant_output(s);
    return largest_bytes > s->pending_output_max / 3 &&
           s->pending_output_bytes <= largest_bytes + s->pending_output_max / 8;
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
    if (may_overtake(s, c->tenant))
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
    if (has_capacity(s) && has_time)
        s->copier = CONTAINER_OF(list_pop_front(&s->copies), struct conn, in_copies);
    else if (now_ms >= s->copied_ms + PATIENCE_MS)
        conn_evict(w, s->pending_output_max / 2);
    return s->copier;
}
