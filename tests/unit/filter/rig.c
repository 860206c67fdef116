/* Implements the helpers for the tests of src/filter. */
#include "rig.h"

#include "base/text/text.h"

#include <check.h>

void
put_json(struct bytes *out, const char *text)
{
    put_repeated(out, text, 1);
}

void
put_repeated(struct bytes *out, const char *piece, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        for (const char *c = piece; *c != '\0'; c++) {
            if (*c == '#')
                bytes_put_decimal(out, i);
            else
                bytes_put_u8(out, (uint8_t)(*c == '\'' ? '"' : *c));
        }
}

struct slice
contents(const struct bytes *b)
{
    return slice_of(b->data, b->size);
}

struct predicate *
compiled(enum filter_language language, const char *text)
{
    struct bytes json = {0};
    struct filter_error error = {""};
    put_json(&json, text);
    struct predicate *p = predicate_compile(language, contents(&json), &error);
    ck_assert_msg(p != NULL, "%.200s: %s", text, error.text);
    bytes_fini(&json);
    return p;
}

struct message_source
text_message(struct slice body, struct bytes *storage)
{
    json_escape(storage, body);
    return (struct message_source){.body = contents(storage), .body_type = BODY_TEXT};
}

bool
matches(enum filter_language language, const char *text, struct message_source message)
{
    struct filter_view view;
    struct predicate *p = compiled(language, text);
    filter_view_init(&view, message);
    bool is_match = predicate_matches(p, &view);
    ck_assert(!view.is_exhausted);
    filter_view_fini(&view);
    predicate_free(p);
    return is_match;
}
