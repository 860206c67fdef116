/* Keeps the entries in a tree that is ordered by message id, and then by the message's address. */
#include "queue/message/handle_index.h"

#include "base/mem.h"
#include "base/minmax.h"

static const struct message *
message_of(const struct tree_node *node)
{
    return CONTAINER_OF(node, struct handle_entry, in_state)->message;
}

static int
compare_id_cb(const void *id, const struct tree_node *node)
{
    return uuid_compare(id, &message_of(node)->id);
}

static int
compare_message_cb(const void *key, const struct tree_node *node)
{
    const struct message *m = key;
    int order = compare_id_cb(&m->id, node);
    return order != 0 ? order : compare_u64((uintptr_t)m, (uintptr_t)message_of(node));
}

static int
compare_nodes_cb(const struct tree_node *a, const struct tree_node *b)
{
    return compare_message_cb(message_of(a), b);
}

void
handle_index_init(struct state *s)
{
    tree_init(&s->handles, compare_nodes_cb);
}

void
handle_index_add(struct state *s, struct message *m)
{
    if (m->is_in_handle_index)
        return;
    struct handle_entry *entry = mem_calloc(1, sizeof *entry);
    entry->message = m;
    tree_insert(&s->handles, &entry->in_state);
    m->is_in_handle_index = true;
}

void
handle_index_remove(struct state *s, struct message *m)
{
    struct tree_node *node = tree_find(&s->handles, m, compare_message_cb);
    tree_remove(&s->handles, node);
    mem_free(CONTAINER_OF(node, struct handle_entry, in_state));
    m->is_in_handle_index = false;
}

const struct handle_entry *
handle_index_next(const struct state *s,
                  const struct uuid *low,
                  const struct uuid *high,
                  const struct handle_entry *after)
{
    const struct tree_node *node = after != NULL
                                       ? tree_next(&after->in_state)
                                       : tree_lower(&s->handles, low, false, compare_id_cb);
    return node == NULL || compare_id_cb(high, node) < 0
               ? NULL
               : CONTAINER_OF(node, struct handle_entry, in_state);
}
