/* Parses the request line and the headers (RFC 9112 sections 3 to 7). */
#include "protocol/http/request.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "protocol/http/header.h"

#include <string.h>

#define LENGTH_DIGITS 15

/* A summary of the headers that affect the connection and the body. */
struct seen {
    unsigned hosts;
    unsigned lengths;
    unsigned codings;
    /* True if the transfer coding is "chunked", the only supported coding. */
    bool is_chunked;
    bool has_close;
    bool has_keep_alive;
    bool has_other_expect;
    bool is_bad;
};

static bool
is_visible(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (s.data[i] <= 0x20 || s.data[i] >= 0x7f)
            return false;
    return s.size > 0;
}

/* Consumes the text up to and including the next space. Returns false if the token is empty or is not visible ASCII. */
static bool
next_token(struct slice *line, struct slice *ret_token)
{
    *ret_token = split_next(line, ' ');
    return is_visible(*ret_token);
}

/* Splits the target into path and query. Accepts "/path?query", the proxy form
 * "http://host/path?query", and the "*" of OPTIONS. */
static bool
split_target(struct http_request *r)
{
    struct slice rest = r->target;
    if (memchr(rest.data, '#', rest.size) != NULL)
        return false;
    const uint8_t *scheme = memmem(rest.data, rest.size, "://", 3);
    if (rest.data[0] != '/' && scheme != NULL) {
        rest = slice_of(scheme + 3, rest.size - (size_t)(scheme + 3 - rest.data));
        const uint8_t *slash = rest.size == 0 ? NULL : memchr(rest.data, '/', rest.size);
        if (slash == NULL)
            return false;
        rest = slice_of(slash, rest.size - (size_t)(slash - rest.data));
    } else if (rest.data[0] != '/' && !slice_equal_text(rest, "*")) {
        return false;
    }
    r->path = split_next(&rest, '?');
    r->query = rest;
    return true;
}

static unsigned
read_version(struct slice text, struct http_framing *framing)
{
    if (text.size != 8 || memcmp(text.data, "HTTP/", 5) != 0 || text.data[6] != '.' ||
        !ascii_is_digit(text.data[5]) || !ascii_is_digit(text.data[7]))
        return 400;
    if (text.data[5] != '1')
        return 505;
    framing->is_http_1_0 = text.data[7] == '0';
    return 0;
}

/* Parses "METHOD target HTTP/1.1" with single spaces. Returns 0 or an error status. */
static unsigned
read_first_line(struct slice line, struct http_request *r, struct http_framing *framing)
{
    if (!next_token(&line, &r->method) || !next_token(&line, &r->target))
        return 400;
    unsigned status = read_version(line, framing);
    return status != 0 || split_target(r) ? status : 400;
}

static bool
read_length(struct slice value, uint64_t *ret_length)
{
    return value.size <= LENGTH_DIGITS && decimal_parse(value, UINT64_MAX, ret_length);
}

static void
use_header(struct seen *s, struct http_header h, struct http_framing *framing)
{
    struct slice host;
    if (header_token_equal(h.name, "host")) {
        s->hosts++;
        s->is_bad = s->is_bad || !header_split_host(h.value, &host);
    } else if (header_token_equal(h.name, "content-length")) {
        s->lengths++;
        s->is_bad = s->is_bad || !read_length(h.value, &framing->length);
    } else if (header_token_equal(h.name, "transfer-encoding")) {
        s->codings++;
        s->is_chunked = header_token_equal(h.value, "chunked");
    } else if (header_token_equal(h.name, "connection")) {
        s->has_close = s->has_close || header_list_has(h.value, "close");
        s->has_keep_alive = s->has_keep_alive || header_list_has(h.value, "keep-alive");
    } else if (header_token_equal(h.name, "expect")) {
        framing->expects_continue = header_token_equal(h.value, "100-continue");
        s->has_other_expect = s->has_other_expect || !framing->expects_continue;
    }
}

static bool
is_method(struct slice method)
{
    static const char *const methods[] = {"GET", "POST", "PUT", "DELETE", "HEAD", "OPTIONS"};
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++)
        if (slice_equal_text(method, methods[i]))
            return true;
    return false;
}

static bool
has_body(const struct http_request *r)
{
    return slice_equal_text(r->method, "POST") || slice_equal_text(r->method, "PUT");
}

static unsigned
decide(const struct http_request *r, const struct seen *s, struct http_framing *framing)
{
    if (s->is_bad || s->hosts > 1 || (s->hosts == 0 && !framing->is_http_1_0) ||
        s->lengths + s->codings > 1 || (s->codings > 0 && framing->is_http_1_0))
        return 400;
    framing->is_chunked = s->is_chunked;
    framing->keeps_alive = !s->has_close && (!framing->is_http_1_0 || s->has_keep_alive);
    if (s->codings > 0 && !s->is_chunked)
        return 501;
    if (!is_method(r->method))
        return 501;
    if (s->has_other_expect)
        return 417;
    /* Reject an HTTP/1.0 POST or PUT request that has no Content-Length, because its
     * body could extend until the client disconnects. */
    return framing->is_http_1_0 && s->lengths == 0 && has_body(r) ? 411 : 0;
}

unsigned
http_request_read(struct slice header,
                  struct http_request *ret_request,
                  struct http_framing *ret_framing)
{
    struct http_request *r = ret_request;
    struct seen seen = {0};
    *ret_framing = (struct http_framing){0};
    r->header_count = 0;
    r->body = slice_of(NULL, 0);
    r->is_tls = false;
    unsigned status = read_first_line(header_next_line(&header), r, ret_framing);
    while (status == 0 && header.size > 0) {
        if (r->header_count == LIMIT_HTTP_HEADERS)
            return 431;
        struct http_header *h = &r->headers[r->header_count];
        if (!header_split_line(header_next_line(&header), &h->name, &h->value))
            return 400;
        r->header_count++;
        use_header(&seen, *h, ret_framing);
    }
    return status != 0 ? status : decide(r, &seen, ret_framing);
}
