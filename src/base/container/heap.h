/* An intrusive min-heap, used mainly for deadlines. Inserting and removing any node are
 * O(log n). The order of equal keys is unspecified. Not thread-safe. */
#ifndef HF_BASE_HEAP_H
#define HF_BASE_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct heap_node {
    uint64_t at; /* The key, for example a deadline in ms. */
    /* The index in the heap plus 1, or 0 if the node is not in a heap. */
    size_t position;
};

struct heap {
    struct heap_node **nodes;
    size_t count;
    size_t capacity;
};

/* Initializes an empty heap. */
void heap_init(struct heap *h);

/* Frees the heap's array. The caller owns the nodes. */
void heap_fini(struct heap *h);

/* Inserts a node with the key at. The node must not be in a heap. Aborts if memory runs
 * out. */
void heap_insert(struct heap *h, struct heap_node *node, uint64_t at);

/* Removes a node. Does nothing if the node is not in a heap. */
void heap_remove(struct heap *h, struct heap_node *node);

/* Returns the node with the smallest key, or NULL. */
struct heap_node *heap_first(const struct heap *h);

/* Returns true if the node is in a heap. */
static inline bool
heap_is_linked(const struct heap_node *node)
{
    return node->position != 0;
}

#endif
