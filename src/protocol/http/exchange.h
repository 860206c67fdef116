/* Defines the interface between the HTTP server (server.c), which handles connections
 * and framing, and the HTTP handlers (src/protocol/sqs, sns and smq, and
 * src/admin), which interpret requests. An exchange is one request and its response.
 *
 *   bytes ──► request ──build_request()──► immediate response, or API request
 *                                                                    │ reply
 *   bytes ◄── response ◄──────────build_response()───────────────────┘
 *
 * A connection has one exchange at a time, and pipelined requests wait in its input.
 * The server itself responds to HEAD and OPTIONS, because a GET can change state in
 * these APIs. The admin API (src/admin) implements step() instead of the two functions
 * above. Handlers run on the connection's network thread. */
#ifndef HF_PROTOCOL_HTTP_EXCHANGE_H
#define HF_PROTOCOL_HTTP_EXCHANGE_H

#include "base/limits.h"
#include "protocol/output_body.h"
#include "rpc/access.h"
#include "rpc/admin_request.h"
#include "rpc/api_request.h"
#include "rpc/auth_failure.h"

struct stream;

struct http_header {
    struct slice name;  /* The header's name, in the letter case that the client sent. */
    struct slice value; /* Without surrounding whitespace. */
};

/* A parsed request. Its slices point into the connection's input and are valid only
 * during the handler call that receives the request. */
struct http_request {
    struct slice method;
    /* The request target as the client sent it. The fields `path` and `query` are its
     * two parts, and are still percent-encoded. */
    struct slice target;
    struct slice path;
    struct slice query; /* Without the question mark. */
    struct http_header headers[LIMIT_HTTP_HEADERS];
    size_t header_count;
    struct slice body; /* The complete body, with any chunked coding removed. */
    bool is_tls;       /* True if the client uses TLS, either to this server or to a proxy. */
};

/* Returns the value of a header. name must be in lower case and matches any case.
 * Returns an empty slice with NULL data if the header is missing or occurs more than
 * once. */
struct slice http_header(const struct http_request *r, const char *name);
/* Returns true if the request has the header at least once. name must be in lower case. */
bool http_has_header(const struct http_request *r, const char *name);

struct http_response {
    unsigned status;
    /* "Name: value\r\n" lines. The server adds Date, Content-Length and Connection. */
    struct bytes headers;
    struct bytes body;
    /* A large message body that is sent before offset large_at of `body`. large.blob is NULL if the
     * response has none. */
    struct output_body large;
    size_t large_at;
};

/* Appends a large message body to r->body without copying it, and takes ownership of it. More text
 * must follow. Only build_response() may call this. */
void http_response_put_large(struct http_response *r, struct output_body body);

struct http_exchange {
    const struct http_request *request; /* NULL in build_response(). */
    const struct access_keys *keys;
    /* The wall clock in milliseconds since 1970, for detecting expired signatures. */
    uint64_t now_ms;
    /* The region in the ARNs of a client that signs for the region "local", or NULL for that one. */
    const char *local_region;
    uint64_t conn;
    struct stream *stream; /* See http_io.stream. */
    /* A pseudorandom number that is new for each exchange. Handlers build request ids
     * from it. */
    uint64_t random;
    void *state;         /* The handler's per-thread state from state_new(). */
    const void *options; /* The listener's read-only options for its handlers, or NULL. */
    struct http_response response;
    /* The handler sets this when it has authenticated the request. The server closes the
     * connection when the credential of its latest request is revoked. */
    struct credential credential;
    /* Opaque bytes that the handler saves for build_response(). */
    struct bytes saved_state;
    /* The remaining fields are set by http_handler.step(). */
    bool is_delayed;
    uint32_t delay_ms;
    /* If true, chunked coding is used even if the response is already complete. */
    bool is_chunked;
    bool closes; /* If true, the connection closes after this response. */
};

/* Counts and logs a failed authentication. The arguments are the fields of struct auth_failure.
 * A request without any credentials is not a failed authentication.
 * Nothing is reported while the node has suspended all keys, because valid keys then fail too. */
void http_auth_failed(const struct http_exchange *x,
                      enum auth_protocol protocol,
                      struct slice id,
                      const char *reason);

struct http_handler {
    /* The maximum size of a request body, or 0 for LIMIT_HTTP_BODY_BYTES. The first
     * handler's value applies to all handlers. */
    size_t max_body_bytes;
    bool serves_aws; /* If true, the server adds x-amz-retry-after to status 503. */
    /* Create and free the handler's per-thread state, such as hash contexts, cached
     * keys and scratch buffers. Both are NULL if the handler has no such state. */
    void *(*state_new)(void);
    void (*state_free)(void *state);
    bool (*is_for)(const struct http_request *r);
    /* Returns the API request to send to the core thread, or NULL if x->response is
     * already complete. */
    struct api_request *(*build_request)(struct http_exchange *x);
    /* Builds the response from a completed API request. The function may take over the
     * message bodies in api_request. The server frees api_request. */
    void (*build_response)(struct http_exchange *x, struct api_request *api_request);
    /* Performs one step of an exchange. A handler that can stream its responses
     * implements this instead of build_request() and build_response(), and also
     * receives HEAD and OPTIONS requests.
     *
     * In the first call, x->request is set and admin_request is NULL. The return value
     * determines what happens next:
     *
     * - NULL ends the exchange.
     * - An admin request normally goes to the core thread, and the next call follows
     *   when it is complete.
     * - If the handler has set x->is_delayed, the connection stores the admin request
     *   instead. The next call follows when x->delay_ms has passed and the client has
     *   read its output.
     *
     * The next call receives the returned admin request and takes ownership of it.
     *
     * The response begins with the first call that sets a status. The body that each
     * call writes is sent as one chunk. */
    struct admin_request *(*step)(struct http_exchange *x, struct admin_request *admin_request);
    /* Builds this API's error response for a request that the server has rejected with
     * x->response.status. The function may change the status. If the core thread could
     * not reply, the status is 503 and x->request is NULL.
     *
     * A handler may leave this callback NULL, and the server then sends a plain-text
     * error. */
    void (*refuse)(struct http_exchange *x);
};

extern const struct http_handler http_handler_sqs;
extern const struct http_handler http_handler_sns;
extern const struct http_handler http_handler_smq;

/* Appends the percent-decoded text to out. If is_form is true, a plus sign decodes to a
 * space. Returns ST_INVALID and appends nothing if a percent sign is not followed by
 * two hexadecimal digits. */
enum status http_decode(struct slice text, bool is_form, struct bytes *out) MUST_USE;
/* Appends c, and percent-encodes it unless RFC 3986 calls it unreserved. */
void http_put_encoded(struct bytes *out, uint8_t c);
/* Returns the next name and value of a query or form, still encoded, and advances rest.
 * Returns false at the end. */
bool http_next_item(struct slice *rest, struct slice *ret_name, struct slice *ret_value);

/* Frees a handler's scratch buffer if a large message has enlarged it. */
void http_trim_buffer(struct bytes *b);

#endif
