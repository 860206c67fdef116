/* Reads and atomically replaces the list of digests. */
#include "ctl/commands/definitions/definitions_stamp.h"

#include "base/file.h"

#include <errno.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void
digest_of(const struct definition *d, uint8_t ret_digest[SHA256_DIGEST_LENGTH])
{
    struct bytes text = {.is_secret = true};
    bytes_printf(&text, "%s:%s:", d->node->key, d->secret != NULL ? d->secret : "");
    json_tree_print(d->node, false, &text);
    (void)SHA256(text.data, text.size, ret_digest);
    bytes_fini(&text);
}

bool
definitions_stamp_is_used(void)
{
    return getenv(DEFINITIONS_STAMP_VARIABLE) != NULL;
}

bool
definitions_stamp_read(struct definitions *file)
{
    const char *path = getenv(DEFINITIONS_STAMP_VARIABLE);
    struct bytes stamp = {0};
    enum status st = path != NULL ? file_read(path, DEFINITIONS_MAX_BYTES, &stamp) : ST_OK;
    bool is_read = st == ST_OK || (st == ST_IO && errno == ENOENT);
    for (size_t i = 0; is_read && stamp.size > 0 && i < file->count; i++) {
        uint8_t digest[SHA256_DIGEST_LENGTH];
        if (!file->items[i].section->has_secrets)
            continue;
        digest_of(&file->items[i], digest);
        file->items[i].is_selected = memmem(stamp.data, stamp.size, digest, sizeof digest) == NULL;
    }
    bytes_fini(&stamp);
    return is_read;
}

bool
definitions_stamp_write(const struct definitions *file)
{
    const char *path = getenv(DEFINITIONS_STAMP_VARIABLE);
    char temporary[PATH_MAX];
    struct bytes stamp = {0};
    if (path == NULL)
        return true;
    for (size_t i = 0; i < file->count; i++)
        if (file->items[i].section->has_secrets)
            digest_of(&file->items[i], bytes_extend(&stamp, SHA256_DIGEST_LENGTH));
    (void)snprintf(temporary, sizeof temporary, "%s.new", path);
    (void)unlink(temporary);
    bool is_written = file_create(temporary, slice_of(stamp.data, stamp.size)) == ST_OK &&
                      rename(temporary, path) == 0;
    bytes_fini(&stamp);
    return is_written;
}
