/* Implements the control connection, which belongs to no queue and is not a client of the
 * broker. Its commands take the same route as those of the admin port
 * (admin/http_dispatch.h), so a follower forwards them to the leader.
 *
 * The network thread checks the login against its copy of the access keys, so an
 * unauthenticated client causes no work on the core thread. An unknown key is checked
 * again for a short time, because a follower may learn of a new key after the client
 * does. The leader checks the key again for every command.
 *
 * A connection has at most one pending command. Its socket is not read meanwhile, so a
 * client cannot start more commands by disconnecting. All allowed commands are
 * idempotent. If there is no leader or the dispatcher is full, the command is therefore
 * sent again for up to LIMIT_LEADER_WAIT_MS. */
#include "protocol/websocket/control.h"

#include "protocol/websocket/internal.h"

#include "base/mem.h"
#include "protocol/websocket/fields.h"
#include "rpc/admin_request.h"

#include <openssl/crypto.h>

#define LOGIN_WAIT_MS 500
#define RETRY_MS      100
#define IDLE_MS       60000

struct control_conn {
    struct access_login login;
    /* The login or command that awaits its reply, or NULL. The connection owns it. */
    struct request *request;
    struct bytes command;    /* The JSON text of that command. */
    uint64_t retry_until_ms; /* The time after which `request` is not retried. */
};

struct control_conn *
control_conn_new(void)
{
    return mem_try_calloc(1, sizeof(struct control_conn));
}

void
control_conn_free(struct control_conn *c)
{
    if (c == NULL)
        return;
    if (c->request != NULL)
        rpc_free(&c->request->rpc);
    bytes_fini(&c->command);
    mem_free_secret(c);
}

static struct control_conn *
control_of(const struct stream *s)
{
    return ((const struct websocket *)s->state)->control;
}

/* Writes the reply to the pending request, resumes input and starts the idle timeout.
 * code is 0 for success. `output` is the result or the error text of a command that has run, or NULL. */
static void
reply(struct stream *s, uint16_t code, const struct bytes *output)
{
    struct control_conn *c = control_of(s);
    struct request *r = c->request;
    c->request = NULL;
    r->reply.code = code;
    if (r->ends || code == FAILURE_LOGIN)
        r->reply.after = AFTER_CLOSE;
    if (output == NULL) {
        websocket_deliver(s, &r->rpc);
    } else {
        websocket_send_result(s, r, slice_of(output->data, output->size));
        rpc_free(&r->rpc);
    }
    bytes_fini(&c->command);
    s->is_busy = false;
    s->pending_bytes = 0;
    s->due_ms = s->tick->now_ms + IDLE_MS;
}

/* Schedules another attempt at the pending request. Returns false if the time for retries
 * has passed. */
static bool
retry_later(struct stream *s)
{
    if (s->tick->now_ms >= control_of(s)->retry_until_ms)
        return false;
    s->due_ms = s->tick->now_ms + RETRY_MS;
    return true;
}

/* --- Login --- */

/* Checks the login's access key, and replies to the login. If the key is not accepted
 * and time remains, schedules another check instead. Returns true if the key is wrong.
 * Returns false if it is valid, or if the node currently accepts no keys at all. */
static bool
check_key(struct stream *s)
{
    const struct websocket_thread_context *context = s->thread_context;
    const struct websocket_control_options *o = &context->options.control;
    struct access_keys *keys = o->keys_cb(o->context);
    const struct access_key *key =
        access_log_in(keys, &control_of(s)->login, o->wall_ms_cb(o->context));
    if (key != NULL)
        reply(s, s->ops->admit(s, key->number) ? 0 : FAILURE_QUOTA_CONNECTIONS, NULL);
    else if (!retry_later(s))
        reply(s, keys->may_be_old ? FAILURE_UNKNOWN : FAILURE_LOGIN, NULL);
    bool is_wrong = key == NULL && !keys->is_suspended;
    access_keys_put(keys);
    return is_wrong;
}

void
control_conn_check_access(struct stream *s)
{
    const struct websocket_thread_context *context = s->thread_context;
    const struct websocket_control_options *o = &context->options.control;
    struct access_keys *keys = o->keys_cb(o->context);
    if (access_log_in(keys, &control_of(s)->login, o->wall_ms_cb(o->context)) == NULL) {
        s->is_revoked = true;
        s->ending = ENDING_SILENT;
    }
    access_keys_put(keys);
}

/* Reads the access key's id and secret from the login's username and password. If they
 * are invalid, adds the error to *code. */
static void
read_key(struct request_parser *p, struct access_login *ret_login, uint16_t *code)
{
    struct bytes pair = {.is_secret = true};
    struct slice text;
    if (field_text(p, json_find(&p->object, "username"), LIMIT_USERNAME_BYTES, &text))
        bytes_put_slice(&pair, text);
    else
        code_add(code, FAILURE_USERNAME);
    bytes_put_u8(&pair, ':');
    if (field_text(p, json_find(&p->object, "password"), LIMIT_PASSWORD_BYTES, &text))
        bytes_put_slice(&pair, text);
    else
        code_add(code, FAILURE_PASSWORD);
    if (!access_login_read(slice_of(pair.data, pair.size), ret_login))
        code_add(code, FAILURE_LOGIN);
    bytes_fini(&pair);
    if (p->scratch.size > 0)
        OPENSSL_cleanse(p->scratch.data, p->scratch.size);
}

void
control_conn_log_in(struct stream *s, const struct ws_event *e)
{
    struct websocket *ws = s->state;
    struct control_conn *c = ws->control;
    const struct websocket_thread_context *context = s->thread_context;
    struct request_parser *p = context->parser;
    struct slice echoed = slice_of(NULL, 0);
    uint16_t code = 0;
    bool is_wrong = false;
    if (e->opcode != WS_TEXT) {
        code = FAILURE_LOGIN_BINARY;
    } else if (json_parse(&p->object, e->payload) != JSON_IS_OBJECT) {
        code = FAILURE_JSON;
    } else {
        echoed = field_context(json_find(&p->object, "context"), &code);
        read_key(p, &c->login, &code);
    }
    /* The login is never sent to the broker. An RPC_REFUSED request is used even for a
     * valid login, only to carry the client's "context" field and the error code to the
     * reply. */
    c->request = request_refused(s->number, echoed, code, false);
    OPENSSL_cleanse((void *)(uintptr_t)e->payload.data, e->payload.size);
    c->retry_until_ms = s->tick->now_ms + LOGIN_WAIT_MS;
    ws->phase = WEBSOCKET_LOGIN_WAIT;
    if (c->request == NULL)
        s->ending = ENDING_NO_MEMORY;
    else if (code != 0)
        reply(s, code, NULL);
    else
        is_wrong = check_key(s);
    if (is_wrong || code == FAILURE_LOGIN)
        s->ops->auth_failed(
            s, &(struct auth_failure){AUTH_CONTROL, slice_from_text(c->login.id),
                                      code == 0 ? AUTH_WRONG_CREDENTIALS : AUTH_MALFORMED});
}

/* --- Commands --- */

static void
send_command(struct stream *s)
{
    const struct websocket_thread_context *context = s->thread_context;
    const struct websocket_control_options *o = &context->options.control;
    const struct control_conn *c = control_of(s);
    struct admin_request *q = mem_try_calloc(1, sizeof *q);
    struct mail_list rpcs = {NULL, NULL};
    if (q == NULL) {
        reply(s, FAILURE_NO_MEMORY, NULL);
        return;
    }
    q->rpc = (struct rpc_msg){.kind = RPC_ADMIN_REQUEST, .conn = s->number};
    q->form = ADMIN_REQUEST_CONTROL;
    q->login = c->login;
    q->address = actor_address_of(stream_peer_host(s));
    bytes_put(&q->text, c->command.data, c->command.size);
    s->is_busy = true;
    /* The command's text counts twice, because c and q each have a copy. */
    s->pending_bytes = 2 * q->text.size + sizeof *q + sizeof *c->request;
    s->due_ms = UINT64_MAX; /* The dispatcher always replies by the command's deadline. */
    mail_list_add(&rpcs, &q->rpc.mail);
    o->put_cb(o->put_context, &rpcs);
}

void
control_conn_request(struct stream *s, const struct ws_event *e)
{
    const struct websocket_thread_context *context = s->thread_context;
    struct control_conn *c = control_of(s);
    c->request =
        request_parse_control(context->parser, s->number, e->opcode == WS_TEXT, e->payload);
    c->retry_until_ms = s->tick->now_ms + LIMIT_LEADER_WAIT_MS;
    if (c->request == NULL) {
        s->ending = ENDING_NO_MEMORY;
    } else if (c->request->code != 0) {
        reply(s, c->request->code, NULL);
    } else {
        bytes_put_slice(&c->command, e->payload);
        send_command(s);
    }
}

void
control_conn_deliver(struct stream *s, struct rpc_msg *rpc)
{
    const struct admin_request *q = CONTAINER_OF(rpc, struct admin_request, rpc);
    bool is_transient = q->code == FAILURE_UNKNOWN || q->code == FAILURE_LOGINS;
    if (!is_transient || !retry_later(s))
        reply(s, q->code, &q->reply);
    rpc_free(rpc);
}

void
control_conn_tick(struct stream *s)
{
    const struct websocket *ws = s->state;
    s->due_ms = UINT64_MAX;
    if (ws->phase == WEBSOCKET_LOGIN_WAIT)
        check_key(s);
    else if (ws->control->request != NULL)
        send_command(s);
    else
        websocket_close(s, WS_CODE_LOGOUT, ENDING_CLOSE_HANDSHAKE);
}
