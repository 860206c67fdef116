/* Sessions, and the way of each performative to whom it is for (sections 2.4, 2.5, 2.7).
 *
 * What is wrong with a message rejects the message, and what is wrong with a link
 * detaches the link. A client that breaks the rules of sessions has lost count of its own
 * state: its connection is closed. */
#include "protocol/amqp/internal.h"

#include "base/mem.h"

static void
break_off(struct amqp *a, struct amqp_error error)
{
    amqp_close(a, ENDING_MALFORMED, error);
}

static void
on_open(struct amqp *a, struct amqp_fields *f)
{
    amqp_skip(f, 2); /* container-id, hostname */
    uint32_t frame_bytes = amqp_next_uint(f, UINT32_MAX);
    amqp_skip(f, 1); /* channel-max: we begin no session */
    uint32_t idle_ms = amqp_next_uint(f, 0);
    if (!amqp_check_fields(a, f))
        return;
    if (frame_bytes < AMQP_MIN_FRAME_BYTES)
        frame_bytes = AMQP_MIN_FRAME_BYTES; /* every peer has to take these */
    a->max_frame_bytes =
        frame_bytes < LIMIT_AMQP_FRAME_BYTES ? frame_bytes : LIMIT_AMQP_FRAME_BYTES;
    if (idle_ms > 0)
        a->heartbeat_ms = idle_ms / 2 > LIMIT_AMQP_HEARTBEAT_MS
                              ? idle_ms / 2
                              : LIMIT_AMQP_HEARTBEAT_MS;
    amqp_send_open(a);
    a->phase = AMQP_PHASE_OPEN;
    a->stream->is_authenticated = true;
}

static void
on_begin(struct amqp *a, uint16_t channel, struct amqp_fields *f)
{
    amqp_skip(f, 1); /* remote-channel */
    uint32_t next_incoming = amqp_need_uint(f);
    uint32_t window = amqp_need_uint(f);
    if (!amqp_check_fields(a, f))
        return;
    struct amqp_session *session = mem_try_calloc(1, sizeof *session);
    if (session == NULL) {
        a->stream->ending = ENDING_NO_MEMORY;
        return;
    }
    session->in_connection.number = channel;
    session->next_incoming = next_incoming;
    session->remote_window = window;
    amqp_index_init(&session->links);
    amqp_index_init(&session->unsettled);
    list_init(&session->ready);
    tree_insert(&a->sessions, &session->in_connection.node);
    a->accounted_bytes += sizeof *session;
    struct amqp_frame frame = amqp_frame_begin(a, session, AMQP_BEGIN);
    amqp_put_ushort(frame.out, channel);
    amqp_put_uint(frame.out, session->next_outgoing);
    amqp_put_uint(frame.out, AMQP_WINDOW);
    amqp_put_uint(frame.out, AMQP_WINDOW);
    amqp_put_uint(frame.out, LIMIT_AMQP_LINKS - 1);
    amqp_frame_end(&frame, 5);
}

void
amqp_session_free(struct amqp *a, struct amqp_session *session)
{
    struct tree_node *node;
    while ((node = tree_first(&session->links)) != NULL)
        amqp_link_free(a, CONTAINER_OF(node, struct amqp_link, in_session.node));
    if (list_is_linked(&session->in_due))
        list_remove(&session->in_due);
    tree_remove(&a->sessions, &session->in_connection.node);
    a->accounted_bytes -= sizeof *session;
    mem_free(session);
}

static void
on_end(struct amqp *a, struct amqp_session *session)
{
    amqp_send_settled(a, session);
    struct amqp_frame frame = amqp_frame_begin(a, session, AMQP_END);
    amqp_frame_end(&frame, 0);
    amqp_session_free(a, session);
}

/* NULL: there is none, or a field so far was bad; the connection is closed then. */
static struct amqp_link *
need_link(struct amqp *a,
          const struct amqp_session *session,
          uint64_t handle,
          const struct amqp_fields *f)
{
    struct amqp_entry *entry = amqp_index_find(&session->links, handle);
    if (!amqp_check_fields(a, f))
        return NULL;
    if (entry != NULL)
        return CONTAINER_OF(entry, struct amqp_link, in_session);
    break_off(a,
              AMQP_ERROR_OF("session:unattached-handle", "No link has this handle."));
    return NULL;
}

/* What is left of a window or of credit that was granted when the count was at seen. */
static uint32_t
left_of(uint32_t granted, uint32_t seen, uint32_t count)
{
    uint32_t used = count - seen;
    return granted > used ? granted - used : 0;
}

static void
on_link_flow(struct amqp *a, struct amqp_link *link, struct amqp_fields *f)
{
    uint32_t count = amqp_next_uint(f, link->is_producer ? link->delivery_count : 0);
    struct amqp_value credit = amqp_next_of(f, AMQP_UNSIGNED);
    amqp_skip(f, 1); /* available */
    bool is_drain = amqp_next_bool(f);
    bool wants_echo = amqp_next_bool(f);
    if (!amqp_check_fields(a, f))
        return;
    if (link->is_producer && count - link->delivery_count <= link->credit) {
        link->credit -= count - link->delivery_count; /* it gives up so much */
        link->delivery_count = count;
        amqp_grant_credit(a, link);
    } else if (!link->is_producer && credit.type != AMQP_NULL) {
        amqp_set_credit(a, link,
                        left_of((uint32_t)credit.number, count, link->delivery_count),
                        is_drain);
    }
    if (wants_echo && link->attach != NULL)
        link->owes_echo = true;
    else if (wants_echo)
        amqp_send_flow(a, link->session, link);
}

static void
on_flow(struct amqp *a, struct amqp_session *session, struct amqp_fields *f)
{
    uint32_t seen = amqp_next_uint(f, 0);
    session->remote_window = left_of(amqp_need_uint(f), seen, session->next_outgoing);
    amqp_mark_due(a, session);
    amqp_skip(f, 2); /* next-outgoing-id, outgoing-window */
    struct amqp_value handle = amqp_next_of(f, AMQP_UNSIGNED);
    if (handle.type != AMQP_NULL) {
        struct amqp_link *link = need_link(a, session, handle.number, f);
        if (link != NULL && !amqp_link_has_failed(link))
            on_link_flow(a, link, f);
        return;
    }
    amqp_skip(f, 4); /* those of a link */
    bool wants_echo = amqp_next_bool(f);
    if (amqp_check_fields(a, f) && wants_echo)
        amqp_send_flow(a, session, NULL);
}

static void
on_transfer(struct amqp *a,
            struct amqp_session *session,
            struct amqp_fields *f,
            struct slice payload)
{
    struct amqp_link *link = need_link(a, session, amqp_need_uint(f), f);
    session->next_incoming++;
    if (link == NULL || amqp_link_has_failed(link))
        return; /* it was on its way when we detached */
    if (link->is_producer)
        amqp_on_transfer(a, link, f, payload);
    else
        break_off(a, AMQP_ERROR_OF("not-allowed", "A receiver has sent a transfer."));
}

static void
on_detach(struct amqp *a, struct amqp_session *session, struct amqp_fields *f)
{
    uint32_t handle = amqp_need_uint(f);
    bool is_closed = amqp_next_bool(f);
    struct amqp_link *link = need_link(a, session, handle, f);
    if (link == NULL)
        return;
    if (!link->is_detached)
        amqp_send_detach(a, link, is_closed);
    amqp_link_free(a, link);
}

static void
on_session_frame(struct amqp *a,
                 struct amqp_session *session,
                 const struct amqp_value *performative,
                 struct slice payload)
{
    struct amqp_fields f = amqp_fields_of(performative);
    switch (performative->descriptor) {
    case AMQP_TRANSFER:
        on_transfer(a, session, &f, payload);
        break;
    case AMQP_DISPOSITION:
        amqp_on_disposition(a, session, &f);
        break;
    case AMQP_FLOW:
        on_flow(a, session, &f);
        break;
    case AMQP_ATTACH:
        amqp_on_attach(a, session, performative);
        break;
    case AMQP_DETACH:
        on_detach(a, session, &f);
        break;
    case AMQP_END:
        on_end(a, session);
        break;
    default:
        break_off(a,
                  AMQP_ERROR_OF("illegal-state", "The channel has a session already."));
    }
}

void
amqp_on_performative(struct amqp *a,
                     uint16_t channel,
                     const struct amqp_value *performative,
                     struct slice payload)
{
    struct amqp_entry *entry = amqp_index_find(&a->sessions, channel);
    struct amqp_fields f = amqp_fields_of(performative);
    uint8_t kind = performative->descriptor;
    if (kind < AMQP_OPEN || kind > AMQP_CLOSE)
        break_off(a, AMQP_ERROR_OF("decode-error", "There is no such performative."));
    else if ((kind == AMQP_OPEN) != (a->phase == AMQP_PHASE_OPENING))
        break_off(a, AMQP_ERROR_OF("illegal-state", "An open comes first, and once."));
    else if (kind == AMQP_OPEN)
        on_open(a, &f);
    else if (kind == AMQP_CLOSE)
        amqp_close(a, ENDING_CLOSE_HANDSHAKE, AMQP_NO_ERROR);
    else if (entry != NULL)
        on_session_frame(a, CONTAINER_OF(entry, struct amqp_session, in_connection),
                         performative, payload);
    else if (channel >= LIMIT_AMQP_SESSIONS)
        break_off(a, AMQP_ERROR_OF("connection:framing-error",
                                   "A channel is above channel-max."));
    else if (kind == AMQP_BEGIN)
        on_begin(a, channel, &f);
    else
        break_off(a, AMQP_ERROR_OF("illegal-state", "The channel has no session."));
}
