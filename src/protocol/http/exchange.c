/* Provides header lookup and query decoding for HTTP handlers. */
#include "protocol/http/exchange.h"

#include "base/text/text.h"
#include "protocol/http/header.h"
#include "protocol/stream.h"

#include <string.h>

struct slice
http_header(const struct http_request *r, const char *name)
{
    struct slice found = {NULL, 0};
    size_t size = strlen(name);
    for (size_t i = 0; i < r->header_count; i++) {
        if (r->headers[i].name.size != size || !header_token_equal(r->headers[i].name, name))
            continue;
        if (found.data != NULL)
            return slice_of(NULL, 0);
        found = r->headers[i].value;
    }
    return found;
}

enum status
http_decode(struct slice text, bool is_form, struct bytes *out)
{
    size_t before = out->size;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c == '%') {
            int high = i + 2 < text.size ? ascii_hex_value(text.data[i + 1]) : -1;
            int low = high < 0 ? -1 : ascii_hex_value(text.data[i + 2]);
            if (low < 0) {
                out->size = before;
                return ST_INVALID;
            }
            c = (uint8_t)(high << 4 | low);
            i += 2;
        } else if (c == '+' && is_form) {
            c = ' ';
        }
        bytes_put_u8(out, c);
    }
    return ST_OK;
}

bool
http_next_item(struct slice *rest, struct slice *ret_name, struct slice *ret_value)
{
    while (rest->size > 0 && rest->data[0] == '&')
        *rest = slice_of(rest->data + 1, rest->size - 1);
    if (rest->size == 0)
        return false;
    const uint8_t *end = memchr(rest->data, '&', rest->size);
    struct slice item = slice_of(rest->data, end == NULL ? rest->size : (size_t)(end - rest->data));
    const uint8_t *equals = memchr(item.data, '=', item.size);
    size_t name = equals == NULL ? item.size : (size_t)(equals - item.data);
    *ret_name = slice_of(item.data, name);
    *ret_value =
        equals == NULL ? slice_of(slice_end(item), 0) : slice_of(equals + 1, item.size - name - 1);
    *rest = slice_of(slice_end(item), rest->size - item.size);
    return true;
}

void
http_auth_failed(const struct http_exchange *x,
                 enum auth_protocol protocol,
                 struct slice id,
                 const char *reason)
{
    if (x->stream != NULL && !x->keys->is_suspended)
        x->stream->ops->auth_failed(x->stream, &(struct auth_failure){protocol, id, reason});
}
