/* Joins the parts of an argument that exceeds the size limit of a request. A node keeps only a few
 * uploads, in memory, so a client must be able to begin again. Core thread only. */
#ifndef HF_ADMIN_UPLOAD_H
#define HF_ADMIN_UPLOAD_H

#include "base/bytes.h"
#include "base/limits.h"
#include "base/uuid.h"

#define UPLOAD_MAX_BYTES LIMIT_ENTRY_BYTES
#define UPLOADS_MAX      4

struct uploads {
    struct upload {
        struct uuid id;
        struct bytes data; /* Empty if the slot is unused. */
        uint64_t until_ms;
    } slots[UPLOADS_MAX];
};

/* Adds `part` at `offset` to the upload `id`, which has size_bytes in all, at most UPLOAD_MAX_BYTES.
 * Returns ST_OK and moves the bytes to the empty *ret_data if the upload is now complete, ST_AGAIN if
 * parts are missing, and ST_NOTFOUND if the earlier parts are lost or too many uploads are running. */
enum status uploads_add(struct uploads *u,
                        const struct uuid *id,
                        uint64_t offset,
                        uint64_t size_bytes,
                        struct slice part,
                        uint64_t now_ms,
                        struct bytes *ret_data) MUST_USE;

/* Frees the uploads that are abandoned at now_ms. UINT64_MAX frees all. */
void uploads_expire(struct uploads *u, uint64_t now_ms);

#endif
