/* Implements the heap as an array with four children per node. This halves the depth
 * of a binary heap, and the children of a node are adjacent in memory.
 *
 * Invariants: nodes[i]->position == i + 1. No node has a smaller key than its
 * parent. */
#include "base/container/heap.h"

#include "base/mem.h"

#include <assert.h>

#define FAN_OUT        4
#define CAPACITY_FIRST 64

void
heap_init(struct heap *h)
{
    *h = (struct heap){NULL, 0, 0};
}

void
heap_fini(struct heap *h)
{
    mem_free(h->nodes);
    heap_init(h);
}

static void
set_slot(struct heap *h, size_t index, struct heap_node *node)
{
    h->nodes[index] = node;
    node->position = index + 1;
}

/* Moves the vacant slot at index up until node fits there, and stores node in it. */
static void
sift_up(struct heap *h, size_t index, struct heap_node *node)
{
    while (index > 0) {
        size_t parent = (index - 1) / FAN_OUT;
        if (h->nodes[parent]->at <= node->at)
            break;
        set_slot(h, index, h->nodes[parent]);
        index = parent;
    }
    set_slot(h, index, node);
}

/* Moves the vacant slot at index down until node fits there, and stores node in it. */
static void
sift_down(struct heap *h, size_t index, struct heap_node *node)
{
    for (;;) {
        size_t child = index * FAN_OUT + 1;
        if (child >= h->count)
            break;
        size_t end = child + FAN_OUT < h->count ? child + FAN_OUT : h->count;
        size_t min = child;
        for (child++; child < end; child++)
            if (h->nodes[child]->at < h->nodes[min]->at)
                min = child;
        if (node->at <= h->nodes[min]->at)
            break;
        set_slot(h, index, h->nodes[min]);
        index = min;
    }
    set_slot(h, index, node);
}

void
heap_insert(struct heap *h, struct heap_node *node, uint64_t at)
{
    assert(!heap_is_linked(node));
    if (h->count == h->capacity) {
        h->capacity = h->capacity == 0 ? CAPACITY_FIRST : h->capacity * 2;
        h->nodes = mem_realloc(h->nodes, h->capacity * sizeof(struct heap_node *));
    }
    node->at = at;
    sift_up(h, h->count++, node);
}

void
heap_remove(struct heap *h, struct heap_node *node)
{
    if (!heap_is_linked(node))
        return;
    size_t index = node->position - 1;
    assert(index < h->count && h->nodes[index] == node);
    node->position = 0;
    struct heap_node *last = h->nodes[--h->count];
    if (last == node)
        return;
    /* The last node may belong either above or below the vacant slot. */
    if (index > 0 && last->at < h->nodes[(index - 1) / FAN_OUT]->at)
        sift_up(h, index, last);
    else
        sift_down(h, index, last);
}

struct heap_node *
heap_first(const struct heap *h)
{
    return h->count == 0 ? NULL : h->nodes[0];
}
