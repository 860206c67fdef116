/* Hash: MD5, SHA-1, SHA-256 and HMAC with contexts that are made once for a thread. */
#ifndef HF_PROTOCOL_HTTP_HASH_H
#define HF_PROTOCOL_HTTP_HASH_H

#include "base/bytes.h"

#include <openssl/evp.h>

#define MD5_BYTES    16
#define SHA1_BYTES   20
#define SHA256_BYTES 32

struct hasher {
    EVP_MD *md5;
    EVP_MD *sha1;
    EVP_MD *sha256;
    EVP_MD_CTX *context;
};

/* False: no memory, or the machine's OpenSSL is set up without MD5. */
bool hasher_init(struct hasher *h);
void hasher_fini(struct hasher *h);

void hash_md5(struct hasher *h, struct slice data, uint8_t out[MD5_BYTES]);
void hash_sha256(struct hasher *h, struct slice data, uint8_t out[SHA256_BYTES]);
/* HMAC; the key has at most 64 bytes, the size of a block. */
void hash_hmac_sha1(struct hasher *h,
                    struct slice key,
                    struct slice data,
                    uint8_t out[SHA1_BYTES]);
void hash_hmac(struct hasher *h,
               struct slice key,
               struct slice data,
               uint8_t out[SHA256_BYTES]);
/* Two lower-case digits a byte, into out, or appended to it. */
void hash_write_hex(struct slice digest, uint8_t *out);
void hash_put_hex(struct bytes *out, struct slice digest);

#endif
