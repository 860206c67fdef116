/* Logins: checks come in the order of their codes; between a good password and the rest
 * stands max-tasks, which closes without a word (holdfast-protocol(7), CLOSING).
 * Whether a session can be resumed is asked when the password is verified, so of two
 * that resume the same one the first wins. */
#include "broker/login.h"

#include "broker/authz.h"
#include "broker/client.h"
#include "broker/dispatch.h"
#include "broker/internal.h"
#include "broker/link.h"
#include "broker/outbox.h"
#include "broker/publish.h"
#include "broker/session.h"

#include <assert.h>
#include <string.h>

void
login_handle(struct broker *b, struct request *r)
{
    struct client *known = client_find(b, r->parcel.origin, r->parcel.conn);
    const struct queue *q = state_queue(b->state, r->login->queue);
    if (known != NULL) {
        /* A second login; the network thread never lets one through. */
        effect_close(b, known, TAG_NONE);
        parcel_free(&r->parcel);
        return;
    }
    if (r->login->link.name_size > 0) {
        link_attach(b, r);
        return;
    }
    if (r->code != 0 && r->code <= FAILURE_QUEUE_TYPE) {
        r->ends = true;
        reply_refuse(b, NULL, r, r->code, TAG_NONE);
        return;
    }
    if (q == NULL || parcel_connection(r->parcel.conn) != r->parcel.conn) {
        effect_close_unknown(b, &r->parcel, TAG_NONE);
        parcel_free(&r->parcel);
        return;
    }
    struct client *c = client_log_in(b, part_of(q), r);
    if (rights_take_key(b, c, r->login))
        broker_verified(b, client_verify_number(c), true);
}

/* The connection is forgotten; its CLOSED will find nobody. */
static void
refuse(struct broker *b, struct client *c, struct request *r, unsigned code)
{
    r->ends = true;
    reply_refuse(b, NULL, r, code, batch_read_tag(b));
    client_free(b, c);
}

static unsigned
check_session(struct broker *b, struct client *c, const struct login_fields *login)
{
    if (c->role != ROLE_SUBSCRIBER || c->type != QUEUE_DISTRIBUTE ||
        !login->has_session)
        return 0;
    if (!login->has_session_id)
        return FAILURE_SESSION;
    if (session_find_saved(b, c->part, &login->session) != NULL)
        return 0;
    session_doubt(b, c->part, &login->session);
    return FAILURE_SESSION;
}

/* 0, or the lowest code that the login is refused with. */
static unsigned
check(struct broker *b, struct client *c, const struct request *r)
{
    const struct login_fields *login = r->login;
    uint64_t most = session_most_capacity(c->part->queue);
    if (c->role == ROLE_ADMIN && c->type == QUEUE_COPY)
        return FAILURE_ADMIN_COPY;
    if (!rights_allow(b, c, ADMIN_GETLIVESTATS))
        return FAILURE_DENIED;
    unsigned code = check_session(b, c, login);
    if (code != 0)
        return code;
    if (r->code != 0)
        return r->code;
    if (c->role == ROLE_SUBSCRIBER && c->type == QUEUE_DISTRIBUTE) {
        if (login->has_capacity ? login->capacity < 1 || login->capacity > most
                                : !login->has_session)
            return FAILURE_CAPACITY;
        if (c->part->queue->topic != NULL)
            return FAILURE_IS_TOPIC;
    }
    if (c->role == ROLE_PUBLISHER && login->publish.body != NULL)
        return publish_check(b, c->part, c->type, &login->publish);
    return 0;
}

static void
open_subscriber(struct broker *b, struct client *c, struct request *r)
{
    const struct login_fields *login = r->login;
    uint32_t capacity = login->has_capacity ? login->capacity : 0;
    if (login->has_session)
        session_continue(b, c, session_find_saved(b, c->part, &login->session),
                         capacity, login->replay);
    else
        session_begin(b, c, capacity);
    r->reply.id = c->seat->session->id;
    reply_ok(b, c, r, REPLY_SESSION, batch_open_number(b));
    seat_update(b, c->seat);
    dispatch(b, c->part);
}

static void
open_client(struct broker *b, struct client *c, struct request *r)
{
    struct deciding outer = receipts_begin(b, &r->parcel, false);
    client_open(c);
    if (c->key_login == NULL)
        r->login->ticket.login_mark = rights_mark(&c->part->queue->logins[c->role]);
    if (c->role == ROLE_SUBSCRIBER && c->type == QUEUE_DISTRIBUTE) {
        open_subscriber(b, c, r);
    } else if (c->role == ROLE_PUBLISHER && r->login->publish.body != NULL) {
        c->last_tag = batch_read_tag(b); /* the login rests on the state too */
        publish_accept(b, c, r, &r->login->publish);
    } else {
        reply_ok(b, c, r, REPLY_STATUS, batch_read_tag(b));
    }
    receipts_end(b, outer);
}

/* The login of a connection whose password was waited for, now the caller's; NULL when
 * nobody waits. */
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
broker_verified(struct broker *b, uint64_t conn, bool is_good)
{
    struct client *c = NULL;
    struct request *r = take_login(b, conn, &c);
    if (r == NULL)
        return;
    if (!is_good) {
        refuse(b, c, r, FAILURE_LOGIN);
        return;
    }
    if (c->part->tasks >= c->part->queue->settings[SETTING_MAX_TASKS]) {
        effect_close(b, c, batch_read_tag(b));
        parcel_free(&r->parcel);
        client_free(b, c);
        return;
    }
    unsigned code = check(b, c, r);
    if (code != 0)
        refuse(b, c, r, code);
    else
        open_client(b, c, r);
}
