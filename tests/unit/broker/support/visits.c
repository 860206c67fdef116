/* The linker redirects the calls of tree_next() to this file (tests/unit/broker.mk). */
#include "tests/unit/broker/support/visits.h"

#include "base/container/tree.h"

struct tree_node *__real_tree_next(const struct tree_node *node);
struct tree_node *__wrap_tree_next(const struct tree_node *node);

static uint64_t visits;

struct tree_node *
__wrap_tree_next(const struct tree_node *node)
{
    visits++;
    return __real_tree_next(node);
}

uint64_t
visits_take(void)
{
    uint64_t count = visits;
    visits = 0;
    return count;
}
