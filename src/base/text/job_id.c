/* Computes the stored form of a job id. */
#include "base/text/job_id.h"

#include "base/text/text.h"

#include <openssl/sha.h>
#include <string.h>

struct slice
job_id_store(struct slice text, uint8_t buffer[JOB_STORED_BYTES])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    bool is_valid = text.size > 0 && text.size <= JOB_ID_BYTES && utf8_is_valid(text);
    for (size_t i = 0; is_valid && i < text.size; i++)
        is_valid = text.data[i] >= ' ' && text.data[i] != 0x7f;
    if (!is_valid || SHA256(text.data, text.size, hash) == NULL)
        return slice_of(NULL, 0);
    memcpy(mempcpy(buffer, hash, JOB_HASH_BYTES), text.data, text.size);
    return slice_of(buffer, JOB_HASH_BYTES + text.size);
}
