/* Makes the texts with which clients describe themselves safe to display. */
#include "rpc/identity.h"

#include "base/text.h"

#include <string.h>

/* Returns the size in bytes of the valid UTF-8 character that starts with this byte. */
static size_t
character_bytes(uint8_t first)
{
    return first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

/* Returns false for the control characters, for U+2028 to U+202E and for U+2066 to U+2069.
 * The last two ranges break lines or reorder the text that follows them. */
static bool
is_printable(const uint8_t *c, size_t size)
{
    if (size == 1)
        return c[0] >= ' ' && c[0] < 0x7f;
    if (c[0] == 0xc2)
        return c[1] >= 0xa0;
    return c[0] != 0xe2 || !((c[1] == 0x80 && c[2] >= 0xa8 && c[2] <= 0xae) ||
                             (c[1] == 0x81 && c[2] >= 0xa6 && c[2] <= 0xa9));
}

void
identity_set_text(char *field, size_t capacity, struct slice text)
{
    bool is_utf8 = utf8_is_valid(text);
    size_t used = 0;
    memset(field, 0, capacity);
    for (size_t at = 0, size; at < text.size; at += size) {
        size = is_utf8 ? character_bytes(text.data[at]) : 1;
        struct slice shown = is_printable(text.data + at, size)
                                 ? slice_of(text.data + at, size)
                                 : slice_of("?", 1);
        if (used + shown.size >= capacity)
            return;
        memcpy(field + used, shown.data, shown.size);
        used += shown.size;
    }
}

/* Returns the bytes of text before its first space. */
static struct slice
first_word(struct slice text)
{
    const uint8_t *space = text.size == 0 ? NULL : memchr(text.data, ' ', text.size);
    return space == NULL ? text : slice_of(text.data, (size_t)(space - text.data));
}

void
identity_read_user_agent(struct client_identity *identity, struct slice header)
{
    static const char marker[] = " app/";
    const uint8_t *found =
        header.size == 0 ? NULL
                         : memmem(header.data, header.size, marker, strlen(marker));
    IDENTITY_SET(identity->library, first_word(header));
    if (found == NULL)
        return;
    const uint8_t *name = found + strlen(marker);
    IDENTITY_SET(identity->name,
                 first_word(slice_of(name, (size_t)(slice_end(header) - name))));
}
