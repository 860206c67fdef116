/* Manages AMQP sessions and dispatches each performative to its handler (sections 2.4,
 * 2.5 and 2.7).
 *
 * An error in a message rejects that message, and an error on a link detaches that
 * link. A frame with an unknown link handle ends its session. Any other violation of the
 * protocol closes the connection.
 *
 * The reply to a detach or end confirms the earlier outcomes of that link or session, so it waits
 * until their requests and a barrier have replies. The connection's other frames are handled
 * meanwhile. A frame stops the input only if it depends on such a detach or end, or ends a part of a
 * transaction (decision "AMQP close"). */
#include "protocol/amqp/internal.h"

#include "base/mem.h"
#include "protocol/amqp/delay.h"
#include "protocol/amqp/transaction.h"

/* The maximum number of connection properties that are examined. */
#define PROPERTIES_READ 64

static void
close_malformed(struct amqp *a, struct amqp_error error)
{
    amqp_close(a, ENDING_MALFORMED, error);
}

/* Returns the text of a string or symbol, or an empty slice for any other value. */
static struct slice
text_of(struct amqp_value value)
{
    return value.type == AMQP_STRING || value.type == AMQP_SYMBOL ? value.data : slice_of(NULL, 0);
}

/* Stores the conventional connection properties "product" and "version" as the client's
 * library. They only inform operators, so malformed properties are ignored. */
static void
read_library(struct amqp *a, struct amqp_value properties)
{
    struct amqp_fields f = amqp_fields_of(&properties);
    struct slice product = {NULL, 0};
    struct slice version = {NULL, 0};
    for (unsigned i = 0; i < PROPERTIES_READ && f.left > 0 && !f.is_bad; i++) {
        struct amqp_value key = amqp_next(&f);
        struct slice text = text_of(amqp_next(&f));
        if (amqp_is_text(&key, "product"))
            product = text;
        else if (amqp_is_text(&key, "version"))
            version = text;
    }
    amqp_user_set_library(&a->user, product, version);
}

/* Selects the virtual host that a hostname of the form "vhost:NAME" names. Any other hostname is that
 * of the server. Returns false after closing the connection if the name is invalid. */
static bool
select_host(struct amqp *a, struct slice hostname)
{
    struct slice host;
    if (!slice_skip_prefix(&hostname, "vhost:"))
        return true;
    if (!virtual_host_parse(hostname, &host)) {
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("not-allowed", "The hostname is invalid: " VIRTUAL_HOST_RULE "."));
        return false;
    }
    IDENTITY_SET(a->host, host);
    return true;
}

static void
on_open(struct amqp *a, struct amqp_fields *f)
{
    struct slice container_id = text_of(amqp_next(f));
    IDENTITY_SET(a->user.name, container_id);
    struct slice hostname = text_of(amqp_next(f));
    uint32_t frame_bytes = amqp_next_uint(f, UINT32_MAX);
    /* channel-max is irrelevant, because the server never initiates a session. */
    amqp_skip(f, 1);
    uint32_t idle_ms = amqp_next_uint(f, 0);
    if (!amqp_check_fields(a, f))
        return;
    amqp_skip(f, 3); /* The locales and offered-capabilities. */
    struct amqp_value desired = amqp_next(f);
    a->desired_capabilities = amqp_capabilities_read(&desired);
    struct amqp_value properties = amqp_next(f);
    read_library(a, properties);
    if (frame_bytes < AMQP_MIN_FRAME_BYTES)
        /* Every peer must accept frames of this size. */
        frame_bytes = AMQP_MIN_FRAME_BYTES;
    a->max_frame_bytes =
        frame_bytes < LIMIT_AMQP_FRAME_BYTES ? frame_bytes : LIMIT_AMQP_FRAME_BYTES;
    if (idle_ms > 0)
        a->heartbeat_ms =
            idle_ms / 2 > LIMIT_AMQP_HEARTBEAT_MS ? idle_ms / 2 : LIMIT_AMQP_HEARTBEAT_MS;
    if (!select_host(a, hostname))
        return;
    if (!a->stream->ops->admit(a->stream, a->user.credential.key)) {
        amqp_close(a, ENDING_REFUSED, amqp_error_of(FAILURE_QUOTA_CONNECTIONS));
        return;
    }
    amqp_accept_open(a, container_id, &properties);
}

void
amqp_session_init(struct amqp_session *session)
{
    amqp_index_init(&session->links);
    amqp_index_init(&session->unsettled);
    amqp_index_init(&session->enlisted);
    list_init(&session->ready);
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
    amqp_session_init(session);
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

static void
free_links(struct amqp *a, struct amqp_session *session)
{
    struct tree_node *node;
    while ((node = tree_first(&session->links)) != NULL)
        amqp_link_close(a, CONTAINER_OF(node, struct amqp_link, in_session.node));
}

void
amqp_session_free(struct amqp *a, struct amqp_session *session)
{
    free_links(a, session);
    if (list_is_linked(&session->in_due))
        list_remove(&session->in_due);
    tree_remove(&a->sessions, &session->in_connection.node);
    a->accounted_bytes -= sizeof *session;
    mem_free(session);
}

bool
amqp_must_await_replies(struct amqp *a)
{
    return a->is_detach_waiting = a->stream->is_busy = a->stream->pending_requests > 0;
}

static void
confirm_outcomes(struct amqp *a, const struct amqp_session *session)
{
    for (struct tree_node *n = tree_first(&session->links); n != NULL; n = tree_next(n))
        amqp_link_confirm_outcomes(a, CONTAINER_OF(n, struct amqp_link, in_session.node));
}

/* Rolls back transactions like amqp_roll_back(), before their coordinator ends. Returns false if
 * the current frame must wait for the broker's replies and be parsed again. */
static bool
roll_back_first(struct amqp *a, const struct amqp_session *session, const struct amqp_link *link)
{
    if (amqp_must_await_replies(a))
        return false; /* A transaction may still be committing. */
    amqp_roll_back(a, session, link);
    return !amqp_must_await_replies(a);
}

/* Records that the client has ended the link deliberately, so that the broker does not
 * treat it like a consumer that has crashed. has_error is true if the client's frame
 * reports an error. A link with LINK_STANDARD_OUTCOMES then still counts as crashed,
 * because one of its messages may have caused the error. */
static void
mark_orderly(struct amqp_link *link, bool has_error)
{
    if (link->login != NULL)
        link->login->account.is_orderly = !has_error || !(link->options & LINK_STANDARD_OUTCOMES);
}

static void
on_close(struct amqp *a, struct amqp_fields *f)
{
    bool has_error = amqp_next(f).type != AMQP_NULL;
    for (struct tree_node *n = tree_first(&a->sessions); n != NULL; n = tree_next(n))
        confirm_outcomes(a, CONTAINER_OF(n, struct amqp_session, in_connection.node));
    if (!roll_back_first(a, NULL, NULL))
        return;
    for (struct tree_node *n = tree_first(&a->links); n != NULL; n = tree_next(n))
        mark_orderly(CONTAINER_OF(n, struct amqp_link, in_connection.node), has_error);
    a->stream->ends_with_reset = false;
    amqp_close(a, ENDING_CLOSE_HANDSHAKE, AMQP_NO_ERROR);
}

/* Returns true if the end of the link can cause or depend on requests of other links. */
static bool
is_entangled(const struct amqp *a, const struct amqp_link *link)
{
    return link->is_coordinator ? a->held.links.count > 0 : amqp_link_is_in_transaction(link);
}

static bool
has_entangled_link(const struct amqp *a, const struct amqp_session *session)
{
    for (struct tree_node *n = tree_first(&session->links); n != NULL; n = tree_next(n))
        if (is_entangled(a, CONTAINER_OF(n, struct amqp_link, in_session.node)))
            return true;
    return false;
}

/* Replies to the client's end and frees the session, unless a request is pending. */
static void
continue_ending(struct amqp *a, struct amqp_session *session)
{
    if (session->pending_requests > 0)
        return;
    if (!session->is_discarding)
        amqp_send_end(a, session, AMQP_NO_ERROR);
    amqp_session_free(a, session);
}

void
amqp_continue_leaving(struct amqp *a, struct amqp_link *link)
{
    struct amqp_session *session = link->session;
    amqp_link_confirm_outcomes(a, link);
    if (link->pending_requests > 0 || a->stream->ending != ENDING_NONE)
        return;
    if (link->owes_detach) {
        link->owes_detach = false;
        session->owed_detaches--;
        if (!link->is_detached)
            amqp_send_detach(a, link, link->detach_is_closing);
        amqp_link_close(a, link);
    }
    if (session->owes_end)
        continue_ending(a, session);
}

static void
on_end(struct amqp *a, struct amqp_session *session, struct amqp_fields *f)
{
    bool has_error = amqp_next(f).type != AMQP_NULL;
    if (session->is_transacted && has_entangled_link(a, session) &&
        !roll_back_first(a, session, NULL))
        return;
    amqp_roll_back(a, session, NULL);
    for (struct tree_node *n = tree_first(&session->links); n != NULL; n = tree_next(n)) {
        struct amqp_link *link = CONTAINER_OF(n, struct amqp_link, in_session.node);
        if (!link->is_leaving)
            mark_orderly(link, has_error);
        amqp_link_leave(a, link);
    }
    confirm_outcomes(a, session);
    session->owes_end = true;
    continue_ending(a, session);
}

/* Returns the link with the given handle. Returns NULL and closes the connection if a field
 * read so far was invalid. Returns NULL and ends the session if there is no such link (section
 * 2.5.4). In that case, the frame may first have to wait and be parsed again. */
static struct amqp_link *
need_link(struct amqp *a,
          struct amqp_session *session,
          uint64_t handle,
          const struct amqp_fields *f)
{
    struct amqp_entry *entry = amqp_index_find(&session->links, handle);
    if (!amqp_check_fields(a, f))
        return NULL;
    if (entry != NULL && !CONTAINER_OF(entry, struct amqp_link, in_session)->is_leaving)
        return CONTAINER_OF(entry, struct amqp_link, in_session);
    confirm_outcomes(a, session);
    if (!roll_back_first(a, session, NULL))
        return NULL;
    amqp_send_end(a, session,
                  AMQP_ERROR_OF("session:unattached-handle", "No link has this handle."));
    free_links(a, session);
    session->is_discarding = true;
    return NULL;
}

/* Returns how much is left of a session window or of link credit. `granted` is the
 * amount that the client granted. `seen` is the value of the transfer or delivery
 * counter on which the client based that grant, and `count` is the counter's current
 * value. */
static uint32_t
left_of(uint32_t granted, uint32_t seen, uint32_t count)
{
    uint32_t used = count - seen;
    return granted > used ? granted - used : 0;
}

/* Returns true if the properties of a flow request transactional acquisition (section 4.4.3). */
static bool
has_transaction_id(struct amqp_value properties)
{
    return amqp_find(&properties, "txn-id").type != AMQP_NULL;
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
    const struct amqp_value properties = amqp_next(f);
    bool is_consuming = !link->is_producer && link->attach == NULL;
    if (is_consuming && amqp_find(&properties, "rabbitmq:deferral-tokens").type != AMQP_NULL) {
        amqp_link_fail(a, link, AMQP_NO_DEFERRAL_ERROR);
        return;
    }
    if (is_consuming && (link->options & LINK_TRANSACTIONS) && has_transaction_id(properties)) {
        amqp_link_fail(a, link,
                       AMQP_ERROR_OF("not-implemented",
                                     "Transactional acquisition is not supported. Put the txn-id "
                                     "into the disposition and not into the flow."));
        return;
    }
    if (link->is_producer && count - link->delivery_count <= link->credit) {
        /* The producer has advanced its delivery count without sending, which gives up
         * that much credit. */
        link->credit -= count - link->delivery_count;
        link->delivery_count = count;
        amqp_grant_credit(a, link);
    } else if (!link->is_producer && credit.type != AMQP_NULL) {
        amqp_set_credit(a, link, left_of((uint32_t)credit.number, count, link->delivery_count),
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
    amqp_skip(f, 4); /* delivery-count, link-credit, available, drain */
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
    session->next_incoming += link != NULL;
    if (link == NULL)
        return;
    bool had_failed = amqp_link_has_failed(link);
    if (link->is_producer) {
        amqp_on_transfer(a, link, f, payload);
        if (!had_failed && amqp_link_has_failed(link))
            amqp_roll_back(a, NULL, link);
    } else if (!had_failed) {
        close_malformed(
            a, AMQP_ERROR_OF("not-allowed", "A transfer is not allowed on a receiver link."));
    }
}

static void
on_detach(struct amqp *a, struct amqp_session *session, struct amqp_fields *f)
{
    uint32_t handle = amqp_need_uint(f);
    bool is_closed = amqp_next_bool(f);
    struct amqp_link *link = need_link(a, session, handle, f);
    if (link == NULL || (is_entangled(a, link) && !roll_back_first(a, NULL, link)))
        return;
    amqp_roll_back(a, NULL, link);
    if (is_closed)
        amqp_node_close(a, link);
    mark_orderly(link, amqp_next(f).type != AMQP_NULL);
    amqp_link_leave(a, link);
    link->owes_detach = true;
    link->detach_is_closing = is_closed;
    session->owed_detaches++;
    amqp_continue_leaving(a, link);
}

static void
on_session_frame(struct amqp *a,
                 struct amqp_session *session,
                 const struct amqp_value *performative,
                 struct slice payload)
{
    struct amqp_fields f = amqp_fields_of(performative);
    if (session->is_discarding && performative->descriptor != AMQP_END)
        return;
    /* A new link may need the handle, the subscriber or the messages of a leaving one. */
    bool must_wait = session->owes_end ||
                     (session->owed_detaches > 0 && performative->descriptor == AMQP_ATTACH);
    if (must_wait && amqp_must_await_replies(a))
        return;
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
        on_end(a, session, &f);
        break;
    default:
        close_malformed(a, AMQP_ERROR_OF("illegal-state", "The channel already has a session."));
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
        close_malformed(a, AMQP_ERROR_OF("decode-error", "The performative is unknown."));
    else if ((kind == AMQP_OPEN) != (a->phase == AMQP_PHASE_OPENING))
        close_malformed(
            a, AMQP_ERROR_OF("illegal-state", "The open frame must be sent first, and only once."));
    else if (kind == AMQP_OPEN)
        on_open(a, &f);
    else if (kind == AMQP_CLOSE)
        on_close(a, &f);
    else if (entry != NULL)
        on_session_frame(a, CONTAINER_OF(entry, struct amqp_session, in_connection), performative,
                         payload);
    else if (channel >= LIMIT_AMQP_SESSIONS)
        close_malformed(a, AMQP_ERROR_OF("connection:framing-error",
                                         "The channel number exceeds channel-max."));
    else if (kind == AMQP_BEGIN)
        on_begin(a, channel, &f);
    else
        close_malformed(a, AMQP_ERROR_OF("illegal-state", "The channel has no session."));
}
