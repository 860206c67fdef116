/* Creates, reuses and replaces the queues of topic subscribers. */
#include "broker/lifecycle/jms_subscriber.h"

#include "broker/backlog/wakeups.h"
#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/lifecycle/link_queues.h"
#include "broker/lifecycle/temporary.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/fence.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/filter_pace.h"
#include "broker/tenant/quota.h"
#include "broker/topic/subscriber_rules.h"
#include "filter/form.h"
#include "queue/tenant/access.h"
#include "queue/topic/bookmark.h"
#include "queue/topic/topic.h"

#include <string.h>

/* The leader checks no-local only while it evaluates a subscription's filter. A
 * no-local subscription without a selector therefore gets the selector TRUE. */
static struct subscription_options
options_of(const struct node_fields *node, char notes[NO_LOCAL_BYTES])
{
    struct subscription_options options = {.form = FORM_NATIVE};
    if (node->selector != NULL || node->is_no_local) {
        options.language = FILTER_JMS_SELECTOR;
        options.filter =
            node->selector != NULL ? blob_slice(node->selector) : slice_from_text("TRUE");
    }
    if (node->is_no_local)
        options.notes = subscription_no_local_notes(&node->container, notes);
    return options;
}

static bool
has_options(const struct subscription *sub, const struct subscription_options *options)
{
    return sub != NULL && sub->fields.options.language == options->language &&
           slice_equal(sub->fields.options.filter, options->filter) &&
           slice_equal(sub->fields.options.notes, options->notes);
}

bool
subscriber_has_consumers(const struct leader_queue *lq, const struct client *except)
{
    LIST_FOREACH (node, &lq->clients.all) {
        const struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        if (c != except && c->consumer != NULL && !c->is_paused)
            return true;
    }
    return false;
}

/* Lets a new link take over an unshared subscriber, by closing the links that other
 * connections have to the subscriber's queue (section 2.6.1 of the AMQP standard).
 * Their clients have usually abandoned those connections. An older link on the new
 * link's own connection stays open, because it may be a detached link whose deliveries
 * belong to an open transaction. */
static void
take_over(struct broker *b, struct leader_queue *lq, const struct rpc_msg *from)
{
    LIST_FOREACH_SAFE (node, &lq->clients.all) {
        struct client *c = CONTAINER_OF(node, struct client, in_leader_queue);
        if (!c->is_link ||
            (c->origin == from->origin && rpc_connection(c->id) == rpc_connection(from->conn)))
            continue;
        outbox_close(b, c, END_TAKEN_OVER, batch_required_for_read(b));
        client_gone(b, c, c->delivered);
        dispatch_soon(b, lq);
    }
}

/* Checks the request without changing anything, so that a bad request cannot destroy an existing
 * subscriber. Returns 0 or an error code. */
static enum failure
check(struct broker *b, const struct request *login, const struct subscription_options *options)
{
    const struct link_fields *link = &login->login->link;
    const struct node_fields *node = &login->login->node;
    struct slice name = slice_of(link->name, link->name_size);
    struct slice topic = slice_of(node->topic, node->topic_size);
    char text[STORED_NAME_BYTES + 1] = "";
    memcpy(text, topic.data, topic.size);
    if (!name_is_subscriber(name) || !name_is_topic(topic))
        return FAILURE_NAME;
    if (!authz_allow_role(b, (struct credential){link->key, link->generation}, text,
                          ROLE_SUBSCRIBER))
        return FAILURE_DENIED;
    if (state_queue_by_name(b->state, topic) == NULL &&
        (!link->may_create || name_is_reserved(topic)))
        return FAILURE_NO_TOPIC;
    if (topic_is_exchange(state_queue_by_name(b->state, topic)))
        return FAILURE_IS_EXCHANGE;
    if (name_is_reserved(topic) &&
        (name_is_durable(name) || !lifetime_is_owner(b, topic, &login->rpc)))
        return FAILURE_NOT_OWNER;
    struct predicate *p = filter_pace_compile(b, options->language, options->filter, NULL);
    predicate_free(p);
    return p == NULL ? FAILURE_TOPIC_FILTER : FAILURE_NONE;
}

/* Checks that the requesting access key does not take so many of the topic's
 * subscriptions that other tenants get none. An explicit max-queues quota replaces
 * this rule. Returns 0 or an error code. */
static enum failure
admit_share(const struct broker *b, const struct topic *t)
{
    struct tenant *creator = quota_tenant_of_actor(b);
    uint64_t own = 0;
    if (creator == NULL || quota_limit(&creator->quotas, QUOTA_QUEUES) != QUOTA_AUTO)
        return FAILURE_NONE;
    for (uint32_t i = 0; i < t->reader_count; i++)
        own += t->readers[i]->tenant == creator;
    return own == 0 || quota_allows(QUOTA_AUTO, own, 1, LIMIT_SUBSCRIPTIONS - t->reader_count)
               ? FAILURE_NONE
               : quota_reject(creator, QUOTA_QUEUES, 1);
}

/* Creates the topic if it is missing, and then creates or replaces the queue and its
 * subscription. If keeps_queue is true, subscribes the existing queue instead. Returns 0 or an
 * error code. */
static enum failure
create(struct broker *b,
       const struct login_fields *login,
       const struct subscription_options *options,
       bool keeps_queue)
{
    struct slice name = slice_of(login->link.name, login->link.name_size);
    struct slice topic = slice_of(login->node.topic, login->node.topic_size);
    uint64_t batch;
    enum failure code = FAILURE_NONE;
    if (state_queue_by_name(b->state, topic) == NULL)
        code = link_create(b, topic, login->link.options, NULL, slice_of(NULL, 0));
    if (code != FAILURE_NONE)
        return code;
    const struct queue *source = state_queue_by_name(b->state, topic);
    if (subscription_find(source, name) == NULL)
        code = admit_share(b, source->topic);
    if (code != FAILURE_NONE)
        return code;
    const struct queue *old = state_queue_by_name(b->state, name);
    if (old != NULL && b->is_full)
        return FAILURE_NO_DISK_SPACE;
    if (keeps_queue)
        return topics_bind_as_owner(b, source, name, options, 0);
    if (old != NULL)
        (void)!broker_delete_queue(b, name, &batch);
    code = link_create(b, name, login->link.options, source, slice_of(NULL, 0));
    if (code != FAILURE_NONE)
        return code;
    code = topics_bind_as_owner(b, source, name, options, 0);
    if (code != FAILURE_NONE)
        (void)!broker_delete_queue(b, name, &batch);
    return code;
}

/* A restored queue waits for its own subscription, which has its position and names the topic on
 * which its client needs a permission. Returns 0, or an error code while q waits. */
static enum failure
check_restored(const struct queue *q)
{
    if (queue_is_importing(q))
        return fence_check_attach(q);
    if (q->subscription_count == 0 && bookmarks_await_topic(q))
        return FAILURE_NO_TOPIC;
    return FAILURE_NONE;
}

enum failure
subscriber_prepare(struct broker *b, struct request *login)
{
    struct link_fields *link = &login->login->link;
    const struct node_fields *node = &login->login->node;
    char notes[NO_LOCAL_BYTES];
    const struct subscription_options options = options_of(node, notes);
    enum failure code = check(b, login, &options);
    if (code == FAILURE_NONE)
        code = fence_check_attach(
            state_queue_by_name(b->state, slice_of(node->topic, node->topic_size)));
    if (code != FAILURE_NONE)
        return code;
    if (link->name_size <= LIMIT_QUEUE_NAME_BYTES &&
        slice_equal_text(virtual_host_split(slice_of(link->name, link->name_size)).name,
                         SUBSCRIBER_PREFIX))
        temporary_append_random(b, link->name, &link->name_size);
    struct slice name = slice_of(link->name, link->name_size);
    const struct queue *q = state_queue_by_name(b->state, name);
    if (q == NULL || temporary_has_ended(b, leader_queue_use(q)))
        return create(b, login->login, &options, false);
    code = check_restored(q);
    if (code != FAILURE_NONE)
        return code;
    if (!node->is_shared)
        take_over(b, leader_queue_use(q), &login->rpc);
    /* The old topic and filter are unknown, so nothing shows that the client has changed them. */
    if (name_is_durable(name) && q->subscription_count == 0)
        return create(b, login->login, &options, true);
    const struct queue *topic =
        state_queue_by_name(b->state, slice_of(node->topic, node->topic_size));
    if (has_options(subscription_find(topic, name), &options))
        return FAILURE_NONE;
    return subscriber_has_consumers(leader_queue_use(q), NULL)
               ? FAILURE_SUBSCRIBER_ACTIVE
               : create(b, login->login, &options, false);
}

enum failure
subscriber_look_up(const struct broker *b, struct login_fields *login)
{
    struct slice name = slice_of(login->link.name, login->link.name_size);
    const struct queue *q = state_queue_by_name(b->state, name);
    if (!name_is_durable(name) || q == NULL)
        return FAILURE_NO_SUBSCRIPTION;
    enum failure code = check_restored(q);
    if (code != FAILURE_NONE)
        return code;
    const struct subscription *sub = subscription_first_of(b->state, name);
    /* If the topic was deleted, reply with the queue's name instead of an error, so
     * that the client can still unsubscribe. */
    struct slice topic = sub == NULL ? name : name_plain(slice_from_text(sub->topic->name));
    login->node.address_size = (uint16_t)topic.size;
    memcpy(login->node.address, topic.data, topic.size);
    return FAILURE_NONE;
}

void
subscriber_pause_if_denied(struct broker *b, const struct subscription *sub)
{
    if (subscriber_is_denied(b, sub))
        broker_pause_queue(b, sub->queue, true);
}

bool
subscriber_unbind_orphan(struct broker *b, const struct queue *q)
{
    uint32_t key = subscriber_key(q);
    if (q->subscription_count == 0 || key < KEY_FIRST || access_find_number(b->state, key) != NULL)
        return false;
    broker_unbind(b, subscription_first_of(b->state, slice_from_text(q->name)));
    return true;
}
