/* Finds the original name of a queue or topic that may have only its definition in a bin. */
#include "diagnostics/declared.h"
#include "queue/metadata.h"
#include "queue/trash/definition.h"

struct slice
declared_find_alias(const struct state *s, struct slice stored)
{
    const struct slice own = virtual_host_split(stored).name;
    const struct queue *q = state_queue_by_name(s, stored);
    struct slice name = own;
    if (q != NULL) {
        name = declared_name(q);
    } else if ((q = trash_find_definition(s, stored)) != NULL) {
        struct definition_reader first = definition_open(q);
        if (definition_next(&first))
            name = metadata_original_name(first.part.queue.metadata, stored);
    }
    return slice_equal(name, own) ? slice_from_text("") : name;
}
