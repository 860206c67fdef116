/* Validates and hashes the ids that applications give their jobs.
 *
 * The stored form of a job id is its hash followed by its text. The index of job ids
 * (queue/jobs/job_index.h) keeps only the hash, which is a truncated SHA-256, because an
 * application may derive its ids from text that others have chosen. Thread-safe. */
#ifndef HF_BASE_JOB_ID_H
#define HF_BASE_JOB_ID_H

#include "base/bytes.h"

#define JOB_ID_BYTES     128
#define JOB_HASH_BYTES   12
#define JOB_STORED_BYTES (JOB_HASH_BYTES + JOB_ID_BYTES)

/* Writes the stored form of a job id to `buffer` and returns it. Returns an empty slice unless
 * `text` is 1 to JOB_ID_BYTES of UTF-8 without ASCII control characters. */
struct slice job_id_store(struct slice text, uint8_t buffer[JOB_STORED_BYTES]);

/* Returns the text of a job id, borrowed from its stored form. */
static inline struct slice
job_id_text(struct slice stored)
{
    return slice_of(stored.data + JOB_HASH_BYTES, stored.size - JOB_HASH_BYTES);
}

#endif
