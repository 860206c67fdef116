/* Journal: how a leader takes back what it proposed and could not commit.
 *
 * While state->journal is set, every verb first notes the old place, session fields,
 * settings and so on. Marks name entries: undo_log_mark(index, stamp) after the verbs of
 * one entry; undo_log_commit(index) forgets (and really frees messages, sessions and
 * queues that are gone) up to that mark; undo_log_rollback() undoes everything that is
 * not committed, newest first, and state->applied and timestamp_ms go back too. After a
 * rollback the state equals (state_digest) the state that a follower has at the last
 * committed mark. Volatile messages must be dropped before a rollback. Pure.
 *
 * While there is a journal only undo_log_mark() moves state->applied and timestamp_ms (that
 * is how it knows their old values); state_apply() and state_skip() call it
 * themselves. */
#ifndef HF_QUEUE_UNDO_H
#define HF_QUEUE_UNDO_H

#include "queue/state.h"

struct undo_log *undo_log_new(void);
/* Must be empty: committed or rolled back. NULL is fine. */
void undo_log_free(struct undo_log *j);
/* Ends an entry: state->applied and timestamp_ms become these. Marking the same index again
 * with nothing in between does nothing. s->journal must be set. */
void undo_log_mark(struct state *s, uint64_t index, uint64_t timestamp_ms);
/* Up to and including the mark of index; what is not marked yet stays. */
void undo_log_commit(struct state *s, uint64_t index);
void undo_log_rollback(struct state *s);
bool undo_log_is_empty(const struct undo_log *j);

#endif
