/* Implements the AMQP fixture. It calls the protocol in the same order as src/net
 * does. */
#include "tests/unit/protocol/amqp/rig.h"

#include "base/mem.h"
#include "broker/client/admin.h"
#include "broker/lifecycle/access_keys.h"
#include "broker/tenant/access.h"
#include "tests/unit/gateway/round_trip.h"

#include <assert.h>
#include <string.h>

static uint64_t
wall_ms_cb(void *rig)
{
    return ((struct rig *)rig)->world.wall_ms;
}

static struct access_keys *
keys_cb(void *rig)
{
    return access_keys_get(((struct rig *)rig)->keys);
}

static struct login *
log_in(struct stream *s, struct request *request)
{
    struct login *login = mem_calloc(1, sizeof *login);
    login->account.rpc.kind = RPC_CLOSED;
    login->account.rpc.conn = request->rpc.conn;
    list_push_back(&CONTAINER_OF(s, struct rig, sockets.stream)->logins, &login->in_conn);
    stream_send_request(s, request, 0, 0);
    return login;
}

static void
log_out(struct stream *s, struct login *login)
{
    output_forget_login(&s->out, login);
    list_remove(&login->in_conn);
    mail_list_add(&s->tick->to_core, &login->account.rpc.mail);
}

/* Gives the protocol the broker's current access keys, as the node does after a change. */
static void
sync_keys(struct rig *r)
{
    access_keys_put(r->keys);
    r->keys = access_keys_of(r->world.state, r->world.wall_ms, 0);
    if (r->sockets.stream.state != NULL && r->sockets.stream.ending == ENDING_NONE)
        r->sockets.stream.protocol->check_access(&r->sockets.stream);
}

void
rig_set_key(struct rig *r, const char *secret, const char *old, const char *rules)
{
    const struct record_access key = {
        .id = slice_from_text("id"),
        .secrets = {slice_from_text(secret), slice_from_text(old)},
        .until_ms = old[0] != '\0' ? r->world.wall_ms + 60000 : 0,
        .rules = slice_from_text(rules),
    };
    uint64_t batch;
    enum status status = broker_set_access(r->world.b, &key, &batch);
    assert(status == ST_OK);
    world_commit(&r->world);
    sync_keys(r);
}

void
rig_init(struct rig *r, bool needs_login)
{
    const struct amqp_options options = {needs_login, true,    RIG_IDLE_MS, NULL,
                                         wall_ms_cb,  keys_cb, r,           NULL};
    struct queue_spec spec;
    memset(r, 0, sizeof *r);
    list_init(&r->logins);
    world_init(&r->world, 1);
    world_lead(&r->world);
    world_spec(&spec, "demo");
    world_create(&r->world, &spec);
    world_commit(&r->world);
    rig_set_key(r, "secret", "", "*:publish,consume");
    sockets_open(&r->sockets, amqp_protocol(), &options);
    r->calls = *r->sockets.stream.ops;
    r->calls.log_in = log_in;
    r->calls.log_out = log_out;
    r->sockets.stream.ops = &r->calls;
}

static bool
pass_to_broker(struct rig *r)
{
    struct mail *mail = r->sockets.tick.to_core.first;
    bool has_any = mail != NULL;
    r->sockets.tick.to_core = (struct mail_list){NULL, NULL};
    while (mail != NULL) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        assert(r->injects_failures || request_round_trips(rpc));
        broker_handle(r->world.b, rpc);
    }
    return has_any;
}

static bool
pass_to_protocol(struct rig *r)
{
    struct mail_list list = {NULL, NULL};
    struct rpc_msg *rpc;
    bool has_any = false;
    while ((rpc = world_rpc(&r->world, &list)) != NULL) {
        if (rpc->kind <= RPC_REFUSED &&
            (rpc_client(rpc->conn) > 0 || rpc->kind == RPC_TRANSACTION)) {
            const struct request *request = CONTAINER_OF(rpc, struct request, rpc);
            stream_count_reply(&r->sockets.stream, request->charged_bytes, request->expected_bytes);
        }
        sockets_deliver(&r->sockets, rpc);
        has_any = true;
    }
    return has_any;
}

static void
report_progress(struct rig *r)
{
    LIST_FOREACH (node, &r->logins) {
        struct login *login = CONTAINER_OF(node, struct login, in_conn);
        if (login->reported_bytes == login->account.bytes_sent)
            continue;
        struct signal *signal = world_signal(RPC_PROGRESS, login->account.rpc.conn);
        signal->bytes_sent = login->reported_bytes = login->account.bytes_sent;
        mail_list_add(&r->sockets.tick.to_core, &signal->rpc.mail);
    }
}

bool
rig_step(struct rig *r)
{
    struct stream *s = &r->sockets.stream;
    size_t received = r->received.size;
    if (r->world.wall_ms >= r->keys->expires_ms)
        sync_keys(r);
    bool has_passed = pass_to_broker(r);
    has_passed = pass_to_protocol(r) || has_passed;
    if (sockets_feed(&r->sockets, slice_of(NULL, 0)) &&
        (s->due_ms <= s->tick->now_ms || (s->wants_output_space && !r->is_stalled))) {
        s->protocol->tick(s);
        assert(s->due_ms > s->tick->now_ms || s->ending != ENDING_NONE);
    }
    if (!r->is_stalled)
        sockets_read(&r->sockets, &r->received);
    report_progress(r);
    return has_passed || r->received.size > received || s->tick->to_core.first != NULL;
}

void
rig_run(struct rig *r)
{
    do {
        world_tick(&r->world, 0);
        world_commit(&r->world);
    } while (rig_step(r));
}

void
rig_wait(struct rig *r, uint64_t ms)
{
    r->sockets.tick.now_ms += ms;
    world_tick(&r->world, ms);
}

void
rig_frame(struct rig *r, uint8_t type, uint16_t channel, struct slice body)
{
    struct bytes *rest = &r->sockets.rest;
    bytes_put_u32be(rest, (uint32_t)(8 + body.size));
    bytes_put_u8(rest, 2);
    bytes_put_u8(rest, type);
    bytes_put_u16be(rest, channel);
    (void)sockets_feed(&r->sockets, body);
}

void
rig_publish(struct rig *r, struct message_fields fields, const struct publish_parts *parts)
{
    struct request *request = world_request(RPC_ADMIN, 1);
    request->admin->command = ADMIN_ADDMSG;
    request->admin->publish.fields = fields;
    (void)!publish_set_parts(&request->admin->publish, parts);
    (void)!broker_admin_request(r->world.b, slice_from_text("demo"), request);
}

void
rig_disconnect(struct rig *r)
{
    r->sockets.stream.ending = ENDING_SILENT;
    LIST_FOREACH_SAFE (node, &r->logins)
        log_out(&r->sockets.stream, CONTAINER_OF(node, struct login, in_conn));
    rig_run(r);
}

void
rig_fini(struct rig *r)
{
    rig_disconnect(r);
    assert(r->sockets.stream.pending_requests == 0 && "each request is answered");
    assert(world_check(&r->world) == NULL);
    /* If a link's permission was revoked, the broker ends its consumer session from a
     * timer that fires 1 ms later (session_revoke()). rig_run() does not advance the
     * clock, so that timer may still be pending. */
    rig_wait(r, 1);
    world_commit(&r->world);
    assert(world_check(&r->world) == NULL);
    LIST_FOREACH (node, &r->world.state->queues)
        assert(CONTAINER_OF(node, struct queue, in_state)->session_order.count == 0);
    sockets_close(&r->sockets);
    world_fini(&r->world);
    access_keys_put(r->keys);
    bytes_fini(&r->received);
}
