/* Reads pages of events and pushes notifications. A client that subscribes to
 * notifications first reads the stored ones page by page. The pushes start with the
 * request whose page includes the newest event, so no notification is lost between the
 * pages and the pushes. */
#include "broker/core/events.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/core/time_offset.h"
#include "broker/tenant/authz.h"
#include "queue/events.h"

#include <assert.h>

#include <string.h>

#define PAGE_SCANNED 4096 /* The maximum number of events examined for one page. */

enum sight {
    SEES_NOTHING,
    SEES_NO_ACTOR,
    SEES_ALL,
};

static bool
may_inspect(const struct viewer *viewer, uint64_t queue, struct slice name)
{
    if (viewer->key == NULL)
        return queue != 0 && viewer->queue == queue;
    /* An event without a queue needs the admin permission on *, the only pattern that
     * matches the empty name. */
    if (queue == 0)
        return (access_permissions(viewer->key, slice_of(NULL, 0)) & ACCESS_ADMIN) != 0;
    return (access_permissions(viewer->key, name) & ACCESS_TO_SEE) != 0;
}

static enum sight
sight_of(const struct viewer *viewer, const struct record_event *f)
{
    bool is_task = f->action == EVENT_TASK_START || f->action == EVENT_TASK_END;
    if (viewer->is_operator || may_inspect(viewer, f->queue, f->name))
        return SEES_ALL;
    /* A key that may see the nodes can also watch the leader change. */
    if (f->action == EVENT_LEADER && viewer->key != NULL &&
        (access_permissions(viewer->key, slice_of(NULL, 0)) & ACCESS_TO_SEE) != 0)
        return SEES_ALL;
    if (is_task && f->topic != 0 && may_inspect(viewer, f->topic, f->topic_name))
        return SEES_NO_ACTOR;
    return SEES_NOTHING;
}

static void
put_unless_empty(struct json_writer *w, const char *key, struct slice text)
{
    if (text.size > 0)
        json_put_text(w, key, text);
}

static bool
may_see_message_key(const struct viewer *viewer, const struct record_event *f)
{
    if (viewer->key == NULL)
        return true;
    unsigned granted = access_permissions(viewer->key, f->name);
    if (f->topic != 0)
        granted |= access_permissions(viewer->key, f->topic_name);
    return (granted & (ACCESS_TO_READ | ACCESS_ADMIN)) != 0;
}

/* Writes the details of an event without the message key by which it selected messages. The marker
 * cannot occur within a JSON string, where quotes are escaped. */
static void
put_without_message_key(struct json_writer *w, struct slice details)
{
    static const char marker[] = ",\"key\":\"";
    const uint8_t *end = slice_end(details);
    const uint8_t *at =
        details.size == 0 ? NULL : memmem(details.data, details.size, marker, strlen(marker));
    json_put_raw(w, NULL,
                 at == NULL ? details : slice_of(details.data, (size_t)(at - details.data)));
    if (at == NULL)
        return;
    for (at += strlen(marker); at + 1 < end && *at != '"'; at++)
        at += *at == '\\';
    if (at < end)
        bytes_put(w->out, at + 1, (size_t)(end - at - 1));
}

static void
put_event(struct json_writer *w,
          const struct stored_event *e,
          const struct viewer *viewer,
          enum sight sight)
{
    static const char *const kinds[ACTOR_KINDS] = {"cluster", "user", "login", "key", "anonymous"};
    static const char *const vias[VIA_COUNT] = {"", "control", "wss", "sqs", "smq", "amqp"};
    const struct record_event *f = &e->fields;
    /* Commands from the local control socket and from the HTTPS admin port are both
     * recorded as VIA_CONTROL. Only the latter use an access key. */
    bool is_https = f->via == VIA_CONTROL && f->actor_kind == ACTOR_KEY;
    json_object_begin(w, NULL);
    json_put_u64(w, "number", e->number);
    json_put_u64(w, "at_ms", f->at_ms);
    json_put_string(w, "action", events_action_name(f->action));
    put_unless_empty(w, "name", f->name);
    put_unless_empty(w, "topic", name_plain(f->topic_name));
    if (sight == SEES_ALL) {
        json_put_string(w, "by", kinds[f->actor_kind]);
        put_unless_empty(w, "who", f->actor);
        put_unless_empty(w, "person", f->person);
        put_unless_empty(w, "via", slice_from_text(is_https ? "https" : vias[f->via]));
        put_unless_empty(w, "address", f->address);
        if (events_dropped_before(e) > 0)
            json_put_u64(w, "dropped_before", events_dropped_before(e));
    }
    json_object_begin(w, "details");
    if (may_see_message_key(viewer, f))
        json_put_raw(w, NULL, f->details);
    else
        put_without_message_key(w, f->details);
    json_object_end(w);
    json_object_end(w);
}

static bool
is_named(struct slice stored, struct slice wanted)
{
    return slice_equal(wanted, stored) || slice_equal(wanted, name_plain(stored));
}

static bool
fits(const struct broker *b, const struct event_query *query, const struct record_event *f)
{
    struct slice name = slice_of(query->name, query->name_size);
    return events_action_is_in(f->action, query->list) &&
           f->at_ms + EVENTS_KEEP_MS > b->clock.time_ms &&
           f->at_ms >= broker_earliest_timestamp_ms(b, query->from_ms) &&
           (query->to_ms == 0 || f->at_ms < query->to_ms) &&
           (name.size == 0 || is_named(f->name, name) || is_named(f->topic_name, name));
}

/* Writes what a reader needs to detect a gap or a restore. The page has examined the events up to
 * `last`. The numbers that a jump has skipped do not count as evicted. */
static void
put_continuity(struct json_writer *w,
               const struct state *s,
               uint64_t after,
               const struct stored_event *last)
{
    const struct stored_event *start = after == 0 ? NULL : events_after(s, after - 1);
    uint64_t evicted = 0;
    if (start != NULL && start->number == after)
        json_put_u64(w, "after_ms", start->fields.at_ms);
    else if (start != NULL && events_is_jump(&start->fields))
        json_put_bool(w, "restored", true);
    if (last == NULL)
        return;
    json_put_u64(w, "last_ms", last->fields.at_ms);
    for (const struct stored_event *e = events_after(s, after);
         e != NULL && e->number <= last->number; e = events_next(e)) {
        evicted += events_is_jump(&e->fields) ? 0 : e->number - after - 1;
        after = e->number;
    }
    if (evicted > 0)
        json_put_u64(w, "evicted", evicted);
}

bool
broker_read_events(const struct broker *b,
                   const struct event_query *query,
                   const struct viewer *viewer,
                   struct json_writer *w)
{
    assert(b->is_leading && query->count > 0);
    const struct stored_event *e = events_after(b->state, query->after);
    const struct stored_event *last = events_newest(b->state);
    size_t full_size = w->out->size + EVENTS_PAGE_BYTES;
    uint32_t count = 0;
    json_array_begin(w, "events");
    for (uint32_t scanned = 0; e != NULL && scanned < PAGE_SCANNED; scanned++) {
        work_charge(b, WORK_VISIT_STEPS);
        enum sight sight = fits(b, query, &e->fields) ? sight_of(viewer, &e->fields) : SEES_NOTHING;
        if (sight != SEES_NOTHING) {
            if (count++ == query->count || w->out->size >= full_size)
                break;
            put_event(w, e, viewer, sight);
        }
        last = e;
        e = events_next(e);
    }
    json_array_end(w);
    json_put_u64(w, "last", last == NULL ? 0 : last->number);
    json_put_bool(w, "more", e != NULL);
    put_continuity(w, b->state, query->after, last);
    return e != NULL;
}

void
broker_read_latest(const struct broker *b,
                   enum latest_events which,
                   uint32_t count,
                   const struct viewer *viewer,
                   struct json_writer *w)
{
    const struct event_query query = {.list = which == LATEST_AUDIT ? EVENTS_AUDIT
                                                                    : EVENTS_NOTIFICATIONS};
    const struct stored_event *e = events_newest(b->state);
    for (int scanned = 0; e != NULL && count > 0 && scanned < PAGE_SCANNED; e = events_prev(e)) {
        work_charge(b, WORK_VISIT_STEPS);
        /* bound: EVENTS_CAPACITY_BYTES. A change of a policy has an event for each object. */
        if (e->fields.action == EVENT_READ || e->fields.action == EVENT_POLICY_APPLY)
            continue;
        scanned++;
        bool is_wanted = which == LATEST_AUDIT || e->fields.action == EVENT_LEADER;
        enum sight sight = is_wanted ? sight_of(viewer, &e->fields) : SEES_NOTHING;
        if (sight != SEES_NOTHING && fits(b, &query, &e->fields)) {
            put_event(w, e, viewer, sight);
            count--;
        }
    }
}

const struct event_totals *
broker_event_totals(const struct broker *b)
{
    return &b->event_totals;
}

/* --- Admin clients --- */

/* Returns the viewer that determines which events the client may see. A client with
 * queue credentials sees the events with its queue's id, not its name, because an
 * earlier queue with the same name may have had another owner. */
static struct viewer
viewer_of(const struct broker *b, const struct client *c, struct access_key *key_storage)
{
    if (c->key == KEY_NONE)
        return (struct viewer){.queue = c->lq->queue->number};
    authz_permissions_of(b, c, key_storage);
    return (struct viewer){.key = key_storage};
}

bool
events_may_listen(const struct broker *b, const struct client *c)
{
    uint32_t all = 0;
    uint32_t here = 0;
    uint32_t own_elsewhere = 0;
    LIST_FOREACH (node, &b->listeners) {
        const struct client *other = CONTAINER_OF(node, struct client, in_listeners);
        all++;
        here += other->lq == c->lq;
        own_elsewhere += other->lq != c->lq && other->tenant == c->tenant;
    }
    /* A tenant with many queues must leave at least half of the subscriptions to the others. */
    return all < EVENTS_LISTENERS && here < EVENTS_QUEUE_LISTENERS &&
           (c->tenant->quotas.is_exempt ||
            own_elsewhere + EVENTS_QUEUE_LISTENERS <= EVENTS_LISTENERS / 2);
}

enum failure
events_reply(struct broker *b, struct client *c, struct request *r)
{
    const struct admin_fields *fields = r->admin;
    bool wants_pushes = fields->has_subscribe && fields->flag;
    struct access_key key;
    struct viewer viewer = viewer_of(b, c, &key);
    struct json_writer w;
    if (fields->has_subscribe && list_is_linked(&c->in_listeners))
        list_remove(&c->in_listeners);
    if (wants_pushes && !events_may_listen(b, c))
        return FAILURE_LISTENERS;
    r->reply.shape = REPLY_MEMBERS;
    json_write_begin(&w, &r->admin->members);
    bool has_more = broker_read_events(b, &fields->events, &viewer, &w);
    work_charge(b, r->admin->members.size);
    if (wants_pushes && !has_more) {
        const struct stored_event *last = events_newest(b->state);
        r->reply.number = 1 + (last == NULL ? 0 : last->number);
        list_push_back(&b->listeners, &c->in_listeners);
    }
    return FAILURE_NONE;
}

static void
push_to(struct broker *b, struct client *c, const struct stored_event *e)
{
    struct access_key key;
    struct viewer viewer = viewer_of(b, c, &key);
    enum sight sight = sight_of(&viewer, &e->fields);
    struct json_writer w;
    work_charge(b, WORK_DECISION_STEPS);
    if (sight == SEES_NOTHING || c->phase != CLIENT_OPEN)
        return;
    struct push *push = mem_calloc(1, sizeof *push);
    push->rpc.conn = c->id;
    push->rpc.kind = RPC_PUSH;
    push->event_number = e->number;
    json_write_begin(&w, &push->event);
    put_event(&w, e, &viewer, sight);
    outbox_post(b, c, &push->rpc, batch_required_for_read(b));
}

void
events_push(struct broker *b, const struct stored_event *e)
{
    if (!events_action_is_in(e->fields.action, EVENTS_NOTIFICATIONS))
        return;
    LIST_FOREACH (node, &b->listeners)
        push_to(b, CONTAINER_OF(node, struct client, in_listeners), e);
}

/* Scans only the newest PAGE_SCANNED events, because the client cannot have missed
 * older ones during a failover. */
void
events_listen_again(struct broker *b, struct client *c, uint64_t last_event)
{
    const struct stored_event *e = events_newest(b->state);
    if (e != NULL && e->number > last_event + PAGE_SCANNED)
        last_event = e->number - PAGE_SCANNED;
    for (e = events_after(b->state, last_event); e != NULL; e = events_next(e))
        if (events_action_is_in(e->fields.action, EVENTS_NOTIFICATIONS))
            push_to(b, c, e);
    list_push_back(&b->listeners, &c->in_listeners);
}
