/* Batches: records gather in the open one; a closed one becomes a log entry.
 *
 *   open ──close──► closed ──take──► taken ──submitted──► in flight ──► committed
 *
 * A decision is three steps, in this order: batch_begin(), the verb on the state, then
 * batch_add() with the record. Beginning closes an open batch that must not take the
 * record, so that the journal's mark stands before the verb.
 *
 * An ack or nack that is to be synced may wait for company: a publisher with one
 * message in flight sends its next one just when the ack of the last comes in, and
 * would wait for the ack's sync before its own. So when a synced record other than an
 * ack was added in the last BATCH_HOLD_MS, a batch of such acks alone stays open for as
 * long at most.
 *
 * Entry size. A batch cannot close inside an atomic group: the records of a request up to its
 * logged reply, or the records between batch_pin() and batch_unpin(). It closes between groups
 * once it has LIMIT_ENTRY_CLOSE_BYTES. An entry therefore consists of three bounded portions:
 *
 *   earlier groups           less than LIMIT_ENTRY_CLOSE_BYTES
 *   the last group           at most BATCH_GROUP_MAX_BYTES
 *   its logged replies       at most BATCH_REPLIES_MAX_BYTES
 *
 * Each source of records in a group keeps the second bound in one of three ways:
 *  1. If the client determines the size, admission computes an upper bound and rejects the
 *     request before anything changes (publish_fits_entry()). Such a group contains nothing else.
 *  2. If the work can wait, it stops at batch_is_overdue() and continues in a later batch.
 *  3. Otherwise a constant limits the number of records, and BATCH_ASSERT_BOUNDED() checks
 *     that constant at compile time.
 *
 * The journal's marks are keyed by batch number (log indexes are not known yet), with
 * the top bit set so that no log index can be taken for one. Invariant:
 * first <= to_submit <= to_take <= open; exactly the batches below first are committed.
 */
#ifndef HF_BROKER_BATCH_H
#define HF_BROKER_BATCH_H

#include "base/mailbox.h"
#include "broker/reply_log.h"
#include "queue/state.h"

#define BATCH_HOLD_MS 2

#define BATCH_REPLIES_MAX_BYTES (256u << 10)
#define BATCH_GROUP_MAX_BYTES                                                          \
    (LIMIT_ENTRY_BYTES - LIMIT_ENTRY_CLOSE_BYTES - BATCH_REPLIES_MAX_BYTES)
/* The maximum size of a record without its texts, keys and bodies. It applies to the records
 * about messages, sessions, subscriptions, archives and events. */
#define BATCH_RECORD_FIXED_BYTES 80

/* Checks a loop that adds up to count records, each with text_bytes of variable data, to one
 * atomic group. No group combines more than four such loops. */
#define BATCH_ASSERT_BOUNDED(count, text_bytes)                                        \
    _Static_assert((count) * (BATCH_RECORD_FIXED_BYTES + (text_bytes)) <=              \
                       BATCH_GROUP_MAX_BYTES / 4,                                      \
                   "these records could exceed the size limit of a log entry")

struct broker;
struct leader_queue;
struct batch;

struct batch_slot {
    struct mail_list outbox; /* parcels that leave when it is committed */
    struct blob *entry;      /* closed and not taken yet */
    struct bytes body_refs;  /* as in struct batch */
    uint64_t timestamp_ms;
    uint64_t index; /* log index once submitted */
    bool is_sync;
    bool is_urgent; /* not acks and nacks alone */
    bool is_config; /* queues, logins or settings change */
};

struct batches {
    struct batch_slot *ring; /* first to open, by number */
    size_t capacity;         /* a power of two */
    uint64_t first;
    uint64_t to_submit;
    uint64_t to_take;
    uint64_t open;
    struct bytes bytes;  /* the open batch's entry; empty: it has no record */
    size_t closed_bytes; /* in entries not taken */
    size_t copies;       /* that topics have made since the last one was taken */
    uint32_t pins;       /* batch_pin() */
    struct deciding deciding;
    size_t logged_reply_bytes; /* that the open batch will get when it closes */
    uint64_t committed_ms;     /* stamp of the last committed batch */
    /* Monotonic. */
    uint64_t hold_until_ms;  /* the open batch, while it is not urgent */
    uint64_t last_urgent_ms; /* when the last urgent synced record was added */
};

void batches_init(struct batches *s);
void batches_fini(struct batches *s);
/* Drops all that is not committed, with its effects. Numbers go on. */
void batches_drop(struct batches *s);

/* Makes the open batch one that takes a record: begun, small enough, synced if is_sync.
 * Returns its stamp. */
uint64_t batch_begin(struct broker *b, bool is_sync);
/* The same, with a stamp of this turn: for records that take their time from it. */
uint64_t batch_begin_now(struct broker *b, bool is_sync);
/* The few small records between these two are in one entry, synced and of this turn. */
void batch_pin(struct broker *b);
void batch_unpin(struct broker *b);
/* part: whose bytes it counts for; NULL = nobody's. Gives those bytes, which are good
 * until the next call here. */
struct slice
batch_add(struct broker *b, struct leader_queue *lq, const struct record *record);
/* Records of one message or session. */
void batch_add_message(struct broker *b,
                       struct leader_queue *lq,
                       enum record_type type,
                       const struct record_message *fields);
void batch_add_session(struct broker *b,
                       struct leader_queue *lq,
                       enum record_type type,
                       const struct record_session *fields);
/* Marks the open batch: the configuration version moves when it is committed. */
void batch_set_config(struct broker *b);

/* The open batch's number. */
uint64_t batch_open_number(const struct broker *b);
/* What a refusal or a reading rests on: the last batch that has a record. */
uint64_t batch_required_for_read(const struct broker *b);
/* The open batch, which gets a NOOP if it has no record yet. */
uint64_t batch_barrier(struct broker *b);
/* When the open batch is to be taken, if it may wait; else 0. */
uint64_t batch_deferred_until(const struct broker *b);
/* The open batch is large enough, and cannot close before a request is answered. */
bool batch_is_overdue(const struct broker *b);
/* Nothing is open, waiting or in flight. */
bool batch_is_idle(const struct broker *b);
struct batch_slot *batch_slot(const struct batches *s, uint64_t number);

#endif
