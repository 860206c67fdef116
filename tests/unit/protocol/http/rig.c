/* Implements the HTTP fixture and its fake handler. */
#include "tests/unit/protocol/http/rig.h"

static bool
has_prefix(struct slice s, const char *text)
{
    size_t size = strlen(text);
    return s.size >= size && memcmp(s.data, text, size) == 0;
}

static bool
is_for(const struct http_request *r)
{
    return !has_prefix(r->path, "/none");
}

static struct api_request *
build_request(struct http_exchange *x)
{
    const struct http_request *r = x->request;
    ck_assert_ptr_nonnull(x->state);
    bool is_subscribe = has_prefix(r->path, "/call/subscribe");
    if (is_subscribe || has_prefix(r->path, "/call/change")) {
        struct api_request *request = api_request_new(API_DELETE, x->conn, slice_of("q", 1), 1);
        bytes_put_slice(is_subscribe ? &request->subscription : &request->changes, r->body);
        return request;
    }
    if (has_prefix(r->path, "/call")) {
        bytes_put_slice(&x->saved_state, r->body);
        bool is_peek = has_prefix(r->path, "/call/peek");
        return api_request_new(is_peek ? API_PEEK : API_DELETE, x->conn, slice_of("q", 1), 1);
    }
    x->response.status = 200;
    bytes_put_text(&x->response.headers, "X-Fake: yes\r\n");
    bytes_put_slice(&x->response.body, r->method);
    bytes_put_u8(&x->response.body, ' ');
    bytes_put_slice(&x->response.body, r->target);
    bytes_put_u8(&x->response.body, ' ');
    bytes_put_slice(&x->response.body, r->body);
    return NULL;
}

static void
reply(struct http_exchange *x, struct api_request *api_request)
{
    ck_assert_ptr_null(x->request);
    x->response.status = api_request->code == 0 ? 204 : 200;
    bytes_put(&x->response.body, x->saved_state.data, x->saved_state.size);
    bytes_put_u8(&x->response.body, ' ');
    bytes_put_decimal(&x->response.body, api_request->code);
}

static void
refuse(struct http_exchange *x)
{
    bytes_put_text(&x->response.body, "no ");
    bytes_put_decimal(&x->response.body, x->response.status);
}

static void *
context_new(void)
{
    return mem_alloc(1);
}

const struct http_handler rig_handler = {.state_new = context_new,
                                         .state_free = mem_free,
                                         .is_for = is_for,
                                         .build_request = build_request,
                                         .build_response = reply,
                                         .refuse = refuse};
static const struct http_handler *const handlers[] = {&rig_handler};

void
rig_init(struct rig *r)
{
    *r = (struct rig){0};
    http_context_init(&r->context, handlers, 1, NULL, 7);
    r->io = (struct http_io){
        .now_ms = 1000, .wall_ms = 784111777000, .out = &r->out, .to_core = &r->to_core};
    r->conn = http_conn_new(&r->context, 42, false, r->io.now_ms);
    ck_assert_ptr_nonnull(r->conn);
}

void
rig_fini(struct rig *r)
{
    if (r->conn != NULL)
        http_conn_close(r->conn, &r->io);
    rpc_list_free(&r->to_core);
    bytes_fini(&r->out);
    bytes_fini(&r->input);
    ck_assert_uint_eq(r->context.pending_bytes, 0);
    http_context_fini(&r->context);
}

void
rig_send(struct rig *r, struct slice data)
{
    /* An exact-size copy lets AddressSanitizer detect an overread. */
    size_t size = r->input.size + data.size;
    uint8_t *copy = mem_alloc(size);
    if (r->input.size > 0)
        memcpy(copy, r->input.data, r->input.size);
    if (data.size > 0)
        memcpy(copy + r->input.size, data.data, data.size);
    size_t used = http_conn_parse(r->conn, slice_of(copy, size), &r->io);
    ck_assert_uint_le(used, size);
    bytes_clear(&r->input);
    bytes_put(&r->input, copy + used, size - used);
    mem_free(copy);
}

void
rig_send_text(struct rig *r, const char *text)
{
    rig_send(r, slice_from_text(text));
}

const char *
rig_written(struct rig *r)
{
    static const char date[] = "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n";
    char *text = (char *)(uintptr_t)text_of(&r->out);
    char *at;
    while ((at = strstr(text, date)) != NULL)
        memmove(at, at + sizeof date - 1, strlen(at + sizeof date - 1) + 1);
    bytes_clear(&r->out);
    return text;
}

struct api_request *
rig_pop_request(struct rig *r)
{
    struct mail *mail = r->to_core.first;
    if (mail == NULL)
        return NULL;
    r->to_core.first = mail->next;
    if (mail->next == NULL)
        r->to_core.last = NULL;
    struct rpc_msg *rpc = (struct rpc_msg *)(void *)mail;
    ck_assert_int_eq(rpc->kind, RPC_API_REQUEST);
    ck_assert_uint_eq(rpc->conn, 42);
    return (struct api_request *)(void *)rpc;
}

void
rig_reply(struct rig *r, struct api_request *api_request, uint16_t code)
{
    api_request->code = code;
    http_conn_deliver(r->conn, &api_request->rpc, &r->io);
    rig_send(r, slice_of(NULL, 0));
}

void
rig_wait(struct rig *r, uint64_t ms)
{
    r->io.now_ms += ms;
    rig_send(r, slice_of(NULL, 0));
    http_conn_tick(r->conn, true, &r->io);
}
