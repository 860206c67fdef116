/* Held: a list for each state, and a tree of all that have an id. */
#include "client/unacked.h"

#include "base/mem.h"
#include "rpc/error.h"

#include <assert.h>
#include <string.h>

static int
compare_id_cb(const void *id, const struct tree_node *node)
{
    return strcmp(id, CONTAINER_OF(node, struct held, by_id)->id);
}

static int
compare_cb(const struct tree_node *a, const struct tree_node *b)
{
    return compare_id_cb(CONTAINER_OF(a, struct held, by_id)->id, b);
}

static struct held *
find(const struct holding *h, const char *id)
{
    struct tree_node *node = tree_find(&h->by_id, id, compare_id_cb);
    return node != NULL ? CONTAINER_OF(node, struct held, by_id) : NULL;
}

static struct held *
held_new(const struct fields *frame)
{
    struct held *x = mem_calloc(1, sizeof *x + frame->text.size + 1);
    uint64_t deliveries = fields_number(frame, "deliveries");
    x->json = memcpy(x + 1, frame->text.data, frame->text.size);
    x->deliveries = deliveries != 0 ? deliveries : 1;
    (void)fields_copy(frame, "id", x->id, sizeof x->id);
    return x;
}

static void
enter(struct holding *h, struct held *x, enum held_state state)
{
    x->state = state;
    list_push_back(&h->in[state], &x->in_state);
    h->count[state]++;
}

static void
leave(struct holding *h, struct held *x)
{
    list_remove(&x->in_state);
    h->count[x->state]--;
    mem_free(x->again);
    x->again = NULL;
}

static void
insert(struct holding *h, struct held *x)
{
    enter(h, x, HELD_WAITING);
    if (x->id[0] != '\0')
        tree_insert(&h->by_id, &x->by_id);
}

void
holding_init(struct holding *h)
{
    *h = (struct holding){.count = {0}};
    for (int i = 0; i < HELD_STATES; i++)
        list_init(&h->in[i]);
    tree_init(&h->by_id, compare_cb);
}

void
holding_fini(struct holding *h)
{
    for (int i = 0; i < HELD_STATES; i++)
        holding_forget_all(h, (enum held_state)i);
}

struct held *
holding_first(const struct holding *h, enum held_state state)
{
    struct list_node *node = list_first(&h->in[state]);
    return node != NULL ? CONTAINER_OF(node, struct held, in_state) : NULL;
}

void
holding_move(struct holding *h, struct held *x, enum held_state state)
{
    leave(h, x);
    enter(h, x, state);
}

void
holding_forget(struct holding *h, struct held *x)
{
    leave(h, x);
    if (tree_is_linked(&x->by_id))
        tree_remove(&h->by_id, &x->by_id);
    mem_free(x);
}

void
holding_forget_all(struct holding *h, enum held_state state)
{
    LIST_FOREACH_SAFE (node, &h->in[state])
        holding_forget(h, CONTAINER_OF(node, struct held, in_state));
}

void
holding_withdraw(struct holding *h, const char *id)
{
    struct held *x = find(h, id);
    if (x != NULL && (x->state == HELD_WAITING || x->state == HELD_KEPT))
        holding_forget(h, x);
}

/* The message was given back, that has counted, and here it is again. */
static bool
is_next_attempt(const struct held *known, const struct held *x)
{
    return known->verdict == HOLDFAST_RETRY && x->deliveries > known->deliveries;
}

void
holding_add(struct holding *h, const struct fields *frame)
{
    struct held *x = held_new(frame);
    struct held *known = find(h, x->id);
    if (known == NULL) {
        insert(h, x);
    } else if (known->state == HELD_JUDGED && is_next_attempt(known, x)) {
        holding_forget(h, known); /* repeating the verdict would use this attempt up */
        insert(h, x);
    } else if (known->state == HELD_SENT) {
        mem_free(known->again); /* the answer will show what it is */
        known->again = x;
    } else {
        mem_free(x);
    }
}

void
holding_take_answer(struct holding *h, int code)
{
    struct held *x = holding_first(h, HELD_SENT);
    assert(x != NULL);
    if (code == FAILURE_NACK && x->verdict == HOLDFAST_REJECT) {
        x->verdict = HOLDFAST_ACK; /* of durability 0, which cannot be a dead letter */
        holding_move(h, x, HELD_JUDGED);
        return;
    }
    /* A delivery can overtake an answer. If the verdict was not about that delivery,
     * the session still holds it. */
    struct held *again = x->again;
    bool is_new =
        again != NULL && (code == FAILURE_NO_MESSAGE || is_next_attempt(x, again));
    if (is_new)
        x->again = NULL;
    holding_forget(h, x);
    if (is_new)
        insert(h, again);
}

void
holding_take_back(struct holding *h)
{
    size_t later = h->count[HELD_JUDGED];
    while (h->count[HELD_SENT] > 0)
        holding_move(h, holding_first(h, HELD_SENT), HELD_JUDGED);
    for (; later > 0; later--) /* from the front to the end */
        holding_move(h, holding_first(h, HELD_JUDGED), HELD_JUDGED);
}
