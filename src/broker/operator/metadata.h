/* Changes the metadata of queues and topics, which consists of tags and stored attributes
 * (queue/metadata_fields.h).
 *
 * A change has two steps. broker_metadata_prepare() computes the new map and performs all
 * checks, and broker_metadata_store() logs the map. A caller can therefore check everything
 * first, and then create a queue or change its settings in the same log entry as the metadata
 * (batch_pin()). Leader only. */
#ifndef HF_BROKER_METADATA_H
#define HF_BROKER_METADATA_H

#include "queue/metadata_fields.h"
#include "rpc/error.h"

struct broker;
struct queue;

/* Applies an encoded list of changes to a copy of the metadata of q, and stores the result in
 * the empty buffer ret_map. The caller frees that buffer, also after an error. If q is NULL, the
 * map is for a queue that the current actor (broker/core/audit.h) is about to create.
 *
 * Returns 0 or one of these error codes:
 * - FAILURE_ARGUMENT if the list is malformed or a text is not UTF-8.
 * - FAILURE_TAG if a tag's name or value is too long or contains a control character.
 * - FAILURE_TAGS or FAILURE_METADATA_SIZE if the result exceeds a limit.
 * - FAILURE_STATEMENT_EXISTS or FAILURE_NO_STATEMENT if a change to the policy is impossible.
 * - FAILURE_NO_DISK_SPACE or an error of memory_admit() if the map cannot
 *   grow. */
enum failure broker_metadata_prepare(const struct broker *b,
                                     const struct queue *q,
                                     struct slice changes,
                                     struct bytes *ret_map) MUST_USE;

/* Applies changes to a map that is not stored yet, with the errors of broker_metadata_check(). */
enum failure broker_metadata_edit(struct slice changes, struct bytes *map) MUST_USE;

/* Admits the map of a declaration that creates a queue, like broker_metadata_prepare(). It is not
 * charged to the change rate, because the map is hardly larger than the client's request. */
enum failure broker_metadata_admit_declared(const struct broker *b, uint64_t size_bytes) MUST_USE;

/* Returns 0 or the error of broker_metadata_prepare() for these changes to `map`, without the
 * checks of memory, disk space and the change rate. Has no effect. */
enum failure broker_metadata_check(struct slice map, struct slice changes) MUST_USE;

/* Replaces the metadata of q with a map from broker_metadata_prepare(), unless the two are equal.
 * The queue keeps its current METADATA_ROUTE_CREATOR and METADATA_LEFT_IN.
 * Returns the number of the batch whose commit the reply must wait for. */
uint64_t broker_metadata_store(struct broker *b, const struct queue *q, struct slice map);

/* Compares the metadata of an existing queue with the changes of a request to create that queue.
 * Returns true if they differ, and stores the first differing entry, which borrows from `changes`
 * or from q, in *ret_entry. Only the attributes that the changes name are compared. If the changes
 * contain any tag, they must contain exactly the queue's tags, as in SQS. A topic may have further
 * tags, as in SNS. */
bool broker_metadata_differs(const struct queue *q,
                             struct slice changes,
                             struct metadata_entry *ret_entry);

/* Returns true if the queue named `source` may use `dlq` as its dead-letter queue. That is the
 * NAME.dlq of a dedicated queue, which need not exist yet, and it serves only NAME. */
bool broker_dedicated_dlq_allows(const char *dlq, struct slice source);

/* Returns true if the queue named `source` may make `target` its dead-letter queue. The
 * RedriveAllowPolicy of `target` can forbid that, and so can broker_dedicated_dlq_allows(). */
bool broker_allows_dead_letters(const struct queue *target, struct slice source);

#endif
