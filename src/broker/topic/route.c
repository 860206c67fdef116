/* Walks the bindings of exchanges. The buffers are reused, so a walk normally allocates nothing. */
#include "broker/topic/route.h"

#include "base/mem.h"
#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/publish/publish.h"
#include "broker/tenant/filter_pace.h"
#include "broker/tenant/storage_quota.h"
#include "broker/topic/fanout.h"
#include "filter/binding_index.h"
#include "queue/message/message_source.h"
#include "queue/topic/holding.h"
#include "queue/topic/subscription.h"
#include "rpc/declaration.h"

/* Costs in the steps of filter/view.h. */
#define NAME_STEPS 256 /* Looking up a queue, whose stored name can need a hash. */
/* The work of a walk that is not charged to the publisher's rate limit (broker/tenant/filter_pace.h),
 * in addition to WORK_VISIT_STEPS for each destination. */
#define FREE_STEPS 8192

struct router {
    struct broker *b;
    uint64_t walks;
    struct bytes topics;       /* The topics that the walk has reached, as pointers. */
    struct bytes destinations; /* Those of the kept routes, and then those of the latest route. */
    uint32_t kept;             /* The number of destinations of the kept routes. */
    struct route latest;
    struct bytes encoded;
    struct unroutable_totals unroutable;
};

struct walk {
    struct router *r;
    const struct queue *start;   /* NULL if the routing keys name the queues. */
    const struct admission *how; /* NULL for route_find(). */
    const struct publish_fields *publish;
    struct filter_view view;
    bool has_match;    /* True if a binding of the visited topic matches. */
    enum failure code; /* The error that has ended the walk, or 0. */
};

struct router *
router_new(struct broker *b)
{
    struct router *r = mem_calloc(1, sizeof *r);
    r->b = b;
    return r;
}

void
router_free(struct router *r)
{
    bytes_fini(&r->topics);
    bytes_fini(&r->destinations);
    bytes_fini(&r->encoded);
    mem_free(r);
}

void
route_view_init(struct filter_view *view, const struct publish_fields *publish)
{
    struct message_fields f = publish->fields;
    struct labels labels = publish_labels(publish);
    f.body_size = publish->body->size - f.key_size - f.attributes_size - f.job_size;
    filter_view_init(view, message_source_of(publish->body->data, &f, &labels));
}

size_t
route_copy_key(const struct publish_fields *publish, uint8_t out[UINT8_MAX])
{
    struct filter_view view;
    route_view_init(&view, publish);
    struct slice key = bindings_routing_key(&view);
    size_t size = min_u64(key.size, UINT8_MAX);
    if (size > 0)
        memcpy(out, key.data, size);
    filter_view_fini(&view);
    return size;
}

/* --- The walk --- */

/* Marks a queue or topic. Returns false if this walk has already done so. */
static bool
reach(struct walk *w, const struct queue *q)
{
    struct leader_queue *lq = leader_queue_use(q);
    bool is_first = lq->fanout.last_walk != w->r->walks;
    lq->fanout.last_walk = w->r->walks;
    return is_first;
}

static size_t
topic_count(const struct router *r)
{
    return r->topics.size / sizeof(struct queue *);
}

static struct queue *
topic_at(const struct router *r, size_t i)
{
    return ((struct queue *const *)(const void *)r->topics.data)[i];
}

static void
add_topic(struct walk *w, struct queue *topic)
{
    if (!reach(w, topic))
        return;
    if (w->how != NULL && queue_is_frozen(topic))
        w->code = FAILURE_MOVING;
    bytes_put(&w->r->topics, &topic, sizeof(struct queue *));
}

enum failure
route_overflow_code(const struct queue *q, enum failure code)
{
    return code != FAILURE_LENGTH_LIMIT ||
                   declaration_expects_rejections(metadata_slice(q->metadata))
               ? code
               : FAILURE_QUEUE_FULL;
}

static void
add_queue(struct walk *w, struct route_destination to)
{
    struct router *r = w->r;
    const struct queue *q = to.queue;
    if (!reach(w, q))
        return;
    struct admission_result admission = {.result = SEND_STORED};
    if (w->how != NULL)
        admission = (w->start != NULL ? admission_check_queue : admission_check)(
            r->b, leader_queue_use(q), w->publish, w->how);
    if (admission.result == SEND_UNROUTABLE)
        return;
    enum failure code = admission.result == SEND_OVERFLOWED ? admission.code : 0;
    if (w->how != NULL && queue_is_frozen(q))
        w->code = FAILURE_MOVING;
    else if (admission.result == SEND_FAILED)
        w->code = admission.code;
    if (w->code != FAILURE_NONE)
        r->latest.failed = to.queue;
    /* A publisher may ignore FAILURE_LENGTH_LIMIT, so that code must not hide another. */
    if (code != FAILURE_NONE &&
        (r->latest.full_code == FAILURE_NONE || code != FAILURE_LENGTH_LIMIT))
        r->latest.full_code = code;
    to.code = code;
    bytes_put(&r->destinations, &to, sizeof to);
    r->latest.copies += code == FAILURE_NONE;
    if (++r->latest.count > LIMIT_ROUTE_QUEUES)
        w->code = FAILURE_ROUTE_SIZE;
}

/* Continues to the queue or topic `to`, which may be NULL. */
static void
go_to(struct walk *w, struct queue *to)
{
    if (to != NULL && to->topic != NULL)
        add_topic(w, to);
    else if (to != NULL)
        add_queue(w, (struct route_destination){.queue = to});
}

/* Charges work to the walk. Returns false if the walk must end. */
static bool
spend(struct walk *w, uint64_t steps)
{
    w->view.steps += steps;
    if (w->view.steps > FILTER_STEPS_MAX)
        w->code = FAILURE_FILTER_WORK;
    return w->code == FAILURE_NONE;
}

static bool
match_cb(void *ctx, const struct slice *owner)
{
    struct walk *w = ctx;
    w->has_match = true;
    go_to(w, subscription_receiver(subscription_of_owner(owner)));
    return w->code == FAILURE_NONE;
}

/* Ends the route at the holding queue of a delayed exchange. That queue is missing only until the next
 * exchange_ensure_holding(), so the publisher may retry. */
static void
hold(struct walk *w, const struct queue *exchange, uint32_t delay_ms)
{
    struct queue *q = holding_queue_of(w->r->b->state, exchange);
    if (q == NULL || holding_exchange_of(w->r->b->state, q) != exchange)
        w->code = FAILURE_MOVING;
    else if (spend(w, 2 * NAME_STEPS))
        add_queue(w, (struct route_destination){q, .delay_ms = delay_ms});
}

/* Follows the matching bindings of the topic, or its alternate if none matches. */
static void
visit(struct walk *w, const struct queue *topic)
{
    const struct topic *t = topic->topic;
    uint32_t delay_ms =
        t->routing.is_delayed && !w->publish->is_released ? bindings_delay_ms(&w->view) : 0;
    /* The holding queue replaces the message's own delay, so the longer one decides. */
    const struct message_fields *f = &w->publish->fields;
    uint64_t own_ms =
        w->publish->uses_default_delay ? 0 : UINT64_C(1000) * f->delay_secs + f->delay_rest_ms;
    if (delay_ms > own_ms) {
        hold(w, topic, delay_ms);
        return;
    }
    w->has_match = false;
    binding_index_search(t->bindings, &w->view, match_cb, w);
    if (spend(w, WORK_VISIT_STEPS) && !w->has_match && t->routing.alternate.size > 0)
        go_to(w, exchange_alternate(w->r->b, topic));
}

static void
empty_latest(struct router *r)
{
    r->walks++;
    r->latest = (struct route){.first = r->kept};
    r->destinations.size = r->kept * sizeof(struct route_destination);
    bytes_clear(&r->topics);
}

/* Empties the latest route. Returns false, with w->code, if the publisher has to wait. */
static bool
begin_walk(struct walk *w)
{
    struct router *r = w->r;
    empty_latest(r);
    route_view_init(&w->view, w->publish);
    if (filter_pace_wait_ms(w->how->tenant->publish_filter_pace_ns, r->b->clock.mono_ms) > 0)
        w->code = FAILURE_FILTER_RATE;
    return w->code == FAILURE_NONE;
}

/* Charges the work of the walk, and returns 0 or its error code. */
static enum failure
end_walk(struct walk *w)
{
    struct router *r = w->r;
    r->latest.steps = w->view.steps;
    uint64_t visit_steps = WORK_VISIT_STEPS * r->latest.count;
    uint64_t free_steps = w->code == FAILURE_FILTER_WORK ? 0 : FREE_STEPS + visit_steps;
    work_charge(r->b, w->view.steps + visit_steps);
    if (w->how != NULL)
        filter_pace_charge(&w->how->tenant->publish_filter_pace_ns, r->b->clock.mono_ms,
                           excess_u64(w->view.steps, free_steps));
    filter_view_fini(&w->view);
    return w->code;
}

/* Adds the remaining queues of an encoded route. Returns false if one is gone, because a new queue may
 * have taken its place. */
static bool
follow_route(struct walk *w, struct slice route)
{
    struct reader r = reader_of(route);
    struct route_entry entry;
    bool is_complete = true;
    while (w->code == FAILURE_NONE && route_entry_next(&r, &entry)) {
        struct queue *q = state_queue(w->r->b->state, entry.queue);
        is_complete = is_complete && q != NULL;
        if (q != NULL && q->topic == NULL)
            add_queue(w, (struct route_destination){q, .delay_ms = entry.delay_ms});
    }
    return is_complete;
}

/* Visits the topics that the walk has reached or still reaches, and ends it. */
static enum failure
visit_all(struct walk *w)
{
    for (size_t i = 0; w->code == FAILURE_NONE && i < topic_count(w->r); i++)
        visit(w, topic_at(w->r, i));
    return end_walk(w);
}

enum failure
route_check(const struct broker *b,
            const struct leader_queue *lq,
            const struct publish_fields *publish,
            const struct admission *how)
{
    struct router *r = b->router;
    struct walk w = {.r = r, .start = lq->queue, .how = how, .publish = publish};
    if (lq->queue->topic->routing.is_internal && !how->allows_internal)
        return FAILURE_TOPIC_INTERNAL;
    if (begin_walk(&w))
        add_topic(&w, lq->queue);
    if (how->route.size > 0 && follow_route(&w, how->route))
        return end_walk(&w);
    return visit_all(&w);
}

enum failure
route_find(const struct broker *b,
           const struct queue *exchange,
           const struct message_source *message)
{
    const struct publish_fields after_delay = {.is_released = true};
    struct walk w = {.r = b->router, .start = exchange, .publish = &after_delay};
    empty_latest(w.r);
    filter_view_init(&w.view, *message);
    add_topic(&w, leader_queue_use(exchange)->queue);
    return visit_all(&w);
}

struct admission_result
route_result(const struct broker *b)
{
    const struct route *route = &b->router->latest;
    if (route->full_code != FAILURE_NONE)
        return (struct admission_result){SEND_OVERFLOWED, route->full_code};
    return (struct admission_result){route->copies > 0 ? SEND_STORED : SEND_UNROUTABLE, 0};
}

/* --- The latest route --- */

const struct route_destination *
route_destination(const struct broker *b, uint32_t i)
{
    const struct router *r = b->router;
    return (const struct route_destination *)(void *)r->destinations.data + r->latest.first + i;
}

const struct route *
route_latest(const struct broker *b)
{
    return &b->router->latest;
}

bool
route_has_revoked_part(const struct broker *b)
{
    for (size_t i = 0; i < topic_count(b->router); i++)
        if (topic_has_revoked_route(topic_at(b->router, i)))
            return true;
    return false;
}

struct queue *
route_queue(const struct broker *b, uint32_t i)
{
    const struct route_destination *d = route_destination(b, i);
    return d->code == FAILURE_NONE ? d->queue : NULL;
}

/* Counts the message where a queue has rejected it, or in *unroutable. Returns true if it has copies. */
static bool
count(struct broker *b, uint64_t *unroutable)
{
    const struct route *route = &b->router->latest;
    bool has_copies = route->copies > 0;
    for (uint32_t i = 0; i < route->count && route->copies < route->count; i++) {
        const struct route_destination *d = route_destination(b, i);
        if (d->code != FAILURE_NONE)
            rejections_add(b, d->queue, NULL, d->code, 1);
    }
    *unroutable += !has_copies && route->full_code == FAILURE_NONE;
    return has_copies;
}

bool
route_count(struct broker *b, struct queue *topic)
{
    return count(b, &topic->totals.unroutable);
}

uint64_t
route_log(struct broker *b, struct leader_queue *lq)
{
    struct router *r = b->router;
    uint64_t order = 1;
    bytes_clear(&r->encoded);
    for (uint32_t i = 0; i < r->latest.count; i++) {
        const struct route_destination *d = route_destination(b, i);
        if (route_queue(b, i) == NULL)
            continue;
        route_entry_put(&r->encoded,
                        (struct route_entry){d->queue->number, .delay_ms = d->delay_ms});
        order = max_u64(order, d->queue->next_order);
    }
    if (r->encoded.size == 0)
        return order;
    struct record record;
    record.type = RECORD_ROUTE;
    record.queue = lq->queue->number;
    record.route = slice_of(r->encoded.data, r->encoded.size);
    topic_set_route(lq->queue->topic, record.route);
    batch_add(b, lq, &record);
    return order;
}

void
route_set(struct broker *b, const struct route_destination *destinations, uint32_t count)
{
    struct router *r = b->router;
    r->destinations.size = r->kept * sizeof(struct route_destination);
    r->latest = (struct route){.first = r->kept, .count = count, .copies = count};
    bytes_put(&r->destinations, destinations, count * sizeof *destinations);
}

void
route_clear_failed(struct broker *b)
{
    b->router->latest.failed = NULL;
}

struct route
route_keep(struct broker *b)
{
    b->router->kept += b->router->latest.count;
    return b->router->latest;
}

void
route_restore(struct broker *b, const struct route *route)
{
    b->router->latest = *route;
}

void
route_release(struct broker *b)
{
    if (b->router->kept > LIMIT_ROUTE_QUEUES)
        bytes_fini(&b->router->destinations);
    b->router->kept = 0;
}

/* --- Routes without a topic --- */

/* Returns 0 if the log entry, the memory and the disk can take all copies of the latest route. */
static enum failure
check_copies(const struct broker *b,
             const struct publish_fields *publish,
             const struct admission *how)
{
    uint32_t copies = b->router->latest.copies;
    if (copies <= 1)
        return FAILURE_NONE;
    const struct queue *any = route_destination(b, 0)->queue;
    struct memory_charge all = admission_charge(publish);
    all.resident_bytes *= copies;
    all.stored_bytes *= copies;
    if (!admission_fits_entry(any, copies,
                              ROUTE_NAMES_SPARE_BYTES + (uint64_t)copies * publish->body->size))
        return FAILURE_REQUEST_SIZE;
    enum failure code = admission_check_memory(b, how, all);
    if (code != FAILURE_NONE || how->mode == ADMIT_PROGRESS)
        return code;
    return storage_quota_check_disk(b, how->tenant, any,
                                    b->memory.pending.stored_bytes + all.stored_bytes);
}

struct admission_result
route_check_names(const struct broker *b,
                  struct slice host,
                  bool allows_replies,
                  const struct publish_fields *publish,
                  const struct admission *how)
{
    char buffer[STORED_NAME_BYTES + 1];
    struct publish_fields copy = *publish;
    struct walk w = {.r = b->router, .how = how, .publish = &copy};
    bool has_key = begin_walk(&w);
    struct routing_keys keys = bindings_keys(&w.view);
    for (; has_key && spend(&w, NAME_STEPS + keys.key.size);
         has_key = bindings_next_key(&w.view, &keys)) {
        struct queue *q = state_queue_by_name(
            b->state, allows_replies ? virtual_host_store_target(host, keys.key, buffer)
                                     : virtual_host_store_name(host, keys.key, false, buffer));
        if (q == NULL)
            continue;
        if (copy.uses_default_delay)
            copy.fields.delay_secs = (uint32_t)q->settings[SETTING_DELAY_SECS];
        add_queue(&w, (struct route_destination){.queue = q});
    }
    (void)spend(&w, 0); /* The cursor also ends at the work limit. */
    enum failure code = end_walk(&w);
    if (code == FAILURE_NONE)
        code = check_copies(b, publish, how);
    return code != FAILURE_NONE ? (struct admission_result){SEND_FAILED, code} : route_result(b);
}

void
route_publish_names(struct broker *b, const struct tenant *tenant, struct publish_fields *publish)
{
    struct blob *body = publish->body;
    uint64_t batch;
    if (!count(b, &b->router->unroutable.without_queue))
        return;
    for (uint32_t i = 0; i < b->router->latest.count; i++) {
        if (route_queue(b, i) == NULL)
            continue;
        struct leader_queue *lq = leader_queue_use(route_queue(b, i));
        if (publish->uses_default_delay)
            publish->fields.delay_secs = (uint32_t)lq->queue->settings[SETTING_DELAY_SECS];
        publish->body = blob_get(body);
        (void)publish_message(b, lq, tenant, publish, &batch);
        lq->used_ms = b->clock.time_ms;
        dispatch_soon(b, lq);
        work_charge(b, WORK_DECISION_STEPS);
    }
    publish->body = body;
}

/* --- Missing targets --- */

void
route_count_missing(struct broker *b, struct slice name)
{
    struct unroutable_totals *totals = &b->router->unroutable;
    uint32_t i = 0;
    if (!name_is_topic(name)) {
        totals->without_queue++;
        return;
    }
    while (i < totals->row_count && !slice_equal(name, slice_from_text(totals->rows[i].topic)))
        i++;
    if (i == UNROUTABLE_ROWS) {
        totals->unlisted++;
        return;
    }
    if (i == totals->row_count)
        memcpy(totals->rows[totals->row_count++].topic, name.data, name.size);
    totals->rows[i].messages++;
}

const struct unroutable_totals *
broker_unroutable(const struct broker *b)
{
    return &b->router->unroutable;
}
