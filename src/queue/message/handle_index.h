/* Finds by id the resident messages that may have a receipt handle of another queue or of an
 * earlier id, so that a stale handle needs no search of all queues.
 *
 * A message is in the index if it had a lease number when it entered its queue or was loaded. Most
 * messages never have an entry, so the entries are separate
 * allocations. The index is not replicated, and can differ between nodes.
 *
 * Only durable messages are moved, replayed or loaded, so only they have entries. The memory budget
 * counts an entry as part of the message's MESSAGE_HISTORY_MAX_BYTES (message_history.c). */
#ifndef HF_QUEUE_HANDLE_INDEX_H
#define HF_QUEUE_HANDLE_INDEX_H

#include "queue/state.h"

struct handle_entry {
    struct tree_node in_state; /* The node in state->handles. */
    const struct message *message;
};

/* Initializes an empty index. */
void handle_index_init(struct state *s);

/* Adds m, unless it is already in the index. */
void handle_index_add(struct state *s, struct message *m);

/* Removes m, which must be in the index. */
void handle_index_remove(struct state *s, struct message *m);

/* Returns the entry with an id from *low to *high that follows `after`, or the first if that is
 * NULL. Returns NULL at the end. The copies of a topic's message can share an id. A message's queue
 * may be deleted. */
const struct handle_entry *handle_index_next(const struct state *s,
                                             const struct uuid *low,
                                             const struct uuid *high,
                                             const struct handle_entry *after);

#endif
