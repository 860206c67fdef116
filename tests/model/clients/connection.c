/* Implements connection.h and the world's part of clients.h.
 *
 * After each event, serve() lets the protocol and the client respond to each other until both are
 * silent. The protocols' requests collect in one list, which connections_tick() passes to the
 * gateway. The gateway is therefore never called while it delivers.
 *
 * Unlike src/net, this file has no memory budget, no connection quota, no pause after a rate error
 * and no timeout for a silent client. */
#include "tests/model/clients/connection.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "broker/tenant/access.h"
#include "protocol/amqp/amqp.h"
#include "protocol/amqp091/amqp091.h"
#include "protocol/http/http.h"
#include "protocol/websocket/combine.h"
#include "protocol/websocket/websocket.h"
#include "queue/state.h"
#include "rpc/api_request.h"
#include "tests/model/clients/clients.h"
#include "tests/model/world/world.h"

#define LOGIN_REPLY_BYTES 128
#define REPORT_FRACTION   8
/* The largest idle timeout of AMQP 1.0, which cannot be disabled. */
#define IDLE_MS           UINT32_MAX
#define AMQP10_HEARTBEAT  "\0\0\0\10\2\0\0\0"

static struct {
    const struct protocol *protocol;
    void *context;
} endpoints[ENDPOINTS];

static struct list open_connections;
static struct stream_tick tick;
static struct bytes spare;
static uint64_t last_number;

/* The protocols' copy of the access keys, and the state from which it was made. */
static struct {
    struct access_keys *set;
    const struct state *state;
    uint64_t version, applied;
} keys;

/* --- Services for the protocols --- */

static struct connection *
connection_of(struct stream *s)
{
    return CONTAINER_OF(s, struct connection, stream);
}

static void
send_to_core(struct rpc_msg *rpc)
{
    mail_list_add(&tick.to_core, &rpc->mail);
}

static enum status
find_queue(struct stream *s, struct slice name, uint64_t *ret_number)
{
    const struct queue *q = state_queue_or_topic(world_committed_state(), name);
    if (q == NULL)
        return ST_NOTFOUND;
    connection_of(s)->max_message_bytes = (uint32_t)q->settings[SETTING_MAX_WS_MSG_LEN];
    connection_of(s)->max_unsent_bytes = q->settings[SETTING_MAX_WRITE_QUEUE_BYTES];
    *ret_number = q->number;
    return ST_OK;
}

static struct login *
log_in(struct stream *s, struct request *r)
{
    static const uint8_t source[LOGIN_SOURCE_BYTES] = {4, 127, 0, 0, 1};
    struct login *login = mem_calloc(1, sizeof *login);
    login->account.rpc = (struct rpc_msg){.conn = r->rpc.conn, .kind = RPC_CLOSED};
    list_push_back(&connection_of(s)->logins, &login->in_conn);
    memcpy(r->login->source, source, sizeof source);
    IDENTITY_SET(r->login->identity.address, slice_from_text(s->peer_address));
    stream_send_request(s, r, s->is_authenticated ? sizeof *r->login : 0, LOGIN_REPLY_BYTES);
    return login;
}

static void
log_out(struct stream *s, struct login *login)
{
    output_forget_login(&s->out, login);
    list_remove(&login->in_conn);
    send_to_core(&login->account.rpc);
}

static struct slice
peer_name(struct stream *s)
{
    (void)s;
    return slice_of(NULL, 0);
}

static void
warn(struct stream *s, const char *event, struct slice queue, const char *reason)
{
    (void)s;
    (void)event;
    (void)queue;
    (void)reason;
}

static void
cut_off(struct stream *s, const struct login *login, enum cutoff cutoff, const char *detail)
{
    (void)s;
    (void)login;
    (void)cutoff;
    (void)detail;
}

static bool
always(struct stream *s)
{
    (void)s;
    return true;
}

static bool
admit(struct stream *s, uint64_t tenant)
{
    (void)tenant;
    return always(s);
}

static uint64_t
tenant_pending_bytes(struct stream *s)
{
    return s->pending_bytes;
}

static bool
may_retain(struct stream *s)
{
    return always(s);
}

static void
auth_failed(struct stream *s, const struct auth_failure *failure)
{
    (void)s;
    (void)failure;
}

static void
describe(struct stream *s, const struct connection_details *details)
{
    (void)s;
    (void)details;
}

static uint64_t
wall_ms_cb(void *context)
{
    (void)context;
    return world_now_ms();
}

static uint64_t
random_cb(void *context)
{
    (void)context;
    return 1;
}

static struct access_keys *
keys_cb(void *context)
{
    (void)context;
    return access_keys_get(keys.set);
}

static void
add_endpoint(enum endpoint endpoint, const struct protocol *protocol, const void *options)
{
    endpoints[endpoint].protocol = protocol;
    endpoints[endpoint].context = protocol->thread_new(options);
}

void
endpoints_init(void)
{
    static const struct http_handler *const handlers[] = {&http_handler_smq, &http_handler_sns,
                                                          &http_handler_sqs};
    const struct websocket_options websocket = {
        .default_queue = "",
        .queue_domain = "",
        .allowed_origins = "",
        .names = {.instance_type = "model", .region = "local"}};
    const struct http_options http = {.handlers = handlers,
                                      .handler_count = COUNT_OF(handlers),
                                      .wall_ms_cb = wall_ms_cb,
                                      .random_cb = random_cb,
                                      .keys_cb = keys_cb};
    struct amqp_options amqp = {.needs_login = true,
                                .idle_ms = IDLE_MS,
                                .wall_ms_cb = wall_ms_cb,
                                .keys_cb = keys_cb,
                                .older_version = amqp091_protocol()};
    list_init(&open_connections);
    add_endpoint(ENDPOINT_WEBSOCKET, websocket_protocol(), &websocket);
    add_endpoint(ENDPOINT_HTTP, http_protocol(), &http);
    /* Without auto-create, an attach cannot revive a queue whose deletion is not committed yet. */
    add_endpoint(ENDPOINT_AMQP10, amqp_protocol(), &amqp);
    amqp.may_create = true;
    add_endpoint(ENDPOINT_AMQP091, amqp_protocol(), &amqp);
}

/* --- One connection --- */

static void
remove_front(struct bytes *b, size_t size)
{
    if (size > 0)
        memmove(b->data, b->data + size, b->size - size);
    b->size -= size;
}

static void
report_progress(const struct connection *c, struct login *login)
{
    uint64_t more = login->account.bytes_sent - login->reported_bytes;
    if (more == 0 || (more < c->max_unsent_bytes / REPORT_FRACTION && !login->reports_all))
        return;
    struct signal *progress = mem_calloc(1, sizeof *progress);
    progress->rpc = (struct rpc_msg){.conn = login->account.rpc.conn, .kind = RPC_PROGRESS};
    progress->frames_sent = login->account.frames_sent;
    progress->bytes_sent = login->reported_bytes = login->account.bytes_sent;
    send_to_core(&progress->rpc);
}

/* Passes the protocol's output to the client. Returns true if there was any. */
static bool
write_output(struct connection *c)
{
    struct output *out = &c->stream.out;
    bool has_output = output_unsent_bytes(out) > 0;
    while (output_unsent_bytes(out) > 0) {
        struct slice record = output_next(out);
        bytes_put_slice(&c->output, record);
        output_consume(out, record.size);
    }
    for (struct login *login; (login = output_count_next(out)) != NULL;)
        report_progress(c, login);
    if (!has_output)
        return false;
    output_compact(out);
    size_t at = 0;
    for (size_t used = 1; used > 0 && at < c->output.size; at += used)
        used = c->handler->read_cb(c, slice_of(c->output.data + at, c->output.size - at));
    remove_front(&c->output, at);
    return true;
}

/* Passes the client's input to the protocol. Returns true if it has consumed any. */
static bool
parse_input(struct connection *c)
{
    struct stream *s = &c->stream;
    s->expected_bytes_max = c->max_unsent_bytes / 2 + 1;
    if (c->input.size == 0 || !stream_may_request(s))
        return false;
    size_t used = s->protocol->parse(s, c->input.data, c->input.size);
    remove_front(&c->input, used);
    s->active_ms = tick.now_ms;
    return used > 0;
}

/* The only timer of a WebSocket connection sends pings, which would interrupt every leap in
 * time. */
static uint64_t
due_ms(const struct connection *c)
{
    return c->handler->endpoint == ENDPOINT_WEBSOCKET ? NEVER : c->stream.due_ms;
}

/* Frees the connection after its protocol, and tells the gateway. */
static void
release(struct connection *c)
{
    LIST_FOREACH_SAFE (node, &c->logins)
        log_out(&c->stream, CONTAINER_OF(node, struct login, in_conn));
    if (c->stream.has_sent_transaction) {
        struct signal *closed = mem_calloc(1, sizeof *closed);
        closed->rpc = (struct rpc_msg){.conn = c->stream.number, .kind = RPC_CLOSED};
        send_to_core(&closed->rpc);
    }
    output_fini(&c->stream.out);
    bytes_fini(&c->input);
    bytes_fini(&c->output);
    bytes_fini(&c->delivery_ids);
    list_remove(&c->in_open);
    c->is_open = false;
}

/* Runs the protocol and the client until both are silent. Returns true if they have exchanged
 * anything. */
static bool
serve(struct connection *c)
{
    struct stream *s = &c->stream;
    bool has_worked = false;
    if (c->handler->endpoint == ENDPOINT_AMQP10 && tick.now_ms - s->active_ms >= IDLE_MS)
        bytes_put(&c->input, AMQP10_HEARTBEAT, sizeof AMQP10_HEARTBEAT - 1);
    for (bool is_active = true; is_active && s->ending == ENDING_NONE; has_worked |= is_active) {
        is_active = parse_input(c);
        if (s->ending == ENDING_NONE && (due_ms(c) <= tick.now_ms || s->wants_output_space))
            s->protocol->tick(s);
        if (s->large_request != NULL)
            send_to_core(s->large_request);
        s->large_request = NULL;
        is_active |= write_output(c);
    }
    if (s->ending == ENDING_NONE)
        return has_worked;
    s->protocol->close(s);
    (void)write_output(c);
    release(c);
    if (c->handler->closed_cb != NULL)
        c->handler->closed_cb(c);
    return true;
}

/* Updates the clock and the access keys. */
static void
refresh(void)
{
    const struct state *state = world_committed_state();
    bool is_same = keys.state == state && keys.version == state->access_version &&
                   keys.applied <= state->applied;
    tick.now_ms = world_now_ms();
    keys.applied = state->applied;
    if (is_same && tick.now_ms < keys.set->expires_ms)
        return;
    access_keys_put(keys.set);
    keys.set = access_keys_of(state, tick.now_ms, 0);
    keys.state = state;
    keys.version = state->access_version;
    LIST_FOREACH (node, &open_connections) {
        struct stream *s = &CONTAINER_OF(node, struct connection, in_open)->stream;
        if (s->ending == ENDING_NONE)
            s->protocol->check_access(s);
    }
}

bool
endpoints_have_key(const char *id)
{
    refresh();
    return access_key_find(keys.set, slice_from_text(id)) != NULL;
}

void
connection_open(struct connection *c, const struct connection_handler *handler)
{
    static const struct stream_ops ops = {.find_queue = find_queue,
                                          .log_in = log_in,
                                          .log_out = log_out,
                                          .peer_name = peer_name,
                                          .may_copy = always,
                                          .admit = admit,
                                          .tenant_pending_bytes = tenant_pending_bytes,
                                          .auth_failed = auth_failed,
                                          .is_ready = always,
                                          .describe = describe,
                                          .may_retain = may_retain,
                                          .warn = warn,
                                          .cut_off = cut_off};
    assert(!c->is_open);
    refresh();
    bytes_fini(&c->input);
    *c = (struct connection){
        .is_open = true, .handler = handler, .max_unsent_bytes = LIMIT_LINK_UNSENT_BYTES};
    c->stream = (struct stream){.protocol = endpoints[handler->endpoint].protocol,
                                .due_ms = NEVER,
                                .ops = &ops,
                                .tick = &tick,
                                .thread_context = endpoints[handler->endpoint].context,
                                .peer_address = "127.0.0.1:50000",
                                .number = ++last_number,
                                .active_ms = tick.now_ms,
                                .max_message_bytes = &c->max_message_bytes,
                                .pending_bytes_max = LIMIT_PENDING_BYTES,
                                .out.spare = &spare};
    list_init(&c->logins);
    list_push_back(&open_connections, &c->in_open);
    c->stream.state = c->stream.protocol->open(&c->stream);
}

void
connection_drop(struct connection *c)
{
    if (!c->is_open)
        return;
    tick.now_ms = world_now_ms();
    c->stream.protocol->close(&c->stream);
    release(c);
}

/* The protocol writes a consumer's delivery at once, and that of a get before the next get. The
 * newest id that has not been taken is therefore the right one. */
uint64_t
connection_take_delivery_id(struct connection *c)
{
    assert(c->delivery_ids.size > 0);
    c->delivery_ids.size -= UUID_SIZE;
    return world_hash_id(c->delivery_ids.data + c->delivery_ids.size);
}

/* --- For the world --- */

static struct connection *
find_connection(uint64_t number)
{
    LIST_FOREACH (node, &open_connections) {
        struct connection *c = CONTAINER_OF(node, struct connection, in_open);
        if (c->stream.number == number)
            return c;
    }
    return NULL;
}

void
connections_deliver(struct rpc_msg *rpc)
{
    struct connection *c = find_connection(rpc_connection(rpc->conn));
    /* A probe needs no action, because the client of an open connection would always respond. */
    if (c == NULL || c->stream.ending != ENDING_NONE || rpc->kind == RPC_PROBE) {
        struct api_request *release_request = api_new_release(rpc);
        if (release_request != NULL)
            send_to_core(&release_request->rpc);
        rpc_free(rpc);
        return;
    }
    tick.now_ms = world_now_ms();
    if (rpc->kind <= RPC_REFUSED) {
        const struct request *r = CONTAINER_OF(rpc, struct request, rpc);
        stream_count_reply(&c->stream, r->charged_bytes, r->expected_bytes);
        c->unapplied -= (unsigned)min_u64(c->unapplied, ws_is_combined(r) ? r->batch->count : 1);
    } else if (rpc->kind == RPC_DELIVERY && c->handler->endpoint == ENDPOINT_AMQP091) {
        bytes_put(&c->delivery_ids, CONTAINER_OF(rpc, struct delivery, rpc)->id.b, UUID_SIZE);
    }
    c->stream.protocol->deliver(&c->stream, rpc);
    (void)serve(c);
}

bool
connections_tick(void)
{
    bool has_worked = false;
    if (keys.set == NULL)
        return false;
    refresh();
    LIST_FOREACH_SAFE (node, &open_connections)
        has_worked |= serve(CONTAINER_OF(node, struct connection, in_open));
    struct mail *mail = tick.to_core.first;
    tick.to_core = (struct mail_list){NULL, NULL};
    for (struct mail *next; mail != NULL; mail = next, has_worked = true) {
        next = mail->next;
        world_send(CONTAINER_OF(mail, struct rpc_msg, mail));
    }
    return has_worked;
}

uint64_t
connections_deadline_ms(void)
{
    if (keys.set == NULL)
        return NEVER;
    uint64_t deadline_ms = tick.to_core.first != NULL ? world_now_ms() : keys.set->expires_ms;
    LIST_FOREACH (node, &open_connections)
        deadline_ms = min_u64(deadline_ms, due_ms(CONTAINER_OF(node, struct connection, in_open)));
    return deadline_ms;
}
