/* Writes JSON from the events of Expat. An element is opened when its first child begins, because
 * that child decides its type. */
#include "ctl/transport/aws_xml.h"

#include "base/json/json.h"

#include <expat.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define DEPTH_MAX  16
#define NAME_BYTES 64

struct converter {
    XML_Parser parser;
    struct json_writer w;
    struct bytes text; /* The text since the last start tag. */
    size_t depth;
    bool is_refused;
    struct {
        char name[NAME_BYTES];
        enum json_type type; /* JSON_STRING until a child begins. */
    } open[DEPTH_MAX];
};

/* Returns the key of the innermost open element. */
static const char *
current_key(const struct converter *c)
{
    return c->depth > 1 && c->open[c->depth - 2].type == JSON_OBJECT ? c->open[c->depth - 1].name
                                                                     : NULL;
}

static void
start_cb(void *ctx, const char *name, const char **)
{
    struct converter *c = ctx;
    if (c->depth == DEPTH_MAX) {
        c->is_refused = true;
        (void)XML_StopParser(c->parser, XML_FALSE);
        return;
    }
    if (c->depth > 0 && c->open[c->depth - 1].type == JSON_STRING) {
        bool is_list = strcmp(name, "member") == 0 || strcmp(name, "entry") == 0;
        (is_list ? json_array_begin : json_object_begin)(&c->w, current_key(c));
        c->open[c->depth - 1].type = is_list ? JSON_ARRAY : JSON_OBJECT;
    }
    (void)snprintf(c->open[c->depth].name, NAME_BYTES, "%s", name);
    c->open[c->depth++].type = JSON_STRING;
    bytes_clear(&c->text);
}

static void
end_cb(void *ctx, const char *)
{
    struct converter *c = ctx;
    if (c->is_refused) /* Expat can report the end of the element that start_cb() has refused. */
        return;
    enum json_type type = c->open[c->depth - 1].type;
    if (type == JSON_STRING)
        json_put_text(&c->w, current_key(c), slice_of(c->text.data, c->text.size));
    else
        (type == JSON_ARRAY ? json_array_end : json_object_end)(&c->w);
    c->depth--;
}

static void
text_cb(void *ctx, const char *text, int size)
{
    bytes_put(&((struct converter *)ctx)->text, text, (size_t)size);
}

static void
doctype_cb(void *ctx, const char *, const char *, const char *, int)
{
    (void)XML_StopParser(((struct converter *)ctx)->parser, XML_FALSE);
}

bool
aws_xml_to_json(struct slice xml, struct bytes *out)
{
    struct converter c = {.parser = XML_ParserCreate(NULL)};
    if (c.parser == NULL)
        return false;
    json_write_begin(&c.w, out);
    XML_SetUserData(c.parser, &c);
    XML_SetElementHandler(c.parser, start_cb, end_cb);
    XML_SetCharacterDataHandler(c.parser, text_cb);
    XML_SetStartDoctypeDeclHandler(c.parser, doctype_cb);
    bool is_valid = xml.size <= INT_MAX && XML_Parse(c.parser, (const char *)xml.data,
                                                     (int)xml.size, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(c.parser);
    bytes_fini(&c.text);
    return is_valid;
}
