/* Accounts for the messages that leave their queues unfinished. The rules are those of "How a message
 * can be removed or lost" in docs/reference/guarantees.md, and of docs/operations/trash.md.
 *
 * A removal leaves an obligation, which the message's arrival in a bin fulfils. */
#include "tests/model/spec/state.h"

#include <stdlib.h>
#include <string.h>

#define KEEP_MS     (7 * UINT64_C(86400000))
#define RULE_CAUSES (BIT_OF(BIN_PURGED) - 1)

/* A message that is in the trash, or that is owed to it. */
struct trashed {
    struct trashed *next;
    struct copy copy; /* The message as it has left copy.queue, which may be an exchange. */
    unsigned causes;  /* A bit for each cause that its bin may have. */
    uint64_t bin, since_ms;
    uint32_t promised; /* The queues whose running restores must take it or report it. */
};

static struct trashed *owed, *kept;

static void
push(struct trashed **list, struct trashed *t)
{
    t->next = *list;
    *list = t;
}

static struct trashed *
take(struct trashed **at)
{
    struct trashed *t = *at;
    *at = t->next;
    return t;
}

/* --- Entering --- */

static bool
is_disposable(const struct object *q)
{
    return q->exclusive_to != 0 || (script_is_subscriber(q->name) && q->is_auto_delete);
}

static bool
expects_drops(const struct object *q)
{
    return q->settings[EXPECT_DROPS] == YES || (q->owner != NULL && expects_drops(q->owner));
}

/* A bin has each id only once. */
static bool
has_twin(const struct copy *c)
{
    for (const struct trashed *t = kept; t != NULL; t = t->next)
        if (t->copy.first_id == c->first_id && t->copy.queue == c->queue)
            return true;
    return false;
}

void
trash_owe(const struct copy *c, unsigned causes)
{
    if (expects_drops(c->queue))
        causes &= ~RULE_CAUSES;
    /* An exclusive queue that a migration has restored belongs to no connection. */
    bool may_be_ordinary = c->queue->has_lost_owner && model.is_restored;
    causes |= may_be_ordinary ? BIT_OF(BIN_NONE) : 0;
    if (!model.has_trash || c->content.is_volatile ||
        (is_disposable(c->queue) && !may_be_ordinary) || (causes & ~BIT_OF(BIN_NONE)) == 0)
        return;
    struct trashed *t = calloc(1, sizeof *t);
    *t = (struct trashed){.copy = *c, .causes = causes};
    if (c->first_id != 0 && (causes & (BIT_OF(BIN_DELETED) | BIT_OF(BIN_ENDED))) == 0 &&
        has_twin(c))
        t->causes |= BIT_OF(BIN_NONE);
    push(&owed, t);
}

void
trash_owe_unroutable(const struct copy *c, bool is_certain)
{
    struct trashed *t = calloc(1, sizeof *t);
    *t = (struct trashed){.copy = *c,
                          .causes = BIT_OF(BIN_UNROUTABLE) | (is_certain ? 0 : BIT_OF(BIN_NONE))};
    push(&owed, t);
}

/* Two copies of one message can leave in one step, so the best obligation is the strictest. */
static struct trashed **
find_obligation(const struct observation *o)
{
    struct trashed **found = NULL;
    unsigned best = 0;
    for (struct trashed **at = &owed; *at != NULL; at = &(*at)->next) {
        const struct copy *c = &(*at)->copy;
        unsigned rank = 1 + 4u * (((*at)->causes & BIT_OF(o->cause)) != 0) + 2u * (c->id == o->id) +
                        !((*at)->causes & BIT_OF(BIN_NONE));
        if (c->content.m->serial == o->serial && strcmp(c->queue->name, o->queue) == 0 &&
            (c->first_id == 0 || c->first_id == o->first_id) && (c->state == DEAD) == o->is_dead &&
            rank > best) {
            found = at;
            best = rank;
        }
    }
    return found;
}

static void
see_entry(const struct observation *o)
{
    struct trashed **at = find_obligation(o);
    REQUIRE(at != NULL, "Faithful", "message %u of %s has entered the trash without a reason",
            o->serial, o->queue);
    struct trashed *t = take(at);
    REQUIRE(t->causes & BIT_OF(o->cause), "Honest",
            "message %u of %s is in the trash with the wrong cause %d", o->serial, o->queue,
            o->cause);
    /* A message that has reached no queue keeps its publisher's delay. */
    const uint64_t delay_ms = t->copy.content.m->delay_ms;
    if (o->cause == BIN_UNROUTABLE && !o->is_dead)
        t->copy.ready_ms =
            delay_ms == NEVER ? o->ready_ms : MIN_OF(o->ready_ms, model.now_ms + delay_ms);
    t->copy.first_id = o->first_id;
    t->causes = BIT_OF(o->cause);
    t->bin = o->bin;
    t->since_ms = model.now_ms;
    push(&kept, t);
}

void
trash_end_line(void)
{
    /* A publish without a reply can still take effect. */
    while (owed != NULL && model.result->status != RESULT_UNKNOWN) {
        struct trashed *t = take(&owed);
        REQUIRE(t->causes & BIT_OF(BIN_NONE), "Owed", "message %u of %s has not reached the trash",
                t->copy.content.m->serial, t->copy.queue->name);
        free(t);
    }
}

/* --- Leaving --- */

static bool
is_named(const struct trashed *t)
{
    return !line_has(model.line, "--queue") ||
           strcmp(line_text(model.line, "--queue"), t->copy.queue->name) == 0;
}

static bool
is_deleted_by_line(const struct trashed *t)
{
    if (line_has(model.line, "--dry-run"))
        return false;
    return line_is(model.line, "trash delete") ? is_named(t) && commands_select(&t->copy)
                                               : commands_erase(&t->copy);
}

static bool
may_be_restoring(const struct object *source)
{
    EACH_OBJECT (q)
        if (q->tasks[DO_RESTORE].other != NULL &&
            (q->tasks[DO_RESTORE].other == source || q->tasks[DO_RESTORE].other == source->owner))
            return true;
    return false;
}

/* A restore has passed the bin of a job that it has left behind, so a bound can take that job. */
static void
check_eviction(const struct trashed *t)
{
    REQUIRE(t->promised == 0 || t->copy.content.job != 0, "Excused",
            "a bound has taken message %u of %s from a running restore", t->copy.content.m->serial,
            t->copy.queue->name);
    if (!model.has_full_disk || (t->causes & RULE_CAUSES) || model.now_ms >= t->since_ms + KEEP_MS)
        return;
    for (const struct trashed *drop = kept; drop != NULL; drop = drop->next)
        REQUIRE(!(drop->causes & RULE_CAUSES) || may_be_restoring(drop->copy.queue), "Excused",
                "a full disk has taken message %u of %s before the dropped message %u",
                t->copy.content.m->serial, t->copy.queue->name, drop->copy.content.m->serial);
}

static void
check_loss(const struct trashed *t)
{
    REQUIRE(is_deleted_by_line(t) || model.now_ms >= t->since_ms + KEEP_MS || model.has_shortage ||
                model.has_memory_limit || line_is(model.line, "shortage"),
            "Excused", "message %u of %s has left the trash without a reason",
            t->copy.content.m->serial, t->copy.queue->name);
    if (!is_deleted_by_line(t))
        check_eviction(t);
}

/* The restore of a dedicated queue also fills its NAME.dlq. */
static bool
is_restored_to(const struct copy *c, const struct object *to)
{
    return to->tasks[DO_RESTORE].other == c->queue ||
           (to == c->queue && to->owner != NULL && to->owner->tasks[DO_RESTORE].other == to->owner);
}

/* A dead letter that is restored to another queue counts as having died there instead. */
static void
move_death(struct copy *restored, const struct copy *c)
{
    if (c->death != DIED_EXHAUSTED && c->death != DIED_EXPIRED && c->death != DIED_DROPPED)
        return;
    const uint32_t earlier = c->content.died_in & ~(c->is_forwarded ? c->queue->bit : 0);
    restored->is_forwarded = !(earlier & restored->queue->bit);
    restored->content.died_in = earlier | restored->queue->bit;
}

/* A dead letter returns as a dead letter, with a new retention period. */
static void
restore_dead(const struct copy *c, struct object *to)
{
    struct copy *restored = owe(to, &c->content, RESTORED);
    restored->state = DEAD;
    restored->first_id = c->first_id;
    restored->source = to == c->queue ? c->source : NULL;
    restored->since_ms = restored->due_ms = model.now_ms;
    restored->death = c->death;
    restored->is_forwarded = c->is_forwarded;
    if (to != c->queue && c->death != DIED_REJECTED) { /* It now counts as having died in `to`. */
        uint32_t earlier = c->content.died_in & ~(c->is_forwarded ? c->queue->bit : 0);
        restored->is_forwarded = c->death != DIED_BY_OPERATOR && !(earlier & to->bit);
        restored->content.died_in = earlier | to->bit;
    }
    restored->is_expiration_stopped = c->is_expiration_stopped;
    restored->marks = commands_mark_dead_letter(to);
    if (to != c->queue)
        move_death(restored, c);
}

/* Returns true if a running redrive of its source has started after c entered the dead-letter queue. */
static bool
precedes_redrive(const struct copy *c)
{
    const struct task *redrive = &c->source->tasks[DO_REDRIVE];
    return redrive->is_running && !redrive->is_answer && c->entered_ms <= redrive->started_ms;
}

static void
restore(const struct trashed *t, struct object *to)
{
    const struct copy *c = &t->copy;
    REQUIRE(is_restored_to(c, to), "Faithful", "message %u of %s was restored without a reason",
            c->content.m->serial, c->queue->name);
    to->used_ms = MAX_OF(to->used_ms, model.now_ms);
    if (c->state == DEAD && (to == c->queue || t->causes != BIT_OF(BIN_UNROUTABLE))) {
        restore_dead(c, to);
        return;
    }
    struct copy *restored = owe(to, &c->content, MOVED);
    restored->first_id = c->first_id;
    restored->source = to == c->queue ? c->source : NULL;
    restored->is_expiration_stopped = to == c->queue && c->is_expiration_stopped;
    restored->due_ms = c->state == DEAD ? 0 : c->ready_ms;
    restored->goes_first = undo_must_wait(to);
    restored->marks = restored->source != NULL && precedes_redrive(c) ? TO_REDRIVE : 0;
}

static bool
may_merge(const struct copy *c)
{
    EACH_OBJECT (q)
        EACH_COPY (other, q)
            if (is_restored_to(c, q) && other->first_id == c->first_id)
                return true;
    return has_twin(c);
}

/* A purge can move two copies of one message into a bin. Their due times tell them apart. */
static struct trashed **
find_kept(const struct observation *o)
{
    struct trashed **found = NULL;
    for (struct trashed **at = &kept; *at != NULL; at = &(*at)->next)
        if ((*at)->bin == o->bin && (*at)->copy.first_id == o->first_id &&
            (found == NULL || (*at)->copy.ready_ms == o->ready_ms))
            found = at;
    return found;
}

/* Of two merged copies in one bin, the one that stays may be the one that no restore has to take. */
static void
merge_promises(const struct trashed *t)
{
    for (struct trashed *twin = kept; twin != NULL; twin = twin->next)
        if (twin->bin == t->bin && twin->copy.first_id == t->copy.first_id)
            twin->promised &= t->promised;
}

static void
see_exit(const struct observation *o)
{
    struct trashed **at = find_kept(o);
    REQUIRE(at != NULL, "Faithful", "the trash does not have message %u", o->serial);
    struct trashed *t = take(at);
    if (o->removal == LEFT_MOVED)
        restore(t, object_named(o->target));
    else if (o->removal != LEFT_MERGED || !may_merge(&t->copy))
        check_loss(t);
    else
        merge_promises(t);
    free(t);
}

static void
see_end(const struct observation *o)
{
    if (o->bin == 0)
        model.switch_ms = model.now_ms;
    for (struct trashed **at = &kept; *at != NULL;) {
        if (o->bin != 0 && (*at)->bin != o->bin) {
            at = &(*at)->next;
            continue;
        }
        if (o->bin != 0)
            check_loss(*at);
        free(take(at));
    }
}

void
trash_observe(const struct observation *o)
{
    (o->type == SAW_BIN_ENTRY ? see_entry : o->type == SAW_BIN_EXIT ? see_exit : see_end)(o);
}

/* --- Commands --- */

void
trash_begin_restore(const struct line *l)
{
    struct object *source = object_named(line_text(l, "--queue"));
    struct object *to = line_has(l, "--to") ? object_named(line_text(l, "--to")) : source;
    to->tasks[DO_RESTORE] = (struct task){true, .other = source};
    EACH_OBJECT (q)
        q->accepts_expiry |= line_has(l, "--yes") && (q == to || q->owner == to);
    for (struct trashed *t = kept; t != NULL; t = t->next)
        t->promised |= t->copy.queue == source ? to->bit : 0;
    EACH_ARCHIVED (a) /* A later purge has a bin of its own, which this restore does not take. */
        a->awaited = (a->awaited & ~to->bit) | (a->promised & to->bit);
}

/* Only a job may stay behind, because its id can be pending again. */
void
trash_see_restore_end(const struct object *q, const struct observation *o)
{
    for (struct trashed *t = kept; t != NULL; t = t->next) {
        if (t->copy.queue != q->tasks[DO_RESTORE].other)
            continue;
        REQUIRE(!o->is_finished || !(t->promised & q->bit) ||
                    (t->copy.content.job != 0 && o->remaining > 0),
                "Honest", "a restore to %s has left message %u in the trash", q->name,
                t->copy.content.m->serial);
        t->promised &= ~q->bit;
    }
}

void
trash_end_deletion(void)
{
    for (const struct trashed *t = kept; t != NULL; t = t->next)
        REQUIRE(t->since_ms >= model.line_ms || !is_deleted_by_line(t), "Honest",
                "the trash still has message %u of %s, which was reported as deleted",
                t->copy.content.m->serial, t->copy.queue->name);
}

const struct object *
trash_source(unsigned choice)
{
    unsigned count = 0;
    const struct trashed *t = kept;
    for (const struct trashed *each = kept; each != NULL; each = each->next)
        count++;
    for (unsigned skip = count == 0 ? 0 : choice % count; skip > 0; skip--)
        t = t->next;
    return t == NULL ? NULL : t->copy.queue;
}
