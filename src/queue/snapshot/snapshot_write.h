/* Serializes the replicated state while it continues to change, and loads such
 * snapshots.
 *
 * snapshot_begin() fixes the log index and encodes only the access keys, of which there are few.
 * snapshot_step() then encodes the other objects incrementally. If an operation changes or removes
 * an object that has not been written, the old version is written first. Objects that were created
 * later are marked and skipped. The snapshot is therefore exactly the state at snapshot_begin(),
 * without a fork() or a pause (decision "snapshots").
 *
 * Each event, session, producer, subscription, backlog segment, message and deduplication id is an
 * object. The rest of a queue, called its own fields, is one more object. It includes the settings,
 * credentials, tasks, recent statistics and archive manifest.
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
#include "queue/work_steps.h"

struct backlog_segment;
struct producer;
struct schedule;
struct stored_event;
struct subscription;

/* Starts a snapshot, which the caller frees with snapshot_end(). A state can have only
 * one snapshot in progress, which is state->snapshot until it is complete. */
struct snapshot *snapshot_begin(struct state *s);
/* Returns the log index of the snapshot, which is state->applied at
 * snapshot_begin(). */
uint64_t snapshot_index(const struct snapshot *snapshot);
/* Returns the digest that the state had at snapshot_begin(). The snapshot must be complete. */
uint64_t snapshot_digest(const struct snapshot *snapshot);
/* In the work limit of snapshot_step(), each this many bytes of output count as one
 * additional object. */
#define SNAPSHOT_OBJECT_BYTES 512
/* What one such object adds to state.work_steps. Output that a change triggers is charged too. */
#define SNAPSHOT_OBJECT_STEPS (SNAPSHOT_OBJECT_BYTES / WORK_STEP_BYTES)

/* Visits objects until the work reaches `objects` or the snapshot is complete. Returns the work
 * done, which can exceed the limit by the size of the last object. */
uint32_t snapshot_step(struct snapshot *snapshot, uint32_t objects);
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
struct job_entry;
/* Works like snapshot_touch() for an entry in the index of q's job ids. */
void snapshot_touch_job(struct snapshot *snapshot, struct queue *q, struct job_entry *job);
/* Works like snapshot_touch() for the own fields of q. state_apply_record() calls it for the
 * record's queue, so an operation needs it only if it changes another queue or the broker calls it
 * directly. */
void snapshot_touch_queue(struct snapshot *snapshot, struct queue *q);
/* Works like snapshot_touch() for a session. */
void snapshot_touch_session(struct snapshot *snapshot, struct session *x);
/* Works like snapshot_touch() for a producer of q. */
void snapshot_touch_producer(struct snapshot *snapshot, struct queue *q, struct producer *p);
/* Works like snapshot_touch() for a schedule. */
void snapshot_touch_schedule(struct snapshot *snapshot, struct schedule *x);
/* Works like snapshot_touch() for a subscription. */
void snapshot_touch_subscription(struct snapshot *snapshot, struct subscription *sub);
/* Works like snapshot_touch() for a backlog segment of q. */
void snapshot_touch_segment(struct snapshot *snapshot, struct queue *q, struct backlog_segment *g);
/* Works like snapshot_touch() for an event. */
void snapshot_touch_event(struct snapshot *snapshot, struct stored_event *e);
/* Writes the oldest chunk of outcomes that the snapshot still needs of q, which must have been
 * touched. Returns false if there is none. */
bool snapshot_write_outcomes(struct snapshot *snapshot, struct queue *q);
/* Completes the snapshot if it began on a state with uncommitted changes, which a replica avoids.
 * Otherwise the rollback changes only objects that are already marked. */
void snapshot_before_rollback(struct snapshot *snapshot);

/* Creates a loader, which reads a snapshot incrementally into a new state. */
struct snapshot_loader *snapshot_loader_new(void);
/* Sets the expected size of the snapshot. This optional hint reduces the resizing of
 * maps. */
void snapshot_loader_expect(struct snapshot_loader *l, uint64_t size_bytes);
/* Loads the next chunk, which may have any size. Returns ST_CORRUPT for invalid data,
 * ST_VERSION for an unsupported format, or ST_NOMEM. After an error, every later call
 * returns the same error. */
enum status snapshot_loader_feed(struct snapshot_loader *l, struct slice chunk) MUST_USE;
/* Returns the error text after ST_VERSION. The text is valid until the loader is
 * freed. */
const char *snapshot_loader_version_error(const struct snapshot_loader *l);
/* Frees the loader and, on success, passes ownership of the state to the caller.
 * Returns an earlier error of snapshot_loader_feed(), or ST_CORRUPT if the snapshot is
 * incomplete. */
enum status snapshot_loader_finish(struct snapshot_loader *l, struct state **ret_state) MUST_USE;

/* Frees a loader and its partly loaded state. l may be NULL. */
void snapshot_loader_free(struct snapshot_loader *l);

#endif
