/* Computes the same digest as `openssl x509 -fingerprint -sha256`. */
#include "base/fingerprint.h"

#include <openssl/sha.h>
#include <openssl/x509.h>
#include <stdio.h>

struct fingerprint
fingerprint_of(const struct x509_st *cert)
{
    struct fingerprint f = {.text = ""};
    unsigned char digest[EVP_MAX_MD_SIZE];
    if (X509_digest(cert, EVP_sha256(), digest, NULL) != 1)
        return f;
    for (size_t i = 0; i < sizeof f.text / 2; i++)
        (void)snprintf(f.text + 2 * i, 3, "%02x", digest[i]);
    return f;
}

uint64_t
fingerprint_short(struct slice data)
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = {0};
    (void)SHA256(data.data, data.size, hash);
    return get_u64(hash);
}
