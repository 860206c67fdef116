/* Masks ids and numbers in one pass over the words of a text. */
#include "base/text/mask.h"

#include "base/minmax.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "base/uuid.h"

#include <assert.h>
#include <string.h>

#define MASK                 '#'
#define HEX_MIN_BYTES        8
#define EMAIL_USER_MAX_BYTES 64 /* The longest part before the "@" (RFC 5321). */

static bool
is_one_of(uint8_t c, const char *set)
{
    return c != 0 && strchr(set, c) != NULL;
}

/* Returns the number of leading bytes of text that are word characters or occur in `also`. */
static size_t
span(struct slice text, const char *also)
{
    size_t size = 0;
    for (; size < text.size; size++) {
        uint8_t c = text.data[size];
        bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        if (!is_letter && !ascii_is_digit(c) && c != '_' && !is_one_of(c, also))
            break;
    }
    return size;
}

static bool
ends_with(struct slice word, const char *suffix)
{
    size_t size = strlen(suffix);
    return word.size >= size && memcmp(slice_end(word) - size, suffix, size) == 0;
}

static bool
is_id(struct slice word)
{
    bool has_digit = false;
    bool is_hex = word.size >= HEX_MIN_BYTES;
    for (size_t i = 0; i < word.size; i++) {
        has_digit = has_digit || ascii_is_digit(word.data[i]);
        is_hex = is_hex && is_one_of(word.data[i], "abcdefABCDEF");
    }
    return is_hex || (has_digit && !ends_with(word, "Error") && !ends_with(word, "Exception"));
}

/* Returns the size of the email address with which text begins, or 0. */
static size_t
email_size(struct slice text)
{
    size_t at = span(slice_of(text.data, min_u64(text.size, EMAIL_USER_MAX_BYTES)), ".+-");
    if (at == text.size || text.data[at] != '@')
        return 0;
    size_t size = at + 1 + span(slice_after(text, at + 1), ".-");
    while (text.data[size - 1] == '.') /* A full stop may end the sentence. */
        size--;
    return size > at + 1 ? size : 0;
}

/* Returns how many leading bytes of `text` must be masked, or 0. `text` must not be
 * empty. word_size is the size of its first word, or 0 if it does not begin with a
 * word. */
static size_t
masked_size(struct slice text, size_t word_size)
{
    struct uuid id;
    if (word_size == 0)
        return text.data[0] == MASK;
    size_t email = email_size(text);
    if (email > 0)
        return email;
    if (text.size >= UUID_TEXT_SIZE && span(slice_after(text, UUID_TEXT_SIZE), "") == 0 &&
        uuid_parse(slice_of(text.data, UUID_TEXT_SIZE), &id) == ST_OK)
        return UUID_TEXT_SIZE;
    return is_id(slice_of(text.data, word_size)) ? word_size : 0;
}

/* Appends a mask to the `size` bytes in buffer, or merges it with the preceding mask. Returns
 * the new size. */
static size_t
put_mask(uint8_t *buffer, size_t size)
{
    if (size >= 1 && buffer[size - 1] == MASK)
        return size;
    if (size >= 2 && buffer[size - 2] == MASK && is_one_of(buffer[size - 1], "-+.,:/"))
        return size - 1;
    buffer[size] = MASK;
    return size + 1;
}

/* Returns the size of the "HTTP 500" with which text begins, or 0. */
static size_t
http_status_size(struct slice text)
{
    uint64_t status;
    const struct slice start = split_next(&text, ':');
    struct slice rest = start;
    const bool is_status =
        slice_skip_prefix(&rest, "HTTP ") && rest.size == 3 && decimal_parse(rest, 999, &status);
    return is_status ? start.size : 0;
}

struct slice
mask_text(struct slice text, uint8_t buffer[LIMIT_REASON_BYTES])
{
    size_t size = http_status_size(text);
    assert(text.size <= LIMIT_REASON_BYTES);
    if (size > 0) {
        memcpy(buffer, text.data, size);
        text = slice_after(text, size);
    }
    while (text.size > 0) {
        size_t word_size = span(text, "");
        size_t used = masked_size(text, word_size);
        if (used > 0) {
            size = put_mask(buffer, size);
        } else {
            used = word_size > 0 ? word_size : 1;
            memcpy(buffer + size, text.data, used);
            size += used;
        }
        text = slice_after(text, used);
    }
    return slice_of(buffer, size);
}

bool
mask_matches(struct slice pattern, struct slice text)
{
    uint8_t buffer[LIMIT_REASON_BYTES];
    return slice_equal(pattern, text) ||
           (text.size <= sizeof buffer && slice_equal(pattern, mask_text(text, buffer)));
}
