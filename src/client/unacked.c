/* Implements the set with one list per state and a tree that is indexed by message
 * id. */
#include "client/unacked.h"

#include "base/mem.h"
#include "rpc/error.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

static int
compare_id_cb(const void *id, const struct tree_node *node)
{
    return strcmp(id, CONTAINER_OF(node, struct unacked, by_id)->id);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return compare_id_cb(CONTAINER_OF(a, struct unacked, by_id)->id, b);
}

struct unacked *
unacked_set_find(const struct unacked_set *h, const char *id)
{
    struct tree_node *node = tree_find(&h->by_id, id, compare_id_cb);
    return node != NULL ? CONTAINER_OF(node, struct unacked, by_id) : NULL;
}

static void
put_atomic_ack(struct unacked *x)
{
    if (x->atomic_ack != NULL && --x->atomic_ack->references == 0) {
        bytes_fini(&x->atomic_ack->request);
        mem_free(x->atomic_ack);
    }
    x->atomic_ack = NULL;
}

static void
unacked_free(struct unacked *x)
{
    if (x == NULL)
        return;
    put_atomic_ack(x);
    bytes_fini(&x->encoded);
    mem_free(x);
}

static void
enter(struct unacked_set *h, struct unacked *x, enum unacked_state state)
{
    x->state = state;
    list_push_back(&h->in[state], &x->in_state);
    h->count[state]++;
}

void
unacked_forget_again(struct unacked *x)
{
    unacked_free(x->again);
    x->again = NULL;
}

static void
leave(struct unacked_set *h, struct unacked *x)
{
    list_remove(&x->in_state);
    h->count[x->state]--;
    unacked_forget_again(x);
}

static void
insert(struct unacked_set *h, struct unacked *x)
{
    enter(h, x, UNACKED_WAITING);
    if (x->id[0] != '\0')
        tree_insert(&h->by_id, &x->by_id);
}

void
unacked_set_init(struct unacked_set *h)
{
    *h = (struct unacked_set){.count = {0}};
    for (int i = 0; i < UNACKED_STATES; i++)
        list_init(&h->in[i]);
    tree_init(&h->by_id, compare_cb);
}

void
unacked_set_fini(struct unacked_set *h)
{
    for (int i = 0; i < UNACKED_STATES; i++)
        unacked_set_forget_all(h, (enum unacked_state)i);
}

struct unacked *
unacked_set_first(const struct unacked_set *h, enum unacked_state state)
{
    struct list_node *node = list_first(&h->in[state]);
    return node != NULL ? CONTAINER_OF(node, struct unacked, in_state) : NULL;
}

struct unacked *
unacked_set_last(const struct unacked_set *h, enum unacked_state state)
{
    assert(h->count[state] > 0);
    return CONTAINER_OF(h->in[state].head.prev, struct unacked, in_state);
}

void
unacked_set_move(struct unacked_set *h, struct unacked *x, enum unacked_state state)
{
    leave(h, x);
    enter(h, x, state);
}

void
unacked_set_forget(struct unacked_set *h, struct unacked *x)
{
    leave(h, x);
    h->holds -= x->is_holding;
    if (tree_is_linked(&x->by_id))
        tree_remove(&h->by_id, &x->by_id);
    unacked_free(x);
}

void
unacked_set_forget_all(struct unacked_set *h, enum unacked_state state)
{
    LIST_FOREACH_SAFE (node, &h->in[state])
        unacked_set_forget(h, CONTAINER_OF(node, struct unacked, in_state));
}

/* Returns true if x is a redelivery that the nack of `known` has caused, and false if
 * the server has only resent `known` after a reconnect. A redelivery has a higher
 * delivery count, except after VERDICT_UNSEEN or a snooze, which leave the count unchanged. */
static bool
is_next_attempt(const struct unacked *known, const struct unacked *x)
{
    if (known->verdict == VERDICT_UNSEEN ||
        (known->verdict == VERDICT_RETRY && known->details.is_snooze))
        return true;
    return (known->verdict == VERDICT_RETRY || known->verdict == VERDICT_REQUEUE) &&
           x->deliveries > known->deliveries;
}

void
unacked_set_add(struct unacked_set *h,
                const char *id,
                uint64_t deliveries,
                struct slice encoded,
                uint64_t now_ms)
{
    struct unacked *x = mem_calloc(1, sizeof *x);
    (void)snprintf(x->id, sizeof x->id, "%s", id);
    x->deliveries = deliveries;
    x->arrived_ms = now_ms;
    bytes_put_slice(&x->encoded, encoded);
    struct unacked *known = unacked_set_find(h, x->id);
    if (known == NULL) {
        insert(h, x);
    } else if (known->state == UNACKED_SETTLED && is_next_attempt(known, x)) {
        /* The server has already applied the nack of `known`. Discard that nack,
         * because sending it again would settle the new delivery. */
        unacked_set_forget(h, known);
        insert(h, x);
    } else if (known->state == UNACKED_SENT) {
        /* Save this delivery until the reply to the sent verdict shows whether it is
         * new or a duplicate. */
        unacked_free(known->again);
        known->again = x;
    } else {
        known->awaits_resend = false;
        unacked_free(x);
    }
}

void
unacked_set_add_unseen(struct unacked_set *h, const char *id)
{
    struct unacked *x = mem_calloc(1, sizeof *x);
    (void)snprintf(x->id, sizeof x->id, "%s", id);
    x->verdict = VERDICT_UNSEEN;
    enter(h, x, UNACKED_SETTLED);
}

void
unacked_set_handle_reply(struct unacked_set *h, int code)
{
    struct unacked *x = unacked_set_first(h, UNACKED_SENT);
    assert(x != NULL);
    if (code == FAILURE_NACK && x->verdict == VERDICT_REJECT) {
        /* A message with durability 0 cannot become a dead letter, so acknowledge it
         * instead. */
        x->verdict = VERDICT_ACK;
        unacked_set_move(h, x, UNACKED_SETTLED);
        return;
    }
    /* The message may have been delivered again (x->again) before this reply arrived.
     * If the verdict did not apply to that delivery, the delivery is still in flight
     * and must be handled. */
    struct unacked *again = x->again;
    bool is_new = again != NULL && (code == FAILURE_NO_MESSAGE || is_next_attempt(x, again));
    if (is_new)
        x->again = NULL;
    unacked_set_forget(h, x);
    if (is_new)
        insert(h, again);
}

void
unacked_set_end_atomic_ack(struct unacked_set *h,
                           struct unacked *x,
                           const struct nack_details *failure)
{
    enum unacked_state state = x->state;
    for (size_t left = x->atomic_ack->references; left > 0; left--) {
        x = unacked_set_first(h, state);
        assert(x != NULL && x->atomic_ack != NULL);
        if (failure == NULL) {
            unacked_set_forget(h, x);
            continue;
        }
        put_atomic_ack(x);
        x->verdict = VERDICT_RETRY;
        x->details = *failure;
        unacked_set_move(h, x, UNACKED_SETTLED);
    }
}

void
unacked_set_requeue_sent(struct unacked_set *h)
{
    size_t later = h->count[UNACKED_SETTLED];
    while (h->count[UNACKED_SENT] > 0)
        unacked_set_move(h, unacked_set_first(h, UNACKED_SENT), UNACKED_SETTLED);
    /* Restore the original order: move the verdicts that were never sent behind those
     * that must be resent. */
    for (; later > 0; later--)
        unacked_set_move(h, unacked_set_first(h, UNACKED_SETTLED), UNACKED_SETTLED);
}
