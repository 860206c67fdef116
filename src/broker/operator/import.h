/* Imports a queue or topic from an import stream (queue/import.h) while the cluster runs.
 *
 * broker_import_begin() creates the queue with a running task of the kind TASK_IMPORT. Clients
 * cannot use the queue while that task runs. broker_import_write() turns the stream's frames into
 * log records, and broker_import_finish() ends the task. Deleting the queue cancels the import.
 *
 * Invariants:
 *
 *   M1 The task's cursor is the offset of the first frame that the state does not contain. The
 *      records of a write and the new cursor are in one log entry, so a write that is repeated
 *      after a failover or a lost reply adds nothing twice.
 *   M2 The nth imported message of a queue gets the order number n, so the stream determines the
 *      delivery order. Messages that reach the queue in another way get higher numbers.
 *
 * The functions are for the leader only. They return 0 or an error code (rpc/error.h). A reply
 * must wait for broker_barrier(). The caller must have checked that the client is an
 * administrator of the whole cluster, because a stream can name any owner, queue or topic. */
#ifndef HF_BROKER_IMPORT_H
#define HF_BROKER_IMPORT_H

#include "queue/import.h"
#include "rpc/error.h"

#define IMPORT_MOVE_ID_BYTES 8

struct broker;
struct leader_queue;

/* The state of an import after a call. The caller zeroes the struct and frees `notes`. */
struct import_progress {
    const struct queue *queue;
    struct uuid task;
    bool is_finished;
    uint64_t messages; /* The imported messages, including those of NAME.dlq. */
    uint64_t total;
    /* The number of bytes of the import stream that have been imported, excluding the
     * header frame. The client must retain the stream from this offset on, because a
     * new leader would continue there. */
    uint64_t offset;
    /* The offset at which the next write must start. It is greater than `offset` while the
     * leader has received only the first part of a frame. */
    uint64_t next_offset;
    /* The reason why broker_import_write() accepted only part of the data, or 0. It is
     * the error code of a limit that was reached, or FAILURE_NOT_NOW if a subscription
     * must wait until its topic has been imported. The client should retry after a
     * pause. */
    unsigned waits_for;
    /* True if the import waits for memory for the unread messages of a topic that does not
     * exist. */
    bool needs_topic;
    /* Lines of text about references that the import could not restore. */
    struct bytes notes;
};

/* Starts the import that the header frame describes. If a queue with that name has already been
 * created from the same header, only reports the progress of that import.
 *
 * `move` is the id of the move that the import belongs to (queue/fence.h), or NULL for a restore.
 * The id of a move's import task starts with the first IMPORT_MOVE_ID_BYTES of `move`, so that
 * the move can distinguish its own import from others.
 *
 * Fails without changing anything with FAILURE_IMPORT_DATA, FAILURE_IMPORT_VERSION, FAILURE_NAME,
 * FAILURE_NAME_TAKEN, FAILURE_QUEUES, FAILURE_NO_DISK_SPACE or FAILURE_NO_MEMORY. */
enum failure broker_import_begin(struct broker *b,
                                 struct slice header,
                                 const struct uuid *move,
                                 struct import_progress *ret_progress) MUST_USE;

/* Imports the frames in `data`, which starts at `offset` of the stream and may end anywhere. Can
 * accept only a part of the data, and accepts none if `offset` is not the expected one.
 *
 * Returns FAILURE_NO_TASK if there is no such import. Returns FAILURE_IMPORT_DATA or
 * FAILURE_IMPORT_TIME for an unacceptable frame, after importing the frames before it. */
enum failure broker_import_write(struct broker *b,
                                 const struct uuid *task,
                                 uint64_t offset,
                                 struct slice data,
                                 struct import_progress *ret_progress) MUST_USE;

/* Ends an import whose stream has size_bytes after the header, and opens the queue to clients.
 * Succeeds if the import has already finished. Returns FAILURE_NO_TASK if there is no such import,
 * and FAILURE_IMPORT_DATA if bytes or messages are missing. */
enum failure broker_import_finish(struct broker *b,
                                  const struct uuid *task,
                                  uint64_t size_bytes,
                                  struct import_progress *ret_progress) MUST_USE;

/* --- Private to src/broker --- */

/* If q is being imported, raises q->next_order above the order numbers (positions in
 * the delivery order) that the imported messages will get. See invariant M2. A new
 * leader must call this before it adds any message to q. */
void import_reserve_orders(struct queue *q);

/* Cancels the running import of a queue that is about to be deleted, if it has one. */
void import_cancel(struct broker *b, const struct queue *q);

/* Discards the part of a frame that the leader has buffered for an import. */
void import_queue_fini(struct leader_queue *lq);

/* Returns true if the leader has buffered nothing for an import into the queue. */
bool import_queue_is_idle(const struct leader_queue *lq);

#endif
