/* Implements compare.h. Each run turns a slot into a sorted list of facts. The first run stores the
 * lists, and the plain run compares its own with them.
 *
 * The generator avoids what depends on timing, but it cannot foresee everything, and a reduction
 * removes its precautions. Both runs therefore watch for the situations in which
 * docs/reference/guarantees.md permits a difference. */
#include "tests/model/compare.h"

#include "tests/model/play.h"
#include "tests/model/spec/state.h"
#include "tests/model/world/observer.h"
#include "tests/model/world/world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define FACTS_MAX   100000
#define ENTRIES_MAX 1024
#define REQUEST_MS  3000 /* A request that takes longer can meet a deadline. */
#define RACE_MS     1500 /* Events that are closer than this have no certain order. */

enum fact_type { REPLY, PUBLISH, DELIVERY, STORED };

struct fact {
    unsigned slot, sequence;
    enum fact_type type;
    char queue[NAME_BYTES];
    unsigned serial;
    unsigned value; /* The success, the result of the publish, the client or the state. */
    uint64_t count; /* NEVER if there is none. */
    uint64_t ready_ms, expires_ms;
};

/* The messages that become ready in a queue because of one line and one source. */
struct entry {
    const struct object *queue, *source;
    unsigned slot, priority;
    uint64_t first_ms, last_ms;
    bool mixes_priorities;
};

/* The sets of queues in which something has happened during a slot. A race can end differently in the
 * two runs, so the plain run adds to the events of the first. */
struct events {
    uint32_t delivered, chose_key, expired;
    uint32_t removed; /* A message has died, or has left without an ack. */
    uint32_t paged_in;
    uint32_t raced; /* See watch_death(). */
};

static struct transcript {
    unsigned slot_count; /* The slots that are compared. */
    bool may_differ[SCRIPT_LINES];
    struct events events[SCRIPT_LINES + 1];
    unsigned count;
    struct fact facts[FACTS_MAX];
} *transcript;

static bool is_plain;
static unsigned slot;
static uint64_t slot_ms;      /* The start of the current slot. */
static unsigned first_fact;   /* The first fact of the current slot. */
static unsigned written_fact; /* The same for the first run, while the plain run is played. */
static struct entry entries[ENTRIES_MAX];
static unsigned entry_count;
static struct events events; /* Those of the current slot. */

void
compare_start(void)
{
    transcript =
        mmap(NULL, sizeof *transcript, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (transcript == MAP_FAILED)
        abort();
    transcript->slot_count = SCRIPT_LINES;
}

void
compare_begin_plain_run(void)
{
    is_plain = true;
    first_fact = transcript->count;
}

bool
compare_is_on(void)
{
    return transcript != NULL;
}

bool
compare_is_plain(void)
{
    return is_plain;
}

bool
compare_has_ended(void)
{
    return transcript != NULL && slot >= transcript->slot_count;
}

static bool
is_recording(void)
{
    return compare_is_on() && !compare_has_ended();
}

static bool
is_disturbance(const struct line *l)
{
    return line_is(l, "failover") || line_is(l, "transfer") || line_is(l, "restart") ||
           line_is(l, "snapshot") || line_is(l, "recover") || line_is(l, "migrate");
}

bool
compare_omits(const struct line *l)
{
    return is_plain && is_disturbance(l);
}

/* --- Permitted differences --- */

/* The quotations are from docs/reference/guarantees.md, and "the table" is in its section on deep
 * queues. */

void
compare_end_if(bool condition, const char *reason)
{
    if (!condition || compare_has_ended())
        return;
    transcript->slot_count = slot;
    if (verbosity > 0)
        printf("# The comparison ends, because %s.\n", reason);
}

/* Lets a difference in the current slot end the comparison. It continues if there is none. */
static void
permit_if(bool condition)
{
    transcript->may_differ[slot] |= condition;
}

static bool
has_length_limit(const struct object *q)
{
    return MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES]) < UNLIMITED;
}

static bool
has_limit(const struct object *q)
{
    return has_length_limit(q) || q->settings[MAX_MESSAGES] < UNLIMITED;
}

/* Returns true if q removes messages from its head. */
static bool
trims(const struct object *q)
{
    return q->exchange != NULL || q->settings[MESSAGE_TTL] < UNLIMITED || has_length_limit(q);
}

/* "Some operations become slower", so two sources can reach a queue in either order. `source` is NULL
 * for a publisher or a topic. */
static void
watch_entry(const struct object *q, const struct object *source, const struct observation *o)
{
    uint64_t at_ms = MAX_OF(o->ready_ms, o->at_ms);
    unsigned priority = observer_level_of(o->copy);
    struct entry *own = NULL;
    for (struct entry *e = entries; e < entries + entry_count; e++) {
        if (e->queue != q || at_ms + RACE_MS < e->first_ms || at_ms > e->last_ms + RACE_MS)
            continue;
        compare_end_if(e->source != source || e->slot != slot, "two sources compete for a queue");
        own = e;
    }
    compare_end_if(own == NULL && entry_count == ENTRIES_MAX, "the script is too long");
    if (own != NULL) {
        own->last_ms = MAX_OF(own->last_ms, at_ms);
        own->mixes_priorities |= priority != own->priority;
    } else if (entry_count < ENTRIES_MAX) {
        entries[entry_count++] = (struct entry){q, source, slot, priority, at_ms, at_ms, false};
    }
    /* Expiry makes space "within 20 seconds", which can be before or after other deadlines. */
    compare_end_if(o->type == SAW_ARRIVAL && (events.expired & q->bit) != 0 && has_limit(q) &&
                       o->at_ms > slot_ms + REQUEST_MS,
                   "a message has waited for an expiry");
}

/* A message that a subscription catches up with keeps its ready time. Returns true if a message from
 * another source has become ready at about that time, so that either can come first. */
static bool
meets_earlier_entry(const struct object *q, const struct observation *o)
{
    EACH_COPY (c, q) {
        bool is_from_topic = c->entry != NULL && c->attempts_max == 0;
        uint64_t at_ms = is_from_topic ? c->due_ms : c->ready_ms;
        if (c->state == WAITING && at_ms + RACE_MS >= o->ready_ms &&
            at_ms <= o->ready_ms + RACE_MS &&
            (!is_from_topic || !c->content.forwarding != !o->forwarding))
            return o->ready_ms + RACE_MS < o->at_ms && lag_of(q, NULL) > 0;
    }
    return false;
}

/* The delivery order of a queue covers "only the messages that its subscriptions have reached"
 * (holdfast-topics(7)). Returns true if c has just come from a lag, and its delay has ended after a
 * later message of that lag became ready. The size of a step then decides which comes first. */
static bool
precedes_earlier_lag(const struct copy *c)
{
    if (c->entry == NULL || c->since_ms < slot_ms || c->attempts_max > 0 || c->delivered_ms != 0 ||
        c->queue->settings[KEY_MODE] == ORDERED)
        return false;
    EACH_ARCHIVED (a)
        if (a > c->entry && a->topic == c->entry->topic && (a->allowed & c->queue->bit) != 0 &&
            copy_of_archived(a, c->queue).due_ms < c->due_ms)
            return true;
    return false;
}

/* "Order between keys: Approximate." */
static bool
meets_other_key(const struct copy *c)
{
    char key = c->content.m->key;
    bool is_own_key = key == '\0' && c->queue->settings[KEY_MODE] == ORDERED;
    EACH_COPY (other, c->queue)
        if (other != c && other->state == WAITING && (is_own_key || other->content.m->key != key))
            return observer_uses_keys(c->queue->name);
    return false;
}

/* Returns true if a redrive or move has yet to reach another message with the job id of c. It skips
 * that message only while c is "a pending job" (holdfastctl(8)), so the size of a step decides. */
static bool
blocks_other_job(const struct copy *c)
{
    if (pending_job(c->queue, c->content.job) != c)
        return false;
    EACH_OBJECT (q)
        EACH_COPY (other, q)
            if (other != c && other->content.job == c->content.job &&
                (other->marks & (TO_REDRIVE | TO_MOVE)) != 0)
                return true;
    return false;
}

/* Returns true if the dying message may be older than a dead letter of its queue. */
static bool
dies_out_of_order(const struct copy *c)
{
    bool is_later = false;
    EACH_COPY (other, c->queue) {
        if (other->state == DEAD && (is_later || other->content.m->serial > c->content.m->serial))
            return true;
        is_later = is_later || other == c;
    }
    return false;
}

/* Returns true if the waiting messages of q have another order by priority and ready time than by arrival. */
static bool
is_unsorted(const struct object *q)
{
    const struct copy *last = NULL;
    EACH_COPY (c, q) {
        if (c->state != WAITING)
            continue;
        if (last != NULL && (last->ready_ms > c->ready_ms ||
                             observer_level_of(last->number) != observer_level_of(c->number)))
            return true;
        last = c;
    }
    return false;
}

/* Returns true if a queue other than `source` has a dead letter that waits for space in q. */
static bool
has_other_source(const struct object *q, const struct object *source)
{
    EACH_OBJECT (other)
        EACH_COPY (c, other)
            if (other != source && other->exchange != NULL && c->state == DEAD && c->is_forwarded &&
                (forward_destinations(c) & q->bit) != 0)
                return true;
    return false;
}

static void
watch_expiry(const struct copy *c, const struct observation *o)
{
    const struct object *q = c->queue;
    /* A command works in steps, and an expired message can reach the head between them. */
    permit_if(expiry_of(c) < slot_ms &&
              (model.line->by == BY_OPERATOR || line_is(model.line, "purge")));
    if (o->type == SAW_DEATH)
        return;
    events.expired |= q->bit;
    /* Retention applies "within 20 seconds", so before or after a time to live of the same queue. */
    EACH_COPY (other, q)
        compare_end_if(q->exchange != NULL && c->state != DEAD &&
                           MIN_OF(MIN_OF(other->ttl_end_ms, other->content.expiration_ms),
                                  policies_ttl_of(other)) < UNLIMITED,
                       "retention competes with forwarding");
}

/* "Some operations become slower", so a page-in decides whether a consumer's failure comes before or
 * after an expired message has reached the head. Their destination shows that only in a later slot. */
static void
watch_death(const struct object *q, const struct observation *o)
{
    static uint64_t race_until_ms[32][2]; /* By queue, after a failure and after an expiry. */
    uint64_t *until_ms = race_until_ms[__builtin_ctz(q->bit)];
    bool is_expiry = o->death == DIED_EXPIRED;
    if (q->exchange == NULL ||
        (!is_expiry && o->death != DIED_REJECTED && o->death != DIED_EXHAUSTED))
        return;
    if (o->at_ms < until_ms[!is_expiry])
        events.raced |= q->bit;
    until_ms[is_expiry] = o->at_ms + RACE_MS;
}

/* Watches a change of the message c, which the model has not applied yet. */
static void
watch_change(const struct copy *c, const struct observation *o)
{
    static uint32_t disordered;
    const struct object *q = c->queue;
    if ((o->type == SAW_ASSIGNMENT || o->type == SAW_DEPARTURE) && meets_other_key(c))
        events.chose_key |= q->bit;
    permit_if(o->type == SAW_ASSIGNMENT && precedes_earlier_lag(c));
    permit_if(o->type == SAW_DEPARTURE && o->removal == LEFT_ACKED && blocks_other_job(c));
    if (o->type == SAW_DEATH || (o->type == SAW_DEPARTURE && o->removal != LEFT_ACKED))
        events.removed |= q->bit;
    if (o->type == SAW_DEATH ? o->death == DIED_EXPIRED
                             : o->type == SAW_DEPARTURE && o->removal == LEFT_EXPIRED)
        watch_expiry(c, o);
    /* The leader "removes expired messages periodically" (docs/internals/decisions/state.md), so a
     * delivery that fails just after its deadline can still leave a dead letter. */
    uint64_t end_ms = MIN_OF(retention_end_of(c), c->ttl_end_ms);
    permit_if(c->state == IN_FLIGHT && o->at_ms >= end_ms && o->at_ms < end_ms + GRACE_MS &&
              (o->type == SAW_DEATH ? o->death == DIED_EXHAUSTED
                                    : o->type == SAW_DEPARTURE && o->removal == LEFT_MOVED));
    /* See "The head with `key-mode=ordered`" in the table. */
    if (c->state == WAITING &&
        (o->type == SAW_DEATH || (o->type == SAW_DEPARTURE && o->removal != LEFT_ACKED)))
        compare_end_if(q->settings[KEY_MODE] == ORDERED && trims(q) && is_unsorted(q),
                       "the head of an ordered queue depends on paging");
    /* A queue keeps an imported message whose dead-letter route leads nowhere, and deletes any other. */
    compare_end_if(o->type == SAW_DEATH && c->has_migrated &&
                       (o->death == DIED_EXPIRED || o->death == DIED_DROPPED),
                   "a migrated message is never deleted for lack of a route");
    if (o->type == SAW_DEATH)
        watch_death(q, o);
    if (o->type == SAW_DEATH && count_in(q, DEAD) == 0)
        disordered &= ~q->bit;
    if (o->type == SAW_DEATH && dies_out_of_order(c))
        disordered |= q->bit;
    /* See "Dead-letter exchanges" in the table. */
    if (o->type == SAW_DEPARTURE && o->removal == LEFT_MOVED && c->state == DEAD && c->is_forwarded)
        compare_end_if((disordered & q->bit) != 0 ||
                           o->at_ms > MAX_OF(c->since_ms, slot_ms) + REQUEST_MS,
                       "dead letters are forwarded late or in another order");
    /* Copies of a topic's message merge only in memory: "Both copies are then counted and listed." */
    compare_end_if(o->type == SAW_ARRIVAL ||
                       (o->type == SAW_DEPARTURE && o->removal == LEFT_MERGED),
                   "two copies of a message meet");
    /* "A request with the handle of a paged-out message waits for a search", and others pass it. */
    permit_if(o->type == SAW_SETTLEMENT && c->state == WAITING && model.line->by == BY_SQS);
    compare_end_if(o->type == SAW_ASSIGNMENT && line_is(model.line, "extend"),
                   "a search delays the end of a lease");
    /* A short fence can end before or after it has ended the sessions of the queues that move. */
    permit_if(c->state == IN_FLIGHT && line_is(model.line, "fence"));
    /* The connections of a deleted key can return their messages before or after its routes are
     * removed. An archive can hide the difference until a later slot. */
    compare_end_if(
        line_is(model.line, "key delete") && line_has(model.line, "--unbind") &&
            o->at_ms < slot_ms + REQUEST_MS &&
            (q->exchange != NULL || q->dead_letter_queue != NULL) &&
            (o->type == SAW_DEATH || (o->type == SAW_DEPARTURE && o->removal == LEFT_MOVED)),
        "a dead letter competes with the removal of a route");
    /* The jitter of holdfast-retries(7) depends on the ids, which differ between the runs. */
    compare_end_if(o->type == SAW_RETURN && o->ready_ms > o->at_ms &&
                       !line_has(model.line, "delay") &&
                       q->settings[RETRY_DELAY] != q->settings[RETRY_DELAY_MAX],
                   "a retry delay has jitter");
}

static void
watch(const struct observation *o)
{
    static const struct object *left; /* The queue from which a message has last moved. */
    static unsigned left_serial;
    const struct object *q = object_named(o->queue);
    EACH_COPY (c, q)
        if (o->copy != 0 ? c->first_id == o->first_id : c->id == o->id)
            watch_change(c, o);
    if (o->type == SAW_DEPARTURE && o->removal == LEFT_MOVED) {
        left = q;
        left_serial = o->serial;
    } else if (o->type == SAW_ARRIVAL) {
        watch_entry(q, o->serial == left_serial ? left : NULL, o);
        compare_end_if(meets_earlier_entry(q, o), "a lag competes with another source");
    } else if (o->type == SAW_RETURN || o->type == SAW_REVIVAL || o->type == SAW_RESCHEDULE) {
        watch_entry(q, q, o);
    } else if (o->type == SAW_DELIVERY) {
        compare_end_if(consumer_count(q) > 1, "two consumers compete");
        events.delivered |= q->bit;
    }
}

/* Watches for work in q whose steps can interleave, because "some operations become slower". */
static void
watch_queue(const struct object *q, const struct line *l)
{
    bool has_delivered = (events.delivered & q->bit) != 0;
    bool has_removed = (events.removed & q->bit) != 0, has_expired = (events.expired & q->bit) != 0;
    permit_if(has_delivered && (has_expired || (events.chose_key & q->bit) != 0));
    if (observer_has_paged_in(q->name, slot_ms))
        events.paged_in |= q->bit;
    compare_end_if((events.raced & events.paged_in & q->bit) != 0,
                   "a failure competes with an expiry");
    /* A publish can find the id of a job that is about to be removed. */
    permit_if(has_removed && line_has(l, "job"));
    /* A request removes messages in steps. A receive can end, and a delivery can occur, between them. */
    permit_if(has_removed && (line_is(l, "receive") ||
                              (has_delivered && (l->by == BY_OPERATOR || line_is(l, "purge")))));
    for (const struct entry *e = entries; e < entries + entry_count; e++) {
        /* Either of two sources can get the last space. */
        permit_if(e->queue == q && e->slot == slot && e->source != q && has_limit(q) &&
                  has_other_source(q, e->source));
        if (e->queue != q || e->last_ms < slot_ms || e->first_ms > world_now_ms())
            continue;
        permit_if(has_delivered && (has_removed || has_limit(q) || e->mixes_priorities));
        permit_if(has_limit(q) && (has_expired || e->mixes_priorities));
        permit_if(has_removed && (q->settings[MAX_MESSAGES] < UNLIMITED ||
                                  (has_limit(q) && q->settings[ON_OVERFLOW] != DROP_HEAD)));
    }
    /* Length limits do not count a file that "contains messages that are due and others that are not". */
    EACH_COPY (c, q)
        permit_if(has_length_limit(q) && c->state == WAITING && c->ready_ms > slot_ms + REQUEST_MS);
    /* "A subscription that was full ... catches up from the archive", in steps of any size. */
    permit_if(has_limit(q) && lag_of(q, NULL) > 0);
    /* A dead letter without a destination "stays if it came with the restore or move of its queue"
     * (holdfast-amqp091(7)), also if it had died before the move. */
    EACH_COPY (c, q) {
        struct copy unmoved = *c;
        unmoved.has_migrated = false;
        permit_if(c->has_migrated && is_unroutable_drop(&unmoved, false));
    }
    /* A task fails if its target "remains full for five minutes", which a new leader counts from its start. */
    EACH_IN (task, q->tasks)
        compare_end_if(task->is_running, "a task waits");
}

static void
watch_line(const struct line *l, const struct result *r)
{
    compare_end_if(world_now_ms() > slot_ms + REQUEST_MS, "a request has taken long");
    /* "Before format version 3, ... the successor can start at once." */
    compare_end_if(model.has_withdrawn_job, "a job was withdrawn");
    /* "Records of finished messages" in the table of a deep queue. */
    permit_if(line_is(l, "job show") && line_has(l, "--queue") &&
              pending_job(object_named(line_text(l, "--queue")),
                          (unsigned)strtoul(l->words[2], NULL, 10)) == NULL);
    permit_if(line_is(l, "task show")); /* A migration adds a task, and takes none along. */
    /* A move ends the leases ("What moves" in docs/operations/scaling.md). */
    EACH_OBJECT (q)
        compare_end_if(line_is(l, "migrate") && count_in(q, IN_FLIGHT) > 0,
                       "a migration meets deliveries");
    /* "The queue forgets a producer after `dedup-window-secs`", which a new leader counts from its start. */
    permit_if(line_is(l, "publish") && line_has(l, "retry"));
    /* A receive "can return fewer messages than are ready". */
    permit_if(line_is(l, "receive") && l->by == BY_SQS && r->count > 0 &&
              r->count <
                  MIN_OF(line_number(l, "count", 1), count_in(object_named(l->words[1]), WAITING)));
}

/* --- Facts --- */

static void
add_fact(struct fact f, const char *queue)
{
    compare_end_if(transcript->count == FACTS_MAX, "the script is too long");
    if (compare_has_ended())
        return;
    f.slot = slot;
    f.sequence = transcript->count;
    (void)snprintf(f.queue, sizeof f.queue, "%s", queue);
    transcript->facts[transcript->count++] = f;
}

void
compare_observe(const struct observation *o)
{
    if (!is_recording() || o->serial == 0)
        return;
    watch(o);
    if (o->type == SAW_DELIVERY)
        add_fact((struct fact){.type = DELIVERY, .serial = o->serial, .value = o->client},
                 o->queue);
}

void
compare_result(const struct line *l, const struct result *r)
{
    if (!is_recording())
        return;
    watch_line(l, r);
    if (is_disturbance(l))
        return;
    add_fact((struct fact){.type = REPLY, .value = r->status == RESULT_DONE, .count = r->count},
             "");
    unsigned first = (unsigned)line_number(l, "first", 0);
    for (unsigned i = 0; line_is(l, "publish") && i < line_number(l, "count", 1); i++)
        add_fact((struct fact){.type = PUBLISH,
                               .serial = first + i,
                               .value = script_message(first + i)->result},
                 "");
}

static bool
is_near(uint64_t a_ms, uint64_t b_ms)
{
    return MAX_OF(a_ms, b_ms) - MIN_OF(a_ms, b_ms) <= GRACE_MS;
}

/* A delayed message "can be late", and an expired one "is deleted within 20 seconds". */
static bool
meets_request(uint64_t deadline_ms)
{
    return deadline_ms >= world_now_ms() - GRACE_MS && deadline_ms <= world_now_ms() + REQUEST_MS;
}

static void
stored_cb(
    void *ctx, const char *queue, unsigned serial, int state, uint64_t ready_ms, uint64_t end_ms)
{
    (void)ctx;
    compare_end_if(meets_request(ready_ms) || meets_request(end_ms),
                   "a deadline is near a request");
    add_fact((struct fact){.type = STORED,
                           .serial = serial,
                           .value = (unsigned)state,
                           .ready_ms = ready_ms,
                           .expires_ms = end_ms},
             queue);
}

/* --- The comparison --- */

static int
order_facts(const void *x, const void *y)
{
    const struct fact *a = x, *b = y;
    int order = a->type != b->type ? (int)a->type - (int)b->type : strcmp(a->queue, b->queue);
    return order != 0 ? order : (int)a->sequence - (int)b->sequence;
}

/* A time that background work has set can be later, because "some operations become slower". A reply
 * has no count if its task is still running. */
static bool
agree(const struct fact *a, const struct fact *b)
{
    return a != NULL && b != NULL && a->type == b->type && strcmp(a->queue, b->queue) == 0 &&
           a->serial == b->serial && a->value == b->value &&
           (a->count == b->count || a->count == NEVER || b->count == NEVER) &&
           is_near(a->ready_ms, b->ready_ms) && is_near(a->expires_ms, b->expires_ms);
}

static long long
seconds_until(uint64_t at_ms)
{
    return at_ms == 0 || at_ms == NEVER ? 0 : ((long long)at_ms - (long long)world_now_ms()) / 1000;
}

static const char *
describe(const struct fact *f, char out[LINE_BYTES])
{
    static const char *const results[] = {"unsent", "unanswered", "confirmed", "rejected"};
    static const char *const states[] = {"waiting", "in flight", "dead"};
    if (f == NULL)
        return "nothing more";
    if (f->type == REPLY)
        (void)snprintf(out, LINE_BYTES, "%s with the count %lld",
                       f->value ? "a success" : "a failure", (long long)f->count);
    else if (f->type == PUBLISH)
        (void)snprintf(out, LINE_BYTES, "message %u %s", f->serial, results[f->value]);
    else if (f->type == DELIVERY)
        (void)snprintf(out, LINE_BYTES, "message %u of %s delivered to client %u", f->serial,
                       f->queue, f->value);
    else
        (void)snprintf(out, LINE_BYTES, "message %u of %s %s (ready %+lld s, expiry %+lld s)",
                       f->serial, f->queue, states[f->value], seconds_until(f->ready_ms),
                       seconds_until(f->expires_ms));
    return out;
}

static void
compare_slot(const struct line *l)
{
    char texts[2][LINE_BYTES];
    for (unsigned i = first_fact;; i++, written_fact++) {
        const struct fact *plain = i < transcript->count ? &transcript->facts[i] : NULL;
        const struct fact *written = &transcript->facts[written_fact];
        if (written_fact == first_fact || written->slot != slot)
            written = NULL;
        if (agree(written, plain))
            continue;
        if (written == NULL && plain == NULL)
            return;
        compare_end_if(transcript->may_differ[slot], "the runs differ in a permitted way");
        if (compare_has_ended())
            return;
        fail_run("Comparison", "after `%s`, the run as written has %s, and the plain run has %s",
                 l->text, describe(written, texts[0]), describe(plain, texts[1]));
    }
}

void
compare_end_slot(const struct line *l)
{
    if (!is_recording())
        return;
    observer_list(stored_cb, NULL);
    EACH_OBJECT (q)
        watch_queue(q, l);
    qsort(transcript->facts + first_fact, transcript->count - first_fact, sizeof(struct fact),
          order_facts);
    if (is_plain && !compare_has_ended())
        compare_slot(l);
    if (is_plain)
        transcript->count = first_fact;
    first_fact = transcript->count;
    transcript->events[slot++] = events;
    events = transcript->events[slot];
    slot_ms = world_now_ms();
}
