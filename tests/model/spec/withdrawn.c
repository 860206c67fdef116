/* Judges the jobs that were replaced or cancelled in flight. See "Withdrawn jobs" in
 * holdfast-protocol(7). Such a job certainly counts as running until one time, and possibly until a
 * later one. */
#include "tests/model/spec/state.h"

#define PLAIN_WAIT_MS 30000

#define EACH_WITHDRAWN(w, q)                                                                       \
    for (struct withdrawn *w = withdrawn; w < withdrawn + withdrawn_count; w++)                    \
        if ((q) == NULL || w->queue == (q))

static struct withdrawn {
    const struct copy *copy;
    struct object *queue; /* NULL after its deletion. */
    unsigned holder;      /* 0 until the delivery has reached a client. */
    bool is_leased, is_plain;
    uint64_t assigned_ms, delivered_ms;
    uint64_t certain_ms, possible_ms;
    uint64_t lost_ms; /* The time at which its holder's connection has ended, or 0. */
    uint64_t leap_ms; /* The first observation after its latest end, if in a `wait`, or 0. */
} withdrawn[SERIAL_MAX];
static unsigned withdrawn_count;

static bool
is_websocket(unsigned client)
{
    return model.consumers[client].by == BY_BASE || model.consumers[client].by == BY_LIBRARY;
}

static bool
is_plain(unsigned client)
{
    return model.consumers[client].by == BY_BASE ||
           (model.consumers[client].by == BY_LIBRARY && !client_settles_withdrawn(client));
}

void
withdrawn_add(const struct copy *c)
{
    const struct line *l = model.line;
    if (c->state != IN_FLIGHT || c->content.job == 0 || c->source != NULL ||
        !(line_is(l, "job cancel") ||
          (c->marks & TO_DELETE && l->by != BY_OPERATOR && !line_is(l, "purge"))))
        return;
    model.has_withdrawn_job = true;
    if (!model.tracks_withdrawn_jobs)
        return;
    REQUIRE(withdrawn_count < COUNT_OF(withdrawn), "Script", "it withdraws too many jobs");
    struct withdrawn *w = &withdrawn[withdrawn_count++];
    uint64_t held_at_most_ms = MAX_OF(c->held_until_ms, c->held_at_most_ms);
    *w = (struct withdrawn){c,
                            c->queue,
                            c->holder,
                            .assigned_ms = c->since_ms,
                            .delivered_ms = MAX_OF(c->since_ms, c->delivered_ms),
                            .possible_ms = UNLIMITED};
    if (c->holder == 0 || c->unseen > 0) {
        w->holder = 0;
        return;
    }
    w->is_leased = c->is_polled && model.consumers[c->holder].by != BY_AMQP091;
    w->is_plain = !c->is_polled && is_plain(c->holder);
    if (c->settlements == 0 && c->late.client == 0 && !may_be_purging(c->queue))
        w->certain_ms =
            MIN_OF(c->held_until_ms, w->is_plain ? model.now_ms + PLAIN_WAIT_MS : UNLIMITED);
    if (w->is_leased)
        w->possible_ms = held_at_most_ms;
    else if (held_at_most_ms != UNLIMITED)
        w->lost_ms = model.now_ms;
    else if (w->is_plain &&
             model.now_ms >= MAX_OF(model.disrupted_until_ms, model.leader_ms + GRACE_MS))
        w->possible_ms = model.now_ms + PLAIN_WAIT_MS;
}

/* Returns the time by which the job has certainly ended. */
static uint64_t
latest_end_of(const struct withdrawn *w)
{
    const uint64_t *settings = w->queue->settings;
    uint64_t end_ms = w->possible_ms;
    if (w->holder != 0 && !w->is_leased)
        end_ms =
            MIN_OF(end_ms, MAX_OF(MAX_OF(w->delivered_ms, model.leader_ms) + settings[ACK_TIMEOUT],
                                  model.request_ms));
    if (w->lost_ms != 0)
        end_ms =
            MIN_OF(end_ms, MAX_OF(MAX_OF(w->lost_ms, model.leader_ms) + settings[SESSION_TIMEOUT],
                                  model.request_ms));
    return end_ms + GRACE_MS;
}

/* Lowers the certain ends to those that the present settings and events permit. */
static void
update_certain_ends(void)
{
    EACH_WITHDRAWN(w, NULL)
    {
        if (w->certain_ms <= model.now_ms || w->queue == NULL)
            continue;
        const struct consumer *consumer = &model.consumers[w->holder];
        const uint64_t *settings = w->queue->settings;
        bool may_give_way =
            settings[DISPATCH] == SINGLE_ACTIVE && settings[ACK_TIMEOUT] != UNLIMITED;
        if (!w->is_leased)
            w->certain_ms = MIN_OF(w->certain_ms, w->assigned_ms + settings[ACK_TIMEOUT]);
        if (model.now_ms < model.disrupted_until_ms ||
            (!w->is_leased && (may_give_way || may_have_closed(consumer))))
            w->certain_ms = 0;
    }
}

void
withdrawn_begin_line(const struct line *l)
{
    update_certain_ends();
    EACH_WITHDRAWN(w, NULL)
    {
        if (w->queue == NULL)
            continue;
        if (line_is(l, "consume") && line_has(l, "resume") && l->client == w->holder)
            w->lost_ms = 0;
        if (!line_is(l, "msg promote") || line_has(l, "--all") ||
            w->queue != object_named(line_text(l, "--queue")))
            continue;
        const struct copy *successor = pending_job(w->queue, w->copy->content.job);
        if (successor == NULL || !commands_select(successor))
            continue;
        w->certain_ms = 0;
        if (model.result->status == RESULT_DONE && model.result->count > 0)
            w->possible_ms = MIN_OF(w->possible_ms, model.now_ms + REPLY_MS);
    }
}

static void
see_settlement(struct withdrawn *w, const struct observation *o)
{
    bool is_extension = o->settlement == SETTLE_EXTEND;
    w->certain_ms = MIN_OF(w->certain_ms, o->at_ms + (is_extension ? o->delay_ms : 0));
    if (is_extension && w->is_leased)
        w->possible_ms = MAX_OF(w->possible_ms, o->at_ms + o->delay_ms + REPLY_MS);
    /* An AMQP settlement can be part of a failed transaction, and a handle can be an old one. */
    else if (!line_has(model.line, "ack") && model.result->status != RESULT_UNKNOWN &&
             model.now_ms >= model.disrupted_until_ms && !w->is_leased &&
             !w->copy->was_taken_from[o->client] &&
             (model.result->status == RESULT_DONE || is_websocket(o->client)))
        w->possible_ms = MIN_OF(w->possible_ms, o->at_ms);
}

void
withdrawn_observe(const struct observation *o)
{
    update_certain_ends();
    EACH_WITHDRAWN(w, NULL)
    {
        if (w->queue == NULL)
            continue;
        if (w->leap_ms == 0 && model.now_ms >= latest_end_of(w) && line_is(model.line, "wait") &&
            latest_end_of(w) > model.request_ms)
            w->leap_ms = model.now_ms;
        bool is_own =
            o->id == w->copy->id && o->queue[0] != '\0' && object_named(o->queue) == w->queue;
        if (o->type == SAW_DELETION && object_named(o->queue) == w->queue) {
            w->queue = NULL;
        } else if (o->type == SAW_CONSUMER_END && o->client == w->holder && !w->is_leased) {
            bool is_saved = line_is(model.line, "drop") && is_websocket(o->client) && !w->is_plain;
            w->certain_ms = MIN_OF(w->certain_ms,
                                   o->at_ms + (is_saved ? w->queue->settings[SESSION_TIMEOUT] : 0));
            w->lost_ms = o->remaining > 0 ? w->lost_ms : o->at_ms;
        } else if (o->type == SAW_DELIVERY && is_own && w->holder == 0) {
            w->holder = o->client;
            w->is_leased = o->is_leased;
            w->delivered_ms = o->at_ms;
            if (o->is_leased)
                w->possible_ms =
                    o->at_ms + (o->delay_ms != NEVER ? o->delay_ms : w->queue->settings[LEASE]);
        } else if (o->type == SAW_SETTLEMENT && is_own && o->client == w->holder) {
            see_settlement(w, o);
        }
    }
}

static bool
has_key_of(const struct withdrawn *w, const struct copy *c)
{
    return c->content.m->key != '\0' && w->copy->content.m->key == c->content.m->key;
}

static bool
has_job_id_of(const struct withdrawn *w, const struct copy *c)
{
    return c->source == NULL && w->copy->content.job == c->content.job;
}

unsigned
withdrawn_check_delivery(const struct copy *c)
{
    unsigned of_key = 0;
    EACH_WITHDRAWN(w, c->queue)
    {
        if (model.now_ms >= w->certain_ms)
            continue;
        REQUIRE(!has_job_id_of(w, c), "Faithful",
                "message %u of %s has started while the withdrawn job %u was running",
                c->content.m->serial, c->queue->name, w->copy->content.m->serial);
        of_key += has_key_of(w, c);
    }
    REQUIRE(of_key == 0 || c->queue->settings[KEY_MODE] != ORDERED, "Faithful",
            "message %u of %s has overtaken a withdrawn job of its key", c->content.m->serial,
            c->queue->name);
    return of_key;
}

/* After a leap in time, other timers can run before the one that ends the job. */
bool
withdrawn_may_block(const struct copy *c, bool by_key)
{
    EACH_WITHDRAWN(w, c->queue)
    if ((model.now_ms < latest_end_of(w) || model.now_ms == w->leap_ms) &&
        (has_job_id_of(w, c) || (by_key && has_key_of(w, c))))
        return true;
    return false;
}

unsigned
withdrawn_held_by(const struct consumer *consumer)
{
    unsigned count = 0;
    EACH_WITHDRAWN(w, consumer->queue)
    count += !w->is_plain && !w->is_leased && model.now_ms < latest_end_of(w) &&
             (w->holder == 0 || &model.consumers[w->holder] == consumer);
    return count;
}

uint64_t
withdrawn_end_of(const struct object *q, bool is_leased)
{
    uint64_t end_ms = 0;
    EACH_WITHDRAWN(w, q)
    if (w->is_leased || !is_leased)
        end_ms = MAX_OF(end_ms, latest_end_of(w));
    return end_ms;
}

const struct copy *
withdrawn_running(unsigned choice, unsigned *ret_holder)
{
    for (unsigned i = 0; i < withdrawn_count; i++) {
        const struct withdrawn *w = &withdrawn[(choice + i) % withdrawn_count];
        *ret_holder = w->holder;
        if (w->queue != NULL && model.now_ms < w->certain_ms)
            return w->copy;
    }
    return NULL;
}
