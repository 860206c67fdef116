/* Judges each change of a message: its arrival, its deliveries, its failures and its departure. */
#include "tests/model/spec/state.h"

#include <string.h>

#define SERIAL(c)          ((c)->content.m->serial)
#define HAS_SENT(c, which) (((c)->settlements >> (which)) & 1)
#define AUTO_FAILURES      20
#define AUTO_LOSSES        3
#define TARGET_WAIT_MS     30000
#define EXTRA_BYTES        256 /* A job or an AMQP 1.0 message counts with more than its body. */

/* --- Counts and limits --- */

unsigned
count_in(const struct object *q, enum copy_state state)
{
    unsigned count = 0;
    EACH_COPY (c, q)
        count += c->state == state;
    return count;
}

unsigned
count_all(const struct object *q)
{
    return count_in(q, WAITING) + count_in(q, IN_FLIGHT) + count_in(q, DEAD);
}

bool
exceeds_length(const struct object *q, bool is_certain)
{
    uint64_t count = 0, bytes = 0;
    EACH_COPY (c, q) {
        if (c->state != WAITING || c->ready_ms > model.now_ms ||
            (is_certain && model.now_ms >= expiry_of(c)))
            continue;
        count++;
        bytes +=
            c->content.m->size +
            (!is_certain && (c->content.m->job != 0 || c->content.m->by == BY_AMQP10) ? EXTRA_BYTES
                                                                                      : 0);
    }
    return !(is_certain && q->has_had_delays) &&
           (count > q->settings[MAX_LENGTH] || bytes > q->settings[MAX_LENGTH_BYTES]);
}

bool
may_be_full(const struct object *q, uint64_t more)
{
    return count_all(q) + more > q->settings[MAX_MESSAGES] ||
           (q->settings[ON_OVERFLOW] != DROP_HEAD &&
            (q->settings[MAX_LENGTH_BYTES] < UNLIMITED ||
             count_in(q, WAITING) + more > q->settings[MAX_LENGTH]));
}

/* --- Clocks: MESSAGE CLOCKS in holdfastctl(8) --- */

uint64_t
retention_end_of(const struct copy *c)
{
    const struct object *q = c->queue;
    if (c->state == DEAD)
        return c->since_ms + q->settings[DLQ_RETENTION];
    return c->retention_from_ms + retention_of(q);
}

/* Returns the end of the message's wait or of its time to live, whichever is first. */
static uint64_t
ttl_end_of(const struct copy *c)
{
    bool is_stopped = c->is_expiration_stopped || c->queue->stops_ttl;
    uint64_t expiration_ms = is_stopped ? UNLIMITED : c->content.expiration_ms;
    uint64_t wait_ms = MIN_OF(policies_ttl_of(c), expiration_ms);
    return c->state == DEAD ? UNLIMITED : MIN_OF(own_ttl_end_of(c), c->due_ms + wait_ms);
}

uint64_t
expiry_of(const struct copy *c)
{
    return MIN_OF(retention_end_of(c), ttl_end_of(c));
}

uint64_t
latest_of(const struct copy *c, uint64_t earliest_ms)
{
    return earliest_ms + ROUNDING_MS + model.publish_ms[SERIAL(c)];
}

uint64_t
deletion_time_of(const struct copy *c)
{
    return c->queue->exchange != NULL && !c->content.is_volatile ? retention_end_of(c)
                                                                 : expiry_of(c);
}

static void
set_due_time(struct copy *c, uint64_t due_ms)
{
    c->due_ms = c->retention_from_ms = due_ms;
}

void
restart(struct copy *c, uint64_t due_ms)
{
    set_due_time(c, MAX_OF(due_ms, model.now_ms));
    c->entered_ms = model.now_ms;
    c->ttl_end_ms = model.now_ms + c->content.ttl_ms;
    c->is_expiration_stopped = false;
    c->content.died_in = c->attempts_min = c->attempts_max = c->losses = c->retries = 0;
    c->is_operator_work = c->content.is_renewed = true;
}

static void
start_clocks(struct copy *c)
{
    uint64_t now_ms = model.now_ms, queue_delay_ms = c->queue->settings[DELAY];
    if (c->cause == MOVED) {
        /* A dead letter that is restored to its dead-letter queue is still held for its source. */
        bool is_stopped = c->is_expiration_stopped;
        restart(c, c->due_ms);
        c->is_expiration_stopped = is_stopped;
        c->ttl_end_ms = is_stopped ? UNLIMITED : c->ttl_end_ms;
    } else if (c->cause == DEAD_LETTERED) {
        c->due_ms = c->entered_ms = now_ms;
        c->content.died_in = 0;
        c->ttl_end_ms = UNLIMITED;
        c->is_expiration_stopped = c->is_operator_work = true;
    } else if (c->due_ms == 0) {
        if (c->delay_ms == NEVER || (c->cause == COPIED && c->delay_ms < queue_delay_ms))
            c->delay_ms = queue_delay_ms;
        set_due_time(c, now_ms + c->delay_ms);
        c->entered_ms = now_ms;
        c->retention_from_ms = c->is_direct ? now_ms : c->due_ms;
        c->ttl_end_ms = now_ms + c->content.ttl_ms;
    }
}

/* --- Waiting --- */

unsigned
job_id_of(const struct copy *c)
{
    return c->source == NULL && !c->has_lost_job_id ? c->content.job : 0;
}

struct copy *
pending_job(const struct object *q, unsigned job)
{
    struct copy *found = NULL;
    EACH_COPY (c, q)
        if (job != 0 && job_id_of(c) == job && c->state != DEAD)
            found = c;
    return found;
}

static void
set_state(struct copy *c, enum copy_state state)
{
    c->state = state;
    c->since_ms = model.now_ms;
    c->holder = c->promises = 0;
    c->settlements &= 1u << SETTLE_ACK; /* An old receipt handle can still delete the message. */
}

/* Checks the times at which the message will be ready and will expire, and adopts the first. */
static void
start_waiting(struct copy *c, const struct observation *o, uint64_t min_ms, uint64_t max_ms)
{
    struct object *q = c->queue;
    set_state(c, WAITING);
    c->marks |= commands_mark_waiting(c);
    c->must_be_leased = false;
    c->ready_ms = MAX_OF(o->ready_ms, model.now_ms);
    REQUIRE(c->ready_ms >= min_ms, "Faithful", "message %u of %s is ready too early", SERIAL(c),
            q->name);
    REQUIRE(c->ready_ms <= MAX_OF(max_ms, model.now_ms) + ROUNDING_MS, "Live",
            "message %u of %s is ready too late", SERIAL(c), q->name);
    REQUIRE(o->expires_ms >= expiry_of(c) || model.now_ms >= expiry_of(c), "Excused",
            "message %u of %s will expire early", SERIAL(c), q->name);
    REQUIRE(MIN_OF(o->expires_ms, UNLIMITED) <= MAX_OF(expiry_of(c), model.now_ms) + GRACE_MS,
            "Honest", "message %u of %s will expire late", SERIAL(c), q->name);
    q->has_had_delays = q->has_had_delays || c->ready_ms > model.now_ms;
    q->operator_ms = c->is_operator_work ? model.now_ms : 0;
}

static void
unlink_copy(const struct copy *c)
{
    struct copy **at = &c->queue->copies;
    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
}

void
remove_copy(struct copy *c)
{
    unlink_copy(c);
    set_state(c, GONE);
    c->next = model.gone;
    model.gone = c;
}

static void
append(struct copy *c)
{
    struct copy **last = &c->queue->copies, *job = pending_job(c->queue, job_id_of(c));
    REQUIRE(job == NULL || c->state == DEAD || model.now_ms >= deletion_time_of(job), "Faithful",
            "%s has two pending jobs with the id of message %u", c->queue->name, SERIAL(c));
    if (job != NULL && c->state != DEAD)
        job->has_lost_job_id = true;
    while (*last != NULL && (!c->goes_first || (*last)->goes_first))
        last = &(*last)->next;
    c->next = *last;
    *last = c;
}

/* A link refuses an id, which a replayed or restored message keeps. */
static bool
has_refused_twin(const struct copy *c, const struct copy *list)
{
    for (const struct copy *twin = list; twin != NULL; twin = twin->next)
        if (twin->was_refused && twin->id == c->id && twin->queue == c->queue)
            return true;
    return false;
}

static void
see_arrival(struct object *q, const struct observation *o)
{
    struct copy *c = take_obligation(q, o);
    publish_note_duration(c->content.m);
    if (c->cause == PUBLISHED && !(c->content.m->replaces && model.deleted_max > 0)) {
        bool is_counted = o->ready_ms <= model.now_ms && q->settings[ON_OVERFLOW] != DROP_HEAD;
        REQUIRE(count_all(q) < q->settings[MAX_MESSAGES] &&
                    !(is_counted && exceeds_length(q, true)),
                "Honest", "%s has accepted message %u beyond its limit", q->name, o->serial);
    }
    if (c->cause <= COPIED && c->entry == NULL && is_published(&c->content)) {
        REQUIRE(o->serial > q->last_serial, "Faithful",
                "message %u has entered %s behind message %u", o->serial, q->name, q->last_serial);
        q->last_serial = o->serial;
    }
    REQUIRE(!o->is_volatile || c->content.is_volatile, "Honest", "message %u is not durable in %s",
            o->serial, q->name);
    REQUIRE(!q->is_quorum || o->needs_sync || o->is_volatile || c->cause > COPIED ||
                c->entry != NULL,
            "Durable", "message %u has durability 1 in the quorum queue %s", o->serial, q->name);
    c->content.is_volatile = o->is_volatile;
    c->number = o->copy;
    c->id = o->id;
    c->first_id = o->first_id;
    q->replaced_id = q->replaced_id == c->first_id ? 0 : q->replaced_id;
    start_clocks(c);
    /* A copy from an archive does not wait for space that the queue can never have. */
    c->is_operator_work &= (!o->is_replayed && c->cause != COPIED) ||
                           c->content.m->size + (c->content.m->by == BY_AMQP10 ? EXTRA_BYTES : 0) <=
                               q->settings[MAX_LENGTH_BYTES];
    REQUIRE(o->is_dead == (c->state == DEAD), "Faithful",
            "message %u has entered %s in the wrong state", o->serial, q->name);
    undo_check_arrival(c, o);
    c->goes_first = o->goes_first;
    c->is_unordered |=
        q->has_had_exclusion && (has_refused_twin(c, q->copies) || has_refused_twin(c, model.gone));
    append(c);
    order_enter(c, c->entry != NULL ? o->ready_ms : MAX_OF(o->ready_ms, model.now_ms));
    if (!o->is_dead)
        start_waiting(c, o, c->due_ms,
                      c->cause == RESTORED ? UNLIMITED
                                           : c->due_ms + MAX_OF(model.now_ms - model.line_ms,
                                                                model.publish_ms[o->serial]));
}

static void
see_reschedule(struct copy *c, const struct observation *o)
{
    /* A running promotion can reach the job before the command that reschedules it does. */
    bool is_promoted = c->queue->tasks[DO_PROMOTE].is_running && o->ready_ms <= model.now_ms &&
                       ((c->promises & TO_RESCHEDULE) || model.result->status != RESULT_DONE);
    uint64_t delay_ms =
        line_is(model.line, "job reschedule") && (c->marks & TO_RESCHEDULE) && !is_promoted
            ? 1000 * line_number(model.line, "--delay", 0)
            : 0;
    REQUIRE((c->marks & TO_RESCHEDULE) || c->queue->tasks[DO_PROMOTE].is_running, "Faithful",
            "message %u of %s was rescheduled without a reason", SERIAL(c), c->queue->name);
    REQUIRE((c->marks & TO_RESCHEDULE) || !c->queue->tasks[DO_PROMOTE].is_answer ||
                question_has_counted(c),
            "Faithful", "message %u of %s was promoted, but not counted", SERIAL(c),
            c->queue->name);
    set_due_time(c, delay_ms > 0 ? model.line_ms + delay_ms : model.now_ms);
    c->entered_ms = MIN_OF(c->entered_ms, c->due_ms);
    if (!c->is_expiration_stopped) /* No limit starts after the due time. */
        c->ttl_end_ms = MIN_OF(c->ttl_end_ms, c->due_ms + c->content.ttl_ms);
    c->is_operator_work = !line_is(model.line, "job reschedule");
    start_waiting(c, o, c->due_ms, model.now_ms + delay_ms);
    order_enter(c, c->ready_ms);
}

/* --- Deliveries --- */

static void
check_key(struct copy *c, unsigned withdrawn)
{
    const struct object *q = c->queue;
    unsigned in_flight = withdrawn;
    bool is_earlier = true;
    EACH_COPY (other, q) {
        is_earlier = is_earlier && other != c;
        if (other->content.m->key != c->content.m->key || other->state == DEAD ||
            model.now_ms >= expiry_of(other))
            continue;
        in_flight += other->state == IN_FLIGHT;
        c->must_be_leased |= q->settings[KEY_MODE] == ORDERED && is_earlier;
        REQUIRE(q->settings[KEY_MODE] != ORDERED || !is_earlier || other->unseen > 0, "Faithful",
                "message %u of %s has overtaken message %u", SERIAL(c), q->name, SERIAL(other));
    }
    REQUIRE(in_flight < key_limit_of(q), "Honest", "message %u of %s exceeds key-limit", SERIAL(c),
            q->name);
}

static bool
may_lack_space(const struct object *q)
{
    return q == NULL || may_be_full(q, 1) ||
           MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES]) < UNLIMITED ||
           is_limited_key(q->creator);
}

/* With a wait limit of 0, the consumers get one chance when the message becomes ready or the limit
 * is set. A leap in time can postpone that chance. */
static bool
is_first_offer(const struct copy *c)
{
    return ttl_end_of(c) == c->due_ms && c->attempts_min == 0 &&
           model.now_ms < latest_of(c, MIN_OF(retention_end_of(c), own_ttl_end_of(c))) &&
           (model.now_ms < MAX_OF(c->ready_ms, c->queue->ttl_set_ms) + GRACE_MS ||
            c->ready_ms > model.request_ms);
}

static void
see_assignment(struct copy *c, const struct observation *o)
{
    const struct object *q = c->queue;
    /* With exhaust-on=delivery, the limit applies now, unless the message is a job or cannot leave. */
    bool applies_limit = q->settings[EXHAUST_ON] == ON_DELIVERY && c->content.job == 0 &&
                         (!may_lack_space(q->dead_letter_queue) && q->dead_letter_queue != q);
    /* A late extension renews a lease, and delivers nothing. */
    bool is_renewed = c->is_polled && line_is(model.line, "extend");
    REQUIRE(c->state == WAITING && (is_renewed || (!q->is_paused && model.now_ms >= c->ready_ms)),
            "Faithful", "message %u of %s was delivered while it had to wait", o->serial, q->name);
    REQUIRE(model.now_ms < latest_of(c, expiry_of(c)) || is_first_offer(c), "Faithful",
            "message %u of %s was delivered after its expiry", SERIAL(c), q->name);
    REQUIRE(!applies_limit || c->attempts_min < q->settings[MAX_DELIVERIES], "Honest",
            "message %u of %s was delivered beyond max-deliveries", SERIAL(c), q->name);
    c->is_for_active = q->settings[DISPATCH] == SINGLE_ACTIVE;
    undo_check_delivery(c);
    unsigned withdrawn = withdrawn_check_delivery(c);
    if (c->content.m->key != '\0')
        check_key(c, withdrawn);
    if (!is_renewed) {
        order_check_next(c, true);
        turn_check(c);
        rate_count_delivery(c->queue, c->content.m->key);
    }
    turn_take(c);
    c->assignment = ++model.assignments;
    c->lost_session = 0;
    set_state(c, IN_FLIGHT);
    for (struct copy *owed = model.owed; owed != NULL;
         owed = owed->next) /* A job in flight keeps its id, unless it is replaced. */
        owed->is_optional |= owed->queue == q && c->content.job != 0 &&
                             owed->content.job == c->content.job &&
                             !(owed->cause == PUBLISHED && owed->content.m->replaces);
    c->unseen++;
    c->attempts_max++;
    c->held_until_ms = c->held_at_most_ms = 0;
    if (is_renewed && c->was_taken_from[model.line->client]) {
        c->holder = model.line->client;
        c->held_at_most_ms = model.now_ms + 1000 * line_number(model.line, "delay", 0);
    }
    c->is_operator_work = false;
}

/* A resume repeats the messages that its session had, even if they leave it before they arrive. */
static bool
is_on_its_way(const struct copy *c, unsigned client)
{
    return c->unseen > 0 || (c->resumed_by == client && line_has(model.line, "resume"));
}

static void
see_delivery(struct copy *c, const struct observation *o)
{
    struct consumer *consumer = &model.consumers[o->client];
    bool is_polled = o->is_polled, is_repeated = c->unseen == 0;
    uint64_t held = 0, held_bytes = 0;
    REQUIRE(o->serial == SERIAL(c) &&
                (o->color[0] == '?' || strcmp(o->color, c->content.m->color) == 0),
            "Faithful", "message %u of %s was changed", SERIAL(c), c->queue->name);
    REQUIRE(o->route[0] == '\0' || c->content.last_step == NULL ||
                strcmp(o->route, route_of(c)) == 0,
            "Faithful", "message %u of %s has the routing key %s instead of %s", SERIAL(c),
            c->queue->name, o->route, route_of(c));
    REQUIRE(is_on_its_way(c, o->client), "Faithful", "message %u of %s was delivered twice",
            SERIAL(c), c->queue->name);
    REQUIRE(is_polled || consumer->color[0] == '\0' ||
                strcmp(consumer->color, c->content.m->color) == 0,
            "Faithful", "message %u of %s does not match the selector", SERIAL(c), c->queue->name);
    REQUIRE(o->is_leased || !c->must_be_leased, "Faithful",
            "message %u of %s is in flight beside an earlier one", SERIAL(c), c->queue->name);
    REQUIRE(consumer->overdue != c, "Faithful",
            "message %u of %s has returned to the channel on which it timed out", SERIAL(c),
            c->queue->name);
    if (!is_polled && c->unseen == 1 && c->since_ms >= consumer->started_ms) {
        REQUIRE(c->assignment > consumer->assignment, "Faithful",
                "message %u of %s has reached its consumer out of order", SERIAL(c),
                c->queue->name);
        consumer->assignment = c->assignment;
    }
    /* Only the delivery shows which channel an earlier ack timeout is closing. */
    if (consumer->by == BY_AMQP091)
        consumer->overdue_ms = MAX_OF(consumer->overdue_ms, c->overdue_ms);
    c->overdue_ms = 0;
    c->unseen -= !is_repeated;
    c->resumed_by = is_repeated ? 0 : c->resumed_by;
    if (c->state == GONE && c->queue->presettled > 0)
        c->queue->presettled--;
    c->was_taken_from[o->client] &= c->state != IN_FLIGHT && c->state != GONE;
    if (c->state != IN_FLIGHT)
        return;
    c->holder = o->client;
    c->delivered_ms = model.now_ms;
    c->is_polled = is_polled;
    c->held_until_ms = UNLIMITED;
    c->held_at_most_ms = is_repeated ? c->held_at_most_ms : 0;
    if (o->is_leased)
        c->held_until_ms =
            c->since_ms + (o->delay_ms != NEVER ? o->delay_ms : c->queue->settings[LEASE]);
    EACH_COPY (other, c->queue) {
        if (other->holder == o->client && other->unseen == 0) {
            held += other->held_until_ms == UNLIMITED && !other->is_polled;
            held_bytes += other->content.m->size;
        }
    }
    REQUIRE(held_bytes <= model.prefetch_max_bytes, "Live",
            "a consumer of %s leaves no memory for publishers", c->queue->name);
    /* A resumed session keeps its messages, including those that had not been sent. */
    REQUIRE(is_polled || is_repeated || c->since_ms < consumer->started_ms ||
                line_is(model.line, "credit") || consumer->queue != c->queue ||
                held <= consumer->prefetch,
            "Honest", "a consumer of %s has more messages than its prefetch", c->queue->name);
}

static void
see_settlement(struct copy *c, const struct observation *o)
{
    enum actor_type by = model.consumers[o->client].by;
    bool is_websocket = by == BY_LIBRARY || by == BY_BASE;
    bool is_late = o->settlement != SETTLE_ACK && c->holder != o->client;
    /* WebSocket refuses to reject a message of durability 0. */
    if (is_websocket && o->settlement == SETTLE_REJECT && c->content.is_volatile)
        return;
    /* Only an AMQP 0-9-1 commit includes other settlements than acks. Its refusal undoes them. */
    if (o->settlement != SETTLE_ACK && o->client == model.line->client && by == BY_AMQP091 &&
        strstr(model.result->text, "Nothing was sent or settled") != NULL)
        return;
    if (o->holds_queue)
        hold_see_request(c->queue, o->delay_ms);
    if (is_websocket && o->settlement != SETTLE_ACK &&
        (is_late || model.now_ms >= c->since_ms + c->queue->settings[ACK_TIMEOUT]))
        c->late = *o;
    if (is_late)
        return;
    c->settlements |= 1u << o->settlement;
    EACH_COPY (twin, c->queue)
        if (o->settlement == SETTLE_ACK && twin->id == c->id)
            twin->has_last_ack = twin == c;
    c->snooze_ms = o->delay_ms;
    c->holds_queue = o->holds_queue && model.has_trash; /* Version 1 ignores a hold. */
    c->queue->has_had_exclusion |= line_has(model.line, "elsewhere");
    c->was_refused |= line_has(model.line, "elsewhere");
    c->is_unordered |= c->was_refused;
    if (o->settlement != SETTLE_EXTEND)
        return;
    uint64_t end_ms = o->at_ms + o->delay_ms;
    c->held_at_most_ms = MAX_OF(c->held_at_most_ms, MAX_OF(c->held_until_ms, end_ms));
    c->held_until_ms = MIN_OF(c->held_until_ms, end_ms);
}

/* A WebSocket settlement names only the id. If its delivery has timed out, it applies to a new
 * assignment to the same consumer, which may not have been sent yet. */
static void
apply_late_settlement(struct copy *c)
{
    unsigned client = c->late.client;
    if (client == 0 || c->late.at_ms < model.line_ms ||
        model.now_ms > c->late.at_ms + ROUNDING_MS || c->state != IN_FLIGHT ||
        c->settlements > 1u << SETTLE_ACK || (c->holder != 0 && c->holder != client))
        return;
    c->holder = client;
    see_settlement(c, &c->late);
    c->late.client = 0;
    model.overtaken = model.overtaken == SERIAL(c) ? 0 : model.overtaken;
}

/* Returns true if the current line of the message's holder may have closed its channel. */
static bool
has_failed_request(const struct copy *c)
{
    return model.line->client == c->holder &&
           (model.result->status != RESULT_DONE || line_has(model.line, "ack"));
}

/* Returns true if the current line's transaction had the message's ack, and its target may have been
 * full or unavailable. */
static bool
may_await_target(const struct copy *c)
{
    const struct line *l = model.line;
    return l->by == BY_AMQP10 && l->client == c->holder && line_has(l, "transaction") &&
           !line_has(l, "rollback") && line_number(l, "ack", 0) == SERIAL(c) &&
           has_permission(object_named(l->words[1]), MAY_PUBLISH) &&
           script_message((unsigned)line_number(l, "first", 0))->result == PUBLISH_REJECTED;
}

/* A retry after a failed transaction, which has left its ack, has other rules. */
static bool
is_plain_retry(const struct copy *c)
{
    return HAS_SENT(c, SETTLE_FAIL) && !HAS_SENT(c, SETTLE_ACK) && !has_failed_request(c) &&
           model.now_ms < c->held_until_ms;
}

/* Returns true if an ack timeout may be closing the AMQP 0-9-1 channel that has the message. */
static bool
closes_channel(const struct copy *c, bool is_settled)
{
    struct consumer *consumer = &model.consumers[c->holder];
    if (consumer->by == BY_AMQP091 && (!is_settled || consumer->overdue == NULL) &&
        MAX_OF(c->held_until_ms, c->held_at_most_ms) == UNLIMITED &&
        model.now_ms >= c->since_ms + c->queue->settings[ACK_TIMEOUT]) {
        consumer->overdue_ms = model.now_ms;
        consumer->overdue = is_settled ? NULL : c;
    }
    return is_closing(consumer);
}

/* Returns true if only the current `consumer end` can have taken the message from its consumer. */
static bool
is_ended_by_operator(const struct copy *c)
{
    return line_is(model.line, "consumer end") && model.result->status == RESULT_DONE &&
           c->settlements == 0 && !c->is_polled && c->unseen == 0 &&
           model.now_ms < MIN_OF(c->held_until_ms, c->since_ms + c->queue->settings[ACK_TIMEOUT]) &&
           model.consumers[c->holder].timeouts == 0 && !is_closing(&model.consumers[c->holder]) &&
           strcmp(line_text(model.line, "--queue"), c->queue->name) == 0;
}

/* Returns true if the current `msg promote --force` may have ended the lease of the message. */
static bool
may_be_released(const struct copy *c)
{
    return (c->marks & TO_RELEASE) && model.result->count == 1 &&
           (c->unseen > 0 || (c->is_polled && model.consumers[c->holder].by != BY_AMQP091));
}

/* Returns true if nothing else can have ended it. */
static bool
is_released(const struct copy *c)
{
    return may_be_released(c) && (c->promises & TO_RELEASE) && c->settlements == 0 &&
           model.now_ms < c->held_until_ms && model.now_ms >= model.disrupted_until_ms;
}

/* Checks that the consumer or the lease has given up the message, and counts the attempt. */
static void
end_delivery(struct copy *c)
{
    const struct object *q = c->queue;
    struct consumer *consumer = &model.consumers[c->holder];
    bool is_settled = c->settlements & (1u << SETTLE_REJECT | 1u << SETTLE_FAIL |
                                        1u << SETTLE_RELEASE | 1u << SETTLE_SNOOZE);
    /* An active consumer that gives way after a timeout loses its other messages too. */
    bool is_timeout = closes_channel(c, is_settled) ||
                      model.now_ms >= c->since_ms + q->settings[ACK_TIMEOUT] ||
                      (q->settings[DISPATCH] == SINGLE_ACTIVE &&
                       model.now_ms < consumer->timeout_ms + ROUNDING_MS);
    REQUIRE(is_settled || is_timeout || has_failed_request(c) || model.now_ms >= c->held_until_ms ||
                model.now_ms < model.disrupted_until_ms || may_be_released(c),
            "Excused", "message %u of %s was taken from its consumer", SERIAL(c), q->name);
    if (c->unseen > 0 && model.now_ms >= c->since_ms + q->settings[ACK_TIMEOUT])
        c->overdue_ms = model.now_ms;
    c->was_taken_from[c->holder] = true;
    c->is_taken_by_operator = is_ended_by_operator(c);
    c->losses += !is_settled && !c->is_polled;
    c->attempts_max -= HAS_SENT(c, SETTLE_SNOOZE) || c->is_taken_by_operator || is_released(c) ||
                       (HAS_SENT(c, SETTLE_RELEASE) && !c->is_polled && consumer->by != BY_AMQP091);
    /* An earlier message of the key may spare a leased one. */
    if (is_plain_retry(c) && !is_timeout && !(c->is_polled && q->settings[KEY_MODE] == ORDERED) &&
        c->attempts_max == c->attempts_min + 1)
        c->attempts_min++;
    if (is_timeout && !is_settled && !c->is_polled && consumer->timeout_ms != model.now_ms) {
        consumer->timeouts++;
        /* With a small work budget, one timeout returns its messages in several steps. */
        if (c->is_for_active && consumer->queue == q && c->since_ms >= consumer->stalled_ms &&
            c->since_ms >= MAX_OF(consumer->started_ms, consumer->settled_ms)) {
            consumer->stalls++;
            consumer->stalled_ms = model.now_ms;
        }
        consumer->timeout_ms = model.now_ms;
    }
}

/* An ack timeout can end a delivery while a request for a delay is on its way. The ready time shows
 * which of them came first. A WebSocket request must then fail, or apply to the next assignment. */
static void
forget_overtaken_delay(struct copy *c, const struct observation *o)
{
    if (c->is_polled || model.now_ms < c->since_ms + c->queue->settings[ACK_TIMEOUT] ||
        MAX_OF(o->ready_ms, model.now_ms) >= model.now_ms + c->snooze_ms)
        return;
    if ((HAS_SENT(c, SETTLE_SNOOZE) || HAS_SENT(c, SETTLE_FAIL)) &&
        c->late.client == model.line->client && c->late.at_ms >= model.line_ms)
        model.overtaken = SERIAL(c);
    c->settlements &= ~(1u << SETTLE_SNOOZE | 1u << SETTLE_FAIL);
}

/* A released message is ready at once, and its release makes the queue delete nothing. */
static void
check_release(const struct copy *c)
{
    const struct object *q = c->queue;
    REQUIRE(c->ready_ms <= model.now_ms, "Live", "message %u of %s is not ready after its release",
            SERIAL(c), q->name);
    REQUIRE(q->exchange != NULL ||
                (model.now_ms < latest_of(c, expiry_of(c)) && !exceeds_length(q, true)),
            "Honest", "the release of message %u makes %s delete a message", SERIAL(c), q->name);
}

static void
see_return(struct copy *c, const struct observation *o)
{
    const uint64_t *settings = c->queue->settings;
    unsigned holder = c->holder;
    enum actor_type by = model.consumers[holder].by;
    bool has_default = by != BY_AMQP091 && !c->is_polled && !line_has(model.line, "elsewhere");
    uint64_t min_ms = model.now_ms, max_ms = min_ms + back_off_ms(c, c->attempts_max, true, true);
    if (model.now_ms < MAX_OF(c->held_until_ms, model.disrupted_until_ms) || c->settlements != 0 ||
        model.now_ms >= c->since_ms + settings[ACK_TIMEOUT] || line_is(model.line, "consumer end"))
        c->lost_session = 0; /* Something else than the end of its session may have returned it. */
    if (may_await_target(c)) /* That retry has a back-off of its own. */
        max_ms = MAX_OF(max_ms, model.now_ms + TARGET_WAIT_MS);
    forget_overtaken_delay(c, o);
    /* The observation shows whether the command or something else has returned a doubtful message. */
    if (MIN_OF(policies_ttl_of(c), c->content.expiration_ms) < UNLIMITED &&
        (is_ended_by_operator(c) ||
         (line_is(model.line, "consumer end") && o->expires_ms > latest_of(c, expiry_of(c)))))
        set_due_time(c, o->ready_ms);
    const bool was_released = is_released(c);
    end_delivery(c);
    bool has_failed = is_plain_retry(c) && model.now_ms < c->since_ms + settings[ACK_TIMEOUT];
    c->retries += has_failed && has_default;
    if (HAS_SENT(c, SETTLE_SNOOZE)) {
        set_due_time(c, min_ms = max_ms = model.now_ms + c->snooze_ms);
        if (c->holds_queue)
            hold_begin(c->queue, c->snooze_ms);
    } else if (is_plain_retry(c) && !c->is_polled) {
        REQUIRE(c->attempts_min < settings[MAX_DELIVERIES] || settings[EXHAUST_ON] == ON_DELIVERY,
                "Honest", "message %u of %s is retried beyond max-deliveries", SERIAL(c),
                c->queue->name);
        /* One immediate retry precedes the default back-off of AMQP 1.0. */
        unsigned failures = !has_default ? c->attempts_min
                                         : c->retries - (by == BY_AMQP10 &&
                                                         settings[RETRY_DELAY] == 0 && has_failed);
        min_ms += back_off_ms(c, failures, has_default && has_failed, false);
    }
    if (HAS_SENT(c, SETTLE_FAIL) && !c->is_polled && c->snooze_ms > 0) /* It has named a delay. */
        min_ms = max_ms = model.now_ms + c->snooze_ms;
    start_waiting(c, o, min_ms, max_ms);
    if (was_released)
        check_release(c);
    order_return(c, holder, has_failed);
    order_check_lost(c);
}

/* --- Failures: WHERE A FAILED MESSAGE GOES in holdfast-retries(7) --- */

enum fate { NOT_FAILED, KEPT, DELETED, SENT_TO_QUEUE };

static bool
may_be_exhausted(const struct copy *c)
{
    uint64_t limit = c->queue->settings[MAX_DELIVERIES];
    return limit == AUTO ? c->attempts_max >= AUTO_FAILURES || c->losses >= AUTO_LOSSES
                         : c->attempts_max >= limit;
}

static enum fate
fate_of(struct copy *c)
{
    const struct object *q = c->queue;
    bool is_rejected = HAS_SENT(c, SETTLE_REJECT);
    uint64_t limit = q->settings[MAX_DELIVERIES],
             action = q->settings[is_rejected ? ON_REJECT : ON_EXHAUSTED];
    if (c->state == IN_FLIGHT)
        end_delivery(c);
    if (!is_rejected && !may_be_exhausted(c))
        return NOT_FAILED;
    if (action == DISCARD || c->content.is_volatile)
        return DELETED;
    if (q->dead_letter_queue != NULL && q->dead_letter_queue != q)
        return SENT_TO_QUEUE;
    if (action == AUTO && q->is_declared && q->exchange == NULL && !q->has_lost_destination &&
        (is_rejected || (q->has_delivery_limit && limit < UNLIMITED)))
        return DELETED;
    return KEPT;
}

/* Neither a length limit nor a time to live of 0 removes a message that a consumer could take. */
static void
check_trim(const struct copy *c, uint64_t since_ms)
{
    REQUIRE(!has_ready_consumer(c, since_ms), "Excused",
            "%s has dropped message %u although a consumer was ready", c->queue->name, SERIAL(c));
}

static bool
may_be_dropped(const struct copy *c)
{
    struct object *q = c->queue;
    if (c->state != WAITING || c->ready_ms > model.now_ms ||
        q->settings[ON_OVERFLOW] != DROP_HEAD || !exceeds_length(q, false))
        return false;
    check_trim(c, UNLIMITED);
    REQUIRE(!c->is_taken_by_operator || c->since_ms < model.line_ms || q->exchange != NULL ||
                !line_is(model.line, "consumer end") || line_has(model.line, "--force") ||
                q->has_had_delays,
            "Honest", "consumer end has made %s drop message %u", q->name, SERIAL(c));
    order_check_next(c, false);
    EACH_COPY (other, q) /* A delay that has ended since then explains the surplus. */
        if (other->state == WAITING && !other->is_operator_work &&
            other->ready_ms > other->since_ms && other->ready_ms <= model.now_ms &&
            other->ready_ms >= q->operator_ms)
            q->operator_ms = 0;
    REQUIRE(q->operator_ms == 0, "Honest", "an operator's work has displaced message %u of %s",
            SERIAL(c), q->name);
    return true;
}

static void
check_expiry(struct copy *c, uint64_t end_ms)
{
    const struct object *q = c->queue;
    REQUIRE(model.now_ms >= end_ms, "Excused", "message %u of %s has expired early", SERIAL(c),
            q->name);
    if (c->state == IN_FLIGHT && model.now_ms < MIN_OF(retention_end_of(c), own_ttl_end_of(c)))
        end_delivery(c);
    /* A release gives the attempt back, but does not restart the wait. */
    if (c->state == WAITING && policies_ttl_of(c) == 0 && model.now_ms == c->since_ms &&
        c->attempts_max == 0 && c->due_ms == model.now_ms && c->delivered_ms < c->due_ms &&
        model.now_ms < MIN_OF(retention_end_of(c), own_ttl_end_of(c)))
        check_trim(c, c->since_ms);
    REQUIRE(c->state != WAITING || c->cause != MOVED || !c->is_operator_work ||
                q->settings[MESSAGE_TTL] > 0 || q->exchange != NULL || q->operator_ms == 0,
            "Honest", "an operator's work has put message %u into %s, which deleted it at once",
            SERIAL(c), q->name);
}

/* The dead letters of two queues are never twins, because each must return to its own source. In its
 * own queue, a waiting message cannot give way to a dead letter. If source is not NULL, the twin must
 * be a dead letter of that queue. */
static bool
has_twin(const struct object *q, const struct copy *c, const struct object *source)
{
    for (const struct copy *other = q != NULL ? q->copies : NULL; other != NULL;
         other = other->next)
        if (other != c && other->first_id == c->first_id &&
            (source == NULL || other->source == source) &&
            (q != c->queue || c->state != WAITING || other->state != DEAD) &&
            (q != c->queue || other->source == c->source || !other->source || !c->source))
            return true;
    return false;
}

static void
see_death(struct copy *c, const struct observation *o)
{
    struct object *q = c->queue;
    if (o->death == DIED_REJECTED || o->death == DIED_EXHAUSTED) {
        enum fate fate = fate_of(c);
        /* Ids are unique within a queue, so a second copy of a topic's message may stay too. */
        REQUIRE(fate == KEPT ||
                    (fate == SENT_TO_QUEUE && (may_lack_space(q->dead_letter_queue) ||
                                               has_twin(q->dead_letter_queue, c, NULL))),
                "Honest", "message %u has become a dead letter of %s against its settings",
                SERIAL(c), q->name);
    } else if (o->death == DIED_EXPIRED) {
        check_expiry(c, q->exchange != NULL ? ttl_end_of(c) : UNLIMITED);
    } else {
        REQUIRE(o->death == DIED_BY_OPERATOR ? (c->marks & TO_KILL) != 0
                                             : o->death == DIED_DROPPED && may_be_dropped(c),
                "Excused", "message %u has become a dead letter of %s without a reason", SERIAL(c),
                q->name);
    }
    /* A cycle through an ordinary topic ends when the message dies in a queue for the second time. */
    c->is_forwarded = o->death == DIED_REJECTED ||
                      (o->death != DIED_BY_OPERATOR && !(c->content.died_in & q->bit));
    c->content.died_in = o->death == DIED_REJECTED ? 0 : c->content.died_in | q->bit;
    c->death = o->death;
    c->marks = commands_mark_dead_letter(q);
    question_see_death(c);
    set_state(c, DEAD);
}

static void
see_revival(struct copy *c, const struct observation *o)
{
    REQUIRE(c->marks & TO_REDRIVE, "Faithful", "message %u of %s was redriven without a reason",
            SERIAL(c), c->queue->name);
    commands_check_expiry(c->queue, c->queue, c);
    c->queue->used_ms = MAX_OF(c->queue->used_ms, model.now_ms);
    unlink_copy(c);
    c->state = WAITING;
    c->marks = c->source != NULL && c->source->tasks[DO_REDRIVE].is_running ? TO_REDRIVE : 0;
    c->goes_first = false;
    append(c);
    /* A queue that holds a message for another one goes on holding it. */
    bool is_stopped = c->is_expiration_stopped;
    restart(c, 0);
    c->is_expiration_stopped = is_stopped;
    c->ttl_end_ms = is_stopped ? UNLIMITED : c->ttl_end_ms;
    order_enter(c, model.now_ms);
    start_waiting(c, o, model.now_ms, model.now_ms);
}

/* --- Departures --- */

/* Returns the queue to which a running redrive or move takes the message, or NULL. */
static struct object *
target_of(const struct copy *c, enum mark mark)
{
    if (mark == TO_RETURN)
        return c->state == WAITING && commands_may_return(c) ? origin_of_copy(c) : NULL;
    struct object *other = mark == TO_MOVE ? c->queue->tasks[DO_MOVE].other : NULL;
    if (c->state != WAITING || !(c->marks & mark))
        return NULL;
    return other != NULL ? other : c->source;
}

static void
pass_on(struct copy *c, const struct observation *o)
{
    struct object *q = c->queue, *target = target_of(c, TO_REDRIVE);
    bool is_redrive = target != NULL && strcmp(target->name, o->target) == 0;
    if (!is_redrive)
        target = target_of(c, TO_RETURN);
    bool is_move = target == NULL || strcmp(target->name, o->target) != 0;
    if (is_move)
        target = target_of(c, TO_MOVE);
    if (c->state == DEAD && keep_successor(c))
        return;
    if (c->state == DEAD) {
        REQUIRE(c->is_forwarded && may_forward(c), "Owed",
                "%s has forwarded message %u to no queue", q->name, SERIAL(c));
        publish_successor(c, o->forwarding);
    } else if (target != NULL && o->death == DIED_OTHERWISE) {
        commands_check_expiry(q, target, c);
        target->used_ms = MAX_OF(target->used_ms, model.now_ms);
        /* If a move and a return have the same target, either can have taken the message. */
        struct task *task = &q->tasks[is_move ? DO_MOVE : DO_RETURN];
        task->count += !is_redrive && (is_move || target_of(c, TO_MOVE) != target);
        REQUIRE(task->count_max == 0 || task->count <= task->count_max, "Honest",
                "a move or return from %s has exceeded its count", q->name);
        struct copy *moved = owe(target, &c->content, MOVED);
        moved->moved_from = c;
        moved->first_id = c->first_id;
        moved->due_ms = target == c->source || target == origin_of_copy(c) ? 0 : c->ready_ms;
    } else {
        REQUIRE(q->dead_letter_queue != NULL &&
                    ((c->marks & TO_KILL) || fate_of(c) == SENT_TO_QUEUE),
                "Excused", "message %u has left %s for another queue without a reason", SERIAL(c),
                q->name);
        struct copy *dead = owe(q->dead_letter_queue, &c->content, DEAD_LETTERED);
        bool keeps_retention = q->settings[EXHAUST_ON] == ON_DELIVERY &&
                               q->settings[KEY_MODE] != ORDERED && q->name[0] != 's';
        dead->moved_from = c;
        dead->first_id = c->first_id;
        dead->source = q;
        dead->marks = commands_mark_dead_letter(q);
        dead->retention_from_ms =
            keeps_retention ? MIN_OF(c->is_direct ? c->due_ms : c->retention_from_ms, model.now_ms)
                            : model.now_ms;
    }
}

static void
see_ack(struct copy *c, const struct observation *o)
{
    const struct line *l = model.line;
    /* The server learns of a consumer's end later than its client reports it. */
    bool has_ended = c->queue->presettled_end_ms >= model.line_ms, is_presettled = has_ended;
    EACH_IN (consumer, model.consumers) {
        if (consumer->queue == c->queue && consumer->is_presettled) {
            is_presettled = true;
            consumer->settled_ms = model.now_ms;
        }
    }
    if (is_presettled && c->state == WAITING && !HAS_SENT(c, SETTLE_ACK)) {
        see_assignment(c, o);
        c->queue->presettled += !has_ended;
        return;
    }
    if (c->state == WAITING)
        turn_take(c);
    c->unseen += is_presettled && c->state == WAITING; /* It may have gone either way. */
    c->assignment = c->state == WAITING ? ++model.assignments : c->assignment;
    /* An ack from before a restore applies to a new delivery that is on its way to the same client. */
    bool has_old_ack = c->unseen > 0 && c->old_ack_ms != 0 && c->old_ack_ms >= model.line_ms;
    REQUIRE(HAS_SENT(c, SETTLE_ACK) || has_old_ack, "Excused",
            "message %u of %s was acknowledged by nobody", SERIAL(c), c->queue->name);
    if (line_number(l, "ack", 0) != SERIAL(c) || c->holder != l->client)
        return;
    /* Outside a transaction, only a publish that closes its AMQP 0-9-1 channel stops the ack. */
    const struct object *target = object_named(l->words[1]);
    bool stops_ack = line_has(l, "transaction") || l->by == BY_LIBRARY ||
                     (l->by == BY_AMQP091 && (!has_permission(target, MAY_PUBLISH) ||
                                              (script_is_topic(target->name) && !target->exists)));
    REQUIRE(!stops_ack ||
                script_message((unsigned)line_number(l, "first", 0))->result != PUBLISH_REJECTED,
            "Owed", "the ack of message %u took effect although the publish before it failed",
            SERIAL(c));
}

/* A commit must not succeed after another consumer may have processed its delivery. */
static void
see_confirmed_ack(const struct copy *c, const struct observation *o)
{
    REQUIRE(c == NULL || !c->has_last_ack || (o->is_unconfirmed && c->death == DIED_BY_OPERATOR),
            "Honest", "message %u is in %s after a confirmed ack", o->serial, o->queue);
    for (c = model.gone; c != NULL && (c->id != o->id || strcmp(c->queue->name, o->queue) != 0);)
        c = c->next;
    /* A late ack applies to a new delivery that is on its way to the same client. */
    REQUIRE(c == NULL || !c->was_taken_from[o->client] || c->unseen > 0 ||
                model.line->client != o->client || line_number(model.line, "ack", 0) != o->serial ||
                !line_has(model.line, "transaction"),
            "Faithful", "a transaction has committed after its delivery of message %u had ended",
            o->serial);
}

/* A copy from an archive replaces the dead letter with its id, and must be the next arrival. */
static bool
await_replacement(const struct copy *c)
{
    bool is_first = c->queue->replaced_id == 0;
    c->queue->replaced_id = c->first_id;
    return is_first && c->state == DEAD;
}

/* Returns true if the current line or a pending purge may have deleted the message. */
static bool
count_deletion(const struct copy *c)
{
    /* commands_end() checks the deletions of a client's purge that has not succeeded. */
    bool has_run = model.result->status == RESULT_DONE || line_is(model.line, "purge");
    bool by_line = (c->marks & TO_DELETE) || publish_replaces(c) ||
                   (has_run && !line_has(model.line, "--dry-run") && commands_delete(c));
    bool is_restarted = model.leader_ms >= c->queue->purged_ms;
    bool by_earlier = c->state != DEAD && may_be_purging(c->queue) &&
                      (c->cause != PUBLISHED || c->number <= c->queue->purged_copy || is_restarted);
    /* A purge with a count takes the lowest ids, which show the age only within one cluster. */
    EACH_COPY (older, c->queue)
        if (!by_earlier && !model.has_migrated && line_has(model.line, "--count") &&
            c->cause == PUBLISHED && older->cause == PUBLISHED && older->number < c->number &&
            older->since_ms < model.line_ms &&
            (!is_answer(model.line) || question_is_certain_of(older)))
            older->promises |= older->marks & TO_DELETE;
    model.deleted_min += !by_earlier;
    model.deleted_max += by_line;
    bool is_final = by_line && !commands_purge_to_trash();
    trash_owe(c, (is_final ? BIT_OF(BIN_NONE) : 0) |
                     (by_earlier || !is_final ? BIT_OF(BIN_PURGED) : 0));
    return by_line || by_earlier;
}

/* An ack timeout or the end of a blocked AMQP 0-9-1 connection can come before the server has read a
 * rejection. So can the end of the channel, if the server refuses an earlier rejection of the line.
 * The message is then discarded only if it is exhausted. A cancel, which leaves the channel open, is
 * no such end. */
static bool
may_be_discarded(struct copy *c)
{
    if (fate_of(c) == DELETED)
        return true;
    bool is_overdue = model.now_ms >= c->since_ms + c->queue->settings[ACK_TIMEOUT];
    bool is_refused = line_is(model.line, "reject") && has_failed_request(c);
    bool has_ended = model.now_ms >= c->held_until_ms && c->held_at_most_ms != UNLIMITED;
    bool has_closed = model.consumers[c->holder].by == BY_AMQP091 && (is_refused || has_ended);
    if (c->state != IN_FLIGHT || !HAS_SENT(c, SETTLE_REJECT) || !(is_overdue || has_closed))
        return false;
    c->settlements &= ~(1u << SETTLE_REJECT);
    return fate_of(c) == DELETED;
}

/* Returns the causes with which a message that was discarded for a valid reason may enter the trash. */
static unsigned
discard_causes(const struct copy *c)
{
    bool may_overflow = c->state == WAITING && c->queue->settings[ON_OVERFLOW] == DROP_HEAD;
    return (HAS_SENT(c, SETTLE_REJECT) ? BIT_OF(BIN_REJECTED) : 0) |
           (may_be_exhausted(c) ? BIT_OF(BIN_EXHAUSTED) : 0) |
           (may_overflow ? BIT_OF(BIN_OVERFLOWED) : 0);
}

static void
see_departure(struct copy *c, const struct observation *o)
{
    const struct object *q = c->queue;
    bool is_excused = true;
    if (o->removal == LEFT_DELETED)
        withdrawn_add(c);
    if (o->removal == LEFT_ACKED)
        see_ack(c, o);
    else if (o->removal == LEFT_MOVED)
        pass_on(c, o);
    else if (o->removal == LEFT_EXPIRED)
        check_expiry(c, deletion_time_of(c));
    else if (o->removal == LEFT_DELETED)
        is_excused = count_deletion(c);
    else if (o->removal == LEFT_DISCARDED)
        is_excused = may_be_discarded(c) ||
                     ((q->exchange == NULL || c->content.is_volatile) && may_be_dropped(c));
    else if (o->removal == LEFT_UNROUTABLE)
        is_excused = is_unroutable_drop(c, false);
    else if (o->removal == LEFT_MERGED)
        is_excused = has_twin(q, c, NULL) || has_twin(target_of(c, TO_REDRIVE), c, NULL) ||
                     has_twin(target_of(c, TO_MOVE), c, NULL) ||
                     has_twin(target_of(c, TO_RETURN), c, NULL) ||
                     has_twin(q->dead_letter_queue, c, q) || await_replacement(c);
    else
        is_excused = c->content.is_volatile && model.leader_ms >= model.line_ms;
    REQUIRE(is_excused, "Excused", "message %u has left %s without a reason (removal %d)",
            SERIAL(c), q->name, o->removal);
    trash_owe(c, o->removal == LEFT_DISCARDED    ? discard_causes(c)
                 : o->removal == LEFT_EXPIRED    ? BIT_OF(BIN_EXPIRED)
                 : o->removal == LEFT_UNROUTABLE ? BIT_OF(BIN_UNROUTABLE)
                                                 : 0);
    EACH_COPY (twin, q) /* The model does not know which of two restored copies has stayed. */
        if (o->removal == LEFT_MERGED && twin->first_id == c->first_id &&
            line_is(model.line, "restore"))
            twin->attempts_max = MAX_OF(twin->attempts_max, c->attempts_max);
    remove_copy(c);
}

/* A client knows only the id, which a paged-out copy can share with the one that it has received. */
static unsigned
client_rank_of(const struct copy *c, const struct observation *o)
{
    return 4u * (o->type == SAW_DELIVERY && c->unseen > 0) + 2u * (c->state == IN_FLIGHT) +
           c->was_taken_from[o->client];
}

static bool
has_moved_from(const struct copy *c, const struct copy *old)
{
    while (c != NULL && c != old)
        c = c->moved_from;
    return c != NULL;
}

static bool
has_moved_on(const struct copy *old)
{
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            if (c->first_id == old->first_id && has_moved_from(c, old))
                return true;
    return false;
}

/* After a confirmed SQS delete, one of the copies that had this id in q must be in no queue. */
static void
check_deleted(const struct object *q, const struct observation *o)
{
    bool has_moved = false, has_ended = false;
    for (const struct copy *old = model.gone; old != NULL; old = old->next)
        if (old->id == o->id && old->queue == q)
            *(has_moved_on(old) ? &has_moved : &has_ended) = true;
    REQUIRE(has_ended || !has_moved, "Honest",
            "message %u of %s is in another queue after a confirmed delete", o->serial, q->name);
}

/* Returns true if o concerns a receipt handle or an AMQP 0-9-1 delivery tag for another copy than c,
 * which had the same id and has left c's queue. */
static bool
is_for_other_copy(const struct copy *c, const struct observation *o)
{
    if ((o->type != SAW_SETTLEMENT && o->type != SAW_CONFIRMED_ACK) || c->holder == o->client ||
        c->was_taken_from[o->client])
        return false;
    bool is_tag = model.consumers[o->client].by == BY_AMQP091;
    for (const struct copy *old = model.gone; old != NULL; old = old->next)
        if (old->id == o->id && old->queue == c->queue && !has_moved_from(c, old) &&
            (is_tag || (old->is_polled && old->was_taken_from[o->client])))
            return true;
    return false;
}

static struct copy *
find_copy(const struct object *q, const struct observation *o)
{
    struct copy *found = NULL;
    EACH_COPY (c, q) {
        if (c->number == o->copy) {
            c->id = o->id;
            return c;
        }
        if (o->copy == 0 && c->id == o->id &&
            (found == NULL || client_rank_of(c, o) > client_rank_of(found, o)))
            found = c;
    }
    for (struct copy *c = model.gone;
         c != NULL && o->type == SAW_DELIVERY && (found == NULL || found->unseen == 0); c = c->next)
        if (c->id == o->id && c->queue == q && is_on_its_way(c, o->client))
            found = c;
    if (found == NULL || !is_for_other_copy(found, o))
        return found;
    if (o->type == SAW_SETTLEMENT && o->settlement == SETTLE_ACK && found->cause == MOVED &&
        found->moved_from == NULL && model.consumers[o->client].queue == q)
        found->old_ack_ms = model.now_ms;
    return NULL;
}

void
messages_observe(struct object *q, const struct observation *o)
{
    static void (*const rules[OBSERVATION_TYPES])(struct copy *, const struct observation *) = {
        [SAW_ASSIGNMENT] = see_assignment, [SAW_RETURN] = see_return,
        [SAW_RESCHEDULE] = see_reschedule, [SAW_DEATH] = see_death,
        [SAW_REVIVAL] = see_revival,       [SAW_DEPARTURE] = see_departure,
        [SAW_DELIVERY] = see_delivery,     [SAW_SETTLEMENT] = see_settlement};
    if (o->type == SAW_ARRIVAL) {
        see_arrival(q, o);
        return;
    }
    struct copy *c = find_copy(q, o);
    if (o->type == SAW_CONFIRMED_ACK && model.line->by == BY_SQS &&
        model.line->client == o->client && !model.is_restored)
        check_deleted(q, o);
    if (o->type == SAW_CONFIRMED_ACK)
        see_confirmed_ack(c, o);
    else if (o->type != SAW_SETTLEMENT)
        REQUIRE(c != NULL, "Faithful", "%s does not have message %u", q->name, o->serial);
    if (o->type == SAW_RETURN || o->type == SAW_DEATH || o->type == SAW_DEPARTURE) {
        apply_late_settlement(c);
        if (c->state == IN_FLIGHT && !c->is_polled)
            model.consumers[c->holder].freed_ms = model.now_ms;
    }
    /* If a rejected message returns or is exhausted, its delivery needs another reason to end. */
    if (o->type == SAW_RETURN || (o->death == DIED_EXHAUSTED && c != NULL))
        c->settlements &= ~(1u << SETTLE_REJECT);
    if (c != NULL && rules[o->type] != NULL)
        rules[o->type](c, o);
}
