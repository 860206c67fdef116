/* Fuzzes protocol/http with the bytes of one connection.
 *
 *   0  u8   the chunk size, or 0 for a single chunk
 *   1  ...  the bytes
 *
 * The requests that reach the handler and the responses must not depend on how the
 * input is split. All buffers must stay within their limits. */
#include "base/mem.h"
#include "protocol/http/server.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define MAX_BYTES 16384
#define CONTINUE  "HTTP/1.1 100 Continue\r\n\r\n"

static bool
is_for(const struct http_request *r)
{
    return r->path.size < 2 || r->path.data[1] != 'n';
}

/* Echoes the request in the response, so that outputs can be compared. */
static struct api_request *
build_request(struct http_exchange *x)
{
    const struct http_request *r = x->request;
    struct slice name;
    struct slice value;
    struct slice query = r->query;
    struct bytes *body = &x->response.body;
    require(r->method.size > 0 && r->path.size > 0 && r->target.size >= r->path.size);
    require(r->header_count <= LIMIT_HTTP_HEADERS);
    require(r->body.size <= LIMIT_HTTP_BODY_BYTES);
    if (r->path.size > 1 && r->path.data[1] == 'c') {
        bytes_put_slice(&x->saved_state, r->body);
        return api_request_new(API_PEEK, x->conn, slice_of("q", 1), 1);
    }
    x->response.status = 200;
    bytes_put_slice(body, r->method);
    bytes_put_slice(body, r->target);
    while (http_next_item(&query, &name, &value)) {
        bytes_put_slice(body, name);
        if (http_decode(value, true, body) != ST_OK)
            bytes_put_u8(body, '%');
    }
    for (size_t i = 0; i < r->header_count; i++) {
        bytes_put_slice(body, r->headers[i].name);
        bytes_put_slice(body, r->headers[i].value);
    }
    bytes_put_slice(body, r->body);
    return NULL;
}

static void
reply(struct http_exchange *x, struct api_request *api_request)
{
    (void)api_request;
    x->response.status = 200;
    bytes_put(&x->response.body, x->saved_state.data, x->saved_state.size);
}

static void
refuse(struct http_exchange *x)
{
    bytes_put_text(&x->response.body, "refused");
}

static const struct http_handler protocol = {
    .is_for = is_for, .build_request = build_request, .build_response = reply, .refuse = refuse};
static const struct http_handler *const protocols[] = {&protocol};

/* Replies to API requests immediately. */
static void
reply_to_requests(struct http_conn *c, struct http_io *io)
{
    while (io->to_core->first != NULL) {
        struct rpc_msg *rpc = (struct rpc_msg *)(void *)io->to_core->first;
        require(rpc->kind == RPC_API_REQUEST && rpc->mail.next == NULL);
        *io->to_core = (struct mail_list){NULL, NULL};
        http_conn_deliver(c, rpc, io);
    }
}

/* Parses as much as possible, and leaves the remainder in input. */
static void
take_all(struct http_conn *c, struct bytes *input, struct http_io *io)
{
    size_t used;
    bool was_waiting;
    do {
        used = http_conn_parse(c, slice_of(input->data, input->size), io);
        require(used <= input->size);
        input->size -= used;
        if (used > 0)
            memmove(input->data, input->data + used, input->size);
        was_waiting = http_conn_is_waiting(c);
        reply_to_requests(c, io);
    } while (was_waiting);
    require(input->size <= LIMIT_HTTP_HEADER_BYTES);
}

/* Collects the connection's output, except for "100 Continue", which depends on how the
 * input is split. */
static void
run(struct slice data, size_t chunk, struct bytes *ret_out)
{
    struct http_context site;
    struct bytes out = {0};
    struct bytes input = {0};
    struct mail_list to_core = {NULL, NULL};
    struct http_io io = {.now_ms = 1, .wall_ms = 1, .out = &out, .to_core = &to_core};
    http_context_init(&site, protocols, 1, NULL, 1);
    struct http_conn *c = http_conn_new(&site, 1, false, 1);
    require(c != NULL);
    while (data.size > 0) {
        size_t size = data.size < chunk ? data.size : chunk;
        bytes_put(&input, data.data, size);
        take_all(c, &input, &io);
        data = slice_of(data.data + size, data.size - size);
        require(http_conn_memory(c).held_bytes <= 4 * LIMIT_HTTP_BODY_BYTES);
        if (out.size >= strlen(CONTINUE) &&
            memcmp(out.data + out.size - strlen(CONTINUE), CONTINUE, strlen(CONTINUE)) == 0)
            out.size -= strlen(CONTINUE);
        bytes_put(ret_out, out.data, out.size);
        bytes_clear(&out);
    }
    http_conn_close(c, &io);
    require(to_core.first == NULL && site.pending_bytes == 0);
    http_context_fini(&site);
    bytes_fini(&out);
    bytes_fini(&input);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes complete = {0};
    struct bytes chunks = {0};
    if (size == 0 || size > MAX_BYTES)
        return 0;
    struct slice bytes = slice_of(data + 1, size - 1);
    run(bytes, size, &complete);
    run(bytes, data[0] == 0 ? size : data[0], &chunks);
    require(
        slice_equal(slice_of(complete.data, complete.size), slice_of(chunks.data, chunks.size)));
    bytes_fini(&complete);
    bytes_fini(&chunks);
    return 0;
}
