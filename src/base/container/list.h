/* An intrusive doubly linked list with a sentinel.
 *
 * The node is embedded in its object, and CONTAINER_OF returns the object. A node that
 * is not in a list has next == NULL. */
#ifndef HF_BASE_LIST_H
#define HF_BASE_LIST_H

#include <stdbool.h>
#include <stddef.h>

#define CONTAINER_OF(pointer, type, member)                                                        \
    ((type *)(void *)((char *)(pointer)-offsetof(type, member)))

struct list_node {
    struct list_node *next;
    struct list_node *prev;
};

struct list {
    struct list_node head; /* The sentinel. */
};

#define LIST_FOREACH(node, list)                                                                   \
    for (struct list_node *node = (list)->head.next; node != &(list)->head; node = node->next)
/* Iterates like LIST_FOREACH, but allows the body to remove the current node. */
#define LIST_FOREACH_SAFE(node, list)                                                              \
    for (struct list_node *node = (list)->head.next, *node##_next = node->next;                    \
         node != &(list)->head; node = node##_next, node##_next = node->next)

/* Initializes an empty list. */
static inline void
list_init(struct list *l)
{
    l->head.next = l->head.prev = &l->head;
}

/* Returns true if the list has no nodes. */
static inline bool
list_is_empty(const struct list *l)
{
    return l->head.next == &l->head;
}

/* Returns true if n is in a list. */
static inline bool
list_is_linked(const struct list_node *n)
{
    return n->next != NULL;
}

/* Inserts n in front of the node `before`. */
static inline void
list_insert_before(struct list_node *before, struct list_node *n)
{
    n->prev = before->prev;
    n->next = before;
    before->prev->next = n;
    before->prev = n;
}

/* Appends n to the list. */
static inline void
list_push_back(struct list *l, struct list_node *n)
{
    list_insert_before(&l->head, n);
}

/* Prepends n to the list. */
static inline void
list_push_front(struct list *l, struct list_node *n)
{
    list_insert_before(l->head.next, n);
}

/* Removes n, which must be in a list. */
static inline void
list_remove(struct list_node *n)
{
    n->prev->next = n->next;
    n->next->prev = n->prev;
    n->next = n->prev = NULL;
}

/* Returns the first node, or NULL. */
static inline struct list_node *
list_first(const struct list *l)
{
    return list_is_empty(l) ? NULL : l->head.next;
}

/* Removes and returns the first node, or returns NULL. */
static inline struct list_node *
list_pop_front(struct list *l)
{
    struct list_node *n = list_first(l);
    if (n != NULL)
        list_remove(n);
    return n;
}

#endif
