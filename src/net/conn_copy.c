/* Connection: long messages that are converted for it.
 *
 * A message that leaves by the door that it came by is in memory once. For another door
 * it is copied, and the copy stays until the client has read it. A few hundred of these
 * at once would be more than the share for unread output (conn_output_limit.c), and clients
 * that do read would be dropped. So while most of that share is used, connections stand
 * in line for their copies. When the line does not move, those go that hold most. */
#include "net/conn_steps.h"

#define LOOK_EVERY_MS 5
#define PATIENCE_MS   5000

/* The rest is for the output that is made of the copies. */
static bool
has_capacity(const struct thread_budget *s)
{
    return s->pending_output_bytes <= s->pending_output_max / 3 * 2;
}

bool
conn_may_copy(struct conn *c)
{
    struct worker *w = c->worker;
    struct thread_budget *s = &w->budget;
    bool is_first = list_is_empty(&s->copies);
    conn_update_output_bytes(c);
    if (has_capacity(s) && (is_first || s->copier == c)) {
        s->copier = NULL; /* one for each time in line */
        return true;
    }
    if (is_first) {
        s->copied_ms = worker_now_ms(w);
        timers_set(&w->timers, &s->copy_timer, s->copied_ms + LOOK_EVERY_MS);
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
    timers_set(&w->timers, &s->copy_timer, now_ms + LOOK_EVERY_MS);
    if (has_capacity(s))
        s->copied_ms = now_ms;
    if (has_capacity(s) && has_time)
        s->copier = CONTAINER_OF(list_pop_front(&s->copies), struct conn, in_copies);
    else if (now_ms >= s->copied_ms + PATIENCE_MS)
        conn_evict(w, s->pending_output_max / 2);
    return s->copier;
}
