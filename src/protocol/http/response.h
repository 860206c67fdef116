/* Serializes HTTP responses. Private to the HTTP server. */
#ifndef HF_PROTOCOL_HTTP_RESPONSE_H
#define HF_PROTOCOL_HTTP_RESPONSE_H

#include "protocol/http/exchange.h"

struct http_response_style {
    /* True if the client uses HTTP/1.0, for which keep-alive must be announced. */
    bool is_http_1_0;
    bool keeps_alive;
    bool is_head_request; /* True if the request was HEAD. The body is then omitted. */
    /* True if the body follows through http_response_write_chunk(). */
    bool is_streamed;
    const char *cors_origin; /* NULL if CORS is disabled. */
    struct slice date;       /* In the format of http_date_format(). */
};

/* Appends the status line, the headers and, if the style allows it, the body to out. */
void http_response_write(const struct http_response *r,
                         const struct http_response_style *style,
                         struct bytes *out);
/* Appends one chunk of a body, followed by the terminating chunk if is_last is true.
 * For HTTP/1.0, appends the raw bytes, and closing the connection marks the end. */
void
http_response_write_chunk(struct slice chunk, bool is_last, bool is_http_1_0, struct bytes *out);
/* Replaces r with a plain-text response whose body is the reason phrase of the status.
 * Used when no handler builds the response. */
void http_response_plain(struct http_response *r, unsigned status);
/* Builds the response to an OPTIONS request, with CORS preflight headers if has_cors is
 * true. */
void
http_response_options(struct http_response *r, const struct http_request *request, bool has_cors);

#endif
