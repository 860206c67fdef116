/* Names and creates temporary queues and topics, and decides when their lifetimes end. */
#include "broker/client/temporary.h"

#include "broker/admin/audit.h"
#include "broker/client/jms_subscriber.h"
#include "broker/client/link.h"
#include "broker/internal.h"
#include "broker/outbox.h"
#include "broker/tenant/authz.h"
#include "queue/topic/topic.h"
#include "rpc/link_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ID_DIGITS     16
#define RANDOM_DIGITS 32
#define SUFFIX_BYTES  (ID_DIGITS + 2 + RANDOM_DIGITS) /* The name after its prefix. */
#define CHECK_MS      1000

/* --- Names --- */

static void
append_hex(struct link_fields *link, uint64_t value)
{
    char digits[ID_DIGITS + 1];
    (void)snprintf(digits, sizeof digits, "%016" PRIx64, value);
    memcpy(link->name + link->name_size, digits, ID_DIGITS);
    link->name_size += ID_DIGITS;
}

/* clock_session_id() serves as the random source here. The second half of its result
 * has 62 cryptographically secure random bits. */
void
temporary_append_random(struct broker *b, struct link_fields *link)
{
    for (int i = 0; i < RANDOM_DIGITS / ID_DIGITS; i++) {
        struct uuid id = clock_session_id(&b->clock);
        append_hex(link, get_u64(id.b + UUID_SIZE / 2));
    }
}

/* Reads the connection id and the lifetime policy from the name of a temporary queue or topic.
 * Returns false for any other name. */
static bool
parse_name(struct slice name, uint64_t *ret_connection, enum node_lifetime *ret_lifetime)
{
    char digits[ID_DIGITS + 1] = "";
    if (!name_is_temporary(name) || name.size < SUFFIX_BYTES)
        return false;
    const uint8_t *suffix = slice_end(name) - SUFFIX_BYTES;
    memcpy(digits, suffix, ID_DIGITS);
    *ret_connection = strtoull(digits, NULL, 16);
    *ret_lifetime = (enum node_lifetime)(suffix[ID_DIGITS + 1] & 3);
    return true;
}

bool
temporary_is_owner(struct broker *b, struct slice name, const struct rpc_msg *from)
{
    uint64_t owner;
    enum node_lifetime lifetime;
    return parse_name(name, &owner, &lifetime) &&
           owner == connection_id(b, from->origin, from->conn);
}

unsigned
temporary_create(struct broker *b, struct request *login)
{
    struct link_fields *link = &login->login->link;
    struct node_fields *node = &login->login->node;
    const char *prefix = name_is_topic(slice_of(link->name, link->name_size))
                             ? TOPIC_NAME_PREFIX TEMPORARY_TOPIC_PREFIX
                             : TEMPORARY_QUEUE_PREFIX;
    if (!authz_allow_role(b, (struct credential){link->key, link->generation}, prefix,
                          ROLE_PUBLISHER))
        return FAILURE_DENIED;
    link->name_size = (uint16_t)strlen(prefix);
    memcpy(link->name, prefix, link->name_size);
    append_hex(link, connection_id(b, login->rpc.origin, login->rpc.conn));
    link->name[link->name_size++] = '.';
    link->name[link->name_size++] = (char)('0' + node->lifetime);
    temporary_append_random(b, link);
    struct slice name = slice_of(link->name, link->name_size);
    node->address_size = (uint16_t)name_plain(name).size;
    memcpy(node->address, name_plain(name).data, node->address_size);
    return link_create(b, name, link->options, NULL);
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
    LIST_FOREACH (node, &lq->clients) {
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

bool
temporary_has_ended(struct broker *b, const struct leader_queue *lq)
{
    const struct queue *q = lq->queue;
    struct slice name = slice_from_text(q->name);
    bool is_empty = q->counts.messages == q->counts.dead;
    uint64_t owner = 0;
    enum node_lifetime lifetime;
    if (b->is_awaiting_gateways || queue_is_importing(q))
        return false;
    if (name_is_subscriber(name))
        /* If a subscriber's topic was deleted, its queue remains until it is empty. The
         * queue of a non-durable subscriber also ends with its last link. */
        return (q->subscription_count == 0 && q->counts.messages == 0) ||
               (!name_is_durable(name) && !links_of(b, lq, owner).has_any);
    if (!parse_name(name, &owner, &lifetime))
        return false;
    struct links links = links_of(b, lq, owner);
    if (links.has_creator)
        return false;
    if (lifetime == LIFETIME_ON_CLOSE ||
        (!links.has_owners && connection_container(b, owner) == NULL))
        return true;
    /* A subscriber's link is attached to the subscriber's queue and not to the topic,
     * so each subscription counts as a link to the topic. */
    bool has_links = links.has_any || (q->topic != NULL && q->topic->subscription_count > 0);
    return (lifetime == LIFETIME_ON_NO_MESSAGES || !has_links) &&
           (lifetime == LIFETIME_ON_NO_LINKS || is_empty);
}

void
temporary_check_soon(struct broker *b, struct leader_queue *lq)
{
    if (name_is_reserved(slice_from_text(lq->queue->name)))
        timer_advance(b, queue_timer(lq, TIMER_LIFETIME), b->clock.time_ms);
}

/* Returns true if the queue cannot end before a link is detached, a subscription is removed or an
 * access key is deleted. Each of these calls temporary_check_soon(). */
static bool
is_stable(struct broker *b, const struct leader_queue *lq)
{
    struct slice name = slice_from_text(lq->queue->name);
    if (!name_is_subscriber(name))
        return links_of(b, lq, 0).has_creator;
    return lq->queue->subscription_count > 0 &&
           (name_is_durable(name) || links_of(b, lq, 0).has_any);
}

void
temporary_check(struct broker *b, struct leader_queue *lq)
{
    uint64_t batch;
    (void)subscriber_unbind_orphan(b, lq->queue);
    bool has_ended = temporary_has_ended(b, lq);
    if (has_ended || !is_stable(b, lq))
        timer_set(b, queue_timer(lq, TIMER_LIFETIME),
                  b->clock.time_ms + (has_ended ? 1 : CHECK_MS));
    if (has_ended)
        (void)!broker_delete_queue(b, slice_from_text(lq->queue->name), &batch);
}

void
temporary_close_link(struct broker *b, struct client *c, struct request *r)
{
    struct slice name = slice_from_text(c->lq->queue->name);
    bool is_unsubscribe = name_is_durable(name) && c->role == ROLE_SUBSCRIBER;
    uint64_t owner;
    uint64_t batch;
    enum node_lifetime lifetime;
    if (is_unsubscribe && subscriber_has_consumers(c->lq, c)) {
        reply_refuse(b, c, r, FAILURE_SUBSCRIBER_ACTIVE, batch_required_for_read(b));
        return;
    }
    if (!is_unsubscribe &&
        !((c->link_options & LINK_CREATES_NODE) && parse_name(name, &owner, &lifetime) &&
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
