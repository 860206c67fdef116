/* Implements the trees that are keyed by number. */
#include "protocol/amqp/index.h"

#include "base/container/list.h"
#include "base/minmax.h"

static int
compare_number(const void *key, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)key, CONTAINER_OF(node, struct amqp_entry, node)->number);
}

static int
compare_entries(const struct tree_node *a, const struct tree_node *b)
{
    return compare_number(&CONTAINER_OF(a, struct amqp_entry, node)->number, b);
}

void
amqp_index_init(struct tree *index)
{
    tree_init(index, compare_entries);
}

struct amqp_entry *
amqp_index_from(const struct tree *index, uint64_t number)
{
    /* Check the tree's first entry before searching, because it is usually the
     * result. */
    struct tree_node *node = index->first;
    if (node != NULL && compare_number(&number, node) > 0)
        node = tree_lower(index, &number, false, compare_number);
    return node == NULL ? NULL : CONTAINER_OF(node, struct amqp_entry, node);
}

struct amqp_entry *
amqp_index_find(const struct tree *index, uint64_t number)
{
    struct amqp_entry *entry = amqp_index_from(index, number);
    return entry != NULL && entry->number == number ? entry : NULL;
}
