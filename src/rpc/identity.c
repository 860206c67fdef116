/* Makes the texts with which clients describe themselves safe to display. */
#include "rpc/identity.h"

#include "base/text/printable.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "rpc/shown_address.h"

#include <stdio.h>
#include <string.h>

void
identity_set_text(char *field, size_t capacity, struct slice text)
{
    size_t used = 0;
    memset(field, 0, capacity);
    for (size_t at = 0, size; at < text.size; at += size) {
        struct slice shown = printable_next(slice_of(text.data + at, text.size - at), &size)
                                 ? slice_of(text.data + at, size)
                                 : slice_of("?", 1);
        if (used + shown.size >= capacity)
            return;
        memcpy(field + used, shown.data, shown.size);
        used += shown.size;
    }
}

static bool
has_name(const char *list, const char *name)
{
    for (struct slice rest = slice_from_text(list); rest.size > 0;)
        if (slice_equal_text(split_next(&rest, ' '), name))
            return true;
    return false;
}

void
identity_add_name(char *list, size_t capacity, struct slice name)
{
    char shown[UINT8_MAX + 1];
    size_t used = strlen(list);
    IDENTITY_SET(shown, name);
    for (char *space = shown; (space = strchr(space, ' ')) != NULL;)
        *space = '?';
    const char *entry = used + 1 + strlen(shown) + sizeof " ..." <= capacity ? shown : "...";
    if (shown[0] != '\0' && !has_name(list, shown) && !has_name(list, entry))
        (void)snprintf(list + used, capacity - used, "%s%s", used > 0 ? " " : "", entry);
}

void
identity_read_user_agent(struct client_identity *identity, struct slice header)
{
    static const char marker[] = " app/";
    const uint8_t *found =
        header.size == 0 ? NULL : memmem(header.data, header.size, marker, strlen(marker));
    const uint8_t *end = slice_end(header);
    IDENTITY_SET(identity->library, split_next(&header, ' '));
    if (found == NULL)
        return;
    struct slice rest = slice_after(slice_of(found, (size_t)(end - found)), strlen(marker));
    IDENTITY_SET(identity->name, split_next(&rest, ' '));
}

struct slice
identity_name(const struct client_identity *identity)
{
    struct slice name = identity->name[0] != '\0' ? slice_from_text(identity->name)
                                                  : shown_address(identity->address);
    return utf8_is_valid(name) ? name : slice_of(NULL, 0);
}
