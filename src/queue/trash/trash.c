/* Decides which removals enter the trash, and moves their messages to the bins. Each decision uses only
 * replicated state and the timestamp of the log entry. */
#include "queue/trash/trash.h"

#include "queue/backlog/backlog_internal.h"
#include "queue/message/drops.h"
#include "queue/message/ledger.h"
#include "queue/message/move.h"
#include "queue/message/outcomes.h"
#include "queue/metadata_fields.h"
#include "queue/topic/subscription.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/bins.h"
#include "queue/trash/definition.h"
#include "queue/trash/ended_routes.h"
#include "queue/undo_records.h"

#include <assert.h>

#define PREFETCH_MESSAGES 4

enum trash_cause
trash_cause_of(enum removal_reason reason)
{
    static const uint8_t causes[REMOVED_PURGED + 1] = {
        [REMOVED_EXPIRED] = TRASH_EXPIRED,       [REMOVED_EXPIRED_UNDELIVERED] = TRASH_EXPIRED,
        [REMOVED_DISCARDED] = TRASH_REJECTED,    [REMOVED_EXHAUSTED] = TRASH_EXHAUSTED,
        [REMOVED_OVERFLOWED] = TRASH_OVERFLOWED, [REMOVED_UNROUTABLE] = TRASH_UNROUTABLE,
        [REMOVED_PURGED] = TRASH_PURGED,
    };
    return (enum trash_cause)causes[reason];
}

bool
queue_is_disposable(const struct queue *q)
{
    if (q->purpose == PURPOSE_TEMPORARY || q->purpose == PURPOSE_SUBSCRIBER)
        return true;
    const struct slice map = metadata_slice(q->metadata);
    return q->is_transient &&
           (metadata_has(map, METADATA_CONNECTION) ||
            (metadata_has(map, METADATA_IS_DECLARED) && !metadata_has(map, METADATA_DURABLE)));
}

bool
trash_accepts(const struct queue *q, enum trash_cause cause)
{
    return cause != TRASH_FINAL && trash_is_enabled(q->state) && q->bin == NULL &&
           (cause >= TRASH_PURGED || !drops_are_expected(q)) && !queue_is_disposable(q);
}

void
trash_set_status(struct state *s, struct trash_status status)
{
    UNDO_SAVE(s, s->trash.status);
    s->trash.status = status;
}

/* --- Creating bins --- */

static struct queue *
create_bin(struct state *s, const struct bin_key *key, uint64_t source_created_ms, uint64_t now_ms)
{
    if (s->trash.bins.count >= trash_bins_max(s) || s->trash.next_number == QUEUE_NUMBER_LIMIT)
        return NULL;
    const struct bin fields = {.source = key->source,
                               .source_created_ms = source_created_ms,
                               .orderer = key->orderer,
                               .cause = (uint8_t)key->cause,
                               .is_dead = key->is_dead};
    UNDO_SAVE(s, s->trash.next_number);
    struct queue *bin = bin_new(s, s->trash.next_number++, &fields, key->source_name);
    bin->created_ms = bin->changed_ms = now_ms;
    bin->snapshot_generation = s->snapshot_generation;
    struct undo_record *undo = undo_log_add(s, UNDO_QUEUE_NEW);
    if (undo != NULL) {
        undo->queue.queue = bin;
        undo->queue.old_next = s->next_queue;
    }
    index_add_queue(s, bin);
    return bin;
}

static struct bin_key
removal_key(const struct queue *q, enum trash_cause cause, bool is_dead)
{
    struct bin_key key = {.source = q->number, .cause = cause, .is_dead = is_dead};
    if (cause == TRASH_PURGED || cause == TRASH_DELETED)
        key.orderer = q->state->trash.status.orderer;
    return key;
}

struct queue *
trash_purge_bin(const struct queue *q, bool is_dead, uint64_t now_ms)
{
    const struct bin_key key = removal_key(q, TRASH_PURGED, is_dead);
    return bins_find_open(q->state, &key, now_ms);
}

struct queue *
bins_open_for(struct state *s, const struct queue *q, enum trash_cause cause, bool is_dead)
{
    struct bin_key key = removal_key(q, cause, is_dead);
    struct queue *bin = bins_find_open(s, &key, s->outcomes.entry_ms);
    if (bin == NULL) {
        key.source_name = slice_from_text(q->name);
        bin = create_bin(s, &key, q->created_ms, s->outcomes.entry_ms);
    }
    if (bin != NULL)
        bin->bin->is_changed = s->trash.is_changed = true;
    return bin;
}

static struct bin_key
exchange_key(const struct queue *exchange, struct slice name)
{
    return (struct bin_key){.source = exchange == NULL ? 0 : exchange->number,
                            .source_name = name,
                            .cause = TRASH_UNROUTABLE};
}

struct queue *
trash_exchange_bin(const struct state *s, struct slice exchange, uint64_t now_ms)
{
    const struct bin_key key = exchange_key(state_queue_by_name(s, exchange), exchange);
    return bins_find_open(s, &key, now_ms);
}

void
trash_create_exchange_bin(struct state *s, struct slice exchange, uint64_t now_ms)
{
    const struct queue *source = state_queue_by_name(s, exchange);
    const struct bin_key key = exchange_key(source, exchange);
    (void)create_bin(s, &key, source == NULL ? 0 : source->created_ms, now_ms);
}

static struct bin_key
sequel_key(const struct queue *deletion)
{
    return (struct bin_key){.source = deletion->bin->source,
                            .source_name = slice_from_text(deletion->bin->source_name),
                            .cause = TRASH_UNROUTABLE,
                            .orderer = deletion->bin->orderer};
}

struct queue *
trash_sequel_bin(const struct queue *deletion, uint64_t now_ms)
{
    const struct bin_key key = sequel_key(deletion);
    struct queue *bin = bins_find_open(deletion->state, &key, now_ms);
    return bin != NULL && bin->number > deletion->number ? bin : NULL;
}

void
bins_create_sequel(struct state *s, const struct queue *deletion)
{
    const struct bin_key key = sequel_key(deletion);
    (void)create_bin(s, &key, deletion->bin->source_created_ms, s->outcomes.entry_ms);
}

/* --- Filling bins --- */

/* A message keeps its order number, which no other message of its source has. */
static void
enter_bin(const struct message *m, struct queue *bin, struct message_position *position)
{
    position->queue = bin;
    position->consumer = NULL;
    position->delivery.is_blocked = false;
    position->state = m->state == MESSAGE_DEAD ? MESSAGE_DEAD : MESSAGE_WAITING;
    position->since = m->state == MESSAGE_DEAD ? m->dead_ms : 0;
}

void
trash_redirect(struct state *s,
               const struct message *m,
               enum trash_cause cause,
               struct message_position *position)
{
    if (m->fields.durability == 0 || !trash_accepts(m->queue, cause))
        return;
    struct queue *bin = bins_open_for(s, m->queue, cause, m->state == MESSAGE_DEAD);
    if (bin == NULL || !queue_id_is_free(bin, &m->id))
        return;
    if (bin_is_full(bin, message_cost_bytes(m)))
        ledger_add(s, bin, &(struct ledger){.entered = 1, .removed[REMOVED_LOST] = 1});
    else
        enter_bin(m, bin, position);
}

struct queue *
trash_bin_for_segment(struct state *s,
                      const struct queue *q,
                      const struct backlog_segment *g,
                      enum trash_cause cause)
{
    if (backlog_is_stats(g) || !trash_accepts(q, cause))
        return NULL;
    struct queue *bin = bins_open_for(s, q, cause, g->stream.kind == BACKLOG_DEAD);
    return bin == NULL || backlog_find(bin, g->id) != NULL ? NULL : bin;
}

/* Moving a message mostly waits for the buckets of its id. Returns the next node. n may be NULL. */
static const struct tree_node *
prefetch_ids(const struct tree_node *n, const struct queue *q, const struct queue *bin)
{
    if (n == NULL)
        return NULL;
    uint64_t hash = CONTAINER_OF(n, struct message, in_ids)->in_by_id.hash;
    map_prefetch(&q->by_id, hash);
    map_prefetch(&bin->by_id, hash);
    return tree_next(n);
}

/* The bin is new, because its source is deleted only once, so every id is free in it. */
static void
take_resident(struct state *s, struct queue *q, enum trash_cause cause, bool is_dead)
{
    const struct tree *ids = is_dead ? &q->dead : &q->messages;
    struct queue *bin = ids->count == 0 ? NULL : bins_open_for(s, q, cause, is_dead);
    if (bin == NULL)
        return;
    map_reserve(&bin->by_id, ids->count);
    const struct tree_node *ahead = tree_first(ids);
    for (unsigned i = 0; i < PREFETCH_MESSAGES; i++)
        ahead = prefetch_ids(ahead, q, bin);
    for (struct tree_node *n; (n = tree_first(ids)) != NULL;) {
        ahead = prefetch_ids(ahead, q, bin);
        struct message *m = CONTAINER_OF(n, struct message, in_ids);
        struct message_position position = message_position(m);
        position.removal = REMOVED_DELETED;
        enter_bin(m, bin, &position);
        message_move(s, m, &position, NULL);
    }
}

void
trash_take_queue(struct state *s, struct queue *q, enum trash_cause cause)
{
    assert(q->counts.messages == q->counts.durable);
    if (q->topic == NULL && queue_is_disposable(q))
        ended_routes_add(s, q);
    if (!trash_accepts(q, cause))
        return;
    struct queue *first = trash_keeps_definition_of(q) ? bins_open_for(s, q, cause, false) : NULL;
    if (first != NULL)
        blob_put(bin_swap_definition(first, definition_copy(s, q)));
    bin_take_lags(s, q, cause);
    take_resident(s, q, cause, false);
    take_resident(s, q, cause, true);
    for (struct backlog_segment *g = backlog_after(q, 0); g != NULL;) {
        uint64_t id = g->id;
        backlog_discard(s, q, g, cause);
        g = backlog_after(q, id);
    }
}
