/* Writes the response of a filter. It has no CORS headers, so a rejected page cannot read it. */
#include "protocol/http/filter.h"

#include "protocol/http/response.h"

bool
http_filter_respond(const struct http_filter *f, const struct http_request *r, struct bytes *out)
{
    struct http_response response = {0};
    if (f == NULL || !f->respond_cb(f->ctx, r, &response))
        return false;
    const struct http_response_style style = {.is_head_request =
                                                  slice_equal_text(r->method, "HEAD")};
    http_response_write(&response, &style, out);
    bytes_fini(&response.headers);
    bytes_fini(&response.body);
    return true;
}
