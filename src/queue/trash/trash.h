/* Keeps the durable messages that have left their queues unfinished (decision "trash").
 *
 * The trash consists of bins. A bin is a struct queue with the messages of one source, cause and
 * period. Every node creates and fills the bins while it applies a removal, so they need no records:
 *
 *   message_remove()  moves the message to its bin instead of freeing it.
 *   backlog_drop()    moves the manifest entry to the bin. The file keeps its name and its bytes.
 *   queue_delete()    does both for all messages, and keeps the definition (definition.h).
 *
 * The leader deletes bins (broker/trash/trash_bounds.h), and pages and restores their messages with
 * the records of ordinary queues.
 *
 * Invariants:
 *
 *   T1 The source changes exactly as it does after a final removal.
 *   T2 Only state_queue() and the functions of this header find a bin. It is not in state.queues and
 *      not in the indexes of names, job ids, receipt handles and message keys.
 *   T3 Bins have numbers of their own, so the trash does not change the number of any queue.
 *   T4 A bin has no sessions, rules, statistics or outcomes. Its bytes belong to account 0.
 *   T5 A bin has either only dead letters or only waiting messages.
 *
 * Core thread only. */
#ifndef HF_QUEUE_TRASH_H
#define HF_QUEUE_TRASH_H

#include "queue/state.h"

struct backlog_segment;
struct message_position;

/* What one of the largest senders has in a bin (broker/publish/trash/bin_shares.h). */
struct bin_share {
    uint32_t user;
    uint32_t used_bytes;
};

#define BIN_SHARES 8

struct bin {
    /* The number of the queue or exchange from which the messages come, or 0 for a built-in exchange
     * that has no object. The source may no longer exist. */
    uint64_t source;
    uint64_t source_created_ms;
    /* The number of the access key that has ordered the purge or deletion, or 0. */
    uint32_t orderer;
    uint8_t cause; /* An enum trash_cause. */
    bool is_dead;
    struct blob *definition; /* See queue/trash/definition.h. May be NULL. */
    uint64_t restored_to; /* The number of the queue that was created from the definition, or 0. */
    struct bin_notes *notes; /* See queue/trash/bin_notes.h. May be NULL. */
    /* The remaining numbers are not replicated. */
    struct queue *queue; /* The bin itself. */
    struct tree_node in_sources;
    struct bin_share account_shares[BIN_SHARES];
    struct bin_share key_shares[BIN_SHARES];
    bool is_changed;        /* Set when messages enter. The leader clears it. */
    bool is_restoring;      /* A mark of broker/trash/trash_bounds.c. */
    uint64_t adoptions;     /* How many segments the bin has adopted. */
    uint64_t adopted_bytes; /* The part of counts.paged_bytes that is in adopted segments. */
    char source_name[];     /* The stored name. */
};

/* Visits the bins, oldest first. The body must not delete `bin`. */
#define BIN_FOREACH(bin, s) BIN_FOREACH_FROM(bin, s, 0)
#define BIN_FOREACH_FROM(bin, s, number)                                                           \
    for (struct queue *bin = trash_bin_from(s, number); bin != NULL; bin = trash_bin_after(bin))

/* Visits the bins whose source has this stored name, oldest first. */
#define SOURCE_BIN_FOREACH(bin, s, name)                                                           \
    for (struct queue *bin = trash_source_bin_from(s, name, 0); bin != NULL;                       \
         bin = trash_source_bin_from(s, name, bin->number + 1))

/* Visits all queues and then all bins. The body must not delete q. */
#define QUEUE_AND_BIN_FOREACH(q, s)                                                                \
    for (struct queue *q = trash_queue_or_bin_from(s, 0); q != NULL;                               \
         q = trash_queue_or_bin_from(s, q->number + 1))

/* Returns true if the cluster's format version has the trash. */
static inline bool
trash_is_enabled(const struct state *s)
{
    return format_has(s->format_version, TRASH_SINCE);
}

/* Returns the number of bins at which a removal gets no new one. */
static inline uint64_t
trash_bins_max(const struct state *s)
{
    return format_has(s->format_version, TRASH_STATUS_SINCE) ? TRASH_BINS_MAX
                                                             : TRASH_BINS_EARLY_MAX;
}

/* Returns the static name of a cause in commands and events. */
const char *trash_cause_name(enum trash_cause cause);

/* Returns true for a temporary queue whose messages matter only to the client that has created it. */
bool queue_is_disposable(const struct queue *q);

/* Returns true if the durable messages that leave q for this cause enter the trash. */
bool trash_accepts(const struct queue *q, enum trash_cause cause);

/* Returns the bin with the lowest number that is at least `number`, or NULL. */
struct queue *trash_bin_from(const struct state *s, uint64_t number);

/* Works like trash_bin_from() for the bins whose source has this stored name. */
struct queue *trash_source_bin_from(const struct state *s, struct slice name, uint64_t number);

/* Returns the next newer bin, or NULL. */
struct queue *trash_bin_after(const struct queue *bin);

/* Works like trash_bin_from() for both queues and bins. */
struct queue *trash_queue_or_bin_from(const struct state *s, uint64_t number);

/* Returns the bin with this stored name, or NULL. */
struct queue *trash_bin_by_name(const struct state *s, struct slice name);

/* Returns the bin that now receives the unroutable publishes of the exchange with this stored name,
 * or NULL if there is none. */
struct queue *trash_exchange_bin(const struct state *s, struct slice exchange, uint64_t now_ms);

/* Returns the bin that now receives the publishes for the queue whose deletion has left this bin, or
 * NULL if there is none. It has the same source, and the cause TRASH_UNROUTABLE. */
struct queue *trash_sequel_bin(const struct queue *deletion, uint64_t now_ms);

/* Returns the bin that now receives the purged waiting messages or dead letters of q, or NULL. */
struct queue *trash_purge_bin(const struct queue *q, bool is_dead, uint64_t now_ms);

/* Returns true if a message with this memory cost would exceed BIN_RULE_MAX_BYTES. */
bool bin_is_full(const struct queue *bin, uint64_t cost_bytes);

/* Returns how many messages belong in the bin, but were deleted because of a bound. */
static inline uint64_t
bin_missed(const struct queue *bin)
{
    return bin->ledger.removed[REMOVED_LOST];
}

/* Returns the memory of the bin's definition. */
static inline uint64_t
bin_definition_bytes(const struct queue *bin)
{
    return bin->bin->definition == NULL ? 0 : bin->bin->definition->size;
}

/* Returns true if the bin's source is named like the NAME.dlq of a source with this bin_source_hash(). */
bool bin_is_of_dlq(const struct queue *bin, uint64_t owner_hash);

/* Returns a hash of the name of a bin's source, by which a restore finds its bins. */
uint64_t bin_source_hash(const struct queue *bin);

/* --- Internal to src/queue --- */

/* Initializes s->trash. */
void trash_init(struct state *s);

/* Allocates a bin that has no pins and is in no index. Copies `fields` up to the source's name. */
struct queue *
bin_new(struct state *s, uint64_t number, const struct bin *fields, struct slice source_name);

/* Frees queue.bin, which may be NULL. */
void bin_free(struct bin *bin);

/* Inserts a bin into the indexes of the trash, or removes it if it is marked as deleted. */
void trash_index_bin(struct state *s, struct queue *bin);

/* Returns the cause of the removals with this reason, which may be REMOVED_PURGED. */
enum trash_cause trash_cause_of(enum removal_reason reason);

/* Changes *position, which removes m, so that it moves m to its bin. Leaves it unchanged if the
 * removal is final. */
void trash_redirect(struct state *s,
                    const struct message *m,
                    enum trash_cause cause,
                    struct message_position *position);

/* Returns the bin that must adopt the segment g of q, or NULL if the segment must be deleted. */
struct queue *trash_bin_for_segment(struct state *s,
                                    const struct queue *q,
                                    const struct backlog_segment *g,
                                    enum trash_cause cause);

/* Moves the messages and the definition of a queue that is about to be deleted to the trash, if it
 * accepts them. */
void trash_take_queue(struct state *s, struct queue *q, enum trash_cause cause);

/* Applies a BIN_CREATE record, which creates the bin of trash_exchange_bin(). */
void trash_create_exchange_bin(struct state *s, struct slice exchange, uint64_t now_ms);

/* Applies a TRASH_STATUS record. */
void trash_set_status(struct state *s, struct trash_status status);

/* Encode and decode the fields of a TRASH_STATUS record. */
void trash_status_put(struct bytes *out, const struct trash_status *status);
void trash_status_get(struct reader *r, struct trash_status *ret_status);

/* Loads a SNAPSHOT_TRASH_STATUS frame. Returns ST_CORRUPT if it is invalid or repeated. */
enum status snapshot_trash_status_get(struct state *s, struct reader *r) MUST_USE;

/* Returns the digest of s->trash.status, which is 0 if all its fields are 0. */
uint64_t digest_trash_status(const struct state *s);

/* Returns a static description of a violation of T2 to T5 or of a wrong counter, or NULL. */
const char *trash_find_fault(const struct state *s);

/* Appends the contents of a SNAPSHOT_BIN frame. */
void snapshot_bin_put(struct bytes *out, const struct queue *bin);

/* Loads a SNAPSHOT_BIN frame, and adds the bin's digest to *digest. Returns ST_CORRUPT if the bin is
 * invalid or repeated. */
enum status snapshot_bin_get(struct state *s, struct reader *r, uint64_t *digest) MUST_USE;

/* Loads a SNAPSHOT_NEXT_BIN frame. Returns ST_CORRUPT if it is invalid or repeated. */
enum status snapshot_next_bin_get(struct state *s, struct reader *r) MUST_USE;

/* Returns the digest of a bin's own fields. */
uint64_t digest_bin(const struct queue *bin);

#endif
