/* Parses a small XML document into a flat list of elements, using libexpat.
 *
 * Expat checks that the text is well formed. The callbacks abort parsing on any
 * construct that a legitimate client has no reason to send. Whitespace between child
 * elements is ignored, and any other text there sets is_mixed.
 *
 * Invariant: with UTF-8 input, the decoded names and texts are never longer than the
 * input. Their buffer is therefore allocated once and never moves. */
#include "protocol/http/xml.h"

#include "base/mem.h"
#include "base/text/text.h"

#include <assert.h>
#include <expat.h>
#include <string.h>

#define FIRST_ELEMENTS 16
#define CHUNK_BYTES    (16u << 10)
#define IDLE_CHUNKS    4

struct reading {
    XML_Parser parser;
    struct xml_document *document;
    size_t capacity;            /* The capacity of document->elements. */
    size_t parents[XML_LEVELS]; /* The indexes of the open elements. */
    unsigned depth;             /* The number of open elements. */
    size_t attribute_count;
    unsigned idle_chunks; /* The chunks parsed since the last start tag or text. */
    enum status status;
};

static void
stop(struct reading *r, enum status reason)
{
    if (r->status == ST_OK)
        r->status = reason;
    XML_StopParser(r->parser, XML_FALSE);
}

static bool
reserve_element(struct reading *r)
{
    struct xml_document *d = r->document;
    if (d->count < r->capacity)
        return true;
    size_t capacity = r->capacity == 0 ? FIRST_ELEMENTS : r->capacity * 2;
    struct xml_element *more = mem_try_realloc(d->elements, capacity * sizeof *d->elements);
    if (more == NULL)
        return false;
    d->elements = more;
    r->capacity = capacity;
    return true;
}

static struct slice
store_text(struct reading *r, const char *text, size_t size)
{
    struct bytes *b = &r->document->text;
    assert(size <= b->capacity - b->size);
    const uint8_t *at = b->data + b->size;
    bytes_put(b, text, size);
    return slice_of(at, size);
}

static bool
is_blank(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (s.data[i] != ' ' && s.data[i] != '\t' && s.data[i] != '\n' && s.data[i] != '\r')
            return false;
    return true;
}

static void
begin_cb(void *context, const XML_Char *name, const XML_Char **attributes)
{
    struct reading *r = context;
    struct xml_document *d = r->document;
    if (r->status != ST_OK)
        return;
    r->idle_chunks = 0;
    for (; *attributes != NULL; attributes += 2)
        r->attribute_count++;
    if (r->depth == XML_LEVELS || r->attribute_count > XML_ATTRIBUTES) {
        stop(r, ST_INVALID);
        return;
    }
    if (d->count == XML_ELEMENTS || !reserve_element(r)) {
        stop(r, d->count == XML_ELEMENTS ? ST_RANGE : ST_NOMEM);
        return;
    }
    if (r->depth > 0) {
        struct xml_element *parent = &d->elements[r->parents[r->depth - 1]];
        parent->is_mixed = parent->is_mixed || !is_blank(parent->text);
    }
    const char *colon = strrchr(name, ':');
    const char *local = colon == NULL || colon[1] == 0 ? name : colon + 1;
    struct xml_element *e = &d->elements[d->count];
    *e = (struct xml_element){.depth = (uint8_t)r->depth};
    e->name = store_text(r, local, strlen(local));
    e->text = slice_of(slice_end(e->name), 0);
    r->parents[r->depth++] = d->count++;
}

static void
end_cb(void *context, const XML_Char *name)
{
    (void)name;
    struct reading *r = context;
    if (r->status == ST_OK)
        r->depth--;
}

static void
text_cb(void *context, const XML_Char *text, int size)
{
    struct reading *r = context;
    if (r->status != ST_OK || r->depth == 0 || size <= 0)
        return;
    struct xml_document *d = r->document;
    r->idle_chunks = 0;
    size_t index = r->parents[r->depth - 1];
    struct xml_element *e = &d->elements[index];
    /* The element has no child yet, so its text is at the end of the buffer. */
    if (index + 1 == d->count) {
        store_text(r, text, (size_t)size);
        e->text.size += (size_t)size;
    } else {
        e->is_mixed = e->is_mixed || !is_blank(slice_of(text, (size_t)size));
    }
}

static void
doctype_cb(void *context,
           const XML_Char *name,
           const XML_Char *system,
           const XML_Char *public,
           int has_subset)
{
    (void)name;
    (void)system;
    (void)public;
    (void)has_subset;
    stop(context, ST_INVALID);
}

/* Feeds the text to expat in chunks. Expat builds a table of all attributes of a tag
 * before it calls back, so an overlong tag must be rejected before expat reaches its
 * end. */
static enum status
parse(struct reading *r, struct slice text)
{
    XML_SetUserData(r->parser, r);
    XML_SetElementHandler(r->parser, begin_cb, end_cb);
    XML_SetCharacterDataHandler(r->parser, text_cb);
    XML_SetStartDoctypeDeclHandler(r->parser, doctype_cb);
    bool is_valid = true;
    for (size_t at = 0; is_valid && at < text.size; at += CHUNK_BYTES) {
        bool is_last = text.size - at <= CHUNK_BYTES;
        size_t size = is_last ? text.size - at : CHUNK_BYTES;
        if (r->idle_chunks++ == IDLE_CHUNKS)
            return ST_INVALID;
        is_valid =
            XML_Parse(r->parser, (const char *)text.data + at, (int)size, is_last) == XML_STATUS_OK;
    }
    if (is_valid || r->status != ST_OK)
        return r->status;
    return XML_GetErrorCode(r->parser) == XML_ERROR_NO_MEMORY ? ST_NOMEM : ST_INVALID;
}

enum status
xml_read(struct slice text, struct xml_document *ret_document)
{
    static const XML_Memory_Handling_Suite memory = {mem_try_alloc, mem_try_realloc, mem_free};
    *ret_document = (struct xml_document){0};
    /* A NUL or a byte order mark would make expat switch to UTF-16. */
    if (text.size == 0 || memchr(text.data, 0, text.size) != NULL || !utf8_is_valid(text))
        return ST_INVALID;
    struct reading r = {.document = ret_document};
    r.parser = XML_ParserCreate_MM("UTF-8", &memory, NULL);
    if (r.parser == NULL)
        return ST_NOMEM;
    bytes_reserve(&ret_document->text, text.size);
    enum status status = parse(&r, text);
    XML_ParserFree(r.parser);
    if (status != ST_OK)
        xml_document_fini(ret_document);
    return status;
}

void
xml_document_fini(struct xml_document *document)
{
    mem_free(document->elements);
    bytes_fini(&document->text);
    *document = (struct xml_document){0};
}
