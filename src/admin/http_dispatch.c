/* Desk: a visit for each request that is not answered whole.
 *
 *   inquiry ──► WAITS ──► RUNS ──► DONE ──► all is sent: gone
 *                 ▲                  │
 *                 └── a watch asks ──┘
 *
 * What a command says is kept in the visit, and leaves whenever its inquiry is here to carry
 * it. A visit whose client has left stays, and counts against its key, until its command is
 * done: hanging up makes no room for more work. */
#include "admin/http_dispatch.h"

#include "admin/command.h"
#include "admin/dispatch.h"
#include "admin/json_request.h"
#include "admin/stream.h"
#include "base/mem.h"
#include "rpc/admin_request.h"

#include <string.h>

#define CHUNK_BYTES (256u << 10) /* of ADMIN_REQUEST_LINE, at a time */

struct http_dispatcher {
    struct node *node;
    struct mailbox box;
    struct list visits; /* oldest first */
};

enum visit_state {
    VISIT_WAITS,
    VISIT_RUNS,
    VISIT_DONE,
};

struct visit {
    struct list_node link;
    struct http_dispatcher *http_dispatcher;
    uint64_t conn; /* 0: its client has left */
    char key[ACCESS_ID_BYTES + 1];
    enum admin_request_form form;
    enum visit_state state;
    struct admin_request *admin_request; /* NULL: it is with the door */
    unsigned status;
    struct bytes out;
    size_t sent_bytes;             /* of out */
    struct control_stream *stream; /* follows out; or NULL */
};

static void
visit_free(struct visit *v)
{
    list_remove(&v->link);
    if (v->admin_request != NULL)
        rpc_free(&v->admin_request->rpc);
    control_stream_free(v->stream);
    bytes_fini(&v->out);
    mem_free(v);
}

/* --- Answers --- */

static void
give_back(struct http_dispatcher *d, struct admin_request *q)
{
    if (d->node->net == NULL) { /* stopping */
        rpc_free(&q->rpc);
        return;
    }
    net_send(d->node->net, &q->rpc);
    net_flush(d->node->net);
}

/* A watch outlasts the time without a leader, but not a refusal. */
static bool
has_more(const struct visit *v)
{
    if (v->form == ADMIN_REQUEST_WATCH)
        return v->status == 200 || v->status == 503;
    return v->state != VISIT_DONE || v->stream != NULL || v->out.size > 0;
}

static control_chunk_cb chunk_cb;

/* Sends what there is, if the inquiry is here. The visit may be gone afterwards. */
static void
send_next(struct visit *v)
{
    struct admin_request *q = v->admin_request;
    size_t size = v->out.size - v->sent_bytes;
    if (q == NULL || (size == 0 && v->state != VISIT_DONE))
        return;
    if (size == 0 && v->stream != NULL) {
        control_stream_next(v->stream, chunk_cb, v);
        return;
    }
    if (v->form == ADMIN_REQUEST_LINE && size > CHUNK_BYTES)
        size = CHUNK_BYTES;
    if (size > 0)
        bytes_put(&q->reply, v->out.data + v->sent_bytes, size);
    v->sent_bytes += size;
    if (v->sent_bytes == v->out.size) {
        bytes_fini(&v->out);
        v->sent_bytes = 0;
    }
    q->status = v->status;
    q->has_more = has_more(v);
    v->admin_request = NULL;
    give_back(v->http_dispatcher, q);
    if (!has_more(v))
        visit_free(v);
}

/* One that has failed just ends: its last line is missing. */
static void
chunk_cb(void *ctx, enum status st, struct bytes *chunk)
{
    struct visit *v = ctx;
    v->out = *chunk;
    if (st != ST_AGAIN) {
        control_stream_free(v->stream);
        v->stream = NULL;
    }
    send_next(v);
}

static bool
progress_cb(void *ctx, struct slice json)
{
    struct visit *v = ctx;
    if (v->conn != 0 && v->form == ADMIN_REQUEST_LINE && v->out.size == 0) {
        command_write_progress(json, &v->out);
        send_next(v);
    }
    return v->conn != 0;
}

static unsigned
status_of(const struct command *command)
{
    switch (command->exit) {
    case EXIT_DONE:
        return 200;
    case EXIT_USAGE:
        return 400;
    case EXIT_DENIED:
        return command->code == FAILURE_LOGIN ? 401 : 403;
    case EXIT_NOT_FOUND:
        return 404;
    case EXIT_EXISTS:
    case EXIT_REFUSED:
        return 409;
    case EXIT_NO_LEADER:
        return 503;
    case EXIT_FAILED:
        break;
    }
    return 500;
}

static void
done_cb(void *ctx, struct command *command)
{
    struct visit *v = ctx;
    if (v->conn == 0) {
        visit_free(v);
        return;
    }
    v->state = VISIT_DONE;
    v->out.is_secret = true;
    if (v->form == ADMIN_REQUEST_LINE) {
        command_write_reply(command, &v->out);
        v->stream = command->stream;
        command->stream = NULL;
    } else {
        command_find_failure(command);
        v->status = status_of(command);
        bytes_put_slice(&v->out, command_json(command));
    }
    send_next(v);
}

/* --- Whose turn it is --- */

static bool
is_watch(const struct visit *v)
{
    return v->form == ADMIN_REQUEST_WATCH;
}

static bool
is_request(const struct visit *v)
{
    return !is_watch(v);
}

/* A backup that is being read holds a file and a piece. */
static bool
is_running(const struct visit *v)
{
    return is_request(v) && v->state != VISIT_WAITS;
}

/* Whether the key may have one more visit of a kind. */
static bool
has_capacity(const struct http_dispatcher *d,
             const char *key,
             bool (*is_kind)(const struct visit *),
             unsigned max)
{
    unsigned all = 0;
    unsigned own = 0;
    LIST_FOREACH (node, &d->visits) {
        const struct visit *v = CONTAINER_OF(node, struct visit, link);
        all += is_kind(v);
        own += is_kind(v) && strcmp(v->key, key) == 0;
    }
    return own < max && all < LIMIT_ADMIN_SHARES * max;
}

/* The oldest visit that may run, or NULL. */
static struct visit *
next_to_run(const struct http_dispatcher *d)
{
    const char *running[LIMIT_ADMIN_SHARES * LIMIT_ADMIN_RUNNING];
    const unsigned max = sizeof running / sizeof running[0];
    unsigned count = 0;
    LIST_FOREACH (node, &d->visits) {
        const struct visit *v = CONTAINER_OF(node, struct visit, link);
        if (is_running(v) && count < max)
            running[count++] = v->key;
    }
    LIST_FOREACH (node, &d->visits) {
        struct visit *v = CONTAINER_OF(node, struct visit, link);
        unsigned own = 0;
        if (v->state != VISIT_WAITS)
            continue;
        for (unsigned i = 0; i < count; i++)
            own += strcmp(running[i], v->key) == 0;
        if (is_watch(v) || (own < LIMIT_ADMIN_RUNNING && count < max))
            return v;
    }
    return NULL;
}

static void
run(struct visit *v)
{
    struct node *n = v->http_dispatcher->node;
    const struct admin_request *q = v->admin_request;
    struct slice text = slice_of(q->text.data, q->text.size);
    struct command *command = command_new(n, done_cb, v);
    v->state = VISIT_RUNS;
    command->progress_cb = progress_cb;
    command_set_login(command, &q->login);
    if (v->form == ADMIN_REQUEST_LINE)
        dispatcher_begin(control_dispatcher(n->control), command, text);
    else if (json_request_read_fields(command, q->name, text))
        dispatcher_run(control_dispatcher(n->control), command);
}

/* --- Mail --- */

static struct visit *
find(const struct http_dispatcher *d, uint64_t conn)
{
    LIST_FOREACH (node, &d->visits)
        if (CONTAINER_OF(node, struct visit, link)->conn == conn)
            return CONTAINER_OF(node, struct visit, link);
    return NULL;
}

static void
begin(struct http_dispatcher *d, struct admin_request *q)
{
    bool watches = q->form == ADMIN_REQUEST_WATCH;
    unsigned max = watches ? LIMIT_ADMIN_WATCHES : LIMIT_ADMIN_REQUESTS;
    if (!has_capacity(d, q->login.id, watches ? is_watch : is_request, max)) {
        q->status = 429;
        bytes_printf(&q->reply,
                     "{\"error\":\"too many %s at once: a node takes %u of one key, "
                     "and %u in all\",\"exit\":%d}",
                     watches ? "streams" : "requests", max, LIMIT_ADMIN_SHARES * max,
                     EXIT_REFUSED);
        give_back(d, q);
        return;
    }
    struct visit *v = mem_alloc(sizeof *v);
    *v = (struct visit){.http_dispatcher = d,
                        .conn = q->rpc.conn,
                        .form = q->form,
                        .admin_request = q,
                        .status = 200};
    memcpy(v->key, q->login.id, sizeof v->key);
    list_push_back(&d->visits, &v->link);
}

static void
take(struct http_dispatcher *d, struct rpc_msg *rpc)
{
    struct visit *v = find(d, rpc->conn);
    if (rpc->kind == RPC_CLOSED) {
        rpc_free(rpc);
        if (v != NULL && v->state == VISIT_RUNS)
            v->conn = 0;
        else if (v != NULL)
            visit_free(v);
    } else if (v == NULL) {
        begin(d, CONTAINER_OF(rpc, struct admin_request, rpc));
    } else if (is_watch(v)) {
        v->admin_request = CONTAINER_OF(rpc, struct admin_request, rpc);
        v->state = VISIT_WAITS;
        list_remove(&v->link);
        list_push_back(&d->visits, &v->link);
    } else {
        v->admin_request = CONTAINER_OF(rpc, struct admin_request, rpc);
        send_next(v);
    }
}

bool
http_dispatcher_tick(struct http_dispatcher *d)
{
    for (struct mail *mail = mailbox_take(&d->box); mail != NULL;) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        take(d, rpc);
    }
    struct visit *v = next_to_run(d);
    if (v == NULL)
        return false;
    run(v);
    return true;
}

void
http_dispatcher_post(void *http_dispatcher, struct mail_list *rpcs)
{
    struct http_dispatcher *d = http_dispatcher;
    if (mailbox_put(&d->box, rpcs))
        (void)uv_async_send(&d->node->wakeup);
}

struct http_dispatcher *
http_dispatcher_new(struct node *n)
{
    struct http_dispatcher *d = mem_calloc(1, sizeof *d);
    d->node = n;
    mailbox_init(&d->box);
    list_init(&d->visits);
    return d;
}

void
http_dispatcher_free(struct http_dispatcher *d)
{
    if (d == NULL)
        return;
    rpc_list_free(&(struct mail_list){.first = mailbox_take(&d->box)});
    LIST_FOREACH_SAFE (node, &d->visits) {
        visit_free(CONTAINER_OF(node, struct visit, link));
    }
    mem_free(d);
}
