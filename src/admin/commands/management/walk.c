/* Resolves the names in a path, and walks over the names that a caller may see. */
#include "admin/commands/management/walk.h"

#include "base/text/text.h"
#include "broker/core/work.h"
#include "diagnostics/declared.h"
#include "queue/topic/topic.h"
#include "rpc/declaration.h"

#include <stdio.h>

static const char *const STANDARD_EXCHANGES[] = {
    "", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic", NULL};

/* --- Names --- */

bool
view_shows(const struct view *v, const struct queue *q)
{
    return q != NULL && !name_is_reserved(slice_from_text(q->name)) && view_may_see(v, q->name);
}

struct object
view_object_of(const struct view *v, const struct queue *q)
{
    work_charge(v->broker, WORK_DECISION_STEPS + metadata_slice(q->metadata).size);
    return (struct object){virtual_host_of(q->name), declared_name(q), q};
}

bool
view_is_in_path(const struct view *v, struct object o)
{
    return !v->has_host || slice_equal(o.host, v->host);
}

bool
view_is_standard(struct slice name)
{
    return name.size == 0 || routing_standard_type(name) != ROUTING_NONE;
}

/* The default exchange has no stored name, so it is visible together with amq.direct. */
static bool
may_see_standard(const struct view *v, struct slice host, struct slice name)
{
    char stored[STORED_NAME_BYTES + 1];
    (void)virtual_host_store_name(host, name.size > 0 ? name : slice_from_text("amq.direct"), true,
                                  stored);
    return view_may_see(v, stored);
}

bool
view_look_up(struct view *v, struct slice name, bool is_exchange, struct object *ret)
{
    char stored[STORED_NAME_BYTES + 1];
    if (is_exchange && slice_equal_text(name, DEFAULT_EXCHANGE))
        name.size = 0;
    const struct queue *q =
        state_queue_by_name(v->state, virtual_host_store_name(v->host, name, is_exchange, stored));
    bool is_builtin = is_exchange && view_is_standard(name);
    *ret = (struct object){v->host, name, q};
    if (is_builtin ? !may_see_standard(v, v->host, name) : !view_may_see(v, stored))
        return view_fail(v, EXIT_DENIED, "the request requires the monitor permission on %s",
                         stored);
    return is_builtin || q != NULL;
}

bool
view_find(struct view *v, struct slice name, bool is_exchange, struct object *ret)
{
    return view_look_up(v, name, is_exchange, ret) ||
           view_fail(v, EXIT_NOT_FOUND, "the vhost has no %s with this name",
                     is_exchange ? "exchange" : "queue");
}

/* --- Walks --- */

static struct name_walk
names_of(const struct view *v, enum name_index index, const char *prefix)
{
    return (struct name_walk){.broker = v->broker,
                              .index = index,
                              .prefix = slice_from_text(prefix),
                              .viewer = v->command->caller,
                              .permissions = ACCESS_ANY};
}

void
view_walk(struct view *v, uint64_t phase, const struct walk *w)
{
    uint64_t *n = v->at.numbers;
    struct name_walk names = names_of(v, w->index, w->prefix);
    if (n[VIEW_PHASE] != phase)
        return;
    bool is_unfinished = n[VIEW_LISTED] > 0;
    names.omits_topics = w->omits_topics;
    names.at = (struct name_entry){.name = slice_from_text(v->at.name),
                                   .part = n[VIEW_PART] - is_unfinished};
    while (name_walk_next(&names)) {
        if (names.at.part != n[VIEW_PART] || !slice_equal_text(names.at.name, v->at.name))
            n[VIEW_LISTED] = 0;
        if (w->visit_cb(v, w, &names.at))
            n[VIEW_LISTED] = 0;
        if (!view_must_stop(v))
            continue;
        (void)snprintf(v->at.name, sizeof v->at.name, "%.*s", (int)names.at.name.size,
                       (const char *)names.at.name.data);
        n[VIEW_PART] = names.at.part;
        v->has_more = true;
        return;
    }
    n[VIEW_PHASE]++;
    n[VIEW_PART] = n[VIEW_LISTED] = 0;
    v->at.name[0] = '\0';
}

static bool
visit_object_cb(struct view *v, const struct walk *w, const struct name_entry *e)
{
    if (!view_shows(v, e->queue))
        return true;
    struct object o = view_object_of(v, e->queue);
    if (!view_is_in_path(v, o))
        return true;
    if (e->queue->topic == NULL && w->queue_cb != NULL)
        w->queue_cb(v, o);
    else if (e->queue->topic != NULL && w->exchange_cb != NULL &&
             !topic_is_default_exchange(e->queue) &&
             !(view_is_standard(o.name) && slice_equal(o.host, v->host)))
        w->exchange_cb(v, o);
    return true;
}

void
view_walk_objects(struct view *v, struct walk w)
{
    w.visit_cb = visit_object_cb;
    w.omits_topics = w.exchange_cb == NULL;
    if (v->has_host && (w.queue_cb == NULL || w.exchange_cb == NULL))
        (void)virtual_host_join(v->host, slice_from_text(""), w.queue_cb == NULL, w.prefix);
    bool is_first_part = v->at.name[0] == '\0';
    for (const char *const *name = STANDARD_EXCHANGES; *name != NULL; name++)
        if (is_first_part && !w.omits_topics &&
            may_see_standard(v, v->host, slice_from_text(*name)))
            w.exchange_cb(v, (struct object){v->host, slice_from_text(*name), NULL});
    view_walk(v, 0, &w);
}
