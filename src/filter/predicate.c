/* Implements predicates for the label language. */
#include "filter/predicate.h"

#include "base/limits.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

struct predicate {
    uint32_t refs;
    enum filter_language language;
    size_t size;
    uint8_t text[];
};

void
filter_labels_put(struct slice kinds, struct slice prefix, struct bytes *out)
{
    bytes_put_slice(out, kinds);
    bytes_put_u8(out, ' ');
    bytes_put_slice(out, prefix);
}

/* Returns the text before the first separator, and advances rest past the separator. */
static struct slice
take_until(struct slice *rest, char separator)
{
    struct slice all = *rest;
    const uint8_t *at = all.size == 0 ? NULL : memchr(all.data, separator, all.size);
    if (at == NULL) {
        *rest = slice_from_text("");
        return all;
    }
    *rest = slice_of(at + 1, (size_t)(slice_end(all) - at - 1));
    return slice_of(all.data, (size_t)(at - all.data));
}

void
filter_labels_split(struct slice text,
                    struct slice *ret_kinds,
                    struct slice *ret_prefix)
{
    *ret_kinds = take_until(&text, ' ');
    *ret_prefix = text;
}

static bool
is_label(struct slice label, size_t max_bytes)
{
    for (size_t i = 0; i < label.size; i++)
        if (label.data[i] <= ' ' || label.data[i] > '~' ||
            strchr(",\"\\", label.data[i]))
            return false;
    return label.size <= max_bytes;
}

static bool
are_labels(struct slice text)
{
    struct slice kinds = take_until(&text, ' ');
    if (kinds.size > LIMIT_KINDS_BYTES ||
        (kinds.size > 0 && kinds.data[kinds.size - 1] == ','))
        return false;
    while (kinds.size > 0) {
        struct slice kind = take_until(&kinds, ',');
        if (kind.size == 0 || !is_label(kind, LIMIT_KIND_BYTES))
            return false;
    }
    return is_label(text, LIMIT_PATH_BYTES);
}

struct predicate *
predicate_compile(enum filter_language language,
                  struct slice text,
                  struct filter_error *ret_error)
{
    if (language == FILTER_LABELS ? !are_labels(text)
                                  : language != FILTER_NONE || text.size > 0) {
        if (ret_error != NULL)
            (void)snprintf(ret_error->text, sizeof ret_error->text,
                           "the filter is not a valid list of kinds and a prefix");
        return NULL;
    }
    struct predicate *p = mem_alloc(sizeof *p + text.size);
    *p = (struct predicate){1, language, text.size};
    if (text.size > 0)
        memcpy(p->text, text.data, text.size);
    return p;
}

struct predicate *
predicate_get(struct predicate *p)
{
    if (p != NULL)
        p->refs++;
    return p;
}

void
predicate_put(struct predicate *p)
{
    if (p != NULL && --p->refs == 0)
        mem_free(p);
}

enum filter_language
predicate_language(const struct predicate *p)
{
    return p == NULL ? FILTER_NONE : p->language;
}

struct slice
predicate_text(const struct predicate *p)
{
    return p == NULL ? slice_from_text("") : slice_of(p->text, p->size);
}

size_t
predicate_size_bytes(const struct predicate *p)
{
    return p == NULL ? 0 : sizeof *p + p->size;
}

bool
predicate_is_empty(const struct predicate *p)
{
    return p == NULL || p->size == 0 || (p->size == 1 && p->text[0] == ' ');
}

bool
predicate_matches(const struct predicate *p, struct message_view *view)
{
    struct slice kinds, prefix, subject = view->source.subject;
    filter_labels_split(predicate_text(p), &kinds, &prefix);
    if (prefix.size > subject.size ||
        !slice_equal(prefix, slice_of(subject.data, prefix.size)))
        return false;
    bool is_found = kinds.size == 0;
    while (kinds.size > 0 && !is_found)
        is_found = slice_equal(take_until(&kinds, ','), view->source.kind);
    return is_found;
}
