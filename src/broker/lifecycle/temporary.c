/* Names and creates temporary queues and topics, and decides when their lifetimes end. */
#include "broker/lifecycle/temporary.h"

#include "broker/core/audit.h"
#include "broker/core/changes.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/roles.h"
#include "broker/delivery/trim.h"
#include "broker/lifecycle/exchanges.h"
#include "broker/lifecycle/jms_subscriber.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/operator/operate.h"
#include "broker/tenant/authz.h"
#include "queue/message/drops.h"
#include "queue/message/waiting.h"
#include "queue/metadata.h"
#include "queue/topic/holding.h"
#include "queue/topic/topic.h"
#include "rpc/link_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define WORD_DIGITS 16
#define CHECK_MS    1000
#define SOON_MS     20
#define NEVER       UINT64_MAX

/* --- Names and owners --- */

/* clock_session_id() serves as the random source here. The second half of its result
 * has 62 cryptographically secure random bits. */
void
temporary_append_random(struct broker *b, char *name, uint16_t *size)
{
    for (int i = 0; i < 2; i++) {
        char digits[WORD_DIGITS + 1];
        struct uuid id = clock_session_id(&b->clock);
        (void)snprintf(digits, sizeof digits, "%016" PRIx64, get_u64(id.b + UUID_SIZE / 2));
        memcpy(name + *size, digits, WORD_DIGITS);
        *size += WORD_DIGITS;
    }
}

static void
put_number(struct bytes *map, const char *name, uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    struct metadata_entry entry = {METADATA_ATTRIBUTE, slice_from_text(name),
                                   slice_from_text(text)};
    metadata_edit(map, &entry, false);
}

void
temporary_put_owner(const struct broker *b, struct bytes *map, const struct rpc_msg *from)
{
    put_number(map, METADATA_CONNECTION, connection_id(b, from->origin, from->conn));
}

bool
temporary_is_owner_silent(struct broker *b, const struct queue *q)
{
    uint64_t owner;
    return lifetime_attribute(q, METADATA_CONNECTION, &owner) &&
           !connection_is_responsive(b, owner);
}

enum failure
temporary_create(struct broker *b, struct request *login)
{
    struct link_fields *link = &login->login->link;
    struct node_fields *node = &login->login->node;
    const struct slice given = slice_of(link->name, link->name_size);
    const struct slice host = virtual_host_split(given).host;
    bool is_topic = name_is_topic(given);
    char prefix[STORED_NAME_BYTES + 1];
    if (host.size > VIRTUAL_HOST_BYTES)
        return FAILURE_NAME;
    (void)virtual_host_join(
        host, slice_from_text(is_topic ? TEMPORARY_TOPIC_PREFIX : TEMPORARY_QUEUE_PREFIX), is_topic,
        prefix);
    if (!authz_allow_role(b, (struct credential){link->key, link->generation}, prefix,
                          ROLE_PUBLISHER))
        return FAILURE_DENIED;
    link->name_size = (uint16_t)strlen(prefix);
    memcpy(link->name, prefix, link->name_size);
    temporary_append_random(b, link->name, &link->name_size);
    struct slice name = slice_of(link->name, link->name_size);
    node->address_size = (uint16_t)name_plain(name).size;
    memcpy(node->address, name_plain(name).data, node->address_size);
    struct bytes map = {0};
    temporary_put_owner(b, &map, &login->rpc);
    put_number(&map, METADATA_LINK_LIFETIME, node->lifetime);
    enum failure code = link_create(b, name, link->options, NULL, slice_of(map.data, map.size));
    bytes_fini(&map);
    return code;
}

/* --- Lifetimes --- */

/* The links that a queue or topic has now. */
struct links {
    bool has_any;
    bool has_creator;
    /* True if at least one of the links is on the connection that owns the queue. */
    bool has_owners;
};

static struct links
links_of(struct broker *b, const struct leader_queue *lq, uint64_t owner)
{
    struct links links = {false, false, false};
    LIST_FOREACH (node, &lq->clients.all) {
        const struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        work_charge(b, WORK_VISIT_STEPS);
        if (!c->is_link)
            continue;
        links.has_any = true;
        links.has_owners |= connection_id(b, c->origin, c->id) == owner;
        links.has_creator = c->link_options & LINK_CREATES_NODE;
        if (links.has_creator)
            break;
    }
    return links;
}

/* The following functions return the time in ms after which one kind of lifetime must be checked
 * again. They return 0 if it has ended, and NEVER if it cannot end before an event that calls
 * lifetime_check_soon(). */

/* If a subscriber's topic was deleted, its queue remains until it is empty. The queue of a
 * non-durable subscriber also ends with its last link. */
static uint64_t
subscriber_left_ms(struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    if ((q->subscription_count == 0 && q->counts.messages == 0) ||
        (q->purpose != PURPOSE_DURABLE_SUBSCRIBER && !links_of(b, lq, 0).has_any))
        return b->is_awaiting_gateways ? CHECK_MS : 0;
    return q->subscription_count > 0 ? NEVER : CHECK_MS;
}

/* A holding queue outlives its exchange until it is empty, because a deployment may declare the
 * exchange again before the messages are due. It also stays while it reports drops, because the
 * problem would end with it. */
static uint64_t
holding_left_ms(const struct broker *b, const struct queue *q)
{
    if (holding_is_needed(holding_exchange_of(b->state, q)))
        return NEVER;
    if (q->settings[SETTING_EXPECT_DROPS] == 0 && drops_current(q, b->clock.time_ms).count > 0)
        return CHECK_MS;
    return q->counts.messages > 0 ? CHECK_MS : 0;
}

static uint64_t
links_left_ms(struct broker *b, const struct leader_queue *lq, uint64_t owner, uint64_t policy)
{
    const struct queue *q = lq->queue;
    struct links links = links_of(b, lq, owner);
    if (links.has_creator)
        return NEVER;
    if (b->is_awaiting_gateways)
        return CHECK_MS;
    if (policy == LIFETIME_ON_CLOSE || (!links.has_owners && connection_queues(b, owner) == NULL))
        return 0;
    /* A subscriber's link is attached to the subscriber's queue and not to the topic,
     * so each subscription counts as a link to the topic. */
    bool has_links = links.has_any || (q->topic != NULL && q->topic->subscription_count > 0);
    bool has_ended = (policy == LIFETIME_ON_NO_MESSAGES || !has_links) &&
                     (policy == LIFETIME_ON_NO_LINKS || q->counts.messages == q->counts.dead);
    return has_ended ? 0 : CHECK_MS;
}

static uint64_t
owner_left_ms(struct broker *b, const struct leader_queue *lq)
{
    uint64_t owner, policy;
    if (!lifetime_attribute(lq->queue, METADATA_CONNECTION, &owner))
        return NEVER;
    if (lifetime_attribute(lq->queue, METADATA_LINK_LIFETIME, &policy))
        return links_left_ms(b, lq, owner, policy);
    if (connection_queues(b, owner) != NULL)
        return NEVER;
    return b->is_awaiting_gateways && !lq->lifetime->is_owner_closed ? CHECK_MS : 0;
}

/* Between two batches of expired messages, only the timer shows that more will follow. */
bool
temporary_awaits_forwarding(const struct broker *b, const struct leader_queue *lq)
{
    const struct timer *trim = queue_timer_peek(lq, TIMER_TRIM);
    if (lq->forward.forwarder != NULL)
        return forward_is_running(lq);
    return queue_forwards(lq->queue) && timer_is_set(trim) &&
           trim->node.at <= b->clock.time_ms + (trim_is_pending(lq) ? SOON_MS : 1);
}

/* Begins or continues the wait of an ending queue for its forwarding, or returns false if that wait
 * is over. Later dead letters do not prolong it, because steady publishes would do so forever. */
static bool
linger(struct broker *b, struct lifetime *lifetime)
{
    /* A dead letter that was skipped may have a destination by now. */
    if (lifetime->ended_ms == 0 && timer_is_set(queue_timer(lifetime->lq, TIMER_FORWARD_RETRY)))
        forward_all(b, lifetime->lq);
    if (lifetime->ended_ms == 0)
        lifetime->ended_ms = b->clock.time_ms;
    return !lifetime->is_forwarded;
}

/* As in RabbitMQ, a quorum queue is in use while a get is unacknowledged. */
static bool
is_held(const struct queue *q)
{
    return q->counts.in_flight > 0 && waiting_has_quorum_order(q);
}

/* The consumers that await a reattach are counted, so these lifetimes need not wait for it. */
static uint64_t
unused_left_ms(struct broker *b, const struct leader_queue *lq)
{
    uint64_t expires_ms;
    if (consumers_count(lq) > 0)
        return NEVER;
    /* The end of an exchange would delete the dead letters that wait for a revoked route. */
    if (lq->queue->topic != NULL &&
        (lq->queue->topic->subscription_count > 0 || topic_has_revoked_route(lq->queue)))
        return NEVER;
    if (lifetime_has_flag(lq->queue, METADATA_HAD_CONSUMER))
        return 0;
    if (!lifetime_attribute(lq->queue, METADATA_EXPIRES_MS, &expires_ms))
        return NEVER;
    if (lq->lifetime->was_held || is_held(lq->queue))
        return CHECK_MS;
    uint64_t rest_ms = excess_u64(expires_ms, b->clock.mono_ms - lq->lifetime->used_mono_ms);
    /* A delay queue keeps its messages even while their destination is full or paused. */
    if (rest_ms == 0 &&
        (lq->forward.forwarder != NULL || timer_is_set(queue_timer_peek(lq, TIMER_FORWARD_RETRY)) ||
         temporary_awaits_forwarding(b, lq)) &&
        linger(b, lq->lifetime))
        return CHECK_MS / 4;
    return min_u64(rest_ms, DAY_MS);
}

static uint64_t
left_ms(struct broker *b, const struct leader_queue *lq)
{
    if (queue_is_frozen(lq->queue))
        return CHECK_MS;
    if (lq->queue->purpose >= PURPOSE_SUBSCRIBER)
        return subscriber_left_ms(b, lq);
    if (lq->queue->purpose == PURPOSE_HOLDING)
        return holding_left_ms(b, lq->queue);
    uint64_t unused_ms = unused_left_ms(b, lq);
    return min_u64(owner_left_ms(b, lq),
                   unused_ms == 0 && lq->polls.count > 0 ? CHECK_MS : unused_ms);
}

bool
temporary_has_ended(struct broker *b, const struct leader_queue *lq)
{
    return lq->lifetime != NULL && left_ms(b, lq) == 0;
}

/* If the owner of an ending queue may still be connected, makes its gateway close it after a
 * failover (gateway/failover.c). */
static void
log_lost_owner(struct broker *b, const struct leader_queue *lq)
{
    struct record record = {.type = RECORD_LOGGED_REPLIES};
    uint64_t owner, policy;
    /* A queue that ends with a link needs no record, because that link cannot be reattached. */
    if (!lifetime_attribute(lq->queue, METADATA_CONNECTION, &owner) ||
        (lifetime_attribute(lq->queue, METADATA_LINK_LIFETIME, &policy) &&
         policy == LIFETIME_ON_CLOSE) ||
        lq->lifetime->is_owner_closed || b->is_awaiting_gateways ||
        connection_queues(b, owner) != NULL)
        return;
    record.logged_replies = (struct record_logged_replies){owner, slice_from_text("")};
    batch_begin(b, true);
    batch_add(b, NULL, &record);
}

bool
temporary_delete_if_ended(struct broker *b, struct leader_queue *lq)
{
    uint64_t batch;
    if (!temporary_has_ended(b, lq) ||
        (temporary_awaits_forwarding(b, lq) && linger(b, lq->lifetime)))
        return false;
    log_lost_owner(b, lq);
    return operate_delete_queue(b, lq->queue, TRASH_ENDED, &batch) == ST_OK;
}

/* Makes the end of the owning connection schedule a check. */
static void
watch_owner(struct broker *b, struct leader_queue *lq)
{
    uint64_t owner;
    if (list_is_linked(&lq->lifetime->in_owner) ||
        !lifetime_attribute(lq->queue, METADATA_CONNECTION, &owner))
        return;
    struct list *queues = connection_queues(b, owner);
    if (queues != NULL)
        list_push_back(queues, &lq->lifetime->in_owner);
}

void
temporary_check(struct broker *b, struct leader_queue *lq)
{
    (void)subscriber_unbind_orphan(b, lq->queue);
    watch_owner(b, lq);
    if (queue_is_frozen(lq->queue) || lq->polls.count > 0 || lq->lifetime->was_held)
        lifetime_renew(b, lq->lifetime);
    lq->lifetime->was_held = is_held(lq->queue);
    uint64_t wait_ms = left_ms(b, lq);
    if (wait_ms > 0 && !exchange_ensure_holding(b, lq->queue))
        wait_ms = min_u64(wait_ms, CHECK_MS);
    if (wait_ms == NEVER || (wait_ms == 0 && temporary_delete_if_ended(b, lq)))
        return;
    timer_set(b, queue_timer(lq, TIMER_LIFETIME),
              b->clock.time_ms + (wait_ms > 0 ? wait_ms : SOON_MS));
}

/* --- Events --- */

void
temporary_keep_messages(struct broker *b, struct leader_queue *lq)
{
    if (lifetime_has_flag(lq->queue, METADATA_HAD_CONSUMER) && consumers_count(lq) == 0 &&
        lq->queue->counts.messages > 0)
        broker_metadata_set_attribute(b, lq->queue, METADATA_HAD_CONSUMER, slice_from_text(""));
}

void
temporary_close_link(struct broker *b, struct client *c, struct request *r)
{
    struct slice name = slice_from_text(c->lq->queue->name);
    bool is_unsubscribe =
        c->lq->queue->purpose == PURPOSE_DURABLE_SUBSCRIBER && c->role == ROLE_SUBSCRIBER;
    uint64_t batch, lifetime;
    if (is_unsubscribe && subscriber_has_consumers(c->lq, c)) {
        reply_refuse(b, c, r, FAILURE_SUBSCRIBER_ACTIVE, batch_required_for_read(b));
        return;
    }
    if (!is_unsubscribe && !((c->link_options & LINK_CREATES_NODE) &&
                             lifetime_attribute(c->lq->queue, METADATA_LINK_LIFETIME, &lifetime) &&
                             lifetime == LIFETIME_ON_CLOSE)) {
        reply_ok(b, c, r, REPLY_STATUS, batch_required_for_read(b));
        return;
    }
    actor_set(&b->actor, c->key >= KEY_FIRST ? ACTOR_KEY : ACTOR_ANONYMOUS, VIA_AMQP,
              authz_key_id(b, c));
    const char *peer = c->consumer != NULL ? c->consumer->identity.address : "";
    const char *port = strrchr(peer, ':');
    if (port != NULL)
        b->actor.address = actor_address_of(slice_of(peer, (size_t)(port - peer)));
    (void)!broker_delete_queue(b, name, &batch);
    broker_set_actor(b, NULL);
    reply_ok(b, NULL, r, REPLY_STATUS, batch_open_number(b));
}
