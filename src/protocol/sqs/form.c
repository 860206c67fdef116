/* Splits and decodes the parameters of a query protocol request. */
#include "protocol/sqs/form.h"

#include "base/text/text.h"

#include <string.h>

struct form
form_of(const struct http_request *r, struct bytes *buffer)
{
    return (struct form){.query = r->query, .body = r->body, .buffer = buffer};
}

bool
form_decode(struct bytes *buffer, struct slice *text)
{
    if (text->size == 0 || (memchr(text->data, '%', text->size) == NULL &&
                            memchr(text->data, '+', text->size) == NULL))
        return utf8_is_valid(*text);
    size_t begin = buffer->size;
    if (http_decode(*text, true, buffer) != ST_OK)
        return false;
    *text = slice_of(buffer->data + begin, buffer->size - begin);
    return utf8_is_valid(*text);
}

bool
form_next(struct form *form, struct slice *ret_name, struct slice *ret_value)
{
    if (!http_next_item(&form->query, ret_name, ret_value) &&
        !http_next_item(&form->body, ret_name, ret_value))
        return false;
    if (form->count++ == FORM_ITEMS)
        form->error = "There are too many parameters.";
    else if (!form_decode(form->buffer, ret_name) || !form_decode(form->buffer, ret_value))
        form->error = "A parameter is not valid URL-encoded UTF-8.";
    return form->error == NULL;
}
