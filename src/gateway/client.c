/* Guests: each client's requests until they are answered, and where it stands. All that it
 * asks passes gateway_handle(), and all that it is told gateway_give() or answer(). */
#include "gateway/internal.h"

#include "base/mem.h"
#include "rpc/api_request.h"

#include <string.h>

static uint64_t
hash_conn(uint64_t conn)
{
    uint64_t x =
        conn * UINT64_C(0x9e3779b97f4a7c15); /* this node has made the number */
    return x ^ (x >> 32);
}

static bool
has_conn(const void *key, const struct map_node *node)
{
    return CONTAINER_OF(node, struct guest, in_map)->conn == *(const uint64_t *)key;
}

struct guest *
guest_find(struct gateway *g, uint64_t conn)
{
    if (g->last_guest != NULL && g->last_guest->conn == conn)
        return g->last_guest;
    struct map_node *node = map_find(&g->by_conn, hash_conn(conn), &conn, has_conn);
    if (node == NULL)
        return NULL;
    return g->last_guest = CONTAINER_OF(node, struct guest, in_map);
}

static struct guest *
guest_new(struct gateway *g, uint64_t conn)
{
    struct guest *guest = mem_alloc(sizeof *guest);
    *guest = (struct guest){.conn = conn, .phase = GUEST_CALLING};
    list_init(&guest->asked);
    map_insert(&g->by_conn, &guest->in_map, hash_conn(conn));
    list_push_back(&g->guests, &guest->in_guests);
    g->status.clients++;
    return guest;
}

static void
unlink_asked(struct gateway *g, struct parcel *asked)
{
    list_remove(&asked->in_queue);
    g->lent = NULL;
    g->status.unanswered--;
}

void
guest_free(struct gateway *g, struct guest *guest)
{
    LIST_FOREACH_SAFE (node, &guest->asked) {
        unlink_asked(g, asked_of(node));
        parcel_free(asked_of(node));
    }
    map_remove(&g->by_conn, &guest->in_map);
    list_remove(&guest->in_guests);
    g->last_guest = NULL;
    g->status.clients--;
    g->left_bytes -= guest->left_bytes;
    mem_free_secret(guest->key);
    mem_free(guest->sent);
    mem_free(guest);
}

/* The whole connection, also of a link: its door counts on answers that will not come. */
static void
close_connection(struct gateway *g, uint64_t conn)
{
    struct parcel *parcel = mem_alloc(sizeof *parcel);
    *parcel = (struct parcel){.conn = parcel_connection(conn), .kind = PARCEL_CLOSE};
    mail_chain_add(&g->out, &parcel->mail);
    g->status.closed_total++;
}

void
guest_cut(struct gateway *g, struct guest *guest)
{
    if (!guest->is_closed || !list_is_empty(&guest->asked))
        close_connection(g, guest->conn);
    guest_free(g, guest);
}

/* --- What it asks --- */

void
guest_ask(struct gateway *g, struct guest *guest, struct parcel *asked)
{
    if (asked->kind != PARCEL_CALL)
        CONTAINER_OF(asked, struct request, parcel)->back =
            asked->number - asked_of(guest->asked.head.next)->number;
    channel_put(&g->channel, parcel_copy(asked));
}

static const struct blob *
body_of(const struct parcel *asked, uint8_t part)
{
    const struct request *r = (const struct request *)(const void *)asked;
    const struct call *call = (const struct call *)(const void *)asked;
    if (asked->kind == PARCEL_CALL)
        return call->send != NULL && part < call->entries
                   ? call->send[part].publish.body
                   : NULL;
    if (asked->kind == PARCEL_LOGIN)
        return r->login->publish.body;
    if (asked->kind == PARCEL_ADMIN)
        return r->admin->publish.body;
    return asked->kind == PARCEL_PUBLISH ? r->publish.body : NULL;
}

/* About: with its copy in the channel, and the reply that will wait at the leader. */
static size_t
memory_of(const struct parcel *asked)
{
    size_t size_bytes = 2 * (asked->kind == PARCEL_PUBLISH ? sizeof(struct request)
                                                           : sizeof(struct call));
    if (asked->kind != PARCEL_CALL)
        size_bytes += CONTAINER_OF(asked, const struct request, parcel)->expected_bytes;
    uint8_t parts = asked->kind == PARCEL_CALL ? CALL_ENTRIES : 1;
    for (uint8_t part = 0; part < parts && body_of(asked, part) != NULL; part++)
        size_bytes += body_of(asked, part)->size;
    return size_bytes;
}

/* No network thread counts it any more, and it may be long on its way. */
static void
note_left(struct gateway *g, struct guest *guest)
{
    LIST_FOREACH (node, &guest->asked)
        guest->left_bytes += memory_of(asked_of(node));
    g->left_bytes += guest->left_bytes;
}

static void
note_signal(struct guest *guest, const struct signal *signal)
{
    guest->standing.frames_sent = signal->frames_sent;
    guest->standing.bytes_sent = signal->bytes_sent;
    guest->is_closed = signal->parcel.kind == PARCEL_CLOSED;
}

void
gateway_handle(struct gateway *g, struct parcel *parcel)
{
    if (call_is_release(parcel)) { /* it has no client and gets no reply */
        channel_put(&g->channel, parcel);
        return;
    }
    struct guest *guest = guest_find(g, parcel->conn);
    bool is_first =
        guest == NULL && (parcel->kind == PARCEL_LOGIN || parcel->kind == PARCEL_CALL);
    /* The number of an AMQP link has come round before its end was heard of. */
    bool is_reused = guest != NULL && guest->is_closed && parcel->kind == PARCEL_LOGIN;
    if ((is_first && g->has_given_up) || is_reused)
        close_connection(g, parcel->conn);
    else if (is_first)
        guest = guest_new(g, parcel->conn);
    if (guest == NULL || guest->is_closed) { /* it was cut, and has not heard so yet */
        parcel_free(parcel);
        return;
    }
    if (!parcel_is_asked(parcel->kind)) {
        note_signal(guest, CONTAINER_OF(parcel, struct signal, parcel));
        if (guest->is_closed)
            note_left(g, guest);
        channel_put(&g->channel, parcel);
        return;
    }
    if (parcel->kind == PARCEL_LOGIN && guest->phase == GUEST_CALLING)
        guest->phase = GUEST_ASKING;
    if (parcel->kind == PARCEL_CALL)
        CONTAINER_OF(parcel, struct call, parcel)->asked_ms = g->now_ms;
    parcel->number = ++g->last_number;
    list_push_back(&guest->asked, &parcel->in_queue);
    g->status.unanswered++;
    guest_ask(g, guest, parcel);
}

void
guest_put_attach(struct gateway *g, const struct guest *guest)
{
    uint32_t count = guest->sent_end - guest->sent_from;
    struct attach *a = mem_calloc(1, sizeof *a + count * sizeof *a->sent);
    a->parcel = (struct parcel){.conn = guest->conn, .kind = PARCEL_ATTACH};
    a->standing = guest->standing;
    if (guest->key != NULL)
        a->key = *guest->key;
    a->sent_count = count;
    if (count > 0)
        memcpy(a->sent, guest->sent + guest->sent_from, count * sizeof *a->sent);
    channel_put(&g->channel, &a->parcel);
}

void
guest_put_closed(struct gateway *g, const struct guest *guest)
{
    struct signal *signal = mem_alloc(sizeof *signal);
    *signal = (struct signal){{.conn = guest->conn, .kind = PARCEL_CLOSED},
                              guest->standing.frames_sent,
                              guest->standing.bytes_sent};
    channel_put(&g->channel, &signal->parcel);
}

struct parcel *
guest_find_asked(struct guest *guest, uint32_t number)
{
    LIST_FOREACH (node, &guest->asked) {
        int32_t ahead = (int32_t)(asked_of(node)->number - number);
        if (ahead >= 0)
            return ahead == 0 ? asked_of(node) : NULL;
    }
    return NULL;
}

/* An entry has a client's publishes one after the other, so the next one is tried first. */
struct slice
gateway_body(struct gateway *g, uint64_t conn, uint32_t number, uint8_t part)
{
    struct guest *guest = guest_find(g, conn);
    struct parcel *asked = NULL;
    if (guest == NULL)
        return slice_of(NULL, 0);
    if (g->lent != NULL && asked_of(g->lent)->conn == conn &&
        g->lent->next != &guest->asked.head)
        asked = asked_of(g->lent->next);
    if (asked == NULL || asked->number != number)
        asked = guest_find_asked(guest, number);
    const struct blob *body = asked == NULL ? NULL : body_of(asked, part);
    g->lent = asked == NULL ? NULL : &asked->in_queue;
    return body == NULL ? slice_of(NULL, 0) : blob_slice(body);
}

/* --- What it holds --- */

static void
add_sent(struct guest *guest, const struct uuid *id)
{
    uint32_t count = guest->sent_end - guest->sent_from;
    if (count == ATTACH_SENT_MOST) { /* no session holds so many */
        guest->sent_from++;
        count--;
    }
    if (guest->sent_end == guest->sent_capacity && count >= guest->sent_capacity / 2) {
        guest->sent_capacity = 2 * guest->sent_capacity + 2;
        guest->sent =
            mem_realloc(guest->sent, guest->sent_capacity * sizeof *guest->sent);
    } else if (guest->sent_end == guest->sent_capacity) {
        memmove(guest->sent, guest->sent + guest->sent_from,
                count * sizeof *guest->sent);
        guest->sent_from = 0;
        guest->sent_end = count;
    }
    guest->sent[guest->sent_end++] =
        (struct sent_message){*id, guest->standing.delivered};
}

static void
remove_sent(struct guest *guest, const struct uuid *id)
{
    struct sent_message *first = guest->sent + guest->sent_from;
    for (uint32_t i = 0; i < guest->sent_end - guest->sent_from; i++) {
        if (memcmp(&first[i].id, id, sizeof *id) != 0)
            continue;
        memmove(first + 1, first, i * sizeof *first);
        guest->sent_from++;
        return;
    }
}

/* --- What it is told --- */

static void
note_login(struct guest *guest,
           const struct login_fields *login,
           const struct request *answer)
{
    struct standing *s = &guest->standing;
    guest->phase = answer->reply.code == 0 ? GUEST_OPEN : GUEST_ENDED;
    s->ticket = answer->login->ticket;
    s->role = login->role;
    s->type = login->type;
    s->is_link = login->link.name_size > 0;
    s->is_taking = login->link.is_taking;
    s->session = answer->reply.id;
    if (guest->phase == GUEST_OPEN && !s->is_link && s->ticket.login_mark == 0 &&
        login->username_size <= ACCESS_ID_BYTES &&
        login->password_size <= ACCESS_SECRET_BYTES) {
        guest->key = mem_calloc(1, sizeof *guest->key);
        memcpy(guest->key->id, login->username, login->username_size);
        memcpy(guest->key->secret, login->password, login->password_size);
    }
}

static void
note_admin(struct standing *s,
           const struct admin_fields *admin,
           const struct reply *reply)
{
    if (!admin->has_subscribe)
        return;
    if (admin->command == ADMIN_GETLIVESTATS && reply->code == 0)
        s->push_secs = admin->subscribe_secs;
    if (admin->command == ADMIN_NOTICES &&
        (reply->code == 0 || reply->code == FAILURE_LISTENERS)) {
        s->is_listening = reply->code == 0 && reply->number > 0;
        s->last_event = s->is_listening ? reply->number - 1 : 0;
    }
}

static void
note_reply(struct guest *guest, struct request *asked, const struct request *answer)
{
    const struct reply *reply = &answer->reply;
    enum parcel_kind kind = asked->parcel.kind;
    if (kind == PARCEL_SETTLE && guest->sent != NULL && reply->code == 0) {
        remove_sent(guest, &asked->settle.id);
    } else if (kind == PARCEL_CAPACITY && guest->standing.is_link && reply->code == 0) {
        guest->standing.credit = asked->credit;
    } else if (kind == PARCEL_ADMIN) {
        note_admin(&guest->standing, asked->admin, reply);
    } else if (kind == PARCEL_LOGIN && guest->phase == GUEST_ASKING) {
        note_login(guest, asked->login, answer);
        explicit_bzero(asked->login->password, sizeof asked->login->password);
    }
    if (reply->after != AFTER_NOTHING)
        guest->phase = GUEST_ENDED;
}

/* answered: the parcel that was kept, or the copy that this node's own broker had. */
static void
answer(struct gateway *g,
       struct guest *guest,
       struct parcel *asked,
       struct parcel *answered)
{
    if (asked->kind != PARCEL_CALL)
        note_reply(guest, (struct request *)(void *)asked,
                   (struct request *)(void *)answered);
    unlink_asked(g, asked);
    if (asked != answered)
        parcel_free(asked);
    mail_chain_add(&g->out, &answered->mail);
    if (guest->phase == GUEST_CALLING && !guest->is_closed &&
        list_is_empty(&guest->asked))
        guest_free(g, guest);
}

static void
note_news(struct guest *guest, const struct parcel *parcel)
{
    struct standing *s = &guest->standing;
    const void *whole = parcel;
    if (parcel->kind == PARCEL_DELIVERY) {
        const struct delivery *d = whole;
        s->delivered++;
        s->charged_bytes += d->charge_bytes;
        if (d->has_id && !d->is_taken)
            add_sent(guest, &d->id);
    } else if (parcel->kind == PARCEL_NOTICE && guest->sent != NULL) {
        remove_sent(guest, &((const struct notice *)whole)->id);
    } else if (parcel->kind == PARCEL_DRAINED) {
        s->credit = (struct credit_fields){0, 0};
    } else if (parcel->kind == PARCEL_PUSH &&
               ((const struct push *)whole)->event.size > 0) {
        s->last_event = ((const struct push *)whole)->event_number;
    } else if (parcel->kind == PARCEL_CLOSE) {
        guest->phase = GUEST_ENDED;
    }
}

void
gateway_give(struct gateway *g, struct parcel *parcel)
{
    struct guest *guest = guest_find(g, parcel->conn);
    if (guest != NULL && parcel_is_asked(parcel->kind)) {
        struct parcel *asked = guest_find_asked(guest, parcel->number);
        if (asked != NULL) {
            answer(g, guest, asked, parcel);
            return;
        }
    } else if (guest != NULL && parcel->kind == PARCEL_CLOSED) {
        guest_free(g, guest);
    } else if (guest != NULL) {
        note_news(guest, parcel);
        mail_chain_add(&g->out, &parcel->mail);
        return;
    }
    parcel_free(parcel);
}

/* --- The same as items --- */

struct codec_message
guest_find_message_cb(void *ctx, const struct uuid *id)
{
    const struct gateway *g = ctx;
    const struct message *m = g->queue == NULL ? NULL : queue_message(g->queue, id);
    if (m == NULL || m->is_damaged)
        return (struct codec_message){NULL, NULL};
    return (struct codec_message){m->body, &m->fields};
}

/* The log may have a delivery for a link that has not been told of its login yet. */
static const struct queue *
queue_of(const struct gateway *g, const struct guest *guest)
{
    struct list_node *first = list_first(&guest->asked);
    if (guest->phase != GUEST_ASKING || first == NULL ||
        asked_of(first)->kind != PARCEL_LOGIN)
        return state_queue(g->state, guest->standing.ticket.queue);
    const struct link_fields *link =
        &CONTAINER_OF(asked_of(first), struct request, parcel)->login->link;
    return state_queue_by_name(g->state, slice_of(link->name, link->name_size));
}

enum status
guest_read_news(struct gateway *g,
                const struct guest *guest,
                const struct item *item,
                struct parcel **ret_parcel)
{
    g->queue =
        guest != NULL && item->kind == PARCEL_DELIVERY ? queue_of(g, guest) : NULL;
    return item_get_news(&g->reader, item, ret_parcel);
}

/* Removes messages from a logged RECEIVE reply if their leases have ended. The old leader may have
 * released them because it never sent this reply, and another consumer may have them now. */
static void
drop_ended_leases(const struct queue *q, struct call *call)
{
    uint32_t count = 0;
    if (call->verb != CALL_RECEIVE)
        return;
    for (uint32_t i = 0; i < call->message_count; i++) {
        const struct call_handle *handle = &call->messages[i].handle;
        const struct message *m = q == NULL ? NULL : queue_message(q, &handle->id);
        bool is_leased =
            m != NULL && m->place == PLACE_LEASED && m->given.lease == handle->lease;
        if (is_leased || handle->lease == 0) /* a browsed message has no lease */
            call->messages[count++] = call->messages[i];
        else
            blob_put(call->messages[i].body);
    }
    call->message_count = count;
}

enum status
guest_take_item(struct gateway *g,
                struct guest *guest,
                const struct item *item,
                bool is_final)
{
    if (!parcel_is_asked(item->kind)) {
        struct parcel *parcel = NULL;
        enum status st = guest_read_news(g, guest, item, &parcel);
        if (st == ST_OK)
            gateway_give(g, parcel);
        return st;
    }
    struct parcel *asked =
        guest == NULL ? NULL : guest_find_asked(guest, item_number(item));
    if (asked == NULL)
        return ST_OK;
    struct call *call = (struct call *)(void *)asked;
    if (asked->kind == PARCEL_CALL)
        g->queue =
            state_queue_by_name(g->state, slice_of(call->queue, call->queue_size));
    else
        g->queue = NULL;
    enum status st = item_get_answer(&g->reader, item, asked);
    if (st == ST_INVALID || (st == ST_AGAIN && !is_final)) {
        parcel_clear_answer(asked); /* the next leader may be sent a copy of it */
        return st;
    }
    if (is_final && asked->kind == PARCEL_CALL)
        drop_ended_leases(g->queue, call);
    answer(g, guest, asked, asked);
    return ST_OK;
}
