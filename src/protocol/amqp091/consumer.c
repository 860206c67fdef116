/* Creates and ends the links of a channel, for consumers, gets and direct replies. */
#include "protocol/amqp091/consumer.h"

#include "base/mem.h"
#include "encoding/amqp091_table.h"
#include "rpc/link_options.h"

#include <inttypes.h>
#include <stdio.h>

/* A channel keeps the links of this many queues for further gets. */
#define IDLE_LINKS_MAX      16
#define GENERATED_TAG_BYTES 64

/* --- Links --- */

/* Returns ch->consumers, and creates it if necessary. Returns NULL if memory is exhausted. */
static struct amqp091_consumers *
consumers_of(struct amqp091_channel *ch)
{
    if (ch->consumers != NULL)
        return ch->consumers;
    struct amqp091_consumers *cs = mem_try_calloc(1, sizeof *cs);
    if (cs == NULL) {
        ch->connection->stream->ending = ENDING_NO_MEMORY;
        return NULL;
    }
    list_init(&cs->links);
    list_init(&cs->ready);
    list_init(&cs->held);
    return ch->consumers = cs;
}

static bool
is_for_replies(const struct amqp091_method *m)
{
    return m->id == AMQP091_BASIC_CONSUME && slice_equal_text(m->queue, DIRECT_REPLY_NAME);
}

static struct slice
store_text(uint8_t *to, struct slice text)
{
    if (text.size > 0)
        memcpy(to, text.data, text.size);
    return slice_of(to, text.size);
}

static void
fill_login(struct login_fields *login, const struct amqp091_method *m, struct slice stored)
{
    struct link_fields *fields = &login->link;
    login->role = ROLE_SUBSCRIBER;
    memcpy(fields->name, stored.data, stored.size);
    fields->name_size = (uint16_t)stored.size;
    fields->may_share_topic_name = true;
    fields->is_presettled = m->no_ack;
    fields->options = LINK_KEEPS_ORDER | LINK_MANY_UNSETTLED;
    if (m->id == AMQP091_BASIC_GET) {
        fields->options |= LINK_IS_PASSIVE;
    } else if (is_for_replies(m)) {
        fields->options |= LINK_CREATES_NODE;
        login->node.request = NODE_TEMPORARY;
    } else if (m->exclusive) {
        fields->options |= LINK_IS_EXCLUSIVE;
    }
}

/* Attaches a link for a basic.consume or basic.get. Returns NULL if the method has failed.
 * `identity` is that of the link that it replaces, or NULL. */
static struct amqp091_link *
link_new(struct amqp091_channel *ch,
         const struct amqp091_method *m,
         struct slice queue,
         struct slice tag,
         const struct client_identity *identity)
{
    struct amqp091 *a = ch->connection;
    char buffer[STORED_NAME_BYTES + 1];
    struct access_verdict verdict = {0};
    const struct slice host = slice_from_text(a->host);
    struct slice stored =
        is_for_replies(m)
            ? virtual_host_join(host, slice_from_text(TEMPORARY_QUEUE_PREFIX), false, buffer)
            : virtual_host_store_name(host, queue, false, buffer);
    if (!amqp_user_may(&a->user, stored, ACCESS_CONSUME, &verdict)) {
        amqp091_refuse(ch, FAILURE_DENIED, "queue", queue);
        return NULL;
    }
    struct amqp091_link *link = mem_try_calloc(1, sizeof *link + queue.size + tag.size);
    if (link == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return NULL;
    }
    struct login_fields *login = amqp091_client_init(&link->client, ch);
    if (login == NULL) {
        mem_free(link);
        return NULL;
    }
    fill_login(login, m, stored);
    login->link.verdict = verdict;
    login->identity.channel = ch->number;
    IDENTITY_SET(login->identity.tag, tag);
    struct amqp091_field field;
    for (struct slice rest = m->arguments; amqp091_table_next(&rest, &field);)
        identity_add_name(login->identity.ignored, sizeof login->identity.ignored, field.name);
    if (identity != NULL)
        login->identity = *identity;
    /* A presettled message counts against its queue's limits until it is reported as sent. */
    link->client.login->reports_all = link->is_presettled = m->no_ack;
    link->is_for_gets = m->id == AMQP091_BASIC_GET;
    link->queue = store_text(link->text, queue);
    link->tag = store_text(link->text + queue.size, tag);
    list_init(&link->waiting);
    list_push_front(&ch->consumers->links, &link->in_links);
    ch->consumers->has_had_links = ch->is_suspended = true;
    return link;
}

static void
link_free(struct amqp091_link *link)
{
    struct amqp091_channel *ch = link->client.channel;
    amqp091_link_flush(link);
    amqp091_link_set_revoked(link, 0);
    while (!list_is_empty(&link->waiting))
        amqp091_link_drop_first(link);
    if (list_is_linked(&link->in_ready))
        list_remove(&link->in_ready);
    list_remove(&link->in_links);
    if (ch->consumers->reply_link == link)
        ch->consumers->reply_link = NULL;
    amqp091_client_fini(&link->client);
    mem_free(link);
}

static bool
is_unused(const struct amqp091_link *link)
{
    return link->unsettled == 0 && link->settlements == NULL && link->client.pending_requests == 0;
}

void
amqp091_link_update(struct amqp091_link *link)
{
    struct amqp091_channel *ch = link->client.channel;
    if (ch->phase != AMQP091_CHANNEL_ACTIVE || !list_is_empty(&link->waiting))
        return;
    if (link->phase == AMQP091_LINK_CANCELLED) {
        if (!link->no_wait)
            amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_BASIC_CANCEL_OK,
                                                      .consumer_tag = link->tag});
        ch->is_suspended = false;
        link->phase = AMQP091_LINK_RETIRED;
    } else if (link->phase == AMQP091_LINK_DROPPED) {
        /* kombu fails a queue.delete if basic.cancel precedes its reply. */
        if (ch->method.size > 0 && ch->method_id == AMQP091_QUEUE_DELETE)
            return;
        if (ch->connection->wants_cancel)
            amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_BASIC_CANCEL,
                                                      .consumer_tag = link->tag,
                                                      .no_wait = true});
        link->phase = AMQP091_LINK_RETIRED;
    } else if (link->phase == AMQP091_LINK_IDLE && link->has_ended) {
        link->phase = AMQP091_LINK_RETIRED;
    }
    if (link->phase == AMQP091_LINK_RETIRED && is_unused(link))
        link_free(link);
}

void
amqp091_announce_dropped(struct amqp091_channel *ch)
{
    if (ch->consumers == NULL)
        return;
    LIST_FOREACH_SAFE (node, &ch->consumers->links) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        if (link->phase == AMQP091_LINK_DROPPED)
            amqp091_link_update(link);
    }
}

const struct login *
amqp091_consumers_set_cutoff(struct amqp091_channel *ch, enum cutoff cutoff)
{
    struct login *login = NULL;
    if (ch->consumers == NULL)
        return NULL;
    LIST_FOREACH (node, &ch->consumers->links) {
        const struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        if (link->phase != AMQP091_LINK_CONSUMING || link->client.login == NULL ||
            link->client.queue == 0)
            continue;
        login = link->client.login;
        login->account.cutoff = (uint8_t)cutoff;
    }
    return login;
}

/* Presettled links end first, because they would lose the messages that the others requeue. */
void
amqp091_consumers_log_out(struct amqp091_channel *ch)
{
    LIST_FOREACH (node, &ch->consumers->links) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        amqp091_link_flush(link);
        if (link->is_presettled)
            amqp091_client_log_out(&link->client);
    }
    LIST_FOREACH (node, &ch->consumers->links)
        amqp091_client_log_out(&CONTAINER_OF(node, struct amqp091_link, in_links)->client);
}

void
amqp091_consumers_free(struct amqp091_channel *ch)
{
    struct amqp091_consumers *cs = ch->consumers;
    amqp091_consumers_log_out(ch);
    LIST_FOREACH_SAFE (node, &cs->links)
        link_free(CONTAINER_OF(node, struct amqp091_link, in_links));
    bytes_fini(&cs->reply_address);
    bytes_fini(&cs->deferred);
    mem_free(cs->unsettled);
    mem_free(cs);
    ch->consumers = NULL;
}

static struct credit_fields
consumer_credit(const struct amqp091_consumers *cs)
{
    bool is_shared =
        cs->prefetch == 0 || (cs->shared_prefetch != 0 && cs->shared_prefetch < cs->prefetch);
    return (struct credit_fields){.limit = UINT64_MAX,
                                  .window = is_shared ? cs->shared_prefetch : cs->prefetch};
}

/* Sends the credit that the link's phase needs. A get that is repeated after a failover may already
 * have its message. */
static void
send_credit(struct amqp091_link *link, bool is_chained)
{
    struct request *r = amqp091_client_request(&link->client, RPC_CAPACITY);
    if (r == NULL)
        return;
    r->rpc.is_chained = is_chained;
    if (link->phase == AMQP091_LINK_GETTING)
        r->credit = (struct credit_fields){.limit = link->received + list_is_empty(&link->waiting),
                                           .drain = 1};
    else if (link->phase == AMQP091_LINK_CANCELLING)
        r->credit = (struct credit_fields){.cancels = true};
    else
        r->credit = consumer_credit(link->client.channel->consumers);
}

/* --- Consumers --- */

void
amqp091_on_qos(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    if (m->prefetch_size != 0) {
        amqp091_fail(ch, AMQP091_NOT_IMPLEMENTED, "prefetch_size!=0 (%" PRIu32 ")",
                     m->prefetch_size);
        return;
    }
    struct amqp091_consumers *cs = consumers_of(ch);
    if (cs == NULL)
        return;
    uint32_t old_window = consumer_credit(cs).window;
    /* As in RabbitMQ, a count for each consumer removes the shared limit. */
    cs->shared_prefetch = m->global ? m->prefetch_count : 0;
    if (!m->global)
        cs->prefetch = m->prefetch_count;
    LIST_FOREACH (node, &cs->links) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        if (link->phase == AMQP091_LINK_CONSUMING && !link->is_presettled &&
            consumer_credit(cs).window != old_window)
            send_credit(link, false);
    }
    amqp091_send_ok(ch, m, AMQP091_BASIC_QOS_OK);
    amqp091_release_held(ch);
}

static struct amqp091_link *
find_consumer(const struct amqp091_consumers *cs, struct slice tag)
{
    LIST_FOREACH (node, &cs->links) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        if (!link->is_for_gets && link->phase != AMQP091_LINK_RETIRED &&
            slice_equal(link->tag, tag))
            return link;
    }
    return NULL;
}

/* The tag includes the time, because a client that reconnects uses its old tags again. */
static struct slice
generate_tag(const struct amqp091 *a, char out[GENERATED_TAG_BYTES])
{
    (void)snprintf(out, GENERATED_TAG_BYTES, "amq.ctag-%" PRIx64 "-%" PRIx64 "-%" PRIx32,
                   a->stream->tick->now_ms, a->stream->number, a->last_client);
    return slice_from_text(out);
}

void
amqp091_on_consume(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    char generated[GENERATED_TAG_BYTES];
    struct amqp091_consumers *cs = consumers_of(ch);
    struct slice queue = m->queue;
    if (cs == NULL || !amqp091_resolve_queue(ch, &queue))
        return;
    struct slice tag =
        m->consumer_tag.size > 0 ? m->consumer_tag : generate_tag(ch->connection, generated);
    struct amqp091_link *link = NULL;
    struct amqp091_field timeout;
    if (find_consumer(cs, tag) != NULL)
        amqp091_fail(ch, AMQP091_NOT_ALLOWED, "attempt to reuse consumer tag '%.*s'",
                     AMQP091_TEXT(tag));
    else if (is_for_replies(m) && cs->reply_link != NULL)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "reply consumer already set");
    else if (is_for_replies(m) && !m->no_ack)
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED, "reply consumer cannot acknowledge");
    else if (amqp091_table_find(m->arguments, slice_from_text("x-consumer-timeout"), &timeout))
        amqp091_fail(ch, AMQP091_PRECONDITION_FAILED,
                     "a consumer cannot have its own x-consumer-timeout: declare the queue with "
                     "that argument, or set its ack-timeout-secs");
    else
        link = link_new(ch, m, queue, tag, NULL);
    if (link == NULL)
        return;
    if (is_for_replies(m))
        cs->reply_link = link;
    link->phase = AMQP091_LINK_CONSUMING;
    link->no_wait = m->no_wait;
    send_credit(link, false);
}

static void
unknown_tag_cb(struct amqp091_channel *ch,
               const struct amqp091_method *m,
               const struct rpc_msg *reply)
{
    (void)reply;
    if (!m->no_wait)
        amqp091_send(ch, &(struct amqp091_method){.id = AMQP091_BASIC_CANCEL_OK,
                                                  .consumer_tag = m->consumer_tag});
}

void
amqp091_on_cancel(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct amqp091_link *link =
        ch->consumers == NULL ? NULL : find_consumer(ch->consumers, m->consumer_tag);
    if (link == NULL) {
        amqp091_follow_chain(ch, m, unknown_tag_cb);
        return;
    }
    ch->is_suspended = true;
    link->phase = AMQP091_LINK_CANCELLING;
    link->no_wait = m->no_wait;
    send_credit(link, ch->chained > 0);
}

/* --- Gets --- */

/* Returns a link that can get a message from the queue, or NULL. Ends the least recently used links
 * beyond IDLE_LINKS_MAX. */
static struct amqp091_link *
find_idle(struct amqp091_consumers *cs, struct slice queue, bool is_presettled)
{
    unsigned unused = 0;
    LIST_FOREACH_SAFE (node, &cs->links) {
        struct amqp091_link *link = CONTAINER_OF(node, struct amqp091_link, in_links);
        if (link->phase != AMQP091_LINK_IDLE)
            continue;
        if (link->is_presettled == is_presettled && link->unsettled < link->capacity &&
            slice_equal(link->queue, queue)) {
            list_remove(node);
            list_push_front(&cs->links, node);
            return link;
        }
        if (is_unused(link) && ++unused >= IDLE_LINKS_MAX)
            link_free(link);
    }
    return NULL;
}

void
amqp091_on_get(struct amqp091_channel *ch, const struct amqp091_method *m)
{
    struct amqp091_consumers *cs = consumers_of(ch);
    struct slice queue = m->queue;
    if (cs == NULL || !amqp091_resolve_queue(ch, &queue))
        return;
    struct amqp091_link *link = find_idle(cs, queue, m->no_ack);
    bool is_chained = link != NULL && ch->chained > 0; /* A new link has a chained login. */
    if (link == NULL && (link = link_new(ch, m, queue, slice_of(NULL, 0), NULL)) == NULL)
        return;
    ch->is_suspended = true;
    link->phase = AMQP091_LINK_GETTING;
    send_credit(link, is_chained);
}

/* --- Repetition --- */

void
amqp091_link_replace(struct amqp091_link *link, const struct login_fields *login)
{
    struct amqp091_channel *ch = link->client.channel;
    const struct amqp091_method m = {
        .id = link->is_for_gets ? AMQP091_BASIC_GET : AMQP091_BASIC_CONSUME,
        .queue = link->queue,
        .no_ack = link->is_presettled,
        .exclusive = login != NULL && (login->link.options & LINK_IS_EXCLUSIVE),
    };
    struct amqp091_link *next =
        link_new(ch, &m, link->queue, link->tag, login != NULL ? &login->identity : NULL);
    if (next == NULL)
        return;
    next->phase = link->phase;
    next->no_wait = link->no_wait;
    link->phase = AMQP091_LINK_RETIRED;
    if (ch->consumers->reply_link == link)
        ch->consumers->reply_link = next;
    send_credit(next, false);
}

void
amqp091_consumers_repeat(struct amqp091_client *c, const struct request *r)
{
    struct amqp091_link *link = CONTAINER_OF(c, struct amqp091_link, client);
    if (r->rpc.kind == RPC_LOGIN)
        amqp091_link_replace(link, r->login);
    else if (link->phase == AMQP091_LINK_GETTING && link->has_ended)
        amqp091_link_replace(link, NULL);
    else if (link->phase == AMQP091_LINK_GETTING || link->phase == AMQP091_LINK_CANCELLING)
        send_credit(link, false);
    amqp091_link_update(link);
}

/* --- Direct replies --- */

struct slice
amqp091_reply_address(const struct amqp091_channel *ch)
{
    const struct amqp091_consumers *cs = ch->consumers;
    return slice_of(cs->reply_address.data, cs->reply_link == NULL ? 0 : cs->reply_address.size);
}
