/* Checks that the server does the work that is due. Each rule applies only if it is certain that
 * nothing holds the work back, and if nothing has changed for GRACE_MS. */
#include "tests/model/spec/state.h"

#include <string.h>

unsigned
consumer_count(const struct object *q)
{
    unsigned count = 0;
    EACH_IN (consumer, model.consumers)
        count += consumer->queue == q;
    return count;
}

bool
is_closing(const struct consumer *consumer)
{
    return consumer->overdue != NULL || model.now_ms < consumer->overdue_ms + ROUNDING_MS;
}

/* The channel can close before the broker has had the time to requeue its messages. */
bool
has_timed_out(const struct consumer *consumer)
{
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            if (consumer->by == BY_AMQP091 && &model.consumers[c->holder] == consumer &&
                model.now_ms >= c->since_ms + q->settings[ACK_TIMEOUT])
                return true;
    return is_closing(consumer);
}

bool
may_have_closed(const struct consumer *consumer)
{
    if (has_timed_out(consumer))
        return true;
    return model.result->status == RESULT_FAILED &&
           (consumer->by == BY_AMQP091 || consumer->by == BY_AMQP10) &&
           consumer == &model.consumers[model.line->client];
}

uint64_t
session_end_of(const struct object *q)
{
    return q->saved_ms == 0 ? 0
                            : MAX_OF(q->saved_ms, model.leader_ms) + q->settings[SESSION_TIMEOUT];
}

/* Returns true if no withdrawn job and no other message with the same key holds this one back. */
static bool
is_key_free(const struct copy *c)
{
    const struct object *q = c->queue;
    bool is_earlier = true;
    if (c->content.m->key == '\0' ||
        (q->settings[KEY_MODE] != ORDERED && key_limit_of(q) == UNLIMITED &&
         q->settings[KEY_RATE] == UNLIMITED))
        return !withdrawn_may_block(c, false);
    EACH_COPY (other, q) {
        is_earlier = is_earlier && other != c;
        if (other->content.m->key == c->content.m->key &&
            (other->state == IN_FLIGHT || (other->state == WAITING && is_earlier)))
            return false;
    }
    return !withdrawn_may_block(c, true);
}

/* A consumer gets fewer messages than its prefetch if memory is short, or to isolate a lost message. */
static bool
is_idle(const struct consumer *consumer)
{
    const struct object *q = consumer->queue;
    uint64_t prefetch = MIN_OF(consumer->prefetch, q->settings[MAX_CAPACITY]),
             held = (consumer->by == BY_AMQP10 ? consumer->unsettled : 0) +
                    withdrawn_held_by(consumer),
             limit = model.has_memory_limit || model.has_shortage ? 1 : prefetch;
    EACH_COPY (c, q) {
        /* An AMQP 1.0 receiver grants new credit only when it settles, even if it has lost the message. */
        held += c->state == IN_FLIGHT &&
                (c->holder == 0 ||
                 (&model.consumers[c->holder] == consumer && consumer->by != BY_AMQP10));
        limit = c->losses > 0 ? 1 : limit;
    }

    if (model.now_ms < consumer->recovery_ms ||
        (consumer->by == BY_AMQP10 && model.now_ms < consumer->settled_ms + ROUNDING_MS))
        return false;
    return consumer->is_ready && consumer->timeouts == 0 && held < limit && !q->is_paused &&
           !q->awaits_undo && model.now_ms >= q->latest_hold_end_ms &&
           (q->settings[DISPATCH] != SINGLE_ACTIVE ||
            (consumer_count(q) == 1 && model.now_ms >= session_end_of(q) + GRACE_MS &&
             model.now_ms >= q->takeover_ms));
}

static bool
can_take(const struct consumer *consumer, const struct copy *c)
{
    /* The key of a message is a group, which another AMQP 1.0 receiver may own. */
    bool may_be_owned =
        consumer->by == BY_AMQP10 && c->content.m->key != '\0' && consumer_count(c->queue) > 1;
    /* In these modes, a selector sees only the next of the ready messages with one key. */
    bool sees_only_next = c->content.m->key != '\0' && (key_limit_of(c->queue) != UNLIMITED ||
                                                        c->queue->settings[KEY_RATE] != UNLIMITED);
    if (consumer->color[0] != '\0' &&
        (sees_only_next || strcmp(consumer->color, c->content.m->color) != 0))
        return false;
    return !may_be_owned && is_key_free(c);
}

static bool
is_throttled(const struct object *q)
{
    return q->settings[RATE] != UNLIMITED || q->settings[KEY_RATE] != UNLIMITED ||
           model.now_ms < q->latest_hold_end_ms;
}

/* Returns true if the current line makes the consumer ready, which the server may not know yet. A
 * leap in time also hides whether the saved session of an active consumer has ended first. */
static bool
is_getting_ready(const struct consumer *consumer)
{
    const struct line *l = model.line;
    return (line_is(l, "credit") && consumer == &model.consumers[l->client]) ||
           (consumer->queue->settings[DISPATCH] == SINGLE_ACTIVE &&
            session_end_of(consumer->queue) > model.request_ms) ||
           (line_is(l, "queue resume") && strcmp(l->words[2], consumer->queue->name) == 0);
}

bool
has_ready_consumer(const struct copy *c, uint64_t since_ms)
{
    if (is_throttled(c->queue) || model.has_shortage || model.has_memory_limit || c->losses > 0 ||
        model.now_ms < model.disrupted_until_ms || since_ms < c->queue->latest_hold_end_ms ||
        since_ms < withdrawn_end_of(c->queue, false))
        return false;
    EACH_IN (consumer, model.consumers)
        if (consumer->queue == c->queue &&
            MAX_OF(consumer->settled_ms, consumer->freed_ms) < since_ms && is_idle(consumer) &&
            can_take(consumer, c) && !may_have_closed(consumer) && !is_getting_ready(consumer))
            return true;
    return false;
}

static bool
has_been_ready_for(const struct copy *c, uint64_t ms)
{
    return c->state == WAITING && c->ready_ms + ms <= model.now_ms && model.now_ms < expiry_of(c);
}

unsigned
receivable_serial(const struct object *q)
{
    bool may_be_at_limit = model.prefetch_max_bytes < UNLIMITED && count_in(q, IN_FLIGHT) > 0;
    if (q->is_paused || q->awaits_undo || is_throttled(q) || model.has_shortage ||
        may_be_at_limit || (model.has_paging && model.may_lack_memory))
        return 0;
    EACH_COPY (c, q)
        if (has_been_ready_for(c, ROUNDING_MS) && expiry_of(c) > model.now_ms + GRACE_MS &&
            is_key_free(c) &&
            (q->settings[EXHAUST_ON] != ON_DELIVERY ||
             c->attempts_max < q->settings[MAX_DELIVERIES]))
            return c->content.m->serial;
    return 0;
}

static bool
has_space(const struct object *q, bool is_forwarded)
{
    /* A queue with dead letters of its own to forward accepts forwarded messages up to twice its limit. */
    bool is_in_loop = is_forwarded && count_in(q, DEAD) > 0 && q->exchange != NULL;
    return count_all(q) < q->settings[MAX_MESSAGES] * (is_in_loop ? 2 : 1) &&
           count_in(q, WAITING) <
               MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES] / BODY_MAX) &&
           !model.has_shortage && model.now_ms >= q->changed_ms + GRACE_MS;
}

bool
is_limited_key(const struct key *k)
{
    return model.has_shortage || model.has_memory_limit || (k != NULL && k->has_quota);
}

bool
is_limited(const struct object *q)
{
    EACH_COPY (c, q)
        if (is_limited_key(c->content.payer))
            return true;
    return is_limited_key(q->creator) || is_limited_key(q->target_creator);
}

/* A limit may stop a dead letter unless it has only one destination, which is empty. */
static void
check_forwarding(const struct object *q)
{
    uint32_t blocked = 0;
    bool may_stop = is_limited(q);
    if (q->exchange == NULL || model.may_lack_memory ||
        model.now_ms < MAX_OF(model.request_ms, q->changed_ms) + FORWARD_RETRY_MS)
        return;
    EACH_OBJECT (to)
        if (to->exists && (!has_space(to, true) || (may_stop && to->copies != NULL)))
            blocked |= to->bit;
    EACH_COPY (c, q) {
        REQUIRE(may_stop || !is_unroutable_drop(c, true), "Honest",
                "%s keeps message %u, although its route leads nowhere", q->name,
                c->content.m->serial);
        uint32_t queues =
            c->state == DEAD && c->is_forwarded && must_forward(c) ? forward_destinations(c) : 0;
        REQUIRE(queues == 0 || (queues & blocked) ||
                    (q->exchange->name[0] == 't' && blocked != 0) ||
                    (may_stop && !model.is_ample && (queues & (queues - 1)) != 0),
                "Live", "%s does not forward message %u", q->name, c->content.m->serial);
    }
}

/* Returns true if the subscription has been owed its oldest message for GRACE_MS. */
static bool
has_old_lag(const struct binding *b)
{
    EACH_ARCHIVED (a)
        if (a->topic == b->from && (a->owed & b->to->bit))
            return model.now_ms >= a->at_ms + GRACE_MS;
    return false;
}

/* Messages stay on disk while those in flight leave publishers no more than their reserve. */
static bool
may_be_at_reserve(void)
{
    if (!model.has_paging || !model.may_lack_memory || model.prefetch_max_bytes == UNLIMITED)
        return false;
    EACH_OBJECT (q)
        if (q->exists && count_in(q, IN_FLIGHT) > 0)
            return true;
    return false;
}

static void
check_consumer(const struct consumer *consumer)
{
    const struct object *q = consumer->queue;
    if (may_be_at_reserve())
        return;
    EACH_COPY (c, q) /* Reading past a message needs memory. */
        if (c->state == WAITING && !can_take(consumer, c) &&
            (model.has_shortage || (model.has_memory_limit && model.has_paging)))
            return;
    EACH_COPY (c, q)
        REQUIRE(!has_been_ready_for(c, GRACE_MS) || !can_take(consumer, c), "Live",
                "an idle consumer of %s does not get message %u", q->name, c->content.m->serial);
    /* Without a waiting message, the consumer is certainly starved and may use the whole limit. */
    if (!has_space(q, false) ||
        (count_all(q) > q->settings[MAX_MESSAGES] / 2 && count_in(q, WAITING) > 0) ||
        (is_limited(q) && q->copies != NULL) || (model.has_memory_limit && !model.is_ample))
        return;
    EACH_IN (b, model.bindings)
        REQUIRE(b->to != q || b->is_paused || !has_old_lag(b), "Live",
                "%s does not catch up with %s", q->name, b->from->name);
}

/* Returns the time by which a message must leave its state. A message that has waited too long leaves
 * only from the head of the queue, as in RabbitMQ. */
static uint64_t
time_limit_of(const struct copy *c, bool is_at_head)
{
    const uint64_t *settings = c->queue->settings;
    if (c->state != IN_FLIGHT)
        return is_at_head
                   ? expiry_of(c)
                   : MIN_OF(retention_end_of(c), c->queue->exchange == NULL && c->state != DEAD
                                                     ? own_ttl_end_of(c)
                                                     : UNLIMITED);
    if (c->held_until_ms == UNLIMITED)
        return MAX_OF(c->since_ms, MAX_OF(model.leader_ms, c->delivered_ms)) +
               settings[ACK_TIMEOUT];
    return c->holder == 0 ? UNLIMITED
                          : MAX_OF(MAX_OF(c->held_until_ms, c->held_at_most_ms),
                                   model.leader_ms + settings[SESSION_TIMEOUT]);
}

static void
check_queue(const struct object *q)
{
    const uint64_t *settings = q->settings;
    bool has_unexpired = false;
    EACH_COPY (c, q)
        has_unexpired =
            has_unexpired || (c->state == WAITING && model.now_ms < expiry_of(c) + GRACE_MS);
    EACH_COPY (c, q)
        REQUIRE(model.now_ms < time_limit_of(c, !has_unexpired) + GRACE_MS || model.has_shortage,
                "Honest", "message %u of %s has outlasted its time limit", c->content.m->serial,
                q->name);
    REQUIRE(settings[ON_OVERFLOW] != DROP_HEAD || !exceeds_length(q, true) ||
                consumer_count(q) > 0 || model.has_shortage,
            "Honest", "%s stays beyond its length limit", q->name);
    check_forwarding(q);
    bool may_wait = is_limited(q) || is_limited_key(q->tasks[DO_RETURN].caller);
    EACH_COPY (c, q)
        may_wait = may_wait || (commands_may_return(c) &&
                                (!has_space(origin_of_copy(c), false) ||
                                 origin_of_copy(c)->settings[MAX_LENGTH] != UNLIMITED));
    REQUIRE(!q->tasks[DO_RETURN].is_running || may_wait, "Live", "a redrive from %s does not end",
            q->name);
    for (enum task_type type = DO_REDRIVE; type <= DO_MOVE; type++) {
        const struct object *target = type == DO_MOVE ? q->tasks[type].other : q;
        REQUIRE(!q->tasks[type].is_running || target == NULL || !has_space(target, false) ||
                    is_limited(q) || is_limited(target) ||
                    target->settings[MAX_LENGTH] != UNLIMITED,
                "Live", "a task of %s does not end", q->name);
    }
}

/* A single active consumer that keeps reaching the ack timeout must give way to an inactive one. */
static void
check_standby(const struct consumer *hung)
{
    EACH_IN (other, model.consumers)
        REQUIRE(other == hung || other->queue != hung->queue || other->timeouts > 0 ||
                    other->started_ms + GRACE_MS > hung->timeout_ms || other->color[0] != '\0',
                "Live", "a hung consumer of %s does not give way", hung->queue->name);
}

static void
check_schedule(const struct schedule *s)
{
    uint64_t since_ms = model.request_ms;
    uint32_t queues = schedule_destinations(s) | s->target->bit;
    EACH_OBJECT (q) {
        if ((queues & q->bit) && (!has_space(q, false) || is_limited_key(q->creator) ||
                                  q->settings[DELAY] >= retention_of(q)))
            return;
        if ((queues & q->bit) || !q->exists) /* A deleted queue may have held the schedule up. */
            since_ms = MAX_OF(since_ms, q->changed_ms);
    }
    REQUIRE(s->is_paused || model.now_ms < since_ms + s->every_ms + GRACE_MS ||
                (s->skips && is_unfinished(s, false)),
            "Live", "the schedule %s does not run", s->name);
}

void
model_check_progress(void)
{
    excuse_missed_messages();
    EACH_OBJECT (q)
        if (q->exists && model.now_ms >= q->changed_ms + GRACE_MS)
            check_queue(q);
    EACH_IN (consumer, model.consumers) {
        const struct object *q = consumer->queue;
        REQUIRE(consumer->overdue == NULL || model.now_ms < consumer->overdue_ms + GRACE_MS,
                "Honest", "an ack timeout has left an AMQP 0-9-1 channel open");
        if (q == NULL || !q->exists)
            continue;
        if (model.now_ms >= q->changed_ms + GRACE_MS && is_idle(consumer) &&
            !(model.has_paging && model.may_lack_memory))
            check_consumer(consumer);
        if (q->settings[DISPATCH] == SINGLE_ACTIVE && consumer->stalls >= 2)
            check_standby(consumer);
    }
    EACH_IN (s, model.schedules)
        if (s->target != NULL)
            check_schedule(s);
}

void
model_check_empty(void)
{
    excuse_missed_messages();
    EACH_OBJECT (q) {
        REQUIRE(q->copies == NULL, "Live", "%s cannot be emptied", q->name);
        REQUIRE(lag_of(q, NULL) == 0, "Owed", "%s has never received a message of its topic",
                q->name);
    }
}
