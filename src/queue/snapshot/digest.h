/* Declares the building blocks of the state digest.
 *
 * The digests of messages are summed. A snapshot can therefore visit messages in any
 * order and still end with the digest that the state had when the snapshot began. */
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

/* Mixes in a number that was added after the first format version, unless it is 0 (invariant F4 in
 * queue/record/format_version.h). `tag` distinguishes the additions to one object. */
static inline uint64_t
digest_mix_added(uint64_t h, unsigned tag, uint64_t v)
{
    return v == 0 ? h : digest_mix(digest_mix(h, tag), v);
}

/* Mixes the size and contents of s into the hash h and returns the result. */
uint64_t digest_mix_bytes(uint64_t h, struct slice s);
/* Mixes the buffer into the hash like digest_mix_bytes(), and then frees the buffer. */
static inline uint64_t
digest_mix_and_free(uint64_t h, struct bytes *bytes)
{
    h = digest_mix_bytes(h, slice_of(bytes->data, bytes->size));
    bytes_fini(bytes);
    return h;
}

/* Returns the digest of the state without its queues. */
uint64_t digest_frame(const struct state *s);
/* Returns the digest of a queue's own fields (queue/snapshot/snapshot_write.h). */
uint64_t digest_queue(const struct queue *q);
/* Returns the digest of a session without its messages. */
uint64_t digest_session(const struct session *x);
/* Returns the state digest, given the result of digest_frame() and the sum of the digests of all
 * queues and of their objects. */
uint64_t digest_join(uint64_t frame, uint64_t objects);

#endif
