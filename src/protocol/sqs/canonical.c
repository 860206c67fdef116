/* Normalizes the method, path, query and headers of a request to the form that
 * clients sign.
 *
 * A space may be sent as + or %20 but is always signed as %20, so query parameters
 * are decoded and encoded again. The path is encoded a second time without being
 * decoded. */
#include "protocol/sqs/canonical.h"

#include "base/text/split.h"
#include "protocol/http/header.h"

#include <stdlib.h>
#include <string.h>

/* Removes the last path segment from out, but not the slash before it. The byte at
 * offset begin is the leading slash. */
static void
drop_segment(struct bytes *out, size_t begin)
{
    if (out->size > begin + 1)
        out->size--;
    while (out->size > begin + 1 && out->data[out->size - 1] != '/')
        out->size--;
}

/* Writes the path with "//", "/./" and "/../" resolved, as clients sign it. */
static void
put_path(struct slice path, struct bytes *out)
{
    size_t begin = out->size;
    bytes_put_u8(out, '/');
    while (path.size > 0) {
        struct slice segment = split_next(&path, '/');
        if (segment.size == 0 || slice_equal_text(segment, "."))
            continue;
        if (slice_equal_text(segment, "..")) {
            drop_segment(out, begin);
            continue;
        }
        for (size_t i = 0; i < segment.size; i++)
            http_put_encoded(out, segment.data[i]);
        if (slice_end(segment) != slice_end(path))
            bytes_put_u8(out, '/');
    }
}

struct item {
    struct slice name; /* Percent-encoded. */
    struct slice value;
};

/* Compares by name and then by value. Comparing the joined "name=value" texts would
 * give a different order. */
static int
compare_items(const void *a, const void *b)
{
    const struct item *x = a, *y = b;
    int order = slice_compare(x->name, y->name);
    return order != 0 ? order : slice_compare(x->value, y->value);
}

/* Percent-decodes `part`, appends its canonical encoding to `text`, and returns the
 * appended bytes. The encoding needs at most three bytes per input byte. The caller has
 * reserved that space, so `text` is not reallocated. */
static struct slice
reencode(struct slice part, struct bytes *scratch, struct bytes *text)
{
    size_t begin = text->size;
    bytes_clear(scratch);
    if (http_decode(part, true, scratch) != ST_OK)
        bytes_put_slice(scratch, part);
    for (size_t i = 0; i < scratch->size; i++)
        http_put_encoded(text, scratch->data[i]);
    return slice_of(text->data + begin, text->size - begin);
}

static bool
put_query(struct slice query, struct bytes *out)
{
    struct item items[CANONICAL_ITEMS];
    struct bytes text = {0}, scratch = {0};
    struct slice name, value;
    size_t count = 0;
    bytes_reserve(&text, 3 * query.size + 1);
    while (count < CANONICAL_ITEMS && http_next_item(&query, &name, &value))
        if (!slice_equal_text(name, CANONICAL_SIGNATURE))
            items[count++] =
                (struct item){reencode(name, &scratch, &text), reencode(value, &scratch, &text)};
    qsort(items, count, sizeof(items[0]), compare_items);
    for (size_t i = 0; i < count; i++) {
        if (i > 0)
            bytes_put_u8(out, '&');
        bytes_put_slice(out, items[i].name);
        bytes_put_u8(out, '=');
        bytes_put_slice(out, items[i].value);
    }
    bytes_fini(&text);
    bytes_fini(&scratch);
    return query.size == 0;
}

/* Writes a header value, collapsing consecutive spaces into one. */
static void
put_value(struct slice value, struct bytes *out)
{
    uint8_t *to = bytes_extend(out, value.size);
    size_t size = 0;
    for (size_t i = 0; i < value.size; i++)
        if (value.data[i] != ' ' || i == 0 || value.data[i - 1] != ' ')
            to[size++] = value.data[i];
    out->size -= value.size - size;
}

/* Writes "name:value\n", joining the values of all headers with that name. Returns
 * false if there is no such header. */
static bool
put_header(const struct http_request *r, struct slice name, struct bytes *out)
{
    bool is_present = false;
    bytes_put_slice(out, name);
    for (size_t i = 0; i < r->header_count; i++) {
        const struct http_header *h = &r->headers[i];
        if (h->name.size != name.size ||
            strncasecmp((const char *)h->name.data, (const char *)name.data, name.size) != 0)
            continue;
        bytes_put_u8(out, is_present ? ',' : ':');
        put_value(h->value, out);
        is_present = true;
    }
    bytes_put_u8(out, '\n');
    return is_present;
}

static bool
put_headers(const struct http_request *r, struct slice names, struct bytes *out)
{
    size_t begin = out->size;
    bool has_host = false;
    /* If the request has this header, it must be signed, because it selects the action. */
    bool has_target = !http_has_header(r, "x-amz-target");
    while (names.size > 0) {
        struct slice name = split_next(&names, ';');
        /* The canonical headers can exceed LIMIT_HTTP_HEADER_BYTES only if the client's
         * list of signed headers repeats a name. Such a request is rejected. */
        if (name.size == 0 || !put_header(r, name, out) ||
            out->size - begin > LIMIT_HTTP_HEADER_BYTES)
            return false;
        has_host = has_host || header_token_equal(name, "host");
        has_target = has_target || header_token_equal(name, "x-amz-target");
    }
    return has_host && has_target;
}

struct sqs_error
canonical_put(const struct http_request *r, struct slice signed_headers, struct bytes *out)
{
    bytes_put_slice(out, r->method);
    bytes_put_u8(out, '\n');
    put_path(r->path, out);
    bytes_put_u8(out, '\n');
    if (r->query.size > 0 && !put_query(r->query, out))
        return sqs_refuse(FAULT_SIGNATURE, "The query has too many parameters.");
    bytes_put_u8(out, '\n');
    if (!put_headers(r, signed_headers, out))
        return sqs_refuse(FAULT_SIGNATURE,
                          "SignedHeaders must include host and, if present, "
                          "x-amz-target. Every signed header must be in the request.");
    bytes_put_u8(out, '\n');
    bytes_put_slice(out, signed_headers);
    bytes_put_u8(out, '\n');
    return sqs_no_error();
}
