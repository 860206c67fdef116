/* Opens a connection: start and start-ok authenticate the client, tune and tune-ok agree on the
 * limits, and open selects the virtual host. No step waits for the leader. */
#include "protocol/amqp091/connection.h"

#include "base/version.h"

#define FRAME_MIN_BYTES 4096
#define HEARTBEAT_SECS  60

void
amqp091_start(struct amqp091 *a)
{
    static const char *const capabilities[] = {
        "publisher_confirms",         "basic.nack",         "consumer_cancel_notify",
        "exchange_exchange_bindings", "connection.blocked", "authentication_failure_close",
        "per_consumer_qos",           "direct_reply_to"};
    struct bytes properties = {0};
    struct bytes mechanisms = {0};
    size_t begin = amqp091_begin_table(&properties, "capabilities");
    for (size_t i = 0; i < sizeof capabilities / sizeof capabilities[0]; i++)
        amqp091_put_bool(&properties, capabilities[i], true);
    amqp091_end_nested(&properties, begin);
    if (a->options->cluster_name != NULL)
        amqp091_put_string(&properties, "cluster_name", slice_from_text(a->options->cluster_name));
    amqp091_put_string(&properties, "platform", slice_from_text("C"));
    amqp091_put_string(&properties, "product", slice_from_text("Holdfast"));
    /* Clients parse the version as numbers, so it has no build suffix. */
    amqp091_put_string(&properties, "version",
                       slice_of(version_text(), strspn(version_text(), "0123456789.")));
    bytes_printf(&mechanisms, "PLAIN AMQPLAIN%s%s",
                 a->stream->ops->peer_name(a->stream).size > 0 ? " EXTERNAL" : "",
                 a->options->needs_login ? "" : " ANONYMOUS");
    const struct amqp091_method start = {
        .id = AMQP091_CONNECTION_START,
        .version_minor = 9,
        .arguments = slice_of(properties.data, properties.size),
        .mechanism = slice_of(mechanisms.data, mechanisms.size),
        .locale = slice_from_text("en_US"),
    };
    amqp091_send_connection(a, &start);
    bytes_fini(&properties);
    bytes_fini(&mechanisms);
    a->phase = AMQP091_PHASE_START;
}

/* Returns the named entry if it has this type, and otherwise a zeroed field. */
static struct amqp091_field
field_of(struct slice table, const char *name, enum amqp091_type type)
{
    struct amqp091_field field;
    bool is_found = amqp091_table_find(table, slice_from_text(name), &field) && field.type == type;
    return is_found ? field : (struct amqp091_field){0};
}

static struct slice
text_of(struct slice table, const char *name)
{
    return field_of(table, name, AMQP091_STRING).data;
}

static struct amqp_claim
claim_of(struct amqp091 *a, const struct amqp091_method *m)
{
    struct amqp_claim claim = amqp_claim_of(a->stream, m->mechanism, m->response);
    if (slice_equal_text(m->mechanism, "AMQPLAIN")) {
        claim.id = text_of(m->response, "LOGIN");
        claim.secret = text_of(m->response, "PASSWORD");
    }
    /* With EXTERNAL, some clients send a placeholder in the format of PLAIN. */
    if (claim.is_certified && claim.authzid.size > 0 && claim.authzid.data[0] == '\0')
        claim.authzid.size = 0;
    /* Few clients support ANONYMOUS. They send this pair if their URL has no credentials. */
    if (slice_equal_text(claim.id, AMQP091_GUEST) && slice_equal_text(claim.secret, AMQP091_GUEST))
        claim.is_anonymous = true;
    return claim;
}

static void
on_start_ok(struct amqp091 *a, const struct amqp091_method *m)
{
    struct amqp_claim claim = claim_of(a, m);
    enum amqp_access access = amqp_user_log_in(&a->user, &claim, AUTH_AMQP091);
    if (access == AMQP_ACCESS_SUSPENDED) {
        amqp091_close_for_node(a, AMQP_SUSPENDED_TEXT);
        return;
    }
    if (access == AMQP_ACCESS_REFUSED) {
        amqp091_close(a, AMQP091_NO_METHOD, AMQP091_ACCESS_REFUSED, AMQP_REFUSED_TEXT);
        return;
    }
    struct slice capabilities = field_of(m->arguments, "capabilities", AMQP091_TABLE).data;
    a->wants_cancel = field_of(capabilities, "consumer_cancel_notify", AMQP091_BOOLEAN).number != 0;
    a->wants_blocked = field_of(capabilities, "connection.blocked", AMQP091_BOOLEAN).number != 0;
    IDENTITY_SET(a->user.name, text_of(m->arguments, "connection_name"));
    amqp_user_set_library(&a->user, text_of(m->arguments, "product"),
                          text_of(m->arguments, "version"));
    amqp091_send_connection(a, &(struct amqp091_method){.id = AMQP091_CONNECTION_TUNE,
                                                        .channel_max = AMQP091_CHANNEL_MAX,
                                                        .frame_max = AMQP091_FRAME_MAX_BYTES,
                                                        .heartbeat_secs = HEARTBEAT_SECS});
    a->phase = AMQP091_PHASE_TUNE;
}

static void
on_tune_ok(struct amqp091 *a, const struct amqp091_method *m)
{
    a->channel_max = m->channel_max != 0 ? m->channel_max : AMQP091_CHANNEL_MAX;
    a->frame_max = m->frame_max != 0 ? m->frame_max : AMQP091_FRAME_MAX_BYTES;
    a->heartbeat_ms = 1000u * m->heartbeat_secs;
    a->phase = AMQP091_PHASE_OPENING;
    if (a->channel_max > AMQP091_CHANNEL_MAX)
        amqp091_close(a, m->id, AMQP091_NOT_ALLOWED, "channel_max is %u, but must be at most %u",
                      a->channel_max, AMQP091_CHANNEL_MAX);
    else if (a->frame_max < FRAME_MIN_BYTES || a->frame_max > AMQP091_FRAME_MAX_BYTES)
        amqp091_close(a, m->id, AMQP091_NOT_ALLOWED, "frame_max is %u, but must be from %u to %u",
                      a->frame_max, FRAME_MIN_BYTES, AMQP091_FRAME_MAX_BYTES);
}

static void
on_open(struct amqp091 *a, const struct amqp091_method *m)
{
    struct stream *s = a->stream;
    struct slice host;
    if (!virtual_host_parse(m->virtual_host, &host)) {
        amqp091_close(a, m->id, AMQP091_NOT_ALLOWED, "vhost '%.*s' is invalid: " VIRTUAL_HOST_RULE,
                      AMQP091_TEXT(m->virtual_host));
        return;
    }
    if (!s->ops->admit(s, a->user.credential.key)) {
        amqp091_close(a, m->id, AMQP091_NOT_ALLOWED, "%s", failure_text(FAILURE_QUOTA_CONNECTIONS));
        return;
    }
    IDENTITY_SET(a->host, host);
    s->is_authenticated = s->ends_with_reset = true;
    /* RabbitMQ checks once in each interval, and thus allows up to three silent ones. */
    s->consumer_timeout_secs = 3 * a->heartbeat_ms / 1000;
    s->unresponsive_ms = a->heartbeat_ms / 2 * 3;
    struct request *r =
        request_new(RPC_LOGIN, rpc_client_id(s->number, AMQP091_REGISTRATION), slice_of(NULL, 0));
    if (r == NULL || (a->registration = s->ops->log_in(s, r)) == NULL) {
        s->ending = ENDING_NO_MEMORY;
        return;
    }
    r->login->role = ROLE_PUBLISHER;
    r->login->node.request = NODE_CONNECTION;
    a->phase = AMQP091_PHASE_OPEN;
    amqp091_describe(a);
    amqp091_send_connection(a, &(struct amqp091_method){.id = AMQP091_CONNECTION_OPEN_OK});
}

void
amqp091_on_handshake(struct amqp091 *a, const struct amqp091_method *m)
{
    if (a->phase == AMQP091_PHASE_START && m->id == AMQP091_CONNECTION_START_OK)
        on_start_ok(a, m);
    else if (a->phase == AMQP091_PHASE_TUNE && m->id == AMQP091_CONNECTION_TUNE_OK)
        on_tune_ok(a, m);
    else if (a->phase == AMQP091_PHASE_OPENING && m->id == AMQP091_CONNECTION_OPEN)
        on_open(a, m);
    else if (m->id == AMQP091_CONNECTION_UPDATE_SECRET)
        amqp091_close(a, m->id, AMQP091_NOT_IMPLEMENTED, "reconnect to use a new secret");
    else
        amqp091_close(a, m->id, AMQP091_CHANNEL_ERROR, "unexpected method '%s' on channel 0",
                      amqp091_method_info(m->id)->name);
}
