/* Decides which queues are owed a message: routing, topics, duplicates, schedules and rejections. */
#include "tests/model/spec/state.h"

#include <stdlib.h>
#include <string.h>

/* An upper bound for what an archive stores with a message besides its body. */
#define ARCHIVED_EXTRA_BYTES 1024
/* The encoding around a body that the client sends as an AMQP 1.0 sequence. */
#define SEQUENCE_EXTRA_BYTES 17

/* By serial number, true if the message may have been published and has not reached any queue. */
static bool is_awaited[SERIAL_MAX];

/* --- Routing --- */

/* Scripts use only the wildcard patterns "#" and "*". */
static bool
selects_route(const struct binding *b, const char *route)
{
    bool is_word = route[0] != '\0' && strchr(route, '.') == NULL;
    return strcmp(b->route, route) == 0 ||
           (strcmp(b->from->type, "topic") == 0 &&
            (b->route[0] == '#' || (b->route[0] == '*' && is_word)));
}

static bool
selects_key(const struct binding *b, const struct content *c, const char *route)
{
    bool has_color = b->color[0] == '\0' || strcmp(b->color, c->m->color) == 0;
    if (b->from->name[0] == 't')
        return has_color && strncmp(route, b->route, strlen(b->route)) == 0;
    if (strcmp(b->from->type, "headers") == 0)
        return has_color;
    return strcmp(b->from->type, "fanout") == 0 || selects_route(b, route);
}

/* Visits the further routing keys of a message, from the headers CC and BCC. */
#define EACH_COPY_KEY(key, c)                                                                      \
    for (const char *key = (c)->m->cc; key != NULL; key = key == (c)->m->cc ? (c)->m->bcc : NULL)  \
        if (key[0] != '\0' && !(c)->has_new_route)

bool
binding_selects(const struct binding *b, const struct content *c, const char *route)
{
    EACH_COPY_KEY(key, c)
    if (b->from->name[0] != 't' && selects_key(b, c, key))
        return true;
    return selects_key(b, c, route);
}

static bool
asks_for_delay(const struct content *c)
{
    return c->m->by == BY_AMQP091 && c->m->delay_ms > 0 && c->m->delay_ms <= UINT32_MAX &&
           !c->is_released;
}

/* A delayed exchange does not look at its bindings until the message is due. */
static uint32_t
walk(const struct object *o, const struct content *c, const char *route, uint32_t *visited)
{
    uint32_t queues = 0;
    bool is_selected = false;
    if (o->name[0] == '\0') /* The default exchange. */
        o = object_named(route);
    if (!o->exists || (*visited & o->bit))
        return 0;
    *visited |= o->bit;
    if (!script_is_topic(o->name))
        return o->bit;
    if (o->holding != NULL && asks_for_delay(c))
        return o->holding->bit;
    EACH_IN (b, model.bindings) {
        if (b->from == o && binding_selects(b, c, route)) {
            is_selected = true;
            queues |= walk(b->to, c, route, visited);
        }
    }
    return is_selected || o->exchange == NULL ? queues : walk(o->exchange, c, route, visited);
}

/* Returns the set of queues that a message reaches from a queue, a topic or an exchange. */
static uint32_t
destinations(const struct object *o, const struct content *c, const char *route, uint32_t *visited)
{
    uint32_t queues = walk(o, c, route, visited);
    EACH_COPY_KEY(key, c)
    if (!script_is_topic(o->name))
        queues |= walk(object_named(key), c, route, visited);
    return queues;
}

/* Returns the queues that an exchange leaves out, because the message would go round in a cycle. */
static uint32_t
cycle_of(uint32_t died_in)
{
    EACH_OBJECT (q)
        died_in &= q->exchange != NULL ? UINT32_MAX : ~q->bit;
    return died_in;
}

struct copy *
owe(struct object *q, const struct content *content, enum cause cause)
{
    struct copy *c = calloc(1, sizeof *c), **last = &model.owed;
    *c = (struct copy){.queue = q, .content = *content, .cause = cause, .delay_ms = NEVER};
    while (*last != NULL)
        last = &(*last)->next;
    return *last = c;
}

/* A topic without an archive keeps no lag, so the trash keeps a message that enters no queue. That may
 * also apply if the subscriptions of `queues` are behind. */
static void
keep_for_subscriptions(const struct object *topic,
                       const struct content *c,
                       uint32_t queues,
                       bool is_certain)
{
    if (topic->exists && topic->settings[ARCHIVE_MAX_BYTES] == 0)
        (void)deleted_keep_sent(c, topic, topic->bit, is_certain && queues == 0);
}

/* Creates the obligations of one message. A topic keeps its own, because a subscription can lag. */
static void
distribute(struct object *target,
           const struct content *c,
           const char *route,
           uint64_t delay_ms,
           bool is_certain)
{
    uint32_t visited = 0, queues = destinations(target, c, route, &visited);
    if (target->name[0] == 't' && target->exists) {
        REQUIRE(model.archive_count < ARCHIVE_MAX, "Script", "its topics have too many messages");
        struct archived *a = &model.archive[model.archive_count++];
        *a = (struct archived){target,
                               *c,
                               route,
                               model.now_ms,
                               delay_ms == NEVER ? target->settings[DELAY] : delay_ms,
                               is_certain ? queues : 0,
                               queues,
                               0,
                               is_certain,
                               .line_ms = model.line_ms};
        EACH_IN (b, model.bindings) /* The queue of an SNS subscription may be created later. */
            if (b->from == target && !b->to->exists && binding_selects(b, c, route))
                a->allowed |= b->to->bit;
        return;
    }
    if (c->last_step != NULL && target->name[0] == '\0')
        queues &= ~policies_forbidden(c->last_step->origin);
    EACH_OBJECT (q) {
        if (!(queues & ~cycle_of(c->died_in) & q->bit))
            continue;
        struct copy *owed = owe(q, c, q == target ? PUBLISHED : COPIED);
        owed->delay_ms = script_is_holding(q->name) ? c->m->delay_ms : delay_ms;
        owed->content.died_in = script_is_holding(q->name) ? 0 : c->died_in;
        owed->is_optional = !is_certain;
        owed->is_direct = !script_is_topic(target->name);
    }
}

/* --- Dead-letter exchanges --- */

#define STEPS_MAX 200000

static const char *
forward_route(const struct copy *c)
{
    if (c->queue->dead_letter_key[0] != '\0')
        return object_named(c->queue->dead_letter_key)->name;
    return route_of(c);
}

static struct content
successor_of(const struct copy *c)
{
    struct content released = c->content;
    released.is_released = true;
    released.is_renewed = false;
    released.died_in = 0;
    if (script_is_holding(c->queue->name))
        return released;
    return (struct content){c->content.m,
                            forward_route(c),
                            UNLIMITED,
                            UNLIMITED,
                            c->queue->target_creator,
                            .died_in = c->content.died_in,
                            .is_released = c->content.is_released,
                            .has_new_route =
                                c->content.has_new_route || c->queue->dead_letter_key[0] != '\0'};
}

uint32_t
forward_destinations(const struct copy *c)
{
    uint32_t visited = 0, died_in = c->content.died_in | (c->state == DEAD ? 0 : c->queue->bit);
    const struct object *exchange = c->queue->exchange;
    if (exchange == NULL || (c->state != DEAD && (c->content.died_in & c->queue->bit)))
        return 0;
    const struct content successor = successor_of(c);
    uint32_t queues = destinations(exchange, &successor, successor.route, &visited);
    /* A topic that is not an exchange counts as one destination, and its archive keeps the message. */
    if (exchange->name[0] == 't' && exchange->exists)
        return queues | (exchange->settings[ARCHIVE_MAX_BYTES] > 0 ? exchange->bit : 0);
    return queues & ~cycle_of(died_in) & ~policies_forbidden(c->queue);
}

/* Returns the queues that any message can reach from o. `key` is its routing key, or NULL for any. */
static uint32_t
reach(const struct object *o, const char *key, uint32_t *visited)
{
    if (!o->exists || (*visited & o->bit))
        return 0;
    *visited |= o->bit;
    if (!script_is_topic(o->name))
        return o->bit;
    bool is_keyed = key != NULL && (!strcmp(o->type, "direct") || !strcmp(o->type, "topic"));
    uint32_t queues = o->exchange != NULL ? reach(o->exchange, key, visited) : 0;
    EACH_IN (b, model.bindings)
        if (b->from == o && (!is_keyed || selects_route(b, key)))
            queues |= reach(b->to, key, visited);
    return queues;
}

const struct object *
ordinary_holder_of(const struct object *q)
{
    const char *key = q->dead_letter_key[0] != '\0' ? q->dead_letter_key : NULL;
    if (q->exchange == NULL || (q->exchange->name[0] == '\0' && key == NULL))
        return NULL;
    uint32_t visited = 0;
    uint32_t queues =
        reach(q->exchange->name[0] == '\0' ? object_named(key) : q->exchange, key, &visited);
    EACH_OBJECT (holder)
        if (queues == holder->bit && holder->exchange == NULL)
            return holder;
    return NULL;
}

/* A topic keeps messages for a paused subscription, even if its queue does not exist yet. A resumed
 * subscription cannot catch up without its queue, so the topic keeps its messages too. */
bool
may_forward(const struct copy *c)
{
    const struct content successor = successor_of(c);
    EACH_IN (b, model.bindings)
        if (b->from != NULL && b->from == c->queue->exchange &&
            (b->is_paused || (b->was_resumed && !b->to->exists)) &&
            binding_selects(b, &successor, successor.route))
            return true;
    return forward_destinations(c) != 0;
}

/* The default exchange publishes to a queue, so the queue's rules for publishers apply. */
bool
must_forward(const struct copy *c)
{
    uint32_t queues = forward_destinations(c);
    /* Only the body of a successor counts towards these limits. */
    uint64_t size = c->content.m->size + (c->content.m->is_sequence ? SEQUENCE_EXTRA_BYTES : 0);
    EACH_OBJECT (q)
        if ((queues & q->bit) &&
            ((q->settings[ON_OVERFLOW] != DROP_HEAD && size > q->settings[MAX_LENGTH_BYTES]) ||
             (c->queue->exchange->name[0] == '\0' &&
              (q->settings[DELAY] >= retention_of(q) || size > q->settings[MAX_MESSAGE_BYTES]))))
            return false;
    return queues != 0;
}

bool
is_unroutable_drop(const struct copy *c, bool is_certain)
{
    const struct object *q = c->queue;
    if (c->state != DEAD || (c->death != DIED_EXPIRED && c->death != DIED_DROPPED) ||
        q->exchange == NULL || strcmp(q->effective.text[KEY_STRATEGY], "at-least-once") == 0)
        return false;
    /* The source of a migration still forwards its dead letters until the queue is closed. */
    bool is_at_source = line_is(model.line, "migrate") && model.switch_ms < model.line_ms;
    /* A migration first ends the consumers, and what they return can exceed a length limit. */
    bool was_displaced = line_is(model.line, "migrate") && c->since_ms >= model.line_ms;
    if (is_certain ? model.has_migrated : c->has_migrated && !is_at_source && !was_displaced)
        return false;
    if (!c->is_forwarded) /* It has completed a cycle. */
        return !is_certain;
    const struct content successor = successor_of(c);
    uint32_t visited = 0, queues = destinations(q->exchange, &successor, successor.route, &visited);
    EACH_OBJECT (o)
        if ((visited & o->bit) && script_is_topic(o->name) && o->has_lost_route)
            return false;
    /* A destination that exists can refuse a message before its route is examined. */
    if (is_certain &&
        (q->exchange->name[0] == 't' || (q->exchange->name[0] == '\0' && queues != 0)))
        return false;
    return !may_forward(c) && (queues & policies_forbidden(q) & ~cycle_of(c->content.died_in)) == 0;
}

bool
keep_successor(const struct copy *c)
{
    if (!c->is_forwarded || !is_unroutable_drop(c, false))
        return false;
    struct content successor = successor_of(c);
    const struct object *to = c->queue->exchange;
    if (!script_is_holding(c->queue->name))
        successor.forwarding = 1; /* Its number is not observed. */
    uint32_t visited = 0;
    (void)destinations(to, &successor, successor.route, &visited);
    return deleted_keep_sent(&successor, to->name[0] == '\0' ? object_named(successor.route) : to,
                             visited, false) != SENT_IS_NOT_KEPT;
}

bool
may_be_stuck(const struct copy *c)
{
    if (c->queue->exchange == NULL || !c->is_forwarded || !must_forward(c))
        return true;
    uint32_t queues = forward_destinations(c);
    EACH_OBJECT (q)
        if ((queues & q->bit) && may_be_full(q, SERIAL_MAX))
            return true;
    return false;
}

void
publish_successor(const struct copy *c, uint64_t forwarding)
{
    static struct forwarding_step steps[STEPS_MAX];
    static unsigned step_count;
    struct content successor = successor_of(c);
    if (script_is_holding(c->queue->name)) { /* A release is no step in the message's history. */
        successor.forwarding = successor.forwarding != 0 ? forwarding : 0;
        distribute(c->queue->exchange, &successor, successor.route, NEVER, true);
        return;
    }
    REQUIRE(step_count < STEPS_MAX, "Script", "too many messages were forwarded");
    struct forwarding_step *step = &steps[step_count++];
    *step = (struct forwarding_step){c->content.last_step, c->queue, c->death, route_of(c)};
    for (const struct forwarding_step *s = step->earlier; s != NULL; s = s->earlier) {
        if (s->origin == step->origin && s->death == step->death) {
            step->route = s->route;
            break;
        }
    }
    successor.forwarding = forwarding;
    successor.last_step = step;
    distribute(c->queue->exchange, &successor, successor.route, NEVER, true);
    if (c->queue->exchange->name[0] == 't')
        keep_for_subscriptions(c->queue->exchange, &successor, 0, false);
}

/* --- Topics --- */

struct copy
copy_of_archived(const struct archived *a, struct object *q)
{
    uint64_t due_ms = a->at_ms + MAX_OF(a->delay_ms, q->settings[DELAY]);
    return (struct copy){.queue = q,
                         .content = a->content,
                         .cause = COPIED,
                         .due_ms = due_ms,
                         .entered_ms = a->at_ms,
                         .retention_from_ms = due_ms,
                         .ttl_end_ms = a->at_ms + a->content.ttl_ms,
                         .entry = a};
}

/* A subscription may miss a message that it would have deleted by now, or that exceeds the archive. */
void
excuse_missed_messages(void)
{
    uint64_t bytes[OBJECT_MAX] = {0};
    EACH_ARCHIVED (a)
        if (a->topic != NULL)
            bytes[a->topic - model.objects] += a->content.m->size + ARCHIVED_EXTRA_BYTES;
    EACH_ARCHIVED (a) {
        if (a->topic == NULL)
            continue;
        uint64_t max_bytes = a->topic->settings[ARCHIVE_MAX_BYTES];
        bool is_too_large = max_bytes > 0 && bytes[a->topic - model.objects] > max_bytes;
        if (is_too_large || max_bytes == 0 || model.has_shortage || model.has_small_disk ||
            model.now_ms >= a->at_ms + a->topic->settings[ARCHIVE_DAYS])
            a->is_certain = false;
        for (uint32_t set = a->owed; set != 0; set &= set - 1) {
            struct copy c = copy_of_archived(a, &model.objects[__builtin_ctz(set)]);
            /* A subscriber's spool has a part of the disk, and no subscriber extends archive-days. */
            bool may_be_trimmed = script_is_subscriber(c.queue->name) &&
                                  ((max_bytes == 0 && model.has_small_disk) ||
                                   model.now_ms >= a->at_ms + a->topic->settings[ARCHIVE_DAYS]);
            if (is_too_large || may_be_trimmed || model.now_ms >= deletion_time_of(&c))
                a->owed &= ~c.queue->bit;
        }
    }
}

unsigned
lag_of(const struct object *q, const struct object *topic)
{
    unsigned count = 0;
    EACH_ARCHIVED (a)
        count += (a->owed & q->bit) && (topic == NULL || a->topic == topic);
    return count;
}

/* A message and its successors have one serial number, and so have all messages of a schedule. */
static bool
is_source_of(const struct archived *a, const struct observation *o)
{
    return a->content.m->serial == o->serial && a->content.forwarding == o->forwarding &&
           (a->content.occurrence == 0 || a->content.occurrence == o->publication);
}

/* Returns the oldest entry for the message that q must receive, or that it may, or NULL. */
static struct archived *
find_archived(const struct object *q, const struct observation *o, bool is_owed)
{
    EACH_ARCHIVED (a)
        if (a->topic != NULL && ((is_owed ? a->owed : a->allowed) & q->bit) && is_source_of(a, o))
            return a;
    return NULL;
}

static struct copy *
take_from_topic(struct object *q, const struct observation *o)
{
    struct archived *a = find_archived(q, o, true);
    bool is_owed = a != NULL;
    if (!is_owed && (a = find_archived(q, o, false)) == NULL)
        return NULL;
    a->owed &= ~q->bit;
    a->allowed &= ~q->bit;
    a->received |= q->bit;
    for (struct archived *earlier = model.archive; earlier < a; earlier++) {
        /* The model does not know the order of a publish and other messages during that publish. */
        if (earlier->topic != a->topic || !(earlier->owed & q->bit) ||
            (earlier->line_ms == a->line_ms &&
             is_published(&earlier->content) != is_published(&a->content)))
            continue;
        commands_skip_lags();
        excuse_missed_messages();
        REQUIRE(!(earlier->owed & q->bit), "Owed", "%s has skipped message %u of its topic",
                q->name, earlier->content.m->serial);
    }
    struct copy *c = malloc(sizeof *c);
    *c = copy_of_archived(a, q);
    c->is_operator_work = (a->requested & q->bit) && keeps_waiting_messages(q);
    return c;
}

static struct copy *
take_replayed(struct object *q, const struct observation *o)
{
    struct task *replay = &q->tasks[DO_REPLAY];
    EACH_ARCHIVED (a) {
        bool is_of_replay = replay->is_running && a->topic == replay->other;
        if (!is_source_of(a, o) || (!deleted_take_lag(a, q, is_of_replay) && !is_of_replay))
            continue;
        struct copy *c = malloc(sizeof *c);
        *c = copy_of_archived(a, q);
        c->cause = MOVED;
        replay->count += is_of_replay;
        return c;
    }
    return NULL;
}

/* --- Schedules --- */

uint32_t
schedule_destinations(const struct schedule *s)
{
    uint32_t visited = 0;
    return destinations(s->target, &(struct content){.m = s->m}, "", &visited);
}

bool
is_unfinished(const struct schedule *s, bool is_certain)
{
    uint32_t queues = is_certain ? schedule_destinations(s) : UINT32_MAX, found = 0;
    EACH_OBJECT (q) {
        queues &= script_is_subscriber(q->name) ? ~q->bit : UINT32_MAX;
        EACH_COPY (c, q)
            if (c->content.m == s->m && c->state != DEAD &&
                (!is_certain || (c->content.occurrence == s->occurrence && c->cause <= COPIED &&
                                 model.now_ms < expiry_of(c))))
                found |= q->bit;
    }
    excuse_missed_messages();
    EACH_ARCHIVED (a)
        if (a->topic == s->target && a->content.occurrence == s->occurrence)
            found |= is_certain ? a->owed : a->allowed;
    return s->occurrence != 0 && (found & queues) != 0;
}

void
publish_see_occurrence(struct object *target, const struct observation *o)
{
    struct schedule *s = model.schedules;
    while (s->target != target || s->m->serial != o->serial)
        REQUIRE(++s < model.schedules + COUNT_OF(model.schedules), "Faithful",
                "a deleted schedule of %s has run", target->name);
    bool is_manual = line_is(model.line, "schedule run");
    REQUIRE(is_manual || (!s->is_paused && model.now_ms >= s->next_ms), "Faithful",
            "the schedule %s has run although it was not due", s->name);
    REQUIRE(is_manual || !s->skips || !is_unfinished(s, true), "Honest",
            "the schedule %s overlaps its previous message", s->name);
    while (!is_manual && s->next_ms + s->every_ms <= model.now_ms - GRACE_MS)
        s->next_ms += s->every_ms;
    s->next_ms += is_manual ? 0 : s->every_ms;
    s->occurrence = o->publication;
    const struct content c = {
        s->m, NULL, UNLIMITED, UNLIMITED, target->creator, .occurrence = s->occurrence};
    uint32_t visited = 0;
    distribute(target, &c, "", NEVER, true);
    if (target->name[0] == 'x' && destinations(target, &c, "", &visited) == 0)
        (void)deleted_keep_sent(&c, target, visited, false);
    if (target->name[0] == 't')
        keep_for_subscriptions(target, &c, 0, false);
}

/* Several obligations can have one serial number. The highest rank is the most likely one. */
static unsigned
rank_of(const struct copy *owed, const struct observation *o)
{
    bool is_source = owed->entry != NULL && is_source_of(owed->entry, o);
    bool is_due_by_then = owed->due_ms <= MAX_OF(o->ready_ms, model.now_ms);
    return 64u * (owed->first_id == o->first_id) + 32u * ((owed->state == DEAD) == o->is_dead) +
           16u * is_source + 8u * !owed->is_optional +
           4u * (is_source && owed->content.is_renewed == o->is_replayed) + 2u * is_due_by_then +
           (owed->due_ms == o->ready_ms);
}

/* Returns the earliest expiry of a restored copy, or 0 if the arrival expires before that. */
static uint64_t
fitting_expiry_of(const struct copy *owed, const struct observation *o)
{
    uint64_t expiry_ms = owed->cause == RESTORED ? MIN_OF(expiry_of(owed), UNLIMITED) : 0;
    return expiry_ms <= o->expires_ms ? expiry_ms : 0;
}

/* Between equal ranks, the closest expiry decides, because the server may have rounded it up. */
static bool
is_more_likely(const struct copy *a, const struct copy *b, const struct observation *o)
{
    return rank_of(a, o) != rank_of(b, o) ? rank_of(a, o) > rank_of(b, o)
                                          : fitting_expiry_of(a, o) > fitting_expiry_of(b, o);
}

static struct copy *
take_owed(const struct object *q, const struct observation *o)
{
    struct copy **found = NULL;
    for (struct copy **at = &model.owed; *at != NULL; at = &(*at)->next)
        if ((*at)->queue == q && (*at)->content.m->serial == o->serial &&
            !(*at)->content.forwarding == !o->forwarding &&
            (found == NULL || is_more_likely(*at, *found, o)))
            found = at;
    struct copy *c = found != NULL ? *found : NULL;
    if (c != NULL)
        *found = c->next;
    return c;
}

struct copy *
take_obligation(struct object *q, const struct observation *o)
{
    struct copy *c = take_owed(q, o);
    is_awaited[o->serial] &= o->forwarding != 0;
    if (c == NULL)
        c = o->is_replayed ? take_replayed(q, o) : take_from_topic(q, o);
    REQUIRE(c != NULL, "Faithful", "message %u has entered %s without a reason", o->serial,
            q->name);
    return c;
}

/* --- Publishers --- */

static struct content
content_of(const struct script_message *m, const struct object *target)
{
    bool uses_default = !line_has(model.line, "durability") && !line_has(model.line, "moved") &&
                        (m->by == BY_LIBRARY || m->by == BY_SQS);
    uint64_t durability = uses_default ? target->settings[DEFAULT_DURABILITY] : m->durability;
    return (struct content){
        .m = m,
        .route = m->by != BY_AMQP091             ? NULL
                 : script_is_topic(target->name) ? m->route
                                                 : target->name,
        .ttl_ms = MIN_OF(m->ttl_ms, UNLIMITED),
        .expiration_ms = MIN_OF(m->expiration_ms, UNLIMITED),
        .payer = key_named(model.line->key),
        .job = m->job,
        .is_volatile = durability == 0 && !script_is_topic(target->name) && m->job == 0 &&
                       m->dedup == 0 && !line_has(model.line, "transaction") &&
                       !(m->by == BY_LIBRARY && line_has(model.line, "ack")),
    };
}

/* Returns the publisher's delay, or NEVER if the target's delay-secs applies instead. */
static uint64_t
delay_of(const struct script_message *m)
{
    uint64_t delay_ms = m->by == BY_AMQP091 ? NEVER : m->delay_ms;
    return delay_ms == NEVER && (m->by == BY_BASE || line_has(model.line, "moved")) ? 0 : delay_ms;
}

static bool
is_duplicate(const struct script_message *m, const struct object *target, const struct dedup_id *id)
{
    return (m->original != NULL && model.was_stored[m->original->serial]) ||
           (model.now_ms + ROUNDING_MS < id->until_ms && !target->has_changed_dedup_scope &&
            (target->settings[DEDUP_SCOPE] != PER_KEY || id->key == m->key));
}

/* The trash keeps a message for the deleted queues that would have received it. Otherwise it keeps a
 * persistent one that the default or a direct exchange cannot route, unless it lacks the space. */
static void
keep_unroutable(const struct content *c, struct object *target, bool is_certain)
{
    uint32_t visited = 0;
    bool is_default = !script_is_topic(target->name);
    const uint32_t queues = destinations(target, c, c->m->route, &visited);
    if (target->name[0] == 't') {
        keep_for_subscriptions(target, c, queues, is_certain);
        return;
    }
    if (queues != 0)
        return;
    unsigned sent = deleted_keep_sent(c, target, visited, is_certain);
    if (sent == SENT_IS_KEPT || c->m->by != BY_AMQP091 || c->m->durability != 2 ||
        (!is_default && (!target->exists || strcmp(target->type, "direct") != 0)))
        return;
    const struct copy unrouted = {.queue = is_default ? object_named("amq.default") : target,
                                  .content = *c};
    bool may_miss =
        !is_certain || model.has_shortage || model.has_memory_limit || sent == SENT_MAY_BE_KEPT;
    trash_owe(&unrouted, BIT_OF(BIN_UNROUTABLE) | (may_miss ? BIT_OF(BIN_NONE) : 0));
}

static void
distribute_published(const struct script_message *m, struct object *target, bool is_certain)
{
    const struct content c = content_of(m, target);
    distribute(target, &c, m->route, delay_of(m), is_certain);
    keep_unroutable(&c, target, is_certain);
}

static void
publish_one(const struct script_message *m, struct object *target)
{
    struct content c = content_of(m, target);
    struct copy *job = pending_job(target, m->job);
    struct dedup_id none = {0};
    struct dedup_id *id = m->dedup == 0 ? &none : &target->dedup_ids[m->dedup % DEDUP_MAX];
    uint64_t until_ms = model.now_ms + target->settings[DEDUP_WINDOW];
    bool is_certain = m->result == PUBLISH_CONFIRMED && model.now_ms > id->at_most_ms &&
                      (m->original == NULL || m->original->result == PUBLISH_REJECTED);
    is_awaited[m->serial] = false;
    if (m->result == PUBLISH_CONFIRMED)
        require_permission(target, MAY_PUBLISH);
    EACH_COPY_KEY(key, &c)
    if (m->result == PUBLISH_CONFIRMED && !script_is_topic(target->name))
        require_permission(object_named(key), MAY_PUBLISH);
    /* Outside a transaction, a full queue rejects only its own copy of an AMQP 0-9-1 message. */
    if (m->result == PUBLISH_UNSENT || (!c.is_volatile && is_duplicate(m, target, id)) ||
        (m->result == PUBLISH_REJECTED &&
         (m->by != BY_AMQP091 || line_has(model.line, "transaction") ||
          !has_permission(target, MAY_PUBLISH))))
        return;
    if (job != NULL && m->replaces)
        job->marks |= TO_DELETE;
    else if (job != NULL &&
             (job->state == IN_FLIGHT || model.now_ms < latest_of(job, deletion_time_of(job))))
        is_certain = false;
    model.was_stored[m->serial] = is_certain && !c.is_volatile;
    *id = (struct dedup_id){is_certain && !may_be_purging(target) ? until_ms : 0,
                            until_ms + GRACE_MS, m->key};
    is_awaited[m->serial] = true;
    distribute_published(m, target, is_certain);
}

void
publish_begin(const struct line *l)
{
    unsigned first = (unsigned)line_number(l, "first", 0);
    for (unsigned i = 0; i < line_number(l, "count", 1); i++)
        publish_one(script_message(first + i), object_named(l->words[1]));
    for (struct copy *c = model.owed; c != NULL && line_has(l, "moved"); c = c->next)
        c->is_operator_work |= c->cause == PUBLISHED && c->content.m->serial >= first;
    /* x-overflow=reject-publish does not tell a publisher without confirms. */
    for (struct copy *c = model.owed; c != NULL && line_has(l, "unconfirmed"); c = c->next)
        c->is_optional |= c->queue->is_declared && c->queue->settings[ON_OVERFLOW] != DROP_HEAD;
}

bool
publish_replaces(const struct copy *c)
{
    const struct line *l = model.line;
    if (!line_is(l, "publish") || c != pending_job(object_named(l->words[1]), c->content.job))
        return false;
    for (unsigned i = 0; i < line_number(l, "count", 1); i++) {
        const struct script_message *m = script_message((unsigned)line_number(l, "first", 0) + i);
        if (is_awaited[m->serial] && m->replaces && m->job == c->content.job)
            return true;
    }
    return false;
}

/* A deletion changes the route of the messages that an exchange has not accepted yet. They may now go
 * to an alternate exchange. */
void
publish_see_deletion(struct object *q)
{
    const struct line *l = model.line;
    bool is_routed = line_is(l, "publish") && l->words[1][0] == 'x';
    unsigned first = line_is(l, "publish") ? (unsigned)line_number(l, "first", 0) : 0;
    unsigned end = line_is(l, "publish") ? first + (unsigned)line_number(l, "count", 1) : 0;
    EACH_ARCHIVED (a) /* A message is not part of a lag until its topic has accepted it. */
        if (line_is(l, "publish") && a->line_ms == model.line_ms && is_published(&a->content) &&
            is_awaited[a->content.m->serial] && a->content.m->result_ms >= model.now_ms)
            a->owed &= ~q->bit;
    deleted_see_deletion(q);
    definitions_see_deletion(q);
    for (unsigned i = first; i < end; i++) {
        struct object *target = object_named(l->words[1]);
        if (!is_awaited[i])
            continue;
        const struct content c = content_of(script_message(i), target);
        if (is_routed)
            distribute_published(c.m, target, false);
        else
            keep_unroutable(&c, target, false);
    }
}

static bool
may_be_rejected(const struct script_message *m, const struct object *target)
{
    struct content c = content_of(m, target);
    uint64_t delay_ms = delay_of(m) == NEVER ? target->settings[DELAY] : delay_of(m);
    uint32_t visited = 0, queues = destinations(target, &c, m->route, &visited);
    if (!target->exists || !has_permission(target, MAY_PUBLISH) || target->exclusive_to != 0 ||
        is_limited_key(c.payer) ||
        m->size + ARCHIVED_EXTRA_BYTES > target->settings[MAX_MESSAGE_BYTES] ||
        delay_ms >= c.ttl_ms ||
        (!script_is_topic(target->name) && delay_ms >= retention_of(target)))
        return true;
    EACH_COPY_KEY(name, &c)
    {
        const struct object *q = script_is_topic(target->name) ? NULL : object_named(name);
        if (q != NULL && (!has_permission(q, MAY_PUBLISH) || q->settings[DELAY] >= retention_of(q)))
            return true;
    }
    if (target->name[0] == 't' && target->settings[ARCHIVE_MAX_BYTES] > 0)
        return false; /* A subscription never blocks the publishers of a topic with an archive. */
    EACH_OBJECT (q)
        if ((queues & q->bit) &&
            (q->was_full || m->size + ARCHIVED_EXTRA_BYTES > q->settings[MAX_MESSAGE_BYTES]))
            return true;
    return false;
}

/* A moved message waits instead of displacing another one, and needs format version 3. */
static bool
may_stay_at_source(const struct object *q)
{
    return !model.has_bin_notes || q->settings[MAX_LENGTH] < UNLIMITED ||
           q->settings[MAX_LENGTH_BYTES] < UNLIMITED || q->settings[MESSAGE_TTL] == 0 ||
           is_limited_key(q->creator);
}

void
publish_note_duration(const struct script_message *m)
{
    uint64_t *ms = &model.publish_ms[m->serial];
    if (line_is(model.line, "publish") && model.now_ms > model.line_ms + *ms)
        *ms = model.now_ms - model.line_ms;
}

/* A consumer can take a job just before it would expire. A publish without `replace` then stores
 * nothing, so its repetition is not a duplicate. */
static void
forget_unstored_job(const struct script_message *m, struct object *target)
{
    if (m->job == 0 || m->replaces || !is_awaited[m->serial])
        return;
    model.was_stored[m->serial] = false;
    if (m->dedup != 0)
        target->dedup_ids[m->dedup % DEDUP_MAX].until_ms = 0;
}

/* One message can fail the others of its line, so a reason for any of them suffices. */
void
publish_end(const struct line *l)
{
    unsigned first = (unsigned)line_number(l, "first", 0), failed = 0;
    bool has_reason = (line_has(l, "ack") && line_has(l, "transaction")) || line_has(l, "rollback");
    for (unsigned i = 0; i < line_number(l, "count", 1); i++) {
        const struct script_message *m = script_message(first + i);
        publish_note_duration(m);
        forget_unstored_job(m, object_named(l->words[1]));
        has_reason = has_reason || may_be_rejected(m, object_named(l->words[1])) ||
                     (m->original != NULL && !model.was_stored[m->original->serial]);
        if (m->result == PUBLISH_REJECTED || m->result == PUBLISH_UNKNOWN)
            failed = m->serial;
        if (m->result == PUBLISH_UNSENT && line_has(l, "moved") &&
            !may_stay_at_source(object_named(l->words[1])))
            failed = m->serial;
    }
    REQUIRE(failed == 0 || has_reason, "Live", "message %u was rejected without a reason", failed);
}
