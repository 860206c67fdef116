/* Bounds the nesting of a client's JSON that is stored and later embedded in replies, which have a
 * limit on their own depth. Any thread. */
#ifndef HF_BASE_JSON_DEPTH_H
#define HF_BASE_JSON_DEPTH_H

#include "base/json/json_tree.h"

#define JSON_EMBEDDED_DEPTH 8

/* Returns true if no value is nested more than `depth` levels below the node. */
static inline bool
json_is_within_depth(const struct json_node *node, unsigned depth)
{
    for (uint32_t i = 0; i < node->count; i++)
        if (depth == 0 || !json_is_within_depth(&node->children[i], depth - 1))
            return false;
    return true;
}

/* Returns true if the node is an object that any reply can embed. */
static inline bool
json_is_embeddable(const struct json_node *node)
{
    return node->type == JSON_OBJECT && json_is_within_depth(node, JSON_EMBEDDED_DEPTH);
}

#endif
