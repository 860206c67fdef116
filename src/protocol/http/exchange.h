/* Exchange: one HTTP request and its response, between the server (server.c), which
 * knows connections and bytes, and a door (src/protocol/sqs, smq), which knows what
 * requests mean. Pure.
 *
 *   bytes ──► request ──door->ask()──► response at once, or a call to the core
 *                                                        │ its reply
 *   bytes ◄── response ◄──────────door->answer()─────────┘
 *
 * A connection has one exchange at a time; requests after it wait in its input. HEAD
 * and OPTIONS are answered by the server: here GET changes things. The admin port
 * (src/admin) has door->step() instead. */
#ifndef HF_PROTOCOL_HTTP_EXCHANGE_H
#define HF_PROTOCOL_HTTP_EXCHANGE_H

#include "base/limits.h"
#include "rpc/access.h"
#include "rpc/admin_request.h"
#include "rpc/api_request.h"

struct http_header {
    struct slice name;  /* as it came */
    struct slice value; /* without the blanks around it */
};

/* Borrowed from the connection's input: valid during ask() alone. */
struct http_request {
    struct slice method;
    struct slice target; /* as it came; path and query are its parts, still encoded */
    struct slice path;
    struct slice query; /* without the ? */
    struct http_header headers[LIMIT_HTTP_HEADERS];
    size_t header_count;
    struct slice body; /* whole, and not in chunks any more */
    bool is_tls;       /* between the client and whoever it sees */
};

/* The value of a header that stands once; its name in any case. Empty with data NULL:
 * there is none, or it stands twice. */
struct slice http_header(const struct http_request *r, const char *name);

struct http_response {
    unsigned status;
    struct bytes headers; /* "Name: value\r\n" of each; not Date, Content-Length and
                           * Connection, which the server adds */
    struct bytes body;
};

struct http_exchange {
    const struct http_request *request; /* NULL in answer() */
    const struct access_keys *keys;
    uint64_t now_ms; /* wall clock, since 1970: for signatures that are too old */
    uint64_t conn;
    uint64_t random; /* another one for each exchange: for request ids */
    void *state;     /* of the door on this thread: tools_new() */
    struct http_response response;
    /* What the door wants to know again in answer(): any bytes, its own. */
    struct bytes saved_state;
    /* See http_handler.step(): */
    bool is_delayed;
    uint32_t delay_ms;
    bool is_chunked; /* also if the response is whole at once */
    bool closes;     /* the connection, after this response */
};

struct http_handler {
    const char *name;
    size_t
        max_body_bytes; /* 0: LIMIT_HTTP_BODY_BYTES; the first door's counts for its site */
    /* What a door keeps on each network thread from one exchange to the next: hash
     * contexts, remembered keys, room to work in. NULL: nothing. */
    void *(*state_new)(void);
    void (*state_free)(void *state);
    bool (*is_for)(const struct http_request *r);
    /* The call to make, or NULL: the response is there already. */
    struct api_request *(*build_request)(struct http_exchange *x);
    /* Makes the response of a call that came back. It may take the call's bodies apart,
     * and need not free it. */
    void (*build_response)(struct http_exchange *x, struct api_request *api_request);
    /* Instead of these two, for a door whose responses may come in pieces; it gets HEAD and
     * OPTIONS too. First it is called with the request and NULL. The inquiry that it returns
     * goes to the core or, with x->rests, lies for delay_ms and until the client has taken its
     * output; then the next step takes it. NULL ends the exchange. The response begins with
     * the first step that sets a status, and each step's body is a chunk of it. */
    struct admin_request *(*step)(struct http_exchange *x,
                                  struct admin_request *admin_request);
    /* The server has refused the request, with the status that the response has: makes
     * an error of this protocol of it, and may choose another status. 503: the core
     * could not answer; request is NULL then. No such function: the server's own words.
     */
    void (*refuse)(struct http_exchange *x);
};

extern const struct http_handler http_handler_sqs;
extern const struct http_handler http_handler_smq;

/* "%2F" and so on; form: a + is a blank. ST_INVALID: a % without two digits. */
enum status http_decode(struct slice text, bool is_form, struct bytes *out) MUST_USE;
/* The next item of a query or form, still encoded; false at the end. */
bool
http_next_item(struct slice *rest, struct slice *ret_name, struct slice *ret_value);

#endif
