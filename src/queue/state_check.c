/* Verifies invariants I1 to I5 of queue/state.h for tests, the simulator and operators.
 * The check traverses all objects and recomputes every counter. */
#include "queue/state.h"

#include "queue/backlog/backlog.h"
#include "queue/backlog/backlog_internal.h"
#include "queue/backlog/key_plan.h"
#include "queue/jobs/job_index.h"
#include "queue/jobs/withdrawn.h"
#include "queue/message/dedup.h"
#include "queue/message/keys.h"
#include "queue/message/leased.h"
#include "queue/message/ledger.h"
#include "queue/message/producer.h"
#include "queue/message/waiting.h"
#include "queue/senders.h"
#include "queue/stats_history.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "queue/trash/trash.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

struct walk {
    char *fault; /* The buffer for the description of a violation. */
    /* The queue being checked, or NULL for the state itself. */
    const struct queue *queue;
    struct queue_counts counts;
    uint64_t waiting;
    uint64_t prevs;
};

static bool fails(const struct walk *walk, const char *format, ...) PRINTF_LIKE(2, 3);

/* Writes the description of a violation to walk->fault, with a prefix such as "queue 3
 * (orders): ". Returns false. */
static bool
fails(const struct walk *walk, const char *format, ...)
{
    va_list args;
    int size = 0;
    if (walk->queue != NULL)
        size = snprintf(walk->fault, STATE_FAULT_BYTES,
                        "queue %" PRIu64 " (%s): ", walk->queue->number, walk->queue->name);
    va_start(args, format);
    (void)vsnprintf(walk->fault + size, STATE_FAULT_BYTES - (size_t)size, format, args);
    va_end(args);
    return false;
}

/* Writes the description of a violation that concerns a message, and identifies that
 * message in it. Returns false. */
static bool
fails_message(const struct walk *walk, const struct message *m, const char *text)
{
    static const char *const states[] = {"none", "waiting", "unacked", "dead", "leased"};
    char id[UUID_TEXT_SIZE];
    uuid_format(&m->id, id);
    return fails(walk,
                 "message %.*s (%s, order %" PRIu64 ", ready at %" PRIu64
                 ", durability %u, body %" PRIu32 ", key %u) %s",
                 UUID_TEXT_SIZE, id, states[m->state % 5u], m->order, m->ready_ms,
                 m->fields.durability, m->fields.body_size, m->fields.key_size, text);
}

static const char *
fault_of_consumer(const struct queue *q, const struct message *m)
{
    if (m->state != MESSAGE_LEASED && (m->state == MESSAGE_UNACKED) != (m->consumer != NULL))
        return "has a consumer pointer that does not match its state";
    if (m->state != MESSAGE_UNACKED)
        return NULL;
    if (m->consumer->queue != q || queue_session_by_number(q, m->consumer->number) != m->consumer)
        return "is delivered to a session that is not in its queue";
    return list_is_linked(&m->in_unacked) ? NULL : "is missing from its session's list";
}

static const char *
fault_of_message(const struct queue *q, const struct message *m, bool is_dead)
{
    if (m->queue != q)
        return "belongs to another queue";
    if (m->state == MESSAGE_NONE || (m->state == MESSAGE_DEAD) != is_dead)
        return is_dead ? "is wrongly in the dead-letter tree"
                       : "is wrongly in the tree of live messages";
    if (queue_message(q, &m->id) != m)
        return "cannot be found by its id";
    if (!message_fields_are_valid(&m->fields))
        return "has a field that is out of its range";
    if (m->body->size != message_fields_blob_bytes(&m->fields))
        return "has a blob whose size does not match its fields";
    if (q->topic != NULL)
        return "is in a topic";
    if (m->order >= q->next_order)
        return "has an order that the queue has not yet assigned";
    if (is_dead && m->fields.durability == 0)
        return "is a dead letter with durability 0";
    return fault_of_consumer(q, m);
}

static void
count_message(struct walk *walk, const struct message *m)
{
    bool is_dead = m->state == MESSAGE_DEAD;
    walk->counts.messages++;
    walk->counts.in_flight += m->state == MESSAGE_UNACKED || m->state == MESSAGE_LEASED;
    walk->counts.leased += m->state == MESSAGE_LEASED;
    walk->counts.dead += is_dead;
    walk->counts.dead_for[m->dead_reason % DEAD_REASONS] += is_dead;
    walk->counts.durable += m->fields.durability > 0;
    walk->counts.with_ttl += m->fields.ttl_ms > 0;
    walk->counts.memory_bytes += message_cost_bytes(m);
    walk->counts.volatile_bytes += m->fields.durability > 0 ? 0 : message_cost_bytes(m);
    walk->counts.shared_bytes += message_shared_bytes(m);
    walk->waiting += m->state == MESSAGE_WAITING;
    walk->counts.waiting_bytes += m->state == MESSAGE_WAITING ? message_length_bytes(m) : 0;
    if (m->state == MESSAGE_WAITING && m->fields.durability == 0) {
        walk->counts.volatile_waiting++;
        walk->counts.volatile_waiting_bytes += message_length_bytes(m);
    }
}

static bool
check_messages(struct walk *walk, const struct tree *ids, bool is_dead)
{
    if (!tree_check(ids))
        return fails(walk, "the tree of %s messages is corrupt", is_dead ? "dead" : "live");
    for (struct tree_node *n = tree_first(ids); n != NULL; n = tree_next(n)) {
        const struct message *m = CONTAINER_OF(n, struct message, in_ids);
        const char *text = fault_of_message(walk->queue, m, is_dead);
        if (text != NULL)
            return fails_message(walk, m, text);
        count_message(walk, m);
    }
    return true;
}

/* Checks a session's unacknowledged messages. The unacked_order values of durable
 * messages must be strictly ascending. Durability-0 messages may share a value. */
static bool
check_unacked(const struct walk *walk, const struct session *x, uint64_t *unacked)
{
    uint64_t last = 0;
    uint64_t last_durable = 0;
    uint32_t count = 0;
    LIST_FOREACH (node, &x->unacked) {
        const struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        bool is_durable = m->fields.durability > 0;
        if (m->state != MESSAGE_UNACKED || m->consumer != x)
            return fails_message(walk, m, "is in the list of a session that is not its consumer");
        if (m->unacked_order < last || m->unacked_order == 0 ||
            (is_durable && m->unacked_order <= last_durable) ||
            m->unacked_order >= x->next_unacked + !is_durable)
            return fails(walk,
                         "session %" PRIu64 " has a message at position %" PRIu64
                         " after position %" PRIu64 ", and its next position is %" PRIu64,
                         x->number, m->unacked_order, last, x->next_unacked);
        last = m->unacked_order;
        last_durable = is_durable ? m->unacked_order : last_durable;
        count++;
    }
    *unacked += count;
    return count == x->unacked_count ||
           fails(walk, "session %" PRIu64 " has %" PRIu32 " messages, but its counter is %" PRIu32,
                 x->number, count, x->unacked_count);
}

static const char *
fault_of_session(const struct queue *q, const struct session *x)
{
    if (x->queue != q)
        return "belongs to another queue";
    if (x->number >= q->next_session)
        return "has a number that the queue has not yet assigned";
    if (queue_session(q, &x->id) != x)
        return "cannot be found by its id";
    if (x->has_prev && queue_session(q, &x->prev_id) != x)
        return "cannot be found by its previous id";
    return x->capacity <= session_capacity_limit(x->is_link) ? NULL
                                                             : "has a capacity above the limit";
}

/* Reports the fault that another module's check has returned, unless it is NULL. */
static bool
check_module(const struct walk *walk, const char *fault)
{
    return fault == NULL || fails(walk, "%s", fault);
}

/* Reports a fault unless a stored counter equals the actual count. */
static bool
check_count(const struct walk *walk, const char *text, uint64_t stored, uint64_t is)
{
    return stored == is ||
           fails(walk, "%s: the counter is %" PRIu64 ", but the actual count is %" PRIu64, text,
                 stored, is);
}

static bool
check_sessions(struct walk *walk)
{
    const struct queue *q = walk->queue;
    uint64_t unacked = 0;
    if (!tree_check(&q->session_order))
        return fails(walk, "the session tree is corrupt");
    for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n)) {
        const struct session *x = CONTAINER_OF(n, struct session, in_session_order);
        const char *text = fault_of_session(q, x);
        if (text != NULL)
            return fails(walk, "session %" PRIu64 " of %" PRIu64 " %s", x->number, q->next_session,
                         text);
        if (!check_unacked(walk, x, &unacked))
            return false;
        walk->prevs += x->has_prev;
        walk->counts.saved_sessions += x->is_saved;
    }
    return check_count(walk, "unacknowledged messages in sessions", unacked,
                       walk->counts.in_flight - walk->counts.leased) &&
           check_count(walk, "session ids", q->by_session.count, q->session_order.count) &&
           check_count(walk, "previous session ids", q->by_prev.count, walk->prevs);
}

static bool
check_waiting(const struct walk *walk)
{
    const struct queue *q = walk->queue;
    if (!tree_check(&q->waiting))
        return fails(walk, "the waiting messages are out of order");
    for (const struct message *m = waiting_first(q); m != NULL; m = waiting_next(m))
        if (m->state != MESSAGE_WAITING || m->queue != q)
            return fails_message(walk, m, "is wrongly in the waiting tree");
    return check_count(walk, "waiting messages", q->waiting.count, walk->waiting);
}

static bool
check_leased(const struct walk *walk)
{
    const struct queue *q = walk->queue;
    if (!tree_check(&q->leased))
        return fails(walk, "the leased messages are out of order");
    for (const struct message *m = leased_first(q); m != NULL; m = leased_next(m))
        if (m->state != MESSAGE_LEASED || m->queue != q || m->delivery.lease == 0)
            return fails_message(walk, m, "is wrongly in the lease tree");
    return check_count(walk, "leased messages", q->leased.count, walk->counts.leased);
}

static bool
check_segments(struct walk *walk)
{
    const struct queue *q = walk->queue;
    if (!tree_check(&q->segments) || !tree_check(&q->streams))
        return fails(walk, "a tree of backlog segments is corrupt");
    for (struct tree_node *n = tree_first(&q->segments); n != NULL; n = tree_next(n)) {
        const struct backlog_segment *g = CONTAINER_OF(n, struct backlog_segment, in_segments);
        if (g->queue != q->number || g->refs == 0 || !backlog_segment_is_valid(g) ||
            !backlog_stream_fits(q, &g->stream) || g->last_order >= q->next_order)
            return fails(walk, "the manifest entry of segment %" PRIu64 " is invalid", g->id);
        backlog_count(&walk->counts, g, 1);
    }
    uint64_t stats_bytes = 0;
    for (const struct backlog_segment *g = backlog_stats_after(q, 0); g != NULL;
         g = backlog_stats_after(q, g->id)) {
        if (!backlog_is_stats(g) || !backlog_segment_is_valid(g))
            return fails(walk, "statistics segment %" PRIu64 " is invalid", g->id);
        stats_bytes += g->size_bytes;
    }
    const struct queue_counts *is = &walk->counts;
    return check_count(walk, "statistics bytes", q->stats_bytes, stats_bytes) &&
           check_count(walk, "segments in streams", q->streams.count, q->segments.count) &&
           check_count(walk, "paged-out messages", q->counts.paged, is->paged) &&
           check_count(walk, "paged-out dead letters", q->counts.paged_dead, is->paged_dead) &&
           check_count(walk, "paged-out bytes", q->counts.paged_bytes, is->paged_bytes) &&
           check_count(walk, "segment bytes", q->counts.segment_bytes, is->segment_bytes);
}

static bool
check_counts(const struct walk *walk)
{
    const struct queue *q = walk->queue;
    const struct queue_counts *stored = &q->counts;
    const struct queue_counts *is = &walk->counts;
    for (int i = 0; i < DEAD_REASONS; i++)
        if (!check_count(walk, "dead letters per reason", stored->dead_for[i], is->dead_for[i]))
            return false;
    return check_count(walk, "messages", stored->messages, is->messages) &&
           check_count(walk, "in-flight messages", stored->in_flight, is->in_flight) &&
           check_count(walk, "leased messages", stored->leased, is->leased) &&
           check_count(walk, "dead letters", stored->dead, is->dead) &&
           check_count(walk, "durable messages", stored->durable, is->durable) &&
           check_count(walk, "messages with a ttl", stored->with_ttl, is->with_ttl) &&
           check_count(walk, "waiting bytes", stored->waiting_bytes, is->waiting_bytes) &&
           check_count(walk, "bytes", stored->memory_bytes, is->memory_bytes) &&
           check_count(walk, "durability-0 bytes", stored->volatile_bytes, is->volatile_bytes) &&
           check_count(walk, "waiting durability-0 messages", stored->volatile_waiting,
                       is->volatile_waiting) &&
           check_count(walk, "waiting durability-0 bytes", stored->volatile_waiting_bytes,
                       is->volatile_waiting_bytes) &&
           check_count(walk, "shared bytes", stored->shared_bytes, is->shared_bytes) &&
           check_count(walk, "saved sessions", stored->saved_sessions, is->saved_sessions) &&
           check_count(walk, "message ids", q->by_id.count, is->messages - is->paged);
}

static bool
check_dedups(struct walk *walk)
{
    const struct queue *q = walk->queue;
    for (const struct dedup *d = dedup_next(q, NULL); d != NULL; d = dedup_next(q, &d->id))
        if (dedup_lookup(q, slice_of(d->bytes, d->size)) != d)
            return fails(walk, "the lookup of a %u-byte deduplication id returns a different entry",
                         d->size);
    return check_count(walk, "deduplication ids", q->dedups.count, q->dedup_order.count);
}

static bool
check_queue(const struct state *s, const struct queue *q, char *fault)
{
    struct walk walk = {.fault = fault, .queue = q};
    if (q->bin == NULL && (q->number == 0 || q->number >= s->next_queue))
        return fails(&walk, "the queue number must be above 0 and below %" PRIu64, s->next_queue);
    if (q->is_deleted || q->pins == 0)
        return fails(&walk, "the queue is deleted or has no pin (%" PRIu32 ")", q->pins);
    if (state_queue(s, q->number) != q ||
        state_queue_by_name(s, slice_from_text(q->name)) != (q->bin == NULL ? q : NULL))
        return fails(&walk, "the queue cannot be found by its number or name");
    return check_messages(&walk, &q->messages, false) && check_messages(&walk, &q->dead, true) &&
           check_waiting(&walk) && check_leased(&walk) && check_module(&walk, keys_check(q)) &&
           (q->bin != NULL || check_module(&walk, key_plan_check(q))) && check_sessions(&walk) &&
           check_dedups(&walk) && check_module(&walk, producers_find_fault(q)) &&
           check_segments(&walk) && check_counts(&walk) &&
           check_module(&walk, job_index_find_fault(q)) &&
           check_module(&walk, withdrawn_find_fault(q)) &&
           (ledger_is_balanced(q) || fails(&walk, "the ledger is not balanced"));
}

bool
state_check(const struct state *s, char ret_fault[STATE_FAULT_BYTES])
{
    struct walk walk = {.fault = ret_fault};
    uint32_t count = 0;
    uint64_t last = 0;
    uint64_t bytes = 0;
    uint64_t dedups = 0;
    uint64_t producers = 0;
    uint64_t producers_bytes = 0;
    uint64_t segments = 0;
    uint64_t segment_bytes = 0;
    ret_fault[0] = '\0';
    uint64_t task_queues = 0;
    LIST_FOREACH (node, &s->queues) {
        const struct queue *q = CONTAINER_OF(node, struct queue, in_state);
        if (q->number <= last || state_queue_resume(s, last + 1) != q)
            return fails(&walk, "queue %" PRIu64 " is listed after queue %" PRIu64, q->number,
                         last);
        last = q->number;
        count++;
    }
    QUEUE_AND_BIN_FOREACH (q, s) {
        bytes += queue_resident_bytes(q) - q->counts.shared_bytes;
        segments += q->segments.count + q->stats_segments.count;
        segment_bytes += q->counts.segment_bytes + q->stats_bytes;
        task_queues += q->tasks != NULL;
        dedups += q->dedups.count;
        producers += q->producers.count;
        producers_bytes += q->producers_bytes;
        if (!subsets_are_complete(q))
            return fails(&walk, "queue %" PRIu64 " is missing from a subset", q->number);
        if (!senders_are_current(q))
            return fails(&walk, "queue %" PRIu64 " is indexed under the wrong target", q->number);
        if (!check_queue(s, q, ret_fault))
            return false;
    }
    return check_module(&walk, subscriptions_find_fault(s)) &&
           check_module(&walk, accounts_find_fault(s)) &&
           check_module(&walk, trash_find_fault(s)) &&
           check_count(&walk, "queues", s->queue_count, count) &&
           check_count(&walk, "bytes of all queues", s->messages_bytes, bytes) &&
           check_count(&walk, "deduplication ids of all queues", s->dedups, dedups) &&
           check_count(&walk, "producers of all queues", s->producers, producers) &&
           check_count(&walk, "bytes of all producers", s->producers_bytes, producers_bytes) &&
           check_count(&walk, "segments of all queues", backlog_file_count(s), segments) &&
           check_count(&walk, "segment bytes of all queues", backlog_file_bytes(s),
                       segment_bytes) &&
           check_count(&walk, "queues with tasks", s->task_queues.count, task_queues) &&
           check_count(&walk, "queue names", s->by_name.count, count) &&
           check_count(&walk, "queues in the name tree", s->names.count, count) &&
           check_count(&walk, "queue numbers", s->by_number.count, count + s->trash.bins.count);
}

/* Checks that a time or counter is below half of its limit, so that it cannot overflow
 * later. No real cluster reaches the halfway point, and the remaining half lasts for
 * thousands of years. */
static bool
check_headroom(const struct walk *walk, const char *name, uint64_t value, uint64_t limit)
{
    return value < limit / 2 ||
           fails(walk, "%s is %" PRIu64 ", but must be below %" PRIu64, name, value, limit / 2);
}

static bool
check_queue_ranges(const struct state *s, const struct queue *q, char *fault)
{
    const struct walk walk = {.fault = fault, .queue = q};
    const struct topic *t = q->topic;
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (q->settings[id] > setting_hard_max(id))
            return fails(&walk, "%s is %" PRIu64 ", but the maximum is %" PRIu64,
                         setting_info(id)->name, q->settings[id], setting_hard_max(id));
    if (stats_history_last(q->stats).at_secs > s->timestamp_ms / 1000 ||
        stats_history_last(q->usage).at_secs > s->timestamp_ms / 1000)
        return fails(&walk, "a statistics or usage row is later than the cluster time");
    if (t != NULL &&
        !(check_headroom(&walk, "the last publish time", t->last_ms, RECORD_TIME_LIMIT) &&
          check_headroom(&walk, "the next sequence number", t->end.sequence, RECORD_NUMBER_LIMIT) &&
          check_headroom(&walk, "the archive position", t->end.position, RECORD_NUMBER_LIMIT)))
        return false;
    return check_headroom(&walk, "the next message order", q->next_order, RECORD_NUMBER_LIMIT) &&
           check_headroom(&walk, "the next session id", q->next_session, RECORD_NUMBER_LIMIT);
}

bool
state_check_ranges(const struct state *s, char ret_fault[STATE_FAULT_BYTES])
{
    const struct walk walk = {.fault = ret_fault};
    ret_fault[0] = '\0';
    QUEUE_AND_BIN_FOREACH (q, s)
        if (!check_queue_ranges(s, q, ret_fault))
            return false;
    return check_headroom(&walk, "the cluster time", s->timestamp_ms, RECORD_TIME_LIMIT);
}
