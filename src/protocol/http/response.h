/* Response: a door's response as bytes. Private to the server. Pure. */
#ifndef HF_PROTOCOL_HTTP_RESPONSE_H
#define HF_PROTOCOL_HTTP_RESPONSE_H

#include "protocol/http/exchange.h"

struct http_response_style {
    bool is_http_1_0; /* to HTTP/1.0: keeping alive has to be said */
    bool keeps_alive;
    bool is_header; /* the body stays here */
    bool is_open;   /* the head alone: http_response_write_chunk() has the body */
    const char *cors_origin; /* NULL: none */
    struct slice date;       /* as in http_date_format() */
};

void http_response_write(const struct http_response *r,
                         const struct http_response_style *manner,
                         struct bytes *out);
/* A chunk; HTTP/1.0 has none, and sees the end when the connection closes. */
void http_response_write_chunk(struct slice chunk,
                               bool is_last,
                               bool is_http_1_0,
                               struct bytes *out);
/* The phrase is the body: of errors that no door tells. */
void http_response_plain(struct http_response *r, unsigned status);
/* What OPTIONS is answered with. */
void http_response_options(struct http_response *r,
                           const struct http_request *request,
                           bool has_cors);

#endif
