/* Compiles the label language, which selects messages by kind and by subject prefix. */
#include "base/limits.h"
#include "encoding/label.h"
#include "filter/form.h"

#include <string.h>

#define LABEL_RULE "printable ASCII characters other than space, comma, double quote and backslash"

/* Stores the text before the first separator in ret_part, and advances rest past the
 * separator. If there is no separator, takes all of rest and returns false. */
static bool
take_until(struct slice *rest, char separator, struct slice *ret_part)
{
    struct slice all = *rest;
    const uint8_t *at = all.size == 0 ? NULL : memchr(all.data, separator, all.size);
    if (at == NULL) {
        *ret_part = all;
        *rest = slice_from_text("");
        return false;
    }
    *ret_part = slice_of(all.data, (size_t)(at - all.data));
    *rest = slice_of(at + 1, all.size - ret_part->size - 1);
    return true;
}

void
filter_labels_put(struct slice kinds, struct slice prefix, struct bytes *out)
{
    bytes_put_slice(out, kinds);
    bytes_put_u8(out, ' ');
    bytes_put_slice(out, prefix);
}

void
filter_labels_split(struct slice text, struct slice *ret_kinds, struct slice *ret_prefix)
{
    (void)take_until(&text, ' ', ret_kinds);
    *ret_prefix = text;
}

static bool
compile_kinds(struct builder *b, struct slice kinds)
{
    if (kinds.size > LIMIT_KINDS_BYTES)
        return builder_fail(b, "the list of kinds has %zu bytes, but at most %d are allowed",
                            kinds.size, LIMIT_KINDS_BYTES);
    size_t field = builder_add_field(b, SOURCE_KIND, slice_from_text(""));
    for (bool has_more = true; has_more;) {
        struct slice kind;
        has_more = take_until(&kinds, ',', &kind);
        if (kind.size == 0 || !label_is_valid(kind, LIMIT_KIND_BYTES))
            return builder_fail(b, "each kind must have 1 to %d " LABEL_RULE, LIMIT_KIND_BYTES);
        builder_add_text(b, OP_TEXT, kind);
    }
    builder_close(b, field);
    return true;
}

bool
labels_compile(struct builder *b, struct slice text)
{
    struct slice kinds, prefix;
    filter_labels_split(text, &kinds, &prefix);
    if (kinds.size > 0 && !compile_kinds(b, kinds))
        return false;
    if (!label_is_valid(prefix, LIMIT_PATH_BYTES))
        return builder_fail(b, "the prefix must have at most %d " LABEL_RULE, LIMIT_PATH_BYTES);
    if (prefix.size > 0) {
        size_t field = builder_add_field(b, SOURCE_SUBJECT, slice_from_text(""));
        builder_add_text(b, OP_PREFIX, prefix);
        builder_close(b, field);
    }
    return true;
}
