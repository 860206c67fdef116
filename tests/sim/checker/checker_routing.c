/* Checks exchanges and forwarding (routing.h), and implements their mutants.
 *
 *   route-exact     A publish gives one copy to each queue that the model reaches, and no other.
 *   route-outcome   At the end, a confirmed message is in exactly those queues, and a refused or
 *                   unroutable one is in none.
 *   route-kept      A deleted queue with a matching binding gets one copy in the trash, unless the
 *                   message reaches a queue.
 *   forward-atomic  After each log entry, the chain has as many messages as its journal.
 *   forward-done    At the end, each message is once where its key leads, in the journal's order.
 *
 * The model is a tree of binds and unbinds. Each of those stores its index in an attribute of
 * r-journal, in its own log entry, so every state names the branch that applies to it. */
#include "base/mem.h"
#include "base/text/text.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/delivery/forward.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/publish/publish.h"
#include "broker/topic/fanout.h"
#include "broker/topic/route.h"
#include "queue/trash/definition.h"
#include "rpc/exchange.h"
#include "tests/sim/client/client.h"
#include "tests/sim/segments.h"

#include <stdio.h>

#define OBJECTS (ROUTED_EXCHANGES + ROUTED_QUEUES)

/* The patterns that match each key in the direct, topic and fanout exchange. */
static const unsigned MATCHES[ROUTED_EXCHANGES][ROUTED_KEYS] = {
    {1, 2, 4}, {1 | 8, 2 | 8 | 16, 4 | 16}, {31, 31, 31}};

/* The ends are queue numbers, so a binding ends with the deletion of either. */
struct change {
    uint64_t previous; /* 1 more than the index of the previous change, or 0. */
    uint64_t from;
    uint64_t to;
    unsigned pattern;
    bool is_bind;
};

struct expected {
    uint32_t number;
    uint64_t queues[ROUTED_QUEUES]; /* The number of each queue that gets a copy, or 0. */
};

static const struct queue *
find(const struct state *state, const char *name)
{
    return state_queue_by_name(state, slice_from_text(name));
}

static const struct queue *
object_at(const struct state *state, unsigned i)
{
    static const char *const names[OBJECTS] = {"topics/x0", "topics/x1", "topics/x2",
                                               "r0",        "r1",        "r2"};
    return find(state, names[i]);
}

static uint64_t
count_in(const struct queue *q)
{
    return q == NULL ? 0 : q->counts.messages;
}

/* --- The model --- */

static uint64_t
last_change(const struct state *state)
{
    const struct queue *q = find(state, "r-journal");
    uint64_t last;
    return q != NULL && decimal_parse(metadata_attribute(metadata_slice(q->metadata), "change"),
                                      UINT32_MAX, &last)
               ? last
               : 0;
}

/* Returns the patterns by which two objects are bound, as a mask. */
static unsigned
bound_patterns(const struct state *state, const struct queue *from, uint64_t to)
{
    const struct change *all = (const void *)checker_world()->routed->changes.data;
    unsigned known = 0;
    unsigned bound = 0;
    for (uint64_t i = last_change(state); i > 0; i = all[i - 1].previous) {
        const struct change *c = &all[i - 1];
        if (c->from != from->number || c->to != to)
            continue;
        bound |= (unsigned)c->is_bind << c->pattern & ~known;
        known |= 1u << c->pattern;
    }
    return bound;
}

/* Counts in `paths` how often each object is reached from object i. */
static void
reach(const struct state *state, unsigned i, unsigned key, unsigned paths[OBJECTS])
{
    const struct queue *from = object_at(state, i);
    bool has_match = false;
    if (from == NULL || paths[i]++ > 0 || i >= ROUTED_EXCHANGES)
        return;
    for (unsigned to = 0; to < OBJECTS; to++) {
        const struct queue *q = object_at(state, to);
        if (q == NULL || (bound_patterns(state, from, q->number) & MATCHES[i][key]) == 0)
            continue;
        has_match = true;
        reach(state, to, key, paths);
    }
    if (!has_match)
        reach(state, (i + 1) % ROUTED_EXCHANGES, key, paths);
}

/* Fills the zeroed array `paths` for a publish. Returns false if q is not in the model. */
static bool
route_in_model(const struct queue *q, const struct publish_fields *publish, unsigned paths[OBJECTS])
{
    for (unsigned i = 0; topic_is_exchange(q) && i < ROUTED_EXCHANGES; i++) {
        if (object_at(q->state, i) != q)
            continue;
        reach(q->state, i, get_u32(publish->body->data) % ROUTED_KEYS, paths);
        return true;
    }
    return false;
}

WRAPPED(exchange_execute);

enum failure
__wrap_exchange_execute(struct broker *b, const struct api_request *request)
{
    struct bytes *changes = &checker_world()->routed->changes;
    const struct queue *journal = find(b->state, "r-journal");
    struct binding_spec spec;
    if (journal == NULL || !binding_request_read(request, &spec))
        return FAILURE_NO_QUEUE;
    const struct queue *from = state_topic_by_name(b->state, spec.source);
    const struct queue *to = spec.is_to_exchange ? state_topic_by_name(b->state, spec.destination)
                                                 : state_queue_by_name(b->state, spec.destination);
    if (from == NULL || to == NULL)
        return __real_exchange_execute(b, request);
    struct change c = {last_change(b->state), from->number, to->number,
                       .is_bind = request->operation == API_BIND};
    while (!slice_equal_text(spec.key, ROUTED_KEY_TEXTS[c.pattern]))
        c.pattern++;
    batch_pin(b);
    unsigned code =
        !c.is_bind && mutant_breaks(BROKEN_ROUTE_UNBIND) ? 0 : __real_exchange_execute(b, request);
    if (code == 0) {
        char text[24];
        bytes_put(changes, &c, sizeof c);
        (void)snprintf(text, sizeof text, "%zu", changes->size / sizeof c);
        uint64_t before = account_admitted_bytes(&b->state->accounts.sum);
        broker_metadata_set_attribute(b, journal, "change", slice_from_text(text));
        /* The journal is the simulator's own, so the memory check must not count its growth. */
        struct sim *s = checker_world();
        for (struct sim_node *n = s->nodes; n < s->nodes + sizeof s->nodes / sizeof *n; n++)
            if (n->replica != NULL && replica_broker(n->replica) == b)
                n->memory.admitted_bytes +=
                    account_admitted_bytes(&b->state->accounts.sum) - before;
    } else {
        (void)batch_barrier(b);
    }
    batch_unpin(b);
    return code;
}

/* --- Publishes --- */

WRAPPED(admission_check);

struct admission_result
__wrap_admission_check(const struct broker *b,
                       const struct leader_queue *lq,
                       const struct publish_fields *publish,
                       const struct admission *how)
{
    struct admission changed = *how;
    unsigned paths[OBJECTS] = {0};
    if (mutant_breaks(BROKEN_FORWARD_CYCLE))
        changed.excludes_cb = NULL;
    struct admission_result r = __real_admission_check(b, lq, publish, &changed);
    if (r.code == FAILURE_QUEUE_FULL && mutant_breaks(BROKEN_FORWARD_FULL))
        r.result = SEND_UNROUTABLE;
    if (r.result == SEND_UNROUTABLE && route_in_model(lq->queue, publish, paths))
        for (unsigned i = ROUTED_EXCHANGES; i < OBJECTS; i++)
            if (paths[i] > 0)
                sim_violation(checker_world(), "route-exact: a message for r%u is unroutable",
                              i - ROUTED_EXCHANGES);
    return r;
}

/* batch_pin() closes a batch that is not synced. */
static void
split_entry(struct broker *b)
{
    uint64_t number = batch_open_number(b);
    batch_slot(&b->batches, number)->is_sync = false;
    batch_unpin(b);
    batch_pin(b);
    batch_slot(&b->batches, number)->is_sync = true;
}

/* Returns the number of publishes that were offered to the bins of the deleted queues ri. */
static uint64_t
count_kept(const struct state *state, unsigned i)
{
    const char name[] = {'r', (char)('0' + i), '\0'};
    uint64_t count = 0;
    BIN_FOREACH (bin, state)
        if (bin->bin->cause == TRASH_UNROUTABLE && strcmp(bin->bin->source_name, name) == 0)
            count += bin->ledger.entered;
    return count;
}

/* Returns true if a deleted queue ri was bound to the exchange for this key. */
static bool
was_bound(const struct queue *exchange, unsigned i, unsigned key)
{
    const char name[] = {'r', (char)('0' + i), '\0'};
    const unsigned patterns = MATCHES[name_plain_text(exchange->name)[1] - '0'][key];
    BIN_FOREACH (bin, exchange->state)
        if (bin_awaits_restore(bin) && strcmp(bin->bin->source_name, name) == 0 &&
            (bound_patterns(exchange->state, exchange, bin->bin->source) & patterns) != 0)
            return true;
    return false;
}

static void
check_kept(const struct broker *b,
           const struct queue *exchange,
           const struct expected *e,
           const uint64_t before[ROUTED_QUEUES])
{
    bool is_routed = false;
    for (unsigned i = 0; i < ROUTED_QUEUES; i++)
        is_routed |= e->queues[i] != 0;
    for (unsigned i = 0; i < ROUTED_QUEUES; i++) {
        uint64_t copies = count_kept(b->state, i) - before[i];
        bool is_owed = !is_routed && !b->is_full && was_bound(exchange, i, e->number % ROUTED_KEYS);
        if (copies < is_owed || copies > !is_routed)
            sim_violation(checker_world(), "route-kept: the bins of r%u get %u copies", i,
                          (unsigned)copies);
    }
}

WRAPPED(publish_message);

struct uuid
__wrap_publish_message(struct broker *b,
                       struct leader_queue *lq,
                       const struct tenant *tenant,
                       struct publish_fields *publish,
                       uint64_t *ret_batch)
{
    unsigned paths[OBJECTS] = {0};
    uint64_t before[OBJECTS];
    if (mutant_breaks(BROKEN_FORWARD_SPLIT) && lq->queue == find(b->state, "topics/x-out"))
        split_entry(b);
    if (!route_in_model(lq->queue, publish, paths))
        return __real_publish_message(b, lq, tenant, publish, ret_batch);
    struct expected e = {.number = get_u32(publish->body->data)};
    for (unsigned i = ROUTED_EXCHANGES; i < OBJECTS; i++) {
        const struct queue *q = object_at(b->state, i);
        before[i] = count_in(q);
        if (paths[i] > 1 && mutant_breaks(BROKEN_ROUTE_TWICE)) {
            struct publish_fields again = *publish;
            again.body = blob_get(publish->body);
            (void)__real_publish_message(b, leader_queue_use(q), tenant, &again, ret_batch);
        }
    }
    uint64_t kept[ROUTED_QUEUES];
    for (unsigned i = 0; i < ROUTED_QUEUES; i++)
        kept[i] = count_kept(b->state, i);
    if (mutant_breaks(BROKEN_ROUTE_KEPT))
        publish->if_unroutable = UNROUTABLE_RETURN;
    struct uuid id = __real_publish_message(b, lq, tenant, publish, ret_batch);
    for (unsigned i = ROUTED_EXCHANGES; i < OBJECTS; i++) {
        const struct queue *q = object_at(b->state, i);
        if (count_in(q) != before[i] + (paths[i] > 0))
            sim_violation(checker_world(), "route-exact: %s gets %u copies over %u paths", q->name,
                          (unsigned)(count_in(q) - before[i]), paths[i]);
        e.queues[i - ROUTED_EXCHANGES] = paths[i] > 0 ? q->number : 0;
    }
    check_kept(b, lq->queue, &e, kept);
    bytes_put(&checker_world()->routed->publishes, &e, sizeof e);
    return id;
}

/* --- States --- */

void
routed_check_balance(struct sim *s, const struct state *state)
{
    if (s->routed == NULL)
        return;
    unsigned long long journal = count_in(find(state, "r-journal"));
    unsigned long long chain = count_in(find(state, "r-delay")) + count_in(find(state, "r-hop")) +
                               count_in(find(state, "r-done"));
    if (journal != chain)
        sim_violation(s, "forward-atomic: the journal has %llu messages, but the chain has %llu",
                      journal, chain);
}

/* Stores 1 more than the order of each message of q, and 0 for all other messages. */
static void
read_orders(struct sim *s, const struct queue *q, uint64_t orders[ROUTED_MESSAGES])
{
    memset(orders, 0, ROUTED_MESSAGES * sizeof *orders);
    if (q == NULL)
        return;
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        uint32_t number = get_u32(m->body->data);
        if (orders[number] != 0 || s->routed->is_refused[number])
            sim_violation(s, "route-outcome: %s has a surplus copy of message %u", q->name, number);
        orders[number] = m->order + 1;
    }
}

static void
check_chain(struct sim *s, const struct state *state)
{
    uint64_t journal[ROUTED_MESSAGES];
    uint64_t hop[ROUTED_MESSAGES];
    uint64_t done[ROUTED_MESSAGES];
    read_orders(s, find(state, "r-journal"), journal);
    read_orders(s, find(state, "r-hop"), hop);
    read_orders(s, find(state, "r-done"), done);
    for (uint32_t i = 0; i < s->routed->sent; i++) {
        if (s->routed->is_in_chain[i] && s->routed->is_confirmed[i] && journal[i] == 0)
            sim_violation(s, "route-outcome: message %u was confirmed but is lost", i);
        if (journal[i] != 0 && (i % ROUTED_KEYS == 2 ? hop[i] : done[i]) == 0)
            sim_violation(s, "forward-done: message %u has not arrived", i);
        for (uint32_t k = 0; k < i && done[i] != 0; k++)
            if (done[k] != 0 && (done[k] < done[i]) != (journal[k] < journal[i]))
                sim_violation(s, "forward-done: the messages %u and %u are out of order", k, i);
        s->counts.forwarded += done[i] != 0;
    }
}

/* Several leaders may have published a message. The state must agree with one of them. */
static void
check_routes(struct sim *s, const struct state *state)
{
    const struct expected *all = (const void *)s->routed->publishes.data;
    uint64_t orders[ROUTED_QUEUES][ROUTED_MESSAGES];
    bool is_explained[ROUTED_MESSAGES] = {false};
    for (unsigned i = 0; i < ROUTED_QUEUES; i++)
        read_orders(s, object_at(state, ROUTED_EXCHANGES + i), orders[i]);
    for (size_t k = 0; k < s->routed->publishes.size / sizeof *all; k++) {
        bool agrees = true;
        for (unsigned i = 0; i < ROUTED_QUEUES; i++) {
            const struct queue *q = object_at(state, ROUTED_EXCHANGES + i);
            agrees &=
                (q != NULL && q->number == all[k].queues[i]) == (orders[i][all[k].number] != 0);
        }
        is_explained[all[k].number] |= agrees;
    }
    for (uint32_t k = 0; k < s->routed->sent; k++) {
        bool must_exist = s->routed->is_confirmed[k] && !s->routed->is_in_chain[k];
        for (unsigned i = 0; i < ROUTED_QUEUES; i++)
            must_exist |= orders[i][k] != 0;
        if (must_exist && !is_explained[k])
            sim_violation(s, "route-outcome: message %u is not in exactly its queues", k);
    }
}

void
routed_finish(struct sim *s, const struct state *state)
{
    if (s->routed == NULL)
        return;
    routed_check_balance(s, state);
    check_chain(s, state);
    check_routes(s, state);
}

void
routed_close(struct sim *s)
{
    if (s->routed == NULL)
        return;
    bytes_fini(&s->routed->changes);
    bytes_fini(&s->routed->publishes);
    mem_free(s->routed);
}

/* --- Further mutants. mutant_wrap.c explains the wrapping --- */

WRAPPED(exchange_alternate);
WRAPPED(forward_all);

struct queue *
__wrap_exchange_alternate(struct broker *b, const struct queue *q)
{
    return mutant_breaks(BROKEN_ROUTE_ALTERNATE) ? NULL : __real_exchange_alternate(b, q);
}

void
__wrap_forward_all(struct broker *b, struct leader_queue *lq)
{
    if (!mutant_breaks(BROKEN_FORWARD_INHERITED))
        __real_forward_all(b, lq);
}
