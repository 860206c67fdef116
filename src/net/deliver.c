/* Deliver: parcels from the core, to the protocol of their connection.
 *
 * Nothing is written here: a connection with new output is flushed once, at the end of
 * the turn, however many parcels came for it.
 *
 * While a socket takes nothing, messages stay parcels (the connection's backlog), and
 * so does all that comes after them: a parcel refers to the body that all subscribers
 * share, output is a copy.
 *
 * Long messages wait there too when the thread has written TURN_MOST_BYTES in this
 * turn. Their connections go on in the next ones, one after the other, so that a
 * message of 1 MiB for hundreds of subscribers does not hold up everybody else. */
#include "net/deliver.h"

#include "net/conn_steps.h"

#include "base/log.h"
#include "base/mem.h"
#include "rpc/api_request.h"

#define FRESH_MOST_BYTES (4u << 20)
#define TURN_MOST_BYTES  (8u << 20)
#define COPIES_A_TURN    16
#define MALLOC_BYTES     16 /* what an allocation takes beside what was asked for */

static bool
matches(const void *key, const struct map_node *node)
{
    const uint64_t *number = key;
    return CONTAINER_OF(node, const struct conn, in_map)->stream.number == *number;
}

/* NULL when it is gone, or takes no more. */
static struct conn *
find(struct worker *w, uint64_t client)
{
    uint64_t number = parcel_connection(client);
    struct map_node *node =
        map_find(&w->by_number, map_hash_u64(number), &number, matches);
    if (node == NULL)
        return NULL;
    struct conn *c = CONTAINER_OF(node, struct conn, in_map);
    return c->state == CONN_STRANGER || c->state == CONN_OPEN ? c : NULL;
}

static void
reply(struct conn *c, struct request *r)
{
    stream_count_reply(&c->stream, r->charged_bytes, r->expected_bytes);
    conn_give(c, &r->parcel);
}

/* Of messages that the protocol will write in another form than they are kept in. */
static size_t
bytes_to_convert(const struct conn *c, const struct parcel *parcel)
{
    if (parcel->kind == PARCEL_CALL)
        return call_received_bytes(CONTAINER_OF(parcel, const struct call, parcel));
    if (parcel->kind != PARCEL_DELIVERY || c->door->protocol->keeps_deliveries)
        return 0;
    return delivery_foreign_bytes(CONTAINER_OF(parcel, const struct delivery, parcel));
}

/* The answer to a call does not wait: its leases run. */
static bool
waits_for_copy(struct conn *c, const struct parcel *parcel)
{
    return parcel->kind == PARCEL_DELIVERY &&
           bytes_to_convert(c, parcel) >= STREAM_LONG_BYTES && !conn_may_copy(c);
}

/* Takes it. */
static void
deliver(struct conn *c, struct parcel *parcel)
{
    if (parcel->kind <= PARCEL_REFUSED) {
        reply(c, CONTAINER_OF(parcel, struct request, parcel));
    } else if (parcel->kind == PARCEL_DELIVERY && c->state != CONN_OPEN) {
        /* Before its login was answered: the core never does. */
        log_limited(LOG_ERROR, "client.order", "conn=%llu reason=%s",
                    (unsigned long long)c->stream.number,
                    "\"delivery before login, closing\"");
        conn_drop(c, "delivery before login");
        parcel_free(parcel);
    } else if (parcel->kind == PARCEL_PROBE) {
        conn_probe(c);
        parcel_free(parcel);
    } else {
        bool is_answer = parcel->kind == PARCEL_CALL;
        size_t converted = bytes_to_convert(c, parcel);
        uint64_t start = output_end(&c->stream.out);
        conn_give(c, parcel);
        /* That is work, also when little comes of it, or the socket takes none. */
        if (is_answer || converted > 0)
            c->worker->share.converted_bytes +=
                converted + output_end(&c->stream.out) - start;
        if (is_answer && c->is_stalled && conn_is_drained(c))
            conn_mark_ready(c);
    }
}

static bool
has_body(const struct parcel *parcel)
{
    return parcel->kind == PARCEL_DELIVERY ||
           (parcel->kind == PARCEL_ADMIN &&
            CONTAINER_OF(parcel, const struct request, parcel)->reply.shape ==
                REPLY_MESSAGE);
}

bool
deliver_is_enough(const struct worker *w)
{
    return w->counts.sent_bytes_total - w->share.sent_before >= TURN_MOST_BYTES ||
           w->share.converted_bytes >= TURN_MOST_BYTES;
}

static bool
is_long(const struct parcel *parcel)
{
    if (parcel->kind == PARCEL_CALL)
        return call_received_bytes(CONTAINER_OF(parcel, const struct call, parcel)) >=
               STREAM_LONG_BYTES;
    return parcel->kind == PARCEL_DELIVERY &&
           CONTAINER_OF(parcel, const struct delivery, parcel)->fields.body_size >=
               STREAM_LONG_BYTES;
}

static bool
must_wait(struct conn *c, const struct parcel *parcel)
{
    if (parcel->kind == PARCEL_PROBE || parcel->kind == PARCEL_CLOSE)
        return false; /* they are for those that take nothing */
    if (c->door->protocol->keeps_deliveries)
        return false;
    return c->backlog.parcels.first != NULL ||
           (conn_is_clogged(c) && has_body(parcel)) ||
           (is_long(parcel) &&
            (deliver_is_enough(c->worker) || waits_for_copy(c, parcel)));
}

static size_t
memory_of(const struct parcel *parcel)
{
    if (parcel->kind == PARCEL_CALL)
        return sizeof(struct call) + MALLOC_BYTES;
    if (parcel->kind > PARCEL_REFUSED)
        return sizeof(struct delivery) + MALLOC_BYTES; /* the largest of the others */
    const struct request *r = CONTAINER_OF(parcel, const struct request, parcel);
    size_t size = sizeof(*r) + MALLOC_BYTES + r->context_size;
    if (parcel->kind == PARCEL_ADMIN)
        size += sizeof(*r->admin) + r->expected_bytes;
    return size;
}

/* About how much output it will be; that of a request is in expected_bytes already. */
static size_t
output_bytes_of(const struct parcel *parcel)
{
    return parcel->kind == PARCEL_DELIVERY
               ? CONTAINER_OF(parcel, const struct delivery, parcel)->charge_bytes
               : 0;
}

static struct parcel *
take_off(struct conn *c)
{
    struct mail *mail = c->backlog.parcels.first;
    struct parcel *parcel = CONTAINER_OF(mail, struct parcel, mail);
    c->backlog.parcels.first = mail->next;
    if (mail->next == NULL)
        c->backlog.parcels.last = NULL;
    c->backlog.memory_bytes -= memory_of(parcel);
    c->backlog.output_bytes -= output_bytes_of(parcel);
    return parcel;
}

/* Any one message may be longer, if the backlog is empty. */
static bool
is_too_much(const struct conn *c)
{
    return c->backlog.parcels.first != NULL &&
           conn_untaken_bytes(c) > conn_max_unsent_bytes(c);
}

/* As much of it as the socket takes. */
static void
deliver_backlog(struct conn *c)
{
    while (c->backlog.parcels.first != NULL && !conn_is_clogged(c)) {
        if (!is_too_much(c) && waits_for_copy(c, CONTAINER_OF(c->backlog.parcels.first,
                                                              struct parcel, mail)))
            break;
        deliver(c, take_off(c)); /* one that ends the connection frees the rest */
    }
    if (c->stream.wants_room && !conn_is_clogged(c)) {
        c->stream.due_ms = 0;
        conn_turn(c);
    }
    conn_weigh(c);
}

/* The core has answered: from here on the request counts as what it will be sent. */
static void
forget_bytes(struct conn *c, struct request *r)
{
    assert(r->charged_bytes <= c->stream.unanswered_bytes);
    c->stream.unanswered_bytes -= r->charged_bytes;
    r->charged_bytes = 0;
    conn_share_unanswered(c);
    if (r->expected_bytes >= STREAM_LARGE_REPLY_BYTES)
        conn_end_reservation(c); /* The backlog counts the reply from here on. */
}

/* Takes it. */
static void
put_off(struct conn *c, struct parcel *parcel)
{
    if (parcel->kind <= PARCEL_REFUSED)
        forget_bytes(c, CONTAINER_OF(parcel, struct request, parcel));
    mail_chain_add(&c->backlog.parcels, &parcel->mail);
    c->backlog.memory_bytes += memory_of(parcel);
    c->backlog.output_bytes += output_bytes_of(parcel);
    conn_weigh(c);
    if (!conn_is_clogged(c))
        conn_mark_drained(c);
    if (is_too_much(c))
        deliver_backlog(c); /* unless its socket takes nothing */
    if (is_too_much(c))
        conn_drop_slow(c, "\"over max-write-queue-bytes, closing\"");
    else if (c->state != CONN_DEAD)
        conn_set_deadline(c); /* it may be half full now */
}

static void
on_copy_timer(struct timer *timer)
{
    struct worker *w = CONTAINER_OF(timer, struct worker, share.copy_timer);
    struct conn *c;
    for (unsigned i = 0; (c = conn_next_copier(w, i < COPIES_A_TURN)) != NULL; i++)
        deliver_backlog(c);
}

void
deliver_init(struct worker *w)
{
    list_init(&w->share.copies);
    w->share.copy_timer.cb = on_copy_timer;
}

void
deliver_backlogs(struct worker *w)
{
    struct list_node *node;
    do { /* one at least, so that each turn gets on */
        node = list_pop_front(&w->drained);
        if (node != NULL)
            deliver_backlog(CONTAINER_OF(node, struct conn, in_drained));
    } while (node != NULL && !deliver_is_enough(w));
}

void
deliver_discard(struct worker *w, struct parcel *parcel)
{
    struct call *release = call_new_release(parcel);
    if (release != NULL)
        worker_send(w, &release->parcel);
    parcel_free(parcel);
}

void
deliver_parcels(struct worker *w, struct mail *mail)
{
    while (mail != NULL) {
        struct parcel *parcel = CONTAINER_OF(mail, struct parcel, mail);
        mail = mail->next;
        struct conn *c = find(w, parcel->conn);
        if (c != NULL && parcel->kind == PARCEL_CLOSE) {
            deliver_backlog(c); /* what its socket still takes */
            c = find(w, parcel->conn);
        }
        if (c == NULL)
            deliver_discard(w, parcel);
        else if (must_wait(c, parcel))
            put_off(c, parcel);
        else
            deliver(c, parcel);
        if (w->fresh_bytes >= FRESH_MOST_BYTES) /* do not wait for the turn's end */
            conn_flush_all(w);
        if (w->share.unread_bytes > w->share.unread_most)
            conn_shed(w, w->share.unread_most);
    }
}
