/* An intrusive balanced search tree (AVL).
 *
 * The keys are stored in the objects and ordered by a comparator. Insertion, removal,
 * search and stepping to a neighbour are O(log n) in the worst case. The first and last
 * nodes are cached, because queues are consumed from the front and ids mostly increase.
 * Appending a new largest key needs only one comparison. The tree does not recurse or
 * allocate, and is not thread-safe. */
#ifndef HF_BASE_TREE_H
#define HF_BASE_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct tree_node {
    struct tree_node *parent; /* Private. The two low bits store the balance. */
    struct tree_node *left;
    struct tree_node *right;
};

/* Returns a negative number, zero or a positive number if a is less than, equal to or
 * greater than b. */
typedef int tree_compare_cb(const struct tree_node *a, const struct tree_node *b);
/* Compares a search key with a node, with the same results as tree_compare_cb. */
typedef int tree_key_cb(const void *key, const struct tree_node *node);

struct tree {
    struct tree_node *root;
    struct tree_node *first; /* The smallest node, or NULL. */
    struct tree_node *last;  /* The largest node, or NULL. */
    size_t count;
    tree_compare_cb *compare;
};

/* Initializes an empty tree. */
void tree_init(struct tree *t, tree_compare_cb *compare);
/* Inserts a node. Its key must not be in the tree. */
void tree_insert(struct tree *t, struct tree_node *node);

/* Removes a node, which must be in the tree. */
void tree_remove(struct tree *t, struct tree_node *node);

/* Returns true if the node is in a tree, and false if it is zeroed or was removed. */
bool tree_is_linked(const struct tree_node *node);

/* Returns the smallest node, or NULL. */
struct tree_node *tree_first(const struct tree *t);

/* Returns the largest node, or NULL. */
struct tree_node *tree_last(const struct tree *t);

/* Returns the successor of node, or NULL. */
struct tree_node *tree_next(const struct tree_node *node);

/* Returns the predecessor of node, or NULL. */
struct tree_node *tree_prev(const struct tree_node *node);

/* Returns the node that is equal to key, or NULL. */
struct tree_node *tree_find(const struct tree *t, const void *key, tree_key_cb *cb);
/* Returns the smallest node that is >= key, or > key if strictly is true. Returns NULL
 * if there is none. */
struct tree_node *tree_lower(const struct tree *t, const void *key, bool strictly, tree_key_cb *cb);
/* Returns true if the order, balances, links and count are consistent. For tests. */
bool tree_check(const struct tree *t);

#endif
