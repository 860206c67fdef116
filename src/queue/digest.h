/* Digest: a number for a state, from parts. For src/queue alone.
 *
 * Messages count as a sum, so that an image can add them up in whatever order it comes
 * across them, and have at its end the digest of the state at its beginning. */
#ifndef HF_QUEUE_DIGEST_H
#define HF_QUEUE_DIGEST_H

#include "queue/state.h"

#define DIGEST_SEED   UINT64_C(0x9e3779b97f4a7c15)
#define DIGEST_FACTOR UINT64_C(0xd6e8feb86659fd93)

static inline uint64_t
digest_mix(uint64_t h, uint64_t v)
{
    h = (h ^ v) * DIGEST_FACTOR;
    h ^= h >> 32;
    h *= DIGEST_SEED;
    return h ^ h >> 29;
}

static inline uint64_t
digest_mix_id(uint64_t h, const struct uuid *id)
{
    return digest_mix(digest_mix(h, get_u64(id->b)), get_u64(id->b + 8));
}

uint64_t digest_mix_bytes(uint64_t h, struct slice s);
/* The same, and frees them. */
static inline uint64_t
digest_mix_taken(uint64_t h, struct bytes *bytes)
{
    h = digest_mix_bytes(h, slice_of(bytes->data, bytes->size));
    bytes_fini(bytes);
    return h;
}

/* Everything but messages and dedupids: digest_message(), digest_dedup(). */
uint64_t digest_frame(const struct state *s);
/* The digest of a state from digest_frame() and the sum of the others. */
uint64_t digest_join(uint64_t frame, uint64_t messages);

#endif
