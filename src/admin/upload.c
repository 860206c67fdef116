/* An upload is abandoned if its next part does not arrive within the deadline of a command. */
#include "admin/upload.h"

#include "admin/socket.h"

static struct upload *
find_slot(struct uploads *u, const struct uuid *id, uint64_t offset)
{
    for (struct upload *slot = u->slots; slot < u->slots + UPLOADS_MAX; slot++)
        if (slot->data.size == offset && (offset == 0 || uuid_compare(&slot->id, id) == 0))
            return slot;
    return NULL;
}

enum status
uploads_add(struct uploads *u,
            const struct uuid *id,
            uint64_t offset,
            uint64_t size_bytes,
            struct slice part,
            uint64_t now_ms,
            struct bytes *ret_data)
{
    struct upload *slot = find_slot(u, id, offset);
    if (slot == NULL)
        return ST_NOTFOUND;
    slot->id = *id;
    slot->until_ms = now_ms + CONTROL_DEADLINE_MS;
    bytes_put_slice(&slot->data, part);
    if (slot->data.size < size_bytes)
        return ST_AGAIN;
    *ret_data = slot->data;
    slot->data = (struct bytes){};
    return ST_OK;
}

void
uploads_expire(struct uploads *u, uint64_t now_ms)
{
    for (struct upload *slot = u->slots; slot < u->slots + UPLOADS_MAX; slot++)
        if (slot->data.size > 0 && now_ms >= slot->until_ms)
            bytes_fini(&slot->data);
}
