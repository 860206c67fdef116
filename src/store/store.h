/* Keeps a directory of segment files consistent with a committed manifest. A node runs two
 * of these stores: one for topic archives (queue/topic/topic.h) and one for the backlogs of
 * queues (queue/backlog/backlog.h). archive.c and backlog.c contain all their differences.
 *
 * A store writes committed bytes to their segments. It also verifies files against the
 * manifest, fetches missing segments from peers and deletes dropped segments. It stores
 * nothing but the segments. After a crash, the snapshot has the manifest, and replaying
 * the log produces every byte that was not synced.
 *
 *              needs verification             wrong checksum
 *      INTACT -------------------> SUSPECT -----------------------> MISSING
 *         ^                           |                              |   | no copy
 *         +----- verified ------------+                              |   v is complete
 *         +----- fetched, or restored by an operator ----------------+- LOST
 *
 * A file that is too short or was evicted becomes MISSING immediately. New messages are
 * written to a segment in every state.
 *
 * Invariants:
 * - K1: An archive byte is returned to the broker only if this process has written it or
 *   has verified its segment. A LOST segment is read unverified, because no better copy
 *   exists and each message has its own checksums. Backlog bytes are verified only if the
 *   broker has found them corrupt (invariant P4 in queue/backlog/backlog.h).
 * - K2: A sync job completes when all earlier bytes from the log are durable or dropped
 *   from the manifest. Only an archive store abandons bytes for lack of disk space.
 *   The job does not wait for the repair of a file that was damaged after it was written.
 * - K3: Bytes that a file already contains are not written again.
 * - K4: When a snapshot is installed, each segment that differs from its manifest is
 *   verified again or deleted. The node may have written entries that the cluster has
 *   since lost in a power failure.
 * - K5: An archive store evicts or abandons bytes that a subscription may still need only if a
 *   majority of the voters has intact archives and enough space to keep them.
 * - K6: A file is marked as incomplete before a write that can leave a gap in it, and until it
 *   is intact and synced. A restart does not trust such a file, and does not report it as damaged.
 *
 * The caller supplies the time and the file operations (store/files.h). All functions
 * run on one thread. */
#ifndef HF_STORE_STORE_H
#define HF_STORE_STORE_H

#include "store/job.h"

/* The free space that the stores leave on all but small disks (store/space.c). */
#define STORE_MARGIN_BYTES (UINT64_C(1) << 30)

struct segment_store;

struct segment_store_callbacks {
    /* Passes a job from the store to the core thread. The callback takes ownership of
     * the job. */
    void (*return_cb)(void *ctx, struct store_job *job);
    /* Reports a log event with its formatted fields. */
    void (*event_cb)(void *ctx, const char *event, const char *fields);
    void *ctx;
};

/* Creates a store of the kind that files->ctx names, and lists the existing files without reading
 * them. The caller frees it with segment_store_free(). */
struct segment_store *segment_store_new(const struct store_files *files,
                                        const struct segment_store_callbacks *callbacks);

/* Frees k, which may be NULL, and any pending STORE_JOB_SYNC. */
void segment_store_free(struct segment_store *k);

/* Handles a job and passes it to return_cb when it is done. Takes ownership of job.
 * now_ms is monotonic and not 0. */
void segment_store_handle(struct segment_store *k, struct store_job *job, uint64_t now_ms);
/* Performs one step of background work, on at most a few files. Returns the time of the
 * next step, or UINT64_MAX if there is no work. Call it again after handling a job. */
uint64_t segment_store_step(struct segment_store *k, uint64_t now_ms);

#endif
