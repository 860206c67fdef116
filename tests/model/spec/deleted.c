/* Follows what the trash keeps besides the messages of a queue: the messages that are sent to a deleted
 * queue, and the lag of a purged or deleted subscription (docs/operations/trash.md).
 *
 * Many commands can end such a promise. The model therefore demands it only while nothing else than
 * publishes, waits and failovers has happened since the removal, and later only permits it. */
#include "tests/model/spec/state.h"

#include <stdlib.h>
#include <string.h>

#define PROMISE_MS UINT64_C(86400000) /* No archive and no bin ends earlier. */

/* A binding that a deleted queue had. If `from` is NULL, it stands for the queue's name. */
struct lost_route {
    struct lost_route *next;
    struct binding binding;
    uint64_t line_ms;
    bool is_promised;
};

static struct lost_route *routes;
static bool has_new_promise; /* True if the current line has removed something. */

static bool
has_space(void)
{
    return !model.has_shortage && !model.has_memory_limit;
}

/* --- Removals --- */

void
deleted_keep_lag(struct archived *a, const struct binding *b, bool is_certain)
{
    if (!model.has_bin_notes || a->topic != b->from)
        return;
    a->trashed |= a->allowed & b->to->bit;
    if (is_certain && has_space() && !script_is_subscriber(b->to->name) && !b->is_paused &&
        !b->was_resumed && b->from->settings[ARCHIVE_MAX_BYTES] >= UINT32_MAX)
        a->promised |= a->owed & b->to->bit;
    has_new_promise = true;
}

static void
add_route(struct binding binding, bool is_promised)
{
    struct lost_route *route = malloc(sizeof *route);
    *route = (struct lost_route){routes, binding, model.line_ms, is_promised};
    routes = route;
}

void
deleted_see_deletion(struct object *q)
{
    bool is_promised = !line_is(model.line, "publish") && !line_is(model.line, "create") &&
                       has_space() && q->may_end && q->exclusive_to == 0 && !q->is_auto_delete &&
                       !q->is_copy && q->owner == NULL && q->settings[X_EXPIRES] >= UNLIMITED;
    if (!model.has_bin_notes || script_is_topic(q->name))
        return;
    add_route((struct binding){.to = q}, is_promised);
    EACH_IN (b, model.bindings) {
        if (b->to == q)
            add_route(*b, is_promised && !b->is_paused && !b->was_resumed &&
                              !script_is_subscriber(q->name));
        EACH_ARCHIVED (a)
            if (b->to == q)
                deleted_keep_lag(a, b, is_promised);
    }
    has_new_promise = true;
}

void
deleted_end_line(void)
{
    const struct line *l = model.line;
    bool is_harmless = has_space() && (line_is(l, "publish") || line_is(l, "wait") ||
                                       line_is(l, "failover") || line_is(l, "transfer"));
    bool keeps_lags = is_harmless || (has_space() && line_is(l, "trash restore"));
    for (struct lost_route *route = routes; route != NULL; route = route->next)
        route->is_promised &=
            (is_harmless || (has_new_promise && route->line_ms == model.line_ms)) &&
            !route->binding.to->exists && model.now_ms < route->line_ms + PROMISE_MS;
    EACH_ARCHIVED (a)
        if ((!keeps_lags && !has_new_promise) || model.now_ms >= a->at_ms + PROMISE_MS)
            a->promised = 0;
    has_new_promise = false;
}

/* --- Publishes --- */

static bool
names_queue(const struct content *c, const struct object *target, const struct object *q)
{
    return !script_is_topic(target->name) &&
           (target == q || strcmp(c->m->cc, q->name) == 0 || strcmp(c->m->bcc, q->name) == 0);
}

/* SNS can subscribe a queue after its deletion. */
static bool
is_subscribed_since(const struct object *topic, const struct object *q)
{
    EACH_IN (b, model.bindings)
        if (b->from == topic && b->to == q && !q->exists && topic->name[0] == 't')
            return true;
    return false;
}

unsigned
deleted_keep_sent(const struct content *c,
                  const struct object *target,
                  uint32_t visited,
                  bool is_certain)
{
    uint32_t possible = 0, certain = 0;
    for (const struct lost_route *route = routes; route != NULL; route = route->next) {
        const struct binding *b = &route->binding;
        bool is_reached = b->from != NULL ? (visited & b->from->bit) != 0
                                          : (c->m->by == BY_AMQP091 || !is_certain) &&
                                                names_queue(c, target, b->to);
        /* The exchange may have been created again with another type. */
        possible |= is_reached || is_subscribed_since(target, b->to) ? b->to->bit : 0;
        if (is_reached && route->is_promised && is_certain && has_space() &&
            c->m->by != BY_AMQP10 &&
            (b->from == NULL || (b->from == target && binding_selects(b, c, c->m->route))))
            certain |= b->to->bit;
    }
    EACH_OBJECT (q) {
        struct copy sent = {.queue = q, .content = *c};
        sent.content.is_volatile = false;
        if (possible & q->bit)
            trash_owe_unroutable(&sent, (certain & q->bit) != 0);
    }
    return certain != 0 ? SENT_IS_KEPT : possible != 0 ? SENT_MAY_BE_KEPT : SENT_IS_NOT_KEPT;
}

/* --- Restores --- */

bool
deleted_take_lag(struct archived *a, const struct object *q, bool may_be_replay)
{
    if (q->tasks[DO_RESTORE].other != q || (!(a->trashed & q->bit) && (a->received & q->bit)))
        return false;
    a->trashed &= may_be_replay ? UINT32_MAX : ~q->bit;
    a->promised &= ~q->bit;
    a->received |= q->bit;
    return true;
}

void
deleted_see_restore_end(const struct object *q, const struct observation *o)
{
    EACH_ARCHIVED (a)
        EACH_IN (b, model.bindings)
            REQUIRE(!o->is_finished || q->tasks[DO_RESTORE].other != q || b->to != q ||
                        b->from != a->topic || b->is_paused || !(a->promised & a->awaited & q->bit),
                    "Owed", "a restore to %s has not returned message %u of its lag", q->name,
                    a->content.m->serial);
}
