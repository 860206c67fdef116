/* Implements the cache as two direct-mapped tables. A new entry overwrites the older
 * entry in its slot, and the overwritten password is verified again when it is next
 * used. */
#include "auth/verified.h"

#include "auth/known_logins.h"
#include "base/map.h"
#include "base/mem.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

#define SLOTS        4096 /* SLOTS and LOGINS must be powers of two. */
#define LOGINS       1024
/* The maximum number of new entries that are sent to the other nodes per event loop
 * iteration. */
#define UPDATES_MAX  64
#define DIGEST_BYTES VERIFIED_DIGEST_BYTES

struct verified {
    uint8_t key[DIGEST_BYTES];
    uint8_t slots[SLOTS][DIGEST_BYTES];
    /* The correct attempt for each stored secret. */
    struct login_attempt_key logins[LOGINS];
    struct known_logins *known; /* The entries of the other nodes. */
    uint8_t updates[UPDATES_MAX][DIGEST_BYTES];
    uint32_t updates_count;
};

struct verified *
verified_new(void)
{
    struct verified *v = mem_calloc(1, sizeof *v);
    v->known = known_logins_new();
    if (RAND_bytes(v->key, sizeof v->key) == 1)
        return v;
    verified_free(v);
    return NULL;
}

void
verified_free(struct verified *v)
{
    if (v == NULL)
        return;
    known_logins_free(v->known);
    mem_free_secret(v);
}

static uint8_t *
slot_of(const struct verified *v, const uint8_t digest[DIGEST_BYTES])
{
    return (uint8_t *)v->slots[get_u64(digest) & (SLOTS - 1)];
}

bool
login_attempt_key_equal(const struct login_attempt_key *a,
                        const struct login_attempt_key *b)
{
    return CRYPTO_memcmp(a->digest, b->digest, DIGEST_BYTES) == 0;
}

static bool
has(const struct verified *v, const struct login_attempt_key *q)
{
    return CRYPTO_memcmp(slot_of(v, q->digest), q->digest, DIGEST_BYTES) == 0;
}

void
verified_add(struct verified *v, const struct login_attempt_key *q)
{
    v->logins[q->login & (LOGINS - 1)] = *q;
    if (has(v, q))
        return;
    memcpy(slot_of(v, q->digest), q->digest, DIGEST_BYTES);
    if (v->updates_count < UPDATES_MAX)
        memcpy(v->updates[v->updates_count++], q->digest, DIGEST_BYTES);
}

enum verified_result
verified_lookup_local(const struct verified *v, const struct login_attempt_key *q)
{
    const struct login_attempt_key *right = &v->logins[q->login & (LOGINS - 1)];
    if (has(v, q) || login_attempt_key_equal(right, q))
        return VERIFIED_MATCH;
    return right->login == q->login ? VERIFIED_MISMATCH : VERIFIED_UNKNOWN;
}

/* Builds the HMAC input: the queue, role and stored secret, followed by the client's
 * username and password. */
static void
text_of(const struct verify *verify, struct bytes *out, uint64_t *ret_login)
{
    bytes_put_u32(out, verify->queue);
    bytes_put_u8(out, (uint8_t)verify->role);
    bytes_put(out, verify->secret->salt, LOGIN_SALT_BYTES);
    bytes_put(out, verify->secret->hash, LOGIN_HASH_BYTES);
    *ret_login = map_hash(out->data, out->size);
    bytes_put_block(out, verify->username);
    bytes_put_block(out, verify->password);
}

enum verified_result
verified_lookup(struct verified *v,
                const struct verify *verify,
                struct login_attempt_key *ret_q)
{
    struct bytes text = {.is_secret = true};
    unsigned size = DIGEST_BYTES;
    text_of(verify, &text, &ret_q->login);
    if (HMAC(EVP_sha256(), v->key, (int)sizeof v->key, text.data, text.size,
             ret_q->digest, &size) == NULL)
        abort(); /* HMAC() fails only if memory runs out. */
    if (!has(v, ret_q) && known_logins_have(v->known, slice_of(text.data, text.size)))
        verified_add(v, ret_q);
    bytes_fini(&text);
    return verified_lookup_local(v, ret_q);
}

bool
verified_put_updates(struct verified *v, struct bytes *out)
{
    if (v->updates_count == 0)
        return false;
    known_logins_put(out, v->key, (const uint8_t(*)[DIGEST_BYTES])v->updates,
                     v->updates_count);
    v->updates_count = 0;
    return true;
}

void
verified_put_all(const struct verified *v, struct bytes *out)
{
    uint8_t(*digests)[DIGEST_BYTES] = mem_alloc(KNOWN_LOGINS_MAX * DIGEST_BYTES);
    static const uint8_t none[DIGEST_BYTES];
    uint32_t count = 0;
    for (size_t i = 0; i < SLOTS && count < KNOWN_LOGINS_MAX; i++)
        if (memcmp(v->slots[i], none, DIGEST_BYTES) != 0)
            memcpy(digests[count++], v->slots[i], DIGEST_BYTES);
    known_logins_put(out, v->key, (const uint8_t(*)[DIGEST_BYTES])digests, count);
    mem_free(digests);
}

enum status
verified_learn(struct verified *v, uint64_t peer, struct slice body)
{
    return known_logins_learn(v->known, peer, body);
}
