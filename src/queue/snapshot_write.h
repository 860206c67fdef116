/* Serializes the replicated state while it continues to change, and loads such
 * snapshots.
 *
 * snapshot_begin() fixes the log index and immediately encodes the small objects:
 * queues, credentials, settings, sessions, producers and stats history.
 * snapshot_step() then encodes the messages incrementally. If an operation changes or removes a message that
 * has not been written, the old version is written first. Messages that were created
 * later are marked and skipped. The snapshot is therefore exactly the state at
 * snapshot_begin(), without a fork() or a pause.
 *
 * snapshot_next() returns the output in chunks of up to LIMIT_SNAPSHOT_CHUNK bytes. The
 * format (man/holdfast-files.5) includes a version, object counts and the state digest,
 * which the loader verifies. This module does no I/O.
 *
 * A leader's state is ahead of the commit index, and its snapshot includes all entries
 * proposed up to state->applied. The snapshot may be installed or sent only after that
 * index has committed. It must be discarded if a rollback goes below that index. */
#ifndef HF_QUEUE_SNAPSHOT_WRITE_H
#define HF_QUEUE_SNAPSHOT_WRITE_H

#include "queue/state.h"

/* Starts a snapshot, which the caller frees with snapshot_end(). A state can have only
 * one snapshot in progress. */
struct snapshot *snapshot_begin(struct state *s);
/* Returns the log index of the snapshot, which is state->applied at
 * snapshot_begin(). */
uint64_t snapshot_index(const struct snapshot *snapshot);
/* In the work limit of snapshot_step(), a message counts as one additional object for
 * each this many bytes of its contents. */
#define SNAPSHOT_OBJECT_BYTES 512

/* Visits at most `objects` more backlog segments, messages and deduplication ids. Large messages count as
 * several objects, so a step is also bounded in bytes. */
void snapshot_step(struct snapshot *snapshot, uint32_t objects);
/* Returns the next chunk, or NULL if none is ready. Only the final chunk can be partly
 * filled. The caller owns the blob. */
struct blob *snapshot_next(struct snapshot *snapshot);
/* Returns true if the snapshot is complete and snapshot_next() has returned all
 * chunks. */
bool snapshot_is_done(const struct snapshot *snapshot);
/* Detaches a snapshot from its state and frees it, whether or not it is complete.
 * snapshot may be NULL. */
void snapshot_end(struct snapshot *snapshot);

/* Writes m if the snapshot still needs it. State operations call this before they
 * change or remove a message. */
void snapshot_touch(struct snapshot *snapshot, struct message *m);
/* Works like snapshot_touch() for a deduplication id of q. */
void snapshot_touch_dedup(struct snapshot *snapshot, struct queue *q, struct dedup *d);

/* Creates a loader, which reads a snapshot incrementally into a new state. */
struct snapshot_loader *snapshot_loader_new(void);
/* Sets the expected size of the snapshot. This optional hint reduces the resizing of
 * maps. */
void snapshot_loader_expect(struct snapshot_loader *l, uint64_t size_bytes);
/* Loads the next chunk, which may have any size. Returns ST_CORRUPT for invalid data,
 * ST_VERSION for an unsupported format, or ST_NOMEM. After an error, every later call
 * returns the same error. */
enum status snapshot_loader_feed(struct snapshot_loader *l,
                                 struct slice chunk) MUST_USE;
/* Returns the error text after ST_VERSION. The text is valid until the loader is
 * freed. */
const char *snapshot_loader_version_error(const struct snapshot_loader *l);
/* Frees the loader and, on success, passes ownership of the state to the caller.
 * Returns an earlier error of snapshot_loader_feed(), or ST_CORRUPT if the snapshot is
 * incomplete. */
enum status snapshot_loader_finish(struct snapshot_loader *l,
                                   struct state **ret_state) MUST_USE;

/* Frees a loader and its partly loaded state. l may be NULL. */
void snapshot_loader_free(struct snapshot_loader *l);

#endif
