/* Charges a connection to its tenant, and enforces the quota max-connections (net/slots.h).
 *
 * A protocol that authenticates on the network thread calls conn_admit() directly. An HTTP
 * connection can carry the requests of several access keys, and is charged to the latest one.
 *
 * A WebSocket login is verified by the leader, and a successful login can already store a message
 * or assign deliveries. Such a login is therefore checked twice:
 * 1. Before the request is sent, the thread predicts the tenant. If that tenant has no free slot,
 *    the request carries the quota error, which the leader returns if the credentials are valid.
 *    No slot is taken yet, because a client without valid credentials must not use up a quota.
 * 2. When the reply arrives, the connection takes the slot. This fails only if concurrent logins
 *    have taken the last slots, and the connection is then closed.
 *
 * An access key with the admin permission on * is never rejected on the admin port. Without a
 * slot, its connection retains the descriptor that it was accepted with. */
#include "net/conn/conn_steps.h"

#include <stdio.h>

/* Returns a reference to the current access keys, or NULL if the node has no key source. */
static struct access_keys *
get_keys(const struct conn *c)
{
    const struct net_shared *s = c->worker->shared;
    return s->keys_cb == NULL ? NULL : s->keys_cb(s->keys_ctx);
}

bool
conn_is_key_id(const struct conn *c, struct slice id)
{
    struct access_keys *keys = id.size > 0 ? get_keys(c) : NULL;
    bool is_key =
        keys != NULL && (access_key_find(keys, id) != NULL ||
                         (keys->expired != NULL && access_key_find(keys->expired, id) != NULL));
    access_keys_put(keys);
    return is_key;
}

void
conn_get_key_id(const struct conn *c, char ret_id[LIMIT_ACCESS_ID_BYTES + 1])
{
    struct access_keys *keys = c->used_key != KEY_NONE ? get_keys(c) : NULL;
    const struct access_key *key = keys == NULL ? NULL : access_key_by_number(keys, c->used_key);
    (void)snprintf(ret_id, LIMIT_ACCESS_ID_BYTES + 1, "%s", key == NULL ? "" : key->id);
    access_keys_put(keys);
}

/* Returns the tenant's quotas. If the tenant is not a known access key, every quota is
 * QUOTA_AUTO. */
static struct quotas
quotas_of(const struct conn *c, uint64_t tenant)
{
    struct access_keys *keys = tenant < TENANT_OF_QUEUE ? get_keys(c) : NULL;
    const struct access_key *key =
        keys == NULL ? NULL : access_key_by_number(keys, (uint32_t)tenant);
    if (key == NULL && keys != NULL && keys->expired != NULL)
        key = access_key_by_number(keys->expired, (uint32_t)tenant);
    struct quotas quotas = key == NULL ? (struct quotas){0} : key->quotas;
    access_keys_put(keys);
    return quotas;
}

/* Moves the connection's memory to the budget of another tenant, and takes ownership of the
 * reference `to`. A connection that was waiting for memory continues to wait. */
static void
move_budget(struct conn *c, struct budget_tenant *to)
{
    struct thread_budget *s = &c->worker->budget;
    struct budget_tenant *from = c->tenant;
    size_t pending_bytes = c->budgeted_bytes + c->reserved_bytes;
    from->pending_bytes -= pending_bytes;
    to->pending_bytes += pending_bytes;
    from->output_bytes -= c->output_bytes;
    to->output_bytes += c->output_bytes;
    from->reserved_reply_bytes -= c->reserved_reply_bytes;
    to->reserved_reply_bytes += c->reserved_reply_bytes;
    if (list_is_linked(&c->in_wait_list)) {
        conn_leave_wait_list(c);
        waiters_add(&s->input_waiters, &to->input_waiters, &c->in_wait_list);
    }
    if (list_is_linked(&c->in_reply_waiters)) {
        waiters_remove(&from->reply_waiters, &c->in_reply_waiters);
        waiters_add(&s->reply_waiters, &to->reply_waiters, &c->in_reply_waiters);
    }
    c->tenant = to;
    budget_put_tenant(s, from);
}

/* Moves a connection from the admin port's reserved descriptors to the pool for all
 * clients. Called when the connection starts to count against max-connections. */
static void
leave_reserve(struct conn *c)
{
    struct admission *clients = &c->worker->shared->admission;
    if (c->pool == clients)
        return;
    conn_leave_admission(c);
    admission_move_socket(c->pool, clients);
    c->pool = clients;
}

bool
conn_admit(struct conn *c, uint64_t tenant)
{
    struct thread_budget *budget = &c->worker->budget;
    struct slots *slots = &c->worker->shared->slots;
    if (c->has_tenant_slot && c->tenant->number == tenant)
        return true;
    struct quotas quotas = quotas_of(c, tenant);
    if (slots_take(slots, tenant, quota_limit(&quotas, QUOTA_CONNECTIONS),
                   c->has_tenant_slot ? &c->tenant->number : NULL)) {
        c->has_tenant_slot = true;
        leave_reserve(c);
    } else if (quotas.is_exempt && c->listener->is_admin) {
        conn_release_tenant_slot(c);
    } else {
        slots_count_rejection(slots, tenant);
        return false;
    }
    move_budget(c, budget_get_tenant(budget, tenant));
    if (quotas_limit_rate(&quotas))
        conn_reduce_window(c);
    return true;
}

/* Returns the tenant to which the leader will charge the login if its credentials are valid. */
static uint64_t
predict_tenant(const struct conn *c, const struct login_fields *login)
{
    struct access_keys *keys = get_keys(c);
    if (keys == NULL)
        return TENANT_OF_QUEUE | c->queue->number;
    struct slice password = slice_of(login->password, login->password_size);
    const struct access_key *key =
        access_key_find(keys, slice_of(login->username, login->username_size));
    struct credential credential;
    if (key == NULL || !access_has_secret(key, password, 0, &credential))
        key = access_key_find(keys, slice_from_text(c->queue->owner));
    if (key == NULL && keys->expired != NULL)
        key = access_key_find(keys->expired, slice_from_text(c->queue->owner));
    uint64_t tenant = key != NULL ? key->number : TENANT_OF_QUEUE | c->queue->number;
    access_keys_put(keys);
    return tenant;
}

void
conn_check_login_quota(struct conn *c, struct request *r)
{
    if (c->state != CONN_PREAUTH || c->stream.is_authenticated || c->queue == NULL || r->code != 0)
        return;
    c->login_tenant = predict_tenant(c, r->login);
    struct quotas quotas = quotas_of(c, c->login_tenant);
    if (!slots_has_capacity(&c->worker->shared->slots, c->login_tenant,
                            quota_limit(&quotas, QUOTA_CONNECTIONS)))
        r->code = FAILURE_QUOTA_CONNECTIONS;
}

void
conn_admit_login(struct conn *c, struct request *r)
{
    if (r->reply.code == FAILURE_QUOTA_CONNECTIONS)
        slots_count_rejection(&c->worker->shared->slots, c->login_tenant);
    if (r->reply.code != 0)
        return;
    const struct login_token *token = &r->login->login_token;
    slots_use_key(&c->worker->shared->slots, &c->used_key, token->key);
    if (conn_admit(c, token->tenant)) {
        registry_put(c, token->key, token->queue);
        return;
    }
    r->reply.after = AFTER_CLOSE;
    if (r->login->publish.body != NULL)
        /* The login included a message, which the leader has stored. The reply must
         * confirm it. */
        return;
    r->reply.code = FAILURE_QUOTA_CONNECTIONS;
    /* The client never learns the id of a new consumer session. End that session at once, so
     * that other consumers get the messages that were assigned to it. */
    LIST_FOREACH (node, &c->logins)
        CONTAINER_OF(node, struct login, in_conn)->account.is_timed_out = !r->login->has_session;
}
