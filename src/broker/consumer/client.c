/* Tracks the broker's clients. Nodes generate the client ids, so the hash needs no
 * secret key. Requests arrive in bursts from one client, so the last lookup is
 * cached. */
#include "broker/consumer/client.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/core/producer.h"
#include "broker/core/stats_levels.h"
#include "broker/core/timer.h"
#include "broker/delivery/browser.h"
#include "broker/delivery/session.h"
#include "broker/tenant/client_share.h"

#include <assert.h>

struct client_name {
    uint16_t origin;
    uint64_t id;
};

static uint64_t
hash_name(struct client_name name)
{
    return map_hash_serial(name.id + ((uint64_t)name.origin << 24));
}

static bool
has_name(const void *key, const struct map_node *node)
{
    const struct client *c = CONTAINER_OF(node, struct client, in_clients);
    const struct client_name *name = key;
    return c->id == name->id && c->origin == name->origin;
}

struct client *
client_find(struct broker *b, uint16_t origin, uint64_t id)
{
    const struct client_name name = {origin, id};
    if (b->last_client != NULL && has_name(&name, &b->last_client->in_clients))
        return b->last_client;
    struct map_node *node = map_find(&b->clients, hash_name(name), &name, has_name);
    if (node == NULL)
        return NULL;
    b->last_client = CONTAINER_OF(node, struct client, in_clients);
    return b->last_client;
}

uint64_t
client_verify_number(const struct client *c)
{
    return rpc_client_id(c->id, c->origin);
}

struct client *
client_find_verifying(struct broker *b, uint64_t number)
{
    struct client *c =
        b->is_leading ? client_find(b, (uint16_t)rpc_client(number), rpc_connection(number)) : NULL;
    return c != NULL && c->phase == CLIENT_VERIFYING ? c : NULL;
}

void
client_set_credential(struct broker *b, struct client *c, struct credential credential)
{
    uint32_t key = credential.key;
    struct tenant *old = c->tenant;
    c->key = key;
    c->generation = credential.generation;
    c->tenant = tenant_get(tenant_of_key(b->state, key, c->lq->queue));
    tenant_put(b->state, old);
    if (c->login == NULL)
        return;
    c->login->login->login_token.key = key;
    c->login->login->login_token.generation = credential.generation;
    c->login->login->login_token.tenant = tenant_number(key, c->lq->queue);
}

struct client *
client_new(struct broker *b,
           struct leader_queue *lq,
           const struct rpc_msg *from,
           const struct reattach_state *reattach_state)
{
    struct client *c = mem_alloc(sizeof *c);
    *c = (struct client){
        .id = from->conn,
        .origin = from->origin,
        .lq = lq,
        .phase = CLIENT_VERIFYING,
        .is_link = reattach_state->is_link,
        .has_lost_delivery = reattach_state->has_lost_delivery,
        .link_options = reattach_state->link_options,
        .policy = consumer_policy_of(reattach_state->consumer_kind),
        .is_paused = origin_is_paused(b, from->origin),
        .role = reattach_state->role,
        .type = reattach_state->type,
        .delivered = reattach_state->delivered,
        .charged = reattach_state->charged_bytes,
        .frames_sent = reattach_state->frames_sent,
        .sent = reattach_state->bytes_sent,
        .push = {.kind = TIMER_PUSH, .owner = c, .tenant = lq->queue->tenant},
    };
    assert((unsigned)c->role < ROLE_COUNT && (unsigned)c->type < QUEUE_TYPE_COUNT);
    client_set_credential(b, c,
                          (struct credential){reattach_state->login_token.key,
                                              reattach_state->login_token.generation});
    map_insert(&b->clients, &c->in_clients, hash_name((struct client_name){c->origin, c->id}));
    list_push_back(&lq->clients.all, &c->in_leader_queue);
    b->links += c->is_link;
    c->tenant->usage[QUOTA_LINKS] += c->is_link;
    return c;
}

struct client *
client_log_in(struct broker *b, struct leader_queue *lq, struct request *login)
{
    struct login_token *token = &login->login->login_token;
    token->queue = lq->queue->number;
    const struct link_fields *link = &login->login->link;
    token->key = link->name_size > 0 ? link->key : KEY_NONE;
    token->generation =
        link->name_size > 0 ? link->generation : login_generation(lq->queue, login->login->role);
    token->tenant = tenant_number(token->key, lq->queue);
    token->has_lifetime =
        lifetime_is_limited(lq->queue) || lq->queue->settings[SETTING_DELETE_UNUSED_SECS] > 0;
    const struct reattach_state reattach_state = {
        .login_token = *token,
        .role = login->login->role,
        .type = login->login->type,
        .is_link = login->login->link.name_size > 0,
        .link_options = link->options,
        .consumer_kind = consumer_kind_of(login->login),
    };
    struct client *c = client_new(b, lq, &login->rpc, &reattach_state);
    if (c->is_link) {
        client_open(c);
    } else {
        c->login = login;
        list_push_back(&b->verify, &c->in_verify);
    }
    return c;
}

void
client_open(struct client *c)
{
    assert(c->phase == CLIENT_VERIFYING);
    c->phase = CLIENT_OPEN;
    c->lq->clients.logged_in[c->type][c->role]++;
    queue_request_scan(c->lq->queue);
    c->lq->clients.open_count++;
    client_share_add(c);
    if (c->type == QUEUE_COPY && c->role == ROLE_SUBSCRIBER)
        list_push_back(&c->lq->clients.copy_subscribers, &c->in_copy);
}

void
client_set_unresponsive(struct client *c, bool is_unresponsive)
{
    if (c->is_unresponsive == is_unresponsive)
        return;
    c->is_unresponsive = is_unresponsive;
    if (is_unresponsive)
        c->lq->clients.unresponsive++;
    else
        c->lq->clients.unresponsive--;
    queue_request_scan(c->lq->queue);
}

void
client_set_presettled_bytes(struct broker *b, struct client *c, uint64_t bytes)
{
    if (bytes == c->presettled_bytes)
        return;
    account_add(&b->state->accounts, c->tenant->account, ACCOUNT_UNSENT,
                min_u64(bytes, MEMORY_POOLED_MAX_BYTES) -
                    min_u64(c->presettled_bytes, MEMORY_POOLED_MAX_BYTES));
    b->presettled_bytes += bytes - c->presettled_bytes;
    /* A browser's messages have not left the queue, so they already count towards its limits. */
    if (!(c->link_options & LINK_IS_BROWSER))
        c->lq->clients.presettled_bytes += bytes - c->presettled_bytes;
    c->presettled_bytes = bytes;
}

void
client_revoke(struct broker *b, struct client *c)
{
    outbox_close(b, c, END_REVOKED, batch_required_for_read(b));
    if (c->consumer != NULL)
        session_revoke(b, c->consumer);
    client_free(b, c);
}

/* Ends the session of a consuming AMQP link and requeues its unacked messages.
 * c->frames_sent must be the final number of deliveries that were sent to the link,
 * because the deliveries beyond that number are treated as never sent. The caller must
 * call dispatch(). */
static void
end_link_session(struct broker *b, struct client *c)
{
    struct list_node *head = &c->consumer->session->unacked.head;
    for (struct list_node *node = head->prev; node != head; node = node->prev) {
        struct message *m = CONTAINER_OF(node, struct message, in_unacked);
        if (m->sent_seq <= c->frames_sent)
            break;
        m->is_unseen = true;
    }
    session_end_link(b, c);
}

void
client_gone(struct broker *b, struct client *c, uint64_t frames_sent)
{
    if (frames_sent > c->frames_sent)
        c->frames_sent = frames_sent;
    if (c->consumer != NULL && c->is_link)
        end_link_session(b, c);
    else if (c->consumer != NULL)
        session_drop(b, c);
    client_free(b, c);
}

void
client_free(struct broker *b, struct client *c)
{
    client_set_unresponsive(c, false);
    assert(c->consumer == NULL);
    if (c->phase != CLIENT_VERIFYING) {
        c->lq->clients.logged_in[c->type][c->role]--;
        queue_request_scan(c->lq->queue);
        c->lq->clients.open_count--;
        if (c->role == ROLE_SUBSCRIBER)
            stats_note_consumers(b, c->lq);
    }
    if (c->producer != NULL)
        producer_detach(b, c);
    browser_end(b, c);
    b->links -= c->is_link;
    c->tenant->usage[QUOTA_LINKS] -= c->is_link;
    client_share_remove(c);
    client_set_presettled_bytes(b, c, 0);
    c->lq->used_ms = b->clock.time_ms;
    if (c->is_link)
        lifetime_check_soon(b, c->lq);
    timer_cancel(b, &c->push);
    parked_forget_client(b, c);
    if (list_is_linked(&c->in_copy))
        list_remove(&c->in_copy);
    if (list_is_linked(&c->in_verify))
        list_remove(&c->in_verify);
    if (list_is_linked(&c->in_listeners))
        list_remove(&c->in_listeners);
    list_remove(&c->in_leader_queue);
    map_remove(&b->clients, &c->in_clients);
    if (b->last_client == c)
        b->last_client = NULL;
    if (c->login != NULL)
        rpc_free(&c->login->rpc);
    tenant_put(b->state, c->tenant);
    bytes_fini(&c->buffered_replies);
    mem_free(c);
}

bool
broker_take_verify(struct broker *b, struct verify *ret_verify)
{
    struct list_node *node = list_pop_front(&b->verify);
    if (node == NULL)
        return false;
    const struct client *c = CONTAINER_OF(node, struct client, in_verify);
    const struct login_fields *login = c->login->login;
    const struct previous_login *previous = queue_previous_login(c->lq->queue, c->role);
    *ret_verify = (struct verify){
        .conn = client_verify_number(c),
        .queue = c->lq->queue->number,
        .secret = queue_login(c->lq->queue, c->role),
        .previous = previous->until_ms > broker_cluster_time_ms(b) ? &previous->login : NULL,
        .source = login->source,
        .address = login->identity.address,
        .username = slice_of(login->username, login->username_size),
        .password = slice_of(login->password, login->password_size),
    };
    if (login_is_revoked(c->lq->queue, &ret_verify->secret))
        ret_verify->secret = (struct login_secret){0}; /* This matches nothing. */
    if (login_is_revoked(c->lq->queue, &previous->login))
        ret_verify->previous = NULL;
    return true;
}

void
client_queue_init(struct leader_queue *lq)
{
    list_init(&lq->clients.all);
    list_init(&lq->clients.shares);
    list_init(&lq->clients.copy_subscribers);
}

bool
client_queue_is_idle(const struct leader_queue *lq)
{
    return list_is_empty(&lq->clients.all);
}
