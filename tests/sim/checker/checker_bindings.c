/* Checks queues that are bound to topics (bindings.h).
 *
 *   binding-no-loss  If a publish is committed, each queue whose subscription matches gets a copy.
 *                    While that queue is missing, its fallback queue gets the copy.
 *                    That also applies after the creator of the subscription was deleted or has expired.
 *   binding-filter   A queue gets no other messages.
 *   binding-once     A queue gets no more copies than it is owed, and no deleted copy returns.
 *   binding-form     A copy has the delivery form of its subscription, and the id and envelope of that form.
 *   binding-order    An ordered queue delivers the messages of one topic and key in the order of the topic.
 *   binding-drained  At the end, no queue has a message for its consumers, and no subscription is behind.
 *
 * A subscription that is behind applies its options when it reaches a message. If the operator
 * changes or deletes such a subscription, the messages that it has not reached are therefore not
 * checked. */
#include "tests/sim/bindings.h"

#include "broker/internal.h"
#include "queue/tenant/access.h"
#include "queue/topic/topic.h"
#include "tests/sim/checker/checker.h"
#include "tests/sim/mutant/mutant.h"
#include "tests/sim/segments.h"

#include <inttypes.h>
#include <string.h>

enum bound_queue
bound_queue_named(const char *name)
{
    enum bound_queue queue = 0;
    while (queue < BOUND_QUEUES && strcmp(bound_name(queue), name) != 0)
        queue++;
    return queue;
}

/* --- The expected copies --- */

static struct bound_publish *
add_publish(struct sim *s, uint32_t number)
{
    if (s->bound->count == BOUND_PUBLISHES)
        sim_violation(s, "binding-once: the leaders accept too many publishes");
    struct bound_publish *p = &s->bound->publishes[s->bound->count++];
    p->number = number;
    return p;
}

static void
owe(struct bound_copies *copies, enum delivery_form form)
{
    copies->owed++;
    copies->forms |= (uint8_t)(1u << form);
}

void
bound_sending(struct sim *s, uint32_t number, enum bound_queue queue)
{
    owe(&add_publish(s, number)->copies[queue], FORM_NATIVE);
}

static void
expect(const struct state *state, struct bound_publish *p, const struct subscription *sub)
{
    const struct subscription_options *options = &sub->fields.options;
    struct bound_copies *own = &p->copies[bound_queue_named(subscription_queue_name(sub))];
    bool is_missing = state_queue_by_name(state, sub->fields.queue) == NULL;
    if (is_missing && sub->fields.position.is_behind)
        own->is_excused = p->copies[BOUND_FALLBACK].is_excused = true;
    else if (bound_matches(options->language, p->number) &&
             (!is_missing || options->fallback.size > 0))
        owe(is_missing ? &p->copies[BOUND_FALLBACK] : own, options->form);
}

WRAPPED(topic_publish);

void
__wrap_topic_publish(struct state *state,
                     struct queue *q,
                     const struct record_publish *publish,
                     void (*waits_cb)(void *ctx, struct message *m),
                     void *ctx)
{
    struct sim *s = checker_world();
    if (s->bound != NULL && state->undo_log != NULL) {
        struct bound_publish *p = add_publish(s, bound_number(publish->body));
        p->topic = q->number;
        while (strcmp(bound_topic_name(p->name), q->name) != 0)
            p->name++;
        p->sequence = q->topic->end.sequence;
        p->id = publish->id;
        sim_log_client(s, "n%u is message %" PRIu64 " of %s", p->number, p->sequence, q->name);
        for (uint32_t i = 0; i < q->topic->reader_count; i++)
            expect(state, p, q->topic->readers[i]);
    }
    __real_topic_publish(state, q, publish, waits_cb, ctx);
}

void
bound_excuse_from(struct sim *s, const struct subscription *sub, uint64_t sequence)
{
    enum bound_queue queue = bound_queue_named(subscription_queue_name(sub));
    for (uint32_t i = 0; i < s->bound->count; i++) {
        struct bound_publish *p = &s->bound->publishes[i];
        if (p->topic != sub->topic->number || p->sequence < sequence)
            continue;
        p->copies[queue].is_excused = true;
        p->copies[BOUND_FALLBACK].is_excused |= queue >= BOUND_ORDERED;
    }
}

void
bound_excuse_queue(struct sim *s, enum bound_queue queue)
{
    for (uint32_t i = 0; i < s->bound->count; i++)
        s->bound->publishes[i].copies[queue].is_excused = true;
}

/* --- The observed copies --- */

/* A derived id keeps the time and the counter of the publish id. */
static struct bound_publish *
find_publish(struct sim *s, uint32_t number, const struct uuid *id)
{
    for (uint32_t i = 0; i < s->bound->count; i++) {
        struct bound_publish *p = &s->bound->publishes[i];
        if (p->number == number &&
            (p->topic == 0 || memcmp(p->id.b, id->b, SUBSCRIPTION_MASK_AT) == 0))
            return p;
    }
    sim_violation(s, "binding-form: no leader has accepted n%u with this id", number);
}

void
bound_confirmed(struct sim *s, uint32_t number, const struct uuid *id)
{
    find_publish(s, number, id)->is_committed = true;
}

/* Returns the id with which the queue received its copy. A native copy can get a new id in
 * BOUND_DEAD, if the copy of another queue is there too (queue/backlog/backlog.h). */
static const struct uuid *
original_id(const struct bound_publish *p, enum bound_queue queue, const struct api_message *m)
{
    bool may_be_changed = queue <= BOUND_SMALL && p->topic != 0 && m->fields.form == FORM_NATIVE;
    return may_be_changed ? &p->id : &m->handle.id;
}

static void
check_form(struct sim *s,
           const struct bound_publish *p,
           enum bound_queue queue,
           const struct api_message *m)
{
    enum delivery_form form = m->fields.form;
    struct envelope envelope = envelope_of(m->body, &m->fields);
    bool keeps_id = uuid_compare(original_id(p, queue, m), &p->id) == 0;
    bool is_valid = (p->copies[queue].forms & 1u << form) != 0 && envelope.sequence == p->sequence;
    if (p->topic != 0)
        is_valid &= keeps_id == (form == FORM_NATIVE && queue != BOUND_FALLBACK);
    if (form == FORM_SNS)
        is_valid &=
            uuid_compare(&envelope.publish_id, &p->id) == 0 &&
            slice_equal(envelope.topic, name_plain(slice_from_text(bound_topic_name(p->name))));
    if (!is_valid)
        sim_violation(s, "binding-form: n%u in %s has the wrong form (%s), id or envelope",
                      p->number, bound_name(queue), delivery_form_name(form));
}

static void
check_order(struct sim *s, const struct bound_publish *p)
{
    for (uint32_t i = 0; i < s->bound->count; i++) {
        const struct bound_publish *other = &s->bound->publishes[i];
        const struct bound_copies *copies = &other->copies[BOUND_ORDERED];
        if (other->is_committed && other->topic == p->topic && other->sequence < p->sequence &&
            other->number % BOUND_KEYS == p->number % BOUND_KEYS && copies->owed > 0 &&
            !copies->is_excused && copies->count == 0)
            sim_violation(s, "binding-order: n%u overtakes n%u", p->number, other->number);
    }
}

/* Returns true if m shows that a deleted copy is in its queue again.
 *
 * A partition can delay the reply to a receive request until its lease has expired and another
 * consumer has deleted the message. That reply is correct if the request was sent before the delete
 * was confirmed, and if its lease is older than the lease of the delete. */
static bool
has_returned(const struct bound_copy *copy, const struct api_message *m, uint64_t asked_us)
{
    return copy->deleted_us != 0 &&
           (asked_us >= copy->deleted_us || m->handle.lease >= copy->deleted_lease);
}

struct bound_copy *
bound_seen(struct sim *s, enum bound_queue queue, const struct api_message *m, uint64_t asked_us)
{
    struct bound_publish *p = find_publish(s, bound_number(blob_slice(m->body)), &m->handle.id);
    struct bound_copies *copies = &p->copies[queue];
    sim_log_client(s, "%s has n%u%s", bound_name(queue), p->number,
                   m->fields.is_replayed ? ", replayed" : "");
    p->is_committed = true;
    s->counts.of_bindings++;
    /* A move to or from BOUND_DEAD merges a replayed copy with the original. */
    copies->is_excused |= m->fields.is_replayed && queue <= BOUND_SMALL;
    if (copies->is_excused || m->fields.is_replayed)
        return NULL;
    s->counts.bindings_checked++;
    if (copies->owed == 0)
        sim_violation(s, "binding-filter: n%u is not for %s", p->number, bound_name(queue));
    check_form(s, p, queue, m);
    if (queue == BOUND_ORDERED)
        check_order(s, p);
    struct bound_copy *copy = copies->seen;
    while (copy < copies->seen + copies->count &&
           uuid_compare(&copy->id, original_id(p, queue, m)) != 0)
        copy++;
    if (copy == copies->seen + copies->owed || has_returned(copy, m, asked_us))
        sim_violation(s, "binding-once: %s gets n%u too often", bound_name(queue), p->number);
    if (copy == copies->seen + copies->count)
        copies->count++;
    copy->id = *original_id(p, queue, m);
    return copy;
}

/* --- The final state --- */

/* Marks the copies that the queue q holds as dead letters as finished. */
static void
finish_dead_letters(struct sim *s, const struct state *state, const struct queue *q)
{
    bool is_shared = bound_queue_named(q->name) == BOUND_DEAD;
    struct message_walk walk = walk_begin(q, WALK_ALL);
    for (const struct message *m; (m = walk_next(&walk)) != NULL;) {
        const struct api_message seen = {.handle.id = m->id, .body = m->body, .fields = m->fields};
        if (!is_shared && m->state != MESSAGE_DEAD)
            sim_violation(s, "binding-drained: %s still has n%u", q->name,
                          bound_number(blob_slice(m->body)));
        const struct queue *source = is_shared ? state_queue(state, m->delivery.source_queue) : q;
        struct bound_copy *copy = bound_seen(s, bound_queue_named(source->name), &seen, s->now_us);
        if (copy != NULL)
            copy->is_finished = true;
    }
}

static void
check_complete(struct sim *s, const struct bound_publish *p)
{
    for (enum bound_queue queue = 0; queue < BOUND_QUEUES; queue++) {
        const struct bound_copies *copies = &p->copies[queue];
        for (uint8_t i = 0; i < copies->owed && !copies->is_excused; i++)
            if (!copies->seen[i].is_finished)
                sim_violation(s, "binding-no-loss: %s has lost n%u", bound_name(queue), p->number);
    }
}

void
bound_finish(struct sim *s, const struct state *state)
{
    if (s->bound == NULL)
        return;
    for (enum bound_queue queue = 0; queue < BOUND_QUEUES; queue++) {
        struct slice name = slice_from_text(bound_name(queue));
        const struct queue *q = state_queue_by_name(state, name);
        if (q == NULL)
            continue;
        finish_dead_letters(s, state, q);
        const struct subscription *sub = subscription_first_of(state, name);
        for (; sub != NULL; sub = subscription_next_of(sub))
            if (sub->fields.position.is_behind)
                sim_violation(s, "binding-drained: %s is %s at %s", q->name,
                              subscription_state_name(sub), sub->topic->name);
    }
    for (uint32_t i = 0; i < s->bound->count; i++)
        if (s->bound->publishes[i].is_committed)
            check_complete(s, &s->bound->publishes[i]);
}
