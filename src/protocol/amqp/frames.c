/* Writes outgoing frames (sections 2.3 and 2.7).
 *
 *   offset size
 *   0      4    size of the entire frame, big-endian
 *   4      1    offset of the performative, in units of 4 bytes
 *   5      1    type: 0 AMQP, 1 SASL
 *   6      2    channel
 *   8      ...  performative (a described list), then a transfer's payload
 *
 * Every frame that this file builds fits in AMQP_MIN_FRAME_BYTES. */
#include "protocol/amqp/frames.h"

#include "base/version.h"
#include "protocol/amqp/internal.h"

#include <inttypes.h>
#include <stdio.h>

struct amqp_frame
amqp_frame_begin(struct amqp *a, const struct amqp_session *session, uint8_t performative)
{
    struct bytes *out = output_begin(&a->stream->out);
    uint64_t channel = session == NULL ? 0 : session->in_connection.number;
    size_t begin = out->size;
    uint8_t *header = bytes_extend(out, AMQP_FRAME_HEADER_BYTES);
    header[4] = AMQP_FRAME_HEADER_BYTES / 4;
    header[5] = a->phase == AMQP_PHASE_SASL;
    header[6] = (uint8_t)(channel >> 8);
    header[7] = (uint8_t)channel;
    return (struct amqp_frame){out, begin, amqp_begin_list(out, performative)};
}

void
amqp_frame_extend(const struct amqp_frame *frame)
{
    amqp_set_u32(frame->out->data + frame->begin, (uint32_t)(frame->out->size - frame->begin));
}

void
amqp_frame_end(const struct amqp_frame *frame, uint32_t fields)
{
    amqp_end(frame->out, frame->list, fields);
    amqp_frame_extend(frame);
}

static void
put_error(struct bytes *out, struct amqp_error error)
{
    if (error.condition == NULL) {
        amqp_put_nulls(out, 1);
        return;
    }
    size_t list = amqp_begin_list(out, AMQP_ERROR);
    amqp_put_symbol(out, error.condition);
    amqp_put_string(out, slice_from_text(error.text));
    amqp_end(out, list, 2);
}

void
amqp_send_open(struct amqp *a)
{
    struct amqp_frame f = amqp_frame_begin(a, NULL, AMQP_OPEN);
    amqp_put_string(f.out, slice_from_text("holdfast")); /* container-id */
    amqp_put_nulls(f.out, 1);                            /* hostname */
    amqp_put_uint(f.out, LIMIT_AMQP_FRAME_BYTES);
    amqp_put_ushort(f.out, LIMIT_AMQP_SESSIONS - 1);
    amqp_put_uint(f.out, a->context->options.idle_ms);
    amqp_put_nulls(f.out, 2); /* locales */
    amqp_put_capabilities(f.out, AMQP_OFFERED_CAPABILITIES);
    amqp_put_nulls(f.out, 1); /* desired-capabilities */
    size_t properties = amqp_begin_map(f.out);
    amqp_put_symbol(f.out, "product");
    amqp_put_string(f.out, slice_from_text("Holdfast"));
    amqp_put_symbol(f.out, "version");
    amqp_put_string(f.out, slice_from_text(version_text()));
    if (a->is_duplicate) {
        /* This property tells the client that a close frame with the reason follows. */
        amqp_put_symbol(f.out, "amqp:connection-establishment-failed");
        amqp_put_bool(f.out, true);
    }
    amqp_end(f.out, properties, a->is_duplicate ? 6 : 4);
    amqp_frame_end(&f, 10);
}

void
amqp_send_flow(struct amqp *a, const struct amqp_session *session, const struct amqp_link *link)
{
    struct amqp_frame f = amqp_frame_begin(a, session, AMQP_FLOW);
    amqp_put_uint(f.out, session->next_incoming);
    amqp_put_uint(f.out, AMQP_WINDOW);
    amqp_put_uint(f.out, session->next_outgoing);
    amqp_put_uint(f.out, AMQP_WINDOW);
    if (link != NULL) {
        amqp_put_uint(f.out, (uint32_t)link->in_session.number);
        amqp_put_uint(f.out, link->delivery_count);
        amqp_put_uint(f.out, link->credit);
        amqp_put_nulls(f.out, 1); /* available */
        amqp_put_bool(f.out, link->is_draining);
    }
    amqp_frame_end(&f, link != NULL ? 9 : 4);
}

void
amqp_send_detach(struct amqp *a, const struct amqp_link *link, bool is_closed)
{
    amqp_send_settled(a, link->session);
    struct amqp_frame f = amqp_frame_begin(a, link->session, AMQP_DETACH);
    amqp_put_uint(f.out, (uint32_t)link->in_session.number);
    amqp_put_bool(f.out, is_closed);
    put_error(f.out, link->error);
    amqp_frame_end(&f, 3);
}

void
amqp_send_end(struct amqp *a, struct amqp_session *session, struct amqp_error error)
{
    amqp_send_settled(a, session);
    struct amqp_frame f = amqp_frame_begin(a, session, AMQP_END);
    if (error.condition != NULL)
        put_error(f.out, error);
    amqp_frame_end(&f, error.condition != NULL);
}

/* --- Dispositions --- */

static void
put_outcome(struct bytes *out, uint8_t outcome, struct amqp_error error)
{
    size_t list = amqp_begin_list(out, outcome);
    if (error.condition != NULL)
        put_error(out, error);
    amqp_end(out, list, error.condition != NULL);
}

/* Appends the outcome "declared", or a transactional-state that contains the range's outcome. */
static void
put_transactional(struct bytes *out, const struct amqp_range *range, struct amqp_error error)
{
    char id[sizeof "4294967295"];
    bool is_declared = range->outcome == AMQP_DECLARED;
    (void)snprintf(id, sizeof id, "%" PRIu32, range->transaction);
    size_t list = amqp_begin_list(out, is_declared ? AMQP_DECLARED : AMQP_TRANSACTIONAL_STATE);
    amqp_put_binary(out, slice_from_text(id));
    if (!is_declared)
        put_outcome(out, range->outcome, error);
    amqp_end(out, list, is_declared ? 1 : 2);
}

static void
send_disposition(struct amqp *a,
                 const struct amqp_session *session,
                 const struct amqp_range *range,
                 struct amqp_error error)
{
    struct amqp_frame f = amqp_frame_begin(a, session, AMQP_DISPOSITION);
    /* The role, where true means receiver. */
    amqp_put_bool(f.out, range->is_producers);
    amqp_put_uint(f.out, range->first);
    amqp_put_uint(f.out, range->first + range->count - 1);
    amqp_put_bool(f.out, !range->is_unsettled);
    if (range->transaction != 0)
        put_transactional(f.out, range, error);
    else if (range->outcome != 0)
        put_outcome(f.out, range->outcome, error);
    amqp_frame_end(&f, range->outcome != 0 ? 5 : 4);
}

void
amqp_send_settled(struct amqp *a, struct amqp_session *session)
{
    if (session->settled.count > 0)
        send_disposition(a, session, &session->settled, AMQP_NO_ERROR);
    session->settled.count = 0;
}

void
amqp_send_rejected(struct amqp *a,
                   const struct amqp_link *link,
                   uint32_t id,
                   uint32_t transaction,
                   struct amqp_error error)
{
    const struct amqp_range range = {id, 1, transaction, AMQP_REJECTED, true, link->settles_second};
    amqp_send_settled(a, link->session);
    send_disposition(a, link->session, &range, error);
}

void
amqp_mark_due(struct amqp *a, struct amqp_session *session)
{
    if (!list_is_linked(&session->in_due))
        list_push_back(&a->due, &session->in_due);
    a->is_due = true;
}

/* A range never wraps around the 32-bit delivery id, because some clients cannot handle
 * that. */
void
amqp_settle_in(struct amqp *a,
               const struct amqp_link *link,
               uint32_t id,
               uint32_t transaction,
               uint8_t outcome)
{
    struct amqp_range *range = &link->session->settled;
    bool is_unsettled = link->is_producer && link->settles_second;
    if (range->count > 0 && id == (uint64_t)range->first + range->count &&
        outcome == range->outcome && link->is_producer == range->is_producers &&
        is_unsettled == range->is_unsettled && transaction == range->transaction) {
        range->count++;
        return;
    }
    amqp_send_settled(a, link->session);
    *range = (struct amqp_range){id, 1, transaction, outcome, link->is_producer, is_unsettled};
    amqp_mark_due(a, link->session);
}

void
amqp_settle(struct amqp *a, const struct amqp_link *link, uint32_t id, uint8_t outcome)
{
    amqp_settle_in(a, link, id, 0, outcome);
}

/* --- Closing --- */

/* Appends an error whose info map names the container id as the invalid field. JMS clients turn it
 * into an InvalidClientIDException. */
static void
put_container_error(struct bytes *out, struct amqp_error error)
{
    size_t list = amqp_begin_list(out, AMQP_ERROR);
    amqp_put_symbol(out, error.condition);
    amqp_put_string(out, slice_from_text(error.text));
    size_t info = amqp_begin_map(out);
    amqp_put_symbol(out, "invalid-field");
    amqp_put_symbol(out, "container-id");
    amqp_end(out, info, 2);
    amqp_end(out, list, 3);
}

static void
send_all_settled(struct amqp *a)
{
    LIST_FOREACH (node, &a->due)
        amqp_send_settled(a, CONTAINER_OF(node, struct amqp_session, in_due));
}

void
amqp_close(struct amqp *a, enum ending ending, struct amqp_error error)
{
    if (a->stream->ending != ENDING_NONE)
        return;
    a->stream->ending = ending;
    if (ending != ENDING_SILENT)
        a->stream->close_detail = error.text;
    if (a->phase < AMQP_PHASE_OPENING)
        return;
    if (a->phase == AMQP_PHASE_OPENING)
        amqp_send_open(a); /* The first frame must be an open. */
    send_all_settled(a);
    struct amqp_frame f = amqp_frame_begin(a, NULL, AMQP_CLOSE);
    if (a->is_duplicate)
        put_container_error(f.out, error);
    else
        put_error(f.out, error);
    amqp_frame_end(&f, 1);
}

static void
blame_node(struct amqp *a)
{
    a->stream->cutoff = CUTOFF_NODE;
    for (struct tree_node *n = tree_first(&a->links); n != NULL; n = tree_next(n)) {
        struct login *login = CONTAINER_OF(n, struct amqp_link, in_connection.node)->login;
        if (login != NULL)
            login->account.is_node_loss = true;
    }
}

void
amqp_close_for_node(struct amqp *a, const char *text)
{
    if (a->stream->ending != ENDING_NONE)
        return;
    blame_node(a);
    amqp_close(a, ENDING_SILENT, AMQP_ERROR_OF("connection:forced", text));
}

void
amqp_drop(struct amqp *a, const char *reason)
{
    if (a->stream->ending != ENDING_NONE)
        return;
    blame_node(a);
    send_all_settled(a);
    a->stream->ending = ENDING_SILENT;
    a->stream->close_detail = reason;
}

bool
amqp_check_fields(struct amqp *a, const struct amqp_fields *f)
{
    if (f->is_bad)
        amqp_close(a, ENDING_MALFORMED,
                   AMQP_ERROR_OF("decode-error",
                                 "A field of a performative is missing or has the wrong type."));
    return !f->is_bad;
}
