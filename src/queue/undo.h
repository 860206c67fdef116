/* Implements the undo log, with which a leader rolls back changes that it proposed but
 * could not commit.
 *
 * While state->undo_log is set, every state operation first saves the old values in an
 * undo record. The leader calls undo_log_mark() after the operations of each entry, and
 * undo_log_commit() when an entry commits. Removed messages, sessions and queues are
 * freed only at that commit. After undo_log_rollback(), the state has the same digest
 * as a follower's state at the last committed mark.
 *
 * While there is an undo log, only undo_log_mark() may advance state->applied and
 * state->timestamp_ms, so that their old values can be restored. state_apply() and
 * state_skip() call it automatically. This module does no I/O. */
#ifndef HF_QUEUE_UNDO_H
#define HF_QUEUE_UNDO_H

#include "queue/state.h"

/* Allocates an empty undo log. */
struct undo_log *undo_log_new(void);
/* Frees an undo log, which must be empty. j may be NULL. */
void undo_log_free(struct undo_log *j);
/* Adds a mark for the end of log entry `index` to the undo log, and sets s->applied and
 * s->timestamp_ms. Repeating the newest mark has no effect. s->undo_log must be set. */
void undo_log_mark(struct state *s, uint64_t index, uint64_t timestamp_ms);
/* Discards the undo records up to the last mark at or below index, and frees the
 * objects that they retained. */
void undo_log_commit(struct state *s, uint64_t index);

/* Undoes all uncommitted changes, newest first, and restores s->applied and
 * s->timestamp_ms. The caller must call state_drop_volatile() first. */
void undo_log_rollback(struct state *s);

/* Returns true if the undo log contains no undo records or marks. */
bool undo_log_is_empty(const struct undo_log *j);

#endif
