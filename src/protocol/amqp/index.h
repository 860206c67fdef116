/* Finds the channels, links and deliveries of an AMQP connection by number. An index is a tree,
 * because clients choose the numbers. Only the connection's network thread may use it. */
#ifndef HF_PROTOCOL_AMQP_INDEX_H
#define HF_PROTOCOL_AMQP_INDEX_H

#include "base/container/tree.h"

#include <stdint.h>

/* A node in a tree that is keyed by number. See amqp_index_init(). */
struct amqp_entry {
    struct tree_node node;
    uint64_t number;
};

/* Initializes an empty tree of struct amqp_entry, ordered by number. */
void amqp_index_init(struct tree *index);
/* Returns the entry with the given number, or NULL. */
struct amqp_entry *amqp_index_find(const struct tree *index, uint64_t number);

/* Returns the first entry whose number is at least the given number, or NULL. */
struct amqp_entry *amqp_index_from(const struct tree *index, uint64_t number);

#endif
