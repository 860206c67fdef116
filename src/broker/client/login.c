/* Handles logins. The checks run in ascending order of their error codes, so that the
 * lowest code is reported.
 *
 * The queue's limit on clients (max-tasks) is checked directly after the password. If
 * it is reached, the connection is closed without a reply (holdfast-protocol(7),
 * CLOSING).
 *
 * A request to resume a session is checked after the password too. If two clients
 * resume the same session, the one whose password is verified first succeeds. */
#include "broker/client/login.h"

#include "broker/client/link.h"
#include "broker/consumer/client.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/outbox.h"
#include "broker/core/producer.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/session.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/publish/publish.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/client_share.h"
#include "queue/message/leased.h"
#include "queue/message/message_history.h"
#include "queue/topic/subscription.h"

/* Rejects a login to a queue that is closed for a move or import (broker/operator/fence.h). A
 * client without Holdfast's protocol extensions may stop reconnecting after an error
 * reply. For such a client, this function closes the connection without a reply, as the
 * broker does when a queue is at its max-tasks limit. */
static void
refuse_frozen(struct broker *b, struct request *r)
{
    explicit_bzero(r->login->password, sizeof r->login->password);
    if (r->login->is_extended) {
        r->ends = true;
        reply_refuse(b, NULL, r, FAILURE_MOVING, batch_required_for_read(b));
        return;
    }
    outbox_close_sender(b, &r->rpc, END_MOVING, batch_required_for_read(b));
    rpc_free(&r->rpc);
}

/* Returns true if the login has the id and a valid secret of an access key. In that case,
 * makes that key the client's credential. */
static bool
check_access_key(struct broker *b, struct client *c, const struct login_fields *login)
{
    const struct access_key *key =
        access_key_find(authz_keys(b), slice_of(login->username, login->username_size));
    struct credential credential;
    if (key == NULL || !access_has_secret(key, slice_of(login->password, login->password_size),
                                          b->clock.time_ms, &credential))
        return false;
    client_set_credential(b, c, credential);
    return true;
}

void
login_handle(struct broker *b, struct request *r)
{
    struct client *known = client_find(b, r->rpc.origin, r->rpc.conn);
    const struct queue *q = state_queue(b->state, r->login->queue);
    if (known != NULL) {
        /* This is a second login, which the network thread should have rejected. */
        outbox_close(b, known, END_LOST, BATCH_NONE);
        rpc_free(&r->rpc);
        return;
    }
    if (r->login->node.request == NODE_CONNECTION) {
        connection_log_in(b, r);
        return;
    }
    if (r->login->link.name_size > 0) {
        link_attach(b, r);
        return;
    }
    if (r->code != FAILURE_NONE && r->code <= FAILURE_QUEUE_TYPE) {
        r->ends = true;
        reply_refuse(b, NULL, r, r->code, BATCH_NONE);
        return;
    }
    if (q == NULL || rpc_connection(r->rpc.conn) != r->rpc.conn) {
        outbox_close_sender(b, &r->rpc, END_LOST, BATCH_NONE);
        rpc_free(&r->rpc);
        return;
    }
    if (queue_is_frozen(q)) {
        refuse_frozen(b, r);
        return;
    }
    struct client *c = client_log_in(b, leader_queue_use(q), r);
    if (check_access_key(b, c, r->login))
        broker_verified(b, client_verify_number(c), true);
}

/* Rejects the login and frees the client. The connection's later RPC_CLOSED finds no
 * client. */
static void
refuse(struct broker *b, struct client *c, struct request *r, enum failure code)
{
    r->ends = true;
    reply_refuse(b, NULL, r, code, batch_required_for_read(b));
    client_free(b, c);
}

static enum failure
check_session(struct broker *b, struct client *c, const struct login_fields *login)
{
    if (c->role != ROLE_SUBSCRIBER || c->type != QUEUE_DISTRIBUTE || !login->has_session)
        return FAILURE_NONE;
    if (!login->has_session_id)
        return FAILURE_SESSION;
    if (session_find_saved(b, c->lq, &login->session) != NULL)
        return FAILURE_NONE;
    session_probe(b, c->lq, &login->session);
    return FAILURE_SESSION;
}

/* Returns the lowest error code that applies to the login, or 0. */
static enum failure
check(struct broker *b, struct client *c, struct request *r)
{
    const struct login_fields *login = r->login;
    if (c->role == ROLE_ADMIN && c->type == QUEUE_COPY)
        return FAILURE_ADMIN_COPY;
    if (!authz_allow_role(b, client_credential(c), c->lq->queue->name, c->role))
        return FAILURE_DENIED;
    if (c->role == ROLE_SUBSCRIBER && c->lq->queue->purpose != PURPOSE_ORDINARY)
        return FAILURE_NOT_OWNER;
    if (c->role == ROLE_SUBSCRIBER && lifetime_is_locked(b, c->lq->queue, &r->rpc))
        return FAILURE_EXCLUSIVE_QUEUE;
    enum failure code = check_session(b, c, login);
    if (code != FAILURE_NONE)
        return code;
    if (r->code != FAILURE_NONE)
        return r->code;
    code = client_share_admit(b, c->lq, c->tenant, QUOTA_CONNECTIONS);
    if (code != FAILURE_NONE)
        return code;
    if (c->role == ROLE_SUBSCRIBER && c->type == QUEUE_DISTRIBUTE) {
        if (login->has_capacity ? !session_allows_capacity(c, login->capacity)
                                : !login->has_session)
            return FAILURE_CAPACITY;
        if (c->lq->queue->topic != NULL)
            return FAILURE_IS_TOPIC;
    }
    if (c->role == ROLE_PUBLISHER && login->has_producer)
        return producer_check_login(b, c, login);
    if (c->role == ROLE_PUBLISHER && login->publish.body != NULL) {
        publish_apply_defaults(b, c->lq->queue, &r->login->publish);
        code = publish_check(b, c, &login->publish);
        admission_explain(b, c->lq, &login->publish, code, &r->reply.late);
    }
    if (code != FAILURE_NONE)
        rejections_add(b, c->lq->queue, c->tenant, code, 1);
    return code;
}

static void
open_subscriber(struct broker *b, struct client *c, struct request *r)
{
    const struct login_fields *login = r->login;
    uint32_t capacity = session_limit_capacity(c, login->capacity);
    c->link_options = login->link.options & LINK_SETTLES_WITHDRAWN;
    if (login->has_session) {
        struct consumer *saved = session_find_saved(b, c->lq, &login->session);
        session_continue(b, c, saved, identity_name(&login->identity),
                         login->has_capacity ? capacity : saved->session->capacity, login->replay);
        /* A client revokes whatever is not resent. Without a reason, that would only stop the
         * handlers of durability-0 messages, which a new leader lacks. */
        uint64_t notices =
            c->link_options & LINK_SETTLES_WITHDRAWN ? withdrawn_jobs_count(saved->session) : 0;
        if (login->replay && saved->has_lost_message)
            r->reply.number = 1 + notices + saved->session->unacked_count;
    } else {
        session_begin(b, c, identity_name(&login->identity), capacity);
    }
    r->reply.id = c->consumer->session->id;
    session_set_identity(b, c, &login->identity);
    reply_ok(b, c, r, REPLY_SESSION, batch_open_number(b));
    withdrawn_jobs_attach(b, c);
    consumer_update(b, c->consumer);
    dispatch(b, c->lq);
}

static struct login_settings
settings_of(const struct queue *q)
{
    return (struct login_settings){
        .max_message_bytes = (uint32_t)setting_effective(q->settings, SETTING_MAX_MESSAGE_BYTES),
        .consumer_timeout_secs = (uint32_t)q->settings[SETTING_CONSUMER_TIMEOUT_SECS],
        .ack_timeout_secs = (uint32_t)q->settings[SETTING_ACK_TIMEOUT_SECS],
        .max_capacity = (uint32_t)session_max_capacity(q),
    };
}

static void
open_client(struct broker *b, struct client *c, struct request *r)
{
    struct current_request outer = reply_log_begin(b, &r->rpc, false);
    client_open(c);
    if (r->login->is_extended)
        r->login->settings = settings_of(c->lq->queue);
    if (c->role == ROLE_SUBSCRIBER && c->type == QUEUE_DISTRIBUTE) {
        open_subscriber(b, c, r);
    } else if (c->role == ROLE_PUBLISHER && r->login->has_producer) {
        producer_log_in(b, c, r);
    } else if (c->role == ROLE_PUBLISHER && r->login->publish.body != NULL) {
        /* The login carries a message, and gets a single reply. That reply must wait
         * not only for the message, but also for any uncommitted change on which the
         * login's success depends. */
        c->last_required_batch = batch_required_for_read(b);
        publish_accept(b, c, r, &r->login->publish);
    } else {
        reply_ok(b, c, r, REPLY_STATUS, batch_required_for_read(b));
    }
    reply_log_end(b, outer);
}

/* Returns the login request of a client that waits for its password check, with the
 * password erased. The caller owns the request. Returns NULL if there is no such
 * client. */
static struct request *
take_login(struct broker *b, uint64_t conn, struct client **ret_client)
{
    struct client *c = client_find_verifying(b, conn);
    if (c == NULL)
        return NULL;
    struct request *r = c->login;
    c->login = NULL;
    if (list_is_linked(&c->in_verify))
        list_remove(&c->in_verify);
    explicit_bzero(r->login->password, sizeof r->login->password);
    *ret_client = c;
    return r;
}

void
broker_not_verified(struct broker *b, uint64_t conn)
{
    struct client *c = NULL;
    struct request *r = take_login(b, conn, &c);
    if (r != NULL)
        refuse(b, c, r, FAILURE_LOGINS);
}

void
broker_verified(struct broker *b, uint64_t conn, bool is_valid)
{
    struct client *c = NULL;
    struct request *r = take_login(b, conn, &c);
    if (r == NULL)
        return;
    /* The password may have been revoked while it was being checked. */
    if (!is_valid ||
        (c->key == KEY_NONE && !login_accepts(c->lq->queue, c->role, client_credential(c)))) {
        refuse(b, c, r, FAILURE_LOGIN);
        return;
    }
    if (c->lq->clients.open_count >=
        setting_max_tasks(c->lq->queue->settings, b->node_memory_bytes)) {
        outbox_close(b, c, END_LOST, batch_required_for_read(b));
        rpc_free(&r->rpc);
        client_free(b, c);
        return;
    }
    enum failure code = check(b, c, r);
    if (code != FAILURE_NONE)
        refuse(b, c, r, code);
    else
        open_client(b, c, r);
}
