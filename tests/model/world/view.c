/* Keeps the messages that each queue has according to the observations so far. Comparing this view
 * with a listing and with the ledgers shows that the observer has reported every change. */
#include "base/topic_name.h"
#include "queue/message/ledger.h"
#include "tests/model/world/internal.h"
#include "tests/model/world/observer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REMOVALS (LEFT_MOVED + 1)

struct queue_view {
    struct bytes messages; /* An array of struct listed. Two of them can have the same id. */
    uint64_t departures[REMOVALS];
};

static struct bytes views;  /* Indexed by index_of(). */
static struct bytes levels; /* A uint8_t for each copy, from copy 1. */

/* Queues have the even indexes, and bins the odd ones. */
static uint64_t
index_of(uint64_t queue)
{
    return queue < BIN_FIRST_NUMBER ? 2 * queue : 2 * (queue - BIN_FIRST_NUMBER) + 1;
}

static struct queue_view *
view_of(uint64_t queue)
{
    static const struct queue_view empty;
    while (LENGTH(struct queue_view, &views) <= index_of(queue))
        APPEND(&views, &empty);
    return &ITEMS(struct queue_view, &views)[index_of(queue)];
}

/* Records the level of a new copy, and returns its number. */
static unsigned
add_copy(const struct listed *m)
{
    APPEND(&levels, &m->level);
    return (unsigned)LENGTH(uint8_t, &levels);
}

static unsigned
likeness(const struct listed *x, const struct listed *m)
{
    return 2u * (memcmp(&x->clocks, &m->clocks, sizeof m->clocks) == 0) + (x->order == m->order);
}

/* A migration keeps the clocks of two copies with one id, but renumbers their orders. It presents
 * the earlier copy first. */
static bool
is_likelier(const struct listed *x, const struct listed *y, const struct listed *m)
{
    return likeness(x, m) != likeness(y, m) ? likeness(x, m) > likeness(y, m) : x->order < y->order;
}

/* Removes a message that equals m, or only has its id unless is_exact is true. */
static bool
take(struct bytes *messages, const struct listed *m, bool is_exact, struct listed *ret_taken)
{
    struct listed *found = NULL;
    EACH (struct listed, x, messages)
        if (x->id == m->id && x->serial == m->serial &&
            (!is_exact || (x->state == m->state && x->ready_ms == m->ready_ms)) &&
            (found == NULL || is_likelier(x, found, m)))
            found = x;
    if (found == NULL)
        return false;
    *ret_taken = *found;
    messages->size -= sizeof *found;
    *found = ITEMS(struct listed, messages)[LENGTH(struct listed, messages)];
    return true;
}

enum removal
removal_of(enum removal_reason reason)
{
    static const enum removal removals[REMOVAL_REASONS] = {
        [REMOVED_DELETED] = LEFT_DELETED,
        [REMOVED_EXPIRED] = LEFT_EXPIRED,
        [REMOVED_EXPIRED_UNDELIVERED] = LEFT_EXPIRED,
        [REMOVED_DISCARDED] = LEFT_DISCARDED,
        [REMOVED_EXHAUSTED] = LEFT_DISCARDED,
        [REMOVED_OVERFLOWED] = LEFT_DISCARDED,
        [REMOVED_UNROUTABLE] = LEFT_UNROUTABLE,
        [REMOVED_MERGED] = LEFT_MERGED,
        [REMOVED_LOST] = LEFT_LOST,
        [REMOVED_ACKED] = LEFT_ACKED,
        [REMOVED_MOVED] = LEFT_MOVED,
    };
    return removals[reason];
}

enum observation_type
change_type(const struct listed *before, const struct listed *after)
{
    if (before->state == after->state)
        return before->ready_ms != after->ready_ms ? SAW_RESCHEDULE : OBSERVATION_TYPES;
    if (after->state != LISTED_WAITING)
        return after->state == LISTED_DEAD ? SAW_DEATH : SAW_ASSIGNMENT;
    return before->state == LISTED_DEAD ? SAW_REVIVAL : SAW_RETURN;
}

/* The stored name of a subscriber's queue has the link's name after this text. */
#define GLOBAL_SUBSCRIBER ".global."

void
script_name_of(const struct queue *q, char ret_name[NAME_BYTES])
{
    const char *name = name_plain_text(q->bin != NULL ? q->bin->source_name : q->name);
    const char *link = strstr(name, GLOBAL_SUBSCRIBER);
    name = link != NULL ? link + strlen(GLOBAL_SUBSCRIBER) : name;
    (void)snprintf(ret_name, NAME_BYTES, "%.*s", (int)strcspn(name, link != NULL ? "." : ""), name);
}

static enum bin_cause
cause_of(const struct bin *bin)
{
    static const enum bin_cause causes[TRASH_CAUSES] = {
        [TRASH_FINAL] = BIN_NONE,
        [TRASH_REJECTED] = BIN_REJECTED,
        [TRASH_EXHAUSTED] = BIN_EXHAUSTED,
        [TRASH_EXPIRED] = BIN_EXPIRED,
        [TRASH_OVERFLOWED] = BIN_OVERFLOWED,
        [TRASH_UNROUTABLE] = BIN_UNROUTABLE,
        [TRASH_PURGED] = BIN_PURGED,
        [TRASH_DELETED] = BIN_DELETED,
        [TRASH_ENDED] = BIN_ENDED,
    };
    return causes[bin != NULL ? bin->cause : TRASH_FINAL];
}

struct change
change_of(enum observation_type type,
          const struct queue *q,
          const struct listed *before,
          const struct listed *after)
{
    static const struct listed none;
    const struct listed *m = after != NULL ? after : before != NULL ? before : &none;
    struct change c = {
        .observation = {.type = type,
                        .at_ms = broker_cluster_time_ms(world->broker),
                        .id = world_hash_id(m->uuid.b),
                        .first_id = m->id,
                        .copy = m->copy,
                        .serial = m->serial,
                        .ready_ms = m->ready_ms,
                        .expires_ms = queue_deadline_ms(q, m->state == LISTED_DEAD, m->clocks),
                        .forwarding = m->forwarding,
                        .publication = forwarding_number_of(&m->uuid),
                        .bin = q->bin != NULL ? q->number : 0,
                        .cause = cause_of(q->bin),
                        .death = DIED_OTHERWISE,
                        .is_dead = m->state == LISTED_DEAD},
        .queue = q->number,
        .before = before != NULL ? *before : none,
        .after = after != NULL ? *after : none,
    };
    script_name_of(q, c.observation.queue);
    return c;
}

void
view_apply(struct change *c)
{
    struct observation *o = &c->observation;
    struct queue_view *v = view_of(c->queue);
    struct listed taken = {0};
    if (c->before.id != 0 && !take(&v->messages, &c->before, true, &taken))
        fail_run("Observed", "message %u of %s has changed unobserved", o->serial, o->queue);
    o->copy = c->after.copy = o->type == SAW_ARRIVAL ? add_copy(&c->after) : taken.copy;
    if (c->after.id != 0)
        APPEND(&v->messages, &c->after);
    if (o->type == SAW_DEPARTURE)
        v->departures[o->removal]++;
    if (o->type == SAW_DELETION)
        bytes_fini(&v->messages);
    cluster_note_progress();
    if (o->bin != 0 && o->type != SAW_ARRIVAL && o->type != SAW_DEPARTURE &&
        o->type != SAW_DELETION)
        fail_run("Faithful", "a bin of %s has changed message %u", o->queue, o->serial);
    if (o->bin != 0)
        o->type = o->type == SAW_ARRIVAL     ? SAW_BIN_ENTRY
                  : o->type == SAW_DEPARTURE ? SAW_BIN_EXIT
                                             : SAW_BIN_END;
    /* The model does not know the temporary queues, which must stay empty. */
    if (o->queue[0] != '_' || script_is_holding(o->queue) || o->type != SAW_DELETION)
        observe(o);
}

unsigned
observer_level_of(unsigned copy)
{
    if (copy == 0 || copy > LENGTH(uint8_t, &levels))
        fail_run("Observed", "copy %u has never arrived", copy);
    return ITEMS(uint8_t, &levels)[copy - 1];
}

static void
read_ledgers(const struct queue *q, uint64_t ret_departures[REMOVALS])
{
    memset(ret_departures, 0, REMOVALS * sizeof *ret_departures);
    for (enum removal_reason reason = 0; reason < REMOVAL_REASONS; reason++)
        ret_departures[removal_of(reason)] += ledger_removed(q, reason);
}

void
view_adopt_ledgers(void)
{
    QUEUE_AND_BIN_FOREACH (q, world->leader)
        read_ledgers(q, view_of(q->number)->departures);
}

/* --- Migration --- */

static void
report(const struct queue *q, const struct listed *before, const struct listed *after)
{
    struct change c = change_of(before == NULL  ? SAW_ARRIVAL
                                : after == NULL ? SAW_DEPARTURE
                                                : change_type(before, after),
                                q, before, after);
    c.observation.removal = LEFT_LOST;
    if (c.observation.type == SAW_DEPARTURE &&
        (before->is_merged || queue_message(q, &before->uuid) != NULL))
        c.observation.removal = LEFT_MERGED;
    observe(&c.observation);
}

static int
compare_orders(const void *x, const void *y)
{
    return compare_u64(((const struct listed *)x)->order, ((const struct listed *)y)->order);
}

/* Reports the differences between `old`, which it empties, and the messages of q. */
static void
migrate_queue(const struct queue *q, struct bytes *old)
{
    struct bytes *now = &view_of(q->number)->messages;
    struct listed before;
    list_queue(q, now);
    observer_list_merged(q, now);
    if (now->size > 0)
        qsort(now->data, LENGTH(struct listed, now), sizeof(struct listed), compare_orders);
    EACH (struct listed, m, now)
        m->copy = !m->is_merged && take(old, m, true, &before) ? before.copy : 0;
    EACH (struct listed, m, now) {
        if (m->copy != 0)
            continue;
        bool is_known = take(old, m, false, &before);
        m->copy = is_known ? before.copy : add_copy(m);
        before.is_merged = m->is_merged;
        if (!is_known || !m->is_merged)
            report(q, is_known ? &before : NULL, m);
        if (m->is_merged) /* Unless it is known, it was an unread message of a topic. */
            report(q, is_known ? &before : m, NULL);
    }
    size_t count = 0;
    EACH (struct listed, m, now)
        if (!m->is_merged)
            ITEMS(struct listed, now)[count++] = *m;
    now->size = count * sizeof(struct listed);
    EACH (struct listed, m, old)
        report(q, m, NULL);
    bytes_fini(old);
}

void
view_migrate(const struct state *source)
{
    (void)view_of(source->next_queue);
    struct bytes old_views = views;
    views = (struct bytes){0};
    observe(
        &(struct observation){.type = SAW_BIN_END, .at_ms = broker_cluster_time_ms(world->broker)});
    EACH_QUEUE (old, source) {
        const struct queue *q = state_queue_by_name(world->leader, slice_from_text(old->name));
        if (q == NULL)
            fail_run("Owed", "the migration has omitted %s", old->name);
        migrate_queue(q, &ITEMS(struct queue_view, &old_views)[index_of(old->number)].messages);
    }
    EACH (struct queue_view, v, &old_views)
        bytes_fini(&v->messages);
    bytes_fini(&old_views);
    view_adopt_ledgers();
}

/* --- Checks --- */

static void
check_messages(const struct queue *q)
{
    static struct bytes listing;
    struct listed taken;
    bytes_clear(&listing);
    list_queue(q, &listing);
    if (LENGTH(struct listed, &listing) != q->counts.messages)
        fail_run("Observed", "the listing of %s differs from its count", q->name);
    /* The follower has no durability-0 messages. */
    EACH (struct listed, m, &view_of(q->number)->messages)
        if ((!m->is_volatile || q->state == world->leader) && !take(&listing, m, true, &taken))
            fail_run("Observed", "message %u of %s has changed or left unobserved", m->serial,
                     q->name);
    EACH (struct listed, m, &listing)
        fail_run("Observed", "message %u has entered %s unobserved", m->serial, q->name);
}

void
view_check(void)
{
    uint64_t departures[REMOVALS];
    const struct state *s = observer_is_waiting() ? world->follower : world->leader;
    QUEUE_AND_BIN_FOREACH (q, s) {
        check_messages(q);
        read_ledgers(q, departures);
        /* These bins also count the sends and the lags that they could not take. */
        if (q->bin != NULL && (q->bin->cause == TRASH_UNROUTABLE || q->bin->notes != NULL))
            view_of(q->number)->departures[LEFT_LOST] =
                max_u64(view_of(q->number)->departures[LEFT_LOST], departures[LEFT_LOST]);
        if (s == world->leader &&
            memcmp(departures, view_of(q->number)->departures, sizeof departures) != 0)
            fail_run("Excused", "the ledger of %s differs from the departures", q->name);
    }
    for (uint64_t i = 0; i < LENGTH(struct queue_view, &views); i++) {
        uint64_t number = i / 2 + i % 2 * BIN_FIRST_NUMBER;
        if (view_of(number)->messages.size > 0 && state_queue(s, number) == NULL)
            fail_run("Observed", "a queue with messages has been deleted unobserved");
    }
}
