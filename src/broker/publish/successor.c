/* Builds, admits and publishes the successors of dead letters. */
#include "broker/publish/successor.h"

#include "broker/backlog/wakeups.h"
#include "broker/core/internal.h"
#include "broker/core/notifications.h"
#include "broker/delivery/forwarded.h"
#include "broker/publish/publish.h"
#include "broker/tenant/publish_rate.h"
#include "broker/tenant/storage_quota.h"
#include "broker/topic/fanout.h"
#include "broker/topic/route.h"
#include "broker/topic/spool.h"
#include "filter/bindings.h"
#include "protocol/content/forwarding.h"
#include "queue/events.h"
#include "queue/forward_fields.h"
#include "queue/message/message_source.h"
#include "queue/message/origin.h"
#include "queue/message/outcomes.h"
#include "queue/metadata.h"
#include "queue/snapshot/digest.h"
#include "rpc/declaration.h"

/* A destination with fewer messages than this may be waiting for the successor. */
#define STARVED_MESSAGES  16
/* The parts of its storage quota that a tenant can reach by successors with one copy, and by those
 * that multiply. */
#define MOVE_PERCENT      150
#define GROWTH_PERCENT    200
#define SMALL_DEATH_BYTES 2048 /* Added headers up to this size do not count as growth. */
/* Forwarding may overdraw a rate quota by this time, so that publishers cannot starve it. */
#define OVERDRAFT_MS      500
/* The range of the wait in is_early_retry(). */
#define FULL_WAIT_MIN_MS  1000
#define FULL_WAIT_MAX_MS  600000

/* What the routing of one successor must avoid, and what it has found. */
struct survey {
    struct broker *b;
    const struct publish_fields *publish;
    uint64_t account; /* The account of the original. */
    const struct forwarding *forwarding;
    bool needs_declared; /* If set, a destination must be a declared queue. */
    const struct queue *origin;
    uint64_t route;
    uint32_t destinations;
    /* The destinations that accept any number of copies without an ack, as dead letters. */
    uint32_t unbounded;
    uint64_t max_alive; /* The most messages in one destination, without its dead letters. */
    uint64_t max_dead;
    bool is_unattended;   /* See successor.is_unattended. */
    bool is_oversized;    /* True if the message would not fit in a destination that was empty. */
    bool may_match_later; /* True if a filter that was not evaluated may select the message. */
    bool may_drop;        /* True if the original is deleted if its route leads nowhere. */
};

static struct slice
name_of(const struct queue *q)
{
    return metadata_original_name(metadata_slice(q->metadata), slice_from_text(q->name));
}

static bool
has_consumer(const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    return lq != NULL &&
           (lq->polls.count > 0 ||
            lq->clients.logged_in[QUEUE_DISTRIBUTE][ROLE_SUBSCRIBER] > lq->roles.passive_links);
}

static void
add_destination(struct survey *v, const struct queue *q)
{
    v->destinations++;
    v->is_unattended |=
        q != v->origin && !has_consumer(q) && !(queue_forwards(q) && queue_has_ttl(q));
    v->unbounded += queue_forwards(q) || q->settings[SETTING_DEAD_LETTER_QUEUE] != 0 ||
                    q->counts.dead >= STARVED_MESSAGES;
    v->max_alive = max_u64(v->max_alive, q->counts.messages - q->counts.dead);
    v->max_dead = max_u64(v->max_dead, q->counts.dead);
}

static bool
excludes_cb(void *ctx, const struct queue *q)
{
    struct survey *v = ctx;
    if (queue_forwards(q) && forwarding_has_left(v->forwarding, name_of(q)))
        return true;
    if (v->needs_declared && !metadata_has(metadata_slice(q->metadata), METADATA_IS_DECLARED)) {
        v->may_drop = false;
        return true;
    }
    v->route += digest_mix(0, q->number);
    add_destination(v, q);
    struct queue_size alone = {.memory_bytes = v->publish->body->size + MESSAGE_COST_BYTES,
                               .waiting_bytes =
                                   queue_drops_head(q) ? 0 : v->publish->counted_bytes};
    v->is_oversized |= queue_exceeded_limit(q, alone, 4) != SETTING_COUNT;
    return false;
}

/* Adds the subscriptions of an ordinary topic, which does not call excludes_cb(). */
static void
add_subscriptions(struct survey *v, const struct leader_queue *to)
{
    const struct topic *t = to->queue->topic;
    work_charge(v->b, WORK_VISIT_STEPS * t->reader_count);
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct subscription *sub = t->readers[i];
        const struct queue *q = subscription_destination(v->b->state, sub);
        if (!subscription_is_selected(t, i, to->fanout.matches))
            continue;
        if (q != NULL)
            add_destination(v, q);
        else if (sub->fields.options.fallback.size > 0) /* That queue may only be full. */
            v->may_drop = false;
    }
}

static struct admission_result
route(const struct successor *s, struct survey *v, enum admission_mode mode)
{
    /* allows_partial only completes the walk. No message is published to a part of its route. */
    const struct admission how = {s->tenant,
                                  mode,
                                  .allows_partial = true,
                                  .allows_internal = true,
                                  .excludes_cb = excludes_cb,
                                  .ctx = v};
    v->route = v->destinations = v->unbounded = 0;
    if (s->is_by_names)
        return route_check_names(v->b, s->host, false, &s->publish, &how);
    struct admission_result r = admission_check(v->b, s->to, &s->publish, &how);
    if (r.result != SEND_STORED || s->to->queue->topic == NULL || topic_is_exchange(s->to->queue))
        return r;
    add_subscriptions(v, s->to);
    if (v->destinations > s->to->fanout.unknown_matches ||
        s->to->queue->settings[SETTING_ARCHIVE_MAX_BYTES] > 0)
        return r;
    enum fanout_match behind = fanout_match_behind(v->b, s->to->queue, &s->publish);
    v->may_match_later = v->destinations > 0 || behind == FANOUT_UNKNOWN;
    if (behind != FANOUT_MATCH)
        r.result = SEND_UNROUTABLE;
    return r;
}

/* Returns true if the reserve for progress can take all copies of the successor that was just routed. */
static bool
fits_reserve(const struct broker *b, const struct successor *s)
{
    struct memory_charge charge = admission_charge(&s->publish);
    if (s->is_by_names)
        charge.resident_bytes *= route_latest(b)->copies;
    else if (s->to->queue->topic != NULL)
        charge = fanout_charge(b, s->to, &s->publish, charge);
    return charge.resident_bytes <= memory_available(b, MEMORY_PROGRESS, s->tenant->account, NULL);
}

/* Returns true if a successor may be published although the ordinary admission has failed with
 * `code` (decision "forwarding"). Sets s->keeps_account. */
static bool
may_overdraw(struct successor *s, const struct survey *v, enum failure code)
{
    const struct broker *b = v->b;
    const struct queue *to = s->to->queue;
    bool is_archived = to->topic != NULL && spool_archive_max_bytes(b, to) > 0;
    if (code == FAILURE_QUOTA_STORED_BYTES && v->destinations == 1 && !is_archived &&
        !memory_is_short(b) && storage_quota_is_within(b, s->tenant, to, MOVE_PERCENT))
        return true;
    if (v->max_alive >= STARVED_MESSAGES)
        return false;
    if (storage_quota_is_within(b, s->tenant, to, GROWTH_PERCENT))
        return true;
    /* Another key must neither pay for further copies nor regain its quota without a bound. */
    s->keeps_account = v->destinations == 1 || v->account == s->tenant->account;
    return !is_archived && v->unbounded <= (s->keeps_account ? 1 : 0) &&
           (v->forwarding->history_bytes <= SMALL_DEATH_BYTES || v->max_dead < STARVED_MESSAGES);
}

/* Returns true if the route has failed because a routing key names a queue in another cluster. */
static bool
names_moved_queue(const struct broker *b, const struct successor *s)
{
    const struct queue *failed = s->is_by_names ? route_latest(b)->failed : NULL;
    return failed != NULL && failed->fence.phase == FENCE_MOVED;
}

/* Returns true if the route that was just walked may lack a part that went with an access key. */
static bool
is_revoked(const struct broker *b, const struct successor *s)
{
    const struct queue *to = s->to->queue;
    if (s->is_by_names || to->topic == NULL)
        return false;
    return topic_is_exchange(to) ? route_has_revoked_part(b) : topic_has_revoked_route(to);
}

/* Returns the verdict for a route that is a cycle, matches no binding or names nothing that exists. */
static enum successor_verdict
lead_nowhere(const struct survey *v)
{
    return v->may_drop ? SUCCESSOR_DROPPED : SUCCESSOR_UNROUTABLE;
}

static enum successor_verdict
admit(struct broker *b, struct successor *s, struct survey *v)
{
    publish_apply_defaults(b, s->to->queue, &s->publish);
    s->publish.dedup_size = 0; /* content-dedup must not drop a retry of the same body. */
    const struct admission_result ordinary = route(s, v, ADMIT_FORWARD);
    /* FAILURE_FILTER_WORK uses up the tenant's rate, so a second attempt would hide it behind the
     * temporary FAILURE_FILTER_RATE. */
    bool is_final = ordinary.code == FAILURE_NONE || ordinary.code == FAILURE_FILTER_WORK;
    const struct admission_result r = is_final ? ordinary : route(s, v, ADMIT_PROGRESS);
    s->route = v->route;
    if (r.result == SEND_STORED && ordinary.code != FAILURE_NONE && !fits_reserve(b, s))
        return SUCCESSOR_WAITS;
    if (r.result == SEND_STORED &&
        (ordinary.code == FAILURE_NONE || may_overdraw(s, v, ordinary.code)))
        return SUCCESSOR_ADMITTED;
    if (r.result == SEND_STORED)
        return SUCCESSOR_FULL;
    if (v->may_match_later)
        return SUCCESSOR_PAUSED;
    if (r.result == SEND_UNROUTABLE)
        return is_revoked(b, s) ? SUCCESSOR_UNROUTABLE : lead_nowhere(v);
    if (v->is_oversized || r.code == FAILURE_ROUTE_SIZE || r.code == FAILURE_FILTER_WORK ||
        r.code == FAILURE_REQUEST_SIZE || failure_is_oversized(r.code) ||
        failure_is_late_delay(r.code) || names_moved_queue(b, s))
        return SUCCESSOR_UNROUTABLE;
    return r.result == SEND_OVERFLOWED ? SUCCESSOR_FULL : SUCCESSOR_WAITS;
}

/* Returns the tenant that is charged for the successor of m. A delay must not let a publisher evade its
 * own quotas. */
static struct tenant *
payer_of(const struct state *s, const struct message *m)
{
    const struct queue *q = m->queue;
    struct slice creator = metadata_attribute(metadata_slice(q->metadata), METADATA_ROUTE_CREATOR);
    struct tenant *tenant = q->purpose == PURPOSE_HOLDING ? tenant_of_account(s, m->fields.account)
                            : creator.size > 0            ? tenant_find(s, creator)
                                                          : NULL;
    return tenant != NULL ? tenant : q->tenant;
}

/* Sets s->to and s->tenant. Returns false if the target is missing. */
static bool
find_target(struct broker *b,
            const struct message *m,
            const struct forward_target *target,
            bool is_by_names,
            struct successor *s)
{
    char name[STORED_NAME_BYTES + 1];
    const struct queue *to =
        is_by_names ? m->queue : state_queue_by_name(b->state, forward_target_name(target, name));
    if (to == NULL)
        return false;
    *s = (struct successor){.to = leader_queue_use(to),
                            .is_by_names = is_by_names,
                            .host = target->host,
                            .tenant = payer_of(b->state, m)};
    return true;
}

/* Each round of a retry loop logs the body again. On a full disk, a rejected message therefore waits
 * for as long as the disk had been full at its rejection, which doubles the wait in each round. The
 * loop must not stop, because a retry that succeeds frees space. */
static bool
is_early_retry(const struct broker *b, const struct message *m)
{
    uint64_t wait_ms = clamp_u64(excess_u64(m->dead_ms, b->disk.full_since_ms), FULL_WAIT_MIN_MS,
                                 FULL_WAIT_MAX_MS);
    return b->is_full && m->dead_reason == DEAD_NACK && b->clock.time_ms - m->dead_ms < wait_ms;
}

/* With the default exchange of a policy, a publisher can name the destination without any permission
 * on it. RabbitMQ allows that too, but its hosts have no queues of other protocols. Returns the value
 * for survey.needs_declared. */
static bool
needs_declared(const struct queue *q, const struct forward_target *target)
{
    struct slice declared;
    return forward_target_is_by_key(target) &&
           !declaration_find(metadata_slice(q->metadata), METADATA_ATTRIBUTE,
                             slice_from_text(METADATA_FORWARD_EXCHANGE), &declared);
}

static bool
may_drop(const struct message *m)
{
    const struct slice map = metadata_slice(m->queue->metadata);
    return (m->dead_reason == DEAD_EXPIRED || m->dead_reason == DEAD_MAX_LENGTH) &&
           !forward_is_at_least_once(map) &&
           m->fields.received_ms > metadata_number(map, METADATA_IMPORTED_MS);
}

/* Has the results of forwarding_build(). */
static enum status
build(const struct broker *b,
      const struct message *m,
      struct forwarding *f,
      const struct forward_target *target,
      struct publish_fields *ret)
{
    struct filter_view view;
    if (m->queue->purpose != PURPOSE_HOLDING)
        return forwarding_build(f, target->exchange, target->key, ret);
    filter_view_init(&view, message_source_of_stored(m));
    uint32_t delay_ms = bindings_delay_ms(&view);
    work_charge(b, view.steps);
    filter_view_fini(&view);
    return forwarding_release(f, delay_ms, ret);
}

static struct forwarding
forwarding_of(const struct message *m,
              const struct forward_target *target,
              uint8_t publisher_id[PUBLISHER_ID_BYTES])
{
    return (struct forwarding){&m->id,
                               m->body,
                               &m->fields,
                               name_of(m->queue),
                               m->dead_reason,
                               m->dead_ms,
                               .was_moved = m->delivery.renewed_secs != 0,
                               .has_new_key = target->has_key,
                               .origin = slice_from_text(m->queue->name),
                               .is_returned = origin_is_returned(m),
                               .publisher_id = outcome_publisher_id(m, publisher_id)};
}

bool
successor_is_wanted(const struct message *m)
{
    return !m->is_damaged && m->dead_reason != DEAD_MOVED && m->dead_reason != DEAD_DAMAGED;
}

enum successor_verdict
successor_admit(struct broker *b,
                const struct message *m,
                bool (*is_held_cb)(void *ctx, uint64_t route),
                void *ctx,
                struct successor *ret)
{
    const struct queue *q = m->queue;
    struct forward_target target;
    work_charge(b, WORK_DECISION_STEPS);
    if (!successor_is_wanted(m) ||
        !forward_target_get(q->name, metadata_slice(q->metadata), &target))
        return SUCCESSOR_NONE;
    uint8_t publisher_id[PUBLISHER_ID_BYTES];
    struct forwarding forwarding = forwarding_of(m, &target, publisher_id);
    bool is_repeated = forwarding_is_repeated(&forwarding);
    bool is_by_names = target.exchange.size == 0 && forwarding_has_copies(&forwarding);
    struct survey survey = {b,
                            &ret->publish,
                            m->fields.account,
                            &forwarding,
                            .needs_declared = needs_declared(q, &target),
                            .origin = q,
                            .may_drop = may_drop(m)};
    if (!target.has_key)
        target.key = forwarding_routing_key(&forwarding);
    if (target.key.size > ORIGINAL_NAME_BYTES)
        return SUCCESSOR_UNROUTABLE;
    if (!find_target(b, m, &target, is_by_names, ret))
        return lead_nowhere(&survey);
    if (ret->to->queue->fence.phase == FENCE_MOVED)
        return SUCCESSOR_UNROUTABLE;
    if (queue_is_frozen(ret->to->queue) ||
        (is_repeated &&
         (is_early_retry(b, m) || publish_rate_wait_ms(b, ret->tenant) > OVERDRAFT_MS)))
        return SUCCESSOR_WAITS;
    work_charge(b, 2 * WORK_DECISION_STEPS + forwarding_cost_bytes(&forwarding) / WORK_STEP_BYTES +
                       4 * (uint64_t)m->fields.attributes_size);
    enum status status = build(b, m, &forwarding, &target, &ret->publish);
    enum successor_verdict verdict = status == ST_OK         ? admit(b, ret, &survey)
                                     : status == ST_NOMEM    ? SUCCESSOR_WAITS
                                     : status == ST_CONFLICT ? lead_nowhere(&survey)
                                                             : SUCCESSOR_UNROUTABLE;
    if (verdict == SUCCESSOR_ADMITTED && is_held_cb(ctx, ret->route))
        verdict = SUCCESSOR_FULL;
    uint64_t bodies = is_by_names ? route_latest(b)->copies : 1;
    if (verdict == SUCCESSOR_ADMITTED && is_repeated &&
        publish_rate_admit(b, ret->tenant, 1, bodies * ret->publish.body->size, true) !=
            FAILURE_NONE)
        verdict = SUCCESSOR_WAITS;
    if (verdict != SUCCESSOR_ADMITTED)
        blob_put(ret->publish.body);
    ret->is_unattended = survey.is_unattended && (FORWARDED_FAILURES >> m->dead_reason & 1) != 0;
    return verdict;
}

void
successor_publish(struct broker *b, struct message *m, struct successor *s)
{
    struct leader_queue *from = leader_queue_use(m->queue);
    const struct record_message fields = {
        .id = m->id, .removal = REMOVED_MOVED, .is_unattended = s->is_unattended};
    const struct tenant original = {.account = m->fields.account};
    const struct tenant *payer = s->keeps_account ? &original : s->tenant;
    uint64_t batch;
    batch_pin(b);
    message_remove(b->state, m, REMOVED_MOVED);
    batch_add_message(b, from, RECORD_DLQ_DELETE, &fields);
    if (s->is_unattended) {
        events_count_dead_letter(b->state, from->queue);
        notifications_schedule(b, from);
    }
    if (s->is_by_names) {
        b->pager.in_window.later_bytes += (uint64_t)route_latest(b)->copies * s->publish.body->size;
        route_publish_names(b, payer, &s->publish);
        blob_put(s->publish.body);
    } else {
        (void)publish_message(b, s->to, payer, &s->publish, &batch);
        s->to->used_ms = b->clock.time_ms;
        if (s->to->queue->topic == NULL)
            dispatch_soon(b, s->to);
    }
    batch_unpin(b);
}

/* A route that needs a declared queue is left out, because the deleted queue may not have been one. */
bool
successor_build_unrouted(struct broker *b, const struct message *m, struct unrouted_successor *ret)
{
    struct forward_target target;
    if (!forward_target_get(m->queue->name, metadata_slice(m->queue->metadata), &target) ||
        needs_declared(m->queue, &target))
        return false;
    uint8_t publisher_id[PUBLISHER_ID_BYTES];
    struct forwarding forwarding = forwarding_of(m, &target, publisher_id);
    *ret = (struct unrouted_successor){.payer = payer_of(b->state, m)};
    if (!target.has_key)
        target.key = forwarding_routing_key(&forwarding);
    const struct slice to = forward_target_name(&target, ret->name);
    const struct queue *found = state_queue_by_name(b->state, to);
    if (found != NULL && !topic_is_exchange(found))
        return false;
    work_charge(b, WORK_DECISION_STEPS + forwarding_cost_bytes(&forwarding) / WORK_STEP_BYTES);
    ret->target = to;
    return build(b, m, &forwarding, &target, &ret->publish) == ST_OK;
}
