/* Attaches a link to a queue or topic (sections 2.6.3, 2.7.3 and 3.5).
 *
 * The attach reply waits for the broker, which may have to create the queue. To reject
 * a link, the server sends an attach without its own terminus, followed by a detach
 * with the error.
 *
 * No link state outlives the link, so the reply never has an unsettled map. According
 * to section 3.4.6, a resuming client then resends every delivery that it has not seen
 * settled. */
#include "protocol/amqp/internal.h"

#include "protocol/amqp/transaction.h"

#include <string.h>

#define SEND_UNSETTLED 0
#define SEND_SETTLED   1
#define SEND_MIXED     2
#define RECEIVE_FIRST  0
#define RECEIVE_SECOND 1

#define ENCODED_MOVE "\xa3\x04move" /* The symbol "move". */
#define ENCODED_COPY "\xa3\004copy" /* The symbol "copy". */

/* Parses an attach performative. Returns the field cursor, in which is_bad is set if a
 * field was invalid. */
static struct amqp_fields
read_attach(const struct amqp_value *performative, struct amqp_attach *ret)
{
    struct amqp_fields f = amqp_fields_of(performative);
    ret->name = amqp_next(&f);
    ret->handle = amqp_need_uint(&f);
    ret->is_producer = !amqp_next_bool(&f);
    ret->send_mode = amqp_next_uint(&f, SEND_MIXED);
    ret->receive_mode = amqp_next_uint(&f, RECEIVE_FIRST);
    struct amqp_value source = amqp_next_of(&f, AMQP_LIST);
    struct amqp_value target = amqp_next_of(&f, AMQP_LIST);
    ret->ours = amqp_terminus_read(ret->is_producer ? &target : &source, !ret->is_producer);
    ret->theirs = ret->is_producer ? source : target;
    amqp_skip(&f, 2); /* unsettled, incomplete-unsettled */
    ret->delivery_count = amqp_next_uint(&f, 0);
    ret->max_message_bytes = amqp_next_of(&f, AMQP_UNSIGNED).number;
    amqp_skip(&f, 1); /* offered-capabilities */
    struct amqp_value desired = amqp_next(&f);
    ret->desired_capabilities = amqp_capabilities_read(&desired);
    ret->properties = amqp_next(&f);
    f.is_bad = f.is_bad || ret->name.type != AMQP_STRING;
    return f;
}

/* --- Attach reply --- */

/* Returns the server's terminus for the reply. It describes what the server really does,
 * and therefore includes only those of the client's requests that were granted. */
static struct amqp_terminus
reply_terminus(const struct amqp_link *link, const struct amqp_attach *attach)
{
    struct amqp_terminus t = {
        .descriptor = attach->ours.descriptor,
        .address = attach->ours.address,
        .capabilities =
            attach->ours.capabilities & (link->is_topic ? AMQP_CAP_TOPIC : AMQP_CAP_QUEUE),
        .filters = attach->ours.filters,
    };
    t.filters.is_no_local = false;
    if (link->is_coordinator)
        t.capabilities =
            AMQP_CAP_LOCAL_TRANSACTIONS | AMQP_CAP_MULTI_TXNS_PER_SSN | AMQP_CAP_MULTI_SSNS_PER_TXN;
    t.distribution_mode = (struct amqp_value){
        .type = AMQP_SYMBOL,
        .encoded = slice_from_text(link->options & LINK_IS_BROWSER ? ENCODED_COPY : ENCODED_MOVE)};
    if (link->options & LINK_STANDARD_OUTCOMES) {
        t.default_outcome = amqp_default_outcome(&attach->ours);
        t.outcomes = attach->ours.outcomes;
    }
    amqp_node_describe(link, attach, &t);
    return t;
}

/* Returns the snd-settle-mode for the attach reply. The mode "mixed" lets the sender
 * decide for each delivery whether to presettle it. If the server is the sender in that
 * mode, it never presettles. */
static uint8_t
reply_send_mode(const struct amqp_link *link, const struct amqp_attach *attach)
{
    if (attach->send_mode == SEND_MIXED && (link->options & LINK_ALL_SETTLE_MODES))
        return SEND_MIXED;
    return link->is_presettled ? SEND_SETTLED : SEND_UNSETTLED;
}

static void
send_attach_reply(struct amqp *a,
                  struct amqp_link *link,
                  const struct amqp_attach *attach,
                  struct amqp_error error)
{
    const struct amqp_terminus ours = reply_terminus(link, attach);
    struct amqp_frame f = amqp_frame_begin(a, link->session, AMQP_ATTACH);
    amqp_put_value(f.out, &attach->name);
    amqp_put_uint(f.out, attach->handle);
    amqp_put_bool(f.out, link->is_producer); /* The role, where true means receiver. */
    amqp_put_ubyte(f.out, reply_send_mode(link, attach));
    amqp_put_ubyte(f.out, link->settles_second ? RECEIVE_SECOND : RECEIVE_FIRST);
    if (link->is_producer)
        amqp_put_value(f.out, &attach->theirs);
    if (error.condition == NULL)
        amqp_put_terminus(f.out, &ours);
    else
        amqp_put_nulls(f.out, 1);
    if (link->is_producer) {
        amqp_put_nulls(f.out, 3);
        amqp_put_ulong(f.out, link->max_message_bytes);
    } else {
        amqp_put_value(f.out, &attach->theirs);
        amqp_put_nulls(f.out, 2);
        amqp_put_uint(f.out, 0);  /* initial-delivery-count */
        amqp_put_nulls(f.out, 1); /* max-message-size */
    }
    amqp_put_capabilities(f.out, attach->desired_capabilities & AMQP_OFFERED_CAPABILITIES);
    amqp_frame_end(&f, 12);
    if (f.out->size - f.begin > a->max_frame_bytes) {
        f.out->size = f.begin;
        amqp_close(a, ENDING_REFUSED,
                   AMQP_ERROR_OF("frame-size-too-small",
                                 "The attach reply exceeds the client's max-frame-size."));
    }
    if (error.condition != NULL)
        amqp_link_fail(a, link, error);
}

void
amqp_attach_replied(struct amqp *a, struct amqp_link *link, const struct request *r)
{
    const struct reply *reply = &r->reply;
    const struct node_fields *node = &r->login->node;
    struct slice stored = blob_slice(link->attach);
    struct amqp_value performative;
    struct amqp_attach attach;
    /* This cannot fail, because the performative was parsed before. */
    (void)!amqp_read(&stored, &performative);
    (void)read_attach(&performative, &attach);
    if (node->address_size > 0)
        attach.ours.address = virtual_host_split(slice_of(node->address, node->address_size)).name;
    if (link->is_producer)
        link->max_message_bytes = reply->number;
    send_attach_reply(a, link, &attach,
                      reply->code == 0 ? AMQP_NO_ERROR : amqp_error_of(reply->code));
    if (link->is_producer && !amqp_link_has_failed(link))
        link->address = blob_copy(attach.ours.address);
    amqp_link_forget_attach(a, link);
    if (a->stream->ending != ENDING_NONE || amqp_link_has_failed(link))
        return;
    if (link->is_producer)
        amqp_grant_credit(a, link);
    else if (link->owes_echo)
        amqp_send_flow(a, link->session, link);
}

/* --- Attach request --- */

/* Returns an error if the client requests a feature that the link does not have. */
static struct amqp_error
check_features(const struct amqp_link *link, const struct amqp_attach *attach)
{
    const struct amqp_terminus *t = &attach->ours;
    if (t->descriptor == AMQP_COORDINATOR)
        return AMQP_ERROR_OF("invalid-field", "A coordinator cannot be a source.");
    if (attach->receive_mode != RECEIVE_FIRST && !link->settles_second)
        return AMQP_ERROR_OF("not-implemented", "The rcv-settle-mode must be first.");
    if (t->is_dynamic && link->node_request != NODE_TEMPORARY)
        return AMQP_ERROR_OF("not-implemented", "A dynamic node must not have an address.");
    if (t->distribution_mode.type != AMQP_NULL && link->node_request != NODE_SUBSCRIBE &&
        !(link->options & LINK_IS_BROWSER) && !amqp_is_text(&t->distribution_mode, "move"))
        return AMQP_ERROR_OF("invalid-field", "The distribution-mode must be move, or "
                                              "copy if the address is a plain name.");
    if (!link->is_producer &&
        amqp_find(&attach->properties, "rabbitmq:consumer-timeout").type != AMQP_NULL)
        return AMQP_ERROR_OF("not-implemented",
                             "A link cannot have its own rabbitmq:consumer-timeout. "
                             "Set ack-timeout-secs for the queue.");
    if (t->is_malformed)
        return AMQP_ERROR_OF("decode-error", "The source or target is malformed.");
    return AMQP_NO_ERROR;
}

/* Resolves the link's address into *ret_address and sets the link's options. Returns an
 * error if the client requests an unsupported feature or the address is invalid. */
static struct amqp_error
resolve(const struct amqp *a,
        const struct amqp_attach *attach,
        struct amqp_link *link,
        struct amqp_address *ret_address)
{
    struct amqp_error address_error =
        amqp_address_parse(attach->ours.address, slice_from_text(a->host),
                           attach->ours.capabilities & AMQP_CAP_TOPIC, ret_address);
    link->node_request = amqp_node_resolve(a, attach, ret_address);
    if (link->node_request == NODE_TEMPORARY || link->node_request == NODE_LOOK_UP)
        address_error = AMQP_NO_ERROR;
    link->options = ret_address->options;
    link->is_topic = ret_address->is_topic;
    link->is_to_exchange = ret_address->exchange.size > 0;
    if (link->is_to_exchange && !link->is_producer)
        address_error = AMQP_ERROR_OF(
            "invalid-field",
            "An exchange cannot be a source. Bind a queue to it, and receive from /queues/NAME.");
    if ((link->options & LINK_BROWSING) && link->node_request == NODE_NAMED &&
        amqp_is_text(&attach->ours.distribution_mode, "copy")) {
        link->options |= LINK_IS_BROWSER;
        link->is_presettled = true; /* The outcome of a copy would have no effect. */
    }
    link->settles_second =
        attach->receive_mode == RECEIVE_SECOND && (link->options & LINK_ALL_SETTLE_MODES);
    struct amqp_value default_outcome = amqp_default_outcome(&attach->ours);
    link->default_outcome = link->options & LINK_STANDARD_OUTCOMES
                                ? amqp_outcome_of(link, &default_outcome)
                                : OUTCOME_ACK;
    struct amqp_error error = check_features(link, attach);
    return error.condition != NULL ? error : address_error;
}

struct amqp_error
amqp_link_denial(const struct amqp_link *link)
{
    if (link->options & LINK_IS_BROWSER)
        return AMQP_ERROR_OF("unauthorized-access",
                             "The access key may neither consume from nor inspect this queue.");
    return AMQP_ERROR_OF("unauthorized-access",
                         link->is_producer ? "The access key may not publish to this queue."
                                           : "The access key may not consume from this queue.");
}

/* Returns true if the connection is anonymous or its access key may permit the link.
 * The permission depends on whether the link's queue is a subscription's dead-letter
 * queue, which only the broker knows. link->verdict therefore gets the results for both
 * cases, and the broker makes the final decision. */
static bool
is_permitted(const struct amqp *a, struct amqp_link *link, struct slice name)
{
    uint8_t needed = link->is_producer                 ? ACCESS_PUBLISH
                     : link->options & LINK_IS_BROWSER ? access_to_browse(name)
                                                       : ACCESS_CONSUME;
    /* A link that looks up a durable subscriber names no topic. Only the broker knows
     * that topic, so the permission cannot be checked here. */
    return link->node_request == NODE_LOOK_UP ||
           amqp_user_may(&a->user, name, needed, &link->verdict);
}

static void
send_broker_login(struct amqp *a,
                  struct amqp_link *link,
                  const struct amqp_attach *attach,
                  const struct amqp_address *address,
                  struct slice performative)
{
    struct slice name = amqp_address_name(address);
    if (amqp_node_needs_registration(link, attach))
        amqp_register(a);
    struct request *r = amqp_link_request(a, link, RPC_LOGIN, slice_of(NULL, 0), 0);
    if (r == NULL)
        return;
    struct link_fields *fields = &r->login->link;
    r->login->role = link->is_producer ? ROLE_PUBLISHER : ROLE_SUBSCRIBER;
    fields->name_size = (uint16_t)name.size;
    memcpy(fields->name, name.data, name.size);
    amqp_user_fill_login(&a->user, r->login);
    fields->verdict = link->verdict;
    fields->may_create = a->context->options.may_create && !address->must_exist;
    fields->may_share_topic_name =
        (attach->ours.capabilities & AMQP_CAP_QUEUE) && (link->options & LINK_JMS_TOPICS);
    fields->is_presettled = link->is_presettled && !(link->options & LINK_IS_BROWSER);
    fields->options = link->options;
    amqp_node_fill_login(a, link, attach, r->login);
    /* A topic subscriber's selector becomes the filter of its subscription, so the link
     * itself gets no selector. */
    if (attach->ours.filters.selector.size > 0 && link->node_request != NODE_SUBSCRIBE)
        fields->selector = blob_copy(attach->ours.filters.selector);
    /* A presettled message needs no acknowledgement, so it counts against its queue's
     * limits until the broker learns that it was sent. A link with presettled
     * deliveries must therefore report each one that it sends. */
    link->login->reports_all = link->is_presettled;
    link->attach = blob_copy(performative);
    a->accounted_bytes += performative.size;
}

/* Attaches a producer that does not log in at the broker, so the reply need not wait. */
static void
accept_at_once(struct amqp *a, struct amqp_link *link, const struct amqp_attach *attach)
{
    link->max_message_bytes = link->is_coordinator ? AMQP_MAX_CONTROL_BYTES
                                                   : LIMIT_MESSAGE_BYTES + LIMIT_PROPERTIES_BYTES;
    if (link->is_to_exchange)
        link->address = blob_copy(attach->ours.address);
    send_attach_reply(a, link, attach, AMQP_NO_ERROR);
    if (a->stream->ending == ENDING_NONE)
        amqp_grant_credit(a, link);
}

/* Attaches the link if it is a coordinator or an anonymous relay, and otherwise returns false. */
static bool
attach_without_queue(struct amqp *a, struct amqp_link *link, const struct amqp_attach *attach)
{
    static const char rejected[] = "amqp:rejected:list";
    const struct amqp_terminus *t = &attach->ours;
    link->is_coordinator = link->is_producer && t->descriptor == AMQP_COORDINATOR;
    link->is_relay =
        t->descriptor == AMQP_TARGET && t->address.size == 0 && !t->is_dynamic && !t->is_malformed;
    if (!link->is_coordinator && !link->is_relay)
        return false;
    struct slice outcomes = amqp_terminus_read(&attach->theirs, true).outcomes.data;
    /* The source may list the outcomes that the client supports. A value that is no
     * longer than "amqp:" is null or an empty array, and forbids no outcome. */
    link->forbids_rejected =
        outcomes.size > sizeof "amqp:" &&
        memmem(outcomes.data, outcomes.size, rejected, sizeof rejected - 1) == NULL;
    link->options = LINK_OPTIONS_ALL;
    link->is_topic = t->capabilities & AMQP_CAP_TOPIC;
    link->settles_second = attach->receive_mode == RECEIVE_SECOND;
    link->session->is_transacted = link->session->is_transacted || link->is_coordinator;
    accept_at_once(a, link, attach);
    return true;
}

static struct amqp_error
check_handle(const struct amqp *a, const struct amqp_session *session, uint32_t handle)
{
    if (handle >= LIMIT_AMQP_LINKS)
        return AMQP_ERROR_OF("connection:framing-error", "The link handle exceeds handle-max.");
    if (amqp_index_find(&session->links, handle) != NULL)
        return AMQP_ERROR_OF("session:handle-in-use", "Another link has this handle.");
    if (a->links.count == LIMIT_AMQP_LINKS)
        return AMQP_ERROR_OF("resource-limit-exceeded", "The connection has too many links.");
    return AMQP_NO_ERROR;
}

void
amqp_on_attach(struct amqp *a, struct amqp_session *session, const struct amqp_value *performative)
{
    struct amqp_attach attach;
    struct amqp_fields f = read_attach(performative, &attach);
    if (!amqp_check_fields(a, &f))
        return;
    struct amqp_error error = check_handle(a, session, attach.handle);
    if (error.condition != NULL) {
        amqp_close(a, ENDING_REFUSED, error);
        return;
    }
    struct amqp_link *link = amqp_link_new(a, session, attach.handle);
    if (link == NULL)
        return;
    link->is_producer = attach.is_producer;
    link->is_presettled = attach.send_mode == SEND_SETTLED;
    a->stream->reads_output |= !link->is_producer;
    a->stream->ends_with_reset |= link->is_producer && link->is_presettled;
    if (link->is_producer)
        link->delivery_count = attach.delivery_count;
    else
        link->max_message_bytes = attach.max_message_bytes;
    if (attach_without_queue(a, link, &attach))
        return;
    struct amqp_address address;
    error = resolve(a, &attach, link, &address);
    struct slice name = amqp_address_name(&address);
    if (error.condition == NULL)
        error = amqp_filters_check(&attach.ours.filters, link->options, &a->context->filter_error);
    if (error.condition == NULL && !is_permitted(a, link, name))
        error = amqp_link_denial(link);
    if (a->stream->ending != ENDING_NONE)
        return;
    if (error.condition != NULL)
        send_attach_reply(a, link, &attach, error);
    else if (amqp_address_is_standard_exchange(&address))
        accept_at_once(a, link, &attach);
    else
        send_broker_login(a, link, &attach, &address, performative->encoded);
}
